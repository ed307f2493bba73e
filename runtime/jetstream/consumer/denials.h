/* denials.h: the deny entries that a get carries in its headers (UNFINISHED_DENIED_HEADER).
 *
 * The server of the reader's connection withholds a denied reply (delivery/get_reply.h). But a stream that is
 * created meanwhile could store that reply. So the stream that answers sends only the subject of a denied
 * message, by which the reader's server still recognizes it. Any thread may call the function.
 *
 * Tests: test_on_behalf, test_guard_sim */
#ifndef JETSTREAM_CONSUMER_DENIALS_H
#define JETSTREAM_CONSUMER_DENIALS_H

#include "account/permissions.h"

/* Returns permissions whose subscribe deny list has the entries in the headers, or NULL if the headers have
 * none. The caller gives the reference back. The requester can add headers of its own, so an invalid entry,
 * or more of them than a server sends, denies everything. */
struct permissions *denials_parse_from_headers(slice hdr);

#endif
