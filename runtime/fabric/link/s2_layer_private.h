/* s2_layer_private.h: S2 compression as a connection layer (net/layer.h). The layer compresses the output
 * queued during a turn of the loop as one S2 stream and decompresses the input. Private to this directory.
 *
 * The layer belongs to the connection's loop. A block holds at most 4 MiB (base/s2.h). A corrupt stream
 * closes the connection with NET_DOWN_READ. */
#ifndef FABRIC_S2_LAYER_PRIVATE_H
#define FABRIC_S2_LAYER_PRIVATE_H

#include "net/layer.h"

/* Creates the layer; the caller passes it to net_conn_layer, and the connection then owns it. With `plain`,
 * output is framed but not compressed, which suits a nearby peer. */
struct net_layer *s2_layer_new(bool plain);
/* Turns compression of later output off (`plain`) or on. The framing stays. */
void s2_layer_set_plain(struct net_layer *layer, bool plain);
/* Copies compressed bytes that were read before the layer was installed into its input. Returns false on
 * allocation failure. */
bool s2_layer_feed(struct net_layer *layer, slice in);

#endif
