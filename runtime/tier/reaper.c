/* Deletes the objects of deleted streams.
 *
 * Each deleted stream has a file, its *note*, in the directory `deleted`. It lists the stream's directory,
 * its prefix, the key of the next N.owner marker and its object keys, each ended by a NUL, and the tagged
 * fields of its ownership proof (claim.h). It is written before the stream's files are deleted, and takes
 * effect afterwards.
 *
 * The note's name shows its stage:
 *
 *     ID        New. Opening the stream withdraws it.
 *     ID+TIME_  Its checkpoint has been missing since that time, so no .deleted marker is written yet.
 *     ID+TIME~  The .deleted marker exists since then. If this server is a clone, the original may object.
 *     ID+TIME   Objects with erased messages are gone, and the others wait for the grace period from that
 *               time. Then the claim is proved again. A suffix =NS counts the part of that period for which
 *               the server has run, because the wall clock may jump.
 *     ID-TIME   Its objects are deleted. A second pass at that time catches uploads that completed late. */
#include "store/files.h"
#include "tier/tier_private.h"

#include <inttypes.h>
#include <stdio.h>

#define NOTE_MAX   (UINT64_C(1) << 30)
#define NOTE_HEAD  3 /* The number of texts before the keys. */
#define RETRY      (5 * NS_PER_SECOND)
#define RETRY_LONG (30 * NS_PER_SECOND)
/* How long a note whose checkpoint stays missing is retried, beyond the grace period. */
#define GIVE_UP (NS_PER_SECOND * 3600 * 24 * 7)

/* The values are stored. */
enum tag {
    TAG_TIP = '?',      /* The key of the stream's checkpoint. */
    TAG_OWN = '+',      /* The nonce of a checkpoint that the stream has announced (tier_claim.own). */
    TAG_OWNER = '@',    /* The token that identifies the stream's present recovery (tier_claim.owner). */
    TAG_URGENT = '!',   /* a key that gets no grace period */
    TAG_BORROWED = '<', /* the stream was recovered, and has not taken the objects over */
    TAG_SHARED = '#',   /* other replicas may have a note too */
    TAG_INTAKE = '*',   /* a restore has written the note */
    TAG_VOLUME = '%',   /* This tag and the next hold the place (place.h) where the note was written. */
    TAG_LOCATION = '&',
    TAG_PROVEN = '$',    /* the deletion has begun, so the checkpoint may be gone */
    TAG_UNOPPOSED = '^', /* The server was known not to be a clone of a running server. */
};

static bool note_path(const struct tier_service *s, const struct manifest *m, char dir[DISK_PATH_MAX],
                      char path[DISK_PATH_MAX])
{
    return files_path(dir, s->dir, "deleted") && files_path(path, dir, strrchr(m->prefix, '/') + 1);
}

/* Takes the next NUL-terminated string from the front of the note. Returns NULL at the end. */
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

static void put_number(struct byte_buf *note, enum tag tag, uint64_t number)
{
    char text[TIER_ID_LEN + 2];
    snprintf(text, sizeof text, "%c%016" PRIx64, tag, number);
    put_text(note, text);
}

static void put_tagged_key(struct byte_buf *note, enum tag tag, const struct manifest *m,
                           struct tier_object o)
{
    if (o.version > m->borrowed)
        buf_u8(note, (uint8_t)tag);
    put_key(note, m, o);
}

/* Writes the note that lists a stream's objects for deletion. It keeps the entries of an earlier note, for
 * two reasons: a restore extends its note, and after a crash a deleted stream may run once more with an older
 * manifest. */
