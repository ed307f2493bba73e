#include "account/account_hashes.h"
#include "base/array.h"

#include <midge/subject.h>
#include <sodium.h>

enum { HASH = 8, NAME_ROOM = 32 };

/* Writes the hash that stands for the account's name in JetStream's reply subjects. */
static void hash_name(slice name, char out[HASH])
{
    static const char digits[] = "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz";
    uint8_t sum[crypto_hash_sha256_BYTES];
    crypto_hash_sha256(sum, slice_ptr(name), name.len);
    for (size_t i = 0; i < HASH; i++)
        out[i] = digits[sum[i] % 62];
}

static bool is_function(slice token)
{
    return token.len > 4 && slice_starts(token, SLICE_LIT("{{")) &&
           slice_eq_str(slice_from(token, token.len - 2), "}}");
}

bool account_hashes_has_placeholder(slice subject)
{
    slice token;
    while (codec_subject_token(&subject, &token)) {
        if (is_function(token))
            return true;
    }
    return false;
}

/* Returns the account that a token such as {{account-hash()}} names, and sets *has_arguments. Returns NULL
 * for any other token. Letter case and spaces do not count. */
static const slice *account_for_placeholder(slice token, const struct hashed_accounts *a, bool *has_arguments)
{
    char room[NAME_ROOM];
    slice call = slice_make(room, 0);
    for (size_t i = 2; is_function(token) && i < token.len - 2 && call.len < sizeof room; i++) {
        if (token.ptr[i] != ' ')
            room[call.len++] = (char)(token.ptr[i] | 0x20);
    }
    *has_arguments = call.len < 2 || !slice_eq_str(slice_from(call, call.len - 2), "()");
    return slice_starts(call, SLICE_LIT("account-hash("))               ? &a->own
           : slice_starts(call, SLICE_LIT("account-hash-import("))      ? &a->exporter
           : slice_starts(call, SLICE_LIT("account-hash-leaf-remote(")) ? &a->remote
                                                                        : NULL;
}

const char *account_hashes_resolve(slice *subject, const struct hashed_accounts *a, struct arena *arena)
{
    const char *why = NULL;
    if (!account_hashes_has_placeholder(*subject))
        return NULL;
    /* A hash is shorter than the {{...}} token that it replaces, so the old length is enough. */
    uint8_t *room = arena_alloc(arena, subject->len + 1);
    if (room == NULL)
        return "out of memory";
    struct codec_out out = codec_out_on(room, subject->len);
    slice rest = *subject, token;
    for (bool first = true; codec_subject_token(&rest, &token); first = false) {
        char hash[HASH];
        bool has_arguments;
        const slice *name = account_for_placeholder(token, a, &has_arguments);
        if (name != NULL && (has_arguments || name->len == 0)) {
            why = has_arguments ? "invalid mapping destination: too many arguments passed to the function"
                                : "invalid mapping destination: function is not available in this context";
            token = SLICE_LIT("*");
        } else if (name != NULL) {
            hash_name(*name, hash);
            token = slice_make(hash, HASH);
        }
        codec_out_put(&out, first ? SLICE_EMPTY : SLICE_LIT("."));
        codec_out_put(&out, token);
    }
    *subject = codec_out_slice(&out);
    return why;
}

const char *import_resolve_hashes(struct import_config *c, slice importer, struct arena *arena)
{
    const struct hashed_accounts names = {.own = importer, .exporter = c->account};
    slice *subjects[] = {&c->subject, &c->to, &c->prefix};
    const char *why = NULL;
    for (size_t i = 0; why == NULL && i < countof(subjects); i++)
        why = account_hashes_resolve(subjects[i], &names, arena);
    return why;
}
