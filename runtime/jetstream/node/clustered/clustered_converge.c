/* Each migration has one step in flight at a time. The stream's loop uses its struct only while `away` is
 * set.
 *
 *     [API loop]       timer --> inspect                 decide (assignments/converge.h) --> act
 *     [stream's loop]               '--> Raft group --'                                     '--> Raft group
 */
#include "jetstream/node/clustered/clustered_converge.h"

#include "base/must.h"
#include "jetstream/assignments/meta_view.h"
#include "jetstream/assignments/migration.h"
#include "jetstream/node/clustered/clustered_api.h"
#include "jetstream/node/clustered/clustered_meta.h"
#include "jetstream/node/clustered/clustered_query.h"
#include "jetstream/node/clustered/clustered_reopen.h"
#include "jetstream/node/clustered/clustered_run.h"
#include "jetstream/node/clustered/clustered_stored.h"
#include "jetstream/node/consumers/consumer_replica.h"
#include "jetstream/node/control/task_queue.h"
#include "jetstream/stream/sync.h"

#define STEP_DELAY_MIN (NS_PER_SECOND / 20)
#define STEP_DELAY_MAX (NS_PER_SECOND / 2)
#define RETRY          (5 * NS_PER_SECOND) /* The pause before repeating a report that has changed nothing. */
/* This many consecutive steps that only waited take about five seconds. */
#define LONG_WAIT   12u
#define STATE_QUERY "{\"state\":true}"
/* The subject follows "$SYS.JSC.". The body is the peer ID and the name of the group. */
#define ABSENT "REPLICA.ABSENT"

/* Steps in addition to those of enum converge_act. */
enum { CONVERGE_EVICT = CONVERGE_STEP_DOWN + 1, CONVERGE_REASSIGN, CONVERGE_HEARTBEAT };

struct converging {
    struct net_task post; /* must be first */
    struct converging *next;
    struct js_clustered *clustered;
    struct hosted_stream *stream;
    struct net_timer timer;
    bool away; /* The struct is posted to the stream's loop. */
    bool gone; /* The migration has ended, and the struct is freed when it returns to the API loop. */
    bool led;  /* this server led the group at the last inspection */
    slice account, name, consumer;
    char token[CLUSTERED_TOKEN];
    struct migration migration;

    /* The current step and its result. */
    struct converge_view view;
    int act; /* an enum converge_act, or one of the steps above */
    /* The stream is open and idle, and this server has no replica of the migrating group. */
    bool absent;
    unsigned waits;   /* consecutive steps that only waited */
    int64_t pace;     /* The base interval between steps. */
    unsigned reports; /* The number of reports to the meta leader since the assignment last changed. */
    /* The type of the current step, which the asset's info shows together with `text`. */
    const char *type;
    char text[160]; /* The description of the current step, for the asset's info. */
    /* The servers that the current step concerns, for example the one to add or those to evict. */
    raft_id peers[PEER_SET_MAX];
    uint32_t peer_count;
    uint8_t bytes[];
};

static void step_done(struct net_task *, struct net_loop *);
static void end_finished_migration(struct converging *);

/* ---- on the stream's loop ---- */

static struct group_member *member_of(const struct converging *g)
{
    if (g->consumer.len == 0)
        return replica_member(g->stream);
    struct consumer_replica *r = consumer_replica_find(g->stream, g->consumer);
    return r == NULL ? NULL : &r->member;
}

static void add_peer_to_view(struct converging *g, const struct raft_status *s,
                             const struct raft_peer_status *p, int64_t now)
{
    struct converge_view *v = &g->view;
    struct converge_peer *to = &v->peers[v->count];
    if (v->count == PEER_SET_MAX)
        return;
    *to = (struct converge_peer){.member = p->member,
                                 .current = p->current,
                                 .caught_up = p->caught_up,
                                 .silent = p->last_heard > 0 ? now - p->last_heard : INT64_MAX,
                                 .lag = p->lag};
    to->live = to->silent <= RAFT_LIVE;
    to->member |= js_group_has_member(s, p->id);
    raft_id_text(p->id, to->id);
    if (g->consumer.len == 0)
        to->fetching = replica_lag(g->stream->replica, slice_make(to->id, 8)) > 0;
    v->count++;
}