static enum store_rc write_note(struct tier_service *s, const struct manifest *m, const char *stream_dir,
                                const struct byte_buf *texts)
{
    char dir[DISK_PATH_MAX], path[DISK_PATH_MAX];
    SCOPED_BUF note = {0}, earlier = {0};
    if (!note_path(s, m, dir, path))
        return STORE_INVALID;
    enum store_rc rc = files_read(s->env->disk, path, NOTE_MAX, &earlier);
    slice kept = buf_view(&earlier);
    for (int i = 0; i < NOTE_HEAD; i++)
        (void)take_text(&kept);
    put_text(&note, stream_dir);
    put_text(&note, m->prefix);
    put_marker(&note, m, m->recoveries + 1);
    struct tier_object pending = m->pending;
    for (unsigned i = 0; i <= m->pending_more; i++, pending.nonce++)
        put_key(&note, m, pending);
    buf_bytes(&note, slice_ptr(kept), kept.len);
    buf_slice(&note, buf_view(texts));
    put_number(&note, TAG_VOLUME, s->place.volume);
    put_number(&note, TAG_LOCATION, s->place.location);
    if (rc == STORE_OK || rc == STORE_NOT_FOUND)
        rc = note.failed || texts->failed ? STORE_NO_MEMORY : files_make_dirs(s->env->disk, dir, true);
    if (rc == STORE_OK)
        rc = files_write(s->env->disk, path, buf_view(&note), dir);
    pthread_mutex_lock(&s->lock);
    s->reap_at = 0;
    pthread_mutex_unlock(&s->lock);
    return rc;
}

enum store_rc reaper_note_intake(struct tier_service *s, const struct manifest *m, const char *dir)
{
    uint8_t text[2] = {TAG_INTAKE};
    return write_note(s, m, dir, &(struct byte_buf){.ptr = text, .len = sizeof text});
}

/* Appends the stream's keys and claim to a note. The checkpoint comes first, so that no recovery uses a
 * stream whose segments are being deleted. */
static void describe_stream(const struct manifest *m, bool is_alone, struct byte_buf *note)
{
    struct tier_claim claim = claim_of(m);
    put_key(note, m, m->checkpoint);
    for (size_t i = 0; i < m->garbage_count; i++) {
        const struct tier_garbage *g = &m->garbage[i];
        put_key(note, m, g->object);
        if (g->urgent && !g->object.is_checkpoint)
            put_tagged_key(note, TAG_URGENT, m, g->object);
    }
    for (size_t i = 0; i < m->count; i++) {
        put_key(note, m, m->segments[i]->object);
        if (m->segments[i]->erased)
            put_tagged_key(note, TAG_URGENT, m, m->segments[i]->object);
    }
    for (uint32_t i = 1; m->borrowed == 0 && i <= m->recoveries; i++)
        put_marker(note, m, i);
    for (struct byte_reader r = byte_reader_of(buf_view(&claim.own)); reader_left(&r) > 0;)
        put_number(note, TAG_OWN, take_u64(&r));
    put_number(note, TAG_OWNER, m->owner);
    if (m->borrowed > 0)
        put_number(note, TAG_BORROWED, 0);
    if (!is_alone)
        put_number(note, TAG_SHARED, 0);
    put_tagged_key(note, TAG_TIP, m, m->checkpoint);
    note->failed |= claim.own.failed;
    buf_free(&claim.own);
}

static void write_deletion_note(struct tier_service *s, struct tier *open, const char *dir)
{
    struct manifest stored = {0};
    SCOPED_BUF texts = {0};
    const struct manifest *m = open != NULL ? &open->manifest : &stored;
    enum place_finding place = open != NULL ? open->place : PLACE_FOREIGN;
    bool outdated;
    enum store_rc rc =
        open != NULL ? STORE_OK : tier_file_read(s->env->disk, &s->keys, dir, &stored, &outdated);
    if (rc == STORE_OK && open == NULL)
        rc = place_examine(s, dir, &place);
    bool writes = m->standing == TIER_WRITER && place != PLACE_FOREIGN && !atomic_load(&s->read_only);
    if (rc == STORE_OK && m->version > 0 && (!writes || m->borrowed > 0))
        log_inf(s->log, "JetStream tier keeps the objects under %s that a deleted stream did not own",
                m->prefix);
    if (rc == STORE_OK && m->version > 0 && writes) {
        describe_stream(m, open != NULL && !open->view.replicated, &texts);
        if (open != NULL && open->unopposed_at != 0 && open->unopposed_at <= env_mono_ns(s->env))
            put_number(&texts, TAG_UNOPPOSED, 0);
        rc = write_note(s, m, dir, &texts);
    }
    if (rc != STORE_OK && rc != STORE_NOT_FOUND)
        log_err(s->log, "JetStream leaves any objects of the deleted stream \"%s\" in the tier: %s", dir,
                store_rc_text(rc));
    manifest_free(&stored);
}

