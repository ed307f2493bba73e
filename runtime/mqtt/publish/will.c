/* Wills. A login puts the will into the session's record, where it stays until it is published or withdrawn.
 *
 * Only a session that owns the record publishes its will: that of the closing connection, of a clean start,
 * or of the reaper after a delay or a crash. It removes the will from the record after the writes have ended.
 * A crash in between repeats the will. */
#include "client/login_record.h"
#include "base/must.h"
#include "codec/bytes.h"
#include "mqtt/retained/sync.h"
#include "mqtt/publish/publish.h"

#include <stdio.h>
#include <stdlib.h>

struct mqtt_will *mqtt_will_new(const struct codec_mqtt_connect *p)
{
    struct codec_mqtt_property delay;
    uint8_t *text = must_malloc(MQTT_SUBJECT_ROOM(p->will_topic.len));
    slice subject = slice_make(text, mqtt_subject_of(p->will_topic, false, text));
    struct mqtt_will *w = malloc(sizeof *w + subject.len + p->will_payload.len + p->will_properties.len);
    if (w != NULL) {
        uint8_t *at = w->bytes;
        w->user = NULL;
        w->site_verdict = MQTT_SITE_SILENT;
        w->login = SLICE_EMPTY;
        w->qos = p->will_qos;
        w->retain = p->will_retain;
        w->subject = bytes_keep(&at, subject);
        w->payload = bytes_keep(&at, p->will_payload);
        w->properties = bytes_keep(&at, p->will_properties);
        w->delay = mqtt_property_find(w->properties, CODEC_MQTT_WILL_DELAY, &delay) ? delay.number : 0;
    }
    free(text);
    return w;
}

void mqtt_free_will(struct client *c)
{
    mqtt_will_free(mqtt_of(c)->will);
    mqtt_of(c)->will = NULL;
}

/* Returns a copy of the will with the client's user and login, or NULL on allocation failure. */
static struct mqtt_will *copy_with_login(struct client *c, const struct mqtt_will *w)
{
    struct mqtt_will bound = *w;
    SCOPED_OUT login = {.grow = array_grow_out};
    bool ok = login_record_write(c, mqtt_settings_now(mqtt_of(c)->host).hubs > 0, &login, &bound.configured);
    bound.login = codec_out_slice(&login);
    struct mqtt_will *copy = ok ? mqtt_will_copy(&bound, mqtt_publisher_of(c).user) : NULL;
    return copy;
}

/* Records the client's user in the will, and maps the will's subject. Returns false on allocation failure. */
static bool bind_will(struct client *c)
{
    struct mqtt_will mapped = *mqtt_of(c)->will;
    mapped.subject = client_map_subject(c, mapped.subject);
    struct mqtt_will *w = mapped.subject.len == 0 ? NULL : copy_with_login(c, &mapped);
    mqtt_free_will(c);
    if (w == NULL)
        return mapped.subject.len == 0;
    mqtt_of(c)->will = w;
    if (!mqtt_will_is_storable(mqtt_of(c)->host, w))
        log_limited_key(c->host->log, LOG_WRN, SLICE_LIT("mqtt will"),
                        "%s - The will cannot be stored, for its size or topic, so a crash would lose it",
                        c->label);
    return true;
}

bool mqtt_will_admit(struct client *c)
{
    if (mqtt_of(c)->will == NULL)
        return true;
    bool overdrawn = rate_gate_is_overdrawn(c->principal.rate, c->conn.loop->now);
    if (!overdrawn && bind_will(c))
        return true;
    mqtt_free_will(c);
    mqtt_send_connack(c, false, MQTT_UNAVAILABLE);
    mqtt_fail(c, "unable to connect: %s",
              overdrawn ? "its rate_limit is a minute behind, and has no room for a will" : "out of memory");
    return false;
}

bool mqtt_will_renew(struct client *c)
{
    const struct mqtt_will *old = mqtt_of(c)->will;
    if (old == NULL || old->user == NULL)
        return false;
    struct mqtt_will *w = copy_with_login(c, old);
    if (w == NULL) {
        mqtt_fail(c, "out of memory");
        return false;
    }
    bool changed = w->configured != old->configured || !slice_eq(w->login, old->login);
    mqtt_free_will(c);
    mqtt_of(c)->will = w;
    return changed;
}

