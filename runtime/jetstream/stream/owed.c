/* Implements owed.h with a reply queue. An item's `mark` is the last sequence that had been proposed when it
 * was queued. A postponed refusal also has the subject in `data` and the expected sequence in `count`. */
#include "jetstream/stream/owed.h"

#include "jetstream/stream/stream_private.h"

#include <inttypes.h>
#include <stdio.h>

#define OWED_MAX ((size_t)64 << 20)

void stream_reply_unavailable(struct stream *s, const struct stream_message *m, bool unknown)
{
    uint8_t text[STREAM_FAILURE_MAX];
    struct codec_out out = codec_out_on(text, sizeof text);
    struct js_failure why = {0};
    slice reply = mqtt_is_response_topic(m->hdr, m->reply) ? SLICE_EMPTY : m->reply;
    if (reply.len == 0 || s->config.no_ack)
        return;
    js_fail(&why, JS_ERR_CLUSTER_NOT_AVAIL);
    if (unknown)
        snprintf(why.text + strlen(why.text), sizeof why.text - strlen(why.text), ": the result is unknown");
    reply_write_failure(s->config.name, &why, &out);
    s->options.sink.answer(s->options.sink.ctx,
                           &(struct stream_message){.subject = reply, .data = codec_out_slice(&out)});
}

void owed_note_proposal(struct stream *s, slice reply)
{
    if (reply.len > 0)
        (void)reply_queue_put(&s->owed,
                              &(struct reply_item){.mark = stream_last_proposed(s), .message.reply = reply});
}

bool owed_postpone_refusal(const struct incoming *d, slice reply)
{
    slice other = header_value(&d->headers, HEADER_EXPECTED_SUBJECT);
    struct reply_item it = {.mark = stream_last_proposed(d->s),
                            .message = {.reply = reply, .data = other.len > 0 ? other : d->subject}};
    return d->why->error == JS_ERR_STREAM_WRONG_LAST_SEQUENCE_CONSTANT &&
           (inflight_matches(&d->s->inflight, it.message.data) || d->s->inflight.rollups > 0) &&
           header_number(&d->headers, HEADER_EXPECTED_SUBJECT_SEQ, &it.count) &&
           d->s->owed.len - d->s->owed.head < OWED_MAX && reply_queue_put(&d->s->owed, &it);
}

/* Refuses the loser of a compare-and-set: with error 10071 if its expected sequence is now known to be wrong,
 * and otherwise with 10164. */
static void refuse_loser(struct stream *s, const struct reply_item *it, bool committed)
{
    struct js_failure why = {0};
    uint64_t last = 0;
    if (committed && stream_last_of(s, it->message.data, &last) == STORE_OK && last != it->count)
        js_fail_text(&why, JS_ERR_STREAM_WRONG_LAST_SEQUENCE, "%" PRIu64, last);
    else
        js_fail(&why, JS_ERR_STREAM_WRONG_LAST_SEQUENCE_CONSTANT);
    reply_error(s, it->message.reply, &why, 0);
}

void owed_settle(struct stream *s, bool ends)
{
    if (s->owed.len == 0)
        return;
    uint64_t committed = s->inflight.msgs == 0 ? UINT64_MAX : stream_last(s);
    for (struct reply_item it; reply_queue_first(&s->owed, &it) && (ends || it.mark <= committed);
         reply_queue_drop_first(&s->owed)) {
        if (it.message.data.len > 0)
            refuse_loser(s, &it, it.mark <= committed);
        else if (it.mark > committed)
            stream_reply_unavailable(s, &it.message, true);
    }
}
