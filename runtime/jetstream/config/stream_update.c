/* Checks which fields of a stream an update may change (docs/spec/jetstream-api.md 7.5). */
#include "jetstream/config/document.h"
#include "jetstream/config/metadata.h"
#include "jetstream/config/stream_config.h"
#include "jetstream/config/tier_settings.h"
#include <stdlib.h>

/* A sealed stream has no max_age, and its discard policy keeps max_msgs and max_bytes from removing anything.
 */
static bool may_remove_sealed(const struct stream_config *old, const struct stream_config *next)
{
    int64_t before = old->max_msgs_per_subject, after = next->max_msgs_per_subject;
    return (after > 0 && (before <= 0 || after < before)) ||
           (next->retention == RETENTION_INTEREST && old->retention != RETENTION_INTEREST) ||
           (next->allow_msg_ttl && !old->allow_msg_ttl);
}

/* Returns the error text for the first forbidden change in an update, or NULL. */
static const char *forbidden_change(const struct stream_config *old, const struct stream_config *next)
{
    if (old->storage != next->storage)
        return "stream configuration update can not change storage type";
    if (old->retention != next->retention &&
        (old->retention == RETENTION_WORKQUEUE || next->retention == RETENTION_WORKQUEUE))
        return "stream configuration update can not change retention policy to/from workqueue";
    if (old->sealed && !next->sealed)
        return "stream configuration update can not unseal a sealed stream";
    if (old->deny_delete && !next->deny_delete)
        return "stream configuration update can not cancel deny message deletes";
    if (old->deny_purge && !next->deny_purge)
        return "stream configuration update can not cancel deny purge";
    if (old->sealed && may_remove_sealed(old, next))
        return "stream configuration update can not remove messages of a sealed stream";
    return NULL;
}

static const char *forbidden_feature(const struct stream_config *old, const struct stream_config *next)
{
    if (old->allow_msg_ttl && !next->allow_msg_ttl)
        return "message TTL status can not be disabled";
    if (old->allow_msg_counter != next->allow_msg_counter)
        return "stream configuration update can not change message counter setting";
    if (old->allow_msg_schedules && !next->allow_msg_schedules)
        return "message schedules can not be disabled";
    if (old->persist_mode != next->persist_mode)
        return "stream configuration update can not change persist mode";
    slice origin = js_metadata_get(&next->metadata, TIER_RECOVER_KEY);
    if (origin.len > 0 && !slice_eq(origin, js_metadata_get(&old->metadata, TIER_RECOVER_KEY)))
        return "only a new stream can be recovered from a tier";
    return NULL;
}

/* Returns whether the update leaves the mirror unchanged or removes it. No other change is allowed. */
static bool keeps_mirror(const struct stream_config *old, const struct stream_config *next)
{
    return !next->has_mirror ||
           (old->has_mirror && js_document_equal(&stream_source_table, &old->mirror, &next->mirror));
}

bool stream_config_check_update(const struct stream_config *old, struct stream_config *next,
                                struct js_failure *f)
{
    const char *why = forbidden_change(old, next);
    if (why == NULL && !keeps_mirror(old, next))
        return js_fail(f, JS_ERR_STREAM_MIRROR_NOT_UPDATABLE);
    if (why == NULL)
        why = forbidden_feature(old, next);
    if (why != NULL)
        return js_fail_text(f, JS_ERR_STREAM_INVALID_CONFIG, "%s", why);
    /* Ignore a raised first_seq, because the Go server would purge the messages below it. */
    if (next->first_seq > old->first_seq)
        next->first_seq = old->first_seq;
    if (next->sealed) {
        next->max_age = 0;
        next->discard = STORE_DISCARD_NEW;
        next->deny_delete = next->deny_purge = true;
        next->allow_rollup_hdrs = false;
    }
    return true;
}

bool stream_config_equal(const struct stream_config *a, const struct stream_config *b)
{
    struct stream_config x = *a, y = *b;
    struct codec_json_pair *mx = js_metadata_for_storage(&x.metadata, 0),
                           *my = js_metadata_for_storage(&y.metadata, 0);
    bool equal = js_document_equal(&stream_config_table, &x, &y);
    free(mx);
    free(my);
    return equal;
}

bool stream_rules_differ(const struct stream_config *old, const struct stream_config *next)
{
    struct stream_config moved = *next;
    moved.num_replicas = old->num_replicas;
    moved.placement = old->placement;
    moved.has_placement = old->has_placement;
    return !stream_config_equal(old, &moved);
}
