/* handshake.h: validates an HTTP request as a WebSocket upgrade, negotiates its options and builds the
 * response. The "head" is the request line and the headers, up to and including the empty line.
 *
 * The functions keep no state and may run on any thread. See docs/spec/client-protocol.md, 24.2 to 24.4. */
#ifndef WEBSOCKET_HANDSHAKE_H
#define WEBSOCKET_HANDSHAKE_H

#include "websocket/site.h"
#include "websocket/websocket.h"

/* The most bytes of a request's head. */
#define WEBSOCKET_HEAD_MAX 65536

enum websocket_path {
    WEBSOCKET_CLIENT,
    WEBSOCKET_LEAF, /* the path ends in /leafnode */
    WEBSOCKET_MQTT, /* the path ends in /mqtt, or the request offers an MQTT sub-protocol */
    WEBSOCKET_POST, /* An HTTP POST whose body is published as a message. */
};

enum websocket_cookie {
    WEBSOCKET_COOKIE_JWT,
    WEBSOCKET_COOKIE_USER,
    WEBSOCKET_COOKIE_PASSWORD,
    WEBSOCKET_COOKIE_TOKEN,
    WEBSOCKET_COOKIES,
};

/* The parts of an absolute URL by which origins are compared. */
struct websocket_origin {
    slice scheme; /* "http", "https" or another */
    slice host;   /* as written; compare it case-insensitively */
    uint32_t port;
};

/* The settings of the websocket configuration block. The strings are borrowed. */
struct websocket_settings {
    bool same_origin;
    const struct websocket_origin *origins; /* the allowed origins; an empty list allows all */
    size_t origin_count;
    bool compress;
    bool mqtt;                        /* there is an mqtt block */
    slice cookies[WEBSOCKET_COOKIES]; /* the cookie names; an empty name is ignored */
    slice headers;                    /* extra response header lines, each ending in CR LF */
    uint32_t max_payload;
    const struct websocket_site *site; /* NULL: every request must ask for an upgrade */
    /* Requires a loopback Host, refuses leaf nodes and MQTT, and ignores X-Forwarded-For. With `same_origin`,
     * a page of another site then cannot connect, even if its name resolves to a loopback address. */
    bool local_only;
    bool takes_posts, refuses_upgrades;
    const slice *passed_headers; /* the HTTP headers that are copied into a POST's message */
    size_t passed_header_count;
    const slice *id_headers; /* the HTTP headers that give a POST's message ID */
    size_t id_header_count;
    bool verifies;    /* Client certificates are required. A browser sends them for any site's page. */
    bool on_loopback; /* The listener or the peer is on loopback, which any local browser page can reach. */
};

#define WEBSOCKET_REASON_MAX 512

/* The result of validating a request. Its slices point into the head. */
struct websocket_request {
    int status; /* 101: accept (an upgrade or POST); 200: serve `file`; 0: not HTTP; otherwise an error */
    /* The reason of an error, for the log. An error with an empty reason is not logged. */
    char reason[WEBSOCKET_REASON_MAX];
    bool keep_alive; /* another request may follow an error or a file */
    const struct websocket_file *file;
    bool without_body; /* the method is HEAD */
    enum websocket_path path;
    const char *protocol; /* the sub-protocol to confirm; NULL: none */
    bool full_window;     /* confirm server_max_window_bits=15 */
    slice key;
    slice unread; /* For WEBSOCKET_POST: the request's head and all bytes after it. */
    bool is_late; /* For WEBSOCKET_POST: the request's head has timed out. */
    struct websocket_params params;
    slice forwarded; /* X-Forwarded-For if it is an IP address, otherwise empty */
    slice cookies[WEBSOCKET_COOKIES];
    /* The request's login cookies were ignored, because it comes from another site's page. */
    bool has_foreign_cookies;
    /* If not NULL, the peer must log in with a password, token or key. The static text is the reason. */
    const char *needs_secret;
};

/* Returns the length of the head at the start of `in`, or 0 if it is incomplete. `from` is the number of
 * bytes that an earlier call has searched. */
size_t websocket_head_end(slice in, size_t from);

/* Returns whether `begun` is a valid prefix of an HTTP request. */
bool websocket_may_begin(slice begun);

/* Validates the complete `head` against `s` and fills `*out`. `tls` says whether it arrived over TLS. */
void websocket_validate(slice head, bool tls, const struct websocket_settings *s,
                        struct websocket_request *out);

/* Returns NULL if a POST with these Host and Origin headers may publish, and otherwise the reason. Browsers
 * send an Origin with every POST, and other senders send none. */
const char *websocket_check_post_origin(slice host, slice origin, bool tls,
                                        const struct websocket_settings *s);

/* Writes the 101 response for a valid request to `out`. Returns its length, or 0 if the accept key cannot
 * be computed. The output is complete only if that length is at most `cap`. */
size_t websocket_write_response(const struct websocket_request *r, const struct websocket_settings *s,
                                uint8_t *out, size_t cap);

#define WEBSOCKET_ACCEPT_TEXT 28
/* Writes the Sec-WebSocket-Accept value for a Sec-WebSocket-Key, without a NUL. Returns false if the key
 * is too long or SHA-1 fails. */
bool websocket_accept_key(slice key, uint8_t text[WEBSOCKET_ACCEPT_TEXT]);

/* Parses an absolute URL into `*out`, which borrows from `text`. Returns NULL, or an error text worded to
 * follow `parse "TEXT": `. */
const char *websocket_origin_read(slice text, struct websocket_origin *out);
/* Like websocket_origin_read, for a Host header: "host", "host:port" or "[v6]:port". `tls` selects the
 * scheme and the default port. */
const char *websocket_origin_of_host(slice host, bool tls, struct websocket_origin *out);
/* `host` has no brackets or port. "localhost" and the names below it count as loopback too. */
bool websocket_is_loopback(slice host);
/* Returns whether an Origin header's value is empty, names a loopback host, or has the scheme of an
 * application or browser extension. */
bool websocket_origin_is_local(slice text);
bool websocket_same_origin(const struct websocket_origin *a, const struct websocket_origin *b);

#endif
