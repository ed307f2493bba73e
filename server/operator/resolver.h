/* resolver.h: stores account JWTs, in memory or in a directory with the Go server's layout (one file KEY.jwt
 * for each account, mode 0600). A directory also keeps the records of deletions.h in the file `deletions`,
 * which the Go server ignores.
 *
 * A stored JWT is only known to be signed by the key that it names. The caller decides whether that key is
 * trusted. `account` is always a public key, and `now` is in Unix seconds.
 *
 * Threads: one caller at a time, which jwt_accounts.c ensures, and never a connection loop, because a
 * directory blocks. Limits: JWT_MAX bytes for a JWT, and the configured `limit` of accounts. See
 * docs/spec/accounts-auth.md, 14.2 and 14.5.
 *
 * Tests: test_resolver */
#ifndef SERVER_RESOLVER_H
#define SERVER_RESOLVER_H

#include "base/disk.h"
#include "server/config/options_operator.h"
#include "server/operator/deletions.h"

enum { RESOLVER_ERROR_MAX = JWT_ERROR_MAX };
#define RESOLVER_MISSING "account missing" /* resolver_load's error if nothing is stored */

struct resolver;

/* Opens the configured resolver, creating its directory if necessary, and stores the preloaded JWTs. Returns
 * NULL with a message in `err` on failure. */
struct resolver *resolver_open(const struct opt_operator *o, struct disk *disk, int64_t now,
                               char err[RESOLVER_ERROR_MAX]);
/* Frees the resolver. NULL is allowed. */
void resolver_close(struct resolver *r);

enum opt_resolver_kind resolver_kind(const struct resolver *r);

/* Returns a reference to the account's parsed JWT, or NULL with a message in `err` if it is missing or
 * unreadable. */
struct jwt *resolver_load(struct resolver *r, slice account, int64_t now, char err[RESOLVER_ERROR_MAX]);
/* Returns the contents of the account's file, which the caller frees. Returns NULL if there is none, or if
 * the resolver has no directory. */
uint8_t *resolver_text(struct resolver *r, slice account, size_t *len);

/* Stores `text`, whose parsed form is `t`; a file is fsynced. With `merge` it keeps a stored JWT that is
 * newer, or of the same second with a greater hash, and skips a deleted JWT. A full cache evicts its least
 * recently used account. Returns NULL or a static error text. */
const char *resolver_save(struct resolver *r, slice text, const struct jwt *t, bool merge, int64_t now);
/* Returns whether `t` is the JWT that is stored for its account. */
bool resolver_keeps(const struct resolver *r, const struct jwt *t);
/* Returns whether a JWT is stored for the account. */
bool resolver_has(const struct resolver *r, slice account);
/* Returns when the stored JWT was issued, or 0 if there is none. */
int64_t resolver_issued(const struct resolver *r, slice account);
/* Returns the records of deleted accounts, which the caller may change. */
struct deletions *resolver_deletions(struct resolver *r);
/* Returns whether a record covers the JWT. */
bool resolver_has_deleted(const struct resolver *r, const struct jwt *t);
/* Makes changed records durable. Returns 0 or a negative errno; the next call tries again. */
int resolver_flush(struct resolver *r);
/* Removes the account's JWT, if there is one. Returns false if its file could not be removed. */
bool resolver_remove(struct resolver *r, slice account);
/* Deletes the files of expired JWTs or, in a cache with a TTL, of those that were unused for that long. */
void resolver_expire(struct resolver *r, int64_t now);

/* Returns the number of stored JWTs. */
size_t resolver_count(const struct resolver *r);
/* Returns the i-th account in key order. The slice is valid until the next change. */
slice resolver_at(const struct resolver *r, size_t i);
/* Writes the XOR of the hashes of all stored JWTs, by which servers compare their resolvers. */
void resolver_hash(const struct resolver *r, uint8_t hash[JWT_HASH]);

#endif
