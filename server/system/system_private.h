/* system_private.h: the state of system.h. Private to this directory. Functions run on the first loop unless
 * they are marked "[any]", and keep no pointer into the request that they are given.
 *
 *    system.c              lifecycle, subscriptions, dispatch and responses
 *    monitor_requests.c    requests that monitoring views serve
 *    control.c             RELOAD, KICK, LDM and DEBUG.SUBSCRIBERS
 *    events.c              events about accounts and the server
 *    statsz.c              STATSZ, periodic and on request
 *    remote_connections.c  the connection counts of other servers
 *    filter.c              decides whether a request is meant for this server */
#ifndef SERVER_SYSTEM_SYSTEM_PRIVATE_H
#define SERVER_SYSTEM_SYSTEM_PRIVATE_H

#include "delivery/encoding.h"
#include "server/system/system.h"
#include "client/server_keys.h"

enum { SYSTEM_SUBS = 9, SYSTEM_SUBJECT_MAX = 512 };

struct system {
    struct internal_sub box; /* Receives the requests. Must be the first member. */
    struct system_config config;
    struct net_loop *loop;
    struct delivery *delivery;
    struct account *account; /* the system account, a reference; NULL: there is none */
    struct sub *subs[SYSTEM_SUBS];
    struct sub *dotted[2]; /* for accounts with a dot in their name; NULL until there is one */
    /* The ID of a key that signs this server's auth callout requests is an alternate server ID. The server
     * serves $SYS.REQ.SERVER.<ID>.* for it too, because the callout service knows the server by that ID. */
    struct other_id {
        struct net_task task;
        struct system *system;
        struct sub *sub; /* NULL until the key exists */
    } other_ids[NKEY_ALGS];
    /* The subscription for replies to the monitor's requests, or NULL if the monitor sends none. */
    struct sub *replies;
    uint64_t newest_account; /* the highest id that system_accounts_changed has seen */
    struct net_timer grace;  /* The grace period after which accounts over their limits lose connections. */
    struct net_timer statsz, connections;
    int64_t statsz_wait; /* ns until the next STATSZ event */
    size_t next_account; /* the account whose connection counts are published next */
};

/* If an account's name has dots, and so spans several tokens, subscribes to its requests and events too. */
void system_serve_dotted_names(struct system *s);

/* The response to a request, which may be completed later. */
struct pending_response {
    struct system *system;
    enum monitor_view view; /* the view that was requested */
    bool empty_too;         /* reply even if the list of accounts is empty */
    enum encoding encoding; /* The compression that the requester accepts. */
    slice headers;          /* the static header block that names the encoding */
    struct codec_out text;
    slice reply;
    uint8_t bytes[];
};
/* Creates a response to the request, or returns NULL if the request has no reply subject. The caller either
 * sends the response with one of the functions below or frees it. */
struct pending_response *pending_new(struct system *, const struct internal_msg *);
void pending_free(struct pending_response *);

/* Publishes a message in the account, without echo. */
void system_send(struct system *, struct delivery *, struct account *, slice subject, slice hdr, slice data);
/* Returns whether the account has a subscription that matches `subject`. */
bool system_interest(const struct system *, struct delivery *, const struct account *, slice subject);

/* Sends `{"server":...,"data":...}` with the JSON `data`, compressed if the requester accepts that, and frees
 * the response. */
void system_respond(struct pending_response *, slice data);
/* Like system_respond, with an `error` object instead. The second one also writes `"data":null`. */
void system_respond_error(struct pending_response *, int code, slice text);
void system_respond_error_null(struct pending_response *, int code, slice text);
/* Like system_respond, with neither data nor an error. */
void system_respond_plain(struct pending_response *);

/* filter.c: returns whether the filter in a request's body, if any, selects this server. If the body is
 * malformed, it returns false with the Go server's text in `error`, which names `type` as the expected type.
 * Otherwise `error` is empty. */
bool system_filter_matches(struct system *, const char *type, slice body, char error[CODEC_JSON_ERROR_MAX]);

/* monitor_requests.c: serves the monitoring request `name`, such as "VARZ". `account` is empty for a request
 * about the server. Returns false if the name is unknown. */
bool system_monitor_request(struct system *, const struct internal_msg *, slice name, slice account);
/* [any] Returns whether system_monitor_request knows the name. */
bool system_is_monitor_request(slice name, bool about_account);

/* control.c: serves KICK, LDM or RELOAD. Returns false for another name, or a RELOAD that is not for this
 * server. */
bool system_control(struct system *, const struct internal_msg *, slice name);
/* [any] Returns whether the name is KICK, LDM or RELOAD. */
bool system_is_control(slice name);
/* Serves $SYS.DEBUG.SUBSCRIBERS: replies with the number of matching client subscriptions on this server. */
void system_count_subscribers(struct system *, const struct internal_msg *);

/* events.c: starts to publish the counts of each account that has connections, every 30 seconds. */
void connections_begin(struct system *);
/* Serves $SYS.REQ.ACCOUNT.<account>.CONNS. Sends no reply if the account has no connections here. */
void system_connections(struct system *, const struct internal_msg *, slice account);

/* remote_connections.c: records another server's connection counts, and evicts clients that exceed the
 * account's limits. */
void remote_connections_update(struct system *, const struct internal_msg *);
/* Forgets the counts of a server that has announced its shutdown. */
void remote_connections_forget(struct system *, const struct internal_msg *);
/* Forgets the account's counts of servers that have sent none for 75 seconds. */
void remote_connections_expire(struct system *, struct account *);

/* statsz.c: starts the STATSZ events, at intervals that grow to ten seconds. */
void statsz_begin(struct system *);
/* Serves a STATSZ request. Without a reply subject, it publishes the event instead. */
void statsz_request(struct system *, const struct internal_msg *);

#endif
