/* Replies to a peer's request for the sequences that it lacks. No state is kept between requests. */
#include "jetstream/group_log/repair_private.h"

#include <stdlib.h>

#define REPLY_HEAD  10u
#define NOTICE_SIZE (1 + sizeof(raft_id))

struct request {
    uint8_t flags;
    raft_id peer;
    uint64_t min_processed;
    struct store_range ranges[REPAIR_RANGES_MAX];
    size_t count;
};

/* Parses a request, and returns false if it is malformed. The ranges must be ascending and must not
 * overlap. */
static bool read_request(slice body, struct request *q)
{
    struct byte_reader in = byte_reader_of(body);
    uint8_t version = take_u8(&in);
    q->flags = take_u8(&in);
    slice peer = take_bytes(&in, sizeof q->peer);
    q->min_processed = take_u64(&in);
    if (in.bad || version != REPAIR_VERSION)
        return false;
    memcpy(&q->peer, peer.ptr, sizeof q->peer);
    uint64_t before = 0;
    for (q->count = 0; reader_left(&in) > 0 && q->count < REPAIR_RANGES_MAX; q->count++) {
        struct store_range *range = &q->ranges[q->count];
        range->first = take_u64(&in);
        range->last = take_u64(&in);
        if (in.bad || range->first <= before || range->last < range->first ||
            range->last > STORE_SEQUENCE_MAX)
            return false;
        before = range->last;
    }
    return q->count > 0 && reader_left(&in) == 0;
}

static void note_damaged_peer(struct repair *r, raft_id peer, int64_t now)
{
    size_t slot = 0;
    for (size_t i = 0; i < REPAIR_PEERS_MAX && r->damaged_peers[slot].id != peer; i++) {
        if (r->damaged_peers[i].id == peer || r->damaged_peers[i].at < r->damaged_peers[slot].at)
            slot = i;
    }
    r->damaged_peers[slot].id = peer;
    r->damaged_peers[slot].at = now;
}

static void put_message(struct byte_buf *out, const struct store_msg *m)
{
    const struct entry_message e = {
        .lseq = m->seq, .ts = m->ts, .subject = m->subject, .hdr = m->hdr, .data = m->data};
    size_t at = out->len;
    buf_u32(out, 0);
    entry_put_message(out, &e, NULL, false);
    if (!out->failed)
        put_u32(out->ptr + at, (uint32_t)(out->len - at - 4));
}

/* Appends the messages of the ranges until the reply is full or the disk has to be waited for. Returns the
 * last sequence that was examined. */
static uint64_t put_messages(struct repair *r, const struct request *q, struct byte_buf *out)
{
    size_t bytes = 0, most = REPAIR_REPLY_BYTES >> (q->flags >> REQUEST_HALVINGS_AT);
    for (size_t i = 0; i < q->count; i++) {
        struct store_range left = q->ranges[i];
        struct store_msg m;
        enum store_rc rc = STORE_OK;
        while (bytes < most && (rc = store_repair_read(r->store, left, &m)) == STORE_OK) {
            put_message(out, &m);
            bytes += m.subject.len + m.hdr.len + m.data.len + ENTRY_MESSAGE_BYTES;
            r->supplied += (q->flags & REQUEST_DAMAGED) != 0;
            left.first = m.seq + 1;
        }
        if (rc != STORE_EOF)
            return left.first - 1;
    }
    return q->ranges[q->count - 1].last;
}

static bool is_verified(const struct repair *r)
{
    return !repair_is_blocked(r) && r->compared;
}

/* Appends the store's encoded state, which lists its deletions. It appends nothing if a gap in this store may
 * be damage. Returns false if the state cannot be encoded. */
static bool put_deletions(struct repair *r, struct byte_buf *out)
{
    uint8_t *state;
    size_t len;
    if (!is_verified(r) || store_repair_missing(r->store) > 0)
        return true;
    if (store_encode_state(r->store, 0, &state, &len) != STORE_OK)
        return false;
    buf_bytes(out, state, len);
    free(state);
    return true;
}

