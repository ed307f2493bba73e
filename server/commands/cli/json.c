#include "server/commands/cli/json.h"

#include "base/env.h"
#include "base/time_text.h"
#include "base/timestamp.h"
#include "server/commands/cli/output.h"

#include <midge/base64.h>
#include <stdlib.h>

static slice decoded(const struct codec_json_token *t)
{
    uint8_t *out = cli_alloc(codec_json_decode(t, NULL));
    return slice_make(out, codec_json_decode(t, out));
}

struct json_walk json_walk_of(slice container)
{
    struct json_walk w = {.open = false};
    struct codec_json_token t;
    codec_json_init(&w.parser, container);
    enum codec_json_event first = codec_json_next(&w.parser, &t);
    w.open = first == CODEC_JSON_OBJECT || first == CODEC_JSON_ARRAY;
    return w;
}

bool json_next(struct json_walk *w)
{
    struct codec_json_token t;
    if (!w->open)
        return false;
    enum codec_json_event e = codec_json_next(&w->parser, &t);
    if (e == CODEC_JSON_KEY) {
        w->key = t.plain ? slice_make(t.text.ptr + 1, t.text.len - 2) : decoded(&t);
        e = codec_json_next(&w->parser, &t);
    }
    w->open = e != CODEC_JSON_OBJECT_END && e != CODEC_JSON_ARRAY_END && e != CODEC_JSON_END &&
              e != CODEC_JSON_BAD && codec_json_skip(&w->parser, e, &t, &w->value);
    return w->open;
}

bool json_is_object(slice text)
{
    struct codec_json p;
    struct codec_json_token t;
    codec_json_init(&p, text);
    return codec_json_next(&p, &t) == CODEC_JSON_OBJECT && codec_json_skip(&p, CODEC_JSON_OBJECT, &t, NULL) &&
           codec_json_next(&p, &t) == CODEC_JSON_END;
}

size_t json_item_count(slice container)
{
    size_t count = 0;
    for (struct json_walk w = json_walk_of(container); json_next(&w);)
        count++;
    return count;
}

slice json_read_file(const char *path, size_t most, enum cli_exit code)
{
    slice text = cli_read_file(path, most);
    struct codec_json p;
    struct codec_json_token t;
    enum codec_json_event e;
    size_t line = 1, column = 1;
    if (slice_starts(text, SLICE_LIT("\xef\xbb\xbf"))) /* a UTF-8 byte order mark */
        text = slice_from(text, 3);
    if (json_is_object(text))
        return text;
    codec_json_init(&p, text);
    while ((e = codec_json_next(&p, &t)) != CODEC_JSON_END && e != CODEC_JSON_BAD) {
    }
    for (size_t i = 0; e == CODEC_JSON_BAD && i < p.error_at && i < text.len; i++) {
        line += text.ptr[i] == '\n';
        column = text.ptr[i] == '\n' ? 1 : column + 1;
    }
    cli_fail(code, "%s is not a JSON object: see line %zu, column %zu", path, line, column);
}

slice json_get_key(slice object, slice key)
{
    for (struct json_walk w = json_walk_of(object); json_next(&w);) {
        if (slice_eq(w.key, key))
            return slice_eq_str(w.value, "null") ? SLICE_EMPTY : w.value;
    }
    return SLICE_EMPTY;
}

slice json_get(slice json, const char *path)
{
    for (slice rest = slice_str(path); rest.len > 0;)
        json = json_get_key(json, cli_split(&rest, '.'));
    return json;
}

static enum codec_json_event token_at(slice json, const char *path, struct codec_json_token *t)
{
    struct codec_json p;
    codec_json_init(&p, json_get(json, path));
    return codec_json_next(&p, t);
}

slice json_get_text(slice json, const char *path)
{
    struct codec_json_token t;
    return token_at(json, path, &t) == CODEC_JSON_STRING ? decoded(&t) : slice_str("");
}

int64_t json_get_int(slice json, const char *path)
{
    struct codec_json_token t;
    int64_t n;
    return token_at(json, path, &t) == CODEC_JSON_NUMBER && codec_json_int64(&t, &n) ? n : 0;
}

int64_t json_get_time(slice json, const char *path)
{
    struct timestamp t;
    struct timestamp_error error;
    bool fits = timestamp_read(json_get_text(json, path), &t, &error) && t.seconds >= 0 &&
                t.seconds < INT64_MAX / NS_PER_SECOND;
    return fits ? t.seconds * NS_PER_SECOND + t.nanos : 0;
}

bool json_get_bool(slice json, const char *path)
{
    return slice_eq_str(json_get(json, path), "true");
}

slice json_get_bytes(slice json, const char *path)
{
    slice text = json_get_text(json, path);
    uint8_t *out = cli_alloc(text.len + 3);
    size_t len, at;
    if (!codec_base64_decode(text, CODEC_BASE64_STD, out, &len, &at))
        cli_fail(CLI_FAILED, "the reply's %s is not base64", path);
    return slice_make(out, len);
}

slice json_get_list(slice json, const char *path)
{
    struct codec_out out = cli_buffer();
    for (struct json_walk w = json_walk_of(json_get(json, path)); json_next(&w);) {
        if (out.len > 0)
            codec_out_put(&out, SLICE_LIT(", "));
        codec_out_put(&out, json_get_text(w.value, ""));
    }
    return codec_out_slice(&out);
}

