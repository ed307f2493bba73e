/* Writes, lists, renews and revokes the credentials of users. */
#include "server/commands/creds/creds_private.h"

#include "account/grants.h"
#include "base/must.h"
#include "base/time_text.h"

#include <dirent.h>
#include <midge/line.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

static const char *user_file(const char *account, const char *user, const char *suffix)
{
    return path_to(account, (const char *)format("%s%s", user, suffix).ptr);
}

static void warn_if_long(slice jwt)
{
    enum { REST_OF_CONNECT = 512 }; /* an estimate for the signature and a client's options */
    const size_t line = jwt.len + REST_OF_CONNECT;
    if (line <= CODEC_MAX_CONTROL_LINE)
        return;
    fprintf(stderr, "midge creds: warning: this JWT has %zu bytes, so %s: %zuKB or more\n", jwt.len,
            line > GRANTS_CONNECT_MAX ? "every server needs max_connect_line"
                                      : "a Go server before 2.15.4 needs max_control_line",
            line / 1024 + 1);
}

const char *write_user(const char *account, const char *user, const struct key *k, slice token, bool fresh)
{
    slice seed = seed_text(k);
    slice text = format("-----BEGIN NATS USER JWT-----\n"
                        "%.*s\n"
                        "------END NATS USER JWT------\n\n"
                        "The following seed authenticates as this user. Keep it secret.\n\n"
                        "-----BEGIN USER NKEY SEED-----\n"
                        "%.*s------END USER NKEY SEED------\n",
                        (int)token.len, (const char *)token.ptr, (int)seed.len, (const char *)seed.ptr);
    const char *keys = user_file(account, user, ".pub");
    slice earlier = exists(keys) ? read_text(keys) : slice_str("");
    write_text(user_file(account, user, ".creds"), text, true, fresh);
    if (strstr((const char *)earlier.ptr, k->public) == NULL)
        write_text(keys, format("%s%s\n", (const char *)earlier.ptr, k->public), false, false);
    warn_if_long(token);
    return user_file(account, user, ".creds");
}

/* Returns the public keys of a user that is given by its name or its key, for next_key. */
static slice user_keys(const char *account, const char *user)
{
    if (codec_nkey_is(slice_str(user), CODEC_NKEY_USER))
        return format("%s\n", user);
    const char *creds = user_file(account, checked_name("a user", user), ".creds"),
               *pub = user_file(account, user, ".pub");
    slice keys = exists(pub) ? read_text(pub) : slice_str("");
    if (!exists(creds) && keys.len == 0)
        die_with(CLI_NOT_FOUND, "there is no user %s of %s here; name its public key instead", user, account);
    if (!exists(creds))
        return keys;
    slice key = read_jwt_file(creds)->subject;
    return memmem(keys.ptr, keys.len, key.ptr, key.len) != NULL
               ? keys
               : format("%s%.*s\n", (const char *)keys.ptr, (int)key.len, (const char *)key.ptr);
}

static slice next_key(slice *keys)
{
    slice key = slice_first(*keys, CODEC_NKEY_PUBLIC);
    if (!codec_nkey_is(key, CODEC_NKEY_USER))
        die("a .pub file has something else than a user's public key on each line");
    *keys = slice_from(*keys, CODEC_NKEY_PUBLIC + 1);
    return key;
}

/* `issued` is in Unix seconds. */
static bool is_revoked(const struct jwt *account, slice key, int64_t issued)
{
    const struct claim_revocations *r = &account->account.revocations;
    for (size_t i = 0; i < r->count; i++) {
        if (r->items[i].at >= issued &&
            (slice_eq(r->items[i].key, key) || slice_eq_str(r->items[i].key, "*")))
            return true;
    }
    return false;
}

void renew_user(const char *account, const char *user, int64_t lifetime)
{
    const char *path = user_file(account, user, ".creds");
    enum codec_nkey_kind kind;
    uint8_t secret[CODEC_NKEY_KEY];
    slice seed;
    jwt_in_file(read_text(path), &seed);
    const struct jwt *old = read_claims(path);
    if (!codec_nkey_decode_seed(seed, &kind, secret) || kind != CODEC_NKEY_USER)
        die("%s has no seed of a user", path);
    struct key k = key_of_seed(kind, secret),
               by = read_key(path_to(account, "account.seed"), CODEC_NKEY_ACCOUNT);
    if (!slice_eq_str(old->issuer, by.public) || !slice_eq_str(old->subject, k.public))
        die("%s was not issued by the account %s for its seed", path, account);
    if (is_revoked(read_jwt_file(path_to(account, "account.jwt")), old->subject,
                   old->issued)) /* A renewed JWT would be newer than the revocation, and so valid again. */
        die("user %s of %s is revoked; create a new user instead", user, account);
    if (lifetime == 0 && old->expires == 0)
        die("user %s of %s does not expire; --expires gives it a lifetime", user, account);
    int64_t expires = command_time() + (lifetime > 0 ? lifetime : old->expires - old->issued);
    write_user(account, user, &k, sign(&by, old->subject, old->name, expires, old->generic.json), false);
    printf("user %s of %s is renewed: %s\n", user, account, path);
}

