/* blocking.h: what happens when a thread is about to wait for a disk, a name server or another thread.
 *
 * Every function that can wait for one of those calls blocking_call first. A loop (net/loop.h) installs a
 * policy for its thread: a connection loop aborts the process in test builds, and a worker loop passes on the
 * output that it has gathered, so that no connection waits with it. Other threads have no policy.
 *
 * The policy is thread-local, and belongs to whoever installed it. It holds no state of a server.
 *
 * Tests: test_blocking */
#ifndef BASE_BLOCKING_H
#define BASE_BLOCKING_H

#include <stdbool.h>

struct blocking_policy {
    /* Runs before the call that `what` names. It must not block. */
    void (*before)(struct blocking_policy *policy, const char *what);
    bool forbids_syncs; /* blocking_sync aborts the process, unless the caller is exempt (sync_exemption.h) */
};

/* Installs the calling thread's policy, or none for NULL, and returns the previous one. */
struct blocking_policy *blocking_set_policy(struct blocking_policy *policy);

/* Announces a call that may wait without bound. */
void blocking_call(const char *what);
/* Announces an fsync, or a wait for the fsync of another thread. */
void blocking_sync(const char *what);

#endif
