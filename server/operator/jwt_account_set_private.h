/* jwt_account_set_private.h: the JWTs of the accounts that are loaded. Private to this directory;
 * jwt_accounts.h declares jwt_account_set_free.
 *
 * The set is sorted by account, and holds a reference to each JWT. Each was trusted and valid when it was
 * added. One thread may use a set at a time, and the functions that take a resolver may block. `account` is a
 * public key, and `now` is in Unix seconds. */
#ifndef SERVER_JWT_ACCOUNT_SET_PRIVATE_H
#define SERVER_JWT_ACCOUNT_SET_PRIVATE_H

#include "server/operator/resolver.h"
#include "server/operator/jwt_accounts.h"

struct jwt_account_set {
    struct trust *trust;
    struct jwt **list;
    size_t count, room;
    char system[NKEY_ID_MAX + 1]; /* the system account; empty: none */
    bool bootstrapping;           /* a placeholder stands in for the system account's JWT */
    int64_t next;                 /* Unix seconds of the next expiry in the set; 0: none */
    struct log *log;
};

/* Returns an empty set that trusts the configured operators, or NULL with a message in `err`. */
struct jwt_account_set *jwt_account_set_new(const struct options *o, struct log *log,
                                            char err[SETTINGS_ERROR_MAX]);
struct jwt_account_set *jwt_account_set_copy(const struct jwt_account_set *s);

/* Returns the account's JWT, borrowed from the set, or NULL. */
struct jwt *jwt_account_set_find(const struct jwt_account_set *s, slice account);

/* Returns whether the account is in the set and has not expired. */
bool jwt_account_set_is_usable(const struct jwt_account_set *s, slice account, int64_t now);

/* Adds `t` with a reference of its own, replacing the account's previous JWT. Returns NULL, or a static text
 * if `t` is untrusted, invalid or older than that JWT. */
const char *jwt_account_set_put(struct jwt_account_set *s, struct jwt *t, int64_t now);
/* Removes the account, and returns whether it was in the set. */
bool jwt_account_set_remove(struct jwt_account_set *s, slice account);

/* Returns whether an account of the set imports from this one. */
bool jwt_account_set_imports_from(const struct jwt_account_set *s, slice account);
/* Loads all accounts from which `account` imports, directly or indirectly, as far as they resolve. Call it
 * after jwt_account_set_put. */
void jwt_account_set_load_exporters(struct jwt_account_set *s, struct resolver *r, slice account,
                                    int64_t now);

/* Loads an account from the resolver, and then those from which it imports. Returns NULL, or why the first
 * one failed, which may be `err`. */
const char *jwt_account_set_load(struct jwt_account_set *s, struct resolver *r, slice account, int64_t now,
                                 char err[RESOLVER_ERROR_MAX]);

/* Like jwt_account_set_load, unless the set already has the resolver's JWT. Returns whether it loaded one. */
bool jwt_account_set_refresh(struct jwt_account_set *s, struct resolver *r, slice account, int64_t now,
                             char err[RESOLVER_ERROR_MAX]);

/* Like jwt_account_set_load, for the account of `was`. It reuses `was` if the resolver still has that JWT. */
const char *jwt_account_set_load_again(struct jwt_account_set *s, struct resolver *r, struct jwt *was,
                                       int64_t now, char err[RESOLVER_ERROR_MAX]);

/* Accounts are loaded ahead of their first use once the set has at least this many. */
#define JWT_ACCOUNT_SET_FEW 64

/* Loads further accounts after `wanted` ones were loaded on demand: that many for every JWT_ACCOUNT_SET_FEW
 * in the set. Each wave of logins rebuilds the accounts table, so without this, reaching ten thousand
 * accounts would build thousands of large tables. It skips accounts that fail to load, and applies only to
 * memory and full resolvers. */
void jwt_account_set_load_ahead(struct jwt_account_set *s, struct resolver *r, size_t wanted, int64_t now);

#endif
