/* share_inputs.h: tells whether two configurations yield the same exports, imports and mappings, so that a
 * new accounts table can keep those of the previous one. Pure; any thread. */
#ifndef ACCOUNT_SHARE_INPUTS_H
#define ACCOUNT_SHARE_INPUTS_H

#include "account/share.h"

/* Returns everything that sharing_new reads from `cfg`, except the seed and the callback, as bytes that are
 * equal for equal configurations. The caller frees them. Returns an empty slice on allocation failure. */
slice sharing_inputs(const struct sharing_config *cfg);

#endif
