/* Applies committed entries to the stream, in the same way on every replica
 * (docs/spec/jetstream-cluster.md 4 and 5). */
#include "jetstream/group_log/stream_group_private.h"
#include "jetstream/stream/epoch_facts.h"

#include "base/turn_work.h"
#include "store/room.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#define STEP_SIZE 4096 /* The most entries that one turn applies. */

/* ---- from the raft group ---- */

void stream_group_committed(struct stream_group *g, uint64_t index, const struct raft_entry *entries,
                            size_t count, struct body *buffer)
{
    if (!committed_add(&g->log, index, entries, count, buffer))
        group_stop(g, STREAM_GROUP_BROKEN, "out of memory for committed entries");
    g->sink.wake(g->sink.ctx);
}

static bool lacks_space_for(const struct stream_group *g, const struct raft_entry *e)
{
    return g->spares_disk && e->type == RAFT_NORMAL && e->data.len > 0 && entry_is_message(e->data.ptr[0]) &&
           !store_has_headroom(stream_store(g->stream), 0);
}

/* A snapshot may free the disk, so it must not wait behind messages that have no space. */
static void drop_blocked_entries(struct stream_group *g, uint64_t covered)
{
    struct raft_entry e;
    if (g->log.first == NULL || g->log.first->is_state || g->log.last->index > covered || g->purging ||
        !committed_entry(g->log.first, &e) || !lacks_space_for(g, &e))
        return;
    while (g->log.first != NULL)
        committed_drop(&g->log);
}

void stream_group_state(struct stream_group *g, uint64_t index, slice snapshot)
{
    drop_blocked_entries(g, index);
    if (!committed_add_state(&g->log, index, snapshot))
        group_stop(g, STREAM_GROUP_BROKEN, "out of memory for a snapshot");
    g->sink.wake(g->sink.ctx);
}

bool stream_group_drop_later_state(struct stream_group *g)
{
    const struct committed *c = g->log.first;
    struct stream_state_head h;
    slice blocks;
    if (c == NULL || !c->is_state || g->processed > 0 || g->has_state || group_state(g).msgs == 0 ||
        entry_read_state(c->state, &g->room, &h, &blocks) != ENTRY_OK || h.last <= group_state(g).last)
        return false;
    while (g->log.first != NULL)
        committed_drop(&g->log);
    return true;
}

void stream_group_diverged(struct stream_group *g, const char *why)
{
    group_stop(g, STREAM_GROUP_RESET, why);
}

static void check_epochs(const struct stream_group *g)
{
    if (g->sink.check_epochs != NULL)
        g->sink.check_epochs(g->sink.ctx);
}

/* ---- messages ---- */

/* Returns true if the entry carries no message but a flow control reply (status 100), with which a mirror or
 * source confirms the deliveries of its origin. */
static bool is_flow_control_reply(const struct entry_message *m)
{
    return m->data.len == 0 && m->reply.len > 0 && slice_starts(m->hdr, SLICE_LIT("NATS/1.0 100 "));
}

static bool is_gap(const struct entry_message *m)
{
    return m->subject.len == 0 && m->ts == 0 && m->hdr.len == 0 && m->data.len == 0;
}

/* Returns true if an empty stream may begin after `seq`. A mirror begins at whatever sequence its origin has,
 * and a Go leader begins at first_seq without sending a snapshot. */
static bool may_begin_after(const struct stream_group *g, uint64_t seq)
{
    const struct stream_config *c = stream_config(g->stream);
    return c->has_mirror || (seq + 1 == c->first_seq && group_state(g).last == 0);
}

/* Moves an empty store to a message that does not follow its end. Otherwise stops the group and returns
 * false. */
static bool begin_at(struct stream_group *g, uint64_t lseq, const struct store_state *st)
{
    uint64_t before = lseq - g->failed;
    if (st->msgs > 0 || lseq < g->failed || !may_begin_after(g, before) || before >= STORE_SEQUENCE_MAX)
        group_stop(g, STREAM_GROUP_RESET, "last sequence mismatch");
    else if (stream_trim(g->stream, before + 1, SLICE_EMPTY) != STORE_OK)
        group_stop(g, STREAM_GROUP_BROKEN, "the first sequence could not be stored");
    return !g->stopped;
}

