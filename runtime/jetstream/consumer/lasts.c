/* The list that a last_per_subject consumer starts with (semantics 13.4).
 *
 * Only its bound, consumer_state.lasts_through, is stored. The list is read from the store when the consumer
 * is created, and again after a restart, a change of leader, a reset or a change of filters. */
#include "jetstream/consumer/consumer_i.h"

#include "store/repair.h"

void lasts_free(struct consumer *c)
{
    free(c->lasts.seqs);
    c->lasts = (struct last_list){0};
}

bool in_lasts(const struct consumer *c)
{
    return c->next <= state_of(c)->lasts_through;
}

static bool append_last(void *ctx, uint64_t seq, uint64_t same)
{
    struct consumer *c = ctx;
    struct last_list *l = &c->lasts;
    (void)same; /* ranges of one */
    if (seq < c->next)
        return true;
    if (l->count == l->cap) {
        size_t cap = l->cap == 0 ? 64 : 2 * l->cap;
        uint64_t *seqs = realloc(l->seqs, cap * sizeof seqs[0]);
        l->stale = seqs == NULL;
        if (seqs == NULL)
            return false;
        l->seqs = seqs;
        l->cap = cap;
    }
    l->seqs[l->count++] = seq;
    l->left++;
    return true;
}

enum store_rc lasts_load(struct consumer *c, uint64_t through)
{
    struct store_state st;
    lasts_free(c);
    if (through == 0 || c->next > through)
        return STORE_OK;
    store_state(c->stream->store, &st);
    enum store_rc rc = STORE_EOF; /* this replica of the stream lags behind the one that chose the bound */
    if (st.last >= through)
        rc = store_last_seqs(c->stream->store, filter_of(c), through < st.last ? through : 0, 0, append_last,
                             c);
    if (rc == STORE_OK && c->lasts.stale)
        rc = STORE_NO_MEMORY;
    if (rc != STORE_OK) {
        lasts_free(c);
        c->lasts.stale = true;
    }
    return rc;
}

uint64_t lasts_next(struct consumer *c)
{
    struct last_list *l = &c->lasts;
    while (l->at < l->count && (l->seqs[l->at] & LAST_GONE) != 0)
        l->at++;
    return l->at < l->count ? l->seqs[l->at] : 0;
}

/* Marks the entries in first..last. Returns false when no entry lies above them. */
static bool remove_range(void *ctx, uint64_t first, uint64_t last)
{
    struct last_list *l = ctx;
    size_t low = l->at, high = l->count;
    while (low < high) {
        size_t mid = low + (high - low) / 2;
        if ((l->seqs[mid] & ~LAST_GONE) < first)
            low = mid + 1;
        else
            high = mid;
    }
    for (; low < l->count && (l->seqs[low] & ~LAST_GONE) <= last; low++) {
        l->left -= (l->seqs[low] & LAST_GONE) == 0;
        l->seqs[low] |= LAST_GONE;
    }
    return low < l->count;
}

void lasts_remove(struct consumer *c, uint64_t seq)
{
    (void)remove_range(&c->lasts, seq, seq);
}

void lasts_check(struct consumer *c)
{
    struct store_state st;
    store_state(c->stream->store, &st);
    st.first = store_trusted_first(c->stream->store);
    if (c->lasts.left == 0 || (st.first > 0 && !remove_range(&c->lasts, 0, st.first - 1)))
        return;
    if (store_deleted(c->stream->store, remove_range, &c->lasts) != STORE_OK)
        c->lasts.stale = true;
}
