#include "jetstream/node/clustered/clustered_run.h"

#include "jetstream/assignments/group_builder.h"
#include "jetstream/assignments/meta_view.h"
#include "jetstream/node/clustered/clustered_accounts.h"
#include "jetstream/node/clustered/clustered_api.h"
#include "jetstream/node/clustered/clustered_converge.h"
#include "jetstream/node/clustered/clustered_goals.h"
#include "jetstream/node/clustered/clustered_meta.h"
#include "jetstream/node/clustered/clustered_reopen.h"
#include "jetstream/node/clustered/clustered_reply.h"
#include "jetstream/node/clustered/clustered_restored.h"
#include "jetstream/node/clustered/clustered_stored.h"
#include "jetstream/node/clustered/clustered_sweep.h"
#include "jetstream/node/clustered/copy_evidence.h"
#include "jetstream/node/control/dormancy.h"
#include "jetstream/node/control/removal.h"
#include "jetstream/node/control/task_queue.h"
#include "jetstream/node/hosted/hosted.h"
#include "jetstream/node/recovery/recovery.h"
#include "jetstream/stream/policy.h"

/* ---- the view ---- */

void js_clustered_update_view(void *clustered, const struct meta_change *m)
{
    if (!meta_view_update(((struct js_clustered *)clustered)->node->meta, m))
        js_clustered_out_of_memory(clustered);
}

void js_clustered_rebuild_view(struct js_clustered *c, const struct meta_engine *table)
{
    JS_ASSERT_API_LOOP(c->node);
    for (const struct js_account *a = c->node->accounts; a != NULL; a = a->next) {
        struct catalog_account *m = catalog_find_account(c->node->meta, a->account->name);
        if (m != NULL && !meta_view_rebuild(m, table))
            js_clustered_out_of_memory(c);
    }
}

/* ---- what runs ---- */

/* Returns whether a client waits for this server to carry out the change. */
static bool is_requested(const struct meta_change *m)
{
    return m->member && !(m->consumer != NULL ? m->consumer->recovered : m->stream->recovered);
}

/* Starts a restore. Clients do not see the stream before it is complete. Returns false on allocation failure.
 */
static bool start_restore(struct js_clustered *c, const struct meta_change *change)
{
    const struct stream_assignment *s = change->stream;
    struct catalog_stream *m = catalog_find_stream(c->node->meta, change->account, s->config.name);
    struct js_waiter *w = c->failed ? NULL : js_clustered_client(c, change, JS_STREAM_RESTORE);
    if (w == NULL)
        return false;
    struct js_task t = *w->task;
    t.stream_config = s->config;
    t.created = js_time_ns(s->created);
    if (m != NULL)
        m->hidden = true;
    if (m == NULL || !js_restore_begin(js_account_find(c->node, change->account), &t, js_clustered_on_restore,
                                       &w->object)) {
        js_fail(&w->failure, JS_ERR_INSUFFICIENT_RESOURCES);
        js_clustered_failed(c, &t, &w->failure);
        w->elsewhere = true;
    }
    js_clustered_complete(c, w);
    return true;
}

/* Cancels a restore of this name whose assignment the change removes or replaces. */
static void cancel_obsolete_restore(struct js_clustered *c, const struct meta_change *m)
{
    slice name = m->stream->config.name;
    bool same = js_restore_created(c->node, m->account, name) == js_time_ns(m->stream->created);
    if (same == (m->effect == META_REMOVED))
        js_restore_cancel(c->node, m->account, name);
}

static bool review_stored(struct js_clustered *c, const struct meta_change *m)
{
    const struct asset_name name = {.account = m->account, .stream = m->stream->config.name};
    return js_stored_review(c, &name,
                            m->old_stream == NULL && m->effect == META_REMOVED ? m->stream : m->old_stream);
}

/* Returns whether the change alters the configuration of an existing asset. Such a change is already
 * committed, so an error reply would be wrong. The meta leader usually refuses it for an offline stream. */
