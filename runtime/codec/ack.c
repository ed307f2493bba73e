/* ack.c: acknowledgements and the subjects that ask for them. */
#include "codec/sink.h"
#include "codec/text_lex.h"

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

size_t codec_ack_encode(const struct codec_ack *ack, uint8_t *out, size_t cap)
{
    static const slice words[] = {
        [CODEC_ACK_ACK] = {(const uint8_t *)"+ACK", 4},      [CODEC_ACK_NAK] = {(const uint8_t *)"-NAK", 4},
        [CODEC_ACK_PROGRESS] = {(const uint8_t *)"+WPI", 4}, [CODEC_ACK_NEXT] = {(const uint8_t *)"+NXT", 4},
        [CODEC_ACK_TERM] = {(const uint8_t *)"+TERM", 5},    [CODEC_ACK_UNKNOWN] = {NULL, 0},
    };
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

/* Takes the next token off the subject, but not the dot after it. Returns false unless it is a number that
 * fits an int64_t. */
static bool take_number(slice *subject, uint64_t *value)
{
    const uint8_t *p = subject->ptr;
    size_t at = 0;
    uint64_t n = 0;
    while (at < subject->len && p[at] == '0')
        at++;
    size_t zeros = at;
    for (unsigned digit; at < subject->len && (digit = p[at] - (unsigned)'0') <= 9; at++)
        n = n * 10 + digit;
    if (at == 0 || at - zeros > DIGITS_MAX || n > INT64_MAX || (at < subject->len && p[at] != '.'))
        return false;
    *value = n;
    *subject = slice_from(*subject, at);
    return true;
}

/* Reads the tokens from the stream's name on. Version 2 allows further tokens after them. */
static bool read_reply(slice rest, struct codec_ack_reply *r)
{
    uint64_t numbers[5];
    r->stream = next_token(&rest);
    r->consumer = next_token(&rest);
    for (size_t i = 0; i < 5; i++) {
        if (i > 0 && rest.len > 0)
            rest = slice_from(rest, 1);
        if (!take_number(&rest, &numbers[i]))
            return false;
    }
    r->delivered = numbers[0];
    r->stream_seq = numbers[1];
    r->consumer_seq = numbers[2];
    r->timestamp = (int64_t)numbers[3];
    r->pending = numbers[4];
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

#define NUMBERS_MAX (5 * sizeof ".18446744073709551615")

static void put_reply(struct sink *s, const struct codec_ack_reply *r)
{
    sink_lit(s, "$JS.ACK.");
    if (r->v2) {
        sink_put(s, r->domain);
        sink_byte(s, '.');
        sink_put(s, r->account_hash);
        sink_byte(s, '.');
    }
    sink_put(s, r->stream);
    sink_byte(s, '.');
    sink_put(s, r->consumer);
    /* The numbers are written from the end, which needs no count of their digits. */
    const uint64_t numbers[] = {r->delivered, r->stream_seq, r->consumer_seq, (uint64_t)r->timestamp,
                                r->pending};
    uint8_t text[NUMBERS_MAX];
    size_t at = sizeof text;
    for (size_t i = sizeof(numbers) / sizeof(numbers[0]); i-- > 0;) {
        at -= sink_digits_in(text, at, numbers[i]).len;
        text[--at] = '.';
    }
    sink_put(s, slice_make(text + at, sizeof text - at));
}

/* No subject of this account, stream and consumer is longer. */
static size_t longest_reply(const struct codec_ack_reply *r)
{
    return sizeof "$JS.ACK..." + r->domain.len + r->account_hash.len + r->stream.len + r->consumer.len +
           NUMBERS_MAX;
}

size_t codec_ack_reply_encode(const struct codec_ack_reply *r, uint8_t *out, size_t cap)
{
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
