/* Ordering by key (docs/workers.md).
 *
 * The consumer reads its stream in order. A message whose key is busy is *parked*: it becomes pending with
 * CONSUMER_WAITING in place of a delivery time, and the consumer reads on. Nothing else is stored for it, so
 * the ack floor, retention, backups and replicas treat it like any pending message.
 *
 * Keys are stored only for delivered messages (REMARK_KEY), which may leave the stream while a client has
 * them. Whenever c->order is NULL, the leader builds a key_index by reading every pending message, in steps.
 * It delivers nothing new until that is done. An allocation failure only drops the index. */
#include "jetstream/consumer/consumer_private.h"

#include "base/hash.h"
#include "base/must.h"
#include "jetstream/consumer/key_index.h"

#include <midge/headers.h>

#define FREED_SLOTS 256
#define SAVE_POLL   (MS / 2)
/* The masks for an ordering key's hash and for its seed. The seed is short, as each delivery stores it. */
#define KEY_MASK  STORE_SEQUENCE_MAX
#define SEED_MASK INT32_MAX

struct order {
    struct key_index index;
    uint64_t seed;
    uint64_t read_through; /* the index has the pending messages up to this sequence */
    bool complete;
    bool stalled; /* the store cannot give the next pending message for now */
    /* The next message would have to be parked, but midge.look_ahead messages are parked already. */
    bool full;
    /* Indexed by key % FREED_SLOTS: the consumer store's write position when the key last became free. */
    uint64_t freed_at[FREED_SLOTS];
};

/* ---- keys ---- */

static uint64_t hash_tokens(slice subject, uint64_t tokens, uint64_t seed)
{
    uint64_t hash = seed;
    for (; tokens != 0; tokens >>= 1) {
        const uint8_t *dot = subject.len == 0 ? NULL : memchr(subject.ptr, '.', subject.len);
        slice token = dot == NULL ? subject : slice_first(subject, (size_t)(dot - subject.ptr));
        if ((tokens & 1) != 0)
            hash = hash_bytes(token, hash);
        subject = slice_from(subject, token.len + 1);
    }
    return hash;
}

/* A missing token or header counts as an empty one. Two keys with the same hash would wait for each other,
 * and each would still be in order. */
static uint64_t key_of(struct consumer *c, const struct store_msg *stored)
{
    struct store_msg m = *stored;
    slice value = SLICE_EMPTY;
    switch (c->settings.order_by) {
    case ORDER_BY_TOKENS:
        return hash_tokens(m.subject, c->settings.tokens, c->order->seed) & KEY_MASK;
    case ORDER_BY_SUBJECT:
        value = m.subject;
        break;
    case ORDER_BY_HEADER:
        (void)restore_headers(c, &m); /* An allocation failure affects only the server's own headers. */
        if (!codec_headers_get_unchecked(m.hdr, c->settings.header, &value))
            value = SLICE_EMPTY;
        break;
    case ORDER_BY_NOTHING:
        break;
    }
    return hash_bytes(value, c->order->seed) & KEY_MASK;
}

static size_t put_tokens(slice subject, uint64_t tokens, uint8_t *text, size_t cap)
{
    size_t len = 0;
    for (size_t i = 0; i < subject.len && tokens != 0 && len < cap; i++) {
        bool dot = subject.ptr[i] == '.';
        tokens >>= dot;
        if ((tokens & 1) != 0 && (!dot || len > 0))
            text[len++] = subject.ptr[i];
    }
    return len;
}

slice key_text(const struct consumer *c, slice subject, slice hdr, uint8_t *text, size_t cap)
{
    slice value = subject;
    if (c->settings.order_by == ORDER_BY_TOKENS)
        return slice_make(text, put_tokens(subject, c->settings.tokens, text, cap));
    if (c->settings.order_by == ORDER_BY_HEADER &&
        !codec_headers_get_unchecked(hdr, c->settings.header, &value))
        value = SLICE_EMPTY;
    value = slice_first(value, cap);
    return slice_make(memcpy(text, slice_ptr(value), value.len), value.len);
}

/* ---- the index ---- */

void order_free(struct consumer *c)
{
    if (c->order != NULL)
        key_index_free(&c->order->index);
    free(c->order);
    c->order = NULL;
}

