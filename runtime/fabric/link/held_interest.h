/* held_interest.h: the bound on interest that a route or gateway keeps for accounts that are not loaded.
 *
 * A peer advertises a subscription once, so it must be kept until its account is loaded. An account that
 * never resolves must not take unbounded memory, nor the room of other accounts. Interest beyond the bound is
 * dropped and the account is marked; should it be loaded after all, the connection is closed so that the peer
 * advertises everything again. Owner: the connection's loop. */
#ifndef FABRIC_HELD_INTEREST_H
#define FABRIC_HELD_INTEREST_H

#include "fabric/link/link.h"

#define HELD_ACCOUNT_MAX ((size_t)16 << 20) /* bytes of one account on one connection */
#define HELD_TOTAL_MAX   ((size_t)64 << 20) /* The bytes of all accounts on one connection. */
#define HELD_NAMES_MAX   ((size_t)65536)    /* accounts on one connection */
#define HELD_NAME_MAX    1024               /* bytes of an account's name */

/* The held interest of one connection. */
struct held_total {
    size_t bytes, names;
};

/* The held interest of one account on one connection. */
struct held_account {
    size_t bytes;
    bool incomplete; /* some of its interest was dropped */
};

static inline size_t held_size(const struct sub *s)
{
    return sizeof *s + sub_subject(s).len + sub_queue(s).len + sub_sid(s).len;
}

/* Returns whether the connection may keep a record of one more account that is not loaded. */
static inline bool held_has_room(const struct link *l, const struct held_total *all, slice account)
{
    if (all->names < HELD_NAMES_MAX && account.len <= HELD_NAME_MAX)
        return true;
    log_limited_key(l->params->log, LOG_ERR, SLICE_LIT("held accounts"),
                    "%s - Interest dropped: the peer names too many accounts that cannot be resolved",
                    l->label);
    return false;
}

/* Counts a subscription against the bounds. Returns false when it must be dropped. */
static inline bool held_add(const struct link *l, struct held_total *all, struct held_account *a,
                            slice account, const struct sub *s)
{
    size_t size = held_size(s);
    if (a->bytes + size <= HELD_ACCOUNT_MAX && all->bytes + size <= HELD_TOTAL_MAX) {
        a->bytes += size;
        all->bytes += size;
        return true;
    }
    if (!a->incomplete)
        link_log(l, LOG_WRN, "Too much interest in account \"%.*s\", which is not loaded: dropping the rest",
                 LOG_SLICE(account));
    a->incomplete = true;
    return false;
}

static inline void held_remove(struct held_total *all, struct held_account *a, const struct sub *s)
{
    a->bytes -= held_size(s);
    all->bytes -= held_size(s);
}

/* Closes the connection because an account whose interest is incomplete has been loaded. */
static inline void held_resync(struct link *l, slice account)
{
    link_log(l, LOG_WRN, "Reconnecting to receive the interest in account \"%.*s\" again",
             LOG_SLICE(account));
    link_close(l, "Missing Account");
}

#endif
