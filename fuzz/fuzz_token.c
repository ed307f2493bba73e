/* Tokens. Signatures stop nearly all bytes at the door, so the harness signs what it gets as the claims: then
 * everything behind the door sees them, too. The first byte chooses the kind of key. */
#include "fuzz.h"
#include "identity/check.h"
#include "identity/scope.h"

static const enum codec_nkey_kind kinds[] = {CODEC_NKEY_ACCOUNT, CODEC_NKEY_OPERATOR};

static void judge(const struct jwt *t)
{
    struct check c = {0};
    check_jwt(&c, t);
    check_time(&c, t, 1000);
    fuzz_check(c.len == strlen(c.text));
    if (t->kind != JWT_ACCOUNT)
        return;
    for (size_t i = 0; i < t->account.signer_count; i++) {
        char err[SCOPE_ERROR_MAX];
        struct claim_permissions out;
        struct arena *arena = arena_new(1 << 24);
        if (arena != NULL)
            scope_expand(&t->account.signers[i].template.permissions, t, t, arena, &out, err);
        arena_free(arena);
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const uint8_t seed[CODEC_NKEY_KEY] = {1};
    static uint8_t room[1 << 20];
    char err[JWT_ERROR_MAX];
    slice second, in = slice_make(data, size);
    jwt_unref(jwt_read(jwt_in_file(in, &second), err));
    jwt_unref(jwt_read_generic(in, err));
    if (size < 2 || size > sizeof room / 4)
        return 0;
    struct codec_out out = codec_out_on(room, sizeof room);
    struct jwt_head head = {.subject = SLICE_LIT("UAB2CB576PHBBPQ5ODORRZ2LYCMWPZGWGCN2KDK7DXOIMZASKUY3RLKK")};
    fuzz_check(jwt_write(&out, &head, slice_from(in, 1), kinds[data[0] & 1], seed));
    struct jwt *t = jwt_read(codec_out_slice(&out), err);
    if (t != NULL)
        judge(t);
    jwt_unref(t);
    return 0;
}
