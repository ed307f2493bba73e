#include "jetstream/config/overlap_index.h"

#include "base/must.h"

#include <stdlib.h>

/* Members of a range this small, or this many tokens deep, are compared one by one. */
enum { SMALL_RANGE = 4, DEPTH_MAX = 32 };

/* The token that begins at byte `at`; empty after the subject's end. */
static slice token_at(slice subject, size_t at)
{
    if (at >= subject.len)
        return SLICE_EMPTY;
    const uint8_t *dot = memchr(subject.ptr + at, '.', subject.len - at);
    return slice_make(subject.ptr + at, dot == NULL ? subject.len - at : (size_t)(dot - subject.ptr) - at);
}

/* Byte order with the dot first, which is the order of the tokens. */
static int by_tokens(const void *a, const void *b)
{
    slice x = **(const slice *const *)a, y = **(const slice *const *)b;
    for (size_t i = 0; i < x.len && i < y.len; i++) {
        if (x.ptr[i] != y.ptr[i])
            return x.ptr[i] == '.' ? -1 : y.ptr[i] == '.' ? 1 : x.ptr[i] - y.ptr[i];
    }
    return (x.len > y.len) - (x.len < y.len);
}

void overlap_index_init(struct overlap_index *s, const slice *subjects, size_t count)
{
    *s = (struct overlap_index){.sorted = must_calloc(count + 1, sizeof(const slice *))};
    for (; s->count < count; s->count++)
        s->sorted[s->count] = &subjects[s->count];
    qsort(s->sorted, count, sizeof(const slice *), by_tokens);
}

void overlap_index_free(struct overlap_index *s)
{
    free(s->sorted);
    *s = (struct overlap_index){0};
}

struct query {
    const slice **sorted;
    const slice *subject;
    subject_relation relation;
    size_t work;
};

/* The members in [low, high) share their first `depth` tokens, and their next one begins at byte `at`. */
struct range {
    size_t low, high, at;
    unsigned depth;
};

/* The first member whose next token is above `token` or, without `after`, not below it. Doubles its stride
 * from the range's start, so a near result is cheap. */
static size_t bound(const struct query *q, const struct range *r, slice token, bool after)
{
    size_t low = r->low, high = r->high;
    for (size_t stride = 1; low < high; stride *= 2) {
        size_t half = (high - low) / 2, probe = low + (stride - 1 < half ? stride - 1 : half);
        if (slice_cmp(token_at(*q->sorted[probe], r->at), token) < (int)after)
            low = probe + 1;
        else
            high = probe;
    }
    return low;
}

/* The members of a range that continue with `token`. */
static struct range narrow(const struct query *q, struct range r, slice token)
{
    r.low = bound(q, &r, token, false);
    r.high = bound(q, &r, token, true);
    r.at += token.len + 1;
    r.depth++;
    return r;
}

static const slice *compare_each(struct query *q, struct range r)
{
    for (size_t i = r.low; i < r.high; i++) {
        q->work++;
        if (q->sorted[i] != q->subject && q->relation(*q->subject, *q->sorted[i]))
            return q->sorted[i];
    }
    return NULL;
}

/* `at` is where the query's next token begins. The recursion ends at DEPTH_MAX. */
static const slice *search(struct query *q, struct range r, size_t at)
{
    const slice *found = NULL;
    slice token = token_at(*q->subject, at);
    if (r.high - r.low <= SMALL_RANGE || r.depth == DEPTH_MAX || slice_eq_str(token, ">"))
        return compare_each(q, r);
    q->work++;
    if (token.len == 0)
        return compare_each(q, narrow(q, r, token));
    at += token.len + 1;
    if (!slice_eq_str(token, "*")) {
        found = compare_each(q, narrow(q, r, SLICE_LIT(">")));
        found = found != NULL ? found : search(q, narrow(q, r, token), at);
        return found != NULL ? found : search(q, narrow(q, r, SLICE_LIT("*")), at);
    }
    while (found == NULL && r.low < r.high) {
        slice next = token_at(*q->sorted[r.low], r.at);
        struct range group = narrow(q, r, next);
        found = slice_eq_str(next, ">") ? compare_each(q, group) : search(q, group, at);
        r.low = group.high;
    }
    return found;
}

const slice *overlap_index_find(const struct overlap_index *s, const slice *subject,
                                subject_relation relation, size_t *work)
{
    struct query q = {.sorted = s->sorted, .subject = subject, .relation = relation};
    const slice *found = search(&q, (struct range){.high = s->count}, 0);
    *work += q.work;
    return found;
}
