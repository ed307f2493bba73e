/* Writes, loads and deletes *side messages*, which hold data too large for a session's record (session.h). */
#include "mqtt/session/session.h"

#include <stdlib.h>

static slice subject_of(const struct mqtt_session *s, const char *name, struct codec_out *out)
{
    mqtt_put_stage_prefix(s, out);
    codec_out_put(out, slice_str(name));
    return codec_out_slice(out);
}

void mqtt_side_message_write(struct mqtt_session *s, const char *name, slice body, mqtt_session_reply_fn *fn,
                             void *ctx)
{
    char room[MQTT_NAME];
    SCOPED_OUT subject = MUST_OUT;
    struct codec_out hdr = codec_out_on(room, sizeof room);
    codec_out_put(&hdr, SLICE_LIT("NATS/1.0\r\n"));
    mqtt_put_qos2_domain_header(s->account, &hdr);
    codec_out_put(&hdr, SLICE_LIT("\r\n"));
    const struct mqtt_request q = {
        .kind = "MS", .subject = subject_of(s, name, &subject), .hdr = codec_out_slice(&hdr), .body = body};
    s->has_staged = true;
    mqtt_session_request(s, &q, fn, ctx);
}

/* Sends an API request about the side message called `name`. The request's body is a JSON object with one
 * member, `key`, whose value is that message's subject. */
static void send_side_message_request(struct mqtt_session *s, struct mqtt_request q, const char *key,
                                      const char *name, mqtt_session_reply_fn *fn, void *ctx)
{
    SCOPED_OUT subject = MUST_OUT, body = MUST_OUT;
    struct codec_json_writer w = codec_json_writer_on(&body);
    codec_json_object(&w);
    codec_json_put_string(&w, key, subject_of(s, name, &subject));
    codec_json_object_end(&w);
    q.body = codec_out_slice(&body);
    mqtt_session_request(s, &q, fn, ctx);
}

void mqtt_side_message_load(struct mqtt_session *s, const char *name, mqtt_session_reply_fn *fn, void *ctx)
{
    const struct mqtt_request q = {.kind = "ML", .subject = SLICE_LIT("$JS.API.STREAM.MSG.GET.$MQTT_qos2in")};
    send_side_message_request(s, q, "last_by_subj", name, fn, ctx);
}

void mqtt_side_message_delete(struct mqtt_session *s, const char *name, mqtt_session_reply_fn *fn, void *ctx)
{
    const struct mqtt_request q = {.kind = "SG", .subject = SLICE_LIT("$JS.API.STREAM.PURGE.$MQTT_qos2in")};
    send_side_message_request(s, q, "filter", name, fn, ctx);
}
