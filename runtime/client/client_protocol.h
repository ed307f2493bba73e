/* client_protocol.h: a client connection as a protocol's code sees it. This directory implements the NATS
 * protocol with it, and runtime/mqtt, whose connections are clients too, implements MQTT. Other code uses
 * client.h.
 *
 * Owner thread: the client's loop. */
#ifndef CLIENT_PROTOCOL_H
#define CLIENT_PROTOCOL_H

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

/* A flag of struct sub that this layer owns: each delivery is checked against the permissions. */
#define CLIENT_SUB_FILTERED 0x80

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
    /* Optional. The write deadline has passed, in which the socket took some bytes if `wrote`. Returns true
     * if the server itself has filled the socket, so that the client is no slow consumer. */
    bool (*is_paced)(struct client *c, bool wrote);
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
    struct client_options *options;    /* what CONNECT said; NULL before the first one */
    struct origin origin;              /* as a publisher */
    struct origin_client who;          /* ... asked who it is */
    struct shadows shadows;            /* of its subscriptions in other accounts */
    struct cert_identity *cert;        /* of the peer's certificate, when it names the user */
    struct auth_attempt *auth;         /* a password hash is being computed elsewhere */
    struct last_request *last_request; /* client_retire.c; NULL: none */
    int64_t retired_at;                /* when client_retire was first called; 0: never */
    struct log_budget log_budget;
    uint32_t
        logged_rules[2];  /* hashes of the subscribe and publish rules that client_log_rule has named last */
    struct sub **expired; /* auto-unsubscribed, to be removed by the owner; under the outbox lock */
    uint32_t expired_count, expired_cap;
    bool expired_lost;     /* there was no memory for one: look through all */
    _Atomic(char *) label; /* "127.0.0.1:5000 - cid:7" and what the first CONNECT adds; read by any loop */
    char *proxy;           /* key of the trusted proxy that it came through; NULL: none */
    char *first_label;     /* the one without, kept for who may be reading it */
    struct net_timer auth_timer; /* auth timeout; before that TLS timeouts */
    struct net_timer ping_timer;
    int64_t start, last_active; /* monotonic ns */
    int64_t start_wall;         /* the same start in ns of Unix time */
    int64_t rtt;                /* ns; 0: not measured */
    int64_t rtt_start;          /* when the last PING was sent; 0: none yet */
    int64_t stall_budget;       /* ns left of this read's 10 ms */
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

static inline struct delivery *client_delivery(const struct client *c)
{
    return delivery_on(c->host->delivery, c->conn.loop);
}

/* A line about this client, with its label in front. The arguments are evaluated only when the level is on.
 */
__attribute__((format(printf, 3, 4))) void client_log_at(struct client *c, enum log_level level,
                                                         const char *fmt, ...);
/* Takes a line from the log budgets of the client and of all clients. Debug and trace lines are free. */
bool client_may_log(struct client *c, enum log_level level);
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

/* A duration as Go's logs write it; returns buf. */
const char *client_duration(int64_t ns, char buf[CODEC_DURATION_TEXT]);

void client_make_nonce(struct client *c);
struct codec_connect client_options_so_far(const struct client *c);
/* Check who this is, as CONNECT does: client_speech hears of the end, perhaps before this returns. */
void client_login(struct client *c, const struct codec_connect *said);
/* The same of who is connected, and keeps its subscriptions; it must not change its account. */
void client_login_again(struct client *c, const struct codec_connect *said);
/* What CONNECT said, and who it became since; NULL before the first one. */
const struct codec_connect *client_said(const struct client *c);

/* For a client of another language: the same checks, and the subscription is of that kind and has these flags
 * of it; `max` of struct sub is that kind's to use, too. NULL: it was refused, which the log says. */
struct sub *client_add_sub(struct client *c, slice subject, slice queue, slice sid, enum delivery_kind kind,
                           uint8_t flags, uint32_t max);
void client_drop_sub(struct client *c, struct sub *sub);

/* What its account's mappings make of a subject; empty: the message is lost. Good until the next publish. */
slice client_map_subject(struct client *c, slice subject);
/* Count a message that it publishes, which has a header, and ask its permissions about the mapped subject;
 * false: the log says why not. */
bool client_admit(struct client *c, struct message *m);
/* Logs the rule behind a violation, unless it is the same as last time. That takes a line of its own, because
 * programs match the Go server's line. */
void client_log_rule(struct client *c, bool publish, slice subject, slice queue);
/* Say that it may not publish there. */
void client_refuse_subject(struct client *c, slice subject);

static inline bool client_tracing(const struct client *c)
{
    return log_enabled(c->host->log, LOG_TRC);
}

void client_trace_payload(struct client *c, const char *direction, slice payload, uint32_t hdr_size);

#endif
