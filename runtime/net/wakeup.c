#include "net/wakeup.h"

#include <errno.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <unistd.h>

int wakeup_open(struct wakeup *w)
{
    *w = (struct wakeup){.fd = eventfd(0, EFD_NONBLOCK | EFD_CLOEXEC)};
    return w->fd < 0 ? -errno : 0;
}

void wakeup_close(struct wakeup *w)
{
    if (w->fd >= 0)
        close(w->fd);
}

/* Each side sets its flag before it reads the other's, so at least one of them sees both. */
void wakeup_send(struct wakeup *w)
{
    if (!atomic_exchange(&w->pending, true) && atomic_load(&w->asleep))
        (void)eventfd_write(w->fd, 1); /* It fails only when the counter overflows, after 2^64 writes. */
}

void wakeup_force(struct wakeup *w)
{
    atomic_store(&w->pending, true);
    (void)eventfd_write(w->fd, 1);
}

bool wakeup_may_sleep(struct wakeup *w)
{
    atomic_store(&w->asleep, true);
    if (!atomic_load(&w->pending))
        return true;
    wakeup_note_awake(w);
    return false;
}

/* An edge-triggered eventfd is reported after each write, and needs no read. libuv only adds level-triggered
 * entries, so the first event changes the entry. If that fails, each event is cleared by a read. */
void wakeup_clear_event(struct wakeup *w, int epoll_fd)
{
    eventfd_t count;
    wakeup_note_awake(w);
    if (w->edge_triggered)
        return;
    (void)eventfd_read(w->fd, &count); /* EAGAIN means that nothing is left to clear. */
    struct epoll_event entry = {.events = EPOLLIN | EPOLLET, .data.fd = w->fd};
    w->edge_triggered = epoll_ctl(epoll_fd, EPOLL_CTL_MOD, w->fd, &entry) == 0;
}
