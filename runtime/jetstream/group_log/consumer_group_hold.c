/* Proposes the decisions of the leader's consumer, and holds its effects until they are committed. */
#include "jetstream/group_log/consumer_group_private.h"

#include <stdlib.h>
#include <string.h>

/* A report is repeated, because the next leader may not have started its consumer yet. */
#define UNSENT_REPORTS 5

/* ---- decisions ---- */

/* Completes the entry that proposals_begin_entry has begun. After an allocation failure this replica steps
 * down, because its consumer has made a decision that the log will not have. */
static void out_end(struct consumer_group *g, size_t at)
{
    if (g->out.bytes.failed) {
        g->sink.step_down(g->sink.ctx);
        return;
    }
    proposals_end_entry(&g->out, at);
    g->decided++;
    g->sink.wake(g->sink.ctx);
}

static void on_remarked(void *ctx, const struct remark *);

/* Records whether a message's final delivery (max_deliver) is still unsent, so that the next leader repeats
 * it if this one fails. After an allocation failure the delivery counts as sent. */
static void set_final_delivery_unsent(struct consumer_group *g, uint64_t seq, bool is_unsent)
{
    const struct remark r = {REMARK_UNSENT, seq, .a = is_unsent};
    if (remarks_get(&consumer_store_state(g->ahead)->remarks, r.kind, seq).a != r.a &&
        consumer_store_remark(g->ahead, &r) == STORE_OK)
        on_remarked(g, &r);
}

static void on_decided(void *ctx, const struct consumer_entry *e)
{
    struct consumer_group *g = ctx;
    const struct entry_delivery d = {
        .consumer = e->consumer, .stream = e->stream, .count = e->count, .ts = e->ts};
    if (!group_leads(g))
        return;
    size_t at = proposals_begin_entry(&g->out);
    bool is_held = false;
    switch (e->kind) {
    case CONSUMER_ENTRY_DELIVERED:
        entry_put_delivered(&g->out.bytes, &d);
        is_held = g->held != NULL && g->last_held->mark > g->decided && g->last_held->seq == e->stream;
        if (is_held)
            g->last_held->ts = e->ts;
        break;
    case CONSUMER_ENTRY_ACKED:
        entry_put_acked(&g->out.bytes, e->consumer, e->stream);
        break;
    case CONSUMER_ENTRY_SKIPPED:
        entry_put_skip(&g->out.bytes, e->stream);
        if (e->count > 0 || e->consumer != 0)
            buf_u64(&g->out.bytes, e->count);
        if (e->consumer != 0)
            buf_u64(&g->out.bytes, e->consumer);
        break;
    case CONSUMER_ENTRY_RESET:
        entry_put_reset(&g->out.bytes, e->stream, SLICE_EMPTY);
        g->out.must_sync = true;
        break;
    }
    out_end(g, at);
    if (e->kind == CONSUMER_ENTRY_RESET && e->count > 0) { /* A skip entry carries the `lasts_through`. */
        at = proposals_begin_entry(&g->out);
        entry_put_skip(&g->out.bytes, e->stream);
        buf_u64(&g->out.bytes, e->count);
        out_end(g, at);
    }
    uint64_t most = g->options.policy.max_deliver;
    if (e->kind == CONSUMER_ENTRY_DELIVERED && most > 0 && g->ahead != NULL)
        set_final_delivery_unsent(g, e->stream, is_held && e->count >= most);
}

/* Queues a remark for the log. It is encoded after the two trailers of a skip entry that skips nothing. */
static void on_remarked(void *ctx, const struct remark *r)
{
    struct consumer_group *g = ctx;
    if (!group_leads(g))
        return;
    size_t at = proposals_begin_entry(&g->out);
    entry_put_skip(&g->out.bytes, 1);
    buf_u64(&g->out.bytes, 0);
    buf_u64(&g->out.bytes, 0);
    remark_write(&g->out.bytes, r);
    out_end(g, at);
}

void consumer_group_skip(struct consumer_group *g, uint64_t seq)
{
    const struct consumer_entry e = {.kind = CONSUMER_ENTRY_SKIPPED,
                                     .consumer = consumer_store_state(g->ahead)->filters,
                                     .stream = seq,
                                     .count = consumer_store_state(g->ahead)->lasts_through};
    const struct remark epoch =
        remarks_get(&consumer_store_state(g->ahead)->remarks, REMARK_EPOCH, REMARK_ONLY);
    on_decided(g, &e);
    if (epoch.a > 0)
        on_remarked(g, &epoch);
}

