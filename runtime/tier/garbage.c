/* Deletes the objects that the manifest lists as garbage.
 *
 * The first checkpoint that omits an object *releases* it, and only the writer of that checkpoint deletes the
 * object. The deletion follows after a grace period, during which an older checkpoint can restore the
 * messages. It is repeated after BUCKET_LATE_NS, in case a put that was reported as failed has completed
 * since. Only then does the object leave the garbage list.
 *
 * Grace periods are measured on a clock that runs only while the stream is open, so a jump of the wall clock
 * cannot shorten them. Checkpoints record that clock, and a restart or a new leader continues from there.
 *
 * An erase, `tier reclaim` and a full bucket skip the grace period. In a cloned store, nothing skips the wait
 * that lets the original server dispute a deletion (claim.h). */
#include "tier/tier_private.h"

#include "base/must.h"

#define SECOND_DELETION_ROUND_NS (30 * NS_PER_SECOND)
/* The interval between checks of the garbage. The bucket may fill, or a reload may shorten the grace
 * period. */
#define COLLECT_INTERVAL_NS (3 * NS_PER_SECOND)

#define CLOCK_SAVE_MIN_NS (600 * NS_PER_SECOND)

enum { BATCH = 64, DELETIONS = 2 };

struct deletion {
    struct tier_job job;
    struct tier_claim claim;
    enum claim_verdict verdict;
    /* The number of items, and the number of those that have been deleted. */
    size_t count, done;
    struct {
        struct tier_object object;
        size_t position;
    } items[BATCH];
};

static bool delete_objects(struct tier_job *job)
{
    struct deletion *d = (struct deletion *)job;
    struct tier_service *s = job->tier->service;
    d->verdict = claim_prove(s, &d->claim, &job->error);
    if (d->verdict != CLAIM_HOLDS || !claim_is_undisputed(s, &d->claim, &job->error))
        return false;
    while (d->done < d->count && claim_remove(s, d->claim.prefix, d->items[d->done].object, &job->error))
        d->done++;
    return d->done == d->count;
}

static void deletion_done(struct tier_job *job)
{
    struct deletion *d = (struct deletion *)job;
    struct tier *t = job->tier;
    const struct manifest *m = &t->manifest;
    t->deleting = false;
    t->leading.collect_at = 0;
    for (size_t i = 0; i < d->done && d->items[i].position < m->garbage_count; i++) {
        struct tier_garbage *g = &m->garbage[d->items[i].position];
        if (tier_object_eq(g->object, d->items[i].object)) {
            g->deletions++;
            g->deleted_at = t->view.now;
        }
    }
    if (t->view.leads && !tier_handle_refused_claim(t, d->verdict))
        tier_record_outcome(t, TIER_DELETING, job->ok ? NULL : job->error.text);
    buf_free(&d->claim.own);
    free(d);
}

/* Returns the time of the last checkpoint that released an object, or 0 if none has. The time is on the clock
 * that runs only while the stream is open (see above). */
static int64_t find_latest_grace_period_start(const struct manifest *m)
{
    int64_t last = 0;
    for (const struct tier_garbage *g = m->garbage; g < m->garbage + m->garbage_count; g++)
        last = g->released > 1 && g->released > last ? g->released : last;
    return last;
}

void tier_resume_grace_period_clock(struct tier *t)
{
    int64_t last = find_latest_grace_period_start(&t->manifest), wall = env_wall_ns(t->service->env);
    t->clock = last > 0 ? last : wall > 2 ? wall : 2;
    t->clock_at = env_mono_ns(t->service->env);
}

bool tier_must_save_grace_period_clock(struct tier *t)
{
    const struct manifest *m = &t->manifest;
    int64_t interval = (int64_t)max_u64((uint64_t)atomic_load(&t->service->grace) / 4, CLOCK_SAVE_MIN_NS);
    bool waits = false;
    if (t->view.now - t->clock_at < interval || t->view.now - t->leading.checkpoint_at < interval)
        return false;
    for (const struct tier_garbage *g = m->garbage; !waits && g < m->garbage + m->garbage_count; g++)
        waits = !g->object.is_checkpoint && g->deletions == 0 && g->object.version > m->borrowed;
    return waits;
}

static bool is_segment_without_grace_period(const struct tier_garbage *g)
{
    return g->urgent && !g->object.is_checkpoint && g->since != 0 && g->released != 0;
}

/* Returns whether an old checkpoint may list a segment that must be deleted at once. The checkpoint must then
 * be deleted too, because it reveals an erased message's subject or is not encrypted. */
static bool may_list_segment_to_delete_now(const struct manifest *m, const struct tier_garbage *checkpoint)
{
    for (const struct tier_garbage *g = m->garbage; g < m->garbage + m->garbage_count; g++) {
        if (is_segment_without_grace_period(g) && g->object.version < checkpoint->object.version &&
            checkpoint->released <= g->released)
            return true;
    }
    return false;
}

