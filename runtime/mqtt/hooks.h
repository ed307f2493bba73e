/* hooks.h: the one table through which delivery, leaf connections and JetStream reach MQTT.
 *
 * Each part of the table is implemented in the directory of runtime/mqtt/ with the same name. The table is
 * constant and complete, also on a server without an MQTT listener, which still passes MQTT's messages on.
 * The inline checks at the end keep most calls off the path of a plain message.
 *
 * A hook runs on the thread that owns its first argument, online, unless it is marked [any]. It keeps no
 * pointer to a message.
 *
 * Tests: tests/cases/mqtt/, test_mqtt_sim, test_mqtt_hubs_sim */
#ifndef MQTT_HOOKS_H
#define MQTT_HOOKS_H

#include "account/reply_prefix.h"
#include "base/table.h"
#include "store/format/seqset.h"

#include <midge/headers.h>

struct account;
struct answer;
struct byte_buf;
struct crossing;
struct delivery;
struct delivery_frame;
struct finding_sink;
struct hosted_stream;
struct incoming;
struct internal_msg;
struct js_failure;
struct leaf;
struct message;
struct origin;
struct permissions;
struct placeholder;
struct store_msg;
struct stream;
struct stream_import;
struct stream_message;
struct stream_publish;

/* ---- MQTT's state in other objects. It starts zeroed, and the hooks keep it. ---- */

enum { MQTT_NAME_HASH = 8, MQTT_BRIDGE_NAME = 2 * MQTT_NAME_HASH /* bytes */ };

/* A publisher's request for a stream's PubAck (mqtt/delivery/capture_request.h). */
struct mqtt_capture {
    slice reply; /* the subject for the stream's PubAck */
    bool is_repeat;
    bool is_beyond_leaf; /* The publisher's JetStream is beyond a leaf connection. */
    bool was_taken;      /* output: a stream of this server has got the message */
};

struct mqtt_stream {
    /* Tracks the stored copies of republished messages (mqtt/stream/republish.c). Zero on a follower. */
    struct mqtt_copies {
        bool is_loaded;  /* FACT_UNCOPIED has been read under this leader, and since the last rollback. */
        uint64_t losses; /* how often the stream had been rolled back when FACT_UNCOPIED was read */
        uint64_t from;   /* The first sequence whose copy lacks a PubAck, as in FACT_UNCOPIED; or 0. */
        struct seqset unconfirmed;
        /* A *pass* resends to $MQTT_msgs the unconfirmed messages from sequence `next` up to `through`. */
        uint64_t next, through;
        /* The number of PubAcks that must arrive before more copies are resent. If they do not arrive, the
         * resending resumes at `send_at`. */
        unsigned awaited;
        int64_t send_at, record_at;
    } copies;
    uint64_t drain_ceiling; /* The size up to which mqtt/stream/drain.c lets the stream grow; 0: not set. */
    uint64_t refusals;      /* the MQTT publishes that the stream has refused since it was opened */
};

/* The sequence number of each MQTT publisher's last write, by which a stream recognizes repeated and
 * reordered writes (mqtt/queues/numbers.h). The stream forgets idle publishers at `sweep_at`. */
struct mqtt_writers {
    struct table numbers;
    int64_t sweep_at;
};

struct mqtt_hosted {
    struct hosted_queues *queues; /* NULL unless the stream is $MQTT_msgs. */
    struct sub *copied;           /* Gets PubAcks for republished copies; NULL until the first. */
    /* Only in $MQTT_rmsgs: the recent writers of each topic, to refuse late writes
     * (mqtt/queues/retained_fence.h). */
    struct mqtt_writers fence;
    /* The MQTT publishers that have written to this stream since this server became leader (`led_since`). */
    struct mqtt_writers publishers;
    int64_t led_since;
};

/* ---- the table ---- */

