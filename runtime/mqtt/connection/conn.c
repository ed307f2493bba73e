/* An MQTT connection: parses and dispatches its packets, checks its keep-alive, and handles its close. */

#include "mqtt/connection/connection_private.h"
#include "base/must.h"
#include "websocket/upgrade.h"

#include <errno.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#define CONNECT_MAX (512u << 10) /* bounds the memory of a connection that has not logged in */
/* Bytes that a PUBLISH may have in addition to its payload, for the topic and the header. */
#define TOPIC_ROOM 65560

/* ---- packets ---- */

static void on_error(struct client *c, const struct codec_mqtt_event *ev, slice rest)
{
    char text[MQTT_FAULT_MAX];
    if (ev->error.kind == CODEC_MQTT_PACKET_TOO_LONG) {
        client_log(c, LOG_ERR, "maximum payload exceeded: %u vs %u", ev->fault.value, client_max_payload(c));
        client_close(c, CLOSE_MAX_PAYLOAD);
        return;
    }
    if (ev->error.kind == CODEC_MQTT_NOT_CONNECT && rest.len >= 4 && memcmp(rest.ptr, "GET ", 4) == 0) {
        mqtt_fail(c, "MQTT clients over websocket must connect to the Websocket port, not the MQTT port");
        return;
    }
    enum mqtt_reason reason = mqtt_fault(ev, text);
    if (client_tracing(c))
        mqtt_trace_fault(c, ev->fault.type, text);
    struct mqtt *m = mqtt_of(c);
    if (!m->parser.connected && reason != MQTT_BAD_VERSION)
        /* The version is known as far as the CONNECT was parsed, and selects the format of the refusal. */
        m->parser.version = ev->version;
    if (!m->greeted && ev->error.kind != CODEC_MQTT_NOT_CONNECT)
        mqtt_send_connack(c, false, (uint8_t)reason);
    mqtt_fail_for(c, (uint8_t)reason, "%s", text);
}

static void on_disconnect_packet(struct client *c, const struct codec_mqtt_reason *r)
{
    const struct mqtt *m = mqtt_of(c);
    struct codec_mqtt_property expiry;
    if (m->session != NULL && mqtt_property_find(r->properties, CODEC_MQTT_SESSION_EXPIRY, &expiry)) {
        if (m->ends && expiry.number != 0) {
            mqtt_fail_for(c, MQTT_PROTOCOL_ERROR, "session that ends with its connection cannot be kept");
            return;
        }
        m->session->lifecycle.clean = expiry.number == 0;
        m->session->lifecycle.expiry = mqtt_expiry(expiry.number);
        m->session->changes++;
    }
    if (r->reason == MQTT_OK)
        mqtt_free_will(c);
    client_close(c, CLOSE_CLIENT);
}

static void send_pong(struct client *c)
{
    static const uint8_t pong[] = {CODEC_MQTT_PINGRESP << 4, 0};
    const struct codec_mqtt_event ev = {.type = CODEC_MQTT_PINGRESP};
    if (client_tracing(c))
        mqtt_trace_out(c, &ev);
    mqtt_send(c, pong, sizeof pong);
}

