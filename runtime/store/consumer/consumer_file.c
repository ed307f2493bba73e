/* o.dat: the consumer state in a file. */
#include "store/consumer/consumer_state.h"

#include "base/duration.h"

#include <stdio.h>

#define MAGIC       22
#define LASTS_TAG   'L' /* before lasts_through, after the fields that the Go server reads */
#define SKIPPED_TAG 'S' /* before skipped_through, after that */
#define FILTERS_TAG 'F' /* before the digest of the filters, after that */
#define REMARKS_TAG 'R' /* before the length of the remarks, after that */
#define BAD_BIT     (1ULL << 63)
#define ENTRY_MIN1  2 /* bytes that an entry takes at least: version 1 has no consumer sequence */
#define ENTRY_MIN2  3
#define ENTRY_USUAL 8 /* bytes of a pending entry among a million */

/* Nearest second, as time is rounded there. */
static int64_t to_second(int64_t ns)
{
    int64_t s = ns / NS_PER_SECOND, rest = ns % NS_PER_SECOND;
    if (rest < 0) {
        s--;
        rest += NS_PER_SECOND;
    }
    return rest >= NS_PER_SECOND / 2 ? s + 1 : s;
}

static void encode_pending(const struct consumer_state *s, int64_t now, struct byte_buf *out)
{
    const struct consumer_position floor = s->floor;
    int64_t base = to_second(now);
    buf_sv(out, base);
    (void)buf_room(out, s->pending.count * ENTRY_USUAL); /* A failure shows in out->failed. */
    for (size_t leaf = 0, count; leaf < s->pending.leaf_count; leaf++) {
        const struct seqmap_entry *e = seqmap_leaf_entries(&s->pending, leaf, &count);
        uint8_t *to = buf_room(out, count * 3 * UV_MAX_BYTES);
        if (to == NULL)
            return;
        for (size_t i = 0; i < count; i++) {
            to += put_uv(to, e[i].key - floor.stream);
            to += put_uv(to, e[i].a - floor.consumer);
            to += put_uv(to, zigzag(wrap_sub(base, e[i].b / NS_PER_SECOND)));
        }
        out->len = (size_t)(to - out->ptr);
    }
}

static void encode_redelivered(const struct consumer_state *s, struct byte_buf *out)
{
    for (size_t leaf = 0, count; leaf < s->redelivered.leaf_count; leaf++) {
        const struct seqmap_entry *e = seqmap_leaf_entries(&s->redelivered, leaf, &count);
        for (size_t i = 0; i < count; i++) {
            buf_uv(out, e[i].key - s->floor.stream);
            buf_uv(out, e[i].a);
        }
    }
}

void consumer_state_encode(const struct consumer_state *s, int64_t now, struct byte_buf *out)
{
    buf_u8(out, MAGIC);
    buf_u8(out, 2);
    buf_uv(out, s->floor.consumer);
    buf_uv(out, s->floor.stream);
    buf_uv(out, s->delivered.consumer);
    buf_uv(out, s->delivered.stream);
    buf_uv(out, s->pending.count);
    if (s->pending.count > 0)
        encode_pending(s, now, out);
    buf_uv(out, s->redelivered.count);
    encode_redelivered(s, out);
    if (s->lasts_through > s->floor.stream) {
        buf_u8(out, LASTS_TAG);
        buf_uv(out, s->lasts_through);
    }
    if (s->skipped_through > 0) {
        buf_u8(out, SKIPPED_TAG);
        buf_uv(out, s->skipped_through);
    }
    if (s->filters != 0) {
        buf_u8(out, FILTERS_TAG);
        buf_uv(out, s->filters);
    }
    SCOPED_BUF remarks = {0};
    remarks_write(&s->remarks, &remarks);
    if (remarks.len > 0) {
        buf_u8(out, REMARKS_TAG);
        buf_uv(out, remarks.len);
        buf_slice(out, buf_view(&remarks));
    }
    out->failed |= remarks.failed;
}