void consumer_group_record_rules(struct consumer_group *g)
{
    const struct remark r = {REMARK_RULES, REMARK_ONLY, .a = g->options.rules};
    if (!group_leads(g) || remarks_get(&consumer_store_state(g->ahead)->remarks, r.kind, r.key).a == r.a)
        return;
    g->out.must_sync = true;
    if (consumer_store_remark(g->ahead, &r) == STORE_OK)
        on_remarked(g, &r);
    else
        g->sink.step_down(g->sink.ctx);
}

static void on_waits(void *ctx, slice reply, bool waits)
{
    struct consumer_group *g = ctx;
    if (!group_leads(g) || (g->sink.notes_requests != NULL && !g->sink.notes_requests(g->sink.ctx)))
        return;
    size_t at = proposals_begin_entry(&g->out);
    entry_put_request(&g->out.bytes, reply, waits);
    out_end(g, at);
}

void consumer_group_propose(struct consumer_group *g)
{
    size_t count = g->out.count;
    if (count == 0)
        return;
    struct raft_entry *list = proposals_to_raft_entries(&g->out);
    if (g->sink.propose(g->sink.ctx, g->lead.term, list, count) != RAFT_OK)
        g->sink.step_down(g->sink.ctx); /* The consumer has made decisions that the log will not have. */
    free(list);
    proposals_clear(&g->out);
}

bool consumer_group_must_sync(const struct consumer_group *g)
{
    return g->out.must_sync;
}

/* ---- held effects ---- */

static bool is_emitted_at_once(const struct consumer_group *g, uint64_t mark)
{
    return !group_leads(g) || (g->held == NULL && mark <= g->committed);
}

static struct held *hold(struct consumer_group *g, enum held_kind kind, uint64_t mark,
                         const struct consumer_message *m)
{
    const slice parts[] = {m->to, m->subject, m->reply, m->hdr, m->data};
    size_t len = 0;
    for (size_t i = 0; i < 5; i++)
        len += parts[i].len;
    struct held *h = malloc(sizeof *h + len);
    if (h == NULL)
        return NULL;
    *h = (struct held){.mark = mark,
                       .kind = kind,
                       .seq = m->seq,
                       .how = m->how,
                       .to = m->to.len,
                       .subject = m->subject.len,
                       .reply = m->reply.len,
                       .hdr = m->hdr.len,
                       .data = m->data.len};
    uint8_t *at = h->bytes;
    for (size_t i = 0; i < 5; i++) {
        memcpy(at, slice_ptr(parts[i]), parts[i].len);
        at += parts[i].len;
    }
    *(g->held == NULL ? &g->held : &g->last_held->next) = h;
    g->last_held = h;
    g->held_bytes += sizeof *h + len;
    return h;
}

static void drop_held(struct consumer_group *g)
{
    struct held *h = g->held;
    g->held = h->next;
    g->held_bytes -= sizeof *h + h->to + h->subject + h->reply + h->hdr + h->data;
    free(h);
}

static struct consumer_message message_of(const struct held *h)
{
    const uint8_t *subject = h->bytes + h->to, *reply = subject + h->subject, *hdr = reply + h->reply;
    return (struct consumer_message){.to = slice_make(h->bytes, h->to),
                                     .subject = slice_make(subject, h->subject),
                                     .reply = slice_make(reply, h->reply),
                                     .hdr = slice_make(hdr, h->hdr),
                                     .data = slice_make(hdr + h->hdr, h->data),
                                     .seq = h->seq,
                                     .how = h->how};
}

static bool is_latest_delivery(const struct consumer_group *g, const struct held *h)
{
    const struct seqmap_entry *e = seqmap_get(&consumer_store_state(g->ahead)->pending, h->seq);
    return e != NULL && e->b == h->ts;
}

/* Sends a delivery or reply whose log entry has committed. Returns false on backpressure. If the subscriber
 * has left, the message goes to the next subscriber. If a deny list withholds it, it is redelivered after
 * ack_wait. */
static bool send_held_delivery_or_reply(struct consumer_group *g, const struct held *h, int64_t now)
{
    const struct consumer_message m = message_of(h);
    switch (h->kind) {
    case HELD_MESSAGE: {
        enum consumer_verdict v = g->real->deliver(g->real_ctx, &m);
        if (v != CONSUMER_TAKEN && v != CONSUMER_BACKPRESSURE && g->engine != NULL)
            consumer_delivery_not_sent(g->engine, h->seq, h->ts);
        /* Requeue only if no subscriber is left. Otherwise the retry could fail again, endlessly. */
        if (v == CONSUMER_NO_INTEREST && g->engine != NULL && !g->real->interest(g->real_ctx, m.to))
            consumer_deliver_again(g->engine, h->seq, h->ts, now);
        if (v == CONSUMER_TAKEN && g->options.policy.max_deliver > 0 && g->ahead != NULL &&
            is_latest_delivery(g, h))
            set_final_delivery_unsent(g, h->seq, false);
        return v != CONSUMER_BACKPRESSURE;
    }
    case HELD_ANSWER:
        if (m.seq > 0 && g->real->confirm != NULL)
            g->real->confirm(g->real_ctx, m.to, m.seq);
        else
            g->real->answer(g->real_ctx, m.to, m.reply, m.hdr);
        return true;
    case HELD_CALL:
        h->fn(h->ctx, false);
        return true;
    case HELD_DEAD_LETTER: {
        enum consumer_verdict v = g->real->dead_letter(g->real_ctx, &m);
        if (v != CONSUMER_TAKEN && g->engine != NULL)
            consumer_dead_letter_not_sent(g->engine, m.seq, v, now);
        return true;
    }
    }
    return true;
}

