#include "delivery/latency_metric.h"

#include "delivery/event.h"

#include <stdlib.h>

#define FIELD(member, key, kind) CODEC_JSON_FIELD(struct latency_metric, member, key, kind, 0)
#define MAYBE(member, key, kind) \
    CODEC_JSON_FIELD(struct latency_metric, member, key, kind, CODEC_JSON_OMIT_EMPTY)

static const struct codec_json_field fields[] = {
    FIELD(type, "type", CODEC_JSON_T_STRING),
    FIELD(id, "id", CODEC_JSON_T_STRING),
    FIELD(timestamp, "timestamp", CODEC_JSON_T_STRING),
    FIELD(status, "status", CODEC_JSON_T_INT),
    MAYBE(description, "description", CODEC_JSON_T_STRING),
    MAYBE(requestor, "requestor", CODEC_JSON_T_RAW),
    MAYBE(responder, "responder", CODEC_JSON_T_RAW),
    MAYBE(header, "header", CODEC_JSON_T_RAW),
    FIELD(start, "start", CODEC_JSON_T_STRING),
    FIELD(service, "service", CODEC_JSON_T_INT),
    FIELD(system, "system", CODEC_JSON_T_INT),
    FIELD(total, "total", CODEC_JSON_T_INT),
};

const struct codec_json_table latency_metric_table =
    CODEC_JSON_TABLE("server.ServiceLatency", struct latency_metric, fields);

void latency_metric_send(struct delivery *d, struct account *exporter, slice subject,
                         struct latency_metric *m)
{
    SCOPED_OUT json = {.grow = array_grow_out};
    struct codec_json_writer w = codec_json_writer_on(&json);
    struct event_head head;
    event_head_make(d, &head);
    m->type = SLICE_LIT("io.nats.server.metric.v1.service_latency");
    m->id = slice_make(head.id, EVENT_ID_CHARS);
    m->timestamp = head.time;
    codec_json_write(&w, &latency_metric_table, m);
    event_send(d, exporter, subject, &json);
}
