/* delivery.h: routes a message from its publisher to all its receivers.
 *
 * Clients, peers (routes, gateways, leaf nodes), MQTT, streams, consumers and the server itself all
 * publish through this module. The order is: the account's mappings, the sublist match, plain subscribers,
 * one member of each queue group, then one frame for each peer. Which peers may receive a message depends
 * on its origin (peers.h; docs/spec/fabric.md, section 6).
 *
 * A subscription's flags give its kind (enum delivery_kind). A higher module implements each kind and
 * registers its operations before the first message. A local kind accepts or refuses a message at once.
 * Peers are collected first, because a connection gets one frame however many subscriptions match.
 *
 * Threads: each loop that publishes has its own struct delivery; "[loop]" means that loop, and "online"
 * that it is an online epoch reader. The epoch keeps a subscription's target alive, and the target has its
 * own short lock. When delivery_publish returns, the message is in the outbox or mailbox of every receiver
 * that accepted it, so a later PONG, +OK or 503 may rely on that.
 *
 * Limit: publishes nest (through imports) at most DELIVERY_DEPTH_MAX deep.
 *
 * Tests: test_delivery, test_imports, test_fabric_sim */
#ifndef DELIVERY_DELIVERY_H
#define DELIVERY_DELIVERY_H

#include "account/account.h"
#include "base/array.h"
#include "delivery/message.h"
#include "delivery/pacing.h"
#include "net/conn.h"
#include <midge/memory.h>

enum { DELIVERY_DEPTH_MAX = 16 };
/* Subscriptions that one connection's messages may reach before the loop serves the others; about 1 ms. */
enum { DELIVERY_OFFERS_PER_READ = 32768 };

/* The kind of receiver that a subscription's `target` points to. */
enum delivery_kind {
    DELIVERY_CLIENT,
    DELIVERY_MQTT,
    DELIVERY_MAILBOX,        /* an internal subscription: internal_sub.h */
    DELIVERY_SERVICE_IMPORT, /* a service exported by another account */
    DELIVERY_STREAM_IMPORT,  /* a subscriber in another account */
    DELIVERY_SERVICE, /* a server function that is called at once; `target` is a struct delivery_service */
    DELIVERY_ROUTE,   /* for this and DELIVERY_LEAF, `target` is a struct delivery_peer */
    DELIVERY_LEAF,
    DELIVERY_GATEWAY, /* used only in delivery_peer; gateway subscriptions have DELIVERY_ROUTE */
    DELIVERY_KINDS
};

/* Bits 1 to 3 of sub.flags hold the kind, bit 4 is for remote subscriptions, and each kind may use bits 5
 * to 7. */
#define DELIVERY_KIND_SHIFT 1
/* a route's, for a leaf node of that server; the sid begins with its cluster */
#define DELIVERY_SUB_LEAF_ORIGIN 0x10

static inline void delivery_set_kind(struct sub *s, enum delivery_kind kind)
{
    s->flags = (uint8_t)((s->flags & ~(7u << DELIVERY_KIND_SHIFT)) | ((unsigned)kind << DELIVERY_KIND_SHIFT));
}
static inline enum delivery_kind delivery_kind(const struct sub *s)
{
    return (enum delivery_kind)(s->flags >> DELIVERY_KIND_SHIFT & 7);
}

/* Returns whether the subscriber is on a leaf node of this server, or of another server in its cluster. */
static inline bool delivery_is_sub_on_leaf_node(const struct sub *s)
{
    return delivery_kind(s) == DELIVERY_LEAF ||
           (delivery_kind(s) == DELIVERY_ROUTE && (s->flags & DELIVERY_SUB_LEAF_ORIGIN) != 0);
}

/* Records the subscription's creation time. Until its interest has reached other clusters, replies to it
 * need gateway reply mapping (mapped_reply.h). */
static inline void delivery_set_created(struct sub *s, struct env *env)
{
    s->born = sub_time(env_mono_ns(env));
}

/* Where a message entered this server. */
enum delivery_from {
    FROM_CLIENT,   /* MQTT, too */
    FROM_INTERNAL, /* the server itself: services, streams, consumers */
    FROM_ROUTE,
    FROM_GATEWAY,
    FROM_LEAF,  /* a leaf connection on which this server is the hub */
    FROM_SPOKE, /* a leaf connection on which this server is the spoke */
    FROM_KINDS
};

