/* The lifecycle, leadership, snapshots and turns of a consumer group. */
#include "jetstream/group_log/consumer_group_private.h"

#include "base/duration.h"
#include "base/must.h"

#include <assert.h>
#include <stdlib.h>

#define STATE_ENTRIES 1024u
#define STATE_BYTES   (64u << 10)
#define STATE_APART   (10 * NS_PER_SECOND)
#define STATE_EVERY   (120 * NS_PER_SECOND)

struct consumer_group *consumer_group_new(const struct consumer_group_options *o)
{
    struct consumer_group *g = must_calloc(1, sizeof *g);
    g->options = *o;
    g->sink = o->sink;
    g->wall_offset = o->stream->wall_offset;
    g->saved_at = g->save_at = STORE_TIME_NONE;
    return g;
}

void consumer_group_update(struct consumer_group *g, const struct consumer_group_options *o)
{
    g->options.policy = o->policy;
    g->options.keeps_interest = o->keeps_interest;
    g->options.at_once = o->at_once;
    g->options.rules = o->rules;
    consumer_store_set_policy(g->options.state, &o->policy);
    consumer_group_record_rules(g);
}

bool consumer_group_has_other_rules(const struct consumer_group *g)
{
    uint64_t rules =
        remarks_get(&consumer_store_state(g->options.state)->remarks, REMARK_RULES, REMARK_ONLY).a;
    return rules != 0 && rules != g->options.rules;
}

/* Closes the leader's in-memory copy of the state, after the consumer that used it has been freed. */
static void close_leader_state(struct consumer_group *g)
{
    g->engine = NULL;
    if (g->ahead != NULL)
        (void)consumer_store_close(g->ahead, 0); /* Closing a store in memory cannot fail. */
    g->ahead = NULL;
}

/* Keeps the committed delivery times on this server's wall clock, as the leader's consumer does with its own.
 */
static void follow_wall_clock(struct consumer_group *g)
{
    int64_t offset = g->options.stream->wall_offset;
    if (offset != g->wall_offset)
        consumer_store_shift_times(g->options.state, offset - g->wall_offset);
    g->wall_offset = offset;
}

void consumer_group_leave(struct consumer_group *g)
{
    follow_wall_clock(g); /* The state may be saved next, or be used further without the group. */
    consumer_group_drop_uncommitted(g);
    bool served = g->lead.role == GROUP_LEADER;
    if (group_leads(g))
        group_lead_become(&g->lead, GROUP_FOLLOWER);
    if (served)
        g->sink.lead(g->sink.ctx, NULL);
    close_leader_state(g);
}

void consumer_group_free(struct consumer_group *g)
{
    consumer_group_leave(g);
    committed_free(&g->log);
    entry_scratch_free(&g->room);
    seqmap_free(&g->unsent.all);
    buf_free(&g->requests);
    buf_free(&g->out.bytes);
    free(g);
}

void consumer_group_stop(struct consumer_group *g, const char *why)
{
    if (g->stopped)
        return;
    g->stopped = true;
    g->sink.trouble(g->sink.ctx, why);
}

/* ---- leadership ---- */

void consumer_group_on_leader_change(struct consumer_group *g, bool we, uint64_t term)
{
    if (!group_lead_is_lost(&g->lead))
        g->led_to = g->log.last != NULL ? g->log.last->index : g->processed;
    g->lead.won = we ? term : 0;
    g->sink.wake(g->sink.ctx);
}

const struct group_lead *consumer_group_lead(const struct consumer_group *g)
{
    return &g->lead;
}

void consumer_group_join(struct consumer_group *g, struct consumer *c)
{
    g->engine = c;
}

static bool copy_state(struct consumer_store *to, const struct consumer_store *from, int64_t wall)
{
    struct consumer_state copy = {0};
    char why[64];
    bool good = consumer_state_copy(&copy, consumer_store_state(from)) &&
                consumer_store_update(to, &copy, true, wall, why) == STORE_OK;
    consumer_state_free(&copy);
    return good;
}

