/* role.h: the one record of whether this replica of a stream or consumer leads.
 *
 *     FOLLOWER <--> ELECTED <--> LEADER --> FOLLOWER
 *        '--> ALONE ---^
 *
 * Raft reports an election in a callback, which only records it in `won`. The group changes the role in its
 * next turn, after it has applied what is committed. The stream's engine and its host follow the role, and
 * checked builds compare them all at the end of each turn (node/replica/replica.c).
 *
 * Zeroed memory is a follower. Owner thread: the stream's. */
#ifndef JETSTREAM_GROUP_LOG_ROLE_H
#define JETSTREAM_GROUP_LOG_ROLE_H

#include <stdbool.h>
#include <stdint.h>

enum group_role {
    GROUP_FOLLOWER, /* The replica applies the log, and proposes nothing. */
    GROUP_ALONE,    /* A stream that had one replica serves without the log until it is first elected. */
    GROUP_ELECTED,  /* The replica proposes entries, but does not serve clients. */
    GROUP_LEADER,   /* The replica proposes entries and serves clients. */
};

struct group_lead {
    enum group_role role;
    uint64_t term; /* The term in which this replica is ELECTED or LEADER; otherwise 0. */
    uint64_t won;  /* the term in which Raft says that this replica leads, or 0 */
};

/* Changes the role, and asserts that the table of transitions allows it. On an election, `term` is set to
 * `won`. */
void group_lead_become(struct group_lead *, enum group_role);

static inline bool group_role_proposes(enum group_role role)
{
    return role == GROUP_ELECTED || role == GROUP_LEADER;
}

static inline bool group_role_serves(enum group_role role)
{
    return role == GROUP_ALONE || role == GROUP_LEADER;
}

/* Returns whether Raft has ended the term in which this replica still proposes. */
static inline bool group_lead_is_lost(const struct group_lead *l)
{
    return l->term != 0 && l->won != l->term;
}

/* Returns whether this replica has won an election, and has yet to act on it. */
static inline bool group_lead_is_due(const struct group_lead *l)
{
    return l->won != 0 && l->won != l->term;
}

#endif
