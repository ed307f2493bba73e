/* leaf_private.h: one connection to a leaf node, or to this server's hub. leaf_nodes.h defines the terms.
 * Functions that take a connection run on its loop unless marked otherwise. Private to this directory.
 *
 *     leaf_nodes.c        the listener
 *     leaf_remotes.c      which hubs are dialled
 *     leaf.c              the lifecycle of a connection
 *     leaf_transport.c    HTTP proxy tunnels and the WebSocket upgrade
 *     leaf_handshake.c    INFO and CONNECT
 *     leaf_auth.c         authentication
 *     leaf_payload.c      the payload limit of a connection
 *     leaf_principal.c    login expiry, limits, and reactions to account changes
 *     leaf_key.c          the credentials of a remote
 *     leaf_urls.c         URL discovery
 *     leaf_interest.c     interest in both directions
 *     leaf_duplicates.c   the old connection of a leaf node that has connected again
 *     leaf_choice.c       which server of a leaf cluster serves imported queue groups
 *     leaf_imports.c      imports that both ends have
 *     leaf_forward.c      messages
 *     leaf_alias.c        the hub's account name in Nats-Request-Info
 *     leaf_extension.c    which connections lead to the hub whose JetStream this server extends
 *     leaf_rules.c        decides which messages and interest may cross
 *     leaf_open_replies.c       the reply subjects that earlier requests have allowed
 *     leaf_guard.c        authorizes each message by the rules and the open replies
 *     leaf_permissions.c  applies permissions to a connection
 *     leaf_migration.c    gives up leadership while the hub is unreachable
 *     leaf_problems.c     finds the remotes that have no connection
 *     leaf_view.c         monitoring and system events */
#ifndef FABRIC_LEAF_PRIVATE_H
#define FABRIC_LEAF_PRIVATE_H

#include "account/principal.h"
#include "base/container_of.h"
#include "base/duration.h"
#include "delivery/import_stream.h"
#include "fabric/leaf/leaf_auth_private.h"
#include "fabric/leaf/leaf_open_replies_private.h"
#include "fabric/leaf/leaf_hooks.h"
#include "fabric/leaf/leaf_rules_private.h"
#include "identity/nkey.h"
#include "mqtt/hooks.h"
#include "net/http_head.h"
#include <midge/leaf.h>
#include <midge/nkeys.h>

#define LEAF_DUPLICATE "Duplicate Remote LeafNode Connection"

/* MQTT's state in a leaf connection. Only the hooks of mqtt/hooks.h change it. */
struct mqtt_leaf {
    /* The MQTT bridge (mqtt/leaf/bridge.c). Any loop may read `name` and `own` once `state` is set. */
    struct leaf_bridge {
        struct delivery_service service;
        struct sub *subs[2]; /* while the bridge is usable: one announces it, one gets its `_out` subjects */
        _Atomic enum leaf_bridge_state { LEAF_BRIDGE_NONE, LEAF_BRIDGE_OPEN, LEAF_BRIDGE_USED } state;
        char name[MQTT_BRIDGE_NAME];
        char own[MQTT_NAME_HASH]; /* The hash of the name under which the hub knows this end. */
    } bridge;
    /* The hash of the peer's domain, or 0 if the two sides cannot have forwarding queues for each other
     * (mqtt/delivery/forward.h). */
    _Atomic uint64_t neighbour;
    _Atomic uint64_t site;    /* The hash of the peer's server or cluster name if it is an MQTT site, or 0. */
    atomic_bool peer_follows; /* The peer has shown on this connection that it can read a forwarding queue. */
    atomic_bool peer_serves;  /* A server on the peer's side keeps its MQTT sessions in this domain. */
    bool is_guest;            /* The peer's handshake says that it keeps its MQTT sessions in this domain. */
    bool has_alias;           /* The hub has no domain, so `neighbour` is the hash of its name (bridge.h). */
};

