/* matcher.h: helpers for the walks over the matches of a filter. Internal to the file store. */
#ifndef STORE_FILE_MATCHER_H
#define STORE_FILE_MATCHER_H

#include "store/file/state/types.h"
#include "store/subject_filter.h"

#define READ_COST    4   /* The cost of reading a message, counted in visits of a subject in the index. */
#define SUMMARY_COST 256 /* The cost of a query of a block's summary, counted in messages. */

/* Subtracts work from the budget of a step. STORE_AT_ONCE never runs out. */
static inline void budget_spend(size_t *budget, uint64_t n)
{
    if (*budget != STORE_AT_ONCE)
        *budget -= n < *budget ? (size_t)n : *budget;
}

/* Returns the value of turn_spent at which a step ends early, for example because its messages are large. */
static inline uint64_t budget_deadline(size_t budget)
{
    return budget == STORE_AT_ONCE ? UINT64_MAX : turn_spent() + turn_allows(UINT32_MAX);
}

static inline struct store_filter matcher_filter(const struct matcher *m)
{
    return m->kind == MATCH_LITERAL ? (struct store_filter){.subjects = &m->literal, .count = 1} : m->set;
}

/* A sieve rules out windows of a block by their signatures. Initialize it with the matcher and zeros. */
#define SIEVE_MAX 8
struct sieve {
    const struct matcher *matcher;
    size_t count;   /* 0: not computed yet */
    size_t skipped; /* counts the places that were ruled out one by one */
    struct signature wanted[SIEVE_MAX];
};

#endif
