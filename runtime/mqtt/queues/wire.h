/* wire.h: the messages between MQTT sessions and their queues (queues.h), and a queue's stored entry. The
 * functions are pure.
 *
 * A request goes to "<address>.<verb>". The address is `state.midge_queues.address` in the stream's info.
 *
 *   verb    body               reply, in JSON
 *   open    struct queue_spec  ticket, link, did_create, positions (in the order of the filters),
 *                              newest (the last message that waits, or 0), and
 *                              delivered.stream_seq, the newest message that the client may have got
 *   follow  struct queue_spec  as open, for a forwarding queue, which only `may_create` creates;
 *                              key, for an account (mqtt/delivery/sealed.h)
 *   ack     struct queue_ack   none, but a follower gets an error if its ticket, which is `seq`, is unknown
 *   delete  name [uv fence]    success
 *   sweep   name, uv fence     as delete, but a queue with a connected session stays
 *   info    name               num_pending, bytes, dropped; at_most, if expired messages may be counted
 *   unexpired  a consumer      num_pending, without expired messages; an error if they cannot be counted
 *   ping    inbox              link, store; incomplete and seq, the stream's end, if queues may be missing;
 *                              captors, if user streams of the account may listen on topics
 *   whole   uv link, inbox     success; reports that every record has its queue again (session/restore.c)
 *   flush   nothing            success, after the messages that were published before it have been sent
 *   uncaptured  subject        success, but no reply at all if a stream captures the subject and replies
 *   id      [a message ID]     duplicate, if the stream has stored it; newest, the stream's end; and seq,
 *                              up to which the IDs will soon be forgotten (mqtt/upkeep/releases.c)
 *   part    struct queue_part  as open, after the last part of an `open` that exceeds max_payload
 *
 * Errors have the form of the JetStream API. A delivery goes to the inbox like that of a push consumer, with
 * the reply subject $JS.ACK.<stream>.<name>.<ticket>.<sequence>.<number>.<time>.<the newest sequence>.
 * Only a forwarding queue names the message's time. Numbers count from 1 for each ticket.
 * A *probe* has sequence 0 and the number of the last delivery.
 * A message without a reply subject says that its sender no longer leads.
 *
 * A *forwarding queue* serves a *follower*, which is the stream of another domain or account. Its session is
 * QUEUE_FOLLOWER, its label begins with the follower's target (mqtt/delivery/forward.h), and its name is the
 * hash of that label. A forwarded message has the header QUEUES_VIA: a digit that counts its hops, and then
 * the domains or accounts that it has passed. If the reply subject of `follow` leads over a bridge
 * (mqtt/delivery/bridge.h), the deliveries take that bridge too.
 *
 * The reply subject of a write to the stream may carry a struct queue_order, in its last token but one. */
#ifndef MQTT_QUEUES_WIRE_H
#define MQTT_QUEUES_WIRE_H

#include "store/format/bytes.h"

#define QUEUES_STREAM  "$MQTT_msgs"
#define QUEUES_ADDRESS "$MQTT.queues." /* The hash of the domain or site follows. */
#define QUEUES_INBOX   "$MQTT.sub."    /* A token follows this prefix. */
#define QUEUES_TOPICS  "$MQTT.msgs."   /* The subject of a topic follows this prefix. */
#define QUEUES_ENTRIES "$MQTT.queue."  /* A queue's name follows this prefix. */
/* A *pin* is a filter whose subject is this prefix and a sequence, so it matches no topic. It keeps the
 * message with that sequence in the stream, but the queue neither counts nor sends that message. Release
 * 0.6.0 stores a pin, but does not keep its message. */
#define QUEUES_PIN    "$MQTT."
#define QUEUES_GROUPS "$MQTT_share_" /* The prefix of the name of a shared subscription's consumer. */
#define QUEUES_VIA    "Nmqtt-Via"

enum {
    QUEUE_FOLLOWER = 1,
    /* The most bytes of a queue's read permissions. Longer ones would slow every delivery and every save. */
    QUEUE_RULES_MAX = 4 << 20,
    /* Release 0.6.0 reads at most this many bytes of read permissions from a queue_spec. Longer ones are
     * appended as filters, which match nothing in that release. */
    QUEUE_SHORT_RULES_MAX = 65536,
    /* The length of a queue's name, which is the hash of the client ID in letters and digits. */
    QUEUE_NAME = 8,
    QUEUE_LABEL_MAX = 200, /* bytes of the client id that the log shows */
    QUEUE_INBOX_MAX = 64,
    QUEUE_ORDER_TEXT = 33,
    QUEUE_BAD_REQUEST = 10003,
    QUEUE_UNAVAILABLE = 10008, /* error: the request may succeed later */
    QUEUE_MISSING = 10014,     /* error: there is no such queue */
    QUEUE_FENCED = 10071,      /* error: the queue has seen a higher fence, which is `seq` of the reply */
};

