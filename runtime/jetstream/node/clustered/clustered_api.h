/* clustered_api.h: receives API requests and the cluster's internal messages in the system account, and
 * decides whether this server is the one that replies (assignments/api_responder.h).
 *
 * A `void *clustered` is a struct js_clustered, and a `void *node` a struct js_node.
 *
 * Owner thread: the API loop, unless a comment names another. */
#ifndef JETSTREAM_NODE_CLUSTERED_API_H
#define JETSTREAM_NODE_CLUSTERED_API_H

#include "jetstream/assignments/api_responder.h"
#include "jetstream/assignments/served.h"
#include "jetstream/node/clustered/clustered.h"
#include "jetstream/node/handover/leader_wait.h"
#include "jetstream/node/replica/group_member.h"

enum { CLUSTERED_SUBS = 6, CLUSTERED_LANES = 64 };

/* One of the queues among which the API requests of accounts are divided. */
struct clustered_lane {
    struct internal_sub box; /* must be first */
    struct js_clustered *owner;
};

struct clustered_api {
    struct internal_sub box; /* must be first; the queue of messages from the system account */
    struct js_clustered *owner;
    struct clustered_lane lanes[CLUSTERED_LANES];
    struct sub *subs[CLUSTERED_SUBS];
    struct sub *handover_sub;
    struct net_timer timer; /* sends the API's delayed replies */
    /* Records which requests of the system account a meta leader has served, so that the next leader does not
     * serve them again. */
    struct served served;
    /* The requests that wait until this server's role in the meta group is decided. */
    struct leader_wait for_lead;
    struct leader_wait for_commit; /* Info requests for unknown assets, which the next commit may create. */
    struct leader_wait for_room;   /* Requests that lack storage, and wait for newer usage reports. */
    /* These two fields delay "not found" replies until a quorum has confirmed this meta leader. */
    struct group_member meta;
    struct held_budget unconfirmed;

    /* These describe the request that js_clustered_request is serving, and mean nothing outside that call. */
    bool is_read;       /* The request changes nothing. */
    bool asks_handover; /* The request goes to the handover if it needs the meta leader. */
    /* The request waits until this server's role in the meta group is decided. */
    bool needs_lead;
    bool needs_commit;                  /* The request waits in `for_commit`. */
    struct hosted_stream *needs_stream; /* The stream for whose leader the request waits, or NULL. */
    slice serving;                      /* The reply subject of the request. */
    enum js_error unknown_name;         /* A "not found" error held until a quorum confirms the leader. */
    enum js_error refusal; /* The error for an overdue request. If JS_OK, it gets CLUSTER_NOT_AVAIL. */
    bool may_wait_for_room;
    bool needs_room; /* The request lacks storage, and waits in `for_room` for newer usage reports. */
};

/* Subscribes to $JS.API.> and the internal subjects, and starts the usage reports. Returns false if a subject
 * is invalid or there is no system account. */
bool js_clustered_listen(struct js_clustered *);
/* Returns the server with that ID, or NULL if it is unknown. */
const struct js_peer *js_clustered_peer(const struct js_clustered *, slice id);
/* Returns whether this server has failed (raft_groups/fitness.h). */
bool js_clustered_has_failed(const struct js_clustered *);
/* Returns whether this server has failed while another server of the stream or consumer is healthy. This
 * server then replies only for what it leads. The consumer may be NULL. */
bool js_clustered_defers(const struct js_clustered *, const struct asset_stream *,
                         const struct asset_consumer *);
/* Serves an API request, or holds a copy until it has reached the next stage. */
void js_clustered_request(struct js_clustered *, const struct internal_msg *, enum request_stage);
/* Publishes a message in the system account. Does nothing after js_clustered_stop. */
void js_clustered_publish(struct js_clustered *, slice subject, slice reply, slice data);
/* Publishes the body in the system account without a reply subject, unless writing the body has failed. Frees
 * the body. */
void js_clustered_send(struct js_clustered *, slice subject, struct codec_out *body);

/* Returns whether this server serves a request, ignores it, or refuses it with the failure. It is the
 * `disposition` callback of struct js_api_sink. */
enum js_disposition js_clustered_responder(void *node, enum js_request_scope, slice account, slice stream,
                                           slice consumer, struct js_failure *);
/* Implements js_api_sink.postpone: returns true if it delays the error reply to the current request. A
 * request that lacks storage is retried after newer usage reports, for up to two seconds. A "not found" waits
 * until a quorum has confirmed the meta leader. */
bool js_clustered_defer_error_reply(void *node, slice reply, const struct js_failure *);
/* Returns this server's role for a stream, or for its consumer if that is not NULL. Every replica of a
 * consumer returns API_LEADS, because only the stream's loop knows the consumer's leader. */
enum api_role js_clustered_role(void *clustered, const struct asset_stream *, const struct asset_consumer *);
/* Returns whether the server with that peer ID is known and online. */
bool js_clustered_is_online(void *clustered, slice peer);
/* Returns how many peers of the group are online. */
size_t js_clustered_online(const struct js_clustered *, const struct asset_group *);
/* Returns whether all servers of the stream know the midge.* settings of consumers. */
bool js_clustered_on_midge(const struct js_clustered *, slice account, slice stream);

#endif