static void on_packet(struct client *c, const struct codec_mqtt_event *ev)
{
    if (client_tracing(c) && ev->type != CODEC_MQTT_CONNECT)
        mqtt_trace_in(c, ev);
    if (mqtt_of(c)->exchange != NULL && !mqtt_of(c)->greeted && ev->type != CODEC_MQTT_AUTH &&
        ev->type != CODEC_MQTT_DISCONNECT) {
        mqtt_send_connack(c, false, MQTT_PROTOCOL_ERROR);
        mqtt_fail_for(c, MQTT_PROTOCOL_ERROR, "%s instead of AUTH", codec_mqtt_type_name(ev->type));
        return;
    }
    switch (ev->type) {
    case CODEC_MQTT_CONNECT:
        mqtt_on_connect(c, &ev->connect);
        if (client_tracing(c))
            /* CONNECT is traced afterwards, when the connection's log label has the client ID. */
            mqtt_trace_in(c, ev);
        break;
    case CODEC_MQTT_PUBLISH:
        mqtt_on_publish(c, &ev->publish);
        break;
    case CODEC_MQTT_PUBACK:
        mqtt_queue_puback(mqtt_of(c)->session, ev->ack.packet_id);
        break;
    case CODEC_MQTT_PUBREC:
        mqtt_queue_pubrec(mqtt_of(c)->session, ev->ack.packet_id, ev->ack.reason);
        break;
    case CODEC_MQTT_PUBREL:
        mqtt_on_pubrel(c, ev->ack.packet_id);
        break;
    case CODEC_MQTT_PUBCOMP:
        mqtt_queue_pubcomp(mqtt_of(c)->session, ev->ack.packet_id);
        break;
    case CODEC_MQTT_SUBSCRIBE:
        mqtt_on_subscribe(c, &ev->filters);
        break;
    case CODEC_MQTT_UNSUBSCRIBE:
        mqtt_on_unsubscribe(c, &ev->filters);
        break;
    case CODEC_MQTT_PINGREQ:
        send_pong(c);
        break;
    case CODEC_MQTT_DISCONNECT:
        on_disconnect_packet(c, &ev->reason);
        break;
    case CODEC_MQTT_AUTH:
        mqtt_on_auth(c, &ev->reason);
        break;
    default:
        break;
    }
}

/* Returns true if `in` begins with an incomplete PUBLISH. A PUBLISH is only handled when all of it has
 * arrived. */
static bool is_partial_publish(slice in)
{
    size_t len = 0;
    if (in.len == 0 || in.ptr[0] >> 4 != CODEC_MQTT_PUBLISH)
        return false;
    for (size_t i = 1; i <= 4; i++) {
        if (i >= in.len)
            return true;
        len |= (size_t)(in.ptr[i] & 0x7f) << (7 * (i - 1));
        if ((in.ptr[i] & 0x80) == 0)
            return in.len < i + 1 + len;
    }
    return false; /* The length is malformed, which the parser reports. */
}

/* An OIDC token does not count toward max_payload. A will is checked against that limit by itself. */
static uint32_t connect_limit(const struct client *c)
{
    uint64_t limit = client_max_payload(c);
    if (accounts_oidc(accounts_now(&c->host->accounts)) != NULL)
        limit += OIDC_TOKEN_MAX;
    return limit < CONNECT_MAX ? (uint32_t)limit : CONNECT_MAX;
}

static size_t on_bytes(struct client *c, slice all)
{
    struct mqtt *m = mqtt_of(c);
    slice in = all;
    c->last_active = c->conn.loop->now;
    delivery_begin_read(client_delivery(c));
    while (!c->conn.closing && c->conn.parked == 0 && in.len > 0 && mqtt_batch_admits(c, in.ptr[0]) &&
           !delivery_yields(client_delivery(c), &c->conn, in)) {
        struct codec_mqtt_event ev;
        /* This is the limit that CONNACK announces to an MQTT 5 client. */
        m->parser.max_packet = m->parser.connected && !mqtt_is_v5(c) &&
                                       client_max_payload(c) < CODEC_MQTT_LENGTH_MAX - TOPIC_ROOM
                                   ? client_max_payload(c) + TOPIC_ROOM
                                   : client_max_payload(c);
        if (!m->parser.connected)
            m->parser.max_packet = connect_limit(c);
        slice before = in;
        struct codec_mqtt parser = m->parser;
        enum codec_rc rc = codec_mqtt_next(&m->parser, &in, &ev);
        if (rc == CODEC_ERROR) {
            on_error(c, &ev, before);
            break;
        }
        if (rc == CODEC_EVENT && ev.type == CODEC_MQTT_PUBLISH &&
            (is_partial_publish(before) || mqtt_wait_for_subscribers(c, &ev.publish) ||
             mqtt_wait_for_stored(c, &ev.publish) || mqtt_pause_for_response_topic_check(c, &ev.publish) ||
             !client_within_rate(c, (uint32_t)(ev.publish.properties.len + ev.publish.size)))) {
            m->parser = parser; /* The packet is parsed again later, from its beginning. */
            in = before;
            break;
        }
        if (rc == CODEC_MORE)
            break;
        on_packet(c, &ev);
        if (client_delivery(c)->pacing.pause >= PACING_PAUSE_MIN)
            client_keep_pace(c, &client_delivery(c)->pacing);
    }
    mqtt_batch_start(c, in);
    return (size_t)(in.ptr - all.ptr);
}

