/* names.h: things by their names, in byte order.
 *
 * A sorted array: finding costs O(log n), adding and taking out move what stands behind; the n-th is there at
 * once, which is what lists and their pages want. Names belong to the things. A zeroed struct is empty; free
 * `items`. One owner. */
#ifndef BASE_NAMES_H
#define BASE_NAMES_H

#include <midge/slice.h>

struct named {
    slice name;
    void *value;
};

struct names {
    struct named *items;
    size_t count;
    size_t cap;
};

/* NULL: there is none of that name. */
void *names_get(const struct names *, slice name);
/* Makes room for one more, so that the next names_put succeeds. Returns false on allocation failure. */
bool names_reserve(struct names *);
/* A name that is not there yet, for a value that is not NULL. false without memory. */
bool names_put(struct names *, slice name, void *value);
/* Take out; NULL when there was none. */
void *names_take(struct names *, slice name);

#endif
