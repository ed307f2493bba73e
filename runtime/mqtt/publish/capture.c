/* Publishes a live message, and delays its acknowledgement until the user stream that listens on its subject
 * has replied (mqtt/delivery/capture_request.h).
 *
 * A connection's messages for one stream form a *lane*, which is a pipeline (core/pipeline.h). A server that
 * does not know the streams has a lane for each subject. It also sends the subject to the leader of
 * $MQTT_msgs, which replies if no stream listens on it.
 *
 * An MQTT 3.1.1 client resends a refused QoS 1 message on each new connection, and subscribers must not get a
 * stored copy each time. So a connection's first QoS 1 message for a stream is a *trial*: its stored copy and
 * the client's later packets wait for the stream's reply. In a lane they wait at most MQTT_SILENCE. */
#include "base/must.h"
#include "mqtt/core/pipeline.h"
#include "mqtt/delivery/capture_request.h"
#include "mqtt/publish/publish.h"

#include <midge/subject.h>
#include <stdlib.h>

#define TICK (NS_PER_SECOND / 4)

struct capture {
    struct mqtt_piped piped; /* first */
    struct mqtt_capture_lane *lane;
    struct mqtt_ack *ack;
    uint64_t id; /* the message ID for deduplication; 0: the stream cannot detect a retry */
    bool was_taken;
};

struct mqtt_capture_lane {
    /* Must be first. pipe.pause runs on_tick, which retries or gives up, also when the loop stops. */
    struct mqtt_pipeline pipe;
    struct mqtt_capture_lane *next;
    struct client *client;
    uint32_t key, numbered;
    bool has_repeated;
};

static struct mqtt_captor find_capturing_stream(const struct mqtt_account *a,
                                                const struct mqtt_settings *settings, slice subject)
{
    struct mqtt_captor c = settings->find_captor(settings->cluster_ctx, a->account->name, subject);
    if (c.stream == 0 && (!c.is_certain || a->store_is_remote) && a->link.has_captors)
        return (struct mqtt_captor){.stream = (uint32_t)hash_bytes(subject, 0) | 1, .is_clustered = true};
    c.is_certain = true;
    return c;
}

static struct mqtt_ack *ack_of(const struct mqtt_piped *p)
{
    return ((const struct capture *)p)->ack;
}

/* ---- trials ---- */

struct mqtt_capture_trial {
    struct mqtt_ack *ack;
    struct mqtt_session *session; /* a reference, held while `copy` is set */
    struct mqtt_message *copy;    /* the copy for the sessions, or NULL */
    uint64_t bit;                 /* the capturing stream's bit in mqtt_captures.accepted */
};

static bool awaits_first_stream_reply(const struct mqtt_ack *a)
{
    const struct mqtt_capture_trial *t = mqtt_of(a->client)->captures.trial;
    return t != NULL && t->ack == a;
}

static void begin_wait_for_first_stream_reply(struct mqtt_ack *a, uint32_t key)
{
    struct mqtt_captures *all = &mqtt_of(a->client)->captures;
    const uint64_t bit = UINT64_C(1) << (key >> 1) % 64;
    if (a->type != CODEC_MQTT_PUBACK || mqtt_is_v5(a->client) || (all->accepted & bit) != 0 ||
        all->trial != NULL || mqtt_settings_now(mqtt_of(a->client)->host).ack_when_stream_full)
        return;
    all->trial = must_malloc(sizeof *all->trial);
    *all->trial = (struct mqtt_capture_trial){.ack = a, .bit = bit};
}

bool mqtt_capture_defer_session_copy(struct mqtt_ack *a, struct mqtt_session *s, struct mqtt_message *copy)
{
    if (copy == NULL || !awaits_first_stream_reply(a))
        return false;
    struct mqtt_capture_trial *t = mqtt_of(a->client)->captures.trial;
    t->session = s;
    t->copy = copy;
    mqtt_session_hold(s);
    net_conn_park(&a->client->conn);
    return true;
}

