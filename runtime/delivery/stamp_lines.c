#include "delivery/stamp_lines.h"

#include "base/array.h"
#include "base/must.h"
#include "codec/bytes.h"

#include <midge/base64.h>
#include <midge/headers.h>
#include <stdio.h>

static slice skip_blanks(slice text)
{
    while (text.len > 0 && text.ptr[0] <= ' ' && text.ptr[0] != '\r' && text.ptr[0] != '\n')
        text = slice_from(text, 1);
    return text;
}

/* Sets *value to the text after the colon. Ignores case and blanks, as some client libraries do. */
static bool starts_with_header_name(slice text, slice name, slice *value)
{
    text = skip_blanks(text);
    if (!bytes_equal_folded(slice_first(text, name.len), name))
        return false;
    text = skip_blanks(slice_from(text, name.len));
    *value = skip_blanks(slice_from(text, text.len > 0));
    return slice_starts(text, SLICE_LIT(":"));
}

/* Returns whether the text begins with a stamp, or with an Nmqtt-Property header that has the stamp's name in
 * base64, which MQTT subscribers would get as a user property. */
static bool starts_with_stamp_header(slice text)
{
    enum { NAME = sizeof STAMP_HEADER - 1, ENCODED = NAME / 3 * 4 };
    static_assert(NAME % 3 == 0);
    uint8_t name[ENCODED];
    size_t len = 0, wrong_at;
    slice value;
    if (starts_with_header_name(text, SLICE_LIT(STAMP_HEADER), &value))
        return true;
    return starts_with_header_name(text, SLICE_LIT("Nmqtt-Property"), &value) && value.len > ENCODED &&
           value.ptr[ENCODED] == ',' &&
           codec_base64_decode(slice_first(value, ENCODED), CODEC_BASE64_STD, name, &len, &wrong_at) &&
           bytes_equal_folded(slice_make(name, len), SLICE_LIT(STAMP_HEADER));
}

/* A stamp header after a bare CR or LF counts too, because some client libraries end a line there. */
bool stamp_is_in_headers(slice hdr)
{
    for (size_t at = 0; at < hdr.len; at++) {
        if (hdr.ptr[at] != '\r' && hdr.ptr[at] != '\n' &&
            (at == 0 || hdr.ptr[at - 1] == '\r' || hdr.ptr[at - 1] == '\n') &&
            starts_with_stamp_header(slice_from(hdr, at)))
            return true;
    }
    return false;
}

slice stamp_next_header_line(slice *rest)
{
    const uint8_t *end = rest->len == 0 ? NULL : memmem(rest->ptr, rest->len, "\r\n", 2);
    const slice line = end == NULL ? *rest : slice_first(*rest, (size_t)(end - rest->ptr));
    *rest = slice_from(*rest, end == NULL ? line.len : line.len + 2);
    return line;
}

void stamp_replace_in_headers(struct codec_out *out, slice lines, slice value)
{
    /* Split only at CR LF. The permission checks have read text after a bare CR or LF as part of a value, so
     * that text must not become a header now. */
    for (slice line; (line = stamp_next_header_line(&lines)).len > 0;) {
        if (stamp_is_in_headers(line))
            continue;
        codec_out_put(out, line);
        codec_out_put(out, SLICE_LIT("\r\n"));
    }
    /* The stamp is written last, so that no header line of the publisher can continue its value. */
    if (value.len > 0)
        codec_headers_field_unchecked(out, SLICE_LIT(STAMP_HEADER), value);
}

/* Returns the length of the Unicode space at the start of the text, or 0. Some libraries trim these too. */
static size_t unicode_space_len(slice text)
{
    static const char *const spaces[] = {"\xc2\x85",     "\xc2\xa0",     "\xe1\x9a\x80",
                                         "\xe2\x80\xa8", "\xe2\x80\xa9", "\xe2\x80\xaf",
                                         "\xe2\x81\x9f", "\xe3\x80\x80", "\xef\xbb\xbf"};
    for (size_t i = 0; i < countof(spaces); i++) {
        if (slice_starts(text, slice_str(spaces[i])))
            return strlen(spaces[i]);
    }
    const bool is_u2000_to_u200b =
        text.len >= 3 && slice_starts(text, SLICE_LIT("\xe2\x80")) && text.ptr[2] <= 0x8b;
    return is_u2000_to_u200b ? 3 : 0;
}

void stamp_put_escaped_name(struct codec_out *out, slice name)
{
    for (size_t i = 0, space_end = 0; i < name.len; i++) {
        const uint8_t c = name.ptr[i];
        char escaped[sizeof "%00"];
        if (i >= space_end)
            space_end = i + unicode_space_len(slice_from(name, i));
        if (i >= space_end && c >= ' ' && c != 0x7f && c != '%' && c != '(' &&
            (c != ' ' || (i > 0 && i + 1 < name.len))) {
            codec_out_byte(out, (char)c);
        } else {
            snprintf(escaped, sizeof escaped, "%%%02X", c);
            codec_out_put(out, slice_str(escaped));
        }
    }
}

char *stamp_value_new(slice name, const char *remark)
{
    char text[3 * STAMP_NAME_MAX];
    struct codec_out out = codec_out_on(text, sizeof text);
    if (name.len == 0 || name.len > STAMP_NAME_MAX)
        return NULL;
    stamp_put_escaped_name(&out, name);
    return must_asprintf("%.*s%s%s", (int)out.len, text, remark[0] != '\0' ? " " : "", remark);
}
