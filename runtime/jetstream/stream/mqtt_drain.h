/* mqtt_drain.h: the writes by which MQTT clients empty a store, which pass the storage limits however far the
 * account or the server is above them. Refusing them would keep the store full.
 *
 * | write | bound |
 * | a session record that replaces one; the removal of a retained value | They do not enlarge their stream by
 *   more than STREAM_OVERDRAFT, counted from the first one that this replica has let pass a limit. |
 * | the copy of an unacknowledged message whose consumer is to be deleted | The same. |
 * | a PUBREL of a session with consumers | $MQTT_out stays within 1 MiB. |
 *
 * New session records have an overdraft instead (node/hosted/quota.c). Threads: the stream's. */
#ifndef JETSTREAM_STREAM_MQTT_DRAIN_H
#define JETSTREAM_STREAM_MQTT_DRAIN_H

#include "jetstream/stream/stream_private.h"

/* Returns true if the message may be stored although a storage limit has refused it. */
bool mqtt_drain_admits(const struct incoming *);
/* Returns whether the message may take a part of the space that a full disk keeps for acks and deletions. New
 * session records may too, while their stream is within STREAM_OVERDRAFT. */
bool mqtt_drain_may_use_headroom(const struct incoming *);
/* Resets the measure of the stream's growth if the server has room again. Call it after a reservation in the
 * account's quota has succeeded. */
void mqtt_drain_note_room(struct stream *);

#endif
