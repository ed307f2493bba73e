/* Wills. One with a delay waits in reaper.c, or in the record if its server leaves a cluster. */
#include "codec/bytes.h"
#include "mqtt/reaper.h"
#include "mqtt/session_private.h"

#include <stdlib.h>

enum { STORED_WILL_MAX = 1 << 17 };

struct mqtt_will *mqtt_will_new(struct client *c, const struct codec_mqtt_connect *p)
{
    struct codec_mqtt_property delay;
    uint8_t *text = malloc(MQTT_SUBJECT_ROOM(p->will_topic.len));
    slice said = text == NULL ? SLICE_EMPTY : slice_make(text, mqtt_subject_of(p->will_topic, false, text));
    slice subject =
        said.len == 0 || client_settings(c->host)->hardening.map_wills ? said : client_map_subject(c, said);
    struct mqtt_will *w =
        text == NULL ? NULL : malloc(sizeof *w + subject.len + p->will_payload.len + p->will_properties.len);
    if (w != NULL) {
        uint8_t *at = w->bytes;
        w->user = NULL;
        w->qos = p->will_qos;
        w->retain = p->will_retain;
        w->lost = said.len > 0 && subject.len == 0;
        w->subject = bytes_keep(&at, subject);
        w->payload = bytes_keep(&at, p->will_payload);
        w->properties = bytes_keep(&at, p->will_properties);
        w->delay = mqtt_property_find(w->properties, CODEC_MQTT_WILL_DELAY, &delay) ? delay.number : 0;
    }
    free(text);
    return w;
}

struct mqtt_will *mqtt_will_copy(const struct mqtt_will *w, slice user)
{
    struct mqtt_will *copy = malloc(sizeof *w + w->subject.len + w->payload.len + w->properties.len);
    if (copy == NULL)
        return NULL;
    uint8_t *at = copy->bytes;
    *copy = *w;
    copy->subject = bytes_keep(&at, w->subject);
    copy->payload = bytes_keep(&at, w->payload);
    copy->properties = bytes_keep(&at, w->properties);
    copy->user = strndup((const char *)slice_ptr(user), user.len);
    if (copy->user != NULL)
        return copy;
    free(copy);
    return NULL;
}

void mqtt_will_free(struct mqtt_will *w)
{
    if (w != NULL)
        free(w->user);
    free(w);
}

void mqtt_free_will(struct client *c)
{
    mqtt_will_free(mqtt_of(c)->will);
    mqtt_of(c)->will = NULL;
}

/* Returns false on allocation failure. */
static bool map_will(struct client *c)
{
    struct mqtt_will mapped = *mqtt_of(c)->will;
    mapped.subject = client_map_subject(c, mapped.subject);
    struct mqtt_will *w = mapped.subject.len == 0 ? NULL : mqtt_will_copy(&mapped, SLICE_EMPTY);
    mqtt_free_will(c);
    if (w == NULL)
        return mapped.subject.len == 0;
    free(w->user); /* It is set when the connection closes. */
    w->user = NULL;
    mqtt_of(c)->will = w;
    return true;
}

bool mqtt_will_admit(struct client *c)
{
    const struct hardening *h = &client_settings(c->host)->hardening;
    if (mqtt_of(c)->will == NULL)
        return true;
    bool overdrawn = h->charge_wills && rate_gate_is_overdrawn(c->principal.rate, c->conn.loop->now);
    if (!overdrawn && (!h->map_wills || map_will(c)))
        return true;
    mqtt_free_will(c);
    mqtt_send_connack(c, false, MQTT_UNAVAILABLE);
    mqtt_fail(c, "unable to connect: %s",
              overdrawn ? "the rate limit has no room for a will (hardening.charge_wills)" : "out of memory");
    return false;
}

static void publish_as(const struct mqtt_publisher *s, const struct mqtt_will *w)
{
    char msg_id[MQTT_TOKEN + 1] = "";
    struct codec_out lines = {.grow = delivery_text_grow}, reply = {.grow = delivery_text_grow};
    if (!s->account->host->alone) /* a reply can be lost, and the retry must store no second copy */
        mqtt_token(s->account->host, msg_id);
    mqtt_properties_read(w->properties, env_wall_ns(s->account->host->clients->env) / 1000000, &lines,
                         &reply);
    const struct mqtt_publication p = {.subject = w->subject,
                                       .payload = w->payload,
                                       .qos = w->qos,
                                       .retain = w->retain,
                                       .is_will = true,
                                       .msg_id = msg_id,
                                       .lines = codec_out_slice(&lines),
                                       .reply = codec_out_slice(&reply)};
    if (codec_out_ok(&lines) && codec_out_ok(&reply))
        mqtt_distribute(s, &p, NULL);
    else
        log_err(s->account->host->clients->log, "out of memory: an MQTT will is lost");
    free(lines.ptr);
    free(reply.ptr);
}

static const struct user *configured_user(const struct mqtt_account *a, const struct mqtt_will *w)
{
    return accounts_user(accounts_now(&a->host->clients->accounts), slice_str(w->user), false);
}

