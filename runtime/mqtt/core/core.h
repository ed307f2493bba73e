/* core.h: the state of the MQTT server's host, accounts and connections, its JetStream requests and its
 * control packets. Only runtime/mqtt/ uses it; docs/internals/mqtt.md has the order of the parts.
 *
 * The server stores all MQTT state through the JetStream API, as a client would, so the streams may be on
 * other servers. A "node" is the hash of a server's name. A QoS 2 message is "staged" in $MQTT_qos2in between
 * its PUBLISH and its PUBREL.
 *
 * Threads: a connection belongs to its loop, and so do its session and their requests. A function that takes
 * a client runs on that loop unless it is marked otherwise, and "[loop]" means the loop `l` that is passed.
 * The state of an account is shared by all loops, under short locks that are never held together.
 *
 * Errors: a function that handles a packet closes the connection on a protocol error or allocation
 * failure.
 *
 * Tests: tests/cases/mqtt/, tests/scenarios/mqtt/, test_mqtt_sim */
#ifndef MQTT_CORE_CORE_H
#define MQTT_CORE_CORE_H

#include "base/duration.h"
#include "client/client_principal.h"
#include "mqtt/queues/wire.h"
#include "mqtt/format/alias.h"
#include "mqtt/format/fault.h"
#include "mqtt/mqtt.h"
#include "mqtt/format/properties.h"
#include "base/table.h"
#include "mqtt/format/topic.h"
#include <midge/mqtt.h>

enum {
    MQTT_HASH = 8,   /* characters of a hash */
    MQTT_TOKEN = 22, /* characters of a unique token */
    MQTT_NAME = 64,  /* Bytes of a buffer for a name that is built from hashes and tokens. */
    /* Bytes of a buffer for the subject of a session's record, and for a request that has it in JSON. */
    MQTT_RECORD_SUBJECT = MQTT_DOMAIN_MAX + 3 * MQTT_NAME,
    MQTT_RECORD_GET = 6 * MQTT_RECORD_SUBJECT,
    MQTT_REPLY_MAX = 3 * MQTT_NAME + MQTT_TOKEN, /* bytes of a request's reply subject */
    MQTT_ACK_WINDOW = 1024,    /* pending acknowledgements beyond which the server stops reading */
    MQTT_REFERENCE_MAX = 1024, /* bytes of a server reference */
};

#define MQTT_AUTH_METHOD "nkey" /* The name of the enhanced authentication method. */

/* The error codes of the JetStream API that need more than an enum mqtt_outcome. */
enum { MQTT_JS_MAX_CONSUMERS = 10026, MQTT_JS_NO_STREAM = 10059, MQTT_JS_PENDING_LIMIT = 10121 };

/* What has become of a request. Only response.c interprets error codes and texts. */
enum mqtt_outcome {
    MQTT_DONE,
    MQTT_ABSENT,    /* There is no such message, consumer or queue. */
    MQTT_CONFLICT,  /* Another write came first. */
    MQTT_FULL,      /* A limit or the disk leaves no room. */
    MQTT_TRANSIENT, /* There was no reply, or a transient error. The request may have taken effect. */
    MQTT_REFUSED,   /* Any other error. */
};

/* The flags of struct sub for DELIVERY_MQTT, besides CLIENT_SUB_FILTERED. */
#define MQTT_SUB_STORED   0x20 /* stored messages arrive through a consumer, not through this sub */
#define MQTT_SUB_RESERVED 0x40 /* The filter does not match topics that begin with "$". */

/* The MQTT 5 options of a subscription, packed into sub.max: its identifier (0: none) and two flags. */
#define MQTT_OPTIONS_ID   0x0fffffffu
#define MQTT_NO_LOCAL     0x10000000u /* skip what the same session has published */
#define MQTT_AS_PUBLISHED 0x20000000u /* keep the publisher's retain flag */
#define MQTT_OPTIONS_ALL  0x3fffffffu
/* The SUBSCRIBE that created the subscription had Retain Handling 2. This flag is not stored. */
#define MQTT_NO_RETAINED 0x40000000u

/* The header line of a message that was published with the retain flag. */
#define MQTT_RETAIN_LINE "Nmqtt-Retain:1\r\n"

/* The header block that counts towards a publisher's limits and statistics, whatever MQTT 5 properties
 * add. */
