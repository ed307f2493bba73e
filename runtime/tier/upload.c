/* One upload of the leader:
 *
 *     gathering -> encoding -> announcing -> putting -> recording
 *
 * The object is written only after TIER_BEGIN has named it durably, so no crash leaves an object that no
 * record knows. A failed put is retried with the same key and bytes, unless that would block other work.
 *
 * Many waiting messages go in a *wave* of segments, which one TIER_BEGIN names. They are gathered and
 * recorded in order, and put in parallel. */
#include "base/crc32c.h"
#include "base/must.h"
#include "store/format/crypt.h"
#include "tier/tier_private.h"

#define REWRITE_RETRY_NS \
    (30 * NS_PER_SECOND) /* The pause after a rewrite that could not read its segments. */
#define UPLOAD_RETRY_NS (100 * TIER_MS)
/* A wave starts no further upload after this time, so that a slow network does not delay checkpoints. */
#define WAVE_DURATION_MAX (30 * NS_PER_SECOND)

enum {
    BATCH = 128,
    STEP_BYTES = 4 << 20,
    IN_FLIGHT_MAX = 3,
    SMALL_BYTES = 2 << 20,
    KEPT_PER_GRACE_PERIOD = 24,
    KEPT_MAX = 64,
    KEPT_BYTES = 4 << 20, /* The bytes by which the kept checkpoints may exceed the size of the stream. */
    LARGE_KEPT_PER_GRACE_PERIOD = 288,
};

enum upload_stage { GATHERING, ENCODING, ANNOUNCING, PUTTING, RECORDING };

struct upload {
    struct tier_job job;
    /* The next upload of the same wave, or NULL. */
    struct upload *after;
    unsigned more; /* The most segments that this wave will upload after this one. */
    enum upload_stage stage;
    enum tier_record_kind kind; /* TIER_ADD, TIER_REPLACE or TIER_CHECKPOINT */
    atomic_bool abandoned;
    uint64_t nonce;
    char key[BUCKET_KEY_MAX];
    struct tier_object name;
    struct tier_claim claim;
    enum claim_verdict verdict;
    int64_t wave_began;
    uint64_t open_batch;
    /* This checkpoint is the stream's only attempt at a successor of the claim's newest checkpoint. */
    bool is_first_link;
    struct byte_buf object, fields; /* The object's bytes, and the fields of the manifest record for it. */
    struct byte_buf checkpoint;     /* The checkpoint before it is encoded into `object`. */

    struct store_range range;
    uint64_t next, size;
    bool repairs;          /* The upload replaces a lost object with the messages on the disk. */
    bool has_end;          /* The upload has gathered the stream's last message. */
    struct frozen *frozen; /* The manifest as it was when has_end was set, or NULL. */
    struct segment_builder builder;
    struct segment_index index; /* The segment's index, as read back from the bucket. */
};

static void upload_free(struct tier *t, struct upload *u)
{
    ledger_release(&t->service->uploads, (int64_t)u->size);
    segment_builder_free(&u->builder);
    buf_free(&u->claim.own);
    buf_free(&u->object);
    buf_free(&u->fields);
    buf_free(&u->checkpoint);
    index_free(&u->index);
    frozen_drop(&u->frozen);
    free(u);
}

/* Abandons the upload `u`, which may be NULL, and all later uploads of its wave. */
static void abandon_uploads_from(struct tier *t, struct upload *u)
{
    struct upload **link = &t->leading.upload, *before = NULL;
    for (; *link != u; link = &before->after)
        before = *link;
    *link = NULL;
    if (u != NULL && u->kind == TIER_CHECKPOINT && u->nonce != t->manifest.checkpoint.nonce) {
        t->leading.checkpointed = 0;
        t->leading.keep_at = 0;
    }
    if (before != NULL)
        before->more = 0;
    for (struct upload *after; u != NULL; u = after) {
        after = u->after;
        if (u->stage == ENCODING || u->stage == PUTTING)
            atomic_store(&u->abandoned, true);
        else
            upload_free(t, u);
    }
}

