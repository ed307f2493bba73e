/* Turns the tree of a declaration file into items, with the API's field names, bytes and nanoseconds. */
#include "base/spelling.h"
#include "server/commands/cli/arguments.h"
#include "server/commands/cli/bucket.h"
#include "server/commands/cli/declare/copies.h"
#include "server/commands/cli/declare/declare_private.h"
#include "server/commands/cli/json.h"

__attribute__((noreturn)) static void refuse(const struct cfg_value *v, slice key, const char *wanted)
{
    cli_fail(CLI_USAGE, "%.*s: %.*s takes %s", CLI_S(source_place(v)), CLI_S(key), wanted);
}

/* Fails for an unknown key, unless the file uses it as a variable, which any key may define. */
static void unknown_key(const struct cfg_entry *e, const struct spelling *near, const char *otherwise)
{
    if (!e->value->used)
        cli_fail(CLI_USAGE, "%.*s: unknown key \"%.*s\"%s", CLI_S(source_place(e->value)), CLI_S(e->key),
                 near->nearest.len > 0 ? cli_str(cli_format(" (did you mean %.*s?)", CLI_S(near->nearest)))
                                       : otherwise);
}

/* Returns the entries of a block. A list of blocks that each have a `name` means the same. */
static const struct cfg_entry *entries_of(const struct cfg_value *v, slice key)
{
    struct cfg_entry *first = NULL;
    if (v->type == CFG_MAP)
        return v->map->first;
    if (v->type != CFG_LIST)
        refuse(v, key, "a block in { }");
    for (size_t i = v->list->count; i-- > 0;) {
        struct cfg_value *element = v->list->items[i];
        const struct cfg_value *name = NULL;
        if (element->type == CFG_MAP && (name = cfg_get(element->map, SLICE_LIT("name"))) == NULL)
            name = cfg_get(element->map, SLICE_LIT("durable_name"));
        if (name == NULL || name->type != CFG_STRING)
            refuse(element, key, "a block in { }, or a list of blocks that each have a name");
        struct cfg_entry *e = cli_alloc(sizeof *e);
        *e = (struct cfg_entry){.key = name->string, .value = element, .next = first};
        first = e;
    }
    return first;
}

/* Returns whether a number was written without a unit. */
static bool is_plain(const struct cfg_value *v)
{
    return v->type == CFG_INTEGER && source_has_plain(v, json_of_int(v->integer));
}

static slice text_of(const struct cfg_value *v, slice key)
{
    if (v->type != CFG_STRING && v->type != CFG_DATETIME)
        refuse(v, key, "a text in quotes");
    return json_of_text(v->string);
}

static slice duration_of(const struct cfg_value *v, slice key)
{
    int64_t ns = 0;
    if (v->type == CFG_INTEGER && (v->integer == 0 || v->integer == -1))
        return json_of_int(0);
    if (is_plain(v) && v->integer >= CONFIG_PLAIN_DURATION_MIN) /* nanoseconds, as the API writes them */
        return json_of_int(v->integer);
    if (v->type == CFG_STRING && !duration_read(v->string, &ns))
        refuse(v, key, "a duration such as \"30s\", \"1h30m\" or \"7d\"");
    if (v->type != CFG_STRING ||
        (source_line_has(v, v->string, false) && !source_line_has(v, v->string, true)))
        refuse(v, key, "a duration in quotes, such as \"120m\"; without them, 120m means 120 million");
    return json_of_int(ns);
}

static slice number_of(const struct codec_json_field *f, const struct cfg_value *v, slice key)
{
    int64_t n = v->type == CFG_INTEGER ? v->integer : INT64_MIN;
    bool is_size = config_field_is_size(f);
    if (config_field_is_duration(f))
        return duration_of(v, key);
    if (is_size && v->type == CFG_STRING && !size_read(cli_str(v->string), &n))
        n = INT64_MIN;
    if (n < (f->type == CODEC_JSON_T_UINT ? 0 : -1))
        refuse(v, key, is_size ? "a size such as 10GB or \"1.5GB\", or -1" : "a whole number");
    if (f->size == sizeof(int32_t) && n > INT32_MAX)
        refuse(v, key, "less than 2GB");
    return json_of_int(n);
}

