#include "delivery/peers.h"
#include "jetstream/group_log/consumer_group.h"
#include "jetstream/node/consumers/consumer_replica.h"
#include "jetstream/node/control/control.h"
#include "jetstream/stream/owed.h"

static struct raft_group *group_of(void *ctx)
{
    return ((struct group_member *)ctx)->group;
}

/* Returns whether an API request or a refusal still waits for this member. */
static bool owes_replies(const struct group_member *m)
{
    for (const struct js_waiter *w = m->stream->control->running; w != NULL; w = w->next) {
        if (slice_eq(w->task->consumer, m->handover.name))
            return true;
    }
    return m->handover.name.len == 0 && m->stream->role.conflicts.count > 0;
}

/* ---- replies to changes of the configuration ---- */

/* A handover request with CLIENT_TAG passes a waiting client to the next leader. Its headers are the client's
 * description, and its payload is the waiter's `meta_index` and `consumer_count`. */
enum { CLIENT_TAG = HANDOVER_API_TAG - 1, CLIENT_SIZE = 16 };

bool group_member_passes_client(struct group_member *m, const struct js_waiter *w)
{
    uint8_t data[CLIENT_SIZE];
    put_u64(data, w->meta_index);
    put_u64(data + 8, w->consumer_count);
    const struct internal_msg l = {.tag = CLIENT_TAG,
                                   .subject = w->task->subject,
                                   .reply = w->task->reply,
                                   .hdr = w->task->client,
                                   .data = {data, sizeof data}};
    return m->handover.out.state >= HANDOVER_ELECTION && w->meta_index != 0 && l.reply.len > 0 &&
           handover_hold(&m->handover, &l);
}

/* Takes over a client that the previous leader has passed on. A change later than `left_to_leader` is
 * ignored, because this member has its own waiter for it. */
static void take_client(const struct group_member *m, const struct internal_msg *l)
{
    if (l->data.len != CLIENT_SIZE || get_u64(l->data.ptr) > m->left_to_leader)
        return;
    const struct js_task task = {.kind = m->consumer != NULL ? JS_CONSUMER_UPDATE : JS_STREAM_UPDATE,
                                 .account = m->stream->account->name,
                                 .stream = slice_str(m->stream->name),
                                 .consumer = m->handover.name,
                                 .client = l->hdr,
                                 .subject = l->subject,
                                 .reply = l->reply};
    struct js_waiter *w = js_waiter_copy(m->node, &task);
    w->meta_index = get_u64(l->data.ptr);
    w->consumer_count = get_u64(l->data.ptr + 8);
    js_goals_add_client(m->stream, w);
}

/* Returns false if the request is not one for the API. */
static bool pass_to_api(const struct group_member *m, const struct internal_msg *l, enum request_stage stage)
{
    if (l->tag == HANDOVER_API_TAG)
        js_report_request(m->stream->shard, l, stage);
    else if (l->tag == CLIENT_TAG && stage != REQUEST_OVERDUE)
        take_client(m, l);
    return l->tag == HANDOVER_API_TAG || l->tag == CLIENT_TAG;
}

/* ---- streams ---- */

static bool stream_serves(void *ctx)
{
    return replica_leads(ctx);
}

static bool stream_is_drained(void *ctx)
{
    const struct group_member *m = ctx;
    return !replica_has_proposals(ctx) && m->stream->tasks.clients.count == 0 && !owes_replies(m);
}

static bool serve_stream(void *ctx, const struct internal_msg *l)
{
    const struct group_member *m = ctx;
    return pass_to_api(m, l, REQUEST_CONFIRMED) || hosted_stream_serve(m->stream, l);
}

/* Refuses a request that a handover has held for too long. The outcome of a publish is unknown, because a
 * leader that did not wait for the handover may have received and stored the same message. */
static void refuse_for_stream(void *ctx, const struct internal_msg *l)
{
    const struct group_member *m = ctx;
    if (!pass_to_api(m, l, REQUEST_OVERDUE))
        stream_reply_unavailable(m->stream->engine,
                                 &(struct stream_message){.reply = l->reply, .hdr = l->hdr}, true);
}

static void stream_changed(void *ctx)
{
    struct group_member *m = ctx;
    if (m->handover.out.state == HANDOVER_DRAINING)
        hosted_stream_yield_batches(m->stream);
    if (atomic_exchange(&m->stream->role.hands_over, handover_holds(&m->handover)) &&
        !handover_holds(&m->handover))
        hosted_stream_resubscribe(m->stream);
    const struct codec_json_strings *subjects = &stream_config(m->stream->engine)->subjects;
    handover_update_request_numbering(&m->handover, &m->stream->box, m->stream->account, subjects->items,
                                      subjects->count);
    hosted_stream_wake(m->stream);
}

