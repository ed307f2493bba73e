/* Interest and work queue retention, which remove messages once they are consumed
 * (docs/spec/jetstream-semantics.md 12). */
#include "jetstream/stream/stream_private.h"

#include "jetstream/stream/redriven_copies.h"
#include "base/hash.h"
#include "jetstream/config/metadata.h"
#include "jetstream/config/probe.h"
#include "store/tail.h"

#include <inttypes.h>
#include <stdio.h>

#define SWEEP_STEP   256               /* messages that one turn looks at */
#define SETTLE_STEP  4096              /* Acknowledged messages that one turn checks. */
#define UNPROVEN_MAX ((size_t)1 << 20) /* bytes */

struct need {
    const struct stream *stream;
    struct stream_holder *holder; /* NULL: none */
    uint64_t seq;
    slice addressee; /* for a redriven message, the name of the consumer that gets it; else empty */
    bool consumed;   /* a consumer has settled the message; otherwise only its position is known */
    bool matched, matched_worker;
    /* A matching worker (a consumer that is no mirror or source) cannot have skipped the message at its
     * start. */
    bool taken;
    /* A sweep could not infer from the consumers' positions that the message was acknowledged. */
    bool unproven;
};

/* Returns whether the consumer's position shows that a job which matches its filters was acknowledged. The
 * filters come from the meta group and the state from the consumer's log, so either may be ahead here. */
static bool position_counts(const struct stream_consumer *m, uint64_t seq)
{
    const struct consumer_state *s = m->ops->state != NULL ? m->ops->state(m->consumer) : NULL;
    /* A consumer that is still delivering its last-per-subject list releases the skipped messages when that
     * ends. */
    if (s != NULL && s->delivered.stream < s->lasts_through)
        return false;
    return s == NULL || (seq > s->skipped_through && (s->filters == 0 || s->filters == m->filter_digest));
}

/* Returns true for a direct consumer that a durable one has replaced. Under limits retention, a mirror or
 * source gets direct consumers named NAME-RANDOM. After a change of retention they retain its messages until
 * it has attached again as the durable consumer NAME. */
static bool is_superseded(const struct stream *s, const struct consumer_config *c)
{
    const uint8_t *dash = c->direct && c->sourcing ? memchr(slice_ptr(c->name), '-', c->name.len) : NULL;
    return dash != NULL &&
           stream_consumer_find(s, slice_first(c->name, (size_t)(dash - c->name.ptr))) != NULL;
}

/* Returns true for the consumer of a mirror or source that started after `seq`. A sweep ignores it for that
 * message, and goes by the other consumers. */
static bool began_after(const struct stream_consumer *m, uint64_t seq)
{
    const struct consumer_state *s =
        m->config->sourcing && m->ops->state != NULL ? m->ops->state(m->consumer) : NULL;
    return s != NULL && (m->config->has_opt_start_time || seq < m->config->opt_start_seq) &&
           seq <= s->skipped_through && s->filters == m->filter_digest && !m->ops->needs(m->consumer, seq);
}

/* Returns true if a worker cannot have skipped the message at its start. Without a mirror or source, an ack
 * shows that the message was delivered to a worker. */
static bool cannot_have_skipped(const struct stream_consumer *m, const struct need *n)
{
    return m->config->deliver_policy == DELIVER_ALL ||
           (n->consumed && n->stream->consumer_registry.copiers == 0);
}

static bool does_not_need(void *ctx, void *who)
{
    struct need *n = ctx;
    const struct stream_consumer *m = who;
    if (is_superseded(n->stream, m->config) || consumer_is_probe(m->config))
        return true;
    if (n->addressee.len > 0 && registry_find(&n->stream->consumer_registry, n->addressee) != m)
        return true;
    if (!n->consumed && began_after(m, n->seq))
        return true;
    n->matched = true;
    n->matched_worker |= !consumer_is_copier(m->config);
    n->taken |= !consumer_is_copier(m->config) && cannot_have_skipped(m, n);
    if (n->holder != NULL && n->holder->overrules(n->holder, m->config->durable_name, n->seq))
        return true;
    if (m->ops->state != NULL &&
        n->seq > epochs_trusted_through(&n->stream->view.epochs, m->config, m->ops->state(m->consumer)))
        return false;
    n->unproven |= !position_counts(m, n->seq);
    return (n->consumed || !n->unproven) && !m->ops->needs(m->consumer, n->seq);
}

