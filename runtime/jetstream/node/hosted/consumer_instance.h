/* consumer_instance.h: what each server that has a consumer keeps of it, whoever delivers its messages: its
 * state, with the files, and its place among the stream's consumers. For node/.
 *
 * Owner: the stream's loop. */
#ifndef JETSTREAM_CONSUMER_SEAT_H
#define JETSTREAM_CONSUMER_SEAT_H

#include "jetstream/node/hosted/hosted.h"

/* Returns whether creating that consumer's store takes fsyncs. */
bool consumer_seat_is_synced(const struct hosted_stream *, const struct consumer_config *);
/* Fills in all options of the store but `meta`. They point into the arguments. Returns false if the path is
 * too long. */
bool consumer_seat_options(struct hosted_stream *, slice name, const struct consumer_config *, bool logged,
                           struct consumer_store_options *, char dir[DISK_PATH_MAX]);
/* Make its folder, or take up what lies there. false: see the failure; then, and when a call below fails, it
 * is closed all the same. */
bool consumer_seat_open(struct consumer_seat *, struct hosted_stream *, slice name,
                        const struct consumer_config *, int64_t created, struct js_failure *);
/* A new one begins where a backup says (consumer_state_json.h; empty: nowhere); one with a state keeps it. */
bool consumer_seat_begin(struct consumer_seat *, slice state, int64_t now, struct js_failure *);
/* From now on the stream asks `who` what it needs. */
bool consumer_seat_join(struct consumer_seat *, struct hosted_stream *, const struct consumer_config *,
                        const struct stream_consumer_ops *, void *who, struct js_failure *);
/* A checked configuration: written down first, then the stream's. */
bool consumer_seat_write(struct consumer_seat *, slice name, const struct consumer_config *, int64_t created,
                         struct js_failure *);
bool consumer_seat_update(struct consumer_seat *, struct hosted_stream *, const struct consumer_config *,
                          struct js_failure *);
/* `deleted`: its files go, and what only it needed of the stream. */
void consumer_seat_leave(struct consumer_seat *, struct hosted_stream *, bool deleted);
enum store_rc consumer_seat_close(struct consumer_seat *, bool deleted, int64_t now);

#endif
