/* stream_group.h: a stream with several replicas: what stands between a raft group and a struct stream.
 *
 *     publish --> stream --admitted--> [proposals of a turn] --> raft group
 *                   ^                                                |
 *                   '----- stream_apply <---- [what is committed] <--'
 *
 * An engine without I/O. It numbers what the leader proposes, brings what the log gives back into the stream,
 * the same on each replica, and knows when the state may take the place of the log
 * (docs/internals/stream-apply.md).
 *
 * Numbers. The leader gives each message the next one (clseq). Some are refused when they are applied: their
 * count (clfs) is the same on all replicas, and the sequence of a message is its number less that count.
 *
 * A restart begins from the last snapshot and keeps the store. Entries that the store already reflects are
 * *replayed*: they restore what only the log knows and change no message. What the store misses comes from
 * the leader (catchup.h); until then nothing is applied.
 *
 * The store is one with STORE_SYNC_ALWAYS: nobody waits for its syncs, but a power cut then takes messages
 * from its end alone, never some between.
 *
 * Owner thread: that of the stream. The raft group's callbacks (stream_group_committed, _state, _led) only
 * remember; all else happens in stream_group_turn, which takes the place of stream_turn. Slices that go in
 * are copied. Times: nanoseconds of the Unix epoch. */
#ifndef JETSTREAM_CLUSTER_STREAM_GROUP_H
#define JETSTREAM_CLUSTER_STREAM_GROUP_H

#include "jetstream/cluster/replication/catchup.h"
#include "raft/raft.h"

struct stream_group;

enum stream_group_trouble {
    /* The log and the stream do not fit together: leave the group, forget its files and the stream, and join
     * it again as one who has nothing. */
    STREAM_GROUP_RESET,
    /* The store or memory fails here: let another one lead, and show it. The group applies nothing more:
     * close both and open them again after a while, then the log brings what is missing. */
    STREAM_GROUP_BROKEN,
};

/* All must be there but `flow` and `may_extend`. None may call the group. */
struct stream_group_sink {
    void *ctx;
    /* Propose in that term, all of them or none, in this order. */
    enum raft_rc (*propose)(void *ctx, uint64_t term, const struct raft_entry *, size_t count);
    /* Up to `processed` entries were looked at, up to `applied` they are in the state. May call
     * stream_group_led and _committed. */
    void (*applied)(void *ctx, uint64_t processed, uint64_t applied);
    /* Save the state at the applied index in place of the log. */
    enum raft_rc (*snapshot)(void *ctx, slice state, bool force);
    /* The same without waiting for the disk: raft_node_draft, raft_node_save_draft. */
    enum raft_rc (*draft)(void *ctx, slice state);
    void (*save_draft)(void *ctx);
    /* The leader's answers; `why` NULL: it is done, and `count` messages are gone. */
    void (*purged)(void *ctx, const struct entry_purge *, const struct js_failure *why, uint64_t count);
    void (*removed)(void *ctx, const struct entry_remove *, const struct js_failure *why);
    /* An answer of a mirror or source to its origin went through the log. */
    void (*flow)(void *ctx, slice reply, slice hdr);
    void (*trouble)(void *ctx, enum stream_group_trouble, const char *why);
    /* Does anybody lead the log, as far as we know? */
    bool (*has_leader)(void *ctx);
    /* Lead the log no longer, if we do: here messages are missing. */
    void (*step_down)(void *ctx);
    /* The same, and do not try to lead it before `on` is false: RAFT_EV_PAUSE, RAFT_EV_RESUME. */
    void (*pause)(void *ctx, bool on);
    void (*wake)(void *ctx); /* call stream_group_turn in this turn */
    /* Is all of the log committed and applied? Only for stream_group_release. */
    bool (*has_settled)(void *ctx);
    /* May a snapshot have the extension? Servers before 2.15 refuse such a snapshot. NULL: it may not. */
    bool (*may_extend)(void *ctx);
};

struct stream_group_options {
    struct stream_group_sink sink;
    struct catchup_link link;
    char self[CATCHUP_NAME]; /* our id */
    slice sync;              /* $JSC.SYNC.<8>, of the assignment; copied */
    /* As leader, this replica writes its decisions into the log. false: it leads as a Go server does, which
     * lets tests mix both kinds. */
    bool decides;
    bool tells_sources; /* snapshots say how far the sources were read, which servers before 2.15 refuse */
    bool one_by_one;    /* a gap is an entry for each sequence: older servers know no ranges */
    uint64_t log_bytes; /* of entries, at which the state takes their place; 0: 8 MiB */
    struct ledger *outstanding; /* of catch ups, of the whole server */
};