enum mqtt_ingress {
    MQTT_INGRESS_TAKE,
    MQTT_INGRESS_IGNORE, /* The stream ignores this QoS 2 message, which is staged for another domain. */
    /* The stream stores the message with a header that marks its Response Topic as untrusted. */
    MQTT_INGRESS_MARK,
};

struct mqtt_hooks {
    struct {
        /* Sends a message to a peer, after adding the PubAck request in from->capture, or correcting headers
         * that wrongly announce a stored copy. Returns false if sending or an allocation fails. */
        bool (*send)(struct delivery *, struct origin *from, struct account *,
                     const struct delivery_frame *to, struct message *);
        /* Handles a peer's message whose headers say that it has a stored copy. If its reply subject is a
         * request for a PubAck, moves that request into `room` and points from->capture at it. */
        void (*receive)(struct origin *from, struct message *, struct mqtt_capture *room);
        /* Returns whether the stored messages of `from` reach `to` through a forwarding queue. If so, an
         * import must not deliver them as well. */
        bool (*is_followed)(struct delivery *, struct account *from, const struct account *to);
        /* These return whether MQTT sessions beyond an import also get a stored copy of a live message that
         * crosses it. `local` is the subject after a stream import, `unmapped` that after a service import
         * but before mappings. For a service's response, the second stores the copy if necessary. */
        bool (*copy_crosses_stream)(struct delivery *, const struct account *importer,
                                    const struct stream_import *, slice subject, slice local);
        bool (*copy_crosses_service)(struct delivery *, const struct crossing *, slice unmapped,
                                     const struct message *);
        /* [any] Returns a reply subject's encrypted last token (mqtt/delivery/sealed.h), or nothing. */
        slice (*sealed_token)(slice subject);
        /* Records a response that has no stored copy and was sent to an encrypted reply subject. `is_last`
         * says that no more responses follow. */
        void (*note_response)(struct delivery *, struct account *responder, const struct answer *,
                              slice subject, bool is_last);
    } delivery;

    struct {
        /* put_site adds a hash to the INFO or CONNECT line in `out`. An MQTT site sends the hash of its
         * server or cluster name. A server whose sessions are stored in another domain sends the hash of that
         * domain's name. take_site parses those hashes from the peer's line. */
        void (*put_site)(const struct leaf *, struct codec_out *out);
        void (*take_site)(struct leaf *, slice json);
        void (*set_domain)(struct leaf *, slice domain);
        /* [any] Returns whether the side that dialled is a leaf cluster that acts as a site. */
        bool (*has_cluster_site)(const struct leaf *);
        /* Ends MQTT's use of a closing connection. Call it before the peer's interest is dropped. */
        void (*close)(struct leaf *);

        /* The hooks from here to `divert` are only for a subject that mqtt_owns_subject accepts. */

        /* [any] Returns the subscription count to advertise to the peer, given this side's real `count`. */
        uint64_t (*interest_to_peer)(const struct leaf *, slice subject, slice queue, uint64_t count);
        /* Returns whether the peer's new subscription must be ignored. */
        bool (*refuses_interest)(struct leaf *, slice subject);
        /* Handles a change of the peer's non-queue interest. Returns false on allocation failure. */
        bool (*note_interest)(struct leaf *, slice subject, bool gained);
        /* [any] Authorizes a message and sends it to the peer, as delivery_ops.send does. */
        bool (*send)(struct delivery *, struct origin *from, struct account *,
                     const struct delivery_frame *to, struct message *);
        /* Authorizes the peer's message. Returns false if it is refused, or MQTT has consumed it. A refused
         * delivery to an MQTT session is not dropped, but replaced by a placeholder in `room`. */
        bool (*admit)(struct leaf *, struct delivery *, struct origin *from, struct message *,
                      struct placeholder *room);
        /* Returns true if this connection is a bridge and has published the hub's message itself. Otherwise
         * it offers the message to the account's relay, which may set *reply to a subject that replaces the
         * message's reply subject. The caller frees it. `sent` is the subject before the mappings. */
        bool (*divert)(struct leaf *, struct delivery *, const struct origin *from, slice sent,
                       const struct message *, char **reply);