struct leaf {
    struct link link; /* first; its owner is the leaf_nodes */
    /* The configured user that the peer logged in as. The connection owns the name. */
    struct principal_user rate_user;
    char *stamp;           /* The stamp for the peer's messages; NULL on the spoke, or for a nameless user. */
    struct rate_view rate; /* a copy for monitoring, under the outbox lock */
    /* The peer's identity. Its permissions apply through `rules`, except allow_responses. */
    struct principal principal;
    /* The fabric's state for the account, or NULL while the connection is not registered. */
    struct account_link *at;
    struct leaf *next;              /* the next leaf of the account, under leaf_account.lock */
    struct leaf **previous;         /* the pointer to this one in that list */
    struct leaf *next_not_isolated; /* The next leaf in leaf_account.not_isolated, under the same lock. */
    /* The link in leaf_account.accepted, used if a reconnect of the peer replaces this connection. */
    struct table_link by_name;
    struct origin_client who; /* describes the connection as the requestor, whatever its messages claim */
    struct adverts adverts;   /* under leaf_account.lock */
    struct sid_map subs;      /* the other side's interest; keys are "subject queue" */
    struct shadows shadows;   /* the shadows of `subs` in other accounts */
    struct net_timer replay_timer;
    struct net_timer hub_timer; /* timeout for the peer's next step in the handshake */
    struct sublist_scan replay; /* how far the account's interest has been advertised */
    uint64_t catalog_cursor;    /* How far the catalog has been advertised, if `from_catalog` is set. */
    /* The initial advertisement reads leaf_account.catalog instead of the sublist. */
    bool from_catalog;
    struct leaf_check *check;   /* the authentication in progress, or NULL */
    struct leaf_check *known;   /* The successful authentication, kept for reauthentication, or NULL. */
    struct cert_identity *cert; /* The identity from a TLS certificate that names the user. */
    /* Set before registration, replaced after a hub's later INFO, and read under an epoch. */
    _Atomic(struct leaf_rules *) rules;
    bool narrowed; /* The user has lost permissions since the handshake, and the peer does not know that. */
    /* The reply subjects that the peer may publish to and receive beyond the rules. The outbox lock protects
     * them. */
    struct leaf_open_replies may_send, may_get;
    bool greeted;       /* INFO has been sent to an accepted peer */
    bool secured;       /* the TLS handshake has completed */
    bool received_info; /* the first INFO has arrived; CONNECT replies to it */
    bool sent_connect;
    char offered_compression[20];     /* the compression mode in the hub's first INFO */
    bool info_on_connect;             /* the hub replies to CONNECT with an INFO */
    _Atomic int32_t peer_max_payload; /* -1: no limit; 0: unknown, and taken to be this server's */
    int32_t told_max_payload;         /* this server's limit as the peer knows it */
    /* This server's highest max_payload since the link began. UINT32_MAX means no limit. */
    uint32_t highest_max_payload;
    bool peer_is_midge;      /* The `go` field of the peer's INFO identifies it as midge. */
    bool is_extension;       /* The leaf node extends the hub's JetStream (leaf_extension.c). */
    bool hub_has_own_domain; /* The hub's JetStream domain equals this server's, or neither has one. */
    bool headers;            /* the peer supports headers */
    atomic_bool hides_api;   /* neither this server nor the account has JetStream */
    bool warned_of_replies;
    uint8_t nonce[15];
    uint8_t ws_key[24];        /* the Sec-WebSocket-Key sent to the hub */
    struct http_head http;     /* the response of a proxy, or of a hub to the upgrade */
    const char *upgrade_error; /* why the upgrade failed */
    char cluster[ROUTE_NAME];  /* The peer's cluster name. peer.cluster points here. */
    char name[256], remote_account[ROUTE_NAME];
    char server_id[NKEY_ID_MAX + 1]; /* the ID that the peer claims; empty unless it is a server nkey */
    uint64_t domain_hash;        /* of an accepted peer that has a domain but no server_name; otherwise 0 */
    char user[256], version[32]; /* The user name and server version of an accepted spoke. */
    /* The time of the last PONG that was sent while the rate limit paused reading. */
    int64_t reassured_at;
    char choice_group[32]; /* see leaf_choice.c; empty: this server is no spoke in a cluster */
    /* The tag that this connection's messages carry on gateways (frame.h). Empty if the peer is in no
     * cluster. */
    char via[32];
    /* The user's JWT and its issuer for monitoring, or NULL. They are set before registration. */
    char *jwt, *issuer;
    char *tags;                 /* The user's tags for monitoring, as a JSON array, or NULL. */
    char proxy[PROXY_KEY_TEXT]; /* the proxy through which it connected; empty: none */
    struct mqtt_leaf mqtt;
    uint64_t interests; /* in the table of its account, under that lock */
};

