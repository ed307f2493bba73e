/* witness.h: the oracle of fuzz_world.c that acknowledged messages survive.
 *
 * The witness owns the stream K, in an account to which no script can log in. The stream has no limits, and
 * no header can remove its messages. So it must serve each message that it has acknowledged, whatever else
 * happens. Single-threaded. The functions run the world, and abort when a check fails. */
#ifndef FUZZ_WITNESS_H
#define FUZZ_WITNESS_H

#include "sim/sim_server.h"
#include "store/format/bytes.h"

enum { WITNESS_MESSAGES_MAX = 80 };

/* The caller sets the first two members and zeroes the rest. */
struct witness {
    struct sim_server *server;
    const char *login;         /* members of CONNECT's JSON */
    struct sim_client *client; /* NULL: not connected */
    unsigned count;
    struct {
        uint64_t seq;   /* 0: not acknowledged */
        bool is_marker; /* it may end a batch without being stored */
        struct byte_buf data;
    } messages[WITNESS_MESSAGES_MAX];
};

/* Creates the stream, and stores its first message. */
void witness_begin(struct witness *, unsigned replicas, bool tiered);
/* Queues a message, whose headers and payload are written as in script.h. */
void witness_publish(struct witness *, slice text);
/* Notes the acknowledgements so far, and disconnects. Call it when a server has ended. */
void witness_disconnect(struct witness *);
/* Requests each acknowledged message, and requires that the stream takes a new one. */
void witness_verify(struct witness *);
void witness_free(struct witness *);

#endif
