#include "server/commands/cli/metadata.h"

#include "jetstream/config/metadata.h"
#include "server/commands/cli/api.h"
#include "server/commands/cli/arguments.h"
#include "server/commands/cli/json.h"

#define NO_VALUE SLICE_LIT("\"\"")

static bool does_update_keep_omitted_key(slice key)
{
    return js_metadata_is_setting(key) || slice_eq_str(key, JS_PIN_KEY);
}

static slice pin_of(slice config)
{
    return json_get_text(json_get_key(json_get(config, "metadata"), SLICE_LIT(JS_PIN_KEY)), "");
}

static slice set_metadata_key(slice config, slice key, slice value)
{
    return json_set(config, "metadata", json_set_key(json_get(config, "metadata"), key, value));
}

slice metadata_first_changed_setting(slice before, slice after)
{
    const struct json_index had = json_index_of(json_get(before, "metadata"));
    for (struct json_walk w = json_walk_of(json_get(after, "metadata")); json_next(&w);) {
        slice was = json_index_get(&had, w.key);
        if (js_metadata_is_setting(w.key) && !slice_eq(json_get_text(was, ""), json_get_text(w.value, "")))
            return cli_copy(w.key);
    }
    return SLICE_EMPTY;
}

slice metadata_apply_pin_option(slice config)
{
    slice value = flag_on("pin") ? SLICE_LIT("\"true\"") : SLICE_LIT("\"false\"");
    return flag_given("pin") ? set_metadata_key(config, SLICE_LIT(JS_PIN_KEY), value) : config;
}

/* Returns `after` plus the midge.* settings that only `before` has, with their values or with NO_VALUE. */
static slice add_omitted_midge_settings(slice before, slice after, bool with_values)
{
    const struct json_index has = json_index_of(json_get(after, "metadata"));
    for (struct json_walk w = json_walk_of(json_get(before, "metadata")); json_next(&w);) {
        if (does_update_keep_omitted_key(w.key) && json_index_get(&has, w.key).len == 0 &&
            !api_is_go_server())
            after = set_metadata_key(after, w.key, with_values ? w.value : NO_VALUE);
    }
    return after;
}

slice metadata_keep_omitted_settings(slice before, slice given)
{
    bool keeps = pin_of(given).len == 0 && !slice_eq_str(pin_of(before), "false");
    slice after = keeps ? add_omitted_midge_settings(before, given, true) : given;
    for (struct json_walk w = json_walk_of(json_get(given, "metadata")); json_next(&w);) {
        if (does_update_keep_omitted_key(w.key) && slice_eq(w.value, NO_VALUE))
            after = set_metadata_key(after, w.key, SLICE_EMPTY);
    }
    return after;
}

slice metadata_blank_removed_settings(slice before, slice after)
{
    return pin_of(after).len > 0 ? after : add_omitted_midge_settings(before, after, false);
}