void upload_abandon(struct tier *t)
{
    abandon_uploads_from(t, t->leading.upload);
}

/* ---- jobs ---- */

static bool encode(struct tier_job *job)
{
    struct upload *u = (struct upload *)job;
    const struct tier_service *service = job->tier->service;
    if (u->kind == TIER_CHECKPOINT)
        tier_frame_write(&service->keys, service->env, buf_view(&u->checkpoint), &u->object);
    bool ok = u->kind == TIER_CHECKPOINT ? !u->checkpoint.failed && !u->object.failed && !u->fields.failed
                                         : segment_finish(&u->builder, &u->object, &u->fields);
    if (u->kind == TIER_ADD)
        buf_uv(&u->fields, u->open_batch);
    buf_free(&u->checkpoint);
    return (ok && !u->fields.failed) || bucket_fail(&job->error, "%s", store_rc_text(STORE_NO_MEMORY));
}

/* Reading the index back shows that the object is complete and that this server may read it. */
static bool read_back_index(struct tier_service *service, struct upload *u)
{
    const struct segment_layout *layout = &u->builder.layout;
    SCOPED_BUF bytes = {0};
    index_free(&u->index);
    return disk_cache_fill(service, u->key, u->nonce, segment_index_part(layout), &bytes, &u->job.error) &&
           (segment_open_index(layout, &bytes, &u->index) ||
            bucket_fail(&u->job.error, "%s cannot be decoded", u->key));
}

/* Verifies the checkpoint's object and links it to the claim. An object store can reply to a put with status
 * 200 and an error, so the end of the object is read back. */
static bool link_checkpoint(struct tier_service *service, struct upload *u)
{
    struct bucket_error *e = &u->job.error, ignored;
    SCOPED_BUF back = {0};
    size_t from = u->object.len - (size_t)min_u64(u->object.len, DISK_PAGE);
    bool ok = service_get(service, u->key, from, DISK_PAGE, &back, e) &&
              (slice_eq(buf_view(&back), slice_from(buf_view(&u->object), from)) ||
               bucket_fail(e, "%s was not stored whole", u->key));
    u->verdict = ok ? claim_link(service, &u->claim, u->name, e) : CLAIM_UNKNOWN;
    if (u->verdict == CLAIM_OVERTAKEN) /* The unlinked checkpoint would look like a second history. */
        (void)service_remove(service, u->key, &ignored);
    return u->verdict == CLAIM_HOLDS;
}

static bool put(struct tier_job *job)
{
    struct upload *u = (struct upload *)job;
    struct tier_service *service = job->tier->service;
    u->verdict = atomic_load(&u->abandoned) ? CLAIM_UNKNOWN : claim_prove(service, &u->claim, &job->error);
    if (u->verdict != CLAIM_HOLDS || !service_put(service, u->key, buf_view(&u->object), &job->error))
        return false;
    if (u->kind == TIER_CHECKPOINT)
        return !atomic_load(&u->abandoned) && link_checkpoint(service, u);
    /* Delete an abandoned object here, because the next leader or the stream's deletion may have cleaned up
     * before the put. */
    return atomic_load(&u->abandoned) ? service_remove(service, u->key, &job->error)
                                      : read_back_index(service, u);
}

/* Returns whether a segment whose put has failed should make way for a checkpoint or for other streams. */
static bool should_abandon_failed_put(struct tier *t, const struct upload *u)
{
    return u->kind != TIER_CHECKPOINT && t->troubles[TIER_UPLOADING].backoff.failures > 1 &&
           (t->view.now < atomic_load(&t->service->crowded_until) || u->kind == TIER_REPLACE ||
            t->leading.checkpointed != t->changes);
}

