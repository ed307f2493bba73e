/* sim_http.h: HTTP requests on a simulated connection. Single-threaded. */
#ifndef SIM_HTTP_H
#define SIM_HTTP_H

#include "sim/sim_bytes.h"

#include <stdlib.h>
#include <string.h>

enum { SIM_HTTP_PORT = 8080 };

struct sim_response {
    int status;      /* 0: the connection has closed, or no response has come within 70 seconds */
    char text[2048]; /* the beginning of the head and the body */
};

/* Runs the world until the next response has arrived, and consumes it. */
static inline struct sim_response sim_http_response(struct sim_server *s, struct sim_client *c)
{
    struct sim_response r = {};
    for (int64_t step = 1000000, left = 70000000000; left > 0; left -= step, step += step / 8) {
        const slice in = sim_client_received(c);
        const char *end = in.len == 0 ? NULL : memmem(in.ptr, in.len, "\r\n\r\n", 4);
        const size_t head = end == NULL ? 0 : (size_t)(end - (const char *)in.ptr) + 4;
        const char *length = head == 0 ? NULL : memmem(in.ptr, head, "Content-Length: ", 16);
        const size_t size = head + (length == NULL ? 0 : strtoul(length + 16, NULL, 10));
        if (head > 0 && in.len >= size) {
            snprintf(r.text, sizeof r.text, "%.*s", (int)size, (const char *)in.ptr);
            r.status = (int)strtol(r.text + strlen("HTTP/1.1 "), NULL, 10);
            sim_client_consume(c, size);
            break;
        }
        if (sim_client_is_closed(c))
            break;
        sim_server_run(s, step);
    }
    return r;
}

/* `headers` is "", or lines that end in CR LF. */
static inline void sim_http_send(struct sim_client *c, const char *target, const char *headers,
                                 const char *body)
{
    sim_client_send(c, "POST %s HTTP/1.1\r\nHost: midge\r\n%sContent-Length: %zu\r\n\r\n%s", target, headers,
                    strlen(body), body);
}

/* Sends one request on a new connection. */
static inline struct sim_response sim_http_post(struct sim_server *s, const char *target, const char *headers,
                                                const char *body)
{
    struct sim_client *c = sim_peer_new(s, SIM_HTTP_PORT);
    sim_http_send(c, target, headers, body);
    const struct sim_response r = sim_http_response(s, c);
    sim_client_close(c);
    return r;
}

#endif
