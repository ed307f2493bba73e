/* The lifecycle of a tier, its turns and jobs, and the changes that it reports to its owner. */
#include "store/files.h"
#include "base/must.h"
#include "store/save_meta.h"
#include "tier/tier_private.h"

#include <stdarg.h>
#include <stdio.h>

#define RETRY_FIRST   (100 * TIER_MS)
#define SLOT_RETRY_NS (50 * TIER_MS)
/* The interval at which a waiting recall is checked, because no event signals free disk space. */
#define RECALL_RETRY_NS (3 * NS_PER_SECOND)
/* How far uploads may lag beyond the upload interval before the status shows an error. */
#define LAG_TOLERATED (60 * NS_PER_SECOND)

enum { RETRY_DOUBLINGS = 5 };

void tier_log(const struct tier *t, int level, const char *format, ...)
{
    char line[1400];
    va_list args;
    int at = snprintf(line, sizeof line / 2, "JetStream stream '%.*s > %.*s' ", LOG_SLICE(t->options.account),
                      LOG_SLICE(t->options.stream));
    va_start(args, format);
    vsnprintf(line + min_u64((uint64_t)at, sizeof line / 2 - 1), sizeof line / 2, format, args);
    va_end(args);
    t->options.hooks.log(t->options.hooks.ctx, level, line);
}

/* ---- jobs and failures ---- */

static void free_if_unused(struct tier *t)
{
    if (!t->closed || t->jobs > 0)
        return;
    pthread_mutex_destroy(&t->saving.lock);
    free(t);
}

static void run_job(void *ctx)
{
    struct tier_job *job = ctx;
    job->ok = job->work(job);
}

static void complete_job(struct tier_job *job)
{
    if (job->slots != NULL)
        ledger_release(job->slots, 1);
    job->slots = NULL;
    job->done(job);
}

static void end_job(void *ctx)
{
    struct tier_job *job = ctx;
    struct tier *t = job->tier;
    t->view.now = env_mono_ns(t->service->env);
    complete_job(job);
    t->jobs--;
    if (!t->closed)
        t->options.wake(t->options.hooks.ctx);
    free_if_unused(t);
}

static void submit(struct tier *t, struct tier_job *job, bool on_disk)
{
    if (env_job(t->options.host.loop,
                &(struct env_job){run_job, end_job, job, .waits = !on_disk, .disk = on_disk}) == 0) {
        t->jobs++;
    } else {
        complete_job(job);
        t->options.wake(t->options.hooks.ctx);
    }
}

/* Submits queued jobs while job slots are free. A stream whose requests fail gets no slot once half of the
 * slots are in use. */
static void submit_queued(struct tier *t)
{
    struct ledger *slots = &t->service->jobs;
    bool fails = false;
    for (size_t i = 0; i < TIER_ACTIVITIES; i++)
        fails |= t->troubles[i].backoff.failures > 0;
    for (struct tier_job *job; (job = t->queued) != NULL;) {
        if ((fails && ledger_used(slots) >= ledger_limit(slots) / 2) || !ledger_reserve(slots, 1)) {
            tier_turn_in(t, SLOT_RETRY_NS);
            return;
        }
        t->queued = job->next;
        job->slots = slots;
        submit(t, job, false);
    }
}

void tier_start_job(struct tier *t, struct tier_job *job, bool on_disk)
{
    struct tier_job **end = &t->queued;
    job->tier = t;
    job->next = NULL;
    job->ok = bucket_fail(&job->error, "the server has too many jobs");
    if (on_disk || job->slots != NULL) {
        submit(t, job, on_disk);
        return;
    }
    while (*end != NULL)
        end = &(*end)->next;
    *end = job;
}

void backoff_fail(struct tier *t, struct backoff *b)
{
    uint8_t jitter;
    env_random(t->service->env, &jitter, sizeof jitter);
    int64_t pause = RETRY_FIRST << min_u64(b->failures, RETRY_DOUBLINGS), now = env_mono_ns(t->service->env);
    if (b->failures++ == 0)
        b->since = now;
    b->retry_at = now + pause + pause / 512 * jitter;
    (void)tier_is_time(t, b->retry_at);
}

