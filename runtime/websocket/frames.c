#include "websocket/layer_private.h"

#include "base/container_of.h"

#include <assert.h>
#include <stdlib.h>

enum {
    /* The header size of a stored deflate block: its type, its length, and the length's complement. */
    STORED_HEAD = 5,
    PREFIX_MAX = 255, /* The longest uncompressed prefix, so that its length fits one byte. */
    /* With fewer shared bytes, the uncompressed line would be too large a part of the message. */
    SHARED_MIN = 256,
};

/* Allocates an empty chunk (outbox.h) with `room` bytes of its own. Returns NULL on failure. */
static struct chunk *chunk_with_room(size_t room)
{
    struct chunk *c = room > UINT32_MAX ? NULL : malloc(sizeof *c + room);
    if (c != NULL)
        *c = (struct chunk){.next = NULL, .ptr = c->data, .len = 0, .cap = 0};
    return c;
}

static size_t put_head(uint8_t *out, uint8_t opcode, bool first, bool last, bool packed, size_t len)
{
    struct codec_ws_event e = {.kind = CODEC_WS_FRAME,
                               .opcode = first ? opcode : CODEC_WS_CONTINUATION,
                               .fin = last,
                               .compressed = packed && first,
                               .length = len};
    return codec_ws_encode_head(&e, out, CODEC_WS_HEAD_MAX);
}

/* Wraps the whole list in one frame. The frame header goes into the first chunk's headroom if it fits, and
 * otherwise into a new chunk. Returns false on allocation failure. */
static bool wrap_in_one_frame(struct chunk **list)
{
    uint8_t head[CODEC_WS_HEAD_MAX];
    struct chunk *first = *list;
    size_t n = put_head(head, CODEC_WS_BINARY, true, true, false, chunk_list_bytes(first));
    if (first->body == NULL && (size_t)(first->ptr - first->data) >= n) {
        first->ptr -= n;
        first->len += (uint32_t)n;
        memcpy(first->data + (first->ptr - first->data), head, n);
        first->cap = 0;
        return true;
    }
    struct chunk *c = chunk_with_room(n);
    if (c == NULL)
        return false;
    memcpy(c->data, head, n);
    c->len = (uint32_t)n;
    c->next = first;
    *list = c;
    return true;
}

/* Splits the bytes into frames of at most `most` bytes. Compressed bytes become the fragments of one message;
 * otherwise each frame is a message. Returns NULL on allocation failure. */
static struct chunk *split_into_frames(const uint8_t *in, size_t len, size_t most, bool packed)
{
    size_t frames = (len + most - 1) / most;
    struct chunk *c = chunk_with_room(len + frames * CODEC_WS_HEAD_MAX);
    for (size_t at = 0; c != NULL && at < len;) {
        size_t n = len - at < most ? len - at : most;
        bool first = !packed || at == 0, last = !packed || at + n == len;
        c->len += (uint32_t)put_head(c->data + c->len, CODEC_WS_BINARY, first, last, packed, n);
        memcpy(c->data + c->len, in + at, n);
        c->len += (uint32_t)n;
        at += n;
    }
    return c;
}

/* Returns the bytes of all chunks in one allocation, which the caller frees, or NULL. */
static uint8_t *flatten(const struct chunk *list, size_t len)
{
    uint8_t *all = malloc(len), *to = all;
    for (; all != NULL && list != NULL; list = list->next) {
        memcpy(to, list->ptr, list->len);
        to += list->len;
    }
    return all;
}

/* Returns `plain` deflated, without the final 00 00 FF FF, or an empty slice if zlib fails. The result is
 * valid until the next call. `position` is the message's index in the output being flushed. Results are
 * cached by position, so that a message for many connections is compressed once. */
