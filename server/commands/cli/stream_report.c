/* midge stream report and midge stream subjects. */
#include "server/commands/cli/api.h"
#include "server/commands/cli/commands.h"
#include "server/commands/cli/json.h"
#include "server/commands/cli/output.h"

#include <stdlib.h>

const struct flag stream_report_flags[] = {
    {"subject", FLAG_TEXT, "SUBJECT", "subject", "only streams that take this subject"},
    {"cluster", FLAG_TEXT, "NAME", NULL, "only streams in this cluster"},
    {"messages m", FLAG_SWITCH, NULL, NULL, "sort by messages instead of bytes"},
    {"consumers o", FLAG_SWITCH, NULL, NULL, "sort by consumers"},
    {"name n", FLAG_SWITCH, NULL, NULL, "sort by name"},
    {"storage t", FLAG_SWITCH, NULL, NULL, "sort by kind of storage"},
    {"raw r", FLAG_SWITCH, NULL, NULL, "print sizes in bytes"},
    {"leaders l", FLAG_SWITCH, NULL, NULL, "also count the streams that each server leads"},
    FLAG_JSON,
    FLAGS_END,
};

const struct flag stream_subjects_flags[] = {
    {"sort", FLAG_CHOICE, "messages|name|count|subjects", NULL, "the order (messages)"},
    {"reverse R", FLAG_SWITCH, NULL, NULL, "reverse the order"},
    {"names", FLAG_SWITCH, NULL, NULL, "print only the subjects"},
    FLAG_JSON,
    FLAGS_END,
};

struct row {
    int64_t rank; /* The highest comes first. */
    slice name, json;
};

static int by_rank(const void *a, const void *b)
{
    const struct row *x = a, *y = b;
    return x->rank != y->rank ? (x->rank < y->rank ? 1 : -1) : slice_cmp(x->name, y->name);
}

/* Sorts a buffer of rows, and returns them. */
static struct row *sorted(const struct codec_out *rows, size_t *count)
{
    struct row *all = (struct row *)(void *)rows->ptr;
    *count = rows->len / sizeof *all;
    if (*count > 0)
        qsort(all, *count, sizeof *all, by_rank);
    return all;
}

static int64_t rank_of(slice info)
{
    if (flag_on("storage"))
        return slice_eq_str(json_get_text(info, "config.storage"), "file");
    return flag_on("name")        ? 0
           : flag_on("messages")  ? json_get_int(info, "state.messages")
           : flag_on("consumers") ? json_get_int(info, "state.consumer_count")
                                  : json_get_int(info, "state.bytes");
}

static slice replicas_of(slice info)
{
    slice leader = json_get_text(info, "cluster.leader");
    if (json_get_text(info, "cluster.name").len == 0)
        return SLICE_LIT("1");
    slice text = leader.len > 0 ? cli_format("%.*s (leader)", CLI_S(leader)) : SLICE_LIT("no leader");
    for (struct json_walk w = json_walk_of(json_get(info, "cluster.replicas")); json_next(&w);)
        text = cli_format("%.*s, %.*s%s", CLI_S(text), CLI_S(json_get_text(w.value, "name")),
                          json_get_bool(w.value, "offline")   ? " (offline)"
                          : json_get_bool(w.value, "current") ? ""
                                                              : " (behind)");
    return text;
}

static void add_origin(struct output_table *t, slice stream, const char *kind, slice origin)
{
    if (origin.len > 0)
        output_table_add(t, (slice[]){stream, slice_str(kind), json_get_text(origin, "name"),
                                      json_of_int(json_get_int(origin, "lag")),
                                      json_get_text(origin, "error.description")});
}

