/* metrics_private.h: /metrics in the Prometheus text format; shared by the metrics*.c files only.
 *
 * metrics.c runs a scrape: it requests the JSON views one after another, and a job converts them to series.
 * A `struct metrics` belongs to the thread that holds the request. Write errors stay in the text, and the
 * request then ends with status 500. */
#ifndef SERVER_MONITOR_METRICS_PRIVATE_H
#define SERVER_MONITOR_METRICS_PRIVATE_H

#include "server/monitor/view_request.h"

/* The maximum size of a metric name without its prefix, in bytes, including the NUL. */
#define METRICS_NAME_MAX 128

struct metrics {
    struct text *text;
    const char *prefix; /* The prefix of every metric name, without the underscore. */
    slice server_id, cluster;
};

/* ---- metrics_text.c ---- */

/* Writes the HELP and TYPE lines. All samples of the metric must follow before the next one is declared. */
void metrics_declare(const struct metrics *m, const char *name, const char *help);
/* Writes the name and the label server_id. Further labels and metrics_end_sample follow. */
void metrics_begin_sample(const struct metrics *m, const char *name);
/* Adds a label to the current sample. It escapes the value, which a client may have chosen. */
void metrics_put_label(const struct metrics *m, const char *name, slice value);
void metrics_end_sample(const struct metrics *m, double value);
/* Writes a whole metric with one sample. */
void metrics_put_number(const struct metrics *m, const char *name, const char *help, double value);
/* Like metrics_put_number, but adds `word` as the label "value". */
void metrics_put_with_value_label(const struct metrics *m, const char *name, const char *help, slice word,
                                  double value);

/* ---- metrics_views.c [job]: each converts the JSON of one view ---- */

void metrics_put_varz(const struct metrics *m, slice json);
void metrics_put_healthz(const struct metrics *m, slice json);
void metrics_put_connz(const struct metrics *m, slice json);
void metrics_put_routez(const struct metrics *m, slice json);
void metrics_put_leafz(const struct metrics *m, slice json);
void metrics_put_gatewayz(const struct metrics *m, slice json);
/* Converts the reply of /healthz?js-server-only=true to series. It writes them a second time under the name
 * of js-enabled-only=true, because that check gives the same result. */
void metrics_put_probe(const struct metrics *m, slice json);

/* ---- metrics_problems.c [job] ---- */

void metrics_put_problems(const struct metrics *m, slice healthz);

/* ---- metrics_links.c [job]: a set of series for each leaf node and gateway connection ---- */

void metrics_put_leafs(const struct metrics *m, slice leafz);
void metrics_put_gateways(const struct metrics *m, slice gatewayz);

/* ---- metrics_jetstream.c [job] ---- */

struct jsz;
struct metrics_collector;
/* Writes the JetStream series. `z` has the accounts, and the collector has the streams and consumers. Both
 * are NULL if the server has no JetStream (`enabled` is false), or while JetStream's threads are stalled. */
void metrics_put_jetstream(const struct metrics *m, slice server_name, slice domain, bool enabled,
                           const struct jsz *z, struct metrics_collector *);

#endif
