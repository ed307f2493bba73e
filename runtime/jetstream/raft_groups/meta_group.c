/* Runs the meta group, the Raft group of all JetStream servers of a domain: its bootstrap, its size and
 * its elections (docs/spec/raft.md 9.1, 9.2). The upper layer interprets its entries. */
#include "jetstream/raft_groups/manager_private.h"

#include "base/container_of.h"
#include "base/duration.h"
#include "delivery/event.h"
#include "jetstream/config/document.h"
#include "jetstream/config/js_time.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>

#define META       SLICE_LIT("_meta_")
#define CHECK_SIZE (60 * NS_PER_SECOND)
#define ADVISORY   "io.nats.jetstream.advisory.v1.domain_leader_elected"
#define CAMPAIGNS  5u
/* The smallest initial size of the meta group. A group of one server would never learn of the others. */
#define BOOT_SIZE_MIN 2u

/* ---- changes of leader ---- */

void js_meta_request_statsz(const struct js_cluster *c)
{
    struct js_wire *w = &c->wires[c->api_loop->index];
    js_wire_publish(w, w->account, SLICE_LIT("$SYS.REQ.SERVER.PING.STATSZ"), SLICE_EMPTY, SLICE_EMPTY);
}

static void advise_elected(const struct js_cluster *c)
{
    const slice subject = SLICE_LIT("$JS.EVENT.ADVISORY.DOMAIN.LEADER_ELECTED");
    const struct js_wire *w = &c->wires[c->api_loop->index];
    SCOPED_OUT out = js_out();
    struct codec_json_writer j = codec_json_writer_on(&out);
    char id[9];
    if (!event_is_wanted(w->delivery, w->account, subject))
        return;
    raft_id_text(c->self, id);
    codec_json_object(&j);
    event_put_head(w->delivery, &j, ADVISORY);
    codec_json_put_string(&j, "leader", slice_str(id));
    codec_json_key(&j, SLICE_LIT("replicas"));
    js_group_put_replicas(c, c->meta.group, true, &j);
    codec_json_put_string(&j, "cluster", c->options.cluster);
    if (c->options.domain.len > 0)
        codec_json_put_string(&j, "domain", c->options.domain);
    codec_json_object_end(&j);
    event_send(w->delivery, w->account, subject, &out);
}

static void log_leader(const struct js_cluster *c, raft_id leader)
{
    struct log *log = c->options.log;
    const struct js_peer *p = js_peers_find(js_cluster_peers(c), leader);
    if (leader == 0)
        log_inf(log, "JetStream cluster no metadata leader");
    else if (p == NULL)
        log_inf(log, "JetStream cluster new remote metadata leader");
    else if (p->cluster.len == 0)
        log_inf(log, "JetStream cluster new metadata leader: %.*s", LOG_SLICE(p->name));
    else
        log_inf(log, "JetStream cluster new metadata leader: %.*s/%.*s", LOG_SLICE(p->name),
                LOG_SLICE(p->cluster));
}

/* Makes the leader lower the group's expected size, once all expected servers are online and some of them
 * have no JetStream. */
static void check_size(struct js_cluster *c)
{
    const struct js_peers *all = js_cluster_peers(c);
    size_t online = 0, with = 0;
    const struct raft_status s = js_group_state(c->meta.group);
    for (size_t i = 0; i < all->count; i++) {
        online += all->list[i].online;
        with += all->list[i].online && all->list[i].jetstream;
    }
    if (s.peers.count >= s.size || online < s.size || with >= s.size)
        return;
    log_dbg(c->options.log, "Adjusting JetStream cluster size from %u to %zu", s.size, with);
    js_group_notify(c->meta.group, (struct raft_event){.type = RAFT_EV_BOOT_SIZE, .index = with});
}

static void report_leader(struct js_cluster *c)
{
    struct js_meta_group *m = &c->meta;
    const struct raft_status s = js_group_state(m->group);
    if (m->led && s.leading == m->leads && s.leader == m->leader)
        return;
    if (s.leader == c->self && !s.leading)
        return; /* This server is elected, but has to apply its own log before it leads. */
    m->led = true;
    m->leads = s.leading;
    m->leader = s.leader;
    if (!s.leading) {
        log_leader(c, s.leader);
        return;
    }
    log_inf(c->options.log, "Self is new JetStream cluster metadata leader");
    if (c->restarts.unled != 0) /* The hello records the quorum's restart, and tells the followers. */
        js_identity_send_hello(c);
    advise_elected(c);
    js_meta_request_statsz(c);
    check_size(c);
    m->size_checked = c->api_loop->now;
}