static slice metadata_of(const struct cfg_value *v, slice key)
{
    struct json_list all = json_list_new();
    for (const struct cfg_entry *e = entries_of(v, key); e != NULL; e = e->next) {
        const struct cfg_value *value =
            v->type == CFG_LIST ? cfg_get(e->value->map, SLICE_LIT("value")) : e->value;
        if (value == NULL)
            refuse(e->value, key, "a name and a value in each block");
        slice text =
            is_plain(value) ? json_of_text(json_of_int(value->integer))
            : value->type == CFG_BOOL && source_has_plain(value, slice_str(value->boolean ? "true" : "false"))
                ? slice_str(value->boolean ? "\"true\"" : "\"false\"")
                : text_of(value, e->key);
        if (!slice_starts(e->key, SLICE_LIT("_nats.")))
            json_list_put(&all, e->key, text);
    }
    return json_list_end_object(&all);
}

static slice block_of(const struct codec_json_table *, const struct cfg_value *, slice key, struct item *);

/* Converts a value or list element to JSON. An origin may be written as NAME or NAME@DOMAIN. */
static slice element_to_json(const struct codec_json_field *f, const struct cfg_value *v, slice key)
{
    if (f->table == &stream_source_table && v->type == CFG_STRING)
        return copies_origin_argument_to_json(v->string);
    if (f->table != NULL)
        return block_of(f->table, v, key, NULL);
    return f->type == CODEC_JSON_T_INTS ? number_of(f, v, key) : text_of(v, key);
}

/* Returns the end of an error message that lists the words which the field accepts. The server's tables can
 * only test a word, so this tries the words of all fields. */
static slice allowed_words(const struct codec_json_field *f)
{
    slice allowed = SLICE_EMPTY;
    for (slice rest = SLICE_LIT(
             "file memory limits interest workqueue old new all last last_per_subject by_start_sequence "
             "by_start_time explicit "
             "none s2 flow_control instant original default async overflow pinned_client prioritized");
         rest.len > 0;) {
        slice word = cli_split(&rest, ' ');
        if (f->read(json_of_text(word), cli_alloc(f->size), &(struct codec_arena){0}))
            allowed =
                cli_format("%.*s%s%.*s", CLI_S(allowed), allowed.len > 0 ? ", " : "; it takes ", CLI_S(word));
    }
    return allowed;
}

static slice value_of(const struct codec_json_field *f, const struct cfg_value *v, slice key)
{
    struct json_list list = json_list_new();
    switch (f->type) {
    case CODEC_JSON_T_BOOL:
        if (v->type != CFG_BOOL)
            refuse(v, key, "true or false");
        return slice_str(v->boolean ? "true" : "false");
    case CODEC_JSON_T_INT:
    case CODEC_JSON_T_UINT:
        return number_of(f, v, key);
    case CODEC_JSON_T_MAP:
        return metadata_of(v, key);
    case CODEC_JSON_T_STRINGS:
    case CODEC_JSON_T_INTS:
    case CODEC_JSON_T_OBJECTS:
        for (size_t i = 0; i < (v->type == CFG_LIST ? v->list->count : 1); i++)
            json_list_add(&list, element_to_json(f, v->type == CFG_LIST ? v->list->items[i] : v, key));
        return json_list_end(&list);
    case CODEC_JSON_T_CUSTOM:
        if (!f->read(text_of(v, key), cli_alloc(f->size), &(struct codec_arena){0}))
            cli_fail(CLI_USAGE, "%.*s: %.*s cannot be \"%.*s\"%.*s", CLI_S(source_place(v)), CLI_S(key),
                     CLI_S(v->string), CLI_S(allowed_words(f)));
        return text_of(v, key);
    default:
        return element_to_json(f, v, key);
    }
}

static struct item **read_items(struct item **end, enum item_kind, const struct cfg_value *,
                                const char *stream);

/* Handles the keys of an item that are not configuration fields: `consumers` and its name. Returns whether
 * the entry was such a key. */
static bool is_own_key(struct item *item, const struct cfg_entry *e)
{
    if (item->kind != ITEM_CONSUMER && slice_eq_str(e->key, item_blocks[ITEM_CONSUMER])) {
        read_items(&item->consumers, ITEM_CONSUMER, e->value, item->stream);
        return true;
    }
    if (!names_have(item->kind == ITEM_CONSUMER ? "name durable_name" : "name", e->key))
        return false;
    if (e->value->type != CFG_STRING || !slice_eq_str(e->value->string, item->name))
        refuse(e->value, e->key, "only the name of its block");
    return true;
}

