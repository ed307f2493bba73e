/* import.h: messages that cross from one account to another.
 *
 * Requests. Each service import stands in the importer's sublist as a subscription of the kind
 * DELIVERY_SERVICE_IMPORT, whose target is the immutable `struct service_import`. Taking a message means to
 * publish it in the exporting account, under its own subject, with a reply subject `_R_...` in place of the
 * requestor's and a header that says who asks; the verdict is what came of it there. Answers come in through
 * one subscription to `_R_.AAAAAA.>` in each account that was asked, and go to whom account/answers.h says.
 *
 * Reload. All subscriptions of a new table are in place before it is published, and those of the old one stay
 * until every loop has passed the change. A publish looks at one generation from its beginning to its end
 * (struct delivery), and imports of any other do not take. So no request is lost or doubled.
 *
 * Streams: import_stream.h. Facts: docs/spec/accounts-auth.md 18 to 21. */
#ifndef DELIVERY_IMPORT_H
#define DELIVERY_IMPORT_H

#include "account/accounts.h"
#include "delivery/delivery.h"

#include <pthread.h>

enum {
    IMPORT_HASH_CHARS = 8,
    IMPORT_SWEEP_MS = 100, /* between looks at answers that are due; none while nothing is */
};

struct import_set;

/* What all loops share. Set up before they start; lives until the epochs are over. */
struct imports {
    struct delivery_host *host;
    struct accounts_ref *accounts;
    struct import_set *now; /* the subscriptions of the present table; the control thread's */
    slice server_name;
    char server_hash[IMPORT_HASH_CHARS]; /* in the reply subject of requests that are measured */
    pthread_mutex_t answering;           /* held while an account's answer subscription is made */
    _Atomic bool sweeping;               /* a loop has the timer */
    struct net_loop *sweeper;            /* that one */
    struct net_task arm;                 /* a worker leaves the timer to a connection loop */
    struct net_timer timer;
    size_t sweep_at; /* the account where it goes on */
};

/* false when out of memory. */
bool imports_init(struct imports *im, struct delivery_host *host, struct accounts_ref *accounts,
                  slice server_name);

/* [control thread] Put up the imports of a new table, without effect yet. NULL when out of memory: the table
 * is still the caller's. */
struct import_set *imports_prepare(struct imports *im, struct accounts *t, struct epoch_reader *r);

/* [control thread] Publish that table with its imports; the one before it goes when all loops have passed.
 * `loops` may be NULL the first time. */
void imports_publish(struct imports *im, struct import_set *set, struct net_loops *loops);

/* [control thread, all loops have ended] Drop what is pending, and the last table. */
void imports_end(struct imports *im, struct epoch_reader *r);

extern const struct delivery_ops import_service_ops;

/* Returns the header CLIENT_INFO_CHECKED of a message that comes straight from a client or a leaf connection.
 * Elsewhere no server has screened it, and the result is empty. */
slice import_checked(const struct origin *from, const struct message *m);

#endif