static void inspect_group(struct converging *g, struct raft_group *group)
{
    struct raft_peer_status p;
    raft_id self = js_cluster_self(g->stream->shard->node->cluster);
    int64_t now = raft_group_now(group);
    const struct raft_status s = js_group_state(group);
    g->view.term = s.leading ? s.term : 0;
    g->view.leaderless = s.leader == 0;
    g->view.last = hosted_store_state(g->stream).last;
    snprintf(g->view.group, sizeof g->view.group, "%.*s", ROOT_TEXT(member_of(g)->config.name));
    /* A stream that awaits an fsync counts as changing, because its Raft log must be kept until then. */
    g->view.changing = s.changing || stream_awaits_sync(g->stream->engine);
    for (uint32_t i = 0; i < s.peers.count; i++) {
        if (s.peers.ids[i] == self)
            add_peer_to_view(
                g, &s,
                &(struct raft_peer_status){.id = self, .current = true, .caught_up = true, .last_heard = now},
                now);
    }
    for (size_t i = 0; raft_peer_at(raft_node_raft(raft_group_node(group)), i, &p); i++)
        add_peer_to_view(g, &s, &p, now);
}

/* Carries out the migration's current step on the Raft group: a change of members, a step-down or a
 * heartbeat. */
static void act(const struct converging *g, struct raft_group *group)
{
    if (member_of(g)->handover.in.state != HANDOVER_NONE) /* The old leader still relays requests. */
        return;
    if (g->act == CONVERGE_ADD)
        js_group_notify(group, (struct raft_event){.type = RAFT_EV_ADD_PEER, .peer = g->peers[0]});
    else if (g->act == CONVERGE_REMOVE)
        js_group_notify(group, (struct raft_event){.type = RAFT_EV_REMOVE_PEER, .peer = g->peers[0]});
    else if (g->act == CONVERGE_STEP_DOWN)
        /* This fails only if this replica no longer leads. */
        (void)handover_begin(&member_of(g)->handover, g->peers[0]);
    else if (g->act == CONVERGE_HEARTBEAT)
        js_group_notify(group, (struct raft_event){.type = RAFT_EV_HEARTBEAT});
    else if (g->act == CONVERGE_EVICT || g->act == CONVERGE_REASSIGN)
        js_group_notify(group, (struct raft_event){.type = RAFT_EV_EVICT,
                                                   .on = g->act == CONVERGE_REASSIGN,
                                                   .peers = {.count = g->peer_count, .ids = g->peers}});
}

/* Fills in `view` for CONVERGE_WAIT, or else takes the step. Then returns the migration to the API loop. */
static void run_step(struct net_task *task, struct net_loop *)
{
    struct converging *g = (struct converging *)task;
    struct hosted_stream *h = g->stream;
    if (h->shard->stopped)
        return; /* The migration is freed with the node. */
    struct group_member *m = member_of(g);
    struct raft_group *group =
        hosted_stream_is_open(h) && stream_ready(h->engine) && m != NULL ? m->group : NULL;
    bool acts = g->act != CONVERGE_WAIT;
    g->view = (struct converge_view){.leaderless = false};
    g->absent = m == NULL && hosted_stream_is_open(h) && js_marks_reached(h) != NULL;
    if (m != NULL)
        m->awaited = g->migration.awaited;
    if (group != NULL && acts)
        act(g, group);
    else if (group != NULL)
        inspect_group(g, group);
    g->post.fn = step_done;
    net_post(h->shard->node->api_loop, &g->post);
}

/* ---- on the API loop ---- */

static void begin(void *ctx);

static void schedule_step(struct converging *g, int64_t wait)
{
    struct net_loop *l = g->clustered->node->api_loop;
    net_arm(l, &g->timer, l->now + wait, begin, g);
}

/* If this server is removed from the group, tells the other replicas that they need not wait for it. Returns
 * whether it has sent that report. The caller has checked that no replica runs here. */
