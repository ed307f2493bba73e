#include "simulations/apply/replica_watch.h"

#include "base/hash.h"
#include "jetstream/group_log/stream_group.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

enum { STREAMS = 8, INDEXES = 1 << 15, SEQS = 1 << 12, REPLICAS = STREAMS * WORLD_SERVERS, BATCH = 64 };

struct digest {
    uint64_t hash; /* 0: none was taken */
    struct store_state state;
    char server[CATCHUP_NAME];
};

struct watched_stream {
    char name[16];
    uint64_t highest;  /* applied by any replica */
    uint64_t newest;   /* the highest index with a digest */
    bool stored[SEQS]; /* at that index */
    struct digest digests[INDEXES];
    uint64_t ahead[INDEXES]; /* the highest index whose removals a snapshot at this index may contain */
};

/* One server's replica of one stream, through all its incarnations. */
struct replica {
    struct watched_stream *of; /* NULL: the slot is free */
    char server[CATCHUP_NAME];
    struct stream_group *group; /* NULL: the server is down */
    struct stream *stream;
    uint64_t comparable_from;
    uint64_t checked; /* the last index with a digest, in this incarnation */
    uint64_t losses;
    bool fetching;
    bool installed; /* it has taken a snapshot's state in this turn */
};

/* A group that has not joined its stream yet. */
struct new_group {
    struct stream_group *group;
    char server[CATCHUP_NAME];
};

static struct watch {
    struct cluster_world *world;
    void (*seen)(struct cluster_world *, slice stream, const struct store_msg *);
    struct watched_stream streams[STREAMS];
    struct replica replicas[REPLICAS];
    struct new_group groups[REPLICAS];
    unsigned compared;
} *watch;

void replica_watch_begin(struct cluster_world *w,
                         void (*seen)(struct cluster_world *, slice stream, const struct store_msg *))
{
    watch = calloc(1, sizeof *watch);
    if (watch == NULL)
        abort();
    watch->world = w;
    watch->seen = seen;
}

unsigned replica_watch_end(void)
{
    unsigned compared = watch->compared;
    free(watch);
    watch = NULL;
    return compared;
}

static struct watched_stream *stream_named(slice name)
{
    for (struct watched_stream *s = watch->streams; s < watch->streams + STREAMS; s++) {
        if (s->name[0] == '\0')
            snprintf(s->name, sizeof s->name, "%.*s", (int)name.len, (const char *)name.ptr);
        if (slice_eq_str(name, s->name))
            return s;
    }
    abort();
}

static struct replica *replica_of(const struct stream_group *g)
{
    for (size_t i = 0; watch != NULL && i < REPLICAS; i++) {
        if (watch->replicas[i].group == g)
            return &watch->replicas[i];
    }
    return NULL;
}

bool replica_watch_agrees(const char *stream)
{
    const struct watched_stream *s = stream_named(slice_str(stream));
    unsigned count = 0;
    for (const struct replica *r = watch->replicas; r < watch->replicas + REPLICAS; r++)
        count += r->of == s && r->group != NULL && r->checked == s->highest;
    return count == 3;
}

bool replica_watch_has(const char *stream, uint64_t seq, uint64_t *last)
{
    const struct watched_stream *s = stream_named(slice_str(stream));
    *last = s->digests[s->newest].state.last;
    return seq < SEQS && s->stored[seq];
}

/* ---- digests ---- */

/* Returns false if the store has to read from its disk first. */
static bool take_digest(const struct replica *r, uint64_t failed, struct digest *d, bool stored[SEQS])
{
    struct store *store = stream_store(r->stream);
    struct store_msg m[BATCH];
    enum store_rc rc = STORE_OK;
    store_state(store, &d->state);
    memcpy(d->server, r->server, CATCHUP_NAME);
    d->hash = hash_fold(hash_fold(failed, d->state.last), d->state.msgs);
    for (uint64_t from = 1; rc == STORE_OK;) {
        size_t count = 0;
        rc = store_batch(store, STORE_ALL, from, m, BATCH, &count, &from);
        for (size_t i = 0; i < count; i++) {
            if (m[i].seq >= SEQS)
                abort();
            stored[m[i].seq] = true;
            d->hash = hash_fold(hash_fold(d->hash, m[i].seq), (uint64_t)m[i].ts);
            d->hash = hash_bytes(m[i].data, hash_bytes(m[i].hdr, hash_bytes(m[i].subject, d->hash)));
            watch->seen(watch->world, slice_str(r->of->name), &m[i]);
        }
    }
    d->hash |= 1;
    return rc == STORE_EOF;
}

