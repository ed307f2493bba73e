/* The sublist: what changes it. */
#include "interest/sublist_private.h"
#include "base/must.h"
#include "codec/bytes.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>

/* ---- subscriptions ---- */

struct sub *sub_new(slice subject, slice queue, slice sid, struct sub_target *target)
{
    if (subject.len > SUB_LEN_MAX || queue.len > SUB_LEN_MAX || sid.len > SUB_LEN_MAX)
        return NULL;
    const uint32_t queue_len = (uint32_t)queue.len;
    size_t need = offsetof(struct sub, bytes) + subject.len + sid.len;
    if (queue.len > 0)
        need += sizeof queue_len + queue.len;
    struct sub *s = must_malloc(need < sizeof(*s) ? sizeof(*s) : need);
    s->link.at.hash = 0;
    s->link.at.index = 0;
    s->link.at.local = 0;
    s->link.at.pattern = s->link.at.uncounted = false;
    s->target = target;
    s->delivered = 0;
    s->max = 0;
    s->born = 0;
    s->subject_len = (uint32_t)subject.len;
    s->sid_len = (uint32_t)sid.len;
    s->weight = queue.len > 0;
    s->flags = 0;
    atomic_init(&s->closed, 0);
    uint8_t *to = s->bytes;
    bytes_copy(to, subject.ptr, subject.len);
    bytes_copy(to += subject.len, sid.ptr, sid.len);
    if (queue.len > 0) {
        memcpy(to += sid.len, &queue_len, sizeof queue_len);
        memcpy(to + sizeof queue_len, queue.ptr, queue.len);
    }
    return s;
}

void sub_free(struct sub *s)
{
    free(s);
}

static_assert(offsetof(struct sub, link) == 0, "set_free_retired frees the sub by its node");

/* ---- making and ending ---- */

struct sublist *sublist_new(const struct sublist_options *opt)
{
    assert(opt->id != 0 && opt->slots > 0 && opt->slots <= SUBLIST_SLOTS_MAX);
    size_t size = sizeof(struct sublist) + opt->slots * sizeof(struct sublist_cell);
    struct sublist *sl = must_aligned_alloc(64, (size + 63) / 64 * 64);
    memset(sl, 0, size);
    sl->id = opt->id;
    sl->seed = opt->seed;
    sl->edge = opt->edge;
    sl->edge_ctx = opt->edge_ctx;
    sl->slots = opt->slots;
    dirhash_init(&sl->literals, word_hash);
    tree_init(&sl->patterns, hash_fold(opt->seed, opt->seed ^ 0xe7037ed1a0b428dbU));
    return sl;
}

static void free_word(void *, uint64_t word)
{
    word_free(word);
}

void sublist_free(struct sublist *sl)
{
    uint64_t next = 0;
    while (dirhash_walk(&sl->literals, &next, free_word, NULL)) {
    }
    dirhash_close(&sl->literals);
    tree_close(&sl->patterns);
    sublist_watches_close(sl);
    free(sl);
}

/* ---- changes ---- */

unsigned sublist_stripe(const struct sublist *sl, slice token)
{
    return (unsigned)(hash_bytes(token, sl->seed) % SUBLIST_STRIPES);
}

/* Invalidates the lists of tree nodes that readers have cached. Call it after nodes are linked or unlinked:
 * a reader that sees the new generation must not find a node that is about to be freed. A reader that still
 * sees the old one is safe, because only a later epoch_collect of this thread frees the nodes (epoch.h). */
static void pattern_changed(struct sublist *sl, slice pattern)
{
    slice first = first_token(pattern);
    bool any = token_is_star(first) || token_is_gt(first);
    _Atomic uint64_t *gen = any ? &sl->any_gen : &sl->stripe_gen[sublist_stripe(sl, first)];
    atomic_fetch_add(gen, 1);
}

/* Tells hook and watches; counts. Results that were made before are void from here on: after the change, so
 * that who sees the number sees the change, and before the lock is released. What was retired in the change
 * is freed by a later epoch_collect of this thread, so a reader that is online and sees the old number may
 * still use what he has. (Sequentially consistent, as the epochs are: the number must not be read before the
 * reader is online.) */
static void tell(struct sublist *sl, struct epoch_reader *r, const struct sub *s,
                 const struct word_change *change, bool came)
{
    atomic_fetch_add(&sl->changes, 1);
    if (!s->link.at.uncounted) {
        add_relaxed(&sl->count, came ? 1 : UINT64_MAX);
        *(came ? &sl->inserts : &sl->removes) += 1;
    }
    bool edge =
        sub_has_queue(s) ? change->before != change->after : (change->before == 0) != (change->after == 0);
    if (edge && sl->edge != NULL)
        sl->edge(sl->edge_ctx, r, sub_subject(s), sub_queue(s), change->before, change->after);
    if (s->link.at.local == 0 && sl->remote != NULL)
        sl->remote(sl->edge_ctx, r, s, came, change->after);
    if (sl->watches.count > 0)
        sublist_watches_tell(sl, s, came);
}