/* Converts a block to the API's JSON by the field table. `item` is NULL for a block nested inside an item. */
static slice block_of(const struct codec_json_table *table, const struct cfg_value *v, slice key,
                      struct item *item)
{
    slice json = SLICE_LIT("{}");
    if (v->type != CFG_MAP)
        refuse(v, key, "a block in { }");
    for (const struct cfg_entry *e = v->map->first; e != NULL; e = e->next) {
        slice name = item != NULL ? item_field_of(item->kind, e->key) : e->key;
        const struct codec_json_field *f = config_field(table, name);
        if (item != NULL && is_own_key(item, e))
            continue;
        if (f == NULL) {
            struct spelling near = spelling_of(e->key);
            spelling_offer(&near, slice_str(item != NULL ? item_blocks[ITEM_CONSUMER] : ""));
            for (size_t i = 0; i < table->count; i++) {
                spelling_offer(&near, slice_str(table->fields[i].name));
                if (item != NULL)
                    spelling_offer(&near, item_key_of(item->kind, slice_str(table->fields[i].name)));
            }
            unknown_key(e, &near, cli_str(cli_format(" in %.*s", CLI_S(key))));
            continue;
        }
        if (json_get_key(json, name).len > 0)
            cli_fail(CLI_USAGE, "%.*s: %.*s is given twice, under two names", CLI_S(source_place(e->value)),
                     CLI_S(name));
        json = json_set_key(json, name, value_of(f, e->value, e->key));
        if (item != NULL)
            item->places = json_set_key(item->places, name, json_of_text(source_place(e->value)));
    }
    return json;
}

/* Appends the items of a block to a list, and returns its new end. */
static struct item **read_items(struct item **end, enum item_kind kind, const struct cfg_value *block,
                                const char *stream)
{
    bool is_bucket = kind == ITEM_BUCKET || kind == ITEM_OBJECTS;
    for (const struct cfg_entry *e = entries_of(block, slice_str(item_blocks[kind])); e != NULL;
         e = e->next) {
        struct item *item = cli_alloc(sizeof *item);
        const char *name = cli_str(e->key);
        if (e->value->used && e->value->type != CFG_MAP)
            continue;
        if (strlen(name) != e->key.len || !(is_bucket ? bucket_name_is_valid : name_is_token)(name))
            cli_fail(CLI_USAGE, "%.*s: \"%s\" is not a valid name in %s", CLI_S(source_place(e->value)), name,
                     item_blocks[kind]);
        *item = (struct item){.kind = kind, .name = name, .stream = stream != NULL ? stream : name};
        if (is_bucket)
            item->stream = bucket_stream(kind == ITEM_BUCKET ? BUCKET_KV : BUCKET_OBJECTS, name);
        item->places = json_set_key(SLICE_EMPTY, slice_str(""), json_of_text(source_place(e->value)));
        item->declared = block_of(kind == ITEM_CONSUMER ? &consumer_config_table : &stream_config_table,
                                  e->value, item_title(item), item);
        *end = item;
        end = &item->next;
    }
    return end;
}

struct item **declared_read(struct item **end, const char *path)
{
    const struct cfg_map *root = source_parse(path)->map;
    if (cfg_get(root, SLICE_LIT("config")) != NULL && cfg_get(root, SLICE_LIT("created")) != NULL)
        cli_fail(CLI_USAGE,
                 "%s is the output of an `info` command; put its `config` into {\"streams\": [ ]}, or start "
                 "from `midge export`",
                 path);
    for (const struct cfg_entry *e = root->first; e != NULL; e = e->next) {
        struct spelling near = spelling_of(e->key);
        unsigned kind = ITEM_STREAM;
        for (; kind < ITEM_CONSUMER && !slice_eq_str(e->key, item_blocks[kind]); kind++)
            spelling_offer(&near, slice_str(item_blocks[kind]));
        if (kind == ITEM_CONSUMER)
            unknown_key(e, &near, "; the file has the blocks streams, buckets and object_stores");
        else
            end = read_items(end, (enum item_kind)kind, e->value, NULL);
    }
    return end;
}
