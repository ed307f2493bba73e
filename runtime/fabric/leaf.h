/* leaf.h: one connection to a leaf node, or to the hub of this one. Private to this folder.
 *
 *     leaf_nodes.c     the listener
 *     leaf_remotes.c   which hubs are dialled
 *     leaf.c           life of a connection
 *     leaf_door.c      what comes before: proxies and WebSocket
 *     leaf_hello.c     INFO and CONNECT
 *     leaf_auth.c      who it is
 *     leaf_principal.c its expiry and limits, and what changes of the accounts mean for it
 *     leaf_key.c       the key of a remote
 *     leaf_urls.c      where else leaf nodes may go
 *     leaf_interest.c  what each side wants
 *     leaf_carry.c     messages
 *     leaf_alias.c     ... whose askers the hub calls otherwise
 *     leaf_view.c      what others are told of it */
#ifndef FABRIC_LEAF_H
#define FABRIC_LEAF_H

#include "account/principal.h"
#include "delivery/import_stream.h"
#include "fabric/leaf_auth.h"
#include "fabric/leaf_nodes.h"
#include "fabric/leaf_rules.h"
#include "fabric/route.h"
#include "net/http_head.h"
#include <midge/leaf.h>
#include <midge/nkeys.h>

#define LEAF_DUPLICATE "Duplicate Remote LeafNode Connection"

struct leaf {
    struct link link;           /* first; its owner is the leaf_nodes */
    struct principal principal; /* its permissions count through `rules`, but for responses */
    struct account_link *at;    /* the account's; NULL: not registered */
    struct leaf *next;          /* of the same account, under its lock */
    struct origin_client who;   /* for those who are asked by it: whatever it says of itself */
    struct told told;           /* under that lock */
    struct sid_map subs;        /* the other side's interest; keys are "subject queue" */
    struct shadows shadows;     /* ... in other accounts */
    struct net_timer replay_timer;
    struct net_timer hub_timer; /* until a hub says what it must */
    struct sublist_scan replay;
    struct leaf_check *check;   /* who is it? NULL: that is known, or not asked yet */
    struct leaf_check *known;   /* ... as it was found, to be asked again when accounts change; or NULL */
    struct cert_identity *cert; /* of a certificate that names the user */
    /* What may cross: set before it is registered, replaced by a hub's later INFO, read by epoch. */
    _Atomic(struct leaf_rules *) rules;
    bool greeted;    /* who came in has heard INFO */
    bool secured;    /* the hub speaks TLS */
    bool heard_info; /* the first one, which is answered by CONNECT */
    bool sent_connect;
    char packs[20];       /* what the hub's first INFO says of compression */
    bool info_on_connect; /* the hub answers CONNECT */
    bool headers;         /* the peer understands them */
    bool isolated;        /* it hears of no other leaf nodes */
    uint8_t nonce[15];
    uint8_t ws_key[24];        /* to a hub that is upgraded to WebSocket */
    struct http_head http;     /* the response of a proxy, or of a hub to the upgrade */
    const char *upgrade_error; /* why it is not */
    char cluster[ROUTE_NAME];  /* of the peer; peer.cluster points here */
    char name[ROUTE_NAME], remote_account[ROUTE_NAME];
    char user[ROUTE_NAME], version[32]; /* of a spoke that came in */
    char via[32];       /* the mark of its messages on gateways (frame.h); empty: it is in no cluster */
    char *jwt, *issuer; /* of its user, for monitoring; set before it is registered. NULL: none to show */
    char *tags;         /* likewise, as a JSON array */
    char proxy[PROXY_KEY_TEXT]; /* through which it came; empty: none */
    uint64_t interests;         /* in the table of its account, under that lock */
};

/* A subscription that is not of a client here: another server's, or an import. */
struct wish {
    struct table_link link; /* first */
    const struct sub *sub;
    unsigned kind; /* enum wish_kind of leaf_interest.c */
};

struct leaf_alias;

/* What leaf nodes need of an account. */
struct leaf_account {
    pthread_mutex_t lock; /* taken under the lock of the account's sublist */
    struct leaf *leafs;
    size_t not_isolated;   /* of them */
    struct table wishes;   /* by subject and queue */
    char loop_subject[32]; /* "$LDS." and what nobody else has: who hears it has come round */
};