static bool report_absence(const struct converging *g)
{
    struct js_clustered *c = g->clustered;
    const struct js_account *account = js_account_find(c->node, g->account);
    const struct asset_stream *s = meta_engine_stream(c->table, g->account, g->name);
    const struct consumer_assignment *a = s == NULL ? NULL : meta_engine_consumer(s, g->consumer);
    const struct asset_group *group = a != NULL                           ? &a->group
                                      : s != NULL && g->consumer.len == 0 ? &s->now->group
                                                                          : NULL;
    if (group == NULL || !group_lingers(group, slice_str(c->self)) || account == NULL ||
        account->state != JS_ACCOUNT_ON || !js_stored_is_current(c) || c->staging || c->failed)
        return false;
    struct codec_out out = js_out();
    codec_out_put(&out, slice_str(c->self));
    codec_out_put(&out, group->name);
    js_clustered_send(c, SLICE_LIT("$SYS.JSC." ABSENT), &out);
    return true;
}

bool js_converge_receive(struct js_clustered *c, slice what, slice body)
{
    if (!slice_eq_str(what, ABSENT))
        return false;
    for (struct converging *g = c->converging; g != NULL && body.len > sizeof(raft_id); g = g->next) {
        /* A migration that is on the stream's loop misses the report, which its sender repeats. */
        if (!g->away && slice_eq_str(slice_from(body, sizeof(raft_id)), g->view.group))
            migration_note_absent(&g->migration, raft_id_of((const char *)body.ptr));
    }
    return true;
}

static void post_step_to_stream(struct converging *g, int what)
{
    g->stream = js_node_hosted(g->clustered->node, g->account, g->name);
    if (g->stream == NULL) {
        schedule_step(g, report_absence(g) ? RETRY : STEP_DELAY_MAX);
        return;
    }
    g->act = what;
    g->away = true;
    g->post.fn = run_step;
    net_post(g->stream->shard->loop, &g->post);
}

/* Begins a step: has the stream's loop inspect the Raft group, unless a step is in flight. */
static void begin(void *ctx)
{
    struct converging *g = ctx;
    if (!g->away)
        post_step_to_stream(g, CONVERGE_WAIT);
}

/* ---- the peers' last sequences ---- */

/* [stream's loop] Sends this server's ID and the stream's state to the reply subject in q->text. */
static void send_state(struct hosted_stream *h, const struct js_args *q)
{
    struct js_node *n = h->shard->node;
    struct account *system = js_node_system(n);
    SCOPED_OUT out = MUST_OUT;
    struct codec_json_writer w = codec_json_writer_on(&out);
    const struct stream_info_options plain = {0};
    if (hosted_stream_is_ready(h) && system != NULL) {
        codec_json_object(&w);
        codec_json_put_string(&w, "peer", slice_str(n->clustered->self));
        codec_json_key(&w, SLICE_LIT("state"));
        stream_state_write(h->engine, &w, &plain);
        codec_json_object_end(&w);
        js_shard_send(h->shard, system, &(struct js_outgoing){.to = q->text, .data = codec_out_slice(&out)});
    }
}

bool js_converge_on_query(struct js_clustered *c, const struct asset_stream *s, slice reply, slice body)
{
    JS_ASSERT_API_LOOP(c->node);
    struct hosted_stream *h = js_node_hosted(c->node, s->account, s->name);
    if (!slice_eq_str(body, STATE_QUERY))
        return false;
    if (h != NULL) /* Without a reply the leader repeats its query. */
        js_call_stream(h->shard, h, send_state, (struct js_args){.text = reply});
    return true;
}

bool js_converge_on_reply(struct js_clustered *c, slice token, slice body)
{
    JS_ASSERT_API_LOOP(c->node);
    struct peer_state told;
    struct converging *g = c->converging;
    while (g != NULL && !slice_eq(slice_make(g->token, CLUSTERED_TOKEN), token))
        g = g->next;
    if (g == NULL || !peer_state_read(body, &told))
        return g != NULL;
    migration_note(&g->migration, &told, c->node->api_loop->now);
    if (!g->away)
        schedule_step(g, STEP_DELAY_MIN);
    return true;
}

/* ---- decisions ---- */