/* Returns whether garbage may be deleted before its grace period ends. The operator allows that by running
 * `tier reclaim` or by lowering a stream limit. A lowered limit counts only once the messages that survived
 * the last purge are uploaded, because they may be the new versions of the purged data. */
static bool is_grace_period_waived(const struct tier *t, const struct tier_garbage *g)
{
    return tier_reclaims(t, g) ||
           (t->leading.has_lower_limit && t->leading.replaced_after <= t->manifest.uploaded);
}

/* Returns true if the object is to be deleted now. A segment that the latest checkpoint still lists is
 * deleted only if the bucket is too full for a new checkpoint and the operator has waived the grace period.
 */
static bool is_due_for_deletion(const struct tier *t, const struct tier_garbage *g, bool is_full, bool erases)
{
    if (g->deletions > 0)
        return g->deletions < DELETIONS && t->view.now / SECOND_DELETION_ROUND_NS >
                                               (g->deleted_at + BUCKET_LATE_NS) / SECOND_DELETION_ROUND_NS;
    if (g->object.version <= t->manifest.borrowed)
        return false;
    if (g->released == 0)
        return is_full && t->leading.checkpoint_is_stuck && is_grace_period_waived(t, g) &&
               !g->object.is_checkpoint && !g->replaced;
    int64_t grace = atomic_load(&t->service->grace);
    return g->urgent || is_full || grace == 0 || tier_reclaims(t, g) ||
           wrap_sub(tier_read_grace_period_clock(t), g->released) >= grace ||
           (erases && g->object.is_checkpoint && may_list_segment_to_delete_now(&t->manifest, g));
}

/* Checkpoints are deleted first, so that no recovery uses one whose segments are being deleted. */
static void start_deletion(struct tier *t)
{
    const struct manifest *m = &t->manifest;
    struct deletion batch = {.job = {.work = delete_objects, .done = deletion_done}};
    bool is_full = service_is_full(t->service), erases = false;
    for (size_t i = 0; !erases && i < m->garbage_count; i++)
        erases = is_segment_without_grace_period(&m->garbage[i]);
    for (size_t n = 0; n < 2 * m->garbage_count && batch.count < BATCH; n++) {
        size_t i = n < m->garbage_count ? n : n - m->garbage_count;
        if (m->garbage[i].object.is_checkpoint == (i == n) &&
            is_due_for_deletion(t, &m->garbage[i], is_full, erases)) {
            batch.items[batch.count].object = m->garbage[i].object;
            batch.items[batch.count++].position = i;
        }
    }
    if (batch.count == 0) {
        tier_record_outcome(t, TIER_DELETING, NULL);
        return;
    }
    struct deletion *d = must_malloc(sizeof *d);
    *d = batch;
    d->claim = tier_claim(t);
    t->deleting = true;
    tier_start_job(t, &d->job, false);
}

/* Proposes a record that drops the fully deleted objects from the manifest, or that closes a tier that is
 * off. Returns whether it has proposed one. */
static bool propose_forget_or_close(struct tier *t)
{
    const struct manifest *m = &t->manifest;
    size_t finished = 0, kept = 0;
    for (size_t i = 0; i < m->garbage_count; i++) {
        finished += m->garbage[i].deletions >= DELETIONS;
        kept += m->garbage[i].deletions == 0;
    }
    bool closes = !t->settings.on && m->checkpoint.version != 0 && m->pending.version == 0 && m->count == 0 &&
                  kept == 0;
    if (finished == 0 && !closes)
        return false;
    struct byte_buf record = tier_record_begin(m, closes ? TIER_CLOSE : TIER_FORGET);
    buf_uv(&record, 0);
    for (size_t i = 0; i < m->garbage_count; i++) {
        if (m->garbage[i].deletions >= DELETIONS)
            buf_uv(&record, i);
    }
    tier_propose(t, &record);
    return true;
}

void tier_collect_garbage(struct tier *t)
{
    const struct manifest *m = &t->manifest;
    struct tier_leading *l = &t->leading;
    if (!m->modern || (m->garbage_count == 0 && (t->settings.on || m->checkpoint.version == 0)) ||
        t->deleting || t->saving.saved_version < m->version || !tier_may_propose(t) ||
        (l->collected == m->checkpoint.version && !tier_is_time(t, l->collect_at)) ||
        !tier_is_time(t, t->troubles[TIER_DELETING].backoff.retry_at) ||
        !tier_is_time(t, tier_objections_end(t)) || propose_forget_or_close(t))
        return;
    l->collected = m->checkpoint.version;
    l->collect_at = t->view.now + COLLECT_INTERVAL_NS;
    tier_turn_in(t, COLLECT_INTERVAL_NS);
    start_deletion(t);
}