static void job_done(struct tier_job *job)
{
    struct upload *u = (struct upload *)job;
    struct tier *t = job->tier;
    bool was_put = u->stage == PUTTING;
    if (atomic_load(&u->abandoned)) {
        upload_free(t, u);
        return;
    }
    u->stage = was_put && job->ok ? RECORDING : ANNOUNCING;
    if (was_put && tier_handle_refused_claim(t, u->verdict))
        return;
    if (was_put && u->kind == TIER_CHECKPOINT && job->ok)
        tier_note_link(t, &u->claim);
    if (was_put && u->kind == TIER_CHECKPOINT)
        t->leading.checkpoint_is_stuck = !job->ok && job->error.full;
    if (was_put && u->kind == TIER_CHECKPOINT && job->ok && t->leading.checkpointed == t->changes)
        t->leading.has_lower_limit = false;
    /* Drop the manifest's frozen clone, because segments that it names may now be deleted early. */
    if (t->leading.checkpoint_is_stuck)
        frozen_drop(&t->leading.frozen);
    if (was_put || !job->ok)
        tier_record_outcome(t, TIER_UPLOADING, job->ok ? NULL : job->error.text);
    if (u->stage == RECORDING)
        service_return_buffer(t->service, &u->object);
    if (!job->ok && (!was_put || should_abandon_failed_put(t, u))) {
        t->leading.checkpointed = 0;
        t->leading.rewrite_at = t->view.now + REWRITE_RETRY_NS / 4;
        abandon_uploads_from(t, u);
    }
}

static void start_job(struct tier *t, struct upload *u, enum upload_stage stage)
{
    u->stage = stage;
    u->verdict = CLAIM_UNKNOWN;
    u->job = (struct tier_job){.work = stage == ENCODING ? encode : put, .done = job_done};
    tier_start_job(t, &u->job, false);
}

/* ---- starting ---- */

static struct upload *upload_new(struct tier *t, enum tier_record_kind kind, uint64_t size)
{
    struct ledger *room = &t->service->uploads;
    if (size <= SMALL_BYTES && (size == 0 || ledger_used(room) < ledger_limit(room) + SEGMENT_BYTES / 2)) {
        ledger_take(room, (int64_t)size); /* A small upload need not wait for the backlogs of others. */
    } else if (!ledger_reserve(room, (int64_t)size)) {
        atomic_store(&t->service->crowded_until, t->view.now + NS_PER_SECOND);
        tier_turn_in(t, UPLOAD_RETRY_NS);
        return NULL;
    }
    struct upload *u = must_calloc(1, sizeof *u);
    u->kind = kind;
    u->size = size;
    u->wave_began = t->view.now;
    env_random(t->service->env, &u->nonce, sizeof u->nonce);
    return u;
}

static struct upload *segment_upload_new(struct tier *t, struct store_range range, uint64_t bytes,
                                         unsigned more)
{
    struct upload *u = upload_new(t, range.first > t->manifest.uploaded ? TIER_ADD : TIER_REPLACE,
                                  min_u64(bytes, SEGMENT_PART_MAX));
    if (u == NULL)
        return NULL;
    struct segment_builder *b = &u->builder;
    u->repairs = u->kind == TIER_REPLACE && tier_can_repair(t, manifest_find(&t->manifest, range.first));
    u->more = more;
    u->range = range;
    u->next = range.first;
    *b = (struct segment_builder){.account = t->options.account, .stream = t->options.stream};
    service_begin_segment(t->service, b, u->size, t->settings.compress);
    tier_turn_in(t, 0);
    return u;
}

void upload_start_segment(struct tier *t, struct store_range range, uint64_t bytes, unsigned more)
{
    assert(t->leading.upload == NULL && more < TIER_WAVE_MAX);
    t->leading.upload = segment_upload_new(t, range, bytes, more);
}

/* Returns the sequence before the first message that waits for its upload, or else the stream's last one. The
 * segments have all live messages up to there, so a recovery can continue after it. */
static uint64_t last_seq_covered_by_segments(struct tier *t, const struct manifest *m)
{
    struct store_msg next;
    if (m != &t->manifest || !m->modern || !t->settings.on || t->view.visible <= m->uploaded)
        return m->uploaded;
    enum store_rc rc = store_next(t->local, STORE_ALL, m->uploaded + 1, &next, NULL);
    return rc == STORE_EOF  ? t->view.visible
           : rc == STORE_OK ? min_u64(next.seq - 1, t->view.visible)
                            : m->uploaded;
}

