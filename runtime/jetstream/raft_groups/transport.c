/* Carries Raft traffic on $NRG subjects, usually in the system account. Each loop has one mailbox for all
 * its groups. A message belongs to the subscription that its tag names, but only if the subjects match,
 * because tags are reused. A group's messages are not echoed to its own server. */
#include "jetstream/raft_groups/manager_private.h"

#include "account/accounts.h"
#include "base/array.h"
#include "base/container_of.h"
#include "base/memory_budget.h"
#include "base/must.h"
#include "raft/shared_buffer.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>

/* The most messages in a loop's queue. Further ones are dropped, which Raft tolerates like a network's
 * loss. */
#define QUEUED_MSGS_MAX  ((size_t)1 << 20)
#define QUEUED_BYTES_MAX ((size_t)512 << 20)

#define BACKLOG_MIN 64 /* With more queued messages than this, the loop may count as lagging. */

#define SHARED_MIN 16384 /* An outbox copies a smaller message faster than it shares it. */

#define NONE UINT32_MAX

/* Returns the byte limit of a loop's queue. The loops share a quarter of the memory limit, but each has room
 * for the largest append. */
static size_t queue_bytes(const struct net_loop *l)
{
    const struct memory_budget *b = l->env->memory;
    uint64_t share = b != NULL ? (uint64_t)b->limit / 4 / l->group->count : QUEUED_BYTES_MAX;
    size_t least = RAFT_APPEND_MAX + RAFT_CATCHUP_WINDOW;
    return share < least ? least : share < QUEUED_BYTES_MAX ? (size_t)share : QUEUED_BYTES_MAX;
}

struct group_sub {
    struct sub *sub;         /* NULL if the slot is unused. */
    struct account *account; /* A counted reference to the account of the subscription. */
    struct raft_group *group;
    uint32_t next; /* The index of the next slot in the same hash bucket, or in the free list. */
};

/* Returns the group's hash bucket. The subscriptions are not in a base/table.h, because they move when their
 * array grows, so their chains hold indexes. */
static size_t bucket_of(const struct raft_group *g)
{
    uint64_t h = (uint64_t)(uintptr_t)g * UINT64_C(0x9e3779b97f4a7c15);
    return (size_t)(h >> 54) & (WIRE_BUCKETS - 1);
}

/* ---- subscriptions ---- */

static uint32_t allocate_slot(struct js_wire *w)
{
    if (w->free == NONE) {
        uint32_t count = w->count == 0 ? 16 : 2 * w->count;
        struct group_sub *grown = must_realloc(w->subs, count * sizeof *grown);
        w->subs = grown;
        for (; w->count < count; w->count++) {
            grown[w->count] = (struct group_sub){.next = w->free};
            w->free = w->count;
        }
    }
    uint32_t i = w->free;
    assert(i < w->count && w->subs[i].sub == NULL);
    w->free = w->subs[i].next;
    return i;
}

static void release_slot(struct js_wire *w, uint32_t i)
{
    w->subs[i] = (struct group_sub){.next = w->free};
    w->free = i;
}

static void add(struct js_wire *w, struct raft_group *g, slice subject)
{
    uint32_t i = allocate_slot(w);
    struct account *a = i == NONE ? NULL : account_ref(js_wire_account(w, g));
    struct sub *sub = a == NULL ? NULL : internal_sub_subscribe(&w->box, a, subject, SLICE_EMPTY, i);
    if (sub != NULL) {
        uint32_t *first = &w->groups[bucket_of(g)];
        w->subs[i] = (struct group_sub){sub, a, g, *first};
        *first = i;
        return;
    }
    log_err(w->cluster->options.log, "out of memory: a raft group is not subscribed to \"%.*s\"",
            LOG_SLICE(subject));
    raft_node_fail(raft_group_node(g), -ENOMEM);
    account_unref(a, &w->delivery->loop->reader);
    if (i != NONE)
        release_slot(w, i);
}

/* Ends the group's subscription to `subject`, or all its subscriptions if that is empty. */
static void drop(struct js_wire *w, const struct raft_group *g, slice subject)
{
    for (uint32_t *at = &w->groups[bucket_of(g)]; *at != NONE;) {
        uint32_t i = *at;
        struct group_sub *e = &w->subs[i];
        assert(e->sub != NULL && bucket_of(e->group) == bucket_of(g));
        if (e->group != g || (subject.len > 0 && !slice_eq(sub_subject(e->sub), subject))) {
            at = &e->next;
            continue;
        }
        *at = e->next;
        internal_sub_unsubscribe(&w->box, e->account, e->sub);
        account_unref(e->account, &w->delivery->loop->reader);
        release_slot(w, i);
    }
}

/* ---- the transport of raft/shard.h ---- */

static void wire_subscribe(void *ctx, struct raft_group *g, slice subject, bool on)
{
    struct js_wire *w = ctx;
    if (on)
        add(w, g, subject);
    else
        drop(w, g, subject);
}

