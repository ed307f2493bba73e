/* websocket.h: WebSocket as a layer of a connection (net/layer.h), the server's side or the client's.
 *
 * Payloads of data frames are one stream of bytes for whoever reads the connection; message boundaries mean
 * nothing. What a turn has queued goes out as one binary frame, as several of 4096 bytes to a browser, or
 * compressed. Ping is answered, close is echoed, and the end of the connection is told by a close frame.
 *
 * Bounds: a connection holds one read of input, one inflater and 64 KiB of pongs, however large a message is.
 * Facts: docs/spec/client-protocol.md, section 24. */
#ifndef WEBSOCKET_WEBSOCKET_H
#define WEBSOCKET_WEBSOCKET_H

#include "net/layer.h"

/* What the connections of one loop share. */
struct websocket_loop;
struct websocket_loop *websocket_loop_new(void); /* NULL when out of memory */
void websocket_loop_free(struct websocket_loop *l);

/* What the handshake has settled. */
struct websocket_terms {
    bool compress; /* permessage-deflate */
    bool unmasked; /* Nats-No-Masking */
    bool browser;  /* frames of 4096 bytes */
    bool whole;    /* ... but not of compressed messages: Safari */
    uint32_t max_payload;
    struct env *dials; /* this side has dialled, and masks by its random bytes unless `unmasked`; else NULL */
};

/* NULL when out of memory. It belongs to the connection that it is given to by net_conn_layer. */
struct net_layer *websocket_new(struct websocket_loop *l, const struct websocket_terms *terms);

/* Bytes that were read behind the handshake. false without memory. */
bool websocket_feed(struct net_layer *layer, slice in);

/* Are messages compressed? */
bool websocket_compresses(const struct net_layer *layer);

/* Why net_conn's `down` was told -EPROTO: a sentence; NULL: another reason. */
const char *websocket_error(const struct net_layer *layer);
/* [owner] The close frame that will be the last, unless one was sent before. */
void websocket_say_close(struct net_layer *layer, unsigned code, slice text);

#endif
