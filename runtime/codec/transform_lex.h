/* transform_lex.h: between subject transforms (interest/transform.c) and their lexer (grammar/transform.re).
 */
#ifndef CODEC_TRANSFORM_LEX_H
#define CODEC_TRANSFORM_LEX_H

#include <midge/slice.h>

/* The static library shows this symbol to the programs that link it, so it carries its prefix. */
#define transform_lex codec_transform_lex

/* What one token of a destination does. */
enum transform_function {
    TRANSFORM_LITERAL, /* stands for itself */
    TRANSFORM_WILDCARD,
    TRANSFORM_PARTITION,
    TRANSFORM_RANDOM,
    TRANSFORM_SPLIT,
    TRANSFORM_SPLIT_LEFT,
    TRANSFORM_SPLIT_RIGHT,
    TRANSFORM_SLICE_LEFT,
    TRANSFORM_SLICE_RIGHT,
    TRANSFORM_LEFT,
    TRANSFORM_RIGHT,
    TRANSFORM_UNKNOWN,
};

/* Removes `{{name(` from the front of *token and returns that function. Returns TRANSFORM_UNKNOWN, and
 * removes nothing, if the token does not begin so. */
enum transform_function transform_lex(slice *token);

#endif
