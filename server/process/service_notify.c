#include "server/process/service_notify.h"

#include <inttypes.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <time.h>
#include <unistd.h>

#define STOP_SLACK_US 30000000 /* The extra time for the rest of a shutdown, such as flushing the stores. */

/* Sends a state to $NOTIFY_SOCKET. Errors are ignored, because a manager that receives nothing falls back on
 * its own timeouts. */
static void notify_manager(const char *state)
{
    const char *name = getenv("NOTIFY_SOCKET");
    struct sockaddr_un to = {.sun_family = AF_UNIX};
    size_t len = name == NULL ? 0 : strlen(name);
    if (len < 2 || len >= sizeof to.sun_path || (name[0] != '/' && name[0] != '@'))
        return;
    memcpy(to.sun_path, name, len);
    if (name[0] == '@')
        to.sun_path[0] = '\0';
    int fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    if (fd < 0)
        return;
    (void)sendto(fd, state, strlen(state), MSG_NOSIGNAL | MSG_DONTWAIT, (struct sockaddr *)&to,
                 (socklen_t)(offsetof(struct sockaddr_un, sun_path) + len));
    close(fd);
}

void service_ready(void)
{
    notify_manager("READY=1\nSTATUS=Serving clients");
}

void service_reloading(void)
{
    char text[96];
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    snprintf(text, sizeof text, "RELOADING=1\nMONOTONIC_USEC=%" PRId64 "\nSTATUS=Reloading",
             (int64_t)now.tv_sec * 1000000 + now.tv_nsec / 1000);
    notify_manager(text);
}

void service_reloaded(bool worked)
{
    notify_manager(
        worked ? "READY=1\nSTATUS=Serving clients"
               : "READY=1\nSTATUS=Serving clients with the old configuration: the new one has errors, see "
                 "the log");
}

void service_stopping(int64_t at_most_ns)
{
    char text[96];
    snprintf(text, sizeof text, "STOPPING=1\nEXTEND_TIMEOUT_USEC=%" PRId64 "\nSTATUS=Clients are leaving",
             at_most_ns / 1000 + STOP_SLACK_US);
    notify_manager(text);
}
