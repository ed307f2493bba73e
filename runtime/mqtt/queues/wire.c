#include "mqtt/queues/wire.h"

#include "account/permissions.h"
#include "mqtt/delivery/bridge.h"

#include "account/read_rules.h"
#include "store/store.h"
#include <midge/subject.h>

enum { VERSION_PLAIN = 1, VERSION_RULES = 2 };
enum {
    FLAG_PARENT = 1,
    FLAG_PAUSED = 2,
    FLAG_POSITION = 4,
    FLAG_RESUMES = 8,
    FLAG_RESTRICTED = 16,
    FLAG_INHERITS = 32,
    FLAG_RULES = 64 /* The filter's subject is RULES_PREFIX and an encoded chunk of the read permissions. */
};

#define RULES_PREFIX "$MQTT.rules."

static void put_text(struct byte_buf *b, slice text)
{
    buf_uv(b, text.len);
    buf_slice(b, text);
}

static slice take_text(struct byte_reader *r)
{
    return take_bytes(r, take_uv(r));
}

static bool is_alphanumeric(slice text)
{
    for (size_t i = 0; i < text.len; i++) {
        uint8_t b = text.ptr[i];
        if ((b < '0' || b > '9') && ((b | 0x20) < 'a' || (b | 0x20) > 'z'))
            return false;
    }
    return text.len > 0;
}

bool queue_name_is_valid(slice name)
{
    return name.len == QUEUE_NAME && is_alphanumeric(name);
}

bool queue_inbox_is_valid(slice inbox)
{
    char room[MQTT_BRIDGE_SUBJECT_MAX];
    const slice bridge = mqtt_bridge_name_in_subject(inbox, MQTT_BRIDGE_IN),
                plain = is_alphanumeric(bridge) ? mqtt_bridge_unwrap(inbox, MQTT_BRIDGE_IN, room) : inbox;
    return inbox.len <= QUEUE_INBOX_MAX && slice_starts(plain, SLICE_LIT(QUEUES_INBOX)) &&
           is_alphanumeric(slice_from(plain, sizeof QUEUES_INBOX - 1));
}

void queue_spec_write(struct byte_buf *b, const struct queue_spec *s)
{
    const bool has_rules = s->rules.len > 0 && s->rules.len <= QUEUE_SHORT_RULES_MAX;
    buf_u8(b, has_rules ? VERSION_RULES : VERSION_PLAIN);
    buf_slice(b, s->name);
    put_text(b, slice_first(s->label, QUEUE_LABEL_MAX));
    buf_uv(b, s->session);
    buf_uv(b, s->fence);
    buf_uv(b, s->dropped);
    buf_u8(b, s->may_create);
    put_text(b, s->inbox);
    buf_uv(b, s->credit.messages);
    buf_uv(b, s->credit.bytes);
    if (has_rules)
        put_text(b, s->rules);
}

void queue_filter_write(struct byte_buf *b, const struct queue_filter_spec *f)
{
    buf_u8(b, (uint8_t)((f->parent ? FLAG_PARENT : 0) | (f->paused ? FLAG_PAUSED : 0) |
                        (f->has_position ? FLAG_POSITION : 0) | (f->resumes ? FLAG_RESUMES : 0) |
                        (f->restricted ? FLAG_RESTRICTED : 0) | (f->inherits ? FLAG_INHERITS : 0)));
    buf_uv(b, f->has_position || f->resumes ? f->position : 0);
    put_text(b, f->subject);
}

bool queue_filter_next(struct byte_reader *r, struct queue_filter_spec *f)
{
    if (reader_left(r) == 0)
        return false;
    uint8_t flags = take_u8(r);
    f->parent = flags & FLAG_PARENT;
    f->paused = flags & FLAG_PAUSED;
    f->has_position = flags & FLAG_POSITION;
    f->resumes = flags & FLAG_RESUMES;
    f->restricted = flags & FLAG_RESTRICTED;
    f->inherits = flags & FLAG_INHERITS;
    f->position = take_uv(r);
    f->subject = take_text(r);
    return !r->bad;
}

bool queue_spec_read(slice bytes, struct queue_spec *s)
{
    struct byte_reader r = byte_reader_of(bytes);
    struct queue_filter_spec f;
    uint8_t version = take_u8(&r);
    if (version != VERSION_PLAIN && version != VERSION_RULES)
        return false;
    s->name = take_bytes(&r, QUEUE_NAME);
    s->label = take_text(&r);
    s->session = take_uv(&r);
    s->fence = take_uv(&r);
    s->dropped = take_uv(&r);
    s->may_create = take_u8(&r) != 0;
    s->inbox = take_text(&r);
    s->credit.messages = take_uv(&r);
    s->credit.bytes = take_uv(&r);
    s->rules = version == VERSION_RULES ? take_text(&r) : SLICE_EMPTY;
    s->filters = slice_make(r.p, reader_left(&r));
    for (s->filter_count = 0; queue_filter_next(&r, &f); s->filter_count++) {
        if (!codec_subject_is_subscription(f.subject) || f.position > STORE_SEQUENCE_MAX)
            return false;
    }
    return !r.bad && s->rules.len <= QUEUE_SHORT_RULES_MAX && read_rules_are_valid(s->rules) &&
           is_alphanumeric(s->name) && s->label.len <= QUEUE_LABEL_MAX && s->fence <= STORE_SEQUENCE_MAX &&
           (s->inbox.len == 0 || queue_inbox_is_valid(s->inbox));
}

