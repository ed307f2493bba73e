/* The protocol messages and the timer of a handover. Each message has the consumer's name, the message kind,
 * the sender and the term. A relayed request adds its tag, subject, reply subject, headers, payload and
 * number. */
#include "jetstream/node/handover/handover.h"

#include "jetstream/node/handover/handover_private.h"

#define SUBJECT    "$JSC.HANDOVER.%.*s.%.8s" /* the channel, and the receiver's peer ID */
#define POLL       (20 * NS_PER_MS)
#define ROUTE_POLL (2 * NS_PER_MS) /* how often a successor checks for drained routes (numbering.c) */

static void put_text(struct byte_buf *b, slice text)
{
    buf_uv(b, text.len);
    buf_slice(b, text);
}

static slice take_text(struct byte_reader *r)
{
    return take_bytes(r, take_uv(r));
}

bool handover_subscribe(const struct handover *h, struct internal_sub *box, struct account *system,
                        struct sub **sub, uint32_t tag)
{
    char self[9];
    raft_id_text(js_cluster_self(h->shard->node->cluster), self);
    return js_subscribe(box, system, sub, tag, SUBJECT, LOG_SLICE(h->channel), self);
}

enum delivery_verdict handover_send(const struct handover *h, struct handover_msg m)
{
    struct account *system = js_node_system(h->shard->node);
    SCOPED_BUF b = {0};
    char subject[320], peer[9];
    raft_id_text(js_cluster_self(h->shard->node->cluster), peer);
    put_text(&b, h->name);
    buf_u8(&b, (uint8_t)m.kind);
    buf_bytes(&b, peer, sizeof(raft_id));
    buf_uv(&b, m.term);
    if (m.kind == KIND_OFFER && h->out.by_operator)
        buf_u8(&b, 1);
    if (m.request != NULL) {
        buf_u8(&b, (uint8_t)m.request->tag);
        put_text(&b, m.request->subject);
        put_text(&b, m.request->reply);
        put_text(&b, m.request->hdr);
        put_text(&b, m.request->data);
        buf_uv(&b, m.request->number);
    }
    raft_id_text(m.peer, peer);
    snprintf(subject, sizeof subject, SUBJECT, LOG_SLICE(h->channel), peer);
    const struct js_outgoing out = {
        .to = slice_str(subject), .data = buf_view(&b), .may_retry = m.request != NULL};
    enum delivery_verdict verdict =
        b.failed || system == NULL ? DELIVERY_NO : js_shard_send(h->shard, system, &out);
    return verdict;
}

slice handover_addressee(const struct internal_msg *l)
{
    struct byte_reader r = byte_reader_of(l->data);
    return take_text(&r);
}

bool handover_receive(struct handover *h, const struct internal_msg *l)
{
    JS_ASSERT_OWNER(h->shard);
    struct byte_reader r = byte_reader_of(l->data);
    /* Like a request from a gateway, a relayed one can overtake the interest in its reply subject. */
    struct internal_msg request = {.from = FROM_GATEWAY, .came = l->came};
    (void)take_text(&r);
    struct handover_msg m = {.kind = (enum handover_kind)take_u8(&r), .request = &request};
    slice sender = take_bytes(&r, sizeof(raft_id));
    m.term = take_uv(&r);
    m.by_operator = m.kind == KIND_OFFER && reader_left(&r) > 0 && take_u8(&r) == 1;
    if (m.kind == KIND_REQUEST) {
        request.tag = take_u8(&r);
        request.subject = take_text(&r);
        request.reply = take_text(&r);
        request.hdr = take_text(&r);
        request.data = take_text(&r);
        request.number = reader_left(&r) > 0 ? take_uv(&r) : 0;
    }
    if (r.bad || l->from == FROM_CLIENT || h->ops->group(h->ctx) == NULL)
        return true;
    m.peer = raft_id_of((const char *)slice_ptr(sender));
    outgoing_receive(h, &m);
    bool taken = incoming_receive(h, &m);
    if (taken)
        handover_wake(h);
    return taken;
}

static void on_timer(void *ctx)
{
    struct handover *h = ctx;
    const struct raft_group *g = h->ops->group(h->ctx);
    if (g == NULL) {
        handover_close(h);
        return;
    }
    struct raft_status s = js_group_state(g);
    incoming_turn(h, &s);
    s = js_group_state(g);
    outgoing_turn(h, &s);
    bool rests = h->out.state == HANDOVER_STAYS && h->in.state == HANDOVER_NONE &&
                 h->in.relayed.first == NULL && h->in.own.first == NULL;
    const int64_t poll = h->in.state == HANDOVER_ACCEPTED ? ROUTE_POLL : POLL;
    if (handover_is_active(h) && h->timer.slot == 0)
        js_shard_arm(h->shard, &h->timer, rests ? h->in.deadline : handover_now(h) + poll, on_timer, h);
}

void handover_wake(struct handover *h)
{
    if (handover_is_active(h) && (h->timer.slot == 0 || h->timer.at > handover_now(h) + 1))
        js_shard_arm(h->shard, &h->timer, handover_now(h) + 1, on_timer, h);
}

void handover_close(struct handover *h)
{
    if (h->shard == NULL)
        return;
    outgoing_close(h);
    incoming_close(h);
    numbering_unsubscribe(h);
    net_disarm(h->shard->loop, &h->timer);
}
