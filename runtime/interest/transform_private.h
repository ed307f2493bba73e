/* transform_private.h: a compiled transform. Private to transform.c, which makes it, and transform_apply.c.
 */
#ifndef INTEREST_TRANSFORM_PRIVATE_H
#define INTEREST_TRANSFORM_PRIVATE_H

#include "codec/transform_lex.h"
#include "interest/transform.h"

struct step {
    enum transform_function function;
    int32_t number;       /* parts, position or length */
    uint32_t token_count; /* of the source */
    const uint32_t *tokens;
    slice text; /* the literal token, or what to split at */
};

struct transform {
    slice source, destination;
    bool identity;
    bool tail;            /* `>` on both sides: what it matched follows the last step */
    size_t source_tokens; /* the `>` counts */
    size_t step_count;    /* ... does not */
    size_t token_room;
    uint32_t *tokens; /* of all steps */
    struct step steps[];
};

/* What a token of a destination is, and the arguments of its function. */
enum transform_function transform_token(slice token, slice *args);

#endif
