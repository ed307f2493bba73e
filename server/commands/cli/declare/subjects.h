/* subjects.h: compares lists of subjects without comparing each pair. A list is a JSON array of strings.
 *
 * Results live in the current scope, and a failure ends the process (cli.h). */
#ifndef SERVER_CLI_DECLARE_SUBJECTS_H
#define SERVER_CLI_DECLARE_SUBJECTS_H

#include "jetstream/config/overlap_index.h"
#include "server/commands/cli/cli.h"

/* Returns the filters of a consumer's configuration or of a source. The list is never empty. */
slice subjects_filters_of(slice config);
/* Returns the subjects of `list` that no pattern contains. */
slice subjects_outside(slice list, slice patterns);
/* Returns the subjects of `list` that no pattern overlaps. */
slice subjects_apart(slice list, slice patterns);

/* The subjects of several owners. Add all before the first search. It starts zeroed. */
struct owned_subjects {
    struct codec_out subjects; /* of slices */
    struct overlap_index index;
};

void owned_subjects_add(struct owned_subjects *, slice list, const void *owner);
typedef bool (*subject_owner_test)(const void *owner, const void *ctx);
/* Returns an owner that `counts` accepts and that has a subject which overlaps one of `list`, or NULL. If
 * `subject` is not NULL, it gets the overlapping subject of `list`. The first search must be in the memory
 * scope of the set. */
const void *owned_subjects_find(struct owned_subjects *, slice list, subject_owner_test counts,
                                const void *ctx, slice *subject);
/* A subject_owner_test that accepts every owner except `ctx`. */
bool subject_owner_differs(const void *owner, const void *ctx);

#endif
