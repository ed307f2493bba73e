/* Which limits a stream enforces, and when. */
#include "jetstream/stream/stream_private.h"
#include "jetstream/config/consumer_settings.h"
#include "store/file_store.h"

#include "base/turn_work.h"

#define EXPIRE_STEP  1000 /* messages in one call */
#define REMOVAL_COST 3    /* The cost of removing one message for new limits, in the units of a budget. */
/* For calls to the store that must not expire anything. */
#define BEFORE_ALL_MESSAGES 0

enum { DISCARD_NEW = 1, DISCARD_NEW_PER_SUBJECT = 2, ALLOW_TTL = 4, ROLLUPS = 8, INTEREST = 16 };

/* ---- values ---- */

struct stream_policy stream_policy_of(const struct stream_config *c)
{
    return (struct stream_policy){.limits = stream_limits(c),
                                  .rollups = stream_allows_rollups(c),
                                  .interest = c->retention == RETENTION_INTEREST};
}

static unsigned flags_of(const struct stream_policy *p)
{
    return (p->limits.discard == STORE_DISCARD_NEW ? DISCARD_NEW : 0) |
           (p->limits.discard_new_per_subject ? DISCARD_NEW_PER_SUBJECT : 0) |
           (p->limits.allow_ttl ? ALLOW_TTL : 0) | (p->rollups ? ROLLUPS : 0) | (p->interest ? INTEREST : 0);
}

bool stream_policy_equal(const struct stream_policy *a, const struct stream_policy *b)
{
    const struct store_limits *x = &a->limits, *y = &b->limits;
    return x->max_msgs == y->max_msgs && x->max_bytes == y->max_bytes && x->max_age_ns == y->max_age_ns &&
           x->max_per_subject == y->max_per_subject && x->marker_ttl_ns == y->marker_ttl_ns &&
           flags_of(a) == flags_of(b);
}

void stream_policy_write(const struct stream_policy *p, struct byte_buf *out)
{
    buf_uv(out, flags_of(p));
    buf_sv(out, p->limits.max_msgs);
    buf_sv(out, p->limits.max_bytes);
    buf_sv(out, p->limits.max_age_ns);
    buf_sv(out, p->limits.max_per_subject);
    buf_sv(out, p->limits.marker_ttl_ns);
}

void stream_policy_read(struct byte_reader *r, struct stream_policy *p)
{
    uint64_t flags = take_uv(r);
    *p = (struct stream_policy){.rollups = false};
    p->limits.discard = (flags & DISCARD_NEW) != 0 ? STORE_DISCARD_NEW : STORE_DISCARD_OLD;
    p->limits.discard_new_per_subject = (flags & DISCARD_NEW_PER_SUBJECT) != 0;
    p->limits.allow_ttl = (flags & ALLOW_TTL) != 0;
    p->rollups = (flags & ROLLUPS) != 0;
    p->interest = (flags & INTEREST) != 0;
    p->limits.max_msgs = take_sv(r);
    p->limits.max_bytes = take_sv(r);
    p->limits.max_age_ns = take_sv(r);
    p->limits.max_per_subject = take_sv(r);
    p->limits.marker_ttl_ns = take_sv(r);
    r->bad |= p->limits.max_age_ns < 0 || p->limits.marker_ttl_ns < 0;
}

/* ---- modes ---- */

void policy_start(struct stream *s)
{
    s->policy.current = stream_policy_of(&s->config);
    s->policy.in_store = stream_replica_store_limits(&s->config);
    s->policy.suspended = s->options.log.replays;
    s->jobs.are_spared = stream_max_age_awaits_dead_letters(&s->config);
}

static enum store_rc set_store_limits(struct stream *s, const struct store_limits *limits, size_t budget)
{
    /* Without a policy entry, the Raft log has no position at which it could wait for further steps. */
    TURN_EXEMPT();
    enum store_rc rc = store_update_piece(s->store, limits, SLICE_EMPTY, BEFORE_ALL_MESSAGES, budget,
                                          &(struct store_cursor){0});
    rc = rc == STORE_MORE ? STORE_OK : rc;
    if (rc == STORE_OK)
        s->policy.in_store = *limits;
    s->policy.in_store.restored = false;
    return rc;
}

/* Schedules an expiry pass, and starts the sweep for interest retention if one was postponed. */
static void schedule_expiry_and_sweep(struct stream *s)
{
    struct policy_state *p = &s->policy;
    s->expire_at = STREAM_NOW;
    if (p->sweep_owed && (s->leads || !p->ordered)) {
        p->sweep_owed = false;
        stream_check_interest(s);
    }
    stream_wake(s, STREAM_NOW);
}

