/* Recreates the session queues that are missing because $MQTT_msgs was deleted, or was served by another
 * program. They start at the positions in their records.
 *
 * A pass reads all records, and opens each one's queue with fence 0. A queue that a session has opened
 * refuses that fence, so a pass disturbs no session, and may run on several servers at
 * once. */
#include "mqtt/session/session.h"

#include "base/must.h"

#include <stdlib.h>

enum { CHECKS_MAX = 256 };

struct pass {
    struct mqtt_account *account;
    struct net_loop *loop;
    void (*done)(struct mqtt_account *);
    uint64_t link, stream_end; /* from the leader's reply to a ping */
    uint64_t scanned;          /* the sequence of the last record that was read */
    /* The most session records that this pass may still read. */
    uint64_t reads_left;
    /* `checks` counts the queues whose requests are in flight, and `created` those that this pass has
     * recreated. */
    unsigned checks, created;
    bool reading, failed;
};

/* The requests about one queue. */
struct check {
    struct pass *pass;
    int64_t session;
    char hash[MQTT_HASH + 1];
};

static void advance_restore_pass(struct pass *p);

static bool needs_queue(const struct mqtt_lifecycle *lifecycle)
{
    return lifecycle->form == MQTT_FORM_QUEUE && !lifecycle->clean;
}

/* ---- one queue ---- */

/* Frees the body. Returns false if the request was not sent. */
static bool send_leader_request(struct pass *p, const char *verb, struct byte_buf *body, mqtt_reply_fn *fn,
                                void *ctx)
{
    char subject[MQTT_NAME];
    const struct mqtt_request q = {.kind = "QR",
                                   .retry_timeout = MQTT_SHORT_RETRY_TIMEOUT,
                                   .subject = mqtt_link_subject(p->account, verb, subject),
                                   .body = buf_view(body)};
    bool sent = !body->failed && q.subject.len > 0 && mqtt_send_request(p->account, p->loop, &q, fn, ctx);
    buf_free(body);
    return sent;
}

static void end_queue_check(struct check *c, bool ok)
{
    struct pass *p = c->pass;
    free(c);
    p->checks--;
    p->failed |= !ok;
    advance_restore_pass(p);
}

static void on_deleted(void *ctx, const struct mqtt_reply *reply)
{
    SCOPED_RESPONSE answer;
    bool ok = mqtt_parse_response(reply, &answer) || answer.outcome == MQTT_CONFLICT;
    end_queue_check(ctx, ok);
}

/* Handles the session's record, which was read again after its queue was recreated. The queue may have been
 * missing because its session has just ended, and is then deleted again. */
static void on_record_again(void *ctx, const struct mqtt_reply *reply)
{
    struct check *c = ctx;
    SCOPED_RESPONSE answer;
    struct mqtt_lifecycle lifecycle;
    struct byte_buf body = {0};
    char *id = mqtt_parse_response(reply, &answer) ? mqtt_record_lifecycle(&answer, &lifecycle) : NULL;
    bool ended = id != NULL ? !needs_queue(&lifecycle) || lifecycle.created != c->session
                            : answer.outcome == MQTT_ABSENT;
    free(id);
    if (!ended) {
        c->pass->created++;
        end_queue_check(c, !answer.has_error);
        return;
    }
    buf_slice(&body, slice_str(c->hash));
    buf_uv(&body, 0);
    if (!send_leader_request(c->pass, "delete", &body, on_deleted, c))
        end_queue_check(c, false);
}

static void on_opened(void *ctx, const struct mqtt_reply *reply)
{
    struct check *c = ctx;
    struct pass *p = c->pass;
    SCOPED_RESPONSE answer;
    char room[MQTT_RECORD_GET];
    const struct mqtt_request q = mqtt_record_get(p->account, c->hash, room);
    bool ok = mqtt_parse_response(reply, &answer) || answer.outcome == MQTT_CONFLICT;
    if (!answer.did_create)
        end_queue_check(c, ok);
    else if (!mqtt_send_request(p->account, p->loop, &q, on_record_again, c))
        end_queue_check(c, false);
}

