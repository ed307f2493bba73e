/* session.h: an open MQTT session with its filters, feeds and delivery queue. Only runtime/mqtt/ uses it.
 *
 * A filter is one topic filter that the client has subscribed to. A feed brings messages of QoS 1 and 2. It
 * is the session's end of its queue in $MQTT_msgs (the *reader*, one for all filters), or of the JetStream
 * consumer of one filter. An entry is one message in the delivery queue. The window is the number of messages
 * that may be unacknowledged.
 *
 * The record in $MQTT_sess is the authority for a session. A server opens the session when its client
 * connects, by claiming the client id and loading the record, and keeps nothing in memory after the
 * connection has closed and the record is saved. A reconnect, a restart and a move to another server
 * therefore take the same path.
 *
 * Owner thread: the connection's loop, unless a function is marked "[any]". Other loops only post tasks:
 * deliveries (link.c, feed.c, order.c) and signals. They also search the filters, as match.c describes.
 *
 * Invariants:
 *
 *   1. At most one session per client id is open on a server. Between servers, a save succeeds only if the
 *      record is the one that was loaded, so a server that lost the session cannot record or send more QoS 2
 *      messages.
 *   2. A queue or consumer is in the record before it is created, and is deleted before it leaves the record.
 *      No save therefore starts during a deletion.
 *   3. A feed accepts messages in stream order without gaps. Its cursor is the last one that got a packet id,
 *      so a message up to the cursor that has no entry in the queue is complete.
 *   4. In a persistent session, the packet id of a QoS 2 message is saved before its PUBLISH is sent, and its
 *      PUBREC before the PUBREL.
 *
 * Work that needs replies from JetStream is a chain of steps. A step sends requests and names the next step,
 * which runs after all their replies. Closing the connection replaces the next step by the close.
 *
 * Tests: tests/cases/mqtt/, tests/scenarios/mqtt/mqtt_sessions.scn, tests/scenarios/mqtt/mqtt_queues.scn,
 * test_mqtt_ids, test_mqtt_sim */
#ifndef MQTT_SESSION_SESSION_H
#define MQTT_SESSION_SESSION_H

#include "base/heap.h"
#include "mqtt/format/message.h"
#include "mqtt/core/core.h"

/* ---- feeds: feed.c ---- */

enum mqtt_feed_kind {
    MQTT_FEED_FILTER,
    MQTT_FEED_PARENT, /* The feed for the parent topic of a filter that ends in "#". */
    MQTT_FEED_PUBREL,
    MQTT_FEED_STRAY, /* a consumer in the record that no filter uses */
    MQTT_FEED_QUEUE, /* the reader; CREATE and CHECK both open its queue */
};

/* What a feed's consumer needs next. */
enum mqtt_feed_state {
    MQTT_FEED_CREATE, /* Create or update the consumer. A shared feed joins its group first. */
    /* Check a consumer from the record, which may be gone or have unacknowledged messages. */
    MQTT_FEED_CHECK,
    MQTT_FEED_REWIND, /* Reset the consumer to its first unacknowledged message. */
    MQTT_FEED_READY,
    MQTT_FEED_FAILED, /* a SUBSCRIBE could not create it */
    MQTT_FEED_DELETE, /* Delete the consumer. A shared feed leaves its group. */
    MQTT_FEED_DELETED,
};

/* The session's end of one JetStream consumer, or of its queue. */
struct mqtt_feed {
    atomic_uint refs;
    struct mqtt_session *session;   /* a reference */
    struct mqtt_filter *filter;     /* NULL for PUBRELs, and once the feed is deleted */
    struct mqtt_listener *listener; /* The subscription to the feed's deliveries, or NULL. */
    struct mqtt_feed *next_request; /* in the session's list, while `requested` */
    struct mqtt_feed *next;         /* among the session's shared or stray feeds */
    struct net_timer timer;
    enum mqtt_feed_state state;
    enum mqtt_feed_kind kind;
    bool shared;
    /* For a shared feed: how often it has found that another member is deleting the consumer. */
    uint8_t polls;
    uint8_t copying; /* how many unacked messages are being saved as side messages (copies.c) */
    /* The consumer was lost and is being created again, so `cursor` may refer to an earlier stream. */
    bool was_lost;
    bool requested; /* a request for it is queued or under way */
    bool fresh;     /* A SUBSCRIBE waits for the creation of the feed's consumer. */
    bool suspended; /* the present user may not subscribe to it; its messages stay in the stream */
    bool gap;       /* a delivery is missing */
    /* The session waits for this feed: its consumer has a backlog, but none of those messages is in the
     * delivery queue yet. mqtt_queue.behind counts such feeds. */
    bool behind;
    uint32_t waiting;       /* its entries in the queue that have no packet id yet */
    uint32_t credit;        /* shared: messages that the open pull request may still bring */
    uint64_t backlog;       /* the messages that the consumer has yet to deliver */
    uint64_t owed;          /* how many of `backlog` must precede the session's queued retained messages */
    uint64_t next_delivery; /* the consumer sequence that is expected */
    uint64_t accepted;      /* the last stream sequence that entered the queue */
    uint64_t cursor;        /* The last stream sequence that left the waiting part of the queue. */
    uint64_t floor;         /* the ack floor of the consumer when it was last checked */
    uint64_t maybe_sent;    /* messages up to here may have been sent by a server that could not record it */
    char *config;           /* the consumer's JSON as the record had it; NULL: write it from `consumer` */
    struct mqtt_consumer {
        int64_t ack_wait, inactive, max_pending;
        uint64_t start; /* the first sequence; 0: the end of the stream */
        bool in_memory;
        char durable[MQTT_NAME], deliver[MQTT_NAME];
    } consumer[]; /* One element, or none for the reader. */
};

/* Adds a feed to the session, with a new consumer name or with `existing`. */
struct mqtt_feed *mqtt_feed_new(struct mqtt_session *s, enum mqtt_feed_kind kind, struct mqtt_filter *filter,
                                const struct mqtt_consumer *existing);
/* Returns what the feed of a filter subscribes to, without the prefix of the stream. */
slice mqtt_feed_subject(const struct mqtt_feed *f);
/* Starts the requests that the feed's state needs. The session's next step waits for them. */
void mqtt_feed_sync(struct mqtt_feed *f);
/* Calls mqtt_feed_sync after a delay in ns. */
void mqtt_feed_retry(struct mqtt_feed *f, int64_t delay);
/* Subscribes to the feed's deliveries if it is ready and not suspended. */
void mqtt_feed_listen(struct mqtt_feed *f);
/* Unsubscribes from the feed's deliveries and stops its timer. */
void mqtt_feed_mute(struct mqtt_feed *f);
/* Both remove the feed from the session and drop its reference. mqtt_feed_delete also deletes its
 * consumer. */
void mqtt_feed_close(struct mqtt_feed *f);
void mqtt_feed_delete(struct mqtt_feed *f);
/* Sends pull requests for the session's shared subscriptions, each for at most `room` messages. */
void mqtt_feeds_pull(struct mqtt_session *s, uint32_t room);
/* Writes the consumer's configuration as a JSON object. `brief` leaves out the policies, limits and
 * filter. */
