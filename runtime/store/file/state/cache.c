/* Images of blocks, and the budget that they share. */
#include "store/file/state/state.h"

#include "base/array.h"
#include "base/huge_pages.h"
#include "base/must.h"
#include "base/prefetch.h"
#include "base/memory_budget.h"

#define CAP_MIN      4096u
#define SPARE_MIN    (1u << 20)
#define JUMP_TO_FULL (2u << 20) /* an image that grew so far will fill its block */
#define POOL_STEP    (64u << 10)
#define RESTS_MAX    5     /* store_cache_rest: what nobody has read for so long goes */
#define RESTED_MAX   128   /* images that one call looks at */
#define DEAD_MAX     8192u /* less than this may stay when no message is left in it */

struct store_cache *store_cache_new(size_t budget)
{
    struct store_cache *c = must_calloc(1, sizeof *c);
    c->budget = budget;
    for (int i = 0; i < 2; i++)
        c->rings[i].ends.newer = c->rings[i].ends.older = &c->rings[i].ends;
    return c;
}

void store_cache_join(struct store_cache *c, struct store_cache_pool *pool)
{
    c->pool = pool;
}

/* Enters the cache's size in its pool, and returns how many bytes it may hold now. Small changes are not
 * entered, so that the threads seldom write to the shared counter. */
static size_t budget_now(struct store_cache *c)
{
    if (c->pool == NULL)
        return c->budget;
    size_t used = c->rings[0].used + c->rings[1].used + c->draft_bytes;
    size_t rounded = used - used % POOL_STEP;
    if (rounded != c->pooled)
        atomic_fetch_add_explicit(&c->pool->used, rounded - c->pooled, memory_order_relaxed);
    memory_budget_follow(c->pool->memory, MEMORY_CACHES, (int64_t)c->pooled, (int64_t)rounded);
    c->pooled = rounded;
    if (memory_budget_pressure(c->pool->memory) >= MEMORY_TIGHT)
        return c->budget / 4;
    size_t others = atomic_load_explicit(&c->pool->used, memory_order_relaxed) - c->pooled;
    size_t unused = c->pool->budget > others ? c->pool->budget - others : 0;
    return unused > c->budget ? unused : c->budget;
}

/* Returns the memory limit for the blocks that are being written. The spare buffers have the same limit. */
static size_t write_buffer_memory_limit(const struct store_cache *c)
{
    const size_t quarter = c->pool != NULL ? c->pool->budget / 4 : 0;
    return c->budget > quarter ? c->budget : quarter;
}

bool cache_affords(const struct store_cache *c, size_t bytes)
{
    if (c->pool == NULL || c->pool->memory == NULL)
        return true;
    for (const struct image_buf *b = c->spares; bytes > 0 && b != NULL; b = b->next_spare) {
        if (b->cap >= bytes)
            return true;
    }
    return c->rings[0].used + bytes <= write_buffer_memory_limit(c);
}

static bool memory_is_ample(const struct store_cache *c)
{
    return c->pool == NULL || memory_budget_pressure(c->pool->memory) == MEMORY_AMPLE;
}

static void set_spare_bytes(struct store_cache *c, size_t bytes)
{
    if (c->pool != NULL)
        memory_budget_follow(c->pool->memory, MEMORY_CACHES, (int64_t)c->spare_bytes, (int64_t)bytes);
    c->spare_bytes = bytes;
}

static struct image_buf *take_spare_buffer(struct store_cache *c, struct image_buf **at)
{
    struct image_buf *b = *at;
    *at = b->next_spare;
    set_spare_bytes(c, c->spare_bytes - b->cap);
    return b;
}

/* Frees the spare buffers that have stayed unused over at least `rests` calls of store_cache_rest. */
static void free_idle_spare_buffers(struct store_cache *c, unsigned rests)
{
    for (struct image_buf **at = &c->spares; *at != NULL;) {
        if (c->rests - (*at)->spared >= rests)
            image_buf_release(take_spare_buffer(c, at));
        else
            at = &(*at)->next_spare;
    }
}

void store_cache_free(struct store_cache *c)
{
    if (c == NULL)
        return;
    if (c->pool != NULL) {
        atomic_fetch_sub_explicit(&c->pool->used, c->pooled, memory_order_relaxed);
        memory_budget_follow(c->pool->memory, MEMORY_CACHES, (int64_t)c->pooled, 0);
    }
    free_idle_spare_buffers(c, 0);
    free(c);
}

size_t store_cache_memory(const struct store_cache *c)
{
    return c->rings[0].used + c->rings[1].used + c->draft_bytes + c->spare_bytes;
}

