/* Tracks how far each source has been read. */
#include "jetstream/stream/stream_private.h"

#include <stdlib.h>

#define NAMES_MAX 65536

#define STEP_SIZE 4096 /* messages that one call looks at */

/* A new table in place of the present one, which is *old then. */
static bool replace_table(struct stream *s, struct source_table **old)
{
    struct byte_reader r = byte_reader_of(buf_view(&s->source_names));
    size_t count = 0;
    slice *names = malloc(s->source_names.len / 4 * sizeof(*names) + sizeof(*names));
    while (names != NULL && reader_left(&r) > 0)
        names[count++] = take_bytes(&r, take_u32(&r));
    *old = s->sources;
    s->sources = names == NULL || count == 0 ? NULL : source_table_new(names, count);
    free(names);
    return count == 0 || s->sources != NULL;
}

/* From the messages: a position must never be ahead of them, or the copy has a hole. */
enum store_rc positions_begin(struct stream *s)
{
    struct source_table *old;
    bool ok = replace_table(s, &old);
    source_table_free(old);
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

void stream_sources_write(const struct stream *s, struct byte_buf *out)
{
    struct store_state st;
    *out = (struct byte_buf){0};
    store_state(s->store, &st);
    if (s->sources != NULL && source_table_is_complete(s->sources) &&
        !source_table_encode(s->sources, st.last, out))
        buf_free(out);
}
