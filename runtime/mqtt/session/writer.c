/* Stores the messages that a session publishes, in order, and retries after transient failures.
 *
 * The writes form a pipeline (core/pipeline.h). The leader of $MQTT_msgs refuses a message whose predecessor
 * it lacks, and detects a retry (mqtt/queues/publishers.c). A new leader cannot detect one, so a message of
 * QoS 1 may then be stored twice. Messages of QoS 2 and wills have a message ID.
 *
 * A late retry must not follow what the client has since published over another connection. So retries end
 * when another connection takes the session over, and a server that may have missed a takeover reads the
 * session record first. After a process freeze, it reads the record even before a first attempt. A retained
 * value that is already in flight is refused by the stream's leader (mqtt/queues/retained_fence.h). */
#include "mqtt/session/session.h"

#include "base/hash.h"
#include "base/must.h"
#include "client/urls.h"
#include "mqtt/core/clock.h"
#include "mqtt/core/pipeline.h"
#include <stdio.h>
#include <stdlib.h>

#define WILL_RETRY_TIMEOUT (120 * NS_PER_SECOND)
#define BYTES_MAX          ((size_t)16 << 20)
#define STALLED_MAX        ((size_t)256 << 10)

struct write {
    struct mqtt_piped piped; /* first */
    struct mqtt_writer *writer;
    mqtt_written_fn *fn;
    void *ctx;
    uint64_t seq; /* The stream sequence, once the write has ended. 0 then means MQTT_CONFLICT. */
    /* How long retries on a full stream go on, in ns from the first failure; 0 until the stream is full. */
    int64_t full_until;
    unsigned flags;
    bool was_refused, is_duplicate;
    /* seemed_late: the leader has refused the retained value, as a later connection of the client wrote the
     * topic. is_current: the session's record has since shown that this server still owns it. */
    bool seemed_late, is_current;
};

struct mqtt_writer {
    struct mqtt_pipeline pipe; /* Must be first. pipe.pause is a timer, or a get of the session record. */
    struct mqtt_session *session;
    struct net_timer timer; /* Detects a missing reply. */
    int64_t asked_at;       /* when the record was last requested */
    size_t bytes;
    bool stalled; /* a write has failed, so new ones wait */
    /* The session's next step waits until all writes have ended (mqtt_writes_await). */
    bool awaited;
};

static void on_reply(void *ctx, const struct mqtt_reply *r);
static void on_timer(void *ctx);
static void retry(void *ctx, const struct mqtt_reply *unused);

static struct write *first_of(const struct mqtt_writer *w)
{
    return (struct write *)w->pipe.first;
}

static int64_t retry_timeout_of(const struct write *x)
{
    return x->flags & MQTT_WRITE_WILL ? WILL_RETRY_TIMEOUT
                                      : atomic_load(&x->writer->session->account->host->api_timeout);
}

/* Returns true if the process was paused since the session was last known to be owned. A will needs no check,
 * because its session may have ended and its record decides which server publishes it. */
static bool may_be_stale(const struct mqtt_session *s, unsigned flags)
{
    return s->claimed && !(flags & MQTT_WRITE_WILL) &&
           mqtt_process_was_paused(s->account->host, s->owned_at, s->loop->now);
}

static bool send_write(struct write *x)
{
    struct mqtt_session *s = x->writer->session;
    const struct mqtt_message *m = x->piped.message;
    const struct queue_order order = {s->account->link.store, s->publisher, x->piped.number,
                                      x->piped.number == s->confirmed + 1, x->was_refused};
    uint8_t text[QUEUE_ORDER_TEXT];
    struct mqtt_request q = {
        .kind = "MS", .subject = m->subject, .hdr = m->hdr, .body = m->payload, .handle = &x->piped.call};
    if ((x->flags & MQTT_WRITE_ORDERED) && order.store != 0)
        q.hash = queue_order_write(&order, text);
    if ((x->flags & MQTT_WRITE_REPLACES) && order.store != 0 && s->seq != 0 && !s->account->host->alone)
        q.hash = queue_order_write(&(struct queue_order){.store = order.store,
                                                         .publisher = hash_bytes(slice_str(s->hash), 0),
                                                         .number = (uint32_t)s->seq,
                                                         .is_first = x->is_current},
                                   text);
    return mqtt_send_request(s->account, s->loop, &q, on_reply, x);
}

