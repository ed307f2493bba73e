/* Compares two configurations. */
#include "server/commands/cli/arguments.h"
#include "server/commands/cli/declare/config.h"
#include "server/commands/cli/json.h"

#include <stdlib.h>

enum { DEPTH_MAX = 4 };

bool config_value_is_unset(slice json)
{
    return json.len == 0 || names_have("null false 0 \"\" [] {}", json);
}

static int by_text(const void *a, const void *b)
{
    return slice_cmp(*(const slice *)a, *(const slice *)b);
}

static bool same_set(slice a, slice b)
{
    size_t count = json_item_count(a);
    slice *items = cli_alloc(2 * count * sizeof *items), *next = items;
    if (json_item_count(b) != count)
        return false;
    for (int side = 0; side < 2; side++) {
        for (struct json_walk w = json_walk_of(side == 0 ? a : b); json_next(&w);)
            *next++ = w.value;
        qsort(next - count, count, sizeof *items, by_text);
    }
    for (size_t i = 0; i < count; i++) {
        if (!slice_eq(items[i], items[count + i]))
            return false;
    }
    return true;
}

static bool is_same(slice path, slice a, slice b)
{
    if (slice_eq(a, b) || slice_starts(path, SLICE_LIT("metadata.")))
        return slice_eq(a, b);
    if (names_have("subjects filter_subjects sources placement.tags", path))
        return same_set(a, b);
    if (names_have("opt_start_time mirror.opt_start_time", path) && json_get_time(a, "") != 0)
        return json_get_time(a, "") == json_get_time(b, "");
    return config_value_is_unset(a) && config_value_is_unset(b);
}

static bool is_object_or_absent(slice json)
{
    return json.len == 0 || json.ptr[0] == '{';
}

static void compare(struct json_list *changes, slice path, slice was, slice is, int depth)
{
    if (is_same(path, was, is))
        return;
    if (depth == DEPTH_MAX || !is_object_or_absent(was) || !is_object_or_absent(is)) {
        slice change = json_set(SLICE_LIT("{}"), "field", json_of_text(path));
        json_list_add(changes, json_set(json_set(change, "from", was), "to", is));
        return;
    }
    /* The first pass finds the changed and added members, and the second the removed ones. */
    for (int side = 0; side < 2; side++) {
        const struct json_index others = json_index_of(side == 0 ? was : is);
        for (struct json_walk w = json_walk_of(side == 0 ? is : was); json_next(&w);) {
            slice other = json_index_get(&others, w.key);
            if (!slice_eq_str(w.value, "null") && (side == 0 ? !slice_eq(other, w.value) : other.len == 0))
                compare(changes, cli_format("%.*s%s%.*s", CLI_S(path), depth > 0 ? "." : "", CLI_S(w.key)),
                        side == 0 ? other : w.value, side == 0 ? w.value : other, depth + 1);
        }
    }
}

/* Returns the configuration in a normal form for comparison. A consumer's name and pause are dropped, because
 * an update keeps them. A single filter becomes a list of one. */
static slice comparable(const struct config_kind *kind, slice config)
{
    slice filter = json_get(config, "filter_subject");
    if (kind->is_consumer)
        config = json_set(json_set(config, "name", SLICE_EMPTY), "pause_until", SLICE_EMPTY);
    if (!config_value_is_unset(filter) && config_value_is_unset(json_get(config, "filter_subjects")))
        config = json_set(json_set(config, "filter_subject", SLICE_EMPTY), "filter_subjects",
                          json_push(SLICE_EMPTY, filter));
    return json_format(config_readable(config_table(kind), config), 0);
}

struct config_changes config_compare(const struct config_kind *kind, slice before, slice after)
{
    struct js_failure unused;
    struct config_changes c = {config_with_defaults(kind, before, &unused),
                               config_with_defaults(kind, after, &unused), SLICE_LIT("[]"), 0};
    if (c.before.len == 0 || c.after.len == 0) {
        c.before = before;
        c.after = after;
    }
    struct json_list changes = json_list_new();
    compare(&changes, SLICE_EMPTY, comparable(kind, c.before), comparable(kind, c.after), 0);
    c.list = json_list_end(&changes);
    c.count = changes.count;
    return c;
}

slice config_value_text(slice field, slice value)
{
    bool no_limit = slice_eq_str(value, "-1") || (slice_eq_str(field, "max_age") && slice_eq_str(value, "0"));
    return no_limit ? SLICE_LIT("unlimited") : value.len > 0 ? value : SLICE_LIT("unset");
}

slice config_change_text(slice change)
{
    slice field = json_get_text(change, "field");
    return cli_format("%.*s: %.*s -> %.*s", CLI_S(field),
                      CLI_S(config_value_text(field, json_get(change, "from"))),
                      CLI_S(config_value_text(field, json_get(change, "to"))));
}

bool config_note_changes(const struct config_changes *c)
{
    for (struct json_walk w = json_walk_of(c->list); json_next(&w);)
        cli_note("%.*s", CLI_S(config_change_text(w.value)));
    if (c->count == 0)
        cli_note("nothing would change");
    return c->count > 0;
}

void config_check_update(const struct config_kind *kind, const struct config_changes *c, slice title)
{
    struct js_failure why = {0};
    /* A newer server may accept a configuration that this command cannot validate. */
    if (config_with_defaults(kind, c->before, &why).len == 0)
        return;
    slice after = config_with_defaults(kind, c->after, &why);
    if (after.len == 0 || !config_allows_update(kind, c->before, after, &why))
        cli_fail(CLI_FAILED, "%.*s: %s", CLI_S(title), why.text);
}
