/* apply_game_i.h: the state of the simulation in apply_game.h, which describes the streams. Private to these
 * files.
 *
 *    apply_game.c    time, faults, requests, and the message at each sequence
 *    apply_model.c  the client of M
 *    apply_load.c   the clients of C, O and Q */
#ifndef SIM_APPLY_GAME_I_H
#define SIM_APPLY_GAME_I_H

#include "sim/apply_game.h"
#include "sim/cluster_world.h"
#include "sim/js_model.h"

enum game_stream { STREAM_M, STREAM_C, STREAM_O, STREAM_Q, GAME_STREAMS };
enum { GAME_MESSAGES = 4096, GAME_SEQS = 4096 };

struct game_message {
    enum game_stream stream;
    uint64_t seq; /* 0: not known */
    uint64_t sourced_at;
};

struct apply_game {
    struct cluster_world w; /* first, so that its callbacks can find the simulation */
    struct apply_result *result;
    bool faulty; /* faults and load go on while time passes */

    struct game_message
        messages[GAME_MESSAGES]; /* from 1; the number is its Nats-Msg-Id and, after "m", its payload */
    unsigned count;
    unsigned owners[GAME_STREAMS][GAME_SEQS]; /* the message at each sequence; 0: not known */
    unsigned last_acked;                      /* of C */
    unsigned asked;
    char answer[2048]; /* to the request `asked`; empty: none yet */

    struct model_stream model;
    bool model_transforms;
};

/* Returns a seeded random number below `n`. */
static inline unsigned game_below(struct apply_game *g, unsigned n)
{
    return (unsigned)sched_below(g->w.sched, n);
}

/* ---- apply_game.c ---- */

/* Advances virtual time by roughly `ns`, with faults and load while `faulty` is set. */
void game_pass_time(struct apply_game *, int64_t ns);
/* Call in each round of a wait that began at `since`. After a while it ends all faults for the rest of the
 * wait; much later it records a violation and returns false. */
bool game_keep_waiting(struct apply_game *, int64_t since, const char *what);
/* Sends a request, from any server that is up, and ignores the reply. */
__attribute__((format(printf, 3, 4))) void game_send(struct apply_game *, const char *subject,
                                                     const char *body, ...);
/* Repeats an API request until it has a reply that is no server error. Returns that reply, valid until the
 * next request. */
const char *game_request(struct apply_game *, const char *subject, const char *body);
/* Returns the number of a new message for the stream. Aborts at GAME_MESSAGES. */
unsigned game_new_message(struct apply_game *, enum game_stream);
/* Publishes the message with that number. `headers` are further lines that end in CR LF. A NULL `from` means
 * any client. */
void game_publish(struct apply_game *, struct sim_client *from, unsigned message, const char *subject,
                  const char *headers);

/* ---- apply_model.c ---- */

/* Creates M. */
void modelled_create(struct apply_game *);
/* Performs one random operation on M and on the model, and compares them. */
void modelled_step(struct apply_game *);
/* Waits until M agrees with the model. */
void modelled_check(struct apply_game *);

/* ---- apply_load.c ---- */

/* Creates C, O and Q. */
void load_create(struct apply_game *);
/* Sends one random operation, without waiting for its reply. */
void load_step(struct apply_game *);
/* Waits until Q has had every message that O acknowledged. */
void load_finish(struct apply_game *);

#endif
