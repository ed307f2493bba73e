/* The keys of a stream's objects (manifest.h). */
#include "tier/manifest.h"

#include <inttypes.h>
#include <sodium.h>
#include <stdio.h>

enum { NAME_KEPT = 120, DIGEST_KEPT = 16 };

static bool is_plain(uint8_t c)
{
    return (c >= '0' && c <= '9') || (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || c == '-' || c == '_';
}

/* Writes a name and a slash, with bytes that are not plain as =XX. A long name is cut and ends in "==" and a
 * digest, so different names stay different. */
static char *put_name(char *out, slice name)
{
    uint8_t digest[crypto_hash_sha256_BYTES];
    const char *start = out;
    size_t i = 0;
    for (; i < name.len && out - start < NAME_KEPT; i++)
        out += snprintf(out, 4, is_plain(name.ptr[i]) ? "%c" : "=%02X", name.ptr[i]);
    if (i < name.len) {
        crypto_hash_sha256(digest, name.ptr, name.len);
        out += snprintf(out, 3, "==");
        for (i = 0; i < DIGEST_KEPT; i++)
            out += snprintf(out, 3, "%02x", digest[i]);
    }
    *out = '/';
    return out + 1;
}

void tier_prefix(slice account, slice stream, uint64_t id, char out[TIER_PREFIX_MAX])
{
    snprintf(put_name(put_name(out, account), stream), TIER_ID_LEN + 1, "%016" PRIx64, id);
}

bool tier_id_parse(slice text, uint64_t *out)
{
    static const char digits[] = "0123456789abcdef";
    *out = 0;
    for (size_t i = 0; i < text.len; i++) {
        const char *digit = memchr(digits, text.ptr[i], sizeof digits - 1);
        if (digit == NULL)
            return false;
        *out = *out << 4 | (uint64_t)(digit - digits);
    }
    return text.len == TIER_ID_LEN;
}

bool tier_prefix_is_valid(slice text)
{
    size_t slashes = 0, part = 0;
    uint64_t id;
    for (size_t i = 0; i < text.len; i++) {
        if (text.ptr[i] == '/' && i > part) {
            slashes++;
            part = i + 1;
        } else if (!is_plain(text.ptr[i]) && text.ptr[i] != '=') {
            return false;
        }
    }
    return text.len < TIER_PREFIX_MAX && slashes == 2 && tier_id_parse(slice_from(text, part), &id);
}

void tier_marker_key(const char *prefix, struct tier_object o, const char *suffix, char out[BUCKET_KEY_MAX])
{
    snprintf(out, BUCKET_KEY_MAX, "%s/%016" PRIx64 "-%016" PRIx64 "%s", prefix, o.version, o.nonce, suffix);
}

void tier_key(const char *prefix, struct tier_object o, char out[BUCKET_KEY_MAX])
{
    tier_marker_key(prefix, o, o.is_checkpoint ? ".ckpt" : ".seg", out);
}

void tier_owner_key(const char *prefix, uint32_t recovery, char out[BUCKET_KEY_MAX])
{
    snprintf(out, BUCKET_KEY_MAX, "%s/%" PRIu32 ".owner", prefix, recovery);
}

bool tier_object_parse(slice name, struct tier_object *out)
{
    enum { SUFFIX_AT = 2 * TIER_ID_LEN + 1 };
    if (name.len <= SUFFIX_AT || name.ptr[TIER_ID_LEN] != '-')
        return false;
    out->is_checkpoint = slice_eq_str(slice_from(name, SUFFIX_AT), ".ckpt");
    return (out->is_checkpoint || slice_eq_str(slice_from(name, SUFFIX_AT), ".seg")) &&
           tier_id_parse(slice_first(name, TIER_ID_LEN), &out->version) && out->version > 0 &&
           out->version < STORE_SEQUENCE_MAX / 2 &&
           tier_id_parse(slice_make(name.ptr + TIER_ID_LEN + 1, TIER_ID_LEN), &out->nonce);
}