#define MQTT_COUNTED_HDR SLICE_LIT("NATS/1.0\r\nNmqtt-Pub:0\r\n\r\n")

/* ---- requests to JetStream: request.c, response.c ---- */

struct mqtt_account;
struct mqtt_session;

/* A request. Its slices need to be valid only during the call that sends it. */
struct mqtt_request {
    /* The two-letter code of the request's type, which becomes a token of the reply subject
     * (docs/spec/mqtt.md, 6.1). */
    const char *kind;
    /* An optional token of the reply subject: the hash of the client ID for kind "SP" (save a session), or an
     * encoded struct queue_order for kind "MS" (store a message). */
    slice hash;
    slice subject, hdr, body;
    /* Above 0: the request is a probe. It is sent once, without admission, and fails after so many ns or at
     * once without responders. */
    int64_t timeout;
    /* A request that is no probe is retried for js_api_timeout, or for this many ns if that is shorter and
     * not 0. */
    int64_t retry_timeout;
    /* If not NULL, `*handle` holds the pending request for mqtt_cancel, and is NULL from the callback on. A
     * request with a handle and no timeout is neither retried nor timed out automatically: the caller retries
     * it by sending it again. */
    struct mqtt_pending_request **handle;
    /* For a request that saves a session's record: the record needs no action from other servers' reapers,
     * which end expired sessions and publish wills. */
    bool unwatched;
};

/* The retry timeout for a request that has a retry of its own, or that a client would not wait for. */
#define MQTT_SHORT_RETRY_TIMEOUT (5 * NS_PER_SECOND)
#define MQTT_LOGIN_RETRY_TIMEOUT (15 * NS_PER_SECOND)
#define MQTT_NO_RESPONDERS       "no responders"

/* The outcome of a request, valid during the callback. */
struct mqtt_reply {
    const char *failed; /* why no reply came; NULL: `data` is the reply */
    slice data;
    bool repeated; /* an earlier attempt may have taken effect */
};
typedef void mqtt_reply_fn(void *ctx, const struct mqtt_reply *r);

/* Admission control. Each loop has a limited number of an account's requests open; the others wait in their
 * order. A waiting request times out only if JetStream has replied to no request of its lane for
 * js_api_timeout. */
enum { MQTT_LANE_API, MQTT_LANE_WRITES, MQTT_LANES };
struct mqtt_lane {
    struct mqtt_pending_request *first, *last; /* The queue of requests that wait for admission. */
    size_t open;                               /* The sum of the weights of the requests in flight. */
    /* The monotonic time at which a request of this lane last ended with a reply. */
    int64_t replied_at;
};

/* [loop] Returns whether messages wait for admission to the streams. */
bool mqtt_writes_wait(const struct mqtt_account *a, const struct net_loop *l);
/* [loop] Calls `fn`, as for a request that got no reply, after `delay` ns or when the loop stops. Returns
 * false like mqtt_send_request. `handle` may be NULL. */
bool mqtt_pause(struct mqtt_account *a, struct net_loop *l, int64_t delay, mqtt_reply_fn *fn, void *ctx,
                struct mqtt_pending_request **handle);
/* [loop] Sends a request, and repeats it after transient failures. The callback runs exactly once on this
 * loop, never before this function returns, and `ctx` must live until then. Returns false, without sending or
 * calling back, on allocation failure or after the loop has stopped. */
bool mqtt_send_request(struct mqtt_account *a, struct net_loop *l, const struct mqtt_request *q,
                       mqtt_reply_fn *answer, void *ctx);
/* [loop] Waits for a reply like mqtt_send_request, but the caller sends the message itself, and there is no
 * queueing or retry. `q` has no message. Returns the reply subject to use, which is stored in `room`, or an
 * empty slice on failure. */
slice mqtt_expect_reply(struct mqtt_account *a, struct net_loop *l, const struct mqtt_request *q,
                        mqtt_reply_fn *fn, void *ctx, char room[MQTT_REPLY_MAX]);
