/* layer.h: a framing protocol, such as WebSocket, between a connection's socket and its protocol handler.
 *
 * A layer sits above TLS. The connection reads through `read`. Each time the outbox is flushed, its whole
 * content is passed to `wrap`, so one frame holds the messages of a turn. All calls are made on the
 * connection's loop; a connection with a layer is never written by other loops (direct.h). A second layer
 * sits below the first. */
#ifndef NET_LAYER_H
#define NET_LAYER_H

#include "net/conn.h"

/* Bytes that the first chunk of an outbox leaves free in front, for the head of a frame. */
#define NET_LAYER_HEAD 16

struct net_layer_ops {
    /* Like env_pipe_read. The layer gets its input from net_layer_receive. Returns -EPROTO if the peer has
     * violated the protocol. */
    ssize_t (*read)(struct net_layer *, struct net_conn *c, void *buf, size_t len);
    /* Returns true if the layer has buffered input, for which the pipe will report no event. */
    bool (*pending)(const struct net_layer *);
    /* Frames the chunks in `*list`, which may be NULL, and adds the layer's own output. If c->closing is set,
     * these are the last chunks. Returns false on allocation failure, and `*list` then holds the chunks to
     * free. */
    bool (*wrap)(struct net_layer *, struct net_conn *c, struct chunk **list);
    void (*free)(struct net_layer *);
};

struct net_layer {
    const struct net_layer_ops *ops;
    /* The remaining members belong to conn.c. */
    struct net_layer *below; /* The next layer, or NULL if this one reads from the pipe or its TLS. */
    struct net_timer again;
};

/* [owner] Passes all further input and output through the layer, which the connection then owns. Output that
 * was queued before bypasses the new layer. */
void net_conn_layer(struct net_conn *c, struct net_layer *layer);
/* [owner] Schedules another read if the layer holds input for which the pipe will report no event. */
void net_conn_read_buffered(struct net_conn *c);
/* [owner, from the layer's read] Reads from the next layer below, or from the connection's pipe. */
ssize_t net_layer_receive(struct net_layer *layer, struct net_conn *c, void *buf, size_t len);
/* [owner] Makes the connection call `wrap` at the end of this turn, because the layer has output of its
 * own. */
void net_conn_touch(struct net_conn *c);

#endif
