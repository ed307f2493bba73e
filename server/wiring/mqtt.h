/* mqtt.h: the port of the mqtt block. Everything but new and free happens on the first loop. */
#ifndef SERVER_MQTT_H
#define SERVER_MQTT_H

#include "mqtt/mqtt.h"
#include "server/wiring/settings.h"

struct mqtt_server;

/* NULL when out of memory, or when there is no mqtt block. */
struct mqtt_server *mqtt_server_new(struct client_host *h, const struct options *o);
/* The port that was bound, or -1: it could not, and has said so. */
int mqtt_server_listen(struct mqtt_server *s, const struct options *o);
/* Lame duck mode: who connects now gets no answer. */
void mqtt_server_rest(struct mqtt_server *s);
void mqtt_server_close(struct mqtt_server *s);
void mqtt_server_reloaded(struct mqtt_server *s, const struct options *o);
/* When the loops are joined. */
void mqtt_server_free(struct mqtt_server *s, struct epoch_reader *r);
struct mqtt_host *mqtt_server_host(struct mqtt_server *s);

#endif
