#include "jetstream/cluster/replication/consumer_group.h"
#include "jetstream/config/consumer_settings.h"
#include "jetstream/node/clustered/clustered.h"
#include "jetstream/node/replica/replica_private.h"

#define TIMEOUT INT64_C(5000000000) /* ns */

enum consumer_replica_state {
    CONSUMER_REPLICA_OPENING,
    CONSUMER_REPLICA_JOINED,  /* It is in its group and in the stream's list, as follower or leader. */
    CONSUMER_REPLICA_CLOSING, /* It has no engine, and must not touch its stream in later turns. */
    CONSUMER_REPLICA_CLOSED,  /* Its group has closed. It is freed as soon as no turn is queued. */
};

/* A replica that fails to open has no group to wait for, and is freed while it is CLOSING. */
static const struct js_state states[] = {
    [CONSUMER_REPLICA_OPENING] = {"opening consumer replica",
                                  JS_TO(CONSUMER_REPLICA_JOINED) | JS_TO(CONSUMER_REPLICA_CLOSING)},
    [CONSUMER_REPLICA_JOINED] = {"joined consumer replica", JS_TO(CONSUMER_REPLICA_CLOSING)},
    [CONSUMER_REPLICA_CLOSING] = {"closing consumer replica", JS_TO(CONSUMER_REPLICA_CLOSED)},
    [CONSUMER_REPLICA_CLOSED] = {"closed consumer replica", 0},
};

struct consumer_replica {
    struct hosted_stream *stream;
    struct js_shard *shard;
    struct log *log;
    struct consumer_replica *next; /* of the stream */
    struct raft_group *group;      /* NULL: not joined yet */
    struct consumer_group *engine;
    struct consumer_instance instance;
    struct consumer_config config;
    int64_t created;
    int64_t young_until; /* monotonic: until then a new consumer may lack a leader without failing /healthz */
    struct leader_check *check;

    struct net_task turn; /* what may not be done from inside of the group */
    bool turn_queued;
    bool turn_yielded; /* the queued turn has let the consumer's run go first */
    bool gave_up;      /* it has failed, and must not be elected again */
    enum consumer_replica_state state;
    enum consumer_end end; /* why it leads no longer */
    int64_t since;
    struct js_waiters waiters;
    uint64_t meta_index; /* of its creation, or the last update that a client waits for */
    struct net_timer timer;

    char name[JS_NAME_MAX + 1];
    char group_name[64];
    raft_id peers[];
};

static struct js_node *node_of(const struct consumer_replica *r)
{
    return r->stream->shard->node;
}

static void set_state(struct consumer_replica *r, enum consumer_replica_state next)
{
    js_check_transition(r->shard, states, r->state, next, r->name);
    r->state = next;
}

static void complain(const struct consumer_replica *r, const char *why)
{
    log_err(r->log, "JetStream cluster consumer '%.*s > %s > %s': %s", LOG_SLICE(r->stream->account->name),
            r->stream->name, r->name, why);
}

static void queue_turn(void *ctx)
{
    struct consumer_replica *r = ctx;
    if (r->turn_queued || r->state == CONSUMER_REPLICA_CLOSING || r->state == CONSUMER_REPLICA_CLOSED)
        return;
    r->turn_queued = true;
    net_soon(r->stream->shard->loop, &r->turn);
}

void consumer_replica_wake(struct consumer_replica *r)
{
    JS_ASSERT_OWNER(r->shard);
    queue_turn(r);
}

struct consumer_group *consumer_replica_engine(const struct consumer_replica *r)
{
    return r->engine;
}

/* ---- the lead ---- */

/* A client may publish as soon as it has the reply, so the stream's leader has to know the consumer by then.
 */
void consumer_replica_reply(struct consumer_replica *r)
{
    JS_ASSERT_OWNER(r->shard);
    if (r->waiters.count > 0 && !consumer_replica_is_follower(r) &&
        replica_knows_consumer(r->stream->replica, r->meta_index))
        js_waiters_reply_info(&r->waiters);
}

