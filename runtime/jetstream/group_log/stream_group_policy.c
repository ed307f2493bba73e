/* Policy entries: how a leader puts the stream's limits and the time into the log
 * (docs/internals/stream-apply.md). An entry's bytes are a version, the policy record, which is also part of
 * snapshots, the time, and the sequence below which max_age applies. */
#include "jetstream/group_log/stream_group_private.h"

#include "jetstream/config/consumer_settings.h"

#define VERSION  1
#define TIME_MAX (INT64_MAX / 8 * 7) /* leaves room for the store to add its intervals */

/* ---- the policy record ---- */

static void put_record(struct byte_buf *out, uint64_t term, uint64_t meta_index,
                       const struct stream_policy *p)
{
    buf_uv(out, term);
    buf_uv(out, meta_index);
    buf_u8(out, p != NULL);
    if (p != NULL)
        stream_policy_write(p, out);
}

void group_policy_write(const struct stream_group *g, struct byte_buf *out)
{
    put_record(out, g->policy.term, g->policy.meta_index, stream_ordered_policy(g->stream));
}

static void update_informed(struct stream_group *g)
{
    const struct group_policy *p = &g->policy;
    if (g->decides && g->lead.role != GROUP_ALONE)
        stream_set_informed(g->stream, p->seen_index > 0 && p->seen_index >= p->meta_index);
}

enum store_rc group_policy_read(struct stream_group *g, struct byte_reader *r)
{
    struct stream_policy policy;
    uint64_t term = take_uv(r), meta_index = take_uv(r);
    bool ordered = take_u8(r) != 0;
    if (ordered)
        stream_policy_read(r, &policy);
    if (r->bad)
        return STORE_BAD_STATE;
    g->policy.term = term;
    g->policy.meta_index = meta_index;
    update_informed(g);
    return stream_set_policy(g->stream, ordered ? &policy : NULL);
}

/* ---- applying ---- */

bool group_take_policy(struct stream_group *g, slice bytes)
{
    struct byte_reader r = byte_reader_of(bytes);
    enum store_rc rc = take_u8(&r) == VERSION ? group_policy_read(g, &r) : STORE_BAD_STATE;
    int64_t time = take_sv(&r);
    bool bounded = reader_left(&r) > 0;
    uint64_t below = bounded ? take_uv(&r) : 0;
    if (!g->policy.expiring)
        g->policy.aged = (struct store_age_range){.below = below};
    if (rc == STORE_OK && (r.bad || time < 0 || time > TIME_MAX))
        rc = STORE_BAD_STATE;
    if (rc == STORE_OK)
        rc = stream_expire_at(g->stream, time, bounded ? &g->policy.aged : NULL);
    g->policy.expiring = rc == STORE_MORE;
    if (rc != STORE_OK && rc != STORE_MORE)
        group_stop(g, STREAM_GROUP_BROKEN, store_rc_text(rc));
    return rc != STORE_MORE;
}

void group_follow_configuration(struct stream_group *g)
{
    enum store_rc rc =
        stream_ordered_policy(g->stream) == NULL ? STORE_OK : stream_set_policy(g->stream, NULL);
    if (rc != STORE_OK)
        group_stop(g, STREAM_GROUP_BROKEN, store_rc_text(rc));
}

/* ---- proposing ---- */

/* Returns whether the meta group was rolled back, so that the indexes in the policy belong to a lost history.
 * That is so if the meta index has fallen, or if the configuration at that index differs from the policy that
 * was proposed for it. */
static bool meta_was_rolled_back(const struct stream_group *g, uint64_t meta_index)
{
    if (meta_index < g->policy.seen_index)
        return true;
    if (!group_leads(g) || meta_index == 0 || meta_index != g->policy.proposed_index)
        return false;
    const struct stream_policy configured = stream_policy_of(stream_config(g->stream));
    return !stream_policy_equal(&configured, &g->policy.proposed);
}

void stream_group_informed(struct stream_group *g, uint64_t meta_index, bool changed)
{
    bool rolled_back = meta_was_rolled_back(g, meta_index);
    g->policy.seen_index = meta_index;
    if (rolled_back)
        stream_group_reset_meta(g);
    g->policy.changed |= changed;
    if (g->stream != NULL)
        update_informed(g);
}

void stream_group_updated(struct stream_group *g, uint64_t meta_index)
{
    g->policy.updated_index = meta_index;
}

void stream_group_reset_meta(struct stream_group *g)
{
    g->policy.proposed_index = 0;
    g->policy.updated_index = g->policy.seen_index;
    g->sink.wake(g->sink.ctx);
}

