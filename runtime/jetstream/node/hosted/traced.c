#include "jetstream/node/hosted/traced.h"

#include "base/time_text.h"
#include "delivery/msg_trace.h"
#include "jetstream/config/document.h"

#include <stdlib.h>

void js_trace_report(struct hosted_stream *h, struct delivery *d, struct msg_trace_part *part,
                     const struct stream_trace_event *event)
{
    char time[TIME_TEXT_MAX];
    struct codec_out out = js_out();
    struct codec_json_writer w = codec_json_writer_on(&out);
    codec_json_object(&w);
    codec_json_put_string(&w, "type", SLICE_LIT("js"));
    codec_json_put_string(&w, "ts", time_text(env_wall_ns(d->host->env), time));
    codec_json_put_string(&w, "stream", slice_str(h->name));
    if (event->subject.len > 0)
        codec_json_put_string(&w, "subject", event->subject);
    if (event->no_interest)
        codec_json_put_bool(&w, "nointerest", true);
    if (event->error != NULL)
        codec_json_put_string(&w, "error", slice_str(event->error));
    codec_json_object_end(&w);
    msg_trace_part_end(part, d, codec_out_ok(&out) ? codec_out_slice(&out) : SLICE_EMPTY);
    free(out.ptr);
}

bool js_trace_publish(struct hosted_stream *h, struct stream_publish *p, struct msg_trace_part *part,
                      int64_t now)
{
    static const struct stream_trace_event taken;
    p->trace = h->traced = part;
    p->trace_only = msg_trace_part_only(part);
    if (!stream_publish(h->engine, p, now))
        return false;
    if (h->traced != NULL) /* a part of a batch: no more is known yet */
        js_trace_report(h, h->shard->delivery, part, &taken);
    h->traced = NULL;
    return true;
}
