#include "jetstream/node/consumers/consumer_replica.h"

#include "base/must.h"
#include "jetstream/consumer/problems.h"
#include "jetstream/config/consumer_settings.h"
#include "jetstream/group_log/consumer_group.h"
#include "jetstream/node/consumers/beside_leader.h"
#include "jetstream/node/hosted/hosted_log.h"
#include "jetstream/stream/consumer_registry.h"

#define TIMEOUT (5 * NS_PER_SECOND) /* The time that a new consumer has for its first election. */
/* The polling interval while an elected replica waits for its configuration to be confirmed. */
#define CONFIG_POLL (50 * NS_PER_MS)

/* A replica that fails to open has no group to wait for, and is freed while it is CLOSING. */
static const struct js_state states[] = {
    [CONSUMER_REPLICA_OPENING] = {"opening consumer replica",
                                  JS_TO(CONSUMER_REPLICA_JOINED) | JS_TO(CONSUMER_REPLICA_CLOSING)},
    [CONSUMER_REPLICA_JOINED] = {"joined consumer replica", JS_TO(CONSUMER_REPLICA_CLOSING)},
    [CONSUMER_REPLICA_CLOSING] = {"closing consumer replica", JS_TO(CONSUMER_REPLICA_CLOSED)},
    [CONSUMER_REPLICA_CLOSED] = {"closed consumer replica", 0},
};

static void set_state(struct consumer_replica *r, enum consumer_replica_state next)
{
    js_check_transition(r->shard, states, r->state, next, r->name);
    r->state = next;
}

static void log_replica_error(const struct consumer_replica *r, const char *why)
{
    log_about(r->member.node->options.log, LOG_ERR, hosted_names(r->member.stream, slice_str(r->name)),
              "JetStream cluster consumer '%.*s > %s > %s': %s", LOG_SLICE(r->member.stream->account->name),
              r->member.stream->name, r->name, why);
}

void consumer_replica_wake(void *ctx)
{
    struct consumer_replica *r = ctx;
    JS_ASSERT_OWNER(r->shard);
    if (r->turn_queued || r->state == CONSUMER_REPLICA_CLOSING || r->state == CONSUMER_REPLICA_CLOSED)
        return;
    r->turn_queued = true;
    net_soon(r->shard->loop, &r->turn);
}

/* ---- leadership ---- */

/* A client may publish as soon as it has the reply, so the stream's leader has to know the consumer by then.
 */
void consumer_replica_reply(struct consumer_replica *r)
{
    JS_ASSERT_OWNER(r->shard);
    while (r->clients.count > 0 && !consumer_replica_is_follower(r) &&
           replica_knows_consumer(r->member.stream->replica, r->meta_index))
        net_post(r->shard->loop, &js_waiters_take(&r->clients)->post);
}

static bool begin_to_lead(struct consumer_replica *r, struct consumer_store *state)
{
    struct js_failure why = {0};
    bool is_new = !consumer_store_has_state(r->instance.state);
    struct hosted_consumer *c = hosted_consumer_start(
        r->member.stream, slice_str(r->name), &r->config, r->created,
        &(struct consumer_origin){.replica = r, .state = state, .suspended = r->suspended}, &why);
    r->suspended = NULL;
    if (c == NULL) {
        log_replica_error(r, why.text);
        return false;
    }
    r->member.since = js_shard_wall(r->shard);
    consumer_inherit_old_leader_problems(c->engine, r->young_until, js_shard_now(r->shard));
    log_about(r->member.node->options.log, LOG_INF, hosted_names(r->member.stream, slice_str(r->name)),
              "JetStream cluster new consumer leader for '%.*s > %s > %s'",
              LOG_SLICE(r->member.stream->account->name), r->member.stream->name, r->name);
    group_advise(&r->member, r->name, GROUP_LEADER_ELECTED);
    if (is_new && r->clients.count > 0)
        consumer_advise_action(c->engine, true, js_shard_now(r->shard));
    consumer_replica_reply(r);
    leader_wait_serve(&r->member.unled);
    return true;
}

