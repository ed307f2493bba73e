#include "net/tls_verify.h"

#include "base/duration.h"
#include "base/must.h"
#include "base/time_text.h"
#include "net/pem.h"
#include "net/tls_private.h"
#include "net/tls_name.h"
#include "base/open_directory.h"

#include <dirent.h>
#include <limits.h>
#include <openssl/err.h>
#include <openssl/pem.h>
#include <openssl/x509v3.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>

/* ---- the reason, as a sentence ---- */

/* Appends ": current time A is after B" (or "before") for the certificate at fault. */
static void add_time(struct net_tls *t, const X509 *cert, bool expired, BIO *out)
{
    time_t seconds = (time_t)(env_wall_ns(t->transport.env) / NS_PER_SECOND);
    struct tm now, limit = {0};
    char now_text[TIME_TEXT_MAX], limit_text[TIME_TEXT_MAX];
    if (cert == NULL || gmtime_r(&seconds, &now) == NULL ||
        ASN1_TIME_to_tm(expired ? X509_get0_notAfter(cert) : X509_get0_notBefore(cert), &limit) != 1)
        return;
    time_text_tm(&now, 0, now_text);
    time_text_tm(&limit, 0, limit_text);
    BIO_printf(out, ": current time %s is %s %s", now_text, expired ? "after" : "before", limit_text);
}

static void add_reason(struct net_tls *t, X509_STORE_CTX *store, int error, BIO *out)
{
    switch (error) {
    case X509_V_ERR_CERT_HAS_EXPIRED:
    case X509_V_ERR_CERT_NOT_YET_VALID:
        BIO_puts(out, "certificate has expired or is not yet valid");
        add_time(t, X509_STORE_CTX_get_current_cert(store), error == X509_V_ERR_CERT_HAS_EXPIRED, out);
        break;
    case X509_V_ERR_INVALID_PURPOSE:
        BIO_puts(out, "certificate specifies an incompatible key usage");
        break;
    case X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT:
        BIO_puts(out, "certificate signed by unknown authority");
        break;
    case X509_V_ERR_HOSTNAME_MISMATCH:
        BIO_printf(out, "certificate is not valid for %s", t->server);
        if (t->address[0] != '\0')
            BIO_printf(out, " or %s", t->address);
        break;
    default:
        BIO_puts(out, X509_verify_cert_error_string(error));
    }
}

/* "CN=bob,O=Acme SHA-256: 0a1b..." */
static void add_subject(const X509 *cert, BIO *out)
{
    unsigned char md[EVP_MAX_MD_SIZE];
    unsigned len = 0;
    X509_NAME_print_ex(out, X509_get_subject_name(cert), 0, XN_FLAG_RFC2253 & ~ASN1_STRFLGS_ESC_MSB);
    BIO_puts(out, " SHA-256: ");
    if (X509_digest(cert, EVP_sha256(), md, &len) != 1)
        len = 0;
    for (unsigned i = 0; i < len; i++)
        BIO_printf(out, "%02x", md[i]);
}

/* Stores the reason for the refusal in `t->refusal`. The handshake then fails and reports it. */
static void record_refusal(struct net_tls *t, X509_STORE_CTX *store, int error)
{
    BIO *out = BIO_new(BIO_s_mem());
    if (out == NULL)
        return;
    BIO_puts(out, "tls: failed to verify certificate: x509: ");
    add_reason(t, store, error, out);
    STACK_OF(X509) *shown = X509_STORE_CTX_get0_untrusted(store);
    for (int i = 0; i < sk_X509_num(shown); i++) {
        BIO_puts(out, i == 0 ? " (" : "; ");
        add_subject(sk_X509_value(shown, i), out);
    }
    BIO_puts(out, ")");
    BIO_write(out, "", 1);
    char *text;
    if (BIO_get_mem_data(out, &text) > 0 && t->refusal == NULL)
        t->refusal = must_strdup(text);
    BIO_free(out);
}

/* ---- verification ---- */

#if OPENSSL_VERSION_MAJOR >= 4
typedef const X509 checked_certificate;
#else
typedef X509 checked_certificate;
#endif

static bool has_signed(X509 *issuer, checked_certificate *x)
{
    return X509_check_issued(issuer, x) == X509_V_OK && X509_verify(x, X509_get0_pubkey(issuer)) == 1;
}

