#include "base/json_alloc.h"
#include "base/must.h"
#include "jetstream/config/document.h"
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

void js_document_free(const struct codec_json_table *table, void *document)
{
    free(*(void **)document);
    memset(document, 0, table->size);
}

static bool read_owned(const struct codec_json_table *table, void *into, slice json, bool strict,
                       struct codec_json_error *error)
{
    const struct codec_json_options how = {.refuse_unknown = strict, .stream = strict};
    void *memory = json_read_alloc(table, into, json, how, error);
    if (memory != NULL)
        *(void **)into = memory;
    return memory != NULL;
}

static bool is_blank(slice text)
{
    size_t i = 0;
    while (i < text.len &&
           (text.ptr[i] == ' ' || text.ptr[i] == '\t' || text.ptr[i] == '\r' || text.ptr[i] == '\n'))
        i++;
    return i == text.len;
}

bool js_document_read(const struct codec_json_table *table, void *into, slice json, bool strict,
                      struct js_failure *f)
{
    char sentence[CODEC_JSON_ERROR_MAX];
    struct codec_json_error error;
    if ((strict && is_blank(json)) || read_owned(table, into, json, strict, &error))
        return true;
    memset(into, 0, table->size);
    if (error.kind == CODEC_JSON_E_ROOM)
        return js_fail(f, JS_ERR_INSUFFICIENT_RESOURCES);
    codec_json_error_text(&error, json, sentence);
    return js_fail_text(f, JS_ERR_INVALID_JSON, "%s", sentence);
}

/* Returns the error from parsing an object that has only this member, or JS_OK. */
static enum js_error try_parse_json_member(const struct codec_json_table *table, slice member)
{
    struct js_failure why = {0};
    SCOPED_OUT alone = js_out();
    codec_out_byte(&alone, '{');
    codec_out_put(&alone, member);
    codec_out_byte(&alone, '}');
    void *document = must_calloc(1, table->size);
    if (!codec_out_ok(&alone))
        js_fail(&why, JS_ERR_INSUFFICIENT_RESOURCES);
    else if (js_document_read(table, document, codec_out_slice(&alone), false, &why))
        js_document_free(table, document);
    free(document);
    return why.error;
}

/* Copies a JSON object without the members that the table cannot read, and describes the first of those in
 * `invalid`. Returns false if the text is no object, or on allocation failure. */
static bool copy_parsable_json_members(const struct codec_json_table *table, slice json,
                                       struct codec_out *out, struct js_failure *invalid)
{
    struct codec_json parser;
    struct codec_json_token key, token;
    enum codec_json_event event;
    slice value;
    codec_json_init(&parser, json);
    if (codec_json_next(&parser, &token) != CODEC_JSON_OBJECT)
        return false;
    codec_out_byte(out, '{');
    while ((event = codec_json_next(&parser, &key)) == CODEC_JSON_KEY &&
           codec_json_skip(&parser, codec_json_next(&parser, &token), &token, &value)) {
        const slice member = slice_make(key.text.ptr, (size_t)(value.ptr - key.text.ptr) + value.len);
        const enum js_error error = try_parse_json_member(table, member);
        if (error == JS_ERR_INSUFFICIENT_RESOURCES)
            return js_fail(invalid, error);
        if (error == JS_OK) {
            codec_out_put(out, out->len > 1 ? SLICE_LIT(",") : SLICE_EMPTY);
            codec_out_put(out, member);
        } else if (invalid->error == JS_OK) {
            const int shown =
                value.ptr[0] == '{' || value.ptr[0] == '[' || value.len > 128 ? 0 : (int)value.len;
            js_fail_text(invalid, JS_ERR_INVALID_JSON, "json: invalid value %.*s%sfor field %.*s", shown,
                         (const char *)value.ptr, shown > 0 ? " " : "", (int)key.text.len,
                         (const char *)key.text.ptr);
        }
    }
    codec_out_byte(out, '}');
    return event == CODEC_JSON_OBJECT_END && codec_json_next(&parser, &token) == CODEC_JSON_END &&
           (codec_out_ok(out) || js_fail(invalid, JS_ERR_INSUFFICIENT_RESOURCES));
}

bool js_document_read_stored(const struct codec_json_table *table, void *into, slice json, bool strict,
                             struct js_failure *f)
{
    struct js_failure why = {0}, invalid = {0};
    if (js_document_read(table, into, json, strict, &why))
        return true;
    SCOPED_OUT readable = js_out();
    bool ok = why.error == JS_ERR_INVALID_JSON &&
              copy_parsable_json_members(table, json, &readable, &invalid) && invalid.error != JS_OK;
    if (ok && !strict) {
        ok = js_document_read(table, into, codec_out_slice(&readable), false, f);
    } else {
        *f = ok || invalid.error == JS_ERR_INSUFFICIENT_RESOURCES ? invalid : why;
        ok = false;
    }
    return ok;
}

bool js_document_copy(const struct codec_json_table *table, void *to, const void *from)
{
    struct codec_arena arena = codec_arena_on(NULL, 0);
    (void)codec_json_copy(table, to, from, &arena);
    /* An arena on a block needs no more than one without. */
    size_t room = arena.used;
    void *block = malloc(room + 1);
    arena = codec_arena_on(block, room);
    if (block != NULL && codec_json_copy(table, to, from, &arena)) {
        *(void **)to = block;
        return true;
    }
    free(block);
    memset(to, 0, table->size);
    return false;
}

struct codec_out js_out(void)
{
    return (struct codec_out){.grow = array_grow_out};
}

struct codec_out js_format(const char *fmt, ...)
{
    struct codec_out out = MUST_OUT;
    va_list args;
    va_start(args, fmt);
    size_t size = (size_t)vsnprintf(NULL, 0, fmt, args) + 1;
    va_end(args);
    char *text = (char *)codec_out_room(&out, size);
    va_start(args, fmt);
    vsnprintf(text, size, fmt, args);
    va_end(args);
    out.len--;
    return out;
}

static bool write_to(struct codec_out *out, const struct codec_json_table *table, const void *document)
{
    struct codec_json_writer w = codec_json_writer_on(out);
    codec_json_write(&w, table, document);
    return codec_out_ok(out);
}

bool js_document_equal(const struct codec_json_table *table, const void *a, const void *b)
{
    uint8_t room[2][2048]; /* For most documents, no allocation failure can pass for a difference. */
    struct codec_out one = codec_out_on(room[0], sizeof room[0]), two = codec_out_on(room[1], sizeof room[1]);
    if (write_to(&one, table, a) && write_to(&two, table, b))
        return slice_eq(codec_out_slice(&one), codec_out_slice(&two));
    one = two = js_out();
    bool equal = write_to(&one, table, a) && write_to(&two, table, b) &&
                 slice_eq(codec_out_slice(&one), codec_out_slice(&two));
    free(one.ptr);
    free(two.ptr);
    return equal;
}
