/* Dead letters (docs/workers.md).
 *
 * A terminated or exhausted message stays pending, with a state constant in place of its delivery time. Only
 * that state and the client's reason are stored and replicated. The leader publishes a dead letter for the
 * message, and resends it with the same message ID until a PubAck arrives. The message is then finished.
 *
 * The message instead stays pending as CONSUMER_HELD if its ordering key must stay blocked, or if its dead
 * letter has no body and the stream would remove it. A redrive or release ends that state.
 *
 * Each message that awaits its dead letter is in exactly one of `fresh`, `failed` and `flights`. Fresh ones
 * never wait for failed ones, so a dead letter that is always refused delays no other. */
#include "jetstream/consumer/consumer_private.h"

#include "base/must.h"
#include "jetstream/config/document.h"
#include "jetstream/consumer/dead_copy.h"

#include <stdio.h>

#define FLIGHTS       4096      /* The most dead letters that may await their PubAcks. */
#define FLIGHT_BYTES  (8 << 20) /* No further dead letter is sent while this many bytes await PubAcks. */
#define REPLY_TIMEOUT (5 * NS_PER_SECOND)
#define BACKOFF_MIN   (100 * MS)
#define BACKOFF_MAX   (2 * NS_PER_SECOND)
#define REPORT_APART  (30 * NS_PER_SECOND)
/* If a message has fewer bytes than this, it is not the reason why its dead letter is too large. */
#define OMIT_FROM 64
/* The body is omitted after this many dead letters that no connection accepted although the subject has a
 * subscriber. */
#define OMIT_AFTER  3
#define DETAILS_MAX 16384 /* The most +TERM reasons that the state keeps at a time. */

struct dead_letters {
    struct seq_queue fresh, failed;
    struct seq_queue flights; /* by rising deadline */
    struct seqmap sent; /* For each sequence in `flights`, the letter's size (`a`) and deadline (`b`). */
    size_t flight_bytes;
    struct seqmap undelivered; /* the messages that await a dead letter and were never delivered */
    /* Maps a message's sequence to its failures for size, in `a`. From OMIT_AFTER on, its dead letter has no
     * body. */
    struct seqmap large;
    /* The account is full, so dead letters are sent with CONSUMER_SEND_OVERDRAW until none is left to
     * send. */
    bool overdraw;
    /* The state may have marked messages that are missing from `fresh`, `failed` and `flights`. */
    bool incomplete;
    int64_t retry_at, backoff;
    uint64_t stored, failures;
    int64_t report_at;
    /* The text of the last failure. It is cleared when no dead letter is left to send. */
    char error[DEAD_ERROR_MAX];
};

static bool awaits_dead_letter(const struct seqmap_entry *e)
{
    return e != NULL && consumer_is_dying(e->b);
}

static void run_at(struct consumer *c, int64_t at)
{
    if (at < c->timers[TIMER_DEAD_LETTERS])
        set_timer(c, TIMER_DEAD_LETTERS, at);
}

/* ---- the queues ---- */

static void record_dead_letter_in_flight(struct dead_letters *d, uint64_t seq)
{
    seqmap_put(&d->sent, seq);
    seq_queue_push(&d->flights, seq);
}

static bool end_flight(struct dead_letters *d, uint64_t seq)
{
    const struct seqmap_entry *e = seqmap_get(&d->sent, seq);
    if (e == NULL)
        return false;
    d->flight_bytes -= e->a;
    seqmap_remove(&d->sent, seq);
    seq_queue_remove(&d->flights, seq);
    return true;
}

static int64_t earliest_pub_ack_deadline(struct dead_letters *d)
{
    return d->sent.count > 0 ? seqmap_get(&d->sent, seq_queue_peek(&d->flights))->b : CONSUMER_IDLE;
}

static void empty(struct dead_letters *d)
{
    seqmap_free(&d->large);
    seq_queue_free(&d->fresh);
    seq_queue_free(&d->failed);
    seq_queue_free(&d->flights);
    seqmap_free(&d->sent);
    seqmap_free(&d->undelivered);
    d->flight_bytes = 0;
    d->error[0] = '\0';
}

void dead_letters_free(struct consumer *c)
{
    if (c->dead != NULL)
        empty(c->dead);
    free(c->dead);
    c->dead = NULL;
}