void tier_service_schedule_deletion(struct tier_service *s, struct tier *open, const char *dir,
                                    bool is_account)
{
    BLOCKING_EXEMPT(SYNC_FOR_REQUEST);
    char streams[DISK_PATH_MAX], path[DISK_PATH_MAX];
    SCOPED_FILES l = {};
    if (!is_account) {
        write_deletion_note(s, open, dir);
    } else if (files_path(streams, dir, "streams") && files_list_dir(s->env->disk, streams, &l) == STORE_OK) {
        for (size_t i = 0; i < l.count; i++) {
            if (l.is_dir[i] && files_path(path, streams, l.names[i]))
                write_deletion_note(s, NULL, path);
        }
    }
}

enum store_rc reaper_withdraw_note(struct tier_service *s, const struct manifest *m)
{
    char dir[DISK_PATH_MAX], path[DISK_PATH_MAX];
    int rc = m->version > 0 && note_path(s, m, dir, path) ? disk_unlink(s->env->disk, path) : -ENOENT;
    return rc == -ENOENT ? STORE_OK : files_rc(rc < 0 ? rc : disk_sync_dir(s->env->disk, dir));
}

/* ---- executing notes ---- */

/* Returns true if the stream with this prefix is no longer in `dir`. A deletion removes meta.inf first, and a
 * crash may leave the other files. */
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

/* The state of one pass over a note. */
struct reaping {
    struct tier_service *service;
    const char *notes, *name; /* The note's directory and file name. */
    char path[DISK_PATH_MAX];
    char stage;     /* The character after the ID in the note's name. */
    bool has_begun; /* Some replica has deleted the checkpoint. */
    int64_t time, wall;
    struct byte_buf bytes;
    const char *dir;
    /* The note's NUL-terminated keys and tags, after its head. It points into `bytes`. */
    slice texts;
    bool has[UINT8_MAX + 1]; /* Indexed by tag: whether the note has it. */
    uint64_t volume, location;
    struct tier_claim claim;
    uint64_t recorded; /* the version of the claim's tip before a proof advances it */
    struct bucket_error error;
};

static const char *key_basename(const char *key)
{
    const char *slash = strrchr(key, '/');
    return slash != NULL ? slash + 1 : key;
}

static bool parse_note(struct reaping *r)
{
    slice rest = buf_view(&r->bytes);
    r->dir = take_text(&rest);
    const char *prefix = take_text(&rest), *successor = take_text(&rest);
    if (r->dir == NULL || prefix == NULL || successor == NULL || !tier_prefix_is_valid(slice_str(prefix)))
        return false;
    snprintf(r->claim.prefix, sizeof r->claim.prefix, "%s", prefix);
    r->claim.recoveries = (uint32_t)strtoul(key_basename(successor), NULL, 10) - 1;
    r->texts = rest;
    for (const char *text; (text = take_text(&rest)) != NULL;) {
        struct tier_object o;
        r->has[(uint8_t)text[0]] = true;
        if (text[0] == TAG_OWN)
            buf_u64(&r->claim.own, strtoull(text + 1, NULL, 16));
        else if (text[0] == TAG_OWNER)
            r->claim.owner = strtoull(text + 1, NULL, 16);
        else if (text[0] == TAG_VOLUME)
            r->volume = strtoull(text + 1, NULL, 16);
        else if (text[0] == TAG_LOCATION)
            r->location = strtoull(text + 1, NULL, 16);
        else if (text[0] == TAG_TIP && tier_object_parse(slice_str(key_basename(text)), &o) &&
                 o.version > r->claim.tip.version)
            r->claim.tip = o;
    }
    r->recorded = r->claim.tip.version;
    return true;
}

/* Proves the note's claim. The first replica to delete removes the checkpoint that the others look for, so
 * its TOKEN.deleting marker counts as proof too. */
static enum claim_verdict prove_note_claim(struct reaping *r)
{
    char key[BUCKET_KEY_MAX];
    struct bucket_error e;
    bool has_begun = r->has[TAG_PROVEN] || r->stage == '-' || (r->has[TAG_BORROWED] && !r->has[TAG_TIP]);
    enum claim_verdict v = claim_prove(r->service, &r->claim, &r->error);
    claim_key(&r->claim, CLAIM_DELETING, key);
    if (v == CLAIM_MISSING && !has_begun && !service_find(r->service, key, &has_begun, &e))
        return CLAIM_UNKNOWN;
    if (v == CLAIM_HOLDS && !claim_is_undisputed(r->service, &r->claim, &r->error))
        return CLAIM_UNKNOWN;
    r->has_begun = v == CLAIM_MISSING && has_begun;
    return r->has_begun ? CLAIM_HOLDS : v;
}

