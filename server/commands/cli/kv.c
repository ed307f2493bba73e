/* midge kv: key-value buckets, in the form that the NATS client libraries use. Bucket B is the stream KV_B,
 * and its key K is the subject $KV.B.K. */
#include "base/env.h"
#include "base/list.h"
#include "base/must.h"
#include "base/table.h"
#include "base/time_text.h"
#include "server/commands/cli/adopt.h"
#include "server/commands/cli/api.h"
#include "server/commands/cli/bucket.h"
#include "server/commands/cli/commands.h"
#include "server/commands/cli/json.h"
#include "server/commands/cli/message_json.h"
#include "server/commands/cli/output.h"
#include "server/commands/cli/question.h"
#include "server/commands/cli/reader.h"
#include "server/commands/cli/settings.h"
#include "server/commands/cli/translate.h"

#include "delivery/stamp_lines.h"

#include <midge/headers.h>
#include <stdlib.h>

enum { STATUS_NOT_FOUND = 404 };

static const struct flag add_flags[] = {
    {"history", FLAG_NUMBER, "N", "max_msgs_per_subject",
     "values that are kept of each key, from 1 to 64 (1)"},
    {"ttl", FLAG_DURATION, "DURATION", "max_age", "the age at which a value is removed"},
    {"marker-ttl", FLAG_DURATION, "DURATION", "subject_delete_marker_ttl",
     "allow a key's --ttl, and keep the marker of an expired key this long"},
    {"replicas", FLAG_NUMBER, "N", "num_replicas", "servers that keep a copy (1)"},
    {"storage", FLAG_CHOICE, "file|memory", "storage", "where the values are kept (file)"},
    {"max-value-size", FLAG_SIZE, "SIZE", "max_msg_size", "bytes of one value"},
    {"max-bucket-size", FLAG_SIZE, "SIZE", "max_bytes", "bytes of all values"},
    {"description", FLAG_TEXT, "TEXT", "description", "a description"},
    {"compress", FLAG_SWITCH, NULL, NULL, "compress the files"},
    {"metadata", FLAG_PAIRS, "KEY=VALUE", "metadata", "set metadata; may be repeated"},
    {"cluster", FLAG_TEXT, "NAME", "placement.cluster", "place it in this cluster"},
    {"tags tag", FLAG_LIST, "LIST", "placement.tags", "place it on servers with these tags"},
    FLAGS_END,
};
static const struct flag edit_flags[] = {
    {"dry-run", FLAG_SWITCH, NULL, NULL, "show the changes, and make none"}, FLAG_FORCE, FLAGS_END};
static const struct flag put_flags[] = {
    {"ttl", FLAG_TEXT, "DURATION", NULL, "remove this entry after that time; the bucket needs --marker-ttl"},
    FLAGS_END};
static const struct flag compact_flags[] = {{"older-than", FLAG_DURATION, "DURATION", NULL,
                                             "keep younger markers, which watchers may not have seen (30m)"},
                                            FLAG_FORCE,
                                            FLAGS_END};
static const struct flag ls_flags[] = {
    {"names n", FLAG_SWITCH, NULL, NULL, "print only the names"}, FLAG_JSON, FLAGS_END};
static const struct flag get_flags[] = {
    {"revision", FLAG_NUMBER, "N", NULL, "this revision instead of the last"},
    {"raw r", FLAG_SWITCH, NULL, NULL, "print only the value, unescaped and without a newline"},
    FLAG_TRANSLATE,
    FLAG_JSON,
    FLAGS_END,
};
static const struct flag json_flags[] = {FLAG_JSON, FLAGS_END};
static const struct flag del_flags[] = {FLAG_FORCE, FLAGS_END};
static const struct flag watch_flags[] = {
    {"updates", FLAG_SWITCH, NULL, NULL, "leave out the present values"},
    {"count", FLAG_NUMBER, "N", NULL, "exit after N entries"},
    FLAG_JSON_LINES,
    FLAG_TRANSLATE,
    FLAGS_END,
};

