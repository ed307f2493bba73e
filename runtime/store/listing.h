/* listing.h: lists of a store's subjects and of their last messages, made in steps. For both kinds of store.
 *
 * Each call continues at the listing's cursor, and looks at about `budget` subjects, at least one. It returns
 * STORE_MORE to be called again with the same filter, STORE_AGAIN to be called again after hooks.ready, and
 * STORE_OK at the end. The store may be used for everything between the calls. A listing holds nothing of the
 * store, so it may be freed at any time. Owner: the store's thread.
 *
 * Tests: test_store_listing */
#ifndef STORE_LISTING_H
#define STORE_LISTING_H

#include "store/format/seqset.h"
#include "store/store.h"
#include "store/subject_index.h"

/* The first member of a store that wraps a local one (store_local). The wrapper's `index` may lack subjects
 * and counts. `index_for` yields an index with all matches of a filter and, with `counts`, their numbers of
 * messages. It may return STORE_AGAIN. `begins` is false for the later steps of a walk. */
struct store_wrapper {
    struct store store;
    enum store_rc (*index_for)(struct store *, slice filter, bool counts, bool begins,
                               struct subject_index **);
};

/* Returns how many subjects a listing looks at, at most, plus the number of filters. */
uint64_t store_list_cost(struct store *, struct store_filter);

/* Calls `fn` for the matches that the walk selects, in byte order. It reads no file, so an entry's `first`
 * and `last` may be only bounds. A subject that is added or removed meanwhile may be missed. Subtracts its
 * work from *budget. */
enum store_rc store_list_subjects(struct store *, slice filter, struct subject_walk *, size_t *budget,
                                  subject_index_fn fn, void *ctx);

/* A listing of each matching subject's last message at or below `through`. The caller zeroes it, and sets
 * `from` and `through`. */
struct store_lasts {
    uint64_t from; /* lower sequences are left out */
    uint64_t through;
    /* The result so far. The caller takes out the messages that the store removes between the calls. */
    struct seqset seqs;

    size_t filter_at;
    struct subject_walk walk;
    bool learned;                  /* learn_ends has already run for the subject at the cursor. */
    struct subject_index *missing; /* The subjects whose last message must be searched for, or NULL. */
    uint64_t missing_first;        /* No subject in `missing` has a message below this sequence. */
    /* The number of sequences, down from `through`, that were searched for all subjects in `missing`. */
    uint64_t searched;
    /* The number of further sequences that were searched for the first subject in `missing`. */
    uint64_t searched_one;
};

enum store_rc store_list_lasts(struct store *, struct store_filter, struct store_lasts *, size_t budget);
/* Frees the listing's memory, and zeroes the struct. */
void store_lasts_free(struct store_lasts *);

#endif
