/* frame.h: messages as servers write them to each other, and what becomes of them here. Private to this
 * folder. */
#ifndef FABRIC_FRAME_H
#define FABRIC_FRAME_H

#include "fabric/link.h"

/* Texts that are made for one frame. */
struct frame_texts {
    char *queues, *reply;
};

/* The servers of one leaf cluster may have joined different clusters of a super-cluster. A message from one
 * of them reaches the others by its own routes, and would come again through the gateway, whose frames name
 * no origin. So such a frame begins its list of queue groups with a mark: FRAME_VIA and the start of the id
 * of the leaf server. Routes and leaf connections pass the mark on, and a leaf server that has a route to
 * that one serves no plain subscriptions again. Go servers take the mark for a group without members. */
#define FRAME_VIA "$_VIA_."
enum { FRAME_VIA_ID = 16 }; /* characters */

/* Returns the mark that a message came with; empty: none. */
static inline slice frame_via(const struct origin *from)
{
    bool marked =
        from->group_count > 0 && !from->imported && slice_starts(from->groups[0], SLICE_LIT(FRAME_VIA));
    return marked ? from->groups[0] : SLICE_EMPTY;
}

/* Fill in subject, reply, the mark `via` (may be empty), queue groups and sizes; the caller adds the verb and
 * what its dialect has before the subject. false without memory. Free the texts in any case. */
bool frame_fill(struct codec_fabric_event *e, struct frame_texts *texts, const struct delivery_frame *to,
                slice via, const struct message *m);
void frame_texts_free(struct frame_texts *texts);

/* Count a message in the statistics of its account. */
static inline void frame_count_out(const struct delivery *d, struct account *a, enum account_peer to,
                                   const struct message *m)
{
    struct account_peer_cell *cell = &a->cells[d->slot].peers[to];
    account_add(&cell->out_msgs, 1);
    account_add(&cell->out_bytes, message_size(m));
}

static inline void frame_count_in(const struct delivery *d, struct account *a, enum account_peer from,
                                  const struct message *m)
{
    struct account_peer_cell *cell = &a->cells[d->slot].peers[from];
    account_add(&cell->in_msgs, 1);
    account_add(&cell->in_bytes, message_size(m));
}

/* What a frame from a peer says, ready to be published. Its slices are the frame's. */
struct frame_message {
    struct message message;
    struct message_sizes sizes;
    slice here[16]; /* the names of a few queue groups need no memory */
};

/* Fills in from->groups, too. false without memory. */
bool frame_read(struct frame_message *f, struct origin *from, const struct codec_fabric_msg *in,
                slice payload, struct body *body);
void frame_read_free(struct frame_message *f, struct origin *from);

#endif
