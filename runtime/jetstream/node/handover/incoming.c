/* The successor's side of a handover. */
#include "delivery/mapped_reply.h"
#include "base/must.h"
#include "jetstream/node/handover/handover_private.h"

/* How long twins are remembered after END, in case an identified request arrives by a slow route. */
#define TWINS_KEPT (10 * NS_PER_SECOND)

#define TWIN_WAIT (HANDOVER_OVERLAP / 2)

enum { TWINS_MAX = 1 << 20 };

/* ---- twins ---- */

/* Counts the arrivals of one request, which can reach the successor both directly and relayed by the old
 * leader. Requests share an entry if they have the same number, or no number and the same contents. */
struct twin {
    struct table_link link; /* Must be the first member. */
    /* The number of relayed arrivals that may have a twin, and how many of those were served. */
    uint32_t relayed, served;
    /* The number of arrivals through the host's own subscription, and how many were dropped as twins. */
    uint32_t arrived, dropped;
    uint32_t backlog;   /* The number of arrivals that the old leader relayed before GO. */
    int64_t backlog_at; /* The time of the last arrival in `backlog`. */
    int64_t relayed_at; /* The time of the last arrival in `relayed`. */
};

struct relayed_request {
    struct held_request held; /* Must be the first member. */
    bool unpaired;            /* it is counted in `relayed`, and not yet in `served` */
};

/* Returns the reply subject without a gateway's prefix, which only one of two twins may have. */
static slice reply_of(const struct internal_msg *m)
{
    return is_mapped_reply(m->reply) ? slice_from(m->reply, MAPPED_REPLY_LEN) : m->reply;
}

/* Returns whether no other request looks like this one. A service import uses each reply subject once. */
static bool is_identified(const struct internal_msg *m)
{
    return m->number != 0 || slice_starts(reply_of(m), SLICE_LIT("_R_."));
}

/* Returns the hash by which twins are matched. It leaves out the headers of a traced message, because twins
 * may differ in the hop of the trace. */
static uint64_t hash_of(const struct handover *h, const struct internal_msg *m)
{
    if (m->number != 0)
        return table_hash_u64(&h->in.twins, m->number);
    uint64_t hash = hash_bytes(m->data, hash_bytes(reply_of(m), table_hash(&h->in.twins, m->subject)));
    bool traced =
        m->hdr.len > 0 && memmem(m->hdr.ptr, m->hdr.len, "Nats-Trace-", sizeof "Nats-Trace-" - 1) != NULL;
    return traced || m->tag == HANDOVER_API_TAG || h->ops->broadcast ? hash : hash_bytes(m->hdr, hash);
}

static struct twin *find_twin(const struct handover *h, const struct internal_msg *m)
{
    return h->in.twins.count == 0 ? NULL : (struct twin *)table_first(&h->in.twins, hash_of(h, m));
}

/* Finds or adds the entry for a request. Returns NULL if there is no room. */
static struct twin *find_or_add_twin(struct handover *h, const struct internal_msg *m)
{
    struct twin *t = find_twin(h, m);
    if (t == NULL && h->in.twins.count < TWINS_MAX) {
        t = must_calloc(1, sizeof *t);
        table_add(&h->in.twins, &t->link, hash_of(h, m));
    }
    return t;
}

/* Returns whether a request from the host's own subscription is the twin of a relayed one, rather than a
 * separate request with the same contents.
 *
 * The first requests after GO reach only the old leader, and those after the overlap only the successor. By
 * their contents alone, the latter would pass for the twins of the former. `pair` prevents that for a
 * consumer, and every member of the meta group gets every request. For a stream, contents prove a twin only
 * while the old leader is known to be subscribed, or if they were relayed once. */
static bool is_twin(const struct handover *h, const struct twin *t, const struct internal_msg *m)
{
    if (is_identified(m))
        return true;
    if (m->came >= h->in.overlap_until)
        return false;
    if (h->name.len > 0 || h->ops->broadcast || m->came < h->in.shared_until)
        return true;
    return t->relayed == 1 && (m->reply.len > 0 || m->came < t->relayed_at + TWIN_WAIT);
}