static bool changes_configuration(const struct meta_change *m)
{
    return m->consumer != NULL
               ? m->old_consumer != NULL && !slice_eq(m->old_consumer->consumer, m->consumer->consumer)
               : m->old_stream != NULL && !slice_eq(m->old_stream->stream, m->stream->stream);
}

/* Logs that the change's stream stays offline, and replies to its client. A delete succeeds. */
static void stay_offline(struct js_clustered *c, const struct meta_change *m, struct copy_verdict v)
{
    const struct stream_assignment *s = m->stream;
    const struct consumer_assignment *k = m->consumer;
    struct js_failure why = {0};
    bool runs = m->effect == META_RUN;
    js_copy_fail(c, v, &why);
    if (runs && k == NULL)
        log_err(c->node->options.log, "JetStream '%.*s > %.*s': %s", LOG_SLICE(m->account),
                LOG_SLICE(s->config.name), why.text);
    if (runs && v.reason == COPY_UNSEEN)
        js_stored_review_later(c);
    if (!js_stored_is_current(c) || !is_requested(m) || (k != NULL ? k->reply : s->reply).len == 0 ||
        (runs && changes_configuration(m)))
        return;
    enum js_task_kind change = k != NULL ? JS_CONSUMER_UPDATE : JS_STREAM_UPDATE,
                      removal = k != NULL ? JS_CONSUMER_DELETE : JS_STREAM_DELETE;
    struct js_waiter *w = js_clustered_client(c, m, runs ? change : removal);
    if (w != NULL) { /* Without a waiter no reply is sent, and the client repeats its request. */
        js_waiter_set_result(w, runs ? &why : NULL);
        js_clustered_complete(c, w);
    }
}

static void close_outdated(struct js_clustered *c, const struct meta_change *m)
{
    struct js_goal *g = js_goal_new(JS_WANT_CLOSED, m->stream->config.name, SLICE_EMPTY);
    (void)js_goal_post(g, js_account_find(c->node, m->account));
}

/* Reviews the stored files that have the name of the change's stream. Returns false if they remain and block
 * that name. */
static bool clear_name(struct js_clustered *c, const struct meta_change *m)
{
    if (js_node_hosted(c->node, m->account, m->stream->config.name) != NULL)
        return true;
    cancel_obsolete_restore(c, m);
    return review_stored(c, m);
}

static void forget_stream(struct js_clustered *c, const struct meta_change *m)
{
    js_reopen_cancel(c, m->account, m->stream->config.name);
    for (enum stream_mark kind = 0; kind < STREAM_MARKS; kind++)
        js_stored_set_mark(c, m->stream, kind, false);
}

static bool replace_consumer(struct js_clustered *c, const struct meta_change *m, enum js_removal_reason why,
                             bool again)
{
    /* It logs a failure. */
    (void)js_remove(
        c->node,
        &(struct js_removal){.why = why, .name = {m->account, m->stream->config.name, m->consumer->name}});
    return js_clustered_want(c, m, again);
}

/* Carries out copy_judge's verdict on the change's stream or consumer. Here and in the following functions,
 * `again` says that the assignment has run before and no client waits, and false is returned on allocation
 * failure. */
