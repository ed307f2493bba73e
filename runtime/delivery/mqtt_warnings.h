/* mqtt_warnings.h: reports the paths on which MQTT's sessions miss a message or get it twice.
 *
 * Each warning is logged once for each account and process, and only after this server's MQTT has opened the
 * account. Any loop may call these functions. They keep nothing and cannot fail. */
#ifndef DELIVERY_MQTT_WARNINGS_H
#define DELIVERY_MQTT_WARNINGS_H

#include "delivery/delivery.h"

enum mqtt_warning {
    /* The first five warnings name the path on which a message of QoS 1 or 2 has lost its stored copy
     * (mqtt_copy.h). */
    MQTT_WARN_STREAM_IMPORT,
    MQTT_WARN_SERVICE_IMPORT,
    MQTT_WARN_MAPPING,
    MQTT_WARN_REPUBLISH,
    MQTT_WARN_ARRIVAL, /* on an unknown path */
    /* A message goes both to a NATS queue group and to the shared subscription that this group has joined. */
    MQTT_WARN_MIXED_GROUP,
    MQTT_WARNINGS
};

/* Enables the account's warnings. Call it once. */
void mqtt_warnings_enable(struct account *a);
/* Logs the warning, with a subject of the account as its example, unless that has been done. */
void mqtt_warn(const struct delivery_host *h, struct account *a, enum mqtt_warning, slice subject);
/* Warns if a filter of QoS 1 or 2 overlaps a stream import that brings no stored copies. The warning cannot
 * wait for such a message, because none reaches the importer's code while the session is offline. */
void mqtt_warn_of_imports(const struct delivery_host *h, struct account *a, slice filter);

#endif