static void insert_literal(struct sublist *sl, struct epoch_reader *r, struct sub *s,
                           struct word_change *change)
{
    struct dirhash_pos pos;
    uint64_t hash = s->link.at.hash;
    uint64_t old = sublist_literal(sl, sub_subject(s), hash, &pos), word = old;
    atomic_fetch_or(&sl->literal_lengths, sublist_length_bit(sub_subject(s)));
    if (old == 0)
        dirhash_reserve(&sl->literals, r, hash);
    word_add(&word, s, sl->seed, r, change);
    if (old == 0)
        dirhash_put(&sl->literals, hash, word);
    else if (word != old)
        dirhash_replace(&pos, word);
}

static void insert_pattern(struct sublist *sl, struct epoch_reader *r, struct sub *s,
                           struct word_change *change)
{
    struct tree_node *n = tree_make(&sl->patterns, r, sub_subject(s));
    uint64_t old = atomic_load_explicit(&n->word, memory_order_relaxed), word = old;
    word_add(&word, s, sl->seed, r, change);
    if (word != old)
        atomic_store_explicit(&n->word, word, memory_order_release);
    add_relaxed(&sl->pattern_subs, 1);
    if (old == 0)
        pattern_changed(sl, sub_subject(s));
}

int sublist_insert(struct sublist *sl, struct epoch_reader *r, struct sub *s)
{
    slice subject = sub_subject(s);
    struct word_change change;
    struct codec_subject shape = codec_subject_scan(subject);
    if (shape.empty_token || shape.after_gt)
        return -EINVAL;
    s->link.at.hash = sublist_hash(sl, subject);
    s->link.at.local = (s->flags & SUB_REMOTE) != 0 ? 0 : sub_has_queue(s) ? s->weight : 1;
    s->link.at.pattern = shape.wildcards > 0;
    latch_take(&sl->lock);
    if (s->link.at.pattern)
        insert_pattern(sl, r, s, &change);
    else
        insert_literal(sl, r, s, &change);
    tell(sl, r, s, &change, true);
    latch_release(&sl->lock);
    return 0;
}

static void remove_literal(struct sublist *sl, struct epoch_reader *r, struct sub *s,
                           struct word_change *change)
{
    struct dirhash_pos pos;
    uint64_t hash = s->link.at.hash;
    uint64_t old = sublist_literal(sl, sub_subject(s), hash, &pos), word = old;
    assert(old != 0);
    word_remove(&word, s, r, change);
    if (word == 0) {
        dirhash_remove(&sl->literals, r, &pos, hash);
        if (sl->literals.count == 0)
            atomic_store(&sl->literal_lengths, 0);
        word_retire(old, r);
    }
}

static void remove_pattern(struct sublist *sl, struct epoch_reader *r, struct sub *s,
                           struct word_change *change)
{
    struct tree_node *n = tree_find(&sl->patterns, sub_subject(s));
    assert(n != NULL);
    uint64_t old = atomic_load_explicit(&n->word, memory_order_relaxed), word = old;
    word_remove(&word, s, r, change);
    add_relaxed(&sl->pattern_subs, UINT64_MAX);
    if (word == 0) {
        atomic_store_explicit(&n->word, 0, memory_order_release);
        word_retire(old, r);
        tree_prune(&sl->patterns, r, n);
        pattern_changed(sl, sub_subject(s));
    }
}

static void remove_locked(struct sublist *sl, struct epoch_reader *r, struct sub *s)
{
    struct word_change change;
    sub_close(s);
    if (s->link.at.pattern)
        remove_pattern(sl, r, s, &change);
    else
        remove_literal(sl, r, s, &change);
    tell(sl, r, s, &change, false);
    epoch_retire(r, &s->link.dead, set_free_retired);
}

void sublist_remove(struct sublist *sl, struct epoch_reader *r, struct sub *s)
{
    latch_take(&sl->lock);
    remove_locked(sl, r, s);
    latch_release(&sl->lock);
}

void sublist_remove_many(struct sublist *sl, struct epoch_reader *r, struct sub *const *subs, size_t count)
{
    for (size_t done = 0; done < count;) {
        size_t end = count - done < SUBLIST_BATCH ? count : done + SUBLIST_BATCH;
        latch_take(&sl->lock);
        while (done < end)
            remove_locked(sl, r, subs[done++]);
        latch_release(&sl->lock);
    }
}

/* ---- prefetching ---- */

void sublist_prefetch(const struct sublist *sl, slice subject)
{
    dirhash_prefetch(&sl->literals, sublist_hash(sl, subject));
}

void sublist_prefetch_local(struct sublist *sl, const slice *subjects, size_t count)
{
    for (size_t i = 0; i < count; i++)
        sublist_prefetch(sl, subjects[i]);
    latch_take(&sl->lock);
    if (sl->edge != NULL && sl->prefetch != NULL)
        sl->prefetch(sl->edge_ctx, subjects, count);
    latch_release(&sl->lock);
}

void sublist_set_prefetch(struct sublist *sl, sublist_prefetch_fn fn)
{
    latch_take(&sl->lock);
    sl->prefetch = fn;
    latch_release(&sl->lock);
}

