/* link.h: one connection to another server; the part that routes, gateways and leaf nodes share.
 *
 * A link parses the protocol, answers PINGs, handles TLS and compression, and closes on a protocol error
 * or a stale connection. It passes all other operations to its kind (route.h, gateway.h, leaf.h), which
 * adds the handshake, interest propagation and permissions.
 *
 * A link belongs to the loop of its connection, and functions and callbacks run there unless marked
 * otherwise. Other threads write to its outbox. The connection frees the link after it has closed. See
 * docs/spec/fabric.md 1.
 *
 * Tests: test_link_rules, test_link_allocations, test_fabric_times, test_fabric_sim */
#ifndef FABRIC_LINK_H
#define FABRIC_LINK_H

#include "account/accounts.h"
#include "base/container_of.h"
#include "base/log.h"
#include "delivery/delivery.h"
#include "fabric/link/compression.h"
#include "fabric/link/dial.h"
#include "net/addr.h"
#include "net/listener.h"
#include "base/log_budget.h"
#include "net/conn.h"
#include "net/tls.h"
#include <midge/fabric.h>
#include <midge/info.h>
#include <stdio.h>
#include <stdlib.h>

enum { LINK_TRACES = 3 }; /* our server protocol version, the first with message tracing */

struct link;

/* The settings of one kind of link that a reload can change. Immutable: a reload replaces it as a whole. */
struct link_settings {
    struct epoch_node dead;                /* first */
    int64_t ping_interval, write_deadline; /* ns */
    int64_t auth_timeout;                  /* ns */
    uint32_t ping_max;                     /* unanswered PINGs after which the connection is stale */
    int32_t max_payload;                   /* the server's, in bytes; -1: no limit */
    uint32_t max_control_line;             /* bytes of the arguments of a line */
    bool jetstream;                        /* JetStream is enabled on this server */
    bool late_closes; /* a missed write deadline always closes; otherwise only if nothing was written */
    size_t pin_count;
    slice pins[]; /* if there are any, the peer's key must match one; the strings follow the array */
};

/* The parameters of one kind of link. They must outlive the links. */
struct link_params {
    struct env *env;
    struct log *log;
    struct net_loops *loops;
    struct delivery_host *delivery;
    const struct accounts_ref *accounts;
    const _Atomic uint32_t *dial_reports;         /* the two values of dial_kind.reports */
    const _Atomic(struct link_settings *) *watch; /* the current settings; never NULL */
    _Atomic uint64_t *slow_count, *stale_count;   /* the server's counters for this kind */
    int64_t auth_timeout;                         /* ns; 0: that of the settings */
    struct compression compression;               /* all zero: this kind does not support compression */
    struct net_tls_context *tls;                  /* NULL: none */
    slice tls_name;         /* TLS server name for a peer dialled by IP address; empty: that address */
    struct net_guard guard; /* lets the listener count and limit connections before their login */
    /* The log budgets that all accepted connections share: [0] before their authentication, [1] after it. */
    struct log_budget log_budgets[2]; /* It must be the last member, for link_params_copy. */
};

bool link_owns_connection(const struct net_conn *);

/* Returns the parameters with new budgets. An assignment would race with the links that use the old ones. */
static inline struct link_params link_params_copy(const struct link_params *from)
{
    struct link_params copy = {0};
    memcpy(&copy, from, offsetof(struct link_params, log_budgets));
    return copy;
}

/* The burst in lines and the rate in lines a second of each of the log_budgets. */
enum { LOG_PORT_BURST = 1000, LOG_PORT_RATE = 20 };

/* The credentials required of an inbound route or gateway. */
struct peer_login {
    slice user, password; /* the password is plain or bcrypt; an empty user admits every peer */
    bool check_hosts;     /* instead, the peer's certificate must name one of `hosts` */
    bool map_user;        /* instead, the peer's certificate must name `user` */
    const slice *hosts;   /* The hosts of the configured URLs. */
    size_t host_count;
};

