#include "described.h"

#include <stdio.h>

#define INTERVAL INT64_C(300000000000)

enum { MESSAGE = 128 };

void describe_segment(struct manifest *m, size_t subjects, uint32_t each, uint8_t flags, size_t budget)
{
    char name[40];
    struct tier_segment *s = calloc(1, sizeof *s);
    struct tier_row *rows = calloc(subjects, sizeof *rows);
    if (s == NULL || rows == NULL)
        abort();
    else
        manifest_reserve(m, 0);
    uint32_t bytes = (uint32_t)subjects * each * MESSAGE;
    int64_t time = INT64_C(1700000000000000000) + (int64_t)m->count * INTERVAL;
    *s = (struct tier_segment){.object = {.version = m->version += 8, .nonce = UINT64_MAX},
                               .layout = {bytes, bytes / 17, UINT32_MAX, bytes / 40, .flags = flags},
                               .first = m->uploaded + 1,
                               .last = m->uploaded + subjects * each,
                               .newest_ts = time,
                               .written_bytes = bytes,
                               .rows = rows,
                               .row_count = subjects};
    for (size_t i = 0; i < subjects; i++) {
        snprintf(name, sizeof name, "device.%05zu.temperature", i);
        rows[i] = (struct tier_row){manifest_intern(m, slice_str(name)),
                                    s->first + i,
                                    s->last - subjects + 1 + i,
                                    time - INTERVAL,
                                    each,
                                    each * MESSAGE};
    }
    m->uploaded = m->confirmed = m->evicted = s->last;
    manifest_insert(m, s);
    while (fold_next(m, budget, &s) == STORE_OK)
        continue;
}