/* [its loop] Ends a request without its callback. Does nothing if *handle is NULL. */
void mqtt_cancel(struct mqtt_pending_request **handle);
/* Returns when the request's lane last made progress, if it still waits for admission; otherwise 0. */
int64_t mqtt_admission_progress(const struct mqtt_pending_request *call);
/* Returns the delay before the next poll of a condition that has been awaited for `waited` ns. */
static inline int64_t mqtt_backoff(int64_t waited)
{
    return waited > NS_PER_SECOND ? NS_PER_SECOND / 4 : waited / 4 + NS_PER_SECOND / 1000;
}
/* The shortest pause before a refused request is repeated. mqtt_backoff is added to it. */
#define MQTT_REFUSAL_PAUSE (NS_PER_SECOND / 100)
static inline const char *mqtt_request_failure_reason(const struct net_loop *l)
{
    return l->stopping ? "server shutdown" : "out of memory";
}
/* [loop] Returns whether the account has a subscription to exactly `pattern`, which ends in a wildcard, on
 * this server or another. */
bool mqtt_is_served(struct mqtt_host *h, struct net_loop *l, struct account *a, slice pattern);
/* [loop] Publishes a message in the account and expects no reply. It cannot reach the JetStream API.
 * Failures are not reported. */
void mqtt_publish_internal(struct mqtt_account *a, struct net_loop *l, slice subject, slice hdr, slice body);
/* [loop] Publishes a JetStream API request whose replies go to the caller's own subscription on `reply`,
 * which may be empty. */
void mqtt_call_unawaited(struct mqtt_account *a, struct net_loop *l, slice subject, slice reply, slice body);
/* [loop of `r`] Subscribes `service`, or returns NULL for an invalid subject. The sublist owns the result. */
struct sub *mqtt_subscribe(struct mqtt_account *a, struct epoch_reader *r, slice subject,
                           struct delivery_service *service);
/* Writes the body of a request that deletes the message `seq` into `out`, and returns it. */
slice mqtt_delete_body(uint64_t seq, char out[MQTT_NAME]);
/* Returns whether a reply to STREAM.INFO comes from a replica that knows no leader. */
bool mqtt_info_is_leaderless(slice info);
/* Returns whether this is the reply subject of a request with mqtt_request.unwatched set, whose session
 * record other servers need not watch. */
bool mqtt_reply_is_unwatched(slice subject);
/* [loop] Fails the loop's pending requests, and refuses further ones. */
void mqtt_requests_end(struct mqtt_host *h, struct net_loop *l);
/* [any loop] Posts a reply to the loop that sent its request. The reply is a message that is delivered to the
 * account's `replies` service. */
enum delivery_verdict mqtt_take_reply(struct mqtt_account *a, struct origin *from, struct message *m);
/* [loop of `r`] Subscribes the account's `replies` service to this server's reply subjects. The caller must
 * have set the service's `take` callback. Returns false if a subject is invalid. */
bool mqtt_requests_open(struct mqtt_account *a, struct epoch_reader *r);

/* The parts of a JetStream API response or PubAck that MQTT needs. Absent members are zero. */
struct mqtt_js_message {
    slice subject, hdrs, data, time;
    uint64_t seq;
};
struct mqtt_js_error {
    int64_t code, err_code;
    slice description;
};
struct mqtt_js_response {
    enum mqtt_outcome outcome;
    bool repeated; /* as in struct mqtt_reply */
    struct mqtt_js_error error;
    bool has_error;
    struct mqtt_js_message message;
    bool has_message;
    slice stream; /* of a PubAck */
    uint64_t seq;
    uint64_t num_pending, num_ack_pending; /* of a consumer */
    struct mqtt_js_position {
        uint64_t consumer_seq, stream_seq;
    } delivered, ack_floor;
    struct mqtt_js_state {
        uint64_t messages, last_seq;
        struct mqtt_js_queues {
            slice address;
            uint64_t store, count;
        } queues;
        bool has_queues;
    } state;                              /* of a stream */
    uint64_t ticket, link, store, newest; /* from a session queue's reply; see mqtt/queues/wire.h */
    struct codec_json_ints positions;
    bool has_delivered, has_ack_floor, has_state;
    bool did_create, success, duplicate;
    bool captors;    /* In the reply to a ping: some user streams may listen on MQTT topics. */
    bool incomplete; /* In the reply to a ping: some queues may be missing. */
    slice domain;
    struct mqtt_js_config {
        int64_t replicas;
    } config; /* of a stream */
    bool has_config;
    struct codec_json_strings streams, consumers; /* names */
    void *memory;                                 /* holds the response's strings */
};
static inline void mqtt_response_free(const struct mqtt_js_response *a)
{
    free(a->memory);
}
/* The type of a local response, which is freed at the end of its scope. The cleanup reads it, so it must be
 * initialized, as by parsing into it, before any return. */
