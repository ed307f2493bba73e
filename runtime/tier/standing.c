/* Decides whether the leader may change the bucket. The leader *audits* its claim (claim.h) when it begins to
 * lead, after a proof has failed, and every minute. While it writes nothing, most audits are *brief*, and
 * look only for the two markers of a clone. The commands take-over and skip are carried out here too. */
#include "tier/tier_private.h"

#include "base/must.h"

#define AUDIT_PAUSE             (100 * TIER_MS) /* The delay of the next audit after a refusal. */
#define FULL_AUDIT_INTERVAL_MAX (3600 * NS_PER_SECOND)
#define DISPUTED_PROBLEM_TEXT   "keeps all objects in its tier, because " CLAIM_DISPUTE_TEXT

struct audit {
    struct tier_job job;
    struct tier_claim claim;
    uint64_t version; /* The manifest's version when the audit began. */
    struct tier_object checkpoint, pending;
    enum claim_verdict verdict;
    bool is_marked; /* A clone has marked the stream as deleted. */
    bool is_disputed;
    bool is_brief;
    bool vets, is_outdated; /* Whether to look for a newer checkpoint in the bucket, and the result. */
    /* For the skip command: the segment that may be lost, the position of its index, and whether this stream
     * may write to the bucket. */
    struct tier_object segment;
    struct segment_part index;
    bool is_writer;
};

bool tier_is_writer(const struct tier *t)
{
    return t->manifest.standing == TIER_WRITER && t->place != PLACE_FOREIGN &&
           !atomic_load(&t->service->read_only);
}

const char *tier_standing_problem(const struct tier *t)
{
    const struct manifest *m = &t->manifest;
    if (m->standing == TIER_READER || atomic_load(&t->service->read_only) ||
        (!t->settings.on && m->count == 0))
        return NULL;
    if (m->standing == TIER_DISPUTED)
        return "has a read-only tier, because another copy has written a newer checkpoint; stop the wrong "
               "one, and "
               "run `midge tier take-over` for the right one";
    if (!tier_is_writer(t))
        return "has a read-only tier, because its files are a copy from another store; " CLAIM_REMEDY;
    return t->leading.is_disputed ? DISPUTED_PROBLEM_TEXT : NULL;
}

struct tier_claim tier_claim(const struct tier *t)
{
    struct tier_claim claim = claim_of(&t->manifest);
    claim.parent = t->leading.parent;
    return claim;
}

bool tier_handle_refused_claim(struct tier *t, enum claim_verdict verdict)
{
    bool refused = verdict > CLAIM_HOLDS;
    if (refused) {
        t->leading.proven = false;
        t->leading.audit_at = t->view.now + AUDIT_PAUSE;
    }
    return refused;
}

/* Sets the time until which other writers may object to a newly written checkpoint (a link in the stream's
 * history). A history that begins with this checkpoint cannot be a clone, so it need not wait for
 * objections. */
void tier_note_link(struct tier *t, const struct tier_claim *claim)
{
    if (claim->tip.version == 0)
        t->unopposed_at = 1;
    else if (t->unopposed_at == 0)
        t->unopposed_at = env_mono_ns(t->service->env) + CLAIM_OBJECTION_NS;
}

/* A leader that has written no checkpoint yet waits, from its first successful audit, for objections to the
 * checkpoints of earlier leaders. */
int64_t tier_objections_end(const struct tier *t)
{
    return t->unopposed_at != 0 ? t->unopposed_at : t->leading.proven_since + CLAIM_OBJECTION_NS;
}

uint64_t tier_owner_token(const struct tier *t)
{
    const struct hash_key key = {{(uint64_t)t->options.created, t->manifest.owner,
                                  t->manifest.checkpoint.nonce,
                                  t->view.replicated ? 0 : t->service->place.location}};
    return hash64(&key, t->options.stream.ptr, t->options.stream.len);
}

/* ---- jobs ---- */

static void start_audit_job(struct tier *t, struct tier_job job, const struct tier_segment *s)
{
    struct audit *a = must_malloc(sizeof *a);
    *a = (struct audit){job, tier_claim(t), t->manifest.version, t->manifest.checkpoint,
                        .pending = t->manifest.pending};
    if (s != NULL) {
        a->segment = s->object;
        a->is_writer = tier_is_writer(t);
        a->index = segment_index_part(&s->layout);
    }
    a->is_brief = t->leading.proven && t->view.now < t->leading.full_audit_at && a->checkpoint.version != 0 &&
                  tier_object_eq(a->checkpoint, t->leading.audited);
    if (t->settings.seize == t->manifest.recoveries + 1)
        a->claim.owner = tier_owner_token(t);
    a->vets = !t->is_vetted;
    t->auditing = true;
    tier_start_job(t, &a->job, false);
}

