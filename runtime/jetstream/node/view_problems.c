/* Finds the problems that the API loop can see. view_streams.c has those of the shards. */
#include "jetstream/node/view_problems.h"

#include "account/loader.h"
#include "base/memory_budget.h"
#include "jetstream/directory/owner.h"
#include "jetstream/node/clustered/clustered.h"
#include "jetstream/node/hosted/hosted_stream.h"

/* The meta leader counts a connected member as offline after this long without a reply. */
#define SILENT_NS (10 * NS_PER_SECOND)
/* Without a meta leader, a member counts as offline after this long without its STATSZ, which is due every
 * ten seconds. */
#define NO_STATSZ_NS    (15 * NS_PER_SECOND)
#define ASSETS_PER_STEP 1024
#define MIB             1048576.0

/* ---- the members ---- */

/* Returns true if the server is offline or unresponsive. A server that hangs keeps its connections, so only
 * the meta leader notices that at once. */
static bool is_offline_or_silent(const struct js_node *n, raft_id id)
{
    const struct js_peer *p = js_peers_find(js_cluster_peers(n->cluster), id);
    const struct raft_group *meta = js_cluster_meta(n->cluster);
    struct raft_peer_status s;
    if (id == js_cluster_self(n->cluster))
        return false;
    if (p == NULL || !p->online)
        return true;
    if (meta != NULL && js_group_state(meta).leader == 0)
        return p->reported_at != 0 && env_mono_ns(n->options.env) - p->reported_at > NO_STATSZ_NS;
    bool leads = meta != NULL && js_cluster_leads(n->cluster);
    for (size_t i = 0; leads && raft_peer_at(raft_node_raft(raft_group_node(meta)), i, &s); i++) {
        if (s.id != id)
            continue;
        /* A member that hung before the election has never replied to this leader. */
        int64_t since = s.last_heard > 0 ? s.last_heard : js_group_state(meta).leader_since;
        return since > 0 && raft_group_now(meta) - since > SILENT_NS;
    }
    return false;
}

/* Returns an empty status on a standalone server. */
static struct raft_status meta_status(const struct js_node *n)
{
    const struct raft_group *meta = n->cluster == NULL ? NULL : js_cluster_meta(n->cluster);
    if (meta == NULL)
        return (struct raft_status){.role = RAFT_CLOSED};
    return js_group_state(meta);
}

static size_t count_online(const struct js_node *n, const struct raft_status *meta)
{
    size_t online = 0;
    for (size_t i = 0; i < meta->peers.count; i++)
        online += !is_offline_or_silent(n, meta->peers.ids[i]);
    return online;
}

void js_find_member_problems(const struct js_node *n, const struct finding_sink *sink)
{
    char text[JS_HEALTH_TEXT];
    const char *error = js_view_member_error(n, text);
    const struct raft_status meta = meta_status(n);
    enum problem problem = PROBLEM_MEMBER_UNFIT;
    if (error == NULL && (error = js_view_adoption(n)) == NULL)
        return;
    if (meta.role != RAFT_CLOSED && meta.leader == 0 && js_view_volume_error(n) == NULL &&
        !n->clustered->expelled && !js_cluster_is_kept_out(n->cluster))
        problem = count_online(n, &meta) < meta.quorum ? PROBLEM_NO_QUORUM : PROBLEM_NO_META_LEADER;
    problem_report(sink, problem, (struct finding){0}, "%s", error);
}

static void find_offline_members(const struct js_node *n, const struct finding_sink *sink)
{
    const struct raft_status meta = meta_status(n);
    char id[9], unknown[16];
    for (size_t i = 0; i < meta.peers.count; i++) {
        if (!is_offline_or_silent(n, meta.peers.ids[i]))
            continue;
        const struct js_peer *p = js_peers_find(js_cluster_peers(n->cluster), meta.peers.ids[i]);
        slice name = p != NULL ? p->name : js_cluster_former_name(n->cluster, meta.peers.ids[i]);
        raft_id_text(meta.peers.ids[i], id);
        snprintf(unknown, sizeof unknown, "peer %s", id);
        sink->take(
            sink->ctx,
            &(struct finding){.problem = PROBLEM_SERVER_OFFLINE,
                              .subject = name.len > 0 ? name : slice_str(unknown),
                              .detail = p != NULL && p->online
                                            ? SLICE_LIT("it is connected, but its JetStream does not reply")
                                            : SLICE_EMPTY});
    }
}

/* ---- limits ---- */

static void check_limit(const struct finding_sink *sink, enum problem problem, double used, double reserved,
                        double limit)
{
    if (problem_is_near_storage_limit(used, reserved, limit))
        problem_report(sink, problem, (struct finding){0}, "%.1f of %.1f MiB are in use", used / MIB,
                       limit / MIB);
}

static void add_reservations(void *ctx, const struct js_account_view *account)
{
    double *reserved = ctx;
    reserved[STORE_FILE] += (double)account->reserved_storage;
    reserved[STORE_MEMORY] += (double)account->reserved_memory;
}

