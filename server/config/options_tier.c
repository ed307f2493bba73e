/* The block jetstream.tier. */
#include "server/config/options_jetstream_private.h"
#include "server/config/options_tier.h"

#include <midge/duration.h>
#include <stdlib.h>

struct s3_config opt_tier_s3_config(struct env *env, const struct opt_tier *o)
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
                              .encryption = o->server_side_encryption,
                              .kms_key_id = o->kms_key_id,
                              .instance_credentials = o->instance_credentials,
                              .proxies = http_proxies_from_environment(),
                              .variable = getenv};
}

bool opt_tier_is_directory(const struct opt_tier *o)
{
    return slice_starts(o->url, SLICE_LIT(TIER_FILE_SCHEME "/"));
}

/* Returns NULL, or a static text that says what is wrong with the block. */
static const char *tier_check_options(const struct opt_tier *o)
{
    const struct s3_config s3 = opt_tier_s3_config(NULL, o);
    if (!o->given)
        return NULL;
    if (o->has_cache && o->cache < 0)
        return "cache must not be negative";
    if (o->subject_cache < 0 || o->subject_cache > (int64_t)2 * TIER_SUBJECT_CACHE)
        return "subject_cache must be from 0 to 8MB";
    if (o->deletion_grace_ns < 0)
        return "deletion_grace must not be negative";
    if (opt_tier_is_directory(o) && o->server_side_encryption.len + o->kms_key_id.len > 0)
        return "a file:// url has no server-side encryption";
    if (opt_tier_is_directory(o))
        return o->endpoint.len > 0 ? "a file:// url has no endpoint" : NULL;
    return slice_starts(o->url, SLICE_LIT("s3://"))
               ? s3_config_check(&s3)
               : "url must be \"s3://BUCKET/PREFIX\" or \"file:///DIRECTORY\"";
}

static bool set_cache(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    struct opt_tier *tier = into;
    tier->has_cache = true;
    if (e->value->type == CFG_INTEGER)
        tier->cache = e->value->integer;
    else if (e->value->type != CFG_STRING || !codec_size_read(e->value->string, &tier->cache))
        opt_error(r, e->value, "Expected a size for the tier's cache, such as 10GB");
    return true;
}

