/* meta_lead_private.h: the state of the meta leader's engine and the functions that its source files share.
 * Private to this directory. Everything runs on the meta group's thread.
 *
 * An *HA asset* is a stream or consumer with more than one replica; max_ha_assets limits their number on a
 * server. A function with a struct js_failure returns false and fills it in if it fails. */
#ifndef JETSTREAM_CLUSTER_META_LEAD_PRIVATE_H
#define JETSTREAM_CLUSTER_META_LEAD_PRIVATE_H

#include "jetstream/assignments/group_builder.h"
#include "jetstream/assignments/meta_lead.h"
#include "jetstream/config/consumer_settings.h"

struct meta_lead {
    struct meta_lead_options options;
    struct meta_engine *ahead; /* the private table, which includes the proposals */
    struct placement_state placement_view;
};

/* ---- meta_lead.c ---- */

/* Propose an entry and apply it to the private table, which may free the previous assignment. */
bool lead_propose_stream(struct meta_lead *, enum meta_op, const struct stream_assignment *,
                         struct js_failure *);
bool lead_propose_consumer(struct meta_lead *, enum meta_op, const struct consumer_assignment *,
                           struct js_failure *);

/* Initialize the builder with the servers, cluster, preferred leader and a new name for a stream or
 * consumer. Call lead_refresh first. `old` is the stream's current assignment, whose HA assets are not
 * counted twice, or NULL. `bytes` is what the stream holds; a stream that exists must find room for it. */
bool lead_place_stream(struct meta_lead *, const struct meta_request *, const struct stream_config *,
                       const struct stream_assignment *old, uint64_t bytes, struct group_builder *,
                       struct js_failure *);
/* Returns the key under which servers report that their replica of the stream lags. */
uint64_t lead_stream_key(const struct stream_assignment *);
bool lead_place_consumer(struct meta_lead *, const struct stream_assignment *, const struct consumer_config *,
                         struct group_builder *, struct js_failure *);
enum { LEAD_SYNC_LEN = 18 };
/* Writes and returns a new random subject for catch-up requests. */
slice lead_sync(struct meta_lead *, char to[LEAD_SYNC_LEN]);
/* Returns an assignment that has only the request's client, time and subjects. It borrows from the
 * request. */
struct stream_assignment lead_assignment_for(const struct meta_request *);

/* ---- meta_assets.c: the load of each server ---- */

/* Refreshes and returns the placement state. With `counted` it also computes each member's load, which
 * visits every stream and consumer. */
struct placement_state *lead_refresh(struct meta_lead *, bool counted);
/* Computes the loads after a lead_refresh without `counted`. Call it at most once for each refresh. */
void lead_count_loads(struct meta_lead *);
/* Returns true if none of the group's servers is online. */
bool lead_is_offline(const struct placement_state *, const struct asset_group *);
/* Gets a stream's target servers. Older servers move a stream by enlarging its group; its last servers are
 * then the target. */
void lead_stream_target(const struct stream_assignment *, struct peer_set *);
/* Returns a consumer's number of replicas. Under interest or work queue retention that is the stream's
 * number. */
int64_t lead_consumer_replicas(const struct stream_config *, const struct consumer_config *);
/* Returns the HA assets that a stream adds to each of its servers: itself and its replicated consumers. */
uint64_t lead_ha_cost(const struct meta_lead *, slice account, const struct stream_config *);
/* Returns about how many bytes a new replica of the stream needs, or 0. A tiered stream counts as 0. */
uint64_t lead_bytes_of(const struct meta_lead *, slice account, const struct stream_config *);
/* Returns whether the stream has a consumer that only midge can run. */
bool lead_needs_midge(const struct meta_lead *, slice account, slice stream);
/* Returns whether midge runs on all servers that the group has or is to have. */
bool lead_is_on_midge(const struct placement_state *, const struct asset_group *);
/* Gets the servers on which a consumer counts as an HA asset. */
void lead_ha_peers(const struct stream_assignment *, const struct consumer_assignment *, struct peer_set *);
/* Gets the HA assets that the stream already has on each of its servers. Returns the number of servers. */
size_t lead_ha_of_stream(const struct meta_lead *, const struct stream_assignment *,
                         struct asset_count out[PEER_SET_MAX]);
/* Returns true if `more` HA assets would exceed the limit on one of the servers. */
bool lead_exceeds_ha(const struct placement_state *, const struct peer_set *, uint64_t more);

/* ---- meta_scale.c: reconfigurations ---- */

/* Completes the requested assignment `a` with the group of `old`, scaled if necessary, and proposes it. */
bool lead_change_consumer(struct meta_lead *, const struct stream_assignment *,
                          const struct consumer_assignment *old, struct consumer_assignment *a,
                          struct js_failure *);
/* Returns true if an older server is moving the stream: its group is too large and has no target. */
bool lead_is_legacy_move(const struct stream_assignment *);
/* Returns true during either kind of move. */
bool lead_is_moving(const struct stream_assignment *);
/* Records the stream's current state as the origin of the reconfiguration, unless it has one. */
void lead_note_origin(struct group_builder *, const struct stream_assignment *);

/* ---- meta_follow.c: consumers follow their stream ---- */

/* Replaces one server of a consumer with another server of its stream. */
bool lead_replace_in_consumer(struct meta_lead *, const struct stream_assignment *,
                              const struct consumer_assignment *, slice peer, bool wait, int64_t now,
                              struct js_failure *);

/* Sets *settled if all consumers are on the stream's target servers. With `carry_out` it also proposes to
 * move the others. */
bool lead_move_consumers(struct meta_lead *, const struct stream_assignment *, bool carry_out, bool *settled,
                         struct js_failure *);

#endif
