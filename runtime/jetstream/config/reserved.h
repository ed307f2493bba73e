/* reserved.h: the subjects to which no consumer, snapshot or republish rule may send. Such messages would act
 * as API requests, acks or advisories, with the server's permissions. The functions may be called on any
 * thread.
 *
 * Tests: test_asset_rules */
#ifndef JETSTREAM_CONFIG_RESERVED_H
#define JETSTREAM_CONFIG_RESERVED_H

#include "jetstream/config/errors.h"

/* Returns true for ACK, FC, SNAPSHOT and EVENT, which follow "$JS." and so cannot be domain names. */
bool js_token_is_reserved(slice token);
/* Returns true for subjects under a reserved `$JS.` token, and for the replies of imports and gateways. */
bool js_subject_is_internal(slice subject);
/* Returns true if js_subject_is_internal does, or if the subject belongs to the API of any domain. */
bool js_subject_is_reserved(slice subject);

#endif
