/* Finds out whether another copy of this server's store uses the bucket.
 *
 * A copy that starts looks exactly like a restart, so only the original can tell them apart. The file
 * `identity` has a random id and counts the store's starts. The bucket has these markers under
 * midge.stores/ID:
 *
 *     N          The store has started for the N-th time.
 *     copied     A running server has seen a start after its own. It has continued under a new id, so
 *                whatever still has this id is a copy.
 *     disputed   A starting server has found its number taken. Either of the two may be the original.
 *
 * After a start a server deletes nothing for PROBATION, which gives a running original the time to object.
 * Only the presence of a marker counts, so an empty or wrong bucket never makes a store a copy.
 *
 * A copy of the directory `jetstream` alone has no identity, or that of the store which it was copied into.
 * So the *stamp*, a file inside that directory, repeats the id. A start that finds tiered streams without
 * their identity writes FOREIGN in its place. The operator accepts a store by deleting `identity` while it
 * runs. */
#include "tier/copies.h"

#include "store/files.h"
#include "tier/service_private.h"
#include "tier/stored.h"

#include <inttypes.h>
#include <stdio.h>

#define LOOK_AGAIN (20 * TIER_SECOND)
#define RETRY      (2 * TIER_SECOND)
#define PROBATION  (3 * LOOK_AGAIN)
#define STAMP      "midge.tier"
#define IDENTITY   "identity"
#define FOREIGN    "The streams come from another store.\n"
#define REMEDY     "; stop the wrong one, and delete jetstream-tier/" IDENTITY " while the right one runs"

/* One look at the file and the markers. After a failure the functions do nothing. */
struct look {
    struct tier_service *service;
    char path[DISK_PATH_MAX];
    uint64_t id, starts;
    bool is_foreign; /* the file holds FOREIGN */
    bool ok;
    struct bucket_error error;
};

struct marker {
    char key[BUCKET_KEY_MAX];
};

static struct marker named(const struct look *l, const char *name)
{
    struct marker m;
    snprintf(m.key, sizeof m.key, "midge.stores/%016" PRIx64 "/%s", l->id, name);
    return m;
}

static struct marker numbered(const struct look *l, uint64_t start)
{
    char name[24];
    snprintf(name, sizeof name, "%" PRIu64, start);
    return named(l, name);
}

static bool has(struct look *l, struct marker m)
{
    bool found = false;
    l->ok = l->ok && service_find(l->service, m.key, &found, &l->error);
    return found;
}

static void put(struct look *l, struct marker m)
{
    l->ok = l->ok && service_put(l->service, m.key, SLICE_LIT("midge\n"), &l->error);
}

/* ---- the files ---- */

static enum store_rc read_identity(struct look *l)
{
    struct byte_buf bytes = {0};
    enum store_rc rc = files_path(l->path, l->service->dir, IDENTITY)
                           ? files_read(l->service->env->disk, l->path, DISK_PAGE, &bytes)
                           : STORE_INVALID;
    const slice content = slice_make(slice_ptr(buf_view(&bytes)), bytes.len);
    struct byte_reader r = byte_reader_of(content);
    l->id = take_u64(&r);
    l->starts = take_u64(&r);
    bool intact = take_u64(&r) == ~(l->id ^ l->starts) && !r.bad;
    l->is_foreign = slice_eq_str(content, FOREIGN);
    buf_free(&bytes);
    return rc == STORE_OK && !intact ? STORE_CORRUPT : rc;
}

static void check(struct look *l, enum store_rc rc, const char *path)
{
    l->ok = l->ok && (rc == STORE_OK || bucket_fail(&l->error, "%s: %s", path, store_rc_text(rc)));
}

static void write_file(struct look *l, const char *dir, const char *name, slice bytes)
{
    char path[DISK_PATH_MAX];
    struct disk *disk = l->service->env->disk;
    if (l->ok)
        check(l, files_path(path, dir, name) ? files_make_dirs(disk, dir, true) : STORE_INVALID, dir);
    if (l->ok)
        check(l, files_write(disk, path, bytes, dir), path);
}

