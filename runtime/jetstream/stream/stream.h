/* stream.h: one stream: what may enter it, what becomes of it, and who is told.
 *
 * An engine: it has the messages (a struct store), the rules of its configuration, and what follows from both
 * (known message ids, schedules, positions of sources, open batches). It reads no clock, opens no file and
 * touches no socket: it is given events and the time, and calls a struct stream_sink for its effects. The
 * facts stand in docs/spec/jetstream-semantics.md, the way of a message through the files in
 * docs/internals/jetstream.md.
 *
 * Admit, apply, tell. stream_apply is the only thing that changes a stream. With one replica a message is
 * applied at once. With more it is first admitted (asked against what is proposed and not yet applied), then
 * proposed to the log, and every replica applies what the log gives back, in its order.
 *
 * The mark. Nobody is told of a change before it is safe: with one replica when a power cut can not undo it
 * any more (store_progress), with more when the log has committed it. Answers wait in the order of what they
 * answer; the owner need not care. When a write fails, what was above the mark is undone here, too, and those
 * who wait for it get an error: so a retry is never answered "duplicate" for a message that is nowhere.
 *
 * Owner thread. A stream, its store and its consumers belong to one thread; all calls and callbacks happen
 * there. A callback must not call the stream (but for those that say so): it queues.
 *
 * Turns. Whoever has called a stream calls stream_turn at the end of the same turn of its loop: that hands
 * all writes over at once, wakes consumers, and does a bounded piece of whatever takes long (recovery,
 * purges, expiry, schedules). It is also what to call when the time of sink.wake_at has come. So no call
 * holds the thread for long, whatever the size of the stream.
 *
 * Times are nanoseconds of the Unix epoch (STORE_TIME_NONE: none). Slices that go in are copied when they are
 * needed longer; slices that come out are valid during the callback. */
#ifndef JETSTREAM_STREAM_H
#define JETSTREAM_STREAM_H

#include "base/ledger.h"
#include "jetstream/consumer/consumer.h"

#include "jetstream/config/stream_config.h"
#include "jetstream/stream/schedule.h"
#include "store/store.h"

#define STREAM_NOW 0 /* a time that has come */

struct stream;

/* ---- what a stream tells ----------------------------------------------------------------------------------
 */

/* Something to publish in the stream's account. `reply` may be empty, as may be `hdr` and `data`. */
struct stream_message {
    slice subject;
    slice reply;
    slice hdr;
    slice data;
};

/* What a traced message has met here (semantics 20). */
struct stream_trace_event {
    slice subject;     /* as stored; empty: it was refused before that was settled */
    const char *error; /* NULL: none */
    bool no_interest;
};

/* All members but `trace` must be there. */
struct stream_sink {
    void *ctx;
    /* To the one who published or asked: `subject` is the reply subject that he gave. */
    void (*answer)(void *ctx, const struct stream_message *);
    /* The same, but returns false and sends nothing if the receiver's buffer is nearly full. May be NULL. */
    bool (*offer)(void *ctx, const struct stream_message *);
    /* A copy of a stored message for `subject`. Always before the answer to the same message. */
    void (*republish)(void *ctx, const struct stream_message *);
    /* The advisory BATCH_ABANDONED. `reason`: timeout, large, incomplete or unsupported. */
    void (*batch_abandoned)(void *ctx, slice batch, const char *reason);
    void (*log)(void *ctx, int level, const char *line); /* levels of store_hooks.log */
    /* Call stream_turn at that time, or soon after (STREAM_NOW: in this turn, STORE_TIME_NONE: not before
     * something else happens); what was said before no longer holds. Called from within storage_poll, too. */
    void (*wake_at)(void *ctx, int64_t at);
    /* The stream's part of a message trace, for what came as stream_publish.trace. */
    void (*trace)(void *ctx, void *trace, const struct stream_trace_event *);
};

/* What account and server still have room for. Shared by many streams and threads; the functions take no lock
 * for long. Bytes as the store counts them, of one replica. */
struct stream_quota {
    void *ctx;
    /* false: the server's storage of this kind is full (10023). */
    bool (*server_has_room)(void *ctx);
    /* Take so many bytes of what the account may have; JS_ERR_ACCOUNT_RESOURCES_EXCEEDED or JS_ERR_NO_LIMITS,
     * and nothing was taken. */
    enum js_error (*reserve)(void *ctx, int64_t bytes);
    /* The stream has become larger or smaller than what was reserved: that much more (or less) is in use. */
    void (*changed)(void *ctx, int64_t bytes);
};

