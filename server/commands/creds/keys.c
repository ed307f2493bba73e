#include "server/commands/creds/creds_private.h"

#include "base/array.h"
#include "identity/nkey.h"
#include <sodium.h>
#include <stdlib.h>
#include <time.h>

static void derive_public_key(struct key *k)
{
    uint8_t key[CODEC_NKEY_KEY];
    bool ok = k->kind == CODEC_NKEY_CURVE ? crypto_scalarmult_base(key, k->seed) == 0
                                          : nkey_public_of_seed(k->seed, key);
    if (!ok)
        die("cannot generate a key");
    codec_nkey_encode_public(k->kind, key, k->public);
    k->public[CODEC_NKEY_PUBLIC] = '\0';
}

struct key new_key(enum codec_nkey_kind kind)
{
    struct key k = {.kind = kind};
    if (sodium_init() < 0)
        die("cannot get random numbers");
    randombytes_buf(k.seed, sizeof k.seed);
    derive_public_key(&k);
    return k;
}

struct key key_of_seed(enum codec_nkey_kind kind, const uint8_t seed[CODEC_NKEY_KEY])
{
    struct key k = {.kind = kind};
    memcpy(k.seed, seed, sizeof k.seed);
    derive_public_key(&k);
    return k;
}

struct key read_key(const char *path, enum codec_nkey_kind kind)
{
    struct key k = {.kind = kind};
    slice text = jwt_in_file(read_text(path), NULL);
    if (!codec_nkey_decode_seed(text, &k.kind, k.seed) || k.kind != kind)
        die("%s does not hold a seed of the required kind", path);
    derive_public_key(&k);
    return k;
}

slice seed_text(const struct key *k)
{
    char text[CODEC_NKEY_SEED];
    codec_nkey_encode_seed(k->kind, k->seed, text);
    return format("%.*s\n", CODEC_NKEY_SEED, text);
}

slice sign(const struct key *by, slice about, slice name, int64_t expires, slice nats)
{
    return sign_at(by, about, name, command_time(), expires, nats);
}

slice sign_at(const struct key *by, slice about, slice name, int64_t issued, int64_t expires, slice nats)
{
    struct codec_out out = MUST_OUT;
    struct jwt_head head = {.subject = about, .name = name, .issued = issued, .expires = expires};
    if (!jwt_write(&out, &head, nats, by->kind, by->seed))
        die("the JWT could not be signed");
    if (out.len > JWT_MAX)
        die("the JWT would be larger than servers accept");
    return slice_make(kept(out.ptr), out.len);
}

static struct jwt *read_jwt_with(const char *path, struct jwt *(*how)(slice, char *))
{
    char err[JWT_ERROR_MAX];
    struct jwt *t = kept(how(jwt_in_file(read_text(path), NULL), err));
    if (t == NULL)
        die("%s: %s", path, err);
    return t;
}

struct jwt *read_jwt_file(const char *path)
{
    return read_jwt_with(path, jwt_read);
}

struct jwt *read_claims(const char *path)
{
    return read_jwt_with(path, jwt_read_generic);
}

int64_t command_time(void)
{
    static int64_t now;
    if (now == 0)
        now = (int64_t)time(NULL);
    return now;
}
