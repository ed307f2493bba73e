#include "server/commands/cli/stream_change.h"

#include "server/commands/cli/adopt.h"
#include "server/commands/cli/api.h"
#include "server/commands/cli/arguments.h"
#include "server/commands/cli/declare/copies.h"
#include "server/commands/cli/declare/mistakes.h"
#include "server/commands/cli/declare/risks.h"
#include "server/commands/cli/metadata.h"
#include "server/commands/cli/question.h"

static const struct config_kind streams = {.is_consumer = false};

/* Only the risk of removing messages stops the command, because scripts commonly create streams that collect
 * a queue's messages. */
void stream_confirm_creation(const char *verb, slice title, slice config, slice state)
{
    if (question_is_skipped() || json_get(config, "mirror").len + json_get(config, "sources").len == 0)
        return;
    const struct config_changes changes = config_compare(&streams, config, config);
    const struct risks risks = risks_of_new_stream(&changes, state);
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
    slice key = metadata_first_changed_setting(before, after);
    return key.len > 0 && api_is_go_server() ? cli_format("the setting %.*s needs a midge server", CLI_S(key))
                                             : SLICE_EMPTY;
}

static void check_settings(slice title, slice before, slice after)
{
    slice why = stream_ignored_setting(before, after);
    if (why.len > 0)
        cli_fail(CLI_FAILED, "%.*s: %.*s", CLI_S(title), CLI_S(why));
}

slice stream_drop_stale_mirror_direct(slice config)
{
    return json_get(config, "mirror").len > 0 ? config : json_set(config, "mirror_direct", SLICE_EMPTY);
}

/* Sealing sets discard to "new", which an unsealed stream with counters or schedules may not have. So the
 * result omits `discard` for such a stream. */
slice stream_config_undo_sealing(slice config)
{
    if (json_get_bool(config, "sealed") &&
        (json_get_bool(config, "allow_msg_counter") || json_get_bool(config, "allow_msg_schedules")))
        config = json_set(config, "discard", SLICE_EMPTY);
    return json_set(config, "sealed", SLICE_EMPTY);
}

slice stream_create(slice title, slice config)
{
    config = metadata_apply_pin_option(
        flag_given("allow-mirror-direct") ? config : stream_drop_stale_mirror_direct(config));
    check_settings(title, SLICE_EMPTY, config);
    stream_confirm_creation("create", title, config, SLICE_EMPTY);
    slice info = api_try(cli_format("STREAM.CREATE.%.*s", CLI_S(json_get_text(config, "name"))), config);
    mistakes_of_stream(title, SLICE_EMPTY, json_get(api_check(info, title), "config"));
    return info;
}

slice stream_send_update(slice title, slice info, slice after)
{
    slice before = json_get(info, "config");
    const char *name = cli_str(json_get_text(before, "name"));
    after = metadata_apply_pin_option(copies_add_subjects_if_mirror_ends(before, after));
    /* Keep the present mirror_direct, which follows the origin's setting. */
    if (json_get(after, "mirror").len > 0 && json_get(after, "mirror_direct").len == 0)
        after = json_set(after, "mirror_direct", json_get(before, "mirror_direct"));
    check_settings(title, before, after);
    const struct config_changes changes = config_compare(&streams, before, after);
    if (!config_note_changes(&changes))
        return SLICE_EMPTY;
    if (flag_on("dry-run"))
        config_check_update(&streams, &changes, title);
    mistakes_of_stream(title, changes.before, changes.after);
    mistakes_warn_of_unstored_dead_letters(title, changes.before, changes.after, NULL);
    if (flag_on("dry-run") || !question_is_skipped()) {
        struct risks risks = risks_of_stream(&changes, info);
        if (flag_on("dry-run")) {
            risks_warn(&risks, title);
            return SLICE_EMPTY;
        }
        for (bool asks = true; asks && risks_confirm(&risks, "change", title, RISKS_STOP);) {
            const struct risks confirmed = risks;
            risks = risks_of_stream(&changes, api_check_unchanged(name, NULL, before));
            asks = risks_exceed_confirmed(&confirmed, &risks, title);
        }
    }
    const slice updated =
        api_call(title, cli_format("STREAM.UPDATE.%s", name), metadata_blank_removed_settings(before, after));
    if (copies_must_republish_former_mirror(before, after))
        (void)adopt_move_entries_to_own_subjects(name);
    return updated;
}

slice stream_fit_window(slice config, const char *flag)
{
    int64_t age = flag_number(flag, 0);
    return age > 0 && age < json_get_int(config, "duplicate_window") && !flag_given("dupe-window")
               ? json_set(config, "duplicate_window", json_of_int(age))
               : config;
}
