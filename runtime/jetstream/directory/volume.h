/* volume.h: the identity of a store directory, and the check that it is still in its place.
 *
 * A *volume ID* is eight random characters in VOLUME_FILE. It stays through restarts, `midge store rename`
 * and `midge store repair`. A snapshot or clone has the same ID. The Go server deletes the file, so a changed
 * ID suggests different data but does not prove it. The members of a cluster record each other's IDs
 * (raft_groups/volumes.c). The ID may be logged. It is the key for password digests (client/login_record.h),
 * so no client may get it.
 *
 * root.h says who may call these functions. */
#ifndef JETSTREAM_DIRECTORY_VOLUME_H
#define JETSTREAM_DIRECTORY_VOLUME_H

#include "jetstream/directory/owner.h"

#define VOLUME_NAME     ROOT_OWN_PREFIX "volume"
#define VOLUME_FILE     ROOT_STAGING "/" VOLUME_NAME
#define GENERATION_NAME ROOT_OWN_PREFIX "generation" /* see raft_groups/generations.c */
#define VOLUME_GONE_TEXT \
    "JetStream's store directory was deleted, unmounted or replaced; bring it back, or restart the server"
#define VOLUME_LOSS_ADVICE \
    "jetstream { confirm_change: \"empty-volume=ID\" }, where ID is the first word of its file " VOLUME_FILE

/* Zeroed memory is a closed volume. */
struct volume {
    char id[OWNER_CLUSTER_ID_MAX]; /* empty: the disk was too full to record one */
    struct disk_file *file;        /* The ID's file stays open, so that its inode number cannot be reused. */
    struct disk *disk;
};

/* Reads the ID, and makes a new one durable if it is absent or damaged, or with `renew`. From then on the
 * disk refuses all calls below the root while that file is not in its place (base/fence.h). */
enum store_rc volume_open(struct volume *, const struct store_root *, bool renew);
/* Call it after all other threads have stopped using the disk. */
void volume_close(struct volume *);

#endif
