/* The life of an MQTT session: its claim (the exclusive use of its client id on this server), its
 * asynchronous steps, the saves of its record, and its close. */
#include "mqtt/session/crossing.h"
#include "base/must.h"
#include "mqtt/session/session.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>

/* ---- lifetime ---- */

struct mqtt_session *mqtt_session_new(struct mqtt_account *a, struct net_loop *l, struct client *c, slice id)
{
    struct mqtt_session *s = must_calloc(1, sizeof *s + id.len + 1);
    atomic_init(&s->refs, 1);
    s->account = a;
    s->loop = l;
    s->client = c;
    s->owned_at = l->now;
    s->filters.seed = s->queue.by_id.seed = s->queue.by_source.seed = a->host->seed;
    memcpy(s->id, slice_ptr(id), id.len);
    mqtt_hash(id, s->hash);
    if (c != NULL)
        net_conn_hold(&c->conn);
    else
        atomic_fetch_add(&a->reaping, 1);
    atomic_fetch_add(&a->host->open_sessions, 1);
    return s;
}

struct mqtt_session *mqtt_session_ref(struct mqtt_session *s)
{
    atomic_fetch_add_explicit(&s->refs, 1, memory_order_relaxed);
    return s;
}

void mqtt_session_drop(struct mqtt_session *s)
{
    if (atomic_fetch_sub_explicit(&s->refs, 1, memory_order_acq_rel) == 1)
        free(s);
}

void mqtt_session_unload(struct mqtt_session *s)
{
    mqtt_queue_clear(s);
    mqtt_filters_clear(s, false);
    s->lifecycle = (struct mqtt_lifecycle){.clean = false};
    mqtt_will_free(s->will);
    s->will = NULL;
    free(s->rules);
    s->rules = NULL;
    s->rule_parts = (struct mqtt_rule_parts){.count = 0};
    buf_free(&s->interrupted);
    s->seq = 0;
    s->present = s->adopted = s->uncertain = s->abandoned = false;
}

static void on_claim_released(void *ctx)
{
    mqtt_session_settle(ctx);
}

enum mqtt_claim mqtt_session_claim(struct mqtt_session *s, bool evict)
{
    struct mqtt_account *a = s->account;
    pthread_mutex_lock(&a->lock);
    const struct mqtt_session *open = table_get(&a->sessions, slice_str(s->hash));
    bool other_id = open != NULL && strcmp(open->id, s->id) != 0;
    s->claimed = open == NULL;
    if (s->claimed)
        table_put(&a->sessions, &s->link, slice_str(s->hash));
    pthread_mutex_unlock(&a->lock);
    if (s->claimed || other_id)
        return s->claimed ? MQTT_CLAIMED : MQTT_CLAIM_OTHER_ID;
    s->waiter = (struct mqtt_waiter){.loop = s->loop, .fn = on_claim_released, .ctx = s};
    if (evict && mqtt_signal(a, slice_str(s->hash), MQTT_SIGNAL_TAKEOVER, 0, &s->waiter))
        mqtt_session_hold(s);
    return MQTT_CLAIM_BUSY;
}

static void release_claim(struct mqtt_session *s)
{
    pthread_mutex_lock(&s->account->lock);
    table_drop(&s->account->sessions, &s->link);
    struct mqtt_waiter *w = s->waiters;
    s->waiters = NULL;
    pthread_mutex_unlock(&s->account->lock);
    for (struct mqtt_waiter *next; w != NULL; w = next) {
        next = w->next;
        mqtt_wake(w);
    }
}

void mqtt_session_finish(struct mqtt_session *s)
{
    assert(s->awaited == 0 && s->writer == NULL && !s->finished);
    s->finished = s->closed = true;
    net_disarm(s->loop, &s->timer);
    mqtt_crossing_end(s);
    mqtt_session_unload(s);
    mqtt_batch_free(s);
    if (s->claimed)
        release_claim(s);
    if (s->client != NULL)
        net_conn_unhold(&s->client->conn);
    else
        atomic_fetch_sub(&s->account->reaping, 1);
    s->client = NULL;
    atomic_fetch_sub(&s->account->host->open_sessions, 1);
    mqtt_session_drop(s);
}