static enum found out_of_memory(struct consumer *c, int64_t now)
{
    order_free(c);
    wait_for_store(c, STORE_NO_MEMORY, now);
    return FOUND_WAIT;
}

/* Creates an empty key index. After an update has removed midge.order_by, the index only drains the waiting
 * messages: they all get the same key, which has no limit on messages in flight. */
static void create_key_index(struct consumer *c)
{
    c->order = must_calloc(1, sizeof *c->order);
    c->sink->random(c->ctx, &c->order->seed, sizeof c->order->seed);
    /* Reuse the stored seed, because the key of a removed message cannot be hashed again. */
    const struct seqmap_entry *known = seqmap_after(remarked(c, REMARK_KEY), 0);
    c->order->seed = known != NULL ? (uint64_t)known->b : c->order->seed & SEED_MASK;
    for (size_t i = 0; i < FREED_SLOTS && state_of(c)->delivered.consumer > 0; i++)
        c->order->freed_at[i] = consumer_store_progress(c->store).written;
    c->order->index.limit = c->settings.order_by == ORDER_BY_NOTHING ? UINT32_MAX : c->settings.per_key;
}

/* Drops a parked message that no longer matches the filters after an update. It is not acknowledged, because
 * an ack would remove it from a work queue. */
static void drop(struct consumer *c, uint64_t seq, int64_t now)
{
    (void)decide(c, &(struct consumer_entry){CONSUMER_ENTRY_DELIVERED, 0, seq, 1, CONSUMER_DROPPED}, now);
    if (keeps_interest(c))
        c->sink->settled(c->ctx, 0);
}

static void persist_ordering_key(struct consumer *c, uint64_t seq, uint64_t key, int64_t now)
{
    if (c->settings.order_by != ORDER_BY_NOTHING) /* remark() logs a failure. */
        (void)remark(c, (struct remark){REMARK_KEY, seq, .a = key + 1, .b = (int64_t)c->order->seed}, now);
}

/* Adds one pending message to the index. Returns FOUND when the index is complete. */
static enum found build(struct consumer *c, int64_t now)
{
    struct store_msg m;
    if (c->order == NULL)
        create_key_index(c);
    struct order *o = c->order;
    const struct seqmap_entry *e = o->complete ? NULL : seqmap_after(&state_of(c)->pending, o->read_through);
    o->complete = e == NULL;
    if (o->complete)
        return FOUND;
    uint64_t seq = e->key;
    bool waits = e->b == CONSUMER_WAITING, given_up = consumer_is_held(e->b) || consumer_is_dying(e->b);
    /* Without midge.stop_key, a held message does not block its key. */
    if (consumer_is_held(e->b) && !c->settings.stop_key) {
        o->read_through = seq;
        return FOUND_GONE;
    }
    const bool is_delivered = !consumer_is_mark(e->b);
    if (is_delivered && remark_on(c, REMARK_GONE, seq).a != 0) {
        o->read_through = seq;
        uint64_t key = (remark_on(c, REMARK_KEY, seq).a - 1) & KEY_MASK;
        key_index_add(&o->index, key, seq, false);
        return FOUND_GONE;
    }
    enum store_rc rc = load_pending(c, seq, &m, now);
    if (c->order == NULL) /* load_pending has forgotten a removed message, and that has freed the index. */
        return FOUND_GONE;
    o->stalled = rc != STORE_OK && rc != STORE_NOT_FOUND && rc != STORE_AGAIN;
    if (rc != STORE_OK && rc != STORE_NOT_FOUND) {
        wait_for_pending(c, rc, now);
        return FOUND_WAIT;
    }
    if (rc == STORE_NOT_FOUND && is_delivered && remark_on(c, REMARK_GONE, seq).a != 0)
        return FOUND_GONE; /* The next call indexes this message by the key hash in its REMARK_KEY. */
    o->read_through = seq;
    if (rc == STORE_NOT_FOUND)
        return FOUND_GONE;
    const uint64_t key = key_of(c, &m);
    if (is_delivered)
        persist_ordering_key(c, seq, key, now);
    if (waits && !consumer_matches(c, m.subject))
        drop(c, seq, now);
    else
        key_index_add(&o->index, key, seq, waits);
    if (given_up)
        order_given_up(c, seq);
    return FOUND_GONE;
}

