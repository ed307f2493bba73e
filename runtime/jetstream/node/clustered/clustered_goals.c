#include "jetstream/node/clustered/clustered_goals.h"

#include "base/arena.h"
#include "base/log_fields.h"
#include "jetstream/assignments/group_builder.h"
#include "jetstream/node/clustered/clustered_api.h"
#include "jetstream/node/clustered/clustered_holder.h"
#include "jetstream/node/clustered/clustered_marks.h"
#include "jetstream/node/clustered/clustered_reopen.h"
#include "jetstream/node/clustered/clustered_reply.h"
#include "jetstream/node/clustered/clustered_restored.h"
#include "jetstream/node/clustered/clustered_stored.h"
#include "jetstream/node/clustered/copy_evidence.h"
#include "jetstream/node/replica/group_member.h"
#include "raft/rollback.h"
#include "jetstream/stream/shortage.h"

static const struct asset_group *group_of(const struct meta_change *m)
{
    return m->consumer != NULL ? &m->consumer->group : &m->stream->group;
}

/* ---- the client ---- */

struct js_waiter *js_clustered_client(const struct js_clustered *c, const struct meta_change *m,
                                      enum js_task_kind kind)
{
    const struct stream_assignment *s = m->stream;
    const struct consumer_assignment *k = m->consumer;
    char cancel[JS_NAME_MAX + 40];
    SCOPED_OUT client = MUST_OUT;
    struct codec_json_writer json = codec_json_writer_on(&client);
    codec_json_write(&json, &client_info_table, k != NULL ? &k->client : &s->client);
    struct js_task request = {.kind = kind,
                              .account = m->account,
                              .stream = s->config.name,
                              .consumer = k != NULL ? k->name : SLICE_EMPTY,
                              .client = codec_out_slice(&client),
                              .subject = k != NULL ? k->subject : s->subject,
                              .reply = k != NULL ? k->reply : s->reply};
    if (kind == JS_STREAM_UPDATE && s->group.has_desired && s->group.desired.cancel_move) {
        snprintf(cancel, sizeof cancel, "$JS.API.STREAM.CANCEL_MOVE.%.*s", LOG_SLICE(s->config.name));
        request.subject = slice_str(cancel);
    }
    struct js_waiter *w = js_waiter_copy(c->node, &request);
    if (w != NULL && kind == JS_STREAM_UPDATE)
        w->consumer_count = js_task_count_consumers(c->node, &request);
    return w;
}

/* Returns whether a client waits for a change that was committed just now. The later steps of a migration
 * repeat the reply subject, and a restore replies by itself. */
static bool has_client(const struct meta_change *m, bool shared)
{
    const struct consumer_assignment *k = m->consumer;
    slice subject = k != NULL ? k->subject : m->stream->subject,
          reply = k != NULL ? k->reply : m->stream->reply;
    if (m->effect != META_RUN)
        return m->effect == META_REMOVED && reply.len > 0 && (shared || m->member);
    if (k == NULL && m->stream->restore_state.len > 0)
        return false;
    bool repeats = k != NULL ? m->old_consumer != NULL && slice_eq(m->old_consumer->reply, reply)
                             : m->old_stream != NULL && slice_eq(m->old_stream->reply, reply);
    return shared ? subject.len > 0 && !repeats : m->member && reply.len > 0;
}

/* ---- the wanted state ---- */

static bool has_valid_peers(const struct asset_group *g)
{
    for (size_t i = 0; i < g->peers.count; i++) {
        if (g->peers.items[i].len != sizeof(raft_id))
            return false;
    }
    return true;
}

static struct raft_assignment describe_assignment(const struct js_clustered *c,
                                                  const struct stream_assignment *s,
                                                  const struct asset_group *g)
{
    struct raft_assignment a = {.incomplete = js_stored_was_for_other_volume(c),
                                .may_begin_again = js_holder_accepts_loss(c, s)};
    /* A server that is only a target does not run the group yet, so it has no entries and cannot vote. */
    for (size_t i = 0, n = 0; i < g->peers.count && n < RAFT_ASSIGNED_MAX; i++) {
        if (g->peers.items[i].len == sizeof(raft_id))
            a.servers[n++] = raft_id_of((const char *)g->peers.items[i].ptr);
    }
    return a;
}

