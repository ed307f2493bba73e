/* system.h: what the server says and answers in the system account (docs/spec/monitoring-events.md 18 to 23).
 *
 * Requests come to one loop (the first): those about the server and its accounts are answered from the views
 * of monitoring, control requests by the functions of control.c. Events are written only when somebody
 * subscribes; those about clients are advisories.h's.
 *
 * A server without a system account has none of this. */
#ifndef SERVER_SYSTEM_SYSTEM_H
#define SERVER_SYSTEM_SYSTEM_H

#include "delivery/letters.h"
#include "server/monitor/monitor.h"
#include "server/system/server_info.h"

struct system;

struct system_config {
    struct client_host *host;
    struct server_info *info;
    struct monitor *monitor;
    bool others; /* this server has, or may get, others beside it */
    /* [any] Load the configuration anew, then call done with Go's text of what is wrong, or NULL, on any
     * thread. NULL: this server has none to load. */
    void (*reload)(void *ctx, void (*done)(void *arg, const char *error), void *arg);
    void *ctx;
};

/* Before the loops run; NULL without memory. */
struct system *system_new(const struct system_config *);
/* [first loop] Subscribe, and begin to tell how the server is doing. */
void system_start(struct system *);
/* [first loop] */
void system_stop(struct system *);
void system_free(struct system *); /* when the loops are gone; NULL is allowed */

/* [any loop] The number of its connections has changed: told on two subjects, never of $G. */
void system_tell_connections(struct server_info *, struct delivery *, struct account *);
/* [first loop] Asks the other servers for their connections in newly loaded accounts that have a limit, so
 * that the first login here is already judged by the total. */
void system_accounts_changed(struct system *);
/* [first loop] `$SYS.SERVER.ID.LAMEDUCK` and `.SHUTDOWN`. */
void system_tell_lame_duck(struct system *);
void system_tell_shutdown(struct system *);

#endif
