#include "base/hash.h"
#include "base/must.h"
#include "codec/bytes.h"
#include "delivery/api_guard.h"
#include "delivery/client_info.h"
#include "delivery/import.h"
#include "delivery/mapped_reply.h"
#include "jetstream/node/consumers/hosted_consumer.h"

/* How long a pull request waits for interest in its reply subject, in ns. */
#define GRACE (2 * NS_PER_SECOND)

/* The limits of the cache of pulls that came through a service import. If it evicts a waiting pull whose
 * client then leaves, the consumer does not notice. At most one message then waits for its ack_wait. */
enum { IMPORTED_PULLS = 256, IMPORTED_TEXT_MAX = 1024 };

struct imported_pull {
    slice subject, account, reply; /* in `text` */
    bool was_seen; /* The client's inbox had interest once, so no interest means that the client has left. */
    uint8_t text[];
};

static struct imported_pull **slot_of(const struct early_pulls *e, slice subject)
{
    return &e->imported[hash_bytes(subject, 0) % IMPORTED_PULLS];
}

bool js_imported_pull_is_abandoned(const struct hosted_consumer *c, slice subject)
{
    struct imported_pull *p = c->early.imported == NULL ? NULL : *slot_of(&c->early, subject);
    if (p == NULL || !slice_eq(p->subject, subject))
        return false;
    const struct js_shard *s = c->stream->shard;
    struct account *a = accounts_find(accounts_now(s->node->options.accounts), p->account);
    const bool is_there = a != NULL && sublist_has_interest(a->sublist, p->reply, s->delivery->scratch);
    p->was_seen |= is_there;
    return p->was_seen && !is_there;
}

/* A pull from a leaf connection is not recorded, because it names an account of another cluster. */
void js_save_inbox_of_imported_pull(struct hosted_consumer *c, const struct internal_msg *l)
{
    struct client_info info;
    uint8_t room[CLIENT_INFO_ROOM];
    if ((l->from != FROM_ROUTE && l->from != FROM_GATEWAY) || !slice_starts(l->reply, SLICE_LIT("_R_.")) ||
        !client_info_read(l->hdr, &info, room))
        return;
    const size_t size = l->reply.len + info.account.len + info.reply.len;
    if (info.reply.len == 0 || size > IMPORTED_TEXT_MAX)
        return;
    if (c->early.imported == NULL)
        c->early.imported = must_calloc(IMPORTED_PULLS, sizeof *c->early.imported);
    struct imported_pull *p = must_calloc(1, sizeof *p + size), **slot = slot_of(&c->early, l->reply);
    uint8_t *text = p->text;
    p->subject = bytes_keep(&text, l->reply);
    p->account = bytes_keep(&text, info.account);
    p->reply = bytes_keep(&text, info.reply);
    free(*slot);
    *slot = p;
    (void)js_imported_pull_is_abandoned(c, l->reply); /* Sets `was_seen` if the inbox has interest. */
}

bool js_reply_has_interest(const struct hosted_consumer *c, slice subject)
{
    static const struct origin from = {.from = FROM_INTERNAL};
    struct account *a = c->stream->account;
    struct delivery *d = c->stream->shard->delivery;
    if (import_is_abandoned(d, a, subject) || api_guard_reaches_api(d, a, subject) ||
        js_imported_pull_is_abandoned(c, subject))
        return false;
    return sublist_has_interest(a->sublist, subject, d->scratch) ||
           reply_map_find(d, &from, a, subject).len > 0;
}

/* Returns whether a request of that origin may have overtaken the subscription for its reply. A route keeps
 * subscriptions and messages in order, but may forward what came through a gateway or a leaf node. */
static bool may_have_overtaken(const struct hosted_stream *h, enum delivery_from from)
{
    if (from == FROM_ROUTE)
        return h->shard->delivery->host->gateways_ctx != NULL || ledger_used(&h->account->leafnodes) > 0 ||
               atomic_load(&h->account->leafnodes_elsewhere) > 0;
    return from == FROM_GATEWAY || from == FROM_LEAF;
}

/* Passes a held pull request to the consumer if its reply subject has interest now, or if it is overdue. The
 * consumer treats an overdue one like any request without interest. Returns false if the request still
 * waits. */
static bool serve_if_due(void *ctx, struct held_request *p)
{
    struct hosted_consumer *c = ctx;
    const struct js_shard *s = c->stream->shard;
    const struct internal_msg *m = &p->msg;
    const struct consumer_request r = hosted_consumer_request_from_msg(c, m);
    if (s->loop->now < m->came + GRACE && !js_reply_has_interest(c, m->reply))
        return false;
    consumer_pull(c->engine, &r, js_shard_now(s));
    return true;
}

static void stop_waiting(struct hosted_consumer *c)
{
    net_disarm(c->stream->shard->loop, &c->early.timer);
    held_drop_all(&c->early.queue);
    if (c->early.watch != NULL)
        sublist_watch_free(c->stream->account->sublist, c->early.watch);
    c->early.watch = NULL;
}

void early_pulls_release(void *hosted_consumer)
{
    struct hosted_consumer *c = hosted_consumer;
    struct early_pulls *e = &c->early;
    if (c->engine == NULL) /* hosted_consumer_start calls this again. */
        return;
    /* The watch precedes the check, so that no subscription is missed. Without one the timer ends the wait.
     */
    if (e->watch == NULL)
        e->watch = sublist_watch_additions(c->stream->account->sublist, hosted_consumer_notify, c);
    held_release(&e->queue, serve_if_due, c);
    if (e->queue.first == NULL)
        stop_waiting(c);
    else
        net_arm(c->stream->shard->loop, &e->timer, e->queue.first->msg.came + GRACE, early_pulls_release, c);
}

bool early_pulls_hold(struct hosted_consumer *c, const struct internal_msg *l)
{
    struct early_pulls *e = &c->early;
    js_save_inbox_of_imported_pull(c, l);
    if (l->reply.len == 0 || !may_have_overtaken(c->stream, l->from) || js_reply_has_interest(c, l->reply))
        return false;
    struct held_request *p = held_add(&e->queue, &e->budget, HELD_EARLY_PULLS, sizeof *p, l);
    if (p != NULL && p == e->queue.first)
        early_pulls_release(c);
    return p != NULL;
}

void early_pulls_close(struct hosted_consumer *c)
{
    stop_waiting(c);
    for (size_t i = 0; c->early.imported != NULL && i < IMPORTED_PULLS; i++)
        free(c->early.imported[i]);
    free(c->early.imported);
    c->early.imported = NULL;
}
