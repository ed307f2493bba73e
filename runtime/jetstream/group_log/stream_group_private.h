/* stream_group_private.h: the state of a stream group and the functions that its source files share. Private
 * to them. Everything runs on the stream's thread, and stream_group.h defines the terms. */
#ifndef JETSTREAM_CLUSTER_STREAM_GROUP_PRIVATE_H
#define JETSTREAM_CLUSTER_STREAM_GROUP_PRIVATE_H

#include "jetstream/group_log/committed.h"
#include "jetstream/group_log/proposals.h"
#include "jetstream/group_log/stream_group.h"
#include "jetstream/stream/bulk_removal.h"
#include "jetstream/stream/policy.h"
#include "jetstream/stream/tiering.h"

/* An atomic batch whose last entry is not applied yet. None of its messages is in the stream. */
struct open_batch {
    uint64_t count;       /* 0: no batch is open */
    uint64_t before;      /* The log index before the one in which the batch begins. */
    struct byte_buf id;   /* The batch's ID. */
    struct byte_buf held; /* its messages, a u32 length before each */
};

struct feed {
    struct feed *next;
    struct catchup_feed *engine;
};

struct group_policy {
    /* The term of the last policy entry that was applied. */
    uint64_t term;
    uint64_t meta_index;         /* The highest index of the meta group's log that any leader had seen. */
    bool expiring;               /* the entry needs another turn */
    struct store_age_range aged; /* The progress of that entry's expiry. */

    /* The values that stream_group_informed has reported. */
    uint64_t seen_index;
    bool changed;
    uint64_t updated_index; /* The meta index that stream_group_updated has reported. */

    /* On the leader, the last policy that it has proposed or, if `owed` is set, still has to propose. */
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

    /* The log. */
    struct committed_queue log;
    uint64_t processed, applied;
    uint64_t reported_processed, reported_applied;
    struct entry_scratch room;
    struct open_batch batch;
    /* The stream's last sequence at the current position of the log. While it is below the store's last
     * sequence, entries are replayed. */
    uint64_t cursor;
    uint64_t ahead_through;   /* a catch-up has brought the removals of the log up to this index */
    uint64_t delayed_through; /* see stream_group_delayed */
    struct group_policy policy;
    uint64_t failed;       /* the number of refused messages (clfs) */
    uint64_t saved_failed; /* `failed` in the last snapshot */
    bool purging;
    bool trimming; /* the removals of the snapshot at the front of the log have begun */
    /* A purge or delete was proposed and may not be applied yet (stream_log.is_removing). */
    bool removal_proposed;
    uint64_t purge_reaches; /* a purge without a filter moves the last sequence up to here */
    struct byte_buf purge;  /* the running purge's entry, for its reply */
    bool stopped;           /* group_stop was called: nothing more is applied */
    bool spares_disk;       /* see stream_group_spare_disk */
    bool waits;             /* see stream_group_hold */
    uint64_t losses;        /* the last value of stream_losses that was handled */

    /* The sequences (u64) that this replica has yet to erase, and the index of the snapshot listing them. */
    struct byte_buf missed_erases;
    uint64_t missed_through;

    /* Leadership. */
    struct group_lead lead;
    bool new_leader; /* see stream_group_new_leader */
    bool leaving;    /* see stream_group_release */
    uint64_t next;   /* the number of the next proposed message (clseq) */
    struct proposals out;
    uint64_t out_from; /* The value of `next` before this turn's first proposal. */
    uint64_t out_batch;
    char refusal[ENTRY_WHY_MAX]; /* see stream_group_refusal */
    bool one_by_one, snapshots_sources, decides;
    struct {
        uint64_t first, count;
    } gap; /* skipped sequences to propose one by one, before anything else */

