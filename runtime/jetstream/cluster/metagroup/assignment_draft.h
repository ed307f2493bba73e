/* assignment_draft.h: the group of an assignment while the leader of the meta group changes it.
 *
 * A group's servers are never swapped at once: they are told where to go (`desired`), and get there step by
 * step (docs/spec/jetstream-cluster.md 10.2). So most changes end in regroup_aim.
 *
 * A draft has its lists in itself, and points to the texts of what it was made from. One thread. */
#ifndef JETSTREAM_CLUSTER_ASSIGNMENT_DRAFT_H
#define JETSTREAM_CLUSTER_ASSIGNMENT_DRAFT_H

#include "jetstream/cluster/metagroup/assignment.h"
#include "jetstream/cluster/metagroup/placement.h"

enum { DRAFT_NAME_MAX = 32, DRAFT_ID_LEN = 22 };

struct group_draft {
    struct asset_group group; /* its lists are those below: regroup_done */
    struct peer_set peers, excluded;
    struct peer_set desired, removed, members, origin; /* of group.desired */
    char name[DRAFT_NAME_MAX], id[DRAFT_ID_LEN];
};

/* A copy. false: it has more servers than a draft has room for. */
bool regroup_begin(struct group_draft *, const struct asset_group *);
/* The group as it is now; good until the draft changes. */
const struct asset_group *regroup_done(struct group_draft *);

/* Random letters and digits. */
slice regroup_text(struct placement_scene *chance, char *to, size_t len);
/* A new name: "S-R3F-iVyzGNSn", of a stream ('S') or consumer ('C') with so many replicas. */
void regroup_name(struct group_draft *, char kind, size_t replicas, struct placement_scene *chance);
/* Another step of the way: whoever speaks of the one before is late. */
void regroup_step(struct group_draft *, struct placement_scene *chance);

/* Where a group is to go. */
struct regroup_aim {
    const struct peer_set *peers;
    slice cluster;
    slice preferred; /* may be empty */
    int64_t now;
};
/* Be on the way there; what is known of a way that has begun already (since when, from where, who leads)
 * stays known. */
void regroup_aim(struct group_draft *, const struct regroup_aim *, struct placement_scene *chance);
/* These servers are not of the group any more: nobody waits for them, and it may go on without. */
void regroup_drop(struct group_draft *, const struct peer_set *);
/* A preferred leader that is in neither set is none. If nobody is left the group begins where it was going.
 */
void regroup_tidy(struct group_draft *);
bool peer_set_equal(const struct peer_set *, const struct peer_set *); /* in the same order */

/* ---- questions about groups ---- */

/* Where it ends up; while it scales down its leader has yet to choose. */
const struct codec_json_strings *group_target(const struct asset_group *);
/* Do its servers agree by a log? One alone needs none, unless it is on its way somewhere. */
bool group_has_log(const struct asset_group *);
/* It alone has the data yet: the log of the others begins with it. */
bool group_founder(const struct asset_group *, slice id);
/* An operator has taken it out, and the others are still on their way to one more server: until they have
 * arrived they may need what it has. */
bool group_lingers(const struct asset_group *, slice id);
/* It runs there, and is to get the data before it counts. `recovered`: so it was before a start. */
bool group_learner(const struct asset_group *, slice id, bool recovered);
/* Is it there, or on its way there? */
bool group_touches(const struct asset_group *, slice id);

#endif
