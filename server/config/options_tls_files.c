/* Do the certificates, keys and authorities of a tls block load? The texts are Go's where it has one of its
 * own; for what only a parser of X.509 or keys can say, the parsers differ. */
#include "base/problem.h"
#include "base/errtext.h"
#include "net/pem.h"
#include "server/config/options_read_private.h"
#include <errno.h>
#include <openssl/err.h>
#include <openssl/evp.h>
#include <openssl/pem.h>
#include <openssl/x509.h>
#include <time.h>

enum { FILE_MAX = 1 << 20, NAMES_MAX = 256 };

static const char *text(struct opt_reader *r, const char *fmt, const char *a, const char *b)
{
    return opt_message(arena_printf(r->report->arena, fmt, a, b));
}

/* NULL, or "open F: no such file or directory". */
static const char *load(struct opt_reader *r, slice path, slice *out)
{
    char why[ERRTEXT_MAX];
    bool opened = false;
    int rc = r->src->read(r->src->ctx, (const char *)path.ptr, FILE_MAX, r->report->arena, out, &opened);
    if (rc == 0)
        return NULL;
    return opt_message(arena_printf(r->report->arena, "%s %.*s: %s", opened ? "read" : "open", OPT_S(path),
                                    errtext(rc, why)));
}

/* Its length first, so that bytes cannot wander from one file to the next. */
static void add_content(EVP_MD_CTX *content, slice file)
{
    uint64_t len = file.len;
    EVP_DigestUpdate(content, &len, sizeof len);
    EVP_DigestUpdate(content, file.ptr, file.len);
}

/* ---- PEM --------------------------------------------------------------------------------------------------
 */

struct pem_block {
    unsigned char *der;
    long len;
};

/* What was passed over on the way to a block of the type wanted. */
struct skipped {
    int count;
    bool certificate, key;
    char names[NAMES_MAX];
};

static bool is_key_type(const char *name)
{
    static const char want[] = "PRIVATE KEY";
    size_t len = strlen(name), n = sizeof want - 1;
    return len >= n && strcmp(name + len - n, want) == 0 && (len == n || name[len - n - 1] == ' ');
}

static void skip(struct skipped *s, const char *name)
{
    size_t len = strlen(s->names);
    snprintf(s->names + len, sizeof s->names - len, "%s%s", s->count > 0 ? " " : "", name);
    s->count++;
    s->certificate = s->certificate || strcmp(name, "CERTIFICATE") == 0;
    s->key = s->key || is_key_type(name);
}

/* The next block, past those that are damaged. */
static bool read_block(BIO *bio, char **name, char **header, struct pem_block *out)
{
    ERR_clear_error();
    while (PEM_read_bio(bio, name, header, &out->der, &out->len) != 1) {
        if (ERR_GET_REASON(ERR_peek_last_error()) == PEM_R_NO_START_LINE)
            return false;
        ERR_clear_error();
    }
    return true;
}

/* The next block that is a certificate (or, with `key`, a private key). false at the end. */
static bool next_block(BIO *bio, bool key, struct pem_block *out, struct skipped *skipped)
{
    char *name, *header;
    while (read_block(bio, &name, &header, out)) {
        bool wanted = key ? is_key_type(name) : strcmp(name, "CERTIFICATE") == 0;
        if (!wanted)
            skip(skipped, name);
        OPENSSL_free(name);
        OPENSSL_free(header);
        if (wanted)
            return true;
        OPENSSL_free(out->der);
    }
    ERR_clear_error();
    return false;
}

static X509 *parse_certificate(const struct pem_block *block)
{
    const unsigned char *p = block->der;
    X509 *cert = d2i_X509(NULL, &p, block->len);
    if (cert != NULL && p != block->der + block->len) {
        X509_free(cert);
        cert = NULL;
    }
    ERR_clear_error();
    return cert;
}