/* Cancels the requests of all writes after the first, so that they are sent again. */
static void cancel_later_writes(struct mqtt_writer *w)
{
    for (struct mqtt_piped *p = w->pipe.first->next; p != NULL; p = p->next) {
        mqtt_cancel(&p->call);
        p->has_ended &= !(((struct write *)p)->flags & MQTT_WRITE_REPLACES);
    }
}

/* ---- the end of writes ---- */

/* Ends the first write and runs its callback, which may add writes. */
static void end_first_write(struct mqtt_writer *w, const struct mqtt_js_response *answer)
{
    struct write *x = first_of(w);
    mqtt_pipeline_pop(&w->pipe);
    mqtt_cancel(&w->pipe.pause);
    w->bytes -= x->piped.size;
    if (x->flags & MQTT_WRITE_ORDERED)
        w->session->confirmed = x->piped.number;
    if (answer->outcome == MQTT_DONE && w->session->account->host->ending)
        w->session->account->host->has_progressed = true;
    x->fn(x->ctx, x->piped.message, answer);
    mqtt_message_drop(x->piped.message);
    free(x);
}

/* Sends all unfinished writes again. If the session may have been taken over, it schedules a read of the
 * session record instead. Returns false if neither could be started. */
static bool resume(struct mqtt_writer *w)
{
    struct mqtt_session *s = w->session;
    cancel_later_writes(w);
    w->stalled = may_be_stale(s, first_of(w)->flags);
    if (w->stalled)
        return w->pipe.pause != NULL || mqtt_pipeline_pause(&w->pipe, MQTT_REFUSAL_PAUSE, retry);
    for (struct mqtt_piped *p = w->pipe.first; p != NULL && !w->stalled; p = p->next)
        w->stalled = !p->has_ended && !send_write((struct write *)p);
    return w->pipe.first != NULL && w->pipe.first->call != NULL;
}

/* Fails the first write. If that was to be acknowledged or the error is transient, the following writes fail
 * too, up to the next will. */
static void fail_first(struct mqtt_writer *w, const struct mqtt_js_response *failure)
{
    bool spreads = (first_of(w)->flags & MQTT_WRITE_ACKED) || failure->outcome == MQTT_TRANSIENT;
    w->stalled = true;
    do
        end_first_write(w, failure);
    while (spreads && first_of(w) != NULL && !(first_of(w)->flags & MQTT_WRITE_WILL));
}

/* Reports the writes that have ended, and goes on with the next. This may free the writer. */
static void advance(struct mqtt_writer *w)
{
    struct mqtt_session *s = w->session;
    for (const struct write *x; (x = first_of(w)) != NULL;) {
        if (x->piped.has_ended)
            end_first_write(w, &(struct mqtt_js_response){.outcome = x->seq > 0 ? MQTT_DONE : MQTT_CONFLICT,
                                                          .seq = x->seq,
                                                          .duplicate = x->is_duplicate});
        else if (x->piped.call != NULL || resume(w))
            return;
        else
            fail_first(w, &MQTT_FAILURE(mqtt_request_failure_reason(s->loop)));
    }
    net_disarm(s->loop, &w->timer);
    s->writer = NULL;
    if (w->awaited)
        mqtt_session_settle(s);
    free(w);
}

static void fail_and_advance(struct mqtt_writer *w, const struct mqtt_js_response *failure)
{
    fail_first(w, failure);
    advance(w);
}

/* ---- retries ---- */

