/* service.h: counters that show whether a stream is serving its publishers, for the server's problem reports.
 *
 * Owner thread: the stream's. */
#ifndef JETSTREAM_STREAM_SERVICE_H
#define JETSTREAM_STREAM_SERVICE_H

#include <stdbool.h>
#include <stdint.h>

struct stream;

struct stream_service {
    bool has_unconfirmed; /* Messages or replies wait for the disk or for a quorum. */
    uint64_t progress;    /* A counter that changes whenever some of the waiting writes are confirmed. */
    /* The value of `progress` at which all writes that are waiting now are confirmed. */
    uint64_t goal;
    uint64_t
        size_refusals; /* messages that max_bytes or the account's limit has refused since it was opened */
    uint64_t mqtt_refusals; /* captured MQTT messages that it has refused since it was opened */
};

/* The stream must have its store. */
struct stream_service stream_service(const struct stream *);

#endif
