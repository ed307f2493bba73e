#include "jetstream/node/backup/backup.h"
#include "jetstream/node/replica/replica.h"

/* A task as it is posted to the stream's loop, and back with its result. */
struct work {
    struct net_task post; /* first */
    struct js_node *node;
    struct js_task *task;
    struct hosted_stream *stream;
    struct js_shard *shard;
    struct js_account *account;
    struct js_failure failure;
    bool failed;
    bool elsewhere; /* the leader replies, or the server that applies the log entry */
    struct codec_out state, mirror, sources, object, cluster;
    uint64_t count;
    struct js_goal goal; /* if `goal.reached` is set */
    struct consumer_waiter counted;
    struct leader_waiter checked;
    bool stale;                 /* no quorum has confirmed that the info is current */
    struct js_restore *restore; /* gets the result instead of the API; or NULL */
    struct found_consumer *consumers;
    struct js_saved_consumer *saved; /* for a backup */
    uint64_t known; /* consumers of the stream on all servers; 0: it is asked how many it has */
    /* It is in hosted_stream.works while it runs, so that it ends with the stream at the latest. */
    struct work *next, **link;
};

/* ---- returning the result ---- */

static void free_work(struct work *w)
{
    free(w->state.ptr);
    free(w->mirror.ptr);
    free(w->sources.ptr);
    free(w->object.ptr);
    free(w->cluster.ptr);
    stored_free_consumers(w->consumers);
    js_saved_free(w->saved);
    free(w);
}

/* A task without a call comes from an assignment, and not from the API. */
static void complete_task(struct js_node *n, struct js_task *t, const struct js_task_result *answer)
{
    if (t->call == NULL)
        js_clustered_done(n, t, answer);
    else if (n->clustered != NULL)
        js_clustered_task_done(n->clustered, t, answer);
    else
        js_api_done(t, answer, js_node_wall(n));
}

static void run_done(struct net_task *t, struct net_loop *l)
{
    (void)l;
    struct work *w = (struct work *)t;
    if (w->cluster.len > 0)
        js_converge_add_info(w->node->clustered, w->task->account, w->task->stream, &w->cluster);
    const struct js_task_result answer = {.failure = w->failed ? &w->failure : NULL,
                                          .state = codec_out_slice(&w->state),
                                          .mirror = codec_out_slice(&w->mirror),
                                          .sources = codec_out_slice(&w->sources),
                                          .object = codec_out_slice(&w->object),
                                          .cluster = codec_out_slice(&w->cluster),
                                          .elsewhere = w->elsewhere,
                                          .stale = w->stale,
                                          .count = w->count};
    enum js_task_kind kind = w->task->kind;
    if (w->goal.reached != NULL)
        js_goal_finish(&w->goal);
    if (kind == JS_STREAM_CREATE && !w->failed)
        js_load_mark_recovered(w->account, w->task->stream);
    if (w->restore != NULL)
        js_restore_opened(w->restore, &answer, w->consumers);
    else
        complete_task(w->node, w->task, &answer);
    if (kind == JS_STREAM_SNAPSHOT && !w->failed)
        js_snapshot_start_sending(w->shard, w->stream);
    free_work(w);
}

/* [stream's loop] */
static void finish(struct work *w)
{
    JS_ASSERT_OWNER(w->shard);
    DLIST_UNLINK(w, next, link);
    if (!codec_out_ok(&w->state) || !codec_out_ok(&w->object) || !codec_out_ok(&w->mirror) ||
        !codec_out_ok(&w->sources) || !codec_out_ok(&w->cluster)) {
        w->state.len = w->object.len = w->mirror.len = w->sources.len = w->cluster.len = 0;
        /* A goal that was reached gets no reply, because an error would take it out of the catalog. */
        w->elsewhere |= w->goal.reached != NULL && !w->failed;
        if (w->restore == NULL)
            w->failed = !js_fail(&w->failure, JS_ERR_INSUFFICIENT_RESOURCES);
    }
    w->post.fn = run_done;
    net_post(w->node->api_loop, &w->post);
}