/* A message that waits for its dead letter, or is held, is needed even after its consumer's filters change.
 */
static bool awaits_dead_letter(const struct consumer_registry *m, uint64_t seq)
{
    for (const struct stream_consumer *c = m->with_dead_letters; c != NULL; c = c->next_with_dead_letters) {
        const struct seqmap_entry *e = seqmap_get(&c->ops->state(c->consumer)->pending, seq);
        if (e != NULL && (consumer_is_dying(e->b) || consumer_is_held(e->b)))
            return true;
    }
    return false;
}

/* Returns true if retention must keep the message. A work queue keeps a message that no consumer matches,
 * whereas an interest stream removes it. */
static bool is_needed(struct stream *s, uint64_t seq, slice subject, bool consumed)
{
    struct stream_holder *holder = s->consumer_registry.holder;
    struct need n = {.stream = s,
                     .holder = holder,
                     .seq = seq,
                     .addressee = redriven_copy_get_consumer_name(s, seq),
                     .consumed = consumed};
    if (stream_may_lack_consumers(s) || (holder != NULL && holder->needs(holder, seq, subject)))
        return true;
    if (!filter_index_each(s->consumer_registry.filters, subject, does_not_need, &n))
        return true;
    if (s->config.retention == RETENTION_WORKQUEUE && !n.matched_worker &&
        s->consumer_registry.unopened[0] != '\0')
        return true;
    n.unproven |= consumed && !n.matched_worker && s->config.retention == RETENTION_WORKQUEUE;
    if (n.unproven && !is_replicated(s)) /* retention_retry repeats this removal after a failed write. */
        buf_u64(&s->consumer_registry.unproven, seq);
    /* The sweep after the assignments repeats this removal, unless the ack is the only proof. */
    if (s->config.retention == RETENTION_WORKQUEUE && !n.unproven && absent_unassigned_may_need(s, seq))
        return true;
    if (s->config.retention == RETENTION_WORKQUEUE)
        return !consumed && (!n.matched || (!n.matched_worker && absent_worker_may_need(s, seq)));
    if (!n.taken && absent_awaited_may_need(s, seq))
        return true;
    return awaits_dead_letter(&s->consumer_registry, seq) ||
           (!consumed && absent_consumer_may_need(s, seq, subject));
}

static void note_release(struct consumer_registry *m, uint64_t seq, enum store_rc rc)
{
    m->released_from = m->released_from == 0 || seq < m->released_from ? seq : m->released_from;
    m->owes_sweep |= store_rc_is_io(rc);
}

/* Records a proposed removal. It precedes every later publish in the log, so those publishes may count on the
 * freed room (admit.c). The message is read only if the stream is near a limit that depends on its size. */
static void note_proposed_removal(struct stream *s, uint64_t seq)
{
    struct consumer_registry *r = &s->consumer_registry;
    struct store_msg m = {0};
    struct store_state st;
    if (s->config.discard != STORE_DISCARD_NEW || store_subject_at(s->store, seq, &m.subject) != STORE_OK)
        return;
    struct seqmap_entry *e = seqmap_put(&r->leaving, seq);
    e->b = (int64_t)(hash_bytes(m.subject, s->inflight.seed) >> 1);
    store_state(s->store, &st);
    if (e->a == 0 && s->config.max_bytes > 0 && st.bytes > (uint64_t)s->config.max_bytes / 2 &&
        store_load(s->store, seq, &m) == STORE_OK) {
        e->a = message_size(s->config.storage, m.subject, m.hdr, m.data);
        r->leaving_bytes += e->a;
    }
}

uint64_t retention_leaving_on(const struct stream *s, slice subject)
{
    enum { LOOKED_AT = 1024 };
    const struct seqmap *leaving = &s->consumer_registry.leaving;
    int64_t hash = (int64_t)(hash_bytes(subject, s->inflight.seed) >> 1);
    uint64_t count = 0;
    const struct seqmap_entry *e = seqmap_after(leaving, 0);
    for (unsigned i = 0; e != NULL && i < LOOKED_AT; i++, e = seqmap_after(leaving, e->key))
        count += e->b == hash;
    return count;
}

