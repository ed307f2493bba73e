/* retained_tree.h: retained messages by subject, as a tree of tokens. The owner provides any locking.
 *
 * A lookup costs one hash probe for each literal token of the filter and one step for each node under a
 * wildcard. The tokens after the first MQTT_TREE_DEPTH form one node, which bounds the memory of a very deep
 * topic. */
#ifndef MQTT_RETAINED_TREE_H
#define MQTT_RETAINED_TREE_H

#include "mqtt/format/message.h"
#include "base/table.h"

enum { MQTT_TREE_DEPTH = 32 };

/* The root is a node that starts as {.children = {.seed = random}}. */
struct mqtt_node {
    struct table_item link; /* Must be the first member. Links the node into its parent's `children`. */
    struct table children;
    struct mqtt_node *parent;
    uint32_t depth;
    /* The rest belongs to retained.c. A node stays while it has a message or `in_use` is set. */
    bool in_use;
    uint32_t storing;    /* publishes of this server that JetStream has not confirmed */
    uint32_t generation; /* The generation of the load that last saw this node. */
    uint64_t seq;        /* The stream sequence of the newest change that was applied. */
    /* The sequence of the newest change that arrived while `storing` was above 0, or 0. */
    uint64_t deferred_seq;
    struct mqtt_message *message; /* a reference; NULL: none is retained */
    /* A reference to the message of `deferred_seq`, or NULL if that change is a removal. */
    struct mqtt_message *deferred;
    uint8_t token[];
};

/* Returns the node of a subject, created if necessary. */
struct mqtt_node *mqtt_tree_make(struct mqtt_node *root, slice subject);

/* Frees the node and its ancestors as far as they are unused. */
void mqtt_tree_prune(struct mqtt_node *n);

/* Calls `fn`, which must not change the tree's shape, for each node that has a message matching the filter.
 * Returns the number of nodes that were visited. */
size_t mqtt_tree_match(struct mqtt_node *root, slice filter, void (*fn)(void *ctx, struct mqtt_node *n),
                       void *ctx);

/* Returns the node after `n` with parents before their children, or NULL at the end. Start with the root. */
struct mqtt_node *mqtt_tree_next(struct mqtt_node *n);

/* Frees all nodes but the root, and drops their messages. */
void mqtt_tree_clear(struct mqtt_node *root);

#endif
