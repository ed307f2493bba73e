/* Keeps a stream's history in the notes of its file store (store/notes.h).
 *
 * The notes of a message are added before the message, and retracted if the store refuses it. A message
 * that changes no history has none. Recovery drops the notes after the store's last sequence.
 *
 * The note of a stored message's ID is deferrable, because the message has that ID too. Recovery reads the
 * messages whose notes can be missing before anything removes one.
 * docs/internals/file-formats.md has the bytes. */
#include "jetstream/stream/stream_private.h"

#include "base/turn_work.h"
#include "store/msg_ttl.h"
#include "store/notes.h"
#include "store/room.h"
#include "store/tail.h"

#include <assert.h>

/* A note begins with one of these bytes, or else is a fact. */
enum note_type {
    NOTE_CHECKPOINT = 1, /* replaces the facts by those that follow, and the IDs if it has a table */
    NOTE_MESSAGE,        /* the sequence and timestamp of the message whose notes follow */
    NOTE_ID,             /* that message's ID */
    NOTE_CLOSED,         /* the stream was closed at this sequence */
    NOTE_FOUND,   /* Recovery has derived the next note from a message, whose other history may be missing. */
    NOTE_NEXT_ID, /* stands for a NOTE_MESSAGE of the next sequence, and its NOTE_ID */
};

/* The most bytes of messages that may follow a note that was not deferrable. This bounds what recovery reads
 * at once. */
#define DEFERRED_MAX   (UINT64_C(16) << 20)
#define MESSAGE_WEIGHT 128 /* bytes that each message counts besides its own */

/* A checkpoint is due when the log exceeds the sum of these allowances. The allowance per ID is large,
 * because copying many IDs would block the thread. A large duplicate window instead stays in the previous
 * file until it has expired. */
#define LOG_BYTES_MIN     (UINT64_C(1) << 20)
#define LOG_BYTES_BY_FACT 512
#define LOG_BYTES_BY_ID   2048

static struct notes_status status_of(const struct stream *s)
{
    return store_notes_status(s->history.store);
}

/* Returns true if the stream writes notes. A replica normally does not, because Raft keeps its history. The
 * exceptions are a Raft log that may end, and more IDs than a snapshot can hold. */
bool history_log_is_used(const struct stream *s)
{
    if (s->history.store == NULL)
        return false;
    return !is_replicated(s) || s->log_may_end || s->ids.count > STREAM_HISTORY_IDS_MAX ||
           (s->ids.count > STREAM_HISTORY_IDS_MAX / 2 && status_of(s).state == NOTES_OPEN);
}

void history_log_invalidate(struct stream *s)
{
    if (s->history.store != NULL)
        store_notes_invalidate(s->history.store);
}

void history_log_retire(struct stream *s)
{
    if (s->history.store != NULL && !history_log_is_used(s) && s->ids.count <= STREAM_HISTORY_IDS_MAX / 2)
        store_notes_remove(s->history.store);
}

/* ---- writing ---- */

static bool write_checkpoint(struct stream *s, bool with_ids)
{
    SCOPED_BUF bytes = {0}, ids = {0};
    if (with_ids)
        msg_ids_write(&s->ids, UINT64_MAX, &ids);
    s->history.file_after = stream_last(s);
    s->history.noted_seq = s->history.deferrable = 0;
    buf_u8(&bytes, NOTE_CHECKPOINT);
    buf_uv(&bytes, s->history.file_after);
    buf_uv(&bytes, ids.len);
    buf_slice(&bytes, buf_view(&ids));
    facts_write_versions(&s->facts, &bytes);
    s->history.has_noted_text |=
        s->facts.index.count > (facts_get(&s->facts, FACT_RUNS, SLICE_EMPTY) != NULL);
    return !ids.failed && !bytes.failed && store_notes_start(s->history.store, buf_view(&bytes), !with_ids);
}

static struct byte_buf *begin_note(struct stream *s)
{
    s->history.note.len = 0;
    s->history.note.failed = false;
    return &s->history.note;
}

