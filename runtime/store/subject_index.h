/* subject_index.h: which subjects a store holds, how often, and where the first and last of each lie.
 *
 * For each subject: the number of messages and the sequences of the first and the last. Either end can be
 * known only as a bound: removing the first of several messages leaves "first is at least", and loading from
 * index.db gives bounds from block numbers. Whoever holds the messages finds the true value and tells it
 * (set_first, set_last).
 *
 * Cost: at most about 110 bytes a subject beyond its own bytes, O(1) for literal subjects, O(matches) or
 * better for wildcards; the totals of a filter that ends in ">" behind literal tokens cost O(tokens).
 *
 * Owner: one thread. Pointers to entries and slices of subjects stay valid until the next add or remove. A
 * subject is 1 to 65535 bytes; here any bytes go, tokens are what lies between dots. */
#ifndef STORE_SUBJECT_INDEX_H
#define STORE_SUBJECT_INDEX_H

#include "store/format/bytes.h"

#include <midge/slice.h>

struct subject_index;

struct subject_entry {
    uint64_t msgs;
    uint64_t first; /* exact, or a lower bound when first_bound */
    uint64_t last;  /* exact, or an upper bound when last_bound */
    bool first_bound;
    bool last_bound;
    /* The size of the message `first`, or 0. The store may note it, so that it can remove that message
     * unread. The index resets it when the message goes; whoever else moves an exact `first` must do the
     * same. */
    uint32_t first_size;
};

/* Counts a message in an entry that is in no index. The sequences must rise. */
static inline void subject_entry_count(struct subject_entry *e, uint64_t seq, uint32_t size)
{
    if (e->msgs++ == 0) {
        e->first = seq;
        e->first_size = size;
    }
    e->last = seq;
}

/* `seed` keys the hash. */
struct subject_index *subject_index_new(const uint8_t seed[16]);
/* The same, with the seed of another index. */
struct subject_index *subject_index_new_like(const struct subject_index *);
/* Returns the secret of its hash, for other tables of the same subjects. */
uint64_t subject_index_seed(const struct subject_index *);
void subject_index_free(struct subject_index *);
void subject_index_clear(struct subject_index *);
/* As subject_index_free, in pieces: frees up to *budget subjects, takes them off it, and returns true when
 * all is gone. From the first piece on nothing else may be asked of the index. */
bool subject_index_free_some(struct subject_index *, size_t *budget);

/* One more message on this subject at seq (above every sequence added before). The entry after it; NULL when
 * out of memory, and then nothing has changed. */
struct subject_entry *subject_index_add(struct subject_index *, slice subject, uint64_t seq);
/* The same, and the index lists the sequences of a subject with 3 to `most` messages, at 8 bytes each. A list
 * gives exact bounds: for `first` after a removal, and for subject_index_next. It covers the messages added
 * this way, and is dropped by any other add. */
struct subject_entry *subject_index_add_listed(struct subject_index *, slice subject, uint64_t seq,
                                               uint32_t most);
/* Returns the entry of the last add as it was before that; zeros for a new subject. */
const struct subject_entry *subject_index_before_add(const struct subject_index *);
/* Lists a live message that is counted already, if its subject has 2 to `most`. The list gives bounds again
 * once it has all of them. An allocation failure drops the list. */
void subject_index_learn(struct subject_index *, slice subject, uint64_t seq, uint32_t most);
/* Returns true if every message of the subject is listed. */
bool subject_index_lists_all(struct subject_index *, slice subject);
/* Returns a lower bound for the subject's first sequence at or above `from`, which is at least `from`. */
uint64_t subject_index_next(struct subject_index *, slice subject, uint64_t from);
/* As loaded from a file: the whole entry. false when out of memory or present already. */
bool subject_index_put(struct subject_index *, slice subject, const struct subject_entry *);
/* A message at seq is gone. When it was an end and others remain, that end becomes a bound (exact when one
 * message remains and the other end is exact). The entry, or NULL when it was the last message and the entry
 * is gone, or the subject is unknown. */
struct subject_entry *subject_index_remove(struct subject_index *, slice subject, uint64_t seq);
/* NULL when the subject holds nothing. The caller may set first/last and clear the bound flags (they take
 * part in no aggregate). */
struct subject_entry *subject_index_find(struct subject_index *, slice subject);

/* Starts loading the entries of these subjects into the processor's cache, so that the cache misses of their
 * look-ups overlap. It changes nothing. `count` is at most SUBJECT_PREFETCH_MAX. */
enum { SUBJECT_PREFETCH_MAX = 32 };
void subject_index_prefetch_many(const struct subject_index *, const slice *subjects, size_t count);

/* Adds many entries at a start, fastest if their subjects come in byte order. It starts as {.index = x}, and
 * nothing else may use the index before subject_loader_end. */
struct subject_loader {
    struct subject_index *index;
    struct subject_item *previous;
    struct table_link *unhashed, *last_unhashed; /* in the tree, and not yet in the hash table */
    size_t unhashed_count;
};
/* Adds the entry's messages to those that the subject has. Returns false on allocation failure. */
bool subject_loader_add(struct subject_loader *, slice subject, const struct subject_entry *);
void subject_loader_end(struct subject_loader *);

/* Number of subjects; bytes of memory in use. */
uint64_t subject_index_count(const struct subject_index *);
size_t subject_index_memory(const struct subject_index *);

/* Called with each match; the entry may be changed as after find. Return false to stop. No add or remove
 * meanwhile. */
typedef bool (*subject_index_fn)(void *ctx, slice subject, struct subject_entry *entry);

/* Every subject that one of the `count` filters matches, once, in byte order. Count 0, an empty filter and
 * ">" match all. false when stopped. */
bool subject_index_match(struct subject_index *, const slice *filters, size_t count, subject_index_fn fn,
                         void *ctx);

/* Where a walk over the matches of one filter stands. Free `at` with buf_free. */
struct subject_walk {
    uint64_t offset, limit; /* the matches that are reported; the others are counted, mostly by subtrees */
    uint64_t seen;          /* matches so far */
    struct byte_buf at;     /* the next subject to look at; `failed` after an allocation failure */
};
/* Continues the walk in byte order, and takes each subject that it looks at off *budget. Returns true at the
 * end. If `fn` returns false, the walk pauses and reports that subject again. The index may change between
 * calls: a subject that stays in it is seen exactly once. */
bool subject_index_walk(struct subject_index *, slice filter, struct subject_walk *, size_t *budget,
                        subject_index_fn fn, void *ctx);

/* Sum of messages and number of subjects over the matches, by aggregates where possible. */
void subject_index_totals(struct subject_index *, const slice *filters, size_t count, uint64_t *msgs,
                          uint64_t *subjects);

/* Returns true if subject_index_totals looks at no more than about `most` subjects. */
bool subject_index_totals_are_quick(struct subject_index *, const slice *filters, size_t count,
                                    uint64_t most);

/* Returns how many subjects subject_index_match visits at most, or with `totals` subject_index_totals: those
 * that begin with the literal tokens of a filter. Costs O(log subjects) for each filter. */
uint64_t subject_index_cost(struct subject_index *, const slice *filters, size_t count, bool totals);

/* true when the literal subject is matched by the filter ("*" one token, ">" one or more at the end). The
 * empty subject, which no index holds, is matched by none. */
bool store_subject_matches(slice subject, slice filter);
bool store_subject_matches_any(slice subject, const slice *filters, size_t count);
/* true when the filter has a wildcard token. */
bool store_subject_has_wildcard(slice filter);

#endif