/* Puts a marker. A full bucket is no failure, because it needs the deletion more than the marker. */
static bool put_bucket_marker(struct reaping *r, const char *key)
{
    return service_put(r->service, key, SLICE_LIT("midge\n"), &r->error) || r->error.full;
}

static bool remove_bucket_marker(struct reaping *r, const char *key)
{
    return service_remove(r->service, key, &r->error);
}

/* Marks a checkpoint as deleted by a server that may be a clone, unless another replica has marked it
 * already: that replica may be sure that it is no clone. mark_as_sure and unmark_both, below, confirm and
 * remove those markers. */
static bool mark_as_unsure(struct reaping *r, const char *deleted, const char *unsure)
{
    bool found;
    return service_find(r->service, deleted, &found, &r->error) &&
           (found || (put_bucket_marker(r, unsure) && put_bucket_marker(r, deleted)));
}

static bool mark_as_sure(struct reaping *r, const char *deleted, const char *unsure)
{
    return put_bucket_marker(r, deleted) && remove_bucket_marker(r, unsure);
}

static bool unmark_both(struct reaping *r, const char *deleted, const char *unsure)
{
    return remove_bucket_marker(r, deleted) && remove_bucket_marker(r, unsure);
}

/* Visits the deletion markers of the recorded checkpoint and of each one that was announced after it. Any of
 * them may be the newest in the bucket, because a put can lack its link or still be running. */
static bool each_marker(struct reaping *r,
                        bool (*visit)(struct reaping *, const char *deleted, const char *unsure))
{
    slice rest = r->texts;
    bool ok = true;
    for (const char *text; ok && (text = take_text(&rest)) != NULL;) {
        char deleted[BUCKET_KEY_MAX], unsure[BUCKET_KEY_MAX];
        struct tier_object o;
        if (!slice_starts(slice_str(text), slice_str(r->claim.prefix)) ||
            !tier_object_parse(slice_str(key_basename(text)), &o) || !o.is_checkpoint ||
            o.version < r->recorded)
            continue;
        tier_marker_key(r->claim.prefix, o, CLAIM_DELETED, deleted);
        tier_marker_key(r->claim.prefix, o, CLAIM_UNSURE, unsure);
        ok = visit(r, deleted, unsure);
    }
    return ok;
}

static bool remove_keys(struct reaping *r, bool only_urgent)
{
    slice rest = r->texts;
    bool ok = true;
    for (const char *text; ok && (text = take_text(&rest)) != NULL;) {
        struct tier_object o;
        const char *key = !only_urgent ? text : text[0] == TAG_URGENT ? text + 1 : "";
        if (slice_starts(slice_str(key), slice_str(r->claim.prefix)))
            ok = tier_object_parse(slice_str(key_basename(key)), &o)
                     ? claim_remove(r->service, r->claim.prefix, o, &r->error)
                     : service_remove(r->service, key, &r->error);
    }
    return ok;
}

static bool delete_all(struct reaping *r)
{
    char key[BUCKET_KEY_MAX];
    claim_key(&r->claim, CLAIM_DELETING, key);
    if (r->stage != '-' && !r->has[TAG_PROVEN]) {
        if (r->has[TAG_SHARED] && r->claim.tip.version != 0 && !put_bucket_marker(r, key))
            return false;
        /* run_note has reserved room for this tag, so the buffer is not reallocated and the pointers into it
         * stay valid. */
        put_number(&r->bytes, TAG_PROVEN, 0);
        enum store_rc rc = files_write(r->service->env->disk, r->path, buf_view(&r->bytes), r->notes);
        if (rc != STORE_OK && !files_full(rc))
            return bucket_fail(&r->error, "write %s: %s", r->path, store_rc_text(rc));
    }
    return remove_keys(r, false) &&
           claim_remove(r->service, r->claim.prefix, tier_root(r->claim.owner), &r->error) &&
           each_marker(r, unmark_both) && (r->stage != '-' || remove_bucket_marker(r, key));
}