static const char *no_certificate(struct opt_reader *r, const struct skipped *s)
{
    if (s->count == 0)
        return "tls: failed to find any PEM data in certificate input";
    if (s->count == 1 && s->key)
        return "tls: failed to find certificate PEM data in certificate input, but did find a private key; "
               "PEM inputs "
               "may have been switched";
    return text(
        r,
        "tls: failed to find \"CERTIFICATE\" PEM block in certificate input after skipping PEM blocks of the "
        "following types: [%s]%s",
        s->names, "");
}

static const char *no_key(struct opt_reader *r, const struct skipped *s)
{
    if (s->count == 0)
        return "tls: failed to find any PEM data in key input";
    if (s->count == 1 && s->certificate)
        return "tls: found a certificate rather than a key in the PEM for the private key";
    return text(
        r,
        "tls: failed to find PEM block with type ending in \"PRIVATE KEY\" in key input after skipping PEM "
        "blocks of the following types: [%s]%s",
        s->names, "");
}

/* ---- a pair -----------------------------------------------------------------------------------------------
 */

/* The first certificate is the leaf; all must parse later, when the context is made. */
static const char *read_leaf(struct opt_reader *r, BIO *bio, X509 **leaf)
{
    struct skipped skipped = {.count = 0};
    struct pem_block block;
    if (!next_block(bio, false, &block, &skipped))
        return no_certificate(r, &skipped);
    *leaf = parse_certificate(&block);
    OPENSSL_free(block.der);
    return NULL;
}

static const char *read_key(struct opt_reader *r, BIO *bio, EVP_PKEY **key)
{
    struct skipped skipped = {.count = 0};
    struct pem_block block;
    if (!next_block(bio, true, &block, &skipped))
        return no_key(r, &skipped);
    const unsigned char *p = block.der;
    *key = d2i_AutoPrivateKey(NULL, &p, block.len);
    ERR_clear_error();
    OPENSSL_free(block.der);
    return NULL;
}

static const char *match(X509 *leaf, EVP_PKEY *key)
{
    if (leaf == NULL)
        return "x509: malformed certificate";
    if (key == NULL)
        return "tls: failed to parse private key";
    EVP_PKEY *public = X509_get0_pubkey(leaf);
    if (public == NULL)
        return "tls: unknown public key algorithm";
    if (EVP_PKEY_get_base_id(public) != EVP_PKEY_get_base_id(key))
        return "tls: private key type does not match public key type";
    return EVP_PKEY_eq(public, key) == 1 ? NULL : "tls: private key does not match public key";
}

/* Returns 0 for an invalid time. */
static int64_t unix_time_of(const ASN1_TIME *t)
{
    struct tm tm;
    return ASN1_TIME_to_tm(t, &tm) == 1 ? (int64_t)timegm(&tm) : 0;
}

static int64_t renewal_time(int64_t not_before, int64_t not_after)
{
    const int64_t longest = (int64_t)PROBLEM_CERTIFICATE_DAYS * 24 * 3600;
    int64_t notice = not_after > not_before ? (not_after - not_before) / PROBLEM_CERTIFICATE_SHARE : 0;
    return not_after - (notice < longest ? notice : longest);
}

/* Lowers options.tls_not_after to the time when a file stops working. A chain does with its first certificate
 * that expires, and a set of authorities with its last. */
static void note_expiry(struct opt_reader *r, slice pem, bool is_chain)
{
    BIO *bio = pem_of_text(pem);
    struct skipped skipped = {.count = 0};
    struct pem_block block;
    int64_t end = 0, due = 0, due_end = 0;
    while (bio != NULL && next_block(bio, false, &block, &skipped)) {
        X509 *cert = parse_certificate(&block);
        int64_t at = cert != NULL ? unix_time_of(X509_get0_notAfter(cert)) : 0;
        int64_t renew_by = at > 0 ? renewal_time(unix_time_of(X509_get0_notBefore(cert)), at) : 0;
        if (at > 0 && (due == 0 || (is_chain ? renew_by < due : at > end))) {
            due = renew_by;
            due_end = at;
        }
        if (at > 0 && (end == 0 || (is_chain ? at < end : at > end)))
            end = at;
        OPENSSL_free(block.der);
        X509_free(cert);
    }
    BIO_free(bio);
    if (end > 0 && (r->o->tls_not_after == 0 || end < r->o->tls_not_after))
        r->o->tls_not_after = end;
    if (end > 0 && (r->o->tls_renew_by == 0 || due < r->o->tls_renew_by)) {
        r->o->tls_renew_by = due;
        r->o->tls_renewal_expiry = due_end;
    }
}

