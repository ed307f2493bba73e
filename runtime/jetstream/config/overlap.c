#include "jetstream/config/overlap.h"

#include "jetstream/config/overlap_shapes.h"

#include <stdlib.h>

/* If the subjects take more steps than this on average, the list has wildcards in different positions, and
 * overlap_suspects is used to prefilter it. */
enum { USUAL_STEPS = 32, SPARE_STEPS = 1000 };

enum overlap overlap_find(const slice *subjects, size_t count, subject_relation relation, size_t *work,
                          size_t *first)
{
    struct overlap_index set;
    enum overlap found = OVERLAP_NONE;
    if (count < 2)
        return found;
    overlap_index_init(&set, subjects, count);
    bool *suspects = NULL, asked = false;
    size_t before = *work;
    for (size_t i = 0; i < count && found == OVERLAP_NONE; i++) {
        if (!asked && *work - before > USUAL_STEPS * i + SPARE_STEPS) {
            suspects = overlap_suspects(subjects, count, relation);
            asked = true;
        }
        if ((suspects == NULL || suspects[i]) &&
            overlap_index_find(&set, &subjects[i], relation, work) != NULL)
            found = OVERLAP_FOUND;
        else if (*work > JS_WORK_MAX)
            found = OVERLAP_TOO_MUCH;
        *first = i;
    }
    free(suspects);
    overlap_index_free(&set);
    return found;
}