static slice deflated(struct websocket_loop *l, slice plain, size_t position)
{
    z_stream *z = &l->deflate;
    const size_t i = position < WEBSOCKET_SHARED ? position : WEBSOCKET_SHARED - 1;
    struct websocket_deflated *d = &l->deflated[i];
    assert(plain.len > 0 && plain.len <= sizeof d->plain);
    if (slice_eq(plain, slice_make(d->plain, l->plain_len[i])))
        return slice_make(d->packed, l->packed_len[i]);
    l->plain_len[i] = 0;
    memcpy(d->plain, plain.ptr, plain.len);
    deflateReset(z);
    z->next_in = d->plain;
    z->avail_in = (uInt)plain.len;
    z->next_out = d->packed;
    z->avail_out = sizeof d->packed;
    if (deflate(z, Z_SYNC_FLUSH) != Z_OK || z->avail_in > 0 || z->avail_out == 0)
        return SLICE_EMPTY;
    l->plain_len[i] = plain.len;
    l->packed_len[i] = sizeof d->packed - z->avail_out - 4;
    return slice_make(d->packed, l->packed_len[i]);
}

/* The subscribers of a message get the same payload after MSG lines that differ in the sid. Returns the
 * length of the first line if it is short and much follows it, and otherwise 0. */
static size_t own_prefix(slice plain)
{
    const uint8_t *end = memchr(plain.ptr, '\n', plain.len < PREFIX_MAX ? plain.len : PREFIX_MAX);
    size_t len = end == NULL ? 0 : (size_t)(end - plain.ptr) + 1;
    return plain.len - len >= SHARED_MIN ? len : 0;
}

/* Compresses one message, without the 00 00 FF FF at its end. The connection's own prefix goes first, as a
 * stored block (RFC 1951, 3.2.4). The caller frees the result. */
static uint8_t *compress_message(struct websocket_loop *l, slice plain, size_t position, size_t *packed)
{
    size_t own = own_prefix(plain), at = own == 0 ? 0 : STORED_HEAD + own;
    slice shared = deflated(l, slice_from(plain, own), position);
    uint8_t *out = shared.len == 0 ? NULL : malloc(at + shared.len);
    if (out == NULL)
        return NULL;
    if (own > 0) {
        const uint8_t head[STORED_HEAD] = {0, (uint8_t)own, 0, (uint8_t)~own, 0xff};
        memcpy(out, head, sizeof head);
        memcpy(out + sizeof head, plain.ptr, own);
    }
    memcpy(out + at, shared.ptr, shared.len);
    *packed = at + shared.len;
    return out;
}

static bool replace(struct chunk **list, struct chunk *by)
{
    if (by == NULL)
        return false;
    chunk_list_free(*list);
    *list = by;
    return true;
}

/* Returns one masked frame, or NULL on allocation failure. The payload is copied, because other connections
 * may share the bytes. */
static struct chunk *mask(const struct websocket *w, const struct chunk *from, size_t len, bool packed)
{
    struct codec_ws_event e = {.kind = CODEC_WS_FRAME,
                               .opcode = CODEC_WS_BINARY,
                               .fin = true,
                               .masked = true,
                               .compressed = packed,
                               .length = len};
    struct chunk *c = chunk_with_room(CODEC_WS_HEAD_MAX + len);
    uint64_t at = 0;
    if (c == NULL)
        return NULL;
    env_random(w->params.dials, e.mask, sizeof e.mask);
    size_t n = codec_ws_encode_head(&e, c->data, CODEC_WS_HEAD_MAX);
    for (; from != NULL; from = from->next) {
        codec_ws_mask(c->data + n + at, from->ptr, from->len, e.mask, at);
        at += from->len;
    }
    c->len = (uint32_t)(n + len);
    return c;
}

/* Returns the frames of one compressed message, or NULL on allocation failure. */
static struct chunk *frame_compressed_message(const struct websocket *w, slice plain, size_t position)
{
    size_t n = 0;
    uint8_t *packed = compress_message(w->shared, plain, position, &n);
    if (packed == NULL)
        return NULL;
    const struct chunk one = {.ptr = packed, .len = (uint32_t)n};
    size_t most = w->params.browser && !w->params.whole ? WEBSOCKET_FRAME_BROWSER : n;
    struct chunk *frames =
        websocket_masks(w) ? mask(w, &one, n, true) : split_into_frames(packed, n, most, true);
    free(packed);
    return frames;
}