static void write_identity(struct look *l)
{
    uint8_t bytes[24];
    put_u64(bytes, l->id);
    put_u64(bytes + 8, l->starts);
    put_u64(bytes + 16, ~(l->id ^ l->starts));
    write_file(l, l->service->dir, IDENTITY, slice_make(bytes, sizeof bytes));
}

/* Returns the id in the stamp, or 0 if there is none. */
static uint64_t read_stamp(struct look *l)
{
    char path[DISK_PATH_MAX];
    struct byte_buf bytes = {0};
    enum store_rc rc = files_path(path, l->service->stamp_dir, STAMP)
                           ? files_read(l->service->env->disk, path, DISK_PAGE, &bytes)
                           : STORE_INVALID;
    uint64_t id = bytes.ptr != NULL && bytes.len >= sizeof id ? get_u64(bytes.ptr) : 0;
    buf_free(&bytes);
    if (rc != STORE_NOT_FOUND)
        check(l, rc, STAMP);
    return id;
}

static void write_stamp(struct look *l, uint64_t id)
{
    uint8_t bytes[8];
    put_u64(bytes, id);
    write_file(l, l->service->stamp_dir, STAMP, slice_make(bytes, sizeof bytes));
}

/* Returns whether a path below `dir` consists of these names, where "*" stands for any. NULL ends them. */
/* NOLINTNEXTLINE(misc-no-recursion) */
static bool has_file(struct look *l, const char *dir, const char *const *names)
{
    char path[DISK_PATH_MAX];
    struct files_list list;
    bool found = false;
    enum store_rc rc = files_list_dir(l->service->env->disk, dir, &list);
    if (rc != STORE_NOT_FOUND)
        check(l, rc, dir);
    if (rc != STORE_OK)
        return false;
    for (size_t i = 0; i < list.count && !found; i++) {
        const char *name = list.names[i];
        if (names[0][0] == '*' ? strcmp(name, "lost+found") != 0 : strcmp(name, names[0]) == 0)
            found = names[1] == NULL ||
                    (list.is_dir[i] && files_path(path, dir, name) && has_file(l, path, names + 1));
    }
    files_free_list(&list);
    return found;
}

/* ---- deciding: a result counts only if the look has not failed ---- */

static void renew_identity(struct look *l)
{
    env_random(l->service->env, &l->id, sizeof l->id);
    l->starts = 0;
    write_stamp(l, 0); /* A crash must not leave two different ids. */
    write_identity(l);
    write_stamp(l, l->id);
}

/* The file comes before the marker, so that a crash cannot make a store its own copy. */
static enum standing announce_start(struct look *l)
{
    if (has(l, numbered(l, l->starts + 1))) {
        if (!has(l, named(l, "disputed")))
            put(l, named(l, "disputed"));
        return STANDING_COPY;
    }
    if (l->starts > 0) /* The previous start may have ended between its two steps. */
        put(l, numbered(l, l->starts));
    l->starts++;
    write_identity(l);
    put(l, numbered(l, l->starts));
    if (l->ok)
        l->service->probation_ends = env_mono_ns(l->service->env) + PROBATION;
    return STANDING_UNKNOWN;
}

static enum standing decide(struct look *l)
{
    struct tier_service *s = l->service;
    int64_t began = env_mono_ns(s->env);
    /* A server that has passed its probation can only have put this marker itself, before a failure. */
    if (atomic_load(&s->standing) != STANDING_SOLE && has(l, named(l, "copied")))
        return STANDING_COPY;
    if (s->probation_ends == TIER_NEVER)
        return announce_start(l);
    if (has(l, named(l, "disputed")))
        return STANDING_DISPUTED;
    bool is_copied = has(l, numbered(l, l->starts + 1));
    if (began < s->probation_ends) { /* This store may be a copy itself, and must not escape by a new id. */
        if (is_copied)
            put(l, named(l, "disputed"));
        return is_copied ? STANDING_DISPUTED : STANDING_UNKNOWN;
    }
    if (is_copied) {
        log_wrn(s->log, "JetStream tier: a copy of this store has started, and may not change the tier");
        put(l, named(l, "copied"));
        renew_identity(l);
    }
    return STANDING_SOLE;
}

