/* probe.h: the consumer with which a mirror or source checks its origin (source/verify.c). It reads nothing,
 * so no stream keeps a message for it. Any thread may call the function, which cannot fail. */
#ifndef JETSTREAM_CONFIG_PROBE_H
#define JETSTREAM_CONFIG_PROBE_H

#include "jetstream/config/consumer_config.h"

/* The probe ends before the first ack, because a Go server keeps messages for it. */
#define PROBE_INACTIVE INT64_C(500000000)

/* The metadata of the real consumer repeats its start sequence under this key, unless the mirror or source
 * has that message already and reads it again as a check. */
#define UNREAD_FROM_KEY "_nats.unread_from"
/* A mirror or source sets this metadata key to restart its durable consumer elsewhere, because an update
 * cannot change a consumer's start. The value is a sequence, or "t" followed by a time in ns. */
#define RESTART_KEY "_nats.restart_at"
/* A sourcing stream sends its origin a rollback marker (stream/runs.h) under this key of its consumer. It
 * does so when it sees that the origin was rolled back without a restart of the origin's server. */
#define MARK_KEY "_nats.mark"
/* A mirror that has stopped sets this key on its probe consumer, so that the origin stops waiting for it. */
#define STOPPED_KEY "_nats.stopped"
/* The identity of the mirror or sourcing stream that has requested the consumer (source/rival.c). */
#define OWNER_KEY "_nats.owner"

/* Once a mirror has been sent every message, heartbeats describe the origin in this header: its first
 * sequence, its message count, its subject count, and its max_msgs_per_subject or 0. */
#define CONTENTS_HEADER "Midge-Stream-Contents"

static inline bool consumer_is_probe(const struct consumer_config *c)
{
    return c->direct && !c->sourcing && c->has_opt_start_time && c->inactive_threshold == PROBE_INACTIVE;
}

#endif
