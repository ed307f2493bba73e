/* events_private.h: the functions behind the rows of EVENT_TABLE. events.c has those that act on servers, and
 * events_api.c those that send API requests. The event's server is running, unless the event is about a
 * stream. */
#ifndef SIM_EVENTS_PRIVATE_H
#define SIM_EVENTS_PRIVATE_H

#include "sim/events.h"

#define MS     INT64_C(1000000)
#define SECOND INT64_C(1000000000)

#define EVENT_DECLARE(kind, name, traits) \
    enum event_result event_apply_##name(struct event_site *, struct event);
EVENT_TABLE(EVENT_DECLARE)
#undef EVENT_DECLARE

/* Sets the site's error, and returns EVENT_FAILED. */
enum event_result event_fail(struct event_site *, const char *why);

#endif