static bool is_current(X509_STORE_CTX *store, const X509 *x)
{
#if OPENSSL_VERSION_MAJOR >= 4
    return X509_check_certificate_times(X509_STORE_CTX_get0_param(store), x, NULL) == 1;
#else
    return X509_cmp_timeframe(X509_STORE_CTX_get0_param(store), X509_get0_notBefore(x),
                              X509_get0_notAfter(x)) == 0;
#endif
}

/* Returns whether the peer has sent a current certificate with the name and key of `authority`. */
static bool peer_sent_renewal(X509_STORE_CTX *store, const X509 *authority)
{
    STACK_OF(X509) *sent = X509_STORE_CTX_get0_untrusted(store);
    for (int i = 0; i < sk_X509_num(sent); i++) {
        const X509 *x = sk_X509_value(sent, i);
        if (X509_subject_name_cmp(x, authority) == 0 && is_current(store, x) &&
            ASN1_STRING_cmp(X509_get0_pubkey_bitstr(x), X509_get0_pubkey_bitstr(authority)) == 0)
            return true;
    }
    return false;
}

/* Returns a new reference to the trusted authority that signed x, or NULL. It prefers an authority that is
 * valid now. */
static X509 *issuer_of(X509_STORE_CTX *store, checked_certificate *x)
{
    STACK_OF(X509) *named = X509_STORE_CTX_get1_certs(store, X509_get_issuer_name(x));
    X509 *best = NULL;
    ERR_set_mark();
    for (int i = 0; i < sk_X509_num(named); i++) {
        X509 *candidate = sk_X509_value(named, i);
        if (!has_signed(candidate, x))
            continue;
        bool valid = is_current(store, candidate);
        if (!valid && peer_sent_renewal(store, candidate))
            continue; /* OpenSSL then takes the peer's, which needs a trusted issuer of its own. */
        if (best == NULL || valid)
            best = candidate;
        if (valid)
            break;
    }
    ERR_pop_to_mark();
    if (best != NULL)
        X509_up_ref(best);
    sk_X509_pop_free(named, X509_free);
    return best;
}

static X509 *next_certificate(BIO *in);

/* Returns whether the file is named as OpenSSL names an authority, such as "1a2b3c4d.0". */
static bool has_hashed_name(const char *name)
{
    return strspn(name, "0123456789abcdef") == 8 && name[8] == '.' && name[9] >= '0' && name[9] <= '9';
}

/* As Go does, trusts the certificates of every file in the directory, whatever its name. */
static void read_directory(X509_STORE *store, const char *path, const struct stat *bundle)
{
    DIR *dir = open_directory(path);
    for (const struct dirent *e; dir != NULL && (e = readdir(dir)) != NULL;) {
        char file[PATH_MAX];
        struct stat st;
        if (has_hashed_name(e->d_name) ||
            snprintf(file, sizeof file, "%s/%s", path, e->d_name) >= (int)sizeof file ||
            stat(file, &st) != 0 || !S_ISREG(st.st_mode) ||
            (st.st_dev == bundle->st_dev && st.st_ino == bundle->st_ino))
            continue;
        BIO *in = pem_of_file(file);
        for (X509 *cert; in != NULL && (cert = next_certificate(in)) != NULL; X509_free(cert))
            (void)X509_STORE_add_cert(store, cert); /* If this fails, the authority's peers are refused. */
        BIO_free(in);
    }
    if (dir != NULL)
        closedir(dir);
}

static void read_directories(X509_STORE *store)
{
    const char *list = getenv(X509_get_default_cert_dir_env()),
               *file = getenv(X509_get_default_cert_file_env());
    struct stat bundle = {.st_ino = 0};
    (void)stat(file != NULL ? file : X509_get_default_cert_file(), &bundle); /* The file may not exist. */
    if (list == NULL || list[0] == '\0')
        list = "/etc/ssl/certs:/etc/pki/tls/certs";
    for (const char *end; list != NULL; list = *end == ':' ? end + 1 : NULL) {
        char path[PATH_MAX];
        end = strchrnul(list, ':');
        if (snprintf(path, sizeof path, "%.*s", (int)(end - list), list) < (int)sizeof path)
            read_directory(store, path, &bundle);
    }
}

/* Loads all authorities of the system, once. They take most of a MiB, so this happens only when the wanted
 * authority has no file with a hashed name. */
