#include "store/file/query/query.h"

#include "base/turn_work.h"

struct matcher matcher_of(const struct file_store *fs, struct store_filter f)
{
    if (f.count == 0)
        return (struct matcher){.kind = MATCH_ALL};
    for (size_t i = 0; f.index == NULL && i < f.count; i++) {
        if (f.subjects[i].len == 0 || slice_eq_str(f.subjects[i], ">"))
            return (struct matcher){.kind = MATCH_ALL};
    }
    if (fs->subjects == NULL)
        return (struct matcher){.kind = MATCH_NOTHING};
    if (f.count == 1 && !store_subject_has_wildcard(f.subjects[0]))
        return (struct matcher){.kind = MATCH_LITERAL, .literal = f.subjects[0]};
    return (struct matcher){.kind = MATCH_SET, .set = f};
}

bool take_match(const struct block *b, const struct image *m, size_t i, const struct matcher *f,
                struct store_msg *out)
{
    turn_spend(1);
    struct record r;
    if (record_peek(image_record(m, i), m->len - m->offsets[i], &r) != RECORD_GOOD ||
        !matcher_matches(f, r.subject) || !block_is_live(b, r.seq))
        return false;
    *out = (struct store_msg){r.seq, r.ts, r.subject, r.hdr, r.data};
    return true;
}

/* ---- the sieve ---- */

#define SIEVE_FILTERS_MAX 64 /* for more, computing the signatures costs more than it saves */

/* Filters beyond SIEVE_MAX share a slot with others: it keeps the bits that they have in common. */
static void sieve_fill(struct sieve *s)
{
    const struct matcher *m = s->matcher;
    s->count = 1;
    s->wanted[0] = m->kind == MATCH_LITERAL ? signature_of_subject(m->literal) : (struct signature){{0, 0}};
    for (size_t i = 0; m->kind == MATCH_SET && m->set.count <= SIEVE_FILTERS_MAX && i < m->set.count; i++) {
        struct signature f = signature_of_filter(m->set.subjects[i]), *slot = &s->wanted[i % SIEVE_MAX];
        if (i < SIEVE_MAX) {
            *slot = f;
            s->count = i + 1;
        }
        slot->bits[0] &= f.bits[0];
        slot->bits[1] &= f.bits[1];
    }
}

static bool may_match(struct sieve *s, const struct signature *subjects)
{
    if (s->count == 0)
        sieve_fill(s);
    for (size_t i = 0; i < s->count; i++) {
        if (signature_has(subjects, &s->wanted[i]))
            return true;
    }
    return false;
}

uint64_t sieve_up(struct sieve *s, const struct block *b, uint64_t *at)
{
    const struct places *p = &b->places;
    const struct signature *windows = (const void *)p->signatures.ptr;
    *at = seqset_next_gap(&b->deleted, *at);
    if (!p->known || p->count == 0 || *at > b->last)
        return b->last;
    size_t from = place_of(p, *at), i = windows == NULL || may_match(s, &p->subjects) ? from : p->count;
    for (; i < p->count && windows != NULL && !may_match(s, &windows[i]); i++)
        s->skipped++;
    if (i != from)
        *at = i < p->count && place_seq(p, i) <= b->last ? place_seq(p, i) : b->last + 1;
    return i + 1 < p->count ? place_seq(p, i + 1) - 1 : b->last;
}

uint64_t sieve_down(struct sieve *s, const struct block *b, uint64_t *at)
{
    const struct places *p = &b->places;
    const struct signature *windows = (const void *)p->signatures.ptr;
    if (!p->known || p->count == 0)
        return b->first;
    size_t from = place_of(p, *at) + 1, n = windows == NULL || may_match(s, &p->subjects) ? from : 0;
    for (; n > 0 && windows != NULL && !may_match(s, &windows[n - 1]); n--)
        s->skipped++;
    if (n != from)
        *at = n > 0 && place_seq(p, n) > b->first ? place_seq(p, n) - 1 : b->first - 1;
    return n > 1 ? place_seq(p, n - 1) : b->first;
}

/* ---- counting ---- */

uint64_t live_between(const struct file_store *fs, uint64_t first, uint64_t last)
{
    uint64_t n = 0;
    for (size_t i = block_position(fs, first); i < fs->block_count; i++) {
        const struct block *b = fs->blocks[i];
        if (b->msgs > 0 && b->first > last)
            break;
        n += block_live_count(b, first, last);
    }
    return n;
}

/* From *from on, as long as the budget lasts. */
static enum store_rc count_in_block(struct block *b, struct sieve *s, uint64_t *from, uint64_t last,
                                    size_t *budget, uint64_t *count)
{
    struct image *m;
    struct store_msg msg;
    last = last < b->last ? last : b->last;
    *from = *from > b->first ? *from : b->first;
    if (*from > last)
        return STORE_OK;
    enum store_rc rc = *budget > 0 ? summary_count(b, s->matcher, *from, last, count) : STORE_MORE;
    if (rc == STORE_OK) {
        budget_spend(budget, SUMMARY_COST + (last - *from) / 8);
        *from = last + 1;
    }
    if (rc != STORE_NOT_FOUND)
        return rc;
    while (*from <= last) {
        uint64_t until = sieve_up(s, b, from);
        if (*from > last) {
            *from = last + 1;
            break;
        }
        rc = *budget > 0 ? block_part(b, *from, &m) : STORE_MORE;
        if (rc != STORE_OK)
            return rc;
        until = until < last ? until : last;
        until = until < image_until(m) ? until : image_until(m);
        for (size_t k = image_lower_bound(m, *from); k < m->count && image_seq(m, k) <= until; k++) {
            if (*budget == 0) {
                *from = image_seq(m, k);
                return STORE_MORE;
            }
            --*budget;
            *count += take_match(b, m, k, s->matcher, &msg);
        }
        *from = until + 1;
    }
    return STORE_OK;
}

enum store_rc walk_count(struct file_store *fs, const struct matcher *f, uint64_t *from, uint64_t last,
                         size_t *budget, uint64_t *count)
{
    struct sieve sieve = {.matcher = f};
    enum store_rc rc = STORE_OK;
    for (size_t i = block_position(fs, *from); rc == STORE_OK && i < fs->block_count; i++) {
        struct block *b = fs->blocks[i];
        if (b->msgs == 0)
            continue;
        if (b->first > last)
            break;
        rc = count_in_block(b, &sieve, from, last, budget, count);
    }
    return rc;
}

struct bounds {
    uint64_t first;
    uint64_t last;
};

static bool widen(void *ctx, slice, struct subject_entry *e)
{
    struct bounds *b = ctx;
    b->first = e->first < b->first ? e->first : b->first;
    b->last = e->last > b->last ? e->last : b->last;
    return true;
}

bool match_bounds(struct file_store *fs, const struct matcher *f, uint64_t *first, uint64_t *last)
{
    struct bounds b = {UINT64_MAX, 0};
    if (f->kind == MATCH_ALL && fs->msg_count > 0) {
        b = (struct bounds){fs->first, fs->last};
    } else if (f->kind == MATCH_LITERAL) {
        struct subject_entry *e = subject_index_find(fs->subjects, f->literal);
        if (e != NULL)
            widen(&b, f->literal, e);
    } else if (f->kind == MATCH_SET) {
        subject_index_match(fs->subjects, f->set.subjects, f->set.count, widen, &b);
    }
    *first = b.first;
    *last = b.last;
    return b.last > 0;
}
