/* Handles CONNECT, and opens or takes over the client's session. */
#include "account/read_rules.h"
#include "mqtt/upkeep/reaper.h"
#include "mqtt/retained/retained.h"
#include "mqtt/connection/connection_private.h"
#include "mqtt/upkeep/upkeep.h"

#include <stdio.h>
#include <stdlib.h>

#define RETAINED_POLL (NS_PER_SECOND / 200)

enum { LOGIN_TRIES = 8 }; /* Attempts of a login that competes with another login for the session record. */

/* ---- the packet ---- */

static void refuse_now(struct client *c, enum mqtt_reason reason, const char *why)
{
    mqtt_send_connack(c, false, (uint8_t)reason);
    mqtt_fail(c, "%s", why);
}

/* Copies the will of a CONNECT to the connection. Returns false if it has refused the client. */
static bool accept_will(struct client *c, const struct codec_mqtt_connect *p)
{
    struct mqtt *m = mqtt_of(c);
    if (!p->has_will)
        return true;
    if (p->will_qos == 2 && mqtt_settings_now(m->host).reject_qos2_publish) {
        refuse_now(c, MQTT_QOS, "server does not accept QoS2 for Will messages");
        return false;
    }
    m->will = mqtt_will_new(p);
    if (m->will == NULL || m->will->subject.len == 0 || !mqtt_will_fits_link(m->host, m->will)) {
        if (m->will != NULL && mqtt_is_v5(c))
            mqtt_send_connack(c, false, MQTT_BAD_TOPIC);
        mqtt_fail(c, m->will == NULL             ? "out of memory"
                     : m->will->subject.len == 0 ? "character not supported for MQTT topics"
                                                 : MQTT_TOPIC_TOO_LONG);
        mqtt_free_will(c);
        return false;
    }
    return true;
}

/* Reads the session expiry and the client's limits from the MQTT 5 properties of a CONNECT. */
static void read_connect_properties(struct mqtt *m, const struct codec_mqtt_connect *p)
{
    struct codec_mqtt_property q;
    m->ends = p->clean_start;
    if (p->level != 5)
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
    char token[MQTT_TOKEN + 1];
    slice id = p->client_id;
    m->clean = p->clean_start;
    read_connect_properties(m, p);
    m->keep_alive = p->keep_alive * (NS_PER_SECOND + NS_PER_SECOND / 2);
    m->bridge = (p->level & CODEC_MQTT_BRIDGE) != 0;
    if (id.len == 0 && !p->clean_start && p->level != 5) {
        refuse_now(c, MQTT_BAD_CLIENT_ID, "when client ID is empty, clean session flag must be set to 1");
        return;
    }
    if (id.len == 0) {
        m->named = true;
        mqtt_token(m->host, token);
        id = slice_str(token);
    }
    if (!accept_will(c, p))
        return;
    struct codec_connect said;
    codec_connect_defaults(&said);
    said.verbose = said.pedantic = false;
    said.headers = true;
    said.name = id;
    said.user = p->user_name;
    /* The server's authentication mode decides whether it is a password, a token or a JWT. */
    said.pass = said.auth_token = said.jwt = p->password;
    if (!mqtt_auth_begin(c, p, &said))
        client_login(c, &said);
}

/* ---- the session: open the account, claim the client id, load the record, end an old session, save the
 * record, convert it, open the queue or check the consumers, send CONNACK ---- */

static void refuse_login(struct mqtt_session *s, uint8_t reason, const char *why)
{
    if (s->closed)
        return;
    mqtt_send_connack(s->client, false, reason);
    mqtt_fail(s->client, "unable to connect: %s", why);
}

static void refuse_record(struct mqtt_session *s, uint8_t reason, const char *why)
{
    char text[MQTT_FAULT_MAX + 3 * MQTT_ERROR_MAX], id[MQTT_FAULT_MAX];
    mqtt_quoted(id, "", slice_str(s->id));
    snprintf(text, sizeof text, "%s for account \"%.*s\", session %s", why,
             LOG_SLICE(s->account->account->name), id);
    refuse_login(s, reason, text);
}

/* A filter that is not allowed any more is logged, and stays in the record with its messages. */
static void resume_filters(struct mqtt_session *s)
{
    for (struct mqtt_filter *f = table_item_after(&s->filters, NULL); f != NULL && !s->closed;
         f = table_item_after(&s->filters, &f->link)) {
        bool listens = mqtt_listen(s->client, f->link.key, mqtt_filter_is_stored(f), f->options);
        f->refused = !listens;
        mqtt_filter_authorize(s, f);
        if (!listens || f->retained_from == NULL)
            continue;
        char *from = f->retained_from;
        f->retained_from = NULL;
        mqtt_queue_retained(s, f, from);
        free(from);
    }
}

