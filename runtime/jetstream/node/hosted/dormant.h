/* dormant.h: what a stream had only in memory when its account lost JetStream.
 *
 * The files of such a stream stay on the disk. A *dormant* record keeps the rest, so that the stream opens as
 * it was when the account has JetStream again. The record is freed then, or when the stream is deleted or the
 * account purged. Its messages count toward the server's memory limit.
 *
 * control/dormancy.c fills the record when the stream closes. The account then owns it on the API loop, and
 * passes it to the next hosted stream of that name, which empties it while opening.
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
    int64_t bytes;       /* the bytes of `store` in the server's memory usage */
    /* The consumers that have no files. It is empty in a cluster, where the assignments list them. */
    struct found_consumer *consumers;
    struct names states; /* the consumer states, as in the hosted stream's `kept_states` */
    struct names logs;   /* the Raft logs that were in memory, by the names of their groups */
};

void dormant_put_store(struct dormant_stream *, struct store *);
/* Removes the store from the record and gives it to the caller. Returns NULL without a record or store. */
struct store *dormant_take_store(struct dormant_stream *);
/* Keeps a copy of the group's log if that is in memory. Returns false on allocation failure. */
bool dormant_save_raft_log(struct dormant_stream *, slice group, struct raft_group *);
/* These find and free the saved log of a Raft group. The dormant stream may be NULL. */
struct raft_log *dormant_find_log(const struct dormant_stream *, slice group);
void dormant_drop_log(struct dormant_stream *, slice group);

#endif
