#include "jetstream/consumer/key_index.h"

#include "base/must.h"

struct key {
    struct table_link link; /* Must be the first member. Its hash is the key itself. */
    /* The sequences of the key's first and last waiting messages, or 0 if none waits. */
    uint64_t first, last;
    size_t place; /* The key's position in the heap, while it is ready. */
    uint32_t out;
    uint32_t stops; /* The number of this key's messages for which key_index_stop was called. */
};

static bool key_before(struct key *const *a, struct key *const *b)
{
    return (*a)->first < (*b)->first;
}

static void key_placed(struct key **k, size_t place)
{
    (*k)->place = place;
}

HEAP_FUNCTIONS(ready_keys, key_before, key_placed)

void key_index_free(struct key_index *x)
{
    table_free_items(&x->keys);
    ready_keys_free(&x->ready);
    seqmap_free(&x->messages);
    seqmap_free(&x->waiting);
}

static struct key *find(const struct key_index *x, uint64_t key)
{
    return (struct key *)table_first(&x->keys, key);
}

static bool has_room(const struct key_index *x, const struct key *k)
{
    return k->out < x->limit && k->stops == 0;
}

bool key_index_is_free(const struct key_index *x, uint64_t key)
{
    const struct key *k = find(x, key);
    return k == NULL || (k->first == 0 && has_room(x, k));
}

uint64_t key_index_first_ready(const struct key_index *x)
{
    struct key *const *top = ready_keys_first(&x->ready);
    return top == NULL ? 0 : (*top)->first;
}

uint64_t key_index_blocked_by(const struct key_index *x, uint64_t seq)
{
    const struct seqmap_entry *e = seqmap_get(&x->messages, seq);
    const struct key *k = e == NULL || seqmap_get(&x->waiting, seq) != NULL ? NULL : find(x, e->a);
    return k != NULL && !has_room(x, k) ? k->first : 0;
}

/* A key changes only between begin_change and end_change, which keep the heap and `blocked` true. */
static void begin_change(struct key_index *x, const struct key *k)
{
    if (k->first != 0 && has_room(x, k))
        ready_keys_remove(&x->ready, k->place);
    else if (k->first != 0)
        x->blocked--;
}

static void end_change(struct key_index *x, struct key *k)
{
    if (k->first != 0 && has_room(x, k)) {
        ready_keys_must_push(&x->ready, k);
    } else if (k->first != 0) {
        x->blocked++;
    } else if (k->out == 0) {
        table_remove(&x->keys, &k->link);
        free(k);
        ready_keys_shrink(&x->ready);
    }
}

static void link_waiting(struct key_index *x, struct key *k, uint64_t seq)
{
    assert(seq > k->last);
    struct seqmap_entry *e = seqmap_put(&x->waiting, seq);
    e->a = k->last;
    if (k->last != 0)
        seqmap_get(&x->waiting, k->last)->b = (int64_t)seq;
    else
        k->first = seq;
    k->last = seq;
}

/* Returns false if the message was not waiting. */
static bool unlink_waiting(struct key_index *x, struct key *k, uint64_t seq)
{
    const struct seqmap_entry *e = seqmap_get(&x->waiting, seq);
    if (e == NULL)
        return false;
    uint64_t before = e->a, after = (uint64_t)e->b;
    seqmap_remove(&x->waiting, seq);
    if (before != 0)
        seqmap_get(&x->waiting, before)->b = (int64_t)after;
    else
        k->first = after;
    if (after != 0)
        seqmap_get(&x->waiting, after)->a = before;
    else
        k->last = before;
    return true;
}

void key_index_add(struct key_index *x, uint64_t key, uint64_t seq, bool waits)
{
    struct key *k = find(x, key);
    if (k == NULL) {
        k = must_calloc(1, sizeof *k);
        table_add(&x->keys, &k->link, key);
    }
    struct seqmap_entry *e = seqmap_put(&x->messages, seq);
    e->a = key;
    begin_change(x, k);
    k->out += !waits;
    if (waits)
        link_waiting(x, k, seq);
    end_change(x, k);
}

void key_index_deliver(struct key_index *x, uint64_t seq)
{
    struct key *k = find(x, seqmap_get(&x->messages, seq)->a);
    assert(k->first == seq);
    begin_change(x, k);
    k->out += unlink_waiting(x, k, seq);
    end_change(x, k);
}

void key_index_stop(struct key_index *x, uint64_t seq)
{
    struct seqmap_entry *e = seqmap_get(&x->messages, seq);
    if (e == NULL || e->b != 0)
        return;
    struct key *k = find(x, e->a);
    begin_change(x, k);
    e->b = 1;
    k->stops++;
    end_change(x, k); /* A stopped key does not enter the heap. */
}

void key_index_remove(struct key_index *x, uint64_t seq)
{
    const struct seqmap_entry *e = seqmap_get(&x->messages, seq);
    if (e == NULL)
        return;
    struct key *k = find(x, e->a);
    begin_change(x, k);
    k->stops -= e->b != 0;
    seqmap_remove(&x->messages, seq);
    k->out -= !unlink_waiting(x, k, seq);
    end_change(x, k);
}
