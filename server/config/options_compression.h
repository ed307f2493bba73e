/* options_compression.h: reads and validates the `compression` key of routes and leaf nodes. The functions
 * keep no state and run on the thread that owns the reader or arena. */
#ifndef SERVER_OPTIONS_COMPRESSION_H
#define SERVER_OPTIONS_COMPRESSION_H

#include "fabric/link/compression.h"
#include "server/config/options.h"

struct cfg_entry;
struct opt_reader;

/* Reads a string, boolean or map into *out. Returns false if an error ends the enclosing block
 * (options_read_private.h). */
bool opt_read_compression(struct opt_reader *r, const struct cfg_entry *e, struct opt_compression *out);

/* Converts the key to settings in *out. `on` is the mode that "on" means, and `unset` the mode without the
 * key. Returns NULL, or an error text that lives as long as the arena. */
const char *opt_compression_of(const struct opt_compression *c, enum compression_mode on,
                               enum compression_mode unset, struct compression *out, struct arena *a);

/* opt_compression_of with the defaults of routes. */
static inline const char *opt_route_compression(const struct opt_compression *c, struct compression *out,
                                                struct arena *a)
{
    return opt_compression_of(c, COMPRESSION_FAST, COMPRESSION_ACCEPT, out, a);
}
/* opt_compression_of with the defaults of the leafnodes block and its remotes. */
static inline const char *opt_leaf_compression(const struct opt_compression *c, struct compression *out,
                                               struct arena *a)
{
    return opt_compression_of(c, COMPRESSION_AUTO, COMPRESSION_AUTO, out, a);
}

#endif
