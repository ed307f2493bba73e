/* handover.h: a planned change of leader in which every request is served once, in its publisher's order.
 *
 *     old leader                                         successor
 *     holds new requests            -- OFFER -->         (every member expects a handover)
 *     replies to the accepted ones
 *     steps down                    <-- ACCEPT --        is elected, and does not subscribe yet
 *     relays the held requests      -- GO -->            subscribes
 *     relays what still arrives     <-- LISTENING --     serves the relayed requests, and holds its own
 *     unsubscribes after 150 ms     -- END -->           serves those of its own that were not relayed
 *
 * While both are subscribed, a request reaches the successor twice. It recognizes the second copy (the
 * *twin*) by the number that the publisher's server gives it during a handover (delivery/peers.h). Other
 * requests, and publishes through a Go server, an earlier release or a hub, have no number. They are compared
 * by content during the overlap, and an ambiguous publish is stored twice.
 *
 * If the successor's server has another subscriber, older unnumbered publishes may still be in flight to it.
 * So the successor subscribes only after a PING has drained each route, or after half a second.
 *
 * Every wait has a timeout, after which the held requests get an error. The leader steps down at once if a
 * member does not know this protocol, or if no member can succeed it.
 *
 * A handover is embedded in its *host*: a replica of a stream, a consumer or the meta group. The host zeroes
 * it and sets the fields up to `name`. A handover queues at most the bytes of HELD_HANDOVER in each
 * direction. Owner thread: the loop of the host's Raft group.
 *
 * Tests: test_planned_sim, test_handover */
#ifndef JETSTREAM_NODE_HANDOVER_H
#define JETSTREAM_NODE_HANDOVER_H

#include "base/table.h"
#include "jetstream/node/core/held_queue.h"
#include "raft/shard.h"

struct js_shard;

/* The tag of an API request about a stream or consumer. */
enum { HANDOVER_API_TAG = 255 };

struct handover_ops {
    /* Returns the Raft group, or NULL. */
    struct raft_group *(*group)(void *ctx);
    /* Returns whether the host leads and is subscribed. */
    bool (*serves)(void *ctx);
    /* Returns whether the host owes no reply, apart from those for entries that are in the log. */
    bool (*is_drained)(void *ctx);
    /* Serves a request. Returns false if it has to be offered again. */
    bool (*serve)(void *ctx, const struct internal_msg *);
    /* Replies to a request that no leader has taken over. */
    void (*refuse)(void *ctx, const struct internal_msg *);
    /* Reports that the result of a query below may have changed, or that a full queue has room. */
    void (*changed)(void *ctx);
    /* Every member receives the requests, whether or not it leads. */
    bool broadcast;
};

enum handover_out {
    HANDOVER_STAYS,
    /* The leader waits until it serves, and until the handover that made it the leader has ended. */
    HANDOVER_WANTED,
    HANDOVER_DRAINING, /* The leader has sent OFFER. */
    HANDOVER_ELECTION, /* The old leader has stepped down. */
    HANDOVER_BACKLOG,  /* The old leader has received ACCEPT. */
    HANDOVER_RELAYING, /* The old leader has sent GO. */
};

enum handover_in {
    HANDOVER_NONE,
    HANDOVER_OFFERED,
    HANDOVER_ACCEPTED,
    HANDOVER_STARTING, /* The old leader's GO is here, and routes have delivered the older requests. */
    HANDOVER_LISTENING,
};

/* Each side goes through its states in their order, and returns to its first one from any other. A new offer
 * may replace one that is not accepted yet. `out.held` is empty in HANDOVER_STAYS. A member that is still
 * taking over stays in HANDOVER_WANTED, and so makes no offer. */
struct handover {
    const struct handover_ops *ops;
    void *ctx;
    struct js_shard *shard;
    const struct account *account; /* The account of the requests, or NULL for the meta group. */
    slice channel;                 /* a subject token that is the same on all members */
    /* The consumer's name, or empty. A consumer uses the channel of its stream. */
    slice name;

