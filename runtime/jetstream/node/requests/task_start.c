/* Sends the tasks of the API to their streams, and replies with their results (requests.h). */
#include "jetstream/node/backup/backup.h"
#include "jetstream/config/metadata.h"
#include "jetstream/config/tier_settings.h"
#include "jetstream/directory/known_consumers.h"
#include "jetstream/directory/known_streams.h"
#include "jetstream/node/control/control.h"
#include "jetstream/node/control/removal.h"
#include "jetstream/node/recovery/recovery.h"
#include "jetstream/node/requests/requests.h"

static bool creates(const struct js_task *t)
{
    return t->kind == JS_STREAM_CREATE || t->kind == JS_CONSUMER_CREATE;
}

uint64_t js_task_count_consumers(const struct js_node *n, const struct js_task *t)
{
    const struct catalog_stream *s =
        n->cluster == NULL ? NULL : catalog_find_stream(n->meta, t->account, t->stream);
    uint64_t count = 0;
    for (size_t i = 0; s != NULL && i < s->consumers.count; i++) {
        const struct catalog_consumer *c = s->consumers.items[i].value;
        count += !c->config.direct;
    }
    return count;
}

size_t js_task_room(void)
{
    return sizeof(struct js_goal);
}

/* Deletes a consumer whose directory is missing, by removing it from the list in known_consumers.h. */
static void forget_consumer_with_missing_dir(struct js_goal *g)
{
    const struct js_node *n = g->account->node;
    const struct asset_name name = {g->account->account->name, g->name, g->consumer};
    const struct catalog_stream *s = catalog_find_stream(n->meta, name.account, name.stream);
    if (s == NULL || !known_consumers_is_dir_missing(&n->root, &name, s->created))
        return;
    enum store_rc rc = known_consumers_remove(&n->root, &name, s->created, true);
    if (rc == STORE_OK)
        g->result = JS_GOAL_ENDED;
    else
        js_fail_text(&g->failure, JS_ERR_CONSUMER_STORE_FAILED, "%s", store_rc_text(rc));
}

static void on_delete_finished(struct js_goal *g)
{
    if (g->result == JS_GOAL_ABSENT && g->consumer.len > 0)
        forget_consumer_with_missing_dir(g);
    if (g->result == JS_GOAL_FAILED && js_retry_delete_if_out_of_fds(g->account, g->ctx, g->rc))
        return;
    const struct js_task_result result = {.failure = g->result == JS_GOAL_ENDED ? NULL : &g->failure,
                                          .elsewhere = g->result == JS_GOAL_INTERRUPTED};
    js_api_done(g->ctx, &result, js_node_wall(g->account->node));
}

/* Starts a delete. It must not fail for lack of memory, because the catalog has dropped the name already, so
 * the goal uses the task's preallocated `room`. */
static void start_delete(struct js_account *a, struct js_task *t)
{
    struct js_goal *g = t->room;
    assert(g != NULL && a->node->clustered == NULL);
    *g = (struct js_goal){.want = JS_WANT_REMOVED,
                          .name = t->stream,
                          .consumer = t->consumer,
                          .advises = true,
                          .why = JS_REMOVAL_DELETED,
                          .finished = on_delete_finished,
                          .ctx = t};
    if (js_goal_post(g, a)) {
        t->room = NULL;
        return;
    }
    const struct js_removal offline = {JS_REMOVAL_DELETED, .name = {t->account, t->stream, SLICE_EMPTY}};
    enum store_rc rc =
        t->kind == JS_STREAM_DELETE && t->stream.len > 0 ? js_remove(a->node, &offline) : STORE_NOT_FOUND;
    struct js_failure why = {0};
    if (js_retry_delete_if_out_of_fds(a, t, rc))
        return;
    if (rc == STORE_NOT_FOUND && t->kind == JS_STREAM_DELETE && !slice_eq_str(t->stream, "*") &&
        js_load_has_failed(a, t->stream))
        rc = STORE_OK; /* Its directory was missing. */
    if (rc == STORE_OK)
        js_load_mark_recovered(a, t->stream);
    else if (rc == STORE_NOT_FOUND)
        js_fail(&why, JS_ERR_STREAM_NOT_FOUND);
    else
        js_fail_text(&why, JS_ERR_STREAM_DELETE, "%s", store_rc_text(rc));
    js_api_done(t, &(struct js_task_result){.failure = rc != STORE_OK ? &why : NULL}, js_node_wall(a->node));
}

static void start_restore(struct js_account *a, struct js_task *t)
{
    SCOPED_OUT subject = js_out();
    if (js_retry_free_name(a, t->stream, SLICE_EMPTY) && js_restore_begin(a, t, NULL, &subject))
        js_api_done(t, &(struct js_task_result){.object = codec_out_slice(&subject)}, js_node_wall(a->node));
    else
        js_task_end(a->node, t, JS_ERR_INSUFFICIENT_RESOURCES);
}

/* Returns true if a new stream would be encrypted with a key that decrypts no stored stream. Only a single
 * server gets here, because a cluster member refuses to start with such a key. */
static bool would_encrypt_with_unknown_key(const struct js_node *n)
{
    const struct js_account *a = n->accounts;
    while (a != NULL && a->unrecovered == NULL)
        a = a->next;
    return a != NULL && owner_encryption_key_is_unknown(&n->root);
}

/* Returns false and sets *why if the new stream would take the name of one that could not be recovered, or
 * would be encrypted with a key that opens none of the stored streams. */