void mqtt_will_publish(struct mqtt_account *a, struct net_loop *l, const char *session,
                       const struct mqtt_will *w)
{
    struct origin from = {.from = FROM_CLIENT};
    const struct mqtt_publisher publisher = {
        .account = a, .loop = l, .from = &from, .user = slice_str(w->user), .session = session};
    const struct user *u = w->configured ? configured_user(a, w) : NULL;
    if (!w->configured || (u != NULL && permissions_publish(u->permissions, NULL, w->subject)))
        publish_as(&publisher, w);
}

/* Whoever may write records could otherwise reach the server's own subjects through one. */
static bool is_storable(const struct mqtt_will *w)
{
    return w->subject.ptr[0] != '$' && w->subject.len + w->payload.len + w->properties.len <= STORED_WILL_MAX;
}

bool mqtt_will_can_outlast(struct mqtt_host *h, const struct mqtt_will *w)
{
    return is_storable(w) && mqtt_settings_now(h).replicas > 1;
}

void mqtt_will_settle(struct mqtt_session *s)
{
    if (s->will == NULL || s->lifecycle.will_due != 0)
        return;
    if (is_storable(s->will))
        mqtt_will_publish(s->account, s->loop, s->hash, s->will);
    mqtt_will_free(s->will);
    s->will = NULL;
}

static bool may_use_targets(struct client *c, const struct mqtt_will *w)
{
    struct codec_out lines = {.grow = delivery_text_grow}, reply = {.grow = delivery_text_grow};
    mqtt_properties_read(w->properties, 0, &lines, &reply);
    bool allowed = codec_out_ok(&lines) && codec_out_ok(&reply) &&
                   mqtt_may_use_targets(c, &(struct mqtt_publication){.subject = w->subject,
                                                                      .payload = w->payload,
                                                                      .lines = codec_out_slice(&lines),
                                                                      .reply = codec_out_slice(&reply)});
    free(lines.ptr);
    free(reply.ptr);
    return allowed;
}

/* A user that was removed or revoked publishes nothing more. */
static bool may_publish(struct client *c, const struct mqtt_will *w, enum close_reason why)
{
    struct message m = {.subject = w->subject, .hdr = MQTT_COUNTED_HDR, .data = w->payload};
    if (why == CLOSE_AUTH || why == CLOSE_REVOKED || why == CLOSE_MISSING_ACCOUNT) {
        client_log(c, LOG_DBG, "Will discarded: the user is no longer authorized");
        return false;
    }
    if (w->payload.len > client_max_payload(c)) {
        client_log(c, LOG_ERR, "Will discarded: maximum payload exceeded: %zu vs %u", w->payload.len,
                   client_max_payload(c));
        return false;
    }
    return mqtt_admit(c, &m) && may_use_targets(c, w);
}

static void on_record(struct mqtt_session *s, void *ctx, struct mqtt_js_response *answer)
{
    struct mqtt_will *w = ctx;
    struct mqtt_lifecycle now = s->lifecycle;
    free(mqtt_record_lifecycle(answer, &now));
    if (answer->has_error && answer->error.err_code != MQTT_JS_NO_MESSAGE && mqtt_reaper_keep_will(s, w))
        return;
    if (now.connected == s->lifecycle.connected)
        mqtt_will_publish(s->account, s->loop, s->hash, w);
    mqtt_will_free(w);
}

void mqtt_will_on_close(struct client *c, struct mqtt_session *s, enum close_reason why)
{
    struct mqtt *m = mqtt_of(c);
    struct mqtt_will *w = m->will;
    if (w == NULL || !may_publish(c, w, why))
        return;
    if (client_settings(c->host)->hardening.charge_wills)
        rate_gate_charge(c->principal.rate, (uint32_t)(w->payload.len + w->properties.len),
                         c->conn.loop->now);
    const struct mqtt_publisher publisher = mqtt_publisher_of(c);
    bool outlasts = !s->abandoned && mqtt_will_can_outlast(m->host, w);
    if (s->lifecycle.clean || (why == CLOSE_SHUTDOWN && !outlasts))
        w->delay = 0;
    bool waits = w->delay > 0 || (!m->host->alone && (why != CLOSE_SHUTDOWN || s->abandoned));
    w->user = waits ? strndup((const char *)slice_ptr(publisher.user), publisher.user.len) : NULL;
    if (w->user == NULL) {
        publish_as(&publisher, w);
        return;
    }
    w->configured = configured_user(m->account, w) != NULL;
    m->will = NULL;
    if (w->delay > 0 && why == CLOSE_SHUTDOWN) {
        s->will = w;
        s->lifecycle.will_due = env_wall_ns(s->loop->env) + w->delay * MQTT_SECOND;
        s->changes++;
    } else if (w->delay == 0 || !mqtt_reaper_keep_will(s, w)) {
        mqtt_session_load(s, on_record, w);
    }
}
