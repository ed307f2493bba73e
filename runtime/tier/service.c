#include "tier/service_private.h"

#include <inttypes.h>
#include <stdio.h>

#define DIRECTORY   "/jetstream-tier"
#define SPARE_KEPT  (2 * TIER_SECOND)
#define CHECK_AGAIN (10 * TIER_SECOND)

enum { MEMORY_BYTES = 96 << 20, LOADS_MAX = 64, UPLOAD_BYTES = 4 * SEGMENT_BYTES };

/* A reload replaces the bucket while jobs use it. */
struct shared_bucket {
    struct bucket *bucket;
    atomic_uint users;
};

static void release(struct shared_bucket *b)
{
    if (b == NULL || atomic_fetch_sub(&b->users, 1) > 1)
        return;
    b->bucket->ops->free(b->bucket);
    free(b);
}

static void cancel(const struct shared_bucket *b)
{
    if (b != NULL && b->bucket->ops->cancel != NULL)
        b->bucket->ops->cancel(b->bucket);
}

/* ---- the spare buffer ---- */

static void swap_spare(struct tier_service *s, struct byte_buf *b)
{
    const struct byte_buf spare = s->spare;
    s->spare = (struct byte_buf){.ptr = b->ptr, .cap = b->cap};
    *b = spare;
}

struct byte_buf service_take_buffer(struct tier_service *s, size_t size)
{
    struct byte_buf b = {0};
    pthread_mutex_lock(&s->lock);
    if (s->spare.cap >= size && s->spare.cap / 2 <= size)
        swap_spare(s, &b);
    pthread_mutex_unlock(&s->lock);
    (void)buf_room(&b, size);
    return b;
}

void service_return_buffer(struct tier_service *s, struct byte_buf *b)
{
    pthread_mutex_lock(&s->lock);
    if (b->cap > s->spare.cap) {
        swap_spare(s, b);
        s->spare_until = env_mono_ns(s->env) + SPARE_KEPT;
    }
    pthread_mutex_unlock(&s->lock);
    buf_free(b);
}

/* ---- requests ---- */

static struct shared_bucket *begin_request(struct tier_service *s, struct bucket_error *e)
{
    bool stopped = atomic_load(&s->stopped);
    pthread_mutex_lock(&s->lock);
    struct shared_bucket *b = stopped ? NULL : s->bucket;
    if (b != NULL)
        atomic_fetch_add(&b->users, 1);
    pthread_mutex_unlock(&s->lock);
    if (b == NULL)
        bucket_fail(e, stopped ? "the server is stopping" : "the server's configuration has no tier");
    return b;
}

static bool end_request(struct tier_service *s, struct shared_bucket *b, bool ok, size_t sent,
                        size_t received)
{
    release(b);
    pthread_mutex_lock(&s->lock);
    s->stats.requests++;
    s->stats.errors += !ok;
    s->stats.uploaded_bytes += ok ? sent : 0;
    s->stats.downloaded_bytes += ok ? received : 0;
    pthread_mutex_unlock(&s->lock);
    return ok;
}

bool service_put(struct tier_service *s, const char *key, slice bytes, struct bucket_error *e)
{
    struct shared_bucket *b = begin_request(s, e);
    return b != NULL && end_request(s, b, b->bucket->ops->put(b->bucket, key, bytes, e), bytes.len, 0);
}

bool service_get(struct tier_service *s, const char *key, uint64_t offset, size_t len, struct byte_buf *out,
                 struct bucket_error *e)
{
    struct shared_bucket *b = begin_request(s, e);
    bool ok = b != NULL && b->bucket->ops->get(b->bucket, key, offset, len, out, e);
    return b != NULL && end_request(s, b, ok, 0, out->len);
}

bool service_remove(struct tier_service *s, const char *key, struct bucket_error *e)
{
    struct shared_bucket *b = begin_request(s, e);
    return b != NULL && end_request(s, b, b->bucket->ops->remove(b->bucket, key, e), 0, 0);
}

bool service_find(struct tier_service *s, const char *key, bool *found, struct bucket_error *e)
{
    struct byte_buf bytes = {0};
    struct shared_bucket *b = begin_request(s, e);
    *found = b != NULL && b->bucket->ops->get(b->bucket, key, 0, 1, &bytes, e);
    buf_free(&bytes);
    return b != NULL && end_request(s, b, *found || e->absent, 0, 0);
}

