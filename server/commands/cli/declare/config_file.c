#include "server/commands/cli/declare/config_file.h"

#include "server/commands/cli/arguments.h"
#include "server/commands/cli/declare/config.h"
#include "server/commands/cli/json.h"

#include <strings.h>

enum { CONFIG_MAX = 8 << 20 };

/* Finds a field regardless of letter case, as Go's JSON decoder does in servers and in the `nats` tool. */
static const struct codec_json_field *find_field_ignoring_case(const struct codec_json_table *table,
                                                               slice key)
{
    const char *text = cli_str(key);
    for (size_t i = 0; i < table->count; i++) {
        if (key.len == table->fields[i].name_len && strcasecmp(text, table->fields[i].name) == 0)
            return &table->fields[i];
    }
    return nullptr;
}

static slice validate_and_convert_duration(const struct codec_json_field *f, slice value)
{
    int64_t ns = json_get_int(value, "");
    if (value.ptr[0] == '"' && duration_read(json_get_text(value, ""), &ns))
        return json_of_int(ns);
    if (ns > 0 && ns < CONFIG_PLAIN_DURATION_MIN)
        cli_fail(CLI_USAGE, "%s: %s is in nanoseconds, so %lld is less than a millisecond; write \"%llds\"",
                 flag_text("config"), f->name, (long long)ns, (long long)ns);
    return value;
}

static slice validate_and_convert_object(const struct codec_json_table *, slice object);

/* A value of the wrong type stays as it is, so that the server reports the error. */
static slice validate_and_convert_element(const struct codec_json_field *f, slice value)
{
    if (f->table != nullptr && value.ptr[0] == '{')
        return validate_and_convert_object(f->table, value);
    return config_field_is_duration(f) ? validate_and_convert_duration(f, value) : value;
}

static slice validate_and_convert_value(const struct codec_json_field *f, slice value)
{
    struct json_list all = json_list_new();
    if (value.ptr[0] != '[')
        return validate_and_convert_element(f, value);
    for (struct json_walk w = json_walk_of(value); json_next(&w);)
        json_list_add(&all, validate_and_convert_element(f, w.value));
    return json_list_end(&all);
}

/* The nesting of the constant tables bounds the recursion. */
static slice validate_and_convert_object(const struct codec_json_table *table, slice object)
{
    struct json_list unknown = json_list_new();
    slice known = SLICE_LIT("{}");
    for (struct json_walk w = json_walk_of(object); json_next(&w);) {
        const struct codec_json_field *f = find_field_ignoring_case(table, w.key);
        if (f != nullptr)
            known = json_set_key(known, slice_str(f->name), validate_and_convert_value(f, w.value));
        else if (config_value_is_unset(json_format(w.value, 0)))
            cli_note("warning: %s: the field %.*s is unknown, and was left out", flag_text("config"),
                     CLI_S(w.key));
        else
            json_list_put(&unknown, w.key, w.value);
    }
    return unknown.count > 0 ? json_merge(known, json_list_end_object(&unknown)) : known;
}

static slice read_file(const struct codec_json_table *table)
{
    const slice json = json_read_file(flag_text("config"), CONFIG_MAX, CLI_USAGE);
    return validate_and_convert_object(table,
                                       json_get(json, "config").len > 0 ? json_get(json, "config") : json);
}

slice config_file_read_stream_config(slice otherwise)
{
    return flag_given("config") ? read_file(&stream_config_table) : otherwise;
}

slice config_file_read_consumer_config(slice otherwise)
{
    if (!flag_given("config"))
        return otherwise;
    const slice config = read_file(&consumer_config_table);
    return json_get_text(config, "ack_policy").len > 0
               ? config
               : json_set(config, "ack_policy", json_get(otherwise, "ack_policy"));
}
