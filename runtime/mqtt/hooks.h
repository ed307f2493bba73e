/* hooks.h: the one table through which delivery, leaf connections and JetStream reach MQTT.
 *
 * Each part of the table is implemented in the directory of runtime/mqtt/ with the same name. The table is
 * constant and complete, also on a server without an MQTT listener, which still passes MQTT's messages on.
 * The inline tests at the end keep most calls off the path of a plain message.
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
    /* The copies of republished messages (mqtt/stream/republish.c). All zero unless the stream leads. */
    struct mqtt_copies {
        bool is_loaded;  /* FACT_UNCOPIED has been read under this leader, and since the last rollback. */
        uint64_t losses; /* the result of stream_losses when FACT_UNCOPIED was read */
        uint64_t from;   /* The last recorded or proposed value of FACT_UNCOPIED, or 0 if there is none. */
        struct seqset unconfirmed;
        /* A *pass* sends the unconfirmed copies from `next` up to `through` again. */
        uint64_t next, through;
        /* The number of PubAcks that resending waits for. Without them it continues at `send_at`. */
        unsigned awaited;
        int64_t send_at, record_at;
    } copies;
    uint64_t drain_ceiling; /* The size up to which mqtt/stream/drain.c lets the stream grow; 0: not set. */
    uint64_t refusals;      /* The captured messages that the stream has refused since it was opened. */
};

/* The last writes of publishers (mqtt/queues/numbers.h), and when the idle ones are next forgotten. */
struct mqtt_writers {
    struct table numbers;
    int64_t sweep_at;
};

struct mqtt_hosted {
    struct hosted_queues *queues; /* NULL unless the stream is $MQTT_msgs. */
    struct sub *copied;           /* Receives the replies to the stream's copies, from the first one on. */
    /* Orders retained values; only in $MQTT_rmsgs (mqtt/queues/retained_fence.h). */
    struct mqtt_writers fence;
    /* The publishers whose messages the stream has captured in the leadership that began at `led_since`. */
    struct mqtt_writers publishers;
    int64_t led_since;
};

/* ---- the table ---- */

enum mqtt_ingress {
    MQTT_INGRESS_TAKE,
    MQTT_INGRESS_IGNORE, /* The message has QoS 2, and another domain stores it until its PUBREL. */
    /* The Response Topic may have been chosen outside this account, so the message gets MQTT_UNVOUCHED. */
    MQTT_INGRESS_MARK,
};

struct mqtt_hooks {
    struct {
        /* Does what the peer's `send` does, for a message that announces a stored copy or has from->capture.
         * Returns false on allocation failure too. */
        bool (*send)(struct delivery *, struct origin *from, struct account *,
                     const struct delivery_frame *to, struct message *);
        /* Takes another server's message that announces a stored copy. If its reply subject is a request for
         * a PubAck, that moves into `room`, to which from->capture then points. */
        void (*receive)(struct origin *from, struct message *, struct mqtt_capture *room);
        /* Returns whether the stored messages of `from` reach `to` through a forwarding queue, so that an
         * import must not carry them. */
        bool (*is_followed)(struct delivery *, struct account *from, const struct account *to);
        /* These return whether a live message still has its stored copy after an import. `local` and
         * `unmapped` are the imported subjects. The hook for services also stores a response's copy. */
        bool (*copy_crosses_stream)(struct delivery *, const struct account *importer,
                                    const struct stream_import *, slice subject, slice local);
        bool (*copy_crosses_service)(struct delivery *, const struct crossing *, slice unmapped,
                                     const struct message *);
        /* [any] Returns a reply subject's encrypted last token (mqtt/delivery/sealed.h), or nothing. */
        slice (*sealed_token)(slice subject);
        /* Records a response to an encrypted reply subject that has no stored copy. `is_last` ends the
         * series. */
        void (*note_response)(struct delivery *, struct account *responder, const struct answer *,
                              slice subject, bool is_last);
    } delivery;

