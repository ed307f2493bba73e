/* Loads indexes and chunks in jobs, and keeps them in memory while they are being read.
 *
 * Readers drive the retries. A load that has failed wakes them after a pause, and the first that still wants
 * the part starts it again. */
#include "base/list.h"
#include "tier/tier_private.h"

#define INDEX UINT32_MAX /* in place of a chunk's number */
/* How long an unused part stays: usually, when the server's budget is exceeded, and after a reader has left
 * it. */
#define IDLE       (5 * TIER_SECOND)
#define IDLE_TIGHT (250 * TIER_MS)
#define IDLE_READ  (10 * TIER_MS)
#define LOAD_KEPT  (15 * TIER_SECOND) /* after the last reader has asked for a load that fails */
#define SLOT_PAUSE (20 * TIER_MS)

enum { LOADS_MAX = 16, READ_AHEAD = 6, STALE_LOADS = 4, COPIES_MAX = 64 << 20 };

struct chunk {
    struct byte_buf bytes;
    int64_t used_at;
    bool entered, left; /* by a reader that moves forward */
};

struct copy {
    struct copy *next;
    uint64_t seq;
    uint8_t body[];
};

/* A segment whose index is in memory. */
struct resident {
    struct segment_index index;
    struct resident *next, **link;
    struct tier_segment *segment;
    int64_t used_at, copied_at;
    size_t index_size, copies_size;
    struct copy *copies;
    struct chunk chunks[];
};

struct load {
    struct tier_job job;
    struct load *next, **link; /* `link` is NULL once nobody needs the result */
    struct tier_segment *segment;
    uint32_t chunk;
    bool runs, announced;
    int64_t wanted_at;
    struct backoff backoff;
    /* For the job. */
    bool cached;
    char key[BUCKET_KEY_MAX];
    uint64_t nonce;
    struct segment_layout layout;
    struct segment_part part;
    struct byte_buf bytes;
    struct segment_index index;
};

static struct resident *resident_of(const struct tier_segment *s)
{
    return (struct resident *)s->index;
}

static bool is_tight(const struct tier *t)
{
    return ledger_used(&t->service->memory) > ledger_limit(&t->service->memory);
}

/* ---- memory ---- */

/* Reads only mark a part, and the next sweep gives it the time. */
#define JUST_USED TIER_NEVER

void tier_take_index(struct tier *t, struct tier_segment *s, struct segment_index *x)
{
    struct resident *r =
        s->index == NULL ? calloc(1, sizeof *r + x->chunk_count * sizeof(struct chunk)) : NULL;
    if (r == NULL) {
        index_free(x);
        return;
    }
    r->index = *x;
    r->segment = s;
    r->used_at = JUST_USED;
    r->index_size = x->bytes.cap + x->count * sizeof *x->entries + x->subject_count * sizeof *x->subjects;
    *x = (struct segment_index){0};
    ledger_take(&t->service->memory, (int64_t)r->index_size);
    DLIST_PUSH(&t->residents, r, next, link);
    t->changes += s->stale;
    manifest_attach(&t->manifest, s, &r->index);
    tier_report(t);
}

static void free_chunk(struct tier *t, struct chunk *c)
{
    ledger_release(&t->service->memory, (int64_t)c->bytes.cap);
    buf_free(&c->bytes);
}

static void free_copies(struct tier *t, struct resident *r)
{
    for (struct copy *c; (c = r->copies) != NULL; free(c))
        r->copies = c->next;
    ledger_release(&t->service->memory, (int64_t)r->copies_size);
    r->copies_size = 0;
}

static void free_resident(struct tier *t, struct resident *r)
{
    for (size_t i = 0; i < r->index.chunk_count; i++)
        free_chunk(t, &r->chunks[i]);
    free_copies(t, r);
    ledger_release(&t->service->memory, (int64_t)r->index_size);
    r->segment->index = NULL;
    DLIST_UNLINK(r, next, link);
    index_free(&r->index);
    free(r);
}

static void forget_load(struct load *l)
{
    /* A list has no freed load: NOLINTNEXTLINE(clang-analyzer-unix.Malloc) */
    DLIST_UNLINK(l, next, link);
    if (!l->runs)
        free(l);
}