struct client_info; /* client_info.h */

/* Identifies a publishing client. */
struct origin_client {
    uint64_t cid;
    /* [the client's loop] Describes the client, without the server's own names. The strings are valid for
     * this turn of the loop. */
    void (*tell)(const struct origin_client *c, struct client_info *out);
};

/* A hub sends a message to every server of a leaf cluster that imports or maps its subject, and chooses one
 * of them to serve the queue groups behind the import or mapping (leaf_choice.c). */
enum hub_choice { HUB_CHOICE_NONE, HUB_CHOSE_THIS, HUB_CHOSE_OTHER };

/* Whether MQTT sessions also get a stored copy of the message (mqtt/delivery/copy.h). By default they do if
 * the message comes from another server and has MQTT's header. */
enum mqtt_copy { MQTT_COPY_DEFAULT, MQTT_COPY_STORED, MQTT_COPY_NONE };

/* The publisher of a message. It must be valid during the call, and the publisher may reuse it. */
struct origin {
    enum delivery_from from;
    const void *self; /* the target of the publisher's own subscriptions; NULL: none */
    bool no_echo;     /* the publisher's own subscriptions receive nothing */
    bool patient;     /* FROM_INTERNAL: can retry, so it gets DELIVERY_NOT_NOW instead of filling an outbox */
    bool imported;    /* it came from another account through an import */
    /* `calls_api` and `unrequested` are for api_guard.h. With FROM_INTERNAL, `calls_api` marks the message as
     * the server's own request. */
    bool calls_api;
    /* The message is not a request: it is a response through an import, or another server has sent it as a
     * reply, delivery or republish. */
    bool unrequested;
    /* For peers: the origin cluster, and the queue groups that the frame names. */
    slice cluster;
    const slice *groups;
    size_t group_count;
    bool mapped; /* the frame's subject was mapped, so no server has served the new subject's groups */
    enum hub_choice choice;
    enum mqtt_copy mqtt_copy;
    struct mqtt_capture *capture; /* NULL: the publisher waits for no stream */
    /* Another cluster's response to a request of this one; it may go wherever there is interest. */
    bool answer;
    /* Another server had no queue member for the message, so only its queue groups remain to be served
     * (peers.h). */
    bool requeued;
    /* The publishing client, for imports that share client info and for latency tracking; or NULL. */
    const struct origin_client *client;
    /* If not NULL, other servers of the cluster receive the message after the interest already advertised
     * for this account, so that a receiver that acts on it at once finds those subscriptions. */
    const struct account *after;
    int64_t stall; /* output, for backpressure: ns for which to stop reading from the publisher */
};

/* A stall up to this length only paces a client to another server: the client pauses after its input has
 * been read. */
#define ORIGIN_PACING_NS 1000000 /* ns */

enum delivery_verdict {
    DELIVERY_NO,      /* closed, full or filtered; the next member of a queue group is tried */
    DELIVERY_YES,     /* accepted */
    DELIVERY_NOT_NOW, /* backpressure, only for a `patient` publisher: retry later */
};

/* A connection to another server, as the target of subscriptions. */
struct delivery_peer {
    enum delivery_kind kind;
    atomic_bool traces;   /* the peer supports message tracing, including trace-only messages */
    uint64_t number;      /* the rid, gid or lid in the log and monitoring */
    const char *name;     /* of the server; NULL or empty: not known */
    const char *id;       /* the server id, for routes and gateways, which may have no name */
    atomic_bool requeues; /* a route whose server understands requeued messages (peers.h) */
    bool spoke;           /* a leaf connection on which we are the spoke */
    bool checks_referred; /* a leaf connection whose peer accepts referrals (targets.h) */
    bool isolated;        /* a leaf connection that gets no interest or message from other leaf connections */
    slice cluster;        /* of the leaf node; may be empty */
    /* If not NULL, this struct is a proxy for that leaf connection in the account of a stream's exporter
     * (import_stream.h). */
    struct delivery_peer *behind;
    /* Gateways. */
    bool answers; /* this peer takes only mapped replies (mapped_reply.h) and finds their cluster itself */
    _Atomic int64_t distance; /* ns; the nearest cluster serves a queue group */
    /* The next fields serve the surveys that ask this peer about its subscribers' deny lists (receivers.h).
     */
    atomic_bool has_denials; /* The peer has reported a subscriber with a deny list. */
    atomic_uint forgets;     /* the FORGET notes received, each of which voids earlier replies */
    bool has_joined, was_answered;
    struct delivery_peer *next_joined, **joined_at;
};