void tier_record_outcome(struct tier *t, enum tier_activity activity, const char *error)
{
    static const char *const verbs[TIER_ACTIVITIES] = {"write to its tier",
                                                       "upload to its tier",
                                                       "read from its tier",
                                                       "delete from its tier",
                                                       "update its files for its tier",
                                                       "free its disks",
                                                       "check the objects in its tier"};
    struct tier_trouble *trouble = &t->troubles[activity];
    if (error == NULL) {
        if (trouble->backoff.failures > 0)
            tier_log(t, 1, "no longer fails to %s", verbs[activity]);
        trouble->backoff = (struct backoff){0};
        return;
    }
    t->errors++;
    bucket_fail(&trouble->error, "cannot %s: %s", verbs[activity], error);
    if (trouble->backoff.failures == 0)
        tier_log(t, 2, "%s", trouble->error.text);
    backoff_fail(t, &trouble->backoff);
}

/* ---- reports ---- */

void tier_drop_merged(struct tier *t)
{
    subject_index_free(t->merged);
    t->merged = NULL;
}

/* Passes a change in the numbers of messages and bytes to the owner's `changed` hook, and updates or drops
 * the merged subject index. */
static void report(struct tier *t, int64_t msgs, int64_t bytes, uint64_t seq, slice subject)
{
    t->reported_msgs += (uint64_t)msgs;
    t->reported_bytes += (uint64_t)bytes;
    t->reports++;
    bool single = seq != 0 && subject.len > 0 && (msgs > 0 || t->manifest.folding.segments == 0);
    if (t->merged != NULL && single && msgs < 0)
        subject_index_remove(t->merged, subject, seq);
    else if (t->merged != NULL && (!single || subject_index_add(t->merged, subject, seq) == NULL))
        tier_drop_merged(t);
    t->options.hooks.changed(t->options.hooks.ctx, msgs, bytes, seq, subject);
}

static void account_remote_bytes(struct tier *t, uint64_t bytes)
{
    atomic_fetch_sub(t->service->disk_used, (int64_t)(bytes - t->reported_remote));
    atomic_fetch_add(&t->service->remote_bytes, (int64_t)(bytes - t->reported_remote));
    t->reported_remote = bytes;
}

void tier_report(struct tier *t)
{
    const struct manifest *m = &t->manifest;
    const struct store_state st = local_state(t);
    int64_t msgs = (int64_t)(st.msgs + m->remote_msgs - t->reported_msgs);
    int64_t bytes = (int64_t)(st.bytes + m->remote_bytes - t->reported_bytes);
    account_remote_bytes(t, m->remote_bytes);
    if (msgs != 0 || bytes != 0) {
        report(t, msgs, bytes, 0, SLICE_EMPTY);
        t->options.wake(t->options.hooks.ctx);
    }
}

/* Keeps shared_subjects right when one local message has come or gone. */
static void follow_local_subject(struct tier *t, slice text)
{
    const struct subject_index *local = t->local->ops->index(t->local);
    uint64_t count = local != NULL ? subject_index_count(local) : 0;
    if (count == t->local_subjects)
        return;
    const struct tier_subject *subject = table_get(&t->manifest.subjects, text);
    if (subject != NULL && subject->remote_msgs > 0)
        t->shared_subjects += count - t->local_subjects;
    t->local_subjects = count;
}

void tier_local_changed(struct tier *t, int64_t msgs, int64_t bytes, uint64_t seq, slice subject)
{
    t->shared_known &= !t->muted && subject.len > 0;
    if (t->shared_known)
        follow_local_subject(t, subject);
    if (!t->muted)
        report(t, msgs, bytes, seq, subject);
}

static void on_remote_changed(void *ctx, const struct tier_subject *subject, int64_t msgs, int64_t bytes,
                              uint64_t seq)
{
    struct tier *t = ctx;
    bool was = subject->remote_msgs != (uint64_t)msgs, is = subject->remote_msgs > 0;
    struct subject_index *local = t->shared_known && was != is ? t->local->ops->index(t->local) : NULL;
    if (local != NULL && subject_index_find(local, subject->item.key) != NULL)
        t->shared_subjects = t->shared_subjects + is - was;
    if (seq != 0 && !t->muted)
        report(t, msgs, bytes, seq, subject->item.key);
}

static void on_folded_removed(void *ctx, slice subject, uint64_t seq, uint32_t size)
{
    struct tier *t = ctx;
    if (!t->muted)
        report(t, -1, -(int64_t)size, seq, subject);
}

static bool lookup_known_tally(void *ctx, struct tier_segment *s, slice filter, struct tier_tally *out)
{
    return probe_tally_from_memory(ctx, s, (struct store_filter){.subjects = &filter, .count = 1}, out);
}