/* Returns a checksum of what a recovery needs, and of the key that would open it. */
static uint32_t digest_of(struct tier *t, struct manifest *m, slice config)
{
    SCOPED_BUF all = {0};
    uint8_t key[32] = {0};
    if (t->service->keys.key.len > 0)
        crypt_kek(t->service->keys.key, SLICE_EMPTY, SLICE_LIT("checkpoint digest"), key);
    buf_bytes(&all, key, sizeof key);
    buf_counted(&all, t->options.account);
    buf_slice(&all, config);
    manifest_encode_segments(m, &all);
    uint64_t last = last_seq_covered_by_segments(t, m);
    if (last > m->uploaded)
        buf_uv(&all, last);
    uint32_t digest = crc32c(buf_view(&all)) + fold_digest(m);
    return digest;
}

bool upload_is_up_to_date(struct tier *t)
{
    SCOPED_BUF config = {0};
    t->options.put_config(t->options.hooks.ctx, &config);
    return digest_of(t, &t->manifest, buf_view(&config)) == t->manifest.checkpoint_digest;
}

/* Proposes the TIER_BEGIN record, which names the upload's object before the object is written. */
static void announce(struct tier *t, const struct upload *u)
{
    char prefix[TIER_PREFIX_MAX];
    uint64_t id;
    env_random(t->service->env, &id, sizeof id);
    tier_prefix(t->options.account, t->options.stream, id, prefix);
    struct byte_buf record = tier_record_begin(&t->manifest, TIER_BEGIN);
    buf_counted(&record, slice_str(t->manifest.version == 0 ? prefix : t->manifest.prefix));
    buf_u64(&record, u->nonce);
    buf_u8(&record, u->kind == TIER_CHECKPOINT);
    buf_uv(&record, u->more);
    buf_u8(&record, true);
    tier_propose(t, &record);
}

static uint64_t first_uploaded(const struct manifest *m)
{
    size_t i = 0;
    while (i < m->count && m->segments[i]->msgs == 0)
        i++;
    return i < m->count ? m->segments[i]->oldest : m->uploaded + 1;
}

/* Returns whether the present checkpoint should outlast its successor, which describes `next`, by the grace
 * period. That holds for one in each 24th of the period, and for the last one before:
 *
 * - a new leader, or a large loss of messages;
 * - a limit removes a message that no kept checkpoint has;
 * - a client's removal or update. Once the checkpoints outweigh the stream, a series of those keeps only a
 *   few. */
static bool should_keep_previous_checkpoint(struct tier *t, const struct manifest *next)
{
    const struct manifest *m = &t->manifest;
    struct tier_leading *l = &t->leading;
    int64_t now = t->view.now, grace = atomic_load(&t->service->grace);
    uint64_t kept = 0;
    for (size_t i = 0; i < m->garbage_count; i++)
        kept += m->garbage[i].object.is_checkpoint && !m->garbage[i].urgent && m->garbage[i].deletions == 0;
    bool for_request = l->checkpoint_requests != t->requests && kept < KEPT_MAX &&
                       (kept * manifest_size(m) < m->bytes + KEPT_BYTES || now >= l->keep_large_at);
    bool for_limit = l->checkpoint_last > l->kept_through && first_uploaded(next) > l->kept_through + 1;
    bool for_loss = for_limit || next->msgs < l->checkpoint_msgs - l->checkpoint_msgs / 10;
    bool keeps = now >= l->keep_at || for_request || (for_loss && kept < UINT64_C(4) * KEPT_MAX);
    if (keeps) {
        l->keep_at = now + grace / KEPT_PER_GRACE_PERIOD;
        l->kept_through = l->checkpoint_last;
    }
    if (for_request)
        l->keep_large_at = now + grace / LARGE_KEPT_PER_GRACE_PERIOD;
    l->checkpoint_msgs = next->msgs;
    l->checkpoint_last = next->uploaded;
    l->checkpoint_requests = t->requests;
    return keeps;
}

/* The checkpoint's copy of the manifest also covers the removed messages after its last segment. Replicas of
 * earlier releases know no record that could raise `uploaded` in the manifest itself. */