#define SCOPED_RESPONSE [[gnu::cleanup(mqtt_response_free)]] struct mqtt_js_response
/* Appends the body of a request for the last message on `subject` to `out`, and returns the contents of
 * `out`. */
slice mqtt_last_msg_body(slice subject, struct codec_out *out);
/* Parses a reply into `a`. Returns false, with a->error set, if the request failed, the reply is malformed or
 * JetStream reports an error. The caller frees a->memory in either case. */
bool mqtt_parse_response(const struct mqtt_reply *r, struct mqtt_js_response *a);
/* Checks a response that mqtt_parse_response has parsed. `there` says whether the response has the members
 * that the caller needs. Returns true if it has them and no error. If only the members are missing, it sets
 * an "incomplete response" error. */
bool mqtt_response_has(struct mqtt_js_response *a, bool there);
/* Returns whether the error proves that the stream does not exist. In a cluster, a server that has just
 * started gives the same error for streams that it has not recovered yet. */
bool mqtt_stream_is_gone(const struct mqtt_account *a, const struct mqtt_js_response *answer);
/* Returns whether another attempt is worthwhile after this response, when the failures have lasted for
 * `lasted` ns. `*full_until` must start at 0. It holds the deadline for a full store, counted from the first
 * such refusal, which may follow an election. */
bool mqtt_is_worth_retrying(const struct mqtt_account *a, const struct mqtt_js_response *answer,
                            int64_t lasted, int64_t *full_until);
/* A response for a failure on this server. */
#define MQTT_FAILURE(text)      \
    ((struct mqtt_js_response){ \
        .outcome = MQTT_REFUSED, .has_error = true, .error = {.description = slice_str(text)}})
#define MQTT_NO_MEMORY MQTT_FAILURE("out of memory")
/* mqtt_error_text formats an error for the log, with its code if it has one, and returns `out`. */
enum { MQTT_ERROR_MAX = 512 };
const char *mqtt_error_text(const struct mqtt_js_error *e, char out[MQTT_ERROR_MAX]);

/* ---- accounts: core.c, and upkeep/account.c for their life cycle ---- */

/* A callback that waits for an account's streams or for the end of a session. It must live until it has
 * run. */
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

/* The account's link to the queues of its sessions: link.c. */
struct mqtt_link {
    struct delivery_service service; /* receives the deliveries */
    struct sub *sub;
    /* The last eight characters of the queues' address, or 0 if the stream has offered no queues. */
    _Atomic uint64_t address;
    /* The link ID under which all sessions on this server are known to have opened their queues. */
    _Atomic uint64_t id;
    atomic_uint readers; /* The number of sessions that hold a ticket for their queue. */
    /* A request to the queues got no reply, so their address is to be looked up again. */
    atomic_bool in_doubt;
    int64_t lookup_at; /* [first loop] The earliest time of the next lookup of the address. */
    /* The stream's ID for queue_order.store, or 0 if the stream's leader does not keep publishers' writes in
     * order. */
    _Atomic uint32_t store;
    _Atomic uint64_t restored; /* The value of `id` for which all lost queues have been restored, or 0. */
    atomic_bool restoring;
    atomic_bool has_captors; /* $MQTT_msgs has reported that user streams may listen on MQTT topics. */
    char inbox[MQTT_NAME];
};

