#include "jetstream/config/overlap.h"

enum overlap overlap_find(const slice *subjects, size_t count, subject_relation relation, size_t *work,
                          size_t *first)
{
    struct overlap_index set;
    enum overlap found = OVERLAP_NONE;
    if (count < 2)
        return found;
    if (!overlap_index_init(&set, subjects, count))
        return OVERLAP_TOO_MUCH;
    for (size_t i = 0; i < count && found == OVERLAP_NONE; i++) {
        if (overlap_index_find(&set, &subjects[i], relation, work) != NULL)
            found = OVERLAP_FOUND;
        else if (*work > JS_WORK_MAX)
            found = OVERLAP_TOO_MUCH;
        *first = i;
    }
    overlap_index_free(&set);
    return found;
}
