/* Acknowledgements (semantics 13.9). */
#include "jetstream/consumer/consumer_private.h"

#include <midge/ack.h>
#include <midge/headers.h>

/* ---- applying acks ---- */

/* Acknowledges every pending message up to `seq`, and every such message that has exhausted its deliveries.
 * Notifies the stream if its retention depends on acks. */
static void acknowledge_all(struct consumer *c, uint64_t dseq, uint64_t seq, int64_t now)
{
    const struct consumer_state *s = state_of(c);
    const struct seqmap_entry *e;
    SCOPED_BUF settled = {0};
    uint64_t last = 0;
    for (uint64_t at = 0; (e = seqmap_after(&s->redelivered, at)) != NULL && e->key <= seq;) {
        at = e->key;
        if (seqmap_get(&s->pending, at) == NULL)
            settle(c, dseq, at, true, now);
    }
    while ((e = seqmap_after(&s->pending, last)) != NULL && e->key <= seq) {
        last = e->key;
        dseq = e->a > 0 ? e->a : dseq;
        if (keeps_interest(c))
            buf_u64(&settled, last);
    }
    if (last > 0)
        (void)decide(
            c, &(struct consumer_entry){.kind = CONSUMER_ENTRY_ACKED, .consumer = dseq, .stream = last}, now);
    seq_queue_remove_below(&c->again, last + 1);
    seqmap_remove_upto(&c->unsent, last);
    struct byte_reader r = byte_reader_of(buf_view(&settled));
    while (!settled.failed && reader_left(&r) > 0)
        c->sink->settled(c->ctx, take_u64(&r));
    if (settled.failed)
        c->sink->settled(c->ctx, 0);
}

void settle(struct consumer *c, uint64_t dseq, uint64_t seq, bool tell, int64_t now)
{
    const struct seqmap_entry *e = seqmap_get(&state_of(c)->pending, seq);
    const struct consumer_entry acked = {
        .kind = CONSUMER_ENTRY_ACKED, .consumer = e != NULL ? e->a : dseq, .stream = seq};
    /* A client can ack any sequence, also that of a job outside the consumer's filters. */
    const bool was_delivered = e != NULL || seqmap_get(&state_of(c)->redelivered, seq) != NULL;
    (void)decide(c, &acked, now);
    dequeue(c, seq);
    if (tell && was_delivered && keeps_interest(c))
        c->sink->settled(c->ctx, seq);
}

void acknowledge(struct consumer *c, uint64_t dseq, uint64_t seq, int64_t now)
{
    bool was_full = is_at_ack_limit(c), is_explicit = c->config.ack_policy == CONSUMER_ACK_EXPLICIT;
    if (c->undo.len > 0 && (!is_explicit || seqmap_get(&state_of(c)->pending, seq) == NULL)) {
        undo_trim(c);
        undo_record_acked_range(c, is_explicit ? seq : 0, seq);
    }
    if (is_explicit)
        settle(c, dseq, seq, true, now);
    else
        acknowledge_all(c, dseq, seq, now);
    redriven_finished(c, seq, now);
    c->last_ack = wall_of(c, now);
    if (was_full)
        make_ready(c);
}

/* ---- acks from clients ---- */

/* Returns whether to sample this ack. A sample_freq of "50" or "50%" samples about every second one. */
static bool is_sampled(const struct consumer *c)
{
    slice text = c->config.sample_freq;
    uint32_t percent = 0, chance;
    for (size_t i = 0; i < text.len && text.ptr[i] >= '0' && text.ptr[i] <= '9'; i++)
        percent = percent >= 100 ? percent : percent * 10 + (uint32_t)(text.ptr[i] - '0');
    if (percent == 0 || percent >= 100)
        return percent != 0;
    c->sink->random(c->ctx, &chance, sizeof chance);
    return chance % 100 <= percent;
}

static void sample(struct consumer *c, const struct codec_ack_reply *to, int64_t now)
{
    const struct seqmap_entry *e = c->config.sample_freq.len > 0 ? awaits_ack(c, to->stream_seq) : NULL;
    if (c->config.ack_policy == CONSUMER_ACK_EXPLICIT && e != NULL && is_sampled(c))
        advise_acked(c, to->consumer_seq, to->stream_seq, to->delivered, now - delivered_at(c, e), now);
}