static void complete_login(struct mqtt_session *s)
{
    struct client *c = s->client;
    if (s->queue.last_id != 0 && mqtt_retained_loading(s->account->retained, s->loop->now)) {
        mqtt_session_after(s, RETAINED_POLL, complete_login); /* the queue may need retained messages */
        return;
    }
    if (s->abandoned) {
        refuse_record(s, MQTT_UNAVAILABLE, "converting the session or deleting a consumer failed");
        return;
    }
    mqtt_send_connack(c, s->present, MQTT_OK);
    mqtt_of(c)->greeted = s->active = true;
    client_log(c, LOG_DBG, "Client connected");
    /* The previous connection's will may just have been stored. */
    mqtt_of(c)->stored_at = s->took_over ? s->loop->now : 0;
    mqtt_of(c)->receiver = mqtt_session_ref(s);
    mqtt_of(c)->merges_filters = s->queued;
    /* This authorizes the filters again, because a reload may have changed the permissions. */
    resume_filters(s);
    mqtt_reader_authorize(s);
    mqtt_filters_want(s);
    mqtt_each_feed(s, mqtt_feed_sync);
    mqtt_each_feed(s, mqtt_feed_listen);
    if (!s->closed)
        mqtt_queue_pump(s);
    if (!s->closed)
        net_conn_resume(&c->conn);
}

/* A consumer must not be deleted for inactivity while its session lasts. Earlier versions tied it to the
 * expiry. */
static void update_threshold(struct mqtt_feed *f)
{
    const struct mqtt_session *s = f->session;
    int64_t wanted = s->lifecycle.expiry > 0 ? 0 : mqtt_settings_now(s->account->host).consumer_inactive;
    if (f->shared || f == s->reader || f->consumer->inactive == 0 || f->consumer->inactive == wanted)
        return;
    f->consumer->inactive = wanted;
    free(f->config);
    f->config = NULL;
    f->state = MQTT_FEED_CREATE;
    f->session->changes++;
}

static void load_record(struct mqtt_session *s);

static void check_consumers(struct mqtt_session *s)
{
    if (!s->abandoned) {
        while (s->strays != NULL)
            mqtt_feed_delete(s->strays);
        if (mqtt_is_v5(s->client))
            mqtt_each_feed(s, update_threshold);
        mqtt_filters_authorize(s);
        mqtt_each_feed(s, mqtt_feed_sync);
    }
    mqtt_session_then(s, complete_login);
}

static void retry_login(struct mqtt_session *s, mqtt_step *from)
{
    s->tries--;
    mqtt_session_after(s, NS_PER_SECOND / 100 * (LOGIN_TRIES - s->tries), from);
}

/* The login has deleted the session's record of an earlier domain, which could revive the session later. */
static void on_former_record_deleted(struct mqtt_session *s, void *, struct mqtt_js_response *answer)
{
    char why[MQTT_ERROR_MAX];
    if (answer->has_error && answer->outcome != MQTT_ABSENT)
        client_log(s->client, LOG_WRN, "Unable to delete the session's record of an earlier domain: %s",
                   mqtt_error_text(&answer->error, why));
}

static void delete_record_from_former_domain(struct mqtt_session *s)
{
    char body[MQTT_NAME];
    const struct mqtt_request q = {.kind = "MD",
                                   .subject = SLICE_LIT("$JS.API.STREAM.MSG.DELETE.$MQTT_sess"),
                                   .body = mqtt_delete_body(s->former_seq, body)};
    mqtt_session_request(s, &q, on_former_record_deleted, NULL);
}

static void convert(struct mqtt_session *s)
{
    if (!s->bound) { /* Another server has saved the record first. */
        mqtt_session_unload(s);
        s->requested_handover = false;
        retry_login(s, load_record);
        return;
    }
    if (s->former_seq != 0)
        delete_record_from_former_domain(s);
    mqtt_reaper_note_record(s->account->reaper, slice_str(s->hash), false);
    mqtt_will_settle(s);
    mqtt_session_convert(s, check_consumers);
}