/* The MQTT state of one account. It is created on first use and lives as long as the host. */
struct mqtt_account {
    /* Must be the first member. Receives replies, and the requests of other servers. */
    struct delivery_service replies;
    struct delivery_service takeover; /* receives the acks of session records that other servers store */
    struct sub *reply_sub;            /* The subscription of `replies`. */
    struct origin_client who;         /* the client that JetStream sees as the requestor */
    int64_t since;                    /* that client's start time, in ns of Unix time */
    struct mqtt_account *next;
    struct mqtt_host *host;
    struct account *account; /* A counted reference to the NATS account. */
    pthread_mutex_t lock;
    enum mqtt_account_state state;
    struct mqtt_building {
        struct net_loop *loop;
        size_t at;
        int64_t replicas;
        bool creating;
        bool is_passive;        /* The account is being opened without a login, so no stream is created. */
        uint64_t retained_end;  /* the last sequence of $MQTT_rmsgs */
    } building;                 /* the progress of the loop that creates the streams */
    char error[MQTT_ERROR_MAX]; /* why the last attempt failed */
    struct mqtt_waiter *waiters;
    struct table sessions;          /* the sessions that are open here, by hash; under the lock */
    struct mqtt_retained *retained; /* The account's retained messages (retained.h). */
    /* The reaper, which ends expired sessions and publishes delayed wills (reaper.h). */
    struct mqtt_reaper *reaper;
    struct mqtt_link link;
    /* The exchange of retained messages with other JetStream domains (sync.h). NULL without leaf
     * connections. */
    struct mqtt_sync *sync;
    /* [first loop] The relay, which stores the messages that come from other JetStream domains (relay.h).
     * NULL without leaf connections. */
    struct mqtt_relay *relay;
    atomic_bool was_ready, has_logins, has_warned_of_missing_copy;
    /* [first loop] The time of the next attempt to open the account without a login, and the pause between
     * attempts. */
    int64_t open_at, open_pause;
    /* The attempts to add a third replica (upkeep/replicas.c). Only `is_due` is set by other loops than the
     * first. */
    struct {
        atomic_bool is_due;
        size_t stream;          /* The index of the stream that is being checked. */
        int64_t next_at, pause; /* `next_at` is INT64_MAX during an attempt. */
    } raising;
    bool sweeping; /* [first loop] The sweep of orphans.c is running. */
    /* [first loop] The progress of upkeep/releases.c: the last sequence of $MQTT_msgs whose message ID it has
     * checked, and the time of its next check, which is INT64_MAX during a check. */
    struct {
        uint64_t covered;
        int64_t next_at;
    } marking;
    atomic_bool stages; /* A client of this server has published with QoS 2. */
    /* What replies have shown of the account's streams: the hash of their domain (0: not known), and
     * whether they are reached over a leaf link. */
    _Atomic uint64_t store_domain;
    atomic_bool store_is_remote;
    /* The number of connections whose SUBSCRIBE is creating consumers (mqtt.subscribing). */
    atomic_uint subscribing;
    atomic_uint reaping; /* sessions that the reaper has open */
    atomic_bool had_records,
        had_staged; /* $MQTT_sess and $MQTT_qos2in were not empty when the account was opened */
    /* $MQTT_sess was created without a domain. If the domain has changed since, it may hold session records
     * whose subjects name an earlier domain, or none. */
    atomic_bool may_have_other_names;
    char domain[MQTT_DOMAIN_MAX + 1]; /* the JetStream domain of requests; "": the local one */
    bool has_domain;                  /* a domain is configured, perhaps as "" */
    /* The domain's part of the subjects of session records: "" or "<domain>." */
    char token[MQTT_DOMAIN_MAX + 2];
    struct mqtt_lane lanes[][MQTT_LANES]; /* by loop index; each belongs to its loop */
};

/* [any] Reports that a stream is missing, so that the next login creates it. */
void mqtt_account_recheck(struct mqtt_account *a);
/* [any] Returns the first account of the host's list. The list grows only at its front, so it can be walked
 * without a lock. */
struct mqtt_account *mqtt_first_account(struct mqtt_host *h);

/* ---- the host: core.c, and ../host.c for its life cycle ---- */

/* The pending requests of one loop. */
struct mqtt_request_table {
    struct table open; /* by id */
    uint64_t last_id;
    bool stopped;
};

struct mqtt_reaper;

/* The callbacks through which the lower parts of the MQTT server notify the higher ones. host.c sets them. */
struct mqtt_events {
    /* From session/: [its loop] The session is saved or deleted, and is finished next. */
    void (*session_ended)(struct mqtt_session *);
    /* [any] Another server has saved the record with this hash. `is_watched` is false if the record needs
     * nothing from this server. */
    void (*record_saved_elsewhere)(struct mqtt_reaper *, slice hash, bool is_watched);
    /* From retained/: [within a delivery] A retained value of another domain has arrived for this
     * subscription. `is_fetched` is true if the subscription has requested it. */
    void (*value_arrived)(struct delivery *, struct origin *, struct sub *, struct message *,
                          bool is_fetched);
    /* [first loop] The list of the filters in use has been reset, so the sessions must register their filters
     * again. */
    void (*wants_renewed)(struct mqtt_account *);
    /* [first loop] Starts the account's relay. It is called if the account has its own MQTT streams, and
     * those are clustered or exchange messages with other domains. */
    void (*needs_relay)(struct mqtt_account *, struct net_loop *);
};

