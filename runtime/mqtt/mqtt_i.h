/* mqtt_i.h: what the files of runtime/mqtt share; nothing else includes it. Sessions are in session.h.
 *
 * Threads. A connection belongs to its loop, and so do its session and their requests to JetStream. An
 * account's state is shared by all loops, under short locks that are never held together. */
#ifndef MQTT_MQTT_I_H
#define MQTT_MQTT_I_H

#include "client/client_principal.h"
#include "mqtt/alias.h"
#include "mqtt/fault.h"
#include "mqtt/mqtt.h"
#include "mqtt/properties.h"
#include "base/table.h"
#include "mqtt/topic.h"
#include <midge/mqtt.h>

enum {
    MQTT_HASH = 8,             /* characters of a hash */
    MQTT_TOKEN = 22,           /* ... of a unique token */
    MQTT_NAME = 64,            /* room for the names made of them */
    MQTT_ACK_WINDOW = 1024,    /* acknowledgements that wait for JetStream before reading stops */
    MQTT_REFERENCE_MAX = 1024, /* bytes of a server reference */
};

#define MQTT_SECOND INT64_C(1000000000)

/* Error codes of the JetStream API. */
enum {
    MQTT_JS_NO_CONSUMER = 10014,
    MQTT_JS_NO_MESSAGE = 10037,
    MQTT_JS_NO_SEQUENCE = 10043,
    MQTT_JS_NO_STREAM = 10059,
    MQTT_JS_WRONG_SEQUENCE = 10071,
    MQTT_JS_SEQUENCE_IN_FLIGHT = 10164, /* a replicated stream has another write to the subject under way */
};

/* Flags of struct sub that belong to DELIVERY_MQTT; CLIENT_SUB_CHECK_DENY is one, too. */
#define MQTT_SUB_STORED   0x20 /* QoS above 0: what MQTT stores comes through a consumer */
#define MQTT_SUB_RESERVED 0x40 /* mqtt_is_reserved */

/* What MQTT 5 says of a subscription, in one number: its identifier (0: none) and these bits. `max` of its
 * struct sub has it. */
#define MQTT_OPTIONS_ID   0x0fffffffu
#define MQTT_NO_LOCAL     0x10000000u /* not what its own session publishes */
#define MQTT_AS_PUBLISHED 0x20000000u /* with the retain flag that the publisher set */
#define MQTT_OPTIONS_ALL  0x3fffffffu

/* The header of messages that were published to be retained. */
#define MQTT_RETAIN_LINE "Nmqtt-Retain:1\r\n"

/* The header that counts, whatever MQTT 5 adds to it. */
#define MQTT_COUNTED_HDR SLICE_LIT("NATS/1.0\r\nNmqtt-Pub:0\r\n\r\n")

/* ---- questions to JetStream: calls.c ---- */

struct mqtt_account;
struct mqtt_session;

struct mqtt_question {
    const char *kind; /* two letters: docs/spec/mqtt.md, 6.1 */
    slice hash;       /* of SP: of the client id */
    slice subject, hdr, body;
    int64_t timeout; /* ns, and the request fails at once if nothing subscribes; 0: js_api_timeout */
};

/* The answer, or why there is none. Slices live during the call. */
struct mqtt_reply {
    const char *failed; /* NULL: there is one */
    slice data;
};
typedef void mqtt_answer(void *ctx, const struct mqtt_reply *r);

/* [loop] Ask; `answer` is called on this loop, once, and never before this returns. ctx must live until then.
 * false: out of memory or the loop has stopped, and nothing is sent. */
bool mqtt_ask(struct mqtt_account *a, struct net_loop *l, const struct mqtt_question *q, mqtt_answer *answer,
              void *ctx);
/* [loop] Publish without a reply: acknowledgements. */
void mqtt_tell(struct mqtt_account *a, struct net_loop *l, slice subject, slice hdr, slice body);
/* [loop] Sends a request to the JetStream API whose replies go to a subscription of the caller's. */
void mqtt_tell_with_reply(struct mqtt_account *a, struct net_loop *l, slice subject, slice reply, slice body);
/* [loop] Subscribes a function of the server in the account. Returns NULL on allocation failure. */
struct sub *mqtt_subscribe(struct mqtt_account *a, struct epoch_reader *r, slice subject,
                           struct delivery_service *service);