/* Deletes the note's file. Like the functions below, it returns how long to wait until the note's next
 * pass. */
static int64_t drop_note(const struct reaping *r)
{
    return disk_unlink(r->service->env->disk, r->path) == 0 ? TIER_NEVER : RETRY_LONG;
}

static int64_t rename_to_stage(const struct reaping *r, char stage, int64_t time, const char *suffix)
{
    char next[DISK_PATH_MAX + 48];
    snprintf(next, sizeof next, "%s/%.*s%c%" PRId64 "%s", r->notes, TIER_ID_LEN, r->name, stage, time,
             suffix);
    return disk_rename(r->service->env->disk, r->path, next) == 0 &&
                   disk_sync_dir(r->service->env->disk, r->notes) == 0
               ? 0
               : RETRY_LONG;
}

/* Records in the name of a deleted stream's file that its grace period has run for `counted` ns. Returns 0,
 * or the delay before a retry if the rename has failed. */
static int64_t save_grace_period_progress(const struct reaping *r, int64_t since, int64_t counted)
{
    char suffix[24];
    snprintf(suffix, sizeof suffix, "=%" PRId64, counted);
    return rename_to_stage(r, '+', since, suffix);
}

static bool is_unmarked(const struct reaping *r)
{
    return r->stage == '\0' || strchr(r->name, '_') != NULL;
}

/* Returns true if the note is in the stage that waits in case this server is a clone, whose original would
 * cancel the deletion with a new checkpoint. */
static bool awaits_objections(const struct reaping *r)
{
    return strchr(r->name, '~') != NULL;
}

/* Takes the next step of a note whose claim holds. Returns a negative number if a request fails. */
static int64_t take_next_deletion_step(struct reaping *r, int64_t grace)
{
    bool is_new = is_unmarked(r);
    if (is_new && !r->has[TAG_INTAKE] && !r->has[TAG_UNOPPOSED] && !r->has[TAG_PROVEN] && !r->has_begun)
        return each_marker(r, mark_as_unsure) ? rename_to_stage(r, '+', env_wall_ns(r->service->env), "~")
                                              : -1;
    if (r->has[TAG_BORROWED] && !claim_yield(r->service, &r->claim, &r->error))
        return -1;
    if ((is_new || awaits_objections(r)) && grace > 0 && !r->has[TAG_INTAKE])
        return each_marker(r, mark_as_sure) && remove_keys(r, true)
                   ? save_grace_period_progress(r, is_new ? r->wall : r->time,
                                                is_new ? 0 : CLAIM_OBJECTION_NS)
                   : -1;
    /* Without a grace period, the markers still tell the commands why the checkpoint is gone. */
    if ((is_new && !r->has[TAG_INTAKE] && !each_marker(r, mark_as_sure)) || !delete_all(r))
        return -1;
    return r->stage == '-' ? drop_note(r) : rename_to_stage(r, '-', r->wall + BUCKET_LATE_NS, "");
}

static int64_t execute_note(struct reaping *r, int64_t grace)
{
    struct tier_service *s = r->service;
    if (r->has[TAG_LOCATION] && place_compare(&s->place, r->volume, r->location) == PLACE_FOREIGN) {
        log_wrn(s->log,
                "JetStream tier leaves the deleted stream %s alone, because this store is a copy; after a "
                "move, run `midge tier prune`",
                r->claim.prefix);
        return drop_note(r);
    }
    if ((r->has[TAG_INTAKE] && atomic_load(&s->intakes) > 0) || !is_gone(s, r->dir, r->claim.prefix))
        return r->stage == '+' ? drop_note(r) : RETRY;
    enum claim_verdict v = prove_note_claim(r);
    int64_t pause = v == CLAIM_HOLDS ? take_next_deletion_step(r, grace) : -1;
    if (pause >= 0)
        return pause;
    bool is_new = r->stage == '\0';
    bool ends = v > CLAIM_MISSING || (v == CLAIM_MISSING && !is_new && r->wall - r->time - GIVE_UP > grace);
    if (v != CLAIM_MISSING || is_new || ends)
        log_wrn(s->log, "JetStream tier keeps the objects of the deleted stream %s%s: %s", r->claim.prefix,
                ends ? "" : " for now",
                v == CLAIM_MISSING ? "its last checkpoint is missing"
                : ends             ? "another stream continues them"
                                   : r->error.text);
    if (ends || v != CLAIM_MISSING)
        return ends ? drop_note(r) : RETRY_LONG;
    return is_new                               ? rename_to_stage(r, '+', r->wall, "_")
           : r->wall - r->time > BUCKET_LATE_NS ? BUCKET_LATE_NS
                                                : RETRY_LONG;
}

