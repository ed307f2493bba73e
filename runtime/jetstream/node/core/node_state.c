#include "jetstream/node/core/node_state.h"

struct js_shard *js_node_next_shard(struct js_node *n)
{
    JS_ASSERT_API_LOOP(n);
    /* The last shard is the API loop, and gets no streams. */
    return &n->shards[n->placed++ % (n->shard_count - 1)];
}

struct js_account *js_account_find(const struct js_node *n, slice name)
{
    JS_ASSERT_API_LOOP(n);
    return names_get(&n->accounts_by_name, name);
}

struct hosted_stream *js_node_hosted(const struct js_node *n, slice account, slice stream)
{
    const struct js_account *a = js_account_find(n, account);
    return a == NULL ? NULL : names_get(&a->streams, stream);
}

struct account *js_node_system(const struct js_node *n)
{
    return accounts_system(accounts_now(n->options.accounts));
}

struct js_restoring *js_restoring(const struct js_node *n, slice account, slice stream)
{
    JS_ASSERT_API_LOOP(n);
    struct js_restoring *r = n->restores;
    while (r != NULL && !(slice_eq_str(stream, r->stream) && slice_eq(r->account->account->name, account)))
        r = r->next;
    return r;
}

bool js_restore_is_running(const struct js_node *n, slice account, slice stream)
{
    return js_restoring(n, account, stream) != NULL;
}

int64_t js_restore_created(const struct js_node *n, slice account, slice stream)
{
    const struct js_restoring *r = js_restoring(n, account, stream);
    return r == NULL ? STORE_TIME_NONE : r->created;
}

slice js_node_r1_info(const struct js_node *n)
{
    return slice_make(n->member.r1_info, n->member.r1_info_len);
}
