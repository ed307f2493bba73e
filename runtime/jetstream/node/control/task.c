#include "jetstream/node/backup/backup.h"
#include "jetstream/node/consumers/consumer_replica.h"
#include "jetstream/node/control/control.h"
#include "jetstream/node/hosted/hosted.h"
#include "jetstream/node/hosted/plain_data.h"
#include "jetstream/node/replica/erasure.h"
#include "store/tail.h"

bool js_task_configures(const struct js_task *t)
{
    return t->kind == JS_STREAM_CREATE || t->kind == JS_CONSUMER_CREATE || t->kind == JS_STREAM_UPDATE ||
           t->kind == JS_CONSUMER_UPDATE || t->kind == JS_CONSUMER_PAUSE;
}

/* ---- returning the result ---- */

/* [stream's loop] Ends a running task, and returns its waiter to the API loop. */
static void finish(struct js_waiter *w)
{
    JS_ASSERT_OWNER(w->shard);
    DLIST_UNLINK(w, next, link);
    if (!codec_out_ok(&w->state) || !codec_out_ok(&w->object) || !codec_out_ok(&w->mirror) ||
        !codec_out_ok(&w->sources) || !codec_out_ok(&w->cluster)) {
        w->state.len = w->object.len = w->mirror.len = w->sources.len = w->cluster.len = 0;
        /* A successful create or update gets no reply at all, because an error reply would remove the asset
         * from the catalog. */
        w->elsewhere |= js_task_configures(w->task) && !w->failed;
        if (w->with.restore == NULL)
            w->failed = !js_fail(&w->failure, JS_ERR_INSUFFICIENT_RESOURCES);
    }
    js_waiter_return(w);
}

static void finish_as(struct js_waiter *w, bool ok)
{
    w->failed = !ok;
    finish(w);
}

void js_task_abandon(struct hosted_stream *h)
{
    JS_ASSERT_OWNER(h->shard);
    erasure_free_stream_state(h);
    for (struct js_waiter *w = h->control->running, *next; w != NULL; w = next) {
        next = w->next;
        if (!h->shard->stopped) {
            finish_as(w, js_fail(&w->failure, JS_ERR_STREAM_NOT_FOUND));
            continue;
        }
        DLIST_UNLINK(w, next, link); /* the API frees the tasks when it ends */
        js_waiter_free(w);
    }
}

static void when_done(void *ctx, const struct js_failure *failure, uint64_t count)
{
    struct js_waiter *w = ctx;
    w->count = count;
    if (failure != NULL)
        w->failure = *failure;
    finish_as(w, failure == NULL);
}

/* Returns whether the client sent an info request. Info tasks also serve lists and the replies to other
 * requests. */
static bool is_info_request(const struct js_waiter *w)
{
    return slice_starts(w->task->subject, SLICE_LIT("$JS.API.STREAM.INFO.")) ||
           slice_starts(w->task->subject, SLICE_LIT("$JS.API.CONSUMER.INFO."));
}

/* Flags the result as stale unless it is `current`, and returns true. With `stale_reads: false` it instead
 * fails a task whose result is not current, and returns false. */
static bool accept_info(struct js_waiter *w, bool current)
{
    if (!current && atomic_load(&w->node->stale_reads) == JS_STALE_NONE) {
        finish_as(w, js_fail(&w->failure, JS_ERR_CLUSTER_NOT_AVAIL));
        return false;
    }
    w->stale |= !current;
    return true;
}

/* ---- streams ---- */

static int64_t now_of(const struct js_waiter *w)
{
    return js_shard_now(w->stream->shard);
}

static void write_state(struct js_waiter *w, const struct stream_info_options *o)
{
    struct codec_json_writer json = codec_json_writer_on(&w->state);
    stream_state_write(w->stream->engine, &json, o);
    hosted_source_write(w->stream, &w->mirror, &w->sources);
    json = codec_json_writer_on(&w->cluster);
    if (replica_group(w->stream) != NULL)
        replica_put(w->stream, &json);
}

