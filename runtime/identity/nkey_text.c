/* A post-quantum key begins with its kind's letter, "PQ" and the algorithm's letter. These fill the first 20
 * bits of a three-byte header. The next bit is set in an ID. A seed's four-byte header starts with "S". */
#include "identity/nkey_text.h"

#include "codec/nkeys_text.h"
#include <openssl/crypto.h>
#include <openssl/evp.h>

enum { HEADER = 3, SEED_HEADER = 4, CHECKSUM = 2, WRAPPED_MAX = HEADER + NKEY_RAW_MAX + CHECKSUM };
enum { LETTER_P = 15, LETTER_Q = 16, LETTER_S = 18 };

static const struct {
    const char *name, *hash;
    uint8_t letter;
    uint32_t digit; /* the base32 value of the algorithm's letter */
    size_t raw, digest;
} algs[NKEY_ALGS] = {
    [NKEY_CLASSICAL] = {.name = "ed25519", .raw = CODEC_NKEY_KEY},
    [NKEY_ML_DSA_44] = {"ML-DSA-44", "SHA256", '2', 26, 1312, 32},
    [NKEY_ML_DSA_65] = {"ML-DSA-65", "SHA384", '3', 27, 1952, 48},
    [NKEY_ML_DSA_87] = {"ML-DSA-87", "SHA512", '5', 29, 2592, 64},
    [NKEY_X_WING] = {"X-Wing", "SHA256", 'W', 22, 1216 + 1312, 32},
};

enum nkey_alg nkey_alg_of(slice text)
{
    for (int a = NKEY_ML_DSA_44; text.len > 3 && a < NKEY_ALGS; a++) {
        if (text.ptr[1] == 'P' && text.ptr[2] == 'Q' && text.ptr[3] == algs[a].letter)
            return (enum nkey_alg)a;
    }
    return NKEY_CLASSICAL;
}

const char *nkey_alg_name(enum nkey_alg alg)
{
    return algs[alg].name;
}

size_t nkey_public_key_size(enum nkey_alg alg)
{
    return algs[alg].raw;
}

/* Returns the 20 bits that base32 writes as the first four letters of a post-quantum key. */
static uint32_t encode_key_prefix(enum codec_nkey_kind kind, enum nkey_alg alg)
{
    return (uint32_t)kind << 12 | LETTER_P << 10 | LETTER_Q << 5 | algs[alg].digit;
}

static void put_header(uint8_t *to, uint32_t bits, size_t size)
{
    for (size_t i = 0; i < size; i++)
        to[i] = (uint8_t)(bits >> 8 * (size - 1 - i));
}

/* Sets *kind from the first letter. Returns false if that kind of key cannot use `alg`. */
static bool read_key_kind(slice text, enum nkey_alg alg, enum codec_nkey_kind *kind)
{
    const int first = text.ptr != NULL && text.len > 0 ? text.ptr[0] : 'Z';
    *kind = (enum codec_nkey_kind)((first - 'A') * 8 & 0xff);
    return alg == NKEY_X_WING ? first == 'X' : first != 0 && strchr("ACNOU", first) != NULL;
}

/* Decodes the `len` bytes after the header to `to`. Returns false unless the text is in canonical form. */
static bool decode_key_bytes(slice text, uint32_t header, size_t header_size, uint8_t *to, size_t len)
{
    uint8_t raw[WRAPPED_MAX];
    char again[NKEY_TEXT_MAX];
    bool ok = codec_nkey_decode_with_crc(text, raw, sizeof raw) == header_size + len;
    put_header(raw, header, header_size);
    ok = ok && slice_eq(text, slice_make(again, codec_nkey_encode_with_crc(raw, header_size + len, again)));
    if (ok)
        memcpy(to, raw + header_size, len);
    OPENSSL_cleanse(raw, SEED_HEADER + CODEC_NKEY_KEY);
    OPENSSL_cleanse(again, NKEY_LONG_SEED);
    return ok;
}

static slice wrap(uint32_t header, const uint8_t *bytes, size_t len, char *room)
{
    uint8_t raw[WRAPPED_MAX];
    put_header(raw, header, HEADER);
    memcpy(raw + HEADER, bytes, len);
    return slice_make(room, codec_nkey_encode_with_crc(raw, HEADER + len, room));
}

bool nkey_read_public(slice text, struct nkey_public *key)
{
    key->alg = nkey_alg_of(text);
    key->len = algs[key->alg].raw;
    if (key->alg == NKEY_CLASSICAL)
        return codec_nkey_decode_public(text, &key->kind, key->raw);
    return read_key_kind(text, key->alg, &key->kind) &&
           decode_key_bytes(text, encode_key_prefix(key->kind, key->alg) << 4, HEADER, key->raw, key->len);
}

bool nkey_read_seed(slice text, struct nkey_seed *seed)
{
    seed->alg = nkey_alg_of(slice_from(text, 1));
    if (seed->alg == NKEY_CLASSICAL)
        return codec_nkey_decode_seed(text, &seed->kind, seed->secret);
    return read_key_kind(slice_from(text, 1), seed->alg, &seed->kind) &&
           decode_key_bytes(text, (uint32_t)LETTER_S << 27 | encode_key_prefix(seed->kind, seed->alg) << 7,
                            SEED_HEADER, seed->secret, sizeof seed->secret);
}

slice nkey_write_public(const struct nkey_public *key, char room[NKEY_TEXT_MAX])
{
    if (key->alg != NKEY_CLASSICAL)
        return wrap(encode_key_prefix(key->kind, key->alg) << 4, key->raw, key->len, room);
    codec_nkey_encode_public(key->kind, key->raw, room);
    return slice_make(room, CODEC_NKEY_PUBLIC);
}

bool nkey_is_public_key(slice text, enum codec_nkey_kind kind)
{
    struct nkey_public key;
    return nkey_alg_of(text) == NKEY_CLASSICAL ? codec_nkey_is(text, kind)
                                               : nkey_read_public(text, &key) && key.kind == kind;
}

bool nkey_is_id(slice text, enum codec_nkey_kind kind)
{
    uint8_t digest[NKEY_DIGEST_MAX];
    enum codec_nkey_kind found;
    const enum nkey_alg alg = nkey_alg_of(text);
    if (alg == NKEY_CLASSICAL)
        return text.len == CODEC_NKEY_PUBLIC && codec_nkey_decode_public(text, &found, digest) &&
               found == kind;
    return read_key_kind(text, alg, &found) && found == kind &&
           decode_key_bytes(text, encode_key_prefix(kind, alg) << 4 | 8, HEADER, digest, algs[alg].digest);
}

size_t nkey_digest(const struct nkey_public *key, uint8_t digest[NKEY_DIGEST_MAX])
{
    uint8_t raw[HEADER + NKEY_RAW_MAX];
    size_t len = 0;
    put_header(raw, encode_key_prefix(key->kind, key->alg) << 4, HEADER);
    memcpy(raw + HEADER, key->raw, key->len);
    return EVP_Q_digest(NULL, algs[key->alg].hash, NULL, raw, HEADER + key->len, digest, &len) == 1 ? len : 0;
}

slice nkey_id(slice text, char room[NKEY_ID_MAX])
{
    struct nkey_public key;
    uint8_t digest[NKEY_DIGEST_MAX];
    const bool is_long = nkey_alg_of(text) != NKEY_CLASSICAL && nkey_read_public(text, &key);
    const size_t len = is_long ? nkey_digest(&key, digest) : 0;
    return len == 0 ? text : wrap(encode_key_prefix(key.kind, key.alg) << 4 | 8, digest, len, room);
}