static void find_server_limits(const struct js_node *n, const struct finding_sink *sink)
{
    double storage = (double)atomic_load(&n->storage), max_storage = (double)js_view_max(n, false);
    double memory = (double)atomic_load(&n->memory), max_memory = (double)js_view_max(n, true);
    uint64_t free_bytes, size, refused_at = (uint64_t)atomic_load(&n->limit_logged);
    /* The tier's cache does not count, because it shrinks when messages need the space. */
    storage -= (double)tier_service_cached(n->options.tier);
    double reserved[USAGE_KINDS] = {0};
    if (problem_is_near_limit(storage, max_storage) || problem_is_near_limit(memory, max_memory))
        js_view_accounts(n, add_reservations, reserved);
    check_limit(sink, PROBLEM_STORAGE_NEAR_LIMIT, storage, reserved[STORE_FILE], max_storage);
    check_limit(sink, PROBLEM_MEMORY_NEAR_LIMIT, memory, reserved[STORE_MEMORY], max_memory);
    if (disk_space(n->root.disk, n->dir, &free_bytes, &size) == 0)
        check_limit(sink, PROBLEM_DISK_ALMOST_FULL, (double)size - (double)free_bytes, 0, (double)size);
    if (refused_at != 0)
        problem_report(sink, PROBLEM_PUBLISHES_REFUSED, (struct finding){.stamp = refused_at}, "%s",
                       max_storage >= 0 && storage >= max_storage ? "it has reached max_file_store"
                       : max_memory >= 0 && memory >= max_memory && memory > 0
                           ? "it has reached max_memory_store"
                       : memory_budget_pressure(n->options.env->memory) >= MEMORY_SHORT
                           ? "the process is near its memory limit"
                           : "the log names the limit");
}

/* Returns what max_bytes reserves of an account's limit, for each replica of a stream in this tier. */
static double reserved_in_tier(const struct catalog_account *m, unsigned tier, enum store_kind kind)
{
    double all_replicas = 0;
    for (unsigned replicas = 1; replicas <= JS_REPLICAS_MAX; replicas++) {
        if (!m->limits.tiered || replicas == tier)
            all_replicas += (double)replicas * (double)catalog_account_totals(m, replicas).reserved[kind];
    }
    return all_replicas / tier;
}

/* Reports an account that is near its limits. Only the replica tiers (R1, R3 and so on) that have streams
 * here are checked, because the others may have no limit of their own. */
static void find_account_limits(const struct js_account *a, const struct finding_sink *sink)
{
    const struct catalog_account *m = catalog_find_account(a->node->meta, a->account->name);
    if (m != NULL && m->limit_refusals > 0)
        problem_report(sink, PROBLEM_REQUESTS_REFUSED,
                       (struct finding){.account = a->account->name,
                                        .subject = SLICE_LIT("jetstream"),
                                        .stamp = m->limit_refusals},
                       "%s", m->last_limit);
    for (int kind = 0; kind < USAGE_KINDS; kind++) {
        for (unsigned tier = 1; tier < USAGE_TIERS; tier++) {
            uint64_t limit, room = account_usage_room(&a->usage, tier, (enum store_kind)kind, &limit);
            if (account_usage_local(&a->usage, tier, (enum store_kind)kind) == 0 ||
                !problem_is_near_storage_limit(
                    (double)(limit - room), m != NULL ? reserved_in_tier(m, tier, (enum store_kind)kind) : 0,
                    (double)limit))
                continue;
            problem_report(sink, PROBLEM_ACCOUNT_NEAR_LIMIT, (struct finding){.account = a->account->name},
                           "it uses %.0f%% of its %s storage", 100 * (double)(limit - room) / (double)limit,
                           kind == STORE_MEMORY ? "memory" : "file");
            return;
        }
    }
}

/* ---- the store ---- */

static void find_set_aside(const struct js_node *n, const struct finding_sink *sink)
{
    const struct js_set_aside_totals aside = js_view_set_aside(n);
    SCOPED_OUT command = MUST_OUT;
    if (aside.items == 0)
        return;
    owner_put_command(&command, &n->root, "set-aside");
    problem_report(sink, PROBLEM_DATA_SET_ASIDE, (struct finding){0},
                   "%llu item%s with %llu bytes; to list them, run: %.*s", (unsigned long long)aside.items,
                   aside.items == 1 ? "" : "s", (unsigned long long)aside.bytes,
                   ROOT_TEXT(codec_out_slice(&command)));
}

/* ---- streams that do not run ---- */

struct search {
    const struct js_node *node;
    const struct finding_sink *sink;
};

static void report_unrecovered(void *ctx, slice account, struct js_failed_stream stream)
{
    const struct search *s = ctx;
    const struct finding about = {
        .account = account, .stream = stream.name, .is_predicate = !stream.is_missing};
    bool early = js_view_is_recovering(s->node);
    /* An operator may have removed the directory on purpose, so the health check must still pass. */
    if (stream.is_missing)
        problem_report(s->sink, PROBLEM_STREAM_OFFLINE, about, JS_STREAM_MISSING_TEXT);
    else
        problem_report(s->sink, early ? PROBLEM_STREAM_NOT_READY : PROBLEM_STREAM_FAILED, about, "%s",
                       early ? "is not recovered yet" : "could not be recovered");
}