/* Does nothing unless `a` belongs to the connection's first QoS 1 message for a stream (the trial). Then it
 * stores the deferred copy for the sessions, or drops it if the stream has refused the message, and resumes
 * the connection. The client's next packets are handled before this returns. The caller must have counted
 * itself in `a->waits`. */
static void end_wait_for_first_stream_reply(struct mqtt_ack *a, bool is_refused)
{
    struct client *c = a->client;
    struct mqtt_captures *all = &mqtt_of(c)->captures;
    if (!awaits_first_stream_reply(a))
        return;
    const struct mqtt_capture_trial t = *all->trial;
    free(all->trial);
    all->trial = NULL;
    all->accepted |= t.bit;
    if (t.copy == NULL)
        return;
    if (is_refused)
        mqtt_message_drop(t.copy);
    else
        mqtt_store_deferred_session_copy(a, t.session, t.copy);
    mqtt_session_settle(t.session);
    if (!c->conn.closing)
        net_conn_resume(&c->conn);
}

/* ---- outcomes ---- */

/* Returns true if the client stays connected when the stream has not stored its message. An MQTT 5 PUBACK can
 * report a full stream. Otherwise a full or unavailable stream disconnects the client, so that it resends the
 * message, unless ack_when_stream_full is set. A message that the stream can never accept is acknowledged,
 * because its client would resend it for ever. */
static bool may_client_stay_connected(const struct mqtt_ack *a, enum mqtt_outcome outcome)
{
    return (outcome != MQTT_FULL && outcome != MQTT_TRANSIENT) ||
           (outcome == MQTT_FULL && a->type == CODEC_MQTT_PUBACK && mqtt_is_v5(a->client)) ||
           mqtt_settings_now(mqtt_of(a->client)->host).ack_when_stream_full;
}

static void report_failure(struct mqtt_ack *a, const struct mqtt_js_response *answer)
{
    char why[MQTT_ERROR_MAX];
    log_limited_key(
        a->client->host->log, LOG_WRN, SLICE_LIT("mqtt capture"),
        "%s - The stream that captures an MQTT topic has not stored a message: %s (stream '%.*s')",
        a->client->label, mqtt_error_text(&answer->error, why), LOG_SLICE(answer->stream));
    if (!may_client_stay_connected(a, answer->outcome)) {
        mqtt_ack_fail(a, answer);
        end_wait_for_first_stream_reply(a, true);
    } else if (a->type == CODEC_MQTT_PUBACK) {
        a->reason = answer->outcome == MQTT_FULL ? MQTT_QUOTA : MQTT_UNSPECIFIED;
    }
}

/* Parses the reply, and returns true for a success or an empty reply, as within an atomic batch. */
static bool is_stored(const struct mqtt_reply *reply, struct mqtt_js_response *answer)
{
    return mqtt_parse_response(reply, answer) || (reply->failed == NULL && reply->data.len == 0);
}

/* ---- attempts ---- */

static void on_reply(void *ctx, const struct mqtt_reply *reply);
static void on_tick(void *ctx, const struct mqtt_reply *unused);

