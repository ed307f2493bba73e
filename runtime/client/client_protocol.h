/* client_protocol.h: a client connection as a protocol's code sees it. This directory implements the NATS
 * protocol with it, and runtime/mqtt, whose connections are clients too, implements MQTT. Other code uses
 * client.h.
 *
 * Owner thread: the client's loop.
 *
 * Tests: scenarios_client, scenarios_accounts, client_libnats */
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
    STAGE_TLS_FIRST, /* Waiting to see whether a ClientHello arrives before INFO is sent. */
    STAGE_TLS_SNIFF, /* INFO is sent; waiting for 6 bytes that tell TLS from plain text */
    STAGE_HANDSHAKE, /* TLS handshake under way */
};

/* A PUB whose payload is incomplete. It keeps a copy of the control line, because the read buffer is reused.
 * A large payload is read directly into `body`. */
struct pending_pub {
    struct body *body;           /* NULL if the payload is collected in the connection's spill buffer. */
    bool skip;                   /* The publish was refused, so its payload is discarded. */
    struct codec_client_pub pub; /* slices point into text */
    uint8_t text[];
};

/* A flag of struct sub that this layer owns: each delivery is checked against the permissions. */
#define CLIENT_SUB_FILTERED 0x80

/* Quoted subjects in errors are cut here. */
#define CLIENT_QUOTE_MAX 16640

/* The callbacks of a protocol other than NATS, such as MQTT. The client code calls them instead of writing
 * NATS protocol itself. */
struct client_speech {
    /* Parses received bytes, and returns how many it has consumed, like net_conn_handler.bytes. */
    size_t (*bytes)(struct client *c, slice in);
    /* Optional. Called after a successful login, once the client is bound to its account. */
    void (*let_in)(struct client *c);
    void (*refused)(struct client *c); /* Optional. The login was refused. The client is closed next. */
    /* Optional. Gets the text of each -ERR that a NATS client would get. */
    void (*error)(struct client *c, slice text);
    /* Optional. A reload, a JWT update or a new login may have changed its permissions or limits; the
     * subscriptions in `subs` have been checked already. It may close the client. */
    void (*reauthorized)(struct client *c);
    /* Optional. A reload has removed its user or account; it is closed next. */
    void (*removed)(struct client *c);
    /* Optional. The write deadline has passed, in which the socket took some bytes if `wrote`. Returns true
     * if the server itself has filled the socket, so that the client is no slow consumer. */
    bool (*is_paced)(struct client *c, bool wrote);
    /* Optional. Called at the end of the client's input. Returns true if the client still awaits a response.
     * The protocol has then paused the connection, and closes it later. */
    bool (*outlasts_input)(struct client *c);
    /* Optional. Returns whether a request has begun and has not got its response. */
    bool (*has_open_request)(const struct client *c);
    /* The client is about to be closed. Output that this callback writes is still sent. */
    void (*last_words)(struct client *c, enum close_reason why);
    /* The client is closing, but is still bound to its account. */
    void (*leaving)(struct client *c, enum close_reason why);
    void (*free)(struct client *c);
};

