/* midge object: the table of commands, and those that move no data. */
#include "base/must.h"
#include "base/time_text.h"
#include "server/commands/cli/adopt.h"
#include "server/commands/cli/api.h"
#include "server/commands/cli/commands.h"
#include "server/commands/cli/interrupt.h"
#include "server/commands/cli/json.h"
#include "server/commands/cli/object/object_private.h"
#include "server/commands/cli/output.h"
#include "server/commands/cli/question.h"
#include "server/commands/cli/reader.h"
#include "server/commands/cli/template.h"

#include <stdlib.h>

static void run_add(void)
{
    bucket_add(BUCKET_OBJECTS);
}

static struct reader_options records_reader(void)
{
    return (struct reader_options){.stream = bucket_stream(BUCKET_OBJECTS, bucket_operand()),
                                   .filter = cli_format("$O.%s.M.>", operand(0)),
                                   .what = cli_format("bucket %s", operand(0)),
                                   .policy = "last_per_subject"};
}

static slice record_of(const struct nats_message *m, const struct codec_ack_reply *place)
{
    char time[TIME_TEXT_MAX];
    return json_set(m->payload, "mtime", json_of_text(time_text(place->timestamp, time)));
}

/* The records outlive the reader's scopes, so they are on the heap. */
struct listed {
    struct listed *next;
    size_t order;
    slice name, record;
    uint8_t bytes[];
};

static struct {
    struct listed *last;
    size_t count;
} listing;

static bool collect(void *, const struct nats_message *m, const struct codec_ack_reply *place)
{
    slice record = record_of(m, place), name = json_get_text(record, "name");
    struct listed *l = must_malloc(sizeof *l + name.len + record.len);
    l->next = listing.last;
    l->order = listing.count++;
    l->name = slice_make(memcpy(l->bytes, slice_ptr(name), name.len), name.len);
    l->record = slice_make(memcpy(l->bytes + name.len, record.ptr, record.len), record.len);
    listing.last = l;
    return true;
}

static int by_name_newest_first(const void *a, const void *b)
{
    const struct listed *x = *(const void *const *)a, *y = *(const void *const *)b;
    int order = slice_cmp(x->name, y->name);
    return order != 0 ? order : (x->order < y->order) - (x->order > y->order);
}

/* An object arrives more than once if it changes meanwhile. Its last record decides. */
static void list_objects(void)
{
    struct reader_options o = records_reader();
    struct output_table t = output_table_of("NAME,SIZE,MODIFIED,DESCRIPTION");
    struct codec_out out = cli_buffer();
    struct codec_json_writer json = codec_json_writer_on(&out);
    o.each = collect;
    reader_run(&o);
    void **all = cli_alloc(listing.count * sizeof(void *));
    for (struct listed *l = listing.last; l != NULL; l = l->next)
        all[l->order] = l;
    qsort(all, listing.count, sizeof(void *), by_name_newest_first);
    codec_json_array(&json);
    for (size_t i = 0; i < listing.count; i++) {
        const struct listed *l = all[i], *before = i > 0 ? all[i - 1] : NULL;
        if ((before != NULL && slice_eq(l->name, before->name)) || json_get_bool(l->record, "deleted"))
            continue;
        if (flag_on("json"))
            codec_json_raw(&json, l->record);
        else if (flag_on("names"))
            output_line("%.*s", CLI_S(l->name));
        else
            output_table_add(&t, (slice[]){l->name,
                                           json_get(l->record, "options.link").len > 0
                                               ? SLICE_LIT("link")
                                               : output_size(json_get_int(l->record, "size")),
                                           output_time(json_get_text(l->record, "mtime")),
                                           json_get_text(l->record, "description")});
    }
    codec_json_array_end(&json);
    if (flag_on("json"))
        json_print(codec_out_slice(&out));
    else if (!flag_on("names"))
        output_table_print(&t, "No objects");
    while (listing.count > 0)
        free(all[--listing.count]);
    listing.last = NULL;
}

static void run_ls(void)
{
    if (operand(0) == NULL)
        bucket_print_list(BUCKET_OBJECTS);
    else
        list_objects();
}

static void run_info(void)
{
    if (operand(1) == NULL) {
        bucket_print_info(BUCKET_OBJECTS);
        return;
    }
    slice record = object_find_or_fail(bucket_operand(), slice_str(operand(1))),
          link = json_get(record, "options.link");
    if (flag_on("json")) {
        json_print(record);
        return;
    }
    output_line("Object %s > %s", operand(0), operand(1));
    output_field("Description", json_get_text(record, "description"));
    if (link.len > 0)
        output_field("Link to", cli_format("%.*s > %.*s", CLI_S(json_get_text(link, "bucket")),
                                           CLI_S(json_get_text(link, "name"))));
    output_field("Size", output_size(json_get_int(record, "size")));
    output_field("Modified", output_time(json_get_text(record, "mtime")));
    output_field("Chunks", output_count(json_get_int(record, "chunks")));
    output_field("Digest", json_get_text(record, "digest"));
    for (struct json_walk w = json_walk_of(json_get(record, "headers")); json_next(&w);)
        output_field("Header", cli_format("%.*s: %.*s", CLI_S(w.key), CLI_S(json_get_list(w.value, ""))));
    api_print_metadata(record);
}

static void nothing_to_undo(void)
{
}

