/* history.h: samples of this server's statistics over the last five minutes, so that the dashboard's charts
 * do not start empty.
 *
 * A timer on the first loop takes a sample every HISTORY_STEP_NS. It also lets the surveyor note the servers
 * that are connected, and measures the free space of the store's file system in a disk job. The history
 * exists only on a server with a monitoring port. Owner thread: the first loop. */
#ifndef SERVER_MONITOR_HISTORY_H
#define SERVER_MONITOR_HISTORY_H

#include <midge/json.h>

#define HISTORY_STEP_NS INT64_C(3000000000)
#define HISTORY_SAMPLES 101 /* five minutes */

struct history_sample {
    int64_t at; /* monotonic ns */
    uint64_t in_msgs, out_msgs, in_bytes, out_bytes, mem;
    int64_t connections;
    double cpu;
};

struct history_samples {
    size_t count;
    struct history_sample list[HISTORY_SAMPLES]; /* oldest first */
};

struct monitor;
struct history;

struct history *history_new(struct monitor *m);
/* Both accept NULL. Call history_free only after the loops are joined. */
void history_stop(struct history *h);
void history_free(struct history *h);

const struct history_samples *history_samples(const struct history *h);
/* [any] Writes a copy of the samples as an array of rates and gauges, with ages relative to `now`. */
void history_write(struct codec_json_writer *w, const struct history_samples *samples, int64_t now);

#endif
