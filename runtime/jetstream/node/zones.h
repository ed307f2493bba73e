/* zones.h: the time zones that the schedules of one shard have named.
 *
 * Each zone's file is read when it is first named, and again at most once a minute, so that an update of the
 * zone database needs no restart. Only names that exist are kept, which bounds the table.
 *
 * Owner: the shard's loop. */
#ifndef JETSTREAM_ZONES_H
#define JETSTREAM_ZONES_H

#include "jetstream/stream/schedule.h"

struct js_shard;

/* The find_zone of struct stream_options; `shard` is a struct js_shard. *out is valid until the shard closes.
 */
bool js_zones_find(void *shard, slice name, struct schedule_zone *out);
void js_zones_free(struct js_shard *);

#endif
