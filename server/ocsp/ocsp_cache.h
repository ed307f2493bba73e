/* ocsp_cache.h: what authorities have answered about peers, kept in memory and in a file that the Go server
 * reads, too (docs/spec/accounts-auth.md, 28.3).
 *
 * Any thread. An answer is found by the certificate's fingerprint: SHA-256 over its DER, in base64. At most
 * OCSP_CACHE_MAX answers; what comes beyond is not kept. */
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

/* Keeps nothing yet. NULL: out of memory. */
struct ocsp_cache *ocsp_cache_new(struct env *env, struct log *log);
void ocsp_cache_free(struct ocsp_cache *c); /* NULL is fine */
/* From here on as `config` says, NULL: keep nothing. The file is read when it is another one than before; one
 * that is broken is told of and left out. Blocks on the disk. */
void ocsp_cache_use(struct ocsp_cache *c, const struct opt_ocsp_cache *config);
bool ocsp_cache_is_on(struct ocsp_cache *c);

/* The answer, to be freed; empty: none. */
slice ocsp_cache_get(struct ocsp_cache *c, const char *key);
void ocsp_cache_put(struct ocsp_cache *c, const char *key, const char *subject, const struct ocsp_answer *a,
                    slice der);
/* It was no good: the hit counts as a miss. One that says "revoked" stays when the configuration wants it. */
void ocsp_cache_remove(struct ocsp_cache *c, const char *key);

/* Blocks on the disk. Does nothing when nothing has changed. */
void ocsp_cache_save(struct ocsp_cache *c);
struct ocsp_cache_counts ocsp_cache_counts(struct ocsp_cache *c);

#endif