    /* Snapshots. */
    bool has_state;
    uint64_t since_entries, since_bytes;
    uint64_t log_bytes; /* The bytes of entries that trigger a snapshot, or 0 for the default. */
    int64_t state_at;
    int64_t save_after; /* the last attempt failed: no retry before this time */
    unsigned unsaved;   /* consecutive failed attempts */
    bool save_soon;
    uint64_t last_erase;    /* the log index of the last applied erase, or 0 */
    size_t state_len;       /* size of the last snapshot */
    bool snapshot_unsynced; /* the last snapshot may not have reached the disk */
    bool snapshot_pending;  /* a pending snapshot waits until the store is durable up to
                               `pending_snapshot_mark` */
    uint64_t pending_snapshot_mark;
    /* The pending snapshot also waits for the store's fsync up to this mark, because the store of a stream
     * that was scaled up may have a sync interval. */
    uint64_t pending_sync_mark;

    struct catchup_fetch fetch;
    bool postpones_fetch; /* see stream_group_postpone_fetch */
    bool serves_catchup;  /* subscribed to the catch-up requests of other replicas */
    struct feed *feeds;
};

static inline bool group_leads(const struct stream_group *g)
{
    return group_role_proposes(g->lead.role);
}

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
    return (struct stream_decision){
        m->decided, m->no_interest, m->stored_subject, {m->origin_ts, m->origin_latest}};
}

/* ---- stream_group_state.c: the contents of snapshots ---- */
/* Encodes a snapshot into *state, which the caller frees. */
enum store_rc group_encode(const struct stream_group *, uint8_t **state, size_t *len);
/* Takes the policy, message ids and source positions from a snapshot whose `last` sequence the store has
 * reached. A snapshot without a policy means local mode. */
enum store_rc group_restore(struct stream_group *, slice state, uint64_t last);
/* Returns the manifest of the stream's tier in a snapshot, or an empty slice. */
slice group_manifest_of(slice state);
/* Returns the stream's facts in a snapshot, or an empty slice. */
slice group_facts_of(slice state);

/* ---- stream_group_erases.c: erases that a replica has missed ---- */
/* Records that the entry at `index` has erased a message. Returns false on allocation failure. */
bool group_record_message_erase(struct stream_group *, uint64_t seq, uint64_t index);
/* Queues the erases that the snapshot at `index`, which was just installed, lists as FACT_ERASED. */
enum store_rc group_queue_erases_from_snapshot(struct stream_group *, uint64_t index);
/* Erases the messages queued by the function above, as time and disk allow. Returns true if none is left. */
bool group_apply_missed_erases(struct stream_group *);

/* ---- stream_group_policy.c: limits and the time as log entries ---- */
/* group_policy_write appends the current policy with its term and meta index. group_policy_read reads such a
 * record and puts it in force. */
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

/* ---- stream_group_save.c: when to save snapshots ---- */
/* Syncs the store and saves a snapshot, which is on disk when this returns. Returns false if that is not
 * possible now. */
bool group_save(struct stream_group *, int64_t now);
/* Like group_save, but without waiting: a later turn hands the snapshot to the storage, after the store is
 * durable. */
bool group_draft(struct stream_group *, int64_t now);
void group_save_when_due(struct stream_group *, int64_t now);

/* ---- stream_group.c ---- */
/* Stops applying entries and calls sink.trouble, once. */
void group_stop(struct stream_group *, enum stream_group_trouble, const char *why);
/* Calls sink.applied if the indexes have changed. */
void group_report(struct stream_group *);

/* ---- stream_group_apply.c ---- */
/* Applies a bounded number of committed entries. Returns true if more can be applied at once. */
bool group_apply(struct stream_group *, int64_t now);
/* Resumes the stream's policy if the replay is over. Call between entries. */
void group_resume(struct stream_group *);

/* ---- stream_group_peers.c: catch-ups ---- */
/* Drives the fetch and the feeds. Returns true if a feed can send more at once. */
bool group_peers_turn(struct stream_group *, int64_t now);
/* Subscribes to catch-up requests, or unsubscribes and ends all feeds. */
void group_subscribe_sync(struct stream_group *, bool on);
/* Pauses the Raft group and starts fetching the messages up to `last` from a replica that has applied
 * `min_applied`. */
void group_fetch(struct stream_group *, uint64_t last, uint64_t min_applied, int64_t now);
/* Returns the earliest deadline of the catch-ups, or STORE_TIME_NONE. */
int64_t group_peers_deadline(const struct stream_group *);

#endif