static bool begin_to_lead(struct consumer_replica *r, struct consumer_store *state)
{
    struct js_failure why = {0};
    bool is_new = !consumer_store_has_state(r->instance.state);
    struct hosted_consumer *c =
        hosted_consumer_lead(r->stream, slice_str(r->name), &r->config, r->created, r, state, &why);
    if (c == NULL) {
        complain(r, why.text);
        return false;
    }
    r->since = js_shard_wall(r->stream->shard);
    log_inf(r->log, "JetStream cluster new consumer leader for '%.*s > %s > %s'",
            LOG_SLICE(r->stream->account->name), r->stream->name, r->name);
    group_advise(r->stream, r->name, r->group, GROUP_LEADER_ELECTED);
    if (is_new && r->waiters.count > 0)
        consumer_advise_action(c->engine, true, js_shard_now(r->stream->shard));
    consumer_replica_reply(r);
    return true;
}

static bool on_lead(void *ctx, struct consumer_store *state)
{
    struct consumer_replica *r = ctx;
    struct hosted_consumer *c = hosted_consumer_find(r->stream, slice_str(r->name));
    if (state != NULL)
        return begin_to_lead(r, state);
    if (c != NULL)
        hosted_consumer_close(c, r->end);
    return true;
}

/* ---- the engine's callbacks ---- */

static enum raft_rc on_propose(void *ctx, uint64_t term, const struct raft_entry *entries, size_t count)
{
    struct consumer_replica *r = ctx;
    return js_group_event(
        r->group,
        (struct raft_event){.type = RAFT_EV_PROPOSE, .term = term, .entries = entries, .count = count});
}

static void on_applied(void *ctx, uint64_t processed, uint64_t applied)
{
    js_group_applied(((struct consumer_replica *)ctx)->group, processed, applied);
}

static enum raft_rc on_snapshot(void *ctx, slice state, bool force)
{
    struct raft_group *g = ((struct consumer_replica *)ctx)->group;
    return force ? js_group_snapshot(g, state, true) : raft_node_snapshot_soon(raft_group_node(g), state);
}

static void on_step_down(void *ctx)
{
    struct consumer_replica *r = ctx;
    js_group_step_down(node_of(r)->cluster, r->group, 0);
}

void consumer_replica_allow_leadership(struct consumer_replica *r, bool on)
{
    JS_ASSERT_OWNER(r->shard);
    if (r->group == NULL)
        return;
    if (!on)
        on_step_down(r);
    js_group_event(r->group, (struct raft_event){.type = RAFT_EV_OBSERVER, .on = !on || r->gave_up});
}

static void on_trouble(void *ctx, const char *why)
{
    struct consumer_replica *r = ctx;
    complain(r, why);
    r->gave_up = true;
    js_replicas_reopen(r->stream);
    consumer_replica_allow_leadership(r, false);
}

static void on_settled(void *ctx, uint64_t seq)
{
    struct consumer_replica *r = ctx;
    stream_settled(r->stream->engine, seq);
    hosted_stream_wake(r->stream);
}

/* ---- from the Raft group ---- */

static void on_apply(void *ctx, uint64_t index, uint64_t term, const struct raft_entry *entries, size_t count)
{
    (void)term;
    consumer_group_committed(((struct consumer_replica *)ctx)->engine, index, entries, count);
}

static void on_state(void *ctx, uint64_t index, slice data)
{
    consumer_group_state(((struct consumer_replica *)ctx)->engine, index, data);
}

