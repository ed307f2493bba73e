/* Encodes and decodes Raft entries (docs/spec/jetstream-cluster.md 5 and 6). */
#include "jetstream/group_log/entry.h"

#include "base/must.h"
#include "base/s2.h"
#include "jetstream/config/document.h"
#include "raft/raft.h"

#include <midge/json.h>
#include <stdio.h>

#define FLAG_SOURCED 1u

/* The decision after a message's flags: this byte, the bits below, then a subject if it was transformed,
 * and the origin's times if the message is mirrored or sourced. */
#define DECISION_MAGIC       0xd1
#define DECISION_NO_INTEREST 1u
#define DECISION_SUBJECT     2u
#define DECISION_ORIGIN      4u
/* Headers that exceed their 16-bit length are repeated whole at the end of the entry, after this byte. */
#define LONG_HEADERS_MAGIC 0xd2
#define SINGLE_ACK         1 /* A byte after an ack's sequences: the ack covers only that one message. */

void entry_scratch_free(struct entry_scratch *room)
{
    buf_free(&room->bytes);
}

/* Empties the scratch memory and returns `n` bytes of it, or NULL on allocation failure. */
static uint8_t *room_for(struct entry_scratch *room, size_t n)
{
    room->bytes.len = 0;
    room->bytes.failed = false;
    return buf_room(&room->bytes, n);
}

/* ---- documents ---- */

static const struct codec_json_field request_fields[] = {
    CODEC_JSON_FIELD(struct entry_purge_request, below, "seq", CODEC_JSON_T_UINT, CODEC_JSON_OMIT_EMPTY),
    CODEC_JSON_FIELD(struct entry_purge_request, filter, "filter", CODEC_JSON_T_STRING,
                     CODEC_JSON_OMIT_EMPTY),
    CODEC_JSON_FIELD(struct entry_purge_request, keep, "keep", CODEC_JSON_T_UINT, CODEC_JSON_OMIT_EMPTY),
};
static const struct codec_json_table request_table =
    CODEC_JSON_TABLE("server.JSApiStreamPurgeRequest", struct entry_purge_request, request_fields);

#define FIELD_CLIENT(T) \
    CODEC_JSON_FIELD(T, requester.client, "client", CODEC_JSON_T_RAW, CODEC_JSON_OMIT_EMPTY)
#define FIELD_TEXT(T, member, key) CODEC_JSON_FIELD(T, member, key, CODEC_JSON_T_STRING, 0)
#define FIELD_UINT(T, member, key) CODEC_JSON_FIELD(T, member, key, CODEC_JSON_T_UINT, 0)

static const struct codec_json_field purge_fields[] = {
    FIELD_CLIENT(struct entry_purge),
    FIELD_TEXT(struct entry_purge, requester.stream, "stream"),
    FIELD_UINT(struct entry_purge, last, "last_seq"),
    FIELD_TEXT(struct entry_purge, requester.subject, "subject"),
    FIELD_TEXT(struct entry_purge, requester.reply, "reply"),
    CODEC_JSON_FIELD_OBJECT(struct entry_purge, request, has_request, "request", CODEC_JSON_OMIT_EMPTY,
                            &request_table),
};
static const struct codec_json_table purge_table =
    CODEC_JSON_TABLE("server.streamPurge", struct entry_purge, purge_fields);

static const struct codec_json_field remove_fields[] = {
    FIELD_CLIENT(struct entry_remove),
    FIELD_TEXT(struct entry_remove, requester.stream, "stream"),
    FIELD_UINT(struct entry_remove, seq, "seq"),
    CODEC_JSON_FIELD(struct entry_remove, no_erase, "no_erase", CODEC_JSON_T_BOOL, CODEC_JSON_OMIT_EMPTY),
    FIELD_TEXT(struct entry_remove, requester.subject, "subject"),
    FIELD_TEXT(struct entry_remove, requester.reply, "reply"),
    CODEC_JSON_FIELD(struct entry_remove, policy, "midge_policy", CODEC_JSON_T_BYTES, CODEC_JSON_OMIT_EMPTY),
    CODEC_JSON_FIELD(struct entry_remove, fact, "midge_fact", CODEC_JSON_T_BYTES, CODEC_JSON_OMIT_EMPTY),
    CODEC_JSON_FIELD(struct entry_remove, tier, "midge_tier", CODEC_JSON_T_BYTES, CODEC_JSON_OMIT_EMPTY),
};
static const struct codec_json_table remove_table =
    CODEC_JSON_TABLE("server.streamMsgDelete", struct entry_remove, remove_fields);

