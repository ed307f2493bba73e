#include "jetstream/cluster/metagroup/group_builder.h"
#include "jetstream/node/backup/backup.h"
#include "jetstream/node/clustered/clustered.h"

/* ---- what requests see ---- */

static void show_stream(struct meta_account *a, const struct stream_assignment *s, const char *stopped)
{
    struct meta_stream *m = meta_stream(a, s->config.name);
    int64_t created = js_time_ns(s->created);
    struct stream_config config;
    if (m != NULL && (m->created != created || (m->offline == NULL) != (stopped == NULL))) {
        meta_stream_drop(m);
        m = NULL;
    }
    if (!stream_config_copy(&config, &s->config))
        return;
    if (m != NULL ? !meta_stream_follow(m, &config) : meta_stream_load(a, &config, created, stopped) == NULL)
        stream_config_free(&config);
}

static void show_consumer(const struct meta_account *a, const struct consumer_assignment *c,
                          const char *stopped)
{
    struct meta_stream *s = meta_stream(a, c->stream_name);
    struct meta_consumer *m = s == NULL ? NULL : meta_consumer(s, c->name);
    int64_t created = js_time_ns(c->created);
    struct consumer_config config;
    if (m != NULL && (m->created != created || (m->offline == NULL) != (stopped == NULL))) {
        meta_consumer_drop(m);
        m = NULL;
    }
    if (s == NULL || !consumer_config_copy(&config, &c->config))
        return;
    if (m != NULL)
        meta_consumer_follow(m, &config);
    else if (meta_consumer_load(s, c->name, &config, created, stopped) == NULL)
        consumer_config_free(&config);
}

static void hide(const struct meta_account *a, const struct meta_change *c)
{
    struct meta_stream *s = meta_stream(a, c->stream->config.name);
    struct meta_consumer *consumer =
        s == NULL || c->consumer == NULL ? NULL : meta_consumer(s, c->consumer->name);
    if (consumer != NULL && consumer->created <= js_time_ns(c->consumer->created))
        meta_consumer_drop(consumer);
    if (s != NULL && c->consumer == NULL && s->created <= js_time_ns(c->stream->created))
        meta_stream_drop(s);
}

void js_clustered_update_view(void *ctx, const struct meta_change *c)
{
    const struct js_clustered *clustered = ctx;
    struct meta_account *a = meta_account(clustered->node->meta, c->account);
    const char *stopped = c->member ? c->stopped : NULL;
    if (a == NULL)
        return;
    if (c->effect == META_REMOVED)
        hide(a, c);
    else if (c->consumer != NULL)
        show_consumer(a, c->consumer, stopped);
    else
        show_stream(a, c->stream, stopped);
}

/* Those that streams are filled by are known to their server alone. */
static void hide_unknown(struct meta_account *a, const struct meta_engine *table)
{
    for (size_t i = a->streams.count; i-- > 0;) {
        struct meta_stream *m = a->streams.items[i].value;
        const struct asset_stream *s = meta_engine_stream(table, a->name, m->name);
        for (size_t j = m->consumers.count; s != NULL && j-- > 0;) {
            struct meta_consumer *c = m->consumers.items[j].value;
            if (!c->config.direct && meta_engine_consumer(s, c->name) == NULL)
                meta_consumer_drop(c);
        }
        if (s == NULL)
            meta_stream_drop(m);
    }
}

static void show_account(struct meta_account *a, const struct meta_engine *table)
{
    const struct names *streams = meta_engine_streams(table, a->name);
    hide_unknown(a, table);
    for (size_t i = 0; streams != NULL && i < streams->count; i++) {
        const struct asset_stream *s = streams->items[i].value;
        if (s->now == NULL)
            continue;
        show_stream(a, s->now, s->stopped);
        for (size_t j = 0; j < s->consumers.count; j++) {
            const struct asset_consumer *c = s->consumers.items[j].value;
            if (c->now != NULL)
                show_consumer(a, c->now, c->stopped);
        }
    }
}