static void on_note(void *ctx, const struct raft_effect *note)
{
    struct consumer_replica *r = ctx;
    if (note->note == RAFT_NOTE_LEADER || note->note == RAFT_NOTE_NOT_LEADER)
        consumer_group_on_leader_change(r->engine, note->note == RAFT_NOTE_LEADER, note->term);
    if (note->note == RAFT_NOTE_NOT_LEADER && note->peer != 0)
        js_waiters_free(&r->waiters); /* the leader replies */
    if (note->note != RAFT_NOTE_LOST_QUORUM)
        return;
    log_wrn(r->log, "JetStream cluster consumer '%.*s > %s > %s' has NO quorum, stalled.",
            LOG_SLICE(r->stream->account->name), r->stream->name, r->name);
    group_advise(r->stream, r->name, r->group, GROUP_QUORUM_LOST);
}

static void on_refused(void *ctx, slice data, enum raft_rc why)
{
    (void)ctx; /* nothing is proposed that way */
    (void)data;
    (void)why;
}

static const struct raft_upper upper = {on_apply, on_state, on_note, on_refused};

/* ---- turns ---- */

static void take_turn(struct consumer_replica *r, struct net_loop *l)
{
    struct js_shard *s = r->stream->shard;
    if (!hosted_stream_is_open(r->stream) || !stream_ready(r->stream->engine))
        return; /* The stream wakes its consumers when it is ready. */
    consumer_group_turn(r->engine, js_shard_now(s));
    int64_t at = consumer_group_deadline(r->engine);
    if (at == STORE_TIME_NONE)
        net_disarm(l, &r->timer);
    else
        js_shard_arm(s, &r->timer, at, queue_turn, r);
}

static bool is_about_to_run(const struct consumer_replica *r)
{
    const struct hosted_consumer *c =
        r->state == CONSUMER_REPLICA_JOINED ? hosted_consumer_find(r->stream, slice_str(r->name)) : NULL;
    return c != NULL && c->run_queued;
}

static void run_turn(struct net_task *task, struct net_loop *l)
{
    struct consumer_replica *r = CONTAINER_OF(task, struct consumer_replica, turn);
    r->turn_yielded = !r->turn_yielded && is_about_to_run(r);
    if (r->turn_yielded) { /* A pull request and its deliveries then share one entry and one fsync. */
        net_soon(l, task);
        return;
    }
    r->turn_queued = false;
    if (r->state == CONSUMER_REPLICA_CLOSED)
        free(r);
    else if (r->state == CONSUMER_REPLICA_JOINED)
        take_turn(r, l);
}

/* Since 2.7.1. Who was never heard of is not counted against it. */
static bool notes_requests(void *ctx)
{
    const struct consumer_replica *r = ctx;
    const struct js_peers *known = js_cluster_peers(node_of(r)->cluster);
    struct raft_status s;
    js_group_status(r->group, &s);
    for (uint32_t i = 0; i < s.peers.count; i++) {
        const struct js_peer *p = js_peers_find(known, s.peers.ids[i]);
        char text[32];
        unsigned v[3] = {0};
        if (p == NULL || p->version.len == 0)
            continue;
        snprintf(text, sizeof text, "%.*s", LOG_SLICE(p->version));
        if (sscanf(text, "%u.%u.%u", &v[0], &v[1], &v[2]) == 3 &&
            v[0] * 1000000 + v[1] * 1000 + v[2] < 2007001)
            return false;
    }
    return true;
}

/* ---- lifecycle ---- */

static struct consumer_group_options options_of(struct consumer_replica *r)
{
    const struct consumer_config *c = &r->config;
    return (struct consumer_group_options){
        .sink = {.ctx = r,
                 .propose = on_propose,
                 .applied = on_applied,
                 .snapshot = on_snapshot,
                 .step_down = on_step_down,
                 .trouble = on_trouble,
                 .wake = queue_turn,
                 .lead = on_lead,
                 .settled = on_settled,
                 .notes_requests = notes_requests},
        .stream = stream_for_consumers(r->stream->engine),
        .state = r->instance.state,
        .policy = consumer_policy_of(c, stream_config(r->stream->engine)),
        .keeps_interest = stream_config(r->stream->engine)->retention != RETENTION_LIMITS,
        .at_once = c->ack_policy == CONSUMER_ACK_NONE || (c->flow_control && !consumer_needs_midge(c))};
}