/* Sends the step to the meta leader, which updates the assignment accordingly. */
static void report(const struct converging *g, const struct converge_input *s,
                   const struct converge_step *step)
{
    struct codec_out out = js_out();
    struct codec_json_writer w = codec_json_writer_on(&out);
    converge_write(&w, g->account, g->name, g->consumer, s, step);
    js_clustered_send(g->clustered,
                      g->consumer.len > 0 ? SLICE_LIT("$SYS.JSC.CONSUMER.ASSIGNMENT.RECONCILE")
                                          : SLICE_LIT("$SYS.JSC.STREAM.ASSIGNMENT.RECONCILE"),
                      &out);
}

static void dispatch_step(struct converging *g, const struct converge_input *s,
                          const struct converge_step *step)
{
    g->peers[0] = step->peer.len == 8 ? raft_id_of((const char *)step->peer.ptr) : 0;
    log_dbg(g->clustered->node->options.log, "JetStream cluster '%.*s > %.*s%s%.*s': %s %.*s",
            LOG_SLICE(g->account), LOG_SLICE(g->name), g->consumer.len > 0 ? " > " : "", (int)g->consumer.len,
            (const char *)slice_ptr(g->consumer), step->text, (int)step->peer.len,
            (const char *)slice_ptr(step->peer));
    g->waits = step->act == CONVERGE_WAIT ? g->waits + 1 : 0;
    g->type = step->type;
    memcpy(g->text, step->text, sizeof g->text);
    switch (step->act) {
    case CONVERGE_REPORT:
    case CONVERGE_BLOCKED:
        report(g, s, step); /* The report is repeated, because a change of the meta leader can lose it. */
        schedule_step(g, g->reports < 4 ? (STEP_DELAY_MAX / 2) << g->reports++ : RETRY);
        return;
    case CONVERGE_ADD:
    case CONVERGE_REMOVE:
    case CONVERGE_STEP_DOWN:
        post_step_to_stream(g, (int)step->act);
        return;
    case CONVERGE_WAIT: /* A heartbeat makes the other replicas report their progress. */
        post_step_to_stream(g, CONVERGE_HEARTBEAT);
        return;
    }
}

static bool keeps_quorum_without(const struct converge_view *v, size_t removed)
{
    size_t members = 0;
    for (size_t i = 0; i < v->count; i++)
        members += v->peers[i].member;
    return members > 2 * removed;
}

/* On a replica that does not lead, evicts the members that migration_evictions selects from the Raft group.
 * Without any, it schedules the next step. */
static void evict(struct converging *g, const struct asset_group *group, const struct raft_status *meta)
{
    const struct js_node *n = g->clustered->node;
    g->peer_count = migration_evictions(&g->migration, &g->view, group, js_cluster_peers(n->cluster), meta,
                                        n->api_loop->now, g->peers);
    if (g->peer_count == 0) {
        schedule_step(g, g->absent && report_absence(g) ? RETRY : STEP_DELAY_MAX);
        return;
    }
    /* A new replica knows no leader at first, also while the remaining replicas are a quorum. */
    if (!keeps_quorum_without(&g->view, g->peer_count))
        log_limited_key(
            n->options.log, LOG_WRN, group->name,
            "JetStream cluster '%.*s > %.*s' has no quorum, and goes on without its removed replicas",
            LOG_SLICE(g->account), LOG_SLICE(g->name));
    post_step_to_stream(g, CONVERGE_EVICT);
}

static size_t replicas_of(const struct stream_assignment *s, const struct consumer_assignment *a)
{
    int64_t replicas = a != NULL ? consumer_config_replicas(&a->config, &s->config) : s->config.num_replicas;
    return replicas < 1 ? 1 : (size_t)replicas;
}

static bool has_other_members(const struct converge_view *v, const struct asset_group *group)
{
    size_t members = 0;
    for (size_t i = 0; i < v->count; i++) {
        if (v->peers[i].member && !asset_group_has(group, slice_str(v->peers[i].id)))
            return true;
        members += v->peers[i].member;
    }
    return members != group->peers.count;
}

