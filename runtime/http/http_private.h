/* http_private.h: the state of one HTTP client, which the files of runtime/http share. */
#ifndef HTTP_HTTP_PRIVATE_H
#define HTTP_HTTP_PRIVATE_H

#include "client/client_principal.h"
#include "delivery/internal_sub.h"
#include "http/http_publish.h"
#include "http/request.h"

enum http_phase {
    HTTP_IDLE, /* No request is open. */
    HTTP_HEAD, /* The head is incomplete, or waits for the login. */
    HTTP_BODY,
    HTTP_WAITING, /* The request is complete, and waits to be published or for its reply. */
};

enum { HTTP_CAUSE_MAX = 512 };

struct http_inbox;

struct http {
    const struct websocket_upgrade_host *listener;
    enum http_phase phase;
    struct codec_http parser;
    size_t searched; /* how much of an incomplete head has been searched for its end */
    struct http_request request;
    struct codec_out message; /* the subject, the header block and the body */
    struct net_timer timer;   /* the deadline of the phase, or the next attempt to publish */
    int64_t began;            /* when the request was complete */
    uint64_t number;          /* the request's number, which is the last token of its reply subject */
    bool was_charged;         /* The request has passed the rate limit. */
    bool has_stream;          /* This server knows a stream that takes the subject. */
    bool has_parked;          /* Reading is paused until the response has been sent. */
    struct net_timer probe;   /* the timer of probe_for_closed_sender */
    size_t probed;            /* the response bytes sent early, to detect a closed connection */
    struct http_inbox *inbox; /* NULL until a request needs a reply */
    char *authorization;      /* the Authorization header of the login; NULL before the login */
    size_t authorization_len;
    char *user;   /* the user in `authorization`; hashed into Nats-Msg-Id if there is no stamp */
    slice unread; /* The unparsed input, which goes back to the listener along with the socket. */
    bool has_unread_input;
    char error[HTTP_CAUSE_MAX]; /* the text of the last -ERR that a NATS client would have got */
};

static inline struct http *http_of(const struct client *c)
{
    return c->own;
}

/* response.c: these functions only write a response, and do not end the request. */
struct http_response {
    int status;
    slice type, body;
    int64_t retry_ns; /* for Retry-After in a 429 or 503; 0 stands for a second */
    bool closes;
};
void http_write_response(struct client *c, const struct http_response *);
/* Sends one byte of the response early, to detect a closed socket. Returns false if no fixed byte is left. */
bool http_probe_peer_with_next_byte(struct client *c);
/* Writes {"error":{"code":STATUS,"description":CAUSE}} as the body of `r`. */
void http_write_error(struct client *c, struct http_response r, const char *cause);

/* connection.c: these two respond to the open request. The client then reads the next one, or closes. */
void http_send_response(struct client *c, struct http_response r);
[[gnu::format(printf, 3, 4)]] void http_refuse(struct client *c, struct http_response r, const char *format,
                                               ...);

/* exchange.c */
/* Publishes the complete request, and responds now or later. */
void http_begin_publishing_request(struct client *c);
void http_close_inbox(struct client *c);

#endif
