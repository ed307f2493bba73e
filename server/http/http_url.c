#include "server/http/http_url.h"

#include <arpa/inet.h>
#include <ctype.h>
#include <midge/memory.h>
#include <stdio.h>
#include <stdlib.h>
#include <strings.h>

/* Returns the length of the prefix of `s` that has none of the bytes of `stops`. */
static size_t span_until(slice s, const char *stops)
{
    size_t n = 0;
    while (n < s.len && (s.ptr[n] == '\0' || strchr(stops, s.ptr[n]) == NULL))
        n++;
    return n;
}

/* Returns the offset of the last `c` in `s`, or `s.len`. */
static size_t last_offset(slice s, char c)
{
    const uint8_t *at = s.ptr == NULL ? NULL : memrchr(s.ptr, c, s.len);
    return at == NULL ? s.len : (size_t)(at - s.ptr);
}

static bool equal_ignoring_case(slice a, const char *b)
{
    return a.len == strlen(b) && (a.len == 0 || strncasecmp((const char *)a.ptr, b, a.len) == 0);
}

/* ---- parsing ---- */

static bool parse_number(slice text, unsigned max, unsigned *out)
{
    *out = 0;
    for (size_t i = 0; i < text.len; i++) {
        if (!isdigit(text.ptr[i]) || (*out = *out * 10 + (unsigned)(text.ptr[i] - '0')) > max)
            return false;
    }
    return text.len > 0;
}

static bool percent_decode(slice text, uint8_t *to, size_t *len)
{
    *len = 0;
    for (size_t i = 0; i < text.len; i++) {
        uint8_t c = text.ptr[i];
        if (c == '%') {
            if (text.len - i < 3 || !isxdigit(text.ptr[i + 1]) || !isxdigit(text.ptr[i + 2]))
                return false;
            c = (uint8_t)strtoul((char[]){(char)text.ptr[i + 1], (char)text.ptr[i + 2], '\0'}, NULL, 16);
            i += 2;
        }
        to[(*len)++] = c;
    }
    return true;
}

/* Splits "host", "host:port", "[address]" or "[address]:port". */
static bool split_host(slice text, slice *host, slice *port)
{
    bool bracket = slice_starts(text, SLICE_LIT("["));
    size_t end = span_until(text, bracket ? "]" : ":");
    if (bracket && end == text.len)
        return false;
    *host = slice_from(slice_first(text, end), bracket);
    slice rest = slice_from(text, end + bracket);
    *port = slice_from(rest, rest.len > 0);
    return rest.len == 0 || rest.ptr[0] == ':';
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

static const char *parse_authority(slice text, struct http_url *out)
{
    size_t at = last_offset(text, '@');
    out->has_login = at < text.len;
    out->user_len = out->password_len = 0;
    if (out->has_login) {
        slice login = slice_first(text, at), user = slice_first(login, span_until(login, ":"));
        if (!percent_decode(user, out->login, &out->user_len) ||
            !percent_decode(slice_from(login, user.len + (user.len < login.len)), out->login + out->user_len,
                            &out->password_len))
            return "invalid escape in the URL's credentials";
        text = slice_from(text, at + 1);
    }
    slice host, port;
    unsigned number = out->tls ? 443 : 80;
    if (!split_host(text, &host, &port) || !copy_host(host, out->host))
        return "invalid host in URL";
    if (port.len > 0 && (!parse_number(port, UINT16_MAX, &number) || number == 0))
        return "invalid port in URL";
    out->port = (uint16_t)number;
    out->port_given = port.len > 0;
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

/* Parses what follows "//". */
static const char *parse_from_authority(slice text, struct http_url *out)
{
    size_t end = span_until(text, "/?");
    slice target = slice_from(text, end);
    const char *error = parse_authority(slice_first(text, end), out);
    return error != NULL
               ? error
               : set_target(out, slice_str(slice_starts(target, SLICE_LIT("/")) ? "" : "/"), target);
}

/* Checks the length and the bytes of a URL, and removes its fragment. */
static const char *check_text(slice *text)
{
    if (text->len >= HTTP_URL_MAX)
        return "URL too long";
    for (size_t i = 0; i < text->len; i++) {
        if (text->ptr[i] < ' ' || text->ptr[i] == 0x7f)
            return "invalid control character in URL";
    }
    *text = slice_first(*text, span_until(*text, "#"));
    return NULL;
}

const char *http_url_parse(slice text, struct http_url *out)
{
    const char *error = check_text(&text);
    if (error != NULL)
        return error;
    slice scheme = slice_first(text, span_until(text, ":")), rest = slice_from(text, scheme.len);
    out->tls = equal_ignoring_case(scheme, "https");
    if ((!out->tls && !equal_ignoring_case(scheme, "http")) || !slice_starts(rest, SLICE_LIT("://")))
        return "unsupported protocol scheme";
    return parse_from_authority(slice_from(rest, 3), out);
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
    const char *error = check_text(&location);
    if (error != NULL || location.len == 0)
        return error;
    slice path = slice_make(url->target, strcspn(url->target, "?"));
    size_t first = span_until(location, ":/?");
    if (first < location.len && location.ptr[first] == ':')
        error = http_url_parse(location, url);
    else if (slice_starts(location, SLICE_LIT("//")))
        error = parse_from_authority(slice_from(location, 2), url);
    else if (location.ptr[0] == '/')
        error = set_target(url, SLICE_EMPTY, location);
    else if (location.ptr[0] == '?')
        error = set_target(url, path, location);
    else
        error = set_target(url, slice_first(path, last_offset(path, '/') + 1), location);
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
    unsigned bits; /* of the address as it was written: 32 or 128 */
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
    size_t slash = span_until(entry, "/");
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
    if (domain.len == 0 || domain.len > len || !equal_ignoring_case(domain, host + len - domain.len))
        return false;
    return domain.ptr[0] == '.' || domain.len == len || host[len - domain.len - 1] == '.';
}

static bool entry_matches(slice entry, const struct http_url *url)
{
    slice host, port;
    unsigned number;
    struct ip ip;
    if (slice_eq_str(entry, "*") || in_network(entry, slice_str(url->host)))
        return true;
    if (!split_host(entry, &host, &port) ||
        (port.len > 0 && (!parse_number(port, UINT16_MAX, &number) || number != url->port)))
        return false;
    return parse_ip(slice_str(url->host), &ip) ? in_network(host, slice_str(url->host))
                                               : in_domain(host, url->host);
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

const char *http_proxy_for(const struct http_proxies *proxies, const struct http_url *url)
{
    const char *setting = url->tls ? proxies->https : proxies->http;
    if (setting == NULL || *setting == '\0' || strcasecmp(url->host, "localhost") == 0 ||
        list_matches("127.0.0.0/8,::1", url) || (proxies->none != NULL && list_matches(proxies->none, url)))
        return NULL;
    return setting;
}

const char *http_proxy_parse(const char *setting, struct http_url *out)
{
    slice text = slice_str(setting);
    if (strstr(setting, "://") != NULL)
        return http_url_parse(text, out);
    const char *error = check_text(&text);
    out->tls = false;
    return error != NULL ? error : parse_from_authority(text, out);
}
