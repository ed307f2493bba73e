#include "base/arena.h"
#include "jetstream/assignments/group_builder.h"
#include "jetstream/node/replica/replica.h"

#include "base/sync_exemption.h"

/* ---- orders ---- */

struct order {
    struct net_task post; /* first; returns it to the API loop */
    struct js_goal goal;
    struct js_node *node;
    struct stream_config config;
    struct consumer_config consumer;
    struct replica_config replica; /* It has the waiter and the meta index of an R1 order, too. */
    struct arena *arena;
    bool unasked; /* It removes a stream, and no reply will send the advisory. */
};

static void free_order(struct order *o)
{
    stream_config_free(&o->config);
    consumer_config_free(&o->consumer);
    free(o->replica.waiter);
    arena_free(o->arena);
    free(o);
}

/* [API loop] */
static void run_done(struct net_task *task, struct net_loop *l)
{
    struct order *o = (struct order *)task;
    const struct js_goal *g = &o->goal;
    js_goal_finish(&o->goal);
    if (o->unasked && g->led && g->result == JS_GOAL_ENDED && !o->node->clustered->ended)
        js_api_stream_deleted(o->node->api, g->account->account->name, g->name, env_wall_ns(l->env));
    free_order(o);
}

/* [stream's loop] Replies to the client that waits, or leaves that to the asset's leader. Every member
 * replies to a delete if nobody leads. */
static void reply_to_client(struct order *o, enum js_goal_result result)
{
    const struct js_goal *g = &o->goal;
    struct js_waiter *w = o->replica.waiter;
    bool removes = g->want == JS_WANT_REMOVED;
    if (w == NULL || result == JS_GOAL_ABSENT || (removes && !g->led))
        return;
    o->replica.waiter = NULL;
    if (result == JS_GOAL_NOT_OPENED || result == JS_GOAL_FAILED)
        js_waiter_reply_result(w, &g->failure, 0);
    else if (removes)
        js_waiter_reply_result(w, NULL, 0);
    else if (g->consumer.len == 0 && g->stream->replica != NULL)
        replica_add_waiter(g->stream, w);
    else
        js_waiter_reply_info(w);
}

/* [stream's loop] */
static void order_reached(struct js_goal *g, enum js_goal_result result)
{
    struct order *o = CONTAINER_OF(g, struct order, goal);
    struct hosted_stream *h = g->stream;
    if (result == JS_GOAL_INTERRUPTED) {
        free_order(o);
        return;
    }
    if (g->want == JS_WANT_RUNNING && (result == JS_GOAL_NOT_OPENED || result == JS_GOAL_FAILED))
        log_err(o->node->options.log, "JetStream could not %s '%.*s > %s%s%.*s': %s",
                result == JS_GOAL_FAILED ? "update" : "create", LOG_SLICE(h->account->name), h->name,
                g->consumer.len > 0 ? " > " : "", ROOT_TEXT(g->consumer), g->failure.text);
    reply_to_client(o, result);
    bool only_copy = g->founds && o->replica.group.memory; /* Closing it would lose its messages. */
    if ((result == JS_GOAL_NOT_OPENED || (result == JS_GOAL_FAILED && !only_copy)) && g->replica != NULL)
        js_replicas_reopen(h);
    h->orders_done++;
    if (o->replica.meta_index > h->orders_index)
        h->orders_index = o->replica.meta_index;
    o->post.fn = run_done;
    net_post(o->node->api_loop, &o->post);
}

/* ---- orders, on the API loop ---- */

/* Takes ownership of the order, which may be NULL. */
static void give(struct order *o, struct js_account *a)
{
    if (o == NULL || js_goal_post(&o->goal, a))
        return;
    if (o->goal.want == JS_WANT_RUNNING && o->goal.consumer.len == 0)
        js_clustered_out_of_memory(o->node->clustered);
    free_order(o);
}

