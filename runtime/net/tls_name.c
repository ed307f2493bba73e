#include "net/tls_name.h"

#include <midge/slice.h>
#include <openssl/x509v3.h>
#include <strings.h>

#define NOT_AN_ADDRESS (-2) /* The result of X509_check_ip_asc for a malformed address. */

static bool pattern_matches(slice pattern, slice host)
{
    if (slice_starts(pattern, SLICE_LIT("*."))) {
        const uint8_t *dot = memchr(host.ptr, '.', host.len);
        if (dot == NULL || dot == host.ptr)
            return false;
        host = slice_from(host, (size_t)(dot - host.ptr));
        pattern = slice_from(pattern, 1);
    }
    /* The host has no NUL, so a pattern with one differs from it there. */
    return pattern.len == host.len &&
           strncasecmp((const char *)pattern.ptr, (const char *)host.ptr, host.len) == 0;
}

bool net_tls_name_matches(X509 *certificate, const char *host)
{
    int as_address = X509_check_ip_asc(certificate, host, 0);
    if (as_address != NOT_AN_ADDRESS)
        return as_address == 1;
    slice name = slice_str(host);
    if (name.len > 0 && name.ptr[name.len - 1] == '.')
        name.len--;
    if (name.len == 0)
        return false;
    bool found = false;
    GENERAL_NAMES *names = X509_get_ext_d2i(certificate, NID_subject_alt_name, NULL, NULL);
    for (int i = 0; !found && i < sk_GENERAL_NAME_num(names); i++) {
        const GENERAL_NAME *entry = sk_GENERAL_NAME_value(names, i);
        if (entry->type == GEN_DNS)
            found = pattern_matches(slice_make(ASN1_STRING_get0_data(entry->d.dNSName),
                                               (size_t)ASN1_STRING_length(entry->d.dNSName)),
                                    name);
    }
    GENERAL_NAMES_free(names);
    return found;
}