void mqtt_feed_write_config(const struct mqtt_feed *f, bool brief, struct codec_json_writer *w);
/* consumer.c: sends the request that the feed's state needs, and calls mqtt_feed_request_ended with its
 * outcome. */
void mqtt_consumer_request(struct mqtt_feed *f);
/* copies.c: before a feed is deleted, starts to save some of its unacknowledged messages as side messages,
 * and then calls mqtt_feed_request_ended. Returns false, and does nothing, if none is left. */
bool mqtt_save_unacked_as_side_messages(struct mqtt_feed *f);
/* Ends the feed's request, and starts the next one or a retry. This may free the feed. */
void mqtt_feed_request_ended(struct mqtt_feed *f, bool ok);

/* ---- filters: filter.c ---- */

struct mqtt_filter {
    /* Must be the first member. Its key is the subject, after "$share.GROUP." if the filter is shared. */
    struct table_item link;
    slice subject, group;       /* the two parts of the key */
    struct mqtt_feed *feeds[2]; /* The feeds of the filter and of its parent topic. Each may be NULL. */
    uint8_t qos;
    /* The filter's MQTT 5 subscription options, as the bits of MQTT_OPTIONS_ALL. */
    uint32_t options;
    uint32_t retained_waiting; /* its entries in the queue's list of retained messages */
    uint32_t index;            /* The filter's position in "subs", valid while the record is written. */
    /* Values from the hub are sent to the filter only if their sequence in $MQTT_rmsgs is above this. */
    uint64_t retained_seq;
    slice retained_least; /* Used while the record is written: the lowest unsent retained subject. */
    bool takes_fetched;   /* The filter gets retained values from the hub while the client is offline. */
    uint64_t crossed_after,
        /* The retained index's last sequence at the SUBSCRIBE (`crossed_after`), and at the first check after
         * it. Retained values in between may have been missed, and crossing.c sends them. */
        crossed_through;
    char *retained_from; /* from the record: the first retained subject that was not sent; NULL: all were */
    /* If the session has a queue: the stream sequences up to which the filter [0] and its parent topic [1]
     * need no more messages. Unless the filter is paused, the reader's cursor applies if it is higher. */
    uint64_t positions[2];
    /* The subjects of removed filters whose backlog this filter has taken over, each followed by a space, or
     * NULL. Up to the sequence `own_from`, the filter delivers only messages that match one of them. */
    char *inherited;
    uint64_t own_from;
    /* The checks for missed retained values that crossing.c has yet to make for this filter. */
    uint8_t looks_left;
    bool awaits_retained; /* A SUBSCRIBE has yet to look up the filter's retained messages. */
    uint8_t access;       /* MQTT_ACCESS_ flags, from the record or the last login */
    bool refused;         /* the login could not subscribe to it, as at max_subscriptions */
    bool paused;          /* the present user may not subscribe to it */
    /* A SUBSCRIBE has lowered the filter to QoS 0. It stays in the queue until the connection closes, so that
     * no message is lost or overtaken. */
    bool lowered;
    /* The remaining members belong to match.c. `live`, `live_stored` and `live_options` describe the
     * connection's subscription. */
    bool live, live_stored;
    uint32_t live_options;
    uint64_t serial;
    struct mqtt_filter *next_matched, **matched_at;
    uint8_t bytes[];
};

#define MQTT_EACH_FILTER(s, f)                                                          \
    for (struct mqtt_filter * (f) = table_item_after(&(s)->filters, NULL); (f) != NULL; \
         (f) = table_item_after(&(s)->filters, &(f)->link))

/* Returns whether the filter gets messages of QoS 1 and 2 from the stream, and not from their publisher. */
static inline bool mqtt_filter_is_stored(const struct mqtt_filter *f)
{
    return f->qos > 0 || f->lowered;
}

/* Returns the bytes of a filter's key in the session's record, which is JSON. */
size_t mqtt_filter_key_bytes(slice key);
/* Returns how many subjects the filter needs in a queue: none, its own, or also that of its parent. */
static inline size_t mqtt_filter_parts(const struct mqtt_filter *f)
{
    return !mqtt_filter_is_stored(f) || f->matched_at == NULL ? 0
           : mqtt_parent_of(f->subject).len > 0               ? 2
                                                              : 1;
}

static inline slice mqtt_filter_part(const struct mqtt_filter *f, size_t part)
{
    return part == 0 ? f->subject : mqtt_parent_of(f->subject);
}

struct mqtt_filter *mqtt_filter_add(struct mqtt_session *s, slice key);
/* Leaves the waiting messages of a filter that is about to be removed to the filters that also match them. */
void mqtt_filter_bequeath(struct mqtt_session *s, struct mqtt_filter *f);
/* Returns whether the filter may still have to deliver messages that it has inherited through
 * mqtt_filter_bequeath. */
bool mqtt_filter_inherits(const struct mqtt_session *s, const struct mqtt_filter *f);
/* Unsubscribes, deletes the consumers and frees the filter. */
void mqtt_filter_remove(struct mqtt_session *s, struct mqtt_filter *f);
/* Adds the feeds that the filter's QoS needs and deletes the others. */
void mqtt_filter_adjust_feeds(struct mqtt_session *s, struct mqtt_filter *f);
/* Subscribes the connection to a filter for messages of QoS 0. Returns false, and logs why, when it is
 * refused. */
bool mqtt_listen(struct client *c, slice key, bool stored, uint32_t options);
/* Removes the subscriptions that mqtt_listen made for the filter, if there are any. */
void mqtt_unlisten(struct client *c, slice key);
/* The filter "a/#" also matches its parent topic "a". Appends and returns "<parent> fwc" (full wildcard),
 * which identifies that extra subscription in sids and in the session record. */
slice mqtt_parent_id(slice key, struct codec_out *out);
/* Suspends or resumes the filter's feeds, as the connection's permissions say. */
void mqtt_filter_authorize(struct mqtt_session *s, struct mqtt_filter *f);
/* Suspends the feeds that new permissions forbid. */
void mqtt_filters_authorize(struct mqtt_session *s);
/* Subscribes again to the filters that new permissions allow, and resumes their feeds. */
void mqtt_filters_resume(struct mqtt_session *s);
/* Calls `fn` for each feed of the session. */
void mqtt_each_feed(struct mqtt_session *s, void (*fn)(struct mqtt_feed *f));
/* Frees all filters and feeds, and with `delete_consumers` also deletes their consumers. The delivery queue
 * must be empty. */
void mqtt_filters_clear(struct mqtt_session *s, bool delete_consumers);

/* Deletes the queue that a conversion has left, if there is one. The next step waits for that. */
void mqtt_delete_left_queue(struct mqtt_session *s);

/* ---- sending a message once for all matching filters: match.c ---- */

/* The filters that are not shared. */
struct mqtt_matcher {
    struct mqtt_filter *first;
    struct filter_index *index; /* NULL while there are only a few filters. */
    size_t count;
    uint64_t serial;
};

