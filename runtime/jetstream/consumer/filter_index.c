#include "jetstream/consumer/filter_index.h"

#include "base/must.h"
#include "base/table.h"
#include <midge/subject.h>
#include <stdlib.h>

struct holder {
    struct holder *next;
    void *owner;
};

/* A node of the trie, which stands for a sequence of leading tokens. It exists as long as a filter ends in it
 * or in one of its descendants. */
struct node {
    struct table_link link; /* hashed by the parent and the token */
    struct node *parent;
    struct holder *here;  /* filters that end here */
    struct holder *below; /* The filters that end with a ">" after this node. */
    size_t uses;          /* The number of holders and child nodes. */
    size_t len;
    uint8_t token[];
};

struct filter_index {
    struct node *root;
    struct table edges;
    struct node **now;  /* During a lookup, the nodes that the subject's tokens so far lead to. */
    struct node **next; /* During a lookup, the nodes that the next token leads to. */
    size_t room;
};

#define ROOM_MIN 16

struct filter_index *filter_index_new(uint64_t seed)
{
    struct filter_index *x = must_calloc(1, sizeof(*x));
    x->edges.seed = seed;
    x->root = must_calloc(1, sizeof(struct node));
    return x;
}

static void free_holders(struct holder *h)
{
    while (h != NULL) {
        struct holder *next = h->next;
        free(h);
        h = next;
    }
}

static void free_node(struct node *n)
{
    if (n == NULL)
        return;
    free_holders(n->here);
    free_holders(n->below);
    free(n);
}

void filter_index_free(struct filter_index *x)
{
    if (x == NULL)
        return;
    for (struct table_link *link = table_take_all(&x->edges), *next; link != NULL; link = next) {
        next = link->next;
        free_node(CONTAINER_OF(link, struct node, link));
    }
    free_node(x->root);
    free(x->now);
    free(x->next);
    free(x);
}

static uint64_t edge_hash(const struct filter_index *x, const struct node *parent, slice token)
{
    return hash_bytes(token, x->edges.seed ^ (uint64_t)(uintptr_t)parent);
}

static struct node *child(const struct filter_index *x, const struct node *parent, slice token)
{
    struct table_link *link = table_first(&x->edges, edge_hash(x, parent, token));
    for (; link != NULL; link = table_next(link)) {
        struct node *n = CONTAINER_OF(link, struct node, link);
        if (n->parent == parent && slice_eq(slice_make(n->token, n->len), token))
            return n;
    }
    return NULL;
}

static struct node *add_child(struct filter_index *x, struct node *parent, slice token)
{
    struct node *n = must_calloc(1, sizeof(*n) + token.len);
    n->parent = parent;
    n->len = token.len;
    memcpy(n->token, slice_ptr(token), token.len);
    table_add(&x->edges, &n->link, edge_hash(x, parent, token));
    parent->uses++;
    return n;
}

/* Frees this node and its ancestors, as far as they are unused. */
static void prune(struct filter_index *x, struct node *n)
{
    while (n != x->root && n->uses == 0) {
        struct node *parent = n->parent;
        table_remove(&x->edges, &n->link);
        free(n);
        parent->uses--;
        n = parent;
    }
}

static bool is_gt(slice token)
{
    return token.len == 1 && token.ptr[0] == '>';
}

/* Returns the trie node at which the pattern ends, and sets *list to the pattern's list of owners. With `add`
 * it creates missing nodes, and otherwise returns NULL if one is missing. */
static struct node *find_pattern_node(struct filter_index *x, slice pattern, bool add, struct holder ***list)
{
    struct node *n = x->root;
    slice rest = pattern.len == 0 ? SLICE_LIT(">") : pattern, token;
    while (codec_subject_token(&rest, &token)) {
        if (is_gt(token)) {
            *list = &n->below;
            return n;
        }
        struct node *to = child(x, n, token);
        if (to == NULL && add)
            to = add_child(x, n, token);
        if (to == NULL) {
            prune(x, n);
            return NULL;
        }
        n = to;
    }
    *list = &n->here;
    return n;
}

void filter_index_add(struct filter_index *x, slice pattern, void *owner)
{
    struct holder **list, *h = must_malloc(sizeof(*h));
    struct node *n = find_pattern_node(x, pattern, true, &list);
    *h = (struct holder){*list, owner};
    *list = h;
    n->uses++;
}

void filter_index_remove(struct filter_index *x, slice pattern, void *owner)
{
    struct holder **at;
    struct node *n = find_pattern_node(x, pattern, false, &at);
    while (n != NULL && *at != NULL && (*at)->owner != owner)
        at = &(*at)->next;
    if (n == NULL || *at == NULL)
        return;
    struct holder *h = *at;
    *at = h->next;
    free(h);
    n->uses--;
    prune(x, n);
}

static bool call_for_owners(const struct holder *h, bool (*fn)(void *, void *), void *ctx)
{
    for (; h != NULL; h = h->next) {
        if (!fn(ctx, h->owner))
            return false;
    }
    return true;
}

/* Makes room for `count` nodes in both lookup lists. */
static void reserve(struct filter_index *x, size_t count)
{
    if (count <= x->room)
        return;
    size_t room = count * 2 > ROOM_MIN ? count * 2 : ROOM_MIN;
    x->now = must_realloc(x->now, room * sizeof(struct node *));
    x->next = must_realloc(x->next, room * sizeof(struct node *));
    x->room = room;
}

/* Replaces the nodes in x->now with their children that match the token, and returns the number of those
 * children. */
static size_t step(struct filter_index *x, size_t count, slice token)
{
    size_t n = 0;
    for (size_t i = 0; i < count; i++) {
        struct node *literal = child(x, x->now[i], token), *star = child(x, x->now[i], SLICE_LIT("*"));
        if (literal != NULL)
            x->next[n++] = literal;
        if (star != NULL && star != literal)
            x->next[n++] = star;
    }
    struct node **swap = x->now;
    x->now = x->next;
    x->next = swap;
    return n;
}

bool filter_index_each(struct filter_index *x, slice subject, bool (*fn)(void *ctx, void *owner), void *ctx)
{
    size_t count = 1;
    slice token;
    reserve(x, 2);
    x->now[0] = x->root;
    while (count > 0 && codec_subject_token(&subject, &token)) {
        for (size_t i = 0; i < count; i++) {
            if (!call_for_owners(x->now[i]->below, fn, ctx))
                return false;
        }
        reserve(x, count * 2);
        count = step(x, count, token);
    }
    for (size_t i = 0; i < count; i++) {
        if (!call_for_owners(x->now[i]->here, fn, ctx))
            return false;
    }
    return true;
}