const struct handover_ops stream_handover_ops = {
    group_of, stream_serves, stream_is_drained, serve_stream, refuse_for_stream, stream_changed, false};

/* ---- consumers ---- */

static struct hosted_consumer *hosted_of(const struct consumer_replica *r)
{
    return hosted_consumer_find(r->member.stream, slice_str(r->name));
}

static bool consumer_serves(void *ctx)
{
    return hosted_of(ctx) != NULL;
}

static bool consumer_is_drained(void *ctx)
{
    const struct consumer_replica *r = ctx;
    return consumer_group_is_settled(r->engine) && r->clients.count == 0 && !owes_replies(&r->member);
}

static bool serve_consumer(void *ctx, const struct internal_msg *l)
{
    const struct consumer_replica *r = ctx;
    return pass_to_api(&r->member, l, REQUEST_CONFIRMED) || hosted_consumer_serve(hosted_of(r), l);
}

static void refuse_for_consumer(void *ctx, const struct internal_msg *l)
{
    const struct group_member *m = ctx;
    if (!pass_to_api(m, l, REQUEST_OVERDUE))
        hosted_consumer_refuse(m->stream, l);
}

static void consumer_changed(void *ctx)
{
    struct consumer_replica *r = ctx;
    struct hosted_stream *h = r->member.stream;
    char pulls[2 * JS_NAME_MAX + 32];
    snprintf(pulls, sizeof pulls, "$JS.API.CONSUMER.MSG.NEXT.%s.%s", h->name, r->name);
    const slice subject = slice_str(pulls);
    if (!handover_holds(&r->member.handover))
        consumer_replica_stop_listening(r);
    handover_update_request_numbering(&r->member.handover, &h->box, h->account, &subject,
                                      r->config.deliver_subject.len == 0);
    struct hosted_consumer *c = r->retired != NULL ? r->retired : hosted_of(r);
    if (c != NULL && r->member.handover.out.state == HANDOVER_DRAINING)
        hosted_consumer_yield_pulls(c);
    if (c != NULL) {
        internal_sub_resume(&c->box);
        hosted_consumer_wake(c);
    }
    consumer_replica_wake(r);
    hosted_stream_wake(h); /* Its replica receives the relayed requests. */
}

const struct handover_ops consumer_handover_ops = {group_of,       consumer_serves,     consumer_is_drained,
                                                   serve_consumer, refuse_for_consumer, consumer_changed,
                                                   false};

/* ---- streams and consumers ---- */

void group_member_await_leader(struct group_member *m, const struct internal_msg *l)
{
    if (m->handover.in.state != HANDOVER_NONE ||
        !leader_wait_is_needed(m->node, js_group_state(m->group).leader))
        return;
    leader_wait_add(&m->unled, m->stream->shard, l);
    if (m->handover.ops->serves(m) && !js_group_is_led_elsewhere(m->group))
        leader_wait_serve(&m->unled);
}

bool group_member_passes_on(struct hosted_stream *h, const struct js_task *t)
{
    struct group_member *m = group_member_find(h, t->consumer);
    const struct js_api_request *r = js_task_request(t);
    const struct internal_msg l = {.tag = HANDOVER_API_TAG,
                                   .from = FROM_ROUTE,
                                   .came = h->shard->loop->now,
                                   .subject = r->subject,
                                   .reply = r->reply,
                                   .hdr = r->hdr,
                                   .data = r->data};
    if (m == NULL)
        return false;
    if (handover_take_api(&m->handover, &l) != HANDOVER_SERVE)
        return true;
    if ((t->kind == JS_STREAM_PURGE || t->kind == JS_MSG_DELETE) && replica_serves_alone(h->replica)) {
        leader_wait_add(&m->unled, h->shard, &l); /* A purge or a message delete needs the Raft log. */
        return true;
    }
    /* A stream's members reply to an info request when they have lacked a leader for long. */
    bool waits = js_group_is_led_elsewhere(m->group) || (t->consumer.len > 0 && !consumer_serves(m));
    if (waits)
        group_member_await_leader(m, &l);
    return waits;
}

void group_members_hand_over(struct js_shard *s)
{
    for (struct hosted_stream *h = s->streams; h != NULL; h = h->next) {
        if (h->replica != NULL)
            handover_leave(&replica_member(h)->handover, replica_member(h)->config.preferred);
        for (struct consumer_replica *r = h->consumers.replicas; r != NULL; r = r->next)
            handover_leave(&r->member.handover, r->member.config.preferred);
    }
}
