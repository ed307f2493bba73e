/* Messages to MQTT clients. All of it runs on the loop of whoever publishes. */
#include "mqtt/mqtt_i.h"
#include "mqtt/sparkplug.h"

#include <midge/ack.h>
#include <midge/headers.h>
#include <stdlib.h>

#define HEAD_MAX   13   /* type, length, length of the topic, id, length of the properties */
#define SHARE_MIN  8192 /* larger payloads are not copied */
#define ALIAS_ROOM 5    /* an alias, and what it may add to the lengths */

static size_t put_length(uint8_t *out, size_t n)
{
    size_t at = 0;
    do {
        out[at++] = (uint8_t)((n & 0x7f) | (n > 0x7f ? 0x80 : 0));
        n >>= 7;
    } while (n > 0);
    return at;
}

static int64_t now_ms(const struct client *c)
{
    return env_wall_ns(c->host->env) / 1000000;
}

/* What stands in a PUBLISH of MQTT 5, without its alias. */
static void put_properties(const struct client *to, const struct mqtt_out *p, struct codec_out *out)
{
    const struct codec_mqtt_property id = {
        .id = CODEC_MQTT_SUBSCRIPTION_ID, .value = CODEC_MQTT_VARINT, .number = p->options & MQTT_OPTIONS_ID};
    mqtt_properties_write(p->hdr, p->reply, p->stored, now_ms(to), out);
    if (id.number != 0)
        mqtt_property_put(out, &id);
    if (!codec_out_ok(out))
        out->len = 0; /* without them rather than not at all */
}

/* True: the alias says the topic. The outbox's lock is held. */
static bool put_alias(struct client *to, slice subject, struct codec_out *out)
{
    struct mqtt *m = mqtt_of(to);
    bool known;
    const struct codec_mqtt_property alias = {
        .id = CODEC_MQTT_TOPIC_ALIAS,
        .value = CODEC_MQTT_U16,
        .number = mqtt_alias_choose(&m->own_aliases, m->alias_max, subject, &known)};
    size_t before = out->len;
    if (alias.number != 0)
        mqtt_property_put(out, &alias);
    if (codec_out_ok(out))
        return known;
    out->len = before;
    return false;
}

/* A PUBLISH but for its payload. */
struct head {
    struct codec_out more; /* properties; to be freed */
    size_t topic;          /* length */
    size_t rest;           /* "remaining length" */
};

static void measure(struct head *h, const struct mqtt_out *p, bool v5)
{
    uint8_t room[4];
    h->rest = 2 + h->topic + (p->id != 0 ? 2 : 0) + (v5 ? put_length(room, h->more.len) : 0) + h->more.len +
              p->payload.len;
}

/* false: the packet is longer than the client takes. */
static bool plan(struct client *to, const struct mqtt_out *p, struct head *h)
{
    uint32_t most = mqtt_of(to)->max_packet;
    uint8_t room[4];
    bool v5 = mqtt_is_v5(to);
    *h = (struct head){.more = {.grow = delivery_text_grow}, .topic = mqtt_topic_of(p->subject, NULL)};
    if (v5)
        put_properties(to, p, &h->more);
    measure(h, p, v5);
    size_t size = 1 + put_length(room, h->rest) + h->rest;
    if (most > 0 && size > most) {
        free(h->more.ptr);
        return false;
    }
    if (v5 && (most == 0 || size + ALIAS_ROOM <= most)) {
        if (put_alias(to, p->subject, &h->more))
            h->topic = 0;
        measure(h, p, v5);
    }
    return true;
}

static uint8_t *put_head(uint8_t *end, const struct mqtt_out *p, const struct head *h, bool v5)
{
    *end++ = (uint8_t)(CODEC_MQTT_PUBLISH << 4 | p->flags);
    end += put_length(end, h->rest);
    *end++ = (uint8_t)(h->topic >> 8);
    *end++ = (uint8_t)h->topic;
    if (h->topic > 0)
        end += mqtt_topic_of(p->subject, end);
    if (p->id != 0) {
        *end++ = (uint8_t)(p->id >> 8);
        *end++ = (uint8_t)p->id;
    }
    if (v5)
        end += put_length(end, h->more.len);
    if (h->more.len > 0)
        memcpy(end, h->more.ptr, h->more.len);
    return end + h->more.len;
}

