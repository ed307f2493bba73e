#include "fabric/link/adverts.h"

#include "base/must.h"
#include "interest/sublist.h"

#include <assert.h>
#include <midge/subject.h>
#include <stdlib.h>

struct advert_entry {
    struct table_link link; /* first */
    uint64_t account, number;
    uint32_t subject_len, queue_len, origin_len;
    uint8_t bytes[]; /* subject, queue, origin */
};

static uint64_t hash_of(const struct adverts *t, const struct adverts_key *k)
{
    return hash_bytes(k->subject, t->table.seed ^ k->account) ^
           (k->queue.len == 0 ? 0 : hash_bytes(k->queue, ~t->table.seed)) ^
           (k->origin.len == 0 ? 0 : hash_bytes(k->origin, t->table.seed + 1));
}

static bool is(const struct advert_entry *e, const struct adverts_key *k)
{
    return e->account == k->account && slice_eq(slice_make(e->bytes, e->subject_len), k->subject) &&
           slice_eq(slice_make(e->bytes + e->subject_len, e->queue_len), k->queue) &&
           slice_eq(slice_make(e->bytes + e->subject_len + e->queue_len, e->origin_len), k->origin);
}

static struct advert_entry *find(const struct adverts *t, uint64_t hash, const struct adverts_key *k)
{
    struct table_link *link = table_first(&t->table, hash);
    while (link != NULL && !is(CONTAINER_OF(link, struct advert_entry, link), k))
        link = table_next(link);
    return CONTAINER_OF(link, struct advert_entry, link);
}

static void add(struct adverts *t, uint64_t hash, const struct adverts_key *k, uint64_t number)
{
    struct advert_entry *e = must_malloc(sizeof *e + k->subject.len + k->queue.len + k->origin.len);
    *e = (struct advert_entry){.account = k->account,
                               .number = number,
                               .subject_len = (uint32_t)k->subject.len,
                               .queue_len = (uint32_t)k->queue.len,
                               .origin_len = (uint32_t)k->origin.len};
    memcpy(e->bytes, slice_ptr(k->subject), k->subject.len);
    if (k->queue.len > 0)
        memcpy(e->bytes + k->subject.len, k->queue.ptr, k->queue.len);
    if (k->origin.len > 0)
        memcpy(e->bytes + k->subject.len + k->queue.len, k->origin.ptr, k->origin.len);
    table_add(&t->table, &e->link, hash);
}

void adverts_set(struct adverts *t, const struct adverts_key *k, uint64_t now, uint64_t *before)
{
    uint64_t hash = hash_of(t, k);
    struct advert_entry *e = find(t, hash, k);
    *before = e == NULL ? 0 : e->number;
    if (e == NULL) {
        if (now != 0)
            add(t, hash, k, now);
        return;
    }
    e->number = now;
    if (now == 0) {
        table_remove(&t->table, &e->link);
        free(e);
    }
}

uint64_t adverts_get(const struct adverts *t, const struct adverts_key *k)
{
    const struct advert_entry *e = find(t, hash_of(t, k), k);
    return e == NULL ? 0 : e->number;
}

void adverts_prefetch(const struct adverts *t, uint64_t account, const slice *subjects, size_t count)
{
    uint64_t hashes[SUBLIST_PREFETCH_MAX];
    assert(count <= SUBLIST_PREFETCH_MAX);
    for (size_t i = 0; i < count; i++)
        hashes[i] = hash_of(t, &(struct adverts_key){.account = account, .subject = subjects[i]});
    table_prefetch(&t->table, hashes, count);
}

struct walk {
    void (*fn)(void *ctx, const struct adverts_key *key, uint64_t value);
    void *ctx;
};

static bool visit(void *walk, struct table_link *link)
{
    const struct walk *w = walk;
    const struct advert_entry *e = CONTAINER_OF(link, struct advert_entry, link);
    const struct adverts_key key = {e->account, slice_make(e->bytes, e->subject_len),
                                    slice_make(e->bytes + e->subject_len, e->queue_len),
                                    slice_make(e->bytes + e->subject_len + e->queue_len, e->origin_len)};
    w->fn(w->ctx, &key, e->number);
    return true;
}

bool adverts_walk(struct adverts *t, uint64_t *cursor, size_t count,
                  void (*fn)(void *ctx, const struct adverts_key *key, uint64_t value), void *ctx)
{
    /* A sweep also charges empty buckets to the budget, and the table has up to eight buckets for each
     * key. */
    size_t budget = 10 * count;
    return !table_sweep_some(&t->table, cursor, &budget, visit, &(struct walk){fn, ctx});
}

static bool keep_unless_covered(void *pattern, struct table_link *link)
{
    struct advert_entry *e = CONTAINER_OF(link, struct advert_entry, link);
    if (!codec_subject_subset(slice_make(e->bytes, e->subject_len), *(const slice *)pattern))
        return true;
    free(e);
    return false;
}

void adverts_forget(struct adverts *t, slice pattern)
{
    table_sweep(&t->table, keep_unless_covered, &pattern);
}

void adverts_free(struct adverts *t)
{
    table_free_items(&t->table);
}