static bool decode_pending(struct consumer_state *s, struct byte_reader *r, unsigned version, uint64_t count)
{
    int64_t base = take_sv(r);
    if (r->bad || count > reader_left(r) / (version == 1 ? ENTRY_MIN1 : ENTRY_MIN2))
        return false;
    s->written_at = version > 1 && base > 0 && base < INT64_MAX / NS_PER_SECOND ? base * NS_PER_SECOND : 0;
    for (uint64_t i = 0; i < count; i++) {
        uint64_t sseq = take_uv(r) + s->floor.stream;
        uint64_t dseq = version == 1 ? 0 : take_uv(r) + s->floor.consumer;
        int64_t t = take_sv(r);
        if (r->bad || sseq == 0)
            return false;
        struct seqmap_entry *e = seqmap_put(&s->pending, sseq);
        e->a = dseq;
        t = version == 1 ? wrap_add(t, base) : wrap_sub(base, t);
        e->b = (int64_t)((uint64_t)t * (uint64_t)NS_PER_SECOND);
        s->waiting += e->b == CONSUMER_WAITING;
        s->held += consumer_is_held(e->b);
    }
    return s->pending.count == count; /* a zeroed sector reads as one sequence many times */
}

/* Drops entries without a count and those that are cut off, as the Go server does. Unlike that server it
 * keeps an entry at the floor itself: that is an exhausted message, which a work queue would otherwise
 * delete. */
static void decode_redelivered(struct consumer_state *s, struct byte_reader *r)
{
    uint64_t count = take_uv(r);
    for (uint64_t i = 0; i < count; i++) {
        uint64_t diff = take_uv(r), deliveries = take_uv(r);
        if (r->bad)
            break;
        if (deliveries == 0 || diff + s->floor.stream == 0)
            continue;
        struct seqmap_entry *e = seqmap_put(&s->redelivered, diff + s->floor.stream);
        e->a = deliveries;
    }
}

static bool decode_body(struct consumer_state *s, struct byte_reader *r, unsigned version)
{
    s->floor.consumer = take_uv(r);
    s->floor.stream = take_uv(r);
    s->delivered.consumer = take_uv(r);
    s->delivered.stream = take_uv(r);
    if (version == 1) {
        if (s->floor.consumer > 1)
            s->delivered.consumer += s->floor.consumer - 1;
        if (s->floor.stream > 1)
            s->delivered.stream += s->floor.stream - 1;
    }
    if (r->bad || ((s->floor.stream | s->delivered.stream) & BAD_BIT) != 0)
        return false;
    uint64_t pending = take_uv(r);
    if (r->bad || (pending > 0 && !decode_pending(s, r, version, pending)))
        return false;
    decode_redelivered(s, r);
    while (!r->bad && reader_left(r) > 0) {
        uint8_t tag = take_u8(r);
        uint64_t value = take_uv(r);
        if (r->bad || (tag != FILTERS_TAG && value > STORE_SEQUENCE_MAX))
            break;
        if (tag == LASTS_TAG)
            s->lasts_through = value;
        else if (tag == SKIPPED_TAG)
            s->skipped_through = value;
        else if (tag == FILTERS_TAG)
            s->filters = value;
        else if (tag != REMARKS_TAG || remarks_read(&s->remarks, take_bytes(r, value)) != STORE_OK)
            break;
    }
    return true;
}

enum store_rc consumer_state_decode(struct consumer_state *s, slice bytes, char *text, size_t cap)
{
    if (bytes.len == 0)
        return STORE_OK;
    struct byte_reader r = byte_reader_of(bytes);
    uint8_t magic = take_u8(&r), version = take_u8(&r);
    if (!r.bad && magic == MAGIC && version != 1 && version != 2) {
        snprintf(text, cap, "unsupported version: %u", version);
        return STORE_BAD_STATE;
    }
    if (!r.bad && magic == MAGIC && decode_body(s, &r, version))
        return STORE_OK;
    snprintf(text, cap, CONSUMER_STATE_CORRUPT);
    consumer_state_free(s);
    return STORE_BAD_STATE;
}