static bool on_lead(void *ctx, struct consumer_store *state)
{
    struct consumer_replica *r = ctx;
    struct hosted_consumer *c = hosted_consumer_find(r->member.stream, slice_str(r->name));
    if (state != NULL)
        return begin_to_lead(r, state);
    if (c != NULL && r->goes_alone)
        hosted_consumer_suspend(r->suspended = c, NULL);
    else if (c != NULL && handover_holds(&r->member.handover))
        hosted_consumer_retire(r->retired = c);
    else if (c != NULL)
        (void)hosted_consumer_close(c, r->end); /* The storage logs a failure. */
    return true;
}

/* Returns whether the elected replica may start to deliver. It waits for a handover to end, and for a
 * differing configuration to be confirmed, because an outdated one could discard messages that the valid one
 * delivers. */
static bool may_lead(void *ctx)
{
    struct consumer_replica *r = ctx;
    return r->retired == NULL && !handover_delays_lead(&r->member.handover) &&
           (!consumer_group_has_other_rules(r->engine) ||
            config_watch_confirms_consumer(&r->member, &r->wait));
}

void consumer_replica_stop_listening(struct consumer_replica *r)
{
    if (r->retired != NULL)
        (void)hosted_consumer_close(r->retired, CONSUMER_LEADER_LOST); /* The storage logs a failure. */
    r->retired = NULL;
}

static void close_suspended(struct consumer_replica *r)
{
    if (r->suspended != NULL)
        (void)hosted_consumer_close(r->suspended, CONSUMER_LEADER_LOST); /* The storage logs a failure. */
    r->suspended = NULL;
}

/* ---- the engine's callbacks ---- */

static enum raft_rc on_propose(void *ctx, uint64_t term, const struct raft_entry *entries, size_t count)
{
    const struct consumer_replica *r = ctx;
    return group_member_propose(&r->member, term, entries, count, consumer_group_must_sync(r->engine));
}

static enum raft_rc on_snapshot(void *ctx, slice state, bool force)
{
    struct raft_group *g = ((struct group_member *)ctx)->group;
    return force ? js_group_snapshot(g, state, true) : raft_node_snapshot_soon(raft_group_node(g), state);
}

static void on_replica_failure(void *ctx, const char *why)
{
    struct consumer_replica *r = ctx;
    log_replica_error(r, why);
    group_member_give_up(&r->member);
}

/* Tells the stream that the consumer no longer needs `seq`. For a consumer of a mirror or source, an ack that
 * a restart or a catch-up may have replayed is passed as 0, which requests a sweep: the other consumer that
 * kept the message then may be deleted or reset by now, and only a sweep takes that into account. */
static void on_settled(void *ctx, uint64_t seq)
{
    struct consumer_replica *r = ctx;
    struct consumer_group_status s;
    consumer_group_status(r->engine, &s);
    bool may_be_old = s.applied < r->stored_index || !hosted_stream_leads(r->member.stream);
    stream_settled_by(r->member.stream->engine, &r->config,
                      may_be_old && consumer_is_copier(&r->config) ? 0 : seq);
    hosted_stream_wake(r->member.stream);
}

static void on_not_sent(void *ctx, uint64_t seq, int64_t ts)
{
    const struct consumer_replica *r = ctx;
    char subject[2 * JS_NAME_MAX + 80];
    snprintf(subject, sizeof subject, "$JS.ACK.%s.%s.0.%llu.0.%lld.0", r->member.stream->name, r->name,
             (unsigned long long)seq, (long long)ts);
    js_shard_send(r->shard, r->member.stream->account,
                  &(struct js_outgoing){.to = slice_str(subject), .data = SLICE_LIT(CONSUMER_UNSENT)});
}

/* ---- from the Raft group ---- */

static void on_apply(void *ctx, uint64_t index, uint64_t, const struct raft_entry *entries, size_t count)
{
    consumer_group_committed(((struct consumer_replica *)ctx)->engine, index, entries, count);
}

static void on_state(void *ctx, uint64_t index, slice data)
{
    consumer_group_state(((struct consumer_replica *)ctx)->engine, index, data);
}

