/* problem_text.h: says in a sentence what a problem is about, for the log, /healthz and the dashboard.
 *
 * Any thread. Control characters in names and details become question marks. */
#ifndef SERVER_MONITOR_PROBLEM_TEXT_H
#define SERVER_MONITOR_PROBLEM_TEXT_H

#include "base/problem.h"

enum { PROBLEM_NAMES_SHOWN = 3, PROBLEM_TEXT_MAX = 4096 };

/* The findings of one problem. A zeroed struct has none. */
struct problem_group {
    size_t count;
    const struct finding *first[PROBLEM_NAMES_SHOWN], *last;
};

/* Adds the next of the sorted findings. An account, stream or consumer with several findings counts once. */
static inline void problem_group_add(struct problem_group *g, const struct finding *f)
{
    if (g->last != NULL && problem_table[f->problem].scope >= PROBLEM_OF_ACCOUNT &&
        slice_eq(g->last->account, f->account) && slice_eq(g->last->stream, f->stream) &&
        slice_eq(g->last->consumer, f->consumer))
        return;
    g->last = f;
    if (g->count < PROBLEM_NAMES_SHOWN)
        g->first[g->count] = f;
    g->count++;
}

/* Orders findings by problem, account, stream, consumer and subject. Equal ones are about the same thing. */
int finding_compare(const struct finding *, const struct finding *);

/* These write a sentence about a group that is not empty, and return it. */

/* Writes the sentence for this server's own problems: with accounts, and with the cause of the first
 * finding. */
slice problem_text_full(const struct problem_group *, char text[PROBLEM_TEXT_MAX]);
/* For the dashboard: it names the server, and leaves out the accounts and causes of streams and consumers. */
slice problem_text_brief(const struct problem_group *, slice server, char text[PROBLEM_TEXT_MAX]);
/* Only lists the items, as in "2 streams: 'A > S', 'A > T'". It may be empty for a server. */
slice problem_text_items(const struct problem_group *, char text[PROBLEM_TEXT_MAX]);

#endif