static void on_dropped(void *ctx, struct tier_segment *s)
{
    struct tier *t = ctx;
    if (s->folded)
        tier_drop_merged(t);
    tier_unload(t, s);
    disk_cache_forget(t->service, s->object.nonce);
}

void tier_observe(struct tier *t)
{
    t->manifest.observer =
        (struct manifest_observer){t, on_remote_changed, on_dropped, on_folded_removed, lookup_known_tally};
    t->shared_known = false;
    t->fold_at = 0;
    t->changes++;
    tier_drop_merged(t);
    tier_resume_grace_period_clock(t);
}

/* ---- lifecycle ---- */

bool tier_is_stored(const struct tier_host *host)
{
    struct disk *disk = host->service->env->disk;
    return tier_file_find(disk, host->dir, TIER_FILE) != STORE_NOT_FOUND ||
           tier_file_find(disk, host->dir, TIER_PLACE_FILE) != STORE_NOT_FOUND ||
           tier_file_find(disk, host->dir, TIER_WITNESS) == STORE_OK;
}

static slice copy_text(char **to, slice text)
{
    slice copy = slice_make(memcpy(*to, slice_ptr(text), text.len), text.len);
    *to += text.len + 1;
    return copy;
}

static struct tier *tier_new(const struct tier_options *o)
{
    struct tier *t = must_calloc(1, sizeof *t + strlen(o->host.dir) + o->account.len + o->stream.len + 3);
    char *texts = t->texts;
    t->wrapper = (struct store_wrapper){{&tier_store_ops, STORE_FILE}, tier_index_for};
    t->place = PLACE_OWN;
    t->local = o->local;
    t->service = o->host.service;
    t->options = *o;
    t->options.host.dir = (const char *)copy_text(&texts, slice_str(o->host.dir)).ptr;
    t->options.account = copy_text(&texts, o->account);
    t->options.stream = copy_text(&texts, o->stream);
    t->settings = o->settings;
    t->limits = o->limits;
    t->limits_are_local = true;
    t->view.replicated = o->replicated;
    t->reported_msgs = local_state(t).msgs;
    t->reported_bytes = local_state(t).bytes;
    env_random(t->service->env, &t->manifest.subjects.seed, sizeof t->manifest.subjects.seed);
    pthread_mutex_init(&t->saving.lock, NULL);
    atomic_fetch_add(&t->service->tiers, 1);
    return t;
}

static bool has_unencrypted_segment(const struct manifest *m)
{
    size_t i = 0;
    while (i < m->count && (m->segments[i]->layout.flags & SEGMENT_SEALED) != 0)
        i++;
    return i < m->count;
}

/* Returns STORE_CORRUPT if tier.db is missing although the file TIER_WITNESS or meta.inf shows that it
 * existed. Replicas are exempt, because Raft restores it. Creates TIER_WITNESS if a manifest was loaded. */
static enum store_rc check_manifest_is_not_lost(const struct tier *t)
{
    struct disk *disk = t->service->env->disk;
    const char *dir = t->options.host.dir;
    enum store_rc rc = t->manifest.version > 0 ? tier_witness_create(disk, dir) : STORE_OK;
    if (rc != STORE_OK)
        tier_log(t, 2, "cannot update \"%s/" TIER_WITNESS "\": %s", dir, store_rc_text(rc));
    if (t->manifest.version > 0 || t->options.replicated ||
        tier_file_find(disk, dir, TIER_FILE) != STORE_NOT_FOUND ||
        tier_file_find(disk, dir, TIER_CONSENT) == STORE_OK)
        return STORE_OK;
    bool had_manifest = tier_file_find(disk, dir, TIER_WITNESS) == STORE_OK;
    rc = had_manifest || local_state(t).first <= 1 ? STORE_OK
                                                   : store_meta_has_tier_flag(t->local, &had_manifest);
    if (!had_manifest)
        return rc;
    tier_log(t, 3,
             "has lost " TIER_FILE " and " TIER_PLACE_FILE
             ". Run `midge tier recover --replace`, or create the file \"%s/" TIER_CONSENT
             "\" to go on without its messages before sequence %llu",
             dir, (unsigned long long)local_state(t).first);
    return STORE_CORRUPT;
}

/* Records in an R1 stream's meta.inf that a durable tier.db exists, so that its loss is noticed. */
static void set_tier_flag_in_meta_inf(struct tier *t)
{
    if (t->saving.has_marked || t->view.replicated || t->view.busy || t->saving.saved_version == 0)
        return;
    t->saving.has_marked = true;
    enum store_rc rc = store_set_tier_flag_in_meta(t->local);
    if (rc != STORE_OK)
        tier_log(t, 2, "cannot mark \"%s/meta.inf\" before its next start or update: %s", t->options.host.dir,
                 store_rc_text(rc));
}