void consumer_group_written(struct consumer_group *g)
{
    if (!group_leads(g) || group_lead_is_lost(&g->lead))
        return;
    g->written = g->decided - g->out.count;
    if (g->held != NULL)
        g->sink.wake(g->sink.ctx);
}

/* Returns true if a held effect may be emitted. Deliveries and statuses need only be written by a quorum, if
 * that is reported. The reply to an ack, which has no header, confirms that the ack is durable and so waits
 * for the commit. */
static bool is_due(const struct consumer_group *g, const struct held *h)
{
    bool confirms_nothing = h->kind == HELD_MESSAGE || (h->kind == HELD_ANSWER && h->hdr > 0);
    return h->mark <= g->committed || (confirms_nothing && h->mark <= g->written);
}

void consumer_group_release(struct consumer_group *g, int64_t now)
{
    g->behind = false;
    while (g->held != NULL && is_due(g, g->held) && !g->behind) {
        g->behind = !send_held_delivery_or_reply(g, g->held, now);
        if (!g->behind)
            drop_held(g);
    }
    if (g->full && g->held_bytes < CONSUMER_GROUP_HELD / 2 && g->engine != NULL) {
        g->full = false;
        consumer_resume(g->engine);
    }
}

static void note_unsent(struct consumer_group *g, const struct held *h)
{
    struct seqmap_entry *e = g->options.policy.max_deliver > 0 ? seqmap_put(&g->unsent.all, h->seq) : NULL;
    if (e == NULL) /* The delivery then counts. */
        return;
    e->b = h->ts;
    g->unsent.after = g->processed;
    g->unsent.reports = UNSENT_REPORTS;
}

void consumer_group_drop_uncommitted(struct consumer_group *g)
{
    while (g->held != NULL) {
        if (g->held->kind == HELD_MESSAGE)
            note_unsent(g, g->held);
        if (g->held->kind == HELD_CALL)
            g->held->fn(g->held->ctx, true);
        drop_held(g);
    }
    proposals_clear(&g->out);
    g->written = 0;
    g->full = g->behind = false;
}

bool consumer_group_when_committed(struct consumer_group *g, void (*fn)(void *ctx, bool lost), void *ctx)
{
    if (is_emitted_at_once(g, g->decided)) {
        fn(ctx, false);
        return true;
    }
    struct held *h = hold(g, HELD_CALL, g->decided, &(struct consumer_message){0});
    if (h == NULL)
        return false;
    h->fn = fn;
    h->ctx = ctx;
    return true;
}

/* ---- the consumer's effects ---- */

/* The consumer records the delivery right after this call, so the message is held until that next entry is
 * committed. */
static enum consumer_verdict on_deliver(void *ctx, const struct consumer_message *m)
{
    struct consumer_group *g = ctx;
    if (g->options.at_once)
        return g->real->deliver(g->real_ctx, m);
    if (!g->real->interest(g->real_ctx, m->to))
        return CONSUMER_NO_INTEREST;
    g->full |= g->held_bytes > CONSUMER_GROUP_HELD;
    if (g->full || hold(g, HELD_MESSAGE, g->decided + 1, m) == NULL) {
        if (!g->full) /* After an allocation failure, no commit may follow that would resume the consumer. */
            g->sink.wake(g->sink.ctx);
        g->full = true;
        return CONSUMER_BACKPRESSURE;
    }
    return CONSUMER_TAKEN;
}

static enum consumer_verdict on_survey(void *ctx, const struct consumer_message *m, uint64_t since)
{
    struct consumer_group *g = ctx;
    return g->real->survey != NULL ? g->real->survey(g->real_ctx, m, since) : CONSUMER_TAKEN;
}

