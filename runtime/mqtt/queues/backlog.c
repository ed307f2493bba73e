/* The messages of a queue: how they are found in the stream, sent and released. */
#include "mqtt/queues/queues_private.h"

#include "base/array.h"
#include "codec/sink.h"
#include <assert.h>
#include <midge/headers.h>

#define RELEASE_DELAY    (20 * QUEUES_MS)
#define CONGESTION_PAUSE (5 * QUEUES_MS)

enum {
    LISTED_OFFLINE = 64,  /* The most messages that a queue's ring lists while it has no reader. */
    LISTED_UNSENT = 1024, /* The most unsent messages that the ring lists while the queue has a reader. */
    /* The most filters that are passed to the store, which uses them to skip messages without reading
     * them. */
    STORE_FILTERS_MAX = 64,
    LOOK_BATCHES_MAX = 16384 / QUEUES_BATCH, /* The most batch reads for one count of a queue's messages. */
};

/* ---- the ring ---- */

uint32_t queue_expiry_of(slice hdr)
{
    slice text;
    uint64_t ms = 0;
    if (!codec_headers_get_unchecked(hdr, SLICE_LIT("Nmqtt-Expires"), &text) || text.len > 18)
        return 0;
    for (size_t i = 0; i < text.len; i++) {
        if (text.ptr[i] < '0' || text.ptr[i] > '9')
            return 0;
        ms = ms * 10 + (uint64_t)(text.ptr[i] - '0');
    }
    return ms / 1000 < UINT32_MAX ? (uint32_t)((ms + 999) / 1000) : 0;
}

static struct queue_item item_of(const struct store_msg *m, bool shared)
{
    return (struct queue_item){.seq = m->seq,
                               .expires = queue_expiry_of(m->hdr),
                               .size = (m->subject.len + m->hdr.len + m->data.len + QUEUES_RECORD_OVERHEAD) &
                                       INT32_MAX,
                               .shared = shared};
}

/* Appends an item to the queue's ring. Returns false on allocation failure. */
static bool list(struct queue *q, struct queue_item item)
{
    if (q->listed == q->capacity) {
        uint32_t capacity = q->capacity == 0 ? 2 : 2 * q->capacity;
        struct queue_item *ring = malloc(capacity * sizeof *ring);
        if (ring == NULL)
            return false;
        for (uint32_t i = 0; i < q->listed; i++)
            ring[i] = *queue_item_at(q, i);
        free(q->ring);
        q->ring = ring;
        q->head = 0;
        q->capacity = capacity;
    }
    *queue_item_at(q, q->listed++) = item;
    q->listed_bytes += item.size;
    return true;
}

static void free_ring(struct queue *q)
{
    free(q->ring);
    q->ring = NULL;
    q->head = q->listed = q->capacity = 0;
    q->listed_bytes = 0;
}

/* Adds a message to the end of the queue. It is listed in the ring if there is room, and otherwise only
 * counted in `rest`. */
static void append(const struct queues *t, struct queue *q, struct queue_item item)
{
    uint32_t most = q->reader.link != NULL ? q->reader.sent + LISTED_UNSENT : LISTED_OFFLINE;
    uint32_t expiry = item.expires != 0 ? item.expires : UINT32_MAX;
    if (queue_messages(q) == 0) {
        q->reader.progress_at = q->reader.heard_at = t->now;
        q->last_expiry = q->early_expiry = 0;
    }
    if (queue_messages(q) == q->reader.sent && q->count_from == 0)
        q->behind_at = t->now;
    if (expiry >= q->last_expiry)
        q->last_expiry = expiry;
    else if (q->early_expiry == 0 || expiry < q->early_expiry)
        q->early_expiry = expiry;
    q->newest = item.seq;
    if (q->rest == 0 && q->listed < most && list(q, item))
        return;
    if (q->rest++ == 0)
        q->rest_from = item.seq;
    q->rest_bytes += item.size;
}

/* ---- releasing ---- */

/* Tells retention that a queue no longer needs a message. Retention then checks every queue that matches it.
 * Many queues release a shared message at about the same time, so those releases are batched. */
static void release(struct queues *t, const struct queue_item *item)
{
    if (!item->shared) {
        stream_settled(t->stream, item->seq);
        return;
    }
    if (t->term.released.len == 0)
        t->term.release_at = t->now + RELEASE_DELAY;
    buf_u64(&t->term.released, item->seq);
}

