/* claims_read_private.h: the JSON tables that parse JWT claims into the structs of claims.h. Private to this
 * directory.
 *
 * Parsed strings point into the JSON text or into the arena, so both must live as long as the claims. The
 * target struct must be zeroed first. The tables are constant; any thread may use them. */
#ifndef IDENTITY_CLAIMS_READ_PRIVATE_H
#define IDENTITY_CLAIMS_READ_PRIVATE_H

#include "identity/claims.h"

/* Each table describes the `nats` object of one kind of JWT. */
extern const struct codec_json_table operator_claims_table, account_claims_table, user_claims_table,
    activation_claims_table, activation_claims_v1_table, response_claims_table;

/* Returns the ID of the key, which points into the key or the arena. */
slice claims_convert_public_key_to_id(slice key, struct codec_arena *arena);

#endif
