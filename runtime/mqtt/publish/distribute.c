/* Distributes an MQTT message: delivers it to live subscribers, stores it for sessions, and updates the
 * retained message. */
#include "delivery/api_guard.h"
#include "base/container_of.h"
#include "delivery/mqtt_copy.h"
#include "mqtt/retained/retained.h"
#include "mqtt/format/sparkplug.h"
#include "mqtt/retained/sync.h"
#include "mqtt/publish/publish.h"

#include <midge/subject.h>
#include <stdio.h>
#include <stdlib.h>

/* A trace is published in the client's name, so its permissions decide. Without a client, as for a delayed
 * will, no trace is allowed. */
static bool may_trace(void *client, slice destination)
{
    return client != NULL && client_could_publish(client, destination);
}

/* Builds the header block of the stored copy, or of the copy for live subscribers. The caller frees out->ptr.
 */
static slice pub_header(const struct mqtt_publisher *s, const struct mqtt_publication *p, bool stored,
                        struct codec_out *out)
{
    const char *msg_id = stored ? p->msg_id : "", *session = stored && s->is_named ? s->session->hash : "";
    *out = (struct codec_out){.grow = delivery_text_grow};
    codec_out_put(out, SLICE_LIT("NATS/1.0\r\nNmqtt-Pub:"));
    codec_out_byte(out, (char)('0' + p->qos));
    codec_out_put(out, SLICE_LIT("\r\n"));
    if (p->marks_retain)
        codec_out_put(out, SLICE_LIT(MQTT_RETAIN_LINE));
    if (stored)
        codec_out_put(out, p->lines);
    else
        mqtt_properties_expose(p->lines, may_trace, s->client, out);
    if (session[0] != '\0') {
        codec_out_put(out, SLICE_LIT("Nmqtt-From:"));
        codec_out_put(out, slice_str(session));
        codec_out_put(out, SLICE_LIT("\r\n"));
    }
    if (msg_id[0] != '\0') {
        codec_out_put(out, SLICE_LIT("Nats-Msg-Id:"));
        codec_out_put(out, slice_str(msg_id));
        codec_out_put(out, SLICE_LIT("\r\n"));
    }
    codec_out_put(out, SLICE_LIT("\r\n"));
    return codec_out_ok(out) ? codec_out_slice(out) : SLICE_EMPTY;
}

bool mqtt_may_use_targets(struct client *c, const struct mqtt_publication *p)
{
    struct codec_out hdr = {.grow = delivery_text_grow};
    if (c->principal.perms == NULL)
        return true;
    if (p->lines.len > 0) {
        codec_out_put(&hdr, SLICE_LIT("NATS/1.0\r\n"));
        mqtt_properties_expose(p->lines, may_trace, c, &hdr);
    }
    bool allowed =
        codec_out_ok(&hdr) && client_may_use_targets(c, &(struct message){.subject = p->subject,
                                                                          .reply = p->reply,
                                                                          .hdr = codec_out_slice(&hdr),
                                                                          .data = p->payload});
    free(hdr.ptr);
    return allowed;
}

/* Returns `prefix` followed by the subject, which the caller frees, or NULL on allocation failure. */
static char *prefixed_subject(const char *prefix, slice subject, size_t *len)
{
    size_t before = strlen(prefix);
    char *text = malloc(before + subject.len + 1);
    if (text == NULL)
        return NULL;
    *len = before + subject.len;
    memcpy(text, prefix, before);
    memcpy(text + before, subject.ptr, subject.len);
    text[*len] = '\0';
    return text;
}

/* Handles an allocation failure. The publisher must get no acknowledgement, and a staged message must
 * stay. */
static void fail_for_memory(const struct mqtt_publisher *s, struct mqtt_ack *a)
{
    if (a != NULL)
        mqtt_ack_fail(a, &MQTT_NO_MEMORY);
    else
        log_err(s->account->host->clients->log, "out of memory: an MQTT will or QoS 0 message is lost");
}

/* ---- writes ---- */

/* A write of a retained message or a will. */
struct write {
    struct mqtt_session *session;
    struct mqtt_ack *ack;   /* The acknowledgement that waits for this write, or NULL. */
    struct mqtt_node *node; /* The retained message's node in the index, or NULL. */
};