/* Appends read permissions that exceed QUEUE_SHORT_RULES_MAX, in chunks that are encoded as filters. Each
 * chunk begins with its offset, so no two of these filters are equal. */
void queue_spec_put_long_permissions(struct byte_buf *b, const struct queue_spec *s)
{
    enum { PIECE = 512 };
    for (size_t at = 0; s->rules.len > QUEUE_SHORT_RULES_MAX && at < s->rules.len; at += PIECE) {
        const slice text = slice_first(slice_from(s->rules, at), PIECE);
        uint8_t piece[sizeof(uint64_t) + PIECE];
        const size_t size = sizeof(uint64_t) + text.len;
        put_u64(piece, at);
        memcpy(piece + sizeof(uint64_t), text.ptr, text.len);
        buf_u8(b, FLAG_RULES);
        buf_uv(b, 0);
        buf_uv(b, sizeof RULES_PREFIX - 1 + 2 * size);
        buf_slice(b, SLICE_LIT(RULES_PREFIX));
        for (size_t i = 0; i < size; i++) {
            buf_u8(b, (uint8_t)('a' + (piece[i] >> 4)));
            buf_u8(b, (uint8_t)('a' + (piece[i] & 15)));
        }
    }
}

bool queue_spec_extract_long_permissions(struct queue_spec *s, struct byte_buf *room)
{
    struct byte_reader r = byte_reader_of(s->filters);
    struct queue_filter_spec f;
    size_t filters = 0;
    while (reader_left(&r) > 0 && !(r.p[0] & FLAG_RULES) && queue_filter_next(&r, &f))
        filters++;
    if (reader_left(&r) == 0)
        return true;
    s->filters = slice_first(s->filters, s->filters.len - reader_left(&r));
    s->filter_count = filters;
    while (queue_filter_next(&r, &f)) {
        const uint8_t *letters = f.subject.ptr;
        for (size_t i = sizeof RULES_PREFIX - 1 + 2 * sizeof(uint64_t); i + 1 < f.subject.len; i += 2)
            buf_u8(room,
                   (uint8_t)((letters[i] - (unsigned)'a') << 4 | ((letters[i + 1] - (unsigned)'a') & 15)));
    }
    s->rules = room->failed ? SLICE_EMPTY : buf_view(room);
    return !room->failed && s->rules.len <= QUEUE_RULES_MAX && read_rules_are_valid(s->rules);
}

void queue_write_request_part(struct byte_buf *b, const struct queue_part *p)
{
    buf_u64(b, p->request);
    buf_uv(b, p->offset);
    buf_uv(b, p->total);
    buf_slice(b, p->bytes);
}

bool queue_request_part_read(slice bytes, struct queue_part *p)
{
    struct byte_reader r = byte_reader_of(bytes);
    p->request = take_u64(&r);
    p->offset = take_uv(&r);
    p->total = take_uv(&r);
    p->bytes = take_bytes(&r, reader_left(&r));
    return !r.bad && p->bytes.len > 0 && p->offset < p->total && p->bytes.len <= p->total - p->offset;
}

void queue_ack_write(struct byte_buf *b, const struct queue_ack *a)
{
    buf_slice(b, a->name);
    buf_uv(b, a->ticket);
    buf_uv(b, a->floor);
    buf_uv(b, a->credit.messages);
    buf_uv(b, a->credit.bytes);
    buf_u8(b, a->leaves);
    if (a->unsent_from != 0)
        buf_uv(b, a->unsent_from);
}

bool queue_ack_read(slice bytes, struct queue_ack *a)
{
    struct byte_reader r = byte_reader_of(bytes);
    if (bytes.len < QUEUE_NAME)
        return false;
    a->name = take_bytes(&r, QUEUE_NAME);
    a->ticket = take_uv(&r);
    a->floor = take_uv(&r);
    a->credit.messages = take_uv(&r);
    a->credit.bytes = take_uv(&r);
    a->leaves = take_u8(&r) != 0;
    a->unsent_from = reader_left(&r) > 0 ? take_uv(&r) : 0;
    return !r.bad;
}

/* A struct queue_order is encoded in the letters "a" to "p", four bits each, the lowest first. Every write of
 * a publisher has one, so the letters are converted eight at a time. */
