/* creds_private.h: the helpers of `midge creds`, which keeps the keys and JWTs of one operator in a
 * directory. Private to this directory.
 *
 *    operator.seed, operator.jwt          the operator
 *    NAME/account.seed, NAME/account.jwt  an account
 *    NAME/USER.creds                      a user's credentials, for clients
 *    NAME/USER.pub                        the public keys that this user has had, one on each line
 *
 * Seeds and credentials have mode 0600, and no seed is replaced. The program has one thread, and every text
 * and token that a function returns lives until it exits. No function returns an error: each calls die.
 *
 * Tests: test_creds */
#ifndef SERVER_CREDS_CREDS_PRIVATE_H
#define SERVER_CREDS_CREDS_PRIVATE_H

#include "identity/jwt.h"
#include "server/commands/cli/cli.h"

/* An NKey pair. */
struct key {
    enum codec_nkey_kind kind;
    uint8_t seed[CODEC_NKEY_KEY];
    char public[CODEC_NKEY_PUBLIC + 1];
};

/* Prints the message to stderr and exits with the given status. */
__attribute__((noreturn, format(printf, 2, 3))) void die_with(enum cli_exit, const char *fmt, ...);
#define die(...) die_with(CLI_FAILED, __VA_ARGS__)

/* ---- files.c ---- */
/* Keeps `memory` reachable until the process exits, so that leak checkers do not report it. Returns
 * `memory`. */
void *kept(void *memory);
/* Sets the operator's directory, which is "." at first. `dir` is not copied. */
void use_creds_dir(const char *dir);
/* Waits until no other process changes an account's JWT, and keeps others out until this one exits. Does
 * nothing in a directory without the operator's seed. */
void lock_creds_dir(void);
/* Returns `name` if it consists of 1 to 64 letters, digits, "-" and "_". `what` describes it in the error. */
const char *checked_name(const char *what, const char *name);
/* Returns "DIRECTORY/a/b", or "DIRECTORY/a" if `b` is NULL. */
const char *path_to(const char *a, const char *b);
/* Returns the NUL-terminated contents of a file of less than 2 MiB. The path "-" means stdin. */
slice read_text(const char *path);
bool exists(const char *path);
/* Creates a directory with mode 0700, unless it exists. */
void make_creds_dir(const char *path);
/* Writes and fsyncs a file, with mode 0600 if it is `secret`. With `fresh` the file must not exist; otherwise
 * it is replaced atomically. */
void write_text(const char *path, slice text, bool secret, bool fresh);

/* ---- keys.c ---- */
/* These return a random key, the key of a seed, and the key in a seed file, which must be of that kind. */
struct key new_key(enum codec_nkey_kind kind);
struct key key_of_seed(enum codec_nkey_kind kind, const uint8_t seed[CODEC_NKEY_KEY]);
struct key read_key(const char *path, enum codec_nkey_kind kind);
/* Returns the encoded seed, followed by a newline. */
slice seed_text(const struct key *k);
/* Returns a JWT for the subject `about`, signed by `by`. `nats` is the JSON of its `nats` object, and
 * `expires` is in Unix seconds, or 0 for never. */
slice sign(const struct key *by, slice about, slice name, int64_t expires, slice nats);
/* Like sign, but with the issue time `issued`, in Unix seconds. */
slice sign_at(const struct key *by, slice about, slice name, int64_t issued, int64_t expires, slice nats);
/* Reads the JWT in a file or credentials file, and verifies its signature. */
struct jwt *read_jwt_file(const char *path);
/* Like read_jwt_file, but leaves the claims as JSON (jwt_read_generic). */
struct jwt *read_claims(const char *path);

/* ---- edit.c: edits JSON as text, so that unknown members survive ---- */
/* Returns the JSON value of a member, or an empty slice if it is absent. */
slice json_member(slice object, const char *key);
/* Returns a copy of the object with the member set to the JSON `value`. `key` is not escaped. */
slice json_with(slice object, const char *key, slice value);
/* Like json_with, but sets one or more keys to `value`. Sorts `keys` in place. An empty `object` counts as
 * {}. */
slice json_with_all(slice object, slice *keys, size_t count, slice value);
/* Returns a copy of the array with `value` appended. An empty slice counts as []. */
slice json_append(slice array, slice value);
/* Returns the NUL-terminated result of printf formatting. */
__attribute__((format(printf, 1, 2))) slice format(const char *fmt, ...);
/* Returns `text` as a JSON string. */
slice json_text(slice text);

/* ---- users.c ---- */
/* Writes a user's credentials and records its public key. Returns the path of the credentials. */
const char *write_user(const char *account, const char *user, const struct key *k, slice token, bool fresh);
/* Returns the account's `revocations` with these users, which are names or public keys. Ends the program if a
 * key is that of another account's user, and warns of keys that the directory does not know. */
slice revoke_users(const char *account, slice revocations, char **users, size_t count);
/* Issues a user's JWT again. `lifetime` is in seconds; 0 keeps the lifetime of the current JWT. */
void renew_user(const char *account, const char *user, int64_t lifetime);
void list_account(const char *name);
/* Calls `each` for the entries of a subdirectory, or of the operator's directory for "", in order. */
void each_name(const char *directory, void (*each)(const char *directory, const char *name));

/* show.c: prints a description of the JWT in `text` to stdout. */
void show_jwt(slice text);

/* Returns the time of the first call in Unix seconds, so that one command uses one time throughout. */
int64_t command_time(void);

#endif
