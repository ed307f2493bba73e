#include "jetstream/node/core/node_state.h"

/* Returns whether the caller runs on the loop. A worker installs its own blocking policy when it begins a
 * turn, so the thread's policy identifies the running loop. A loop has none after its last turn. In the
 * simulator it also has none while the completion of a job opens a turn. */
static bool is_running(const struct net_loop *l)
{
    struct blocking_policy *policy = blocking_set_policy(NULL);
    blocking_set_policy(policy);
    return policy != NULL ? policy == &l->blocking : l->env->one_thread || l->ended;
}

void js_check_owner(const struct js_shard *s, const char *function)
{
    if (is_running(s->loop))
        return;
    fprintf(stderr, "midge: %s was called outside its owner, worker loop %u\n", function, s->loop->index);
    abort();
}

void js_check_transition(const struct js_shard *s, const struct js_state *table, unsigned from, unsigned to,
                         const char *object)
{
    if ((table[from].next & JS_TO(to)) != 0)
        return;
    if (s->checked) {
        fprintf(stderr, "midge: illegal transition of '%s' from %s to %s\n", object, table[from].name,
                table[to].name);
        abort();
    }
    log_err(s->node->options.log, "JetStream internal error: illegal transition of '%s' from %s to %s",
            object, table[from].name, table[to].name);
}
