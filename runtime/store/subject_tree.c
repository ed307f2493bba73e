#include "base/container_of.h"
#include "store/subject_tree.h"
#include "store/subject_memory.h"

#include "base/must.h"
#include "base/turn_work.h"
#include "base/prefetch.h"

#include <stdlib.h>

#define MERGE_BELOW (SUBJECT_FAN / 4)
#define MERGE_UP_TO (SUBJECT_FAN * 3 / 4)
#define WALK_AHEAD  12 /* items by which the prefetch leads a walk */

struct subject_node {
    struct subject_node *parent;
    uint64_t msgs, subjects;
    uint16_t count;
    bool is_leaf;
    uint16_t min_dots, max_dots;
    /* Of a leaf the items; of an inner node the first item below each child, and then the children. */
    struct subject_item *item[SUBJECT_FAN];
};

struct inner_node {
    struct subject_node base;
    struct subject_node *child[SUBJECT_FAN];
};

static struct subject_node **children(const struct subject_node *n)
{
    return CONTAINER_OF(n, struct inner_node, base)->child;
}

static size_t node_size(bool is_leaf)
{
    return is_leaf ? sizeof(struct subject_node) : sizeof(struct inner_node);
}

static struct subject_node *node_new(bool is_leaf)
{
    struct subject_node *n = must_calloc(1, node_size(is_leaf));
    n->is_leaf = is_leaf;
    return n;
}

static void node_free(struct subject_tree *t, struct subject_node *n)
{
    t->memory -= subject_chunk(node_size(n->is_leaf));
    free(n);
}

/* ---- finding ---- */

/* The first index whose item is not before the key. */
static uint32_t lower_bound(const struct subject_node *n, uint32_t lo, const struct subject_key *key)
{
    uint32_t hi = n->count;
    while (lo < hi) {
        uint32_t mid = (lo + hi) / 2;
        if (subject_key_cmp(subject_of(n->item[mid]), key) < 0)
            lo = mid + 1;
        else
            hi = mid;
    }
    return lo;
}

/* Which child can hold the key: the last whose first item is not behind it. */
static uint32_t child_for(const struct subject_node *n, const struct subject_key *key)
{
    uint32_t i = lower_bound(n, 0, key);
    if (i < n->count && subject_key_cmp(subject_of(n->item[i]), key) == 0)
        return i;
    return i > 0 ? i - 1 : 0;
}

static struct subject_node *leaf_for(const struct subject_tree *t, const struct subject_key *key)
{
    struct subject_node *n = t->root;
    while (n != NULL && !n->is_leaf)
        n = children(n)[child_for(n, key)];
    return n;
}

static uint32_t index_in(const struct subject_node *parent, const struct subject_node *n)
{
    uint32_t i = 0;
    while (children(parent)[i] != n)
        i++;
    return i;
}

/* Returns the first leaf after the subtree of this node, or NULL. */
static const struct subject_node *next_leaf(const struct subject_node *n)
{
    const struct subject_node *up = n->parent;
    uint32_t i = 0;
    while (up != NULL && (i = index_in(up, n) + 1) == up->count) {
        n = up;
        up = up->parent;
    }
    if (up == NULL)
        return NULL;
    n = children(up)[i];
    while (!n->is_leaf)
        n = children(n)[0];
    return n;
}

static struct subject_pos settle(struct subject_pos p)
{
    if (p.leaf != NULL && p.i == p.leaf->count)
        p = (struct subject_pos){next_leaf(p.leaf), 0};
    return p;
}

struct subject_pos subject_tree_first(const struct subject_tree *t)
{
    const struct subject_node *n = t->root;
    while (n != NULL && !n->is_leaf)
        n = children(n)[0];
    return (struct subject_pos){n, 0};
}

struct subject_pos subject_tree_seek(const struct subject_tree *t, const struct subject_key *key)
{
    const struct subject_node *n = leaf_for(t, key);
    if (n == NULL)
        return (struct subject_pos){0};
    return settle((struct subject_pos){n, lower_bound(n, 0, key)});
}

struct subject_pos subject_tree_seek_on(const struct subject_tree *t, struct subject_pos from,
                                        const struct subject_key *key)
{
    const struct subject_node *n = from.leaf;
    if (subject_key_cmp(subject_of(n->item[n->count - 1]), key) < 0)
        return subject_tree_seek(t, key);
    if (subject_key_cmp(subject_of(n->item[from.i + 1]), key) >= 0)
        return (struct subject_pos){n, from.i + 1};
    return (struct subject_pos){n, lower_bound(n, from.i + 2, key)};
}

