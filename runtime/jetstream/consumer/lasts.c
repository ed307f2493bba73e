/* The list that a last_per_subject consumer starts with (semantics 13.4).
 *
 * Only its bound, consumer_state.lasts_through, is stored. The list is read from the store when the consumer
 * is created, and again after a restart, a change of leader, a reset or a change of filters. A long
 * list is read in steps, before the consumer counts or delivers anything. REMARK_NOT_LAST keeps a message off
 * the list that has become the last of its subject by a removal. */
#include "jetstream/consumer/consumer_private.h"

#include "base/turn_work.h"
#include "jetstream/consumer/dead_copy.h"
#include "store/repair.h"

#define STEP 32768 /* The work budget that one step asks for. Visiting a subject costs 1. */

void lasts_free(struct consumer *c)
{
    store_lasts_free(&c->lasts.list);
    c->lasts = (struct last_list){0};
}

struct replacement {
    struct consumer *c;
    enum store_rc rc;
};

/* If the redriven copy `seq` is in the consumer's last_per_subject list, adds the subject's last original
 * message. The copy stays in the list only if it was redriven for this consumer. */
static bool add_last_non_redriven_message(void *ctx, uint64_t seq, slice consumer, slice subject)
{
    struct replacement *r = ctx;
    struct store_lasts *list = &r->c->lasts.list;
    struct store *store = r->c->stream->store;
    struct store_msg m;
    if (!seqset_has(&list->seqs, seq))
        return true;
    enum store_rc rc = store_load(store, seq, &m);
    if (rc == STORE_OK)
        rc = dead_copy_find_last_not_redriven(store, (struct store_filter){.subjects = &subject, .count = 1},
                                              &m);
    if (rc == STORE_OK && m.seq >= list->from)
        seqset_insert(&list->seqs, m.seq);
    r->rc = rc == STORE_NOT_FOUND ? STORE_OK : rc;
    if (r->rc == STORE_OK && !slice_eq(consumer, name_of(r->c)))
        (void)seqset_remove(&list->seqs, seq);
    return r->rc == STORE_OK;
}

/* Returns STORE_OK also if more steps have to follow. */
static enum store_rc load_step(struct consumer *c)
{
    struct last_list *l = &c->lasts;
    enum store_rc rc = l->is_listed
                           ? STORE_OK
                           : store_list_lasts(c->stream->store, filter_of(c), &l->list, turn_budget(STEP));
    struct replacement copies = {c, STORE_OK};
    l->is_listed = rc == STORE_OK;
    if (l->is_listed && c->stream->each_copy != NULL &&
        !c->stream->each_copy(c->stream->owner, l->list.from, l->list.through, add_last_non_redriven_message,
                              &copies))
        rc = copies.rc;
    for (const struct seqmap_entry *e = seqmap_after(remarked(c, REMARK_NOT_LAST), 0);
         rc == STORE_OK && e != NULL; e = seqmap_after(remarked(c, REMARK_NOT_LAST), e->key))
        (void)seqset_remove(&l->list.seqs, e->key);
    l->left = l->list.seqs.count;
    l->loading = rc == STORE_MORE || rc == STORE_AGAIN;
    c->fetching |= rc == STORE_AGAIN;
    if (rc == STORE_MORE)
        make_ready(c);
    if (rc == STORE_OK || l->loading)
        return STORE_OK;
    lasts_free(c);
    l->stale = true;
    return rc;
}

enum store_rc lasts_load(struct consumer *c, uint64_t through)
{
    struct store_state st;
    lasts_free(c);
    if (through == 0 || c->next > through)
        return STORE_OK;
    store_state(c->stream->store, &st);
    c->lasts.stale =
        st.last < through; /* this replica of the stream lags behind the one that chose the bound */
    if (c->lasts.stale)
        return STORE_EOF;
    c->lasts.list = (struct store_lasts){.from = c->next, .through = through};
    enum store_rc rc = load_step(c);
    if (c->lasts.loading)
        count_restart(c);
    return rc;
}

bool lasts_continue(struct consumer *c, int64_t now)
{
    enum store_rc rc = c->lasts.loading ? load_step(c) : STORE_OK;
    if (rc != STORE_OK)
        wait_for_store(c, rc, now);
    if (rc != STORE_OK || c->lasts.loading)
        return false;
    if (c->lasts.sets_start && c->lasts.left > 0)
        raise_start(c, lasts_next(c), now);
    c->lasts.sets_start = false;
    return true;
}

uint64_t lasts_next(struct consumer *c)
{
    return seqset_min(&c->lasts.list.seqs);
}

void lasts_remove(struct consumer *c, uint64_t seq)
{
    c->lasts.left -= seqset_remove(&c->lasts.list.seqs, seq);
}

/* Few removals leave an older message of the subject, because limits and purges remove the oldest first. If
 * that older message cannot be read at once, a later list includes it, which costs only an extra delivery. */
void lasts_note_removal(struct consumer *c, uint64_t seq, int64_t now)
{
    const struct store_filter same = {.subjects = &c->stream->removed_subject, .count = 1};
    struct store_subject_state left;
    struct store_msg before;
    uint64_t listed = c->lasts.left;
    lasts_remove(c, seq);
    bool was_last = c->lasts.left < listed || remark_on(c, REMARK_NOT_LAST, seq).a != 0;
    (void)remark(c, (struct remark){.kind = REMARK_NOT_LAST, .key = seq}, now);
    if (!was_last || same.subjects->len == 0 ||
        store_subject_state(c->stream->store, *same.subjects, &left) != STORE_OK || left.msgs == 0 ||
        left.first >= seq)
        return;
    before.seq = left.last;
    if (left.last >= seq && store_prev(c->stream->store, same, seq - 1, &before, NULL) != STORE_OK)
        return;
    if (remark(c, (struct remark){REMARK_NOT_LAST, before.seq, .a = 1}, now))
        set_timer(c, TIMER_FLUSH, now);
}

/* Returns false when no sequence of the list lies above the range. */
static bool remove_range(void *ctx, uint64_t first, uint64_t last)
{
    struct last_list *l = ctx;
    seqset_remove_range(&l->list.seqs, first, last);
    l->left = l->list.seqs.count;
    return seqset_max(&l->list.seqs) > last;
}

void lasts_check(struct consumer *c)
{
    uint64_t first = store_trusted_first(c->stream->store);
    if (c->lasts.left == 0 || (first > 0 && !remove_range(&c->lasts, 0, first - 1)))
        return;
    if (store_deleted_from(c->stream->store, lasts_next(c), remove_range, &c->lasts) != STORE_OK)
        c->lasts.stale = true;
}
