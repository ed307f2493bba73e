/* handshake.h: is this HTTP request a WebSocket upgrade that may go on, and what are its terms?
 *
 * Pure; any thread. Facts: docs/spec/client-protocol.md, 24.2 to 24.4. */
#ifndef WEBSOCKET_HANDSHAKE_H
#define WEBSOCKET_HANDSHAKE_H

#include "websocket/websocket.h"

enum websocket_path {
    WEBSOCKET_CLIENT,
    WEBSOCKET_LEAF, /* the path ends in /leafnode */
    WEBSOCKET_MQTT, /* the path ends in /mqtt, or the request offers an MQTT sub-protocol */
};

enum websocket_cookie {
    WEBSOCKET_COOKIE_JWT,
    WEBSOCKET_COOKIE_USER,
    WEBSOCKET_COOKIE_PASSWORD,
    WEBSOCKET_COOKIE_TOKEN,
    WEBSOCKET_COOKIES,
};

/* An absolute URL as far as origins are compared by it. */
struct websocket_origin {
    slice scheme; /* "http", "https" or another */
    slice host;   /* as written: compare it in any letter case */
    uint32_t port;
};

/* What the websocket block asks for; strings are its owner's. */
struct websocket_settings {
    bool same_origin;
    const struct websocket_origin *origins; /* allowed ones; none: all */
    size_t origin_count;
    bool compress;
    bool mqtt;                        /* there is an mqtt block */
    slice cookies[WEBSOCKET_COOKIES]; /* their names; empty: not looked at */
    slice headers;                    /* lines to add to the answer, each with its CR LF */
    uint32_t max_payload;
};

#define WEBSOCKET_REASON_MAX 512

/* A head that was judged; slices point into it. */
struct websocket_request {
    int status;                        /* 101: it may go on; else that of the error; 0: this is no HTTP */
    char reason[WEBSOCKET_REASON_MAX]; /* of an error, for the log */
    bool keep_alive;                   /* another request may follow an error */
    enum websocket_path path;
    const char *protocol; /* the sub-protocol to confirm; NULL: none */
    bool full_window;     /* confirm server_max_window_bits=15 */
    slice key;
    struct websocket_terms terms;
    slice forwarded; /* X-Forwarded-For when it is an address; or empty */
    slice cookies[WEBSOCKET_COOKIES];
};

/* Where the head ends, behind its empty line; 0: not there yet. `from`: bytes looked at before. */
size_t websocket_head_end(slice in, size_t from);

/* Can more bytes make a request of what has come? */
bool websocket_may_begin(slice begun);

/* `head` is a whole one; `tls`: it came over TLS. */
void websocket_judge(slice head, bool tls, const struct websocket_settings *s, struct websocket_request *out);

/* The answer that switches protocols; the bytes needed, written when they are at most cap. */
size_t websocket_answer(const struct websocket_request *r, const struct websocket_settings *s, uint8_t *out,
                        size_t cap);

#define WEBSOCKET_ACCEPT_TEXT 28
/* What answers a Sec-WebSocket-Key. */
bool websocket_accept_key(slice key, uint8_t text[WEBSOCKET_ACCEPT_TEXT]);

/* NULL, or why it is no absolute URL, in words that follow `parse "TEXT": `. */
const char *websocket_origin_read(slice text, struct websocket_origin *out);
/* The same of "host", "host:port" or "[v6]:port", as a Host header has it. */
const char *websocket_origin_of_host(slice host, bool tls, struct websocket_origin *out);

#endif