void js_clustered_rebuild_view(struct js_clustered *c, const struct meta_engine *table)
{
    JS_ASSERT_API_LOOP(c->node);
    for (const struct js_account *a = c->node->accounts; a != NULL; a = a->next) {
        struct meta_account *m = meta_account(c->node->meta, a->account->name);
        if (m != NULL)
            show_account(m, table);
    }
}

/* ---- tasks of our own ---- */

/* What js_task_run needs until it is done, and whom to answer then. */
struct assigned_task {
    struct js_task task; /* first; without a call */
    bool answer;
    uint8_t bytes[];
};

struct whose {
    const struct client_info *client;
    slice account, stream, consumer, subject, reply, group;
    int64_t created;
    bool answer;
};

static struct assigned_task *task_new(enum js_task_kind kind, const struct whose *w)
{
    struct codec_out client = js_out();
    struct codec_json_writer json = codec_json_writer_on(&client);
    codec_json_write(&json, &client_info_table, w->client);
    size_t room = w->account.len + w->stream.len + w->consumer.len + w->subject.len + w->reply.len +
                  w->group.len + client.len;
    struct assigned_task *o = codec_out_ok(&client) ? calloc(1, sizeof(*o) + room) : NULL;
    if (o != NULL) {
        uint8_t *to = o->bytes;
        o->answer = w->answer && w->reply.len > 0;
        o->task = (struct js_task){.kind = kind,
                                   .account = bytes_keep(&to, w->account),
                                   .stream = bytes_keep(&to, w->stream),
                                   .consumer = bytes_keep(&to, w->consumer),
                                   .client = bytes_keep(&to, codec_out_slice(&client)),
                                   .subject = bytes_keep(&to, w->subject),
                                   .reply = bytes_keep(&to, w->reply),
                                   .group = bytes_keep(&to, w->group),
                                   .created = w->created,
                                   .unanswered = !o->answer};
    }
    free(client.ptr);
    return o;
}

/* ---- what came of them ---- */

void js_clustered_failed(struct js_clustered *c, const struct js_task *t, const struct js_failure *why)
{
    JS_ASSERT_API_LOOP(c->node);
    bool consumer = t->consumer.len > 0;
    struct codec_out out = js_out();
    struct codec_json_writer w = codec_json_writer_on(&out);
    codec_json_object(&w);
    codec_json_put_string(&w, "account", t->account);
    codec_json_put_string(&w, "stream", t->stream);
    if (consumer)
        codec_json_put_string(&w, "consumer", t->consumer);
    js_time_put(&w, "created", t->created);
    bool restore = t->kind == JS_STREAM_RESTORE;
    codec_json_key(&w, consumer  ? SLICE_LIT("response")
                       : restore ? SLICE_LIT("restore_response")
                                 : SLICE_LIT("create_response"));
    codec_json_object(&w);
    codec_json_put_string(&w, "type",
                          consumer  ? SLICE_LIT("io.nats.jetstream.api.v1.consumer_create_response")
                          : restore ? SLICE_LIT("io.nats.jetstream.api.v1.stream_restore_response")
                                    : SLICE_LIT("io.nats.jetstream.api.v1.stream_create_response"));
    codec_json_key(&w, SLICE_LIT("error"));
    js_failure_write(&w, why);
    codec_json_object_end(&w);
    if (t->kind == JS_STREAM_UPDATE)
        codec_json_put_bool(&w, "is_update", true);
    codec_json_object_end(&w);
    if (codec_out_ok(&out))
        js_clustered_publish(c,
                             consumer ? SLICE_LIT("$SYS.JSC.CONSUMER.ASSIGNMENT.RESULT")
                                      : SLICE_LIT("$SYS.JSC.STREAM.ASSIGNMENT.RESULT"),
                             SLICE_EMPTY, codec_out_slice(&out));
    free(out.ptr);
}

