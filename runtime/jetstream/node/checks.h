/* checks.h: run-time checks of two rules of the node: only the owner's loop touches an object, and an object
 * changes its state only as its table of transitions allows.
 *
 * A shard is "checked" in debug builds, sanitizer builds and the simulator, where a violation aborts the
 * process. A release server skips the check of the loop, logs an illegal transition and continues, so that a
 * mistake in a table cannot stop it. */
#ifndef JETSTREAM_NODE_CHECKS_H
#define JETSTREAM_NODE_CHECKS_H

#include <stdbool.h>

struct js_shard;

/* Asserts that the caller runs on the shard's loop. The simulator runs all loops in one thread, so the check
 * compares loops and not threads. */
#define JS_ASSERT_OWNER(shard) ((shard)->checked ? js_check_owner(shard, __func__) : (void)0)
/* Asserts that the caller runs on the API loop of a struct js_node. */
#define JS_ASSERT_API_LOOP(node) JS_ASSERT_OWNER((node)->api_shard)

/* [any] Implements JS_ASSERT_OWNER. `function` names the caller in the message. */
void js_check_owner(const struct js_shard *, const char *function);

/* One row of a table of transitions. The values of a state enum index the table. */
struct js_state {
    const char *name;
    unsigned next; /* the JS_TO bits of the states that may follow */
};
#define JS_TO(state) (1u << (state))

/* Checks that the table allows the step from `from` to `to`. `object` names the stream or consumer in the
 * message. The caller stores the new state. */
void js_check_transition(const struct js_shard *, const struct js_state *table, unsigned from, unsigned to,
                         const char *object);

#endif
