/* Applies a compiled transform to subjects, and reverses it. */
#include "interest/transform_private.h"

#include "base/array.h"
#include "base/hash.h"
#include "interest/token.h"
#include "base/size.h"
#include <stdio.h>
#include <stdlib.h>

/* Returns the subject from its n-th token on, counted from 0, or an empty slice if it has too few tokens. */
static slice from_token(slice subject, size_t n)
{
    while (n-- > 0) {
        const uint8_t *dot = subject.len == 0 ? NULL : memchr(subject.ptr, '.', subject.len);
        if (dot == NULL)
            return SLICE_EMPTY;
        subject = slice_from(subject, (size_t)(dot - subject.ptr) + 1);
    }
    return subject;
}

static slice token_at(slice subject, size_t n)
{
    return first_token(from_token(subject, n));
}

static void put_number(struct codec_out *out, uint32_t n)
{
    char text[11];
    int len = snprintf(text, sizeof text, "%u", n);
    codec_out_put(out, slice_make(text, (size_t)len));
}

static uint32_t fnv1a(uint32_t hash, slice bytes)
{
    for (size_t i = 0; i < bytes.len; i++)
        hash = (hash ^ bytes.ptr[i]) * 16777619U;
    return hash;
}

static void put_partition(const struct step *s, slice subject, struct codec_out *out)
{
    uint32_t hash = 2166136261U;
    for (uint32_t i = 0; i < s->token_count; i++)
        hash = fnv1a(hash, token_at(subject, s->tokens[i]));
    if (s->token_count == 0)
        hash = fnv1a(hash, subject);
    put_number(out, s->number == 0 ? 0 : hash % (uint32_t)s->number);
}

static void put_random(const struct step *s, uint64_t random, struct codec_out *out)
{
    int64_t positive = (int64_t)(random >> 33);
    put_number(out, s->number == 0 ? 0 : (uint32_t)(positive % s->number));
}

/* Appends the token with a dot inserted at offset `at`, unless that offset is at either end. */
static void put_cut(slice token, size_t at, struct codec_out *out)
{
    codec_out_put(out, slice_first(token, at));
    if (at > 0 && at < token.len)
        codec_out_byte(out, '.');
    codec_out_put(out, slice_from(token, at));
}

/* Appends the token as dot-separated slices. The first has `first` bytes (0 omits it), the others `size`
 * bytes. */
static void put_slices(slice token, size_t first, size_t size, struct codec_out *out)
{
    codec_out_put(out, slice_first(token, first));
    for (token = slice_from(token, first); token.len > 0; token = slice_from(token, size)) {
        if (first > 0)
            codec_out_byte(out, '.');
        first = size;
        size = size < token.len ? size : token.len;
        codec_out_put(out, slice_first(token, size));
    }
}

/* Returns the bytes up to the next separator, and advances `rest` past that separator. An empty separator
 * splits after each UTF-8 character. */
static slice next_piece(slice *rest, slice separator)
{
    slice piece = *rest;
    if (separator.len == 0) {
        piece.len = 1;
        while (piece.len < rest->len && (rest->ptr[piece.len] & 0xc0) == 0x80)
            piece.len++;
    } else {
        const uint8_t *at = memmem(rest->ptr, rest->len, separator.ptr, separator.len);
        if (at != NULL)
            piece.len = (size_t)(at - rest->ptr);
    }
    size_t taken = piece.len + separator.len;
    *rest = slice_from(*rest, taken < rest->len ? taken : rest->len);
    return piece;
}

/* Appends the token with a dot for each separator, and omits empty pieces. As in the Go server, a token that
 * begins with two separators yields a leading dot, and so an invalid subject. */
static void put_split(slice token, slice separator, struct codec_out *out)
{
    bool dot = false;
    for (bool first = true; token.len > 0; first = false) {
        slice piece = next_piece(&token, separator);
        if (piece.len > 0 && dot)
            codec_out_byte(out, '.');
        codec_out_put(out, piece);
        dot = !first || piece.len > 0;
    }
}

static void put_token_function(const struct step *s, slice token, struct codec_out *out)
{
    size_t n = size_clamp(s->number);
    /* The token is too short to cut, or the function has no positive length. */
    if (n == 0 || n >= token.len) {
        codec_out_put(out, token);
        return;
    }
    switch (s->function) {
    case TRANSFORM_SPLIT_LEFT:
        put_cut(token, n, out);
        break;
    case TRANSFORM_SPLIT_RIGHT:
        put_cut(token, token.len - n, out);
        break;
    case TRANSFORM_SLICE_LEFT:
        put_slices(token, 0, n, out);
        break;
    case TRANSFORM_SLICE_RIGHT:
        put_slices(token, token.len % n, n, out);
        break;
    case TRANSFORM_LEFT:
        codec_out_put(out, slice_first(token, n));
        break;
    default: /* TRANSFORM_RIGHT */
        codec_out_put(out, slice_from(token, token.len - n));
        break;
    }
}

