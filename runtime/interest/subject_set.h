/* subject_set.h: a list of subject patterns, compiled to be asked often and from anywhere.
 *
 * Made once by adding, then never changed: from then on any thread may ask without a lock. It is a tree of
 * tokens; asking costs O(tokens) times the wildcards on the way, whatever the length of the list.
 *
 * An entry may carry a queue pattern: permissions of the form "subject queue". Such entries are told apart
 * from plain ones in every answer. */
#ifndef INTEREST_SUBJECT_SET_H
#define INTEREST_SUBJECT_SET_H

#include <midge/slice.h>

enum {
    SUBJECT_SET_TOKENS_MAX = 4096, /* of a pattern: more than a control line of default length can carry */
};

struct subject_set;

struct subject_set *subject_set_new(void);
void subject_set_free(struct subject_set *set);

/* Adds a copy of the pattern. Returns 0, or -EINVAL if it is invalid or has too many tokens. */
int subject_set_add(struct subject_set *set, slice pattern, slice queue);

struct subject_set_hit {
    bool plain;       /* an entry without queue matches */
    bool queued;      /* an entry with a queue does ... */
    bool queue_match; /* ... and the queue that was asked for is its queue or a subset of it */
};

/* Which kinds of entries match the subject, whose tokens (wildcards, too) are taken literally? */
struct subject_set_hit subject_set_ask(const struct subject_set *set, slice subject, slice queue);

/* Returns whether some subject matches both an entry and the pattern. An entry with a queue counts only if
 * `queue` is not empty and matches. The search visits several entries only for a pattern with wildcards. */
bool subject_set_overlaps(const struct subject_set *set, slice pattern, slice queue);
/* Returns the pattern of an entry that overlaps `pattern`, or an empty slice. The set owns it. */
slice subject_set_find_overlap(const struct subject_set *set, slice pattern, slice queue);

/* Returns whether one entry matches every subject of the pattern. Queues count as in subject_set_overlaps. */
bool subject_set_covers(const struct subject_set *set, slice pattern, slice queue);

/* Returns the pattern of an entry that matches the subject, or an empty slice. The set owns it. Queues count
 * as in subject_set_overlaps. Walks the whole list. */
slice subject_set_find(const struct subject_set *set, slice subject, slice queue);
/* Like subject_set_find, but returns the first entry for which `fits` is also true. */
slice subject_set_find_if(const struct subject_set *set, slice subject, slice queue,
                          bool (*fits)(slice entry, slice subject));

struct codec_out;
/* Appends a space and the pattern of each entry, except of those for a queue group other than `queue`. */
void subject_set_write_patterns(const struct subject_set *set, slice queue, struct codec_out *out);

#endif
