/* transform.h: subject transforms, which map a subject by a source pattern and a destination with functions
 * in it.
 *
 *     orders.*.*   ->  eu.$2.{{partition(8,1)}}      orders.new.ada  ->  eu.ada.3
 *
 * Account mappings, imports, streams and their sources, republishing: all use this syntax. A token of
 * the destination is literal or one function; N counts the `*` of the source from 1, and stands for its
 * token:
 *
 *     $N, {{wildcard(N)}}         the token
 *     {{partition(n)}}            0 .. n-1, by the FNV-1a hash of the whole subject
 *     {{partition(n,N,..)}}       ... of these tokens, concatenated
 *     {{random(n)}}               0 .. n-1
 *     {{split(N,text)}}           the token, a dot wherever the text stood
 *     {{splitFromLeft(N,i)}}      ... a dot after i bytes; splitFromRight: before the last i
 *     {{sliceFromLeft(N,i)}}      ... a dot after every i bytes; sliceFromRight: counted from its end
 *     {{left(N,i)}}, {{right(N,i)}}   its first, or last, i bytes
 *
 * A `>` at the end must stand on both sides. Names may begin in either case, blanks may stand around them. An
 * N of 0 or below is the subject's first token, as in the Go server.
 *
 * A transform never changes: any thread may use it. Nothing but transform_new and transform_reverse
 * allocates.
 *
 * Tests: test_transform */
#ifndef INTEREST_TRANSFORM_H
#define INTEREST_TRANSFORM_H

#include <midge/memory.h>

struct transform;

enum transform_use {
    TRANSFORM_ANY,
    /* The transform must be reversible: it may use only wildcard references, as many as the source has. */
    TRANSFORM_IMPORT,
};

enum { TRANSFORM_ERROR_MAX = 512 }; /* room for the usual error text; a longer one is cut */

/* Compiles a transform, which the caller frees. An empty source is `>`. An empty destination leaves subjects
 * unchanged. On failure it returns NULL, with the Go server's error text in `err`. */
struct transform *transform_new(slice source, slice destination, enum transform_use use, char *err,
                                size_t err_size);
void transform_free(struct transform *t); /* NULL is fine */

/* Returns whether source and destination form a valid mapping in a configuration. It is stricter than
 * transform_new: it allows no blanks outside functions. The error texts are those of the Go server's
 * ValidateMapping. */
bool transform_check(slice source, slice destination, char *err, size_t err_size);

slice transform_destination(const struct transform *t);

/* Returns whether the subject is literal and matches the transform's source. */
bool transform_matches(const struct transform *t, slice subject);

/* Appends the transformed form of a matching subject. `random` is a uniformly distributed number from which
 * {{random()}} takes its value. The result may be longer than the subject, so check codec_out_ok. */
void transform_apply(const struct transform *t, slice subject, uint64_t random, struct codec_out *out);
/* Returns whether the result depends on `random`. */
bool transform_is_random(const struct transform *t);

/* [TRANSFORM_IMPORT] Append the pattern of those source subjects that become a subject of `pattern`, which
 * must be a subset of transform_pattern(destination). false when there are none. */
bool transform_undo(const struct transform *t, slice pattern, struct codec_out *out);

/* [TRANSFORM_IMPORT] Returns a new transform in the reverse direction, for requests. It maps subjects of
 * transform_pattern(destination) to those of the source, whose i-th `*` takes the i-th wildcard reference of
 * the destination. That is the exact inverse for one or two wildcards and for swaps. It is not when three
 * wildcards rotate, but it matches the Go server. */
struct transform *transform_reverse(const struct transform *t, char *err, size_t err_size);

/* Append the destination as a pattern: `y.$2.{{wildcard(1)}}` is `y.*.*`. */
void transform_pattern(slice destination, struct codec_out *out);

/* Append a pattern as a destination that changes nothing: `y.*.*` is `y.$1.$2`. */
void transform_markers(slice pattern, struct codec_out *out);

#endif
