/* queues_private.h: the state of the engine in queues.h.
 *
 *   queues.c    lifetime, the turn, retention     requests.c  requests, links and replies
 *   entries.c   writing and reading entries       backlog.c   finding, sending and releasing messages
 *   filters.c   filters and positions             bounds.c    limits, expiry and a store that is nearly full
 *   groups.c    consumers that are behind         limits.c    the limits of the stream
 *   publishers.c  the order of writes
 *
 * Invariants:
 *
 *   1. Positions alone decide what a queue holds. Its ring and counts are derived, and never stored.
 *   2. Memory changes when a write is submitted, and the reply waits until the write is durable. If a write
 *      may be lost, all memory is discarded.
 *   3. A queue's entries leave the stream in their order, so the newest one that is left is the valid one. */
#ifndef JETSTREAM_QUEUES_PRIVATE_H
#define JETSTREAM_QUEUES_PRIVATE_H

#include "base/list.h"
#include "base/table.h"
#include "jetstream/consumer/filter_index.h"
#include "jetstream/mqtt_queues/queues.h"
#include "jetstream/mqtt_queues/wire.h"
#include "jetstream/stream/holder.h"

#define QUEUES_MS   INT64_C(1000000)
#define QUEUES_TICK (1000 * QUEUES_MS)
/* A reader or group gives way in a full store if it makes no progress for so long, or is behind for so long.
 */
#define QUEUES_STUCK_AFTER  (30 * QUEUES_TICK)
#define QUEUES_LOG_INTERVAL (60 * QUEUES_TICK) /* between two reports of the same loss */

enum {
    QUEUES_BATCH = 64,           /* messages of one read from the store */
    QUEUES_RECORD_OVERHEAD = 34, /* bytes of a stored message beside its subject and contents */
    QUEUE_FEW_FILTERS = 8,       /* up to this many are tried one by one */
};

struct queue_filter {
    struct queue *queue;
    slice subject; /* with QUEUES_TOPICS */
    uint64_t position;
    bool parent, paused, restricted;
};

/* A message in a queue's ring. */
struct queue_item {
    uint64_t seq;
    uint32_t expires;    /* in seconds of Unix time; 0: never */
    uint32_t size : 31;  /* in the store */
    uint32_t shared : 1; /* it may stay in the stream after this queue has released it */
};

/* A server that has sessions connected. */
struct queue_link {
    struct table_item item; /* first; by inbox */
    uint64_t id;            /* a server that sees a new one opens its queues again */
    int64_t heard_at, congested_until;
    uint8_t inbox[QUEUE_INBOX_MAX];
};

/* The connected session of a queue. */
struct queue_reader {
    struct queue_link *link; /* NULL: there is none */
    uint64_t ticket;
    struct queue_credit credit, used;
    int64_t heard_at;
    int64_t progress_at; /* when it last acknowledged a message, or had none to acknowledge */
    bool answered;       /* the session has been sent its ticket */
    uint32_t sent;       /* items at the front of the ring */
    uint64_t sent_bytes;
    uint64_t sent_before; /* the queue's `newest_sent` when this ticket began */
    /* Messages that a limit took after they were sent count as dropped unless the last is acknowledged. */
    uint64_t in_doubt, last_in_doubt;
};

/* The consumer of a shared subscription, or of a session without a queue. */
struct queue_group {
    uint64_t delivered, dropped_through; /* sequences of the stream */
    uint64_t deliveries;                 /* as in struct holder_consumer */
    uint64_t newest;                     /* the queue's newest message when `delivered` was last read */
    int64_t moved_at;                    /* when `delivered` last changed */
    /* When the consumer was last seen to keep up, and the stream's last sequence then. */
    int64_t level_at;
    uint64_t level_end;
    /* The queue's `rest` may include up to so many messages that the consumer has delivered since. */
    uint64_t overcounted;
    size_t consumer_len;
    uint8_t consumer[]; /* its name */
};

struct queue {
    struct table_item item;       /* first; by name */
    struct queue_filter *filters; /* sorted; one block with their subjects, `label` and `rules` */
    slice label, rules;
    struct queue_group *group; /* NULL: the queue is that of a session */
    uint64_t session, fence;
    uint64_t floor; /* raises the position of every filter that is not paused */
    uint32_t filter_count;

