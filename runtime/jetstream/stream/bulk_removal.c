#include "jetstream/stream/bulk_removal.h"

#include "base/turn_work.h"
#include "jetstream/stream/stream_private.h"
#include "store/deletes.h"
#include "store/prepend.h"
#include "store/subject_index.h"
#include "store/tail.h"

#define ROLLUP_AT_ONCE_MAX 2048 /* messages */

/* First the matches below a sequence go, and then the listed messages. */
struct bulk_removal {
    uint64_t below; /* 0: that part is done */
    struct store_cursor cursor;
    struct store_deletes deletes;
    size_t filter_len;
    uint8_t filter[];
};

bool stream_is_removing(const struct stream *s)
{
    return s->removal != NULL;
}

void bulk_removal_end(struct stream *s)
{
    if (s->removal == NULL)
        return;
    store_abandon(store_local(s->store), &s->removal->cursor);
    store_deletes_end(&s->removal->deletes);
    free(s->removal);
    s->removal = NULL;
}

static enum store_rc purge_some(struct store *store, struct bulk_removal *r, size_t budget)
{
    struct store_state st;
    store_state(store, &st);
    /* A memory store would free all its messages in the step that moves its last sequence. */
    uint64_t below =
        store->kind == STORE_MEMORY && st.msgs > 0 && r->below > st.last ? st.last + 1 : r->below;
    enum store_rc rc =
        store_purge_piece(store, slice_make(r->filter, r->filter_len), below, 0, budget, &r->cursor);
    if (rc == STORE_OK && below < r->below)
        rc = store_purge_piece(store, SLICE_EMPTY, r->below, 0, budget, &r->cursor);
    /* The further steps in an emptied store only free files and memory, which its maintenance does too. */
    bool may_stop = st.msgs == 0 && (r->cursor.count == 0 || budget == STORE_AT_ONCE);
    return may_stop && (rc == STORE_MORE || rc == STORE_AGAIN) ? STORE_OK : rc;
}

/* Ends the removal if the result is STORE_OK. */
static enum store_rc advance(struct stream *s, size_t budget)
{
    struct bulk_removal *r = s->removal;
    struct store *store = store_local(s->store);
    enum store_rc rc = s->rewound     ? STORE_WRITE_FAILED
                       : r->below > 0 ? purge_some(store, r, budget)
                                      : STORE_OK;
    if (rc != STORE_OK)
        return rc;
    r->below = 0;
    rc = store_deletes_step(store, &r->deletes, budget == STORE_AT_ONCE ? UINT64_MAX : turn_spent() + budget);
    if (rc == STORE_OK)
        bulk_removal_end(s);
    return rc;
}

static enum store_rc take_later_step(struct stream *s, size_t budget)
{
    enum store_rc rc = advance(s, budget);
    if (rc == STORE_AGAIN) /* The store wakes the stream. */
        return rc;
    stream_wake(s, STREAM_NOW);
    if (rc == STORE_OK || rc == STORE_MORE || rc == STORE_NO_MEMORY)
        return rc;
    stream_log(s, 3, "Stream '%.*s' could not complete a removal: %s", (int)s->config.name.len,
               (const char *)s->config.name.ptr, store_rc_text(rc));
    bulk_removal_end(s);
    if (!s->rewound && s->store->kind == STORE_FILE)
        store_undo(store_local(s->store), rc);
    return rc;
}

bool bulk_removal_step(struct stream *s, size_t budget, int64_t now)
{
    (void)now;
    return s->removal != NULL && take_later_step(s, budget) != STORE_AGAIN && s->removal != NULL;
}

enum store_rc stream_finish_removal(struct stream *s)
{
    TURN_EXEMPT();
    return s->removal != NULL ? take_later_step(s, STORE_AT_ONCE) : STORE_OK;
}

/* Takes the first step, whose failure is the caller's to handle. */
static enum store_rc begin(struct stream *s, slice filter, uint64_t below, slice blocks, size_t budget)
{
    enum store_rc rc = stream_finish_removal(s);
    if (rc != STORE_OK)
        return rc;
    struct bulk_removal *r = s->removal = malloc(sizeof *r + filter.len);
    if (r == NULL)
        return STORE_NO_MEMORY;
    *r = (struct bulk_removal){.below = below, .filter_len = filter.len};
    memcpy(r->filter, slice_ptr(filter), filter.len);
    if (blocks.len > 0)
        rc = store_deletes_begin(&r->deletes, blocks);
    if (rc == STORE_OK)
        rc = advance(s, budget);
    stream_wake(s, STREAM_NOW);
    if (rc == STORE_MORE || rc == STORE_AGAIN)
        return STORE_OK;
    bulk_removal_end(s);
    return rc;
}

/* A tier records a removal in its manifest, which no step may leave behind the local store. */
static enum store_rc trim_under_tier(struct stream *s, uint64_t below, slice blocks)
{
    TURN_EXEMPT();
    if (below > 0)
        store_reserve_front(store_local(s->store));
    return begin(s, SLICE_EMPTY, below, blocks, STORE_AT_ONCE);
}

enum store_rc stream_trim(struct stream *s, uint64_t first, slice blocks)
{
    struct store_state st;
    store_state(store_local(s->store), &st);
    uint64_t below = first > st.first ? first : 0;
    return s->tier != NULL ? trim_under_tier(s, below, blocks)
                           : begin(s, SLICE_EMPTY, below, blocks, turn_allows(LONG_STEP_BUDGET));
}

static bool has_many(struct stream *s, slice subject)
{
    struct store_state st;
    store_state(s->store, &st);
    struct subject_index *x = s->store->ops->index(s->store);
    if (subject.len == 0 || x == NULL)
        return st.msgs > ROLLUP_AT_ONCE_MAX;
    const struct subject_entry *e = subject_index_find(x, subject);
    return e != NULL && e->msgs > ROLLUP_AT_ONCE_MAX;
}

enum store_rc bulk_removal_roll_up(struct stream *s, slice subject, uint64_t seq, bool in_batch)
{
    uint64_t purged;
    if (s->tier == NULL && !in_batch && has_many(s, subject))
        return begin(s, subject, seq, SLICE_EMPTY, turn_allows(LONG_STEP_BUDGET));
    TURN_EXEMPT();
    return store_purge(s->store, subject, seq, 0, &purged);
}
