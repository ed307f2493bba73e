#include "base/array.h"
#include "identity/rate_tags.h"

#include <strings.h>

/* Removes `prefix`, in any letter case, from the front of *s. Returns whether it was there. */
static bool take_prefix(slice *s, const char *prefix)
{
    size_t len = strlen(prefix);
    if (s->len < len || strncasecmp((const char *)s->ptr, prefix, len) != 0)
        return false;
    *s = slice_from(*s, len);
    return true;
}

static bool read_number(slice s, int64_t *out)
{
    static const struct {
        const char *name;
        int64_t factor;
    } units[] = {{"kb", 1 << 10}, {"mb", 1 << 20}, {"gb", 1 << 30},
                 {"k", 1000},     {"m", 1000000},  {"g", 1000000000}};
    int64_t n = 0, factor = 1;
    size_t digits = 0;
    for (; digits < s.len && s.ptr[digits] >= '0' && s.ptr[digits] <= '9' && n <= RATE_LIMIT_MAX; digits++)
        n = n * 10 + (s.ptr[digits] - '0');
    s = slice_from(s, digits);
    for (size_t i = 0; factor == 1 && i < countof(units); i++)
        factor = take_prefix(&s, units[i].name) ? units[i].factor : 1;
    if (digits == 0 || s.len > 0 || n > RATE_LIMIT_MAX / factor)
        return false;
    *out = n * factor;
    return true;
}

slice rate_tags_read(const struct codec_json_strings *tags, struct rate_limit *out)
{
    *out = (struct rate_limit){.given = false};
    slice burst = SLICE_EMPTY;
    for (size_t i = 0; i < tags->count; i++) {
        slice rest = tags->items[i];
        int64_t n;
        if (!take_prefix(&rest, "rate_limit."))
            continue;
        int64_t *field = take_prefix(&rest, "msgs:")    ? &out->msgs
                         : take_prefix(&rest, "bytes:") ? &out->bytes
                         : take_prefix(&rest, "burst:") ? &out->burst
                                                        : NULL;
        if (field == NULL || !read_number(rest, &n))
            return tags->items[i];
        if (*field == 0 || (n > 0 && n < *field))
            *field = n;
        burst = field == &out->burst ? tags->items[i] : burst;
        out->given = true;
    }
    /* A burst without a rate is invalid, because it would remove the default limit. */
    return out->burst > 0 && !rate_limit_applies(out) ? burst : SLICE_EMPTY;
}
