/* CONNECT, and which session it leads to. */
#include "mqtt/job.h"

#include <stdio.h>
#include <stdlib.h>

#define SECOND       INT64_C(1000000000)
#define BUSY_WAIT    (SECOND / 10)
#define BUSY_TRIES   10
#define FLAPPER_HOLD SECOND

#define RETAINED_WAIT  (SECOND / 100)
#define RETAINED_TRIES 100

#define ERR_NO_MESSAGE 10037

/* ---- the packet ---- */

static void refuse_now(struct client *c, enum mqtt_reason reason, const char *why)
{
    mqtt_send_connack(c, false, (uint8_t)reason);
    mqtt_fail(c, "%s", why);
}

static bool is_client_id(slice id)
{
    for (size_t i = 0; i < id.len; i++) {
        if (strchr(" \t\r\n\f.*>", id.ptr[i]) != NULL)
            return false;
    }
    return true;
}

/* false: it was refused. */
static bool take_will(struct client *c, const struct codec_mqtt_connect *p)
{
    struct mqtt *m = mqtt_of(c);
    if (!p->has_will)
        return true;
    if (p->will_qos == 2 && mqtt_settings_now(m->host).reject_qos2_publish) {
        refuse_now(c, MQTT_QOS, "server does not accept QoS2 for Will messages");
        return false;
    }
    m->will = mqtt_will_new(c, p);
    if (m->will != NULL && m->will->lost) {
        mqtt_free_will(c);
        return true;
    }
    if (m->will == NULL || m->will->subject.len == 0) {
        if (m->will != NULL && mqtt_is_v5(c))
            mqtt_send_connack(c, false, MQTT_BAD_TOPIC);
        mqtt_fail(c, m->will == NULL ? "out of memory" : "character not supported for MQTT topics");
        mqtt_free_will(c);
        return false;
    }
    return true;
}

/* What MQTT 5 says of the session and of the client's limits. */
static void take_properties(struct mqtt *m, const struct codec_mqtt_connect *p)
{
    struct codec_mqtt_property q;
    m->ends = p->clean_start;
    if (p->level < 5)
        return;
    uint32_t expiry = mqtt_property_find(p->properties, CODEC_MQTT_SESSION_EXPIRY, &q) ? q.number : 0;
    m->ends = expiry == 0;
    m->expiry = mqtt_expiry(expiry);
    if (mqtt_property_find(p->properties, CODEC_MQTT_RECEIVE_MAXIMUM, &q))
        m->receive_max = q.number;
    if (mqtt_property_find(p->properties, CODEC_MQTT_MAXIMUM_PACKET, &q))
        m->max_packet = q.number;
    if (mqtt_property_find(p->properties, CODEC_MQTT_TOPIC_ALIAS_MAXIMUM, &q))
        m->alias_max = q.number;
}

void mqtt_on_connect(struct client *c, const struct codec_mqtt_connect *p)
{
    struct mqtt *m = mqtt_of(c);
    char token[MQTT_TOKEN + 1], text[MQTT_FAULT_MAX];
    slice id = p->client_id;
    m->clean = p->clean_start;
    take_properties(m, p);
    m->keep_alive = p->keep_alive * (SECOND + SECOND / 2) / SECOND * SECOND;
    if (id.len == 0 && !p->clean_start && p->level < 5) {
        refuse_now(c, MQTT_BAD_CLIENT_ID, "when client ID is empty, clean session flag must be set to 1");
        return;
    }
    if (!is_client_id(id)) {
        mqtt_quoted(text, "invalid character in client ID ", id);
        refuse_now(c, MQTT_BAD_CLIENT_ID, text);
        return;
    }
    if (id.len == 0) {
        m->named = true;
        mqtt_token(m->host, token);
        id = slice_str(token);
    }
    if (!take_will(c, p))
        return;
    if (p->has_user && p->user_name.len == 0) {
        refuse_now(c, MQTT_BAD_USER, "empty user name not allowed");
        return;
    }
    struct codec_connect said;
    codec_connect_defaults(&said);
    said.verbose = said.pedantic = false;
    said.headers = true;
    said.name = id;
    said.user = p->user_name;
    said.pass = said.auth_token = said.jwt = p->password; /* which of them it is the server's mode decides */
    if (!mqtt_ask_proof(c, p, &said))
        client_login(c, &said);
}

/* ---- the session ---- */

