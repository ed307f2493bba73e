/* Loads indexes, chunks, pieces and pages of summaries in jobs, and keeps them in memory while they are being
 * read.
 *
 * Readers drive the retries. A load that has failed wakes them after a pause, and the first that still wants
 * the part starts it again. */
#include "base/list.h"
#include "tier/tier_private.h"

/* A part's number is its index in segment_index.chunks, where the pieces follow the chunks, or one of these
 * values. */
#define INDEX UINT32_MAX
#define PAGES (UINT32_MAX - 1)
/* How long an unused part stays in memory. IDLE is the usual time, IDLE_OVER_BUDGET applies while the
 * server's budget is exceeded, and IDLE_AFTER_READ after a reader has moved past the part. */
#define IDLE             (5 * NS_PER_SECOND)
#define IDLE_OVER_BUDGET (250 * TIER_MS)
#define IDLE_AFTER_READ  (10 * TIER_MS)
/* How long a failing load is kept after the last reader has requested it. */
#define LOAD_KEPT  (15 * NS_PER_SECOND)
#define SLOT_PAUSE (20 * TIER_MS)

enum { LOADS_MAX = 16, READ_AHEAD = 6, STALE_LOADS = 4, COPIES_MAX = 64 << 20 };
enum { PIECES_AHEAD = 12, SMALL_PIECE = 4 << 10, SUMMARY_FRONT = 8 << 10, KEY_MAX = 256 };

struct chunk {
    struct byte_buf bytes;
    int64_t used_at;
    bool entered, left; /* Whether a sequential reader has entered the chunk, and has moved past it. */
    uint32_t taken;     /* The cost in bytes of the chunk's pieces that were downloaded separately. */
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
    /* Message bodies that tier_want_copy has copied out of their chunks, so that they outlive the chunks. */
    struct copy *copies;
    bool has_reader;       /* A reader that moves forward is inside this segment. */
    unsigned small_pieces; /* The number of small pieces that have been downloaded. */
    struct chunk chunks[];
};

/* Selects pages of a summary: those of the subjects that begin with the text, or that of one subject. */
struct page_key {
    size_t len;
    bool is_prefix;
    uint8_t text[KEY_MAX];
};

struct load {
    struct tier_job job;
    struct load *next, **link; /* `link` is NULL once the result is no longer needed. */
    struct tier_segment *segment;
    uint32_t chunk;
    /* runs: the job is in flight. announced: the readers have been woken, to retry or to take the pages.
     * is_late: the readers have been woken because the job is slow. */
    bool runs, announced, is_late;
    int64_t wanted_at;
    struct backoff backoff;
    /* The job uses the fields below. */
    bool cached;
    char key[BUCKET_KEY_MAX];
    uint64_t nonce;
    struct segment_layout layout;
    struct segment_part part;
    struct byte_buf bytes;
    struct segment_index index;
    /* The summary pages that a load of PAGES wants. The result stays in the load until a reader releases
     * it. */
    struct page_key page_key;
    struct summary_cursor pages;
    /* has_pages: `pages` holds the result. whole: those are all pages of the summary. is_damaged: the summary
     * is corrupt. */
    bool has_pages, whole, is_damaged;
    struct segment_part pieces[];
};

static struct resident *resident_of(const struct tier_segment *s)
{
    return (struct resident *)s->index;
}

static size_t part_count(const struct segment_index *x)
{
    return (size_t)x->chunk_count + x->piece_count;
}

/* ---- memory ---- */

/* A read only sets used_at to this value. The next sweep replaces it by the time. */
#define JUST_USED TIER_NEVER

