/* sim_warnings.h: finds lines at the level of a warning or above that a simulation does not expect. Healthy
 * use and planned events must log none. Single-threaded. */
#ifndef SIM_WARNINGS_H
#define SIM_WARNINGS_H

#include "sim/sim_server.h"

/* From now on, watches the logs of all servers in the world of `s`. A line is expected if it contains one of
 * the texts. The list ends with NULL, and must stay valid until the next call or the end of the world. */
void sim_expect_warnings(struct sim_server *s, const char *const *texts);
/* Returns the first line that was not expected, or NULL. It is valid until the world ends. */
const char *sim_unexpected_warning(const struct sim_server *s);

#endif
