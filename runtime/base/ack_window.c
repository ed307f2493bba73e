#include "base/ack_window.h"

void ack_window_add(struct ack_window *w, int64_t bytes, int64_t now)
{
    if (now - w->since >= ACK_WINDOW_PERIOD) {
        w->before = now - w->since < 2 * ACK_WINDOW_PERIOD ? w->acked : 0;
        w->acked = 0;
        w->since = now;
    }
    w->acked += bytes;
}

int64_t ack_window_size(const struct ack_window *w, int64_t max, int64_t now)
{
    int64_t rate = now - w->since >= 2 * ACK_WINDOW_PERIOD ? 0 : w->acked > w->before ? w->acked : w->before;
    return rate < ACK_WINDOW_MIN ? ACK_WINDOW_MIN : rate > max ? max : rate;
}
