/* options_leafnodes.h: the leafnodes block, for options_*.c. */
#ifndef SERVER_OPTIONS_LEAFNODES_H
#define SERVER_OPTIONS_LEAFNODES_H

#include "server/config/options_read.h"

/* The top-level key; `into` is struct options. */
bool opt_read_leafnodes(struct opt_reader *r, void *into, const struct cfg_entry *e);

/* Of what stands in the block, or NULL: the first thing that the Go server finds wrong at the start. */
const char *opt_check_leafnodes(const struct options *o);

/* The same of `min_version`. */
const char *opt_check_leaf_version(slice text);

/* Go's name of a remote, without secrets: urls=["..."], account="...". */
slice opt_remote_name(const struct leaf_remote *remote, struct arena *a);

/* What a reload can not change: `field "Port": old=1, new=2`, or NULL. */
const char *opt_leafnodes_fixed(const struct opt_leafnodes *a, const struct opt_leafnodes *b,
                                struct arena *arena);
/* The same of two remotes that have one name. */
const char *opt_remote_fixed(const struct leaf_remote *a, const struct leaf_remote *b, struct arena *arena);
/* As Go prints it: {s2_fast []}. NULL: the default. */
slice opt_compression_text(const struct opt_compression *c, struct arena *arena);

#endif