/* Appends the ranges in which this store may have lost messages, and their size. An unverified store reports
 * all sequences. With more than REPAIR_RANGES_MAX ranges, the last one is extended to cover all further
 * ones. */
static void put_missing(const struct repair *r, struct byte_buf *out)
{
    struct store_damage d;
    size_t start = out->len, most = REPAIR_RANGES_MAX * REPAIR_RANGE_BYTES;
    store_repair_status(r->store, &d);
    if (d.unverified) {
        buf_u64(out, 1);
        buf_u64(out, STORE_SEQUENCE_MAX);
    } else {
        repair_put_missing(r, out);
    }
    if (out->len - start > most) {
        out->len = start + most - sizeof(uint64_t);
        buf_u64(out, STORE_SEQUENCE_MAX);
    }
    buf_u32(out, (uint32_t)(out->len - start));
}

void repair_serve(struct repair *r, const struct repair_view *v, slice reply, slice body)
{
    struct request q;
    struct store_state st;
    SCOPED_BUF out = {0};
    if (reply.len == 0 || !read_request(body, &q) || buf_room(&out, REPLY_HEAD) == NULL)
        return;
    if ((q.flags & REQUEST_DAMAGED) != 0)
        note_damaged_peer(r, q.peer, v->now);
    store_state(r->store, &st);
    /* Until a leader has confirmed this replica's log, it may belong to another history, as after a restore
     * of volume snapshots. Its messages would then prove no loss, so it serves only a requester that knows of
     * its damage. */
    bool applied =
        v->complete && v->processed >= q.min_processed && (v->current || (q.flags & REQUEST_DAMAGED) != 0);
    bool able = applied && st.last >= q.ranges[q.count - 1].last;
    out.len = REPLY_HEAD;
    uint64_t through = 0;
    if (able && (q.flags & REQUEST_DELETIONS) != 0)
        through = put_deletions(r, &out) ? q.ranges[0].last : 0;
    else if (able)
        through = put_messages(r, &q, &out);
    bool intact = !store_repair_overlaps(r->store, q.ranges, q.count);
    bool lists = able && !(intact && is_verified(r)) &&
                 (q.flags & (REQUEST_MISSING | REQUEST_DELETIONS)) == REQUEST_MISSING;
    if (lists) /* This follows the reads, which may have found damage. */
        put_missing(r, &out);
    if (!out.failed) {
        out.ptr[0] = REPAIR_VERSION;
        out.ptr[1] =
            (uint8_t)((is_verified(r) ? REPLY_VERIFIED : 0) | (lists ? REPLY_MISSING : 0) |
                      (v->leads && applied && !able ? REPLY_UNASSIGNED : 0) | (intact ? REPLY_INTACT : 0));
        put_u64(out.ptr + 2, through);
        (void)r->sink.send(r->sink.ctx, reply, SLICE_EMPTY, buf_view(&out));
    }
}

void repair_send_notice(struct repair *r, const struct repair_view *v, bool flag)
{
    char subject[CATCHUP_SUBJECT_MAX];
    uint8_t body[NOTICE_SIZE] = {flag};
    memcpy(body + 1, &r->self, sizeof r->self);
    for (size_t i = 0; i < v->member_count; i++) {
        repair_subject(r, v->members[i], subject);
        if (v->members[i] != r->self)
            (void)r->sink.send(r->sink.ctx, slice_str(subject), SLICE_EMPTY, slice_make(body, sizeof body));
    }
}

raft_id repair_notice_from(const struct repair *r, slice subject, slice body, bool *flag)
{
    if (body.len != NOTICE_SIZE || !slice_eq_str(subject, r->requests))
        return 0;
    *flag = body.ptr[0] != 0;
    return raft_id_of((const char *)body.ptr + 1);
}