        /* Call it after the subject mappings, for a peer's message that has a stored copy or from->capture.
         * Returns true if no stored copy exists for the mapped subject. If the message's subject is empty
         * afterwards, the caller must drop the message. */
        bool (*note_mapping)(struct leaf *, struct delivery *, struct origin *from, slice sent,
                             struct message *);
        /* Publishes a peer's message by leaf_publish. If a mapping has changed its subject, this also stores
         * a copy under the new subject. `lacks_copy` is the result of `note_mapping`. */
        void (*publish)(struct leaf *, struct delivery *, struct origin *from, slice sent, struct message *,
                        bool lacks_copy);
    } leaf;

    struct {
        /* [any] Returns whether a client's deny list forbids this subject below "$MQTT.". */
        bool (*forbids)(const struct permissions *, slice subject);
        /* [any] Narrows a purge's filter so that it matches only MQTT messages, and not the queues' state. */
        slice (*purge_filter)(slice filter);
    } queues;

    struct {
        /* Returns whether the message may be stored although a storage limit has refused it. */
        bool (*may_exceed_limit)(const struct incoming *);
        /* Returns whether the message may use the space that a full disk keeps for acks and deletions. */
        bool (*may_use_headroom)(const struct incoming *);
        /* Ends the stream's overdraft (`drain_ceiling`) if the server has room again. Call it during an
         * overdraft, after a reservation in the account's quota has succeeded. */
        void (*note_room)(struct stream *);
        /* Returns the duplicate window that $MQTT_msgs applies to this message ID. */
        int64_t (*id_window)(const struct incoming *, slice id);
        /* Counts a refused publish. Returns true if it has written an MQTT-specific error reply to `out`. */
        bool (*refuse)(struct stream *, slice reply, const struct js_failure *, struct codec_out *out);

        /* [leader] If the message will be republished with a stored copy, records that this copy may be
         * missing (FACT_UNCOPIED), so that a new leader resends it. Call it before the message is proposed or
         * stored, and for an atomic batch during admission. */
        void (*prepare_copy)(const struct incoming *);
        /* Republishes the new message to `to` once the write position `mark` is durable, with a stored copy
         * if it needs one. Returns true if $MQTT_msgs sends the PubAck in this stream's place. */
        bool (*republish)(const struct incoming *, slice to, const struct store_msg *, uint64_t last,
                          uint64_t mark);
        /* For a publish that duplicates the message `seq`, sends that message's copy to $MQTT_msgs again.
         * Returns as `republish` does. */
        bool (*republish_duplicate)(const struct incoming *, uint64_t seq);
        /* Resends the copies that have got no PubAck. Returns when to call it again, or STORE_TIME_NONE. */
        int64_t (*turn)(struct stream *, int64_t now);
        /* Before an R1 stream closes, records the first message whose copy in $MQTT_msgs has no PubAck. */
        void (*close)(struct stream *);
        void (*free)(struct stream *);
    } stream;

    struct {
        /* Call `open` when the stream has got its engine, and `close` before that engine is freed. */
        void (*open)(struct hosted_stream *);
        void (*close)(struct hosted_stream *);
        /* Adds or removes the subscriptions that only a leader has. Returns false if one has failed. */
        bool (*listen)(struct hosted_stream *, bool leads);
        /* Handles a message for a subscription of `listen`. Returns false to get it again after a turn. */
        bool (*serve)(struct hosted_stream *, const struct internal_msg *, int64_t now);
        void (*turn)(struct hosted_stream *, int64_t now);
        void (*find_problems)(const struct hosted_stream *, const struct finding_sink *);