struct client {
    /* It must be the first member, so that a pointer to the connection is also one to the client. */
    struct net_conn conn;
    struct client_host *host;
    uint64_t cid;
    struct principal principal;
    /* The auth callout service's account, while a refusal by that service is being reported. */
    struct account *refused_by;
    /* The account that is at its connection limit, while the client is being closed for that reason. */
    struct account *turned_away;
    struct codec_client parser;
    struct sid_map subs;
    struct pending_pub *pending;
    struct waiting_publish *waiting_publish; /* a publish that awaits a peer's reply, or NULL */
    struct client_options *options;          /* what CONNECT said; NULL before the first one */
    struct origin origin;                    /* The client as the origin of the messages that it publishes. */
    struct origin_client who;                /* Gives the delivery code the client's details on request. */
    /* The shadow subscriptions that stream imports create for this client in other accounts. */
    struct shadows shadows;
    struct cert_identity *cert; /* The identity in the peer's certificate, if that selects the user. */
    struct auth_attempt *auth;  /* The authentication in progress, or NULL. */
    /* The state of the client's latest request, which client_retire.c tracks, or NULL. */
    struct last_request *last_request;
    /* The time of the first client_retire call, which prepares to close the client, or 0. */
    int64_t retired_at;
    struct log_budget log_budget;
    uint32_t
        logged_rules[2];  /* hashes of the subscribe and publish rules that client_log_rule has named last */
    struct sub **expired; /* auto-unsubscribed, to be removed by the owner; under the outbox lock */
    uint32_t expired_count, expired_cap;
    /* An expired subscription could not be listed for lack of memory, so the owner must scan all
     * subscriptions. */
    bool expired_lost;
    _Atomic(char *) label; /* "127.0.0.1:5000 - cid:7" and what the first CONNECT adds; read by any loop */
    char *proxy;           /* key of the trusted proxy that it came through; NULL: none */
    /* The label from before the first CONNECT. It is kept because another loop may still be reading it. */
    char *first_label;
    /* The timer for the authentication timeout. Before the login it serves for the TLS timeouts. */
    struct net_timer auth_timer;
    struct net_timer ping_timer;
    int64_t start, last_active; /* monotonic ns */
    int64_t start_wall;         /* the same start in ns of Unix time */
    int64_t rtt;                /* ns; 0: not measured */
    int64_t rtt_start;          /* when the last PING was sent; 0: none yet */
    /* The ns for which the client may still be stalled as a fast producer, out of 10 ms for each read. */
    int64_t stall_budget;
    uint64_t consumed; /* The total number of input bytes that the parser has consumed. */
    uint64_t in_msgs, in_bytes;
    uint64_t stalls; /* how often it was held back as a fast producer */
    uint32_t pings_out;
    enum close_reason reason;
    uint8_t stage;
    uint8_t kind; /* enum client_kind */
    /* The callbacks of the client's protocol, such as MQTT, or NULL for a NATS client. */
    const struct client_speech *speech;
    void *own; /* The state that the protocol in `speech` keeps for this client. */
    /* The cookies of a WebSocket handshake, until CONNECT has used them, or NULL. */
    struct client_cookies *cookies;
    char *stamp; /* The value of the header that names the client's user (delivery/stamp.h), or NULL. */
    const char *needs_secret; /* If set, the login needs a password, token or key; the text says why. */
    /* The list `expired` has subscriptions that the client's loop must remove. */
    _Atomic bool attention;
    bool verbose, pedantic, headers, no_responders;
    bool auth_required, connected, first_pong_sent;
    /* An authentication has bound the client to its account, as opposed to the default binding. */
    bool authenticated;
    /* The client is in the auth callout service's account, so it may not publish callout requests. */
    bool no_callout;
    bool counted;    /* counted against max_connections */
    bool slow;       /* A write deadline has passed, and the overdue output is not written yet. */
    bool in_process; /* It came from the program that embeds the server. */
    bool info_sent;
    bool tls_first; /* the handshake came before INFO */
    uint8_t protocol;
    char ip[INET6_ADDRSTRLEN];
    uint16_t port;
    char nonce[16]; /* 15 characters, or empty */
};

static inline bool client_is_mqtt(const struct client *c)
{
    return c->kind == CLIENT_MQTT || c->kind == CLIENT_MQTT_WEBSOCKET;
}

static inline struct delivery *client_delivery(const struct client *c)
{
    return delivery_on(c->host->delivery, c->conn.loop);
}

/* Logs a line about this client, prefixed with its label. The macro client_log evaluates the arguments only
 * if the level is enabled. */
__attribute__((format(printf, 3, 4))) void client_log_at(struct client *c, enum log_level level,
                                                         const char *fmt, ...);
/* Returns whether a line about this client may be logged, and charges it to the log budgets of the client and
 * of all clients. Debug and trace lines are not charged. */
