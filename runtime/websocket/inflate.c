/* Compressed messages are inflated straight into the reader's buffer, one read at a time. A message of any
 * size therefore costs one inflater and one read's worth of input; limits on packets are the reader's. */
#include "websocket/layer_private.h"

#include "base/must.h"

#include <stdlib.h>

#define NO_MEMORY "out of memory"

/* The sender strips 00 00 FF FF from the end of every message (RFC 7692). These bytes restore it, and add an
 * empty final block. */
static const uint8_t last_block[] = {0x00, 0x00, 0xff, 0xff, 0x01, 0x00, 0x00, 0xff, 0xff};

void websocket_inflater_free(z_stream *z)
{
    if (z != NULL)
        inflateEnd(z);
    free(z);
}

static z_stream *borrow_inflater(struct websocket_loop *l)
{
    z_stream *z = l->spare_inflater;
    l->spare_inflater = NULL;
    if (z != NULL) {
        inflateReset(z); /* no context takeover */
        return z;
    }
    z = must_calloc(1, sizeof *z);
    if (inflateInit2(z, -MAX_WBITS) == Z_OK)
        return z;
    free(z);
    return NULL;
}

static void return_inflater(struct websocket *w)
{
    websocket_inflater_free(w->shared->spare_inflater);
    w->shared->spare_inflater = w->inflater;
    w->inflater = NULL;
}

const char *websocket_inflate_add(struct websocket *w, const struct codec_ws_event *e)
{
    if (w->inflater == NULL)
        w->inflater = borrow_inflater(w->shared);
    if (w->inflater == NULL || !websocket_bytes_add(&w->packed, e->payload.ptr, e->payload.len))
        return NO_MEMORY;
    if (e->masked && e->payload.len > 0)
        codec_ws_mask(w->packed.ptr, w->packed.ptr, e->payload.len, e->mask, e->payload_at);
    w->packed_ends = e->fin && e->payload_at + e->payload.len == e->length;
    if (w->packed_ends && !websocket_bytes_add(&w->packed, last_block, sizeof last_block))
        return NO_MEMORY;
    w->inflater->next_in = w->packed.ptr;
    w->inflater->avail_in = (uInt)w->packed.len;
    w->inflating = true;
    return NULL;
}

const char *websocket_inflate(struct websocket *w, struct websocket_target *to)
{
    z_stream *z = w->inflater;
    z->next_out = to->at;
    z->avail_out = (uInt)(to->room < UINT32_MAX ? to->room : UINT32_MAX);
    int rc = inflate(z, Z_SYNC_FLUSH);
    to->room -= (size_t)(z->next_out - to->at);
    to->at = z->next_out;
    if (rc != Z_OK && rc != Z_STREAM_END && rc != Z_BUF_ERROR)
        return rc == Z_MEM_ERROR ? NO_MEMORY : "flate: corrupt input";
    /* More deflate blocks may follow one with BFINAL, and refer back to it (RFC 7692, 7.2.1). */
    if (rc == Z_STREAM_END && z->avail_in > (w->packed_ends ? sizeof last_block : 0))
        return inflateResetKeep(z) == Z_OK ? NULL : "flate: corrupt input";
    if (rc != Z_STREAM_END && z->avail_out == 0)
        return NULL;
    w->inflating = false;
    websocket_bytes_clear(&w->packed);
    if (w->packed_ends)
        return_inflater(w);
    return NULL;
}
