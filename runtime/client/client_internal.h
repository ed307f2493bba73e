/* client_internal.h: what the files of runtime/client share, and runtime/mqtt, whose connections are clients
 * that speak another language. Nobody else includes it. */
#ifndef CLIENT_INTERNAL_H
#define CLIENT_INTERNAL_H

#include "account/principal.h"
#include "base/container_of.h"
#include "client/callout_ask.h"
#include "client/client.h"
#include "delivery/client_info.h"
#include "delivery/import_stream.h"
#include "client/sid_map.h"
#include "net/conn.h"
#include <midge/client.h>
#include <midge/quote.h>
#include "account/auth.h"
#include "account/certmap.h"
#include "account/callout.h"
#include <midge/connect.h>
#include <midge/duration.h>

/* Where a connection stands before its bytes go to the parser. */
enum client_stage {
    STAGE_OPEN,      /* lines are parsed */
    STAGE_PROXY,     /* waiting for the header of a load balancer */
    STAGE_TLS_FIRST, /* waiting whether a ClientHello comes before INFO */
    STAGE_TLS_SNIFF, /* INFO is sent; waiting for 6 bytes that tell TLS from plain text */
    STAGE_HANDSHAKE, /* TLS handshake under way */
};

/* A PUB whose payload has not all arrived: its line, kept because the read buffer moves on, and, when the
 * payload is large, the body that it is read into. */
struct pending_pub {
    struct body *body;           /* NULL: the payload comes through the spill */
    bool skip;                   /* refused: read past it */
    struct codec_client_pub pub; /* slices point into text */
    uint8_t text[];
};

/* A flag of struct sub that this layer owns: a deny rule overlaps the subject, each delivery is checked. */
#define CLIENT_SUB_CHECK_DENY 0x80

/* Quoted subjects in errors are cut here. */
#define CLIENT_QUOTE_MAX 16640

/* Another language than NATS: the core calls these instead of saying something itself. */
struct client_speech {
    size_t (*bytes)(struct client *c, slice in); /* as net_conn_handler.bytes */
    void (*let_in)(struct client *c);            /* its login has been checked, and it is bound */
    void (*refused)(struct client *c);           /* ... or not: it is closed next */
    /* Optional. A reload, a JWT update or a new login may have changed its permissions or limits; the
     * subscriptions in `subs` have been checked already. It may close the client. */
    void (*reauthorized)(struct client *c);
    /* Optional. A reload has removed its user or account; it is closed next. */
    void (*removed)(struct client *c);
    void (*last_words)(struct client *c, enum close_reason why); /* it will close: this still goes out */
    void (*leaving)(struct client *c, enum close_reason why);    /* it closes; still bound to its account */
    void (*free)(struct client *c);
};

struct client {
    struct net_conn conn; /* first: a client is its connection */
    struct client_host *host;
    uint64_t cid;
    struct principal principal;
    struct account *refused_by;  /* that of the auth callout service, while it is told so */
    struct account *turned_away; /* the one that had no room, while the connection is closed for that */
    struct codec_client parser;
    struct sid_map subs;
    struct pending_pub *pending;
    struct client_options *options; /* what CONNECT said; NULL before the first one */
    struct origin origin;           /* as a publisher */
    struct origin_client who;       /* ... asked who it is */
    struct shadows shadows;         /* of its subscriptions in other accounts */
    struct cert_identity *cert;     /* of the peer's certificate, when it names the user */
    struct auth_attempt *auth;      /* a password hash is being computed elsewhere */
    struct sub **expired;           /* auto-unsubscribed, to be removed by the owner; under the outbox lock */
    uint32_t expired_count, expired_cap;
    bool expired_lost;     /* there was no memory for one: look through all */
    _Atomic(char *) label; /* "127.0.0.1:5000 - cid:7" and what the first CONNECT adds; read by any loop */
    char *proxy;           /* key of the trusted proxy that it came through; NULL: none */
    char *first_label;     /* the one without, kept for who may be reading it */
    struct net_timer auth_timer; /* auth timeout; before that TLS timeouts */
    struct net_timer ping_timer;
    struct net_timer stall_timer;
    int64_t start, last_active; /* monotonic ns */
    int64_t start_wall;         /* the same start in ns of Unix time */
    int64_t rtt;                /* ns; 0: not measured */
    int64_t rtt_start;          /* when the last PING was sent; 0: none yet */
    int64_t stall_budget;       /* ns left of this read's 10 ms */
    int64_t stall_wait;         /* ns of the wait under way */
    uint64_t consumed;          /* bytes of the stream that the parser is done with */
    uint64_t in_msgs, in_bytes;
    uint64_t stalls; /* how often it was held back as a fast producer */
    uint32_t pings_out;
    enum close_reason reason;
    uint8_t stage;
    uint8_t kind;                       /* enum client_kind */
    const struct client_speech *speech; /* NULL: NATS */
    void *own;                          /* of who speaks it */
    struct client_cookies *cookies; /* of a WebSocket handshake, until CONNECT has used them; NULL: none */
    _Atomic bool attention;         /* `expired` is not empty */
    bool verbose, pedantic, headers, no_responders;
    bool auth_required, connected, first_pong_sent, info_sent_after_connect;
    bool authenticated; /* bound by a check, not by default */
    bool no_callout;    /* it is in the account of the auth callout service: it may not ask that one */
    bool counted;       /* counted against max_connections */
    bool slow;          /* a write deadline passed and what was late is not written yet */
    bool in_process;    /* It came from the program that embeds the server. */
    bool info_sent;
    bool tls_first; /* the handshake came before INFO */
    uint8_t protocol;
    char ip[INET6_ADDRSTRLEN];
    uint16_t port;
    char nonce[16]; /* 15 characters, or empty */
};

