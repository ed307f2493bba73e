/* alias.h: the MQTT 5 topic aliases of one direction of a connection. An alias is a small number that
 * replaces the topic in a PUBLISH.
 *
 * A table starts as a NULL pointer and is allocated when its first alias is set. The inbound table holds
 * topics as the client wrote them, and belongs to the connection's loop. The outbound table holds subjects
 * and is guarded by the lock of the connection's outbox, so that aliases are set in the order in which
 * packets are sent. */
#ifndef MQTT_ALIAS_H
#define MQTT_ALIAS_H

#include <midge/slice.h>
#include <stdint.h>

enum { MQTT_ALIASES = 16 }; /* the highest alias */

struct mqtt_aliases;

/* Maps `alias` (1 to MQTT_ALIASES) to a copy of `text`. */
void mqtt_alias_set(struct mqtt_aliases **table, uint32_t alias, slice text);

/* Returns the text of `alias`, valid until the alias is set again, or an empty slice if it is unset. */
slice mqtt_alias_get(const struct mqtt_aliases *table, uint32_t alias);

/* Chooses the alias for an outbound message on `text`, given that the client accepts aliases up to `most`.
 * Returns 0 if no alias is to be used. Sets *known if the client already has this mapping, so that the
 * PUBLISH may omit the topic. Otherwise the caller must send both. */
uint16_t mqtt_alias_choose(struct mqtt_aliases **table, uint32_t most, slice text, bool *known);

/* Frees the table. NULL is allowed. */
void mqtt_aliases_free(struct mqtt_aliases *table);

#endif
