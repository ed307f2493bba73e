/* mqtt_warnings.h: reports the paths on which MQTT's sessions miss a message or get it twice.
 *
 * Each warning is logged once for each account and process, and only after this server's MQTT has opened the
 * account. Any loop may call these functions. They keep nothing and cannot fail. */
#ifndef DELIVERY_MQTT_WARNINGS_H
#define DELIVERY_MQTT_WARNINGS_H

#include "delivery/delivery.h"

enum mqtt_warning {
    MQTT_WARN_ARRIVAL, /* A message of QoS 1 or 2 has no stored copy (mqtt_copy.h). */
    MQTT_WARNINGS
};

/* Enables the account's warnings. Call it once. */
void mqtt_warnings_enable(struct account *a);
/* Logs the warning, with a subject of the account as its example, unless that has been done. */
void mqtt_warn(const struct delivery_host *h, struct account *a, enum mqtt_warning, slice subject);

#endif
