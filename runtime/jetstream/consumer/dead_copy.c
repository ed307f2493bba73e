#include "jetstream/consumer/dead_copy.h"

#include "base/array.h"
#include "base/header_lines.h"
#include "jetstream/config/copy_rules.h"
#include "jetstream/config/errors.h"
#include "jetstream/config/fields.h"
#include "jetstream/config/js_time.h"
#include "store/format/crypt.h"
#include "store/format/hash.h"

#include <inttypes.h>
#include <midge/headers.h>
#include <midge/subject.h>
#include <sodium.h>
#include <stdio.h>
#include <stdlib.h>
#include <strings.h>

#define OURS "Midge-Dead-Letter-"
#define CRLF SLICE_LIT("\r\n")

unsigned dead_copy_hops(slice hdr)
{
    slice text;
    unsigned hops = 0;
    if (!codec_headers_get_unchecked(hdr, SLICE_LIT(OURS "Hops"), &text) || text.len > 2)
        return 0;
    for (size_t i = 0; i < text.len; i++) {
        if (text.ptr[i] < '0' || text.ptr[i] > '9')
            return 0;
        hops = hops * 10 + (unsigned)(text.ptr[i] - '0');
    }
    return hops;
}

/* ---- writing a dead letter ---- */

static char printable(uint8_t byte)
{
    return (char)(byte < ' ' || byte == 0x7f ? ' ' : byte);
}

static void put_text(struct codec_out *out, const char *name, slice text)
{
    codec_out_put(out, slice_str(name));
    codec_out_put(out, SLICE_LIT(": "));
    for (size_t i = 0; i < text.len; i++)
        codec_out_byte(out, printable(text.ptr[i]));
    codec_out_put(out, CRLF);
}

static void put_number(struct codec_out *out, const char *name, uint64_t value)
{
    char text[24];
    put_text(out, name, slice_make(text, (size_t)snprintf(text, sizeof text, "%" PRIu64, value)));
}

static void put_time(struct codec_out *out, const char *name, int64_t ts)
{
    uint8_t text[64];
    struct codec_out quoted = codec_out_on(text, sizeof text);
    struct codec_json_writer w = codec_json_writer_on(&quoted);
    js_time_write(&w, js_time_at(ts));
    put_text(out, name, slice_make(text + 1, quoted.len - 2));
}

/* Writes the dead letter's Nats-Msg-Id. Its names and times distinguish this message from one with the same
 * sequence in another account, or in a stream or consumer that was deleted and created again. */
static void put_id(struct codec_out *out, const struct dead_origin *o, const struct store_msg *m)
{
    char id[1024], account[8];
    hash_name8(o->account, account);
    int n = snprintf(id, sizeof id, "%.8s.%.*s.%.*s.%" PRIu64 ".%" PRIx64 ".%" PRIx64, account,
                     (int)slice_first(o->stream, 256).len, (const char *)slice_ptr(o->stream),
                     (int)slice_first(o->consumer, 300).len, (const char *)slice_ptr(o->consumer), m->seq,
                     (uint64_t)m->ts, (uint64_t)o->created);
    if (o->nonce > 0)
        n += snprintf(id + n, sizeof id - (size_t)n, ".%" PRIx64, o->nonce);
    put_text(out, "Nats-Msg-Id", slice_make(id, (size_t)n));
}

static bool begins(slice line, const char *prefix)
{
    size_t len = strlen(prefix);
    return line.len >= len && strncasecmp((const char *)line.ptr, prefix, len) == 0;
}

/* Ignores any COPY_PREFIX before the header's name. A dead letter adds one, and a redrive removes one. */
static bool is_header_renamed_in_dead_letter(slice line)
{
    while (begins(line, COPY_PREFIX))
        line = slice_from(line, sizeof COPY_PREFIX - 1);
    return copy_action_for(COPY_DEAD_LETTER, line, NULL) == COPY_RENAME;
}

