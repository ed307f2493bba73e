/* copy.h: tracks whether a live message also has a stored copy for MQTT sessions.
 *
 * An MQTT message of QoS 1 or 2 is published twice: on its subject, and below "$MQTT.msgs.". A subscription
 * of QoS 1 or 2 skips the first and waits for the second. NATS clients pass the first on with its headers but
 * without the second, and then it must not be skipped. So do imports and mappings until the second is
 * forwarded (forward.h).
 *
 * Within a server, origin.mqtt_copy tells which case it is. Between servers, a message has a stored copy if
 * its headers begin exactly as servers write them. Otherwise the sender inserts a space after the colon,
 * which leaves the header's value unchanged.
 *
 * All functions run on the publisher's loop, online, and keep nothing. */
#ifndef MQTT_DELIVERY_COPY_H
#define MQTT_DELIVERY_COPY_H

#include "delivery/peers.h"

/* Returns whether the mappings that turned the subject `before` into `after` also map the stored copy. */
bool mqtt_copy_follows_mapping(const struct share *share, slice before, slice after);

/* ---- hooks (mqtt/hooks.h) ---- */

bool mqtt_copy_send(struct delivery *, struct origin *from, struct account *, const struct delivery_frame *to,
                    struct message *);
bool mqtt_copy_crosses_stream_import(struct delivery *, const struct account *importer,
                                     const struct stream_import *, slice subject, slice local);
bool mqtt_copy_crosses_service_import(struct delivery *, const struct crossing *, slice unmapped,
                                      const struct message *);

#endif