static void publish_as(const struct mqtt_publisher *s, const struct mqtt_will *w)
{
    char msg_id[MQTT_NAME] = "";
    SCOPED_OUT lines = {.grow = array_grow_out}, reply = MUST_OUT;
    const struct mqtt_stamp client = {slice_str(s->session->hash), s->session->lifecycle.connected};
    if (w->retain && mqtt_sync_has_later_foreign_write(s->account->sync, w->subject, client))
        return;
    /* The message ID deduplicates a repeated will. A clean start publishes the previous connection's will
     * under its own connect time, and so adds "-last". On a single server, a closing connection stores its
     * will without an ID, as the Go server does. */
    if (s->client == NULL || !s->account->host->alone)
        snprintf(msg_id, sizeof msg_id, "will-%s-%lld%s", s->session->hash,
                 (long long)s->session->lifecycle.connected,
                 s->session->client != NULL && !s->session->active ? "-last" : "");
    mqtt_properties_read(w->properties, mqtt_wall_ns(s->account->host) / 1000000, &lines, &reply);
    mqtt_apply_publisher_stamp(s->account->account, s->client, w->subject, &lines);
    const struct mqtt_publication p = {.subject = w->subject,
                                       .payload = w->payload,
                                       .qos = w->qos,
                                       .retain = w->retain,
                                       .is_will = true,
                                       .msg_id = msg_id,
                                       .lines = codec_out_slice(&lines),
                                       .reply = codec_out_slice(&reply)};
    if (codec_out_ok(&lines))
        mqtt_distribute(s, &p, NULL);
    else
        log_err(s->account->host->clients->log, "out of memory: an MQTT will is lost");
}

static void drop_will(struct mqtt_session *s)
{
    mqtt_will_free(s->will);
    s->will = NULL;
}

bool mqtt_will_needs_remote_login_check(const struct mqtt_session *s)
{
    if (s->will == NULL)
        return false;
    struct login_record_check check = mqtt_make_will_login_check(s->account, s->will);
    return login_record_refusal(&check) == NULL && check.incomplete;
}

/* Checks the login of a will whose connection has ended, and logs a refusal or an incomplete check. */
static bool is_still_allowed(const struct mqtt_session *s, const struct mqtt_will *w)
{
    struct login_record_check check = mqtt_make_will_login_check(s->account, w);
    const char *refusal = login_record_refusal(&check);
    check.incomplete = check.incomplete && w->site_verdict == MQTT_SITE_SILENT;
    if (refusal == NULL && w->site_verdict == MQTT_SITE_REFUSES)
        refusal = "the site of its user has refused it";
    if (refusal == NULL && check.incomplete && client_settings(check.host)->hardening.discard_unchecked_wills)
        refusal = "this server cannot check its user (hardening.discard_unchecked_wills)";
    if (refusal != NULL)
        log_limited(check.host->log, LOG_WRN, "MQTT account \"%.*s\": a will is discarded: %s",
                    LOG_SLICE(check.account->name), refusal);
    else if (check.incomplete)
        log_limited(check.host->log, LOG_WRN,
                    "MQTT account \"%.*s\": a will from beyond a leaf link is published although this server "
                    "cannot check whether its user was revoked",
                    LOG_SLICE(check.account->name));
    return refusal == NULL;
}

bool mqtt_will_awaits_account(const struct mqtt_host *h, const struct mqtt_will *w)
{
    return w != NULL && login_record_is_account_loading(h->clients, w->login);
}

void mqtt_will_settle(struct mqtt_session *s)
{
    const struct mqtt_will *w = s->will;
    if (w == NULL || s->lifecycle.will_due != 0)
        return;
    struct origin from = {.from = FROM_CLIENT};
    const struct mqtt_publisher publisher = {.account = s->account,
                                             .loop = s->loop,
                                             .from = &from,
                                             .user = slice_str(w->user),
                                             .has_token = !w->configured,
                                             .session = s,
                                             .is_named = true};
    if (is_still_allowed(s, w))
        publish_as(&publisher, w);
    drop_will(s);
}

