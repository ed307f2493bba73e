/* view_assignments.h: what the meta group has assigned to whom, for monitoring.
 *
 * Every member of the meta group has the whole table, so it can list streams and consumers whose servers are
 * all down. Call these functions on js_view_api_loop, and not after that loop has begun to stop. They change
 * nothing, and find nothing on a standalone server. */
#ifndef JETSTREAM_VIEW_ASSIGNMENTS_H
#define JETSTREAM_VIEW_ASSIGNMENTS_H

#include "jetstream/node/view.h"
#include "raft/raft.h"

/* Valid until the end of the turn. */
struct js_assignment_view {
    struct js_view_name name;        /* the consumer is empty for a stream */
    slice config;                    /* JSON */
    struct codec_json_strings peers; /* Raft IDs, eight characters each */
    int64_t created;                 /* ns of Unix time */
};

/* A position in the table; zero is the start. It may be kept across turns. If the table changes meanwhile,
 * the walk may skip or repeat as many entries as were removed or added. */
struct js_assignment_cursor {
    size_t account, stream, entry;
};

/* Reads the next stream or consumer and advances. Returns false at the end. */
bool js_view_next_assignment(const struct js_node *, struct js_assignment_cursor *,
                             struct js_assignment_view *);

/* Stores the IDs of at most `room` members of the meta group. Returns how many it stored. */
size_t js_view_meta_members(const struct js_node *, raft_id *ids, size_t room);

#endif
