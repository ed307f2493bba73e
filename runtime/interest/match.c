/* Matching: the literal hash, the cached patterns, and the result made of both. */
#include "interest/sublist_private.h"

#include "base/hash.h"
#include "base/must.h"
#include "codec/bytes.h"
#include <assert.h>
#include <errno.h>
#include <stdlib.h>

enum {
    WAYS = 4,                  /* entries of the cache among which a subject may stand */
    CACHED_SUBJECT_MAX = 512,  /* longer subjects are not cached */
    CACHED_PATTERNS_MAX = 256, /* nor subjects that match more patterns */
    PREFIX_MAX = 128,          /* bytes of the last walk's subject that are kept */
    SUFFIXED_MAX = 62,         /* bytes of a subject whose suffix is kept, too */
    ARRAY_MIN = 16,
    LINEAR_GROUPS = 16, /* groups up to which they are merged without an index */
};

/* The state of a sublist before a walk. What the walk found is good while both generations are unchanged. */
struct stamp {
    uint64_t list_id;
    uint64_t stripe_gen;
    uint64_t any_gen;
    unsigned stripe;
};

/* Describes the subjects that would match the same patterns as the last tree walk: those with the same
 * prefix, suffix and number of tokens. That saves walks in bursts of acks, replies to one inbox, or keys of
 * one bucket, where no single subject repeats often enough for the cache. */
struct last_walk {
    struct stamp stamp;
    size_t prefix_len; /* 0: none */
    size_t suffix_len;
    size_t tokens;
    uint8_t prefix[PREFIX_MAX];   /* ends with a dot */
    uint8_t suffix[SUFFIXED_MAX]; /* is empty, or begins with a dot */
};

/* Which patterns match a subject. */
struct cached {
    struct stamp stamp;
    uint32_t subject_len;
    uint32_t count;
    uint32_t room;             /* bytes of the two arrays */
    struct tree_node *nodes[]; /* then the subject */
};

/* The places among which a subject may stand; and the keys that were seen here last without being cached. */
struct cache_set {
    struct {
        uint64_t key;
        struct cached *list; /* NULL: free */
    } way[WAYS];
    uint32_t seen[WAYS];
    uint8_t next_seen;
    uint8_t next_victim;
};

/* Members for a group out of one word. */
struct part {
    struct subvec *vec; /* or else: */
    struct sub *sub;
    uint64_t hash; /* of the group's name, when it is needed */
    slice name;
    uint32_t next; /* part of the same group, index + 1 */
    uint32_t group;
};

struct sublist_scratch {
    unsigned slot;
    _Atomic uint64_t cached; /* slots with a list */
    struct tree_walk walk;
    struct last_walk last;
    uint64_t *words; /* what matched, this time */
    uint32_t word_count, word_cap;
    struct part *parts;
    uint32_t part_count, part_cap;
    struct chain { /* parts of each group of the result */
        uint32_t first, last;
        uint64_t hash;
    } *chains;
    uint32_t chain_cap;
    uint32_t *index; /* hash table of groups, index + 1; a base/table.h would allocate for each message */
    uint32_t index_cap;
    struct sublist_result own; /* of sublist_has_interest */
    struct cache_set cache[SUBLIST_CACHE_ENTRIES / WAYS];
};

struct sublist_scratch *sublist_scratch_new(unsigned slot)
{
    assert(slot < SUBLIST_SLOTS_MAX);
    struct sublist_scratch *sc = must_calloc(1, sizeof(*sc));
    sc->slot = slot;
    return sc;
}

void sublist_scratch_free(struct sublist_scratch *sc)
{
    if (sc == NULL)
        return;
    for (size_t i = 0; i < SUBLIST_CACHE_ENTRIES; i++)
        free(sc->cache[i / WAYS].way[i % WAYS].list);
    tree_walk_free(&sc->walk);
    sublist_result_free(&sc->own);
    free(sc->words);
    free(sc->parts);
    free(sc->chains);
    free(sc->index);
    free(sc);
}

uint64_t sublist_scratch_cached(const struct sublist_scratch *sc)
{
    return atomic_load_explicit(&sc->cached, memory_order_relaxed);
}

void sublist_result_free(struct sublist_result *res)
{
    free(res->plain);
    free(res->groups);
    free(res->members);
    *res = (struct sublist_result){0};
}