static void finish_as(struct work *w, bool ok)
{
    w->failed = !ok;
    finish(w);
}

void js_task_abandon(struct hosted_stream *h)
{
    JS_ASSERT_OWNER(h->shard);
    for (struct work *w = h->works, *next; w != NULL; w = next) {
        next = w->next;
        if (!h->shard->stopped) {
            finish_as(w, js_fail(&w->failure, JS_ERR_STREAM_NOT_FOUND));
            continue;
        }
        DLIST_UNLINK(w, next, link); /* the API frees the tasks when it ends */
        free_work(w);
    }
}

static void when_done(void *ctx, const struct js_failure *failure, uint64_t count)
{
    struct work *w = ctx;
    w->count = count;
    if (failure != NULL)
        w->failure = *failure;
    finish_as(w, failure == NULL);
}

/* Info tasks also serve lists and the replies to other requests. */
static bool asks_for_info(const struct work *w)
{
    return slice_starts(w->task->subject, SLICE_LIT("$JS.API.STREAM.INFO.")) ||
           slice_starts(w->task->subject, SLICE_LIT("$JS.API.CONSUMER.INFO."));
}

/* Marks an info that may not be current. With `stale_reads: false` it fails the task and returns false. */
static bool accept_info(struct work *w, bool current)
{
    if (!current && atomic_load(&w->node->no_stale_reads)) {
        finish_as(w, js_fail(&w->failure, JS_ERR_CLUSTER_NOT_AVAIL));
        return false;
    }
    w->stale |= !current;
    return true;
}

/* ---- streams ---- */

static int64_t now_of(const struct work *w)
{
    return js_shard_now(w->stream->shard);
}

static void write_state(struct work *w, const struct stream_info_options *o)
{
    struct codec_json_writer json = codec_json_writer_on(&w->state);
    stream_state_write(w->stream->engine, &json, o);
    hosted_source_write(w->stream, &w->mirror, &w->sources);
    json = codec_json_writer_on(&w->cluster);
    if (replica_group(w->stream) != NULL)
        replica_put(w->stream, &json);
}

/* Completes the task after the mirror or sources have settled. */
static void stream_made(void *ctx)
{
    struct work *w = ctx;
    const struct stream_info_options plain = {0};
    write_state(w, &plain);
    finish_as(w, true);
}

static void stream_listed(void *ctx, const struct js_failure *failure, const struct stream_lists *lists)
{
    struct work *w = ctx;
    if (failure == NULL)
        write_state(w, &(struct stream_info_options){.lists = lists, .consumers = w->known});
    when_done(w, failure, failure == NULL ? lists->matches : 0);
}

static void list_stream(struct work *w)
{
    const struct js_info_request *r = &w->task->info;
    const struct stream_list_options o = {r->deleted, r->subjects, r->offset, r->limit};
    stream_list(w->stream->engine, &o, stream_listed, w, now_of(w));
}

static void snapshot_stream(struct work *w)
{
    const struct stream_info_options plain = {0};
    bool ok = js_snapshot_begin(w->stream, w->task, w->saved, &w->failure);
    w->saved = NULL;
    if (ok)
        write_state(w, &plain);
    finish_as(w, ok);
}

static void purged(void *ctx, const struct js_failure *failure, uint64_t count)
{
    struct work *w = ctx;
    hosted_source_save(w->stream, true);
    when_done(w, failure, count);
}

/* Ends a task that was proposed. The server that leads when the entry is applied replies. */
static void finish_in_log(struct work *w, bool proposed)
{
    w->elsewhere = proposed;
    finish_as(w, proposed || js_fail(&w->failure, JS_ERR_CLUSTER_NOT_AVAIL));
}

static void get_message(struct work *w);
static void carry_out(struct work *w);

/* Repeats a request after the store has read from the disk or the tier. */
static void try_again(void *ctx, const struct js_failure *failure, uint64_t count)
{
    struct work *w = ctx;
    if (failure == NULL)
        (w->task->kind == JS_MSG_GET ? get_message : carry_out)(w);
    else
        when_done(w, failure, count);
}

