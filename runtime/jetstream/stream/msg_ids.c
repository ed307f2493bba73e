#include "jetstream/stream/msg_ids.h"

#include "base/hash.h"
#include "store/format/hash.h"

struct msg_id {
    uint64_t hash;
    uint32_t more;  /* of the hash */
    uint32_t chain; /* the next one in the same slot, from 1; 0: none */
    uint64_t seq;   /* 0: another one has replaced it */
    int64_t ts;
};

#define RING_MIN ((size_t)16)
#define RING_MAX ((size_t)1 << 31)
#define VERSION  2
#define HEAD     41 /* version, count, through, seeds, sample */

/* ---- places ---- */

static size_t place_of(const struct msg_ids *t, size_t nth)
{
    return (t->begin + nth) & (t->cap - 1);
}

static uint32_t *slot_of(const struct msg_ids *t, uint64_t hash)
{
    return &t->slots[hash & (t->cap - 1)];
}

static struct msg_id key_of(const struct msg_ids *t, slice id)
{
    return (struct msg_id){.hash = hash_bytes(id, t->seed), .more = (uint32_t)hash_bytes(id, t->other_seed)};
}

static struct msg_id *find(const struct msg_ids *t, const struct msg_id *key)
{
    for (uint32_t at = t->cap == 0 ? 0 : *slot_of(t, key->hash); at != 0;) {
        struct msg_id *m = &t->ring[at - 1];
        /* A slot leads to what was written alone:
         * NOLINTNEXTLINE(clang-analyzer-core.UndefinedBinaryOperatorResult) */
        if (m->hash == key->hash && m->more == key->more)
            return m;
        at = m->chain;
    }
    return NULL;
}

/* It can not be found any more; its place is given back from the ends of the ring. */
static void unlink_id(struct msg_ids *t, struct msg_id *m)
{
    uint32_t own = (uint32_t)(m - t->ring) + 1, *at = slot_of(t, m->hash);
    while (*at != own)
        at = &t->ring[*at - 1].chain;
    *at = m->chain;
    m->seq = 0;
    t->count--;
}

static void append(struct msg_ids *t, const struct msg_id *m)
{
    size_t place = place_of(t, t->used++);
    uint32_t *slot = slot_of(t, m->hash);
    t->ring[place] = *m;
    t->ring[place].chain = *slot;
    *slot = (uint32_t)place + 1;
    t->count++;
}

/* Another size; false without memory, and nothing has changed. */
static bool resize(struct msg_ids *t, size_t cap)
{
    struct msg_ids to = {.cap = cap,
                         .ring = cap > RING_MAX ? NULL : malloc(cap * sizeof(struct msg_id)),
                         .slots = cap > RING_MAX ? NULL : calloc(cap, sizeof(uint32_t))};
    if (to.ring == NULL || to.slots == NULL) {
        free(to.ring);
        free(to.slots);
        return false;
    }
    to.seed = t->seed;
    to.other_seed = t->other_seed;
    for (size_t i = 0; i < t->used; i++) {
        const struct msg_id *m = &t->ring[place_of(t, i)];
        if (m->seq != 0)
            append(&to, m);
    }
    free(t->ring);
    free(t->slots);
    *t = to;
    return true;
}

static bool put(struct msg_ids *t, struct msg_id m)
{
    if (t->used == t->cap && !resize(t, t->cap == 0 ? RING_MIN : t->count > t->cap / 2 ? 2 * t->cap : t->cap))
        return false;
    struct msg_id *before = find(t, &m);
    if (before != NULL)
        unlink_id(t, before);
    append(t, &m);
    return true;
}

/* ---- what a stream asks ---- */

bool msg_ids_add(struct msg_ids *t, slice id, uint64_t seq, int64_t ts)
{
    struct msg_id m = key_of(t, id);
    m.seq = seq;
    m.ts = ts;
    return put(t, m);
}

static bool is_old(const struct msg_id *m, int64_t now, int64_t window)
{
    return now - m->ts >= window;
}

uint64_t msg_ids_find(const struct msg_ids *t, slice id, int64_t now, int64_t window)
{
    const struct msg_id key = key_of(t, id), *m = find(t, &key);
    return m == NULL || is_old(m, now, window) ? 0 : m->seq;
}

