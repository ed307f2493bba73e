#include "server/cli/tier_bucket.h"

#include "base/config_tree.h"
#include "server/config/flags.h"
#include "server/config/options_report.h"
#include "server/wiring/tier.h"
#include "tier/segment.h"

enum { LIST_ATTEMPTS = 3 };

static void open_bucket(struct tier_listing *l, const char *config_file)
{
    struct flags flags = {0};
    struct options_report report;
    flags.values[FLAG_CONFIG].set = true;
    flags.values[FLAG_CONFIG].text = slice_str(config_file);
    if (!options_report_init(&report))
        cli_fail(CLI_FAILED, "out of memory");
    struct options *o = options_load(&flags, &cfg_source_system, &report);
    if (o == NULL) {
        slice errors = options_report_text(&report), first = cli_split(&errors, '\n');
        cli_fail(CLI_FAILED, "%.*s", CLI_S(first));
    }
    const struct opt_jetstream *js = &o->jetstream;
    if (!js->tier.given)
        cli_fail(CLI_FAILED, "%s has no tier in its jetstream block", config_file);
    l->keys = (struct store_keys){.key = cli_copy(js->key), .prev_key = cli_copy(js->prev_key)};
    l->bucket = tier_open_bucket(cli_env(), &js->tier);
    if (l->bucket == NULL)
        cli_fail(CLI_FAILED, "out of memory");
    options_report_done(&report);
    options_free(o);
}

/* ---- listing ---- */

struct selection {
    slice parts[3]; /* of the prefix; an empty one matches all */
    struct codec_out objects;
};

static void note_object(void *ctx, const char *key, uint64_t size)
{
    struct selection *s = ctx;
    const char *slash = strrchr(key, '/');
    struct listed_object o = {.prefix = slice_make(key, slash != NULL ? (size_t)(slash - key) : 0),
                              .size = size};
    if (slash == NULL || !tier_prefix_is_valid(o.prefix) ||
        !tier_object_parse(slice_str(slash + 1), &o.object))
        return;
    slice rest = o.prefix;
    for (size_t i = 0; i < 3; i++) {
        if (!slice_eq(cli_split(&rest, '/'), s->parts[i]) && s->parts[i].len > 0)
            return;
    }
    o.prefix = cli_copy(o.prefix);
    codec_out_put(&s->objects, slice_make(&o, sizeof o));
}

static int by_key(const void *x, const void *y)
{
    const struct listed_object *a = x, *b = y;
    int order = slice_cmp(a->prefix, b->prefix);
    return order != 0 ? order
                      : (a->object.version > b->object.version) - (a->object.version < b->object.version);
}

static void group_objects(struct tier_listing *l, struct codec_out listed)
{
    size_t count = listed.len / sizeof(struct listed_object), streams = 0;
    struct listed_object *all =
        memcpy(cli_alloc(listed.len + 1), slice_ptr(codec_out_slice(&listed)), listed.len);
    qsort(all, count, sizeof *all, by_key);
    for (size_t i = 0; i < count; i++)
        streams += i == 0 || !slice_eq(all[i].prefix, all[i - 1].prefix);
    l->streams = cli_alloc((streams + 1) * sizeof *l->streams);
    for (size_t i = 0; i < count; i++) {
        const char *prefix = (const char *)all[i].prefix.ptr;
        if (i == 0 || !slice_eq(all[i].prefix, all[i - 1].prefix))
            l->streams[l->count++] =
                (struct listed_stream){prefix, strrchr(prefix, '/') + 1, .objects = &all[i]};
        struct listed_stream *s = &l->streams[l->count - 1];
        s->count++;
        s->newest = all[i].object.is_checkpoint ? all[i].object : s->newest;
    }
}

/* Returns false if the checkpoint could not be downloaded. */
static bool read_checkpoint(const struct tier_listing *l, struct listed_stream *s)
{
    char key[BUCKET_KEY_MAX];
    struct bucket_error e;
    struct byte_buf object = {0};
    if (s->newest.version == 0) {
        s->problem = "it has no checkpoint";
        return true;
    }
    tier_key(s->prefix, s->newest, key);
    bool found = l->bucket->ops->get(l->bucket, key, 0, CHECKPOINT_MAX, &object, &e);
    enum store_rc rc =
        found ? checkpoint_decode(&l->keys, buf_view(&object), &s->checkpoint) : STORE_NOT_FOUND;
    if (rc != STORE_OK)
        s->problem =
            cli_str(cli_format("its checkpoint cannot be read: %s", found ? tier_stored_error(rc) : e.text));
    buf_free(&object);
    return found;
}