/* Neighbours in the tree are seldom neighbours in memory, so a walk fetches its items ahead. */
static void prefetch_items(const struct subject_node *leaf, uint32_t from, uint32_t end)
{
    for (uint32_t i = from; i < end && i < leaf->count; i++) {
        prefetch(&leaf->item[i]->entry);
        prefetch((const char *)leaf->item[i] + sizeof(struct subject_item));
    }
}

struct subject_pos subject_tree_next(struct subject_pos p)
{
    p.i++;
    p = settle(p);
    if (p.leaf != NULL)
        prefetch_items(p.leaf, p.i == 0 ? 0 : p.i + WALK_AHEAD, p.i + WALK_AHEAD + 1);
    return p;
}

struct subject_item *subject_tree_at(struct subject_pos p)
{
    return p.leaf == NULL ? NULL : p.leaf->item[p.i];
}

/* ---- sums and first items ---- */

static void widen(struct subject_node *n, uint16_t min_dots, uint16_t max_dots)
{
    if (min_dots < n->min_dots)
        n->min_dots = min_dots;
    if (max_dots > n->max_dots)
        n->max_dots = max_dots;
}

/* Make a node's sums from what it holds. */
static void recount(struct subject_node *n)
{
    n->msgs = n->subjects = 0;
    n->min_dots = UINT16_MAX;
    n->max_dots = 0;
    for (uint32_t i = 0; i < n->count; i++) {
        if (n->is_leaf) {
            n->msgs += n->item[i]->entry.msgs;
            n->subjects++;
            widen(n, n->item[i]->dots, n->item[i]->dots);
        } else {
            const struct subject_node *c = children(n)[i];
            n->msgs += c->msgs;
            n->subjects += c->subjects;
            widen(n, c->min_dots, c->max_dots);
        }
    }
}

/* The first item below n has changed: tell the nodes above that point to it. */
static void fix_low(struct subject_node *n)
{
    for (struct subject_node *up = n->parent; up != NULL; n = up, up = up->parent) {
        uint32_t i = index_in(up, n);
        up->item[i] = n->item[0];
        if (i > 0)
            return;
    }
}

void subject_tree_count(struct subject_item *it, int64_t msgs)
{
    it->entry.msgs += (uint64_t)msgs;
    for (struct subject_node *n = it->leaf; n != NULL; n = n->parent)
        n->msgs += (uint64_t)msgs;
}

/* What clang-tidy is told here of nodes: a full one has items, an inner one children, a tree with a root no
 * empty node, the spares are all used, and children are a list of pointers. It can not know.
 * NOLINTBEGIN(clang-analyzer-core.NullDereference,clang-analyzer-unix.Malloc) */

/* ---- inserting ---- */

/* Open a gap at i. */
static void shift(struct subject_node *n, uint32_t i)
{
    memmove(&n->item[i + 1], &n->item[i], (n->count - i) * sizeof n->item[0]);
    if (!n->is_leaf)
        memmove(&children(n)[i + 1], &children(n)[i], (n->count - i) * sizeof(struct subject_node *));
    n->count++;
}

static void set_item(struct subject_node *leaf, uint32_t i, struct subject_item *it)
{
    leaf->item[i] = it;
    it->leaf = leaf;
}

static void set_child(struct subject_node *n, uint32_t i, struct subject_node *child)
{
    n->item[i] = child->item[0];
    children(n)[i] = child;
    child->parent = n;
}

/* Move the entries of `from` at index at and behind to the end of `to`. */
static void move_tail(struct subject_node *from, uint32_t at, struct subject_node *to)
{
    for (uint32_t i = at; i < from->count; i++) {
        if (from->is_leaf)
            set_item(to, to->count++, from->item[i]);
        else
            set_child(to, to->count++, children(from)[i]);
    }
    from->count = (uint16_t)at;
}

/* Something for a gap in a node: an item for a leaf, a child for an inner node. */
struct newcomer {
    struct subject_item *item;
    struct subject_node *child;
};

static void place(struct subject_node *n, uint32_t i, struct newcomer new)
{
    shift(n, i);
    if (n->is_leaf)
        set_item(n, i, new.item);
    else
        set_child(n, i, new.child);
}

