/* catchup_private.h: a helper that both sides of a catch-up use. Private to this directory. */
#ifndef JETSTREAM_CLUSTER_CATCHUP_PRIVATE_H
#define JETSTREAM_CLUSTER_CATCHUP_PRIVATE_H

#include "jetstream/group_log/catchup.h"

/* Writes a unique subject: the prefix, 8 random characters and the suffix. */
void catchup_subject(const struct catchup_link *, const char *prefix, const char *suffix,
                     char out[CATCHUP_SUBJECT_MAX]);

#endif
