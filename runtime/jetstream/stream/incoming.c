/* Prepares and rewrites an incoming message before it is stored. */
#include "jetstream/stream/stream_private.h"

#include "delivery/msg_trace_request.h"

#include <midge/headers.h>

/* Empties and returns the one of the stream's two header buffers that does not hold the current headers. */
static struct codec_out *other_buffer(struct incoming *d)
{
    struct stream *s = d->s;
    struct codec_out *out = &s->hdr[d->hdr.ptr == s->hdr[0].ptr];
    out->len = 0;
    return out;
}

static bool use_rewritten_headers(struct incoming *d, struct codec_out *out)
{
    if (!codec_out_ok(out))
        return false;
    d->hdr = codec_out_slice(out);
    headers_read(&d->headers, d->hdr);
    return true;
}

bool incoming_set_header(struct incoming *d, enum header name, slice value)
{
    struct codec_out *out = other_buffer(d);
    codec_headers_set_unchecked(out, d->hdr, header_name(name), value);
    return use_rewritten_headers(d, out);
}

bool incoming_remove_header(struct incoming *d, enum header name)
{
    struct codec_out *out = other_buffer(d);
    codec_headers_remove(out, d->hdr, header_name(name));
    if (!use_rewritten_headers(d, out))
        return false;
    if (!header_found(&d->headers, name))
        return true;
    out = other_buffer(d); /* The publisher has sent the header more than once. */
    codec_headers_strip(out, d->hdr, header_name(name));
    return use_rewritten_headers(d, out);
}

/* Removes a status from the first line of the headers, and drops a header block that has nothing else.
 * Returns false on allocation failure. */
static bool drop_status(struct incoming *d)
{
    static const char bare[] = "NATS/1.0\r\n";
    const uint8_t *end = d->hdr.len == 0 ? NULL : memchr(d->hdr.ptr, '\r', d->hdr.len);
    size_t first = end == NULL ? 0 : (size_t)(end - d->hdr.ptr) + 2;
    if (first < sizeof(bare) || first > d->hdr.len || !slice_starts(d->hdr, SLICE_LIT("NATS/1.0 ")))
        return true;
    if (d->hdr.len <= first + 2) {
        d->hdr = SLICE_EMPTY;
        return true;
    }
    struct codec_out *out = other_buffer(d);
    codec_out_put(out, SLICE_LIT("NATS/1.0"));
    codec_out_put(out, slice_from(d->hdr, first - 2));
    return use_rewritten_headers(d, out);
}

/* Removes the headers that `midge trace` has added, so that the stream validates and stores the user's own
 * message. Returns false on allocation failure. */
static bool drop_trace_headers(struct incoming *d)
{
    static const char *const names[] = {MSG_TRACE_DEST, MSG_TRACE_ONLY, MSG_TRACE_HOP, MSG_TRACE_EXPLAIN};
    for (size_t i = 0; i < countof(names) && d->hdr.len > 0; i++) {
        struct codec_out *out = other_buffer(d);
        codec_headers_strip(out, d->hdr, slice_str(names[i]));
        if (!use_rewritten_headers(d, out))
            return false;
    }
    if (slice_eq_str(d->hdr, "NATS/1.0\r\n\r\n"))
        d->hdr = SLICE_EMPTY;
    return true;
}

bool incoming_begin(struct incoming *d)
{
    const struct stream_entry *e = d->entry;
    if (e->decision.made)
        d->subject = e->decision.subject;
    else
        d->subject = e->as_stored || e->mirrored ? e->message.subject : map_input(d->s, e->message.subject);
    if (d->subject.len == 0 && !codec_out_ok(&d->s->subject))
        return false;
    d->hdr = e->message.hdr;
    d->data = e->message.data;
    if (!e->sourced && !drop_status(d))
        return false;
    headers_read(&d->headers, d->hdr);
    if (header_found(&d->headers, HEADER_REQUEST_INFO) && !incoming_remove_header(d, HEADER_REQUEST_INFO))
        return false;
    if (e->trace == NULL)
        return true;
    slice explains;
    if (d->hdr.len > 0 && codec_headers_get_unchecked(d->hdr, SLICE_LIT(MSG_TRACE_EXPLAIN), &explains))
        return drop_trace_headers(d);
    /* The trace header is disabled in the stored message, so that later deliveries are not traced again. */
    return e->trace_only || !header_found(&d->headers, HEADER_TRACE_DEST) ||
           incoming_set_header(d, HEADER_TRACE_DEST, SLICE_LIT("trace disabled"));
}
