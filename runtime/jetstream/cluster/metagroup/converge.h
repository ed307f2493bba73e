/* converge.h: how the leader of a group brings it to where its assignment says
 * (docs/spec/jetstream-cluster.md 10.2), one step at a time.
 *
 *     assignment: where it is, where it goes --.
 *     raft group: who is in it, who has its log -+--> converge_next --> add or remove a member, give the lead
 *     who has the stream's messages ------------'                       away, or tell the cluster's leader
 *
 * The leader of the cluster moves the assignment on when he is told that a step is done. So two servers that
 * know of each other only by these steps, one of them a Go server, bring a group home together.
 *
 * Pure functions, any thread. Slices point into what the scene has. */
#ifndef JETSTREAM_CLUSTER_CONVERGE_H
#define JETSTREAM_CLUSTER_CONVERGE_H

#include "jetstream/cluster/metagroup/assignment_draft.h"

/* The raft group as its leader sees it. */
struct converge_peer {
    char id[9];
    bool member;    /* the log says so; else it only listens */
    bool current;   /* it has what is committed */
    bool caught_up; /* the same, and since we lead */
    bool live;      /* heard within seconds; ourselves */
    int64_t silent; /* ns */
    bool fetching;  /* it gets messages from us */
    uint64_t lag;
};
struct converge_view {
    uint64_t term; /* 0: we do not lead it */
    bool leaderless;
    bool changing; /* a member is on its way in or out */
    uint64_t last; /* sequence of the stream */
    size_t count;
    struct converge_peer peers[PEER_SET_MAX]; /* with ourselves */
};

struct converge_scene {
    slice self;
    const struct converge_view *view;
    const struct asset_group *group;
    size_t replicas;             /* that it is to have */
    const struct peer_set *meta; /* the members of the meta group */
    const struct peer_set *online;
    bool waited;                      /* for several seconds, at the same step */
    const struct asset_group *stream; /* of a consumer: its stream's; NULL: it is a stream */
    /* Of a stream: */
    const struct peer_set *hosts;   /* the servers of its consumers */
    slice straggler;                /* a consumer that lives where the stream is not to stay; or empty */
    const struct peer_set *holders; /* who has said that he has all messages */
    bool patient;                   /* wait for each of the new servers, not for most */
};

enum converge_act {
    CONVERGE_WAIT,    /* look again after a while */
    CONVERGE_REPORT,  /* to the cluster's leader, and wait for his word */
    CONVERGE_BLOCKED, /* the same; somebody else has to move first */
    CONVERGE_ADD,
    CONVERGE_REMOVE,
    CONVERGE_STEP_DOWN, /* for `peer`, or (empty) anybody */
};
struct converge_step {
    enum converge_act act;
    slice peer;
    struct peer_set scale_down, peers, members; /* of the report */
    bool match;
    const char *type; /* for people: what it waits for, and its kind */
    char text[160];
};

/* Is there a way to go at all? */
bool converge_needed(const struct asset_group *, size_t replicas);
void converge_next(const struct converge_scene *, struct converge_step *);
/* The report as JSON. `consumer` may be empty. */
void converge_write(struct codec_json_writer *, slice account, slice stream, slice consumer,
                    const struct converge_scene *, const struct converge_step *);

#endif