static slice bucket_label(void)
{
    return cli_format("bucket %s", bucket_operand());
}

static slice subject_of(const char *key, bool pattern)
{
    if (key[strspn(key, pattern ? BUCKET_NAME_BYTES "/=.*>" : BUCKET_NAME_BYTES "/=.")] != '\0')
        cli_fail(CLI_USAGE, "a key consists of letters, digits and - _ / = . , unlike \"%s\"", key);
    return connection_subject(cli_str(cli_format("$KV.%s.%s", bucket_operand(), key)), pattern);
}

static slice request_bucket_mirror_config(void)
{
    return json_get(bucket_call(BUCKET_KV, bucket_operand(), "INFO", SLICE_EMPTY), "config.mirror");
}

/* Returns the subject under which the bucket stores a key. A mirror without transforms has those of its
 * origin. */
static slice stored_subject_of(const char *key, bool pattern)
{
    slice own = subject_of(key, pattern), mirror = request_bucket_mirror_config(),
          origin = json_get_text(mirror, "name");
    if (!slice_starts(origin, SLICE_LIT("KV_")) || json_get(mirror, "subject_transforms").len > 0)
        return own;
    return cli_format("$KV.%.*s.%s", CLI_S(slice_from(origin, strlen("KV_"))), key);
}

static slice key_of(slice subject)
{
    slice key = slice_from(subject, strlen("$KV."));
    cli_split(&key, '.');
    return key;
}

/* Returns PUT, DEL or PURGE. A key that the server has removed for a limit counts as purged. */
static slice operation_of(slice headers)
{
    slice value;
    if (codec_headers_get(headers, SLICE_LIT("KV-Operation"), &value))
        return value;
    return slice_str(codec_headers_get(headers, SLICE_LIT("Nats-Marker-Reason"), &value) ? "PURGE" : "PUT");
}

static slice with_ttl_header(slice headers, slice ttl)
{
    slice lines =
        headers.len > 0 ? slice_first(headers, headers.len - strlen("\r\n")) : SLICE_LIT("NATS/1.0\r\n");
    return cli_format("%.*sNats-TTL: %.*s\r\n\r\n", CLI_S(lines), CLI_S(ttl));
}

static slice with_ttl(slice headers)
{
    int64_t ns = 0;
    slice ttl = slice_str(flag_text("ttl"));
    if (flag_given("ttl") && !slice_eq_str(ttl, "never") && !duration_read(ttl, &ns))
        cli_fail(CLI_USAGE, "--ttl takes a duration such as 30s or 7d, or never, not \"%.*s\"", CLI_S(ttl));
    if (ns == 0 && !slice_eq_str(ttl, "never"))
        return headers;
    return with_ttl_header(headers, ns > 0 ? output_duration(ns) : ttl);
}

/* Publishes a value for the key that the operands name. Returns the reply, which may hold an error. In a
 * JetStream domain or through an import, the subject gets the API prefix. */
static slice try_put(slice headers, slice value)
{
    slice subject = subject_of(operand(1), false);
    const slice origin = json_get_text(request_bucket_mirror_config(), "name");
    /* Refuse a mirror, unless it has its origin's name. It then has the same subjects, so a put can work. */
    if (origin.len > 0 && !slice_eq_str(origin, bucket_stream(BUCKET_KV, operand(0))))
        cli_fail(CLI_FAILED, "bucket %s is a mirror: change the key in its origin", bucket_operand());
    headers = with_ttl(headers);
    return api_try_publish(
        strcmp(settings_get()->api_prefix, "$JS.API") == 0 ? subject : api_subject(subject), headers, value);
}

/* Deletes the key by storing a delete marker. A full bucket refuses the marker, as it would a value. */
static void put_delete_marker(slice headers)
{
    const slice reply = try_put(headers, SLICE_EMPTY), why = json_get_text(reply, "error.description");
    if (slice_eq_str(why, "maximum bytes exceeded") || slice_eq_str(why, "maximum messages exceeded"))
        cli_fail(
            CLI_FAILED,
            "%.*s is too full for the marker that deletes a key; raise its limit, or remove the key without "
            "telling its watchers: midge stream purge KV_%s --subject '%.*s'",
            CLI_S(bucket_label()), bucket_operand(), CLI_S(subject_of(operand(1), false)));
    api_check(reply, bucket_label());
}

