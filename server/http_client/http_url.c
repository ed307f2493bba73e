#include "server/http_client/http_url.h"
#include "base/address.h"
#include "base/url.h"
#include "codec/bytes.h"

#include <arpa/inet.h>
#include <ctype.h>
#include <midge/memory.h>
#include <stdio.h>
#include <stdlib.h>
#include <strings.h>

/* Returns the offset of the last `c` in `s`, or `s.len`. */
static size_t last_offset(slice s, char c)
{
    const uint8_t *at = s.ptr == NULL ? NULL : memrchr(s.ptr, c, s.len);
    return at == NULL ? s.len : (size_t)(at - s.ptr);
}

/* ---- parsing ---- */

static bool parse_number(slice text, unsigned max, unsigned *out)
{
    int64_t n = 0;
    bool valid = address_read_port(text, PORT_DIGITS, &n) && n <= max;
    *out = (unsigned)n;
    return valid;
}

static bool copy_host(slice host, char to[HTTP_HOST_MAX])
{
    if (host.len == 0 || host.len >= HTTP_HOST_MAX)
        return false;
    for (size_t i = 0; i < host.len; i++) {
        if (host.ptr[i] == '\0' || (!isalnum(host.ptr[i]) && strchr("-._:", host.ptr[i]) == NULL))
            return false;
        to[i] = (char)host.ptr[i];
    }
    to[host.len] = '\0';
    return true;
}

static const char *set_authority(const struct url *u, struct http_url *out)
{
    out->has_login = u->has_login;
    if (!url_unescape(u->user, false, out->login, &out->user_len) ||
        !url_unescape(u->password, false, out->login + out->user_len, &out->password_len))
        return "invalid escape in the URL's credentials";
    const struct address a = address_read(u->address);
    unsigned number = out->tls ? 443 : 80;
    if (a.flaw != ADDRESS_OK || !copy_host(a.host, out->host))
        return "invalid host in URL";
    if (a.port.len > 0 && (!parse_number(a.port, UINT16_MAX, &number) || number == 0))
        return "invalid port in URL";
    out->port = (uint16_t)number;
    out->port_given = a.port.len > 0;
    return NULL;
}

/* Stores `prefix` and `rest` as the target. Escapes spaces and bytes outside ASCII. */
static const char *set_target(struct http_url *url, slice prefix, slice rest)
{
    char text[HTTP_URL_MAX];
    struct codec_out out = codec_out_on(text, sizeof text);
    codec_out_put(&out, prefix);
    for (size_t i = 0; i < rest.len; i++) {
        char escaped[sizeof "%FF"];
        snprintf(escaped, sizeof escaped, rest.ptr[i] == ' ' || rest.ptr[i] > 0x7f ? "%%%02X" : "%c",
                 rest.ptr[i]);
        codec_out_put(&out, slice_str(escaped));
    }
    codec_out_byte(&out, '\0');
    if (!codec_out_ok(&out))
        return "URL too long";
    memcpy(url->target, text, out.len);
    return NULL;
}

static const char *set_authority_and_target(const struct url *u, struct http_url *out)
{
    const char *error = set_authority(u, out);
    return error != NULL ? error : set_target(out, slice_str(u->path.len > 0 ? "" : "/"), u->target);
}

/* Checks the length and the bytes of a URL. */
static const char *check_text(slice text)
{
    if (text.len >= HTTP_URL_MAX)
        return "URL too long";
    for (size_t i = 0; i < text.len; i++) {
        if (text.ptr[i] < ' ' || text.ptr[i] == 0x7f)
            return "invalid control character in URL";
    }
    return NULL;
}

const char *http_url_parse(slice text, struct http_url *out)
{
    const char *error = check_text(text);
    if (error != NULL)
        return error;
    const struct url u = url_read(text, URL_REFERENCE);
    out->tls = bytes_equal_folded(u.scheme, SLICE_LIT("https"));
    if ((!out->tls && !bytes_equal_folded(u.scheme, SLICE_LIT("http"))) || !u.has_authority)
        return "unsupported protocol scheme";
    return set_authority_and_target(&u, out);
}

/* ---- redirects ---- */

/* Removes the segments "." and ".." from the path of a target, in place. */
static void remove_dot_segments(char *target)
{
    const char *from = target;
    size_t len = 0;
    while (*from == '/') {
        slice segment = slice_make(from + 1, strcspn(from + 1, "/?"));
        bool up = slice_eq_str(segment, ".."), dots = up || slice_eq_str(segment, ".");
        if (!dots) {
            memmove(target + len, from, 1 + segment.len);
            len += 1 + segment.len;
        } else if (up) {
            len = last_offset(slice_make(target, len), '/');
        }
        from += 1 + segment.len;
        if (dots && *from != '/')
            target[len++] = '/';
    }
    memmove(target + len, from, strlen(from) + 1);
}