/* ---- keep-alive ---- */

static void on_keep_alive(void *ctx)
{
    struct client *c = ctx;
    int64_t due = c->last_active + mqtt_of(c)->keep_alive;
    if (c->conn.parked > 0) /* the server is not reading, so the silence is not the client's */
        due = c->conn.loop->now + mqtt_of(c)->keep_alive;
    if (c->conn.loop->now >= due) {
        client_close(c, CLOSE_READ);
        return;
    }
    net_arm(c->conn.loop, &c->ping_timer, due, on_keep_alive, c);
}

/* ---- callbacks of struct client ---- */

static void on_authenticated(struct client *c)
{
    struct mqtt *m = mqtt_of(c);
    m->has_token = principal_login(&c->principal) != NULL || principal_oidc_login(&c->principal) != NULL;
    if (m->session != NULL) {
        mqtt_send_reauthenticated(c);
        return;
    }
    if (m->keep_alive > 0)
        net_arm(c->conn.loop, &c->ping_timer, c->conn.loop->now + m->keep_alive, on_keep_alive, c);
    if (mqtt_will_admit(c))
        mqtt_begin_session(c);
}

static void on_refused(struct client *c)
{
    /* The will of a user who is no longer authorized is not published. */
    mqtt_free_will(c);
    /* An MQTT 5 client that has had its CONNACK gets a DISCONNECT instead. */
    if (!mqtt_is_v5(c) || !mqtt_of(c)->greeted)
        mqtt_send_connack(c, false, MQTT_NOT_AUTHORIZED);
    client_log(c, LOG_ERR, "unable to connect: authentication error");
}

static enum mqtt_reason reason_for(enum close_reason why)
{
    switch (why) {
    case CLOSE_DUPLICATE_CLIENT_ID:
        return MQTT_TAKEN_OVER;
    case CLOSE_SHUTDOWN:
        return MQTT_SHUTTING_DOWN;
    case CLOSE_MAX_PAYLOAD:
        return MQTT_TOO_LARGE;
    case CLOSE_AUTH:
    case CLOSE_AUTH_EXPIRED:
    case CLOSE_REVOKED:
        return MQTT_NOT_AUTHORIZED;
    case CLOSE_READ:
        return MQTT_KEEP_ALIVE;
    case CLOSE_KICKED:
        return MQTT_BY_OPERATOR;
    case CLOSE_PROTOCOL:
        return MQTT_PROTOCOL_ERROR;
    default:
        return MQTT_UNSPECIFIED;
    }
}

/* Sends DISCONNECT with the reason to an MQTT 5 client. At shutdown it also names the server to use
 * instead. */
static void last_words(struct client *c, enum close_reason why)
{
    const struct mqtt *m = mqtt_of(c);
    if (why == CLOSE_CLIENT || !mqtt_is_v5(c) || !m->greeted)
        return;
    uint8_t properties[MQTT_REFERENCE_MAX + 3], packet[sizeof properties + 8];
    struct codec_mqtt_event ev = {
        .type = CODEC_MQTT_DISCONNECT,
        .version = 5,
        .reason = {.reason = m->reason != 0 ? m->reason : (uint8_t)reason_for(why)}};
    const struct codec_mqtt_property p = {.id = CODEC_MQTT_SERVER_REFERENCE,
                                          .value = CODEC_MQTT_STRING,
                                          .text = slice_str(m->host->server_reference)};
    if (why == CLOSE_SHUTDOWN && p.text.len > 0) {
        ev.reason.reason = MQTT_USE_ANOTHER;
        ev.reason.properties =
            slice_make(properties, codec_mqtt_property_encode(&p, properties, sizeof properties));
    }
    mqtt_send(c, packet, codec_mqtt_encode(&ev, packet, sizeof packet));
}