bool client_may_log(struct client *c, enum log_level level);
#define client_log(c, level, ...)                     \
    do {                                              \
        if (log_enabled((c)->host->log, (level)))     \
            client_log_at((c), (level), __VA_ARGS__); \
    } while (0)

/* Like client_log_at, for slices from the network, which a format would cut at a NUL. */
void client_log_parts(struct client *c, enum log_level level, const slice *parts, size_t count);
#define CLIENT_LOG_PARTS(c, level, ...)                              \
    do {                                                             \
        if (log_enabled((c)->host->log, (level))) {                  \
            const slice parts_[] = {__VA_ARGS__};                    \
            client_log_parts((c), (level), parts_, countof(parts_)); \
        }                                                            \
    } while (0)

/* For modules that accept connections themselves (client.c). client_new returns NULL on allocation
 * failure. */
extern const struct net_conn_handler client_handler;
struct client *client_new(void);
/* Gives a client whose connection is established its ID and label.
 * `forwarded` is the original client's address as a proxy reports it, or empty. */
void client_begin(struct client *c, struct client_host *h, enum client_kind kind, slice forwarded);
/* Starts a client on an upgraded connection (client_tls.c): sends INFO, counts it against max_connections,
 * reads its certificate, and starts parsing. */
void client_begin_upgraded(struct client *c);
/* Like client_begin_upgraded, for a port that starts with TLS or has no TLS. */
void client_begin_direct(struct client *c);

/* A duration as Go's logs write it; returns buf. */
const char *client_duration(int64_t ns, char buf[CODEC_DURATION_TEXT]);

/* Adds the client's name and user to the label that its log lines show. Later calls do nothing. */
void client_extend_label(struct client *c);
void client_make_nonce(struct client *c);
/* Returns the options of the client's last CONNECT, or the defaults if it has sent none. */
struct codec_connect client_options_so_far(const struct client *c);
/* Authenticates the client as a CONNECT does. A callback of client_speech gets the result, perhaps before
 * this returns. */
void client_login(struct client *c, const struct codec_connect *said);
/* Authenticates a connected client again. It keeps its subscriptions, and is refused if its account would
 * change. */
void client_login_again(struct client *c, const struct codec_connect *said);
/* Returns the CONNECT options, with the user that the authentication has assigned, or NULL before the first
 * CONNECT. */
const struct codec_connect *client_said(const struct client *c);

/* Subscribes for a client of another protocol, with the same checks as SUB. The subscription gets this
 * delivery kind, which defines the meaning of `flags` and `max`. Returns NULL, and logs the reason, if it is
 * refused. */
struct sub *client_add_sub(struct client *c, slice subject, slice queue, slice sid, enum delivery_kind kind,
                           uint8_t flags, uint32_t max);
void client_drop_sub(struct client *c, struct sub *sub);

/* Returns the subject after the account's mappings, or an empty slice if they drop the message. The result is
 * valid until the next publish. */
slice client_map_subject(struct client *c, slice subject);
/* Counts a message that the client publishes, which has a header, and checks the permissions for its mapped
 * subject. Returns false, and logs the reason, if it is refused. */
bool client_admit(struct client *c, struct message *m);
/* Returns whether the client may publish the message on its mapped subject, and may request the actions in
 * its headers. If not, it reports a violation. The reply subject is not checked. */
bool client_may_publish_message(struct client *c, const struct message *m);
/* Counts and publishes a message that has passed client_may_publish_message, and returns the number of its
 * receivers. A slow receiver may pause the connection. */
uint32_t client_publish_message(struct client *c, const struct message *m);
/* Logs the rule behind a violation, unless it is the same as last time. That takes a line of its own, because
 * programs match the Go server's line. */
void client_log_rule(struct client *c, bool publish, slice subject, slice queue);
/* Reports a permissions violation for a publish to this subject. */
void client_refuse_subject(struct client *c, slice subject);

static inline bool client_tracing(const struct client *c)
{
    return log_enabled(c->host->log, LOG_TRC);
}

void client_trace_payload(struct client *c, const char *direction, slice payload, uint32_t hdr_size);

#endif
