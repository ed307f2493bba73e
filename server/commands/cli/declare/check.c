/* Checks the change of one item, and names the line at fault. */
#include "server/commands/cli/arguments.h"
#include "server/commands/cli/declare/copies.h"
#include "server/commands/cli/declare/declare_private.h"
#include "server/commands/cli/json.h"

void item_refuse(const struct item *item, slice field, slice why)
{
    slice place = json_get_key(item->places, field);
    cli_fail(CLI_USAGE, "%.*s: %.*s: %.*s",
             CLI_S(json_get_text(place.len > 0 ? place : json_get_key(item->places, SLICE_EMPTY), "")),
             CLI_S(item_title(item)), CLI_S(why));
}

void item_index(struct names *index, const char *name, struct item *item)
{
    if (names_get(index, slice_str(name)) != NULL)
        item_refuse(item, SLICE_EMPTY, SLICE_LIT("it is declared twice"));
    names_put(index, slice_str(name), item);
}

bool item_is_changed(const struct item *item)
{
    return item->info.len == 0 || item->changes.count > 0;
}

void item_compare(struct item *item, const struct config_kind *kind)
{
    item->changes = config_compare(kind, item->info.len > 0 ? json_get(item->info, "config") : item->wanted,
                                   item->wanted);
}

slice item_wanted(const struct item *item, slice declared)
{
    slice before = item_present_config(item);
    slice config = item->info.len == 0 ? item_new_config(item, declared) : item_merge(before, declared);
    config = copies_add_subjects_if_mirror_ends(before, config);
    int64_t age = json_get_int(declared, "max_age");
    if (age > 0 && age < json_get_int(config, "duplicate_window") &&
        json_get(declared, "duplicate_window").len == 0)
        config = json_set(config, "duplicate_window", json_of_int(age));
    return config;
}

static bool is_possible(const struct item *item, const struct config_kind *kind, slice wanted,
                        struct js_failure *f)
{
    slice after = config_with_defaults(kind, wanted, f);
    return after.len > 0 &&
           (item->info.len == 0 || config_allows_update(kind, item->changes.before, after, f));
}

/* Prints the fields that the file omits and that differ from their defaults on the server. A manual change to
 * such a field would otherwise never show. */
static void note_kept_fields(const struct item *item, const struct config_kind *kind)
{
    slice fresh = item_new_config(item, item->declared);
    const struct config_changes kept =
        config_compare(kind, kind->is_consumer ? config_inherit(kind->stream, fresh) : fresh, item->wanted);
    for (struct json_walk w = json_walk_of(kept.list); json_next(&w);) {
        slice field = json_get_text(w.value, "field"), value = json_get(w.value, "to");
        if (!slice_eq_str(field, "metadata.midge.pin") &&
            !(slice_eq_str(field, "metadata.midge.expire_after") && slice_eq_str(value, "\"auto\"")))
            cli_note("%.*s keeps what the file omits: %.*s is %.*s, and stays so", CLI_S(item_title(item)),
                     CLI_S(field), CLI_S(config_value_text(field, value)));
    }
}

/* The error is attributed to the first declared field whose removal ends or changes it. */
void item_check(const struct item *item, const struct config_kind *kind)
{
    struct js_failure fault, other;
    if (!item_is_changed(item) || is_possible(item, kind, item->wanted, &fault)) {
        if (item->info.len > 0 && (flag_on("dry-run") || flag_on("check")))
            note_kept_fields(item, kind);
        return;
    }
    for (struct json_walk w = json_walk_of(item->declared); json_next(&w);) {
        slice without = item_wanted(item, json_set_key(item->declared, w.key, SLICE_EMPTY));
        if (is_possible(item, kind, without, &other) || strcmp(other.text, fault.text) != 0)
            item_refuse(item, w.key, slice_str(fault.text));
    }
    item_refuse(item, SLICE_EMPTY, slice_str(fault.text));
}