static void open_queues(struct consumer *c)
{
    if (c->dead == NULL) {
        c->dead = must_calloc(1, sizeof *c->dead);
        c->dead->incomplete = true;
        enable_problem_scans(c);
    }
}

static void queue_marked(struct consumer *c)
{
    struct dead_letters *d = c->dead;
    const struct seqmap *pending = &state_of(c)->pending;
    d->incomplete = false;
    for (const struct seqmap_entry *e = seqmap_after(pending, 0); e != NULL;
         e = seqmap_after(pending, e->key)) {
        if (awaits_dead_letter(e) && !seq_queue_has(&d->failed, e->key) &&
            !seq_queue_has(&d->flights, e->key))
            seq_queue_push(&d->fresh, e->key);
        if (consumer_mark(e->b) == CONSUMER_EXPIRED)
            seqmap_put(&d->undelivered, e->key);
    }
}

static size_t count_marked(const struct dead_letters *d)
{
    return seq_queue_count(&d->fresh) + seq_queue_count(&d->failed) + d->sent.count;
}

size_t dead_letters_count(const struct consumer *c)
{
    return c->dead != NULL ? count_marked(c->dead) : 0;
}

size_t dead_letters_count_never_delivered(const struct consumer *c)
{
    return c->dead->undelivered.count;
}

void dead_letters_forget(struct consumer *c, uint64_t seq)
{
    struct dead_letters *d = c->dead;
    seqmap_remove(&d->undelivered, seq);
    if (count_marked(d) == 0)
        return;
    seq_queue_remove(&d->fresh, seq);
    seq_queue_remove(&d->failed, seq);
    if (end_flight(d, seq))
        run_at(c, CONSUMER_NOW);
    seqmap_remove(&d->large, seq);
    if (count_marked(d) == 0) {
        d->error[0] = '\0';
        d->overdraw = false;
    }
}

void dead_letters_restart(struct consumer *c)
{
    const struct seqmap *pending = &state_of(c)->pending;
    const struct seqmap_entry *e =
        c->config.ack_policy == CONSUMER_ACK_EXPLICIT ? seqmap_after(pending, 0) : NULL;
    while (e != NULL && !awaits_dead_letter(e))
        e = seqmap_after(pending, e->key);
    if (c->dead != NULL) {
        if (e == NULL)
            empty(c->dead);
        seqmap_free(&c->dead->undelivered);
        c->dead->incomplete = true;
        c->dead->retry_at = 0;
    }
    if (e != NULL)
        run_at(c, CONSUMER_NOW);
}

/* Creates the key that signs dead letters, unless it exists. Returns false if it cannot be stored. */
static bool ensure_signing_key(struct consumer *c, int64_t now)
{
    uint8_t text[32];
    if (remark_on(c, REMARK_LETTERS, LETTERS_SECRET).text.len > 0)
        return true;
    random_text(c, text, sizeof text);
    return remark(c, (struct remark){REMARK_LETTERS, LETTERS_SECRET, .text = slice_make(text, sizeof text)},
                  now);
}

static bool mark_and_queue(struct consumer *c, uint64_t dseq, uint64_t seq, int64_t mark, slice detail,
                           int64_t now)
{
    uint32_t random;
    c->sink->random(c->ctx, &random, sizeof random);
    mark -= (1 + random % (CONSUMER_NONCES - 1)) * CONSUMER_NONCE_UNIT;
    /* Store the key that signs dead letters in the same write as the message's state. If that fails,
     * `publish` tries again. */
    (void)ensure_signing_key(c, now);
    if (!decide(c, &(struct consumer_entry){CONSUMER_ENTRY_DELIVERED, dseq, seq, 1, mark}, now))
        return false;
    dequeue(c, seq);
    /* Deletes the record of a late ack, because the message has failed again since. */
    (void)remark(c, (struct remark){.kind = REMARK_LATE_ACK, .key = seq}, now);
    run_at(c, CONSUMER_NOW);
    /* If the state already holds DETAILS_MAX reasons, the dead letter is sent without the client's reason. */
    detail = slice_first(detail, remarked(c, REMARK_REASON)->count < DETAILS_MAX ? DEAD_DETAIL_MAX : 0);
    (void)remark(c, (struct remark){.kind = REMARK_REASON, .key = seq, .text = detail}, now);
    open_queues(c);
    seq_queue_push(&c->dead->fresh, seq);
    if (consumer_mark(mark) == CONSUMER_EXPIRED)
        seqmap_put(&c->dead->undelivered, seq);
    return true;
}

