/* Implements the functions of view.h that compare what this server should run with what it runs. */
#include "account/loader.h"
#include "base/fence.h"
#include "jetstream/config/js_time.h"
#include "jetstream/node/clustered/clustered_adopt.h"
#include "jetstream/node/clustered/clustered_holder.h"
#include "jetstream/node/clustered/copy_evidence.h"
#include "jetstream/node/hosted/hosted_stream.h"
#include "jetstream/node/view_problems.h"

const char *js_view_volume_error(const struct js_node *n)
{
    return fence_is_closed(disk_fence(n->root.disk)) ? VOLUME_GONE_TEXT : NULL;
}

const char *js_view_member_error(const struct js_node *n, char text[JS_HEALTH_TEXT])
{
    JS_ASSERT_API_LOOP(n);
    const struct js_clustered *c = n->clustered;
    if (fence_check(disk_fence(n->root.disk)) != 0)
        return VOLUME_GONE_TEXT;
    if (c == NULL)
        return NULL;
    if (c->expelled)
        return "JetStream not enabled (10076): " JS_REJOIN_TEXT;
    if (c->failed)
        return "JetStream meta layer apply error: an entry could not be applied";
    if (n->stream_marks != NULL && stream_marks_at_risk(n->stream_marks))
        return "JetStream cannot record that a stream's copy is incomplete: repair the disk before a restart";
    const char *error = js_cluster_health_error(n->cluster, text);
    return error != NULL || c->settled ? error : "JetStream is still recovering meta layer";
}

static bool is_assigned(const struct js_clustered *c, const struct asset_stream *s)
{
    return s->stopped == NULL && !js_restore_is_running(c->node, s->account, s->name) &&
           asset_group_has(&s->now->group, slice_str(c->self));
}

/* Returns true if the stream has an engine on this server, or has only just been created.
 * js_find_stream_problems checks the health of such a stream. */
static bool has_engine(const struct js_node *n, const struct asset_stream *s)
{
    const struct hosted_stream *h = js_node_hosted(n, s->account, s->name);
    if (h == NULL)
        return false;
    enum hosted_stream_state state = h->state;
    if (state == HOSTED_STREAM_NEW)
        return !s->now->recovered &&
               llabs(js_shard_wall(n->api_shard) - js_time_ns(s->now->created)) < JS_CREATION_NS;
    return state == HOSTED_STREAM_PREPARED || state == HOSTED_STREAM_OPEN;
}

struct search {
    const struct js_node *node;
    js_view_absent_fn fn;
    void *ctx;
    char missing[JS_NAME_MAX + 1]; /* the account that was last reported as missing */
};

/* Reports a stream, or its account if that is missing. In operator mode the lookup requests the account. */
static void report(struct search *s, slice account, slice stream, const char *why)
{
    if (slice_eq_str(account, s->missing))
        return;
    bool known = accounts_lookup(s->node->options.accounts, account) != NULL;
    if (!known)
        snprintf(s->missing, sizeof s->missing, "%.*s", ROOT_TEXT(account));
    s->fn(s->ctx, account, known ? stream : SLICE_EMPTY, why);
}

static void report_unassigned(void *ctx, slice account, slice stream, const char *why)
{
    struct search *s = ctx;
    const struct js_clustered *c = s->node->clustered;
    if (c == NULL || js_adopt_is_listed(c, &(struct asset_name){.account = account, .stream = stream}))
        report(s, account, stream, why);
}

void js_view_absent(const struct js_node *n, js_view_absent_fn fn, js_view_absent_fn elsewhere, void *ctx)
{
    JS_ASSERT_API_LOOP(n);
    const struct js_clustered *c = n->clustered;
    struct search s = {.node = n, .fn = fn, .ctx = ctx};
    if (c == NULL || (c->table != NULL && !js_adopt_is_complete(c)))
        js_view_unserved(n, report_unassigned, &s);
    if (c == NULL || c->table == NULL)
        return;
    for (struct meta_walk w = {.table = c->table}; meta_walk_next(&w);) {
        if (!asset_group_has(&w.stream->now->group, slice_str(c->self)) &&
            js_holder_has_announced(c, w.stream))
            elsewhere(ctx, w.stream->account, w.stream->name,
                      "its server does not have its data; the stream's info has the ways forward");
        if (!is_assigned(c, w.stream) || has_engine(n, w.stream))
            continue;
        char text[COPY_TEXT_MAX];
        const struct copy_verdict v = js_copy_status(c, w.stream->account, w.stream->now);
        if (v.reason == COPY_MISSING || v.reason == COPY_OUTDATED)
            elsewhere(ctx, w.stream->account, w.stream->name, js_copy_explain(c, v, text));
        else
            report(&s, w.stream->account, w.stream->name,
                   v.reason == COPY_AS_ASSIGNED ? NULL : js_copy_explain(c, v, text));
    }
}
