#include "http/headers.h"

#include "base/array.h"
#include "base/letter_case.h"
#include "codec/bytes.h"

#include <midge/base64.h>
#include <midge/headers.h>
#include <sodium.h>

#define CLOUD_EVENT_PREFIX "ce-"

enum { SCOPE_BYTES = 18, SCOPE_TEXT = SCOPE_BYTES / 3 * 4 };

static bool is(slice text, const char *word)
{
    return bytes_equal_folded(text, slice_str(word));
}

static bool begins_with(slice text, slice prefix)
{
    return bytes_equal_folded(slice_first(text, prefix.len), prefix);
}

bool http_has_no_control_chars(slice text)
{
    for (size_t i = 0; i < text.len; i++) {
        if ((text.ptr[i] < ' ' && text.ptr[i] != '\t') || text.ptr[i] == 0x7f)
            return false;
    }
    return true;
}

/* ---- the configuration ---- */

/* Returns the prefix of an entry such as "X-GitHub-*" or "X-GitHub-", or an empty slice for a name. */
static slice prefix_of_allow_entry(slice entry)
{
    const uint8_t last = entry.len == 0 ? 0 : entry.ptr[entry.len - 1];
    return last == '*' ? slice_first(entry, entry.len - 1) : last == '-' ? entry : SLICE_EMPTY;
}

const char *http_headers_check_allow_entry(slice entry)
{
    static const char *const credentials[] = {"Authorization", "Proxy-Authorization", "Cookie"};
    static const char *const own_prefixes[] = {"Midge-", "Nmqtt-", "Nats-Trace-", "Nats-Request-Info"};
    const slice prefix = prefix_of_allow_entry(entry), name = prefix.len > 0 ? prefix : entry;
    if (!codec_headers_name_is_valid(name) || memchr(name.ptr, ' ', name.len) != NULL)
        return "is not the name of a header";
    if (memchr(name.ptr, '*', name.len) != NULL)
        return "has a wildcard, which may stand only after a prefix";
    for (size_t i = 0; i < countof(credentials); i++) {
        if (prefix.len > 0 ? begins_with(slice_str(credentials[i]), prefix) : is(name, credentials[i]))
            return "holds credentials";
    }
    for (size_t i = 0; i < countof(own_prefixes); i++) {
        const slice own = slice_str(own_prefixes[i]);
        if (begins_with(name, own) || (prefix.len > 0 && begins_with(own, prefix)))
            return "is the server's own";
    }
    /* Streams need the exact letter case of Nats- headers, which an entry like "Nats-*" does not give. */
    return begins_with(prefix, SLICE_LIT("Nats-")) ? "is a prefix, but each Nats- header must be named"
                                                   : NULL;
}

const char *http_headers_validate_id_header_name(slice name)
{
    return prefix_of_allow_entry(name).len > 0 ? "is a prefix, but each header must be named"
                                               : http_headers_check_allow_entry(name);
}

/* Returns the header's name, or its prefix, as the allow list spells it, or an empty slice if unlisted. */
static slice find_header_in_allow_list(const struct websocket_settings *s, slice name)
{
    slice found =
        begins_with(name, SLICE_LIT(CLOUD_EVENT_PREFIX)) ? SLICE_LIT(CLOUD_EVENT_PREFIX) : SLICE_EMPTY;
    for (size_t i = 0; i < s->passed_header_count; i++) {
        const slice entry = s->passed_headers[i], prefix = prefix_of_allow_entry(entry);
        if (bytes_equal_folded(entry, name))
            return entry;
        if (found.len == 0 && prefix.len > 0 && begins_with(name, prefix))
            found = prefix;
    }
    return found;
}

/* ---- a request ---- */

/* Appends a header's name. `spelling` is the configured name, or prefix, that it matched. That part keeps its
 * case and the rest is lower case, as proxies change the case but NATS clients need it exact. */
static void put_name(struct http_headers *h, slice spelling, slice name, struct codec_out *message)
{
    const slice rest = slice_from(name, spelling.len);
    if (!h->has_block)
        codec_headers_begin(message, 0, SLICE_EMPTY);
    h->has_block = true;
    codec_out_put(message, spelling);
    codec_out_put(message, rest);
    if (codec_out_ok(message))
        text_to_lower(message->ptr + message->len - rest.len, rest.len);
    codec_out_put(message, SLICE_LIT(": "));
}

static void put_value(slice value, struct codec_out *message)
{
    codec_out_put(message, value);
    codec_out_put(message, SLICE_LIT("\r\n"));
}

/* Returns the header's rank among those that can give the message ID (1 is the best), or 0 for any other. */
static size_t message_id_header_rank(const struct websocket_settings *s, slice name)
{
    for (size_t i = 0; i < s->id_header_count; i++) {
        if (bytes_equal_folded(s->id_headers[i], name))
            return i + 1;
    }
    return is(name, "Idempotency-Key") ? s->id_header_count + 1 : 0;
}