/* The constants and callbacks of one kind of link. Callbacks must copy the slices that they keep. */
struct link_kind {
    const char *name;     /* in logged errors, such as "Route" */
    const char *closed;   /* in "... connection closed", such as "Router" */
    const char *id;       /* "rid" */
    const char *tls_name; /* "route" */
    size_t size;          /* The size of the kind's struct, which begins with a struct link. */
    enum codec_fabric_dialect dialect;
    enum delivery_kind delivery;
    int64_t ping_interval_max; /* upper bound in ns on the configured ping interval; 0: none */
    bool compresses_first;     /* the dialler sends an INFO before CONNECT to negotiate compression */
    bool skips_pings;          /* the acceptor skips PINGs while it receives traffic */
    bool tls_first; /* TLS, if configured, precedes the protocol; otherwise link_secure starts it */
    /* Initializes the kind's fields. Nothing has been sent yet. */
    void (*init)(struct link *l);
    /* Starts the handshake. With `tls_first` it is called after the TLS handshake. */
    void (*begin)(struct link *l);
    /* The TLS handshake of link_secure has completed; NULL with tls_first. */
    void (*secured)(struct link *l);
    void (*on_connect)(struct link *l, slice json);
    void (*on_info)(struct link *l, slice json);
    void (*on_interest)(struct link *l, const struct codec_fabric_interest *in, bool gained);
    /* Announces a line that on_interest will get soon, so that the kind can prefetch. Changes no state. */
    void (*prefetch_interest)(struct link *l, const struct codec_fabric_interest *in);
    void (*on_account)(struct link *l, slice account, bool gained); /* A+ and A-; NULL ignores them */
    /* Called if link.rate_limited is set. Returns whether a complete message may be handled now. If it
     * returns false, it has paused the connection, and is called again for the same message later. */
    bool (*admits)(struct link *l, const struct codec_fabric_msg *m);
    /* Returns whether `admits` has refused a message after the monotonic time `since`. It accompanies
     * `admits`. */
    bool (*held_since)(const struct link *l, int64_t since);
    /* Handles a complete message. `body` is the buffer that holds the payload, or NULL. */
    void (*on_message)(struct link *l, const struct codec_fabric_msg *m, slice payload, struct body *body);
    /* Returns the account of a train whose frames name `account`, and sets *from. Returns NULL if the
     * messages must go through on_message one by one. */
    struct account *(*account_of_train)(struct link *l, slice account, struct origin *from);
    /* Optional: returns whether on_message would publish this message of a train unchanged. `known_subject`
     * is true if this callback has already admitted the same subject to the train. */
    bool (*admits_to_train)(struct link *l, const struct codec_fabric_msg *m, bool known_subject);
    /* Optional: returns whether the peer may publish to the subject. If NULL, all subjects are allowed. */
    bool (*may_publish)(struct link *l, slice subject);
    /* Optional: returns the FRAME_VIA tag that this link's messages get on gateways (frame.h). */
    slice (*via)(struct link *l);
    void (*on_pong)(struct link *l); /* or NULL */
    /* Optional: handles a note (link_send_note) of an authenticated peer. It must ignore unknown verbs. */
    void (*on_note)(struct link *l, slice verb, slice words);
    /* Called after a received -ERR has been logged. If NULL, the link closes. */
    void (*on_err)(struct link *l, slice text);
    void (*renewed)(struct link *l); /* called as requested by link_renew; may be NULL */
    /* Called once, when the link closes or its loop ends. Removes the link from all shared state. */
    void (*end)(struct link *l);
    void (*free)(struct link *l); /* frees the kind's fields, not the link; runs on any thread */
};

/* A message whose payload is incomplete: its control line and, for a large one, the buffer being filled. */
struct link_pending {
    struct codec_fabric_msg msg; /* slices point into text */
    struct body *body;
    uint8_t text[];
};

/* When the pace for one filter was last sent to the peer (link_pace.c). */
struct told_pace {
    uint64_t key;
    int64_t at;
    int64_t per_kib;
};
enum { LINK_TOLD_PACES = 4 };

