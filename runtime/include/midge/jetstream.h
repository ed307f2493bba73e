/* jetstream.h: readers for JetStream's replies: the acknowledgement of a publish, and the error that any API
 * response may carry.
 *
 * Pass the message's payload without its header block. A reply that is only a status header (503, no
 * responders) has an empty payload, which is CODEC_JS_INVALID: look at the status first (headers.h).
 *
 * Strings point into the payload or, when they contain escapes or non-ASCII text, into the arena. An arena of
 * three times the payload's size is always enough. Unknown keys are ignored. The functions are pure, allocate
 * nothing, and may be called from any thread. ack.h has the texts of consumers. */
#ifndef MIDGE_JETSTREAM_H
#define MIDGE_JETSTREAM_H

#include <midge/json.h>

#ifdef __cplusplus
extern "C" {
#endif

enum codec_js_rc {
    CODEC_JS_OK,      /* the server did what was requested */
    CODEC_JS_ERROR,   /* the server refused; the `error` member says why */
    CODEC_JS_INVALID, /* the payload is not such a reply; the result is all zero */
};

struct codec_js_error {
    int32_t code;      /* like an HTTP status: 400, 404, 503 */
    uint32_t err_code; /* identifies the error, such as 10071 for a wrong last sequence; 0 if there is none */
    codec_slice description;
};

struct codec_js_pub_ack {
    codec_slice stream;
    codec_slice domain; /* empty without a JetStream domain */
    uint64_t seq;       /* of the stored message; for a duplicate, that of the original */
    bool duplicate;     /* the stream already had this Nats-Msg-Id, and stored nothing */
    codec_slice value;  /* counter streams: the new value in decimal, of any length */
    codec_slice batch;  /* the commit of a batch: its id and its number of messages */
    uint64_t count;
    bool has_error;
    struct codec_js_error error;
};

struct codec_js_response {
    codec_slice type; /* such as "io.nats.jetstream.api.v1.stream_info_response"; may be empty */
    bool has_error;
    struct codec_js_error error;
};

/* Reads the reply to a publish. JSON that has neither an error nor a stream with a sequence is
 * CODEC_JS_INVALID, so the reply of a plain subscriber does not pass for an acknowledgement.
 *
 * After CODEC_JS_INVALID, *why is for codec_json_error_text. Its kind is CODEC_JSON_NO_ERROR if the payload
 * is well-formed but lacks the required keys. `arena` and `why` may be NULL. */
CODEC_API enum codec_js_rc codec_js_pub_ack_read(codec_slice payload, struct codec_js_pub_ack *ack,
                                                 struct codec_arena *arena, struct codec_json_error *why);

/* Reads the type and the error of the reply to any $JS.API request. Every JSON object without an error is
 * CODEC_JS_OK; read its other keys with a table of your own. `arena` and `why` are as above. */
CODEC_API enum codec_js_rc codec_js_response_read(codec_slice payload, struct codec_js_response *response,
                                                  struct codec_arena *arena, struct codec_json_error *why);

/* Describes struct codec_js_error, for an "error" row (CODEC_JSON_FIELD_OBJECT) of your own tables. */
CODEC_API extern const struct codec_json_table codec_js_error_table;

#ifdef __cplusplus
}
#endif

#endif