static struct order *new_order(struct js_node *n, enum js_want want, slice stream, slice consumer)
{
    struct order *o = calloc(1, sizeof *o);
    if (o != NULL && (o->arena = arena_new(0)) != NULL) {
        o->node = n;
        o->replica.meta_index = n->clustered->staging ? 0 : n->clustered->applied;
        o->goal = (struct js_goal){.want = want,
                                   .name = arena_copy(o->arena, stream),
                                   .consumer = arena_copy(o->arena, consumer),
                                   .config = &o->config,
                                   .consumer_config = &o->consumer,
                                   .counted = true,
                                   .why = JS_REMOVAL_REQUESTED,
                                   .reached = order_reached};
        if (!arena_failed(o->arena))
            return o;
        arena_free(o->arena);
    }
    free(o);
    js_clustered_out_of_memory(n->clustered);
    return NULL;
}

/* Returns a waiter for the client that made the request, or NULL if the assignment names none. */
static struct js_waiter *asker(struct js_node *n, slice account, const struct client_info *client,
                               slice subject, slice reply, slice consumer)
{
    struct codec_out json = js_out();
    struct codec_json_writer w = codec_json_writer_on(&json);
    if (subject.len == 0)
        return NULL;
    codec_json_write(&w, &client_info_table, client);
    struct js_waiter *a = js_waiter_new(n, account, subject, reply,
                                        codec_out_ok(&json) ? codec_out_slice(&json) : SLICE_EMPTY, consumer);
    free(json.ptr);
    return a;
}

/* `predates_start`: a server that has lost its disk gets old assignments from the meta group's log again. Its
 * empty log is then a loss, and its vote must not elect a replica that lacks committed entries.
 * `restores`: the assignment creates the stream from a backup. Only then is a learner's group new; any
 * other learner may have been a member, and voted, before. */
static bool describe_replica(struct order *o, const struct asset_group *g, slice sync, bool fresh,
                             bool predates_start, bool restores)
{
    slice self = slice_str(o->node->clustered->self);
    struct codec_json_strings me = {.count = 1, .items = &self};
    bool sole = group_founder(g, self);
    const struct codec_json_strings *peers = sole ? &me : &g->peers;
    bool lingers = group_lingers(g, self);
    raft_id *ids = arena_array(o->arena, peers->count + lingers, sizeof *ids);
    for (size_t i = 0; ids != NULL && i < peers->count; i++) {
        if (peers->items[i].len != 8)
            return false;
        ids[i] = raft_id_of((const char *)peers->items[i].ptr);
    }
    if (ids != NULL && lingers)
        ids[peers->count] = js_cluster_self(o->node->cluster);
    bool is_new = sole || (fresh && !predates_start); /* whatever a sole founder has, nobody else has more */
    /* Until a restored stream's group has had a leader all its logs are empty, and only one server has the
     * messages. So the others are learners after a restart too; one whose log has entries is promoted at
     * once. */
    bool learner = !sole && !lingers && group_learner(g, self, !fresh && !restores);
    o->goal.replica = group_has_log(g) ? &o->replica : NULL;
    o->goal.founds = sole || (g->scale_up && !g->has_desired && slice_eq(g->preferred, self));
    o->replica.group = (struct js_group_config){
        .name = arena_copy(o->arena, g->name),
        .peers = ids,
        .peer_count = peers->count + lingers,
        .memory = g->store == STORE_MEMORY,
        .fresh = is_new && (restores || !learner),
        .preferred = is_new && slice_eq(g->has_desired ? g->desired.preferred : g->preferred, self),
        .learner = learner};
    o->replica.sync = arena_copy(o->arena, sync);
    o->goal.group = group_has_log(g) ? SLICE_EMPTY : o->replica.group.name;
    return !arena_failed(o->arena);
}

/* A cancelled move has a reply of its own. No client waits for a later step of a migration. */
static struct js_waiter *stream_asker(struct js_account *a, const struct stream_assignment *s,
                                      const struct stream_assignment *old)
{
    char back[JS_NAME_MAX + 40];
    bool called_back = s->group.has_desired && s->group.desired.cancel_move;
    if (old != NULL && slice_eq(old->reply, s->reply))
        return NULL;
    int n = snprintf(back, sizeof back, "$JS.API.STREAM.CANCEL_MOVE.%.*s", LOG_SLICE(s->config.name));
    return asker(a->node, a->account->name, &s->client,
                 called_back ? slice_make(back, (size_t)n) : s->subject, s->reply, SLICE_EMPTY);
}

