#include "server/commands/cli/declare/config.h"

#include "base/array.h"
#include "jetstream/config/consumer_settings.h"
#include "server/commands/cli/arguments.h"
#include "server/commands/cli/json.h"
#include "server/commands/cli/output.h"

#include <stdlib.h>

#define DAY (86400 * NS_PER_SECOND)

const struct codec_json_table *config_table(const struct config_kind *kind)
{
    return kind->is_consumer ? &consumer_config_table : &stream_config_table;
}

const struct codec_json_field *config_field(const struct codec_json_table *table, slice key)
{
    for (size_t i = 0; i < table->count; i++) {
        if (slice_eq_str(key, table->fields[i].name))
            return &table->fields[i];
    }
    return NULL;
}

bool config_field_is_duration(const struct codec_json_field *f)
{
    return f->go_type != NULL && strstr(f->go_type, "time.Duration") != NULL;
}

bool config_field_is_size(const struct codec_json_field *f)
{
    return names_have("max_bytes max_msg_size", slice_str(f->name));
}

static bool write_stream_with_defaults(const struct config_kind *kind, slice json,
                                       struct codec_json_writer *w, struct js_failure *f)
{
    const struct stream_rules rules = {.account = JS_ACCOUNT_UNLIMITED, .find = kind->find};
    struct stream_config c;
    /* The update check adds the settings that sealing implies. */
    bool ok = stream_config_read(json, false, &c, f) && stream_config_check(&c, &rules, f) &&
              stream_config_check_update(&c, &c, f);
    if (ok)
        stream_config_write(w, &c);
    stream_config_free(&c);
    return ok;
}

static bool write_consumer_with_defaults(const struct config_kind *kind, slice json,
                                         struct codec_json_writer *w, struct js_failure *f)
{
    struct stream_config stream;
    struct consumer_config c = {.memory = NULL};
    const struct consumer_rules rules = {.account = JS_ACCOUNT_UNLIMITED, .stream = &stream};
    bool ok = stream_config_read(kind->stream.len > 0 ? kind->stream : SLICE_LIT("{\"num_replicas\":5}"),
                                 false, &stream, f) &&
              consumer_config_read(json, false, &c, f) && consumer_config_check(&c, &rules, f);
    if (ok)
        consumer_config_write(w, &c);
    consumer_config_free(&c);
    stream_config_free(&stream);
    return ok;
}

slice config_with_defaults(const struct config_kind *kind, slice json, struct js_failure *f)
{
    struct codec_out out = cli_buffer();
    struct codec_json_writer w = codec_json_writer_on(&out);
    w.keep_html = true;
    if (!(kind->is_consumer ? write_consumer_with_defaults : write_stream_with_defaults)(kind, json, &w, f))
        return SLICE_EMPTY;
    /* Unknown members are kept, because a newer server may know them. */
    struct json_list unknown = json_list_new();
    for (struct json_walk member = json_walk_of(json); json_next(&member);) {
        if (config_field(config_table(kind), member.key) == NULL)
            json_list_put(&unknown, member.key, member.value);
    }
    return unknown.count > 0 ? json_merge(codec_out_slice(&out), json_list_end_object(&unknown))
                             : codec_out_slice(&out);
}

static bool stream_allows_update(slice before, slice after, struct js_failure *f)
{
    struct stream_config old, next = {.memory = NULL};
    bool ok = stream_config_read(before, false, &old, f) && stream_config_read(after, false, &next, f);
    if (ok && next.first_seq > old.first_seq) /* midge would ignore it, and the Go server would purge. */
        ok = js_fail_text(f, JS_ERR_STREAM_INVALID_CONFIG, "first_seq can not be raised");
    ok = ok && stream_config_check_update(&old, &next, f);
    stream_config_free(&old);
    stream_config_free(&next);
    return ok;
}

bool config_allows_update(const struct config_kind *kind, slice before, slice after, struct js_failure *f)
{
    if (!kind->is_consumer)
        return stream_allows_update(before, after, f);
    struct consumer_config old, next = {.memory = NULL};
    bool ok = consumer_config_read(before, false, &old, f) && consumer_config_read(after, false, &next, f) &&
              consumer_config_check_update(&old, &next, false, f);
    consumer_config_free(&old);
    consumer_config_free(&next);
    return ok;
}

slice config_inherit(slice stream, slice consumer)
{
    struct js_failure unused;
    struct stream_config s;
    struct consumer_config c = {.memory = NULL};
    struct codec_json_pair *merged = NULL;
    if (stream_config_read(stream, false, &s, &unused) && consumer_config_read(consumer, false, &c, &unused))
        merged = consumer_settings_inherit(&c, &s);
    if (merged != NULL) {
        struct json_list all = json_list_new();
        for (size_t i = 0; i < c.metadata.count; i++)
            json_list_put(&all, merged[i].key, json_of_text(merged[i].value));
        consumer = json_set(consumer, "metadata", json_list_end_object(&all));
    }
    free(merged);
    consumer_config_free(&c);
    stream_config_free(&s);
    return consumer;
}

static slice readable_number(const struct codec_json_field *f, slice json)
{
    static const char *const units[] = {"KB", "MB", "GB", "TB"};
    int64_t n = json_get_int(json, "");
    size_t unit = 0;
    if (n > 0 && n < INT64_MAX / 4 && config_field_is_duration(f))
        return json_of_text(n % DAY == 0 ? cli_format("%lldd", (long long)(n / DAY)) : output_duration(n));
    for (; n > 0 && n % 1024 == 0 && unit < countof(units) && config_field_is_size(f); unit++)
        n /= 1024;
    return unit > 0 ? cli_format("\"%lld%s\"", (long long)n, units[unit - 1]) : json;
}

static slice readable_value(const struct codec_json_field *f, slice json)
{
    struct json_list all = json_list_new();
    if (f->type == CODEC_JSON_T_INT)
        return readable_number(f, json);
    if (f->type == CODEC_JSON_T_OBJECT)
        return config_readable(f->table, json);
    if (f->type != CODEC_JSON_T_MAP && f->type != CODEC_JSON_T_INTS && f->type != CODEC_JSON_T_OBJECTS)
        return json;
    for (struct json_walk w = json_walk_of(json); json_next(&w);) {
        if (f->type != CODEC_JSON_T_MAP)
            json_list_add(&all, f->table != NULL ? config_readable(f->table, w.value)
                                                 : readable_number(f, w.value));
        else if (!slice_starts(w.key, SLICE_LIT("_nats.")))
            json_list_put(&all, w.key, w.value);
    }
    return f->type == CODEC_JSON_T_MAP ? json_list_end_object(&all) : json_list_end(&all);
}

slice config_readable(const struct codec_json_table *table, slice json)
{
    struct codec_out out = cli_buffer();
    struct codec_json_writer to = codec_json_writer_on(&out);
    codec_json_object(&to);
    for (struct json_walk w = json_walk_of(json); json_next(&w);) {
        const struct codec_json_field *f = config_field(table, w.key);
        codec_json_key(&to, w.key);
        codec_json_raw(&to,
                       f == NULL || slice_eq_str(w.value, "null") ? w.value : readable_value(f, w.value));
    }
    codec_json_object_end(&to);
    return codec_out_slice(&out);
}
