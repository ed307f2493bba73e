/* meta_lead_i.h: the inside of the leader's decisions, for meta_lead.c, meta_assets.c, meta_scale.c and
 * meta_repair.c. */
#ifndef JETSTREAM_CLUSTER_META_LEAD_I_H
#define JETSTREAM_CLUSTER_META_LEAD_I_H

#include "jetstream/cluster/metagroup/assignment_draft.h"
#include "jetstream/cluster/metagroup/meta_lead.h"
#include "jetstream/config/consumer_settings.h"

struct meta_lead {
    struct meta_lead_options options;
    struct meta_engine *ahead; /* the table as it will be */
    struct placement_scene scene;
};

/* ---- meta_lead.c ---- */

/* Propose it, and count on it. */
bool lead_propose_stream(struct meta_lead *, enum meta_op, const struct stream_assignment *,
                         struct js_failure *);
bool lead_propose_consumer(struct meta_lead *, enum meta_op, const struct consumer_assignment *,
                           struct js_failure *);

/* Where to put a stream of that configuration: group, cluster and peers of the draft, with a name for a new
 * one. `old` NULL: it is new; else its servers do not gain what they have already. The scene was looked at.
 */
bool lead_place_stream(struct meta_lead *, const struct meta_ask *, const struct stream_config *,
                       const struct stream_assignment *old, struct group_draft *, struct js_failure *);
bool lead_place_consumer(struct meta_lead *, const struct stream_assignment *, const struct consumer_config *,
                         struct group_draft *, struct js_failure *);
/* A subject for catch ups that no other stream has. */
enum { LEAD_SYNC_LEN = 18 };
slice lead_sync(struct meta_lead *, char to[LEAD_SYNC_LEN]);
struct stream_assignment lead_stream_asked(const struct meta_ask *);

/* ---- meta_assets.c: what runs where ---- */

/* The members as they are now; `counted`: with all that they run, which takes a look at each asset. */
struct placement_scene *lead_look(struct meta_lead *, bool counted);
/* None of these servers is up. */
bool lead_is_offline(const struct placement_scene *, const struct asset_group *);
/* Where a stream ends up. Older servers move one by a group that is too large: its last servers count. */
void lead_stream_target(const struct stream_assignment *, struct peer_set *);
/* How many replicas a consumer ends up with: as many as its stream, unless that keeps messages anyway. */
int64_t lead_consumer_replicas(const struct stream_config *, const struct consumer_config *);
/* HA assets that a stream brings to each of its servers: itself, and its consumers with replicas. */
uint64_t lead_ha_cost(const struct meta_lead *, slice account, const struct stream_config *);
/* Returns whether the stream has a consumer that only midge can run. */
bool lead_needs_midge(const struct meta_lead *, slice account, slice stream);
/* Returns whether midge runs on all servers that the group has or is to have. */
bool lead_is_on_midge(const struct placement_scene *, const struct asset_group *);
/* The servers on which a consumer counts as HA asset. */
void lead_ha_peers(const struct stream_assignment *, const struct consumer_assignment *, struct peer_set *);
/* What each of the stream's servers has of it, counted so; their number. */
size_t lead_ha_of_stream(const struct meta_lead *, const struct stream_assignment *,
                         struct asset_count out[PEER_SET_MAX]);
/* Would one of them have more HA assets than a server may? */
bool lead_exceeds_ha(const struct placement_scene *, const struct peer_set *, uint64_t more);

/* ---- meta_scale.c: where groups go ---- */

/* `a` is what is asked for: the group of the consumer `old` follows. */
bool lead_change_consumer(struct meta_lead *, const struct stream_assignment *,
                          const struct consumer_assignment *old, struct consumer_assignment *a,
                          struct js_failure *);
/* A stream that an older server moves: its group is too large, and says nothing of where it goes. */
bool lead_is_legacy_move(const struct stream_assignment *);
bool lead_is_moving(const struct stream_assignment *);
/* What the stream can go back to, unless its group knows already. */
void lead_note_origin(struct group_draft *, const struct stream_assignment *);

/* ---- meta_follow.c ---- */

/* One server of a consumer gives its place to another one of the stream's. */
bool lead_replace_in_consumer(struct meta_lead *, const struct stream_assignment *,
                              const struct consumer_assignment *, slice peer, bool wait, int64_t now,
                              struct js_failure *);

/* The consumers of a stream go where its servers are. `carry_out`: else it is only asked whether they are
 * there
 * (*settled). false: a proposal has failed. */
bool lead_move_consumers(struct meta_lead *, const struct stream_assignment *, bool carry_out, bool *settled,
                         struct js_failure *);

#endif