static void on_stored(void *ctx, const struct mqtt_message *m, const struct mqtt_js_response *answer)
{
    struct mqtt_ack *a = ctx;
    (void)m;
    if (answer->outcome != MQTT_DONE)
        mqtt_ack_fail(a, answer);
    else
        mqtt_of(a->client)->stored_at = a->client->conn.loop->now;
    mqtt_ack_settle(a);
}

static void log_failure(const struct mqtt_session *s, slice subject, const struct mqtt_js_error *e)
{
    char why[MQTT_ERROR_MAX];
    bool retained = slice_starts(subject, SLICE_LIT(MQTT_RETAINED_PREFIX));
    subject = slice_from(subject, retained ? sizeof MQTT_RETAINED_PREFIX - 1 : sizeof QUEUES_TOPICS - 1);
    log_err(s->account->host->clients->log,
            "%s%sunable to store %s for account \"%.*s\", subject \"%.*s\": %s",
            s->client != NULL ? s->client->label : "", s->client != NULL ? " - " : "",
            retained ? "retained message" : "will", LOG_SLICE(s->account->account->name), LOG_SLICE(subject),
            mqtt_error_text(e, why));
}

static void on_written(void *ctx, const struct mqtt_message *m, const struct mqtt_js_response *answer)
{
    struct write *w = ctx;
    if (w->node != NULL)
        mqtt_retained_stored(w->session->account->retained, w->node,
                             answer->outcome == MQTT_DONE ? answer->seq : 0);
    if (w->node != NULL && slice_eq_str(answer->error.description, MQTT_NO_RESPONDERS))
        mqtt_account_recheck(w->session->account); /* The next login creates a deleted stream again. */
    if (answer->outcome != MQTT_DONE)
        log_failure(w->session, m->subject, &answer->error);
    if (w->ack != NULL)
        on_stored(w->ack, m, answer);
    free(w);
}

static void start_write(const struct mqtt_publisher *s, slice subject, slice hdr,
                        const struct mqtt_publication *p, struct mqtt_ack *a)
{
    bool retained = slice_starts(subject, SLICE_LIT(MQTT_RETAINED_PREFIX));
    unsigned flags = (retained ? MQTT_WRITE_REPLACES : MQTT_WRITE_ORDERED) |
                     (p->is_will ? MQTT_WRITE_WILL : 0u) | (a != NULL ? MQTT_WRITE_ACKED : 0u);
    struct write *w = hdr.len == 0 ? NULL : malloc(sizeof *w);
    if (w == NULL) {
        fail_for_memory(s, a);
        return;
    }
    *w = (struct write){.session = s->session, .ack = a};
    if (retained)
        w->node = mqtt_retained_publish(
            s->account->retained, slice_from(subject, sizeof MQTT_RETAINED_PREFIX - 1), hdr, p->payload);
    if (a != NULL)
        mqtt_ack_wait(a);
    if (!mqtt_write(s->session, mqtt_message_new(subject, hdr, p->payload, 0), flags, on_written, w))
        on_written(w, &(struct mqtt_message){.subject = subject},
                   &MQTT_FAILURE(s->loop->stopping ? "server shutdown" : "out of memory"));
}