void group_policy_restart(struct stream_group *g)
{
    struct group_policy *p = &g->policy;
    const struct stream_policy *ordered = stream_ordered_policy(g->stream);
    p->proposed = ordered != NULL ? *ordered : stream_policy_of(stream_config(g->stream));
    p->proposed_index = p->meta_index;
    p->owed = true;
    update_informed(g);
}

/* Returns true if this server knows of a configuration change that the log lacks. A changed set of consumers
 * counts only where it affects removals: in an interest stream, in a work queue with a mirror or source, and
 * if max_age waits for the consumers' dead letters. */
static bool has_unproposed_changes(const struct stream_group *g, const struct stream_policy *configured)
{
    bool spares_jobs =
        configured->limits.max_age_ns > 0 && stream_max_age_awaits_dead_letters(stream_config(g->stream));
    return g->policy.updated_index > g->policy.proposed_index ||
           !stream_policy_equal(configured, &g->policy.proposed) ||
           ((configured->interest || spares_jobs || stream_is_copied_queue(g->stream)) && g->policy.changed);
}

static bool propose(struct stream_group *g, int64_t now)
{
    SCOPED_BUF bytes = {0};
    int64_t wall = stream_may_expire(g->stream) ? stream_wall(g->stream, now) : 0;
    buf_u8(&bytes, VERSION);
    put_record(&bytes, g->lead.term, g->policy.proposed_index, &g->policy.proposed);
    buf_sv(&bytes, wall);
    buf_uv(&bytes, stream_age_bound(g->stream, &g->policy.proposed, wall));
    const struct entry_remove e = {.requester = {.stream = stream_config(g->stream)->name},
                                   .no_erase = true,
                                   .policy = buf_view(&bytes)};
    bool done = !bytes.failed && stream_group_remove(g, &e);
    /* An entry that only advances the time for an expiry repeats the current policy, and needs no fsync. */
    g->out.must_sync |=
        done && (g->policy.term != g->lead.term || g->policy.meta_index != g->policy.proposed_index);
    return done;
}

void group_propose_policy(struct stream_group *g, int64_t now)
{
    struct group_policy *p = &g->policy;
    if (!g->decides || !group_leads(g))
        return;
    const struct stream_policy configured = stream_policy_of(stream_config(g->stream));
    p->owed |= stream_take_expiry_request(g->stream) && !p->expiring;
    /* A leader that is behind in the meta group must not bring back limits that were lifted since. */
    if (p->seen_index > p->proposed_index && has_unproposed_changes(g, &configured)) {
        p->proposed = configured;
        p->proposed_index = p->seen_index;
        p->owed = true;
        p->changed = false;
    }
    if (p->owed && propose(g, now))
        p->owed = false;
}

/* ---- status ---- */

bool stream_group_lags_meta(const struct stream_group *g)
{
    return g->policy.seen_index < g->policy.meta_index;
}

bool stream_group_awaits_meta(const struct stream_group *g)
{
    const struct group_policy *p = &g->policy;
    if (!g->decides || !group_leads(g))
        return false;
    const struct stream_policy configured = stream_policy_of(stream_config(g->stream));
    return p->seen_index == 0 || stream_group_lags_meta(g) || !stream_policy_equal(&configured, &p->proposed);
}

bool stream_group_is_configured(const struct stream_group *g)
{
    const struct stream_policy *ordered = stream_ordered_policy(g->stream);
    const struct stream_policy configured = stream_policy_of(stream_config(g->stream));
    return ordered == NULL || (stream_policy_equal(ordered, &configured) && !g->policy.expiring &&
                               g->policy.meta_index >= g->policy.updated_index);
}

uint64_t stream_group_interest_index(const struct stream_group *g)
{
    const struct stream_policy *ordered = g->stream == NULL ? NULL : stream_ordered_policy(g->stream);
    return ordered != NULL && ordered->interest ? g->policy.meta_index : UINT64_MAX;
}

bool stream_group_awaits_policy(const struct stream_group *g, uint64_t term)
{
    return g->lead.role == GROUP_FOLLOWER && g->stream != NULL &&
           (group_is_replaying(g) || (g->policy.term < term && stream_ordered_policy(g->stream) != NULL));
}

void stream_group_follow_configuration(struct stream_group *g)
{
    if (g->log.first != NULL || g->stopped || catchup_fetch_runs(&g->fetch))
        return;
    group_follow_configuration(g);
    group_advance(g, group_state(g).last);
    group_resume(g);
}
