#include "jetstream/cluster/replication/peer_state.h"

#include "jetstream/config/document.h"
#include "jetstream/config/fields.h"

#include <string.h>

struct told {
    void *memory;
    slice peer;
    struct told_state {
        uint64_t last_seq;
    } state;
};
static const struct codec_json_field state_rows[] = {
    FIELD(struct told_state, last_seq, CODEC_JSON_T_UINT, KEEP),
};
static const struct codec_json_table state_table = CODEC_JSON_TABLE("state", struct told_state, state_rows);
static const struct codec_json_field told_rows[] = {
    FIELD(struct told, peer, CODEC_JSON_T_STRING, KEEP),
    FIELD_FIXED(struct told, state, &state_table),
};
static const struct codec_json_table told_table =
    CODEC_JSON_TABLE("server.peerState", struct told, told_rows);

bool peer_state_read(slice body, struct peer_state *out)
{
    struct told t = {.peer = SLICE_EMPTY};
    struct js_failure unread = {0};
    if (!js_document_read(&told_table, &t, body, false, &unread))
        return false;
    *out = (struct peer_state){.named = t.peer.len == sizeof out->peer, .last = t.state.last_seq};
    if (out->named)
        memcpy(out->peer, t.peer.ptr, sizeof out->peer);
    js_document_free(&told_table, &t);
    return true;
}