/* Publishes `m`, the message of `x`. Sends nothing and returns false on allocation failure or shutdown. */
static bool send_attempt(struct capture *x, enum mqtt_attempt attempt, struct origin *from, struct message *m,
                         bool is_certain)
{
    struct client *c = x->lane->client;
    struct mqtt_account *a = mqtt_of(c)->account;
    const struct queue_order order = {.store = x->lane->key,
                                      .publisher = mqtt_of(c)->captures.publisher,
                                      .number = x->piped.number,
                                      .is_first = x->lane->pipe.first == &x->piped};
    uint8_t text[MQTT_CAPTURE_ID + sizeof ".MS." + QUEUE_ORDER_TEXT], token[QUEUE_ORDER_TEXT];
    char room[MQTT_REPLY_MAX], subject[MQTT_NAME];
    struct codec_out middle = codec_out_on(text, sizeof text);
    for (unsigned i = 0; i < (x->id != 0 ? MQTT_CAPTURE_ID : 1); i++)
        codec_out_byte(&middle, (char)(x->id != 0 ? "0123456789abcdef"[x->id >> 4 * i & 15] : '_'));
    codec_out_put(&middle, SLICE_LIT(".MS."));
    codec_out_put(&middle, queue_order_write(&order, token));
    const char kind[] = {'C', (char)attempt, '\0'};
    const struct mqtt_request q = {.kind = kind, .hash = codec_out_slice(&middle), .handle = &x->piped.call};
    struct mqtt_capture request = {.reply = mqtt_expect_reply(a, c->conn.loop, &q, on_reply, x, room),
                                   .is_repeat = attempt == MQTT_ATTEMPT_REPEAT,
                                   .is_beyond_leaf = !is_certain && a->store_is_remote};
    if (request.reply.len == 0)
        return false;
    from->capture = &request;
    mqtt_deliver_live(a, c->conn.loop, from, m);
    from->capture = NULL;
    x->was_taken = request.was_taken;
    if (!is_certain)
        mqtt_call_unawaited(a, c->conn.loop, mqtt_link_subject(a, "uncaptured", subject), request.reply,
                            m->subject);
    return true;
}

/* Resends a message, or gives it up if no stream captures it. After an allocation failure it is retried. */
static void repeat(struct capture *x)
{
    const struct mqtt_account *a = mqtt_of(x->lane->client)->account;
    const struct mqtt_settings settings = mqtt_settings_now(a->host);
    const struct mqtt_message *m = x->piped.message;
    const struct mqtt_captor captor = find_capturing_stream(a, &settings, m->subject);
    x->piped.has_ended = captor.stream == 0;
    if (!x->piped.has_ended && (x->piped.call == NULL || x->id != 0 || !x->was_taken))
        (void)send_attempt(x, MQTT_ATTEMPT_REPEAT, &(struct origin){.from = FROM_INTERNAL},
                           &(struct message){.subject = m->subject, .hdr = m->hdr, .data = m->payload},
                           captor.is_certain);
}

static void free_capture_pipeline(struct mqtt_capture_lane *l)
{
    SLIST_UNLINK(&mqtt_of(l->client)->captures.lanes, l, next);
    mqtt_cancel(&l->pipe.pause);
    free(l);
}

/* Removes the first message and releases its ack. The client's next packets may then add further messages. */
static void remove_first_message(struct mqtt_capture_lane *l)
{
    struct capture *x = (struct capture *)l->pipe.first;
    struct mqtt_ack *a = x->ack;
    mqtt_pipeline_pop(&l->pipe);
    mqtt_of(l->client)->captures.bytes -= x->piped.size;
    mqtt_message_drop(x->piped.message);
    free(x);
    end_wait_for_first_stream_reply(a, false);
    mqtt_ack_settle(a);
}

/* Removes the finished messages from the front, and resends the others if the stream may have missed or
 * refused them. This may free the pipeline. */
static void advance(struct mqtt_capture_lane *l)
{
    struct client *c = l->client;
    net_conn_hold(&c->conn);
    while (l->pipe.first != NULL && l->pipe.first->has_ended) {
        while (l->pipe.first != NULL && l->pipe.first->has_ended)
            remove_first_message(l);
        const bool resends = l->pipe.first != NULL && (l->has_repeated || l->pipe.first->call == NULL);
        l->has_repeated = false;
        for (struct mqtt_piped *p = l->pipe.first; resends && p != NULL; p = p->next) {
            if (!p->has_ended)
                repeat((struct capture *)p);
        }
    }
    if (l->pipe.first == NULL)
        free_capture_pipeline(l);
    net_conn_unhold(&c->conn);
}

