/* Encodes PUBLISH packets, and delivers what arrives on a filter's own subscription, which has QoS 0, on the
 * publisher's loop. QoS 1 and 2 and retained messages go through queue.c. */
#include "mqtt/delivery/copy.h"
#include "base/must.h"
#include "delivery/msg_trace.h"
#include "mqtt/session/crossing.h"
#include "mqtt/session/session.h"
#include "mqtt/format/sparkplug.h"

#include <midge/headers.h>
#include <stdlib.h>

/* Bytes for the type, remaining length, topic length, packet id and property length. */
#define HEAD_MAX   13
#define SHARE_MIN  8192 /* larger payloads are not copied */
#define ALIAS_ROOM 5    /* Bytes for an alias property, and for the growth of the length fields. */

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
    return mqtt_wall_ns(mqtt_of(c)->host) / 1000000;
}

/* Encodes the MQTT 5 properties of a PUBLISH, except its topic alias. */
static void put_properties(const struct client *to, const struct mqtt_out *p, struct codec_out *out)
{
    const struct codec_mqtt_property id = {
        .id = CODEC_MQTT_SUBSCRIPTION_ID, .value = CODEC_MQTT_VARINT, .number = p->options & MQTT_OPTIONS_ID};
    mqtt_properties_write(p->hdr, p->reply, p->stored, now_ms(to), out);
    if (id.number != 0)
        mqtt_property_put(out, &id);
    if (!codec_out_ok(out))
        out->len = 0; /* After an allocation failure, the message is sent without properties. */
}

/* Appends a topic alias, if one is to be used. Returns true if the client knows the alias, so that the topic
 * can be omitted. The outbox's lock is held. */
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

/* The parts and sizes of a PUBLISH, apart from its payload. */
struct head {
    struct codec_out more; /* The encoded properties, which the caller frees. */
    size_t topic;          /* The length of the topic. */
    size_t rest;           /* The packet's Remaining Length. */
};

static void measure(struct head *h, const struct mqtt_out *p, bool v5)
{
    uint8_t room[4];
    h->rest = 2 + h->topic + (p->id != 0 ? 2 : 0) + (v5 ? put_length(room, h->more.len) : 0) + h->more.len +
              p->payload.len;
}