/* ---- steps ---- */

static void run_steps_and_queue(struct net_task *task, struct net_loop *)
{
    struct mqtt_session *s = CONTAINER_OF(task, struct mqtt_session, task);
    /* Steps that await nothing follow each other at once, so that a stopping loop can finish the session. */
    while (s->awaited == 0 && s->next != NULL && s->timer.slot == 0) {
        mqtt_step *step = s->next;
        s->next = NULL;
        step(s);
    }
    s->scheduled = false;
    if (s->active && !s->closed)
        mqtt_queue_pump(s);
    mqtt_session_drop(s);
}

void mqtt_session_wake(struct mqtt_session *s)
{
    if (s->scheduled)
        return;
    s->scheduled = true;
    s->task.fn = run_steps_and_queue;
    net_soon(s->loop, &mqtt_session_ref(s)->task);
}

static void schedule_step(struct mqtt_session *s, mqtt_step *step)
{
    s->next = step;
    mqtt_session_wake(s);
}

void mqtt_session_then(struct mqtt_session *s, mqtt_step *step)
{
    if (!s->closed)
        schedule_step(s, step);
}

static void on_timer(void *ctx)
{
    mqtt_session_wake(ctx);
}

void mqtt_session_after(struct mqtt_session *s, int64_t delay, mqtt_step *step)
{
    if (s->closed)
        return;
    s->next = step;
    net_arm(s->loop, &s->timer, s->loop->now + delay, on_timer, s);
}

void mqtt_session_hold(struct mqtt_session *s)
{
    s->awaited++;
}

void mqtt_session_settle(struct mqtt_session *s)
{
    assert(s->awaited > 0);
    s->awaited--;
    mqtt_session_wake(s);
}

struct request {
    struct mqtt_session *session;
    mqtt_session_reply_fn *fn;
    void *ctx;
};

static void finish_request(const struct request *r, const struct mqtt_reply *reply)
{
    SCOPED_RESPONSE answer;
    mqtt_parse_response(reply, &answer);
    if (!answer.has_error && r->session->client != NULL && r->session->account->host->ending)
        r->session->account->host->has_progressed = true;
    r->fn(r->session, r->ctx, &answer);
    mqtt_session_settle(r->session);
}

static void on_reply(void *ctx, const struct mqtt_reply *reply)
{
    finish_request(ctx, reply);
    free(ctx);
}

void mqtt_session_request(struct mqtt_session *s, const struct mqtt_request *q, mqtt_session_reply_fn *fn,
                          void *ctx)
{
    const struct request wanted = {.session = s, .fn = fn, .ctx = ctx};
    struct request *r = q->subject.len == 0 ? NULL : must_malloc(sizeof *r);
    struct mqtt_request timed = *q;
    if (timed.retry_timeout == 0 && !s->active)
        timed.retry_timeout = MQTT_LOGIN_RETRY_TIMEOUT;
    mqtt_session_hold(s);
    if (r != NULL) {
        *r = wanted;
        if (mqtt_send_request(s->account, s->loop, &timed, on_reply, r))
            return;
    }
    free(r);
    finish_request(&wanted, &(struct mqtt_reply){.failed = mqtt_request_failure_reason(s->loop)});
}

/* ---- the record ---- */

slice mqtt_record_subject(const struct mqtt_account *a, const char *last, char out[MQTT_RECORD_SUBJECT])
{
    snprintf(out, MQTT_RECORD_SUBJECT, "$MQTT.sess.%s%s", a->token, last);
    return slice_str(out);
}

bool mqtt_request_next_record(struct mqtt_account *a, struct net_loop *l, uint64_t after, mqtt_reply_fn *fn,
                              void *ctx)
{
    char subject[MQTT_RECORD_SUBJECT], room[MQTT_RECORD_GET];
    struct codec_out body = codec_out_on(room, sizeof room);
    struct codec_json_writer w = codec_json_writer_on(&body);
    codec_json_object(&w);
    codec_json_put_uint(&w, "seq", after + 1);
    codec_json_put_string(&w, "next_by_subj", mqtt_record_subject(a, "*", subject));
    codec_json_object_end(&w);
    const struct mqtt_request q = {.kind = "ML",
                                   .subject = SLICE_LIT("$JS.API.STREAM.MSG.GET.$MQTT_sess"),
                                   .body = codec_out_slice(&body)};
    return mqtt_send_request(a, l, &q, fn, ctx);
}

