/* login_queue.h: the logins of one loop that wait for a password hash or a signature check.
 *
 * A few checks run as jobs at a time, and the accounts take turns, so a burst of one account delays another
 * account's login by a few checks. The queue refuses nothing; each connection has at most one entry. When an
 * account's oldest login has waited for a second, its newest goes first: clients give up after a few seconds,
 * so in order of arrival the queue would serve only clients that have already given up. A password that was
 * verified within the last minute is not hashed again.
 *
 * All calls are made on the owning loop. A queue starts as {0}. */
#ifndef CLIENT_LOGIN_QUEUE_H
#define CLIENT_LOGIN_QUEUE_H

#include "account/auth.h"
#include "base/duration.h"
#include "net/loop.h"

#define LOGIN_WAIT_MAX_NS (30 * NS_PER_SECOND)

enum {
    /* The number of per-account queues (lanes). Accounts share a lane if their auth_tenant values are equal
     * modulo this number. */
    LOGIN_LANES = 256,
    LOGIN_VERIFIED = 256 /* remembered passwords */
};

/* The caller sets the first four members, and keeps the entry until `done` is called. */
struct login_entry {
    struct auth *auth; /* The check to run, whose verdict must be AUTH_WORK. */
    /* Called once, in a later turn. The callback continues with auth_finish, unless the entry has timed
     * out. */
    void (*done)(void *ctx);
    void *ctx;
    bool recheck;   /* the peer is already logged in: the entry has a lane of its own and never times out */
    bool abandoned; /* The caller sets this when the connection has closed, so that the check is skipped. */
    bool timed_out; /* it has waited for LOGIN_WAIT_MAX_NS and was not checked */

    /* private */
    bool runs, is_password;
    uint8_t digest[AUTH_DIGEST];
    int64_t since;
    struct login_queue *queue;
    struct login_entry *older, *newer;
};

struct login_lane {
    struct login_entry *oldest, *newest;
};

struct login_verified {
    uint8_t digest[AUTH_DIGEST];
    int64_t until;
    bool is_second; /* The login matched the second entry of the user's `password` list. */
};

/* All members are private. */
struct login_queue {
    struct net_loop *loop;
    struct net_timer retry, delay;
    /* The index of the lane that is served next. */
    size_t waiting, running, turn;
    struct login_lane lanes[LOGIN_LANES + 1], delayed;
    struct login_verified verified[LOGIN_VERIFIED];
};

void login_queue_add(struct login_queue *q, struct net_loop *loop, struct login_entry *e);
/* Calls the entry's `done` after GUESS_DELAY_NS (guesses.h), without running a check. */
void login_queue_delay(struct login_queue *q, struct net_loop *loop, struct login_entry *e);
/* Calls `done` for the entries that still wait. Their connections must have closed. */
void login_queue_stop(struct login_queue *q);

#endif