/* A subscription that belongs to another server or to an import, not to a local client. Those with
 * the same hash of subject and queue form a list, of which only the head is in the table by that hash. */
struct remote_sub {
    /* The first member. A list head is linked in server_subs or leaf_subs, any other entry in later_subs. */
    struct table_link link;
    struct remote_sub *next, *previous;
    const struct sub *sub;
    unsigned kind; /* enum remote_sub_kind of leaf_interest.c */
};

struct leaf_alias;

/* The interest that an isolated connection may receive: that of clients, imports and other servers' clients.
 * It spares a new isolated connection the walk over the subscriptions of all other leaf nodes. It is kept
 * only while the account has isolated connections: the first one's walk over the sublist fills it, and the
 * hooks update it. */
struct leaf_catalog {
    struct adverts subjects; /* by subject and queue; the value is 1 + the local interest */
    size_t users;            /* isolated connections */
    bool filled;             /* a walk over the sublist has ended */
    bool lossy;              /* an allocation has failed, so new connections walk the sublist */
};

/* The leaf node state of one account. */
struct leaf_account {
    pthread_mutex_t lock;      /* taken under the lock of the account's sublist */
    struct leaf *leafs;        /* newest first */
    struct leaf *not_isolated; /* The connections that receive the interest of other leaf nodes. */
    struct table accepted;     /* The connections that a reconnect replaces, keyed by name and cluster. */
    /* The remote_subs by subject and queue. Both tables have the same seed. */
    struct table server_subs; /* The subscriptions of imports and of other servers' clients. */
    /* The subscriptions of leaf nodes and hubs, which isolated connections do not receive. */
    struct table leaf_subs;
    /* The remote_subs that are not the head of their list, keyed by the address of `sub`. */
    struct table later_subs;
    struct leaf_catalog catalog;
    char loop_subject[32]; /* a unique "$LDS." subject; interest in it from a peer reveals a loop */
};

/* A configured remote and the dial that connects to it. */
struct leaf_dial {
    struct dial dial; /* first; its owner is the leaf_nodes */
    struct epoch_node dead;
    struct leaf_dial *next;
    struct link_params params;
    struct arena *arena;       /* holds the strings of `remote` */
    struct leaf_remote remote; /* its URLs are in configuration order */
    bool is_further_hub;       /* An earlier `remotes` entry connects the same account to a hub. */
    struct leaf *leaf;         /* its connection; NULL: none */
    struct net_timer
        migration_timer; /* the migration delay while the hub is unreachable (leaf_migration.c) */
    bool away;           /* the delay has passed, so other servers lead the account's streams */
    /* `configured` has the configured URLs in dialling order, `announced` the list from the hub's INFO for
     * the next attempt, and `found` such a list in use. The last two are NULL if there is none. */
    struct fabric_url *configured, *announced, *found;
    size_t configured_count, announced_count;
    /* This server's credentials for the remote, read again for each attempt. */
    slice jwt, seed;       /* empty: none */
    const char *key_error; /* why they could not be read, or NULL */
    uint8_t *creds;        /* the bytes of the credentials file */
    char creds_error[400];
};

/* The reference-counted settings of inbound connections, kept while a connection uses them. */
struct leaf_inbound_state {
    struct link_params params;   /* first */
    struct leaf_inbound inbound; /* holds a reference to its TLS context */
    atomic_size_t users;         /* references; the leaf_nodes hold one to the current state */
};