static int compare_sequences(const void *a, const void *b)
{
    return (get_u64(a) > get_u64(b)) - (get_u64(a) < get_u64(b));
}

void queues_release(struct queues *t)
{
    struct byte_buf *b = &t->term.released;
    if (b->failed)
        stream_check_interest(t->stream);
    if (b->len > 0)
        qsort(b->ptr, b->len / 8, 8, compare_sequences);
    for (size_t at = 0; at < b->len; at += 8) {
        if (at == 0 || get_u64(b->ptr + at) != get_u64(b->ptr + at - 8))
            stream_settled(t->stream, get_u64(b->ptr + at));
    }
    buf_free(b);
}

/* Removes the queue's oldest listed message. If only this queue held the message, its removal from the stream
 * records the queue's progress, so the queue's entry need not be rewritten. */
void queue_pop(struct queues *t, struct queue *q)
{
    assert(q->listed > 0);
    const struct queue_item item = *queue_item_at(q, 0);
    q->head++;
    q->listed_bytes -= item.size;
    if (--q->listed == 0)
        free_ring(q);
    if (q->reader.sent > 0) {
        q->reader.sent--;
        q->reader.sent_bytes -= item.size;
    }
    q->floor = item.seq;
    /* The ack of the group's consumer releases the message. */
    if (q->group != NULL && item.seq <= q->group->delivered)
        return;
    release(t, &item);
    if (item.shared) {
        q->dirty = true;
        queue_watch(t, q);
    }
}

void queue_forget(struct queues *t, struct queue *q)
{
    for (uint32_t i = 0; i < q->listed; i++)
        release(t, queue_item_at(q, i));
    if (q->has_paused || q->rest > 0 || q->count_from != 0)
        stream_check_interest_from(t->stream, q->has_paused ? 1 : q->rest > 0 ? q->rest_from : q->count_from);
    if (t->state == QUEUES_SERVING && q->filter_count > 0)
        t->term.orphans_through = stream_last_proposed(t->stream);
    free_ring(q);
    q->rest = q->rest_bytes = q->count_from = q->newest = q->excess = 0;
    q->withheld.messages = q->withheld.bytes = q->withheld.newest = 0;
}

/* ---- reading the stream ---- */

struct batch {
    struct store_msg messages[QUEUES_BATCH];
    size_t count;
    uint64_t next; /* The sequence at which the next read starts. */
};

/* Appends one filter that matches everything that the filters from `f` up to `end` match: their common
 * leading tokens, followed by ">". */
static void append_covering_filter(const struct queue_filter *f, const struct queue_filter *end,
                                   struct byte_buf *out)
{
    slice common = f->subject;
    while (++f < end) {
        while (!slice_starts(f->subject, common))
            common.len--;
    }
    while (common.ptr[common.len - 1] != '.')
        common.len--;
    buf_slice(out, common);
    buf_u8(out, '>');
}

/* Fills `out` with at most STORE_FILTERS_MAX filters that match at least what the queue's filters match, and
 * returns their number. If the queue has more, groups of adjacent filters are each replaced by one wider
 * filter, which is stored in `text`. Returns 0, which selects all messages, on allocation failure. */
static size_t cover_filters(const struct queue *q, slice out[STORE_FILTERS_MAX], struct byte_buf *text)
{
    enum { RUNS = STORE_FILTERS_MAX / 4 };
    size_t count = q->filter_count, ends[RUNS + 1] = {0};
    for (size_t i = 0; count <= STORE_FILTERS_MAX && i < count; i++)
        out[i] = q->filters[i].subject;
    if (count <= STORE_FILTERS_MAX)
        return count;
    for (size_t i = 0; i < RUNS; i++) {
        append_covering_filter(q->filters + i * count / RUNS, q->filters + (i + 1) * count / RUNS, text);
        ends[i + 1] = text->len;
    }
    for (size_t i = 0; i < RUNS; i++)
        out[i] = slice_from(slice_first(buf_view(text), ends[i + 1]), ends[i]);
    return text->failed ? 0 : RUNS;
}

