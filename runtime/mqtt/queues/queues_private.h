/* queues_private.h: the state of the engine in queues.h.
 *
 *   queues.c    lifetime, the turn, retention     requests.c  requests, links and replies
 *   entries.c   writing and reading entries       backlog.c   finding, sending and releasing messages
 *   filters.c   filters and positions             bounds.c    limits, expiry and a store that is nearly full
 *   groups.c    consumers that are behind         limits.c    the limits of the stream
 *   publishers.c  the order of writes             forwarding.c  queues for other domains and accounts
 *
 * Invariants:
 *
 *   1. Positions alone decide what a queue holds. Its ring and counts are derived, and never stored.
 *   2. Memory changes when a write is submitted, and the reply waits until the write is durable. If a write
 *      may be lost, all memory is discarded.
 *   3. A queue's stored entries are removed oldest first, so the newest one in the stream is the valid one.
 */
#ifndef MQTT_QUEUES_QUEUES_PRIVATE_H
#define MQTT_QUEUES_QUEUES_PRIVATE_H

#include "base/list.h"
#include "base/table.h"
#include "jetstream/consumer/filter_index.h"
#include "mqtt/queues/queues.h"
#include "mqtt/queues/wire.h"
#include "jetstream/stream/holder.h"

#define QUEUES_MS   INT64_C(1000000)
#define QUEUES_TICK (1000 * QUEUES_MS)
/* A reader or group that makes no progress, or lags, for this long loses messages when the store is nearly
 * full. */
#define QUEUES_STUCK_AFTER (30 * QUEUES_TICK)
/* The shortest time between two log lines about the same loss. */
#define QUEUES_LOG_INTERVAL (60 * QUEUES_TICK)

enum {
    QUEUES_BATCH = 64,           /* The most messages of one read from the store. */
    QUEUES_RECORD_OVERHEAD = 34, /* bytes of a stored message beside its subject and contents */
    /* A queue with up to this many filters matches them one by one, without the index. */
    QUEUE_FEW_FILTERS = 8,
};

struct queue_filter {
    struct queue *queue;
    slice subject; /* The filter's subject, including the prefix QUEUES_TOPICS. */
    /* The stream sequence after which the filter holds matching messages. */
    uint64_t position;
    bool parent, paused, restricted;
};

/* A message in a queue's ring. */
struct queue_item {
    uint64_t seq;
    uint32_t expires;    /* in seconds of Unix time; 0: never */
    uint32_t size : 31;  /* The message's size in the store. */
    uint32_t shared : 1; /* The message may stay in the stream after this queue has released it. */
};

/* A server that has sessions connected. */
struct queue_link {
    struct table_item item; /* Must be the first member. The table's key is the inbox. */
    uint64_t id;            /* Identifies this link. A server that sees a new ID opens its queues again. */
    /* The time of that server's last request, and the time until which no deliveries are sent to it. */
    int64_t heard_at, congested_until;
    uint8_t inbox[QUEUE_INBOX_MAX];
};

/* The connected session of a queue. */
struct queue_reader {
    struct queue_link *link; /* The session's server, or NULL if no session is connected. */
    /* The ID that this opening of the queue was given. Acks with another ticket are ignored. */
    uint64_t ticket;
    /* The messages and bytes that the session allows to be sent, and those that have been sent. */
    struct queue_credit credit, used;
    int64_t heard_at;
    /* The time at which the reader last acknowledged a message, or had none to acknowledge. */
    int64_t progress_at;
    /* The reply to the session's open request, which has the ticket, has been sent, so deliveries may
     * begin. */
    bool answered;
    uint32_t sent; /* The number of items at the front of the ring that were sent. */
    uint64_t sent_bytes;
    uint64_t sent_before; /* The queue's `newest_sent` at the time when this reader opened the queue. */
    /* The number of messages that a limit has removed after they were sent, and the last one's sequence. They
     * count as dropped unless that last one is acknowledged. */
    uint64_t in_doubt, last_in_doubt;
};

/* The consumer of a shared subscription, or of a session without a queue. */
struct queue_group {
    /* The stream sequences up to which the consumer has delivered, and up to which the queue has dropped. */
    uint64_t delivered, dropped_through;
    /* The consumer's count of deliveries, as in struct holder_consumer. */
    uint64_t deliveries;
    uint64_t newest;  /* the queue's newest message when `delivered` was last read */
    int64_t moved_at; /* when `delivered` last changed */
    /* When the consumer was last seen to keep up, and the stream's last sequence then. */
    int64_t level_at;
    uint64_t level_end;
    /* The most messages in the queue's count `rest` that the consumer may have delivered since they were
     * counted. */
    uint64_t overcounted;
    size_t consumer_len;
    uint8_t consumer[]; /* The consumer's name. */
};

