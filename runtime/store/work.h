/* work.h: the state of a long operation on a store, such as a count or purge, that runs in steps. For both
 * kinds of store, not for their users.
 *
 * A store keeps a list of all operations in progress, and notifies them of each message that is stored or
 * removed, so that a count is right at its end. Owner thread: the store's. */
#ifndef STORE_WORK_H
#define STORE_WORK_H

#include "store/store.h"
#include "store/subject_index.h"

struct store_work {
    struct store_work *next;
    struct store_filter filter; /* The operation's own copy of the filter. */
    uint64_t first;             /* The first sequence of the operation's range. */
    uint64_t at;                /* The next sequence to examine. */
    uint64_t last;              /* The last sequence of the range. */
    uint64_t found;
    uint64_t left;     /* For a purge: the number of messages that it may still remove. */
    uint64_t keep;     /* For a purge: the number of messages that must stay. */
    uint64_t sure;     /* For a purge: the next messages are known to match up to this sequence. */
    uint64_t mark;     /* For a purge of everything: the mark of the changes that its next step waits for. */
    unsigned failures; /* For a purge: the store's number of rollbacks when the purge began. */
    /* The operation is a count, and `found` is the number of live matches in first..at - 1. */
    bool counts;
    /* `found` counts the messages that are to be left out of the result. Otherwise it also includes matches
     * that were stored after the start. */
    bool leave_out;
    bool stale;  /* the store was emptied or reloaded */
    bool tidies; /* All messages are removed. Only `subjects` and the files are left to free. */
    struct subject_index *subjects;
    /* See work_sum. */
    enum { SUM_NONE, SUM_RUNNING, SUM_KNOWN } sum;
    uint64_t total; /* the live matches; while the sum runs, those of the subjects before walk.at */
    struct subject_walk walk;
};

/* Adds an operation at the head of the list, zeroed except for a copy of the filter. Returns NULL on
 * allocation failure. */
struct store_work *work_begin(struct store_work **list, struct store_filter);
/* Frees the cursor's operation, if it has one. The cursor keeps its count. */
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
/* Makes the cursor's work a purge of all but `keep` of the `total` matches, in a store that ends at `last`.
 * Returns STORE_EOF, and ends the work, if there is nothing to remove. */
enum store_rc work_plan_purge(struct store_work **list, struct store_filter, uint64_t total, uint64_t keep,
                              uint64_t below, uint64_t last, struct store_cursor *);
/* Returns true if reading so many messages costs less than summing the filter's subjects in the index. */
bool work_prefers_walk(struct subject_index *index, struct store_filter, uint64_t messages);
/* Returns true if one step may visit all subjects that the filter could match. */
bool work_may_visit(struct subject_index *index, struct store_filter, size_t budget);

/* These notify all operations that a message on the subject was appended, or removed. */
void work_on_stored(struct store_work *list, slice subject);
void work_on_removed(struct store_work *list, slice subject, uint64_t seq);
/* Notes that the store was emptied or reloaded, and now ends at `last`. */
void work_reset(struct store_work *list, uint64_t last);

#endif
