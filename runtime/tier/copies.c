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
 * Only the presence of a marker counts, so an empty or wrong bucket never makes a store a copy. */
#include "store/files.h"
#include "tier/service_private.h"

#include <inttypes.h>
#include <stdio.h>

#define LOOK_AGAIN (20 * TIER_SECOND)
#define RETRY      (2 * TIER_SECOND)
#define PROBATION  (3 * LOOK_AGAIN)
#define IDENTITY   "identity"
#define REMEDY     "; stop the wrong one, and delete jetstream-tier/" IDENTITY " in the right one"

/* One look at the file and the markers. After a failure the functions do nothing. */
struct look {
    struct tier_service *service;
    char path[DISK_PATH_MAX];
    uint64_t id, starts;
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

/* ---- the file ---- */

static enum store_rc read_identity(struct look *l)
{
    struct byte_buf bytes = {0};
    enum store_rc rc = files_path(l->path, l->service->dir, IDENTITY)
                           ? files_read(l->service->env->disk, l->path, DISK_PAGE, &bytes)
                           : STORE_INVALID;
    struct byte_reader r = byte_reader_of(buf_view(&bytes));
    l->id = take_u64(&r);
    l->starts = take_u64(&r);
    bool intact = take_u64(&r) == ~(l->id ^ l->starts) && !r.bad;
    buf_free(&bytes);
    return rc == STORE_OK && !intact ? STORE_CORRUPT : rc;
}

static void write_identity(struct look *l)
{
    const struct tier_service *s = l->service;
    struct byte_buf bytes = {0};
    if (!l->ok)
        return;
    buf_u64(&bytes, l->id);
    buf_u64(&bytes, l->starts);
    buf_u64(&bytes, ~(l->id ^ l->starts));
    enum store_rc rc = bytes.failed ? STORE_NO_MEMORY : files_make_dirs(s->env->disk, s->dir, true);
    if (rc == STORE_OK)
        rc = files_write(s->env->disk, l->path, buf_view(&bytes), s->dir);
    buf_free(&bytes);
    l->ok = rc == STORE_OK || bucket_fail(&l->error, "write %s: %s", l->path, store_rc_text(rc));
}

/* ---- deciding: a result counts only if the look has not failed ---- */

static void renew_identity(struct look *l)
{
    env_random(l->service->env, &l->id, sizeof l->id);
    l->starts = 0;
    write_identity(l);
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
        [STANDING_DAMAGED] =
            "jetstream-tier/" IDENTITY " cannot be read, so nothing is deleted; delete that file",
        [STANDING_DISPUTED] = "another copy of this store has started, so nothing is deleted" REMEDY,
        [STANDING_COPY] = "this store is a copy of another, so nothing is uploaded or deleted" REMEDY};
    return problems[standing];
}

int64_t copies_look(struct tier_service *s)
{
    struct look l = {.service = s, .ok = true};
    enum store_rc rc = read_identity(&l);
    enum standing standing = rc == STORE_OK ? decide(&l) : STANDING_DAMAGED;
    if (rc == STORE_NOT_FOUND) {
        renew_identity(&l);
        standing = STANDING_SOLE;
        s->probation_ends = l.ok ? 0 : s->probation_ends;
    }
    if (!l.ok && !s->look_failed && !atomic_load(&s->stopped))
        log_wrn(s->log, "JetStream tier cannot check for copies of this store: %s", l.error.text);
    s->look_failed = !l.ok;
    if (!l.ok)
        return RETRY;
    if (atomic_exchange(&s->standing, standing) != standing && copies_problem(standing) != NULL)
        log_err(s->log, "JetStream tier: %s", copies_problem(standing));
    return LOOK_AGAIN;
}