/* Sends small messages, because the Go server refuses one that inflates to more than its max_payload. */
static bool wrap_compressed(const struct websocket *w, struct chunk **list, size_t len)
{
    size_t most =
        w->params.max_payload > WEBSOCKET_COMPRESS_MIN && w->params.max_payload < WEBSOCKET_COMPRESS_MAX
            ? w->params.max_payload
            : WEBSOCKET_COMPRESS_MAX;
    struct chunk *messages = NULL, **end = &messages;
    uint8_t *all = flatten(*list, len);
    slice rest = slice_make(all, len);
    while (all != NULL && rest.len > 0 &&
           (*end = frame_compressed_message(w, slice_first(rest, most), (len - rest.len) / most)) != NULL) {
        end = &(*end)->next;
        rest = slice_from(rest, rest.len < most ? rest.len : most);
    }
    free(all);
    if (rest.len == 0)
        return replace(list, messages);
    chunk_list_free(messages);
    return false;
}

static bool wrap_data(struct websocket *w, struct chunk **list)
{
    size_t len = chunk_list_bytes(*list);
    if (len == 0)
        return true;
    if (w->params.compress && len > WEBSOCKET_COMPRESS_MIN)
        return wrap_compressed(w, list, len);
    if (websocket_masks(w))
        return replace(list, mask(w, *list, len, false));
    if (!w->params.browser || len <= WEBSOCKET_FRAME_BROWSER)
        return wrap_in_one_frame(list);
    uint8_t *all = flatten(*list, len);
    bool ok = all != NULL && replace(list, split_into_frames(all, len, WEBSOCKET_FRAME_BROWSER, false));
    free(all);
    return ok;
}

/* Returns the size of the MQTT packet with which `in` begins, or in.len if its length is cut off. */
static size_t packet_size(slice in)
{
    size_t len = 0;
    for (size_t i = 1; i <= 4 && i < in.len; i++) {
        len |= (size_t)(in.ptr[i] & 0x7f) << (7 * (i - 1));
        if ((in.ptr[i] & 0x80) == 0)
            return 1 + i + len;
    }
    return in.len;
}

/* Eclipse Paho's C client takes one MQTT packet from a message, and leaves the rest until more bytes come. */
static bool wrap_packets(struct websocket *w, struct chunk **list)
{
    size_t len = chunk_list_bytes(*list);
    if (len == 0 || (w->packet_left == 0 && (*list)->len > 4 &&
                     packet_size(slice_make((*list)->ptr, (*list)->len)) == len))
        return wrap_data(w, list);
    struct chunk *messages = NULL, **end = &messages;
    uint8_t *all = flatten(*list, len);
    slice rest = slice_make(all, len);
    while (all != NULL && rest.len > 0) {
        size_t size = w->packet_left > 0 ? w->packet_left : packet_size(rest);
        slice part = slice_first(rest, size);
        if (w->params.compress && part.len > WEBSOCKET_COMPRESS_MIN) {
            part = slice_first(part, WEBSOCKET_COMPRESS_MAX);
            *end = frame_compressed_message(w, part, 0);
        } else {
            *end = split_into_frames(part.ptr, part.len,
                                     w->params.browser ? WEBSOCKET_FRAME_BROWSER : part.len, false);
        }
        if (*end == NULL)
            break;
        end = &(*end)->next;
        w->packet_left = size - part.len;
        rest = slice_from(rest, part.len);
    }
    free(all);
    if (rest.len == 0)
        return replace(list, messages);
    chunk_list_free(messages);
    return false;
}

/* Moves already framed bytes to the start or the end of the list. Returns false on allocation failure. */
static bool insert_framed_bytes(struct websocket_bytes *frames, struct chunk **list, bool before)
{
    if (frames->len == 0)
        return true;
    struct chunk *c = chunk_with_room(frames->len);
    if (c == NULL)
        return false;
    memcpy(c->data, frames->ptr, frames->len);
    c->len = (uint32_t)frames->len;
    websocket_bytes_clear(frames);
    while (!before && *list != NULL)
        list = &(*list)->next;
    c->next = *list;
    *list = c;
    return true;
}

bool websocket_wrap(struct net_layer *layer, struct net_conn *c, struct chunk **list)
{
    struct websocket *w = CONTAINER_OF(layer, struct websocket, layer);
    return (w->params.mqtt ? wrap_packets(w, list) : wrap_data(w, list)) &&
           insert_framed_bytes(&w->control, list, true) &&
           (!c->closing || insert_framed_bytes(&w->bye, list, false));
}