static bool start_queue_check(struct pass *p, struct mqtt_session *s)
{
    struct byte_buf body = {0};
    struct check *c = must_malloc(sizeof *c);
    *c = (struct check){.pass = p, .session = s->lifecycle.created};
    memcpy(c->hash, s->hash, sizeof c->hash);
    const char *verb =
        mqtt_reader_build_queue_open_request(s, (struct queue_spec){.may_create = true}, &body);
    if (!send_leader_request(p, verb, &body, on_opened, c)) {
        free(c);
        return false;
    }
    p->checks++;
    return true;
}

/* ---- the records ---- */

/* Returns true if a position is beyond the stream's end. It then stems from a deleted stream, unless the
 * session has read further since the pass began. */
static bool has_position_past_end(const struct mqtt_session *s, uint64_t stream_end)
{
    MQTT_EACH_FILTER(s, f)
    {
        if (f->positions[0] > stream_end || f->positions[1] > stream_end)
            return true;
    }
    return false;
}

static void end_rewind(struct mqtt_session *s)
{
    struct pass *p = s->waiter.ctx;
    p->failed |= s->abandoned || (s->bound && !start_queue_check(p, s));
    mqtt_session_close(s);
    p->checks--;
    advance_restore_pass(p);
}

/* Resets the record's positions if the queue is missing, because a session that had read further would have a
 * queue. This must precede the queue's creation, because a login notices invalid positions only if it creates
 * the queue itself. */
static void on_queue_info(struct mqtt_session *s, void *, struct mqtt_js_response *answer)
{
    if (answer->outcome != MQTT_ABSENT) {
        s->abandoned = answer->has_error;
        return;
    }
    MQTT_EACH_FILTER(s, f)
    {
        f->positions[0] = f->positions[1] = f->own_from = 0;
    }
    mqtt_queue_lose_stream(s);
    mqtt_session_save(s, true);
}

/* Starts to reset the positions of a session, and returns true if it has taken ownership of `s`. A session
 * that may be connected is left to repair itself. */
static bool rewind_session(struct pass *p, struct mqtt_session *s, uint64_t seq)
{
    char subject[MQTT_NAME];
    const struct mqtt_request q = {
        .kind = "QR", .subject = mqtt_link_subject(p->account, "info", subject), .body = slice_str(s->hash)};
    if (mqtt_may_be_open_elsewhere(s) || mqtt_session_claim(s, false) != MQTT_CLAIMED)
        return false;
    s->seq = seq;
    s->waiter.ctx = p;
    p->checks++;
    (void)mqtt_load_read_permissions(s);
    mqtt_session_request(s, &q, on_queue_info, NULL);
    mqtt_session_then(s, end_rewind);
    return true;
}

static void on_permissions_loaded(struct mqtt_session *s)
{
    struct pass *p = s->waiter.ctx;
    p->failed |= s->abandoned || !start_queue_check(p, s);
    mqtt_session_finish(s);
    p->checks--;
    advance_restore_pass(p);
}

/* Starts to check, and if need be restore, the session's queue. Returns true if the session's permissions
 * must be loaded first. The callback then finishes `s`, and the caller must not. */
static bool begin_session_queue_check(struct pass *p, struct mqtt_session *s)
{
    if (!mqtt_load_read_permissions(s)) {
        p->failed |= !start_queue_check(p, s);
        return false;
    }
    s->waiter.ctx = p;
    p->checks++;
    mqtt_session_then(s, on_permissions_loaded);
    return true;
}

