/* import.h: service imports, which carry requests and responses between accounts.
 *
 * Requests: each service import is a subscription of kind DELIVERY_SERVICE_IMPORT in the importer's
 * sublist, whose target is the immutable struct service_import. It republishes a request in the exporting
 * account under the exporter's subject, with a `_R_...` reply subject and a header that identifies the
 * requestor, and returns the verdict of that publish. Responses arrive on one subscription to
 * `_R_.AAAAAA.>` in each account that has received a request, and account/answers.h maps them back to the
 * requestor.
 *
 * Reload: all subscriptions of a new accounts table are inserted before the table is published, and those
 * of the old one stay until every loop has seen the change. A publish uses one generation from start to
 * end (struct delivery), and imports of other generations refuse it. So no request is lost or duplicated.
 *
 * For stream imports see import_stream.h. See docs/spec/accounts-auth.md 18 to 21.
 *
 * Tests: test_imports, test_share_sim, scenarios_accounts */
#ifndef DELIVERY_IMPORT_H
#define DELIVERY_IMPORT_H

#include "account/accounts.h"
#include "delivery/delivery.h"

#include <pthread.h>

enum {
    IMPORT_HASH_CHARS = 8,
    /* Interval of the sweep for expired responses; it runs only while some are pending. */
    IMPORT_SWEEP_MS = 100,
};

struct import_set;

/* The state that all loops share. It is set up before they start and must outlive all epochs. */
struct imports {
    struct delivery_host *host;
    struct accounts_ref *accounts;
    struct import_set *now; /* the current table's subscriptions; owned by the control thread */
    slice server_name;
    slice server_id; /* Unique per run. The owner may set it before the loops start, and owns the bytes. */
    char server_hash[IMPORT_HASH_CHARS]; /* Appears in the reply subject of requests with latency tracking. */
    pthread_mutex_t answering;           /* held while an account's response subscription is created */
    _Atomic bool sweeping;               /* a loop runs the sweep timer */
    struct net_loop *sweeper;            /* The loop that runs the sweep timer. */
    struct net_task arm;                 /* hands the timer from a worker to a connection loop */
    struct net_timer timer;
    _Atomic uint64_t seed; /* for the ids of pull requests that pass several imports; 0: not drawn yet */
    size_t sweep_at;       /* the account at which the sweep resumes */
};

void imports_init(struct imports *im, struct delivery_host *host, struct accounts_ref *accounts,
                  slice server_name);

/* [control thread] Inserts the import subscriptions of the new table `t`, which stay inactive until
 * imports_publish. Returns NULL if a subject is invalid; the caller then still owns the table. */
struct import_set *imports_prepare(struct imports *im, struct accounts *t, struct epoch_reader *r);

/* [control thread] Makes the prepared table and its imports current. The previous ones are released after
 * all loops have seen the change. `loops` may be NULL in the first call. */
void imports_publish(struct imports *im, struct import_set *set, struct net_loops *loops);

/* [control thread, after all loops have ended] Drops pending responses and releases the last table. */
void imports_end(struct imports *im, struct epoch_reader *r);

/* The delivery operations for DELIVERY_SERVICE_IMPORT. */
extern const struct delivery_ops import_service_ops;

/* Returns the header CLIENT_INFO_CHECKED of a message that comes straight from a client or a leaf connection.
 * Elsewhere no server has screened it, and the result is empty. */
slice import_checked(const struct origin *from, const struct message *m);

/* Returns the `_R_.AAAAAA.RRRRRR` subject at the end of a reply subject, which a gateway may have prefixed.
 * The result is empty if there is none. */
slice import_reply_subject(slice reply);
/* Returns true if this server has imported a request into `owner` with that reply subject, and would still
 * pass a response on. */
bool import_is_pending(const struct delivery *d, struct account *owner, slice reply);
/* Returns true if this server made that reply subject and would no longer pass a response on. The wildcard
 * subscription for responses still matches it then. */
bool import_is_abandoned(const struct delivery *d, struct account *owner, slice reply);

struct service_import;
/* import_service.c: returns the exporter's subject for a request, which may lie in `text`. It is empty on
 * allocation failure. */
slice import_exporter_subject(const struct service_import *, slice subject, struct codec_out *text);

#endif