enum ownership service_ownership(struct tier_service *s, const char *marker, struct bucket_error *e)
{
    bool found;
    if (!service_find(s, marker, &found, e))
        return OWNER_UNKNOWN;
    if (found)
        bucket_fail(e, "a recovered stream has taken over its objects (%s)", marker);
    return found ? TAKEN_OVER : OWNED;
}

bool service_has_checkpoint(struct tier_service *s, const char *key, struct bucket_error *e)
{
    struct byte_buf bytes = {0};
    bool found = service_get(s, key, 0, 1, &bytes, e);
    buf_free(&bytes);
    if (!found && e->absent)
        bucket_fail(e,
                    "its last checkpoint is missing, so the tier is not mounted or not shared, or this store "
                    "is an old copy (%s)",
                    key);
    return found;
}

struct tier_claim tier_claim_of(const struct manifest *m)
{
    struct tier_claim claim = {0};
    tier_owner_key(m->prefix, m->recoveries + 1, claim.successor);
    if (m->checkpoint.version != 0)
        tier_key(m->prefix, m->checkpoint, claim.checkpoint);
    return claim;
}

bool service_check_claim(struct tier_service *s, const struct tier_claim *claim, struct bucket_error *e)
{
    enum standing standing = atomic_load(&s->standing);
    if (standing == STANDING_COPY || standing == STANDING_FOREIGN)
        return bucket_fail(e, "%s", copies_problem(standing));
    return service_ownership(s, claim->successor, e) == OWNED &&
           (claim->checkpoint[0] == '\0' || service_has_checkpoint(s, claim->checkpoint, e));
}

/* ---- upkeep ---- */

/* Writes, reads and deletes a small object. Without the permission to list, S3 hides that a key is absent. */
static bool try_bucket(struct tier_service *s, struct bucket_error *e)
{
    char key[BUCKET_KEY_MAX];
    struct bucket_error later;
    struct byte_buf back = {0};
    uint64_t nonce;
    env_random(s->env, &nonce, sizeof nonce);
    snprintf(key, sizeof key, "%016" PRIx64 ".check", nonce);
    if (service_ownership(s, key, e) != OWNED || !service_put(s, key, slice_str(key), e))
        return false;
    bool ok =
        service_get(s, key, 0, strlen(key), &back, e) &&
        (slice_eq_str(buf_view(&back), key) || bucket_fail(e, "it returns other bytes than it was given"));
    buf_free(&back);
    return service_remove(s, key, ok ? e : &later) && ok;
}

/* Returns how long to wait for the next check, or TIER_NEVER. */
static int64_t check_bucket(struct tier_service *s)
{
    struct bucket_error e = {0};
    bool ok = try_bucket(s, &e) && members_announce(s, &e);
    if (ok)
        e = (struct bucket_error){0};
    pthread_mutex_lock(&s->lock);
    bool current = s->check_at == TIER_NEVER && !atomic_load(&s->stopped),
         known = s->stats.check.text[0] != '\0';
    if (current)
        s->stats.check = e;
    pthread_mutex_unlock(&s->lock);
    if (current && ok)
        log_inf(s->log, "JetStream tier is ready");
    else if (current && !known)
        log_err(s->log, "JetStream tier cannot be used: %s", e.text);
    return ok ? TIER_NEVER : CHECK_AGAIN;
}

/* Runs the task if its time has come. Other threads may set the time again meanwhile. */
static void run_if_due(struct tier_service *s, int64_t *at, int64_t (*task)(struct tier_service *))
{
    pthread_mutex_lock(&s->lock);
    bool due = *at <= env_mono_ns(s->env);
    *at = due ? TIER_NEVER : *at;
    pthread_mutex_unlock(&s->lock);
    int64_t pause = due ? task(s) : TIER_NEVER;
    pthread_mutex_lock(&s->lock);
    if (pause != TIER_NEVER && *at == TIER_NEVER)
        *at = env_mono_ns(s->env) + pause;
    pthread_mutex_unlock(&s->lock);
}

