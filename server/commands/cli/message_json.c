#include "server/commands/cli/message_json.h"

#include "base/time_text.h"
#include "delivery/msg_trace_request.h"
#include "server/commands/cli/json.h"
#include "server/commands/cli/output.h"

slice message_format_json(const struct nats_message *m, slice payload, const struct codec_ack_reply *place)
{
    char time[TIME_TEXT_MAX];
    struct codec_out out = cli_buffer();
    struct codec_json_writer w = codec_json_writer_on(&out);
    const slice text = json_of_text(payload);
    codec_json_object(&w);
    codec_json_put_string(&w, "subject", m->subject);
    if (place != NULL) {
        codec_json_put_uint(&w, "seq", place->stream_seq);
        codec_json_put_string(&w, "time", time_text(place->timestamp, time));
    } else if (m->reply.len > 0) {
        codec_json_put_string(&w, "reply", m->reply);
    }
    if (m->headers.len > 0) {
        codec_json_key(&w, SLICE_LIT("hdrs"));
        codec_json_raw(&w, json_of_bytes(m->headers));
        codec_json_key(&w, SLICE_LIT("headers"));
        msg_trace_put_headers(&w, m->headers);
    }
    codec_json_key(&w, SLICE_LIT("data"));
    codec_json_raw(&w, json_of_bytes(payload));
    if (slice_eq(json_get_text(text, ""), payload)) { /* Only valid UTF-8 survives JSON encoding. */
        codec_json_key(&w, SLICE_LIT("text"));
        codec_json_raw(&w, text);
    }
    codec_json_object_end(&w);
    return codec_out_slice(&out);
}

void message_print_json(slice json)
{
    output_raw(json);
    output_raw(SLICE_LIT("\n"));
}
