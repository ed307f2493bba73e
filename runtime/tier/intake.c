#include "tier/intake.h"

#include "base/must.h"
#include "store/files.h"
#include "tier/tier_private.h"

/* Segments are small, because the restoring client waits only a few seconds for the reply to the chunk that
 * completes one, and that reply follows the upload. */
enum { INTAKE_BYTES = 8 << 20, ATTEMPTS = 3 };

struct intake {
    struct restore_outlet outlet;
    struct tier_service *service;
    slice account, stream;
    const char *dir;
    bool compress;
    struct manifest manifest;
    struct segment_builder builder;
    struct bucket_error error;
};

/* Reserves the names of the next objects, and records them in a local note from which the reaper deletes them
 * if the restore fails. */
static enum store_rc announce_next_objects(struct intake *in)
{
    struct manifest *m = &in->manifest;
    m->pending = (struct tier_object){.version = ++m->version};
    m->pending_more = TIER_WAVE_MAX - 1;
    env_random(in->service->env, &m->pending.nonce, sizeof m->pending.nonce);
    return reaper_note_intake(in->service, m, in->dir);
}

/* Reading the index back shows that the object is complete. */
static enum store_rc put_segment_object(struct intake *in, slice object)
{
    char key[BUCKET_KEY_MAX];
    bool ok = false;
    tier_key(in->manifest.prefix, in->manifest.pending, key);
    for (int attempt = 0; !ok && attempt < ATTEMPTS; attempt++) {
        SCOPED_BUF index = {0};
        ok = service_put(in->service, key, object, &in->error) &&
             disk_cache_fill(in->service, key, in->manifest.pending.nonce,
                             segment_index_part(&in->builder.layout), &index, &in->error);
    }
    if (!ok)
        log_wrn(in->service->log, "JetStream tier cannot take a restored stream: %s", in->error.text);
    return ok ? STORE_OK : STORE_UNAVAILABLE;
}

static enum store_rc upload_built_segment(struct intake *in)
{
    struct manifest *m = &in->manifest;
    struct byte_buf object = {0}, fields = {0};
    struct tier_segment *s;
    if (in->builder.msgs == 0)
        return STORE_OK;
    buf_sv(&fields, in->builder.last_ts);
    enum store_rc rc = m->pending.version == 0 ? announce_next_objects(in) : STORE_OK;
    if (rc == STORE_OK)
        rc = segment_finish(&in->builder, &object, &fields) ? put_segment_object(in, buf_view(&object))
                                                            : STORE_NO_MEMORY;
    if (rc == STORE_OK)
        rc = tier_record_apply(m, (struct tier_record){TIER_ADD, byte_reader_of(buf_view(&fields))});
    m->evicted = m->confirmed = m->uploaded;
    while (rc == STORE_OK && fold_next(m, atomic_load(&in->service->subject_bytes), &s) == STORE_OK)
        continue;
    service_return_buffer(in->service, &object);
    buf_free(&fields);
    segment_builder_free(&in->builder);
    in->builder = (struct segment_builder){0};
    return rc;
}

static enum store_rc take_message(struct restore_outlet *outlet, const struct store_msg *m)
{
    struct intake *in = (struct intake *)outlet;
    if (m->subject.len > STORE_SUBJECT_MAX ||
        record_size(m->subject.len, m->hdr.len, m->data.len) > STORE_RECORD_MAX)
        return STORE_TOO_LARGE;
    if (m->seq <= max_u64(in->builder.range.last, in->manifest.uploaded) || m->seq >= STORE_SEQUENCE_MAX)
        return STORE_BAD_SEQUENCE;
    if (in->builder.msgs == 0) {
        in->builder = (struct segment_builder){.account = in->account, .stream = in->stream};
        service_begin_segment(in->service, &in->builder, INTAKE_BYTES, in->compress);
    }
    segment_add(&in->builder, m);
    return segment_is_full(&in->builder, INTAKE_BYTES) ? upload_built_segment(in) : STORE_OK;
}

/* Removes a range of sequences from the uploaded segments. Their message counts stay upper bounds until the
 * stream has loaded their indexes. */
static enum store_rc remove_range(struct restore_outlet *outlet, uint64_t first, uint64_t last)
{
    struct intake *in = (struct intake *)outlet;
    struct manifest *m = &in->manifest;
    enum store_rc rc = last >= in->builder.range.first ? upload_built_segment(in) : STORE_OK;
    if (first <= 1) {
        (void)manifest_cut(m, SLICE_EMPTY, last + 1);
        return rc;
    }
    for (size_t i = manifest_position(m, first);
         rc == STORE_OK && i < m->count && m->segments[i]->first <= last; i++) {
        struct tier_segment *s = m->segments[i];
        const struct store_range gone = {max_u64(first, s->first), min_u64(last, s->last)};
        rc = segment_add_dead(s, gone) ? STORE_OK : STORE_NO_MEMORY;
        fold_note_removed_range(m, SLICE_EMPTY, gone);
        manifest_recount(m, s);
    }
    return rc;
}

static enum store_rc finish_intake(struct restore_outlet *outlet, const char *dir)
{
    struct intake *in = (struct intake *)outlet;
    SCOPED_BUF plain = {0}, frame = {0};
    char path[DISK_PATH_MAX];
    enum store_rc rc = upload_built_segment(in);
    if (rc != STORE_OK || in->manifest.version == 0)
        return rc;
    in->manifest.pending = (struct tier_object){0};
    in->manifest.pending_more = 0;
    manifest_encode(&in->manifest, &plain);
    tier_frame_write(&in->service->keys, in->service->env, buf_view(&plain), &frame);
    rc = plain.failed || frame.failed       ? STORE_NO_MEMORY
         : plain.len > MANIFEST_SIZE_MAX    ? STORE_TOO_LARGE
         : files_path(path, dir, TIER_FILE) ? place_record(in->service, dir)
                                            : STORE_INVALID;
    if (rc == STORE_OK)
        rc = files_write_plain(in->service->env->disk, path, buf_view(&frame));
    return rc;
}

struct restore_outlet *tier_intake_new(struct tier_service *s, slice account, slice stream, const char *dir,
                                       bool compress)
{
    uint64_t random[2];
    struct intake *in = must_malloc(sizeof *in);
    env_random(s->env, random, sizeof random);
    *in = (struct intake){{take_message, remove_range, finish_intake},
                          s,
                          account,
                          stream,
                          dir,
                          compress,
                          .manifest = {.modern = true, .subjects.seed = random[0]}};
    tier_prefix(account, stream, random[1], in->manifest.prefix);
    atomic_fetch_add(&s->intakes, 1);
    return &in->outlet;
}

void tier_intake_free(struct restore_outlet *outlet)
{
    struct intake *in = (struct intake *)outlet;
    if (in == NULL)
        return;
    atomic_fetch_sub(&in->service->intakes, 1);
    segment_builder_free(&in->builder);
    manifest_free(&in->manifest);
    free(in);
}
