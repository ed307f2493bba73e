/* clustered_converge_private.h: one migration (clustered_converge.h), as two loops share it.
 *
 * The API loop reads the assignment and decides (clustered_converge.c). The stream's loop inspects or changes
 * the Raft group (clustered_converge_steps.c). The struct is posted from one to the other, and the stream's
 * loop uses it only while `away` is set. */
#ifndef JETSTREAM_NODE_CLUSTERED_CONVERGE_PRIVATE_H
#define JETSTREAM_NODE_CLUSTERED_CONVERGE_PRIVATE_H

#include "jetstream/cluster/metagroup/converge.h"
#include "jetstream/node/clustered/clustered.h"

/* Steps in addition to those of enum converge_act. */
enum { CONVERGE_EVICT = CONVERGE_STEP_DOWN + 1, CONVERGE_HEARTBEAT };

/* A peer, and the last sequence that it has reported. */
struct holder {
    char id[9];
    uint64_t last;
};

struct converging {
    struct net_task post; /* must be first */
    struct converging *next;
    struct js_clustered *clustered;
    struct hosted_stream *stream;
    struct net_timer timer;
    bool away; /* it is posted to the stream's loop */
    bool gone; /* it has ended, and is freed when it returns */
    bool led;  /* this server led the group at the last inspection */
    slice account, name, consumer;

    /* The progress of the peers. A peer has the data when it reports a sequence of at least `bar`. */
    char token[CLUSTERED_TOKEN];
    uint64_t term, bar;
    int64_t asked, moved; /* monotonic times of the last query and the last progress */
    int64_t leaderless;   /* since when the group has no leader; 0: it has one */
    struct holder holders[PEER_SET_MAX];
    size_t holder_count;

    /* The current step and its result. */
    struct converge_view view;
    int act;        /* an enum converge_act, or one of the steps above */
    unsigned waits; /* consecutive steps that only waited */
    const char *type;
    char text[160]; /* the description for js_converge_status */
    raft_id peers[PEER_SET_MAX];
    uint32_t peer_count;
    uint8_t bytes[];
};

/* [stream's loop] Fills in `view` for CONVERGE_WAIT, or else takes the step. Then posts
 * js_converge_step_done. */
void js_converge_run_step(struct net_task *, struct net_loop *);
/* [API loop] Decides or schedules the next step. */
void js_converge_step_done(struct net_task *, struct net_loop *);

#endif