static void read_roots(struct net_tls_context *ctx)
{
    pthread_mutex_lock(&ctx->roots);
    if (!ctx->has_roots) {
        X509_LOOKUP *file = X509_STORE_add_lookup(SSL_CTX_get_cert_store(ctx->ssl), X509_LOOKUP_file());
        ERR_set_mark();
        if (file != NULL)
            (void)X509_LOOKUP_load_file(file, NULL, X509_FILETYPE_DEFAULT); /* The file may not exist. */
        read_directories(SSL_CTX_get_cert_store(ctx->ssl));
        ERR_pop_to_mark();
        ctx->has_roots = true;
    }
    pthread_mutex_unlock(&ctx->roots);
}

static int find_issuer(X509 **issuer, X509_STORE_CTX *store, checked_certificate *x)
{
    /* There is no session while OpenSSL builds the chain of the server's own certificate. */
    const struct net_tls *t = X509_STORE_CTX_get_app_data(store);
    *issuer = issuer_of(store, x);
    if (*issuer == NULL && t != NULL && t->ctx->of_system) {
        read_roots(t->ctx);
        *issuer = issuer_of(store, x);
    }
    return *issuer != NULL;
}

/* Maps OpenSSL's several errors for an unknown authority to one. */
static int merge_unknown_ca_errors(int error)
{
    switch (error) {
    case X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT_LOCALLY:
    case X509_V_ERR_UNABLE_TO_VERIFY_LEAF_SIGNATURE:
    case X509_V_ERR_DEPTH_ZERO_SELF_SIGNED_CERT:
    case X509_V_ERR_SELF_SIGNED_CERT_IN_CHAIN:
    case X509_V_ERR_CERT_SIGNATURE_FAILURE:
    case X509_V_ERR_CERT_UNTRUSTED:
        return X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT;
    default:
        return error;
    }
}

enum { CHAIN_MAX = 10, CHAIN_SIGNATURES_MAX = 32 };

static bool is_in_chain(STACK_OF(X509) * chain, const X509 *x)
{
    for (int i = 0; i < sk_X509_num(chain); i++) {
        if (X509_cmp(sk_X509_value(chain, i), x) == 0)
            return true;
    }
    return false;
}

/* Returns whether the issuer's path length allows the intermediates of the chain. As in Go, those with their
 * issuer's name count too. OpenSSL skips them. */
static bool allows_path(X509 *issuer, STACK_OF(X509) * chain)
{
    long most = X509_get_pathlen(issuer);
    return most < 0 || sk_X509_num(chain) - 1 <= most;
}

/* Appends x and its signers up to a trusted one, each with a reference. Returns false, with the chain
 * unchanged, if it finds no such path among the peer's certificates within `*budget` signature checks. */
static bool extend_chain(X509_STORE_CTX *store, STACK_OF(X509) * chain, X509 *x, int *budget)
{
    STACK_OF(X509) *sent = X509_STORE_CTX_get0_untrusted(store);
    X509 *trusted;
    if (sk_X509_num(chain) == CHAIN_MAX || !allows_path(x, chain) ||
        X509_add_cert(chain, x, X509_ADD_FLAG_UP_REF) != 1)
        return false;
    if (find_issuer(&trusted, store, x) && allows_path(trusted, chain) && sk_X509_push(chain, trusted) > 0)
        return true;
    X509_free(trusted);
    for (int i = 0; i < sk_X509_num(sent) && *budget > 0; i++) {
        X509 *next = sk_X509_value(sent, i);
        if (X509_check_issued(next, x) != X509_V_OK || is_in_chain(chain, next) || !is_current(store, next))
            continue;
        --*budget;
        if (has_signed(next, x) && extend_chain(store, chain, next, budget))
            return true;
    }
    X509_free(sk_X509_pop(chain));
    return false;
}

/* OpenSSL builds a chain by names: it stops at a certificate that has its issuer's name, and tries only one
 * of several intermediates. When it finds no trusted authority, this callback supplies a chain that follows
 * the signatures. OpenSSL then checks that chain's extensions, constraints, signatures and dates. */
