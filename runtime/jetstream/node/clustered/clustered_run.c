#include "jetstream/assignments/group_builder.h"
#include "jetstream/node/backup/backup.h"
#include "jetstream/node/clustered/clustered.h"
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
        struct meta_account *m = meta_account(c->node->meta, a->account->name);
        if (m != NULL && !meta_view_rebuild(m, table))
            js_clustered_out_of_memory(c);
    }
}

/* ---- tasks for R1 assignments ---- */

/* Returns whether a client waits for this server to carry out the change. */
static bool is_requested(const struct meta_change *m)
{
    return m->member && !(m->consumer != NULL ? m->consumer->recovered : m->stream->recovered);
}

/* Returns a task without a call, which js_clustered_done frees, or NULL on allocation failure. */
static struct js_task *task_new(enum js_task_kind kind, const struct meta_change *m)
{
    const struct stream_assignment *s = m->stream;
    const struct consumer_assignment *k = m->consumer;
    slice consumer = k != NULL ? k->name : SLICE_EMPTY, group = k != NULL ? k->group.name : s->group.name;
    slice subject = k != NULL ? k->subject : s->subject, reply = k != NULL ? k->reply : s->reply;
    struct codec_out client = js_out();
    struct codec_json_writer json = codec_json_writer_on(&client);
    codec_json_write(&json, &client_info_table, k != NULL ? &k->client : &s->client);
    size_t room =
        m->account.len + s->config.name.len + consumer.len + subject.len + reply.len + group.len + client.len;
    struct js_task *t = codec_out_ok(&client) ? malloc(sizeof *t + room) : NULL;
    if (t != NULL) {
        uint8_t *to = (uint8_t *)(t + 1);
        *t = (struct js_task){.kind = kind,
                              .account = bytes_keep(&to, m->account),
                              .stream = bytes_keep(&to, s->config.name),
                              .consumer = bytes_keep(&to, consumer),
                              .client = bytes_keep(&to, codec_out_slice(&client)),
                              .subject = bytes_keep(&to, subject),
                              .reply = bytes_keep(&to, reply),
                              .group = bytes_keep(&to, group),
                              .created = js_time_ns(k != NULL ? k->created : s->created),
                              .replayed =
                                  !is_requested(m) || (k != NULL ? k->predates_start : s->predates_start),
                              .unanswered = !is_requested(m) || reply.len == 0};
    }
    free(client.ptr);
    return t;
}

/* ---- their results ---- */

void js_clustered_failed(struct js_clustered *c, const struct js_task *t, const struct js_failure *why)
{
    JS_ASSERT_API_LOOP(c->node);
    bool consumer = t->consumer.len > 0;
    struct codec_out out = js_out();
    meta_failure_write(&out, t, why);
    js_clustered_send(c,
                      consumer ? SLICE_LIT("$SYS.JSC.CONSUMER.ASSIGNMENT.RESULT")
                               : SLICE_LIT("$SYS.JSC.STREAM.ASSIGNMENT.RESULT"),
                      &out);
}

/* Returns true if the table keeps a change for which this server had no memory. The meta leader takes back
 * only a creation. */
static bool leaves_change_undone(const struct js_task *t, const struct js_task_result *answer)
{
    bool creates =
        t->kind == JS_STREAM_CREATE || t->kind == JS_STREAM_RESTORE || t->kind == JS_CONSUMER_CREATE;
    return answer->failure != NULL && !answer->elsewhere && (!creates || t->replayed) &&
           js_failure_is_memory(answer->failure);
}

