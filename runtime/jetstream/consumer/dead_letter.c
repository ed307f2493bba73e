/* Dead letters (docs/ordering.md).
 *
 * A message that is terminated or exhausted stays pending, with a mark in place of its delivery time. That
 * mark is all that is stored or replicated. The leader publishes a copy of each marked message, and settles
 * the message when a stream has acknowledged the copy. It repeats a copy under the same message id until
 * then.
 *
 * Each marked message is in exactly one of `fresh`, `failed` and `flights`. Fresh ones never wait for failed
 * ones, so a message that its stream always refuses delays no other. */
#include "jetstream/consumer/consumer_private.h"

#include "jetstream/config/document.h"
#include "jetstream/consumer/dead_copy.h"

#include <stdio.h>

#define FLIGHTS       64        /* copies that wait for their PubAcks */
#define FLIGHT_BYTES  (8 << 20) /* no further copy starts above this */
#define REPLY_TIMEOUT (5 * SEC)
#define BACKOFF_MIN   (100 * MS)
#define BACKOFF_MAX   (2 * SEC)
#define REPORT_APART  (30 * SEC)
#define DETAILS_MAX   16384 /* reasons of clients that are kept at a time */

struct flight {
    uint64_t seq;
    int64_t deadline;
    size_t bytes;
};

struct dead_letters {
    struct seq_queue fresh, failed;
    struct flight flights[FLIGHTS]; /* by rising deadline */
    size_t flight_count, flight_bytes;
    struct seqmap details; /* sequence -> a: the address of the client's reason, b: its length */
    bool incomplete;       /* the state may have marked messages that are in none of the three */
    int64_t retry_at, backoff;
    uint64_t stored, failures;
    int64_t report_at;
    char error[DEAD_ERROR_MAX]; /* of the last failure; empty when no failed copy is left */
};

static bool is_marked(const struct seqmap_entry *e)
{
    return e != NULL && (e->b == CONSUMER_EXHAUSTED || e->b == CONSUMER_TERMINATED);
}

static void run_at(struct consumer *c, int64_t at)
{
    if (at < c->timers[TIMER_DEAD_LETTERS])
        set_timer(c, TIMER_DEAD_LETTERS, at);
}

/* ---- the queues ---- */

static struct flight *find_flight(struct dead_letters *d, uint64_t seq)
{
    for (size_t i = 0; i < d->flight_count; i++) {
        if (d->flights[i].seq == seq)
            return &d->flights[i];
    }
    return NULL;
}

static bool end_flight(struct dead_letters *d, uint64_t seq)
{
    struct flight *f = find_flight(d, seq);
    if (f == NULL)
        return false;
    d->flight_bytes -= f->bytes;
    d->flight_count--;
    memmove(f, f + 1, (size_t)(d->flights + d->flight_count - f) * sizeof *f);
    return true;
}

static uint8_t *detail_of(const struct seqmap_entry *e)
{
    return (uint8_t *)(uintptr_t)e->a; /* NOLINT(performance-no-int-to-ptr) */
}

/* Without room the copy goes without the client's reason. */
static void keep_detail(struct dead_letters *d, uint64_t seq, slice detail)
{
    detail = slice_first(detail, DEAD_DETAIL_MAX);
    uint8_t *copy = detail.len > 0 && d->details.count < DETAILS_MAX ? malloc(detail.len) : NULL;
    struct seqmap_entry *e = copy == NULL ? NULL : seqmap_put(&d->details, seq);
    if (e == NULL) {
        free(copy);
        return;
    }
    free(detail_of(e));
    e->a = (uintptr_t)memcpy(copy, detail.ptr, detail.len);
    e->b = (int64_t)detail.len;
}

