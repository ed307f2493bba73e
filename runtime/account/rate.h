/* rate.h: rate limits on what connections publish.
 *
 * A bucket records the time until which its past messages have used up a limit. An account has one bucket for
 * itself and one for each of its limited users, which all their connections on this server share. A bucket
 * outlives its connections until it is full again, so a reconnect gains nothing.
 *
 * A gate holds one connection's limits. Each message reserves its share of the user's bucket, waits for it,
 * and then does the same in the account's. Connections are therefore served in turn, a message larger than
 * the burst passes after its wait, and a user that waits for its own limit takes nothing from its account.
 *
 * Threads: a gate belongs to its connection's loop. Any loop may use an account's buckets, under their lock.
 * Lifetime: a gate must be freed before its connection unbinds from the account. Times are monotonic ns.
 *
 * Tests: test_rate_limits */
#ifndef ACCOUNT_RATE_H
#define ACCOUNT_RATE_H

#include "base/latch.h"
#include "base/table.h"
#include "identity/rate_tags.h"

/* Returns the limit that exceeds neither `own` nor `most`, in its rates or in the duration of its burst. */
struct rate_limit rate_limit_within(const struct rate_limit *own, const struct rate_limit *most);

/* The state of one limit. The two elements count messages and bytes. */
struct rate_bucket {
    int64_t used_until[2];
    /* The remainders of the conversion to nanoseconds, carried over to the next message. */
    uint64_t carry[2];
};

/* An account's buckets. All zeroes but for users.seed is the empty state. */
struct rate_buckets {
    struct latch lock;
    struct rate_bucket account;
    struct table users;
    uint64_t sweep;                  /* the cursor of the search for unused buckets */
    unsigned draining;               /* the gates for which rate_gate_begin_draining has succeeded */
    _Atomic uint64_t waits, wait_ns; /* the sums of all gates, for monitoring */
    atomic_bool lifted;
    /* The number of messages that have passed since the limits were lifted, counting only gates that ever
     * waited. */
    _Atomic uint64_t passed;
};

void rate_buckets_free(struct rate_buckets *b);
/* [any] Lifts the account's limits for good, because the server stops. Returns a number that is 0 if no
 * message has ever waited, and that grows while backlogs pass. */
uint64_t rate_buckets_lift(struct rate_buckets *b);

/* What monitoring shows of a gate. All zeroes for a connection without one. */
struct rate_view {
    struct rate_limit user, account;
    uint64_t waits;  /* how often a message had to wait */
    int64_t wait_ns; /* The total time of those waits. */
};

struct rate_gate;

/* Sets a connection's rate limits. Creates its limiter *gate, or frees it and stores NULL if neither limit
 * applies. An empty `user` gives the connection a token bucket of its own. If the limits differ from the old
 * ones, *changed is true, and a delayed message is checked against the new ones. */
void rate_gate_set(struct rate_gate **gate, struct rate_buckets *b, slice user,
                   const struct rate_limit *user_limit, const struct rate_limit *account_limit, int64_t now,
                   bool *changed);
/* Frees the gate, and refunds the reservation of a waiting message. NULL is allowed. */
void rate_gate_free(struct rate_gate *g);

/* Returns 0 if a message of `size` bytes may pass now. Otherwise returns the time at which the caller must
 * ask again for the same message. */
int64_t rate_gate_take(struct rate_gate *g, uint32_t size, int64_t now);

/* Charges a message that cannot wait, so later ones wait for it. NULL is allowed, as in the next function. */
void rate_gate_charge(struct rate_gate *g, uint32_t size, int64_t now);
/* Returns whether a message would now have to wait for more than a minute. */
bool rate_gate_is_overdrawn(struct rate_gate *g, int64_t now);

/* Counts the gate as draining: its connection's peer has closed. Returns false if the account already has
 * RATE_DRAINING_MAX draining gates. */
enum { RATE_DRAINING_MAX = 256 };
bool rate_gate_begin_draining(struct rate_gate *g);

/* Lets the remaining messages of a connection that must end pass up to a minute early. They are charged as
 * usual, so the user's later messages wait for them. */
void rate_gate_grant_credit(struct rate_gate *g);
void rate_gate_revoke_credit(struct rate_gate *g);
bool rate_gate_has_credit(const struct rate_gate *g);
/* Lifts one connection's limits for good, because the server is about to close it. */
void rate_gate_lift(struct rate_gate *g, int64_t now);

/* Returns whether a message has passed before its time, on credit or after a lift. NULL is allowed. */
bool rate_gate_passed_early(const struct rate_gate *g);
/* Returns whether a message has reserved its share and not passed yet. NULL is allowed. */
bool rate_gate_is_holding(const struct rate_gate *g);
/* Returns whether a message has waited at any time after `since`. NULL is allowed. */
bool rate_gate_held_since(const struct rate_gate *g, int64_t since);

struct rate_view rate_gate_view(const struct rate_gate *g); /* NULL is allowed */

#endif