/* ---- its consumers ----------------------------------------------------------------------------------------
 */

/* Several messages are gone: those with a sequence in first..last that match `filter` (empty: all). */
struct stream_purged {
    slice filter;
    uint64_t first;
    uint64_t last;
    bool some; /* only some of them, and nobody says which */
};

/* What the stream asks and tells a consumer (consumer.h has each of them). */
struct stream_consumer_ops {
    /* Messages through stream_visible may be delivered, and one that the consumer has not been woken for
     * matches its filters. Called from stream_turn, once for all new messages of a turn. */
    void (*wake)(void *consumer);
    /* Before wake: no message in from..before-1 matches its filters. May be NULL. */
    void (*no_match)(void *consumer, uint64_t from, uint64_t before);
    /* What the store was asked for has been fetched. Told to all consumers; may be NULL. */
    void (*fetched)(void *consumer);
    /* Must the message stay because of it? Asked only when its filters match (semantics 12.2). */
    bool (*needs)(void *consumer, uint64_t seq);
    /* Everything through this sequence has been acknowledged to it. */
    uint64_t (*floor)(void *consumer);
    /* One message is gone whose subject matches its filters, by whatever. */
    void (*removed)(void *consumer, uint64_t seq, int64_t now);
    /* Several are; told to all consumers. */
    void (*purged)(void *consumer, const struct stream_purged *, int64_t now);
    /* A write has failed, and the store was loaded anew: its last sequence is `last`. */
    void (*rewound)(void *consumer, uint64_t last, int64_t now);
};

/* Those of struct consumer. */
extern const struct stream_consumer_ops stream_consumer_engine;
/* What its consumers see of this stream, lent for its life (struct consumer_options). */
const struct consumer_stream *stream_for_consumers(const struct stream *);

struct stream_member;

/* A consumer joins: NULL when there is no memory. The configuration is lent until it leaves or is updated; it
 * has been checked, and has the consumer's name. */
struct stream_member *stream_consumer_join(struct stream *, const struct consumer_config *,
                                           const struct stream_consumer_ops *, void *consumer);
/* It has a new configuration: false without memory, and nothing has changed. With interest retention,
 * messages that nobody needs any more go. */
bool stream_consumer_update(struct stream *, struct stream_member *, const struct consumer_config *);
/* It is gone (`deleted`), or only stops with the server: then nothing that it needs may go. */
void stream_consumer_leave(struct stream *, struct stream_member *, bool deleted);
/* All consumers of before a restart have joined: what they were done with goes. */
void stream_check_interest(struct stream *);

/* Consumers hear now of all that has gone so far: before one of them is made, updated or reset, which counts
 * what is there. */
void stream_tell_removals(struct stream *, int64_t now);

void *stream_consumer_find(const struct stream *, slice name); /* NULL: there is none of that name */
size_t stream_consumer_count(const struct stream *);           /* without those of mirrors and sources */
/* Each, in the order of their names, until fn returns false; nobody may join or leave meanwhile. */
void stream_consumer_each(struct stream *, bool (*fn)(void *ctx, void *consumer), void *ctx);

/* [a consumer] It is done with a message: acknowledged, terminated, or delivered without acks. The message
 * goes in one of the next turns when the stream's retention says so. 0: it may be done with any of them. May
 * be called from anywhere. */
void stream_settled(struct stream *, uint64_t seq);
/* The last sequence that may be shown to anybody: whoever reads the store himself stops there. */
uint64_t stream_visible(const struct stream *);
struct store *stream_store(const struct stream *);

/* ---- life -------------------------------------------------------------------------------------------------
 */

/* Limits of batches (semantics 8.1, 9.1). */
struct stream_batch_limits {
    size_t atomic_per_stream; /* 0 in any: the default */
    size_t fast_per_stream;
    size_t max_msgs;
    int64_t timeout_ns;
};

/* The log of a stream with several replicas. */
struct stream_entry;
struct stream_log {
    void *ctx;
    /* Propose, as leader: false when it can not be proposed now, and then nobody is answered. Entries with
     * `more` and the one behind them belong together: the log takes all or none. What comes back from the log
     * goes to stream_apply on each replica, what will never come to stream_refused. */
    bool (*propose)(void *ctx, const struct stream_entry *);
    bool decides; /* the log keeps each entry's struct stream_decision */
    bool replays; /* it may begin before the store's end: the stream opens with its policy suspended
                     (policy.h) */
};