#define OPT_OWNER struct opt_tier
static const struct opt_key keys[] = {
    OPT_KEY(
        "url", OPT_FIELD(OPT_STRING, url), OPT_NONE, OPT_REACH(OPT_AS_PARENT, OPT_UNRELATED),
        "`s3://BUCKET/PREFIX` or `file:///DIRECTORY`. All servers of a cluster must reach the same objects."),
    OPT_KEY("endpoint", OPT_FIELD(OPT_STRING, endpoint),
            OPT_UNSET("`AWS_ENDPOINT_URL_S3`, `AWS_ENDPOINT_URL`, or that of AWS for `region`"),
            OPT_REACH(OPT_AS_PARENT, OPT_UNRELATED),
            "The S3 server, as `https://HOST[:PORT]` or `http://HOST[:PORT]`."),
    OPT_KEY("region", OPT_FIELD(OPT_STRING, region),
            OPT_UNSET("`AWS_REGION`, or `us-east-1` with an `endpoint`"),
            OPT_REACH(OPT_AS_PARENT, OPT_UNRELATED), "The bucket's region."),
    OPT_KEY("address_style", OPT_FIELD(OPT_STRING, address_style),
            OPT_UNSET("`path` with an `endpoint` or a dot in the name"),
            OPT_REACH(OPT_AS_PARENT, OPT_UNRELATED),
            "`virtual` puts the bucket's name in the host name, and `path` in the path."),
    OPT_KEY("ca_file", OPT_FIELD(OPT_STRING, ca_file),
            OPT_UNSET("`AWS_CA_BUNDLE`, or the system's authorities"),
            OPT_REACH(OPT_AS_PARENT, OPT_UNRELATED),
            "Authorities that the certificates of the endpoint and of STS are checked against."),
    OPT_KEY("access_key", OPT_FIELD(OPT_SECRET, access_key), OPT_NONE,
            OPT_REACH(OPT_AS_PARENT, OPT_UNRELATED),
            "Without it, the [other sources of credentials](tiered-storage.md#credentials) apply."),
    OPT_KEY("secret_key", OPT_FIELD(OPT_SECRET, secret_key), OPT_NONE,
            OPT_REACH(OPT_AS_PARENT, OPT_UNRELATED), "The secret of `access_key`."),
    OPT_KEY("session_token", OPT_FIELD(OPT_SECRET, session_token), OPT_NONE,
            OPT_REACH(OPT_AS_PARENT, OPT_UNRELATED), "The token of a temporary `access_key`."),
    OPT_KEY("instance_credentials", OPT_FIELD(OPT_BOOL, instance_credentials), OPT_NONE,
            OPT_REACH(OPT_AS_PARENT, OPT_UNRELATED),
            "Ask the EC2 metadata service for credentials, if no other source is set up."),
    OPT_KEY("cache", OPT_FIELD_SET(OPT_SIZE, cache, set_cache), OPT_UNSET("1GB, or 0 for a directory"),
            OPT_REACH(OPT_AS_PARENT, OPT_UNRELATED),
            "Bytes of downloads that stay on the disk. At most a quarter of `max_file_store` is used, and it "
            "yields to writes."),
    OPT_KEY("subject_cache", OPT_FIELD(OPT_SIZE, subject_cache), OPT_UNSET("4MB"),
            OPT_REACH(OPT_AS_PARENT, OPT_UNRELATED),
            "Bytes of each stream's manifest that [track subjects](tiered-storage.md#limits), up to 8MB."),
    OPT_KEY("deletion_grace", OPT_FIELD(OPT_DURATION, deletion_grace_ns), OPT_UNSET("24h"),
            OPT_REACH(OPT_AS_PARENT, OPT_UNRELATED),
            "How long removed data [stays in the tier](tiered-storage.md#undo-a-mistake-or-free-space). "
            "`\"0s\"` deletes it at once."),
    OPT_KEY("read_only", OPT_FIELD(OPT_BOOL, read_only), OPT_NONE, OPT_REACH(OPT_AS_PARENT, OPT_UNRELATED),
            "The server neither writes to the tier nor deletes from it, as a staging system should."),
    OPT_KEY("server_side_encryption", OPT_FIELD(OPT_STRING, server_side_encryption), OPT_NONE,
            OPT_REACH(OPT_AS_PARENT, OPT_UNRELATED),
            "`AES256`, `aws:kms` or `aws:kms:dsse`: the encryption that each upload asks the S3 server for."),
    OPT_KEY("kms_key_id", OPT_FIELD(OPT_STRING, kms_key_id), OPT_UNSET("the bucket's"),
            OPT_REACH(OPT_AS_PARENT, OPT_UNRELATED), "The key for `aws:kms`."),
};
#undef OPT_OWNER

const struct opt_block opt_tier_block = {OPT_KEYS("jetstream.tier", keys), OPT_IN_OPTIONS(jetstream.tier),
                                         .unknown_before = "unknown field ", .unknown_after = ""};

bool opt_set_tier(struct opt_reader *r, void *into, const struct cfg_entry *e)
{
    struct opt_tier *tier = &((struct opt_jetstream *)into)->tier;
    if (e->value->type != CFG_MAP) {
        opt_error(r, e->value, "Expected a map to define the tier, got %s", cfg_type_name(e->value->type));
        return true;
    }
    tier->given = true;
    tier->subject_cache = TIER_SUBJECT_CACHE;
    tier->deletion_grace_ns = OPT_SECONDS(INT64_C(24) * 3600);
    bool go_on = opt_read_block(r, &opt_tier_block, tier, e->value->map, NULL);
    const char *wrong = tier_check_options(tier);
    if (wrong != NULL)
        opt_error(r, e->value, "tier: %s", wrong);
    return go_on;
}
