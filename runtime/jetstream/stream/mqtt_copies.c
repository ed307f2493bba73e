#include "jetstream/stream/mqtt_copies.h"

#include "base/duration.h"
#include "jetstream/stream/mqtt.h"

#include <inttypes.h>
#include <stdio.h>

#define RECORD_INTERVAL (NS_PER_SECOND / 10)
/* The relay retries a copy by itself (mqtt/publish/relay.h), so a pass is needed only if that has given up.
 */
#define PASS_INTERVAL (30 * NS_PER_SECOND)
#define READ_PAUSE    (NS_PER_SECOND / 100)
#define STEP_TIMEOUT  NS_PER_SECOND

enum { STEP_MESSAGES = 256, STEP_BYTES = 1 << 20, REPLY_MAX = sizeof MQTT_COPIES_REPLY + 40 };

void mqtt_copies_free(struct mqtt_copies *c)
{
    seqset_free(&c->unconfirmed);
    *c = (struct mqtt_copies){0};
}

/* Takes over the fact of an earlier leader or run. Returns false if the stream cannot use it now. */
static bool load(struct stream *s)
{
    struct mqtt_copies *c = &s->mqtt_copies;
    if (c->is_loaded && (!s->leads || c->losses != s->losses))
        mqtt_copies_free(c);
    if (!s->leads || !s->ready || s->rewound)
        return false;
    if (c->is_loaded)
        return true;
    const struct fact *f = facts_get(&s->facts, FACT_UNCOPIED, SLICE_EMPTY);
    const uint64_t from = f != NULL ? fact_number(f) : 0, last = stream_last(s);
    struct store_state st;
    store_state(s->store, &st);
    const uint64_t first = from > st.first ? from : st.first;
    if (from != 0 && first <= last && !seqset_insert_range(&c->unconfirmed, first, last))
        return false;
    c->is_loaded = true;
    c->losses = s->losses;
    c->from = from;
    c->through = last;
    return true;
}

static void record(struct stream *s, uint64_t from)
{
    uint8_t room[UV_MAX_BYTES];
    if (from != s->mqtt_copies.from &&
        stream_record(s, FACT_UNCOPIED, SLICE_EMPTY, slice_make(room, from != 0 ? put_uv(room, from) : 0)))
        s->mqtt_copies.from = from;
}

static bool needs_copy(const struct incoming *d)
{
    return d->s->mappings.republish != NULL && mqtt_has_qos(d->hdr) && !mqtt_has_waiting_publisher(d) &&
           transform_matches(d->s->mappings.republish, d->subject);
}

/* Without the fact, the copy is retried only from memory. */
void mqtt_copies_prepare(const struct incoming *d)
{
    struct stream *s = d->s;
    if (d->entry->batch.len > 0 || d->entry->more) /* No fact may come between the messages of a batch. */
        return;
    if (!needs_copy(d) || !load(s) || s->mqtt_copies.from != 0)
        return;
    record(s, stream_last(s) + 1);
    s->mqtt_copies.record_at = d->now + RECORD_INTERVAL;
    s->mqtt_copies.send_at = d->now + PASS_INTERVAL;
}

static slice reply_for(const struct stream *s, uint64_t seq, char text[REPLY_MAX])
{
    return slice_make(text, (size_t)snprintf(text, REPLY_MAX, MQTT_COPIES_REPLY "%" PRIx64 ".%" PRIu64,
                                             mqtt_copy_origin(s), seq));
}

bool mqtt_copies_republish(const struct incoming *d, slice to, const struct store_msg *m, uint64_t last,
                           uint64_t mark)
{
    struct stream *s = d->s;
    char text[REPLY_MAX];
    if (s->mqtt_copies.from == 0 || to.ptr[0] == '$' || !needs_copy(d))
        return false;
    seqset_insert(&s->mqtt_copies.unconfirmed, m->seq);
    const slice reply = reply_for(s, m->seq, text);
    republish_live(s, to, reply, m, last, mark);
    mqtt_send_copy(s, to, reply, m, mark, false);
    return true;
}

void stream_confirm_mqtt_copy(struct stream *s, const struct stream_message *m)
{
    struct mqtt_copies *c = &s->mqtt_copies;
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

/* Sends the copy of a stored message, and adds its size to *bytes. Forgets a message that is gone or needs
 * none. Returns false if the store cannot read it now. */
static bool send_again(struct stream *s, uint64_t seq, int64_t now, size_t *bytes)
{
    struct mqtt_copies *c = &s->mqtt_copies;
    char text[REPLY_MAX];
    struct store_msg m;
    slice to;
    const enum store_rc rc = store_load(s->store, seq, &m);
    if (rc == STORE_AGAIN || store_error_is_transient(rc))
        return false;
    if (rc == STORE_OK && mqtt_has_qos(m.hdr) && republish_to(s, m.subject, now, &to) && to.ptr[0] != '$') {
        mqtt_send_copy(s, to, reply_for(s, seq, text), &m, reply_mark(s), true);
        c->awaited++;
        *bytes += m.data.len;
    } else {
        (void)seqset_remove(&c->unconfirmed, seq);
    }
    return true;
}

/* A pass leaves out the copies that are younger than the end of the last one. */
static void continue_pass(struct stream *s, int64_t now)
{
    struct mqtt_copies *c = &s->mqtt_copies;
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
        if (!send_again(s, seq, now, &bytes)) {
            c->send_at = now + READ_PAUSE;
            return;
        }
        c->next = seq + 1;
    }
    c->send_at = now + (c->awaited > 0 ? STEP_TIMEOUT : 0);
}

/* A message in flight relies on the fact, so that stays for it. */
static uint64_t first_uncopied(const struct stream *s)
{
    uint64_t first, last;
    return seqset_next_run(&s->mqtt_copies.unconfirmed, 0, &first, &last) ? first
           : s->inflight.msgs > 0                                         ? stream_last(s) + 1
                                                                          : 0;
}

int64_t mqtt_copies_turn(struct stream *s, int64_t now)
{
    struct mqtt_copies *c = &s->mqtt_copies;
    if (!load(s) || c->from == 0)
        return STORE_TIME_NONE;
    if (now >= c->send_at)
        continue_pass(s, now);
    if (now >= c->record_at && first_uncopied(s) != c->from) {
        record(s, first_uncopied(s));
        c->record_at = now + RECORD_INTERVAL;
    }
    return first_uncopied(s) != c->from ? sooner(c->record_at, c->send_at)
           : c->from != 0               ? c->send_at
                                        : STORE_TIME_NONE;
}

void mqtt_copies_close(struct stream *s)
{
    if (!is_replicated(s) && s->mqtt_copies.from != 0 && load(s))
        record(s, first_uncopied(s));
}
