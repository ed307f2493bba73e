/* The tree of patterns: paths are made, pruned and walked here. */
#include "interest/tree.h"

#include "base/hash.h"
#include "base/must.h"
#include "codec/bytes.h"
#include "interest/token.h"
#include <stdlib.h>

enum { WALK_MIN = 32 };

static struct tree_node *node_of(_Atomic(struct tree_node *) *ref)
{
    return atomic_load_explicit(ref, memory_order_acquire);
}

static struct tree_node *node_of_entry(uint64_t entry)
{
    return (struct tree_node *)(uintptr_t)entry;
}

static uint64_t entry_hash(uint64_t entry)
{
    return node_of_entry(entry)->hash;
}

static struct tree_node *node_new(struct tree *t, struct tree_node *parent, slice token, uint64_t hash)
{
    struct tree_node *n = must_calloc(1, sizeof(*n) + token.len);
    n->parent = parent;
    n->id = ++t->last_id;
    n->hash = hash;
    n->kind = token_is_star(token) ? TREE_STAR : token_is_gt(token) ? TREE_GT : TREE_TOKEN;
    n->token_len = (uint32_t)token.len;
    if (token.len > 0)
        memcpy(n->token, token.ptr, token.len);
    return n;
}

void tree_init(struct tree *t, uint64_t seed)
{
    *t = (struct tree){.seed = seed};
    t->root = node_new(t, NULL, SLICE_EMPTY, 0);
    dirhash_init(&t->edges, entry_hash);
}

static uint64_t edge_hash(const struct tree *t, const struct tree_node *parent, slice token)
{
    return hash_bytes(token, t->seed + parent->id * 0x9e3779b97f4a7c15U);
}

/* Searches the edges; *pos stands on what was found. */
static inline __attribute__((always_inline)) struct tree_node *edge_find(const struct tree *t,
                                                                         const struct tree_node *parent,
                                                                         slice token, uint64_t hash,
                                                                         struct dirhash_pos *pos)
{
    *pos = dirhash_seek(&t->edges, hash);
    for (uint64_t e; (e = dirhash_next(pos)) != 0;) {
        struct tree_node *n = node_of_entry(e);
        if (n->parent == parent && bytes_equal(slice_make(n->token, n->token_len), token))
            return n;
    }
    return NULL;
}

static bool has_literals(const struct tree_node *n)
{
    return atomic_load_explicit(&n->literals, memory_order_acquire) > 0;
}

/* Returns the child whose literal token is `token`, or NULL. */
static inline struct tree_node *literal_child(const struct tree *t, const struct tree_node *parent,
                                              slice token)
{
    struct dirhash_pos pos;
    return edge_find(t, parent, token, edge_hash(t, parent, token), &pos);
}

/* The child for a token of a pattern. */
static struct tree_node *child_find(const struct tree *t, struct tree_node *parent, slice token)
{
    if (token_is_star(token))
        return node_of(&parent->star);
    if (token_is_gt(token))
        return node_of(&parent->gt);
    return literal_child(t, parent, token);
}

static struct tree_node *child_make(struct tree *t, struct epoch_reader *r, struct tree_node *parent,
                                    slice token)
{
    struct tree_node *n = child_find(t, parent, token);
    if (n != NULL)
        return n;
    n = node_new(t, parent, token, edge_hash(t, parent, token));
    if (n->kind == TREE_TOKEN)
        dirhash_reserve(&t->edges, r, n->hash);
    if (n->kind == TREE_TOKEN) {
        atomic_fetch_add(&parent->literals, 1);
        dirhash_put(&t->edges, n->hash, (uint64_t)(uintptr_t)n);
    } else {
        atomic_store_explicit(n->kind == TREE_STAR ? &parent->star : &parent->gt, n, memory_order_release);
    }
    return n;
}

struct tree_node *tree_find(struct tree *t, slice pattern)
{
    struct tree_node *n = t->root;
    slice rest = pattern, token;
    while (n != NULL && codec_subject_token(&rest, &token))
        n = child_find(t, n, token);
    return n;
}

struct tree_node *tree_make(struct tree *t, struct epoch_reader *r, slice pattern)
{
    struct tree_node *n = t->root;
    slice rest = pattern, token;
    while (codec_subject_token(&rest, &token))
        n = child_make(t, r, n, token);
    return n;
}

void tree_prune(struct tree *t, struct epoch_reader *r, struct tree_node *n)
{
    while (n->parent != NULL && !has_literals(n) && node_of(&n->star) == NULL && node_of(&n->gt) == NULL &&
           atomic_load_explicit(&n->word, memory_order_relaxed) == 0) {
        struct tree_node *parent = n->parent;
        if (n->kind == TREE_TOKEN) {
            struct dirhash_pos pos;
            (void)edge_find(t, parent, slice_make(n->token, n->token_len), n->hash, &pos);
            dirhash_remove(&t->edges, r, &pos, n->hash);
            atomic_fetch_sub(&parent->literals, 1);
        } else {
            atomic_store_explicit(n->kind == TREE_STAR ? &parent->star : &parent->gt, NULL,
                                  memory_order_release);
        }
        epoch_retire(r, &n->dead, set_free_retired);
        n = parent;
    }
}