struct mqtt_host {
    struct client_host *clients;
    const struct mqtt_events *events;
    char *server_reference; /* a copy of the setting; empty: none */
    char *domain;           /* the configured JetStream domain; "": the local one */
    char node[MQTT_HASH + 1];
    pthread_mutex_t lock;
    struct mqtt_settings settings; /* under the lock */
    atomic_uint max_ack_pending;   /* copies of the settings that are read without the lock */
    _Atomic int64_t api_timeout, session_expiry, ack_wait;
    bool uses_consumers, converts_consumers;
    bool only_relays;
    struct delivery_ops relay_ops;
    struct mqtt_account *accounts;
    struct mqtt_request_table calls[NET_LOOPS_MAX]; /* by loop index; each belongs to its loop */
    int64_t start;                                  /* the server's start time, in ns of Unix time */
    uint64_t seed;                                  /* The seed of the hash tables. */
    bool alone;         /* no other server can have sessions in the same streams */
    atomic_bool ending; /* the server is shutting down: no session is opened for a client */
    atomic_uint open_sessions;
    atomic_size_t retained_bytes; /* of the payloads in the indexes of all accounts */
    /* How often a member of a shared subscription could not be sent a message, because of its permissions or
     * its Maximum Packet Size. */
    _Atomic uint64_t declined;
    _Atomic int64_t log_declined_at; /* The earliest time at which `declined` is logged again. */
    /* [first loop] The timer that checks the accounts one after the other for existing MQTT streams. */
    struct net_timer discovery;
    size_t discovered;          /* The index of the next account that the `discovery` timer checks. */
    struct mqtt_waiter prepare; /* The callback that mqtt_host_prepare posts to a loop. */
    struct mqtt_clock {
        struct net_timer timer;
        int64_t offset; /* An upper bound of the wall clock minus the monotonic clock at the last tick. */
        /* `late_from` is the time from which the next tick counts as late, or 0. `late_at` is the time of the
         * last late tick. */
        _Atomic int64_t late_from, late_at;
        /* How far the wall clock was ahead of the cluster's time when that was last known. */
        _Atomic int64_t ahead;
    } clock; /* The state that detects pauses of the process and steps of the wall clock (clock.h). */
    /* JetStream has served a closing session since the shutdown (`end`) last checked for progress. */
    atomic_bool has_progressed;
    struct mqtt_ending {
        struct net_timer timer;
        struct net_loop *loop;
        int64_t checked_at, idle; /* the last poll, and the time without progress until then */
        unsigned open;            /* The number of sessions and waiting wills at the last progress. */
        void (*done)(void *ctx);
        void *ctx;
    } end; /* The state of mqtt_host_end. */
};
/* [any] Returns whether the stream has offered queues. */
static inline bool mqtt_link_is_known(const struct mqtt_account *a)
{
    return atomic_load(&a->link.address) != 0;
}
/* [any] Returns whether the account's sessions are to have queues instead of consumers. */
static inline bool mqtt_uses_queues(const struct mqtt_account *a)
{
    return !a->host->uses_consumers && mqtt_link_is_known(a);
}
/* [any] Returns the Unix time in ns by which sessions, wills and messages expire. In a cluster that is the
 * time on which a majority of servers agree, so that one wrong clock expires nothing. */
static inline int64_t mqtt_wall_ns(const struct mqtt_host *h)
{
    return env_wall_ns(h->clients->env) - atomic_load_explicit(&h->clock.ahead, memory_order_relaxed);
}
/* [any] Compares the clocks for mqtt_wall_ns. Returns false if no majority agrees on the time, as just after
 * a start. No session or retained value may be deleted for its age then. */
