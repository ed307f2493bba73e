/* midge apply: shows the plan of a declaration file, and carries it out. */
#include "server/cli/api.h"
#include "server/cli/commands.h"
#include "server/cli/declare/declare_private.h"
#include "server/cli/json.h"
#include "server/cli/output.h"

const struct flag apply_flags[] = {
    {"dry-run", FLAG_SWITCH, NULL, NULL, "show the changes, and make none"},
    {"force f", FLAG_SWITCH, NULL, NULL, "also make changes that can remove messages"},
    {"json j", FLAG_SWITCH, NULL, NULL, "print a line of JSON for each step"},
    FLAGS_END,
};

static struct {
    size_t created, updated, unchanged;
} count;

static void print_step(const struct item *item, bool done)
{
    bool creates = item->info.len == 0;
    if (flag_on("json")) {
        slice step = cli_format("{\"action\":\"%s\",\"done\":%s,\"stream\":%.*s,\"changes\":%.*s}",
                                creates         ? "create"
                                : item->partial ? "prepare"
                                                : "update",
                                done ? "true" : "false", CLI_S(json_of_text(slice_str(item->stream))),
                                CLI_S(item->changes.list));
        if (item->kind == ITEM_CONSUMER)
            step = json_set(step, "consumer", json_of_text(slice_str(item->name)));
        if (item->risk != NULL)
            step = json_set(step, "risk", json_of_text(slice_str(item->risk)));
        output_raw(cli_format("%.*s\n", CLI_S(step)));
    } else {
        output_line("%s %.*s%s%s",
                    done      ? (creates         ? "Created"
                                 : item->partial ? "Prepared"
                                                 : "Updated")
                    : creates ? "Would create"
                              : "Would update",
                    CLI_S(item_title(item)), item->risk != NULL && !done ? ", which " : "",
                    item->risk != NULL && !done ? item->risk : "");
        for (struct json_walk w = json_walk_of(item->changes.list); json_next(&w);)
            output_line("    %.*s", CLI_S(config_change_text(w.value)));
    }
    output_flush();
}

/* The plan has checked the consumer's replicas. So if they are too many, its stream is still scaling up. */
static slice put_consumer(const struct item *item, const char *action)
{
    for (int64_t deadline = connection_deadline();; cli_sleep(CLI_SECOND / 4)) {
        slice reply = api_try_put_consumer(item->stream, item->name, item->wanted, action);
        if (api_error(reply) != API_TOO_MANY_REPLICAS || cli_now() >= deadline)
            return reply;
    }
}

/* A stream cannot be created sealed. */
static void send_config(const struct item *item)
{
    slice what = cli_format("%.*s: %.*s", CLI_S(json_get_text(json_get_key(item->places, SLICE_EMPTY), "")),
                            CLI_S(item_title(item)));
    bool creates = item->info.len == 0;
    if (item->kind == ITEM_CONSUMER) {
        api_check(put_consumer(item, creates ? "create" : "update"), what);
        return;
    }
    if (creates)
        api_call(what, cli_format("STREAM.CREATE.%s", item->stream),
                 json_set(item->wanted, "sealed", SLICE_EMPTY));
    if (!creates || json_get_bool(item->wanted, "sealed"))
        api_call(what, cli_format("STREAM.UPDATE.%s", item->stream), item->wanted);
}

static void take_step(const struct item *item)
{
    if (item->partial && flag_on("dry-run"))
        return;
    if (!item_is_changed(item)) {
        count.unchanged++;
        return;
    }
    if (!flag_on("dry-run"))
        send_config(item);
    print_step(item, !flag_on("dry-run"));
    *(item->info.len == 0 ? &count.created : &count.updated) += !item->partial;
    cli_add_to_failure("the steps above were made, and a repeat continues after them");
}

static size_t risks;

static void show_risk(const struct item *item)
{
    if (item->risk != NULL)
        print_step(item, false);
    risks += item->risk != NULL;
}

static void check_unchanged(const struct item *item)
{
    if (item->changes.count > 0)
        api_check_unchanged(item->stream, item->kind == ITEM_CONSUMER ? item->name : NULL,
                            json_get(item->info, "config"));
}

static void for_each(const struct item *steps, void (*visit)(const struct item *))
{
    for (const struct item *step = steps; step != NULL; step = step->next_step) {
        struct arena *outer = cli_scope_begin();
        visit(step);
        cli_scope_end(outer);
    }
}

void run_apply(void)
{
    cli_add_to_failure("nothing was changed");
    struct item *steps = declared_plan(declared_read(operand(0)));
    cli_add_to_failure(NULL);
    if (!flag_on("dry-run") && !flag_on("force"))
        for_each(steps, show_risk);
    if (risks > 0) {
        output_confirm("apply %s, with the %s above", operand(0), risks == 1 ? "change" : "changes");
        for_each(steps, check_unchanged);
    }
    for_each(steps, take_step);
    cli_add_to_failure(NULL);
    if (!flag_on("json"))
        output_line(flag_on("dry-run") ? "%zu to create, %zu to update, %zu unchanged"
                                       : "%zu created, %zu updated, %zu unchanged",
                    count.created, count.updated, count.unchanged);
}