/* The block that its listener has; NULL: the server's settings hold. */
static inline const struct client_listener *client_listener(const struct client *c)
{
    const struct client_settings *s = client_settings(c->host);
    return c->kind == CLIENT_PLAIN ? NULL : c->kind == CLIENT_WEBSOCKET ? &s->websocket : &s->mqtt;
}

/* Of TLS: MQTT over WebSocket has that of the WebSocket port. */
static inline const char **client_pins(const struct client *c)
{
    const struct client_settings *s = client_settings(c->host);
    return c->kind == CLIENT_PLAIN  ? s->tls_pins
           : c->kind == CLIENT_MQTT ? s->mqtt.tls_pins
                                    : s->websocket.tls_pins;
}

static inline bool client_tls_map(const struct client *c)
{
    const struct client_listener *own = client_listener(c);
    return c->conn.tls != NULL && (own != NULL ? own->tls_map : client_settings(c->host)->tls_map);
}

static inline int64_t client_ping_interval(const struct client *c)
{
    const struct client_listener *own = client_listener(c);
    return own != NULL && own->ping_interval > 0 ? own->ping_interval
                                                 : client_settings(c->host)->ping_interval;
}

static inline struct client_loop *client_loop(const struct client *c)
{
    return c->conn.loop->user;
}

static inline struct delivery *client_delivery(const struct client *c)
{
    return delivery_on(c->host->delivery, c->conn.loop);
}

/* Add to a counter that only this loop writes. */
static inline void counter_add(_Atomic uint64_t *n, uint64_t by)
{
    atomic_store_explicit(n, atomic_load_explicit(n, memory_order_relaxed) + by, memory_order_relaxed);
}

/* What its account counts on this loop. */
static inline struct account_cell *client_account_cell(const struct client *c)
{
    return &c->principal.account->cells[c->conn.loop->index];
}

/* client.c */
/* The client that a connection with the client's handler is. */
static inline struct client *client_of(struct net_conn *conn)
{
    return CONTAINER_OF(conn, struct client, conn);
}
void client_send(struct client *c, slice bytes);
void client_ok(struct client *c); /* +OK in verbose mode */
/* Queue -ERR 'text' (cut at 4 KiB), made by a printf format. */
__attribute__((format(printf, 2, 3))) void client_err(struct client *c, const char *fmt, ...);
void client_started(struct client *c); /* TLS is settled: timers run, lines are parsed */
/* A line about this client, with its label in front. The arguments are evaluated only when the level is on.
 */
__attribute__((format(printf, 3, 4))) void client_log_at(struct client *c, enum log_level level,
                                                         const char *fmt, ...);
#define client_log(c, level, ...)                     \
    do {                                              \
        if (log_enabled((c)->host->log, (level)))     \
            client_log_at((c), (level), __VA_ARGS__); \
    } while (0)