/* Returns whether a member is a server that runs no replica, because the assignment does not name it. */
static bool has_unassigned_member(const struct converge_view *v, const struct asset_group *group)
{
    for (size_t i = 0; i < v->count; i++) {
        slice id = slice_str(v->peers[i].id);
        if (v->peers[i].member && !asset_group_has(group, id) && !group_lingers(group, id))
            return true;
    }
    return false;
}

/* Gives a leaderless group the members of its assignment, after an election has had enough time. During a
 * move the members include learners. They cannot elect a replica that merely lags, because each has a longer
 * log than that replica or votes as an empty replica. */
static void reassign(struct converging *g, const struct asset_group *group)
{
    struct js_clustered *c = g->clustered;
    if (++g->waits < 2 * LONG_WAIT || c->staging || c->failed || !js_clustered_has_all_commits(c) ||
        !slice_eq_str(group->name, g->view.group)) {
        schedule_step(g, STEP_DELAY_MAX);
        return;
    }
    g->waits = g->peer_count = 0;
    for (size_t i = 0; i < group->peers.count && i < PEER_SET_MAX; i++) {
        if (group->peers.items[i].len == sizeof(raft_id))
            g->peers[g->peer_count++] = raft_id_of((const char *)group->peers.items[i].ptr);
    }
    /* Keep this server in the group's peer set although the assignment lacks it. The other members may have
     * lost the log entry that removed it, and then still need its vote. */
    if (group_lingers(group, slice_str(c->self)) && g->peer_count < PEER_SET_MAX)
        g->peers[g->peer_count++] = raft_id_of(c->self);
    for (size_t i = 0; i < g->view.count && g->peer_count < PEER_SET_MAX; i++) {
        const slice id = slice_str(g->view.peers[i].id);
        if (g->view.peers[i].member && group_lingers(group, id) && !slice_eq_str(id, c->self))
            g->peers[g->peer_count++] = raft_id_of(g->view.peers[i].id);
    }
    log_limited_key(c->node->options.log, LOG_WRN, group->name,
                    "JetStream cluster '%.*s > %.*s' has no leader, and its group %s has other members than "
                    "its assignment, as after a restore of volume snapshots",
                    LOG_SLICE(g->account), LOG_SLICE(g->name), g->view.group);
    post_step_to_stream(g, CONVERGE_REASSIGN);
}

/* Chooses and starts the migration's next step, from the assignment and the inspected state of the Raft
 * group. */
static void decide(struct converging *g, const struct asset_stream *s, const struct consumer_assignment *a)
{
    struct js_clustered *c = g->clustered;
    const struct raft_status meta = js_group_state(js_cluster_meta(c->node->cluster));
    struct peer_set members = {0}, online = {0};
    struct converge_step step;
    struct converge_input in = {.self = slice_str(c->self),
                                .view = &g->view,
                                .group = a != NULL ? &a->group : &s->now->group,
                                .replicas = replicas_of(s->now, a),
                                .meta = &members,
                                .online = &online,
                                .waited = g->waits >= LONG_WAIT,
                                .stream = a != NULL ? &s->now->group : NULL};
    if (g->view.leaderless &&
        (converge_needed(in.group, in.replicas) ? has_unassigned_member : has_other_members)(&g->view,
                                                                                             in.group)) {
        reassign(g, in.group);
        return;
    }
    if (!converge_needed(in.group, in.replicas) && g->view.group[0] != '\0' &&
        (g->view.term == 0 || !has_other_members(&g->view, in.group))) {
        end_finished_migration(g);
        return;
    }
    if (g->view.term == 0) {
        evict(g, in.group, &meta);
        return;
    }
    for (uint32_t i = 0; i < meta.peers.count && i < PEER_SET_MAX; i++) {
        slice id = slice_make(&meta.peers.ids[i], sizeof(raft_id));
        peer_set_add(&members, id);
        if (js_peer_is_available(js_node_peer(c->node, meta.peers.ids[i])))
            peer_set_add(&online, id);
    }
    if (migration_prepare(&g->migration, &in, a == NULL ? s : NULL, c->node->api_loop->now))
        js_clustered_send_query(c, g->token, &(struct asset_name){g->account, g->name, SLICE_EMPTY},
                                SLICE_LIT(STATE_QUERY));
    converge_next(&in, &step);
    dispatch_step(g, &in, &step);
}