struct mqtt_match {
    struct mqtt_filter *filter; /* The filter that delivers the message, or NULL. */
    bool parent;                /* The message matches that filter's parent topic. */
    /* For a live message: a matching filter also gets stored messages, from the session's queue. */
    bool stored;
    uint32_t count;   /* The number of matching filters that share a packet. */
    uint32_t options; /* MQTT_AS_PUBLISHED if any of them has that */
};

/* These add a filter to the session's matcher, and remove it. Shared filters are never added. */
void mqtt_match_add(struct mqtt_session *s, struct mqtt_filter *f);
void mqtt_match_remove(struct mqtt_session *s, struct mqtt_filter *f);
/* Copies the state of the filter's NATS subscription into the fields that publishers read. Call it after that
 * subscription has changed. */
void mqtt_match_follow(struct mqtt_session *s, struct mqtt_filter *f);
/* Both functions merge into `found` the matching filters that have no subscription identifier, because those
 * share one packet. A filter with an identifier gets its own packet, because clients such as Node-RED read
 * only one identifier.
 *
 * mqtt_match_live runs on any loop that holds the outbox lock. mqtt_match_stored considers the filters whose
 * position is before `seq`, and chooses the highest QoS. Unless `identified` is NULL, it appends a struct
 * mqtt_match for each of these filters that has an identifier. */
void mqtt_match_live(struct mqtt_session *s, slice subject, bool own, struct mqtt_match *found);
void mqtt_match_stored(struct mqtt_session *s, uint64_t seq, const struct mqtt_message *m,
                       struct mqtt_match *found, struct byte_buf *identified);

/* ---- the reader: reader.c ---- */

struct mqtt_reading {
    /* The ticket that identifies this opening of the queue, and the leader's ID for its link to this server.
     * Both come from the last reply to `open`, and 0 means none. */
    uint64_t ticket, link;
    /* The credit that was used and granted under the current ticket. */
    struct queue_credit received, granted;
    uint64_t last, floor; /* the sequences that were last delivered and last acknowledged */
    uint64_t newest;      /* The newest sequence in the queue, as of the last delivery. */
    uint64_t backlog;     /* The newest sequence in the queue, as of the reply to `open`. */
    uint64_t opened;      /* mqtt_session.changes at the reply to `open`. */
    /* The queue has refused an `open` for the record with the sequence `refused_at`. After a later save, the
     * session may use `fence` in place of its record's sequence. */
    uint64_t refused_at, fence;
    uint64_t passed; /* the highest position of a filter when the reader last stopped */
    /* The messages and bytes that the session had received when the ack floor last rose. */
    struct queue_credit received_at_floor;
    uint64_t pinned_at; /* s->changes at the last new pin. The ack floor stays until that change is saved. */
    uint32_t pins;      /* the number of QUEUES_PIN filters in the last request to open the queue */
    uint64_t rules;     /* the hash of the user's read rules at the last `open` */
    bool outdated;      /* the filters have changed since the request was sent */
};

/* A message that the session's queue has delivered, or a probe (`seq` is 0) that requests an ack.
 * mqtt/queues/wire.h describes the fields. */
struct mqtt_delivery {
    uint64_t ticket, seq, number, newest;
    uint32_t size;                /* what the queue has counted against the credit */
    struct mqtt_message *message; /* NULL: there is none */
};

/* Sends the request that the state of the session's queue feed needs, and calls mqtt_feed_request_ended with
 * its outcome. */
void mqtt_reader_request(struct mqtt_feed *f);
/* Drops the reader's waiting messages and ignores its deliveries, until mqtt_feed_sync has opened the queue
 * again. Call it before a filter of QoS 1 or 2 changes. */
void mqtt_reader_stop(struct mqtt_session *s);
/* Stops the reader if the user may read other subjects than when the queue was opened. */
void mqtt_reader_authorize(struct mqtt_session *s);
/* What the user may read of a filter. RESTRICTED is shifted left by one for the filter's parent topic. */
enum { MQTT_ACCESS_FORBIDDEN = 1, MQTT_ACCESS_RESTRICTED = 2, MQTT_ACCESS_ALL = 7 };
/* Sets s->rules and the filters' `access` from the open connection, if there is one. The record keeps them
 * for a queue that is created without the client. Returns whether any filter has a flag. */
bool mqtt_reader_note_access(struct mqtt_session *s);
/* Returns true if the user's read permissions restrict this subject, but are too large to be sent to the
 * session's queue, which would have to apply them. */
bool mqtt_reader_lacks_rules(const struct mqtt_session *s, slice subject);
/* Stops the reader and opens the queue again. */
void mqtt_reader_reopen(struct mqtt_session *s);
/* Writes the body of the `open` request: the spec with the session's identity and filters. Returns the
 * request's verb, which differs if the body had to be split into parts. */
const char *mqtt_reader_build_queue_open_request(struct mqtt_session *s, struct queue_spec spec,
                                                 struct byte_buf *body);
void mqtt_reader_on_delivery(struct mqtt_session *s, const struct mqtt_delivery *d);
/* Reports progress and new credit to the queue, if either has changed enough. */
void mqtt_reader_acknowledge(struct mqtt_session *s);
/* Adds a QUEUES_PIN filter for each message that the client has long left unacknowledged, so that the queue
 * can release the later messages. Removes the QUEUES_PIN filters that are no longer needed. */
void mqtt_reader_update_pinned_messages(struct mqtt_session *s);
/* Reports that the session is offline. */
void mqtt_reader_leave(struct mqtt_session *s);
/* Removes the filters that a SUBSCRIBE has lowered to QoS 0 from the queue of a session whose connection is
 * closing. */
void mqtt_reader_end_lowered(struct mqtt_session *s);
/* For part 0 (the filter) or 1 (its parent): mqtt_filter_position returns the sequence up to which all
 * messages have got a packet id, and mqtt_filter_floor the sequence up to which all are complete. */
uint64_t mqtt_filter_position(const struct mqtt_session *s, const struct mqtt_filter *f, size_t part);
uint64_t mqtt_filter_floor(const struct mqtt_session *s, const struct mqtt_filter *f, size_t part);

/* ---- encoding PUBLISH: deliver.c ---- */

/* The contents of an outbound PUBLISH. */
struct mqtt_out {
    slice subject; /* The NATS subject, which is converted to the topic. */
    slice payload;
    slice hdr, reply; /* The message's NATS headers and reply subject, which become MQTT 5 properties. */
    bool stored;      /* it comes from one of MQTT's streams */
    uint32_t options; /* The MQTT 5 options of the subscription. */
    uint8_t flags;    /* The DUP, QoS and retain bits of the packet's first byte. */
    uint16_t id;      /* 0: QoS 0 */
};
/* [any loop] Counts that a member of a shared subscription could not be sent a message, because of its
 * permissions or its Maximum Packet Size. The log reports that at most every ten minutes. */
void mqtt_note_declined(struct client *member);
/* [any loop, holding the outbox lock] Appends a PUBLISH to the outbox of `to`. `shared` is a body that holds
 * the payload, or NULL. Returns false if the packet is longer than the client accepts or the subject is no
 * valid topic. On allocation failure the outbox closes itself. */
