#include "server/wiring/tier.h"

#include "jetstream/raft_groups/peers.h"
#include "jetstream/directory/owner.h"
#include "server/s3/s3.h"
#include "store/files.h"
#include "tier/copies.h"
#include "tier/members.h"

#define FILE_SCHEME   "file://"
#define DEFAULT_CACHE (INT64_C(1) << 30)

static struct s3_config s3_config_of(struct env *env, const struct opt_tier *o)
{
    return (struct s3_config){.env = env,
                              .url = o->url,
                              .endpoint = o->endpoint,
                              .region = o->region,
                              .address_style = o->address_style,
                              .ca_file = o->ca_file,
                              .access_key = o->access_key,
                              .secret_key = o->secret_key,
                              .session_token = o->session_token,
                              .instance_credentials = o->instance_credentials,
                              .proxies = http_proxies_from_environment(),
                              .variable = getenv};
}

static bool is_directory(const struct opt_tier *o)
{
    return slice_starts(o->url, SLICE_LIT(FILE_SCHEME "/"));
}

const char *tier_check_options(const struct opt_tier *o)
{
    const struct s3_config s3 = s3_config_of(NULL, o);
    if (!o->given)
        return NULL;
    if (o->has_cache && o->cache < 0)
        return "cache must not be negative";
    if (is_directory(o))
        return o->endpoint.len > 0 ? "a file:// url has no endpoint" : NULL;
    return slice_starts(o->url, SLICE_LIT("s3://"))
               ? s3_config_check(&s3)
               : "url must be \"s3://BUCKET/PREFIX\" or \"file:///DIRECTORY\"";
}

struct bucket *tier_open_bucket(struct env *env, const struct opt_tier *o)
{
    const struct s3_config s3 = s3_config_of(env, o);
    if (env->bucket != NULL)
        return env->bucket;
    return is_directory(o) ? bucket_directory(env->disk, (const char *)o->url.ptr + strlen(FILE_SCHEME))
                           : s3_open(&s3);
}

/* The cache counts toward max_file_store, and must not crowd out the streams. */
static uint64_t cache_of(const struct opt_tier *o, int64_t max_file_store, struct log *log)
{
    int64_t wanted = o->has_cache ? o->cache : is_directory(o) ? 0 : DEFAULT_CACHE, most = max_file_store / 4;
    if (max_file_store < 0 || wanted <= most)
        return (uint64_t)wanted;
    if (o->has_cache)
        log_wrn(log, "JetStream tier limits its cache to %lld bytes, a quarter of max_file_store",
                (long long)most);
    return (uint64_t)most;
}

void tier_follow_options(const struct js_node_options *node, const struct opt_tier *o, int64_t max_file_store)
{
    struct bucket *bucket = o->given ? tier_open_bucket(node->env, o) : NULL;
    char root[DISK_PATH_MAX];
    if (o->given && files_path(root, node->dir, "jetstream"))
        tier_service_check_origin(node->tier, root, ROOT_STAGING);
    if (node->clustering.on)
        tier_service_set_member(node->tier, js_peer_id(node->server));
    if ((o->given && bucket == NULL) ||
        !tier_service_configure(node->tier, bucket, cache_of(o, max_file_store, node->log)))
        log_err(node->log, "out of memory: JetStream cannot set up its tier");
}