static bool join(struct consumer_replica *r, const struct replica_config *c, struct js_failure *why)
{
    const struct js_group_config g = {.name = slice_str(r->group_name),
                                      .account = r->stream->account->name,
                                      .memory = c->memory,
                                      .peers = r->peers,
                                      .peer_count = c->peer_count,
                                      .fresh = c->fresh,
                                      .preferred = c->preferred,
                                      .learner = c->learner,
                                      .upper = &upper,
                                      .ctx = r};
    int rc = js_group_open(node_of(r)->cluster, r->stream->shard->loop->index, &g, &r->group);
    return rc == 0 || js_fail_text(why, JS_ERR_CONSUMER_STORE_FAILED, "%s", strerror(-rc));
}

static bool make_engine(struct consumer_replica *r, struct js_failure *why)
{
    const struct consumer_group_options o = options_of(r);
    r->engine = consumer_group_new(&o);
    return r->engine != NULL || js_fail(why, JS_ERR_INSUFFICIENT_RESOURCES);
}

static void free_parts(struct consumer_replica *r, bool destroy)
{
    consumer_instance_leave(&r->instance, r->stream, destroy);
    if (r->engine != NULL)
        consumer_group_free(r->engine);
    enum store_rc rc = consumer_instance_close(&r->instance, destroy, js_shard_wall(r->stream->shard));
    if (rc != STORE_OK)
        complain(r, store_rc_text(rc));
    js_waiters_free(&r->waiters);
    consumer_config_free(&r->config);
}

bool consumer_replica_open(struct hosted_stream *h, slice name, const struct consumer_config *config,
                           int64_t created, const struct replica_config *c, struct js_failure *why)
{
    JS_ASSERT_OWNER(h->shard);
    struct consumer_replica *r = calloc(1, sizeof *r + c->peer_count * sizeof(raft_id));
    if (r == NULL || name.len >= sizeof r->name || c->group.len >= sizeof r->group_name ||
        !names_reserve(&h->consumer_replica_names) || !consumer_config_copy(&r->config, config)) {
        free(r);
        return js_fail(why, JS_ERR_INSUFFICIENT_RESOURCES);
    }
    r->stream = h;
    r->shard = h->shard;
    r->log = h->shard->node->options.log;
    r->created = created;
    r->young_until = h->shard->loop->now + (llabs(js_shard_wall(h->shard) - created) < TIMEOUT ? TIMEOUT : 0);
    r->turn.fn = run_turn;
    r->end = CONSUMER_LEADER_LOST;
    r->instance.logged = true;
    memcpy(r->name, slice_ptr(name), name.len);
    memcpy(r->group_name, slice_ptr(c->group), c->group.len);
    memcpy(r->peers, c->peers, c->peer_count * sizeof(raft_id));
    struct hosted_consumer *alone = hosted_consumer_find(h, name);
    if (alone != NULL) {
        hosted_consumer_detach(alone, &r->instance);
        r->instance.logged = true;
    }
    if ((alone == NULL && !consumer_instance_open(&r->instance, h, name, config, created, why)) ||
        !consumer_instance_set_initial_state(&r->instance, c->state, js_shard_wall(h->shard), why) ||
        !make_engine(r, why) ||
        !consumer_instance_join(&r->instance, h, config, &consumer_group_ops, r->engine, why) ||
        !join(r, c, why)) {
        set_state(r, CONSUMER_REPLICA_CLOSING);
        free_parts(r, false);
        free(r);
        return false;
    }
    set_state(r, CONSUMER_REPLICA_JOINED);
    js_waiters_add(&r->waiters, c->waiter);
    r->meta_index = c->waiter != NULL ? c->meta_index : 0;
    r->next = h->consumer_replicas;
    h->consumer_replicas = r;
    (void)names_put(&h->consumer_replica_names, consumer_replica_name(r), r); /* The room is reserved. */
    queue_turn(r);
    return true;
}

