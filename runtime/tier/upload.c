/* One upload of the leader:
 *
 *     gathering -> encoding -> announcing -> putting -> recording
 *
 * The object is written only after TIER_BEGIN has named it durably, so no crash leaves an object that no
 * record knows. A put that fails is repeated with the same key and bytes. */
#include "base/crc32c.h"
#include "store/format/crypt.h"
#include "tier/tier_private.h"

#define REWRITE_AGAIN (30 * TIER_SECOND) /* after a rewrite could not read its segments */
#define ROOM_AGAIN    (100 * TIER_MS)

enum { BATCH = 128, STEP_BYTES = 2 << 20 };

enum upload_stage { GATHERING, ENCODING, ANNOUNCING, PUTTING, RECORDING };

struct upload {
    struct tier_job job;
    enum upload_stage stage;
    enum tier_record_kind kind; /* TIER_ADD, TIER_REPLACE or TIER_CHECKPOINT */
    atomic_bool abandoned;
    uint64_t nonce;
    char key[BUCKET_KEY_MAX];
    struct tier_claim claim;
    struct byte_buf object, fields; /* of its record */
    struct byte_buf checkpoint;     /* before the encoding */

    struct store_range range;
    uint64_t next, size;
    struct segment_builder builder;
    struct segment_index index; /* as it was read back */
};

static void upload_free(struct tier *t, struct upload *u)
{
    ledger_release(&t->service->uploads, (int64_t)u->size);
    segment_builder_free(&u->builder);
    buf_free(&u->object);
    buf_free(&u->fields);
    buf_free(&u->checkpoint);
    index_free(&u->index);
    free(u);
}

void upload_abandon(struct tier *t)
{
    struct upload *u = t->leading.upload;
    t->leading.upload = NULL;
    if (u != NULL && (u->stage == ENCODING || u->stage == PUTTING))
        atomic_store(&u->abandoned, true);
    else if (u != NULL)
        upload_free(t, u);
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
    buf_free(&u->checkpoint);
    return ok || bucket_fail(&job->error, "%s", store_rc_text(STORE_NO_MEMORY));
}

/* Reading the index back shows that the object is complete and that this server may read it. */
static bool read_back(struct tier_service *service, struct upload *u)
{
    const struct segment_layout *layout = &u->builder.layout;
    struct byte_buf bytes = {0};
    index_free(&u->index);
    bool ok = disk_cache_fill(service, u->key, u->nonce, segment_index_part(layout), &bytes, &u->job.error) &&
              (segment_open_index(layout, &bytes, &u->index) ||
               bucket_fail(&u->job.error, "%s cannot be decoded", u->key));
    buf_free(&bytes);
    return ok;
}

static bool put(struct tier_job *job)
{
    struct upload *u = (struct upload *)job;
    struct tier_service *service = job->tier->service;
    bool ok = !atomic_load(&u->abandoned) && service_check_claim(service, &u->claim, &job->error) &&
              service_put(service, u->key, buf_view(&u->object), &job->error);
    if (ok &&
        atomic_load(&u->abandoned)) /* The next leader, or the stream's deletion, may have been faster. */
        return service_remove(service, u->key, &job->error);
    return ok && (u->kind == TIER_CHECKPOINT || read_back(service, u));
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
    if (was_put || !job->ok)
        tier_note(t, TIER_UPLOADING, job->ok ? NULL : job->error.text);
    if (u->stage == RECORDING)
        buf_free(&u->object);
    if (!was_put && !job->ok) {
        t->leading.checkpointed = 0;
        upload_abandon(t);
    }
}

static void start_job(struct tier *t, struct upload *u, enum upload_stage stage)
{
    u->stage = stage;
    u->job = (struct tier_job){.work = stage == ENCODING ? encode : put, .done = job_done};
    tier_start_job(t, &u->job, false);
}

/* ---- starting ---- */