/* Is nothing behind this node? */
static bool is_rightmost(const struct subject_node *n)
{
    for (; n->parent != NULL; n = n->parent) {
        if (children(n->parent)[n->parent->count - 1] != n)
            return false;
    }
    return true;
}

/* Put the newcomer into a full node and its new neighbour to the right. Rising subjects leave full nodes. */
static void place_split(struct subject_node *n, uint32_t i, struct newcomer new, struct subject_node *right)
{
    uint32_t at = i == SUBJECT_FAN && is_rightmost(n) ? SUBJECT_FAN : SUBJECT_FAN / 2;
    move_tail(n, at, right);
    if (i > at || at == SUBJECT_FAN)
        place(right, i - at, new);
    else
        place(n, i, new);
    recount(n);
    recount(right);
}

/* Nodes for all splits that an insert into this leaf will need, got before anything is changed. */
struct spares {
    struct subject_node *node[SUBJECT_TREE_DEPTH + 1];
    uint32_t count, used;
};

static void get_spares(const struct subject_node *leaf, struct spares *s)
{
    bool root_full = true;
    for (const struct subject_node *n = leaf; n != NULL && root_full; n = n->parent) {
        root_full = n->count == SUBJECT_FAN;
        if (root_full)
            s->node[s->count++] = node_new(n->is_leaf);
    }
    if (root_full)
        s->node[s->count++] = node_new(false);
}

static struct subject_node *use_spare(struct subject_tree *t, struct spares *s)
{
    struct subject_node *n = s->node[s->used++];
    t->memory += subject_chunk(node_size(n->is_leaf));
    return n;
}

/* A root above the old one and its new neighbour. */
static void grow_root(struct subject_tree *t, struct subject_node *right, struct spares *s)
{
    struct subject_node *root = use_spare(t, s);
    set_child(root, 0, t->root);
    set_child(root, 1, right);
    root->count = 2;
    recount(root);
    t->root = root;
}

/* As slice_cmp. Subjects are short, and the call of memcmp would cost more than the comparison. */
static inline int compare(slice a, slice b)
{
    size_t shorter = a.len < b.len ? a.len : b.len;
    if (shorter < 8)
        return slice_cmp(a, b);
    for (size_t next = 0; next < shorter; next += 8) {
        size_t at = next + 8 <= shorter ? next : shorter - 8; /* The last word overlaps equal bytes. */
        uint64_t x = get_u64(a.ptr + at), y = get_u64(b.ptr + at);
        if (x != y)
            return __builtin_bswap64(x) < __builtin_bswap64(y) ? -1 : 1;
    }
    return (a.len > b.len) - (a.len < b.len);
}

/* Returns how many of the node's items are not after the subject. Sets *equal if one of them has it. */
static uint32_t upper_bound(const struct subject_node *n, slice subject, struct subject_item **equal)
{
    uint32_t lo = 0, hi = n->count;
    while (lo < hi) {
        uint32_t mid = (lo + hi) / 2;
        prefetch(n->item[(lo + mid) / 2]->bytes); /* One of these two is compared next. */
        if (mid + 1 < hi)
            prefetch(n->item[(mid + 1 + hi) / 2]->bytes);
        int order = compare(subject_of(n->item[mid]), subject);
        if (order == 0)
            *equal = n->item[mid];
        if (order <= 0)
            lo = mid + 1;
        else
            hi = mid;
    }
    return lo;
}

static bool gap_after(struct subject_item *near, slice subject, struct subject_gap *gap)
{
    int order = slice_cmp(subject_of(near), subject);
    *gap = (struct subject_gap){near->leaf, near->leaf->count, near};
    if (order >= 0)
        return order == 0;
    while (gap->leaf->item[gap->i - 1] != near)
        gap->i--;
    bool is_end = gap->i == gap->leaf->count && is_rightmost(gap->leaf);
    struct subject_item *next =
        is_end ? NULL : subject_tree_at(settle((struct subject_pos){gap->leaf, gap->i}));
    order = next != NULL ? slice_cmp(subject, subject_of(next)) : -1;
    gap->equal = order == 0 ? next : NULL;
    return order <= 0;
}

struct subject_gap subject_tree_gap(const struct subject_tree *t, slice subject, struct subject_item *near)
{
    struct subject_gap gap;
    if (near != NULL && gap_after(near, subject, &gap))
        return gap;
    gap = (struct subject_gap){.leaf = t->root};
    while (gap.leaf != NULL) {
        gap.i = upper_bound(gap.leaf, subject, &gap.equal);
        if (gap.leaf->is_leaf)
            break;
        gap.leaf = children(gap.leaf)[gap.i > 0 ? gap.i - 1 : 0];
    }
    return gap;
}

