/* Lists the servers of a survey, dead ones included.
 *
 * With JetStream, a member of the meta group is listed until an operator removes it. Any other server may
 * have been shut down for good, so it is listed as offline for FORGET_NS after its last route ended. */
#include "server/monitor/survey_private.h"

#include "base/arena.h"
#include "base/duration.h"
#include "base/must.h"
#include "fabric/view.h"
#include "jetstream/raft_groups/manager.h"

#include <stdio.h>
#include <stdlib.h>

#define FORGET_NS (900 * NS_PER_SECOND)

struct survey_route {
    char name[256], id[64], ip[64];
    int64_t seen; /* monotonic ns */
    bool connected;
};

/* ---- routes ---- */

struct noting {
    struct survey_routes *routes;
    int64_t now;
    /* Servers that have no entry yet get one. Otherwise only the existing entries are refreshed. */
    bool adding;
};

/* Returns whether `r` is an earlier run of the server `v`: a disconnected server without a name, at the same
 * IP address. Such a server is named by its ID, which changes with each start. */
static bool is_predecessor(const struct survey_route *r, const struct route_view *v)
{
    return !r->connected && strcmp(r->name, r->id) == 0 && slice_eq(v->remote_name, v->remote_id) &&
           slice_eq_str(v->ip, r->ip);
}

/* Returns the entry for a server that has none: its predecessor's, a new one, or that of an offline server.
 */
static struct survey_route *make_entry(struct survey_routes *all, const struct route_view *v)
{
    struct survey_route *offline = NULL;
    for (size_t i = 0; i < all->count; i++) {
        if (is_predecessor(&all->list[i], v))
            return &all->list[i];
        if (!all->list[i].connected)
            offline = &all->list[i];
    }
    if (all->count == SURVEY_SERVERS_MAX)
        return offline;
    all->list = must_realloc(all->list, (all->count + 1) * sizeof *all->list);
    return &all->list[all->count++];
}

static void note_route(void *ctx, const struct route_view *v)
{
    const struct noting *n = ctx;
    struct survey_routes *all = n->routes;
    struct survey_route *r = NULL;
    slice name = slice_first(v->remote_name.len > 0 ? v->remote_name : v->remote_id, sizeof r->name - 1);
    for (size_t i = 0; r == NULL && i < all->count; i++)
        r = slice_eq_str(name, all->list[i].name) ? &all->list[i] : NULL;
    if (name.len == 0 || (r == NULL && (!n->adding || (r = make_entry(all, v)) == NULL)))
        return;
    *r = (struct survey_route){.seen = n->now, .connected = true};
    snprintf(r->name, sizeof r->name, "%.*s", (int)name.len, (const char *)name.ptr);
    snprintf(r->id, sizeof r->id, "%.*s", LOG_SLICE(v->remote_id));
    snprintf(r->ip, sizeof r->ip, "%.*s", LOG_SLICE(v->ip));
}

void survey_note_routes(struct survey_routes *r, const struct fabric *f, int64_t now)
{
    size_t kept = 0, connected = 0, remotes = fabric_remotes(f);
    for (size_t i = 0; i < r->count; i++) {
        r->list[i].connected = false;
        if (now - r->list[i].seen < FORGET_NS)
            r->list[kept++] = r->list[i];
    }
    r->count = kept;
    /* The first pass finds out which known servers are gone, so that the second can replace them. */
    fabric_each_route(f, note_route, &(struct noting){r, now, false});
    fabric_each_route(f, note_route, &(struct noting){r, now, true});
    for (size_t i = 0; i < r->count; i++)
        connected += r->list[i].connected;
    r->omitted = r->count == SURVEY_SERVERS_MAX && remotes > connected ? remotes - connected : 0;
}

void survey_routes_free(struct survey_routes *r)
{
    free(r->list);
}

/* ---- the list ---- */

/* Returns the server with this Raft ID, and adds it as offline if it is new. NULL if the list is full. */
static struct survey_server *server_of(struct survey *s, raft_id id, slice name)
{
    for (size_t i = 0; i < s->server_count; i++) {
        if (raft_id_of(s->servers[i].peer) == id)
            return &s->servers[i];
    }
    if (s->server_count == SURVEY_SERVERS_MAX) {
        s->omitted_servers++;
        return NULL;
    }
    struct survey_server *v = &s->servers[s->server_count++];
    raft_id_text(id, v->peer);
    v->item = survey_blank_item();
    v->item.state = SURVEY_OFFLINE;
    v->item.name = name.len > 0 ? arena_copy(s->arena, name) : arena_printf(s->arena, "peer %s", v->peer);
    return v;
}

static void set_online(struct survey *s, struct survey_server *v, slice id)
{
    if (v == NULL || v->item.state != SURVEY_OFFLINE)
        return;
    v->item.state = SURVEY_UNKNOWN;
    v->id = arena_copy(s->arena, id);
}

/* Adds the other servers, from the routes, JetStream's peers and the meta group. Routes come first, because
 * after a restart they have a server's new ID before its first STATSZ arrives. */