/* Writes the body of a request that deletes one message. */
slice mqtt_delete_body(uint64_t seq, char out[MQTT_NAME]);
/* [loop] All that wait are told that no answer comes. */
void mqtt_calls_end(struct mqtt_host *h, struct net_loop *l);
bool mqtt_calls_open(struct mqtt_account *a, struct epoch_reader *r);

/* An answer of the JetStream API, or to a message that was stored. */
struct mqtt_js_message {
    slice subject, hdrs, data;
    uint64_t seq;
};
struct mqtt_js_error {
    int64_t code, err_code;
    slice description;
};
struct mqtt_js_answer {
    struct mqtt_js_error error;
    bool has_error;
    struct mqtt_js_message message;
    bool has_message;
    uint64_t seq;
    uint64_t num_pending, num_ack_pending; /* of a consumer */
    struct mqtt_js_position {
        uint64_t consumer_seq, stream_seq;
    } delivered;
    struct mqtt_js_state {
        uint64_t messages, last_seq;
    } state; /* of a stream */
    bool has_delivered, has_state;
    bool did_create, success;
    slice domain;
    struct mqtt_js_config {
        int64_t replicas;
    } config; /* of a stream */
    bool has_config;
    struct codec_json_strings streams; /* names */
    void *memory;                      /* of the strings: to be freed */
};
/* The body that asks a stream for its last message on a subject, in `out`, which the caller frees. */
slice mqtt_last_on(slice subject, struct codec_out *out);
/* false when it is no such answer: error.description says so. Free `memory` in any case. */
bool mqtt_read_answer(const struct mqtt_reply *r, struct mqtt_js_answer *a);
/* Behind mqtt_read_answer: an answer without the part that is wanted is an error, too. */
bool mqtt_has_part(struct mqtt_js_answer *a, bool there);
/* Returns whether the error proves that the stream does not exist. In a cluster, a server that has just
 * started gives the same error for streams that it has not recovered yet. */
bool mqtt_stream_is_gone(const struct mqtt_account *a, const struct mqtt_js_answer *answer);
/* The error as logs have it: with its number, if it has one. Returns out. */
enum { MQTT_ERROR_MAX = 512 };
const char *mqtt_error_text(const struct mqtt_js_error *e, char out[MQTT_ERROR_MAX]);

/* ---- accounts: account.c ---- */

/* Who waits until the streams are there. */
struct mqtt_waiter {
    struct mqtt_waiter *next;
    struct net_task task;
    struct net_loop *loop;
    void (*fn)(void *ctx);
    void *ctx;
};

enum mqtt_account_state { MQTT_ACCOUNT_NEW, MQTT_ACCOUNT_BUILDING, MQTT_ACCOUNT_READY };

/* [any] Runs w->fn on w->loop. */
void mqtt_wake(struct mqtt_waiter *w);

struct mqtt_account {
    struct delivery_service answers;  /* first: who hears the answers */
    struct delivery_service rivals;   /* receives the acks of session records that other servers store */
    struct sub *heard;                /* that of `answers` */
    struct mqtt_migration *migration; /* old sessions on their way; NULL: none */
    struct origin_client who;         /* as whom it asks JetStream: in a cluster others answer */
    int64_t since;                    /* Unix time of it, ns */
    struct mqtt_account *next;
    struct mqtt_host *host;
    struct account *account; /* a reference */
    pthread_mutex_t lock;
    enum mqtt_account_state state;
    struct mqtt_building {
        struct net_loop *loop;
        size_t at;
        bool creating;
    } building;                 /* of who makes them */
    char error[MQTT_ERROR_MAX]; /* why the last attempt failed */
    struct mqtt_waiter *waiters;
    struct table sessions;          /* those that this server has open, by hash; under the lock */
    struct mqtt_retained *retained; /* retained.h */
    struct mqtt_reaper *reaper;     /* reaper.h */
    atomic_uint subscribing;        /* connections whose `subscribing` is set */
    atomic_uint reaping;            /* sessions that the reaper has open */
    bool had_records, had_staged; /* $MQTT_sess and $MQTT_qos2in were not empty when the account was opened */
    char domain[MQTT_NAME];       /* of the JetStream that is asked; "": the one at hand */
    bool has_domain;              /* it is configured, perhaps as "" */
    char token[MQTT_NAME];        /* in the subjects of sessions: "" or "<domain>." */
};

