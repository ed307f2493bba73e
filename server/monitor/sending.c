#include "server/monitor/sending.h"

#include "base/must.h"

#include <stdlib.h>

static void queue_body_bytes(struct sending *s, struct net_conn *c, size_t len)
{
    struct outbox *o = &c->out;
    if (len > 0) {
        outbox_lock(o);
        if (o->state == OUTBOX_OPEN)
            outbox_put_body(o, s->body, s->body->bytes + s->sent, len, &c->loop->touched);
        outbox_unlock(o);
    }
    s->sent += len;
}

static void put_part(struct sending *s, struct net_conn *c)
{
    size_t left = s->body->len - s->sent;
    queue_body_bytes(s, c, left < SENDING_PART ? left : SENDING_PART);
}

void sending_begin(struct sending *s, struct net_conn *c, struct body *body)
{
    *s = (struct sending){.body = body_ref(body)};
    put_part(s, c);
    if (s->sent == body->len)
        sending_drop(s);
}

/* ---- releasing the body ---- */

struct body_release {
    struct body *body;
};

static void drop_body_job(void *ctx)
{
    struct body_release *g = ctx;
    body_drop(g->body);
    g->body = NULL;
}

static void on_drop_job_done(void *ctx)
{
    drop_body_job(ctx); /* The body is still held if the loop ended before the job ran. */
    free(ctx);
}

static void drop_in_job(struct sending *s, struct net_conn *c)
{
    struct body_release *g = must_malloc(sizeof *g);
    struct env_job job = {.work = drop_body_job, .done = on_drop_job_done, .ctx = g};
    g->body = s->body;
    if (env_job(c->loop->el, &job) == 0) {
        s->body = NULL;
        return;
    }
    free(g);
    sending_drop(s);
}

bool sending_step(struct sending *s, struct net_conn *c)
{
    if (s->body == NULL)
        return false;
    if (!net_conn_idle_out(c))
        return true;
    if (s->sent < s->body->len) {
        put_part(s, c);
        return true;
    }
    drop_in_job(s, c);
    return false;
}

void sending_finish(struct sending *s, struct net_conn *c)
{
    if (s->body != NULL)
        queue_body_bytes(s, c, s->body->len - s->sent);
    sending_drop(s);
}

void sending_drop(struct sending *s)
{
    body_drop(s->body);
    s->body = NULL;
}