static void grow(void **array, uint32_t *cap, uint64_t need, size_t size)
{
    if (need <= *cap)
        return;
    uint64_t cap2 = need < ARRAY_MIN ? ARRAY_MIN : need + need / 2;
    if (cap2 > UINT32_MAX || cap2 > SIZE_MAX / size)
        must_fail(0);
    *array = must_realloc(*array, (size_t)cap2 * size);
    *cap = (uint32_t)cap2;
}

static void push_word(struct sublist_scratch *sc, uint64_t word)
{
    if (word == 0)
        return;
    grow((void **)&sc->words, &sc->word_cap, (uint64_t)sc->word_count + 1, sizeof(*sc->words));
    sc->words[sc->word_count++] = word;
}

/* ---- patterns, cached ---- */

static slice cached_subject(const struct cached *c)
{
    return slice_make((const uint8_t *)(c->nodes + c->count), c->subject_len);
}

static bool is_current(const struct stamp *s, const struct sublist *sl)
{
    return s->list_id == sl->id &&
           s->stripe_gen == atomic_load_explicit(&sl->stripe_gen[s->stripe], memory_order_acquire) &&
           s->any_gen == atomic_load_explicit(&sl->any_gen, memory_order_acquire);
}

static struct cache_set *cache_set(struct sublist_scratch *sc, uint64_t key)
{
    return &sc->cache[(key >> 32) % (SUBLIST_CACHE_ENTRIES / WAYS)];
}

/* The list of this key, NULL when it is not cached. */
static struct cached **cache_find(struct cache_set *set, uint64_t key)
{
    for (unsigned i = 0; i < WAYS; i++) {
        if (set->way[i].key == key && set->way[i].list != NULL)
            return &set->way[i].list;
    }
    return NULL;
}

/* A place for a subject that was not cached: when it is seen for the second time in a while. NULL else:
 * one-shot subjects push nothing out. */
static struct cached **cache_admit(struct cache_set *set, uint64_t key)
{
    unsigned i = 0;
    while (i < WAYS && set->seen[i] != (uint32_t)key)
        i++;
    if (i == WAYS) {
        set->seen[set->next_seen++ % WAYS] = (uint32_t)key;
        return NULL;
    }
    set->seen[i] = 0;
    for (i = 0; i < WAYS && set->way[i].list != NULL; i++) {
    }
    if (i == WAYS)
        i = set->next_victim++ % WAYS;
    set->way[i].key = key;
    return &set->way[i].list;
}

/* Puts the list that the walk found into its place. Without memory what was there goes. */
static void cache_fill(struct sublist_scratch *sc, struct cached **place, slice subject)
{
    size_t count = sc->walk.found_count;
    uint32_t room = (uint32_t)(count * sizeof(struct tree_node *) + subject.len);
    struct cached *c = *place;
    if (c == NULL || c->room < room) {
        add_relaxed(&sc->cached, c == NULL ? 0 : UINT64_MAX);
        free(c);
        *place = c = malloc(sizeof(*c) + room);
        if (c == NULL)
            return;
        add_relaxed(&sc->cached, 1);
        c->room = room;
    }
    c->stamp = sc->last.stamp;
    c->count = (uint32_t)count;
    c->subject_len = (uint32_t)subject.len;
    if (count > 0)
        memcpy(c->nodes, sc->walk.found, count * sizeof(struct tree_node *));
    memcpy((uint8_t *)(c->nodes + count), subject.ptr, subject.len);
}

/* Returns 1 in each byte that is a dot, and 0 in the others. */
static inline uint64_t dots_in(uint64_t word)
{
    const uint64_t ones = 0x0101010101010101U, low = ones * 0x7f;
    uint64_t x = word ^ ones * '.';
    return ~(((x & low) + low) | x) >> 7 & ones;
}

/* Returns the number of tokens, or 0 if one of them is empty. */
static size_t count_tokens(slice s)
{
    if (s.len == 0 || s.ptr[0] == '.' || s.ptr[s.len - 1] == '.')
        return 0;
    size_t at = 0, tokens = 1;
    uint64_t before = 0; /* 1 if the byte before `at` is a dot */
    for (; at + 8 <= s.len; at += 8) {
        uint64_t dots = dots_in(bytes_u64le(s.ptr + at));
        if ((dots & (dots << 8 | before)) != 0)
            return 0;
        before = dots >> 56;
        tokens += (size_t)(dots * 0x0101010101010101U >> 56); /* the sum of its bytes */
    }
    for (; at + 1 < s.len; at++) {
        if (s.ptr[at] != '.')
            continue;
        if (s.ptr[at - 1] == '.')
            return 0;
        tokens++;
    }
    return tokens;
}

