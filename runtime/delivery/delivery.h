/* delivery.h: one way through the server, for a message from whoever publishes to everybody who gets it.
 *
 * Clients, peers, MQTT, streams, consumers and the server itself publish by delivery_publish and by nothing
 * else. In order: the account's mappings, the match, plain subscribers, one member of each queue group, then
 * one frame for each route, leaf connection and gateway.
 *
 * Who may get it depends on where it came from (docs/spec/fabric.md, section 6): peers.h has the table.
 *
 * A subscription says by its flags what stands behind it (enum delivery_kind). Each kind is served by a
 * module above this one, which registers its functions before the first message. A local kind answers one
 * question, at once: do you take this message? Remote ones are collected first, since a connection gets one
 * frame however many subscriptions match.
 *
 * Threads. Each loop that publishes has a `struct delivery` of its own. The target of a subscription is
 * reached under its own short lock and kept alive by the epoch that the loop is in. When delivery_publish
 * returns, the message lies in the outbox or mailbox of everybody who took it: who is told of that (PONG,
 * +OK, 503) may rely on it.
 *
 * Limits. DELIVERY_DEPTH_MAX: publishing inside a delivery (imports). */
#ifndef DELIVERY_DELIVERY_H
#define DELIVERY_DELIVERY_H

#include "account/account.h"
#include "delivery/message.h"
#include "net/loop.h"
#include <midge/memory.h>

enum { DELIVERY_DEPTH_MAX = 16 };

/* What stands behind a subscription. */
enum delivery_kind {
    DELIVERY_CLIENT,
    DELIVERY_MQTT,
    DELIVERY_MAILBOX,        /* a thread of this server: letters.h */
    DELIVERY_SERVICE_IMPORT, /* another account answers */
    DELIVERY_STREAM_IMPORT,  /* a subscriber in another account */
    DELIVERY_SERVICE, /* a function of this server, called at once: `target` is a struct delivery_service */
    DELIVERY_ROUTE,   /* the last two: `target` is a struct delivery_peer */
    DELIVERY_LEAF,
    DELIVERY_GATEWAY, /* of peers alone: their subscriptions say DELIVERY_ROUTE */
    DELIVERY_KINDS
};

/* The kind stands in bits 1 to 3 of sub.flags; bit 4 is of remote subscriptions, bits 5 to 7 are the kind's
 * own. */
#define DELIVERY_KIND_SHIFT 1
#define DELIVERY_SUB_LEAF_ORIGIN                                                       \
    0x10 /* a route's, for a leaf node of that server; the sid begins with its cluster \
          */

static inline void delivery_set_kind(struct sub *s, enum delivery_kind kind)
{
    s->flags = (uint8_t)((s->flags & ~(7u << DELIVERY_KIND_SHIFT)) | ((unsigned)kind << DELIVERY_KIND_SHIFT));
}
static inline enum delivery_kind delivery_kind(const struct sub *s)
{
    return (enum delivery_kind)(s->flags >> DELIVERY_KIND_SHIFT & 7);
}

/* From now on other clusters hear of it; until they have, answers must know their way (way_back.h). */
static inline void delivery_set_born(struct sub *s, struct env *env)
{
    s->born = sub_time(env_mono_ns(env));
}

/* Where a message entered this server. */
enum delivery_from {
    FROM_CLIENT,   /* MQTT, too */
    FROM_INTERNAL, /* the server itself: services, streams, consumers */
    FROM_ROUTE,
    FROM_GATEWAY,
    FROM_LEAF,  /* a connection on which we are the hub */
    FROM_SPOKE, /* ... or the spoke */
    FROM_KINDS
};

struct client_info; /* client_info.h */

/* A client as a publisher, for those who ask who it is. */
struct origin_client {
    uint64_t cid;
    /* [the client's loop] What is known of it, but for the server's own names. Good for this turn. */
    void (*tell)(const struct origin_client *c, struct client_info *out);
};

/* Who publishes. Lives during the call; a publisher may keep one and use it again. */
struct origin {
    enum delivery_from from;
    const void *self; /* the target that its own subscriptions have; NULL: it has none */
    bool no_echo;     /* those get nothing */
    bool patient;     /* can try again: DELIVERY_NOT_NOW instead of filling an outbox (FROM_INTERNAL) */
    bool imported;    /* it came from another account through an import */
    /* Of peers: the origin cluster, and the queue groups that the frame serves. */
    slice cluster;
    const slice *groups;
    size_t group_count;
    bool mapped; /* the frame was about another subject: nobody has served the groups of this one */
    bool answer; /* to a request of this cluster, from another one: it may go wherever it is wanted */
    bool
        requeued; /* another server had no member for it: only its queue groups are left to serve (peers.h) */
    /* A client that may be asked who it is (imports that share, latency), or NULL. */
    const struct origin_client *client;
    /* Or NULL: other servers of the cluster get it behind the subscriptions of this account that they were
     * told of, so that who uses at once what the message is about finds it. */
    const struct account *after;
    int64_t stall; /* out: ns for which it should not be read, since who takes its messages is behind */
};

