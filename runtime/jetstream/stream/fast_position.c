/* Parses a message's position in its fast batch from the reply subject (docs/spec/jetstream-semantics.md
 * 9.1). */
#include "jetstream/stream/stream_private.h"

#include <midge/headers.h>
#include <stdckdint.h>

#define FLOW_DEFAULT 10 /* Messages between two acks if the publisher gives no valid number. */

/* Moves the last token of `*rest` to `*token`. Returns false if no other token precedes it. */
static bool take_last(slice *rest, slice *token)
{
    for (size_t i = rest->len; i-- > 0;) {
        if (rest->ptr[i] != '.')
            continue;
        *token = slice_from(*rest, i + 1);
        *rest = slice_first(*rest, i);
        return true;
    }
    return false;
}

static bool read_number(slice text, uint64_t *out)
{
    *out = 0;
    for (size_t i = 0; i < text.len; i++) {
        if (text.ptr[i] < '0' || text.ptr[i] > '9' || ckd_mul(out, *out, 10) ||
            ckd_add(out, *out, (uint64_t)(text.ptr[i] - '0')))
            return false;
    }
    return text.len > 0;
}

/* Parses a reply subject of the form PREFIX.id.flow.gap.seq.op.$FI. Returns false if it is malformed. */
static bool parse_position(slice reply, struct fast_position *p)
{
    slice op, seq, gap, flow;
    uint64_t n;
    reply.len -= sizeof(".$FI") - 1;
    if (!take_last(&reply, &op) || !take_last(&reply, &seq) || !take_last(&reply, &gap) ||
        !take_last(&reply, &flow) || !take_last(&reply, &p->id))
        return false;
    if (!read_number(op, &n) || n > FAST_PING || !read_number(seq, &p->seq) || p->seq == 0 ||
        p->seq == UINT64_MAX)
        return false;
    p->op = (enum fast_operation)n;
    p->gap_ok = slice_eq_str(gap, "ok");
    p->flow = read_number(flow, &n) && n > 0 ? (uint16_t)(n > UINT16_MAX ? UINT16_MAX : n) : FLOW_DEFAULT;
    if ((p->op == FAST_START && p->seq != 1) || ((p->op == FAST_APPEND || p->op == FAST_END) && p->seq == 1))
        return false;
    return p->gap_ok || slice_eq_str(gap, "fail");
}

struct request_info {
    slice reply;
};
static const struct codec_json_field info_rows[] = {
    CODEC_JSON_FIELD(struct request_info, reply, "reply", CODEC_JSON_T_STRING, 0),
    /* Some servers use this key. */
    CODEC_JSON_FIELD(struct request_info, reply, "rply", CODEC_JSON_T_STRING, 0),
};
static const struct codec_json_table info_table =
    CODEC_JSON_TABLE("server.ClientInfo", struct request_info, info_rows);

static bool is_fast(slice reply)
{
    return reply.len > 4 && slice_eq_str(slice_from(reply, reply.len - 4), ".$FI");
}

/* Returns the publisher's original reply subject from Nats-Request-Info, or the message's own if that header
 * is absent or malformed. */
static slice original_reply_subject(const struct stream_message *m, char text[FAST_REPLY_MAX])
{
    struct request_info info = {0};
    struct codec_json_error error;
    struct codec_arena room = codec_arena_on(text, FAST_REPLY_MAX);
    const struct codec_json_options o = {.arena = &room};
    slice said;
    if (!codec_headers_get_unchecked(m->hdr, header_name(HEADER_REQUEST_INFO), &said) ||
        !codec_json_read(&info_table, &info, said, &o, &error))
        return m->reply;
    return info.reply;
}

bool fast_position_read(const struct stream_message *m, char text[FAST_REPLY_MAX], struct fast_position *p)
{
    bool imported = slice_starts(m->reply, SLICE_LIT("_R_.")) && !is_fast(m->reply);
    slice reply = imported ? original_reply_subject(m, text) : m->reply;
    if (!is_fast(reply))
        return false;
    *p = (struct fast_position){0};
    p->good = parse_position(reply, p);
    return true;
}