/* Frees the job, and returns a copy of its audit without claim.own. */
static struct audit finish_audit_job(struct tier_job *job)
{
    struct audit a = *(struct audit *)job;
    job->tier->auditing = false;
    buf_free(&a.claim.own);
    free(job);
    return a;
}

static bool run_audit(struct tier_job *job)
{
    struct audit *a = (struct audit *)job;
    struct tier_service *s = job->tier->service;
    bool has_news = false;
    if (a->is_brief &&
        (!claim_find_marker(s, &a->claim, CLAIM_NEXT, &has_news, &job->error) ||
         (!has_news && !claim_find_marker(s, &a->claim, CLAIM_DELETED, &has_news, &job->error))))
        return false;
    a->is_brief &= !has_news;
    if (a->is_brief)
        return true;
    a->verdict = claim_prove(s, &a->claim, &job->error);
    struct bucket_error e;
    if (a->vets && a->verdict > CLAIM_HOLDS &&
        !claim_find_later_checkpoint(s, &a->claim, a->verdict, &a->is_outdated, &e))
        a->is_outdated = true; /* The bucket is unreadable, so assume for now that the store is outdated. */
    return a->verdict == CLAIM_HOLDS && claim_find_dispute(s, &a->claim, &a->is_disputed, &job->error) &&
           (a->claim.tip.version == 0 ||
            claim_find_marker(s, &a->claim, CLAIM_DELETED, &a->is_marked, &job->error));
}

static void apply_full_audit_result(struct tier *t, const struct audit *a)
{
    struct tier_leading *l = &t->leading;
    l->audited = a->checkpoint;
    l->full_audit_at = t->view.now + (int64_t)min_u64((uint64_t)atomic_load(&t->service->grace) / 4,
                                                      FULL_AUDIT_INTERVAL_MAX);
    if (l->proven_since == 0)
        l->proven_since = env_mono_ns(t->service->env) | 1;
    if (a->claim.owner != t->manifest.owner)
        return;
    if (a->is_disputed && !l->is_disputed)
        tier_log(t, 2, DISPUTED_PROBLEM_TEXT);
    l->is_disputed = a->is_disputed;
}

static void end_wait_for_first_bucket_check(struct tier *t)
{
    if (!t->leading.has_verdict)
        t->options.hooks.ready(t->options.hooks.ctx);
    t->leading.has_verdict = true;
}

static void on_audit_done(struct tier_job *job)
{
    const struct audit a = finish_audit_job(job);
    struct tier *t = a.job.tier;
    struct tier_leading *l = &t->leading;
    bool outdated = !tier_object_eq(a.checkpoint, t->manifest.checkpoint) ||
                    !tier_object_eq(a.pending, t->manifest.pending);
    /* A brief audit cannot undo a refusal that another job has met meanwhile. */
    if (!t->view.leads || (outdated && a.verdict > CLAIM_HOLDS) || (a.is_brief && a.job.ok && !l->proven))
        return;
    if (a.job.ok || a.verdict > CLAIM_HOLDS) {
        l->proven = a.job.ok;
        /* Resetting the count gets the refusal logged even after another failure. */
        if (!a.job.ok && !l->refused)
            t->troubles[TIER_CLAIMING].backoff.failures = 0;
        l->refused = !a.job.ok;
        l->is_outdated = a.is_outdated;
        t->is_vetted |= a.job.ok;
    }
    end_wait_for_first_bucket_check(t);
    l->disputes = l->proven_since != 0 && a.verdict == CLAIM_OVERTAKEN;
    l->revives |= a.is_marked;
    if (a.job.ok && !a.is_brief)
        apply_full_audit_result(t, &a);
    tier_record_outcome(t, TIER_CLAIMING, a.job.ok ? NULL : a.job.error.text);
    if (a.job.ok)
        l->audit_at = t->view.now + CLAIM_WATCH_NS;
    else if (l->refused)
        upload_abandon(t);
}

static bool put_dispute_marker(struct tier_job *job)
{
    char key[BUCKET_KEY_MAX];
    claim_key(&((struct audit *)job)->claim, CLAIM_DISPUTED, key);
    return service_put(job->tier->service, key, SLICE_LIT("midge\n"), &job->error);
}

