/* leafnodes.h: builds the leaf nodes (fabric/leaf/leaf_nodes.h) from the options, on the control thread. */
#ifndef SERVER_LEAFNODES_H
#define SERVER_LEAFNODES_H

#include "fabric/leaf/leaf_nodes.h"
#include "server/process/identity.h"
#include "server/wiring/settings.h"

struct client_host;
struct js_node;

/* Returns whether a leaf node port or a remote is configured. */
bool server_leafnodes_wanted(const struct options *o);
/* Creates the leaf nodes and attaches them to the fabric. The caller starts and frees them, and the options
 * must outlive them. `js` is NULL without JetStream. Returns NULL on failure, with a message in `err`, or an
 * empty one if it was logged. */
struct leaf_nodes *server_leafnodes_open(const struct options *o, struct client_host *h,
                                         const struct server_identity *id, struct fabric *fabric,
                                         struct js_node *js, char err[SETTINGS_ERROR_MAX]);

/* Prepares a reload: fills the third argument for leaf_nodes_set_inbound, and stores TLS contexts and
 * compression settings in the remotes of `o` for leaf_nodes_set. Those two take over the contexts. Returns
 * false with a message in `err`, and keeps no context, on failure. */
bool server_leafnodes_prepare(const struct options *o, struct ocsp *ocsp, struct leaf_inbound *inbound,
                              char err[SETTINGS_ERROR_MAX]);

#endif