/* Adds the finished note to the store, and returns false on failure. `shown_by` is the sequence of a message
 * from which recovery can derive the note, which makes it deferrable, or 0. */
static bool end_note(struct stream *s, uint64_t shown_by)
{
    const slice note = buf_view(&s->history.note);
    return !s->history.note.failed && (shown_by != 0 ? store_note_deferrable(s->history.store, note, shown_by)
                                                     : store_note(s->history.store, note));
}

/* Returns true if ID notes may be deferred. A tier, and max_age without a duplicate window, forbid that: they
 * remove messages before recovery can read their IDs. */
static bool may_defer(const struct stream *s)
{
    return !is_replicated(s) && s->tier == NULL && s->config.duplicate_window > 0;
}

static uint64_t weight_of(slice subject, slice hdr, slice data)
{
    return MESSAGE_WEIGHT + subject.len + hdr.len + data.len;
}

void history_log_count(const struct incoming *d)
{
    uint64_t weight = weight_of(d->subject, d->hdr, d->data), *left = &d->s->history.deferrable;
    *left -= weight < *left ? weight : *left;
}

static void put_message(struct stream *s, uint64_t seq, int64_t ts)
{
    buf_u8(&s->history.note, NOTE_MESSAGE);
    buf_uv(&s->history.note, seq);
    buf_u64(&s->history.note, (uint64_t)ts);
}

static void put_key(struct stream *s, struct msg_id_key key)
{
    buf_u64(&s->history.note, key.hash);
    buf_u32(&s->history.note, key.more);
}

/* Returns true if the log accepts notes. An unused log is marked stale, because it is about to miss a
 * note. */
static bool is_open(struct stream *s)
{
    if (history_log_is_used(s))
        return status_of(s).state == NOTES_OPEN;
    history_log_invalidate(s);
    return false;
}

bool history_log_prepare(struct stream *s)
{
    return !history_log_is_used(s) || status_of(s).state != NOTES_STALE || write_checkpoint(s, true);
}

/* Sets d->notes_from, unless the stream writes no notes. */
static bool begin_message(struct incoming *d)
{
    struct stream *s = d->s;
    if (!history_log_is_used(s)) {
        history_log_invalidate(s);
        return true;
    }
    const struct notes_status st = status_of(s);
    if (st.state != NOTES_OPEN && !write_checkpoint(s, true))
        return false;
    d->notes_from = st.state == NOTES_OPEN ? st.bytes : status_of(s).bytes;
    (void)begin_note(s);
    return true;
}

static bool end_message(const struct incoming *d, bool is_deferrable)
{
    struct history_state *h = &d->s->history;
    h->noted_seq = d->seq;
    h->noted_ts = d->ts;
    h->deferrable = is_deferrable ? h->deferrable : DEFERRED_MAX;
    return end_note(d->s, is_deferrable ? d->seq : 0);
}

bool history_log_message(struct incoming *d)
{
    if (d->notes_from > 0)
        return true;
    bool ok = begin_message(d);
    if (d->notes_from == 0)
        return ok;
    put_message(d->s, d->seq, d->ts);
    return end_message(d, false);
}

bool history_log_id(struct incoming *d, slice id)
{
    struct stream *s = d->s;
    struct history_state *h = &s->history;
    assert(d->notes_from == 0);
    bool ok = begin_message(d);
    if (d->notes_from == 0)
        return ok;
    if (h->noted_seq != 0 && d->seq == h->noted_seq + 1) {
        buf_u8(&h->note, NOTE_NEXT_ID);
        buf_sv(&h->note, wrap_sub(d->ts, h->noted_ts));
    } else {
        put_message(s, d->seq, d->ts);
        buf_u8(&h->note, NOTE_ID);
    }
    put_key(s, msg_ids_key(&s->ids, id));
    return end_message(d, may_defer(s) && !d->no_interest && h->deferrable > 0);
}

/* Recovery trusts the log through its highest sequence, so no note may raise that sequence before recovery
 * has ended. */