enum store_rc tier_open(const struct tier_options *o, struct tier **out)
{
    BLOCKING_EXEMPT(SYNC_FOR_LIFECYCLE);
    struct tier *t = *out = tier_new(o);
    enum store_rc rc = tier_load(t);
    if (rc != STORE_OK)
        tier_log(t, 3, "cannot read \"%s/" TIER_FILE "\": %s", o->host.dir,
                 tier_file_find(t->service->env->disk, o->host.dir, TIER_FILE) == STORE_NOT_FOUND
                     ? "it is missing"
                     : tier_stored_error(rc));
    else
        rc = check_manifest_is_not_lost(t);
    bool has_history = t->manifest.version > 0 || rc == STORE_CORRUPT;
    if (rc == STORE_CORRUPT && o->replicated) { /* The Raft snapshot and log have the same manifest. */
        tier_observe(t);
        tier_mark_all_saved(t);
        rc = STORE_OK;
    }
    t->loaded_version = t->manifest.version > 0 ? t->manifest.version : STORE_SEQUENCE_MAX;
    if (rc == STORE_OK && has_history)
        rc = place_examine(t->service, o->host.dir, &t->place);
    if (rc == STORE_OK && has_history && t->place == PLACE_OWN)
        tier_save_record(t, SLICE_EMPTY, SAVE_SOON);
    if (rc == STORE_OK && tier_standing_problem(t) != NULL)
        tier_log(t, 2, "%s", tier_standing_problem(t));
    if (rc == STORE_OK && t->service->keys.key.len > 0 && has_unencrypted_segment(&t->manifest))
        tier_log(
            t, 2,
            "has objects in its tier from before encryption was turned on. They are rewritten after its next "
            "upload; then run `midge tier reclaim` to delete the plain checkpoints");
    if (rc == STORE_OK)
        rc = reaper_withdraw_note(t->service, &t->manifest);
    if (rc == STORE_OK)
        rc = tier_align_local_store(t);
    if (rc != STORE_OK) {
        *out = NULL;
        tier_end(t);
    }
    return rc;
}

void tier_end(struct tier *t)
{
    tier_step_down(t);
    tier_save_cancel(t);
    tier_unload_all(t);
    tier_drop_merged(t);
    manifest_free(&t->manifest);
    buf_free(&t->members.ids);
    account_remote_bytes(t, 0);
    atomic_fetch_sub(&t->service->tiers, 1);
    t->closed = true;
    for (struct tier_job *job; (job = t->queued) != NULL; complete_job(job))
        t->queued = job->next;
    free_if_unused(t);
}

struct store *tier_store(struct tier *t)
{
    return &t->wrapper.store;
}

void tier_configure(struct tier *t, const struct tier_settings *settings)
{
    bool was_recovering = tier_is_recovering(t);
    if (settings->on != t->settings.on)
        tier_step_down(t);
    if (settings->on &&
        !t->settings.on) /* The recall's problem is over. A failing save reports itself again. */
        t->troubles[TIER_SAVING].backoff = (struct backoff){0};
    if (settings->seize != t->settings.seize)
        t->troubles[TIER_CLAIMING].backoff.retry_at = t->leading.seizing_since = t->leading.audit_at = 0;
    t->settings = *settings;
    t->saving.has_marked = false;
    t->recall_waits = false;
    t->leading.skipped = 0;
    t->leading.collect_at = 0;
    t->requests++;
    t->changes++;
    if (was_recovering)
        t->options.hooks.ready(t->options.hooks.ctx);
}

static bool is_checkpointed(const struct tier *);

static void end_flush(struct tier *t)
{
    atomic_fetch_sub(&t->service->flushes, t->flushes);
    atomic_fetch_sub(&t->service->escorts, t->escort.runs);
    t->flushes = t->escort.runs = false;
}

/* Ends a stopping follower's wait once the leader has flushed, or has not changed the manifest for a second.
 * The follower waits because the leader may be stopping too, and needs a quorum for its last uploads. */
static void check_follower_stop_wait(struct tier *t)
{
    const struct manifest *m = &t->manifest;
    if (t->escort.until == 0 || t->escort.version != m->version || m->pending.version != 0)
        t->escort.until = t->view.now + NS_PER_SECOND;
    bool has_ended = t->escort.version != m->version && m->pending.version == 0 &&
                     m->uploaded >= t->flush_through && is_checkpointed(t);
    t->escort.version = m->version;
    if (has_ended || tier_is_time(t, t->escort.until))
        end_flush(t);
}

