#include "mqtt/delivery/sealed.h"

#include "account/permissions.h"
#include "base/array.h"
#include "delivery/api_guard.h"
#include "delivery/import_private.h"
#include "mqtt/delivery/edge.h"
#include "mqtt/delivery/forward.h"
#include "store/format/hash.h"

#include <inttypes.h>
#include <midge/subject.h>
#include <sodium.h>
#include <stdio.h>

#define BASE64 sodium_base64_VARIANT_URLSAFE_NO_PADDING

enum {
    NONCE = crypto_aead_chacha20poly1305_ietf_NPUBBYTES,
    TAG = crypto_aead_chacha20poly1305_ietf_ABYTES,
    TOKEN_AT = REPLY_LEN + 1 + MQTT_NAME_HASH + 1,
    /* The longest text to encrypt: the resulting subject must fit into headers and into a control line. */
    SEALED_TEXT_MAX = 16384,
    REVERSED = 0x80,
};
static_assert(SEALED_KEY == crypto_aead_chacha20poly1305_ietf_KEYBYTES && SEALED_ID * 3 == NONCE * 4);

static struct answer_grant describe_import_used_by_request(const struct sealed_reply *r,
                                                           const struct account *responder,
                                                           const struct account *requestor)
{
    return r->is_reversed ? (struct answer_grant){responder, requestor, r->granted}
                          : (struct answer_grant){requestor, responder, r->granted};
}

/* Appends the nonce, the encrypted reply and its tag, in base64. Times are rounded up to milliseconds. */
static void put_encrypted_token(struct env *env, const struct sealed_reply *r, const uint8_t *key,
                                struct byte_buf *out)
{
    SCOPED_BUF b = {0};
    uint8_t nonce[NONCE];
    env_random(env, nonce, sizeof nonce);
    buf_bytes(&b, nonce, sizeof nonce);
    buf_u8(&b, (uint8_t)(r->response | (r->is_reversed ? REVERSED : 0)));
    buf_uv(&b, (uint64_t)(r->deadline / NS_PER_MS + 1));
    buf_uv(&b, (uint64_t)((r->threshold - 1) / NS_PER_MS + 1));
    buf_uv(&b, r->granted.len);
    buf_slice(&b, r->granted);
    buf_slice(&b, r->topic);
    const size_t plain = b.len - NONCE;
    buf_bytes(&b, (const uint8_t[TAG]){0}, TAG);
    const size_t size = sodium_base64_encoded_len(b.len, BASE64);
    char *text = b.failed ? NULL : (char *)buf_room(out, size);
    if (text != NULL) {
        crypto_aead_chacha20poly1305_ietf_encrypt(b.ptr + NONCE, NULL, b.ptr + NONCE, plain, NULL, 0, NULL,
                                                  nonce, key);
        out->len += strlen(sodium_bin2base64(text, size, b.ptr, b.len, BASE64));
    }
    out->failed |= b.failed;
}

/* Returns whether the Response Topic is allowed as a reply subject. An MQTT publisher's server checks that
 * too, but a NATS client may have written the header. */
static bool is_allowed_reply_subject(struct delivery *d, const struct stored_request *q)
{
    const slice topic = q->reply.topic;
    const bool is_own = q->is_imported && slice_starts(topic, SLICE_LIT("_R_."));
    return codec_subject_is_literal(topic) && !slice_starts(topic, SLICE_LIT("$JS.")) &&
           (is_own || (!permissions_reserved_reply(topic) && !api_guard_reaches_api(d, q->requestor, topic)));
}

void import_put_sealed_reply_subject(struct delivery *d, const struct stored_request *q, struct byte_buf *out)
{
    const struct share *share = account_share(q->requestor);
    char text[REPLY_MEASURED_LEN], hash[MQTT_NAME_HASH];
    slice live;
    if (share == NULL || !is_allowed_reply_subject(d, q))
        return;
    const struct answer_request r = {
        .owner = q->responder,
        .requestor = q->requestor,
        .reply = q->reply.topic,
        .export = q->export,
        .generation = share->generation,
        .grant = describe_import_used_by_request(&q->reply, q->responder, q->requestor),
        .response = q->reply.response,
        .threshold = q->reply.threshold};
    struct answer *answer = import_expect_response(d, &r, text, &live);
    out->failed |= answer == NULL;
    if (answer == NULL)
        return;
    import_request_sent(d, r.owner, answer, true);
    buf_slice(out, live);
    if (q->key == NULL || q->reply.topic.len + q->reply.granted.len > SEALED_TEXT_MAX)
        return;
    hash_name8(q->requestor->name, hash);
    buf_u8(out, '.');
    buf_bytes(out, hash, sizeof hash);
    buf_u8(out, '.');
    put_encrypted_token(d->host->env, &q->reply, q->key, out);
}