void tier_take_index(struct tier *t, struct tier_segment *s, struct segment_index *x)
{
    struct resident *r =
        s->index == NULL ? calloc(1, sizeof *r + part_count(x) * sizeof(struct chunk)) : NULL;
    if (r == NULL) {
        index_free(x);
        return;
    }
    r->index = *x;
    r->segment = s;
    r->used_at = JUST_USED;
    r->index_size = x->bytes.cap + x->count * sizeof *x->entries + x->subject_count * sizeof *x->subjects +
                    part_count(x) * (sizeof(struct chunk) + 2 * sizeof *x->chunks);
    *x = (struct segment_index){0};
    ledger_take(&t->service->memory, (int64_t)r->index_size);
    DLIST_PUSH(&t->residents, r, next, link);
    bool was_stale = s->stale;
    t->changes += was_stale;
    manifest_attach(&t->manifest, s, &r->index);
    /* Remember which subjects the segment has, so that the next rollup may be able to skip it. */
    if (was_stale)
        probe_learn(t, s);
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
    for (size_t i = 0; i < part_count(&r->index); i++)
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
    if (l->runs)
        return;
    summary_cursor_free(&l->pages);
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
    probe_forget(t, s);
}

void tier_unload_all(struct tier *t)
{
    for (size_t i = 0; i < t->manifest.count; i++)
        tier_unload(t, t->manifest.segments[i]);
    table_free_items(&t->tallies);
    census_sweep(t, true);
}

/* ---- loads ---- */

/* The first request takes the front of the summary, which usually has its whole head. */
static enum store_rc read_summary(void *ctx, uint64_t at, uint8_t *to, size_t len)
{
    struct load *l = ctx;
    uint32_t size = l->layout.summary_len;
    if (at < l->part.at || at + len > l->part.at + l->bytes.len) {
        uint64_t wanted = at > 0                 ? len
                          : l->page_key.len == 0 ? size
                                                 : min_u64(size, SUMMARY_FRONT + size / 64);
        buf_free(&l->bytes);
        l->part.at = (uint32_t)at;
        if (!service_get(l->job.tier->service, l->key, l->layout.index_at - size + at, (size_t)wanted,
                         &l->bytes, &l->job.error))
            return STORE_UNAVAILABLE;
    }
    if (at + len > l->part.at + l->bytes.len)
        return STORE_CORRUPT;
    memcpy(to, slice_ptr(buf_view(&l->bytes)) + (at - l->part.at), len);
    return STORE_OK;
}

static bool load_pages(struct load *l)
{
    const struct summary_source source = {read_summary, l};
    struct summary_keys keys = segment_summary_keys(&l->layout);
    struct summary *summary;
    enum store_rc rc = summary_open(source, l->layout.summary_len, &keys, &summary);
    crypt_forget(&keys.crypt);
    if (rc == STORE_OK) {
        const struct summary_pages p =
            summary_find(summary, slice_make(l->page_key.text, l->page_key.len), l->page_key.is_prefix);
        l->whole = p.end - p.first == summary->pages;
        rc = p.first < p.end ? summary_read_pages(summary, source, p, &l->pages) : STORE_OK;
    }
    summary_free(summary);
    l->is_damaged = rc == STORE_CORRUPT;
    return rc == STORE_OK || (rc != STORE_UNAVAILABLE && bucket_fail(&l->job.error, "the summary of %s: %s",
                                                                     l->key, tier_stored_error(rc)));
}

static bool run_load(struct tier_job *job)
{
    struct load *l = (struct load *)job;
    if (l->chunk == PAGES)
        return load_pages(l);
    l->cached = disk_cache_read(job->tier->service, l->nonce, l->part, &l->bytes);
    if (!l->cached && !disk_cache_fill(job->tier->service, l->key, l->nonce, l->part, &l->bytes, &job->error))
        return false;
    bool ok = l->chunk == INDEX ? segment_open_index(&l->layout, &l->bytes, &l->index)
                                : segment_open_pieces(&l->layout, l->pieces, l->part.pieces, &l->bytes);
    return ok || bucket_fail(&job->error, "%s cannot be decoded", l->key);
}

static void adopt_load_result(struct tier *t, struct load *l)
{
    struct resident *r = resident_of(l->segment);
    t->cache_hits += l->cached;
    t->cache_misses += !l->cached;
    if (l->chunk == INDEX) {
        tier_take_index(t, l->segment, &l->index);
    } else if (l->chunk == PAGES) {
        l->has_pages = l->announced = true;
        l->backoff = (struct backoff){0};
        l->wanted_at = t->view.now;
    } else if (r != NULL) {
        if (l->chunk >= r->index.chunk_count) {
            r->chunks[r->index.entries[l->part.first].chunk].taken += l->part.plain_len + SMALL_PIECE;
            r->small_pieces += l->part.plain_len < SMALL_PIECE;
        }
        r->chunks[l->chunk] = (struct chunk){.bytes = l->bytes, .used_at = JUST_USED};
        ledger_take(&t->service->memory, (int64_t)l->bytes.cap);
        l->bytes = (struct byte_buf){0};
    }
    t->sweep_at = t->sweep_at < t->view.now + IDLE_AFTER_READ ? t->sweep_at : t->view.now + IDLE_AFTER_READ;
}