/* Returns whether the meta entry that is being applied was created after this server started. It is false for
 * staged changes, which are reported later and may be older than the last entry. */
static bool applies_live_entry(const struct js_clustered *c)
{
    struct raft_group *g = js_cluster_meta(c->node->cluster);
    if (g == NULL || !c->settled || c->staging || js_group_state(g).processed >= c->applied)
        return false;
    const struct raft *raft = raft_node_raft(raft_group_node(g));
    return raft_entry_follows_start(raft, raft_term_at(raft, c->applied), c->applied);
}

/* Returns whether an earlier process may have led the group, although the meta log on this disk lacked its
 * assignment. The disk may be a restored snapshot. */
static bool may_have_led(const struct js_clustered *c, const struct meta_change *m)
{
    bool creates = m->consumer != NULL ? m->old_consumer == NULL : m->old_stream == NULL;
    return !js_stored_is_reviewed(c) && !(creates && applies_live_entry(c));
}

/* Builds the configuration of this server's replica for the goal, or returns NULL on allocation failure.
 * `predates_start` says that the assignment is older than this process. A server that has lost its disk gets
 * such assignments from the meta group's log again. Its empty log is then a loss, and its vote must not elect
 * a replica that lacks committed entries. `restores` says that the assignment creates the stream from a
 * backup. Only then is a learner's group new, because any other learner may have been a voting member
 * before. */
static struct replica_config *describe_replica(const struct js_clustered *c, struct js_goal *goal,
                                               const struct meta_change *m, bool fresh, bool predates_start,
                                               bool restores)
{
    const struct asset_group *g = group_of(m);
    slice self = slice_make(c->self, strlen(c->self));
    struct codec_json_strings me = {.count = 1, .items = &self};
    bool sole = group_founder(g, self);
    const struct codec_json_strings *peers = sole ? &me : &g->peers;
    bool lingers = group_lingers(g, self);
    raft_id *ids = arena_array(goal->own.arena, peers->count + lingers, sizeof *ids);
    struct replica_config *replica = arena_alloc(goal->own.arena, sizeof *replica);
    if (arena_failed(goal->own.arena))
        return NULL;
    for (size_t i = 0; i < peers->count; i++)
        ids[i] = raft_id_of((const char *)peers->items[i].ptr);
    if (lingers)
        ids[peers->count] = js_cluster_self(c->node->cluster);
    /* A sole founder counts as new, because no other server can have a longer log. */
    bool is_new = sole || (fresh && !predates_start);
    /* Until a restored stream's group has had a leader, all its logs are empty, and only one server has the
     * messages. So the other servers are learners (members without a vote) after a restart too. A learner
     * whose log has entries is promoted at once. */
    bool learner = !sole && !lingers && group_learner(g, self, !fresh && !restores);
    /* Only a preferred member begins in term 1. A restored disk may have lost an earlier log of this group,
     * whose terms must not be used again (raft/rollback.c). */
    bool is_first = is_new && fresh && (restores || g->store == STORE_MEMORY || !may_have_led(c, m));
    goal->replica = replica;
    *replica = (struct replica_config){.meta_index = c->staging ? 0 : c->applied,
                                       .assignment = describe_assignment(c, m->stream, g)};
    goal->founds = sole || (g->scale_up && !g->has_desired && slice_eq(g->preferred, self));
    replica->group = (struct js_group_config){
        .name = arena_copy(goal->own.arena, g->name),
        .peers = ids,
        .peer_count = peers->count + lingers,
        .memory = g->store == STORE_MEMORY,
        .fresh = is_new && (restores || !learner),
        .preferred = is_first && slice_eq(g->has_desired ? g->desired.preferred : g->preferred, self),
        .learner = learner};
    return replica;
}

/* Returns true if a migration is replacing this server's replica, and none of the desired peers is a learner
 * any more. The servers report their usage at different moments, so a replica must stop counting toward the
 * account's usage before its successor starts. */
static bool is_replaced(const struct asset_group *g, slice self)
{
    const struct codec_json_strings *next = &g->desired.peers;
    bool replaced = g->has_desired && next->count > 1 && g->desired.members.count > 0;
    for (size_t i = 0; replaced && i < next->count; i++)
        replaced = !slice_eq(next->items[i], self) && !group_learner(g, next->items[i], true);
    return replaced;
}