void tier_unload(struct tier *t, struct tier_segment *s)
{
    for (struct load *l = t->loads, *next; l != NULL; l = next) {
        /* A load leaves the list before it is freed: NOLINTNEXTLINE(clang-analyzer-unix.Malloc) */
        next = l->next;
        if (l->segment == s)
            forget_load(l);
    }
    if (s->index != NULL)
        free_resident(t, resident_of(s));
}

void tier_unload_all(struct tier *t)
{
    for (size_t i = 0; i < t->manifest.count; i++)
        tier_unload(t, t->manifest.segments[i]);
}

/* ---- loads ---- */

static bool run_load(struct tier_job *job)
{
    struct load *l = (struct load *)job;
    l->cached = disk_cache_read(job->tier->service, l->nonce, l->part, &l->bytes);
    if (!l->cached && !disk_cache_fill(job->tier->service, l->key, l->nonce, l->part, &l->bytes, &job->error))
        return false;
    bool ok = l->chunk == INDEX ? segment_open_index(&l->layout, &l->bytes, &l->index)
                                : segment_open_chunk(&l->layout, l->part, &l->bytes);
    return ok || bucket_fail(&job->error, "%s cannot be decoded", l->key);
}

static void take_result(struct tier *t, struct load *l)
{
    struct resident *r = resident_of(l->segment);
    t->cache_hits += l->cached;
    t->cache_misses += !l->cached;
    if (l->chunk == INDEX) {
        tier_take_index(t, l->segment, &l->index);
    } else if (r != NULL) {
        r->chunks[l->chunk] = (struct chunk){.bytes = l->bytes, .used_at = JUST_USED};
        ledger_take(&t->service->memory, (int64_t)l->bytes.cap);
        l->bytes = (struct byte_buf){0};
    }
    t->sweep_at = t->sweep_at < t->view.now + IDLE_READ ? t->sweep_at : t->view.now + IDLE_READ;
}

static void load_done(struct tier_job *job)
{
    struct load *l = (struct load *)job;
    struct tier *t = job->tier;
    bool needed = l->link != NULL;
    ledger_release(&t->service->loads, 1);
    l->runs = l->announced = false;
    if (!needed) {
        disk_cache_forget(t->service, l->nonce);
    } else if (job->ok) {
        take_result(t, l);
    } else {
        backoff_fail(t, &l->backoff);
        tier_note(t, TIER_READING, job->error.text);
    }
    buf_free(&l->bytes);
    index_free(&l->index);
    if (!needed || job->ok)
        forget_load(l);
    if (!t->closed)
        t->options.hooks.ready(t->options.hooks.ctx);
}

static struct load *new_load(struct tier *t, struct tier_segment *s, uint32_t chunk)
{
    struct load *l = malloc(sizeof *l);
    if (l == NULL)
        return NULL;
    *l = (struct load){.job = {.work = run_load, .done = load_done},
                       .segment = s,
                       .chunk = chunk,
                       .nonce = s->object.nonce,
                       .layout = s->layout,
                       .part = chunk == INDEX ? segment_index_part(&s->layout) : s->index->chunks[chunk]};
    tier_key(t->manifest.prefix, s->object, l->key);
    DLIST_PUSH(&t->loads, l, next, link);
    return l;
}

/* A load that hangs counts as failing, from its start. */
static bool is_overdue(const struct load *l, int64_t now)
{
    return l->backoff.since != 0 &&
           now - l->backoff.since >= (l->backoff.failures > 0 ? 1 : 4) * TIER_STALL_NS;
}