static inline bool is_like_last_walk(const struct last_walk *last, slice subject)
{
    if (last->prefix_len == 0 || subject.len <= last->prefix_len + last->suffix_len)
        return false;
    size_t end = subject.len - last->suffix_len;
    return bytes_equal(slice_first(subject, last->prefix_len), slice_make(last->prefix, last->prefix_len)) &&
           bytes_equal(slice_from(subject, end), slice_make(last->suffix, last->suffix_len)) &&
           count_tokens(slice_from(slice_first(subject, end), last->prefix_len)) == last->tokens;
}

static size_t bit_length(uint64_t bits)
{
    return bits == 0 ? 0 : 64 - (size_t)__builtin_clzll(bits);
}

/* Keeps the subject without its last series of tokens that the walk did not compare. The stripe depends on
 * the first token, so the prefix always includes that. */
static void describe_walk(struct last_walk *last, const struct tree_walk *w, slice subject, size_t first_len)
{
    size_t from = w->compared > first_len ? w->compared : first_len + 1, to = subject.len;
    if (from > subject.len && subject.len <= SUFFIXED_MAX) {
        uint64_t fixed = w->compared_bytes | ((UINT64_C(2) << first_len) - 1);
        size_t free_end = bit_length(~fixed & ((UINT64_C(1) << subject.len) - 1));
        if (free_end == 0)
            return;
        to = free_end - 1;
        from = bit_length(fixed & ((UINT64_C(1) << to) - 1));
    }
    if (from >= to || from > PREFIX_MAX)
        return;
    last->prefix_len = from;
    last->suffix_len = subject.len - to;
    memcpy(last->prefix, subject.ptr, last->prefix_len);
    memcpy(last->suffix, subject.ptr + to, last->suffix_len);
    last->tokens = count_tokens(slice_from(slice_first(subject, to), from));
}

/* Finds the tree's patterns that match a subject without empty tokens, and stores them in sc->walk. Records
 * in sc->last which other subjects can reuse that result. */
static void walk(struct sublist *sl, slice subject, struct sublist_scratch *sc)
{
    struct last_walk *last = &sc->last;
    slice first = first_token(subject);
    last->prefix_len = 0;
    last->stamp = (struct stamp){.list_id = sl->id, .stripe = sublist_stripe(sl, first)};
    last->stamp.stripe_gen = atomic_load_explicit(&sl->stripe_gen[last->stamp.stripe], memory_order_acquire);
    last->stamp.any_gen = atomic_load_explicit(&sl->any_gen, memory_order_acquire);
    tree_walk(&sl->patterns, subject, &sc->walk);
    describe_walk(last, &sc->walk, subject, first.len);
}

/* Collects the subscription sets of matching patterns into sc->words, without the cache. Returns false for a
 * subject with an empty token. */
static inline bool walk_patterns(struct sublist *sl, slice subject, struct sublist_scratch *sc)
{
    if (!is_like_last_walk(&sc->last, subject) || !is_current(&sc->last.stamp, sl)) {
        if (count_tokens(subject) == 0)
            return false;
        walk(sl, subject, sc);
    }
    for (size_t i = 0; i < sc->walk.found_count; i++) {
        push_word(sc, atomic_load_explicit(&sc->walk.found[i]->word, memory_order_acquire));
    }
    return true;
}

/* Collects the subscription sets of matching patterns into sc->words. Returns whether the cache had them. */
static bool match_patterns(struct sublist *sl, slice subject, uint64_t hash, struct sublist_scratch *sc)
{
    uint64_t key = hash ^ sl->id;
    struct cache_set *set = cache_set(sc, key);
    struct cached **place = cache_find(set, key), *c = place == NULL ? NULL : *place;
    if (c != NULL && slice_eq(cached_subject(c), subject) && is_current(&c->stamp, sl)) {
        for (uint32_t i = 0; i < c->count; i++) {
            push_word(sc, atomic_load_explicit(&c->nodes[i]->word, memory_order_acquire));
        }
        return true;
    }
    if (!walk_patterns(sl, subject, sc) || sc->walk.found_count > CACHED_PATTERNS_MAX ||
        subject.len > CACHED_SUBJECT_MAX)
        return false;
    if (place == NULL)
        place = cache_admit(set, key);
    if (place != NULL)
        cache_fill(sc, place, subject);
    return false;
}

