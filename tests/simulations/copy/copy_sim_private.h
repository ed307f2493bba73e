/* copy_sim_private.h: what the parts of the simulation share.
 *
 *   copy_load.c     the streams, and the random operations on them
 *   copy_content.c  what servers serve, and what copied files hold
 *   copy_sim.c      the copies, and the rules */
#ifndef SIMULATIONS_COPY_SIM_PRIVATE_H
#define SIMULATIONS_COPY_SIM_PRIVATE_H

#include "sim/cluster_rig.h"
#include "sim/events.h"

#define COPY_KEY "a key of the simulation"

enum copy_stream { BUCKET, RING, QUEUE, LOG, RENEWED, COPY_STREAMS };
enum { BUCKET_KEYS = 24, RING_LIMIT = 30, COPY_CONSUMERS = 3, MESSAGES_MAX = 1400 };

extern const char *const copy_stream_names[COPY_STREAMS];

struct copy_world {
    struct cluster_rig rig;
    struct event_site site;
    bool is_encrypted, is_compressed;
    bool replicates_all; /* Each stream keeps three replicas. */
    unsigned replicas[COPY_STREAMS];
    unsigned ring_limit;   /* It only rises. */
    unsigned published;    /* Each message has its own number. */
    unsigned renewals;     /* how often RENEWED was deleted */
    bool has_mixed_stream; /* That happened during the only pass, which may have files of two streams. */
    bool runs_on_one_pass; /* The servers have started on copies that had no second pass. */
    const char *failure;   /* NULL, or the first violation */
    char failure_text[1024];
};

__attribute__((format(printf, 2, 3))) void copy_fail(struct copy_world *, const char *fmt, ...);
unsigned copy_below(struct copy_world *, unsigned n);
/* Repeats an API request until it succeeds or gets an error other than an outage. The caller frees the reply.
 */
struct json *copy_api(struct copy_world *, const char *endpoint, const char *body);

/* ---- copy_load.c ---- */
void copy_create_streams(struct copy_world *);
/* Makes one random operation. Publishes may still be in flight afterwards. */
void copy_operate(struct copy_world *);
/* Publishes one message, and returns its sequence, or 0 if the stream is full or gives no ack in a minute. */
uint64_t copy_publish_one(struct copy_world *, enum copy_stream, bool *is_full);
/* Returns the name of consumer `i` of the stream, or NULL if it never has one. */
const char *copy_consumer_name(enum copy_stream, unsigned i);

/* ---- copy_content.c ---- */
struct copy_message {
    uint64_t seq;
    unsigned number, key;
};

struct copy_consumer {
    bool exists;
    char created[40];
    uint64_t delivered, floor; /* stream sequences */
    uint64_t pending;
};

struct copy_content {
    bool exists;
    uint64_t last;
    int64_t max_msgs;
    size_t count;
    struct copy_message messages[MESSAGES_MAX]; /* by rising sequence */
    struct copy_consumer consumers[COPY_CONSUMERS];
};

/* Reads a stream through the API. */
void copy_read_served(struct copy_world *, enum copy_stream, struct copy_content *);
/* Reads the messages from a server's copied files alone, without its journal. Changes no file of the copy. */
void copy_read_files(struct copy_world *, unsigned server, struct copy_content out[COPY_STREAMS]);
bool copy_has(const struct copy_content *, const struct copy_message *);

#endif