/* ---- matching ---- */

struct tree_step {
    struct tree_node *node;
    size_t at; /* of the next token; beyond the end when there is none */
};

void tree_walk_free(struct tree_walk *w)
{
    free(w->found);
    free(w->stack);
    *w = (struct tree_walk){0};
}

static void grow(void **array, size_t *cap, size_t need, size_t size)
{
    if (need <= *cap)
        return;
    size_t cap2 = need < WALK_MIN ? WALK_MIN : need * 2;
    *array = must_realloc(*array, cap2 * size);
    *cap = cap2;
}

static void walk_found(struct tree_walk *w, struct tree_node *n)
{
    grow((void **)&w->found, &w->found_cap, w->found_count + 1, sizeof(struct tree_node *));
    w->found[w->found_count++] = n;
}

static void walk_push(struct tree_walk *w, size_t *depth, struct tree_node *n, size_t at)
{
    grow((void **)&w->stack, &w->stack_cap, *depth + 1, sizeof(*w->stack));
    w->stack[(*depth)++] = (struct tree_step){n, at};
}

/* Follows one path until the subject or the path ends. Where a literal token and `*` both match, it takes the
 * literal one and leaves the other on the stack. */
static void walk_path(const struct tree *t, slice subject, struct tree_walk *w, size_t *depth,
                      struct tree_step step)
{
    struct tree_node *n = step.node;
    for (size_t at = step.at; n != NULL && at <= subject.len;) {
        struct tree_node *star = node_of(&n->star), *gt = node_of(&n->gt);
        if (gt != NULL)
            walk_found(w, gt);
        slice rest = slice_from(subject, at);
        const uint8_t *dot = rest.len == 0 ? NULL : memchr(rest.ptr, '.', rest.len);
        slice token = dot == NULL ? rest : slice_first(rest, (size_t)(dot - rest.ptr));
        at += token.len + 1;
        if (has_literals(n)) {
            w->compared = at > w->compared ? at : w->compared;
            if (at < 64)
                w->compared_bytes |= (UINT64_C(1) << at) - (UINT64_C(1) << (at - token.len - 1));
            n = literal_child(t, n, token);
        } else {
            n = NULL;
        }
        if (n == NULL)
            n = star;
        else if (star != NULL)
            walk_push(w, depth, star, at);
    }
    if (n != NULL)
        walk_found(w, n);
}

void tree_walk(const struct tree *t, slice subject, struct tree_walk *w)
{
    size_t depth = 0;
    w->found_count = w->compared = 0;
    w->compared_bytes = 0;
    walk_path(t, subject, w, &depth, (struct tree_step){t->root, 0});
    while (depth > 0) {
        const struct tree_step step = w->stack[--depth];
        walk_path(t, subject, w, &depth, step);
    }
}

/* ---- all words ---- */

struct each {
    void (*fn)(void *ctx, uint64_t word);
    void *ctx;
};

static void each_word(struct each *e, struct tree_node *n)
{
    uint64_t word = n == NULL ? 0 : atomic_load_explicit(&n->word, memory_order_relaxed);
    if (word != 0)
        e->fn(e->ctx, word);
}

/* A node with those below it that no edge leads to: `>`, `*`, `*.>`, `*.*` and so on. */
static void each_node(void *ctx, uint64_t entry)
{
    for (struct tree_node *n = node_of_entry(entry); n != NULL; n = node_of(&n->star)) {
        each_word(ctx, n);
        each_word(ctx, node_of(&n->gt));
    }
}

bool tree_each(const struct tree *t, uint64_t *next, void (*fn)(void *, uint64_t), void *ctx)
{
    struct each e = {fn, ctx};
    if (*next == 0)
        each_node(&e, (uint64_t)(uintptr_t)t->root);
    return dirhash_walk(&t->edges, next, each_node, &e);
}

/* ---- the end ---- */

static void free_node(void *, uint64_t entry)
{
    for (struct tree_node *n = node_of_entry(entry), *star; n != NULL; n = star) {
        struct tree_node *gt = node_of(&n->gt);
        star = node_of(&n->star);
        if (gt != NULL) {
            word_free(atomic_load_explicit(&gt->word, memory_order_relaxed));
            free(gt);
        }
        word_free(atomic_load_explicit(&n->word, memory_order_relaxed));
        free(n);
    }
}

void tree_close(struct tree *t)
{
    uint64_t next = 0;
    while (dirhash_walk(&t->edges, &next, free_node, NULL)) {
    }
    free_node(NULL, (uint64_t)(uintptr_t)t->root);
    dirhash_close(&t->edges);
}
