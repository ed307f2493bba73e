/* mqtt.h: MQTT clients: connections of the mqtt block, and those that come over WebSocket.
 *
 * They are clients (client/client.h) that speak another language: accounts, permissions, limits, reload and
 * monitoring are the same. Topics are subjects (topic.h), so both kinds talk to each other.
 * Facts: docs/spec/mqtt.md; docs/internals/mqtt.md follows a message through these files. */
#ifndef MQTT_MQTT_H
#define MQTT_MQTT_H

#include "client/client.h"

struct mqtt_host;
struct websocket_door;
struct websocket_request;

/* What the mqtt block says beside its listener; strings live as long as the host. */
struct mqtt_settings {
    bool no_v5; /* version: 3 */
    bool reject_qos2_publish, downgrade_qos2_subscribe;
    int64_t ack_wait, api_timeout; /* ns */
    uint32_t max_ack_pending;
    uint32_t max_filters;    /* of a session */
    bool alone;              /* there is no cluster, gateway or leaf node */
    int64_t replicas;        /* of its streams */
    bool replicas_are_given; /* by the configuration: others are worth a warning */
    bool consumers_in_memory;
    int64_t consumer_inactive; /* ns; 0: never */
    slice domain;              /* of the JetStream that is asked; empty: this server's */
    /* ... for an account that has one of its own, perhaps an empty one; false: it has none. NULL: none has */
    bool (*default_domain)(const void *ctx, slice account, slice *domain);
    const void *ctx;
    slice server_reference; /* where clients of MQTT 5 are sent when the server ends; empty: nowhere */
};

/* NULL when out of memory. It lives until the loops are joined. */
struct mqtt_host *mqtt_host_new(struct client_host *clients, const struct mqtt_settings *settings);
void mqtt_host_free(struct mqtt_host *h, struct epoch_reader *r);
/* [any] After a reload: what may change counts for what comes. */
void mqtt_host_reloaded(struct mqtt_host *h, const struct mqtt_settings *settings);

/* [each loop] The users were replaced: retained messages go whose publisher may not have published them now.
 */
void mqtt_loop_reloaded(struct mqtt_host *h, struct net_loop *l);

/* [the first loop, before the loops stop] Closes all MQTT connections, and calls `done` when their sessions
 * are stored or two seconds have passed. */
void mqtt_host_end(struct mqtt_host *h, struct net_loop *l, void (*done)(void *ctx), void *ctx);

/* [each loop, when its last connection is gone] Nothing more is waited for. */
void mqtt_loop_stop(struct mqtt_host *h, struct net_loop *l);

/* [any, once] Creates the streams of the global account now, so that the first client need not wait for that.
 */
void mqtt_host_prepare(struct mqtt_host *h);

/* [the loop that is to own it] */
void mqtt_accept(struct mqtt_host *h, struct net_loop *l, struct env_pipe *pipe);
/* [from websocket_door_host.open] */
void mqtt_accept_websocket(struct mqtt_host *h, struct websocket_door *d, const struct websocket_request *r);

/* Deliveries to MQTT clients, for delivery_host.ops. */
extern const struct delivery_ops mqtt_delivery_ops;

#endif
