/* system.h: the server's services and events in the system account (docs/spec/monitoring-events.md, sections
 * 18 to 23).
 *
 * The first loop receives all requests. Monitoring views (monitor/monitor.h) serve those about the server and
 * its accounts, and control.c serves RELOAD, KICK and LDM. At most 4,096 requests or 64 MiB are queued.
 * advisories.h publishes the events about clients. Without a system account, the functions do nothing.
 *
 * Tests: test_system, scenarios_system */
#ifndef SERVER_SYSTEM_SYSTEM_H
#define SERVER_SYSTEM_SYSTEM_H

#include "delivery/internal_sub.h"
#include "server/monitor/monitor.h"
#include "server/config/server_info.h"

struct system;

struct system_config {
    struct client_host *host;
    struct server_info *info;
    struct monitor *monitor;
    bool others; /* routes or gateways are configured */
    /* [first loop] Reloads the configuration, and then calls `done` on any thread, with NULL or the Go
     * server's error text. NULL if the server has no configuration to reload. */
    void (*reload)(void *ctx, void (*done)(void *arg, const char *error), void *arg);
    void *ctx;
};

/* Creates the service before the loops run. */
struct system *system_new(const struct system_config *);
/* [first loop] Subscribes to the requests, and starts the periodic STATSZ and connection events. Returns
 * false after it has logged an allocation failure, which ends the start. */
bool system_start(struct system *);
/* [first loop] Unsubscribes and stops the timers. */
void system_stop(struct system *);
/* Frees the service after the loops have ended. NULL is allowed. */
void system_free(struct system *);

/* [any loop] Publishes the account's connection counts after they have changed. Does nothing for $G. */
void system_publish_connections(struct server_info *, struct delivery *, struct account *);
/* [first loop] Requests the other servers' connection counts for newly loaded accounts that have a limit, so
 * that the first login here is already checked against the total. */
void system_accounts_changed(struct system *);
/* [first loop] Publishes a STATSZ event now, from which the meta leader learns new tags and limits. */
void system_publish_statsz(struct system *);
/* [first loop] Publish `$SYS.SERVER.<id>.LAMEDUCK` and `.SHUTDOWN`. */
void system_publish_lame_duck(struct system *);
void system_publish_shutdown(struct system *);

/* [any] Returns the subject made of `prefix`, the account and `suffix`. The caller frees its `ptr`. */
struct codec_out system_account_subject(const char *prefix, slice account, const char *suffix);

#endif