static void on_dispute_put(struct tier_job *job)
{
    const struct audit a = finish_audit_job(job);
    struct tier *t = a.job.tier;
    if (!t->view.leads)
        return;
    t->leading.audit_at = a.job.ok ? TIER_NEVER : 0;
    if (a.job.ok)
        t->troubles[TIER_CLAIMING].backoff = (struct backoff){0};
    else
        tier_record_outcome(t, TIER_CLAIMING, a.job.error.text);
}

/* Returns true if the bucket has shown that the segment or its index is lost. A bucket without the checkpoint
 * proves nothing, because it may be the wrong one. */
static bool is_lost(struct tier_job *job)
{
    struct audit *a = (struct audit *)job;
    char key[BUCKET_KEY_MAX];
    SCOPED_BUF bytes = {0};
    a->verdict = a->is_writer ? claim_prove(job->tier->service, &a->claim, &job->error) : CLAIM_HOLDS;
    if (a->verdict == CLAIM_UNKNOWN || a->verdict == CLAIM_MISSING)
        return false;
    tier_key(a->claim.prefix, a->segment, key);
    bool found = service_get(job->tier->service, key, a->index.at, a->index.len, &bytes, &job->error);
    return found ? !segment_part_is_intact(a->index, buf_view(&bytes)) ||
                       bucket_fail(&job->error, "%s is not lost", key)
                 : job->error.absent;
}

static void on_loss_checked(struct tier_job *job)
{
    const struct audit a = finish_audit_job(job);
    struct tier *t = a.job.tier;
    const struct tier_segment *s = t->view.leads ? manifest_find(&t->manifest, t->settings.skip) : NULL;
    if (s == NULL || !tier_object_eq(s->object, a.segment))
        return;
    if (a.job.ok) {
        t->leading.lost = s->object;
    } else {
        t->leading.skipped = t->settings.skip;
        tier_log(t, 2, "skips nothing: %s", a.job.error.text);
    }
}

static bool seize(struct tier_job *job)
{
    return claim_seize(job->tier->service, &((struct audit *)job)->claim, &job->error);
}

static void on_claim_seized(struct tier_job *job)
{
    const struct audit a = finish_audit_job(job);
    struct tier *t = a.job.tier;
    if (t->view.leads)
        tier_record_outcome(t, TIER_CLAIMING, a.job.ok ? NULL : a.job.error.text);
    if (!t->view.leads || !a.job.ok || a.version != t->manifest.version || t->saving.rolled_back)
        return;
    struct byte_buf record = tier_record_begin(&t->manifest, TIER_BRANCH);
    buf_uv(&record, a.claim.recoveries);
    buf_u64(&record, a.claim.owner);
    tier_propose(t, &record);
}

/* ---- steps ---- */

/* Proposes a record if the stream has lost its right to write to the bucket, or takes over borrowed objects.
 * A dispute goes through the Raft log first, because a deposed leader also finds a newer checkpoint than its
 * own. */
static void propose_standing(struct tier *t)
{
    const struct manifest *m = &t->manifest;
    bool ends = m->standing == TIER_WRITER && (t->place == PLACE_FOREIGN || t->leading.disputes);
    bool owns = m->borrowed > 0 && t->settings.take_over && t->leading.proven;
    if ((!ends && !owns) || !tier_may_propose(t))
        return;
    struct byte_buf record = tier_record_begin(m, ends ? TIER_STANDING : TIER_TAKE_OVER);
    if (ends)
        buf_uv(&record, t->place == PLACE_FOREIGN ? TIER_COPY : TIER_DISPUTED);
    tier_propose(t, &record);
}

/* Returns the segment that the operator wants to give up, or NULL. */
static const struct tier_segment *segment_to_skip(const struct tier *t)
{
    const struct tier_leading *l = &t->leading;
    uint64_t seq = t->settings.skip;
    bool is_due = seq != 0 && seq != l->skipped && seq <= t->manifest.evicted &&
                  (l->proven || l->refused || !tier_is_writer(t));
    return is_due ? manifest_find(&t->manifest, seq) : NULL;
}

