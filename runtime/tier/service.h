/* service.h: what the tiered streams of one server share: the bucket, the disk cache, the budgets for memory
 * and requests, and the deletion of the objects of deleted streams.
 *
 * Its files are under <store_dir>/jetstream-tier, which appears when it is first needed. A service without a
 * bucket fails every request with a reason, and touches no file. Any thread may call it, unless a comment
 * says otherwise. It must outlive the loops. */
#ifndef TIER_SERVICE_H
#define TIER_SERVICE_H

#include "base/env.h"
#include "base/log.h"
#include "store/file_store.h"
#include "tier/bucket.h"

#define TIER_DIRECTORY "jetstream-tier"

struct tier;
struct tier_service;

/* Copies `store_dir`, and borrows the other pointers. `disk_used` counts the bytes of the server's file
 * streams. The service subtracts evicted messages from it, and adds its cache. `disk_limit` is
 * max_file_store. */
struct tier_service *tier_service_new(struct env *, struct log *, const char *store_dir, struct store_keys,
                                      _Atomic int64_t *disk_used, _Atomic int64_t *disk_limit);

struct tier_service_settings {
    uint64_t cache_bytes;
    /* The memory budget of each manifest for its per-subject rows. The same budget applies again to the
     * subjects' ends (fold.h). */
    size_t subject_bytes;
    int64_t grace; /* how long an object stays after it has become garbage, in ns */
    bool read_only;
};
/* [control thread] Replaces the bucket, and takes ownership of the new one, which may be NULL. The next tick
 * checks the new bucket and logs the result. */
void tier_service_configure(struct tier_service *, struct bucket *, const struct tier_service_settings *);
/* Starts the background work that is due. Call it about once a second, on any loops. */
void tier_service_tick(struct tier_service *, struct env_loop *);
/* Returns whether this server has no bucket, or the last two checks of it have failed. */
bool tier_service_is_unusable(struct tier_service *);
/* Returns the part of `disk_used` that is cache, which yields to writes. */
int64_t tier_service_cached(struct tier_service *);
/* Changes the number of flushes (tier_upload_now) that a stop waits for, and returns it. */
int tier_service_count_flush(struct tier_service *, int change);
/* Returns whether a follower still waits for the flush of a leader that may be stopping too. */
bool tier_service_has_waiting_followers(struct tier_service *);
/* Makes all requests fail, so that their jobs do not delay a shutdown. */
void tier_service_stop(struct tier_service *);
/* Frees the service. NULL is allowed. */
void tier_service_free(struct tier_service *);

/* Records durably that the objects of a stream are to be deleted once its directory is gone. Call it before a
 * deleted stream's directory is removed, but not when a replica moves. `open` is the stream's tier, on its
 * thread, or NULL. If `dir` is that of an account, the call covers all its streams. It blocks, and logs a
 * failure. */
void tier_service_schedule_deletion(struct tier_service *, struct tier *open, const char *dir,
                                    bool is_account);

struct tier_service_stats {
    bool configured;
    uint64_t requests, errors, uploaded_bytes, downloaded_bytes;
    uint64_t cache_bytes, cache_hits, cache_misses;
    uint64_t remote_bytes;     /* The size of the open streams' messages that only the bucket has. */
    struct bucket_error check; /* why the bucket has failed its check; or empty */
};
void tier_service_stats(struct tier_service *, struct tier_service_stats *);

#endif
