/* container_of.h: finds a struct from a pointer to one of its members. */
#ifndef BASE_CONTAINER_OF_H
#define BASE_CONTAINER_OF_H

#include <stddef.h>

static inline void *container_at(const void *member, size_t offset)
{
    return member == NULL ? NULL : (char *)member - offset;
}

/* Returns the `type` whose `member` lies at `ptr`, or NULL if `ptr` is NULL. */
#define CONTAINER_OF(ptr, type, member) ((type *)container_at(ptr, offsetof(type, member)))

#endif
