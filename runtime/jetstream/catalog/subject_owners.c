#include "base/array.h"
#include "jetstream/catalog/subject_owners.h"
#include "jetstream/config/overlap_index.h"
#include <midge/subject.h>
#include <stdlib.h>
#include <string.h>

/* Above this many subjects, indexing them and passing once over all owned subjects is cheaper than a search
 * for each. */
enum { FEW_SUBJECTS = 16 };

static size_t literal_prefix_len(slice subject)
{
    slice rest = subject, token;
    while (codec_subject_token(&rest, &token)) {
        if (slice_eq_str(token, "*") || slice_eq_str(token, ">"))
            return (size_t)(token.ptr - subject.ptr);
    }
    return subject.len;
}

static slice literal_prefix(const struct owned_subject *c)
{
    return slice_first(c->subject, c->fixed);
}

static int compare_prefixes(const void *a, const void *b)
{
    return slice_cmp(literal_prefix(a), literal_prefix(b));
}

/* Returns the index of the first entry whose literal prefix is not less than `start`. */
static size_t place_of(const struct subject_owners *c, slice start)
{
    size_t low = 0, high = c->count;
    while (low < high) {
        size_t mid = low + (high - low) / 2;
        if (slice_cmp(literal_prefix(&c->items[mid]), start) < 0)
            low = mid + 1;
        else
            high = mid;
    }
    return low;
}

void subject_owners_add(struct subject_owners *c, const struct codec_json_strings *subjects,
                        const void *owner)
{
    size_t old = c->count, more = subjects->count;
    if (more == 0)
        return;
    /* Sort the new entries in spare space at the array's end, then merge them with the old ones. */
    ARRAY_MUST_RESERVE(c->items, c->cap, old + 2 * more, 0);
    struct owned_subject *fresh = c->items + old + more;
    for (size_t i = 0; i < more; i++)
        fresh[i] = (struct owned_subject){subjects->items[i], literal_prefix_len(subjects->items[i]), owner};
    qsort(fresh, more, sizeof(*fresh), compare_prefixes);
    c->count += more;
    while (more-- > 0) {
        const size_t at =
            place_of(&(struct subject_owners){.items = c->items, .count = old}, literal_prefix(&fresh[more]));
        memmove(c->items + at + more + 1, c->items + at, (old - at) * sizeof *fresh);
        c->items[at + more] = fresh[more];
        old = at;
    }
}

void subject_owners_remove(struct subject_owners *c, const void *owner)
{
    size_t kept = 0;
    for (size_t i = 0; i < c->count; i++) {
        if (c->items[i].owner != owner)
            c->items[kept++] = c->items[i];
    }
    c->count = kept;
}

/* A search calls `visit` for the owner of each overlapping subject, until `visit` returns true. */
struct search {
    slice subject;
    bool (*visit)(void *ctx, const void *owner);
    void *ctx;
};

/* Searches the entries whose literal prefix starts with `start`, or equals it if `exactly` is set. Returns
 * the owner for which `visit` returned true, or NULL. */
static const void *find_owner_by_literal_prefix(const struct subject_owners *c, slice start, bool exactly,
                                                const struct search *s)
{
    for (size_t i = place_of(c, start); i < c->count; i++) {
        const struct owned_subject *owned_subject = &c->items[i];
        if (!slice_starts(literal_prefix(owned_subject), start) ||
            (exactly && owned_subject->fixed != start.len))
            return NULL;
        if (codec_subject_collide(owned_subject->subject, s->subject) &&
            s->visit(s->ctx, owned_subject->owner))
            return owned_subject->owner;
    }
    return NULL;
}

static const void *search_all(const struct subject_owners *c, const struct search *s,
                              bool skips_leading_wildcards)
{
    const slice subject = s->subject;
    size_t fixed = literal_prefix_len(subject);
    /* First search the patterns that share leading tokens with this subject and continue with a wildcard. */
    for (size_t i = skips_leading_wildcards; i < fixed; i++) {
        bool boundary = i == 0 || subject.ptr[i - 1] == '.';
        const void *other =
            boundary ? find_owner_by_literal_prefix(c, slice_first(subject, i), true, s) : NULL;
        if (other != NULL)
            return other;
    }
    /* Then search the entries that start with its whole literal prefix. For a literal subject, only an equal
     * prefix can match. */
    return find_owner_by_literal_prefix(c, slice_first(subject, fixed), fixed == subject.len, s);
}

static bool differs_from_given_owner(void *ctx, const void *owner)
{
    return owner != *(const void **)ctx;
}

static const void *find_overlap_of_subject(const struct subject_owners *c, slice subject, const void *owner,
                                           bool skips_leading_wildcards)
{
    return search_all(c, &(struct search){subject, differs_from_given_owner, (void *)&owner},
                      skips_leading_wildcards);
}

struct each {
    void (*fn)(void *ctx, const void *owner);
    void *ctx;
};

static bool pass_owner_to_callback(void *ctx, const void *owner)
{
    const struct each *e = ctx;
    e->fn(e->ctx, owner);
    return false;
}

void subject_owners_each(const struct subject_owners *c, slice pattern,
                         void (*fn)(void *ctx, const void *owner), void *ctx)
{
    (void)search_all(c, &(struct search){pattern, pass_owner_to_callback, &(struct each){fn, ctx}}, false);
}

/* Tests only whether the first byte lies between those of the first and the last subject, which are sorted.
 * Subjects that begin with a wildcard come first, and make the result true. */
bool subject_owners_may_match(const struct subject_owners *c, slice literal)
{
    return c->count > 0 &&
           (c->items[0].fixed == 0 || (literal.ptr[0] >= c->items[0].subject.ptr[0] &&
                                       literal.ptr[0] <= c->items[c->count - 1].subject.ptr[0]));
}

const void *subject_owners_find(const struct subject_owners *c, slice pattern, bool skips_leading_wildcards)
{
    return find_overlap_of_subject(c, pattern, NULL, skips_leading_wildcards);
}

const void *subject_owners_find_overlap(const struct subject_owners *c,
                                        const struct codec_json_strings *subjects, const void *owner)
{
    struct overlap_index set;
    const void *other = NULL;
    size_t work = 0;
    if (subjects->count <= FEW_SUBJECTS) {
        for (size_t i = 0; other == NULL && i < subjects->count; i++)
            other = find_overlap_of_subject(c, subjects->items[i], owner, false);
        return other;
    }
    overlap_index_init(&set, subjects->items, subjects->count);
    for (size_t i = 0; other == NULL && i < c->count; i++) {
        const struct owned_subject *owned_subject = &c->items[i];
        if (owned_subject->owner != owner &&
            overlap_index_find(&set, &owned_subject->subject, codec_subject_collide, &work) != NULL)
            other = owned_subject->owner;
    }
    overlap_index_free(&set);
    return other;
}