static void put_step(const struct step *s, slice subject, uint64_t random, struct codec_out *out)
{
    switch (s->function) {
    case TRANSFORM_LITERAL:
        codec_out_put(out, s->text);
        break;
    case TRANSFORM_PARTITION:
        put_partition(s, subject, out);
        break;
    case TRANSFORM_RANDOM:
        put_random(s, random, out);
        break;
    case TRANSFORM_SPLIT:
        put_split(token_at(subject, s->tokens[0]), s->text, out);
        break;
    default:
        put_token_function(s, token_at(subject, s->tokens[0]), out);
        break;
    }
}

bool transform_matches(const struct transform *t, slice subject)
{
    return codec_subject_is_literal(subject) && codec_subject_matches(t->source, subject);
}

bool transform_is_random(const struct transform *t)
{
    for (size_t i = 0; i < t->step_count; i++) {
        if (t->steps[i].function == TRANSFORM_RANDOM)
            return true;
    }
    return false;
}

void transform_apply(const struct transform *t, slice subject, uint64_t random, struct codec_out *out)
{
    if (t->identity) {
        codec_out_put(out, subject);
        return;
    }
    for (size_t i = 0; i < t->step_count; i++) {
        if (i > 0)
            codec_out_byte(out, '.');
        put_step(&t->steps[i], subject, hash_fold(random ^ (i + 1), 0x9e3779b97f4a7c15U), out);
    }
    if (t->tail) {
        if (t->step_count > 0)
            codec_out_byte(out, '.');
        codec_out_put(out, from_token(subject, t->source_tokens - 1));
    }
}

/* ---- reversing ---- */

/* Stores in `*asked` the value that the pattern requires of one source token. A literal takes precedence over
 * `*`. Returns false if the pattern requires two different literals. */
static bool required_token(const struct transform *t, slice pattern, size_t source_token, slice *asked)
{
    *asked = SLICE_LIT("*");
    for (size_t i = 0; i < t->step_count; i++) {
        const struct step *s = &t->steps[i];
        if (s->function != TRANSFORM_WILDCARD || s->tokens[0] != source_token)
            continue;
        slice token = token_at(pattern, i);
        if (token_is_star(token))
            continue;
        if (!token_is_star(*asked) && !slice_eq(*asked, token))
            return false;
        *asked = token;
    }
    return true;
}

bool transform_undo(const struct transform *t, slice pattern, struct codec_out *out)
{
    slice rest = t->source, token;
    if (t->identity) {
        codec_out_put(out, pattern);
        return true;
    }
    for (size_t i = 0; codec_subject_token(&rest, &token); i++) {
        if (i > 0)
            codec_out_byte(out, '.');
        if (token_is_gt(token))
            token = from_token(pattern, t->step_count);
        else if (token_is_star(token) && !required_token(t, pattern, i, &token))
            return false;
        codec_out_put(out, token);
    }
    return true;
}

void transform_pattern(slice destination, struct codec_out *out)
{
    slice rest = destination, token, args;
    for (bool first = true; codec_subject_token(&rest, &token); first = false) {
        if (!first)
            codec_out_byte(out, '.');
        codec_out_put(out, transform_token(token, &args) == TRANSFORM_WILDCARD ? SLICE_LIT("*") : token);
    }
}

void transform_markers(slice pattern, struct codec_out *out)
{
    slice rest = pattern, token;
    uint32_t n = 0;
    for (bool first = true; codec_subject_token(&rest, &token); first = false) {
        if (!first)
            codec_out_byte(out, '.');
        if (token_is_star(token)) {
            codec_out_byte(out, '$');
            put_number(out, ++n);
        } else {
            codec_out_put(out, token);
        }
    }
}

/* Returns the next wildcard reference of a destination, or an empty slice. */
static slice next_marker(slice *rest)
{
    slice token, args;
    while (codec_subject_token(rest, &token)) {
        if (transform_token(token, &args) == TRANSFORM_WILDCARD)
            return token;
    }
    return SLICE_EMPTY;
}

struct transform *transform_reverse(const struct transform *t, char *err, size_t err_size)
{
    SCOPED_OUT from = MUST_OUT, to = MUST_OUT;
    slice markers = t->destination, rest = t->source, token;
    transform_pattern(t->destination, &from);
    for (bool first = true; codec_subject_token(&rest, &token); first = false) {
        if (!first)
            codec_out_byte(&to, '.');
        codec_out_put(&to, token_is_star(token) ? next_marker(&markers) : token);
    }
    return transform_new(codec_out_slice(&from), codec_out_slice(&to), TRANSFORM_ANY, err, err_size);
}
