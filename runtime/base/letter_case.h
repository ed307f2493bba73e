/* letter_case.h: lower case for UTF-8 text, such as server tags, without a locale.
 *
 * It covers the Latin, Greek, Cyrillic and Armenian alphabets. A letter keeps its length in bytes, and
 * invalid UTF-8 stays as it is. The functions are pure, and any thread may call them. */
#ifndef BASE_LETTER_CASE_H
#define BASE_LETTER_CASE_H

#include <midge/slice.h>

/* Converts the text in place. */
void text_to_lower(uint8_t *text, size_t len);
/* Returns whether the texts are equal in lower case. */
bool text_equal_lower(slice a, slice b);

#endif
