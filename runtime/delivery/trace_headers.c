#include "delivery/trace_headers.h"

#include "codec/bytes.h"
#include <midge/headers.h>
#include <midge/json.h>
#include <stdlib.h>

/* The most Uberctx-* headers that a metric shows, and the size limit of their names. */
enum { CONTEXT_MAX = 32, NAME_MAX_LEN = 64 };

static char lower(uint8_t c)
{
    return (char)(c >= 'A' && c <= 'Z' ? c + ('a' - 'A') : c);
}

/* Reads the next header of a block. Returns false at its end, or where it is malformed. */
static bool next_field(struct codec_headers *parser, slice *rest, slice *name, slice *value)
{
    struct codec_headers_event e;
    while (codec_headers_next(parser, rest, &e) == CODEC_EVENT && e.kind != CODEC_HEADERS_END) {
        if (e.kind == CODEC_HEADERS_FIELD) {
            *name = e.name;
            *value = e.value;
            return true;
        }
    }
    return false;
}

/* Finds the first value of the header with that name. */
static bool get_header(slice block, const char *want, slice *value)
{
    struct codec_headers parser = {0};
    slice rest = block, name;
    while (next_field(&parser, &rest, &name, value)) {
        if (bytes_equal_folded(name, slice_str(want)))
            return true;
    }
    return false;
}

/* Returns the n-th part between separators, counted from 0, and sets *count to the number of parts. */
static slice nth_part(slice text, char separator, size_t n, size_t *count)
{
    slice found = SLICE_EMPTY;
    size_t begin = 0;
    *count = 0;
    for (size_t i = 0; i <= text.len; i++) {
        if (i < text.len && text.ptr[i] != (uint8_t)separator)
            continue;
        if ((*count)++ == n)
            found = slice_make(text.ptr + begin, i - begin);
        begin = i + 1;
    }
    return found;
}

static int hex(uint8_t c)
{
    if (c >= '0' && c <= '9')
        return c - '0';
    c = (uint8_t)lower(c);
    return c >= 'a' && c <= 'f' ? c - 'a' + 10 : -1;
}

/* Returns whether the text is a hexadecimal number whose lowest bit is set. */
static bool is_odd_hex(slice text)
{
    for (size_t i = 0; i < text.len; i++) {
        if (hex(text.ptr[i]) < 0)
            return false;
    }
    return text.len > 0 && (hex(text.ptr[text.len - 1]) & 1) != 0;
}

/* ---- the headers in the metric ---- */

static void put_header(struct codec_json_writer *w, slice block, const char *want)
{
    struct codec_headers parser = {0};
    slice rest = block, name, value;
    if (!get_header(block, want, &value))
        return;
    codec_json_key(w, slice_str(want));
    codec_json_array(w);
    while (next_field(&parser, &rest, &name, &value)) {
        if (bytes_equal_folded(name, slice_str(want)))
            codec_json_string(w, value);
    }
    codec_json_array_end(w);
}

static void put_headers(struct codec_out *out, slice block, const char *const *names, size_t count)
{
    struct codec_json_writer w = codec_json_writer_on(out);
    codec_json_object(&w);
    for (size_t i = 0; i < count; i++)
        put_header(&w, block, names[i]);
    codec_json_object_end(&w);
}

/* Writes the name in canonical form, with a capital at the start and after each dash. */
static void canonical(slice name, char out[NAME_MAX_LEN])
{
    bool upper = true;
    for (size_t i = 0; i < name.len; i++) {
        char c = lower(name.ptr[i]);
        out[i] = (char)(upper && c >= 'a' && c <= 'z' ? c - ('a' - 'A') : c);
        upper = c == '-';
    }
    out[name.len] = '\0';
}

static int by_name(const void *a, const void *b)
{
    return strcmp(a, b);
}

/* Writes Uber-Trace-Id and all Uberctx-* headers, in which Jaeger carries its context. */
static void put_jaeger(struct codec_out *out, slice block)
{
    char names[CONTEXT_MAX][NAME_MAX_LEN];
    const char *list[CONTEXT_MAX + 1] = {"Uber-Trace-Id"};
    struct codec_headers parser = {0};
    slice rest = block, name, value;
    size_t found = 0, count = 1;
    while (found < CONTEXT_MAX && next_field(&parser, &rest, &name, &value)) {
        if (name.len < NAME_MAX_LEN && bytes_equal_folded(slice_first(name, 8), SLICE_LIT("uberctx-")))
            canonical(name, names[found++]);
    }
    qsort(names, found, sizeof names[0], by_name);
    for (size_t i = 0; i < found; i++) {
        if (i == 0 || strcmp(names[i], names[i - 1]) != 0)
            list[count++] = names[i];
    }
    put_headers(out, block, list, count);
}

/* ---- the sampling decision ---- */

static bool jaeger_is_sampled(slice id)
{
    size_t parts;
    slice flags = nth_part(id, ':', 3, &parts);
    return parts == 4 && flags.len <= 2 && is_odd_hex(flags);
}

static bool b3_is_sampled(slice b3)
{
    size_t parts;
    slice sampled = nth_part(b3, '-', 2, &parts);
    return !(parts > 2 && slice_eq_str(sampled, "0")) && !slice_eq_str(b3, "0");
}

static bool w3c_is_sampled(slice parent)
{
    size_t parts;
    slice flags = nth_part(parent, '-', 3, &parts);
    /* The Go server parses the flags as a signed byte. */
    return parts == 4 && flags.len == 2 && hex(flags.ptr[0]) < 8 && is_odd_hex(flags);
}

bool trace_headers_sampled(slice block, struct codec_out *json)
{
    static const char *const several[] = {"X-B3-Parentspanid", "X-B3-Sampled", "X-B3-Spanid", "X-B3-Traceid"};
    static const char *const single[] = {"B3"}, *const w3c[] = {"Traceparent", "Tracestate"};
    slice value, sampled;
    if (get_header(block, "Uber-Trace-Id", &value)) {
        if (!jaeger_is_sampled(value))
            return false;
        put_jaeger(json, block);
        return true;
    }
    bool says = get_header(block, "X-B3-Sampled", &sampled);
    if (says && slice_eq_str(sampled, "0"))
        return false;
    if ((says && slice_eq_str(sampled, "1")) || get_header(block, "X-B3-Traceid", &value)) {
        put_headers(json, block, several, 4);
        return true;
    }
    if (get_header(block, "B3", &value)) {
        if (!b3_is_sampled(value))
            return false;
        put_headers(json, block, single, 1);
        return true;
    }
    if (!get_header(block, "Traceparent", &value) || !w3c_is_sampled(value))
        return false;
    put_headers(json, block, w3c, 2);
    return true;
}