static bool run_asset(struct js_clustered *c, const struct meta_change *m, bool again)
{
    bool of_stream = m->consumer == NULL, runs = m->effect == META_RUN;
    if (of_stream && !clear_name(c, m) && runs)
        return true;
    const struct copy_evidence e = js_copy_of_change(c, m);
    const struct copy_verdict v = copy_judge(&e);
    if (of_stream && !runs)
        forget_stream(c, m);
    switch (v.action) {
    case COPY_RUN:
        /* Without a marker file, a later start would mistake the empty directory for a finished restore. */
        if (of_stream && runs && e.is_replicated && copy_lacks_backup(&e)) {
            js_stored_set_mark(c, m->stream, MARK_RECEIVING, true);
            js_stored_sync_marks(c);
        }
        return js_clustered_want(c, m, again);
    case COPY_WAIT: /* Whatever ends the wait runs the assignment again. */
        c->doubts_consumers |= e.consumer.stored == COPY_NEWER && !e.table.is_current;
        return v.reason == COPY_AWAITS_BACKUP ? start_restore(c, m) : v.reason != COPY_AWAITS_MARKS;
    case COPY_OFFLINE:
        if (e.state == COPY_OPEN)
            close_outdated(c, m);
        stay_offline(c, m, v);
        return true;
    /* The goal is posted only so that the client gets a reply. It finds no stream, and JS_REMOVAL_UNASSIGNED
     * deletes no files. */
    case COPY_IGNORE:
        return js_clustered_want_removal(c, m, JS_REMOVAL_UNASSIGNED, again);
    case COPY_SET_ASIDE:
    case COPY_DELETE:
        break;
    }
    return of_stream || !runs ? js_clustered_want_removal(c, m, v.removal, again)
                              : replace_consumer(c, m, v.removal, again);
}

/* An asset without a Raft log cannot hand its data over to its new servers, so it does not keep running here
 * after its assignment has moved. */
bool js_clustered_lingers(const struct js_clustered *c, const struct meta_change *m)
{
    slice self = slice_str(c->self);
    const struct asset_group *g = m->consumer != NULL ? &m->consumer->group : &m->stream->group;
    const struct asset_group *old = m->consumer == NULL ? m->old_stream == NULL ? NULL : &m->old_stream->group
                                    : m->old_consumer != NULL ? &m->old_consumer->group
                                                              : NULL;
    return m->effect == META_ELSEWHERE && group_lingers(g, self) &&
           (old == NULL || !asset_group_has(old, self) || group_has_log(old));
}

/* Returns whether an asset that is moving away from this server is new to this process and has files here, as
 * after a restart. It must then run again, because the new peers may need its data. */
static bool must_resume_after_restart(const struct js_clustered *c, const struct meta_change *m)
{
    struct js_account *a = js_account_find(c->node, m->account);
    slice stream = m->stream->config.name, consumer = m->consumer != NULL ? m->consumer->name : SLICE_EMPTY;
    bool known = m->consumer != NULL ? m->old_consumer != NULL : m->old_stream != NULL;
    int64_t created = js_time_ns(m->consumer != NULL ? m->consumer->created : m->stream->created);
    return a != NULL && !known && stored_created(js_stored(a), stream, consumer) == created;
}

/* [stream's loop] Flags a stream that is moving away from this server as migrating, and as an extra replica
 * for the quota. Such a stream gets no goal, but may still lead after its consumers have left. */
static void note_lingering(struct hosted_stream *h, const struct js_args *)
{
    if (!hosted_stream_is_open(h))
        return;
    stream_set_migrating(h->engine, true);
    js_quota_set_extra(h, true);
}

/* The meta leader cannot count direct consumers, because only their own server knows them. So one of them
 * gives way to a new consumer that exceeds max_consumers. Returns false on allocation failure. */
static bool make_room_for_consumer(struct js_clustered *c, const struct meta_change *m)
{
    slice stream = m->stream->config.name;
    if (m->consumer == NULL || m->old_consumer != NULL || m->effect == META_REMOVED ||
        js_node_hosted(c->node, m->account, stream) == NULL)
        return true;
    const struct catalog_stream *s = catalog_find_stream(c->node->meta, m->account, stream);
    struct catalog_consumer *surplus = s == NULL ? NULL : catalog_find_consumer_over_limit(s);
    if (surplus == NULL)
        return true;
    log_limited_key(
        c->node->options.log, LOG_WRN, m->account,
        "JetStream deletes the direct consumer '%.*s > %.*s > %.*s': the stream exceeds max_consumers",
        LOG_SLICE(m->account), LOG_SLICE(stream), LOG_SLICE(surplus->name));
    return js_delete_local_consumer(js_account_find(c->node, m->account), surplus, JS_REMOVAL_REQUESTED);
}