/* The IETF draft for Idempotency-Key requires quotes around the key, but most senders omit them. */
static slice unquoted(slice key)
{
    const bool is_quoted = key.len >= 2 && key.ptr[0] == '"' && key.ptr[key.len - 1] == '"';
    return is_quoted ? slice_make(key.ptr + 1, key.len - 2) : key;
}

/* Stores the value in *to and returns NULL, or an error text if the header is empty or repeated. */
static const char *store_unique_header(slice *to, slice value)
{
    if (to->len > 0 || value.len == 0)
        return "a header that identifies the event is empty, or stands twice";
    *to = value;
    return NULL;
}

/* Records a header that contributes to the message ID. Returns NULL, or an error text. */
static const char *record_message_id_header(struct http_headers *h, size_t rank, slice name, slice value)
{
    const char *cause = is(name, CLOUD_EVENT_PREFIX "id")       ? store_unique_header(&h->event_id, value)
                        : is(name, CLOUD_EVENT_PREFIX "source") ? store_unique_header(&h->event_source, value)
                                                                : NULL;
    if (cause != NULL || rank == 0 || (h->key_rank != 0 && rank > h->key_rank))
        return cause;
    if (rank != h->key_rank)
        h->key = SLICE_EMPTY;
    h->key_rank = rank;
    return store_unique_header(&h->key, unquoted(value));
}

const char *http_headers_read(struct http_headers *h, const struct websocket_settings *s, slice name,
                              slice value, struct codec_out *message, int *status)
{
    const bool is_type = is(name, "Content-Type");
    const slice spelling = is_type ? SLICE_LIT("Content-Type") : find_header_in_allow_list(s, name);
    const size_t rank = message_id_header_rank(s, name);
    *status = 400;
    if (spelling.len == 0 && is(name, "Content-Encoding") && !is(value, "identity")) {
        *status = 415;
        return "the body is encoded, and Content-Encoding is not in websocket.http_publish_headers";
    }
    if (spelling.len == 0 && rank == 0)
        return NULL;
    if (!http_has_no_control_chars(value) || !codec_headers_value_is_valid(value))
        return "the value of a header has a control character";
    if (is_type && h->has_type)
        return "the request has more than one Content-Type";
    h->has_type |= is_type;
    if (spelling.len > 0 && is(name, "Nats-Msg-Id"))
        return store_unique_header(&h->own_id, unquoted(value));
    if (spelling.len > 0) {
        put_name(h, spelling, name, message);
        put_value(value, message);
    }
    return record_message_id_header(h, rank, name, value);
}

/* Each part's length is hashed too, so that moving bytes from one part to the next changes the digest. */
static void write_digest_for_message_id(const slice *parts, size_t count, uint8_t text[SCOPE_TEXT])
{
    crypto_generichash_state state;
    uint8_t digest[SCOPE_BYTES];
    /* These calls fail only for an unsupported digest size. */
    crypto_generichash_init(&state, NULL, 0, sizeof digest);
    for (size_t i = 0; i < count; i++) {
        const size_t n = parts[i].len;
        const uint8_t length[] = {(uint8_t)(n >> 24), (uint8_t)(n >> 16), (uint8_t)(n >> 8), (uint8_t)n};
        crypto_generichash_update(&state, length, sizeof length);
        crypto_generichash_update(&state, slice_ptr(parts[i]), n);
    }
    crypto_generichash_final(&state, digest, sizeof digest);
    codec_base64_encode(slice_make(digest, sizeof digest), CODEC_BASE64_URL, text);
}

void http_headers_add_id_and_finish(struct http_headers *h, slice account, slice user, size_t subject_len,
                                    struct codec_out *message)
{
    const slice name = SLICE_LIT("Nats-Msg-Id");
    const bool is_cloud_event = h->key.len == 0 && h->event_source.len > 0;
    const slice key = is_cloud_event ? h->event_id : h->key;
    if (h->own_id.len > 0) {
        put_name(h, name, name, message);
        put_value(h->own_id, message);
    } else if (key.len > 0 && codec_out_ok(message)) {
        const slice parts[] = {account, user, slice_make(message->ptr, subject_len),
                               is_cloud_event ? h->event_source : SLICE_EMPTY};
        uint8_t scope[SCOPE_TEXT];
        write_digest_for_message_id(parts, countof(parts), scope);
        put_name(h, name, name, message);
        codec_out_put(message, slice_make(scope, sizeof scope));
        codec_out_byte(message, ':');
        put_value(key, message);
    }
    if (h->has_block)
        codec_headers_end(message);
}