void dead_letter(struct consumer *c, uint64_t seq, int64_t mark, slice detail, int64_t now)
{
    if (mark_and_queue(c, awaits_ack(c, seq)->a, seq, mark, detail, now)) /* decide logs a failure */
        order_given_up(c, seq);
}

bool dead_letter_undelivered(struct consumer *c, const struct candidate *m, int64_t now)
{
    uint64_t seq = m->msg.seq;
    if (!mark_and_queue(c, next_delivery(c), seq, CONSUMER_EXPIRED, SLICE_EMPTY, now))
        return false;
    order_expired(c, m);
    order_given_up(c, seq);
    if (!m->waited)
        pass(c, seq, now);
    return true;
}

struct dead_origin dead_origin_of(const struct consumer *c)
{
    return (struct dead_origin){.account = c->stream->account,
                                .domain = c->stream->domain,
                                .stream = c->stream->config->name,
                                .consumer = name_of(c),
                                .created = c->created,
                                .secret = remark_on(c, REMARK_LETTERS, LETTERS_SECRET).text};
}

bool restore_headers(struct consumer *c, struct store_msg *m)
{
    if (dead_copy_addressee(m->hdr).len == 0)
        return true;
    c->original.len = 0;
    dead_copy_original_headers(&c->original, m->hdr);
    if (codec_out_ok(&c->original))
        m->hdr = codec_out_slice(&c->original);
    return codec_out_ok(&c->original);
}

bool dead_letters_have_listener(const struct consumer *c)
{
    const struct consumer_message m = {.how = CONSUMER_SEND_CHECK |
                                              (c->settings.keyed ? CONSUMER_SEND_UNMAPPED : 0),
                                       .to = c->settings.dead_letter};
    return c->sink->dead_letter(c->ctx, &m) == CONSUMER_TAKEN;
}

/* ---- dead letters that are too large ---- */

static bool is_omitted(const struct dead_letters *d, uint64_t seq)
{
    const struct seqmap_entry *e = seqmap_get(&d->large, seq);
    return e != NULL && e->a >= OMIT_AFTER;
}

/* Records that a dead letter was too large, or may have been if `certainly` is false. If even the dead letter
 * without a body has failed, the size was not the cause, and the next attempt has the body again. */
static void note_too_large(struct dead_letters *d, uint64_t seq, bool certainly)
{
    struct seqmap_entry *e = seqmap_get(&d->large, seq);
    if (e != NULL)
        e->a = e->a >= OMIT_AFTER ? 0 : certainly ? OMIT_AFTER : e->a + 1;
}

/* Counts a dead letter that was not sent despite a subscriber as possibly too large, because a leaf
 * connection drops messages that exceed its peer's max_payload. */
static void note_not_sent(struct consumer *c, uint64_t seq)
{
    struct seqmap_entry *e = seqmap_get(&c->dead->large, seq);
    if (e != NULL && dead_letters_have_listener(c))
        note_too_large(c->dead, seq, false);
    else if (e != NULL)
        e->a = 0;
}

/* ---- outcomes ---- */

/* Records that a dead letter has failed, and schedules a retry with backoff. The message stays pending.
 * Failures are reported at most once per REPORT_APART. */
static void fail(struct consumer *c, uint64_t seq, const char *error, int64_t now)
{
    struct dead_letters *d = c->dead;
    (void)end_flight(d, seq);
    seq_queue_remove(&d->fresh, seq);
    seq_queue_remove(&d->failed, seq);
    seq_queue_push(&d->failed, seq);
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
    advise_dead_letter_failed(c, seq, slice_str(error), count_marked(d), now);
}

static void keep_pending_after_dead_letter(struct consumer *c, uint64_t seq, int64_t now)
{
    uint64_t dseq = seqmap_get(&state_of(c)->pending, seq)->a;
    (void)decide(c, &(struct consumer_entry){CONSUMER_ENTRY_DELIVERED, dseq, seq, 1, CONSUMER_HELD}, now);
    /* A REMARK_REASON protects a held message from max_age (stream/jobs.c). Keep one only if the dead letter
     * lacks the body, because the stream then has the only copy of it. */
    slice reason = is_omitted(c->dead, seq) ? SLICE_LIT("omitted") : SLICE_EMPTY;
    (void)remark(c, (struct remark){.kind = REMARK_REASON, .key = seq, .text = reason}, now);
    redriven_finished(c, seq, now);
    dead_letters_forget(c, seq);
    if (c->order != NULL && !c->settings.stop_key)
        order_forget(c, seq);
    make_ready(c);
}

