/* Encoders of both directions of the client protocol. An event is first run through a sink that only counts.
 */
#include "codec/line_private.h"
#include "codec/payload_rules.h"
#include "codec/sink.h"

/* --------------------------------------------------------------------------- what can be written */

static bool has_any(slice s, const char *bytes)
{
    for (size_t i = 0; i < s.len; i++) {
        /* all that is ever asked for is a blank or a line end */
        if (s.ptr[i] <= ' ' && s.ptr[i] != 0 && memchr(bytes, s.ptr[i], strlen(bytes) + 1) != NULL)
            return true;
    }
    return false;
}

/* An argument between blanks. */
static bool is_name(slice s)
{
    return s.len > 0 && !has_any(s, " \t\r\n");
}

/* An argument of a line in which CR is an ordinary byte. The line's very first byte may even be LF, as the
 * parser takes it. */
static bool is_pub_name(slice s, bool first)
{
    if (s.len == 0 || has_any(s, " \t"))
        return false;
    return !has_any(first ? slice_from(s, 1) : s, "\n");
}

/* Text up to the end of the line, whose first byte is whatever is no blank. */
static bool is_text(slice s)
{
    return s.len > 0 && s.ptr[0] != ' ' && s.ptr[0] != '\t' && !has_any(slice_from(s, 1), "\n");
}

/* Writes the digits that the parser found if they still say the value, so that leading zeros survive. */
static void put_size(struct sink *s, slice digits, size_t value)
{
    uint32_t written;
    if (codec_line_number(digits, &written) && written == value)
        sink_put(s, digits);
    else
        sink_number(s, value);
}

static enum codec_refusal check_text(slice text)
{
    return is_text(text) ? CODEC_ACCEPTED : CODEC_REFUSED_TEXT;
}

static enum codec_refusal check_subjects(slice subject, slice reply)
{
    if (!is_pub_name(subject, true))
        return CODEC_REFUSED_SUBJECT;
    return reply.len == 0 || is_pub_name(reply, false) ? CODEC_ACCEPTED : CODEC_REFUSED_REPLY;
}

/* ------------------------------------------------------------------------------ client to server */

/* A value counts even if the caller has forgotten its flag. */
static bool has_max(const struct codec_client_unsub *unsub)
{
    return unsub->has_max || unsub->max > 0;
}

static bool is_number(slice text)
{
    uint32_t value;
    return codec_line_number(text, &value);
}

static enum codec_refusal check_pub(const struct codec_client_pub *pub, bool headers)
{
    enum codec_refusal why = check_subjects(pub->subject, pub->reply);
    if (why != CODEC_ACCEPTED)
        return why;
    if (!headers && pub->hdr_size > 0) /* its headers would arrive as part of the body */
        return CODEC_REFUSED_HEADER_SIZE;
    return payload_check(pub->payload_complete, pub->payload, pub->size, pub->hdr_size);
}

static enum codec_refusal check_sub(const struct codec_client_sub *sub)
{
    if (!is_name(sub->subject))
        return CODEC_REFUSED_SUBJECT;
    if (sub->queue.len > 0 && !is_name(sub->queue))
        return CODEC_REFUSED_QUEUE;
    return is_name(sub->sid) ? CODEC_ACCEPTED : CODEC_REFUSED_SID;
}

/* Without a maximum, a max_text that is no number is written as the parser found it. One that is a number is
 * left over in a parsed event whose maximum was cleared. In a built event, omitting it would lose it. */
static enum codec_refusal check_unsub(const struct codec_client_unsub *unsub)
{
    if (!is_name(unsub->sid))
        return CODEC_REFUSED_SID;
    if (has_max(unsub) || unsub->max_text.len == 0)
        return unsub->max <= CODEC_MAX_SIZE ? CODEC_ACCEPTED : CODEC_REFUSED_NUMBER;
    bool ok = is_number(unsub->max_text) ? unsub->line.len > 0 : is_name(unsub->max_text);
    return ok ? CODEC_ACCEPTED : CODEC_REFUSED_TEXT;
}

enum codec_refusal codec_client_check(const struct codec_client_event *ev)
{
    switch (ev->kind) {
    case CODEC_CLIENT_CONNECT:
    case CODEC_CLIENT_INFO:
    case CODEC_CLIENT_ERR:
        return check_text(ev->text);
    case CODEC_CLIENT_PUB:
    case CODEC_CLIENT_HPUB:
        return check_pub(&ev->pub, ev->kind == CODEC_CLIENT_HPUB);
    case CODEC_CLIENT_HMSG: /* its size is always 0 */
        return ev->pub.payload.len > 0 ? CODEC_REFUSED_PAYLOAD_SIZE : check_text(ev->pub.line);
    case CODEC_CLIENT_SUB:
        return check_sub(&ev->sub);
    case CODEC_CLIENT_UNSUB:
        return check_unsub(&ev->unsub);
    case CODEC_CLIENT_PAYLOAD:
    case CODEC_CLIENT_PING:
    case CODEC_CLIENT_PONG:
    case CODEC_CLIENT_OK:
        return CODEC_ACCEPTED;
    }
    return CODEC_REFUSED_KIND;
}

