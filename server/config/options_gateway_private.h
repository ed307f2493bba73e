/* options_gateway_private.h: reads, validates and compares the gateway block. Private to this directory. The
 * functions run on the thread that loads the options. */
#ifndef SERVER_OPTIONS_GATEWAY_PRIVATE_H
#define SERVER_OPTIONS_GATEWAY_PRIVATE_H

#include "server/config/options_read_private.h"

/* The opt_setter of the top-level key. `into` is the struct options. */
bool opt_read_gateway(struct opt_reader *r, void *into, const struct cfg_entry *e);

/* Sets the default host, and gives an unnamed cluster the gateway's name. Call it after everything else has
 * been read. */
void opt_end_gateway(struct opt_reader *r);

/* Validates the block. Returns NULL, or an error text that lives as long as the options. */
const char *opt_check_gateway(const struct options *o);
/* Returns an error text if gateways and leaf nodes are configured without a system account, otherwise
 * NULL. */
const char *opt_check_gateway_leafs(const struct options *o);

/* Returns whether the blocks agree in everything that a reload cannot change. */
bool opt_same_gateway(const struct opt_gateway *a, const struct opt_gateway *b);

#endif