/* A hub that is dialled. */
struct leaf_dial {
    struct dial dial; /* first; its owner is the leaf_nodes */
    struct epoch_node dead;
    struct leaf_dial *next;
    struct link_terms terms;
    struct arena *arena;       /* of the texts of the remote */
    struct leaf_remote remote; /* its urls in the order of the file */
    struct leaf *leaf;         /* its connection; NULL: none */
    struct net_timer patience; /* with a hub that is out of reach: leaf_away.c */
    bool away;                 /* it is at an end: others lead the account's streams */
    /* The configured places in their order here; what the hub tells, to be taken for the next attempt; and
     * what is in use of that. NULL: nothing was told. */
    struct fabric_url *configured, *heard, *found;
    size_t configured_count, heard_count;
    /* Who this server is there, read anew for each attempt. */
    slice jwt, seed;       /* empty: none */
    const char *key_error; /* NULL: it could be read */
    uint8_t *creds;        /* the bytes of the credentials file */
    char creds_error[400];
};

/* The terms of those who come in, as long as one of them is there. */
struct leaf_entry {
    struct link_terms terms; /* first */
    struct leaf_door door;   /* its TLS context is held */
    atomic_size_t users;     /* the leaf_nodes are one while it counts */
};

struct leaf_nodes {
    struct leaf_options options;
    pthread_mutex_t entry_lock;
    struct leaf_entry *entry; /* under the lock */
    struct fabric *fabric;
    struct net_listener *listener;
    atomic_int port;
    char url[300];  /* for others; empty: they are not to know */
    slice url_item; /* that text */
    struct dial_kind dialling;
    struct leaf_dial *dials;          /* first loop */
    struct websocket_loop *websocket; /* of hubs that are dialled so; first loop */
    bool stopped;                     /* first loop */
    bool took_remotes;                /* the TLS contexts of the options are gone */
    pthread_mutex_t alias_lock;
    struct leaf_alias *aliases; /* under the lock */
    atomic_bool has_aliases;
};

/* ---- leaf.c ---- */

/* ns */
#define LEAF_HOLD         (30 * INT64_C(1000000000))
#define LEAF_HOLD_VERSION (5 * INT64_C(1000000000))

/* Begin to wait for a word of the hub. */
void leaf_await(struct leaf *f, int64_t ns);
/* The peer has done what its user may not do: tell it, and close. */
void leaf_breach(struct leaf *f, bool publishes, slice subject);
/* Wait so much longer before the next attempt, if this side makes it. */
void leaf_hold(struct link *l, int64_t ns);
void leaf_accept(struct net_loop *l, struct env_pipe *pipe, void *leaf_nodes);
bool leaf_dialled(struct dial *d, struct net_loop *l, struct env_pipe *pipe);

/* Somebody comes in: TLS, INFO, or both. */
void leaf_open(struct leaf *f);
/* The way to the hub is open: TLS, if that is first, or its INFO. */
void leaf_enter(struct leaf *f);

/* ---- leaf_nodes.c ---- */

/* [any] What counts now; counted, until leaf_entry_drop. */
struct leaf_entry *leaf_entry_use(struct leaf_nodes *n);
void leaf_entry_drop(struct leaf_entry *e);

/* ---- leaf_door.c ---- */

bool leaf_is_websocket(const struct leaf_remote *r);
/* Ask the proxy for a tunnel, over TLS if it is an https proxy; then leaf_enter. */
void leaf_tunnel(struct leaf *f);
/* Ask the hub to speak WebSocket; its INFO follows. */
void leaf_upgrade(struct leaf *f);

/* ---- leaf_hello.c ---- */

void leaf_greet(struct leaf *f);
void leaf_on_connect(struct link *l, slice json);
void leaf_on_info(struct link *l, slice json);
/* TLS is there. */
void leaf_secured(struct link *l);
/* It is who it says, in that account: `c` is what CONNECT said. */
void leaf_let_in(struct leaf *f, const struct codec_leaf_connect *c, struct account *a);

/* ---- leaf_principal.c ---- */

/* Takes over the login and the permissions of a successful check. Returns false when it has closed the
 * connection. */
bool leaf_take_login(struct leaf *f, struct auth *a);
/* Tells the peer that its user's or its account's JWT has expired, and closes the connection. */
void leaf_expired(void *leaf, bool account);
/* Applies the limits of its server, account and user. Closes a connection that has too many subscriptions. */
void leaf_apply_limits(struct leaf *f);
/* Returns whether the peer may add a subscription; tells it if not. */
bool leaf_has_room_for_sub(struct leaf *f);
/* The accounts have changed and the connection stays: applies its account's limits and imports. */
void leaf_follow_account(struct leaf *f);

/* ---- leaf_remotes.c ---- */

void leaf_remotes_stop(struct leaf_nodes *n);
void leaf_remotes_free(struct leaf_nodes *n);

/* ---- leaf_urls.c ---- */

/* Say in INFO where leaf nodes may go; to be freed when it is written. NULL without memory. */
void *leaf_put_urls(const struct leaf_nodes *n, struct codec_info *info);
/* [first loop] The hub's INFO says it: from the next attempt on they are tried first. */
void leaf_hear_urls(struct leaf_dial *d, const struct codec_info *info);
/* [first loop] An attempt begins: take them. */
void leaf_take_urls(struct leaf_dial *d);