static void repeat_first(struct mqtt_writer *w)
{
    w->stalled = true;
    w->pipe.tried_at = w->pipe.loop->now;
    first_of(w)->is_current = first_of(w)->seemed_late;
    cancel_later_writes(w);
    if (!send_write(first_of(w)))
        fail_and_advance(w, &MQTT_FAILURE(mqtt_request_failure_reason(w->session->loop)));
}

static void retry_later(struct mqtt_writer *w, const struct mqtt_js_response *failure);

static void on_record(void *ctx, const struct mqtt_reply *r)
{
    struct mqtt_writer *w = ctx;
    SCOPED_RESPONSE answer;
    mqtt_parse_response(r, &answer);
    enum mqtt_outcome ownership = mqtt_session_ownership(w->session, &answer);
    if (ownership == MQTT_DONE) {
        w->session->owned_at = w->asked_at;
        repeat_first(w);
    } else if (ownership == MQTT_TRANSIENT) {
        answer.outcome = MQTT_TRANSIENT;
        retry_later(w, &answer);
    } else {
        w->stalled = true;
        while (first_of(w) != NULL)
            end_first_write(w, &MQTT_FAILURE("the session was taken over"));
        advance(w);
    }
}

/* Repeats the first write. With other servers it first reads the record, to check that this server still owns
 * the session. On a slow link that read queues after the first attempt, whose reply then cancels it. */
static void retry(void *ctx, const struct mqtt_reply *)
{
    struct mqtt_writer *w = ctx;
    struct mqtt_session *s = w->session;
    char room[MQTT_RECORD_GET];
    struct mqtt_request q = mqtt_record_get(s->account, s->hash, room);
    q.timeout = MQTT_SILENCE;
    q.handle = &w->pipe.pause;
    w->asked_at = w->pipe.loop->now;
    /* A session without a claim (the relay) has no record to check. */
    if (s->account->host->alone || !s->claimed)
        repeat_first(w);
    else if (!mqtt_send_request(s->account, s->loop, &q, on_record, w))
        fail_and_advance(w, &MQTT_FAILURE(mqtt_request_failure_reason(s->loop)));
}

static void retry_later(struct mqtt_writer *w, const struct mqtt_js_response *failure)
{
    struct mqtt_session *s = w->session;
    int64_t lasted = mqtt_pipeline_head_age(&w->pipe);
    bool waits_for_room = (first_of(w)->flags & MQTT_WRITE_WILL) && failure->outcome == MQTT_FULL;
    int64_t pause = waits_for_room ? NS_PER_SECOND : MQTT_REFUSAL_PAUSE + mqtt_backoff(lasted);
    /* Only $MQTT_msgs reports that offline queues are making room. So the write of a staged QoS 2 message
     * waits briefly for room in any case. */
    waits_for_room |=
        first_of(w)->flags == MQTT_WRITE_ACKED && failure->outcome == MQTT_FULL && lasted < MQTT_SILENCE;
    if (s->is_wanted || lasted >= retry_timeout_of(first_of(w)) ||
        !(waits_for_room || mqtt_is_worth_retrying(s->account, failure, lasted, &first_of(w)->full_until)) ||
        !mqtt_pipeline_pause(&w->pipe, pause, retry))
        fail_and_advance(w, failure);
}

static void on_reply(void *ctx, const struct mqtt_reply *r)
{
    struct write *x = ctx;
    struct mqtt_writer *w = x->writer;
    SCOPED_RESPONSE answer;
    bool ok = mqtt_parse_response(r, &answer) && mqtt_response_has(&answer, answer.seq > 0);
    bool was_early = !ok && slice_eq_str(answer.error.description, QUEUE_OUT_OF_ORDER);
    x->seq = ok ? answer.seq : 0;
    x->is_duplicate = answer.duplicate;
    x->seemed_late |= !ok && slice_eq_str(answer.error.description, QUEUE_LATE_VALUE);
    x->piped.has_ended = ok || answer.outcome == MQTT_CONFLICT;
    x->was_refused |= !ok && !was_early && r->failed == NULL;
    w->stalled |= !x->piped.has_ended;
    if (x == first_of(w) && (x->piped.has_ended || (was_early && w->pipe.pause == NULL)))
        advance(w);
    else if (x == first_of(w))
        retry_later(w, &answer);
}

