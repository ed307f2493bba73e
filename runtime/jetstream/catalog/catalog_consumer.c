/* Decides on creating and updating consumers (docs/spec/jetstream-api.md 9.1). */
#include "jetstream/config/metadata.h"
#include "base/must.h"
#include "jetstream/catalog/catalog_private.h"
#include "jetstream/catalog/restored_consumer.h"
#include <stdlib.h>

struct catalog_consumer *catalog_consumer(const struct catalog_stream *s, slice name)
{
    return names_get(&s->consumers, name);
}

bool catalog_consumer_is_public(const struct catalog_consumer *c)
{
    return !c->config.direct && !c->config.sourcing;
}

struct catalog_consumer *catalog_insert_consumer(struct catalog_stream *s, slice name,
                                                 struct consumer_config *config, int64_t created,
                                                 const char *offline)
{
    if (catalog_consumer(s, name) != NULL)
        return NULL;
    struct catalog_consumer *c = must_calloc(1, sizeof(*c) + name.len);
    c->name = slice_make(memcpy(c + 1, slice_ptr(name), name.len), name.len);
    catalog_adjust_totals_for_stream(s, -1);
    pthread_mutex_lock(&s->account->meta->lock);
    names_put(&s->consumers, c->name, c);
    c->config = *config;
    pthread_mutex_unlock(&s->account->meta->lock);
    catalog_adjust_totals_for_stream(s, 1);
    c->stream = s;
    c->created = created;
    c->serial = c->revision = ++s->account->meta->serials;
    c->offline = offline == NULL ? NULL : must_strdup(offline);
    *config = (struct consumer_config){0};
    return c;
}

void catalog_consumer_drop(struct catalog_consumer *c)
{
    catalog_adjust_totals_for_stream(c->stream, -1);
    pthread_mutex_lock(&c->stream->account->meta->lock);
    names_take(&c->stream->consumers, c->name);
    pthread_mutex_unlock(&c->stream->account->meta->lock);
    catalog_adjust_totals_for_stream(c->stream, 1);
    consumer_config_free(&c->config);
    free(c->offline);
    free(c);
}

static void swap_config(struct catalog_consumer *c, struct consumer_config *config)
{
    struct consumer_config old = c->config;
    pthread_mutex_lock(&c->stream->account->meta->lock);
    c->config = *config;
    pthread_mutex_unlock(&c->stream->account->meta->lock);
    c->revision = ++c->stream->account->meta->serials;
    *config = old;
}

void catalog_consumer_revert(struct catalog_consumer *c, uint64_t revision, struct consumer_config *old)
{
    if (c->revision == revision)
        swap_config(c, old);
    consumer_config_free(old);
}

void catalog_consumer_apply_cluster_config(struct catalog_consumer *c, struct consumer_config *config)
{
    swap_config(c, config);
    consumer_config_free(config);
}

/* --------------------------------------------------------------------------------------- decisions */

static bool validate_config(const struct catalog_account *a, const struct stream_config *stream,
                            struct consumer_config *config, bool pedantic, struct js_failure *f)
{
    const struct js_account_limits *limits =
        catalog_account_limits(a, consumer_config_replicas(config, stream));
    if (config->num_replicas > 1 && !a->meta->options.clustered)
        return js_fail(f, JS_ERR_STREAM_REPLICAS_NOT_SUPPORTED);
    if (limits == NULL)
        return js_fail(f, JS_ERR_NO_LIMITS);
    const struct consumer_rules rules = {
        .server = a->meta->options.limits, .account = *limits, .pedantic = pedantic, .stream = stream};
    return consumer_config_check(config, &rules, f);
}

static enum catalog_verdict update_existing_consumer(struct catalog_consumer *c,
                                                     struct consumer_config *config,
                                                     enum consumer_action action, struct js_failure *f)
{
    const struct catalog_account *a = c->stream->account;
    const struct catalog_options *o = &a->meta->options;
    slice to = c->config.deliver_subject;
    bool bound = to.len > 0 && !slice_eq(to, config->deliver_subject) && o->has_interest(o->ctx, a->name, to);
    if (action == ACTION_CREATE) {
        if (consumer_config_equal(&c->config, config))
            return CATALOG_SAME;
        js_fail(f, JS_ERR_CONSUMER_ALREADY_EXISTS);
        return CATALOG_REFUSED;
    }
    if (!catalog_check_filter_overlap(c->stream, c->name, config, f))
        return CATALOG_REFUSED;
    if (!consumer_config_check_update(&c->config, config, bound, f))
        return CATALOG_REFUSED;
    swap_config(c, config);
    return CATALOG_CHANGED;
}

