/* spelling.h: finds the known word that a mistyped one resembles, for "did you mean" hints.
 *
 * Letter case, `_` and `-` do not count. A word of 4 to 7 letters may have one typo, and a longer one two. A
 * word of more than 40 letters resembles nothing. The functions are pure, and any thread may call them. */
#ifndef BASE_SPELLING_H
#define BASE_SPELLING_H

#include <midge/slice.h>

struct spelling {
    slice typed;
    slice nearest; /* the best of the offered words, or empty */
    size_t slips;  /* The largest edit distance that an offered word may have to become `nearest`. */
};

/* Starts a search for the known word that is nearest to `typed`. Pass each candidate to spelling_offer. */
struct spelling spelling_of(slice typed);
/* Makes `known` the nearest word if it is the best match so far. `known` must stay valid for as long as
 * `nearest` is used. */
void spelling_offer(struct spelling *s, slice known);
/* Returns the edit distance between the first 256 bytes of two texts. Letter case, `_` and `-` do count. */
size_t spelling_distance(slice a, slice b);

#endif
