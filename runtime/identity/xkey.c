#include "identity/xkey.h"

#include "identity/xwing_private.h"
#include <sodium.h>

enum { VERSION = 4, HEAD = VERSION + XKEY_NONCE };
static const char version[VERSION + 1] = "xkv1";

static bool read_peer(slice text, struct nkey_public *key)
{
    return nkey_read_public(text, key) && key->kind == CODEC_NKEY_CURVE;
}

size_t xkey_overhead(slice peer)
{
    return nkey_alg_of(peer) == NKEY_X_WING ? XKEY_X_WING_MORE : XKEY_MORE;
}

const char *xkey_seal(const uint8_t own[CODEC_NKEY_KEY], slice peer, const uint8_t nonce[XKEY_NONCE],
                      slice plain, uint8_t *to)
{
    static const char invalid[] = "nkeys: not a valid recipient public curve key";
    struct nkey_public key;
    if (!read_peer(peer, &key))
        return invalid;
    if (key.alg == NKEY_X_WING)
        return xwing_seal(own, &key, plain, to) ? NULL : invalid;
    memcpy(to, version, VERSION);
    memcpy(to + VERSION, nonce, XKEY_NONCE);
    return crypto_box_easy(to + HEAD, slice_ptr(plain), plain.len, nonce, key.raw, own) == 0 ? NULL : invalid;
}

const char *xkey_open(const uint8_t own[CODEC_NKEY_KEY], slice peer, slice sealed, uint8_t *to, size_t *len)
{
    struct nkey_public key;
    const bool is_x_wing = nkey_alg_of(peer) == NKEY_X_WING;
    if (sealed.len <= HEAD)
        return "nkeys: encrypted input is not valid";
    if (memcmp(sealed.ptr, is_x_wing ? XKEY_X_WING_VERSION : version, VERSION) != 0)
        return "nkeys: encrypted input wrong version";
    if (!read_peer(peer, &key))
        return "nkeys: not a valid sender public curve key";
    if (sealed.len < xkey_overhead(peer) ||
        (is_x_wing ? !xwing_open(own, &key, sealed, to)
                   : crypto_box_open_easy(to, sealed.ptr + HEAD, sealed.len - HEAD, sealed.ptr + VERSION,
                                          key.raw, own) != 0))
        return "nkeys: could not decrypt input";
    *len = sealed.len - xkey_overhead(peer);
    return NULL;
}