static void progress(struct consumer *c, uint64_t seq, int64_t now)
{
    const struct seqmap_entry *e = awaits_ack(c, seq);
    if (e == NULL)
        return;
    const struct consumer_entry waits = {CONSUMER_ENTRY_DELIVERED, e->a, seq, 1, stamp_of(c, now)};
    bool was_delayed = e->b > waits.ts;
    c->progress_reports++;
    (void)decide(c, &waits, now);
    if (was_delayed) /* A NAK had delayed the message, so its timeout now comes sooner. */
        expect_ack(c, seq, now);
}

/* Returns true if the message has been delivered again since the delivery that a reply is for. */
static bool is_outdated(const struct consumer *c, const struct codec_ack_reply *to)
{
    return to->delivered > 0 && awaits_ack(c, to->stream_seq) != NULL &&
           (to->delivered <= redeliveries_of(c, to->stream_seq) ||
            to->consumer_seq < remark_on(c, REMARK_REDRIVEN, to->stream_seq).a);
}

/* Returns whether to ignore a reply to an earlier delivery. An outdated NAK is always ignored. A plain
 * consumer accepts a late termination or progress report as the Go server does, since programs rely on that.
 * With ordering or dead letters, that would affect a message that another worker is processing. */
static bool is_ignored(const struct consumer *c, const struct codec_ack_reply *to, enum codec_ack_kind kind)
{
    bool strict = c->settings.dead_letter.len > 0 || c->settings.order_by != ORDER_BY_NOTHING;
    return (kind == CODEC_ACK_NAK || (strict && (kind == CODEC_ACK_TERM || kind == CODEC_ACK_PROGRESS))) &&
           is_outdated(c, to);
}

/* If the NAK has a Midge-Reason header and the message has no deliveries left, makes the message a dead
 * letter with that reason and returns true. */
static bool dead_letter_if_last_nak_has_reason(struct consumer *c, uint64_t seq, slice hdr, int64_t now)
{
    slice reason;
    if (c->settings.dead_letter.len == 0 || !codec_headers_get(hdr, SLICE_LIT("Midge-Reason"), &reason) ||
        may_deliver_again(c, counted_deliveries(c, seq)))
        return false;
    advise_exhausted(c, seq, counted_deliveries(c, seq), now);
    dead_letter(c, seq, CONSUMER_EXHAUSTED, reason, now);
    return true;
}

static void handle_nak(struct consumer *c, const struct codec_ack_reply *to, slice hdr, slice rest,
                       int64_t now)
{
    int64_t wait = 0;
    if (to->consumer_seq > next_delivery(c) || awaits_ack(c, to->stream_seq) == NULL)
        return;
    advise_nak(c, to->consumer_seq, to->stream_seq, to->delivered, now);
    if (drop_pending_message_if_removed(c, to->stream_seq, now) ||
        dead_letter_if_last_nak_has_reason(c, to->stream_seq, hdr, now))
        return;
    if (!codec_ack_delay(rest, &wait))
        consumer_log(c, 2, "bad NAK delay value: \"%.*s\"", (int)(rest.len < 128 ? rest.len : 128),
                     (const char *)slice_ptr(rest));
    else if (rest.len > 0) {
        delay_redelivery(c, to->stream_seq, wait, now);
        return;
    }
    if (!delay_redelivery_by_backoff(c, to->stream_seq, now))
        retry_early(c, to->stream_seq, now);
}

bool consumer_takes_acks(const struct consumer_config *config)
{
    return config->ack_policy == CONSUMER_ACK_EXPLICIT || config->ack_policy == CONSUMER_ACK_ALL;
}

/* Returns the special state of a pending message, such as CONSUMER_WAITING or CONSUMER_TERMINATED, or 0 if it
 * has none. */
static int64_t mark_of(const struct consumer *c, uint64_t seq)
{
    const struct seqmap_entry *e =
        c->dead != NULL || c->settings.dead_letter.len > 0 || is_ordered(c) || state_of(c)->held > 0
            ? seqmap_get(&state_of(c)->pending, seq)
            : NULL;
    return e != NULL && consumer_is_mark(e->b) ? consumer_mark(e->b) : 0;
}

/* Applies an ack, and returns whether it gets a reply. An ack for a message that was never delivered is
 * ignored without a reply. After a crash, that includes a message that waits for its key again. A terminated
 * message is completed only by its dead letter, and a held message only by a release. */
