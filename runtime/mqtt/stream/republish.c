/* Stores a copy in $MQTT_msgs of each MQTT message that a stream republishes.
 *
 * If the publisher awaits the stream's PubAck, that must cover the copy, so the stream sends none itself. It
 * passes the copy to the sink's `republish`, with the publisher's reply subject, and $MQTT_msgs replies in
 * its place. The live message goes first, and has that reply subject only to tell the sink that a copy
 * follows. A publisher that gets no reply retries, so a duplicate sends the copy again, with the same ID.
 *
 * No publisher awaits a message from a source, an import or another domain, or in an atomic batch. Before
 * storing the first such message, the leader records FACT_UNCOPIED, the sequence from which copies may be
 * missing. It advances the fact as $MQTT_msgs confirms copies, and erases it after the last. A new leader
 * resends the copies from that sequence on, and their IDs prevent duplicates. A message that the stream has
 * removed meanwhile gets no further copy. */
#include "base/duration.h"
#include "codec/sink.h"
#include "jetstream/stream/stream_private.h"
#include "mqtt/stream/stream.h"

#include <inttypes.h>
#include <stdio.h>

#define RECORD_INTERVAL (NS_PER_SECOND / 10)
/* The relay retries a copy by itself (mqtt/publish/relay.h), so the stream resends copies only at this
 * interval, in case the relay has given up. */
#define PASS_INTERVAL (30 * NS_PER_SECOND)
#define READ_PAUSE    (NS_PER_SECOND / 100)
#define STEP_TIMEOUT  NS_PER_SECOND

enum { STEP_MESSAGES = 256, STEP_BYTES = 1 << 20, REPLY_MAX = sizeof MQTT_COPIES_REPLY + 40 };

static bool has_qos(slice hdr)
{
    return slice_starts(hdr, SLICE_LIT("NATS/1.0\r\nNmqtt-Pub:1\r\n")) ||
           slice_starts(hdr, SLICE_LIT("NATS/1.0\r\nNmqtt-Pub:2\r\n"));
}

static uint64_t stream_hash_for_copy_ids(const struct stream *s)
{
    return hash_bytes(s->config.name, (uint64_t)s->options.created);
}

/* Returns whether an MQTT publisher awaits a PubAck for this message's copy in $MQTT_msgs. A message on a
 * "$MQTT." subject yields false, because only the publisher's own domain may acknowledge it. */
static bool does_publisher_await_copy_puback(const struct incoming *d)
{
    const struct stream_entry *e = d->entry;
    return has_qos(d->hdr) && mqtt_copy_is_confirmed(e->message.reply) && e->batch.len == 0 && !e->more &&
           !e->trace_only && !d->s->config.no_ack && !slice_starts(e->message.subject, SLICE_LIT("$MQTT."));
}

/* Builds the copy for $MQTT_msgs of the message `m`, republished to `to`, and passes it to the sink once the
 * write position `mark` is durable. With `is_repeat`, an MQTT_SINCE header gives the time of `m`. The copy
 * gets a message ID if `m` has one, or if a new leader could resend the copy (FACT_UNCOPIED is set). The ID
 * is a new one, because another stream may republish a message with the same ID. */
static void send_copy_to_mqtt_msgs(struct stream *s, slice to, slice reply, const struct store_msg *m,
                                   uint64_t mark, bool is_repeat)
{
    struct codec_out *out = &s->copy_hdr;
    const size_t head = sizeof "NATS/1.0\r\nNmqtt-Pub:1\r\n" - 1;
    uint8_t digits[20];
    out->len = 0;
    codec_out_put(out, SLICE_LIT("$MQTT.msgs."));
    codec_out_put(out, to);
    const size_t subject = out->len;
    codec_out_put(out, slice_first(m->hdr, head));
    bool has_id = s->mqtt.copies.from != 0;
    slice rest = slice_from(m->hdr, head);
    for (const uint8_t *end; rest.len > 2 && (end = memchr(rest.ptr, '\n', rest.len)) != NULL;) {
        const slice line = slice_first(rest, (size_t)(end - rest.ptr) + 1);
        const bool is_id = slice_starts(line, SLICE_LIT("Nats-Msg-Id:"));
        if (!is_id && !slice_starts(line, SLICE_LIT(MQTT_SINCE ":")))
            codec_out_put(out, line);
        has_id |= is_id;
        rest = slice_from(rest, line.len);
    }
    if (has_id) {
        codec_out_put(out, SLICE_LIT("Nats-Msg-Id:copy-"));
        codec_out_put(out, sink_digits(digits, stream_hash_for_copy_ids(s)));
        codec_out_byte(out, '-');
        codec_out_put(out, sink_digits(digits, m->seq));
        codec_out_put(out, SLICE_LIT("\r\n"));
    }
    if (is_repeat) {
        codec_out_put(out, SLICE_LIT(MQTT_SINCE ":"));
        codec_out_put(out, sink_digits(digits, (uint64_t)m->ts));
        codec_out_put(out, SLICE_LIT("\r\n"));
    }
    codec_headers_end(out);
    /* After an allocation failure no PubAck arrives, so the publisher or this stream retries. */
    if (!codec_out_ok(out))
        return;
    reply_republish(
        s,
        &(struct stream_message){.subject = slice_first(codec_out_slice(out), subject),
                                 .reply = reply,
                                 .hdr = slice_from(codec_out_slice(out), subject),
                                 .data = s->config.republish.headers_only ? SLICE_EMPTY : m->data},
        mark);
}