static bool put_publish(struct client *to, const struct mqtt_out *p, struct body *shared, struct touched *t)
{
    struct outbox *o = &to->conn.out;
    struct head h;
    if (!plan(to, p, &h))
        return false;
    if (shared != NULL && p->payload.len < SHARE_MIN)
        shared = NULL;
    uint8_t *at = outbox_room(o, HEAD_MAX + h.topic + h.more.len + (shared != NULL ? 0 : p->payload.len));
    if (at == NULL) {
        outbox_touch(o, t); /* its owner learns that there is no memory */
        free(h.more.ptr);
        return true;
    }
    uint8_t *end = put_head(at, p, &h, mqtt_is_v5(to));
    free(h.more.ptr);
    if (shared == NULL && p->payload.len > 0) {
        memcpy(end, p->payload.ptr, p->payload.len);
        end += p->payload.len;
    }
    outbox_put(o, (size_t)(end - at), t);
    if (shared != NULL)
        outbox_put_body(o, shared, p->payload.ptr, p->payload.len, t);
    return true;
}

/* A death says when it happened: the copy for this client alone is changed. false: nothing was to be changed.
 */
static bool put_death(struct client *to, const struct mqtt_out *p, struct touched *t, bool *fits)
{
    uint8_t *payload = malloc(p->payload.len + SPARKPLUG_DEATH_ROOM);
    uint64_t ms = (uint64_t)env_wall_ns(to->host->env) / 1000000;
    size_t n = payload == NULL ? 0 : sparkplug_death(p->payload, ms, payload);
    if (n > 0) {
        struct mqtt_out changed = *p;
        changed.payload = slice_make(payload, n);
        *fits = put_publish(to, &changed, NULL, t);
    }
    free(payload);
    return n > 0;
}

static void trace(struct client *to, const struct mqtt_out *p)
{
    uint8_t *topic = malloc(p->subject.len + 1);
    if (topic == NULL)
        return;
    const struct codec_mqtt_event ev = {
        .type = CODEC_MQTT_PUBLISH,
        .publish = {.dup = (p->flags & 8) != 0,
                    .qos = (uint8_t)(p->flags >> 1 & 3),
                    .retain = (p->flags & 1) != 0,
                    .packet_id = p->id,
                    .topic = slice_make(topic, mqtt_topic_of(p->subject, topic)),
                    .size = (uint32_t)p->payload.len}};
    mqtt_trace_out(to, &ev);
    free(topic);
}

/* With allow_responses, an MQTT 5 client may publish to the response topic that it is sent. */
static void note_reply(struct client *to, const struct mqtt_out *p)
{
    slice reply = p->reply;
    if (mqtt_is_v5(to) && (reply.len > 0 || codec_headers_get(p->hdr, SLICE_LIT("Nmqtt-Reply"), &reply)))
        client_note_reply(to, reply, env_mono_ns(to->host->env));
}

bool mqtt_put_publish(struct client *to, const struct mqtt_out *p, struct body *shared, struct touched *t)
{
    struct mqtt_out out = *p;
    const struct sparkplug kind = sparkplug_of(p->subject);
    bool fits;
    if (!mqtt_has_topic(p->subject))
        return false;
    if (p->reply.len > 0 || p->hdr.len > 0)
        note_reply(to, p);
    if (kind.death && !kind.certificate && put_death(to, p, t, &fits))
        return fits;
    if (kind.birth && kind.certificate && out.id == 0)
        out.flags |= 1;
    if (client_tracing(to))
        trace(to, &out);
    return put_publish(to, &out, shared, t);
}

/* The QoS with which MQTT published it; 0 of messages that are not MQTT's, too. */
static int published_qos(const struct message *m)
{
    slice value;
    if (m->hdr.len == 0 || !codec_headers_get(m->hdr, SLICE_LIT("Nmqtt-Pub"), &value) || value.len == 0 ||
        value.ptr[0] < '0' || value.ptr[0] > '9')
        return 0;
    return value.ptr[0] - '0';
}

/* The bit for the first byte, if the subscriber wants to know. */
static uint8_t retain_flag(uint32_t options, const struct message *m)
{
    slice value;
    return (options & MQTT_AS_PUBLISHED) && m->hdr.len > 0 &&
           codec_headers_get(m->hdr, SLICE_LIT("Nmqtt-Retain"), &value);
}

static bool denies(const struct client *to, const struct sub *sub, slice subject)
{
    return (sub->flags & CLIENT_SUB_CHECK_DENY) && !client_may_receive(to, subject, sub_queue(sub));
}

static bool begins(slice s, const char *with)
{
    size_t n = strlen(with);
    return s.len >= n && memcmp(s.ptr, with, n) == 0;
}

/* ---- what comes on the filter itself: QoS 0 ---- */

