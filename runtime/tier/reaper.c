/* Deletes the objects of deleted streams.
 *
 * A *note* in the directory `deleted` lists the stream's directory, its prefix, its successor's marker and
 * its keys, each ended by a NUL. The note is written before the stream's files go, and takes effect once they
 * are gone. Its name is the stream's id. After the first pass the name also has the time of a second pass,
 * which catches uploads that completed late.
 *
 * The note of a stream without replicas ends in a *condition*: "?" and the key of a checkpoint that must
 * exist. Replicas have none, because each of them deletes the checkpoint that the others would look for. */
#include "store/files.h"
#include "tier/tier_private.h"

#include <stdio.h>

#define NOTE_MAX   (UINT64_C(1) << 30)
#define NOTE_HEAD  3 /* texts before the keys */
#define RETRY      (5 * TIER_SECOND)
#define RETRY_LONG (30 * TIER_SECOND)

static bool note_path(const struct tier_service *s, const struct manifest *m, char dir[DISK_PATH_MAX],
                      char path[DISK_PATH_MAX])
{
    return files_path(dir, s->dir, "deleted") && files_path(path, dir, strrchr(m->prefix, '/') + 1);
}

/* Returns NULL at the end. */
static const char *take_text(slice *note)
{
    const char *text = (const char *)slice_ptr(*note), *end = memchr(text, '\0', note->len);
    if (end != NULL)
        *note = slice_from(*note, (size_t)(end - text) + 1);
    return end != NULL ? text : NULL;
}

/* ---- writing notes ---- */

static void put_text(struct byte_buf *note, const char *text)
{
    buf_bytes(note, text, strlen(text) + 1);
}

static void put_key(struct byte_buf *note, const struct manifest *m, struct tier_object o)
{
    char key[BUCKET_KEY_MAX];
    tier_key(m->prefix, o, key);
    if (o.version > m->borrowed)
        put_text(note, key);
}

static void put_marker(struct byte_buf *note, const struct manifest *m, uint32_t recovery)
{
    char key[BUCKET_KEY_MAX];
    tier_owner_key(m->prefix, recovery, key);
    put_text(note, key);
}

/* After a crash a deleted stream may run once more, with the older manifest of a replica that was away. */
static void put_earlier_keys(struct tier_service *s, const struct manifest *m, struct byte_buf *note)
{
    char dir[DISK_PATH_MAX], path[DISK_PATH_MAX];
    struct byte_buf earlier = {0};
    if (note_path(s, m, dir, path) && files_read(s->env->disk, path, NOTE_MAX, &earlier) == STORE_OK) {
        slice keys = buf_view(&earlier);
        for (int i = 0; i < NOTE_HEAD; i++)
            (void)take_text(&keys);
        buf_slice(note, keys);
    }
    buf_free(&earlier);
}

/* Checkpoints come first, so that nobody recovers a stream whose segments are going. */
static enum store_rc write_note(struct tier_service *s, const struct manifest *m, const char *stream_dir,
                                bool is_alone)
{
    char dir[DISK_PATH_MAX], path[DISK_PATH_MAX];
    struct byte_buf note = {0};
    if (m->version == 0)
        return STORE_OK;
    if (m->borrowed > 0)
        log_wrn(s->log, "JetStream tier keeps the objects under %s that a deleted stream was recovered from",
                m->prefix);
    put_text(&note, stream_dir);
    put_text(&note, m->prefix);
    put_marker(&note, m, m->recoveries + 1);
    struct tier_object pending = m->pending;
    for (unsigned i = 0; i <= m->pending_more; i++, pending.nonce++)
        put_key(&note, m, pending);
    put_key(&note, m, m->checkpoint);
    for (size_t i = 0; i < m->garbage_count; i++)
        put_key(&note, m, m->garbage[i].object);
    for (size_t i = 0; i < m->count; i++)
        put_key(&note, m, m->segments[i]->object);
    put_earlier_keys(s, m, &note);
    for (uint32_t i = 1; m->borrowed == 0 && i <= m->recoveries; i++)
        put_marker(&note, m, i);
    if (is_alone && m->checkpoint.version > m->borrowed) {
        buf_u8(&note, '?');
        put_key(&note, m, m->checkpoint);
    }
    enum store_rc rc = note.failed                   ? STORE_NO_MEMORY
                       : !note_path(s, m, dir, path) ? STORE_INVALID
                                                     : files_make_dirs(s->env->disk, dir, true);
    if (rc == STORE_OK)
        rc = files_write(s->env->disk, path, buf_view(&note), dir);
    buf_free(&note);
    pthread_mutex_lock(&s->lock);
    s->reap_at = 0;
    pthread_mutex_unlock(&s->lock);
    return rc;
}

static void condemn_stream(struct tier_service *s, struct tier *open, const char *dir)
{
    struct manifest stored = {0};
    bool outdated;
    enum store_rc rc =
        open != NULL ? STORE_OK : tier_file_read(s->env->disk, &s->keys, dir, &stored, &outdated);
    if (rc == STORE_OK)
        rc = write_note(s, open != NULL ? &open->manifest : &stored, dir,
                        open != NULL && !open->view.replicated);
    if (rc != STORE_OK && rc != STORE_NOT_FOUND)
        log_err(s->log, "JetStream leaves any objects of the deleted stream \"%s\" in the tier: %s", dir,
                store_rc_text(rc));
    manifest_free(&stored);
}