void js_clustered_done(struct js_node *n, struct js_task *t, const struct js_task_result *answer)
{
    JS_ASSERT_API_LOOP(n);
    struct assigned_task *o = (struct assigned_task *)t;
    bool removal = t->kind == JS_STREAM_DELETE || t->kind == JS_CONSUMER_DELETE;
    struct js_task_result told = *answer;
    const struct js_api_request r = {.account = t->account,
                                     .subject = t->subject,
                                     .reply = t->reply,
                                     .reply_in = n->options.system_account,
                                     .client = t->client};
    told.known = t->kind == JS_STREAM_UPDATE;
    told.cluster = slice_make(n->clustered->r1_info, n->clustered->r1_info_len);
    if (answer->failure != NULL && answer->elsewhere) {
        /* the server ends, and nothing is wrong */
    } else if (answer->failure != NULL && !removal) {
        log_wrn(n->options.log, "JetStream could not run '%.*s > %.*s%s%.*s': %s", LOG_SLICE(t->account),
                LOG_SLICE(t->stream), t->consumer.len > 0 ? " > " : "", (int)t->consumer.len,
                (const char *)slice_ptr(t->consumer), answer->failure->text);
        js_clustered_failed(n->clustered, t, answer->failure);
    } else if (o->answer) {
        js_api_reply_applied(n->api, &r, t->consumer, &told, js_node_wall(n));
    } else if (t->kind == JS_STREAM_DELETE && answer->failure == NULL && !t->quiet) {
        js_api_stream_deleted(n->api, t->account, t->stream, js_node_wall(n));
    }
    stream_config_free(&t->stream_config);
    consumer_config_free(&t->consumer_config);
    free(o);
}

/* ---- what runs ---- */

static void run_task(struct js_clustered *c, struct assigned_task *o, bool complete)
{
    const struct js_failure why = {.error = JS_ERR_INSUFFICIENT_RESOURCES, .text = "insufficient resources"};
    if (o == NULL)
        log_err(c->node->options.log, "out of memory for a JetStream cluster assignment");
    else if (complete)
        js_task_run(c->node, &o->task);
    else
        js_clustered_done(c->node, &o->task, &(struct js_task_result){.failure = &why});
}

/* Its backup comes to this server: to the one that is to lead first. */
static bool gets_backup(const struct js_clustered *c, const struct stream_assignment *s)
{
    return s->restore_state.len > 0 && !s->recovered &&
           (s->group.peers.count == 1 || slice_eq_str(s->group.preferred, c->self));
}

/* Nobody sees it before it is whole. */
static void take_backup(struct js_clustered *c, const struct whose *w, const struct stream_assignment *s)
{
    struct meta_stream *m = js_node_listed(c->node, w->account, w->stream);
    struct assigned_task *o = task_new(JS_STREAM_RESTORE, w);
    if (m != NULL)
        m->hidden = true;
    run_task(c, o, o != NULL && m != NULL && stream_config_copy(&o->task.stream_config, &s->config));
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
        js_clustered_await_end(c, m);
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
    const struct hosted_stream *h = js_node_hosted(c->node, m->account, s->config.name);
    bool here = h != NULL, runs = m->effect == META_RUN;
    const struct whose w = {.client = &s->client,
                            .account = m->account,
                            .stream = s->config.name,
                            .subject = s->subject,
                            .reply = s->reply,
                            .group = s->group.name,
                            .created = js_time_ns(s->created),
                            .answer = m->member && !s->recovered};
    if (here ? runs && js_stored_defers_founding(c, s) : waits_for_restore(c, m))
        return;
    enum js_stored stored = here ? JS_STORED_NONE : review_stored(c, m);
    if (stored == JS_STORED_WAITS && runs)
        return;
    /* After a crash the assignment may be applied again, although its backup has arrived. */
    if (runs && m->old_stream == NULL && gets_backup(c, s) && stored != JS_STORED_RUNS) {
        if (here) /* the one that had its name is still on its way out */
            js_clustered_await_end(c, m);
        else
            take_backup(c, &w, s);
        return;
    }
    enum js_removal_reason why = runs || !here ? JS_REMOVAL_REQUESTED : js_stored_reason(c, m);
    if (group_has_log(&s->group) || !js_removal_deletes(why)) {
        js_replicas_stream(c, m, why);
        return;
    }
    if (!runs && !here && !(m->effect == META_REMOVED && w.answer))
        return;
    bool updates = here && !h->unwanted; /* An earlier stream of this name may be on its way out. */
    struct assigned_task *o = task_new(!runs     ? JS_STREAM_DELETE
                                       : updates ? JS_STREAM_UPDATE
                                                 : JS_STREAM_CREATE,
                                       &w);
    if (o != NULL)
        o->task.quiet = m->effect != META_REMOVED || s->recovered;
    run_task(c, o, o != NULL && (!runs || stream_assignment_config(s, &o->task.stream_config)));
}