/* Frees the dormant stream (hosted/dormant.h) if the stream was deleted or moved off this server. */
static void drop_obsolete_dormant_stream(const struct js_clustered *c, const struct meta_change *m)
{
    struct js_account *a = js_account_find(c->node, m->account);
    if (a != NULL && m->consumer == NULL &&
        (m->effect == META_REMOVED || !js_clustered_runs_here(c, &m->stream->group)))
        js_dormant_drop_stream(a, m->stream->config.name);
}

/* Acts on one change of the table. Returns false on allocation failure, after which the call may be
 * repeated. */
static bool run_change(struct js_clustered *c, const struct meta_change *m, bool again)
{
    JS_ASSERT_API_LOOP(c->node);
    if (m->consumer != NULL && js_clustered_restore_intercepts(c, m))
        return true;
    js_stored_note_group(c, m);
    drop_obsolete_dormant_stream(c, m);
    /* js_clustered_account runs the assignment when the account has been loaded. */
    if (js_clustered_lacks_account(c, m->account)) {
        if (m->consumer == NULL && m->effect != META_RUN)
            review_stored(c, m);
        return true;
    }
    if (c->lead == NULL)
        js_clustered_update_view(c, m);
    if (!make_room_for_consumer(c, m))
        return false;
    if (m->effect == META_RUN && catalog_find_account(c->node->meta, m->account) == NULL) {
        log_limited_key(
            c->node->options.log, LOG_WRN, m->account,
            "JetStream does not run the streams of account '%.*s': the account is missing, or has no "
            "JetStream on this server",
            LOG_SLICE(m->account));
        if (js_clustered_is_excluded(c) || !is_requested(m))
            return true; /* js_clustered_account runs the assignment when the account has JetStream again. */
    }
    if (m->effect == META_STOP) {
        log_wrn(c->node->options.log, "Detected unsupported %s '%.*s > %.*s': %s",
                m->consumer != NULL ? "consumer" : "stream", LOG_SLICE(m->account),
                LOG_SLICE(m->stream->config.name), m->stopped);
        return true;
    }
    struct meta_change run = *m;
    bool lingers = js_clustered_lingers(c, m);
    if (lingers && must_resume_after_restart(c, m))
        run.effect = META_RUN;
    js_converge_on_change(c, m);
    if ((!lingers || run.effect == META_RUN) && !run_asset(c, &run, again))
        return false;
    struct hosted_stream *h =
        lingers && m->consumer == NULL ? js_node_hosted(c->node, m->account, m->stream->config.name) : NULL;
    if (h != NULL)
        js_call_stream(h->shard, h, note_lingering, (struct js_args){.in_order = true});
    return true;
}

void js_clustered_run(void *ctx, const struct meta_change *m)
{
    struct js_clustered *c = ctx;
    if (run_change(c, m, false))
        return;
    meta_engine_defer(c->table);
    js_clustered_out_of_memory(c);
}

static bool run_assignment(struct js_clustered *c, struct meta_change m, const struct asset_group *g,
                           bool again)
{
    m.member = asset_group_has(g, slice_str(c->self));
    m.effect = m.stopped != NULL ? META_STOP : m.member ? META_RUN : META_ELSEWHERE;
    return run_change(c, &m, again);
}

static void run_with_consumers(struct js_clustered *c, const struct asset_stream *s, bool again)
{
    struct meta_change m = {.account = s->account, .stream = s->now, .stopped = s->stopped};
    bool ok = run_assignment(c, m, &s->now->group, again);
    for (size_t i = 0; ok && i < s->consumers.count; i++) {
        const struct asset_consumer *consumer = s->consumers.items[i].value;
        m.consumer = consumer->now;
        m.stopped = s->stopped != NULL ? s->stopped : consumer->stopped;
        ok = consumer->now == NULL || run_assignment(c, m, &consumer->now->group, again);
    }
    if (!ok)
        js_clustered_lost_goal(c);
}

