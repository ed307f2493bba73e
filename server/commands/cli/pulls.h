/* pulls.h: pulls single messages from the consumer that the first two operands name.
 *
 * A process has one puller, which lives until it exits. An error ends the process (api.h). After an error or
 * a signal, the puller first unpins itself from its priority group. */
#ifndef SERVER_CLI_PULLS_H
#define SERVER_CLI_PULLS_H

#include "server/commands/cli/connection.h"

#define FLAG_GROUP {"group", FLAG_TEXT, "NAME", "group", "pull in this priority group (the consumer's first)"}

struct puller {
    slice config; /* the consumer's configuration, as JSON */
    slice request, inbox;
    int64_t wait; /* How long one pull waits, in ns. */
};

slice consumer_label(void);
/* Sends $JS.API.CONSUMER.<verb> for the stream and consumer on the command line. Fails on an error. */
slice consumer_api_request(const char *verb, slice body);

struct puller puller_open_for_consumer(void);
/* Pulls one message, and repeats the pull during an election. Returns false if none came within `wait`. */
bool puller_next(struct puller *, struct nats_message *);
/* Unpins the puller from its priority group, so that other clients need not wait for the pin to time out. */
void puller_close(void);
/* Sets a function that runs before puller_close if a failure or a signal ends the process. */
void puller_set_undo_hook(void (*undo)(void));
/* Waits, unless a signal ends the process. */
void puller_sleep(int64_t ns);
/* Sends an ack of any kind. Returns whether the server has confirmed it. */
bool puller_ack(const struct nats_message *, slice headers, slice ack);

#endif
