/* Writes the status of Raft groups for info replies, health checks and /raftz. */
#include "jetstream/raft_groups/manager_private.h"

#include "base/log_fields.h"
#include "base/must.h"
#include "jetstream/config/js_time.h"
#include "raft/in_sync.h"

#include <midge/duration.h>
#include <midge/json.h>
#include <stdio.h>
#include <stdlib.h>

enum { NAME_MAX_UNKNOWN = 64 };

struct replica {
    slice name;
    char unknown[NAME_MAX_UNKNOWN];
    raft_id id;
    bool current, offline;
    int64_t active; /* The ns since the last message from the peer, or 0 if there was none. */
    uint64_t lag;
};

static bool find_status(const struct raft *r, raft_id id, struct raft_peer_status *out)
{
    for (size_t i = 0; raft_peer_at(r, i, out); i++) {
        if (out->id == id)
            return true;
    }
    return false;
}

bool js_group_has_live_leader(const struct raft_group *g)
{
    struct raft_peer_status p;
    const struct raft_status s = js_group_state(g);
    for (size_t i = 0; s.role != RAFT_LEADER && raft_peer_at(raft_node_raft(raft_group_node(g)), i, &p);
         i++) {
        if (p.id == s.leader && p.last_heard > 0)
            return raft_group_now(g) - p.last_heard <= RAFT_LIVE;
    }
    return false;
}

const char *js_group_explain(const struct js_cluster *c, const struct raft_group *g, const char *error,
                             char text[JS_HEALTH_TEXT])
{
    struct raft_peer_status s;
    int len = 0;
    for (size_t i = 0; len < JS_HEALTH_TEXT && raft_peer_at(raft_node_raft(raft_group_node(g)), i, &s); i++) {
        const struct js_peer *p = js_peers_find(js_cluster_peers(c), s.id);
        slice name = p != NULL ? p->name : slice_make(&s.id, sizeof s.id);
        if (!s.awaited)
            continue;
        if (len == 0)
            len = snprintf(
                text, JS_HEALTH_TEXT,
                "%s: this server has no record of its votes, and counts after a quorum of the other "
                "members has committed an entry under a leader of this version, or after a reply from %.*s",
                error, LOG_SLICE(name));
        else
            len += snprintf(text + len, (size_t)(JS_HEALTH_TEXT - len), " and %.*s", LOG_SLICE(name));
    }
    return len == 0 ? error : text;
}

void js_group_log_waiting(const struct js_cluster *c, const struct raft_group *g, slice account, slice stream,
                          slice consumer)
{
    char text[JS_HEALTH_TEXT];
    struct log *log = c->options.log;
    if (js_group_explain(c, g, "waits", text) != text)
        return;
    if (stream.len == 0)
        log_wrn(log, "JetStream meta group %s", text);
    else /* These lines are rate-limited, because there may be thousands of such groups. */
        log_limited_about(log, LOG_WRN, slice_str(text), log_consumer(account, stream, consumer),
                          "JetStream cluster %s '%.*s > %.*s%s%.*s' %s",
                          consumer.len > 0 ? "consumer" : "stream", LOG_SLICE(account), LOG_SLICE(stream),
                          consumer.len > 0 ? " > " : "", LOG_SLICE(consumer), text);
}

/* A follower is healthy if it receives its leader's heartbeats, counts toward the quorum and keeps pace with
 * the commits. It stays healthy for a moment while the leader changes. */
const char *js_group_health_error(const struct js_cluster *c, const struct raft_group *g,
                                  char text[JS_HEALTH_TEXT])
{
    struct raft_peer_status leader;
    const struct raft_status s = js_group_state(g);
    if (s.role == RAFT_CLOSED)
        return "node write error";
    if (s.leading)
        return NULL;
    bool heard = s.leader != 0 && find_status(raft_node_raft(raft_group_node(g)), s.leader, &leader) &&
                 leader.last_heard > 0 && raft_group_now(g) - leader.last_heard <= RAFT_LIVE;
    const int64_t in_sync_at = raft_last_in_sync_time(raft_node_raft(raft_group_node(g)));
    heard |= in_sync_at > 0 && raft_group_now(g) - in_sync_at <= 2 * RAFT_HEARTBEAT;
    bool follows = s.current || (heard && !s.catching_up && !s.paused && s.commit > 0 && s.keeps_pace);
    return follows && !s.forgot && !s.learner ? NULL : js_group_explain(c, g, "group node unhealthy", text);
}

