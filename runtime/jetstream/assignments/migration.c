#include "jetstream/assignments/migration.h"

#include "jetstream/raft_groups/manager.h"

#define QUERY_INTERVAL (400 * RAFT_MS)
#define STALLED (6 * RAFT_S)  /* After this time without progress, a quorum of the new servers is enough. */
#define SILENT  (10 * RAFT_S) /* longer than an election, in which all running members send something */

void migration_note(struct migration *m, const struct peer_state *report, int64_t now)
{
    size_t at = 0;
    while (at < m->report_count && memcmp(m->reports[at].peer, report->peer, 8) != 0)
        at++;
    if (!report->named || at == PEER_SET_MAX)
        return;
    if (report->last > (at < m->report_count ? m->reports[at].last : 0))
        m->moved = now;
    m->report_count += at == m->report_count;
    m->reports[at] = *report;
}

/* A stream stays on the servers of its consumers until those have moved. */
static void find_hosts(struct migration *m, struct converge_input *in, const struct asset_stream *s)
{
    for (size_t i = 0; i < s->consumers.count; i++) {
        const struct asset_consumer *c = s->consumers.items[i].value;
        for (size_t j = 0; c->now != NULL && c->stopped == NULL && j < c->now->group.peers.count; j++) {
            peer_set_add(&m->hosts, c->now->group.peers.items[j]);
            if (!js_list_has(&in->group->desired.peers, c->now->group.peers.items[j]))
                in->straggler = c->name;
        }
    }
}

static bool lacks_report(const struct converge_input *in)
{
    for (size_t i = 0; i < in->view->count; i++) {
        slice id = slice_make(in->view->peers[i].id, 8);
        if (in->view->peers[i].member && !slice_eq(id, in->self) &&
            js_list_has(&in->group->desired.peers, id) && !peer_set_has(in->holders, id))
            return true;
    }
    return false;
}

bool migration_prepare(struct migration *m, struct converge_input *in, const struct asset_stream *stream,
                       int64_t now)
{
    m->leaderless = 0;
    m->absent_count = 0;
    m->awaited = 0;
    if (in->view->term != m->term) {
        m->term = in->view->term;
        m->asked = 0;
        m->report_count = 0;
    }
    if (stream == NULL)
        return false;
    m->hosts = m->holders = (struct peer_set){0};
    find_hosts(m, in, stream);
    for (size_t i = 0; m->asked != 0 && i < m->report_count; i++) {
        if (m->reports[i].last >= m->bar)
            peer_set_add(&m->holders, slice_make(m->reports[i].peer, 8));
    }
    in->hosts = &m->hosts;
    in->holders = &m->holders;
    in->patient = now - m->moved < STALLED;
    if (!lacks_report(in) || (m->asked != 0 && now - m->asked < QUERY_INTERVAL))
        return false;
    if (m->asked == 0) {
        m->bar = in->view->last;
        m->moved = now;
    }
    m->asked = now;
    return true;
}

static bool is_silent(const struct converge_view *v, raft_id id)
{
    for (size_t i = 0; i < v->count; i++) {
        if (raft_id_of(v->peers[i].id) == id)
            return v->peers[i].silent >= SILENT;
    }
    return true;
}

static raft_id id_of(slice text)
{
    return text.len == 8 ? raft_id_of((const char *)text.ptr) : 0;
}

static bool is_absent(const struct migration *m, raft_id id)
{
    for (size_t i = 0; i < m->absent_count; i++) {
        if (m->absent[i] == id)
            return true;
    }
    return false;
}

void migration_note_absent(struct migration *m, raft_id id)
{
    if (m->absent_count < PEER_SET_MAX && !is_absent(m, id))
        m->absent[m->absent_count++] = id;
}

/* Returns whether a quorum may have committed entries without any of the members that stay. It may have
 * included new peers whose admission this replica has missed. An online peer would request votes if it
 * were a member. */
static bool may_have_committed_apart(const struct converge_view *v, const struct asset_group *g,
                                     const struct js_peers *servers)
{
    struct peer_set members = {0};
    size_t others = g->desired.removed.count;
    for (size_t i = 0; i < v->count; i++) {
        if (v->peers[i].member)
            peer_set_add(&members, slice_make(v->peers[i].id, 8));
    }
    for (size_t i = 0; i < g->peers.count; i++) {
        const struct js_peer *p = js_peers_find(servers, id_of(g->peers.items[i]));
        others += !peer_set_has(&members, g->peers.items[i]) && (p == NULL || !p->online);
    }
    return others > members.count / 2;
}

/* Returns whether the server may still have a replica. A Go server deletes a removed replica without
 * reporting it, so an online Go server is assumed to have none. */
static bool may_have_replica(const struct migration *m, const struct js_peers *servers, raft_id id)
{
    const struct js_peer *p = js_peers_find(servers, id);
    return !is_absent(m, id) && (p == NULL || !p->online || p->is_midge);
}

uint32_t migration_evictions(struct migration *m, const struct converge_view *v, const struct asset_group *g,
                             const struct js_peers *servers, const struct raft_status *meta, int64_t now,
                             raft_id out[PEER_SET_MAX])
{
    const struct codec_json_strings *removed = &g->desired.removed;
    size_t online = 0;
    uint32_t count = 0;
    for (size_t i = 0; i < removed->count; i++) {
        const struct js_peer *p = js_peers_find(servers, id_of(removed->items[i]));
        online += p != NULL && p->online;
    }
    /* When a removed server comes back online, the wait for an election starts again. */
    if (!v->leaderless || !slice_eq_str(g->name, v->group))
        m->leaderless = 0;
    else if (m->leaderless == 0 || online > m->removed_online)
        m->leaderless = now;
    m->removed_online = online;
    m->absent_count = m->leaderless != 0 ? m->absent_count : 0;
    m->awaited = 0;
    for (size_t i = 0; m->leaderless != 0 && g->has_desired && i < removed->count && i < PEER_SET_MAX; i++) {
        raft_id id = id_of(removed->items[i]);
        if (id != 0 &&
            (!js_group_has_member(meta, id) || (is_silent(v, id) && now - m->leaderless >= SILENT)))
            out[count++] = id;
        if (js_group_has_member(meta, id) && is_silent(v, id) && may_have_replica(m, servers, id) &&
            may_have_committed_apart(v, g, servers))
            m->awaited = id;
    }
    return m->awaited == 0 ? count : 0;
}