bool mqtt_put_publish(struct client *to, const struct mqtt_out *p, struct body *shared, struct delivery *d);

/* [within a delivery] Delivers a retained value from another JetStream domain to a subscription
 * (mqtt_events.value_arrived). If the subscription has requested the value (`is_fetched`), it goes out as a
 * retained message, although the SUBACK has been sent. */
void mqtt_deliver_value(struct delivery *d, struct origin *from, struct sub *sub, struct message *m,
                        bool is_fetched);

/* Returns the retain bit of a live message for a subscription with these options. */
uint8_t mqtt_retain_flag(uint32_t options, slice hdr);

/* ---- live messages that wait for stored ones: order.c ---- */

struct mqtt_matches;
struct mqtt_order {
    /* [any] The number of messages that are posted to the session's loop, plus 1 while `behind` is set.
     * Publishers write directly to the outbox only while it is 0. */
    atomic_uint ahead;
    /* The session has messages left to send, which a new live message must not overtake. */
    bool behind;
    bool subscribes; /* A SUBACK is pending, and live messages must wait for it. */
    struct mqtt_live *first, *last;
    size_t bytes;
    int64_t progress_at; /* When the session fell behind, or last sent a stored message. */
};

/* [any] Posts a copy of a live message to the session. `fetched_for` is empty, or the sid of the subscription
 * for which this retained value has come from the hub. Returns false on allocation failure. */
bool mqtt_order_post(struct mqtt_session *s, const struct mqtt_out *p, slice fetched_for);
/* Removes from `found`, a new filter's retained messages, each one whose topic has a waiting live message
 * with a different value. Otherwise the client could get an earlier value after a later one. */
void mqtt_order_omit_superseded_retained(const struct mqtt_session *s, const struct mqtt_filter *f,
                                         struct mqtt_matches *found);
/* Sends the live messages that are due, or frees all after the close. Returns when to call it again at the
 * latest; 0: none waits. */
int64_t mqtt_order_send(struct mqtt_session *s);
/* Returns whether a live message goes before the next stored one. */
bool mqtt_order_is_next(const struct mqtt_session *s);
/* Updates mqtt_order.behind, which says whether new live messages must wait for earlier messages of the
 * session. */
void mqtt_order_update(struct mqtt_session *s);

/* ---- the delivery queue: queue.c ---- */

enum mqtt_entry_state {
    MQTT_ENTRY_WAITING,  /* Waits for room in the window. */
    MQTT_ENTRY_PUBLISH,  /* has its packet id; waits for PUBACK or PUBREC */
    MQTT_ENTRY_RELEASED, /* waits for PUBCOMP */
    /* The entry has its packet id, but is set aside because the user may no longer subscribe to its
     * filter. */
    MQTT_ENTRY_PARKED,
};

struct mqtt_entry {
    struct table_item by_id, by_source;
    struct mqtt_entry *prev, *next;
    struct mqtt_source {
        struct mqtt_feed *feed; /* NULL: retained, or the filter is gone */
        /* The message's stream sequence. For a retained message, the filter's retained_seq. */
        uint64_t seq;
    } source;
    struct mqtt_filter *filter; /* NULL if the filter has been removed. */
    /* The feed that must not be deleted until this unacknowledged message has been saved for a redelivery
     * (copies.c), or NULL. Never dereference it. */
    const struct mqtt_feed *copy_before;
    /* A reference, or NULL if the message must be loaded. Only a retained entry keeps it after it is sent. */
    struct mqtt_message *message;
    char *ack; /* JetStream's reply subject; NULL: not known yet */
    /* The value of mqtt_session.changes when the entry got its present state. */
    uint64_t change;
    int64_t sent_at; /* 0: not sent on this connection */
    uint32_t options;
    uint16_t id;
    uint8_t qos;
    uint8_t state; /* enum mqtt_entry_state */
    bool retained, dup;
    bool parent;     /* its subject is that of the parent of `filter` */
    bool needs_save; /* QoS 1: only the record can keep its packet id over a crash */
    bool overlaps;   /* other filters match it too */
    bool restored;   /* the client may have got it over an earlier connection */
    /* The client has acknowledged a later packet. `sent_at` is then no earlier than that acknowledgement. */
    bool skipped;
    bool is_gone;  /* the stream does not have its message any more */
    bool has_copy; /* The message must be loaded from its side message (copies.c). */
};

struct mqtt_entries {
    struct mqtt_entry *first, *last;
    struct mqtt_entry *unsent; /* this one and those after it are not sent yet; NULL: all are */
    uint32_t count, unsent_count;
};

HEAP_STRUCT(mqtt_heap, struct mqtt_entry *);

struct mqtt_queue {
    struct mqtt_entries retained; /* The waiting retained messages. See retained_after. */
    struct mqtt_heap heap;        /* The other waiting entries, ordered by stream sequence. */
    struct mqtt_entries publishes, releases, parked;
    struct table by_id, by_source;
    /* The size of the stored messages that entries hold. Deliveries on other loops add to it. */
    atomic_size_t bytes;
    uint32_t behind; /* feeds whose next message may be older than all that are waiting */
    /* The last packet id from the counter, and the offset that a derived packet id adds to its sequence. */
    uint16_t last_id, id_offset;
    /* The entry whose message is being loaded by its sequence, or NULL if that entry has left the queue. */
    struct mqtt_entry *loading;
    bool load_is_open;
    uint64_t must_save;  /* The last change that must be saved before a QoS 2 exchange can continue. */
    int64_t merge_since; /* when the queue began to wait for the feeds that are behind; 0: it does not */
    /* The value of mqtt_session.changes when an entry that the record still lists was last completed. */
    uint64_t outdated;
    /* Retained messages wait until the stored messages up to the sequence `retained_after` have been sent,
     * and until the feeds have delivered `owed` more messages of their backlogs. */
    uint64_t retained_after, owed;
    /* These belong to pace.c. */
    int64_t acked_at, sent_at; /* when the client last acknowledged a packet, and was last sent a message */
    uint32_t unchecked;        /* bytes that were sent since the socket was last found to have room */
    uint32_t largest;          /* The size of the largest message that was sent. */
    uint64_t resending;        /* the sequence of an overdue message that is being loaded, or 0 */
    struct net_timer wake_timer, save_timer, hold_timer, resend_timer;
};

/* Takes ownership of an entry that a consumer has delivered in order. `delivered` is the message's delivery
 * count. */
void mqtt_queue_accept(struct mqtt_session *s, struct mqtt_entry *e, uint64_t delivered);
/* Queues the retained messages of a filter, starting with the subject `from` if that is not NULL. */
void mqtt_queue_retained(struct mqtt_session *s, struct mqtt_filter *f, const char *from);
/* Queues one retained message, and takes a reference of its own. */
void mqtt_queue_add_retained(struct mqtt_session *s, struct mqtt_filter *f, struct mqtt_message *m);
/* Queues the subject's retained message, but only if it came from the hub after the filter's SUBACK. */
void mqtt_queue_add_retained_from_hub(struct mqtt_session *s, struct mqtt_filter *f, slice subject);
/* Drops the filter's retained messages that are still waiting. */
void mqtt_queue_drop_retained(struct mqtt_session *s, struct mqtt_filter *f);
/* Adds a copy of an entry from the record; `subject` is that of a retained one. Returns false if its packet
 * id is 0, if it is a duplicate, or on allocation failure. */
