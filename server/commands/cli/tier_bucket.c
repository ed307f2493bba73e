#include "server/commands/cli/tier_bucket.h"

#include "server/commands/cli/server_config.h"
#include "server/wiring/tier.h"
#include "tier/claim.h"
#include "tier/segment.h"

#include <stdio.h>

enum { LIST_ATTEMPTS = 3 };

struct tier_listing *tier_connect(const char *config_file)
{
    struct tier_listing *l = cli_alloc(sizeof *l);
    struct options *o = server_config_load(config_file);
    const struct opt_jetstream *js = &o->jetstream;
    if (!js->tier.given)
        cli_fail(CLI_FAILED, "%s has no tier in its jetstream block", config_file);
    l->keys = (struct store_keys){.key = cli_copy(js->key), .prev_key = cli_copy(js->prev_key)};
    l->bucket = tier_open_bucket(cli_env(), &js->tier, NULL, NULL);
    l->read_only = js->tier.read_only;
    if (slice_starts(js->tier.url, SLICE_LIT("file://")))
        l->directory = cli_str(cli_copy(slice_from(js->tier.url, strlen("file://"))));
    if (l->bucket == NULL)
        cli_fail(CLI_FAILED, "out of memory");
    options_free(o);
    return l;
}

/* ---- listing ---- */

struct selection {
    slice parts[3]; /* The wanted account, stream and ID of the prefix. An empty part matches all. */
    struct codec_out objects;
};

static slice prefix_of(const char *key)
{
    const char *slash = strrchr(key, '/');
    return slice_make(key, slash != NULL ? (size_t)(slash - key) : 0);
}

static void note_object(void *ctx, const char *key, uint64_t size)
{
    struct selection *s = ctx;
    struct listed_object o = {.size = size};
    slice rest = prefix_of(key);
    if (!tier_prefix_is_valid(rest))
        return;
    if (!tier_object_parse(slice_str(key + rest.len + 1), &o.object))
        o.object = (struct tier_object){0};
    for (size_t i = 0; i < 3; i++) {
        if (!slice_eq(cli_split(&rest, '/'), s->parts[i]) && s->parts[i].len > 0)
            return;
    }
    o.key = cli_str(cli_copy(slice_str(key)));
    codec_out_put(&s->objects, slice_make(&o, sizeof o));
}

static int by_key(const void *a, const void *b)
{
    return strcmp(((const struct listed_object *)a)->key, ((const struct listed_object *)b)->key);
}

/* A prefix with nothing but markers is no stream. */
static void group_objects(struct tier_listing *l, struct codec_out listed)
{
    size_t count = listed.len / sizeof(struct listed_object);
    struct listed_object *all =
        memcpy(cli_alloc(listed.len + 1), slice_ptr(codec_out_slice(&listed)), listed.len);
    qsort(all, count, sizeof *all, by_key);
    l->streams = cli_alloc((count + 1) * sizeof *l->streams);
    l->count = 0;
    for (size_t from = 0, to = 0; from < count; from = to) {
        const char *prefix = cli_str(cli_copy(prefix_of(all[from].key)));
        bool has_data = false;
        for (; to < count && slice_eq_str(prefix_of(all[to].key), prefix); to++)
            has_data |= all[to].object.version != 0;
        if (has_data)
            l->streams[l->count++] =
                (struct listed_stream){prefix, strrchr(prefix, '/') + 1, &all[from], .count = to - from};
    }
}

static bool has_key(const struct listed_stream *s, const char *key)
{
    const struct listed_object *o =
        bsearch(&(struct listed_object){.key = key}, s->objects, s->count, sizeof *o, by_key);
    return o != NULL && o->size > 0;
}

static bool has_with_suffix(const struct listed_stream *s, struct tier_object o, const char *suffix)
{
    char key[BUCKET_KEY_MAX];
    tier_marker_key(s->prefix, o, suffix, key);
    return has_key(s, key);
}

bool tier_has_owner(const struct listed_stream *s, uint32_t recovery)
{
    char key[BUCKET_KEY_MAX];
    tier_owner_key(s->prefix, recovery, key);
    return has_key(s, key);
}

bool tier_is_disputed(const struct listed_stream *s, const struct listed_checkpoint *k)
{
    char key[BUCKET_KEY_MAX];
    struct tier_claim claim = {.owner = k->c.manifest.owner};
    snprintf(claim.prefix, sizeof claim.prefix, "%s", s->prefix);
    claim_key(&claim, CLAIM_DISPUTED, key);
    return has_key(s, key);
}

bool tier_deletion_is_unsure(const struct listed_stream *s, const struct listed_checkpoint *k)
{
    return k->deleted && has_with_suffix(s, k->object, CLAIM_UNSURE);
}