static struct image_buf *buf_new(struct store_cache *c, size_t cap)
{
    for (struct image_buf **at = &c->spares; cap >= SPARE_MIN / 4 && *at != NULL; at = &(*at)->next_spare) {
        if ((*at)->cap >= cap && (*at)->cap / 4 <= cap)
            return take_spare_buffer(c, at);
    }
    struct image_buf *b = must_malloc(sizeof *b);
    *b = (struct image_buf){.cap = cap, .refs = 1, .mapped = cap >= HUGE_PAGE};
    b->bytes = b->mapped ? huge_pages_map(cap) : malloc(cap);
    if (b->bytes == NULL) {
        free(b);
        return NULL;
    }
    return b;
}

void image_buf_release(struct image_buf *b)
{
    if (--b->refs > 0)
        return;
    if (b->mapped)
        huge_pages_unmap(b->bytes, b->cap);
    else
        free(b->bytes);
    free(b);
}

/* Large buffers are kept for the next blocks, because mapping 8 MiB again costs more than filling it. The
 * cache keeps at least one, and prefers the largest, which can serve any block. */
void image_buf_recycle(struct store_cache *c, struct image_buf *b)
{
    if (b->refs > 1 || b->cap < SPARE_MIN || b->cap > (size_t)2 * STORE_BLOCK_MAX || !memory_is_ample(c)) {
        image_buf_release(b);
        return;
    }
    b->spared = c->rests;
    b->next_spare = c->spares;
    c->spares = b;
    set_spare_bytes(c, c->spare_bytes + b->cap);
    while (c->spares->next_spare != NULL && c->spare_bytes > write_buffer_memory_limit(c)) {
        struct image_buf **smallest = &c->spares;
        for (struct image_buf **at = smallest; *at != NULL; at = &(*at)->next_spare)
            smallest = (*at)->cap <= (*smallest)->cap ? at : smallest;
        image_buf_release(take_spare_buffer(c, smallest));
    }
}

static void ring_remove(struct image *m)
{
    m->older->newer = m->newer;
    m->newer->older = m->older;
}

static void ring_add_newest(struct store_cache *c, struct image *m)
{
    struct image *ends = &c->rings[m->lasting].ends;
    m->older = ends->older;
    m->newer = ends;
    ends->older->newer = m;
    ends->older = m;
}

static struct image *image_around(struct store_cache *c, struct block *b, struct image_buf *buf, bool lasting)
{
    if (buf == NULL)
        return NULL;
    struct image *m = must_calloc(1, sizeof *m);
    m->buf = buf;
    m->block = b;
    m->read = c->rests;
    m->lasting = lasting;
    ring_add_newest(c, m);
    return m;
}

static struct image *image_at(struct store_cache *c, struct block *b, uint64_t base, size_t cap, bool lasting)
{
    struct image *m = image_around(c, b, buf_new(c, cap < CAP_MIN ? CAP_MIN : cap), lasting);
    if (m != NULL)
        m->base = base;
    return m;
}

struct image *image_new(struct store_cache *c, struct block *b, uint64_t base, size_t cap)
{
    return image_at(c, b, base, cap, false);
}

struct image *image_new_lasting(struct store_cache *c, struct block *b, uint64_t base, size_t cap)
{
    return image_at(c, b, base, cap, true);
}

bool image_is_newest(const struct store_cache *c, const struct image *m)
{
    return c->rings[m->lasting].ends.older == m;
}

struct image *image_adopt(struct store_cache *c, struct block *b, struct byte_buf *bytes)
{
    if (bytes->ptr == NULL)
        return image_new(c, b, 0, 0);
    struct image_buf *buf = must_malloc(sizeof *buf);
    *buf = (struct image_buf){.bytes = bytes->ptr, .cap = bytes->cap, .refs = 1};
    size_t len = bytes->len;
    *bytes = (struct byte_buf){0};
    struct image *m = image_around(c, b, buf, true);
    if (m != NULL)
        m->len = len;
    return m;
}

void image_free(struct store_cache *c, struct image *m)
{
    ring_remove(m);
    c->rings[m->lasting].used -= m->charged;
    image_buf_recycle(c, m->buf);
    free(m->offsets);
    struct block *b = m->block;
    if (b->image == m)
        b->image = NULL;
    else if (m->selection.key.len > 0)
        table_drop(&b->selections, &m->selection);
    else if (m->is_window && b->places.place[m->place].window == m)
        b->places.place[m->place].window = NULL;
    free(m);
}

bool image_room(struct store_cache *c, struct image *m, size_t n)
{
    if (m->buf->cap - m->len >= n)
        return true;
    size_t cap = m->buf->cap * 2;
    size_t full = (size_t)m->block->fs->block_size;
    if (cap > JUMP_TO_FULL && cap < full && cache_affords(c, full))
        cap = full;
    if (cap < m->len + n)
        cap = m->len + n;
    struct image_buf *bigger = buf_new(c, cap);
    if (bigger == NULL)
        return false;
    memcpy(bigger->bytes, m->buf->bytes, m->len);
    image_buf_recycle(c, m->buf); /* a write under way keeps its own reference */
    m->buf = bigger;
    return true;
}