bool consumer_group_end_log(struct consumer_group *g, int64_t now)
{
    follow_wall_clock(g);
    if (!group_leads(g) || group_lead_is_lost(&g->lead))
        consumer_group_apply(g, now);
    if (!group_leads(g) || group_lead_is_lost(&g->lead) || g->stopped || consumer_group_is_settled(g) ||
        !copy_state(g->options.state, g->ahead, group_wall(g, now)))
        return false;
    if (g->options.keeps_interest)
        g->sink.settled(g->sink.ctx, 0);
    return true;
}

void consumer_group_confirm_all(struct consumer_group *g, int64_t now)
{
    g->committed = g->decided;
    consumer_group_release(g, now);
}

/* Opens g->ahead, the in-memory copy of the state on which the leader's consumer runs ahead of the log.
 * Returns false on failure. */
static bool open_leader_state(struct consumer_group *g, int64_t now)
{
    const struct consumer_store_options o = {.policy = g->options.policy};
    char why[64] = "";
    assert(group_leads(g) && g->ahead == NULL);
    if (consumer_store_open(&o, &g->ahead, why) != STORE_OK)
        return false;
    if (!consumer_store_has_state(g->options.state))
        return true; /* Without a state, the consumer chooses its own start. */
    return copy_state(g->ahead, g->options.state, group_wall(g, now));
}

static slice encode(struct consumer_group *g, struct byte_buf *b, int64_t now)
{
    consumer_state_encode(consumer_store_state(g->options.state), group_wall(g, now), b);
    return b->failed ? SLICE_EMPTY : buf_view(b);
}

/* Proposes the whole state as a snapshot entry. The consumer existed before this Raft log, so the followers
 * cannot learn its position otherwise. */
static void propose_initial_state(struct consumer_group *g, int64_t now)
{
    SCOPED_BUF b = {0};
    const struct raft_entry e = {RAFT_SNAPSHOT, encode(g, &b, now)};
    if (e.data.len > 0)
        /* A failure means that another replica leads. */
        (void)g->sink.propose(g->sink.ctx, g->lead.term, &e, 1);
}

static bool has_unsent_to_report(const struct consumer_group *g)
{
    return g->unsent.all.count > 0 && (group_leads(g) || g->processed > g->unsent.after);
}

/* Tells the leader, which may be this replica again, which committed deliveries were never sent. The time in
 * the state shows whether a delivery is this replica's. */
static void report_unsent(struct consumer_group *g, int64_t now)
{
    const struct seqmap *pending = &consumer_store_state(g->options.state)->pending;
    for (const struct seqmap_entry *e = seqmap_after(&g->unsent.all, 0); e != NULL;
         e = seqmap_after(&g->unsent.all, e->key)) {
        const struct seqmap_entry *committed = seqmap_get(pending, e->key);
        if (g->engine != NULL)
            consumer_delivery_not_sent(g->engine, e->key, e->b);
        else if (committed != NULL && committed->b == e->b && g->sink.not_sent != NULL)
            g->sink.not_sent(g->sink.ctx, e->key, e->b);
    }
    g->unsent.report_at = now + NS_PER_SECOND;
    if (g->engine != NULL || --g->unsent.reports == 0)
        seqmap_free(&g->unsent.all);
}

static void take_lead(struct consumer_group *g, int64_t now)
{
    group_lead_become(&g->lead, GROUP_ELECTED);
    g->decided = g->committed = 0;
    bool is_new = !consumer_store_has_state(g->options.state);
    if (!open_leader_state(g, now) || !g->sink.lead(g->sink.ctx, g->ahead)) {
        consumer_group_leave(g);
        g->lead.won = 0; /* This replica gives up leading in this term. */
        g->sink.step_down(g->sink.ctx);
        return;
    }
    group_lead_become(&g->lead, GROUP_LEADER);
    if (is_new)
        consumer_group_skip(g, consumer_store_state(g->ahead)->delivered.stream + 1);
    else if (!g->has_state)
        propose_initial_state(g, now);
    consumer_group_record_rules(g);
    consumer_group_reject_old_pulls(g);
}

