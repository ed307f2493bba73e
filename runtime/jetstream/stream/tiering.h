/* tiering.h: connects a stream to its tier (tier/tier.h).
 *
 * A stream gets a tier when its configuration, its directory or its Raft log first calls for one, and keeps
 * it until it is closed. stream_store returns the tier's store from then on. For a stream without a tier
 * these functions do nothing. The engine and the node reach a tier only through them. The state that all
 * tiers share is in tier/service.h.
 *
 * Owner thread: the stream's. */
#ifndef JETSTREAM_STREAM_TIERING_H
#define JETSTREAM_STREAM_TIERING_H

#include "jetstream/stream/stream.h"

struct net_loop;
struct tier;
struct tier_service;

/* Opens the stream's tier, if it has one, and then replaces `*store` by the tier's store. Closes the store
 * after a failure. Call it before stream_open. The directory of a file stream must outlive the stream. */
enum store_rc stream_tier_open(struct stream *, struct tier_service *, struct net_loop *, const char *dir,
                               struct store **store);
/* Returns the stream's tier, or NULL. The stream may be NULL. */
struct tier *stream_tier(const struct stream *);
/* Returns NULL, or a description of the tier's current problem that completes a sentence about the stream. */
const char *stream_tier_trouble(const struct stream *);

/* Returns whether the stream has a tier that is not stalled (tier_is_stalled). The stream may be NULL. */
bool stream_tier_can_download(const struct stream *);
/* These work like the functions of tier/ with the same names. The stream may be NULL. */
void stream_tier_upload_now(struct stream *);
void stream_tier_wake_if_disk_full(struct stream *);
void stream_tier_set_members(struct stream *, const uint64_t *ids, size_t count);

/* These return true if a client's purge or delete can be proposed or carried out now. stream_prepare_purge
 * may rewrite the request. Otherwise they call `again`, at once or later, for another attempt or with a
 * failure. */
bool stream_prepare_purge(struct stream *, slice filter, uint64_t *below, uint64_t *keep,
                          stream_done_fn again, void *ctx);
bool stream_prepare_remove(struct stream *, uint64_t seq, stream_done_fn again, void *ctx);
/* Returns true if the stream's counts are exact. Otherwise its tier is recounting: `again` runs later. */
bool stream_await_exact_counts(struct stream *, stream_done_fn again, void *ctx);

/* For a replica: as the functions of tier.h with the same names. */
enum store_rc stream_tier_apply(struct stream *, slice record);
enum store_rc stream_tier_install(struct stream *, slice manifest, uint64_t first);
void stream_tier_encode(const struct stream *, struct byte_buf *);
void stream_tier_hold_reads(struct stream *, bool hold);
uint64_t stream_tier_first_local(const struct stream *);

#endif