/* ---- the edge hook ---- */

struct replay {
    struct epoch_reader *caller;
    sublist_edge_fn fn;
    void *ctx;
    size_t told; /* subjects */
};

static void replay_word(void *ctx, uint64_t word)
{
    struct replay *r = ctx;
    word_replay(word, r->caller, r->fn, r->ctx);
    r->told++;
}

/* A page of the literals, then of the patterns; the lock is held. */
static bool replay_step(struct sublist *sl, struct sublist_scan *scan, struct replay *r)
{
    if (scan->stage == 0 && !dirhash_walk(&sl->literals, &scan->next, replay_word, r))
        *scan = (struct sublist_scan){.stage = 1};
    else if (scan->stage == 1 && !tree_each(&sl->patterns, &scan->next, replay_word, r))
        scan->stage = 2;
    return scan->stage < 2;
}

bool sublist_replay_step(struct sublist *sl, struct sublist_scan *scan, struct epoch_reader *caller,
                         sublist_edge_fn fn, void *ctx)
{
    struct replay r = {caller, fn, ctx, 0};
    bool more = true;
    latch_take(&sl->lock);
    while (more && r.told < SUBLIST_BATCH)
        more = replay_step(sl, scan, &r);
    latch_release(&sl->lock);
    return more;
}

void sublist_set_edge(struct sublist *sl, sublist_edge_fn fn, void *ctx, bool replay)
{
    struct replay r = {NULL, fn, ctx, 0};
    struct sublist_scan scan = {0};
    latch_take(&sl->lock);
    sl->edge = fn;
    sl->edge_ctx = ctx;
    while (fn != NULL && replay && replay_step(sl, &scan, &r)) {
    }
    latch_release(&sl->lock);
}

/* ---- reverse match ---- */

struct scan {
    enum sublist_relation relation;
    slice pattern;
    void (*fn)(void *ctx, struct sub *s);
    void *ctx;
};

static void scan_word(void *ctx, uint64_t word)
{
    const struct scan *scan = ctx;
    slice subject = word_subject(word);
    bool in = scan->relation == SUBLIST_ALL ||
              (scan->relation == SUBLIST_COVERED ? codec_subject_subset(subject, scan->pattern)
                                                 : codec_subject_collide(subject, scan->pattern));
    if (in)
        word_each(word, scan->fn, scan->ctx);
}

/* The lock is held. */
static bool scan_step(struct sublist *sl, struct sublist_scan *scan, struct scan *s)
{
    enum { LITERALS, PATTERNS, DONE };
    if (scan->stage == LITERALS && !dirhash_walk(&sl->literals, &scan->next, scan_word, s))
        scan->stage = PATTERNS;
    else if (scan->stage == PATTERNS && !tree_each(&sl->patterns, &scan->next, scan_word, s))
        scan->stage = DONE;
    return scan->stage != DONE;
}

bool sublist_scan_step(struct sublist *sl, struct sublist_scan *scan, enum sublist_relation relation,
                       slice pattern, void (*fn)(void *, struct sub *), void *ctx)
{
    struct scan s = {relation, pattern, fn, ctx};
    latch_take(&sl->lock);
    bool more = scan_step(sl, scan, &s);
    latch_release(&sl->lock);
    return more;
}

/* ---- the hook for what is remote ---- */

static void tell_remote(void *ctx, struct sub *s)
{
    const struct sublist *sl = ctx;
    if (s->link.at.local == 0)
        sl->remote(sl->edge_ctx, NULL, s, true, 0);
}

void sublist_set_remote(struct sublist *sl, sublist_remote_fn fn)
{
    struct scan s = {SUBLIST_ALL, SLICE_EMPTY, tell_remote, sl};
    struct sublist_scan scan = {0};
    latch_take(&sl->lock);
    sl->remote = fn;
    while (fn != NULL && scan_step(sl, &scan, &s)) {
    }
    latch_release(&sl->lock);
}

/* ---- statistics ---- */

uint64_t sublist_count(const struct sublist *sl)
{
    return atomic_load_explicit(&sl->count, memory_order_relaxed);
}

void sublist_stats(struct sublist *sl, struct sublist_stats *out)
{
    *out = (struct sublist_stats){0};
    latch_take(&sl->lock);
    out->count = sublist_count(sl);
    out->inserts = sl->inserts;
    out->removes = sl->removes;
    latch_release(&sl->lock);
    for (unsigned i = 0; i < sl->slots; i++) {
        const struct sublist_cell *c = &sl->cells[i];
        uint64_t max = atomic_load_explicit(&c->fanout_max, memory_order_relaxed);
        out->matches += atomic_load_explicit(&c->matches, memory_order_relaxed);
        out->hits += atomic_load_explicit(&c->hits, memory_order_relaxed);
        out->fanout_sum += atomic_load_explicit(&c->fanout_sum, memory_order_relaxed);
        out->fanout_max = max > out->fanout_max ? max : out->fanout_max;
    }
}
