/* upkeep.h: opens an account's MQTT state, and tidies its streams. core.h has the rules for threads and
 * errors.
 *
 * Tests: test_mqtt_cases, test_mqtt_sim, tests/scenarios/mqtt/mqtt_records.scn */
#ifndef MQTT_UPKEEP_UPKEEP_H
#define MQTT_UPKEEP_UPKEEP_H

#include "mqtt/core/core.h"

/* ---- account.c ---- */

/* [loop of `r`] Returns the account's MQTT state, which the first call creates. Returns NULL on allocation
 * failure. */
struct mqtt_account *mqtt_account_of(struct mqtt_host *h, struct account *a, struct epoch_reader *r);
/* Frees the state after the loops have ended. */
void mqtt_account_free(struct mqtt_account *a, struct epoch_reader *r);
/* [loop] Returns true if the account's streams are ready; `w` is then unused. Otherwise starts to look them
 * up or create them, and returns false. w->fn runs later on `l` and must check a->state; a->error says why
 * the attempt failed. */
bool mqtt_account_ready(struct mqtt_account *a, struct net_loop *l, struct mqtt_waiter *w);
/* [first loop] Starts to open the account if its streams exist. */
void mqtt_account_discover(struct mqtt_host *h, struct net_loop *l, struct account *account);

/* ---- orphans.c ---- */

/* [first loop] Starts to delete the offline queues that have no record, unless that is under way.
 */
void mqtt_sweep_orphans(struct mqtt_account *a, struct net_loop *l);

/* ---- data of old Go servers: migrate.c ---- */

/* [loop] Moves the records of per-session streams into $MQTT_sess. Calls `done` after one pass, perhaps
 * before it returns. Records that failed are retried every five seconds. */
void mqtt_migrate_sessions(struct mqtt_account *a, struct net_loop *l, void (*done)(struct mqtt_account *));
/* Frees a->migration, if there is one. None of its requests or timers may be pending. */
void mqtt_migration_free(struct mqtt_account *a);

#endif