struct range {
    uint64_t first;
    uint64_t count;
};
static const struct codec_json_field range_fields[] = {
    FIELD_UINT(struct range, first, "First"),
    FIELD_UINT(struct range, count, "Num"),
};
static const struct codec_json_table range_table =
    CODEC_JSON_TABLE("server.DeleteRange", struct range, range_fields);

/* Parses the JSON body of an entry into `into`. Its strings go to the scratch memory, and are at most three
 * times as long as the JSON text. */
static enum entry_rc read_document(const struct codec_json_table *t, slice json, struct entry_scratch *room,
                                   void *into)
{
    struct codec_json_error error;
    if (json.len > RAFT_APPEND_MAX)
        return ENTRY_BAD;
    size_t size = 256 + 4 * json.len;
    struct codec_arena arena = codec_arena_on(room_for(room, size), size);
    const struct codec_json_options options = {.arena = &arena, .refuse_unknown = true};
    if (arena.ptr == NULL)
        return ENTRY_NO_MEMORY;
    return codec_json_read(t, into, json, &options, &error) ? ENTRY_OK : ENTRY_BAD;
}

static void put_document(struct byte_buf *b, enum entry_op op, const struct codec_json_table *t,
                         const void *from)
{
    SCOPED_OUT out = js_out();
    struct codec_json_writer w = codec_json_writer_on(&out);
    codec_json_write(&w, t, from);
    codec_out_byte(&out, '\n');
    buf_u8(b, (uint8_t)op);
    if (codec_out_ok(&out))
        buf_bytes(b, out.ptr, out.len);
    else
        b->failed = true;
}

/* Treats a client of JSON null like an absent client. */
static void clear_null_client(struct entry_requester *a)
{
    if (slice_eq_str(a->client, "null"))
        a->client = SLICE_EMPTY;
}

/* ---- messages ---- */

/* Takes the next byte if it has this value. */
static bool take_magic(struct byte_reader *r, uint8_t magic)
{
    struct byte_reader next = *r;
    if (take_u8(&next) != magic)
        return false;
    *r = next;
    return true;
}

/* Accepts an entry whose remaining bytes are all zero, which is padding or a set of flags that are off. */
static enum entry_rc check_trailing_zeros(struct byte_reader *r)
{
    while (!r->bad && reader_left(r) > 0)
        r->bad = take_u8(r) != 0;
    return r->bad ? ENTRY_BAD : ENTRY_OK;
}

static void take_decision(struct byte_reader *r, struct entry_message *m)
{
    uint64_t bits = take_uv(r);
    r->bad |= (bits & ~(uint64_t)(DECISION_NO_INTEREST | DECISION_SUBJECT | DECISION_ORIGIN)) != 0;
    m->no_interest = (bits & DECISION_NO_INTEREST) != 0;
    m->stored_subject = (bits & DECISION_SUBJECT) != 0 ? take_counted(r) : m->subject;
    if ((bits & DECISION_ORIGIN) != 0) {
        m->origin_ts = wrap_add(m->ts, take_sv(r));
        m->origin_latest = wrap_add(m->origin_ts, take_sv(r));
    }
}

static enum entry_rc read_message(slice body, struct entry_message *m)
{
    struct byte_reader r = byte_reader_of(body);
    m->lseq = take_u64(&r);
    m->ts = (int64_t)take_u64(&r);
    m->subject = take_bytes(&r, take_u16(&r));
    m->reply = take_bytes(&r, take_u16(&r));
    m->hdr = take_bytes(&r, take_u16(&r));
    m->data = take_bytes(&r, take_u32(&r));
    uint64_t flags = reader_left(&r) > 0 ? take_uv(&r) : 0; /* Old servers wrote no flags. */
    if (r.bad || (flags & ~(uint64_t)FLAG_SOURCED) != 0)
        return ENTRY_BAD;
    m->sourced = flags != 0;
    m->origin_ts = m->origin_latest = 0;
    m->decided = take_magic(&r, DECISION_MAGIC);
    if (m->decided)
        take_decision(&r, m);
    if (take_magic(&r, LONG_HEADERS_MAGIC))
        m->hdr = take_counted(&r);
    return check_trailing_zeros(&r);
}

static enum entry_rc decompress_entry(slice packed, struct entry_scratch *room, slice *body)
{
    size_t len;
    if (s2_block_length(packed, &len, NULL) != S2_OK || len > ENTRY_READ_MAX)
        return ENTRY_BAD;
    uint8_t *to = room_for(room, len);
    if (to == NULL)
        return ENTRY_NO_MEMORY;
    *body = slice_make(to, len);
    return s2_block_decode(packed, to, len) == S2_OK ? ENTRY_OK : ENTRY_BAD;
}

