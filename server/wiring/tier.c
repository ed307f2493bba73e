#include "server/wiring/tier.h"

#include "jetstream/raft_groups/peers.h"
#include "jetstream/directory/volume.h"
#include "server/s3/s3.h"
#include "store/files.h"
#include "tier/members.h"
#include "tier/place.h"

#include <unistd.h>

#define DEFAULT_CACHE (INT64_C(1) << 30)

struct bucket *tier_open_bucket(struct env *env, const struct opt_tier *o, const char *store_dir,
                                struct log *log)
{
    char own[DISK_PATH_MAX];
    const char *witness = store_dir != NULL && files_path(own, store_dir, TIER_DIRECTORY) ? own : NULL;
    struct s3_config s3 = opt_tier_s3_config(env, o);
    s3.caller_retries = store_dir != NULL; /* A command has no store. */
    if (env->bucket != NULL)
        return env->bucket;
    return opt_tier_is_directory(o)
               ? bucket_directory(env->disk, (const char *)o->url.ptr + strlen(TIER_FILE_SCHEME), witness,
                                  log)
               : s3_open(&s3);
}

/* The cache counts toward max_file_store, and must not crowd out the streams. */
static uint64_t cache_of(const struct opt_tier *o, int64_t max_file_store, struct log *log)
{
    int64_t wanted = o->has_cache               ? o->cache
                     : opt_tier_is_directory(o) ? 0
                                                : DEFAULT_CACHE,
            most = max_file_store / 4;
    if (max_file_store < 0 || wanted <= most)
        return (uint64_t)wanted;
    if (o->has_cache)
        log_wrn(log, "JetStream tier limits its cache to %lld bytes, a quarter of max_file_store",
                (long long)most);
    return (uint64_t)most;
}

void tier_follow_options(const struct js_node_options *node, const struct opt_tier *o, int64_t max_file_store)
{
    struct bucket *bucket = o->given ? tier_open_bucket(node->env, o, node->dir, node->log) : NULL;
    const struct tier_service_settings settings = {cache_of(o, max_file_store, node->log),
                                                   o->given ? (size_t)o->subject_cache : TIER_SUBJECT_CACHE,
                                                   o->deletion_grace_ns, o->read_only};
    if (node->clustering.on)
        tier_service_set_member(node->tier, js_peer_id(node->server));
    if (o->given && bucket == NULL)
        log_err(node->log, "out of memory: JetStream cannot set up its tier");
    else
        tier_service_configure(node->tier, bucket, &settings);
}

void tier_locate(const struct js_node_options *node, slice server_name)
{
    char host[256] = "", path[DISK_PATH_MAX];
    if (node->env->bucket == NULL) /* A simulation must not depend on the machine. */
        (void)gethostname(host, sizeof host - 1);
    tier_service_locate(node->tier, files_path(path, node->dir, "jetstream/" VOLUME_FILE) ? path : "",
                        slice_str(host), server_name);
}
