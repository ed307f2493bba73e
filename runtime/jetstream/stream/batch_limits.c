#include "jetstream/stream/batch_limits.h"

#include "jetstream/stream/stream_private.h"

void stream_limit_batches(struct stream *s, struct stream_batch_limits limits)
{
    s->options.batches = limits;
}

void stream_use_v2_ack_subjects(struct stream *s, bool on)
{
    s->options.ack_v2 = s->view.ack_v2 = on;
}

void stream_limit_payload(struct stream *s, int64_t max_payload)
{
    s->options.max_payload = s->view.max_payload = max_payload;
}