static enum store_rc want(struct tier *t, struct tier_segment *s, uint32_t chunk)
{
    int64_t now = env_mono_ns(t->service->env);
    struct load *l = NULL;
    unsigned running = 0, overdue = 0;
    for (struct load *other = t->loads; other != NULL; other = other->next) {
        running += other->runs;
        overdue += other->runs && is_overdue(other, now);
        l = other->segment == s && other->chunk == chunk ? other : l;
    }
    t->stalled |= overdue == LOADS_MAX || (l != NULL && is_overdue(l, now));
    if (l == NULL && running < LOADS_MAX && (l = new_load(t, s, chunk)) == NULL)
        return STORE_NO_MEMORY;
    if (l != NULL)
        l->wanted_at = now;
    if (l == NULL || l->runs || running == LOADS_MAX || now < l->backoff.retry_at)
        return STORE_AGAIN;
    l->announced = false;
    l->runs = ledger_reserve(&t->service->loads, 1);
    if (l->backoff.since == 0)
        l->backoff.since = now;
    if (l->runs) {
        tier_start_job(t, &l->job, false);
    } else {
        l->backoff.retry_at = now + SLOT_PAUSE;
        t->options.wake(t->options.hooks.ctx);
    }
    return STORE_AGAIN;
}

enum store_rc tier_want_index(struct tier *t, struct tier_segment *s)
{
    if (s->index == NULL)
        return want(t, s, INDEX);
    resident_of(s)->used_at = JUST_USED;
    return STORE_OK;
}

/* ---- messages ---- */

static bool has_chunk(const struct tier_segment *s, uint32_t chunk)
{
    return resident_of(s)->chunks[chunk].bytes.ptr != NULL || s->index->chunks[chunk].plain_len == 0;
}

static uint64_t chunk_end(const struct tier_segment *s, uint32_t chunk)
{
    const struct segment_index *x = s->index;
    return chunk + 1 < x->chunk_count ? x->entries[x->chunks[chunk + 1].first].seq : s->last + 1;
}

/* Starts loading the next chunks that have a match. */
static void read_ahead(struct tier *t, struct tier_hit at, struct store_filter f)
{
    bool stalled = t->stalled;
    for (unsigned n = 0; n < READ_AHEAD && !is_tight(t); n++) {
        const struct store_range rest = {chunk_end(at.segment, at.entry->chunk), t->manifest.split};
        if (tier_find_first(t, f, rest, &at) != STORE_OK)
            break;
        if (!has_chunk(at.segment, at.entry->chunk))
            (void)want(t, at.segment, at.entry->chunk); /* The reader asks again when it gets there. */
    }
    t->stalled = stalled;
}

/* Returns whether a reader has come to this chunk from an earlier one, which can then go soon. */
static bool leave_previous(const struct tier *t, const struct tier_segment *s, uint32_t chunk)
{
    size_t at = manifest_position(&t->manifest, s->first);
    if (chunk == 0 && at > 0 && t->manifest.segments[at - 1]->index != NULL) {
        s = t->manifest.segments[at - 1];
        chunk = s->index->chunk_count;
    }
    while (chunk-- > 0) {
        struct chunk *c = &resident_of(s)->chunks[chunk];
        if (c->entered)
            return c->left = true;
    }
    return false;
}

enum store_rc tier_want_message(struct tier *t, struct tier_segment *s, const struct index_entry *e,
                                const struct store_filter *forward, struct store_msg *m)
{
    struct chunk *c = &resident_of(s)->chunks[e->chunk];
    if (!has_chunk(s, e->chunk))
        return want(t, s, e->chunk);
    c->used_at = JUST_USED;
    c->left = false;
    if (forward != NULL && !c->entered) {
        c->entered = true;
        if (leave_previous(t, s, e->chunk))
            read_ahead(t, (struct tier_hit){s, e}, *forward);
    }
    *m = index_message(s->index, e, slice_ptr(buf_view(&c->bytes)) + e->offset);
    return STORE_OK;
}