struct consumer_replica *consumer_replica_find(const struct hosted_stream *h, slice name)
{
    JS_ASSERT_OWNER(h->shard);
    return names_get(&h->consumer_replica_names, name);
}

struct consumer_replica *consumer_replica_next(const struct consumer_replica *r)
{
    return r->next;
}

void consumer_replica_stream_updated(struct consumer_replica *r)
{
    JS_ASSERT_OWNER(r->shard);
    const struct consumer_group_options o = options_of(r);
    consumer_group_update(r->engine, &o.policy, o.keeps_interest, o.at_once);
}

static bool change(struct consumer_replica *r, const struct consumer_config *config, struct js_failure *why)
{
    struct hosted_consumer *c = hosted_consumer_find(r->stream, slice_str(r->name));
    struct consumer_config copy;
    if (consumer_config_equal(&r->config, config))
        return true; /* asked for once more, by many perhaps: each write waits for the disk */
    if (!consumer_config_copy(&copy, config))
        return js_fail(why, JS_ERR_INSUFFICIENT_RESOURCES);
    consumer_config_free(&r->config);
    r->config = copy;
    consumer_replica_stream_updated(r);
    return consumer_instance_save_config(&r->instance, r->stream, slice_str(r->name), config, r->created,
                                         why) &&
           consumer_instance_update(&r->instance, r->stream, config, why) &&
           (c == NULL || hosted_consumer_update(c, config, why));
}

void consumer_replica_update(struct consumer_replica *r, const struct consumer_config *config,
                             const struct replica_config *c)
{
    JS_ASSERT_OWNER(r->shard);
    struct js_failure why = {0};
    struct consumer_group_status s;
    if (!change(r, config, &why))
        on_trouble(r, why.text);
    consumer_group_status(r->engine, &s);
    if (c->waiter != NULL)
        r->meta_index = c->meta_index;
    if (!s.leads && js_group_is_led_elsewhere(r->group))
        js_waiter_free(c->waiter); /* the leader replies */
    else
        js_waiters_add(&r->waiters, c->waiter);
    consumer_replica_reply(r);
}

static void free_replica(void *ctx, enum store_rc rc)
{
    struct consumer_replica *r = ctx;
    if (rc != STORE_OK)
        log_err(r->log, "JetStream could not remove the group of consumer %s: %s", r->name,
                store_rc_text(rc));
    js_shard_group_closed(r->shard);
    set_state(r, CONSUMER_REPLICA_CLOSED);
    if (!r->turn_queued)
        free(r);
}

void consumer_replica_close(struct consumer_replica *r, bool destroy)
{
    JS_ASSERT_OWNER(r->shard);
    struct hosted_stream *h = r->stream;
    struct consumer_replica **at = &h->consumer_replicas;
    while (*at != r)
        at = &(*at)->next;
    *at = r->next;
    (void)names_take(&h->consumer_replica_names, consumer_replica_name(r));
    leader_check_close(&r->check);
    r->end = destroy ? CONSUMER_DELETED : CONSUMER_SHUTDOWN;
    consumer_group_leave(r->engine);
    if (destroy) /* others need not wait until they miss us */
        js_group_step_down(node_of(r)->cluster, r->group, 0);
    if (!destroy)
        consumer_group_save_at_shutdown(r->engine, js_shard_now(h->shard));
    set_state(r, CONSUMER_REPLICA_CLOSING);
    free_parts(r, destroy);
    net_disarm(h->shard->loop, &r->timer);
    raft_group_close(r->group, destroy, free_replica, r);
}

