#include "server/commands/cli/backoff.h"

#include "jetstream/config/consumer_settings.h"
#include "server/commands/cli/api.h"
#include "server/commands/cli/arguments.h"
#include "server/commands/cli/json.h"

#include <midge/duration.h>

#define SETTING "midge.backoff"

static slice linear_backoff(void)
{
    int64_t steps = flag_number("backoff-steps", 10), least = flag_number("backoff-min", 60 * NS_PER_SECOND),
            most = flag_number("backoff-max", 1200 * NS_PER_SECOND);
    struct json_list waits = json_list_new();
    if (steps < 1 || steps > CONSUMER_BACKOFF_STEPS || least <= 0 || most < least)
        cli_fail(CLI_USAGE, "a linear backoff has 1 to %d steps, and a minimum between 0 and its maximum",
                 CONSUMER_BACKOFF_STEPS);
    for (int64_t i = 0; i < steps; i++)
        json_list_add(&waits, json_of_int(least + (most - least) / steps * i));
    return json_list_end(&waits);
}

/* Returns the delays of --backoff as a JSON array of ns, or an empty slice if it removes the backoff. */
static slice delays_from_backoff_flag(void)
{
    slice text = slice_str(flag_text("backoff"));
    struct json_list waits = json_list_new();
    if (slice_eq_str(text, "linear"))
        return linear_backoff();
    for (int64_t ns; text.len > 0 && duration_read(cli_split(&text, ','), &ns);)
        json_list_add(&waits, json_of_int(ns));
    return waits.count > 0 ? json_list_end(&waits) : SLICE_EMPTY;
}

slice backoff_get_setting(slice config)
{
    return json_get_text(json_get_key(json_get(config, "metadata"), SLICE_LIT(SETTING)), "");
}

static slice config_without_midge_backoff(slice config)
{
    return backoff_get_setting(config).len > 0 ? json_set(config, "metadata." SETTING, SLICE_EMPTY) : config;
}

static slice config_with_standard_backoff(slice config, const char *why)
{
    cli_note(
        "warning: %s, so --backoff sets the plain backoff: its waits replace the ack wait, and a NAK without "
        "a delay skips them",
        why);
    return json_set(config_without_midge_backoff(config), "backoff", delays_from_backoff_flag());
}

slice backoff_apply_flag_to_config(slice config)
{
    if (!flag_given("backoff"))
        return config;
    const slice waits = delays_from_backoff_flag();
    struct codec_out list = cli_buffer();
    if (waits.len == 0)
        return json_set(config_without_midge_backoff(config), "backoff", SLICE_EMPTY);
    if (!slice_eq_str(json_get_text(config, "ack_policy"), "explicit"))
        return config_with_standard_backoff(config, "the ack policy is not explicit");
    if (!slice_eq_str(connection_info()->go, "midge"))
        return config_with_standard_backoff(config, "the server is not midge");
    for (struct json_walk w = json_walk_of(waits); json_next(&w);) {
        char text[CODEC_DURATION_TEXT];
        codec_out_put(&list, slice_str(list.len > 0 ? "," : ""));
        codec_out_put(&list, slice_make(text, codec_duration_text(json_get_int(w.value, ""), text)));
    }
    /* The standard `backoff` field has overwritten ack_wait with its first delay, so reset ack_wait. */
    if (json_item_count(json_get(config, "backoff")) > 0 && !flag_given("wait"))
        config = json_set(config, "ack_wait", SLICE_EMPTY);
    return json_set(json_set(config, "backoff", SLICE_EMPTY), "metadata." SETTING,
                    json_of_text(codec_out_slice(&list)));
}

bool backoff_rewrite_for_older_server(slice *config, slice reply)
{
    const char *error = cli_str(json_get_text(reply, "error.description"));
    const bool is_unknown = api_error(reply) == JS_ERR_REQUIRED_API_LEVEL ||
                            (strstr(error, SETTING) != NULL && strstr(error, "is unknown") != NULL);
    if (!flag_given("backoff") || backoff_get_setting(*config).len == 0 || !is_unknown)
        return false;
    *config = config_with_standard_backoff(*config, "a Go server or an earlier midge takes part");
    return true;
}