static bool take_ack(struct consumer *c, const struct codec_ack_reply *to, int64_t now)
{
    int64_t mark = mark_of(c, to->stream_seq);
    if ((to->stream_seq >= c->next && !c->config.flow_control) || mark == CONSUMER_WAITING ||
        mark == CONSUMER_EXPIRED)
        return false;
    if (mark != CONSUMER_TERMINATED && !consumer_is_held(mark))
        acknowledge(c, to->consumer_seq, to->stream_seq, now);
    return true;
}

static void answer_ack(const struct consumer *c, slice reply)
{
    if (reply.len > 0)
        c->sink->answer(c->ctx, reply, SLICE_EMPTY, SLICE_EMPTY);
}

void send_ack_confirmation(const struct consumer *c, slice reply, uint64_t seq)
{
    if (reply.len > 0 && keeps_interest(c) && c->sink->confirm != NULL)
        c->sink->confirm(c->ctx, reply, seq);
    else
        answer_ack(c, reply);
}

static void handle_plain_ack(struct consumer *c, const struct codec_ack_reply *to, slice reply, int64_t now)
{
    sample(c, to, now);
    bool is_late = c->settings.dead_letter.len > 0 && awaits_ack(c, to->stream_seq) == NULL;
    uint64_t letter = redriven_dead_letter_sequence(c, to->stream_seq);
    if (!take_ack(c, to, now))
        return;
    if (is_late)
        redriven_note_late_ack(c, to->stream_seq, to->timestamp, now);
    if (letter == 0 || reply.len == 0 || !redriven_delay_ack_reply(c, letter, to->stream_seq, reply))
        send_ack_confirmation(c, reply, to->stream_seq);
}

static bool handle_term(struct consumer *c, const struct codec_ack_reply *to, slice reason, int64_t now)
{
    if (mark_of(c, to->stream_seq) == CONSUMER_EXHAUSTED)
        return true; /* The message's dead letter is already in flight. */
    (void)drop_pending_message_if_removed(c, to->stream_seq, now);
    /* If the stream has removed a redriven message, keep its old dead letter: no new one can be made. */
    if (remarked(c, REMARK_KEPT)->count > 0 && seqmap_get(&state_of(c)->pending, to->stream_seq) == NULL &&
        to->stream_seq < c->next)
        redriven_removed(c, to->stream_seq, false, now);
    if (c->settings.dead_letter.len == 0 || awaits_ack(c, to->stream_seq) == NULL)
        return take_ack(c, to, now);
    dead_letter(c, to->stream_seq, CONSUMER_TERMINATED, reason, now);
    return true;
}

void consumer_ack(struct consumer *c, const struct consumer_request *r, int64_t now)
{
    struct codec_ack_reply to;
    if (!consumer_takes_acks(&c->config) || !codec_ack_reply_read(r->subject, &to) || to.stream_seq == 0)
        return;
    const struct codec_ack ack = codec_ack_read(r->data);
    /* A progress ack for a finished message does not count as activity: the client may be stuck on it. */
    if (ack.kind != CODEC_ACK_PROGRESS || awaits_ack(c, to.stream_seq) != NULL)
        used(c, now);
    if (is_ignored(c, &to, ack.kind)) {
        answer_ack(c, r->reply);
        return;
    }
    switch (ack.kind) {
    case CODEC_ACK_ACK:
        handle_plain_ack(c, &to, r->reply, now);
        return;
    case CODEC_ACK_NEXT: /* The reply subject receives the requested messages instead of a confirmation. */
        handle_plain_ack(c, &to, SLICE_EMPTY, now);
        pull(c, &(struct consumer_request){r->subject, r->reply, r->hdr, ack.rest, true, r->cid, r->server},
             now);
        return;
    case CODEC_ACK_TERM:
        if (handle_term(c, &to, ack.rest, now))
            send_ack_confirmation(c, r->reply, to.stream_seq);
        advise_terminated(c, to.consumer_seq, to.stream_seq, to.delivered, ack.rest, now);
        return;
    case CODEC_ACK_NAK:
        handle_nak(c, &to, r->hdr, ack.rest, now);
        break;
    case CODEC_ACK_PROGRESS:
        progress(c, to.stream_seq, now);
        break;
    case CODEC_ACK_UNKNOWN:
        if (slice_eq(r->data, SLICE_LIT(CONSUMER_UNSENT)))
            consumer_delivery_not_sent(c, to.stream_seq, to.timestamp);
        else if (unfinished_skip_or_dead_letter(c, r, to.stream_seq, is_outdated(c, &to), now))
            return;
        break;
    }
    answer_ack(c, r->reply);
}