/* Reads some messages of from..last. With a queue, the store skips most of those that do not match it. */
static enum store_rc read_batch(struct queues *t, const struct queue *q, uint64_t from, uint64_t last,
                                struct batch *b)
{
    slice subjects[STORE_FILTERS_MAX];
    SCOPED_BUF text = {0};
    b->count = 0;
    b->next = from;
    if (t->budget <= 0)
        return STORE_MORE;
    const struct store_filter filter = {.subjects = subjects,
                                        .count = q != NULL ? cover_filters(q, subjects, &text) : 0};
    enum store_rc rc =
        store_batch(stream_store(t->stream), filter, from, b->messages, QUEUES_BATCH, &b->count, &b->next);
    t->budget -= (int64_t)(q == NULL ? b->count + 1 : QUEUES_BATCH);
    while (b->count > 0 && b->messages[b->count - 1].seq > last)
        b->count--;
    if (rc == STORE_EOF || b->next > last)
        b->next = last + 1;
    return rc == STORE_EOF ? STORE_OK : rc;
}

/* Counts a message that a paused filter withholds, but only once, because a recount may pass it again. */
static void withhold(struct queue *q, const struct store_msg *m)
{
    if (m->seq <= q->withheld.newest)
        return;
    q->withheld.newest = m->seq;
    q->withheld.messages++;
    q->withheld.bytes += item_of(m, true).size;
}

struct matches {
    struct queues *queues;
    const struct store_msg *message;
    struct queue *first;
    const struct queue *holder; /* any queue that holds the message */
    bool shared;
};

static bool add_match(void *matches, void *filter)
{
    struct matches *m = matches;
    const struct queue_filter *f = filter;
    struct queue *q = f->queue;
    if (!queue_filter_holds(f, m->message->seq, m->message->subject))
        return true;
    m->shared |= f->paused || (m->holder != NULL && m->holder != q);
    m->holder = q->group == NULL ? q : m->holder;
    if (f->paused && q->count_from == 0) {
        withhold(q, m->message);
        queue_wake(m->queues, q);
    }
    if (!f->paused && q->count_from == 0 && q->newest != m->message->seq) {
        q->newest = m->message->seq;
        q->next_match = m->first;
        m->first = q;
    }
    return true;
}

static void index_message(struct queues *t, const struct store_msg *message, bool shared)
{
    struct matches m = {.queues = t, .message = message, .shared = shared};
    filter_index_each(t->term.filters, message->subject, add_match, &m);
    if (m.holder == NULL && message->seq <= t->term.orphans_through)
        stream_settled(t->stream, message->seq);
    if (m.first == NULL)
        return;
    const struct queue_item item = item_of(message, m.shared);
    for (struct queue *q = m.first; q != NULL; q = q->next_match) {
        append(t, q, item);
        queue_wake(t, q);
        t->budget--;
    }
}

enum store_rc queues_index(struct queues *t)
{
    struct batch b;
    uint64_t visible = stream_visible(t->stream);
    bool shared =
        stream_consumer_count(t->stream) > 0 || stream_config(t->stream)->retention == RETENTION_LIMITS;
    enum store_rc rc = STORE_OK;
    if (t->term.count + t->term.groups == 0 && t->term.indexed >= t->term.orphans_through)
        t->term.indexed = visible;
    while (rc == STORE_OK && t->term.indexed < visible) {
        rc = read_batch(t, NULL, t->term.indexed + 1, visible, &b);
        for (size_t i = 0; i < b.count; i++)
            index_message(t, &b.messages[i], shared);
        t->term.indexed = b.next - 1;
    }
    return rc;
}

void queue_recount(struct queues *t, struct queue *q)
{
    uint64_t lowest = t->term.indexed;
    for (size_t i = 0; i < q->filter_count; i++) {
        if (q->filters[i].position < lowest)
            lowest = q->filters[i].position;
    }
    q->count_from = lowest < t->term.indexed ? lowest + 1 : 0;
    queue_wake(t, q);
}

void queue_recount_unsent(struct queues *t, struct queue *q)
{
    assert(queue_messages(q) > q->reader.sent);
    q->count_from = q->listed > q->reader.sent ? queue_item_at(q, q->reader.sent)->seq : q->rest_from;
    q->listed = q->reader.sent;
    q->listed_bytes = q->reader.sent_bytes;
    if (q->listed == 0)
        free_ring(q);
    q->rest = q->rest_bytes = q->early_expiry = q->last_expiry = 0;
    q->is_pruning = true;
    queue_wake(t, q);
}

void queue_note_sent_expiries(struct queue *q)
{
    for (uint32_t i = 0; i < q->reader.sent; i++) {
        uint32_t expiry = queue_item_at(q, i)->expires;
        if (expiry != 0 && (q->early_expiry == 0 || expiry < q->early_expiry))
            q->early_expiry = expiry;
    }
}

