/* leaf_problems.h: finds the leaf node remotes that have no connection (base/problem.h).
 *
 * Owner thread: the first loop. */
#ifndef FABRIC_LEAF_PROBLEMS_H
#define FABRIC_LEAF_PROBLEMS_H

#include "base/problem.h"

struct fabric;

/* A finding's subject is the remote's first configured address. The fabric may be NULL. */
void leaf_find_problems(const struct fabric *, const struct finding_sink *);

#endif
