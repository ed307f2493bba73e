/* tls_name.h: matches a host name against a certificate, by the rules of Go's crypto/x509.
 *
 * Only the subject alternative names count. An IP address must equal an IP entry. A DNS name is compared
 * without regard to case and to a final dot. A leftmost label of "*" stands for exactly one label, also in
 * "*.nats-headless", which OpenSSL refuses and Kubernetes deployments use. No other wildcard matches.
 *
 * Any thread may call it. It returns false on allocation failure.
 *
 * Tests: test_net_tls_name */
#ifndef NET_TLS_NAME_H
#define NET_TLS_NAME_H

#include <openssl/x509.h>
#include <stdbool.h>

/* Returns true if the certificate is valid for `host`, a DNS name or an IP address. */
bool net_tls_name_matches(X509 *certificate, const char *host);

#endif