/* A stall up to here only keeps a client in step with another server: it rests when it has been read. */
#define ORIGIN_REST 1000000 /* ns */

enum delivery_verdict {
    DELIVERY_NO,      /* closed, full, or not for it: the next member of a group is asked */
    DELIVERY_YES,     /* it has it */
    DELIVERY_NOT_NOW, /* only to who is `patient`: its reader is behind */
};

/* A connection to another server, as the target of subscriptions. */
struct delivery_peer {
    enum delivery_kind kind;
    atomic_bool traces; /* it tells what becomes of traced messages, and delivers none that is only traced */
    uint64_t number;    /* as the log and monitoring have it: "rid", "gid", "lid" */
    const char *name;   /* of the server; NULL or empty: not known */
    const char *id;     /* routes, and gateways, whose servers say a name only when they were given one */
    atomic_bool requeues; /* a route whose server understands requeued messages (peers.h) */
    bool spoke;           /* a leaf connection on which we are the spoke */
    slice cluster;        /* of the leaf node; may be empty */
    /* It stands for this leaf connection, which hears a stream of another account: import_stream.h. NULL: it
     * is a connection itself. */
    struct delivery_peer *behind;
    /* Gateways. */
    bool answers; /* it takes what way_back.h is about, and nothing else, and finds the cluster itself */
    _Atomic int64_t distance; /* ns; the nearest cluster serves a queue group */
};

/* For who reads a trace. */
static inline slice delivery_peer_name(const struct delivery_peer *p)
{
    const char *name = p->name != NULL && p->name[0] != '\0' ? p->name : p->id;
    return name == NULL ? SLICE_EMPTY : slice_str(name);
}

/* What a collected peer gets: plain interest, members chosen in queue groups, or both. */
struct delivery_frame {
    struct delivery_peer *peer;
    bool plain;
    const slice *groups;
    size_t group_count;
};

struct codec_json_writer;
struct delivery;
struct msg_trace;
struct permissions;

/* The functions of one kind. */
struct delivery_ops {
    /* [any loop] Local kinds. m may get a body. */
    enum delivery_verdict (*take)(struct delivery *d, struct origin *from, struct sub *sub,
                                  struct message *m);
    /* [any loop] Remote kinds: false when the connection takes nothing any more. */
    bool (*send)(struct delivery *d, struct origin *from, struct account *a, const struct delivery_frame *to,
                 struct message *m);
    /* [any loop] Remote kinds, optional: returns whether the connection's permissions let this message pass
     * to a member of the queue group. If not, another member is chosen. */
    bool (*accepts)(struct delivery *d, const struct delivery_peer *to, slice subject, slice queue);
};

/* A question about its publisher that the server answers on the spot, on the publisher's loop. */
struct delivery_service {
    enum delivery_verdict (*take)(struct delivery_service *s, struct delivery *d, struct origin *from,
                                  struct message *m);
    bool traces; /* it tells traces itself, and takes messages that are only traced (msg_trace_part_new) */
};
extern const struct delivery_ops delivery_service_ops; /* of DELIVERY_SERVICE */

/* Gateways that get a message though no subscription says so: delivery_collect them. */
typedef void (*delivery_gateways_fn)(void *ctx, struct delivery *d, struct account *a, slice subject);

/* A client or a leaf connection whose message is screened. */
struct delivery_publisher {
    const struct permissions *permissions; /* NULL: it has no restrictions of its own */
    bool (*allows)(void *ctx, slice subject);
    void *ctx;
};

/* What all loops share; set up before they start. */
struct delivery_host {
    struct env *env;
    const struct delivery_ops *ops[DELIVERY_KINDS];
    /* Asked about each message while `gateways_guess` is set: the peer does not say all that it wants. */
    delivery_gateways_fn gateways;
    void *gateways_ctx;
    atomic_bool gateways_guess;
    struct reply_notes *ways_back, *measured; /* way_back.h, latency_remote.h */
    _Atomic uint64_t ways_back_count, measured_count;
    const struct delivery_ops
        *traced_clients;     /* of DELIVERY_CLIENT, for messages that are traced (msg_trace.h) */
    struct imports *imports; /* import.h */
    /* [any loop] Sees what clients and leaf nodes publish under "$JS.", after mappings. Returns true when it
     * has published the message itself, with more headers (jetstream/api/screen.h). May be NULL. */
    bool (*screen)(struct delivery *d, struct origin *from, struct account *a, const struct message *m,
                   const struct delivery_publisher *, uint32_t *takers);
    /* `"server": {...}`, for what the server tells; may be NULL. */
    void (*put_server)(void *ctx, struct codec_json_writer *w);
    void *put_server_ctx;
    struct delivery *per_loop; /* by net_loop.slot */
    unsigned count;
};