struct leaf_nodes {
    struct leaf_options options;
    pthread_mutex_t entry_lock;
    struct leaf_inbound_state *entry; /* under the lock */
    struct fabric *fabric;
    struct net_listener *listener;
    atomic_int port;
    char url[300];  /* the advertised URL; empty: none */
    slice url_item; /* `url` as a slice */
    struct dial_kind dialling;
    struct leaf_dial *dials;          /* Only the first loop uses this list. */
    struct websocket_loop *websocket; /* for remotes dialled over WebSocket; first loop */
    bool stopped;                     /* Only the first loop uses this flag. */
    atomic_bool has_met_other_domain; /* The system account's hub has a different JetStream domain. */
    char system_cluster[ROUTE_NAME];  /* [first loop] the system account's hub cluster, or empty */
    bool took_remotes;                /* the TLS contexts of options.remotes have been handed on */
    pthread_mutex_t alias_lock;
    struct leaf_alias *aliases; /* under the lock */
    atomic_bool has_aliases;
    struct {
        _Atomic uint64_t count, size;
        _Atomic int32_t limit;
    } dropped; /* The replication messages that were too large for a peer: their count, and the size and limit
                  of the latest. */
};

/* ---- leaf.c ---- */

/* Extra reconnect delays in ns, for leaf_delay_redial. */
#define LEAF_HOLD         (30 * NS_PER_SECOND)
#define LEAF_HOLD_VERSION (5 * NS_PER_SECOND)

/* Starts a timeout of `ns` for the hub's next step in the handshake. */
void leaf_arm_hub_timeout(struct leaf *f, int64_t ns);
/* Starts the timeout for the hub's first INFO. */
void leaf_await_info(struct leaf *f);
/* Starts the TLS handshake with the hub. */
void leaf_secure_hub(struct leaf *f, struct net_tls_context *tls);
/* Sends a permissions violation for a publish or subscription and closes the connection. A dialled one
 * waits LEAF_HOLD before it reconnects. */
void leaf_permission_violation(struct leaf *f, bool publishes, slice subject);
/* Delays the next reconnect by `ns`, if this side dialled. */
void leaf_delay_redial(struct link *l, int64_t ns);
/* [loop l] Create a leaf connection on an accepted or a dialled pipe, and take ownership of the pipe. */
void leaf_accept(struct net_loop *l, struct env_pipe *pipe, void *leaf_nodes);
bool leaf_dialled(struct dial *d, struct net_loop *l, struct env_pipe *pipe);

/* Starts the handshake of an accepted connection: TLS, INFO, or both. */
void leaf_open(struct leaf *f);
/* Continues once the hub is reachable: starts TLS if that comes first, or the WebSocket upgrade. Otherwise
 * the hub's INFO is awaited. */
void leaf_on_reachable(struct leaf *f);

/* ---- leaf_nodes.c ---- */

/* [any] Returns a reference to the current inbound state. Release it with leaf_inbound_state_drop, which
 * allows NULL. */
struct leaf_inbound_state *leaf_inbound_state_use(struct leaf_nodes *n);
void leaf_inbound_state_drop(struct leaf_inbound_state *e);

/* ---- leaf_transport.c ---- */

/* Returns whether the remote's first URL has the scheme ws or wss. */
bool leaf_is_websocket(const struct leaf_remote *r);
/* Replaces the current timeout by one of `ns` for a TLS handshake; 0 stands for the default. */
void leaf_limit_handshake(struct leaf *f, int64_t ns);
/* Requests an HTTP CONNECT tunnel from the proxy, over TLS for an https proxy. leaf_on_reachable follows. */
void leaf_tunnel(struct leaf *f);
/* Sends the WebSocket upgrade request to the hub. Its INFO follows the response. */
void leaf_upgrade(struct leaf *f);

/* ---- leaf_handshake.c ---- */

/* Sends the first INFO, with a new nonce, to an accepted peer. Does nothing if it was sent. */
void leaf_send_first_info(struct leaf *f);
/* The link_kind callbacks for CONNECT and INFO. */
void leaf_on_connect(struct link *l, slice json);
void leaf_on_info(struct link *l, slice json);
/* The link_kind callback that continues the handshake after TLS. */
void leaf_secured(struct link *l);
/* Completes the handshake of a peer that has authenticated for account `a` with the CONNECT `c`. May still
 * refuse and close the connection. */