static void stream_listed(void *ctx, const struct js_failure *failure, const struct stream_lists *lists)
{
    struct js_waiter *w = ctx;
    if (failure == NULL)
        write_state(w, &(struct stream_info_options){.lists = lists, .consumers = w->consumer_count});
    when_done(w, failure, failure == NULL ? lists->matches : 0);
}

static void list_stream(struct js_waiter *w)
{
    const struct js_info_request *r = &w->task->info;
    const struct stream_list_options o = {r->deleted, r->subjects, r->offset, r->limit};
    stream_list(w->stream->engine, &o, stream_listed, w, now_of(w));
}

static void snapshot_stream(struct js_waiter *w)
{
    const struct stream_info_options plain = {.runs = w->task->snapshot.runs};
    bool ok = js_snapshot_begin(w->stream, w->task, w->with.saved, &w->failure);
    w->with.saved = NULL;
    if (ok)
        write_state(w, &plain);
    finish_as(w, ok);
}

/* Ends a task that was proposed. The server that leads when the entry is applied replies. */
static void finish_in_log(struct js_waiter *w, bool proposed)
{
    w->elsewhere = proposed;
    finish_as(w, proposed);
}

static void get_message(struct js_waiter *w);
static void dispatch_task(struct js_waiter *w);

/* Repeats a request after the store has read from the disk or the tier. */
static void retry_after_read(void *ctx, const struct js_failure *failure, uint64_t count)
{
    struct js_waiter *w = ctx;
    if (failure == NULL)
        (w->task->kind == JS_MSG_GET ? get_message : dispatch_task)(w);
    else
        when_done(w, failure, count);
}

static void purge_stream(struct js_waiter *w)
{
    struct js_purge_request *r = &w->task->purge;
    if (!stream_prepare_purge(w->stream->engine, r->filter, &r->seq, &r->keep, retry_after_read, w))
        return;
    if (w->stream->replica != NULL) {
        finish_in_log(w, replica_purge(w->stream, w->task, &w->failure));
        return;
    }
    const struct stream_purge_request purge = {.filter = r->filter, .seq = r->seq, .keep = r->keep};
    stream_purge(w->stream->engine, &purge, when_done, w, now_of(w));
}

/* ---- messages ---- */