static void purge_stream(struct work *w)
{
    struct js_purge_request *r = &w->task->purge;
    if (!stream_prepare_purge(w->stream->engine, r->filter, &r->seq, &r->keep, try_again, w))
        return;
    if (w->stream->replica != NULL) {
        finish_in_log(w, replica_purge(w->stream, w->task));
        return;
    }
    const struct stream_purge_request purge = {.filter = r->filter, .seq = r->seq, .keep = r->keep};
    stream_purge(w->stream->engine, &purge, purged, w, now_of(w));
}

/* ---- messages ---- */

static void get_message(struct work *w)
{
    const struct js_get_request *r = &w->task->get;
    const struct stream_get_request get = {r->seq, r->last_by_subj, r->next_by_subj, r->start_time};
    struct codec_json_writer json = codec_json_writer_on(&w->object);
    struct store_msg m;
    bool safe;
    enum store_rc rc = stream_get(w->stream->engine, &get, &m, &safe);
    if (rc == STORE_AGAIN) {
        stream_when_ready(w->stream->engine, try_again, w);
        return;
    }
    if (rc == STORE_OK)
        js_message_write(&json, &m, r->no_hdr);
    else if (rc != STORE_NOT_FOUND && rc != STORE_EOF)
        w->failed = !js_fail_text(&w->failure, JS_ERR_STREAM_GENERAL, "%s", store_rc_text(rc));
    if (safe || w->failed)
        finish(w);
    else
        stream_when_durable(w->stream->engine, when_done, w, 0);
}

static void get_if_current(void *ctx, bool current)
{
    struct work *w = ctx;
    if (current)
        get_message(w);
    else
        finish_as(w, js_fail(&w->failure, JS_ERR_CLUSTER_NOT_AVAIL));
}

static void delete_message(struct work *w)
{
    if (!stream_prepare_remove(w->stream->engine, w->task->remove.seq, try_again, w))
        return;
    if (w->stream->replica != NULL) {
        finish_in_log(w, replica_remove(w->stream, w->task));
        return;
    }
    stream_remove(w->stream->engine, w->task->remove.seq, w->task->remove.erase, when_done, w, now_of(w));
}

/* ---- who leads ---- */

static void step_down(struct work *w, struct raft_group *g)
{
    /* The only replica would be elected again at once. */
    finish_as(w, g == NULL || js_group_step_down_as(w->node->cluster, g, &w->task->step_down, &w->failure));
}

/* ---- consumers ---- */

static void on_consumer_counted(struct consumer_waiter *waiter, struct hosted_consumer *c)
{
    struct work *w = CONTAINER_OF(waiter, struct work, counted);
    if (c != NULL && asks_for_info(w) && !accept_info(w, replica_has_leader(w->stream->replica)))
        return;
    if (c != NULL)
        (void)hosted_consumer_describe(c, !asks_for_info(w), &w->object); /* finish checks the buffer. */
    w->elsewhere = waiter->moved; /* as if it had asked a moment later: "not found" would be a lie */
    finish_as(w, c != NULL || js_fail(&w->failure, JS_ERR_CONSUMER_NOT_FOUND));
}

/* A mirror or source creates its durable consumer again whenever it has lost track of it. It then expects
 * delivery to restart after the ack floor, with consumer sequence 1. */
static bool restarts_sourcing(const struct js_task *t, const struct consumer_config *c)
{
    return c->sourcing && !c->direct && !t->unanswered &&
           (slice_starts(t->subject, SLICE_LIT("$JS.API.CONSUMER.CREATE.")) ||
            slice_starts(t->subject, SLICE_LIT("$JS.API.CONSUMER.DURABLE.CREATE.")));
}

