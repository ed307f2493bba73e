/* midge apply: shows the plan of a declaration file, and carries it out. */
#include "jetstream/config/errors.h"
#include "server/commands/cli/adopt.h"
#include "server/commands/cli/api.h"
#include "server/commands/cli/commands.h"
#include "server/commands/cli/declare/copies.h"
#include "server/commands/cli/declare/declare_private.h"
#include "server/commands/cli/json.h"
#include "server/commands/cli/output.h"
#include "server/commands/cli/metadata.h"
#include "server/commands/cli/question.h"
#include "server/commands/cli/stream_change.h"

#include <stdlib.h>

const struct flag apply_flags[] = {
    {"dry-run", FLAG_SWITCH, NULL, NULL, "show the changes, and make none"},
    {"check", FLAG_SWITCH, NULL, NULL,
     "the same; also list what the file lacks, and exit with 6 if a change is needed"},
    {"force f", FLAG_SWITCH, NULL, NULL, "do not ask, also before changes that can remove messages"},
    {"json j", FLAG_SWITCH, NULL, NULL, "print a line of JSON for each step"},
    FLAGS_END,
};

static struct {
    size_t created, updated, unchanged;
} count;

static bool is_dry_run(void)
{
    return flag_on("dry-run") || flag_on("check");
}

static slice named_in_json(const struct item *item, slice json)
{
    json = json_set(json, "stream", json_of_text(slice_str(item->stream)));
    return json_set(json, "consumer",
                    item->kind == ITEM_CONSUMER ? json_of_text(slice_str(item->name)) : SLICE_EMPTY);
}

static void print_json_step(const struct item *item, bool done)
{
    slice step = named_in_json(item, cli_format("{\"action\":\"%s\",\"done\":%s}",
                                                item->partial         ? "prepare"
                                                : item->info.len == 0 ? "create"
                                                                      : "update",
                                                done ? "true" : "false"));
    step = json_set(step, "changes", item->changes.list);
    if (item->risks.kinds != 0)
        step = json_set(json_set(step, "risk", json_of_text(slice_str(item->risks.headline))), "effects",
                        json_list_end(&item->risks.effects));
    output_raw(cli_format("%.*s\n", CLI_S(step)));
}

/* Prints the fields that the file gives a new item, with its safeguards. */
static void print_settings(const struct item *item)
{
    slice given = json_set(item->declared, "metadata", json_get(item->wanted, "metadata"));
    for (struct json_walk w = json_walk_of(config_readable(
             item->kind == ITEM_CONSUMER ? &consumer_config_table : &stream_config_table, given));
         json_next(&w);)
        output_line("    %.*s: %.*s", CLI_S(item_key_of(item->kind, w.key)),
                    CLI_S(config_value_text(w.key, w.value)));
}

static void print_step(const struct item *item, bool done)
{
    bool creates = item->info.len == 0, warns = item->risks.kinds != 0 && !done;
    if (flag_on("json")) {
        print_json_step(item, done);
        output_flush();
        return;
    }
    output_line("%s %.*s%s%s",
                done      ? (item->partial ? "Prepared"
                             : creates     ? "Created"
                                           : "Updated")
                : creates ? "Would create"
                          : "Would update",
                CLI_S(item_title(item)), warns ? ", which " : "", warns ? item->risks.headline : "");
    if (creates && !item->partial && !done)
        print_settings(item);
    for (struct json_walk w = json_walk_of(item->changes.list); json_next(&w);)
        output_line("    %.*s", CLI_S(config_change_text(w.value)));
    for (struct json_walk w = json_walk_of(json_list_end(&item->risks.effects)); warns && json_next(&w);)
        output_line("    ! %.*s", CLI_S(json_get_text(w.value, "text")));
    output_flush();
}

static slice request_for(const struct item *item, slice config)
{
    return metadata_blank_removed_settings(json_get(item->info, "config"), config);
}

/* Creates or updates the consumer, and retries while the server refuses its number of replicas. The plan has
 * checked that number, so the error means that the stream is still scaling up. */
static slice put_consumer(const struct item *item, const char *action)
{
    for (int64_t deadline = connection_deadline();; cli_sleep(NS_PER_SECOND / 4)) {
        slice reply = api_try_put_consumer(item->stream, item->name, request_for(item, item->wanted), action);
        if (api_error(reply) != API_TOO_MANY_REPLICAS || cli_now() >= deadline)
            return reply;
    }
}

static slice put_stream(const struct item *item, const char *verb, slice config)
{
    return api_try(cli_format("STREAM.%s.%s", verb, item->stream), request_for(item, config));
}

/* Creates or updates the item on the server. A sealed stream is created unsealed and then updated, because it
 * cannot be created sealed. */