static void on_dead_letter_stored(struct consumer *c, uint64_t seq, int64_t now)
{
    struct dead_letters *d = c->dead;
    d->stored++;
    d->backoff = 0;
    if (d->retry_at > now + BACKOFF_MIN)
        d->retry_at = now + BACKOFF_MIN;
    if (c->settings.stop_key || (is_omitted(d, seq) && keeps_interest(c)))
        keep_pending_after_dead_letter(c, seq, now);
    else
        acknowledge(c, 0, seq, now);
    run_at(c, CONSUMER_NOW);
}

void consumer_dead_letter_reply(struct consumer *c, uint64_t seq, const struct consumer_request *r,
                                int64_t now)
{
    char error[DEAD_ERROR_MAX] = "";
    if (redrive_reply(c, seq, r, now) || c->dead == NULL ||
        !awaits_dead_letter(seqmap_get(&state_of(c)->pending, seq)))
        return;
    enum dead_reply reply = dead_copy_read_reply(r->hdr, r->data, error);
    if (reply == DEAD_STORED) {
        on_dead_letter_stored(c, seq, now);
    } else if (reply != DEAD_NOT_A_PUBACK && seq_queue_has(&c->dead->flights, seq)) {
        if (reply == DEAD_TOO_LARGE)
            note_too_large(c->dead, seq, true);
        c->dead->overdraw |= reply == DEAD_OVER_QUOTA && keeps_interest(c);
        fail(c, seq, error, now);
        run_at(c, CONSUMER_NOW);
    }
}

static const char *why_not_sent(struct consumer *c, uint64_t seq, enum consumer_verdict v)
{
    if (v == CONSUMER_FORBIDDEN)
        return "the server's dead_letter_subjects does not allow the subject";
    if (v != CONSUMER_NO_INTEREST)
        return "out of memory";
    note_not_sent(c, seq);
    return "no stream listens on the subject";
}

void consumer_dead_letter_not_sent(struct consumer *c, uint64_t seq, enum consumer_verdict v, int64_t now)
{
    if (redrive_reply(c, seq, NULL, now) || c->dead == NULL ||
        !awaits_dead_letter(seqmap_get(&state_of(c)->pending, seq)) || !seq_queue_has(&c->dead->flights, seq))
        return;
    fail(c, seq, why_not_sent(c, seq, v), now);
    run_at(c, CONSUMER_NOW);
}

/* ---- sending ---- */

/* Appends the dead-letter subject. A key keeps its dots; what no subject may contain becomes "_". */
static void put_subject(struct codec_out *out, const struct consumer *c, slice key)
{
    codec_out_put(out, consumer_settings_prefix(&c->settings));
    if (!c->settings.keyed)
        return;
    codec_out_byte(out, '.');
    for (size_t i = 0; i < key.len; i++) {
        uint8_t byte = key.ptr[i];
        bool stray_dot = byte == '.' && (i == 0 || i + 1 == key.len || key.ptr[i - 1] == '.');
        codec_out_byte(
            out, (char)(stray_dot || byte <= ' ' || byte == 0x7f || byte == '*' || byte == '>' ? '_' : byte));
    }
    if (key.len == 0)
        codec_out_byte(out, '_');
}