static void load_done(struct tier_job *job)
{
    struct load *l = (struct load *)job;
    struct tier *t = job->tier;
    bool needed = l->link != NULL;
    l->runs = l->announced = false;
    if (!needed) {
        disk_cache_forget(t->service, l->nonce);
    } else if (job->ok) {
        adopt_load_result(t, l);
    } else {
        l->segment->doubts_summary |= l->is_damaged;
        backoff_fail(t, &l->backoff);
        tier_record_outcome(t, TIER_READING, job->error.text);
    }
    buf_free(&l->bytes);
    index_free(&l->index);
    if (!needed || l->is_damaged || (job->ok && !l->has_pages))
        forget_load(l);
    if (!t->closed)
        t->options.hooks.ready(t->options.hooks.ctx);
}

static struct load *new_load(struct tier *t, struct tier_segment *s, uint32_t chunk)
{
    const struct segment_part part =
        chunk >= PAGES ? segment_index_part(&s->layout) : s->index->chunks[chunk];
    struct load *l = malloc(sizeof *l + part.pieces * sizeof part);
    if (l == NULL)
        return NULL;
    *l = (struct load){.job = {.work = run_load, .done = load_done},
                       .segment = s,
                       .chunk = chunk,
                       .nonce = s->object.nonce,
                       .layout = s->layout,
                       .part = part};
    for (uint32_t i = 0; i < part.pieces; i++)
        l->pieces[i] = s->index->pieces[part.piece + i];
    tier_key(t->manifest.prefix, s->object, l->key);
    DLIST_PUSH(&t->loads, l, next, link);
    return l;
}

/* Returns true if the load has been failing for too long. A load that hangs counts as failing from its start,
 * with four times the limit. */
static bool is_overdue(const struct load *l, int64_t now)
{
    return l->backoff.since != 0 &&
           now - l->backoff.since >= (l->backoff.failures > 0 ? 1 : 4) * TIER_STALL_NS;
}

bool tier_store_is_unavailable(struct store *s)
{
    const struct load *l = s->ops == &tier_store_ops ? tier_of(s)->loads : NULL;
    int64_t now = l != NULL ? env_mono_ns(tier_of(s)->service->env) : 0;
    while (l != NULL && (l->backoff.since == 0 || now - l->backoff.since < TIER_STALL_NS / 2))
        l = l->next;
    return l != NULL || (s->ops == &tier_store_ops && tier_eviction_fails(tier_of(s)));
}

static bool has_key(const struct load *l, const struct page_key *key)
{
    return key == NULL ||
           (l->page_key.is_prefix == key->is_prefix &&
            slice_eq(slice_make(l->page_key.text, l->page_key.len), slice_make(key->text, key->len)));
}

/* Requests the load of a part, and sets *done to that load. `key` is only for PAGES. Returns STORE_OK once
 * such pages have arrived, and otherwise STORE_AGAIN or STORE_NO_MEMORY. */