static void empty(struct dead_letters *d)
{
    for (const struct seqmap_entry *e = seqmap_after(&d->details, 0); e != NULL;
         e = seqmap_after(&d->details, e->key))
        free(detail_of(e));
    seqmap_free(&d->details);
    seq_queue_free(&d->fresh);
    seq_queue_free(&d->failed);
    d->flight_count = d->flight_bytes = 0;
    d->error[0] = '\0';
}

void dead_letters_free(struct consumer *c)
{
    if (c->dead != NULL)
        empty(c->dead);
    free(c->dead);
    c->dead = NULL;
}

static bool open_queues(struct consumer *c)
{
    if (c->dead == NULL && (c->dead = calloc(1, sizeof *c->dead)) != NULL)
        c->dead->incomplete = true;
    return c->dead != NULL;
}

static void queue_marked(struct consumer *c)
{
    struct dead_letters *d = c->dead;
    const struct seqmap *pending = &state_of(c)->pending;
    d->incomplete = false;
    for (const struct seqmap_entry *e = seqmap_after(pending, 0); e != NULL;
         e = seqmap_after(pending, e->key)) {
        if (is_marked(e) && !seq_queue_has(&d->failed, e->key) && find_flight(d, e->key) == NULL)
            d->incomplete |= !seq_queue_push(&d->fresh, e->key);
    }
}

static size_t count_marked(const struct dead_letters *d)
{
    return seq_queue_count(&d->fresh) + seq_queue_count(&d->failed) + d->flight_count;
}

bool dead_letters_pending(const struct consumer *c)
{
    return c->dead != NULL && count_marked(c->dead) > 0;
}

void dead_letters_forget(struct consumer *c, uint64_t seq)
{
    struct dead_letters *d = c->dead;
    if (count_marked(d) == 0)
        return;
    const struct seqmap_entry *e = seqmap_get(&d->details, seq);
    if (e != NULL) {
        free(detail_of(e));
        seqmap_remove(&d->details, seq);
    }
    seq_queue_remove(&d->fresh, seq);
    seq_queue_remove(&d->failed, seq);
    if (end_flight(d, seq))
        run_at(c, CONSUMER_NOW);
    if (count_marked(d) == 0)
        d->error[0] = '\0';
}

void dead_letters_restart(struct consumer *c)
{
    const struct seqmap *pending = &state_of(c)->pending;
    const struct seqmap_entry *e =
        c->config.ack_policy == CONSUMER_ACK_EXPLICIT ? seqmap_after(pending, 0) : NULL;
    while (e != NULL && !is_marked(e))
        e = seqmap_after(pending, e->key);
    if (c->dead != NULL) {
        if (e == NULL)
            empty(c->dead);
        c->dead->incomplete = true;
        c->dead->retry_at = 0;
    }
    if (e != NULL)
        run_at(c, CONSUMER_NOW);
}

void dead_letter(struct consumer *c, uint64_t seq, int64_t mark, slice detail, int64_t now)
{
    const struct consumer_entry e = {CONSUMER_ENTRY_DELIVERED, awaits_ack(c, seq)->a, seq, 1, mark};
    if (!decide(c, &e, now))
        return;
    dequeue(c, seq);
    run_at(c, CONSUMER_NOW);
    if (!open_queues(c))
        return;
    if (seq_queue_push(&c->dead->fresh, seq))
        keep_detail(c->dead, seq, detail);
    else
        c->dead->incomplete = true;
}

/* ---- outcomes ---- */

