/* options_leafnodes_private.h: reads, validates and compares the leafnodes block. Private to this directory.
 *
 * The functions run on the thread that loads the options. A returned text is static, or lives in the given
 * arena or that of the options. */
#ifndef SERVER_OPTIONS_LEAFNODES_PRIVATE_H
#define SERVER_OPTIONS_LEAFNODES_PRIVATE_H

#include "server/config/options_read_private.h"

/* The opt_setter of the top-level key. `into` is the struct options. */
bool opt_read_leafnodes(struct opt_reader *r, void *into, const struct cfg_entry *e);

/* Validates the block. Returns NULL, or the first error that the Go server reports at startup. */
const char *opt_check_leafnodes(const struct options *o);

/* Validates `min_version`, which may be empty. Returns NULL or an error text. */
const char *opt_check_leaf_version(slice text);

/* Returns the Go server's name for a remote, without secrets: urls=["..."], account="...". */
slice opt_remote_name(const struct leaf_remote *remote, struct arena *a);

/* Returns NULL if a reload may change block `a` to `b`, otherwise a text such as `field "Port": old=1,
 * new=2`. */
const char *opt_leafnodes_unreloadable_change(const struct opt_leafnodes *a, const struct opt_leafnodes *b,
                                              struct arena *arena);
/* Like opt_leafnodes_unreloadable_change, for two remotes with the same name. */
const char *opt_remote_unreloadable_change(const struct leaf_remote *a, const struct leaf_remote *b,
                                           struct arena *arena);
/* Formats the setting as the Go server logs it, such as "{s2_fast []}". A NULL `c` means the default. */
slice opt_compression_text(const struct opt_compression *c, struct arena *arena);

#endif
