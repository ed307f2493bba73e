/* Keeps downloaded parts as files, in the form that they have in the bucket. Nothing is fsynced: every read
 * checks the part's checksum, and a start empties the cache. A file that cannot be written or read only costs
 * a download.
 *
 * The cache yields to writes: it takes at most half of what the streams leave of max_file_store and of the
 * file system. A job checks that every second. */
#include "store/files.h"
#include "base/must.h"
#include "tier/service_private.h"

#include <inttypes.h>
#include <stdio.h>

/* The most bytes that the cache leaves unused in addition, because the stores refuse writes before the file
 * system is full. */
enum { RESERVE = 256 << 20 };

struct part_id {
    uint64_t nonce;
    uint32_t at, crc;
};

struct cached_part {
    struct table_item item;
    struct cached_part *older, *newer;
    struct part_id id;
    /* file: the number that names the part's file in the cache directory. bytes: its size, rounded up to
     * whole pages. */
    uint64_t file, bytes;
};

static bool path_of(const struct tier_service *s, uint64_t file, char path[DISK_PATH_MAX])
{
    return (size_t)snprintf(path, DISK_PATH_MAX, "%s/cache/%" PRIu64, s->dir, file) < DISK_PATH_MAX;
}

/* ---- the list of cached parts; the caller holds the service's lock ---- */

static void add_part_to_lru(struct tier_service *s, struct cached_part *p)
{
    struct disk_cache *c = &s->cache;
    p->older = c->newest;
    p->newer = NULL;
    *(c->newest != NULL ? &c->newest->newer : &c->oldest) = p;
    c->newest = p;
    table_put(&c->parts, &p->item, slice_make(&p->id, sizeof p->id));
    c->bytes += p->bytes;
    atomic_fetch_add(s->disk_used, (int64_t)p->bytes);
}

/* Takes the part out of the cache, puts it in front of `chain`, and returns the new chain. */
static struct cached_part *remove_part_from_lru(struct tier_service *s, struct cached_part *p,
                                                struct cached_part *chain)
{
    struct disk_cache *c = &s->cache;
    *(p->older != NULL ? &p->older->newer : &c->oldest) = p->newer;
    *(p->newer != NULL ? &p->newer->older : &c->newest) = p->older;
    table_drop(&c->parts, &p->item);
    c->bytes -= p->bytes;
    atomic_fetch_sub(s->disk_used, (int64_t)p->bytes);
    p->older = chain;
    return p;
}

static uint64_t cache_capacity(struct tier_service *s)
{
    int64_t limit = atomic_load(s->disk_limit),
            left = limit - (atomic_load(s->disk_used) - (int64_t)s->cache.bytes);
    uint64_t room = min_u64(s->cache.limit, s->cache.disk_room);
    return limit < 0 ? room : left <= 0 ? 0 : min_u64(room, (uint64_t)left / 2);
}

static struct cached_part *evict_excess_parts(struct tier_service *s, struct cached_part *chain)
{
    while (s->cache.bytes > cache_capacity(s))
        chain = remove_part_from_lru(s, s->cache.oldest, chain);
    return chain;
}

static int compare_nonces(const void *a, const void *b)
{
    return memcmp(a, b, sizeof(uint64_t));
}

static struct cached_part *evict_parts_of_forgotten_objects(struct tier_service *s)
{
    struct byte_buf *nonces = &s->cache.forgotten;
    struct cached_part *chain = NULL;
    size_t count = nonces->len / sizeof(uint64_t);
    if (count > 0)
        qsort(nonces->ptr, count, sizeof(uint64_t), compare_nonces);
    for (struct cached_part *p = count > 0 || nonces->failed ? s->cache.oldest : NULL, *next; p != NULL;
         p = next) {
        next = p->newer;
        if (nonces->failed || (count > 0 && bsearch(&p->id.nonce, nonces->ptr, count, sizeof(uint64_t),
                                                    compare_nonces) != NULL))
            chain = remove_part_from_lru(s, p, chain);
    }
    buf_free(nonces);
    return chain;
}

/* Returns true if the cache needs the periodic job disk_cache_tidy: to empty it after a start, to check its
 * size against the free space, or to delete obsolete parts. */
bool disk_cache_is_untidy(const struct disk_cache *c)
{
    return !c->emptied || c->bytes > 0 || c->disk_room < c->limit || c->forgotten.len > 0 ||
           c->forgotten.failed;
}

/* ---- files ---- */

static void delete_chain(struct tier_service *s, struct cached_part *p)
{
    char path[DISK_PATH_MAX];
    for (struct cached_part *next; p != NULL; p = next) {
        next = p->older;
        if (path_of(s, p->file, path))
            (void)disk_unlink(s->env->disk, path); /* A leftover file is harmless. */
        free(p);
    }
}