/* Returns whether the old leader has relayed this request, and counts it if so. */
static bool drop_if_relayed(struct handover *h, const struct internal_msg *m)
{
    struct twin *t = find_twin(h, m);
    if (t == NULL || t->dropped >= t->relayed || !is_twin(h, t, m))
        return false;
    t->dropped++;
    return true;
}

/* Returns whether the request is the twin of one that was relayed before GO, and counts it if so. Such twins
 * occur if this server has other interest in the subject. Within TWIN_WAIT any equal request counts, because
 * the old leader would have relayed a repetition. For the rest of the overlap only a publish with a reply
 * subject counts, because client libraries use that subject once. */
static bool drop_if_in_backlog(struct handover *h, const struct internal_msg *m)
{
    struct twin *t = find_twin(h, m);
    if (t == NULL || t->backlog == 0 || m->from == FROM_CLIENT)
        return false;
    bool unique = h->name.len == 0 && m->reply.len > 0 && t->backlog == 1 && t->relayed == 0;
    if (!is_identified(m) && m->came >= t->backlog_at + (unique ? HANDOVER_OVERLAP : TWIN_WAIT))
        return false;
    t->backlog--;
    return true;
}

/* Returns false while a relayed request waits for its twin.
 *
 * Just after GO, a request reaches only the old leader. If its client repeats it, as workers do with pulls,
 * the repetition would pass for its twin. So such a request gets no reply until the twin has come or is
 * overdue. */
static bool pair(struct handover *h, struct relayed_request *r)
{
    const struct internal_msg *m = &r->held.msg;
    struct twin *t = r->unpaired ? find_twin(h, m) : NULL;
    if (t == NULL)
        return true;
    bool repeats = m->reply.len == 0
                       ? h->name.len > 0
                       : t->relayed > 1 || slice_starts(m->subject, SLICE_LIT("$JS.API.CONSUMER.MSG.NEXT."));
    if (!repeats || m->number != 0 || h->ops->broadcast || t->served < t->arrived)
        t->served++;
    else if (handover_now(h) - m->came >= TWIN_WAIT)
        t->relayed--;
    else
        return false;
    r->unpaired = false;
    return true;
}

/* ---- requests ---- */

static enum handover_verdict hold_if(struct handover *h, bool leaves, const struct internal_msg *m)
{
    return !leaves ? HANDOVER_SERVE : handover_hold(h, m) ? HANDOVER_TAKEN : HANDOVER_FULL;
}

/* Returns whether requests must be held for the next leader. For the meta group that begins in
 * HANDOVER_WANTED: the reply to the step-down has been sent, so the successor has to serve later API
 * requests. */
static bool leaves(const struct handover *h)
{
    return handover_holds(h) || (h->ops->broadcast && h->out.state == HANDOVER_WANTED);
}

enum handover_verdict handover_take(struct handover *h, const struct internal_msg *m)
{
    JS_ASSERT_OWNER(h->shard);
    bool waits = (h->in.state != HANDOVER_NONE && h->ops->serves(h->ctx)) || h->in.relayed.first != NULL ||
                 h->in.own.first != NULL;
    if (!waits)
        return drop_if_relayed(h, m) || drop_if_in_backlog(h, m) ? HANDOVER_TAKEN : hold_if(h, leaves(h), m);
    if (held_add(&h->in.own, &h->in.own_budget, HELD_HANDOVER, sizeof(struct held_request), m) == NULL)
        return HANDOVER_FULL;
    struct twin *t =
        h->in.state != HANDOVER_NONE && m->number == 0 ? find_or_add_twin(h, m) : find_twin(h, m);
    if (t != NULL)
        t->arrived++;
    handover_wake(h);
    return HANDOVER_TAKEN;
}

enum handover_verdict handover_take_api(struct handover *h, const struct internal_msg *m)
{
    bool holds = h->out.state != HANDOVER_STAYS;
    struct twin *t = find_twin(h, m);
    if (t != NULL && t->dropped++ == 0)
        return HANDOVER_TAKEN;
    if (!holds && h->ops->serves(h->ctx) && handover_now(h) < h->in.api_until &&
        find_or_add_twin(h, m) == NULL)
        return HANDOVER_FULL;
    handover_wake(h);
    return hold_if(h, holds, m);
}

