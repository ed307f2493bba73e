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

static inline bool consumer_is_probe(const struct consumer_config *c)
{
    return c->direct && !c->sourcing && c->has_opt_start_time && c->inactive_threshold == PROBE_INACTIVE;
}

#endif
