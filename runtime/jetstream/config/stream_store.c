#include "jetstream/config/stream_store.h"

#include "jetstream/config/stream_traits.h"
#include "store/file_store.h"

#include <midge/subject.h>

struct store_limits stream_limits(const struct stream_config *c)
{
    bool exempt = stream_traits_of(c).has_queues;
    return (struct store_limits){.max_msgs = exempt ? -1 : c->max_msgs,
                                 .max_bytes = exempt ? -1 : c->max_bytes,
                                 .max_age_ns = exempt ? 0 : c->max_age,
                                 .max_per_subject = c->max_msgs_per_subject,
                                 .discard = c->discard,
                                 .discard_new_per_subject = c->discard_new_per_subject,
                                 .allow_ttl = c->allow_msg_ttl,
                                 .marker_ttl_ns = c->subject_delete_marker_ttl};
}

uint64_t stream_block_size(const struct stream_config *c, int32_t max_payload, bool encrypted)
{
    struct file_store_sizing s = {.max_bytes = c->max_bytes,
                                  .max_msgs = c->max_msgs,
                                  .max_per_subject = c->max_msgs_per_subject,
                                  .max_payload = c->max_msg_size > 0 ? c->max_msg_size : max_payload,
                                  .encrypted = encrypted,
                                  .limits_retention = c->retention == RETENTION_LIMITS};
    for (size_t i = 0; i < c->subjects.count; i++) {
        slice subject = c->subjects.items[i];
        if (codec_subject_is_literal(subject) && subject.len > s.longest_literal)
            s.longest_literal = subject.len;
    }
    return file_store_block_size(&s);
}
