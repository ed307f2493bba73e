/* options_gateway.h: the gateway block, for options_*.c. */
#ifndef SERVER_OPTIONS_GATEWAY_H
#define SERVER_OPTIONS_GATEWAY_H

#include "server/config/options_read.h"

/* The top-level key; `into` is struct options. */
bool opt_read_gateway(struct opt_reader *r, void *into, const struct cfg_entry *e);

/* Defaults, when all else has been read: the cluster takes the gateway's name. */
void opt_end_gateway(struct opt_reader *r);

/* For options_check: NULL, or what is wrong with the block as a whole, and with what stands beside it. */
const char *opt_check_gateway(const struct options *o);
const char *opt_check_gateway_leafs(const struct options *o);

/* For a reload: is it the same block? */
bool opt_same_gateway(const struct opt_gateway *a, const struct opt_gateway *b);

#endif
