#include "delivery/msg_trace_request.h"

#include "base/must.h"
#include "codec/bytes.h"

#include <stdlib.h>

#define VERSION "NATS/1.0\r\n"

enum {
    VERSION_LEN = sizeof VERSION - 1,
    /* The most headers that a trace shows, so that a loop never sorts a megabyte of them. */
    FIELDS_MAX = 4096,
};

static bool is_blank(uint8_t c)
{
    return c == ' ' || c == '\t';
}

/* Returns whether a line begins with Nats-Trace-Dest. It searches for the capital D of "Dest", which few
 * headers have, because that is faster than visiting each line. */
static bool has_trace_dest(slice hdr)
{
    const slice line = SLICE_LIT("\n" MSG_TRACE_DEST);
    const size_t offset = line.len - (sizeof "Dest" - 1);
    const uint8_t *d;
    for (size_t at = offset; at < hdr.len && (d = memchr(hdr.ptr + at, 'D', hdr.len - at)) != NULL; at++) {
        at = (size_t)(d - hdr.ptr);
        if (slice_starts(slice_from(hdr, at - offset), line))
            return true;
    }
    return false;
}

bool msg_trace_may_be_requested(slice hdr, bool external)
{
    if (!external)
        return has_trace_dest(hdr);
    slice rest = hdr;
    const uint8_t *eol;
    while ((eol = memchr(rest.ptr, '\n', rest.len)) != NULL) {
        rest = slice_from(rest, (size_t)(eol + 1 - rest.ptr));
        if (slice_starts(rest, SLICE_LIT(MSG_TRACE_DEST)) ||
            (rest.len > 11 && bytes_equal_folded(slice_first(rest, 11), SLICE_LIT("traceparent"))))
            return true;
        if (rest.len == 0)
            break;
    }
    return false;
}

/* ---- fields ---- */

struct field {
    slice name, value;
    size_t at; /* The field's offset in the block, which keeps the sort stable. */
};

/* Returns the position of the first CR LF, or NULL. */
static const uint8_t *find_eol(slice text)
{
    const uint8_t *at = text.ptr, *end = text.ptr + text.len;
    while (at < end && (at = memchr(at, '\n', (size_t)(end - at))) != NULL) {
        if (at > text.ptr && at[-1] == '\r')
            return at - 1;
        at++;
    }
    return NULL;
}

/* Reads the next header that has a name and a value. A line without a colon becomes part of the following
 * name. */
static bool next_field(slice hdr, size_t *at, struct field *f)
{
    while (*at < hdr.len) {
        slice rest = slice_from(hdr, *at);
        const uint8_t *colon = memchr(rest.ptr, ':', rest.len);
        if (colon == NULL)
            return false;
        f->name = slice_first(rest, (size_t)(colon - rest.ptr));
        f->value = slice_from(rest, f->name.len + 1);
        while (f->value.len > 0 && is_blank(f->value.ptr[0]))
            f->value = slice_from(f->value, 1);
        const uint8_t *eol = find_eol(f->value);
        if (eol == NULL)
            return false;
        f->at = *at;
        *at = (size_t)(eol + 2 - hdr.ptr);
        f->value = slice_first(f->value, (size_t)(eol - f->value.ptr));
        while (f->value.len > 0 && is_blank(f->value.ptr[f->value.len - 1]))
            f->value.len--;
        if (f->name.len > 0 && f->value.len > 0)
            return true;
    }
    return false;
}

/* ---- the trace request ---- */

static int hex(uint8_t c)
{
    static const char digits[] = "0123456789abcdef";
    const char *at = c == '\0' ? NULL : strchr(digits, c >= 'A' && c <= 'F' ? c + ('a' - 'A') : c);
    return at == NULL ? -1 : (int)(at - digits);
}

/* Returns whether a traceparent value is sampled: it has four parts, and the last is two hex digits with bit
 * 0 set. Bit 7 must be clear, as in the Go server. */