void tier_service_condemn(struct tier_service *s, struct tier *open, const char *dir, bool is_account)
{
    BLOCKING_EXEMPT(SYNC_FOR_REQUEST);
    char streams[DISK_PATH_MAX], path[DISK_PATH_MAX];
    struct files_list l;
    if (!is_account) {
        condemn_stream(s, open, dir);
    } else if (files_path(streams, dir, "streams") && files_list_dir(s->env->disk, streams, &l) == STORE_OK) {
        for (size_t i = 0; i < l.count; i++) {
            if (l.is_dir[i] && files_path(path, streams, l.names[i]))
                condemn_stream(s, NULL, path);
        }
        files_free_list(&l);
    }
}

enum store_rc reaper_pardon(struct tier_service *s, const struct manifest *m)
{
    char dir[DISK_PATH_MAX], path[DISK_PATH_MAX];
    int rc = m->version > 0 && note_path(s, m, dir, path) ? disk_unlink(s->env->disk, path) : -ENOENT;
    return rc == -ENOENT ? STORE_OK : files_rc(rc < 0 ? rc : disk_sync_dir(s->env->disk, dir));
}

/* ---- carrying them out ---- */

/* A deletion removes meta.inf first, and a crash may leave the other files. */
static bool is_gone(struct tier_service *s, const char *dir, const char *prefix)
{
    char path[DISK_PATH_MAX];
    struct disk_stat st;
    struct manifest m = {0};
    bool outdated;
    if (files_path(path, dir, "meta.inf") && disk_stat(s->env->disk, path, &st) == -ENOENT)
        return true;
    enum store_rc rc = tier_file_read(s->env->disk, &s->keys, dir, &m, &outdated);
    bool gone = rc == STORE_NOT_FOUND || (rc == STORE_OK && strcmp(m.prefix, prefix) != 0);
    manifest_free(&m);
    return gone;
}

/* A condition that holds is removed durably, since the checkpoint is among the first objects to go. */
static bool settle_condition(struct tier_service *s, const char *path, slice note, struct bucket_error *e)
{
    char dir[DISK_PATH_MAX];
    const char *last = "";
    slice rest = note;
    for (const char *text; (text = take_text(&rest)) != NULL;)
        last = text;
    if (last[0] != '?')
        return true;
    if (!service_has_checkpoint(s, last + 1, e))
        return false;
    slice settled = slice_first(note, note.len - rest.len - strlen(last) - 1);
    enum store_rc rc =
        files_path(dir, s->dir, "deleted") ? files_write(s->env->disk, path, settled, dir) : STORE_INVALID;
    return rc == STORE_OK || bucket_fail(e, "write %s: %s", path, store_rc_text(rc));
}

/* Returns 0 when nothing is left to do, and otherwise how long to wait. */
static int64_t delete_objects(struct tier_service *s, const char *path, slice whole)
{
    slice note = whole;
    struct bucket_error e;
    const char *dir = take_text(&note), *prefix = take_text(&note), *successor = take_text(&note);
    if (dir == NULL || prefix == NULL || successor == NULL || !tier_prefix_is_valid(slice_str(prefix)))
        return 0;
    if (!service_may_delete(s) || !is_gone(s, dir, prefix))
        return RETRY;
    enum ownership ownership = service_ownership(s, successor, &e);
    bool ok = ownership == OWNED && settle_condition(s, path, whole, &e);
    for (const char *key; ok && (key = take_text(&note)) != NULL;) {
        service_look_for_copies(s);
        if (!service_may_delete(s))
            return RETRY;
        ok = !slice_starts(slice_str(key), slice_str(prefix)) || service_remove(s, key, &e);
    }
    if (!ok)
        log_wrn(s->log, "JetStream tier keeps the objects of a deleted stream%s: %s",
                ownership == TAKEN_OVER ? "" : " for now", e.text);
    return ok || ownership == TAKEN_OVER ? 0 : RETRY_LONG;
}

static int64_t run_note(struct tier_service *s, const char *dir, const char *name)
{
    char path[DISK_PATH_MAX], later[DISK_PATH_MAX + 24];
    struct byte_buf note = {0};
    const char *time = strchr(name, '-');
    int64_t wall = env_wall_ns(s->env), due = time != NULL ? strtoll(time + 1, NULL, 10) : 0;
    if (strchr(name, '.') != NULL || !files_path(path, dir, name)) /* It is a temporary file. */
        return TIER_NEVER;
    if (due > wall)
        return due - wall < BUCKET_LATE_NS ? due - wall : BUCKET_LATE_NS;
    int64_t pause = files_read(s->env->disk, path, NOTE_MAX, &note) == STORE_OK
                        ? delete_objects(s, path, buf_view(&note))
                        : RETRY_LONG;
    buf_free(&note);
    if (pause > 0)
        return pause;
    snprintf(later, sizeof later, "%s-%lld", path, (long long)wall + BUCKET_LATE_NS);
    int rc = time != NULL ? disk_unlink(s->env->disk, path) : disk_rename(s->env->disk, path, later);
    return time != NULL && rc == 0 ? TIER_NEVER : BUCKET_LATE_NS;
}

int64_t reaper_run(struct tier_service *s)
{
    char dir[DISK_PATH_MAX];
    struct files_list l;
    int64_t soonest = TIER_NEVER;
    enum store_rc rc =
        files_path(dir, s->dir, "deleted") ? files_list_dir(s->env->disk, dir, &l) : STORE_NOT_FOUND;
    if (rc != STORE_OK)
        return rc == STORE_NOT_FOUND ? TIER_NEVER : RETRY_LONG;
    for (size_t i = 0; i < l.count && !atomic_load(&s->stopped); i++) {
        int64_t pause = run_note(s, dir, l.names[i]);
        soonest = pause < soonest ? pause : soonest;
    }
    files_free_list(&l);
    return soonest;
}