static void check(struct replica *r, const struct stream_group_status *status)
{
    struct watched_stream *s = r->of;
    bool stored[SEQS] = {false};
    struct digest mine, *first = &s->digests[status->applied];
    if (!take_digest(r, status->failed, &mine, stored))
        return;
    r->checked = status->applied;
    cluster_trace(watch->world,
                  "%s on %.8s at index %" PRIu64 ": %" PRIu64 " messages, %" PRIu64 " to %" PRIu64, s->name,
                  r->server, status->applied, mine.state.msgs, mine.state.first, mine.state.last);
    if (status->applied > s->newest) {
        s->newest = status->applied;
        memcpy(s->stored, stored, sizeof stored);
    }
    if (first->hash == 0) {
        *first = mine;
        return;
    }
    watch->compared++;
    if (first->hash != mine.hash)
        world_violation(watch->world,
                        "stream %s differs at index %" PRIu64 ": %.8s had %" PRIu64 " messages, %" PRIu64
                        " to %" PRIu64 "; %.8s has %" PRIu64 ", %" PRIu64 " to %" PRIu64,
                        s->name, status->applied, first->server, first->state.msgs, first->state.first,
                        first->state.last, mine.server, mine.state.msgs, mine.state.first, mine.state.last);
}

/* A server that is killed runs on for a moment, with a disk that fails. */
static bool has_its_disk(const struct replica *r)
{
    return stream_ready(r->stream) && stream_is_durable(r->stream, 0) &&
           stream_losses(r->stream) == r->losses;
}

static void observe(struct replica *r)
{
    struct stream_group_status status;
    stream_group_status(r->group, &status);
    if (status.begun >= INDEXES)
        abort();
    if (status.begun > r->of->highest)
        r->of->highest = status.begun;
    if (r->fetching || status.catching_up)
        r->comparable_from = r->of->highest;
    r->fetching = status.catching_up;
    if (status.begun > r->comparable_from)
        r->comparable_from = status.begun;
    uint64_t *ahead = &r->of->ahead[status.applied];
    if (r->installed && *ahead > r->comparable_from)
        r->comparable_from = *ahead;
    r->installed = false;
    if (status.begun == status.applied && r->comparable_from > *ahead)
        *ahead = r->comparable_from;
    if (status.applied >= r->comparable_from && status.applied > r->checked && !r->fetching &&
        has_its_disk(r))
        check(r, &status);
}

/* ---- the wrapped functions ---- */

struct stream_group *__real_stream_group_new(const struct stream_group_options *o);
struct stream_group *__wrap_stream_group_new(const struct stream_group_options *o);
struct stream_group *__wrap_stream_group_new(const struct stream_group_options *o)
{
    struct stream_group *g = __real_stream_group_new(o);
    for (size_t i = 0; watch != NULL && i < REPLICAS; i++) {
        if (watch->groups[i].group != NULL)
            continue;
        watch->groups[i].group = g;
        memcpy(watch->groups[i].server, o->self, CATCHUP_NAME);
        break;
    }
    return g;
}

static struct new_group *new_group_of(const struct stream_group *g)
{
    for (size_t i = 0; watch != NULL && i < REPLICAS; i++) {
        if (watch->groups[i].group == g)
            return &watch->groups[i];
    }
    return NULL;
}

void __real_stream_group_join(struct stream_group *g, struct stream *s);
void __wrap_stream_group_join(struct stream_group *g, struct stream *s);
void __wrap_stream_group_join(struct stream_group *g, struct stream *s)
{
    const struct new_group *made = new_group_of(g);
    __real_stream_group_join(g, s);
    if (made == NULL)
        return;
    struct watched_stream *of = stream_named(stream_config(s)->name);
    struct replica *r = watch->replicas;
    while (r->of != NULL && (r->of != of || memcmp(r->server, made->server, CATCHUP_NAME) != 0))
        r++;
    r->of = of;
    memcpy(r->server, made->server, CATCHUP_NAME);
    r->group = g;
    r->stream = s;
    r->checked = 0;
    struct store_state st;
    store_state(stream_store(s), &st);
    if (st.last == 0) /* an empty store is ahead of nothing */
        r->comparable_from = 0;
    r->losses = stream_losses(s);
    r->fetching = false;
}

void __real_stream_group_free(struct stream_group *g);
void __wrap_stream_group_free(struct stream_group *g);
void __wrap_stream_group_free(struct stream_group *g)
{
    struct replica *r = replica_of(g);
    struct new_group *made = new_group_of(g);
    if (r != NULL) {
        r->group = NULL;
        r->stream = NULL;
    }
    if (made != NULL)
        made->group = NULL;
    __real_stream_group_free(g);
}

enum store_rc __real_group_restore(struct stream_group *g, slice state, uint64_t last);
enum store_rc __wrap_group_restore(struct stream_group *g, slice state, uint64_t last);
enum store_rc __wrap_group_restore(struct stream_group *g, slice state, uint64_t last)
{
    struct replica *r = replica_of(g);
    if (r != NULL)
        r->installed = true;
    return __real_group_restore(g, state, last);
}

void __real_stream_group_turn(struct stream_group *g, int64_t now);
void __wrap_stream_group_turn(struct stream_group *g, int64_t now);
void __wrap_stream_group_turn(struct stream_group *g, int64_t now)
{
    struct replica *r = replica_of(g);
    __real_stream_group_turn(g, now);
    if (r != NULL && !watch->world->failed)
        observe(r);
}