/* Checks that the name of a new consumer can be a directory name. */
static bool check_name(slice name, bool durable, struct js_failure *f)
{
    if (durable && name.len > JS_NAME_MAX)
        return js_fail_text(f, JS_ERR_CONSUMER_NAME_TOO_LONG, "%d", JS_NAME_MAX);
    return (name.len <= JS_NAME_MAX && memchr(name.ptr, 0, name.len) == NULL) ||
           js_fail_text(f, JS_ERR_CONSUMER_CREATE, "%s", "error creating store for consumer");
}

static struct catalog_consumer *create(struct catalog_stream *s, slice name, struct consumer_config *config,
                                       int64_t now, struct js_failure *f)
{
    if (!check_name(name, config->durable_name.len > 0, f) ||
        !catalog_check_name_case(s->account->meta, &s->consumers, name, JS_ERR_CONSUMER_CREATE, f))
        return NULL;
    struct catalog_consumer *c = catalog_insert_consumer(s, name, config, now, NULL);
    if (c == NULL)
        js_fail(f, JS_ERR_INSUFFICIENT_RESOURCES);
    return c;
}

enum catalog_verdict catalog_consumer_upsert(struct catalog_stream *s, slice name,
                                             struct consumer_config *config, enum consumer_action action,
                                             bool pedantic, int64_t now, struct catalog_consumer **consumer,
                                             struct js_failure *f)
{
    struct catalog_consumer *unreadable = NULL;
    *consumer = catalog_consumer(s, name);
    if (*consumer != NULL && (*consumer)->offline != NULL) {
        if (action == ACTION_UPDATE || !catalog_consumer_is_unreadable(*consumer)) {
            js_fail_text(f, JS_ERR_CONSUMER_OFFLINE_REASON, "%s", (*consumer)->offline);
            return CATALOG_REFUSED;
        }
        unreadable = *consumer;
        *consumer = NULL;
    }
    if (*consumer != NULL)
        consumer_config_keep_pause(config, &(*consumer)->config);
    if (!validate_config(s->account, &s->config, config, pedantic, f) ||
        !catalog_is_dead_letter_loop_free(s, config, f) ||
        !catalog_check_consumer_size(*consumer != NULL ? &(*consumer)->config : NULL, config, f))
        return CATALOG_REFUSED;
    if (*consumer != NULL)
        return update_existing_consumer(*consumer, config, action, f);
    if (action == ACTION_UPDATE) {
        js_fail(f, JS_ERR_CONSUMER_DOES_NOT_EXIST);
        return CATALOG_REFUSED;
    }
    if (!catalog_check_new_consumer(s, name, config, f))
        return CATALOG_REFUSED;
    if (unreadable != NULL)
        catalog_consumer_drop(unreadable);
    *consumer = create(s, name, config, now, f);
    return *consumer != NULL ? CATALOG_CREATED : CATALOG_REFUSED;
}

struct catalog_consumer *catalog_consumer_restore(struct catalog_stream *s, slice name,
                                                  struct consumer_config *config, int64_t created,
                                                  struct js_failure *f)
{
    struct stream_config stream = s->config;
    stream.consumer_limits = (struct stream_consumer_limits){0};
    stream.subjects.count = 0;
    bool ok = validate_config(s->account, &stream, config, false, f) &&
              catalog_check_restored_consumer(s, config, f);
    return ok ? create(s, name, config, created, f) : NULL;
}

bool catalog_consumer_pause(struct catalog_consumer *c, int64_t until, struct consumer_config *old)
{
    struct consumer_config next = c->config;
    next.has_pause_until = until != STORE_TIME_NONE;
    next.pause_until = js_time_at(until);
    struct codec_json_pair *metadata = js_metadata_for_storage(&next.metadata, consumer_config_level(&next));
    bool ok = consumer_config_copy(old, &next);
    free(metadata);
    if (ok)
        swap_config(c, old);
    return ok;
}
