/* peers.h: decides which routes, gateways and leaf connections receive a message, and sends it once to
 * each.
 *
 * The rules are in docs/spec/fabric.md, section 6: a message from a route is not forwarded within the
 * cluster, one from a gateway not to another gateway, and one from a leaf node not back to its origin. The
 * functions run on the publisher's loop. */
#ifndef DELIVERY_PEERS_H
#define DELIVERY_PEERS_H

#include "delivery/delivery.h"
#include "mqtt/hooks.h"

/* Returns whether a message on `subject` from the origin `from` may be forwarded to `to`. */
bool peers_may_forward(const struct origin *from, const struct delivery_peer *to, slice subject);

/* Requeueing. A server that was chosen for a queue group may have no member that takes the message: the last
 * one has just left, or its permissions deny the subject. It then sends the message to another server of the
 * cluster that has members, which may be the one that it came from. Between midge servers the frame's list of
 * groups also names every server that has had no such member, as PEERS_TRIED followed by the server's id. The
 * receiver serves no plain subscriptions again, and the message visits no server twice. */
#define PEERS_TRIED "$_TRIED_."

/* The prefix of the queue group by which a hub chooses one server of a leaf cluster (leaf_choice.c). */
#define PEERS_ONCE "$_ONCE_."

/* Message numbers. During a handover, the old and the new leader of a stream both receive a publish, and must
 * distinguish that duplicate from a new, equal publish. So the old leader joins the queue group
 * PEERS_NUMBERED on the stream's subjects. That group gets no messages. It only makes the server at which a
 * matching message enters the cluster number it. Each loop counts up from a random 64-bit value. A frame to
 * another midge server carries the number as its last queue group: PEERS_NUMBER and hexadecimal digits.
 *
 * A hub sends to each server of a leaf cluster separately, so the hub numbers those messages. Both group
 * names begin with PEERS_ONCE, which earlier releases reserve and ignore. */
#define PEERS_NUMBERED PEERS_ONCE "numbered"
#define PEERS_NUMBER   PEERS_ONCE "#"

enum { PEERS_NUMBER_TEXT = sizeof PEERS_NUMBER + 16 };
slice peers_encode_message_number(uint64_t number, char text[PEERS_NUMBER_TEXT]);
/* Removes the number from the end of a received frame's groups, and returns it. Returns 0 if there is none.
 */
uint64_t peers_extract_message_number(struct origin *from);

/* The prefix of a pseudo queue group that names the leaf server from which a message has come. It is the
 * first group of a frame that has passed a gateway, whose protocol names no origin (fabric/link/frame.h). */
#define PEERS_VIA "$_VIA_."

/* Returns the PEERS_VIA tag of a received message, or an empty slice. */
static inline slice peers_get_origin_tag(const struct origin *from)
{
    bool marked =
        from->group_count > 0 && !from->imported && slice_starts(from->groups[0], SLICE_LIT(PEERS_VIA));
    return marked ? from->groups[0] : SLICE_EMPTY;
}

/* A frame whose list of groups has this name carries no request (api_guard.h). */
#define PEERS_UNREQUESTED PEERS_ONCE "unrequested"
/* A frame carries each target of a referral (targets.h) as a queue group: this prefix, then the subject. */
#define PEERS_REFERRED PEERS_ONCE "?"

static inline bool peers_is_tried_mark(slice group)
{
    return slice_starts(group, SLICE_LIT(PEERS_TRIED));
}

/* Returns whether a message that came by a route may be requeued on this one. `members_here`: this server has
 * members of the group, which have refused the message. */
bool peers_may_requeue(const struct origin *from, const struct delivery_peer *to, bool members_here);

/* Returns whether the message also has a stored copy, from which MQTT sessions get it. */
static inline bool mqtt_copy_exists(const struct origin *from, const struct message *m)
{
    return mqtt_copy_is_announced(m->hdr) &&
           (from->mqtt_copy == MQTT_COPY_STORED ||
            (from->mqtt_copy == MQTT_COPY_DEFAULT && from->from >= FROM_ROUTE));
}

/* Returns whether the message has a stored MQTT copy, or its MQTT publisher awaits a stream's PubAck. */
static inline bool mqtt_message_needs_hooks(const struct origin *from, const struct message *m)
{
    return mqtt_copy_is_announced(m->hdr) || from->capture != NULL;
}

/* Calls the peer's `send`. Returns false if the peer did not accept the frame. */
static inline bool peers_send(struct delivery *d, struct origin *from, struct account *a,
                              const struct delivery_frame *to, struct message *m)
{
    if (mqtt_message_needs_hooks(from, m))
        return mqtt_hooks.delivery.send(d, from, a, to, m);
    return d->ops[to->peer->kind]->send(d, from, a, to, m);
}

/* The connections collected for one message. A list belongs to one loop and is reused for the next
 * message. */
struct peer_list;

struct peer_list *peer_list_new(void);
/* Frees the list. NULL is allowed. */
void peer_list_free(struct peer_list *p);

/* Adds `to` for plain interest (`group` is NULL) or as the chosen member of a queue group, whose name must
 * stay valid until peer_list_send. */
void peer_list_add(struct peer_list *p, struct delivery_peer *to, const slice *group);

/* Sends the message to each connection and empties the list. Returns the number that accepted it. */
uint32_t peer_list_send(struct peer_list *p, struct delivery *d, struct origin *from, struct account *a,
                        struct message *m);

#endif