static void add_other_servers(struct survey *s, const struct js_peers *peers,
                              const struct survey_routes *routes)
{
    for (size_t i = 0; i < routes->count; i++) {
        const struct survey_route *r = &routes->list[i];
        raft_id id = js_peer_id(slice_str(r->name));
        const struct js_peer *p = peers == NULL ? NULL : js_peers_find(peers, id);
        if (r->connected)
            set_online(s, server_of(s, id, slice_str(r->name)), slice_str(r->id));
        /* A disconnected JetStream server is listed only if it is a member of the meta group. */
        else if (p == NULL || !p->jetstream || s->table == NULL)
            server_of(s, id, slice_str(r->name));
    }
    for (size_t i = 0; peers != NULL && i < peers->count; i++) {
        const struct js_peer *p = &peers->list[i];
        struct survey_server *v = p->online ? server_of(s, p->id, p->name) : NULL;
        set_online(s, v, p->server_id);
        if (v != NULL)
            v->jetstream = p->jetstream;
    }
    for (size_t i = 0; peers != NULL && s->table != NULL && i < s->table->member_count; i++) {
        const struct js_peer *p = js_peers_find(peers, s->table->members[i]);
        struct survey_server *v = server_of(s, s->table->members[i], p != NULL ? p->name : SLICE_EMPTY);
        if (v != NULL)
            v->member = v->jetstream = true;
    }
}

/* Returns whether the ID is well-formed. It comes from another server and becomes a token of a subject, so it
 * must be checked. */
static bool is_server_id(slice id)
{
    for (size_t i = 0; i < id.len; i++) {
        if (!((id.ptr[i] >= 'A' && id.ptr[i] <= 'Z') || (id.ptr[i] >= '0' && id.ptr[i] <= '9')))
            return false;
    }
    return id.len > 0 && id.len < 64;
}

/* Counts what the table assigns to each server. */
static void count_replicas(struct survey *s)
{
    for (size_t i = 0; i < s->server_count; i++)
        s->servers[i].item.numbers[SURVEY_STREAMS] = s->servers[i].item.numbers[SURVEY_CONSUMERS] = 0;
    for (size_t i = 0; i < s->table->load_count; i++) {
        const struct survey_load *load = &s->table->loads[i];
        for (size_t k = 0; k < s->server_count; k++) {
            if (raft_id_of(s->servers[k].peer) != load->peer)
                continue;
            s->servers[k].item.numbers[SURVEY_STREAMS] = (double)load->streams;
            s->servers[k].item.numbers[SURVEY_CONSUMERS] = (double)load->consumers;
        }
    }
}

/* Decides how much JetStream detail to request from each server. A Go server cannot page the streams of an
 * account, so the counts in the assignment table are used to bound the replies. The budget goes to the
 * streams of all servers first, and then to consumers. */
void survey_choose_details(struct survey *s)
{
    double budget = SURVEY_REPLICAS_ALL;
    count_replicas(s);
    for (int detail = SURVEY_ONLY_STREAMS; detail <= SURVEY_EVERYTHING; detail++) {
        for (size_t i = 1; i < s->server_count; i++) {
            struct survey_server *v = &s->servers[i];
            double streams = v->item.numbers[SURVEY_STREAMS], consumers = v->item.numbers[SURVEY_CONSUMERS];
            double more = detail == SURVEY_ONLY_STREAMS ? streams : consumers;
            double all = detail == SURVEY_ONLY_STREAMS ? streams : streams + consumers;
            if (!v->queried || !v->jetstream || (int)v->requested != detail - 1 ||
                all > (double)SURVEY_REPLICAS_EACH || more > budget)
                continue;
            v->requested = (enum survey_detail)detail;
            budget -= more;
        }
    }
}

static int by_name(const void *a, const void *b)
{
    return slice_cmp(((const struct survey_server *)a)->item.name,
                     ((const struct survey_server *)b)->item.name);
}

bool survey_list_servers(struct survey *s, const struct monitor *m, const struct survey_routes *r,
                         bool can_query)
{
    const struct js_node *node = m->jetstream;
    const struct js_peers *peers = s->clustered ? js_cluster_peers(js_node_cluster(node)) : NULL;
    slice name = client_settings(m->config.host)->info.server_name;
    size_t most =
        1 + r->count + (peers != NULL ? peers->count : 0) + (s->table != NULL ? s->table->member_count : 0);
    s->servers =
        arena_array(s->arena, most < SURVEY_SERVERS_MAX ? most : SURVEY_SERVERS_MAX, sizeof *s->servers);
    if (s->servers == NULL)
        return false;
    s->omitted_servers = r->omitted;
    set_online(s, server_of(s, js_peer_id(name), name), slice_str(m->config.identity->id));
    s->servers[0].jetstream = node != NULL;
    s->servers[0].queried = true;
    s->servers[0].requested = node != NULL ? SURVEY_EVERYTHING : SURVEY_NOTHING;
    add_other_servers(s, peers, r);
    qsort(s->servers + 1, s->server_count - 1, sizeof *s->servers, by_name);
    const struct options *o = client_settings(m->config.host)->owner;
    for (struct survey_server *v = s->servers + 1; v < s->servers + s->server_count; v++) {
        const struct js_peer *p = peers == NULL ? NULL : js_peers_find(peers, raft_id_of(v->peer));
        v->queried = can_query && !s->local_only && is_server_id(v->id);
        v->is_guarded = o->http_password.len == 0 && (p == NULL || !p->has_open_port);
    }
    s->is_public = o->http_password.len == 0;
    if (s->table != NULL && !s->local_only)
        survey_choose_details(s);
    return !arena_failed(s->arena);
}
