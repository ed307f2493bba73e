/* sim_conn.h: a NATS client in the simulator that sends requests and queues what it receives. Payloads may be
 * binary. A lost connection or a timeout is a result, and never aborts the test. Single-threaded. */
#ifndef SIM_CONN_H
#define SIM_CONN_H

#include "sim/json_edit.h"
#include "sim/sim_server.h"

/* A received message. The caller of sim_conn_take frees it with free. Each part ends with a NUL. */
struct sim_msg {
    struct sim_msg *next;
    unsigned inbox;
    unsigned status; /* such as 503; 0: none */
    const char *subject, *reply, *headers, *data;
    size_t size; /* of the data */
    char bytes[];
};

/* A zeroed struct is a closed connection. */
struct sim_conn {
    struct sim_server *server;
    struct sim_client *client;
    char prefix[32]; /* of its reply subjects */
    unsigned inboxes, pongs;
    struct sim_msg *queue;
};

/* Connects, as the user s of the system account or without a user. Closes an earlier connection. */
void sim_conn_open(struct sim_conn *, struct sim_server *, bool system);
/* Does the same as this user, or without one if that is NULL. */
void sim_conn_open_as(struct sim_conn *, struct sim_server *, const char *user, const char *password);
void sim_conn_close(struct sim_conn *);
/* Reads what has arrived and replies to PINGs. Returns false if the connection is closed. */
bool sim_conn_poll(struct sim_conn *);

/* An inbox is a number under which messages are queued: those of a subscription, or the replies to a request.
 * This function returns a new one. `subject` may be followed by a space and a queue group. */
unsigned sim_conn_subscribe(struct sim_conn *, const char *subject);
void sim_conn_unsubscribe(struct sim_conn *, unsigned inbox);
/* `reply` may be "". `headers` is "", or lines that end in CR LF. */
void sim_conn_publish(struct sim_conn *, const char *subject, const char *reply, const char *headers,
                      slice data);
/* Sends a request, and returns the inbox of its replies. */
unsigned sim_conn_request(struct sim_conn *, const char *subject, const char *headers, slice data);

/* Runs the world until the inbox has a message. Returns NULL after the timeout, or if the connection ends. */
struct sim_msg *sim_conn_take(struct sim_conn *, unsigned inbox, int64_t timeout);
/* Does the same and parses the message. The caller frees the result, which is never NULL: an empty message
 * gives {}, and a status or a timeout gives an API error whose err_code is that status or SIM_NO_REPLY. */
struct json *sim_conn_take_json(struct sim_conn *, unsigned inbox, int64_t timeout);
enum { SIM_NO_REPLY = 1, SIM_NO_RESPONDERS = 503 };
/* Sends a request to $JS.API.<endpoint>, and returns the inbox of its replies. */
unsigned sim_conn_send_api(struct sim_conn *, const char *endpoint, const char *body);
/* Does the same, waits for up to five seconds, and returns the result of sim_conn_take_json. */
struct json *sim_conn_api(struct sim_conn *, const char *endpoint, const char *body);

/* Returns the err_code of an API reply, or 0. */
static inline int sim_error_of(const struct json *reply)
{
    return (int)json_int_at(reply, "error.err_code");
}

/* Unless it is NULL, this function is called for every message that any sim_conn sends. */
extern void (*sim_conn_observer)(const char *subject, const char *headers, slice data);

#endif