bool mqtt_queue_restore(struct mqtt_session *s, const struct mqtt_entry *e, slice subject);
/* Sends what the window, the record and the outbox allow. */
void mqtt_queue_pump(struct mqtt_session *s);
/* These handle the client's PUBACK, PUBREC and PUBCOMP. An unknown packet id is ignored, except that PUBREC
 * gets a PUBREL. */
void mqtt_queue_puback(struct mqtt_session *s, uint16_t id);
void mqtt_queue_pubrec(struct mqtt_session *s, uint16_t id, uint8_t reason);
void mqtt_queue_pubcomp(struct mqtt_session *s, uint16_t id);
/* Sets how many messages the feed's consumer has yet to deliver. */
void mqtt_queue_set_backlog(struct mqtt_feed *f, uint64_t backlog);
/* Call it when the feed first delivers message `seq`. It lowers the number of deliveries for which retained
 * messages are waiting, and then calls mqtt_queue_set_backlog. */
void mqtt_queue_count_delivery(struct mqtt_feed *f, uint64_t seq, uint64_t backlog);
/* Delays retained messages until the feed has delivered its present backlog. Ignores shared feeds. */
void mqtt_queue_retained_after_backlog(struct mqtt_feed *f);
/* Call this after f->suspended has changed. It parks or resumes the feed's unacknowledged entries. */
void mqtt_queue_suspend(struct mqtt_feed *f);
/* Like mqtt_queue_suspend, after a filter's `paused` has changed. */
void mqtt_queue_pause(struct mqtt_session *s, struct mqtt_filter *f);
/* Drops the feed's entries that have no packet id. */
void mqtt_queue_drop_waiting(struct mqtt_feed *f);
/* Detaches the entries of a feed that is deleted, and the retained ones of a filter that is removed. */
void mqtt_queue_forget_feed(struct mqtt_feed *f);
void mqtt_queue_forget_filter(struct mqtt_session *s, struct mqtt_filter *f);
/* Gives up the messages in flight that came from the reader, because their stream was deleted. */
void mqtt_queue_lose_stream(struct mqtt_session *s);
/* The connection has closed: gives messages of shared subscriptions back to their groups. */
void mqtt_queue_close(struct mqtt_session *s);
/* Frees all entries without acknowledging them, and stops the queue's timers. */
void mqtt_queue_clear(struct mqtt_session *s);
/* Replaces the entry's message, and takes over the reference to `m`, which may be NULL. Any loop may call it
 * for an entry that is not queued yet. */
void mqtt_entry_set_message(struct mqtt_queue *q, struct mqtt_entry *e, struct mqtt_message *m);
/* Frees an entry that is not in the queue. */
void mqtt_entry_free(struct mqtt_session *s, struct mqtt_entry *e);
/* Returns the next packet id that is not in use; 0: there is none. */
uint16_t mqtt_queue_next_id(struct mqtt_queue *q);

/* Returns whether the client is exempt from the write deadline, because its own progress sets the pace of its
 * stored messages. It is the `is_paced` callback of struct client_speech. */
bool mqtt_is_paced(struct client *c, bool wrote);

/* ---- the messages that a session stores: writer.c ---- */

enum mqtt_write_flags {
    /* The write goes to $MQTT_msgs, whose leader keeps a publisher's writes in order. */
    MQTT_WRITE_ORDERED = 1,
    /* A retained message. It is written again if an earlier write had to be repeated. */
    MQTT_WRITE_REPLACES = 2,
    /* No client repeats the message, so the write also waits for room in a full store. */
    MQTT_WRITE_WILL = 4,
    /* The client repeats the message after a failure, so later writes must fail too. */
    MQTT_WRITE_ACKED = 8,
};

/* `m` is the message that was written. Of a successful response only `seq` and `duplicate` are set. */
typedef void mqtt_written_fn(void *ctx, const struct mqtt_message *m, const struct mqtt_js_response *answer);
/* Stores a message whose subject has the stream's prefix, and takes the reference. The callbacks of a session
 * run once each, in the order of the writes, and never before this returns. Returns false, without a
 * callback, if `m` is NULL, on allocation failure, or after the loop has stopped. */
bool mqtt_write(struct mqtt_session *s, struct mqtt_message *m, unsigned flags, mqtt_written_fn *fn,
                void *ctx);
/* Returns for how long the session's writes have made no progress after a failure, or 0. */
int64_t mqtt_writes_stall(const struct mqtt_session *s);
/* Returns whether the session holds so many unconfirmed bytes that its client must wait. */
bool mqtt_writes_are_many(const struct mqtt_session *s);
/* Makes the next step wait until all writes have ended. */
void mqtt_writes_await(struct mqtt_session *s);

/* ---- sessions: session.c ---- */

/* The form in which JetStream keeps the messages for a session's unshared filters. BOTH: a conversion is
 * under way. LOST: nothing keeps them, because a Go server has saved the record of a session that had a
 * queue. */
enum mqtt_form { MQTT_FORM_NONE, MQTT_FORM_CONSUMERS, MQTT_FORM_QUEUE, MQTT_FORM_BOTH, MQTT_FORM_LOST };

/* The lifecycle of a session, as its record has it. Times are ns of Unix time. */
struct mqtt_lifecycle {
    char origin[MQTT_HASH + 1]; /* the server that wrote the record */
    bool clean;                 /* it ends with its connection */
    int64_t expiry;             /* how long it lasts without a connection, in ns; 0: for ever */
    int64_t created;            /* 0: the record has no lifecycle, like those of the Go server */
    int64_t connected;          /* when a client last connected */
    int64_t left;               /* when that client disconnected; 0: it has not, or its server crashed */
    int64_t silence;            /* in a cluster, the ns for which that client may be silent; 0: not known */
    /* When any server is to publish the will. 0 leaves the will to the server `origin`. */
    int64_t will_due;
    /* The record has a will. In an open session, it means that the record may have one. */
    bool has_will;
    /* `user` is a digest of the session's last user (0 if unknown), `reader` of its subscribe permissions. */
    uint64_t user, reader;
    enum mqtt_form form; /* The form that the record had when it was read. */
};

typedef void mqtt_step(struct mqtt_session *s);

