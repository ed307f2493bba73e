#include "delivery/import_private.h"

#include "delivery/latency_remote.h"
#include "delivery/trace_headers.h"
#include "codec/bytes.h"
#include <stdlib.h>

struct latency {
    struct account *exporter; /* The account whose table holds the pending response. */
    int64_t began, rtt;       /* The monotonic start time, and the requestor's round-trip time, in ns. */
    slice subject;            /* The subject on which the metric is published. */
    slice requestor, header;  /* JSON, may be empty */
    uint8_t bytes[];
};

/* ---- sampling ---- */

static bool is_sampled(struct delivery *d, int percent)
{
    return percent >= 100 || (percent > 0 && (int)(delivery_random(d) % 100) <= percent);
}

/* Writes the requestor's client info as JSON and returns it, and sets *rtt. Details are included only if
 * `detailed`. Returns an empty slice if the publisher is not a client. */
static slice describe_requestor(const struct delivery *d, const struct origin *from, bool detailed,
                                int64_t *rtt, struct codec_out *json)
{
    struct client_info info;
    if (from->client == NULL)
        return SLICE_EMPTY;
    import_describe_client(d, from->client, detailed, &info);
    *rtt = info.rtt;
    struct codec_json_writer w = codec_json_writer_on(json);
    codec_json_write(&w, &client_info_table, &info);
    return codec_out_slice(json);
}

struct latency *latency_begin(struct delivery *d, const struct origin *from, const struct service_import *im,
                              const struct message *m)
{
    const struct share_export *e = im->export;
    SCOPED_OUT header = {.grow = array_grow_out}, who = {.grow = array_grow_out};
    struct latency *l = NULL;
    if (!e->latency || (!is_sampled(d, e->latency_sampling) && !trace_headers_sampled(m->hdr, &header)))
        return NULL;
    int64_t rtt = 0;
    const struct service_import *before = import_before(d);
    slice requestor = describe_requestor(d, from, before != NULL ? before->share : im->share, &rtt, &who);
    if (codec_out_ok(&header) && codec_out_ok(&who))
        l = malloc(sizeof *l + e->latency_subject.len + requestor.len + header.len);
    if (l != NULL) {
        uint8_t *at = l->bytes;
        *l = (struct latency){
            .exporter = im->exporter->account, .began = env_mono_ns(d->host->env), .rtt = rtt};
        l->subject = bytes_keep(&at, e->latency_subject);
        l->requestor = bytes_keep(&at, requestor);
        l->header = bytes_keep(&at, codec_out_slice(&header));
    }
    return l;
}

/* ---- the metric ---- */

static const char *reason(int status)
{
    return status == 400   ? "Bad Request"
           : status == 408 ? "Request Timeout"
           : status == 503 ? "Service Unavailable"
                           : "Service Timeout";
}

/* Returns a metric with the fields that are known with or without a response. */
static struct latency_metric metric_of(const struct delivery *d, const struct latency *l, int status,
                                       char start[TIME_TEXT_MAX])
{
    int64_t ago = env_mono_ns(d->host->env) - l->began + l->rtt;
    return (struct latency_metric){.status = status,
                                   .requestor = l->requestor,
                                   .header = l->header,
                                   .start = time_text(env_wall_ns(d->host->env) - ago, start)};
}

void latency_end(struct delivery *d, struct latency *l, int status)
{
    char start[TIME_TEXT_MAX];
    if (l != NULL && status != 0) {
        struct latency_metric m = metric_of(d, l, status, start);
        m.description = slice_str(reason(status));
        latency_metric_send(d, l->exporter, l->subject, &m);
    }
    free(l);
}

/* Completes and publishes the metric for a responder on this server. */
static void publish_local_metric(struct delivery *d, const struct latency *l, const struct origin *responder,
                                 struct latency_metric *m)
{
    int64_t came = env_mono_ns(d->host->env), elapsed = came - l->began;
    struct client_info info = {.rtt = 0};
    SCOPED_OUT who = MUST_OUT;
    if (responder->client != NULL) {
        struct codec_json_writer w = codec_json_writer_on(&who);
        import_describe_client(d, responder->client, true, &info);
        codec_json_write(&w, &client_info_table, &info);
    }
    m->responder = codec_out_slice(&who);
    m->service = elapsed > info.rtt ? elapsed - info.rtt : 0;
    m->system = info.rtt > 0 ? env_mono_ns(d->host->env) - came : 0;
    m->total = l->rtt + elapsed + m->system;
    latency_metric_send(d, l->exporter, l->subject, m);
}

void latency_on_response(struct delivery *d, struct latency *l, const struct origin *responder, slice reply)
{
    char start[TIME_TEXT_MAX];
    if (l == NULL)
        return;
    struct latency_metric m = metric_of(d, l, 200, start);
    if (responder->from < FROM_ROUTE) {
        publish_local_metric(d, l, responder, &m);
    } else {
        m.service = env_mono_ns(d->host->env) - l->began;
        m.total = l->rtt + m.service;
        latency_remote_add_local(d, l->exporter, reply, l->subject, &m);
    }
    free(l);
}
