/* verb_tcp.c: steps that ask the kernel about a TCP connection. */
#include "play.h"

#include <linux/sockios.h>
#include <sys/ioctl.h>
#include <unistd.h>

#define ACK_WAIT_MS 300 /* longer than a delayed ACK takes */

bool conn_unacked(struct play *p, struct io_conn *conn)
{
    unsigned long size;
    if (p->step->word_count != 3 || !play_number(p, p->step->words[2], &size) || size == 0)
        return play_fail(p, "write: NAME unacked SIZE");
    int queued;
    for (uint64_t until = io_now_ms() + ACK_WAIT_MS;; usleep(5000)) {
        if (ioctl(conn->fd, SIOCOUTQ, &queued) != 0)
            return play_fail(p, "cannot read the socket's send queue");
        if (queued == 0 || io_now_ms() >= until)
            break;
    }
    conn->counted = ((size_t)queued + io_unsent(conn) + size - 1) / size;
    return true;
}