struct queue {
    struct table_item item; /* Must be the first member. The table's key is the name. */
    /* The filters, sorted. One allocation holds them, their subjects, `label` and `rules`. */
    struct queue_filter *filters;
    slice label, rules;
    struct queue_group *group; /* NULL: the queue is that of a session */
    /* The ID of the session that owns the queue, and the version of its session record. A request with a
     * lower `fence` is refused, because the session was taken over. */
    uint64_t session, fence;
    uint64_t floor; /* A lower bound for the position of every filter that is not paused. */
    uint32_t filter_count;

    /* The oldest messages are listed in the ring. The rest are only counted, and found in the store later. */
    uint32_t head, listed, capacity;
    struct queue_item *ring;
    /* The bytes of the listed messages; and the number, bytes and first sequence of the messages that are
     * only counted. */
    uint64_t listed_bytes, rest, rest_bytes, rest_from;
    /* The next sequence of a running count of this queue's messages, which ends at the term's `indexed`. It
     * is 0 if no count is running. */
    uint64_t count_from;
    /* The sequences of the queue's newest message, and of the newest one that was sent. */
    uint64_t newest, newest_sent;
    int64_t behind_at; /* The time since which the queue has had unsent messages. */
    /* The latest expiry among the queue's messages, and the earliest expiry among those messages that expire
     * before an older one, in seconds of Unix time. */
    uint32_t last_expiry, early_expiry;
    /* The messages that the queue's paused filters hold. The limits apply to them separately, so that they
     * displace no other messages. */
    struct {
        uint64_t messages, bytes, newest;
    } withheld;
    struct queue_reader reader;

    uint64_t entry;      /* the sequence of its stored entry; 0: none */
    uint64_t written;    /* the sequence that its latest write has or will get */
    uint32_t writing;    /* writes that the stream has not stored yet */
    uint32_t entry_size; /* The size of the queue's entry in the store. */
    bool dirty;          /* the entry is out of date */
    bool deleted;        /* The queue is deleted, and stays in memory only until its writes are stored. */
    bool ready;          /* The queue is in the term's list `ready` or `congested`. */
    bool has_paused;
    /* queue_recount_unsent has started the running count, to leave out expired or already delivered messages
     * before a limit drops others. During it, messages expire even if they were sent before. */
    bool is_pruning;

    uint64_t excess;    /* The bytes that the queue must drop because the store is nearly full. */
    uint64_t last_lost; /* The last of the queue's messages that a limit of the stream has removed. */
    /* The number of messages that the queue has dropped, and how many of them the log has reported. */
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
    QUEUES_LOADING, /* The engine is reading the queue entries from the stream. */
    QUEUES_SERVING,
    QUEUES_STALE, /* The state in memory may be wrong, and the next turn discards it. */
};

/* The state that the leader derives from the stream. It lasts for one "term": until leadership ends or the
 * state becomes stale. */
struct queues_term {
    struct table queues, links, publishers;
    struct table uploads; /* The requests whose parts are still arriving. */
    size_t upload_bytes;
    struct filter_index *filters;
    /* The numbers of session queues and of group queues, without deleted ones. */
    size_t count, groups;
    uint64_t id;
    size_t followers; /* the number of forwarding queues; they are included in `count` */
    bool followers_have_changed;
    int64_t warn_of_expiry_at;
    size_t pins;      /* the number of filters with the prefix QUEUES_PIN (wire.h) */
    uint64_t dropped; /* The messages that the existing queues have dropped. */
    uint64_t loaded;  /* the entries up to this sequence have been read */
    uint64_t indexed; /* the messages up to this sequence have been given to their queues */
    /* A message up to this sequence may have lost its queue before it was indexed, so indexing releases
     * it. */
    uint64_t orphans_through;
    /* The queues that have work, and the queues that wait for a congested link. */
    struct queue_list ready, congested;
    struct queue *watched; /* The queues that the next tick visits. */
    struct queue_replies replies, flushes;
    struct byte_buf obsolete; /* sequences of entries and expired messages to remove */
    struct byte_buf released; /* sequences of shared messages that retention has yet to check */
    struct queue_limits limits;
    int64_t tick_at, release_at, retry_at, audit_at, warn_at, warn_of_rules_at, forget_at;
    uint64_t entries, entry_bytes; /* the entries in the stream; the sum of the queues' `entry_size` */
    uint64_t oldest;               /* no message of a topic has a lower sequence */
    uint64_t evicting; /* The last message whose removal by the stream's limits is not applied yet, or 0. */
    /* The time at which max_age removes the next message, if that needs a timer; otherwise 0. */
    int64_t evict_at;
    /* The number of messages that the stream's limits have removed although consumers needed them, and that
     * are not logged yet. */
    uint64_t taken_from_consumers;
    /* The last message that max_msgs, max_bytes or max_age has evicted. The losses up to it are already
     * counted. */
    uint64_t evicted;
    int64_t log_evictions_at;
    bool has_named_older;   /* the log has named a server that does not know queues */
    bool must_audit;        /* There was a bulk removal, so queues_audit must correct the queues' counts. */
    bool must_find_entries; /* A bulk removal may have removed queue entries. */
    /* Until this time retention keeps every message, because damage may have destroyed a queue's entry.
     * Otherwise 0. */
    int64_t spares_until;
    /* Queue entries may be missing. The replies to pings then ask the other servers to restore the queues
     * from the session records. */
    bool incomplete;
    struct queues_relief {
        uint64_t allowance; /* the bytes that the stream may have */
        /* The stream's size when it was last within the allowance, or when the term began. */
        uint64_t claim;
        /* The time before which the allowance is not lowered, because freed space is reported late; and the
         * time of the next check for a full store. */
        int64_t measure_at, next_at;
        /* A round of drops is in progress. */
        bool dropping;
        /* The name of the last queue that the current round of drops has chosen. */
        uint8_t victim[QUEUE_NAME];
        uint64_t awaited; /* the sequence after which the last round's removals have been applied */
    } relief;
};