bool mqtt_clock_check(struct mqtt_host *h);
/* [any] Limits the expiry interval that a client has requested by session_expiry. 0 means never. */
static inline int64_t mqtt_expiry_in_force(const struct mqtt_host *h, int64_t requested)
{
    int64_t most = atomic_load_explicit(&h->session_expiry, memory_order_relaxed);
    return most > 0 && (requested == 0 || requested > most) ? most : requested;
}
/* [any] Returns a copy of the current settings. Takes the host's lock. */
struct mqtt_settings mqtt_settings_now(struct mqtt_host *h);
/* [any] Writes the NUL-terminated hash by which subjects name a client id or a server. */
void mqtt_hash(slice name, char out[MQTT_HASH + 1]);
/* [any] Writes MQTT_TOKEN random base-62 characters and a NUL. */
void mqtt_token(struct mqtt_host *h, char out[MQTT_TOKEN + 1]);

/* ---- connections: packets.c, and connection/conn.c for their life cycle ---- */

/* A will message. */
struct mqtt_will {
    uint8_t qos;
    bool retain;
    uint32_t delay; /* the will delay in seconds */
    /* The login sets `configured`, `user` and `login`. */
    bool configured; /* The will's user is defined in the configuration. */
    /* Another server's verdict on the will's login (mqtt_request_will_login_check); not persisted. */
    enum mqtt_site_verdict { MQTT_SITE_SILENT, MQTT_SITE_ALLOWS, MQTT_SITE_REFUSES } site_verdict;
    char *user;
    slice login; /* The serialized login of the will's user (client/login_record.h). */
    slice subject, payload, properties;
    uint8_t bytes[];
};

/* An acknowledgement to the client that waits for JetStream. Acknowledgements are sent in the order of their
 * packets. */
struct mqtt_ack {
    struct mqtt_ack *next;
    struct client *client; /* The connection, to which a reference is held while `waits` > 0. */
    /* For QoS 2, the session, to which a reference is held while `waits` > 0; otherwise NULL. */
    struct mqtt_session *session;
    /* The sequence of the stored QoS 2 message that is to be deleted as the last step, or 0. */
    uint64_t staged;
    /* For PUBCOMP: the message ID's hash while the message is in both $MQTT_msgs and $MQTT_qos2in, or 0. */
    uint32_t release_mark;
    uint8_t type; /* enum codec_mqtt_type */
    uint16_t id;
    uint8_t reason;    /* The reason code of the acknowledgement, which only MQTT 5 sends. */
    uint8_t waits;     /* the number of outstanding replies */
    bool dropped;      /* the connection has closed, so the last reply frees it */
    bool is_loaded;    /* for PUBCOMP: `loaded` has the response */
    bool staged_here;  /* for PUBCOMP: this connection has sent the PUBREC */
    bool is_marked;    /* for PUBCOMP: an earlier PUBREL has stored the message (upkeep/releases.c) */
    uint8_t conflicts; /* for PUBREC: how often its packet id was found in use */
    /* For PUBREC: the message to stage, kept for a retry in case the packet ID is in use. */
    struct mqtt_message *staging;
    /* For PUBCOMP: the next ack whose message has yet to be released, and the staged message once it has been
     * loaded. */
    struct mqtt_ack *next_release;
    struct mqtt_js_response *loaded;
    struct permissions *permissions; /* For a dropped PUBCOMP: a reference to the connection's permissions. */
};