void tier_upload_now(struct tier *t)
{
    if (t == NULL || t->flushes || t->escort.runs || (!t->view.leads && !t->view.replicated) ||
        !t->settings.on || tier_is_recovering(t))
        return;
    t->flushes = t->view.leads;
    t->escort = (struct tier_escort){.runs = !t->flushes, .version = t->manifest.version};
    t->flush_through = local_state(t).last;
    atomic_fetch_add(t->flushes ? &t->service->flushes : &t->service->escorts, 1);
    t->options.wake(t->options.hooks.ctx);
}

static void check_flush_done(struct tier *t)
{
    bool is_uploaded = t->manifest.uploaded >= t->flush_through || tier_pending_bytes(t) == 0;
    bool fails = !tier_is_writer(t) || t->troubles[TIER_CLAIMING].backoff.failures > 1 ||
                 t->troubles[TIER_UPLOADING].backoff.failures > 1 ||
                 (!t->manifest.modern && t->troubles[TIER_SHARING].backoff.failures > 1);
    if (fails && !is_uploaded)
        tier_log(t, 2, "stops with %llu bytes that are not in its tier",
                 (unsigned long long)tier_pending_bytes(t));
    if (fails || (is_uploaded && is_checkpointed(t)))
        end_flush(t);
    tier_turn_in(t, SLOT_RETRY_NS);
}

void tier_step_down(struct tier *t)
{
    end_flush(t);
    upload_abandon(t);
    tier_recall_abandon(t);
    frozen_drop(&t->leading.frozen);
    t->view.leads = false;
    t->leading = (struct tier_leading){0};
    t->troubles[TIER_CLAIMING].backoff = t->troubles[TIER_UPLOADING].backoff =
        t->troubles[TIER_DELETING].backoff = t->troubles[TIER_INSPECTING].backoff = (struct backoff){0};
}

int64_t tier_turn(struct tier *t, const struct tier_view *view)
{
    tier_review_recall(t, view->leads);
    t->view = *view;
    t->due = t->recall_waits ? view->now + RECALL_RETRY_NS : TIER_NEVER;
    if (view->leads)
        tier_time_out_first_bucket_check(t);
    if (t->saving.rolled_back)
        return view->now + NS_PER_SECOND;
    if (!view->busy) {
        tier_drop_evicted(t);
        tier_compare_turn(t);
    }
    probe_turn(t);
    if (t->flushes)
        check_flush_done(t);
    if (t->escort.runs)
        check_follower_stop_wait(t);
    if (view->leads && !view->busy && !t->held)
        tier_lead(t);
    tier_members_turn(t);
    tier_fetch_turn(t);
    tier_save_turn(t);
    set_tier_flag_in_meta_inf(t);
    if (t->queued != NULL)
        submit_queued(t);
    return t->due;
}

/* ---- state ---- */

bool tier_limits_are_local(const struct tier *t)
{
    return t->limits_are_local;
}

bool tier_is_recovering(const struct tier *t)
{
    return t->manifest.version == 0 && t->settings.origin.checkpoint.version != 0;
}

bool tier_store_is_recovering(struct store *s)
{
    return s->ops == &tier_store_ops && tier_is_recovering(tier_of(s));
}

bool tier_is_borrowed(const struct tier *t)
{
    return tier_is_recovering(t) || t->manifest.borrowed > 0;
}

bool tier_store_is_folded(struct store *s)
{
    return s->ops == &tier_store_ops && tier_of(s)->manifest.folding.segments > 0;
}

bool tier_is_stalled(const struct tier *t)
{
    return t->stalled;
}

void tier_hold_reads(struct tier *t, bool hold)
{
    bool released = t->held && !hold;
    t->held = hold;
    if (!released)
        return;
    tier_find_local_gaps(t);
    t->options.hooks.ready(t->options.hooks.ctx);
}

uint64_t tier_first_local(const struct tier *t)
{
    return t->manifest.evicted + 1;
}

/* Only the leader knows whether the checkpoint has the latest removals and configuration. */
static bool is_checkpointed(const struct tier *t)
{
    const struct manifest *m = &t->manifest;
    return m->checkpoint.version != 0 && m->checkpoint_of >= m->reshaped &&
           (!t->view.leads || (t->leading.checkpointed == t->changes && t->leading.upload == NULL &&
                               !tier_has_unnoted_last(t)));
}

