/* value_write.c: value trees as JSON and as MessagePack. Both walk the tree with a stack of their own. */
#include <midge/base64.h>
#include <midge/json.h>
#include <midge/value.h>
#include "codec/bytes.h"
#include "codec/utf8.h"

/* A container being written, and which of its children is next. */
struct level {
    const struct codec_value *value;
    size_t next;
};

struct walk {
    struct level levels[CODEC_VALUE_DEPTH];
    size_t depth;
};

static bool is_container(const struct codec_value *v)
{
    return v->type == CODEC_VALUE_ARRAY || v->type == CODEC_VALUE_OBJECT;
}

static bool enter(struct walk *w, const struct codec_value *v)
{
    if (w->depth == CODEC_VALUE_DEPTH)
        return false;
    w->levels[w->depth++] = (struct level){v, 0};
    return true;
}

/* ---------------------------------------------------------------------------------------------------- JSON
 */

static void put_base64(struct codec_json_writer *w, slice bytes)
{
    size_t n = codec_base64_size(bytes.len, CODEC_BASE64_STD);
    codec_json_raw(w, SLICE_LIT("\""));
    uint8_t *at = codec_out_room(w->out, n);
    if (at != NULL)
        codec_base64_encode(bytes, CODEC_BASE64_STD, at);
    codec_out_byte(w->out, '"');
}

/* Text, or an array in which some text is, that JSON cannot hold. */
static bool needs_base64(const struct codec_value *v)
{
    if (v->type == CODEC_VALUE_TEXT || v->type == CODEC_VALUE_BYTES)
        return !utf8_valid(v->text);
    if (v->type != CODEC_VALUE_ARRAY)
        return false;
    for (size_t i = 0; i < v->array.count; i++) {
        if (v->array.items[i].type == CODEC_VALUE_TEXT && !utf8_valid(v->array.items[i].text))
            return true;
    }
    return false;
}

#define KEY_MAX 256

static bool put_key(struct codec_json_writer *w, slice key, bool base64)
{
    uint8_t name[KEY_MAX];
    if (!base64) {
        codec_json_key(w, key);
        return true;
    }
    if (key.len > KEY_MAX - 4)
        return false;
    if (key.len > 0)
        memcpy(name, key.ptr, key.len);
    /* a slice, no string: NOLINTNEXTLINE(bugprone-not-null-terminated-result) */
    memcpy(name + key.len, "_b64", 4);
    codec_json_key(w, slice_make(name, key.len + 4));
    return true;
}

static void put_json_scalar(struct codec_json_writer *w, const struct codec_value *v, bool base64)
{
    switch (v->type) {
    case CODEC_VALUE_BOOL:
        codec_json_bool(w, v->boolean);
        break;
    case CODEC_VALUE_INT:
        codec_json_int(w, v->integer);
        break;
    case CODEC_VALUE_UINT:
        codec_json_uint(w, v->number);
        break;
    case CODEC_VALUE_TEXT:
    case CODEC_VALUE_BYTES:
        if (base64)
            put_base64(w, v->text);
        else
            codec_json_string(w, v->text);
        break;
    case CODEC_VALUE_JSON:
        codec_json_raw(w, v->text);
        break;
    default:
        codec_json_null(w);
        break;
    }
}

bool codec_value_write_json(struct codec_out *out, const struct codec_value *value)
{
    struct codec_json_writer w = codec_json_writer_on(out);
    struct walk walk = {.depth = 0};
    bool base64[CODEC_VALUE_DEPTH + 1] = {false}; /* of the texts of each level */
    const struct codec_value *v = value;
    w.keep_html = true;
    for (;;) {
        if (is_container(v)) {
            bool below = v->type == CODEC_VALUE_ARRAY && base64[walk.depth];
            if (!enter(&walk, v))
                return false;
            base64[walk.depth] = below;
            if (v->type == CODEC_VALUE_ARRAY)
                codec_json_array(&w);
            else
                codec_json_object(&w);
        } else {
            put_json_scalar(&w, v, base64[walk.depth]);
        }
        for (v = NULL; v == NULL && walk.depth > 0;) {
            struct level *top = &walk.levels[walk.depth - 1];
            bool array = top->value->type == CODEC_VALUE_ARRAY;
            if (top->next == (array ? top->value->array.count : top->value->object.count)) {
                if (array)
                    codec_json_array_end(&w);
                else
                    codec_json_object_end(&w);
                walk.depth--;
            } else if (array) {
                v = &top->value->array.items[top->next++];
            } else {
                const struct codec_member *m = &top->value->object.items[top->next++];
                base64[walk.depth] = needs_base64(&m->value);
                if (!put_key(&w, m->key, base64[walk.depth]))
                    return false;
                v = &m->value;
            }
        }
        if (v == NULL)
            return true;
    }
}

