/* Validates a stream's configuration. The rules run in the Go server's order, so that both report the same
 * one of several errors (docs/spec/jetstream-api.md 7.2). */
#include "jetstream/config/check_private.h"
#include "jetstream/config/document.h"
#include "jetstream/config/metadata.h"
#include "jetstream/config/tier_settings.h"
#include <midge/duration.h>
#include <stdlib.h>

#define DEFAULT_WINDOW (120 * SECOND)

bool js_name_is_valid(slice name)
{
    for (size_t i = 0; i < name.len; i++) {
        if (strchr(" \t\r\n\f.*>\\/", name.ptr[i]) != NULL && name.ptr[i] != 0)
            return false;
    }
    return name.len > 0;
}

static bool check_texts(struct stream_check *k)
{
    const struct stream_config *c = &k->c;
    if (!js_name_is_valid(c->name))
        return refuse(k, "stream name is required and can not contain '.', '*', '>', '\\', '/'");
    if (c->name.len > JS_NAME_MAX)
        return refuse(k, "stream name is too long, maximum allowed is 255");
    if (c->description.len > JS_DESCRIPTION_MAX)
        return refuse(k, "stream description is too long, maximum allowed is 4096");
    if (js_metadata_size(&c->metadata) > JS_METADATA_MAX)
        return refuse(k, "stream metadata exceeds maximum size of 131072 bytes");
    return true;
}

static bool check_replicas(struct stream_check *k)
{
    if (k->c.num_replicas == 0)
        k->c.num_replicas = 1;
    if (k->c.num_replicas > JS_REPLICAS_MAX)
        return refuse(k, "maximum replicas is 5");
    return k->c.num_replicas > 0 || js_fail(k->failure, JS_ERR_REPLICAS_COUNT_CANNOT_BE_NEGATIVE);
}

/* Turns an omitted or negative limit into -1, which means no limit. Pedantic mode refuses a value below
 * -1. */
static bool normalize_limit(struct stream_check *k, int64_t *limit, const char *must)
{
    if (*limit < -1 && k->rules->pedantic)
        return refuse_pedantic(k, must);
    if (*limit <= 0)
        *limit = -1;
    return true;
}

static bool check_limits(struct stream_check *k)
{
    struct stream_config *c = &k->c;
    int64_t size = c->max_msg_size;
    if (c->first_seq > STORE_SEQUENCE_MAX + 1)
        return refuse(k, "first sequence is too large");
    bool ok = normalize_limit(k, &c->max_msgs, "max_msgs must be set to -1") &&
              normalize_limit(k, &c->max_msgs_per_subject, "max_msgs_per_subject must be set to -1") &&
              normalize_limit(k, &c->max_bytes, "max_bytes must be set to -1") &&
              normalize_limit(k, &size, "max_msg_size must be set to -1") &&
              normalize_limit(k, &c->max_consumers, "max_consumers must be set to -1");
    c->max_msg_size = (int32_t)size;
    return ok;
}

/* Fills in the default duplicate window, bounded by the server's limit and by max_age. */
static bool default_duplicate_window(struct stream_check *k)
{
    struct stream_config *c = &k->c;
    int64_t most = k->rules->server.duplicate_window;
    if (c->duplicate_window != 0 || c->has_mirror || c->sources.count > 0)
        return true;
    c->duplicate_window = DEFAULT_WINDOW;
    if (most > 0 && most < c->duplicate_window) {
        if (k->rules->pedantic)
            return refuse_pedantic(k, "duplicate window limits are higher than current limits");
        c->duplicate_window = most;
    }
    if (c->max_age != 0 && c->max_age < c->duplicate_window) {
        if (k->rules->pedantic)
            return refuse_pedantic(k, "duplicate window cannot be bigger than max age");
        c->duplicate_window = c->max_age;
    }
    return true;
}

static bool check_ages(struct stream_check *k)
{
    const struct stream_config *c = &k->c;
    int64_t most = k->rules->server.duplicate_window;
    if (c->max_age < 0)
        return refuse(k, "max age can not be negative");
    if (c->max_age != 0 && c->max_age < 100 * MILLISECOND)
        return refuse(k, "max age needs to be >= 100ms");
    if (!default_duplicate_window(k))
        return false;
    if (c->duplicate_window < 0)
        return refuse(k, "duplicates window can not be negative");
    if (c->max_age != 0 && c->duplicate_window > c->max_age)
        return refuse(k, "duplicates window can not be larger then max age");
    if (most > 0 && c->duplicate_window > most) {
        char text[CODEC_DURATION_TEXT];
        codec_duration_text(most, text);
        return js_fail_text(k->failure, JS_ERR_STREAM_INVALID_CONFIG,
                            "duplicates window can not be larger then server limit of %s", text);
    }
    if (c->duplicate_window > 0 && c->duplicate_window < 100 * MILLISECOND)
        return refuse(k, "duplicates window needs to be >= 100ms");
    return true;
}

/* Sealing sets discard new and turns rollups off, whatever features the stream has. The result must stay
 * valid, because restores and updates send it back. */
static bool discards_new(const struct stream_config *c)
{
    return c->discard == STORE_DISCARD_NEW && !c->sealed;
}

