#include "mqtt/retained/retained_tree.h"

#include "base/must.h"

#include <midge/subject.h>
#include <stdlib.h>

/* Removes the next token from `*rest` and returns it. At MQTT_TREE_DEPTH, all that remains is one token. */
static slice take_token(slice *rest, uint32_t depth)
{
    const uint8_t *dot = depth == MQTT_TREE_DEPTH ? NULL : memchr(rest->ptr, '.', rest->len);
    slice token = dot == NULL ? *rest : slice_first(*rest, (size_t)(dot - rest->ptr));
    *rest = slice_from(*rest, dot == NULL ? token.len : token.len + 1);
    return token;
}

static struct mqtt_node *add_child(struct mqtt_node *parent, slice token)
{
    struct mqtt_node *n = must_calloc(1, sizeof *n + token.len);
    memcpy(n->token, slice_ptr(token), token.len);
    n->children.seed = parent->children.seed;
    n->parent = parent;
    n->depth = parent->depth + 1;
    table_put(&parent->children, &n->link, slice_make(n->token, token.len));
    return n;
}

struct mqtt_node *mqtt_tree_make(struct mqtt_node *root, slice subject)
{
    struct mqtt_node *n = root;
    while (subject.len > 0) {
        slice token = take_token(&subject, n->depth);
        struct mqtt_node *child = table_get(&n->children, token);
        if (child == NULL)
            child = add_child(n, token);
        n = child;
    }
    return n;
}

void mqtt_tree_prune(struct mqtt_node *n)
{
    while (n->parent != NULL && n->message == NULL && !n->in_use && n->children.count == 0) {
        struct mqtt_node *parent = n->parent;
        table_drop(&parent->children, &n->link);
        mqtt_message_drop(n->deferred);
        free(n);
        n = parent;
    }
}

/* The tokens of a filter. An empty token is a wildcard. */
struct pattern {
    slice tokens[MQTT_TREE_DEPTH + 1];
    uint32_t depth; /* The depth of the deepest node that can match. */
};

static void read_pattern(slice filter, struct pattern *p)
{
    *p = (struct pattern){.depth = 0};
    while (filter.len > 0) {
        slice token = take_token(&filter, p->depth);
        if (p->depth == MQTT_TREE_DEPTH || slice_eq_str(token, ">")) {
            p->depth = MQTT_TREE_DEPTH + 1;
            return;
        }
        p->tokens[p->depth++] = slice_eq_str(token, "*") ? SLICE_EMPTY : token;
    }
}

static struct mqtt_node *next_in(const struct pattern *p, struct mqtt_node *n)
{
    struct mqtt_node *next = NULL;
    if (n->depth < p->depth)
        next = p->tokens[n->depth].len > 0 ? table_get(&n->children, p->tokens[n->depth])
                                           : table_item_after(&n->children, NULL);
    for (; next == NULL && n->parent != NULL; n = n->parent) {
        if (p->tokens[n->depth - 1].len == 0)
            next = table_item_after(&n->parent->children, &n->link);
    }
    return next;
}

size_t mqtt_tree_match(struct mqtt_node *root, slice filter, void (*fn)(void *ctx, struct mqtt_node *n),
                       void *ctx)
{
    struct pattern p;
    size_t visited = 0;
    read_pattern(filter, &p);
    for (struct mqtt_node *n = root; (n = next_in(&p, n)) != NULL; visited++) {
        if (n->message != NULL && codec_subject_matches(filter, n->message->subject))
            fn(ctx, n);
    }
    return visited;
}

struct mqtt_node *mqtt_tree_next(struct mqtt_node *n)
{
    static const struct pattern all = {.depth = MQTT_TREE_DEPTH + 1};
    return next_in(&all, n);
}

void mqtt_tree_clear(struct mqtt_node *root)
{
    struct table_link *todo = table_take_all(&root->children);
    while (todo != NULL) {
        struct mqtt_node *n = CONTAINER_OF(todo, struct mqtt_node, link);
        todo = todo->next;
        for (struct table_link *child = table_take_all(&n->children), *next; child != NULL; child = next) {
            next = child->next;
            child->next = todo;
            todo = child;
        }
        mqtt_message_drop(n->message);
        mqtt_message_drop(n->deferred);
        free(n);
    }
}
