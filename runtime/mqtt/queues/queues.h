/* queues.h: the queues of an account's MQTT sessions, as positions in the stream $MQTT_msgs.
 *
 * A queue is a set of filters, each with a position. It holds the stream's messages that match a filter and
 * come after its position. Its only stored state is its *entry*, a message in the same stream, so it has no
 * file and no Raft group. The stream's leader reads the entries, keeps the messages from interest retention,
 * sends them to the connected sessions, and enforces the limits. docs/internals/mqtt.md has the design, and
 * wire.h the requests.
 *
 * This is an engine without I/O. Owner thread: the stream's. `now` is the monotonic clock in ns. After an
 * allocation failure or a lost write the engine reads its state from the stream again.
 *
 * Tests: test_mqtt_backlogs, test_mqtt_quotas, test_mqtt_sim */
#ifndef MQTT_QUEUES_QUEUES_H
#define MQTT_QUEUES_QUEUES_H

#include "jetstream/stream/stream.h"

struct queues;

enum { QUEUES_REPLY_KEY = 32 /* bytes */ };

/* The limits on a queue's unsent messages. 0 means no limit. */
struct queue_limits {
    uint64_t messages, bytes;
    bool give_way; /* In a nearly full store, the queues of offline and slow sessions drop messages. */
};

/* The storage limit that is closest to being reached, and the bytes that one replica may still add. A `limit`
 * of 0 means that there is none. */
struct queues_room {
    uint64_t limit, free;
    bool is_disk; /* the disk is the limit, and gets the space of removed messages back only later */
};

/* A server's storage limit, and what its other streams leave of that. Limit 0: nothing is known. */
struct queues_share {
    uint64_t limit, usable;
};

/* All functions are required. */
struct queues_sink {
    void *ctx;
    void (*reply)(void *ctx, slice to, slice data);
    /* Sends a delivery. Returns false, and sends nothing, if the connection to the inbox is congested. */
    bool (*deliver)(void *ctx, slice inbox, const struct stream_message *);
    struct queues_room (*room)(void *ctx);
    /* Returns the smallest storage quota for this stream among the servers of its replicas. */
    struct queues_share (*smallest_share)(void *ctx);
    /* Returns whether all servers of the JetStream domain know queues. */
    bool (*is_supported)(void *ctx);
    /* Returns whether the stream's replicas and all online servers support forwarding queues. */
    bool (*may_forward)(void *ctx);
    /* Returns the name of a running server that has announced no support, valid in this turn; or an empty
     * one. */
    slice (*older_server)(void *ctx);
    /* Reports the subject of a queue's new filter, including the prefix QUEUES_TOPICS. */
    void (*wants)(void *ctx, slice subject);
    /* Counts one message that a queue has dropped. */
    void (*dropped)(void *ctx);
    void (*warn)(void *ctx, const char *line);
    /* Returns whether a stream of the account listens on the subject, or on any MQTT topic if it is empty. */
    bool (*captures)(void *ctx, slice subject);
    /* Writes the key with which the account `target` encrypts reply subjects. Returns false on failure. */
    bool (*reply_key)(void *ctx, slice target, uint8_t key[QUEUES_REPLY_KEY]);
};

/* Creates the engine and registers it as the retention hook (struct stream_holder) of a stream that is not
 * open yet. `domain` is borrowed, `address_hash` follows QUEUES_ADDRESS, `store` is the ID by which
 * publishers' writes name this stream (struct queue_order), and `seed` is random. */
struct queues *queues_new(struct stream *, slice domain, const char address_hash[8], uint32_t store,
                          uint64_t seed, const struct queues_sink *);
/* Frees the engine before its stream. Waiting requests get no reply. */
void queues_free(struct queues *);

/* Returns the subject under which the leader takes requests, without the verb. */
const char *queues_address(const struct queues *);
/* Serves a request on the leader. Returns false while the entries are being read; the caller then offers it
 * again after a turn. A turn must follow in any case. */
bool queues_request(struct queues *, const struct stream_message *, int64_t now);
/* Passes a message to stream_publish, unless it is out of its publisher's order, is a repeat, or has to wait
 * for room. Returns false if the caller must offer it again after a turn. */
bool queues_publish(struct queues *, const struct stream_publish *, int64_t now);
/* Calls the sink's `wants` for every filter. Returns false if the entries have not been read. */
bool queues_report_filters(const struct queues *);
/* Takes a bounded step. Call it after each turn of a stream that is ready. Returns when the next turn is due:
 * STREAM_NOW, a time, or STORE_TIME_NONE. */
int64_t queues_turn(struct queues *, bool leads, struct queue_limits, int64_t now);
/* Returns false if the stream must refuse messages, to leave the rest of the store to session records. */
bool queues_admit(const struct queues *);
/* Returns true if publishers may soon be refused: the stream exceeds the store's free space, and queues may
 * not drop messages to make room (`give_way`). It then appends the largest queues' names and sizes. */
bool queues_list_largest_if_space_is_low(const struct queues *, struct codec_out *);

/* ---- forwarding ---- */

/* Returns a number that changes whenever a write may have been lost, or 0 while the queues are not served. */
uint64_t queues_term(const struct queues *);
/* Returns whether a forwarding queue has been added or deleted since the last call. */
bool queues_followers_have_changed(struct queues *);
/* Calls `fn` for each forwarding queue. `target` identifies the domain or account that reads the queue.
 * `own_reply` is a dummy reply subject that carries the store ID of this $MQTT_msgs (struct queue_order), for
 * mqtt_marker_subject. */
void queues_for_each_forwarding_queue(const struct queues *,
                                      void (*fn)(void *ctx, slice target, slice own_reply), void *ctx);
bool queues_have_forwarding_queue(struct queues *, slice name);
/* Deletes the empty forwarding queues to other accounts. Returns whether any such queues are left. */
bool queues_delete_empty_account_queues(struct queues *, int64_t now);

enum queues_verdict {
    QUEUES_STORED, /* The message is stored, or proposed. */
    QUEUES_KNOWN,  /* The message is a duplicate by its ID. */
    QUEUES_LATER,  /* Offer the message again after a turn. */
    QUEUES_NO_ROOM,
    QUEUES_NEVER,
};
/* Stores a message from a forwarding queue. For QUEUES_NO_ROOM and QUEUES_NEVER, `why` has the reason. */
enum queues_verdict queues_store_forwarded(struct queues *, const struct stream_message *,
                                           struct js_failure *why, int64_t now);

/* Returns whether this is a name that a session gives its consumers: its hash, "_" and 22 characters. */
bool queues_is_session_consumer(slice consumer);

#endif
