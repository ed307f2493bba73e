/* tls_groups.h: the key exchange groups of TLS. Any thread.
 *
 * The library that is loaded decides, not the one that midge was compiled with, so a system's upgrade of
 * OpenSSL brings the hybrid groups without a new build. */
#ifndef NET_TLS_GROUPS_H
#define NET_TLS_GROUPS_H

#include <openssl/crypto.h>
#include <stdbool.h>

/* Returns whether OpenSSL has the groups that combine a curve with ML-KEM, which came with version 3.5. */
static inline bool net_tls_has_hybrid_groups(void)
{
    return OpenSSL_version_num() >= 0x30500000;
}

/* Returns the Go server's groups, as far as OpenSSL has them, for SSL_CTX_set1_groups_list. A server prefers
 * those before the slash even at the cost of a round trip. A client sends key shares for those with a star.
 * Those with a question mark may be missing from the configured provider. */
static inline const char *net_tls_default_groups(void)
{
    return net_tls_has_hybrid_groups()
               ? "?*X25519MLKEM768:?SecP256r1MLKEM768:?SecP384r1MLKEM1024/*X25519:P-256:P-384:P-521"
               : "X25519:P-256:P-384:P-521";
}

#endif
