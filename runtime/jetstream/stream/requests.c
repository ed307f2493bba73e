/* The API's requests to a stream: purge, delete, get and update. */
#include "jetstream/stream/stream_private.h"

#include "jetstream/stream/redriven_copies.h"
#include "store/listing.h"
#include "base/turn_work.h"
#include "jetstream/stream/purge_report_private.h"
#include "jetstream/stream/save_config.h"
#include "jetstream/config/consumer_settings.h"
#include "jetstream/config/metadata.h"
#include "jetstream/config/tier_settings.h"
#include "store/absence.h"
#include "store/save_meta.h"

#include <inttypes.h>
#include <midge/subject.h>
#include <stdlib.h>

/* A purge in progress. Purges run one at a time, the oldest first. */
struct purge {
    struct purge *next;
    struct store_cursor cursor;
    uint64_t below;
    uint64_t keep;
    uint64_t through;       /* the stream's last sequence at the first step */
    struct purge_list list; /* what the present step has removed */
    bool unlisted;          /* the store has changed in a way that the list does not show */
    stream_done_fn done;
    void *ctx;
    size_t filter_len;
    uint8_t filter[];
};

/* Reads from the store what a purge has removed. A purge takes the oldest matches, so every match below the
 * first remaining one is gone. The request does not show the range: `keep`, a sequence past the end, a
 * failure and messages that arrive meanwhile all make it differ from the result. */
static struct stream_purged purge_result(struct stream *s, slice filter)
{
    struct store_state st;
    store_state(s->store, &st);
    struct store_subject_state left = {.msgs = st.msgs, .first = st.first};
    enum store_rc rc = STORE_OK;
    if (filter.len > 0)
        rc = codec_subject_has_wildcard(filter) ? store_filtered_state(s->store, filter, 0, &left)
                                                : store_subject_state(s->store, filter, &left);
    if (rc == STORE_NOT_FOUND || (rc == STORE_OK && left.msgs == 0))
        return (struct stream_purged){.filter = filter, .first = 1, .last = st.last};
    if (rc == STORE_OK && left.first > 0)
        return (struct stream_purged){.filter = filter, .first = 1, .last = left.first - 1};
    return (struct stream_purged){.first = 1, .last = st.last, .some = true};
}

/* Returns what a purge has removed. If purge_result would have to walk a large subject index, the range is
 * derived from the request instead. */
static struct stream_purged purged_range(struct stream *s, const struct purge *p, enum store_rc rc)
{
    const slice filter = slice_make(p->filter, p->filter_len);
    const struct store_filter f = {.subjects = &filter, .count = 1};
    if (filter.len == 0 || s->tier != NULL || store_list_cost(s->store, f) <= TURN_SHARE)
        return purge_result(s, filter);
    if (rc != STORE_OK || p->keep > 0)
        return (struct stream_purged){.first = 1, .last = stream_last(s), .some = true};
    uint64_t last = p->below > 0 && p->below <= p->through ? p->below - 1 : p->through;
    return (struct stream_purged){.filter = filter, .first = 1, .last = last};
}

void purge_note_change(struct stream *s, int64_t msgs, uint64_t seq, slice subject)
{
    struct purge *p = s->purges;
    p->unlisted = p->unlisted || msgs != -1 || seq == 0 || !purge_list_add(&p->list, seq, subject);
}

static void note_removal(struct stream *s)
{
    struct store_progress p;
    store_progress(s->store, &p);
    s->view.removal_mark = p.written;
}

static void purge_free(struct purge *p)
{
    buf_free(&p->list.entries);
    free(p);
}

static void end_purge(struct stream *s, struct purge *p, enum store_rc rc, int64_t now)
{
    struct js_failure why = {0};
    if (s->consumer_registry.count > 0 || s->consumer_registry.holder != NULL) {
        const struct stream_purged gone = purged_range(s, p, rc);
        bool listed = rc == STORE_OK && !p->unlisted && p->list.count == p->cursor.count;
        registry_report_purge(s, (struct purge_report){gone, listed ? &p->list : NULL}, now);
    }
    if (rc == STORE_OK) {
        stream_when_durable(s, p->done, p->ctx, p->cursor.count);
    } else {
        js_fail_text(&why, JS_ERR_STREAM_PURGE_FAILED, "%s", store_rc_text(rc));
        p->done(p->ctx, &why, UINT64_MAX); /* The purge may have removed any number of messages. */
    }
    purge_free(p);
}

