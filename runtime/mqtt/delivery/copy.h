/* copy.h: tracks whether a live message also has a stored copy for MQTT sessions.
 *
 * An MQTT message of QoS 1 or 2 is published twice: live on its subject, and as a stored copy below
 * "$MQTT.msgs.". A subscription of QoS 1 or 2 skips the live message and waits for the copy. But a NATS
 * client may republish the live message, headers included, without a copy. Such a message must not be
 * skipped. Imports and mappings can also leave it without a copy, unless the copy is forwarded (forward.h).
 *
 * Within a server, origin.mqtt_copy says whether there is a copy. Between servers, there is one if the
 * headers begin exactly with MQTT_COPY_HEAD and the QoS. If there is none, the sender inserts a space after
 * the colon, which leaves the header's value unchanged.
 *
 * All functions run on the publisher's loop, online, and keep no pointers. */
#ifndef MQTT_DELIVERY_COPY_H
#define MQTT_DELIVERY_COPY_H

#include "delivery/peers.h"

/* Returns whether the mappings that turned the subject `before` into `after` also map the stored copy. */
bool mqtt_copy_follows_mapping(const struct share *share, slice before, slice after);

/* ---- hooks (mqtt/hooks.h) ---- */

bool mqtt_copy_send(struct delivery *, struct origin *from, struct account *, const struct delivery_frame *to,
                    struct message *);
bool mqtt_copy_can_cross_stream_import(struct delivery *, const struct account *importer,
                                       const struct stream_import *, slice subject, slice local);
bool mqtt_copy_crosses_service_import(struct delivery *, const struct crossing *, slice unmapped,
                                      const struct message *);

#endif
