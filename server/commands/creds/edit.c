/* Claims are changed as text, so that members which this program does not know stay. */
#include "server/commands/creds/creds_private.h"

#include "base/array.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

slice format(const char *fmt, ...)
{
    char *text;
    va_list args;
    va_start(args, fmt);
    int n = vasprintf(&text, fmt, args);
    va_end(args);
    if (n < 0)
        die("out of memory");
    return slice_make(kept(text), (size_t)n);
}

slice json_text(slice text)
{
    struct codec_out out = MUST_OUT;
    struct codec_json_writer w = codec_json_writer_on(&out);
    codec_json_string(&w, text);
    return slice_make(kept(out.ptr), out.len);
}

struct member {
    struct codec_json_token key;
    slice value;
};

/* Reads the next member of an object, and returns false at the end. The parser `p` must have read the opening
 * brace. */
static bool next_member(struct codec_json *p, struct member *m)
{
    struct codec_json_token value;
    if (codec_json_next(p, &m->key) != CODEC_JSON_KEY)
        return false;
    enum codec_json_event e = codec_json_next(p, &value);
    return codec_json_skip(p, e, &value, &m->value);
}

static void begin(struct codec_json *p, slice object)
{
    struct codec_json_token tok;
    codec_json_init(p, object);
    codec_json_next(p, &tok);
}

slice json_member(slice object, const char *key)
{
    struct codec_json p;
    struct member m;
    begin(&p, object);
    while (next_member(&p, &m)) {
        if (codec_json_key_is(&m.key, slice_str(key)))
            return m.value;
    }
    return SLICE_EMPTY;
}

static int by_text(const void *a, const void *b)
{
    return slice_cmp(*(const slice *)a, *(const slice *)b);
}

static void put_member(struct codec_out *out, slice key, slice value)
{
    codec_out_put(out, out->len > 1 ? SLICE_LIT(",\"") : SLICE_LIT("\""));
    codec_out_put(out, key);
    codec_out_put(out, SLICE_LIT("\":"));
    codec_out_put(out, value);
}

slice json_with_all(slice object, slice *keys, size_t count, slice value)
{
    struct codec_json p;
    struct member m;
    struct codec_out out = MUST_OUT;
    qsort(keys, count, sizeof *keys, by_text);
    codec_out_byte(&out, '{');
    for (begin(&p, object); next_member(&p, &m);) {
        slice key = slice_make(m.key.text.ptr + 1, m.key.text.len - 2);
        if (!codec_json_key_is(&m.key, keys[0]) && bsearch(&key, keys, count, sizeof *keys, by_text) == NULL)
            put_member(&out, key, m.value);
    }
    for (size_t i = 0; i < count; i++) {
        if (i == 0 || !slice_eq(keys[i], keys[i - 1]))
            put_member(&out, keys[i], value);
    }
    codec_out_byte(&out, '}');
    return slice_make(kept(out.ptr), out.len);
}

slice json_with(slice object, const char *key, slice value)
{
    slice name = slice_str(key);
    return json_with_all(object, &name, 1, value);
}

slice json_append(slice array, slice value)
{
    bool empty = array.len <= 2;
    return format("%.*s%s%.*s]", empty ? 1 : (int)array.len - 1, empty ? "[" : (const char *)array.ptr,
                  empty ? "" : ",", (int)value.len, (const char *)value.ptr);
}
