/* limits.h: the JetStream limits of the server and of accounts, against which configurations are
 * validated. The structs are plain values. */
#ifndef JETSTREAM_LIMITS_H
#define JETSTREAM_LIMITS_H

#include <midge/slice.h>

#define JS_API_LEVEL 5 /* the API level that this server supports (docs/spec/jetstream-api.md 4) */

#define JS_NAME_MAX        255 /* bytes of a stream's or consumer's name */
#define JS_DESCRIPTION_MAX 4096
#define JS_METADATA_MAX    131072 /* bytes of all keys and values together */
#define JS_REPLICAS_MAX    5

/* The block jetstream.limits of the server's configuration. 0 means no limit. */
struct js_server_limits {
    int64_t max_ack_pending;
    int64_t max_request_batch;
    int64_t duplicate_window;      /* ns */
    int64_t default_max_consumers; /* applies if neither the stream nor its account sets a limit */
    bool has_tier;                 /* the configuration has the block jetstream.tier */
    bool limit_consumers;          /* hardening.limit_consumers */
};

/* The limits on open batches, for each kind of batch. A field that is 0 takes its default
 * (docs/spec/jetstream-semantics.md 8.1). */
struct js_batch_limits {
    size_t per_stream;
    int64_t total;
    size_t max_msgs;
    int64_t timeout_ns;
};

/* The limits of an account or of one of its tiers. For `max_memory` and `max_storage`, -1 means no limit
 * and 0 allows nothing. For the other numbers, any value that is not positive means no limit. */
struct js_account_limits {
    int64_t max_memory;
    int64_t max_storage;
    int64_t max_streams;
    int64_t max_consumers;
    int64_t max_ack_pending;
    int64_t memory_max_stream_bytes;
    int64_t storage_max_stream_bytes;
    bool max_bytes_required;
};

#define JS_ACCOUNT_UNLIMITED ((struct js_account_limits){-1, -1, -1, -1, -1, -1, -1, false})

#endif
