/* resolver.h: where the tokens of accounts are kept: in memory, or in a folder of the Go server's form (one
 * file KEY.jwt for each account, mode 0600).
 *
 * One caller at a time (tenants.c sees to that), never a connection loop: a folder blocks. What is kept is
 * only known to be a token of that account, signed by the key that it names; whether that key is trusted is
 * for who uses it. Limits: TOKEN_MAX bytes a token, `limit` accounts. Facts: docs/spec/accounts-auth.md, 14.2
 * and 14.5. */
#ifndef SERVER_RESOLVER_H
#define SERVER_RESOLVER_H

#include "base/disk.h"
#include "server/config/options_operator.h"

enum { RESOLVER_ERROR_MAX = TOKEN_ERROR_MAX };

struct resolver;

/* `now` is in Unix seconds everywhere. Returns NULL with a reason in err. */
struct resolver *resolver_open(const struct opt_operator *o, struct disk *disk, int64_t now,
                               char err[RESOLVER_ERROR_MAX]);
void resolver_close(struct resolver *r); /* NULL is fine */

enum opt_resolver_kind resolver_kind(const struct resolver *r);

/* The token of an account, a reference of the caller's; NULL: it is not here, or can not be read (err). */
struct token *resolver_load(struct resolver *r, slice account, int64_t now, char err[RESOLVER_ERROR_MAX]);
/* Its text, to be freed; NULL: it is not here. Of a folder. */
uint8_t *resolver_text(struct resolver *r, slice account, size_t *len);

/* Keep a token. With `merge` only one that is newer than what is there, or of the same second with the
 * greater hash. NULL, or the Go server's words for why not. */
const char *resolver_save(struct resolver *r, slice text, const struct token *t, bool merge, int64_t now);
/* Is it this one that is kept of its account? */
bool resolver_keeps(const struct resolver *r, const struct token *t);
/* false: it could not be removed. Nothing to remove is fine. */
bool resolver_remove(struct resolver *r, slice account);
/* Forget what has run out. */
void resolver_expire(struct resolver *r, int64_t now);

size_t resolver_count(const struct resolver *r);
slice resolver_at(const struct resolver *r, size_t i); /* in the order of the keys */
/* All hashes of texts, by exclusive or. */
void resolver_hash(const struct resolver *r, uint8_t hash[TOKEN_HASH]);

#endif