/* Starts a catch-up and returns true if this follower's store is empty although messages precede this entry.
 * That happens if the stream had messages before it had this log. */
static bool fetch_earlier_messages(struct stream_group *g, const struct entry_message *m, uint64_t index,
                                   int64_t now)
{
    if (group_leads(g) || group_state(g).last > 0 || m->lseq <= g->failed ||
        m->lseq - g->failed >= STORE_SEQUENCE_MAX || may_begin_after(g, m->lseq - g->failed) ||
        is_flow_control_reply(m))
        return false;
    if (stream_suspend_policy(g->stream) == STORE_OK)
        group_fetch(g, m->lseq - g->failed, index - 1, now);
    else
        group_stop(g, STREAM_GROUP_BROKEN, "the store's limits could not be lifted");
    return true;
}

/* Replays the entry of a sequence that the store has already passed. Returns false if the store contradicted
 * the log and was truncated, so that the message has to be applied. */
static bool replay(struct stream_group *g, const struct stream_entry *e, uint64_t seq, bool finish,
                   int64_t now)
{
    enum stream_applied result =
        e->kind == STREAM_STORE ? stream_replay(g->stream, e, seq, finish) : STREAM_APPLIED;
    if (result == STREAM_APPLIED) {
        g->cursor = seq;
    } else if (result == STREAM_REFUSED) {
        g->failed++;
    } else if (result == STREAM_DUPLICATE && stream_truncate(g->stream, seq - 1, now) == STORE_OK) {
        g->losses = stream_losses(g->stream);
        return false;
    } else {
        group_stop(g, STREAM_GROUP_BROKEN, "a message could not be replayed");
    }
    return true;
}

/* Applies one message or gap entry to the stream. `following` is the number of messages after this one in its
 * batch. */
static void store(struct stream_group *g, const struct entry_message *m, const struct stream_entry *e,
                  uint64_t following, int64_t now)
{
    struct store_state st = group_state(g);
    uint64_t before = m->lseq - g->failed;
    if (is_flow_control_reply(m)) {
        if (g->sink.flow != NULL)
            g->sink.flow(g->sink.ctx, m->reply, m->hdr);
        return;
    }
    /* The last snapshot already covers this message. */
    if (before < g->cursor || (m->lseq == 0 && g->cursor != 0))
        return;
    if (e->kind == STREAM_STORE && !m->decided)
        group_follow_configuration(g);
    if (before < st.last && replay(g, e, before + 1, before + 1 + following >= st.last, now))
        return;
    st = group_state(g);
    if (before != st.last && !begin_at(g, m->lseq, &st))
        return;
    enum stream_applied result = stream_apply(g->stream, e, now, NULL);
    group_advance(g, group_state(g).last);
    if (result == STREAM_REFUSED)
        g->failed++;
    /* STREAM_LATER is an error too, because an admitted message never has to wait for a read. */
    else if (result == STREAM_BROKEN || result == STREAM_LATER)
        group_stop(g, STREAM_GROUP_BROKEN, "a message could not be stored");
}

static void store_message(struct stream_group *g, const struct entry_message *m, slice batch, uint64_t count,
                          uint64_t following, int64_t now)
{
    const struct stream_entry gap = {.kind = STREAM_SKIP, .count = 1};
    const struct stream_entry e = {
        .kind = STREAM_STORE,
        .decision = group_decision_of(m),
        .sourced = m->sourced,
        .admitted = true,
        .recent = g->processed >= g->delayed_through && !group_is_replaying(g),
        .more = following > 0,
        .ts = m->ts,
        .message = {.subject = m->subject, .reply = m->reply, .hdr = m->hdr, .data = m->data},
        .batch = batch,
        .count = count};
    store(g, m, is_gap(m) ? &gap : &e, following, now);
}

/* ---- batches ---- */