static bool write_file(struct tier_service *s, uint64_t file, slice bytes)
{
    char path[DISK_PATH_MAX];
    struct disk_file *f;
    if (!path_of(s, file, path) ||
        disk_open(s->env->disk, path, DISK_WRITE | DISK_CREATE | DISK_TRUNC, &f) != 0)
        return false;
    bool written = disk_pwrite(f, bytes.ptr, bytes.len, 0) >= 0;
    return disk_close(f) == 0 && written;
}

static void add_to_cache(struct tier_service *s, struct part_id id, slice bytes)
{
    pthread_mutex_lock(&s->lock);
    uint64_t file = s->cache.emptied && bytes.len <= cache_capacity(s) ? ++s->cache.files : 0;
    pthread_mutex_unlock(&s->lock);
    struct cached_part *p = file != 0 ? must_malloc(sizeof *p) : NULL, *gone = p;
    if (p == NULL)
        return;
    *p = (struct cached_part){.id = id, .file = file, .bytes = disk_whole_pages(bytes.len)};
    if (write_file(s, file, bytes)) {
        pthread_mutex_lock(&s->lock);
        struct cached_part *same = table_get(&s->cache.parts, slice_make(&id, sizeof id));
        gone = same != NULL ? remove_part_from_lru(s, same, NULL) : NULL;
        add_part_to_lru(s, p);
        gone = evict_excess_parts(s, gone);
        pthread_mutex_unlock(&s->lock);
    }
    delete_chain(s, gone);
}

bool disk_cache_read(struct tier_service *s, uint64_t nonce, struct segment_part part, struct byte_buf *out)
{
    char path[DISK_PATH_MAX];
    const struct part_id id = {nonce, part.at, part.crc};
    pthread_mutex_lock(&s->lock);
    struct cached_part *p = table_get(&s->cache.parts, slice_make(&id, sizeof id));
    uint64_t file = p != NULL ? p->file : 0;
    if (p != NULL)
        add_part_to_lru(s, remove_part_from_lru(s, p, NULL));
    s->stats.cache_hits += p != NULL;
    s->stats.cache_misses += p == NULL;
    pthread_mutex_unlock(&s->lock);
    if (file != 0 && path_of(s, file, path) && files_read(s->env->disk, path, part.len, out) == STORE_OK &&
        segment_part_is_intact(part, buf_view(out)))
        return true;
    buf_free(out);
    return false;
}

bool disk_cache_fill(struct tier_service *s, const char *key, uint64_t nonce, struct segment_part part,
                     struct byte_buf *out, struct bucket_error *e)
{
    if (!service_get(s, key, part.at, part.len, out, e))
        return false;
    if (!segment_part_is_intact(part, buf_view(out)))
        return bucket_fail(e, "%s is damaged in the %" PRIu32 " bytes at offset %" PRIu32, key, part.len,
                           part.at);
    add_to_cache(s, (struct part_id){nonce, part.at, part.crc}, buf_view(out));
    return true;
}

void disk_cache_forget(struct tier_service *s, uint64_t nonce)
{
    pthread_mutex_lock(&s->lock);
    if (s->cache.bytes > 0)
        buf_bytes(&s->cache.forgotten, &nonce, sizeof nonce);
    pthread_mutex_unlock(&s->lock);
}

static void empty_directory(struct tier_service *s)
{
    char dir[DISK_PATH_MAX];
    enum store_rc rc =
        files_path(dir, s->dir, "cache") ? files_remove_tree(s->env->disk, dir) : STORE_INVALID;
    if (rc == STORE_OK)
        rc = files_make_dirs(s->env->disk, dir, false);
    if (rc != STORE_OK)
        log_wrn(s->log, "JetStream tier cannot set up its cache in \"%s\": %s", s->dir, store_rc_text(rc));
}

void disk_cache_tidy(struct tier_service *s)
{
    if (!s->cache.emptied) /* Only this job sets `emptied`, so it needs no lock to read it. */
        empty_directory(s);
    uint64_t left, total;
    bool known = disk_space(s->env->disk, s->dir, &left, &total) == 0;
    pthread_mutex_lock(&s->lock);
    s->cache.disk_room = known ? left / 2 + s->cache.bytes / 2 : UINT64_MAX;
    s->cache.disk_room -= known ? min_u64(s->cache.disk_room, min_u64(total / 16, RESERVE)) : 0;
    s->cache.emptied = true;
    struct cached_part *gone = evict_excess_parts(s, evict_parts_of_forgotten_objects(s));
    pthread_mutex_unlock(&s->lock);
    delete_chain(s, gone);
}
