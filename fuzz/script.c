#include "script.h"

#include "fuzz.h"
#include "websocket/handshake.h"

#include <midge/ws.h>
#include <stdio.h>
#include <string.h>
#include <zlib.h>

enum { FILLER = 4096, NESTING_MAX = 8, WORDS_MAX = 8 };

/* Returns the offset of `what` in `text`, or the length of `text`. */
static size_t find(slice text, const char *what)
{
    const uint8_t *at = text.len == 0 ? NULL : memmem(text.ptr, text.len, what, strlen(what));
    return at == NULL ? text.len : (size_t)(at - text.ptr);
}

/* Returns the text before the separator, and moves `text` past the separator. */
static slice take_until(slice *text, const char *separator)
{
    slice head = slice_first(*text, find(*text, separator));
    *text = slice_from(*text, head.len + strlen(separator));
    return head;
}

/* ---- what the server has sent ---- */

static void keep(char value[SCRIPT_VALUE_MAX], slice text)
{
    snprintf(value, SCRIPT_VALUE_MAX, "%.*s", (int)text.len, (const char *)slice_ptr(text));
}

/* In every protocol the reply subject follows the subject, and the server's own start with '$' or '_'. */
static void observe_message(struct script_values *values, slice line)
{
    slice verb = take_until(&line, " ");
    if (verb.len > 4 || find(verb, "MSG") == verb.len)
        return;
    take_until(&line, " ");
    if (verb.ptr[0] == 'R')
        take_until(&line, " ");
    for (int i = 0; i < WORDS_MAX && line.len > 0; i++) {
        slice word = take_until(&line, " ");
        if (word.len > 0 && (word.ptr[0] == '$' || word.ptr[0] == '_'))
            keep(values->reply, word);
    }
}

void script_observe(struct script_values *values, slice received)
{
    static const char deliver[] = "\"deliver_subject\":\"", key[] = "Sec-WebSocket-Key: ";
    while (received.len > 0) {
        slice line = take_until(&received, "\r\n");
        slice subject = slice_from(line, find(line, deliver) + sizeof deliver - 1);
        observe_message(values, line);
        if (subject.len > 0)
            keep(values->deliver, take_until(&subject, "\""));
        if (slice_starts(line, slice_str(key)))
            fuzz_check(websocket_accept_key(slice_from(line, sizeof key - 1), (uint8_t *)values->accept));
    }
}

/* ---- escapes ---- */

static int hex_digit(uint8_t c)
{
    return c >= '0' && c <= '9' ? c - '0' : c >= 'a' && c <= 'f' ? c - 'a' + 10 : -1;
}

/* Expands the escape that follows a '~'. Returns the bytes of `text` that it took. */
static size_t expand_escape(slice text, const struct script_values *values, struct byte_buf *out)
{
    uint8_t c = text.len > 0 ? text.ptr[0] : 0;
    const char *value = c == 'R'   ? values->reply
                        : c == 'D' ? values->deliver
                        : c == 'K' ? values->accept
                        : c == 'I' ? values->server_id
                        : c == 'J' ? values->jwt
                                   : NULL;
    if (value != NULL) {
        buf_slice(out, slice_str(value));
        return 1;
    }
    if (c == 'F') {
        uint8_t filler[FILLER];
        memset(filler, 'x', sizeof filler);
        buf_bytes(out, filler, sizeof filler);
        return 1;
    }
    bool is_byte = text.len >= 2 && hex_digit(c) >= 0 && hex_digit(text.ptr[1]) >= 0;
    buf_u8(out, is_byte ? (uint8_t)(hex_digit(c) * 16 + hex_digit(text.ptr[1])) : (uint8_t)'~');
    return is_byte ? 2 : 0;
}

static void put_counted(struct byte_buf *out, slice bytes, bool variable)
{
    if (variable) {
        buf_uv(out, bytes.len);
    } else {
        buf_u8(out, (uint8_t)(bytes.len >> 8));
        buf_u8(out, (uint8_t)bytes.len);
    }
    buf_slice(out, bytes);
}

/* Expands `text` up to the bracket that closes this level, and moves `text` past it. */
static void expand(slice *text, bool mqtt, unsigned depth, const struct script_values *values,
                   struct byte_buf *out)
{
    while (text->len > 0) {
        uint8_t c = text->ptr[0];
        *text = slice_from(*text, 1);
        if (c == '~') {
            *text = slice_from(*text, expand_escape(*text, values, out));
        } else if (c == '\n') {
            buf_bytes(out, "\r\n", mqtt ? 0 : 2);
        } else if (depth > 0 && (c == ')' || c == ']')) {
            return;
        } else if (mqtt && depth < NESTING_MAX && (c == '(' || c == '[')) {
            struct byte_buf inner = {0};
            expand(text, mqtt, depth + 1, values, &inner);
            put_counted(out, buf_view(&inner), c == '[');
            buf_free(&inner);
        } else {
            buf_u8(out, c);
        }
    }
}

void script_expand(slice text, bool mqtt, const struct script_values *values, struct byte_buf *out)
{
    expand(&text, mqtt, 0, values, out);
    fuzz_check(!out->failed);
}

/* ---- framing ---- */

void script_message(slice text, const struct script_values *values, struct byte_buf *out)
{
    struct byte_buf payload = {0};
    char sizes[64];
    script_expand(take_until(&text, "\n"), false, values, out);
    script_expand(text, false, values, &payload);
    slice bytes = buf_view(&payload);
    if (slice_starts(bytes, SLICE_LIT("NATS/")))
        snprintf(sizes, sizeof sizes, " %zu %zu\r\n", slice_first(bytes, find(bytes, "\r\n\r\n") + 4).len,
                 bytes.len);
    else
        snprintf(sizes, sizeof sizes, " %zu\r\n", bytes.len);
    buf_slice(out, slice_str(sizes));
    buf_slice(out, bytes);
    buf_bytes(out, "\r\n", 2);
    fuzz_check(!out->failed);
    buf_free(&payload);
}

/* RFC 7692 drops the four bytes that end a flushed deflate stream. */
static void compress_message(slice payload, struct byte_buf *out)
{
    uint8_t chunk[4096];
    z_stream z = {.next_in = (Bytef *)(uintptr_t)payload.ptr, .avail_in = (uInt)payload.len};
    fuzz_check(deflateInit2(&z, 1, Z_DEFLATED, -9, 1, Z_DEFAULT_STRATEGY) == Z_OK);
    do {
        z.next_out = chunk;
        z.avail_out = sizeof chunk;
        deflate(&z, Z_SYNC_FLUSH);
        buf_bytes(out, chunk, sizeof chunk - z.avail_out);
    } while (z.avail_out == 0);
    deflateEnd(&z);
    fuzz_check(!out->failed && out->len >= 4);
    out->len -= 4;
}

/* The mask is all zeros, so that the fuzzer's comparisons see the payload. */
void script_frame(slice payload, bool masked, bool compressed, struct byte_buf *out)
{
    struct byte_buf deflated = {0};
    uint8_t head[CODEC_WS_HEAD_MAX];
    if (compressed) {
        compress_message(payload, &deflated);
        payload = buf_view(&deflated);
    }
    const struct codec_ws_event frame = {.kind = CODEC_WS_FRAME,
                                         .opcode = CODEC_WS_BINARY,
                                         .fin = true,
                                         .compressed = compressed,
                                         .masked = masked,
                                         .length = payload.len};
    buf_bytes(out, head, codec_ws_encode_head(&frame, head, sizeof head));
    buf_slice(out, payload);
    fuzz_check(!out->failed);
    buf_free(&deflated);
}
