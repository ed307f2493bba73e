/* clustered_reopen.h: schedules the retries of a replica that could not write or could not be opened.
 *
 * The delay begins at one second and doubles up to 30. It is reset after two minutes without a failure.
 *
 * Owner thread: the API loop. */
#ifndef JETSTREAM_NODE_CLUSTERED_REOPEN_H
#define JETSTREAM_NODE_CLUSTERED_REOPEN_H

#include "jetstream/node/clustered/clustered.h"

/* Schedules js_replicas_probe for the stream, unless one is scheduled already. `failed_again` doubles the
 * delay. An allocation failure is logged. */
void js_reopen_schedule(struct js_clustered *, struct js_account *, slice stream, bool failed_again);
/* Cancels and frees all retries. */
void js_reopen_end(struct js_clustered *);

#endif
