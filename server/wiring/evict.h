/* evict.h: evicts the clients that a reload or a lower account limit no longer allows.
 *
 * The functions only start the eviction, which each loop then performs for its own clients, so the host must
 * outlive the loops. The control thread calls the first two, which log how many clients they closed. */
#ifndef SERVER_EVICT_H
#define SERVER_EVICT_H

#include "client/host.h"

/* Closes arbitrary clients until max_connections holds again. */
void evict_excess(struct client_host *h);
/* Closes the clients whose certificate is no longer pinned. */
void evict_unpinned(struct client_host *h);

/* [any loop] Checks the OIDC token of each client again, which closes those whose key is withdrawn. `host` is
 * the struct client_host. */
void evict_withdrawn_keys(void *host);

struct account;
/* Returns whether the account has more connections here than its limits leave for this server. */
bool evict_is_due(const struct account *a);
/* [any loop, online] Closes the account's newest connections until its limits hold again. */
void evict_account(struct client_host *h, const struct account *a);
/* [any loop, online] Calls evict_account for every account. */
void evict_accounts(struct client_host *h);

#endif
