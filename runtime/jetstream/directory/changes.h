/* changes.h: the changes that an operator makes on purpose to the store of a stopped server.
 *
 * Each function checks everything before it writes, and can be called again after a failure or a crash. It
 * returns false with a message in `err`. The root needs its `storage`; root.h has the other rules. */
#ifndef JETSTREAM_DIRECTORY_CHANGES_H
#define JETSTREAM_DIRECTORY_CHANGES_H

#include "jetstream/directory/owner.h"
#include "jetstream/directory/set_aside.h"

struct store_change {
    const struct store_root *root;
    struct owner_survey found; /* from owner_survey */
    int64_t now;
    size_t streams; /* The result: the number of streams that were changed. */
    char err[OWNER_ERROR_MAX];
};

/* NULL leaves a name as it is. `old_server` is needed if the store does not know its server's name. */
struct store_names {
    const char *server, *old_server, *cluster, *domain;
};
/* Changes the server, cluster or domain name of a cluster member's store. After a new server name, the next
 * start takes over the streams whose only replica was on this server (clustered_adopt.c). */
bool change_names(struct store_change *, const struct store_names *);
/* Moves a member's Raft groups to another system account. */
bool change_system_account(struct store_change *, slice account);
/* Converts the store to that of a single server. Its replicas become unreplicated streams, and its Raft
 * groups are set aside. Call apply_logs (assignments/apply_logs.h) first. */
bool change_to_single(struct store_change *);
/* Moves the streams of an account, or one of them, to another account. A member offers them to its cluster at
 * the next start. A replica is only moved if `stream` names it, because it becomes an unreplicated stream. */
bool change_account(struct store_change *, slice from, slice to, slice stream);
/* Moves an item that was set aside back to its place, which must be free. A cluster member offers it to its
 * cluster at the next start, as a stream with one replica and a new creation time. */
bool change_restore(struct store_change *, const struct set_aside_item *);

#endif
