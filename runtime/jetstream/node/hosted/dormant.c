#include "jetstream/node/hosted/dormant.h"

#include "base/memory_budget.h"
#include "base/must.h"
#include "raft/log.h"
#include "store/mem_store.h"

struct dormant_log {
    struct raft_log *log;
    char group[];
};

static void count(struct dormant_stream *d, int64_t bytes)
{
    int64_t before = atomic_fetch_add(&d->node->memory, bytes);
    memory_budget_follow(d->node->options.env->memory, MEMORY_STREAMS, before, before + bytes);
    d->bytes += bytes;
}

void dormant_put_store(struct dormant_stream *d, struct store *store)
{
    struct store_state st;
    assert(d->store == NULL && store->kind == STORE_MEMORY);
    mem_store_move(store, &(struct store_hooks){0});
    store_state(store, &st);
    d->store = store;
    count(d, (int64_t)st.bytes);
}

struct store *dormant_take_store(struct dormant_stream *d)
{
    struct store *store = d != NULL ? d->store : NULL;
    if (store != NULL) {
        d->store = NULL;
        count(d, -d->bytes);
    }
    return store;
}

bool dormant_save_raft_log(struct dormant_stream *d, slice group, struct raft_group *g)
{
    struct dormant_log *l = must_calloc(1, sizeof *l + group.len);
    if ((l->log = raft_node_copy_log(raft_group_node(g))) == NULL) {
        free(l);
        return false;
    }
    dormant_drop_log(d, group);
    names_put(&d->logs, slice_make(memcpy(l->group, slice_ptr(group), group.len), group.len), l);
    return true;
}

struct raft_log *dormant_find_log(const struct dormant_stream *d, slice group)
{
    const struct dormant_log *l = d != NULL ? names_get(&d->logs, group) : NULL;
    return l != NULL ? l->log : NULL;
}

void dormant_drop_log(struct dormant_stream *d, slice group)
{
    struct dormant_log *l = d != NULL ? names_take(&d->logs, group) : NULL;
    if (l != NULL)
        raft_log_close(l->log);
    free(l);
}
