/* service_private.h: the service as the files of this directory see it. Functions marked [job] block. */
#ifndef TIER_SERVICE_PRIVATE_H
#define TIER_SERVICE_PRIVATE_H

#include "base/ledger.h"
#include "tier/segment.h"
#include "tier/service.h"

#include <pthread.h>

#define TIER_MS     INT64_C(1000000)
#define TIER_SECOND INT64_C(1000000000)
#define TIER_NEVER  INT64_MAX

struct disk_cache {
    struct table parts;
    struct cached_part *oldest, *newest; /* by their last use */
    uint64_t bytes, limit;
    uint64_t files;            /* numbers them */
    struct byte_buf forgotten; /* nonces of objects whose parts are to go */
    bool emptied;              /* the files of the previous run are gone */
};

/* What is known about other copies of this server's store (copies.c). Only STANDING_SOLE may delete. */
enum standing {
    STANDING_UNKNOWN,
    STANDING_SOLE,
    STANDING_DAMAGED,
    STANDING_DISPUTED,
    STANDING_COPY,
    STANDING_FOREIGN, /* the streams have come without their identity */
    STANDINGS
};

struct tier_service {
    struct env *env;
    struct log *log;
    struct store_keys keys;
    _Atomic int64_t *disk_used, *disk_limit;
    struct ledger memory;  /* bytes of indexes and chunks */
    struct ledger loads;   /* in flight */
    struct ledger uploads; /* bytes that streams may gather */
    _Atomic int64_t remote_bytes;
    atomic_bool stopped;
    _Atomic uint64_t member; /* this server's id in its cluster, or 0 */
    _Atomic enum standing standing;

    /* These belong to the upkeep job. */
    int64_t probation_ends; /* TIER_NEVER until this start has its marker */
    bool look_failed, origin_is_checked;
    char root[DISK_PATH_MAX], stamp_dir[DISK_PATH_MAX]; /* empty before tier_service_check_origin */

    pthread_mutex_t lock; /* for the rest; it never covers I/O */
    struct shared_bucket *bucket;
    struct tier_service_stats stats;
    struct disk_cache cache;
    struct byte_buf spare; /* of an upload, until: */
    int64_t spare_until;
    bool upkeep_runs;
    int64_t check_at, look_at, reap_at;
    char dir[];
};

/* ---- service.c: the next upload reuses the buffer of the last, because new pages cost more than the copy
 * ---- */

/* Returns an empty buffer with room for so many bytes, or one that has failed. */
struct byte_buf service_take_buffer(struct tier_service *, size_t size);
/* Takes the buffer's memory, and frees it unless an upload needs it soon. */
void service_return_buffer(struct tier_service *, struct byte_buf *);

/* ---- service.c [job]: as in bucket.h ---- */

bool service_put(struct tier_service *, const char *key, slice bytes, struct bucket_error *);
bool service_get(struct tier_service *, const char *key, uint64_t offset, size_t len, struct byte_buf *out,
                 struct bucket_error *);
bool service_remove(struct tier_service *, const char *key, struct bucket_error *);
/* Sets whether an object exists. Returns false if that is unknown. */
bool service_find(struct tier_service *, const char *key, bool *found, struct bucket_error *);
/* Calls copies_look if that is due. Long work in the upkeep job calls this between its steps. */
void service_look_for_copies(struct tier_service *);

enum ownership { OWNED, TAKEN_OVER, OWNER_UNKNOWN };
/* Looks for the marker of a successor (tier_owner_key). Sets the error unless it returns OWNED. */
enum ownership service_ownership(struct tier_service *, const char *marker, struct bucket_error *);

/* Looks for a stream's last checkpoint. If that is absent, the bucket is not the one that the stream wrote
 * to, or another copy of the stream has replaced it. Sets the error if it returns false. */
bool service_has_checkpoint(struct tier_service *, const char *key, struct bucket_error *);

/* The keys that show whether a leader may put and delete. */
struct tier_claim {
    char successor[BUCKET_KEY_MAX];
    char checkpoint[BUCKET_KEY_MAX]; /* empty if the stream has none */
};
struct tier_claim tier_claim_of(const struct manifest *);
/* Returns true if the store is no copy, and the bucket has the checkpoint and no successor's marker.
 * Otherwise it sets the error. */
bool service_check_claim(struct tier_service *, const struct tier_claim *, struct bucket_error *);

/* ---- copies.c and members.c ---- */

static inline bool service_may_delete(struct tier_service *s)
{
    return atomic_load(&s->standing) == STANDING_SOLE;
}
/* [job] Updates the standing. Returns how long to wait for the next call. */
int64_t copies_look(struct tier_service *);
/* Returns a message for the operator, or NULL if the standing needs none. */
const char *copies_problem(enum standing);
/* [job] Puts this server's marker, if it is in a cluster. */
bool members_announce(struct tier_service *, struct bucket_error *);

/* ---- disk_cache.c ---- */

/* [job] Both read a part's intact bytes into an empty buffer. The first returns false if the cache lacks
 * them. The second downloads them and keeps a copy. */
bool disk_cache_read(struct tier_service *, uint64_t nonce, struct segment_part, struct byte_buf *out);
bool disk_cache_fill(struct tier_service *, const char *key, uint64_t nonce, struct segment_part,
                     struct byte_buf *out, struct bucket_error *);
/* Has the next upkeep remove the parts of an object. */
void disk_cache_forget(struct tier_service *, uint64_t nonce);
/* [under the lock] Returns whether disk_cache_tidy has work. */
bool disk_cache_is_untidy(const struct disk_cache *);
/* [job] */
void disk_cache_tidy(struct tier_service *);

/* ---- reaper.c ---- */

/* [job] Deletes the objects of condemned streams. Returns how long to wait for the next call, or TIER_NEVER.
 */
int64_t reaper_run(struct tier_service *);
/* Withdraws the condemnation of a stream whose deletion has not happened after all. It blocks. */
enum store_rc reaper_pardon(struct tier_service *, const struct manifest *);

#endif
