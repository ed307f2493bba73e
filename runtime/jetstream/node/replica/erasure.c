#include "jetstream/node/replica/erasure.h"

#include "base/must.h"
#include "jetstream/node/hosted/hosted_log.h"
#include "jetstream/node/replica/replica.h"
#include "jetstream/node/replica/replica_private.h"
#include "store/format/bytes.h"
#include "store/storage_edit.h"

#define POLL_NS (NS_PER_SECOND / 1000)
/* How often an erase that is overdue is checked, and its snapshot requested again. */
#define RETRY_NS (NS_PER_SECOND / 2)
/* How long the reply waits for other replicas. Client libraries wait five seconds for it. */
#define PATIENCE_NS (3 * NS_PER_SECOND)
/* A member that is silent for longer than this has missed a heartbeat, and counts as stopped. */
#define SILENCE_NS (3 * NS_PER_SECOND / 2)

enum step {
    STEP_IDLE,
    /* The leader waits until its followers have the erase entry, before it compacts the log. */
    STEP_REPLICATE,
    STEP_COMPACT,       /* A first snapshot covers the erase entry, and closes the log's last block. */
    STEP_COMPACT_BLOCK, /* A second snapshot covers the block's later entries, which deletes the block. */
    STEP_JOURNAL,
};

/* A count of erases, and the log index of the last one, or 0 without a Raft log. */
struct erases {
    uint64_t count, index;
};

struct erasure {
    struct erases wanted, running, done;
    uint64_t forgotten; /* The leader has proposed to drop the records of erases up to this log index. */
    enum step step;
    uint64_t
        goal; /* the log index that a snapshot must cover, or the ticket of storage_drop_journal_segments */
    int64_t began, next_snapshot;
    struct js_waiters clients;
    struct net_timer timer;
    struct {
        raft_id member;
        uint64_t index;
    } reports[READ_PEERS_MAX];
    unsigned next_report;
};

static struct raft_group *group_of(const struct hosted_stream *h)
{
    return h->replica != NULL ? h->replica->member.group : NULL;
}

static bool is_file_stream(const struct hosted_stream *h)
{
    return stream_config(h->engine)->storage == STORE_FILE;
}

static struct erasure *get_or_create_erasure_state(struct hosted_stream *h)
{
    if (h->erasure == NULL)
        h->erasure = must_calloc(1, sizeof *h->erasure);
    return h->erasure;
}

/* ---- the other replicas ---- */

/* Returns the log index of the last erase that the member has reported, or 0. */
static uint64_t last_erase_reported_by(const struct erasure *e, raft_id member)
{
    for (size_t i = 0; i < READ_PEERS_MAX; i++) {
        if (e->reports[i].member == member)
            return e->reports[i].index;
    }
    return 0;
}

/* Returns whether a live follower lacks the entry or, with `needs_report`, has not reported the erase. */
static bool is_erase_waiting_for_follower(const struct hosted_stream *h, uint64_t index, bool needs_report)
{
    struct raft_peer_status p;
    if (group_of(h) == NULL || !replica_is_leader(h->replica))
        return false;
    for (size_t i = 0; raft_peer_at(raft_node_raft(raft_group_node(group_of(h))), i, &p); i++) {
        const struct js_peer *server = js_node_peer(h->shard->node, p.id);
        if (!p.member || server == NULL || !server->online || h->shard->loop->now - p.last_heard > SILENCE_NS)
            continue;
        if (needs_report ? server->is_midge && last_erase_reported_by(h->erasure, p.id) < index
                         : p.match < index)
            return true;
    }
    return false;
}

/* A former leader always gets true, because followers report their erases only to the current leader. */
static bool erase_is_unconfirmed(const struct hosted_stream *h, uint64_t index)
{
    return group_of(h) != NULL &&
           (!replica_is_leader(h->replica) || is_erase_waiting_for_follower(h, index, true));
}

/* Once every peer has reported that it has erased a message, drops the record of that erase, so that later
 * snapshots omit it. Stopped peers and peers that are still being added must report too. */
