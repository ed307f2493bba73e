/* work.h: long work on a store that goes in pieces, and what happens to it between them. For both kinds of
 * store, not for their users.
 *
 * A store keeps a list of all work under way and tells it of each message that comes or goes, so that a count
 * is right at its end. One owner, the store's. */
#ifndef STORE_WORK_H
#define STORE_WORK_H

#include "store/store.h"
#include "store/subject_index.h"

struct store_work {
    struct store_work *next;
    struct store_filter filter; /* a copy */
    uint64_t first;             /* from here on, */
    uint64_t at;                /* up to here it has been looked, */
    uint64_t last;              /* and it goes on to here */
    uint64_t found;
    uint64_t left;     /* of a purge: how many may still go */
    uint64_t keep;     /* of a purge: how many must stay */
    uint64_t sure;     /* of a purge: the next messages match up to here */
    uint64_t mark;     /* of a purge of everything: the changes that its next step waits for */
    unsigned failures; /* of a purge: the store's rollbacks when it began */
    bool counts;       /* `found` is the number of live matches in first..at - 1, */
    bool leave_out;    /* which are those not wanted; else those stored since are counted, too */
    bool stale;        /* the store was emptied or reloaded */
    bool tidies;       /* all has gone; what is left is to free this, and files */
    struct subject_index *subjects;
    /* See work_sum. */
    enum { SUM_NONE, SUM_RUNNING, SUM_KNOWN } sum;
    uint64_t total; /* the live matches; while the sum runs, those of the subjects before walk.at */
    struct subject_walk walk;
};

/* A work at the head of the list, zeroed but for the filter; NULL when out of memory. */
struct store_work *work_begin(struct store_work **list, struct store_filter);
/* The cursor's work is over; its count stays. */
void work_end(struct store_work **list, struct store_cursor *);
void work_end_all(struct store_work **list);
/* Returns true if a count or purge has yet to be planned, which starts with work_sum. */
static inline bool work_is_unplanned(const struct store_cursor *c)
{
    return c->work == NULL || c->work->sum == SUM_RUNNING;
}
/* Takes a step to sum the filter's messages in the index, if that is too much for one call. The cursor then
 * gets a work, in which `last` is that of the first step and `found` counts the matches after it. Returns
 * STORE_MORE, STORE_NO_MEMORY, or STORE_OK when work_total is quick. `index` may be NULL. */
enum store_rc work_sum(struct store_work **list, struct subject_index *index, struct store_filter,
                       uint64_t last, size_t budget, struct store_cursor *);
/* Returns the number of live matches. `work` is the cursor's, and may be NULL. */
uint64_t work_total(const struct store_work *work, struct subject_index *index, struct store_filter);
/* Makes the cursor's work, which it begins if need be, a count of the matches in first..last. Returns false
 * on allocation failure. */
bool work_plan_count(struct store_work **list, struct store_filter, uint64_t first, uint64_t last,
                     bool leave_out, struct store_cursor *);
/* The same for a purge of all but `keep` of the `total` matches, in a store that ends at `last`. Returns
 * STORE_EOF, and ends the work, if nothing is to go. */
enum store_rc work_plan_purge(struct store_work **list, struct store_filter, uint64_t total, uint64_t keep,
                              uint64_t below, uint64_t last, struct store_cursor *);
/* Returns true if looking at so many messages costs less than the sum. */
bool work_prefers_walk(struct subject_index *index, struct store_filter, uint64_t messages);
/* Returns true if one step may visit all subjects that the filter could match. */
bool work_may_visit(struct subject_index *index, struct store_filter, size_t budget);

/* A message on the subject was stored behind all others; one is gone. */
void work_came(struct store_work *list, slice subject);
void work_gone(struct store_work *list, slice subject, uint64_t seq);
/* Notes that the store was emptied or reloaded, and now ends at `last`. */
void work_reset(struct store_work *list, uint64_t last);

#endif
