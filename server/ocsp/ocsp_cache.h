/* ocsp_cache.h: caches the OCSP responses about peers, in memory and in a file that the Go server can read
 * too (docs/spec/accounts-auth.md, 28.3).
 *
 * The key is the certificate's fingerprint: the SHA-256 of its DER, in base64. The cache does not check that
 * a response is still valid. It holds at most OCSP_CACHE_MAX responses and drops further ones. Any thread may
 * call the functions unless they say otherwise; a mutex guards the entries. */
#ifndef SERVER_OCSP_CACHE_H
#define SERVER_OCSP_CACHE_H

#include "base/log.h"
#include "identity/ocsp.h"
#include "server/config/options.h"

enum {
    OCSP_CACHE_MAX = 65536,
    OCSP_KEY_CHARS = 44,
};

struct ocsp_cache;

struct ocsp_cache_counts {
    int64_t size, hits, misses, revoked, good, unknown;
};

/* Creates a cache, which is disabled at first. */
struct ocsp_cache *ocsp_cache_new(struct env *env, struct log *log);
/* Frees the cache without saving it. NULL is allowed. */
void ocsp_cache_free(struct ocsp_cache *c);
/* [control thread] Applies the configuration; NULL turns the cache off. If the directory changes, it saves
 * the old file and loads the new one, blocking on the disk. A damaged file is logged and ignored. */
void ocsp_cache_use(struct ocsp_cache *c, const struct opt_ocsp_cache *config);
bool ocsp_cache_is_on(struct ocsp_cache *c);

/* Returns a copy of the DER response, which the caller frees, or a slice with a NULL pointer if there is
 * none. */
slice ocsp_cache_get(struct ocsp_cache *c, const char *key);
/* Stores a copy of the verified response `der`. Does nothing if the cache is off, or on allocation
 * failure. */
void ocsp_cache_put(struct ocsp_cache *c, const char *key, const char *subject, const struct ocsp_response *a,
                    slice der);
/* Removes a response that was invalid or has expired, and counts its hit as a miss. A "revoked" response
 * stays if the configuration preserves those. */
void ocsp_cache_remove(struct ocsp_cache *c, const char *key);

/* Replaces the file if the cache has changed. Blocks on the disk, and logs a failure. */
void ocsp_cache_save(struct ocsp_cache *c);
/* Returns a copy of the statistics. */
struct ocsp_cache_counts ocsp_cache_counts(struct ocsp_cache *c);

#endif