struct link {
    struct net_conn conn;      /* first */
    struct delivery_peer peer; /* the target of its subscriptions */
    const struct link_kind *kind;
    const struct link_params *params;
    void *owner;       /* the kind's context, as given to link_begin */
    struct dial *dial; /* the dial that made the connection; NULL: it was accepted */
    struct codec_fabric parser;
    /* If set, receives input that precedes the protocol and returns the bytes consumed, like net_conn's
     * `bytes`. It clears this field when it is done. */
    size_t (*raw)(struct link *l, slice in);
    enum compression_mode
        offered_compression;        /* the mode offered: that of `params`, or UNSUPPORTED over WebSocket */
    struct compression compression; /* the settings of `params`, or those of a later reload */
    struct link_pending *pending;
    struct peer_check *check; /* routes and gateways: authentication in progress (peer_auth.h) */
    struct net_timer auth_timer, ping_timer;
    uint32_t pings_out;
    uint32_t pongs_owed;          /* Unanswered PINGs. A PONG subtracts one, but resets `pings_out`. */
    _Atomic int64_t drained;      /* monotonic ns: when the last PING that the peer has answered was sent */
    atomic_bool wants_ping;       /* link_has_answered_ping_since has requested a PING. */
    uint32_t header_allowance;    /* bytes of headers that do not count toward max_payload */
    uint32_t max_payload;         /* bytes above which a message closes the link; set by the kind */
    bool rate_limited;            /* kind->admits is asked about each message; set by the kind */
    bool received_connect;        /* the acceptor has received CONNECT */
    bool authenticated;           /* link_authenticated was called */
    bool silent;                  /* no PING may be sent until link_may_ping */
    struct log_budget log_budget; /* for errors and warnings */
    bool auth_timeout_tls_only;   /* the authentication timeout covers only TLS; set by the kind */
    bool to_proxy;                /* the TLS handshake is with a proxy; set by the kind */
    _Atomic(const char *) close_requested; /* the reason given to link_request_close, or NULL */
    atomic_bool renew;                     /* the configuration has changed */
    const char *unwanted; /* the reason given to link_replace, or NULL; under the outbox lock */
    bool ended;           /* kind->end was called */
    const char *reason;   /* the close reason, valid during kind->end; NULL: none, as when the loop ends */
    char ip[NET_ADDR_TEXT];
    char label[96];
    uint16_t port;   /* The peer's port, as the label shows it. */
    int64_t started; /* ns of Unix time */
    int64_t pinged;  /* monotonic ns: when the last PING was sent, or the link began */
    int64_t lively;  /* monotonic ns: when the peer last sent anything but PONG */
    /* The compression mode of the output. It is negotiated from the peer's INFO, which sets `agreed`;
     * nothing is compressed before that. */
    _Atomic(enum compression_mode) effective_compression;
    struct net_layer *pack;   /* the compression layer; NULL: none */
    bool websocket;           /* the connection was accepted over WebSocket */
    const char *needs_secret; /* why the login requires a password, token or key, or NULL */
    bool late_closes;         /* The value of link_settings.late_closes at the last read. */
    bool agreed;
    bool input_is_compressed; /* buffered input after the current line is compressed */
    _Atomic int64_t rtt;      /* ns; monitoring reads this and the following fields */
    _Atomic int64_t last;     /* ns of Unix time: when input last arrived */
    _Atomic uint64_t in_msgs, in_bytes;
    struct told_pace told[LINK_TOLD_PACES];
    /* The time at which the link's credit for pauses will cover the pauses that it has taken
     * (link_pace.c). */
    int64_t pauses_earned_at;
    struct heard_paces *heard; /* the paces that the peer has set, or NULL; under the outbox lock */
    atomic_bool doubted;       /* link_request_liveness_check has requested a liveness check. */
    int64_t last_when_doubted; /* The value of `last` when the PING of that liveness check was sent. */
};

/* [loop l] Creates a link on `pipe`, which was accepted (`dial` is NULL) or dialled, and takes ownership
 * of the pipe. `number` is the connection id. Returns false if the loop cannot watch the pipe, which is then
 * closed. */
bool link_begin(const struct link_kind *kind, const struct link_params *params, void *owner, uint64_t number,
                struct net_loop *l, struct env_pipe *pipe, struct dial *dial);

struct websocket_upgrade;
struct websocket_request;
/* [loop of `d`] Like link_begin, for a WebSocket upgrade request. On failure `d` keeps the connection. */
bool link_begin_websocket(const struct link_kind *kind, const struct link_params *params, void *owner,
                          uint64_t number, struct websocket_upgrade *d, const struct websocket_request *r);