void js_clustered_done(struct js_node *n, struct js_task *t, const struct js_task_result *answer)
{
    JS_ASSERT_API_LOOP(n);
    bool removal = t->kind == JS_STREAM_DELETE || t->kind == JS_CONSUMER_DELETE;
    struct js_task_result told = *answer;
    const struct js_api_request r = {.account = t->account,
                                     .subject = t->subject,
                                     .reply = t->reply,
                                     .reply_in = n->options.system_account,
                                     .client = t->client};
    told.known = t->kind == JS_STREAM_UPDATE;
    told.cluster = slice_make(n->clustered->r1_info, n->clustered->r1_info_len);
    if (leaves_change_undone(t, answer))
        js_clustered_out_of_memory(n->clustered);
    if (answer->failure != NULL && answer->elsewhere) {
        /* The server is stopping or has no memory for the reply, which is no failure of the assignment. */
    } else if (answer->failure != NULL && !removal) {
        log_wrn(n->options.log, "JetStream could not run '%.*s > %.*s%s%.*s': %s", LOG_SLICE(t->account),
                LOG_SLICE(t->stream), t->consumer.len > 0 ? " > " : "", (int)t->consumer.len,
                (const char *)slice_ptr(t->consumer), answer->failure->text);
        js_clustered_failed(n->clustered, t, answer->failure);
    } else if (!t->unanswered && !n->clustered->failed) {
        js_api_reply_applied(n->api, &r, t->consumer, &told, js_node_wall(n));
    } else if (t->kind == JS_STREAM_DELETE && answer->failure == NULL && !t->quiet) {
        js_api_stream_deleted(n->api, t->account, t->stream, js_node_wall(n));
    }
    stream_config_free(&t->stream_config);
    consumer_config_free(&t->consumer_config);
    free(t);
}

/* ---- what runs ---- */

static void run_task(struct js_clustered *c, struct js_task *o, bool complete)
{
    const struct js_failure why = {.error = JS_ERR_INSUFFICIENT_RESOURCES, .text = "insufficient resources"};
    if (o == NULL)
        js_clustered_out_of_memory(c);
    else if (complete)
        js_task_run(c->node, o);
    else
        js_clustered_done(c->node, o, &(struct js_task_result){.failure = &why});
}

/* Returns true if a client is about to send the stream's backup to this server, which is to lead first. The
 * log does not record the end of a restore, so one that may be older than this process counts as over.
 * Waiting for it again would end in a failure, for which the meta leader deletes the stream everywhere. */
static bool gets_backup(const struct js_clustered *c, const struct stream_assignment *s)
{
    return s->restore_state.len > 0 && !s->recovered && !s->predates_start &&
           (s->group.peers.count == 1 || slice_eq_str(s->group.preferred, c->self));
}

/* Starts a restore. Clients do not see the stream before it is complete. */
static void take_backup(struct js_clustered *c, const struct meta_change *change)
{
    const struct stream_assignment *s = change->stream;
    struct meta_stream *m = js_node_listed(c->node, change->account, s->config.name);
    struct js_task *o = task_new(JS_STREAM_RESTORE, change);
    if (m != NULL)
        m->hidden = true;
    run_task(c, o, o != NULL && m != NULL && stream_config_copy(&o->stream_config, &s->config));
}

/* Cancels a restore of this name whose assignment the change removes or replaces. Returns true if the change
 * runs later: after its own restore is complete, or after the cancelled one has ended. */
static bool waits_for_restore(struct js_clustered *c, const struct meta_change *m)
{
    slice name = m->stream->config.name;
    bool same = js_restore_created(c->node, m->account, name) == js_time_ns(m->stream->created);
    if (same == (m->effect == META_REMOVED))
        js_restore_cancel(c->node, m->account, name);
    if (m->effect != META_RUN || !js_restore_is_running(c->node, m->account, name))
        return false;
    if (!same)
        js_restore_precede(c->node, m->account, name, js_time_ns(m->stream->created));
    return true;
}

static enum js_stored review_stored(struct js_clustered *c, const struct meta_change *m)
{
    const struct asset_name name = {.account = m->account, .stream = m->stream->config.name};
    return js_stored_review(c, &name,
                            m->old_stream == NULL && m->effect == META_REMOVED ? m->stream : m->old_stream);
}

