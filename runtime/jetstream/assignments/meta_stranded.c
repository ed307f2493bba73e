/* Moves a consumer with one replica away from a server that cannot serve it. No Raft group carries the state,
 * because that server may be unable to write a log. The new assignment has it instead. */
#include "jetstream/assignments/meta_lead_private.h"
#include "jetstream/config/document.h"
#include "jetstream/config/fields.h"
#include "jetstream/directory/root.h"

struct move_request {
    void *memory;
    slice account, stream, consumer, group;
    slice state; /* JSON */
};

#define R struct move_request
static const struct codec_json_field request_rows[] = {
    FIELD(R, account, CODEC_JSON_T_STRING, KEEP),  FIELD(R, stream, CODEC_JSON_T_STRING, KEEP),
    FIELD(R, consumer, CODEC_JSON_T_STRING, KEEP), FIELD(R, group, CODEC_JSON_T_STRING, KEEP),
    FIELD(R, state, CODEC_JSON_T_RAW, OMIT),
};
#undef R
static const struct codec_json_table request_table =
    CODEC_JSON_TABLE("midge.consumerMove", struct move_request, request_rows);

void meta_move_request_write(struct codec_out *out, const struct asset_name *name, slice group, slice state)
{
    const struct move_request r = {.account = name->account,
                                   .stream = name->stream,
                                   .consumer = name->consumer,
                                   .group = group,
                                   .state = state};
    struct codec_json_writer w = codec_json_writer_on(out);
    codec_json_write(&w, &request_table, &r);
}

/* The group gets a new name, so a repeated request is obsolete. */
static bool move(struct meta_lead *l, const struct stream_assignment *s, struct consumer_assignment a,
                 slice state, struct js_failure *f)
{
    struct js_failure no_place = {0};
    struct group_builder d;
    lead_refresh(l, false);
    if (!lead_place_consumer(l, s, &a.config, &d, &no_place) || d.peers.count != 1 ||
        asset_group_has(&a.group, d.peers.ids[0]))
        return true;
    const struct placement_member *m = placement_member(&l->placement_view, d.peers.ids[0]);
    if (m == NULL || !js_peer_can_serve(m->peer, lead_stream_key(s)) || !m->peer->is_midge)
        return true;
    a.group = *regroup_done(&d);
    a.state = state;
    a.subject = a.reply = SLICE_EMPTY;
    return lead_propose_consumer(l, META_ASSIGN_CONSUMER_COMPRESSED, &a, f);
}

bool meta_lead_move_consumer(struct meta_lead *l, slice body, struct js_failure *f)
{
    struct move_request r = {0};
    struct js_failure unread = {0};
    if (!js_document_read(&request_table, &r, body, true, &unread))
        return true;
    const struct asset_stream *s = meta_engine_stream(l->ahead, r.account, r.stream);
    const struct consumer_assignment *a = s != NULL ? meta_engine_consumer(s, r.consumer) : NULL;
    bool is_current =
        a != NULL && slice_eq(a->group.name, r.group) && a->group.peers.count == 1 && !a->group.has_desired;
    bool ok = !is_current || move(l, s->now, *a, r.state, f);
    js_document_free(&request_table, &r);
    return ok;
}