/* Removes a message that no consumer needs. The leader of a replicated stream proposes the removal. A Go
 * leader proposes none when a message loses its last consumer, so its followers remove the message
 * themselves. */
static enum store_rc release_message(struct stream *s, uint64_t seq)
{
    const struct stream_entry e = {.kind = STREAM_REMOVE, .seq = seq};
    bool removed;
    if (!policy_may_release(s))
        return STORE_OK;
    if (is_replicated(s) && s->leads) {
        if (!s->options.log.propose(s->options.log.ctx, &e))
            return STORE_WRITE_FAILED;
        note_proposed_removal(s, seq);
        return STORE_OK;
    }
    s->on_request++;
    enum store_rc rc = store_remove(s->store, seq, STORE_REMOVE, &removed);
    s->on_request--;
    note_release(&s->consumer_registry, seq, rc);
    return rc;
}

static void settle_unproven(struct stream *s)
{
    struct byte_buf *list = &s->consumer_registry.unproven;
    if (!s->leads)
        return;
    for (struct byte_reader r = byte_reader_of(buf_view(list)); reader_left(&r) > 0;)
        stream_settled(s, take_u64(&r));
    buf_free(list);
}

void retention_retry(struct stream *s)
{
    struct consumer_registry *m = &s->consumer_registry;
    struct store_progress p;
    store_progress(s->store, &p);
    if (m->owes_sweep && m->released_from > 0)
        retention_sweep(s, m->released_from);
    if (m->owes_sweep) {
        settle_unproven(s);
        stream_wake(s, STREAM_NOW); /* retention_step may have waited for the store. */
    }
    if ((s->leads && p.durable == p.written) || m->unproven.len > UNPROVEN_MAX)
        buf_free(&m->unproven);
    m->owes_sweep = false;
}

static enum store_rc remove_settled(struct stream *s, uint64_t seq)
{
    struct store_msg m = {0};
    enum store_rc rc = store_subject_at(s->store, seq, &m.subject);
    /* The headers show whether the message is a schedule. */
    if (rc == STORE_OK && schedule_may_be_needed(s, m.subject, seq))
        rc = store_load(s->store, seq, &m);
    if (rc == STORE_OK)
        return schedule_is_needed(s, m.hdr) || is_needed(s, seq, m.subject, true) ? STORE_OK
                                                                                  : release_message(s, seq);
    /* A failed write may bring the message back, and a failed read may succeed later. */
    bool may_return = rc == STORE_NOT_FOUND || store_rc_is_io(rc);
    if (may_return || rc == STORE_EOF)
        note_release(&s->consumer_registry, seq, rc);
    if (may_return && s->config.retention == RETENTION_WORKQUEUE && !is_replicated(s))
        buf_u64(&s->consumer_registry.unproven, seq);
    return rc == STORE_NOT_FOUND || rc == STORE_EOF ? STORE_OK : rc;
}

bool stream_will_remove_acked(struct stream *s, uint64_t seq)
{
    struct store_msg m = {0};
    if (s->config.retention == RETENTION_LIMITS || !is_replicated(s) || s->consumer_registry.holder != NULL ||
        facts_get(&s->facts, FACT_LEASED, SLICE_EMPTY) != NULL || is_source_consumer_missing(s))
        return false;
    enum store_rc rc = store_subject_at(s->store, seq, &m.subject);
    if (rc == STORE_OK && schedule_may_be_needed(s, m.subject, seq))
        rc = store_load(s->store, seq, &m);
    if (rc != STORE_OK)
        return rc == STORE_AGAIN || seq > stream_last(s);
    return !schedule_is_needed(s, m.hdr) && !is_needed(s, seq, m.subject, true);
}

static bool positions_show_ack(const struct stream *s, uint64_t seq)
{
    bool provable = true;
    for (size_t i = 0; provable && i < s->consumer_registry.count; i++)
        provable = position_counts(s->consumer_registry.list[i], seq);
    return provable;
}

/* Records an acknowledged job, which this follower removes if it becomes the leader. */
static void keep_for_election(struct consumer_registry *m, uint64_t seq)
{
    if (m->unproven.failed || m->unproven.len >= UNPROVEN_MAX)
        buf_free(&m->unproven);
    buf_u64(&m->unproven, seq);
}

/* On a follower of a work queue, records an acknowledged message that no sweep could find (position_counts),
 * because the leader may fail before it has proposed the removal. The check runs at once, because the
 * consumers may change. */
