/* headers.h: finds all message headers that a stream acts on, in one pass over the header block.
 *
 * Names match as in codec_headers_get_unchecked: they are case-sensitive, start a line, and the first
 * occurrence wins. Values point into the block. The functions are pure and may be called on any thread. */
#ifndef JETSTREAM_STREAM_HEADERS_H
#define JETSTREAM_STREAM_HEADERS_H

#include <midge/slice.h>

/* X(name, text) */
#define HEADER_TABLE(X)                                                \
    X(MSG_ID, "Nats-Msg-Id")                                           \
    X(EXPECTED_STREAM, "Nats-Expected-Stream")                         \
    X(EXPECTED_LAST_ID, "Nats-Expected-Last-Msg-Id")                   \
    X(EXPECTED_LAST_SEQ, "Nats-Expected-Last-Sequence")                \
    X(EXPECTED_SUBJECT_SEQ, "Nats-Expected-Last-Subject-Sequence")     \
    X(EXPECTED_SUBJECT, "Nats-Expected-Last-Subject-Sequence-Subject") \
    X(ROLLUP, "Nats-Rollup")                                           \
    X(TTL, "Nats-TTL")                                                 \
    X(INCR, "Nats-Incr")                                               \
    X(COUNTER_SOURCES, "Nats-Counter-Sources")                         \
    X(STREAM_SOURCE, "Nats-Stream-Source")                             \
    X(REQUEST_INFO, "Nats-Request-Info")                               \
    X(TRACE_DEST, "Nats-Trace-Dest")                                   \
    X(MARKER_REASON, "Nats-Marker-Reason")                             \
    X(KV_OPERATION, "KV-Operation")                                    \
    X(BATCH_ID, "Nats-Batch-Id")                                       \
    X(BATCH_SEQ, "Nats-Batch-Sequence")                                \
    X(BATCH_COMMIT, "Nats-Batch-Commit")                               \
    X(API_LEVEL, "Nats-Required-Api-Level")                            \
    X(SCHEDULE, "Nats-Schedule")                                       \
    X(SCHEDULE_TARGET, "Nats-Schedule-Target")                         \
    X(SCHEDULE_SOURCE, "Nats-Schedule-Source")                         \
    X(SCHEDULE_TTL, "Nats-Schedule-TTL")                               \
    X(SCHEDULE_ROLLUP, "Nats-Schedule-Rollup")                         \
    X(SCHEDULE_ZONE, "Nats-Schedule-Time-Zone")                        \
    X(SCHEDULE_NEXT, "Nats-Schedule-Next")                             \
    X(SCHEDULER, "Nats-Scheduler")

enum header {
#define HEADER_ENUM(name, text) HEADER_##name,
    HEADER_TABLE(HEADER_ENUM)
#undef HEADER_ENUM
        HEADER_COUNT
};

struct headers {
    uint32_t found;            /* bit (1u << header) is set for each header that is present */
    slice value[HEADER_COUNT]; /* valid only for the headers in `found` */
};

/* Fills the struct from a header block, which may be empty. */
void headers_read(struct headers *, slice block);
/* Returns the header's name on the wire, as a static string. */
slice header_name(enum header);

static inline bool header_found(const struct headers *h, enum header name)
{
    return (h->found >> name & 1) != 0;
}
/* Returns the header's value, or an empty slice if the header is absent. */
static inline slice header_value(const struct headers *h, enum header name)
{
    return header_found(h, name) ? h->value[name] : SLICE_EMPTY;
}

#define HEADER_NO_NUMBER UINT64_MAX /* equals no sequence */
/* Parses the header as a decimal number of at most 19 digits; any other text gives HEADER_NO_NUMBER.
 * Returns false if the header is absent or empty. */
bool header_number(const struct headers *, enum header name, uint64_t *value);

#endif
