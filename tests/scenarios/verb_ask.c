/* verb_ask.c: the steps `asks` and `elects`, which send a request and wait for a matching reply.
 *
 * The subject decides what a reply that does not match means:
 *
 *   request                      a reply that does not match
 *   a read, or a publish         The step sends the request again.
 *   any other API request        The step fails, unless the reply says that nothing was carried out.
 *   the step-down of `elects`    The step sends it again, because an election may choose another server. */
#include "play.h"

#define ASK_SID      "999997"
#define ASK_PAUSE_MS 200

struct request {
    struct play *play;
    struct io_conn *conn;
    slice subject, body;
    slice wanted; /* the source of `regex`, for the report */
    regex_t regex;
    bool is_change;
    unsigned first;    /* the number of this step's first request */
    bool in_flight;    /* the last request has had no reply */
    struct bytes last; /* the last reply, for the report */
};

enum verdict {
    VERDICT_NONE,
    VERDICT_RIGHT,
    VERDICT_WRONG,
};

static bool contains(slice text, const char *part)
{
    return memmem(text.ptr, text.len, part, strlen(part)) != NULL;
}

/* An API request counts as a change unless it is known to be a read. */
static bool is_change(slice subject)
{
    static const char *const reads[] = {"INFO",           "STREAM.INFO.",    "STREAM.LIST",
                                        "STREAM.NAMES",   "STREAM.MSG.GET",  "CONSUMER.INFO",
                                        "CONSUMER.LIST.", "CONSUMER.NAMES.", "DIRECT.GET."};
    if (slice_starts(subject, SLICE_LIT("$SYS.REQ.")))
        return contains(subject, ".CLAIMS.UPDATE") || contains(subject, ".CLAIMS.DELETE") ||
               contains(subject, ".RELOAD") || contains(subject, ".KICK") || contains(subject, ".LDM");
    const uint8_t *api = memmem(subject.ptr, subject.len, ".API.", 5);
    if (api == NULL)
        return false;
    slice call = slice_make(api + 5, subject.len - (size_t)(api + 5 - subject.ptr));
    for (size_t i = 0; i < sizeof reads / sizeof *reads; i++) {
        if (slice_starts(call, slice_str(reads[i])))
            return false;
    }
    return true;
}

static void send_request(struct request *q)
{
    char text[300];
    int len = snprintf(text, sizeof text, "PUB %.*s _ask.%u %zu\r\n", (int)q->subject.len,
                       (const char *)q->subject.ptr, ++q->play->requests, q->body.len);
    io_send(q->conn, slice_make(text, (size_t)len));
    q->in_flight = true;
    io_send(q->conn, q->body);
    io_send(q->conn, SLICE_LIT("\r\n"));
}

/* A reply to a request of an earlier step can arrive late, and says nothing about this one. */
static bool is_reply(const struct request *q, slice m)
{
    const char *start = slice_starts(m, SLICE_LIT("HMSG")) ? "HMSG _ask." : "MSG _ask.";
    return slice_starts(m, slice_str(start)) &&
           strtoul((const char *)m.ptr + strlen(start), NULL, 10) >= q->first;
}

/* Replies with headers are statuses, except an info that midge sends without a leader. */
static bool has_payload(slice reply)
{
    return slice_starts(reply, SLICE_LIT("MSG")) ||
           contains(reply, "\r\nNATS/1.0\r\nMidge-Stale: true\r\n\r\n{");
}

/* Returns true if the reply tells a client to try again: no responders, or no meta leader. A Go meta leader
 * also refuses a placement until it has the statistics of its peers, where midge waits for them. */
static bool is_unavailable(const struct play *p, slice reply)
{
    bool has_go = p->options->peer == PEER_GO || p->options->beside == PEER_GO;
    return contains(reply, "\r\nNATS/1.0 503") || contains(reply, "\"err_code\":10008,") ||
           (has_go && contains(reply, "\"err_code\":10005,\"description\":\"no suitable peers"));
}

static enum verdict check_reply(const struct play *p, struct request *q, slice reply)
{
    q->in_flight = false;
    if (has_payload(reply) || q->is_change) {
        q->last.len = 0;
        bytes_add_slice(&q->last, reply);
    }
    if (has_payload(reply) && regexec(&q->regex, bytes_str(&q->last), 0, NULL, 0) == 0)
        return VERDICT_RIGHT;
    return q->is_change && !is_unavailable(p, reply) ? VERDICT_WRONG : VERDICT_NONE;
}