static void on_answer(void *ctx, slice to, slice reply, slice hdr)
{
    struct consumer_group *g = ctx;
    const struct consumer_message m = {.to = to, .reply = reply, .hdr = hdr};
    /* A status, such as a flow control request, keeps its place among deliveries that do not wait. The reply
     * to an ack has no header, and always waits for the log. */
    if (is_emitted_at_once(g, g->decided) || (g->options.at_once && hdr.len > 0))
        g->real->answer(g->real_ctx, to, reply, hdr);
    else
        /* If the allocation fails, the client gets no reply and repeats its request. */
        (void)hold(g, HELD_ANSWER, g->decided, &m);
}

static void on_confirm(void *ctx, slice to, uint64_t seq)
{
    struct consumer_group *g = ctx;
    if (g->real->confirm == NULL)
        on_answer(g, to, SLICE_EMPTY, SLICE_EMPTY);
    else if (is_emitted_at_once(g, g->decided))
        g->real->confirm(g->real_ctx, to, seq);
    else /* If the allocation fails, the client gets no reply and repeats its ack. */
        (void)hold(g, HELD_ANSWER, g->decided, &(struct consumer_message){.to = to, .seq = seq});
}

/* A dead letter is held until the entry that marks its message is committed. Otherwise the next leader could
 * redeliver a message that is a dead letter already. */
static enum consumer_verdict on_dead_letter(void *ctx, const struct consumer_message *m)
{
    struct consumer_group *g = ctx;
    if (g->decided <= g->committed || (m->how & CONSUMER_SEND_CHECK) != 0)
        return g->real->dead_letter(g->real_ctx, m);
    return hold(g, HELD_DEAD_LETTER, g->decided, m) != NULL ? CONSUMER_TAKEN : CONSUMER_BACKPRESSURE;
}

static bool on_interest(void *ctx, slice subject)
{
    struct consumer_group *g = ctx;
    return g->real->interest(g->real_ctx, subject);
}

static void on_advise(void *ctx, slice subject, slice json)
{
    struct consumer_group *g = ctx;
    g->real->advise(g->real_ctx, subject, json);
}

/* Does nothing, because each replica reports a settled message when it applies the committed entry. */
static void on_settled(void *, uint64_t)
{
}

static void on_wake(void *ctx, int64_t at)
{
    struct consumer_group *g = ctx;
    g->real->wake(g->real_ctx, at);
}

static void on_inactive(void *ctx)
{
    struct consumer_group *g = ctx;
    g->real->inactive(g->real_ctx);
}

static void on_random(void *ctx, void *buf, size_t len)
{
    struct consumer_group *g = ctx;
    g->real->random(g->real_ctx, buf, len);
}

static bool on_postpone(void *ctx, const struct consumer_request *r)
{
    struct consumer_group *g = ctx;
    return g->real->postpone != NULL && g->real->postpone(g->real_ctx, r);
}

static bool may_replica_be_stale(void *ctx, int64_t ticket)
{
    struct consumer_group *g = ctx;
    return g->real->check_replica != NULL && g->real->check_replica(g->real_ctx, ticket);
}

static void on_log(void *ctx, int level, const char *line)
{
    struct consumer_group *g = ctx;
    if (g->real->log != NULL)
        g->real->log(g->real_ctx, level, line);
}

static int64_t on_held_since(void *ctx)
{
    const struct held *h = ((const struct consumer_group *)ctx)->held;
    while (h != NULL && h->kind != HELD_MESSAGE)
        h = h->next;
    return h != NULL ? h->ts : INT64_MAX;
}

static const struct consumer_sink effects = {.deliver = on_deliver,
                                             .survey = on_survey,
                                             .answer = on_answer,
                                             .confirm = on_confirm,
                                             .interest = on_interest,
                                             .advise = on_advise,
                                             .settled = on_settled,
                                             .wake = on_wake,
                                             .inactive = on_inactive,
                                             .random = on_random,
                                             .postpone = on_postpone,
                                             .check_replica = may_replica_be_stale,
                                             .log = on_log,
                                             .dead_letter = on_dead_letter,
                                             .decided = on_decided,
                                             .remarked = on_remarked,
                                             .waits = on_waits,
                                             .held_since = on_held_since};

const struct consumer_sink *consumer_group_effects(struct consumer_group *g, const struct consumer_sink *real,
                                                   void *ctx)
{
    g->real = real;
    g->real_ctx = ctx;
    return &effects;
}

void consumer_group_reject_old_pulls(struct consumer_group *g)
{
    struct byte_reader r = byte_reader_of(buf_view(&g->requests));
    while (reader_left(&r) > 0)
        g->real->answer(g->real_ctx, take_bytes(&r, take_u32(&r)), SLICE_EMPTY,
                        SLICE_LIT("NATS/1.0 409 Leadership Change\r\n\r\n"));
    buf_free(&g->requests);
}