/* Fails all messages in the pipeline, and frees the pipeline. */
static void fail_pipeline(struct mqtt_capture_lane *l, const char *why, bool is_timeout)
{
    struct mqtt_js_response failure = MQTT_FAILURE(why);
    failure.outcome = MQTT_TRANSIENT;
    for (struct mqtt_piped *p = l->pipe.first; p != NULL; p = p->next) {
        if (!p->has_ended)
            (is_timeout ? report_failure : mqtt_ack_fail)(ack_of(p), &failure);
        p->has_ended = true;
    }
    advance(l);
}

/* Returns true if retries may stop: the client has disconnected, and will resend its QoS 1 messages. A
 * released QoS 2 message is retried until the client reconnects and can repeat its PUBREL. */
static bool is_abandoned(const struct mqtt_capture_lane *l)
{
    for (const struct mqtt_piped *p = l->pipe.first; p != NULL; p = p->next) {
        if (!ack_of(p)->dropped || (ack_of(p)->session != NULL && !ack_of(p)->session->is_wanted))
            return false;
    }
    return true;
}

static void on_tick(void *ctx, const struct mqtt_reply *)
{
    struct mqtt_capture_lane *l = ctx;
    struct capture *x = (struct capture *)l->pipe.first;
    const int64_t waited = mqtt_pipeline_head_age(&l->pipe);
    for (const struct mqtt_piped *p = l->pipe.first; waited >= MQTT_SILENCE && p != NULL; p = p->next)
        end_wait_for_first_stream_reply(ack_of(p), false);
    if (is_abandoned(l) || !mqtt_pipeline_pause(&l->pipe, TICK, on_tick)) {
        fail_pipeline(l, mqtt_request_failure_reason(l->pipe.loop), false);
    } else if (waited >= mqtt_of(l->client)->host->api_timeout) {
        fail_pipeline(l, "it has not replied within js_api_timeout", true);
    } else if (x->piped.call == NULL || mqtt_pipeline_is_overdue(&l->pipe, MQTT_SILENCE)) {
        l->pipe.tried_at = l->pipe.loop->now;
        l->has_repeated = true;
        repeat(x);
        advance(l);
    }
}

static void on_reply(void *ctx, const struct mqtt_reply *reply)
{
    struct capture *x = ctx;
    struct mqtt_capture_lane *l = x->lane;
    SCOPED_RESPONSE answer;
    const bool stored = is_stored(reply, &answer);
    /* A full stream's refusal of a connection's first message ends the connection. Retry until earlier
     * messages have been acknowledged, or the client would send them again after it reconnects. */
    const bool is_final = answer.outcome != MQTT_TRANSIENT &&
                          (answer.outcome != MQTT_FULL || !awaits_first_stream_reply(x->ack) ||
                           x->ack->dropped || mqtt_of(l->client)->acks == x->ack);
    x->piped.has_ended |= stored || is_final;
    if (!stored && is_final)
        report_failure(x->ack, &answer);
    if (x->piped.has_ended)
        advance(l);
    else if (&x->piped == l->pipe.first &&
             !mqtt_pipeline_pause(
                 &l->pipe, MQTT_REFUSAL_PAUSE + mqtt_backoff(mqtt_pipeline_head_age(&l->pipe)), on_tick))
        fail_pipeline(l, reply->failed != NULL ? reply->failed : "out of memory", false);
}

/* ---- new messages ---- */

static struct mqtt_capture_lane *get_or_create_capture_pipeline(struct client *c, uint32_t key)
{
    struct mqtt_captures *all = &mqtt_of(c)->captures;
    struct mqtt_capture_lane *l = all->lanes;
    while (l != NULL && l->key != key)
        l = l->next;
    if (l != NULL)
        return l;
    l = must_malloc(sizeof *l);
    *l = (struct mqtt_capture_lane){
        .pipe = mqtt_make_pipeline(mqtt_of(c)->account, c->conn.loop, &all->publisher),
        .next = all->lanes,
        .client = c,
        .key = key,
        .numbered = (uint32_t)all->count};
    if (mqtt_pipeline_pause(&l->pipe, TICK, on_tick))
        return all->lanes = l;
    free(l);
    return NULL;
}