static int rebuild_chain(int ok, X509_STORE_CTX *store)
{
    int error = X509_STORE_CTX_get_error(store), budget = CHAIN_SIGNATURES_MAX;
    if (ok ||
        (error != X509_V_ERR_DEPTH_ZERO_SELF_SIGNED_CERT && error != X509_V_ERR_SELF_SIGNED_CERT_IN_CHAIN &&
         error != X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT_LOCALLY))
        return ok;
    STACK_OF(X509) *chain = sk_X509_new_null();
    ERR_set_mark();
    bool found = chain != NULL && extend_chain(store, chain, X509_STORE_CTX_get0_cert(store), &budget);
    ERR_pop_to_mark();
    if (!found) {
        sk_X509_free(chain);
        return 0;
    }
    X509_STORE_CTX_set0_verified_chain(store, chain);
    X509_STORE_CTX_set_error(store, X509_V_OK);
    return 1;
}

/* OpenSSL takes the last issuer for an authority even if only its key usage or Netscape type says so. RFC
 * 5280 4.2.1.9 demands CA:TRUE of every version 3 issuer. */
static bool issuers_are_authorities(X509_STORE_CTX *store)
{
    STACK_OF(X509) *chain = X509_STORE_CTX_get0_chain(store);
    for (int i = 1; i < sk_X509_num(chain); i++) {
        if ((X509_get_extension_flags(sk_X509_value(chain, i)) & (EXFLAG_CA | EXFLAG_V1)) == 0)
            return false;
    }
    return true;
}

static int check_extended_key_usage(X509_STORE_CTX *store, uint32_t use)
{
    STACK_OF(X509) *chain = X509_STORE_CTX_get0_chain(store);
    for (int i = 0; i < sk_X509_num(chain); i++) {
        uint32_t uses = X509_get_extended_key_usage(sk_X509_value(chain, i));
        if (uses != UINT32_MAX && (uses & (use | XKU_ANYEKU)) == 0)
            return X509_V_ERR_INVALID_PURPOSE;
    }
    return X509_V_OK;
}

/* Checks the server's name. As in Go, only the subject alternative names count. */
static int check_server_name(X509_STORE_CTX *store, const struct net_tls *t)
{
    X509 *certificate = X509_STORE_CTX_get0_cert(store);
    bool good = net_tls_name_matches(certificate, t->server) ||
                (t->address[0] != '\0' && net_tls_name_matches(certificate, t->address));
    return good ? X509_V_OK : X509_V_ERR_HOSTNAME_MISMATCH;
}

static int check_peer_chain(X509_STORE_CTX *store, const struct net_tls *t)
{
    X509_STORE_CTX_set_verify_cb(store, rebuild_chain);
    if (X509_verify_cert(store) != 1)
        return merge_unknown_ca_errors(X509_STORE_CTX_get_error(store));
    if (!issuers_are_authorities(store))
        return X509_V_ERR_INVALID_CA;
    int error = check_extended_key_usage(store, t->server != NULL ? XKU_SSL_SERVER : XKU_SSL_CLIENT);
    return error == X509_V_OK && t->server != NULL ? check_server_name(store, t) : error;
}

/* Returns the error that makes OpenSSL send the alert that Go sends to a client. To a server, Go always sends
 * bad_certificate. */
static int error_for_go_alert(int error)
{
    switch (error) {
    case X509_V_ERR_UNABLE_TO_GET_ISSUER_CERT: /* unknown_ca */
    case X509_V_ERR_CERT_HAS_EXPIRED:          /* certificate_expired */
        return error;
    case X509_V_ERR_CERT_NOT_YET_VALID:
        return X509_V_ERR_CERT_HAS_EXPIRED;
    default:
        return X509_V_ERR_CERT_REJECTED; /* bad_certificate */
    }
}

bool tls_verify_peer(struct net_tls *t, X509_STORE_CTX *store)
{
    X509_VERIFY_PARAM *param = X509_STORE_CTX_get0_param(store);
    X509_VERIFY_PARAM_set_purpose(param, X509_PURPOSE_ANY);
    /* As in Go, the common name is no host name, so name constraints do not apply to it. */
    X509_VERIFY_PARAM_set_hostflags(param, X509_CHECK_FLAG_NEVER_CHECK_SUBJECT);
    X509_VERIFY_PARAM_set_time(param, (time_t)(env_wall_ns(t->transport.env) / NS_PER_SECOND));
    int error =
        X509_STORE_CTX_set_app_data(store, t) == 1 ? check_peer_chain(store, t) : X509_V_ERR_OUT_OF_MEM;
    /* The peer check then waits for the server's stapled OCSP response. */
    bool later = t->ctx->judge.staples && t->server != NULL;
    if (error == X509_V_OK && (later || tls_run_peer_check(t, X509_STORE_CTX_get0_chain(store), SLICE_EMPTY)))
        return true;
    if (error != X509_V_OK)
        record_refusal(t, store, error);
    X509_STORE_CTX_set_error(store, t->server != NULL ? X509_V_ERR_CERT_REJECTED : error_for_go_alert(error));
    return false;
}