bool mqtt_republish_duplicate(const struct incoming *d, uint64_t seq)
{
    slice to;
    if (d->s->mappings.republish == NULL || !does_publisher_await_copy_puback(d) || policy_skips(d) ||
        !republish_to(d->s, d->subject, d->now, &to) || to.ptr[0] == '$')
        return false;
    send_copy_to_mqtt_msgs(d->s, to, d->entry->message.reply,
                           &(struct store_msg){.seq = seq, .hdr = d->hdr, .data = d->data}, reply_mark(d->s),
                           false);
    return true;
}

/* ---- copies for which no publisher waits ---- */

void mqtt_copies_free(struct stream *s)
{
    seqset_free(&s->mqtt.copies.unconfirmed);
    s->mqtt.copies = (struct mqtt_copies){0};
}

/* Loads the sequence from which an earlier leader or server run may have left copies unsent (FACT_UNCOPIED).
 * Returns false if that fails for now. */
static bool load(struct stream *s)
{
    struct mqtt_copies *c = &s->mqtt.copies;
    if (c->is_loaded && (!s->leads || c->losses != s->losses))
        mqtt_copies_free(s);
    if (!s->leads || !s->ready || s->rewound)
        return false;
    if (c->is_loaded)
        return true;
    const struct fact *f = facts_get(&s->facts, FACT_UNCOPIED, SLICE_EMPTY);
    const uint64_t from = f != NULL ? fact_number(f) : 0, last = stream_last(s);
    struct store_state st;
    store_state(s->store, &st);
    const uint64_t first = from > st.first ? from : st.first;
    if (from != 0)
        seqset_insert_range(&c->unconfirmed, first, last);
    c->is_loaded = true;
    c->losses = s->losses;
    c->from = from;
    c->through = last;
    return true;
}

static void record(struct stream *s, uint64_t from)
{
    uint8_t room[UV_MAX_BYTES];
    if (from != s->mqtt.copies.from &&
        stream_record(s, FACT_UNCOPIED, SLICE_EMPTY, slice_make(room, from != 0 ? put_uv(room, from) : 0)))
        s->mqtt.copies.from = from;
}

static bool needs_copy_in_mqtt_msgs(const struct incoming *d)
{
    return d->s->mappings.republish != NULL && has_qos(d->hdr) && !does_publisher_await_copy_puback(d) &&
           transform_matches(d->s->mappings.republish, d->subject);
}

/* If no publisher would retry this message's copy to $MQTT_msgs, records in FACT_UNCOPIED that copies may be
 * missing from this sequence on. If that fails, the copy is retried only from memory. */
void mqtt_copies_save_first_uncopied(const struct incoming *d)
{
    struct stream *s = d->s;
    if (d->entry->batch.len > 0 || d->entry->more) /* Recording FACT_UNCOPIED must not split a batch. */
        return;
    if (!needs_copy_in_mqtt_msgs(d) || !load(s) || s->mqtt.copies.from != 0)
        return;
    record(s, stream_last(s) + 1);
    s->mqtt.copies.record_at = d->now + RECORD_INTERVAL;
    s->mqtt.copies.send_at = d->now + PASS_INTERVAL;
}

static slice reply_for(const struct stream *s, uint64_t seq, char text[REPLY_MAX])
{
    return slice_make(text, (size_t)snprintf(text, REPLY_MAX, MQTT_COPIES_REPLY "%" PRIx64 ".%" PRIu64,
                                             stream_hash_for_copy_ids(s), seq));
}