bool history_log_fact(struct stream *s, const struct fact *f)
{
    s->history.has_noted_text |= f->kind != FACT_RUNS;
    if (!s->ready && f->as_of > 0)
        history_log_invalidate(s);
    if (!is_open(s))
        return true;
    fact_write(begin_note(s), f);
    if (end_note(s, f->kind == FACT_LAST_ID && may_defer(s) ? f->as_of : 0))
        return true;
    history_log_invalidate(s);
    return false;
}

void history_log_retract(const struct incoming *d)
{
    if (d->notes_from == 0)
        return;
    store_notes_retract(d->s->history.store, d->notes_from);
    d->s->history.noted_seq = d->s->history.deferrable = 0;
}

/* On a full disk the caller's removal goes ahead without a checkpoint, because it may be the only way to free
 * space. */
bool history_log_after_failure(struct stream *s)
{
    struct store_status status;
    if (!history_log_is_used(s) || !s->ready || !status_of(s).lags)
        return true;
    store_status(s->history.store, &status);
    return files_full(status.failure) || history_log_prepare(s);
}

/* Returns true if notes may be written without a message. That is not so after a store failure: notes would
 * make every commit need the journal, even the commits that free a full disk. */
static bool may_write_without_message(struct stream *s)
{
    struct store_status status;
    store_status(s->history.store, &status);
    return s->ready && !s->rewound && status.failure == STORE_OK;
}

void history_log_flush(struct stream *s)
{
    if (history_log_is_used(s) && may_write_without_message(s))
        store_notes_flush(s->history.store);
}

void history_log_turn(struct stream *s)
{
    if (!history_log_is_used(s) || s->policy.suspended) /* A replay has not restored all IDs yet. */
        return;
    const struct notes_status st = status_of(s);
    if (st.state == NOTES_NONE && s->ids.count == 0 && s->facts.index.count == 0)
        return;
    uint64_t limit = LOG_BYTES_MIN + LOG_BYTES_BY_FACT * (uint64_t)s->facts.index.count;
    bool with_ids = st.state != NOTES_OPEN ||
                    st.bytes + st.previous_bytes > limit + LOG_BYTES_BY_ID * (uint64_t)s->ids.count;
    bool due = with_ids || (st.bytes > limit && msg_ids_oldest(&s->ids) > s->history.file_after);
    if (due && may_write_without_message(s) && store_has_room(s->history.store, 1) &&
        write_checkpoint(s, with_ids))
        store_notes_flush(s->history.store);
}

static bool history_has_only_server_runs(const struct stream *s)
{
    return status_of(s).state == NOTES_OPEN && !s->history.has_noted_text && s->ids.count == 0;
}

bool history_log_rewrite(struct stream *s)
{
    if (s->history.store == NULL || status_of(s).state == NOTES_NONE)
        return true;
    if (!history_log_is_used(s)) {
        history_log_invalidate(s);
        history_log_retire(s);
        return true;
    }
    if (history_has_only_server_runs(s))
        return true;
    if (s->policy.suspended || !may_write_without_message(s) || !store_has_room(s->history.store, 1) ||
        !write_checkpoint(s, true))
        return false;
    store_notes_flush(s->history.store);
    return true;
}

void history_log_close(struct stream *s)
{
    if (!is_open(s) || stream_last(s) == s->history.closed_at || !may_write_without_message(s))
        return;
    struct byte_buf *note = begin_note(s);
    buf_u8(note, NOTE_CLOSED);
    buf_uv(note, stream_visible(s));
    if (end_note(s, 0)) /* If this fails, the next recovery only has to read more messages. */
        store_notes_flush(s->history.store);
}

/* ---- reading ---- */

struct loading {
    struct stream *s;
    uint64_t last;   /* The store's last sequence. */
    int64_t expired; /* IDs up to this time have left the window */
    uint64_t seq;    /* The sequence of the last NOTE_MESSAGE. `ts` is its timestamp. */
    int64_t ts;
    uint64_t check_seq; /* The last noted sequence that the store has reached. `check_ts` is its timestamp. */
    int64_t check_ts;
};