static void put_original(struct codec_out *out, slice block)
{
    const slice whole = block;
    /* Skips the version line, whose status would make the dead letter look like a status message of the
     * server. */
    (void)header_lines_next(&block);
    while (block.len > 0) {
        slice line = header_lines_next(&block);
        if (line.len == 0 || copy_action_for(COPY_DEAD_LETTER, line, NULL) == COPY_DROP)
            continue;
        /* A line after a bare LF is no header. It gets two prefixes, so that it keeps one after a redrive. */
        for (int n = is_header_renamed_in_dead_letter(line) ? 1 + header_line_follows_bare_lf(whole, line)
                                                            : 0;
             n > 0; n--)
            codec_out_put(out, SLICE_LIT(COPY_PREFIX));
        codec_out_put(out, line);
        codec_out_put(out, CRLF);
    }
}

static slice value_of(slice hdr, const char *name)
{
    slice value;
    return codec_headers_get_unchecked(hdr, slice_str(name), &value) ? value : SLICE_EMPTY;
}

enum { SIGNATURE_BYTES = 16, SIGNATURE_TEXT = 2 * SIGNATURE_BYTES };

/* Writes the HMAC of a dead letter in hexadecimal digits. It leaves out the headers that sources, mirrors and
 * imports add or remove. Returns false on allocation failure. */
static bool make_signature(slice hdr, slice data, slice secret, char text[SIGNATURE_TEXT + 1])
{
    static const char *const names[] = {"Nats-Msg-Id",  OURS "Subject", OURS "Sequence", OURS "Time-Stamp",
                                        OURS "Omitted", OURS "Key",     OURS "Reason"};
    SCOPED_BUF covered = {0};
    uint8_t mac[32];
    for (size_t i = 0; i < countof(names); i++)
        buf_counted(&covered, value_of(hdr, names[i]));
    for ((void)header_lines_next(&hdr); hdr.len > 0;) {
        const slice line = header_lines_next(&hdr);
        if (line.len > 0 && copy_action_for(COPY_REDRIVE, line, NULL) != COPY_DROP &&
            !begins(line, "Midge-Source-Time:"))
            buf_counted(&covered, line);
    }
    buf_counted(&covered, SLICE_EMPTY);
    const bool is_whole = !covered.failed;
    if (is_whole) {
        crypt_kek(secret, buf_view(&covered), slice_make(slice_ptr(data), data.len), mac);
        sodium_bin2hex(text, SIGNATURE_TEXT + 1, mac, SIGNATURE_BYTES);
    }
    return is_whole;
}

/* Adds the signature header to `out`, which must hold exactly one complete header block. */
static void put_signature(struct codec_out *out, slice data, slice secret)
{
    char text[SIGNATURE_TEXT + 1];
    if (!codec_out_ok(out))
        return;
    if (!make_signature(codec_out_slice(out), data, secret, text)) {
        out->len = out->cap + 1; /* This makes codec_out_ok fail for the block. */
        return;
    }
    out->len -= CRLF.len;
    put_text(out, OURS "Signature", slice_str(text));
    codec_headers_end(out);
}

bool dead_copy_is_signed(slice hdr, slice data, const struct dead_origin *o)
{
    char text[SIGNATURE_TEXT + 1];
    const slice given = value_of(hdr, OURS "Signature");
    return o->secret.len > 0 && given.len == SIGNATURE_TEXT && make_signature(hdr, data, o->secret, text) &&
           sodium_memcmp(given.ptr, text, SIGNATURE_TEXT) == 0;
}

bool dead_copy_has_unverified_publisher(slice hdr)
{
    slice value;
    return codec_headers_get_unchecked(hdr, SLICE_LIT(OURS "Unchecked"), &value) ||
           codec_headers_get_unchecked(hdr, SLICE_LIT("Nats-Stream-Source"), &value);
}

