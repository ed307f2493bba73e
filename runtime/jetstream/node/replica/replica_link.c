#include "jetstream/node/replica/replica_private.h"
#include "jetstream/node/hosted/hosted_log.h"

void replica_link_subscribe(void *ctx, slice subject, bool on)
{
    struct replica *r = ctx;
    struct sub *sub = on ? names_get(&r->subs, subject) : names_take(&r->subs, subject);
    if (!on)
        js_unsubscribe(&r->box, r->system, &sub, 1);
    if (!on || sub != NULL)
        return;
    if (js_subscribe(&r->box, r->system, &sub, 0, "%.*s", ROOT_TEXT(subject))) {
        names_put(&r->subs, sub_subject(sub), sub);
        return;
    }
    log_err(r->member.node->options.log, "Stream %s cannot subscribe to the invalid subject \"%.*s\"",
            r->member.stream->name, LOG_SLICE(subject));
}

static void link_send(void *ctx, slice subject, slice reply, slice body)
{
    struct replica *r = ctx;
    const struct js_outgoing out = {.to = subject, .reply = reply, .data = body};
    js_shard_send(r->member.stream->shard, r->system, &out);
}

static void link_random(void *ctx, void *buf, size_t len)
{
    env_random(((struct group_member *)ctx)->stream->shard->loop->env, buf, len);
}

static void link_log(void *ctx, int level, const char *line)
{
    hosted_log_line(((struct group_member *)ctx)->stream, SLICE_EMPTY, level, line);
}

struct catchup_link replica_link(struct replica *r)
{
    return (struct catchup_link){.ctx = r,
                                 .subscribe = replica_link_subscribe,
                                 .send = link_send,
                                 .random = link_random,
                                 .log = link_log};
}
