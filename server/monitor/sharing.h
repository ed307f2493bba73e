/* sharing.h: writes the mappings, exports and imports in the detail of an account (/accountz). The functions
 * append to an open object, keep no state, and may run on any thread. */
#ifndef SERVER_MONITOR_SHARING_H
#define SERVER_MONITOR_SHARING_H

#include "account/share.h"
#include "server/monitor/put.h"

/* Writes the member `mappings`, unless the list is empty. */
void put_mappings(struct codec_json_writer *w, const struct mapping_config *list, size_t count);
/* Writes the members `exports` and `imports`, leaving out an empty one. `s` may be NULL. */
void put_sharing(struct codec_json_writer *w, const struct share *s);

#endif
