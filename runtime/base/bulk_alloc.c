#include "base/bulk_alloc.h"

#include <stdlib.h>

__attribute__((weak)) void *bulk_alloc(size_t size)
{
    return malloc(size);
}
