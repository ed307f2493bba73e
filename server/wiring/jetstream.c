#include "server/wiring/jetstream.h"

#include "base/duration.h"
#include "fabric/fabric.h"
#include "fabric/gateway/gateways.h"
#include "fabric/leaf/leaf_nodes.h"
#include "client/login_record.h"
#include "jetstream/node/view.h"
#include "server/process/processors.h"
#include "base/size.h"
#include "server/wiring/mqtt.h"
#include "server/wiring/store_place.h"
#include "server/wiring/tier.h"

#include <midge/subject.h>

#include <errno.h>
#include <ftw.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define MEMORY_UNKNOWN (INT64_C(256) << 20)
#define BUFFERED_MSGS  100000
#define BUFFERED_SIZE  ((size_t)128 << 20)
#define SYNC_INTERVAL  (120 * NS_PER_SECOND)

/* Returns the default max_memory: three quarters of the memory that the process may use. */
static int64_t memory_for_streams(struct log *log)
{
    const char *limit = getenv("GOMEMLIMIT");
    if (limit != NULL && limit[0] != '\0' && strcmp(limit, "off") != 0 && memory_limit_of_environment() == 0)
        log_wrn(log, "GOMEMLIMIT is ignored: it must be a number of bytes, or end in KiB, MiB, GiB or TiB");
    int64_t usable = memory_usable("");
    return usable == 0 ? MEMORY_UNKNOWN : usable / 4 * 3;
}

/* The bytes that add_size has counted. It is thread-local because nftw passes no context to its callback. */
static _Thread_local int64_t store_bytes;

static int add_size(const char *, const struct stat *st, int type, struct FTW *)
{
    store_bytes += type == FTW_F ? (int64_t)st->st_blocks * 512 : 0;
    return 0;
}

/* Returns the default max_storage: three quarters of the disk's free space plus the space that the streams
 * already occupy, so that a restart does not lower the limit. If `dir` does not exist, its nearest existing
 * ancestor is measured. */
static int64_t storage_for_streams(struct disk *disk, const char *dir)
{
    char path[DISK_PATH_MAX];
    uint64_t free_bytes, total;
    snprintf(path, sizeof path, "%s", dir);
    while (disk_space(disk, path, &free_bytes, &total) != 0) {
        char *slash = strrchr(path, '/');
        if (strcmp(path, ".") == 0 || strcmp(path, "/") == 0)
            return INT64_MAX;
        if (slash == NULL)
            snprintf(path, sizeof path, ".");
        else
            slash[slash == path] = '\0';
    }
    store_bytes = 0;
    if (strcmp(path, dir) == 0)
        nftw(dir, add_size, 16, FTW_PHYS);
    return ((int64_t)free_bytes + store_bytes) / 4 * 3;
}

static struct js_server_limits limits_of(const struct options *o)
{
    const struct opt_jetstream *js = &o->jetstream;
    return (struct js_server_limits){.max_ack_pending = js->limits.max_ack_pending,
                                     .max_request_batch = js->limits.max_request_batch,
                                     .duplicate_window = js->limits.duplicate_window_ns,
                                     .default_max_consumers = js->limits.default_max_consumers,
                                     .has_tier = js->tier.given,
                                     .limit_consumers = o->hardening.limit_consumers};
}

static struct js_batch_limits batches_of(const struct opt_jetstream_limits *l)
{
    return (struct js_batch_limits){.per_stream = size_clamp(l->batch_per_stream),
                                    .total = l->batch_total > 0 ? l->batch_total : 0,
                                    .max_msgs = size_clamp(l->batch_msgs),
                                    .timeout_ns = l->batch_timeout_ns > 0 ? l->batch_timeout_ns : 0};
}

/* Returns whether an earlier route has the same host and port, and so leads to the same server. */
static bool is_listed_before(const struct options *o, size_t route)
{
    const struct fabric_url *all = o->cluster.routes, *r = &all[route];
    size_t i = 0;
    while (i < route && !(slice_eq(all[i].host, r->host) && all[i].port == r->port))
        i++;
    return i < route;
}

/* Returns the expected number of servers: one for each distinct route URL, and for each gateway URL of
 * another cluster. */
static unsigned servers_expected(const struct options *o)
{
    size_t count = 0;
    for (size_t i = 0; i < o->cluster.route_count; i++)
        count += !is_listed_before(o, i);
    for (size_t i = 0; i < o->gateway.remote_count; i++) {
        const struct gateway_remote *remote = &o->gateway.remotes[i];
        count += slice_eq(remote->name, o->cluster.name) ? 0 : remote->url_count;
    }
    return (unsigned)count;
}