static enum entry_rc read_plain_or_compressed(enum entry_op op, slice body, struct entry_scratch *room,
                                              struct entry_message *m)
{
    enum entry_rc rc = op == ENTRY_MESSAGE              ? ENTRY_OK
                       : op == ENTRY_MESSAGE_COMPRESSED ? decompress_entry(body, room, &body)
                                                        : ENTRY_BAD;
    return rc == ENTRY_OK ? read_message(body, m) : rc;
}

static bool take_batch(struct byte_reader *r, struct entry_batch *batch)
{
    batch->id = take_bytes(r, take_u16(r));
    batch->seq = take_uv(r);
    return !r->bad && reader_left(r) > 0;
}

static slice clipped(slice s, size_t max)
{
    return slice_make(s.ptr, s.len < max ? s.len : max);
}

static void put_short(struct byte_buf *b, slice s)
{
    s = clipped(s, UINT16_MAX);
    buf_u16(b, (uint16_t)s.len);
    buf_slice(b, s);
}

/* Compresses the bytes from `from` on, if they shrink. The byte before them is the operation. */
static void compress_entry(struct byte_buf *b, size_t from)
{
    slice plain = slice_make(b->ptr + from, b->len - from);
    struct s2_table *table = must_malloc(sizeof *table);
    uint8_t *packed = malloc(plain.len);
    size_t n = packed != NULL ? s2_block_shrink(table, plain, true, packed) : 0;
    if (n > 0) {
        memcpy(b->ptr + from, packed, n);
        b->ptr[from - 1] = ENTRY_MESSAGE_COMPRESSED;
        b->len = from + n;
    }
    free(packed);
    free(table);
}

static void put_decision(struct byte_buf *b, const struct entry_message *m)
{
    bool transformed = !slice_eq(m->stored_subject, m->subject);
    buf_u8(b, DECISION_MAGIC);
    buf_uv(b, (m->no_interest ? DECISION_NO_INTEREST : 0) | (transformed ? DECISION_SUBJECT : 0) |
                  (m->origin_latest != 0 ? DECISION_ORIGIN : 0));
    if (transformed)
        buf_counted(b, m->stored_subject);
    if (m->origin_latest != 0) {
        buf_sv(b, wrap_sub(m->origin_ts, m->ts));
        buf_sv(b, wrap_sub(m->origin_latest, m->origin_ts));
    }
}

void entry_put_message(struct byte_buf *b, const struct entry_message *m, const struct entry_batch *batch,
                       bool ends)
{
    if (batch != NULL) {
        buf_u8(b, ends ? ENTRY_BATCH_END : ENTRY_BATCH);
        put_short(b, batch->id);
        buf_uv(b, batch->seq);
    }
    buf_u8(b, ENTRY_MESSAGE);
    size_t body = b->len;
    slice data = clipped(m->data, UINT32_MAX);
    buf_u64(b, m->lseq);
    buf_u64(b, (uint64_t)m->ts);
    put_short(b, m->subject);
    put_short(b, m->reply);
    put_short(b, m->hdr);
    buf_u32(b, (uint32_t)data.len);
    buf_slice(b, data);
    buf_uv(b, m->sourced ? FLAG_SOURCED : 0);
    if (m->decided)
        put_decision(b, m);
    if (m->hdr.len > UINT16_MAX) {
        buf_u8(b, LONG_HEADERS_MAGIC);
        buf_counted(b, m->hdr);
    }
    if (!b->failed && m->subject.len + m->reply.len + m->hdr.len + m->data.len > ENTRY_COMPRESS_ABOVE)
        compress_entry(b, body);
}

void entry_put_gap(struct byte_buf *b, uint64_t lseq)
{
    entry_put_message(b, &(struct entry_message){.lseq = lseq}, NULL, false);
}

void entry_put_range(struct byte_buf *b, uint64_t first, uint64_t count)
{
    put_document(b, ENTRY_REMOVE_RANGE, &range_table, &(struct range){first, count});
}

void entry_put_purge(struct byte_buf *b, const struct entry_purge *p)
{
    put_document(b, ENTRY_PURGE, &purge_table, p);
}

void entry_put_remove(struct byte_buf *b, const struct entry_remove *r)
{
    put_document(b, ENTRY_REMOVE, &remove_table, r);
}

/* ---- consumers ---- */

void entry_put_delivered(struct byte_buf *b, const struct entry_delivery *d)
{
    buf_u8(b, ENTRY_DELIVERED);
    buf_uv(b, d->consumer);
    buf_uv(b, d->stream);
    buf_uv(b, d->count);
    buf_sv(b, d->ts);
}