/* `fresh`: it was assigned just now, in place of `old`. Otherwise it is recovered or reset here. */
static void order_stream(struct js_node *n, struct js_account *a, const struct stream_assignment *s,
                         const struct stream_assignment *old, bool fresh, bool reset)
{
    struct order *o = new_order(n, JS_WANT_RUNNING, s->config.name, SLICE_EMPTY);
    if (o == NULL)
        return;
    o->goal.created = js_time_ns(s->created);
    o->goal.reopens = reset;
    if (fresh && s->restore_state.len == 0) /* else who gets the backup answers */
        o->replica.waiter = stream_asker(a, s, old);
    if (!stream_assignment_config(s, &o->config) ||
        !describe_replica(o, &s->group, s->sync, fresh, s->predates_start,
                          old == NULL && s->restore_state.len > 0 && !s->group.has_desired)) {
        log_err(n->options.log, "the assignment of stream '%.*s' cannot be applied",
                LOG_SLICE(s->config.name));
        js_clustered_out_of_memory(n->clustered);
        free_order(o);
        return;
    }
    const struct asset_stream *known =
        fresh || s->config.retention == RETENTION_LIMITS
            ? NULL
            : meta_engine_stream(n->clustered->table, a->account->name, s->config.name);
    o->replica.consumers = known == NULL ? 0 : known->consumers.count;
    o->replica.migrating = s->group.has_desired;
    o->replica.creates = o->replica.group.fresh && old == NULL && o->replica.waiter != NULL;
    give(o, a);
}

/* `deletion` is the assignment that a client has just deleted, or NULL. */
static void order_end(struct js_account *a, slice stream, enum js_removal_reason why,
                      const struct stream_assignment *deletion)
{
    struct order *o = new_order(a->node, JS_WANT_REMOVED, stream, SLICE_EMPTY);
    if (o == NULL)
        return;
    o->goal.why = why;
    o->goal.advises = deletion != NULL && js_removal_deletes(why);
    o->unasked = o->goal.advises && deletion->reply.len == 0;
    if (deletion != NULL && !o->unasked)
        o->replica.waiter = asker(a->node, a->account->name, &deletion->client, deletion->subject,
                                  deletion->reply, SLICE_EMPTY);
    give(o, a);
}

void js_replicas_stream(struct js_clustered *c, const struct meta_change *m, enum js_removal_reason why)
{
    JS_ASSERT_API_LOOP(c->node);
    struct js_account *a = js_account_find(c->node, m->account);
    const struct stream_assignment *s = m->stream;
    if (a == NULL || a->state != JS_ACCOUNT_ON)
        return;
    if (m->effect == META_RUN) {
        order_stream(c->node, a, s, m->old_stream, !s->recovered, false);
        return;
    }
    order_end(a, s->config.name, why, m->effect == META_REMOVED && !s->recovered ? s : NULL);
}

static void order_consumer(struct js_clustered *c, const struct meta_change *m, bool reset)
{
    const struct consumer_assignment *k = m->consumer;
    struct js_node *n = c->node;
    struct js_account *a = js_account_find(n, m->account);
    bool make = m->effect == META_RUN, fresh = !m->consumer->recovered && !reset;
    struct order *o =
        a == NULL ? NULL
                  : new_order(n, make ? JS_WANT_RUNNING : JS_WANT_REMOVED, m->stream->config.name, k->name);
    if (o == NULL)
        return;
    o->goal.created = js_time_ns(k->created);
    bool step = make && m->old_consumer != NULL && slice_eq(m->old_consumer->reply, k->reply);
    if (fresh && !step && (make || m->effect == META_REMOVED))
        o->replica.waiter = asker(n, m->account, &k->client, k->subject, k->reply, k->name);
    o->goal.advises = o->replica.waiter != NULL;
    o->goal.state = o->replica.state = arena_copy(o->arena, k->state);
    if (arena_failed(o->arena) ||
        (make && (!consumer_config_copy(&o->consumer, &k->config) ||
                  !describe_replica(o, &k->group, SLICE_EMPTY, fresh, k->predates_start, false)))) {
        js_clustered_out_of_memory(c);
        free_order(o);
        return;
    }
    o->goal.founds |= k->state.len > 0; /* Every replica begins with that state. */
    give(o, a);
}

void js_replicas_consumer(struct js_clustered *c, const struct meta_change *m)
{
    JS_ASSERT_API_LOOP(c->node);
    order_consumer(c, m, false);
}

