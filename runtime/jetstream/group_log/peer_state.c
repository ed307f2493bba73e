#include "jetstream/group_log/peer_state.h"

#include "jetstream/group_log/consumer_state_json.h"
#include "jetstream/config/document.h"
#include "jetstream/config/fields.h"

#include <string.h>

struct told {
    void *memory;
    slice peer;
    struct told_state {
        uint64_t messages, last_seq;
    } state;
};
static const struct codec_json_field state_rows[] = {
    FIELD(struct told_state, messages, CODEC_JSON_T_UINT, KEEP),
    FIELD(struct told_state, last_seq, CODEC_JSON_T_UINT, KEEP),
};
static const struct codec_json_table state_table = CODEC_JSON_TABLE("state", struct told_state, state_rows);
static const struct codec_json_field peer_reply_rows[] = {
    FIELD(struct told, peer, CODEC_JSON_T_STRING, KEEP),
    FIELD_FIXED(struct told, state, &state_table),
};
static const struct codec_json_table peer_reply_table =
    CODEC_JSON_TABLE("server.peerState", struct told, peer_reply_rows);

bool peer_state_read(slice body, struct peer_state *out)
{
    struct told t = {.peer = SLICE_EMPTY};
    struct js_failure unread = {0};
    if (!js_document_read(&peer_reply_table, &t, body, false, &unread))
        return false;
    *out = (struct peer_state){
        .named = t.peer.len == sizeof out->peer, .empty = t.state.messages == 0, .last = t.state.last_seq};
    if (out->named)
        memcpy(out->peer, t.peer.ptr, sizeof out->peer);
    js_document_free(&peer_reply_table, &t);
    return true;
}

/* ---- a consumer ---- */

/* The reply is this byte, the length of the name as a u32, the name, and the state as in o.dat. */
enum { STATE_REPLY = 1 };

struct info_ordering {
    int64_t waiting_messages;
};
static const struct codec_json_field ordering_rows[] = {
    FIELD(struct info_ordering, waiting_messages, CODEC_JSON_T_INT, KEEP)};
static const struct codec_json_table ordering_table =
    CODEC_JSON_TABLE("midge.Ordering", struct info_ordering, ordering_rows);

struct info {
    void *memory;
    slice name;
    struct consumer_position delivered, ack_floor;
    int64_t num_ack_pending;
    struct info_ordering midge_ordering;
};
static const struct codec_json_field info_rows[] = {
    FIELD(struct info, name, CODEC_JSON_T_STRING, KEEP),
    FIELD_FIXED(struct info, delivered, &consumer_position_table),
    FIELD_FIXED(struct info, ack_floor, &consumer_position_table),
    FIELD(struct info, num_ack_pending, CODEC_JSON_T_INT, KEEP),
    FIELD_FIXED(struct info, midge_ordering, &ordering_table),
};
static const struct codec_json_table info_table =
    CODEC_JSON_TABLE("server.ConsumerInfo", struct info, info_rows);

void peer_consumer_state_write(struct byte_buf *out, slice name, const struct consumer_state *s, int64_t now)
{
    buf_u8(out, STATE_REPLY);
    buf_u32(out, (uint32_t)name.len);
    buf_slice(out, name);
    consumer_state_encode(s, now, out);
}

static bool copy_name(slice from, char to[JS_NAME_MAX + 1])
{
    if (from.len == 0 || from.len > JS_NAME_MAX)
        return false;
    memcpy(to, from.ptr, from.len);
    to[from.len] = '\0';
    return true;
}

static bool read_info(slice body, char name[JS_NAME_MAX + 1], struct consumer_state *s)
{
    struct info t = {.name = SLICE_EMPTY};
    struct js_failure unread = {0};
    if (!js_document_read(&info_table, &t, body, false, &unread))
        return false;
    /* The info's `delivered` position also includes the messages that are parked for their keys. */
    bool has_open = t.num_ack_pending > 0 || t.midge_ordering.waiting_messages > 0;
    bool named = copy_name(t.name, name);
    s->floor = t.ack_floor;
    s->delivered = has_open ? t.ack_floor : t.delivered;
    js_document_free(&info_table, &t);
    return named;
}

bool peer_consumer_state_read(slice body, char name[JS_NAME_MAX + 1], struct consumer_state *s)
{
    char why[64];
    if (body.len == 0 || body.ptr[0] != STATE_REPLY)
        return read_info(body, name, s);
    struct byte_reader in = byte_reader_of(slice_from(body, 1));
    bool named = copy_name(take_bytes(&in, take_u32(&in)), name);
    slice state = take_bytes(&in, reader_left(&in));
    return named && state.len > 0 && consumer_state_decode(s, state, why, sizeof why) == STORE_OK;
}
