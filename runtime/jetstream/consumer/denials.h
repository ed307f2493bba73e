/* denials.h: the client's deny list that a message get carries in its headers (UNFINISHED_DENIED_HEADER).
 *
 * The client's server drops a reply with a denied message (delivery/get_reply.h), but a newly created stream
 * could store that reply first. So the replying stream sends only the subject of a denied message, which is
 * enough for the client's server to drop the reply. Any thread may call the function.
 *
 * Tests: test_on_behalf, test_guard_sim */
#ifndef JETSTREAM_CONSUMER_DENIALS_H
#define JETSTREAM_CONSUMER_DENIALS_H

#include "account/permissions.h"

/* Returns permissions with the subscribe deny list from the headers, or NULL if there is none. The caller
 * calls permissions_unref. A client can add such headers itself, so an invalid entry, or more entries than a
 * server would send, denies everything. */
struct permissions *denials_parse_from_headers(slice hdr);

#endif
