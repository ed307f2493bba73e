/* subject_owners.h: an index from the subjects of an account to the streams that own them.
 *
 * Entries are sorted by their literal prefix, the bytes before the first wildcard. Two patterns can
 * overlap only if one prefix starts the other, so a lookup compares few entries. Adding and removing move
 * the later entries.
 *
 * The index borrows the subjects, so an owner must be removed before its subjects are freed. One thread
 * owns the index. Zeroed memory is an empty index; free `items` at the end. */
#ifndef JETSTREAM_SUBJECT_OWNERS_H
#define JETSTREAM_SUBJECT_OWNERS_H

#include <midge/json.h>

struct owned_subject {
    slice subject;
    size_t fixed; /* bytes before the first wildcard */
    const void *owner;
};

struct subject_owners {
    struct owned_subject *items;
    size_t count;
    size_t cap;
};

void subject_owners_add(struct subject_owners *, const struct codec_json_strings *subjects,
                        const void *owner);
/* Removes all subjects of the owner. */
void subject_owners_remove(struct subject_owners *, const void *owner);
/* Returns an owner other than `owner` whose subjects overlap these, or NULL. */
const void *subject_owners_find_overlap(const struct subject_owners *,
                                        const struct codec_json_strings *subjects, const void *owner);
/* Returns the owner of any subject that overlaps the pattern, or NULL. `skips_leading_wildcards` ignores
 * subjects that begin with a wildcard; it has an effect only if the pattern's first token is literal. */
const void *subject_owners_find(const struct subject_owners *, slice pattern, bool skips_leading_wildcards);
/* Calls `fn` for the owner of each subject that overlaps the valid pattern, in no order, and so possibly
 * several times for one owner. */
void subject_owners_each(const struct subject_owners *, slice pattern,
                         void (*fn)(void *ctx, const void *owner), void *ctx);
/* A quick test before subject_owners_find: if it returns false, no indexed subject matches `literal`. */
bool subject_owners_may_match(const struct subject_owners *, slice literal);

#endif