static void on_closing(struct client *c, enum close_reason why)
{
    struct mqtt *m = mqtt_of(c);
    mqtt_drop_acks(c);
    mqtt_auth_free(c);
    if (m->session == NULL)
        return;
    mqtt_set_subscribing(c, false);
    mqtt_session_close(m->session);
    if (m->greeted)
        mqtt_will_on_close(c, m->session, why);
    m->session = NULL;
}

static void on_reauthorized(struct client *c)
{
    bool has_new_login = mqtt_will_renew(c);
    struct mqtt_session *s = mqtt_of(c)->session;
    if (!mqtt_of(c)->greeted || s == NULL)
        return;
    mqtt_filters_authorize(s);
    mqtt_filters_resume(s);
    if (s->closed)
        return;
    bool arms = mqtt_will_belongs_in_record(c);
    if (arms == s->arms_will && !(arms && has_new_login))
        return;
    s->arms_will = arms;
    s->lifecycle.has_will = true;
    mqtt_session_save(s, !s->arms_will);
}

static void on_free(struct client *c)
{
    mqtt_free_will(c);
    mqtt_auth_free(c);
    if (mqtt_of(c)->receiver != NULL)
        mqtt_session_drop(mqtt_of(c)->receiver);
    free(mqtt_of(c)->staged);
    mqtt_aliases_free(mqtt_of(c)->aliases);
    mqtt_aliases_free(mqtt_of(c)->own_aliases);
    free(c->own);
}

static const struct client_speech speech = {.bytes = on_bytes,
                                            .let_in = on_authenticated,
                                            .refused = on_refused,
                                            .reauthorized = on_reauthorized,
                                            .removed = mqtt_free_will,
                                            .is_paced = mqtt_is_paced,
                                            .last_words = last_words,
                                            .leaving = on_closing,
                                            .free = on_free};

static struct client *new_client(struct mqtt_host *h)
{
    struct client *c = client_new();
    struct mqtt *m = must_calloc(1, sizeof *m);
    m->host = h;
    codec_mqtt_init(&m->parser, CODEC_MQTT_FROM_CLIENT);
    m->parser.accept_v5 = !mqtt_settings_now(h).no_v5;
    m->parser.accept_legacy = true;
    c->own = m;
    c->speech = &speech;
    return c;
}

static void free_client(struct client *c)
{
    free(c->own);
    free(c);
}

void mqtt_accept(struct mqtt_host *h, struct net_loop *l, struct env_pipe *pipe)
{
    struct client *c = new_client(h);
    int rc = net_conn_init(&c->conn, l, pipe, &client_handler, client_settings(h->clients)->max_pending);
    if (rc < 0) {
        log_err(h->clients->log, "client connection: %s", strerror(-rc));
        free_client(c);
        return;
    }
    client_begin(c, h->clients, CLIENT_MQTT, SLICE_EMPTY);
    client_begin_direct(c);
}

void mqtt_accept_websocket(struct mqtt_host *h, struct websocket_upgrade *d,
                           const struct websocket_request *r)
{
    struct client *c = new_client(h);
    if (!websocket_upgrade_complete(d, r, &c->conn, &client_handler,
                                    client_settings(h->clients)->max_pending)) {
        free_client(c);
        return;
    }
    c->needs_secret = r->needs_secret;
    client_begin(c, h->clients, CLIENT_MQTT_WEBSOCKET, r->forwarded);
    client_begin_upgraded(c);
}