bool incoming_add(struct handover *h, const struct internal_msg *m)
{
    return held_add(&h->in.relayed, &h->in.relayed_budget, HELD_HANDOVER, sizeof(struct relayed_request),
                    m) != NULL;
}

/* Queues a relayed request, and records it for the detection of its twin. Returns false if it has to be
 * offered again. If there is no room for the record, a publish is stored twice; any other request is dropped,
 * and its client repeats it. */
static bool take_relayed(struct handover *h, const struct internal_msg *m)
{
    assert(h->in.state >= HANDOVER_ACCEPTED);
    bool may_have_twin = m->tag != HANDOVER_API_TAG &&
                         (h->in.state != HANDOVER_ACCEPTED || h->ops->broadcast || m->number != 0);
    struct twin *t = m->tag != HANDOVER_API_TAG ? find_or_add_twin(h, m) : NULL;
    if (may_have_twin && t == NULL && (h->name.len > 0 || h->ops->broadcast))
        return true;
    if (!incoming_add(h, m))
        return h->in.relayed.first == NULL || !h->ops->serves(h->ctx);
    if (t != NULL && may_have_twin) {
        t->relayed++;
        t->relayed_at = m->came;
        ((struct relayed_request *)h->in.relayed.last)->unpaired = true;
    } else if (t != NULL) {
        t->backlog++;
        t->backlog_at = handover_now(h);
    }
    return true;
}

/* Serves a queued request, or holds it if this member is already handing over again. Returns false if the
 * request has to wait. */
static bool dispatch(struct handover *h, const struct internal_msg *m)
{
    if (m->tag == HANDOVER_API_TAG)
        h->in.api_until = handover_now(h) + HANDOVER_TIMEOUT;
    if (leaves(h) && m->tag != HANDOVER_API_TAG)
        return handover_hold(h, m);
    return (h->ops->serves(h->ctx) || handover_holds(h)) && h->ops->serve(h->ctx, m);
}

static void serve_queues(struct handover *h)
{
    unsigned relayed = 0, own = 0;
    for (; relayed < HANDOVER_STEP && h->in.relayed.first != NULL &&
           pair(h, (struct relayed_request *)h->in.relayed.first) && dispatch(h, &h->in.relayed.first->msg);
         relayed++)
        held_drop_first(&h->in.relayed);
    bool follows = h->in.state == HANDOVER_NONE && h->in.relayed.first == NULL;
    for (; own < 2 * HANDOVER_STEP && h->in.own.first != NULL; own++) {
        const struct internal_msg *m = &h->in.own.first->msg;
        if (!drop_if_relayed(h, m) && !(follows && (drop_if_in_backlog(h, m) || dispatch(h, m))))
            break;
        held_drop_first(&h->in.own);
    }
    if (relayed + own > 0) {
        h->ops->changed(h->ctx);
        handover_wake(h);
    }
}

/* ---- the protocol ---- */

/* The old leader stays subscribed for HANDOVER_OVERLAP after LISTENING, unless it ends the handover early. */
static void note_overlap(struct handover *h, enum handover_in state)
{
    int64_t now = handover_now(h);
    if (state != HANDOVER_NONE)
        h->in.shared_until = state == HANDOVER_LISTENING ? now + TWIN_WAIT : INT64_MAX;
    else if (h->in.shared_until > now - TWIN_WAIT)
        h->in.shared_until = now - TWIN_WAIT;
    h->in.overlap_until = state == HANDOVER_NONE ? now + HANDOVER_OVERLAP : INT64_MAX;
}

#define NONE JS_TO(HANDOVER_NONE)

static const struct js_state states[] = {
    [HANDOVER_NONE] = {"member without an offer", JS_TO(HANDOVER_OFFERED)},
    [HANDOVER_OFFERED] = {"member with an offer", NONE | JS_TO(HANDOVER_OFFERED) | JS_TO(HANDOVER_ACCEPTED)},
    [HANDOVER_ACCEPTED] = {"elected successor", NONE | JS_TO(HANDOVER_STARTING)},
    [HANDOVER_STARTING] = {"starting successor", NONE | JS_TO(HANDOVER_LISTENING)},
    [HANDOVER_LISTENING] = {"listening successor", NONE},
};

