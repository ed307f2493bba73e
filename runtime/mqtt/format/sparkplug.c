#include "mqtt/format/sparkplug.h"

#include "store/format/bytes.h"

struct sparkplug sparkplug_of(slice subject)
{
    struct sparkplug out = {.certificate = slice_starts(subject, SLICE_LIT(SPARKPLUG_CERTIFICATES))};
    slice rest = out.certificate ? slice_from(subject, sizeof SPARKPLUG_CERTIFICATES - 1) : subject,
          kind = SLICE_EMPTY;
    size_t levels = 1, from = 0;
    if (!slice_starts(rest, SLICE_LIT("spBv1//0.")))
        return (struct sparkplug){.birth = false};
    rest = slice_from(rest, 9);
    for (size_t i = 0; i <= rest.len; i++) {
        if (i < rest.len && rest.ptr[i] != '.')
            continue;
        if (levels == 2)
            kind = slice_make(rest.ptr + from, i - from);
        from = i + 1;
        levels += i < rest.len;
    }
    bool right = levels == 3 || levels == 4;
    out.birth = right && (slice_eq_str(kind, "NBIRTH") || slice_eq_str(kind, "DBIRTH"));
    out.death = right && (slice_eq_str(kind, "NDEATH") || slice_eq_str(kind, "DDEATH"));
    return out;
}

/* ---- protobuf ---- */

static bool read_varint(slice *in, uint64_t *out)
{
    *out = 0;
    for (unsigned shift = 0; shift < 64 && in->len > 0; shift += 7) {
        uint8_t b = in->ptr[0];
        *in = slice_from(*in, 1);
        *out |= (uint64_t)(b & 0x7f) << shift;
        if (b < 0x80)
            return true;
    }
    return false;
}

/* Advances `in` past the value of one field of this wire type. Returns false if the value is malformed. */
static bool skip_value(slice *in, unsigned wire)
{
    uint64_t n = wire == 1 ? 8 : 4;
    if (wire == 0)
        return read_varint(in, &n);
    if ((wire != 1 && wire != 2 && wire != 5) || (wire == 2 && !read_varint(in, &n)) || n > in->len)
        return false;
    *in = slice_from(*in, (size_t)n);
    return true;
}

size_t sparkplug_death(slice payload, uint64_t ms, uint8_t *out)
{
    slice in = payload;
    size_t from = payload.len, to = payload.len; /* The range of the timestamp field that is replaced. */
    while (in.len > 0) {
        size_t at = payload.len - in.len;
        uint64_t tag;
        if (!read_varint(&in, &tag) || tag >> 3 == 0 || !skip_value(&in, tag & 7))
            return 0;
        if (tag == 8 && from == payload.len) {
            from = at;
            to = payload.len - in.len;
        }
    }
    size_t n = from;
    memcpy(out, slice_ptr(payload), from);
    out[n++] = 8;
    n += put_uv(out + n, ms);
    memcpy(out + n, slice_ptr(payload) + to, payload.len - to);
    return n + payload.len - to;
}
