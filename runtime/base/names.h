/* names.h: a map from names to pointers, sorted in byte order.
 *
 * It is a sorted array. A lookup costs O(log n), and an insertion or removal moves the later items. Access by
 * index takes constant time, which paged lists need. Names are not copied: the values own them. A zeroed
 * struct is empty; free `items`. One owner. */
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

/* Returns the value of that name, or NULL. */
void *names_get(const struct names *, slice name);
/* Adds a name that is not in the map yet. The value must not be NULL. */
void names_put(struct names *, slice name, void *value);
/* Removes the name and returns its value, or NULL if there is none. */
void *names_take(struct names *, slice name);

#endif
