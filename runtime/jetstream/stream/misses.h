/* misses.h: counts the messages that a stream has missed although no publisher got an error.
 *
 * The counts appear in the stream's info and in the metrics. They are neither stored nor replicated, and
 * begin at 0 when a server opens the stream. All functions run on the stream's thread, and cannot fail. */
#ifndef JETSTREAM_STREAM_MISSES_H
#define JETSTREAM_STREAM_MISSES_H

#include <midge/json.h>

struct stream;

enum miss {
    /* The stream has refused a message that another stream republished or a push consumer delivered. */
    MISS_REFUSED_COPY,
    MISS_KINDS
};

struct misses {
    uint64_t counts[MISS_KINDS];
    int64_t log_at[MISS_KINDS];
};

/* Adds to a count. Returns true, at most once a minute for each kind, if the caller is to log the miss. */
bool misses_add(struct stream *, enum miss, uint64_t count, int64_t now);
/* Writes the counts that are not 0 as members of the stream's `state`. */
void misses_write(const struct stream *, struct codec_json_writer *);

#endif
