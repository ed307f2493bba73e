/* clustered_accounts.h: handles accounts that a request or an assignment names before this server has
 * loaded their JWT (operator mode).
 *
 * A request waits, with the later requests of its account, until the resolver has replied, and is then served
 * like any other. An assignment stays in the table: js_clustered_account runs it when the account arrives,
 * and the account is requested again for as long as it has streams.
 *
 * Owner thread: the API loop, unless a comment names another. */
#ifndef JETSTREAM_NODE_CLUSTERED_ACCOUNTS_H
#define JETSTREAM_NODE_CLUSTERED_ACCOUNTS_H

#include "jetstream/node/clustered/clustered.h"

struct clustered_accounts {
    struct names fetching; /* accounts whose requests wait for the resolver */
    struct held_budget budget;
    struct names unresolved; /* accounts that have assignments and are not loaded */
    struct net_timer timer;  /* Requests the unresolved accounts again. */
};

/* Returns true if the request's account has to be fetched first; js_clustered_request then gets a copy later.
 * Beyond 8 MiB for one account, 64 MiB in all or 1,024 accounts, the request is logged and dropped. */
bool js_clustered_hold_request(struct js_clustered *, slice account, const struct internal_msg *);
/* Returns true, and requests the account, if an assignment has to wait for it. */
bool js_clustered_lacks_account(struct js_clustered *, slice account);
/* [after the loops have ended] Frees the held requests. */
void js_clustered_accounts_free(struct js_clustered *);

#endif
