/* Checks a consumer against the other consumers of its stream (docs/spec/jetstream-semantics.md 12.4, 17). */
#include "jetstream/config/metadata.h"
#include "jetstream/config/overlap.h"
#include "jetstream/catalog/catalog_private.h"
#include "jetstream/config/stream_traits.h"

#include <midge/subject.h>

static bool has_counted_key(const struct consumer_config *c)
{
    return js_metadata_get(&c->metadata, JS_COUNTED_KEY).len > 0;
}

bool catalog_consumer_counts_toward_limit(const struct catalog_consumer *c)
{
    return catalog_consumer_is_public(c) || has_counted_key(&c->config);
}

/* Returns true for a readable consumer that is neither `direct` nor `sourcing`. With `claimed`, a direct or
 * sourcing consumer counts too if a client, and not a server, has created it (JS_COUNTED_KEY). */
static bool is_user_created_consumer(const struct catalog_consumer *c, bool claimed)
{
    return !catalog_consumer_is_unreadable(c) &&
           (claimed ? catalog_consumer_counts_toward_limit(c) : catalog_consumer_is_public(c));
}

static uint64_t count_user_created_consumers(const struct catalog_stream *s, bool claimed)
{
    uint64_t count = 0;
    for (size_t i = 0; i < s->consumers.count; i++)
        count += is_user_created_consumer(s->consumers.items[i].value, claimed);
    return count;
}

/* Returns the effective max_consumers, where 0 or less means no limit. The stricter limit of the stream and
 * the account applies, and the server's default only if neither has one. */
static int64_t consumer_limit(const struct catalog_stream *s, int64_t of_stream)
{
    const struct js_account_limits *l = catalog_account_limits(s->account, s->config.num_replicas);
    int64_t most = of_stream, account = l == NULL ? 0 : l->max_consumers;
    if (most <= 0 || (account > 0 && account < most))
        most = account;
    return most > 0 ? most : s->account->meta->options.limits.default_max_consumers;
}

static struct codec_json_strings filters_of(const struct consumer_config *c)
{
    if (c->filter_subjects.count > 0)
        return c->filter_subjects;
    return (struct codec_json_strings){(slice *)&c->filter_subject, c->filter_subject.len > 0};
}

/* Checks the filters of one other consumer against those in `own`. */
static bool check_no_filter_overlap(const struct overlap_index *own, struct codec_json_strings theirs,
                                    size_t *work, struct js_failure *f)
{
    for (size_t i = 0; i < theirs.count; i++) {
        if (overlap_index_find(own, &theirs.items[i], codec_subject_collide, work) != NULL)
            return js_fail(f, JS_ERR_CONSUMER_WQ_CONSUMER_NOT_UNIQUE);
        if (*work > JS_WORK_MAX)
            return js_fail(f, JS_ERR_INSUFFICIENT_RESOURCES);
    }
    return theirs.count > 0 || js_fail(f, JS_ERR_CONSUMER_WQ_CONSUMER_NOT_UNIQUE);
}

bool catalog_check_filter_overlap(const struct catalog_stream *s, slice name, const struct consumer_config *c,
                                  struct js_failure *f)
{
    const struct codec_json_strings filters = filters_of(c);
    struct overlap_index own;
    size_t work = 0;
    if (s->config.retention != RETENTION_WORKQUEUE || c->direct || c->sourcing)
        return true;
    if (filters.count == 0) {
        const struct catalog_consumer *self = catalog_consumer(s, name);
        const uint64_t others =
            count_user_created_consumers(s, false) - (self != NULL && is_user_created_consumer(self, false));
        return others == 0 || js_fail(f, JS_ERR_CONSUMER_WQ_MULTIPLE_UNFILTERED);
    }
    bool ok = true;
    overlap_index_init(&own, filters.items, filters.count);
    for (size_t i = 0; ok && i < s->consumers.count; i++) {
        const struct catalog_consumer *other = s->consumers.items[i].value;
        if (catalog_consumer_is_public(other) && !slice_eq(other->name, name))
            ok = check_no_filter_overlap(&own, filters_of(&other->config), &work, f);
    }
    overlap_index_free(&own);
    return ok;
}

