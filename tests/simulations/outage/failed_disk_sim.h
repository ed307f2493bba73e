/* failed_disk_sim.h: one member's failed disk hurts nobody else.
 *
 * Three or five servers have a replicated stream, a replicated consumer and some watchers with one replica.
 * The disk of one server then fails in one of several ways. After the time for elections, a client of any
 * server sends every kind of request.
 *
 *   - Each request gets its reply, and no server adds an error.
 *   - Each watcher gets every message once and in order, also if it ran on that server.
 *   - When so many other servers end that nobody leads, requests get an error instead of a timeout.
 *   - After the disk works again, that server has every acknowledged message.
 *
 * A seed determines the whole run. Single-threaded. */
#ifndef SIM_FAILED_DISK_SIM_H
#define SIM_FAILED_DISK_SIM_H

#include "sim/sim_seeds.h"

/* Runs one seed. Returns the violation, or NULL. */
sim_run_fn failed_disk_sim;

#endif
