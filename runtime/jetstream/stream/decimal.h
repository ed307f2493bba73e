/* decimal.h: signed integers of any size, written as decimal text, for counter streams. The functions are
 * pure and may be called on any thread. */
#ifndef JETSTREAM_DECIMAL_H
#define JETSTREAM_DECIMAL_H

#include <midge/memory.h>

struct decimal {
    bool negative; /* false for zero */
    slice digits;  /* without leading zeros, so empty for zero; points into the parsed text */
};

/* Parses digits with an optional sign. Returns false and sets *out to zero if the text is not a number. */
bool decimal_read(slice text, struct decimal *out);
/* Returns the number with the opposite sign. The result shares the digits of the argument. */
struct decimal decimal_negated(struct decimal);
/* Appends a + b as text. The caller checks codec_out_ok for allocation failure. */
void decimal_add(struct codec_out *, struct decimal a, struct decimal b);

#endif
