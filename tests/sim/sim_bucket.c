#include "sim/sim_bucket.h"

#include "base/list.h"
#include "sim/sim_world.h"

#include <stdio.h>

#define LATE_MAX INT64_C(60000000000)

/* The bucket as one process sees it. */
struct sim_port {
    struct bucket base;
    struct sim_port *next;
    struct sim_bucket *bucket;
    const struct sim_host *host;
    struct sim_env *env;
};

struct sim_late_put {
    struct sim_late_put *next;
    struct sim_bucket *bucket;
    struct sim_object object;
    bool creates;
};

enum outcome { WORKS, REFUSED, REPLY_LOST, ODD /* a late put, or damaged bytes */ };

static struct sim_bucket *bucket_of(struct bucket *b)
{
    const struct sim_port *port = (struct sim_port *)b;
    return port->host == port->bucket->stray ? port->bucket->elsewhere : port->bucket;
}

static uint64_t draw(const struct sim_bucket *b, uint64_t n)
{
    return rng_below(sched_rng(b->sched, RNG_FAULTS), n);
}

static enum outcome outcome_of(struct bucket *port, struct bucket_error *e)
{
    struct sim_bucket *b = bucket_of(port);
    const struct sim_host *host = ((struct sim_port *)port)->host;
    bucket_fail(e, "simulated failure");
    if (host->world->running != NULL)
        b->misuse = "a loop has waited for the bucket";
    if (host->off || b->faults.down)
        return REFUSED;
    return b->faults.one_in == 0 || draw(b, b->faults.one_in) > 0 ? WORKS
                                                                  : (enum outcome)(REFUSED + draw(b, 3));
}

static struct sim_object **find(struct sim_bucket *b, const char *key)
{
    struct sim_object **at = &b->objects;
    while (*at != NULL && strcmp((*at)->key, key) != 0)
        at = &(*at)->next;
    return at;
}

static void fill(struct sim_object *o, const char *key, slice bytes)
{
    snprintf(o->key, sizeof o->key, "%s", key);
    buf_slice(&o->bytes, bytes);
}

static void discard(struct sim_object **at)
{
    struct sim_object *o = *at;
    *at = o->next;
    buf_free(&o->bytes);
    free(o);
}

void sim_bucket_store(struct sim_bucket *b, const char *key, slice bytes)
{
    struct sim_object **at = find(b, key);
    if (*at == NULL)
        fill(*at = sim_alloc(sizeof **at), key, bytes);
    else if (!slice_eq(buf_view(&(*at)->bytes), bytes))
        b->misuse = "an object was overwritten with other bytes";
}

/* Only the object of a server's check is ever meant to be replaced. */
static void arrive(struct sim_bucket *b, const char *key, slice bytes, bool creates)
{
    struct sim_object **at = find(b, key);
    if (*at != NULL && creates && !b->ignores_conditions)
        return;
    if (*at != NULL && (creates || strstr(key, ".check") != NULL))
        discard(at);
    sim_bucket_store(b, key, bytes);
}

/* The job ends when the line has carried its bytes. */
static void carry(struct bucket *port, size_t bytes)
{
    struct sim_bucket *b = bucket_of(port);
    int64_t now = sched_now(b->sched);
    if (b->faults.rate == 0)
        return;
    b->busy_until = (b->busy_until > now ? b->busy_until : now) +
                    (int64_t)(bytes * UINT64_C(1000000000) / b->faults.rate);
    ((struct sim_port *)port)->env->job_lasts = b->busy_until - now;
}

static void check_writer(struct bucket *port, const char *key)
{
    if (((struct sim_port *)port)->host == bucket_of(port)->reader && strchr(key, '/') != strrchr(key, '/'))
        bucket_of(port)->misuse = "a copy has changed the bucket";
}

static void complete_late(void *ctx)
{
    struct sim_late_put *p = ctx;
    arrive(p->bucket, p->object.key, buf_view(&p->object.bytes), p->creates);
    SLIST_UNLINK(&p->bucket->late, p, next);
    buf_free(&p->object.bytes);
    free(p);
}

static bool write_object(struct bucket *port, const char *key, slice bytes, bool creates,
                         struct bucket_error *e)
{
    struct sim_bucket *b = bucket_of(port);
    enum outcome outcome = outcome_of(port, e);
    check_writer(port, key);
    carry(port, bytes.len);
    e->full = outcome != REFUSED && b->faults.quota > 0 && sim_bucket_size(b) + bytes.len > b->faults.quota;
    if (e->full || (b->faults.denied != NULL && strstr(key, b->faults.denied) != NULL))
        return false;
    if (outcome == WORKS || outcome == REPLY_LOST)
        arrive(b, key, bytes, creates);
    if (outcome == ODD && b->faults.late_puts) {
        struct sim_late_put *p = sim_alloc(sizeof *p);
        *p = (struct sim_late_put){.next = b->late, .bucket = b, .creates = creates};
        b->late = p;
        fill(&p->object, key, bytes);
        sched_after(b->sched, (int64_t)draw(b, LATE_MAX), complete_late, p);
    }
    return outcome == WORKS;
}