/* [loop] The state of an account, made at the first call; NULL when out of memory. */
struct mqtt_account *mqtt_account_of(struct mqtt_host *h, struct account *a, struct epoch_reader *r);
void mqtt_account_free(struct mqtt_account *a, struct epoch_reader *r);
/* [loop] Run fn when its streams are there, or cannot be (a->error); perhaps before this returns. */
bool mqtt_account_ready(struct mqtt_account *a, struct net_loop *l, struct mqtt_waiter *w);
/* [any] The head of a list that only grows at its front. */
struct mqtt_account *mqtt_first_account(struct mqtt_host *h);

/* ---- the same client id on another server: takeover.c ---- */

bool mqtt_rivals_open(struct mqtt_account *a, struct epoch_reader *r);
/* [any loop] Serves a request of another server to this one. Returns false when the message is none. */
bool mqtt_take_peer_request(struct mqtt_account *a, struct net_loop *l, const struct message *m);

/* ---- sessions of old versions: migrate.c ---- */

/* [loop] Take them over, as far as that goes; then `done`, perhaps before this returns. */
void mqtt_migrate_sessions(struct mqtt_account *a, struct net_loop *l, void (*done)(struct mqtt_account *));
void mqtt_migration_free(struct mqtt_account *a);
/* [loop] Retained messages: `info` is what JetStream says of their stream. error: why it cannot be used. */
void mqtt_migrate_retained(struct mqtt_account *a, struct net_loop *l, slice info,
                           void (*done)(struct mqtt_account *, const char *error));

/* ---- the host ---- */

struct mqtt_call_list {
    struct table open; /* by id */
    uint64_t last_id;
    bool stopped;
};

struct mqtt_host {
    struct client_host *clients;
    char *server_reference; /* NULL: none */
    char *domain;           /* of the JetStream that is asked; "": the one at hand */
    char node[MQTT_HASH + 1];
    pthread_mutex_t lock;
    struct mqtt_settings settings; /* under the lock */
    atomic_uint max_ack_pending;   /* the same as in them, for who delivers */
    struct mqtt_account *accounts;
    struct mqtt_call_list calls[NET_LOOPS_MAX]; /* each its loop's */
    int64_t start;                              /* of the server, in ns of Unix time */
    uint64_t seed;                              /* of hash tables */
    bool alone;                                 /* no other server can have sessions in the same streams */
    atomic_bool ending; /* the server is shutting down: no session is opened for a client */
    atomic_uint open_sessions;
    struct mqtt_waiter prepare; /* of mqtt_host_prepare */
    struct mqtt_ending {
        struct net_timer timer;
        struct net_loop *loop;
        int64_t deadline;
        void (*done)(void *ctx);
        void *ctx;
    } end; /* of mqtt_host_end */
};
struct mqtt_settings mqtt_settings_now(struct mqtt_host *h);
void mqtt_hash(slice name, char out[MQTT_HASH + 1]);
/* 22 random characters and a NUL. */
void mqtt_token(struct mqtt_host *h, char out[MQTT_TOKEN + 1]);

/* ---- connections ---- */

struct mqtt_will {
    uint8_t qos;
    bool retain;
    bool lost;      /* by a mapping: nobody will get it */
    uint32_t delay; /* s */
    slice subject, payload, properties;
    uint8_t bytes[];
};

