/* listener.h: a listening address whose connections are spread over the loops of a group, in turn.
 *
 * It accepts on the first loop and hands each pipe to the next loop, where `accepted` is called. When the
 * process is out of descriptors (or another passing trouble) accepting pauses: 10 ms, doubled each time up to
 * 1 s, and `trouble` is told each time; pending connections wait in the kernel's queue. */
#ifndef NET_LISTENER_H
#define NET_LISTENER_H

#include "net/addr.h"
#include "net/loop.h"

#define NET_LISTENER_PAUSE_MS 10 /* the first pause of a row */

struct net_listener;

struct net_listener_handler {
    /* On the loop that is to own the pipe: take it over (net_conn_init) or close it. */
    void (*accepted)(struct net_loop *l, struct env_pipe *pipe, void *ctx);
    /* On the first loop: accept failed with err (-errno) and sleeps that long (0: it went on at once). */
    void (*trouble)(int err, int sleep_ms, void *ctx);
    bool vital; /* It goes on accepting after clients have taken their share of the descriptors. */
};

/* A filter that decides whether a new connection is passed to the `accepted` callback. */
struct net_guard {
    /* [the loop that is to own the pipe] Returns false to refuse the peer: the listener then writes `*reply`
     * and closes the pipe. If this field is NULL, all peers are admitted. */
    bool (*admits)(const struct net_guard *, struct net_loop *, struct env_pipe *, slice *reply);
    void *ctx;
    unsigned kind; /* The kind of listening port, for use by `admits`. */
};

/* Gives the listener a copy of the guard. Call it before the listener is opened. */
void net_listener_set_accept_guard(struct net_listener *s, struct net_guard guard);
struct net_listener *net_listener_new(struct net_loops *g, const struct net_listener_handler *h, void *ctx);
/* [first loop] Listen: 0 or -errno. *bound is the real address, with the port that the system chose for port
 * 0. */
int net_listener_open(struct net_listener *s, const struct env_addr *addr, struct env_addr *bound);
/* [first loop] Resolves `host` and listens there. Returns the port (a free one for 0) or -errno. */
int net_listener_open_host(struct net_listener *s, struct env *env, const char *host, uint16_t port);
/* [first loop] Accepts the connections that are in the kernel's backlog now. */
void net_listener_accept_waiting(struct net_listener *s);
/* [first loop] Stop listening. Connections on their way to a loop are still handed over. false: it was
 * closed. */
bool net_listener_close(struct net_listener *s);
/* When it is closed and the loops are joined. */
void net_listener_free(struct net_listener *s);

/* Formats the address of a pipe's peer as net_addr_text does. The text is empty if the peer has gone. */
void net_format_peer_address(struct env_pipe *pipe, char text[NET_ADDR_TEXT]);

#endif