static enum store_rc load_checkpoint(struct loading *l, struct byte_reader *r)
{
    struct stream *s = l->s;
    uint64_t through;
    s->history.file_after = take_uv(r);
    slice ids = take_bytes(r, take_uv(r));
    facts_free(&s->facts);
    return ids.len > 0 ? msg_ids_read(&s->ids, ids, &through) : STORE_OK;
}

static uint64_t load_message(struct loading *l, uint64_t seq, int64_t ts)
{
    l->seq = seq;
    l->ts = ts;
    if (seq <= l->last) {
        l->check_seq = seq;
        l->check_ts = ts;
    }
    return seq;
}

static enum store_rc load_id(struct loading *l, struct byte_reader *r)
{
    struct msg_id_key key = {.hash = take_u64(r)};
    key.more = take_u32(r);
    bool counts = l->seq > 0 && l->seq <= l->last && l->ts > l->expired;
    return !counts || msg_ids_add_key(&l->s->ids, key, l->seq, l->ts) ? STORE_OK : STORE_NO_MEMORY;
}

/* Loads one note, and sets `*seq` to the sequence that it refers to. */
static enum store_rc load_note(struct loading *l, struct byte_reader *r, uint64_t *seq)
{
    struct stream *s = l->s;
    if (r->p[0] > NOTE_NEXT_ID) {
        const struct fact f = fact_read(r);
        *seq = f.as_of;
        s->history.has_noted_text |= f.kind != FACT_RUNS;
        return r->bad || f.as_of > l->last || facts_set(&s->facts, &f) ? STORE_OK : STORE_NO_MEMORY;
    }
    switch (take_u8(r)) {
    case NOTE_CHECKPOINT: {
        enum store_rc rc = load_checkpoint(l, r);
        *seq = s->history.file_after;
        return rc;
    }
    case NOTE_MESSAGE:
        *seq = take_uv(r);
        (void)load_message(l, *seq, (int64_t)take_u64(r));
        return STORE_OK;
    case NOTE_NEXT_ID:
        *seq = load_message(l, l->seq + 1, wrap_add(l->ts, take_sv(r)));
        return load_id(l, r);
    case NOTE_ID:
        return load_id(l, r);
    case NOTE_CLOSED:
        *seq = s->history.closed_at = take_uv(r);
        return STORE_OK;
    default:
        return STORE_BAD_STATE;
    }
}

static enum store_rc load_notes(void *ctx, slice notes)
{
    struct loading *l = ctx;
    struct stream *s = l->s;
    struct byte_reader r = byte_reader_of(notes);
    enum store_rc rc = STORE_OK;
    while (rc == STORE_OK && reader_left(&r) > 0) {
        uint64_t seq = 0;
        bool was_found = r.p[0] == NOTE_FOUND && reader_left(&r) > 1;
        (void)take_bytes(&r, was_found);
        rc = load_note(l, &r, &seq);
        if (seq > s->history.through && (!was_found || seq > l->last))
            s->history.through = seq;
    }
    const struct batch_range batch = history_last_batch(s);
    facts_settle(&s->facts, batch.last > l->last ? batch.first - 1 : l->last);
    return r.bad ? STORE_BAD_STATE : rc;
}

/* After a crash, another server may have stored other messages under the sequences of the last notes. */
static enum store_rc check_last_message(const struct loading *l)
{
    struct store_msg m;
    if (l->check_seq <= l->s->history.closed_at)
        return STORE_OK;
    enum store_rc rc = store_load_now(l->s->history.store, l->check_seq, &m);
    if (rc == STORE_OK)
        return m.ts == l->check_ts ? STORE_OK : STORE_BAD_SEQUENCE;
    return store_error_is_transient(rc) ? rc : STORE_OK;
}

