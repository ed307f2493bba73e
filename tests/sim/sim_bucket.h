/* sim_bucket.h: the tier of a simulated world. All its servers share one bucket, whatever their
 * configurations name.
 *
 * It delays requests, fails them before or after they take effect, completes a put after reporting its
 * failure, and returns damaged bytes. It also notes a use that tier/bucket.h forbids. Single-threaded. */
#ifndef SIM_BUCKET_H
#define SIM_BUCKET_H

#include "sim/sim_env.h"
#include "tier/bucket.h"

struct sim_object {
    struct sim_object *next;
    char key[BUCKET_KEY_MAX];
    struct byte_buf bytes;
};

/* Zeroed: the bucket works. */
struct sim_bucket_faults {
    bool down;
    unsigned one_in;    /* of so many requests, one goes wrong */
    bool late_puts;     /* a failed put may complete up to a minute later */
    int64_t delay;      /* of a request, at most */
    uint64_t quota;     /* bytes; 0: none */
    uint64_t rate;      /* bytes a second that all transfers share; 0: no bound */
    const char *denied; /* puts of keys with this text fail; or NULL */
};

struct sim_bucket {
    struct sim_bucket_faults faults;
    struct sim_object *objects;
    uint64_t segment_gets, segment_bytes; /* that were downloaded */
    bool ignores_conditions;
    const struct sim_host *reader; /* It is a misuse if this host writes or deletes objects of streams. */
    int64_t busy_until;            /* the line */
    /* This host has another bucket, as with a directory that is not shared. The test owns that bucket. */
    const struct sim_host *stray;
    struct sim_bucket *elsewhere;
    const char *misuse; /* the first, or NULL */

    struct sched *sched;
    struct sim_port *ports;
    struct sim_late_put *late;
};

struct sim_bucket *sim_bucket_new(struct sched *);
void sim_bucket_free(struct sim_bucket *);
/* Makes it the bucket of an env. Requests fail while that env's host is off. */
void sim_bucket_connect(struct sim_bucket *, struct sim_env *);
/* Stores an object, as another user of the bucket would. */
void sim_bucket_store(struct sim_bucket *, const char *key, slice bytes);
/* Returns the number of objects whose key contains the text. */
unsigned sim_bucket_count(const struct sim_bucket *, const char *text);
uint64_t sim_bucket_size(const struct sim_bucket *);
/* Both are for a bucket with one stream. The first may return NULL. The second returns whether that
 * checkpoint exists and lacks the marker of a deletion. */
const struct sim_object *sim_bucket_newest_checkpoint(const struct sim_bucket *);
bool sim_bucket_shows_live_stream(const struct sim_bucket *);
/* Deletes the objects whose key contains the text. */
void sim_bucket_lose(struct sim_bucket *, const char *text);
/* Returns whether the bytes of an object contain the text. */
bool sim_bucket_contains(const struct sim_bucket *, const char *text);

#endif