static bool may_create_stream(const struct js_account *a, const struct js_task *t, struct js_failure *why)
{
    char dir[DISK_PATH_MAX];
    const struct store_root *r = &a->node->root;
    bool has_files = t->stream_config.storage == STORE_FILE;
    if (js_load_has_failed(a, t->stream)) {
        /* If the stream's directory has vanished, only a recovery from the tier or a restore may recreate it.
         */
        if (js_metadata_get(&t->stream_config.metadata, TIER_RECOVER_KEY).len == 0 &&
            root_asset_path(r, &(struct asset_name){t->account, t->stream, SLICE_EMPTY}, dir) &&
            root_lacks(r, dir))
            return js_fail_text(why, JS_ERR_STREAM_OFFLINE_REASON, "%s",
                                JS_STREAM_MISSING_TEXT
                                ". Bring that back and restart, or restore or delete the stream");
        if (!has_files)
            return js_fail_text(why, JS_ERR_STREAM_OFFLINE_REASON, "%s",
                                "a file stream of that name could not be recovered");
    }
    return !has_files || !would_encrypt_with_unknown_key(a->node) ||
           js_fail_text(
               why, JS_ERR_STREAM_STORE_FAILED, "%s",
               "jetstream.key opens none of the stored streams: correct the key, or delete those streams");
}

/* Posts the goal of a creation or an update, which takes the waiter. Returns false with the waiter's failure.
 */
static bool post_goal(struct js_account *a, struct js_waiter *w)
{
    const struct js_task *t = w->task;
    if (creates(t) && w->with.restore == NULL && !js_retry_free_name(a, t->stream, t->consumer))
        return js_fail_text(&w->failure,
                            t->consumer.len > 0 ? JS_ERR_CONSUMER_STORE_FAILED : JS_ERR_STREAM_STORE_FAILED,
                            "%s", "the files of its deleted predecessor cannot be removed");
    if (t->kind == JS_STREAM_CREATE && w->with.restore == NULL && !may_create_stream(a, t, &w->failure))
        return false;
    bool lacks_consumers = false;
    if (t->kind == JS_STREAM_CREATE && w->with.restore == NULL &&
        !js_load_for_create(a, t->stream, &w->with.consumers, &lacks_consumers))
        return js_fail(&w->failure, JS_ERR_INSUFFICIENT_RESOURCES);
    struct js_goal *g = js_goal_new(creates(t) ? JS_WANT_RUNNING : JS_WANT_UPDATED, t->stream, t->consumer);
    g->config = &t->stream_config;
    g->consumer_config = &t->consumer_config;
    g->created = t->created;
    g->advises = true;
    g->consumers = w->with.consumers;
    g->lacks_consumers = lacks_consumers;
    g->restored = w->with.restore != NULL ? js_restore_dir(w->with.restore) : NULL;
    g->client = w;
    if (js_goal_post(g, a))
        return true;
    w->failure = g->failure;
    g->client = NULL;
    js_goal_free(g);
    return false;
}

/* Sends the waiter to its stream. Returns false with its failure. */
static bool dispatch(struct js_account *a, struct js_waiter *w)
{
    if (a != NULL && js_task_configures(w->task))
        return post_goal(a, w);
    struct hosted_stream *h = a != NULL ? names_get(&a->streams, w->task->stream) : NULL;
    if (h == NULL)
        return js_fail(&w->failure, JS_ERR_STREAM_NOT_FOUND);
    if (w->task->kind == JS_STREAM_INFO)
        w->consumer_count = js_task_count_consumers(w->node, w->task);
    js_task_post(w, h);
    return true;
}

struct js_waiter *js_task_start(struct js_node *n, struct js_task *t, const struct js_task_extras *with)
{
    JS_ASSERT_API_LOOP(n);
    struct js_waiter *w = js_waiter_new(n, t);
    w->with = *with;
    if (dispatch(js_account_find(n, t->account), w))
        return NULL;
    w->failed = true;
    return w;
}

void js_task_run(struct js_node *n, struct js_task *t)
{
    struct js_account *a = js_account_find(n, t->account);
    struct js_waiter *failed = NULL;
    assert(n->clustered == NULL && t->kind != JS_ACCOUNT_PURGE);
    if (a != NULL && t->kind == JS_STREAM_RESTORE)
        start_restore(a, t);
    else if (a != NULL && (t->kind == JS_STREAM_DELETE || t->kind == JS_CONSUMER_DELETE))
        start_delete(a, t);
    else
        failed = js_task_start(n, t, &(struct js_task_extras){.restore = NULL});
    if (failed != NULL)
        js_waiter_complete(failed);
}

void js_waiter_complete(struct js_waiter *w)
{
    JS_ASSERT_API_LOOP(w->node);
    assert(!w->copied);
    const struct js_task_result result = js_waiter_result(w);
    bool sends_backup =
        w->task->kind == JS_STREAM_SNAPSHOT && w->task->snapshot.deliver_subject.len > 0 && !w->failed;
    if (w->with.restore != NULL)
        js_restore_opened(w->with.restore, &result, w->with.consumers);
    else
        js_api_done(w->task, &result, js_node_wall(w->node));
    if (sends_backup)
        js_call_stream(w->shard, w->stream, js_snapshot_start_sending, (struct js_args){.in_order = false});
    js_waiter_free(w);
}

void js_task_end(const struct js_node *n, struct js_task *t, enum js_error error)
{
    struct js_failure why = {0};
    if (error != JS_OK)
        js_fail(&why, error);
    js_api_done(t, &(struct js_task_result){.failure = error != JS_OK ? &why : NULL}, js_node_wall(n));
}
