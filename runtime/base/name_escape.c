#include "base/name_escape.h"

#include <midge/subject.h>

static const char digits[] = "0123456789ABCDEF";

static bool is_blank(uint8_t c)
{
    return c == ' ' || c == '\t' || c == '\r' || c == '\n' || c == '\f' || c == '\0';
}

static bool has_byte(slice name, uint8_t c)
{
    return memchr(name.ptr, c, name.len) != NULL;
}

bool name_fits(slice name, enum name_place place)
{
    if (name.len == 0 || has_byte(name, '\0'))
        return false;
    if (place == NAME_AS_FILE)
        return !has_byte(name, '/') && !slice_eq_str(name, ".") && !slice_eq_str(name, "..");
    for (size_t i = 0; i < name.len; i++) {
        if (is_blank(name.ptr[i]))
            return false;
    }
    return (place == NAME_IN_SUBJECT || !has_byte(name, '.')) && codec_subject_is_valid(name) &&
           !codec_subject_has_wildcard(name) && !slice_eq_str(name, "PING");
}

/* Returns whether the byte at `i` is escaped in a name that does not fit its place. */
static bool is_escaped(slice name, size_t i, enum name_place place)
{
    uint8_t c = name.ptr[i];
    if (place == NAME_AS_FILE)
        return c == '%' || c == '.' || c == '/' || c == '\0';
    return c == '%' || c == '.' || c == '*' || c == '>' || is_blank(c) ||
           (i == 0 && slice_eq_str(name, "PING"));
}

void name_put(struct codec_out *out, slice name, enum name_place place)
{
    if (name_fits(name, place)) {
        codec_out_put(out, name);
        return;
    }
    for (size_t i = 0; i < name.len; i++) {
        const char escape[] = {'%', digits[name.ptr[i] >> 4], digits[name.ptr[i] & 15]};
        codec_out_put(out, is_escaped(name, i, place) ? slice_make(escape, sizeof escape)
                                                      : slice_make(name.ptr + i, 1));
    }
}

static int digit_at(slice text, size_t i)
{
    const char *found = i < text.len ? memchr(digits, text.ptr[i], sizeof digits - 1) : NULL;
    return found == NULL ? -1 : (int)(found - digits);
}

bool name_unescape(struct codec_out *out, slice text, enum name_place place)
{
    size_t start = out->len, escaped_len = 0;
    for (size_t i = 0; i < text.len; i++) {
        uint8_t c = text.ptr[i];
        if (c == '%') {
            int high = digit_at(text, i + 1), low = digit_at(text, i + 2);
            if (high < 0 || low < 0)
                return false;
            c = (uint8_t)(high << 4 | low);
            i += 2;
        }
        codec_out_put(out, slice_make(&c, 1));
    }
    if (!codec_out_ok(out) || out->len == start)
        return false;
    slice name = slice_from(codec_out_slice(out), start);
    for (size_t i = 0; i < name.len; i++) {
        bool escaped = is_escaped(name, i, place);
        if (escaped != (text.ptr[escaped_len] == '%'))
            return false;
        escaped_len += escaped ? 3 : 1;
    }
    return !name_fits(name, place);
}