/* The message stays pending and is copied again later. The log and an advisory report that now and then. */
static void fail(struct consumer *c, uint64_t seq, const char *error, int64_t now)
{
    struct dead_letters *d = c->dead;
    slice to = c->settings.dead_letter;
    (void)end_flight(d, seq);
    seq_queue_remove(&d->fresh, seq);
    seq_queue_remove(&d->failed, seq);
    d->incomplete |= !seq_queue_push(&d->failed, seq);
    d->failures++;
    if (d->retry_at <= now) {
        d->backoff = d->backoff == 0                ? BACKOFF_MIN
                     : 2 * d->backoff > BACKOFF_MAX ? BACKOFF_MAX
                                                    : 2 * d->backoff;
        d->retry_at = now + d->backoff;
    }
    (void)snprintf(d->error, sizeof d->error, "%s", error);
    if (now < d->report_at)
        return;
    d->report_at = now + REPORT_APART;
    consumer_log(c, 2, "keeps message %llu, its dead letter to '%.*s' failed: %s", (unsigned long long)seq,
                 (int)slice_first(to, 128).len, (const char *)slice_ptr(to), error);
    advise_dead_letter_failed(c, seq, slice_str(error), count_marked(d), now);
}

static void succeed(struct consumer *c, uint64_t seq, int64_t now)
{
    struct dead_letters *d = c->dead;
    d->stored++;
    d->backoff = 0;
    if (d->retry_at > now + BACKOFF_MIN)
        d->retry_at = now + BACKOFF_MIN;
    acknowledge(c, 0, seq, now);
    run_at(c, CONSUMER_NOW);
}

void consumer_dead_letter_reply(struct consumer *c, uint64_t seq, const struct consumer_request *r,
                                int64_t now)
{
    char error[DEAD_ERROR_MAX] = "no stream listens on the subject";
    if (c->dead == NULL || !is_marked(seqmap_get(&state_of(c)->pending, seq)))
        return;
    enum dead_reply reply = r == NULL ? DEAD_REFUSED : dead_copy_read_reply(r->hdr, r->data, error);
    if (reply == DEAD_STORED) {
        succeed(c, seq, now);
    } else if (reply == DEAD_REFUSED && find_flight(c->dead, seq) != NULL) {
        fail(c, seq, error, now);
        run_at(c, CONSUMER_NOW);
    }
}

/* ---- sending ---- */

/* Returns NULL when the copy is in flight, or why it is not. */
static const char *publish(struct consumer *c, const struct store_msg *m, bool terminated, int64_t now)
{
    struct dead_letters *d = c->dead;
    const struct seqmap_entry *detail = seqmap_get(&d->details, m->seq);
    const struct dead_origin origin = {
        .account = c->stream->account,
        .stream = c->stream->config->name,
        .consumer = name_of(c),
        .created = c->created,
        .deliveries = redeliveries_of(c, m->seq) + 1,
        .terminated = terminated,
        .detail = detail == NULL ? SLICE_EMPTY : slice_make(detail_of(detail), (size_t)detail->b)};
    if (dead_copy_hops(m->hdr) >= DEAD_HOPS_MAX)
        return "the message has been a dead letter 16 times, which looks like a loop";
    struct codec_out hdr = js_out();
    dead_copy_headers(&hdr, &origin, m);
    const struct consumer_message copy = {
        .to = c->settings.dead_letter, .hdr = codec_out_slice(&hdr), .data = m->data, .seq = m->seq};
    enum consumer_verdict v =
        codec_out_ok(&hdr) ? c->sink->dead_letter(c->ctx, &copy) : CONSUMER_BACKPRESSURE;
    free(hdr.ptr);
    if (v != CONSUMER_TAKEN)
        return v == CONSUMER_NO_INTEREST ? "no stream listens on the subject" : "out of memory";
    seq_queue_remove(&d->fresh, copy.seq);
    seq_queue_remove(&d->failed, copy.seq);
    d->flights[d->flight_count++] =
        (struct flight){copy.seq, now + REPLY_TIMEOUT, copy.hdr.len + copy.data.len};
    d->flight_bytes += copy.hdr.len + copy.data.len;
    return NULL;
}