static void run_stream(struct js_clustered *c, const struct meta_change *m)
{
    const struct stream_assignment *s = m->stream;
    struct hosted_stream *h = js_node_hosted(c->node, m->account, s->config.name);
    bool here = h != NULL, runs = m->effect == META_RUN;
    if (here ? runs && js_stored_defers_founding(c, s) : waits_for_restore(c, m))
        return;
    enum js_stored stored = here ? JS_STORED_NONE : review_stored(c, m);
    if (stored == JS_STORED_WAITS && runs)
        return;
    if (runs && m->old_stream == NULL && gets_backup(c, s)) {
        if (here) /* An earlier stream of this name is still being removed. */
            h->successor = js_time_ns(s->created);
        else
            take_backup(c, m);
        return;
    }
    enum js_removal_reason why = runs || !here ? JS_REMOVAL_REQUESTED : js_stored_reason(c, m);
    if (group_has_log(&s->group) || !js_removal_deletes(why)) {
        js_replicas_stream(c, m, why);
        return;
    }
    if (!runs && !here && !(m->effect == META_REMOVED && is_requested(m)))
        return;
    bool updates = here && !h->unwanted; /* An earlier stream of this name may be on its way out. */
    struct js_task *o = task_new(!runs ? JS_STREAM_DELETE : updates ? JS_STREAM_UPDATE : JS_STREAM_CREATE, m);
    if (o != NULL) {
        o->quiet = m->effect != META_REMOVED || s->recovered;
        o->unanswered |= s->restore_state.len > 0; /* Only the restore itself replies. */
        o->moves = why != JS_REMOVAL_DELETED;
    }
    run_task(c, o, o != NULL && (!runs || stream_assignment_config(s, &o->stream_config)));
}

static void run_consumer(struct js_clustered *c, const struct meta_change *m)
{
    const struct consumer_assignment *a = m->consumer;
    bool here = js_node_hosted(c->node, m->account, m->stream->config.name) != NULL,
         runs = m->effect == META_RUN;
    if (!here && !(runs || (m->effect == META_REMOVED && is_requested(m))))
        return;
    if (!here && runs && !js_stored_is_current(c))
        return; /* It runs with its stream, which waits for the table. */
    if (runs && m->old_consumer == NULL)
        js_stored_review_consumer(c, m);
    if (group_has_log(&a->group) || (runs && a->state.len > 0) ||
        (m->old_consumer != NULL && group_has_log(&m->old_consumer->group))) {
        js_replicas_consumer(c, m);
        return;
    }
    bool known = m->old_consumer != NULL && asset_group_has(&m->old_consumer->group, slice_str(c->self));
    struct js_task *o = task_new(!runs   ? JS_CONSUMER_DELETE
                                 : known ? JS_CONSUMER_UPDATE
                                         : JS_CONSUMER_CREATE,
                                 m);
    run_task(c, o, o != NULL && (!runs || consumer_config_copy(&o->consumer_config, &a->config)));
}

/* An asset without a Raft log cannot hand its data over, so it does not linger. */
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

/* A lingering asset must run again after a restart, because the new peers may need its data. */
static bool comes_back(const struct js_clustered *c, const struct meta_change *m)
{
    struct js_account *a = js_account_find(c->node, m->account);
    slice stream = m->stream->config.name, consumer = m->consumer != NULL ? m->consumer->name : SLICE_EMPTY;
    bool known = m->consumer != NULL ? m->old_consumer != NULL : m->old_stream != NULL;
    int64_t created = js_time_ns(m->consumer != NULL ? m->consumer->created : m->stream->created);
    return a != NULL && !known && stored_created(js_stored(a), stream, consumer) == created;
}

/* [stream's loop] A lingering stream gets no order, but may still lead when its consumers have left. */
static void note_lingering(struct hosted_stream *h, const struct js_args *none)
{
    (void)none;
    if (hosted_stream_is_open(h))
        stream_set_migrating(h->engine, true);
}