static void put_pub(struct sink *s, const struct codec_client_event *ev)
{
    const struct codec_client_pub *pub = &ev->pub;
    sink_put(s, ev->kind == CODEC_CLIENT_HPUB ? SLICE_LIT("HPUB ") : SLICE_LIT("PUB "));
    sink_put(s, pub->subject);
    sink_byte(s, ' ');
    if (pub->reply.len > 0) {
        sink_put(s, pub->reply);
        sink_byte(s, ' ');
    }
    if (ev->kind == CODEC_CLIENT_HPUB) {
        put_size(s, pub->hdr_text, pub->hdr_size);
        sink_byte(s, ' ');
    }
    put_size(s, pub->size_text, payload_size(pub->payload, pub->size));
    sink_lit(s, "\r\n");
}

static void put_payload(struct sink *s, slice payload)
{
    sink_put(s, payload);
    sink_lit(s, "\r\n");
}

static void put_text(struct sink *s, slice verb, slice text)
{
    sink_put(s, verb);
    sink_put(s, text);
    sink_lit(s, "\r\n");
}

static void put_sub(struct sink *s, const struct codec_client_sub *sub)
{
    sink_lit(s, "SUB ");
    sink_put(s, sub->subject);
    sink_byte(s, ' ');
    if (sub->queue.len > 0) {
        sink_put(s, sub->queue);
        sink_byte(s, ' ');
    }
    put_text(s, SLICE_EMPTY, sub->sid);
}

static void put_unsub(struct sink *s, const struct codec_client_unsub *unsub)
{
    sink_lit(s, "UNSUB ");
    sink_put(s, unsub->sid);
    if (has_max(unsub)) {
        sink_byte(s, ' ');
        put_size(s, unsub->max_text, unsub->max);
    } else if (unsub->max_text.len > 0 && !is_number(unsub->max_text)) {
        sink_byte(s, ' ');
        sink_put(s, unsub->max_text);
    }
    sink_lit(s, "\r\n");
}

static void put_client(struct sink *s, const struct codec_client_event *ev)
{
    switch (ev->kind) {
    case CODEC_CLIENT_CONNECT:
        put_text(s, SLICE_LIT("CONNECT "), ev->text);
        break;
    case CODEC_CLIENT_INFO:
        put_text(s, SLICE_LIT("INFO "), ev->text);
        break;
    case CODEC_CLIENT_ERR:
        put_text(s, SLICE_LIT("-ERR "), ev->text);
        break;
    case CODEC_CLIENT_PUB:
    case CODEC_CLIENT_HPUB:
        put_pub(s, ev);
        if (payload_is_written(ev->pub.payload_complete, ev->pub.payload))
            put_payload(s, ev->pub.payload);
        break;
    case CODEC_CLIENT_HMSG:
        put_text(s, SLICE_LIT("HMSG "), ev->pub.line);
        if (ev->pub.payload_complete)
            put_payload(s, ev->pub.payload);
        break;
    case CODEC_CLIENT_PAYLOAD:
        put_payload(s, ev->payload);
        break;
    case CODEC_CLIENT_SUB:
        put_sub(s, &ev->sub);
        break;
    case CODEC_CLIENT_UNSUB:
        put_unsub(s, &ev->unsub);
        break;
    case CODEC_CLIENT_PING:
        sink_lit(s, "PING\r\n");
        break;
    case CODEC_CLIENT_PONG:
        sink_lit(s, "PONG\r\n");
        break;
    case CODEC_CLIENT_OK:
        sink_lit(s, "+OK\r\n");
        break;
    }
}

size_t codec_client_encode(const struct codec_client_event *event, uint8_t *out, size_t cap)
{
    if (codec_client_check(event) != CODEC_ACCEPTED)
        return 0;
    struct sink s = {NULL, 0};
    put_client(&s, event);
    if (s.len > cap)
        return s.len;
    s = (struct sink){out, 0};
    put_client(&s, event);
    return s.len;
}

/* ------------------------------------------------------------------------------ server to client */

/* The parser's oddest text begins with LF; quotes cannot be put around that. */
static bool is_bare_error(slice text)
{
    return text.len > 0 && text.ptr[0] == '\n';
}

static bool is_error(slice text)
{
    bool bare = is_bare_error(text);
    if (bare && has_any(slice_from(text, text.len - 1), " \t"))
        return false;
    return !has_any(bare ? slice_from(text, 1) : text, "\n");
}

