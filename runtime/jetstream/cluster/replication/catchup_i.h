/* catchup_i.h: what the two sides share. */
#ifndef JETSTREAM_CLUSTER_CATCHUP_I_H
#define JETSTREAM_CLUSTER_CATCHUP_I_H

#include "jetstream/cluster/replication/catchup.h"

/* A subject with a name that nobody else has. */
void catchup_subject(const struct catchup_link *, const char *prefix, const char *suffix,
                     char out[CATCHUP_SUBJECT_MAX]);

#endif