/* The same from bytes of the network that a format would cut at a NUL. */
void client_log_parts(struct client *c, enum log_level level, const slice *parts, size_t count);
#define CLIENT_LOG_PARTS(c, level, ...)                                               \
    do {                                                                              \
        if (log_enabled((c)->host->log, (level))) {                                   \
            const slice parts_[] = {__VA_ARGS__};                                     \
            client_log_parts((c), (level), parts_, sizeof parts_ / sizeof parts_[0]); \
        }                                                                             \
    } while (0)

/* Must it log in? */
static inline bool client_auth_required(const struct client *c, const struct accounts *t)
{
    const struct client_listener *own = client_listener(c);
    return accounts_auth_required(t) || (own != NULL && own->auth.on);
}

/* client_websocket.c */
/* The close frame with what the reason means to a browser. */
void client_say_close(struct client *c, enum close_reason why);
/* What the cookies say where CONNECT was silent. */
struct codec_connect client_with_cookies(const struct client *c, struct codec_connect o);

/* client.c: a client whose connection was made by another module; NULL when out of memory */
extern const struct net_conn_handler client_handler;
struct client *client_new(struct client_host *h);
/* Its connection stands: give it a name and a number. false: it was closed. `forwarded` (may be empty) is
 * whom a proxy speaks for. */
bool client_begin(struct client *c, struct client_host *h, enum client_kind kind, slice forwarded);
/* client_tls.c: INFO, a place among max_connections, its certificate; then lines are parsed */
void client_begin_upgraded(struct client *c);
/* The same of a port that begins with TLS, or has none. */
void client_begin_direct(struct client *c);

/* client_events.c: lines to actions */
size_t client_bytes(struct net_conn *conn, slice in);
void client_sunk(struct net_conn *conn);
void client_events_free(struct client *c);

/* client_tls.c */
void client_begin_transport(struct client *c);
void client_begin_sniff(struct client *c);
void client_end_sniff(struct client *c);
size_t client_sniff(struct client *c, slice in);
void client_secured(struct net_conn *conn, const char *error);

/* client_proxy.c */
void client_begin_proxy(struct client *c); /* wait for the header */
/* Read it: true when it is over, and *in has what came behind it. */
bool client_read_proxy(struct client *c, slice *in);
void client_proxy_ended(struct client *c, const char *why); /* instead of a header */

/* %q of untrusted bytes, NUL-terminated, cut to CLIENT_QUOTE_MAX; returns buf. */
const char *client_quote(slice bytes, char buf[CLIENT_QUOTE_MAX]);

/* A duration as Go's logs write it; returns buf. */
const char *client_duration(int64_t ns, char buf[CODEC_DURATION_TEXT]);

/* client_info.c */
enum client_info_kind {
    INFO_FIRST,     /* before CONNECT: with a nonce */
    INFO_CONNECTED, /* the answer to the first PING after CONNECT: tells the account */
    INFO_CHANGED,   /* the cluster has */
    INFO_LAME_DUCK,
};
void client_send_info(struct client *c, enum client_info_kind kind);
void client_make_nonce(struct client *c);

/* client_connect.c: what it says of itself */
struct codec_connect client_options_so_far(const struct client *c);
/* Copies them into a block of their own, in place of the ones before. false without memory. */
bool client_keep_options(struct client *c, const struct codec_connect *o);
/* Check who this is, as CONNECT does: client_speech hears of the end, perhaps before this returns. */
void client_login(struct client *c, const struct codec_connect *said);
/* The same of who is connected, and keeps its subscriptions; it must not change its account. */
void client_login_again(struct client *c, const struct codec_connect *said);
void client_connect(struct client *c, slice json);
/* What CONNECT said, and who it became since; NULL before the first one. */
const struct codec_connect *client_said(const struct client *c);
/* client_label.c */
void client_extend_label(struct client *c);
/* client_auth.c: who is it */
void client_authenticate(struct client *c, bool first_connect);
bool client_gate(struct client *c, slice in); /* false: the bytes may not be parsed now */
void client_auth_timeout(void *ctx);
void client_auth_cancel(struct client *c);
void client_unbind(struct client *c);
/* Who it is, for the log: `User "a"` and the like. */
void client_identity(struct client *c, char text[AUTH_NOTE_MAX]);
void client_settings_changed(struct client *c);
bool client_bind(struct client *c, struct account *account, struct permissions *perms);

/* client_callout.c */
void client_callout_ignore(void *ctx, struct client_callout_result *r);
void client_callouts_stop(struct client_loop *cl);

