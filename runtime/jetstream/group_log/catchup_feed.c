/* The sending side of a catch-up. The receiver's acks provide flow control. */
#include "jetstream/group_log/catchup_private.h"

#include "base/ack_window.h"
#include "base/duration.h"
#include "base/must.h"
#include "jetstream/stream/history.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define ACK_TIMEOUT (10 * NS_PER_SECOND) /* A replica that sends no ack for this long counts as gone. */
#define TICK        (NS_PER_SECOND / 2)
#define STEP_SIZE   512 /* The most messages that one turn sends. */
#define IDS_PART    ((size_t)64 << 10)

struct catchup_feed {
    const struct catchup_link *link;
    struct stream *stream;
    struct ledger *total;
    struct byte_buf body;
    uint64_t next;
    uint64_t last;
    uint64_t index; /* The log index that the last catchup_feed_turn was given. */
    bool ranges;
    bool deletes; /* The replica understands CATCHUP_DELETES. */
    /* CATCHUP_DELETES is sent first too, because the replica may still hold removed messages whose space the
     * new ones need. */
    bool opens_with_deletes;
    /* The final CATCHUP_DELETES was sent. `sent_with_last` says whether the last sequence had a message at
     * that time. */
    bool sent_deletes;
    bool sent_with_last;
    bool owes_ids;
    struct byte_buf ids; /* The duplicate window, while it is being sent. */
    size_t ids_sent;
    bool failed;
    int64_t bytes; /* The bytes that are sent and not yet acknowledged. */
    uint64_t msgs;
    struct ack_window window;
    int64_t turned;                 /* The time of the last turn. */
    int64_t heard;                  /* The time of the replica's last ack. */
    char acks[CATCHUP_SUBJECT_MAX]; /* $JSC.ACK.<8>.* */
    char peer[CATCHUP_NAME + 1];
    size_t inbox_len;
    uint8_t inbox[];
};

struct catchup_feed *catchup_feed_new(const struct catchup_link *link, struct stream *s,
                                      const struct catchup_request *r, slice inbox, struct ledger *total,
                                      int64_t now)
{
    struct catchup_feed *f = must_calloc(1, sizeof *f + inbox.len);
    f->link = link;
    f->stream = s;
    f->total = total;
    f->next = r->first;
    f->last = r->last;
    f->ranges = r->ranges;
    f->heard = f->turned = now;
    f->deletes = r->deletes;
    f->owes_ids = r->ids;
    struct store_state st;
    store_state(stream_store(s), &st);
    f->opens_with_deletes = r->deletes && r->first > 1 && st.msgs < st.last;
    f->inbox_len = inbox.len;
    memcpy(f->inbox, slice_ptr(inbox), inbox.len);
    memcpy(f->peer, slice_ptr(r->peer), r->peer.len < CATCHUP_NAME ? r->peer.len : CATCHUP_NAME);
    catchup_subject(link, "$JSC.ACK.", ".*", f->acks);
    link->subscribe(link->ctx, slice_str(f->acks), true);
    return f;
}

void catchup_feed_free(struct catchup_feed *f)
{
    f->link->subscribe(f->link->ctx, slice_str(f->acks), false);
    ledger_release(f->total, f->bytes);
    buf_free(&f->body);
    buf_free(&f->ids);
    free(f);
}

slice catchup_feed_peer(const struct catchup_feed *f)
{
    return slice_str(f->peer);
}

uint64_t catchup_feed_lag(const struct catchup_feed *f)
{
    return f->next > f->last ? f->msgs : f->last - f->next + 1 + f->msgs;
}

int64_t catchup_feed_deadline(const struct catchup_feed *f)
{
    return f->msgs > 0 ? f->heard + ACK_TIMEOUT : f->turned + TICK;
}

bool catchup_feed_serves(const struct catchup_feed *f, const struct catchup_request *r, slice inbox)
{
    return f->msgs > 0 && r->last == f->last && r->first <= f->next &&
           slice_eq(inbox, slice_make(f->inbox, f->inbox_len));
}

/* Sends `body`. With `counted`, the message takes room in the window until its ack. Returns false if the
 * window is full. */
static bool send(struct catchup_feed *f, bool counted)
{
    char reply[CATCHUP_SUBJECT_MAX + 24] = "";
    int64_t size = (int64_t)f->body.len;
    if (counted) {
        /* One message may always go, however large. */
        int64_t window = ack_window_size(&f->window, CATCHUP_WINDOW, f->turned);
        bool full = f->msgs > 0 && (f->bytes + size > window || f->msgs >= CATCHUP_WINDOW_MSGS);
        if (full ||
            !(ledger_reserve(f->total, size) || (f->msgs == 0 && (ledger_take(f->total, size), true))))
            return false;
        f->bytes += size;
        f->msgs++;
        snprintf(reply, sizeof reply, "%.*s%lld", (int)strlen(f->acks) - 1, f->acks, (long long)size);
    }
    f->link->send(f->link->ctx, slice_make(f->inbox, f->inbox_len), slice_str(reply), buf_view(&f->body));
    return true;
}

/* Sends the gap from f->next up to `end`: as one range if the replica understands ranges, and otherwise only
 * its first sequence. Returns false if the window is full. */
