/* Applies committed entries to the consumer's state, in the same way on every replica. */
#include "jetstream/group_log/consumer_group_private.h"

#include "base/duration.h"

/* The most bytes of reply subjects that a follower keeps for the leader's waiting pull requests. */
#define REQUESTS_MAX (1u << 20)
#define SKEW_MIN     NS_PER_SECOND /* a smaller difference between clocks is not corrected */

void consumer_group_committed(struct consumer_group *g, uint64_t index, const struct raft_entry *entries,
                              size_t count)
{
    if (!committed_add(&g->log, index, entries, count, NULL))
        consumer_group_stop(g, "out of memory for committed entries");
    g->sink.wake(g->sink.ctx);
}

void consumer_group_state(struct consumer_group *g, uint64_t index, slice snapshot)
{
    if (!committed_add_state(&g->log, index, snapshot))
        consumer_group_stop(g, "out of memory for a snapshot");
    g->sink.wake(g->sink.ctx);
}

/* ---- epochs (consumer/epochs.h) ---- */

/* These two functions ignore the store's result, because changing or removing an existing remark allocates
 * nothing and cannot fail. */
static void unconfirm_epoch(struct consumer_store *s)
{
    struct remark r = remarks_get(&consumer_store_state(s)->remarks, REMARK_EPOCH, REMARK_ONLY);
    r.b |= EPOCH_UNCONFIRMED;
    if (r.a > 0)
        (void)consumer_store_remark(s, &r);
}

static void drop_unconfirmed_epoch(struct consumer_store *s)
{
    if ((remarks_get(&consumer_store_state(s)->remarks, REMARK_EPOCH, REMARK_ONLY).b & EPOCH_UNCONFIRMED) !=
        0)
        (void)consumer_store_remark(s, &(struct remark){.kind = REMARK_EPOCH, .key = REMARK_ONLY});
}

/* ---- entries ---- */

/* Reports an acknowledged message to retention. Unless the ack policy is explicit, the ack also settles all
 * pending messages before it. */
static void settle(struct consumer_group *g, uint64_t seq)
{
    const struct seqmap *pending = &consumer_store_state(g->options.state)->pending;
    if (!g->options.keeps_interest)
        return;
    const struct seqmap_entry *e =
        g->options.policy.ack == CONSUMER_ACK_EXPLICIT ? NULL : seqmap_after(pending, 0);
    for (; e != NULL && e->key < seq; e = seqmap_after(pending, e->key))
        g->sink.settled(g->sink.ctx, e->key);
    g->sink.settled(g->sink.ctx, seq);
}

static void apply_change(struct consumer_group *g, const struct consumer_entry *e, int64_t now)
{
    struct consumer_entry first = *e;
    if (e->kind == CONSUMER_ENTRY_SKIPPED && !consumer_store_has_state(g->options.state)) {
        /* The first skip becomes a reset, so that the consumer has a state even if it starts at sequence
         * 1. */
        first.kind = CONSUMER_ENTRY_RESET;
        e = &first;
    }
    if (e->kind == CONSUMER_ENTRY_ACKED ||
        (e->kind == CONSUMER_ENTRY_DELIVERED && g->options.policy.ack == CONSUMER_ACK_NONE))
        settle(g, e->stream);
    if (e->stream >
        consumer_store_state(g->options.state)->delivered.stream + (e->kind != CONSUMER_ENTRY_DELIVERED))
        drop_unconfirmed_epoch(g->options.state);
    enum store_rc rc = consumer_apply(g->options.state, e, group_wall(g, now));
    /* The consumer may have skipped messages that retention can now remove. */
    if (g->options.keeps_interest &&
        (e->kind == CONSUMER_ENTRY_SKIPPED || e->kind == CONSUMER_ENTRY_RESET || e->ts == CONSUMER_DROPPED))
        g->sink.settled(g->sink.ctx, 0);
    if (rc == STORE_NO_MEMORY || store_rc_is_io(rc))
        consumer_group_stop(g, store_rc_text(rc));
}

/* Records that a pull request has started or stopped waiting at the leader. If this replica becomes the
 * leader, it sends those requests a 409 status. */
static void track_pull_request(struct consumer_group *g, slice reply, bool waits)
{
    struct byte_reader r = byte_reader_of(buf_view(&g->requests));
    while (reader_left(&r) > 0) {
        size_t at = g->requests.len - reader_left(&r);
        slice s = take_bytes(&r, take_u32(&r));
        if (!slice_eq(s, reply))
            continue;
        size_t end = at + 4 + s.len;
        memmove(g->requests.ptr + at, g->requests.ptr + end, g->requests.len - end);
        g->requests.len -= 4 + s.len;
        break;
    }
    if (!waits || group_leads(g) || g->requests.len + reply.len + 4 > REQUESTS_MAX)
        return; /* A client whose request is not recorded gets no status, and times out. */
    buf_u32(&g->requests, (uint32_t)reply.len);
    buf_slice(&g->requests, reply);
}

/* A skip entry may carry consumer_state.lasts_through and then consumer_state.filters after its sequence. Go
 * servers ignore those bytes. */
static uint64_t trailer_of(slice skip_entry, size_t index)
{
    size_t at = 1 + (1 + index) * sizeof(uint64_t); /* after the op and the sequence */
    return skip_entry.len >= at + sizeof(uint64_t) ? get_u64(skip_entry.ptr + at) : 0;
}

/* Applies the remark that follows the two trailers of a skip entry. Returns false if the entry has none. */
static bool apply_remark(struct consumer_group *g, slice skip_entry)
{
    struct byte_reader in = byte_reader_of(slice_from(skip_entry, 1 + 3 * sizeof(uint64_t)));
    const struct remark r = remark_read(&in);
    if (!in.bad && consumer_store_remark(g->options.state, &r) == STORE_NO_MEMORY)
        consumer_group_stop(g, store_rc_text(STORE_NO_MEMORY));
    return !in.bad;
}