/* How much a session accepts under one ticket, counted from its first delivery. Bytes are those of headers
 * and payloads, and the last message may exceed them. */
struct queue_credit {
    uint64_t messages, bytes;
};

struct queue_filter_spec {
    slice subject;     /* without QUEUES_TOPICS */
    bool parent;       /* The filter stands for the parent level of an MQTT filter that ends in "#". */
    bool paused;       /* The filter keeps its messages and delivers none. */
    bool has_position; /* `position` is valid. Without it, a new filter starts at the stream's end. */
    bool resumes;      /* `position` applies only if the whole queue was lost. */
    bool restricted;   /* The filter holds only the messages that the queue's rules admit. */
    /* If other filters are removed, this one moves back to the lowest position of those that overlap it. */
    bool inherits;
    uint64_t position;
};

/* The body of `open`, and of a stored entry. */
struct queue_spec {
    slice name, label;
    uint64_t session; /* A number that distinguishes successive sessions of one client ID. */
    /* The stream sequence of the session's record. A queue that has seen a higher fence refuses the request
     * with QUEUE_FENCED. */
    uint64_t fence;
    uint64_t dropped; /* The number of dropped messages. Only a stored entry has it. */
    bool may_create;
    slice inbox; /* The subject to which the queue delivers, or empty if nothing is to be delivered. */
    struct queue_credit credit;
    slice rules; /* The read permissions of the session's user (account/read_rules.h). */
    /* queue_spec_read sets these. */
    slice filters;
    size_t filter_count;
};

struct queue_part {
    uint64_t request; /* A random ID that all parts of the request have. */
    uint64_t offset, total;
    slice bytes;
};

struct queue_ack {
    slice name;
    /* The ticket from the reply to `open`, which identifies the deliveries that are acknowledged. */
    uint64_t ticket;
    uint64_t floor; /* the session needs no delivered message up to this sequence any more */
    struct queue_credit credit;
    /* The session stops receiving from the queue. */
    bool leaves;
    /* For a session that leaves, the first sequence that its client has not received, or 0 if that is
     * unknown. Earlier releases neither send nor read this field. */
    uint64_t unsent_from;
};

/* The position of a write among the writes of its publisher (see publishers.c). */
struct queue_order {
    /* Identifies the stream whose reply counts. It is the `store` value in that stream's info and in its
     * replies to pings. */
    uint32_t store;
    uint64_t publisher; /* A random ID of the publisher. */
    uint32_t number;    /* counts the publisher's messages, and wraps around */
    bool is_first;      /* All earlier writes of the publisher have been confirmed. */
    bool was_refused;   /* An earlier attempt to write this message got an error reply. */
};
#define QUEUE_OUT_OF_ORDER "an earlier message of the publisher is missing"
#define QUEUE_LATE_VALUE   "a later connection of the client has written the topic" /* see retained_fence.h */

/* Writes the token for a reply subject, and returns it. */
slice queue_order_write(const struct queue_order *, uint8_t out[QUEUE_ORDER_TEXT]);
/* Returns false if the reply subject has no such token. */
bool queue_order_read(slice reply, struct queue_order *);
/* These two functions take a reply subject that has an order token. queue_order_mark_relayed appends it to
 * `out` with a mark which tells the stream `store` that a relay writes the message. Replies still reach the
 * publisher. queue_order_is_relayed checks for that mark. */
void queue_order_mark_relayed(slice reply, uint32_t store, struct byte_buf *out);
bool queue_order_is_relayed(slice reply, uint32_t store);

/* To write a spec, call queue_spec_write once, then queue_filter_write for each filter, and last
 * queue_spec_put_long_permissions. */
void queue_spec_write(struct byte_buf *, const struct queue_spec *);
void queue_filter_write(struct byte_buf *, const struct queue_filter_spec *);
void queue_spec_put_long_permissions(struct byte_buf *, const struct queue_spec *);
void queue_write_request_part(struct byte_buf *, const struct queue_part *);
void queue_ack_write(struct byte_buf *, const struct queue_ack *);

/* These return false if the bytes are malformed. The results point into the bytes. */
bool queue_spec_read(slice bytes, struct queue_spec *);
/* Extracts oversized read permissions from the filters of a parsed spec into `room`, which the caller frees.
 * Returns false if they are malformed, or if room->failed is set. */
bool queue_spec_extract_long_permissions(struct queue_spec *, struct byte_buf *room);
bool queue_request_part_read(slice bytes, struct queue_part *);
bool queue_ack_read(slice bytes, struct queue_ack *);
/* Takes the next of `filters`. Returns false at their end. */
bool queue_filter_next(struct byte_reader *, struct queue_filter_spec *);

bool queue_name_is_valid(slice name);
bool queue_inbox_is_valid(slice inbox);

/* These apply a deny list to a "$MQTT." subject, and keep a purge from removing the queues' own entries. */
struct permissions;
bool queues_is_subject_denied(const struct permissions *, slice subject);
slice queues_limit_purge_to_topics(slice filter);

#endif