static void describe(const struct js_cluster *c, const struct raft_group *g, raft_id id, struct replica *out)
{
    struct raft_peer_status s;
    const struct js_peer *p = js_peers_find(js_cluster_peers(c), id);
    char text[9];
    *out = (struct replica){.id = id, .offline = !js_peer_is_available(p)};
    if (id == c->self) {
        out->current = true;
    } else if (find_status(raft_node_raft(raft_group_node(g)), id, &s)) {
        out->active = s.last_heard > 0 ? raft_group_now(g) - s.last_heard : 0;
        bool has_stopped = p != NULL && !p->online; /* In lame duck mode a server is offline, but follows. */
        out->current = !has_stopped && s.current && out->active <= RAFT_QUORUM_CHECK;
        out->lag = s.lag;
    }
    if (p != NULL) {
        out->name = p->name;
        return;
    }
    raft_id_text(id, text);
    int n =
        snprintf(out->unknown, sizeof out->unknown, "Server name unknown at this time (peerID: %s)", text);
    out->name = slice_make(out->unknown, (size_t)n);
    out->lag = 0;
}

static int by_name(const void *a, const void *b)
{
    slice x = (*(const struct replica *const *)a)->name, y = (*(const struct replica *const *)b)->name;
    int d = memcmp(x.ptr, y.ptr, x.len < y.len ? x.len : y.len);
    return d != 0 ? d : (x.len > y.len) - (x.len < y.len);
}

static void put(struct codec_json_writer *w, const struct replica *r)
{
    char id[9];
    raft_id_text(r->id, id);
    codec_json_object(w);
    codec_json_put_string(w, "name", r->name);
    codec_json_put_bool(w, "current", r->current);
    if (r->offline)
        codec_json_put_bool(w, "offline", true);
    codec_json_put_int(w, "active", r->active);
    if (r->lag > 0)
        codec_json_put_uint(w, "lag", r->lag);
    codec_json_put_string(w, "peer", slice_str(id));
    codec_json_object_end(w);
}

size_t js_group_put_replicas(const struct js_cluster *c, const struct raft_group *g, bool all,
                             struct codec_json_writer *w)
{
    const struct raft_status s = js_group_state(g);
    struct replica *list = must_calloc(s.peers.count, sizeof *list);
    struct replica **order = must_calloc(s.peers.count, sizeof(struct replica *));
    size_t count = 0;
    for (uint32_t i = 0; i < s.peers.count; i++) {
        if (!all && s.leader != 0 && s.peers.ids[i] == c->self)
            continue;
        describe(c, g, s.peers.ids[i], &list[count]);
        order[count] = &list[count];
        count++;
    }
    if (count > 0)
        qsort(order, count, sizeof(struct replica *), by_name);
    codec_json_array(w);
    for (size_t i = 0; i < count; i++)
        put(w, order[i]);
    codec_json_array_end(w);
    free(order);
    free(list);
    return count;
}

/* ---- /raftz ---- */

static void put_id(struct codec_json_writer *w, const char *key, raft_id id)
{
    char text[9];
    raft_id_text(id, text);
    if (id != 0)
        codec_json_put_string(w, key, slice_str(text));
}

static void put_true(struct codec_json_writer *w, const char *key, bool on)
{
    if (on)
        codec_json_put_bool(w, key, true);
}

/* Writes the field `wal`, which describes the Raft log in the format of a stream's state. */
static void put_log(struct codec_json_writer *w, struct raft_node *n, const struct raft_status *s)
{
    int64_t at = 0;
    uint64_t count = s->pindex >= s->first_index ? s->pindex - s->first_index + 1 : 0;
    codec_json_key(w, SLICE_LIT("wal"));
    codec_json_object(w);
    codec_json_put_uint(w, "messages", count);
    codec_json_put_uint(w, "bytes", s->log_bytes);
    codec_json_put_uint(w, "first_seq", s->first_index);
    js_time_put(w, "first_ts", raft_node_time_of(n, s->first_index, &at) ? at : STORE_TIME_NONE);
    codec_json_put_uint(w, "last_seq", s->pindex);
    js_time_put(w, "last_ts", raft_node_time_of(n, s->pindex, &at) ? at : STORE_TIME_NONE);
    codec_json_put_int(w, "consumer_count", 0);
    codec_json_object_end(w);
}