/* Writes the headers of the dead letter, and returns its body. */
static slice build_dead_letter(struct consumer *c, const struct store_msg *m, int64_t mark, slice key,
                               struct codec_out *hdr)
{
    struct dead_letters *d = c->dead;
    struct dead_origin origin = dead_origin_of(c);
    origin.reason = consumer_mark(mark) == CONSUMER_TERMINATED ? DEAD_TERMINATED
                    : consumer_mark(mark) == CONSUMER_EXPIRED  ? DEAD_EXPIRED
                                                               : DEAD_MAX_DELIVER;
    origin.nonce = (uint64_t)((consumer_mark(mark) - mark) / CONSUMER_NONCE_UNIT);
    origin.deliveries = origin.reason == DEAD_EXPIRED ? 0 : redeliveries_of(c, m->seq) + 1;
    if (origin.reason == DEAD_MAX_DELIVER && expire_after(c) > 0 && may_deliver_again(c, origin.deliveries))
        origin.reason = DEAD_EXPIRED; /* The message expired while it waited for a redelivery. */
    origin.detail = remark_on(c, REMARK_REASON, m->seq).text;
    origin.key = key;
    dead_copy_headers(hdr, &origin, m);
    struct seqmap_entry *large = m->hdr.len + m->data.len >= OMIT_FROM ? seqmap_put(&d->large, m->seq) : NULL;
    if (large != NULL && c->stream->max_payload > 0 &&
        hdr->len + m->data.len > (uint64_t)c->stream->max_payload)
        large->a = OMIT_AFTER;
    origin.omitted = is_omitted(d, m->seq);
    if (!origin.omitted)
        return m->data;
    hdr->len = 0;
    dead_copy_headers(hdr, &origin, m);
    return SLICE_EMPTY;
}

/* Publishes the dead letter of a message. Returns NULL if it is in flight, and otherwise the reason why it is
 * not. */
static const char *publish(struct consumer *c, struct store_msg *m, int64_t mark, int64_t now)
{
    struct dead_letters *d = c->dead;
    uint8_t text[KEY_TEXT_MAX], subject[CONSUMER_SETTING_TEXT_MAX + KEY_TEXT_MAX];
    if (!restore_headers(c, m) || !ensure_signing_key(c, now))
        return "out of memory";
    if (dead_copy_hops(m->hdr) >= DEAD_HOPS_MAX)
        return "the message has been a dead letter 16 times, which looks like a loop";
    struct codec_out hdr = js_out(), to = codec_out_on(subject, sizeof subject);
    slice key = key_text(c, m->subject, m->hdr, text, sizeof text),
          data = build_dead_letter(c, m, mark, key, &hdr);
    put_subject(&to, c, key);
    const struct consumer_message copy = {.how = (c->settings.keyed ? CONSUMER_SEND_UNMAPPED : 0u) |
                                                 (d->overdraw ? CONSUMER_SEND_OVERDRAW : 0u),
                                          .to = codec_out_slice(&to),
                                          .hdr = codec_out_slice(&hdr),
                                          .data = data,
                                          .seq = m->seq};
    if (codec_out_ok(&hdr))
        record_dead_letter_in_flight(d, copy.seq);
    enum consumer_verdict v =
        codec_out_ok(&hdr) ? c->sink->dead_letter(c->ctx, &copy) : CONSUMER_BACKPRESSURE;
    free(hdr.ptr);
    if (v != CONSUMER_TAKEN)
        return why_not_sent(c, copy.seq, v);
    seq_queue_remove(&d->fresh, copy.seq);
    seq_queue_remove(&d->failed, copy.seq);
    struct seqmap_entry *flight = seqmap_get(&d->sent, copy.seq);
    flight->a = copy.hdr.len + copy.data.len;
    flight->b = now + REPLY_TIMEOUT;
    d->flight_bytes += flight->a;
    return NULL;
}

/* Handles a marked message after an update has removed midge.dead_letter: the message is treated as it would
 * have been without that setting. */
static void cancel_dead_letter(struct consumer *c, const struct seqmap_entry *e, int64_t now)
{
    const struct consumer_entry exhausted = {CONSUMER_ENTRY_DELIVERED, e->a, e->key,
                                             redeliveries_of(c, e->key) + 2, stamp_of(c, now)};
    uint64_t seq = e->key;
    if (consumer_mark(e->b) == CONSUMER_TERMINATED) {
        acknowledge(c, 0, seq, now);
    } else if (consumer_mark(e->b) == CONSUMER_EXPIRED) {
        (void)decide(c, &(struct consumer_entry){CONSUMER_ENTRY_DELIVERED, e->a, seq, 1, CONSUMER_WAITING},
                     now);
        order_free(c);
    } else if (c->config.max_deliver > 0 && exhausted.count > (uint64_t)c->config.max_deliver) {
        (void)decide(c, &exhausted, now);
    } else { /* max_deliver was raised meanwhile */
        (void)decide(c, &(struct consumer_entry){CONSUMER_ENTRY_DELIVERED, e->a, seq, 1, stamp_of(c, now)},
                     now);
        retry_early(c, seq, now);
    }
    dead_letters_forget(c, seq);
    make_ready(c);
}

