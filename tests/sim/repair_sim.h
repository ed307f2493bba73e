/* repair_sim.h: simulates a replicated stream whose message files are damaged.
 *
 * Three servers hold a stream with several blocks, deleted messages and perhaps a limit for each subject. In
 * each of a few rounds, one to three of them stop or are killed, and lose a page, the end of a file, a file
 * or all files. Every message stays intact on one server at least. Then each server must have exactly the
 * messages of the model, read from it alone, also after another crash. Single-threaded. */
#ifndef SIM_REPAIR_SIM_H
#define SIM_REPAIR_SIM_H

#include "sim/cluster_rig.h"

enum block_damage { DAMAGE_PAGE, DAMAGE_HALF, DAMAGE_FILE, DAMAGE_ALL_FILES };

/* Damages the n-th block file (modulo their number) of the stream S on a server, running or not. A page is
 * zeroed at `percent` of the file's length. Returns false when there is no block file. */
bool repair_damage(struct cluster_rig *, unsigned server, enum block_damage, unsigned n, unsigned percent);

/* Makes the server lead and delivers the whole stream through a new consumer on it. `present[n]` says whether
 * message n must come, for n in 1..last. Returns NULL, or what was wrong. */
const char *repair_check_messages(struct cluster_rig *, unsigned server, const bool *present, uint64_t last);

/* Runs one seed. Returns NULL, or the violation. `log` is ignored; set LOG in the environment instead. */
const char *repair_sim_run(uint64_t seed, FILE *log);

#endif
