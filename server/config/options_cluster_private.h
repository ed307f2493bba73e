/* options_cluster_private.h: reads the cluster block and the command-line flags that override it. Private to
 * this directory. The functions run on the thread that loads the options, and report errors to the reader
 * (options_read_private.h). */
#ifndef SERVER_OPTIONS_CLUSTER_PRIVATE_H
#define SERVER_OPTIONS_CLUSTER_PRIVATE_H

#include "server/config/flags.h"
#include "server/config/options_read_private.h"

/* The opt_setter of the top-level key. `into` is the struct options. */
bool opt_read_cluster(struct opt_reader *r, void *into, const struct cfg_entry *e);

/* Adds the system account to the pinned accounts, unless pooling is off. Call it after everything else has
 * been read. */
void opt_end_cluster(struct opt_reader *r);
/* Overrides the block with the flags that are set. Returns false after it has reported an error. */
bool opt_apply_cluster_flags(struct opt_reader *r, const struct flags *f);

#endif
