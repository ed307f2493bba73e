/* tls_rig.h: certificates and a server context for the tests of TLS. */
#ifndef TESTS_TLS_RIG_H
#define TESTS_TLS_RIG_H

#include "net/tls.h"
#include "unit.h"

#include <openssl/pem.h>
#include <openssl/ssl.h>
#include <openssl/x509v3.h>
#include <stdlib.h>
#include <unistd.h>

enum { START = 1700000000 }; /* Certificates are valid from this Unix time. */

static inline X509 *new_certificate(const char *name, EVP_PKEY *key, X509 *issuer, time_t end)
{
    X509 *cert = X509_new();
    X509_set_version(cert, X509_VERSION_3);
    X509_NAME *subject = X509_NAME_new();
    X509_NAME_add_entry_by_txt(subject, "CN", MBSTRING_ASC, (const unsigned char *)name, -1, -1, 0);
    X509_set_subject_name(cert, subject);
    X509_NAME_free(subject);
    X509_set_issuer_name(cert, X509_get_subject_name(issuer != NULL ? issuer : cert));
    ASN1_TIME_set(X509_getm_notBefore(cert), START);
    ASN1_TIME_set(X509_getm_notAfter(cert), end);
    X509_set_pubkey(cert, key);
    X509_EXTENSION *e =
        X509V3_EXT_conf_nid(NULL, NULL, NID_basic_constraints, issuer == NULL ? "CA:TRUE" : "CA:FALSE");
    X509_add_ext(cert, e, -1);
    X509_EXTENSION_free(e);
    return cert;
}

/* The server shows the certificate of the authority that it trusts. */
static inline struct net_tls_context *new_server(X509 *authority, EVP_PKEY *key, bool verify)
{
    char path[] = "/tmp/midge-ticket-XXXXXX", err[NET_TLS_ERROR_MAX];
    FILE *f = fdopen(mkstemp(path), "w");
    CU_ASSERT_PTR_NOT_NULL_FATAL(f);
    PEM_write_X509(f, authority);
    PEM_write_PrivateKey(f, key, NULL, NULL, 0, NULL, NULL);
    fclose(f);
    const struct net_tls_pair pair = {path, path};
    const struct net_tls_config config = {.pairs = &pair, .pair_count = 1, .ca_file = path, .verify = verify};
    struct net_tls_context *ctx = net_tls_context_new(&config, err, sizeof err);
    unlink(path);
    CU_ASSERT_PTR_NOT_NULL_FATAL(ctx);
    return ctx;
}

#endif