const struct tier_listing *tier_list(const char *config_file, const char *account, const char *stream,
                                     const char *id)
{
    char wanted[TIER_PREFIX_MAX];
    struct bucket_error e;
    struct tier_listing *l = cli_alloc(sizeof *l);
    struct selection s = {.parts[2] = slice_str(id != NULL ? id : ""), .objects = cli_buffer()};
    tier_prefix(slice_str(account != NULL ? account : ""), slice_str(stream != NULL ? stream : ""), 0,
                wanted);
    slice rest = slice_str(wanted);
    s.parts[0] = cli_split(&rest, '/');
    s.parts[1] = cli_split(&rest, '/');
    const char *under = s.parts[0].len > 0 ? cli_str(cli_format("%.*s/", CLI_S(s.parts[0]))) : "";
    open_bucket(l, config_file);
    bool complete = false; /* A running server may replace a checkpoint between the two steps. */
    for (int attempt = 0; attempt < LIST_ATTEMPTS && !complete; attempt++) {
        while (l->count > 0)
            checkpoint_free(&l->streams[--l->count].checkpoint);
        s.objects.len = 0;
        if (!l->bucket->ops->list(l->bucket, under, note_object, &s, &e))
            cli_fail(CLI_UNREACHABLE, "the tier cannot be listed: %s", e.text);
        group_objects(l, s.objects);
        complete = true;
        for (size_t i = 0; i < l->count; i++)
            complete = read_checkpoint(l, &l->streams[i]) && complete;
    }
    return l;
}

/* ---- checking ---- */

/* Copies an intact part out of the bytes that were downloaded from the offset `from` on. */
static bool copy_part(slice downloaded, size_t from, struct segment_part part, struct byte_buf *out)
{
    slice bytes = slice_first(slice_from(downloaded, part.at - from), part.len);
    out->len = 0;
    buf_bytes(out, slice_ptr(bytes), bytes.len);
    return segment_part_is_intact(part, buf_view(out));
}

static bool agrees_with_index(struct manifest *m, struct tier_segment *s, struct segment_index *x)
{
    const struct tier_segment before = *s;
    uint64_t live = 0;
    manifest_attach(m, s, x);
    for (const struct index_entry *e = x->entries; e < x->entries + x->count; e++)
        live += segment_has(s, e);
    s->index = NULL;
    return live == s->msgs && (before.stale || (s->msgs == before.msgs && s->bytes == before.bytes));
}

const char *tier_check_segment(const struct tier_listing *l, struct listed_stream *stream,
                               struct tier_segment *s, bool whole)
{
    char key[BUCKET_KEY_MAX];
    struct bucket_error e;
    struct byte_buf object = {0}, part = {0};
    struct segment_index x = {0};
    const struct segment_layout *layout = &s->layout;
    size_t from = whole ? 0 : layout->index_at,
           len = layout->index_at - from + layout->index_len + SEGMENT_TRAILER;
    const char *wrong = NULL;
    tier_key(stream->prefix, s->object, key);
    if (!l->bucket->ops->get(l->bucket, key, from, len + 1, &object, &e))
        wrong = e.text;
    else if (object.len != len)
        wrong = "it has the wrong size";
    else if (!copy_part(buf_view(&object), from, segment_index_part(layout), &part) ||
             !segment_open_index(layout, &part, &x))
        wrong = "its index is damaged";
    else if (!agrees_with_index(&stream->checkpoint.manifest, s, &x))
        wrong = "its index does not match the checkpoint";
    for (size_t i = 0; wrong == NULL && whole && i < x.chunk_count; i++) {
        if (x.chunks[i].len > 0 && (!copy_part(buf_view(&object), 0, x.chunks[i], &part) ||
                                    !segment_open_chunk(layout, x.chunks[i], &part)))
            wrong = "its messages are damaged";
    }
    index_free(&x);
    buf_free(&object);
    buf_free(&part);
    return wrong == NULL
               ? NULL
               : cli_str(cli_format("%s, sequences %llu to %llu: %s", key, (unsigned long long)s->first,
                                    (unsigned long long)s->last, wrong));
}
