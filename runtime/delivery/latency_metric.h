/* latency_metric.h: the service latency metric, as published on an export's results subject and exchanged
 * between servers. */
#ifndef DELIVERY_LATENCY_METRIC_H
#define DELIVERY_LATENCY_METRIC_H

#include "delivery/delivery.h"

#include <midge/json.h>

struct latency_metric {
    slice type, id, timestamp; /* set by latency_metric_send */
    int64_t status;
    slice description;                  /* omitted if empty, like the next three */
    slice requestor, responder, header; /* JSON */
    slice start;                        /* RFC 3339 */
    int64_t service, system, total;     /* ns */
};

extern const struct codec_json_table latency_metric_table;

/* [loop, online] Sets the type, id and timestamp of `m`, which are valid only during the call, and
 * publishes it on `subject` in the exporting account. */
void latency_metric_send(struct delivery *d, struct account *exporter, slice subject,
                         struct latency_metric *m);

#endif
