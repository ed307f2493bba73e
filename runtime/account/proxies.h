/* proxies.h: the public keys of trusted proxies, which vouch for the connections that they forward
 * (docs/spec/accounts-auth.md, section 9).
 *
 * A set never changes. It is reference-counted, so a check that runs as a job keeps the set that it began
 * with. */
#ifndef ACCOUNT_PROXIES_H
#define ACCOUNT_PROXIES_H

#include "identity/nkey_text.h"

#define PROXY_KEY_TEXT (NKEY_ID_MAX + 1) /* A proxy is named by the ID of its key. */

struct proxies;

/* Returns a set of public nkeys of any kind. Invalid keys are skipped. A key whose algorithm is in the bit
 * set `refused` (identity/jwt.h) is counted as a proxy, but its signatures are never accepted. */
struct proxies *proxies_new(const slice *keys, size_t count, unsigned refused);
struct proxies *proxies_ref(struct proxies *p);
void proxies_unref(struct proxies *p); /* NULL is fine */

size_t proxies_count(const struct proxies *p);
/* Returns whether the key is in the set. */
bool proxies_has(const struct proxies *p, const char *key);
/* Returns the ID of the first key that verifies the signature, or NULL. This takes 0.1 ms for each key, so
 * call it in a pool job. */
const char *proxies_signer(const struct proxies *p, slice message, slice sig);

#endif
