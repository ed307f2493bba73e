#include "tier/service_private.h"

#include "base/must.h"

#include <inttypes.h>
#include <stdio.h>
#include <sys/mman.h>

#define DIRECTORY                "/" TIER_DIRECTORY
#define SPARE_BUFFER_LIFETIME_NS (2 * NS_PER_SECOND)
#define CHECK_RETRY_NS           (10 * NS_PER_SECOND)
#define MARKER_CHECK_INTERVAL_NS (20 * NS_PER_SECOND)
/* How long the bucket counts as full after a refused put. It is longer than the pause between two attempts of
 * an upload. */
#define FULL_TIMEOUT_NS (15 * NS_PER_SECOND)

enum {
    MEMORY_BYTES = 96 << 20,
    FINGERPRINT_BYTES = 48 << 20,
    LOADS_MAX = 40,
    JOBS_MAX = 16,
    UPLOAD_BYTES = 4 * SEGMENT_BYTES
};

/* A bucket with a reference count, because a reload replaces the bucket while jobs use it. */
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

/* A new buffer of a full segment would otherwise take 8,000 page faults on its shard. */
static void advise_huge_pages(const struct byte_buf *b)
{
    const size_t huge = 2 << 20, skipped = -(uintptr_t)b->ptr % huge;
    if (b->cap >= 4 * huge)
        (void)madvise(b->ptr + skipped, (b->cap - skipped) / huge * huge, MADV_HUGEPAGE);
}

static struct byte_buf take_buffer(struct tier_service *s, size_t size)
{
    struct byte_buf b = {0};
    pthread_mutex_lock(&s->lock);
    if (s->spare.cap >= size && s->spare.cap / 2 <= size)
        swap_spare(s, &b);
    pthread_mutex_unlock(&s->lock);
    if (b.ptr == NULL && buf_room(&b, size) != NULL)
        advise_huge_pages(&b);
    return b;
}

void service_return_buffer(struct tier_service *s, struct byte_buf *b)
{
    pthread_mutex_lock(&s->lock);
    if (b->cap > s->spare.cap) {
        swap_spare(s, b);
        s->spare_until = env_mono_ns(s->env) + SPARE_BUFFER_LIFETIME_NS;
    }
    pthread_mutex_unlock(&s->lock);
    buf_free(b);
}