/* Closes a dialled link and reports it to its dial as a failed attempt. `why` is copied. */
void link_give_up(struct link *l, const char *why);

/* Logs a line that starts with the link's label. Control characters are escaped. */
__attribute__((format(printf, 3, 4))) void link_log(const struct link *l, enum log_level level,
                                                    const char *fmt, ...);
/* Logs the reason, calls kind->end and closes the connection. Does nothing if it is already closing. */
void link_close(struct link *l, const char *reason);
/* [any loop, online] Makes the link's own loop close it after `t` is flushed. `reason` must be static. */
void link_request_close(struct link *l, struct touched *t, const char *reason);
/* Sends a PING. The PONG updates `rtt`. */
void link_ping(struct link *l);
/* Starts the PINGs of a `silent` link once the handshake allows them. Without this call the link is closed
 * as stale after ping_max + 1 ping intervals. */
void link_may_ping(struct link *l);
/* Logs the formatted text, sends it as -ERR, and closes the link with `reason`. */
__attribute__((format(printf, 3, 4))) void link_refuse(struct link *l, const char *reason, const char *fmt,
                                                       ...);
/* Like link_refuse, for a peer that no longer replies. Counts the link as stale. */
void link_refuse_stale(struct link *l, const char *text);
/* Logs an authentication error, sends -ERR 'Authorization Violation' and closes the link. `user` is the
 * name that the peer gave, or empty. */
void link_refuse_login(struct link *l, slice user);
/* [any loop] Makes the link's own loop send `reason` as -ERR and close, because another connection
 * replaces it. `reason` must be static. */
void link_replace(struct link *l, struct touched *t, const char *reason);
/* [any loop] Makes the link's own loop send a PING, and close the link as stale if the peer then sends
 * nothing for a few seconds. */
void link_request_liveness_check(struct link *l, struct touched *t);
/* [any loop] Returns whether the peer has answered a PING that was sent after the monotonic time `since`. If
 * so, all messages that the peer sent before it read that PING have arrived. If not, it schedules a PING. */
bool link_has_answered_ping_since(struct link *l, int64_t since, struct touched *t);
/* Starts TLS with the context `tls`, as the server on an accepted link and as the client on a dialled one.
 * `first` holds handshake bytes that were already read. */
void link_secure(struct link *l, struct net_tls_context *tls, slice first);
/* Negotiates compression from the mode in the peer's INFO. Returns true if both sides compress: the
 * acceptor then calls link_start_compression before its next protocol line, the dialler after its next one.
 * Returns false if there is no compression, or if the mode is invalid, which closes the link. */
bool link_negotiate_compression(struct link *l, slice theirs);
void link_start_compression(struct link *l);
/* Applies reloaded compression settings. Closes the link if both sides must negotiate again. */
void link_update_compression(struct link *l, const struct compression *c);
/* [any loop, online] Makes the link's own loop call kind->renewed after a reload. */
void link_renew(struct link *l, struct touched *t);
/* Checks the peer's key against the current pins. If none matches, closes the link and returns false. */
bool link_stays_pinned(struct link *l);
/* Closes the link and returns false if `tls` no longer trusts the CA of the peer's certificate.
 * link_stays_pinned includes this check for the link's own context. */
bool link_check_ca_still_trusted(struct link *l, struct net_tls_context *tls);
/* Returns the compression mode to announce in INFO, or an empty slice to omit it. */
slice link_compression(const struct link *l);
/* Cancels the authentication timeout. Call it when the handshake is complete. */
void link_authenticated(struct link *l);
/* Reports that the system account reaches another server over this link (client_host.peer_joined). */
void link_report_joined(const struct link *l);
/* [any loop] Queues the frame `e` with the payload of `m`. Returns the number of bytes now pending, or 0
 * if the outbox is no longer open or the frame cannot be encoded. */
size_t link_send(struct link *l, struct delivery *d, const struct codec_fabric_event *e, struct message *m);

/* ---- notes ----
 *
 * A note is a line "+OK MIDGE <verb> <words>" from one midge server to another. The Go server and earlier
 * releases ignore what follows +OK, and no client can make a server send such a line. */

enum { LINK_NOTE_MAX = 1024 }; /* bytes of the line */

