/* options_jetstream.h: the setters of the jetstream blocks, for options_*.c. */
#ifndef SERVER_OPTIONS_JETSTREAM_H
#define SERVER_OPTIONS_JETSTREAM_H

#include "server/config/options_read.h"

/* The top-level key; `into` is struct options. */
bool opt_read_jetstream(struct opt_reader *r, void *into, const struct cfg_entry *e);
/* store_dir, which may stand on the top level, too; `into` is struct opt_jetstream. */
bool opt_set_store_dir(struct opt_reader *r, void *into, const struct cfg_entry *e);
/* The key of an account. */
bool opt_read_account_jetstream(struct opt_reader *r, const struct cfg_entry *e,
                                struct account_jetstream *out);

#endif
