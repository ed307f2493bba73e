#include "server/cli/stream_change.h"

#include "jetstream/config/errors.h"
#include "server/cli/api.h"
#include "server/cli/arguments.h"
#include "server/cli/declare/mistakes.h"
#include "server/cli/declare/risks.h"
#include "server/cli/pin.h"
#include "server/cli/question.h"

static const struct config_kind streams = {.is_consumer = false};

/* Only the risk of removing messages stops the command, because scripts commonly create streams that collect
 * a queue's messages. */
void stream_confirm_creation(const char *verb, slice title, slice config)
{
    if (question_is_skipped() || json_get(config, "mirror").len + json_get(config, "sources").len == 0)
        return;
    const struct config_changes changes = config_compare(&streams, config, config);
    const struct risks risks = risks_of_stream(&changes, SLICE_EMPTY);
    if (risks.kinds == 0)
        return;
    slice existing = api_optional(
        api_subject(cli_format("STREAM.INFO.%.*s", CLI_S(json_get_text(config, "name")))), SLICE_EMPTY);
    /* If the stream exists, the create request changes nothing, so no confirmation is needed. */
    if (json_get(existing, "config").len == 0)
        risks_confirm(&risks, verb, title, 1U << RISK_REMOVES);
}

slice stream_ignored_setting(slice before, slice after)
{
    slice key = pin_first_new_setting(before, after);
    return key.len > 0 && api_is_go_server() ? cli_format("the setting %.*s needs a midge server", CLI_S(key))
                                             : SLICE_EMPTY;
}

static void check_settings(slice title, slice before, slice after)
{
    slice why = stream_ignored_setting(before, after);
    if (why.len > 0)
        cli_fail(CLI_FAILED, "%.*s: %.*s", CLI_S(title), CLI_S(why));
}

slice stream_send(slice suffix, slice config, slice plain)
{
    slice reply = api_try(suffix, config);
    return api_error(reply) == JS_ERR_CONSUMER_INVALID_POLICY && !slice_eq(plain, config)
               ? api_try(suffix, plain)
               : reply;
}

slice stream_create(slice title, slice config)
{
    const char *name = cli_str(json_get_text(config, "name"));
    slice pinned = pin_new_settings(SLICE_EMPTY, config), expiring = pin_expiry(name, SLICE_EMPTY, pinned),
          suffix = cli_format("STREAM.CREATE.%s", name);
    check_settings(title, SLICE_EMPTY, config);
    stream_confirm_creation("create", title, pinned);
    slice info = stream_send(suffix, expiring, pinned);
    /* Retry without the added expiry and pin, so that a repeated command succeeds for an existing stream that
     * lacks them. */
    if (api_error(info) == JS_ERR_STREAM_NAME_EXIST && !slice_eq(expiring, pinned))
        info = api_try(suffix, pinned);
    if (api_error(info) == JS_ERR_STREAM_NAME_EXIST && !flag_given("pin") && !slice_eq(pinned, config))
        info = api_try(suffix, config);
    mistakes_of_stream(title, SLICE_EMPTY, json_get(api_check(info, title), "config"));
    return info;
}

slice stream_update(slice title, slice info, slice after)
{
    slice before = json_get(info, "config");
    const char *name = cli_str(json_get_text(before, "name"));
    after = pin_new_settings(before, after);
    /* Keep the present mirror_direct, which follows the origin's setting. */
    if (json_get(after, "mirror").len > 0 && json_get(after, "mirror_direct").len == 0)
        after = json_set(after, "mirror_direct", json_get(before, "mirror_direct"));
    check_settings(title, before, after);
    const slice plain = after;
    after = pin_expiry(name, before, after);
    const struct config_changes changes = config_compare(&streams, before, after);
    if (!config_note_changes(&changes))
        return SLICE_EMPTY;
    if (flag_on("dry-run"))
        config_check_update(&streams, &changes, title);
    mistakes_of_stream(title, changes.before, changes.after);
    if (flag_on("dry-run") || !question_is_skipped()) {
        const struct risks risks = risks_of_stream(&changes, info);
        if (flag_on("dry-run")) {
            risks_warn(&risks, title);
            return SLICE_EMPTY;
        }
        if (risks_confirm(&risks, "change", title, RISKS_STOP))
            api_check_unchanged(name, NULL, before);
    }
    info = api_check(stream_send(cli_format("STREAM.UPDATE.%s", name), after, plain), title);
    slice again = pin_repeat_removal(before, after, info);
    return again.len > 0 ? api_call(title, cli_format("STREAM.UPDATE.%s", name), again) : info;
}

slice stream_fit_window(slice config, const char *flag)
{
    int64_t age = flag_number(flag, 0);
    return age > 0 && age < json_get_int(config, "duplicate_window") && !flag_given("dupe-window")
               ? json_set(config, "duplicate_window", json_of_int(age))
               : config;
}