static bool has_segment_awaiting_recount(const struct tier *t)
{
    const struct tier_segment *s = NULL;
    for (size_t i = 0; t->manifest.stale_count > 0 && (s = remote_at(t, i)) != NULL && !s->stale;)
        i++;
    return s != NULL;
}

static bool is_subject_count_extrapolated(const struct manifest *m)
{
    return m->folding.shift > 0 && m->folding.segments > 0 && m->remote_msgs > 0;
}

bool tier_is_recounting_messages(struct tier *t)
{
    enum { STALE_AWAITED = 16 }; /* A recount of more segments would outlast a request's timeout. */
    return t->manifest.stale_count <= STALE_AWAITED && has_segment_awaiting_recount(t) &&
           !t->saving.rolled_back && t->troubles[TIER_READING].backoff.failures == 0 &&
           !tier_store_is_unavailable(tier_store(t));
}

void tier_status(struct tier *t, struct tier_status *out)
{
    const struct manifest *m = &t->manifest;
    bool waits = t->leading.waiting_seq > m->uploaded;
    *out = (struct tier_status){.state = tier_is_recovering(t)                ? "recovering"
                                         : t->settings.on && !t->recall_waits ? "on"
                                         : m->count > 0                       ? "recalling"
                                                                              : "off",
                                .prefix = m->prefix,
                                .borrowed = m->borrowed > 0 && m->standing == TIER_WRITER,
                                .read_only = !tier_is_writer(t) || t->leading.refused,
                                .is_estimate =
                                    has_segment_awaiting_recount(t) || is_subject_count_extrapolated(m),
                                .version = m->version,
                                .recoveries = m->recoveries,
                                .segments = m->count,
                                .manifest_bytes = manifest_size(m),
                                .garbage = m->garbage_count,
                                .local_bytes = local_state(t).bytes,
                                .remote_bytes = m->remote_bytes,
                                .remote_msgs = m->remote_msgs,
                                .uploaded = m->uploaded,
                                .checkpointed = is_checkpointed(t),
                                .pending_bytes = t->settings.on ? tier_pending_bytes(t) : 0,
                                .lag = waits ? env_mono_ns(t->service->env) - t->leading.waiting_since : 0,
                                .cache_hits = t->cache_hits,
                                .cache_misses = t->cache_misses,
                                .errors = t->errors};
    for (size_t i = 0; i < m->count; i++)
        out->object_bytes +=
            (uint64_t)m->segments[i]->layout.index_at + m->segments[i]->layout.index_len + SEGMENT_TRAILER;
    for (size_t i = 0; i < m->garbage_count; i++)
        out->retained +=
            m->garbage[i].deletions == 0 && (t->settings.reclaim == 0 || tier_reclaims(t, &m->garbage[i]));
    if (t->recall_waits)
        out->error = tier_recall_obstacle(t);
    if (out->borrowed)
        out->error = "was recovered, and deletes nothing from its tier until you run `midge tier take-over`";
    if (manifest_size(m) > MANIFEST_SIZE_MAX / 10 * 8)
        out->error = "has a tier whose manifest is nearly full";
    if (!out->read_only && out->lag - LAG_TOLERATED > t->settings.upload_interval)
        out->error = "is behind with its uploads to the tier";
    if (tier_standing_problem(t) != NULL)
        out->error = tier_standing_problem(t);
    struct tier_service_stats service;
    tier_service_stats(t->service, &service);
    if (!service.configured && m->remote_msgs > 0)
        out->error = "cannot read from its tier: the server's configuration has no tier";
    /* The configuration may drop the tier once it is off. Only the log then mentions the objects that remain.
     */
    bool has_left = !service.configured && !t->settings.on && m->count == 0;
    for (size_t i = TIER_ACTIVITIES; i-- > 0;) {
        if (t->troubles[i].backoff.failures > 0 && (!has_left || i == TIER_SAVING))
            out->error = t->troubles[i].error.text;
    }
    if (tier_find_awaited_lost_segment(t) != NULL)
        out->error = tier_format_lost_object_error(t, tier_find_awaited_lost_segment(t));
    if (t->leading.is_outdated && t->leading.seizing_since == 0)
        out->error = TIER_OUTDATED_TEXT;
    if (t->leading.seizing_since != 0 && t->inspecting && t->troubles[TIER_INSPECTING].backoff.failures == 0)
        out->error = TIER_INSPECTING_TEXT;
}
