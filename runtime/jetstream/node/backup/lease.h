/* lease.h: keeps a stream as it was when the backup of its account began.
 *
 * An account's streams are saved one at a time, while workers move jobs between them. So the client first
 * takes a *lease* on each. A lease records the consumers' states, and postpones the removal of acknowledged
 * messages (stream_lease_take). The stream's backup then has every job that was unfinished at that time, and
 * a job that was finished before is already in the stream to which it has moved.
 *
 * A lease lives in the memory of the stream's leader. It lapses after LEASE_NS without a message on
 * $JS.SNAPSHOT.ACK.lease.ID, or when the stream can no longer keep the messages. The client learns of that
 * when it releases the lease. A stream has at most LEASES_MAX.
 *
 * Owner thread: the stream's loop.
 *
 * Tests: test_backup_leases, commands */
#ifndef JETSTREAM_NODE_BACKUP_LEASE_H
#define JETSTREAM_NODE_BACKUP_LEASE_H

#include "jetstream/node/hosted/hosted_stream.h"

#define LEASE_NS (20 * NS_PER_SECOND)

enum { LEASES_MAX = 8 };

/* Starts a lease, and takes ownership of `consumers`. On failure it returns false and sets the js_failure. */
bool js_lease_start(struct hosted_stream *, slice id, struct js_saved_consumer *consumers,
                    struct js_failure *);
/* If the lease is valid and unused, replaces *consumers by its recorded states, and returns true. */
bool js_lease_extract_saved_consumers(struct hosted_stream *, slice id, struct js_saved_consumer **consumers);
/* Ends the lease. Fails if the lease had lapsed or no backup has used it. */
bool js_lease_release(struct hosted_stream *, slice id, struct js_failure *);
void js_leases_end(struct hosted_stream *);

#endif
