#include "fabric/link/s2_layer_private.h"

#include "base/container_of.h"
#include "base/must.h"
#include "base/s2.h"

#include <errno.h>
#include <stdlib.h>

/* The maximum number of steps without decompressed data before other connections get their turn. */
#define READS 16
/* The peer reads nothing of a block until it has all of it, so larger ones would silence a narrow link. */
#define BLOCK ((size_t)32 * 1024)

struct pack {
    struct net_layer layer; /* first */
    bool plain;
    struct s2_reader reader;
    uint8_t *raw; /* Compressed input that has not been decoded yet. NULL while there is none. */
    size_t at, len, cap;
    /* Decoded bytes that have not been returned yet. They point into `raw` or into the reader's buffer. */
    slice data;
    bool starved; /* there is no whole chunk in `raw` */
};

static struct pack *of(struct net_layer *layer)
{
    return CONTAINER_OF(layer, struct pack, layer);
}

/* ---- reading ---- */

/* Makes room for `more` bytes after the unread input, which may move to the front. Returns false on
 * allocation failure. */
static bool make_room(struct pack *p, size_t more)
{
    size_t have = p->len - p->at;
    if (p->cap - p->len >= more)
        return true;
    if (p->at > 0)
        memmove(p->raw, p->raw + p->at, have);
    p->at = 0;
    p->len = have;
    if (p->cap - have >= more)
        return true;
    uint8_t *raw = realloc(p->raw, have + more);
    if (raw == NULL)
        return false;
    p->raw = raw;
    p->cap = have + more;
    return true;
}

static void drop_empty(struct pack *p)
{
    if (p->at < p->len || p->data.len > 0)
        return;
    free(p->raw);
    p->raw = NULL;
    p->at = p->len = p->cap = 0;
}

bool s2_layer_feed(struct net_layer *layer, slice in)
{
    struct pack *p = of(layer);
    if (in.len == 0)
        return true;
    if (!make_room(p, in.len))
        return false;
    memcpy(p->raw + p->len, in.ptr, in.len);
    p->len += in.len;
    p->starved = false;
    return true;
}

static ssize_t copy_out_decoded(struct pack *p, void *buf, size_t len)
{
    size_t n = p->data.len < len ? p->data.len : len;
    memcpy(buf, p->data.ptr, n);
    p->data = slice_from(p->data, n);
    drop_empty(p);
    return (ssize_t)n;
}

/* Decodes the next data chunk into `data` if the chunk is complete. Returns false if the stream is
 * corrupt. */
static bool decode_next_chunk(struct pack *p)
{
    size_t used;
    enum s2_rc rc = s2_reader_next(&p->reader, slice_make(p->raw + p->at, p->len - p->at), &used, &p->data);
    p->at += used;
    p->starved = rc == S2_MORE;
    if (rc != S2_OK)
        p->data = SLICE_EMPTY;
    return rc == S2_OK || rc == S2_MORE;
}

static ssize_t receive(struct pack *p, struct net_conn *c)
{
    size_t have = p->len - p->at, want = NET_READ_SIZE;
    if (p->starved && p->reader.need > have + want)
        want = p->reader.need - have;
    if (!make_room(p, want))
        return -ENOMEM;
    ssize_t n = net_layer_receive(&p->layer, c, p->raw + p->len, p->cap - p->len);
    if (n > 0) {
        p->len += (size_t)n;
        p->starved = p->starved && p->len - p->at < p->reader.need;
    }
    drop_empty(p);
    return n;
}

static ssize_t layer_read(struct net_layer *layer, struct net_conn *c, void *buf, size_t len)
{
    struct pack *p = of(layer);
    for (int i = 0; i < READS; i++) {
        if (p->data.len > 0)
            return copy_out_decoded(p, buf, len);
        if (p->at < p->len && !p->starved) {
            if (!decode_next_chunk(p))
                return -EPROTO;
            continue;
        }
        ssize_t n = receive(p, c);
        if (n <= 0)
            return n;
    }
    return -EAGAIN;
}

static bool layer_pending(const struct net_layer *layer)
{
    const struct pack *p = CONTAINER_OF(layer, struct pack, layer);
    return p->data.len > 0 || (p->at < p->len && !p->starved);
}

/* ---- writing ---- */

/* Moves up to one block from the front of the list into `to`, and returns its length. */
static size_t gather(struct chunk **list, uint8_t *to)
{
    size_t n = 0;
    while (*list != NULL && n < BLOCK) {
        struct chunk *c = *list;
        size_t part = c->len < BLOCK - n ? c->len : BLOCK - n;
        memcpy(to + n, c->ptr, part);
        n += part;
        if (part < c->len) {
            c->ptr += part;
            c->len -= (uint32_t)part;
            c->cap = 0;
        } else {
            *list = c->next;
            chunk_free(c);
        }
    }
    return n;
}

static size_t block_of(const struct chunk *list)
{
    size_t n = 0;
    for (; list != NULL && n < BLOCK; list = list->next)
        n += list->len;
    return n < BLOCK ? n : BLOCK;
}

static struct chunk *encode_block(struct chunk **list, enum s2_mode mode)
{
    size_t len = block_of(*list), bound = s2_stream_bound(mode, len);
    struct s2_table *table = malloc(sizeof *table + len);
    struct chunk *c = table == NULL ? NULL : malloc(sizeof *c + bound);
    if (c != NULL) {
        uint8_t *in = (uint8_t *)(table + 1);
        size_t n = gather(list, in);
        *c = (struct chunk){.next = NULL, .ptr = c->data};
        c->len = (uint32_t)s2_stream_encode(table, mode, slice_make(in, n), c->data);
    }
    free(table);
    return c;
}

static bool layer_wrap(struct net_layer *layer, struct net_conn *, struct chunk **list)
{
    enum s2_mode mode = of(layer)->plain ? S2_PLAIN : S2_FAST;
    struct chunk *packed = NULL, **end = &packed;
    while (*list != NULL) {
        if ((*end = encode_block(list, mode)) == NULL) {
            *end = *list; /* Keep the unencoded chunks in the list, so that they are freed too. */
            *list = packed;
            return false;
        }
        end = &(*end)->next;
    }
    *list = packed;
    return true;
}

/* ---- lifecycle ---- */

static void destroy(struct net_layer *layer)
{
    struct pack *p = of(layer);
    s2_reader_free(&p->reader);
    free(p->raw);
    free(p);
}

struct net_layer *s2_layer_new(bool plain)
{
    static const struct net_layer_ops ops = {
        .read = layer_read, .pending = layer_pending, .wrap = layer_wrap, .free = destroy};
    struct pack *p = must_calloc(1, sizeof *p);
    p->layer.ops = &ops;
    p->plain = plain;
    return &p->layer;
}

void s2_layer_set_plain(struct net_layer *layer, bool plain)
{
    of(layer)->plain = plain;
}
