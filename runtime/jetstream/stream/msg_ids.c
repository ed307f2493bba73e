#include "jetstream/stream/msg_ids.h"

#include "base/hash.h"
#include "base/prefetch.h"
#include "store/format/hash.h"

#include <assert.h>
#include <stdckdint.h>

struct msg_id {
    uint64_t hash;
    uint32_t more;  /* 32 further bits of the hash. */
    uint32_t chain; /* The index plus 1 of the next entry in the same slot, or 0. */
    uint64_t seq;   /* The message's sequence, or 0 if the entry was replaced, removed or moved. */
    int64_t ts;
};

#define RING_MIN    ((size_t)16)
#define RING_MAX    ((size_t)1 << 31)
#define MOVE_AHEAD  16 /* entries between the prefetch of a slot and its use */
#define VERSION     2
#define ENTRY_USUAL 18 /* Bytes of an entry in the file, if IDs arrive less than ten seconds apart. */
#define HEAD        41 /* Bytes of the file header: version, count, through, two seeds and a sample hash. */

/* ---- one ring ---- */

static struct msg_id *entry_at(const struct msg_id_ring *r, size_t nth)
{
    return &r->entries[(r->begin + nth) & (r->cap - 1)];
}

static uint32_t *slot_of(const struct msg_id_ring *r, uint64_t hash)
{
    return &r->slots[hash & (r->cap - 1)];
}

/* The low bits of a slot name the head of its chain. The high ones are a Bloom filter of the chain, which
 * spares most new IDs the cache misses of walking it. */
static uint32_t head_mask(const struct msg_id_ring *r)
{
    return (uint32_t)(2 * r->cap - 1);
}

static uint32_t filter_bit(const struct msg_id_ring *r, const struct msg_id *m)
{
    return UINT32_C(0x80000000) >> m->more % 8 & ~head_mask(r);
}

static struct msg_id *find_in(const struct msg_id_ring *r, const struct msg_id *key)
{
    if (r->cap == 0 || (filter_bit(r, key) & ~*slot_of(r, key->hash)) != 0)
        return NULL;
    for (uint32_t at = *slot_of(r, key->hash) & head_mask(r); at != 0;) {
        struct msg_id *m = &r->entries[at - 1];
        /* A slot leads to what was written alone:
         * NOLINTNEXTLINE(clang-analyzer-core.UndefinedBinaryOperatorResult) */
        if (m->hash == key->hash && m->more == key->more && m->seq != 0)
            return m;
        at = m->chain;
    }
    return NULL;
}

/* Copies the entry to a free place of the ring, and makes it findable. */
static void link_at(struct msg_id_ring *r, struct msg_id *place, const struct msg_id *m)
{
    uint32_t *slot = slot_of(r, m->hash);
    *place = *m;
    place->chain = *slot & head_mask(r);
    *slot = (*slot & ~head_mask(r)) | filter_bit(r, m) | ((uint32_t)(place - r->entries) + 1);
    r->used++;
}

static void unlink_from(struct msg_id_ring *r, const struct msg_id *m)
{
    uint32_t *slot = slot_of(r, m->hash), head = *slot & head_mask(r), filter = 0;
    for (uint32_t *at = &head; *at != 0;) {
        struct msg_id *other = &r->entries[*at - 1];
        if (other == m) {
            *at = m->chain;
        } else {
            filter |= filter_bit(r, other);
            at = &other->chain;
        }
    }
    *slot = filter | head;
}

static void free_ring(struct msg_id_ring *r)
{
    free(r->entries);
    free(r->slots);
    *r = (struct msg_id_ring){0};
}

/* ---- both rings ---- */

static struct msg_id key_of(const struct msg_ids *t, slice id)
{
    return (struct msg_id){.hash = hash_bytes(id, t->seed), .more = (uint32_t)hash_bytes(id, t->other_seed)};
}

static size_t used(const struct msg_ids *t)
{
    return t->old.used + t->ring.used;
}

/* Returns entry `nth` of both rings, counted from the oldest. */
static struct msg_id *nth_entry(const struct msg_ids *t, size_t nth)
{
    return nth < t->old.used ? entry_at(&t->old, nth) : entry_at(&t->ring, nth - t->old.used);
}

/* Removes the entry's id, if it still has one. The entry keeps its place until an end of the ring reaches it.
 * In the old ring it stays in its chain, because no place there is used again. */
static void forget(struct msg_ids *t, struct msg_id_ring *r, struct msg_id *m)
{
    if (m->seq == 0)
        return;
    if (r == &t->ring)
        unlink_from(r, m);
    m->seq = 0;
    t->count--;
}

/* Moves up to `most` entries from the end of the old ring to the front of the new one, and drops the
 * replaced ones among them. Frees the old ring when it is empty. */