/* Returns whether the subscriber lies beyond a leaf connection to the same cluster as `leaf`. */
static inline bool delivery_is_sub_in_leaf_cluster(const struct sub *s, const struct delivery_peer *leaf)
{
    if (!delivery_is_sub_on_leaf_node(s))
        return false;
    const struct delivery_peer *peer = (const struct delivery_peer *)s->target;
    const slice sid = sub_sid(s);
    const uint8_t *space = sid.len > 0 ? memchr(sid.ptr, ' ', sid.len) : NULL;
    const slice cluster = delivery_kind(s) == DELIVERY_LEAF ? peer->cluster
                          : space != NULL                   ? slice_first(sid, (size_t)(space - sid.ptr))
                                                            : sid;
    return peer == leaf || (cluster.len > 0 && slice_eq(cluster, leaf->cluster));
}

/* Returns the peer's name for a message trace, else its id, else an empty slice. */
static inline slice delivery_peer_name(const struct delivery_peer *p)
{
    const char *name = p->name != NULL && p->name[0] != '\0' ? p->name : p->id;
    return name == NULL ? SLICE_EMPTY : slice_str(name);
}

/* What one frame to a peer serves: plain interest, the queue groups chosen for it, or both. */
struct delivery_frame {
    struct delivery_peer *peer;
    bool plain;
    const slice *groups;
    size_t group_count;
};

struct codec_json_writer;
struct delivery;
struct catalog;
struct msg_trace;
struct permissions;
struct service_import;
struct survey;
struct targets_call;
struct targets_check;
struct targets_referral;

/* The operations of one kind. */
struct delivery_ops {
    /* [any loop] Local kinds: offers the message to `sub`. May set m->body. */
    enum delivery_verdict (*take)(struct delivery *d, struct origin *from, struct sub *sub,
                                  struct message *m);
    /* [any loop] Optional: offers a train to `sub`, and returns how many messages it took from the front. */
    size_t (*take_train)(struct delivery *d, struct origin *from, struct sub *sub,
                         struct message_train train);
    /* [any loop] Remote kinds: queues one frame. Returns false if the connection did not accept it. */
    bool (*send)(struct delivery *d, struct origin *from, struct account *a, const struct delivery_frame *to,
                 struct message *m);
    /* [any loop] Remote kinds, optional: queues messages from the front of a train for non-queue interest,
     * and returns their number. If that is 0, the caller passes the first message to `send`. */
    size_t (*send_train)(struct delivery *d, struct origin *from, struct account *a, struct delivery_peer *to,
                         struct message_train train);
    /* [any loop] Remote kinds, optional: returns whether the connection's permissions let this message pass
     * to a member of the queue group. If not, another member is chosen. */
    bool (*accepts)(struct delivery *d, const struct delivery_peer *to, slice subject, slice queue);
    /* [any loop] Remote kinds: queues a note for the peer (peer_streams.h). */
    void (*note)(struct delivery *d, struct delivery_peer *to, slice text);
    /* [any loop] Optional: reports to a survey (receivers.h) who would get a message sent to `sub`. If it is
     * NULL, a local subscription is assumed to deny nothing, and a remote one's peer is queried. */
    void (*survey)(struct delivery *d, const struct origin *from, struct account *a, const struct sub *sub,
                   slice subject, struct survey *);
    /* [any loop] Gateways: like `survey`, for a `_GR_.` reply that has come by a route or gateway. */
    void (*survey_mapped_reply)(struct delivery *d, const struct origin *from, struct account *a,
                                slice subject, struct survey *);
    /* [the peer's loop] Leaf connections: returns whether the peer that has sent the current message also
     * sends a copy of it in the exporter's account, on this subject. */
    bool (*has_imported)(const struct origin *from, const struct account *exporter, slice subject);
    /* [any loop] Leaf connections: returns whether the servers at both ends belong to one JetStream. */
    bool (*shares_jetstream)(struct delivery *d, const struct delivery_peer *to);
};