static bool lacks_jetstream(const struct accounts_ref *accounts, slice name)
{
    const struct account_jetstream *js = accounts_jetstream_of(accounts_now(accounts), name);
    return js != NULL && !js->enabled;
}

static void report_absent(void *ctx, slice account, slice stream, const char *why)
{
    const struct search *s = ctx;
    const struct accounts_ref *accounts = s->node->options.accounts;
    const struct finding about = {.account = account};
    if (stream.len == 0 && accounts_is_gone(accounts, account))
        problem_report(s->sink, PROBLEM_ACCOUNT_WITHDRAWN, about, "has streams, but no valid JWT");
    else if (stream.len == 0)
        problem_report(s->sink, PROBLEM_ACCOUNT_MISSING, about, "could not be resolved");
    else if (lacks_jetstream(accounts, account) && accounts_can_load(accounts, account))
        problem_report(s->sink, PROBLEM_ACCOUNT_WITHDRAWN, about,
                       "has streams, but no valid JWT that grants storage");
    else if (lacks_jetstream(accounts, account))
        problem_report(s->sink, PROBLEM_JETSTREAM_DISABLED,
                       (struct finding){
                           .account = account, .stream = stream, .is_predicate = s->node->clustered == NULL},
                       "%s", s->node->clustered == NULL ? "could not be recovered" : "stream not found");
    else if (s->node->clustered != NULL)
        problem_report(s->sink, PROBLEM_STREAM_NOT_READY,
                       (struct finding){.account = account, .stream = stream}, "stream not found%s%s",
                       why != NULL ? ": " : "", why != NULL ? why : "");
    else
        report_unrecovered(ctx, account, (struct js_failed_stream){.name = stream});
}

static void report_lost_volume(void *ctx, slice account, slice stream, const char *why)
{
    problem_report(((const struct search *)ctx)->sink, PROBLEM_STREAM_AWAITS_VOLUME,
                   (struct finding){.account = account, .stream = stream}, "%s", why);
}

void js_find_node_problems(const struct js_node *n, const struct finding_sink *sink)
{
    JS_ASSERT_API_LOOP(n);
    struct search s = {n, sink};
    struct tier_service_stats tier;
    js_view_unrecovered(n, report_unrecovered, &s);
    js_view_absent(n, report_absent, report_lost_volume, &s);
    find_offline_members(n, sink);
    find_server_limits(n, sink);
    find_set_aside(n, sink);
    for (const struct js_account *a = n->accounts; a != NULL; a = a->next)
        find_account_limits(a, sink);
    tier_service_stats(n->options.tier, &tier);
    if (tier.check.text[0] != '\0')
        problem_report(sink, PROBLEM_TIER_UNUSABLE, (struct finding){0}, "%s", tier.check.text);
}

/* ---- streams and consumers whose servers are offline ---- */

/* Reports a stream or consumer that is stopped here or lacks online servers. A missing quorum is reported
 * only if this server has no replica, because a replica reports a missing leader itself and knows more about
 * the cause. */
static void check_assignment(const struct js_node *n, const struct js_assignment_view *v,
                             const struct finding_sink *sink)
{
    const struct finding about = {.account = v->name.account,
                                  .stream = v->name.stream,
                                  .consumer = v->name.consumer,
                                  .passes_probe = true};
    bool is_stream = v->name.consumer.len == 0, is_here = false;
    size_t online = 0;
    for (size_t i = 0; i < v->peers.count; i++) {
        raft_id id = v->peers.items[i].len == sizeof id ? raft_id_of((const char *)v->peers.items[i].ptr) : 0;
        online += !is_offline_or_silent(n, id);
        is_here = is_here || id == js_cluster_self(n->cluster);
    }
    if (is_here && v->stopped != NULL)
        problem_report(sink, is_stream ? PROBLEM_STREAM_OFFLINE : PROBLEM_CONSUMER_OFFLINE, about, "%s",
                       v->stopped);
    /* A client recreates an ephemeral consumer, and the offline server is reported separately. */
    else if (v->is_ephemeral)
        return;
    else if (online == 0)
        problem_report(sink, is_stream ? PROBLEM_STREAM_OFFLINE : PROBLEM_CONSUMER_OFFLINE, about,
                       "none of its servers is online");
    else if (!is_here && online <= v->peers.count / 2)
        problem_report(sink, is_stream ? PROBLEM_STREAM_NO_LEADER : PROBLEM_CONSUMER_NO_LEADER, about,
                       "%zu of its %zu servers are online", online, v->peers.count);
}

bool js_find_offline_assets(const struct js_node *n, struct js_assignment_cursor *at,
                            const struct finding_sink *sink)
{
    struct js_assignment_view v;
    for (int i = 0; i < ASSETS_PER_STEP; i++) {
        if (!js_view_next_assignment(n, at, &v))
            return false;
        check_assignment(n, &v, sink);
    }
    return true;
}