/* Checks max_consumers. Without `counts_all`, only the consumers that clients have created count. */
static bool check_max_consumers(const struct catalog_stream *s, int64_t max_consumers, bool counts_all,
                                struct js_failure *f)
{
    int64_t most = consumer_limit(s, max_consumers);
    return most <= 0 || s->consumers.count < (uint64_t)most ||
           (!counts_all && count_user_created_consumers(s, true) < (uint64_t)most) ||
           js_fail(f, JS_ERR_MAXIMUM_CONSUMERS_LIMIT);
}

struct catalog_consumer *catalog_find_consumer_over_limit(const struct catalog_stream *s)
{
    int64_t most = consumer_limit(s, s->config.max_consumers);
    struct catalog_consumer *newest = NULL;
    if (most <= 0 || s->consumers.count <= (uint64_t)most)
        return NULL;
    for (size_t i = 0; i < s->consumers.count; i++) {
        struct catalog_consumer *c = s->consumers.items[i].value;
        if (c->config.direct && has_counted_key(&c->config) && (newest == NULL || c->serial > newest->serial))
            newest = c;
    }
    return newest != NULL && count_user_created_consumers(s, true) > (uint64_t)most ? newest : NULL;
}

bool catalog_must_delete_consumer_on_stepdown(const struct catalog_consumer *c)
{
    return c->config.direct && has_counted_key(&c->config);
}

bool catalog_must_count_leaf_consumers(const struct catalog_stream *s)
{
    return s->account->meta->options.limits.limit_consumers;
}

static bool check_count_and_policies(const struct catalog_stream *s, const struct consumer_config *c,
                                     int64_t max_consumers, struct js_failure *f)
{
    if (!check_max_consumers(s, max_consumers, false, f))
        return false;
    if (s->config.retention != RETENTION_WORKQUEUE)
        return true;
    if (c->ack_policy != CONSUMER_ACK_EXPLICIT && c->ack_policy != CONSUMER_ACK_FLOW_CONTROL)
        return js_fail(f, JS_ERR_CONSUMER_WQ_REQUIRES_EXPLICIT_ACK);
    return c->deliver_policy == DELIVER_ALL || js_fail(f, JS_ERR_CONSUMER_WQ_CONSUMER_NOT_DELIVER_ALL);
}

bool catalog_check_restored_consumer(const struct catalog_stream *s, const struct consumer_config *c,
                                     struct js_failure *f)
{
    int64_t of_stream = s->config.max_consumers > 0 ? INT64_MAX : 0;
    /* A client can edit a backup, so even direct and sourcing consumers count toward the limit. */
    if (!check_max_consumers(s, of_stream, true, f))
        return false;
    return c->direct || c->sourcing || check_count_and_policies(s, c, of_stream, f);
}

/* Returns max_consumers, or a default if no limit is set. MQTT's streams get no default, because they need a
 * consumer for each server, each shared subscription and each session without a queue. */
static int64_t max_consumers_or_default(const struct catalog_stream *s)
{
    enum { DEFAULT_MAX_CONSUMERS = 1000 };
    const bool is_unset = consumer_limit(s, s->config.max_consumers) == 0;
    return is_unset && !stream_kind_is_mqtt(stream_kind_of(s->name)) ? DEFAULT_MAX_CONSUMERS
                                                                     : s->config.max_consumers;
}

bool catalog_check_new_consumer(const struct catalog_stream *s, slice name, const struct consumer_config *c,
                                struct js_failure *f)
{
    if (c->direct || c->sourcing)
        return !has_counted_key(c) || check_max_consumers(s, max_consumers_or_default(s), false, f);
    return check_count_and_policies(s, c, max_consumers_or_default(s), f) &&
           catalog_check_filter_overlap(s, name, c, f);
}