static void restore_queue_of_record(struct pass *p, struct mqtt_js_response *answer)
{
    struct mqtt_lifecycle lifecycle;
    char *id = mqtt_record_lifecycle(answer, &lifecycle);
    bool wanted = id != NULL && needs_queue(&lifecycle);
    struct mqtt_session *s = wanted ? mqtt_session_new(p->account, p->loop, NULL, slice_str(id)) : NULL;
    free(id);
    if (s == NULL) {
        p->failed |= wanted || answer->has_error;
        return;
    }
    bool is_read = mqtt_record_read(s, answer->message.data) == NULL;
    if (is_read && (has_position_past_end(s, p->stream_end) ? rewind_session(p, s, answer->message.seq)
                                                            : begin_session_queue_check(p, s)))
        return;
    mqtt_session_finish(s);
}

static void on_record(void *ctx, const struct mqtt_reply *reply)
{
    struct pass *p = ctx;
    SCOPED_RESPONSE answer;
    p->reading = false;
    if (mqtt_parse_response(reply, &answer) && answer.message.seq > p->scanned) {
        p->scanned = answer.message.seq;
        p->reads_left--;
        restore_queue_of_record(p, &answer);
    } else {
        p->reads_left = 0;
        p->failed |= answer.outcome != MQTT_ABSENT;
    }
    advance_restore_pass(p);
}

static void end_pass(struct pass *p)
{
    struct mqtt_account *a = p->account;
    if (p->created > 0)
        log_wrn(a->host->clients->log,
                "Restored %u lost MQTT queues of account \"%.*s\" from their session records", p->created,
                LOG_SLICE(a->account->name));
    a->link.restoring = false;
    a->link.restored = p->failed ? 0 : p->link;
    if (p->done != NULL)
        p->done(a);
    free(p);
}

static void on_reported(void *ctx, const struct mqtt_reply *reply)
{
    struct pass *p = ctx;
    SCOPED_RESPONSE answer;
    p->failed = !mqtt_parse_response(reply, &answer);
    end_pass(p);
}

static void report_pass_complete(struct pass *p)
{
    struct byte_buf body = {0};
    buf_uv(&body, p->link);
    buf_slice(&body, slice_str(p->account->link.inbox));
    if (!send_leader_request(p, "whole", &body, on_reported, p)) {
        p->failed = true;
        end_pass(p);
    }
}

static void advance_restore_pass(struct pass *p)
{
    if (!p->reading && p->reads_left > 0 && !p->failed && p->checks < CHECKS_MAX) {
        p->reading = mqtt_request_next_record(p->account, p->loop, p->scanned, on_record, p);
        p->failed = !p->reading;
    }
    if (!p->reading && p->checks == 0)
        (p->failed ? end_pass : report_pass_complete)(p);
}

/* Connected sessions may save their records faster than the pass reads them, and they repair their own
 * queues. So a pass reads at most twice as many records as there are. */
static void on_stream_info(void *ctx, const struct mqtt_reply *reply)
{
    struct pass *p = ctx;
    SCOPED_RESPONSE answer;
    p->failed = !mqtt_parse_response(reply, &answer) || !answer.has_state;
    p->reads_left = 2 * answer.state.messages;
    advance_restore_pass(p);
}

bool mqtt_restore_queues(struct mqtt_account *a, struct net_loop *l, const struct mqtt_js_response *pong,
                         void (*done)(struct mqtt_account *))
{
    const struct mqtt_request q = {.kind = "SL", .subject = SLICE_LIT("$JS.API.STREAM.INFO.$MQTT_sess")};
    a->link.has_captors = pong->captors;
    if (a->link.restored == pong->link || atomic_exchange(&a->link.restoring, true))
        return false;
    /* A single server pings as soon as it has opened the account. */
    bool has_no_records = a->host->alone && !a->had_records && a->link.restored == 0;
    a->link.restored = pong->incomplete ? 0 : pong->link;
    struct pass *p = pong->incomplete ? must_malloc(sizeof *p) : NULL;
    if (p != NULL) {
        *p =
            (struct pass){.account = a, .loop = l, .done = done, .link = pong->link, .stream_end = pong->seq};
        if (has_no_records)
            report_pass_complete(p);
        if (has_no_records || mqtt_send_request(a, l, &q, on_stream_info, p))
            return true;
    }
    free(p);
    a->link.restoring = false;
    return false;
}
