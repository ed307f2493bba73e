/* disk_advice.h: the advice of `--advice` that depends on the store's disk.
 *
 * The function times a few fsyncs of a file without a name, so it blocks and leaves nothing behind. Any
 * thread may call it.
 *
 * Tests: test_disk_advice */
#ifndef SERVER_DISK_ADVICE_H
#define SERVER_DISK_ADVICE_H

#include "server/config/options.h"

enum { DISK_ADVICE_MAX = 320 };

/* Returns true, and writes the advice, if this is a cluster's member with `replica_ack: synced` whose fsync
 * takes a millisecond or more. Returns false also if the disk cannot be measured. */
bool disk_advice(const struct options *, char text[DISK_ADVICE_MAX]);

#endif
