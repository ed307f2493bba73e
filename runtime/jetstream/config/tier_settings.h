/* tier_settings.h: the settings of tiered storage, which midge reads from a stream's metadata
 * (docs/tiered-storage.md). Their keys begin with "midge.tier.". Pure functions; any thread. */
#ifndef JETSTREAM_TIER_SETTINGS_H
#define JETSTREAM_TIER_SETTINGS_H

#include "jetstream/config/stream_config.h"

/* Its value is ID/CHECKPOINT/LAST, as in struct tier_origin. */
#define TIER_RECOVER_KEY "midge.tier.recover"
/* With the value "true", a recovered stream becomes the only owner of its objects, permanently. A
 * number is tier_settings.seize. */
#define TIER_TAKE_OVER_KEY "midge.tier.take_over"
/* These are the members of tier_settings with the same names. A key with a number does not turn the tier on.
 */
#define TIER_READ_ONLY_KEY "midge.tier.read_only"
#define TIER_RECLAIM_KEY   "midge.tier.reclaim"
#define TIER_SKIP_KEY      "midge.tier.skip"

struct tier_settings;

/* Returns false, with the reason, if a key is unknown, a value is bad, or the stream can have no tier. The
 * tier is off in *out then, because a configuration that another server stored was never checked. */
bool tier_settings_read(const struct stream_config *, struct tier_settings *out, struct js_failure *);
bool tier_settings_check(const struct stream_config *, struct js_failure *);
bool stream_wants_tier(const struct stream_config *);
/* Returns the bytes that the stream reserves on each of its servers: max_bytes, or what a tier leaves of
 * them. */
int64_t stream_reserved_bytes(const struct stream_config *);
/* Returns whether the stream drops local copies of tiered messages. Sets *compresses if it has a tier. */
bool stream_evicts_to_tier(const struct stream_config *, bool *compresses);

#endif
