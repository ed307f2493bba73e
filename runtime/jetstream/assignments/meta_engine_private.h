/* meta_engine_private.h: the state of the meta engine, shared by meta_engine.c, meta_report.c and
 * meta_restore.c. Private to them. Everything runs on the meta group's thread.
 *
 * Each stream and consumer has a *node* while it is in the table, or was when changes were last reported.
 * A node owns its current assignment (`now`) and the one that was last reported, which may be the same
 * object. */
#ifndef JETSTREAM_CLUSTER_META_ENGINE_PRIVATE_H
#define JETSTREAM_CLUSTER_META_ENGINE_PRIVATE_H

#include "jetstream/assignments/meta_engine.h"

/* Legal states of both kinds of node:
 *
 *     now    reported   meaning
 *     set    the same   the sink knows the assignment
 *     set    another    it was created or updated during staging
 *     NULL   any        it was removed; the next report drops the node
 *
 * An assignment has its node's name, and a node is in its parent's list under that name. */
struct consumer_node {
    struct asset_consumer shown; /* first */
    struct consumer_assignment *reported;
    struct consumer_assignment *removed; /* during staging: the first assignment that was removed */
};
struct stream_node {
    struct asset_stream shown; /* first */
    struct stream_assignment *reported;
    struct stream_assignment *removed; /* during staging: the first assignment that was removed */
};
struct account_node {
    struct names streams; /* first; of struct stream_node */
    slice name;
};

struct meta_engine {
    struct meta_sink sink;
    struct names accounts; /* of struct account_node */
    uint8_t id[16];
    slice self;
    bool staged, start, failed;
    bool deferred;        /* see meta_engine_defer */
    bool old_entries;     /* see meta_engine_old_entries */
    int64_t old_restores; /* see meta_engine_old_restores */
    struct js_failure why;
};

static inline struct stream_assignment *stream_now(const struct stream_node *s)
{
    return (struct stream_assignment *)(uintptr_t)s->shown.now;
}
static inline struct consumer_assignment *consumer_now(const struct consumer_node *c)
{
    return (struct consumer_assignment *)(uintptr_t)c->shown.now;
}
static inline struct stream_node *stream_node_at(const struct account_node *a, size_t i)
{
    return a->streams.items[i].value;
}
static inline struct consumer_node *consumer_node_at(const struct stream_node *s, size_t i)
{
    return s->shown.consumers.items[i].value;
}

/* Returns true if two assignments of the same name are different streams or consumers, because one was
 * deleted and created again. */
static inline bool is_another(struct js_time made_a, const struct asset_group *a, struct js_time made_b,
                              const struct asset_group *b)
{
    return js_time_cmp(made_a, made_b) != 0 && (a->name.len == 0 || !slice_eq(a->name, b->name));
}
static inline bool stream_is_another(const struct stream_assignment *a, const struct stream_assignment *b)
{
    return is_another(a->created, &a->group, b->created, &b->group);
}
static inline bool consumer_is_another(const struct consumer_assignment *a,
                                       const struct consumer_assignment *b)
{
    return is_another(a->created, &a->group, b->created, &b->group);
}

struct account_node *meta_node_account(struct names *accounts, slice name);
struct stream_node *meta_node_stream(struct account_node *, slice name);
struct consumer_node *meta_node_consumer(struct stream_node *, slice name);
void meta_nodes_free(struct names *accounts);
/* Remove a node from the table and free it. */
void meta_node_drop_consumer(struct stream_node *, struct consumer_node *);
void meta_node_drop_stream(struct names *accounts, struct stream_node *);

/* Both replace the node's assignment and take ownership of the new one, which may be NULL. */
void meta_node_put_stream(struct stream_node *, struct stream_assignment *);
void meta_node_put_consumer(struct consumer_node *, struct consumer_assignment *);

/* Return false with *why or with an allocation failure. Any other cause marks the engine as failed. If it had
 * failed before, *why receives the first cause. */
bool meta_engine_fail(struct meta_engine *, struct js_failure *why);
bool meta_engine_no_memory(struct meta_engine *, struct js_failure *why);

/* Both report the changes of one stream or consumer to the sink, and may free its node. */
void meta_report_stream(struct meta_engine *, struct stream_node *);
void meta_report_consumer(struct meta_engine *, struct stream_node *, struct consumer_node *);

#endif
