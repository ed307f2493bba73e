/* layer_i.h: what the files of runtime/websocket share; nobody else includes it. */
#ifndef WEBSOCKET_LAYER_I_H
#define WEBSOCKET_LAYER_I_H

#include "websocket/websocket.h"
#include <midge/ws.h>
#include <zlib.h>

enum {
    WEBSOCKET_FRAME_BROWSER = 4096,
    WEBSOCKET_COMPRESS_MIN = 64,    /* as much goes out as it is */
    WEBSOCKET_COMPRESS_MAX = 32768, /* plain bytes in one compressed message that this side sends */
    WEBSOCKET_PONGS_MAX = 65536,    /* bytes of pongs that may wait for a peer that does not read */
};

struct websocket_loop {
    z_stream deflate;
    z_stream *spare_inflater;   /* lent to a connection for the length of one message; NULL: none is free */
    uint8_t raw[NET_READ_SIZE]; /* a read, before it is unmasked */
};

/* Bytes that grow at the end and leave at the front. */
struct websocket_bytes {
    uint8_t *ptr;
    size_t at, len, cap;
};
bool websocket_bytes_add(struct websocket_bytes *b, const void *bytes, size_t len);
void websocket_bytes_clear(struct websocket_bytes *b);

struct websocket {
    struct net_layer layer; /* first */
    struct websocket_loop *shared;
    struct codec_ws parser;
    struct websocket_terms terms;
    const char *error;              /* a sentence; the connection ends */
    char number[48];                /* ... with a number in it */
    struct websocket_bytes raw;     /* read, to be parsed with what comes */
    struct websocket_bytes plain;   /* parsed, to be read */
    struct websocket_bytes packed;  /* compressed bytes of the last read that are not inflated yet */
    struct websocket_bytes control; /* frames that wait to be sent */
    struct websocket_bytes bye;     /* the close frame, sent last */
    z_stream *inflater;             /* of the compressed message being read; NULL between messages */
    size_t pong_bytes;              /* queued since the outbox was last empty */
    bool inflating;                 /* the inflater has input, or output that did not fit the last read */
    bool packed_ends;               /* `packed` holds the end of the message */
    bool in_packed;                 /* the message being read is compressed */
    bool unparsed;                  /* `raw` may hold whole frames */
    bool ended;                     /* nothing more is read */
    bool close_sent;
};

static inline bool websocket_masks(const struct websocket *w)
{
    return w->terms.dials != NULL && !w->terms.unmasked;
}

/* Where a read puts the bytes of the stream. */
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

/* frames.c */
bool websocket_wrap(struct net_layer *layer, struct net_conn *c, struct chunk **list);

#endif