    /* The oldest messages are listed in the ring. The rest are only counted, and found in the store later. */
    uint32_t head, listed, capacity;
    struct queue_item *ring;
    uint64_t listed_bytes, rest, rest_bytes, rest_from;
    uint64_t count_from; /* the queue counts by itself from here, until it is level with `indexed`; or 0 */
    uint64_t newest, newest_sent;
    int64_t behind_at; /* since when it has had messages that are not sent */
    /* The latest expiry of its messages, and the earliest of those that expire before an older message. */
    uint32_t last_expiry, early_expiry;
    /* The messages that its paused filters hold. They have limits of their own, so that they displace no
     * others. */
    struct {
        uint64_t messages, bytes, newest;
    } withheld;
    struct queue_reader reader;

    uint64_t entry;      /* the sequence of its stored entry; 0: none */
    uint64_t written;    /* the sequence that its latest write has or will get */
    uint32_t writing;    /* writes that the stream has not stored yet */
    uint32_t entry_size; /* in the store */
    bool dirty;          /* the entry is out of date */
    bool deleted;        /* it remains only until its writes are stored */
    bool ready;          /* it is in the list `ready` or `congested` */
    bool has_paused;
    bool is_pruning; /* a limit has started its count, so messages expire even if they were sent before */

    uint64_t excess;    /* bytes that it must give up because the store is nearly full */
    uint64_t last_lost; /* the last of its messages that the stream's limits have taken */
    uint64_t dropped, logged;
    int64_t log_at;
    const char *drop_reason;

    struct queue *next_ready, *next_match, *next_watched, **watched_at;
    uint8_t name[QUEUE_NAME];
};

struct queue_list {
    struct queue *first, *last;
};

/* Replies that wait for a sequence of the stream, oldest first. */
struct queue_replies {
    struct queue_reply *first, *last;
    size_t count;
};

enum queues_state {
    QUEUES_IDLE,    /* This server does not lead, or has yet to start. */
    QUEUES_LOADING, /* It reads the entries. */
    QUEUES_SERVING,
    QUEUES_STALE, /* The next turn discards the memory. */
};

/* What the leader derives from the stream. */
struct queues_term {
    struct table queues, links, publishers;
    struct filter_index *filters;
    size_t count, groups;               /* the queues of sessions and of groups that are not deleted */
    uint64_t dropped;                   /* by those */
    uint64_t loaded;                    /* the entries up to this sequence have been read */
    uint64_t indexed;                   /* the messages up to this sequence have been given to their queues */
    uint64_t orphans_through;           /* a message up to here may have lost its queue before that */
    struct queue_list ready, congested; /* that have work, and that wait for their link */
    struct queue *watched;              /* that the tick visits */
    struct queue_replies replies, flushes;
    struct byte_buf obsolete; /* sequences of entries and expired messages to remove */
    struct byte_buf released; /* sequences of shared messages that retention has yet to check */
    struct queue_limits limits;
    int64_t tick_at, release_at, retry_at, audit_at, warn_at, warn_of_rules_at, forget_at;
    uint64_t entries, entry_bytes; /* the entries in the stream; the sum of the queues' `entry_size` */
    uint64_t oldest;               /* no message of a topic has a lower sequence */
    uint64_t evicting; /* the last message that the stream's limits have taken, until it has left; or 0 */
    int64_t evict_at;  /* when max_age takes the next message; 0: never */
    /* The messages that the stream's limits have taken from consumers, and that the log has yet to report. */
    uint64_t taken_from_consumers;
    uint64_t evicted; /* the last message that they have removed; its loss is counted */
    int64_t log_evictions_at;
    bool has_named_older;   /* the log has named a server that does not know queues */
    bool must_audit;        /* there was a bulk removal */
    bool must_find_entries; /* ... which may have taken entries */
    int64_t spares_until; /* Until then retention keeps everything, because damage may have taken an entry; 0:
                             not. */
    bool incomplete;      /* The replies to pings ask for queues to be restored from the session records. */
    struct queues_relief {
        uint64_t allowance; /* the bytes that the stream may have */
        uint64_t claim;     /* its size when it was last within the allowance, or when the term began */
        struct queues_room claimed_in; /* the room at that time */
        bool has_claim;
        int64_t measure_at, next_at;
        bool dropping;
        uint8_t victim[QUEUE_NAME];
        uint64_t awaited; /* the sequence after which the last round's removals have been applied */
    } relief;
};

