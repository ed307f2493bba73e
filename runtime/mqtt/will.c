/* Wills. One with a delay waits in reaper.c. */
#include "codec/bytes.h"
#include "mqtt/reaper.h"
#include "mqtt/session_private.h"

#include <stdlib.h>

struct mqtt_will *mqtt_will_new(struct client *c, const struct codec_mqtt_connect *p)
{
    struct codec_mqtt_property delay;
    uint8_t *text = malloc(MQTT_SUBJECT_ROOM(p->will_topic.len));
    slice said = text == NULL ? SLICE_EMPTY : slice_make(text, mqtt_subject_of(p->will_topic, false, text));
    slice subject = said.len == 0 ? said : client_map_subject(c, said);
    struct mqtt_will *w =
        text == NULL ? NULL : malloc(sizeof *w + subject.len + p->will_payload.len + p->will_properties.len);
    if (w != NULL) {
        uint8_t *at = w->bytes;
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

void mqtt_free_will(struct client *c)
{
    free(mqtt_of(c)->will);
    mqtt_of(c)->will = NULL;
}

void mqtt_will_publish(const struct mqtt_publisher *s, const struct mqtt_will *w)
{
    struct codec_out lines = {.grow = delivery_text_grow}, reply = {.grow = delivery_text_grow};
    mqtt_properties_read(w->properties, env_wall_ns(s->account->host->clients->env) / 1000000, &lines,
                         &reply);
    const struct mqtt_publication p = {.subject = w->subject,
                                       .payload = w->payload,
                                       .qos = w->qos,
                                       .retain = w->retain,
                                       .msg_id = "",
                                       .lines = codec_out_slice(&lines),
                                       .reply = codec_out_slice(&reply)};
    mqtt_distribute(s, &p, NULL);
    free(lines.ptr);
    free(reply.ptr);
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
    return mqtt_admit(c, &m);
}

void mqtt_will_on_close(struct client *c, const struct mqtt_session *s, enum close_reason why)
{
    struct mqtt *m = mqtt_of(c);
    if (m->will == NULL || !may_publish(c, m->will, why))
        return;
    if (m->will->delay > 0 && !s->lifecycle.clean && why != CLOSE_SHUTDOWN &&
        mqtt_reaper_keep_will(s, m->will)) {
        m->will = NULL;
        return;
    }
    const struct mqtt_publisher publisher = mqtt_publisher_of(c);
    mqtt_will_publish(&publisher, m->will);
}