static bool check_counter(struct stream_check *k)
{
    const struct stream_config *c = &k->c;
    if (!c->allow_msg_counter)
        return true;
    if (discards_new(c))
        return refuse(k, "counter stream cannot use discard new");
    if (c->allow_msg_ttl)
        return refuse(k, "counter stream cannot use message TTLs");
    if (c->allow_msg_schedules)
        return refuse(k, "counter stream cannot use message schedules");
    if (c->retention != RETENTION_LIMITS)
        return refuse(k, "counter stream can only use limits retention");
    return true;
}

/* Enables rollups and purges, which delete markers and schedules need because they roll up their subjects.
 * Pedantic mode refuses instead. */
static bool require_rollups(struct stream_check *k, const char *must)
{
    if (k->c.allow_rollup_hdrs || k->c.sealed)
        return true;
    if (k->rules->pedantic)
        return refuse(k, must);
    k->c.allow_rollup_hdrs = true;
    k->c.deny_purge = false;
    return true;
}

static bool check_markers(struct stream_check *k)
{
    struct stream_config *c = &k->c;
    if (c->subject_delete_marker_ttl < 0)
        return refuse(k, "subject delete marker TTL must not be negative");
    if (c->subject_delete_marker_ttl == 0)
        return true;
    if (c->subject_delete_marker_ttl < SECOND)
        return refuse(k, "subject delete marker TTL must be at least 1 second");
    if (!c->allow_msg_ttl && k->rules->pedantic)
        return refuse(k, "subject delete marker cannot be set if message TTLs are disabled");
    c->allow_msg_ttl = true;
    return require_rollups(k, "subject delete marker cannot be set if roll-ups are disabled");
}

/* Checks the settings that exclude or require one another. */
static bool check_features(struct stream_check *k)
{
    struct stream_config *c = &k->c;
    if (c->deny_purge && c->allow_rollup_hdrs)
        return refuse(k, "roll-ups require the purge permission");
    if (!check_counter(k))
        return false;
    if (c->discard_new_per_subject && c->discard != STORE_DISCARD_NEW)
        return refuse(k, "discard new per subject requires discard new policy to be set");
    if (c->discard_new_per_subject && c->max_msgs_per_subject <= 0)
        return refuse(k, "discard new per subject requires max msgs per subject > 0");
    if (!check_markers(k))
        return false;
    if (c->allow_msg_schedules && discards_new(c))
        return refuse(k, "message scheduling cannot use discard new");
    return !c->allow_msg_schedules ||
           require_rollups(k, "message scheduling cannot be set if roll-ups are disabled");
}

static bool check_persistence(struct stream_check *k)
{
    const struct stream_config *c = &k->c;
    if (c->persist_mode != PERSIST_ASYNC)
        return true;
    if (c->storage != STORE_FILE)
        return refuse(k, "async persist mode is only supported on file storage");
    if (c->num_replicas > 1)
        return refuse(k, "async persist mode is not supported on replicated streams");
    if (c->allow_atomic)
        return refuse(k, "async persist mode is not supported with atomic batch publish");
    return true;
}

static bool check_account(struct stream_check *k)
{
    const struct js_account_limits *a = &k->rules->account;
    int64_t most = k->c.storage == STORE_MEMORY ? a->memory_max_stream_bytes : a->storage_max_stream_bytes;
    if (a->max_bytes_required && k->c.max_bytes <= 0)
        return js_fail(k->failure, JS_ERR_STREAM_MAX_BYTES_REQUIRED);
    if (most > 0 && k->c.max_bytes > most)
        return js_fail(k->failure, JS_ERR_STREAM_MAX_STREAM_BYTES_EXCEEDED);
    return true;
}

static bool check_placement(struct stream_check *k)
{
    const struct stream_placement *p = &k->c.placement;
    if (p->preferred.len > 0)
        return refuse(k, "preferred server not permitted in placement");
    k->c.has_placement = p->cluster.len > 0 || p->tags.count > 0;
    return true;
}

static bool run(struct stream_check *k)
{
    static bool (*const steps[])(struct stream_check *) = {
        check_texts,       check_replicas, check_limits,    check_ages,      check_features,
        check_persistence, check_mirror,   check_sources,   check_prefixes,  check_cycles,
        check_subjects,    check_account,  check_transform, check_republish, check_placement,
    };
    for (size_t i = 0; i < countof(steps); i++) {
        if (!steps[i](k))
            return false;
    }
    return true;
}

bool stream_config_check(struct stream_config *config, const struct stream_rules *rules, struct js_failure *f)
{
    struct stream_check k = {.c = *config, .rules = rules, .failure = f};
    struct stream_config checked;
    struct codec_json_pair *metadata =
        rules->restored ? NULL : js_metadata_for_storage(&k.c.metadata, stream_config_level(config));
    bool ok = run(&k) && tier_settings_check(&k.c, f);
    if (ok && !stream_config_copy(&checked, &k.c))
        ok = js_fail(f, JS_ERR_INSUFFICIENT_RESOURCES);
    free(metadata);
    if (!ok)
        return false;
    stream_config_free(config);
    *config = checked;
    return true;
}

int stream_config_level(const struct stream_config *c)
{
    if (c->allow_batched)
        return 4;
    if (c->allow_msg_counter || c->allow_atomic || c->allow_msg_schedules || c->persist_mode == PERSIST_ASYNC)
        return 2;
    return c->allow_msg_ttl || c->subject_delete_marker_ttl > 0 ? 1 : 0;
}
