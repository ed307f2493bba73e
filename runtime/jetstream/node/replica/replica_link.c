#include "jetstream/node/replica/replica_private.h"
#include "jetstream/node/hosted/hosted_log.h"

void replica_link_subscribe(void *ctx, slice subject, bool on)
{
    struct replica *r = ctx;
    struct sub *sub = on ? names_get(&r->subs, subject) : names_take(&r->subs, subject);
    if (!on && slice_eq_str(subject, r->unsubscribed))
        r->unsubscribed[0] = '\0';
    if (!on)
        js_unsubscribe(&r->box, r->system, &sub, 1);
    if (!on || sub != NULL)
        return;
    if (js_subscribe(&r->box, r->system, &sub, 0, "%.*s", ROOT_TEXT(subject))) {
        names_put(&r->subs, sub_subject(sub), sub);
        return;
    }
    snprintf(r->unsubscribed, sizeof r->unsubscribed, "%.*s", ROOT_TEXT(subject));
    log_err(r->member.node->options.log, "out of memory: stream %s is not subscribed to \"%.*s\"",
            r->member.stream->name, LOG_SLICE(subject));
}

bool replica_link_retry(struct replica *r)
{
    char subject[sizeof r->unsubscribed];
    if (replica_is_leader(r))
        reads_lead(&r->reads, true);
    if (r->unsubscribed[0] == '\0')
        return true;
    memcpy(subject, r->unsubscribed, sizeof subject);
    r->unsubscribed[0] = '\0';
    replica_link_subscribe(r, slice_str(subject), true);
    return r->unsubscribed[0] == '\0';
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