void subject_tree_insert(struct subject_tree *t, struct subject_gap gap, struct subject_item *it)
{
    if (t->root == NULL) {
        t->root = node_new(true);
        t->memory += subject_chunk(node_size(true));
        t->root->min_dots = UINT16_MAX;
    }
    struct subject_node *leaf = gap.leaf != NULL ? gap.leaf : t->root;
    struct spares spares = {0};
    get_spares(leaf, &spares);
    uint32_t i = gap.i;
    struct newcomer new = {.item = it};
    struct subject_node *n = leaf;
    /* Upwards: split while full, then only add to the sums. */
    for (; n != NULL && n->count == SUBJECT_FAN; n = n->parent) {
        struct subject_node *right = use_spare(t, &spares);
        place_split(n, i, new, right);
        if (n->parent == NULL) {
            grow_root(t, right, &spares);
            n = NULL;
            break;
        }
        new = (struct newcomer){.child = right};
        i = index_in(n->parent, n) + 1;
    }
    if (n != NULL)
        place(n, i, new);
    for (; n != NULL; n = n->parent) {
        n->msgs += it->entry.msgs;
        n->subjects++;
        widen(n, it->dots, it->dots);
    }
    if (it->leaf->item[0] == it)
        fix_low(it->leaf);
}

/* ---- removing ---- */

static void close_gap(struct subject_node *n, uint32_t i)
{
    n->count--;
    memmove(&n->item[i], &n->item[i + 1], (n->count - i) * sizeof n->item[0]);
    if (!n->is_leaf)
        memmove(&children(n)[i], &children(n)[i + 1], (n->count - i) * sizeof(struct subject_node *));
}

/* A node that has become small joins a neighbour: true when its parent has one child less. */
static bool merge(struct subject_tree *t, struct subject_node *n)
{
    struct subject_node *up = n->parent;
    if (n->count >= MERGE_BELOW || up == NULL)
        return false;
    uint32_t i = index_in(up, n);
    for (int side = 0; side < 2; side++) {
        uint32_t left = side == 0 ? i : i - 1; /* with the right neighbour, else with the left one */
        if (side == 1 && i == 0)
            break;
        if (left + 1 >= up->count)
            continue;
        struct subject_node *a = children(up)[left], *b = children(up)[left + 1];
        if (a->count + b->count > MERGE_UP_TO)
            continue;
        bool a_was_empty = a->count == 0;
        move_tail(b, 0, a);
        recount(a);
        close_gap(up, left + 1);
        node_free(t, b);
        if (a_was_empty)
            fix_low(a);
        return true;
    }
    return false;
}

/* An empty node that found no neighbour to join goes by itself. */
static bool drop_empty(struct subject_tree *t, struct subject_node *n)
{
    struct subject_node *up = n->parent;
    if (n->count > 0 || up == NULL)
        return false;
    uint32_t i = index_in(up, n);
    close_gap(up, i);
    node_free(t, n);
    if (i == 0 && up->count > 0)
        fix_low(up);
    return true;
}

static void shrink_root(struct subject_tree *t)
{
    while (!t->root->is_leaf && t->root->count == 1) {
        struct subject_node *old = t->root;
        t->root = children(old)[0];
        t->root->parent = NULL;
        node_free(t, old);
    }
    if (t->root->count == 0) {
        node_free(t, t->root);
        t->root = NULL;
    }
}

void subject_tree_remove(struct subject_tree *t, struct subject_item *it)
{
    struct subject_node *n = it->leaf;
    uint32_t i = 0;
    while (n->item[i] != it)
        i++;
    for (struct subject_node *up = n; up != NULL; up = up->parent) {
        up->msgs -= it->entry.msgs;
        up->subjects--;
    }
    close_gap(n, i);
    if (i == 0 && n->count > 0)
        fix_low(n);
    for (struct subject_node *up = n->parent; up != NULL; n = up, up = n->parent) {
        if (!merge(t, n) && !drop_empty(t, n))
            break;
    }
    shrink_root(t);
}

static void clear_node(struct subject_tree *t, struct subject_node *n)
{
    for (uint32_t i = 0; !n->is_leaf && i < n->count; i++)
        clear_node(t, children(n)[i]);
    node_free(t, n);
}