const struct stream_policy *stream_ordered_policy(const struct stream *s)
{
    return s->policy.ordered ? &s->policy.current : NULL;
}

/* Returns true if the leader proposes a marker or a removal for each expired message. That is the case with
 * subject delete markers. */
static bool leader_proposes_each_expiry(const struct stream *s)
{
    return s->policy.current.limits.marker_ttl_ns > 0;
}

enum store_rc stream_set_policy(struct stream *s, const struct stream_policy *from_log)
{
    struct policy_state *p = &s->policy;
    const struct stream_policy next = from_log != NULL ? *from_log : stream_policy_of(&s->config);
    bool same = stream_policy_equal(&p->current, &next), same_mode = p->ordered == (from_log != NULL);
    p->current = next;
    p->ordered = from_log != NULL;
    if (p->suspended || (same && same_mode))
        return STORE_OK;
    schedule_expiry_and_sweep(s);
    /* The same entry's calls of stream_expire_at remove the remaining messages before the next entry is
     * applied. */
    bool in_steps = from_log != NULL && s->tier == NULL && !leader_proposes_each_expiry(s);
    return same ? STORE_OK
                : set_store_limits(s, &next.limits,
                                   in_steps ? turn_allows(LONG_STEP_BUDGET) / REMOVAL_COST : STORE_AT_ONCE);
}

enum store_rc stream_suspend_policy(struct stream *s)
{
    const struct store_limits none = stream_replica_store_limits(&s->config);
    if (s->policy.suspended)
        return STORE_OK;
    s->policy.suspended = true;
    return set_store_limits(s, &none, STORE_AT_ONCE);
}

/* A crash may have come between an append and the removals that it causes, so `restored` makes the store
 * repeat them. */
enum store_rc stream_resume_policy(struct stream *s)
{
    struct store_limits limits = s->policy.current.limits;
    if (!s->policy.suspended)
        return STORE_OK;
    s->policy.suspended = false;
    limits.restored = true;
    schedule_expiry_and_sweep(s);
    return set_store_limits(s, &limits, STORE_AT_ONCE);
}

static bool continue_change(struct stream *s, size_t budget)
{
    struct limit_change *c = &s->policy.change;
    if (!c->running)
        return false;
    if (store_update_piece(s->store, &s->policy.in_store, SLICE_EMPTY, c->began, budget, &c->cursor) ==
        STORE_MORE)
        return true;
    struct limit_change ended = *c;
    *c = (struct limit_change){0};
    stream_wake(s, STREAM_NOW); /* Other changes to the stream may have waited for this one. */
    if (ended.done != NULL)
        stream_when_durable(s, ended.done, ended.ctx, 0);
    return false;
}

bool policy_change_step(struct stream *s, size_t budget, int64_t)
{
    return continue_change(s, budget / REMOVAL_COST);
}

void policy_after_change(struct stream *s, stream_done_fn done, void *ctx)
{
    struct limit_change *c = &s->policy.change;
    if (!c->running) {
        stream_when_durable(s, done, ctx, 0);
        return;
    }
    c->done = done;
    c->ctx = ctx;
    stream_wake(s, STREAM_NOW);
}

/* Starts to enforce new limits, in steps if possible. A replica enforces them in one call, because it keeps
 * applying its log. So does a stream that is being opened. */
static enum store_rc begin_change(struct stream *s, const struct store_limits *limits, slice meta,
                                  int64_t now)
{
    struct limit_change *c = &s->policy.change;
    TURN_EXEMPT(); /* For a new limit per subject, the first step visits every subject. */
    size_t budget = is_replicated(s) || limits->restored ? STORE_AT_ONCE : LONG_STEP_BUDGET / REMOVAL_COST;
    continue_change(s, STORE_AT_ONCE);
    *c = (struct limit_change){.began = stream_wall(s, now)};
    enum store_rc rc = store_update_piece(s->store, limits, meta, c->began, budget, &c->cursor);
    c->running = rc == STORE_MORE;
    return c->running ? STORE_OK : rc;
}