static enum store_rc want_load(struct tier *t, struct tier_segment *s, uint32_t chunk,
                               const struct page_key *key, struct load **done)
{
    int64_t now = env_mono_ns(t->service->env);
    struct load *l = NULL;
    unsigned running = 0, overdue = 0;
    for (struct load *other = t->loads; other != NULL; other = other->next) {
        running += other->runs;
        overdue += other->runs && is_overdue(other, now);
        l = other->segment == s && other->chunk == chunk && has_key(other, key) ? other : l;
    }
    t->stalled |= overdue == LOADS_MAX || (l != NULL && is_overdue(l, now));
    if (l == NULL && running < LOADS_MAX) {
        l = new_load(t, s, chunk);
        if (l == NULL)
            return STORE_NO_MEMORY;
        if (key != NULL)
            l->page_key = *key;
        t->options.wake(t->options.hooks.ctx);
    }
    if (l != NULL)
        l->wanted_at = now;
    *done = l;
    if (l != NULL && l->has_pages)
        return STORE_OK;
    if (l == NULL || l->runs || running == LOADS_MAX || now < l->backoff.retry_at)
        return STORE_AGAIN;
    l->announced = false;
    /* A stream that has several loads leaves the last quarter of the threads to the others. */
    struct ledger *slots = &t->service->loads;
    l->runs = (running == 0 || ledger_used(slots) < ledger_limit(slots) / 4 * 3) && ledger_reserve(slots, 1);
    if (l->backoff.since == 0)
        l->backoff.since = now;
    if (l->runs) {
        l->job.slots = slots;
        tier_start_job(t, &l->job, false);
    } else {
        l->backoff.retry_at = now + SLOT_PAUSE;
        t->options.wake(t->options.hooks.ctx);
    }
    return STORE_AGAIN;
}

static enum store_rc request_part(struct tier *t, struct tier_segment *s, uint32_t chunk)
{
    struct load *unused;
    enum store_rc rc = want_load(t, s, chunk, NULL, &unused);
    assert(rc != STORE_OK);
    return rc;
}

/* Returns a key with the prefix that all matches of the filter share. */
static struct page_key key_of(struct store_filter f)
{
    struct page_key key = {.len = f.count > 0 ? KEY_MAX : 0};
    for (size_t i = 0; i < f.count; i++) {
        const slice text = f.subjects[i];
        size_t n = 0;
        for (; n < key.len && n < text.len && text.ptr[n] != '*' && text.ptr[n] != '>' &&
               text.ptr[n] == f.subjects[0].ptr[n];
             n++)
            key.text[n] = text.ptr[n];
        key.len = n;
    }
    key.is_prefix = f.count != 1 || key.len == 0 || key.len < f.subjects[0].len;
    return key;
}

enum store_rc tier_want_pages(struct tier *t, struct tier_segment *s, struct store_filter f,
                              struct summary_cursor **pages, bool *whole)
{
    const struct page_key key = key_of(f);
    struct load *l;
    enum store_rc rc = want_load(t, s, PAGES, &key, &l);
    if (rc == STORE_OK) {
        *pages = &l->pages;
        *whole = l->whole;
    }
    return rc;
}

void tier_release_pages(struct summary_cursor *pages)
{
    forget_load(CONTAINER_OF(pages, struct load, pages));
}

enum store_rc tier_want_index(struct tier *t, struct tier_segment *s)
{
    if (s->index == NULL)
        return request_part(t, s, INDEX);
    resident_of(s)->used_at = JUST_USED;
    return STORE_OK;
}

/* ---- messages ---- */

static bool has_chunk(const struct tier_segment *s, uint32_t chunk)
{
    return resident_of(s)->chunks[chunk].bytes.ptr != NULL || s->index->chunks[chunk].plain_len == 0;
}

static uint32_t piece_of(const struct tier_segment *s, const struct index_entry *e)
{
    return s->index->chunk_count + index_piece(s->index, e);
}

/* Returns the part that has the entry in memory, or else the part to download. That is the whole chunk if the
 * pieces downloaded so far and those that a forward reader will need make up a fifth of it. */
static uint32_t part_for(const struct tier_segment *s, const struct index_entry *e,
                         const struct store_filter *forward)
{
    const struct segment_index *x = s->index;
    const struct segment_part *chunk = &x->chunks[e->chunk];
    if (has_chunk(s, e->chunk) || chunk->pieces == 1)
        return e->chunk;
    uint32_t piece = piece_of(s, e), bytes = resident_of(s)->chunks[e->chunk].taken;
    if (has_chunk(s, piece))
        return piece;
    for (const struct segment_part *p = &x->chunks[piece];
         forward != NULL && p < x->pieces + chunk->piece + chunk->pieces; p++) {
        uint32_t i = p->first;
        while (i < p->end && !segment_matches(s, *forward, &x->entries[i]))
            i++;
        bytes += i < p->end ? p->plain_len + SMALL_PIECE : 0;
    }
    return bytes > chunk->plain_len / 5 ? e->chunk : piece;
}

