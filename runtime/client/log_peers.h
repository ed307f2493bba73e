/* log_peers.h: counts the equal log lines of a client or server that repeats a mistake (base/log_repeats.h),
 * and has the timer of log_summary.h write the counts. Any loop may call it. */
#ifndef CLIENT_LOG_PEERS_H
#define CLIENT_LOG_PEERS_H

#include "base/log.h"

struct client_host;
struct client;

/* Returns true if the line has been counted, and the caller must not write it. Lines are equal if they have
 * the same `peer`, which is an address without a port or a user, and the same text. */
bool log_peer_repeats(struct client_host *h, enum log_level level, const char *peer, slice text);
/* Like log_peer_repeats, for a line about a client. After the login, the client's name and user count as part
 * of `peer`. */
bool log_client_repeats(struct client *c, enum log_level level, slice text);

#endif
