/* Implements the functions of view.h that compare what this server should run with what it runs. */
#include "account/loader.h"
#include "jetstream/config/js_time.h"
#include "jetstream/node/clustered/clustered.h"

/* A stream that is being created has so long to reach its shard. */
#define CREATION_NS (5 * NS_PER_SECOND)

const char *js_view_member_error(const struct js_node *n, char text[JS_HEALTH_TEXT])
{
    JS_ASSERT_API_LOOP(n);
    const struct js_clustered *c = n->clustered;
    if (c == NULL)
        return NULL;
    if (c->expelled)
        return "JetStream not enabled (10076)";
    if (c->failed)
        return "JetStream meta layer apply error: an entry could not be applied";
    const char *error = js_cluster_health_error(n->cluster, text);
    return error != NULL || c->settled ? error : "JetStream is still recovering meta layer";
}

/* Returns whether the server has the account. In operator mode it requests one that is not loaded. */
static bool has_account(const struct js_node *n, slice name)
{
    return accounts_lookup(n->options.accounts, name) != NULL;
}

static bool is_assigned(const struct js_clustered *c, const struct asset_stream *s)
{
    return s->now != NULL && s->stopped == NULL && s->now->restore_state.len == 0 &&
           asset_group_has(&s->now->group, slice_str(c->self));
}

/* js_view_unhealthy judges a stream that has an engine. */
static bool has_engine(const struct js_node *n, const struct asset_stream *s)
{
    const struct hosted_stream *h = js_node_hosted(n, s->account, s->name);
    if (h == NULL)
        return false;
    enum hosted_stream_state state = h->state;
    if (state == HOSTED_STREAM_NEW)
        return !s->now->recovered &&
               llabs(js_shard_wall(n->api_shard) - js_time_ns(s->now->created)) < CREATION_NS;
    return state == HOSTED_STREAM_PREPARED || state == HOSTED_STREAM_OPEN;
}

static void find_assigned(const struct js_node *n, js_view_absent_fn fn, void *ctx)
{
    const struct names *accounts = meta_engine_accounts(n->clustered->table);
    for (size_t i = 0; i < accounts->count; i++) {
        const struct names *streams = meta_engine_streams_of(accounts->items[i].value);
        for (size_t j = 0; j < streams->count; j++) {
            const struct asset_stream *s = streams->items[j].value;
            if (!is_assigned(n->clustered, s) || has_engine(n, s))
                continue;
            bool known = has_account(n, s->account);
            fn(ctx, s->account, known ? s->name : SLICE_EMPTY);
            if (!known)
                break;
        }
    }
}

static void find_stored_of(const struct js_node *n, const char *account, js_view_absent_fn fn, void *ctx)
{
    char dir[DISK_PATH_MAX];
    struct files_list streams = {0};
    bool listed = (size_t)snprintf(dir, sizeof dir, "%s/%s/streams", n->dir, account) < sizeof dir &&
                  files_list_dir(n->options.env->disk, dir, &streams) == STORE_OK;
    for (size_t i = 0; listed && i < streams.count; i++) {
        if (!streams.is_dir[i] || streams.names[i][0] == '.')
            continue;
        bool known = has_account(n, slice_str(account));
        fn(ctx, slice_str(account), known ? slice_str(streams.names[i]) : SLICE_EMPTY);
        if (!known)
            break;
    }
    files_free_list(&streams);
}

static void find_stored(const struct js_node *n, js_view_absent_fn fn, void *ctx)
{
    struct files_list dirs = {0};
    bool listed = files_list_dir(n->options.env->disk, n->dir, &dirs) == STORE_OK;
    for (size_t i = 0; listed && i < dirs.count; i++) {
        const struct js_account *a = js_account_find(n, slice_str(dirs.names[i]));
        if (dirs.is_dir[i] && (a == NULL || a->state == JS_ACCOUNT_OFF))
            find_stored_of(n, dirs.names[i], fn, ctx);
    }
    files_free_list(&dirs);
}

void js_view_absent(const struct js_node *n, js_view_absent_fn fn, void *ctx)
{
    JS_ASSERT_API_LOOP(n);
    if (n->clustered == NULL)
        find_stored(n, fn, ctx);
    else if (n->clustered->table != NULL)
        find_assigned(n, fn, ctx);
}