struct mqtt_request mqtt_record_get(const struct mqtt_account *a, const char *hash,
                                    char room[MQTT_RECORD_GET])
{
    char subject[MQTT_RECORD_SUBJECT];
    struct codec_out body = codec_out_on(room, MQTT_RECORD_GET);
    return (struct mqtt_request){.kind = "ML",
                                 .subject = SLICE_LIT("$JS.API.STREAM.MSG.GET.$MQTT_sess"),
                                 .body = mqtt_last_msg_body(mqtt_record_subject(a, hash, subject), &body)};
}

struct mqtt_request mqtt_make_former_record_request(const char *hash, bool has_domain,
                                                    char room[MQTT_RECORD_GET])
{
    snprintf(room, MQTT_RECORD_GET, "{\"last_by_subj\":\"$MQTT.sess.%s%s\"}", has_domain ? "*." : "", hash);
    return (struct mqtt_request){
        .kind = "ML", .subject = SLICE_LIT("$JS.API.STREAM.MSG.GET.$MQTT_sess"), .body = slice_str(room)};
}

void mqtt_session_load(struct mqtt_session *s, mqtt_session_reply_fn *fn, void *ctx)
{
    char room[MQTT_RECORD_GET];
    const struct mqtt_request q = mqtt_record_get(s->account, s->hash, room);
    mqtt_session_request(s, &q, fn, ctx);
}

/* This session holds the claim, so any write of the record by this server is the session's own. */
enum mqtt_outcome mqtt_session_ownership(const struct mqtt_session *s, struct mqtt_js_response *answer)
{
    struct mqtt_lifecycle now = {.clean = false};
    free(mqtt_record_lifecycle(answer, &now));
    if (answer->has_error)
        return answer->outcome == MQTT_ABSENT ? MQTT_CONFLICT : MQTT_TRANSIENT;
    return strcmp(now.origin, s->account->host->node) == 0 ? MQTT_DONE : MQTT_CONFLICT;
}

static void on_save_failed(struct mqtt_session *s, const struct mqtt_js_response *answer, bool required)
{
    char id[MQTT_FAULT_MAX], why[MQTT_ERROR_MAX];
    bool conflict = answer->outcome == MQTT_CONFLICT;
    if (!required && !conflict)
        return;
    s->abandoned = true;
    s->store_is_full = answer->outcome == MQTT_FULL;
    if (s->client == NULL || (conflict && !s->bound && s->tries > 0))
        /* The caller (the reaper, or a login) retries after this conflict, so the connection stays open. */
        return;
    mqtt_quoted(id, "", slice_str(s->id));
    mqtt_error_text(&answer->error, why);
    if (s->closed)
        client_log(s->client, conflict ? LOG_DBG : LOG_WRN, "unable to persist session %s: %s", id, why);
    uint8_t reason = conflict ? MQTT_TAKEN_OVER : s->store_is_full ? MQTT_QUOTA : MQTT_BUSY;
    if (!s->closed && !s->active && mqtt_is_v5(s->client))
        mqtt_send_connack(s->client, false, conflict ? MQTT_BUSY : reason);
    mqtt_fail_for(s->client, reason, "%sunable to persist session %s (seq=%llu): %s",
                  s->active ? "" : "unable to connect: ", id, (unsigned long long)s->seq, why);
}

static void end_save(struct mqtt_session *s, void *required, struct mqtt_js_response *answer)
{
    s->saving = false;
    if (mqtt_response_has(answer, answer->seq > 0)) {
        s->seq = answer->seq;
        s->saved = s->saving_changes;
        s->saved_at = s->loop->now;
        s->bound = true;
        mqtt_session_check_takeover(s);
    } else {
        on_save_failed(s, answer, required != NULL);
    }
    if (s->save_again)
        mqtt_session_save(s, false);
}