void leaf_admit(struct leaf *f, const struct codec_leaf_connect *c, struct account *a);

/* ---- leaf_principal.c ---- */

/* Takes over the login and the permissions of a successful check. Returns false when it has closed the
 * connection. */
bool leaf_take_login(struct leaf *f, struct auth *a);
/* Sends the peer an error that its user's or its account's JWT has expired, and closes the connection. */
void leaf_expired(void *leaf, bool account);
/* Applies the limits of its server, account and user. Closes a connection that has too many subscriptions. */
void leaf_apply_limits(struct leaf *f);
/* The link_kind callbacks of the rate limit. */
bool leaf_admits(struct link *l, const struct codec_fabric_msg *m);
bool leaf_held_since(const struct link *l, int64_t since);
/* Returns whether the peer may add a subscription, and sends it an error if not. */
bool leaf_has_room_for_sub(struct leaf *f);
/* Applies the account's limits and imports to a connection that stays open after the accounts have
 * changed. */
void leaf_follow_account(struct leaf *f);

/* ---- leaf_remotes.c ---- */

/* [first loop] Stops all dials. */
void leaf_remotes_stop(struct leaf_nodes *n);
/* Frees the dials after the loops have ended. */
void leaf_remotes_free(struct leaf_nodes *n);

/* ---- leaf_urls.c ---- */

/* Writes a hub's INFO. Leaf nodes before 2.15 need `leafnode_urls` in it, even if the list is empty. */
void leaf_write_info(struct codec_out *out, const struct codec_info *info);

/* Sets the cluster's leaf node and WebSocket URLs in `info`. Returns their memory, which the caller frees
 * after writing the INFO. */
void *leaf_put_urls(const struct leaf_nodes *n, struct codec_info *info);
/* [first loop] Stores the URLs in the hub's INFO. From the next attempt on they are tried before the
 * configured ones. */
void leaf_store_urls(struct leaf_dial *d, const struct codec_info *info);
/* [first loop] Switches the dial to the stored URLs at the start of an attempt. */
void leaf_take_urls(struct leaf_dial *d);

/* ---- leaf_migration.c ---- */

/* [first loop] The dial's `needless` callback: updates the URLs and starts the migration delay. Always
 * returns false. */
bool leaf_next_attempt(struct dial *leaf_dial);
/* [first loop] Cancels or reverses the migration, because the hub is reachable or was removed. */
void leaf_cancel_migration(struct leaf_dial *d);

/* ---- leaf_key.c ---- */

struct leaf_signature {
    slice jwt, nkey, sig; /* for CONNECT; empty: none */
    char text[NKEY_TEXT_MAX];
    uint8_t sig_text[NKEY_SIG_TEXT_MAX];
};

/* [job] Reads the remote's credentials before an attempt, as the file may have changed. Sets `key_error`
 * on failure. */
void leaf_read_key(struct dial *leaf_dial);
/* Wipes and frees the contents of the credentials file. */
void leaf_forget_key(struct leaf_dial *d);
/* Signs the hub's nonce if the remote has a seed. Returns NULL or an error text. The slices of `s` point
 * into `s`, so it must not be moved. */
const char *leaf_sign(const struct leaf *f, struct leaf_signature *s);

/* ---- leaf_permissions.c ---- */

/* Sets the rules of a connection whose account is known: from its principal, and from what a hub says in
 * `info` or a spoke in `c` (either may be NULL). Returns false on allocation failure or a bad subject. */
bool leaf_set_rules(struct leaf *f, const struct codec_info *info, const struct codec_leaf_connect *c,
                    slice domain);

/* ---- leaf_guard.c ---- */