static void check_history(void)
{
    if (flag_number("history", 1) < 1 || flag_number("history", 1) > BUCKET_HISTORY_MAX)
        cli_fail(CLI_USAGE, "--history must be from 1 to %d", BUCKET_HISTORY_MAX);
}

static void run_add(void)
{
    check_history();
    bucket_add(BUCKET_KV);
}

static void run_edit(void)
{
    check_history();
    bucket_edit(BUCKET_KV);
}

struct listed_key {
    struct table_item item;
    struct listed_key *next;
    bool has_value;
    uint64_t revision;
    int64_t time;
    char name[];
};

/* The keys of a bucket, collected before any is printed. A key arrives more than once if it changes
 * meanwhile, or if the reader resumes in the bucket's history. Its last entry decides whether it is
 * listed. */
struct listing {
    struct table by_name;
    struct listed_key *first, *last;
};

static bool collect_key(void *ctx, const struct nats_message *m, const struct codec_ack_reply *place)
{
    struct listing *keys = ctx;
    slice name = key_of(m->subject);
    struct listed_key *key = table_get(&keys->by_name, name);
    if (key == NULL) {
        key = must_calloc(1, sizeof *key + name.len);
        memcpy(key->name, slice_ptr(name), name.len);
        table_put(&keys->by_name, &key->item, slice_make(key->name, name.len));
        QUEUE_APPEND(keys, key, next);
    }
    key->revision = place->stream_seq;
    key->time = place->timestamp;
    key->has_value = slice_eq_str(operation_of(m->headers), "PUT");
    return true;
}

static void print_keys(const struct listing *keys)
{
    size_t count = 0;
    for (const struct listed_key *key = keys->first; key != NULL; key = key->next) {
        if (!key->has_value)
            continue;
        struct arena *outer = cli_scope_begin();
        if (flag_on("json"))
            output_raw(cli_format("%s\n  %.*s", count == 0 ? "[" : ",", CLI_S(json_of_text(key->item.key))));
        else
            output_line("%.*s", CLI_S(key->item.key));
        count++;
        cli_scope_end(outer);
    }
    if (flag_on("json"))
        puts(count == 0 ? "[]" : "\n]");
}

static struct reader_options reader_of(const char *pattern)
{
    return (struct reader_options){.stream = cli_str(cli_format("KV_%s", bucket_operand())),
                                   .filter = stored_subject_of(pattern != NULL ? pattern : ">", true),
                                   .what = bucket_label(),
                                   .policy = "last_per_subject"};
}

static void collect_keys(struct listing *keys, const char *pattern)
{
    struct reader_options o = reader_of(pattern);
    o.headers_only = true;
    o.each = collect_key;
    o.ctx = keys;
    env_random(cli_env(), &keys->by_name.seed, sizeof keys->by_name.seed);
    reader_run(&o);
}

static void run_ls(void)
{
    struct listing keys = {.first = NULL};
    if (operand(0) == NULL) {
        bucket_print_list(BUCKET_KV);
        return;
    }
    collect_keys(&keys, operand(1));
    print_keys(&keys);
    table_free_items(&keys.by_name);
}

static slice given_value(void)
{
    subject_of(operand(1), false); /* Validate the key before the standard input is read. */
    return operand(2) != NULL ? slice_str(operand(2)) : connection_read_payload("-");
}

static void print_revision(slice ack)
{
    output_line("%s > %s has revision %lld", operand(0), operand(1),
                (long long)json_get_int(
                    api_check(ack, cli_format("%s > %s was refused", operand(0), operand(1))), "seq"));
}

static void run_put(void)
{
    print_revision(try_put(SLICE_EMPTY, given_value()));
}