/* ---- the result ---- */

/* Appends the subs of an array to a list that has room for them; its new length. */
static uint32_t copy_vec(struct subvec *v, uint32_t used, struct sub **to, uint32_t at)
{
    for (uint32_t i = 0; i < used; i++) {
        struct sub *s = atomic_load_explicit(&v->at[i], memory_order_acquire);
        to[at] = s;
        at += s != NULL;
    }
    return at;
}

static void plain_vec(struct sublist_result *res, struct subvec *v)
{
    uint32_t used = v == NULL ? 0 : atomic_load_explicit(&v->used, memory_order_acquire);
    grow((void **)&res->plain, &res->plain_cap, (uint64_t)res->plain_count + used, sizeof(struct sub *));
    res->plain_count = copy_vec(v, used, res->plain, res->plain_count);
}

static void plain_sub(struct sublist_result *res, struct sub *s)
{
    grow((void **)&res->plain, &res->plain_cap, (uint64_t)res->plain_count + 1, sizeof(struct sub *));
    res->plain[res->plain_count++] = s;
}

static void push_part(struct sublist_scratch *sc, struct part part)
{
    grow((void **)&sc->parts, &sc->part_cap, (uint64_t)sc->part_count + 1, sizeof(*sc->parts));
    sc->parts[sc->part_count++] = part;
}

/* Plain subs of a word go to the result, those of queue groups become parts. */
static void take_word(const struct sublist *sl, struct sublist_scratch *sc, uint64_t word,
                      struct sublist_result *res)
{
    if (!word_is_set(word)) {
        struct sub *s = word_sub(word);
        if (sub_has_queue(s))
            push_part(sc, (struct part){
                              .sub = s, .name = sub_queue(s), .hash = hash_bytes(sub_queue(s), sl->seed)});
        else
            plain_sub(res, s);
        return;
    }
    struct set *set = word_set(word);
    plain_vec(res, atomic_load_explicit(&set->plain, memory_order_acquire));
    struct groupvec *v = atomic_load_explicit(&set->groups, memory_order_acquire);
    for (uint32_t i = 0; v != NULL && i < v->count; i++) {
        struct group *g = v->at[i];
        struct part part = {.vec = atomic_load_explicit(&g->members, memory_order_acquire),
                            .name = slice_make(g->name, g->name_len),
                            .hash = g->hash};
        if (part.vec != NULL)
            push_part(sc, part);
    }
}

static bool same_group(const struct sublist_scratch *sc, const struct sublist_result *res, uint32_t group,
                       const struct part *p)
{
    return sc->chains[group].hash == p->hash && slice_eq(res->groups[group].queue, p->name);
}

/* Enters the newest group into the index; all of them when it is the first to need one or the index grows. */
static void index_groups(struct sublist_scratch *sc, const struct sublist_result *res)
{
    if (res->group_count * 2 < sc->index_cap && res->group_count > LINEAR_GROUPS + 1) {
        uint32_t at = (uint32_t)sc->chains[res->group_count - 1].hash & (sc->index_cap - 1);
        while (sc->index[at] != 0)
            at = (at + 1) & (sc->index_cap - 1);
        sc->index[at] = res->group_count;
        return;
    }
    uint32_t cap = sc->index_cap < 64 ? 64 : sc->index_cap;
    while (cap <= res->group_count * 2)
        cap *= 2;
    if (cap != sc->index_cap) {
        sc->index = must_realloc(sc->index, cap * sizeof *sc->index);
        sc->index_cap = cap;
    }
    memset(sc->index, 0, cap * sizeof(*sc->index));
    for (uint32_t g = 0; g < res->group_count; g++) {
        uint32_t at = (uint32_t)sc->chains[g].hash & (cap - 1);
        while (sc->index[at] != 0)
            at = (at + 1) & (cap - 1);
        sc->index[at] = g + 1;
    }
}

