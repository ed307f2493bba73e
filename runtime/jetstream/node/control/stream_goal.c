#include "base/sync_exemption.h"
#include "jetstream/catalog/copies.h"
#include "jetstream/directory/known_streams.h"
#include "jetstream/node/consumers/hosted_consumer.h"
#include "jetstream/node/control/control.h"
#include "jetstream/node/control/dormancy.h"
#include "jetstream/node/control/removal.h"
#include "jetstream/node/hosted/hosted.h"
#include "jetstream/node/replica/replica.h"
#include "jetstream/source/source.h"
#include "jetstream/stream/awaited_copies.h"
#include "jetstream/stream/policy.h"
#include "jetstream/stream/restored.h"
#include "store/storage_job.h"

/* Removes the files of a stream whose creation failed, so that no later start finds it. The removal goes
 * through the journal, so it needs no file descriptor and holds even if the files cannot be unlinked yet. */
static void clean_up_failed_create(const struct js_goal *g)
{
    BLOCKING_EXEMPT(SYNC_FOR_REPAIR);
    const struct hosted_stream *h = g->stream;
    struct storage_job job = {.dir = h->dir, .sync = true};
    storage_edits_add(&job.edits, JOURNAL_REMOVE, h->dir, NULL, 1, SLICE_EMPTY);
    const int rc = job.edits.error != 0 ? job.edits.error : storage_run_job(g->shard->host.port, &job);
    storage_edits_free(&job.edits);
    if (rc != 0 && !job.journaled)
        log_err(g->shard->node->options.log, "JetStream could not delete \"%s\": %s", h->dir,
                store_rc_text(files_rc(rc)));
}

/* Returns true if a client is creating the stream on a single server, and the stream's directory is absent or
 * awaits removal. */
static bool will_create_stream_directory(const struct js_goal *g)
{
    const struct js_node *n = g->shard->node;
    const char *dir = g->stream->dir;
    return g->client != NULL && n->clustered == NULL && g->restored == NULL && dir != NULL &&
           !disk_is_link(n->root.disk, dir) &&
           (root_lacks(&n->root, dir) || storage_will_retry_removal(n->root.storage, dir));
}

static void end(struct js_goal *g, enum js_goal_result result)
{
    const struct js_node *n = g->shard->node;
    js_preload_end(&g->preload);
    if (result == JS_GOAL_OPENED && g->stream->dir != NULL && n->clustered == NULL)
        known_streams_add(&n->root, g->stream->account->name, slice_str(g->stream->name), n->options.log);
    else if (result == JS_GOAL_OPENED && n->clustered == NULL) /* It may replace a missing file stream. */
        (void)known_streams_remove(&n->root, g->stream->account->name, slice_str(g->stream->name),
                                   n->options.log);
    if (result == JS_GOAL_NOT_OPENED)
        (void)hosted_stream_close(g->stream, false); /* The storage logs a failure. */
    if (result == JS_GOAL_NOT_OPENED && g->creates_directory)
        clean_up_failed_create(g);
    if (result != JS_GOAL_INTERRUPTED)
        g->stream->restored = NULL;
    g->opened(g, result);
}

/* Sets aside the files that an earlier stream of the same name has left in the directory. Returns false and
 * sets g->failure on an error. */
static bool set_aside_predecessor_files(struct js_goal *g)
{
    const struct js_removal remains = {JS_REMOVAL_NAME_TAKEN,
                                       .name = {g->stream->account->name, g->name, SLICE_EMPTY}};
    struct js_node *n = g->shard->node;
    char dir[DISK_PATH_MAX];
    bool found =
        g->restored == NULL && root_asset_path(&n->root, &remains.name, dir) && !root_lacks(&n->root, dir);
    enum store_rc rc = found ? js_remove(n, &remains) : STORE_OK;
    g->stream->control->has_remains = rc != STORE_OK && rc != STORE_NOT_FOUND;
    return !g->stream->control->has_remains ||
           js_fail_text(&g->failure, JS_ERR_STREAM_STORE_FAILED, "%s", store_rc_text(rc));
}

