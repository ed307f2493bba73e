/* guesses.h: slows down the guessing of passwords and tokens, without refusing any login.
 *
 * An address may fail GUESSES_FREE times for a user name, and regains one attempt each second. Beyond that,
 * its logins for that name wait for GUESS_DELAY_NS before they are checked. Correct logins wait too, because
 * a quick reply would otherwise give the verdict away. Pairs whose hashes collide share their attempts.
 *
 * Any thread may use the table. It starts as {0}. Times are monotonic ns. */
#ifndef CLIENT_GUESSES_H
#define CLIENT_GUESSES_H

#include "base/duration.h"
#include "base/hash.h"
#include "base/log_budget.h"

enum { GUESSES_FREE = 20, GUESS_SLOTS = 4096 };
#define GUESS_DELAY_NS INT64_C(500000000) /* well below the timeouts of clients */

struct guesses {
    struct log_budget slots[GUESS_SLOTS];
};

static inline struct log_budget *guesses_slot(struct guesses *g, const char *address, slice user)
{
    return &g->slots[hash_bytes(user, hash_bytes(slice_str(address), 0)) % GUESS_SLOTS];
}

/* Records a refused login. At most 2 * GUESSES_FREE failures are remembered, so the delay ends soon after the
 * failures do. */
static inline void guesses_add(struct guesses *g, const char *address, slice user, int64_t now)
{
    (void)log_budget_take(guesses_slot(g, address, user), now, INT64_C(2) * GUESSES_FREE, 1);
}

static inline bool guesses_must_wait(struct guesses *g, const char *address, slice user, int64_t now)
{
    return atomic_load(&guesses_slot(g, address, user)->full_at) - now > GUESSES_FREE * NS_PER_SECOND;
}

#endif
