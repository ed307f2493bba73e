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
/* [first loop] Starts to open the account if its streams exist, or to add the replicas that they await. */
void mqtt_account_discover(struct mqtt_host *h, struct net_loop *l, struct account *account);
/* [any] Returns the name of the i-th MQTT stream, or NULL after the last. */
const char *mqtt_stream_name(size_t i);

/* ---- replicas.c ---- */

/* The metadata of a stream that was created with two replicas because its cluster could not place three. */
#define MQTT_PROVISIONAL_REPLICAS "\"mqtt_replicas\":\"auto\""
/* [any] Notes from a stream's info whether it awaits its third replica. Returns true if it can get it now. */
bool mqtt_replicas_note(struct mqtt_account *a, slice info);
/* [first loop] Starts to update the streams that await a third replica, if their cluster can place it. A
 * lasting failure is logged. */
void mqtt_replicas_raise(struct mqtt_account *a);

/* ---- orphans.c ---- */

/* [first loop] Starts to delete the offline queues that have no record, unless that is under way.
 */
void mqtt_sweep_orphans(struct mqtt_account *a, struct net_loop *l);

/* ---- releases.c ---- */

/* [first loop] Starts a sweep, if one is due, for QoS 2 messages that are in $MQTT_msgs but still staged. It
 * saves their IDs in $MQTT_qos2in, so that a repeated PUBREL is still detected. */
void mqtt_save_ids_of_unfinished_pubrels(struct mqtt_account *a, struct net_loop *l);

#endif
