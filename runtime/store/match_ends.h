/* match_ends.h: finds the first and the last match of a filter without counting the matches.
 *
 * For all kinds of store. Owner thread: the store's. */
#ifndef STORE_MATCH_ENDS_H
#define STORE_MATCH_ENDS_H

#include "store/store.h"

/* Sets *first and *last, either of which may be NULL, to 0 if nothing matches. It reads synchronously, from
 * each end of the store to the nearest match, or else walks the filter's part of the subject index. Errors
 * are those of store_filtered_state. */
enum store_rc store_match_ends(struct store *, slice filter, uint64_t *first, uint64_t *last);

#endif
