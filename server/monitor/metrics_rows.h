/* metrics_rows.h: collects the rows from which /metrics writes the series of streams and consumers.
 *
 * Each stream's loop copies the numbers of its streams. A job then chooses at most METRICS_ROWS streams,
 * consumers and sources, in the order of account and stream names, and counts the rest. */
#ifndef SERVER_MONITOR_METRICS_ROWS_H
#define SERVER_MONITOR_METRICS_ROWS_H

#include "server/monitor/jsz_rows.h"

enum { METRICS_ROWS = 1000 };

struct metrics_collector;

/* Makes the gathering of `z` collect the rows too. The caller frees the result after the gathering. */
struct metrics_collector *metrics_attach_collector(struct jsz *z);
/* Frees the collector, which may be NULL, and its rows. */
void metrics_collector_free(struct metrics_collector *);

struct metrics_rows {
    struct stream_row *streams; /* Their lists of consumers and sources are cut to the limit. */
    size_t count;
    size_t omitted_streams, omitted_consumers, omitted_sources;
    /* These counts include the streams and consumers that have no row. */
    size_t leaderless_streams, leaderless_consumers, damaged_streams, tier_failing_streams;
};

/* [job] The rows live as long as the collector and its `z`. Returns false on allocation failure. */
bool metrics_choose_rows(struct metrics_collector *, struct metrics_rows *);

#endif
