/* Keeps a stream's history in the notes of its file store (store/notes.h).
 *
 * The notes of a message are added before the message, and taken back if the store refuses it. A message
 * that changes no history has none. A start drops the notes after the store's last sequence.
 * docs/internals/file-formats.md has the bytes. */
#include "jetstream/stream/stream_private.h"

#include "store/notes.h"
#include "store/room.h"
#include "store/tail.h"

/* A note begins with one of these bytes, or else is a fact. */
enum note_type {
    NOTE_CHECKPOINT = 1, /* replaces the facts by those that follow, and the IDs if it has a table */
    NOTE_MESSAGE,        /* the sequence and timestamp of the message whose notes follow */
    NOTE_ID,             /* that message's ID */
    NOTE_CLOSED,         /* the stream was closed at this sequence */
};

/* A checkpoint is due when the log exceeds the sum of these. IDs weigh much, because copying many would hold
 * the thread. A large window instead stays in the previous file until it has expired. */
#define LOG_BYTES_MIN     (UINT64_C(1) << 20)
#define LOG_BYTES_BY_FACT 512
#define LOG_BYTES_BY_ID   2048

static struct notes_status status_of(const struct stream *s)
{
    return store_notes_status(s->history.store);
}

/* Raft keeps the history of a replica, unless its log may end or a snapshot cannot hold its IDs. */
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
    struct byte_buf bytes = {0}, ids = {0};
    if (with_ids)
        msg_ids_write(&s->ids, UINT64_MAX, &ids);
    s->history.file_after = stream_last(s);
    buf_u8(&bytes, NOTE_CHECKPOINT);
    buf_uv(&bytes, s->history.file_after);
    buf_uv(&bytes, ids.len);
    buf_slice(&bytes, buf_view(&ids));
    facts_write_versions(&s->facts, &bytes);
    bool ok =
        !ids.failed && !bytes.failed && store_notes_start(s->history.store, buf_view(&bytes), !with_ids);
    buf_free(&ids);
    buf_free(&bytes);
    return ok;
}

static struct byte_buf *begin_note(struct stream *s)
{
    s->history.note.len = 0;
    s->history.note.failed = false;
    return &s->history.note;
}

static bool end_note(struct stream *s)
{
    return !s->history.note.failed && store_note(s->history.store, buf_view(&s->history.note));
}

/* Returns true if the log takes notes. One that misses a note becomes stale. */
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

bool history_log_message(struct incoming *d)
{
    struct stream *s = d->s;
    if (d->notes_from > 0)
        return true;
    if (!is_open(s) && history_log_is_used(s) && !write_checkpoint(s, true))
        return false;
    if (!is_open(s))
        return true;
    d->notes_from = status_of(s).bytes;
    struct byte_buf *note = begin_note(s);
    buf_u8(note, NOTE_MESSAGE);
    buf_uv(note, d->seq);
    buf_u64(note, (uint64_t)d->ts);
    return end_note(s);
}

bool history_log_id(struct incoming *d, slice id)
{
    if (!history_log_message(d))
        return false;
    if (d->notes_from == 0)
        return true;
    struct msg_id_key key = msg_ids_key(&d->s->ids, id);
    struct byte_buf *note = begin_note(d->s);
    buf_u8(note, NOTE_ID);
    buf_u64(note, key.hash);
    buf_u32(note, key.more);
    return end_note(d->s);
}

/* A start trusts the log through its highest sequence, so that must not rise before recovery has ended. */
bool history_log_fact(struct stream *s, const struct fact *f)
{
    if (!s->ready && f->as_of > 0)
        history_log_invalidate(s);
    if (!is_open(s))
        return true;
    fact_write(begin_note(s), f);
    if (end_note(s))
        return true;
    history_log_invalidate(s);
    return false;
}

void history_log_retract(const struct incoming *d)
{
    if (d->notes_from > 0)
        store_notes_retract(d->s->history.store, d->notes_from);
}

/* Notes would make every commit need the journal, also those that free a full disk. */
static bool may_write_unasked(struct stream *s)
{
    struct store_status status;
    store_status(s->history.store, &status);
    return s->ready && !s->rewound && status.failure == STORE_OK;
}

void history_log_flush(struct stream *s)
{
    if (history_log_is_used(s) && may_write_unasked(s))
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
    if (due && may_write_unasked(s) && store_has_room(s->history.store, 1) && write_checkpoint(s, with_ids))
        store_notes_flush(s->history.store);
}

void history_log_close(struct stream *s)
{
    if (!is_open(s) || stream_last(s) == s->history.closed_at || !may_write_unasked(s))
        return;
    struct byte_buf *note = begin_note(s);
    buf_u8(note, NOTE_CLOSED);
    buf_uv(note, stream_visible(s));
    if (end_note(s)) /* Otherwise the next start reads more messages. */
        store_notes_flush(s->history.store);
}

/* ---- reading ---- */

struct loading {
    struct stream *s;
    uint64_t last;   /* of the store */
    int64_t expired; /* IDs up to this time have left the window */
    uint64_t seq;    /* of the last NOTE_MESSAGE, like `ts` */
    int64_t ts;
    uint64_t check_seq; /* the last of them that the store has reached, like `check_ts` */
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

/* Sets *seq to the sequence that the note speaks of. */
static enum store_rc load_note(struct loading *l, struct byte_reader *r, uint64_t *seq)
{
    struct stream *s = l->s;
    if (r->p[0] > NOTE_CLOSED) {
        const struct fact f = fact_read(r);
        *seq = f.as_of;
        return r->bad || f.as_of > l->last || facts_set(&s->facts, &f) ? STORE_OK : STORE_NO_MEMORY;
    }
    switch (take_u8(r)) {
    case NOTE_CHECKPOINT: {
        enum store_rc rc = load_checkpoint(l, r);
        *seq = s->history.file_after;
        return rc;
    }
    case NOTE_MESSAGE:
        *seq = l->seq = take_uv(r);
        l->ts = (int64_t)take_u64(r);
        if (l->seq <= l->last) {
            l->check_seq = l->seq;
            l->check_ts = l->ts;
        }
        return STORE_OK;
    case NOTE_ID: {
        struct msg_id_key key = {.hash = take_u64(r)};
        key.more = take_u32(r);
        bool counts = l->seq > 0 && l->seq <= l->last && l->ts > l->expired;
        return !counts || msg_ids_add_key(&s->ids, key, l->seq, l->ts) ? STORE_OK : STORE_NO_MEMORY;
    }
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
        rc = load_note(l, &r, &seq);
        s->history.through = seq > s->history.through ? seq : s->history.through;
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
    struct loading l = {.s = s, .last = last, .expired = stream_wall(s, now) - id_window(s)};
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
        s->history.through = 0;
    }
    if (rc != STORE_OK || s->history.through > last)
        history_log_invalidate(s);
    s->history.through = s->history.through < last ? s->history.through : last;
    return STORE_OK;
}