/* Returns the index entry after the last one of the chunk or piece that holds `e`. */
const struct index_entry *tier_find_end_of_loaded_chunk(const struct tier_segment *s,
                                                        const struct index_entry *e)
{
    return s->index->entries + s->index->chunks[has_chunk(s, e->chunk) ? e->chunk : piece_of(s, e)].end;
}

/* Starts loading the next parts that have a match. */
static void read_ahead(struct tier *t, struct tier_hit at, uint32_t part, struct store_filter f)
{
    bool stalled = t->stalled;
    unsigned most = part < at.segment->index->chunk_count ? READ_AHEAD : PIECES_AHEAD;
    for (unsigned n = 0; n < most && !tier_exceeds_memory_budget(t); n++) {
        const struct segment_index *x = at.segment->index;
        const struct store_range rest = {x->entries[x->chunks[part].end - 1].seq + 1, t->manifest.split};
        if (tier_find_first(t, f, rest, &at) != STORE_OK)
            break;
        part = part_for(at.segment, at.entry, &f);
        if (!has_chunk(at.segment, part))
            (void)request_part(t, at.segment,
                               part); /* The reader requests the part again when it gets there. */
    }
    t->stalled = stalled;
}

/* Starts loading the next small pieces. Such pieces lie between large messages, as the metadata of an object
 * store does. A listing reads them by sequence, so there is no filter from which to predict the next ones. */
static void read_small_ahead(struct tier *t, struct tier_segment *s, uint32_t part)
{
    bool stalled = t->stalled;
    for (unsigned n = 0; n < PIECES_AHEAD && ++part < part_count(s->index);) {
        n += s->index->chunks[part].plain_len < SMALL_PIECE;
        if (s->index->chunks[part].plain_len < SMALL_PIECE && !has_chunk(s, part))
            (void)request_part(t, s, part);
    }
    t->stalled = stalled;
}

/* Returns true if a reader has come to this chunk from an earlier one, and marks that earlier chunk to be
 * freed soon. */