static void save_record(struct mqtt_session *s)
{
    const struct mqtt *m = mqtt_of(s->client);
    int64_t now = mqtt_wall_ns(m->host);
    if (m->will != NULL &&
        mqtt_is_response_topic_check_pending(s->client, m->will->subject, m->will->properties)) {
        mqtt_session_after(s, MQTT_VERDICT_POLL, save_record);
        return;
    }
    s->arms_will = mqtt_will_belongs_in_record(s->client);
    s->lifecycle = (struct mqtt_lifecycle){
        .has_will = s->arms_will,
        .clean = m->ends,
        .expiry = m->expiry,
        .created = s->present && s->lifecycle.created != 0 ? s->lifecycle.created : now,
        .connected = now,
        .silence = m->host->alone ? 0 : m->keep_alive};
    if (s->abandoned || !mqtt_set_session_owner_digests(s->client, &s->lifecycle)) {
        refuse_record(s, MQTT_UNAVAILABLE,
                      s->abandoned ? "ending the previous session failed" : "out of memory");
        return;
    }
    mqtt_session_prepare(s);
    mqtt_session_save(s, true);
    mqtt_session_then(s, convert);
}

static bool must_discard_session(const struct mqtt_session *s)
{
    bool knows_time = mqtt_clock_check(s->account->host);
    int64_t now = mqtt_wall_ns(s->account->host);
    return mqtt_of(s->client)->clean || s->lifecycle.clean ||
           (knows_time && mqtt_session_expiry(s) > 0 &&
            now - mqtt_disconnect_time(&s->lifecycle, s->account->host, now) >= mqtt_session_expiry(s));
}

static void resume_or_discard_session(struct mqtt_session *s)
{
    if (s->present && !s->requested_handover && mqtt_may_be_open_elsewhere(s)) {
        s->requested_handover = s->took_over = true;
        mqtt_session_request_handover(s);
        mqtt_session_then(s, resume_or_discard_session);
        return;
    }
    if (s->handed_over) {
        s->handed_over = false;
        mqtt_session_unload(s);
        mqtt_session_then(s, load_record);
        return;
    }
    /* The Go server and earlier versions left staged QoS 2 messages of sessions that have no record any more.
     */
    s->has_staged = s->present || s->account->had_staged;
    if (!s->present || must_discard_session(s)) {
        mqtt_session_empty(s);
        s->present = false;
    }
    /* If the old session ends here, its delayed will is published at once. Any other will is discarded,
     * because the client has reconnected. */
    if (s->present || s->lifecycle.will_due == 0) {
        mqtt_will_free(s->will);
        s->will = NULL;
    }
    s->took_over |= s->will != NULL;
    if (mqtt_will_needs_remote_login_check(s))
        mqtt_request_will_login_check(s);
    mqtt_session_then(s, save_record);
}

/* Returns true if a record exists and the client may take it over. Fails the login on an error or refusal. */
static bool may_take_over_session(struct mqtt_session *s, struct mqtt_js_response *answer)
{
    char text[2 * MQTT_ERROR_MAX], why[MQTT_ERROR_MAX];
    if (answer->outcome == MQTT_ABSENT || s->closed)
        return false;
    if (!mqtt_response_has(answer, answer->has_message)) {
        snprintf(text, sizeof text, "loading session record: %s", mqtt_error_text(&answer->error, why));
        refuse_record(s, MQTT_UNAVAILABLE, text);
        return false;
    }
    const char *refusal = mqtt_why_takeover_is_refused(s->client, answer->message.data);
    if (refusal != NULL)
        refuse_record(s, strcmp(refusal, MQTT_FOREIGN_ID) == 0 ? MQTT_BAD_CLIENT_ID : MQTT_UNAVAILABLE,
                      refusal);
    return refusal == NULL;
}

static void on_record(struct mqtt_session *s, void *, struct mqtt_js_response *answer)
{
    char text[2 * MQTT_ERROR_MAX];
    if (!may_take_over_session(s, answer))
        return;
    const char *wrong = mqtt_record_read(s, answer->message.data);
    s->present = true;
    s->seq = answer->message.seq;
    if (wrong != NULL && strcmp(wrong, MQTT_OTHER_ID) == 0) { /* two client ids have the same hash */
        refuse_record(s, MQTT_BAD_CLIENT_ID, wrong);
    } else if (wrong != NULL) {
        snprintf(text, sizeof text, "unmarshal of session record at sequence %llu: %s",
                 (unsigned long long)s->seq, wrong);
        refuse_record(s, MQTT_UNSPECIFIED, text);
    }
}

static void on_former_domain_record_loaded(struct mqtt_session *s, void *is_last,
                                           struct mqtt_js_response *answer);

/* Requests the session's record from before a domain change. The last try, `is_last`, matches any domain. */
static void load_record_from_former_domain(struct mqtt_session *s, bool is_last)
{
    char room[MQTT_RECORD_GET];
    const struct mqtt_request q = mqtt_make_former_record_request(s->hash, is_last, room);
    mqtt_session_request(s, &q, on_former_domain_record_loaded, is_last ? s : NULL);
}

