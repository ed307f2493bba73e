/* group_builder.h: a builder with which the meta leader edits the group of an assignment, and queries
 * about groups.
 *
 * The meta leader never swaps a group's servers at once. It sets a target (`desired`), which the group
 * approaches step by step (docs/spec/jetstream-cluster.md 10.2), so most changes end in regroup_target.
 *
 * A builder contains its lists and needs no freeing, but it borrows the strings of the group that it was
 * made from. One thread uses it. An argument named `chance` supplies the random numbers. */
#ifndef JETSTREAM_CLUSTER_GROUP_BUILDER_H
#define JETSTREAM_CLUSTER_GROUP_BUILDER_H

#include "jetstream/assignments/assignment.h"
#include "jetstream/assignments/placement.h"

enum { BUILDER_NAME_MAX = 32, BUILDER_ID_LEN = 22 };

struct group_builder {
    struct asset_group group; /* its lists are valid only after regroup_done */
    struct peer_set peers, excluded;
    struct peer_set desired, removed, members, origin; /* the lists of group.desired */
    char name[BUILDER_NAME_MAX], id[BUILDER_ID_LEN];
};

/* Initializes the builder from a group. Returns false if a list has more than PEER_SET_MAX servers. */
bool regroup_begin(struct group_builder *, const struct asset_group *);
/* Returns the edited group. It points into the builder, and is valid until that changes. */
const struct asset_group *regroup_done(struct group_builder *);

/* Fills `to` with `len` random letters and digits, and returns them. */
slice regroup_random_text(struct placement_state *chance, char *to, size_t len);
/* Gives the group a new name, such as "S-R3F-iVyzGNSn". `kind` is 'S' for a stream and 'C' for a consumer. */
void regroup_name(struct group_builder *, char kind, size_t replicas, struct placement_state *chance);
/* Gives the target a new step id, which makes reports about the previous step obsolete. */
void regroup_step(struct group_builder *, struct placement_state *chance);

/* The new target of a group. */
struct regroup_target {
    const struct peer_set *peers;
    slice cluster;
    slice preferred; /* may be empty */
    int64_t now;
};
/* Sets the target and starts a new step. If a reconfiguration is already running, it keeps its start time,
 * origin and leader's term. */
void regroup_target(struct group_builder *, const struct regroup_target *, struct placement_state *chance);
/* Removes these servers from the group at once, so that it may continue without them. */
void regroup_drop(struct group_builder *, const struct peer_set *);
/* Clears a preferred leader that is neither a peer nor a target. If no peer is left, the target servers
 * become the group. */
void regroup_tidy(struct group_builder *);
/* Returns true if both sets have the same servers in the same order. */
bool peer_set_equal(const struct peer_set *, const struct peer_set *);

/* ---- queries about groups ---- */

/* Returns the group's target servers. It returns the current ones if there is no target, or if the group's
 * leader has yet to choose which to keep. */
const struct codec_json_strings *group_target(const struct asset_group *);
/* Returns the group's target servers, or its current ones if it has no target. */
struct peer_set group_target_or_peers(const struct asset_group *);
/* Returns true if the group needs a Raft log: it has several servers, or is being reconfigured. */
bool group_has_log(const struct asset_group *);
/* Returns true if the group has a log and this server alone has the data, so that the log begins with it. */
bool group_founder(const struct asset_group *, slice id);
/* Returns true if an operator has removed this server, but the running reconfiguration may still need its
 * replica. */
bool group_lingers(const struct asset_group *, slice id);
/* Returns true if this server must receive the data before it may vote. `recovered` is that of the
 * assignment. */
bool group_learner(const struct asset_group *, slice id, bool recovered);
/* Returns true if this server is a current or a target server of the group. */
bool group_touches(const struct asset_group *, slice id);

#endif
