/* Keeps the order of each publisher's pipelined writes (mqtt/writer.c), and stores a repeated one only once.
 *
 * The leader remembers the number of the last message that it has taken from each publisher. It refuses a
 * message unless it has taken the one before, or the publisher has a PubAck for that. This memory ends
 * whenever a write may be lost, so the publisher's oldest unconfirmed message is always stored first.
 *
 * The stream of another domain or account gets only some of the messages, and no retry. It skips repeats, and
 * takes all others, unless a relay writes them (mqtt/relay.h). */
#include "mqtt/delivery/edge.h"
#include "mqtt/queues/numbers.h"
#include "mqtt/queues/queues_private.h"

enum { STORE_FAILED = 10077 };

void queues_forget_publishers(struct queues *t)
{
    if (t->now < t->term.forget_at)
        return;
    t->term.forget_at = t->now + QUEUE_NUMBERS_SWEEP;
    queue_numbers_sweep(&t->term.publishers);
}

/* Publishes the message to the stream, or refuses it if a limit is reached or, with `can_wait`, while queues
 * drop messages to make room. Returns false if the caller must offer it again. */
static bool store(struct queues *t, const struct stream_publish *publish, bool can_wait)
{
    const struct stream_message *m = &publish->message;
    uint64_t size = m->subject.len + m->hdr.len + m->data.len + QUEUES_RECORD_OVERHEAD;
    enum store_rc rc = queues_check_limits(t, size);
    if (rc != STORE_OK)
        queues_refuse(t, m->reply, STORE_FAILED, store_rc_text(rc));
    else if (can_wait && queues_make_room(t, size))
        queues_refuse(t, m->reply, QUEUE_UNAVAILABLE, "offline queues are making room");
    else
        return stream_publish(t->stream, publish, t->now);
    return true;
}

/* Stores a write from another domain's publisher, with a header that keeps it out of the forwarding queues.
 * The write itself already travels to the other domains. */
static bool store_without_forwarding(struct queues *t, const struct stream_publish *publish)
{
    struct stream_publish marked = *publish;
    SCOPED_BUF hdr = {0};
    buf_slice(&hdr, SLICE_LIT(MQTT_SYNCED_HEAD));
    buf_slice(&hdr, slice_from(publish->message.hdr, sizeof "NATS/1.0\r\n" - 1));
    if (!hdr.failed && publish->message.hdr.len > 0)
        marked.message.hdr = buf_view(&hdr);
    return store(t, &marked, false);
}

bool queues_publish(struct queues *t, const struct stream_publish *publish, int64_t now)
{
    struct queue_order o;
    slice reply = publish->message.reply;
    t->now = now;
    if (!queue_order_read(reply, &o))
        return queues_was_forwarded_from_this_domain(t, publish->message.hdr) || store(t, publish, false);
    bool is_home = o.store == t->store;
    /* An account that imports the messages gets both the publisher's write and the relay's. */
    if (!is_home && (queue_order_is_relayed(reply, t->store) ||
                     slice_starts(publish->message.hdr, SLICE_LIT(MQTT_SYNCED_HEAD))))
        return true;
    enum queue_number number =
        t->state == QUEUES_STALE ? QUEUE_NUMBER_OTHER : queue_numbers_check(&t->term.publishers, &o);
    if (number == QUEUE_NUMBER_REPEATED && !(is_home && o.was_refused)) {
        if (is_home)
            queues_confirm_repeat(t, reply);
        return true;
    }
    if (is_home && !o.is_first && number != QUEUE_NUMBER_NEXT) {
        queues_refuse(t, reply, QUEUE_UNAVAILABLE, QUEUE_OUT_OF_ORDER);
        return true;
    }
    if (!is_home && !t->has_warned_of_retries) {
        t->has_warned_of_retries = true;
        t->sink.warn(
            t->sink.ctx,
            "messages of another domain or account arrive without retries, so sessions miss them "
            "during an election or in a full store. To lose none, forward them through a stream: see "
            "docs/mqtt-websocket.md");
    }
    uint64_t before = stream_last_proposed(t->stream);
    bool taken = is_home ? store(t, publish, true) : store_without_forwarding(t, publish);
    if (stream_last_proposed(t->stream) > before && t->state != QUEUES_STALE)
        queue_numbers_note(&t->term.publishers, &o);
    return taken;
}