static void forget_confirmed_erases(struct hosted_stream *h)
{
    struct erasure *e = h->erasure;
    struct raft_peer_status p;
    if (group_of(h) == NULL || !replica_is_leader(h->replica) || e->forgotten >= e->done.index)
        return;
    const struct raft *raft = raft_node_raft(raft_group_node(group_of(h)));
    uint64_t through = e->done.index;
    for (size_t i = 0; raft_peer_at(raft, i, &p); i++) {
        const struct js_peer *server = js_node_peer(h->shard->node, p.id);
        const bool never_reports = server != NULL && server->online && !server->is_midge;
        if (!never_reports && last_erase_reported_by(e, p.id) < through)
            through = last_erase_reported_by(e, p.id);
    }
    /* If the proposal fails, snapshots keep listing these erases until the next erase retries it. */
    if (through > e->forgotten && stream_group_drop_erase_records(h->replica->engine, through))
        e->forgotten = through;
}

static void report_erase_to_leader(struct hosted_stream *h, uint64_t index)
{
    char subject[32];
    uint8_t body[ERASURE_REPORT_LEN];
    const raft_id self = js_cluster_self(h->shard->node->cluster);
    memcpy(body, &self, sizeof self);
    put_u64(body + 8, index);
    snprintf(subject, sizeof subject, "$JSC.READ.%.8s", h->replica->reads.name);
    js_shard_send(h->shard, h->replica->system,
                  &(struct js_outgoing){.to = slice_str(subject), .data = slice_make(body, sizeof body)});
}

void erasure_on_report(struct hosted_stream *h, slice report)
{
    struct erasure *e = h->erasure;
    raft_id member;
    size_t i = 0;
    if (e == NULL)
        return;
    memcpy(&member, report.ptr, sizeof member);
    while (i < READ_PEERS_MAX && e->reports[i].member != member)
        i++;
    if (i == READ_PEERS_MAX)
        i = e->next_report++ % READ_PEERS_MAX;
    e->reports[i].member = member;
    e->reports[i].index = get_u64(report.ptr + 8);
    forget_confirmed_erases(h);
}

/* ---- rounds ---- */

static void begin_erase_step(struct erasure *e, enum step step, uint64_t goal)
{
    e->step = step;
    e->goal = goal;
    e->next_snapshot = 0;
}

/* Returns whether a snapshot covers the log index `goal`, and requests one otherwise. */
static bool ensure_log_compacted(struct hosted_stream *h, int64_t now)
{
    struct erasure *e = h->erasure;
    if (group_of(h) == NULL || js_group_state(group_of(h)).snapshot_index >= e->goal)
        return true;
    const struct raft_status s = js_group_state(group_of(h));
    e->goal = e->goal < s.pindex ? e->goal : s.pindex; /* A new leader may have truncated the log. */
    if (now >= e->next_snapshot && s.applied >= e->goal) {
        e->next_snapshot = now + RETRY_NS;
        stream_group_compact_now(h->replica->engine);
        hosted_stream_wake(h);
    }
    return false;
}

/* Takes the erase's next step if it is due, and returns whether it did. An encrypted stream has no plaintext
 * in its log or journal, so those need no cleaning. */
static bool try_next_erase_step(struct hosted_stream *h, int64_t now)
{
    struct erasure *e = h->erasure;
    struct storage *storage = h->shard->node->writer.storage;
    const bool is_plain = h->shard->node->options.keys.key.len == 0;
    switch (e->step) {
    case STEP_IDLE:
        if (e->wanted.count == e->done.count)
            return false;
        e->running = e->wanted;
        e->began = now;
        begin_erase_step(e, is_plain ? STEP_REPLICATE : STEP_JOURNAL, 0);
        return true;
    case STEP_REPLICATE:
        if (now - e->began < SILENCE_NS && is_erase_waiting_for_follower(h, e->running.index, false))
            return false;
        begin_erase_step(e, STEP_COMPACT, e->running.index);
        return true;
    case STEP_COMPACT:
        if (!ensure_log_compacted(h, now))
            return false;
        begin_erase_step(e, STEP_COMPACT_BLOCK, group_of(h) != NULL ? js_group_state(group_of(h)).pindex : 0);
        return true;
    case STEP_COMPACT_BLOCK:
        if (!ensure_log_compacted(h, now))
            return false;
        begin_erase_step(e, STEP_JOURNAL, storage_drop_journal_segments(storage));
        return true;
    case STEP_JOURNAL:
        if (!storage_is_journal_drop_done(storage, e->goal))
            return false;
        e->done = e->running;
        e->step = STEP_IDLE;
        if (group_of(h) != NULL && !replica_is_leader(h->replica))
            report_erase_to_leader(h, e->done.index);
        forget_confirmed_erases(h);
        return true;
    }
    return false;
}

