/* service.h: how a stream serves its publishers, for the search for problems.
 *
 * Owner thread: the stream's. */
#ifndef JETSTREAM_STREAM_SERVICE_H
#define JETSTREAM_STREAM_SERVICE_H

#include <stdbool.h>
#include <stdint.h>

struct stream;

struct stream_service {
    bool has_unconfirmed; /* Messages or replies wait for the disk or for a quorum. */
    uint64_t progress;    /* It changes whenever some of them are confirmed. */
    uint64_t goal;        /* the `progress` at which all that wait now are confirmed */
    uint64_t
        size_refusals; /* messages that max_bytes or the account's limit has refused since it was opened */
    uint64_t mqtt_refusals; /* captured MQTT messages that it has refused since it was opened */
};

/* The stream must have its store. */
struct stream_service stream_service(const struct stream *);

#endif