        /* [any] Decides, on the publisher's loop, what one of MQTT's streams does with a message. */
        enum mqtt_ingress (*screen)(const struct hosted_stream *, const struct delivery *,
                                    const struct origin *from, const struct message *);
        /* [any] Appends a copy of `hdr` to `out`, with the MQTT_UNVOUCHED header added, and returns `out`. */
        slice (*mark)(slice hdr, struct byte_buf *out);
        /* Works like stream_publish, for a message with headers or for one of MQTT's own streams. It may
         * modify the struct stream_publish. */
        bool (*publish)(struct hosted_stream *, struct stream_publish *, int64_t now);
        /* Publishes a stored copy of a message that the stream republishes, if that is an MQTT message.
         * Returns whether the copy had a receiver. */
        bool (*copy_republished)(struct hosted_stream *, const struct stream_message *);

        /* Returns false if $MQTT_msgs must refuse messages, to leave storage for session records. */
        bool (*queues_admit)(struct hosted_stream *);
        /* Returns by how many bytes, at most `most`, the stream may exceed the storage limit `limit` when
         * other streams have used it up. Returns INT64_MAX if a write of `bytes` is allowed however full the
         * store is. */
        int64_t (*overdraft)(const struct hosted_stream *, int64_t bytes, int64_t limit, int64_t most);
    } node;
};

extern const struct mqtt_hooks mqtt_hooks;

/* ---- the subjects and headers that the callers must know ---- */

/* The leader of $MQTT_msgs announces itself on this subject (mqtt/delivery/forward.h). */
#define MQTT_HELLO "$MQTT.hello.to.all"
/* The two ends of a leaf connection compare retained messages below this prefix (mqtt/delivery/edge.h). */
#define MQTT_SYNC "$MQTT.sync."
/* This header says that a stored message's Response Topic (Nmqtt-Reply) may come from a publisher outside the
 * account. A service import then does not route responses to that topic. */
#define MQTT_UNVOUCHED      "Nmqtt-Unvouched"
#define MQTT_UNVOUCHED_LINE MQTT_UNVOUCHED ":1\r\n"
/* Begins the headers of an MQTT message. Its QoS follows. */
#define MQTT_COPY_HEAD SLICE_LIT("NATS/1.0\r\nNmqtt-Pub:")

static inline bool mqtt_owns_subject(slice subject)
{
    return slice_starts(reply_prefix_strip(subject), SLICE_LIT("$MQTT."));
}

/* Returns the rest of a subject after "$MQTT.msgs.", or an empty slice if it lacks that prefix. */
static inline slice mqtt_topic_of_stored_subject(slice subject)
{
    const slice prefix = SLICE_LIT("$MQTT.msgs.");
    return slice_starts(subject, prefix) ? slice_from(subject, prefix.len) : SLICE_EMPTY;
}

/* Returns whether these headers tell another server that a stored copy exists (mqtt/delivery/copy.h). */
static inline bool mqtt_copy_is_announced(slice hdr)
{
    size_t at = MQTT_COPY_HEAD.len;
    return hdr.len > at && (hdr.ptr[at] == '1' || hdr.ptr[at] == '2') && slice_starts(hdr, MQTT_COPY_HEAD);
}

/* Returns whether the reply subject is that of an MQTT publisher which waits for a stream's PubAck. All
 * subscribers see it on the `confirmed_subjects`, but it is no Response Topic. */
static inline bool mqtt_copy_is_confirmed(slice reply)
{
    return reply.len > 0 && slice_starts(reply_prefix_strip(reply), SLICE_LIT("$MQTT.JSA."));
}

/* Returns whether the reply subject is the message's MQTT 5 Response Topic, which must get no PubAck. */
static inline bool mqtt_is_response_topic(slice hdr, slice reply)
{
    slice topic;
    return slice_starts(hdr, MQTT_COPY_HEAD) &&
           codec_headers_get_unchecked(hdr, SLICE_LIT("Nmqtt-Reply"), &topic) &&
           slice_eq(reply_prefix_strip(reply), topic);
}

#endif
