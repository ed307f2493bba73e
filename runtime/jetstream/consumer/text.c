/* Subjects, statuses and header lines. */
#include "jetstream/consumer/consumer_private.h"

#include "codec/ack_text.h"

#include <assert.h>
#include <stdarg.h>
#include <stdio.h>

static const char digits[] = "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz";

static __attribute__((noinline)) void begin_ack_text(const struct consumer *c, struct ack_text *text)
{
    const struct codec_ack_reply r = {.v2 = c->stream->ack_v2,
                                      .domain = ack_domain_token(c->stream->domain),
                                      .account_hash = c->stream->account_hash,
                                      .stream = c->stream->config->name,
                                      .consumer = name_of(c)};
    struct sink s = {text->bytes, 0};
    assert(sizeof "$JS.ACK..." + r.domain.len + r.account_hash.len + r.stream.len + r.consumer.len <=
           REPLY_MAX - ACK_NUMBERS_MAX);
    ack_put_names(&s, &r);
    text->names = s.len;
}

/* Adds a leading zero to the ack subject's last number. That makes each server check whether the receiver's
 * grants still allow this delivery (account/grants.h). */
static __attribute__((noinline)) slice flag_ack_subject_for_check(struct ack_text *text, size_t len)
{
    size_t at = len;
    for (; text->bytes[at - 1] != '.'; at--)
        text->bytes[at] = text->bytes[at - 1];
    text->bytes[at] = '0';
    return slice_make(text->bytes, len + 1);
}

slice ack_subject(const struct consumer *c, const struct candidate *m, uint64_t pending,
                  struct ack_text *text)
{
    if (text->names == 0)
        begin_ack_text(c, text);
    struct sink s = {text->bytes, text->names};
    ack_put_numbers(&s, &(struct codec_ack_reply){.delivered = m->count,
                                                  .stream_seq = m->msg.seq,
                                                  .consumer_seq = next_delivery(c),
                                                  .timestamp = m->msg.ts,
                                                  .pending = pending});
    return c->is_granted || c->has_granted_pulls ? flag_ack_subject_for_check(text, s.len)
                                                 : slice_make(text->bytes, s.len);
}

slice flow_subject(const struct consumer *c, uint8_t out[REPLY_MAX])
{
    struct codec_out o = codec_out_on(out, REPLY_MAX);
    codec_out_put(&o, SLICE_LIT("$JS.FC."));
    if (c->stream->ack_v2) {
        codec_out_put(&o, ack_domain_token(c->stream->domain));
        codec_out_byte(&o, '.');
        codec_out_put(&o, c->stream->account_hash);
        codec_out_byte(&o, '.');
    }
    codec_out_put(&o, c->stream->config->name);
    codec_out_byte(&o, '.');
    codec_out_put(&o, name_of(c));
    codec_out_byte(&o, '.');
    codec_out_put(&o, slice_make(c->flow.id, sizeof c->flow.id));
    return codec_out_slice(&o);
}

void random_text(const struct consumer *c, uint8_t *out, size_t len)
{
    c->sink->random(c->ctx, out, len);
    for (size_t i = 0; i < len; i++)
        out[i] = (uint8_t)digits[out[i] % 62];
}

bool add_header(struct header_room *room, slice *hdr, slice name, slice value)
{
    const slice start = SLICE_LIT("NATS/1.0\r\n"), end = SLICE_LIT("\r\n");
    slice head = hdr->len > end.len ? slice_first(*hdr, hdr->len - end.len) : start;
    size_t need = head.len + name.len + 2 + value.len + 4;
    uint8_t *old = room->large, *at = room->small;
    if (need > sizeof room->small || hdr->ptr == room->small) {
        at = malloc(need);
        if (at == NULL)
            return false;
        room->large = at;
    }
    struct codec_out o = codec_out_on(at, need);
    codec_out_put(&o, head);
    codec_out_put(&o, name);
    codec_out_put(&o, SLICE_LIT(": "));
    codec_out_put(&o, value);
    codec_out_put(&o, end);
    codec_out_put(&o, end);
    *hdr = codec_out_slice(&o);
    if (old != room->large)
        free(old);
    return true;
}

void answer(const struct consumer *c, slice to, const char *fmt, ...)
{
    char text[REPLY_MAX + 256];
    va_list args;
    va_start(args, fmt);
    int n = vsnprintf(text, sizeof text, fmt, args);
    va_end(args);
    if (n > 0 && (size_t)n < sizeof text)
        c->sink->answer(c->ctx, to, SLICE_EMPTY, slice_make(text, (size_t)n));
}