static void send_config(const struct item *item)
{
    slice what = cli_format("%.*s: %.*s", CLI_S(json_get_text(json_get_key(item->places, SLICE_EMPTY), "")),
                            CLI_S(item_title(item)));
    bool creates = item->info.len == 0 && !item->prepared;
    if (item->kind == ITEM_CONSUMER) {
        api_check(put_consumer(item, creates ? "create" : "update"), what);
        return;
    }
    if (creates)
        api_check(put_stream(item, "CREATE",
                             stream_drop_stale_mirror_direct(stream_config_undo_sealing(item->wanted))),
                  what);
    /* Send the settings from before the sealing, with only `sealed` added. The Go server validates them
     * first, and then makes the changes that sealing implies. */
    if (json_get_bool(item->wanted, "sealed") && !json_get_bool(item->info, "config.sealed"))
        api_check(put_stream(item, "UPDATE",
                             json_set(stream_config_undo_sealing(item->wanted), "sealed", SLICE_LIT("true"))),
                  what);
    else if (!creates)
        api_check(put_stream(item, "UPDATE", item->wanted), what);
    if (copies_must_republish_former_mirror(json_get(item->info, "config"), item->wanted))
        (void)adopt_move_entries_to_own_subjects(item->stream);
}

static void take_step(const struct item *item)
{
    if (item->partial && is_dry_run())
        return;
    if (!item_is_changed(item)) {
        count.unchanged++;
        return;
    }
    if (!is_dry_run())
        send_config(item);
    print_step(item, !is_dry_run());
    *(item->info.len == 0 ? &count.created : &count.updated) += !item->partial;
    cli_add_to_failure("the steps above were made, and a repeat continues after them");
}

static void show_risks(const struct item *item)
{
    if (item->risks.kinds != 0)
        print_step(item, false);
}

static void warn_of_risks(const struct item *item)
{
    risks_warn(&item->risks, item_title(item));
}

/* Fails if another client has changed an item's configuration while the user was prompted. Returns whether
 * the steps would now destroy more than the user has confirmed. */
static bool needs_another_confirmation(struct item *steps)
{
    bool grown = false;
    for (struct item *step = steps; step != NULL; step = step->next_step) {
        if (step->changes.count == 0)
            continue;
        const bool is_consumer = step->kind == ITEM_CONSUMER;
        const slice info = api_check_unchanged(step->stream, is_consumer ? step->name : NULL,
                                               json_get(step->info, "config"));
        grown = (!step->partial && declared_risks_have_grown(step, info)) || grown;
    }
    return grown;
}

static void for_each(const struct item *steps, void (*visit)(const struct item *))
{
    for (const struct item *step = steps; step != NULL; step = step->next_step) {
        struct arena *outer = cli_scope_begin();
        visit(step);
        cli_scope_end(outer);
    }
}

/* Shows the risky steps and prompts, or only warns of them. Without a terminal a seal also stops the command,
 * because a file is easily applied to the wrong stream. */
static void confirm_risks(struct item *steps)
{
    do {
        unsigned kinds = 0;
        size_t risky = 0;
        for (const struct item *step = steps; step != NULL; step = step->next_step) {
            kinds |= step->risks.kinds;
            risky += step->risks.kinds != 0;
        }
        if (!risks_need_confirmation(kinds, RISKS_STOP | 1U << RISK_SEALS)) {
            for_each(steps, warn_of_risks);
            return;
        }
        for_each(steps, show_risks);
        question_confirm("apply %s, with the %s above", operand_count() == 1 ? operand(0) : "the files",
                         risky == 1 ? "change" : "changes");
    } while (needs_another_confirmation(steps));
}

/* Prints the items that no file declares, and returns their number. Ephemeral consumers and the streams of
 * MQTT are left out, because they belong in no file. */
static size_t list_undeclared(const struct item *items)
{
    size_t listed = 0;
    for (const struct item *item = items; item != NULL; item = item->next) {
        if (item->kind == ITEM_CONSUMER ? json_get_text(item->wanted, "durable_name").len == 0
                                        : slice_starts(slice_str(item->name), SLICE_LIT("$MQTT_")))
            continue;
        listed++;
        if (flag_on("json"))
            output_raw(
                cli_format("%.*s\n", CLI_S(named_in_json(item, SLICE_LIT("{\"action\":\"undeclared\"}")))));
        else
            output_line("Not in the file: %.*s", CLI_S(item_title(item)));
    }
    return listed;
}

void run_apply(void)
{
    struct item *declared = NULL, **end = &declared;
    size_t undeclared = 0;
    cli_add_to_failure("nothing was changed");
    for (size_t i = 0; i < operand_count(); i++)
        end = declared_read(end, operand(i));
    struct item *steps = declared_plan(declared);
    cli_add_to_failure(NULL);
    if (!is_dry_run())
        confirm_risks(steps);
    for_each(steps, take_step);
    cli_add_to_failure(NULL);
    for (const struct item *step = steps; step != NULL && flag_on("check"); step = step->next_step)
        undeclared += list_undeclared(step->omitted);
    undeclared += flag_on("check") ? list_undeclared(declared_omitted()) : 0;
    if (!flag_on("json"))
        output_line(is_dry_run() ? "%zu to create, %zu to update, %zu unchanged%s"
                                 : "%zu created, %zu updated, %zu unchanged%s",
                    count.created, count.updated, count.unchanged,
                    undeclared > 0 ? cli_str(cli_format(", %zu not in the file", undeclared)) : "");
    output_flush();
    if (flag_on("check") && count.created + count.updated > 0)
        exit(CLI_DIFFERS);
}