void entry_put_acked(struct byte_buf *b, uint64_t consumer, uint64_t stream)
{
    buf_u8(b, ENTRY_ACKED);
    buf_uv(b, consumer);
    buf_uv(b, stream);
}

void entry_put_skip(struct byte_buf *b, uint64_t seq)
{
    buf_u8(b, ENTRY_SKIP);
    buf_u64(b, seq);
}

void entry_put_reset(struct byte_buf *b, uint64_t seq, slice reply)
{
    buf_u8(b, ENTRY_RESET);
    buf_u64(b, seq);
    buf_slice(b, reply);
}

void entry_put_request(struct byte_buf *b, slice reply, bool waits)
{
    buf_u8(b, waits ? ENTRY_REQUEST : ENTRY_REQUEST_DONE);
    buf_slice(b, reply);
}

static enum entry_rc read_delivery(struct byte_reader *r, bool whole, struct entry_delivery *d)
{
    d->consumer = take_uv(r);
    d->stream = take_uv(r);
    if (whole) {
        d->count = take_uv(r);
        d->ts = take_sv(r);
    } else {
        d->is_single = take_magic(r, SINGLE_ACK);
    }
    return check_trailing_zeros(r);
}

/* ---- reading any entry ---- */

static enum entry_rc read_batched(struct byte_reader *r, struct entry_scratch *room, struct entry *e)
{
    if (!take_batch(r, &e->batch))
        return ENTRY_BAD;
    enum entry_op inner = (enum entry_op)take_u8(r);
    return read_plain_or_compressed(inner, slice_make(r->p, reader_left(r)), room, &e->message);
}

enum entry_rc entry_read(slice bytes, struct entry_scratch *room, struct entry *e)
{
    struct byte_reader r = byte_reader_of(bytes);
    uint8_t op = take_u8(&r);
    struct range range = {0};
    enum entry_rc rc;
    if (r.bad)
        return ENTRY_BAD;
    slice body = slice_make(r.p, reader_left(&r));
    memset(e, 0, sizeof *e);
    e->op = (enum entry_op)op;
    switch (e->op) {
    case ENTRY_MESSAGE:
    case ENTRY_MESSAGE_COMPRESSED:
        e->op = ENTRY_MESSAGE;
        return read_plain_or_compressed((enum entry_op)op, body, room, &e->message);
    case ENTRY_BATCH:
    case ENTRY_BATCH_END:
        return read_batched(&r, room, e);
    case ENTRY_PURGE:
        rc = read_document(&purge_table, body, room, &e->purge);
        clear_null_client(&e->purge.requester);
        return rc;
    case ENTRY_REMOVE:
        rc = read_document(&remove_table, body, room, &e->remove);
        clear_null_client(&e->remove.requester);
        return rc;
    case ENTRY_REMOVE_RANGE:
        rc = read_document(&range_table, body, room, &range);
        e->range.first = range.first;
        e->range.count = range.count;
        return rc == ENTRY_OK && range.count > 0 && range.first > UINT64_MAX - range.count ? ENTRY_BAD : rc;
    case ENTRY_DELIVERED:
    case ENTRY_ACKED:
        return read_delivery(&r, op == ENTRY_DELIVERED, &e->delivery);
    case ENTRY_SKIP:
    case ENTRY_RESET:
        e->at.seq = take_u64(&r);
        /* After its sequence, a skip entry can have optional fields: up to two 64-bit numbers, and then a
         * remark (consumer_group_apply.c). */
        if (op == ENTRY_SKIP && reader_left(&r) < 2 * sizeof(uint64_t) && reader_left(&r) != sizeof(uint64_t))
            return check_trailing_zeros(&r);
        e->at.reply = op == ENTRY_RESET ? slice_make(r.p, reader_left(&r)) : SLICE_EMPTY;
        return r.bad ? ENTRY_BAD : ENTRY_OK;
    case ENTRY_REQUEST:
    case ENTRY_REQUEST_DONE:
        e->at.reply = body;
        return ENTRY_OK;
    default:
        return ENTRY_UNKNOWN;
    }
}

static bool is_within(size_t size, size_t limit, char why[ENTRY_WHY_MAX])
{
    if (size > limit)
        snprintf(why, ENTRY_WHY_MAX,
                 "too large to replicate: its Raft entry has %zu bytes, and the limit is %zu", size, limit);
    return size <= limit;
}

