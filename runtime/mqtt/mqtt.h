/* mqtt.h: serves MQTT clients, on the port of the mqtt block and over WebSocket.
 *
 * An MQTT connection is a struct client (client/client.h) with another protocol, so accounts, permissions,
 * limits, reloads and monitoring apply unchanged. Topics map to subjects (topic.h), which lets MQTT and NATS
 * clients exchange messages. Sessions, retained messages and messages of QoS 1 and 2 are kept in JetStream.
 *
 * A struct mqtt_host is the MQTT state of one server, shared by all loops. The brackets say which thread may
 * call a function. docs/spec/mqtt.md has the protocol, and docs/internals/mqtt.md follows a message through
 * this directory.
 *
 * Tests: tests/cases/mqtt/, tests/scenarios/mqtt/, test_mqtt_sim, client_mosquitto, client_paho */
#ifndef MQTT_MQTT_H
#define MQTT_MQTT_H

#include "client/client.h"

struct mqtt_host;
struct websocket_upgrade;
struct websocket_request;

enum { MQTT_DOMAIN_MAX = 1023 }; /* bytes of a JetStream domain */

/* The stream that listens on a subject. */
struct mqtt_captor {
    uint32_t stream;   /* the hash of its name; 0: there is none */
    bool is_certain;   /* This server knows all streams of the account. */
    bool is_clustered; /* The stream is clustered, so a message to it or its PubAck can be lost. */
};

/* The settings of the mqtt block, apart from its listener. The strings must live as long as the host. */
struct mqtt_settings {
    slice site;          /* The site name, or empty. Retained messages carry its hash in a header. */
    bool may_extend_hub; /* The server may share a hub's $MQTT_rmsgs, and omits `site` while it may. */
    bool only_relays;    /* The server has no MQTT listener, and only runs relays (publish/relay.h). */
    bool no_v5;          /* refuse MQTT 5 ("version: 3") */
    bool reject_qos2_publish, downgrade_qos2_subscribe;
    /* A publisher is not disconnected when a stream that captures its message is full or unavailable. */
    bool ack_when_stream_full;
    const slice *confirmed; /* subjects whose PUBACK awaits a stream, even of another domain or account */
    size_t confirmed_count;
    int64_t ack_wait, api_timeout; /* ns */
    uint32_t max_ack_pending;
    uint32_t max_filters; /* per session */
    bool alone;           /* there is no cluster, gateway or leaf node */
    bool is_clustered;
    size_t hubs;             /* The number of leaf connections that this server dials. */
    bool is_hub;             /* This server accepts leaf connections. */
    bool is_edge;            /* This is an edge server (mqtt/delivery/edge.h). */
    int64_t replicas;        /* The number of replicas of the MQTT streams. */
    bool replicas_are_given; /* `replicas` is configured, so a stream with another count is logged */
    /* Unless `replicas_are_given`, a stream that cannot have `replicas` gets fewer, down to this number. */
    int64_t least_replicas;
    /* [any loop] Returns how many servers of this cluster run JetStream. Returns 0 if this server does not,
     * or if `domain` names another one than its own. With `for_queues` it counts only online servers, and
     * returns 0 if any server lacks the queues of sessions. */
    unsigned (*cluster_size)(const void *cluster_ctx, slice domain, bool for_queues);
    /* [any loop] Returns whether the cluster's servers agree on the time, and sets how far this server's wall
     * clock is ahead of that time. Without clustered JetStream, that clock counts as right. */
    bool (*cluster_time)(const void *cluster_ctx, int64_t *ahead);
    /* [any loop] Looks for the stream that acknowledges messages on this subject. */
    struct mqtt_captor (*find_captor)(const void *cluster_ctx, slice account, slice subject);
    const void *cluster_ctx;
    bool limits_queues; /* max_queued_messages or max_queued_bytes is set */
    bool consumers_in_memory;
    int64_t consumer_inactive; /* inactive threshold of consumers in ns; 0: none */
    /* Sessions use consumers, as in the Go server, even where queues are possible. */
    bool uses_consumers;
    bool converts_consumers; /* Existing sessions that use consumers are converted to queues. */
    int64_t session_expiry;  /* the longest that a session lasts without a connection, in ns; 0: any time */
    slice domain;            /* the JetStream domain to use; empty: this server's */
    /* Returns true and sets *domain, which may be empty, if the account has a default domain of its own. It
     * is called with `ctx`, and may be NULL. */
    bool (*default_domain)(const void *ctx, slice account, slice *domain);
    const void *ctx;
    /* The server to which MQTT 5 clients are referred at shutdown; empty: none. */
    slice server_reference;
};

/* Creates the server's MQTT state. `clients` must outlive it. */
struct mqtt_host *mqtt_host_new(struct client_host *clients, const struct mqtt_settings *settings);
/* Frees the host after the loops have ended. `r` is the calling thread's epoch reader. `h` may be NULL. */
void mqtt_host_free(struct mqtt_host *h, struct epoch_reader *r);
/* [any] Replaces the settings after a reload. Existing consumers keep their configuration. The settings
 * `alone`, `uses_consumers`, `converts_consumers`, `domain` and `server_reference` keep their initial values.
 */
void mqtt_host_reloaded(struct mqtt_host *h, const struct mqtt_settings *settings);

/* [each loop] Call this after a reload has replaced the users. The first loop then removes the retained
 * messages that were published on this server by a configured user who may no longer publish them. */
void mqtt_loop_reloaded(struct mqtt_host *h, struct net_loop *l);

/* [first loop, before the loops stop] Closes all MQTT sessions, and calls `done` when they and the waiting
 * wills are saved. It also calls `done` if JetStream makes no progress for two seconds, or five on a single
 * server. A second call does nothing. */
void mqtt_host_end(struct mqtt_host *h, struct net_loop *l, void (*done)(void *ctx), void *ctx);

/* [each loop, after its last connection has closed] Fails the loop's pending JetStream requests. */
void mqtt_loop_stop(struct mqtt_host *h, struct net_loop *l);

/* [first loop, once] Starts to open the accounts whose MQTT streams exist, so that their wills are published
 * and their sessions expire without a login. */
void mqtt_host_start(struct mqtt_host *h);

/* [any, once] Starts to create the streams of the global account, so that the first client need not wait for
 * them. Does nothing if users are configured. */
void mqtt_host_prepare(struct mqtt_host *h);

/* [loop l] Creates an MQTT connection that belongs to `l`, and takes ownership of the pipe. A failure closes
 * the pipe. */
void mqtt_accept(struct mqtt_host *h, struct net_loop *l, struct env_pipe *pipe);
/* [from websocket_upgrade_host.open] Completes the upgrade and creates an MQTT connection. On failure `d`
 * keeps the socket and closes it. */
void mqtt_accept_websocket(struct mqtt_host *h, struct websocket_upgrade *d,
                           const struct websocket_request *r);

/* [any] Returns how often a member of a shared subscription could not be sent one of its messages. */
uint64_t mqtt_host_declined(const struct mqtt_host *h);

/* [any] Returns a copy of mqtt_delivery_ops that also has a `send`, which writes stored copies for an account
 * that has no relay (mqtt/delivery/edge.h). It lives as long as `h`. */
const struct delivery_ops *mqtt_host_relay_ops(const struct mqtt_host *h);

/* The delivery operations for DELIVERY_MQTT. */
extern const struct delivery_ops mqtt_delivery_ops;

#endif