static const struct jwt *listed; /* the account that list_account is printing */

static void list_user(const char *account, const char *user)
{
    const char *creds = user_file(account, user, ".creds");
    const struct jwt *t = exists(creds) ? read_jwt_file(creds) : NULL;
    char time[TIME_TEXT_MAX];
    for (slice keys = user_keys(account, user); keys.len > 0;) {
        slice key = next_key(&keys);
        bool here = t != NULL && slice_eq(key, t->subject);
        slice state = is_revoked(listed, key, here ? t->issued : 0) ? SLICE_LIT("revoked")
                      : !here ? SLICE_LIT("its credentials are not here")
                      : t->expires <= 0 || t->expires > INT64_MAX / 1000000000
                          ? SLICE_LIT("valid")
                          : format("%s %s", t->expires <= command_time() ? "expired" : "expires",
                                   (const char *)time_text(t->expires * 1000000000, time).ptr);
        printf("  %-22s %.*s  %.*s\n", user, (int)key.len, (const char *)key.ptr, (int)state.len,
               (const char *)state.ptr);
    }
}

void each_name(const char *directory, void (*each)(const char *directory, const char *name))
{
    struct dirent **names;
    int count = scandir(path_to(directory, NULL), &names, NULL, alphasort);
    if (count < 0)
        die("%s cannot be read", path_to(directory, NULL));
    kept(names);
    for (int i = 0; i < count; i++)
        kept(names[i]);
    for (int i = 0; i < count; i++) {
        if (names[i]->d_name[0] != '.')
            each(directory, names[i]->d_name);
    }
}

static void list_if_user(const char *account, const char *file)
{
    const char *dot = strrchr(file, '.');
    const char *user = dot == NULL ? NULL : (const char *)format("%.*s", (int)(dot - file), file).ptr;
    if (user != NULL && (strcmp(dot, ".creds") == 0 ||
                         (strcmp(dot, ".pub") == 0 && !exists(user_file(account, user, ".creds")))))
        list_user(account, user);
}

void list_account(const char *name)
{
    listed = read_jwt_file(path_to(name, "account.jwt"));
    slice key = listed->subject;
    printf("%-24s %.*s\n", name, (int)key.len, (const char *)key.ptr);
    each_name(name, list_if_user);
}

/* ---- revoking ---- */

static struct {
    const char *account;
    slice *keys;
    size_t count, known;
} revoking;

static void check_owner(const char *account, const char *file)
{
    const char *dot = strrchr(file, '.');
    if (dot == NULL || strcmp(dot, ".pub") != 0 || access(path_to(account, file), R_OK) != 0)
        return;
    for (slice keys = read_text(path_to(account, file)); keys.len > 0;
         keys = slice_from(keys, CODEC_NKEY_PUBLIC + 1)) {
        slice key = slice_first(keys, CODEC_NKEY_PUBLIC);
        for (size_t i = 0; i < revoking.count; i++) {
            if (!slice_eq(key, revoking.keys[i]))
                continue;
            if (strcmp(account, revoking.account) != 0)
                die("%.*s is user %.*s of %s, not of %s; nothing is revoked", (int)key.len,
                    (const char *)key.ptr, (int)(dot - file), file, account, revoking.account);
            revoking.known++;
        }
    }
}

static void check_owners(const char *, const char *name)
{
    if (exists(path_to(name, "account.jwt")))
        each_name(name, check_owner);
}

slice revoke_users(const char *account, slice revocations, char **users, size_t count)
{
    bool by_key = false;
    revoking.account = account;
    for (size_t i = 0; i < count; i++) {
        by_key |= codec_nkey_is(slice_str(users[i]), CODEC_NKEY_USER);
        for (slice keys = user_keys(account, users[i]); keys.len > 0;) {
            revoking.keys = must_realloc(revoking.keys, (revoking.count + 1) * sizeof *revoking.keys);
            revoking.keys[revoking.count++] = next_key(&keys);
        }
    }
    if (by_key)
        each_name("", check_owners);
    if (by_key && revoking.known < revoking.count)
        fprintf(stderr,
                "midge creds: warning: %zu of these keys are of no user here; revoking one has an effect "
                "only if %s has issued it\n",
                revoking.count - revoking.known, account);
    return json_with_all(revocations, revoking.keys, revoking.count,
                         format("%lld", (long long)command_time()));
}
