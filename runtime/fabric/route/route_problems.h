/* route_problems.h: finds the configured routes that have no connection (base/problem.h).
 *
 * Owner thread: the first loop. */
#ifndef FABRIC_ROUTE_PROBLEMS_H
#define FABRIC_ROUTE_PROBLEMS_H

#include "base/problem.h"

struct fabric;

/* A finding's subject is the route's configured address. The fabric may be NULL. */
void route_find_problems(const struct fabric *, const struct finding_sink *);

#endif