static void on_former_domain_record_loaded(struct mqtt_session *s, void *is_last,
                                           struct mqtt_js_response *answer)
{
    if (answer->outcome == MQTT_ABSENT && is_last == NULL && !s->closed) {
        load_record_from_former_domain(s, true);
        return;
    }
    on_record(s, NULL, answer);
    s->former_seq = s->seq;
    s->seq = 0;
}

static void on_current_session_record_loaded(struct mqtt_session *s, void *ctx,
                                             struct mqtt_js_response *answer)
{
    if (answer->outcome == MQTT_ABSENT && s->account->may_have_other_names && !s->closed)
        load_record_from_former_domain(s, s->account->token[0] == '\0');
    else
        on_record(s, ctx, answer);
}

static void load_record(struct mqtt_session *s)
{
    s->former_seq = 0;
    mqtt_session_load(s, on_current_session_record_loaded, NULL);
    mqtt_session_then(s, resume_or_discard_session);
}

static void claim(struct mqtt_session *s);

/* Another client ID with the same hash holds the claim. If the record names this client, the other login
 * will be refused and release the claim, so this one tries again. */
static void on_contested_record(struct mqtt_session *s, void *, struct mqtt_js_response *answer)
{
    struct mqtt_lifecycle lifecycle;
    char *owner = mqtt_record_lifecycle(answer, &lifecycle);
    if (owner != NULL ? strcmp(owner, s->id) != 0 : answer->outcome == MQTT_ABSENT)
        refuse_record(s, MQTT_BAD_CLIENT_ID, MQTT_OTHER_ID);
    else if (owner == NULL || s->tries == 0)
        refuse_record(s, MQTT_UNAVAILABLE, "another client ID with the same hash is connecting");
    else
        retry_login(s, claim);
    free(owner);
}

static void on_record_loaded_for_takeover(struct mqtt_session *s, void *, struct mqtt_js_response *answer)
{
    s->may_evict = answer->outcome == MQTT_ABSENT || may_take_over_session(s, answer);
    if (s->may_evict)
        mqtt_session_then(s, claim);
}

/* Registers the client ID, and evicts the connection that has it. A user with restricted subscribe
 * permissions may do so only after may_take_over_session has checked the session's record. */
static void claim(struct mqtt_session *s)
{
    const bool evicts = s->may_evict || read_rules_of(s->client->principal.perms).len == 0;
    enum mqtt_claim result = mqtt_session_claim(s, evicts);
    s->took_over |= result == MQTT_CLAIM_BUSY;
    if (result == MQTT_CLAIM_OTHER_ID)
        mqtt_session_load(s, on_contested_record, NULL);
    else if (result == MQTT_CLAIM_BUSY && !evicts)
        mqtt_session_load(s, on_record_loaded_for_takeover, NULL);
    else if (atomic_load(&s->account->host->ending))
        client_close(s->client, CLOSE_SHUTDOWN);
    else
        mqtt_session_then(s, result == MQTT_CLAIMED ? load_record : claim);
}

static void open_account(struct mqtt_session *s);

static void check_account(struct mqtt_session *s)
{
    struct mqtt_account *a = s->account;
    char error[MQTT_ERROR_MAX];
    pthread_mutex_lock(&a->lock);
    bool ready = a->state == MQTT_ACCOUNT_READY;
    memcpy(error, a->error, sizeof error);
    pthread_mutex_unlock(&a->lock);
    if (ready)
        claim(s);
    else if (error[0] == '\0')
        open_account(s);
    else
        refuse_login(s, MQTT_UNAVAILABLE, error);
}

static void on_account(void *ctx)
{
    mqtt_session_settle(ctx);
}

static void open_account(struct mqtt_session *s)
{
    s->waiter = (struct mqtt_waiter){.fn = on_account, .ctx = s};
    if (!mqtt_account_ready(s->account, s->loop, &s->waiter))
        mqtt_session_hold(s);
    mqtt_session_then(s, check_account);
}

void mqtt_begin_session(struct client *c)
{
    struct mqtt *m = mqtt_of(c);
    struct net_loop *l = c->conn.loop;
    m->account = mqtt_account_of(m->host, client_account(c), &l->reader);
    struct mqtt_session *s =
        m->account == NULL ? NULL : mqtt_session_new(m->account, l, c, client_said(c)->name);
    if (s == NULL) {
        mqtt_fail(c, "out of memory");
        return;
    }
    m->session = s;
    s->tries = LOGIN_TRIES;
    s->has_will = m->will != NULL;
    net_conn_park(&c->conn);
    open_account(s);
}
