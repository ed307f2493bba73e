/* reaper.h: ends the sessions of an account that have no connection: those whose expiry has passed, and clean
 * ones whose server has crashed. It also publishes delayed wills and deletes expired retained messages.
 *
 * The reaper reads all session records when the account is opened, and in a cluster the changed ones every
 * few seconds. It decides from a fresh copy of a record only, and marks the record with a conditional write
 * before it deletes anything, so any number of servers may run it.
 *
 * Owner thread: the first loop. The functions may be called on any loop unless they say otherwise. */
#ifndef MQTT_REAPER_H
#define MQTT_REAPER_H

#include "mqtt/mqtt_i.h"

struct mqtt_reaper *mqtt_reaper_new(struct mqtt_account *a); /* NULL on allocation failure */
/* The account's streams exist. */
void mqtt_reaper_start(struct mqtt_reaper *r);
/* [the first loop] Publishes the wills that still wait, and stops. */
void mqtt_reaper_stop(struct mqtt_reaper *r);
/* [the loops are joined] NULL is allowed. */
void mqtt_reaper_free(struct mqtt_reaper *r);

/* Reads the record with this hash after `delay` ns. */
void mqtt_reaper_watch(struct mqtt_reaper *r, const char *hash, int64_t delay);
/* A login on this server, or a `remote` server, has written the record. That may cancel a will. */
void mqtt_reaper_note_record(struct mqtt_reaper *r, slice hash, bool remote);
/* [the session's loop] Takes the delayed will of a connection that closes. False: the will is still the
 * caller's. */
bool mqtt_reaper_keep_will(const struct mqtt_session *s, struct mqtt_will *w);

#endif