/* A server function that handles a request at once, on the publisher's loop. */
struct delivery_service {
    enum delivery_verdict (*take)(struct delivery_service *s, struct delivery *d, struct origin *from,
                                  struct message *m);
    bool traces; /* it adds its own trace events and takes trace-only messages (msg_trace_part_new) */
    /* Optional: returns whether the service accepts trains (train.h), through `take_train` or else `take`. */
    bool (*takes_trains)(struct delivery_service *s);
    void (*take_train)(struct delivery_service *s, struct delivery *d, struct origin *from,
                       struct message_train train);
};
extern const struct delivery_ops delivery_service_ops; /* The operations of DELIVERY_SERVICE. */

/* Calls delivery_collect for each gateway that receives the message without a matching subscription. */
typedef void (*delivery_gateways_fn)(void *ctx, struct delivery *d, struct account *a, slice subject);

/* A client or a leaf connection whose message is screened. */
struct delivery_publisher {
    const struct permissions *permissions; /* NULL: it has no restrictions of its own */
    bool (*allows)(void *ctx, slice subject);
    void *ctx;
    bool ignores_targets; /* hardening.check_targets is false */
    bool hides_stored;    /* The publisher has a subscribe deny list, which its gets and pulls must obey. */
};

/* DELIVERY_CAPTURE_UNKNOWN: this server does not know all streams of its cluster. */
enum delivery_capture { DELIVERY_NOT_CAPTURED, DELIVERY_CAPTURED, DELIVERY_CAPTURE_UNKNOWN };

enum { DELIVERY_FINDINGS = 4096 };

/* The state that all loops share. It is set up before they start. */
struct delivery_host {
    struct env *env;
    struct log *log; /* required once MQTT has opened an account */
    const struct delivery_ops *ops[DELIVERY_KINDS];
    /* Called for each message while `gateways_optimistic` is set, because a gateway has not advertised all
     * its interest. */
    delivery_gateways_fn gateways;
    void *gateways_ctx;
    atomic_bool gateways_optimistic;
    /* Before this monotonic time, a server that has just started may lack the gateway for a reply. 0: it has
     * them all. */
    _Atomic int64_t gateways_open_by;
    struct reply_notes *reply_map, *measured; /* mapped_reply.h, latency_remote.h */
    _Atomic uint64_t reply_map_count, measured_count;
    struct reply_notes *peer_verdicts; /* the peers' cached replies about streams (peer_streams.h) */
    _Atomic uint64_t peer_verdict_count;
    struct receivers *receivers; /* The state of deny list surveys (receivers.h). */
    atomic_bool has_denials;     /* see receivers_may_have_deny_lists */
    atomic_uint link_kinds;      /* A bit for each delivery_kind of which this server has had a connection. */
    /* Replaces the operations of DELIVERY_CLIENT for traced messages (msg_trace.h). */
    const struct delivery_ops *traced_clients;
    struct imports *imports; /* import.h */
    /* Set while this server brings streams into its cluster. It marks JetStream requests (client_info.h). */
    atomic_bool js_joining;
    /* [any loop] Sees what clients and leaf nodes publish under "$JS.", after mappings. Returns true when it
     * has published the message itself, with more headers (jetstream/api/screen.h). May be NULL. */
    bool (*screen)(struct delivery *d, struct origin *from, struct account *a, const struct message *m,
                   const struct delivery_publisher *, uint32_t *takers);
    /* [any loop] Returns false if `screen` passes every message on this subject. Set together with it. */
    bool (*needs_screen)(slice subject);
    /* [any loop] These two hooks check JetStream requests for targets.h, and are required if a user has
     * permissions. jetstream/api/request_guard.h describes them. */
    bool (*judge_request)(struct targets_check *, const struct targets_call *, const struct message *);
    enum delivery_capture (*captures)(struct delivery_host *, slice account, slice pattern);
    /* The catalog that the two hooks above use, or NULL. In a cluster, set catalog_is_current first. */
    struct catalog *_Atomic catalog;
    const atomic_bool *catalog_is_current;
    _Atomic uint64_t catalog_changes; /* is incremented when a stream gets new subjects */
    /* [any loop] Returns whether the configuration allows the account a dead letter on this subject. */
    bool (*allows_dead_letter)(struct delivery_host *, slice account, slice subject);
    /* Writes the `"server": {...}` field of the server's own messages. May be NULL. */
    void (*put_server)(void *ctx, struct codec_json_writer *w);
    void *put_server_ctx;
    struct delivery *per_loop; /* by net_loop.slot */
    unsigned count;
    /* For rehearsal.h: a count of the messages that disabled checks would refuse, and hashes of log lines. */
    _Atomic uint64_t rehearsed;
    _Atomic uint32_t findings[DELIVERY_FINDINGS];
};