static void encode_checkpoint(struct tier *t, struct manifest *m, slice config, struct byte_buf *out)
{
    const uint64_t uploaded = m->uploaded, open_batch = m->open_batch,
                   last = last_seq_covered_by_segments(t, m);
    const int64_t uploaded_ts = m->uploaded_ts;
    SCOPED_BUF facts = {0};
    if (last > uploaded && (open_batch == 0 || last == local_state(t).last)) {
        m->uploaded = last;
        m->uploaded_ts = last == local_state(t).last ? local_state(t).last_ts : uploaded_ts;
        m->open_batch = 0;
    }
    t->options.put_facts(t->options.hooks.ctx, m->uploaded - m->open_batch, &facts);
    const struct checkpoint c = {t->options.account, t->options.stream, config, .time = t->view.wall,
                                 .facts = buf_view(&facts)};
    checkpoint_encode(&c, m, out);
    out->failed |= facts.failed;
    m->uploaded = uploaded;
    m->uploaded_ts = uploaded_ts;
    m->open_batch = open_batch;
}

void upload_start_checkpoint(struct tier *t, bool always)
{
    struct frozen *frozen = t->leading.frozen;
    struct manifest *m = frozen != NULL ? &frozen->manifest : &t->manifest;
    SCOPED_BUF config = {0};
    t->options.put_config(t->options.hooks.ctx, &config);
    uint32_t digest = digest_of(t, m, buf_view(&config));
    bool needed = always || digest != t->manifest.checkpoint_digest;
    assert(t->leading.upload == NULL);
    struct upload *u = t->leading.upload = needed ? upload_new(t, TIER_CHECKPOINT, 0) : NULL;
    t->leading.checkpoint_at = t->view.now;
    if (u != NULL || !needed)
        t->leading.checkpointed = frozen != NULL ? 0 : t->changes;
    if (frozen != NULL)
        frozen->is_news = false;
    if (u != NULL) {
        if (frozen != NULL)
            frozen_take_lineage(frozen, &t->manifest);
        encode_checkpoint(t, m, buf_view(&config), &u->checkpoint);
        u->checkpoint.failed |= config.failed;
        buf_uv(&u->fields, frozen != NULL ? frozen->of : m->version);
        buf_u32(&u->fields, digest);
        buf_sv(&u->fields, tier_read_grace_period_clock(t) | 1);
        buf_u8(&u->fields, should_keep_previous_checkpoint(t, m));
        start_job(t, u, ENCODING);
    }
}

/* ---- gathering ---- */

/* gather_local and gather_uploaded add some messages to the segment, and return STORE_EOF when it is
 * complete. With a torn manifest gather_local also takes messages that are not committed yet, and the put
 * waits for their commit. */
static enum store_rc gather_local(struct tier *t, struct upload *u)
{
    struct store_msg batch[BATCH];
    size_t count = 0;
    enum store_rc rc = store_batch(t->local, STORE_ALL, u->next, batch, BATCH, &count, &u->next);
    for (size_t i = 0; i < count; i++) {
        if ((batch[i].seq > u->range.last && !tier_may_be_torn(t)) || segment_is_full(&u->builder, u->size)) {
            u->open_batch = segment_open_batch(&u->builder, &batch[i]);
            return STORE_EOF;
        }
        segment_add(&u->builder, &batch[i]);
    }
    u->has_end = rc == STORE_EOF;
    return rc;
}

/* A rewrite reads the bucket even if the disk has a copy, so that damage to the disk cannot spread. Only a
 * lost object is an exception. */
static enum store_rc next_uploaded(struct tier *t, const struct upload *u, struct store_msg *m)
{
    struct tier_hit hit;
    if (u->repairs && u->range.first > t->manifest.evicted) {
        enum store_rc rc = store_next(t->local, STORE_ALL, u->next, m, NULL);
        return rc == STORE_OK && m->seq > u->range.last ? STORE_EOF : rc;
    }
    enum store_rc rc = tier_find_first(t, STORE_ALL, (struct store_range){u->next, u->range.last}, &hit);
    return rc == STORE_OK ? tier_want_message(t, hit.segment, hit.entry, &STORE_ALL, m) : rc;
}