static struct upload *upload_new(struct tier *t, enum tier_record_kind kind, uint64_t size)
{
    assert(t->leading.upload == NULL);
    if (!ledger_reserve(&t->service->uploads, (int64_t)size)) {
        tier_turn_in(t, ROOM_AGAIN);
        return NULL;
    }
    struct upload *u = t->leading.upload = calloc(1, sizeof *u);
    if (u == NULL) {
        ledger_release(&t->service->uploads, (int64_t)size);
        tier_note(t, TIER_UPLOADING, store_rc_text(STORE_NO_MEMORY));
        return NULL;
    }
    u->kind = kind;
    u->size = size;
    env_random(t->service->env, &u->nonce, sizeof u->nonce);
    return u;
}

void upload_start_segment(struct tier *t, struct store_range range, uint64_t bytes)
{
    const struct store_keys *keys = &t->service->keys;
    struct upload *u = upload_new(t, range.first > t->manifest.uploaded ? TIER_ADD : TIER_REPLACE,
                                  min_u64(bytes, SEGMENT_PART_MAX));
    if (u == NULL)
        return;
    struct segment_builder *b = &u->builder;
    u->range = range;
    u->next = range.first;
    *b = (struct segment_builder){
        .account = t->options.account, .stream = t->options.stream, .hash_seed = t->manifest.subjects.seed};
    (void)buf_room(&b->bodies, (size_t)(u->size + u->size / 16)); /* segment_finish reports a failure. */
    b->layout.flags = t->settings.compress ? SEGMENT_COMPRESSED : 0;
    if (keys->key.len > 0) {
        b->layout.flags |= keys->cipher == STORE_CIPHER_AES ? SEGMENT_SEALED | SEGMENT_AES : SEGMENT_SEALED;
        env_random(t->service->env, b->layout.key, sizeof b->layout.key);
    }
    tier_turn_in(t, 0);
}

/* Returns a checksum of what a recovery needs, and of the key that would open it. */
static uint32_t digest_of(struct tier *t, slice config)
{
    struct byte_buf all = {0};
    uint8_t key[32] = {0};
    if (t->service->keys.key.len > 0)
        crypt_kek(t->service->keys.key, SLICE_EMPTY, SLICE_LIT("checkpoint digest"), key);
    buf_bytes(&all, key, sizeof key);
    buf_slice(&all, config);
    manifest_encode_segments(&t->manifest, &all);
    uint32_t digest = crc32c(buf_view(&all));
    buf_free(&all);
    return digest;
}

static void announce(struct tier *t, uint64_t nonce, bool is_checkpoint)
{
    char prefix[TIER_PREFIX_MAX];
    uint64_t id;
    env_random(t->service->env, &id, sizeof id);
    tier_prefix(t->options.account, t->options.stream, id, prefix);
    struct byte_buf record = tier_record_begin(&t->manifest, TIER_BEGIN);
    buf_counted(&record, slice_str(t->manifest.version == 0 ? prefix : t->manifest.prefix));
    buf_u64(&record, nonce);
    buf_u8(&record, is_checkpoint);
    tier_propose(t, &record);
}

void upload_start_checkpoint(struct tier *t, bool always)
{
    struct manifest *m = &t->manifest;
    struct byte_buf config = {0};
    t->options.put_config(t->options.hooks.ctx, &config);
    uint32_t digest = digest_of(t, buf_view(&config));
    bool needed = always || digest != m->checkpoint_digest;
    struct upload *u = needed ? upload_new(t, TIER_CHECKPOINT, 0) : NULL;
    t->leading.checkpoint_at = t->view.now;
    if (u != NULL || !needed)
        t->leading.checkpointed = t->changes;
    if (u != NULL) {
        const struct checkpoint c = {t->options.account, t->options.stream, buf_view(&config),
                                     .time = t->view.wall};
        checkpoint_encode(&c, m, &u->checkpoint);
        u->checkpoint.failed |= config.failed;
        buf_uv(&u->fields, m->version);
        buf_u32(&u->fields, digest);
        start_job(t, u, ENCODING);
    }
    buf_free(&config);
}