void dead_copy_headers(struct codec_out *out, const struct dead_origin *o, const struct store_msg *m)
{
    static const char *const reasons[] = {"max_deliver", "terminated", "expired"};
    codec_headers_begin(out, 0, SLICE_EMPTY);
    put_original(out, o->omitted ? SLICE_EMPTY : m->hdr);
    put_id(out, o, m);
    if (o->domain.len > 0)
        put_text(out, OURS "Domain", o->domain);
    put_text(out, OURS "Stream", o->stream);
    put_text(out, OURS "Consumer", o->consumer);
    put_text(out, OURS "Subject", m->subject);
    put_number(out, OURS "Sequence", m->seq);
    put_time(out, OURS "Time-Stamp", m->ts);
    put_number(out, OURS "Deliveries", o->deliveries);
    put_text(out, OURS "Reason", slice_str(reasons[o->reason]));
    if (o->omitted)
        put_number(out, OURS "Omitted", m->hdr.len + m->data.len);
    if (o->omitted && o->key.len > 0)
        put_text(out, OURS "Key", o->key);
    if (o->detail.len > 0)
        put_text(out, OURS "Detail", slice_first(o->detail, DEAD_DETAIL_MAX));
    put_number(out, OURS "Hops", dead_copy_hops(m->hdr) + 1);
    codec_headers_end(out);
    if (o->secret.len > 0)
        put_signature(out, o->omitted ? SLICE_EMPTY : m->data, o->secret);
}

/* ---- redriving ---- */

static bool read_sequence(slice text, uint64_t *seq)
{
    *seq = 0;
    for (size_t i = 0; i < text.len; i++) {
        if (text.ptr[i] < '0' || text.ptr[i] > '9' || *seq > STORE_SEQUENCE_MAX / 10)
            return false;
        *seq = *seq * 10 + (uint64_t)(text.ptr[i] - '0');
    }
    return *seq > 0 && *seq <= STORE_SEQUENCE_MAX;
}

static bool is_subject(slice s)
{
    bool good = codec_subject_is_valid(s) && !codec_subject_has_wildcard(s);
    for (size_t i = 0; good && i < s.len; i++)
        good = s.ptr[i] > ' ';
    return good;
}

bool dead_copy_is_claimed(slice hdr)
{
    return hdr.len > 0 && value_of(hdr, OURS "Subject").len > 0;
}

bool dead_copy_is_from(slice hdr, slice account, slice domain)
{
    char hash[8];
    if (!dead_copy_is_claimed(hdr))
        return false;
    slice named = value_of(hdr, OURS "Domain");
    hash_name8(account, hash);
    return slice_starts(value_of(hdr, "Nats-Msg-Id"), slice_make(hash, sizeof hash)) &&
           (named.len == 0 || slice_eq(named, domain));
}

bool dead_copy_has_reason(slice hdr, slice text)
{
    const slice detail = value_of(hdr, OURS "Detail");
    return text.len == 0 || slice_eq(value_of(hdr, OURS "Reason"), text) ||
           memmem(slice_ptr(detail), detail.len, text.ptr, text.len) != NULL;
}

void dead_copy_read_origin(slice hdr, slice *stream, slice *consumer)
{
    *stream = value_of(hdr, OURS "Stream");
    *consumer = value_of(hdr, OURS "Consumer");
}

bool dead_copy_has_other_account_or_domain(slice hdr, const struct dead_origin *o)
{
    return slice_eq(value_of(hdr, OURS "Consumer"), o->consumer) &&
           slice_eq(value_of(hdr, OURS "Stream"), o->stream) &&
           !dead_copy_is_from(hdr, o->account, o->domain);
}