/* The MQTT state of one connection; the client owns it. */
struct mqtt {
    struct codec_mqtt parser;
    struct mqtt_host *host;
    struct mqtt_account *account;
    struct mqtt_session *session; /* NULL before authentication and after the close */
    /* A reference to the session, for publishers on any loop. It is set before the first subscription. */
    struct mqtt_session *receiver;
    /* The state of the checks for retained values that were published concurrently with a SUBSCRIBE
     * (crossing.h). It is changed under the outbox's lock, and is NULL if no check is due. */
    struct mqtt_crossing *crossing;
    struct mqtt_will *will;
    /* When a message of this connection was last stored, if no flush has followed; otherwise 0. */
    int64_t stored_at;
    int64_t keep_alive; /* the longest silence that is allowed, in ns; 0: any */
    struct mqtt_ack *acks, **acks_end;
    struct {
        struct mqtt_ack *first, *last;
    } releases;
    /* The publishes that await the PubAck of a user stream on their topic (publish/capture.c). */
    struct mqtt_captures {
        struct mqtt_capture_lane *lanes;
        uint64_t publisher, count; /* a random publisher ID, 0 until needed; its number of publishes */
        size_t bytes;
        uint64_t accepted; /* A bit, chosen by hash, for each stream that has replied to this client. */
        struct mqtt_capture_trial *trial; /* or NULL */
    } captures;
    uint32_t ack_count;
    bool greeted; /* CONNACK has been sent */
    bool clean;   /* Clean Start: an existing session is discarded */
    bool ends;    /* the session ends with the connection */
    /* Unless `ends` is set, the session's expiry interval in ns, or 0 for never. */
    int64_t expiry;
    uint32_t receive_max, max_packet; /* the client's limits; 0: none */
    uint32_t alias_max;               /* the highest alias that the client accepts */
    /* The topic aliases that the client has defined, or NULL if it has none yet. */
    struct mqtt_aliases *aliases;
    /* The topic aliases that the server has defined for this client. The outbox's lock guards them. */
    struct mqtt_aliases *own_aliases;
    struct mqtt_auth_exchange *exchange; /* the enhanced authentication in progress, or NULL */
    bool enhanced_auth;                  /* the client used enhanced authentication */
    bool named;                          /* the server assigned the client id */
    /* A JWT, an OIDC token or an auth callout has given the permissions, whatever user name the client sent.
     */
    bool has_token;
    atomic_bool subscribing; /* a SUBSCRIBE is creating consumers; read by publishers on any loop */
    /* When this publisher began to wait for such a SUBSCRIBE (0: it is not waiting), and when it may wait
     * again. */
    int64_t waits_since, may_wait_at;
    /* When this publisher's last wait for a flush began, and the time at which it will have run for as long
     * as it has waited. */
    int64_t flush_began, flushes_repaid_at;
    uint8_t *staged; /* a bit for each QoS 2 packet id that was staged and not released; NULL: none yet */
    bool bridge;     /* a mosquitto bridge: all its filters are "no local" and "retain as published" */
    /* Reading is paused by mqtt_wait_for_stored, so that a QoS 0 PUBLISH does not overtake the client's
     * stored messages. */
    bool flushing;
    /* The session is being taken over, so the connection's packets are handled without further waiting. */
    bool hurried;
    /* The client has closed this connection, and resends its unacknowledged messages on the next one. */
    bool resends_elsewhere;
    /* The session has a queue, so overlapping filters get a message only once. The login sets this. */
    bool merges_filters;
    bool store_failed; /* a message could not be stored, so no later one may be */
    /* Reading is paused because more than MQTT_ACK_WINDOW acknowledgements are pending. */
    bool held_back;
    uint8_t reason; /* the MQTT 5 reason of the close; 0: derived from the close reason */
};

static inline struct mqtt *mqtt_of(const struct client *c)
{
    return c->own;
}

/* Queues a copy of an encoded packet. */
void mqtt_send(struct client *c, const void *bytes, size_t len);
/* Converts an MQTT 5 session expiry interval to ns. The value for "never" becomes 0. */
static inline int64_t mqtt_expiry(uint32_t seconds)
{
    return seconds == UINT32_MAX ? 0 : seconds * NS_PER_SECOND;
}
static inline bool mqtt_is_v5(const struct client *c)
{
    return mqtt_of(c)->parser.version == 5;
}
/* Sends CONNACK with an enum mqtt_reason. An MQTT 3.1.1 client gets the matching return code, or no packet if
 * there is none. */
void mqtt_send_connack(struct client *c, bool present, uint8_t reason);
/* Sends an acknowledgement of `type` for a packet id. Only MQTT 5 carries the reason. */
void mqtt_send_id(struct client *c, enum codec_mqtt_type type, uint16_t id, uint8_t reason);
/* Logs the formatted error and closes the connection. Does nothing if it is already closing. */
__attribute__((format(printf, 2, 3))) void mqtt_fail(struct client *c, const char *fmt, ...);
/* Like mqtt_fail, and sets the reason code of the DISCONNECT that an MQTT 5 client gets. */
#define mqtt_fail_for(c, why, ...)   \
    do {                             \
        mqtt_of(c)->reason = (why);  \
        mqtt_fail((c), __VA_ARGS__); \
    } while (0)

/* trace.c: these log a received packet, a parser error and a sent packet. Call them only if client_tracing is
 * true. */
void mqtt_trace_in(struct client *c, const struct codec_mqtt_event *ev);
void mqtt_trace_fault(struct client *c, enum codec_mqtt_type type, const char *text);
void mqtt_trace_out(struct client *c, const struct codec_mqtt_event *ev);

#endif