static void on_conflicting_record(struct mqtt_session *s, void *required, struct mqtt_js_response *answer)
{
    struct mqtt_js_response result = MQTT_FAILURE("the session was taken over");
    result.outcome = MQTT_CONFLICT;
    if (answer->has_message && hash_bytes(answer->message.data, s->account->host->seed) == s->saving_hash)
        result = (struct mqtt_js_response){.seq = answer->message.seq};
    end_save(s, required, answer->has_error && answer->outcome != MQTT_ABSENT ? answer : &result);
}

/* A repeated save conflicts with its own first attempt if only the reply to that was lost. */
static void on_saved(struct mqtt_session *s, void *required, struct mqtt_js_response *answer)
{
    if (answer->outcome == MQTT_CONFLICT && answer->repeated)
        mqtt_session_load(s, on_conflicting_record, required);
    else
        end_save(s, required, answer);
}

void mqtt_session_save(struct mqtt_session *s, bool required)
{
    char subject[MQTT_RECORD_SUBJECT], hdr[96] = "";
    s->save_required = s->save_required || required;
    s->save_again = s->saving || s->deletions > 0;
    if (s->save_again || s->abandoned)
        return;
    required = s->save_required;
    s->saving = true;
    s->save_required = false;
    s->saving_changes = s->changes;
    if (s->seq != 0 || !s->account->host->alone)
        snprintf(hdr, sizeof hdr, "NATS/1.0\r\nNats-Expected-Last-Subject-Sequence:%llu\r\n\r\n",
                 (unsigned long long)s->seq);
    SCOPED_OUT body = {.grow = array_grow_out};
    struct mqtt_request q = {.kind = "SP", .hash = slice_str(s->hash), .hdr = slice_str(hdr)};
    /* An unwatched save does not make the reapers of other servers watch the record. An open session needs no
     * new watch, because the save at login has already shown them that this server has it. */
    q.unwatched = (s->active && !s->closed) ||
                  (!s->lifecycle.clean && mqtt_session_expiry(s) == 0 && !s->lifecycle.has_will);
    if (mqtt_record_write(s, &body)) { /* a request without a subject fails */
        q.subject = mqtt_record_subject(s->account, s->hash, subject);
        q.body = codec_out_slice(&body);
        s->saving_hash = hash_bytes(q.body, s->account->host->seed);
    }
    mqtt_session_request(s, &q, on_saved, required ? s : NULL);
    mqtt_save_read_permissions(s);
}

/* ---- the end ---- */

static void on_removed(struct mqtt_session *s, void *, struct mqtt_js_response *answer)
{
    if (answer->has_error && answer->outcome != MQTT_ABSENT && !mqtt_stream_is_gone(s->account, answer))
        s->abandoned = true;
}

/* Purges the session's staged messages: those of QoS 2 that the client has published but not yet released
 * with PUBREL. */
static void purge_staged(struct mqtt_session *s)
{
    SCOPED_OUT filter = MUST_OUT, body = MUST_OUT;
    struct codec_json_writer w = codec_json_writer_on(&body);
    struct mqtt_request q = {.kind = "SG", .subject = SLICE_LIT("$JS.API.STREAM.PURGE.$MQTT_qos2in")};
    mqtt_put_stage_prefix(s, &filter);
    codec_out_byte(&filter, '*');
    codec_json_object(&w);
    codec_json_put_string(&w, "filter", codec_out_slice(&filter));
    codec_json_object_end(&w);
    q.body = codec_out_slice(&body);
    mqtt_session_request(s, &q, on_removed, NULL);
}

void mqtt_session_empty(struct mqtt_session *s)
{
    mqtt_queue_clear(s);
    mqtt_filters_clear(s, true);
    if (s->has_staged)
        purge_staged(s);
    buf_free(&s->interrupted);
    s->rule_parts = (struct mqtt_rule_parts){.count = 0};
    s->has_staged = s->adopted = s->uncertain = false;
}

static void end_close(struct mqtt_session *s)
{
    s->account->host->events->session_ended(s);
    mqtt_session_finish(s);
}

/* Deletes the record of a clean session, or saves a changed record. This step runs after all writes have
 * ended, so that a will is not removed from the record before it is stored. */
