/* layer_private.h: the state of the WebSocket layer (websocket.h), shared by layer.c, frames.c and inflate.c.
 * Private to this directory. Everything here belongs to the connection's loop. */
#ifndef WEBSOCKET_LAYER_PRIVATE_H
#define WEBSOCKET_LAYER_PRIVATE_H

#include "websocket/websocket.h"
#include <midge/ws.h>
#include <zlib.h>

enum {
    WEBSOCKET_FRAME_BROWSER = 4096,
    WEBSOCKET_COMPRESS_MIN = 64,    /* output up to this size is sent uncompressed */
    WEBSOCKET_COMPRESS_MAX = 32768, /* plain bytes in one compressed message that this side sends */
    WEBSOCKET_PONGS_MAX = 65536,    /* bytes of pongs that may wait for a peer that does not read */
    WEBSOCKET_SHARED = 16,          /* how many compressed messages a loop caches for reuse */
    /* Room for the deflate blocks of WEBSOCKET_COMPRESS_MAX bytes that do not compress. */
    WEBSOCKET_PACKED_MAX = WEBSOCKET_COMPRESS_MAX + WEBSOCKET_COMPRESS_MAX / 4,
};

/* Bytes that were compressed lately, and their deflate blocks. */
struct websocket_deflated {
    uint8_t plain[WEBSOCKET_COMPRESS_MAX];
    uint8_t packed[WEBSOCKET_PACKED_MAX];
};

struct websocket_loop {
    z_stream deflate;
    z_stream *spare_inflater;   /* lent to a connection for the length of one message; NULL: none is free */
    uint8_t raw[NET_READ_SIZE]; /* a read, before it is unmasked */
    /* A cache of the last flush's WebSocket messages, indexed by their position in that output, for other
     * connections that get the same bytes. An unused entry has length 0, and takes no resident memory. */
    size_t plain_len[WEBSOCKET_SHARED], packed_len[WEBSOCKET_SHARED];
    struct websocket_deflated deflated[WEBSOCKET_SHARED];
};

/* A byte queue: the bytes from `at` to `len` are unread. */
struct websocket_bytes {
    uint8_t *ptr;
    size_t at, len, cap;
};
/* Appends a copy of the bytes. Returns false on allocation failure. */
bool websocket_bytes_add(struct websocket_bytes *b, const void *bytes, size_t len);
/* Empties the queue and frees its buffer. */
void websocket_bytes_clear(struct websocket_bytes *b);

struct websocket {
    struct net_layer layer; /* Must be the first member. */
    struct websocket_loop *shared;
    struct codec_ws parser;
    struct websocket_params params;
    const char *error;              /* the protocol error that ends the connection, or NULL */
    char number[48];                /* storage for an `error` that contains a number */
    struct websocket_bytes raw;     /* input that has been read but not parsed */
    struct websocket_bytes plain;   /* payload that has been parsed but not yet returned */
    struct websocket_bytes packed;  /* compressed bytes of the last read that are not inflated yet */
    struct websocket_bytes control; /* frames that wait to be sent */
    struct websocket_bytes bye;     /* the close frame, sent last */
    /* The inflater of the compressed message being read, or NULL between messages. */
    z_stream *inflater;
    size_t pong_bytes;  /* The bytes of pongs queued since the outbox was last empty. */
    size_t packet_left; /* bytes of an MQTT packet whose beginning has been sent */
    bool inflating;     /* the inflater has input, or output that did not fit the last read */
    bool packed_ends;   /* `packed` holds the end of the message */
    bool in_packed;     /* the message being read is compressed */
    bool unparsed;      /* `raw` may hold whole frames */
    bool ended;         /* nothing more is read */
    bool close_sent;
};

/* Returns whether this side masks the frames that it sends. */
static inline bool websocket_masks(const struct websocket *w)
{
    return w->params.dials != NULL && !w->params.unmasked;
}

/* The caller's buffer, into which a read puts payload bytes. */
struct websocket_target {
    uint8_t *at;
    size_t room;
};

/* inflate.c. The first two return NULL or the text of an error. */
/* Takes the next part of a compressed message and sets `inflating`. */
const char *websocket_inflate_add(struct websocket *w, const struct codec_ws_event *e);
/* Inflates until the target is full or the input is used up, which clears `inflating`. */
const char *websocket_inflate(struct websocket *w, struct websocket_target *to);
void websocket_inflater_free(z_stream *z);

/* frames.c. The layer's `wrap` operation: replaces the chunks of `*list` with WebSocket frames. Returns
 * false on allocation failure. */
bool websocket_wrap(struct net_layer *layer, struct net_conn *c, struct chunk **list);

#endif
