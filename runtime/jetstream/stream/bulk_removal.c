#include "jetstream/stream/bulk_removal.h"

#include "base/turn_work.h"
#include "jetstream/stream/stream_private.h"
#include "store/deletes.h"
#include "store/prepend.h"
#include "store/subject_index.h"
#include "store/tail.h"

#define ROLLUP_AT_ONCE_MAX 2048 /* messages */

/* A removal has three phases: the matches of `filter` below a sequence, the messages that a batch replaces,
 * and the messages listed in `deletes`. */
struct bulk_removal {
    uint64_t below; /* Matches below this sequence are purged. 0 means that this phase is done. */
    slice filter;
    struct store_cursor cursor;
    struct byte_reader batch; /* the remaining entries of stream.after */
    struct store_deletes deletes;
    uint8_t bytes[]; /* The storage that `filter` and `batch` point into. */
};

/* An entry of stream.after. */
struct replacement {
    slice subject, filter;
    uint64_t below; /* 0: the message is no rollup */
};

static struct replacement take_replacement(struct byte_reader *r)
{
    uint64_t seq = take_u64(r);
    enum rollup rollup = (enum rollup)take_u8(r);
    slice subject = take_bytes(r, take_u32(r));
    return (struct replacement){subject, rollup == ROLLUP_SUBJECT ? subject : SLICE_EMPTY,
                                rollup != ROLLUP_NONE && seq > 1 ? seq : 0};
}

enum store_rc bulk_removal_after_batch(struct stream *s, uint64_t seq, enum rollup rollup, slice subject)
{
    buf_u64(&s->after, seq);
    buf_u8(&s->after, (uint8_t)rollup);
    buf_u32(&s->after, (uint32_t)subject.len);
    buf_slice(&s->after, subject);
    return s->after.failed ? STORE_NO_MEMORY : STORE_OK;
}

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
    enum store_rc rc = store_purge_piece(store, r->filter, below, 0, budget, &r->cursor);
    if (rc == STORE_OK && below < r->below)
        rc = store_purge_piece(store, SLICE_EMPTY, r->below, 0, budget, &r->cursor);
    /* The further steps in an emptied store only free files and memory, which its maintenance does too. */
    bool may_stop = st.msgs == 0 && (r->cursor.count == 0 || budget == STORE_AT_ONCE);
    return may_stop && (rc == STORE_MORE || rc == STORE_AGAIN) ? STORE_OK : rc;
}

