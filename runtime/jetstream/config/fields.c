#include "jetstream/config/fields.h"

enum { TEXT_MAX = 128 };

/* Decodes a JSON string into `buf`. A value longer than TEXT_MAX is truncated. */
static slice text_of(slice value, char buf[3 * TEXT_MAX])
{
    struct codec_json_token string = {.text = value};
    if (value.len > TEXT_MAX)
        string.text = slice_first(value, TEXT_MAX);
    return slice_make(buf, codec_json_decode(&string, (uint8_t *)buf));
}

bool js_time_field_read(slice value, void *member, struct codec_arena *)
{
    char buf[3 * TEXT_MAX];
    return value.ptr[0] == '"' && value.len <= TEXT_MAX && js_time_read(text_of(value, buf), member);
}

void js_time_field_refusal(struct codec_out *out, slice value)
{
    char buf[3 * TEXT_MAX];
    js_time_error(out, text_of(value, buf));
}

void js_time_field_write(struct codec_json_writer *w, const void *member)
{
    js_time_write(w, *(const struct js_time *)member);
}

static bool is_word(slice text, const char *word, bool any_case)
{
    if (text.len != strlen(word))
        return false;
    for (size_t i = 0; i < text.len; i++) {
        uint8_t c = text.ptr[i];
        if (any_case && c >= 'A' && c <= 'Z')
            c = (uint8_t)(c | 0x20);
        if (c != (uint8_t)word[i])
            return false;
    }
    return true;
}

bool js_enum_field_read(const struct js_words *w, slice value, void *member)
{
    char buf[3 * TEXT_MAX];
    if (value.ptr[0] != '"' || value.len > TEXT_MAX)
        return false;
    slice text =
        (w->how & WORDS_UNESCAPED) != 0 ? text_of(value, buf) : slice_make(value.ptr + 1, value.len - 2);
    unsigned v = 0;
    while (v < w->count && !is_word(text, w->list[v], (w->how & WORDS_ANY_CASE) != 0))
        v++;
    if (v == w->count)
        return false;
    if ((w->how & WORDS_SYNONYM) != 0 && v == w->count - 1)
        v = 0;
    memcpy(member, &v, sizeof(v));
    return true;
}

static unsigned value_of(const void *member)
{
    unsigned v;
    memcpy(&v, member, sizeof(v));
    return v;
}

void js_enum_field_write(const struct js_words *words, struct codec_json_writer *w, const void *member)
{
    unsigned v = value_of(member);
    codec_json_string(w, slice_str(v < words->count ? words->list[v] : ""));
}

bool js_enum_field_empty(const void *member)
{
    return value_of(member) == 0;
}
