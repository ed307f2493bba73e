#include "server/cli/pin.h"

#include "jetstream/config/metadata.h"
#include "server/cli/api.h"
#include "server/cli/arguments.h"
#include "server/cli/bucket.h"
#include "server/cli/declare/config.h"
#include "server/cli/json.h"

#define PIN_PATH "metadata." JS_PIN_KEY

static bool names_pin(slice config)
{
    return json_get_key(json_get(config, "metadata"), SLICE_LIT(JS_PIN_KEY)).len > 0;
}

slice pin_first_new_setting(slice before, slice after)
{
    const struct json_index had = json_index_of(json_get(before, "metadata"));
    for (struct json_walk w = json_walk_of(json_get(after, "metadata")); json_next(&w);) {
        slice was = json_index_get(&had, w.key);
        if (js_metadata_is_setting(w.key) && !slice_eq(json_get_text(was, ""), json_get_text(w.value, "")))
            return cli_copy(w.key);
    }
    return SLICE_EMPTY;
}

static bool has_new_setting(slice before, slice after)
{
    return pin_first_new_setting(before, after).len > 0;
}

slice pin_new_settings(slice before, slice after)
{
    if (flag_given("pin"))
        return json_set(after, PIN_PATH, flag_on("pin") ? SLICE_LIT("\"true\"") : SLICE_LIT("\"false\""));
    return !names_pin(after) && has_new_setting(before, after)
               ? json_set(after, PIN_PATH, SLICE_LIT("\"true\""))
               : after;
}

static bool has_setting(slice config, const char *key)
{
    return json_get_key(json_get(config, "metadata"), slice_str(key)).len > 0;
}

/* Key-value buckets are left out, because their values expire by design. */
slice pin_expiry(const char *stream, slice before, slice after)
{
    bool wanted = has_setting(after, "midge.dead_letter") && !has_setting(before, "midge.dead_letter") &&
                  !flag_given("expire-after") && !has_setting(after, "midge.expire_after") &&
                  !slice_starts(slice_str(stream), SLICE_LIT(KV_PREFIX));
    return wanted ? json_set(after, "metadata.midge.expire_after", SLICE_LIT("\"auto\"")) : after;
}

bool pin_omits_setting(slice before, slice after)
{
    const struct json_index has = json_index_of(json_get(after, "metadata"));
    for (struct json_walk w = json_walk_of(json_get(before, "metadata")); json_next(&w);) {
        if (slice_starts(w.key, SLICE_LIT("midge.")) && json_index_get(&has, w.key).len == 0)
            return true;
    }
    return false;
}

slice pin_kept_settings(slice stream, slice before, slice after)
{
    slice had = json_get(before, "metadata");
    bool is_pinned = slice_eq_str(json_get_key(had, SLICE_LIT(JS_PIN_KEY)), "\"true\"") && !names_pin(after);
    for (struct json_walk w = json_walk_of(had); is_pinned && json_next(&w);) {
        if (slice_starts(w.key, SLICE_LIT("midge.")) && !has_setting(after, cli_str(w.key)))
            after = json_set(after, cli_str(cli_format("metadata.%.*s", CLI_S(w.key))), w.value);
    }
    return stream.len > 0 ? config_inherit(stream, after) : after;
}

slice pin_repeat_removal(slice before, slice sent, slice info)
{
    slice stored = json_get(info, "config");
    if (names_pin(before) || names_pin(sent) || !names_pin(stored) || !has_new_setting(sent, stored))
        return SLICE_EMPTY;
    return json_set(sent, PIN_PATH, SLICE_LIT("\"true\""));
}