struct mqtt_session {
    /* Must be the first member. Links the session into the account's table while it is claimed. */
    struct table_item link;
    atomic_uint refs;
    struct mqtt_account *account;
    struct net_loop *loop;
    /* The callbacks that wait for the end of the claim, guarded by the account's lock. */
    struct mqtt_waiter *waiters;
    char hash[MQTT_HASH + 1];
    /* The rest belongs to the loop. */
    /* The connection, which is referenced until the session is finished. NULL if the session was opened
     * without a client, as for its expiry. */
    struct client *client;
    struct mqtt_waiter waiter;
    struct net_task task;
    struct net_timer timer;
    mqtt_step *next;
    mqtt_step *converted; /* the step that follows mqtt_session_convert */
    uint32_t awaited;     /* requests that the next step waits for */
    unsigned tries;       /* The attempts that the login has left. */
    bool scheduled, claimed, finished, requested_handover, starting_requests;
    bool present;     /* there was a record */
    bool bound;       /* this server has saved the record, and owns the session */
    bool active;      /* CONNACK is sent */
    bool closed;      /* the connection has closed */
    bool abandoned;   /* a save or a deletion failed: write nothing more, and leave the rest to the reaper */
    bool adopted;     /* The record had no delivery state, as when a Go server has written it. */
    bool uncertain;   /* the last connection ended without a save */
    bool has_staged;  /* $MQTT_qos2in may hold messages of this session. */
    bool handed_over; /* the other server may have saved the record since it was loaded */
    bool may_evict;   /* This user has passed the takeover check, and may evict an open connection. */
    bool took_over;   /* The login may have closed another connection. */
    bool has_will;    /* the connection began with a will */
    bool arms_will;   /* the record is to hold the will of the open connection */
    bool holds_note;  /* The reaper has handed its note about the will to this session. */
    bool is_wanted;   /* Another connection waits for this session to end. */
    bool store_is_full; /* The session was abandoned because the store is full. */
    /* The session's filters get stored messages from one queue in $MQTT_msgs, and not from consumers. */
    bool queued;
    bool queue_left;  /* a conversion has yet to delete its queue */
    bool keeps_queue; /* its consumers could not be created, so this connection does without them */
    bool saving, save_again, save_required;
    struct mqtt_lifecycle lifecycle;
    uint64_t seq;        /* The record's sequence in $MQTT_sess, or 0 if there is no record. */
    uint64_t former_seq; /* the sequence of its record under an earlier domain, to be replaced; or 0 */
    int64_t owned_at;    /* a time at which no other server had taken the session; monotonic */
    int64_t saved_at;    /* when the record was last saved; monotonic */
    uint64_t remote_seq; /* The sequence of the newest record that another server is known to have written. */
    uint64_t changes, saving_changes,
        /* A counter of changes, its value in the save that is running, and its value in the last completed
         * save. */
        saved;
    struct table filters;
    size_t filter_bytes; /* An estimate of the size of the filters and feeds in the record. */
    size_t feed_count;
    struct mqtt_feed *reader, *pubrel, *shared, *strays;
    char *rules; /* The read rules of the last user if a filter is restricted, or NULL. */
    struct mqtt_rule_parts {
        uint64_t digest, count; /* the stored read permissions' digest and number of parts (rules.c), or 0 */
        uint64_t attempted;     /* the digest of the permissions that this connection last began to store */
        bool is_busy;
    } rule_parts;
    struct byte_buf interrupted; /* The failed QoS 2 releases, as struct mqtt_interrupted, oldest first. */
    struct mqtt_reading reading;
    struct mqtt_matcher matcher;
    struct mqtt_order order;
    struct mqtt_will *will;     /* The will of a connection that has closed, or NULL. */
    struct mqtt_writer *writer; /* NULL: no write is pending */
    /* The random publisher ID for struct queue_order, or 0 if none has been chosen yet. */
    uint64_t publisher;
    /* The number of the session's last ordered write, and of the last one that has ended. */
    uint32_t numbered, confirmed;
    uint64_t saving_hash;                       /* The hash of the record that is being saved. */
    struct mqtt_feed *requests, **requests_end; /* feeds that wait to send a request */
    uint32_t open_requests;
    uint32_t deletions; /* feeds that have left the session, and whose deletion has not ended */
    struct mqtt_queue queue;
    struct mqtt_batch *batch; /* the SUBSCRIBE or UNSUBSCRIBE packets in progress */
    char id[];                /* the client id */
};

/* Returns a new session that has neither claimed its client ID nor loaded its record. mqtt_session_finish
 * drops the returned reference. `c` may be NULL. */
struct mqtt_session *mqtt_session_new(struct mqtt_account *a, struct net_loop *l, struct client *c, slice id);
/* [any] Adds a reference and returns `s`. */
struct mqtt_session *mqtt_session_ref(struct mqtt_session *s);
/* [any] Drops a reference; the last one frees the session. */
void mqtt_session_drop(struct mqtt_session *s);

enum mqtt_claim { MQTT_CLAIMED, MQTT_CLAIM_BUSY, MQTT_CLAIM_OTHER_ID };
/* Tries to make this the open session of its client id. Returns MQTT_CLAIM_OTHER_ID if an open session has
 * the same hash and another id, and MQTT_CLAIM_BUSY if one has the same id. With `evict`, that one is then
 * closed, and the next step waits for its end and must claim again. */
enum mqtt_claim mqtt_session_claim(struct mqtt_session *s, bool evict);
/* Releases the claim, frees the session's contents and drops its first reference. Nothing may be awaited. */
void mqtt_session_finish(struct mqtt_session *s);
/* Call this when the connection has closed. It saves the record, or deletes a clean session, and then
 * finishes the session. */
void mqtt_session_close(struct mqtt_session *s);
/* Deletes the session's consumers and staged messages. The next step waits for that, and must check
 * `abandoned`. */
void mqtt_session_empty(struct mqtt_session *s);
/* [loop] Requests the first record after this sequence, like mqtt_send_request. */
bool mqtt_request_next_record(struct mqtt_account *a, struct net_loop *l, uint64_t after, mqtt_reply_fn *fn,
                              void *ctx);
/* Returns the request for the record with this hash. Its body is in `room`. */
struct mqtt_request mqtt_record_get(const struct mqtt_account *a, const char *hash,
                                    char room[MQTT_RECORD_GET]);
/* Builds the get of a session record from before a domain change. `has_domain` searches all domains. */
struct mqtt_request mqtt_make_former_record_request(const char *hash, bool has_domain,
                                                    char room[MQTT_RECORD_GET]);
/* Checks the response to mqtt_record_get for a bound session. Returns MQTT_DONE if no other server has
 * written or deleted the record, MQTT_CONFLICT if one has, and MQTT_TRANSIENT if the response does not show
 * either. */
enum mqtt_outcome mqtt_session_ownership(const struct mqtt_session *s, struct mqtt_js_response *answer);
/* subscribe.c: frees s->batch, if there is one. */
void mqtt_batch_free(struct mqtt_session *s);
/* Registers the session's filters as being in use, so that an edge server fetches their retained values from
 * the hub (sync.h). */
void mqtt_filters_want(struct mqtt_session *s);
/* Forgets what was loaded from the record. */
void mqtt_session_unload(struct mqtt_session *s);

/* Runs `step` once nothing is awaited, never before this returns. Does nothing after the connection has
 * closed. */