static enum store_rc gather_uploaded(struct tier *t, struct upload *u)
{
    struct store_msg m;
    enum store_rc rc = next_uploaded(t, u, &m);
    if (rc != STORE_OK)
        return rc;
    if (u->builder.bytes >= u->size || u->builder.msgs == SEGMENT_MSGS_MAX)
        return STORE_CORRUPT; /* The objects have more than the manifest counts. */
    segment_add(&u->builder, &m);
    u->next = m.seq + 1;
    return STORE_OK;
}

static void gather(struct tier *t, struct upload *u)
{
    struct segment_builder *b = &u->builder;
    enum store_rc rc = STORE_OK;
    t->stalled = false;
    for (uint64_t end = b->bytes + STEP_BYTES; rc == STORE_OK && b->bytes < end;)
        rc = u->kind == TIER_ADD ? gather_local(t, u) : gather_uploaded(t, u);
    if (rc == STORE_OK)
        tier_turn_in(t, TIER_MS);
    if (rc == STORE_OK || (rc == STORE_AGAIN && !t->stalled))
        return;
    if (rc == STORE_EOF && b->msgs > 0) {
        t->leading.full_size = u->kind == TIER_ADD && segment_is_full(b, UINT64_MAX) ? b->bytes : 0;
        if (u->kind == TIER_ADD)
            buf_sv(&u->fields, b->last_ts);
        else
            b->range = u->range;
        if (u->has_end && tier_may_be_torn(t))
            u->frozen = frozen_new(&t->manifest);
        start_job(t, u, ENCODING);
        return;
    }
    if (rc != STORE_EOF && rc != STORE_AGAIN)
        tier_record_outcome(t, TIER_UPLOADING, store_rc_text(rc));
    if (u->kind == TIER_REPLACE) {
        t->leading.rewrite_at = t->view.now + (rc == STORE_EOF ? NS_PER_SECOND : REWRITE_RETRY_NS);
        t->leading.review_from = u->range.last + 1;
    }
    t->leading.waiting_seq = 0;
    abandon_uploads_from(t, u);
}

/* ---- steps ---- */

static bool is_pending(const struct tier *t, const struct upload *u)
{
    const struct manifest *m = &t->manifest;
    return m->pending.version != 0 && u->nonce - m->pending.nonce <= m->pending_more;
}

static void put_when_announced(struct tier *t, struct upload *u)
{
    const struct manifest *m = &t->manifest;
    if (u->kind == TIER_ADD && u->builder.range.last > t->view.visible) {
        tier_turn_in(t, UPLOAD_RETRY_NS);
        return;
    }
    if (!is_pending(t, u) || t->saving.saved_version < m->pending.version ||
        !tier_is_time(t, t->troubles[TIER_UPLOADING].backoff.retry_at))
        return;
    u->name = (struct tier_object){m->pending.version, u->nonce, m->pending.is_checkpoint};
    tier_key(m->prefix, u->name, u->key);
    buf_free(&u->claim.own);
    u->claim = tier_claim(t);
    u->is_first_link = u->claim.own.len == 2 * sizeof(uint64_t);
    start_job(t, u, PUTTING);
}

/* Proposes the oldest upload's next record. A wave's TIER_BEGIN may precede its first segment's encoding. */
static void propose_next_upload_record(struct tier *t, const struct upload *u)
{
    const struct manifest *m = &t->manifest;
    if (!is_pending(t, u) && (u->stage == ANNOUNCING || u->more > 0) && tier_may_propose(t)) {
        announce(t, u);
    } else if (u->stage == RECORDING && m->confirmed == m->uploaded && tier_may_propose(t)) {
        struct byte_buf record = tier_record_begin(m, u->kind);
        assert(is_pending(t, u) && u->nonce == m->pending.nonce);
        buf_slice(&record, buf_view(&u->fields));
        tier_propose(t, &record);
    }
}