/* The group of the result that a part belongs to; group_count when it is new. */
static uint32_t find_group(const struct sublist_scratch *sc, const struct sublist_result *res,
                           const struct part *p)
{
    uint32_t g = 0;
    if (res->group_count <= LINEAR_GROUPS) {
        while (g < res->group_count && !same_group(sc, res, g, p))
            g++;
        return g;
    }
    uint32_t at = (uint32_t)p->hash & (sc->index_cap - 1);
    for (; (g = sc->index[at]) != 0; at = (at + 1) & (sc->index_cap - 1)) {
        if (same_group(sc, res, g - 1, p))
            return g - 1;
    }
    return res->group_count;
}

/* Sorts the parts into groups by name. */
static void make_groups(struct sublist_scratch *sc, struct sublist_result *res)
{
    for (uint32_t i = 0; i < sc->part_count; i++) {
        struct part *p = &sc->parts[i];
        uint32_t g = find_group(sc, res, p);
        if (g < res->group_count) {
            sc->parts[sc->chains[g].last - 1].next = i + 1;
            sc->chains[g].last = i + 1;
            continue;
        }
        grow((void **)&res->groups, &res->group_cap, (uint64_t)g + 1, sizeof(*res->groups));
        grow((void **)&sc->chains, &sc->chain_cap, (uint64_t)g + 1, sizeof(*sc->chains));
        res->groups[g] = (struct sublist_group){.queue = p->name};
        sc->chains[g] = (struct chain){.first = i + 1, .last = i + 1, .hash = p->hash};
        res->group_count++;
        if (res->group_count > LINEAR_GROUPS)
            index_groups(sc, res);
    }
}

static void push_member(struct sublist_result *res, uint32_t *total, struct sub *s)
{
    enum {
        WEIGHTED_MAX = 1 << 20
    }; /* Peers control the weights, so beyond WEIGHTED_MAX slots each member gets only one. */
    const uint32_t places = *total < WEIGHTED_MAX ? s->weight : 1;
    grow((void **)&res->members, &res->member_cap, (uint64_t)*total + places, sizeof(struct sub *));
    for (uint32_t i = 0; i < places; i++)
        res->members[(*total)++] = s;
}

static void push_members(struct sublist_result *res, uint32_t *total, const struct part *p)
{
    if (p->vec == NULL) {
        push_member(res, total, p->sub);
        return;
    }
    uint32_t used = atomic_load_explicit(&p->vec->used, memory_order_acquire);
    if (!atomic_load_explicit(&p->vec->weighted, memory_order_relaxed)) {
        grow((void **)&res->members, &res->member_cap, (uint64_t)*total + used, sizeof(struct sub *));
        *total = copy_vec(p->vec, used, res->members, *total);
        return;
    }
    for (uint32_t i = 0; i < used; i++) {
        struct sub *s = atomic_load_explicit(&p->vec->at[i], memory_order_acquire);
        if (s != NULL)
            push_member(res, total, s);
    }
}

/* Lays the members of each group side by side, drops groups that emptied meanwhile, and at last, when the
 * array moves no more, lets the groups point into it. */
static void fill_groups(struct sublist_scratch *sc, struct sublist_result *res)
{
    uint32_t total = 0, kept = 0;
    for (uint32_t g = 0; g < res->group_count; g++) {
        uint32_t start = total;
        for (uint32_t i = sc->chains[g].first; i != 0; i = sc->parts[i - 1].next) {
            push_members(res, &total, &sc->parts[i - 1]);
        }
        if (total > start) {
            res->groups[kept].queue = res->groups[g].queue;
            res->groups[kept++].count = total - start;
        }
    }
    res->group_count = kept;
    for (uint32_t g = 0, at = 0; g < kept; at += res->groups[g++].count)
        res->groups[g].members = res->members + at;
}

static void build(const struct sublist *sl, struct sublist_scratch *sc, struct sublist_result *res)
{
    sc->part_count = 0;
    for (uint32_t i = 0; i < sc->word_count; i++) {
        take_word(sl, sc, sc->words[i], res);
    }
    if (sc->part_count != 0) {
        make_groups(sc, res);
        fill_groups(sc, res);
    }
}

