/* transform_private.h: a compiled transform. Private to transform.c, which makes it, and transform_apply.c.
 */
#ifndef INTEREST_TRANSFORM_PRIVATE_H
#define INTEREST_TRANSFORM_PRIVATE_H

#include "codec/transform_lex.h"
#include "interest/transform.h"

struct step {
    enum transform_function function;
    /* The function's numeric argument: a partition count, a range, a position or a length. */
    int32_t number;
    uint32_t token_count; /* The number of source token indexes in `tokens`. */
    const uint32_t *tokens;
    slice text; /* the literal token, or what to split at */
};

struct transform {
    slice source, destination;
    bool identity;
    bool tail;            /* `>` on both sides: what it matched follows the last step */
    size_t source_tokens; /* The number of tokens in the source, including a `>`. */
    size_t step_count;    /* The number of tokens in the destination, not including a `>`. */
    size_t token_room;
    uint32_t *tokens; /* The storage for the source token indexes of all steps. */
    struct step steps[];
};

/* Classifies a token of a destination, and stores the arguments of its function in `*args`. */
enum transform_function transform_token(slice token, slice *args);

#endif
