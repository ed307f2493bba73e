/* bodies.h: the request bodies that both the API and its permission check (request_guard.h) parse. Sharing
 * the tables makes them read a request alike. The handlers define them. Any thread may use them. */
#ifndef JETSTREAM_API_BODIES_H
#define JETSTREAM_API_BODIES_H

#include "jetstream/catalog/catalog.h"

struct consumer_body {
    void *memory;
    slice stream_name;
    struct consumer_config config;
    enum consumer_action action;
    bool pedantic;
};

struct snapshot_body {
    void *memory;
    slice deliver_subject;
    bool no_consumers;
    int64_t chunk_size;
    int64_t window_size;
    bool jsck, midge_runs;
    slice midge_lease, midge_release;
};

struct restore_body {
    struct stream_config config; /* It must be first, because its `memory` owns the whole parsed body. */
    slice state;                 /* Only its size is used. The stream gets the state inside the backup. */
};

extern const struct codec_json_table consumer_body_table, snapshot_body_table, restore_body_table;

#endif