    struct {
        /* put_site adds to the INFO or CONNECT line in `out` the hash of this server's site, or of the other
         * domain that stores its sessions. The next hook parses those hashes from the peer's line. */
        void (*put_site)(const struct leaf *, struct codec_out *out);
        void (*take_site)(struct leaf *, slice json);
        void (*set_domain)(struct leaf *, slice domain);
        /* [any] Returns whether the dialling side is a cluster that is a site on this connection. */
        bool (*has_cluster_site)(const struct leaf *);
        /* Ends MQTT's use of a closing connection. Call it before the peer's interest is dropped. */
        void (*close)(struct leaf *);

        /* The hooks from here to `divert` are only for a subject that mqtt_owns_subject accepts. */

        /* [any] Returns the count to advertise to the peer, where this side has `count` subscriptions. */
        uint64_t (*interest_to_peer)(const struct leaf *, slice subject, slice queue, uint64_t count);
        /* Returns whether the peer's new subscription must be ignored. */
        bool (*refuses_interest)(struct leaf *, slice subject);
        /* Handles a change of the peer's non-queue interest. Returns false on allocation failure. */
        bool (*note_interest)(struct leaf *, slice subject, bool gained);
        /* [any] Authorizes a message and sends it to the peer, as delivery_ops.send does. */
        bool (*send)(struct delivery *, struct origin *from, struct account *,
                     const struct delivery_frame *to, struct message *);
        /* Authorizes the peer's message. A refused delivery is replaced by a placeholder in `room`. Returns
         * false if the message is refused, or MQTT has consumed it. */
        bool (*admit)(struct leaf *, struct delivery *, struct origin *from, struct message *,
                      struct placeholder *room);
        /* Returns true if a bridge has taken the peer's message. Otherwise a relay may set *reply to a new
         * reply subject, which the caller frees. `sent` is the subject before the mappings. */
        bool (*divert)(struct leaf *, struct delivery *, const struct origin *from, slice sent,
                       const struct message *, char **reply);

        /* Call it after mapping a peer's message that announces a stored copy or has from->capture. Returns
         * true if the new subject has no stored copy. If that subject is empty, drop the message. */
        bool (*note_mapping)(struct leaf *, struct delivery *, struct origin *from, slice sent,
                             struct message *);
        /* Calls leaf_publish for a message with a stored copy, and makes the copy that a mapping needs. */
        void (*publish)(struct leaf *, struct delivery *, struct origin *from, slice sent, struct message *,
                        bool lacks_copy);
    } leaf;

    struct {
        /* [any] Returns whether the deny list forbids a client to use this subject below "$MQTT.". */
        bool (*forbids)(const struct permissions *, slice subject);
        /* [any] Narrows a purge's filter so that it matches only topics' messages, and no queue state. */
        slice (*purge_filter)(slice filter);
    } queues;

    struct {
        /* Returns whether the message may be stored although a storage limit has refused it. */
        bool (*may_exceed_limit)(const struct incoming *);
        /* Returns whether the message may use the space that a full disk keeps for acks and deletions. */
        bool (*may_use_headroom)(const struct incoming *);
        /* Call it after a reservation in the account's quota has succeeded, while `drain_ceiling` is set. */
        void (*note_room)(struct stream *);
        /* Returns for how long $MQTT_msgs treats a repeat of this ID as a duplicate, if it has the ID. */
        int64_t (*id_window)(const struct incoming *, slice id);
        /* Counts an error reply. Returns true if it has written the reply to `out`, in MQTT's own form. */
        bool (*refuse)(struct stream *, slice reply, const struct js_failure *, struct codec_out *out);

