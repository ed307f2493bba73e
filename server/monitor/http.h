/* http.h: the HTTP/1.1 server of the monitoring and profiling ports, which runs on the server's own loops.
 *
 * Each loop serves the connections that the listener gives it. A request is passed to the configured handler,
 * which must call http_respond exactly once, at once or later, on the connection's loop (http_loop). A
 * connection's next request starts only after the previous response was written, so a client that pipelines
 * and never reads costs the memory of one response.
 *
 * Limits: HTTP_CONNS_MAX connections, and then status 503; HTTP_HEAD_MAX bytes of a head; HTTP_BODY_MAX bytes
 * of a body, which is discarded. A request must arrive within 5 s, a response must make progress every 10 s,
 * and an idle connection is closed after 5 minutes. */
#ifndef SERVER_MONITOR_HTTP_H
#define SERVER_MONITOR_HTTP_H

#include "base/log.h"
#include "net/conn.h"
#include "net/listener.h"

enum {
    HTTP_CONNS_MAX = 4096,
    HTTP_HEAD_MAX = 65536,
    HTTP_BODY_MAX = 1 << 20,
    HTTP_AUTHORIZATION_MAX = 1024, /* a longer value is cut, so that it matches nothing */
};

/* A request. It is valid until http_respond. */
struct http_request {
    slice path;          /* decoded */
    slice query;         /* not decoded, and without '?' */
    slice authorization; /* the value of that header; empty: none */
    slice origin, host;  /* likewise */
    bool on_loopback;    /* The peer has a loopback address. */
    bool is_secure;      /* The request has come over TLS. */
    bool by_browser;  /* The request has a header that every browser sends, and that a page cannot remove. */
    bool forwarded;   /* The request has a header that proxies add. */
    bool head;        /* the method is HEAD, so no body is sent */
    bool openmetrics; /* The client's Accept header allows the OpenMetrics format. */
};

struct http_reply {
    int status;
    const char *type; /* Content-Type */
    bool any_origin;  /* send Access-Control-Allow-Origin: * */
    slice location;   /* The Location header of a 301 reply, or an empty slice. */
    struct body *body;
};

struct http_server;

struct http_config {
    struct net_loops *loops;
    struct log *log;
    struct net_guard guard;
    /* [any loop] Returns a reference to the TLS context for a new connection, or NULL for plain HTTP. The
     * callback may be NULL too. */
    struct net_tls_context *(*tls)(void *ctx);
    void (*answer)(struct http_request *r, void *ctx);
    void *ctx;
};

/* Creates a server with a copy of `config`. */
struct http_server *http_server_new(const struct http_config *config);
/* [first loop] Starts listening, and stores the bound address in *bound. Returns 0 or -errno. */
int http_server_listen(struct http_server *s, const struct env_addr *addr, struct env_addr *bound);
/* [first loop] Stops listening. Open connections stay. */
void http_server_close(struct http_server *s);
/* Frees the server after the loops have ended. NULL is allowed. */
void http_server_free(struct http_server *s);

/* Returns the loop of the request's connection. */
struct net_loop *http_loop(const struct http_request *r);
/* [http_loop] Sends the response, unless the connection has closed, and ends the request. Takes over the
 * reference to reply->body. A NULL body means an allocation failure, and sends status 500. */
void http_respond(struct http_request *r, const struct http_reply *reply);

#endif
