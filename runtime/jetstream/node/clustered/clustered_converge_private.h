/* clustered_converge_private.h: one stream or consumer on its way to other servers, between meta's loop,
 * which decides (clustered_converge.c), and the stream's, which has its raft group
 * (clustered_converge_steps.c). For these two. */
#ifndef JETSTREAM_NODE_CLUSTERED_CONVERGE_H
#define JETSTREAM_NODE_CLUSTERED_CONVERGE_H

#include "jetstream/cluster/metagroup/converge.h"
#include "jetstream/node/clustered/clustered.h"

enum { CONVERGE_EVICT = CONVERGE_STEP_DOWN + 1, CONVERGE_HEARTBEAT };

struct holder {
    char id[9];
    uint64_t last;
};

struct converging {
    struct net_task post; /* first */
    struct converging *next;
    struct js_clustered *clustered;
    struct hosted_stream *stream;
    struct net_timer timer;
    bool away; /* on the stream's loop */
    bool gone; /* free it when it is back */
    bool led;  /* this server led the group when it was last looked at */
    slice account, name, consumer;
    /* what the others have: */
    char token[CLUSTERED_TOKEN];
    uint64_t term, bar;
    int64_t asked, moved;
    int64_t leaderless; /* since when; 0: somebody leads */
    struct holder holders[PEER_SET_MAX];
    size_t holder_count;
    /* what goes to and fro: */
    struct converge_view view;
    int act;        /* enum converge_act, or one of those above */
    unsigned waits; /* in a row */
    const char *type;
    char text[160]; /* what it is doing */
    raft_id peers[PEER_SET_MAX];
    uint32_t peer_count;
    uint8_t bytes[];
};

/* [the stream's loop] Look at the group, or do what was decided; then: */
void js_converge_there(struct net_task *, struct net_loop *);
/* [meta's loop] */
void js_converge_back(struct net_task *, struct net_loop *);

#endif