struct stream_options {
    const struct stream_config *config; /* checked; copied */
    int64_t created;
    slice domain;          /* of JetStream; may be empty */
    slice account;         /* its name */
    slice account_hash;    /* as consumers want it */
    bool ack_v2;           /* the same */
    int64_t max_payload;   /* of the server: bounds what counters may make of a message */
    int64_t max_pending;   /* the same: bounds what one direct get may send; 0: 64 MiB */
    uint8_t hash_seed[16]; /* random */
    struct stream_sink sink;
    struct stream_quota quota;
    struct stream_batch_limits batches;
    struct ledger *atomic_batches; /* open ones of the whole server; they outlive the stream */
    struct ledger *fast_batches;
    struct stream_log log; /* propose NULL: one replica */
    /* Finds a time zone by its IANA name, for cron patterns; false: there is none. Required with schedules.
     */
    bool (*find_zone)(void *ctx, slice name, struct schedule_zone *);
    void *zone_ctx;
    /* The positions of sources that the last stop has left (stream_sources_write): empty when there are none.
     * Lent until the first stream_track_sources. */
    slice sources;
};

/* A stream without a store yet: NULL without memory. */
struct stream *stream_new(const struct stream_options *);
/* With what its store is to be opened. The limits are not yet all: a crash may have left something at the end
 * that must go before anything is removed because of it. */
struct store_hooks stream_store_hooks(struct stream *);
struct store_limits stream_store_limits(const struct stream_config *);
/* The same for a replica, whose store must not expire messages by this server's clock while it opens. */
struct store_limits stream_replica_store_limits(const struct stream_config *);
/* The store is open, and the stream's from now on. Its messages are looked through in the turns that follow;
 * until stream_ready nothing may be published. */
void stream_open(struct stream *, struct store *, int64_t now);
bool stream_ready(const struct stream *);
/* Returns the subject of a stored schedule that the leader cannot read and therefore cannot fire, or an empty
 * slice. The slice is valid until the stream's next turn. */
slice stream_unreadable_schedule(const struct stream *);

/* The end of a turn, or a time that wake_at has named. */
void stream_turn(struct stream *, int64_t now);

/* Leads the log of several replicas, or no longer does. With one replica a stream always leads. */
void stream_lead(struct stream *, bool leads, int64_t now);
/* It gets other replicas, and follows a log from now on; or (propose NULL) has none any more, and leads.
 * false: not now, a purge is under way. */
bool stream_follow_log(struct stream *, struct stream_log, int64_t now);
/* Only this server is in the log: it may end while the server is down, and then the store is all there is. So
 * that is written with each turn, as without a log. */
void stream_log_may_end(struct stream *, bool may);

/* How far the sources were read, for the next start; empty: there is to be no file. The caller frees it. */
void stream_sources_write(const struct stream *, struct byte_buf *);
/* The same for its schedules. stream_schedules_read takes it, between stream_new and stream_open. false:
 * there is nothing to be written now. */
bool stream_schedules_write(const struct stream *, struct byte_buf *);
void stream_schedules_read(struct stream *, slice bytes);
/* The message ids of the duplicate window, also of messages that are gone; nothing when there are none, or
 * more than STREAM_IDS_MOST. stream_ids_read takes what was written, between stream_new and stream_open;
 * bytes that are damaged are passed over. */
#define STREAM_IDS_MOST 2000000
void stream_ids_write(const struct stream *, struct byte_buf *);
void stream_ids_read(struct stream *, slice bytes);
size_t stream_ids_count(const struct stream *, uint64_t *newest); /* the sequence of the last one; 0: none */
/* What was left there of the sources, for the first stream_track_sources: lent until then. */
void stream_lend_sources(struct stream *, slice sources);

/* No more calls but stream_free. Consumers have left. Whoever still waits gets no answer; open batches are
 * forgotten. The store is the caller's again, who closes or destroys it before stream_free, since until then
 * its hooks are the stream's; NULL when there was none. */
struct store *stream_end(struct stream *);
void stream_free(struct stream *);

/* ---- what enters ------------------------------------------------------------------------------------------
 */

/* A message for one of its subjects. */
struct stream_publish {
    struct stream_message message; /* `subject` as published, before the stream's own transform */
    void *trace;                   /* NULL: it is not traced */
    bool trace_only;               /* checked, not stored */
};
/* false: the store has to fetch something first. Nothing has happened: offer the same message again, before
 * others, after the next turn that the stream asks for. */
bool stream_publish(struct stream *, const struct stream_publish *, int64_t now);
/* [any thread] What a publisher is told for whose message there was no room to wait (10167); its data lies in
 * `text`. */
