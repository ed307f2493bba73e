/* sublist_private.h: what sublist.c (changes), match.c (matching) and watch.c share. Private to this folder.
 */
#ifndef INTEREST_SUBLIST_PRIVATE_H
#define INTEREST_SUBLIST_PRIVATE_H

#include "base/table.h"
#include "base/latch.h"
#include "interest/dirhash.h"
#include "interest/set.h"
#include "interest/token.h"
#include "interest/tree.h"

enum {
    SUBLIST_STRIPES = 64, /* patterns are told apart by their first token for the validity of caches */
};

/* Counters of one loop: written by it alone, read by anybody. */
struct sublist_cell {
    alignas(64) _Atomic uint64_t matches;
    _Atomic uint64_t hits;
    _Atomic uint64_t fanout_sum;
    _Atomic uint64_t fanout_max;
};

struct sublist_watch {
    struct table_link link; /* first; hashed by the subject */
    uint64_t matching;      /* subs that count */
    sublist_watch_fn fn;
    void *ctx;
    uint32_t subject_len;
    uint32_t queue_len;
    uint8_t bytes[]; /* subject, queue */
};

struct sublist {
    uint64_t id;
    uint64_t seed;
    struct dirhash literals; /* words by whole subject */
    /* The bits (sublist_length_bit) of the literals' lengths. A bit stays set until no literal is left. */
    _Atomic uint64_t literal_lengths;
    struct tree patterns;
    _Atomic uint64_t pattern_subs; /* subscriptions in the tree */
    /* How often a pattern came or went whose first token is literal (by stripe), or a wildcard. A list of
     * matching patterns is good while both numbers are those read before it was made. */
    _Atomic uint64_t stripe_gen[SUBLIST_STRIPES];
    _Atomic uint64_t any_gen;
    _Atomic uint64_t changes; /* subscriptions that have come or gone; see sublist.c, tell() */

    alignas(64) struct latch lock; /* all changes, and what stands below */
    sublist_edge_fn edge;
    void *edge_ctx;
    sublist_remote_fn remote;
    sublist_prefetch_fn prefetch;
    _Atomic uint64_t count;
    uint64_t inserts;
    uint64_t removes;
    struct table watches; /* hashed by sublist_hash */

    unsigned slots;
    struct sublist_cell cells[];
};

/* The stripe of a first token. */
unsigned sublist_stripe(const struct sublist *sl, slice first_token);

/* Under the lock, when there are watches: `s` came (true) or went (false). */
void sublist_watches_tell(struct sublist *sl, const struct sub *s, bool came);

/* Frees the watches that are left. */
void sublist_watches_close(struct sublist *sl);

static inline uint64_t sublist_hash(const struct sublist *sl, slice subject)
{
    return hash_bytes(subject, sl->seed);
}

/* Adds to a counter that has one writer. */
static inline void add_relaxed(_Atomic uint64_t *n, uint64_t add)
{
    atomic_store_explicit(n, atomic_load_explicit(n, memory_order_relaxed) + add, memory_order_relaxed);
}

static inline uint64_t sublist_length_bit(slice subject)
{
    return UINT64_C(1) << (subject.len % 64);
}

/* Returns false if no literal has the subject's length, which saves hashing it. */
static inline bool sublist_may_have_literal(const struct sublist *sl, slice subject)
{
    return (atomic_load_explicit(&sl->literal_lengths, memory_order_acquire) & sublist_length_bit(subject)) !=
           0;
}

/* The word of a literal subject, 0 when there is none; *pos stands on it. */
static inline uint64_t sublist_literal(const struct sublist *sl, slice subject, uint64_t hash,
                                       struct dirhash_pos *pos)
{
    *pos = dirhash_seek(&sl->literals, hash);
    for (uint64_t word; (word = dirhash_next(pos)) != 0;) {
        if (slice_eq(word_subject(word), subject))
            return word;
    }
    return 0;
}

#endif
