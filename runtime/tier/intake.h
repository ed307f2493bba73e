/* intake.h: uploads the older messages of a restore as they arrive, so that a backup need not fit the disk.
 *
 * The result is the tier.db of a stream whose front is evicted. A note (reaper.c) names each object before
 * its put, so a restore that fails or crashes leaves no object behind. The calls block on the disk and the
 * bucket. One thread uses an intake at a time. After an error it can only be freed. */
#ifndef TIER_INTAKE_H
#define TIER_INTAKE_H

#include "store/backup.h"
#include "tier/service.h"

/* Creates the sink that uploads a backup's oldest messages to the tier during a restore. It borrows the
 * strings. `dir` is the directory that the stream will have. */
struct restore_outlet *tier_intake_new(struct tier_service *, slice account, slice stream, const char *dir,
                                       bool compress);
/* Call it after the stream is in its directory, or has failed. NULL is allowed. */
void tier_intake_free(struct restore_outlet *);

#endif
