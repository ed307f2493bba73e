/* sim_bytes.h: binary protocols on a simulated client (sim_server.h). */
#ifndef SIM_BYTES_H
#define SIM_BYTES_H

#include "sim/sim_server.h"

/* Listens on a port of the clients' host, 10.0.1.1, and becomes the first connection that a server makes to
 * it. Does not run the world. */
struct sim_client *sim_peer_accept(struct sim_server *s, uint16_t port);
/* Returns whether the connection exists now. Does not run the world. */
bool sim_client_is_open(const struct sim_client *c);

/* Queues bytes to be sent. */
void sim_client_put(struct sim_client *c, slice bytes);
/* Returns what the client has received and not consumed; valid until the world runs again. */
slice sim_client_received(const struct sim_client *c);
/* Returns whether the connection has closed. Does not run the world. */
bool sim_client_is_closed(const struct sim_client *c);

#endif
