/* service_notify.h: telling the service manager how the server does.
 *
 * A manager that wants to know (systemd with Type=notify) names a datagram socket in $NOTIFY_SOCKET: a path,
 * or '@' and an abstract name. Without one, or when nobody reads it, nothing happens and nothing waits: the
 * server never depends on its manager. The protocol is that of sd_notify(3); libsystemd is not needed for it.
 * [any thread] */
#ifndef SERVER_SERVICE_NOTIFY_H
#define SERVER_SERVICE_NOTIFY_H

#include <stdbool.h>
#include <stdint.h>

/* Clients are served from now on. */
void service_ready(void);
/* Around a reload; `worked` says how it went. */
void service_reloading(void);
void service_reloaded(bool worked);
/* The end has begun and takes at most this long; the manager waits that long and a little more. */
void service_stopping(int64_t at_most_ns);

#endif