static bool is_sampled(slice value)
{
    int dashes = 0;
    for (size_t i = 0; i < value.len; i++)
        dashes += value.ptr[i] == '-';
    if (dashes != 3 || value.len < 3 || value.ptr[value.len - 3] != '-')
        return false;
    int high = hex(value.ptr[value.len - 2]), low = hex(value.ptr[value.len - 1]);
    return high >= 0 && high < 8 && low >= 0 && (low & 1) != 0;
}

static bool is_yes(slice value)
{
    return slice_eq_str(value, "1") || bytes_equal_folded(value, SLICE_LIT("true")) ||
           bytes_equal_folded(value, SLICE_LIT("on"));
}

/* Stores the field's value if it has this name. Of repeated headers the first counts. */
static void keep_first(slice *to, const struct field *f, const char *name)
{
    if (to->len == 0 && slice_eq_str(f->name, name))
        *to = f->value;
}

bool msg_trace_parse_request(slice hdr, struct msg_trace_request *out)
{
    struct field f;
    slice only = SLICE_EMPTY, accepted = SLICE_EMPTY, explains = SLICE_EMPTY;
    bool sampled = false;
    *out = (struct msg_trace_request){.only = false};
    if (!slice_starts(hdr, SLICE_LIT(VERSION)))
        return false;
    for (size_t at = VERSION_LEN; next_field(hdr, &at, &f);) {
        keep_first(&out->dest, &f, MSG_TRACE_DEST);
        keep_first(&out->obsolete, &f, "Nats-Trace-Origin-Account");
        keep_first(&out->hop, &f, MSG_TRACE_HOP);
        keep_first(&only, &f, MSG_TRACE_ONLY);
        keep_first(&explains, &f, MSG_TRACE_EXPLAIN);
        keep_first(&accepted, &f, "Accept-Encoding");
        sampled = sampled || (bytes_equal_folded(f.name, SLICE_LIT("traceparent")) && is_sampled(f.value));
    }
    if (out->hop.len > MSG_TRACE_HOP_MAX)
        /* An overlong hop is ignored, because the trace would repeat it for each server that the message goes
         * to. */
        out->hop = SLICE_EMPTY;
    out->only = out->dest.len > 0 && is_yes(only);
    out->explains = out->dest.len > 0 && is_yes(explains);
    out->encoding = encoding_accepted(accepted);
    return out->dest.len > 0 ? !slice_eq_str(out->dest, MSG_TRACE_DISABLED) : sampled;
}

/* ---- writing all headers ---- */

static int compare(const void *a, const void *b)
{
    const struct field *x = a, *y = b;
    int order = slice_cmp(x->name, y->name);
    return order != 0 ? order : x->at < y->at ? -1 : 1;
}

static void put_fields(struct codec_json_writer *w, const struct field *fields, size_t count)
{
    codec_json_object(w);
    for (size_t i = 0; i < count; i++) {
        if (i == 0 || !slice_eq(fields[i].name, fields[i - 1].name)) {
            codec_json_key(w, fields[i].name);
            codec_json_array(w);
        }
        codec_json_string(w, fields[i].value);
        if (i + 1 == count || !slice_eq(fields[i].name, fields[i + 1].name))
            codec_json_array_end(w);
    }
    codec_json_object_end(w);
}

void msg_trace_put_headers(struct codec_json_writer *w, slice hdr)
{
    struct field f;
    size_t count = 0, i = 0;
    for (size_t at = VERSION_LEN; count < FIELDS_MAX && next_field(hdr, &at, &f);)
        count++;
    struct field *all = must_calloc(count + 1, sizeof *all);
    for (size_t at = VERSION_LEN; i < count && next_field(hdr, &at, &all[i]);)
        i++;
    if (i > 0)
        qsort(all, i, sizeof *all, compare);
    put_fields(w, all, i);
    free(all);
}