/* Replies with the consumer's info after it has counted what is pending. It may be deleted meanwhile. */
static void answer_consumer_info(struct work *w, struct hosted_consumer *c)
{
    if (restarts_sourcing(w->task, consumer_config(c->engine))) {
        uint64_t first;
        int64_t now = now_of(w);
        stream_report_removals(w->stream->engine, now);
        if (!consumer_reset(c->engine, 0, now, &first, &w->failure)) {
            finish_as(w, false);
            return;
        }
    }
    w->counted.fn = on_consumer_counted;
    hosted_consumer_when_counted(c, &w->counted);
}

/* Serves an info, an unpin or a step-down. */
static void ask_consumer(struct work *w)
{
    struct hosted_consumer *c = hosted_consumer_find(w->stream, w->task->consumer);
    if (c == NULL) {
        w->elsewhere = consumer_replica_find(w->stream, w->task->consumer) != NULL;
        finish_as(w, w->elsewhere || js_fail(&w->failure, JS_ERR_CONSUMER_NOT_FOUND));
    } else if (w->task->kind == JS_STEP_DOWN) {
        step_down(w, c->replica != NULL ? c->replica->member.group : NULL);
    } else if (w->task->kind == JS_CONSUMER_UNPIN) {
        consumer_unpin(c->engine, now_of(w));
        finish(w);
    } else {
        answer_consumer_info(w, c);
    }
}

/* ---- tasks that are goals ---- */

/* [stream's loop] Adds what the reply needs. */
static void goal_reached(struct js_goal *g, enum js_goal_result result)
{
    struct work *w = CONTAINER_OF(g, struct work, goal);
    enum js_task_kind kind = w->task->kind;
    w->stream = g->stream;
    w->shard = g->shard;
    w->failure = g->failure;
    w->elsewhere = result == JS_GOAL_INTERRUPTED;
    if (result != JS_GOAL_OPENED && result != JS_GOAL_UPDATED) {
        finish_as(w, result == JS_GOAL_ENDED);
        return;
    }
    DLIST_PUSH(&w->stream->works, w, next, link);
    if (g->consumer.len == 0)
        hosted_source_when_settled(w->stream, stream_made, w);
    else if (result == JS_GOAL_OPENED || kind == JS_CONSUMER_UPDATE)
        ask_consumer(w);
    else
        finish(w); /* It is a pause, or the cluster has learned of a consumer that a backup brought. */
}

/* Fills in the goal, if the task creates, updates or deletes something. Returns whether it does. */
static bool make_goal(struct work *w)
{
    const struct js_task *t = w->task;
    bool creates = t->kind == JS_STREAM_CREATE || t->kind == JS_CONSUMER_CREATE;
    bool updates =
        t->kind == JS_STREAM_UPDATE || t->kind == JS_CONSUMER_UPDATE || t->kind == JS_CONSUMER_PAUSE;
    if (!creates && !updates && t->kind != JS_STREAM_DELETE && t->kind != JS_CONSUMER_DELETE)
        return false;
    w->goal = (struct js_goal){.want = creates   ? JS_WANT_RUNNING
                                       : updates ? JS_WANT_UPDATED
                                                 : JS_WANT_REMOVED,
                               .name = t->stream,
                               .consumer = t->consumer,
                               .config = &t->stream_config,
                               .consumer_config = &t->consumer_config,
                               .created = t->created,
                               .group = t->group,
                               .advises = !t->quiet,
                               .why = t->moves ? JS_REMOVAL_REQUESTED : JS_REMOVAL_DELETED,
                               .consumers = w->consumers,
                               .restored = w->restore != NULL ? js_restore_dir(w->restore) : NULL,
                               .reached = goal_reached};
    return true;
}

/* ---- info requests ---- */

static void answer_info(struct work *w)
{
    if (w->task->kind == JS_STREAM_INFO)
        list_stream(w);
    else
        ask_consumer(w);
}

