#include "net/listener.h"

#include "net/addr.h"
#include "base/container_of.h"
#include "base/must.h"

#include <errno.h>
#include <stdlib.h>

#define BACKLOG      4096
#define ACCEPT_BATCH 64 /* connections taken before others get their turn */
#define SLEEP_MAX_MS 1000
#define NS_PER_MS    1000000

struct net_listener {
    struct net_loops *group;
    struct net_listener_handler handler;
    void *ctx;
    struct net_guard guard;
    struct env_listener *socket; /* NULL when closed */
    unsigned next_loop;
    int sleep_ms; /* of the last pause; 0 when the last accept went well */
    struct net_timer wake;
};

/* A pipe on its way to the loop that is to own it. */
struct handover {
    struct net_task task;
    struct net_listener *listener;
    struct env_pipe *pipe;
};

static void take_over(struct net_task *task, struct net_loop *l)
{
    struct handover *h = CONTAINER_OF(task, struct handover, task);
    const struct net_guard *guard = &h->listener->guard;
    slice reply = SLICE_EMPTY;
    if (!l->stopping && (guard->admits == NULL || guard->admits(guard, l, h->pipe, &reply))) {
        h->listener->handler.accepted(l, h->pipe, h->listener->ctx);
    } else {
        for (ssize_t n = 1; n > 0 && reply.len > 0; reply = slice_from(reply, n > 0 ? (size_t)n : 0))
            n = env_pipe_writev(h->pipe, &(struct iovec){(void *)(uintptr_t)reply.ptr, reply.len}, 1);
        env_pipe_close(h->pipe, false);
    }
    free(h);
}

static void resume(void *ctx)
{
    struct net_listener *s = ctx;
    if (s->socket != NULL)
        env_listener_pause(s->socket, false);
}

static void pause_accepting(struct net_listener *s, int err)
{
    s->sleep_ms = s->sleep_ms == 0 ? NET_LISTENER_PAUSE_MS : 2 * s->sleep_ms;
    if (s->sleep_ms > SLEEP_MAX_MS)
        s->sleep_ms = SLEEP_MAX_MS;
    struct net_loop *l = &s->group->loops[0];
    s->group->accept_failures++;
    s->group->accept_error = err;
    env_listener_pause(s->socket, true);
    net_arm(l, &s->wake, l->now + (int64_t)s->sleep_ms * NS_PER_MS, resume, s);
    s->handler.trouble(err, s->sleep_ms, s->ctx);
}

static void accept_pending_connections(struct net_listener *s, int most)
{
    for (int i = 0; i < most && s->socket != NULL; i++) {
        struct env_pipe *pipe;
        int err = env_accept(s->socket, &pipe);
        if (err == -EAGAIN)
            return;
        if (err < 0) {
            pause_accepting(s, err);
            return;
        }
        s->sleep_ms = 0;
        struct handover *h = must_malloc(sizeof *h);
        *h = (struct handover){.task = {.fn = take_over}, .listener = s, .pipe = pipe};
        net_post(&s->group->loops[s->next_loop], &h->task);
        s->next_loop = (s->next_loop + 1) % s->group->count;
    }
}

static void on_acceptable(void *ctx)
{
    struct net_listener *s = ctx;
    net_enter(&s->group->loops[0]);
    accept_pending_connections(s, ACCEPT_BATCH);
}

void net_listener_accept_waiting(struct net_listener *s)
{
    accept_pending_connections(s, BACKLOG);
}

struct net_listener *net_listener_new(struct net_loops *g, const struct net_listener_handler *h, void *ctx)
{
    struct net_listener *s = must_calloc(1, sizeof *s);
    s->group = g;
    s->handler = *h;
    s->ctx = ctx;
    return s;
}

void net_listener_set_accept_guard(struct net_listener *s, struct net_guard guard)
{
    s->guard = guard;
}

void net_format_peer_address(struct env_pipe *pipe, char text[NET_ADDR_TEXT])
{
    struct env_addr peer;
    text[0] = '\0';
    if (env_pipe_addrs(pipe, NULL, &peer) == 0)
        net_addr_text(&peer, text);
}

int net_listener_open(struct net_listener *s, const struct env_addr *addr, struct env_addr *bound)
{
    int err = env_listen(s->group->loops[0].el, addr, BACKLOG, on_acceptable, s, &s->socket);
    if (err < 0) {
        s->socket = NULL;
        return err;
    }
    s->socket->vital = s->handler.vital;
    return env_listener_addr(s->socket, bound);
}

int net_listener_open_host(struct net_listener *s, struct env *env, const char *host, uint16_t port)
{
    struct env_addr addr, bound = {0};
    int err = net_addr_to_listen(env, host, port, &addr);
    if (err == 0)
        err = net_listener_open(s, &addr, &bound);
    return err < 0 ? err : net_addr_port(&bound);
}

bool net_listener_close(struct net_listener *s)
{
    if (s->socket == NULL)
        return false;
    net_disarm(&s->group->loops[0], &s->wake);
    env_listener_close(s->socket);
    s->socket = NULL;
    return true;
}

void net_listener_free(struct net_listener *s)
{
    free(s);
}
