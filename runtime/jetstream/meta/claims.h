/* claims.h: which subjects of an account belong to which stream.
 *
 * Sorted by what stands before the first wildcard: two patterns can only have a subject in common when one of
 * these beginnings begins the other. So asking looks at few of them, whatever their number; adding and
 * removing pass once over all. Subjects stay where they are: their owner removes them before they go. A
 * zeroed struct is empty; free `items`. */
#ifndef JETSTREAM_CLAIMS_H
#define JETSTREAM_CLAIMS_H

#include <midge/json.h>

struct claim {
    slice subject;
    size_t fixed; /* bytes before the first wildcard */
    const void *owner;
};

struct claims {
    struct claim *items;
    size_t count;
    size_t cap;
};

/* Room for so many more; false without memory. */
bool claims_reserve(struct claims *, size_t more);
/* With room for them. */
void claims_add(struct claims *, const struct codec_json_strings *subjects, const void *owner);
void claims_remove(struct claims *, const void *owner);
/* Returns an owner other than `owner` whose subjects overlap these, or NULL. */
const void *claims_clash(const struct claims *, const struct codec_json_strings *subjects, const void *owner);

#endif
