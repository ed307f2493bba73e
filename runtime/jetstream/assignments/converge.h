/* converge.h: chooses the next step by which the leader of a stream's or consumer's group moves it toward
 * the target of its assignment (docs/spec/jetstream-cluster.md 10.2).
 *
 * converge_next looks at the assignment, the Raft group and which servers have the stream's messages. It
 * returns one step: add or remove a member, transfer leadership, wait, or report to the meta leader. The
 * meta leader advances the assignment on each report (meta_lead_reconcile). Either of the two leaders may
 * be a Go server.
 *
 * The functions are pure and may be called on any thread. The slices of a step point into the input.
 *
 * Tests: test_converge */
#ifndef JETSTREAM_CLUSTER_CONVERGE_H
#define JETSTREAM_CLUSTER_CONVERGE_H

#include "jetstream/assignments/group_builder.h"

/* One server of the Raft group, as the leader sees it. */
struct converge_peer {
    char id[9];
    bool member;    /* it is a voting member; otherwise it only receives the log */
    bool current;   /* it has all committed entries */
    bool caught_up; /* The server has all committed entries, and has confirmed that to this leader. */
    bool live;      /* it has replied in the last seconds, or is this server */
    int64_t silent; /* ns since its last reply */
    bool fetching;  /* it is receiving a catch-up from this server */
    uint64_t lag;
};
/* The Raft group as its leader sees it. */
struct converge_view {
    char group[256]; /* its name; the group of an earlier assignment may still run */
    uint64_t term;   /* 0: this server does not lead it */
    bool leaderless;
    bool changing; /* a membership change is not committed yet */
    uint64_t last; /* the stream's last sequence */
    size_t count;
    struct converge_peer peers[PEER_SET_MAX]; /* including this server */
};

/* The input of converge_next. */
struct converge_input {
    slice self;
    const struct converge_view *view;
    const struct asset_group *group;
    size_t replicas;             /* the configured number */
    const struct peer_set *meta; /* the members of the meta group */
    const struct peer_set *online;
    bool waited;                      /* the step has not changed for several seconds */
    const struct asset_group *stream; /* for a consumer, its stream's group; NULL for a stream */
    /* The remaining fields apply only to a stream. */
    const struct peer_set *hosts;   /* the servers of its consumers */
    slice straggler;                /* a consumer on a server that the stream is leaving, or empty */
    const struct peer_set *holders; /* the servers that have confirmed having all messages */
    bool patient;                   /* wait for every live target server, not only for a quorum */
};

enum converge_act {
    CONVERGE_WAIT,    /* check again later */
    CONVERGE_REPORT,  /* report to the meta leader and wait for a new assignment */
    CONVERGE_BLOCKED, /* report too, although a consumer must move first */
    CONVERGE_ADD,
    CONVERGE_REMOVE,
    CONVERGE_STEP_DOWN, /* transfer leadership to `peer` */
};
struct converge_step {
    enum converge_act act;
    slice peer;
    struct peer_set scale_down, peers, members; /* the contents of a report */
    bool match;
    const char *type; /* for the status that users see: the kind of step; `text` describes it */
    char text[160];
};

/* Returns true if the group has a target, or more servers than replicas. */
bool converge_needed(const struct asset_group *, size_t replicas);
/* Fills in the next step. */
void converge_next(const struct converge_input *, struct converge_step *);
/* Writes the step's report to the meta leader as a JSON object. `consumer` is empty for a stream. */
void converge_write(struct codec_json_writer *, slice account, slice stream, slice consumer,
                    const struct converge_input *, const struct converge_step *);

#endif