/* Decides or schedules the next step. */
static void step_done(struct net_task *task, struct net_loop *)
{
    struct converging *g = (struct converging *)task;
    struct js_clustered *c = g->clustered;
    g->away = false;
    if (g->gone) {
        free(g);
        return;
    }
    if (c->ended)
        return;
    const struct asset_stream *s = meta_engine_stream(c->table, g->account, g->name);
    const struct consumer_assignment *a =
        s == NULL || g->consumer.len == 0 ? NULL : meta_engine_consumer(s, g->consumer);
    if (s == NULL || (g->consumer.len > 0 && a == NULL))
        return; /* The asset was removed, and the change that ends this migration has not arrived yet. */
    int64_t wait =
        g->waits < LONG_WAIT && g->pace << g->waits < STEP_DELAY_MAX ? g->pace << g->waits : STEP_DELAY_MAX;
    if (g->act == CONVERGE_WAIT && g->view.term == 0 && (g->led || !g->view.leaderless))
        g->waits = 0; /* reassign counts only the time without a leader. */
    g->led = g->act == CONVERGE_WAIT ? g->view.term != 0 : g->led;
    if (g->act != CONVERGE_WAIT)
        schedule_step(g, wait);
    else
        decide(g, s, a);
}

/* ---- lifecycle ---- */

/* Returns the list link that points to the asset's migration. The link holds NULL if there is none. */
static struct converging **find(struct js_clustered *c, slice account, slice stream, slice consumer)
{
    struct converging **at = &c->converging;
    while (*at != NULL && !(slice_eq((*at)->name, stream) && slice_eq((*at)->consumer, consumer) &&
                            slice_eq((*at)->account, account)))
        at = &(*at)->next;
    return at;
}

/* Unlinks the migration *at and frees it. If it is on the stream's loop, step_done frees it instead. */
static void end(struct js_clustered *c, struct converging **at)
{
    struct converging *g = *at;
    *at = g->next;
    net_disarm(c->node->api_loop, &g->timer);
    g->gone = true;
    if (!g->away)
        free(g);
}

static void end_finished_migration(struct converging *g)
{
    end(g->clustered, find(g->clustered, g->account, g->name, g->consumer));
}

static void add(struct js_clustered *c, slice account, slice stream, slice consumer)
{
    struct converging *g = must_calloc(1, sizeof *g + account.len + stream.len + consumer.len);
    uint8_t *to = g->bytes;
    g->clustered = c;
    g->pace = STEP_DELAY_MIN;
    g->account = bytes_keep(&to, account);
    g->name = bytes_keep(&to, stream);
    g->consumer = bytes_keep(&to, consumer);
    js_shard_token(c->node->api_shard, g->token, CLUSTERED_TOKEN);
    g->next = c->converging;
    c->converging = g;
    schedule_step(g, STEP_DELAY_MIN);
}

void js_converge_request(struct js_account *a, slice stream, slice consumer)
{
    struct js_clustered *c = a->node->clustered;
    const struct asset_stream *s = c->ended ? NULL : meta_engine_stream(c->table, a->account->name, stream);
    const struct consumer_assignment *k = s != NULL ? meta_engine_consumer(s, consumer) : NULL;
    const struct asset_group *g = k != NULL                        ? &k->group
                                  : s != NULL && consumer.len == 0 ? &s->now->group
                                                                   : NULL;
    if (g != NULL && group_has_log(g) && asset_group_has(g, slice_str(c->self)) &&
        *find(c, s->account, stream, consumer) == NULL)
        add(c, s->account, stream, consumer);
}

