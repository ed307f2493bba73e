/* link.h: one connection to another server: what routes, gateways and leaf nodes share. Private to this
 * folder.
 *
 * A link reads lines and messages, answers PINGs, closes on nonsense and on silence, and tells its kind what
 * was said. The kind adds its handshake, its interest and its rules: route.h, leaf.h.
 *
 * A link belongs to the loop of its connection; others write into its outbox. Facts: docs/spec/fabric.md 1.
 */
#ifndef FABRIC_LINK_H
#define FABRIC_LINK_H

#include "account/accounts.h"
#include "base/log.h"
#include "delivery/delivery.h"
#include "fabric/compression.h"
#include "fabric/dial.h"
#include "net/addr.h"
#include "net/conn.h"
#include "net/tls.h"
#include <midge/fabric.h>

enum { LINK_TRACES = 3 }; /* the version of the protocol of servers that trace messages; it is ours */

struct link;

/* How the connections of one kind are watched. Immutable: a reload replaces it as a whole. */
struct link_watch {
    struct epoch_node dead;                /* first */
    int64_t ping_interval, write_deadline; /* ns */
    uint32_t ping_max;                     /* PINGs without an answer */
    bool late_closes; /* a write behind its deadline; else it goes on while some of it goes */
    size_t pin_count;
    slice pins[]; /* one of these the peer's key must be, if there are any; the texts follow */
};

/* What the configuration says of one kind of peer. Lives as long as its links. */
struct link_terms {
    struct env *env;
    struct log *log;
    struct net_loops *loops;
    struct delivery_host *delivery;
    const struct accounts_ref *accounts;
    const _Atomic uint32_t *dial_reports;      /* two: dial.h */
    const _Atomic(struct link_watch *) *watch; /* the present one; never NULL */
    int64_t auth_timeout;                      /* ns */
    int32_t max_payload;                       /* bytes of a message; 0 or less: no limit */
    struct compression compression;            /* all zero: this kind of peer knows of none */
    struct net_tls_context *tls;               /* NULL: none */
    slice tls_name; /* of a server that is called by its address; empty: that address */
};

/* Who may come in as a route, or from another cluster. */
struct peer_login {
    slice user, password; /* plain or bcrypt; no user: anybody may come */
    bool check_hosts;     /* instead: whose certificate names one of `hosts` */
    bool map_user;        /* instead: whose certificate names the user */
    const slice *hosts;   /* of the configured URLs */
    size_t host_count;
};

struct link_kind {
    const char *name;     /* "Route": as it stands in the log */
    const char *closed;   /* "Router" */
    const char *id;       /* "rid" */
    const char *tls_name; /* "route" */
    size_t size;          /* of the struct that begins with a struct link */
    enum codec_fabric_dialect dialect;
    enum delivery_kind delivery;
    int64_t ping_most; /* ns: a longer interval of the configuration is cut to this; 0: it is not */
    bool packs_first;  /* compression is agreed on before CONNECT, by an INFO of who has dialled */
    bool asks_less;    /* who has accepted asks no peer that it hears whether it lives */
    bool tls_first;    /* where TLS is on, it comes before anything is said; else link_secure begins it */
    /* Set up what is inside. Nothing is said yet. */
    void (*init)(struct link *l);
    /* The connection is there, and secure where that comes first: say what is said first. */
    void (*begin)(struct link *l);
    void (*secured)(struct link *l); /* TLS that link_secure has begun; NULL with tls_first */
    void (*on_connect)(struct link *l, slice json);
    void (*on_info)(struct link *l, slice json);
    void (*on_interest)(struct link *l, const struct codec_fabric_interest *in, bool gained);
    void (*on_account)(struct link *l, slice account, bool gained); /* A+ and A-; NULL: they mean nothing */
    /* body: NULL, or where the payload lies. */
    void (*on_message)(struct link *l, const struct codec_fabric_msg *m, slice payload, struct body *body);
    void (*on_pong)(struct link *l); /* or NULL */
    /* -ERR was logged. NULL: the link closes. */
    void (*on_err)(struct link *l, slice text);
    void (*renewed)(struct link *l); /* link_renew has asked for it; or NULL */
    /* Once, when it closes or its loop ends: take back all that others see of it. */
    void (*end)(struct link *l);
    void (*free)(struct link *l); /* what is inside, on any thread */
};

/* A message whose payload has not all come: its line, and the body that it is read into. */
struct link_pending {
    struct codec_fabric_msg msg; /* slices point into text */
    struct body *body;
    uint8_t text[];
};