/* Returns false on allocation failure or after the loop has stopped. */
static bool publish_and_await_stream_puback(struct origin *from, struct message *m, struct mqtt_ack *a,
                                            struct mqtt_live_copy how, struct mqtt_captor captor)
{
    struct mqtt_captures *all = &mqtt_of(a->client)->captures;
    struct capture *x = must_malloc(sizeof *x);
    struct mqtt_message *copy = mqtt_message_new(m->subject, m->hdr, m->data, 0);
    struct mqtt_capture_lane *l =
        copy == NULL ? NULL : get_or_create_capture_pipeline(a->client, captor.stream);
    if (l == NULL) {
        mqtt_message_drop(copy);
        free(x);
        return false;
    }
    all->count++;
    *x = (struct capture){
        .piped = mqtt_make_pipeline_entry(copy, ++l->numbered, sizeof *x), .lane = l, .ack = a, .id = how.id};
    if (x->id == 0 && captor.is_clustered)
        x->id = all->publisher + all->count;
    QUEUE_APPEND(&l->pipe, &x->piped, next);
    all->bytes += x->piped.size;
    mqtt_ack_wait(a);
    begin_wait_for_first_stream_reply(a, captor.stream);
    return send_attempt(x,
                        how.is_repeat      ? MQTT_ATTEMPT_REPEAT
                        : m->reply.len > 0 ? MQTT_ATTEMPT_REQUEST
                                           : MQTT_ATTEMPT_FIRST,
                        from, m, captor.is_certain);
}

/* ---- confirmed_subjects ---- */

static void on_puback_for_confirmed_subjects(void *ctx, const struct mqtt_reply *reply)
{
    SCOPED_RESPONSE answer;
    if (!is_stored(reply, &answer))
        report_failure(ctx, &answer);
    end_wait_for_first_stream_reply(ctx, false);
    mqtt_ack_settle(ctx);
}

static bool is_listed(const struct mqtt_settings *settings, slice subject)
{
    bool found = false;
    for (size_t i = 0; !found && i < settings->confirmed_count; i++)
        found = codec_subject_matches(settings->confirmed[i], subject);
    return found;
}

/* Publishes on a subject in the option confirmed_subjects. An ordinary reply subject requests the PubAck, as
 * it can cross domains and accounts. There is no retry, because subscribers would get a duplicate. */
static bool publish_with_puback_reply_subject(const struct mqtt_publisher *s, struct message *m,
                                              struct mqtt_ack *a)
{
    char room[MQTT_REPLY_MAX];
    const int64_t most = s->account->host->api_timeout;
    const struct mqtt_request q = {
        .kind = "CP", .timeout = most < MQTT_SHORT_RETRY_TIMEOUT ? most : MQTT_SHORT_RETRY_TIMEOUT};
    m->reply = mqtt_expect_reply(s->account, s->loop, &q, on_puback_for_confirmed_subjects, a, room);
    if (m->reply.len == 0)
        return false;
    mqtt_ack_wait(a);
    begin_wait_for_first_stream_reply(a, 0);
    mqtt_deliver_live(s->account, s->loop, s->from, m);
    m->reply = SLICE_EMPTY;
    return true;
}

bool mqtt_publish_and_await_puback(const struct mqtt_publisher *s, struct message *m, struct mqtt_ack *a,
                                   struct mqtt_live_copy how)
{
    const struct mqtt_settings settings = mqtt_settings_now(s->account->host);
    const struct mqtt_captor captor = find_capturing_stream(s->account, &settings, m->subject);
    if ((captor.stream == 0 || !captor.is_certain) && is_listed(&settings, m->subject))
        return publish_with_puback_reply_subject(s, m, a);
    if (captor.stream != 0)
        return publish_and_await_stream_puback(s->from, m, a, how, captor);
    if (!how.is_repeat)
        mqtt_deliver_live(s->account, s->loop, s->from, m);
    return true;
}