/* ---- leaf_away.c ---- */

/* [first loop] An attempt begins. Always false. */
bool leaf_next_attempt(struct dial *leaf_dial);
/* [first loop] The hub is there, or is none any more. */
void leaf_not_away(struct leaf_dial *d);

/* ---- leaf_key.c ---- */

struct leaf_signature {
    slice jwt, nkey, sig; /* for CONNECT; empty: none */
    char text[CODEC_NKEY_PUBLIC];
    uint8_t sig_text[96];
};

/* [job] Before an attempt: the credentials file may have changed. */
void leaf_read_key(struct dial *leaf_dial);
void leaf_forget_key(struct leaf_dial *d);
/* Sign the hub's nonce, if there is a key. NULL, or what is wrong; `s` stays where it is. */
const char *leaf_sign(const struct leaf *f, struct leaf_signature *s);

/* ---- leaf_terms.c ---- */

/* Sets the rules of a connection whose account is known: from its principal, and from what a hub says in
 * `info` or a spoke in `c` (either may be NULL). Returns false on allocation failure or a bad subject. */
bool leaf_set_rules(struct leaf *f, const struct codec_info *info, const struct codec_leaf_connect *c,
                    slice domain);

/* ---- leaf_interest.c ---- */

/* NULL without memory. */
struct leaf_account *leaf_account_new(struct env *env);
void leaf_account_free(struct leaf_account *a);
/* Its account is known: tell the other side what is wanted here. false: there is no such account. */
bool leaf_begin_interest(struct leaf *f);
/* ... from the beginning. */
void leaf_tell_again(struct leaf *f);
void leaf_on_interest(struct link *l, const struct codec_fabric_interest *in, bool gained);
/* Lets the peer's subscriptions receive the streams that the account imports now, and no others. */
void leaf_follow_streams(struct leaf *f);
void leaf_drop_interest(struct leaf *f);
/* [the sublist's lock is held] The clusters of the leaf nodes that want this here ("_": those without one),
 * and the members that stand behind them. */
void leaf_each_origin(struct leaf_account *a, slice subject, slice queue,
                      void (*fn)(void *ctx, slice origin, slice subject, slice queue, uint64_t number),
                      void *ctx);
/* The hooks of sublists. */
void leaf_interest_changed(struct account_link *at, struct epoch_reader *caller, slice subject, slice queue,
                           uint64_t local);
void leaf_remote_changed(void *account_link, struct epoch_reader *caller, const struct sub *sub, bool came,
                         uint64_t local);

/* ---- leaf_carry.c ---- */

void leaf_on_message(struct link *l, const struct codec_fabric_msg *m, slice payload, struct body *body);

/* ---- leaf_alias.c ---- */

/* The hub has said which of its accounts ours is bound to. false without memory: the link must close, for our
 * name may mean another account there. */
bool leaf_learn_alias(struct leaf *f);
/* The header that says who asks gets the hub's name for the account, in `hdr`, which the caller frees. false
 * without memory. */
bool leaf_rename_asker(struct leaf *f, struct message *m, struct codec_out *hdr);
void leaf_aliases_free(struct leaf_nodes *n);

/* ---- leaf_view.c ---- */

void leaf_introduce(struct leaf *f); /* set `who` */

/* [its loop] Who watches the accounts hears that it goes or, of a hub alone, that it has come; it has
 * an account.  */
void leaf_report(struct leaf *f, enum client_news news);
/* [its loop] It ends: monitoring shows it among the closed connections, let in or not. */
void leaf_remember(struct leaf *f);

/* [any, online] */
static inline const struct leaf_rules *leaf_rules_of(const struct leaf *f)
{
    return atomic_load_explicit(&f->rules, memory_order_acquire);
}
static inline struct leaf *leaf_of(struct link *l)
{
    return (struct leaf *)l;
}
/* Whose wish it is; NULL: no leaf node's, or one that an import has made of it. */
static inline struct leaf *leaf_of_sub(const struct sub *s)
{
    const struct delivery_peer *p = (const struct delivery_peer *)s->target;
    return delivery_kind(s) == DELIVERY_LEAF && p->behind == NULL ? leaf_of(link_of_peer(p)) : NULL;
}
static inline struct leaf_nodes *leaf_nodes_of(const struct leaf *f)
{
    return f->link.owner;
}
/* Of one that came in. */
static inline struct leaf_entry *leaf_entry_of(const struct leaf *f)
{
    return (struct leaf_entry *)(uintptr_t)f->link.terms;
}
static inline const struct leaf_remote *leaf_remote_of(const struct leaf *f)
{
    return f->link.dial == NULL ? NULL : &((const struct leaf_dial *)f->link.dial)->remote;
}

#endif
