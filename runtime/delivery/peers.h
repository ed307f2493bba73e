/* peers.h: which connections to other servers get a message, each once.
 *
 * The rules are those of docs/spec/fabric.md, section 6: a route's message is never forwarded inside its
 * cluster, one of a gateway never to another gateway, and a leaf node's never back to where it came from. */
#ifndef DELIVERY_PEERS_H
#define DELIVERY_PEERS_H

#include "delivery/delivery.h"

/* May a message from there go on to this connection? */
bool peers_may(const struct origin *from, const struct delivery_peer *to, slice subject);

/* Requeueing. A server that was chosen for a queue group may have no member that takes the message: the last
 * one has just left, or its permissions deny the subject. It then sends the message to another server of the
 * cluster that has members, which may be the one that it came from. Between midge servers the frame's list of
 * groups also names every server that has failed so, as PEERS_TRIED followed by the server's id. The receiver
 * serves no plain subscriptions again, and the message visits no server twice. */
#define PEERS_TRIED "$_TRIED_."

static inline bool peers_is_tried_mark(slice group)
{
    return slice_starts(group, SLICE_LIT(PEERS_TRIED));
}

/* Returns whether a message that came by a route may be requeued on this one. `members_here`: this server has
 * members of the group, which have refused the message. */
bool peers_may_requeue(const struct origin *from, const struct delivery_peer *to, bool members_here);

/* The connections collected for one message. Belongs to one loop; used again for the next message. */
struct peer_list;

struct peer_list *peer_list_new(void);
void peer_list_free(struct peer_list *p);

/* Plain interest (`group` is NULL), or the member chosen for a queue group, whose name must live until
 * peer_list_send. false when out of memory. */
bool peer_list_add(struct peer_list *p, struct delivery_peer *to, const slice *group);

/* Send to all, and empty the list. The number that took it. */
uint32_t peer_list_send(struct peer_list *p, struct delivery *d, struct origin *from, struct account *a,
                        struct message *m);

#endif
