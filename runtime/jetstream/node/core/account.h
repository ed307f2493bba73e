/* account.h: JetStream's record of an account: its streams, its usage, and its subscription to $JS.API.>.
 *
 * Every account that is or was in the configuration has a record, also one without JetStream, whose requests
 * get an error. A record lives as long as the node.
 *
 * Owner thread: the API loop. Any loop may use the atomic fields. */
#ifndef JETSTREAM_NODE_ACCOUNT_H
#define JETSTREAM_NODE_ACCOUNT_H

#include "base/names.h"
#include "base/table.h"
#include "delivery/internal_sub.h"
#include "jetstream/catalog/usage_report.h"

struct js_node;
struct js_task;

enum js_account_state {
    JS_ACCOUNT_OFF,
    JS_ACCOUNT_LOADING, /* its streams are read from the store directory; requests wait */
    JS_ACCOUNT_ON,
    JS_ACCOUNT_ENDING,  /* its streams are being closed */
    JS_ACCOUNT_PURGING, /* its streams are being deleted; requests wait */
};

struct js_account {
    struct internal_sub box; /* must be first; the queue of API requests */
    /* The subscriber for $JS.API.>. It runs on the requester's loop and queues the request in `box`. */
    struct delivery_service ingress;
    struct js_node *node;
    struct account *account; /* a counted reference */
    struct sub *api_sub;     /* $JS.API.>; NULL in a cluster, or after the account was removed */
    struct sub *enqueue_sub; /* `ingress` queues through it; it is in no sublist */
    enum js_account_state state;
    atomic_bool has_jetstream;
    struct names streams; /* of struct hosted_stream */
    /* The streams that subscribe before their assignments are known; see early.c. */
    struct names early;
    struct names dormant; /* the struct dormant_stream of each stream, while the account has no JetStream */
    size_t closing;       /* The number of streams that have yet to close. */
    enum store_rc closing_rc; /* The first error of the streams that have closed. */
    /* The account purge that is completed after the last stream has closed, or NULL. */
    struct js_task *purge;
    struct js_loader *loader;
    struct js_unrecovered *unrecovered; /* streams on disk that are not open; load.c */
    struct table unrecovered_by_name;

    struct account_usage usage;
    /* The time at which quota.c last logged a refusal by the account's limits. */
    _Atomic int64_t limit_logged;

    /* What was last reported to the other servers; clustered_usage.c. */
    uint8_t sent_usage[USAGE_REPORT_MAX];
    uint64_t usage_seen;
    unsigned usage_rounds;
    unsigned rounds_over_limit;
    bool reports_tiers;

    struct js_account *next; /* Any thread may follow the list and read the names. */
    size_t name_len;
    uint8_t name[]; /* The account's name, which is the key in js_node.accounts_by_name. */
};

/* Returns the record of an account, or NULL if this server has never had one of that name. */
struct js_account *js_account_find(const struct js_node *, slice name);

#endif