/* The record of a deleted queue: its name, and the fence (version of the session record) at its deletion. */
struct queue_tombstone {
    uint8_t name[QUEUE_NAME];
    uint64_t fence;
};

enum { QUEUE_TOMBSTONES = 1024 };

struct queues {
    struct stream_holder holder; /* Must be the first member. */
    struct stream *stream;
    struct queues_sink sink;
    enum queues_state state;
    int64_t load_at; /* no term begins before this time */
    /* `has_entries` says that the stream may have queue entries, and `must_look` that this has to be
     * checked. */
    bool has_entries, must_look;
    /* The warning about messages from another domain or account, whose publishers do not retry, has been
     * logged. */
    bool has_warned_of_retries;
    /* Retention may have kept messages because the queues were not loaded, and must check the stream
     * again. */
    bool kept_blindly;
    slice domain;
    uint32_t store;
    uint64_t seed, last_id;
    int64_t now, evicts_from;
    int64_t budget; /* The work that is left for this turn, in messages. */
    struct queues_term term;
    /* Indexed by the hash of the queue's name. A collision replaces the older tombstone. */
    struct queue_tombstone tombstones[QUEUE_TOMBSTONES];
    char address[sizeof QUEUES_ADDRESS + QUEUE_NAME];
};

#define EACH_QUEUE(t, q)                                                              \
    for (struct queue * (q) = table_item_after(&(t)->term.queues, NULL); (q) != NULL; \
         (q) = table_item_after(&(t)->term.queues, &(q)->item))

static inline bool queues_are_limited(const struct queues *t)
{
    return t->term.limits.messages > 0 || t->term.limits.bytes > 0;
}

