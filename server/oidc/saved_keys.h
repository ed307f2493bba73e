/* saved_keys.h: the last keys of an issuer on disk, for a start during its outage.
 *
 * Each source of keys has one file in the directory. It holds a line with the format and the time of the
 * fetch, and then the key set as it came. The functions block, so they run in the job that fetches. */
#ifndef SERVER_OIDC_SAVED_KEYS_H
#define SERVER_OIDC_SAVED_KEYS_H

#include "account/oidc/keys.h"

#define OIDC_SAVED_SECONDS INT64_C(86400) /* How long saved keys stay usable after their fetch. */

/* Replaces the issuer's file, and creates the directory if need be. Returns 0 or -errno. After a failure it
 * tries to remove the old file, whose keys may have been withdrawn. `now` is in Unix seconds. */
int oidc_save_keys(slice directory, const struct oidc_issuer *, const struct oidc_keys *, int64_t now);

/* Returns one reference to the saved keys, and sets *until to the Unix second from which they are too old.
 * Returns NULL if the file is missing, damaged or too old. The keys count as older than any fetched ones. */
struct oidc_keys *oidc_load_keys(slice directory, const struct oidc_issuer *, int64_t now, int64_t *until);

#endif
