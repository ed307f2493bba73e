/* Checks which fields of a consumer an update may change (docs/spec/jetstream-api.md 9.1). */
#include "jetstream/config/consumer_config.h"
#include "jetstream/config/document.h"
#include "jetstream/config/metadata.h"
#include "store/format/hash.h"

#include <stdlib.h>

static bool same_start_time(const struct consumer_config *a, const struct consumer_config *b)
{
    return a->has_opt_start_time == b->has_opt_start_time &&
           (!a->has_opt_start_time || js_time_cmp(a->opt_start_time, b->opt_start_time) == 0);
}

/* Returns the error text for the first immutable field that the update changes, or NULL. */
static const char *forbidden_change(const struct consumer_config *old, const struct consumer_config *next)
{
    if (old->deliver_policy != next->deliver_policy)
        return "deliver policy can not be updated";
    if (old->mem_storage != next->mem_storage)
        return "storage type can not be updated";
    if (old->direct != next->direct)
        return "direct can not be updated";
    if (old->sourcing != next->sourcing)
        return "sourcing can not be updated";
    if (old->opt_start_seq != next->opt_start_seq)
        return "start sequence can not be updated";
    if (!same_start_time(old, next))
        return "start time can not be updated";
    if (old->ack_policy != next->ack_policy)
        return "ack policy can not be updated";
    if (old->replay_policy != next->replay_policy)
        return "replay policy can not be updated";
    if (old->idle_heartbeat != next->idle_heartbeat)
        return "heart beats can not be updated";
    if (old->flow_control != next->flow_control)
        return "flow control can not be updated";
    if (old->deliver_subject.len == 0 && next->deliver_subject.len > 0)
        return "can not update pull consumer to push based";
    if (old->deliver_subject.len > 0 && next->deliver_subject.len == 0)
        return "can not update push consumer to pull based";
    return NULL;
}

bool consumer_config_check_update(const struct consumer_config *old, const struct consumer_config *next,
                                  bool bound, struct js_failure *f)
{
    const char *why = forbidden_change(old, next);
    if (why == NULL && bound && !slice_eq(old->deliver_subject, next->deliver_subject))
        return js_fail(f, JS_ERR_CONSUMER_NAME_EXIST);
    if (why == NULL && old->max_waiting != next->max_waiting)
        why = "max waiting can not be updated";
    return why == NULL || js_fail_text(f, JS_ERR_CONSUMER_CREATE, "%s", why);
}

void consumer_config_keep_pause(struct consumer_config *next, const struct consumer_config *old)
{
    next->has_pause_until = old->has_pause_until;
    next->pause_until = old->pause_until;
}

bool consumer_config_equal(const struct consumer_config *a, const struct consumer_config *b)
{
    struct consumer_config x = *a, y = *b;
    x.pause_until.zone = y.pause_until.zone = 0; /* Older servers have stored the client's time zone. */
    struct codec_json_pair *mx = js_metadata_for_storage(&x.metadata, 0),
                           *my = js_metadata_for_storage(&y.metadata, 0);
    bool equal = js_document_equal(&consumer_config_table, &x, &y);
    free(mx);
    free(my);
    return equal;
}

static const slice *filters_of(const struct consumer_config *c, size_t *count)
{
    *count = c->filter_subjects.count > 0 ? c->filter_subjects.count : c->filter_subject.len > 0;
    return c->filter_subjects.count > 0 ? c->filter_subjects.items : &c->filter_subject;
}

uint64_t consumer_config_filter_digest(const struct consumer_config *c)
{
    size_t count;
    const slice *filters = filters_of(c, &count);
    uint64_t digest = 0;
    for (size_t i = 0; i < count; i++)
        digest = hash64(&(struct hash_key){{digest, 0, 0, 0}}, slice_ptr(filters[i]), filters[i].len);
    return digest | 1;
}

uint64_t consumer_config_rules_digest(const struct consumer_config *c)
{
    const struct hash_key key = {{consumer_config_filter_digest(c),
                                  c->max_deliver > 0 ? (uint64_t)c->max_deliver : 0,
                                  js_metadata_settings_digest(&c->metadata), 0}};
    /* The digest is stored in a field that is only as wide as a sequence number. */
    return hash64(&key, slice_ptr(SLICE_EMPTY), 0) >> 16 | 1;
}

bool consumer_config_same_filters(const struct consumer_config *a, const struct consumer_config *b)
{
    size_t count, other;
    const slice *x = filters_of(a, &count), *y = filters_of(b, &other);
    return js_lists_equal(x, count, y, other);
}