/* ---- snapshots ---- */

static void save(struct consumer_group *g, bool force, int64_t now)
{
    SCOPED_BUF b = {0};
    slice state = encode(g, &b, now);
    enum raft_rc rc = b.failed ? RAFT_NO_MEMORY : g->sink.snapshot(g->sink.ctx, state, force);
    g->saved_at = now;
    g->save_at = now + (rc == RAFT_OK || rc == RAFT_NO_SNAPSHOT ? STATE_EVERY : STATE_APART);
    g->has_state |= rc == RAFT_OK;
    if (rc == RAFT_OK || rc == RAFT_NO_SNAPSHOT)
        g->since_entries = g->since_bytes = 0;
}

static void save_when_due(struct consumer_group *g, int64_t now)
{
    if (g->since_entries == 0 || g->stopped)
        return;
    /* The first snapshot is saved at once, because a restart must begin from the state with which the log
     * begins. */
    if (!g->has_state && consumer_store_has_state(g->options.state))
        save(g, false, now);
    if (g->save_at == STORE_TIME_NONE)
        g->save_at = now + STATE_EVERY;
    bool full = g->since_entries >= STATE_ENTRIES || g->since_bytes >= STATE_BYTES;
    if (now >= g->save_at || (full && (g->saved_at == STORE_TIME_NONE || now >= g->saved_at + STATE_APART)))
        save(g, false, now);
}

void consumer_group_save_at_shutdown(struct consumer_group *g, int64_t now)
{
    if (!g->stopped && g->since_entries > 0 && g->log.first == NULL)
        save(g, true, now);
}

/* ---- turns ---- */

static void report(struct consumer_group *g)
{
    if (g->processed == g->reported)
        return;
    g->reported = g->processed;
    g->sink.applied(g->sink.ctx, g->processed, g->processed);
}

void consumer_group_turn(struct consumer_group *g, int64_t now)
{
    follow_wall_clock(g);
    consumer_adopt_times(g->options.state, group_wall(g, now));
    consumer_group_apply(g, now);
    report(g); /* Reporting the applied index may make this replica the leader. */
    if (group_lead_is_lost(&g->lead)) {
        consumer_group_release(g, now);
        consumer_group_leave(g);
    }
    if (group_lead_is_due(&g->lead) && (g->sink.may_lead == NULL || g->sink.may_lead(g->sink.ctx)))
        take_lead(g, now);
    assert(group_leads(g) == (g->ahead != NULL)); /* Only a leader runs the consumer ahead of the log. */
    if (has_unsent_to_report(g) && (group_leads(g) || now >= g->unsent.report_at))
        report_unsent(g, now);
    if (group_leads(g)) {
        consumer_group_propose(g);
        consumer_group_release(g, now);
    }
    save_when_due(g, now);
    if (g->out.count > 0 || (g->log.first != NULL && !g->stopped))
        g->sink.wake(g->sink.ctx);
}

int64_t consumer_group_deadline(const struct consumer_group *g)
{
    int64_t at = g->since_entries > 0 && !g->stopped ? g->save_at : STORE_TIME_NONE;
    bool reports = has_unsent_to_report(g) && (at == STORE_TIME_NONE || g->unsent.report_at < at);
    return reports ? g->unsent.report_at : at;
}

bool consumer_group_is_settled(const struct consumer_group *g)
{
    return g->held == NULL && g->committed >= g->decided;
}

void consumer_group_status(const struct consumer_group *g, struct consumer_group_status *out)
{
    *out = (struct consumer_group_status){
        .leads = group_leads(g), .broken = g->stopped, .term = g->lead.term, .applied = g->processed};
}