/* Discards an incomplete batch, and counts its messages as refused. None of them is in the stream. */
static void drop_batch(struct stream_group *g)
{
    g->failed += g->batch.count;
    g->batch.count = 0;
    g->batch.held.len = 0;
}

static void end_batch(struct stream_group *g, int64_t now)
{
    struct byte_reader r = byte_reader_of(buf_view(&g->batch.held));
    uint64_t count = g->batch.count;
    struct entry e;
    assert(count > 0 && !g->batch.held.failed);
    g->batch.count = 0;
    for (uint64_t i = 1; i <= count && !g->stopped; i++) {
        if (entry_read(take_bytes(&r, take_u32(&r)), &g->room, &e) == ENTRY_OK)
            store_message(g, &e.message, e.batch.id, count, count - i, now);
        else
            group_stop(g, STREAM_GROUP_BROKEN, "out of memory for a batch");
    }
    g->batch.held.len = 0;
}

/* Returns true if the entry belongs to a batch that began before the last snapshot, and whose messages the
 * store already has. */
static bool batch_is_stored(struct stream_group *g, const struct entry *e)
{
    return g->batch.count == 0 && e->batch.seq > 1 && e->message.lseq - g->failed < group_state(g).last;
}

static void apply_batch_entry(struct stream_group *g, const struct entry *e, slice bytes, uint64_t index,
                              int64_t now)
{
    struct open_batch *b = &g->batch;
    if (e->batch.seq == 1 || (b->count > 0 && !slice_eq(buf_view(&b->id), e->batch.id)))
        drop_batch(g);
    if (batch_is_stored(g, e))
        return;
    if (b->count == 0) {
        b->before = index - 1;
        b->id.len = 0;
        buf_slice(&b->id, e->batch.id);
    }
    b->count++;
    buf_u32(&b->held, (uint32_t)bytes.len);
    buf_slice(&b->held, bytes);
    if (b->id.failed || b->held.failed)
        group_stop(g, STREAM_GROUP_BROKEN, "out of memory for a batch");
    else if (e->batch.seq != b->count)
        drop_batch(g);
    else if (e->op == ENTRY_BATCH_END)
        end_batch(g, now);
}

/* ---- removals ---- */

static void apply_range(struct stream_group *g, uint64_t first, uint64_t count, int64_t now)
{
    uint64_t last = group_state(g).last, end = first + count;
    struct stream_entry e = {.kind = STREAM_SKIP, .seq = first > last ? first : last + 1};
    if (count == 0)
        return;
    group_advance(g, end - 1);
    if (end - 1 <= last)
        return;
    e.count = end - e.seq;
    if (stream_apply(g->stream, &e, now, NULL) == STREAM_APPLIED)
        return;
    if (e.seq == last + 1)
        group_stop(g, STREAM_GROUP_BROKEN, "a gap could not be stored");
    else
        group_stop(g, STREAM_GROUP_RESET, "a gap does not follow the last message");
}

static void apply_remove(struct stream_group *g, const struct entry_remove *r, uint64_t index, int64_t now)
{
    struct js_failure why = {0};
    uint64_t gone = 0;
    const struct stream_entry e = {.kind = STREAM_REMOVE,
                                   .sourced = r->requester.client.len == 0,
                                   .seq = r->seq,
                                   .erase = !r->no_erase,
                                   .why = &why};
    /* At this position of the log the message did not exist yet, so the replayed delete must not remove
     * it. */
    if (r->seq > g->cursor && group_is_replaying(g))
        return;
    const bool is_broken = stream_apply(g->stream, &e, now, &gone) == STREAM_BROKEN;
    if (is_broken)
        group_stop(g, STREAM_GROUP_BROKEN, "a message could not be removed");
    /* Record the erase even if the message was gone already, because its bytes are still overwritten. */
    if (e.erase && r->seq > 0 && r->seq <= g->cursor && !group_record_message_erase(g, r->seq, index))
        group_stop(g, STREAM_GROUP_BROKEN, "an erase could not be recorded");
    /* A broken replica sends no error, because the other replicas do remove the message. */
    if (!is_broken && group_leads(g) && r->requester.client.len > 0)
        g->sink.removed(g->sink.ctx, r, gone > 0 ? NULL : &why);
}

