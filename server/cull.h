/* cull.h: closing the clients that a reload does not allow any more.
 *
 * Each call looks through the clients of all loops, on the loops, and logs at the end how many it closed.
 * From the thread that reloads; the host outlives the look. */
#ifndef SERVER_CULL_H
#define SERVER_CULL_H

#include "client/host.h"

/* Until max_connections holds again; which ones is not promised. */
void cull_excess(struct client_host *h);
/* Who came with a certificate that is not pinned any more. */
void cull_unpinned(struct client_host *h);

struct account;
/* Returns whether the account has more connections here than its limits leave for this server. */
bool cull_is_due(const struct account *a);
/* [any loop, online] Closes the account's newest connections until its limits hold again. */
void cull_account(struct client_host *h, const struct account *a);
/* The same for every account. */
void cull_accounts(struct client_host *h);

#endif