static bool is_for(const struct sub *sub, const struct origin *from, const struct message *m)
{
    slice subject = message_shown(m);
    if (from->from == FROM_INTERNAL && begins(m->reply, "$JS.ACK."))
        return false; /* a consumer of somebody else */
    if ((sub->max & MQTT_NO_LOCAL) && from->self == (const void *)sub->target)
        return false;
    if ((sub->flags & MQTT_SUB_RESERVED) && subject.ptr[0] == '$')
        return false;
    return !(sub->flags & MQTT_SUB_STORED) || published_qos(m) == 0;
}

static enum delivery_verdict direct_take(struct delivery *d, struct origin *from, struct sub *sub,
                                         struct message *m)
{
    struct client *to = (struct client *)sub->target;
    struct outbox *o = &to->conn.out;
    if (!is_for(sub, from, m) || mqtt_has_expired(m->hdr, now_ms(to)))
        return DELIVERY_NO;
    struct body *shared = m->data.len >= SHARE_MIN ? message_share(m) : NULL;
    const struct mqtt_out p = {.subject = message_shown(m),
                               .payload = m->data,
                               .hdr = m->hdr,
                               .reply = m->reply,
                               .options = sub->max,
                               .flags = retain_flag(sub->max, m)};
    outbox_lock(o);
    bool open = o->state == OUTBOX_OPEN && !sub_closed(sub) && !denies(to, sub, p.subject);
    if (open && o->stalls && from->patient) {
        outbox_unlock(o);
        return DELIVERY_NOT_NOW;
    }
    bool sent = open && mqtt_put_publish(to, &p, shared, &d->loop->touched);
    if (sent) {
        o->last = d->loop->now;
        sub->delivered++;
    }
    outbox_unlock(o);
    return sent ? DELIVERY_YES : DELIVERY_NO;
}

const struct delivery_ops mqtt_delivery_ops = {.take = direct_take};

/* ---- what a consumer of the session delivers ---- */

/* A packet id for a message: the one that it had before, or a new one. NULL: not now. */
static struct mqtt_pending *pending_for(struct mqtt_session *s, struct mqtt_feed *f, const struct message *m,
                                        const struct codec_ack_reply *ack, int qos)
{
    struct mqtt_pending *p = ack->delivered > 1 ? mqtt_pending_of(s, f, ack->stream_seq) : NULL;
    if (p != NULL)
        return p;
    if (s->publishes >= s->max_pending ||
        s->publishes >= atomic_load_explicit(&s->account->host->max_ack_pending, memory_order_relaxed))
        return NULL;
    uint16_t id = mqtt_next_id(s);
    p = id == 0 ? NULL : mqtt_pending_add(s, id, m->reply);
    if (p == NULL)
        return NULL;
    p->feed = f;
    p->seq = ack->stream_seq;
    p->state = MQTT_PENDING_ACK;
    p->qos = (uint8_t)qos;
    s->publishes++;
    return p;
}

/* MQTT 5 wants nothing twice over one connection. */
static bool was_sent(const struct mqtt_pending *p, const struct mqtt_session *s, const struct client *to)
{
    return mqtt_is_v5(to) && p->connection == s->connection;
}

static void put_pubrel(struct client *to, uint16_t id, struct touched *t)
{
    struct outbox *o = &to->conn.out;
    uint8_t *at = outbox_room(o, 4);
    if (at == NULL) {
        outbox_touch(o, t);
        return;
    }
    const uint8_t packet[] = {CODEC_MQTT_PUBREL << 4 | 2, 2, (uint8_t)(id >> 8), (uint8_t)id};
    memcpy(at, packet, sizeof packet);
    outbox_put(o, sizeof packet, t);
}

/* The session's lock and the outbox's are held. */
static enum delivery_verdict deliver_pubrel(struct mqtt_feed *f, struct client *to, const struct message *m,
                                            const struct codec_ack_reply *ack, struct touched *t)
{
    struct mqtt_session *s = f->session;
    slice value;
    unsigned id = 0;
    if (!codec_headers_get(m->hdr, SLICE_LIT("Nmqtt-PubRel"), &value))
        return DELIVERY_NO;
    for (size_t i = 0; i < value.len && id <= UINT16_MAX; i++)
        id = id * 10 + (unsigned)(value.ptr[i] - '0');
    if (id == 0 || id > UINT16_MAX)
        return DELIVERY_NO;
    struct mqtt_pending *p = mqtt_pending_find(s, (uint16_t)id);
    if (p != NULL && p->state == MQTT_PENDING_COMP && was_sent(p, s, to))
        return DELIVERY_YES;
    if (p != NULL)
        mqtt_pending_remove(s, p);
    p = mqtt_pending_add(s, (uint16_t)id, m->reply); /* it is acknowledged by PUBCOMP now */
    if (p == NULL)
        return DELIVERY_NO;
    p->feed = f;
    p->seq = ack->stream_seq;
    p->state = MQTT_PENDING_COMP;
    p->connection = s->connection;
    put_pubrel(to, (uint16_t)id, t);
    return DELIVERY_YES;
}