static void apply_tier_record(struct stream_group *g, slice record)
{
    enum store_rc rc = stream_tier_apply(g->stream, record);
    if (rc == STORE_BAD_STATE && !group_leads(g))
        group_stop(g, STREAM_GROUP_RESET, "the tier's manifest does not match the log");
    else if (rc != STORE_OK)
        group_stop(g, STREAM_GROUP_BROKEN, store_rc_text(rc));
}

/* Returns true if the request itself is at fault, so that every replica refuses it. */
static bool is_refused_alike(const struct js_failure *why)
{
    return strstr(why->text, store_rc_text(STORE_INVALID)) != NULL ||
           strstr(why->text, store_rc_text(STORE_NOT_SUPPORTED)) != NULL;
}

static void purged(void *ctx, const struct js_failure *why, uint64_t count)
{
    struct stream_group *g = ctx;
    SCOPED_SCRATCH room = {0};
    struct entry e;
    uint64_t end = group_state(g).last + g->failed;
    g->purging = false;
    if (why != NULL && !is_refused_alike(why)) {
        group_stop(g, STREAM_GROUP_BROKEN, why->text);
        return;
    }
    group_advance(g, g->purge_reaches < group_state(g).last ? g->purge_reaches : group_state(g).last);
    group_resume(g);
    if (g->next < end) /* A purge can move the last sequence past numbers that no message has used. */
        g->next = end;
    if (group_leads(g) && entry_read(buf_view(&g->purge), &room, &e) == ENTRY_OK &&
        e.purge.requester.reply.len + e.purge.requester.client.len > 0)
        g->sink.purged(g->sink.ctx, &e.purge, why, count);
    buf_free(&g->purge);
    g->sink.wake(g->sink.ctx);
}

/* Starts the purge of a committed entry. A replayed purge must spare later messages. A purge with `keep`
 * cannot do that and is skipped, which is safe because it had completed before they were stored. */
static void apply_purge(struct stream_group *g, const struct entry_purge *p, slice bytes, int64_t now)
{
    struct stream_purge_request r = {
        .filter = p->request.filter, .seq = p->request.below, .keep = p->request.keep, .decided = true};
    if (r.seq == 0 && r.keep == 0)
        r.seq = p->last + 1;
    bool everything = r.filter.len == 0 || slice_eq_str(r.filter, ">");
    g->purge_reaches = everything && r.seq > 0 ? r.seq - 1 : 0;
    if (group_is_replaying(g) && r.keep > 0)
        return;
    if (group_is_replaying(g) && !everything && r.seq > g->cursor)
        r.seq = g->cursor + 1;
    assert(!g->purging && g->batch.count == 0); /* A purge holds the log, and interrupts a batch. */
    g->purge.len = 0;
    buf_slice(&g->purge, bytes);
    g->purging = true;
    stream_purge(g->stream, &r, purged, g, now);
}

/* ---- entries ---- */