static void enter(struct handover *h, enum handover_in state)
{
    js_check_transition(h->shard, states, h->in.state, state, "a handover");
    note_overlap(h, state);
    h->in.state = state;
    h->in.has_go = false;
    h->in.deadline = handover_now(h) + (state == HANDOVER_NONE      ? TWINS_KEPT
                                        : state == HANDOVER_OFFERED ? 2 * HANDOVER_TIMEOUT
                                                                    : HANDOVER_TIMEOUT);
    h->in.api_until = handover_now(h) + HANDOVER_TIMEOUT;
    h->ops->changed(h->ctx);
}

/* Sends a message to the old leader and enters a state, or gives up if that leader has gone. */
static void reply(struct handover *h, enum handover_kind kind, enum handover_in state)
{
    bool sent =
        handover_send(h, (struct handover_msg){.kind = kind, .peer = h->in.peer, .term = h->in.term}) ==
        DELIVERY_YES;
    enter(h, sent ? state : HANDOVER_NONE);
}

bool incoming_receive(struct handover *h, const struct handover_msg *m)
{
    if (m->kind == KIND_OFFER && h->in.state <= HANDOVER_OFFERED && !h->ops->serves(h->ctx)) {
        if (h->in.twins.count == 0)
            env_random(h->shard->loop->env, &h->in.twins.seed, sizeof h->in.twins.seed);
        h->in.peer = m->peer;
        h->in.term = m->term;
        h->in.by_operator = m->by_operator;
        enter(h, HANDOVER_OFFERED);
    }
    if (h->in.state == HANDOVER_NONE || m->peer != h->in.peer || m->term != h->in.term)
        return true;
    if (m->kind == KIND_GO && h->in.state == HANDOVER_ACCEPTED)
        h->in.has_go = true;
    if (h->in.has_go && handover_are_routes_drained(h))
        enter(h, HANDOVER_STARTING);
    if (m->kind == KIND_END)
        enter(h, HANDOVER_NONE);
    if (m->kind != KIND_REQUEST || h->in.state < HANDOVER_ACCEPTED)
        return true;
    h->in.deadline = handover_now(h) + HANDOVER_TIMEOUT;
    return take_relayed(h, m->request);
}

void incoming_turn(struct handover *h, const struct raft_status *s)
{
    bool overdue = handover_now(h) >= h->in.deadline, elected = s->role == RAFT_LEADER;
    bool other_leads = !elected && s->term > h->in.term && s->leader != 0;
    if (h->in.state == HANDOVER_OFFERED && h->in.by_operator && elected)
        h->placed_term = s->term;
    if (h->in.state != HANDOVER_NONE && (overdue || other_leads))
        enter(h, HANDOVER_NONE);
    else if (h->in.state == HANDOVER_OFFERED && s->leading)
        reply(h, KIND_ACCEPT, HANDOVER_ACCEPTED);
    else if (h->in.state == HANDOVER_OFFERED && s->observer)
        reply(h, KIND_DECLINE, HANDOVER_NONE);
    else if (h->in.state == HANDOVER_ACCEPTED && handover_are_routes_drained(h) && h->in.has_go)
        enter(h, HANDOVER_STARTING);
    else if (h->in.state == HANDOVER_STARTING && h->ops->serves(h->ctx))
        reply(h, KIND_LISTENING, HANDOVER_LISTENING);
    else if (h->in.state == HANDOVER_NONE && overdue && h->in.own.first == NULL)
        table_free_items(&h->in.twins);
    if (elected || handover_holds(h)) {
        serve_queues(h);
    } else if (h->in.relayed.first != NULL || h->in.own.first != NULL || h->in.twins.count > 0) {
        incoming_close(h);
        h->ops->changed(h->ctx);
    }
}

void incoming_close(struct handover *h)
{
    held_drop_all(&h->in.relayed);
    held_drop_all(&h->in.own);
    assert(h->in.relayed_budget.count == 0 && h->in.own_budget.count == 0);
    table_free_items(&h->in.twins);
}