static void run_leader_task(struct net_task *task, struct net_loop *)
{
    struct js_cluster *c = CONTAINER_OF(task, struct js_cluster, meta.leader_task);
    c->meta.leader_task_posted = false;
    if (c->meta.group != NULL)
        report_leader(c);
}

/* ---- between the group and the upper layer ---- */

static const struct raft_upper *upper(const struct js_cluster *c)
{
    return c->options.meta == NULL ? NULL : &c->options.meta->raft;
}

static void on_apply(void *ctx, uint64_t index, uint64_t term, const struct raft_entry *entries, size_t count)
{
    struct js_cluster *c = ctx;
    if (upper(c) != NULL)
        upper(c)->apply(c->options.meta_ctx, index, term, entries, count);
    else
        js_group_applied(c->meta.group, index, index);
}

static void on_snapshot(void *ctx, uint64_t index, slice data)
{
    struct js_cluster *c = ctx;
    if (upper(c) != NULL)
        upper(c)->apply_snapshot(c->options.meta_ctx, index, data);
    else
        js_group_applied(c->meta.group, index, index);
}

bool js_meta_discard(struct js_cluster *c, const struct raft_peers *members)
{
    const struct js_meta_upper *user = c->options.meta;
    if (user != NULL && user->begin_again != NULL && !user->begin_again(c->options.meta_ctx))
        return false;
    raft_node_discard(raft_group_node(c->meta.group), members);
    js_restarts_clear_history(c);
    js_meetings_withdraw_start_time(c);
    return true;
}

static void on_note(void *ctx, const struct raft_effect *note)
{
    struct js_cluster *c = ctx;
    struct js_meta_group *m = &c->meta;
    if ((note->note == RAFT_NOTE_LEADER || note->note == RAFT_NOTE_NOT_LEADER) && !m->leader_task_posted) {
        m->leader_task_posted = true;
        net_post(c->api_loop, &m->leader_task);
    }
    if (note->note == RAFT_NOTE_MEMBERS)
        js_identity_report(c);
    if (note->note == RAFT_NOTE_DIVERGED && js_meta_discard(c, NULL))
        log_wrn(c->options.log, "JetStream fetches the cluster's assignments again: " JS_ROLLBACK_TEXT);
    if (note->note == RAFT_NOTE_CLOSED && raft_node_error(raft_group_node(m->group)) != -ECANCELED)
        log_err(c->options.log, "The JetStream meta group is closed: its log could not be written: %s",
                strerror(-raft_node_error(raft_group_node(m->group))));
    if (note->note == RAFT_NOTE_REOPENED)
        log_inf(c->options.log, "The JetStream meta group is open again");
    if (note->note == RAFT_NOTE_WAITING)
        js_group_log_waiting(c, m->group, SLICE_EMPTY, SLICE_EMPTY, SLICE_EMPTY);
    if (note->note == RAFT_NOTE_GROUP_EXISTS)
        log_inf(c->options.log, "JetStream cluster exists already, waiting for its metadata leader");
    if (upper(c) != NULL)
        upper(c)->note(c->options.meta_ctx, note);
}

static void on_refused(void *ctx, slice data, enum raft_rc why)
{
    struct js_cluster *c = ctx;
    if (upper(c) != NULL)
        upper(c)->refused(c->options.meta_ctx, data, why);
}

/* ---- the first leader ---- */

/* Lowers the expected size of a new group to the number of servers with JetStream. A new group expects as
 * many servers as the configuration names routes, and some of those may have no JetStream. */
static void lower_boot_size(struct js_cluster *c, const struct raft_status *s)
{
    const struct js_peers *all = js_cluster_peers(c);
    size_t with = 0;
    for (size_t i = 0; i < all->count; i++)
        with += all->list[i].jetstream;
    if (with >= all->count || all->count < s->size || with == s->size)
        return;
    log_inf(c->options.log, "Adjusting JetStream expected peer set size to %zu from original %u", with,
            s->size);
    js_group_notify(c->meta.group, (struct raft_event){.type = RAFT_EV_BOOT_SIZE, .index = with});
}

static void campaign(void *);

static void campaign_within(struct js_cluster *c, int64_t least, int64_t most)
{
    uint64_t random;
    env_random(c->options.env, &random, sizeof random);
    int64_t wait = least + (int64_t)(random % (uint64_t)(most - least));
    net_arm(c->api_loop, &c->meta.campaign, c->api_loop->now + wait, campaign, c);
}

/* Campaigns soon after the start of a new group, and again after a split vote, at most CAMPAIGNS times. A new
 * group need not wait for the election timeout, which allows for a leader that is only slow. Later elections
 * follow that timeout. */