static void run_consumer(struct js_clustered *c, const struct meta_change *m)
{
    const struct consumer_assignment *a = m->consumer;
    const struct js_account *account = js_account_find(c->node, m->account);
    bool here = account != NULL && names_get(&account->streams, m->stream->config.name) != NULL,
         runs = m->effect == META_RUN;
    const struct whose w = {.client = &a->client,
                            .account = m->account,
                            .stream = m->stream->config.name,
                            .consumer = a->name,
                            .subject = a->subject,
                            .reply = a->reply,
                            .group = a->group.name,
                            .created = js_time_ns(a->created),
                            .answer = m->member && !a->recovered};
    if (!here && !(runs || (m->effect == META_REMOVED && w.answer)))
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
    struct assigned_task *o = task_new(!runs   ? JS_CONSUMER_DELETE
                                       : known ? JS_CONSUMER_UPDATE
                                               : JS_CONSUMER_CREATE,
                                       &w);
    run_task(c, o, o != NULL && (!runs || consumer_config_copy(&o->task.consumer_config, &a->config)));
}

/* What had no log has nothing that the others could get from it. */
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

/* What lingers has to come up again after a start: it may be what the others need. */
static bool comes_back(const struct js_clustered *c, const struct meta_change *m)
{
    struct js_account *a = js_account_find(c->node, m->account);
    slice stream = m->stream->config.name, consumer = m->consumer != NULL ? m->consumer->name : SLICE_EMPTY;
    bool known = m->consumer != NULL ? m->old_consumer != NULL : m->old_stream != NULL;
    int64_t created = js_time_ns(m->consumer != NULL ? m->consumer->created : m->stream->created);
    return a != NULL && !known && js_load_created(a, stream, consumer) == created;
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
        if (c->expelled)
            return; /* js_clustered_account runs it when this server is admitted again. */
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
    if (c->lead != NULL && shown != NULL) /* requests to a leader see its proposals, too */
        show_account(shown, js_clustered_table(c));
    for (size_t i = 0; streams != NULL && i < streams->count; i++)
        js_clustered_run_with_consumers(c, streams->items[i].value);
}

void js_clustered_delete_consumer(struct js_clustered *c, slice account, slice stream, slice consumer,
                                  int64_t created)
{
    JS_ASSERT_API_LOOP(c->node);
    struct codec_out out = js_out();
    struct codec_json_writer w = codec_json_writer_on(&out);
    codec_json_object(&w);
    codec_json_put_string(&w, "account", account);
    codec_json_put_string(&w, "stream", stream);
    codec_json_put_string(&w, "consumer", consumer);
    js_time_put(&w, "created", created);
    codec_json_object_end(&w);
    if (codec_out_ok(&out))
        js_clustered_publish(c, SLICE_LIT("$SYS.JSC.CONSUMER.ASSIGNMENT.DELETE"), SLICE_EMPTY,
                             codec_out_slice(&out));
    free(out.ptr);
}