bool consumer_replica_release(struct consumer_replica *r, struct js_failure *why)
{
    JS_ASSERT_OWNER(r->shard);
    struct hosted_stream *h = r->stream;
    struct consumer_config config;
    char name[JS_NAME_MAX + 1];
    int64_t created = r->created;
    if (!consumer_config_copy(&config, &r->config))
        return js_fail(why, JS_ERR_INSUFFICIENT_RESOURCES);
    memcpy(name, r->name, sizeof name);
    consumer_group_leave(r->engine);
    consumer_instance_leave(&r->instance, h, false);
    enum store_rc rc = consumer_instance_drop_log(&r->instance, js_shard_wall(h->shard));
    if (rc != STORE_OK) /* it goes on from memory, and writes its state again */
        complain(r, store_rc_text(rc));
    struct consumer_instance instance = r->instance;
    r->instance = (struct consumer_instance){.state = NULL};
    raft_group_sync_removal(r->group);
    consumer_replica_close(r, true);
    bool ok = hosted_consumer_attach(h, slice_str(name), &config, created, &instance, why) != NULL;
    consumer_config_free(&config);
    return ok;
}

bool consumer_replica_is_in_group(const struct consumer_replica *r, slice group)
{
    return slice_eq_str(group, r->group_name);
}

void consumer_replica_promote(struct consumer_replica *r)
{
    JS_ASSERT_OWNER(r->shard);
    js_group_event(r->group, (struct raft_event){.type = RAFT_EV_LEARNER});
}

void consumer_replica_check_lead(struct consumer_replica *r, struct leader_waiter *w)
{
    JS_ASSERT_OWNER(r->shard);
    leader_check_wait(&r->check, r->stream->shard, r->group, slice_str(r->group_name), w);
}

bool consumer_replica_is_follower(const struct consumer_replica *r)
{
    return hosted_consumer_find(r->stream, slice_str(r->name)) == NULL;
}

void consumer_replica_view(const struct consumer_replica *r, struct codec_json_writer *w, bool config)
{
    consumer_follower_info_write(w, slice_str(r->stream->name), slice_str(r->name), r->created, &r->config,
                                 consumer_store_state(r->instance.state), SLICE_EMPTY,
                                 js_shard_wall(r->stream->shard), config);
}

const char *consumer_replica_health_error(const struct consumer_replica *r)
{
    bool young = r->stream->shard->loop->now < r->young_until;
    return r->state != CONSUMER_REPLICA_JOINED || young ? NULL : js_group_health_error(r->group);
}

slice consumer_replica_name(const struct consumer_replica *r)
{
    return slice_str(r->name);
}

slice consumer_replica_group_name(const struct consumer_replica *r)
{
    return slice_str(r->group_name);
}

struct raft_group *consumer_replica_group(const struct consumer_replica *r)
{
    return r == NULL ? NULL : r->group;
}

void consumer_replica_put(const struct consumer_replica *r, struct codec_json_writer *w)
{
    const struct js_node_options *o = &node_of(r)->options;
    bool elsewhere = consumer_replica_is_follower(r);
    const struct js_peer *leader = NULL;
    struct raft_status s;
    js_group_status(r->group, &s);
    if (elsewhere)
        leader = js_peers_find(js_cluster_peers(node_of(r)->cluster), s.leader);
    codec_json_object(w);
    codec_json_put_string(w, "name", o->clustering.name);
    codec_json_put_string(w, "raft_group", slice_str(r->group_name));
    if (!elsewhere || leader != NULL)
        codec_json_put_string(w, "leader", elsewhere ? leader->name : o->server);
    if (!elsewhere)
        js_time_put(w, "leader_since", r->since);
    js_group_put_traffic(node_of(r)->cluster, r->group, w);
    codec_json_key(w, SLICE_LIT("replicas"));
    js_group_put_replicas(node_of(r)->cluster, r->group, false, w);
    codec_json_object_end(w);
}

void consumer_replica_write(const struct consumer_replica *r, struct codec_out *out)
{
    struct codec_json_writer w = codec_json_writer_on(out);
    consumer_replica_put(r, &w);
}
