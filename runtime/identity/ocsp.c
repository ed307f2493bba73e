#include "identity/ocsp.h"

#include "base/must.h"

#include <openssl/err.h>
#include <openssl/ocsp.h>
#include <openssl/x509v3.h>
#include <stdio.h>
#include <stdlib.h>
#include <strings.h>
#include <time.h>

#define TIME_MAX_S INT64_C(9214646400) /* The start of the year 2262 in Unix seconds. */

const char *ocsp_status_text(enum ocsp_status s)
{
    return s == OCSP_GOOD ? "good" : s == OCSP_REVOKED ? "revoked" : "unknown";
}

/* ---- the request ---- */

slice ocsp_request_der(X509 *cert, X509 *issuer)
{
    OCSP_REQUEST *req = OCSP_REQUEST_new();
    OCSP_CERTID *id = OCSP_cert_to_id(NULL, cert, issuer); /* SHA-1, which every responder knows */
    if (req == NULL || id == NULL || OCSP_request_add0_id(req, id) == NULL) {
        OCSP_CERTID_free(id);
        OCSP_REQUEST_free(req);
        return SLICE_EMPTY;
    }
    uint8_t *der = NULL;
    int len = i2d_OCSP_REQUEST(req, &der);
    uint8_t *own = len > 0 ? must_malloc((size_t)len) : NULL;
    if (own != NULL)
        memcpy(own, der, (size_t)len);
    OPENSSL_free(der);
    OCSP_REQUEST_free(req);
    return own == NULL ? SLICE_EMPTY : slice_make(own, (size_t)len);
}

/* ---- the response ---- */

static enum ocsp_rc refuse(char err[OCSP_ERROR_MAX], const char *why)
{
    snprintf(err, OCSP_ERROR_MAX, "%s", why);
    ERR_clear_error();
    return OCSP_UNREADABLE;
}

/* Returns whether the response is about `cert`. The responder chooses the digest that identifies the
 * certificate. */
static bool is_about(OCSP_SINGLERESP *single, X509 *cert, X509 *issuer)
{
    const OCSP_CERTID *theirs = OCSP_SINGLERESP_get0_id(single);
    ASN1_OBJECT *digest = NULL;
    if (OCSP_id_get0_info(NULL, &digest, NULL, NULL, (OCSP_CERTID *)(uintptr_t)theirs) != 1)
        return false;
    const EVP_MD *md = EVP_get_digestbyobj(digest);
    OCSP_CERTID *ours = md == NULL ? NULL : OCSP_cert_to_id(md, cert, issuer);
    bool same = ours != NULL && OCSP_id_cmp(ours, theirs) == 0;
    OCSP_CERTID_free(ours);
    return same;
}

static OCSP_SINGLERESP *find(OCSP_BASICRESP *basic, X509 *cert, X509 *issuer)
{
    for (int i = 0; i < OCSP_resp_count(basic); i++) {
        OCSP_SINGLERESP *single = OCSP_resp_get0(basic, i);
        if (is_about(single, cert, issuer))
            return single;
    }
    return NULL;
}

/* Verifies that the response is signed by the issuer, or by a certificate to which the issuer has delegated
 * OCSP signing. */
static enum ocsp_rc check_signature(OCSP_BASICRESP *basic, X509 *issuer, char err[OCSP_ERROR_MAX])
{
    X509_STORE *store = X509_STORE_new();
    STACK_OF(X509) *known = sk_X509_new_null();
    enum ocsp_rc rc = OCSP_UNREADABLE;
    if (store != NULL && known != NULL && X509_STORE_add_cert(store, issuer) == 1 &&
        sk_X509_push(known, issuer) > 0) {
        X509_STORE_set_flags(store, X509_V_FLAG_PARTIAL_CHAIN);
        ERR_clear_error();
        if (OCSP_basic_verify(basic, known, store, OCSP_TRUSTOTHER | OCSP_NOEXPLICIT) == 1)
            rc = OCSP_OK;
        else if (ERR_GET_REASON(ERR_peek_last_error()) == OCSP_R_MISSING_OCSPSIGNING_USAGE)
            rc = OCSP_UNDELEGATED;
    }
    const char *why = ERR_reason_error_string(ERR_peek_last_error());
    if (rc != OCSP_OK)
        snprintf(err, OCSP_ERROR_MAX, "bad OCSP signature: %s", why != NULL ? why : "unknown signer");
    sk_X509_free(known);
    X509_STORE_free(store);
    ERR_clear_error();
    return rc;
}