static void note_ack_as_follower(struct stream *s, uint64_t seq)
{
    struct consumer_registry *m = &s->consumer_registry;
    slice subject;
    struct store_state st;
    store_state(s->store, &st);
    /* After a crash, the consumer's log can be replayed before the stream's. Without the subject, only the
     * ack of a sole consumer shows that no other consumer needs the message. */
    bool is_finished =
        seq > st.last
            ? m->count == 1 && m->unopened[0] == '\0' && !stream_may_lack_consumers(s)
            : store_subject_at(s->store, seq, &subject) == STORE_OK && !is_needed(s, seq, subject, true);
    if (is_finished)
        keep_for_election(m, seq);
}

void retention_note_deletion(struct stream *s, const struct stream_consumer *who)
{
    const struct consumer_config *c = who->config;
    if (s->config.retention != RETENTION_WORKQUEUE || s->leads || !is_replicated(s) ||
        consumer_is_copier(c) || who->ops->state == NULL)
        return;
    struct store_filter filter = {.subjects = &c->filter_subject, .count = c->filter_subject.len > 0};
    if (c->filter_subjects.count > 0)
        filter =
            (struct store_filter){.subjects = c->filter_subjects.items, .count = c->filter_subjects.count};
    const struct consumer_state *state = who->ops->state(who->consumer);
    struct store_msg msg[SWEEP_STEP];
    uint64_t next = state->skipped_through + 1;
    size_t count = 0;
    if (next > state->delivered.stream)
        return;
    /* The deletion cannot wait, so it takes one step and does without a block that must be read first. */
    (void)store_batch(s->store, filter, next, msg, SWEEP_STEP, &count, &next);
    for (size_t i = 0; i < count && msg[i].seq <= state->delivered.stream; i++) {
        if (!is_needed(s, msg[i].seq, msg[i].subject, false))
            keep_for_election(&s->consumer_registry, msg[i].seq);
    }
}

void stream_settled(struct stream *s, uint64_t seq)
{
    bool follows =
        !s->leads && s->config.retention == RETENTION_WORKQUEUE && seq > 0 && !positions_show_ack(s, seq);
    if (s->config.retention == RETENTION_LIMITS || (!s->leads && !follows)) /* A new leader sweeps. */
        return;
    if (seq == 0)
        retention_sweep(s, 1);
    else
        buf_u64(&s->consumer_registry.settled, seq);
    /* After an allocation failure, a sweep checks all messages instead. */
    if (s->consumer_registry.settled.failed) {
        buf_free(&s->consumer_registry.settled);
        retention_sweep(s, 1);
    }
    stream_wake(s, STREAM_NOW);
}

/* Returns true if an ack has arrived before this replica has stored its message. The sequence is recorded,
 * and a sweep checks it once it is stored. */
static bool defer_early_ack(struct stream *s, uint64_t seq)
{
    struct consumer_registry *m = &s->consumer_registry;
    struct store_state st;
    store_state(s->store, &st);
    if (seq <= st.last)
        return false;
    m->early_from = m->early_from == 0 || seq < m->early_from ? seq : m->early_from;
    m->early_to = seq > m->early_to ? seq : m->early_to;
    return true;
}

/* Returns true if the ack may be a repeated one. A mirror or source starts at the last message that it has
 * copied, to verify it, and acknowledges it again. */
static bool may_be_repeated_ack(const struct consumer_config *c, uint64_t seq)
{
    char text[24];
    if (!c->sourcing || c->opt_start_seq != seq)
        return false;
    /* The ack is no repeat if RESTART_KEY has moved the consumer to another sequence, or if UNREAD_FROM_KEY
     * says that the mirror or source had not copied this message yet. */
    slice restart = js_metadata_get(&c->metadata, RESTART_KEY);
    snprintf(text, sizeof text, "%" PRIu64, seq);
    return (restart.len == 0 || slice_eq_str(restart, text)) &&
           !slice_eq_str(js_metadata_get(&c->metadata, UNREAD_FROM_KEY), text);
}

/* A repeated ack does not show that the message is consumed, so a sweep decides by the consumers'
 * positions. */
