/* Requests that get or delete one message of a stream. */
#include "jetstream/api/api_private.h"
#include "jetstream/config/get_request.h"
#include "jetstream/config/fields.h"
#include "jetstream/consumer/denials.h"

/* Returns whether the request selects one message: by sequence, by time, or as the last of a subject.
 * `next_by_subj` may stand alone or accompany a sequence or a time. */
static bool is_valid_get(const struct get_request *b)
{
    bool last = b->last_by_subj.len > 0, next = b->next_by_subj.len > 0;
    int ways = (b->seq > 0) + last + b->has_start_time;
    return b->batch <= 0 && b->max_bytes <= 0 && ways <= 1 && (ways == 1 || next) && !(last && next);
}

/* Admits the call and parses its required body. Returns NULL if it has ended the call. */
static const void *read_required_body(struct js_call *call, const struct codec_json_table *table)
{
    if (call_admit(call) == NULL)
        return NULL;
    if (!js_body_is_empty(call->r.data))
        return js_body_read(call, table, true);
    call_fail(call, JS_ERR_BAD_REQUEST);
    return NULL;
}

void start_msg_get(struct js_call *call)
{
    const struct get_request *b = read_required_body(call, &get_request_table);
    if (b == NULL)
        return;
    if (!is_valid_get(b)) {
        call_fail(call, JS_ERR_BAD_REQUEST);
        return;
    }
    if (call_need_stream(call) == NULL)
        return;
    struct js_task *task = call_tasks(call, JS_MSG_GET, 1);
    task->get =
        (struct js_get_request){.seq = b->seq,
                                .last_by_subj = b->last_by_subj,
                                .next_by_subj = b->next_by_subj,
                                .start_time = b->has_start_time ? js_time_ns(b->start_time) : STORE_TIME_NONE,
                                .no_hdr = b->no_hdr};
    call_run(call);
}

struct found_subject {
    void *memory;
    slice subject;
};
static const struct codec_json_field found_rows[] = {
    FIELD(struct found_subject, subject, CODEC_JSON_T_STRING, KEEP)};
static const struct codec_json_table found_table =
    CODEC_JSON_TABLE("server.StoredMsg", struct found_subject, found_rows);

/* Writes the message, or only its subject if a deny entry in the request's headers covers that subject. */
static void put_message(struct codec_json_writer *w, slice hdr, slice message)
{
    struct permissions *denials = hdr.len > 0 ? denials_parse_from_headers(hdr) : NULL;
    struct found_subject found = {};
    if (denials == NULL || (js_document_read(&found_table, &found, message, false, &(struct js_failure){}) &&
                            !permissions_is_stored_subject_denied(denials, found.subject, SLICE_EMPTY)))
        codec_json_raw(w, message);
    else
        js_message_write(w, &(struct store_msg){.subject = found.subject}, true);
    js_document_free(&found_table, &found);
    permissions_unref(denials);
}

void finish_msg_get(struct js_call *call, const struct js_task_result *answer)
{
    if (call_failed(call, answer))
        return;
    if (answer->object.len == 0) {
        call_fail(call, JS_ERR_NO_MESSAGE_FOUND);
        return;
    }
    call->unaudited = true;
    struct codec_out out;
    struct codec_json_writer w = reply_begin(call, &out);
    codec_json_key(&w, SLICE_LIT("message"));
    put_message(&w, call->r.hdr, answer->object);
    reply_end(call, &w);
}

/* A stored message in the form that a reply shows. */
struct shown_message {
    slice subject;
    uint64_t seq;
    slice hdrs;
    slice data;
    struct js_time time;
};

static const struct codec_json_field shown_rows[] = {
    FIELD(struct shown_message, subject, CODEC_JSON_T_STRING, KEEP),
    FIELD(struct shown_message, seq, CODEC_JSON_T_UINT, KEEP),
    FIELD(struct shown_message, hdrs, CODEC_JSON_T_BYTES, OMIT),
    FIELD(struct shown_message, data, CODEC_JSON_T_BYTES, OMIT),
    /* cppcheck-suppress nullPointer; _Generic looks at the type alone */
    FIELD_TIME_FIXED(struct shown_message, time, "time"),
};
static const struct codec_json_table shown_table =
    CODEC_JSON_TABLE("server.StoredMsg", struct shown_message, shown_rows);

void js_message_write(struct codec_json_writer *w, const struct store_msg *m, bool no_hdr)
{
    const struct shown_message shown = {m->subject, m->seq, no_hdr ? SLICE_EMPTY : m->hdr, m->data,
                                        js_time_at(m->ts)};
    codec_json_write(w, &shown_table, &shown);
}

/* ---------------------------------------------------------------------------------------------- delete */

struct delete_body {
    void *memory;
    uint64_t seq;
    bool no_erase;
};

static const struct codec_json_field delete_rows[] = {
    FIELD(struct delete_body, seq, CODEC_JSON_T_UINT, KEEP),
    FIELD(struct delete_body, no_erase, CODEC_JSON_T_BOOL, KEEP),
};
static const struct codec_json_table delete_table =
    CODEC_JSON_TABLE("server.JSApiMsgDeleteRequest", struct delete_body, delete_rows);

void start_msg_delete(struct js_call *call)
{
    const struct delete_body *b = read_required_body(call, &delete_table);
    const struct catalog_stream *s = b == NULL ? NULL : call_need_stream(call);
    if (s == NULL)
        return;
    if (s->config.sealed) {
        call_fail(call, JS_ERR_STREAM_SEALED);
        return;
    }
    if (s->config.deny_delete) {
        js_fail_text(&call->failure, JS_ERR_STREAM_MSG_DELETE_FAILED, "%s", "message delete not permitted");
        call_refuse(call);
        return;
    }
    struct js_task *task = call_tasks(call, JS_MSG_DELETE, 1);
    task->remove = (struct js_remove_request){b->seq, !b->no_erase};
    call_run(call);
}

void finish_msg_delete(struct js_call *call, const struct js_task_result *answer)
{
    call->uncounted = true;
    if (!call_failed(call, answer))
        reply_success(call);
}
