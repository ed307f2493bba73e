/* resolver.h: stores account JWTs, in memory or in a directory with the Go server's layout (one file KEY.jwt
 * for each account, mode 0600). The newer JWT always wins, so these files keep older ones from returning:
 *
 *     KEY.jwt.deleted   the operator's delete request, or the JWT that an earlier release has deleted
 *     KEY.jwt.expired   the JWT that has expired
 *
 * KEY.jwt.restored is a delete request that release 0.7.0 has undone. It is ignored if a peer resends it.
 *
 * A stored JWT may be untrusted, if it was preloaded or its signing key was removed since. An untrusted JWT
 * never wins over another. `account` is always an account's ID, and `now` is in Unix seconds.
 *
 * Threads: one caller at a time, which jwt_accounts.c ensures, and never a connection loop, because a
 * directory blocks. Limits: JWT_MAX bytes for a JWT, and the configured `limit` of accounts. See
 * docs/spec/accounts-auth.md, 14.2 and 14.5.
 *
 * Tests: test_resolver */
#ifndef SERVER_RESOLVER_H
#define SERVER_RESOLVER_H

#include "base/disk.h"
#include "identity/trust.h"
#include "server/config/options_operator.h"

enum { RESOLVER_ERROR_MAX = JWT_ERROR_MAX };
#define RESOLVER_MISSING  "account missing" /* resolver_load's error if nothing is stored */
#define RESOLVER_OLDER    "jwt is older than the stored jwt, it must be re-issued"
#define RESOLVER_REISSUED "jwt was re-issued after the delete"

struct resolver;

/* Opens the configured resolver, creating its directory if necessary, and stores the preloaded JWTs. Returns
 * NULL with a message in `err` on failure. The resolver takes a reference to `trust`. */
struct resolver *resolver_open(const struct opt_operator *o, struct trust *trust, struct disk *disk,
                               int64_t now, char err[RESOLVER_ERROR_MAX]);
/* After a reload, gives a memory resolver the JWTs of `old` that are newer than its preloads. */
void resolver_inherit_newer_jwts(struct resolver *r, const struct resolver *old);
/* Frees the resolver. NULL is allowed. */
void resolver_close(struct resolver *r);

enum opt_resolver_kind resolver_kind(const struct resolver *r);

/* Returns a reference to the account's parsed JWT, or NULL with a message in `err` if it is missing or
 * unreadable. */
struct jwt *resolver_load(struct resolver *r, slice account, int64_t now, char err[RESOLVER_ERROR_MAX]);
/* Returns the contents of the account's file, which the caller frees. Returns NULL if there is none, or if
 * the resolver has no directory. */
uint8_t *resolver_text(struct resolver *r, slice account, size_t *len);

/* Stores `text`, whose parsed form is `t`, and fsyncs any file. A JWT that is deleted or older than the
 * stored one is an error, or with `merge` is skipped. With `merge`, the greater text wins if the issue times
 * are equal. A cache at its limit evicts its least recently used account. Returns NULL or a static error
 * text. */
const char *resolver_save(struct resolver *r, slice text, const struct jwt *t, bool merge, int64_t now);
/* Returns whether `t` is the JWT that is stored for its account. */
bool resolver_has_same_jwt(const struct resolver *r, const struct jwt *t);
/* Returns whether a JWT is stored for the account. */
bool resolver_has(const struct resolver *r, slice account);
/* Returns a static error text if `t` was issued before the account was deleted, or before a JWT of the
 * account that has since expired. Otherwise it returns NULL. */
const char *resolver_check_not_superseded(const struct resolver *r, const struct jwt *t);
/* Removes the account's JWT from a directory, and stores `request`, a verified delete request with the issue
 * time `issued`. Returns NULL, or a static error text if the JWT is newer than the request or the disk fails.
 */
const char *resolver_delete(struct resolver *r, slice account, slice request, int64_t issued);
bool resolver_was_deletion_undone(const struct resolver *r, slice account, int64_t issued);
/* Returns the request that has deleted the account, which the caller frees, or NULL. */
uint8_t *resolver_read_delete_request(const struct resolver *r, slice account, size_t *len);
/* Calls `fn` for each account that may have a stored delete request. */
void resolver_each_deleted(const struct resolver *r, void (*fn)(void *ctx, slice account), void *ctx);
/* Deletes the files of expired JWTs or, in a cache with a TTL, of those that were unused for that long. */
void resolver_expire(struct resolver *r, int64_t now);

/* Returns the number of stored JWTs. */
size_t resolver_count(const struct resolver *r);
/* Returns the i-th account in key order. The slice is valid until the next change. */
slice resolver_at(const struct resolver *r, size_t i);
/* Writes the XOR of the hashes of all stored JWTs, by which servers compare their resolvers. */
void resolver_hash(const struct resolver *r, uint8_t hash[JWT_HASH]);

#endif
