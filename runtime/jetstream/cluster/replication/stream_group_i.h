/* stream_group_i.h: the inside of a stream group.
 *
 *     stream_group.c        life, the leader's proposals, turns
 *     stream_group_state.c  what its snapshots say
 *     stream_group_save.c   when one takes the place of the log
 *     stream_group_apply.c  what is committed, into the stream
 *     stream_group_policy.c limits and the time, as entries of the log
 *     stream_group_peers.c  catch ups, as follower and as leader */
#ifndef JETSTREAM_CLUSTER_STREAM_GROUP_I_H
#define JETSTREAM_CLUSTER_STREAM_GROUP_I_H

#include "jetstream/cluster/replication/committed.h"
#include "jetstream/cluster/replication/stream_group.h"
#include "jetstream/stream/policy.h"

#define GROUP_ID_MAX 65535

/* An atomic batch whose end has not come yet. Nothing of it is in the stream. */
struct open_batch {
    uint64_t count;       /* 0: there is none */
    uint64_t before;      /* the index before the one that it begins in */
    struct byte_buf id;   /* of the last batch message */
    struct byte_buf held; /* its messages, a u32 length before each */
};

struct feed {
    struct feed *next;
    struct catchup_feed *engine;
};

struct group_policy {
    /* Of the last policy entry that was applied. */
    uint64_t term;
    uint64_t meta_index;         /* the highest that any leader had seen */
    bool expiring;               /* the entry needs another turn */
    struct store_age_range aged; /* how far it has come */

    /* From stream_group_informed. */
    uint64_t seen_index;
    bool changed;
    uint64_t updated_index; /* from stream_group_updated */

    /* On the leader: the last policy entry that it has proposed, or has to if `owed`. */
    struct stream_policy proposed;
    uint64_t proposed_index;
    bool owed;
};

struct stream_group {
    struct stream_group_sink sink;
    struct catchup_link link;
    struct ledger *outstanding;
    char self[CATCHUP_NAME];
    char sync[CATCHUP_SUBJECT_MAX];
    struct stream *stream;

    /* the log */
    struct committed_queue log;
    uint64_t processed, applied;
    uint64_t reported_processed, reported_applied;
    struct entry_room room;
    struct open_batch batch;
    /* The stream's last sequence at this position of the log. Below the store's, entries are replayed. */
    uint64_t cursor;
    uint64_t ahead_through; /* a catch-up has brought the removals of the log up to this index */
    struct group_policy policy;
    uint64_t failed;       /* clfs */
    uint64_t saved_failed; /* the same in the last snapshot */
    bool purging;
    uint64_t purge_reaches; /* a purge without a filter moves the last sequence up to here */
    struct byte_buf purge;  /* the entry, for its answer */
    bool stopped;           /* trouble: nothing more is applied */
    bool waits;             /* the same for now: stream_group_hold */
    uint64_t losses;        /* of the stream, as far as they are accounted for */

    /* the lead */
    bool leads;
    bool alone;   /* the stream has no log yet */
    bool adopted; /* it had none at first: its store may be one that is synced by a timer */
    bool leaving; /* and soon none any more */
    uint64_t term;
    bool changed; /* what the raft group has said last: */
    bool will_lead;
    uint64_t will_term;
    uint64_t next;       /* clseq */
    struct byte_buf out; /* proposals of this turn, a u32 length before each */
    size_t out_count;
    uint64_t out_from; /* `next` before the first of them */
    uint64_t out_batch;
    bool one_by_one, tells_sources, decides;
    struct {
        uint64_t first, count;
    } gap; /* still to be proposed, one by one, before anything else */

    /* snapshots */
    bool has_state;
    uint64_t since_entries, since_bytes;
    uint64_t log_bytes; /* of the options */
    int64_t state_at;
    int64_t save_after; /* the last try has failed */
    unsigned unsaved;   /* tries that have failed, since one did not */
    bool save_soon;
    size_t state_len; /* of the last one */
    bool drafted;     /* the last one may not have reached the disk */
    bool draft_waits; /* until the store is durable up to: */
    uint64_t draft_mark;

    struct catchup_fetch fetch;
    bool hears; /* requests of others */
    struct feed *feeds;
};

static inline struct store_state group_state(const struct stream_group *g)
{
    struct store_state st;
    store_state(stream_store(g->stream), &st);
    return st;
}

static inline bool group_is_replaying(const struct stream_group *g)
{
    return g->cursor < group_state(g).last;
}

static inline void group_advance(struct stream_group *g, uint64_t seq)
{
    g->cursor = seq > g->cursor ? seq : g->cursor;
}

static inline struct stream_decision group_decision_of(const struct entry_message *m)
{
    return (struct stream_decision){m->decided, m->no_interest, m->stored_subject};
}

/* ---- stream_group_state.c */
/* What a snapshot says; malloc'ed. */
enum store_rc group_encode(const struct stream_group *, uint8_t **state, size_t *len);
/* Takes the policy, message ids and source positions from a snapshot whose `last` sequence the store has
 * reached. A snapshot without a policy means local mode. */
enum store_rc group_restore(struct stream_group *, slice state, uint64_t last);

/* ---- stream_group_policy.c */
/* The policy in force, with its term and meta index. Reading puts it in force. */
void group_policy_write(const struct stream_group *, struct byte_buf *);
enum store_rc group_policy_read(struct stream_group *, struct byte_reader *);
/* Applies a policy entry. Returns false if it has to be given again in a later turn. */
bool group_take_policy(struct stream_group *, slice bytes);
/* Enters local mode, because the leader does not write its decisions into the log. */
void group_follow_configuration(struct stream_group *);
/* Call when this replica begins to lead: its first proposal is a policy entry. */
void group_policy_restart(struct stream_group *);
/* Proposes a policy entry if the configuration has changed or a message is due to expire. */
void group_propose_policy(struct stream_group *, int64_t now);

/* ---- stream_group_save.c */
/* The state takes the place of the log, on disk when this returns. false: not now. */
bool group_save(struct stream_group *, int64_t now);
void group_save_when_due(struct stream_group *, int64_t now);

/* ---- stream_group.c */
void group_stop(struct stream_group *, enum stream_group_trouble, const char *why);
/* Tell the log how far we are. */
void group_report(struct stream_group *);

/* ---- stream_group_apply.c */
/* The next of what is committed; true: there is more that can be done now. */
bool group_apply(struct stream_group *, int64_t now);
/* Resumes the stream's policy if the replay is over. Call between entries. */
void group_resume(struct stream_group *);

/* ---- stream_group_peers.c */
/* true: there is more to send now. */
bool group_peers_turn(struct stream_group *, int64_t now);
void group_hear(struct stream_group *, bool on);
/* Messages through `last` are missing; who has applied `min_applied` has them. */
void group_fetch(struct stream_group *, uint64_t last, uint64_t min_applied, int64_t now);
int64_t group_peers_at(const struct stream_group *);

#endif