static void save_or_delete_record(struct mqtt_session *s)
{
    char body[MQTT_NAME];
    bool owned = s->bound && !s->abandoned;
    if (owned && s->lifecycle.clean) {
        const struct mqtt_request q = {.kind = "MD",
                                       .subject = SLICE_LIT("$JS.API.STREAM.MSG.DELETE.$MQTT_sess"),
                                       .body = mqtt_delete_body(s->seq, body)};
        mqtt_session_request(s, &q, on_removed, NULL);
    } else if (owned && (s->client != NULL
                             ? s->changes != s->saved || mqtt_session_expiry(s) > 0 || s->lifecycle.has_will
                             : s->lifecycle.has_will && s->will == NULL)) {
        mqtt_session_save(s, true);
    }
    schedule_step(s, end_close);
}

static void begin_close(struct mqtt_session *s)
{
    mqtt_queue_close(s);
    if (s->bound && !s->abandoned && s->lifecycle.clean)
        mqtt_session_empty(s);
    else if (s->lifecycle.left == 0)
        s->lifecycle.left = mqtt_wall_ns(s->account->host);
    mqtt_writes_await(s);
    schedule_step(s, save_or_delete_record);
}

void mqtt_session_close(struct mqtt_session *s)
{
    s->closed = true;
    net_disarm(s->loop, &s->timer);
    mqtt_each_feed(s, mqtt_feed_mute);
    mqtt_reader_end_lowered(s);
    schedule_step(s, begin_close);
}

#define STAGE_ID_MAX 2048

/* A client id that cannot be one token of a subject is replaced by "$hash" and its hash. No plain id has two
 * tokens, so the two forms cannot collide. */
void mqtt_put_stage_prefix(const struct mqtt_session *s, struct codec_out *out)
{
    bool plain = s->id[strcspn(s->id, " \t\r\n\f.*>")] == '\0' && strlen(s->id) <= STAGE_ID_MAX;
    codec_out_put(out, plain ? SLICE_LIT("$MQTT.qos2.in.") : SLICE_LIT("$MQTT.qos2.in.$hash."));
    codec_out_put(out, slice_str(plain ? s->id : s->hash));
    codec_out_byte(out, '.');
}

void mqtt_put_qos2_domain_header(const struct mqtt_account *a, struct codec_out *out)
{
    uint8_t hash[MQTT_HASH];
    put_u64(hash, atomic_load(&a->store_domain));
    if (hash[0] == 0)
        return;
    codec_out_put(out, SLICE_LIT("Nmqtt-Domain:"));
    codec_out_put(out, slice_make(hash, sizeof hash));
    codec_out_put(out, SLICE_LIT("\r\n"));
}

/* ---- interrupted releases ---- */

/* Returns the offset of the release with this packet id, or the size of the array. */
static size_t find_interrupted_release(const struct mqtt_session *s, uint16_t packet_id,
                                       struct mqtt_interrupted *found)
{
    size_t at = 0;
    for (; at < s->interrupted.len; at += sizeof *found) {
        memcpy(found, s->interrupted.ptr + at, sizeof *found);
        if (found->packet_id == packet_id)
            break;
    }
    return at;
}

uint32_t mqtt_get_interrupted_msg_id_hash(const struct mqtt_session *s, uint16_t packet_id)
{
    struct mqtt_interrupted r = {.mark = 0};
    return find_interrupted_release(s, packet_id, &r) < s->interrupted.len ? r.mark : 0;
}

/* A disconnect interrupts at most MQTT_ACK_WINDOW releases, so beyond that number the oldest record is
 * dropped. */
void mqtt_save_interrupted_pubrel_id(struct mqtt_session *s, uint16_t packet_id, uint32_t mark)
{
    struct byte_buf *all = &s->interrupted;
    struct mqtt_interrupted r = {.mark = 0};
    size_t at = find_interrupted_release(s, packet_id, &r);
    if (mark == (at < all->len ? r.mark : 0))
        return;
    if (at == all->len && all->len > MQTT_ACK_WINDOW * sizeof r)
        at = 0;
    if (at < all->len) {
        all->len -= sizeof r;
        memmove(all->ptr + at, all->ptr + at + sizeof r, all->len - at);
    }
    if (mark != 0)
        buf_bytes(all, &(struct mqtt_interrupted){packet_id, mark}, sizeof r);
    s->changes++;
}
