#include "jetstream/node/replica/replica.h"
#include "jetstream/node/replica/replica_private.h"
#include "jetstream/node/replica/erasure.h"

/* Returns whether other servers may have acknowledged messages that this one lacks. NULL is an R1 stream. */
static bool needs_read_index(const struct replica *r)
{
    return r != NULL && r->member.group != NULL && replica_role(r) != GROUP_ALONE;
}

static void answer(struct replica *r, struct js_task request, const struct entry_requester *who,
                   const struct js_failure *why, uint64_t count, bool erases)
{
    request.account = r->member.stream->account->name;
    request.stream = slice_str(r->member.stream->name);
    request.client = who->client;
    request.subject = who->subject;
    request.reply = who->reply;
    struct js_waiter *w = js_waiter_copy(r->member.node, &request);
    w->count = count;
    js_waiter_set_result(w, why);
    if (erases && why == NULL)
        erasure_hold_reply(r->member.stream, w);
    else
        js_waiter_return(w);
}

void replica_on_purged(void *ctx, const struct entry_purge *p, const struct js_failure *why, uint64_t count)
{
    answer(ctx, (struct js_task){.kind = JS_STREAM_PURGE, .purge.filter = p->request.filter}, &p->requester,
           why, count, false);
}

void replica_on_removed(void *ctx, const struct entry_remove *e, const struct js_failure *why)
{
    answer(ctx, (struct js_task){.kind = JS_MSG_DELETE, .remove.seq = e->seq}, &e->requester, why, 0,
           !e->no_erase);
}

static struct entry_requester requester_of(const struct js_task *t)
{
    return (struct entry_requester){
        .client = t->client, .stream = t->stream, .subject = t->subject, .reply = t->reply};
}

static bool refuse(const struct replica *r, enum js_error error, struct js_failure *why)
{
    const char *text = stream_group_refusal(r->engine);
    return text != NULL ? js_fail_text(why, error, "request %s", text)
                        : js_fail(why, JS_ERR_CLUSTER_NOT_AVAIL);
}

bool replica_purge(struct hosted_stream *h, const struct js_task *t, struct js_failure *why)
{
    JS_ASSERT_OWNER(h->shard);
    const struct entry_purge p = {
        .requester = requester_of(t),
        .has_request = t->purge.seq > 0 || t->purge.keep > 0 || t->purge.filter.len > 0,
        .request = {.below = t->purge.seq, .keep = t->purge.keep, .filter = t->purge.filter}};
    return stream_group_purge(h->replica->engine, &p) || refuse(h->replica, JS_ERR_STREAM_PURGE_FAILED, why);
}

bool replica_remove(struct hosted_stream *h, const struct js_task *t, struct js_failure *why)
{
    JS_ASSERT_OWNER(h->shard);
    const struct entry_remove e = {
        .requester = requester_of(t), .seq = t->remove.seq, .no_erase = !t->remove.erase};
    return stream_group_remove(h->replica->engine, &e) ||
           refuse(h->replica, JS_ERR_STREAM_MSG_DELETE_FAILED, why);
}

bool replica_get(struct hosted_stream *h, const struct stream_message *m)
{
    JS_ASSERT_OWNER(h->shard);
    struct replica *r = h->replica;
    if (needs_read_index(r))
        return reads_enqueue(&r->reads, m, hosted_stream_get);
    hosted_stream_get(h, m, js_shard_now(h->shard));
    return true;
}

bool replica_defer_read(struct hosted_stream *h, const struct stream_message *m,
                        void (*then)(struct hosted_stream *, const struct stream_message *, int64_t now))
{
    JS_ASSERT_OWNER(h->shard);
    struct replica *r = h->replica;
    if (!needs_read_index(r) || replica_is_leader(r) || !reads_enqueue(&r->reads, m, then))
        return false;
    hosted_stream_wake(h);
    return true;
}

void replica_confirm(struct hosted_stream *h, void (*then)(void *ctx, bool current), void *ctx)
{
    JS_ASSERT_OWNER(h->shard);
    struct replica *r = h->replica;
    bool alone = !needs_read_index(r);
    if (alone || !reads_confirm(&r->reads, then, ctx))
        then(ctx, alone);
}

void replica_check_lead(struct hosted_stream *h, struct leader_waiter *w)
{
    JS_ASSERT_OWNER(h->shard);
    struct replica *r = h->replica;
    if (r == NULL || replica_role(r) == GROUP_ALONE)
        w->fn(w, LEADER_CONFIRMED);
    else if (!replica_is_leader(r))
        w->fn(w, LEADER_UNCONFIRMED);
    else
        leader_check_wait(&r->member, w);
}
