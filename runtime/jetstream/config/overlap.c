#include "jetstream/config/overlap.h"

enum overlap overlap_find(const slice *subjects, size_t count, subject_relation relation, size_t *work,
                          size_t *first)
{
    struct subject_set set;
    enum overlap found = OVERLAP_NONE;
    if (count < 2)
        return found;
    if (!subject_set_init(&set, subjects, count))
        return OVERLAP_TOO_MUCH;
    for (size_t i = 0; i < count && found == OVERLAP_NONE; i++) {
        if (subject_set_find(&set, &subjects[i], relation, work) != NULL)
            found = OVERLAP_FOUND;
        else if (*work > JS_WORK_MAX)
            found = OVERLAP_TOO_MUCH;
        *first = i;
    }
    subject_set_free(&set);
    return found;
}