/* Returns the last message of the subject in the form of STREAM.MSG.GET, or an empty slice. */
static slice get_directly(slice subject, int64_t revision)
{
    struct nats_message m;
    slice seq = SLICE_EMPTY, time = SLICE_EMPTY, stored = SLICE_EMPTY;
    slice to = revision > 0 ? cli_format("DIRECT.GET.KV_%s", bucket_operand())
                            : cli_format("DIRECT.GET.KV_%s.%.*s", bucket_operand(), CLI_S(subject));
    slice body = revision > 0 ? json_set(SLICE_LIT("{}"), "seq", json_of_int(revision)) : SLICE_EMPTY;
    if (!connection_request(api_subject(to), SLICE_EMPTY, body, &m, connection_deadline()) ||
        m.status == STATUS_NO_RESPONDERS)
        cli_fail(CLI_NO_REPLY,
                 "bucket %s does not reply to a direct get, and this user may not ask its leader",
                 bucket_operand());
    if (m.status == STATUS_NOT_FOUND)
        return SLICE_EMPTY;
    if (m.status != 0)
        cli_fail(CLI_FAILED, "bucket %s: %u %.*s", bucket_operand(), m.status, CLI_S(m.description));
    codec_headers_get(m.headers, SLICE_LIT("Nats-Subject"), &stored);
    codec_headers_get(m.headers, SLICE_LIT("Nats-Sequence"), &seq);
    codec_headers_get(m.headers, SLICE_LIT("Nats-Time-Stamp"), &time);
    return cli_format("{\"subject\":%.*s,\"seq\":%lld,\"hdrs\":%.*s,\"data\":%.*s,\"time\":%.*s}",
                      CLI_S(json_of_text(stored)), (long long)json_get_int(seq, ""),
                      CLI_S(json_of_bytes(m.headers)), CLI_S(json_of_bytes(m.payload)),
                      CLI_S(json_of_text(time)));
}

/* Returns the key's entry, which may mark a deletion, or an empty slice. The request goes to the stream's
 * leader, so the value is current. That needs the permission to read every key; a user without it falls back
 * to a direct get. */
static slice find_entry(int64_t revision)
{
    slice subject = stored_subject_of(operand(1), false);
    connection_expect_denial(true);
    slice reply = api_try(cli_format("STREAM.MSG.GET.KV_%s", bucket_operand()),
                          revision > 0 ? json_set(SLICE_LIT("{}"), "seq", json_of_int(revision))
                                       : json_set(SLICE_LIT("{}"), "last_by_subj", json_of_text(subject)));
    connection_expect_denial(false);
    slice entry = reply.len == 0 ? get_directly(subject, revision)
                  : api_error(reply) == API_NO_MESSAGE
                      ? SLICE_EMPTY
                      : json_get(api_check(reply, bucket_label()), "message");
    return slice_eq(json_get_text(entry, "subject"), subject) ? entry : SLICE_EMPTY;
}

static bool has_value(slice entry)
{
    return entry.len > 0 && slice_eq_str(operation_of(json_get_bytes(entry, "hdrs")), "PUT");
}

static slice entry_of(int64_t revision)
{
    slice entry = find_entry(revision);
    if (!has_value(entry))
        cli_fail(CLI_NOT_FOUND, "bucket %s has no key %s%s", bucket_operand(), operand(1),
                 revision > 0 ? " with that revision" : "");
    return entry;
}

/* Returns `before`, the verified publisher's name and `after`, or an empty slice if the headers name none. */
static slice format_verified_publisher(slice headers, const char *before, const char *after)
{
    slice name;
    return codec_headers_get(headers, SLICE_LIT(STAMP_HEADER), &name)
               ? cli_format("%s%.*s%s", before, CLI_S(name), after)
               : SLICE_LIT("");
}

