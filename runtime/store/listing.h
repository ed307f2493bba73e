/* listing.h: lists of a store's subjects and of their last messages, made in steps. For both kinds of store.
 *
 * Each call continues at the listing's cursor, and looks at about `budget` subjects, at least one. It returns
 * STORE_MORE to be called again with the same filter, STORE_AGAIN for the same after hooks.ready, and
 * STORE_OK at the end. The store may be used for everything between the calls. A listing holds nothing of the
 * store, so it may be freed at any time. Owner: the store's thread. */
#ifndef STORE_LISTING_H
#define STORE_LISTING_H

#include "store/format/seqset.h"
#include "store/store.h"
#include "store/subject_index.h"

/* A store that has a store_local begins with this. Its `index` may lack subjects and counts. `index_for` gets
 * one with all matches of a filter, and with `counts` their numbers of messages. It may return STORE_AGAIN.
 * `begins` is false for the later steps of a walk. */
struct store_wrapper {
    struct store store;
    enum store_rc (*index_for)(struct store *, slice filter, bool counts, bool begins,
                               struct subject_index **);
};

/* Returns how many subjects a listing looks at, at most, plus the number of filters. */
uint64_t store_list_cost(struct store *, struct store_filter);

/* Reports the matches that the walk selects, in byte order, and reads no file: the ends in an entry may be
 * bounds. A subject that comes or goes meanwhile may be missed. Takes its work off *budget. */
enum store_rc store_list_subjects(struct store *, slice filter, struct subject_walk *, size_t *budget,
                                  subject_index_fn fn, void *ctx);

/* The last message up to `through` of each matching subject. Starts zeroed but for `from` and `through`. */
struct store_lasts {
    uint64_t from; /* lower sequences are left out */
    uint64_t through;
    /* The result so far. The caller takes out the messages that the store removes between the calls. */
    struct seqset seqs;

    size_t filter_at;
    struct subject_walk walk;
    bool learned;                  /* the store has said all that it knows of the subject at the cursor */
    struct subject_index *missing; /* subjects whose message has to be searched for; NULL: none */
    uint64_t missing_first;        /* none of them has a message below */
    uint64_t searched;             /* so many sequences, down from `through`, were searched for all of them */
    uint64_t searched_one;         /* and so many more for the first of them */
};

enum store_rc store_list_lasts(struct store *, struct store_filter, struct store_lasts *, size_t budget);
/* Leaves a zeroed struct. */
void store_lasts_free(struct store_lasts *);

#endif
