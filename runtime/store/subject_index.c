#include "store/subject_index.h"
#include "base/heap.h"
#include "base/must.h"
#include "base/prefetch.h"
#include "base/table_bulk.h"
#include "codec/bytes.h"
#include "store/subject_filter.h"
#include "store/subject_memory.h"
#include "store/subject_tree.h"

#include "base/turn_work.h"

#include <assert.h>
#include <stdlib.h>

/* Each subject is one item. A hash table finds literal subjects, a
 * tree in byte order (subject_tree.h) serves everything with wildcards. */
struct subject_index {
    struct subject_tree tree;
    struct table items;
    struct table lists;          /* by the hash of their item */
    struct subject_item *recent; /* the last that was found, or NULL: an overwrite asks for it five times */
    struct subject_item *newest; /* the last that was inserted, or NULL: new keys often rise */
    struct subject_entry before_add;
    size_t item_memory;
    uint64_t freed, lists_freed; /* the cursors of subject_index_free_some */
};

static struct subject_item *find(struct subject_index *x, slice subject)
{
    if (x->recent != NULL && bytes_equal(subject_of(x->recent), subject))
        return x->recent;
    struct table_link *link = table_first(&x->items, table_hash(&x->items, subject));
    while (link != NULL && !bytes_equal(subject_of(CONTAINER_OF(link, struct subject_item, link)), subject))
        link = table_next(link);
    x->recent = CONTAINER_OF(link, struct subject_item, link);
    return x->recent;
}

/* ---- lists of sequences ---- */

/* The subject's messages from seqs[0] on, rising. It is never empty. */
struct seq_list {
    struct table_link link; /* first */
    const struct subject_item *item;
    uint32_t count;
    uint16_t cap;
    bool has_gaps; /* subject_index_learn has not told of all messages yet */
    uint64_t seqs[];
};

static size_t list_size(uint32_t cap)
{
    return sizeof(struct seq_list) + cap * sizeof(uint64_t);
}

static struct seq_list *list_of(const struct subject_index *x, const struct subject_item *it)
{
    struct table_link *link = x->lists.count > 0 ? table_first(&x->lists, it->link.hash) : NULL;
    while (link != NULL && ((struct seq_list *)link)->item != it)
        link = table_next(link);
    return (struct seq_list *)link;
}

static void list_drop(struct subject_index *x, struct seq_list *l)
{
    if (l == NULL)
        return;
    table_remove(&x->lists, &l->link);
    x->item_memory -= subject_chunk(list_size(l->cap));
    free(l);
}

/* Returns a longer list in place of `old`, which may be NULL. On allocation failure there is none. */
static struct seq_list *list_grow(struct subject_index *x, const struct subject_item *it,
                                  struct seq_list *old)
{
    uint32_t count = old != NULL ? old->count : 0, cap = count + count / 2 + 3;
    struct seq_list *l = cap <= UINT16_MAX ? malloc(list_size(cap)) : NULL;
    if (l != NULL) {
        *l = (struct seq_list){
            .item = it, .count = count, .cap = (uint16_t)cap, .has_gaps = old != NULL && old->has_gaps};
        if (old != NULL)
            memcpy(l->seqs, old->seqs, count * sizeof l->seqs[0]);
        table_add(&x->lists, &l->link, it->link.hash);
        x->item_memory += subject_chunk(list_size(cap));
    }
    list_drop(x, old);
    return l;
}

/* Call it before the entry counts the message. A new list starts with the ends that are known. */
static void list_add(struct subject_index *x, const struct subject_item *it, uint64_t seq, uint32_t most)
{
    const struct subject_entry *e = &it->entry;
    struct seq_list *l = list_of(x, it);
    if (e->msgs >= most || (l == NULL && e->msgs < 2)) {
        list_drop(x, l);
        return;
    }
    if ((l == NULL || l->count == l->cap) && (l = list_grow(x, it, l)) == NULL)
        return;
    if (l->count == 0 && !e->last_bound) {
        if (e->msgs == 2 && !e->first_bound)
            l->seqs[l->count++] = e->first;
        l->seqs[l->count++] = e->last;
    }
    l->seqs[l->count++] = seq;
}

