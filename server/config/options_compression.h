/* options_compression.h: the key `compression` of routes and leaf nodes. */
#ifndef SERVER_OPTIONS_COMPRESSION_H
#define SERVER_OPTIONS_COMPRESSION_H

#include "fabric/link/compression.h"
#include "server/config/options.h"

struct cfg_entry;
struct opt_reader;

bool opt_read_compression(struct opt_reader *r, const struct cfg_entry *e, struct opt_compression *out);

/* What it means where "on" is `on` and no word at all is `unset`. NULL, or what is wrong, in the arena. */
const char *opt_compression_of(const struct opt_compression *c, enum compression_mode on,
                               enum compression_mode unset, struct compression *out, struct arena *a);

/* The same for a cluster, and for a leafnodes block or a remote of it. */
static inline const char *opt_route_compression(const struct opt_compression *c, struct compression *out,
                                                struct arena *a)
{
    return opt_compression_of(c, COMPRESSION_FAST, COMPRESSION_ACCEPT, out, a);
}
static inline const char *opt_leaf_compression(const struct opt_compression *c, struct compression *out,
                                               struct arena *a)
{
    return opt_compression_of(c, COMPRESSION_AUTO, COMPRESSION_AUTO, out, a);
}

#endif
