/* name_escape.h: puts any name into a subject or a file name, and reads it back.
 *
 * A name that fits its place stays as it is. Otherwise each "%", and each byte that does not fit, becomes "%"
 * and two hexadecimal digits. Escaped names therefore differ from each other, but one can equal a name that
 * needed no escape: callers try the unchanged text first. The functions are pure. */
#ifndef BASE_NAME_ESCAPE_H
#define BASE_NAME_ESCAPE_H

#include <midge/memory.h>
#include <midge/slice.h>

enum name_place {
    /* One or more tokens of a subject. Dots stay, as in the Go server's events, unless a token would be empty
     * or a wildcard. */
    NAME_IN_SUBJECT,
    /* Exactly one token of a subject. */
    NAME_AS_TOKEN,
    /* One component of a path. */
    NAME_AS_FILE,
};

/* Returns whether the name stays as it is in that place. "PING" fits no subject, because there it means all
 * accounts or servers. */
bool name_fits(slice name, enum name_place);
/* Appends the name, which takes at most three times its length. */
void name_put(struct codec_out *out, slice name, enum name_place);
/* Reverses name_put: appends the original name of the escaped `text` to `out`. Returns false if name_put
 * would not have produced `text` by escaping. */
bool name_unescape(struct codec_out *out, slice text, enum name_place);

#endif