/* Loads a marked message and publishes its dead letter. Returns false if the store is still reading the
 * message, or this replica does not have it yet. */
static bool send_dead_letter(struct consumer *c, uint64_t seq, int64_t now)
{
    const struct seqmap_entry *e = seqmap_get(&state_of(c)->pending, seq);
    struct store_msg m;
    if (!awaits_dead_letter(
            e)) { /* The message is no longer marked, because the stream has lost its last messages. */
        dead_letters_forget(c, seq);
        return true;
    }
    if (c->settings.dead_letter.len == 0) {
        cancel_dead_letter(c, e, now);
        return true;
    }
    int64_t mark = e->b;
    enum store_rc rc = load_pending(c, seq, &m, now);
    if (rc == STORE_AGAIN || rc == STORE_EOF) {
        c->fetching = true;
        return false;
    }
    const char *error = rc == STORE_OK          ? publish(c, &m, mark, now)
                        : rc == STORE_NOT_FOUND ? NULL
                                                : store_rc_text(rc);
    if (error != NULL)
        fail(c, seq, error, now);
    return true;
}

static bool has_room(const struct dead_letters *d)
{
    return d->sent.count < FLIGHTS && d->flight_bytes < FLIGHT_BYTES;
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
    open_queues(c);
    struct dead_letters *d = c->dead;
    if (d->incomplete)
        queue_marked(c);
    while (earliest_pub_ack_deadline(d) <= now)
        fail(c, seq_queue_peek(&d->flights), "no stream acknowledged the copy within 5s", now);
    /* A consumer whose creation fails on the disk must leave no dead letter. */
    bool can_send = consumer_store_is_created(c->store);
    for (uint64_t seq; can_send && budget > 0 && (seq = next_to_send(d, now)) > 0; budget--)
        can_send = send_dead_letter(c, seq, now);
    run_at(c, earliest_pub_ack_deadline(d));
    /* This timer is a fallback. consumer_fetched resumes the work earlier, unless the stream's replica
     * lags. */
    if (!can_send || d->incomplete)
        run_at(c, now + BACKOFF_MIN);
    else if (budget == 0)
        run_at(c, CONSUMER_NOW);
    else if (has_room(d) && seq_queue_count(&d->failed) > 0)
        run_at(c, d->retry_at);
}

const char *dead_letters_error(const struct consumer *c)
{
    return c->dead != NULL && c->dead->error[0] != '\0' ? c->dead->error : NULL;
}

/* Writes the sequence of the oldest message that a client has yet to acknowledge, if there is one. The ack
 * floor does not show it while a held message keeps the floor down. */
static void put_oldest_delivered(struct codec_json_writer *w, const struct consumer *c)
{
    const struct consumer_state *s = state_of(c);
    const struct seqmap_entry *e =
        consumer_state_unacked(s) > dead_letters_count(c) ? seqmap_after(&s->pending, 0) : NULL;
    while (e != NULL && consumer_is_mark(e->b))
        e = seqmap_after(&s->pending, e->key);
    if (e != NULL)
        codec_json_put_uint(w, "oldest_delivered_seq", e->key);
}

void dead_letters_write(struct codec_json_writer *w, struct consumer *c)
{
    static const struct dead_letters none;
    open_queues(c);
    if (c->dead->incomplete)
        queue_marked(c);
    const struct dead_letters *d = c->dead != NULL ? c->dead : &none;
    codec_json_key(w, SLICE_LIT("midge_dead_letter"));
    codec_json_object(w);
    codec_json_put_uint(w, "pending", count_marked(d));
    codec_json_put_uint(w, "stored", d->stored);
    codec_json_put_uint(w, "failures", d->failures);
    if (c->missed.without_letter > 0)
        codec_json_put_uint(w, "evicted", c->missed.without_letter);
    codec_json_key(w, SLICE_LIT("no_redrive_since"));
    js_time_write(w, js_time_at(c->no_redrive_since));
    if (state_of(c)->held > 0) {
        codec_json_put_uint(w, "held", state_of(c)->held);
        put_oldest_delivered(w, c);
    }
    if (d->error[0] != '\0')
        codec_json_put_string(w, "error", slice_str(d->error));
    codec_json_object_end(w);
}
