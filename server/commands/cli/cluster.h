/* cluster.h: requests to all servers, which need a user of the system account. Results live in the current
 * scope, and a failure ends the process (cli.h). */
#ifndef SERVER_CLI_CLUSTER_H
#define SERVER_CLI_CLUSTER_H

#include "server/commands/cli/cli.h"

struct cluster_replies {
    slice *items;
    size_t count;
};

/* Fails for a user of another account, whose administrative requests would time out. */
void cluster_need_system_account(void);
/* Returns the replies of all servers to one request, sorted by the servers' names. There is at least one. */
struct cluster_replies cluster_gather(slice subject, slice body);
/* Like cluster_gather, but it is no error if no server replies. */
struct cluster_replies cluster_try_gather_replies(slice subject, slice body);
void run_cluster_info(void);

#endif