/* NULL: it logged in without a JWT. */
static inline const struct login *client_login_of(const struct client *c)
{
    return principal_login(&c->principal);
}

/* A subscription without a maximum does not count each message itself: two loops that deliver to it would
 * pass one line of memory more to and fro. Its outbox knows who gets them all at present (outbox.counted);
 * this makes that one's number right, and is called before anybody looks at it. Under the lock. */
static inline void client_settle(struct outbox *o)
{
    struct sub *sub = o->counted;
    if (sub != NULL)
        sub->delivered += o->msgs - o->counted_from;
    o->counted = NULL;
}

/* client_sub.c */
/* For a client of another language: the same checks, and the subscription is of that kind and has these flags
 * of it; `max` of struct sub is that kind's to use, too. NULL: it was refused, which the log says. */
struct sub *client_add_sub(struct client *c, slice subject, slice queue, slice sid, enum delivery_kind kind,
                           uint8_t flags, uint32_t max);
void client_sub(struct client *c, const struct codec_client_sub *ev);
void client_unsub(struct client *c, const struct codec_client_unsub *ev);
void client_drop_sub(struct client *c, struct sub *sub);
/* Remove the subscriptions that the present permissions do not allow, and tell the client. */
void client_check_subs(struct client *c);
void client_reap_expired(struct client *c);
/* Let all hear the streams that the account imports now. */
void client_follow_streams(struct client *c);
void client_subs_exceeded(struct client *c); /* says so */
void client_attention(struct net_conn *conn);

/* client_leave.c */
/* From here on none of its subscriptions gets anything, and their sids are free. */
void client_drop_all_subs(struct client *c);

/* client_tell.c */
void client_begin_origin(struct client *c);
/* Tell it on; `reason` may be NULL. */
void client_report(struct client *c, enum client_news news, const char *reason, bool silent);

/* client_pub.c */
/* What its account's mappings make of a subject; empty: the message is lost. Good until the next publish. */
slice client_map_subject(struct client *c, slice subject);
/* Count a message that it publishes, which has a header, and ask its permissions about the mapped subject;
 * false: the log says why not. */
bool client_admit(struct client *c, struct message *m);
/* The checks that need only the line: false when the connection was closed. */
static inline bool client_pub_line_is_plain(const struct client *c, const struct codec_client_pub *pub)
{
    return pub->size <= c->principal.max_payload && !c->pedantic; /* there is nothing to check */
}
/* `have`: what has come of the payload. */
bool client_pub_line(struct client *c, const struct codec_client_pub *pub, slice have);
/* Publish; payload has CRLF behind it. `body` (may be NULL) is where the payload stands. */
void client_publish_now(struct client *c, const struct codec_client_pub *pub, slice payload,
                        struct body *body);
/* Say that it may not publish there. */
void client_refuse_subject(struct client *c, slice subject);

/* client_traced.c: messages whose headers may ask for a trace (delivery/msg_trace.h) */
void client_publish_headers(struct client *c, const struct codec_client_pub *pub, slice payload,
                            struct body *body);
static inline void client_publish(struct client *c, const struct codec_client_pub *pub, slice payload,
                                  struct body *body)
{
    if (pub->hdr_size > 0)
        client_publish_headers(c, pub, payload, body);
    else
        client_publish_now(c, pub, payload, body);
}
/* One that is refused for its size; what has come of its headers. */
void client_trace_oversized(struct client *c, const struct codec_client_pub *pub, slice hdr);

/* client_ping.c */
void client_ping(struct client *c);
void client_pong(struct client *c);
void client_arm_ping(struct client *c, int64_t delay);
void client_first_ping(struct client *c);

/* client_trace.c: each tests by itself whether traces are on; where every message passes, test it before */
static inline bool client_tracing(const struct client *c)
{
    return log_enabled(c->host->log, LOG_TRC);
}
void client_trace_connect(struct client *c, slice json);
void client_trace_in(struct client *c, const char *verb, slice args);
void client_trace_out(struct client *c, slice line);
void client_trace_mapping(struct client *c, slice from, slice to);
void client_trace_delsub(struct client *c, const struct sub *sub);
void client_trace_payload(struct client *c, const char *direction, slice payload, uint32_t hdr_size);
void client_trace_delivery(struct client *to, const struct sub *sub, const struct message *m, bool hmsg);

#endif