/* Returns whether the consumer may deliver before its log entry is fsynced. That holds for a pull consumer
 * for which a lost delivery record means only a redelivery. A limit on deliveries, ordering by key, dead
 * letters, a mirror or source, and an MQTT session rely on the record of each delivery. */
static bool delivers_before_fsync(const struct consumer_replica *r)
{
    const struct consumer_config *c = &r->config;
    return c->deliver_subject.len == 0 && c->ack_policy == CONSUMER_ACK_EXPLICIT && c->max_deliver <= 0 &&
           !consumer_needs_midge(c) && !consumer_is_copier(c) && !stream_kind_is_mqtt(r->member.stream->kind);
}

/* Configures when the Raft group acknowledges and reports writes. A consumer that sends dead letters, or
 * feeds a mirror or source, always fsyncs, because its target stores each message exactly once only if the
 * consumer never loses a record. */
static void configure_receipts(struct consumer_replica *r)
{
    r->always_synced = consumer_settings_of(&r->config).dead_letter.len > 0 || consumer_is_copier(&r->config);
    group_member_follow_replica_ack(&r->member, r->always_synced);
    js_group_notify(r->member.group,
                    (struct raft_event){.type = RAFT_EV_RECEIPTS, .on = delivers_before_fsync(r)});
}

bool consumer_replica_is_moving_ephemeral(const struct consumer_replica *r)
{
    return r->config.durable_name.len == 0 &&
           consumer_config_replicas(&r->config, stream_config(r->member.stream->engine)) == 1;
}

static void on_note(void *ctx, const struct raft_effect *note)
{
    struct consumer_replica *r = ctx;
    if (note->note == RAFT_NOTE_WRITTEN && delivers_before_fsync(r))
        consumer_group_written(r->engine);
    if (note->note == RAFT_NOTE_LEADER || note->note == RAFT_NOTE_NOT_LEADER) {
        r->wait = (struct config_wait){0};
        consumer_group_on_leader_change(r->engine, note->note == RAFT_NOTE_LEADER, note->term);
    }
    /* Another server leads, and will reply to the waiting clients. */
    if (note->note == RAFT_NOTE_NOT_LEADER && note->peer != 0) {
        js_waiters_drop(&r->clients);
        leader_wait_drop(&r->member.unled);
        close_suspended(r);
    }
    if (note->note == RAFT_NOTE_LEADER || note->note == RAFT_NOTE_LEADER_LOST)
        group_member_check_peers(&r->member);
    if (note->note == RAFT_NOTE_DIVERGED) {
        log_replica_error(r, "its state is fetched again: " JS_ROLLBACK_TEXT);
        consumer_group_state(r->engine, 0, SLICE_EMPTY);
        raft_node_discard(raft_group_node(r->member.group), NULL);
    }
    if (note->note == RAFT_NOTE_WAITING && !consumer_replica_is_moving_ephemeral(r))
        js_group_log_waiting(r->member.node->cluster, r->member.group, r->member.config.account,
                             slice_str(r->member.stream->name), slice_str(r->name));
    if (note->note != RAFT_NOTE_LOST_QUORUM)
        return;
    log_about(r->member.node->options.log, consumer_replica_is_moving_ephemeral(r) ? LOG_INF : LOG_WRN,
              hosted_names(r->member.stream, slice_str(r->name)),
              "JetStream cluster consumer '%.*s > %s > %s' has NO quorum, stalled.",
              LOG_SLICE(r->member.stream->account->name), r->member.stream->name, r->name);
    group_advise(&r->member, r->name, GROUP_QUORUM_LOST);
}

static const struct raft_upper upper = {.apply = on_apply, .apply_snapshot = on_state, .note = on_note};

/* ---- turns ---- */

static bool is_about_to_run(const struct consumer_replica *r)
{
    const struct hosted_consumer *c = r->state == CONSUMER_REPLICA_JOINED
                                          ? hosted_consumer_find(r->member.stream, slice_str(r->name))
                                          : NULL;
    return c != NULL && c->run_queued;
}

