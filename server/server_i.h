/* server_i.h: the inside of a server, shared by server.c (its life), server_start.c (it begins to listen) and
 * server_reload.c (it gets new options). */
#ifndef SERVER_SERVER_I_H
#define SERVER_SERVER_I_H

#include "base/epoch.h"
#include "client/closed.h"
#include "client/host.h"
#include "delivery/delivery.h"
#include "delivery/import.h"
#include "net/listener.h"
#include "server/operator/claims.h"
#include "server/wiring/cluster.h"
#include "server/wiring/gateways.h"
#include "server/wiring/jetstream.h"
#include "server/lame_duck.h"
#include "server/wiring/leafnodes.h"
#include "server/monitor/monitor.h"
#include "server/wiring/mqtt.h"
#include "server/server.h"
#include "server/wiring/settings.h"
#include "server/system/system.h"
#include "server/operator/tenants.h"
#include "server/system/user_info.h"
#include "server/wiring/websocket.h"

/* A call from outside, on its way to the first loop. */
struct control_task {
    struct net_task task;
    struct server *server;
};

struct server {
    struct server_config config;
    const struct options *options; /* the settings' */
    struct server_identity identity;
    struct epoch_domain epochs;
    struct epoch_reader control; /* of the thread that makes, reloads and frees the server */
    uint64_t last_account_id;
    struct delivery_host delivery;
    struct imports imports;
    struct server_info info;
    struct user_info user_info;
    struct client_host host;
    struct client_settings *settings;
    struct client_settings *born_with; /* JetStream and routes keep texts of its options */
    struct client_settings
        *leafs_with; /* ... and the first leaf nodes, if a reload has brought them; or NULL */
    struct net_listener *listener;
    struct tenants *tenants;
    struct websocket_server *websocket;
    struct mqtt_server *mqtt; /* NULL: no mqtt block */
    atomic_int websocket_port, mqtt_port;
    struct claims *claims;
    struct js_node *_Atomic jetstream; /* NULL: it has none */
    struct monitor *monitor;
    struct system *system;
    struct fabric *_Atomic fabric;    /* NULL: it is alone */
    struct leaf_nodes *_Atomic leafs; /* NULL: neither has it any nor is it one */
    struct gateways *gateways;        /* NULL: it knows no other clusters */
    struct lame_duck duck;
    struct control_task monitor_task, start_task, duck_task, end_task;
    atomic_bool ready, ending;
    atomic_int port;
    atomic_bool failed; /* it never listened, and has said why: its end is not worth a line */
    char *ports_file;   /* path, when one was written; the first loop's until `ready` */
};

static inline struct log *server_log(const struct server *s)
{
    return s->config.log;
}

/* ---- server.c ---- */

/* [control thread] Starts the worker loops if they do not run yet, and opens JetStream on them. Returns false
 * with a sentence in err (JETSTREAM_ERROR_MAX bytes). */
bool server_open_jetstream(struct server *s, char *err);
/* [any] Makes every loop follow the new settings and accounts. `done` may be NULL; it runs when the
 * connection loops have. Returns false without memory. */
bool server_spread_settings(struct server *s, void (*done)(void *ctx));

/* Writes the sentence into err (SETTINGS_ERROR_MAX bytes): false. */
bool server_fail(char *err, const char *what);
void server_log_advice(struct server *s);
/* A table of accounts with its imports, ready to be published; NULL and a sentence in err. The tenants are
 * locked. */
struct import_set *server_make_accounts(struct server *s, const struct options *o, struct accounts *old,
                                        struct tenant_set **tenants, char *err);
void server_take_dial_reports(struct client_host *h, const struct options *o);
/* [any loop] Is another server connected? */
bool server_has_others(void *ctx);

/* ---- server_start.c ---- */

/* Of the port for clients. */
extern const struct net_listener_handler server_door;
/* [first loop until `ready`, then the control thread] */
void server_write_ports_file(struct server *s);
void server_remove_ports_file(struct server *s);

#endif
