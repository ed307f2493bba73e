/* Advances a reconfiguration on the reports of the group's leader. */
#include "jetstream/assignments/meta_lead_private.h"
#include "jetstream/config/document.h"
#include "jetstream/config/fields.h"

struct report {
    void *memory;
    slice account, stream, consumer;
    slice id;      /* The ID of the step that the report is about. */
    uint64_t term; /* The Raft term of the group's leader. */
    struct codec_json_strings scale_down_peers, meta_peers, members;
    bool match;
};

#define R struct report
static const struct codec_json_field report_rows[] = {
    FIELD(R, account, CODEC_JSON_T_STRING, KEEP),     FIELD(R, stream, CODEC_JSON_T_STRING, KEEP),
    FIELD(R, consumer, CODEC_JSON_T_STRING, OMIT),    FIELD(R, id, CODEC_JSON_T_STRING, OMIT),
    FIELD(R, term, CODEC_JSON_T_UINT, KEEP),          FIELD(R, scale_down_peers, CODEC_JSON_T_STRINGS, OMIT),
    FIELD(R, meta_peers, CODEC_JSON_T_STRINGS, OMIT), FIELD(R, members, CODEC_JSON_T_STRINGS, OMIT),
    FIELD(R, match, CODEC_JSON_T_BOOL, OMIT),
};
#undef R
static const struct codec_json_table report_table =
    CODEC_JSON_TABLE("server.assignmentReconcile", struct report, report_rows);

/* ---- the next step of a group ---- */

struct step {
    struct meta_lead *lead;
    const struct report *report;
    struct peer_set peers; /* The servers that the group's leader reports. */
    bool match;            /* The Raft members are exactly the assigned servers. */
    int64_t replicas, now;
    bool settled; /* The stream's consumers are all on its target servers. */
};

static bool same_set(const struct peer_set *a, const struct peer_set *b)
{
    size_t common = 0;
    for (size_t i = 0; i < a->count; i++)
        common += peer_set_has(b, a->ids[i]);
    return common == a->count && common == b->count;
}

/* Sets a target for a group that has none, although it has more servers than replicas or an older server is
 * moving it. */
static bool set_initial_target(const struct step *s, struct group_builder *d)
{
    size_t replicas = s->replicas < 1 ? 1 : (size_t)s->replicas;
    bool move = d->peers.count > replicas;
    struct peer_set to = {0}, from = {0};
    for (size_t i = 0; i < d->peers.count; i++) {
        if (!move || i >= d->peers.count - replicas)
            peer_set_add(&to, d->peers.ids[i]);
        if (i < replicas)
            peer_set_add(&from, d->peers.ids[i]);
    }
    regroup_target(d, &(struct regroup_target){&to, d->group.cluster, d->group.preferred, s->now},
                   &s->lead->placement_view);
    d->group.desired.term = s->report->term;
    d->group.desired.move = move;
    if (move)
        d->members = from;
    return true;
}

/* Makes the servers that the group's leader has chosen to keep the target. Returns false if the choice is
 * invalid. */
static bool scale_down(const struct step *s, struct group_builder *d)
{
    struct peer_set chosen = peer_set_of(&s->report->scale_down_peers);
    for (size_t i = 0; i < chosen.count; i++) {
        if (!peer_set_has(&d->desired, chosen.ids[i]))
            return false;
    }
    if (s->report->scale_down_peers.items == NULL || chosen.count == 0)
        return false;
    d->group.desired.scale_down = false;
    d->desired = chosen;
    regroup_step(d, &s->lead->placement_view);
    return true;
}

static bool apply_reported_members(const struct step *s, struct group_builder *d)
{
    struct peer_set old = d->members, members = {0};
    if (s->report->members.items == NULL || (old.count == 0 && !d->group.desired.has_origin))
        return false;
    if (old.count == 0)
        old = d->origin;
    peer_set_add_all(&old, &s->report->members);
    for (size_t i = 0; i < old.count; i++) {
        if (peer_set_has(&d->peers, old.ids[i]))
            peer_set_add(&members, old.ids[i]);
    }
    bool changed = !same_set(&members, &d->members);
    d->members = members;
    return changed;
}

static void finish_reconfiguration(const struct step *s, struct group_builder *d)
{
    d->peers = d->desired;
    d->group.cluster = d->group.desired.cluster;
    d->group.preferred = SLICE_EMPTY;
    d->group.has_desired = d->group.scale_up = false;
    if ((int64_t)d->peers.count >= s->replicas)
        d->excluded.count = 0;
}

static bool apply_reported_peers(const struct step *s, struct group_builder *d)
{
    struct peer_set before = d->peers;
    if (s->report->meta_peers.items == NULL)
        return false;
    d->peers = s->peers;
    if (s->match && s->settled && same_set(&d->peers, &d->desired)) {
        finish_reconfiguration(s, d);
        return true;
    }
    bool grown = apply_reported_members(s, d);
    if (same_set(&before, &d->peers) && !grown)
        return false;
    for (size_t i = 0; i < d->peers.count; i++) {
        d->group.scale_up |= !peer_set_has(&before, d->peers.ids[i]);
        if (peer_set_has(&d->desired, d->peers.ids[i]))
            peer_set_remove(&d->removed, d->peers.ids[i]);
    }
    regroup_step(d, &s->lead->placement_view);
    return true;
}

/* Applies the report to the group, and returns whether that changed it. A report about another step or from
 * an earlier term is ignored. A new leader's term is recorded first, and that leader reports again after it
 * has seen this. */