/* Returns false if the entry has to be given again: it waits for earlier messages, or needs another turn. */
static bool apply_entry(struct stream_group *g, uint64_t index, slice bytes, int64_t now)
{
    struct entry e;
    assert(!g->stopped && !g->purging && !catchup_fetch_runs(&g->fetch));
    enum entry_rc rc = entry_read(bytes, &g->room, &e);
    if (rc != ENTRY_OK) {
        group_stop(g, STREAM_GROUP_BROKEN,
                   rc == ENTRY_UNKNOWN     ? "unknown stream entry op type"
                   : rc == ENTRY_NO_MEMORY ? "out of memory for an entry"
                                           : entry_fault(bytes));
        return true;
    }
    bool batched = e.op == ENTRY_BATCH || e.op == ENTRY_BATCH_END;
    if ((e.op == ENTRY_MESSAGE || (batched && e.batch.seq == 1)) &&
        fetch_earlier_messages(g, &e.message, index, now))
        return false;
    if (!batched)
        drop_batch(g);
    switch (e.op) {
    case ENTRY_MESSAGE:
        store_message(g, &e.message, SLICE_EMPTY, 0, 0, now);
        return true;
    case ENTRY_BATCH:
    case ENTRY_BATCH_END:
        apply_batch_entry(g, &e, bytes, index, now);
        return true;
    case ENTRY_REMOVE_RANGE:
        apply_range(g, e.range.first, e.range.count, now);
        return true;
    case ENTRY_REMOVE:
        if (e.remove.policy.len > 0)
            return group_take_policy(g, e.remove.policy);
        if (e.remove.tier.len > 0)
            apply_tier_record(g, e.remove.tier);
        else if (e.remove.fact.len == 0)
            apply_remove(g, &e.remove, index, now);
        else if (stream_apply_fact(g->stream, e.remove.fact, g->cursor) != STORE_OK)
            group_stop(g, STREAM_GROUP_BROKEN, "a fact could not be recorded");
        else
            check_epochs(g);
        return true;
    case ENTRY_PURGE:
        apply_purge(g, &e.purge, bytes, now);
        return true;
    default:
        group_stop(g, STREAM_GROUP_BROKEN, "unknown stream entry op type");
        return true;
    }
}

/* ---- the state of a snapshot ---- */

static enum store_rc begin_trim(struct stream_group *g, slice state, const struct stream_state_head *h,
                                slice blocks)
{
    enum store_rc rc = group_state(g).last != h->last ? stream_suspend_policy(g->stream) : STORE_OK;
    if (rc == STORE_OK)
        rc = stream_tier_install(g->stream, group_manifest_of(state), h->first);
    /* The front is not trimmed for a snapshot with an outdated manifest, because messages may have returned
     * from the tier since. */
    if (rc == STORE_OK || rc == STORE_OLD_UPDATE)
        rc = stream_trim(g->stream, rc == STORE_OK ? h->first : 0, blocks);
    return rc;
}

/* Moves the log position to that of a snapshot. Returns false while messages are being removed or fetched.
 * The store keeps what it has after the snapshot: the entries that follow are replayed. */
static bool take_state(struct stream_group *g, uint64_t index, slice state, bool is_entry, int64_t now)
{
    struct stream_state_head h;
    slice blocks;
    enum entry_rc read = entry_read_state(state, &g->room, &h, &blocks);
    if (read != ENTRY_OK) {
        group_stop(g, read == ENTRY_NO_MEMORY ? STREAM_GROUP_BROKEN : STREAM_GROUP_RESET,
                   "the state of the stream cannot be read");
        return false;
    }
    /* This snapshot entry is outdated: it was encoded before some of the entries that precede it in the
     * log. */
    if (is_entry && g->cursor > h.last)
        return true;
    if (!g->trimming) { /* The epochs are checked before the snapshot changes the store. */
        stream_epochs_read(g->stream, group_facts_of(state));
        check_epochs(g);
    }
    if (g->stopped)
        return false;
    enum store_rc rc = g->trimming ? STORE_OK : begin_trim(g, state, &h, blocks);
    g->trimming = rc == STORE_OK && stream_is_removing(g->stream);
    if (g->trimming)
        return false;
    bool complete = group_state(g).last >= h.last;
    if (rc == STORE_OK && complete)
        rc = group_restore(g, state, h.last);
    if (rc == STORE_OK && complete)
        rc = group_queue_erases_from_snapshot(g, index);
    if (rc != STORE_OK) {
        group_stop(g, STREAM_GROUP_BROKEN, store_rc_text(rc));
        return false;
    }
    g->cursor = h.last;
    g->failed = h.failed;
    g->batch.count = 0;
    g->batch.held.len = 0;
    if (!complete)
        group_fetch(g, h.last, index, now);
    return complete;
}

/* ---- turns ---- */

static bool is_held(const struct stream_group *g)
{
    return g->stopped || g->waits || g->purging || stream_is_removing(g->stream) ||
           catchup_fetch_runs(&g->fetch);
}

