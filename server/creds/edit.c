/* Claims are changed as text, so that members which this program does not know stay. */
#include "server/creds/creds_private.h"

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
    size_t room = 6 * text.len + 2;
    void *p = kept(malloc(room));
    struct codec_out out = codec_out_on(p, room);
    struct codec_json_writer w = codec_json_writer_on(&out);
    if (p == NULL)
        die("out of memory");
    codec_json_string(&w, text);
    return codec_out_slice(&out);
}

struct member {
    struct codec_json_token key;
    slice value;
};

/* The next member of an object; p was begun with the object, whose bracket is read first. */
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

slice json_with(slice object, const char *key, slice value)
{
    struct codec_json p;
    struct member m;
    slice made = SLICE_LIT("{");
    begin(&p, object);
    while (next_member(&p, &m)) {
        if (!codec_json_key_is(&m.key, slice_str(key)))
            made = format("%.*s%s%.*s:%.*s", (int)made.len, (const char *)made.ptr, made.len > 1 ? "," : "",
                          (int)m.key.text.len, (const char *)m.key.text.ptr, (int)m.value.len,
                          (const char *)m.value.ptr);
    }
    return format("%.*s%s\"%s\":%.*s}", (int)made.len, (const char *)made.ptr, made.len > 1 ? "," : "", key,
                  (int)value.len, (const char *)value.ptr);
}

slice json_append(slice array, slice value)
{
    bool empty = array.len <= 2;
    return format("%.*s%s%.*s]", empty ? 1 : (int)array.len - 1, empty ? "[" : (const char *)array.ptr,
                  empty ? "" : ",", (int)value.len, (const char *)value.ptr);
}
