#include "http/request.h"

#include "base/url.h"
#include "codec/bytes.h"

#include <midge/base64.h>
#include <midge/duration.h>
#include <midge/subject.h>

struct reading {
    struct http_request r;
    const struct http_rules *rules;
    struct codec_out *message;
    slice host, origin;
    bool has_host, has_authorization;
};

/* Records a refusal with this status, unless the request has one already. */
static void refuse(struct reading *at, int status, const char *cause)
{
    if (at->r.refusal != 0)
        return;
    at->r.refusal = status;
    at->r.cause = cause;
}

static bool is(slice text, const char *word)
{
    return bytes_equal_folded(text, slice_str(word));
}

/* Returns the text before the first separator, and leaves the text after it in *rest. */
static slice split_at_separator(slice *rest, char separator)
{
    const uint8_t *end = rest->len == 0 ? NULL : memchr(rest->ptr, separator, rest->len);
    const slice first = end == NULL ? *rest : slice_first(*rest, (size_t)(end - rest->ptr));
    *rest = end == NULL ? SLICE_EMPTY : slice_from(*rest, first.len + 1);
    return first;
}

/* ---- the target ---- */

static void read_subject(struct reading *at, slice escaped)
{
    const size_t start = at->message->len;
    uint8_t *text = escaped.len == 0 ? NULL : codec_out_room(at->message, escaped.len);
    size_t len = 0;
    if (text == NULL) {
        refuse(at, 400, "the path names no subject: post to /SUBJECT");
        return;
    }
    const bool is_decoded = url_unescape(escaped, false, text, &len);
    const slice subject = slice_make(text, is_decoded ? len : 0);
    at->message->len = start + subject.len;
    at->r.subject_len = subject.len;
    if (!is_decoded)
        refuse(at, 400, "the path has an invalid % escape");
    else if (subject.len > at->rules->max_subject)
        refuse(at, 414, "the subject is longer than max_control_line allows");
    else if (!codec_subject_is_literal(subject) || !codec_subject_is_valid(subject) ||
             !http_has_no_control_chars(subject))
        refuse(at, 400, "the subject has a wildcard, an empty token, white space or a control character");
}

/* Other parameters are ignored, because senders of webhooks add their own. */
static void read_url_query(struct reading *at, slice query)
{
    while (query.len > 0) {
        slice value = split_at_separator(&query, '&'), unit;
        const slice name = split_at_separator(&value, '=');
        if (slice_eq_str(name, "timeout")) {
            if (codec_duration_read(value, &at->r.timeout, &unit) != CODEC_DURATION_OK ||
                at->r.timeout <= 0 || at->r.timeout > HTTP_TIMEOUT_MAX_NS)
                refuse(at, 400, "timeout must be a duration such as 500ms or 10s, and at most 60s");
        } else if (slice_eq_str(name, "response") && slice_eq_str(value, "empty")) {
            at->r.wants_no_body = true;
        } else if (!slice_eq_str(name, "mode")) {
            continue;
        } else if (slice_eq_str(value, "publish")) {
            at->r.mode = HTTP_PUBLISH;
        } else if (slice_eq_str(value, "request")) {
            at->r.mode = HTTP_REQUEST;
        } else if (slice_eq_str(value, "stream")) {
            at->r.mode = HTTP_STORE;
        } else {
            refuse(at, 400, "mode must be stream, publish or request");
        }
    }
}

static void read_request_line(struct reading *at, const struct codec_http_start *start)
{
    const bool is_path = slice_starts(start->target, SLICE_LIT("/"));
    const struct url url = url_read(start->target, is_path ? URL_TARGET : URL_REFERENCE);
    at->r.is_post = slice_eq_str(start->method, "POST");
    at->r.is_version_10 = start->minor == 0;
    read_subject(at, slice_starts(url.path, SLICE_LIT("/")) ? slice_from(url.path, 1) : SLICE_EMPTY);
    read_url_query(at, url.query);
}

/* ---- headers ---- */

static void refuse_if_repeated(struct reading *at, bool *has, const char *cause)
{
    if (*has)
        refuse(at, 400, cause);
    *has = true;
}

static void read_header(struct reading *at, const struct codec_http_header *h)
{
    int status;
    if (h->id == CODEC_HTTP_HOST) {
        refuse_if_repeated(at, &at->has_host, "the request has more than one Host");
        at->host = h->value;
    }
    if (h->id == CODEC_HTTP_ORIGIN && at->origin.len == 0)
        at->origin = h->value;
    if (is(h->name, "Expect"))
        at->r.expects_continue = is(h->value, "100-continue") && !at->r.is_version_10;
    if (h->id == CODEC_HTTP_AUTHORIZATION) {
        refuse_if_repeated(at, &at->has_authorization, "the request has more than one Authorization");
        at->r.authorization = h->value;
    }
    const char *cause =
        http_headers_read(&at->r.headers, at->rules->listener, h->name, h->value, at->message, &status);
    if (cause != NULL)
        refuse(at, status, cause);
}

static void read_end(struct reading *at, const struct codec_http_end *end)
{
    const char *cause =
        websocket_check_post_origin(at->host, at->origin, at->rules->has_tls, at->rules->listener);
    if (!at->has_host && !at->r.is_version_10)
        refuse(at, 400, "the request has no Host");
    if (cause != NULL)
        refuse(at, 403, cause);
    at->r.keeps_alive = end->keep_alive;
    at->r.length = end->has_length ? end->length : 0;
}

struct http_request http_request_read(struct codec_http *parser, slice head, const struct http_rules *rules,
                                      struct codec_out *message)
{
    struct reading at = {
        .r = {.is_post = true, .timeout = HTTP_TIMEOUT_NS}, .rules = rules, .message = message};
    struct codec_http_event e;
    enum codec_rc rc;
    codec_http_init(parser, CODEC_HTTP_REQUESTS);
    while ((rc = codec_http_next(parser, &head, &e)) == CODEC_EVENT && e.kind != CODEC_HTTP_END) {
        if (e.kind == CODEC_HTTP_REQUEST)
            read_request_line(&at, &e.start);
        else
            read_header(&at, &e.header);
    }
    if (rc == CODEC_EVENT)
        read_end(&at, &e.end);
    else
        refuse(&at, 400, rc == CODEC_ERROR ? codec_http_error_text(e.error.kind) : "malformed HTTP request");
    return at.r;
}

/* ---- credentials ---- */

bool http_credentials_read(slice authorization, uint8_t *room, struct codec_connect *out)
{
    slice secret = authorization;
    const slice scheme = split_at_separator(&secret, ' ');
    size_t len = 0, wrong_at;
    while (secret.len > 0 && secret.ptr[0] == ' ')
        secret = slice_from(secret, 1);
    if (authorization.len == 0)
        return true;
    if (is(scheme, "Basic") && codec_base64_decode(secret, CODEC_BASE64_STD, room, &len, &wrong_at)) {
        secret = slice_make(room, len);
        out->user = split_at_separator(&secret, ':');
        /* The URL https://TOKEN@host puts the token in the user field. As in NATS, it counts as a token. */
        if (secret.len == 0) {
            secret = out->user;
            out->user = SLICE_EMPTY;
        }
    } else if (!is(scheme, "Bearer")) {
        return false;
    }
    /* The server's authentication mode decides whether the secret is a password, a token or a JWT. */
    out->pass = out->auth_token = out->jwt = secret;
    return secret.len > 0;
}
