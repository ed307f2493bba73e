/* Reports the outcome of a traced message. Its error texts differ from those of the PubAck
 * (docs/spec/jetstream-semantics.md 20). */
#include "jetstream/stream/stream_private.h"

#include <inttypes.h>
#include <midge/quote.h>
#include <stdio.h>
#include <stdlib.h>

static void put_text(struct codec_out *out, const char *text)
{
    codec_out_put(out, slice_str(text));
}

static void put_unmet_seq(struct codec_out *out, const struct incoming *d)
{
    char text[64];
    uint64_t want = 0;
    const char *actual = strrchr(d->why->text, ' ');
    header_number(&d->headers, d->unmet, &want);
    snprintf(text, sizeof(text), "last sequence%s mismatch: %" PRIu64 " vs",
             d->unmet == HEADER_EXPECTED_SUBJECT_SEQ ? " by subject" : "", want);
    put_text(out, text);
    put_text(out, actual == NULL ? "" : actual);
}

static void put_unmet_id(struct codec_out *out, const struct incoming *d)
{
    put_text(out, "last msgid mismatch: ");
    codec_quote(out, header_value(&d->headers, HEADER_EXPECTED_LAST_ID));
    put_text(out, " vs ");
    codec_quote(out, codec_out_slice(&d->s->last_id));
}

static void put_error(struct codec_out *out, const struct incoming *d)
{
    char number[16];
    switch (d->why->error) {
    case JS_OK:
        put_text(out, d->duplicate_of > 0 ? "msgid is duplicate" : "");
        break;
    case JS_ERR_STREAM_WRONG_LAST_SEQUENCE:
        put_unmet_seq(out, d);
        break;
    case JS_ERR_STREAM_WRONG_LAST_MSG_ID:
        put_unmet_id(out, d);
        break;
    case JS_ERR_MESSAGE_TTL_DISABLED:
        put_text(out, "message TTL disabled");
        break;
    case JS_ERR_STREAM_MESSAGE_EXCEEDS_MAXIMUM:
        put_text(out, "maximum payload exceeded");
        break;
    case JS_ERR_STREAM_NOT_MATCH:
    case JS_ERR_STREAM_ROLLUP_FAILED:
    case JS_ERR_STREAM_STORE_FAILED:
        put_text(out, d->why->text);
        break;
    default:
        snprintf(number, sizeof(number), " (%d)", (int)d->why->error);
        put_text(out, d->why->text);
        put_text(out, number);
    }
}

void trace_outcome(const struct incoming *d)
{
    const struct stream_sink *sink = &d->s->options.sink;
    if (d->entry->trace == NULL || sink->trace == NULL)
        return;
    SCOPED_OUT error = MUST_OUT;
    put_error(&error, d);
    codec_out_byte(&error, '\0');
    const char *text = (const char *)error.ptr;
    const struct stream_trace_event e = {.subject = d->checked ? d->subject : SLICE_EMPTY,
                                         .error = text[0] != '\0' ? text : NULL,
                                         .no_interest = d->no_interest};
    sink->trace(sink->ctx, d->entry->trace, &e);
}
