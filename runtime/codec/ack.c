/* ack.c: acknowledgements and the subjects that ask for them. */
#include "codec/ack_text.h"
#include "codec/bytes.h"
#include "codec/text_lex.h"
#include <midge/refusal.h>

/* White space as Go's TrimSpace has it for ASCII. */
static bool is_space(uint8_t c)
{
    return c == ' ' || (c >= '\t' && c <= '\r');
}

static slice trim(slice s)
{
    while (s.len > 0 && is_space(s.ptr[0]))
        s = slice_from(s, 1);
    while (s.len > 0 && is_space(s.ptr[s.len - 1]))
        s.len--;
    return s;
}

struct codec_ack codec_ack_read(slice payload)
{
    enum codec_ack_kind kind = codec_ack_lex(&payload);
    return (struct codec_ack){kind, kind == CODEC_ACK_UNKNOWN ? payload : trim(payload)};
}

struct delay {
    int64_t delay;
};

static const struct codec_json_field delay_fields[] = {
    CODEC_JSON_FIELD(struct delay, delay, "delay", CODEC_JSON_T_INT, 0),
};
static const struct codec_json_table delay_table =
    CODEC_JSON_TABLE("server.ConsumerNakOptions", struct delay, delay_fields);

bool codec_ack_delay(slice rest, int64_t *ns)
{
    *ns = 0;
    if (rest.len == 0)
        return true;
    if (rest.ptr[0] != '{')
        return codec_duration_read(rest, ns, NULL) == CODEC_DURATION_OK;
    struct delay d = {0};
    struct codec_json_error error;
    const struct codec_json_options options = {.borrow = true};
    bool ok = codec_json_read(&delay_table, &d, rest, &options, &error);
    *ns = ok ? d.delay : 0;
    return ok;
}

enum codec_refusal codec_ack_check(const struct codec_ack *ack)
{
    bool ok = false;
    switch (ack->kind) {
    case CODEC_ACK_ACK:
    case CODEC_ACK_PROGRESS:
        ok = ack->rest.len == 0;
        break;
    case CODEC_ACK_NAK:
    case CODEC_ACK_NEXT:
    case CODEC_ACK_TERM:
        ok = trim(ack->rest).len == ack->rest.len;
        break;
    case CODEC_ACK_UNKNOWN:
        ok = codec_ack_read(ack->rest).kind == CODEC_ACK_UNKNOWN;
        break;
    default:
        return CODEC_REFUSED_KIND;
    }
    return ok ? CODEC_ACCEPTED : CODEC_REFUSED_TEXT;
}

size_t codec_ack_encode(const struct codec_ack *ack, uint8_t *out, size_t cap)
{
    static const slice words[] = {
        [CODEC_ACK_ACK] = {(const uint8_t *)"+ACK", 4},      [CODEC_ACK_NAK] = {(const uint8_t *)"-NAK", 4},
        [CODEC_ACK_PROGRESS] = {(const uint8_t *)"+WPI", 4}, [CODEC_ACK_NEXT] = {(const uint8_t *)"+NXT", 4},
        [CODEC_ACK_TERM] = {(const uint8_t *)"+TERM", 5},    [CODEC_ACK_UNKNOWN] = {NULL, 0},
    };
    if (codec_ack_check(ack) != CODEC_ACCEPTED)
        return 0;
    slice word = words[ack->kind];
    bool blank = word.len > 0 && ack->rest.len > 0;
    size_t n = word.len + (blank ? 1 : 0) + ack->rest.len;
    if (n > cap)
        return n;
    struct sink s = {out, 0};
    sink_put(&s, word);
    if (blank)
        sink_byte(&s, ' ');
    sink_put(&s, ack->rest);
    return n;
}

/* ------------------------------------------------------------------------------------------- ack subjects */

static slice next_token(slice *subject)
{
    const uint8_t *dot = subject->len == 0 ? NULL : memchr(subject->ptr, '.', subject->len);
    size_t n = dot == NULL ? subject->len : (size_t)(dot - subject->ptr);
    slice token = slice_first(*subject, n);
    *subject = slice_from(*subject, dot == NULL ? n : n + 1);
    return token;
}

enum { DIGITS_MAX = 19 }; /* of an int64_t; so many cannot overflow a uint64_t */

/* Appends the eight bytes at `p` to the number if all are digits, as twice in each timestamp. */
static inline bool take_eight_digits(const uint8_t *p, uint64_t *n)
{
    const uint64_t ones = 0x0101010101010101U;
    uint64_t v = bytes_u64le(p) ^ ones * '0';
    if (((v | (v + ones * (0x80 - 10))) & ones * 0x80) != 0)
        return false;
    v = (v * 10 + (v >> 8)) & 0x00ff00ff00ff00ffU;   /* four numbers of two digits */
    v = (v * 100 + (v >> 16)) & 0x0000ffff0000ffffU; /* two of four */
    *n = *n * 100000000 + (uint32_t)(v * 10000 + (v >> 32));
    return true;
}