static void get_message(struct js_waiter *w)
{
    const struct js_get_request *r = &w->task->get;
    const struct stream_get_request get = {r->seq, r->last_by_subj, r->next_by_subj, r->start_time};
    struct codec_json_writer json = codec_json_writer_on(&w->object);
    struct store_msg m;
    bool safe;
    enum get_freshness freshness = hosted_source_freshness(w->stream);
    if (!accept_info(w, freshness != GET_REFUSED))
        return;
    w->stale |= freshness == GET_STALE;
    enum store_rc rc = stream_get(w->stream->engine, &get, &m, &safe);
    if (rc == STORE_AGAIN) {
        stream_when_ready(w->stream->engine, retry_after_read, w);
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
    struct js_waiter *w = ctx;
    if (current)
        get_message(w);
    else
        finish_as(w, js_fail(&w->failure, JS_ERR_CLUSTER_NOT_AVAIL));
}

static void report_absence(void *ctx, const struct js_failure *failure, uint64_t count)
{
    const struct js_failure absence = ((struct js_waiter *)ctx)->failure;
    when_done(ctx, failure != NULL ? failure : &absence, count);
}

/* Completes a message delete. An error such as "not found" is sent only after the store's writes are durable,
 * because a failed write or a crash could bring the message back. */
static void when_deleted(void *ctx, const struct js_failure *failure, uint64_t count)
{
    struct js_waiter *w = ctx;
    if (failure == NULL && w->task->remove.erase) {
        DLIST_UNLINK(w, next, link);
        erasure_hold_reply(w->stream, w);
        return;
    }
    if (failure == NULL || failure->error == JS_ERR_STREAM_STORE_FAILED) {
        when_done(w, failure, count);
        return;
    }
    w->failure = *failure;
    stream_when_durable(w->stream->engine, report_absence, w, count);
}

static void delete_message(struct js_waiter *w)
{
    if (w->task->remove.erase)
        js_plain_note_erase(w->stream);
    if (!stream_prepare_remove(w->stream->engine, w->task->remove.seq, retry_after_read, w))
        return;
    if (w->stream->replica != NULL) {
        finish_in_log(w, replica_remove(w->stream, w->task, &w->failure));
        return;
    }
    stream_remove(w->stream->engine, w->task->remove.seq, w->task->remove.erase, when_deleted, w, now_of(w));
}

/* ---- step-down ---- */

static bool hand_over(struct group_member *m, raft_id preferred)
{
    bool is_unfit = preferred != 0 && group_member_is_catching_up(m, preferred);
    m->handover.out.by_operator = js_group_state(m->group).role == RAFT_LEADER;
    return handover_begin(&m->handover, is_unfit ? 0 : preferred);
}

static void step_down(struct js_waiter *w)
{
    struct group_member *m = group_member_find(w->stream, w->task->consumer);
    raft_id next;
    /* The only member of a group stays its leader, as in a scale-up before the others have joined. No other
     * member could be elected, and electing it again would take an election timeout. */
    finish_as(w, m == NULL || m->group == NULL ||
                     (js_group_choose_successor(w->node->cluster, m->group, &w->task->step_down, &next,
                                                &w->failure) &&
                      (js_group_state(m->group).peers.count <= 1 || hand_over(m, next))));
}

/* ---- consumers ---- */

static void on_consumer_counted(struct consumer_waiter *waiter, struct hosted_consumer *c)
{
    struct js_waiter *w = CONTAINER_OF(waiter, struct js_waiter, counted);
    if (waiter->moved &&
        !w->shard->stopped) { /* The task starts again, and finds the consumer's next engine. */
        DLIST_UNLINK(w, next, link);
        js_task_post(w, w->stream);
        return;
    }
    if (c != NULL && is_info_request(w) && !accept_info(w, replica_has_leader(w->stream->replica)))
        return;
    if (c != NULL)
        (void)hosted_consumer_describe(c, !is_info_request(w), &w->object); /* finish checks the buffer. */
    /* If the consumer has moved, this server sends no reply, as if the request had come a moment later. "Not
     * found" would be wrong. */
    w->elsewhere = waiter->moved;
    finish_as(w, c != NULL || js_fail(&w->failure, JS_ERR_CONSUMER_NOT_FOUND));
}

/* Returns whether the task repeats the creation of a mirror's or source's durable consumer. A mirror or
 * source does that whenever it has lost track of the consumer. It then expects delivery to restart after the
 * ack floor, with consumer sequence 1. */
static bool restarts_sourcing(const struct js_task *t, const struct consumer_config *c)
{
    return c->sourcing && !c->direct &&
           (slice_starts(t->subject, SLICE_LIT("$JS.API.CONSUMER.CREATE.")) ||
            slice_starts(t->subject, SLICE_LIT("$JS.API.CONSUMER.DURABLE.CREATE.")));
}

/* Replies with the consumer's info after the consumer has counted its pending messages. The consumer may be
 * deleted meanwhile. */
static void answer_consumer_info(struct js_waiter *w, struct hosted_consumer *c)
{
    if (restarts_sourcing(w->task, consumer_config(c->engine))) {
        int64_t now = now_of(w);
        stream_report_removals(w->stream->engine, now);
        if (!consumer_reset_for_source_reconnect(c->engine, now, &w->failure)) {
            finish_as(w, false);
            return;
        }
    }
    w->counted.fn = on_consumer_counted;
    hosted_consumer_when_counted(c, &w->counted);
}

/* Serves an info, a refusal, an unpin or a step-down. */
static void run_consumer_task(struct js_waiter *w)
{
    struct hosted_consumer *c = hosted_consumer_find(w->stream, w->task->consumer);
    struct consumer_replica *r = consumer_replica_find(w->stream, w->task->consumer);
    if (r != NULL && r->suspended != NULL) {
        DLIST_UNLINK(w, next, link);
        js_task_await_consumer(w, r);
    } else if (c == NULL && hosted_consumer_failed_to_open(w->stream, w->task->consumer)) {
        finish_as(w,
                  js_fail_text(&w->failure, JS_ERR_CONSUMER_OFFLINE_REASON, "%s", CONSUMER_UNREADABLE_TEXT));
    } else if (c == NULL) {
        if (r != NULL && w->copied)
            (void)group_member_passes_client(&r->member, w);
        w->elsewhere = r != NULL || w->with.lingers;
        finish_as(w, w->elsewhere || js_fail(&w->failure, JS_ERR_CONSUMER_NOT_FOUND));
    } else if (w->task->kind == JS_CONSUMER_REFUSE) {
        w->failure = *w->task->refusal;
        finish_as(w, false);
    } else if (w->task->kind == JS_STEP_DOWN) {
        step_down(w);
    } else if (w->task->kind == JS_CONSUMER_UNPIN) {
        consumer_unpin(c->engine, now_of(w));
        finish(w);
    } else {
        answer_consumer_info(w, c);
    }
}

/* ---- the reply to a creation or an update ---- */

static void describe(struct js_waiter *w)
{
    if (w->task->consumer.len == 0)
        write_state(w, &(struct stream_info_options){.consumers = w->consumer_count});
    if (w->task->consumer.len == 0 || w->task->kind == JS_CONSUMER_PAUSE)
        finish(w);
    else
        run_consumer_task(w);
}

void js_task_describe(struct js_waiter *w, struct hosted_stream *h)
{
    w->stream = h;
    w->shard = h->shard;
    DLIST_PUSH(&h->control->running, w, next, link);
    describe(w);
}

/* ---- info requests ---- */

static void answer_info(struct js_waiter *w)
{
    if (w->task->kind == JS_STREAM_INFO)
        list_stream(w);
    else
        run_consumer_task(w);
}

static void on_leader_checked(struct leader_waiter *waiter, enum leader_verdict verdict)
{
    struct js_waiter *w = CONTAINER_OF(waiter, struct js_waiter, checked);
    bool moved =
        w->task->kind == JS_CONSUMER_INFO && hosted_consumer_find(w->stream, w->task->consumer) == NULL;
    if (verdict == LEADER_CLOSED && w->shard->stopped)
        return;                     /* js_task_abandon ends the task. */
    if (verdict == LEADER_CLOSED) { /* the task starts again, and finds what has become of its target */
        DLIST_UNLINK(w, next, link);
        net_post(w->shard->loop, &w->post);
    } else if (moved || accept_info(w, verdict == LEADER_CONFIRMED)) {
        answer_info(w);
    }
}

/* Confirms the leadership before it replies to an info request, because a leader may have been replaced
 * without knowing it. A consumer without replicas of its own depends only on its stream; on a follower of the
 * stream, hosted_consumer_when_counted waits for the stream's leader. */
static void check_leader_for_info(struct js_waiter *w)
{
    struct hosted_stream *h = w->stream;
    bool of_stream = w->task->kind == JS_STREAM_INFO, asks = is_info_request(w);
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

/* Returns false and sets the failure for an info, backup or get request after a failed write, because the
 * store can then look empty or hold a part of a batch. */
static bool check_store(struct js_waiter *w)
{
    enum js_task_kind kind = w->task->kind;
    enum store_rc rc = stream_read_error(w->stream->engine);
    const struct hosted_consumer *c = kind == JS_CONSUMER_INFO && rc != STORE_OK
                                          ? hosted_consumer_find(w->stream, w->task->consumer)
                                          : NULL;
    /* After a read error, an info request for a consumer of an R1 stream always fails. In a replicated stream
     * it fails only if the consumer's num_pending is unknown. */
    const bool counts =
        kind == JS_CONSUMER_INFO && (stream_config(w->stream->engine)->num_replicas <= 1 ||
                                     (c != NULL && consumer_num_pending_is_unknown(c->engine)));
    return rc == STORE_OK ||
           (kind != JS_STREAM_INFO && !counts && kind != JS_STREAM_SNAPSHOT && kind != JS_MSG_GET) ||
           js_fail_text(&w->failure, JS_ERR_STREAM_GENERAL, "%s", store_rc_text(rc));
}

static void dispatch_task(struct js_waiter *w)
{
    if (!check_store(w)) {
        finish_as(w, false);
        return;
    }
    switch (w->task->kind) {
    case JS_STREAM_INFO:
        if (stream_await_exact_counts(w->stream->engine, retry_after_read, w))
            check_leader_for_info(w);
        return;
    case JS_CONSUMER_INFO:
        check_leader_for_info(w);
        return;
    case JS_STREAM_PURGE:
        purge_stream(w);
        return;
    case JS_STREAM_SNAPSHOT:
        js_plain_note_backup(w->stream);
        snapshot_stream(w);
        return;
    case JS_STEP_DOWN:
        if (w->task->consumer.len > 0)
            run_consumer_task(w);
        else
            step_down(w);
        return;
    case JS_MSG_GET:
        replica_confirm(w->stream, get_if_current, w);
        return;
    case JS_MSG_DELETE:
        delete_message(w);
        return;
    case JS_CONSUMER_UNPIN:
    case JS_CONSUMER_REFUSE:
        run_consumer_task(w);
        return;
    case JS_STREAM_CREATE:
    case JS_STREAM_UPDATE:
    case JS_CONSUMER_CREATE:
    case JS_CONSUMER_UPDATE:
    case JS_CONSUMER_PAUSE:
        describe(w); /* Its goal is reached. */
        return;
    case JS_STREAM_DELETE:
    case JS_STREAM_RESTORE:
    case JS_CONSUMER_DELETE:
    case JS_ACCOUNT_PURGE:
    case JS_REPLACE_PEER:
    case JS_CANCEL_MOVE:
    case JS_BEGIN_AGAIN:
    case JS_MOVE:
    case JS_SERVER_REMOVE:
        break;
    }
    finish_as(w, js_fail_text(&w->failure, JS_ERR_STREAM_GENERAL, "task %d is not one for a stream's loop",
                              (int)w->task->kind));
}

static bool only_reads(const struct js_waiter *w)
{
    enum js_task_kind kind = w->task->kind;
    return kind == JS_STREAM_INFO || kind == JS_CONSUMER_INFO || kind == JS_MSG_GET ||
           js_task_configures(w->task);
}

/* Returns whether the task is a whole request that only the leader of its stream or consumer serves. */
static bool is_for_leader(const struct js_waiter *w)
{
    enum js_task_kind kind = w->task->kind;
    if (w->copied || w->task->call == NULL || js_task_configures(w->task))
        return false;
    return (kind != JS_STREAM_INFO && kind != JS_CONSUMER_INFO) || is_info_request(w) ||
           slice_starts(w->task->subject, SLICE_LIT("$JSC."));
}

/* [stream's loop] Starts a task, or queues it if the stream's task queue is paused. */
static void run_task(struct net_task *t, struct net_loop *)
{
    struct js_waiter *w = (struct js_waiter *)t;
    struct hosted_stream *h = w->stream;
    if (w->shard->stopped) {
        w->elsewhere = true; /* This server sends no reply. Another one may. */
        finish_as(w, js_fail(&w->failure, JS_ERR_STREAM_NOT_FOUND));
    } else if (hosted_stream_defer(h, t) || (!only_reads(w) && hosted_stream_throttle(h, t))) {
        /* The task runs again later. */
    } else if (h->engine == NULL) {
        w->elsewhere = w->with.lingers;
        finish_as(w, js_fail(&w->failure, JS_ERR_STREAM_NOT_FOUND));
    } else if (is_for_leader(w) && group_member_passes_on(h, w->task)) {
        w->elsewhere = true;
        finish(w);
    } else {
        DLIST_PUSH(&w->stream->control->running, w, next, link);
        dispatch_task(w);
        if (hosted_stream_is_open(h))
            hosted_stream_wake(h);
    }
}

bool js_task_look_ahead(struct net_task *t)
{
    return t->fn == run_task && only_reads((struct js_waiter *)t);
}

static void bind_to_stream(struct js_waiter *w, struct hosted_stream *h)
{
    w->stream = h;
    w->shard = h->shard;
    w->post.fn = run_task;
}

void js_task_post(struct js_waiter *w, struct hosted_stream *h)
{
    bind_to_stream(w, h);
    net_post(h->shard->loop, &w->post);
}

void js_task_await_consumer(struct js_waiter *w, struct consumer_replica *r)
{
    bind_to_stream(w, r->member.stream);
    js_waiters_add(&r->clients, w);
}