static void move_from_old_ring(struct msg_ids *t, size_t most)
{
    struct msg_id_ring *r = &t->ring;
    for (; most > 0 && t->old.used > 0; most--) {
        struct msg_id *m = entry_at(&t->old, --t->old.used);
        if (t->old.used >= MOVE_AHEAD)
            prefetch(slot_of(r, entry_at(&t->old, t->old.used - MOVE_AHEAD)->hash));
        if (m->seq == 0)
            continue;
        assert(r->used < r->cap);
        r->begin = (r->begin - 1) & (r->cap - 1);
        link_at(r, entry_at(r, 0), m);
        m->seq = 0;
    }
    if (t->old.used == 0 && t->old.cap > 0)
        free_ring(&t->old);
}

/* Starts a resize. The ids must fill at most half of `cap`: the other half is more than what is added before
 * all have moved. Returns false and changes nothing on allocation failure. */
static bool start_resize(struct msg_ids *t, size_t cap)
{
    assert(t->old.cap == 0 && t->count <= cap / 2);
    struct msg_id_ring to = {.cap = cap,
                             .entries = cap > RING_MAX ? NULL : malloc(cap * sizeof(struct msg_id)),
                             .slots = cap > RING_MAX ? NULL : calloc(cap, sizeof(uint32_t))};
    if (to.entries == NULL || to.slots == NULL) {
        free_ring(&to);
        return false;
    }
    t->old = t->ring;
    t->ring = to;
    return true;
}

bool msg_ids_reserve(struct msg_ids *t)
{
    size_t cap = t->ring.cap;
    return t->ring.used < cap || start_resize(t, cap == 0 ? RING_MIN : t->count > cap / 2 ? 2 * cap : cap);
}

/* Makes sure that the ring has a free place. Returns false on allocation failure. */
static bool make_room(struct msg_ids *t)
{
    if (!msg_ids_reserve(t))
        return false;
    move_from_old_ring(t, MSG_IDS_MOVE_STEP);
    assert(t->ring.used < t->ring.cap);
    return true;
}

/* The analyzer loses track of a ring that is passed together with its table.
 * NOLINTBEGIN(clang-analyzer-unix.Malloc) */
static void forget_equal(struct msg_ids *t, struct msg_id_ring *r, const struct msg_id *key)
{
    struct msg_id *m = find_in(r, key);
    if (m != NULL)
        forget(t, r, m);
}

static bool put(struct msg_ids *t, struct msg_id m)
{
    if (!make_room(t))
        return false;
    forget_equal(t, &t->ring, &m);
    forget_equal(t, &t->old, &m);
    link_at(&t->ring, entry_at(&t->ring, t->ring.used), &m);
    t->count++;
    return true;
}
/* NOLINTEND(clang-analyzer-unix.Malloc) */

/* ---- the interface ---- */

struct msg_id_key msg_ids_key(const struct msg_ids *t, slice id)
{
    const struct msg_id m = key_of(t, id);
    return (struct msg_id_key){m.hash, m.more};
}

bool msg_ids_add_key(struct msg_ids *t, struct msg_id_key key, uint64_t seq, int64_t ts)
{
    return put(t, (struct msg_id){.hash = key.hash, .more = key.more, .seq = seq, .ts = ts});
}

bool msg_ids_add(struct msg_ids *t, slice id, uint64_t seq, int64_t ts)
{
    return msg_ids_add_key(t, msg_ids_key(t, id), seq, ts);
}

static bool is_expired(const struct msg_id *m, int64_t now, int64_t window)
{
    return now - m->ts >= window;
}

void msg_ids_prefetch(const struct msg_ids *t, slice id)
{
    uint64_t hash = hash_bytes(id, t->seed);
    if (t->ring.cap > 0)
        prefetch(slot_of(&t->ring, hash));
    if (t->old.cap > 0)
        prefetch(slot_of(&t->old, hash));
}

uint64_t msg_ids_find(const struct msg_ids *t, slice id, int64_t now, int64_t window)
{
    const struct msg_id key = key_of(t, id), *m = find_in(&t->ring, &key);
    if (m == NULL)
        m = find_in(&t->old, &key);
    return m == NULL || is_expired(m, now, window) ? 0 : m->seq;
}

void msg_ids_expire(struct msg_ids *t, int64_t now, int64_t window, size_t max, int64_t *due)
{
    for (size_t n = 0; n < max && used(t) > 0; n++) {
        struct msg_id_ring *r = t->old.used > 0 ? &t->old : &t->ring;
        struct msg_id *m = entry_at(r, 0);
        if (m->seq != 0 && !is_expired(m, now, window))
            break;
        forget(t, r, m);
        r->begin = (r->begin + 1) & (r->cap - 1);
        r->used--;
    }
    if (t->old.cap == 0 && t->ring.cap >= 4 * RING_MIN && t->ring.used < t->ring.cap / 8)
        (void)start_resize(t, t->ring.cap / 4); /* On allocation failure the ring keeps its size. */
    move_from_old_ring(t, max);
    if (used(t) == 0 || ckd_add(due, nth_entry(t, 0)->ts, window))
        *due = INT64_MIN; /* no id will expire */
}