enum store_rc policy_configure(struct stream *s, const struct stream_config *next, slice meta, int64_t now)
{
    struct policy_state *p = &s->policy;
    const struct stream_policy configured = stream_policy_of(next);
    bool at_once = !p->ordered && !p->suspended;
    /* The Raft logs have the configuration and the limits. A replica that catches up enforces none yet. */
    bool is_logged = next->num_replicas > 1 && (p->ordered || (p->suspended && s->config.num_replicas > 1));
    struct store_limits limits = configured.limits;
    limits.restored = next == &s->config; /* True when the stream is being opened. */
    enum store_rc rc = at_once ? stream_finish_removal(s) : STORE_OK;
    if (rc != STORE_OK)
        return rc;
    s->jobs.are_spared = stream_max_age_awaits_dead_letters(next);
    rc = at_once ? begin_change(s, &limits, meta, now)
                 : store_update(s->store, &p->in_store, is_logged ? SLICE_EMPTY : meta, BEFORE_ALL_MESSAGES);
    if (rc == STORE_OK && is_logged)
        rc = store_write_meta_later(store_local(s->store), meta);
    if (rc == STORE_OK && !p->ordered)
        p->current = configured;
    if (rc == STORE_OK && at_once)
        p->in_store = configured.limits;
    if (rc == STORE_OK)
        s->inflight.max_per_subject = next->max_msgs_per_subject;
    else
        s->jobs.are_spared = stream_max_age_awaits_dead_letters(&s->config);
    return rc;
}

/* ---- expiry ---- */

bool policy_expires_by_clock(struct stream *s)
{
    struct policy_state *p = &s->policy;
    struct store_state st;
    if (!p->suspended && (leader_proposes_each_expiry(s) ? s->leads : !p->ordered))
        return true;
    store_state(s->store, &st);
    p->expiry_due |= s->leads && !p->suspended && st.msgs > 0 &&
                     (p->current.limits.max_age_ns > 0 || p->current.limits.allow_ttl);
    s->expire_at = STORE_TIME_NONE; /* set again by stream_expire_at, a new leader or a resumed policy */
    return false;
}

bool stream_take_expiry_request(struct stream *s)
{
    bool due = s->policy.expiry_due;
    s->policy.expiry_due = false;
    return due;
}

uint64_t stream_age_bound(struct stream *s, const struct stream_policy *policy, int64_t time)
{
    const struct store_limits *limits = &policy->limits;
    if (limits->max_age_ns <= 0 || limits->marker_ttl_ns > 0 || time < 0)
        return 0;
    uint64_t young = store_age_bound(s->store, time - limits->max_age_ns), spared = jobs_first_seq_to_keep(s);
    return spared < young ? spared : young;
}

enum store_rc stream_expire_at(struct stream *s, int64_t time, struct store_age_range *range)
{
    if (s->policy.suspended || leader_proposes_each_expiry(s))
        return STORE_OK;
    enum store_rc rc = store_expire_range(s->store, time, range, EXPIRE_STEP, &s->expire_at);
    return rc == STORE_OK && s->expire_at != STORE_TIME_NONE && s->expire_at <= time ? STORE_MORE : rc;
}

/* A lagging replica applies in a moment what the leader stored over a long time. Without this,
 * messages that had expired on the leader would count against the limits here and push out others. */
void policy_expire_before(struct stream *s, int64_t ts)
{
    if (s->policy.ordered || s->expire_at == STORE_TIME_NONE || s->expire_at > ts)
        return;
    TURN_EXEMPT(); /* The limits for this entry must see all that a Go leader has expired. */
    while (stream_expire_at(s, ts, NULL) == STORE_MORE) {
    }
}

/* ---- interest ---- */

void stream_set_informed(struct stream *s, bool informed)
{
    bool was = !s->policy.uninformed;
    s->policy.uninformed = !informed;
    if (informed && !was && s->leads && s->config.retention != RETENTION_LIMITS)
        stream_check_interest(s);
    if (informed && !was && s->config.retention == RETENTION_WORKQUEUE)
        stream_wake(s, STREAM_NOW); /* The work queue's retention may have waited for this. */
}

bool policy_skips(const struct incoming *d)
{
    return !d->s->policy.uninformed && incoming_is_unwanted(d);
}

/* A leader waits until the log has made the stream an interest stream, so that limits which the same update
 * sets apply first, as they do without replicas. */
bool policy_may_release(struct stream *s)
{
    struct policy_state *p = &s->policy;
    bool may = !p->ordered && !p->suspended;
    if (s->leads)
        may = s->config.retention != RETENTION_INTEREST || (p->current.interest && !p->uninformed);
    p->sweep_owed |= !may;
    return may;
}
