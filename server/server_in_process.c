/* Clients in the server's own process, which connect without the listener. */
#include "server/server_private.h"

#include "base/container_of.h"
#include "base/must.h"

#include <errno.h>
#include <stdlib.h>

struct handover {
    struct net_task task; /* Must be the first member. */
    struct server *server;
    struct env_pipe *pipe;
};

static void take_over(struct net_task *task, struct net_loop *l)
{
    struct handover *h = CONTAINER_OF(task, struct handover, task);
    if (l->stopping || server_in_lame_duck(h->server))
        env_pipe_close(h->pipe, false);
    else
        client_accept_in_process(&h->server->host, l, h->pipe);
    free(h);
}

void server_accept_in_process(struct server *s, struct env_pipe *pipe)
{
    struct handover *h = must_malloc(sizeof *h);
    *h = (struct handover){.task = {.fn = take_over}, .server = s, .pipe = pipe};
    /* The next connection ID spreads these clients over the loops. */
    net_post(&s->host.loops->loops[atomic_load(&s->host.next_cid) % s->config.loops], &h->task);
}