/* Asserts that the consumer runs here exactly while Raft and the group say that this replica leads. */
static void check_role(const struct consumer_replica *r)
{
    const struct group_lead *lead = consumer_group_lead(r->engine);
    const struct hosted_consumer *c = hosted_consumer_find(r->member.stream, slice_str(r->name));
    group_member_check(&r->member, lead);
    assert(lead->role == (c != NULL ? GROUP_LEADER : GROUP_FOLLOWER));
    assert(c == NULL || c->replica == r);
    assert(!group_lead_is_lost(lead) || r->turn_queued);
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
    if (r->state == CONSUMER_REPLICA_CLOSED) {
        free(r);
    } else if (r->state == CONSUMER_REPLICA_JOINED && hosted_stream_is_ready(r->member.stream)) {
        /* A stream that is not ready wakes its consumers later. */
        group_member_follow_replica_ack(&r->member, r->always_synced);
        consumer_group_turn(r->engine, js_shard_now(r->shard));
        bool waits = r->wait.due != 0 && group_lead_is_due(consumer_group_lead(r->engine));
        js_shard_arm(r->shard, &r->timer,
                     waits ? js_shard_now(r->shard) + CONFIG_POLL : consumer_group_deadline(r->engine),
                     consumer_replica_wake, r);
        beside_leader_move_consumer_if_due(r);
        handover_wake(&r->member.handover);
        if (r->shard->checked)
            check_role(r);
    }
}

/* Returns false if a member is known to be older than 2.7.1. */
static bool notes_requests(void *ctx)
{
    const struct group_member *m = ctx;
    const struct raft_status s = js_group_state(m->group);
    for (uint32_t i = 0; i < s.peers.count; i++) {
        const struct js_peer *p = js_node_peer(m->node, s.peers.ids[i]);
        if (p != NULL && js_peer_is_older(p, 2007001))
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
                 .applied = group_member_applied,
                 .snapshot = on_snapshot,
                 .step_down = group_member_step_down,
                 .trouble = on_replica_failure,
                 .wake = consumer_replica_wake,
                 .lead = on_lead,
                 .settled = on_settled,
                 .notes_requests = notes_requests,
                 .may_lead = may_lead,
                 .not_sent = on_not_sent},
        .stream = stream_for_consumers(r->member.stream->engine),
        .state = r->instance.state,
        .policy = consumer_policy_of(c, stream_config(r->member.stream->engine)),
        .keeps_interest = stream_config(r->member.stream->engine)->retention != RETENTION_LIMITS,
        .rules = consumer_config_rules_digest(c),
        .at_once = c->ack_policy == CONSUMER_ACK_NONE || (c->flow_control && !consumer_needs_midge(c))};
}

static bool join(struct consumer_replica *r, struct js_failure *why)
{
    int rc = group_member_join(&r->member, &upper);
    return rc == 0 || js_fail_text(why, JS_ERR_CONSUMER_STORE_FAILED, "%s", strerror(-rc));
}

static void free_parts(struct consumer_replica *r, bool destroy)
{
    consumer_instance_leave(&r->instance, r->member.stream, destroy);
    if (r->engine != NULL)
        consumer_group_free(r->engine);
    enum store_rc rc = consumer_instance_close(&r->instance, destroy, js_shard_wall(r->shard));
    if (rc != STORE_OK)
        log_replica_error(r, store_rc_text(rc));
    leader_wait_drop(&r->member.unled);
    close_suspended(r);
    js_waiters_drop(&r->clients);
    consumer_config_free(&r->config);
}