    /* The term in which this member leads because of an operator's step-down request, or 0. */
    uint64_t placed_term;
    struct net_timer timer;
    struct {
        enum handover_out state;
        int64_t deadline;
        uint64_t term;
        /* The last log index when the host was first drained, or 0 if it has not been drained yet. */
        uint64_t index;
        raft_id peer;        /* the preferred successor, and after ACCEPT the real one */
        bool by_operator;    /* An operator has requested the step-down. Set it before handover_begin. */
        unsigned candidates; /* The number of members that have not declined the offer. */
        struct held_queue held;
        struct held_budget budget;
    } out;
    struct {
        enum handover_in state;
        int64_t deadline;  /* in HANDOVER_NONE: when `twins` is emptied */
        int64_t api_until; /* until then, an API request may have a twin */
        /* A request that arrives before `shared_until` has reached the old leader too. One that arrives after
         * `overlap_until` has not, unless its route is slow. */
        int64_t shared_until, overlap_until;
        uint64_t term;
        raft_id peer;
        bool by_operator;
        bool has_go; /* The old leader's GO message has arrived during HANDOVER_ACCEPTED. */
        struct held_queue relayed, own;
        struct held_budget relayed_budget, own_budget;
        struct table twins;
    } in;
    /* Subscriptions that make other servers number requests, to reveal duplicates; `subs` may be NULL. */
    struct handover_numbering {
        struct internal_sub *box;
        struct account *account;
        struct sub **subs;
        size_t count;
        int64_t since;
    } numbered;
};

/* ---- messages between the members ---- */

/* Subscribes to the handover's protocol messages in the system account. Returns false for a bad subject. */
bool handover_subscribe(const struct handover *, struct internal_sub *, struct account *, struct sub **,
                        uint32_t tag);
/* Returns the `name` of the handover that a message of the channel is for. */
slice handover_addressee(const struct internal_msg *);
/* Handles a message of the channel. Returns false if it has to be offered again after `changed`. */
bool handover_receive(struct handover *, const struct internal_msg *);

/* ---- events of the host ---- */

/* Begins to hand over, unless that has begun. `preferred` may be 0. Returns false if this member does not
 * lead. */
bool handover_begin(struct handover *, raft_id preferred);
/* Hands over if this member leads, and keeps it from being elected again. If it is `chosen` as the first
 * leader of a new group, it lets itself be elected first, because the others would wait for it. The only
 * member of a group keeps leading. */
void handover_leave(struct handover *, bool chosen);
/* Schedules the next step of an active handover. Call it after each turn of the host. */
void handover_wake(struct handover *);
/* Relays what it can, and refuses the other requests. */
void handover_close(struct handover *);

enum handover_verdict {
    HANDOVER_SERVE, /* The host serves the request now. */
    HANDOVER_TAKEN,
    HANDOVER_FULL, /* The host offers the request again after `changed`, or drops it. */
};
/* Takes a request that only the leader may serve. It is needed only while handover_is_active. */
enum handover_verdict handover_take(struct handover *, const struct internal_msg *);
/* Works like handover_take for a request with HANDOVER_API_TAG. After `serve`, such a request passes through
 * the API and comes here again, so the first of two twins is served. */
enum handover_verdict handover_take_api(struct handover *, const struct internal_msg *);
/* Holds a request that the host has postponed, for the next leader. Call it only while handover_holds.
 * Returns false if the request is dropped. */
bool handover_hold(struct handover *, const struct internal_msg *);

/* ---- queries ---- */

static inline bool handover_is_active(const struct handover *h)
{
    return h->out.state != HANDOVER_STAYS || h->in.state != HANDOVER_NONE || h->in.twins.count > 0 ||
           h->in.relayed.first != NULL || h->in.own.first != NULL;
}
/* Returns whether the host must stay subscribed, and begin no work of its own. */
static inline bool handover_holds(const struct handover *h)
{
    return h->out.state >= HANDOVER_DRAINING;
}
/* Returns whether the host must not subscribe yet if it is elected. */
static inline bool handover_delays_lead(const struct handover *h)
{
    return h->in.state == HANDOVER_OFFERED || h->in.state == HANDOVER_ACCEPTED;
}

/* Makes all servers number their requests to these subjects while the handover lasts, so that the successor
 * can recognize a request that reaches it twice. Call it from the `changed` callback. `box` tracks the
 * subscriptions' stream imports, and must outlive the handover. */
void handover_update_request_numbering(struct handover *, struct internal_sub *box, struct account *,
                                       const slice *subjects, size_t count);

#endif
