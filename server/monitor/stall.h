/* stall.h: keeps monitoring requests from hanging on a JetStream loop that waits for its disk.
 *
 * A view that has to visit JetStream's loops checks them first (net/await.h). All calls and callbacks run on
 * a->home. Without JetStream nothing is stalled. */
#ifndef SERVER_MONITOR_STALL_H
#define SERVER_MONITOR_STALL_H

#include "server/monitor/view_request.h"

#define STALL_TEXT "JetStream is stalled, probably on its disk"

enum stall_scope { STALL_API_LOOP, STALL_ALL_LOOPS };

/* Calls `running` if the loops are running, and `stalled` otherwise. */
void stall_check(struct view_request *a, enum stall_scope scope, void (*running)(struct view_request *a),
                 void (*stalled)(struct view_request *a));
/* Ends the request with status 503 and STALL_TEXT. */
void stall_refuse(struct view_request *a);

#endif