static void run_get(void)
{
    slice entry = entry_of(flag_number("revision", 0)),
          value = translate(json_get_text(entry, "subject"), json_get_bytes(entry, "data"));
    if (flag_on("json")) {
        json_print(flag_given("translate") ? json_set(entry, "data", json_of_bytes(value)) : entry);
    } else if (flag_on("raw")) {
        output_raw(value);
    } else {
        output_line("%s > %s, revision %lld%.*s", bucket_operand(), operand(1),
                    (long long)json_get_int(entry, "seq"),
                    CLI_S(format_verified_publisher(json_get_bytes(entry, "hdrs"), ", published by ", "")));
        output_message(SLICE_EMPTY, value);
    }
}

/* Puts the value only if the key's last revision is `revision`, where 0 means that the key has none. Returns
 * the reply, or an empty slice if the revision differs. `lines` are further headers, each with its CRLF. */
static slice put_if_last_revision(int64_t revision, slice value, slice lines)
{
    slice headers = cli_format("NATS/1.0\r\n%.*sNats-Expected-Last-Subject-Sequence: %lld\r\n\r\n",
                               CLI_S(lines), (long long)revision);
    slice ack = try_put(headers, value);
    return api_error(ack) == API_WRONG_LAST_SEQUENCE || api_error(ack) == API_WRONG_LAST_SEQUENCE_IN_FLIGHT
               ? SLICE_EMPTY
               : ack;
}

static void run_create(void)
{
    slice value = given_value(), ack = put_if_last_revision(0, value, SLICE_EMPTY);
    if (ack.len == 0) {
        slice last = find_entry(0);
        ack = has_value(last) ? SLICE_EMPTY
                              : put_if_last_revision(json_get_int(last, "seq"), value, SLICE_EMPTY);
    }
    if (ack.len == 0)
        cli_fail(CLI_FAILED, "%s > %s exists already", operand(0), operand(1));
    print_revision(ack);
}

static void run_update(void)
{
    slice ack = put_if_last_revision(strcmp(operand(3), "0") == 0 ? 0 : operand_number(3, "REVISION"),
                                     given_value(), SLICE_EMPTY);
    if (ack.len == 0)
        cli_fail(CLI_FAILED, "%s > %s was not changed: its last revision is not %s", operand(0), operand(1),
                 operand(3));
    print_revision(ack);
}

static void run_purge(void)
{
    subject_of(operand(1), false);
    question_confirm("delete key %s of bucket %s with its history", operand(1), operand(0));
    put_delete_marker(SLICE_LIT("NATS/1.0\r\nKV-Operation: PURGE\r\nNats-Rollup: sub\r\n\r\n"));
    output_line("%s > %s was purged", operand(0), operand(1));
}

/* Returns the header lines except Nats-*, Midge-* and KV-Operation. */
static slice user_header_lines(slice headers)
{
    char *kept = cli_alloc(2 * headers.len + 1);
    size_t len = 0;
    cli_split(&headers, '\n');
    for (slice line; (line = cli_split(&headers, '\n')).len > 0;) {
        if (slice_starts(line, SLICE_LIT("Nats-")) || slice_starts(line, SLICE_LIT("Midge-")) ||
            slice_starts(line, SLICE_LIT("KV-Operation:")))
            continue;
        memcpy(kept + len, slice_ptr(line), line.len);
        len += line.len;
        kept[len++] = '\r';
        kept[len++] = '\n';
    }
    return slice_make(kept, len);
}

/* The earlier value becomes a new revision, so the history shows the revert. The key keeps its time to live,
 * which begins again. A deleted key gets that of the earlier value. */
static void run_revert(void)
{
    slice earlier = entry_of(operand_number(2, "REVISION")), last = find_entry(0), ttl;
    slice lines = user_header_lines(json_get_bytes(earlier, "hdrs"));
    if (codec_headers_get(json_get_bytes(has_value(last) ? last : earlier, "hdrs"), SLICE_LIT("Nats-TTL"),
                          &ttl))
        lines = cli_format("%.*sNats-TTL: %.*s\r\n", CLI_S(lines), CLI_S(ttl));
    question_confirm("replace revision %lld of key %s of bucket %s by the value of revision %s",
                     (long long)json_get_int(last, "seq"), operand(1), operand(0), operand(2));
    slice ack = put_if_last_revision(json_get_int(last, "seq"), json_get_bytes(earlier, "data"), lines);
    if (ack.len == 0)
        cli_fail(CLI_FAILED, "%s > %s was changed by someone else meanwhile, and was not reverted",
                 operand(0), operand(1));
    print_revision(ack);
}