/* ---- gathering ---- */

/* Both functions add some messages, and return STORE_EOF when the segment is complete. */
static enum store_rc gather_local(struct tier *t, struct upload *u)
{
    struct store_msg batch[BATCH];
    size_t count = 0;
    enum store_rc rc = store_batch(t->local, STORE_ALL, u->next, batch, BATCH, &count, &u->next);
    for (size_t i = 0; i < count; i++) {
        if (batch[i].seq > u->range.last || u->builder.bytes >= u->size ||
            u->builder.msgs == SEGMENT_MSGS_MAX)
            return STORE_EOF;
        segment_add(&u->builder, &batch[i]);
    }
    return rc;
}

/* A rewrite reads the bucket even if the disk has a copy, so that damage to the disk cannot spread. */
static enum store_rc gather_uploaded(struct tier *t, struct upload *u)
{
    struct tier_hit hit;
    struct store_msg m;
    enum store_rc rc = tier_find_first(t, STORE_ALL, (struct store_range){u->next, u->range.last}, &hit);
    if (rc == STORE_OK)
        rc = tier_want_message(t, hit.segment, hit.entry, &STORE_ALL, &m);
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
        if (u->kind == TIER_ADD)
            buf_sv(&u->fields, b->last_ts);
        else
            b->range = u->range;
        start_job(t, u, ENCODING);
        return;
    }
    if (rc != STORE_EOF && rc != STORE_AGAIN)
        tier_note(t, TIER_UPLOADING, store_rc_text(rc));
    if (u->kind == TIER_REPLACE)
        t->leading.rewrite_at = t->view.now + (rc == STORE_EOF ? TIER_SECOND : REWRITE_AGAIN);
    t->leading.waiting_seq = 0;
    upload_abandon(t);
}

/* ---- steps ---- */

static bool is_pending(const struct tier *t, const struct upload *u)
{
    return t->manifest.pending.version != 0 && t->manifest.pending.nonce == u->nonce;
}

static void put_when_announced(struct tier *t, struct upload *u)
{
    const struct manifest *m = &t->manifest;
    if (!is_pending(t, u)) {
        if (tier_may_propose(t))
            announce(t, u->nonce, u->kind == TIER_CHECKPOINT);
    } else if (t->saving.saved_version >= m->pending.version &&
               tier_is_time(t, t->troubles[TIER_UPLOADING].backoff.retry_at)) {
        tier_key(m->prefix, m->pending, u->key);
        u->claim = tier_claim_of(m);
        start_job(t, u, PUTTING);
    }
}

void upload_step(struct tier *t)
{
    struct upload *u = t->leading.upload;
    if (u->stage == GATHERING) {
        gather(t, u);
    } else if (u->stage == ANNOUNCING) {
        put_when_announced(t, u);
    } else if (u->stage == RECORDING && tier_may_propose(t)) {
        struct byte_buf record = tier_record_begin(&t->manifest, u->kind);
        assert(is_pending(t, u));
        buf_slice(&record, buf_view(&u->fields));
        tier_propose(t, &record);
    }
}

void upload_check_recorded(struct tier *t)
{
    struct upload *u = t->leading.upload;
    if (u == NULL)
        return;
    const struct manifest *m = &t->manifest;
    /* A record from before the tier was turned off or on may have overtaken the upload. */
    bool overtaken = u->kind == TIER_ADD && u->range.first != m->uploaded + 1;
    if (!overtaken && (u->stage < PUTTING || is_pending(t, u)))
        return;
    struct tier_segment *s = u->stage == RECORDING ? manifest_find(m, u->builder.range.first) : NULL;
    if (s != NULL && s->object.nonce == u->nonce)
        tier_take_index(t, s, &u->index);
    if (u->kind == TIER_CHECKPOINT)
        t->leading.checkpoint_at = t->view.now;
    upload_abandon(t);
}