/* Adds a message to the queue during a count. An expired message is scheduled for removal from the stream
 * instead, since a filter's position cannot skip a single message. */
static void count_message(struct queues *t, struct queue *q, const struct store_msg *m)
{
    const struct queue_item item = item_of(m, true);
    if (queue_item_has_expired(t, q, &item))
        buf_u64(&t->term.obsolete, item.seq);
    else
        append(t, q, item);
}

enum store_rc queue_count(struct queues *t, struct queue *q)
{
    struct batch b;
    enum store_rc rc = STORE_OK;
    while (rc == STORE_OK && q->count_from != 0) {
        rc = read_batch(t, q, q->count_from, t->term.indexed, &b);
        for (size_t i = 0; i < b.count; i++) {
            if (queue_delivers(t, q, b.messages[i].seq, b.messages[i].subject))
                count_message(t, q, &b.messages[i]);
            if (queue_withholds(t, q, b.messages[i].seq, b.messages[i].subject))
                withhold(q, &b.messages[i]);
        }
        q->count_from = b.next > t->term.indexed ? 0 : b.next;
    }
    q->is_pruning &= q->count_from != 0;
    return rc;
}

enum store_rc queue_refill(struct queues *t, struct queue *q)
{
    struct batch b;
    enum store_rc rc = STORE_OK;
    while (rc == STORE_OK && q->rest > 0 && q->listed == q->reader.sent) {
        rc = read_batch(t, q, q->rest_from, q->newest, &b);
        for (size_t i = 0; i < b.count; i++) {
            if (!queue_delivers(t, q, b.messages[i].seq, b.messages[i].subject))
                continue;
            const struct queue_item item = item_of(&b.messages[i], true);
            if (!list(q, item))
                return STORE_NO_MEMORY;
            q->rest_from = item.seq + 1;
            /* The count stays above 0, because only the end of the range proves that no message is left. */
            q->rest -= q->rest > 1;
            q->rest_bytes -= item.size < q->rest_bytes ? item.size : q->rest_bytes;
        }
        q->rest_from = b.next;
        if (b.next > q->newest)
            q->rest = q->rest_bytes = 0;
    }
    return rc;
}

/* Adds the filter's unexpired messages in from..last to *count. `q` may be NULL. False means incomplete. */
static bool count_unexpired_in_range(struct queues *t, const struct queue *q, struct store_filter filter,
                                     uint64_t from, uint64_t last, uint64_t *count)
{
    static const struct queue none;
    struct batch b = {.next = from};
    enum store_rc rc = STORE_OK;
    for (unsigned reads = 0; rc == STORE_OK && b.next <= last && reads < LOOK_BATCHES_MAX; reads++) {
        b.count = 0;
        rc =
            store_batch(stream_store(t->stream), filter, b.next, b.messages, QUEUES_BATCH, &b.count, &b.next);
        for (const struct store_msg *m = b.messages; m < b.messages + b.count && m->seq <= last; m++) {
            const struct queue_item item = item_of(m, true);
            *count += (q == NULL || queue_delivers(t, q, m->seq, m->subject)) &&
                      !queue_item_has_expired(t, q != NULL ? q : &none, &item);
        }
    }
    return rc == STORE_EOF || b.next > last;
}

bool queue_count_unexpired(struct queues *t, const struct queue *q, uint64_t *count)
{
    *count = queue_messages(q);
    if (!queue_has_expired_unsent_message(t, q))
        return true;
    *count = 0;
    for (uint32_t i = 0; i < q->listed; i++)
        *count += !queue_item_has_expired(t, q, queue_item_at(q, i));
    slice subjects[STORE_FILTERS_MAX];
    SCOPED_BUF text = {0};
    const struct store_filter filter = {.subjects = subjects, .count = cover_filters(q, subjects, &text)};
    return q->rest == 0 || count_unexpired_in_range(t, q, filter, q->rest_from, q->newest, count);
}

bool queues_count_unexpired_backlog(struct queues *t, const struct holder_consumer *c, uint64_t *count)
{
    *count = 0;
    return count_unexpired_in_range(t, NULL, (struct store_filter){.subjects = &c->filter, .count = 1},
                                    c->delivered + 1, stream_visible(t->stream), count);
}

/* Raises the position of each paused filter to at least `position`, and returns the lowest of their
 * positions. */