/* Takes one step of the removal. Returns STORE_OK when the removal is complete, and then frees it. */
static enum store_rc advance(struct stream *s, size_t budget)
{
    struct bulk_removal *r = s->removal;
    struct store *store = store_local(s->store);
    const uint64_t deadline = budget == STORE_AT_ONCE ? UINT64_MAX : turn_spent() + budget;
    enum store_rc rc = s->rewound     ? STORE_WRITE_FAILED
                       : r->below > 0 ? purge_some(store, r, budget)
                                      : STORE_OK;
    while (rc == STORE_OK && reader_left(&r->batch) > 0) {
        const struct replacement next = take_replacement(&r->batch);
        store_abandon(store, &r->cursor);
        r->below = next.below;
        r->filter = next.filter;
        /* The limit and the rollup both keep the newest messages, so their order does not matter. */
        store_enforce_limits(store, next.subject);
        rc = s->rewound                 ? STORE_WRITE_FAILED
             : turn_spent() >= deadline ? STORE_MORE
             : r->below > 0             ? purge_some(store, r, budget)
                                        : STORE_OK;
    }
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

bool bulk_removal_step(struct stream *s, size_t budget, int64_t)
{
    return s->removal != NULL && take_later_step(s, budget) != STORE_AGAIN && s->removal != NULL;
}

enum store_rc stream_finish_removal(struct stream *s)
{
    TURN_EXEMPT(); /* The caller, such as a stop or a backup, has no later turn. */
    return s->removal != NULL ? take_later_step(s, STORE_AT_ONCE) : STORE_OK;
}

struct request {
    slice filter;
    uint64_t below;
    slice batch, blocks;
};

/* Starts a bulk removal and takes its first step. The caller handles a failure of that step. */
static enum store_rc begin(struct stream *s, struct request q, size_t budget)
{
    enum store_rc rc = stream_finish_removal(s);
    if (rc != STORE_OK)
        return rc;
    struct bulk_removal *r = s->removal = malloc(sizeof *r + q.filter.len + q.batch.len);
    if (r == NULL)
        return STORE_NO_MEMORY;
    *r = (struct bulk_removal){.below = q.below};
    r->filter = slice_make(memcpy(r->bytes, slice_ptr(q.filter), q.filter.len), q.filter.len);
    r->batch = byte_reader_of(
        slice_make(memcpy(r->bytes + q.filter.len, slice_ptr(q.batch), q.batch.len), q.batch.len));
    if (q.blocks.len > 0)
        rc = store_deletes_begin(&r->deletes, q.blocks);
    if (rc == STORE_OK)
        rc = advance(s, budget);
    stream_wake(s, STREAM_NOW);
    if (rc == STORE_MORE || rc == STORE_AGAIN)
        return STORE_OK;
    bulk_removal_end(s);
    return rc;
}

/* Trims a tiered stream in one call. The tier records the removal in its manifest, which must not lag behind
 * the local store between steps. */
static enum store_rc trim_under_tier(struct stream *s, uint64_t below, slice blocks)
{
    TURN_EXEMPT(); /* The size of the stream's local part bounds the work. */
    if (below > 0)
        store_reserve_front(store_local(s->store));
    return begin(s, (struct request){.below = below, .blocks = blocks}, STORE_AT_ONCE);
}

enum store_rc stream_trim(struct stream *s, uint64_t first, slice blocks)
{
    struct store_state st;
    store_state(store_local(s->store), &st);
    uint64_t below = first > st.first ? first : 0;
    return s->tier != NULL
               ? trim_under_tier(s, below, blocks)
               : begin(s, (struct request){.below = below, .blocks = blocks}, turn_allows(LONG_STEP_BUDGET));
}

static bool is_large_rollup(struct stream *s, slice subject)
{
    struct store_state st;
    store_state(s->store, &st);
    struct subject_index *x = s->store->ops->index(s->store);
    if (subject.len == 0 || x == NULL)
        return st.msgs > ROLLUP_AT_ONCE_MAX;
    const struct subject_entry *e = subject_index_find(x, subject);
    return e != NULL && e->msgs > ROLLUP_AT_ONCE_MAX;
}

static enum store_rc purge_older(struct stream *s, slice subject, uint64_t seq)
{
    uint64_t purged;
    if (s->tier == NULL && is_large_rollup(s, subject))
        return begin(s, (struct request){.filter = subject, .below = seq}, turn_allows(LONG_STEP_BUDGET));
    TURN_EXEMPT(); /* ROLLUP_AT_ONCE_MAX bounds the work, except in a tiered stream (see trim_under_tier). */
    return store_purge(s->store, subject, seq, 0, &purged);
}

/* Performs a rollup one message at a time, which avoids the allocation that a purge needs for its plan. */
static enum store_rc remove_one_by_one(struct stream *s, slice subject, uint64_t below)
{
    TURN_EXEMPT(); /* Only a failed allocation leads here. */
    enum store_rc rc = STORE_OK;
    for (bool removed = true; rc == STORE_OK && removed;) {
        struct store_state st;
        store_state(s->store, &st);
        struct store_subject_state oldest = {.first = st.first};
        if (subject.len > 0)
            rc = store_subject_state(s->store, subject, &oldest);
        if (rc != STORE_OK || oldest.first == 0 || oldest.first >= below)
            break;
        rc = store_remove(s->store, oldest.first, STORE_REMOVE, &removed);
    }
    return rc == STORE_NOT_FOUND ? STORE_OK : rc;
}

enum store_rc bulk_removal_roll_up(struct stream *s, slice subject, uint64_t seq)
{
    enum store_rc rc = purge_older(s, subject, seq);
    /* A refusal would come too late: a memory store cannot bring back what the message has evicted. */
    bool must_succeed = s->config.storage == STORE_MEMORY && !is_replicated(s);
    return rc == STORE_NO_MEMORY && must_succeed ? remove_one_by_one(s, subject, seq) : rc;
}

/* ---- the end of an atomic batch ---- */

static bool would_evict(const struct stream *s)
{
    const struct store_limits *l = &s->policy.in_store;
    struct store_state st;
    store_state(s->store, &st);
    return l->discard == STORE_DISCARD_OLD && ((l->max_msgs > 0 && st.msgs > (uint64_t)l->max_msgs) ||
                                               (l->max_bytes > 0 && st.bytes > (uint64_t)l->max_bytes));
}

/* Does as much of a rollup as brings the stream within its limits. A restart between two steps would
 * otherwise evict messages for which the rollup makes room. */
static enum store_rc make_room(struct stream *s, const struct replacement *e)
{
    struct store_state st;
    enum store_rc rc = STORE_OK;
    store_state(s->store, &st);
    uint64_t below = st.first, span = ROLLUP_AT_ONCE_MAX, purged;
    while (rc == STORE_OK && below < e->below && would_evict(s)) {
        struct store_subject_state oldest = {0};
        if (e->filter.len > 0 && store_subject_state(s->store, e->filter, &oldest) == STORE_OK &&
            oldest.first > below)
            below = oldest.first;
        below = below + span < e->below ? below + span : e->below;
        rc = store_purge(s->store, e->filter, below, 0, &purged);
        span *= rc == STORE_OK && purged == 0 ? 2 : 1;
    }
    return rc;
}

enum store_rc bulk_removal_end_batch(struct stream *s)
{
    TURN_EXEMPT(); /* The size of a batch bounds the work, except in a tiered stream. */
    struct byte_reader r = byte_reader_of(buf_view(&s->after));
    const uint64_t deadline = turn_spent() + TURN_SHARE / 2;
    uint64_t purged;
    enum store_rc rc = STORE_OK;
    while (rc == STORE_OK && !s->rewound && reader_left(&r) > 0) {
        const slice rest = slice_make(r.p, reader_left(&r));
        const struct replacement e = take_replacement(&r);
        bool is_long =
            e.below > 0 && s->tier == NULL && (is_large_rollup(s, e.filter) || turn_spent() > deadline);
        s->on_request++;
        if (e.below > 0)
            rc = is_long ? make_room(s, &e) : store_purge(s->store, e.filter, e.below, 0, &purged);
        s->on_request--;
        if (rc == STORE_OK && is_long && !would_evict(s)) {
            rc = begin(s, (struct request){.batch = rest}, turn_allows(LONG_STEP_BUDGET));
            break;
        }
        if (rc == STORE_OK)
            store_enforce_limits(s->store, e.subject);
    }
    if (rc == STORE_OK && !s->rewound)
        store_enforce_limits(s->store, SLICE_EMPTY);
    buf_free(&s->after);
    return rc;
}
