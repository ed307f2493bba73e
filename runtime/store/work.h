/* work.h: long work on a store that goes in pieces, and what happens to it between them. For both kinds of
 * store, not for their users.
 *
 * A store keeps a list of all work under way and tells it of each message that comes or goes, so that a count
 * is right at its end. One owner, the store's. */
#ifndef STORE_WORK_H
#define STORE_WORK_H

#include "store/store.h"

struct subject_index;

struct store_work {
    struct store_work *next;
    struct store_filter filter; /* a copy */
    uint64_t first;             /* from here on, */
    uint64_t at;                /* up to here it has been looked, */
    uint64_t last;              /* and it goes on to here */
    uint64_t found;
    uint64_t left;     /* of a purge: how many may still go */
    uint64_t sure;     /* of a purge: the next messages match up to here */
    uint64_t mark;     /* of a purge of everything: the changes that its next step waits for */
    unsigned failures; /* of a purge: the store's rollbacks when it began */
    bool counts;       /* `found` is the number of live matches in first..at - 1, */
    bool leave_out;    /* which are those not wanted; else those stored since are counted, too */
    bool stale;        /* the store was emptied or reloaded */
    bool tidies;       /* all has gone; what is left is to free this, and files */
    struct subject_index *subjects;
};

/* A work at the head of the list, zeroed but for the filter; NULL when out of memory. */
struct store_work *work_begin(struct store_work **list, struct store_filter);
/* The cursor's work is over; its count stays. */
void work_end(struct store_work **list, struct store_cursor *);
void work_end_all(struct store_work **list);
/* A message on the subject was stored behind all others; one is gone. */
void work_came(struct store_work *list, slice subject);
void work_gone(struct store_work *list, slice subject, uint64_t seq);
/* Notes that the store was emptied or reloaded, and now ends at `last`. */
void work_reset(struct store_work *list, uint64_t last);

#endif