static void count_match(struct sublist_cell *c, bool hit, uint64_t fanout)
{
    add_relaxed(&c->matches, 1);
    if (hit)
        add_relaxed(&c->hits, 1);
    add_relaxed(&c->fanout_sum, fanout);
    if (fanout > atomic_load_explicit(&c->fanout_max, memory_order_relaxed))
        atomic_store_explicit(&c->fanout_max, fanout, memory_order_relaxed);
}

/* The same result as before: the largest fan-out knows it. */
static inline void count_again(struct sublist_cell *c, uint64_t fanout)
{
    add_relaxed(&c->matches, 1);
    add_relaxed(&c->hits, 1);
    add_relaxed(&c->fanout_sum, fanout);
}

/* ---- a result that is asked for again ---- */

static inline bool made_for(const struct sublist_result *res, const struct sublist *sl, slice subject)
{
    return res->made_id == sl->id && res->made_len == subject.len &&
           res->made_changes == atomic_load(&sl->changes) &&
           bytes_equal(slice_make(res->made_subject, subject.len), subject);
}

/* `changes` was read before the match. */
static void remember(struct sublist_result *res, const struct sublist *sl, slice subject, uint64_t changes)
{
    if (subject.len > SUBLIST_REMEMBERED_MAX || subject.len == 0)
        return;
    res->made_id = sl->id;
    res->made_changes = changes;
    res->made_len = (uint32_t)subject.len;
    memcpy(res->made_subject, subject.ptr, subject.len);
}

static __attribute__((noinline)) void match_anew(struct sublist *sl, slice subject,
                                                 struct sublist_scratch *sc, struct sublist_result *res)
{
    struct dirhash_pos pos;
    uint64_t changes = atomic_load(&sl->changes);
    uint64_t hash = sublist_hash(sl, subject);
    bool hit = true;
    res->made_id = 0;
    res->plain_count = 0;
    res->group_count = 0;
    sc->word_count = 0;
    push_word(sc, sublist_literal(sl, subject, hash, &pos));
    if (atomic_load_explicit(&sl->pattern_subs, memory_order_acquire) > 0)
        hit = match_patterns(sl, subject, hash, sc);
    build(sl, sc, res);
    if (hit) /* else the cache must see it again */
        remember(res, sl, subject, changes);
    count_match(&sl->cells[sc->slot], hit, (uint64_t)res->plain_count + res->group_count);
}

void sublist_match(struct sublist *sl, slice subject, struct sublist_scratch *sc, struct sublist_result *res)
{
    assert(sc->slot < sl->slots);
    if (made_for(res, sl, subject))
        count_again(&sl->cells[sc->slot], (uint64_t)res->plain_count + res->group_count);
    else
        match_anew(sl, subject, sc, res);
}

static inline bool has_literal(const struct sublist *sl, slice subject)
{
    struct dirhash_pos pos;
    return sublist_may_have_literal(sl, subject) &&
           sublist_literal(sl, subject, sublist_hash(sl, subject), &pos) != 0;
}

/* The result and the description of its subjects come from one walk, so no concurrent change divides them. */
bool sublist_match_pattern_only(struct sublist *sl, slice subject, struct sublist_scratch *sc,
                                struct sublist_result *res)
{
    sc->word_count = 0;
    if (has_literal(sl, subject) || !walk_patterns(sl, subject, sc))
        return false;
    res->made_id = 0;
    res->plain_count = 0;
    res->group_count = 0;
    build(sl, sc, res);
    count_match(&sl->cells[sc->slot], false, (uint64_t)res->plain_count + res->group_count);
    return true;
}

bool sublist_matches_alike(const struct sublist *sl, slice subject, const struct sublist_scratch *sc)
{
    return is_like_last_walk(&sc->last, subject) && !has_literal(sl, subject);
}

bool sublist_has_interest(struct sublist *sl, slice subject, struct sublist_scratch *sc)
{
    struct sublist_result *res = &sc->own;
    sublist_match(sl, subject, sc, res);
    for (uint32_t i = 0; i < res->plain_count; i++) {
        if (!sub_closed(res->plain[i]))
            return true;
    }
    for (uint32_t g = 0; g < res->group_count; g++) {
        for (uint32_t i = 0; i < res->groups[g].count; i++) {
            if (!sub_closed(res->groups[g].members[i]))
                return true;
        }
    }
    return false;
}