bool tier_is_being_deleted(const struct listed_stream *s)
{
    for (size_t i = 0; s->heads == NULL && i < s->count; i++) {
        const char *suffix = strrchr(s->objects[i].key, '.');
        if (suffix != NULL && strcmp(suffix, CLAIM_DELETED) == 0)
            return true;
    }
    return false;
}

bool tier_segment_is_missing(const struct listed_stream *s, const struct tier_segment *segment)
{
    return segment->msgs > 0 && !has_with_suffix(s, segment->object, ".seg");
}

size_t tier_count_lacking(const struct listed_stream *s, const struct listed_checkpoint *k)
{
    size_t count = 0;
    for (size_t i = 0; i < k->c.manifest.count; i++)
        count += tier_segment_is_missing(s, k->c.manifest.segments[i]);
    return count;
}

/* ---- histories ---- */

static int by_nonce(const void *a, const void *b)
{
    return memcmp(a, b, sizeof(uint64_t));
}

bool tier_checkpoint_names_object(const struct listed_checkpoint *k, struct tier_object o)
{
    return bsearch(&o.nonce, k->named, k->named_count, sizeof *k->named, by_nonce) != NULL;
}

static void collect_names(struct listed_checkpoint *k)
{
    const struct manifest *m = &k->c.manifest;
    k->named = cli_alloc((m->count + m->garbage_count + 2 + TIER_WAVE_MAX) * sizeof *k->named);
    k->named[k->named_count++] = k->object.nonce;
    k->named[k->named_count++] = m->checkpoint.nonce;
    for (unsigned i = 0; i <= m->pending_more; i++)
        k->named[k->named_count++] = m->pending.nonce + i;
    for (size_t i = 0; i < m->count; i++)
        k->named[k->named_count++] = m->segments[i]->object.nonce;
    for (size_t i = 0; i < m->garbage_count; i++)
        k->named[k->named_count++] = m->garbage[i].object.nonce;
    qsort(k->named, k->named_count, sizeof *k->named, by_nonce);
}

struct listed_checkpoint *tier_read_checkpoint(const struct tier_listing *l, const struct listed_stream *s,
                                               struct tier_object o)
{
    char key[BUCKET_KEY_MAX];
    struct bucket_error e;
    SCOPED_BUF object = {0};
    struct listed_checkpoint *k = cli_alloc(sizeof *k);
    tier_key(s->prefix, o, key);
    k->object = o;
    k->name = cli_str(cli_copy(slice_str(strrchr(key, '/') + 1)));
    k->deleted = has_with_suffix(s, o, CLAIM_DELETED);
    bool found = l->bucket->ops->get(l->bucket, key, 0, CHECKPOINT_MAX, &object, &e);
    enum store_rc rc = found ? checkpoint_decode(&l->keys, buf_view(&object), &k->c) : STORE_NOT_FOUND;
    if (rc != STORE_OK) {
        k->problem =
            cli_str(cli_format("its checkpoint cannot be read: %s", found ? tier_stored_error(rc) : e.text));
        checkpoint_free(&k->c);
    }
    collect_names(k);
    return k;
}

/* Returns whether a later checkpoint continues checkpoint `o`. A checkpoint lists its ancestors as garbage
 * until they are deleted. A recovery whose owner marker is gone has ended, and no longer continues the stream
 * that it came from. */
static bool is_continued(const struct listed_stream *s, struct tier_object o)
{
    for (const struct listed_checkpoint *k = s->heads; k != NULL; k = k->next) {
        const struct manifest *m = &k->c.manifest;
        if (tier_checkpoint_names_object(k, o) &&
            (o.version > m->borrowed || (!k->deleted && tier_has_owner(s, m->recoveries))))
            return true;
    }
    return s->heads != NULL && has_with_suffix(s, o, CLAIM_NEXT);
}

/* Returns whether the checkpoint was written by release 0.3.0 and is an ancestor of a head. That release
 * wrote no links, and a copy of its bucket may have checkpoints that the server has deleted. */
static bool is_old_ancestor(const struct listed_stream *s, const struct listed_checkpoint *old)
{
    const struct manifest *m = &old->c.manifest;
    const struct listed_checkpoint *k = old->problem == NULL && !m->modern ? s->heads : NULL;
    while (k != NULL && (k->c.manifest.recoveries != m->recoveries || k->c.manifest.uploaded < m->uploaded ||
                         k->c.time <= old->c.time))
        k = k->next;
    return k != NULL;
}

/* Marks the abandoned heads and sets `current`. A take-over ends all earlier histories. A deleted history is
 * chosen only if there is no other. */
