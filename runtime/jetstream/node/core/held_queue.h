/* held_queue.h: copies of requests that wait for a condition, in their order of arrival and within a bound.
 *
 * A holder keeps only its condition: it decides when a request may leave. Its own struct for a request begins
 * with a struct held_request. Each queue counts against a budget, which several queues may share, and the
 * kind of the budget selects its bounds from the table in held_queue.c.
 *
 * A queue and its budget belong to one loop, and are zeroed at first. */
#ifndef JETSTREAM_NODE_HELD_QUEUE_H
#define JETSTREAM_NODE_HELD_QUEUE_H

#include "delivery/internal_sub.h"

enum held_kind {
    HELD_EARLY_PULLS,  /* one consumer's pulls that wait for interest; early_pulls.c */
    HELD_READS,        /* one replica's reads that wait for the read index; replica_reads.c */
    HELD_FOR_ACCOUNTS, /* API requests that wait for the resolver; clustered_accounts.c */
    HELD_FOR_LEAD,  /* API requests that wait until the elected meta leader is ready; clustered_deferred.c */
    HELD_CONFLICTS, /* one stream's refusals that wait for a quorum; leader_check.c */
    HELD_LATE,      /* API requests that wait for their origin's confirmation; clustered_late.c */
    HELD_HANDOVER,  /* requests that wait for a group's next leader; handover/ */
};

struct held_budget {
    size_t count, bytes;
};

struct held_request {
    struct held_request *next;
    struct held_budget *budget;
    size_t size;             /* The size of the allocation in bytes. */
    struct internal_msg msg; /* a copy without `traced`; its slices point into the allocation */
};

struct held_queue {
    struct held_request *first, *last;
    size_t bytes;
};

/* Appends a copy of the message, and returns the holder's zeroed struct of `struct_size` bytes for it.
 * Returns NULL if the request exceeds a bound of its kind, or on allocation failure. */
void *held_add(struct held_queue *, struct held_budget *, enum held_kind, size_t struct_size,
               const struct internal_msg *);
/* These work like held_add and held_drop_first for a request that its holder keeps outside a queue. */
void *held_new(struct held_budget *, enum held_kind, size_t struct_size, const struct internal_msg *);
void held_free(struct held_request *);
/* Removes and frees the first request. The queue must not be empty. */
void held_drop_first(struct held_queue *);
/* Calls `serve` for each request in order, and frees those for which it returns true. The others stay, in
 * their order. Requests that `serve` adds meanwhile follow them, and are not offered. */
void held_release(struct held_queue *, bool (*serve)(void *ctx, struct held_request *), void *ctx);
/* Frees all requests without serving them. */
void held_drop_all(struct held_queue *);

#endif
