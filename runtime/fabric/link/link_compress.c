/* Negotiates a link's compression, and chooses its level. */
#include "fabric/link/link_private.h"

#include "fabric/link/s2_layer_private.h"

static void set_level(struct link *l, enum compression_mode level)
{
    atomic_store_explicit(&l->effective_compression, level, memory_order_relaxed);
    if (l->pack != NULL)
        s2_layer_set_plain(l->pack, level == COMPRESSION_PLAIN);
}

/* Sets the compression level from the round-trip time. A more distant peer gets a higher level. */
void link_choose_compression_level(struct link *l, int64_t rtt)
{
    set_level(l, compression_level(&l->compression, rtt));
}

bool link_negotiate_compression(struct link *l, slice theirs)
{
    enum compression_mode mode = compression_negotiate(l->offered_compression, theirs);
    if (mode == COMPRESSION_INVALID) {
        link_refuse(l, "Protocol Violation", "unsupported route compression mode \"%.*s\"",
                    LOG_SLICE(theirs));
        return false;
    }
    l->agreed = true;
    if (mode == COMPRESSION_AUTO)
        link_choose_compression_level(l, env_mono_ns(l->params->env) - l->pinged);
    else
        atomic_store_explicit(&l->effective_compression, mode, memory_order_relaxed);
    return compression_possible(mode);
}

void link_start_compression(struct link *l)
{
    l->pack = s2_layer_new(atomic_load_explicit(&l->effective_compression, memory_order_relaxed) ==
                           COMPRESSION_PLAIN);
    /* With WebSocket, the buffered input consists of frames, and only their contents are compressed. */
    l->input_is_compressed = l->conn.layer == NULL;
    net_conn_layer(&l->conn, l->pack);
}

void link_update_compression(struct link *l, const struct compression *c)
{
    enum compression_mode is = atomic_load_explicit(&l->effective_compression, memory_order_relaxed);
    l->compression = *c;
    if (is == COMPRESSION_UNSUPPORTED || is == c->mode)
        return;
    if (!compression_possible(is) || !compression_possible(c->mode) || c->mode == COMPRESSION_ACCEPT)
        link_close(l, "Client Closed");
    else if (c->mode == COMPRESSION_AUTO)
        link_choose_compression_level(l, atomic_load_explicit(&l->rtt, memory_order_relaxed));
    else
        set_level(l, c->mode);
}

slice link_compression(const struct link *l)
{
    enum compression_mode own = l->offered_compression;
    if (own == COMPRESSION_UNSUPPORTED)
        return SLICE_EMPTY;
    return compression_text(own == COMPRESSION_AUTO || !l->agreed
                                ? own
                                : atomic_load_explicit(&l->effective_compression, memory_order_relaxed));
}