bool order_building(const struct consumer *c)
{
    if (c->order == NULL)
        return is_ordered(c) && state_of(c)->pending.count > 0;
    return !c->order->complete && !c->order->stalled;
}

void order_forget(struct consumer *c, uint64_t seq)
{
    const struct seqmap_entry *e = seqmap_get(&c->order->index.messages, seq);
    if (e != NULL)
        c->order->freed_at[e->a % FREED_SLOTS] = consumer_store_progress(c->store).written;
    key_index_remove(&c->order->index, seq);
    if (!is_ordered(c))
        order_free(c);
    else
        c->order->full = false;
    make_ready(c);
}

bool order_keep_removed_message_pending(struct consumer *c, uint64_t seq, int64_t now)
{
    if (awaits_ack(c, seq) == NULL || seq_queue_has(&c->again, seq) ||
        remark_on(c, REMARK_DELAYED, seq).a != 0)
        return false;
    if (remark_on(c, REMARK_GONE, seq).a != 0)
        return true;
    return c->settings.order_by != ORDER_BY_NOTHING && remark_on(c, REMARK_KEY, seq).a != 0 &&
           remark(c, (struct remark){REMARK_GONE, seq, .a = 1}, now);
}

void order_delivered(struct consumer *c, const struct candidate *m, int64_t now)
{
    persist_ordering_key(c, m->msg.seq, m->key, now);
    struct key_index *index = &c->order->index;
    if (m->waited)
        key_index_deliver(index, m->msg.seq);
    else
        key_index_add(index, m->key, m->msg.seq, false);
    c->order->full = false;
    if (!is_ordered(c))
        order_free(c);
}

void order_given_up(struct consumer *c, uint64_t seq)
{
    if (c->order != NULL && c->settings.stop_key)
        key_index_stop(&c->order->index, seq);
}

void order_expired(struct consumer *c, const struct candidate *m)
{
    struct order *o = c->order;
    if (o == NULL)
        return;
    if (o->complete) {
        key_index_remove(&o->index, m->msg.seq);
        key_index_add(&o->index, key_of(c, &m->msg), m->msg.seq, false);
    } else {
        order_free(c);
    }
}

/* ---- finding the next message ---- */

static enum found park(struct consumer *c, const struct candidate *m, int64_t now)
{
    const struct consumer_entry e = {CONSUMER_ENTRY_DELIVERED, next_delivery(c), m->msg.seq, 1,
                                     CONSUMER_WAITING};
    if (!decide(c, &e, now)) {
        if (seqmap_get(&state_of(c)->pending, m->msg.seq) != NULL)
            pass(c, m->msg.seq, now);
        return out_of_memory(c, now);
    }
    key_index_add(&c->order->index, m->key, m->msg.seq, true);
    pass(c, m->msg.seq, now);
    return FOUND_GONE;
}

/* Looks at the first message that is not yet pending, and parks it if its key is not free. */
static enum found read_next_or_park(struct consumer *c, struct candidate *m, int64_t now)
{
    enum found found = find_unseen(c, m, now);
    if (c->order == NULL) /* The index was freed after an allocation failure during the search. */
        return FOUND_GONE;
    c->order->full = false;
    if (found != FOUND)
        return found;
    m->key = key_of(c, &m->msg);
    if (key_index_is_free(&c->order->index, m->key))
        return FOUND;
    c->order->full = state_of(c)->waiting >= c->settings.look_ahead;
    return c->order->full ? FOUND_FULL : park(c, m, now);
}

static enum found find_message_with_unblocked_key(struct consumer *c, struct candidate *m, int64_t now)
{
    enum found found = build(c, now);
    if (found != FOUND)
        return found;
    uint64_t seq = key_index_first_ready(&c->order->index);
    if (seq == 0)
        return read_next_or_park(c, m, now);
    enum store_rc rc = load_pending(c, seq, &m->msg, now);
    m->waited = true;
    if (rc == STORE_OK)
        m->key = key_of(c, &m->msg);
    if (rc == STORE_OK || rc == STORE_NOT_FOUND)
        return rc == STORE_OK ? FOUND : FOUND_GONE;
    wait_for_pending(c, rc, now);
    return FOUND_WAIT;
}

/* Finds the next message whose ordering key is free, and delays it until the ack that has freed the key is
 * durable. Otherwise a crash would redeliver the previous message of that key while a client has this one. A
 * replicated consumer waits for its Raft commit instead. */