        /* [leader] Records that a republished copy may be missing, if the message will need one. Call it
         * before the message is proposed or stored, and for an atomic batch while that is admitted. */
        void (*prepare_copy)(const struct incoming *);
        /* Republishes the new message to `to` once `mark` is durable, with a stored copy if it needs one.
         * Returns true if $MQTT_msgs sends the PubAck in this stream's place. */
        bool (*republish)(const struct incoming *, slice to, const struct store_msg *, uint64_t last,
                          uint64_t mark);
        /* Resends the stored copy for a duplicate of the message `seq`. Returns as `republish` does. */
        bool (*republish_duplicate)(const struct incoming *, uint64_t seq);
        /* Repeats unconfirmed copies. Returns when that is due again, or STORE_TIME_NONE. */
        int64_t (*turn)(struct stream *, int64_t now);
        /* Records which copies are confirmed, before the stream is closed. */
        void (*close)(struct stream *);
        void (*free)(struct stream *);
    } stream;

    struct {
        /* Call `open` for a new engine, and `close` before the engine is freed. */
        void (*open)(struct hosted_stream *);
        void (*close)(struct hosted_stream *);
        /* Keeps the subscriptions that only a leader has. Returns false if one has failed. */
        bool (*listen)(struct hosted_stream *, bool leads);
        /* Handles a message for a subscription of `listen`. Returns false to get it again after a turn. */
        bool (*serve)(struct hosted_stream *, const struct internal_msg *, int64_t now);
        void (*turn)(struct hosted_stream *, int64_t now);
        void (*find_problems)(const struct hosted_stream *, const struct finding_sink *);

        /* [any] Decides on the publisher's loop if an internal stream takes, ignores or marks a message. */
        enum mqtt_ingress (*screen)(const struct hosted_stream *, const struct delivery *,
                                    const struct origin *from, const struct message *);
        /* [any] Appends the headers with MQTT_UNVOUCHED_LINE to `out`, and returns them. */
        slice (*mark)(slice hdr, struct byte_buf *out);
        /* Works like stream_publish, for a message with headers or a reserved stream. It may modify the
         * publish. */
        bool (*publish)(struct hosted_stream *, struct stream_publish *, int64_t now);
        /* Publishes a stored copy of a message that the stream republishes, if that is an MQTT message.
         * Returns whether the copy had a receiver. */
        bool (*copy_republished)(struct hosted_stream *, const struct stream_message *);

        /* Returns false if a stream with queues must refuse messages, to keep the rest of the store free. */
        bool (*queues_admit)(struct hosted_stream *);
        /* Returns how many bytes, up to `most`, the stream may exceed a storage limit that other streams have
         * filled. Returns INT64_MAX if the stream may grow by `bytes` regardless of that limit. */
        int64_t (*overdraft)(const struct hosted_stream *, int64_t bytes, int64_t limit, int64_t most);
    } node;
};

extern const struct mqtt_hooks mqtt_hooks;

/* ---- the subjects and headers that the callers must know ---- */

/* The leader of $MQTT_msgs announces itself on this subject (mqtt/delivery/forward.h). */
#define MQTT_HELLO "$MQTT.hello.to.all"
/* The two ends of a leaf connection compare retained messages below this prefix (mqtt/delivery/edge.h). */
#define MQTT_SYNC "$MQTT.sync."
/* Marks a stored message whose Nmqtt-Reply may have been chosen by a publisher outside the account. */
#define MQTT_UNVOUCHED      "Nmqtt-Unvouched"
#define MQTT_UNVOUCHED_LINE MQTT_UNVOUCHED ":1\r\n"
/* Begins the headers of an MQTT message. Its QoS follows. */
#define MQTT_COPY_HEAD SLICE_LIT("NATS/1.0\r\nNmqtt-Pub:")

static inline bool mqtt_owns_subject(slice subject)
{
    return slice_starts(reply_prefix_strip(subject), SLICE_LIT("$MQTT."));
}

/* Returns the topic's subject if this is the subject of a stored message, and otherwise an empty slice. */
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

/* Returns whether the reply subject is an MQTT 5 Response Topic, which is for the responder alone. */
static inline bool mqtt_is_response_topic(slice hdr, slice reply)
{
    slice topic;
    return slice_starts(hdr, MQTT_COPY_HEAD) &&
           codec_headers_get_unchecked(hdr, SLICE_LIT("Nmqtt-Reply"), &topic) &&
           slice_eq(reply_prefix_strip(reply), topic);
}

#endif
