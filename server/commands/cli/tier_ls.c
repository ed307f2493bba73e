/* `midge tier ls`. */
#include "server/commands/cli/tier_private.h"

#include "base/time_text.h"
#include "server/commands/cli/json.h"
#include "server/commands/cli/output.h"

const char *tier_checkpoint_state_name(const struct listed_stream *s, const struct listed_checkpoint *k)
{
    const struct listed_checkpoint *head = s->heads;
    while (head != NULL && !tier_object_eq(head->object, k->object))
        head = head->next;
    return tier_count_lacking(s, k) > 0 ? "incomplete"
           : head == NULL               ? "older"
           : head->abandoned            ? "abandoned"
           : head->deleted              ? "deleted"
           : head != s->current         ? "forked"
                                        : "current";
}

const char *tier_explain_no_checkpoint(const struct listed_stream *s)
{
    return tier_is_being_deleted(s) ? "its objects are being deleted" : "it has no checkpoint";
}

/* Returns the JSON of one row of `tier ls`. `k` is NULL if the stream has no checkpoint. */
static slice describe(const struct listed_stream *s, const struct listed_checkpoint *k)
{
    char time[TIME_TEXT_MAX];
    const struct checkpoint *c = k != NULL && k->problem == NULL ? &k->c : NULL;
    struct codec_out out = cli_buffer();
    struct codec_json_writer w = codec_json_writer_on(&out);
    slice rest = slice_str(s->prefix), account = cli_split(&rest, '/'), name = cli_split(&rest, '/');
    uint64_t stored = 0, objects = 0;
    for (size_t i = 0; i < s->count; i++) {
        stored += s->objects[i].size;
        objects += s->objects[i].object.version != 0;
    }
    codec_json_object(&w);
    codec_json_put_string(&w, "account", c != NULL ? c->account : account);
    codec_json_put_string(&w, "stream", c != NULL ? c->stream : name);
    codec_json_put_string(&w, "id", slice_str(s->id));
    codec_json_put_uint(&w, "objects", objects);
    codec_json_put_uint(&w, "object_bytes", stored);
    if (c == NULL) {
        codec_json_put_string(&w, "problem",
                              slice_str(k != NULL ? k->problem : tier_explain_no_checkpoint(s)));
    } else {
        codec_json_put_uint(&w, "messages", c->manifest.msgs);
        codec_json_put_uint(&w, "bytes", c->manifest.bytes);
        codec_json_put_uint(&w, "last_seq", c->manifest.uploaded);
        codec_json_put_string(&w, "checkpoint", time_text(c->time, time));
        codec_json_put_string(&w, "checkpoint_name", slice_str(k->name));
        codec_json_put_string(&w, "state", slice_str(tier_checkpoint_state_name(s, k)));
    }
    codec_json_object_end(&w);
    return codec_out_slice(&out);
}

static void add_row(struct output_table *table, struct codec_json_writer *all, slice d)
{
    slice problem = json_get_text(d, "problem");
    const slice cells[] = {json_get_text(d, "account"),
                           json_get_text(d, "stream"),
                           json_get_text(d, "id"),
                           json_get(d, "messages"),
                           json_get(d, "last_seq"),
                           json_get(d, "objects"),
                           output_size(json_get_int(d, "object_bytes")),
                           problem.len > 0 ? problem : output_time(json_get_text(d, "checkpoint")),
                           json_get_text(d, "state"),
                           json_get_text(d, "checkpoint_name")};
    output_table_add(table, cells);
    codec_json_raw(all, d);
}

#define COLUMNS "Account,Stream,ID,Messages,Last sequence,Objects,Size,Checkpoint,State"

void tier_run_ls_command(void)
{
    const struct tier_listing *l = tier_list_selected_streams();
    bool every = flag_on("checkpoints");
    struct output_table table = output_table_of(every ? COLUMNS ",Name" : COLUMNS);
    struct codec_out out = cli_buffer();
    struct codec_json_writer all = codec_json_writer_on(&out);
    codec_json_array(&all);
    for (const struct listed_stream *s = l->streams; s < l->streams + l->count; s++) {
        if (s->heads == NULL)
            add_row(&table, &all, describe(s, NULL));
        for (const struct listed_checkpoint *k = s->heads; !every && k != NULL; k = k->next)
            add_row(&table, &all, describe(s, k));
        for (size_t i = s->count; every && i-- > 0;) {
            if (!s->objects[i].object.is_checkpoint)
                continue;
            struct listed_checkpoint *k = tier_read_checkpoint(l, s, s->objects[i].object);
            add_row(&table, &all, describe(s, k));
            checkpoint_free(&k->c);
        }
    }
    codec_json_array_end(&all);
    if (flag_on("json"))
        json_print(codec_out_slice(&out));
    else
        output_table_print(&table, "The tier has no streams");
}

void tier_print_checkpoint(const struct listed_stream *s, const struct listed_checkpoint *k)
{
    char time[TIME_TEXT_MAX];
    const struct manifest *m = &k->c.manifest;
    slice when = time_text(k->c.time, time);
    if (k->problem != NULL)
        output_line("  %s: %s", k->name, k->problem);
    else
        output_line("  %s: %llu messages up to sequence %llu, of %.*s, by %s (%s)", k->name,
                    (unsigned long long)m->msgs, (unsigned long long)m->uploaded, CLI_S(when),
                    m->recoveries == 0 ? "the original stream"
                    : m->borrowed > 0  ? "a recovery or rehearsal"
                                       : "a take-over",
                    tier_checkpoint_state_name(s, k));
}

void tier_print_diverged_checkpoints(const struct listed_stream *s)
{
    if (s->heads == NULL || s->heads->next == NULL)
        return;
    output_line("%s has %s histories, which end at these checkpoints:", s->prefix,
                s->heads->next->next == NULL ? "two" : "several");
    for (const struct listed_checkpoint *k = s->heads; k != NULL; k = k->next)
        tier_print_checkpoint(s, k);
    output_flush();
}
