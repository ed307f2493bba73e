/* Handles messages that the stream has removed while the consumer still tracked or counted them (semantics
 * 12.6, 12.7). */
#include "jetstream/consumer/consumer_private.h"

#include "jetstream/consumer/purge_list.h"
#include "store/repair.h"

#include <midge/subject.h>

bool consumer_needs(const struct consumer *c, uint64_t seq)
{
    const struct consumer_state *s = state_of(c);
    /* A message that has exhausted max_deliver is kept for a late ack. */
    if (seqmap_get(&s->redelivered, seq) != NULL)
        return true;
    if (remark_on(c, REMARK_RESET, REMARK_ONLY).b !=
        0) /* A crash can still undo a reset (release_skipped). */
        return true;
    return seq > s->delivered.stream || seqmap_get(&s->pending, seq) != NULL;
}

/* While nothing is pending, the stored floor lags behind the cursor. The cursor is then the floor, because
 * skipped messages need no ack. */
uint64_t consumer_floor(const struct consumer *c)
{
    const struct consumer_state *s = state_of(c);
    return s->pending.count == 0 ? c->next - 1 : s->floor.stream;
}

uint64_t consumer_needs_none_through(const struct consumer *c)
{
    const struct seqmap_entry *lowest = seqmap_after(&state_of(c)->redelivered, 0);
    uint64_t floor = consumer_floor(c);
    return lowest != NULL && lowest->key <= floor ? lowest->key - 1 : floor;
}

/* Drops a pending or exhausted message that has left the stream. With a reason, a pending one gets an
 * advisory.
 *
 * Unless the policy is explicit, an ack would settle other messages too. With flow control the log gets no
 * entry, and followers keep the record until a later ack passes it, or until they lead and call check_floor.
 */
static void forget_pending_message(struct consumer *c, uint64_t seq, slice reason, int64_t now)
{
    const struct seqmap_entry *e = seqmap_get(&state_of(c)->pending, seq);
    uint64_t dseq = e != NULL ? e->a : 0, again = redeliveries_of(c, seq);
    bool pending = e != NULL, delivered = pending && e->b != CONSUMER_WAITING && !consumer_is_held(e->b) &&
                                          consumer_mark(e->b) != CONSUMER_EXPIRED;
    if (!pending && again == 0)
        return;
    undo_note(c, seq);
    redriven_removed(c, seq, awaits_ack(c, seq) != NULL, now);
    if (pending && c->config.ack_policy == CONSUMER_ACK_ALL) {
        (void)decide(c, &(struct consumer_entry){CONSUMER_ENTRY_DELIVERED, dseq, seq, 1, CONSUMER_DROPPED},
                     now);
        dequeue(c, seq);
    } else if (pending && c->config.ack_policy != CONSUMER_ACK_EXPLICIT) {
        consumer_store_forget(c->store, seq);
        dequeue(c, seq);
        flush_soon(c, now);
    } else {
        settle(c, dseq, seq, false, now);
    }
    if (delivered && reason.len > 0) {
        c->last_ack = wall_of(c, now); /* The removal counts as an ack. */
        advise_terminated(c, dseq, seq, again > 0 ? again : 1, reason, now);
    }
    make_ready(c);
}

static void forget(struct consumer *c, uint64_t seq, slice reason, int64_t now)
{
    if (!order_keep_removed_message_pending(c, seq, now))
        forget_pending_message(c, seq, reason, now);
}

bool drop_pending_message_if_removed(struct consumer *c, uint64_t seq, int64_t now)
{
    if (remark_on(c, REMARK_GONE, seq).a == 0)
        return false;
    /* A rollback may have brought the message back. */
    struct store_state st;
    slice subject;
    store_state(c->stream->store, &st);
    if (seq >= st.first && store_subject_at(c->stream->store, seq, &subject) != STORE_NOT_FOUND) {
        (void)remark(c, (struct remark){.kind = REMARK_GONE, .key = seq}, now);
        return false;
    }
    forget_pending_message(c, seq, SLICE_LIT("Unacknowledged message was deleted"), now);
    return true;
}

/* A range of sequences with removed messages. If `all` is set, every message of this consumer in the range is
 * gone. Otherwise each one is looked up in the store. */
struct gap {
    uint64_t first, last;
    bool all;
};

/* Returns STORE_NOT_FOUND if the message is gone, and STORE_OK if it is there. Reads no message. `deleted`
 * keeps the next range of deletes between calls with rising sequences. */
static enum store_rc check_message_exists(struct store *store, uint64_t seq, struct store_range *deleted)
{
    slice subject;
    if (seq > deleted->last) {
        *deleted = (struct store_range){UINT64_MAX, UINT64_MAX};
        enum store_rc rc = store_deleted_from(store, seq, store_take_first_range, deleted);
        if (rc != STORE_OK)
            return rc;
    }
    /* A message that a peer has yet to repair is among the deletes, but is not gone. */
    return seq < deleted->first ? STORE_OK : store_subject_at(store, seq, &subject);
}

