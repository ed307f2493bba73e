/* service_notify.h: reports the server's state to a service manager, in the protocol of sd_notify(3) but
 * without libsystemd.
 *
 * A manager such as systemd with Type=notify names a datagram socket in $NOTIFY_SOCKET: a path, or '@' and an
 * abstract name. The functions never block, and ignore a missing socket and all errors, so the server does
 * not depend on its manager. Any thread may call them. */
#ifndef SERVER_SERVICE_NOTIFY_H
#define SERVER_SERVICE_NOTIFY_H

#include <stdbool.h>
#include <stdint.h>

/* Reports that the server accepts clients. */
void service_ready(void);
/* Report the start and the end of a reload. `worked` says whether the new configuration is in force. */
void service_reloading(void);
void service_reloaded(bool worked);
/* Reports that a shutdown of at most this length has begun, and extends the manager's timeout to 30 s more
 * than that. */
void service_stopping(int64_t at_most_ns);

#endif