slice import_get_sealed_reply_token(slice subject)
{
    const bool is_sealed = subject.len > TOKEN_AT + SEALED_ID && slice_starts(subject, SLICE_LIT("_R_.")) &&
                           subject.ptr[REPLY_LEN] == '.' && subject.ptr[TOKEN_AT - 1] == '.';
    return is_sealed ? slice_from(subject, TOKEN_AT) : SLICE_EMPTY;
}

static int64_t read_millis_as_nanos(struct byte_reader *r)
{
    const uint64_t ms = take_uv(r);
    return ms < INT64_MAX / NS_PER_MS ? (int64_t)ms * NS_PER_MS : INT64_MAX;
}

bool import_decrypt_reply(slice token, const uint8_t key[SEALED_KEY], struct byte_buf *room,
                          struct sealed_reply *out)
{
    uint8_t *b = buf_room(room, token.len);
    size_t len;
    if (b == NULL ||
        sodium_base642bin(b, token.len, (const char *)token.ptr, token.len, NULL, &len, NULL, BASE64) != 0 ||
        len <= NONCE + TAG ||
        crypto_aead_chacha20poly1305_ietf_decrypt(b + NONCE, NULL, NULL, b + NONCE, len - NONCE, NULL, 0, b,
                                                  key) != 0)
        return false;
    struct byte_reader r = byte_reader_of(slice_make(b + NONCE, len - NONCE - TAG));
    const uint8_t kind = take_u8(&r);
    out->response = (enum share_response)(kind & ~REVERSED);
    out->is_reversed = (kind & REVERSED) != 0;
    out->deadline = read_millis_as_nanos(&r);
    out->threshold = read_millis_as_nanos(&r);
    out->granted = take_bytes(&r, take_uv(&r));
    out->topic = take_bytes(&r, reader_left(&r));
    return !r.bad;
}

bool import_still_exists_for_reply(const struct sealed_reply *r, const struct account *responder,
                                   const struct account *requestor)
{
    struct answer a = {.grant = describe_import_used_by_request(r, responder, requestor),
                       .granted_in = UINT64_MAX};
    return answer_is_granted(&a);
}

/* Tells $MQTT_msgs of a response without a stored copy, so that it counts against the export's response type
 * (sealed.h). The report has a "$" topic, which no session's filter matches. */
void import_tell_mqtt_msgs_of_response(struct delivery *d, struct account *responder, const struct answer *a,
                                       slice subject, bool is_last)
{
    const bool is_singleton = a->response == SHARE_SINGLETON;
    char hdr[sizeof MQTT_SYNCED_HEAD + sizeof SEALED_ID_PREFIX + SEALED_ID + 48], span[24] = "";
    struct message_sizes sizes;
    if (!is_singleton)
        snprintf(span, sizeof span, "-%" PRId64, is_last ? 0 : env_wall_ns(d->host->env) / SEALED_NOTE_SPAN);
    snprintf(hdr, sizeof hdr, MQTT_SYNCED_HEAD "Nats-Msg-Id:" SEALED_ID_PREFIX "%.*s%s\r\n\r\n", SEALED_ID,
             (const char *)import_get_sealed_reply_token(subject).ptr, span);
    SCOPED_OUT to =
        MUST_JOIN(SLICE_LIT("$MQTT.msgs.$"), is_singleton ? SLICE_LIT("MQTT.responded") : subject);
    struct message note = {.subject = codec_out_slice(&to),
                           .hdr = slice_str(hdr),
                           .data = is_last ? SLICE_LIT(SEALED_END) : SLICE_EMPTY};
    message_sizes(&note, &sizes);
    delivery_publish_inside(d, &(struct origin){.from = FROM_INTERNAL},
                            is_singleton ? a->requestor : responder, &note);
}