static bool read_time(const ASN1_GENERALIZEDTIME *t, int64_t *out)
{
    struct tm tm;
    *out = 0;
    if (t == NULL)
        return true;
    if (ASN1_TIME_to_tm(t, &tm) != 1)
        return false;
    int64_t s = (int64_t)timegm(&tm);
    *out = s < 1 ? 1 : s > TIME_MAX_S ? TIME_MAX_S : s;
    return true;
}

static enum ocsp_rc read_basic(OCSP_BASICRESP *basic, X509 *cert, X509 *issuer, struct ocsp_response *out,
                               char err[OCSP_ERROR_MAX])
{
    ASN1_GENERALIZEDTIME *since = NULL, *until = NULL;
    OCSP_SINGLERESP *single = find(basic, cert, issuer);
    if (single == NULL)
        return refuse(err, "no response matching the supplied certificate");
    enum ocsp_rc rc = check_signature(basic, issuer, err);
    if (rc != OCSP_OK)
        return rc;
    if (OCSP_SINGLERESP_get_ext_by_critical(single, 1, -1) >= 0)
        return refuse(err, "unsupported critical extension");
    int status = OCSP_single_get0_status(single, NULL, NULL, &since, &until);
    if (since == NULL || !read_time(since, &out->since) || !read_time(until, &out->until))
        return refuse(err, "invalid time in OCSP response");
    out->status = status == V_OCSP_CERTSTATUS_GOOD      ? OCSP_GOOD
                  : status == V_OCSP_CERTSTATUS_REVOKED ? OCSP_REVOKED
                                                        : OCSP_UNKNOWN;
    return OCSP_OK;
}

enum ocsp_rc ocsp_read(slice answer, X509 *cert, X509 *issuer, struct ocsp_response *out,
                       char err[OCSP_ERROR_MAX])
{
    const uint8_t *at = answer.ptr;
    OCSP_RESPONSE *resp = answer.len == 0 || answer.len > OCSP_RESPONSE_MAX
                              ? NULL
                              : d2i_OCSP_RESPONSE(NULL, &at, (long)answer.len);
    if (resp == NULL)
        return refuse(err, "malformed OCSP response");
    enum ocsp_rc rc;
    int status = OCSP_response_status(resp);
    OCSP_BASICRESP *basic = status == OCSP_RESPONSE_STATUS_SUCCESSFUL ? OCSP_response_get1_basic(resp) : NULL;
    if (at != answer.ptr + answer.len) {
        rc = refuse(err, "trailing data in OCSP response");
    } else if (status != OCSP_RESPONSE_STATUS_SUCCESSFUL) {
        rc = refuse(err, "");
        snprintf(err, OCSP_ERROR_MAX, "error from server: %s", OCSP_response_status_str(status));
    } else if (basic == NULL) {
        rc = refuse(err, "bad OCSP response type");
    } else {
        rc = read_basic(basic, cert, issuer, out, err);
    }
    OCSP_BASICRESP_free(basic);
    OCSP_RESPONSE_free(resp);
    return rc;
}

/* ---- what a certificate says ---- */

static bool is_http_url(const char *url)
{
    return strncasecmp(url, "http://", 7) == 0 || strncasecmp(url, "https://", 8) == 0;
}

char *ocsp_responder(X509 *cert, int i)
{
    STACK_OF(OPENSSL_STRING) *urls = X509_get1_ocsp(cert);
    char *found = NULL;
    for (int at = 0; found == NULL && at < sk_OPENSSL_STRING_num(urls); at++) {
        const char *url = sk_OPENSSL_STRING_value(urls, at);
        if (is_http_url(url) && i-- == 0)
            found = must_strdup(url);
    }
    X509_email_free(urls);
    return found;
}

bool ocsp_must_staple(X509 *cert)
{
    TLS_FEATURE *features = X509_get_ext_d2i(cert, NID_tlsfeature, NULL, NULL);
    bool must = false;
    for (int i = 0; i < sk_ASN1_INTEGER_num(features); i++)
        must |= ASN1_INTEGER_get(sk_ASN1_INTEGER_value(features, i)) == 5; /* status_request */
    sk_ASN1_INTEGER_pop_free(features, ASN1_INTEGER_free);
    return must;
}