static void put_peers(const struct js_cluster *c, const struct raft_group *g, struct codec_json_writer *w)
{
    struct raft_peer_status p;
    char text[CODEC_DURATION_TEXT];
    codec_json_key(w, SLICE_LIT("peers"));
    codec_json_object(w);
    for (size_t i = 0; raft_peer_at(raft_node_raft(raft_group_node(g)), i, &p); i++) {
        const struct js_peer *known = js_peers_find(js_cluster_peers(c), p.id);
        char id[9];
        raft_id_text(p.id, id);
        codec_json_key(w, slice_str(id));
        codec_json_object(w);
        codec_json_put_string(w, "name", known == NULL ? SLICE_EMPTY : known->name);
        codec_json_put_bool(w, "known", p.member);
        if (p.match > 0)
            codec_json_put_uint(w, "last_replicated_index", p.match);
        if (p.last_heard > 0) {
            codec_duration_text(raft_group_now(g) - p.last_heard, text);
            codec_json_put_string(w, "last_seen", slice_str(text));
        }
        codec_json_object_end(w);
    }
    codec_json_object_end(w);
}

void js_group_put(const struct js_cluster *c, const struct raft_group *g, struct codec_json_writer *w)
{
    static const char *const queues[] = {"ipq_proposal_len", "ipq_entry_len", "ipq_resp_len",
                                         "ipq_apply_len"};
    const struct raft_status s = js_group_state(g);
    codec_json_object(w);
    put_id(w, "id", c->self);
    codec_json_put_string(w, "state", slice_str(raft_role_name(s.role)));
    codec_json_put_uint(w, "size", s.size);
    codec_json_put_uint(w, "quorum_needed", s.quorum);
    put_true(w, "observer", s.observer);
    put_true(w, "paused", s.paused);
    put_true(w, "overrun", s.overrun);
    if (s.overruns > 0)
        codec_json_put_uint(w, "overrun_count", s.overruns);
    codec_json_put_uint(w, "committed", s.commit);
    codec_json_put_uint(w, "applied", s.applied);
    put_true(w, "catching_up", s.catching_up);
    put_id(w, "leader", s.leader);
    if (s.leader_since > 0)
        js_time_put(w, "leader_since", env_wall_ns(c->options.env) - (raft_group_now(g) - s.leader_since));
    codec_json_put_bool(w, "ever_had_leader", s.had_leader);
    codec_json_put_uint(w, "term", s.term);
    put_id(w, "voted_for", s.vote);
    codec_json_put_uint(w, "pterm", s.pterm);
    codec_json_put_uint(w, "pindex", s.pindex);
    const struct account *carries = js_wire_account(&c->wires[raft_group_loop(g)], g);
    codec_json_put_bool(w, "system_account", carries == c->wires[c->api_loop->index].account);
    codec_json_put_string(w, "traffic_account", carries->name);
    for (size_t i = 0; i < countof(queues); i++)
        /* midge has no such queues, because it handles each message at once. */
        codec_json_put_uint(w, queues[i], 0);
    put_log(w, raft_group_node(g), &s);
    put_peers(c, g, w);
    codec_json_object_end(w);
}

unsigned js_cluster_groups(const struct js_cluster *c)
{
    unsigned n = 0;
    for (unsigned i = 0; i < c->count; i++)
        n += c->shards[i] == NULL ? 0 : raft_shard_groups(c->shards[i]);
    return n;
}

bool js_cluster_quorum_is_online(const struct js_cluster *c, const struct raft_group *g)
{
    uint32_t online = 0;
    const struct raft_status s = js_group_state(g);
    for (size_t i = 0; i < s.peers.count; i++) {
        const struct js_peer *p = js_peers_find(js_cluster_peers(c), s.peers.ids[i]);
        online += s.peers.ids[i] == js_cluster_self(c) || (p != NULL && p->online);
    }
    return online >= s.quorum;
}