void stream_settled_by(struct stream *s, const struct consumer_config *c, uint64_t seq)
{
    if (s->config.retention != RETENTION_WORKQUEUE || seq == 0 || !may_be_repeated_ack(c, seq))
        stream_settled(s, seq);
    else if (s->leads && !defer_early_ack(s, seq))
        retention_sweep(s, seq);
}

static void sweep_early_acks(struct stream *s)
{
    struct consumer_registry *m = &s->consumer_registry;
    struct store_state st;
    store_state(s->store, &st);
    if (m->early_from == 0 || m->early_from > st.last)
        return;
    retention_sweep(s, m->early_from);
    m->early_from = m->early_to > st.last ? st.last + 1 : 0;
}

/* Removes the messages that consumers have settled, in that order. Returns true if more can be done at once.
 * A message whose block must be read first stays in the list, because a sweep may not know that it was
 * acknowledged (position_counts). */
static bool settle(struct stream *s)
{
    SCOPED_BUF todo = s->consumer_registry.settled;
    struct byte_reader r = byte_reader_of(buf_view(&todo));
    s->consumer_registry.settled = (struct byte_buf){0};
    bool reading = false;
    for (size_t i = 0; i < SETTLE_STEP && !reading && reader_left(&r) > 0; i++) {
        uint64_t seq = take_u64(&r);
        if (!s->leads && s->config.retention == RETENTION_WORKQUEUE) {
            note_ack_as_follower(s, seq);
            continue;
        }
        enum store_rc rc = defer_early_ack(s, seq) ? STORE_OK : remove_settled(s, seq);
        reading = rc == STORE_AGAIN;
        if (reading)
            buf_u64(&s->consumer_registry.settled, seq);
        else if (rc != STORE_OK)
            retention_sweep(s, seq);
    }
    while (reader_left(&r) > 0)
        buf_u64(&s->consumer_registry.settled, take_u64(&r));
    return !reading && s->consumer_registry.settled.len > 0;
}

void retention_sweep(struct stream *s, uint64_t from)
{
    struct store_state st;
    struct consumer_registry *m = &s->consumer_registry;
    store_state(s->store, &st);
    m->sweep_from = m->sweep_from == 0 || from < m->sweep_from ? from : m->sweep_from;
    m->sweep_to = st.last;
    /* A rollback or the store's reload may bring back messages that this sweep does not see. */
    if (s->config.retention == RETENTION_INTEREST || s->rewound)
        note_release(m, from, STORE_OK);
    stream_wake(s, STREAM_NOW);
}

/* Checks the next messages of a sweep. Returns true if more can be checked at once. */
static bool sweep(struct stream *s)
{
    struct consumer_registry *m = &s->consumer_registry;
    struct store_msg msg[SWEEP_STEP];
    uint64_t go[SWEEP_STEP], next = m->sweep_from;
    size_t count = 0, gone = 0;
    if (m->sweep_from == 0)
        return false;
    enum store_rc rc = store_batch(s->store, STORE_ALL, m->sweep_from, msg, SWEEP_STEP, &count, &next);
    for (size_t i = 0; i < count; i++) {
        if (msg[i].seq <= m->sweep_to && !schedule_is_needed(s, msg[i].hdr) &&
            !is_needed(s, msg[i].seq, msg[i].subject, false))
            go[gone++] = msg[i].seq;
    }
    for (size_t i = 0; i < gone; i++)
        (void)release_message(s, go[i]); /* The next sweep finds a message that cannot be removed now. */
    if (store_rc_is_io(rc))
        note_release(m, m->sweep_from, rc);
    bool over = (rc != STORE_OK && rc != STORE_AGAIN) || next > m->sweep_to;
    m->sweep_from = over ? 0 : next;
    /* After STORE_AGAIN, the sweep continues when the block has been read. */
    return !over && rc != STORE_AGAIN;
}

void stream_check_interest(struct stream *s)
{
    if (is_replicated(s))
        settle_unproven(s);
    awaited_copies_refresh_consumer_list(s);
    if (s->config.retention == RETENTION_INTEREST)
        absent_find_lost(s);
    if (s->config.retention != RETENTION_LIMITS)
        retention_sweep(s, 1);
}

/* An update to limits retention cancels the removals that are still owed. They would go by the consumers of
 * now, and so take messages that were stored, or lost their consumer, after the update. */
static void cancel_removals(struct consumer_registry *m)
{
    buf_free(&m->settled);
    m->sweep_from = m->early_from = m->early_to = m->released_from = 0;
}