bool purge_step(struct stream *s, size_t budget, int64_t now)
{
    struct purge *p = s->purges;
    if (p == NULL || stream_defers_changes(s))
        return false;
    stream_report_removals(s, now); /* Queued removals would make the list of purged messages unusable. */
    if (p->cursor.work == NULL) {
        struct store_state st;
        store_state(s->store, &st);
        p->through = st.last;
    }
    s->purging = true;
    enum store_rc rc = store_purge_piece(s->store, slice_make(p->filter, p->filter_len), p->below, p->keep,
                                         budget, &p->cursor);
    s->purging = false;
    note_removal(s);
    if (rc == STORE_MORE || rc == STORE_AGAIN) {
        /* The list is only valid for a single step, because consumers count and deliver between steps. */
        p->unlisted |= p->list.count > 0;
        return rc == STORE_MORE;
    }
    s->purges = p->next;
    end_purge(s, p, rc, now);
    return s->purges != NULL;
}

void purges_free(struct stream *s)
{
    for (struct purge *p = s->purges, *next; p != NULL; p = next) {
        next = p->next;
        store_abandon(s->store, &p->cursor);
        purge_free(p);
    }
}

/* Returns true if the stream allows the request. Sets `why` and returns false if the stream is sealed or
 * `denied` is set. */
static bool request_is_allowed(const struct stream *s, bool denied, enum js_error error, const char *text,
                               struct js_failure *why)
{
    if (s->config.sealed)
        return js_fail(why, JS_ERR_STREAM_SEALED);
    return !denied || js_fail_text(why, error, "%s", text);
}

void stream_purge(struct stream *s, const struct stream_purge_request *r, stream_done_fn done, void *ctx,
                  int64_t now)
{
    struct js_failure why = {0};
    struct purge *p = malloc(sizeof(*p) + r->filter.len), **end = &s->purges;
    stream_roll_back(s, now);
    bool allowed = r->decided || request_is_allowed(s, s->config.deny_purge, JS_ERR_STREAM_PURGE_FAILED,
                                                    "stream purge not permitted", &why);
    if (allowed && p == NULL)
        js_fail_text(&why, JS_ERR_STREAM_PURGE_FAILED, "%s", store_rc_text(STORE_NO_MEMORY));
    if (!allowed || p == NULL) {
        free(p);
        done(ctx, &why, 0);
        return;
    }
    *p = (struct purge){.below = r->seq, .keep = r->keep, .done = done, .ctx = ctx};
    p->filter_len = r->filter.len;
    memcpy(p->filter, slice_ptr(r->filter), r->filter.len);
    while (*end != NULL)
        end = &(*end)->next;
    *end = p;
    purge_step(s, turn_allows(LONG_STEP_BUDGET), now);
}

enum store_rc remove_one(struct stream *s, uint64_t seq, bool erase, struct js_failure *why, bool *removed)
{
    struct store_state st;
    enum store_rc rc = store_remove(s->store, seq, erase ? STORE_REMOVE_ERASE : STORE_REMOVE, removed);
    if (rc == STORE_OK && erase && (*removed || is_replicated(s)))
        history_erase(s, seq);
    if (rc == STORE_OK && *removed)
        return rc;
    *removed = false;
    store_state(s->store, &st);
    if (why == NULL)
        return rc;
    if (rc == STORE_OK && (s->config.storage == STORE_MEMORY || (seq >= st.first && seq <= st.last)))
        js_fail_text(why, JS_ERR_SEQUENCE_NOT_FOUND, "%" PRIu64, seq);
    else
        js_fail_text(why, JS_ERR_STREAM_MSG_DELETE_FAILED, "%s",
                     store_rc_text(rc == STORE_OK ? STORE_NOT_FOUND : rc));
    return rc;
}

void stream_remove(struct stream *s, uint64_t seq, bool erase, stream_done_fn done, void *ctx, int64_t now)
{
    struct js_failure why = {0};
    bool removed = false;
    stream_roll_back(s, now);
    s->on_request++;
    if (request_is_allowed(s, s->config.deny_delete, JS_ERR_STREAM_MSG_DELETE_FAILED,
                           "message delete not permitted", &why))
        (void)remove_one(s, seq, erase, &why, &removed);
    s->on_request--;
    note_removal(s);
    if (removed)
        stream_when_durable(s, done, ctx, 1);
    else
        done(ctx, &why, 0);
}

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
        rc = copies_load_last(s, r->last_by_subj, m);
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
