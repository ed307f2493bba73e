/* verb_ask.c: asks again and again until the answer is as it should be: for what a cluster does by itself. */
#include "play.h"

#include <inttypes.h>

#define ASK_SID      "999997"
#define ASK_PAUSE_MS 200

struct question {
    struct io_conn *conn;
    slice subject, body;
    regex_t regex;
    unsigned first;    /* the number of this step's first request */
    bool in_flight;    /* the last request has had no reply */
    struct bytes last; /* answer, for the report */
};

static void ask(struct question *q)
{
    char text[300];
    int len = snprintf(text, sizeof text, "PUB %.*s _ask.%u %zu\r\n", (int)q->subject.len,
                       (const char *)q->subject.ptr, ++q->conn->requests, q->body.len);
    io_send(q->conn, slice_make(text, (size_t)len));
    q->in_flight = true;
    io_send(q->conn, q->body);
    io_send(q->conn, SLICE_LIT("\r\n"));
}

/* Replies with headers are statuses, except an info that midge sends without a leader. */
static bool is_stale_info(slice m)
{
    static const char mark[] = "\r\nNATS/1.0\r\nMidge-Stale: true\r\n\r\n{";
    return slice_starts(m, SLICE_LIT("HMSG _ask.")) && memmem(m.ptr, m.len, mark, sizeof mark - 1) != NULL;
}

/* A reply to a request of an earlier step can arrive late, and says nothing about this one. */
static bool is_reply(const struct question *q, slice m)
{
    const char *start = slice_starts(m, SLICE_LIT("HMSG")) ? "HMSG _ask." : "MSG _ask.";
    return slice_starts(m, slice_str(start)) &&
           strtoul((const char *)m.ptr + strlen(start), NULL, 10) >= q->first;
}

/* Takes what has come; true: that was it. */
static bool has_come(struct question *q)
{
    bool right = false;
    for (slice m = conn_message(q->conn); m.len > 0 && !right; m = conn_message(q->conn)) {
        if (slice_starts(m, SLICE_LIT("PING")))
            io_send(q->conn, SLICE_LIT("PONG\r\n"));
        if (is_reply(q, m))
            q->in_flight = false;
        if (is_reply(q, m) && (slice_starts(m, SLICE_LIT("MSG")) || is_stale_info(m))) {
            q->last.len = 0;
            bytes_add_slice(&q->last, m);
            right = regexec(&q->regex, bytes_str(&q->last), 0, NULL, 0) == 0;
        }
        io_consume(q->conn, m.len);
    }
    return right;
}

static bool fail_late(struct play *p, struct question *q)
{
    struct bytes wanted = {0};
    const char *last = q->last.len > 0 ? bytes_str(&q->last) : "none";
    bool shown = play_text(p, p->step->text, TEMPLATE_REGEX, &wanted);
    if (shown)
        play_fail(p, "wanted %s; the last answer was %s", bytes_str(&wanted), last);
    bytes_free(&wanted);
    return false;
}

static bool ask_on(struct play *p, struct question *q)
{
    uint64_t deadline = play_deadline(p), next = 0, pause = ASK_PAUSE_MS;
    /* A stream stores every copy of a publish, so one that may still be acknowledged is not repeated soon. */
    uint64_t grace =
        q->body.len == 0 || slice_starts(q->subject, SLICE_LIT("$")) ? 0 : p->options->timeout_ms / 8;
    while (!has_come(q)) {
        if (io_now_ms() >= deadline)
            return fail_late(p, q);
        if (io_now_ms() >= next + (q->in_flight ? grace : 0)) {
            ask(q);
            next = io_now_ms() + pause;
            /* A request with a body may restart the work of the one before, so those come ever more seldom.
             */
            if (q->body.len > 0 && pause < p->options->timeout_ms / 8)
                pause *= 2;
        }
        if (!play_wait(p, deadline + 1000, "an answer"))
            return false;
    }
    return true;
}

/* Answers that are still on their way come before the PONG, or not at all. */
static bool end_subscription(struct play *p, struct question *q)
{
    uint64_t deadline = play_deadline(p);
    io_send(q->conn, SLICE_LIT("UNSUB " ASK_SID "\r\nPING\r\n"));
    for (;;) {
        slice m = conn_message(q->conn);
        bool over = slice_starts(m, SLICE_LIT("PONG"));
        io_consume(q->conn, m.len);
        if (over)
            return true;
        if (m.len == 0 && !play_wait(p, deadline, "the end of a subscription"))
            return false;
    }
}

bool conn_asks(struct play *p, struct io_conn *conn)
{
    struct question q = {.conn = conn, .first = conn->requests + 1};
    struct bytes subject = {0}, body = {0};
    size_t words = p->step->word_count;
    if (words < 3 || words > 4 || p->step->op != OP_MATCH)
        return play_fail(p, "write: NAME asks SUBJECT [BODY] ~ REGEX");
    bool ok = play_word(p, 2, &subject) && (words == 3 || play_word(p, 3, &body)) &&
              play_regex(p, p->step->text, &q.regex);
    q.subject = bytes_slice(&subject);
    q.body = bytes_slice(&body);
    if (ok) {
        io_send(conn, SLICE_LIT("SUB _ask.* " ASK_SID "\r\n"));
        ok = ask_on(p, &q) && end_subscription(p, &q);
        regfree(&q.regex);
    }
    bytes_free(&q.last);
    bytes_free(&subject);
    bytes_free(&body);
    return ok;
}