bool consumer_replica_open(struct hosted_stream *h, slice name, const struct consumer_config *config,
                           int64_t created, const struct replica_config *c, const struct handover_ops *ops,
                           struct js_failure *why)
{
    JS_ASSERT_OWNER(h->shard);
    struct consumer_replica *r = must_calloc(1, sizeof *r + group_member_room(c));
    if (name.len >= sizeof r->name || !consumer_config_copy(&r->config, config)) {
        free(r);
        return js_fail(why, JS_ERR_INSUFFICIENT_RESOURCES);
    }
    group_member_init(&r->member, h, c, r->room);
    r->member.consumer = r->name;
    r->shard = h->shard;
    r->created = created;
    int64_t wall = js_shard_wall(h->shard);
    /* After a restart, /healthz also waits for the newest consumers: the next member must not stop yet. */
    bool is_young = c->group.fresh && created > wall - TIMEOUT && created < wall + TIMEOUT;
    r->young_until = h->shard->loop->now + (is_young ? TIMEOUT : 0);
    r->turn.fn = run_turn;
    r->end = CONSUMER_LEADER_LOST;
    memcpy(r->name, slice_ptr(name), name.len);
    r->member.handover.ops = ops;
    r->member.handover.name = slice_str(r->name);
    struct hosted_consumer *alone = hosted_consumer_find(h, name);
    if (alone != NULL)
        hosted_consumer_suspend(r->suspended = alone, &r->instance);
    r->instance.logged = true;
    bool has_state = (alone != NULL || consumer_instance_open(&r->instance, h, name, config, created, why)) &&
                     consumer_instance_set_initial_state(&r->instance, h, c->state, why);
    if (has_state) {
        const struct consumer_group_options o = options_of(r);
        r->engine = consumer_group_new(&o);
    }
    if (!has_state || !consumer_instance_join(&r->instance, h, config, &consumer_group_ops, r->engine, why) ||
        !join(r, why)) {
        set_state(r, CONSUMER_REPLICA_CLOSING);
        free_parts(r, false);
        free(r);
        return false;
    }
    set_state(r, CONSUMER_REPLICA_JOINED);
    configure_receipts(r);
    r->stored_index = js_group_state(r->member.group).pindex;
    r->next = h->consumers.replicas;
    h->consumers.replicas = r;
    names_put(&h->consumers.members, slice_str(r->name), r);
    consumer_replica_wake(r);
    return true;
}

struct consumer_replica *consumer_replica_find(const struct hosted_stream *h, slice name)
{
    JS_ASSERT_OWNER(h->shard);
    return names_get(&h->consumers.members, name);
}

void consumer_replica_stream_updated(struct consumer_replica *r)
{
    JS_ASSERT_OWNER(r->shard);
    const struct consumer_group_options o = options_of(r);
    consumer_group_update(r->engine, &o);
}

static bool change(struct consumer_replica *r, const struct consumer_config *config, struct js_failure *why)
{
    struct hosted_consumer *c = hosted_consumer_find(r->member.stream, slice_str(r->name));
    struct consumer_config copy;
    if (consumer_config_equal(&r->config, config))
        return true; /* Many clients may repeat a create, and each write would wait for the disk. */
    if (!consumer_config_copy(&copy, config))
        return js_fail(why, JS_ERR_INSUFFICIENT_RESOURCES);
    consumer_config_free(&r->config);
    r->config = copy;
    configure_receipts(r);
    consumer_replica_stream_updated(r);
    return consumer_instance_save_config(&r->instance, r->member.stream, slice_str(r->name), config,
                                         r->created, why) &&
           consumer_instance_update(&r->instance, r->member.stream, config, why) &&
           (c == NULL || hosted_consumer_update(c, config, why));
}

void consumer_replica_update(struct consumer_replica *r, const struct consumer_config *config)
{
    JS_ASSERT_OWNER(r->shard);
    struct js_failure why = {0};
    if (!change(r, config, &why))
        on_replica_failure(r, why.text);
}

static void free_replica(void *ctx, enum store_rc rc)
{
    struct consumer_replica *r = ctx;
    if (rc != STORE_OK)
        log_err(r->member.node->options.log, "JetStream could not remove the group of consumer %s: %s",
                r->name, store_rc_text(rc));
    js_shard_group_closed(r->shard);
    set_state(r, CONSUMER_REPLICA_CLOSED);
    if (!r->turn_queued)
        free(r);
}

