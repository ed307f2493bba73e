/* verb_publish.c: a publisher that goes on while the steps of a scenario are done.
 *
 * It stores one message after the other in a stream: each has an id, and is sent again until it is
 * acknowledged. So the stream has as many messages in the end as were acknowledged, whatever happened to its
 * servers, unless it has lost one. */
#include "play.h"

#include <inttypes.h>

#define PUBLISH_SID      "999998"
#define PUBLISH_AGAIN_MS 500

static void publish(struct publisher *w)
{
    char headers[64], text[200];
    int head = snprintf(headers, sizeof headers, "NATS/1.0\r\nNats-Msg-Id: %" PRIu64 "\r\n\r\n", w->number);
    int len = snprintf(text, sizeof text, "HPUB %s _publish.%" PRIu64 " %d %d\r\n%s\r\n", w->subject,
                       w->number, head, head, headers);
    io_send(w->conn, slice_make(text, (size_t)len));
    w->again = io_now_ms() + PUBLISH_AGAIN_MS;
}

slice conn_message(const struct io_conn *conn)
{
    slice in = io_pending(conn);
    const uint8_t *lf = in.len == 0 ? NULL : memchr(in.ptr, '\n', in.len);
    if (lf == NULL)
        return SLICE_EMPTY;
    if (!slice_starts(in, SLICE_LIT("MSG ")) && !slice_starts(in, SLICE_LIT("HMSG ")))
        return slice_make(in.ptr, (size_t)(lf - in.ptr) + 1);
    const uint8_t *digits = lf - 1;
    while (digits > in.ptr && digits[-1] != ' ')
        digits--;
    size_t total = (size_t)(lf - in.ptr) + 1 + strtoul((const char *)digits, NULL, 10) + 2;
    return in.len < total ? SLICE_EMPTY : slice_make(in.ptr, total);
}

/* "MSG _publish.7 999998 32\r\n{"stream":"S","seq":7}": of the one that is waited for. */
static bool is_ack(const struct publisher *w, slice m)
{
    char start[60];
    int len = snprintf(start, sizeof start, "MSG _publish.%" PRIu64 " ", w->number);
    return slice_starts(m, slice_make(start, (size_t)len)) && memmem(m.ptr, m.len, "\"seq\":", 6) != NULL &&
           memmem(m.ptr, m.len, "\"error\":", 8) == NULL; /* A refusal has "seq":0. */
}

void play_publish(struct play *p)
{
    struct publisher *w = &p->publisher;
    if (w->conn == NULL)
        return;
    for (slice m = conn_message(w->conn); m.len > 0; m = conn_message(w->conn)) {
        bool acked = is_ack(w, m);
        if (slice_starts(m, SLICE_LIT("PING")))
            io_send(w->conn, SLICE_LIT("PONG\r\n"));
        io_consume(w->conn, m.len);
        if (!acked)
            continue;
        w->conn->counted = w->number++;
        if (w->ends) {
            w->conn = NULL;
            return;
        }
        publish(w);
    }
    if (io_now_ms() >= w->again)
        publish(w);
}

bool conn_publishes(struct play *p, struct io_conn *conn)
{
    struct bytes subject = {0};
    if (p->step->word_count != 3 || !play_word(p, 2, &subject))
        return play_fail(p, "write: NAME publishes SUBJECT");
    p->publisher = (struct publisher){.conn = conn, .number = 1};
    snprintf(p->publisher.subject, sizeof p->publisher.subject, "%.*s", (int)subject.len,
             (const char *)subject.ptr);
    bytes_free(&subject);
    io_send(conn, SLICE_LIT("SUB _publish.* " PUBLISH_SID "\r\n"));
    publish(&p->publisher);
    return true;
}

bool conn_published(struct play *p, struct io_conn *conn)
{
    uint64_t deadline = play_deadline(p);
    if (p->publisher.conn != conn)
        return play_fail(p, "it does not publish");
    p->publisher.ends = true;
    while (p->publisher.conn != NULL) {
        if (!play_wait(p, deadline, "the last message to be stored"))
            return false;
    }
    io_send(conn, SLICE_LIT("UNSUB " PUBLISH_SID "\r\n"));
    return true;
}