static int64_t grace_period_update_interval(int64_t grace)
{
    return (int64_t)min_u64((uint64_t)grace / 16, BUCKET_LATE_NS);
}

/* Adds `elapsed` to a deleted stream's grace period. Returns how long to wait, or -1 if the period is over.
 */
static int64_t advance_grace_period(const struct reaping *r, int64_t grace, int64_t elapsed)
{
    const char *suffix = strchr(r->name, '=');
    int64_t counted = suffix != NULL ? strtoll(suffix + 1, NULL, 10) : 0;
    counted = counted < 0 ? 0 : counted;
    if (counted >= grace)
        return -1;
    return elapsed > 0
               ? save_grace_period_progress(
                     r, r->time, counted + (int64_t)min_u64((uint64_t)elapsed, (uint64_t)(grace - counted)))
               : grace_period_update_interval(grace);
}

static int64_t run_note(struct tier_service *s, const char *dir, const char *name, int64_t elapsed)
{
    struct reaping r = {.service = s, .notes = dir, .name = name, .wall = env_wall_ns(s->env)};
    if (strchr(name, '.') != NULL || strlen(name) < TIER_ID_LEN || !files_path(r.path, dir, name))
        return TIER_NEVER; /* The file is temporary, or is no note. */
    r.stage = name[TIER_ID_LEN];
    r.time = r.stage != '\0' ? strtoll(name + TIER_ID_LEN + 1, NULL, 10) : 0;
    int64_t grace = service_is_full(s) ? 0 : atomic_load(&s->grace);
    int64_t wait = awaits_objections(&r) ? CLAIM_OBJECTION_NS : r.stage == '+' ? grace : 0;
    int64_t pause = is_unmarked(&r) ? 0 : wrap_add(wrap_sub(r.time, r.wall), wait);
    if (r.stage == '+' && !is_unmarked(&r) && !awaits_objections(&r)) {
        int64_t uncounted = advance_grace_period(&r, grace, elapsed);
        if (uncounted >= 0)
            return uncounted;
    }
    if (pause > 0)
        return pause < BUCKET_LATE_NS ? pause : BUCKET_LATE_NS;
    if (files_read(s->env->disk, r.path, NOTE_MAX, &r.bytes) != STORE_OK ||
        buf_room(&r.bytes, TIER_ID_LEN + 2) == NULL)
        pause = RETRY_LONG;
    else
        pause = parse_note(&r) ? execute_note(&r, grace) : drop_note(&r);
    buf_free(&r.bytes);
    buf_free(&r.claim.own);
    return pause;
}

int64_t reaper_run(struct tier_service *s)
{
    char dir[DISK_PATH_MAX];
    SCOPED_FILES l = {};
    int64_t soonest = TIER_NEVER, now = env_mono_ns(s->env);
    /* `elapsed` is added to the grace period of each deleted stream. It is capped, so that a long time
     * without any deleted stream does not shorten the next one's period. */
    int64_t interval = grace_period_update_interval(atomic_load(&s->grace)),
            elapsed = s->counted_at != 0 ? now - s->counted_at : 0;
    elapsed =
        elapsed < interval ? 0 : (int64_t)min_u64((uint64_t)elapsed, 2 * (uint64_t)interval + NS_PER_SECOND);
    if (elapsed > 0 || s->counted_at == 0)
        s->counted_at = now;
    enum store_rc rc =
        files_path(dir, s->dir, "deleted") ? files_list_dir(s->env->disk, dir, &l) : STORE_NOT_FOUND;
    if (rc != STORE_OK)
        return rc == STORE_NOT_FOUND ? TIER_NEVER : RETRY_LONG;
    for (size_t i = 0; i < l.count && !atomic_load(&s->stopped) && !atomic_load(&s->read_only); i++) {
        int64_t pause = run_note(s, dir, l.names[i], elapsed);
        soonest = pause < soonest ? pause : soonest;
    }
    return soonest;
}
