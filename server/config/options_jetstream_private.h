/* options_jetstream_private.h: reads the jetstream keys of the server and of accounts. Private to this
 * directory.
 *
 * The functions run on the thread that loads the options. They report errors to the reader, and return false
 * if one ends the enclosing block (options_read_private.h). */
#ifndef SERVER_OPTIONS_JETSTREAM_PRIVATE_H
#define SERVER_OPTIONS_JETSTREAM_PRIVATE_H

#include "server/config/options_read_private.h"

/* The opt_setter of the top-level key. `into` is the struct options. */
bool opt_read_jetstream(struct opt_reader *r, void *into, const struct cfg_entry *e);
/* The opt_setter of store_dir, which is also a top-level key. `into` is the struct opt_jetstream. */
bool opt_set_store_dir(struct opt_reader *r, void *into, const struct cfg_entry *e);
/* Reads an account's jetstream key into *out. Limits that it omits are unlimited. */
bool opt_read_account_jetstream(struct opt_reader *r, const struct cfg_entry *e,
                                struct account_jetstream *out);

/* options_tier.c: the block jetstream.tier. */
extern const struct opt_block opt_tier_block;
bool opt_set_tier(struct opt_reader *r, void *into, const struct cfg_entry *e);

#endif