void js_clustered_run(void *ctx, const struct meta_change *m)
{
    struct js_clustered *c = ctx;
    JS_ASSERT_API_LOOP(c->node);
    if (m->consumer != NULL && js_clustered_restore_intercepts(c, m))
        return;
    js_stored_note_group(c, m);
    if (js_clustered_lacks_account(c, m->account)) { /* js_clustered_account runs it later. */
        if (m->consumer == NULL && m->effect != META_RUN)
            review_stored(c, m);
        return;
    }
    if (c->lead == NULL)
        js_clustered_update_view(c, m);
    if (m->effect == META_RUN && meta_account(c->node->meta, m->account) == NULL) {
        log_limited_key(
            c->node->options.log, LOG_WRN, m->account,
            "JetStream does not run the streams of account '%.*s': the account is missing, or has no "
            "JetStream on this server",
            LOG_SLICE(m->account));
        if (js_clustered_is_excluded(c) || !is_requested(m))
            return; /* js_clustered_account runs it when the account has JetStream again. */
    }
    if (m->effect == META_STOP) {
        log_wrn(c->node->options.log, "Detected unsupported %s '%.*s > %.*s': %s",
                m->consumer != NULL ? "consumer" : "stream", LOG_SLICE(m->account),
                LOG_SLICE(m->stream->config.name), m->stopped);
        return;
    }
    struct meta_change run = *m;
    bool lingers = js_clustered_lingers(c, m);
    if (lingers && comes_back(c, m))
        run.effect = META_RUN;
    if (!lingers || run.effect == META_RUN)
        (m->consumer != NULL ? run_consumer : run_stream)(c, &run);
    struct hosted_stream *h =
        lingers && m->consumer == NULL ? js_node_hosted(c->node, m->account, m->stream->config.name) : NULL;
    if (h != NULL && !js_call_stream(h->shard, h, note_lingering, (struct js_args){.in_order = true}))
        js_clustered_out_of_memory(c);
    js_converge_on_change(c, m);
}

static void run_again(struct js_clustered *c, struct meta_change m, const struct asset_group *g)
{
    m.member = asset_group_has(g, slice_str(c->self));
    m.effect = m.stopped != NULL ? META_STOP : m.member ? META_RUN : META_ELSEWHERE;
    js_clustered_run(c, &m);
}

void js_clustered_run_with_consumers(struct js_clustered *c, const struct asset_stream *s)
{
    struct meta_change m = {.account = s->account, .stream = s->now, .stopped = s->stopped};
    if (s->now == NULL)
        return; /* a catch-up has removed it, and will report that */
    run_again(c, m, &s->now->group);
    for (size_t i = 0; i < s->consumers.count; i++) {
        const struct asset_consumer *consumer = s->consumers.items[i].value;
        m.consumer = consumer->now;
        m.stopped = s->stopped != NULL ? s->stopped : consumer->stopped;
        if (consumer->now != NULL)
            run_again(c, m, &consumer->now->group);
    }
}

/* An account that had no JetStream until now. */
void js_clustered_account(struct js_node *n, struct js_account *a)
{
    JS_ASSERT_API_LOOP(n);
    struct js_clustered *c = n->clustered;
    const struct names *streams =
        c->table == NULL || !c->settled ? NULL : meta_engine_streams(c->table, a->account->name);
    struct meta_account *shown = meta_account(n->meta, a->account->name);
    if (!c->settled && n->api_loop->now - n->began < JS_EARLY_NS)
        js_early_begin(a);
    js_stored_wake(c);
    /* Requests to a leader see its proposals, too. */
    if (c->lead != NULL && shown != NULL && !meta_view_rebuild(shown, js_clustered_table(c)))
        js_clustered_out_of_memory(c);
    for (size_t i = 0; streams != NULL && i < streams->count; i++)
        js_clustered_run_with_consumers(c, streams->items[i].value);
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
