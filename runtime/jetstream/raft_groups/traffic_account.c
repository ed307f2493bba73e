/* Chooses the account that carries a group's Raft traffic. That is the stream's account if it has
 * `cluster_traffic: owner` and all members support it, and otherwise the system account (docs/spec/raft.md
 * 2.2). All members reach the same result once they know each other. */
#include "jetstream/raft_groups/manager_private.h"

#include "base/must.h"
#include "account/accounts.h"

#include <assert.h>
#include <stdlib.h>

struct traffic {
    struct table_link link;
    struct raft_group *group;
    struct account *account; /* A counted reference to the account that carries the group's traffic now. */
    uint64_t stream;         /* see js_stream_key */
    size_t len;
    uint8_t owner[]; /* The name of the stream's account, of `len` bytes. */
};

struct traffic *js_traffic_new(slice owner, slice stream)
{
    struct traffic *s = must_calloc(1, sizeof *s + owner.len);
    s->stream = js_stream_key(owner, stream);
    s->len = owner.len;
    memcpy(s->owner, slice_ptr(owner), owner.len);
    return s;
}

static struct traffic *find(const struct js_wire *w, const struct raft_group *g)
{
    struct table_link *link = table_first(&w->traffics, table_hash_u64(&w->traffics, (uintptr_t)g));
    while (link != NULL && CONTAINER_OF(link, struct traffic, link)->group != g)
        link = table_next(link);
    return CONTAINER_OF(link, struct traffic, link);
}

struct account *js_wire_account(const struct js_wire *w, const struct raft_group *g)
{
    const struct traffic *s = find(w, g);
    return s == NULL ? w->account : s->account;
}

uint64_t js_traffic_stream(const struct js_wire *w, const struct raft_group *g)
{
    const struct traffic *s = find(w, g);
    return s == NULL ? JS_NO_STREAM : s->stream;
}

/* Returns whether all members support Raft traffic in the stream's account. A member that is not known yet
 * counts as supporting it. */
static bool all_support_account_traffic(const struct js_cluster *c, const struct raft_group *g)
{
    const struct js_peers *known = js_cluster_peers(c);
    const struct raft_status s = js_group_state(g);
    for (uint32_t i = 0; i < s.peers.count; i++) {
        const struct js_peer *p = js_peers_find(known, s.peers.ids[i]);
        if (p != NULL && !p->account_nrg)
            return false;
    }
    return true;
}

static struct account *carrier(const struct js_wire *w, const struct traffic *s)
{
    const struct accounts *t = accounts_now(w->cluster->options.accounts);
    slice owner = slice_make(s->owner, s->len);
    const struct account_jetstream *js = t == NULL ? NULL : accounts_jetstream_of(t, owner);
    bool own =
        js != NULL && js->enabled && js->owner_traffic && all_support_account_traffic(w->cluster, s->group);
    return own ? accounts_find(t, owner) : w->account;
}

/* Moves the group's traffic to another account if the choice has changed. The group subscribes with new
 * inboxes, so that no message in flight in the old account is taken for a reply. */
static void update_traffic_account(struct js_wire *w, struct traffic *s)
{
    struct account *to = carrier(w, s), *from = s->account;
    if (to == from || (to = account_ref(to)) == NULL)
        return;
    s->account = to;
    js_group_notify(s->group, (struct raft_event){.type = RAFT_EV_RESUBSCRIBE});
    account_unref(from, &w->delivery->loop->reader);
}

void js_traffic_attach(struct js_wire *w, struct traffic *s, struct raft_group *g)
{
    assert(s->group == NULL && find(w, g) == NULL);
    s->group = g;
    s->account = account_ref(w->account);
    table_add(&w->traffics, &s->link, table_hash_u64(&w->traffics, (uintptr_t)g));
    update_traffic_account(w, s);
}

void js_traffic_detach(struct js_wire *w, const struct raft_group *g)
{
    struct traffic *s = find(w, g);
    if (s == NULL)
        return;
    table_remove(&w->traffics, &s->link);
    account_unref(s->account, &w->delivery->loop->reader);
    free(s);
}

void js_cluster_reloaded(struct js_cluster *c, unsigned loop)
{
    struct js_wire *w = &c->wires[loop];
    if (!w->open)
        return;
    for (struct table_link *l = table_after(&w->traffics, NULL); l != NULL; l = table_after(&w->traffics, l))
        update_traffic_account(w, CONTAINER_OF(l, struct traffic, link));
}

static void recheck_on_loop(struct net_loop *l, void *ctx)
{
    js_cluster_reloaded(ctx, l->index);
}

void js_traffic_recheck(struct js_cluster *c)
{
    net_gather(c->options.loops, recheck_on_loop, NULL, c);
}

struct account *js_group_account(const struct js_cluster *c, const struct raft_group *g)
{
    return js_wire_account(&c->wires[raft_group_loop(g)], g);
}

void js_group_put_traffic(const struct js_cluster *c, const struct raft_group *g, struct codec_json_writer *w)
{
    const struct account *a = js_group_account(c, g);
    if (a == c->wires[raft_group_loop(g)].account)
        codec_json_put_bool(w, "system_account", true);
    codec_json_put_string(w, "traffic_account", a->name);
}