static void choose_current(struct listed_stream *s)
{
    uint32_t owner = 0;
    size_t counts[2] = {0};
    struct listed_checkpoint *any[2] = {NULL};
    for (const struct listed_checkpoint *k = s->heads; k != NULL; k = k->next) {
        const struct manifest *m = &k->c.manifest;
        owner = m->borrowed == 0 && m->recoveries > owner && tier_has_owner(s, m->recoveries) ? m->recoveries
                                                                                              : owner;
    }
    for (struct listed_checkpoint *k = s->heads; k != NULL; k = k->next) {
        k->abandoned = (k != s->heads || k->problem == NULL) &&
                       (k->c.manifest.recoveries < owner ||
                        (k->c.manifest.recoveries == owner && k->c.manifest.borrowed > 0));
        if (!k->abandoned) {
            counts[k->deleted]++;
            any[k->deleted] = k;
        }
    }
    bool deleted = counts[false] == 0;
    s->current = counts[deleted] == 1 ? any[deleted] : NULL;
}

/* Reads the stream's heads and chooses the current one. Returns false if a running server may have changed
 * the stream since it was listed. */
static bool find_heads(const struct tier_listing *l, struct listed_stream *s)
{
    struct listed_checkpoint **end = &s->heads;
    for (size_t i = s->count; i-- > 0;) {
        const struct tier_object o = s->objects[i].object;
        struct listed_checkpoint *k =
            o.is_checkpoint && !is_continued(s, o) ? tier_read_checkpoint(l, s, o) : NULL;
        if (k != NULL && is_old_ancestor(s, k)) {
            checkpoint_free(&k->c);
        } else if (k != NULL) {
            *end = k;
            end = &k->next;
        }
    }
    choose_current(s);
    return s->current != NULL && s->current->problem == NULL && tier_count_lacking(s, s->current) == 0;
}

const struct tier_listing *tier_list(const char *config_file, const char *account, const char *stream,
                                     const char *id)
{
    char wanted[TIER_PREFIX_MAX];
    struct bucket_error e;
    struct tier_listing *l = tier_connect(config_file);
    struct selection s = {.parts[2] = slice_str(id != NULL ? id : ""), .objects = cli_buffer()};
    tier_prefix(slice_str(account != NULL ? account : ""), slice_str(stream != NULL ? stream : ""), 0,
                wanted);
    slice rest = slice_str(wanted);
    s.parts[0] = cli_split(&rest, '/');
    s.parts[1] = cli_split(&rest, '/');
    const char *under = s.parts[0].len > 0 ? cli_str(cli_format("%.*s/", CLI_S(s.parts[0]))) : "";
    bool complete = false;
    for (int attempt = 0; attempt < LIST_ATTEMPTS && !complete; attempt++) {
        s.objects.len = 0;
        if (!l->bucket->ops->list(l->bucket, under, note_object, &s, &e))
            cli_fail(CLI_UNREACHABLE, "the tier cannot be listed: %s", e.text);
        group_objects(l, s.objects);
        complete = true;
        for (size_t i = 0; i < l->count; i++)
            complete = find_heads(l, &l->streams[i]) && complete;
    }
    return l;
}

/* ---- checking ---- */

/* Copies an intact part out of the bytes that were downloaded from the offset `from` on. */
static bool copy_part(slice downloaded, size_t from, struct segment_part part, struct byte_buf *out)
{
    downloaded.ptr = slice_ptr(downloaded); /* An empty buffer's pointer is NULL. */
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

static bool has_intact_summary(const struct segment_layout *layout, slice object)
{
    slice bytes = slice_from(slice_first(object, layout->index_at), layout->index_at - layout->summary_len);
    const struct summary_keys keys = segment_summary_keys(layout);
    struct summary *s;
    struct summary_cursor c = {0};
    bool ok =
        summary_open(summary_source_of(&bytes), bytes.len, &keys, &s) == STORE_OK &&
        summary_read_pages(s, summary_source_of(&bytes), (struct summary_pages){0, s->pages}, &c) == STORE_OK;
    summary_cursor_free(&c);
    summary_free(s);
    return ok;
}

const char *tier_check_segment(const struct tier_listing *l, const struct listed_stream *stream,
                               struct manifest *m, struct tier_segment *s, bool whole)
{
    char key[BUCKET_KEY_MAX];
    struct bucket_error e;
    SCOPED_BUF object = {0}, part = {0};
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
    else if (!agrees_with_index(m, s, &x))
        wrong = "its index does not match the checkpoint";
    for (size_t i = 0; wrong == NULL && whole && i < x.chunk_count; i++) {
        if (x.chunks[i].len > 0 &&
            (!copy_part(buf_view(&object), 0, x.chunks[i], &part) ||
             !segment_open_pieces(layout, &x.pieces[x.chunks[i].piece], x.chunks[i].pieces, &part)))
            wrong = "its messages are damaged";
    }
    if (wrong == NULL && whole && layout->summary_len > 0 && !has_intact_summary(layout, buf_view(&object)))
        wrong = "its summary is damaged";
    index_free(&x);
    return wrong == NULL
               ? NULL
               : cli_str(cli_format("%s, sequences %llu to %llu: %s", key, (unsigned long long)s->first,
                                    (unsigned long long)s->last, wrong));
}