static void print_report(const struct row *rows, size_t count)
{
    struct output_table t =
        output_table_of("STREAM,STORAGE,CONSUMERS,MESSAGES,SIZE,SUBJECTS,DELETED,REPLICAS");
    struct output_table origins = output_table_of("STREAM,KIND,ORIGIN,LAG,ERROR");
    struct output_table leaders = output_table_of("LEADER,STREAMS");
    const size_t without_rows = origins.cells.len;
    slice led = SLICE_LIT("{}");
    for (size_t i = 0; i < count; i++) {
        slice info = rows[i].json, state = json_get(info, "state"),
              leader = json_get_text(info, "cluster.leader");
        output_table_add(&t,
                         (slice[]){rows[i].name, json_get_text(info, "config.storage"),
                                   json_of_int(json_get_int(state, "consumer_count")),
                                   json_of_int(json_get_int(state, "messages")),
                                   (flag_on("raw") ? json_of_int : output_size)(json_get_int(state, "bytes")),
                                   json_of_int(json_get_int(state, "num_subjects")),
                                   json_of_int(json_get_int(state, "num_deleted")), replicas_of(info)});
        add_origin(&origins, rows[i].name, "mirror", json_get(info, "mirror"));
        for (struct json_walk w = json_walk_of(json_get(info, "sources")); json_next(&w);)
            add_origin(&origins, rows[i].name, "source", w.value);
        if (flag_on("leaders") && leader.len > 0)
            led = json_set_key(led, leader, json_of_int(json_get_int(json_get_key(led, leader), "") + 1));
    }
    output_table_print(&t, "No streams");
    if (origins.cells.len > without_rows) {
        putchar('\n');
        output_table_print(&origins, "");
    }
    for (struct json_walk w = json_walk_of(led); json_next(&w);)
        output_table_add(&leaders, (slice[]){w.key, w.value});
    if (flag_on("leaders")) {
        putchar('\n');
        output_table_print(&leaders, "No leaders");
    }
}

void run_stream_report(void)
{
    struct codec_out buffer = cli_buffer(), out = cli_buffer();
    struct codec_json_writer all = codec_json_writer_on(&out);
    slice infos =
        api_list(SLICE_LIT("streams"), SLICE_LIT("STREAM.LIST"), flags_apply(SLICE_LIT("{}")), "streams");
    size_t count;
    for (struct json_walk w = json_walk_of(infos); json_next(&w);) {
        struct row row = {rank_of(w.value), json_get_text(w.value, "config.name"), w.value};
        if (!flag_given("cluster") ||
            slice_eq_str(json_get_text(w.value, "cluster.name"), flag_text("cluster")))
            codec_out_put(&buffer, slice_make(&row, sizeof row));
    }
    const struct row *rows = sorted(&buffer, &count);
    if (!flag_on("json")) {
        print_report(rows, count);
        return;
    }
    codec_json_array(&all);
    for (size_t i = 0; i < count; i++)
        codec_json_raw(&all, rows[i].json);
    codec_json_array_end(&all);
    json_print(codec_out_slice(&out));
}

void run_stream_subjects(void)
{
    const char *name = operand_name(0, "stream");
    slice request = json_set(SLICE_LIT("{}"), "subjects_filter",
                             json_of_text(connection_subject(operand(1) != NULL ? operand(1) : ">", true)));
    bool by_name = names_have("name subjects", slice_str(flag_text("sort")));
    struct codec_out buffer = cli_buffer(), out = cli_buffer();
    struct codec_json_writer all = codec_json_writer_on(&out);
    struct output_table t = output_table_of("SUBJECT,MESSAGES");
    size_t count;
    for (int64_t offset = 0, before = -1, total = 1; before < offset && offset < total;) {
        slice page = api_call(cli_format("stream %s", name), cli_format("STREAM.INFO.%s", name),
                              json_set(request, "offset", json_of_int(offset)));
        before = offset;
        total = json_get_int(page, "total");
        for (struct json_walk w = json_walk_of(json_get(page, "state.subjects")); json_next(&w); offset++) {
            struct row row = {by_name ? 0 : json_get_int(w.value, ""), w.key, w.value};
            codec_out_put(&buffer, slice_make(&row, sizeof row));
        }
    }
    const struct row *rows = sorted(&buffer, &count);
    codec_json_object(&all);
    for (size_t i = 0; i < count; i++) {
        const struct row *row = &rows[flag_on("reverse") ? count - 1 - i : i];
        if (flag_on("json")) {
            codec_json_key(&all, row->name);
            codec_json_raw(&all, row->json);
        } else if (flag_on("names")) {
            output_line("%.*s", CLI_S(row->name));
        } else {
            output_table_add(&t, (slice[]){row->name, row->json});
        }
    }
    codec_json_object_end(&all);
    if (flag_on("json"))
        json_print(codec_out_slice(&out));
    else if (!flag_on("names"))
        output_table_print(&t, "No subjects");
}
