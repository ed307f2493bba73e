#include "base/array.h"
#include "base/must.h"
#include "jetstream/config/metadata.h"
#include "base/problem.h"
#include "store/format/hash.h"
#include "jetstream/config/limits.h"
#include "jetstream/config/tier_settings.h"
#include <stdckdint.h>
#include <stdlib.h>

#define KEY_LEVEL    SLICE_LIT("_nats.level")
#define KEY_REQUIRED "_nats.req.level"
#define KEY_VERSION  SLICE_LIT("_nats.ver")

size_t js_metadata_size(const struct codec_json_map *map)
{
    size_t n = 0;
    for (size_t i = 0; i < map->count; i++)
        n += map->items[i].key.len + map->items[i].value.len;
    return n;
}

slice js_metadata_required(const struct codec_json_map *map)
{
    return js_metadata_get(map, KEY_REQUIRED);
}

bool js_metadata_supported(const struct codec_json_map *map)
{
    slice text = js_metadata_required(map);
    slice digits = text.len > 0 && (text.ptr[0] == '+' || text.ptr[0] == '-') ? slice_from(text, 1) : text;
    int64_t level = 0;
    for (size_t i = 0; i < digits.len; i++) {
        if (digits.ptr[i] < '0' || digits.ptr[i] > '9' || ckd_mul(&level, level, (int64_t)10) ||
            ckd_add(&level, level, (int64_t)(digits.ptr[i] - '0')))
            return false;
    }
    return text.len == 0 || (digits.len > 0 && (text.ptr[0] == '-' || level <= JS_API_LEVEL));
}

static slice digit(int level)
{
    static const char digits[] = "0123456789";
    return slice_make(digits + level, 1);
}

/* Merges the sorted pairs `own` into the sorted map, replacing entries with the same keys. Returns the new
 * array, which the caller frees. */
static struct codec_json_pair *merge_sorted_pairs(struct codec_json_map *map,
                                                  const struct codec_json_pair *own, size_t count)
{
    struct codec_json_pair *merged = must_calloc(map->count + count + 1, sizeof(*merged));
    size_t n = 0, next = 0;
    for (size_t i = 0; i < map->count; i++) {
        int order = 1;
        while (next < count && (order = slice_cmp(own[next].key, map->items[i].key)) < 0)
            merged[n++] = own[next++];
        if (next == count || order != 0)
            merged[n++] = map->items[i];
    }
    while (next < count)
        merged[n++] = own[next++];
    *map = (struct codec_json_map){merged, n};
    return merged;
}

static void drop(struct codec_json_map *map, slice key)
{
    size_t n = 0;
    for (size_t i = 0; i < map->count; i++) {
        if (!slice_eq(map->items[i].key, key))
            map->items[n++] = map->items[i];
    }
    map->count = n;
}

struct codec_json_pair *js_metadata_for_storage(struct codec_json_map *map, int level)
{
    const struct codec_json_pair own = {SLICE_LIT(KEY_REQUIRED), digit(level)};
    struct codec_json_pair *merged = merge_sorted_pairs(map, &own, 1);
    drop(map, KEY_LEVEL);
    drop(map, KEY_VERSION);
    return merged;
}

struct codec_json_pair *js_metadata_for_reply(struct codec_json_map *map, slice version)
{
    const struct codec_json_pair own[] = {{KEY_LEVEL, digit(JS_API_LEVEL)}, {KEY_VERSION, version}};
    return merge_sorted_pairs(map, own, 2);
}

struct codec_json_pair *js_metadata_mark_counted(struct codec_json_map *map)
{
    return merge_sorted_pairs(map, &(struct codec_json_pair){SLICE_LIT(JS_COUNTED_KEY), SLICE_LIT("true")},
                              1);
}

struct codec_json_pair *js_metadata_mark_made_with_grants(struct codec_json_map *map)
{
    return merge_sorted_pairs(map, &(struct codec_json_pair){SLICE_LIT(JS_GRANTED_KEY), SLICE_LIT("true")},
                              1);
}

slice js_metadata_get(const struct codec_json_map *map, const char *key)
{
    for (size_t i = 0; i < map->count; i++) {
        if (slice_eq_str(map->items[i].key, key))
            return map->items[i].value;
    }
    return SLICE_EMPTY;
}

/* ---- settings that outlast an update ---- */

