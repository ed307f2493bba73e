/* `midge tier take-over`, `reclaim` and `skip`, which instruct a running stream by updating its metadata. */
#include "server/commands/cli/tier_private.h"

#include "base/array.h"
#include "server/commands/cli/api.h"
#include "server/commands/cli/json.h"
#include "server/commands/cli/output.h"
#include "server/commands/cli/question.h"
#include "tier/claim.h"

#include <unistd.h>

slice tier_request_stream_info(const char *name)
{
    return api_check(api_try_through_outage(cli_format("STREAM.INFO.%s", name), SLICE_EMPTY),
                     cli_format("stream %s", name));
}

static slice tier_of(const char *name)
{
    return json_get(tier_request_stream_info(name), "state.midge_tier");
}

static slice running_tier(const char *name)
{
    slice tier = tier_of(name);
    if (tier.len == 0 || slice_eq_str(json_get_text(tier, "state"), "recovering"))
        cli_fail(CLI_FAILED, "stream %s %s", name, tier.len == 0 ? "has no tier" : "is still recovering");
    return tier;
}

static void update(const char *name, slice config)
{
    api_call(cli_format("stream %s", name), cli_format("STREAM.UPDATE.%s", name), config);
}

slice tier_strip_commands_from_config(slice config)
{
    static const char *const paths[] = {RECOVER_PATH, READ_ONLY_PATH, TAKE_OVER_PATH, RECLAIM_PATH,
                                        SKIP_PATH};
    for (size_t i = 0; i < countof(paths); i++)
        config = json_set(config, paths[i], SLICE_EMPTY);
    return config;
}

static slice metadata_of(slice config, const char *key)
{
    return json_get_key(json_get(config, "metadata"), slice_str(key));
}

void tier_end_recovery(const char *name, slice former)
{
    slice config = tier_strip_commands_from_config(json_get(tier_request_stream_info(name), "config"));
    update(name, json_set(config, PIN_PATH, SLICE_LIT("\"false\"")));
    update(name, json_set(json_set(config, PIN_PATH, metadata_of(former, JS_PIN_KEY)), "sealed",
                          json_get(former, "sealed")));
}

void tier_send_command_via_metadata(const char *name, const char *path, int64_t number,
                                    bool (*is_done)(const char *name, int64_t), int64_t timeout)
{
    bool done;
    slice value = cli_format("\"%lld\"", (long long)number), problem = SLICE_EMPTY;
    update(name, json_set(json_get(tier_request_stream_info(name), "config"), path, value));
    for (int64_t began = cli_now();
         !(done = is_done(name, number)) && cli_now() - began < (problem.len > 0 ? WAIT / 4 : timeout);) {
        cli_sleep(NS_PER_SECOND / 20 + (cli_now() - began) / 20);
        problem = json_get_text(tier_of(name), "problem");
        began = slice_eq_str(problem, TIER_INSPECTING_TEXT) ? cli_now() : began;
    }
    update(name, json_set(json_get(tier_request_stream_info(name), "config"), path, SLICE_EMPTY));
    if (!done)
        cli_fail(CLI_FAILED, "stream %s %.*s", name,
                 CLI_S(problem.len > 0 ? problem : SLICE_LIT("has not done that; see its leader's log")));
}

static bool has_taken_over(const char *name, int64_t recovery)
{
    slice tier = tier_of(name);
    return json_get_int(tier, "recoveries") >= recovery && json_get(tier, "borrowed").len == 0;
}

/* Waits for a limited time until the stream's checkpoint is up to date, because the bucket shows a change
 * only with the next checkpoint. A busy stream may never reach that state. */
static void await_checkpoint(const char *name)
{
    for (int64_t began = cli_now(); cli_now() - began < WAIT / 4; cli_sleep(NS_PER_SECOND / 10)) {
        slice tier = tier_of(name);
        if (!slice_eq_str(json_get(tier, "checkpointed"), "false") ||
            !slice_eq_str(json_get_text(tier, "state"), "on"))
            return;
    }
}

void tier_run_take_over_command(void)
{
    const char *name = operand_name(0, "stream");
    slice tier = running_tier(name);
    question_confirm(
        "make stream %s the only owner of its objects, and give up what any other copy has added", name);
    slice config = json_get(tier_request_stream_info(name), "config");
    if (metadata_of(config, TIER_RECOVER_KEY).len > 0) /* `recover` was interrupted. */
        tier_end_recovery(name, config);
    tier_send_command_via_metadata(name, TAKE_OVER_PATH, json_get_int(tier, "recoveries") + 1, has_taken_over,
                                   WAIT);
    await_checkpoint(name);
    output_line("Stream %s owns its objects in the tier. `midge tier prune` deletes those of other histories",
                name);
}

static bool has_reclaimed(const char *name, int64_t)
{
    return json_get_int(tier_of(name), "retained_objects") == 0;
}

void tier_run_reclaim_command(void)
{
    const char *name = operand_name(0, "stream");
    slice tier = running_tier(name);
    if (json_get(tier, "read_only").len + json_get(tier, "borrowed").len > 0)
        cli_fail(CLI_FAILED, "stream %s does not own its objects; see `midge tier take-over`", name);
    bool is_behind = json_get_int(tier, "pending_bytes") > 0 && json_get_text(tier, "problem").len > 0;
    question_confirm("delete the removed data of stream %s for good%s", name,
                     is_behind ? ", although newer messages that may replace it are not uploaded" : "");
    await_checkpoint(name);
    tier_send_command_via_metadata(name, RECLAIM_PATH, json_get_int(tier_of(name), "version") + 1,
                                   has_reclaimed, 60 * WAIT);
    output_line("Stream %s has no objects that wait for their deletion", name);
}

bool tier_is_skipped_message_gone(const char *name, int64_t seq)
{
    enum { NO_MESSAGE = 10037 };
    return api_error(api_try_through_outage(cli_format("STREAM.MSG.GET.%s", name),
                                            cli_format("{\"seq\":%lld}", (long long)seq))) == NO_MESSAGE;
}

void tier_run_skip_command(void)
{
    const char *name = operand_name(0, "stream");
    int64_t seq = operand_number(1, "sequence");
    /* Use the long timeout if the stream must first upload the segment's messages that are still on disk. */
    bool uploads =
        slice_starts(json_get_text(running_tier(name), "problem"), SLICE_LIT("waits for the lost object"));
    question_confirm("give up the lost messages of the segment with sequence %lld", (long long)seq);
    tier_send_command_via_metadata(name, SKIP_PATH, seq, tier_is_skipped_message_gone,
                                   uploads ? WAIT : WAIT_FAILING);
    output_line("Readers of stream %s now pass sequence %lld", name, (long long)seq);
}