static void clear_wrong_gone_remarks(struct consumer *c, int64_t now)
{
    const struct seqmap_entry *e;
    struct store_range deleted = {0};
    struct store_state st;
    store_state(c->stream->store, &st);
    for (uint64_t seq = 0; (e = seqmap_after(remarked(c, REMARK_GONE), seq)) != NULL;) {
        seq = e->key;
        if (seq >= st.first && seq <= st.last &&
            check_message_exists(c->stream->store, seq, &deleted) == STORE_OK)
            (void)remark(c, (struct remark){.kind = REMARK_GONE, .key = seq}, now); /* It logs a failure. */
    }
}

/* Drops the messages of `map` that lie in the gap and are gone. If the store cannot answer yet, as when a
 * tier has to load an index, check_floor continues from that message later. */
static void forget_in(struct consumer *c, const struct seqmap *map, struct gap gap, slice reason, int64_t now)
{
    const struct seqmap_entry *e;
    struct store_range deleted = {0};
    for (uint64_t seq = gap.first - 1; (e = seqmap_after(map, seq)) != NULL && e->key <= gap.last;) {
        seq = e->key;
        enum store_rc rc = gap.all ? STORE_NOT_FOUND : check_message_exists(c->stream->store, seq, &deleted);
        if (rc == STORE_NOT_FOUND) {
            forget(c, seq, reason, now);
        } else if (rc != STORE_OK) {
            c->unchecked_from = seq < c->unchecked_from ? seq : c->unchecked_from;
            c->fetching |= rc == STORE_AGAIN;
            return;
        }
    }
}

static void forget_gap(struct consumer *c, struct gap gap, slice reason, int64_t now)
{
    forget_in(c, &state_of(c)->pending, gap, reason, now);
    forget_in(c, &state_of(c)->redelivered, gap, reason, now);
}

/* Drops what the store no longer has: all before its first message, and its interior deletes from `first`
 * through `last`. */
static void forget_missing(struct consumer *c, uint64_t first, uint64_t last, slice reason, int64_t now)
{
    struct store_state st;
    store_state(c->stream->store, &st);
    if (store_trusted_first(c->stream->store) > 1)
        forget_gap(c, (struct gap){1, st.first - 1, true}, reason, now);
    if (st.num_deleted > 0)
        forget_gap(c,
                   (struct gap){first > st.first ? first : st.first, last < st.last ? last : st.last, false},
                   SLICE_EMPTY, now);
}

/* Returns true if `ahead` includes the sequence, provided that its subject matches. */
static bool is_counted(const struct consumer *c, uint64_t seq)
{
    return seq >= c->next && seq <= c->counted && c->ahead > 0;
}

void consumer_removed(struct consumer *c, uint64_t seq, int64_t now)
{
    if (c->stream->evicted)
        missed_add_removed_message(c, seq, now);
    if (seq >= c->next)
        undo_note_position(c);
    if (seq <= state_of(c)->lasts_through)
        lasts_note_removal(c, seq, now);
    else if (is_counted(c, seq))
        count_decrement_undelivered(c, seq);
    forget(c, seq, SLICE_LIT("Unacknowledged message was deleted"), now);
    if (c->order != NULL) /* the look-ahead may have stopped at this message */
        make_ready(c);
}

/* The stored state may be older than removals before a crash or a change of leader, so the first check looks
 * at every pending message. */
void check_floor(struct consumer *c, int64_t now)
{
    uint64_t first = c->unchecked_from;
    c->unchecked_from = UINT64_MAX;
    if (first != UINT64_MAX)
        clear_wrong_gone_remarks(c, now);
    forget_missing(c, first, UINT64_MAX, SLICE_LIT("Message deleted by stream limits"), now);
}

/* Messages that were delivered under earlier filters must be checked here, because the stream reports only
 * the removals that match the current filters. */
void check_refiltered(struct consumer *c, int64_t now)
{
    struct store_state st;
    uint64_t through = remark_on(c, REMARK_REFILTERED, REMARK_ONLY).a;
    if (through == 0 || consumer_needs_none_through(c) >= through)
        return;
    store_state(c->stream->store, &st);
    if (st.last - st.msgs != c->removals_seen)
        forget_missing(c, 1, through, SLICE_EMPTY, now);
    c->removals_seen = st.last - st.msgs;
}

/* After a bulk removal: moves the consumer to `next`, below which nothing is left to deliver. Unless
 * `purged`, a failed write may have removed nothing, and must not move the floor at which a reset starts. */