static inline bool queue_is_forwarding(const struct queue *q)
{
    return q->session == QUEUE_FOLLOWER && !q->deleted && q->label.len > QUEUE_NAME;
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
/* Returns the queue with this name. If there is none, it adds an entry that is marked as deleted. */
struct queue *queue_slot(struct queues *, slice name);
/* Empties the queue and marks it as deleted, in memory. */
void queue_clear(struct queues *, struct queue *);
/* Schedules the queue to be served in this turn or the next. */
void queue_wake(struct queues *, struct queue *);
/* Schedules a visit of the queue by the next tick. */
void queue_watch(struct queues *, struct queue *);

/* ---- filters.c ---- */

/* Returns whether a filter whose subject matches holds the message. */
bool queue_filter_holds(const struct queue_filter *, uint64_t seq, slice subject);
/* Returns whether a filter of the queue that is not paused holds the message. */
bool queue_delivers(struct queues *, const struct queue *, uint64_t seq, slice subject);
/* Returns whether a paused filter of the queue holds the message. */
bool queue_withholds(struct queues *, const struct queue *, uint64_t seq, slice subject);
bool queues_have_pinned_message(struct queues *, uint64_t seq);
/* Returns the queue's filter for this spec, or NULL. */
struct queue_filter *queue_filter_find(const struct queue *, const struct queue_filter_spec *);
/* Raises the positions of the filters that are not paused to just before the queue's oldest message, and
 * resets `floor`, which that makes redundant. */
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

/* ---- backlog.c. Functions that read the store have the same results as queues_load. ---- */

/* Returns when the message expires, in seconds of Unix time, or 0. */
uint32_t queue_expiry_of(slice hdr);

/* Gives the stream's new messages to their queues. */
enum store_rc queues_index(struct queues *);
/* Continues the count of a queue whose `count_from` is set. */
enum store_rc queue_count(struct queues *, struct queue *);
/* Lists more messages in the ring if all the listed ones are sent. */
enum store_rc queue_refill(struct queues *, struct queue *);
/* Sends what the reader's credit and link allow. */
enum store_rc queue_send(struct queues *, struct queue *);
/* Sends the reader an empty delivery with the number of messages sent so far, so that it can detect lost
 * ones. */
void queue_probe(struct queues *, const struct queue *);
/* Moves the queue past its first listed message. */
void queue_pop(struct queues *, struct queue *);
/* Moves the paused filters past their oldest messages while `must_drop` says so. */
enum store_rc queue_drop_withheld(struct queues *, struct queue *,
                                  bool (*must_drop)(const struct queues *, const struct queue *));
/* Makes retention check all the queue's messages, and empties the queue's ring and counts. Call it before
 * filters are removed. */
void queue_forget(struct queues *, struct queue *);
/* Starts to count the messages of a queue again after queue_forget. */
void queue_recount(struct queues *, struct queue *);
/* Starts a new count of the unsent messages, which leaves out those that have expired or left the stream. */
void queue_recount_unsent(struct queues *, struct queue *);
/* Includes the expiry times of the sent messages in `early_expiry`, so that expired ones are removed before a
 * limit drops others. Call it before the reader is detached. */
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
/* Returns whether a write of this size should wait, because the store lacks room and offline queues may be
 * about to drop messages. */
bool queues_make_room(struct queues *, uint64_t bytes);

/* ---- limits.c ---- */

/* Removes the oldest messages that exceed the stream's limits. Returns like queues_load. */
enum store_rc queues_evict(struct queues *);
/* Counts a message that has left the stream as dropped, if a limit of the stream has removed it while a queue
 * or consumer still needed it. */
void queues_note_removal(struct queues *, uint64_t seq, slice subject);
/* Logs how many messages the stream's limits have removed from consumers, if a log line is due. Queues log
 * their own losses. */
void queues_log_evictions(struct queues *);
/* Returns the limit of a stream with discard new that a message of this size would exceed, or STORE_OK. */
enum store_rc queues_check_limits(const struct queues *, uint64_t size);

/* ---- publishers.c ---- */

/* Forgets the publishers that have been silent for long, if that is due. */
void queues_forget_publishers(struct queues *);

/* ---- forwarding.c ---- */

/* Returns whether `label` names an account or domain as a forwarding queue's does, and `name` is its hash. */
bool queue_label_is_forwarding(slice label, slice name);
bool queue_forwards_to_domain(const struct queue *);
/* Returns whether the stream that reads this forwarding queue already has the message. If so, the queue
 * delivers only the message's sequence. */
bool queue_follower_already_has_message(const struct queue *, slice hdr);
bool queues_was_forwarded_from_this_domain(const struct queues *, slice hdr);

/* ---- groups.c ---- */

/* Returns whether any unsent message has expired, also behind the front, where trimming misses it. */
bool queue_has_expired_unsent_message(const struct queues *, const struct queue *);
/* These count the messages that wait and have not expired: those of a queue, or those that a consumer has yet
 * to deliver. They change nothing, and return false if they would have to read the disk or too many messages.
 */
bool queue_count_unexpired(struct queues *, const struct queue *, uint64_t *count);
bool queues_count_unexpired_backlog(struct queues *, const struct holder_consumer *, uint64_t *count);

/* Adds a queue for each group's consumer that has none. */
void queues_find_groups(struct queues *);
/* Brings a group's queue in line with its consumer, or deletes it if that is gone. */
void queue_follow_group(struct queues *, struct queue *);
/* Notes that the group's consumer keeps up, so that its queue stops counting. */
void queue_note_caught_up(const struct queues *, struct queue_group *);
/* Returns whether the consumer is that of a group which has dropped the message. */
bool queues_group_dropped(const struct queues *, slice consumer, uint64_t seq);

/* ---- requests.c ---- */

void queues_refuse(struct queues *, slice to, unsigned code, const char *why);
/* Sends the PubAck of a repeated write, after all that has been submitted is durable. */
void queues_confirm_repeat(struct queues *, slice to);
/* Sends the replies of the list that wait for no sequence after `through`, and were queued no later than
 * `until`. */
void queues_send_replies(struct queues *, struct queue_replies *, uint64_t through, int64_t until);
void queues_free_replies(struct queue_replies *);
/* Forgets the servers that have been silent for too long, and their readers. */
void queues_expire_links(struct queues *);
void queues_expire_partial_requests(struct queues *);
/* Notifies the linked servers that this server no longer leads, so that they look for the next leader at
 * once. */
void queues_notify_links(struct queues *);

#endif