/* Returns true if this server's replica is surplus during a migration. A move appends its new servers to the
 * peers, so the first num_replicas peers are the original ones. */
static bool is_surplus_replica(const struct stream_assignment *s, slice self)
{
    for (size_t i = 0; i < s->group.peers.count && (int64_t)i < s->config.num_replicas; i++) {
        if (slice_eq(s->group.peers.items[i], self))
            return is_replaced(&s->group, self);
    }
    return s->group.has_desired;
}

/* Fills in the goal for a stream. `fresh` says that the assignment was committed just now. Returns false on
 * allocation failure, as do the other functions that describe a goal. */
static bool describe_stream(const struct js_clustered *c, struct js_goal *g, const struct meta_change *m,
                            bool fresh)
{
    const struct stream_assignment *s = m->stream;
    bool restores = m->old_stream == NULL && s->restore_state.len > 0 && !s->group.has_desired;
    g->revocable = !g->shared && fresh && m->member && m->old_stream == NULL && !s->predates_start;
    if (group_has_log(&s->group)) {
        struct replica_config *r = describe_replica(c, g, m, fresh, s->predates_start, restores);
        if (r == NULL)
            return false;
        r->sync = arena_copy(g->own.arena, s->sync);
        r->awaits_consumers = !fresh && s->config.retention != RETENTION_LIMITS;
        r->awaits_copy = js_holder_awaits_copy(c, s, r->group.fresh);
        /* The server that has received a backup founds the group only once. */
        g->founds = g->founds && !js_holder_has_left_group(c, s);
        /* A stream that was on another volume may begin again empty, so this server must not start in term 1
         * (raft/rollback.c). */
        if (g->founds && js_stored_find_mark(c, s, MARK_AWAY) != COPY_NO)
            r->group.preferred = false;
        const struct copy_evidence evidence = js_copy_of_assignment(c, m->account, s);
        r->unrestored = copy_lacks_backup(&evidence);
        if (s->group.scale_up && !s->group.has_desired && s->group.preferred.len == sizeof(raft_id))
            r->founder = raft_id_of((const char *)s->group.preferred.ptr);
        r->extra = is_surplus_replica(s, slice_str(c->self));
        r->migrating = s->group.has_desired;
        r->creates = r->group.fresh && m->old_stream == NULL && g->client != NULL;
    }
    return stream_assignment_config(s, &g->own.config);
}

static bool describe_consumer(const struct js_clustered *c, struct js_goal *g, const struct meta_change *m,
                              bool fresh)
{
    const struct consumer_assignment *k = m->consumer;
    g->revocable = !g->shared && fresh && m->member && m->old_consumer == NULL && !k->predates_start;
    /* The assignment's initial state is not used if it may be outdated: a restored memory stream may have
     * lost its messages since, and a memory consumer its state. If nothing was lost, a peer has that
     * state. */
    bool moves_now =
        m->old_consumer != NULL && !slice_eq(m->old_consumer->state, k->state) && applies_live_entry(c);
    bool may_be_outdated = !moves_now && (k->recovered || k->predates_start || may_have_led(c, m));
    if ((m->stream->config.storage == STORE_FILE && !k->config.mem_storage) || !may_be_outdated)
        g->state = arena_copy(g->own.arena, k->state);
    /* If this server's volume was replaced, a consumer without stored state waits until a client resets it.
     */
    slice lost = consumer_assignment_state_after_loss(k, &m->stream->config);
    if (lost.len > 0 && !group_has_log(&k->group) && m->stream->config.storage == STORE_FILE &&
        (k->recovered || k->predates_start) && js_cluster_had_other_volume(c->node->cluster))
        g->state = lost;
    if (group_has_log(&k->group)) {
        struct replica_config *r = describe_replica(c, g, m, fresh, k->predates_start, false);
        if (r == NULL)
            return false;
        r->state = g->state;
        g->founds |= k->state.len > 0; /* Every replica begins with the assignment's state. */
    }
    return consumer_config_copy(&g->own.consumer_config, &k->config);
}

/* A request that creates a consumer for sourcing also resets it (control/task.c), so a replay must not serve
 * that request again. A mirror or source that does wait for the reply repeats its request. */
static bool may_replay_reset(const struct js_clustered *c, const struct meta_change *m)
{
    const struct consumer_assignment *k = m->consumer;
    return k != NULL && m->effect == META_RUN && k->config.sourcing && k->predates_start &&
           !applies_live_entry(c);
}

