/* http_url.h: http and https URLs: parsing, resolving a redirect (RFC 3986), and choosing a proxy.
 *
 * The functions are pure, and any thread may call them. URLs come from the configuration, from certificates
 * and from Location headers, so nothing in a parsed URL can end a request line or a header. A URL may have
 * HTTP_URL_MAX - 1 bytes. */
#ifndef SERVER_HTTP_URL_H
#define SERVER_HTTP_URL_H

#include <midge/slice.h>

enum { HTTP_URL_MAX = 8192, HTTP_HOST_MAX = 256 };

/* A parsed URL. It holds no pointers and may be copied. */
struct http_url {
    bool tls;
    char host[HTTP_HOST_MAX]; /* a name or an IP address, without brackets */
    uint16_t port;
    bool port_given;           /* The URL names a port, so the Host header includes it. */
    char target[HTTP_URL_MAX]; /* the path, which starts with "/", and the query */
    bool has_login;
    size_t user_len, password_len;
    uint8_t login[HTTP_URL_MAX]; /* the decoded user name, followed by the decoded password */
};

static inline slice http_url_user(const struct http_url *u)
{
    return slice_make(u->login, u->user_len);
}

static inline slice http_url_password(const struct http_url *u)
{
    return slice_make(u->login + u->user_len, u->password_len);
}

/* Parses an absolute URL. Returns NULL, or a static text that says what is wrong. */
const char *http_url_parse(slice text, struct http_url *out);

/* Replaces `url` by the URL that a Location header refers to. The credentials are kept only if the header
 * names no host. Returns NULL, or a static text; `url` is unspecified then. */
const char *http_url_resolve(struct http_url *url, slice location);

/* Returns whether the host is "localhost" or a loopback address. */
bool http_url_is_loopback(const struct http_url *url);

/* Proxy settings, in the syntax of the environment variables HTTP_PROXY, HTTPS_PROXY and NO_PROXY. NULL and
 * "" mean unset. */
struct http_proxies {
    const char *http, *https, *none;
};

/* Reads the variables, preferring the upper-case names. The texts belong to the environment. */
struct http_proxies http_proxies_from_environment(void);

/* Returns the proxy setting that applies to `url`, or NULL for a direct connection. As in Go, localhost and
 * loopback addresses are never reached through a proxy. */
const char *http_proxy_for(const struct http_proxies *proxies, const struct http_url *url);

/* Parses a proxy setting, in which the scheme is optional. Returns NULL, or a static text. */
const char *http_proxy_parse(const char *setting, struct http_url *out);

#endif