static void campaign(void *ctx)
{
    struct js_cluster *c = ctx;
    const struct raft_status s = js_group_state(c->meta.group);
    if (s.leader != 0 || s.had_leader || s.observer || c->meta.campaigns++ == CAMPAIGNS)
        return;
    js_group_notify(c->meta.group, (struct raft_event){.type = RAFT_EV_CAMPAIGN});
    campaign_within(c, NS_PER_SECOND, 2 * NS_PER_SECOND);
}

/* Returns whether other servers are connected, but no event of theirs has arrived. Servers with different
 * system accounts connect, but none of their JetStream traffic passes. */
static bool hears_no_connected_server(const struct js_cluster *c)
{
    return js_cluster_peers(c)->count == 1 && c->options.connected(c->options.connected_ctx);
}

static void run_periodic_checks(void *ctx)
{
    struct js_cluster *c = ctx;
    struct js_meta_group *m = &c->meta;
    const struct raft_status s = js_group_state(m->group);
    if (s.leader == 0 && !s.had_leader)
        lower_boot_size(c, &s);
    if (s.snapshot_index != m->saved) {
        m->saved = s.snapshot_index;
        m->saved_at = env_wall_ns(c->options.env);
    }
    if (s.leading && c->api_loop->now - m->size_checked >= CHECK_SIZE) {
        m->size_checked = c->api_loop->now;
        check_size(c);
    }
    m->unheard_checks = hears_no_connected_server(c) ? m->unheard_checks + 1 : 0;
    js_identity_tick(c, &s);
    js_generations_tick(c);
    js_clocks_check(c);
    js_fitness_check(c);
    net_arm(c->api_loop, &m->watch, c->api_loop->now + NS_PER_SECOND, run_periodic_checks, c);
}

void js_meta_online(struct js_cluster *c)
{
    js_meta_request_statsz(c);
    if (c->meta.boots)
        js_meta_campaign(c);
}

void js_meta_campaign(struct js_cluster *c)
{
    c->meta.campaigns = 0;
    net_disarm(c->api_loop, &c->meta.campaign);
    campaign_within(c, RAFT_CAMPAIGN_MIN, RAFT_CAMPAIGN_MAX);
}

/* A server becomes a member by replying to a heartbeat, and the next regular one may be a second away. */
void js_meta_heartbeat(struct js_cluster *c)
{
    if (c->meta.group != NULL)
        js_group_notify(c->meta.group, (struct raft_event){.type = RAFT_EV_HEARTBEAT});
}

/* ---- lifecycle ---- */

static bool has_members(const struct js_cluster *c)
{
    char path[DISK_PATH_MAX];
    struct disk_stat st;
    int n = snprintf(path, sizeof path, "%s/%.*s/_js_/_meta_/peers.idx", c->options.dir,
                     LOG_SLICE(c->wires[c->api_loop->index].account->name));
    return (size_t)n < sizeof path && disk_stat(c->options.env->disk, path, &st) != -ENOENT;
}

int js_meta_open(struct js_cluster *c, unsigned expected)
{
    static const struct raft_upper between = {on_apply, on_snapshot, on_note, on_refused};
    struct js_meta_group *m = &c->meta;
    struct raft_node_config config = {
        .group = META,
        .block_size = RAFT_LOG_BLOCK_META,
        .keep_commit = true,
        .raft = {.observer = js_hub_leads(c)},
        .boot = {.size = expected > BOOT_SIZE_MIN ? expected : BOOT_SIZE_MIN, .count = 1, .ids = &c->self},
    };
    assert(m->group == NULL);
    log_inf(c->options.log, "Starting JetStream cluster");
    log_inf(c->options.log, "Creating JetStream metadata controller");
    m->boots = !has_members(c);
    log_inf(c->options.log,
            m->boots ? "JetStream cluster bootstrapping" : "JetStream cluster recovering state");
    m->leader_task.fn = run_leader_task;
    int rc = js_cluster_open_group(c, c->api_loop->index, &config, &between, c, NULL, &m->group);
    if (rc != 0)
        return rc;
    const struct raft_status s = js_group_state(m->group);
    m->saved = s.snapshot_index;
    m->saved_at = STORE_TIME_NONE;
    net_arm(c->api_loop, &m->watch, c->api_loop->now + NS_PER_SECOND, run_periodic_checks, c);
    return 0;
}

void js_meta_close(struct js_cluster *c)
{
    net_disarm(c->api_loop, &c->meta.watch);
    net_disarm(c->api_loop, &c->meta.campaign);
    c->meta.group = NULL; /* The API loop's Raft shard closes the group. */
}

struct raft_group *js_cluster_meta(const struct js_cluster *c)
{
    return c->meta.group;
}