/* Computes the head of a PUBLISH. Returns false if the packet exceeds the client's maximum packet size. */
static bool prepare_head(struct client *to, const struct mqtt_out *p, struct head *h)
{
    uint32_t most = mqtt_of(to)->max_packet;
    uint8_t room[4];
    bool v5 = mqtt_is_v5(to);
    *h = (struct head){.more = {.grow = array_grow_out}, .topic = mqtt_topic_of(p->subject, NULL)};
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

/* Counts a PUBLISH for the connection, and in the calling loop's counters of the server and the account. */
static void count_outbound(struct client *to, const struct delivery *d, size_t size)
{
    struct client_counters *server = &to->host->per_loop[d->slot].counters;
    to->conn.out.msgs++;
    to->conn.out.bytes += size;
    counter_add(&server->out_msgs, 1);
    counter_add(&server->out_bytes, size);
    counter_add(&mqtt_of(to)->account->account->cells[d->slot].out_msgs, 1);
    counter_add(&mqtt_of(to)->account->account->cells[d->slot].out_bytes, size);
}

static bool put_publish(struct client *to, const struct mqtt_out *p, struct body *shared, struct delivery *d)
{
    struct outbox *o = &to->conn.out;
    struct touched *t = &d->loop->touched;
    struct head h;
    if (!prepare_head(to, p, &h))
        return false;
    if (shared != NULL && p->payload.len < SHARE_MIN)
        shared = NULL;
    uint8_t *at = outbox_room(o, HEAD_MAX + h.topic + h.more.len + (shared != NULL ? 0 : p->payload.len));
    if (at == NULL) {
        outbox_touch(o, t); /* The outbox's owner thus learns of the allocation failure. */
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
    count_outbound(to, d, p->payload.len);
    return true;
}

/* Sends this client a Sparkplug death message whose timestamp is set to now. Returns false and sends nothing
 * if the payload cannot be rewritten. Otherwise `*fits` receives the result of put_publish. */
static bool put_death(struct client *to, const struct mqtt_out *p, struct delivery *d, bool *fits)
{
    uint8_t *payload = malloc(p->payload.len + SPARKPLUG_DEATH_ROOM);
    uint64_t ms = (uint64_t)env_wall_ns(to->host->env) / 1000000;
    size_t n = payload == NULL ? 0 : sparkplug_death(p->payload, ms, payload);
    if (n > 0) {
        struct mqtt_out changed = *p;
        changed.payload = slice_make(payload, n);
        *fits = put_publish(to, &changed, NULL, d);
    }
    free(payload);
    return n > 0;
}

static void trace(struct client *to, const struct mqtt_out *p)
{
    uint8_t *topic = must_malloc(p->subject.len + 1);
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
    if (mqtt_is_v5(to) &&
        (reply.len > 0 || codec_headers_get_unchecked(p->hdr, SLICE_LIT("Nmqtt-Reply"), &reply)))
        client_note_reply(to, reply, env_mono_ns(to->host->env));
}

bool mqtt_put_publish(struct client *to, const struct mqtt_out *p, struct body *shared, struct delivery *d)
{
    struct mqtt_out out = *p;
    const struct sparkplug kind = sparkplug_of(p->subject);
    bool fits;
    if (!mqtt_has_topic(p->subject))
        return false;
    if (p->reply.len > 0 || p->hdr.len > 0)
        note_reply(to, p);
    if (kind.death && !kind.certificate && put_death(to, p, d, &fits))
        return fits;
    if (kind.birth && kind.certificate && out.id == 0)
        out.flags |= 1;
    if (client_tracing(to))
        trace(to, &out);
    return put_publish(to, &out, shared, d);
}

uint8_t mqtt_retain_flag(uint32_t options, slice hdr)
{
    slice value;
    return (options & MQTT_AS_PUBLISHED) && hdr.len > 0 &&
           codec_headers_get_unchecked(hdr, SLICE_LIT("Nmqtt-Retain"), &value);
}

static bool denies(const struct delivery *d, struct client *to, const struct sub *sub, slice subject)
{
    if (!(sub->flags & CLIENT_SUB_FILTERED) ||
        (client_may_subscribe(to, subject, sub_queue(sub)) &&
         !client_must_hide_foreign_inbox(to, sub_subject(sub), subject)))
        return false;
    client_withhold(to, d, d->account, subject, sub_queue(sub));
    return true;
}

/* Returns whether this delivery contains a JetStream message that the client may not read. It can be the
 * reply to a get whose reply subject is the client's topic, or come from a consumer on another server. */
static bool must_withhold_stored_message(const struct delivery *d, struct client *to, const struct sub *sub,
                                         const struct message *m)
{
    return to->principal.denies_reading && client_must_withhold_stored_message(to, d, sub_queue(sub), m);
}

void mqtt_note_declined(struct client *member)
{
    const int64_t apart = 600 * NS_PER_SECOND;
    struct mqtt_host *h = mqtt_of(member)->host;
    uint64_t count = atomic_fetch_add(&h->declined, 1) + 1;
    int64_t now = env_mono_ns(member->host->env), due = atomic_load(&h->log_declined_at);
    if (now >= due && atomic_compare_exchange_strong(&h->log_declined_at, &due, now + apart))
        log_wrn(
            member->host->log,
            "mid:%llu - A member of a shared subscription may not read one of its messages, or finds it too "
            "large "
            "(%llu so far). Such a message comes late, or with QoS 0 perhaps not at all. Give all members "
            "the "
            "same permissions and limits",
            (unsigned long long)member->cid, (unsigned long long)count);
}

/* ---- live messages on the filter's own subscription: QoS 0 ---- */

static bool sub_wants_live_message(const struct sub *sub, const struct origin *from, const struct message *m)
{
    slice subject = message_shown(m);
    if (from->from == FROM_INTERNAL && slice_starts(m->reply, SLICE_LIT("$JS.ACK.")))
        return false; /* This is a JetStream consumer's delivery for another client. */
    if ((sub->max & MQTT_NO_LOCAL) && from->self == (const void *)sub->target)
        return false;
    if ((sub->flags & MQTT_SUB_RESERVED) && subject.ptr[0] == '$')
        return false;
    return !(sub->flags & MQTT_SUB_STORED) || !mqtt_copy_exists(from, m);
}

/* The client gets one PUBLISH for all its matching filters that have no subscription identifier. Returns
 * whether this subscription sends it, and adds the options of all those filters to `p`. The outbox's lock is
 * held. */
static bool sends_for_all_filters(struct mqtt_session *s, const struct sub *sub, bool own, bool has_copy,
                                  struct mqtt_out *p)
{
    struct mqtt_match all = {.count = 0};
    if (s->matcher.count > 1 && (sub->max & MQTT_OPTIONS_ID) == 0)
        mqtt_match_live(s, p->subject, own, &all);
    if (all.count < 2)
        return true;
    slice sid = sub_sid(sub), key = all.parent ? mqtt_parent_of(all.filter->subject) : all.filter->subject;
    p->options = all.options;
    p->flags = mqtt_retain_flag(all.options, p->hdr);
    return slice_starts(sid, key) && slice_eq_str(slice_from(sid, key.len), all.parent ? " fwc" : "") &&
           (!all.stored || !has_copy);
}

/* Warns once per account that a message of QoS 1 or 2 has no stored copy (mqtt/delivery/copy.h). */
static void warn_of_missing_stored_copy(const struct delivery *d, struct mqtt_account *a, slice subject)
{
    enum { SUBJECT_MAX = 200 };
    if (a->has_warned_of_missing_copy || slice_starts(subject, SLICE_LIT("$MQTT.")) ||
        atomic_exchange(&a->has_warned_of_missing_copy, true))
        return;
    log_wrn(d->host->log,
            "MQTT account \"%.*s\": MQTT messages of QoS 1 and 2 on subjects such as \"%.*s\" that arrive "
            "without their stored copy have QoS 0, so offline sessions miss them. Import, map or publish "
            "\"$MQTT.msgs.SUBJECT\" too",
            LOG_SLICE(a->account->name), LOG_SLICE(slice_first(subject, SUBJECT_MAX)));
}

/* Sends a message to the client with QoS 0, from the publisher's loop. A retained message is sent once for
 * each subscription, and is posted to the session's loop if the subscription's QoS is above 0. For a message
 * that is not retained, sends_for_all_filters decides which subscription sends it. */
static enum delivery_verdict send_direct(struct delivery *d, const struct origin *from, struct sub *sub,
                                         struct message *m, bool retained)
{
    struct client *to = (struct client *)sub->target;
    struct outbox *o = &to->conn.out;
    if (!sub_wants_live_message(sub, from, m) || mqtt_has_expired(m->hdr, now_ms(to)))
        return DELIVERY_NO;
    if ((sub->flags & MQTT_SUB_STORED) && !retained && mqtt_published_qos(m->hdr) > 0)
        warn_of_missing_stored_copy(d, mqtt_of(to)->account, message_shown(m));
    struct body *shared = m->data.len >= SHARE_MIN ? message_share(m) : NULL;
    struct mqtt_session *s = sub_queue(sub).len == 0 ? mqtt_of(to)->receiver : NULL;
    struct mqtt_out p = {.subject = message_shown(m),
                         .payload = m->data,
                         .hdr = m->hdr,
                         .reply = mqtt_copy_is_confirmed(m->reply) ? SLICE_EMPTY : m->reply,
                         .options = sub->max,
                         .flags = retained || mqtt_retain_flag(sub->max, m->hdr)};
    outbox_lock(o);
    bool listens = o->state == OUTBOX_OPEN && !sub_closed(sub);
    bool open = listens && !denies(d, to, sub, p.subject) && !must_withhold_stored_message(d, to, sub, m);
    if (open && o->stalls && from->patient) {
        outbox_unlock(o);
        return DELIVERY_NOT_NOW;
    }
    if (mqtt_of(to)->crossing != NULL && sub_queue(sub).len == 0)
        mqtt_crossing_note_live(mqtt_of(to)->crossing, p.subject);
    open = open && (s == NULL || retained || !mqtt_of(to)->merges_filters ||
                    sends_for_all_filters(s, sub, from->self == (const void *)sub->target,
                                          mqtt_copy_exists(from, m), &p));
    bool waits = open && s != NULL &&
                 (atomic_load(&s->order.ahead) > 0 || (retained && (sub->flags & MQTT_SUB_STORED)));
    bool sent = waits || (open && mqtt_put_publish(to, &p, shared, d));
    if (sent) {
        o->last = d->loop->now;
        sub->delivered++;
    }
    bool declines = listens && !sent && sub_queue(sub).len > 0 && o->state == OUTBOX_OPEN;
    outbox_unlock(o);
    if (declines)
        mqtt_note_declined(to);
    if (waits)
        sent = mqtt_order_post(s, &p, retained ? sub_sid(sub) : SLICE_EMPTY);
    return sent ? DELIVERY_YES : DELIVERY_NO;
}

/* If the subscription would get the message, live or later through its session's queue, adds it to the
 * message's trace. Returns whether the message would be delivered. */
static bool trace_delivery(struct delivery *d, const struct origin *from, const struct sub *sub,
                           const struct message *m)
{
    struct client *to = (struct client *)sub->target;
    if (!sub_wants_live_message(sub, from, m) &&
        !((sub->flags & MQTT_SUB_STORED) && mqtt_copy_exists(from, m)))
        return false;
    outbox_lock(&to->conn.out); /* The lock also guards the client's name. */
    const struct codec_connect *said = client_said(to);
    const char *why = to->conn.out.state != OUTBOX_OPEN ? "Not delivered because client is closed"
                      : sub_closed(sub)                 ? "Not delivered because subscription is closed"
                      : denies(d, to, sub, message_shown(m))
                          ? "Not delivered because subscription denies this subject"
                          : NULL;
    msg_trace_egress(d->trace, d, to->cid, said == NULL ? SLICE_EMPTY : said->name, sub, why);
    outbox_unlock(&to->conn.out);
    return why == NULL;
}

static enum delivery_verdict deliver_live_message(struct delivery *d, struct origin *from, struct sub *sub,
                                                  struct message *m)
{
    if (d->trace != NULL && !trace_delivery(d, from, sub, m))
        return DELIVERY_NO;
    return d->trace != NULL && d->trace->start.only ? DELIVERY_YES : send_direct(d, from, sub, m, false);
}

const struct delivery_ops mqtt_delivery_ops = {.take = deliver_live_message,
                                               .survey = client_survey_receiver};

void mqtt_deliver_value(struct delivery *d, struct origin *from, struct sub *sub, struct message *m,
                        bool is_fetched)
{
    if (!is_fetched)
        mqtt_delivery_ops.take(d, from, sub, m);
    else if (!(sub->max & MQTT_NO_RETAINED))
        send_direct(d, &(struct origin){.from = FROM_INTERNAL}, sub, m, true);
}