/* [any, online] Returns the hardening settings that apply to the connection. */
const struct hardening *leaf_hardening(const struct leaf *f);
/* Returns whether the peer may publish the message. A violation may close the connection. */
bool leaf_may_send(struct leaf *f, const struct message *m);
/* [any, online] Returns whether the peer may get a message. The arguments are those of leaf_rules_to_peer. */
bool leaf_may_get(struct leaf *f, slice subject, slice queue, slice topic, int64_t now);
/* [any] Returns whether the message is a consumer's delivery that the peer's user has lost the right to, and
 * then counts it as withheld. */
bool leaf_withholds_delivery(struct leaf *f, struct delivery *d, struct account *a, const struct message *m);
/* [any, online] Counts a message of the account that the peer may not get, and logs the first one. */
void leaf_withhold(struct leaf *f, const struct delivery *d, struct account *a, slice subject, slice queue,
                   slice topic);
/* Returns whether the subject is blocked to separate two JetStream domains, rather than by permissions. */
bool leaf_is_domain_subject(const struct leaf *f, slice subject);
/* [any, online] Returns whether the peer also has a system account leaf connection to this cluster. */
bool leaf_has_system_account_link(const struct leaf *f, struct delivery *d);
/* [any, online] Returns whether the servers at both ends of the connection belong to one JetStream. */
bool leaf_shares_jetstream(struct delivery *d, const struct delivery_peer *to);
/* [any, online] Returns whether the message belongs to MQTT sessions in which the peer has no part. */
bool leaf_withholds_mqtt_state(const struct leaf *f, struct delivery *d, slice subject, slice topic);
bool leaf_denies_mqtt_queues(const struct leaf *f, struct delivery *d);
/* Advertises plain interest of this server to the peer. */
void leaf_advertise(struct leaf *f, slice subject);
void leaf_advertise_subject_to_peer(struct leaf *f, slice subject);
/* [any, online] Lets the peer reply to a message that is about to be sent to it. */
void leaf_note_sent(struct leaf *f, const struct message *m, int64_t now);
/* Lets this server's hub get the replies to an authorized request of its own. */
void leaf_note_received(struct leaf *f, const struct message *m);

/* ---- leaf_extension.c ---- */

/* [any] Returns whether this server extends the JetStream of a hub, or may yet learn that it does. */
bool leaf_may_extend_hub_jetstream(const struct leaf_nodes *n);
/* [first loop] Sets `is_extension` at the dialled server's first INFO, which names `domain`. */
void leaf_extension_decide_at_handshake(struct leaf *f, slice domain);
/* These close each dialled connection whose `is_extension` was set wrongly. That flag says that the peer is
 * the hub whose JetStream this server extends. Call the first when the system account has logged in at its
 * hub, and the second for each new subscription of a peer. */
void leaf_extension_on_system_login(struct leaf *f, slice domain);
void leaf_extension_on_peer_subscription(const struct leaf *f, slice subject);

/* ---- leaf_interest.c ---- */

/* Registers the connection in its account and starts advertising local interest. Closes it if it forms a
 * loop. Returns false if the fabric does not know the account. */
bool leaf_begin_interest(struct leaf *f);
/* Sets `hides_api`, and returns whether it has changed. */
bool leaf_follow_jetstream(struct leaf *f);
/* Advertises all interest again. */
void leaf_readvertise(struct leaf *f);
/* The link_kind callback that adds (`gained`) or removes a subscription of the peer. */
void leaf_on_interest(struct link *l, const struct codec_fabric_interest *in, bool gained);
/* The link_kind callback for a line that leaf_on_interest will get soon. */
void leaf_prefetch_interest(struct link *l, const struct codec_fabric_interest *in);
/* Lets the peer's subscriptions receive the streams that the account imports now, and no others. */
void leaf_follow_streams(struct leaf *f);
/* Unregisters the connection and removes all of the peer's interest. */
void leaf_drop_interest(struct leaf *f);

/* ---- leaf_duplicates.c ---- */

/* [under a->lock] Adds an accepted connection to `accepted`, and ends the leaf node's earlier connection on
 * any server. */
void leaf_claim_name(struct leaf_account *a, struct leaf *f);
/* [under a->lock] Removes the connection from `accepted`. */
void leaf_release_name(struct leaf_account *a, struct leaf *f);

/* ---- leaf_imports.c ---- */