static void run_del(void)
{
    if (operand(1) == NULL) {
        bucket_delete(BUCKET_OBJECTS);
        return;
    }
    slice name = slice_str(operand(1)), record = object_find_or_fail(bucket_operand(), name);
    question_confirm("delete the object %s > %s", operand(0), operand(1));
    slice marker = json_set(json_set(record, "deleted", SLICE_LIT("true")), "digest", SLICE_EMPTY);
    marker = json_set(json_set(marker, "size", SLICE_LIT("0")), "chunks", SLICE_LIT("0"));
    /* Purge chunks that do not exist, to test the permission before the record is replaced. */
    object_purge(operand(0), json_set(record, "nuid", json_of_text(cli_random_text(22))));
    interrupt_undo_with(nothing_to_undo); /* A signal between the two requests would orphan the chunks. */
    api_publish(object_record_subject(operand(0), name), OBJECT_ROLLUP, marker);
    object_purge(operand(0), record);
    output_line("%s > %s was deleted", operand(0), operand(1));
    interrupt_undo_with(NULL);
}

static void run_adopt_command(void)
{
    adopt_execute_command(BUCKET_OBJECTS);
}

static void run_seal(void)
{
    question_confirm("seal bucket %s, which cannot be undone", bucket_operand());
    slice config = json_get(bucket_call(BUCKET_OBJECTS, operand(0), "INFO", SLICE_EMPTY), "config");
    bucket_call(BUCKET_OBJECTS, operand(0), "UPDATE", json_set(config, "sealed", SLICE_LIT("true")));
    output_line("Bucket %s was sealed", operand(0));
}

static bool print_change(void *ctx, const struct nats_message *m, const struct codec_ack_reply *place)
{
    slice record = record_of(m, place);
    bool deleted = json_get_bool(record, "deleted");
    int64_t *left = ctx;
    output_line("[%.*s] %s %s > %.*s%s%.*s", CLI_S(output_time(json_get_text(record, "mtime"))),
                deleted ? "DEL" : "PUT", operand(0), CLI_S(json_get_text(record, "name")),
                deleted ? "" : ": ",
                CLI_S(deleted ? SLICE_EMPTY : output_size(json_get_int(record, "size"))));
    output_flush();
    return --*left != 0;
}

static void run_watch(void)
{
    int64_t left = flag_number("count", 0);
    struct reader_options o = records_reader();
    o.follows = true;
    o.each = print_change;
    o.ctx = &left;
    connection_enable_reconnect();
    reader_run(&o);
}

static const struct flag add_flags[] = {
    {"description", FLAG_TEXT, "TEXT", "description", "a description"},
    {"ttl", FLAG_DURATION, "DURATION", "max_age", "the age at which an object is removed"},
    {"replicas", FLAG_NUMBER, "N", "num_replicas", "servers that keep a copy (1)"},
    {"storage", FLAG_CHOICE, "file|memory", "storage", "where the objects are kept (file)"},
    {"max-bucket-size", FLAG_SIZE, "SIZE", "max_bytes", "bytes of all objects"},
    {"compress", FLAG_SWITCH, NULL, NULL, "compress the files"},
    {"cluster", FLAG_TEXT, "NAME", "placement.cluster", "place it in this cluster"},
    {"tags tag", FLAG_LIST, "LIST", "placement.tags", "place it on servers with these tags"},
    {"metadata", FLAG_PAIRS, "KEY=VALUE", "metadata", "set metadata; may be repeated"},
    FLAGS_END,
};
static const struct flag put_flags[] = {
    {"name", FLAG_TEXT, "NAME", NULL, "the object's name (FILE)"},
    {"description", FLAG_TEXT, "TEXT", "description", "a description"},
    FLAG_HEADER,
    {"chunk-size", FLAG_SIZE, "SIZE", NULL, "bytes of one message (128KB)"},
    FLAG_PROGRESS,
    FLAG_FORCE,
    FLAG_JSON,
    FLAGS_END,
};
static const struct flag get_flags[] = {
    {"output O", FLAG_TEXT, "PATH", NULL, "the file or directory to write to, or - for the standard output"},
    FLAG_PROGRESS,
    FLAG_FORCE,
    FLAGS_END,
};
static const struct flag ls_flags[] = {
    {"names n", FLAG_SWITCH, NULL, NULL, "print only the names"}, FLAG_JSON, FLAGS_END};
static const struct flag json_flags[] = {FLAG_JSON, FLAGS_END};
static const struct flag force_flags[] = {FLAG_FORCE, FLAGS_END};
static const struct flag watch_flags[] = {{"count", FLAG_NUMBER, "N", NULL, "exit after N entries"},
                                          FLAGS_END};

const struct command object_commands[] = {
    {"add", "BUCKET", run_add, add_flags, bucket_origin_flags, "Create a bucket.", NULL},
    {"ls list", "[BUCKET]", run_ls, ls_flags, NULL, "List the buckets, or the objects of one.", NULL},
    {"put", "BUCKET [FILE]", run_object_put, put_flags, NULL, "Store a file, or the standard input.", NULL},
    {"get", "BUCKET NAME", run_object_get, get_flags, NULL,
     "Write an object to a file, and check its digest.\nThe file is named after the part of NAME that "
     "follows "
     "the last slash.",
     NULL},
    {"info show i", "BUCKET [NAME]", run_info, json_flags, NULL, "Show a bucket or an object.", NULL},
    {"del rm", "BUCKET [NAME]", run_del, force_flags, NULL, "Delete an object, or the bucket.", NULL},
    {"adopt", "BUCKET", run_adopt_command, force_flags, NULL,
     "Move a promoted mirror's objects from its origin's name to its own.", NULL},
    {"seal", "BUCKET", run_seal, force_flags, NULL, "Make a bucket read-only for good.", NULL},
    {"watch", "BUCKET", run_watch, watch_flags, NULL, "Print the objects, and then each change.", NULL},
    COMMANDS_END,
};