bool image_add_offset(struct image *m, uint32_t offset, uint64_t seq)
{
    if (!ARRAY_RESERVE(m->offsets, m->offset_cap, m->count + 1, 64))
        return false;
    if (m->count == 0)
        m->first_seq = seq;
    m->offsets[m->count++] = offset;
    return true;
}

/* Everything in it is on disk (as far as the sync mode promises): it can be read again. */
static bool can_drop(const struct image *m)
{
    return m->block->durable == m->block->raw;
}

static void trim_ring(struct store_cache *c, struct store_ring *r, size_t most, const struct image *keep)
{
    for (struct image *old = r->ends.newer; r->used > most && old != &r->ends;) {
        struct image *next = old->newer;
        if (old != keep && can_drop(old))
            image_free(c, old);
        old = next;
    }
}

/* Drop what was not used for long, but not `keep`, until the budget holds. */
static void trim(struct store_cache *c, const struct image *keep)
{
    struct store_ring *passing = &c->rings[0], *lasting = &c->rings[1];
    size_t budget = budget_now(c);
    if (!memory_is_ample(c))
        free_idle_spare_buffers(c, 0);
    /* All threads that read sequentially share a quarter of the pool. */
    size_t most = c->pool != NULL && budget > c->pool->budget / 4 * 3 ? budget - c->pool->budget / 4 * 3 : 0;
    trim_ring(c, passing, most > c->budget / 4 ? most : c->budget / 4, keep);
    size_t taken = passing->used + c->draft_bytes;
    trim_ring(c, lasting, budget > taken ? budget - taken : 0, keep);
}

void image_grown(struct store_cache *c, struct image *m)
{
    size_t now = m->buf->cap + m->offset_cap * sizeof m->offsets[0] + sizeof *m;
    bool grown = now != m->charged;
    struct store_ring *r = &c->rings[m->lasting];
    r->used = r->used - m->charged + now;
    m->charged = now;
    if (r->ends.older != m) {
        ring_remove(m);
        ring_add_newest(c, m);
    }
    if (grown)
        trim(c, m);
}

void image_touch(struct store_cache *c, struct image *m)
{
    m->read = c->rests;
    image_grown(c, m);
}

/* Nobody has read it for a while, a shorter one if no message in it is left, and the disk has it. */
static bool can_rest(const struct store_cache *c, const struct image *m)
{
    bool dead = m->block->msgs == 0 && m->buf->cap > DEAD_MAX;
    return c->rests - m->read > (dead ? 1 : RESTS_MAX) && can_drop(m);
}

void image_settled(struct store_cache *c, struct block *b)
{
    trim(c, c->rings[0].ends.older);
    if (b->image != NULL && can_rest(c, b->image))
        image_free(c, b->image);
}

static void rest_ring(struct store_cache *c, struct image *ends)
{
    struct image *m = ends->newer, *next;
    for (unsigned n = 0; m != ends && n < RESTED_MAX; n++, m = next) {
        next = m->newer;
        if (can_rest(c, m))
            image_free(c, m);
    }
}

void store_cache_rest(struct store_cache *c)
{
    c->rests++;
    for (int i = 0; i < 2; i++)
        rest_ring(c, &c->rings[i].ends);
    if (c->pool != NULL)
        trim(c, NULL);
    free_idle_spare_buffers(c, RESTS_MAX + 1);
}

/* The caller reads the record next. The prefetch loads its first cache lines in parallel. */
static void prefetch_record(const struct image *m, size_t i)
{
    enum { LINE = 64, MOST = 4 * LINE };
    size_t left = m->len - m->offsets[i];
    for (size_t at = LINE; at < left && at < MOST; at += LINE)
        prefetch(image_record(m, i) + at);
}

size_t image_lower_bound(const struct image *m, uint64_t seq)
{
    if (m->count == 0)
        return 0;
    uint64_t first = m->first_seq;
    if (seq <= first)
        return 0;
    /* Without gaps the place follows from the first sequence; with gaps it lies before that. */
    size_t guess = seq - first < m->count ? (size_t)(seq - first) : m->count;
    if (guess < m->count) {
        prefetch_record(m, guess);
        if (image_seq(m, guess) == seq)
            return guess;
    }
    size_t lo = 1, hi = guess;
    while (lo < hi) {
        size_t mid = lo + (hi - lo) / 2;
        if (image_seq(m, mid) < seq)
            lo = mid + 1;
        else
            hi = mid;
    }
    return lo;
}