static void on_leader_checked(struct leader_waiter *waiter, enum leader_verdict verdict)
{
    struct work *w = CONTAINER_OF(waiter, struct work, checked);
    bool moved =
        w->task->kind == JS_CONSUMER_INFO && hosted_consumer_find(w->stream, w->task->consumer) == NULL;
    if (verdict == LEADER_CLOSED && w->shard->stopped)
        return;                     /* js_task_abandon ends it */
    if (verdict == LEADER_CLOSED) { /* the task starts again, and finds what has become of its target */
        DLIST_UNLINK(w, next, link);
        net_post(w->shard->loop, &w->post);
    } else if (moved || accept_info(w, verdict == LEADER_CONFIRMED)) {
        answer_info(w);
    }
}

/* A leader may have been replaced without knowing it. A consumer without replicas of its own depends only on
 * its stream; on a follower of that, hosted_consumer_when_counted waits for the stream's leader. */
static void check_leader_for_info(struct work *w)
{
    struct hosted_stream *h = w->stream;
    bool of_stream = w->task->kind == JS_STREAM_INFO, asks = asks_for_info(w);
    const struct hosted_consumer *c = of_stream ? NULL : hosted_consumer_find(h, w->task->consumer);
    w->checked.fn = on_leader_checked;
    if (asks && c != NULL && c->replica != NULL)
        leader_check_wait(&c->replica->member, &w->checked);
    else if (asks && (of_stream || (c != NULL && replica_leads(h->replica))))
        replica_check_lead(h, &w->checked);
    else
        answer_info(w);
}

/* ---- posting a task ---- */

static void carry_out(struct work *w)
{
    switch (w->task->kind) {
    case JS_STREAM_INFO:
    case JS_CONSUMER_INFO:
        check_leader_for_info(w);
        return;
    case JS_STREAM_PURGE:
        purge_stream(w);
        return;
    case JS_STREAM_SNAPSHOT:
        snapshot_stream(w);
        return;
    case JS_STEP_DOWN:
        if (w->task->consumer.len > 0)
            ask_consumer(w);
        else
            step_down(w, replica_group(w->stream));
        return;
    case JS_MSG_GET:
        replica_confirm(w->stream, get_if_current, w);
        return;
    case JS_MSG_DELETE:
        delete_message(w);
        return;
    case JS_CONSUMER_UNPIN:
        ask_consumer(w);
        return;
    case JS_STREAM_CREATE:
    case JS_STREAM_UPDATE:
    case JS_STREAM_DELETE:
    case JS_CONSUMER_CREATE:
    case JS_STREAM_RESTORE:
    case JS_CONSUMER_UPDATE:
    case JS_CONSUMER_DELETE:
    case JS_CONSUMER_PAUSE:
    case JS_ACCOUNT_PURGE:
    case JS_REPLACE_PEER:
    case JS_CANCEL_MOVE:
    case JS_MOVE:
    case JS_SERVER_REMOVE:
        break;
    }
    finish_as(w, js_fail_text(&w->failure, JS_ERR_STREAM_GENERAL, "task %d is not one for a stream's loop",
                              (int)w->task->kind));
}

static bool only_reads(const struct work *w)
{
    enum js_task_kind kind = w->task->kind;
    return kind == JS_STREAM_INFO || kind == JS_CONSUMER_INFO || kind == JS_MSG_GET;
}

/* [stream's loop] */
static void run_work(struct net_task *t, struct net_loop *l)
{
    struct work *w = (struct work *)t;
    struct hosted_stream *h = w->stream;
    (void)l;
    if (w->shard->stopped) {
        w->elsewhere = true; /* This server sends no reply. Another one may. */
        finish_as(w, js_fail(&w->failure, JS_ERR_STREAM_NOT_FOUND));
    } else if (hosted_stream_defer(h, t) || (!only_reads(w) && hosted_stream_throttle(h, t))) {
        /* The task runs again later. */
    } else if (h->engine == NULL) {
        finish_as(w, js_fail(&w->failure, JS_ERR_STREAM_NOT_FOUND));
    } else {
        DLIST_PUSH(&w->stream->works, w, next, link);
        carry_out(w);
        if (hosted_stream_is_open(h))
            hosted_stream_wake(h);
    }
}