static bool leave_previous(const struct tier *t, const struct tier_segment *s, uint32_t chunk)
{
    size_t at = manifest_position(&t->manifest, s->first);
    if (chunk == 0 && at > 0 && t->manifest.segments[at - 1]->index != NULL) {
        s = t->manifest.segments[at - 1];
        chunk = s->index->chunk_count;
        resident_of(s)->has_reader = false;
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
    struct resident *r = resident_of(s);
    uint32_t part = part_for(s, e, forward);
    const struct segment_part *p = &s->index->chunks[part];
    struct chunk *c = &r->chunks[part];
    if (!has_chunk(s, part)) {
        enum store_rc rc = request_part(t, s, part);
        if (forward == NULL && part != e->chunk && p->plain_len < SMALL_PIECE && r->small_pieces > 0)
            read_small_ahead(t, s, part);
        return rc;
    }
    c->used_at = JUST_USED;
    c->left = false;
    if (forward != NULL && !c->entered) {
        c->entered = true;
        if (part == e->chunk ? leave_previous(t, s, part) : r->has_reader)
            read_ahead(t, (struct tier_hit){s, e}, part, *forward);
        r->has_reader = true;
    }
    *m = index_message(s->index, e,
                       slice_ptr(buf_view(&c->bytes)) + (e->offset - s->index->entries[p->first].offset));
    return STORE_OK;
}

enum store_rc tier_want_backward(struct tier *t, struct tier_segment *s, const struct index_entry *e,
                                 struct store_msg *m)
{
    struct chunk *c = &resident_of(s)->chunks[e->chunk];
    if (!has_chunk(s, e->chunk))
        return request_part(t, s, e->chunk);
    if (!c->entered) {
        bool stalled = t->stalled;
        c->entered = true;
        if (e->chunk + 1 < s->index->chunk_count)
            c[1].left = true;
        for (uint32_t n = 1; n <= READ_AHEAD && n <= e->chunk && !tier_exceeds_memory_budget(t); n++) {
            if (!has_chunk(s, e->chunk - n))
                (void)request_part(
                    t, s, e->chunk - n); /* The reader requests the chunk again when it gets there. */
        }
        t->stalled = stalled;
    }
    return tier_want_message(t, s, e, NULL, m);
}

/* Works like tier_want_message, but keeps a separate copy of the message's body, which stays in memory after
 * its chunk is freed. */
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

/* ---- periodic work ---- */

static bool is_idle(const struct tier *t, int64_t *used_at, int64_t idle)
{
    if (*used_at == JUST_USED)
        *used_at = t->view.now;
    return t->view.now - *used_at >= idle;
}

/* Returns the earliest time at which a running load was wanted, or the present time. A reader that waits for
 * that load may need the indexes that it has used since. */
static int64_t oldest_wait(const struct tier *t)
{
    int64_t oldest = t->view.now;
    for (const struct load *l = t->loads; l != NULL; l = l->next)
        oldest = l->runs && l->wanted_at < oldest ? l->wanted_at : oldest;
    return oldest;
}

/* Returns true if the segment's index should stay in memory, because the leader of a stream with limits cuts
 * the oldest segment again and again. */
static bool is_pinned(const struct tier *t, const struct tier_segment *s)
{
    return s == t->manifest.segments[0] && s->oldest > s->first && !tier_exceeds_memory_budget(t) &&
           (t->limits.max_msgs > 0 || t->limits.max_bytes > 0 || t->limits.max_age_ns > 0);
}

/* Frees the downloaded chunks, copied messages and indexes that have been unused for long enough. */
static void sweep(struct tier *t)
{
    int64_t waited = t->view.now - oldest_wait(t);
    for (struct resident *r = t->residents, *next; r != NULL; r = next) {
        /* A slow reader would decode its index again for each batch, so readers may exceed the budget. */
        int64_t budget = ledger_limit(&t->service->memory) * (r->has_reader ? 3 : 1);
        int64_t idle = ledger_used(&t->service->memory) > budget ? IDLE_OVER_BUDGET : IDLE;
        bool has_chunks = false;
        next = r->next;
        for (struct chunk *c = r->chunks; c < r->chunks + part_count(&r->index); c++) {
            if (c->bytes.ptr != NULL && is_idle(t, &c->used_at, c->left ? IDLE_AFTER_READ : idle))
                free_chunk(t, c);
            has_chunks |= c->bytes.ptr != NULL;
        }
        if (is_idle(t, &r->copied_at, t->loads == NULL ? IDLE : 12 * IDLE))
            free_copies(t, r);
        if (is_idle(t, &r->used_at, idle + waited) && !has_chunks && r->copies == NULL &&
            !is_pinned(t, r->segment))
            free_resident(t, r);
    }
    t->sweep_at = t->view.now + (tier_exceeds_memory_budget(t) ? IDLE_OVER_BUDGET : IDLE / 2);
}

/* Every replica loads the indexes of its stale segments, so that its counts become exact. */
static void refresh_stale(struct tier *t)
{
    const struct manifest *m = &t->manifest;
    size_t left = (size_t)min_u64(m->stale_count, tier_exceeds_memory_budget(t) ? 1 : STALE_LOADS);
    for (size_t i = 0; left > 0 && i < m->count; i++) {
        if (!m->segments[i]->stale)
            continue;
        left--;
        if (tier_want_index(t, m->segments[i]) != STORE_AGAIN)
            tier_turn_in(t, NS_PER_SECOND);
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
        if (l->runs && !l->is_late && tier_is_time(t, l->backoff.since + TIER_STALL_NS / 2))
            /* The readers are woken because tier_store_is_unavailable now returns true for this slow load. */
            wakes = l->is_late = true;
        if (l->announced && tier_is_time(t, l->wanted_at + (l->has_pages ? IDLE : LOAD_KEPT)))
            forget_load(l);
        else
            failing |= l->backoff.failures > 0;
    }
    if (!failing && !tier_is_recovering(t))
        tier_record_outcome(t, TIER_READING, NULL);
    if (t->residents != NULL && tier_is_time(t, t->sweep_at)) {
        sweep(t);
        (void)tier_is_time(t, t->sweep_at);
    }
    if (wakes)
        t->options.hooks.ready(t->options.hooks.ctx);
}
