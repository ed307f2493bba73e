#include "delivery/reply_notes.h"

#include "base/hash.h"
#include "base/must.h"

#include <pthread.h>
#include <stdlib.h>
#include <string.h>

/* The buckets are not those of base/table.h, whose resizes reorder equal keys: a search must find the newest
 * note first. */
#define STRIPES 16
#define BUCKETS 1024 /* of a stripe */

struct note {
    struct note *next;            /* The next note in the bucket, which is ordered newest first. */
    struct note *earlier, *later; /* The stripe's list of notes by age. */
    uint64_t hash;
    int64_t ends;
    struct reply_key key; /* key.reply points into `bytes`. */
    slice value;          /* Points into `bytes`, after the reply subject. */
    uint8_t bytes[];
};

struct stripe {
    pthread_mutex_t lock;
    size_t bytes; /* The total size of the stripe's notes. */
    struct note *oldest, *newest;
    struct note *buckets[BUCKETS];
};

struct reply_notes {
    _Atomic uint64_t *count;
    int64_t life;
    size_t room; /* The most bytes of one stripe. */
    uint64_t seed;
    struct stripe stripes[STRIPES];
};

struct reply_notes *reply_notes_new(struct env *env, int64_t life, size_t room, _Atomic uint64_t *count)
{
    struct reply_notes *n = must_calloc(1, sizeof *n);
    n->count = count;
    n->life = life;
    n->room = room / STRIPES;
    env_random(env, &n->seed, sizeof n->seed);
    for (size_t i = 0; i < STRIPES; i++)
        pthread_mutex_init(&n->stripes[i].lock, NULL);
    return n;
}

static struct note **bucket_of(struct stripe *s, uint64_t hash)
{
    return &s->buckets[hash / STRIPES % BUCKETS];
}

static size_t size_of(slice reply, slice value)
{
    return sizeof(struct note) + reply.len + value.len;
}

static void forget(struct reply_notes *n, struct stripe *s, struct note *old)
{
    struct note **at = bucket_of(s, old->hash);
    while (*at != old)
        at = &(*at)->next;
    *at = old->next;
    *(old == s->oldest ? &s->oldest : &old->earlier->later) = old->later;
    *(old == s->newest ? &s->newest : &old->later->earlier) = old->earlier;
    s->bytes -= size_of(old->key.reply, old->value);
    free(old);
    atomic_fetch_sub_explicit(n->count, 1, memory_order_relaxed);
}

void reply_notes_free(struct reply_notes *n)
{
    if (n == NULL)
        return;
    for (size_t i = 0; i < STRIPES; i++) {
        while (n->stripes[i].oldest != NULL)
            forget(n, &n->stripes[i], n->stripes[i].oldest);
        pthread_mutex_destroy(&n->stripes[i].lock);
    }
    free(n);
}

/* ---- under the lock of a stripe ---- */

static struct stripe *lock_stripe(struct reply_notes *n, uint64_t hash, int64_t now)
{
    struct stripe *s = &n->stripes[hash % STRIPES];
    pthread_mutex_lock(&s->lock);
    while (s->oldest != NULL && s->oldest->ends <= now)
        forget(n, s, s->oldest);
    return s;
}

static struct note *find(struct stripe *s, uint64_t hash, const struct reply_key *key)
{
    struct note *y = *bucket_of(s, hash);
    while (y != NULL && (y->hash != hash || y->key.who != key->who || y->key.account != key->account ||
                         !slice_eq(y->key.reply, key->reply)))
        y = y->next;
    return y;
}

static struct note *new_note(const struct reply_notes *n, const struct reply_key *key, slice value,
                             uint64_t hash)
{
    size_t size = size_of(key->reply, value);
    if (size > n->room)
        return NULL;
    struct note *y = must_malloc(size);
    *y = (struct note){.hash = hash, .key = *key, .value = {y->bytes + key->reply.len, value.len}};
    memcpy(y->bytes, slice_ptr(key->reply), key->reply.len);
    memcpy(y->bytes + key->reply.len, slice_ptr(value), value.len);
    y->key.reply.ptr = y->bytes;
    return y;
}

static void add(struct reply_notes *n, struct stripe *s, struct note *y, int64_t now)
{
    struct note **at = bucket_of(s, y->hash);
    s->bytes += size_of(y->key.reply, y->value);
    while (s->bytes > n->room)
        forget(n, s, s->oldest);
    y->ends = now + n->life;
    y->next = *at;
    *at = y;
    y->earlier = s->newest;
    *(s->newest != NULL ? &s->newest->later : &s->oldest) = y;
    s->newest = y;
    atomic_fetch_add_explicit(n->count, 1, memory_order_relaxed);
}

static bool copy(const struct note *y, struct codec_out *value)
{
    value->len = 0;
    codec_out_put(value, y->value);
    return codec_out_ok(value);
}

/* ---- notes ---- */

void reply_notes_put(struct reply_notes *n, const struct reply_key *key, slice value, int64_t now)
{
    uint64_t hash = hash_bytes(key->reply, n->seed);
    struct note *y = new_note(n, key, value, hash);
    if (y == NULL)
        return;
    struct stripe *s = lock_stripe(n, hash, now);
    add(n, s, y, now);
    pthread_mutex_unlock(&s->lock);
}

bool reply_notes_find(struct reply_notes *n, const struct reply_key *key, struct codec_out *value,
                      int64_t now)
{
    uint64_t hash = hash_bytes(key->reply, n->seed);
    struct stripe *s = lock_stripe(n, hash, now);
    const struct note *y = find(s, hash, key);
    bool found = y != NULL && copy(y, value);
    pthread_mutex_unlock(&s->lock);
    return found;
}

bool reply_notes_take(struct reply_notes *n, const struct reply_key *key, struct codec_out *value,
                      int64_t now)
{
    uint64_t hash = hash_bytes(key->reply, n->seed);
    struct stripe *s = lock_stripe(n, hash, now);
    struct note *y = find(s, hash, key);
    bool found = y != NULL && copy(y, value);
    if (y != NULL)
        forget(n, s, y);
    pthread_mutex_unlock(&s->lock);
    return found;
}

bool reply_notes_take_or_put(struct reply_notes *n, const struct reply_key *key, slice mine,
                             struct codec_out *value, int64_t now)
{
    uint64_t hash = hash_bytes(key->reply, n->seed);
    struct stripe *s = lock_stripe(n, hash, now);
    struct note *y = find(s, hash, key);
    bool found = y != NULL && copy(y, value);
    if (y != NULL)
        forget(n, s, y);
    else if ((y = new_note(n, key, mine, hash)) != NULL)
        add(n, s, y, now);
    pthread_mutex_unlock(&s->lock);
    return found;
}
