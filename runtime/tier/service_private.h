/* service_private.h: the service as the files of this directory see it. Functions marked [job] block. */
#ifndef TIER_SERVICE_PRIVATE_H
#define TIER_SERVICE_PRIVATE_H

#include "base/duration.h"
#include "base/ledger.h"
#include "tier/place.h"
#include "tier/segment.h"
#include "tier/service.h"

#include <pthread.h>

#define TIER_MS    INT64_C(1000000)
#define TIER_NEVER INT64_MAX

struct disk_cache {
    struct table parts;
    struct cached_part *oldest, *newest; /* The ends of the list of parts, ordered by their last use. */
    _Atomic uint64_t bytes;
    uint64_t limit;
    uint64_t disk_room;        /* The size that the free space of the file system allows the cache. */
    uint64_t files;            /* The number of the last cache file that was created. */
    struct byte_buf forgotten; /* The nonces of the objects whose parts are to be removed. */
    bool emptied;              /* the files of the previous run are gone */
    bool tidying;
};

struct tier_service {
    struct env *env;
    struct log *log;
    struct store_keys keys;
    _Atomic int64_t *disk_used, *disk_limit;
    struct ledger memory;  /* bytes of indexes and chunks */
    struct ledger loads;   /* The number of downloads in flight. */
    struct ledger uploads; /* The bytes that streams have gathered for uploads. */
    _Atomic int64_t remote_bytes;
    atomic_bool stopped;
    _Atomic uint64_t member;    /* this server's id in its cluster, or 0 */
    struct ledger jobs;         /* The number of jobs that use the bucket, other than the loads. */
    struct ledger fingerprints; /* The bytes of memory in use for subject fingerprints. */
    _Atomic int64_t grace;
    atomic_size_t subject_bytes;
    atomic_bool read_only;
    atomic_bool is_unusable; /* The server has no bucket, or the last two checks of the bucket have failed. */
    /* Until this time the bucket counts as full, and garbage has no grace period. */
    _Atomic int64_t full_until;
    _Atomic int64_t crowded_until; /* Until this time, a stream counts as waiting for room in `uploads`. */
    atomic_int flushes, intakes;   /* The numbers of flushes and of restores in progress. */
    /* The number of followers that delay their stop, so that their leader has a quorum for its last
     * uploads. */
    atomic_int escorts;
    atomic_int tiers; /* The number of open tiers. */
    /* [upkeep] The monotonic time at which elapsed time was last counted toward the grace periods of deleted
     * streams, or 0. */
    int64_t counted_at;
    /* The identity of this server's store directory (place.h). Its hashes are constant after the start. */
    struct tier_place place;

    pthread_mutex_t lock; /* Guards the fields below. It is never held during I/O. */
    struct shared_bucket *bucket;
    struct tier_service_stats stats;
    struct disk_cache cache;
    struct byte_buf spare; /* The buffer of the last upload, kept for reuse until `spare_until`. */
    int64_t spare_until;
    bool upkeep_runs;
    /* The monotonic times at which the bucket test, the check of this server's marker, and the deletion of
     * deleted streams' objects are due. */
    int64_t check_at, watch_at, reap_at;
    char dir[];
};

/* ---- service.c: the next upload reuses the buffer of the last, because new pages cost more than the copy
 * ---- */

/* Takes the buffer's memory, and frees it unless an upload needs it soon. */
void service_return_buffer(struct tier_service *, struct byte_buf *);

/* ---- service.c [job]: as in bucket.h ---- */

bool service_put(struct tier_service *, const char *key, slice bytes, struct bucket_error *);
bool service_get(struct tier_service *, const char *key, uint64_t offset, size_t len, struct byte_buf *out,
                 struct bucket_error *);
bool service_remove(struct tier_service *, const char *key, struct bucket_error *);
/* Sets whether an object exists. Returns false if that is unknown. */
bool service_find(struct tier_service *, const char *key, bool *found, struct bucket_error *);
bool service_create(struct tier_service *, const char *key, slice bytes, struct bucket_error *);
/* Reads up to `len` bytes of an object that need not exist. */
bool service_peek(struct tier_service *, const char *key, size_t len, bool *found, struct byte_buf *out,
                  struct bucket_error *);

static inline bool service_is_full(struct tier_service *s)
{
    return env_mono_ns(s->env) < atomic_load(&s->full_until);
}

/* Prepares a zeroed builder for a segment of about so many bytes. segment_finish reports a failure. */
void service_begin_segment(struct tier_service *, struct segment_builder *, uint64_t bytes, bool compress);

/* ---- members.c [job] ---- */

/* Puts this server's markers, if it is in a cluster. */
bool members_announce(struct tier_service *, struct bucket_error *);
/* Checks that this server's marker is still there. */
bool members_watch(struct tier_service *, struct bucket_error *);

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
/* [job] Removes the cache files that are obsolete or exceed the cache's limit. */
void disk_cache_tidy(struct tier_service *);

/* ---- reaper.c ---- */

/* [job] Deletes the objects of deleted streams. Returns how long to wait for the next call, or TIER_NEVER. */
int64_t reaper_run(struct tier_service *);
/* [job] Writes a deletion note for a restore: the manifest's objects are to be deleted unless a stream in
 * `dir` has them. The note is not acted on while any restore is in progress (`intakes` is above 0). */
enum store_rc reaper_note_intake(struct tier_service *, const struct manifest *, const char *dir);
/* Removes the deletion note of a stream that was not deleted after all. It blocks. */
enum store_rc reaper_withdraw_note(struct tier_service *, const struct manifest *);

#endif