#define STREAM_FAILURE_MAX (6 * (JS_FAILURE_TEXT + JS_NAME_MAX) + 100) /* every byte an escape */
struct stream_message stream_dropped(slice stream, uint8_t text[STREAM_FAILURE_MAX]);

/* One change of a stream, as it stands in the log. */
enum stream_entry_kind {
    STREAM_STORE,  /* a message */
    STREAM_SKIP,   /* `count` sequences are used up without one */
    STREAM_REMOVE, /* the message `seq` */
    STREAM_PURGE,  /* by `subject` (a filter, may be empty), `seq` (below it) and `count` (kept) */
};
/* What the leader decided about a message when it proposed it, so that no replica decides it again from its
 * own configuration, consumers or last message id. Entries of Go leaders carry no decision. */
struct stream_decision {
    bool made;
    bool no_interest; /* the message only uses up a sequence */
    slice subject;    /* after the stream's transform */
};
struct stream_entry {
    enum stream_entry_kind kind;
    struct stream_decision decision;
    bool sourced; /* by a source or mirror, a schedule, or an expiry: what only clients may not do is allowed
                   */
    bool as_stored; /* the subject is one of the stream's messages: it is not transformed (again) */
    bool mirrored;  /* `seq` is the origin's, and so is `ts` */
    bool copied;    /* from a replica that has it: stored as it is there, and nothing is asked */
    bool admitted;  /* by stream_admit */
    bool more;      /* others of its batch follow */
    bool erase;     /* REMOVE: overwrite its bytes */
    uint64_t seq;
    uint64_t count;
    int64_t ts; /* when the leader took it; STORE_TIME_NONE: now */
    struct stream_message message;
    struct js_failure *why; /* gets the reason of a refusal; may be NULL */
    slice batch;            /* the id of its batch, which has `count` messages; empty: none */
    void *trace;
    bool trace_only;
};

enum stream_applied {
    STREAM_APPLIED,   /* it has changed the stream */
    STREAM_DUPLICATE, /* the message id is known; nothing has changed */
    STREAM_REFUSED,   /* nothing has changed; several replicas agree on that and count it */
    STREAM_BROKEN,    /* the store has failed: here it is missing */
    STREAM_LATER, /* the store has to fetch something first: nothing has changed, and nobody was answered */
};
/* A change that is no client's: of a mirror, a source, the stream itself. It is applied, or proposed where
 * there is a log; then false: it can not be now. */
bool stream_submit(struct stream *, const struct stream_entry *, int64_t now);
/* The same for what comes from a mirror's or source's origin, which is asked again for what is refused. Where
 * there is a log, STREAM_APPLIED is: it was proposed. */
enum stream_applied stream_take(struct stream *, const struct stream_entry *, int64_t now);
/* The last sequence, when all that is on its way has come. */
uint64_t stream_coming(const struct stream *);
/* From the log, on each replica; or at once where there is none. Answers the sender, when this replica leads.
 * *seq (may be NULL) gets the sequence; of REMOVE and PURGE: how many messages are gone. */
enum stream_applied stream_apply(struct stream *, const struct stream_entry *, int64_t now, uint64_t *seq);
/* Passes over a message of the log that the store has already, or had, as `seq`. Restores what the store does
 * not record: the message id and the source's position. With `finish` it also repeats the removals that the
 * message causes, which a crash may have interrupted. Returns STREAM_APPLIED, STREAM_REFUSED if the message
 * was refused the first time, STREAM_DUPLICATE if the store has a different message at `seq`, or
 * STREAM_BROKEN. */
enum stream_applied stream_replay(struct stream *, const struct stream_entry *, uint64_t seq, bool finish);
/* An entry that was proposed will never come back from the log. */
void stream_refused(struct stream *, const struct stream_entry *);

/* Truncates a store that contradicts the log after `last`. Consumers are rewound. The stream must be ready.
 */
enum store_rc stream_cut(struct stream *, uint64_t last, int64_t now);
/* So does what another replica no longer has: all below `first`, and what `blocks` list
 * (store_sync_deletes). */
enum store_rc stream_trim(struct stream *, uint64_t first, slice blocks);

/* ---- what is asked ----------------------------------------------------------------------------------------
 */

/* Called exactly once for each request that takes one, from within the request or later. `failure` is NULL on
 * success; `count` is what the request counts. May call the stream. */
typedef void (*stream_done_fn)(void *ctx, const struct js_failure *failure, uint64_t count);

/* Everything that has happened to the stream so far is safe (or, as failure tells, undone): who answers from
 * its state, or acknowledges to another server, does so from here. `count` is handed on. */
