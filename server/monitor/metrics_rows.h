/* metrics_rows.h: collects the rows from which /metrics writes the series of streams and consumers.
 *
 * Each stream's loop copies the numbers of its streams. A pool job then chooses at most METRICS_ROWS streams,
 * consumers and sources, in the order of account and stream names, and counts the rest. */
#ifndef SERVER_MONITOR_METRICS_ROWS_H
#define SERVER_MONITOR_METRICS_ROWS_H

#include "server/monitor/jsz_rows.h"

enum { METRICS_ROWS = 1000 };

struct metrics_collector;

/* Makes `z` collect the stream and consumer rows for /metrics. The caller frees the collector afterwards. */
struct metrics_collector *metrics_attach_collector(struct jsz *z);
/* Frees the collector, which may be NULL, and its rows. */
void metrics_collector_free(struct metrics_collector *);

struct metrics_rows {
    struct stream_row *streams; /* Together they have at most METRICS_ROWS consumers, and as many sources. */
    size_t count;
    size_t omitted_streams, omitted_consumers, omitted_sources;
    /* These counts include the streams and consumers that have no row. */
    size_t leaderless_streams, leaderless_consumers, damaged_streams, tier_failing_streams;
};

/* [pool job] The rows live as long as the collector and its jsz. Returns false on allocation failure. */
bool metrics_choose_rows(struct metrics_collector *, struct metrics_rows *);

#endif