/* An acknowledgement to the client that waits for JetStream; they leave in order. */
struct mqtt_ack {
    struct mqtt_ack *next;
    struct client *client;        /* held */
    struct mqtt_session *session; /* of QoS 2: does not close while `waits` > 0; else NULL */
    uint64_t staged;              /* of PUBCOMP: the staged copy to delete after the other answers; 0: none */
    uint8_t type;                 /* enum codec_mqtt_type */
    uint16_t id;
    uint8_t reason; /* for MQTT 5 */
    uint8_t waits;  /* for so many answers */
    bool dropped;   /* its connection is gone: the last answer frees it */
};

struct mqtt {
    struct codec_mqtt parser;
    struct mqtt_host *host;
    struct mqtt_account *account;
    struct mqtt_session *session; /* NULL before the login has claimed one, and after the close */
    struct mqtt_will *will;
    int64_t keep_alive; /* ns */
    struct mqtt_ack *acks, **acks_end;
    uint32_t ack_count;
    bool greeted;                     /* CONNACK is out */
    bool clean;                       /* no session from before */
    bool ends;                        /* the session goes with the connection */
    int64_t expiry;                   /* ns; of the session that stays */
    uint32_t receive_max, max_packet; /* what the client takes; 0: all */
    uint32_t alias_max;               /* the highest alias that it takes */
    struct mqtt_aliases *aliases;     /* the client's; NULL: none yet */
    struct mqtt_aliases *own_aliases; /* the server's; under the outbox lock */
    struct mqtt_proof *proof;         /* that is being asked for: prove.c; NULL: none */
    bool proved;                      /* its login was by enhanced authentication */
    bool named;                       /* by this server */
    atomic_bool subscribing;          /* a SUBSCRIBE is creating consumers; read by publishers on any loop */
    int64_t waits_since,
        may_wait_at; /* as a publisher, for such a SUBSCRIBE; waits_since is 0 when it does not */
    uint8_t *staged; /* a bit for each QoS 2 packet id that was staged and not released; NULL: none yet */
    bool bridge;     /* a mosquitto bridge: all its filters are "no local" and "retain as published" */
    bool held_back;  /* parked for the window of acknowledgements */
    uint8_t reason;  /* why it ends, for MQTT 5; 0: follows from how it is closed */
};

static inline struct mqtt *mqtt_of(const struct client *c)
{
    return c->own;
}

void mqtt_send(struct client *c, const void *bytes, size_t len);
/* How long a session stays, in ns, out of seconds as MQTT 5 says them; 0: for ever. */
static inline int64_t mqtt_expiry(uint32_t seconds)
{
    return seconds == UINT32_MAX ? 0 : seconds * INT64_C(1000000000);
}
static inline bool mqtt_is_v5(const struct client *c)
{
    return mqtt_of(c)->parser.version == 5;
}
/* `reason` is that of MQTT 5 (enum mqtt_reason); 3.1.1 gets its return code, or nothing when it has none. */
void mqtt_send_connack(struct client *c, bool present, uint8_t reason);
/* An acknowledgement; only MQTT 5 hears the reason. */
void mqtt_send_id(struct client *c, enum codec_mqtt_type type, uint16_t id, uint8_t reason);
/* End it with a line in the log. */
__attribute__((format(printf, 2, 3))) void mqtt_fail(struct client *c, const char *fmt, ...);
/* The same, and MQTT 5 is told the reason. */
#define mqtt_fail_for(c, why, ...)   \
    do {                             \
        mqtt_of(c)->reason = (why);  \
        mqtt_fail((c), __VA_ARGS__); \
    } while (0)

/* trace.c: only while client_tracing */
void mqtt_trace_in(struct client *c, const struct codec_mqtt_event *ev);
void mqtt_trace_fault(struct client *c, enum codec_mqtt_type type, const char *text);
void mqtt_trace_out(struct client *c, const struct codec_mqtt_event *ev);

/* deliver.c: a PUBLISH to the outbox, whose lock is held. Returns false when the packet is longer than the
 * client accepts or the subject is no valid topic. */