void js_clustered_run_with_consumers(struct js_clustered *c, const struct asset_stream *s)
{
    /* `now` is NULL if a catch-up has removed the stream. The catch-up will report that. */
    if (s->now != NULL)
        run_with_consumers(c, s, false);
}

/* Returns whether the consumer may have had to wait while the table was not current. */
static bool consumer_awaited_current_table(const struct js_clustered *c, struct meta_change m)
{
    if (c->doubts_consumers) /* The directory that made it wait may have been removed since. */
        return true;
    m.effect = META_RUN;
    m.old_consumer = m.consumer; /* No directory needs to be compared. */
    struct copy_evidence e = js_copy_of_change(c, &m);
    e.table.is_current = false;
    return copy_judge(&e).action == COPY_WAIT;
}

void js_clustered_run_missing_consumers(struct js_clustered *c)
{
    for (struct meta_walk w = {.table = c->table}; meta_walk_next(&w);) {
        const struct asset_stream *s = w.stream;
        if (s->stopped != NULL || js_node_hosted(c->node, s->account, s->name) == NULL)
            continue;
        for (size_t i = 0; i < s->consumers.count; i++) {
            const struct consumer_assignment *k =
                ((const struct asset_consumer *)s->consumers.items[i].value)->now;
            const struct meta_change m = {.account = s->account, .stream = s->now, .consumer = k};
            if (k != NULL && asset_group_has(&k->group, slice_str(c->self)) &&
                consumer_awaited_current_table(c, m) && !run_assignment(c, m, &k->group, false))
                js_clustered_lost_goal(c);
        }
    }
    c->doubts_consumers = false;
}

void js_clustered_run_again(struct js_clustered *c, const struct asset_stream *s)
{
    run_with_consumers(c, s, true);
}

void js_clustered_run_all_again(struct js_clustered *c)
{
    for (struct meta_walk w = {.table = c->table}; !c->log->lost_goal && meta_walk_next(&w);) {
        if (js_clustered_runs_here(c, &w.stream->now->group))
            run_with_consumers(c, w.stream, true);
    }
}

void js_clustered_run_replicas_again(struct js_clustered *c)
{
    for (struct meta_walk w = {.table = c->table}; !c->log->lost_goal && meta_walk_next(&w);) {
        const struct asset_stream *s = w.stream;
        if (group_has_log(&s->now->group) && js_clustered_runs_here(c, &s->now->group) &&
            js_node_hosted(c->node, s->account, s->name) != NULL)
            run_with_consumers(c, s, true);
    }
}

void js_clustered_account(struct js_node *n, struct js_account *a)
{
    JS_ASSERT_API_LOOP(n);
    struct js_clustered *c = n->clustered;
    const struct names *streams =
        c->table == NULL || !c->settled ? NULL : meta_engine_streams(c->table, a->account->name);
    struct catalog_account *shown = catalog_find_account(n->meta, a->account->name);
    if (!c->settled && n->api_loop->now - n->began < JS_EARLY_NS)
        js_early_begin(a);
    js_stored_wake(c);
    /* Requests to a leader see its proposals, too. */
    if (c->lead != NULL && shown != NULL && !meta_view_rebuild(shown, js_clustered_table(c)))
        js_clustered_out_of_memory(c);
    for (size_t i = 0; streams != NULL && i < streams->count; i++) {
        js_clustered_run_with_consumers(c, streams->items[i].value);
        js_clustered_sweep(c, streams->items[i].value);
    }
}

void js_clustered_delete_consumer(struct js_clustered *c, slice account, slice stream, slice consumer,
                                  int64_t created)
{
    JS_ASSERT_API_LOOP(c->node);
    struct codec_out out = js_out();
    meta_consumer_request_write(&out, &(struct asset_stream){.account = account, .name = stream}, consumer,
                                created, NULL, SLICE_EMPTY);
    js_clustered_send(c, SLICE_LIT("$SYS.JSC.CONSUMER.ASSIGNMENT.DELETE"), &out);
}
