/* options_cluster.h: the cluster block and the flags on it, for options_*.c. */
#ifndef SERVER_OPTIONS_CLUSTER_H
#define SERVER_OPTIONS_CLUSTER_H

#include "server/config/flags.h"
#include "server/config/options_read.h"

/* The top-level key; `into` is struct options. */
bool opt_read_cluster(struct opt_reader *r, void *into, const struct cfg_entry *e);

/* Defaults, when all else has been read. */
void opt_end_cluster(struct opt_reader *r);
/* Lays the flags over the block; false after an error. */
bool opt_apply_cluster_flags(struct opt_reader *r, const struct flags *f);

#endif
