#include "server/commands/cli/bucket.h"

#include "server/commands/cli/api.h"
#include "server/commands/cli/arguments.h"
#include "server/commands/cli/declare/copies.h"
#include "server/commands/cli/json.h"
#include "server/commands/cli/output.h"
#include "server/commands/cli/question.h"
#include "server/commands/cli/stream_change.h"

const struct flag bucket_origin_flags[] = {
    {"mirror", FLAG_TEXT, "BUCKET", NULL, "mirror a bucket: NAME or NAME@DOMAIN"},
    {"source", FLAG_TEXT, "BUCKET", NULL,
     "take the entries of a bucket, named the same way; may be repeated"},
    FLAG_FORCE,
    FLAGS_END,
};

bool bucket_name_is_valid(const char *name)
{
    return name[0] != '\0' && name[strspn(name, BUCKET_NAME_BYTES)] == '\0';
}

const char *bucket_operand(void)
{
    if (!bucket_name_is_valid(operand(0)))
        cli_fail(CLI_USAGE, "a bucket's name consists of letters, digits, - and _, unlike \"%s\"",
                 operand(0));
    return operand(0);
}

const char *bucket_stream(enum bucket_kind kind, const char *name)
{
    return cli_str(cli_format("%s%s", kind == BUCKET_KV ? KV_PREFIX : OBJECT_PREFIX, name));
}

slice bucket_config(enum bucket_kind kind, const char *name)
{
    slice own =
        kind == BUCKET_KV
            ? cli_format("\"subjects\":[\"$KV.%s.>\"],\"max_msgs_per_subject\":1,\"deny_delete\":true", name)
            : cli_format("\"subjects\":[\"$O.%s.C.>\",\"$O.%s.M.>\"]", name, name);
    return cli_format(
        "{\"name\":\"%s\",%.*s,\"discard\":\"new\",\"allow_rollup_hdrs\":true,\"allow_direct\":true}",
        bucket_stream(kind, name), CLI_S(own));
}

slice bucket_call(enum bucket_kind kind, const char *name, const char *verb, slice body)
{
    return api_call(cli_format("bucket %s", name),
                    cli_format("STREAM.%s.%s", verb, bucket_stream(kind, name)), body);
}

/* Returns the configuration with the command's flags applied. --marker-ttl also sets allow_msg_ttl, because a
 * delete marker has its own TTL. */
static slice with_flags(slice config)
{
    config = stream_fit_window(flags_apply(config), "ttl");
    if (flag_given("compress"))
        config = json_set(config, "compression", slice_str(flag_on("compress") ? "\"s2\"" : "\"none\""));
    return flag_number("marker-ttl", 0) > 0 ? json_set(config, "allow_msg_ttl", SLICE_LIT("true")) : config;
}

void bucket_add(enum bucket_kind kind)
{
    slice config = copies_apply_mirror_and_source_flags(with_flags(bucket_config(kind, bucket_operand())),
                                                        bucket_stream(kind, ""));
    if (json_get(config, "mirror").len > 0)
        config = json_set(config, "subjects", SLICE_EMPTY);
    stream_create(cli_format("bucket %s", operand(0)),
                  copies_add_bucket_transforms(bucket_stream(kind, operand(0)), SLICE_EMPTY, config,
                                               copies_request_origin_config));
    output_line("Bucket %s was created", operand(0));
}

void bucket_edit(enum bucket_kind kind)
{
    slice info = bucket_call(kind, bucket_operand(), "INFO", SLICE_EMPTY);
    if (stream_send_update(cli_format("bucket %s", operand(0)), info, with_flags(json_get(info, "config")))
            .len > 0)
        output_line("Bucket %s was updated", operand(0));
}

void bucket_print_info(enum bucket_kind kind)
{
    slice info = bucket_call(kind, bucket_operand(), "INFO", SLICE_EMPTY), c = json_get(info, "config");
    int64_t age = json_get_int(c, "max_age");
    if (flag_on("json")) {
        json_print(json_set(info, "type", SLICE_EMPTY));
        return;
    }
    output_line("Bucket %s", operand(0));
    output_field("Description", json_get_text(c, "description"));
    if (kind == BUCKET_KV) {
        output_field("Values", output_count(json_get_int(info, "state.messages")));
        output_field("History", output_count(json_get_int(c, "max_msgs_per_subject")));
        output_field("Maximum value size", output_size(json_get_int(c, "max_msg_size")));
    }
    output_field("Size", output_size(json_get_int(info, "state.bytes")));
    output_field("Maximum size", output_size(json_get_int(c, "max_bytes")));
    output_field("TTL", age > 0 ? output_duration(age) : SLICE_LIT("unlimited"));
    output_field("Storage", json_get_text(c, "storage"));
    output_field("Compression", json_get_text(c, "compression"));
    output_field("Replicas", output_count(json_get_int(c, "num_replicas")));
    output_field("Sealed", slice_str(json_get_bool(c, "sealed") ? "yes" : ""));
    output_field("Last update", output_time(json_get_text(info, "state.last_ts")));
    output_field("Stream", json_get_text(c, "name"));
    output_field("Mirror of", json_get_text(c, "mirror.name"));
    api_print_metadata(c);
    api_print_cluster(info);
}

void bucket_delete(enum bucket_kind kind)
{
    question_confirm("delete bucket %s with all its %s", bucket_operand(),
                     kind == BUCKET_KV ? "keys" : "objects");
    bucket_call(kind, operand(0), "DELETE", SLICE_EMPTY);
    output_line("Bucket %s was deleted", operand(0));
}

void bucket_print_list(enum bucket_kind kind)
{
    struct output_table t =
        output_table_of(kind == BUCKET_KV ? "BUCKET,VALUES,SIZE,HISTORY,REPLICAS,LAST UPDATE"
                                          : "BUCKET,SIZE,REPLICAS,LAST UPDATE");
    struct json_list names = json_list_new();
    slice prefix = slice_str(bucket_stream(kind, ""));
    for (struct json_walk w = json_walk_of(
             api_list(SLICE_LIT("buckets"), SLICE_LIT("STREAM.LIST"), SLICE_LIT("{}"), "streams"));
         json_next(&w);) {
        slice stream = json_get_text(w.value, "config.name"), name = slice_from(stream, prefix.len);
        slice size = output_size(json_get_int(w.value, "state.bytes")),
              replicas = output_count(json_get_int(w.value, "config.num_replicas")),
              updated = output_time(json_get_text(w.value, "state.last_ts"));
        if (!slice_starts(stream, prefix))
            continue;
        if (flag_on("json"))
            json_list_add(&names, json_of_text(name));
        else if (flag_on("names"))
            output_line("%.*s", CLI_S(name));
        else if (kind == BUCKET_OBJECTS)
            output_table_add(&t, (slice[]){name, size, replicas, updated});
        else
            output_table_add(&t, (slice[]){name, output_count(json_get_int(w.value, "state.messages")), size,
                                           output_count(json_get_int(w.value, "config.max_msgs_per_subject")),
                                           replicas, updated});
    }
    if (flag_on("json"))
        json_print(json_list_end(&names));
    else if (!flag_on("names"))
        output_table_print(&t, "No buckets");
}
