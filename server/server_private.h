/* server_private.h: the state of a server (server.h), shared by the server*.c files and private to them.
 *
 *    server.c         creation, lame duck mode and shutdown
 *    server_start.c   opens the listeners
 *    server_reload.c  applies new options
 *
 * The control thread is the one that creates, reloads and frees the server. */
#ifndef SERVER_SERVER_PRIVATE_H
#define SERVER_SERVER_PRIVATE_H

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
#include "server/rate_drain.h"
#include "server/reply_drain.h"
#include "server/wiring/leafnodes.h"
#include "server/monitor/monitor.h"
#include "server/oidc/key_service.h"
#include "server/wiring/mqtt.h"
#include "server/server.h"
#include "server/wiring/settings.h"
#include "server/system/system.h"
#include "server/operator/jwt_accounts.h"
#include "server/system/user_info.h"
#include "server/wiring/websocket.h"
#include "net/memory_watch.h"

/* A task that another thread posts to the first loop. */
struct control_task {
    struct net_task task;
    struct server *server;
};

struct server {
    struct server_config config;
    const struct options *options; /* owned by `settings` */
    struct server_identity identity;
    struct epoch_domain epochs;
    struct epoch_reader control; /* the epoch reader of the control thread */
    uint64_t last_account_id;
    struct delivery_host delivery;
    struct imports imports;
    struct server_info info;
    struct user_info user_info;
    struct client_host host;
    struct client_settings *settings;
    /* The first settings, kept because JetStream and the routes borrow their strings. */
    struct client_settings *first_settings;
    /* The settings of the reload that added the first leaf nodes, or NULL. They are kept because their
     * strings are borrowed. */
    struct client_settings *first_leaf_settings;
    struct memory_watch memory_watch;
    struct net_listener *listener;
    struct jwt_accounts *jwt_accounts;
    struct websocket_server *websocket;
    struct mqtt_server *mqtt; /* NULL if there is no mqtt block and no link to another server. */
    atomic_int websocket_port, mqtt_port;
    struct claims *claims;
    struct js_node *_Atomic jetstream; /* NULL: no JetStream */
    struct monitor *monitor;
    struct system *system;
    struct fabric *_Atomic fabric;    /* NULL: no routes, gateways or leaf nodes */
    struct leaf_nodes *_Atomic leafs; /* NULL: no leaf node listener or remotes */
    struct gateways *gateways;        /* NULL: no gateways */
    struct rate_drain drain;
    struct reply_drain replies;
    struct lame_duck duck;
    /* The timer with which a stopping server polls for the end of its leader handovers. */
    struct net_timer handover_poll;
    int64_t handover_deadline;
    struct control_task monitor_task, start_task, duck_task, end_task;
    atomic_bool ready, ending;
    atomic_int port;
    atomic_bool failed; /* the start failed and logged why, so the shutdown is not logged */
    /* The path of the ports file, or NULL. The first loop owns it until `ready` is set. */
    char *ports_file;
};

static inline struct log *server_log(const struct server *s)
{
    return s->config.log;
}

/* ---- server.c ---- */

/* [control thread] Applies `busy_poll` and the present CPU quota to the loops. */
void server_set_polling(const struct server *s);

/* [control thread] Starts the worker loops if they do not run yet, and opens JetStream on them. Returns false
 * with a message in `err` (JETSTREAM_ERROR_MAX bytes). */
bool server_open_jetstream(struct server *s, char *err);
/* [any] Makes every loop apply the current settings and accounts. Then it closes the connections that exceed
 * their account's limits. */
void server_apply_settings(struct server *s);

/* Copies `what` into `err` (SETTINGS_ERROR_MAX bytes), and returns false. */
bool server_fail(char *err, const char *what);
/* [control thread] Logs the warnings of options_advice. */
void server_log_advice(struct server *s);
/* [control thread, holding jwt_accounts_lock once the loops run] Builds the accounts table of `o` and its
 * imports, for imports_publish. `old` is the current table, or NULL. The fourth argument gets the JWTs for
 * jwt_accounts_commit. Returns NULL with a message in `err` on failure. */
struct import_set *server_make_accounts(struct server *s, const struct options *o, struct accounts *old,
                                        struct jwt_account_set **jwt_accounts, char *err);
/* Applies the options that say how often failed connection attempts are logged. */
void server_take_dial_reports(struct client_host *h, const struct options *o);
/* [any loop] Returns whether a route or gateway is connected. `ctx` is the server. */
bool server_has_peers(void *ctx);

/* ---- server_start.c ---- */

/* The callbacks of the client listener. Their context is the server. */
extern const struct net_listener_handler server_client_listener;
/* [first loop until `ready`, then the control thread] Write and remove the ports file, if one is configured.
 * Failures are logged. */
void server_write_ports_file(struct server *s);
void server_remove_ports_file(struct server *s);

#endif