/* The fence with which a queue was deleted. */
struct queue_tombstone {
    uint8_t name[QUEUE_NAME];
    uint64_t fence;
};

enum { QUEUE_TOMBSTONES = 1024 };

struct queues {
    struct stream_holder holder; /* first */
    struct stream *stream;
    struct queues_sink sink;
    enum queues_state state;
    int64_t load_at;             /* no term begins before this time */
    bool has_entries, must_look; /* the stream may have entries; that is to be checked */
    bool has_warned_of_retries;  /* the log has reported messages that nothing would retry */
    bool kept_blindly;           /* retention has asked about a message while the entries were not read */
    slice domain;
    uint32_t store;
    uint64_t seed, last_id;
    int64_t now, evicts_from;
    int64_t budget; /* what is left of this turn, in messages */
    struct queues_term term;
    struct queue_tombstone
        tombstones[QUEUE_TOMBSTONES]; /* by the hash of the name; a collision replaces one */
    char address[sizeof QUEUES_ADDRESS + QUEUE_NAME];
};

#define EACH_QUEUE(t, q)                                                              \
    for (struct queue * (q) = table_item_after(&(t)->term.queues, NULL); (q) != NULL; \
         (q) = table_item_after(&(t)->term.queues, &(q)->item))

static inline bool queues_are_limited(const struct queues *t)
{
    return t->term.limits.messages > 0 || t->term.limits.bytes > 0;
}

static inline uint64_t queue_messages(const struct queue *q)
{
    return q->listed + q->rest;
}

static inline uint64_t queue_bytes(const struct queue *q)
{
    return q->listed_bytes + q->rest_bytes;
}

static inline struct queue_item *queue_item_at(const struct queue *q, uint32_t i)
{
    return &q->ring[(q->head + i) & (q->capacity - 1)];
}

/* ---- queues.c ---- */

/* Returns the queue with this name, or NULL if there is none or it is deleted. */
struct queue *queue_find(const struct queues *, slice name);
/* Returns the queue with this name. One that is new is marked as deleted. NULL: allocation failure. */
struct queue *queue_slot(struct queues *, slice name);
/* Empties the queue and marks it as deleted, in memory. */
void queue_clear(struct queues *, struct queue *);
/* Gives the queue work in this turn or the next. */
void queue_wake(struct queues *, struct queue *);
/* Has the next tick visit the queue. */
void queue_watch(struct queues *, struct queue *);

/* ---- filters.c ---- */

/* Returns whether a filter whose subject matches holds the message. */
bool queue_filter_holds(const struct queue_filter *, uint64_t seq, slice subject);
/* Returns whether a filter of the queue that is not paused holds the message. */
bool queue_delivers(struct queues *, const struct queue *, uint64_t seq, slice subject);
/* Returns whether a paused filter of the queue holds the message. */
bool queue_withholds(struct queues *, const struct queue *, uint64_t seq, slice subject);
/* Returns the queue's filter for this spec, or NULL. */
struct queue_filter *queue_filter_find(const struct queue *, const struct queue_filter_spec *);
/* Moves the floor into the positions of the filters. */
void queue_settle_positions(const struct queues *, struct queue *);
/* Gives the queue, which may be deleted, the spec's session and filters. It must have nothing sent. Returns
 * whether the entry has to be written. An allocation failure makes the engine stale. */
bool queue_configure(struct queues *, struct queue *, const struct queue_spec *);
void queue_remove_filters(struct queues *, struct queue *);

/* ---- entries.c ---- */

/* Submits the queue's entry, which is empty if it is deleted. A failure makes the engine stale. */
void queue_write(struct queues *, struct queue *);
/* Notes that the stream has stored an entry of the queue. */
void queue_entry_stored(struct queues *, struct queue *, uint64_t seq);
/* Reads some entries. Returns STORE_OK after the last, STORE_MORE, STORE_AGAIN or the store's error. */
enum store_rc queues_load(struct queues *);
void queues_remove_obsolete(struct queues *);
/* After a bulk removal, writes the missing entries again and corrects the counts. */
void queues_audit(struct queues *);

/* ---- backlog.c. The functions that read return like queues_load. ---- */