/* Take it from another connection, on the loop of that one. */
struct takeover {
    struct net_task task;
    struct mqtt_session *session;
    struct mqtt_job *job;
    struct net_loop *from;
    bool over; /* who comes begins anew: the session ends */
};

static void run_taken(struct net_task *task, struct net_loop *l)
{
    struct takeover *t = (struct takeover *)(void *)task;
    struct mqtt_job *j = t->job;
    (void)l;
    free(t);
    mqtt_job_go_on(j);
}

static void run_takeover(struct net_task *task, struct net_loop *l)
{
    struct takeover *t = (struct takeover *)(void *)task;
    struct mqtt_session *s = t->session;
    pthread_mutex_lock(&s->lock);
    struct client *c = s->loop == l ? s->owner : NULL; /* it may have gone by itself */
    pthread_mutex_unlock(&s->lock);
    if (c != NULL) {
        struct mqtt *m = mqtt_of(c);
        char quoted[MQTT_FAULT_MAX];
        mqtt_quoted(quoted, "", slice_str(s->id));
        log_wrn(c->host->log, "Replacing old client \"%s\" since both have the same client ID %s", c->label,
                quoted);
        if (!mqtt_is_v5(c) || (m->will != NULL && m->will->delay > 0 && !t->over))
            mqtt_free_will(c);
        s->replaced = l->now;
        m->replaced = true;
        client_close(c, CLOSE_DUPLICATE_CLIENT_ID);
    }
    t->task.fn = run_taken;
    net_post(t->from, &t->task);
}

/* To be followed by JOB_WAIT. false: there is nobody to take it from. */
static bool take_over(struct mqtt_job *j)
{
    struct mqtt_session *s = j->session;
    pthread_mutex_lock(&s->lock);
    struct net_loop *owner = s->owner == NULL ? NULL : s->loop;
    pthread_mutex_unlock(&s->lock);
    struct takeover *t = owner == NULL ? NULL : malloc(sizeof *t);
    if (t == NULL)
        return false;
    *t = (struct takeover){.task = {.fn = run_takeover},
                           .session = s,
                           .job = j,
                           .from = j->client->conn.loop,
                           .over = mqtt_of(j->client)->clean};
    net_post(owner, &t->task);
    return true;
}

static void ask_record(struct mqtt_job *j)
{
    char subject[2 * MQTT_NAME];
    struct codec_out body = {.grow = delivery_text_grow};
    const struct mqtt_account *a = mqtt_of(j->client)->account;
    int n = snprintf(subject, sizeof subject, "$MQTT.sess.%s%s", a->token, j->session->hash);
    const struct mqtt_question q = {.kind = "ML",
                                    .subject = SLICE_LIT("$JS.API.STREAM.MSG.GET.$MQTT_sess"),
                                    .body = mqtt_last_on(slice_make(subject, (size_t)n), &body)};
    mqtt_job_ask(j, &q);
    free(body.ptr);
}

/* NULL: the session is what its record says, or new. "": there was no answer that can be used. */
static const char *take_record(struct mqtt_job *j)
{
    if (!j->ok && j->answer.error.err_code == ERR_NO_MESSAGE)
        return NULL;
    if (!j->ok || !j->answer.has_message)
        return "";
    const char *wrong = mqtt_session_read(j->session, j->answer.message.data);
    if (wrong != NULL) {
        mqtt_session_reset(j->session, &j->client->conn.loop->reader);
        return wrong;
    }
    j->session->left = mqtt_of(j->client)->host->start; /* its time goes on from there */
    j->session->seq = j->answer.message.seq;
    j->present = true;
    return NULL;
}

static void delete_record(struct mqtt_session *s, struct net_loop *l)
{
    char body[64];
    if (s->seq == 0)
        return;
    int n = snprintf(body, sizeof body, "{\"seq\":%llu,\"no_erase\":true}", (unsigned long long)s->seq);
    mqtt_tell(s->account, l, SLICE_LIT("$JS.API.STREAM.MSG.DELETE.$MQTT_sess"), SLICE_EMPTY,
              slice_make(body, (size_t)n));
}

/* Requests of one loop are served in their order. */
void mqtt_session_clear(struct mqtt_session *s, struct net_loop *l)
{
    for (struct mqtt_feed *f = s->feeds; f != NULL; f = f->next)
        mqtt_feed_delete(f, l);
    delete_record(s, l);
    mqtt_session_reset(s, &l->reader);
}