static struct consumer_entry skip_or_reset_of(const struct entry *e, slice bytes)
{
    struct consumer_entry move = {.kind = CONSUMER_ENTRY_RESET, .stream = e->at.seq};
    if (e->op == ENTRY_RESET)
        return move;
    uint64_t lasts_through = trailer_of(bytes, 0);
    move.kind = CONSUMER_ENTRY_SKIPPED;
    move.count = lasts_through > STORE_SEQUENCE_MAX ? 0 : lasts_through;
    move.consumer = trailer_of(bytes, 1);
    return move;
}

/* Converts a delivery time from a leader whose clock is ahead, so that the ack wait keeps its length when
 * this replica takes over. Only a new delivery shows the leader's clock: a NAK with a delay repeats an
 * earlier consumer sequence, and its time may lie in the future on purpose. */
static int64_t local_time(struct consumer_group *g, const struct entry *e, int64_t now)
{
    int64_t ts = e->delivery.ts, wall = group_wall(g, now);
    if (e->op != ENTRY_DELIVERED || consumer_is_mark(ts) || ts < 0 || wall < 0)
        return ts;
    if (e->delivery.consumer > consumer_store_state(g->options.state)->delivered.consumer)
        g->leader_ahead = ts - wall >= SKEW_MIN ? ts - wall : 0;
    return ts > wall && ts > g->leader_ahead ? ts - g->leader_ahead : ts;
}

static struct consumer_entry raft_entry_to_consumer_entry(struct consumer_group *g, const struct entry *e,
                                                          int64_t now)
{
    const struct entry_delivery *d = &e->delivery;
    const enum consumer_ack policy = g->options.policy.ack;
    if (d->is_single && (policy == CONSUMER_ACK_ALL || policy == CONSUMER_ACK_FLOW_CONTROL))
        return (struct consumer_entry){CONSUMER_ENTRY_DELIVERED, d->consumer, d->stream, 1, CONSUMER_DROPPED};
    return (struct consumer_entry){e->op == ENTRY_ACKED ? CONSUMER_ENTRY_ACKED : CONSUMER_ENTRY_DELIVERED,
                                   d->consumer, d->stream, d->count, local_time(g, e, now)};
}

static void apply_entry(struct consumer_group *g, slice bytes, int64_t now)
{
    struct entry e;
    enum entry_rc rc = entry_read(bytes, &g->room, &e);
    if (rc != ENTRY_OK) {
        consumer_group_stop(g, rc == ENTRY_UNKNOWN     ? "unknown consumer entry op type"
                               : rc == ENTRY_NO_MEMORY ? "out of memory for an entry"
                                                       : entry_fault(bytes));
        return;
    }
    switch (e.op) {
    case ENTRY_DELIVERED:
    case ENTRY_ACKED: {
        const struct consumer_entry change = raft_entry_to_consumer_entry(g, &e, now);
        apply_change(g, &change, now);
        return;
    }
    case ENTRY_SKIP:
    case ENTRY_RESET:
        if (e.op == ENTRY_SKIP && apply_remark(g, bytes))
            return;
        if (e.at.seq > 0 && e.at.seq <= STORE_SEQUENCE_MAX) {
            const struct consumer_entry move = skip_or_reset_of(&e, bytes);
            apply_change(g, &move, now);
        }
        return;
    case ENTRY_REQUEST:
    case ENTRY_REQUEST_DONE:
        track_pull_request(g, e.at.reply, e.op == ENTRY_REQUEST);
        return;
    default:
        consumer_group_stop(g, "unknown consumer entry op type");
    }
}

/* ---- snapshots ---- */

static void take_state(struct consumer_group *g, slice bytes, int64_t now)
{
    struct consumer_state state = {0};
    char why[64];
    enum store_rc rc = consumer_state_decode(&state, bytes, why, sizeof why);
    if (rc == STORE_OK)
        rc = consumer_store_update(g->options.state, &state, true, group_wall(g, now), why);
    consumer_state_free(&state);
    consumer_adopt_times(g->options.state, group_wall(g, now));
    if (rc != STORE_OK)
        consumer_group_stop(g, rc == STORE_BAD_STATE || rc == STORE_INVALID ? why : store_rc_text(rc));
    else if (g->options.keeps_interest)
        /* The snapshot may settle messages that the old state still needed. */
        g->sink.settled(g->sink.ctx, 0);
}

void consumer_group_apply(struct consumer_group *g, int64_t now)
{
    struct raft_entry e;
    for (struct committed *c; (c = g->log.first) != NULL && !g->stopped; committed_drop(&g->log)) {
        if (c->is_state)
            take_state(g, c->state, now);
        g->has_state |= c->is_state;
        if (!c->is_state && c->count == 0) { /* Each Raft term begins with an index that has no entries. */
            unconfirm_epoch(g->options.state);
            if (g->ahead != NULL)
                unconfirm_epoch(g->ahead);
        }
        while (!c->is_state && !g->stopped && committed_entry(c, &e)) {
            bool is_state = e.type == RAFT_SNAPSHOT || e.type == RAFT_OLD_SNAPSHOT;
            if (e.type == RAFT_NORMAL)
                apply_entry(g, e.data, now);
            else if (is_state && !group_leads(g))
                take_state(g, e.data, now);
            g->committed += group_leads(g) && e.type == RAFT_NORMAL &&
                            (!group_lead_is_lost(&g->lead) || c->index <= g->led_to);
            g->since_bytes += e.data.len;
            c->at++;
        }
        if (g->stopped)
            return;
        g->processed = c->index;
        g->since_entries += !c->is_state;
    }
}