/* The imports that this server has applied to the current message (fabric/leaf/leaf_imports.c). */
enum { PASSED_IMPORTS_MAX = 8 };
struct passed_imports {
    const struct service_import *services[PASSED_IMPORTS_MAX];
    size_t service_count;
    /* If a stream import was applied, its exporter and the message's subject there. Otherwise NULL. */
    const struct account *exporter;
    slice subject;
};

/* Scratch memory for one level of nested publishes. */
struct delivery_level {
    struct sublist_result result;
    struct peer_list *peers;               /* peers.h; created at the first remote subscription */
    struct codec_out subject, mapped, hdr; /* strings built by mapped.c and import_*.c */
};

/* The delivery state of one loop. All but the first fields are private. */
struct delivery {
    struct delivery_host *host;
    struct net_loop *loop; /* set when it starts */
    unsigned slot;         /* the loop's index, for counters and scratch memory */
    struct sublist_scratch *scratch;
    uint64_t rng;
    uint64_t last_number;    /* The last number given to a message (peers.h). */
    struct account *account; /* the account of the current message, for statistics; NULL: none */
    unsigned depth;          /* the number of enclosing publishes */
    size_t offers;           /* subscriptions and queue groups that were matched since delivery_begin_read */
    /* The generation of the accounts table whose imports apply to the current message. */
    uint64_t generation;
    const struct import_step *steps;       /* the imports that the message has passed */
    struct passed_imports *passed;         /* for leaf frames; NULL if the message stays on this server */
    struct codec_out local_subject;        /* The subject of a message after a stream import. */
    struct codec_out mapped_reply;         /* the mapped reply of a response to another cluster */
    const struct delivery_ops *const *ops; /* by kind: those of the host, or of `trace` */
    struct msg_trace *trace;               /* msg_trace.h; NULL: the current message is not traced */
    /* [read by any loop] This loop's traffic from and to routes, gateways and leaf nodes. */
    _Atomic uint64_t peer_in_msgs, peer_in_bytes, peer_out_msgs, peer_out_bytes;
    struct delivery_level levels[DELIVERY_DEPTH_MAX];
    const struct sub *served; /* the subscription for which a delivery_service was last called */
    uint64_t kept_from_api;   /* messages that this loop has withheld (api_guard.h) */
    bool denied_shown; /* Set when a client's deny list matches a consumer's message. The sender clears it. */
    struct pacing pacing; /* The pacing state of the connection that is being read. */
    /* The subjects in the current request that a leaf connection's peer must check (targets.h), or NULL. */
    const struct targets_referral *referral;
};

/* *h must be zeroed. Call delivery_host_free after the loops have ended. */
void delivery_host_init(struct delivery_host *h, struct env *env, unsigned loops);
void delivery_host_free(struct delivery_host *h);

/* [loop] Returns the delivery state of loop `l`. */
static inline struct delivery *delivery_on(struct delivery_host *h, const struct net_loop *l)
{
    return &h->per_loop[l->slot];
}

/* [loop] Starts the budget of the bytes that a connection is about to parse. */
static inline void delivery_begin_read(struct delivery *d)
{
    d->offers = 0;
    d->pacing.pause = 0;
}

/* [loop] Pauses the connection until the next turn if its messages have used up that budget and `unread`
 * holds more. Returns whether it did. */
static inline bool delivery_yields(const struct delivery *d, struct net_conn *c, slice unread)
{
    if (d->offers <= DELIVERY_OFFERS_PER_READ || unread.len <= 0)
        return false;
    net_conn_pause(c, c->loop->now);
    return true;
}