/* `buffer` holds the body and CRLF, or is NULL. */
static void publish(struct js_wire *w, struct account *a, slice subject, slice reply, slice body,
                    struct body *buffer)
{
    struct origin from = {.from = FROM_INTERNAL, .self = &w->box, .no_echo = true};
    struct message_sizes sizes;
    struct message m = {
        .subject = subject, .reply = reply, .hdr = slice_first(body, 0), .data = body, .body = buffer};
    assert(buffer == NULL || (body.ptr == buffer->bytes && body.len + 2 == buffer->len));
    message_sizes(&m, &sizes);
    delivery_publish(w->delivery, &from, a, &m);
}

void js_wire_publish(struct js_wire *w, struct account *a, slice subject, slice reply, slice body)
{
    publish(w, a, subject, reply, body, NULL);
}

static bool is_meta(const struct js_wire *w, const struct raft_group *g)
{
    return w->delivery->loop == w->cluster->api_loop && g == w->cluster->meta.group;
}

static void wire_send(void *ctx, struct raft_group *g, slice subject, slice reply, slice body)
{
    struct js_wire *w = ctx;
    if (is_meta(w, g))
        js_identity_send_hello_before(w->cluster, subject);
    struct body *buffer = body.len >= SHARED_MIN ? raft_node_buffer(raft_group_node(g)) : NULL;
    publish(w, js_wire_account(w, g), subject, reply, body, buffer);
}

static void forget_offline(struct js_wire *w, const struct raft_group *g)
{
    for (size_t i = 0; i < w->offline_count; i++) {
        if (w->offline[i] == g) {
            w->offline[i] = w->offline[--w->offline_count];
            return;
        }
    }
}

static void wire_forget(void *ctx, struct raft_group *g)
{
    drop(ctx, g, SLICE_EMPTY);
    js_traffic_detach(ctx, g);
    forget_offline(ctx, g);
}

/* Returns whether the loop lags in reading its queue: more messages wait than a quiet shard ever has, and the
 * last one that was read arrived before `since`. */
static bool wire_lags(void *ctx, int64_t since)
{
    struct js_wire *w = ctx;
    return w->open && w->read_through < since && mailbox_count(&w->box.mail) > BACKLOG_MIN;
}

const struct raft_transport js_wire_transport = {wire_subscribe, wire_send, wire_forget, wire_lags};

static bool on_internal_msg(struct internal_sub *box, const struct internal_msg *l)
{
    struct js_wire *w = CONTAINER_OF(box, struct js_wire, box);
    const struct group_sub *e = l->tag < w->count ? &w->subs[l->tag] : NULL;
    w->read_through = l->came;
    if (w->delivery->loop == w->cluster->api_loop)
        js_hub_save(w->cluster);
    if (l->tag == JS_HELLO_TAG && js_identity_receive(w->cluster, l))
        js_cluster_check_online_soon(w->cluster);
    if (e != NULL && e->sub != NULL && slice_eq(sub_subject(e->sub), l->subject) &&
        (!is_meta(w, e->group) || js_identity_admits(w->cluster, l)))
        raft_node_shared_message(raft_group_node(e->group), raft_group_now(e->group), l->subject, l->reply,
                                 l->data, l->body);
    return true;
}

/* ---- coming online ---- */

static void join(struct raft_group *g)
{
    js_group_notify(g, (struct raft_event){.type = RAFT_EV_NETWORK, .on = true});
}

void js_wire_join(struct js_wire *w, struct raft_group *g)
{
    assert(w->open && raft_group_loop(g) == w->delivery->loop->index);
    if (atomic_load(&w->cluster->online)) {
        join(g);
        return;
    }
    ARRAY_MUST_RESERVE(w->offline, w->offline_cap, w->offline_count + 1, 8);
    w->offline[w->offline_count++] = g;
}

void js_wire_online(struct js_wire *w)
{
    while (w->offline_count > 0)
        join(w->offline[--w->offline_count]);
}

/* ---- lifecycle ---- */

bool js_wire_open(struct js_wire *w, struct js_cluster *c, unsigned loop)
{
    struct account *system = accounts_system(accounts_now(c->options.accounts));
    assert(!w->open && w->count == 0 && loop < c->count);
    w->cluster = c;
    w->delivery = delivery_on(c->options.delivery, &c->options.loops->loops[loop]);
    w->free = NONE;
    for (size_t i = 0; i < WIRE_BUCKETS; i++)
        w->groups[i] = NONE;
    if (system == NULL)
        return false;
    w->account = account_ref(system);
    internal_sub_init(&w->box, w->delivery, QUEUED_MSGS_MAX, queue_bytes(w->delivery->loop), on_internal_msg);
    w->open = true;
    return true;
}

static void on_queue_closed(struct internal_sub *box)
{
    (void)box; /* The queue is part of the transport, which js_cluster_free frees. */
}

void js_wire_close(struct js_wire *w)
{
    if (!w->open)
        return;
    w->open = false;
    internal_sub_close(&w->box, on_queue_closed);
    account_unref(w->account, &w->delivery->loop->reader);
}

void js_wire_free(struct js_wire *w)
{
    free(w->subs);
    free(w->offline);
}
