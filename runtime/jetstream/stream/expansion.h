/* expansion.h: turns many wildcard filters into the literal subjects that a store has for them, in steps.
 *
 * A filter such as "a.*.b" may have to look at every subject of the stream, and a request may have thousands.
 * A subject that first appears during the expansion may be missed.
 *
 * Owner: the store's thread. A zeroed struct is ready. */
#ifndef JETSTREAM_EXPANSION_H
#define JETSTREAM_EXPANSION_H

#include "base/names.h"
#include "store/listing.h"

#define EXPANSION_SUBJECTS_MAX 16384

struct expansion {
    bool begun;
    struct subject_walk walk; /* The progress within the filter `next`. */
    size_t next;              /* the first filter that is not expanded yet */
    /* The subjects found so far. Each value is the allocation that holds its name. */
    struct names found;
    slice *subjects; /* the same names as a list, once complete */
};

/* Returns true if one store call with these filters could take longer than a step. */
bool expansion_is_needed(struct store *, struct store_filter);
/* Takes the next step; call it again with the same filters after STORE_MORE. Subjects whose messages all
 * come after `up_to` are left out. With STORE_OK,
 * *literals is valid until expansion_free. STORE_NOT_FOUND: nothing matches. STORE_TOO_MANY: more than
 * EXPANSION_SUBJECTS_MAX subjects do. */
enum store_rc expansion_step(struct expansion *, struct store *, struct store_filter, uint64_t up_to,
                             size_t budget, struct store_filter *literals);
/* Frees the subjects and leaves a zeroed struct. */
void expansion_free(struct expansion *);

#endif