/* Returns whether a message on `subject` must be passed to host->screen. */
static inline bool delivery_screens(const struct delivery *d, slice subject)
{
    return subject.len > 0 && subject.ptr[0] == '$' && d->host->screen != NULL;
}

/* [loop, online] Publishes `m` in account `a` and returns the number of receivers that accepted it; a peer
 * counts as one. The caller has already applied mappings (delivery_map), checked permissions and called
 * message_sizes, and keeps `m`. */
uint32_t delivery_publish(struct delivery *d, struct origin *from, struct account *a, struct message *m);
/* [loop, online] Like delivery_publish, from inside a `take`. Returns 0 at DELIVERY_DEPTH_MAX, which no
 * sensible configuration reaches. */
uint32_t delivery_publish_inside(struct delivery *d, struct origin *from, struct account *a,
                                 struct message *m);

/* [loop, online] delivery_publish in two steps, for a publisher whose messages may have no receiver.
 * delivery_has_interest matches the subject and returns whether there may be one. If so,
 * delivery_publish_matched must follow at once, and returns their number. `share` is the account's, under
 * which the subject was mapped. */
bool delivery_has_interest(struct delivery *d, const struct origin *from, struct account *a,
                           const struct share *share, slice subject);
uint32_t delivery_publish_matched(struct delivery *d, struct origin *from, struct account *a,
                                  struct message *m);

/* [loop, online] Offers the message to one local subscription that was matched in this turn, such as that
 * of a push consumer's deliver subject. */
static inline enum delivery_verdict delivery_take(struct delivery *d, struct origin *from, struct sub *sub,
                                                  struct message *m)
{
    return d->ops[delivery_kind(sub)]->take(d, from, sub, m);
}

/* [loop, online] Returns the account's subscriptions that match `subject`. The result is valid until the next
 * match or publish at this nesting depth. */
const struct sublist_result *delivery_match(struct delivery *d, struct account *a, slice subject);
/* [loop, online] Like delivery_match, but keeps the sublist result of the current message valid. It returns
 * an empty result at DELIVERY_DEPTH_MAX. */
const struct sublist_result *delivery_match_while_delivering(struct delivery *d, struct account *a,
                                                             slice subject);

/* [loop] Returns whether a message may go to another server although no subscription of that server matches.
 */
bool delivery_may_leave_unmatched(const struct delivery *d, const struct origin *from, slice subject);
/* Returns what one message to these subscriptions counts toward DELIVERY_OFFERS_PER_READ. */
uint32_t delivery_cost(const struct sublist_result *);

/* [loop, online] Sends the message to this peer only, regardless of its interest. Returns whether the peer
 * accepted it. */
bool delivery_send(struct delivery *d, struct origin *from, struct account *a, struct delivery_peer *to,
                   struct message *m);

/* [inside delivery_gateways_fn] Adds a peer to the receivers of the current message. */
void delivery_collect(struct delivery *d, struct delivery_peer *to);

/* [loop] Returns a pseudo-random number from the loop's generator, which is not cryptographic. */
uint32_t delivery_random(struct delivery *d);
static inline uint64_t delivery_random64(struct delivery *d)
{
    uint64_t high = delivery_random(d);
    return high << 32 | delivery_random(d);
}

/* ---- mappings: mapped.c ---- */

/* [loop] Returns `subject` as the mappings of `share` (may be NULL) transform it, or an empty slice if the
 * message is dropped. The result is valid until the next publish at that depth. */
slice delivery_mapped(struct delivery *d, const struct share *share, slice subject, unsigned depth);

/* [loop, online] Returns the mapped subject for a client or leaf node that publishes. Call it before the
 * permission check, which applies to the mapped subject. */
static inline slice delivery_map_subject(struct delivery *d, const struct share *share, slice subject)
{
    return share != NULL && share->mappings != NULL ? delivery_mapped(d, share, subject, d->depth) : subject;
}
/* [loop, online] Maps m->subject with the account's current mappings and sets m->share. */
static inline void delivery_map(struct delivery *d, struct account *a, struct message *m)
{
    m->share = account_share(a);
    m->subject = delivery_map_subject(d, m->share, m->subject);
}

#endif
