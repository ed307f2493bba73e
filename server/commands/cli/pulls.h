/* pulls.h: takes single messages from the consumer that the first two operands name.
 *
 * A process has one puller, which lives until it exits. The functions fail as api.h does. A failure or a
 * signal gives up the pin of a priority group. */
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
/* Sends a request about the consumer of the first two operands, and fails on an error. */
slice consumer_api_request(const char *verb, slice body);

struct puller puller_open(void);
/* Pulls one message, and repeats the pull during an election. Returns false if none came within `wait`. */
bool puller_next(struct puller *, struct nats_message *);
/* Gives up the puller's pin of a priority group, so that other clients need not wait for its timeout. */
void puller_close(void);
/* Works like interrupt_undo_with, but the puller's own cleanup still runs too. */
void puller_set_undo_hook(void (*undo)(void));
/* Waits, unless a signal ends the process. */
void puller_sleep(int64_t ns);
/* Sends an ack of any kind. Returns whether the server has confirmed it. */
bool puller_ack(const struct nats_message *, slice headers, slice ack);

#endif