void msg_ids_expire(struct msg_ids *t, int64_t now, int64_t window, size_t max, int64_t *due)
{
    for (; t->used > 0; t->used--, max--) {
        struct msg_id *m = &t->ring[t->begin];
        if (max == 0 || (m->seq != 0 && !is_old(m, now, window)))
            break;
        if (m->seq != 0)
            unlink_id(t, m);
        t->begin = place_of(t, 1);
    }
    if (t->used == 0 || __builtin_add_overflow(t->ring[t->begin].ts, window, due))
        *due = INT64_MIN; /* no id will expire */
    if (t->cap >= 4 * RING_MIN && t->used < t->cap / 8)
        (void)resize(t, t->cap / 4); /* else it stays large */
}

void msg_ids_shift(struct msg_ids *t, int64_t step, int64_t now)
{
    for (size_t i = 0; i < t->used; i++) {
        struct msg_id *m = &t->ring[place_of(t, i)];
        m->ts = m->ts < now - step ? wrap_add(m->ts, step) : now;
    }
}

void msg_ids_undo(struct msg_ids *t, uint64_t last)
{
    for (; t->used > 0; t->used--) {
        struct msg_id *m = &t->ring[place_of(t, t->used - 1)];
        if (m->seq != 0 && m->seq <= last)
            break;
        if (m->seq != 0)
            unlink_id(t, m);
    }
}

uint64_t msg_ids_newest(const struct msg_ids *t)
{
    uint64_t seq = 0;
    for (size_t i = t->used; seq == 0 && i-- > 0;)
        seq = t->ring[place_of(t, i)].seq;
    return seq;
}

void msg_ids_free(struct msg_ids *t)
{
    free(t->ring);
    free(t->slots);
    *t = (struct msg_ids){.seed = t->seed, .other_seed = t->other_seed};
}

/* ---- a file of them ---- */

static const slice file_name = {(const uint8_t *)"ids.db", 6};

/* Of the hash, which another version of the server, or another machine, may have changed. */
static uint64_t sample(const struct msg_ids *t)
{
    return hash_bytes(file_name, t->seed);
}

void msg_ids_write(const struct msg_ids *t, uint64_t through, struct byte_buf *out)
{
    const struct hash_key key = hash_key_of(file_name);
    uint8_t sum[STORE_SUM_SIZE];
    uint64_t seq = 0, count = 0;
    int64_t ts = 0;
    size_t start = out->len;
    buf_u8(out, VERSION);
    buf_u64(out, 0);
    buf_u64(out, through);
    buf_u64(out, t->seed);
    buf_u64(out, t->other_seed);
    buf_u64(out, sample(t));
    for (size_t i = 0; i < t->used; i++) {
        const struct msg_id *m = &t->ring[place_of(t, i)];
        if (m->seq == 0 || m->seq > through)
            continue;
        buf_u64(out, m->hash);
        buf_u32(out, m->more);
        buf_uv(out, m->seq - seq);
        buf_sv(out, wrap_sub(m->ts, ts));
        seq = m->seq;
        ts = m->ts;
        count++;
    }
    if (out->failed)
        return;
    put_u64(out->ptr + start + 1, count);
    hash_sum(&key, slice_from(buf_view(out), start), sum);
    buf_bytes(out, sum, sizeof sum);
}

static bool is_whole(slice bytes)
{
    const struct hash_key key = hash_key_of(file_name);
    uint8_t sum[STORE_SUM_SIZE];
    if (bytes.len < HEAD + sizeof sum || bytes.ptr[0] != VERSION)
        return false;
    hash_sum(&key, slice_first(bytes, bytes.len - sizeof sum), sum);
    return memcmp(sum, bytes.ptr + bytes.len - sizeof sum, sizeof sum) == 0;
}

bool msg_ids_read(struct msg_ids *t, slice bytes, uint64_t *through)
{
    struct msg_ids read = {0};
    struct msg_id m = {0};
    if (!is_whole(bytes))
        return false;
    struct byte_reader r = byte_reader_of(slice_first(slice_from(bytes, 1), bytes.len - 1 - STORE_SUM_SIZE));
    uint64_t count = take_u64(&r);
    *through = take_u64(&r);
    read.seed = take_u64(&r);
    read.other_seed = take_u64(&r);
    r.bad |= take_u64(&r) != sample(&read);
    for (bool ok = !r.bad; ok && count > 0; count--) {
        m.hash = take_u64(&r);
        m.more = take_u32(&r);
        m.seq += take_uv(&r);
        m.ts = wrap_add(m.ts, take_sv(&r));
        ok = !r.bad && m.seq != 0 && put(&read, m);
        r.bad |= !ok;
    }
    if (r.bad) {
        msg_ids_free(&read);
        return false;
    }
    *t = read;
    return true;
}