enum { LEAF_IMPORT_MARK = 32 };
struct leaf_import_marks {
    char texts[PASSED_IMPORTS_MAX][LEAF_IMPORT_MARK];
    slice *groups; /* The caller frees this array. */
};
/* [any, online] Adds a pseudo queue group for each import that the current message has passed
 * (leaf_imports.c) to the frame's groups, which then point into `room`. */
void leaf_add_applied_imports_to_frame(struct delivery *d, const struct leaf *f, slice subject,
                                       struct delivery_frame *to, struct leaf_import_marks *room);
/* Returns whether the peer also sends a copy of the current message in `exporter`, on this subject. */
bool leaf_peer_has_applied_import(const struct origin *from, const struct account *exporter, slice subject);
/* Returns whether a stream import here delivers the peer's message too, so only queue groups need it. */
bool leaf_will_import_also_deliver_msg(const struct leaf *f, const struct origin *from, slice subject);

/* ---- leaf_forward.c ---- */

/* The link_kind callback that authorizes, maps and publishes a message from the peer. */
void leaf_on_message(struct link *l, const struct codec_fabric_msg *m, slice payload, struct body *body);
/* The link_kind callbacks for trains, which are consecutive messages that are delivered as a batch. */
struct account *leaf_get_train_account_and_origin(struct link *l, slice account, struct origin *from);
bool leaf_message_may_join_train(struct link *l, const struct codec_fabric_msg *m, bool known_subject);

/* MQTT's hooks send and publish their messages with the following functions. */

/* [any, online] Returns whether the peer may receive the message, and counts it as withheld otherwise. */
bool leaf_peer_may_receive(struct delivery *d, struct account *a, const struct delivery_frame *to,
                           const struct message *m);
/* [any, online] Sends a message that is already authorized. Returns whether it was queued. */
bool leaf_send_frame(struct delivery *d, struct origin *from, struct account *a,
                     const struct delivery_frame *to, struct message *m);
bool leaf_is_within_max_payload(const struct leaf *f, struct message *m);
bool leaf_frame_has_referral(const struct origin *from);
/* Publishes the peer's authorized message. `sent` is its subject before the mappings. */
void leaf_publish(struct leaf *f, struct delivery *d, struct origin *from, slice sent, struct message *m);

/* ---- leaf_alias.c ---- */

void leaf_learn_alias(struct leaf *f);

/* Rewrites the account in the message's Nats-Request-Info to the hub's name for it. The new headers are in
 * `hdr`, which the caller frees. Returns false on allocation failure. */
bool leaf_rename_requestor(struct leaf *f, struct message *m, struct codec_out *hdr);
/* Returns whether the message's Nats-Request-Info, if any, may stay as it is. Only this server's hub, or a
 * leaf node in the system account, may name other accounts there. */
bool leaf_may_trust_client_info_header(const struct leaf *f, slice reply, slice hdr);
/* Sets the account in a received request's Nats-Request-Info to the connection's own. The new headers are in
 * `hdr`, which the caller frees. Returns false on allocation failure. */
struct frame_message;
bool leaf_set_account_in_request_info(const struct leaf *f, struct frame_message *received,
                                      struct codec_out *hdr);
void leaf_aliases_free(struct leaf_nodes *n);

/* ---- leaf_view.c ---- */

void leaf_init_requestor(struct leaf *f); /* initializes `who` */

/* [its loop] Reports a disconnect or, on a hub only, a connect as a system event. The connection must have
 * an account. */
void leaf_report(struct leaf *f, enum client_event_kind news);
/* Publishes the events of a refused login. `service` is the account of the auth callout service, or NULL. */
void leaf_report_refusal(struct leaf *f, struct account *service, const char *reason);
/* [its loop] Adds the connection to monitoring's closed connections, whether it authenticated or not. */
void leaf_record_closed(struct leaf *f);