static bool describe_goal(const struct js_clustered *c, struct js_goal *g, const struct meta_change *m,
                          bool again)
{
    const struct consumer_assignment *k = m->consumer;
    bool runs = m->effect == META_RUN, fresh = !again && !(k != NULL ? k->recovered : m->stream->recovered);
    g->created = js_time_ns(k != NULL ? k->created : m->stream->created);
    g->shared = group_has_log(group_of(m)) || (k != NULL && runs && k->state.len > 0) ||
                (m->old_consumer != NULL && group_has_log(&m->old_consumer->group));
    if (fresh && has_client(m, g->shared) && !may_replay_reset(c, m)) {
        g->client = js_clustered_client(c, m,
                                        k != NULL ? runs ? JS_CONSUMER_UPDATE : JS_CONSUMER_DELETE
                                        : runs    ? JS_STREAM_UPDATE
                                                  : JS_STREAM_DELETE);
        if (g->client == NULL)
            return false;
    }
    if (!runs) {
        g->advises = fresh && m->effect == META_REMOVED && js_removal_deletes(g->why);
        return true;
    }
    g->advises = g->client != NULL || (!g->shared && !again);
    g->reopens = again && k == NULL;
    g->own.arena = arena_new(0);
    if (!group_has_log(group_of(m)))
        g->group = arena_copy(g->own.arena, group_of(m)->name);
    return (k != NULL ? describe_consumer : describe_stream)(c, g, m, fresh) && !arena_failed(g->own.arena);
}

/* ---- results ---- */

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

/* Leaves the client's reply to another server. */
static void drop_client(struct js_goal *g)
{
    js_waiter_free(g->client);
    g->client = NULL;
}

/* Reports the failed goal to the meta leader, which replies to the client and revokes a new creation. */
static void report_failure(struct js_clustered *c, slice account, const struct js_goal *g)
{
    enum js_task_kind create = g->consumer.len > 0 ? JS_CONSUMER_CREATE : JS_STREAM_CREATE;
    enum js_task_kind update = g->consumer.len > 0 ? JS_CONSUMER_UPDATE : JS_STREAM_UPDATE;
    const struct js_task t = {.kind = g->revocable ? create : update,
                              .account = account,
                              .stream = g->name,
                              .consumer = g->consumer,
                              .created = g->created};
    js_clustered_failed(c, &t, &g->failure);
}

/* Handles a stream or consumer that failed to start. Unless its assignment can be revoked, this server
 * retries. A lack of memory or file descriptors is temporary, so the client gets no error for it. */
static void handle_failed_asset_start(struct js_clustered *c, struct js_goal *g)
{
    slice account = g->account->account->name;
    /* If file descriptors are lacking, the server retries the start and reports no error. The client could
     * otherwise be told of a failure while the assignment still exists. */
    const bool lacks_descriptors = g->restored == NULL && js_failure_is_fd_shortage(&g->failure);
    g->revocable &= !lacks_descriptors;
    bool absent = g->result == JS_GOAL_ABSENT;
    bool passes = lacks_descriptors || (!g->revocable && js_failure_is_memory(&g->failure));
    bool only_copy = g->result == JS_GOAL_FAILED && g->founds && g->replica->group.memory;
    if (!absent || !g->shared)
        log_about(c->node->options.log, LOG_WRN, log_consumer(account, g->name, g->consumer),
                  "JetStream could not run '%.*s > %.*s%s%.*s': %s", LOG_SLICE(account), LOG_SLICE(g->name),
                  g->consumer.len > 0 ? " > " : "", ROOT_TEXT(g->consumer), g->failure.text);
    if (!g->shared && !passes && (g->revocable || g->client != NULL))
        report_failure(c, account, g);
    if (!g->shared || passes || absent || (g->replica != NULL && !g->led))
        drop_client(g);
    /* The only replica of a memory stream is not closed for the retry, because that would lose its
     * messages. */
    if (!g->revocable && !absent)
        js_reopen_schedule(g->account, g->name, g->stream, g->replica != NULL && !only_copy);
    else if (!absent && g->consumer.len > 0) /* The meta leader may fail before it revokes the creation. */
        js_reopen_schedule(g->account, g->name, g->stream, false);
}

