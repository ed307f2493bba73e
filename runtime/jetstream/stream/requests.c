/* The API's requests to a stream: get and update. */
#include "jetstream/stream/stream_private.h"

#include "jetstream/stream/redriven_copies.h"
#include "jetstream/stream/save_config.h"
#include "jetstream/config/consumer_settings.h"
#include "jetstream/config/metadata.h"
#include "jetstream/config/tier_settings.h"
#include "store/absence.h"
#include "store/save_meta.h"

/* Returns true if no crash can give a match to a request that has none. */
static bool absence_is_durable(struct stream *s, const struct stream_get_request *r)
{
    const slice *subject = r->last_by_subj.len > 0 ? &r->last_by_subj : &r->next_by_subj;
    uint64_t first = r->start_time != STORE_TIME_NONE || r->last_by_subj.len > 0 ? 0 : r->seq;
    return store_absence_is_durable(s->store, (struct store_filter){.subjects = subject, .count = 1}, first,
                                    first > 0 && subject->len == 0 ? first : UINT64_MAX);
}

enum store_rc stream_get(struct stream *s, const struct stream_get_request *r, struct store_msg *m,
                         bool *safe)
{
    struct store_progress p;
    uint64_t from = r->seq;
    enum store_rc rc = STORE_OK;
    if (r->start_time != STORE_TIME_NONE)
        rc = store_seq_from_time(s->store, r->start_time, &from);
    if (rc == STORE_OK && r->last_by_subj.len > 0)
        rc = load_last_msg_skipping_redriven(s, r->last_by_subj, m);
    else if (rc == STORE_OK && r->next_by_subj.len > 0)
        rc = store_next(s->store, (struct store_filter){.subjects = &r->next_by_subj, .count = 1}, from, m,
                        NULL);
    else if (rc == STORE_OK && r->start_time != STORE_TIME_NONE)
        rc = store_next(s->store, STORE_ALL, from, m, NULL);
    else if (rc == STORE_OK)
        rc = store_load(s->store, from, m);
    store_progress(s->store, &p);
    *safe = p.written == p.durable || (rc == STORE_OK && m->seq <= p.durable_seq) ||
            ((rc == STORE_NOT_FOUND || rc == STORE_EOF) && s->tier == NULL && absence_is_durable(s, r));
    return tiering_result(s, rc);
}

/* ---- update ---- */

/* Returns true if the new configuration can be saved before the update is applied. A tier rules that out: it
 * must be attached, and save its own state, in the same step in which the configuration is saved. */
static bool can_save_config_first(const struct stream *s, const struct stream_config *next)
{
    return s->ready && s->config.storage == STORE_FILE && s->tier == NULL && !stream_wants_tier(next) &&
           (!is_replicated(s) || next->num_replicas == 1);
}

bool stream_try_update(struct stream *s, const struct stream_config *next, slice meta, stream_done_fn done,
                       void *ctx, int64_t now)
{
    struct js_failure why = {0};
    bool ahead = can_save_config_first(s, next);
    stream_roll_back(s, now);
    if (!is_replicated(s) && stream_defers_changes(s))
        return false;
    enum store_rc rc = ahead ? store_save_meta(s->store, meta) : STORE_OK;
    if (rc == STORE_OK) {
        stream_update(s, next, ahead ? SLICE_EMPTY : meta, done, ctx, now);
    } else if (rc != STORE_AGAIN) {
        js_fail_text(&why, JS_ERR_STREAM_UPDATE, "%s", store_rc_text(rc));
        done(ctx, &why, 0);
    }
    return rc != STORE_AGAIN;
}

static void warn_of_removed_settings(struct stream *s, const struct stream_config *next)
{
    enum { LINES_MAX = 16 };
    const struct codec_json_pair *p;
    for (size_t at = 0, n = 0; n < LINES_MAX && (p = js_metadata_next_omitted(
                                                     &next->metadata, &s->config.metadata, &at)) != NULL;) {
        if (!js_metadata_is_setting(p->key))
            continue;
        n++;
        stream_log(s, 2, "JetStream stream '%.*s > %.*s': an update has removed %.*s", (int)s->account.len,
                   (const char *)s->account.ptr, (int)s->config.name.len, (const char *)s->config.name.ptr,
                   (int)slice_first(p->key, 64).len, (const char *)p->key.ptr);
    }
}

/* A consumer gets its stream's settings only when it is created or updated. */
static void warn_of_unreached_consumers(struct stream *s, const struct stream_config *next)
{
    struct codec_json_pair room[2][CONSUMER_SETTINGS];
    const struct consumer_config old = consumer_settings_of_stream(&s->config, room[0]),
                                 now = consumer_settings_of_stream(next, room[1]);
    if (stream_consumer_count(s) > 0 && !consumer_config_equal(&old, &now))
        stream_log(s, 2,
                   "JetStream stream '%.*s > %.*s': an update has changed the settings for its consumers. "
                   "Existing consumers keep theirs: use `midge consumer edit`",
                   (int)s->account.len, (const char *)s->account.ptr, (int)s->config.name.len,
                   (const char *)s->config.name.ptr);
}

void stream_update(struct stream *s, const struct stream_config *next, slice meta, stream_done_fn done,
                   void *ctx, int64_t now)
{
    struct js_failure why = {0};
    struct stream_config config;
    struct mappings mappings = {0};
    stream_roll_back(s, now);
    enum store_rc rc =
        stream_config_copy(&config, next) && mappings_make(&mappings, &config) ? STORE_OK : STORE_NO_MEMORY;
    if (rc == STORE_OK)
        rc = tiering_prepare_update(s, next);
    if (rc == STORE_OK)
        rc = policy_configure(s, next, meta, now);
    if (rc != STORE_OK) {
        stream_config_free(&config);
        mappings_free(&mappings);
        js_fail_text(&why, JS_ERR_STREAM_UPDATE, "%s", store_rc_text(rc));
        done(ctx, &why, 0);
        return;
    }
    if (config.duplicate_window > s->config.duplicate_window) /* The notes still have expired IDs. */
        history_log_invalidate(s);
    warn_of_removed_settings(s, &config);
    warn_of_unreached_consumers(s, &config);
    s->history.gained_sources |= s->config.sources.count == 0 && config.sources.count > 0;
    bool other_retention = config.retention != s->config.retention;
    bool other_age = config.max_age != s->config.max_age;
    stream_config_free(&s->config);
    s->config = config;
    s->view.traits = stream_traits_of(&config);
    tiering_updated(s);
    s->options.quota.changed(s->options.quota.ctx, 0);
    mappings_free(&s->mappings);
    s->mappings = mappings;
    s->forget_at = STORE_TIME_NONE;
    s->expire_at = stream_wall(s, now);
    if (other_retention)
        registry_retention_changed(s);
    /* The midge.expire_after of a consumer with dead letters may derive from max_age. */
    for (const struct stream_consumer *m = s->consumer_registry.with_dead_letters; other_age && m != NULL;
         m = m->next_with_dead_letters)
        m->ops->wake(m->consumer);
    s->schedules_scan |= config.allow_msg_schedules && s->schedules == NULL;
    if (!config.allow_atomic)
        atomic_batches_drop(s);
    if (!config.allow_batched)
        fast_batches_drop(s);
    policy_after_change(s, done, ctx);
}
