/* url.h: splits a URL into its parts, and decodes their escapes (grammar/url.re).
 *
 * Every text can be split, and the caller validates the parts that it uses. The functions are pure, take
 * linear time, and may be called on any thread. Results point into the text. */
#ifndef BASE_URL_H
#define BASE_URL_H

#include <midge/slice.h>

enum url_syntax {
    /* RFC 3986: [scheme:][//authority][path][?query][#fragment]. The fragment is dropped. */
    URL_REFERENCE,
    /* Like URL_REFERENCE, but the text begins with the authority. */
    URL_FROM_AUTHORITY,
    /* [scheme://]authority[/path[?query]], as servers are named. A password may contain "?" and "#". */
    URL_SERVER,
    /* [scheme://]authority. It finds the credentials to hide even if they contain a slash. */
    URL_WITHOUT_PATH,
    /* path[?query] */
    URL_TARGET,
};

/* No part includes its delimiters, except that a path keeps its slashes. A missing part is empty. */
struct url {
    slice scheme;
    slice rest;      /* all that follows the scheme and "//" */
    slice authority; /* login@address */
    slice login;     /* user:password */
    slice user, password;
    slice address; /* see base/address.h */
    slice target;  /* path?query */
    slice path, query;
    bool has_scheme, has_authority, has_login, has_password;
};

struct url url_read(slice text, enum url_syntax syntax);

/* Returns whether the text is a scheme of RFC 3986. */
bool url_is_scheme(slice text);

/* Decodes %XX and, with `plus`, "+" as a space. `out` has room for text.len bytes and may be the text itself;
 * *len gets the length. Returns false for an invalid escape. */
bool url_unescape(slice text, bool plus, uint8_t *out, size_t *len);

#endif