/* Returns true if the next entry stays in the queue until the disk has caught up. Raft bounds the queue. */
static bool awaits_disk(struct stream_group *g, const struct committed *c)
{
    struct raft_entry e;
    return !c->is_state && committed_entry(c, &e) &&
           (lacks_space_for(g, &e) || !stream_keeps_up(g->stream, e.data.len));
}

static bool apply_raft_entry(struct stream_group *g, uint64_t index, const struct raft_entry *e, int64_t now)
{
    if (e->type == RAFT_NORMAL)
        return apply_entry(g, index, e->data, now);
    drop_batch(g);
    return (e->type != RAFT_SNAPSHOT && e->type != RAFT_OLD_SNAPSHOT) ||
           take_state(g, index, e->data, true, now);
}

void group_resume(struct stream_group *g)
{
    if (g->batch.count > 0 || g->purging || g->stopped || catchup_fetch_runs(&g->fetch) ||
        group_is_replaying(g) || stream_is_removing(g->stream))
        return;
    enum store_rc rc = stream_resume_policy(g->stream);
    if (rc != STORE_OK)
        group_stop(g, STREAM_GROUP_BROKEN, store_rc_text(rc));
}

/* Returns true if the index has an entry other than ENTRY_REMOVE, which also carries policy entries. Those
 * alone do not trigger the first snapshot, because every new stream would pay for one. */
static bool has_more_than_removals(const struct committed *c)
{
    for (size_t i = c->at; i < c->count; i++) {
        const struct raft_entry *e = &c->entries[i];
        if (e->type != RAFT_NORMAL || e->data.len == 0 || e->data.ptr[0] != ENTRY_REMOVE)
            return true;
    }
    return false;
}

/* Applies the snapshot or the entries of one index as far as possible. Returns true if all are applied. */
static bool apply_index(struct stream_group *g, struct committed *c, int64_t now, size_t *budget)
{
    struct raft_entry e;
    if (c->is_state) {
        bool done = take_state(g, c->index, c->state, false, now);
        /* The store is committed now, because the log can no longer supply its unwritten changes. */
        (void)store_commit(stream_store(g->stream));
        g->has_state = true;
        g->saved_failed = g->failed;
        return done;
    }
    if (!g->has_state && g->applied > 0 && has_more_than_removals(c)) {
        group_report(g);
        g->has_state = group_draft(g, now); /* Without the snapshot, a restart has more to do. */
    }
    if (c->count == 0) /* An index without entries marks a new leader's term, which interrupts a batch. */
        drop_batch(g);
    while (!is_held(g) && committed_entry(c, &e)) {
        if (turn_is_overdue() || awaits_disk(g, c) || !apply_raft_entry(g, c->index, &e, now))
            return false;
        c->at++;
        group_resume(g);
        g->since_bytes += e.data.len;
        *budget -= *budget > 0;
    }
    return c->at == c->count && !is_held(g);
}

void stream_group_delayed(struct stream_group *g, uint64_t index)
{
    g->delayed_through = index;
}

bool group_apply(struct stream_group *g, int64_t now)
{
    size_t budget = STEP_SIZE;
    uint64_t deadline = turn_deadline();
    while (group_apply_missed_erases(g) && g->log.first != NULL && budget > 0 && turn_spent() < deadline &&
           !is_held(g)) {
        struct committed *c = g->log.first;
        if (!apply_index(g, c, now, &budget))
            break;
        assert(!g->purging); /* An index counts as applied only when its effects are complete. */
        g->processed = c->index;
        g->applied = g->batch.count > 0 ? g->batch.before : c->index;
        g->since_entries += !c->is_state;
        committed_drop(&g->log);
        group_resume(g);
        if (g->log.first == NULL)
            group_report(g); /* Raft may have held back further committed entries until this report. */
    }
    if (g->missed_erases.len > 0)
        return !g->stopped && stream_keeps_up(g->stream, 0);
    return g->log.first != NULL && !is_held(g) && !awaits_disk(g, g->log.first);
}