/* Stores the message as the retained message of its topic. An empty payload removes the retained message. */
static void retain(const struct mqtt_publisher *s, const struct mqtt_publication *p, slice subject,
                   struct mqtt_ack *a)
{
    struct codec_out hdr = {.grow = delivery_text_grow};
    char flags[16];
    size_t len, topic_len = mqtt_topic_of(subject, NULL);
    char *to = prefixed_subject("$MQTT.rmsgs.", subject, &len);
    uint8_t *topic = malloc(topic_len + 1);
    if (to != NULL && topic != NULL) {
        mqtt_topic_of(subject, topic);
        snprintf(flags, sizeof flags, "%s%x", p->payload.len == 0 ? "-" : "", 1u | (unsigned)p->qos << 1);
        codec_out_put(&hdr, SLICE_LIT("NATS/1.0\r\nNmqtt-RTopic:"));
        codec_out_put(&hdr, mqtt_fits_header(slice_make(topic, topic_len)) ? slice_make(topic, topic_len)
                                                                           : subject);
        codec_out_put(&hdr, SLICE_LIT("\r\nNmqtt-RFlags:"));
        codec_out_put(&hdr, slice_str(flags));
        codec_out_put(&hdr, SLICE_LIT("\r\nNmqtt-ROrigin:"));
        codec_out_put(&hdr, slice_str(s->account->host->node));
        /* A reload applies the permissions of the configured user with this name to the message. */
        if (s->user.len > 0 && !s->has_token && mqtt_fits_header(s->user)) {
            codec_out_put(&hdr, SLICE_LIT("\r\nNmqtt-RSource:"));
            codec_out_put(&hdr, s->user);
        }
        codec_out_put(&hdr, SLICE_LIT("\r\n"));
        mqtt_sync_stamp(s->account->sync, subject, &hdr);
        codec_out_put(&hdr, p->lines);
        codec_out_put(&hdr, SLICE_LIT("\r\n"));
    }
    if (p->payload.len > 0)
        mqtt_sync_own(s->account->sync, s->loop, subject);
    else if (hdr.len > 0 && codec_out_ok(&hdr))
        mqtt_sync_own_removal(s->account->sync, subject, codec_out_slice(&hdr));
    if (hdr.len == 0 || !codec_out_ok(&hdr))
        fail_for_memory(s, a);
    else
        start_write(s, slice_make(to, len), codec_out_slice(&hdr), p, a);
    free(to);
    free(topic);
    free(hdr.ptr);
}

/* ---- live subscribers ---- */

static void deliver_to_subscribers(const struct mqtt_publisher *s, struct message *m)
{
    struct message_sizes sizes;
    message_sizes(m, &sizes);
    s->from->mqtt_copy = MQTT_COPY_STORED; /* This applies only if the header has a QoS above 0. */
    delivery_publish(delivery_on(s->account->host->clients->delivery, s->loop), s->from, s->account->account,
                     m);
}

/* Returns whether a response topic may also be the reply subject for NATS subscribers. */
static bool may_be_reply(const struct mqtt_publisher *s, slice topic)
{
    struct delivery *d = delivery_on(s->account->host->clients->delivery, s->loop);
    return !permissions_reserved_reply(topic) && !mqtt_is_jetstream(topic) &&
           !api_guard_reaches_api(d, s->account->account, topic);
}

/* Returns true if the client stays connected when a capturing stream is full. Only the PUBACK of MQTT 5 can
 * report that. Any other client learns of it by a disconnect, unless ack_when_stream_full is set. */
static bool stays_connected_when_full(const struct mqtt_ack *a)
{
    return (a->type == CODEC_MQTT_PUBACK && mqtt_is_v5(a->client)) ||
           mqtt_settings_now(mqtt_of(a->client)->account->host).ack_when_stream_full;
}

/* Handles the reply of a stream that captures the topic. A message that the stream can never accept is
 * acknowledged, because its client would otherwise repeat it for ever. A message within an atomic batch gets
 * an empty reply. */
static void on_captured(void *ctx, const struct mqtt_reply *reply)
{
    struct mqtt_ack *a = ctx;
    struct mqtt_js_response answer;
    char why[MQTT_ERROR_MAX];
    if (!mqtt_parse_response(reply, &answer) && (reply->failed != NULL || reply->data.len > 0)) {
        log_limited_key(
            a->client->host->log, LOG_WRN, SLICE_LIT("mqtt capture"),
            "%s - The stream that captures an MQTT topic has not stored a message: %s (stream '%.*s')",
            a->client->label, mqtt_error_text(&answer.error, why), LOG_SLICE(answer.stream));
        bool is_full = answer.outcome == MQTT_FULL;
        if (answer.outcome == MQTT_TRANSIENT || (is_full && !stays_connected_when_full(a)))
            mqtt_ack_fail(a, &answer);
        else if (a->type == CODEC_MQTT_PUBACK)
            a->reason = is_full ? MQTT_QUOTA : MQTT_UNSPECIFIED;
    }
    free(answer.memory);
    mqtt_ack_settle(a);
}

struct capture {
    struct mqtt_capture hook;
    const struct mqtt_publisher *publisher;
    struct mqtt_ack *ack;
    bool is_public, failed;
};

