/* options_algorithms.h: `allowed_algorithms`, and the checks of configured keys against it and against what
 * OpenSSL offers. The functions run on the thread that loads the options, unless they are pure. */
#ifndef SERVER_OPTIONS_ALGORITHMS_H
#define SERVER_OPTIONS_ALGORITHMS_H

#include "server/config/options.h"

/* The opt_setter of `allowed_algorithms`. `into` is the struct options. */
bool opt_read_algorithms(struct opt_reader *r, void *into, const struct cfg_entry *e);
/* Returns an error if a configured key's algorithm is unsupported or not allowed, or NULL. */
const char *opt_check_algorithms(const struct options *o);
/* [pure] Returns the longest line that a client may send before it has logged in. */
uint32_t options_max_connect_line(const struct options *o);

#endif