const char *copies_problem(enum standing standing)
{
    static const char *const problems[STANDINGS] = {
        [STANDING_DAMAGED] = "jetstream-tier/" IDENTITY
                             " cannot be read, so nothing is deleted; delete that file while the server runs",
        [STANDING_FOREIGN] =
            "the streams were copied or moved without their identity, so nothing is uploaded or "
            "deleted; if no other server uses them, delete jetstream-tier/" IDENTITY " while this one runs",
        [STANDING_DISPUTED] = "another copy of this store has started, so nothing is deleted" REMEDY,
        [STANDING_COPY] = "this store is a copy of another, so nothing is uploaded or deleted" REMEDY};
    return problems[standing];
}

static void set_standing(struct tier_service *s, enum standing standing)
{
    if (atomic_exchange(&s->standing, standing) != standing && copies_problem(standing) != NULL)
        log_err(s->log, "JetStream tier: %s", copies_problem(standing));
}

/* No copy can have a new identity, so it needs no probation. */
static void found_identity(struct look *l)
{
    renew_identity(l);
    if (l->ok) {
        l->service->probation_ends = 0;
        set_standing(l->service, STANDING_SOLE);
    }
}

/* A store of release 0.3.0 has no stamp. A deletion writes its note before the manifest goes, so the notes
 * are looked for last. */
static void check_origin(struct look *l)
{
    static const char *const manifests[] = {"*", "streams", "*", TIER_FILE, NULL};
    static const char *const notes[] = {"deleted", "*", NULL};
    struct tier_service *s = l->service;
    enum store_rc rc = read_identity(l);
    if (rc != STORE_NOT_FOUND && rc != STORE_CORRUPT)
        check(l, rc, l->path);
    uint64_t stamp = read_stamp(l);
    bool is_apart = rc == STORE_NOT_FOUND || (rc == STORE_OK && stamp != 0 && stamp != l->id);
    if (l->is_foreign) {
        set_standing(s, STANDING_FOREIGN);
    } else if (is_apart && (has_file(l, s->root, manifests) || has_file(l, s->dir, notes))) {
        set_standing(s, STANDING_FOREIGN);
        write_file(l, s->dir, IDENTITY, SLICE_LIT(FOREIGN));
    } else if (rc == STORE_NOT_FOUND) {
        found_identity(l);
    } else if (rc == STORE_OK && stamp != l->id) {
        write_stamp(l, l->id);
    }
    s->origin_is_checked = l->ok;
}

void tier_service_check_origin(struct tier_service *s, const char *root, const char *stamp_dir)
{
    if (s->root[0] != '\0')
        return;
    snprintf(s->root, sizeof s->root, "%s", root);
    snprintf(s->stamp_dir, sizeof s->stamp_dir, "%s/%s", root, stamp_dir);
    check_origin(&(struct look){.service = s, .ok = true}); /* copies_look repeats and logs a failure. */
}

int64_t copies_look(struct tier_service *s)
{
    struct look l = {.service = s, .ok = true};
    if (!s->origin_is_checked)
        check_origin(&l);
    enum store_rc rc = read_identity(&l);
    enum standing standing = rc == STORE_OK ? decide(&l) : l.is_foreign ? STANDING_FOREIGN : STANDING_DAMAGED;
    if (rc == STORE_NOT_FOUND) {
        found_identity(&l);
        standing = STANDING_SOLE;
    }
    if (!l.ok && !s->look_failed && !atomic_load(&s->stopped))
        log_wrn(s->log, "JetStream tier cannot check for copies of this store: %s", l.error.text);
    s->look_failed = !l.ok;
    if (!l.ok)
        return RETRY;
    set_standing(s, standing);
    return LOOK_AGAIN;
}