/* --------------------------------------------------------------------------------------------- MessagePack
 */

/* Writes a type byte and a big-endian number of `width` bytes. */
static void pack_head(struct codec_out *out, unsigned type, uint64_t number, size_t width)
{
    uint8_t bytes[8];
    bytes_put_be(bytes, number, sizeof(bytes));
    codec_out_byte(out, (char)type);
    codec_out_put(out, slice_from(slice_make(bytes, sizeof(bytes)), sizeof(bytes) - width));
}

/* Writes the shortest form of a family whose types count up from `type`, which has `width` bytes, and double
 * in width. */
static void pack_shortest(struct codec_out *out, unsigned type, size_t width, uint64_t number)
{
    for (; width < 8 && number >> (8 * width) != 0; width *= 2)
        type++;
    pack_head(out, type, number, width);
}

static void pack_uint(struct codec_out *out, uint64_t number)
{
    if (number < 0x80)
        pack_head(out, (unsigned)number, 0, 0);
    else
        pack_shortest(out, 0xcc, 1, number);
}

static void pack_negative(struct codec_out *out, int64_t integer)
{
    unsigned type = 0xd0;
    size_t width = 1;
    for (; width < 8 && integer < -(INT64_C(1) << (8 * width - 1)); width *= 2)
        type++;
    if (integer >= -32)
        pack_head(out, (uint8_t)integer, 0, 0);
    else
        pack_head(out, type, (uint64_t)integer, width);
}

/* MessagePack counts bytes and items in 32 bits. */
static bool can_pack(uint64_t count)
{
    return count <= UINT32_MAX;
}

static bool pack_text(struct codec_out *out, slice text, bool bytes)
{
    if (!can_pack(text.len))
        return false;
    if (bytes || !utf8_valid(text))
        pack_shortest(out, 0xc4, 1, text.len);
    else if (text.len < 32)
        pack_head(out, 0xa0 | (unsigned)text.len, 0, 0);
    else
        pack_shortest(out, 0xd9, 1, text.len);
    codec_out_put(out, text);
    return true;
}

static bool pack_count(struct codec_out *out, unsigned short_type, unsigned type, size_t count)
{
    if (!can_pack(count))
        return false;
    if (count < 16)
        pack_head(out, short_type | (unsigned)count, 0, 0);
    else
        pack_shortest(out, type, 2, count);
    return true;
}

/* Writes a scalar, or the head of an array or object. Returns false if it is too long for MessagePack. */
static bool pack_value(struct codec_out *out, const struct codec_value *v)
{
    switch (v->type) {
    case CODEC_VALUE_BOOL:
        pack_head(out, v->boolean ? 0xc3 : 0xc2, 0, 0);
        return true;
    case CODEC_VALUE_INT:
        if (v->integer < 0)
            pack_negative(out, v->integer);
        else
            pack_uint(out, (uint64_t)v->integer);
        return true;
    case CODEC_VALUE_UINT:
        pack_uint(out, v->number);
        return true;
    case CODEC_VALUE_TEXT:
    case CODEC_VALUE_BYTES:
    case CODEC_VALUE_JSON:
        return pack_text(out, v->text, v->type == CODEC_VALUE_BYTES);
    case CODEC_VALUE_ARRAY:
        return pack_count(out, 0x90, 0xdc, v->array.count);
    case CODEC_VALUE_OBJECT:
        return pack_count(out, 0x80, 0xde, v->object.count);
    default:
        pack_head(out, 0xc0, 0, 0);
        return true;
    }
}

bool codec_value_write_msgpack(struct codec_out *out, const struct codec_value *value)
{
    struct walk walk = {.depth = 0};
    const struct codec_value *v = value;
    for (;;) {
        if ((is_container(v) && !enter(&walk, v)) || !pack_value(out, v))
            return false;
        for (v = NULL; v == NULL && walk.depth > 0;) {
            struct level *top = &walk.levels[walk.depth - 1];
            bool array = top->value->type == CODEC_VALUE_ARRAY;
            if (top->next == (array ? top->value->array.count : top->value->object.count)) {
                walk.depth--;
            } else if (array) {
                v = &top->value->array.items[top->next++];
            } else {
                const struct codec_member *m = &top->value->object.items[top->next++];
                if (!pack_text(out, m->key, false))
                    return false;
                v = &m->value;
            }
        }
        if (v == NULL)
            return true;
    }
}