void msg_ids_shift(struct msg_ids *t, int64_t step, int64_t now)
{
    for (size_t i = 0; i < used(t); i++) {
        struct msg_id *m = nth_entry(t, i);
        m->ts = m->ts < now - step ? wrap_add(m->ts, step) : now;
    }
}

void msg_ids_undo(struct msg_ids *t, uint64_t last)
{
    while (used(t) > 0) {
        struct msg_id_ring *r = t->ring.used > 0 ? &t->ring : &t->old;
        struct msg_id *m = entry_at(r, r->used - 1);
        if (m->seq != 0 && m->seq <= last)
            break;
        forget(t, r, m);
        r->used--;
    }
}

uint64_t msg_ids_oldest(const struct msg_ids *t)
{
    return used(t) > 0 ? nth_entry(t, 0)->seq : 0;
}

uint64_t msg_ids_seq_at_index(const struct msg_ids *t, size_t nth)
{
    return nth_entry(t, nth)->seq;
}

int64_t msg_ids_timestamp_at_index(const struct msg_ids *t, size_t nth)
{
    return nth_entry(t, nth)->ts;
}

void msg_ids_free(struct msg_ids *t)
{
    free_ring(&t->ring);
    free_ring(&t->old);
    t->count = 0;
}

/* ---- the file ids.db ---- */

static const slice file_name = {(const uint8_t *)"ids.db", 6};

/* Returns the hash of a fixed text. It reveals a file that another version or machine wrote with a different
 * hash function. */
static uint64_t sample(const struct msg_ids *t)
{
    return hash_bytes(file_name, t->seed);
}

void msg_ids_write(const struct msg_ids *t, uint64_t through, struct byte_buf *out)
{
    const struct hash_key key = hash_key_of(file_name);
    uint8_t sum[STORE_SUM_SIZE];
    struct msg_id previous = {0};
    size_t start = out->len, count = 0;
    /* Reserves the space at once, because growing the buffer would copy it. */
    (void)buf_room(out, HEAD + t->count * ENTRY_USUAL + STORE_SUM_SIZE);
    buf_u8(out, VERSION);
    buf_u64(out, 0);
    buf_u64(out, through);
    buf_u64(out, t->seed);
    buf_u64(out, t->other_seed);
    buf_u64(out, sample(t));
    for (size_t i = 0; i < used(t); i++) {
        const struct msg_id *m = nth_entry(t, i);
        if (m->seq == 0 || m->seq > through)
            continue;
        buf_u64(out, m->hash);
        buf_u32(out, m->more);
        buf_uv(out, m->seq - previous.seq);
        buf_sv(out, wrap_sub(m->ts, previous.ts));
        previous = *m;
        count++;
    }
    if (out->failed)
        return;
    put_u64(out->ptr + start + 1, count);
    hash_sum(&key, slice_from(buf_view(out), start), sum);
    buf_bytes(out, sum, sizeof sum);
}

uint64_t msg_ids_file_through(slice bytes)
{
    return bytes.len >= HEAD ? get_u64(bytes.ptr + 1 + sizeof(uint64_t)) : 0;
}

static bool file_is_intact(slice bytes)
{
    const struct hash_key key = hash_key_of(file_name);
    uint8_t sum[STORE_SUM_SIZE];
    if (bytes.len < HEAD + sizeof sum || bytes.ptr[0] != VERSION)
        return false;
    hash_sum(&key, slice_first(bytes, bytes.len - sizeof sum), sum);
    return memcmp(sum, bytes.ptr + bytes.len - sizeof sum, sizeof sum) == 0;
}

enum store_rc msg_ids_read(struct msg_ids *t, slice bytes, uint64_t *through)
{
    struct msg_ids read = {0};
    struct msg_id m = {0};
    if (!file_is_intact(bytes))
        return STORE_BAD_STATE;
    struct byte_reader r = byte_reader_of(slice_first(slice_from(bytes, 1), bytes.len - 1 - STORE_SUM_SIZE));
    uint64_t count = take_u64(&r);
    uint64_t last = take_u64(&r);
    read.seed = take_u64(&r);
    read.other_seed = take_u64(&r);
    r.bad |= take_u64(&r) != sample(&read);
    bool ok = !r.bad;
    for (; ok && count > 0; count--) {
        m.hash = take_u64(&r);
        m.more = take_u32(&r);
        m.seq += take_uv(&r);
        m.ts = wrap_add(m.ts, take_sv(&r));
        r.bad |= m.seq == 0;
        ok = !r.bad && put(&read, m);
    }
    msg_ids_free(ok ? t : &read);
    if (!ok)
        return r.bad ? STORE_BAD_STATE : STORE_NO_MEMORY;
    *t = read;
    *through = last;
    return STORE_OK;
}