/* Stores the expiry in *not_after, unless an earlier pair has. */
static const char *check_pair(struct opt_reader *r, const struct opt_tls_cert *pair, EVP_MD_CTX *content,
                              int64_t *not_after)
{
    slice cert_text, key_text;
    const char *error = load(r, pair->cert_file, &cert_text);
    if (error == NULL)
        error = load(r, pair->key_file, &key_text);
    if (error != NULL)
        return error;
    add_content(content, cert_text);
    add_content(content, key_text);
    note_expiry(r, cert_text, true);
    BIO *cert_bio = pem_of_text(cert_text);
    BIO *key_bio = pem_of_text(key_text);
    X509 *leaf = NULL;
    EVP_PKEY *key = NULL;
    if (cert_bio == NULL || key_bio == NULL)
        error = "out of memory";
    if (error == NULL)
        error = read_leaf(r, cert_bio, &leaf);
    if (error == NULL)
        error = read_key(r, key_bio, &key);
    if (error == NULL)
        error = match(leaf, key);
    struct tm tm;
    if (error == NULL && *not_after == 0 && ASN1_TIME_to_tm(X509_get0_notAfter(leaf), &tm) == 1)
        *not_after = (int64_t)timegm(&tm);
    BIO_free(cert_bio);
    BIO_free(key_bio);
    X509_free(leaf);
    EVP_PKEY_free(key);
    return error;
}

/* ---- authorities ------------------------------------------------------------------------------------------
 */

/* One certificate that parses is enough, as in Go. */
static const char *check_authorities(struct opt_reader *r, slice path, EVP_MD_CTX *content)
{
    slice pem;
    const char *error = load(r, path, &pem);
    if (error != NULL)
        return error;
    add_content(content, pem);
    note_expiry(r, pem, false);
    BIO *bio = pem_of_text(pem);
    struct skipped skipped = {.count = 0};
    struct pem_block block;
    bool found = false;
    while (bio != NULL && !found && next_block(bio, false, &block, &skipped)) {
        X509 *cert = parse_certificate(&block);
        OPENSSL_free(block.der);
        found = cert != NULL;
        X509_free(cert);
    }
    BIO_free(bio);
    return found ? NULL : "failed to parse root ca certificate";
}

static const char *check_all(struct opt_reader *r, struct opt_tls *tls, bool from_list, EVP_MD_CTX *content)
{
    for (size_t i = 0; i < tls->cert_count; i++) {
        const char *error = check_pair(r, &tls->certs[i], content, &tls->not_after);
        slice which =
            from_list ? arena_printf(r->report->arena, " %zu/%zu", i + 1, tls->cert_count) : SLICE_EMPTY;
        if (error != NULL)
            return text(r, "error parsing X509 certificate/key pair%s: %s",
                        which.ptr == NULL ? "" : (const char *)which.ptr, error);
    }
    return tls->ca_file.len == 0 ? NULL : check_authorities(r, tls->ca_file, content);
}

const char *opt_check_tls_files(struct opt_reader *r, struct opt_tls *tls, bool from_list)
{
    const char *error = "out of memory";
    EVP_MD_CTX *content = EVP_MD_CTX_new();
    if (content != NULL && EVP_DigestInit_ex(content, EVP_sha256(), NULL) == 1)
        error = check_all(r, tls, from_list, content);
    if (error == NULL && EVP_DigestFinal_ex(content, tls->content, NULL) != 1)
        error = "out of memory";
    EVP_MD_CTX_free(content);
    return error;
}