bool mqtt_will_fits_link(const struct mqtt_host *h, const struct mqtt_will *w)
{
    SCOPED_OUT lines = {.grow = array_grow_out}, reply = MUST_OUT;
    mqtt_properties_read(w->properties, 0, &lines, &reply);
    return mqtt_fits_link(h, w->subject, codec_out_slice(&reply));
}

bool mqtt_will_survives_shutdown(struct mqtt_host *h, const struct mqtt_will *w)
{
    return mqtt_will_is_storable(h, w) && mqtt_settings_now(h).replicas > 1;
}

static bool may_use_targets(struct client *c, const struct mqtt_will *w)
{
    SCOPED_OUT lines = {.grow = array_grow_out}, reply = MUST_OUT;
    mqtt_properties_read(w->properties, 0, &lines, &reply);
    return codec_out_ok(&lines) &&
           mqtt_may_use_targets(c, &(struct mqtt_publication){.subject = w->subject,
                                                              .payload = w->payload,
                                                              .lines = codec_out_slice(&lines),
                                                              .reply = codec_out_slice(&reply)});
}

bool mqtt_will_belongs_in_record(struct client *c)
{
    const struct mqtt_will *w = mqtt_of(c)->will;
    return w != NULL && mqtt_will_is_storable(mqtt_of(c)->host, w) &&
           w->payload.len <= client_max_payload(c) && client_could_publish(c, w->subject) &&
           may_use_targets(c, w);
}

/* Returns whether the will may be published. The will of a user who was removed or revoked is discarded. */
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

/* Publishes the will if this session still owns its record. If another server has taken the record, the
 * client has reconnected there or the will has been published. Without a reply, the reaper keeps trying. */
static void on_record(struct mqtt_session *s, void *, struct mqtt_js_response *answer)
{
    enum mqtt_outcome ownership = mqtt_session_ownership(s, answer);
    if (ownership == MQTT_DONE || (answer->outcome == MQTT_ABSENT && !s->lifecycle.has_will))
        mqtt_will_settle(s);
    else
        s->abandoned = true;
}

/* A will of QoS 0 does not depend on the store, so it is published even if the flush has failed. */
static void on_flushed(struct mqtt_session *s, void *ctx, struct mqtt_js_response *)
{
    if (s->account->host->alone)
        mqtt_will_settle(s);
    else
        mqtt_session_load(s, on_record, ctx);
}

/* Publishes the will after the deliveries of the messages that are being stored, as wait.c does for a
 * PUBLISH. */
static void publish_after_flush(struct mqtt_session *s)
{
    char subject[MQTT_NAME];
    const struct mqtt_request flush = {.kind = "QF",
                                       .retry_timeout = MQTT_SHORT_RETRY_TIMEOUT,
                                       .subject = mqtt_link_subject(s->account, "flush", subject)};
    mqtt_session_request(s, &flush, on_flushed, NULL);
}

void mqtt_will_on_close(struct client *c, struct mqtt_session *s, enum close_reason why)
{
    struct mqtt *m = mqtt_of(c);
    struct mqtt_will *w = m->will;
    if (w == NULL || !may_publish(c, w, why))
        return;
    rate_gate_charge(c->principal.rate, (uint32_t)(w->payload.len + w->properties.len), c->conn.loop->now);
    const struct mqtt_publisher publisher = mqtt_publisher_of(c);
    bool outlasts = s->arms_will && mqtt_will_survives_shutdown(m->host, w);
    if (s->lifecycle.clean || (why == CLOSE_SHUTDOWN && !outlasts))
        w->delay = 0;
    bool overtakes =
        w->qos == 0 && s->writer != NULL && why != CLOSE_SHUTDOWN && mqtt_uses_queues(s->account);
    if (w->delay == 0 && !overtakes && (m->host->alone || (why == CLOSE_SHUTDOWN && !s->abandoned))) {
        publish_as(&publisher, w);
        return;
    }
    s->will = w;
    m->will = NULL;
    if (w->delay > 0)
        s->lifecycle.will_due = mqtt_wall_ns(s->account->host) + w->delay * NS_PER_SECOND;
    else if (overtakes)
        publish_after_flush(s);
    else
        mqtt_session_load(s, on_record, NULL);
}
