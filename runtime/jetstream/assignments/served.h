/* served.h: keeps a delayed request of the system account from being carried out by a second meta leader.
 *
 * Every server receives a "copy" of such a request. The meta leader sends a "notice" to all servers before it
 * serves the request, and each new leader repeats the notices that it has. They travel with the Raft traffic,
 * so a server that can become the leader has them. A copy that arrives after its notice is dropped. Each
 * notice cancels one copy, so a client may repeat a request with the same reply subject.
 *
 * Limits: a server remembers the last SERVED_MAX requests, for ten minutes. A Go leader sends no notices.
 *
 * The record has no I/O and allocates nothing. It belongs to the API loop, and times are monotonic. */
#ifndef JETSTREAM_CLUSTER_SERVED_H
#define JETSTREAM_CLUSTER_SERVED_H

#include "delivery/internal_sub.h"

#define SERVED_SUBJECT "$SYS.JSC.REQUEST.SERVED"

enum { SERVED_MAX = 256 };

struct served_request {
    enum served_state { SERVED_NONE, SERVED_COPY, SERVED_NOTICE, SERVED_BOTH } state; /* what has arrived */
    uint64_t hash; /* of the subject, the reply subject and the body */
    uint64_t id;   /* The ID that the leader assigned when it served the request. */
    int64_t at;
};

/* The owner zeroes the record and sets the first four fields. */
struct served {
    void (*send)(void *ctx, slice notice); /* publishes on SERVED_SUBJECT */
    void *ctx;
    int64_t since;    /* when this server subscribed to the requests */
    uint64_t last_id; /* starts at random */
    struct served_request ring[SERVED_MAX];
    size_t next;
};

/* Records the arrival of a copy. Returns true if it is to be dropped. */
bool served_is_late(struct served *, const struct internal_msg *, int64_t now);
/* Sends the notice of a recorded request, which this server is about to serve as the leader. */
void served_announce(struct served *, const struct internal_msg *, int64_t now);
/* Works like served_announce for a request that a handover has held, unless it has a notice already. This
 * server's own copy of the request may still be in flight. */
void served_announce_relayed(struct served *, const struct internal_msg *, int64_t now);
/* Sends all notices again, when this server begins to lead. */
void served_repeat(const struct served *, int64_t now);
/* Records a notice, and ignores a malformed one. */
void served_receive(struct served *, slice notice, int64_t now);

#endif