static void warn_and_reply_to_unconfirmed_erase(const struct hosted_stream *h, struct js_waiter *w)
{
    log_limited(h->shard->node->options.log, LOG_WRN,
                "JetStream stream '%.*s > %s' has erased a message, but a replica may still have it in its "
                "journal or Raft log",
                LOG_SLICE(h->account->name), h->name);
    js_waiter_return(w);
}

static void on_timer(void *stream)
{
    struct hosted_stream *h = stream;
    struct erasure *e = h->erasure;
    const int64_t now = js_shard_now(h->shard);
    while (try_next_erase_step(h, now))
        continue;
    for (const struct js_waiter *w; (w = e->clients.first) != NULL;) {
        if (w->erase.count > e->done.count)
            break;
        if (!erase_is_unconfirmed(h, w->erase.index))
            js_waiter_return(js_waiters_take(&e->clients));
        else if (now >= w->erase.until)
            warn_and_reply_to_unconfirmed_erase(h, js_waiters_take(&e->clients));
        else
            break;
    }
    const bool is_urgent = e->step == STEP_IDLE || now - e->began < PATIENCE_NS;
    if (e->step != STEP_IDLE || e->clients.first != NULL)
        js_shard_arm(h->shard, &e->timer, now + (is_urgent ? POLL_NS : RETRY_NS), on_timer, h);
}

static uint64_t last_erase_in_log(const struct hosted_stream *h)
{
    return h->replica != NULL ? stream_group_last_erase_index(h->replica->engine) : 0;
}

static void schedule_log_and_journal_cleanup(struct hosted_stream *h)
{
    struct erasure *e = h->erasure;
    e->wanted = (struct erases){e->wanted.count + 1, last_erase_in_log(h)};
    if (stream_config(h->engine)->allow_msg_schedules) { /* Rewrite sched.db, which may hold the subject. */
        h->checkpoint.due = 0;
        hosted_stream_wake(h);
    }
    js_shard_arm(h->shard, &e->timer, js_shard_now(h->shard), on_timer, h);
}

void erasure_check_log_for_new_erases(struct hosted_stream *h)
{
    if (last_erase_in_log(h) != (h->erasure != NULL ? h->erasure->wanted.index : 0) && is_file_stream(h)) {
        get_or_create_erasure_state(h);
        schedule_log_and_journal_cleanup(h);
    }
}

void erasure_hold_reply(struct hosted_stream *h, struct js_waiter *w)
{
    JS_ASSERT_OWNER(h->shard);
    if (!is_file_stream(h)) {
        js_waiter_return(w);
    } else {
        get_or_create_erasure_state(h);
        schedule_log_and_journal_cleanup(h);
        w->erase.count = h->erasure->wanted.count;
        w->erase.index = h->erasure->wanted.index;
        w->erase.until = js_shard_now(h->shard) + PATIENCE_NS;
        js_waiters_add(&h->erasure->clients, w);
    }
}

void erasure_free_stream_state(struct hosted_stream *h)
{
    struct erasure *e = h->erasure;
    if (e == NULL)
        return;
    while (h->shard->stopped && e->clients.first != NULL)
        js_waiter_free(js_waiters_take(&e->clients));
    js_waiters_drop(&e->clients);
    net_disarm(h->shard->loop, &e->timer);
    free(e);
    h->erasure = NULL;
}
