/* Distributes an MQTT message: delivers it to live subscribers, stores it for sessions, and updates the
 * retained message. */
#include "delivery/api_guard.h"
#include "base/must.h"
#include "mqtt/retained/retained.h"
#include "mqtt/format/sparkplug.h"
#include "mqtt/retained/sync.h"
#include "mqtt/publish/publish.h"

#include <midge/headers.h>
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
    *out = (struct codec_out){.grow = array_grow_out};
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
    SCOPED_OUT hdr = {.grow = array_grow_out};
    if (c->principal.perms == NULL)
        return true;
    if (p->lines.len > 0) {
        codec_out_put(&hdr, SLICE_LIT("NATS/1.0\r\n"));
        mqtt_properties_expose(p->lines, may_trace, c, &hdr);
    }
    return codec_out_ok(&hdr) && client_may_use_targets(c, &(struct message){.subject = p->subject,
                                                                             .reply = p->reply,
                                                                             .hdr = codec_out_slice(&hdr),
                                                                             .data = p->payload});
}

/* Returns `prefix` followed by the subject, which the caller frees. */
static char *prefixed_subject(const char *prefix, slice subject, size_t *len)
{
    size_t before = strlen(prefix);
    char *text = must_malloc(before + subject.len + 1);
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

static void on_stored(void *ctx, const struct mqtt_message *, const struct mqtt_js_response *answer)
{
    struct mqtt_ack *a = ctx;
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
    if (hdr.len == 0) {
        fail_for_memory(s, a);
        return;
    }
    struct write *w = must_malloc(sizeof *w);
    *w = (struct write){.session = s->session, .ack = a};
    if (retained)
        w->node = mqtt_retained_publish(
            s->account->retained, slice_from(subject, sizeof MQTT_RETAINED_PREFIX - 1), hdr, p->payload);
    if (a != NULL)
        mqtt_ack_wait(a);
    if (!mqtt_write(s->session, mqtt_message_new(subject, hdr, p->payload, 0), flags, on_written, w))
        on_written(w, &(struct mqtt_message){.subject = subject},
                   &MQTT_FAILURE(mqtt_request_failure_reason(s->loop)));
}

/* Stores the message as the retained message of its topic. An empty payload removes the retained message. */
static void retain(const struct mqtt_publisher *s, const struct mqtt_publication *p, slice subject,
                   struct mqtt_ack *a)
{
    SCOPED_OUT hdr = {.grow = array_grow_out};
    char flags[16];
    size_t len, topic_len = mqtt_topic_of(subject, NULL);
    char *to = prefixed_subject("$MQTT.rmsgs.", subject, &len);
    uint8_t *topic = must_malloc(topic_len + 1);
    mqtt_topic_of(subject, topic);
    snprintf(flags, sizeof flags, "%s%x", p->payload.len == 0 ? "-" : "", 1u | (unsigned)p->qos << 1);
    codec_out_put(&hdr, SLICE_LIT("NATS/1.0\r\nNmqtt-RTopic:"));
    codec_out_put(&hdr, codec_headers_value_is_valid(slice_make(topic, topic_len))
                            ? slice_make(topic, topic_len)
                            : subject);
    codec_out_put(&hdr, SLICE_LIT("\r\nNmqtt-RFlags:"));
    codec_out_put(&hdr, slice_str(flags));
    codec_out_put(&hdr, SLICE_LIT("\r\nNmqtt-ROrigin:"));
    codec_out_put(&hdr, slice_str(s->account->host->node));
    /* A reload applies the permissions of the configured user with this name to the message. */
    if (s->user.len > 0 && !s->has_token && codec_headers_value_is_valid(s->user)) {
        codec_out_put(&hdr, SLICE_LIT("\r\nNmqtt-RSource:"));
        codec_out_put(&hdr, s->user);
    }
    codec_out_put(&hdr, SLICE_LIT("\r\n"));
    mqtt_sync_stamp(s->account->sync, subject,
                    (struct mqtt_stamp){slice_str(s->session->hash), s->session->lifecycle.connected},
                    p->is_will, &hdr);
    codec_out_put(&hdr, p->lines);
    codec_out_put(&hdr, SLICE_LIT("\r\n"));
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
}

/* ---- live subscribers ---- */

void mqtt_deliver_live(struct mqtt_account *a, struct net_loop *l, struct origin *from, struct message *m)
{
    struct message_sizes sizes;
    message_sizes(m, &sizes);
    from->mqtt_copy = MQTT_COPY_STORED; /* This applies only if the header has a QoS above 0. */
    delivery_publish(delivery_on(a->host->clients->delivery, l), from, a->account, m);
}

/* Returns whether a response topic may also be the reply subject for NATS subscribers. */
static bool may_be_reply(const struct mqtt_publisher *s, slice topic)
{
    struct delivery *d = delivery_on(s->account->host->clients->delivery, s->loop);
    return !permissions_reserved_reply(topic) && !mqtt_is_jetstream(topic) &&
           !api_guard_reaches_api(d, s->account->account, topic);
}

/* The live message that a PUBREL releases. It is published only after $MQTT_msgs has acknowledged the stored
 * copy, because a duplicate there means that an earlier PUBREL has already published it. */
struct release {
    struct mqtt_ack *ack;
    struct mqtt_message *live; /* It has no body, so its `payload` field is reused for the reply subject. */
    uint64_t id;
};

static uint64_t hash_of_qos2_message_id(const struct mqtt_publication *p)
{
    return hash_bytes(slice_str(p->msg_id), 0) | 1;
}

/* Returns whether an earlier PUBREL delivered the message to everyone except the capturing stream. */
static bool was_qos2_release_interrupted(const struct mqtt_publication *p, const struct mqtt_ack *a)
{
    return a != NULL && a->type == CODEC_MQTT_PUBCOMP &&
           mqtt_get_interrupted_msg_id_hash(a->session, a->id) == (uint32_t)hash_of_qos2_message_id(p);
}

static void on_qos2_copy_stored(void *ctx, const struct mqtt_message *stored,
                                const struct mqtt_js_response *answer)
{
    struct release *r = ctx;
    struct mqtt_ack *a = r->ack;
    struct origin closed = {.from = FROM_CLIENT};
    const struct mqtt_publisher s = {.account = a->session->account,
                                     .loop = a->session->loop,
                                     .from = a->dropped ? &closed : &a->client->origin};
    struct message m = {
        .subject = r->live->subject, .reply = r->live->payload, .hdr = r->live->hdr, .data = stored->payload};
    const struct mqtt_live_copy how = {r->id, .is_repeat = answer->duplicate && !a->staged_here};
    if (answer->outcome == MQTT_DONE && a->staged != 0) /* `staged` is 0 if the retained write failed. */
        a->release_mark = (uint32_t)r->id;
    if (answer->outcome == MQTT_DONE && !mqtt_publish_and_await_puback(&s, &m, a, how))
        mqtt_ack_fail(a, &MQTT_NO_MEMORY);
    mqtt_message_drop(r->live);
    free(r);
    on_stored(a, stored, answer);
}

/* Retains and publishes a Sparkplug birth message under its certificate subject. */
static void publish_birth_certificate(const struct mqtt_publisher *s, const struct mqtt_publication *p,
                                      slice subject, struct mqtt_ack *a)
{
    size_t len;
    char *to = prefixed_subject(SPARKPLUG_CERTIFICATES, subject, &len);
    struct message m = {.subject = slice_make(to, len), .data = p->payload};
    retain(s, p, m.subject, a);
    if (p->payload.len > 0)
        mqtt_deliver_live(s->account, s->loop, s->from, &m);
    free(to);
}

static bool write_stored_copy_and_delay_ack(struct mqtt_ack *a, struct mqtt_session *s,
                                            struct mqtt_message *copy, mqtt_written_fn *fn, void *ctx)
{
    if (!mqtt_write(s, copy, MQTT_WRITE_ORDERED | MQTT_WRITE_ACKED, fn, ctx))
        return false;
    mqtt_of(a->client)->stored_at = s->loop->now;
    mqtt_ack_wait(a);
    return true;
}

void mqtt_store_deferred_session_copy(struct mqtt_ack *a, struct mqtt_session *s, struct mqtt_message *copy)
{
    if (!write_stored_copy_and_delay_ack(a, s, copy, on_stored, a))
        mqtt_ack_fail(a, &MQTT_FAILURE(mqtt_request_failure_reason(s->loop)));
}

/* Stores `p` in $MQTT_msgs, and calls `fn` with the outcome. Returns false on allocation failure. */
static bool store(const struct mqtt_publisher *s, const struct mqtt_publication *p, slice to,
                  struct mqtt_ack *a, mqtt_written_fn *fn, void *ctx)
{
    SCOPED_OUT hdr = {};
    slice block = pub_header(s, p, true, &hdr);
    struct mqtt_message *copy = block.len > 0 ? mqtt_message_new(to, block, p->payload, 0) : NULL;
    return mqtt_capture_defer_session_copy(a, s->session, copy) ||
           write_stored_copy_and_delay_ack(a, s->session, copy, fn, ctx);
}

static bool release(const struct mqtt_publisher *s, const struct mqtt_publication *p, slice to,
                    const struct message *live, struct mqtt_ack *a)
{
    struct release *r = must_malloc(sizeof *r);
    *r = (struct release){a, mqtt_message_new(live->subject, live->hdr, live->reply, 0),
                          hash_of_qos2_message_id(p)};
    if (r->live != NULL && store(s, p, to, a, on_qos2_copy_stored, r))
        return true;
    mqtt_message_drop(r->live);
    free(r);
    return false;
}

static void publish_without_client_ack(const struct mqtt_publisher *s, const struct mqtt_publication *p,
                                       slice to, struct message *live)
{
    SCOPED_OUT hdr = {};
    mqtt_deliver_live(s->account, s->loop, s->from, live);
    if (p->qos == 0)
        return;
    start_write(s, to, pub_header(s, p, true, &hdr), p, NULL);
}

void mqtt_distribute(const struct mqtt_publisher *s, const struct mqtt_publication *said, struct mqtt_ack *a)
{
    struct mqtt_publication p = *said;
    struct codec_out hdr;
    size_t len;
    /* The subject is copied, because the next publish overwrites a mapped subject. */
    char *to = prefixed_subject("$MQTT.msgs.", p.subject, &len);
    if (a != NULL)
        mqtt_ack_wait(a); /* a write that fails at once closes the connection, which must not free `a` yet */
    p.subject = slice_make(to + 11, len - 11);
    p.marks_retain = p.retain && !mqtt_settings_now(s->account->host).no_v5;
    const struct sparkplug kind = sparkplug_of(p.subject);
    const bool is_birth = kind.birth && !kind.certificate, is_repeat = was_qos2_release_interrupted(&p, a);
    if (!is_repeat && is_birth && !p.retain)
        publish_birth_certificate(s, &p, p.subject, a);
    if (!is_repeat && !is_birth && p.retain)
        retain(s, &p, p.subject, a);
    struct message m = {.subject = p.subject,
                        .reply = may_be_reply(s, p.reply) ? p.reply : SLICE_EMPTY,
                        .hdr = pub_header(s, &p, false, &hdr),
                        .data = p.payload};
    bool ok = m.hdr.len > 0;
    if (ok && a == NULL)
        publish_without_client_ack(s, &p, slice_make(to, len), &m);
    else if (ok && (is_repeat || a->is_marked))
        ok = mqtt_publish_and_await_puback(
            s, &m, a, (struct mqtt_live_copy){hash_of_qos2_message_id(&p), .is_repeat = true});
    else if (ok && a->type == CODEC_MQTT_PUBCOMP)
        ok = release(s, &p, slice_make(to, len), &m, a);
    else if (ok)
        ok = mqtt_publish_and_await_puback(s, &m, a, (struct mqtt_live_copy){.id = 0}) &&
             store(s, &p, slice_make(to, len), a, on_stored, a);
    if (!ok)
        fail_for_memory(s, a);
    free(to);
    free(hdr.ptr);
    if (a != NULL)
        mqtt_ack_settle(a);
}