static bool op_put(struct bucket *port, const char *key, slice bytes, struct bucket_error *e)
{
    return write_object(port, key, bytes, false, e);
}

static bool op_create(struct bucket *port, const char *key, slice bytes, struct bucket_error *e)
{
    return write_object(port, key, bytes, true, e);
}

static bool op_get(struct bucket *port, const char *key, uint64_t offset, size_t len, struct byte_buf *out,
                   struct bucket_error *e)
{
    struct sim_bucket *b = bucket_of(port);
    enum outcome outcome = outcome_of(port, e);
    const struct sim_object *o = *find(b, key);
    b->segment_gets += strstr(key, ".seg") != NULL;
    if (outcome == REFUSED || outcome == REPLY_LOST)
        return false;
    if (o == NULL) {
        bucket_fail(e, "%s does not exist", key);
        e->absent = true;
        return false;
    }
    if (offset < o->bytes.len)
        buf_slice(out, slice_first(slice_from(buf_view(&o->bytes), (size_t)offset), len));
    carry(port, out->len);
    b->segment_bytes += strstr(key, ".seg") != NULL ? out->len : 0;
    if (outcome == ODD && out->len > 0 && draw(b, 4) == 0)
        out->len = (size_t)draw(b, out->len);
    else if (outcome == ODD && out->len > 0)
        out->ptr[draw(b, out->len)] ^= 1;
    return true;
}

static bool op_remove(struct bucket *port, const char *key, struct bucket_error *e)
{
    enum outcome outcome = outcome_of(port, e);
    struct sim_object **at = find(bucket_of(port), key);
    check_writer(port, key);
    if (*at != NULL && (outcome == WORKS || outcome == REPLY_LOST))
        discard(at);
    return outcome == WORKS;
}

static bool op_list(struct bucket *port, const char *prefix, bucket_key_fn fn, void *ctx,
                    struct bucket_error *e)
{
    (void)fn;
    (void)ctx;
    bucket_of(port)->misuse = "a server has listed the bucket";
    return bucket_fail(e, "%s may not be listed", prefix);
}

/* A reload opens the same port again, so the bucket owns it. */
static void op_free(struct bucket *port)
{
    (void)port;
}

void sim_bucket_connect(struct sim_bucket *b, struct sim_env *env)
{
    static const struct bucket_ops ops = {op_put, op_get, op_remove, op_list, NULL, op_free, op_create};
    struct sim_port *port = sim_alloc(sizeof *port);
    *port = (struct sim_port){{&ops}, b->ports, b, env->host, env};
    b->ports = port;
    env->base.bucket = &port->base;
    env->wait_delay = &b->faults.delay;
}

struct sim_bucket *sim_bucket_new(struct sched *sched)
{
    struct sim_bucket *b = sim_alloc(sizeof *b);
    b->sched = sched;
    return b;
}

void sim_bucket_free(struct sim_bucket *b)
{
    for (struct sim_late_put *p; (p = b->late) != NULL; free(p)) {
        b->late = p->next;
        buf_free(&p->object.bytes);
    }
    while (b->objects != NULL)
        discard(&b->objects);
    for (struct sim_port *port; (port = b->ports) != NULL; free(port))
        b->ports = port->next;
    free(b);
}

unsigned sim_bucket_count(const struct sim_bucket *b, const char *text)
{
    unsigned count = 0;
    for (const struct sim_object *o = b->objects; o != NULL; o = o->next)
        count += strstr(o->key, text) != NULL;
    return count;
}

bool sim_bucket_contains(const struct sim_bucket *b, const char *text)
{
    const struct sim_object *o = b->objects;
    while (o != NULL && memmem(o->bytes.ptr, o->bytes.len, text, strlen(text)) == NULL)
        o = o->next;
    return o != NULL;
}

uint64_t sim_bucket_size(const struct sim_bucket *b)
{
    uint64_t size = 0;
    for (const struct sim_object *o = b->objects; o != NULL; o = o->next)
        size += o->bytes.len;
    return size;
}

void sim_bucket_lose(struct sim_bucket *b, const char *text)
{
    for (struct sim_object **at = &b->objects; *at != NULL;) {
        if (strstr((*at)->key, text) != NULL)
            discard(at);
        else
            at = &(*at)->next;
    }
}

const struct sim_object *sim_bucket_newest_checkpoint(const struct sim_bucket *b)
{
    const struct sim_object *newest = NULL;
    for (const struct sim_object *o = b->objects; o != NULL; o = o->next) {
        if (strstr(o->key, ".ckpt") != NULL && (newest == NULL || strcmp(o->key, newest->key) > 0))
            newest = o;
    }
    return newest;
}

bool sim_bucket_shows_live_stream(const struct sim_bucket *b)
{
    char marker[BUCKET_KEY_MAX + sizeof ".deleted"];
    const struct sim_object *o = sim_bucket_newest_checkpoint(b);
    if (o == NULL)
        return false;
    snprintf(marker, sizeof marker, "%.*s.deleted", (int)(strlen(o->key) - strlen(".ckpt")), o->key);
    return sim_bucket_count(b, marker) == 0;
}