static enum codec_refusal check_msg(const struct codec_server_msg *m, bool headers)
{
    enum codec_refusal why = check_subjects(m->subject, m->reply);
    if (why != CODEC_ACCEPTED)
        return why;
    if (!is_pub_name(m->sid, false))
        return CODEC_REFUSED_SID;
    if (!headers && m->hdr_size > 0)
        return CODEC_REFUSED_HEADER_SIZE;
    return payload_check(m->payload_complete, m->payload, m->size, m->hdr_size);
}

enum codec_refusal codec_server_check(const struct codec_server_event *ev)
{
    switch (ev->kind) {
    case CODEC_SERVER_INFO:
        return check_text(ev->text);
    case CODEC_SERVER_ERR:
        return is_error(ev->text) ? CODEC_ACCEPTED : CODEC_REFUSED_TEXT;
    case CODEC_SERVER_MSG:
    case CODEC_SERVER_HMSG:
        return check_msg(&ev->msg, ev->kind == CODEC_SERVER_HMSG);
    case CODEC_SERVER_PAYLOAD:
    case CODEC_SERVER_PING:
    case CODEC_SERVER_PONG:
    case CODEC_SERVER_OK:
        return CODEC_ACCEPTED;
    }
    return CODEC_REFUSED_KIND;
}

/* Writes a MSG or HMSG up to its sizes. */
static void put_msg_names(struct sink *s, const struct codec_server_msg *m, bool headers)
{
    sink_put(s, headers ? SLICE_LIT("HMSG ") : SLICE_LIT("MSG "));
    sink_put(s, m->subject);
    sink_byte(s, ' ');
    sink_put(s, m->sid);
    sink_byte(s, ' ');
    if (m->reply.len > 0) {
        sink_put(s, m->reply);
        sink_byte(s, ' ');
    }
}

static void put_msg_line(struct sink *s, const struct codec_server_msg *m, bool headers)
{
    put_msg_names(s, m, headers);
    if (headers) {
        put_size(s, m->hdr_text, m->hdr_size);
        sink_byte(s, ' ');
    }
    put_size(s, m->size_text, payload_size(m->payload, m->size));
    sink_lit(s, "\r\n");
}

static void put_error(struct sink *s, slice text)
{
    slice quote = is_bare_error(text) ? SLICE_EMPTY : SLICE_LIT("'");
    sink_lit(s, "-ERR ");
    sink_put(s, quote);
    sink_put(s, text);
    sink_put(s, quote);
    sink_lit(s, "\r\n");
}

static void put_server(struct sink *s, const struct codec_server_event *ev)
{
    switch (ev->kind) {
    case CODEC_SERVER_INFO:
        put_text(s, SLICE_LIT("INFO "), ev->text);
        break;
    case CODEC_SERVER_ERR:
        put_error(s, ev->text);
        break;
    case CODEC_SERVER_MSG:
    case CODEC_SERVER_HMSG:
        put_msg_line(s, &ev->msg, ev->kind == CODEC_SERVER_HMSG);
        if (payload_is_written(ev->msg.payload_complete, ev->msg.payload))
            put_payload(s, ev->msg.payload);
        break;
    case CODEC_SERVER_PAYLOAD:
        put_payload(s, ev->payload);
        break;
    case CODEC_SERVER_PING:
        sink_lit(s, "PING\r\n");
        break;
    case CODEC_SERVER_PONG:
        sink_lit(s, "PONG\r\n");
        break;
    case CODEC_SERVER_OK:
        sink_lit(s, "+OK\r\n");
        break;
    }
}

size_t codec_server_encode(const struct codec_server_event *event, uint8_t *out, size_t cap)
{
    if (codec_server_check(event) != CODEC_ACCEPTED)
        return 0;
    struct sink s = {NULL, 0};
    put_server(&s, event);
    if (s.len > cap)
        return s.len;
    s = (struct sink){out, 0};
    put_server(&s, event);
    return s.len;
}

static void put_trusted_size(struct sink *s, slice digits, uint32_t value)
{
    if (digits.len > 0)
        sink_put(s, digits);
    else
        sink_number(s, value);
}

static void put_trusted_line(struct sink *s, const struct codec_server_msg *m)
{
    bool headers = m->hdr_text.len > 0 || m->hdr_size > 0;
    put_msg_names(s, m, headers);
    if (headers) {
        put_trusted_size(s, m->hdr_text, m->hdr_size);
        sink_byte(s, ' ');
    }
    put_trusted_size(s, m->size_text, m->size);
    sink_lit(s, "\r\n");
}

size_t codec_server_msg_line(const struct codec_server_msg *msg, uint8_t *out, size_t cap)
{
    struct sink s = {NULL, 0};
    put_trusted_line(&s, msg);
    if (s.len > cap)
        return s.len;
    s = (struct sink){out, 0};
    put_trusted_line(&s, msg);
    return s.len;
}