/* NULL without memory. */
struct stream_group *stream_group_new(const struct stream_group_options *);
/* For struct stream_options. */
struct stream_log stream_group_log(struct stream_group *);
/* The stream that was made with it; lent until stream_group_free. What was committed before waits for this.
 */
void stream_group_join(struct stream_group *, struct stream *);
/* The same with a stream that runs, and has no log yet: it goes on alone until we lead, and then leads. */
void stream_group_adopt(struct stream_group *, struct stream *);
/* The way back: the stream is to be alone. Nothing more is proposed from now on; true: all that was is in the
 * stream, which does not need the group any more. Else ask again in a later turn. */
bool stream_group_release(struct stream_group *, int64_t now);
/* Nothing is applied while `on`: what consumers want of it is not known yet. */
void stream_group_hold(struct stream_group *, bool on);
/* Before the stream ends. */
void stream_group_free(struct stream_group *);

/* ---- from the raft group: struct raft_upper ---- */

void stream_group_committed(struct stream_group *, uint64_t index, const struct raft_entry *, size_t count);
void stream_group_state(struct stream_group *, uint64_t index, slice snapshot);
/* RAFT_NOTE_LEADER, RAFT_NOTE_NOT_LEADER: we do, in that term, or do not. */
void stream_group_led(struct stream_group *, bool we, uint64_t term);

/* ---- the configuration, which comes from the meta group ---- */

/* The stream and its consumers on this server reflect the meta group's log through `meta_index`, or later.
 * `changed`: one of them has changed since the last call. */
void stream_group_informed(struct stream_group *, uint64_t meta_index, bool changed);
/* The stream's configuration was updated at that index: the log has to record it, whatever has changed. */
void stream_group_updated(struct stream_group *, uint64_t meta_index);
/* Does the log know of a change that this server has not seen? */
bool stream_group_lags_meta(const struct stream_group *);
/* For a leader: the log's meta index is of a history that the meta group has lost. Proposes this server's. */
void stream_group_reset_meta(struct stream_group *);
/* Is this a leader that waits for stream_group_informed to name a higher index? */
bool stream_group_awaits_meta(const struct stream_group *);
/* Has the last update of the configuration come back from the log, and have its limits been enforced? */
bool stream_group_is_configured(const struct stream_group *);
/* The index of the meta group's log through which the leader knows the consumers whose interest it decides
 * by. UINT64_MAX if it decides by none. */
uint64_t stream_group_interest_index(const struct stream_group *);
/* Is this a follower that enforces no limits of its own, although the leader of `term` has proposed none? If
 * that lasts while the follower is current, the leader is a Go server or an earlier release, and the caller
 * calls stream_group_follow_configuration. */
bool stream_group_awaits_policy(const struct stream_group *, uint64_t term);
void stream_group_follow_configuration(struct stream_group *);

/* ---- turns ---- */

/* The end of a turn, or a time that the stream's wake_at or stream_group_at has named. */
void stream_group_turn(struct stream_group *, int64_t now);
/* When to call it at the latest; STORE_TIME_NONE: not before something happens. */
int64_t stream_group_at(const struct stream_group *);
/* Before a stop: the state takes the place of the log, so that the next start has nothing to do. */
void stream_group_rest(struct stream_group *, int64_t now);

/* ---- what is asked ---- */

/* As leader; the answer comes by the sink, from whoever leads then. false: not now. The asker's `last` is
 * filled in. */
bool stream_group_purge(struct stream_group *, const struct entry_purge *);
bool stream_group_remove(struct stream_group *, const struct entry_remove *);

/* A message that came on a subject of the link. */
void stream_group_message(struct stream_group *, slice subject, slice reply, slice body, int64_t now);

struct stream_group_status {
    bool leads;
    uint64_t term;
    uint64_t failed; /* clfs */
    bool catching_up;
    bool replaying; /* the store is ahead of `applied` */
    bool broken;
    uint64_t applied, processed;
    uint64_t begun; /* entries up to there may have been answered */
};
void stream_group_status(const struct stream_group *, struct stream_group_status *);
/* How many messages the leader still has to send to a replica; 0: none. */
uint64_t stream_group_lag(const struct stream_group *, slice peer);

#endif