bool entry_fits(slice bytes, char why[ENTRY_WHY_MAX])
{
    struct byte_reader r = byte_reader_of(bytes);
    struct entry_batch batch;
    size_t plain;
    uint8_t op = take_u8(&r);
    if ((op == ENTRY_BATCH || op == ENTRY_BATCH_END) && take_batch(&r, &batch))
        op = take_u8(&r);
    slice body = slice_make(r.p, reader_left(&r));
    if (op == ENTRY_PURGE)
        return is_within(body.len, ENTRY_DOCUMENT_MAX, why);
    if (op == ENTRY_MESSAGE_COMPRESSED && s2_block_length(body, &plain, NULL) == S2_OK &&
        !is_within(plain, ENTRY_DECOMPRESSED_MAX, why))
        return false;
    return is_within(bytes.len, RAFT_DATA_MAX, why);
}

const char *entry_fault(slice bytes)
{
    static const char *const texts[ENTRY_OPS] = {
        [ENTRY_MESSAGE] = "jetstream cluster bad replicated stream msg",
        [ENTRY_MESSAGE_COMPRESSED] = "jetstream cluster bad replicated stream msg",
        [ENTRY_BATCH] = "jetstream cluster bad replicated stream msg",
        [ENTRY_BATCH_END] = "jetstream cluster bad replicated stream msg",
        [ENTRY_DELIVERED] = "jetstream cluster bad replicated delivered update",
        [ENTRY_ACKED] = "jetstream cluster bad replicated ack update",
        [ENTRY_SKIP] = "jetstream cluster bad replicated skip update",
        [ENTRY_RESET] = "jetstream cluster bad replicated reset update",
    };
    const char *text = bytes.len > 0 && bytes.ptr[0] < ENTRY_OPS ? texts[bytes.ptr[0]] : NULL;
    return text != NULL ? text : "jetstream cluster bad replicated entry";
}

/* ---- the snapshot of a stream ---- */

struct old_state {
    struct stream_state_head head;
    struct codec_json_ints deleted;
};
static const struct codec_json_field old_fields[] = {
    FIELD_UINT(struct old_state, head.msgs, "messages"),
    FIELD_UINT(struct old_state, head.bytes, "bytes"),
    FIELD_UINT(struct old_state, head.first, "first_seq"),
    FIELD_UINT(struct old_state, head.last, "last_seq"),
    FIELD_UINT(struct old_state, head.failed, "clfs"),
    CODEC_JSON_FIELD(struct old_state, deleted, "deleted", CODEC_JSON_T_INTS, CODEC_JSON_OMIT_EMPTY),
};
static const struct codec_json_table old_table =
    CODEC_JSON_TABLE("server.streamSnapshot", struct old_state, old_fields);

/* Decodes a snapshot in the older JSON form. Each of its deleted sequences becomes a range of length 1 in
 * *blocks. */
static enum entry_rc read_json_snapshot(slice json, struct entry_scratch *room, struct stream_state_head *h,
                                        slice *blocks)
{
    struct old_state old = {0};
    struct codec_json_error error;
    struct byte_buf ranges = {0};
    if (json.len > ENTRY_DECOMPRESSED_MAX)
        return ENTRY_BAD;
    size_t size = 256 + 8 * json.len; /* The two characters "1," decode to a number of eight bytes. */
    void *block = malloc(size);
    struct codec_arena arena = codec_arena_on(block, size);
    const struct codec_json_options options = {.arena = &arena};
    if (block == NULL)
        return ENTRY_NO_MEMORY;
    bool good = codec_json_read(&old_table, &old, json, &options, &error);
    for (size_t i = 0; good && i < old.deleted.count; i++) {
        good = old.deleted.items[i] > 0;
        stream_state_put_run(&ranges, (uint64_t)old.deleted.items[i], 1);
    }
    free(block);
    *h = old.head;
    h->deleted = old.deleted.count;
    bool full = ranges.failed;
    buf_free(&room->bytes);
    room->bytes = ranges;
    *blocks = buf_view(&room->bytes);
    return !good ? ENTRY_BAD : full ? ENTRY_NO_MEMORY : ENTRY_OK;
}

enum entry_rc entry_read_state(slice snapshot, struct entry_scratch *room, struct stream_state_head *h,
                               slice *blocks)
{
    static const uint8_t magic = 42;
    if (snapshot.len == 0)
        return ENTRY_BAD;
    if (snapshot.ptr[0] != magic)
        return read_json_snapshot(snapshot, room, h, blocks);
    if (!stream_state_get_head(snapshot, h, blocks, NULL, NULL))
        return ENTRY_BAD;
    if (h->deleted == 0)
        *blocks = SLICE_EMPTY;
    return ENTRY_OK;
}
