/* OCSP answers, about a certificate that lies here with its issuer. Few bytes pass the issuer's signature;
 * those of corpus/ocsp do. */
#include "fuzz.h"
#include "identity/ocsp.h"
#include <midge/base64.h>

static const char issuer[] =
    "MIIBjDCCATOgAwIBAgIUWh8mmJHCjB21uyOuJXVo1J25e/YwCgYIKoZIzj0EAwIwFDESMBAGA1UEAwwJYXV0aG9yaXR5"
    "MB4XDTI2MTIyMDExNTUwOFoXDTI3MDExOTExNTUwOFowFDESMBAGA1UEAwwJYXV0aG9yaXR5MFkwEwYHKoZIzj0CAQYI"
    "KoZIzj0DAQcDQgAEqKRQqRurj+lf5CQMyghpLBHshzLz3XEFv1uUJgf71zwWPk2MHM+aSkdzV7EE3FcZN2LDfjcsoVfK"
    "PH6begwBFKNjMGEwHQYDVR0OBBYEFDmAO95q6sn+Qqh8RHStLY3orklCMB8GA1UdIwQYMBaAFDmAO95q6sn+Qqh8RHSt"
    "LY3orklCMA8GA1UdEwEB/wQFMAMBAf8wDgYDVR0PAQH/BAQDAgGGMAoGCCqGSM49BAMCA0cAMEQCIA+FID3xDEdy6aco"
    "8i+DkLJ/eFBvil2KwfcAh718hPetAiAUAo4FQVFDY3N5NQnzfpdDMVyebFr+/d3Ouce64QaYNA==";
static const char peer[] =
    "MIIB4jCCAYmgAwIBAgIUWFwjK3V165ogZ6kOiKv7ZRkuNbkwCgYIKoZIzj0EAwIwFDESMBAGA1UEAwwJYXV0aG9yaXR5"
    "MB4XDTI2MTIyMDExNTUwOFoXDTI3MDExOTExNTUwOFowDzENMAsGA1UEAwwEcGVlcjBZMBMGByqGSM49AgEGCCqGSM49"
    "AwEHA0IABDBdnpRrRlUpHshYMvsSQ+p2NuddxGQWeolIu3VI2HGanYksMJ3c3qxaaGkCu9M+QwbB1BKujBPyAqMOZA4S"
    "YYqjgb0wgbowCQYDVR0TBAIwADAdBgNVHSUEFjAUBggrBgEFBQcDAgYIKwYBBQUHAwEwGgYDVR0RBBMwEYIJbG9jYWxo"
    "b3N0hwR/AAABMDIGCCsGAQUFBwEBBCYwJDAiBggrBgEFBQcwAYYWaHR0cDovLzEyNy4wLjAuMTo0MDQ3OTAdBgNVHQ4E"
    "FgQU/rYYULXckE6rjQ6PWyHklR8oCoAwHwYDVR0jBBgwFoAUOYA73mrqyf5CqHxEdK0tjeiuSUIwCgYIKoZIzj0EAwID"
    "RwAwRAIgTvbnQzQDz/H7tBRR93k75wVwDwCHdESRaRdAHuw0WqQCIBbR28S0W9k9yv0Q+lIPt1c18otMQ4Kh94O/2YBj"
    "FK8z";

static X509 *read(const char *text, size_t chars)
{
    static uint8_t der[2048];
    size_t len = 0;
    fuzz_check(codec_base64_decode(slice_make(text, chars), CODEC_BASE64_STD, der, &len, &chars));
    const uint8_t *at = der;
    X509 *cert = d2i_X509(NULL, &at, (long)len);
    fuzz_check(cert != NULL);
    return cert;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    char err[OCSP_ERROR_MAX] = "";
    struct ocsp_response a = {.status = OCSP_UNKNOWN};
    X509 *by = read(issuer, sizeof issuer - 1), *about = read(peer, sizeof peer - 1);
    enum ocsp_rc rc = ocsp_read(slice_make(data, size), about, by, &a, err);
    fuzz_check(rc == OCSP_OK || err[0] != '\0');
    fuzz_check(rc != OCSP_OK || a.since > 0);
    fuzz_check(ocsp_read(slice_make(data, size), by, by, &a, err) != OCSP_OK); /* it is about another one */
    X509_free(by);
    X509_free(about);
    return 0;
}
