/* reaper.h: ends the sessions of an account that have no connection: those whose expiry has passed, and clean
 * ones whose server has crashed. It also converts them to the wanted form, publishes delayed wills and
 * deletes expired retained messages.
 *
 * The reaper reads all session records when the account is opened, and in a cluster the changed ones every
 * few seconds. It decides from a fresh copy of a record only, and marks the record with a conditional write
 * before it deletes anything, so any number of servers may run it.
 *
 * Owner thread: the first loop. The functions may be called on any loop unless they say otherwise. */
#ifndef MQTT_REAPER_H
#define MQTT_REAPER_H

#include "mqtt/mqtt_private.h"

/* Creates the reaper of an account. Returns NULL on allocation failure. */
struct mqtt_reaper *mqtt_reaper_new(struct mqtt_account *a);
/* Starts the reaper. Call it once, after the account's streams are ready. */
void mqtt_reaper_start(struct mqtt_reaper *r);
/* [the first loop, when the host is ending] Begins to move the waiting wills into their records, or to
 * publish those that no other server can take. */
void mqtt_reaper_release_wills(struct mqtt_reaper *r);
/* Returns the number of wills that wait in memory. */
unsigned mqtt_reaper_wills(const struct mqtt_reaper *r);
/* [the first loop] Publishes the wills that still wait, and stops. */
void mqtt_reaper_stop(struct mqtt_reaper *r);
/* Frees the reaper after the loops have ended. NULL is allowed. */
void mqtt_reaper_free(struct mqtt_reaper *r);

/* Makes the reaper inspect the session record with this hash within `delay` ns. */
void mqtt_reaper_watch(struct mqtt_reaper *r, const char *hash, int64_t delay);
/* Reports that the record was written, which may cancel a delayed will. With `scan` the reaper reads it. */
void mqtt_reaper_note_record(struct mqtt_reaper *r, slice hash, bool scan);
/* [the session's loop] Takes ownership of the will of a closed connection, and publishes it after its delay
 * unless the record shows a newer connection. Returns false on
 * allocation failure; the caller then keeps the will. */
bool mqtt_reaper_keep_will(const struct mqtt_session *s, struct mqtt_will *w);
/* Makes the session's waiting will due, if it has one. Sets w->loop to the first loop, and calls w->fn there
 * after one attempt to publish the will. Returns false on allocation failure, without that call. */
bool mqtt_reaper_end_delay(struct mqtt_reaper *r, slice hash, struct mqtt_waiter *w);

#endif
