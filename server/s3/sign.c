/* AWS Signature Version 4. Every header is signed: AWS refuses an unsigned Content-MD5, and Ceph an unsigned
 * Content-Type.
 *
 * Google Cloud Storage ignores If-None-Match in a write, and refuses its own condition beside any x-amz
 * header. So a conditional write to it uses Google's names for the same algorithm. */
#include "base/array.h"
#include "server/s3/s3_private.h"

#include <openssl/hmac.h>
#include <openssl/sha.h>
#include <sodium.h>
#include <stdarg.h>
#include <time.h>

void s3_printf(struct byte_buf *out, const char *format, ...)
{
    va_list args;
    va_start(args, format);
    size_t len = (size_t)vsnprintf(NULL, 0, format, args);
    va_end(args);
    char *room = (char *)buf_room(out, len + 1);
    if (room == NULL)
        return;
    va_start(args, format);
    vsnprintf(room, len + 1, format, args);
    va_end(args);
    out->len += len;
}

void s3_put_encoded(struct byte_buf *out, slice text, bool is_path)
{
    for (size_t i = 0; i < text.len; i++) {
        uint8_t c = text.ptr[i];
        bool plain = (c >= '0' && c <= '9') || (c >= 'A' && c <= 'Z') || (c >= 'a' && c <= 'z') || c == '-' ||
                     c == '.' || c == '_' || c == '~' || (c == '/' && is_path);
        s3_printf(out, plain ? "%c" : "%%%02X", c);
    }
}

void s3_sha256(slice bytes, char out[S3_HASH_TEXT])
{
    uint8_t digest[SHA256_DIGEST_LENGTH];
    if (SHA256(slice_ptr(bytes), bytes.len, digest) == NULL) /* OpenSSL is faster, but it allocates. */
        crypto_hash_sha256(digest, slice_ptr(bytes), bytes.len);
    sodium_bin2hex(out, S3_HASH_TEXT, digest, sizeof digest);
}

/* Computes the SigV4 chain of HMACs, in which each step's result is the key of the next, and writes the last
 * result in hex. */
static bool hmac_chain(const char *family, const char *secret, const slice *steps, size_t count,
                       char out[S3_HASH_TEXT])
{
    uint8_t key[S3_KEY_MAX + sizeof "GOOG4"], next[SHA256_DIGEST_LENGTH] = {0};
    int len = snprintf((char *)key, sizeof key, "%s%s", family, secret);
    bool ok = true;
    for (size_t i = 0; ok && i < count; i++, len = sizeof next) {
        ok = HMAC(EVP_sha256(), key, len, slice_ptr(steps[i]), steps[i].len, next, NULL) != NULL;
        memcpy(key, next, sizeof next);
    }
    sodium_bin2hex(out, S3_HASH_TEXT, next, sizeof next);
    sodium_memzero(key, sizeof key);
    return ok;
}

struct header {
    const char *name;
    slice value;  /* empty: the request lacks the header */
    bool implied; /* the HTTP client writes it */
};

/* Appends the request's headers to its canonical form, to the list of signed names, and to the lines to send.
 */
static void put_headers(const struct s3_signed *r, const char *stamp, const char *token,
                        struct byte_buf *canonical, struct byte_buf *names, struct byte_buf *lines)
{
    const slice foreign = slice_str(r->for_google ? "x-amz-" : "x-goog-");
    char length[24] = "";
    if (r->content_type.len > 0)
        snprintf(length, sizeof length, "%zu", r->content_length);
    const struct header sorted[] = {
        {"content-length", slice_str(length), true},
        {"content-md5", r->md5, false},
        {"content-type", r->content_type, true},
        {"host", r->host, true},
        {"if-none-match", r->for_google ? SLICE_EMPTY : r->if_none_match, false},
        {"range", r->range, false},
        {"x-amz-content-sha256", slice_str(r->sha256), false},
        {"x-amz-date", slice_str(stamp), false},
        {"x-amz-security-token", slice_str(token), false},
        {"x-amz-server-side-encryption", r->encryption, false},
        {"x-amz-server-side-encryption-aws-kms-key-id", r->kms_key_id, false},
        {"x-goog-content-sha256", slice_str(r->sha256), false},
        {"x-goog-date", slice_str(stamp), false},
        {"x-goog-if-generation-match", r->if_none_match.len > 0 ? SLICE_LIT("0") : SLICE_EMPTY, false},
    };
    for (const struct header *h = sorted; h < sorted + countof(sorted); h++) {
        if (h->value.len == 0 || slice_starts(slice_str(h->name), foreign))
            continue;
        s3_printf(canonical, "%s:%.*s\n", h->name, S3_TEXT(h->value));
        s3_printf(names, "%s%s", names->len > 0 ? ";" : "", h->name);
        if (!h->implied)
            s3_printf(lines, "%s: %.*s\r\n", h->name, S3_TEXT(h->value));
    }
}

void s3_sign(const struct s3_signed *r, const struct s3_credentials *c, struct byte_buf *out)
{
    char stamp[32] = "", hash[S3_HASH_TEXT], signature[S3_HASH_TEXT];
    SCOPED_BUF text = {0}, names = {0};
    const char *family = r->for_google ? "GOOG4" : "AWS4", *service = r->for_google ? "storage" : "s3",
               *kind = r->for_google ? "goog4_request" : "aws4_request";
    struct tm tm;
    const time_t seconds = (time_t)(r->time / NS_PER_SECOND);
    strftime(stamp, sizeof stamp, "%Y%m%dT%H%M%SZ", gmtime_r(&seconds, &tm));

    s3_printf(&text, "%s\n%.*s\n%.*s\n", r->method, S3_TEXT(r->path), S3_TEXT(r->query));
    put_headers(r, stamp, c->token, &text, &names, out);
    s3_printf(&text, "\n%.*s\n%s", S3_TEXT(buf_view(&names)), r->sha256);
    s3_sha256(buf_view(&text), hash);

    text.len = 0;
    s3_printf(&text, "%s-HMAC-SHA256\n%s\n%.8s/%.*s/%s/%s\n%s", family, stamp, stamp, S3_TEXT(r->region),
              service, kind, hash);
    const slice steps[] = {slice_make(stamp, 8), r->region, slice_str(service), slice_str(kind),
                           buf_view(&text)};
    out->failed |=
        !hmac_chain(family, c->secret_key, steps, countof(steps), signature) || text.failed || names.failed;

    s3_printf(out,
              "Authorization: %s-HMAC-SHA256 Credential=%s/%.8s/%.*s/%s/%s, SignedHeaders=%.*s, "
              "Signature=%s\r\n",
              family, c->access_key, stamp, S3_TEXT(r->region), service, kind, S3_TEXT(buf_view(&names)),
              signature);
}
