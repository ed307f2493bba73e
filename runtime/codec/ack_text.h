/* ack_text.h: the parts of an ack subject, for a sender that writes the names once for many messages.
 * Any thread. The caller's sink (sink.h) must have the room. */
#ifndef CODEC_ACK_TEXT_H
#define CODEC_ACK_TEXT_H

#include "codec/sink.h"

#include <midge/ack.h>

#define ACK_NUMBERS_MAX (5 * sizeof ".18446744073709551615")

enum { ACK_DOMAIN_MAX = 255 };

/* Returns the token that stands for a domain in ack and flow control subjects. The configuration does not
 * limit a domain's length. */
static inline slice ack_domain_token(slice domain)
{
    if (domain.len == 0)
        return SLICE_LIT("_");
    return slice_first(domain, domain.len < ACK_DOMAIN_MAX ? domain.len : ACK_DOMAIN_MAX);
}

/* Writes the tokens up to the consumer's name. */
static inline void ack_put_names(struct sink *s, const struct codec_ack_reply *r)
{
    sink_lit(s, "$JS.ACK.");
    if (r->v2) {
        sink_put(s, r->domain);
        sink_byte(s, '.');
        sink_put(s, r->account_hash);
        sink_byte(s, '.');
    }
    sink_put(s, r->stream);
    sink_byte(s, '.');
    sink_put(s, r->consumer);
}

/* Writes a dot and the number so that they end at text[end], and returns where they begin. */
static inline __attribute__((always_inline)) size_t ack_number_before(uint8_t *text, size_t end, uint64_t n)
{
    size_t at = end - sink_digits_in(text, end, n).len - 1;
    text[at] = '.';
    return at;
}

/* Writes the five numbers, each after a dot. They are made from the end, which needs no count of digits. */
static inline void ack_put_numbers(struct sink *s, const struct codec_ack_reply *r)
{
    uint8_t text[ACK_NUMBERS_MAX];
    size_t at = ack_number_before(text, sizeof text, r->pending);
    at = ack_number_before(text, at, (uint64_t)r->timestamp);
    at = ack_number_before(text, at, r->consumer_seq);
    at = ack_number_before(text, at, r->stream_seq);
    at = ack_number_before(text, at, r->delivered);
    sink_put(s, slice_make(text + at, sizeof text - at));
}

#endif
