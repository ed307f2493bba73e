/* http.h: HTTP/1.1 on the server's own loops, for monitoring.
 *
 * Each loop serves the connections that the listener gives it. A request is handed to `answer`, which calls
 * http_answer once, at once or later, on the loop of the connection (http_loop). Requests of one connection
 * are answered one after another, and none is begun before the answer to the one before has been written: so
 * a scraper that sends much and reads nothing costs the memory of one answer.
 *
 * Limits: HTTP_CONNS_MAX connections, then 503; HTTP_HEAD_MAX bytes of a head; HTTP_BODY_MAX of a body, which
 * nobody looks at; 5 s for a request to arrive; 10 s in which some bytes of an answer must be taken. */
#ifndef SERVER_MONITOR_HTTP_H
#define SERVER_MONITOR_HTTP_H

#include "base/log.h"
#include "net/conn.h"

enum {
    HTTP_CONNS_MAX = 4096,
    HTTP_HEAD_MAX = 65536,
    HTTP_BODY_MAX = 1 << 20,
    HTTP_AUTHORIZATION_MAX = 1024, /* a longer value is cut, so that it matches nothing */
};

/* Lives until http_answer. */
struct http_request {
    slice path;          /* decoded */
    slice query;         /* as it came, without '?' */
    slice authorization; /* the value of that header; empty: none */
    bool head;           /* HEAD: the body is left out */
    bool openmetrics;    /* it accepts that format */
};

struct http_reply {
    int status;
    const char *type; /* Content-Type */
    bool any_origin;  /* scripts of other sites may read it */
    slice location;   /* of a 301; empty: none */
    struct body *body;
};

struct http_server;

struct http_config {
    struct net_loops *loops;
    struct log *log;
    /* [loop] A reference to the TLS context for a new connection; NULL: plain HTTP. */
    struct net_tls_context *(*tls)(void *ctx);
    void (*answer)(struct http_request *r, void *ctx);
    void *ctx;
};

/* NULL when out of memory. */
struct http_server *http_server_new(const struct http_config *config);
/* [first loop] Listen: 0 or -errno; *bound is the real address. */
int http_server_listen(struct http_server *s, const struct env_addr *addr, struct env_addr *bound);
/* [first loop] No new connections. */
void http_server_close(struct http_server *s);
/* When the loops are joined. */
void http_server_free(struct http_server *s);

struct net_loop *http_loop(const struct http_request *r);
/* [http_loop] Takes over the reference to the body; NULL: there was no memory for one. */
void http_answer(struct http_request *r, const struct http_reply *reply);

#endif
