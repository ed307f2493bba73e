/* Reads the numbers in the names of block files. */
#include "store/file/state/state.h"

#include <stdio.h>

int block_number_compare(const void *a, const void *b)
{
    uint32_t x = *(const uint32_t *)a, y = *(const uint32_t *)b;
    return (x > y) - (x < y);
}

bool block_numbers_have(const struct block_numbers *n, uint32_t number)
{
    return bsearch(&number, n->numbers, n->count, sizeof number, block_number_compare) != NULL;
}

/* Returns N for a name that is N followed by the suffix, and otherwise 0. N is decimal, without leading
 * zeros, and at most 2^32-1. */
uint32_t fs_block_number(const char *name, const char *suffix)
{
    uint64_t n = 0;
    const char *p = name;
    for (; *p >= '0' && *p <= '9'; p++) {
        n = n * 10 + (uint64_t)(*p - '0');
        if (n > UINT32_MAX || (n == 0 && p[1] != suffix[0]))
            return 0;
    }
    return p > name && strcmp(p, suffix) == 0 ? (uint32_t)n : 0;
}

void fs_numbered_path(const struct file_store *fs, uint32_t block, const char *suffix,
                      char path[DISK_PATH_MAX])
{
    snprintf(path, DISK_PATH_MAX, "%s/%u%s", fs->msgs, block, suffix);
}