/* Returns the place of the first sequence at or above `seq`. */
static uint32_t list_find(const struct seq_list *l, uint64_t seq)
{
    uint32_t low = 0, high = l->count;
    while (low < high) {
        uint32_t middle = low + (high - low) / 2;
        if (l->seqs[middle] < seq)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

/* `first` stays a bound, because damage may have taken the listed message. */
static void use_if_complete(struct seq_list *l, struct subject_entry *e)
{
    if (l->count != e->msgs)
        return;
    l->has_gaps = false;
    if (e->first_bound && l->seqs[0] > e->first)
        e->first = l->seqs[0];
}

/* Call it after the entry has lost the message. */
static void list_remove(struct subject_index *x, struct subject_item *it, uint64_t seq)
{
    struct seq_list *l = list_of(x, it);
    uint32_t at = l != NULL ? list_find(l, seq) : 0;
    if (l != NULL && at < l->count && l->seqs[at] == seq)
        memmove(l->seqs + at, l->seqs + at + 1, (--l->count - at) * sizeof l->seqs[0]);
    if (l != NULL)
        use_if_complete(l, &it->entry);
    if (l != NULL && l->count == 0)
        list_drop(x, l);
}

void subject_index_learn(struct subject_index *x, slice subject, uint64_t seq, uint32_t most)
{
    struct subject_item *it = find(x, subject);
    if (it == NULL || it->entry.msgs > most || it->entry.msgs == 1)
        return;
    struct seq_list *l = list_of(x, it);
    uint32_t at = l != NULL ? list_find(l, seq) : 0;
    if (l != NULL && at < l->count && l->seqs[at] == seq)
        return;
    if ((l == NULL || l->count == l->cap) && (l = list_grow(x, it, l)) == NULL)
        return;
    memmove(l->seqs + at + 1, l->seqs + at, (l->count++ - at) * sizeof l->seqs[0]);
    l->seqs[at] = seq;
    l->has_gaps = true;
    use_if_complete(l, &it->entry);
}

bool subject_index_lists_all(struct subject_index *x, slice subject)
{
    const struct subject_item *it = find(x, subject);
    const struct seq_list *l = it != NULL ? list_of(x, it) : NULL;
    return l != NULL && l->count == it->entry.msgs;
}

uint64_t subject_index_next(struct subject_index *x, slice subject, uint64_t from)
{
    const struct subject_item *it = x->lists.count > 0 ? find(x, subject) : NULL;
    const struct seq_list *l = it != NULL ? list_of(x, it) : NULL;
    if (l == NULL || l->has_gaps || from < l->seqs[0])
        return from;
    uint32_t at = list_find(l, from);
    return at < l->count ? l->seqs[at] : from;
}

/* ---- life ---- */

struct subject_index *subject_index_new(const uint8_t seed[16])
{
    struct subject_index *x = must_calloc(1, sizeof *x);
    x->items.seed = hash_load64(seed) ^ hash_fold(hash_load64(seed + 8), 0x9e3779b97f4a7c15U);
    return x;
}

struct subject_index *subject_index_new_like(const struct subject_index *other)
{
    struct subject_index *x = must_calloc(1, sizeof *x);
    x->items.seed = other->items.seed;
    return x;
}

uint64_t subject_index_seed(const struct subject_index *x)
{
    return x->items.seed;
}

void subject_index_clear(struct subject_index *x)
{
    turn_spend(x->items.count);
    for (struct subject_pos p = subject_tree_first(&x->tree); p.leaf != NULL; p = subject_tree_next(p))
        free(subject_tree_at(p));
    if (x->tree.root != NULL)
        table_forget_all(&x->items);
    else /* subject_index_free_some may have left some. */
        table_free_items(&x->items);
    table_free_items(&x->lists);
    x->recent = x->newest = NULL;
    x->item_memory = 0;
    subject_tree_clear(&x->tree);
}

void subject_index_free(struct subject_index *x)
{
    if (x == NULL)
        return;
    subject_index_clear(x);
    free(x);
}

static bool free_item(void *, struct table_link *link)
{
    turn_spend(1);
    free(link);
    return false;
}

bool subject_index_free_some(struct subject_index *x, size_t *budget)
{
    if (x == NULL)
        return true;
    subject_tree_clear(&x->tree);
    if (x->lists.count > 0 && !table_sweep_some(&x->lists, &x->lists_freed, budget, free_item, NULL))
        return false;
    if (x->items.count > 0 && !table_sweep_some(&x->items, &x->freed, budget, free_item, NULL))
        return false;
    free(x);
    return true;
}

uint64_t subject_index_count(const struct subject_index *x)
{
    return x->items.count;
}

size_t subject_index_memory(const struct subject_index *x)
{
    return subject_chunk(sizeof *x) + x->tree.memory + x->item_memory + table_memory(&x->items) +
           table_memory(&x->lists);
}

/* ---- changes ---- */

/* Puts a new subject into the tree. The caller adds it to the hash table. */
static struct subject_item *insert_at(struct subject_index *x, struct subject_gap gap, slice subject,
                                      const struct subject_entry *entry)
{
    if (subject.len > UINT16_MAX)
        return NULL;
    struct subject_item *it = must_malloc(subject_item_size(subject.len));
    it->entry = *entry;
    it->len = (uint16_t)subject.len;
    it->dots = (uint16_t)subject_dots(subject);
    if (subject.len > 0)
        memcpy(it->bytes, subject.ptr, subject.len);
    subject_tree_insert(&x->tree, gap, it);
    x->item_memory += subject_chunk(subject_item_size(it->len));
    return it;
}

static struct subject_item *insert(struct subject_index *x, slice subject, const struct subject_entry *entry)
{
    struct subject_item *it = insert_at(x, subject_tree_gap(&x->tree, subject, x->newest), subject, entry);
    x->recent = x->newest = it;
    if (it != NULL)
        table_add(&x->items, &it->link, table_hash(&x->items, subject));
    return it;
}

void subject_loader_end(struct subject_loader *l)
{
    if (l->unhashed != NULL)
        table_add_all(&l->index->items, l->unhashed, l->unhashed_count);
}

static void widen_entry(struct subject_item *it, const struct subject_entry *more)
{
    struct subject_entry *e = &it->entry;
    subject_tree_count(it, (int64_t)more->msgs);
    if (more->first < e->first) {
        e->first = more->first;
        e->first_bound = more->first_bound;
        e->first_size = more->first_size;
    }
    if (more->last > e->last) {
        e->last = more->last;
        e->last_bound = more->last_bound;
    }
}

bool subject_loader_add(struct subject_loader *l, slice subject, const struct subject_entry *entry)
{
    const struct subject_gap gap = subject_tree_gap(&l->index->tree, subject, l->previous);
    l->previous = gap.equal != NULL ? gap.equal : insert_at(l->index, gap, subject, entry);
    if (gap.equal != NULL) {
        widen_entry(gap.equal, entry);
    } else if (l->previous != NULL) {
        struct table_link *link = &l->previous->link;
        *link = (struct table_link){.hash = table_hash(&l->index->items, subject)};
        *(l->unhashed_count++ == 0 ? &l->unhashed : &l->last_unhashed->next) = link;
        l->last_unhashed = link;
    }
    return l->previous != NULL;
}

static void erase(struct subject_index *x, struct subject_item *it)
{
    turn_spend(TURN_REMOVAL_COST);
    list_drop(x, list_of(x, it));
    table_remove(&x->items, &it->link);
    x->recent = NULL;
    x->newest = x->newest == it ? NULL : x->newest;
    subject_tree_remove(&x->tree, it);
    x->item_memory -= subject_chunk(subject_item_size(it->len));
    free(it);
}

struct subject_entry *subject_index_add(struct subject_index *x, slice subject, uint64_t seq)
{
    return subject_index_add_listed(x, subject, seq, 0);
}

struct subject_entry *subject_index_add_listed(struct subject_index *x, slice subject, uint64_t seq,
                                               uint32_t most)
{
    struct subject_item *it = find(x, subject);
    x->before_add = it != NULL ? it->entry : (struct subject_entry){0};
    if (it == NULL) {
        it = insert(x, subject, &(struct subject_entry){.msgs = 1, .first = seq, .last = seq});
        return it == NULL ? NULL : &it->entry;
    }
    list_add(x, it, seq, most);
    subject_tree_count(it, 1);
    it->entry.last = seq;
    it->entry.last_bound = false;
    return &it->entry;
}

const struct subject_entry *subject_index_before_add(const struct subject_index *x)
{
    return &x->before_add;
}

bool subject_index_put(struct subject_index *x, slice subject, const struct subject_entry *entry)
{
    return find(x, subject) == NULL && insert(x, subject, entry) != NULL;
}

/* An end is gone: what is left is a bound, unless one message is left and the other end knows it. */
static void trim(struct subject_entry *e, uint64_t seq)
{
    if (seq == e->first) {
        e->first = seq + 1;
        e->first_bound = true;
        e->first_size = 0;
    }
    if (seq == e->last) {
        e->last = seq - 1;
        e->last_bound = true;
    }
    if (e->msgs == 1 && !e->first_bound) {
        e->last = e->first;
        e->last_bound = false;
    } else if (e->msgs == 1 && !e->last_bound) {
        e->first = e->last;
        e->first_bound = false;
    }
}

struct subject_entry *subject_index_remove(struct subject_index *x, slice subject, uint64_t seq)
{
    struct subject_item *it = find(x, subject);
    if (it == NULL)
        return NULL;
    if (it->entry.msgs <= 1) {
        erase(x, it);
        return NULL;
    }
    subject_tree_count(it, -1);
    trim(&it->entry, seq);
    list_remove(x, it, seq);
    return &it->entry;
}

struct subject_entry *subject_index_find(struct subject_index *x, slice subject)
{
    struct subject_item *it = find(x, subject);
    return it == NULL ? NULL : &it->entry;
}

/* Each loop only starts loads that do not depend on each other. */
void subject_index_prefetch_many(const struct subject_index *x, const slice *subjects, size_t count)
{
    uint64_t hashes[SUBJECT_PREFETCH_MAX];
    const struct table_link *chains[SUBJECT_PREFETCH_MAX];
    assert(count <= SUBJECT_PREFETCH_MAX);
    for (size_t i = 0; i < count; i++)
        hashes[i] = table_hash(&x->items, subjects[i]);
    for (size_t i = 0; i < count; i++) {
        chains[i] = table_chain(&x->items, hashes[i]);
        prefetch(chains[i]);
        if (chains[i] != NULL)
            prefetch(CONTAINER_OF(chains[i], const struct subject_item, link)->bytes);
    }
    for (size_t i = 0; i < count; i++) {
        if (chains[i] != NULL && chains[i]->hash != hashes[i])
            prefetch(chains[i]->next);
        else if (chains[i] != NULL) /* An append or a removal changes the leaf's count. */
            prefetch(CONTAINER_OF(chains[i], const struct subject_item, link)->leaf);
    }
}

/* ---- matching ---- */

/* Walks the matches of one filter in order. */
struct cursor {
    struct subject_filter filter;
    struct subject_pos pos;
    struct subject_item *item; /* the present match, NULL at the end */
};

/* Go on to a match, from pos on. Subjects that cannot match are jumped over. */
static void settle(const struct subject_tree *t, struct cursor *c)
{
    for (;;) {
        struct subject_item *it = subject_tree_at(c->pos);
        struct subject_key next;
        c->item = NULL;
        turn_spend(1);
        if (it == NULL || !slice_starts(subject_of(it), c->filter.prefix))
            return;
        if (subject_filter_test(&c->filter, subject_of(it), it->dots, &next)) {
            c->item = it;
            return;
        }
        c->pos = subject_tree_seek_on(t, c->pos, &next);
    }
}

static void cursor_start(struct subject_index *x, struct cursor *c, slice filter)
{
    c->filter = subject_filter_make(filter);
    c->item = NULL;
    if (c->filter.literal) {
        c->item = find(x, filter);
        return;
    }
    struct subject_key key = {{c->filter.prefix, SLICE_EMPTY, SLICE_EMPTY}};
    c->pos = subject_tree_seek(&x->tree, &key);
    settle(&x->tree, c);
}

static void cursor_next(const struct subject_index *x, struct cursor *c)
{
    if (c->filter.literal) {
        c->item = NULL;
        return;
    }
    c->pos = subject_tree_next(c->pos);
    settle(&x->tree, c);
}

static bool match_one(struct subject_index *x, slice filter, subject_index_fn fn, void *ctx)
{
    struct cursor c;
    for (cursor_start(x, &c, filter); c.item != NULL; cursor_next(x, &c)) {
        if (!fn(ctx, subject_of(c.item), &c.item->entry))
            return false;
    }
    return true;
}

static bool cursor_before(const struct cursor *a, const struct cursor *b)
{
    return slice_cmp(subject_of(a->item), subject_of(b->item)) < 0;
}

HEAP_STRUCT(cursors, struct cursor);
HEAP_FUNCTIONS(cursors, cursor_before, HEAP_UNPLACED)

/* The cursors of all filters run side by side; what several stand on is reported once. */
static bool match_merged(struct subject_index *x, struct cursors *heap, subject_index_fn fn, void *ctx)
{
    const struct subject_item *reported = NULL;
    for (struct cursor *least; (least = cursors_first(heap)) != NULL;) {
        struct subject_item *it = least->item;
        if (it != reported && !fn(ctx, subject_of(it), &it->entry))
            return false;
        reported = it;
        cursor_next(x, least);
        if (least->item == NULL)
            cursors_pop(heap);
        else
            cursors_fix(heap, 0);
    }
    return true;
}

/* Without memory for cursors: look at every subject. */
static bool match_slowly(struct subject_index *x, const slice *filters, size_t count, subject_index_fn fn,
                         void *ctx)
{
    struct subject_pos p = subject_tree_first(&x->tree);
    for (struct subject_item *it; (it = subject_tree_at(p)) != NULL; p = subject_tree_next(p)) {
        if (store_subject_matches_any(subject_of(it), filters, count) && !fn(ctx, subject_of(it), &it->entry))
            return false;
    }
    return true;
}

bool subject_index_match(struct subject_index *x, const slice *filters, size_t count, subject_index_fn fn,
                         void *ctx)
{
    if (count <= 1)
        return match_one(x, count == 0 ? SLICE_EMPTY : filters[0], fn, ctx);
    struct cursors heap = {0};
    if (!cursors_reserve(&heap, count))
        return match_slowly(x, filters, count, fn, ctx);
    for (size_t i = 0; i < count; i++) {
        cursor_start(x, &heap.items[heap.count], filters[i]);
        heap.count += heap.items[heap.count].item != NULL;
    }
    cursors_order(&heap);
    bool rc = match_merged(x, &heap, fn, ctx);
    cursors_free(&heap);
    return rc;
}

/* ---- walking in steps ---- */

#define SKIP_COST 4 /* of counting a whole subtree, in looks at a subject */

/* Returns how many of the next matches are not reported. */
static uint64_t unreported(const struct subject_walk *w)
{
    return w->seen < w->offset ? w->offset - w->seen : w->seen - w->offset < w->limit ? 0 : UINT64_MAX;
}

static bool pause_at(struct subject_walk *w, const struct subject_item *it)
{
    w->at.len = 0;
    buf_slice(&w->at, subject_of(it));
    return false;
}

static bool walk_literal(struct subject_item *it, struct subject_walk *w, subject_index_fn fn, void *ctx)
{
    if (it != NULL && unreported(w) == 0 && !fn(ctx, subject_of(it), &it->entry))
        return false;
    w->seen += it != NULL;
    return true;
}

bool subject_index_walk(struct subject_index *x, slice filter, struct subject_walk *w, size_t *budget,
                        subject_index_fn fn, void *ctx)
{
    const struct subject_filter f = subject_filter_make(filter);
    struct subject_key key = {{w->at.len > 0 ? buf_view(&w->at) : f.prefix, SLICE_EMPTY, SLICE_EMPTY}};
    if (f.literal)
        return walk_literal(find(x, filter), w, fn, ctx);
    struct subject_pos pos = subject_tree_seek(&x->tree, &key);
    for (struct subject_item *it; (it = subject_tree_at(pos)) != NULL;) {
        if (!slice_starts(subject_of(it), f.prefix))
            break;
        if (*budget == 0)
            return pause_at(w, it);
        uint64_t skipped = subject_tree_skip(&pos, &f, unreported(w));
        size_t cost = skipped > 0 ? SKIP_COST : 1;
        turn_spend(cost);
        if (skipped > 0) {
            w->seen += skipped;
        } else if (!subject_filter_test(&f, subject_of(it), it->dots, &key)) {
            pos = subject_tree_seek_on(&x->tree, pos, &key);
        } else if (unreported(w) > 0 || fn(ctx, subject_of(it), &it->entry)) {
            w->seen++;
            pos = subject_tree_next(pos);
        } else {
            return pause_at(w, it);
        }
        *budget -= cost < *budget ? cost : *budget;
    }
    return true;
}

/* ---- totals ---- */

/* Beyond so many filters they are not compared each with each. */
#define DISJOINT_MAX 64

struct totals {
    uint64_t msgs, subjects;
};

static bool add_to_totals(void *ctx, slice, struct subject_entry *entry)
{
    struct totals *t = ctx;
    t->msgs += entry->msgs;
    t->subjects++;
    return true;
}

static bool disjoint(const slice *filters, size_t count)
{
    if (count > DISJOINT_MAX)
        return false;
    for (size_t i = 0; i < count; i++) {
        struct subject_filter a = subject_filter_make(filters[i]);
        for (size_t k = 0; k < i; k++) {
            struct subject_filter b = subject_filter_make(filters[k]);
            if (!subject_filter_disjoint(&a, &b))
                return false;
        }
    }
    return true;
}

static void totals_of(struct subject_index *x, slice filter, struct totals *t)
{
    struct subject_filter f = subject_filter_make(filter);
    if (f.literal || !f.simple) {
        (void)match_one(x, filter, add_to_totals, t);
        return;
    }
    uint64_t msgs, subjects;
    (void)subject_tree_sum(&x->tree, &f, UINT64_MAX, &msgs, &subjects);
    t->msgs += msgs;
    t->subjects += subjects;
}

void subject_index_totals(struct subject_index *x, const slice *filters, size_t count, uint64_t *msgs,
                          uint64_t *subjects)
{
    struct totals t = {0};
    if (count == 0)
        totals_of(x, SLICE_EMPTY, &t);
    else if (disjoint(filters, count))
        for (size_t i = 0; i < count; i++)
            totals_of(x, filters[i], &t);
    else
        (void)subject_index_match(x, filters, count, add_to_totals, &t);
    *msgs = t.msgs;
    *subjects = t.subjects;
}

uint64_t subject_index_cost(struct subject_index *x, const slice *filters, size_t count, bool totals)
{
    uint64_t cost = count;
    for (size_t i = 0; i < count; i++) {
        struct subject_filter f = subject_filter_make(filters[i]);
        uint64_t msgs, subjects;
        if (f.literal || (totals && f.simple && count <= DISJOINT_MAX))
            continue;
        f.simple = f.tail = true;
        f.dots = subject_dots(f.prefix);
        (void)subject_tree_sum(&x->tree, &f, UINT64_MAX, &msgs, &subjects);
        cost += subjects;
    }
    return cost;
}

bool subject_index_totals_are_quick(struct subject_index *x, const slice *filters, size_t count,
                                    uint64_t most)
{
    if (x->items.count <= most || subject_index_cost(x, filters, count, false) <= most + count)
        return true;
    bool quick = disjoint(filters, count) && subject_index_cost(x, filters, count, true) <= most + count;
    for (size_t i = 0; quick && i < count; i++) {
        const struct subject_filter f = subject_filter_make(filters[i]);
        uint64_t msgs, subjects;
        quick = f.literal || !f.simple || subject_tree_sum(&x->tree, &f, most, &msgs, &subjects);
    }
    return quick;
}