bool dead_copy_read(slice hdr, const struct dead_origin *o, struct dead_letter_view *v)
{
    struct js_time stored;
    *v = (struct dead_letter_view){.consumer = value_of(hdr, OURS "Consumer"),
                                   .subject = value_of(hdr, OURS "Subject"),
                                   .id = value_of(hdr, "Nats-Msg-Id"),
                                   .key = value_of(hdr, OURS "Key"),
                                   .omitted = value_of(hdr, OURS "Omitted").len > 0,
                                   .terminated = slice_eq_str(value_of(hdr, OURS "Reason"), "terminated")};
    if (!slice_eq(v->consumer, o->consumer) || !slice_eq(value_of(hdr, OURS "Stream"), o->stream) ||
        !dead_copy_is_from(hdr, o->account, o->domain) || !is_subject(v->subject) ||
        !read_sequence(value_of(hdr, OURS "Sequence"), &v->seq) ||
        !js_time_read(value_of(hdr, OURS "Time-Stamp"), &stored))
        return false;
    v->ts = js_time_ns(stored);
    return true;
}

/* Appends the lines that came from the original, and returns whether there are any. */
static bool put_inherited_headers(struct codec_out *out, slice block, bool restore)
{
    bool any = false;
    (void)header_lines_next(&block);
    while (block.len > 0) {
        slice line = header_lines_next(&block), name = slice_from(line, sizeof COPY_PREFIX - 1);
        if (line.len == 0 || copy_action_for(COPY_REDRIVE, line, NULL) == COPY_DROP)
            continue;
        bool prefixed = begins(line, COPY_PREFIX) && is_header_renamed_in_dead_letter(name);
        codec_out_put(out, restore && prefixed ? name : line);
        codec_out_put(out, CRLF);
        any = true;
    }
    return any;
}

void dead_copy_redrive_headers(struct codec_out *out, const struct dead_letter_view *v, slice hdr)
{
    char seq[32];
    codec_out_put(out, SLICE_LIT(DEAD_REDRIVEN));
    codec_out_put(out, v->consumer);
    codec_out_put(out, slice_make(seq, (size_t)snprintf(seq, sizeof seq, " %" PRIu64 " > > ", v->seq)));
    codec_out_put(out, v->subject);
    codec_out_put(out, CRLF);
    (void)put_inherited_headers(out, hdr, false);
    codec_out_put(out, SLICE_LIT("Nats-Msg-Id: redrive."));
    for (size_t i = 0; i < v->id.len; i++)
        codec_out_byte(out, printable(v->id.ptr[i]));
    codec_out_put(out, CRLF);
    codec_headers_end(out);
}

slice dead_copy_addressee(slice hdr)
{
    if (!slice_starts(hdr, SLICE_LIT(DEAD_REDRIVEN)))
        return SLICE_EMPTY;
    slice rest = slice_from(hdr, sizeof DEAD_REDRIVEN - 1);
    const uint8_t *end = rest.len == 0 ? NULL : memchr(rest.ptr, ' ', rest.len);
    return end == NULL ? SLICE_EMPTY : slice_first(rest, (size_t)(end - rest.ptr));
}

enum store_rc dead_copy_find_last_not_redriven(struct store *s, struct store_filter filter,
                                               struct store_msg *m)
{
    enum store_rc rc = STORE_OK;
    while (rc == STORE_OK && dead_copy_addressee(m->hdr).len > 0)
        rc = m->seq > 1 ? store_prev(s, filter, m->seq - 1, m, NULL) : STORE_EOF;
    return rc == STORE_EOF ? STORE_NOT_FOUND : rc;
}

bool dead_copy_must_sync_before_ack(slice hdr)
{
    return hdr.len > 0 && (dead_copy_addressee(hdr).len > 0 || dead_copy_hops(hdr) > 0);
}

int64_t dead_copy_original_time(slice hdr)
{
    char id[1024], time[17];
    slice value = value_of(hdr, "Nats-Msg-Id");
    (void)snprintf(id, sizeof id, "%.*s", (int)value.len, (const char *)slice_ptr(value));
    bool found = sscanf(id, "redrive.%*[^.].%*[^.].%*[^.].%*[0-9].%16[0-9a-f]", time) == 1;
    return found ? strtoll(time, NULL, 16) : 0;
}

