/* selection.h: which events the user wants to see, and how much of their payloads.
 *
 * A zeroed selection shows everything. It points to the option texts, which must outlive it. One thread. */
#ifndef DECODE_SELECTION_H
#define DECODE_SELECTION_H

#include "server/commands/decode/ends.h"
#include <midge/wire.h>

#define SELECTION_MAX 64 /* The maximum number of subject filters, and of connection filters. */

struct selection {
    slice subjects[SELECTION_MAX];
    size_t subject_count;
    const char *connections[SELECTION_MAX];
    size_t connection_count;
    bool limits_payload;
    size_t max_payload;
};

/* Each adds an option's value. Returns false if it is malformed, or if there are too many. A connection is a
 * number, an address, "ADDRESS:PORT" or ":PORT". */
bool selection_add_subject(struct selection *s, const char *pattern);
bool selection_add_connection(struct selection *s, const char *connection);

/* Returns whether a connection passes the filter of connections. `ends` is NULL if the input does not contain
 * the addresses. */
bool selection_has_connection(const struct selection *s, uint64_t number, const struct ends *ends);

/* Returns whether the event passes the filter of subjects. With such a filter, only messages and
 * subscriptions pass. MQTT's topics and filters count as the subjects that the server makes of them. */
bool selection_has_event(const struct selection *s, const struct codec_event *e);

#endif