enum found order_find(struct consumer *c, struct candidate *m, int64_t now)
{
    enum found found = find_message_with_unblocked_key(c, m, now);
    if (found != FOUND ||
        c->order->freed_at[m->key % FREED_SLOTS] <= consumer_store_progress(c->store).durable)
        return found;
    bool has_failed = consumer_store_flush(c->store, wall_of(c, now), NULL) != STORE_OK;
    if (c->order->freed_at[m->key % FREED_SLOTS] <= consumer_store_progress(c->store).durable)
        return FOUND;
    set_timer(c, TIMER_READY, now + (has_failed ? CONSUMER_FLUSH_NS : SAVE_POLL));
    return FOUND_WAIT;
}

void order_look_ahead(struct consumer *c, int64_t now, unsigned budget)
{
    enum found found = FOUND_GONE;
    if (!count_step(c) || !count_new(c))
        return;
    for (; budget > 0 && found == FOUND_GONE && is_ordered(c); budget--) {
        struct candidate m = {.count = 1};
        found = build(c, now);
        if (found == FOUND)
            found = c->settings.order_by == ORDER_BY_NOTHING ? FOUND_NONE : read_next_or_park(c, &m, now);
    }
    if (found == FOUND_GONE)
        make_ready(c);
}

/* ---- info ---- */

#define NAMED_KEYS 10 /* The most blocked keys that the info lists. */
/* The most bytes of a listed key. The body of a redrive or release request cannot be longer either. */
#define NAMED_KEY_MAX 4096
/* The number of oldest pending messages that are searched for messages which block a key. */
#define NAMED_FROM 4096

static void put_blocking_message(struct codec_json_writer *w, struct consumer *c,
                                 const struct seqmap_entry *e, uint64_t first_waiting)
{
    struct store_msg m;
    uint8_t text[NAMED_KEY_MAX];
    codec_json_object(w);
    if (store_load(c->stream->store, e->key, &m) == STORE_OK && restore_headers(c, &m))
        codec_json_put_string(w, "key", key_text(c, m.subject, m.hdr, text, sizeof text));
    codec_json_put_uint(w, "stream_seq", e->key);
    codec_json_put_string(w, "state",
                          slice_str(consumer_is_held(e->b)    ? "stopped"
                                    : consumer_is_dying(e->b) ? "dead_letter"
                                                              : "delivered"));
    if (first_waiting > 0)
        codec_json_put_uint(w, "waiting_seq", first_waiting);
    codec_json_object_end(w);
}

static void put_blocked(struct codec_json_writer *w, struct consumer *c)
{
    const struct seqmap *pending = &state_of(c)->pending;
    const struct seqmap_entry *e = seqmap_after(pending, 0);
    unsigned named = 0;
    for (unsigned n = 0; e != NULL && n < NAMED_FROM && named < NAMED_KEYS;
         n++, e = seqmap_after(pending, e->key)) {
        uint64_t first_waiting = key_index_blocked_by(&c->order->index, e->key);
        if (first_waiting == 0 && !(consumer_is_held(e->b) && c->settings.stop_key))
            continue;
        if (named++ == 0) {
            codec_json_key(w, SLICE_LIT("midge_blocked_keys"));
            codec_json_array(w);
        }
        put_blocking_message(w, c, e, first_waiting);
    }
    if (named > 0)
        codec_json_array_end(w);
}

bool order_is_full(const struct consumer *c)
{
    return c->order != NULL && c->order->full;
}

void order_write(struct codec_json_writer *w, struct consumer *c, bool keys)
{
    const struct order *o = c->order;
    codec_json_key(w, SLICE_LIT("midge_ordering"));
    codec_json_object(w);
    codec_json_put_uint(w, "active_keys", o == NULL ? 0 : key_index_count(&o->index));
    codec_json_put_uint(w, "blocked_keys", o == NULL ? 0 : o->index.blocked);
    codec_json_put_uint(w, "waiting_messages", state_of(c)->waiting);
    codec_json_put_uint(w, "look_ahead", c->settings.look_ahead);
    codec_json_put_bool(w, "look_ahead_full", order_is_full(c));
    codec_json_object_end(w);
    if (keys && o != NULL && o->index.blocked + state_of(c)->held > 0)
        put_blocked(w, c);
}