void service_begin_segment(struct tier_service *s, struct segment_builder *b, uint64_t bytes, bool compress)
{
    env_random(s->env, &b->scratch.subjects.seed, sizeof b->scratch.subjects.seed);
    b->bodies = take_buffer(s, (size_t)(bytes + bytes / 16));
    b->layout.flags = compress ? SEGMENT_COMPRESSED : 0;
    if (s->keys.key.len > 0) {
        b->layout.flags |= s->keys.cipher == STORE_CIPHER_AES ? SEGMENT_SEALED | SEGMENT_AES : SEGMENT_SEALED;
        env_random(s->env, b->layout.key, sizeof b->layout.key);
    }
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

static struct shared_bucket *begin_write_request(struct tier_service *s, struct bucket_error *e)
{
    if (!atomic_load(&s->read_only))
        return begin_request(s, e);
    bucket_fail(e, "the server's configuration makes the tier read-only");
    return NULL;
}

static bool end_write(struct tier_service *s, struct shared_bucket *b, bool ok, size_t sent,
                      const struct bucket_error *e)
{
    if (!ok && e->full) {
        if (!service_is_full(s))
            log_wrn(s->log, "JetStream tier is full, and deletes removed data without its grace period");
        atomic_store(&s->full_until, env_mono_ns(s->env) + FULL_TIMEOUT_NS);
    }
    return end_request(s, b, ok, sent, 0);
}

bool service_put(struct tier_service *s, const char *key, slice bytes, struct bucket_error *e)
{
    struct shared_bucket *b = begin_write_request(s, e);
    return b != NULL && end_write(s, b, b->bucket->ops->put(b->bucket, key, bytes, e), bytes.len, e);
}

bool service_create(struct tier_service *s, const char *key, slice bytes, struct bucket_error *e)
{
    struct shared_bucket *b = begin_write_request(s, e);
    return b != NULL && end_write(s, b, b->bucket->ops->create(b->bucket, key, bytes, e), bytes.len, e);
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
    struct shared_bucket *b = begin_write_request(s, e);
    return b != NULL && end_request(s, b, b->bucket->ops->remove(b->bucket, key, e), 0, 0);
}

bool service_peek(struct tier_service *s, const char *key, size_t len, bool *found, struct byte_buf *out,
                  struct bucket_error *e)
{
    struct shared_bucket *b = begin_request(s, e);
    *found = b != NULL && b->bucket->ops->get(b->bucket, key, 0, len, out, e);
    return b != NULL && end_request(s, b, *found || e->absent, 0, 0);
}

bool service_find(struct tier_service *s, const char *key, bool *found, struct bucket_error *e)
{
    SCOPED_BUF bytes = {0};
    return service_peek(s, key, 1, found, &bytes, e);
}

/* ---- upkeep ---- */

/* Reads the test object, and sets *same to whether its content is its own key. */
static bool read_test_object(struct tier_service *s, const char *key, bool *same, struct bucket_error *e)
{
    SCOPED_BUF back = {0};
    bool ok = service_get(s, key, 0, strlen(key), &back, e);
    *same = slice_eq_str(buf_view(&back), key);
    return ok;
}

/* Tests the bucket: writes, reads and deletes a small object. It first looks the key up, because S3 hides
 * that a key is absent without the permission to list. Each store uses one key, so checks that cannot delete
 * leave only one object. */
static bool try_bucket(struct tier_service *s, bool *has_conditions, struct bucket_error *e)
{
    char key[BUCKET_KEY_MAX];
    struct bucket_error later;
    bool found, same;
    snprintf(key, sizeof key, "%016" PRIx64 ".check", s->place.location ^ s->place.volume);
    if (!service_find(s, key, &found, e))
        return false;
    if (atomic_load(&s->read_only))
        return true;
    if (!service_put(s, key, slice_str(key), e))
        return false;
    bool ok = read_test_object(s, key, &same, e) &&
              (same || bucket_fail(e, "it returns other bytes than it was given")) &&
              members_announce(s, e) && service_create(s, key, SLICE_LIT("replaced"), e) &&
              read_test_object(s, key, has_conditions, e);
    return service_remove(s, key, ok ? e : &later) && ok;
}

/* Publishes the result of a check, unless a reload has outdated it. `e` is NULL for a success. */
static void report_check(struct tier_service *s, const struct bucket_error *e, bool is_first)
{
    pthread_mutex_lock(&s->lock);
    bool current = s->check_at == TIER_NEVER && !atomic_load(&s->stopped),
         failed = s->stats.check.text[0] != '\0';
    if (current) {
        s->stats.check = e != NULL ? *e : (struct bucket_error){0};
        atomic_store(&s->is_unusable, e != NULL && failed);
    }
    pthread_mutex_unlock(&s->lock);
    if (current && e == NULL && (is_first || failed))
        log_inf(s->log, "JetStream tier is ready");
    else if (current && e != NULL && !failed)
        log_err(s->log, "JetStream tier cannot be used: %s", e->text);
}

/* Tests the bucket and logs the result. Returns how long to wait before the next test, or TIER_NEVER. */
static int64_t check_bucket(struct tier_service *s)
{
    struct bucket_error e = {0};
    bool has_conditions = true, ok = try_bucket(s, &has_conditions, &e);
    if (ok && !has_conditions)
        log_wrn(s->log,
                "JetStream tier has no conditional writes, so two copies of a stream may both write one "
                "checkpoint. Both then keep all objects");
    report_check(s, ok ? NULL : &e, true);
    return ok ? TIER_NEVER : CHECK_RETRY_NS;
}

/* Checks that this server's marker object still exists in the bucket. A follower makes no other request that
 * would reveal a lost mount. Returns how long to wait before the next check, or TIER_NEVER. */
static int64_t watch_bucket(struct tier_service *s)
{
    struct bucket_error e = {0};
    if (atomic_load(&s->member) == 0 || atomic_load(&s->read_only))
        return TIER_NEVER;
    bool ok = members_watch(s, &e);
    report_check(s, ok ? NULL : &e, false);
    return ok ? MARKER_CHECK_INTERVAL_NS : CHECK_RETRY_NS;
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

static void tidy(void *ctx)
{
    disk_cache_tidy(ctx);
}

static void on_cache_tidied(void *ctx)
{
    struct tier_service *s = ctx;
    pthread_mutex_lock(&s->lock);
    s->cache.tidying = false;
    pthread_mutex_unlock(&s->lock);
}

static void upkeep(void *ctx)
{
    struct tier_service *s = ctx;
    run_if_due(s, &s->check_at, check_bucket);
    run_if_due(s, &s->watch_at, watch_bucket);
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
    SCOPED_BUF unused = {0};
    if (s->spare_until <= now)
        swap_spare(s, &unused);
    if (service_is_full(s) && s->reap_at != TIER_NEVER && s->reap_at > now + 2 * NS_PER_SECOND)
        s->reap_at = now + 2 * NS_PER_SECOND;
    bool tidies =
        (s->bucket != NULL || s->cache.emptied) && !s->cache.tidying && disk_cache_is_untidy(&s->cache);
    s->cache.tidying |= tidies;
    bool starts = s->bucket != NULL && !s->upkeep_runs &&
                  (s->check_at <= now || s->watch_at <= now || s->reap_at <= now);
    s->upkeep_runs |= starts;
    pthread_mutex_unlock(&s->lock);
    if (tidies && env_job(loop, &(struct env_job){tidy, on_cache_tidied, s, .disk = true}) != 0)
        on_cache_tidied(s);
    if (starts && env_job(loop, &(struct env_job){upkeep, upkeep_done, s, .waits = true}) != 0)
        upkeep_done(s);
}

/* ---- lifecycle ---- */

struct tier_service *tier_service_new(struct env *env, struct log *log, const char *store_dir,
                                      struct store_keys keys, _Atomic int64_t *disk_used,
                                      _Atomic int64_t *disk_limit)
{
    size_t size = strlen(store_dir) + sizeof DIRECTORY;
    struct tier_service *s = must_calloc(1, sizeof *s + size);
    s->env = env;
    s->log = log;
    s->keys = keys;
    s->keys.info = SLICE_EMPTY;
    s->disk_used = disk_used;
    s->disk_limit = disk_limit;
    ledger_init(&s->memory, MEMORY_BYTES);
    ledger_init(&s->jobs, JOBS_MAX);
    ledger_init(&s->fingerprints, FINGERPRINT_BYTES);
    ledger_init(&s->loads, LOADS_MAX);
    ledger_init(&s->uploads, UPLOAD_BYTES);
    pthread_mutex_init(&s->lock, NULL);
    snprintf(s->dir, size, "%s" DIRECTORY, store_dir);
    return s;
}

void tier_service_configure(struct tier_service *s, struct bucket *bucket,
                            const struct tier_service_settings *settings)
{
    struct shared_bucket *next = NULL;
    if (bucket != NULL) {
        next = must_malloc(sizeof *next);
        place_keep_identity(s);
        next->bucket = bucket;
        atomic_init(&next->users, 1);
    }
    pthread_mutex_lock(&s->lock);
    struct shared_bucket *old = s->bucket;
    s->bucket = next;
    s->cache.limit = settings->cache_bytes;
    atomic_store(&s->subject_bytes, settings->subject_bytes);
    atomic_store(&s->grace, settings->grace);
    atomic_store(&s->read_only, settings->read_only);
    s->check_at = s->watch_at = s->reap_at = 0;
    s->stats.check.text[0] = '\0';
    atomic_store(&s->is_unusable, next == NULL);
    pthread_mutex_unlock(&s->lock);
    cancel(old);
    release(old);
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
}

bool tier_service_is_unusable(struct tier_service *s)
{
    return atomic_load(&s->is_unusable);
}

bool tier_service_has_waiting_followers(struct tier_service *s)
{
    return atomic_load(&s->escorts) > 0;
}

int64_t tier_service_cached(struct tier_service *s)
{
    return (int64_t)atomic_load(&s->cache.bytes);
}

int tier_service_count_flush(struct tier_service *s, int change)
{
    return atomic_fetch_add(&s->flushes, change) + change;
}