/* Returns true if the reply to the first write is overdue. A leader that does not track the order of writes
 * would store a repeat twice, so it gets more time. */
static bool reply_is_overdue(const struct mqtt_writer *w)
{
    const struct mqtt_account *a = w->session->account;
    return mqtt_pipeline_is_overdue(
        &w->pipe, a->link.store != 0 && !a->host->alone ? MQTT_SILENCE : MQTT_SHORT_RETRY_TIMEOUT);
}

static void arm_timer(struct mqtt_writer *w)
{
    net_arm(w->session->loop, &w->timer, w->pipe.loop->now + MQTT_SILENCE / 4, on_timer, w);
}

static void on_timer(void *ctx)
{
    struct mqtt_writer *w = ctx;
    char text[MQTT_ERROR_MAX], after[CODEC_DURATION_TEXT];
    arm_timer(w);
    if (mqtt_admission_progress(w->pipe.first->call) > w->pipe.progress_at)
        w->pipe.progress_at = w->pipe.tried_at = mqtt_admission_progress(w->pipe.first->call);
    if (w->pipe.pause != NULL ||
        (!reply_is_overdue(w) && mqtt_pipeline_head_age(&w->pipe) < retry_timeout_of(first_of(w))))
        return;
    snprintf(text, sizeof text, "no JetStream ack within %s",
             client_duration(retry_timeout_of(first_of(w)), after));
    retry_later(w, &(struct mqtt_js_response){.outcome = MQTT_TRANSIENT,
                                              .has_error = true,
                                              .error = {.description = slice_str(text)}});
}

/* ---- the session's calls ---- */

static struct mqtt_writer *new_writer(struct mqtt_session *s)
{
    struct mqtt_writer *w = must_malloc(sizeof *w);
    *w = (struct mqtt_writer){.pipe = mqtt_make_pipeline(s->account, s->loop, &s->publisher), .session = s};
    arm_timer(w);
    return w;
}

bool mqtt_write(struct mqtt_session *s, struct mqtt_message *m, unsigned flags, mqtt_written_fn *fn,
                void *ctx)
{
    if (m == NULL)
        return false;
    struct write *x = must_malloc(sizeof *x);
    struct mqtt_writer *w = s->writer != NULL ? s->writer : new_writer(s);
    *x = (struct write){.piped = mqtt_make_pipeline_entry(m, s->numbered + 1, sizeof *x),
                        .writer = w,
                        .fn = fn,
                        .ctx = ctx,
                        .flags = flags};
    w->stalled |= may_be_stale(s, flags);
    if (!w->stalled && !send_write(x)) {
        if (w != s->writer)
            advance(w);
        mqtt_message_drop(m);
        free(x);
        return false;
    }
    s->writer = w;
    s->numbered += (flags & MQTT_WRITE_ORDERED) != 0;
    w->bytes += x->piped.size;
    QUEUE_APPEND(&w->pipe, &x->piped, next);
    if (first_of(w) == x && may_be_stale(s, flags) && x->piped.call == NULL)
        (void)resume(w); /* If this fails, the timer notices the missing reply. */
    return true;
}

int64_t mqtt_writes_stall(const struct mqtt_session *s)
{
    return s->writer != NULL && s->writer->stalled ? 1 + mqtt_pipeline_head_age(&s->writer->pipe) : 0;
}

bool mqtt_writes_are_many(const struct mqtt_session *s)
{
    return mqtt_writes_wait(s->account, s->loop) ||
           (s->writer != NULL && s->writer->bytes > (s->writer->stalled ? STALLED_MAX : BYTES_MAX));
}

void mqtt_writes_await(struct mqtt_session *s)
{
    if (s->writer == NULL || s->writer->awaited)
        return;
    s->writer->awaited = true;
    mqtt_session_hold(s);
}
