/* match_private.h: a filter made ready, and the walks over messages that match it. Inside the file store. */
#ifndef STORE_FILE_MATCH_PRIVATE_H
#define STORE_FILE_MATCH_PRIVATE_H

#include "store/file/fs_private.h"

#define READ_COST    4   /* of reading a message, in visits of a subject in the index */
#define SUMMARY_COST 256 /* of a look into a block's summary, in messages */

/* Takes work off the budget of a piece. STORE_AT_ONCE never runs out. */
static inline void budget_spend(size_t *budget, uint64_t n)
{
    if (*budget != STORE_AT_ONCE)
        *budget -= n < *budget ? (size_t)n : *budget;
}

/* Returns the value of turn_spent at which a piece ends early, for example because its messages are large. */
static inline uint64_t budget_deadline(size_t budget)
{
    return budget == STORE_AT_ONCE ? UINT64_MAX : turn_spent() + turn_allows(UINT32_MAX);
}

struct matcher {
    enum { MATCH_NOTHING, MATCH_ALL, MATCH_LITERAL, MATCH_SET } kind;
    slice literal;
    struct store_filter set;
};

struct matcher matcher_of(const struct file_store *, struct store_filter);

static inline struct store_filter matcher_filter(const struct matcher *m)
{
    return m->kind == MATCH_LITERAL ? (struct store_filter){.subjects = &m->literal, .count = 1} : m->set;
}

static inline bool matcher_takes(const struct matcher *m, slice subject)
{
    switch (m->kind) {
    case MATCH_NOTHING:
        return false;
    case MATCH_ALL:
        return true;
    case MATCH_LITERAL:
        return slice_eq(subject, m->literal);
    case MATCH_SET:
        break;
    }
    return store_filter_matches(m->set, subject);
}

/* Rules out places of a block by their signatures. Zeroed but for the matcher at first. */
#define SIEVE_MAX 8
struct sieve {
    const struct matcher *matcher;
    size_t count;   /* 0: not computed yet */
    size_t skipped; /* counts the places that were ruled out one by one */
    struct signature wanted[SIEVE_MAX];
};
/* Moves *at up to the first sequence of the block that may match. Returns the last sequence of the run that
 * begins there; *at is above the block's last if there is none. Reads no file. */
uint64_t sieve_up(struct sieve *, const struct block *, uint64_t *at);
/* The same downwards: returns the run's first sequence; *at is below the block's first if there is none. */
uint64_t sieve_down(struct sieve *, const struct block *, uint64_t *at);

/* Returns true with the i-th message of the image if that is live and matches. */
bool take_match(const struct block *, const struct image *, size_t i, const struct matcher *,
                struct store_msg *);

/* search.c. The first match in from..last, the last match in first..from: STORE_EOF when there is none. After
 * STORE_AGAIN the same search resumes where it stopped. */
enum store_rc walk_up(struct file_store *, const struct matcher *, uint64_t from, uint64_t last,
                      struct store_msg *);
enum store_rc walk_down(struct file_store *, const struct matcher *, uint64_t from, uint64_t first,
                        struct store_msg *);

/* gaps.c. A gap is a range of sequences, work->first to work->last, without a match of work->filter. */
/* Returns the filter's gap that a search from `at` meets first, or NULL. */
struct store_work *gap_ahead(struct file_store *, struct store_filter, uint64_t at, bool up);
/* Records a gap. `known` is NULL or a gap of the filter that overlaps it, which is then widened. `finished`:
 * the search has its result. Returns false on allocation failure. */
bool gap_note(struct file_store *, struct store_filter, struct store_work *known, uint64_t first,
              uint64_t last, bool finished);

/* Add the matches in *from..last to *count. STORE_MORE when so many messages as *budget were looked at: go on
 * at *from. */
enum store_rc walk_count(struct file_store *, const struct matcher *, uint64_t *from, uint64_t last,
                         size_t *budget, uint64_t *count);
/* purge_some.c. Returns true if a piece with this budget may call fs_drop_block. */
bool block_drops_in_one_piece(struct block *, size_t budget);
/* Live messages in first..last, from memory. */
uint64_t live_between(const struct file_store *, uint64_t first, uint64_t last);
/* Where matches can lie at all, by the subject index: false when there are none. */
bool match_bounds(struct file_store *, const struct matcher *, uint64_t *first, uint64_t *last);

#endif