void stream_after(struct stream *, stream_done_fn, void *ctx, uint64_t count);

struct stream_purge_request {
    slice filter; /* empty: all */
    uint64_t seq; /* below this one; 0: no bound */
    uint64_t keep;
    bool decided; /* it comes from the log: the configuration is not asked, which may differ there */
};
/* count: how many are gone. */
void stream_purge(struct stream *, const struct stream_purge_request *, stream_done_fn, void *ctx,
                  int64_t now);
void stream_remove(struct stream *, uint64_t seq, bool erase, stream_done_fn, void *ctx, int64_t now);
/* A new configuration, checked (stream_config_check_update); copied. `meta` is the document for the store. */
void stream_update(struct stream *, const struct stream_config *, slice meta, stream_done_fn, void *ctx,
                   int64_t now);

/* One message: by sequence, or the first at or behind `seq` (or `start_time`) that matches next_by_subj, or
 * the last that matches last_by_subj. The request has been validated. */
struct stream_get_request {
    uint64_t seq;
    slice last_by_subj;
    slice next_by_subj;
    int64_t start_time; /* STORE_TIME_NONE: not given */
};
/* STORE_OK, STORE_NOT_FOUND or STORE_EOF (there is none), STORE_AGAIN (see stream_when_ready), or the store's
 * trouble. *m is valid until the next call. `safe`: the answer, also that there is none, may go at once;
 * otherwise it tells of something that a power cut can undo, and waits in stream_after. */
enum store_rc stream_get(struct stream *, const struct stream_get_request *, struct store_msg *m, bool *safe);
/* What the store was asked for has been fetched: ask again from within fn. */
void stream_when_ready(struct stream *, stream_done_fn fn, void *ctx);

/* A request to $JS.API.DIRECT.GET.<stream>, or, with `subject`, to that and .<subject>. Answered through the
 * sink (semantics 15). */
void stream_direct_get(struct stream *, const struct stream_message *request, const slice *subject,
                       int64_t now);

const struct stream_config *stream_config(const struct stream *);
int64_t stream_created(const struct stream *);

/* The lists of a stream's info, which can be long: false and empty for none. */
struct stream_list_options {
    bool deleted;   /* list deleted sequences */
    slice subjects; /* list subjects that match, from `offset` on, at most `limit` */
    uint64_t offset;
    uint64_t limit;
};
#define STREAM_LISTED_DELETES_MAX 10000000
struct stream_lists {
    slice subjects;   /* a JSON object, or empty */
    slice deleted;    /* a JSON array, or empty */
    uint64_t matches; /* the number of subjects that match (the `total` of the reply) */
};
/* Gets either a failure or the lists, which are valid during the call. */
typedef void (*stream_listed_fn)(void *ctx, const struct js_failure *, const struct stream_lists *);
/* Makes the lists and calls `done`: at once if they are short, else in a later turn, and never if the stream
 * ends before. A long list may or may not show the changes that are made meanwhile. */
void stream_list(struct stream *, const struct stream_list_options *, stream_listed_fn done, void *ctx,
                 int64_t now);

struct stream_info_options {
    const struct stream_lists *lists; /* NULL: none */
    uint64_t consumers;               /* it has so many, though perhaps not here; 0: those here */
};
/* Writes the `state` of an info document. */
void stream_state_write(struct stream *, struct codec_json_writer *, const struct stream_info_options *);

/* Remember how far these sources were read, by their names in the sense of store/source_table.h; from now on
 * instead of those before. Their positions are known when stream_track_more says STORE_OK: it reads the
 * stream from its end, as far back as it needs, and wants to be called again after STORE_MORE, and in a later
 * turn after STORE_AGAIN. */
enum store_rc stream_track_sources(struct stream *, const slice *names, size_t count);
enum store_rc stream_track_more(struct stream *);
/* How often a failed write has taken the stream's last messages. Then the positions are to be found anew. */
uint64_t stream_losses(const struct stream *);
/* The store is durable up to that mark of its own, and no loss waits to be counted. */
bool stream_is_durable(const struct stream *, uint64_t mark);
/* How far a source was read, by its name in the sense of store/source_table.h: false when it is none of this
 * stream's. `identity` is valid until the next change. */
bool stream_source_position(const struct stream *, slice name, uint64_t *seq, slice *identity);
/* The same of each source. */
void stream_each_source(const struct stream *, void *ctx,
                        void (*fn)(void *ctx, slice name, uint64_t seq, slice identity));

#endif