struct link {
    struct net_conn conn;      /* first */
    struct delivery_peer peer; /* the target of its subscriptions */
    const struct link_kind *kind;
    const struct link_terms *terms;
    void *owner;       /* the kind's */
    struct dial *dial; /* whose attempt this is; NULL: it was accepted */
    struct codec_fabric parser;
    /* Takes what is read before the protocol begins, as net_conn's `bytes`, and clears itself; or NULL. */
    size_t (*raw)(struct link *l, slice in);
    enum compression_mode packs;    /* of the terms, unless something else frames it */
    struct compression compression; /* ... unless a reload has changed it */
    struct link_pending *pending;
    struct peer_check *check; /* of routes and gateways: who it is is being looked at (peer_auth.h) */
    struct net_timer auth_timer, ping_timer;
    uint32_t pings_out;
    uint32_t max_payload;                 /* bytes, beside the server's limit; the kind may lower it */
    bool said_connect;                    /* the acceptor has heard CONNECT */
    bool silent;                          /* it may not say PING yet: until link_may_ping */
    bool patient;                         /* nobody has to say who it is in time; set by the kind */
    bool to_proxy;                        /* TLS that begins is a proxy's; set by the kind */
    _Atomic(const char *) asked_to_close; /* why; NULL: nobody has */
    atomic_bool renew;                    /* the configuration has changed */
    const char *unwanted;                 /* under the outbox's lock: why it is to go by -ERR, or NULL */
    bool ended;                           /* kind->end was called */
    const char *reason; /* ... because of this; NULL: the loop ends. Good during that call */
    char ip[NET_ADDR_TEXT];
    char label[96];
    uint16_t port;   /* of the peer, as the label shows it */
    int64_t started; /* ns of Unix time */
    int64_t pinged;  /* monotonic ns: when the last PING went out, or it began */
    int64_t lively;  /* ... when the peer last said more than PONG */
    /* What is sent is packed so: once the peer's INFO was heard, or before (`agreed` false) not at all. */
    _Atomic(enum compression_mode) packing;
    struct net_layer *pack; /* NULL: nothing is packed */
    bool websocket;         /* it has come by one */
    bool late_closes;       /* of the watch when it began */
    bool agreed;
    bool repacked;        /* what was read behind the line at work is packed, too */
    _Atomic int64_t rtt;  /* ns; read by monitoring, as what follows */
    _Atomic int64_t last; /* ns of Unix time: the last message or interest */
    _Atomic uint64_t in_msgs, in_bytes;
};

/* [loop l] Take over a pipe: accepted (dial NULL) or connecting. false: no memory, and the pipe is closed. */
bool link_begin(const struct link_kind *kind, const struct link_terms *terms, void *owner, uint64_t number,
                struct net_loop *l, struct env_pipe *pipe, struct dial *dial);

struct websocket_door;
struct websocket_request;
/* [a door's loop] The same for a connection that comes by WebSocket; it stays the door's on failure. */
bool link_begin_websocket(const struct link_kind *kind, const struct link_terms *terms, void *owner,
                          uint64_t number, struct websocket_door *d, const struct websocket_request *r);
/* The attempt has failed, for that reason. */
void link_give_up(struct link *l, const char *why);

__attribute__((format(printf, 3, 4))) void link_log(const struct link *l, enum log_level level,
                                                    const char *fmt, ...);
void link_close(struct link *l, const char *reason);
/* [any loop, online] Let its own loop do it. `reason` lives for ever. */
void link_ask_to_close(struct link *l, struct touched *t, const char *reason);
void link_ping(struct link *l);
/* The handshake has come so far that the peer understands PING. Until then it has as long as it might miss
 * PINGs. */
void link_may_ping(struct link *l);
/* -ERR, then close. */
__attribute__((format(printf, 3, 4))) void link_refuse(struct link *l, const char *reason, const char *fmt,
                                                       ...);
/* The same for who may not come in; `user` as it called itself, empty: it did not. */
void link_refuse_login(struct link *l, slice user);
/* [any loop] Another connection takes its place: -ERR with that reason, and close. The text is static. */
void link_replace(struct link *l, struct touched *t, const char *reason);
/* Begin TLS by `tls`: as the server, or towards the one that was dialled. */
void link_secure(struct link *l, struct net_tls_context *tls, slice first);
/* The peer's INFO tells its way of compression. true: both ends pack from here on, by link_pack: before the
 * next word of who has accepted, behind the next word of who has dialled. Else nothing is packed, or it is
 * closed. */
bool link_agree(struct link *l, slice theirs);
void link_pack(struct link *l);
/* It is configured so from now on: a connection for which both ends must agree anew is closed. */
void link_repack(struct link *l, const struct compression *c);
/* [any loop, online] Let its own loop look at the new configuration, by `renewed`. */
void link_renew(struct link *l, struct touched *t);
/* Other keys may be pinned now. false: the peer's is none of them, and it was closed. */
bool link_stays_pinned(struct link *l);
/* What INFO says of it; empty: nothing. */
slice link_compression(const struct link *l);
/* CONNECT, or whatever ends the handshake, has come. */
void link_authenticated(struct link *l);
/* [any loop] Append one frame for a message. Returns how many bytes wait now; 0: it was not taken. */
size_t link_send(struct link *l, struct delivery *d, const struct codec_fabric_event *e, struct message *m);

/* Who tells peers of a change: a loop, which writes at the end of its turn; or another thread, a reload's,
 * whose words are handed over at once. */
struct teller {
    struct touched own;
    struct touched *touched;
};
static inline void teller_begin(struct teller *t, const struct epoch_reader *caller)
{
    struct net_loop *l = caller == NULL ? NULL : caller->owner;
    t->own = (struct touched){0};
    t->touched = l == NULL ? &t->own : &l->touched;
}
static inline void teller_end(struct teller *t)
{
    if (t->own.head != NULL)
        net_touched_flush(&t->own, NULL);
}

static inline struct link *link_of_peer(const struct delivery_peer *p)
{
    return (struct link *)(void *)((char *)(uintptr_t)p - offsetof(struct link, peer));
}

#endif
