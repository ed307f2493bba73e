/* log_summary.h: reports the log lines that budgets have suppressed, by the address of the peer.
 *
 * A second after the first suppressed line, the first loop logs one line for each of the first
 * LOG_SUMMARY_ADDRESSES addresses, and one for all others. A summary starts as {0}. */
#ifndef CLIENT_LOG_SUMMARY_H
#define CLIENT_LOG_SUMMARY_H

#include "base/latch.h"
#include "net/loop.h"

#include <netinet/in.h>

enum { LOG_SUMMARY_ADDRESSES = 4 };

struct log_summary { /* private */
    struct net_task task;
    struct net_timer timer;
    struct latch lock; /* Guards the fields below. */
    bool due;          /* the task is posted, or the timer armed */
    struct log_summary_row {
        char address[INET6_ADDRSTRLEN];
        uint64_t lines;
    } rows[LOG_SUMMARY_ADDRESSES + 1];
};

struct client_host;

/* [any loop] Counts a line about this address that was not logged. */
void log_summary_add(struct client_host *h, const char *address);
/* [first loop] Logs what is left when the loop stops. */
void log_summary_stop(struct client_host *h);

#endif