/* [any loop] Queues a note. `text` has the verb and the words, and no line end. A note is advice, so it is
 * dropped if it is too long. */
void link_send_note(struct link *l, struct touched *t, slice text);
/* Implements delivery_ops.note. */
void link_send_note_to_peer(struct delivery *d, struct delivery_peer *to, slice text);
/* Lets the link take part in surveys (delivery/receivers.h) until it ends. Call it only once: after the link
 * has become writable for other loops, and before it sends any interest. */
void link_register_for_surveys(struct link *l);
/* Removes the next word from `words` and returns it, or an empty slice at the end. */
slice link_note_word(slice *words);

/* ---- trains (delivery/train.h) ---- */

/* [any loop] Queues messages from the front of the train, and counts them for account `a`. `name` is the
 * account's name in the frames. Returns their number, and sets *pending to the outbox's bytes. */
size_t link_send_train(struct link *l, struct delivery *d, struct account *a, slice name,
                       struct message_train train, size_t *pending);
/* Publishes the next messages of `in` as one train, as far as they share their receivers and need no check of
 * their own. Advances `in` past them, and returns their number. */
size_t link_receive_train(struct link *l, struct delivery *d, slice *in);
/* Counts received messages for the link and the server. */
void link_count_in(struct link *l, size_t messages, size_t bytes);

static inline struct account_peer_cell *link_account_cell(const struct link *l, const struct delivery *d,
                                                          struct account *a)
{
    return &a->cells[d->slot].peers[l->peer.kind == DELIVERY_ROUTE  ? ACCOUNT_ROUTES
                                    : l->peer.kind == DELIVERY_LEAF ? ACCOUNT_LEAFS
                                                                    : ACCOUNT_GATEWAYS];
}

/* [any loop] Returns the current settings, which stay valid during this turn. */
static inline const struct link_settings *link_settings_of(const struct link_params *p)
{
    return atomic_load_explicit(p->watch, memory_order_acquire);
}

/* [any loop] Returns `fixed`, the INFO of a route or leaf connection, with the current settings. */
static inline struct codec_info link_own_info(const struct link_params *p, const struct codec_info *fixed)
{
    struct codec_info info = *fixed;
    info.max_payload = link_settings_of(p)->max_payload;
    info.jetstream = link_settings_of(p)->jetstream;
    return info;
}

/* Returns whether a received message is so large that the link must close. */
static inline bool link_is_too_large(const struct link *l, const struct codec_fabric_msg *m)
{
    uint32_t added = m->hdr_size < l->header_allowance ? m->hdr_size : l->header_allowance;
    return m->size - added > l->max_payload;
}

/* ---- notifying peers ---- */

/* Selects the list that collects the outboxes written while peers are notified of a change. A loop uses
 * its own list, which it flushes at the end of its turn. Another thread, such as that of a reload, uses
 * `own`. */
struct notifier {
    struct touched own;
    struct touched *touched;
};
/* Sets t->touched for the calling thread. `caller` is that thread's epoch reader, or NULL. */
static inline void notifier_begin(struct notifier *t, const struct epoch_reader *caller)
{
    struct net_loop *l = caller == NULL ? NULL : caller->owner;
    t->own = (struct touched){0};
    t->touched = l == NULL ? &t->own : &l->touched;
}
/* Flushes the outboxes at once if the caller is not a loop. */
static inline void notifier_end(struct notifier *t)
{
    if (t->own.head != NULL)
        net_touched_flush(&t->own, NULL);
}

/* Returns the link that embeds `p`. */
static inline struct link *link_of_peer(const struct delivery_peer *p)
{
    return CONTAINER_OF(p, struct link, peer);
}

/* The arena size for the strings of a JSON document. */
#define LINK_JSON_ROOM(json) (4 * (json).len + 1024)

/* Copies a peer's text into a string of `size` bytes, and truncates it if it does not fit. */
static inline void link_copy_text(char *to, size_t size, slice text)
{
    snprintf(to, size, "%.*s", LOG_SLICE(text));
}

/* Frees a retired object that is one allocation and begins with its epoch_node. */
static inline void link_free_retired(struct epoch_node *node)
{
    free(node);
}

#endif