static bool send_gap(struct catchup_feed *f, uint64_t end)
{
    bool all = f->ranges && end - f->next > 1;
    f->body.len = 0;
    if (all)
        entry_put_range(&f->body, f->next, end - f->next);
    else
        entry_put_gap(&f->body, f->next);
    if (!send(f, !all))
        return false;
    f->next = all ? end : f->next + 1;
    return true;
}

static void send_deletes(struct catchup_feed *f)
{
    uint8_t *state = NULL;
    size_t len = 0;
    f->opens_with_deletes = false;
    f->failed = store_encode_state(stream_store(f->stream), f->index, &state, &len) != STORE_OK;
    f->body.len = 0;
    buf_u8(&f->body, CATCHUP_DELETES);
    buf_slice(&f->body, slice_make(state, len));
    free(state);
    if (!f->failed && !f->body.failed)
        send(f, false);
}

/* Sends CATCHUP_DELETES, unless that was done since the last sequence lost its message. Returns true if it
 * has called the store. */
static bool send_last_deletes(struct catchup_feed *f, bool has_last)
{
    if (!f->deletes || (f->sent_deletes && f->sent_with_last == has_last))
        return false;
    f->sent_deletes = true;
    f->sent_with_last = has_last;
    send_deletes(f);
    return true;
}

/* Returns false if too many bytes are unacknowledged, or on allocation failure. */
static bool send_duplicate_window_chunk(struct catchup_feed *f)
{
    if (f->ids.len == 0)
        stream_write_duplicate_window(f->stream, f->last, &f->ids);
    f->failed |= f->ids.failed;
    slice part = slice_first(slice_from(buf_view(&f->ids), f->ids_sent), IDS_PART);
    f->body.len = 0;
    buf_u8(&f->body, CATCHUP_IDS);
    buf_uv(&f->body, f->ids_sent);
    buf_uv(&f->body, f->ids.len);
    buf_slice(&f->body, part);
    if (f->failed || f->body.failed || (part.len > 0 && !send(f, true)))
        return false;
    f->ids_sent += part.len;
    f->owes_ids = f->ids_sent < f->ids.len;
    if (!f->owes_ids)
        buf_free(&f->ids);
    return true;
}

/* Sends the next message, or the gap, CATCHUP_IDS or CATCHUP_DELETES that precedes it. Returns false if
 * nothing can be sent now. */
static bool send_next(struct catchup_feed *f)
{
    struct store_msg m;
    enum store_rc rc = store_next(store_local(stream_store(f->stream)), STORE_ALL, f->next, &m, NULL);
    if (rc != STORE_OK && rc != STORE_EOF && rc != STORE_NOT_FOUND) {
        f->failed = rc != STORE_AGAIN;
        return false;
    }
    uint64_t seq = rc == STORE_OK && m.seq <= f->last ? m.seq : f->last + 1;
    if (seq >= f->last && f->owes_ids)
        return send_duplicate_window_chunk(f);
    if (seq >= f->last && send_last_deletes(f, seq == f->last))
        return true; /* `m` is no longer valid */
    if (f->opens_with_deletes) {
        send_deletes(f);
        return true;
    }
    if (seq > f->next)
        return send_gap(f, seq);
    const struct entry_message e = {
        .lseq = m.seq, .ts = m.ts, .subject = m.subject, .hdr = m.hdr, .data = m.data};
    f->body.len = 0;
    entry_put_message(&f->body, &e, NULL, false);
    if (!send(f, true))
        return false;
    f->next++;
    return true;
}

bool catchup_feed_turn(struct catchup_feed *f, uint64_t index, int64_t now, bool *more)
{
    int i = 0;
    int64_t before = f->bytes;
    f->index = index;
    f->turned = now;
    *more = false;
    while (!*more && f->next <= f->last && !f->failed && !f->body.failed && send_next(f))
        *more = ++i == STEP_SIZE || f->bytes - before >= CATCHUP_STEP_BYTES;
    if (f->failed || f->body.failed || (f->msgs > 0 && now >= f->heard + ACK_TIMEOUT))
        return false;
    if (f->next <= f->last)
        return true;
    f->body.len = 0;
    send(f, false); /* An empty message marks the end of the catch-up. */
    return false;
}

bool catchup_feed_on_ack(struct catchup_feed *f, slice subject, slice body, int64_t now)
{
    size_t head = strlen(f->acks) - 1;
    int64_t size = 0;
    if (subject.len <= head || memcmp(subject.ptr, f->acks, head) != 0)
        return false;
    for (size_t i = head; i < subject.len && size < CATCHUP_WINDOW; i++)
        size = size * 10 + (subject.ptr[i] >= '0' && subject.ptr[i] <= '9' ? subject.ptr[i] - '0' : 0);
    size = size > f->bytes ? f->bytes : size;
    ledger_release(f->total, size);
    f->bytes -= size;
    f->msgs -= f->msgs > 0;
    ack_window_add(&f->window, size, now);
    f->heard = now;
    f->failed |= body.len > 0; /* An ack with a body reports an error, which the replica has logged. */
    return true;
}