void mqtt_session_then(struct mqtt_session *s, mqtt_step *step);
/* Like mqtt_session_then, after a delay in ns. */
void mqtt_session_after(struct mqtt_session *s, int64_t delay, mqtt_step *step);
/* Makes the next step wait until a matching call of mqtt_session_settle. */
void mqtt_session_hold(struct mqtt_session *s);
void mqtt_session_settle(struct mqtt_session *s);
/* Runs the queue, and the next step if it is due, at the end of this turn. */
void mqtt_session_wake(struct mqtt_session *s);

/* mqtt_session_request sends a request that the next step waits for. `fn` is called once, with a response
 * that is valid during the call; at once with an error if the request cannot be sent. */
typedef void mqtt_session_reply_fn(struct mqtt_session *s, void *ctx, struct mqtt_js_response *answer);
void mqtt_session_request(struct mqtt_session *s, const struct mqtt_request *q, mqtt_session_reply_fn *fn,
                          void *ctx);
/* Requests the session's record as mqtt_session_request does. */
void mqtt_session_load(struct mqtt_session *s, mqtt_session_reply_fn *fn, void *ctx);
/* Saves the record, after the save and the deletions that are under way. If that fails and it is `required`,
 * or if another server has the session, the connection is closed; during a login the step that follows
 * decides. */
void mqtt_session_save(struct mqtt_session *s, bool required);
/* Writes "$MQTT.sess.", the domain and `last` into `out`, and returns that subject. */
slice mqtt_record_subject(const struct mqtt_account *a, const char *last, char out[MQTT_RECORD_SUBJECT]);
/* Appends the subject of the session's staged QoS 2 messages, up to the packet id. */
void mqtt_put_stage_prefix(const struct mqtt_session *s, struct codec_out *out);

/* Appends the header line that names a staged QoS 2 message's domain. Its subject also reaches the streams of
 * other domains, which would otherwise store it and never delete it. */
void mqtt_put_qos2_domain_header(const struct mqtt_account *a, struct codec_out *out);

/* aside.c: a *side message* holds data that is too large for the session record. It is stored in $MQTT_qos2in
 * like a staged message, with a name in place of the packet id, and so is purged when the session ends. These
 * functions work like mqtt_session_request. A write gets MQTT_CONFLICT if the name is taken. */
void mqtt_side_message_write(struct mqtt_session *s, const char *name, slice body, mqtt_session_reply_fn *fn,
                             void *ctx);
void mqtt_side_message_load(struct mqtt_session *s, const char *name, mqtt_session_reply_fn *fn, void *ctx);
void mqtt_side_message_delete(struct mqtt_session *s, const char *name, mqtt_session_reply_fn *fn, void *ctx);

/* rules.c: returns whether the session's record in $MQTT_sess has room for the read permissions, s->rules. */
bool mqtt_permissions_fit_in_record(const struct mqtt_session *s);
/* Starts to store a connected session's read permissions as side messages, if they exceed the record. */
void mqtt_save_read_permissions(struct mqtt_session *s);
/* Starts to load the stored read permissions into a session without a client. Returns true if a load has
 * begun. The callback that the caller then passes to mqtt_session_then must check `abandoned`. */
bool mqtt_load_read_permissions(struct mqtt_session *s);

/* A PUBREL whose handling failed after the sessions and subscribers got its QoS 2 message. The session's
 * record keeps it, because $MQTT_msgs may forget the message's ID before the client repeats the PUBREL. */
struct mqtt_interrupted {
    uint32_t packet_id;
    uint32_t mark; /* a hash of the message's ID, and never 0 */
};
/* Returns the `mark` of the session's struct mqtt_interrupted with this packet id, or 0 if it has none. */
uint32_t mqtt_get_interrupted_msg_id_hash(const struct mqtt_session *s, uint16_t packet_id);
/* Records `mark`, the hash of a message ID, for this packet id, or removes the entry if `mark` is 0. If
 * allocation fails, a repeated PUBREL is detected only while $MQTT_msgs still knows the message ID. */
void mqtt_save_interrupted_pubrel_id(struct mqtt_session *s, uint16_t packet_id, uint32_t mark);

/* convert.c: gives a loaded session the feeds that its filters lack, before its record is saved. */
void mqtt_session_prepare(struct mqtt_session *s);
/* Converts a session to a queue or to consumers, whichever its account uses, if that is possible. This server
 * must have saved the record, and not yet have sent CONNACK. `next` runs afterwards, perhaps at once, and
 * must check `abandoned`. */
void mqtt_session_convert(struct mqtt_session *s, mqtt_step *next);
/* Returns whether the session's stored messages are kept by a queue, by consumers, by both, or by neither. */
enum mqtt_form mqtt_session_form(const struct mqtt_session *s);
/* Returns whether a session in this form (queue or consumers) needs no conversion in this account. Sessions
 * keep their consumers unless the configuration asks for queues, so that a Go server can still serve them. */
bool mqtt_form_is_wanted(const struct mqtt_account *a, enum mqtt_form form);

/* Returns how long the session lasts without a connection, in ns; 0: for ever, unless it is clean. */
static inline int64_t mqtt_session_expiry(const struct mqtt_session *s)
{
    return mqtt_expiry_in_force(s->account->host, s->lifecycle.expiry);
}

enum mqtt_signal {
    MQTT_SIGNAL_LINK,            /* the queues' leader knows this server by this link id */
    MQTT_SIGNAL_TAKEOVER,        /* A new connection on this server is taking the session over. */
    MQTT_SIGNAL_REMOTE_TAKEOVER, /* A new connection on another server is taking the session over. */
    MQTT_SIGNAL_REMOTE_SAVE,     /* another server has written the record with this sequence */
    /* Another server has considered this one dead, so the session must check that its record still exists. */
    MQTT_SIGNAL_VERIFY,
    /* The session must register its filters as being in use again, with mqtt_filters_want. */
    MQTT_SIGNAL_WANTS,
    MQTT_SIGNAL_SHUTDOWN,
};
/* [any] takeover.c: posts a signal to the open session with this hash. `w`, if not NULL, is woken after that
 * session has ended. Returns false if there is no such session. */
bool mqtt_signal(struct mqtt_account *a, slice hash, enum mqtt_signal signal, uint64_t seq,
                 struct mqtt_waiter *w);
/* [any] Posts a signal to every open session of the account. */
void mqtt_signal_all(struct mqtt_account *a, enum mqtt_signal signal, uint64_t seq);
/* Closes the session if another server has written a newer record. */
void mqtt_session_check_takeover(struct mqtt_session *s);
/* Returns whether another server may have a connection of a loaded session, or may be deleting it or
 * publishing its will. */
bool mqtt_may_be_open_elsewhere(const struct mqtt_session *s);
/* Asks the server that wrote the record to close and save the session. The next step waits for that. */
void mqtt_session_request_handover(struct mqtt_session *s);
/* Writes the subject on which the server `node` replies to liveness probes, and returns it. With `verify`,
 * the probe also sends MQTT_SIGNAL_VERIFY to its sessions. */
slice mqtt_probe_subject(const char *node, bool verify, char out[MQTT_NAME]);

/* ---- the record: record.c ---- */