const char *http_url_resolve(struct http_url *url, slice location)
{
    const char *error = check_text(location);
    const struct url u = url_read(location, URL_REFERENCE);
    if (error != NULL || (!u.has_scheme && !u.has_authority && u.target.len == 0))
        return error;
    slice path = url_read(slice_make(url->target, strlen(url->target)), URL_TARGET).path;
    if (u.has_scheme)
        error = http_url_parse(location, url);
    else if (u.has_authority)
        error = set_authority_and_target(&u, url);
    else if (u.path.len == 0)
        error = set_target(url, path, u.target);
    else if (u.path.ptr[0] == '/')
        error = set_target(url, SLICE_EMPTY, u.target);
    else
        error = set_target(url, slice_make(url->target, last_offset(path, '/') + 1), u.target);
    if (error == NULL)
        remove_dot_segments(url->target);
    return error;
}

/* ---- proxies ---- */

static const char *variable(const char *upper, const char *lower)
{
    const char *value = getenv(upper);
    return value != NULL && *value != '\0' ? value : getenv(lower);
}

struct http_proxies http_proxies_from_environment(void)
{
    return (struct http_proxies){variable("HTTP_PROXY", "http_proxy"), variable("HTTPS_PROXY", "https_proxy"),
                                 variable("NO_PROXY", "no_proxy")};
}

/* An IP address. IPv4 addresses are mapped into IPv6. */
struct ip {
    struct in6_addr bytes;
    unsigned bits; /* The width of the address in the form in which it was written: 32 or 128. */
};

static bool parse_ip(slice text, struct ip *out)
{
    char copy[HTTP_HOST_MAX];
    *out = (struct ip){.bytes.s6_addr = {[10] = 0xff, [11] = 0xff}, .bits = 32};
    if (!copy_host(text, copy))
        return false;
    if (inet_pton(AF_INET, copy, &out->bytes.s6_addr[12]) == 1)
        return true;
    out->bits = 128;
    return inet_pton(AF_INET6, copy, &out->bytes) == 1;
}

/* Returns true if `host` is an address in the network "address/bits", or equals the entry's address. */
static bool in_network(slice entry, slice host)
{
    struct ip network, address;
    size_t slash = last_offset(entry, '/');
    if (!parse_ip(slice_first(entry, slash), &network) || !parse_ip(host, &address))
        return false;
    unsigned bits = network.bits;
    if (slash < entry.len && !parse_number(slice_from(entry, slash + 1), network.bits, &bits))
        return false;
    for (unsigned i = 0; i < 128 - network.bits + bits; i++) {
        if (((network.bytes.s6_addr[i / 8] ^ address.bytes.s6_addr[i / 8]) & (0x80U >> i % 8)) != 0)
            return false;
    }
    return true;
}

/* "example.com" matches that name and its subdomains; ".example.com" and "*.example.com" match only the
 * subdomains. */
static bool in_domain(slice domain, const char *host)
{
    size_t len = strlen(host);
    domain = slice_from(domain, slice_starts(domain, SLICE_LIT("*.")));
    if (domain.len == 0 || domain.len > len ||
        !bytes_equal_folded(domain, slice_str(host + len - domain.len)))
        return false;
    return domain.ptr[0] == '.' || domain.len == len || host[len - domain.len - 1] == '.';
}

static bool entry_matches(slice entry, const struct http_url *url)
{
    const struct address a = address_read(entry);
    unsigned number;
    struct ip ip;
    if (slice_eq_str(entry, "*") || in_network(entry, slice_str(url->host)))
        return true;
    if (a.flaw != ADDRESS_OK ||
        (a.port.len > 0 && (!parse_number(a.port, UINT16_MAX, &number) || number != url->port)))
        return false;
    return parse_ip(slice_str(url->host), &ip) ? in_network(a.host, slice_str(url->host))
                                               : in_domain(a.host, url->host);
}

static bool list_matches(const char *list, const struct http_url *url)
{
    while (*(list += strspn(list, ", \t")) != '\0') {
        size_t len = strcspn(list, ", \t");
        if (entry_matches(slice_make(list, len), url))
            return true;
        list += len;
    }
    return false;
}

bool http_url_is_loopback(const struct http_url *url)
{
    return strcasecmp(url->host, "localhost") == 0 ||
           in_network(SLICE_LIT("127.0.0.0/8"), slice_str(url->host)) ||
           in_network(SLICE_LIT("::1"), slice_str(url->host));
}

const char *http_proxy_for(const struct http_proxies *proxies, const struct http_url *url)
{
    const char *setting = url->tls ? proxies->https : proxies->http;
    if (setting == NULL || *setting == '\0' || http_url_is_loopback(url) ||
        (proxies->none != NULL && list_matches(proxies->none, url)))
        return NULL;
    return setting;
}

const char *http_proxy_parse(const char *setting, struct http_url *out)
{
    slice text = slice_str(setting);
    if (url_read(text, URL_SERVER).has_scheme)
        return http_url_parse(text, out);
    const char *error = check_text(text);
    const struct url u = url_read(text, URL_FROM_AUTHORITY);
    out->tls = false;
    return error != NULL ? error : set_authority_and_target(&u, out);
}