#define EIGHT_A UINT64_C(0x6161616161616161)
#define NIBBLES UINT64_C(0x0f0f0f0f0f0f0f0f)
#define BYTES   UINT64_C(0x00ff00ff00ff00ff)
#define HALVES  UINT64_C(0x0000ffff0000ffff)

static void encode_u32_as_letters(uint8_t out[8], uint32_t value)
{
    uint64_t x = (value | (uint64_t)value << 16) & HALVES;
    x = (x | x << 8) & BYTES;
    put_u64(out, ((x | x << 4) & NIBBLES) + EIGHT_A);
}

/* Sets bits in *bad for any byte other than the letters "a" to "p". */
static uint32_t decode_u32_from_letters(const uint8_t text[8], uint64_t *bad)
{
    uint64_t x = get_u64(text) - EIGHT_A;
    *bad |= x & ~NIBBLES;
    x = (x | x >> 4) & BYTES;
    x = (x | x >> 8) & HALVES;
    return (uint32_t)(x | x >> 16);
}

slice queue_order_write(const struct queue_order *o, uint8_t out[QUEUE_ORDER_TEXT])
{
    encode_u32_as_letters(out, (uint32_t)o->publisher);
    encode_u32_as_letters(out + 8, (uint32_t)(o->publisher >> 32));
    encode_u32_as_letters(out + 16, o->number);
    encode_u32_as_letters(out + 24, o->store);
    out[32] = (uint8_t)('a' + (o->is_first ? 1 : 0) + (o->was_refused ? 2 : 0));
    return slice_make(out, QUEUE_ORDER_TEXT);
}

enum {
    KIND = sizeof ".MS." - 1,
    TAIL = KIND + QUEUE_ORDER_TEXT + 23 /* The 23 bytes are the subject's last token and its dot. */
};

bool queue_order_read(slice reply, struct queue_order *o)
{
    if (reply.len < TAIL || !slice_starts(slice_from(reply, reply.len - TAIL), SLICE_LIT(".MS.")))
        return false;
    const uint8_t *text = reply.ptr + reply.len - TAIL + KIND;
    const unsigned flags = text[32] - (unsigned)'a';
    uint64_t bad = flags & ~15u;
    const uint64_t low = decode_u32_from_letters(text, &bad), high = decode_u32_from_letters(text + 8, &bad);
    const uint32_t number = decode_u32_from_letters(text + 16, &bad),
                   store = decode_u32_from_letters(text + 24, &bad);
    if (bad != 0)
        return false;
    *o = (struct queue_order){store, high << 32 | low, number, flags & 1, flags & 2};
    return true;
}

enum { MARK = 10 };

static slice write_relay_mark(uint32_t store, uint8_t out[MARK])
{
    out[0] = '.';
    out[1] = '_';
    for (unsigned i = 2; i < MARK; i++, store >>= 4)
        out[i] = (uint8_t)('a' + (store & 15));
    return slice_make(out, MARK);
}

void queue_order_mark_relayed(slice reply, uint32_t store, struct byte_buf *out)
{
    uint8_t mark[MARK];
    buf_slice(out, slice_first(reply, reply.len - TAIL));
    buf_slice(out, write_relay_mark(store, mark));
    buf_slice(out, slice_from(reply, reply.len - TAIL));
}

bool queue_order_is_relayed(slice reply, uint32_t store)
{
    uint8_t mark[MARK];
    return reply.len >= TAIL + MARK &&
           slice_starts(slice_from(reply, reply.len - TAIL - MARK), write_relay_mark(store, mark));
}

/* ---- hooks ---- */

bool queues_is_subject_denied(const struct permissions *p, slice subject)
{
    if (slice_starts(subject, SLICE_LIT(QUEUES_TOPICS)))
        return permissions_forbids(p, slice_from(subject, sizeof QUEUES_TOPICS - 1));
    if (codec_subject_matches(SLICE_LIT(QUEUES_ADDRESS "*.info"), subject))
        return permissions_forbids(p, SLICE_LIT("$JS.API.CONSUMER.INFO." QUEUES_STREAM ".queue"));
    if (slice_starts(subject, SLICE_LIT(QUEUES_ADDRESS)))
        return permissions_forbids(p, SLICE_LIT("$JS.API.CONSUMER.DELETE." QUEUES_STREAM ".queue"));
    /* Retained and staged messages, wills and deliveries can name any topic in their headers or payload. */
    return permissions_forbids_some(p);
}

slice queues_limit_purge_to_topics(slice filter)
{
    const slice all = SLICE_LIT(QUEUES_TOPICS ">"), flat = SLICE_LIT(QUEUES_TOPICS "*");
    if (filter.len == 0 || codec_subject_subset(all, filter))
        return all;
    if (!codec_subject_collide(filter, SLICE_LIT(QUEUES_ENTRIES "*")))
        return filter;
    return codec_subject_subset(flat, filter) ? flat : SLICE_LIT("$MQTT.nothing");
}
