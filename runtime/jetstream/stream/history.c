#include "jetstream/stream/history.h"

#include "jetstream/stream/stream_private.h"

void stream_history_write(const struct stream *s, struct byte_buf *out)
{
    buf_u8(out, s->last_id_lost);
    buf_uv(out, s->last_id.len);
    buf_slice(out, codec_out_slice(&s->last_id));
    if (s->ids.count > 0 && s->ids.count <= STREAM_HISTORY_IDS_MAX)
        msg_ids_write(&s->ids, stream_visible(s), out);
}

bool stream_history_read(struct stream *s, slice bytes, uint64_t last)
{
    struct byte_reader r = byte_reader_of(bytes);
    struct msg_ids ids;
    uint64_t through;
    msg_ids_undo(&s->ids, last); /* the entries that follow add theirs again */
    if (bytes.len == 0) {
        recover_last_id(s, last);
        return true;
    }
    bool lost = take_u8(&r) != 0;
    slice last_id = take_bytes(&r, take_uv(&r));
    if (r.bad)
        return false;
    s->last_id_lost = !out_set(&s->last_id, last_id) || lost;
    if (reader_left(&r) == 0)
        return true;
    if (!msg_ids_read(&ids, take_bytes(&r, reader_left(&r)), &through)) {
        stream_log(s, 2, "Stream '%.*s' could not use the message ids of a snapshot", (int)s->config.name.len,
                   (const char *)s->config.name.ptr);
        return true;
    }
    msg_ids_replace(&s->ids, ids);
    s->forget_at = STORE_TIME_NONE;
    return true;
}

bool stream_knows_positions(const struct stream *s)
{
    return s->config.sources.count == 0 || (s->sources != NULL && source_table_is_complete(s->sources));
}

void stream_restore_position(struct stream *s, slice name, uint64_t seq, slice identity, uint64_t as_of)
{
    if (s->sources != NULL)
        source_table_restore(s->sources, name, seq, identity, as_of);
}

int64_t stream_last_time(const struct stream *s)
{
    struct store_state st;
    store_state(s->store, &st);
    return s->positions.last_ts > 0 && s->positions.last_ts > st.last_ts ? s->positions.last_ts : st.last_ts;
}

void stream_restore_last_time(struct stream *s, int64_t ts)
{
    s->positions.last_ts = ts;
}