void subject_tree_clear(struct subject_tree *t)
{
    if (t->root != NULL)
        clear_node(t, t->root);
    t->root = NULL;
}

/* NOLINTEND(clang-analyzer-core.NullDereference,clang-analyzer-unix.Malloc) */

/* ---- summing ---- */

struct sum {
    const struct subject_filter *f;
    uint64_t msgs, subjects;
    uint64_t looks, most;
};

/* -1 before all subjects with the prefix, 0 has it, 1 behind them. */
static int side_of(const struct subject_filter *f, const struct subject_item *it)
{
    slice s = subject_of(it);
    return slice_starts(s, f->prefix) ? 0 : slice_cmp(s, f->prefix);
}

static bool dots_match(const struct subject_filter *f, uint32_t dots)
{
    return f->tail ? dots >= f->dots : dots == f->dots;
}

static const struct subject_item *last_below(const struct subject_node *n)
{
    while (!n->is_leaf)
        n = children(n)[n->count - 1];
    return n->item[n->count - 1];
}

/* Returns whether the node has at most `most` subjects below it, and the simple filter matches them all. */
static bool can_skip(const struct subject_node *n, const struct subject_filter *f, uint64_t most)
{
    return n->subjects <= most && dots_match(f, n->min_dots) && dots_match(f, n->max_dots) &&
           (f->prefix.len == 0 || (side_of(f, n->item[0]) == 0 && side_of(f, last_below(n)) == 0));
}

uint64_t subject_tree_skip(struct subject_pos *p, const struct subject_filter *f, uint64_t most)
{
    const struct subject_node *n = p->leaf;
    if (p->i > 0 || !f->simple || f->literal || !can_skip(n, f, most))
        return 0;
    while (n->parent != NULL && children(n->parent)[0] == n && can_skip(n->parent, f, most))
        n = n->parent;
    *p = (struct subject_pos){next_leaf(n), 0};
    return n->subjects;
}

static void sum_leaf(struct sum *s, const struct subject_node *n, bool inside)
{
    s->looks += n->count;
    for (uint32_t i = 0; i < n->count; i++) {
        const struct subject_item *it = n->item[i];
        if (!dots_match(s->f, it->dots) || (!inside && side_of(s->f, it) != 0))
            continue;
        s->msgs += it->entry.msgs;
        s->subjects++;
    }
}

static void sum_node(struct sum *s, const struct subject_node *n, bool inside, bool next_inside);

/* All items below n have the prefix: often their dots decide for all of them. */
static void sum_inside(struct sum *s, const struct subject_node *n)
{
    const struct subject_filter *f = s->f;
    if (n->max_dots < f->dots || (!f->tail && n->min_dots > f->dots))
        return;
    if (n->min_dots >= f->dots && (f->tail || n->max_dots == f->dots)) {
        s->msgs += n->msgs;
        s->subjects += n->subjects;
        return;
    }
    sum_node(s, n, true, true);
}

/* `inside`: all below n have the prefix; `next_inside`: the item behind n's last has it. */
static void sum_node(struct sum *s, const struct subject_node *n, bool inside, bool next_inside)
{
    if (n->is_leaf) {
        sum_leaf(s, n, inside);
        return;
    }
    int side = inside ? 0 : side_of(s->f, n->item[0]);
    for (uint32_t i = 0; i < n->count && side <= 0 && s->looks <= s->most; i++) {
        bool last = i + 1 == n->count;
        int next = inside || (last && next_inside) ? 0 : last ? 1 : side_of(s->f, n->item[i + 1]);
        if (side == 0 && next == 0)
            sum_inside(s, children(n)[i]);
        else if (next >= 0)
            sum_node(s, children(n)[i], false, next == 0);
        side = next;
    }
}

bool subject_tree_sum(const struct subject_tree *t, const struct subject_filter *f, uint64_t most,
                      uint64_t *msgs, uint64_t *subjects)
{
    struct sum s = {.f = f, .most = most};
    if (t->root != NULL && f->prefix.len == 0)
        sum_inside(&s, t->root);
    else if (t->root != NULL)
        sum_node(&s, t->root, false, false);
    *msgs = s.msgs;
    *subjects = s.subjects;
    turn_spend(s.looks / 8); /* These looks compare no tokens. */
    return s.looks <= most;
}
