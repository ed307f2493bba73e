/* creds.h: what the files of midge-creds share: a folder with the keys and tokens of one operator.
 *
 *     operator.seed, operator.jwt          the operator
 *     NAME/account.seed, NAME/account.jwt  an account
 *     NAME/USER.creds                      a user, for clients
 *
 * Seeds and credentials have mode 0600 and are never written over. One thread; texts end with the process.
 * Errors are told on stderr, and end it with 1. */
#ifndef SERVER_CREDS_CREDS_H
#define SERVER_CREDS_CREDS_H

#include "identity/token.h"

struct key {
    enum codec_nkey_kind kind;
    uint8_t seed[CODEC_NKEY_KEY];
    char public[CODEC_NKEY_PUBLIC + 1];
};

__attribute__((noreturn, format(printf, 1, 2))) void die(const char *fmt, ...);

/* files.c */
/* Texts and tokens that are good until the process ends: they stay reachable, so that no tool takes them for
 * lost. Returns `memory`. */
void *kept(void *memory);
void use_folder(const char *dir);
/* A name of a file or account: letters, digits, - and _. */
const char *checked_name(const char *what, const char *name);
/* "FOLDER/a/b" (b may be NULL); good until the process ends. */
const char *path_to(const char *a, const char *b);
slice read_text(const char *path);
bool exists(const char *path);
void make_folder(const char *path);
/* `fresh`: it must not exist. */
void write_text(const char *path, slice text, bool secret, bool fresh);

/* keys.c */
struct key new_key(enum codec_nkey_kind kind);
struct key key_of_seed(enum codec_nkey_kind kind, const uint8_t seed[CODEC_NKEY_KEY]);
struct key read_key(const char *path, enum codec_nkey_kind kind);
slice seed_text(const struct key *k); /* with a line end */
/* A token signed by `by`, about `about`; `nats` is the JSON of its claims. */
slice sign(const struct key *by, slice about, slice name, int64_t expires, slice nats);
struct token *read_token_file(const char *path);
/* The same, as who does not look at its kind: its claims are JSON. */
struct token *read_claims(const char *path);

/* edit.c: JSON objects as text */
slice json_member(slice object, const char *key); /* empty: it has none */
slice json_with(slice object, const char *key, slice value);
slice json_append(slice array, slice value); /* an empty slice counts as [] */
__attribute__((format(printf, 1, 2))) slice format(const char *fmt, ...);
slice json_text(slice text); /* as a JSON string */

/* show.c */
void show_token(slice text);

/* Returns the time of the first call in Unix seconds, so that one command uses one time throughout. */
int64_t command_time(void);

#endif