static void bind_session(struct mqtt_job *j)
{
    struct client *c = j->client;
    struct mqtt *m = mqtt_of(c);
    struct mqtt_session *s = j->session;
    s->clean = m->ends;
    s->expiry = m->expiry;
    s->left = 0;
    s->loaded = true;
    pthread_mutex_lock(&s->lock);
    s->owner = c;
    s->loop = c->conn.loop;
    s->connection++;
    s->max_pending = m->receive_max > 0 ? m->receive_max : UINT32_MAX;
    pthread_mutex_unlock(&s->lock);
    m->session = mqtt_session_ref(s);
}

/* MQTT 5 gets at once what it has not acknowledged; 3.1.1 when its time has come, as with the Go server. */
static void ask_again(struct client *c, struct mqtt_session *s)
{
    struct codec_out acks = {.grow = delivery_text_grow}; /* each with its NUL */
    pthread_mutex_lock(&s->lock);
    for (uint32_t i = 0; s->pending != NULL && i <= s->pending_mask; i++) {
        if (s->pending[i] != NULL && s->pending[i]->ack[0] != '\0')
            codec_out_put(&acks, slice_make(s->pending[i]->ack, strlen(s->pending[i]->ack) + 1));
    }
    pthread_mutex_unlock(&s->lock);
    for (size_t at = 0; codec_out_ok(&acks) && at < acks.len;) {
        slice ack = slice_str((const char *)acks.ptr + at);
        mqtt_tell(s->account, c->conn.loop, ack, SLICE_EMPTY, SLICE_LIT("-NAK"));
        at += ack.len + 1;
    }
    free(acks.ptr);
}

/* The filters of a session that goes on. What is not allowed any more is logged and stays in the record. */
static void restore(struct mqtt_job *j)
{
    for (struct mqtt_filter *f = j->session->filters; f != NULL; f = f->next)
        mqtt_listen(j->client, slice_make(f->subject, f->len), f->qos, f->options);
    for (struct mqtt_feed *f = j->session->feeds; f != NULL; f = f->next) {
        mqtt_feed_follow(j->session, f);
        mqtt_feed_listen(f, j->client);
    }
    if (mqtt_is_v5(j->client))
        ask_again(j->client, j->session);
}

static void greet(struct mqtt_job *j)
{
    mqtt_send_connack(j->client, j->present, 0);
    mqtt_of(j->client)->greeted = true;
    client_log(j->client, LOG_DBG, "Client connected");
}

static void give_up(struct mqtt_job *j, const char *why)
{
    if (!j->gone)
        mqtt_fail(j->client, "unable to connect: %s", why);
    mqtt_job_end(j);
}

/* Two client ids may have the same hash. */
static void refuse_record(struct mqtt_job *j, const char *why)
{
    char text[MQTT_FAULT_MAX + 2 * MQTT_ERROR_MAX], error[MQTT_ERROR_MAX], id[MQTT_FAULT_MAX];
    slice account = mqtt_of(j->client)->account->account->name;
    mqtt_quoted(id, "", slice_str(j->session->id));
    if (why[0] == '\0') {
        mqtt_has_part(&j->answer, j->answer.has_message);
        snprintf(text, sizeof text, "loading session record: %s", mqtt_error_text(&j->answer.error, error));
    } else if (strcmp(why, MQTT_OTHER_ID) == 0) {
        mqtt_send_connack(j->client, false, MQTT_BAD_CLIENT_ID);
        snprintf(text, sizeof text, "%s", why);
    } else {
        snprintf(text, sizeof text, "unmarshal of session record at sequence %llu: %s",
                 (unsigned long long)j->answer.message.seq, why);
    }
    size_t n = strlen(text);
    snprintf(text + n, sizeof text - n, " for account \"%.*s\", session %s", LOG_SLICE(account), id);
    give_up(j, text);
}

static void refuse_busy(struct mqtt_job *j)
{
    char id[MQTT_FAULT_MAX], text[MQTT_FAULT_MAX + 64];
    mqtt_quoted(id, "", client_said(j->client)->name);
    snprintf(text, sizeof text, "other session with client ID %s is in the process of connecting", id);
    give_up(j, text);
}

static bool flaps(const struct mqtt_job *j)
{
    int64_t replaced = j->session->replaced;
    return replaced != 0 && j->client->conn.loop->now - replaced <= FLAPPER_HOLD;
}

static bool has_expired(const struct mqtt_job *j)
{
    const struct mqtt_session *s = j->session;
    return s->left != 0 && s->expiry > 0 && j->client->conn.loop->now - s->left > s->expiry;
}

