/* Sealed messages: the vector of accounts-auth section 2, and what is refused.
 *
 * covers: AA-9 AA-11 */
#include "identity/nkey.h"
#include "identity/xkey.h"
#include "unit.h"
#include <sodium.h>

static uint8_t ours[32], theirs[32];
static char our_key[CODEC_NKEY_PUBLIC];
#define THEIRS SLICE_LIT("XA2YA4WWGZMIBUNO5IZJVX4REE4DQUPNEGRI4O3V5FS5BUWNCZRFI2LE")

static void make_keys(void)
{
    uint8_t key[32];
    for (uint8_t i = 0; i < 32; i++) {
        ours[i] = i;
        theirs[i] = (uint8_t)(i + 32);
    }
    crypto_scalarmult_base(key, ours);
    codec_nkey_encode_public(CODEC_NKEY_CURVE, key, our_key);
}

static void test_vector(void)
{
    static const uint8_t nonce[XKEY_NONCE] = {0};
    static const uint8_t want[] = {0x87, 0x8b, 0xa4, 0x03, 0x82, 0x44, 0xf9, 0xd6, 0x45, 0x8a, 0x18,
                                   0xe9, 0xda, 0xbc, 0x4b, 0x19, 0xd7, 0x06, 0xf3, 0x6a, 0x18};
    uint8_t sealed[XKEY_MORE + 5], plain[sizeof sealed];
    size_t len = 0;
    make_keys();
    CU_ASSERT_PTR_NULL(xkey_seal(ours, THEIRS, nonce, SLICE_LIT("hello"), sealed));
    CU_ASSERT_EQUAL(memcmp(sealed, "xkv1", 4), 0);
    CU_ASSERT_EQUAL(memcmp(sealed + 28, want, sizeof want), 0);
    CU_ASSERT_PTR_NULL(xkey_open(theirs, slice_make(our_key, sizeof our_key),
                                 slice_make(sealed, sizeof sealed), plain, &len));
    CU_ASSERT(len == 5 && memcmp(plain, "hello", 5) == 0);
}

static void refused(slice peer, slice sealed, const char *why)
{
    uint8_t plain[256];
    size_t len;
    const char *got = xkey_open(theirs, peer, sealed, plain, &len);
    CU_ASSERT_PTR_NOT_NULL_FATAL(got);
    CU_ASSERT_STRING_EQUAL(got, why);
}

static void test_refusals(void)
{
    static const uint8_t nonce[XKEY_NONCE] = {9};
    uint8_t sealed[XKEY_MORE + 5];
    make_keys();
    slice us = slice_make(our_key, sizeof our_key), all = slice_make(sealed, sizeof sealed);
    CU_ASSERT_PTR_NULL(xkey_seal(ours, THEIRS, nonce, SLICE_LIT("hello"), sealed));
    CU_ASSERT_PTR_NOT_NULL(xkey_seal(ours, SLICE_LIT("nobody"), nonce, SLICE_LIT("hello"), sealed));
    refused(us, slice_first(all, 28), "nkeys: encrypted input is not valid");
    refused(us, slice_first(all, 30), "nkeys: could not decrypt input");
    refused(SLICE_LIT("nobody"), all, "nkeys: not a valid sender public curve key");
    refused(THEIRS, all, "nkeys: could not decrypt input");
    sealed[40] ^= 1;
    refused(us, all, "nkeys: could not decrypt input");
    sealed[3] = '2';
    refused(us, all, "nkeys: encrypted input wrong version");
}

/* With OpenSSL before 3.5 there is no such key. */
static void test_x_wing(void)
{
    const struct nkey_seed a = {CODEC_NKEY_CURVE, NKEY_X_WING, {1}}, b = {CODEC_NKEY_CURVE, NKEY_X_WING, {2}};
    char rooms[2][NKEY_TEXT_MAX];
    uint8_t sealed[XKEY_X_WING_MORE + 5], plain[sizeof sealed], nonce[XKEY_NONCE] = {};
    size_t len = 0;
    const slice sender = nkey_public_text_of_seed(&a, rooms[0]),
                recipient = nkey_public_text_of_seed(&b, rooms[1]);
    const slice all = slice_make(sealed, sizeof sealed);
    CU_ASSERT_EQUAL(sender.len == 0, nkey_why_unsupported(NKEY_X_WING) != NULL);
    if (sender.len == 0)
        return;
    CU_ASSERT_PTR_NULL(xkey_seal(a.secret, recipient, nonce, SLICE_LIT("hello"), sealed));
    CU_ASSERT(xkey_open(b.secret, sender, all, plain, &len) == NULL &&
              slice_eq_str(slice_make(plain, len), "hello"));
    CU_ASSERT_PTR_NOT_NULL(xkey_open(b.secret, recipient, all, plain, &len));
    sealed[sizeof sealed - 20] ^= 1;
    CU_ASSERT_PTR_NOT_NULL(xkey_open(b.secret, sender, all, plain, &len));
}

static const struct unit_test tests[] = {UNIT_TEST(test_vector), UNIT_TEST(test_refusals),
                                         UNIT_TEST(test_x_wing)};
UNIT_MAIN("xkey", tests)
