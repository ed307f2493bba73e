#include "server/monitor/query.h"
#include "base/url.h"

#include "codec/bytes.h"
#include <midge/quote.h>
#include <stdio.h>

#define QUOTED_VALUE_MAX 128 /* The most bytes of an invalid value that an error message quotes. */

/* Returns the part of *rest before `sep`, and removes that part and the separator from *rest. */
static slice cut(slice *rest, char sep)
{
    const uint8_t *at = rest->len == 0 ? NULL : memchr(rest->ptr, sep, rest->len);
    slice first = at == NULL ? *rest : slice_first(*rest, (size_t)(at - rest->ptr));
    *rest = slice_from(*rest, at == NULL ? rest->len : first.len + 1);
    return first;
}

static bool is_name(slice key, const char *name)
{
    uint8_t text[64];
    size_t len;
    return key.len <= sizeof text && url_unescape(key, true, text, &len) &&
           slice_eq_str(slice_make(text, len), name);
}

slice query_string(struct query *q, const char *name)
{
    for (slice rest = q->text; rest.len > 0;) {
        slice value = cut(&rest, '&');
        if (value.len == 0 || memchr(value.ptr, ';', value.len) != NULL)
            continue; /* Go ignores a pair that is empty or contains a semicolon. */
        slice key = cut(&value, '=');
        if (!is_name(key, name))
            continue;
        size_t len;
        uint8_t *text = codec_arena_take(q->arena, value.len, 1);
        if (text != NULL && url_unescape(value, true, text, &len))
            return slice_make(text, len);
    }
    return SLICE_EMPTY;
}

void query_fail(struct query *q, const char *what, slice value)
{
    value = slice_first(value, QUOTED_VALUE_MAX);
    if (q->error[0] == '\0')
        snprintf(q->error, sizeof q->error, "%s%.*s", what, (int)value.len, (const char *)value.ptr);
}

/* Records a parse error in the Go server's words, such as: Error decoding int for 'limit': strconv.Atoi:
 * parsing "x": invalid syntax */
static void record_parse_error(struct query *q, const char *type, const char *name, const char *fn,
                               slice value, const char *why)
{
    char shown[6 * QUOTED_VALUE_MAX + 2];
    struct codec_out out = codec_out_on(shown, sizeof shown);
    if (q->error[0] != '\0')
        return;
    codec_quote(&out, slice_first(value, QUOTED_VALUE_MAX));
    snprintf(q->error, sizeof q->error, "Error decoding %s for '%s': strconv.%s: parsing %.*s: %s", type,
             name, fn, codec_out_ok(&out) ? (int)out.len : 0, shown, why);
}

/* Parses a boolean as Go's strconv.ParseBool does. Returns 1 or 0, or -1 if the text is invalid. */
static int bool_of(slice s)
{
    static const char *const words[] = {"0", "f", "F", "FALSE", "false", "False",
                                        "1", "t", "T", "TRUE",  "true",  "True"};
    for (int i = 0; i < 12; i++) {
        if (slice_eq_str(s, words[i]))
            return i >= 6;
    }
    return -1;
}

bool query_bool(struct query *q, const char *name)
{
    slice s = query_string(q, name);
    int value = s.len == 0 ? 0 : bool_of(s);
    if (value < 0)
        record_parse_error(q, "boolean", name, "ParseBool", s, "invalid syntax");
    return value > 0;
}

slice query_find_unknown_flag(const struct query *q, bool (*is_known)(slice name))
{
    for (slice rest = q->text; rest.len > 0;) {
        slice value = cut(&rest, '&');
        const slice key = cut(&value, '=');
        uint8_t text[64];
        size_t len;
        /* Ignore cache busters such as v=1: those with a one-character value and no hyphen in their name. */
        if (bool_of(value) <= 0 || (value.len == 1 && memchr(slice_ptr(key), '-', key.len) == NULL))
            continue;
        if (key.len > sizeof text || !url_unescape(key, true, text, &len) || !is_known(slice_make(text, len)))
            return key;
    }
    return SLICE_EMPTY;
}

/* Parses a decimal number of at most `max`. Returns NULL on success, or the error text. */
static const char *parse_decimal(slice s, uint64_t max, uint64_t *out)
{
    uint64_t n = 0;
    bool over = false;
    for (size_t i = 0; i < s.len; i++) {
        unsigned d = (unsigned)s.ptr[i] - '0';
        if (d > 9)
            return "invalid syntax";
        over = over || n > (max - d) / 10;
        n = over ? max : n * 10 + d;
    }
    *out = n;
    return s.len == 0 ? "invalid syntax" : over ? "value out of range" : NULL;
}

int64_t query_int(struct query *q, const char *name)
{
    slice s = query_string(q, name);
    uint64_t n = 0;
    if (s.len == 0)
        return 0;
    bool minus = s.ptr[0] == '-', sign = minus || s.ptr[0] == '+';
    const char *why = parse_decimal(slice_from(s, sign), (uint64_t)INT64_MAX + minus, &n);
    if (why != NULL) {
        record_parse_error(q, "int", name, "Atoi", s, why);
        return 0;
    }
    return (int64_t)(minus ? 0 - n : n);
}

uint64_t query_uint(struct query *q, const char *name)
{
    slice s = query_string(q, name);
    uint64_t n = 0;
    const char *why = s.len == 0 ? NULL : parse_decimal(s, UINT64_MAX, &n);
    if (why != NULL)
        record_parse_error(q, "uint64", name, "ParseUint", s, why);
    return why == NULL ? n : 0;
}

bool query_subs(struct query *q, bool *detail)
{
    *detail = bytes_equal_folded(query_string(q, "subs"), SLICE_LIT("detail"));
    return !*detail && query_bool(q, "subs");
}