#define NO_LEADER_TEXT "JetStream has not established contact with a meta leader"

/* Both values count seconds, and are far above what a restart or a busy disk takes. */
enum { CHECKS_TO_EXPLAIN = 15, CHECKS_TO_FAIL_DISK = 10 };

/* Writes a health text about the servers that a new cluster waits for. Returns whether the text applies,
 * because the cluster is new and lacks some of its servers. */
static bool explain_founding(const struct js_cluster *c, const struct raft_status *s,
                             char text[JS_HEALTH_TEXT])
{
    const struct js_peers *peers = js_cluster_peers(c);
    uint32_t online = 1;
    for (size_t i = 0; i < peers->count; i++)
        online += peers->list[i].online && peers->list[i].id != c->self;
    snprintf(text, JS_HEALTH_TEXT,
             NO_LEADER_TEXT
             ": %u of %u servers are connected, and a new cluster waits for all that its routes list",
             online, s->size);
    return s->pindex == 0 && s->peers.count < s->size && online < s->size;
}

const char *js_cluster_health_error(const struct js_cluster *c, char text[JS_HEALTH_TEXT])
{
    if (c->meta.group == NULL)
        return "JetStream meta layer is not running";
    const struct raft_status s = js_group_state(c->meta.group);
    if (s.role == RAFT_CLOSED)
        return "JetStream meta layer is not running";
    if (c->identity.kept_out)
        return JS_KEPT_OUT_TEXT;
    /* A server with a stalled disk counts toward no quorum. */
    if (c->fitness.stalled_checks >= CHECKS_TO_FAIL_DISK)
        return "JetStream's disk has not completed a write for ten seconds";
    if (s.leader == 0 && s.pindex > 0 && c->meta.unheard_checks >= CHECKS_TO_EXPLAIN)
        return NO_LEADER_TEXT
            ": other servers are connected, but none replies in this system account. If you "
            "are changing that account, restart the other members now, without waiting for "
            "this one";
    if (s.leader == 0)
        return explain_founding(c, &s, text) ? text
                                             : js_group_explain(c, c->meta.group, NO_LEADER_TEXT, text);
    if (!js_group_has_member(&s, js_cluster_self(c)))
        return "JetStream is not a member of the meta group; " JS_REJOIN_TEXT;
    if (js_clocks_differ(c))
        return "JetStream found the system clock more than 10s away from those of the other servers";
    if (js_group_health_error(c, c->meta.group, text) == NULL)
        return NULL;
    return js_group_explain(c, c->meta.group, "JetStream is not current with the meta leader", text);
}

/* Writes the fields about pending work. The request counts are always 0, because midge does not queue
 * requests here. `snapshot` shows the part of the log that no snapshot covers yet. */
static void put_pending_fields(const struct js_cluster *c, const struct raft_status *s,
                               struct codec_json_writer *w)
{
    static const char *const none[] = {"pending", "pending_requests", "pending_infos"};
    for (size_t i = 0; i < countof(none); i++)
        codec_json_put_uint(w, none[i], 0);
    codec_json_key(w, SLICE_LIT("snapshot"));
    codec_json_object(w);
    codec_json_put_uint(w, "pending_entries", s->pindex - s->snapshot_index);
    codec_json_put_uint(w, "pending_size", s->log_bytes);
    js_time_put(w, "last_time", c->meta.saved_at);
    if (c->meta.save_took > 0)
        codec_json_put_int(w, "last_duration", c->meta.save_took);
    codec_json_object_end(w);
}

void js_cluster_note_snapshot(struct js_cluster *c, int64_t ns)
{
    c->meta.save_took = ns;
}

bool js_cluster_leads(const struct js_cluster *c)
{
    return c->meta.leads;
}

void js_cluster_put_meta(const struct js_cluster *c, struct codec_json_writer *w)
{
    char id[9];
    const struct raft_status s = js_group_state(c->meta.group);
    const struct js_peer *leader = js_peers_find(js_cluster_peers(c), s.leader);
    codec_json_put_string(w, "name", c->options.cluster);
    if (leader != NULL) {
        raft_id_text(s.leader, id);
        codec_json_put_string(w, "leader", leader->name);
        codec_json_put_string(w, "peer", slice_str(id));
    }
    codec_json_key(w, SLICE_LIT("replicas"));
    js_group_put_replicas(c, c->meta.group, false, w);
    codec_json_put_uint(w, "cluster_size", s.size);
    codec_json_put_uint(w, "quorum_needed", s.quorum);
    if (s.rescued)
        codec_json_put_bool(w, "rescue", true);
    put_pending_fields(c, &s, w);
}
