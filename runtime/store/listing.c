#include "store/listing.h"

#include "base/turn_work.h"

enum {
    FILTER_COST = 4,    /* The cost of starting a filter. Visiting one subject costs 1. */
    MESSAGE_COST = 4,   /* The cost of reading a message. */
    SEARCH_COST = 1000, /* The cost of searching for one subject. */
    /* With more filters, testing every subject may be cheaper than one walk per filter. */
    FEW_FILTERS = 16,
    FEW_MISSING = 16, /* Up to this many missing subjects are searched for one by one. */
};

static void spend(size_t *budget, size_t cost)
{
    *budget -= cost < *budget ? cost : *budget;
}

uint64_t store_list_cost(struct store *s, struct store_filter f)
{
    struct subject_index *x = s->ops->index(s);
    return x == NULL      ? 0
           : f.count == 0 ? subject_index_count(x)
                          : subject_index_cost(x, f.subjects, f.count, false);
}

static enum store_rc walk_matching_subjects(struct store *s, slice filter, bool counts,
                                            struct subject_walk *w, size_t *budget, subject_index_fn fn,
                                            void *ctx)
{
    bool wraps = store_local(s) != s;
    struct subject_index *x = wraps ? NULL : s->ops->index(s);
    enum store_rc rc =
        wraps ? ((struct store_wrapper *)s)->index_for(s, filter, counts, w->at.len == 0, &x) : STORE_OK;
    if (rc != STORE_OK)
        return rc;
    bool done = x == NULL || subject_index_walk(x, filter, w, budget, fn, ctx);
    spend(budget, FILTER_COST);
    return w->at.failed ? STORE_NO_MEMORY : done ? STORE_OK : STORE_MORE;
}

enum store_rc store_list_subjects(struct store *s, slice filter, struct subject_walk *w, size_t *budget,
                                  subject_index_fn fn, void *ctx)
{
    return walk_matching_subjects(s, filter, true, w, budget, fn, ctx);
}

/* ---- the last messages that the index knows ---- */

struct visit {
    struct store *store;
    struct store_lasts *lasts;
    /* The filter to test each subject against, or NULL if the walk does the matching. */
    const struct store_filter *test;
    /* If not 0, the walk has paused at a subject for whose last sequence only this upper bound is known. */
    uint64_t bound;
    bool no_memory;
};

static bool note_missing(const struct visit *v, slice subject, const struct subject_entry *e)
{
    struct store_lasts *l = v->lasts;
    if (l->missing == NULL) {
        struct store *local = store_local(v->store);
        l->missing = subject_index_new_like(local->ops->index(local));
        l->missing_first = UINT64_MAX;
    }
    l->missing_first = e->first < l->missing_first ? e->first : l->missing_first;
    return subject_index_find(l->missing, subject) != NULL ||
           subject_index_put(l->missing, subject, &(struct subject_entry){.msgs = 1});
}

static bool note_last(void *ctx, slice subject, struct subject_entry *e)
{
    struct visit *v = ctx;
    struct store_lasts *l = v->lasts;
    if (e->first > l->through || e->last < l->from ||
        (v->test != NULL && !store_filter_matches(*v->test, subject)))
        return true;
    if (e->last_bound && !l->learned) {
        v->bound = e->last;
        return false;
    }
    l->learned = false;
    bool known = !e->last_bound && e->last <= l->through;
    if (known)
        seqset_insert(&l->seqs, e->last);
    v->no_memory = !known && !note_missing(v, subject, e);
    return !v->no_memory;
}

/* Returns true if one walk that tests every subject is cheaper than a walk for each filter. */
static bool prefers_full_walk(struct store *s, struct store_filter f)
{
    return f.count > FEW_FILTERS && f.index != NULL &&
           store_list_cost(s, f) > 2 * store_list_cost(s, STORE_ALL) + f.count;
}

#define TESTING_ALL (SIZE_MAX - 1) /* This and WALKED are special values of store_lasts.filter_at. */
#define WALKED      SIZE_MAX

