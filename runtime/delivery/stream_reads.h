/* stream_reads.h: authorizes what a new or changed stream is going to read, for `hardening.check_reads`.
 *
 * A stream captures its subjects and reads its mirror and source origins with the server's permissions, so a
 * user who may create and read one stream could read the whole account. The function runs on the publisher's
 * loop and keeps nothing. */
#ifndef DELIVERY_STREAM_READS_H
#define DELIVERY_STREAM_READS_H

#include "delivery/targets.h"

/* Returns false if the message creates or updates a stream with a subject that the publisher may not wholly
 * subscribe to, or with a mirror or source of messages that it may not request itself. A bucket, an object
 * store and a stream of MQTT may have their own subjects. A restore needs the right to read everything. With
 * grants, a mirror or source needs the right to create consumers on its origin, and a mirror also the right
 * to update the origin. */
bool stream_reads_allowed(struct targets_check *, const struct message *);

#endif