static slice expect_ack(struct mqtt_capture *hook)
{
    struct capture *c = CONTAINER_OF(hook, struct capture, hook);
    slice reply =
        mqtt_expect_reply(c->publisher->account, c->publisher->loop, c->is_public, on_captured, c->ack);
    if (reply.len > 0)
        mqtt_ack_wait(c->ack);
    c->failed |= reply.len == 0;
    return reply;
}

static bool is_confirmed(const struct mqtt_account *a, slice subject)
{
    const struct mqtt_settings settings = mqtt_settings_now(a->host);
    bool found = false;
    for (size_t i = 0; !found && i < settings.confirmed_count; i++)
        found = codec_subject_matches(settings.confirmed[i], subject);
    return found || (settings.cluster_captures != NULL &&
                     settings.cluster_captures(settings.cluster_ctx, a->account->name, subject));
}

/* Publishes the live copy. `a`, unless it is NULL, waits for the stream that captures it. Only a reply
 * subject in the message itself reaches a stream on another server. */
static void publish_live(const struct mqtt_publisher *s, struct message *m, struct mqtt_ack *a)
{
    struct capture capture = {
        {expect_ack}, s, a, .is_public = a != NULL && is_confirmed(s->account, m->subject)};
    if (capture.is_public)
        m->reply = expect_ack(&capture.hook);
    s->from->capture = a != NULL && !capture.is_public ? &capture.hook : NULL;
    deliver_to_subscribers(s, m);
    s->from->capture = NULL;
    if (capture.failed)
        fail_for_memory(s, a);
}

/* Retains and publishes a Sparkplug birth message under its certificate subject. */
static void publish_birth_certificate(const struct mqtt_publisher *s, const struct mqtt_publication *p,
                                      slice subject, struct mqtt_ack *a)
{
    size_t len;
    char *to = prefixed_subject(SPARKPLUG_CERTIFICATES, subject, &len);
    if (to == NULL) {
        fail_for_memory(s, a);
        return;
    }
    struct message m = {.subject = slice_make(to, len), .data = p->payload};
    retain(s, p, m.subject, a);
    if (p->payload.len > 0)
        deliver_to_subscribers(s, &m);
    free(to);
}

static void store(const struct mqtt_publisher *s, const struct mqtt_publication *p, slice to,
                  struct mqtt_ack *a)
{
    struct codec_out hdr;
    slice block = pub_header(s, p, true, &hdr);
    if (a == NULL) {
        start_write(s, to, block, p, NULL);
    } else if (block.len > 0 && mqtt_write(s->session, mqtt_message_new(to, block, p->payload, 0),
                                           MQTT_WRITE_ORDERED | MQTT_WRITE_ACKED, on_stored, a)) {
        mqtt_of(a->client)->stored_at = s->loop->now;
        mqtt_ack_wait(a);
    } else {
        fail_for_memory(s, a);
    }
    free(hdr.ptr);
}

void mqtt_distribute(const struct mqtt_publisher *s, const struct mqtt_publication *said, struct mqtt_ack *a)
{
    struct mqtt_publication p = *said;
    struct codec_out hdr;
    size_t len;
    /* The subject is copied, because the next publish overwrites a mapped subject. */
    char *to = prefixed_subject("$MQTT.msgs.", p.subject, &len);
    if (to == NULL) {
        fail_for_memory(s, a);
        return;
    }
    if (a != NULL)
        mqtt_ack_wait(a); /* a write that fails at once closes the connection, which must not free `a` yet */
    p.subject = slice_make(to + 11, len - 11);
    p.marks_retain = p.retain && !mqtt_settings_now(s->account->host).no_v5;
    const struct sparkplug kind = sparkplug_of(p.subject);
    if (kind.birth && !kind.certificate) {
        if (!p.retain)
            publish_birth_certificate(s, &p, p.subject, a);
    } else if (p.retain) {
        retain(s, &p, p.subject, a);
    }
    struct message m = {.subject = p.subject,
                        .reply = may_be_reply(s, p.reply) ? p.reply : SLICE_EMPTY,
                        .hdr = pub_header(s, &p, false, &hdr),
                        .data = p.payload};
    if (m.hdr.len == 0)
        fail_for_memory(s, a);
    else
        publish_live(s, &m, a);
    if (m.hdr.len > 0 && p.qos > 0)
        store(s, &p, slice_make(to, len), a);
    free(to);
    free(hdr.ptr);
    if (a != NULL)
        mqtt_ack_settle(a);
}
