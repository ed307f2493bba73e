#include "account/oidc/document.h"

#include <midge/base64.h>
#include <midge/quote.h>

static slice decoded(const struct codec_json_token *string, struct arena *arena)
{
    if (string->plain)
        return slice_make(string->text.ptr + 1, string->text.len - 2);
    uint8_t *bytes = arena_alloc(arena, codec_json_decode(string, NULL) + 1);
    return bytes == NULL ? SLICE_EMPTY : slice_make(bytes, codec_json_decode(string, bytes));
}

static void append(struct oidc_value *parent, struct oidc_value *v)
{
    v->parent = parent;
    *(parent->last != NULL ? &parent->last->next : &parent->first) = v;
    parent->last = v;
}

const struct oidc_value *oidc_document_read(slice json, struct arena *arena)
{
    struct codec_json parser;
    struct codec_json_token token;
    struct oidc_value *root = arena_alloc(arena, sizeof *root), *open = root;
    slice name = SLICE_EMPTY;
    codec_json_init(&parser, json);
    if (root == NULL || (root->kind = codec_json_next(&parser, &token)) != CODEC_JSON_OBJECT)
        return NULL;
    while (open != NULL) {
        enum codec_json_event event = codec_json_next(&parser, &token);
        if (event == CODEC_JSON_KEY) {
            name = decoded(&token, arena);
            continue;
        }
        if (event == CODEC_JSON_OBJECT_END || event == CODEC_JSON_ARRAY_END) {
            open = open->parent;
            continue;
        }
        struct oidc_value *v = event == CODEC_JSON_BAD ? NULL : arena_alloc(arena, sizeof *v);
        if (v == NULL)
            return NULL;
        v->kind = event;
        v->name = open->kind == CODEC_JSON_OBJECT ? name : SLICE_EMPTY;
        append(open, v);
        if (event == CODEC_JSON_OBJECT || event == CODEC_JSON_ARRAY)
            open = v;
        else
            v->text = event == CODEC_JSON_STRING ? decoded(&token, arena) : token.text;
    }
    return codec_json_next(&parser, &token) == CODEC_JSON_END && !arena_failed(arena) ? root : NULL;
}

const struct oidc_value *oidc_member(const struct oidc_value *object, slice name)
{
    const struct oidc_value *found = NULL;
    if (object == NULL || object->kind != CODEC_JSON_OBJECT)
        return NULL;
    for (const struct oidc_value *v = object->first; v != NULL; v = v->next)
        found = slice_eq(v->name, name) ? v : found;
    return found;
}

slice oidc_string(const struct oidc_value *object, const char *name)
{
    const struct oidc_value *v = oidc_member(object, slice_str(name));
    return v != NULL && v->kind == CODEC_JSON_STRING ? v->text : SLICE_EMPTY;
}

bool oidc_decode(slice text, struct arena *arena, slice *bytes)
{
    size_t len, error_at;
    uint8_t *to = arena_alloc(arena, text.len / 4 * 3 + 3), end[4];
    if (to == NULL || !codec_base64_decode(text, CODEC_BASE64_URL_RAW, to, &len, &error_at))
        return false;
    *bytes = slice_make(to, len);
    /* The decoder skips line ends and ignores the unused bits of the last character. */
    codec_base64_encode(slice_from(*bytes, len - len % 3), CODEC_BASE64_URL_RAW, end);
    return codec_base64_size(len, CODEC_BASE64_URL_RAW) == text.len &&
           slice_eq(slice_from(text, len / 3 * 4), slice_make(end, text.len % 4));
}

struct oidc_quoted oidc_quote(slice text)
{
    struct oidc_quoted q = {{0}};
    for (size_t len = sizeof q.text;; len /= 2) {
        struct codec_out out = codec_out_on(q.text, sizeof q.text);
        codec_quote(&out, slice_first(text, len));
        codec_out_put(&out, slice_str(text.len > len ? "..." : ""));
        codec_out_byte(&out, '\0');
        if (codec_out_ok(&out))
            return q;
    }
}
