/* payload_rules.h: what the members `payload`, `payload_complete` and `size` mean to the encoders of NATS and
 * MQTT. Not installed; pure. */
#ifndef CODEC_PAYLOAD_RULES_H
#define CODEC_PAYLOAD_RULES_H

#include <midge/refusal.h>

/* Returns whether the encoder writes the payload, and not only the line or head. */
static inline bool payload_is_written(bool complete, slice payload)
{
    return complete || payload.len > 0;
}

/* Returns whether the event announces a payload that it does not have. */
static inline bool payload_is_missing(bool complete, slice payload, uint32_t size)
{
    return size > 0 && !payload_is_written(complete, payload);
}

/* Returns the size that the encoder announces. */
static inline size_t payload_size(slice payload, uint32_t size)
{
    return size == 0 ? payload.len : size;
}

static inline enum codec_refusal payload_check(bool complete, slice payload, uint32_t size, uint32_t hdr_size)
{
    size_t announced = payload_size(payload, size);
    if (announced > CODEC_MAX_SIZE)
        return CODEC_REFUSED_TOO_LONG;
    if (payload_is_written(complete, payload) && announced != payload.len)
        return CODEC_REFUSED_PAYLOAD_SIZE;
    return hdr_size > announced ? CODEC_REFUSED_HEADER_SIZE : CODEC_ACCEPTED;
}

#endif
