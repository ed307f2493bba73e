#include "jetstream/config/overlap_shapes.h"

#include "base/hash.h"
#include "base/must.h"

#include <midge/subject.h>
#include <stdlib.h>

enum { TOKENS_MAX = 32 };

struct shape {
    char text[2 * TOKENS_MAX]; /* a subject of this shape in which every literal token is "x" */
    size_t len;
    uint32_t literals; /* bit i: token i is literal */
};

struct sorting {
    const slice *subjects;
    size_t count;
    struct shape shapes[OVERLAP_SHAPES_MAX];
    size_t shape_count;
    uint8_t *shape_of; /* for each subject */
    uint64_t *hashes;  /* Scratch space for one hash for each subject. */
    bool *suspects;
};

static slice text_of(const struct shape *s)
{
    return slice_make(s->text, s->len);
}

static bool find_shape(slice subject, struct shape *s)
{
    slice token;
    s->len = s->literals = 0;
    if (!codec_subject_is_valid(subject))
        return false;
    for (unsigned i = 0; codec_subject_token(&subject, &token); i++) {
        if (i == TOKENS_MAX)
            return false;
        bool wild = token.len == 1 && (token.ptr[0] == '*' || token.ptr[0] == '>');
        if (i > 0)
            s->text[s->len++] = '.';
        s->text[s->len++] = (char)(wild ? token.ptr[0] : 'x');
        s->literals |= (uint32_t)!wild << i;
    }
    return true;
}

static bool sort_by_shape(struct sorting *s)
{
    for (size_t i = 0; i < s->count; i++) {
        struct shape shape;
        size_t k = 0;
        if (!find_shape(s->subjects[i], &shape))
            return false;
        while (k < s->shape_count && !slice_eq(text_of(&s->shapes[k]), text_of(&shape)))
            k++;
        if (k == OVERLAP_SHAPES_MAX)
            return false;
        if (k == s->shape_count)
            s->shapes[s->shape_count++] = shape;
        s->shape_of[i] = (uint8_t)k;
    }
    return true;
}

/* The hash needs no secret: a collision only makes a subject a suspect. */
static uint64_t hash_tokens(slice subject, uint32_t which)
{
    uint64_t hash = 1;
    for (slice token; which != 0 && codec_subject_token(&subject, &token); which >>= 1) {
        if ((which & 1) != 0)
            hash = hash_bytes(token, hash);
    }
    return hash;
}

static int compare_hashes(const void *a, const void *b)
{
    uint64_t x = *(const uint64_t *)a, y = *(const uint64_t *)b;
    return (x > y) - (x < y);
}

/* Marks the subjects of shape `a` that agree with another one of shape `b`. */
static void mark_suspects(struct sorting *s, size_t a, size_t b)
{
    uint32_t common = s->shapes[a].literals & s->shapes[b].literals;
    size_t n = 0;
    for (size_t i = 0; i < s->count; i++) {
        if (s->shape_of[i] == b)
            s->hashes[n++] = hash_tokens(s->subjects[i], common);
    }
    qsort(s->hashes, n, sizeof s->hashes[0], compare_hashes);
    for (size_t i = 0; i < s->count; i++) {
        if (s->shape_of[i] != a)
            continue;
        uint64_t hash = hash_tokens(s->subjects[i], common);
        const uint64_t *at = bsearch(&hash, s->hashes, n, sizeof hash, compare_hashes);
        s->suspects[i] |= at != NULL && (a != b || (at > s->hashes && at[-1] == hash) ||
                                         (at + 1 < s->hashes + n && at[1] == hash));
    }
}

bool *overlap_suspects(const slice *subjects, size_t count, subject_relation relation)
{
    struct sorting s = {.subjects = subjects,
                        .count = count,
                        .shape_of = must_malloc(count + 1),
                        .hashes = must_calloc(count + 1, sizeof(uint64_t)),
                        .suspects = must_calloc(count + 1, sizeof(bool))};
    bool ok = sort_by_shape(&s);
    for (size_t a = 0; ok && a < s.shape_count; a++) {
        for (size_t b = 0; b < s.shape_count; b++) {
            if (relation(text_of(&s.shapes[a]), text_of(&s.shapes[b])))
                mark_suspects(&s, a, b);
        }
    }
    free(s.shape_of);
    free(s.hashes);
    if (!ok)
        free(s.suspects);
    return ok ? s.suspects : NULL;
}
