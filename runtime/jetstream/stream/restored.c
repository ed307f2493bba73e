#include "jetstream/stream/restored.h"

#include "jetstream/stream/stream_private.h"

void stream_messages_restored(struct stream *s, int64_t now)
{
    struct store_state st;
    store_state(s->store, &st);
    s->schedules_invalid = s->schedules_scan = s->config.allow_msg_schedules;
    /* Nothing was truncated, so the consumers only recount their pending messages. */
    registry_rewound(s, st.last, now);
    stream_wake(s, STREAM_NOW);
}