slice json_set_key(slice object, slice key, slice value)
{
    struct codec_out out = cli_buffer();
    struct codec_json_writer to = codec_json_writer_on(&out);
    codec_json_object(&to);
    for (struct json_walk w = json_walk_of(object); json_next(&w);) {
        if (slice_eq(w.key, key))
            continue;
        codec_json_key(&to, w.key);
        codec_json_raw(&to, w.value);
    }
    if (value.len > 0) {
        codec_json_key(&to, key);
        codec_json_raw(&to, value);
    }
    codec_json_object_end(&to);
    return codec_out_slice(&out);
}

slice json_set(slice object, const char *path, slice value)
{
    slice inner = slice_str(path), key = cli_split(&inner, '.');
    if (inner.len > 0)
        value = json_set_key(json_get_key(object, key), inner, value);
    return json_set_key(object, key, value);
}

slice json_push(slice array, slice value)
{
    struct json_walk w = json_walk_of(array);
    if (!json_next(&w))
        return cli_format("[%.*s]", CLI_S(value));
    return cli_format("%.*s,%.*s]", CLI_S(slice_first(array, array.len - 1)), CLI_S(value));
}

struct json_list json_list_new(void)
{
    return (struct json_list){.text = cli_buffer()};
}

void json_list_add(struct json_list *list, slice value)
{
    if (list->count++ > 0)
        codec_out_byte(&list->text, ',');
    codec_out_put(&list->text, value);
}

void json_list_put(struct json_list *list, slice key, slice value)
{
    json_list_add(list, json_of_text(key));
    codec_out_byte(&list->text, ':');
    codec_out_put(&list->text, value);
}

slice json_list_end(const struct json_list *list)
{
    return cli_format("[%.*s]", CLI_S(codec_out_slice(&list->text)));
}

slice json_list_end_object(const struct json_list *list)
{
    return cli_format("{%.*s}", CLI_S(codec_out_slice(&list->text)));
}

static int by_key(const void *a, const void *b)
{
    return slice_cmp(((const struct json_member *)a)->key, ((const struct json_member *)b)->key);
}

struct json_index json_index_of(slice object)
{
    struct json_index index = {cli_alloc(json_item_count(object) * sizeof *index.members), 0};
    for (struct json_walk w = json_walk_of(object); json_next(&w);) {
        if (!slice_eq_str(w.value, "null"))
            index.members[index.count++] = (struct json_member){w.key, w.value};
    }
    qsort(index.members, index.count, sizeof *index.members, by_key);
    return index;
}

slice json_index_get(const struct json_index *index, slice key)
{
    const struct json_member wanted = {.key = key},
                             *found = bsearch(&wanted, index->members, index->count, sizeof wanted, by_key);
    return found != NULL ? found->value : SLICE_EMPTY;
}

slice json_merge(slice object, slice changes)
{
    const struct json_index changed = json_index_of(changes);
    struct json_list all = json_list_new();
    for (struct json_walk w = json_walk_of(object); json_next(&w);) {
        if (json_index_get(&changed, w.key).len == 0)
            json_list_put(&all, w.key, w.value);
    }
    for (struct json_walk w = json_walk_of(changes); json_next(&w);)
        json_list_put(&all, w.key, w.value);
    return json_list_end_object(&all);
}

slice json_of_text(slice text)
{
    struct codec_out out = cli_buffer();
    struct codec_json_writer w = codec_json_writer_on(&out);
    w.keep_html = true;
    codec_json_string(&w, text);
    return codec_out_slice(&out);
}

slice json_of_bytes(slice bytes)
{
    size_t size = codec_base64_size(bytes.len, CODEC_BASE64_STD);
    uint8_t *text = cli_alloc(size);
    codec_base64_encode(bytes, CODEC_BASE64_STD, text);
    return json_of_text(slice_make(text, size));
}

slice json_of_int(int64_t n)
{
    return cli_format("%lld", (long long)n);
}

slice json_of_time(int64_t from_now)
{
    char text[TIME_TEXT_MAX];
    return json_of_text(time_text(env_wall_ns(cli_env()) + from_now, text));
}

slice json_format(slice json, uint8_t indent)
{
    struct codec_out out = cli_buffer();
    struct codec_json_writer w = codec_json_writer_on(&out);
    struct codec_json p;
    struct codec_json_token t;
    w.indent = indent;
    w.keep_html = true;
    codec_json_init(&p, json);
    for (enum codec_json_event e; (e = codec_json_next(&p, &t)) != CODEC_JSON_END;) {
        if (e == CODEC_JSON_BAD)
            cli_fail(CLI_FAILED, "the reply is not JSON");
        else if (e == CODEC_JSON_OBJECT)
            codec_json_object(&w);
        else if (e == CODEC_JSON_OBJECT_END)
            codec_json_object_end(&w);
        else if (e == CODEC_JSON_ARRAY)
            codec_json_array(&w);
        else if (e == CODEC_JSON_ARRAY_END)
            codec_json_array_end(&w);
        else if (e == CODEC_JSON_KEY)
            codec_json_key(&w, decoded(&t));
        else if (e == CODEC_JSON_STRING)
            codec_json_string(&w, decoded(&t));
        else
            codec_json_raw(&w, t.text);
    }
    return codec_out_slice(&out);
}

void json_print(slice json)
{
    output_raw(json_format(json, 2));
    output_raw(SLICE_LIT("\n"));
}

slice json_true_members(slice object)
{
    struct json_list keys = json_list_new();
    for (struct json_walk w = json_walk_of(object); json_next(&w);) {
        if (slice_eq_str(w.value, "true"))
            json_list_add(&keys, json_of_text(w.key));
    }
    return json_get_list(json_list_end(&keys), "");
}
