/* Tracks how far each source has been read. */
#include "jetstream/stream/stream_private.h"

#include "jetstream/stream/history.h"

#include <stdlib.h>

#define NAMES_MAX 65536

#define SAVE_APART            INT64_C(1000000000)
#define SAVE_APART_REPLICATED (120 * SAVE_APART) /* The log and its snapshots have the positions, too. */
#define SAVE_AT_ONCE_MAX      256 /* sources; a larger file is too costly to write with each ack */

#define STEP_SIZE 4096 /* messages that one call looks at */

/* Replaces the table and hands out the old one. Returns false and changes nothing on allocation failure. */
static bool replace_table(struct stream *s, struct source_table **old)
{
    struct byte_reader r = byte_reader_of(buf_view(&s->source_names));
    size_t count = 0;
    slice *names = malloc(s->source_names.len / 4 * sizeof(*names) + sizeof(*names));
    while (names != NULL && reader_left(&r) > 0)
        names[count++] = take_bytes(&r, take_u32(&r));
    struct source_table *table = count == 0 ? NULL : source_table_new(names, count);
    free(names);
    if (table == NULL && s->source_names.len > 0)
        return false;
    *old = s->sources;
    s->sources = table;
    return true;
}

/* A position must never be ahead of the messages, or the copy has a hole. */
enum store_rc positions_begin(struct stream *s)
{
    struct source_table *old;
    struct store_state st;
    store_state(s->store, &st);
    if (s->sources != NULL && !is_replicated(s) && source_table_rewind(s->sources, st.last))
        return STORE_OK;
    source_table_free(s->sources); /* Its positions are void, also if no new table can be allocated. */
    s->sources = NULL;
    bool ok = replace_table(s, &old);
    if (s->sources != NULL)
        source_table_begin(s->sources, s->store, SLICE_EMPTY);
    return ok ? STORE_OK : STORE_NO_MEMORY;
}

enum store_rc stream_track_step(struct stream *s)
{
    uint64_t looked_at;
    return s->sources == NULL ? STORE_OK : source_table_piece(s->sources, s->store, STEP_SIZE, &looked_at);
}

enum store_rc stream_track_sources(struct stream *s, const slice *names, size_t count)
{
    struct source_table *old;
    buf_free(&s->source_names);
    if (count > NAMES_MAX)
        return STORE_TOO_MANY;
    for (size_t i = 0; i < count; i++) {
        buf_u32(&s->source_names, (uint32_t)names[i].len);
        buf_slice(&s->source_names, names[i]);
    }
    bool ok = !s->source_names.failed && replace_table(s, &old);
    if (ok && s->sources != NULL && old != NULL)
        source_table_keep(s->sources, s->store, old);
    else if (ok && s->sources != NULL)
        source_table_begin(s->sources, s->store, s->options.sources);
    if (ok)
        source_table_free(old);
    s->options.sources = SLICE_EMPTY;
    return ok ? STORE_OK : STORE_NO_MEMORY;
}

bool stream_source_position(const struct stream *s, slice name, uint64_t *seq, slice *identity)
{
    return s->sources != NULL && source_table_find(s->sources, name, seq, identity);
}

void stream_each_source(const struct stream *s, void *ctx,
                        void (*fn)(void *ctx, slice name, uint64_t seq, slice identity))
{
    struct byte_reader r = byte_reader_of(buf_view(&s->source_names));
    while (reader_left(&r) > 0) {
        slice name = take_bytes(&r, take_u32(&r)), identity;
        uint64_t seq;
        if (stream_source_position(s, name, &seq, &identity))
            fn(ctx, name, seq, identity);
    }
}

uint64_t stream_losses(const struct stream *s)
{
    return s->losses;
}

void stream_set_saved_sources(struct stream *s, slice sources)
{
    s->options.sources = sources;
}

/* A table without positions is written too: it replaces an outdated file, and tells a restore that nothing
 * was copied. */
static void encode(const struct stream *s, uint64_t last, struct byte_buf *out)
{
    if (!source_table_encode(s->sources, last, out))
        side_put_head(out, 0, last + 1);
}

void stream_sources_write(const struct stream *s, struct byte_buf *out)
{
    struct store_state st;
    *out = (struct byte_buf){0};
    store_state(s->store, &st);
    if (s->sources != NULL && source_table_is_complete(s->sources))
        encode(s, st.last, out);
}

void positions_removed(struct stream *s, uint64_t seq)
{
    uint64_t through = seq > 0 ? seq : s->positions.copied;
    if (through > s->positions.removed)
        s->positions.removed = through;
}

void positions_copied(struct stream *s, slice header, uint64_t seq)
{
    s->positions.copied = seq;
    s->positions.last_ts = 0;
    if (is_replicated(s))
        source_table_stored(s->sources, header, seq);
    else
        source_table_appended(s->sources, header, seq);
}

static bool is_save_due(const struct stream *s, int64_t now)
{
    if (is_replicated(s))
        return now - s->positions.saved_at >= SAVE_APART_REPLICATED;
    return now - s->positions.saved_at >= SAVE_APART ||
           (s->positions.removed > s->positions.saved && s->config.sources.count <= SAVE_AT_ONCE_MAX);
}

bool stream_positions_to_save(struct stream *s, bool at_once, int64_t now, struct byte_buf *out)
{
    if (s->sources == NULL || s->rewound || !source_table_is_complete(s->sources) ||
        !(at_once || is_save_due(s, now)))
        return false;
    uint64_t durable = stream_visible(s);
    source_table_settle(s->sources, durable);
    if (!source_table_take_unsaved(s->sources) && !at_once)
        return false;
    s->positions.saved = durable;
    s->positions.saved_at = now;
    encode(s, durable, out);
    return !out->failed;
}