/* OpenSSL calls this instead of its own verification. */
static int on_verify_certificate(X509_STORE_CTX *store, void *)
{
    const SSL *ssl = X509_STORE_CTX_get_ex_data(store, SSL_get_ex_data_X509_STORE_CTX_idx());
    return tls_verify_peer(SSL_get_app_data(ssl), store);
}

/* ---- authorities ---- */

/* Returns the next certificate of a PEM file, or NULL at the end. Other and damaged blocks are skipped. */
static X509 *next_certificate(BIO *in)
{
    for (;;) {
        char *name, *header;
        unsigned char *der;
        long len;
        ERR_clear_error();
        if (PEM_read_bio(in, &name, &header, &der, &len) != 1) {
            if (ERR_GET_REASON(ERR_peek_last_error()) == PEM_R_NO_START_LINE)
                return NULL;
            continue;
        }
        const unsigned char *p = der;
        X509 *cert = strcmp(name, "CERTIFICATE") == 0 ? d2i_X509(NULL, &p, len) : NULL;
        OPENSSL_free(name);
        OPENSSL_free(header);
        OPENSSL_free(der);
        if (cert != NULL)
            return cert;
    }
}

static bool load_authorities(SSL_CTX *ssl, const char *file)
{
    BIO *in = pem_of_file(file);
    bool ok = in != NULL;
    int found = 0;
    for (X509 *cert; ok && (cert = next_certificate(in)) != NULL; found++) {
        ok = X509_STORE_add_cert(SSL_CTX_get_cert_store(ssl), cert) == 1 &&
             SSL_CTX_add_client_CA(ssl, cert) == 1;
        X509_free(cert);
    }
    BIO_free(in);
    return ok && found > 0;
}

static bool trust_system(struct net_tls_context *ctx)
{
    X509_LOOKUP *folder = X509_STORE_add_lookup(SSL_CTX_get_cert_store(ctx->ssl), X509_LOOKUP_hash_dir());
    ctx->of_system = true;
    return folder != NULL && X509_LOOKUP_add_dir(folder, NULL, X509_FILETYPE_DEFAULT) == 1;
}

/* Parses the authorities' extensions now. OpenSSL would parse them at their first use, in handshakes that may
 * run on several threads at once. */
static bool read_extensions(X509_STORE *store)
{
    STACK_OF(X509) *all = X509_STORE_get1_all_certs(store);
    const bool is_listed = all != NULL;
    for (int i = 0; i < sk_X509_num(all); i++)
        /* With purpose -1, the call only parses the extensions. */
        (void)X509_check_purpose(sk_X509_value(all, i), -1, 0);
    sk_X509_pop_free(all, X509_free);
    return is_listed;
}

static int compare_digests(const void *a, const void *b)
{
    return memcmp(a, b, SHA256_DIGEST_LENGTH);
}

/* Returns false on allocation failure. */
static bool collect_ca_digests(struct net_tls_context *ctx)
{
    STACK_OF(X509) *all = X509_STORE_get1_all_certs(SSL_CTX_get_cert_store(ctx->ssl));
    if (all == NULL)
        return false;
    bool is_listed = true;
    ctx->authorities = must_calloc((size_t)sk_X509_num(all) + 1, sizeof *ctx->authorities);
    for (int i = 0; is_listed && i < sk_X509_num(all); i++)
        is_listed = X509_digest(sk_X509_value(all, i), EVP_sha256(), ctx->authorities[ctx->authority_count++],
                                NULL) == 1;
    sk_X509_pop_free(all, X509_free);
    qsort(ctx->authorities, ctx->authority_count, sizeof *ctx->authorities, compare_digests);
    return is_listed;
}

