#include "jetstream/consumer/dead_copy.h"

#include "jetstream/config/fields.h"
#include "jetstream/config/js_time.h"
#include "store/format/hash.h"

#include <inttypes.h>
#include <midge/headers.h>
#include <stdio.h>
#include <strings.h>

#define OURS     "Midge-Dead-Letter-"
#define ORIGINAL "Midge-Original-"
#define CRLF     SLICE_LIT("\r\n")

unsigned dead_copy_hops(slice hdr)
{
    slice text;
    unsigned hops = 0;
    if (!codec_headers_get(hdr, SLICE_LIT(OURS "Hops"), &text) || text.len > 2)
        return 0;
    for (size_t i = 0; i < text.len; i++) {
        if (text.ptr[i] < '0' || text.ptr[i] > '9')
            return 0;
        hops = hops * 10 + (unsigned)(text.ptr[i] - '0');
    }
    return hops;
}

/* ---- the copy ---- */

static char printable(uint8_t byte)
{
    return (char)(byte < ' ' || byte == 0x7f ? ' ' : byte);
}

static void put_text(struct codec_out *out, const char *name, slice text)
{
    codec_out_put(out, slice_str(name));
    codec_out_put(out, SLICE_LIT(": "));
    for (size_t i = 0; i < text.len; i++)
        codec_out_byte(out, printable(text.ptr[i]));
    codec_out_put(out, CRLF);
}

static void put_number(struct codec_out *out, const char *name, uint64_t value)
{
    char text[24];
    put_text(out, name, slice_make(text, (size_t)snprintf(text, sizeof text, "%" PRIu64, value)));
}

static void put_time(struct codec_out *out, const char *name, int64_t ts)
{
    uint8_t text[64];
    struct codec_out quoted = codec_out_on(text, sizeof text);
    struct codec_json_writer w = codec_json_writer_on(&quoted);
    js_time_write(&w, js_time_at(ts));
    put_text(out, name, slice_make(text + 1, quoted.len - 2));
}

/* The names and times tell this message from one with the same sequence in another account, in a stream that
 * was created again, or of a consumer that was. */
static void put_id(struct codec_out *out, const struct dead_origin *o, const struct store_msg *m)
{
    char id[1024], account[8];
    hash_name8(o->account, account);
    int n = snprintf(id, sizeof id, "%.8s.%.*s.%.*s.%" PRIu64 ".%" PRIx64 ".%" PRIx64, account,
                     (int)slice_first(o->stream, 256).len, (const char *)slice_ptr(o->stream),
                     (int)slice_first(o->consumer, 300).len, (const char *)slice_ptr(o->consumer), m->seq,
                     (uint64_t)m->ts, (uint64_t)o->created);
    put_text(out, "Nats-Msg-Id", slice_make(id, (size_t)n));
}

static bool begins(slice line, const char *prefix)
{
    size_t len = strlen(prefix);
    return line.len >= len && strncasecmp((const char *)line.ptr, prefix, len) == 0;
}

/* Takes the next line off `rest`. Client libraries end a line at a bare LF, too. */
static slice next_line(slice *rest)
{
    const uint8_t *lf = rest->len == 0 ? NULL : memchr(rest->ptr, '\n', rest->len);
    slice line = lf == NULL ? *rest : slice_first(*rest, (size_t)(lf - rest->ptr));
    *rest = slice_from(*rest, line.len + 1);
    if (line.len > 0 && line.ptr[line.len - 1] == '\r')
        line.len--;
    return line;
}

static void put_original(struct codec_out *out, slice block)
{
    (void)next_line(&block); /* the version, and a status that would make the copy look like the server's */
    while (block.len > 0) {
        slice line = next_line(&block);
        if (line.len == 0 || begins(line, OURS))
            continue;
        if (begins(line, "Nats-") || begins(line, "KV-Operation"))
            codec_out_put(out, SLICE_LIT(ORIGINAL));
        codec_out_put(out, line);
        codec_out_put(out, CRLF);
    }
}

void dead_copy_headers(struct codec_out *out, const struct dead_origin *o, const struct store_msg *m)
{
    codec_headers_begin(out, 0, SLICE_EMPTY);
    put_original(out, m->hdr);
    put_id(out, o, m);
    put_text(out, OURS "Stream", o->stream);
    put_text(out, OURS "Consumer", o->consumer);
    put_text(out, OURS "Subject", m->subject);
    put_number(out, OURS "Sequence", m->seq);
    put_time(out, OURS "Time-Stamp", m->ts);
    put_number(out, OURS "Deliveries", o->deliveries);
    put_text(out, OURS "Reason", o->terminated ? SLICE_LIT("terminated") : SLICE_LIT("max_deliver"));
    if (o->detail.len > 0)
        put_text(out, OURS "Detail", slice_first(o->detail, DEAD_DETAIL_MAX));
    put_number(out, OURS "Hops", dead_copy_hops(m->hdr) + 1);
    codec_headers_end(out);
}

/* ---- the reply ---- */

struct refusal {
    slice description;
};
struct pub_ack {
    struct refusal error;
    slice stream;
    uint64_t seq;
    bool has_error;
};

static const struct codec_json_field refusal_rows[] = {
    FIELD(struct refusal, description, CODEC_JSON_T_STRING, KEEP)};
static const struct codec_json_table refusal_table =
    CODEC_JSON_TABLE("server.ApiError", struct refusal, refusal_rows);
static const struct codec_json_field ack_rows[] = {
    CODEC_JSON_FIELD_OBJECT(struct pub_ack, error, has_error, "error", 0, &refusal_table),
    FIELD(struct pub_ack, stream, CODEC_JSON_T_STRING, KEEP),
    FIELD(struct pub_ack, seq, CODEC_JSON_T_UINT, KEEP),
};
static const struct codec_json_table ack_table =
    CODEC_JSON_TABLE("server.JSPubAckResponse", struct pub_ack, ack_rows);

static enum dead_reply refused(char error[DEAD_ERROR_MAX], slice stream, slice why)
{
    (void)snprintf(error, DEAD_ERROR_MAX, "%s%.*s refused the copy: %.*s",
                   stream.len > 0 ? "stream " : "the server", (int)slice_first(stream, 64).len,
                   (const char *)slice_ptr(stream), (int)slice_first(why, 160).len,
                   (const char *)slice_ptr(why));
    for (char *at = error; *at != '\0'; at++)
        *at = printable((uint8_t)*at);
    return DEAD_REFUSED;
}

enum dead_reply dead_copy_read_reply(slice hdr, slice data, char error[DEAD_ERROR_MAX])
{
    uint8_t room[4096];
    struct codec_arena arena = codec_arena_on(room, sizeof room);
    const struct codec_json_options options = {.arena = &arena, .borrow = true};
    struct codec_json_error wrong;
    struct pub_ack ack = {.seq = 0};
    const slice status = SLICE_LIT("NATS/1.0 ");
    bool read = data.len <= sizeof room && codec_json_read(&ack_table, &ack, data, &options, &wrong);
    if (read && ack.has_error)
        return refused(error, ack.stream, ack.error.description);
    if (slice_starts(hdr, status))
        return refused(error, SLICE_EMPTY, slice_from(next_line(&hdr), status.len));
    return read && ack.stream.len > 0 && ack.seq > 0 ? DEAD_STORED : DEAD_NOT_A_PUBACK;
}