void stream_hold_retention(struct stream *s, bool on)
{
    struct consumer_registry *m = &s->consumer_registry;
    m->holds = on ? m->holds + 1 : m->holds - 1;
    if (m->holds == 0)
        stream_wake(s, STREAM_NOW);
}

uint64_t stream_lease_take(struct stream *s)
{
    s->consumer_registry.leases++;
    stream_wake(s, STREAM_NOW);
    return s->consumer_registry.lease_token;
}

bool stream_lease_is_valid(const struct stream *s, uint64_t token)
{
    return token == s->consumer_registry.lease_token;
}

void stream_lease_release(struct stream *s, uint64_t token)
{
    if (stream_lease_is_valid(s, token) && --s->consumer_registry.leases == 0 && !s->ended)
        stream_wake(s, STREAM_NOW);
}

void retention_end_leases(struct consumer_registry *m)
{
    m->leases = 0;
    m->lease_token++;
    m->proposed_leased = LEASED_UNPROPOSED;
}

/* Returns true if the acknowledged messages that a backup lease keeps could make the stream hit a limit: it
 * has a per-subject limit, or uses over half of max_msgs or max_bytes. With discard new, only the per-subject
 * limit counts, because its refusal would tell a publisher that a job on that subject is still queued. */
static bool may_leased_msgs_exceed_limits(const struct stream *s)
{
    const struct stream_config *c = &s->config;
    struct store_state st;
    if (s->consumer_registry.settled.len == 0 && s->consumer_registry.sweep_from == 0)
        return false;
    store_state(s->store, &st);
    return c->max_msgs_per_subject > 0 ||
           (c->discard != STORE_DISCARD_NEW && ((c->max_msgs > 0 && st.msgs > (uint64_t)c->max_msgs / 2) ||
                                                (c->max_bytes > 0 && st.bytes > (uint64_t)c->max_bytes / 2)));
}

/* Tells the replicas whether a backup's lease is postponing removals. Without that, a consumer's leader on
 * another replica would not confirm an ack until the lease had ended and the message was removed. */
static void replicate_backup_lease_state(struct stream *s)
{
    struct consumer_registry *m = &s->consumer_registry;
    bool is_leased = m->leases > 0 && is_replicated(s);
    bool is_announced = m->proposed_leased == LEASED_UNPROPOSED
                            ? facts_get(&s->facts, FACT_LEASED, SLICE_EMPTY) != NULL
                            : m->proposed_leased == LEASED_YES;
    if (s->leads && is_leased != is_announced &&
        stream_record(s, FACT_LEASED, SLICE_EMPTY, is_leased ? SLICE_LIT("\1") : SLICE_EMPTY))
        m->proposed_leased = is_leased ? LEASED_YES : LEASED_NO;
}

bool stream_is_copied_queue(const struct stream *s)
{
    return s->config.retention == RETENTION_WORKQUEUE && s->consumer_registry.copiers > 0;
}

/* Until its server has caught up with the meta group, a work queue may know a mirror or source and not yet a
 * worker. An ack of the mirror or source would then remove a message that the worker needs. */
static bool may_lack_workers(const struct stream *s)
{
    return stream_is_copied_queue(s) && s->policy.uninformed;
}

bool retention_step(struct stream *s)
{
    if (s->config.retention == RETENTION_LIMITS) {
        cancel_removals(&s->consumer_registry);
        return false;
    }
    if (s->consumer_registry.leases > 0 && may_leased_msgs_exceed_limits(s))
        retention_end_leases(&s->consumer_registry);
    replicate_backup_lease_state(s);
    if (s->consumer_registry.leases > 0)
        return false;
    /* A store that is not loaded looks empty, so every ack would seem to precede its message. */
    if (s->consumer_registry.holds > 0 || may_lack_workers(s) || !store_is_loaded(store_local(s->store)))
        return false;
    absent_note_workers(s);
    absent_note_assignments(s);
    /* Keep the acks queued while a mirror or source has yet to create its consumer. Without them, a later
     * scan would know only the consumers' positions, and might leave acknowledged messages behind. */
    if (must_keep_msgs_for_absent_sources(s))
        return false;
    bool more = settle(s);
    sweep_early_acks(s);
    return sweep(s) || more;
}
