/* reserved.h: the subjects to which no consumer, snapshot or republish rule may send. A server acts on what
 * arrives there, so the sender would make requests, acks or advisories with the server's permissions.
 * The functions may be called on any thread.
 *
 * Tests: test_asset_rules */
#ifndef JETSTREAM_CONFIG_RESERVED_H
#define JETSTREAM_CONFIG_RESERVED_H

#include "jetstream/config/errors.h"

/* Returns true if "$JS.<token>" has a meaning besides the API, so that no domain can have that name. */
bool js_token_is_reserved(slice token);
/* Returns true for subjects under a reserved `$JS.` token, and for the replies of imports and gateways. */
bool js_subject_is_internal(slice subject);
/* Returns true for an internal subject, and for the API in any domain. */
bool js_subject_is_reserved(slice subject);

#endif