bool mqtt_republish(const struct incoming *d, slice to, const struct store_msg *m, uint64_t last,
                    uint64_t mark)
{
    struct stream *s = d->s;
    char text[REPLY_MAX];
    const bool is_awaited = does_publisher_await_copy_puback(d);
    if (to.ptr[0] == '$' || (!is_awaited && (s->mqtt.copies.from == 0 || !needs_copy_in_mqtt_msgs(d)))) {
        republish(s, to, m, last, mark);
        return false;
    }
    if (!is_awaited)
        seqset_insert(&s->mqtt.copies.unconfirmed, m->seq);
    const slice reply = is_awaited ? d->entry->message.reply : reply_for(s, m->seq, text);
    republish_with_reply_subject(s, to, reply, m, last, mark);
    send_copy_to_mqtt_msgs(s, to, reply, m, mark, false);
    return is_awaited;
}

void mqtt_copies_on_puback(struct stream *s, const struct stream_message *m)
{
    struct mqtt_copies *c = &s->mqtt.copies;
    uint64_t seq = 0;
    if (m->hdr.len > 0 || slice_starts(m->data, SLICE_LIT("{\"error\"")))
        return;
    for (size_t i = 0; i < m->subject.len; i++)
        seq = m->subject.ptr[i] == '.' ? 0 : seq * 10 + (uint64_t)(m->subject.ptr[i] - '0');
    if (!seqset_remove(&c->unconfirmed, seq))
        return;
    if (c->awaited > 0 && seq < c->next && --c->awaited == 0)
        c->send_at = 0;
    stream_wake(s, STREAM_NOW);
}

/* Resends the copy of message `seq`, and adds its size to *bytes. Gives up on a message that is gone or needs
 * no copy. Returns false if the store cannot read the message now. */
static bool resend_stored_copy(struct stream *s, uint64_t seq, int64_t now, size_t *bytes)
{
    struct mqtt_copies *c = &s->mqtt.copies;
    char text[REPLY_MAX];
    struct store_msg m;
    slice to;
    const enum store_rc rc = store_load(s->store, seq, &m);
    if (rc == STORE_AGAIN || store_error_is_transient(rc))
        return false;
    if (rc == STORE_OK && has_qos(m.hdr) && republish_to(s, m.subject, now, &to) && to.ptr[0] != '$') {
        send_copy_to_mqtt_msgs(s, to, reply_for(s, seq, text), &m, reply_mark(s), true);
        c->awaited++;
        *bytes += m.data.len;
    } else {
        (void)seqset_remove(&c->unconfirmed, seq);
    }
    return true;
}

/* Resends the next few copies that lack a PubAck. Copies newer than the last full round wait for the next. */
static void resend_next_unconfirmed_copies(struct stream *s, int64_t now)
{
    struct mqtt_copies *c = &s->mqtt.copies;
    uint64_t seq, last;
    size_t bytes = 0;
    c->awaited = 0;
    for (unsigned n = 0; n < STEP_MESSAGES && bytes < STEP_BYTES; n++) {
        if (!seqset_next_run(&c->unconfirmed, c->next, &seq, &last) || seq > c->through) {
            c->next = c->awaited = 0;
            c->through = stream_last(s);
            c->send_at = now + PASS_INTERVAL;
            return;
        }
        if (!resend_stored_copy(s, seq, now, &bytes)) {
            c->send_at = now + READ_PAUSE;
            return;
        }
        c->next = seq + 1;
    }
    c->send_at = now + (c->awaited > 0 ? STEP_TIMEOUT : 0);
}

/* Returns the first sequence whose copy is unconfirmed, for FACT_UNCOPIED, or 0 if the fact can be erased.
 * Proposed messages will need copies too, so while there are any, the result is at most the next sequence. */
static uint64_t first_seq_with_unconfirmed_copy(const struct stream *s)
{
    uint64_t first, last;
    return seqset_next_run(&s->mqtt.copies.unconfirmed, 0, &first, &last) ? first
           : s->inflight.msgs > 0                                         ? stream_last(s) + 1
                                                                          : 0;
}

int64_t mqtt_copies_resend_unconfirmed(struct stream *s, int64_t now)
{
    struct mqtt_copies *c = &s->mqtt.copies;
    if (!load(s) || c->from == 0)
        return STORE_TIME_NONE;
    if (now >= c->send_at)
        resend_next_unconfirmed_copies(s, now);
    if (now >= c->record_at && first_seq_with_unconfirmed_copy(s) != c->from) {
        record(s, first_seq_with_unconfirmed_copy(s));
        c->record_at = now + RECORD_INTERVAL;
    }
    return first_seq_with_unconfirmed_copy(s) != c->from ? sooner(c->record_at, c->send_at)
           : c->from != 0                                ? c->send_at
                                                         : STORE_TIME_NONE;
}

void mqtt_copies_save_progress_at_close(struct stream *s)
{
    if (!is_replicated(s) && s->mqtt.copies.from != 0 && load(s))
        record(s, first_seq_with_unconfirmed_copy(s));
}