static int compare_key(const void *key, const void *pair)
{
    return slice_cmp(*(const slice *)key, ((const struct codec_json_pair *)pair)->key);
}

static bool has_key(const struct codec_json_map *map, slice key)
{
    return map->count > 0 && bsearch(&key, map->items, map->count, sizeof map->items[0], compare_key) != NULL;
}

uint64_t js_metadata_settings_digest(const struct codec_json_map *map)
{
    uint64_t digest = 0;
    for (size_t i = 0; i < map->count; i++) {
        const struct codec_json_pair *p = &map->items[i];
        if (!slice_starts(p->key, SLICE_LIT("midge.")))
            continue;
        const struct hash_key key = hash_key_of(p->key);
        digest ^= hash64(&key, slice_ptr(p->value), p->value.len);
    }
    return digest;
}

bool js_metadata_pin_is_valid(const struct codec_json_map *map)
{
    slice value = js_metadata_get(map, JS_PIN_KEY);
    return value.len == 0 || slice_eq_str(value, "true") || slice_eq_str(value, "false");
}

const struct codec_json_pair *js_metadata_next_omitted(const struct codec_json_map *map,
                                                       const struct codec_json_map *old, size_t *at)
{
    while (*at < old->count) {
        const struct codec_json_pair *p = &old->items[(*at)++];
        if (slice_starts(p->key, SLICE_LIT("midge.")) && !has_key(map, p->key))
            return p;
    }
    return NULL;
}

/* Returns whether a key of `old` is kept although the update omits it. A stream with midge.pin "true" keeps
 * its tier recovery and read-only keys unless the update sets "false", so that an application cannot end a
 * recovery. */
static bool key_survives_update(const struct codec_json_map *request, const struct codec_json_map *old,
                                slice key)
{
    slice pin = js_metadata_get(request, JS_PIN_KEY), old_pin = js_metadata_get(old, JS_PIN_KEY);
    if (slice_eq_str(key, TIER_RECOVER_KEY) || slice_eq_str(key, TIER_READ_ONLY_KEY))
        return slice_eq_str(old_pin, "true") && !slice_eq_str(pin, "false");
    return pin.len == 0 && !slice_eq_str(old_pin, "false") &&
           (js_metadata_is_setting(key) || slice_eq_str(key, JS_PIN_KEY));
}

struct codec_json_pair *js_metadata_keep_omitted_settings(struct codec_json_map *map,
                                                          const struct codec_json_map *old,
                                                          const struct codec_json_map *offered)
{
    size_t at = 0, count = 0;
    bool is_pinned = slice_eq_str(js_metadata_get(old, JS_PIN_KEY), "true");
    struct codec_json_pair *kept = must_calloc(old->count + 1, sizeof *kept);
    for (const struct codec_json_pair *p; (p = js_metadata_next_omitted(map, old, &at)) != NULL;) {
        if (key_survives_update(map, old, p->key) && (is_pinned || !has_key(offered, p->key)))
            kept[count++] = *p;
    }
    struct codec_json_pair *merged = merge_sorted_pairs(map, kept, count);
    free(kept);
    count = 0;
    for (size_t i = 0; i < map->count; i++) {
        if (merged[i].value.len > 0 || !slice_starts(merged[i].key, SLICE_LIT("midge.")))
            merged[count++] = merged[i];
    }
    map->count = count;
    return merged;
}

struct codec_json_pair *js_metadata_set_pin_key(struct codec_json_map *map)
{
    return merge_sorted_pairs(map, &(struct codec_json_pair){SLICE_LIT(JS_PIN_KEY), SLICE_LIT("true")}, 1);
}

bool js_metadata_silence_is_valid(const struct codec_json_map *map)
{
    bool is_valid;
    (void)problem_read_silenced(js_metadata_get(map, PROBLEM_SILENCE_KEY), &is_valid);
    return is_valid;
}

bool js_metadata_is_setting(slice key)
{
    static const char *const others[] = {JS_PIN_KEY,          TIER_RECOVER_KEY,     TIER_TAKE_OVER_KEY,
                                         TIER_READ_ONLY_KEY,  TIER_RECLAIM_KEY,     TIER_SKIP_KEY,
                                         "midge.accept_loss", "midge.mirror_resume"};
    bool is_setting = slice_starts(key, SLICE_LIT("midge."));
    for (size_t i = 0; is_setting && i < countof(others); i++)
        is_setting = !slice_eq_str(key, others[i]);
    return is_setting;
}