bool js_task_look_ahead(struct net_task *t)
{
    return t->fn == run_work && only_reads((struct work *)t);
}

/* Returns the stream's consumers in the whole cluster, or 0 on a standalone server. */
static uint64_t count_consumers(const struct js_node *n, const struct js_task *t)
{
    const struct meta_stream *s = n->cluster == NULL ? NULL : js_node_listed(n, t->account, t->stream);
    uint64_t count = 0;
    for (size_t i = 0; s != NULL && i < s->consumers.count; i++) {
        const struct meta_consumer *c = s->consumers.items[i].value;
        count += !c->config.direct;
    }
    return count;
}

size_t js_task_room(void)
{
    return sizeof(struct work);
}

/* Posts the task to its stream, which takes ownership of the attachments. Returns STREAM_NOT_FOUND only if
 * this server does not host the stream, and INSUFFICIENT_RESOURCES on allocation failure. */
static enum js_error start(struct js_node *n, struct js_account *a, struct js_task *t,
                           const struct js_task_extras *with)
{
    struct hosted_stream *h = a != NULL ? names_get(&a->streams, t->stream) : NULL;
    if (h == NULL && t->kind != JS_STREAM_CREATE)
        return JS_ERR_STREAM_NOT_FOUND;
    struct work *w = a == NULL ? NULL : t->room != NULL ? t->room : malloc(sizeof *w);
    if (w == NULL)
        return JS_ERR_INSUFFICIENT_RESOURCES;
    t->room = NULL;
    *w = (struct work){.post = {.fn = run_work},
                       .node = n,
                       .task = t,
                       .account = a,
                       .state = js_out(),
                       .mirror = js_out(),
                       .sources = js_out(),
                       .object = js_out(),
                       .cluster = js_out(),
                       .restore = with->restore,
                       .consumers = with->consumers,
                       .saved = with->saved,
                       .known = count_consumers(n, t)};
    if (make_goal(w)) {
        if (js_goal_post(&w->goal, a))
            return JS_OK;
        free(w);
        return JS_ERR_INSUFFICIENT_RESOURCES;
    }
    assert(h != NULL);
    w->stream = h;
    w->shard = h->shard;
    net_post(w->shard->loop, &w->post);
    return JS_OK;
}

void js_task_start(struct js_node *n, struct js_task *t, const struct js_task_extras *with)
{
    JS_ASSERT_API_LOOP(n);
    struct js_account *a = js_account_find(n, t->account);
    struct js_failure f = {0};
    const struct js_task_result refused = {.failure = &f};
    if (t->kind == JS_ACCOUNT_PURGE) {
        js_account_purge(n, t);
        return;
    }
    if (t->kind == JS_STREAM_RESTORE && a != NULL) {
        js_restore_begin(n, a, t);
        return;
    }
    enum js_error error = start(n, a, t, with);
    if (error == JS_OK)
        return;
    stored_free_consumers(with->consumers);
    js_saved_free(with->saved);
    const struct js_removal offline = {JS_REMOVAL_DELETED, .name = {t->account, t->stream, SLICE_EMPTY}};
    if (error == JS_ERR_STREAM_NOT_FOUND && t->kind == JS_STREAM_DELETE && a != NULL && t->stream.len > 0 &&
        !n->options.clustering.on && js_remove(n, &offline) == STORE_OK) {
        complete_task(n, t, &(struct js_task_result){0}); /* The stream was offline. */
        return;
    }
    js_fail(&f, error);
    if (with->restore != NULL)
        js_restore_opened(with->restore, &refused, NULL);
    else
        complete_task(n, t, &refused);
}

void js_task_run(void *node, struct js_task *t)
{
    js_task_start(node, t, &(struct js_task_extras){.restore = NULL});
}

void js_task_end(const struct js_node *n, struct js_task *t, enum js_error error)
{
    struct js_failure why = {0};
    if (error != JS_OK)
        js_fail(&why, error);
    js_api_done(t, &(struct js_task_result){.failure = error != JS_OK ? &why : NULL}, js_node_wall(n));
}