slice dead_copy_redriven_subject(slice hdr)
{
    slice value = dead_copy_addressee(hdr).len > 0 ? value_of(hdr, "Nats-Stream-Source") : SLICE_EMPTY;
    const uint8_t *blank = value.len == 0 ? NULL : memrchr(value.ptr, ' ', value.len);
    slice subject = blank == NULL ? SLICE_EMPTY : slice_from(value, (size_t)(blank - value.ptr) + 1);
    return is_subject(subject) ? subject : SLICE_EMPTY;
}

void dead_copy_original_headers(struct codec_out *out, slice hdr)
{
    size_t start = out->len;
    codec_headers_begin(out, 0, SLICE_EMPTY);
    if (put_inherited_headers(out, hdr, true))
        codec_headers_end(out);
    else if (codec_out_ok(out))
        out->len = start;
}

/* ---- the reply ---- */

struct refusal {
    int64_t err_code;
    slice description;
};
struct pub_ack {
    struct refusal error;
    slice stream;
    uint64_t seq;
    bool has_error;
};

static const struct codec_json_field refusal_rows[] = {
    FIELD(struct refusal, err_code, CODEC_JSON_T_INT, KEEP),
    FIELD(struct refusal, description, CODEC_JSON_T_STRING, KEEP)};
static const struct codec_json_table refusal_table =
    CODEC_JSON_TABLE("server.ApiError", struct refusal, refusal_rows);
static const struct codec_json_field ack_rows[] = {
    CODEC_JSON_FIELD_OBJECT(struct pub_ack, error, has_error, "error", 0, &refusal_table),
    FIELD(struct pub_ack, stream, CODEC_JSON_T_STRING, KEEP),
    FIELD(struct pub_ack, seq, CODEC_JSON_T_UINT, KEEP),
};
static const struct codec_json_table ack_table =
    CODEC_JSON_TABLE("server.JSPubAckResponse", struct pub_ack, ack_rows);

static enum dead_reply refused(char error[DEAD_ERROR_MAX], slice stream, slice why)
{
    (void)snprintf(error, DEAD_ERROR_MAX, "%s%.*s refused the copy: %.*s",
                   stream.len > 0 ? "stream " : "the server", (int)slice_first(stream, 64).len,
                   (const char *)slice_ptr(stream), (int)slice_first(why, 160).len,
                   (const char *)slice_ptr(why));
    for (char *at = error; *at != '\0'; at++)
        *at = printable((uint8_t)*at);
    return DEAD_REFUSED;
}

enum dead_reply dead_copy_read_reply(slice hdr, slice data, char error[DEAD_ERROR_MAX])
{
    uint8_t room[4096];
    struct codec_arena arena = codec_arena_on(room, sizeof room);
    const struct codec_json_options options = {.arena = &arena, .borrow = true};
    struct codec_json_error wrong;
    struct pub_ack ack = {.seq = 0};
    const slice status = SLICE_LIT("NATS/1.0 ");
    bool read = data.len <= sizeof room && codec_json_read(&ack_table, &ack, data, &options, &wrong);
    if (read && ack.has_error) {
        int64_t code = ack.error.err_code;
        bool large = code == JS_ERR_STREAM_MESSAGE_EXCEEDS_MAXIMUM ||
                     code == JS_ERR_STREAM_HEADER_EXCEEDS_MAXIMUM ||
                     slice_eq_str(ack.error.description, store_rc_text(STORE_TOO_LARGE));
        (void)refused(error, ack.stream, ack.error.description);
        return large                                       ? DEAD_TOO_LARGE
               : code == JS_ERR_ACCOUNT_RESOURCES_EXCEEDED ? DEAD_OVER_QUOTA
                                                           : DEAD_REFUSED;
    }
    if (slice_starts(hdr, status))
        return refused(error, SLICE_EMPTY, slice_from(header_lines_next(&hdr), status.len));
    return read && ack.stream.len > 0 && ack.seq > 0 ? DEAD_STORED : DEAD_NOT_A_PUBACK;
}