struct mqtt_out {
    slice subject; /* its topic is made of it */
    slice payload;
    slice hdr, reply; /* for MQTT 5 */
    bool stored;      /* it comes from one of MQTT's streams */
    uint32_t options; /* of the subscription */
    uint8_t flags;    /* of the first byte */
    uint16_t id;      /* 0: QoS 0 */
};
bool mqtt_put_publish(struct client *to, const struct mqtt_out *p, struct body *shared, struct touched *t);

/* Returns the retain bit of a live message for a subscription with these options. */
uint8_t mqtt_retain_flag(uint32_t options, slice hdr);

/* spread.c */

struct mqtt_publication {
    slice subject, payload; /* subject: after the account's mappings */
    uint8_t qos;
    bool retain;
    bool tells_retain;  /* spread.c sets it */
    const char *msg_id; /* of the stored copy; "": none */
    slice lines, reply; /* what MQTT 5 says besides */
};
/* Who publishes, perhaps after its connection has gone. */
struct mqtt_speaker {
    struct mqtt_account *account;
    struct net_loop *loop;
    struct origin *from;
    slice user;            /* empty: not known */
    const char *session;   /* of MQTT 5: its hash; "" else */
    struct client *client; /* NULL: it has gone */
};
/* [loop] Publish what is allowed; what JetStream keeps of it is waited for by `a`, if there is one. */
void mqtt_spread(const struct mqtt_speaker *s, const struct mqtt_publication *p, struct mqtt_ack *a);

/* publish.c */
void mqtt_on_publish(struct client *c, const struct codec_mqtt_publish *p);
/* Counts a message and checks the client's permission to publish it. Logs a refusal. */
bool mqtt_admit(struct client *c, struct message *m);
void mqtt_on_pubrel(struct client *c, uint16_t id);
void mqtt_drop_acks(struct client *c);
/* The client as who publishes now. */
struct mqtt_speaker mqtt_speaker_of(struct client *c);
/* Ask for something that an acknowledgement waits for. Or count an answer that somebody else asks for; then
 * mqtt_ack_settle must follow, once. */
void mqtt_ack_ask(struct mqtt_ack *a, const struct mqtt_question *q);
void mqtt_ack_wait(struct mqtt_ack *a);
void mqtt_ack_settle(struct mqtt_ack *a);

/* will.c */
/* Its subject is what the mappings of the account before the login make of the topic: those of the global
 * one. Empty: it is no topic. NULL: out of memory. */
struct mqtt_will *mqtt_will_new(struct client *c, const struct codec_mqtt_connect *p);
void mqtt_free_will(struct client *c);
/* [its loop, still bound to its account] The connection closes: publishes its will, or hands a delayed one to
 * the reaper. */
void mqtt_will_on_close(struct client *c, const struct mqtt_session *s, enum close_reason why);
/* [loop] Publishes a will whose permissions have been checked. */
void mqtt_will_publish(const struct mqtt_speaker *s, const struct mqtt_will *w);

/* login.c */
void mqtt_on_connect(struct client *c, const struct codec_mqtt_connect *p);
void mqtt_begin_session(struct client *c);

/* prove.c: enhanced authentication */
#define MQTT_AUTH_METHOD "nkey"

/* false: the client does not say that it wants it. Else it was asked for a proof, or refused. */
bool mqtt_ask_proof(struct client *c, const struct codec_mqtt_connect *p, const struct codec_connect *said);
void mqtt_on_auth(struct client *c, const struct codec_mqtt_reason *p);
/* It was let in once more, and is told so. */
void mqtt_proved_again(struct client *c);
void mqtt_proof_free(struct client *c);
/* subscribe.c */
void mqtt_on_subscribe(struct client *c, const struct codec_mqtt_filters *p);
/* Sets or clears `subscribing`. */
void mqtt_set_subscribing(struct client *c, bool subscribing);
/* Returns true, with the connection parked for a moment, when a PUBLISH should be read again later. */
bool mqtt_wait_for_subscribers(struct client *c, const struct codec_mqtt_publish *p);
void mqtt_on_unsubscribe(struct client *c, const struct codec_mqtt_filters *p);

#endif
