/* turn_work.h: counts the work of a loop's turn, so that no stream holds up the others of its shard.
 *
 * The stores report the records, bytes and index entries that they handle. A task asks for a budget before it
 * starts, and gets half of what is left of TURN_SHARE, but at least TURN_BUDGET_MIN. So every task advances
 * in every turn, and many tasks take little longer than one.
 *
 * The simulator and checked builds abort when a loop does more than TURN_BOUND without asking for a budget,
 * outside an exemption. docs/internals/storage.md lists the exemptions.
 *
 * The count is thread-local. Outside a turn, budgets are not reduced and nothing aborts.
 *
 * Tests: test_turn_work, test_blocking */
#ifndef BASE_TURN_WORK_H
#define BASE_TURN_WORK_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* A unit is a look at one record or index entry in memory, as in long_work.h. */
enum {
    TURN_BYTES_A_UNIT = 256, /* Reading or verifying this many bytes costs one unit. */
    TURN_REMOVAL_COST = 4,
    TURN_READ_COST = 32, /* The cost of a read call, in addition to its bytes. */
    TURN_BUDGET_MIN = 512,
    TURN_SHARE = 32768,
    TURN_BOUND = 8 * TURN_SHARE,
};

/* A loop calls these around each turn. */
void turn_begin(bool checked);
void turn_end(void);

/* Adds `units` to the work that the current turn has done. */
void turn_spend(uint64_t units);
/* Returns the units of the present turn, or after its end of the last one. */
uint64_t turn_spent(void);
/* Returns how many of the `wanted` units the next step should use. */
size_t turn_allows(size_t wanted);
/* Like turn_allows, for a task that is starting. It also resets the count toward TURN_BOUND. The task
 * continues in a later turn if it needs more. */
size_t turn_budget(size_t wanted);
/* Returns the value of turn_spent at which a task that starts now should stop. */
static inline uint64_t turn_deadline(void)
{
    return turn_spent() + turn_budget(UINT32_MAX);
}

/* Returns true if the running task has spent more than TURN_SHARE units since its last turn_budget call. A
 * store then leaves its reads to jobs. */
bool turn_is_overdue(void);

/* Lifts TURN_BOUND until the end of the enclosing block, as BLOCKING_EXEMPT does too. */
#define TURN_EXEMPT() \
    __attribute__((cleanup(turn_exemption_end), unused)) const char turn_exemption = turn_exemption_begin()
char turn_exemption_begin(void);
void turn_exemption_end(const char *unused);

#endif