/* [any, online] Returns the current rules. */
static inline const struct leaf_rules *leaf_rules_of(const struct leaf *f)
{
    return atomic_load_explicit(&f->rules, memory_order_acquire);
}
static inline struct leaf *leaf_of(struct link *l)
{
    return CONTAINER_OF(l, struct leaf, link);
}
/* Returns the leaf connection that owns the subscription, or NULL for other kinds and for import shadows. */
static inline struct leaf *leaf_of_sub(const struct sub *s)
{
    const struct delivery_peer *p = (const struct delivery_peer *)s->target;
    return delivery_kind(s) == DELIVERY_LEAF && p->behind == NULL ? leaf_of(link_of_peer(p)) : NULL;
}
bool leaf_is_sub_from_leaf_node(const struct sub *s);
static inline struct leaf_nodes *leaf_nodes_of(const struct leaf *f)
{
    return f->link.owner;
}
/* Returns the inbound state of an accepted connection. */
static inline struct leaf_inbound_state *leaf_inbound_state_of(const struct leaf *f)
{
    return (struct leaf_inbound_state *)(uintptr_t)f->link.params;
}
/* Returns the remote of a dialled connection, or NULL for an accepted one. */
static inline const struct leaf_remote *leaf_remote_of(const struct leaf *f)
{
    return f->link.dial == NULL ? NULL : &((const struct leaf_dial *)f->link.dial)->remote;
}

/* ---- leaf_choice.c: one server of a leaf cluster serves the queue groups behind an import or mapping ----
 */

/* Sets choice_group, before the connection advertises any interest. */
void leaf_choice_begin(struct leaf *);
/* Returns whether the hub is asked to choose a server for this subject, if it is imported or mapped. */
bool leaf_choice_applies(struct leaf *, slice subject);
/* Returns what the hub has chosen for a frame on this subject. */
enum hub_choice leaf_choice_of(struct leaf *, const struct origin *, slice subject);
/* Returns whether the frame names a queue group that clients can be members of. */
bool leaf_names_real_group(const struct origin *);
/* Returns this server's cluster name, which it may store in `text`, or `otherwise` (leaf_handshake.c). */
slice leaf_cluster_now(const struct leaf *, char text[ROUTE_NAME], slice otherwise);

/* ---- leaf_payload.c ---- */

/* [its loop] Applies the current max_payload of the server and the principal to the link, and notifies a
 * midge peer if the server's has changed. */
void leaf_follow_max_payload(struct leaf *f);
/* [its loop] Adds the server's max_payload to the JSON object that ends the line in `out`. */
void leaf_put_max_payload(struct leaf *f, struct codec_out *out);
/* [its loop] Take the peer's max_payload from its INFO or CONNECT, and from a note. */
void leaf_take_max_payload(struct leaf *f, slice json);
void leaf_on_payload_note(struct link *l, slice verb, slice words);
/* Returns the peer's limit in bytes, or -1 if it has none. */
int32_t leaf_peer_max_payload(const struct leaf *f);
/* Returns whether the message is within the peer's max_payload, and logs the drop if not. */
bool leaf_peer_takes_size(const struct leaf *f, const struct message *m);
struct leaf_error {
    struct message message;
    struct message_sizes sizes;
    char text[288];
};
/* [any] If the message is a reply of the JetStream API that the peer cannot take, returns an error reply for
 * the same subject, which lies in `room`. Otherwise returns NULL. */
struct message *leaf_error_for_reply(const struct leaf *f, const struct message *m, struct leaf_error *room);
/* [any] Records for leaf_find_problems that a message of Raft or of a catch-up was too large for the peer. */
void leaf_note_dropped_replication(const struct leaf *f, size_t size, int32_t limit);
bool leaf_takes_size(const struct leaf *f, size_t size, size_t hdr_size);
/* Returns whether a received message is within the size limits. leaf_takes_size does the same check and logs
 * a refusal. */
bool leaf_size_fits(const struct leaf *f, size_t size, size_t hdr_size);

/* [its loop] Returns the mark of a leaf link's messages on gateways (frame.h); empty if it is in no cluster.
 */
slice leaf_via(struct link *l);
/* [its loop] Returns whether the peer of a leaf link may publish to the subject. */
bool leaf_peer_may_publish(struct link *l, slice subject);

#endif