/* ---- resetting and reopening a stream ---- */

enum { KEEP_FILES = -1 };

/* Orders the stream and its consumers again, after an order that closes them. */
static void again(struct js_clustered *c, struct js_account *a, const struct asset_stream *s)
{
    order_stream(a->node, a, s->now, NULL, false, true);
    for (size_t i = 0; i < s->consumers.count; i++) {
        const struct asset_consumer *k = s->consumers.items[i].value;
        const struct meta_change m = {
            .effect = META_RUN, .account = s->account, .stream = s->now, .consumer = k->now};
        if (k->stopped == NULL && js_clustered_runs_here(c, &k->now->group))
            order_consumer(c, &m, true);
    }
}

/* The stream's assignment, if this server is to have one of its replicas. */
static const struct asset_stream *assigned_here(const struct js_account *a, slice stream)
{
    const struct js_clustered *c = a->node->clustered;
    const struct asset_stream *s =
        c->ended || a->state != JS_ACCOUNT_ON ? NULL : meta_engine_stream(c->table, a->account->name, stream);
    return s != NULL && s->now != NULL && s->stopped == NULL && js_clustered_runs_here(c, &s->now->group)
               ? s
               : NULL;
}

/* [API loop] The number says whether the stream can write. */
static void probed(struct js_account *a, slice name, const struct js_args *writable)
{
    const struct asset_stream *s = assigned_here(a, name);
    if (s == NULL || !group_has_log(&s->now->group) || names_get(&a->streams, name) != writable->identity)
        return;
    if (writable->number == 0) {
        js_reopen_schedule(a->node->clustered, a, name, false);
        return;
    }
    log_inf(a->node->options.log, "JetStream cluster stream '%.*s > %.*s' is opened again",
            LOG_SLICE(s->account), ROOT_TEXT(name));
    give(new_order(a->node, JS_WANT_CLOSED, name, SLICE_EMPTY), a); /* The log has what was not saved. */
    again(a->node->clustered, a, s);
}

/* [stream's loop] A store whose write has failed retries in store_maintain. It is only closed when all that
 * it holds is durable. */
static void probe(struct hosted_stream *h, const struct js_args *none)
{
    BLOCKING_EXEMPT(SYNC_FOR_REPAIR);
    struct store *store = hosted_stream_is_open(h) ? stream_store(h->engine) : NULL;
    bool writable = store == NULL || (store_maintain(store, js_shard_wall(h->shard)) == STORE_OK &&
                                      store_sync_now(store) == STORE_OK);
    (void)none;
    if (store != NULL)
        hosted_stream_wake(h);
    js_call_api(h->js_account, h->name, probed, (struct js_args){.number = writable, .identity = h});
}

void js_replicas_probe(struct js_account *a, slice stream)
{
    JS_ASSERT_API_LOOP(a->node);
    struct hosted_stream *h = names_get(&a->streams, stream);
    if (h != NULL && assigned_here(a, stream) != NULL &&
        !js_call_stream(h->shard, h, probe, (struct js_args){.in_order = true}))
        js_reopen_schedule(a->node->clustered, a, stream, false);
}

/* [API loop] The number is the reason for removing the files, or KEEP_FILES. */
static void run_again(struct js_account *a, slice stream, const struct js_args *why)
{
    struct js_clustered *c = a->node->clustered;
    const struct asset_stream *s = c->ended ? NULL : meta_engine_stream(c->table, a->account->name, stream);
    if (s != NULL && s->now != NULL && why->number == KEEP_FILES) {
        js_reopen_schedule(c, a, s->name, true);
    } else if (s != NULL && s->now != NULL) {
        order_end(a, s->name, (enum js_removal_reason)why->number, NULL);
        again(c, a, s);
    }
}

void js_replicas_reset(struct hosted_stream *h)
{
    /* A copy that was in no group has messages that no peer can give back. */
    enum js_removal_reason why = h->replica != NULL ? JS_REMOVAL_DIVERGED : JS_REMOVAL_ELSEWHERE;
    js_call_api(h->js_account, h->name, run_again, (struct js_args){.number = why});
}

void js_replicas_reopen(struct hosted_stream *h)
{
    js_call_api(h->js_account, h->name, run_again, (struct js_args){.number = KEEP_FILES});
}