/* Each purge ends at the key's marker, so a value that is put meanwhile stays. */
static void run_compact(void)
{
    /* Static, so that leak checkers find the keys reachable if a failure ends the process. */
    static struct listing keys;
    long long deleted = 0, purged = 0;
    int64_t young = env_wall_ns(cli_env()) - flag_number("older-than", 1800 * NS_PER_SECOND);
    slice all = stored_subject_of(">", true), prefix = slice_first(all, all.len - 1);
    collect_keys(&keys, NULL);
    for (const struct listed_key *key = keys.first; key != NULL; key = key->next)
        deleted += !key->has_value;
    if (deleted > 0)
        question_confirm("remove the history of the %lld deleted keys of bucket %s", deleted, operand(0));
    for (const struct listed_key *key = keys.first; key != NULL; key = key->next) {
        if (key->has_value)
            continue;
        struct arena *outer = cli_scope_begin();
        slice request =
            cli_format("{\"filter\":%.*s,\"seq\":%llu}",
                       CLI_S(json_of_text(cli_format("%.*s%.*s", CLI_S(prefix), CLI_S(key->item.key)))),
                       (unsigned long long)key->revision + (key->time <= young));
        if (key->revision > 1 || key->time <= young) /* The Go server takes a sequence of 1 for "all". */
            purged =
                api_sum(purged, json_get_int(bucket_call(BUCKET_KV, operand(0), "PURGE", request), "purged"));
        cli_scope_end(outer);
    }
    table_free_items(&keys.by_name);
    output_line("Removed %lld entries of %lld deleted keys from bucket %s", purged, deleted, operand(0));
}

static void run_adopt_command(void)
{
    adopt_execute_command(BUCKET_KV);
}

static void run_info(void)
{
    bucket_print_info(BUCKET_KV);
}

static bool print_revision_entry(void *ctx, const struct nats_message *m, const struct codec_ack_reply *place)
{
    char buffer[TIME_TEXT_MAX];
    slice time = time_text(place->timestamp, buffer), operation = operation_of(m->headers);
    bool first = (*(int64_t *)ctx)++ == 0;
    if (flag_on("json")) {
        const slice name = format_verified_publisher(m->headers, "", "");
        const slice member =
            name.len > 0 ? cli_format(",\"publisher\":%.*s", CLI_S(json_of_text(name))) : name;
        output_raw(cli_format(
            "%s\n  {\"revision\":%llu,\"operation\":%.*s,\"time\":\"%.*s\",\"data\":%.*s%.*s}",
            first ? "[" : ",", (unsigned long long)place->stream_seq, CLI_S(json_of_text(operation)),
            CLI_S(time), CLI_S(json_of_bytes(m->payload)), CLI_S(member)));
        return true;
    }
    if (first)
        printf("%-10s  %-9s  %-20s  VALUE\n", "REVISION", "OPERATION", "TIME");
    output_escaped(stdout,
                   cli_format("%-10llu  %-9.*s  %.*s  ", (unsigned long long)place->stream_seq,
                              CLI_S(operation), CLI_S(output_time(time))),
                   false);
    output_escaped(stdout, m->payload, false);
    output_escaped(stdout, format_verified_publisher(m->headers, "  [published by ", "]"), false);
    putchar('\n');
    return true;
}

static void run_history(void)
{
    int64_t shown = 0;
    subject_of(operand(1), false);
    struct reader_options o = reader_of(operand(1));
    o.policy = "all";
    o.ends_as_begun = true;
    o.each = print_revision_entry;
    o.ctx = &shown;
    reader_run(&o);
    if (shown == 0)
        cli_fail(CLI_NOT_FOUND, "bucket %s has no key %s", operand(0), operand(1));
    if (flag_on("json"))
        puts("\n]");
}

