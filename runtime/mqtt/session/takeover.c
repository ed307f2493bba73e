/* Takeover of a session by a new connection with the same client id, on this server or another.
 *
 * Between two midge servers the new one requests a handover, so that the old one saves the packet ids first.
 * If that times out, or one of the two is a Go server, the old server sees the ack of the new record and
 * closes. */
#include "mqtt/core/clock.h"
#include "base/must.h"
#include "mqtt/session/session.h"

#include <stdio.h>
#include <stdlib.h>

#define PREFIX "$MQTT.JSA."

/* ---- signals to an open session ---- */

struct signal {
    struct net_task task;
    struct mqtt_session *session; /* a reference */
    enum mqtt_signal kind;
    uint64_t seq;
};

/* Returns true if the client has closed the connection, which then ends by itself after its last messages and
 * its DISCONNECT. A rate limit or the store may be holding them back. */
static bool finish_input(struct client *c)
{
    struct mqtt *m = mqtt_of(c);
    if (principal_finish_input(&c->principal, &c->conn))
        return true;
    if (!m->greeted || !env_pipe_peer_closed(c->conn.pipe))
        return false;
    m->resends_elsewhere = !m->ends;
    if (c->principal.rate != NULL)
        rate_gate_grant_credit(c->principal.rate);
    return true;
}

static void evict(struct mqtt_session *s, bool remote)
{
    struct client *c = s->client;
    char id[MQTT_FAULT_MAX];
    s->is_wanted = true;
    if (c != NULL && !s->closed && !s->abandoned)
        mqtt_end_wait_for_stored(c);
    if (c == NULL || s->closed)
        return;
    if (!s->abandoned && !c->conn.closing && finish_input(c))
        return;
    mqtt_quoted(id, "", slice_str(s->id));
    if (remote)
        log_wrn(c->host->log,
                "%s - Closing because a remote connection has started with the same client ID: %s", c->label,
                id);
    else
        log_wrn(c->host->log, "Replacing old client \"%s\" since both have the same client ID %s", c->label,
                id);
    client_close(c, CLOSE_DUPLICATE_CLIENT_ID);
}

void mqtt_session_check_takeover(struct mqtt_session *s)
{
    if (!s->bound || s->remote_seq <= s->seq)
        return;
    s->abandoned = true;
    evict(s, true);
}

static void run_signal(struct net_task *task, struct net_loop *)
{
    struct signal *signal = CONTAINER_OF(task, struct signal, task);
    struct mqtt_session *s = signal->session;
    switch (signal->kind) {
    case MQTT_SIGNAL_LINK:
        if (s->reading.ticket != 0 && s->reading.link != signal->seq && s->reader != NULL &&
            s->reader->state == MQTT_FEED_READY)
            mqtt_reader_reopen(s);
        break;
    case MQTT_SIGNAL_TAKEOVER:
    case MQTT_SIGNAL_REMOTE_TAKEOVER:
        evict(s, signal->kind == MQTT_SIGNAL_REMOTE_TAKEOVER);
        break;
    case MQTT_SIGNAL_REMOTE_SAVE:
        s->remote_seq = signal->seq > s->remote_seq ? signal->seq : s->remote_seq;
        mqtt_session_check_takeover(s);
        break;
    case MQTT_SIGNAL_VERIFY:
        if (s->active && !s->closed && (s->lifecycle.clean || mqtt_session_expiry(s) > 0 || s->arms_will))
            mqtt_session_save(s, true);
        break;
    case MQTT_SIGNAL_WANTS:
        mqtt_filters_want(s);
        break;
    case MQTT_SIGNAL_SHUTDOWN:
        if (s->client != NULL && !s->closed)
            client_close(s->client, CLOSE_SHUTDOWN);
        break;
    }
    mqtt_session_drop(s);
    free(signal);
}

/* Posts a signal to the session's loop. The caller holds the account's lock. */
static void post_signal(struct mqtt_session *s, enum mqtt_signal kind, uint64_t seq)
{
    struct signal *signal = must_malloc(sizeof *signal);
    *signal =
        (struct signal){.task = {.fn = run_signal}, .session = mqtt_session_ref(s), .kind = kind, .seq = seq};
    net_post(s->loop, &signal->task);
}

bool mqtt_signal(struct mqtt_account *a, slice hash, enum mqtt_signal signal, uint64_t seq,
                 struct mqtt_waiter *w)
{
    pthread_mutex_lock(&a->lock);
    struct mqtt_session *s = table_get(&a->sessions, hash);
    bool posted = s != NULL;
    if (posted)
        post_signal(s, signal, seq);
    if (posted && w != NULL) { /* woken in the order of arrival, so that the newest connection wins */
        struct mqtt_waiter **end = &s->waiters;
        while (*end != NULL)
            end = &(*end)->next;
        w->next = NULL;
        *end = w;
    }
    pthread_mutex_unlock(&a->lock);
    return posted;
}

void mqtt_signal_all(struct mqtt_account *a, enum mqtt_signal signal, uint64_t seq)
{
    pthread_mutex_lock(&a->lock);
    for (struct mqtt_session *s = table_item_after(&a->sessions, NULL); s != NULL;
         s = table_item_after(&a->sessions, &s->link))
        post_signal(s, signal, seq);
    pthread_mutex_unlock(&a->lock);
}

/* ---- requests between servers: $MQTT.JSA.<node>.HO.<hash>, .PR.alive and .PR.verify ----
 *
 * `midge mqtt rm` sends .PR.open.<hash>, whose reply has `success` if this server does not have the session
 * open. stored_will.c describes .PR.will. */