static bool subscribe(struct js_goal *g)
{
    struct hosted_stream *h = g->stream;
    assert(g->step == STREAM_GOAL_SUBSCRIBE && h->engine == NULL);
    const struct asset_name name = {h->account->name, slice_str(h->name), SLICE_EMPTY};
    if (g->config->storage == STORE_FILE && root_has_case_or_unicode_collision(&g->shard->node->root, &name))
        return js_fail_text(&g->failure, JS_ERR_STREAM_STORE_FAILED, "%s", ROOT_TWIN_TEXT);
    js_dormancy_prepare_reopen(g);
    if (g->replica != NULL) {
        h->replica = replica_new(h, g->replica, &stream_handover_ops);
        if (h->replica == NULL)
            return js_fail(&g->failure, JS_ERR_INSUFFICIENT_RESOURCES);
    }
    h->restored = g->restored;
    if (!hosted_stream_prepare(h, g->config, g->created, &g->failure) ||
        (h->control->has_remains && !set_aside_predecessor_files(g)))
        return false;
    for (const struct found_consumer *c = g->consumers; c != NULL; c = c->next)
        hosted_consumer_prepare(h, c->name, &c->config);
    g->step = STREAM_GOAL_GROUP;
    return true;
}

void stream_goal_subscribe(struct js_goal *g)
{
    JS_ASSERT_OWNER(g->shard);
    if (!subscribe(g))
        (void)hosted_stream_close(g->stream, false); /* The storage logs a failure. */
}

static void on_store(void *goal)
{
    stream_goal_reach(goal);
}

static void on_group(struct net_task *task, struct net_loop *)
{
    stream_goal_reach(CONTAINER_OF(task, struct js_goal, resume));
}

struct copy_listing {
    const struct hosted_stream *origin;
    struct byte_buf *names;
};

static void list_consumers_used_by_mirror(void *ctx, const struct stream_config *copy)
{
    const struct copy_listing *l = ctx;
    const struct hosted_stream *h = l->origin;
    sourcing_list_consumers_on_origin(copy, h->account->name, h->shard->node->options.domain,
                                      slice_str(h->name), l->names);
}

static void list_consumers_of_mirrors(void *stream, struct byte_buf *names)
{
    const struct hosted_stream *h = stream;
    catalog_each_stream_with_origins(h->shard->node->meta, h->account->name, list_consumers_used_by_mirror,
                                     &(struct copy_listing){h, names});
}

static bool open_all(struct js_goal *g)
{
    struct hosted_stream *h = g->stream;
    assert(g->step == STREAM_GOAL_OPEN && h->state == HOSTED_STREAM_PREPARED);
    js_preload_offer(g->preload);
    if (!hosted_stream_open(h, g->config, g->created, &g->failure))
        return false;
    if (g->replica != NULL && !replica_open(h))
        return js_fail(&g->failure, JS_ERR_INSUFFICIENT_RESOURCES);
    /* The first Raft snapshot needs the positions of the sources. */
    if (g->restored != NULL && !hosted_source_track(h))
        return js_fail(&g->failure, JS_ERR_INSUFFICIENT_RESOURCES);
    stream_await_source_consumers(h->engine, list_consumers_of_mirrors, h);
    if (g->lacks_consumers)
        stream_note_unopened(h->engine, SLICE_LIT("*"));
    if (!hosted_consumers_open(h, g->consumers, &g->failure))
        return false;
    return g->restored == NULL || stream_await_assignments(h->engine) ||
           js_fail(&g->failure, JS_ERR_INSUFFICIENT_RESOURCES);
}

bool stream_goal_reach(struct js_goal *g)
{
    JS_ASSERT_OWNER(g->shard);
    struct hosted_stream *h = g->stream;
    if (g->shard->stopped) {
        end(g, JS_GOAL_INTERRUPTED);
        return false;
    }
    bool ok = g->step != STREAM_GOAL_SUBSCRIBE || subscribe(g);
    if (ok && g->step == STREAM_GOAL_GROUP) {
        g->step = STREAM_GOAL_STORE;
        g->preload = g->replica != NULL ? js_preload_group(h, g->replica) : NULL;
        g->resume.fn = on_group;
        if (js_preload_await(g->preload, &g->resume))
            return true;
    }
    if (ok && g->step == STREAM_GOAL_STORE) {
        bool refills = g->restored != NULL && g->config->storage != STORE_FILE;
        g->step = STREAM_GOAL_OPEN;
        g->creates_directory = will_create_stream_directory(g);
        if (refills ? js_refill_begin(h, g->config, on_store, g, &g->failure)
                    : hosted_stream_slow_open(h, g->config, g->created, on_store, g))
            return true;
        ok = !refills; /* Any other store that needs no job is opened by the next step. */
    }
    end(g, ok && open_all(g) ? JS_GOAL_OPENED : JS_GOAL_NOT_OPENED);
    return false;
}
