/* tls_verify.h: verifies a peer's certificate by the rules of Go's library.
 *
 * Where OpenSSL by itself is stricter or looser, Go's rule holds: every certificate in the CA file is
 * trusted, even an intermediate or the client's own. Among authorities with the same name, the one whose key
 * made the signature is used. Of a certificate's usage extensions only extendedKeyUsage counts, in the whole
 * chain. A refused peer gets the alert that Go sends, and the log gives the reason and the subject. */
#ifndef NET_TLS_VERIFY_H
#define NET_TLS_VERIFY_H

#include <stdbool.h>

struct net_tls_context;

/* Makes the context verify certificates against the authorities in `ca_file`, or against the system's if it
 * is NULL. The file is PEM, and its other contents are skipped. Returns false if the file has no certificate,
 * or on allocation failure. The context's sessions must be net_tls sessions. The verify mode of the context
 * or session decides whether a peer must present a certificate. */
bool net_tls_trust(struct net_tls_context *ctx, const char *ca_file);

#endif