/* Takes the next token off the subject, but not the dot after it. Returns false unless it is a number that
 * fits an int64_t. `is_long` is only a hint. */
static inline __attribute__((always_inline)) bool take_number(slice *subject, bool is_long, uint64_t *value)
{
    const uint8_t *start = subject->ptr, *end = start + subject->len, *p = start;
    uint64_t n = 0;
    while (is_long && end - p >= 8 && take_eight_digits(p, &n))
        p += 8;
    for (uint64_t digit; p < end && (digit = *p - (uint64_t)'0') <= 9; p++)
        n = n * 10 + digit;
    if (p == start || n > INT64_MAX || (p < end && *p != '.'))
        return false;
    for (; p - start > DIGITS_MAX; start++) {
        if (*start != '0')
            return false;
    }
    *value = n;
    *subject = slice_make(p, (size_t)(end - p));
    return true;
}

/* Takes the dot that ends a number. */
static inline bool take_dot(slice *subject)
{
    if (subject->len == 0)
        return false;
    *subject = slice_make(subject->ptr + 1, subject->len - 1);
    return true;
}

/* Reads the tokens from the stream's name on. Version 2 allows further tokens after them. */
static bool read_reply(slice rest, struct codec_ack_reply *r)
{
    uint64_t timestamp;
    r->stream = next_token(&rest);
    r->consumer = next_token(&rest);
    if (rest.len == 0 || !take_number(&rest, false, &r->delivered) || !take_dot(&rest) ||
        !take_number(&rest, false, &r->stream_seq) || !take_dot(&rest) ||
        !take_number(&rest, false, &r->consumer_seq) || !take_dot(&rest) ||
        !take_number(&rest, true, &timestamp) || !take_dot(&rest) || !take_number(&rest, false, &r->pending))
        return false;
    r->timestamp = (int64_t)timestamp;
    return r->v2 || rest.len == 0;
}

/* Version 1 has nine tokens and version 2 at least eleven, so no subject reads as both. */
bool codec_ack_reply_read(slice subject, struct codec_ack_reply *r)
{
    if (!slice_starts(subject, SLICE_LIT("$JS.ACK.")))
        return false;
    subject = slice_from(subject, 8);
    *r = (struct codec_ack_reply){.v2 = false};
    if (read_reply(subject, r))
        return true;
    r->v2 = true;
    r->domain = next_token(&subject);
    r->account_hash = next_token(&subject);
    return read_reply(subject, r);
}

static void put_reply(struct sink *s, const struct codec_ack_reply *r)
{
    ack_put_names(s, r);
    ack_put_numbers(s, r);
}

/* No subject of this account, stream and consumer is longer. */
static size_t longest_reply(const struct codec_ack_reply *r)
{
    return sizeof "$JS.ACK..." + r->domain.len + r->account_hash.len + r->stream.len + r->consumer.len +
           ACK_NUMBERS_MAX;
}

static bool has_dot(slice name)
{
    return name.len > 0 && memchr(name.ptr, '.', name.len) != NULL;
}

enum codec_refusal codec_ack_reply_check(const struct codec_ack_reply *r)
{
    if (has_dot(r->stream) || has_dot(r->consumer) ||
        (r->v2 && (has_dot(r->domain) || has_dot(r->account_hash))))
        return CODEC_REFUSED_TEXT;
    uint64_t all = r->delivered | r->stream_seq | r->consumer_seq | (uint64_t)r->timestamp | r->pending;
    return all > INT64_MAX ? CODEC_REFUSED_NUMBER : CODEC_ACCEPTED;
}

size_t codec_ack_reply_encode(const struct codec_ack_reply *r, uint8_t *out, size_t cap)
{
    if (codec_ack_reply_check(r) != CODEC_ACCEPTED)
        return 0;
    struct sink s = {NULL, 0};
    if (longest_reply(r) > cap) {
        put_reply(&s, r);
        if (s.len > cap)
            return s.len;
    }
    s = (struct sink){out, 0};
    put_reply(&s, r);
    return s.len;
}

bool codec_ack_reply_split(slice reply, slice *ack, slice *subject)
{
    if (!slice_starts(reply, SLICE_LIT("$JS.ACK.")))
        return false;
    unsigned dots = 0;
    for (size_t i = 0; i < reply.len; i++) {
        if (reply.ptr[i] == '.') {
            dots++;
        } else if (reply.ptr[i] == '@' && dots >= 8) {
            *ack = slice_first(reply, i);
            *subject = slice_from(reply, i + 1);
            return true;
        }
    }
    return false;
}
