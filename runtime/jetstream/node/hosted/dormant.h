/* dormant.h: what a stream had only in memory when its account lost JetStream.
 *
 * The files of such a stream stay on the disk. A *dormant* record keeps the rest, so that the stream opens as
 * it was when the account has JetStream again. It ends with that, with a delete of the stream or a purge of
 * the account, or with the process. Its messages count toward the server's memory limit.
 *
 * control/dormancy.c fills the record when the stream closes. The account then owns it on the API loop, and
 * passes it to the next hosted stream of that name, which takes its parts out as it opens.
 *
 * Tests: test_dormant_streams */
#ifndef JETSTREAM_NODE_DORMANT_H
#define JETSTREAM_NODE_DORMANT_H

#include "jetstream/directory/stored.h"
#include "jetstream/node/hosted/hosted_stream.h"

struct raft_log;

struct dormant_stream {
    struct js_node *node;
    struct stream_config config;
    int64_t created;
    struct store *store; /* the messages of a memory stream, or NULL */
    int64_t bytes;       /* what `store` adds to the server's usage */
    /* The consumers that have no files. A cluster member finds them in its assignments instead. */
    struct found_consumer *consumers;
    struct names states; /* the consumer states, as in the hosted stream's `kept_states` */
    struct names logs;   /* the Raft logs that were in memory, by the names of their groups */
};

void dormant_put_store(struct dormant_stream *, struct store *);
/* Returns the store, which the caller then owns. Returns NULL if it has none, or if the record is NULL. */
struct store *dormant_take_store(struct dormant_stream *);
/* Keeps a copy of the group's log if that is in memory. Returns false on allocation failure. */
bool dormant_put_log(struct dormant_stream *, slice group, struct raft_group *);
/* These find and free the log of a group. The record may be NULL. */
struct raft_log *dormant_log(const struct dormant_stream *, slice group);
void dormant_drop_log(struct dormant_stream *, slice group);

#endif