static void run_del(void)
{
    if (operand(1) == NULL) {
        bucket_delete(BUCKET_KV);
        return;
    }
    entry_of(0);
    question_confirm("delete key %s of bucket %s", operand(1), bucket_operand());
    put_delete_marker(SLICE_LIT("NATS/1.0\r\nKV-Operation: DEL\r\n\r\n"));
    output_line("%s > %s was deleted", bucket_operand(), operand(1));
}

static bool print_entry(void *ctx, const struct nats_message *m, const struct codec_ack_reply *place)
{
    char time[TIME_TEXT_MAX];
    slice operation = operation_of(m->headers);
    int64_t *left = ctx;
    if (flag_on("json")) {
        slice json = message_format_json(
            m, slice_eq_str(operation, "PUT") ? translate(m->subject, m->payload) : m->payload, place);
        json = json_set(json_set(json, "key", json_of_text(key_of(m->subject))), "operation",
                        json_of_text(operation));
        message_print_json(json_set(json, "revision", json_get(json, "seq")));
        output_flush();
        return --*left != 0;
    }
    output_escaped(stdout,
                   cli_format("[%.*s] %.*s %s > %.*s%s",
                              CLI_S(output_time(time_text(place->timestamp, time))), CLI_S(operation),
                              bucket_operand(), CLI_S(key_of(m->subject)),
                              slice_eq_str(operation, "PUT") ? ": " : ""),
                   false);
    output_escaped(stdout, slice_eq_str(operation, "PUT") ? translate(m->subject, m->payload) : m->payload,
                   false);
    putchar('\n');
    output_flush();
    return --*left != 0;
}

static void run_watch(void)
{
    int64_t left = flag_number("count", 0);
    struct reader_options o = reader_of(operand(1));
    o.policy = flag_on("updates") ? "new" : o.policy;
    o.follows = true;
    o.each = print_entry;
    o.ctx = &left;
    connection_enable_reconnect();
    reader_run(&o);
}

const struct command kv_commands[] = {
    {"add new", "BUCKET", run_add, add_flags, bucket_origin_flags, "Create a bucket.", NULL},
    {"edit", "BUCKET", run_edit, add_flags, edit_flags, "Change a bucket's settings.", NULL},
    {"ls list", "[BUCKET] [PATTERN]", run_ls, ls_flags, NULL, "List the buckets, or the keys of one.", NULL},
    {"info status view", "BUCKET", run_info, json_flags, NULL, "Show a bucket's settings and size.", NULL},
    {"put", "BUCKET KEY [VALUE]", run_put, put_flags, NULL,
     "Set a key. Without VALUE it is read from the standard input.", NULL},
    {"get", "BUCKET KEY", run_get, get_flags, NULL, "Show a key's value.", NULL},
    {"create", "BUCKET KEY [VALUE]", run_create, put_flags, NULL, "Set a key only if it has no value.", NULL},
    {"update", "BUCKET KEY VALUE REVISION", run_update, put_flags, NULL,
     "Set a key only if this is its last revision.", NULL},
    {"history", "BUCKET KEY", run_history, json_flags, NULL, "Show the revisions that are kept of a key.",
     NULL},
    {"revert", "BUCKET KEY REVISION", run_revert, del_flags, NULL,
     "Set a key to the value of an earlier revision.", NULL},
    {"compact", "BUCKET", run_compact, compact_flags, NULL,
     "Remove the history and the markers of deleted keys.", NULL},
    {"adopt", "BUCKET", run_adopt_command, del_flags, NULL,
     "Move a promoted mirror's entries from its origin's name to its own.", NULL},
    {"purge", "BUCKET KEY", run_purge, del_flags, put_flags, "Delete a key and its history.", NULL},
    {"del rm", "BUCKET [KEY]", run_del, del_flags, NULL, "Delete a key, or the bucket.", NULL},
    {"watch", "BUCKET [PATTERN]", run_watch, watch_flags, NULL, "Print the values, and then each change.",
     NULL},
    COMMANDS_END,
};