static void skip_lost(struct tier *t, const struct tier_segment *s)
{
    const struct manifest *m = &t->manifest;
    if (!tier_may_propose(t))
        return;
    if (!tier_object_eq(s->object, t->leading.lost)) {
        start_audit_job(t, (struct tier_job){.work = is_lost, .done = on_loss_checked}, s);
        return;
    }
    tier_log(t, 2, "gives up the sequences %llu to %llu, whose object is lost", (unsigned long long)s->first,
             (unsigned long long)s->last);
    struct byte_buf record = tier_record_begin(m, TIER_DROP);
    buf_uv(&record, manifest_position(m, s->first));
    buf_uv(&record, 1);
    tier_propose(t, &record);
}

/* Returns true if the segments that a take-over relies on exist. An outdated store may name segments that its
 * successor has merged and deleted, and must not end that successor's history. A recovery has checked the
 * remote segments already. */
static bool may_take_over(struct tier *t)
{
    const struct manifest *m = &t->manifest;
    struct tier_leading *l = &t->leading;
    struct store_range lost = {0};
    struct bucket_error e;
    size_t local = manifest_position(m, m->evicted + 1), from = l->proven && m->borrowed > 0 ? local : 0;
    l->seizing_since = l->seizing_since != 0 ? l->seizing_since : t->view.now;
    if (tier_inspect(t, from, m->count, l->seizing_since) < m->count)
        return false;
    for (size_t i = from; i < local; i++) {
        const struct tier_segment *s = m->segments[i];
        if (s->lost && s->msgs > 0)
            lost = (struct store_range){lost.first != 0 ? lost.first : s->oldest, s->last};
    }
    if (lost.first == 0)
        return true;
    bucket_fail(&e,
                "the take-over is refused, because segments are missing between the sequences %llu and %llu; "
                "correct the url, recover a newer checkpoint, or first purge them",
                (unsigned long long)lost.first, (unsigned long long)lost.last);
    tier_record_outcome(t, TIER_CLAIMING, e.text);
    return false;
}

static bool has_claim(const struct tier *t)
{
    const struct manifest *m = &t->manifest;
    return m->version != 0 &&
           (t->settings.on || m->count + m->garbage_count + m->checkpoint.version + m->pending.version != 0);
}

static bool is_first_bucket_check_pending(const struct tier *t)
{
    return !t->is_vetted && !t->leading.has_verdict;
}

void tier_time_out_first_bucket_check(struct tier *t)
{
    struct tier_leading *l = &t->leading;
    if (!is_first_bucket_check_pending(t))
        return;
    l->verdict_by = l->verdict_by != 0 ? l->verdict_by : t->view.now + TIER_STALL_NS / 2;
    if (!has_claim(t) || !tier_is_writer(t) || tier_is_time(t, l->verdict_by))
        end_wait_for_first_bucket_check(t);
}

enum store_rc tier_check_may_publish(const struct tier *t)
{
    if (t->is_vetted || !t->settings.on || !has_claim(t) || !tier_is_writer(t))
        return STORE_OK;
    return is_first_bucket_check_pending(t) ? STORE_AGAIN
           : t->leading.is_outdated         ? STORE_OLD_UPDATE
                                            : STORE_OK;
}

bool tier_standing_step(struct tier *t)
{
    const struct manifest *m = &t->manifest;
    struct tier_leading *l = &t->leading;
    bool is_free = !t->auditing && tier_is_time(t, t->troubles[TIER_CLAIMING].backoff.retry_at);
    t->is_vetted |= m->version == 0; /* The bucket has no checkpoint yet for a new manifest (version 0). */
    if (!has_claim(t))
        return tier_is_writer(t);
    if (t->settings.seize == m->recoveries + 1) {
        upload_abandon(t);
        if (is_free && tier_may_propose(t) && may_take_over(t))
            start_audit_job(t, (struct tier_job){.work = seize, .done = on_claim_seized}, NULL);
        return false;
    }
    propose_standing(t);
    const struct tier_segment *skipped = t->auditing ? NULL : segment_to_skip(t);
    if (skipped != NULL)
        skip_lost(t, skipped);
    else if (is_free && m->standing == TIER_DISPUTED && tier_is_time(t, l->audit_at))
        start_audit_job(t, (struct tier_job){.work = put_dispute_marker, .done = on_dispute_put}, NULL);
    else if (is_free && tier_is_writer(t) && tier_is_time(t, l->audit_at))
        start_audit_job(t, (struct tier_job){.work = run_audit, .done = on_audit_done}, NULL);
    if (!tier_is_writer(t))
        upload_abandon(t);
    if (atomic_load(&t->service->read_only)) /* A reload may end the read-only mode. */
        tier_turn_in(t, 5 * NS_PER_SECOND);
    return l->proven && tier_is_writer(t);
}