static bool check_no_tpm(const struct opt_jetstream *js, char why[256])
{
    if (js->tpm.keys_file.len == 0)
        return true;
    snprintf(why, 256, "%s",
             js->key.len > 0 ? "JetStream encryption key may not be used with TPM options"
                             : "TPM functionality is not supported on this platform");
    return false;
}

static bool denies_raft(const struct leaf_remote *r)
{
    for (size_t i = 0; i < r->deny_imports.count; i++) {
        if (codec_subject_subset(SLICE_LIT("$NRG.>"), r->deny_imports.items[i]))
            return true;
    }
    return false;
}

bool jetstream_has_hub(const struct options *o)
{
    slice system = o->system_account.len > 0 ? o->system_account : SLICE_LIT(ACCOUNT_SYSTEM);
    for (size_t i = 0; i < o->leafnodes.remote_count; i++) {
        if (slice_eq(o->leafnodes.remotes[i].account, system))
            return !denies_raft(&o->leafnodes.remotes[i]);
    }
    return false;
}

bool jetstream_is_clustered(const struct options *o)
{
    return o->cluster.port != 0 || o->gateway.port != 0 ||
           (o->jetstream.enabled && slice_eq_str(o->jetstream.extension_hint, "will_extend") &&
            jetstream_has_hub(o));
}

static void add_volume_as_login_digest_key(void *host, slice volume, bool is_own)
{
    login_record_add_digest_key(host, volume, is_own);
}

static struct js_features get_js_features(const struct options *o)
{
    return (struct js_features){.ack_v2 = options_feature(o, OPT_FEATURE_ACK_FC_V2),
                                .api_reply_v2 = options_feature(o, OPT_FEATURE_API_REPLY_V2),
                                .snapshots_sources = options_feature(o, OPT_FEATURE_SNAPSHOT_SOURCES),
                                .no_ranges = !options_feature(o, OPT_FEATURE_RAFT_DELETE_RANGE)};
}

static enum js_stale_reads get_stale_reads_policy(const struct opt_jetstream *js)
{
    return !js->has_stale_reads ? JS_STALE_INFOS : js->stale_reads ? JS_STALE_ALL : JS_STALE_NONE;
}