enum store_rc history_log_read(struct stream *s, uint64_t last, int64_t now)
{
    struct loading l = {
        .s = s, .last = last, .expired = lasting_ids(s) > 0 ? INT64_MIN : stream_wall(s, now) - id_window(s)};
    enum store_rc rc = store_notes_read(s->history.store, load_notes, &l);
    if (rc == STORE_OK)
        rc = check_last_message(&l);
    if (store_error_is_transient(rc))
        return rc;
    if (rc != STORE_OK) {
        stream_log(s, 2, "Stream '%.*s' cannot use its notes, and reads its messages instead: %s",
                   (int)s->config.name.len, (const char *)s->config.name.ptr, store_rc_text(rc));
        msg_ids_free(&s->ids);
        facts_free(&s->facts);
        s->history.through = l.check_seq = 0;
    }
    if (rc != STORE_OK || s->history.through > last)
        history_log_invalidate(s);
    s->history.through = s->history.through < last ? s->history.through : last;
    s->ids_through = l.check_seq > s->history.through ? l.check_seq : s->history.through;
    return STORE_OK;
}

/* ---- deferred notes that a crash has lost ---- */

static bool end_recovered_note(struct stream *s, uint64_t seq)
{
    return status_of(s).state != NOTES_OPEN || end_note(s, seq);
}

static bool recover_id_note(struct stream *s, const struct store_msg *m)
{
    const slice id = msg_header(m->hdr, header_name(HEADER_MSG_ID));
    if (id.len == 0 || !keeps_id(s, m->hdr))
        return true;
    const struct msg_id_key key = msg_ids_key(&s->ids, id);
    buf_u8(begin_note(s), NOTE_FOUND);
    put_message(s, m->seq, m->ts);
    buf_u8(&s->history.note, NOTE_ID);
    put_key(s, key);
    return msg_ids_add_key(&s->ids, key, m->seq, m->ts) && end_recovered_note(s, m->seq);
}

static bool recover_last_id_note(struct stream *s, const struct store_msg *m)
{
    const struct fact f = {FACT_LAST_ID, SLICE_EMPTY, msg_header(m->hdr, header_name(HEADER_MSG_ID)), m->seq};
    if (f.value.len == 0 || f.value.len > LAST_ID_MAX || s->config.has_mirror)
        return true;
    buf_u8(begin_note(s), NOTE_FOUND);
    fact_write(&s->history.note, &f);
    s->history.has_noted_text = true;
    return facts_set(&s->facts, &f) && end_recovered_note(s, m->seq);
}

enum store_rc history_log_find_deferred(struct stream *s, int64_t now)
{
    TURN_EXEMPT(); /* DEFERRED_MAX bounds the work, which must end before any message is removed. */
    struct store_state st;
    struct store_msg m;
    if (s->history.through == 0 || is_replicated(s))
        return STORE_OK;
    store_state(s->history.store, &st);
    const int64_t expired = ids_expired_at(s, st.last_ts, now);
    uint64_t seq = s->ids_through < st.first ? st.first : s->ids_through + 1;
    for (uint64_t read = 0; st.last_ts > expired && seq <= st.last && read < DEFERRED_MAX; seq++) {
        enum store_rc rc = store_load_now(s->history.store, seq, &m);
        if (rc == STORE_OK && m.ts > expired && !recover_id_note(s, &m))
            rc = STORE_NO_MEMORY;
        if (store_error_is_transient(rc))
            return rc;
        read += rc == STORE_OK ? weight_of(m.subject, m.hdr, m.data) : MESSAGE_WEIGHT;
        s->ids_through = seq;
    }
    const struct fact *known = facts_get(&s->facts, FACT_LAST_ID, SLICE_EMPTY);
    if (st.last == s->history.closed_at || (known != NULL && known->as_of == st.last))
        return STORE_OK;
    enum store_rc rc = store_load_now(s->history.store, st.last, &m);
    if (rc == STORE_OK && !recover_last_id_note(s, &m))
        rc = STORE_NO_MEMORY;
    return store_error_is_transient(rc) ? rc : STORE_OK;
}