/* Starts the wave's next upload, unless that would leave no upload budget for another stream's segment. */
static void start_next_upload_of_wave(struct tier *t)
{
    struct ledger *room = &t->service->uploads;
    struct upload *last = t->leading.upload;
    unsigned count = 1;
    for (; last->after != NULL; last = last->after)
        count++;
    const struct store_range rest = {last->builder.range.last + 1, t->view.visible};
    if (last->more == 0 || last->frozen != NULL || last->stage == GATHERING || count == IN_FLIGHT_MAX ||
        rest.first > rest.last || t->troubles[TIER_UPLOADING].backoff.failures > 0 ||
        manifest_size(&t->manifest) >= MANIFEST_SIZE_MAX || t->flushes ||
        t->view.now - last->wave_began > WAVE_DURATION_MAX ||
        t->view.now < atomic_load(&t->service->crowded_until) ||
        ledger_used(room) + (int64_t)last->size + SEGMENT_BYTES > ledger_limit(room))
        return;
    last->after = segment_upload_new(t, rest, last->size, last->more - 1);
    if (last->after == NULL)
        return;
    last->after->nonce = last->nonce + 1;
    last->after->wave_began = last->wave_began;
}

void upload_step(struct tier *t)
{
    propose_next_upload_record(t, t->leading.upload);
    for (struct upload *u = t->leading.upload; u != NULL; u = u->after) {
        if (u->stage == GATHERING) {
            assert(u->after == NULL);
            gather(t, u); /* This call may free the upload. */
            break;
        }
        if (u->stage == ANNOUNCING)
            put_when_announced(t, u);
    }
    if (t->leading.upload != NULL)
        start_next_upload_of_wave(t);
}

/* Returns whether the manifest no longer expects `u` or a later upload of its wave. Either the manifest lists
 * the upload already, or another Raft entry has changed the manifest first. That happens if the entry was
 * proposed before the tier was switched off or on, but applied afterwards. */
static bool is_upload_obsolete(const struct tier *t, const struct upload *u)
{
    bool overtaken = u->kind == TIER_ADD && u->range.first != t->manifest.uploaded + 1;
    for (; u != NULL; u = u->after)
        overtaken |= u->stage >= PUTTING && !is_pending(t, u);
    return overtaken;
}

/* Adds the upload's segment to the frozen manifests. The manifest that an upload has frozen is complete once
 * it has that upload's segment. */
static void add_to_frozen(struct tier *t, struct upload *u)
{
    size_t budget = atomic_load(&t->service->subject_bytes);
    if (u->frozen != NULL) {
        frozen_drop(&t->leading.frozen);
        t->leading.frozen = u->frozen;
        u->frozen = NULL;
    }
    frozen_add(&t->leading.frozen, u->name, u->range.first, buf_view(&u->fields), budget);
    for (struct upload *later = u->after; later != NULL; later = later->after)
        frozen_add(&later->frozen, u->name, u->range.first, buf_view(&u->fields), budget);
}

void upload_check_recorded(struct tier *t)
{
    struct upload *u = t->leading.upload;
    if (u == NULL || !is_upload_obsolete(t, u))
        return;
    struct tier_segment *s =
        u->stage == RECORDING ? manifest_find(&t->manifest, u->builder.range.first) : NULL;
    if (u->kind == TIER_CHECKPOINT)
        t->leading.checkpoint_at = t->view.now;
    if (u->stage == RECORDING && tier_object_eq(u->name, t->manifest.checkpoint)) {
        t->leading.revives = false;
        if (u->is_first_link)
            t->leading.parent = u->claim.tip;
    }
    if (s == NULL || s->object.nonce != u->nonce) {
        upload_abandon(t);
        return;
    }
    if (u->kind == TIER_ADD)
        add_to_frozen(t, u);
    s->inspected_at = t->view.now;
    t->leading.upload = u->after;
    if (s->rows_size < SEGMENT_ROWS_SIZE / 16) /* A larger index would fill the memory during a backlog. */
        tier_take_index(t, s, &u->index);
    upload_free(t, u);
}