/* Gives the stream's new messages to their queues. */
enum store_rc queues_index(struct queues *);
/* Continues the count of a queue whose `count_from` is set. */
enum store_rc queue_count(struct queues *, struct queue *);
/* Lists more messages in the ring if all the listed ones are sent. */
enum store_rc queue_refill(struct queues *, struct queue *);
/* Sends what the reader's credit and link allow. */
enum store_rc queue_send(struct queues *, struct queue *);
void queue_probe(struct queues *, const struct queue *);
/* Moves the queue past its first listed message. */
void queue_pop(struct queues *, struct queue *);
/* Moves the paused filters past their oldest messages while `must_drop` says so. */
enum store_rc queue_drop_withheld(struct queues *, struct queue *,
                                  bool (*must_drop)(const struct queues *, const struct queue *));
/* Has retention check all the queue's messages, and forgets them. Call it before filters are removed. */
void queue_forget(struct queues *, struct queue *);
/* Starts to count the messages of a queue that has forgotten them. */
void queue_recount(struct queues *, struct queue *);
/* Starts to count the messages that are not sent again, without those that have expired or left the stream.
 */
void queue_recount_unsent(struct queues *, struct queue *);
/* Lets the sent messages expire before a limit drops others. Call it before the reader ends. */
void queue_note_sent_expiries(struct queue *);
/* Hands the shared messages that queues have released to retention. */
void queues_release(struct queues *);

/* ---- bounds.c ---- */

/* Returns whether the message has expired before it was sent. */
bool queue_item_has_expired(const struct queues *, const struct queue *, const struct queue_item *);
/* Drops the oldest messages while they are expired or exceed a limit. Returns like queues_load. */
enum store_rc queue_trim(struct queues *, struct queue *);
void queue_note_drop(struct queues *, struct queue *);
/* Logs what the queue has dropped, if that is due. Returns whether it did. */
bool queue_log_drops(struct queues *, struct queue *);
/* Notes the size of the stream at the beginning of a term, for queues_relieve. */
void queues_begin_claim(struct queues *);
/* Shortens the largest offline or slow queues while the store is nearly full. */
void queues_relieve(struct queues *);
/* Returns whether the store is, or is about to be, nearly full. */
bool queues_need_room_soon(const struct queues *);
/* Returns whether the store lacks the room for so many bytes, and offline queues are about to give way. */
bool queues_make_room(struct queues *, uint64_t bytes);

/* ---- limits.c ---- */

/* Removes the oldest messages that exceed the stream's limits. Returns like queues_load. */
enum store_rc queues_evict(struct queues *);
/* Counts a message that has left the stream as dropped, if a limit has taken it from its holders. */
void queues_note_removal(struct queues *, uint64_t seq, slice subject);
/* Logs what those limits have taken from consumers, if that is due. Queues log their own losses. */
void queues_log_evictions(struct queues *);
/* Returns the limit of a stream with discard new that a message of this size would exceed, or STORE_OK. */
enum store_rc queues_check_limits(const struct queues *, uint64_t size);

/* ---- publishers.c ---- */

/* Forgets the publishers that have been silent for long, if that is due. */
void queues_forget_publishers(struct queues *);

/* ---- groups.c ---- */

/* Adds a queue for each group's consumer that has none. */
void queues_find_groups(struct queues *);
/* Brings a group's queue in line with its consumer, or deletes it if that is gone. */
void queue_follow_group(struct queues *, struct queue *);
/* Notes that the group's consumer keeps up, so that its queue stops counting. */
void queue_note_level(const struct queues *, struct queue_group *);
/* Returns whether the consumer is that of a group which has dropped the message. */
bool queues_group_dropped(const struct queues *, slice consumer, uint64_t seq);

/* ---- requests.c ---- */

void queues_refuse(struct queues *, slice to, unsigned code, const char *why);
/* Sends the PubAck of a repeated write, after all that has been submitted is durable. */
void queues_confirm_repeat(struct queues *, slice to);
/* Sends the replies of the list that wait for no sequence after `through`, and came until `until`. */
void queues_send_replies(struct queues *, struct queue_replies *, uint64_t through, int64_t until);
void queues_free_replies(struct queue_replies *);
/* Forgets the servers that have been silent for too long, and their readers. */
void queues_expire_links(struct queues *);
/* Tells the servers that this one no longer leads, so that they look for the next leader at once. */
void queues_notify_links(struct queues *);

#endif
