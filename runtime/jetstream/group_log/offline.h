/* offline.h: applies a whole Raft log to a stream or consumer that no server has open.
 *
 * The ordinary engines do that as followers whose effects go nowhere. Entries count whether or not they are
 * known to be committed, as in a group of one. A call can be repeated after a failure or a crash. It returns
 * STORE_BAD_STATE if the engine cannot reach the log's end, as in the middle of a catch-up or with a tier.
 * root.h says who may call the functions. `now` is the wall clock. */
#ifndef JETSTREAM_GROUP_LOG_OFFLINE_H
#define JETSTREAM_GROUP_LOG_OFFLINE_H

#include "jetstream/directory/root.h"
#include "raft/log_reader.h"
#include "store/consumer/consumer_state.h"

#define OFFLINE_NOW 1 /* the engines' monotonic clock, which stands still */

enum store_rc offline_apply_stream(const struct store_root *, const struct asset_name *,
                                   const struct stream_config *, struct raft_log_reader *, int64_t now);
enum store_rc offline_apply_consumer(const struct store_root *, const struct asset_name *,
                                     struct consumer_policy, struct raft_log_reader *, int64_t now);

#endif
