/* reader_mqtt.c: the reader of MQTT packets. */
#include "codec/reader_private.h"

static struct reader_step step(struct codec_reader *r, slice *in, void *event)
{
    struct codec_mqtt_event *e = event;
    enum codec_rc rc = codec_mqtt_next(&r->parser.mqtt, in, e);
    if (rc == CODEC_MORE)
        return (struct reader_step){READER_MORE, e->need};
    if (rc == CODEC_ERROR) {
        r->error = e->error;
        return (struct reader_step){READER_ERROR, 0};
    }
    if (codec_mqtt_payload_left(&r->parser.mqtt) > 0)
        return (struct reader_step){READER_HEAD, codec_mqtt_payload_left(&r->parser.mqtt)};
    return (struct reader_step){e->type == CODEC_MQTT_PAYLOAD ? READER_PAYLOAD : READER_MESSAGE, 0};
}

static void rewind_parser(struct codec_reader *r)
{
    r->parser.mqtt.offset = r->offset;
}

static void payload_taken(struct codec_reader *r, size_t n)
{
    codec_mqtt_payload_taken(&r->parser.mqtt, n);
}

static const struct codec_reader_protocol mqtt_protocol = {step, rewind_parser, payload_taken,
                                                           codec_mqtt_error_text, 0};

void codec_reader_for_mqtt(struct codec_reader *r, void *buffer, size_t size, enum codec_mqtt_side from,
                           uint8_t version)
{
    codec_reader_start(r, &mqtt_protocol, buffer, size);
    codec_mqtt_init(&r->parser.mqtt, from);
    r->parser.mqtt.version = version;
}

enum codec_rc codec_read_mqtt(struct codec_reader *r, slice *in, struct codec_mqtt_event *event)
{
    return codec_reader_next(r, &mqtt_protocol, in, event, &event->error);
}