bool net_tls_trust(struct net_tls_context *ctx, const char *ca_file)
{
    SSL_CTX *ssl = ctx->ssl;
    if (ca_file != NULL ? !load_authorities(ssl, ca_file) || !collect_ca_digests(ctx) : !trust_system(ctx))
        return false;
    X509_STORE_set_get_issuer(SSL_CTX_get_cert_store(ssl), find_issuer);
    X509_VERIFY_PARAM_set_flags(SSL_CTX_get0_param(ssl), X509_V_FLAG_PARTIAL_CHAIN);
    SSL_CTX_set_cert_verify_callback(ssl, on_verify_certificate, NULL);
    return read_extensions(SSL_CTX_get_cert_store(ssl));
}

/* ---- after a reload ---- */

static bool has_authority(const struct net_tls_context *ctx, const uint8_t digest[SHA256_DIGEST_LENGTH])
{
    return ctx->authority_count > 0 && bsearch(digest, ctx->authorities, ctx->authority_count,
                                               sizeof *ctx->authorities, compare_digests) != NULL;
}

static bool is_every_former_ca_still_trusted(const struct net_tls_context *before,
                                             const struct net_tls_context *now)
{
    bool keeps = before->of_system == now->of_system;
    for (size_t i = 0; keeps && i < before->authority_count; i++)
        keeps = has_authority(now, before->authorities[i]);
    return keeps;
}

/* Returns whether the current TLS context, `now`, still trusts the root of the peer's chain. Returns false
 * for a resumed session, which has no chain. */
static bool is_peer_root_ca_still_trusted(const struct net_tls *t, const struct net_tls_context *now)
{
    const STACK_OF(X509) *chain = SSL_get0_verified_chain(t->ssl);
    uint8_t digest[SHA256_DIGEST_LENGTH];
    return sk_X509_num(chain) > 0 &&
           X509_digest(sk_X509_value(chain, sk_X509_num(chain) - 1), EVP_sha256(), digest, NULL) == 1 &&
           has_authority(now, digest);
}

/* Validity dates are ignored, because an open connection may outlast its certificate. */
static bool peer_has_chain_to_trusted_ca(const struct net_tls *t, struct net_tls_context *now)
{
    struct net_tls renewed = {.ctx = now};
    X509_STORE_CTX *store = X509_STORE_CTX_new();
    bool found =
        store != NULL &&
        X509_STORE_CTX_init(store, SSL_CTX_get_cert_store(now->ssl), SSL_get0_peer_certificate(t->ssl),
                            SSL_get_peer_cert_chain(t->ssl)) == 1 &&
        X509_STORE_CTX_set_app_data(store, &renewed) == 1;
    if (found) {
        X509_VERIFY_PARAM *param = X509_STORE_CTX_get0_param(store);
        X509_VERIFY_PARAM_set_purpose(param, X509_PURPOSE_ANY);
        X509_VERIFY_PARAM_set_hostflags(param, X509_CHECK_FLAG_NEVER_CHECK_SUBJECT);
        X509_VERIFY_PARAM_set_flags(param, X509_V_FLAG_PARTIAL_CHAIN | X509_V_FLAG_NO_CHECK_TIME);
        X509_STORE_CTX_set_verify_cb(store, rebuild_chain);
        found = X509_verify_cert(store) == 1 && issuers_are_authorities(store);
    }
    X509_STORE_CTX_free(store);
    ERR_clear_error();
    return found;
}

static bool must_verify_peer_certificate(const struct net_tls_context *ctx, const struct net_tls *t)
{
    return t->server != NULL ? !ctx->insecure : (SSL_CTX_get_verify_mode(ctx->ssl) & SSL_VERIFY_PEER) != 0;
}

bool net_tls_peer_is_still_trusted(struct net_tls_context *ctx, const struct net_tls *t)
{
    if (ctx == NULL || t == NULL || !t->ready)
        return true;
    struct net_tls_context *now = net_tls_newest(ctx);
    bool trusted = now == t->ctx || !must_verify_peer_certificate(t->ctx, t) ||
                   !must_verify_peer_certificate(now, t) || is_every_former_ca_still_trusted(t->ctx, now) ||
                   is_peer_root_ca_still_trusted(t, now) || peer_has_chain_to_trusted_ca(t, now);
    net_tls_context_drop(now);
    return trusted;
}