static uint64_t advance_paused(struct queue *q, uint64_t position)
{
    uint64_t lowest = q->withheld.newest;
    for (struct queue_filter *f = q->filters; f < q->filters + q->filter_count; f++) {
        if (f->paused && f->position < position)
            f->position = position;
        if (f->paused && f->position < lowest)
            lowest = f->position;
    }
    return lowest;
}

enum store_rc queue_drop_withheld(struct queues *t, struct queue *q,
                                  bool (*must_drop)(const struct queues *, const struct queue *))
{
    struct batch b;
    enum store_rc rc = STORE_OK;
    while (rc == STORE_OK && must_drop(t, q)) {
        size_t i = 0;
        rc = read_batch(t, q, advance_paused(q, 0) + 1, q->withheld.newest, &b);
        for (; i < b.count && must_drop(t, q); i++) {
            const struct queue_item item = item_of(&b.messages[i], true);
            if (!queue_withholds(t, q, item.seq, b.messages[i].subject))
                continue;
            q->withheld.messages--;
            q->withheld.bytes -= item.size < q->withheld.bytes ? item.size : q->withheld.bytes;
            q->excess -= item.size < q->excess ? item.size : q->excess;
            q->drop_reason = "its user may not read them, and a limit is reached";
            queue_note_drop(t, q);
            release(t, &item);
        }
        if (advance_paused(q, (i < b.count ? b.messages[i].seq : b.next) - 1) == q->withheld.newest ||
            q->withheld.messages == 0)
            q->withheld.messages = q->withheld.bytes = 0;
    }
    return rc;
}

/* ---- sending ---- */

static bool deliver(struct queues *t, const struct queue *q, const struct store_msg *m, uint64_t number)
{
    const uint64_t numbers[] = {q->reader.ticket, m->seq, number,
                                queue_is_forwarding(q) ? (uint64_t)m->ts : 0, q->newest};
    uint8_t room[160], digits[20];
    struct codec_out reply = codec_out_on(room, sizeof room);
    codec_out_put(&reply, SLICE_LIT("$JS.ACK." QUEUES_STREAM "."));
    codec_out_put(&reply, q->item.key);
    for (size_t i = 0; i < countof(numbers); i++) {
        codec_out_byte(&reply, '.');
        codec_out_put(&reply, sink_digits(digits, numbers[i]));
    }
    const struct stream_message out = {m->subject, codec_out_slice(&reply), m->hdr, m->data};
    return t->sink.deliver(t->sink.ctx, q->reader.link->item.key, &out);
}

void queue_probe(struct queues *t, const struct queue *q)
{
    (void)deliver(t, q, &(struct store_msg){.seq = 0},
                  q->reader.used.messages); /* If the probe is not sent, the next tick repeats it. */
}

static bool may_send(const struct queues *t, const struct queue_reader *r)
{
    return r->answered && r->link->congested_until <= t->now && r->used.messages < r->credit.messages &&
           r->used.bytes < r->credit.bytes;
}

/* Sends queued messages to the session while it has credit. A message that has left the stream is delivered
 * without contents, so that its ack moves the queue past it. */
enum store_rc queue_send(struct queues *t, struct queue *q)
{
    struct queue_reader *r = &q->reader;
    struct store_msg m;
    while (may_send(t, r)) {
        enum store_rc rc = t->budget > 0 ? queue_refill(t, q) : STORE_MORE;
        if (rc != STORE_OK || r->sent == q->listed)
            return rc;
        const struct queue_item *item = queue_item_at(q, r->sent);
        rc = store_load(stream_store(t->stream), item->seq, &m);
        if (rc == STORE_NOT_FOUND || rc == STORE_EOF ||
            (rc == STORE_OK && queue_is_forwarding(q) && queue_follower_already_has_message(q, m.hdr)))
            m = (struct store_msg){.seq = item->seq};
        else if (rc != STORE_OK)
            return rc;
        if (!deliver(t, q, &m, r->used.messages + 1)) {
            r->link->congested_until = t->now + CONGESTION_PAUSE;
            break;
        }
        r->used.messages++;
        r->used.bytes += m.hdr.len + m.data.len;
        r->sent++;
        r->sent_bytes += item->size;
        q->newest_sent = m.seq > q->newest_sent ? m.seq : q->newest_sent;
        t->budget -= 1 + item->size / 4096;
    }
    return STORE_OK;
}