void js_converge_on_change(struct js_clustered *c, const struct meta_change *m)
{
    JS_ASSERT_API_LOOP(c->node);
    const struct stream_assignment *s = m->stream;
    slice consumer = m->consumer != NULL ? m->consumer->name : SLICE_EMPTY;
    const struct asset_group *g = m->consumer != NULL ? &m->consumer->group : &s->group;
    bool here = m->effect == META_RUN || js_clustered_lingers(c, m);
    struct converging **at = find(c, m->account, s->config.name, consumer);
    bool needed = here && converge_needed(g, replicas_of(s, m->consumer));
    if (*at != NULL) {
        (*at)->reports = 0;
        /* Ephemeral consumers migrate faster, because a stopping server waits for them. */
        (*at)->pace = m->consumer != NULL && m->consumer->config.durable_name.len == 0 ? STEP_DELAY_MIN / 5
                                                                                       : STEP_DELAY_MIN;
    }
    if (needed && *at == NULL)
        add(c, m->account, s->config.name, consumer);
    else if (needed && !(*at)->away)
        schedule_step(*at, (*at)->pace);
    else if (!needed && *at != NULL)
        end(c, at);
    at =
        m->consumer != NULL ? find(c, m->account, s->config.name, SLICE_EMPTY) : &(struct converging *){NULL};
    if (*at != NULL && !(*at)->away) /* The stream's migration may be waiting for this consumer. */
        schedule_step(*at, STEP_DELAY_MIN);
}

void js_converge_end(struct js_clustered *c)
{
    JS_ASSERT_API_LOOP(c->node);
    for (struct converging *g = c->converging; g != NULL; g = g->next)
        net_disarm(c->node->api_loop, &g->timer);
    js_reopen_end(c);
}

void js_converge_free(struct js_clustered *c)
{
    while (c->converging != NULL) {
        struct converging *g = c->converging;
        c->converging = g->next;
        free(g);
    }
}

void js_converge_add_info(struct js_clustered *c, slice account, slice stream, struct codec_out *cluster)
{
    const struct asset_stream *s = meta_engine_stream(c->table, account, stream);
    if (s == NULL || s->now == NULL || !s->now->group.has_desired || cluster->len < 2)
        return;
    const struct converging *g = *find(c, account, stream, SLICE_EMPTY);
    const char *type = g != NULL && g->led ? g->type : NULL;
    SCOPED_OUT desired = MUST_OUT;
    struct codec_json_writer w = codec_json_writer_on(&desired);
    meta_view_put_desired(js_cluster_peers(c->node->cluster), &w, &s->now->group.desired,
                          type != NULL ? g->text : NULL, type);
    cluster->len--; /* Removes the object's closing brace. */
    codec_out_put(cluster, SLICE_LIT(",\"desired\":"));
    codec_out_put(cluster, codec_out_slice(&desired));
    codec_out_byte(cluster, '}');
}

void js_converge_add_consumer_info(struct js_clustered *c, const struct js_task *t, struct codec_out *info)
{
    /* This cannot match inside a JSON string, where the quotes would be escaped. */
    static const char key[] = "\"cluster\":{";
    const struct asset_stream *s = meta_engine_stream(c->table, t->account, t->stream);
    const struct consumer_assignment *k = s == NULL ? NULL : meta_engine_consumer(s, t->consumer);
    const uint8_t *at =
        k != NULL && k->group.has_desired ? memmem(info->ptr, info->len, key, sizeof key - 1) : NULL;
    if (at == NULL)
        return;
    const struct converging *g = *find(c, t->account, t->stream, t->consumer);
    const char *type = g != NULL && g->led ? g->type : NULL;
    slice all = codec_out_slice(info), rest = slice_from(all, (size_t)(at - all.ptr) + sizeof key - 1);
    struct codec_out out = js_out();
    codec_out_put(&out, slice_first(all, all.len - rest.len));
    codec_out_put(&out, SLICE_LIT("\"desired\":"));
    struct codec_json_writer w = codec_json_writer_on(&out);
    meta_view_put_desired(js_cluster_peers(c->node->cluster), &w, &k->group.desired,
                          type != NULL ? g->text : NULL, type);
    codec_out_put(&out, slice_starts(rest, SLICE_LIT("}")) ? SLICE_EMPTY : SLICE_LIT(","));
    codec_out_put(&out, rest);
    free(codec_out_ok(&out) ? info->ptr : out.ptr);
    if (codec_out_ok(&out))
        *info = out;
}
