/* ocsp.h: builds OCSP requests and verifies OCSP responses (RFC 6960), which say whether a certificate is
 * revoked.
 *
 * A response is accepted if it is signed by the certificate's issuer or by a responder to which the issuer
 * delegated OCSP signing. The caller checks that it is still fresh. Responses are untrusted input. The
 * functions may run on any thread, borrow their certificates, and read the clock only to validate a
 * delegate's certificate. Error texts have no final period. */
#ifndef IDENTITY_OCSP_H
#define IDENTITY_OCSP_H

#include <midge/slice.h>
#include <openssl/x509.h>

enum {
    OCSP_RESPONSE_MAX = 64 * 1024, /* bytes; a larger response is rejected */
    OCSP_ERROR_MAX = 160,
};

enum ocsp_status { OCSP_GOOD, OCSP_REVOKED, OCSP_UNKNOWN };
const char *ocsp_status_text(enum ocsp_status s); /* returns "good", "revoked" or "unknown" */

/* A verified response. Times are Unix seconds, clamped to the years 1970 to 2262 so that they fit in ns. */
struct ocsp_response {
    enum ocsp_status status;
    int64_t since, until; /* thisUpdate and nextUpdate; `until` is 0 if absent */
};

enum ocsp_rc {
    OCSP_OK,
    OCSP_UNREADABLE,  /* malformed, unsuccessful, about another certificate, or badly signed */
    OCSP_UNDELEGATED, /* signed with a certificate of the issuer that lacks the OCSP signing usage */
};

/* Returns the DER request for `cert`, which the caller frees. Returns an empty slice on allocation
 * failure. */
slice ocsp_request_der(X509 *cert, X509 *issuer);

/* Parses and verifies the DER response `answer` about `cert`. Fills `*out` on OCSP_OK, and `err`
 * otherwise. */
enum ocsp_rc ocsp_read(slice answer, X509 *cert, X509 *issuer, struct ocsp_response *out,
                       char err[OCSP_ERROR_MAX]);

/* Returns the certificate's i-th HTTP or HTTPS responder URL, counted from 0, or NULL if there are no
 * more. The caller frees it. */
char *ocsp_responder(X509 *cert, int i);

/* Returns whether the certificate requires a stapled OCSP response (Must-Staple, RFC 7633). */
bool ocsp_must_staple(X509 *cert);

#endif