void consumer_replica_close(struct consumer_replica *r, bool destroy)
{
    JS_ASSERT_OWNER(r->shard);
    struct hosted_stream *h = r->member.stream;
    SLIST_UNLINK(&h->consumers.replicas, r, next);
    (void)names_take(&h->consumers.members, slice_str(r->name));
    leader_check_close(&r->member);
    handover_close(&r->member.handover);
    consumer_replica_stop_listening(r);
    r->end = destroy ? CONSUMER_DELETED : CONSUMER_SHUTDOWN;
    consumer_group_leave(r->engine);
    if (destroy) /* The peers then elect a leader without waiting for a timeout. */
        group_member_step_down(r);
    else
        consumer_group_save_at_shutdown(r->engine, js_shard_now(h->shard));
    set_state(r, CONSUMER_REPLICA_CLOSING);
    free_parts(r, destroy);
    net_disarm(h->shard->loop, &r->timer);
    raft_group_close(r->member.group, destroy, free_replica, r);
}

bool consumer_replica_release(struct consumer_replica *r, struct js_failure *why)
{
    JS_ASSERT_OWNER(r->shard);
    struct hosted_stream *h = r->member.stream;
    struct consumer_config config;
    char name[JS_NAME_MAX + 1];
    int64_t created = r->created;
    if (!consumer_config_copy(&config, &r->config))
        return js_fail(why, JS_ERR_INSUFFICIENT_RESOURCES);
    memcpy(name, r->name, sizeof name);
    r->goes_alone = true;
    group_member_apply_log_tail(&r->member);
    bool concluded = consumer_group_end_log(r->engine, js_shard_now(h->shard));
    bool in_order = !concluded && consumer_store_sync_in_order(r->instance.state, js_shard_wall(h->shard));
    enum store_rc rc = consumer_instance_drop_log(&r->instance, !in_order, js_shard_wall(h->shard));
    if (rc != STORE_OK) /* The consumer continues from the state in memory, and writes it again later. */
        log_replica_error(r, store_rc_text(rc));
    else if (concluded)
        consumer_group_confirm_all(r->engine, js_shard_now(h->shard));
    consumer_group_leave(r->engine);
    consumer_instance_leave(&r->instance, h, false);
    leader_wait_serve(&r->member.unled);
    struct consumer_instance instance = r->instance;
    const struct consumer_origin from = {.instance = &instance, .suspended = r->suspended};
    r->suspended = NULL;
    r->instance = (struct consumer_instance){.state = NULL};
    if (!in_order)
        raft_group_sync_removal(r->member.group);
    consumer_replica_close(r, true);
    bool ok = hosted_consumer_start(h, slice_str(name), &config, created, &from, why) != NULL;
    consumer_config_free(&config);
    return ok;
}

bool consumer_replica_is_follower(const struct consumer_replica *r)
{
    return consumer_group_lead(r->engine)->role == GROUP_FOLLOWER;
}

void consumer_replica_view(const struct consumer_replica *r, struct codec_json_writer *w, bool config)
{
    consumer_follower_info_write(w, slice_str(r->member.stream->name), slice_str(r->name), r->created,
                                 &r->config, consumer_store_state(r->instance.state), SLICE_EMPTY,
                                 js_shard_wall(r->shard), config);
}

const char *consumer_replica_health_error(const struct consumer_replica *r, char text[JS_HEALTH_TEXT])
{
    if (r->state != CONSUMER_REPLICA_JOINED || r->shard->loop->now < r->young_until)
        return NULL;
    /* An ephemeral consumer with one replica has a group only while it moves. If the move ends halfway, the
     * consumer is offline together with its old server. */
    if (r->config.durable_name.len == 0 &&
        consumer_config_replicas(&r->config, stream_config(r->member.stream->engine)) == 1)
        return NULL;
    return group_member_health_error(&r->member, text);
}

raft_id consumer_replica_leader(const struct consumer_replica *r)
{
    return consumer_replica_is_follower(r) ? js_group_state(r->member.group).leader
                                           : js_cluster_self(r->member.node->cluster);
}

void consumer_replica_put(const struct consumer_replica *r, struct codec_json_writer *w)
{
    group_member_put(&r->member, consumer_replica_leader(r), !consumer_replica_is_follower(r), w);
    codec_json_object_end(w);
}