static bool advance(const struct step *s, struct group_builder *d)
{
    const struct report *r = s->report;
    struct group_desired *desired = &d->group.desired;
    if (r->scale_down_peers.items != NULL && r->meta_peers.items != NULL)
        return false;
    if (!d->group.has_desired)
        return r->id.len == 0 && set_initial_target(s, d);
    if (r->term < desired->term || desired->id.len == 0 || !slice_eq(r->id, desired->id))
        return false;
    if (desired->term == 0 || r->term > desired->term) {
        desired->term = r->term;
        regroup_step(d, &s->lead->placement_view);
        return true;
    }
    return desired->scale_down ? scale_down(s, d) : apply_reported_peers(s, d);
}

/* ---- streams ---- */

/* Keeps the servers of the stream's consumers in its group, because they still have state to hand over. */
static void keep_hosts(struct step *s, const struct asset_stream *stream)
{
    for (size_t i = 0; s->peers.count > 0 && i < stream->consumers.count; i++) {
        const struct asset_consumer *c = stream->consumers.items[i].value;
        const struct codec_json_strings *hosts = &c->now->group.peers;
        for (size_t j = 0; c->stopped == NULL && j < hosts->count; j++) {
            if (peer_set_has(&s->peers, hosts->items[j]) ||
                !asset_group_has(&stream->now->group, hosts->items[j]))
                continue;
            peer_set_add(&s->peers, hosts->items[j]);
            s->match = false;
        }
    }
}

/* Records the origin and the target cluster of a move that an older server began without them. */
static void note_legacy(const struct step *s, const struct stream_assignment *old, struct group_builder *d)
{
    const struct placement_member *m =
        d->desired.count == 0 ? NULL : placement_member(&s->lead->placement_view, d->desired.ids[0]);
    if (!lead_is_legacy_move(old) || !d->group.has_desired)
        return;
    lead_note_origin(d, old);
    if (m != NULL && m->peer != NULL && m->peer->cluster.len > 0)
        d->group.desired.cluster = m->peer->cluster;
}

static bool reconcile_stream(struct step *s, const struct asset_stream *stream, struct js_failure *f)
{
    struct stream_assignment *old = stream_assignment_ref((struct stream_assignment *)(uintptr_t)stream->now);
    struct stream_assignment a = *old;
    struct group_builder d;
    a.restore_state = SLICE_EMPTY; /* The restore state applies only to the first assignment. */
    bool follow = old->group.has_desired && !old->group.desired.scale_down, ok = true;
    s->replicas = old->config.num_replicas;
    if (follow)
        lead_move_consumers(s->lead, old, false, &s->settled, f);
    keep_hosts(s, stream);
    if (regroup_begin(&d, &old->group) && advance(s, &d)) {
        note_legacy(s, old, &d);
        /* A single replica needs no Raft group, and a later group must have a new name. */
        if (!d.group.has_desired && d.peers.count == 1)
            regroup_name(&d, 'S', 1, &s->lead->placement_view);
        if ((!d.group.has_desired || d.members.count > 1) && a.config.storage == STORE_FILE)
            d.group.holder = d.peers.count == 1 ? d.peers.ids[0] : SLICE_LIT("*");
        a.group = *regroup_done(&d);
        ok = lead_propose_stream(s->lead, META_UPDATE_STREAM, &a, f);
    }
    if (ok && follow)
        ok = lead_move_consumers(s->lead, old, true, &s->settled, f);
    stream_assignment_free(old);
    return ok;
}

bool meta_lead_record_holder(struct meta_lead *l, const struct stream_assignment *old, slice holder,
                             struct js_failure *f)
{
    struct stream_assignment a = *old;
    if (group_has_log(&a.group) || !asset_group_has(&a.group, slice_first(holder, sizeof(raft_id))) ||
        slice_eq(a.group.holder, holder))
        return true;
    a.subject = a.reply = a.restore_state = SLICE_EMPTY;
    a.group.holder = holder;
    return lead_propose_stream(l, META_UPDATE_STREAM, &a, f);
}

/* ---- consumers ---- */

static bool reconcile_consumer(struct step *s, const struct asset_stream *stream,
                               const struct asset_consumer *c, struct js_failure *f)
{
    struct consumer_assignment a = *c->now;
    struct group_builder d;
    for (size_t i = 0; i < s->peers.count; i++) { /* a consumer can only be where its stream is */
        if (!asset_group_has(&c->now->group, s->peers.ids[i]) &&
            !asset_group_has(&stream->now->group, s->peers.ids[i]))
            return true;
    }
    s->replicas = consumer_config_replicas(&a.config, &stream->now->config);
    s->settled = true;
    if (!regroup_begin(&d, &a.group) || !advance(s, &d))
        return true;
    if (!d.group.has_desired && d.peers.count == 1)
        regroup_name(&d, 'C', 1, &s->lead->placement_view);
    a.group = *regroup_done(&d);
    return lead_propose_consumer(s->lead, META_ASSIGN_CONSUMER, &a, f);
}

bool meta_lead_reconcile(struct meta_lead *l, bool consumer, slice body, int64_t now, struct js_failure *f)
{
    struct report r = {0};
    struct js_failure unread = {0};
    bool ok = true;
    if (!js_document_read(&report_table, &r, body, true, &unread))
        return true;
    const struct asset_stream *s = meta_engine_stream(l->ahead, r.account, r.stream);
    const struct asset_consumer *c = s == NULL || !consumer ? NULL : names_get(&s->consumers, r.consumer);
    struct step step = {.lead = l, .report = &r, .match = r.match, .now = now};
    peer_set_add_all(&step.peers, &r.meta_peers);
    bool there = consumer ? c != NULL && c->stopped == NULL : s != NULL && s->stopped == NULL;
    if (there && r.term > 0 && !step.peers.cut) {
        lead_refresh(l, false);
        ok = consumer ? reconcile_consumer(&step, s, c, f) : reconcile_stream(&step, s, f);
    }
    js_document_free(&report_table, &r);
    return ok;
}
