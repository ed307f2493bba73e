/* reaper.h: ends the sessions of an account that have no connection: those whose expiry has passed, and clean
 * ones whose server has crashed. It also converts them to the wanted form, publishes the wills that were
 * delayed or left by a crash, and deletes expired retained messages.
 *
 * The reaper reads all session records when the account is opened, and in a cluster the changed ones every
 * few seconds. It decides from a fresh copy of a record only, and marks the record with a conditional write
 * before it deletes anything, so any number of servers may run it.
 *
 * Owner thread: the first loop. The functions may be called on any loop unless they say otherwise. */
#ifndef MQTT_REAPER_H
#define MQTT_REAPER_H

#include "mqtt/core/core.h"

struct mqtt_reaper *mqtt_reaper_new(struct mqtt_account *a);
/* Starts the reaper. Call it once, after the account's streams are ready. */
void mqtt_reaper_start(struct mqtt_reaper *r);
/* [the first loop, when the host is ending] Begins to publish the wills that no other server can take. */
void mqtt_reaper_release_wills(struct mqtt_reaper *r);
/* Returns the number of wills that wait in memory. */
unsigned mqtt_reaper_wills(const struct mqtt_reaper *r);
/* [the first loop] Stops the reaper. */
void mqtt_reaper_stop(struct mqtt_reaper *r);
/* Frees the reaper after the loops have ended. NULL is allowed. */
void mqtt_reaper_free(struct mqtt_reaper *r);

/* Reports that the record was written, which may cancel a delayed will. With `scan` the reaper reads it. */
void mqtt_reaper_note_record(struct mqtt_reaper *r, slice hash, bool scan);
/* [the session's loop] Takes over what is left to do for a session that has ended: its expiry, its conversion
 * and its will. */
void mqtt_reaper_inherit(struct mqtt_session *s);

#endif
