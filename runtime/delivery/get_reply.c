#include "delivery/get_reply.h"

#include <midge/headers.h>
#include <midge/json.h>
#include <stdlib.h>

#define API_REPLY "{\"type\":\"io.nats.jetstream.api.v1.stream_msg_get_response\","
#define STORED    API_REPLY "\"message\":{\"subject\":"
#define SUBJECT   "\r\nNats-Subject:"
#define WHY       "Permissions Violation: subscribe has a deny entry for the subject of the message"

static bool is_stored_subject_denied(const struct permissions *p, slice stored, slice queue,
                                     struct codec_out *shown)
{
    if (stored.len > 0 && !permissions_is_stored_subject_denied(p, stored, queue))
        return false;
    codec_out_put(shown, slice_first(stored, shown->cap));
    return true;
}

static bool is_subject_in_json_denied(const struct permissions *p, slice text, slice queue,
                                      struct codec_out *shown)
{
    struct codec_json json;
    struct codec_json_token token;
    codec_json_init(&json, text);
    if (codec_json_next(&json, &token) != CODEC_JSON_STRING)
        return true;
    uint8_t *stored = malloc(3 * token.text.len);
    const bool denied =
        stored == NULL ||
        is_stored_subject_denied(p, slice_make(stored, codec_json_decode(&token, stored)), queue, shown);
    free(stored);
    return denied;
}

static bool has_header(slice hdr, const char *name)
{
    slice value;
    return codec_headers_get_unchecked(hdr, slice_str(name), &value);
}

/* A direct get appends its headers to the stored ones, which may have the same names. Returns the rest of the
 * block from the line end before the last Nats-Subject header, or an empty slice. */
static slice headers_added_by_server(slice hdr)
{
    slice last = SLICE_EMPTY;
    for (const uint8_t *at;
         hdr.len > 0 && (at = memmem(hdr.ptr, hdr.len, SUBJECT, sizeof SUBJECT - 1)) != NULL;) {
        last = slice_from(hdr, (size_t)(at - hdr.ptr) - (at > hdr.ptr));
        hdr = slice_from(hdr, (size_t)(at - hdr.ptr) + 2);
    }
    return last;
}

enum get_reply get_reply_check_against_deny_list(const struct permissions *p, const struct message *m,
                                                 slice queue, struct codec_out *subject)
{
    slice stored;
    if (m->shown.len > 0) /* This is a consumer's delivery, not the reply to a get. */
        return GET_REPLY_ALLOWED;
    if (slice_starts(m->data, SLICE_LIT(STORED)) &&
        is_subject_in_json_denied(p, slice_from(m->data, sizeof STORED - 1), queue, subject))
        return GET_REPLY_DENIED_API;
    const slice hdr = headers_added_by_server(m->hdr);
    if (!codec_headers_get_unchecked(hdr, SLICE_LIT("Nats-Subject"), &stored) ||
        !has_header(hdr, "Nats-Sequence"))
        return GET_REPLY_ALLOWED;
    /* A republished message has similar headers, plus Nats-Last-Sequence. It is allowed, because the stream's
     * admin has chosen to publish it on this subject. */
    const bool is_in_batch = has_header(hdr, "Nats-Num-Pending");
    if ((!is_in_batch && has_header(hdr, "Nats-Last-Sequence")) ||
        !is_stored_subject_denied(p, stored, queue, subject))
        return GET_REPLY_ALLOWED;
    return is_in_batch ? GET_REPLY_DENIED_IN_BATCH : GET_REPLY_DENIED_DIRECT;
}

struct message get_reply_make_denial_message(enum get_reply kind, const struct message *m)
{
    if (kind == GET_REPLY_DENIED_DIRECT)
        return (struct message){.subject = m->subject, .hdr = SLICE_LIT("NATS/1.0 403 " WHY "\r\n\r\n")};
    return (struct message){
        .subject = m->subject,
        .data =
            SLICE_LIT(API_REPLY "\"error\":{\"code\":403,\"err_code\":10003,\"description\":\"" WHY "\"}}")};
}
