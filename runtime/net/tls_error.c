/* TLS error messages in the words of Go's library, which operators know and search for. */
#include "base/array.h"
#include "net/tls_private.h"

#include <openssl/err.h>
#include <stdio.h>

/* The texts of TLS alerts, indexed by their number (RFC 8446, section 6). */
static const char *const alerts[] = {
    [10] = "unexpected message",
    [20] = "bad record MAC",
    [40] = "handshake failure",
    [42] = "bad certificate",
    [43] = "unsupported certificate",
    [44] = "revoked certificate",
    [45] = "expired certificate",
    [46] = "unknown certificate",
    [47] = "illegal parameter",
    [48] = "unknown certificate authority",
    [49] = "access denied",
    [50] = "error decoding message",
    [51] = "error decrypting message",
    [70] = "protocol version not supported",
    [71] = "insufficient security level",
    [80] = "internal error",
    [86] = "inappropriate fallback",
    [90] = "user canceled",
    [109] = "missing extension",
    [110] = "unsupported extension",
    [112] = "unrecognized name",
    [116] = "certificate required",
    [120] = "no application protocol",
};

static const struct {
    int reason;
    const char *text;
} local[] = {
    {SSL_R_WRONG_VERSION_NUMBER, NET_TLS_NO_TLS},
    {SSL_R_HTTP_REQUEST, NET_TLS_NO_TLS},
    {SSL_R_HTTPS_PROXY_REQUEST, NET_TLS_NO_TLS}, /* A plain NATS CONNECT also begins like a proxy request. */
    {SSL_R_UNSUPPORTED_PROTOCOL, "tls: client offered only unsupported versions"},
    {SSL_R_NO_SHARED_CIPHER, "tls: no cipher suite supported by both client and server"},
    {SSL_R_NO_SUITABLE_KEY_SHARE, "tls: no ECDHE curve supported by both client and server"},
    {SSL_R_PEER_DID_NOT_RETURN_A_CERTIFICATE, "tls: client didn't provide a certificate"},
};

static const char *go_text(int reason)
{
    for (size_t i = 0; i < countof(local); i++) {
        if (local[i].reason == reason)
            return local[i].text;
    }
    return NULL;
}

void net_tls_last_error(char *err, size_t size, const char *fallback)
{
    unsigned long e = ERR_peek_last_error();
    int reason = ERR_GET_REASON(e), alert = reason - SSL_AD_REASON_OFFSET;
    bool from_tls = ERR_GET_LIB(e) == ERR_LIB_SSL;
    const char *text = from_tls ? go_text(reason) : NULL;
    if (from_tls && alert >= 0 && alert < (int)(countof(alerts)) && alerts[alert] != NULL) {
        snprintf(err, size, "remote error: tls: %s", alerts[alert]);
    } else {
        if (text == NULL && e != 0)
            text = ERR_reason_error_string(e);
        snprintf(err, size, "%s", text != NULL ? text : fallback);
    }
    ERR_clear_error();
}
