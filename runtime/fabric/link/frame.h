/* frame.h: converts between a struct message and a frame, the form in which a message travels over a
 * route, gateway or leaf connection. The functions run on the loop that delivers the message. */
#ifndef FABRIC_FRAME_H
#define FABRIC_FRAME_H

#include "delivery/peers.h"
#include "fabric/link/link.h"
#include "mqtt/hooks.h"

/* Strings that frame_fill allocates for one frame. */
struct frame_texts {
    char *queues, *reply;
};

/* The servers of one leaf cluster may have joined different clusters of a super-cluster. A message from one
 * such server reaches the others over the leaf cluster's routes, and would arrive again through the gateway,
 * whose frames name no origin. So the gateway frame begins its list of queue groups with a tag: FRAME_VIA and
 * the start of the originating leaf server's id. Routes and leaf connections pass the tag on. A leaf server
 * that has a route to the tagged server does not deliver the message to plain subscriptions again. Go servers
 * treat the tag as a queue group without members.
 *
 * The tag also keeps the message from isolated leaf nodes. If a message from an isolated leaf node has no
 * other need for a tag, it gets FRAME_VIA without an id. */
#define FRAME_VIA PEERS_VIA
enum { FRAME_VIA_ID = 16 }; /* characters */

/* The names that precede a frame's queue groups. */
struct frame_marks {
    slice first;      /* such as the result of peers_get_origin_tag; may be empty */
    bool unrequested; /* adds PEERS_UNREQUESTED */
    uint64_t number;  /* The message's number (PEERS_NUMBER), which follows the groups; 0 for none. */
    const struct targets_referral *referral; /* Targets for the peer to check; may be NULL. */
};

/* Fills `e` with the subject, reply, sizes, and the real and pseudo queue groups. The caller adds the verb
 * and the fields that its protocol puts before the subject. `e` borrows from `m` and `texts`. The caller must
 * call frame_texts_free afterwards. */
void frame_fill(struct codec_fabric_event *e, struct frame_texts *texts, const struct delivery_frame *to,
                struct frame_marks marks, const struct message *m);
/* Frees the strings after the frame has been encoded. */
void frame_texts_free(struct frame_texts *texts);

/* Counts a message sent to a peer in the account's statistics. */
static inline void frame_count_out(const struct delivery *d, struct account *a, enum account_peer to,
                                   const struct message *m)
{
    struct account_peer_cell *cell = &a->cells[d->slot].peers[to];
    account_add(&cell->out_msgs, 1);
    account_add(&cell->out_bytes, message_size(m));
}

/* Counts a message received from a peer in the account's statistics. */
static inline void frame_count_in(const struct delivery *d, struct account *a, enum account_peer from,
                                  const struct message *m)
{
    struct account_peer_cell *cell = &a->cells[d->slot].peers[from];
    account_add(&cell->in_msgs, 1);
    account_add(&cell->in_bytes, message_size(m));
}

/* A received message, ready to be published. Its slices point into the frame. */
struct frame_message {
    struct message message;
    struct message_sizes sizes;
    struct mqtt_capture capture;
    slice here[16]; /* holds a few queue group names without an allocation */
};

/* Builds `f` from a parsed frame and sets `groups`, `group_count`, `unrequested` and `capture` of `from`.
 * Splits a gateway reply prefix and the "@subject" suffix of a JetStream ack subject off the reply. `body` is
 * the buffer that holds the payload, or NULL; it is borrowed. */
void frame_read(struct frame_message *f, struct origin *from, const struct codec_fabric_msg *in,
                slice payload, struct body *body);
/* Frees the queue group list that frame_read may have allocated. */
void frame_read_free(struct frame_message *f, struct origin *from);

/* ---- the publisher's stamp ----
 *
 * A leaf connection to a Go server takes no message above max_payload, and a Go server in a cluster passes
 * on to its leaf nodes what it gets. So the header is dropped if only it makes the message too large. */

struct stamped;
static inline size_t frame_max_size_with_stamp(const struct link *l, bool is_midge)
{
    const int32_t limit = is_midge ? 0 : link_settings_of(l->params)->max_payload;
    return limit > 0 ? (size_t)limit : SIZE_MAX;
}
/* Works like stamp_strip_if_too_large (delivery/stamp.h), and warns if it has removed the stamp. */
struct message *frame_strip_stamp_if_too_large(const struct link *, struct message *m, size_t limit,
                                               struct stamped *room);

#endif