struct js_node *jetstream_open(const struct options *o, struct client_host *h, bool (*connected)(void *ctx),
                               void (*identified)(void *ctx, uint64_t id, uint64_t members),
                               bool (*recall_finding)(void *ctx, const struct finding *, int64_t *age),
                               void *ctx, char err[JETSTREAM_ERROR_MAX])
{
    const struct opt_jetstream *js = &o->jetstream;
    bool hub = jetstream_has_hub(o), shared = jetstream_is_clustered(o);
    if (shared && o->cluster.route_count == 0 && !hub) {
        snprintf(err, JETSTREAM_ERROR_MAX,
                 "Can't start JetStream: JetStream cluster requires configured routes or solicited leafnode "
                 "for the system account");
        return NULL;
    }
    if (hub && !shared)
        log_inf(h->log, "Standalone server started in clustered mode do not support extending domains");
    char chosen[DISK_PATH_MAX];
    const char *dir =
        store_place_choose_directory(js, h->env->disk, h->log, chosen, err, JETSTREAM_ERROR_MAX);
    if (dir == NULL)
        return NULL;
    const struct js_node_options no = {
        .env = h->env,
        .log = h->log,
        .loops = net_workers(h->loops),
        .delivery = h->delivery,
        .accounts = &h->accounts,
        .dir = dir,
        .max_memory = js->has_max_memory && js->max_memory >= 0 ? js->max_memory : memory_for_streams(h->log),
        .max_storage = js->has_max_storage && js->max_storage >= 0 ? js->max_storage
                                                                   : storage_for_streams(h->env->disk, dir),
        .sync = js->sync == OPT_SYNC_INTERVAL ? STORE_SYNC_INTERVAL : STORE_SYNC_ALWAYS,
        .sync_interval_ns = js->sync == OPT_SYNC_INTERVAL ? js->sync_interval_ns : SYNC_INTERVAL,
        .keys = {.key = js->key,
                 .prev_key = js->prev_key,
                 .cipher = js->aes ? STORE_CIPHER_AES : STORE_CIPHER_CHACHA},
        .limits = limits_of(o),
        .max_queued_messages = (uint64_t)o->mqtt.max_queued_messages,
        .max_queued_bytes = (uint64_t)o->mqtt.max_queued_bytes,
        .queues_give_way_to_all = o->mqtt.queues_give_way_to_all,
        .batches = batches_of(&js->limits),
        .max_payload = o->max_payload,
        .max_pending = o->max_pending,
        .max_concurrent_io = (unsigned)js->max_concurrent_io,
        .max_buffered_msgs = js->max_buffered_msgs > 0 ? size_clamp(js->max_buffered_msgs) : BUFFERED_MSGS,
        .max_buffered_size = js->max_buffered_size > 0 ? size_clamp(js->max_buffered_size) : BUFFERED_SIZE,
        .server = client_settings(h)->info.server_name,
        .version = SLICE_LIT(OPTIONS_VERSION),
        .domain = js->domain,
        .has_leaf_links = o->leafnodes.port != 0 || o->leafnodes.remote_count > 0 || o->cluster.port != 0,
        .mqtt_edge = mqtt_is_edge(o),
        .mqtt_site = mqtt_is_leaf_with_own_streams(o),
        .system_account = o->system_account.len > 0 ? o->system_account : SLICE_LIT(ACCOUNT_SYSTEM),
        .confirm_change = js->confirm_change,
        .lenient = !js->strict,
        .max_requests = size_clamp(js->request_queue),
        .max_infos = size_clamp(js->info_queue),
        .features = get_js_features(o),
        .clustering = {.on = shared,
                       .name = o->cluster.name.len > 0         ? o->cluster.name
                               : shared                        ? client_settings(h)->info.server_name
                               : o->leafnodes.remote_count > 0 ? o->server_name
                                                               : SLICE_EMPTY,
                       .has_hub = hub && !slice_eq_str(js->extension_hint, "no_extend"),
                       .expected = servers_expected(o),
                       .max_ha_assets = js->limits.max_ha_assets,
                       .unique_tag = js->unique_tag,
                       .stale_reads = get_stale_reads_policy(js),
                       .acks_written = js->acks_written,
                       .balances_leaders = js->balance_leaders,
                       .meta_entries = js->meta_compact,
                       .meta_bytes = js->meta_compact_size,
                       .max_catchup = js->max_catchup,
                       .connected = connected,
                       .identified = identified,
                       .ctx = ctx,
                       .routes_are_drained = fabric_routes_answered_ping},
        .recall_finding = recall_finding,
        .recall_ctx = ctx,
        .knows_volume = o->mqtt.l.port != 0 ? add_volume_as_login_digest_key : NULL,
        .knows_volume_ctx = h,
    };
    char why[JS_NODE_ERROR_MAX];
    log_inf(h->log, "Starting JetStream");
    struct js_node *n = check_no_tpm(js, why) ? js_node_new(&no, why) : NULL;
    if (n == NULL) {
        snprintf(err, JETSTREAM_ERROR_MAX, "Can't start JetStream: %s", why);
        return NULL;
    }
    tier_locate(js_view_options(n), o->server_name);
    tier_follow_options(js_view_options(n), &js->tier, no.max_storage);
    return n;
}

void jetstream_reload(struct js_node *n, const struct options *o, struct log *log)
{
    const struct opt_jetstream *js = &o->jetstream;
    const struct js_node_options *now = js_view_options(n);
    const struct js_node_limits limits = {
        .on = js->enabled,
        .max_memory = js->has_max_memory && js->max_memory >= 0 ? js->max_memory : now->max_memory,
        .max_storage = js->has_max_storage && js->max_storage >= 0 ? js->max_storage : now->max_storage,
        .max_payload = o->max_payload,
        .server = limits_of(o),
        .max_queued_messages = (uint64_t)o->mqtt.max_queued_messages,
        .max_queued_bytes = (uint64_t)o->mqtt.max_queued_bytes,
        .queues_give_way_to_all = o->mqtt.queues_give_way_to_all,
        .batches = batches_of(&js->limits),
        .max_ha_assets = js->limits.max_ha_assets,
        .meta_entries = js->meta_compact,
        .meta_bytes = js->meta_compact_size,
        .stale_reads = get_stale_reads_policy(js),
        .acks_written = js->acks_written,
        .balances_leaders = js->balance_leaders,
        .features = get_js_features(o),
    };
    if (js->enabled && js->store_dir.len > 0 && !slice_eq_str(js->store_dir, now->dir))
        log_wrn(log, "JetStream stays in \"%s\" until the server is restarted", now->dir);
    if (js->enabled && now->clustering.on && o->cluster.route_count == 0 && !jetstream_has_hub(o))
        log_wrn(log, "The server will not start with this configuration: a member of a JetStream cluster "
                     "needs routes, or a leaf node remote for the system account");
    tier_follow_options(now, &js->tier, limits.max_storage);
    js_node_limit(n, &limits);
}