void service_look_for_copies(struct tier_service *s)
{
    run_if_due(s, &s->look_at, copies_look);
}

static void upkeep(void *ctx)
{
    struct tier_service *s = ctx;
    disk_cache_tidy(s);
    run_if_due(s, &s->check_at, check_bucket);
    service_look_for_copies(s);
    run_if_due(s, &s->reap_at, reaper_run);
}

static void upkeep_done(void *ctx)
{
    struct tier_service *s = ctx;
    pthread_mutex_lock(&s->lock);
    s->upkeep_runs = false;
    pthread_mutex_unlock(&s->lock);
}

void tier_service_tick(struct tier_service *s, struct env_loop *loop)
{
    pthread_mutex_lock(&s->lock);
    int64_t now = env_mono_ns(s->env);
    struct byte_buf unused = {0};
    if (s->spare_until <= now)
        swap_spare(s, &unused);
    bool starts =
        s->bucket != NULL && !s->upkeep_runs &&
        (disk_cache_is_untidy(&s->cache) || s->check_at <= now || s->look_at <= now || s->reap_at <= now);
    s->upkeep_runs |= starts;
    pthread_mutex_unlock(&s->lock);
    buf_free(&unused);
    if (starts && env_job(loop, &(struct env_job){upkeep, upkeep_done, s, .waits = true}) != 0)
        upkeep_done(s);
}

/* ---- lifecycle ---- */

struct tier_service *tier_service_new(struct env *env, struct log *log, const char *store_dir,
                                      struct store_keys keys, _Atomic int64_t *disk_used,
                                      _Atomic int64_t *disk_limit)
{
    size_t size = strlen(store_dir) + sizeof DIRECTORY;
    struct tier_service *s = calloc(1, sizeof *s + size);
    if (s == NULL)
        return NULL;
    s->env = env;
    s->log = log;
    s->probation_ends = TIER_NEVER;
    s->keys = keys;
    s->keys.info = SLICE_EMPTY;
    s->disk_used = disk_used;
    s->disk_limit = disk_limit;
    ledger_init(&s->memory, MEMORY_BYTES);
    ledger_init(&s->loads, LOADS_MAX);
    ledger_init(&s->uploads, UPLOAD_BYTES);
    pthread_mutex_init(&s->lock, NULL);
    snprintf(s->dir, size, "%s" DIRECTORY, store_dir);
    return s;
}

bool tier_service_configure(struct tier_service *s, struct bucket *bucket, uint64_t cache_bytes)
{
    struct shared_bucket *next = NULL;
    if (bucket != NULL) {
        next = malloc(sizeof *next);
        if (next == NULL) {
            bucket->ops->free(bucket);
            return false;
        }
        next->bucket = bucket;
        atomic_init(&next->users, 1);
    }
    pthread_mutex_lock(&s->lock);
    struct shared_bucket *old = s->bucket;
    s->bucket = next;
    s->cache.limit = cache_bytes;
    s->check_at = s->look_at = s->reap_at = 0;
    s->stats.check.text[0] = '\0';
    pthread_mutex_unlock(&s->lock);
    cancel(old);
    release(old);
    return true;
}

void tier_service_stop(struct tier_service *s)
{
    atomic_store(&s->stopped, true);
    pthread_mutex_lock(&s->lock);
    cancel(s->bucket);
    pthread_mutex_unlock(&s->lock);
}

void tier_service_free(struct tier_service *s)
{
    if (s == NULL)
        return;
    release(s->bucket);
    table_free_items(&s->cache.parts);
    buf_free(&s->spare);
    buf_free(&s->cache.forgotten);
    pthread_mutex_destroy(&s->lock);
    free(s);
}

void tier_service_stats(struct tier_service *s, struct tier_service_stats *out)
{
    pthread_mutex_lock(&s->lock);
    *out = s->stats;
    out->configured = s->bucket != NULL;
    out->remote_bytes = (uint64_t)atomic_load(&s->remote_bytes);
    out->cache_bytes = s->cache.bytes;
    pthread_mutex_unlock(&s->lock);
    const char *problem = copies_problem(atomic_load(&s->standing));
    if (out->configured && problem != NULL)
        bucket_fail(&out->check, "%s", problem);
}