/* Appends the session's record as JSON. Returns false on allocation failure. */
bool mqtt_record_write(struct mqtt_session *s, struct codec_out *out);
#define MQTT_OTHER_ID "stored session does not match client ID"
/* Reads a record into an empty session. Returns NULL, or what is wrong: MQTT_OTHER_ID or another text. */
const char *mqtt_record_read(struct mqtt_session *s, slice json);
/* Reads only the lifecycle, from the response to a get. Returns the client id, which the caller frees, or
 * NULL. After NULL the response has an error, which this function may have set, unless the record is
 * malformed. */
char *mqtt_record_lifecycle(struct mqtt_js_response *answer, struct mqtt_lifecycle *lifecycle);
/* Sets the lifecycle's digests of the client's user and subscribe permissions. Returns false on allocation
 * failure. */
bool mqtt_set_session_owner_digests(const struct client *c, struct mqtt_lifecycle *lifecycle);
#define MQTT_FOREIGN_ID                                                                                    \
    "the client ID belongs to another user, whose filters this user may not subscribe to (choose another " \
    "ID, "                                                                                                 \
    "or run `midge mqtt rm`)"
/* Returns MQTT_FOREIGN_ID if the client may not take this record's session, and otherwise NULL. Any other
 * text means that the record could not be checked. */
const char *mqtt_why_takeover_is_refused(const struct client *c, slice json);
/* Returns the best estimate of when a session lost its connection, given that its server no longer has it
 * open. */
int64_t mqtt_disconnect_time(const struct mqtt_lifecycle *lifecycle, const struct mqtt_host *h, int64_t now);

/* ---- the link to the queues: link.c. Any loop, unless one is named. ---- */

#define MQTT_LINK_LOOKUP                                              \
    ((struct mqtt_request){.kind = "SL",                              \
                           .retry_timeout = MQTT_SHORT_RETRY_TIMEOUT, \
                           .subject = SLICE_LIT("$JS.API.STREAM.INFO." QUEUES_STREAM)})

/* [loop of `r`] Subscribes to the inbox on which the session queues deliver to this server, unless that is
 * done. Returns false if a subject is invalid. */
bool mqtt_link_open(struct mqtt_account *a, struct epoch_reader *r);
/* Records the address of the queues from the stream info that MQTT_LINK_LOOKUP has requested. Returns false
 * if the request has failed. */
bool mqtt_link_learn(struct mqtt_account *a, const struct mqtt_js_response *info);
/* Writes the subject of a request and returns it. It is empty if no address is known. */
slice mqtt_link_subject(const struct mqtt_account *a, const char *verb, char out[MQTT_NAME]);
/* [loop] Prepares an `open` request, and returns the verb to send `body` with. That is "part" if the request
 * is too large for a leaf connection: the function then sends all parts but the last, and leaves that in
 * `body`. */
const char *mqtt_link_split_open_request(struct mqtt_account *a, struct net_loop *l, struct byte_buf *body);
/* [loop] Sends an ack, which may be lost. */
void mqtt_link_ack(struct mqtt_account *a, struct net_loop *l, const struct queue_ack *ack);
/* Notes the link id under which a session has opened its queue. */
void mqtt_link_opened(struct mqtt_account *a, uint64_t id);
/* Returns a ping, whose subject is written to `subject`. */
struct mqtt_request mqtt_link_ping(const struct mqtt_account *a, char subject[MQTT_NAME]);
/* [first loop] Pings the leader, and looks for an address if there is none. Call it every two seconds. */
void mqtt_link_tick(struct mqtt_account *a, struct net_loop *l);

/* restore.c: [loop] Starts to create missing queues from their records, if the reply to a ping comes from a
 * new leader that may lack some. Returns whether it did; `done`, unless NULL, then runs at the end. The
 * next ping repeats a pass that has failed. */
bool mqtt_restore_queues(struct mqtt_account *a, struct net_loop *l, const struct mqtt_js_response *pong,
                         void (*done)(struct mqtt_account *));

/* ---- session takeover between servers: takeover.c ---- */

/* [loop of `r`] Subscribes to the PubAcks of the session records that other servers save, which reveal that
 * they have taken over a session. Returns false if a subject is invalid. */
bool mqtt_takeover_open(struct mqtt_account *a, struct epoch_reader *r);
/* [loop] Serves a handover request or liveness probe of another server. Returns false if `m` is neither. */
bool mqtt_take_peer_request(struct mqtt_account *a, struct net_loop *l, const struct message *m);

/* ---- SUBSCRIBE and UNSUBSCRIBE: subscribe.c, wait.c ---- */

/* Handles SUBSCRIBE. It joins the session's batch. */
void mqtt_on_subscribe(struct client *c, const struct codec_mqtt_filters *p);
/* Records whether the connection's SUBSCRIBE is creating consumers, and updates the account's count of such
 * connections. */
void mqtt_set_subscribing(struct client *c, bool subscribing);
/* Returns true, with the connection parked briefly, if the PUBLISH must be read again later because a
 * matching SUBSCRIBE on this server is still creating its consumers. */
bool mqtt_wait_for_subscribers(struct client *c, const struct codec_mqtt_publish *p);
/* Like mqtt_wait_for_subscribers, for a PUBLISH of QoS 0 that could overtake the client's stored messages. */
bool mqtt_wait_for_stored(struct client *c, const struct codec_mqtt_publish *p);
/* Ends the wait of mqtt_wait_for_stored permanently, and handles the packets that it has held back. That may
 * close the connection. */
void mqtt_end_wait_for_stored(struct client *c);
/* Handles UNSUBSCRIBE. It joins the session's batch. */
void mqtt_on_unsubscribe(struct client *c, const struct codec_mqtt_filters *p);
/* Returns whether the packet that begins with this byte may be read while the session's batch of SUBSCRIBE or
 * UNSUBSCRIBE packets has not been answered. */
bool mqtt_batch_admits(const struct client *c, uint8_t first);
/* Parks the connection until its batch has been answered, if it has one. Call it after reading. */
void mqtt_batch_start(struct client *c, slice unread);

/* ---- the wills that sessions keep: stored_will.c ---- */

/* Returns a deep copy of the will with this user, or NULL on allocation failure. */
struct mqtt_will *mqtt_will_copy(const struct mqtt_will *w, slice user);
/* Returns the arguments for checking here that the will's user may publish it. They point into the will. */
struct login_record_check mqtt_make_will_login_check(const struct mqtt_account *a, const struct mqtt_will *w);
/* Asks the server that stored the session's will whether the will's user may still publish it. The next
 * mqtt_session_then callback runs once the will's `site_verdict` is known. */
void mqtt_request_will_login_check(struct mqtt_session *s);
/* [loop] Checks a will's login for another server, and returns the reply as a static text. */
slice mqtt_serve_will_login_check(const struct mqtt_account *a, slice request);
/* Returns whether a record can hold the will. Without `h`, any size counts as fitting. */
bool mqtt_will_is_storable(const struct mqtt_host *h, const struct mqtt_will *w);
/* Frees a will. NULL is allowed. */
void mqtt_will_free(struct mqtt_will *w);

#endif
