/* balance.h: evens out the leaders of streams, and those of consumers, if `balance_leaders` is set.
 *
 * Servers with that key add their numbers of leaders to their reports (fitness.h). While the cluster is calm,
 * the meta leader gives one server at a time a *turn*. That server hands one group over to a member which
 * leads at least two fewer, so each move brings the numbers closer and the moves end.
 *
 * The cluster is calm when all members of the meta group have been able to serve for two minutes, and no
 * operator has requested a step-down for 30 minutes. manager.h explains the labels that name each function's
 * thread. */
#ifndef JETSTREAM_CLUSTER_BALANCE_H
#define JETSTREAM_CLUSTER_BALANCE_H

#include "jetstream/raft_groups/peers.h"

struct js_cluster;
struct raft_group;

enum js_lead_kind { JS_LEAD_STREAM, JS_LEAD_CONSUMER, JS_LEAD_KINDS };

/* [any] Turns the balancing on or off. */
void js_balance_enable(struct js_cluster *, bool on);
/* [any] Reports that an operator has requested a step-down, which the balancing must not undo. */
void js_balance_note_step_down(struct js_cluster *);

/* [shard] Records how many replicated streams and consumers the loop leads. Call it at the end of each
 * js_cluster_options.review. */
void js_balance_set_counts(struct js_cluster *, unsigned loop, const uint32_t leads[JS_LEAD_KINDS]);
/* [shard] Returns the member to which this server must hand over a group that it leads, or 0. Returning a
 * member uses up this server's turn. Call it during a review, for the groups that may move. */
raft_id js_balance_take_turn(struct js_cluster *, const struct raft_group *, enum js_lead_kind);

#endif