/* *unwanted: it is too long for the client. */
static enum delivery_verdict deliver_stored(struct mqtt_feed *f, struct client *to, const struct message *m,
                                            const struct codec_ack_reply *ack, struct touched *t,
                                            bool *unwanted)
{
    slice subject = slice_from(message_shown(m), sizeof "$MQTT.msgs." - 1);
    int qos = published_qos(m);
    if (qos > f->qos)
        qos = f->qos;
    if (qos == 0)
        return DELIVERY_YES; /* as if it had been sent: nobody acknowledges it */
    struct mqtt_pending *p = pending_for(f->session, f, m, ack, qos);
    if (p == NULL)
        return DELIVERY_YES; /* JetStream sends it again after a while */
    if (p->state != MQTT_PENDING_ACK || was_sent(p, f->session, to))
        return DELIVERY_YES; /* its PUBREC is here, or may still come */
    p->connection = f->session->connection;
    const struct mqtt_out out = {
        .subject = subject,
        .payload = m->data,
        .hdr = m->hdr,
        .stored = true,
        .options = f->options,
        .flags = (uint8_t)(qos << 1 | (ack->delivered > 1 ? 8 : 0) | retain_flag(f->options, m)),
        .id = p->id};
    *unwanted = !mqtt_put_publish(to, &out, NULL, t);
    if (*unwanted)
        mqtt_pending_remove(f->session, p);
    return DELIVERY_YES;
}

/* Nobody wants it: so that it does not come again. */
static bool is_unwanted(const struct mqtt_feed *f, const struct client *to, const struct message *m)
{
    slice subject = message_shown(m);
    if (f->pubrel || !begins(subject, "$MQTT.msgs."))
        return false;
    subject = slice_from(subject, sizeof "$MQTT.msgs." - 1);
    slice publisher;
    if ((f->options & MQTT_NO_LOCAL) && codec_headers_get(m->hdr, SLICE_LIT("Nmqtt-From"), &publisher) &&
        slice_eq_str(publisher, f->session->hash))
        return true;
    return mqtt_has_expired(m->hdr, now_ms(to)) ||
           (f->reserved && subject.len > 0 && subject.ptr[0] == '$') ||
           !client_may_receive(to, subject, SLICE_EMPTY);
}

/* The connection's user may differ from the one who subscribed, or may have lost the permission since. */
static bool is_allowed(const struct mqtt_feed *f, const struct client *to)
{
    slice filter = slice_str(f->id);
    if (filter.len > 4 && slice_eq_str(slice_from(filter, filter.len - 4), " fwc"))
        filter.len -= 4;
    return f->pubrel || client_may_subscribe(to, filter, SLICE_EMPTY);
}

enum delivery_verdict mqtt_feed_take(struct delivery_service *service, struct delivery *d,
                                     struct origin *from, struct message *m)
{
    struct mqtt_feed *f = (struct mqtt_feed *)(void *)service;
    struct mqtt_session *s = f->session;
    struct codec_ack_reply ack;
    enum delivery_verdict verdict = DELIVERY_NO;
    bool unwanted = false;
    if (!codec_ack_reply_read(m->reply, &ack))
        return DELIVERY_NO;
    pthread_mutex_lock(&s->lock);
    struct client *to = f->sub == NULL ? NULL : s->owner;
    if (to != NULL) {
        struct outbox *o = &to->conn.out;
        outbox_lock(o);
        bool allowed = is_allowed(f, to);
        unwanted = allowed && is_unwanted(f, to, m);
        if (o->state != OUTBOX_OPEN || unwanted || !allowed)
            verdict = DELIVERY_NO;
        else if (o->stalls && from->patient)
            verdict = DELIVERY_NOT_NOW;
        else if (f->pubrel)
            verdict = deliver_pubrel(f, to, m, &ack, &d->loop->touched);
        else if (begins(message_shown(m), "$MQTT.msgs."))
            verdict = deliver_stored(f, to, m, &ack, &d->loop->touched, &unwanted);
        outbox_unlock(o);
    }
    pthread_mutex_unlock(&s->lock);
    if (!unwanted)
        return verdict;
    struct origin self = {.from = FROM_INTERNAL};
    struct message done = {.subject = m->reply, .size_text = SLICE_LIT("0")};
    delivery_publish_inside(d, &self, s->account->account, &done);
    return DELIVERY_YES;
}
