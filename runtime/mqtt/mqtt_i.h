/* mqtt_i.h: what the files of runtime/mqtt share; nobody else includes it.
 *
 * Threads. A connection belongs to its loop, and so do the questions that it asks of JetStream and the job
 * that may be waiting for an answer. An account's state and its sessions are shared by all loops: each has a
 * short lock. Order of locks: account, session, outbox. */
#ifndef MQTT_MQTT_I_H
#define MQTT_MQTT_I_H

#include "client/client_principal.h"
#include "mqtt/alias.h"
#include "mqtt/fault.h"
#include "mqtt/mqtt.h"
#include "mqtt/properties.h"
#include "mqtt/topic.h"
#include <midge/mqtt.h>

enum {
    MQTT_HASH = 8,              /* characters of a hash */
    MQTT_TOKEN = 22,            /* ... of a unique token */
    MQTT_NAME = 64,             /* room for the names made of them */
    MQTT_ACK_WINDOW = 1024,     /* acknowledgements that wait for JetStream before reading stops */
    MQTT_PENDING_TOTAL = 65535, /* of all consumers of a session */
    MQTT_REFERENCE_MAX = 1024,  /* bytes of a server reference */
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
struct mqtt_call;
struct mqtt_job;

struct mqtt_question {
    const char *kind; /* two letters: docs/spec/mqtt.md, 6.1 */
    slice hash;       /* of SP: of the client id */
    slice subject, hdr, body;
};

/* The answer, or why there is none. Slices live during the call. */
struct mqtt_reply {
    const char *failed; /* NULL: there is one */
    slice data;
};
typedef void mqtt_answer(void *ctx, const struct mqtt_reply *r);

/* [loop] Ask; `answer` is called on this loop, once, and never before this returns. ctx must live until then.
 * answer NULL: nobody waits. false: out of memory, nothing is asked. */
bool mqtt_ask(struct mqtt_account *a, struct net_loop *l, const struct mqtt_question *q, mqtt_answer *answer,
              void *ctx);
/* [loop] Publish without a reply: acknowledgements. */
void mqtt_tell(struct mqtt_account *a, struct net_loop *l, slice subject, slice hdr, slice body);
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
    uint64_t num_pending; /* of a consumer */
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
/* The error as logs have it: with its number, if it has one. Returns out. */
enum { MQTT_ERROR_MAX = 512 };
const char *mqtt_error_text(const struct mqtt_js_error *e, char out[MQTT_ERROR_MAX]);

/* ---- sessions: session.c ---- */

/* One consumer of a session, as a subscriber to its deliver subject. */
struct mqtt_feed {
    struct delivery_service service; /* first */
    struct epoch_node dead;
    struct mqtt_session *session; /* a reference */
    struct mqtt_feed *next;
    struct sub *sub; /* while the session has a connection; NULL else */
    uint8_t qos;
    bool pubrel;      /* delivers PUBRELs */
    bool reserved;    /* mqtt_is_reserved, of the filter */
    uint32_t options; /* the filter's */
    uint32_t max_pending;
    char durable[MQTT_NAME], deliver[MQTT_NAME];
    char *config; /* JSON, as it was created */
    char id[];    /* in the session's record: the filter, or "<parent> fwc" */
};

struct mqtt_filter {
    struct mqtt_filter *next;
    uint8_t qos;
    uint32_t options; /* MQTT_OPTIONS_ALL */
    uint32_t len;
    char subject[];
};

enum mqtt_pending_state { MQTT_PENDING_ACK, MQTT_PENDING_REC, MQTT_PENDING_COMP };

/* A packet id in use: a PUBLISH or PUBREL that the client has not acknowledged. */
struct mqtt_pending {
    struct mqtt_feed *feed; /* NULL: a retained message */
    uint64_t seq;           /* in its stream; 0 of a retained message */
    uint16_t id;
    uint8_t qos;
    uint8_t state;       /* enum mqtt_pending_state */
    uint32_t connection; /* of the session, over which it was sent last; 0: none */
    char ack[];          /* JetStream's reply subject */
};

struct mqtt_session {
    atomic_uint refs;
    pthread_mutex_t lock;
    struct mqtt_session *next; /* in the account's bucket; under its lock */
    struct mqtt_account *account;
    char hash[MQTT_HASH + 1];
    bool busy;      /* somebody connects, subscribes or leaves; under the account's lock, as the next */
    int64_t left;   /* when its connection went; 0: it has one, or never had */
    int64_t expiry; /* ns that it stays then; 0: for ever (or not at all, when it is clean) */
    bool listed;
    _Atomic int64_t replaced; /* when a connection took it from another; 0: not lately */
    /* Under its own lock: */
    struct mqtt_absence *absence;                    /* NULL: nobody waits for its connection */
    struct client *owner;                            /* NULL: it has no connection */
    struct net_loop *loop;                           /* the owner's */
    struct mqtt_pending **pending;                   /* open addressing by id; NULL: none */
    uint32_t pending_mask, pending_count, publishes; /* publishes: those that the limit counts */
    uint16_t last_id;
    uint32_t connection;  /* number of its connections */
    uint32_t max_pending; /* what its client takes at once; UINT32_MAX: what the server sends */
    /* Of who has made it busy: */
    bool clean, loaded;
    uint64_t seq; /* of its record; 0: not stored */
    struct mqtt_filter *filters;
    struct mqtt_feed *feeds;
    uint32_t total_pending; /* max_ack_pending of all feeds */
    char id[];              /* the client id */
};

struct mqtt_session *mqtt_session_new(struct mqtt_account *a, slice client_id);
struct mqtt_session *mqtt_session_ref(struct mqtt_session *s);
void mqtt_session_drop(struct mqtt_session *s);
struct mqtt_filter *mqtt_filter_find(const struct mqtt_session *s, slice subject);
struct mqtt_feed *mqtt_feed_find(const struct mqtt_session *s, slice id);
/* Is it the consumer of that filter, or of its parent ("<parent> fwc")? */
bool mqtt_feed_is_of(const struct mqtt_feed *f, slice subject);
/* Let it deliver as its filter says now. */
void mqtt_feed_follow(const struct mqtt_session *s, struct mqtt_feed *f);
/* [the loops are gone] Its consumers hold it, too. */
void mqtt_session_end(struct mqtt_session *s);
/* Forget filters, feeds and packet ids: it is as new. Its connection has no subscriptions. */
void mqtt_session_reset(struct mqtt_session *s, struct epoch_reader *r);
void mqtt_feed_free(struct mqtt_session *s, struct mqtt_feed *f, struct epoch_reader *r);
/* The record of docs/spec/mqtt.md, 6.5; out grows. */
void mqtt_session_write(const struct mqtt_session *s, struct codec_out *out);
#define MQTT_OTHER_ID "stored session does not match client ID"
/* What a record says, into an empty session. NULL, or what is wrong: MQTT_OTHER_ID, or with its JSON. */
const char *mqtt_session_read(struct mqtt_session *s, slice json);

/* Packet ids; the session's lock is held. NULL: none is free, or no memory. */
struct mqtt_pending *mqtt_pending_add(struct mqtt_session *s, uint16_t id, slice ack);
struct mqtt_pending *mqtt_pending_find(const struct mqtt_session *s, uint16_t id);
struct mqtt_pending *mqtt_pending_of(const struct mqtt_session *s, const struct mqtt_feed *f, uint64_t seq);
void mqtt_pending_remove(struct mqtt_session *s, struct mqtt_pending *p);
/* The next id that is not in use; 0: none. */
uint16_t mqtt_next_id(struct mqtt_session *s);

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

#define MQTT_BUCKETS 1024

struct mqtt_retained {
    struct mqtt_retained *next;
    char *source; /* the user who published it on this server; NULL: nobody known */
    uint32_t len;
    char subject[];
};

struct mqtt_account {
    struct delivery_service answers;  /* first: who hears the answers */
    struct delivery_service retained; /* ... and the retained messages */
    struct delivery_service rivals;   /* ... and the sessions that other servers store */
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
    struct mqtt_session *sessions[MQTT_BUCKETS];
    struct mqtt_retained *kept[MQTT_BUCKETS];
    size_t kept_count;
    atomic_bool kept_wanted, kept_known; /* there were some at the start; all of them have come */
    char domain[MQTT_NAME];              /* of the JetStream that is asked; "": the one at hand */
    bool has_domain;                     /* it is configured, perhaps as "" */
    char token[MQTT_NAME];               /* in the subjects of sessions: "" or "<domain>." */
};

/* [loop] The state of an account, made at the first call; NULL when out of memory. */
struct mqtt_account *mqtt_account_of(struct mqtt_host *h, struct account *a, struct epoch_reader *r);
void mqtt_account_free(struct mqtt_account *a, struct epoch_reader *r);
/* [loop] Run fn when its streams are there, or cannot be (a->error); perhaps before this returns. */
bool mqtt_account_ready(struct mqtt_account *a, struct net_loop *l, struct mqtt_waiter *w);
/* The session of a client id, made if there is none. [any] */
struct mqtt_session *mqtt_session_of(struct mqtt_account *a, slice client_id);
void mqtt_session_unlist(struct mqtt_session *s);
/* The same, unless somebody else is about to take it: false. `entered`: the caller's login still has it. */
bool mqtt_session_retire(struct mqtt_session *s, bool entered);
/* One in memory, with a reference; NULL: there is none. [any] */
struct mqtt_session *mqtt_session_by_hash(struct mqtt_account *a, slice hash);

/* ---- the same client id on another server: rival.c ---- */

bool mqtt_rivals_open(struct mqtt_account *a, struct epoch_reader *r);

/* ---- sessions of old versions: migrate.c ---- */

/* [loop] Take them over, as far as that goes; then `done`, perhaps before this returns. */
void mqtt_migrate_sessions(struct mqtt_account *a, struct net_loop *l, void (*done)(struct mqtt_account *));
void mqtt_migration_free(struct mqtt_account *a);
/* [loop] Retained messages: `info` is what JetStream says of their stream. error: why it cannot be used. */
void mqtt_migrate_retained(struct mqtt_account *a, struct net_loop *l, slice info,
                           void (*done)(struct mqtt_account *, const char *error));

/* ---- retained messages: retained.c ---- */

/* There is one, published by `source` if that is known; or there is none any more. */
void mqtt_retained_note(struct mqtt_account *a, slice subject, bool there, slice source);
void mqtt_retained_free(struct mqtt_retained *k);
/* [any] Those that were there when the account began have not all come yet. */
bool mqtt_retained_wait(const struct mqtt_account *a);
enum delivery_verdict mqtt_retained_take(struct delivery_service *s, struct delivery *d, struct origin *from,
                                         struct message *m);

/* ---- the host ---- */

struct mqtt_call_list {
    struct mqtt_call *first, **end;
    uint64_t last_id;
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
    struct mqtt_job *asleep[NET_LOOPS_MAX];     /* the same */
    struct mqtt_absence *absent[NET_LOOPS_MAX]; /* the same */
    int64_t start;                              /* when the server began; ns of the loops' clock */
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
    struct client *client; /* held */
    uint8_t type;          /* enum codec_mqtt_type */
    uint16_t id;
    uint8_t reason; /* for MQTT 5 */
    uint8_t waits;  /* for so many answers */
    bool dropped;   /* its connection is gone: the last answer frees it */
};

struct mqtt {
    struct codec_mqtt parser;
    struct mqtt_host *host;
    struct mqtt_account *account;
    struct mqtt_session *session; /* NULL: not bound yet, or no more */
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
    bool replaced;                    /* another connection has its session */
    bool held_back;                   /* parked for the window of acknowledgements */
    uint8_t reason;                   /* why it ends, for MQTT 5; 0: follows from how it is closed */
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

/* deliver.c: a PUBLISH to the outbox, whose lock is held. false: it is longer than the client takes. */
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
enum delivery_verdict mqtt_feed_take(struct delivery_service *s, struct delivery *d, struct origin *from,
                                     struct message *m);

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
/* [its loop, still bound] It leaves its session: publish the will, or keep it for later. `stays`: the session
 * does, and hears of mqtt_absence_end when somebody comes. */
void mqtt_absence_begin(struct client *c, struct mqtt_session *s, bool stays);
/* [any, the session is busy] Its client is here; or the session is `over`, and the will is due. */
void mqtt_absence_end(struct mqtt_session *s, bool over);
void mqtt_absences_stop(struct mqtt_host *h, struct net_loop *l);
/* receipts.c */
void mqtt_on_puback(struct client *c, uint16_t id);
void mqtt_on_pubrec(struct client *c, uint16_t id, uint8_t reason);
void mqtt_on_pubcomp(struct client *c, uint16_t id);

/* login.c */
void mqtt_on_connect(struct client *c, const struct codec_mqtt_connect *p);
void mqtt_begin_session(struct client *c);
void mqtt_leave_session(struct client *c);
/* [loop] Its consumers and its record go. */
void mqtt_session_clear(struct mqtt_session *s, struct net_loop *l);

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
void mqtt_on_unsubscribe(struct client *c, const struct codec_mqtt_filters *p);

#endif