/* Handles the end of a removal. The leader replies to a delete, or every member if there is no leader. The
 * delete is committed, so a member that has failed reports success even if it still has its files. */
static void removal_ended(struct js_clustered *c, struct js_goal *g)
{
    bool of_stream = g->consumer.len == 0;
    if (of_stream && g->client == NULL && g->advises && g->led && g->result == JS_GOAL_ENDED)
        js_api_stream_deleted(c->node->api, g->account->account->name, g->name, js_node_wall(c->node));
    if (g->shared && !g->led)
        drop_client(g);
    else if (g->assigned && g->result == JS_GOAL_FAILED)
        g->result = JS_GOAL_ENDED;
    if (of_stream)
        js_clustered_name_freed(g->account, g->name, g->created);
}

/* Handles the result of a goal, which is either a removal or the running of an asset. */
static void finished(struct js_goal *g)
{
    struct js_clustered *c = g->account->node->clustered;
    if (c->ended || g->result == JS_GOAL_INTERRUPTED)
        return;
    if (g->want == JS_WANT_REMOVED)
        removal_ended(c, g);
    else if (g->result != JS_GOAL_OPENED && g->result != JS_GOAL_UPDATED)
        handle_failed_asset_start(c, g);
    else if (!g->shared && g->consumer.len == 0)
        js_holder_note_open(c, g->account->account->name, g->name, g->created);
}

/* Refuses the client of a goal whose stream or account is not here, unless another server can reply. */
static void refuse_goal(struct js_clustered *c, slice account, struct js_goal *g)
{
    if (g->shared || (g->client == NULL && !g->revocable))
        return;
    if (g->want == JS_WANT_RUNNING) {
        report_failure(c, account, g);
        return;
    }
    js_waiter_set_result(g->client, &g->failure);
    js_clustered_complete(c, g->client);
    g->client = NULL;
}

/* Replaces the failure by the reason why the stream is offline, if it is. That is more useful than "not
 * found". */
static void explain_absence(const struct js_clustered *c, const struct meta_change *m, struct js_failure *why)
{
    const struct copy_evidence e = js_copy_of_assignment(c, m->account, m->stream);
    const struct copy_verdict v = copy_judge(&e);
    if (v.action == COPY_OFFLINE)
        js_copy_fail(c, v, why);
}

static bool post_goal(struct js_clustered *c, const struct meta_change *m, enum js_removal_reason why,
                      bool again)
{
    JS_ASSERT_API_LOOP(c->node);
    struct js_account *a = js_account_find(c->node, m->account);
    slice name = m->stream->config.name;
    bool runs = m->effect == META_RUN, enabled = a != NULL && a->state == JS_ACCOUNT_ON;
    if (!runs && !m->member && js_node_hosted(c->node, m->account, name) == NULL)
        return true;
    if (runs && !has_valid_peers(group_of(m))) {
        log_err(c->node->options.log, "the assignment of stream '%.*s' cannot be applied", LOG_SLICE(name));
        return true;
    }
    struct js_goal *g = js_goal_new(runs ? JS_WANT_RUNNING : JS_WANT_REMOVED, name,
                                    m->consumer != NULL ? m->consumer->name : SLICE_EMPTY);
    g->why = why;
    if (!describe_goal(c, g, m, again)) {
        js_goal_free(g);
        return false;
    }
    g->assigned = true;
    g->finished = finished;
    if (enabled && js_goal_address(g, a)) {
        g->mark = js_marks_next(c, g->shard);
        js_goal_send(g);
        return true;
    }
    if (!enabled)
        js_fail(&g->failure, JS_ERR_NOT_ENABLED_FOR_ACCOUNT);
    bool had_memory = g->failure.error != JS_ERR_INSUFFICIENT_RESOURCES;
    explain_absence(c, m, &g->failure);
    if (had_memory)
        refuse_goal(c, m->account, g);
    js_goal_free(g);
    return had_memory;
}

bool js_clustered_want(struct js_clustered *c, const struct meta_change *m, bool again)
{
    assert(m->effect == META_RUN);
    return post_goal(c, m, JS_REMOVAL_REQUESTED, again);
}

bool js_clustered_want_removal(struct js_clustered *c, const struct meta_change *m,
                               enum js_removal_reason why, bool again)
{
    assert(m->effect != META_RUN);
    return post_goal(c, m, why, again);
}