static void on_handover(struct mqtt_session *s, void *, struct mqtt_js_response *answer)
{
    char why[MQTT_ERROR_MAX];
    s->handed_over = !answer->success;
    if (answer->has_error)
        client_log(s->client, LOG_DBG, "Taking the session without a handover: %s",
                   mqtt_error_text(&answer->error, why));
}

void mqtt_session_request_handover(struct mqtt_session *s)
{
    char subject[MQTT_NAME];
    snprintf(subject, sizeof subject, PREFIX "%s.HO.%s", s->lifecycle.origin, s->hash);
    const struct mqtt_request q = {.kind = "HR",
                                   .subject = slice_str(subject),
                                   .body = slice_str(s->account->token),
                                   .timeout = MQTT_HANDOVER_TIMEOUT};
    mqtt_session_request(s, &q, on_handover, NULL);
}

slice mqtt_probe_subject(const char *node, bool verify, char out[MQTT_NAME])
{
    snprintf(out, MQTT_NAME, PREFIX "%s.PR.%s", node, verify ? "verify" : "alive");
    return slice_str(out);
}

struct peer_reply {
    struct mqtt_waiter waiter;
    struct mqtt_account *account;
    slice body; /* the reply, a static text */
    char subject[];
};

static void send_reply(void *ctx)
{
    struct peer_reply *r = ctx;
    mqtt_publish_internal(r->account, r->waiter.loop, slice_str(r->subject), SLICE_EMPTY, r->body);
    free(r);
}

/* A request can arrive while another loop is opening the account, which may change the token. */
static bool is_our_token(struct mqtt_account *a, slice token)
{
    pthread_mutex_lock(&a->lock);
    bool same = slice_eq_str(token, a->token);
    pthread_mutex_unlock(&a->lock);
    return same;
}

bool mqtt_take_peer_request(struct mqtt_account *a, struct net_loop *l, const struct message *m)
{
    if (m->subject.len < sizeof PREFIX + MQTT_HASH + 3 || !slice_starts(m->reply, SLICE_LIT(PREFIX)))
        return false;
    slice request = slice_from(m->subject, sizeof PREFIX + MQTT_HASH);
    bool handover = slice_starts(request, SLICE_LIT("HO."));
    if (!handover && !slice_starts(request, SLICE_LIT("PR.")))
        return false;
    struct peer_reply *r = must_calloc(1, sizeof *r + m->reply.len + 1);
    r->waiter = (struct mqtt_waiter){.loop = l, .fn = send_reply, .ctx = r};
    r->account = a;
    r->body = slice_eq_str(request, "PR.will") ? mqtt_serve_will_login_check(a, m->data) : SLICE_LIT("{}");
    memcpy(r->subject, m->reply.ptr, m->reply.len);
    if (slice_eq_str(request, "PR.verify"))
        mqtt_signal_all(a, MQTT_SIGNAL_VERIFY, 0);
    if (!handover || !is_our_token(a, m->data) ||
        !mqtt_signal(a, slice_from(request, 3), MQTT_SIGNAL_REMOTE_TAKEOVER, 0, &r->waiter)) {
        /* The session was not open here, so the other server need not load the record again. */
        if (handover || (slice_starts(request, SLICE_LIT("PR.open.")) &&
                         !mqtt_signal(a, slice_from(request, 8), MQTT_SIGNAL_VERIFY, 0, NULL)))
            r->body = SLICE_LIT("{\"success\":true}");
        mqtt_wake(&r->waiter);
    }
    return true;
}

/* ---- the records that other servers store ---- */

static bool is_our_domain(const struct mqtt_account *a, slice domain)
{
    return slice_eq(domain,
                    a->has_domain ? slice_str(a->domain) : client_settings(a->host->clients)->info.domain);
}

/* [any loop] Handles the PubAck of a session record, on $MQTT.JSA.<node>.SP.<hash>.<token>. */
static enum delivery_verdict on_remote_record_ack(struct delivery_service *s, struct delivery *,
                                                  struct origin *, struct message *m)
{
    struct mqtt_account *a = CONTAINER_OF(s, struct mqtt_account, takeover);
    const struct mqtt_reply reply = {.data = m->data};
    slice node = slice_first(slice_from(m->subject, sizeof PREFIX - 1), MQTT_HASH);
    slice hash =
        slice_first(slice_from(m->subject, sizeof PREFIX - 1 + node.len + sizeof ".SP." - 1), MQTT_HASH);
    if (slice_eq_str(node, a->host->node) || hash.len < MQTT_HASH)
        return DELIVERY_YES;
    SCOPED_RESPONSE answer;
    if (mqtt_parse_response(&reply, &answer) && answer.seq > 0 && is_our_domain(a, answer.domain)) {
        mqtt_signal(a, hash, MQTT_SIGNAL_REMOTE_SAVE, answer.seq, NULL);
        a->host->events->record_saved_elsewhere(a->reaper, hash, !mqtt_reply_is_unwatched(m->subject));
    }
    return DELIVERY_YES;
}

bool mqtt_takeover_open(struct mqtt_account *a, struct epoch_reader *r)
{
    a->takeover.take = on_remote_record_ack;
    return mqtt_subscribe(a, r, SLICE_LIT(PREFIX "*.SP.*.*"), &a->takeover) != NULL;
}

bool mqtt_may_be_open_elsewhere(const struct mqtt_session *s)
{
    const struct mqtt_host *h = s->account->host;
    return !h->alone && s->lifecycle.created != 0 &&
           (s->lifecycle.left == 0 || s->lifecycle.clean ||
            (s->will != NULL && s->lifecycle.will_due == 0)) &&
           strcmp(s->lifecycle.origin, h->node) != 0;
}