enum store_rc tier_want_copy(struct tier *t, struct tier_segment *s, const struct index_entry *e,
                             struct store_msg *m)
{
    struct resident *r = resident_of(s);
    struct copy *c = r->copies;
    size_t size = (size_t)e->hdr_len + e->data_len, all = size;
    while (c != NULL && c->seq != e->seq)
        c = c->next;
    if (c == NULL) {
        for (const struct resident *other = t->residents; other != NULL; other = other->next)
            all += other->copies_size;
        enum store_rc rc = all > COPIES_MAX ? STORE_TOO_MANY : tier_want_message(t, s, e, NULL, m);
        if (rc != STORE_OK || (c = malloc(sizeof *c + size)) == NULL)
            return rc != STORE_OK ? rc : STORE_NO_MEMORY;
        *c = (struct copy){r->copies, e->seq};
        memcpy(c->body, m->hdr.ptr, size);
        r->copies = c;
        r->copies_size += sizeof *c + size;
        r->copied_at = JUST_USED;
        ledger_take(&t->service->memory, (int64_t)(sizeof *c + size));
    }
    *m = index_message(s->index, e, c->body);
    return STORE_OK;
}

/* ---- turns ---- */

static bool is_idle(const struct tier *t, int64_t *used_at, int64_t idle)
{
    if (*used_at == JUST_USED)
        *used_at = t->view.now;
    return t->view.now - *used_at >= idle;
}

/* Returns when the oldest load that is running was first wanted, or the present time. A reader that waits for
 * that load may need the indexes that it has used since. */
static int64_t oldest_wait(const struct tier *t)
{
    int64_t oldest = t->view.now;
    for (const struct load *l = t->loads; l != NULL; l = l->next)
        oldest = l->runs && l->wanted_at < oldest ? l->wanted_at : oldest;
    return oldest;
}

/* The leader of a stream with limits cuts the oldest segment again and again. */
static bool is_pinned(const struct tier *t, const struct tier_segment *s)
{
    return s == t->manifest.segments[0] && s->oldest > s->first && !is_tight(t) &&
           (t->limits.max_msgs > 0 || t->limits.max_bytes > 0 || t->limits.max_age_ns > 0);
}

static void sweep(struct tier *t)
{
    int64_t waited = t->view.now - oldest_wait(t);
    for (struct resident *r = t->residents, *next; r != NULL; r = next) {
        int64_t idle = is_tight(t) ? IDLE_TIGHT : IDLE;
        bool has_chunks = false;
        next = r->next;
        for (struct chunk *c = r->chunks; c < r->chunks + r->index.chunk_count; c++) {
            if (c->bytes.ptr != NULL && is_idle(t, &c->used_at, c->left ? IDLE_READ : idle))
                free_chunk(t, c);
            has_chunks |= c->bytes.ptr != NULL;
        }
        if (is_idle(t, &r->copied_at, t->loads == NULL ? IDLE : 12 * IDLE))
            free_copies(t, r);
        if (is_idle(t, &r->used_at, idle + waited) && !has_chunks && r->copies == NULL &&
            !is_pinned(t, r->segment))
            free_resident(t, r);
    }
    t->sweep_at = t->view.now + (is_tight(t) ? IDLE_TIGHT : IDLE / 2);
}

/* Every replica loads the indexes of its stale segments, so that its counts become exact. */
static void refresh_stale(struct tier *t)
{
    const struct manifest *m = &t->manifest;
    size_t left = (size_t)min_u64(m->stale_count, STALE_LOADS);
    for (size_t i = 0; left > 0 && i < m->count; i++) {
        if (!m->segments[i]->stale)
            continue;
        left--;
        if (tier_want_index(t, m->segments[i]) != STORE_AGAIN)
            tier_turn_in(t, TIER_SECOND);
    }
}

void tier_fetch_turn(struct tier *t)
{
    bool failing = false, wakes = false;
    refresh_stale(t);
    for (struct load *l = t->loads, *next; l != NULL; l = next) {
        next = l->next;
        if (!l->runs && !l->announced && tier_is_time(t, l->backoff.retry_at))
            wakes = l->announced = true;
        if (l->announced && tier_is_time(t, l->wanted_at + LOAD_KEPT))
            forget_load(l);
        else
            failing |= l->backoff.failures > 0;
    }
    if (!failing && !tier_is_recovering(t))
        tier_note(t, TIER_READING, NULL);
    if (t->residents != NULL && tier_is_time(t, t->sweep_at)) {
        sweep(t);
        (void)tier_is_time(t, t->sweep_at);
    }
    if (wakes)
        t->options.hooks.ready(t->options.hooks.ctx);
}
