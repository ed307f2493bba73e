/* A message of MQTT to everybody, and what is kept of it: for sessions, and for who subscribes later. */
#include "mqtt/retained.h"
#include "mqtt/sparkplug.h"

#include <stdio.h>
#include <stdlib.h>

/* A trace is published in the name of the client, so its permissions decide. A will has none. */
static bool may_trace(void *client, slice destination)
{
    return client != NULL && client_could_publish(client, destination);
}

/* Builds the header block of the stored copy, or of the copy for live subscribers. The caller frees out->ptr.
 */
static slice pub_header(const struct mqtt_publisher *s, const struct mqtt_publication *p, bool stored,
                        struct codec_out *out)
{
    const char *msg_id = stored ? p->msg_id : "", *session = stored ? s->session : "";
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

/* `prefix` and the subject, to be freed; NULL when out of memory. */
static char *under(const char *prefix, slice subject, size_t *len)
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

/* ---- retained messages ---- */

/* What is done when one is stored. Trouble with it is only logged. */
struct keeping {
    struct mqtt_account *account;
    struct net_loop *loop;
    struct client *client;  /* held; NULL: it has gone */
    struct mqtt_ack *ack;   /* that waits for it; NULL: none */
    struct mqtt_node *node; /* in the index; NULL: there was no memory for it */
    char subject[];
};

static void end_keeping(struct keeping *k, uint64_t seq)
{
    if (k->node != NULL)
        mqtt_retained_stored(k->account->retained, k->node, seq);
    if (k->ack != NULL)
        mqtt_ack_settle(k->ack);
    if (k->client != NULL)
        net_conn_unhold(&k->client->conn);
    free(k);
}

static void on_kept(void *ctx, const struct mqtt_reply *r)
{
    struct keeping *k = ctx;
    struct mqtt_js_response answer;
    char why[MQTT_ERROR_MAX];
    mqtt_parse_response(r, &answer);
    if (!mqtt_response_has(&answer, answer.seq > 0)) {
        log_err(k->account->host->clients->log,
                "%s%sunable to store retained message for account \"%.*s\", subject \"%s\": %s",
                k->client != NULL ? k->client->label : "", k->client != NULL ? " - " : "",
                LOG_SLICE(k->account->account->name), k->subject, mqtt_error_text(&answer.error, why));
    }
    free(answer.memory);
    end_keeping(k, answer.has_error ? 0 : answer.seq);
}

static void ask_keep(const struct mqtt_publisher *s, const struct mqtt_request *q, struct mqtt_ack *a)
{
    slice subject = slice_from(q->subject, sizeof "$MQTT.rmsgs." - 1);
    struct keeping *k = malloc(sizeof *k + subject.len + 1);
    if (k == NULL)
        return;
    *k = (struct keeping){.account = s->account, .loop = s->loop, .client = s->client, .ack = a};
    k->node = mqtt_retained_publish(s->account->retained, subject, q->hdr, q->body);
    memcpy(k->subject, subject.ptr, subject.len);
    k->subject[subject.len] = '\0';
    if (s->client != NULL)
        net_conn_hold(&s->client->conn);
    if (a != NULL)
        mqtt_ack_wait(a);
    if (!mqtt_send_request(s->account, s->loop, q, on_kept, k))
        end_keeping(k, 0);
}

/* The message that new subscribers will get; an empty payload takes it away. */
static void retain(const struct mqtt_publisher *s, const struct mqtt_publication *p, slice subject,
                   struct mqtt_ack *a)
{
    struct codec_out hdr = {.grow = delivery_text_grow};
    char flags[16];
    size_t len, topic_len = mqtt_topic_of(subject, NULL);
    char *to = under("$MQTT.rmsgs.", subject, &len);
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
        if (s->user.len > 0 && mqtt_fits_header(s->user)) {
            codec_out_put(&hdr, SLICE_LIT("\r\nNmqtt-RSource:"));
            codec_out_put(&hdr, s->user);
        }
        codec_out_put(&hdr, SLICE_LIT("\r\n"));
        codec_out_put(&hdr, p->lines);
        codec_out_put(&hdr, SLICE_LIT("\r\n"));
        const struct mqtt_request q = {
            .kind = "MS", .subject = slice_make(to, len), .hdr = codec_out_slice(&hdr), .body = p->payload};
        ask_keep(s, &q, a);
    }
    free(to);
    free(topic);
    free(hdr.ptr);
}

/* ---- to everybody ---- */

static void tell_all(const struct mqtt_publisher *s, struct message *m)
{
    struct message_sizes sizes;
    message_sizes(m, &sizes);
    delivery_publish(delivery_on(s->account->host->clients->delivery, s->loop), s->from, s->account->account,
                     m);
}

/* A birth is kept under a subject of its own, and told there. */
static void certify(const struct mqtt_publisher *s, const struct mqtt_publication *p, slice subject,
                    struct mqtt_ack *a)
{
    size_t len;
    char *to = under(SPARKPLUG_CERTIFICATES, subject, &len);
    if (to == NULL)
        return;
    struct message m = {.subject = slice_make(to, len), .data = p->payload};
    retain(s, p, m.subject, a);
    if (p->payload.len > 0)
        tell_all(s, &m);
    free(to);
}

static void store(const struct mqtt_publisher *s, const struct mqtt_publication *p, slice to,
                  struct mqtt_ack *a)
{
    struct codec_out hdr;
    const struct mqtt_request q = {
        .kind = "MS", .subject = to, .hdr = pub_header(s, p, true, &hdr), .body = p->payload};
    if (a != NULL)
        mqtt_ack_store(a, &q);
    else
        mqtt_publish_internal(s->account, s->loop, q.subject, q.hdr, q.body);
    free(hdr.ptr);
}

void mqtt_distribute(const struct mqtt_publisher *s, const struct mqtt_publication *said, struct mqtt_ack *a)
{
    struct mqtt_publication p = *said;
    struct codec_out hdr;
    size_t len;
    char *to = under("$MQTT.msgs.", p.subject, &len); /* a mapped subject does not outlive a publish */
    if (to == NULL) {
        if (s->client != NULL)
            mqtt_fail(s->client, "out of memory");
        return;
    }
    p.subject = slice_make(to + 11, len - 11);
    p.marks_retain = p.retain && !mqtt_settings_now(s->account->host).no_v5;
    const struct sparkplug kind = sparkplug_of(p.subject);
    if (kind.birth && !kind.certificate) {
        if (!p.retain)
            certify(s, &p, p.subject, a);
    } else if (p.retain) {
        retain(s, &p, p.subject, a);
    }
    struct message m = {.subject = p.subject,
                        .reply = permissions_reserved_reply(p.reply) ? SLICE_EMPTY : p.reply,
                        .hdr = pub_header(s, &p, false, &hdr),
                        .data = p.payload};
    tell_all(s, &m);
    if (p.qos > 0)
        store(s, &p, slice_make(to, len), a);
    free(to);
    free(hdr.ptr);
}
