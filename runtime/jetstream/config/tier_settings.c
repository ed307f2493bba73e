#include "jetstream/config/tier_settings.h"

#include "tier/tier.h"

#include <midge/duration.h>

#define PREFIX           "midge.tier."
#define DEFAULT_INTERVAL INT64_C(300000000000)
#define DURATION_LEAST   INT64_C(100000000)
#define DURATION_MOST    (INT64_C(3600000000000) * 24 * 365 * 50)

static bool read_duration(slice text, int64_t *ns)
{
    return codec_duration_read(text, ns, NULL) == CODEC_DURATION_OK && *ns >= DURATION_LEAST &&
           *ns <= DURATION_MOST;
}

/* Takes ACCOUNT/STREAM/ off a text that begins with a whole prefix, and returns the rest. */
static slice read_prefix(slice text, struct tier_origin *o)
{
    for (size_t end = 0; end < text.len && end < sizeof o->prefix; end++) {
        if (text.ptr[end] == '/' && tier_prefix_is_valid(slice_first(text, end))) {
            memcpy(o->prefix, text.ptr, end);
            o->prefix[end] = '\0';
            return slice_from(text, end - TIER_ID_LEN);
        }
    }
    return text;
}

/* The text is [ACCOUNT/STREAM/]ID/CHECKPOINT/LAST. */
static bool read_origin(slice text, struct tier_origin *o)
{
    enum { PART = TIER_ID_LEN + 1 };
    text = read_prefix(text, o);
    if (text.len <= (size_t)2 * PART || text.ptr[TIER_ID_LEN] != '/' || text.ptr[text.len - PART] != '/')
        return false;
    return tier_id_parse(slice_first(text, TIER_ID_LEN), &o->id) &&
           tier_object_parse(slice_from(slice_first(text, text.len - PART), PART), &o->checkpoint) &&
           o->checkpoint.is_checkpoint && tier_id_parse(slice_from(text, text.len - TIER_ID_LEN), &o->last) &&
           o->last < STORE_SEQUENCE_MAX;
}

/* Returns whether the key is that of a command, with a number. */
static bool read_command(slice key, slice value, struct tier_settings *s)
{
    int64_t number;
    uint64_t *to = slice_eq_str(key, TIER_TAKE_OVER_KEY) ? &s->seize
                   : slice_eq_str(key, TIER_RECLAIM_KEY) ? &s->reclaim
                   : slice_eq_str(key, TIER_SKIP_KEY)    ? &s->skip
                                                         : NULL;
    if (to == NULL || !codec_size_read(value, &number))
        return false;
    *to = (uint64_t)number;
    return true;
}

/* Returns NULL, or what is wrong with the key. */
static const char *read_key(slice key, slice value, struct tier_settings *s)
{
    const char *duration = "must be a duration from 100ms to 438000h, such as \"5m\" or \"24h\"";
    if (slice_eq_str(key, PREFIX "local_bytes"))
        return codec_size_read(value, &s->local_bytes)
                   ? NULL
                   : "must be a number of bytes, or a size such as \"10GB\"";
    if (slice_eq_str(key, PREFIX "local_age"))
        return read_duration(value, &s->local_age) ? NULL : duration;
    if (slice_eq_str(key, PREFIX "upload_interval"))
        return read_duration(value, &s->upload_interval) ? NULL : duration;
    if (slice_eq_str(key, TIER_RECOVER_KEY))
        return read_origin(value, &s->origin) ? NULL : "must be set by \"midge tier recover\"";
    if (slice_eq_str(key, TIER_TAKE_OVER_KEY)) {
        s->take_over = slice_eq_str(value, "true");
        return s->take_over ? NULL : "must be set by \"midge tier take-over\"";
    }
    if (slice_eq_str(key, TIER_READ_ONLY_KEY)) {
        s->read_only = slice_eq_str(value, "true");
        return s->read_only ? NULL : "must be set by \"midge tier recover\"";
    }
    return "is unknown: the keys are local_bytes, local_age and upload_interval";
}

/* Returns NULL, or the feature that rules a tier out. */
static const char *incompatible_feature(const struct stream_config *c)
{
    if (c->storage != STORE_FILE)
        return "memory storage, because the manifest must outlast a restart";
    if (c->retention != RETENTION_LIMITS)
        return "interest or work queue retention, because each ack would change an uploaded object";
    if (c->max_msgs_per_subject > 0)
        return "max_msgs_per_subject, as in a key-value bucket, because a publish would wait for the tier";
    if (c->allow_msg_counter)
        return "counters, because a publish would wait for the tier";
    if (c->allow_msg_schedules)
        return "message schedules, because a start would download them";
    if (c->allow_msg_ttl || c->subject_delete_marker_ttl > 0)
        return "message TTLs or delete markers, because expiry would download the messages";
    return NULL;
}

bool tier_settings_read(const struct stream_config *c, struct tier_settings *out, struct js_failure *f)
{
    struct tier_settings s = {
        .local_bytes = -1, .upload_interval = DEFAULT_INTERVAL, .compress = c->compression == COMPRESSION_S2};
    *out = s;
    for (size_t i = 0; i < c->metadata.count; i++) {
        const struct codec_json_pair *pair = &c->metadata.items[i];
        if (!slice_starts(pair->key, SLICE_LIT(PREFIX)) || read_command(pair->key, pair->value, &s))
            continue;
        const char *wrong = read_key(pair->key, pair->value, &s);
        if (wrong != NULL)
            return js_fail_text(f, JS_ERR_STREAM_INVALID_CONFIG, "metadata %.*s %s",
                                LOG_SLICE(slice_first(pair->key, 64)), wrong);
        s.on = true;
    }
    if (s.read_only && s.origin.checkpoint.version == 0)
        return js_fail_text(f, JS_ERR_STREAM_INVALID_CONFIG, "%s",
                            "metadata " TIER_READ_ONLY_KEY " must be set by \"midge tier recover\"");
    const char *feature = s.on ? incompatible_feature(c) : NULL;
    if (feature != NULL)
        return js_fail_text(f, JS_ERR_STREAM_INVALID_CONFIG, "a tier cannot be combined with %s", feature);
    s.is_possible = incompatible_feature(c) == NULL;
    *out = s;
    return true;
}

bool tier_settings_check(const struct stream_config *c, struct js_failure *f)
{
    struct tier_settings s;
    return tier_settings_read(c, &s, f);
}

bool stream_wants_tier(const struct stream_config *c)
{
    struct tier_settings s;
    struct js_failure ignored;
    return tier_settings_read(c, &s, &ignored) && s.on;
}

int64_t stream_reserved_bytes(const struct stream_config *c)
{
    struct tier_settings s;
    struct js_failure ignored;
    if (c->max_bytes <= 0)
        return 0;
    (void)tier_settings_read(c, &s, &ignored);
    if (s.local_bytes >= 0)
        return s.local_bytes < c->max_bytes ? s.local_bytes : c->max_bytes;
    return s.local_age > 0 ? 0 : c->max_bytes;
}

bool stream_evicts_to_tier(const struct stream_config *c, bool *compresses)
{
    struct tier_settings tier;
    if (!tier_settings_read(c, &tier, &(struct js_failure){0}))
        return false;
    *compresses = tier.compress;
    return tier.local_bytes >= 0 || tier.local_age > 0;
}
