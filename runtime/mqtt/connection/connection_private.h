/* connection_private.h: the steps of a connection's login. core.h has the rules for threads and errors.
 *
 * Tests: tests/scenarios/mqtt/, test_mqtt_cases, test_mqtt_reload */
#ifndef MQTT_CONNECTION_CONNECTION_PRIVATE_H
#define MQTT_CONNECTION_CONNECTION_PRIVATE_H

#include "mqtt/publish/publish.h"

/* login.c: handles CONNECT, and starts the authentication. */
void mqtt_on_connect(struct client *c, const struct codec_mqtt_connect *p);
/* Opens the session of an authenticated client. The connection is parked until CONNACK has been sent. */
void mqtt_begin_session(struct client *c);

/* enhanced_auth.c: enhanced authentication */
/* Returns false if the CONNECT names no authentication method. Otherwise sends a nonce to sign, or refuses
 * the client, and returns true. `said` is the CONNECT as NATS options. */
bool mqtt_auth_begin(struct client *c, const struct codec_mqtt_connect *p, const struct codec_connect *said);
/* Handles AUTH, which carries the signature or starts a reauthentication. */
void mqtt_on_auth(struct client *c, const struct codec_mqtt_reason *p);
/* Sends the AUTH packet that confirms a reauthentication. */
void mqtt_send_reauthenticated(struct client *c);
/* Frees the exchange in progress, if there is one. */
void mqtt_auth_free(struct client *c);

#endif
