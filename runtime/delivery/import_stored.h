/* import_stored.h: routes the response to a stored MQTT request that crosses a service import.
 *
 * Tests: test_mqtt_forwarding */
#ifndef DELIVERY_IMPORT_STORED_H
#define DELIVERY_IMPORT_STORED_H

#include "account/share.h"
#include "delivery/delivery.h"

enum { IMPORT_WAY_BACK_MAX = 32 /* bytes */ };

/* [loop, online] Returns a subject in the exporting account on which a response reaches `topic` in the
 * importing one, for as long as that of a live request would. It lies in `text`. `is_imported` says that the
 * request has crossed a service import before. The result is empty if the topic may be no reply subject, and
 * on allocation failure. */
slice import_way_back(struct delivery *d, const struct service_import *im, slice topic, bool is_imported,
                      char text[IMPORT_WAY_BACK_MAX]);

#endif