static bool enter(struct mqtt_job *j)
{
    struct mqtt_session *s = mqtt_session_of(mqtt_of(j->client)->account, client_said(j->client)->name);
    if (s != NULL && mqtt_session_enter(s)) {
        j->session = s;
        return true;
    }
    mqtt_session_drop(s);
    return false;
}

static void run_login(struct mqtt_job *j)
{
    struct mqtt *m = mqtt_of(j->client);
    const char *wrong;
    bool over;
    if (j->gone) {
        mqtt_job_end(j);
        return;
    }
    JOB_BEGIN(j)
    j->waiter.fn = mqtt_job_go_on;
    j->waiter.ctx = j;
    if (!mqtt_account_ready(m->account, j->client->conn.loop, &j->waiter))
        JOB_WAIT(j);
    if (m->account->state != MQTT_ACCOUNT_READY) {
        give_up(j, m->account->error);
        return;
    }
    while (mqtt_retained_wait(m->account) && ++j->tries < RETAINED_TRIES) {
        mqtt_job_sleep(j, RETAINED_WAIT); /* so that who subscribes gets all of them */
        JOB_WAIT(j);
    }
    j->tries = 0;
    while (!enter(j)) {
        if (++j->tries == BUSY_TRIES) {
            refuse_busy(j);
            return;
        }
        mqtt_job_sleep(j, BUSY_WAIT);
        JOB_WAIT(j);
    }
    if (flaps(j)) {
        mqtt_session_leave(j->session);
        mqtt_session_drop(j->session);
        j->session = NULL;
        mqtt_job_sleep(j, FLAPPER_HOLD);
        JOB_WAIT(j);
        client_log(j->client, LOG_ERR, "unable to connect: connection closed");
        client_close(j->client, CLOSE_DUPLICATE_CLIENT_ID);
        mqtt_job_end(j);
        return;
    }
    j->present = j->session->loaded;
    if (!j->session->loaded) {
        ask_record(j);
        JOB_WAIT(j);
        wrong = take_record(j);
        if (wrong != NULL) {
            refuse_record(j, wrong);
            return;
        }
    }
    if (take_over(j))
        JOB_WAIT(j);
    over = m->clean || j->session->clean || has_expired(j);
    mqtt_absence_end(j->session, over);
    if (j->present && over) {
        mqtt_session_clear(j->session, j->client->conn.loop);
        j->present = false;
    }
    bind_session(j);
    mqtt_job_save(j);
    JOB_WAIT(j);
    if (!mqtt_saved(j)) {
        mqtt_job_end(j);
        return;
    }
    greet(j);
    if (j->present)
        restore(j);
    mqtt_job_end(j);
    JOB_END
}

void mqtt_begin_session(struct client *c)
{
    struct mqtt *m = mqtt_of(c);
    m->account = mqtt_account_of(m->host, client_account(c), &c->conn.loop->reader);
    struct mqtt_job *j = m->account == NULL ? NULL : mqtt_job_new(c, run_login);
    if (j != NULL)
        run_login(j);
    else if (!c->conn.closing)
        mqtt_fail(c, "out of memory");
}

/* It closes: the session stays without a connection, or goes if it is a clean one. */
void mqtt_leave_session(struct client *c)
{
    struct mqtt *m = mqtt_of(c);
    struct mqtt_session *s = m->session;
    if (s == NULL)
        return;
    m->session = NULL;
    if (!m->replaced)
        s->replaced = 0; /* who comes now takes it from nobody */
    for (struct mqtt_feed *f = s->feeds; f != NULL; f = f->next)
        mqtt_feed_mute(f, c->conn.loop);
    s->left = c->conn.loop->now;
    mqtt_absence_begin(c, s, !s->clean && !m->replaced && s->listed);
    if (s->clean && !m->replaced) {
        if (mqtt_session_retire(s, !m->greeted)) /* else who comes clears it */
            mqtt_session_clear(s, c->conn.loop);
    } else if (!s->listed) { /* its record could not be written: who comes next reads it */
        mqtt_session_reset(s, &c->conn.loop->reader);
    }
    /* Whoever came meanwhile has found an owner, and waits for this loop. Now it may be another loop's. */
    pthread_mutex_lock(&s->lock);
    s->owner = NULL;
    pthread_mutex_unlock(&s->lock);
    mqtt_session_drop(s);
}