/* An update has removed midge.dead_letter: the message ends as it would have without it. */
static void give_up(struct consumer *c, const struct seqmap_entry *e, int64_t now)
{
    const struct consumer_entry exhausted = {CONSUMER_ENTRY_DELIVERED, e->a, e->key,
                                             redeliveries_of(c, e->key) + 2, stamp_of(c, now)};
    uint64_t seq = e->key;
    if (e->b == CONSUMER_TERMINATED) {
        acknowledge(c, 0, seq, now);
    } else if (c->config.max_deliver > 0 && exhausted.count > (uint64_t)c->config.max_deliver) {
        (void)decide(c, &exhausted, now);
    } else { /* max_deliver was raised meanwhile */
        (void)decide(c, &(struct consumer_entry){CONSUMER_ENTRY_DELIVERED, e->a, seq, 1, stamp_of(c, now)},
                     now);
        queue_redelivery(c, seq);
    }
    dead_letters_forget(c, seq);
    make_ready(c);
}

/* Returns false when the store is fetching the message. */
static bool send_copy(struct consumer *c, uint64_t seq, int64_t now)
{
    const struct seqmap_entry *e = seqmap_get(&state_of(c)->pending, seq);
    struct store_msg m;
    if (!is_marked(e)) { /* the stream lost its end */
        dead_letters_forget(c, seq);
        return true;
    }
    if (c->settings.dead_letter.len == 0) {
        give_up(c, e, now);
        return true;
    }
    bool terminated = e->b == CONSUMER_TERMINATED;
    enum store_rc rc = load_pending(c, seq, &m, now);
    if (rc == STORE_AGAIN || rc == STORE_EOF) {
        c->fetching = true;
        return false;
    }
    const char *error = rc == STORE_OK          ? publish(c, &m, terminated, now)
                        : rc == STORE_NOT_FOUND ? NULL
                                                : store_rc_text(rc);
    if (error != NULL)
        fail(c, seq, error, now);
    return true;
}

static bool has_room(const struct dead_letters *d)
{
    return d->flight_count < FLIGHTS && d->flight_bytes < FLIGHT_BYTES;
}

static uint64_t next_to_send(struct dead_letters *d, int64_t now)
{
    if (!has_room(d))
        return 0;
    uint64_t seq = seq_queue_peek(&d->fresh);
    return seq > 0 || d->retry_at > now ? seq : seq_queue_peek(&d->failed);
}

void dead_letters_run(struct consumer *c, int64_t now, unsigned budget)
{
    if (!open_queues(c)) {
        run_at(c, now + SEC);
        return;
    }
    struct dead_letters *d = c->dead;
    if (d->incomplete)
        queue_marked(c);
    while (d->flight_count > 0 && d->flights[0].deadline <= now)
        fail(c, d->flights[0].seq, "no stream acknowledged the copy within 5s", now);
    bool readable = true;
    for (uint64_t seq; readable && budget > 0 && (seq = next_to_send(d, now)) > 0; budget--)
        readable = send_copy(c, seq, now);
    if (d->flight_count > 0)
        run_at(c, d->flights[0].deadline);
    if (!readable || d->incomplete) /* consumer_fetched comes earlier, unless the stream's replica lags */
        run_at(c, now + BACKOFF_MIN);
    else if (budget == 0)
        run_at(c, CONSUMER_NOW);
    else if (has_room(d) && seq_queue_count(&d->failed) > 0)
        run_at(c, d->retry_at);
}

void dead_letters_write(struct codec_json_writer *w, struct consumer *c)
{
    static const struct dead_letters none;
    if (open_queues(c) && c->dead->incomplete)
        queue_marked(c);
    const struct dead_letters *d = c->dead != NULL ? c->dead : &none;
    codec_json_key(w, SLICE_LIT("midge_dead_letter"));
    codec_json_object(w);
    codec_json_put_uint(w, "pending", count_marked(d));
    codec_json_put_uint(w, "stored", d->stored);
    codec_json_put_uint(w, "failures", d->failures);
    if (d->error[0] != '\0')
        codec_json_put_string(w, "error", slice_str(d->error));
    codec_json_object_end(w);
}