/* Memory of one publish. */
struct delivery_level {
    struct sublist_result result;
    struct peer_list *peers;               /* peers.h; made when the first remote subscription is met */
    struct codec_out subject, mapped, hdr; /* texts made for it: mapped.c, import_*.c */
};

/* One loop's. Private but for the first lines. */
struct delivery {
    struct delivery_host *host;
    struct net_loop *loop; /* set when it starts */
    unsigned slot;         /* of counters and scratches: the loop's index */
    struct sublist_scratch *scratch;
    uint64_t rng;
    struct account *account; /* whose message is being delivered, for who counts; NULL: none is */
    unsigned depth;          /* of publishes inside deliveries */
    uint64_t generation;     /* of the table of accounts whose imports count for the message in hand */
    const struct import_step *steps;       /* the imports that it has come through */
    struct codec_out local_subject;        /* of a stream import */
    struct codec_out way_back;             /* the subject of an answer to another cluster */
    const struct delivery_ops *const *ops; /* by kind: the host's, or those of: */
    struct msg_trace *trace;               /* msg_trace.h; NULL: the message in hand is not traced */
    /* [read by any loop] Messages that this loop took from, and gave to, routes, gateways and leaf nodes. */
    _Atomic uint64_t peer_in_msgs, peer_in_bytes, peer_out_msgs, peer_out_bytes;
    struct delivery_level levels[DELIVERY_DEPTH_MAX];
};

/* false when out of memory; free it in any case. */
bool delivery_host_init(struct delivery_host *h, struct env *env, unsigned loops);
void delivery_host_free(struct delivery_host *h);

/* [loop] */
static inline struct delivery *delivery_on(struct delivery_host *h, const struct net_loop *l)
{
    return &h->per_loop[l->slot];
}

static inline bool delivery_screens(const struct delivery *d, slice subject)
{
    return subject.len > 0 && subject.ptr[0] == '$' && d->host->screen != NULL;
}

/* [loop, online] Publish into an account; the number of takers (a peer counts as one). Permissions are the
 * publisher's to check, before. m->hdr_text and size_text are set. Out of memory counts as nobody. */
uint32_t delivery_publish(struct delivery *d, struct origin *from, struct account *a, struct message *m);
/* The same from inside a `take`; 0 at the depth that no sensible configuration reaches. */
uint32_t delivery_publish_inside(struct delivery *d, struct origin *from, struct account *a,
                                 struct message *m);

/* The same in two steps, for a publisher whose messages may find nobody: is there anybody to give it to? If
 * so, delivery_give must follow at once. `share`: the account's, as the subject was mapped under it. */
bool delivery_wanted(struct delivery *d, const struct origin *from, struct account *a,
                     const struct share *share, slice subject);
uint32_t delivery_give(struct delivery *d, struct origin *from, struct account *a, struct message *m);

/* [loop, online] To one subscription, found before in this turn (a push consumer's deliver subject). */
static inline enum delivery_verdict delivery_take(struct delivery *d, struct origin *from, struct sub *sub,
                                                  struct message *m)
{
    return d->ops[delivery_kind(sub)]->take(d, from, sub, m);
}

/* [loop, online] What matches in the account; empty when there is no memory to find out. Good until the next
 * match or publish of this depth. */
const struct sublist_result *delivery_match(struct delivery *d, struct account *a, slice subject);

/* [loop, online] To this peer alone, whatever it wants. */
bool delivery_send(struct delivery *d, struct origin *from, struct account *a, struct delivery_peer *to,
                   struct message *m);

/* [inside delivery_gateways_fn] The message in hand is for this one, too. */
void delivery_collect(struct delivery *d, struct delivery_peer *to);

/* A random number of the loop's. */
uint32_t delivery_random(struct delivery *d);
static inline uint64_t delivery_random64(struct delivery *d)
{
    uint64_t high = delivery_random(d);
    return high << 32 | delivery_random(d);
}

/* ---- mappings: mapped.c ---- */

/* The subject that the mappings of a share (may be NULL) make of this one; empty: the message is lost. Good
 * until the next publish of that depth. */
slice delivery_mapped(struct delivery *d, const struct share *share, slice subject, unsigned depth);

/* [loop, online] For who publishes as a client or leaf node, before permissions are asked: they are about the
 * mapped subject. */
static inline slice delivery_map_subject(struct delivery *d, const struct share *share, slice subject)
{
    return share != NULL && share->mappings != NULL ? delivery_mapped(d, share, subject, d->depth) : subject;
}
static inline void delivery_map(struct delivery *d, struct account *a, struct message *m)
{
    m->share = account_share(a);
    m->subject = delivery_map_subject(d, m->share, m->subject);
}

/* codec_out.grow for texts that are freed by free(). */
bool delivery_text_grow(struct codec_out *out, size_t need);

#endif