/* Consumes the messages that have arrived, up to the first reply that decides the step. */
static enum verdict read_replies(const struct play *p, struct request *q)
{
    enum verdict verdict = VERDICT_NONE;
    for (slice m = conn_message(q->conn); m.len > 0 && verdict == VERDICT_NONE; m = conn_message(q->conn)) {
        if (slice_starts(m, SLICE_LIT("PING")))
            io_send(q->conn, SLICE_LIT("PONG\r\n"));
        if (is_reply(q, m))
            verdict = check_reply(p, q, m);
        io_consume(q->conn, m.len);
    }
    return verdict;
}

static bool fail_with_reply(struct play *p, struct request *q, const char *which)
{
    struct bytes wanted = {0};
    const char *last = q->last.len > 0 ? bytes_str(&q->last) : "none";
    if (play_text(p, q->wanted, TEMPLATE_REGEX, &wanted))
        play_fail(p, "wanted %s; the %s was %s", bytes_str(&wanted), which, last);
    bytes_free(&wanted);
    return false;
}

static bool await_reply(struct play *p, struct request *q)
{
    uint64_t deadline = play_deadline(p), next = 0, pause = ASK_PAUSE_MS;
    /* A change or a publish that may still get its reply is repeated only after it seems lost. */
    bool is_publish = q->body.len > 0 && !slice_starts(q->subject, SLICE_LIT("$"));
    uint64_t grace = q->is_change || is_publish ? p->options->timeout_ms / 8 : 0;
    for (;;) {
        enum verdict verdict = read_replies(p, q);
        if (verdict != VERDICT_NONE)
            return verdict == VERDICT_RIGHT || fail_with_reply(p, q, "first reply to this change");
        if (io_now_ms() >= deadline)
            return fail_with_reply(p, q, "last reply");
        if (io_now_ms() >= next + (q->in_flight ? grace : 0)) {
            send_request(q);
            next = io_now_ms() + pause;
            /* A request with a body may restart the work of the one before, so the pauses grow. */
            if (q->body.len > 0 && pause < p->options->timeout_ms / 8)
                pause *= 2;
        }
        if (!play_wait(p, deadline + 1000, "a reply"))
            return false;
    }
}

/* Replies that are still in flight arrive before the PONG, or not at all. */
static bool end_subscription(struct play *p, struct request *q)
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

static bool run_request(struct play *p, struct request *q)
{
    if (!play_regex(p, q->wanted, &q->regex))
        return false;
    q->play = p;
    q->first = p->requests + 1;
    io_send(q->conn, SLICE_LIT("SUB _ask.* " ASK_SID "\r\n"));
    bool ok = await_reply(p, q) && end_subscription(p, q);
    regfree(&q->regex);
    bytes_free(&q->last);
    return ok;
}

bool conn_asks(struct play *p, struct io_conn *conn)
{
    struct bytes subject = {0}, body = {0};
    size_t words = p->step->word_count;
    if (words < 3 || words > 4 || p->step->op != OP_MATCH)
        return play_fail(p, "write: NAME asks SUBJECT [BODY] ~ REGEX");
    bool ok = play_word(p, 2, &subject) && (words == 3 || play_word(p, 3, &body)) &&
              run_request(p, &(struct request){.conn = conn,
                                               .subject = bytes_slice(&subject),
                                               .body = bytes_slice(&body),
                                               .wanted = p->step->text,
                                               .is_change = is_change(bytes_slice(&subject))});
    bytes_free(&subject);
    bytes_free(&body);
    return ok;
}

bool conn_elects(struct play *p, struct io_conn *conn)
{
    struct bytes server = {0}, subject = {0}, body = {0};
    if (p->step->word_count != 4 || p->step->op != OP_NONE)
        return play_fail(p, "write: NAME elects SERVER SUBJECT");
    bool ok = play_word(p, 2, &server) && play_word(p, 3, &subject) &&
              (contains(bytes_slice(&subject), ".LEADER.STEPDOWN") ||
               play_fail(p, "the subject must be that of a step-down"));
    if (ok) {
        bytes_add_str(&body, "{\"placement\":{\"preferred\":\"");
        bytes_add_slice(&body, bytes_slice(&server));
        bytes_add_str(&body, "\"}}");
        ok = run_request(p, &(struct request){.conn = conn,
                                              .subject = bytes_slice(&subject),
                                              .body = bytes_slice(&body),
                                              .wanted = SLICE_LIT("is already leader")});
    }
    bytes_free(&server);
    bytes_free(&subject);
    bytes_free(&body);
    return ok;
}
