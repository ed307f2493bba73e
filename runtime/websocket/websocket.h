/* websocket.h: WebSocket framing as a connection layer (net/layer.h), for the server or the client side.
 *
 * The reader of the connection sees the payloads of data frames as one byte stream, without message
 * boundaries. The output queued during a turn of the loop is sent as one binary frame, as 4096-byte frames
 * to a browser, or compressed. The layer replies to pings, echoes a close frame, and sends one when the
 * connection ends. Its functions run on the connection's loop.
 *
 * Limits: a connection holds one read of input, one inflater and 64 KiB of pongs, however large a message
 * is. See docs/spec/client-protocol.md, section 24.
 *
 * Tests: test_websocket_frames, test_websocket_site, client_browser */
#ifndef WEBSOCKET_WEBSOCKET_H
#define WEBSOCKET_WEBSOCKET_H

#include "net/layer.h"

/* The read buffer and zlib state shared by the connections of one loop. It must outlive them. */
struct websocket_loop;
struct websocket_loop *websocket_loop_new(void); /* returns NULL on allocation failure */
void websocket_loop_free(struct websocket_loop *l);

/* The parameters negotiated in the handshake. */
struct websocket_params {
    bool compress; /* permessage-deflate */
    bool unmasked; /* Nats-No-Masking */
    bool browser;  /* split output into frames of 4096 bytes */
    bool whole;    /* do not split compressed messages (for Safari) */
    bool mqtt;     /* begin a new message with each MQTT packet */
    uint32_t max_payload;
    /* On the client side, the source of random masks (unused if `unmasked`); NULL on the server side. */
    struct env *dials;
};

/* Creates the layer and copies `params`. The connection owns it after net_conn_layer. */
struct net_layer *websocket_new(struct websocket_loop *l, const struct websocket_params *params);

/* Copies bytes that were read after the handshake into the layer's input. Returns false on allocation
 * failure. */
bool websocket_feed(struct net_layer *layer, slice in);

/* Returns whether permessage-deflate was negotiated. */
bool websocket_compresses(const struct net_layer *layer);

/* Returns the WebSocket error for which net_conn's `down` received -EPROTO, or NULL if the layer has none.
 * The text belongs to the layer. */
const char *websocket_error(const struct net_layer *layer);
/* Prepares the close frame that is sent after all other output, unless one has been sent already. */
void websocket_queue_close(struct net_layer *layer, unsigned code, slice text);

#endif
