/* leafnodes.h: the connections to leaf nodes and to hubs, as the options want them. */
#ifndef SERVER_LEAFNODES_H
#define SERVER_LEAFNODES_H

#include "fabric/leaf/leaf_nodes.h"
#include "server/process/identity.h"
#include "server/wiring/settings.h"

struct client_host;
struct js_node;

/* Is there anything to listen for or to connect to? */
bool server_leafnodes_wanted(const struct options *o);
/* `js`: NULL without JetStream. The options must outlive it. NULL with a sentence in err. */
struct leaf_nodes *server_leafnodes_open(const struct options *o, struct client_host *h,
                                         const struct server_identity *id, struct fabric *fabric,
                                         struct js_node *js, char err[SETTINGS_ERROR_MAX]);

/* A reload: make what the remotes need for leaf_nodes_set, and the door. false with a sentence in err. */
bool server_leafnodes_ready(const struct options *o, struct ocsp *ocsp, struct leaf_door *door,
                            char err[SETTINGS_ERROR_MAX]);

#endif