static enum store_rc walk_index(struct store *s, struct store_filter f, struct store_lasts *l, size_t *budget)
{
    if (l->walk.limit == 0) { /* the first step */
        l->walk.limit = UINT64_MAX;
        l->filter_at = f.count == 0 || prefers_full_walk(s, f) ? TESTING_ALL : 0;
    }
    while (l->filter_at != WALKED) {
        bool all = l->filter_at == TESTING_ALL;
        struct visit v = {.store = s, .lasts = l, .test = all && f.count > 0 ? &f : NULL};
        if (*budget == 0)
            return STORE_MORE;
        enum store_rc rc = walk_matching_subjects(s, all ? SLICE_EMPTY : f.subjects[l->filter_at], false,
                                                  &l->walk, budget, note_last, &v);
        if (v.no_memory || (rc != STORE_OK && rc != STORE_MORE))
            return v.no_memory ? STORE_NO_MEMORY : rc;
        if (rc == STORE_OK) {
            l->filter_at = all || l->filter_at + 1 == f.count ? WALKED : l->filter_at + 1;
            l->walk.at.len = 0;
        } else if (v.bound != 0) {
            rc = s->ops->learn_ends(s, v.bound);
            if (rc != STORE_OK)
                return rc;
            l->learned = true;
        }
    }
    return STORE_OK;
}

/* ---- the last messages that must be searched for ---- */

static bool take_first(void *ctx, slice subject, struct subject_entry *)
{
    *(slice *)ctx = subject;
    return false;
}

/* Reads the last match below the `searched` sequences that end at `through`. Returns STORE_EOF if no such
 * match can belong to the listing. */
static enum store_rc read_below(struct store *s, struct store_filter f, const struct store_lasts *l,
                                uint64_t searched, struct store_msg *m)
{
    uint64_t least = l->from > l->missing_first ? l->from : l->missing_first;
    if (searched >= l->through || l->through - searched < least)
        return STORE_EOF;
    enum store_rc rc = store_prev(s, f, l->through - searched, m, NULL);
    return rc == STORE_OK && m->seq < least ? STORE_EOF : rc;
}

static enum store_rc add_found_message(struct store_lasts *l, const struct store_msg *m)
{
    seqset_insert(&l->seqs, m->seq);
    subject_index_remove(l->missing, m->subject, m->seq);
    return STORE_OK;
}

/* Reads the next older message, and adds it if its subject is missing. Returns STORE_EOF when no missing
 * subject can be found any more. */
static enum store_rc search_all(struct store *s, struct store_lasts *l)
{
    struct store_msg m;
    enum store_rc rc = read_below(s, STORE_ALL, l, l->searched, &m);
    if (rc != STORE_OK)
        return rc;
    l->searched = l->through - m.seq + 1;
    return subject_index_find(l->missing, m.subject) != NULL ? add_found_message(l, &m) : STORE_OK;
}

/* Searches for the first missing subject alone, which lets the store skip the blocks without it. */
static enum store_rc search_one(struct store *s, struct store_lasts *l)
{
    struct store_msg m;
    slice subject = SLICE_EMPTY;
    subject_index_match(l->missing, NULL, 0, take_first, &subject);
    enum store_rc rc = read_below(s, (struct store_filter){.subjects = &subject, .count = 1}, l,
                                  l->searched + l->searched_one, &m);
    if (rc != STORE_OK && rc != STORE_EOF)
        return rc;
    if (rc == STORE_OK && !slice_eq(m.subject, subject)) { /* a stored subject may contain wildcards */
        l->searched_one = l->through - m.seq + 1 - l->searched;
        return STORE_OK;
    }
    l->searched_one = 0;
    if (rc == STORE_OK)
        return add_found_message(l, &m);
    subject_index_remove(l->missing, subject, 0);
    return STORE_OK;
}

enum store_rc store_list_lasts(struct store *s, struct store_filter f, struct store_lasts *l, size_t budget)
{
    enum store_rc rc = walk_index(s, f, l, &budget);
    while (rc == STORE_OK && l->missing != NULL && subject_index_count(l->missing) > 0) {
        bool few = subject_index_count(l->missing) <= FEW_MISSING;
        if (budget == 0 || turn_is_overdue())
            return STORE_MORE;
        spend(&budget, few ? SEARCH_COST : MESSAGE_COST);
        rc = few ? search_one(s, l) : search_all(s, l);
    }
    if (rc != STORE_OK && rc != STORE_EOF)
        return rc;
    subject_index_free(l->missing);
    l->missing = NULL;
    return STORE_OK;
}

void store_lasts_free(struct store_lasts *l)
{
    seqset_free(&l->seqs);
    buf_free(&l->walk.at);
    subject_index_free(l->missing);
    *l = (struct store_lasts){0};
}
