/* link_private.h: the functions that the files of a link share. They run on the link's loop unless marked. */
#ifndef FABRIC_LINK_PRIVATE_H
#define FABRIC_LINK_PRIVATE_H

#include "fabric/link/link.h"

/* The minimum size in bytes of a request that is paced when the link has a backlog. */
enum { LINK_LARGE_REQUEST = 4096 };

/* Sends the peer the pace that delivering its message on `subject` has incurred, and clears d->pacing.
 * `account` is the name in the frame, which may be empty. */
void link_report_pace(struct link *l, struct delivery *d, slice account, slice subject);
/* Handles the words of the peer's note PACE. */
void link_on_pace_note(struct link *l, slice words);
/* [any loop, under the outbox lock] Adds the cost of a queued frame to d->pacing. */
void link_charge_pace(struct link *l, struct delivery *d, const struct codec_fabric_msg *m);

#endif