static void skip_removed(struct consumer *c, uint64_t next, bool purged, int64_t now)
{
    follow_epochs(c, now);
    uint64_t first = store_trusted_first(c->stream->store);
    undo_note_position(c);
    next = next > first ? next : first;
    c->next = c->next > next ? c->next : next;
    /* A work queue consumer with pending messages does not skip to its stored cursor. After a skip past a
     * pending message, the retention sweep could not repeat that message's removal (see skipped_through). */
    bool has_jobs = c->stream->config->retention == RETENTION_WORKQUEUE && state_of(c)->pending.count > 0;
    next = purged && !has_jobs && stored_cursor(c) > next ? stored_cursor(c) : next;
    if (state_of(c)->delivered.stream + 1 < next) /* `next` is 0 in a stream that was always empty. */
        (void)decide(c, &(struct consumer_entry){.kind = CONSUMER_ENTRY_SKIPPED, .stream = next}, now);
    if (purged || state_of(c)->floor.stream + 1 < first)
        consumer_store_raise_floor(c->store);
    flush_soon(c, now);
    if (in_lasts(c))
        lasts_check(c);
    else
        lasts_free(c);
}

/* Subtracts the listed messages from the count. Returns false if the consumer has to count again instead. */
static bool subtract_listed(struct consumer *c, const struct purge_list *list)
{
    if (list == NULL || c->counting || in_lasts(c))
        return false;
    struct byte_reader r = byte_reader_of(buf_view(&list->entries));
    for (size_t i = 0; i < list->count; i++) {
        uint64_t seq = take_u64(&r);
        slice subject = take_bytes(&r, take_u32(&r));
        if (is_counted(c, seq) && consumer_matches(c, subject))
            count_decrement_undelivered(c, seq);
    }
    return true;
}

/* How much of this consumer's subjects the filter of a purge covers. */
enum overlap { OVERLAP_NONE, OVERLAP_SOME, OVERLAP_ALL };

static enum overlap overlap_of(const struct consumer *c, slice purged)
{
    const struct store_filter f = filter_of(c);
    bool some = f.count == 0, all = f.count > 0;
    if (purged.len == 0 || slice_eq_str(purged, ">"))
        return OVERLAP_ALL;
    for (size_t i = 0; i < f.count; i++) {
        some |= codec_subject_collide(f.subjects[i], purged);
        all &= codec_subject_subset(f.subjects[i], purged);
    }
    return all ? OVERLAP_ALL : some ? OVERLAP_SOME : OVERLAP_NONE;
}

void consumer_purged_listed(struct consumer *c, slice filter, uint64_t first, uint64_t last,
                            const struct purge_list *list, int64_t now)
{
    enum overlap overlap = overlap_of(c, filter);
    if (overlap == OVERLAP_NONE && state_of(c)->pending.count + state_of(c)->redelivered.count == 0)
        return;
    /* Messages that were delivered under an earlier filter may have any subject. */
    forget_missing(c, 1, last, SLICE_EMPTY, now);
    if (overlap == OVERLAP_NONE || first > last)
        return;
    bool subtracted = subtract_listed(c, list);
    skip_removed(c, overlap == OVERLAP_ALL && first <= c->next ? last + 1 : 0, true, now);
    if (subtracted)
        make_ready(c);
    else
        count_restart(c);
}

void consumer_purged(struct consumer *c, slice filter, uint64_t first, uint64_t last, int64_t now)
{
    consumer_purged_listed(c, filter, first, last, NULL, now);
}

void consumer_removed_unknown(struct consumer *c, int64_t now)
{
    if (c->stream->evicted)
        missed_count_below_first_seq(c, now);
    forget_missing(c, 1, UINT64_MAX, SLICE_EMPTY, now);
    skip_removed(c, 0, false, now);
    count_restart(c);
}

void consumer_rewound(struct consumer *c, uint64_t last, int64_t now)
{
    uint64_t delivered = consumer_store_state(c->store)->delivered.stream;
    undo_removals(c, now);
    clear_wrong_gone_remarks(c, now);
    if (c->config.opt_start_seq > last) /* the consumer was meant to start past the stream's end */
        last = c->config.opt_start_seq - 1;
    if (remark_on(c, REMARK_RESET, REMARK_ONLY).a > last)
        last = remark_on(c, REMARK_RESET, REMARK_ONLY).a - 1;
    /* The log text is that of the Go server. */
    if (consumer_store_reconcile(c->store, last) && delivered > last)
        consumer_log(c, 2, "delivered sequence %llu past last stream sequence of %llu",
                     (unsigned long long)delivered, (unsigned long long)last);
    /* The consumer may have skipped a message that the rollback has restored. */
    if (c->next > stored_cursor(c))
        c->next = stored_cursor(c);
    if (c->next > last + 1)
        c->next = last + 1;
    (void)lasts_load(c, state_of(c)->lasts_through); /* If the load fails, find_next reports the failure. */
    seqmap_remove_above(&c->again.places, last);
    seqmap_remove_above(&c->revived.places, last);
    apply_settings(c);
    set_timer(c, TIMER_FLUSH, now + CONSUMER_FLUSH_NS);
    count_restart(c);
    make_ready(c);
}

void consumer_stored(struct consumer *c)
{
    make_ready(c);
}
