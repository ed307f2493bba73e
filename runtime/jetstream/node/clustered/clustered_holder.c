#include "jetstream/node/clustered/clustered_holder.h"

#include "base/must.h"
#include "jetstream/assignments/group_builder.h"
#include "jetstream/directory/adopt_list.h"
#include "jetstream/node/clustered/clustered_api.h"
#include "jetstream/node/clustered/clustered_meta.h"
#include "jetstream/node/clustered/clustered_run.h"
#include "jetstream/node/clustered/clustered_stored.h"
#include "jetstream/node/clustered/copy_evidence.h"
#include "jetstream/node/control/control.h"
#include "store/storage_edit.h"

/* The subject follows "$SYS.JSC.". The body is the new holder's ID, and then the names of the account, the
 * stream and its group, each of which ends with a NUL byte. */
#define CLAIM "STREAM.HOLDER"
/* The body is described in announcements.h. It names Raft groups instead of streams, because stream names can
 * be reused. */
#define AWAY "STREAM.AWAY"

#define SOON   (NS_PER_SECOND / 4)
#define REPEAT NS_PER_SECOND

/* ---- this server as a holder ---- */

/* Writes the path of holder.id, a second file with the volume's ID. The Go server deletes the original, but
 * leaves this file. */
static bool path_of_id(const struct js_clustered *c, char path[DISK_PATH_MAX])
{
    return root_path(&c->node->root, path, "%.*s/_js_/_meta_/holder.id",
                     ROOT_TEXT(c->node->options.system_account));
}

int js_holder_open(struct js_clustered *c)
{
    char path[DISK_PATH_MAX], id[OWNER_CLUSTER_ID_MAX];
    enum store_rc rc = path_of_id(c, path) ? owner_read_id(&c->node->root, path, id) : STORE_NOT_FOUND;
    snprintf(c->holder->id, sizeof c->holder->id, "%.8s%.8s", c->self,
             rc == STORE_OK ? id : c->node->volume.id);
    return files_trouble(rc) ? files_errno(rc) : 0;
}

void js_holder_free(struct js_clustered *c)
{
    struct names *given_up = &c->holder->given_up;
    for (size_t i = 0; i < given_up->count; i++)
        free(given_up->items[i].value);
    free(given_up->items);
    announcements_free(&c->holder->away);
}

/* The key is the Raft group's name, which distinguishes the stream from a later one of the same name. */
bool js_holder_accepts_loss(const struct js_clustered *c, const struct stream_assignment *s)
{
    return c->is_loss_confirmed || names_get(&c->holder->given_up, s->group.name) != NULL;
}

void js_holder_confirm_loss(struct js_clustered *c, const struct stream_assignment *s)
{
    slice group = s->group.name;
    if (js_holder_accepts_loss(c, s))
        return;
    char *name = must_malloc(group.len + 1);
    names_put(&c->holder->given_up, slice_make(memcpy(name, slice_ptr(group), group.len), group.len), name);
}

static bool save_holder_id(const struct js_clustered *c)
{
    char path[DISK_PATH_MAX], line[OWNER_ID_LINE];
    return path_of_id(c, path) &&
           (root_has(&c->node->root, path) ||
            storage_put_later(c->node->api_shard->host.port, path,
                              owner_id_line(c->holder->id + sizeof(raft_id), line)) == 0);
}

static bool has_only_copy(const struct js_clustered *c, const struct stream_assignment *s)
{
    return s->config.storage == STORE_FILE &&
           (group_has_log(&s->group) ? group_founder : asset_group_has)(&s->group, slice_str(c->self));
}

/* Returns whether the stream has, or may have, the marker which says that its data is on another volume. */
static bool may_be_away(const struct js_clustered *c, const struct stream_assignment *s)
{
    return js_stored_find_mark(c, s, MARK_AWAY) != COPY_NO;
}

static bool is_recorded_holder(const struct js_clustered *c, const struct stream_assignment *s)
{
    return slice_starts(s->group.holder, slice_str(c->self));
}

enum copy_holder js_holder_of(const struct js_clustered *c, const struct stream_assignment *s)
{
    if (!has_only_copy(c, s))
        return COPY_SHARED;
    if (!is_recorded_holder(c, s))
        return COPY_HOLDER_UNRECORDED;
    if (s->group.holder.len != GROUP_HOLDER_LEN)
        return COPY_HOLDER_THIS_SERVER;
    return slice_eq_str(s->group.holder, c->holder->id) ? COPY_HOLDER_THIS_VOLUME : COPY_HOLDER_OTHER_VOLUME;
}

bool js_holder_awaits_copy(const struct js_clustered *c, const struct stream_assignment *s, bool is_new)
{
    bool has_moved = slice_eq_str(s->group.holder, "*") && !has_only_copy(c, s);
    return (has_moved || (!is_new && may_be_away(c, s))) && !js_holder_accepts_loss(c, s);
}

/* ---- reports ---- */

/* Returns whether this server must request the meta leader to record this volume as the holder of the
 * stream's only copy. */
static bool needs_claim(const struct js_clustered *c, const struct stream_assignment *s)
{
    return !group_has_log(&s->group) && strlen(c->holder->id) == GROUP_HOLDER_LEN &&
           !slice_eq_str(s->group.holder, c->holder->id) &&
           (is_recorded_holder(c, s) || (js_holder_accepts_loss(c, s) && may_be_away(c, s)));
}

static void send_holder_claim(struct js_clustered *c, const struct asset_stream *s)
{
    const slice names[] = {s->account, s->name, s->now->group.name};
    struct codec_out body = js_out();
    codec_out_put(&body, slice_str(c->holder->id));
    for (size_t i = 0; i < countof(names); i++) {
        codec_out_put(&body, names[i]);
        codec_out_byte(&body, '\0');
    }
    js_clustered_send(c, SLICE_LIT("$SYS.JSC." CLAIM), &body);
}

void js_holder_report(void *clustered)
{
    struct js_clustered *c = clustered;
    SCOPED_BUF away = {0};
    bool unreported = c->staging || c->failed, claims = false, saved = false;
    buf_bytes(&away, c->self, sizeof c->self);
    for (struct meta_walk w = {.table = c->table}; !unreported && meta_walk_next(&w);) {
        const struct asset_stream *s = w.stream;
        if (!has_only_copy(c, s->now))
            continue;
        const struct hosted_stream *h = js_node_hosted(c->node, s->account, s->name);
        if (h == NULL || h->control->ending) {
            const struct copy_evidence e = js_copy_of_assignment(c, s->account, s->now);
            if (away.len < ANNOUNCEMENT_MAX && copy_judge(&e).action == COPY_OFFLINE)
                adopt_list_add(&away, s->account, s->now->group.name, SLICE_EMPTY);
        } else if (needs_claim(c, s->now)) {
            claims = true;
            saved = saved || save_holder_id(c);
            if (saved)
                send_holder_claim(c, s);
        }
    }
    bool any_away = away.len > sizeof c->self;
    bool may_have_announced = c->is_loss_confirmed || c->holder->given_up.count > 0 ||
                              js_cluster_had_other_volume(c->node->cluster);
    if (!unreported && !away.failed && (any_away || may_have_announced))
        js_clustered_publish(c, SLICE_LIT("$SYS.JSC." AWAY), SLICE_EMPTY, buf_view(&away));
    if (unreported || claims || any_away || away.failed)
        js_node_arm(c->node, &c->holder->timer, REPEAT, js_holder_report, c);
}

/* Returns true if this disk was restored to a time when the server was still fetching the stream's messages.
 * That shows in a claim that directly follows an assignment as a learner, because a server claims a stream
 * only after it has applied the end of the move. */
static bool has_skipped_its_fetch(const struct js_clustered *c, const struct meta_change *m)
{
    return js_holder_of(c, m->stream) >= COPY_HOLDER_THIS_VOLUME && m->old_stream != NULL &&
           m->old_stream->group.has_desired && asset_group_has(&m->old_stream->group, slice_str(c->self)) &&
           group_learner(&m->old_stream->group, slice_str(c->self), true);
}

/* Returns true if this change promotes this server from learner to the only replica of a file stream. */
static bool has_just_become_sole_replica(const struct js_clustered *c, const struct meta_change *m)
{
    slice self = slice_str(c->self);
    return js_stored_is_reviewed(c) && m->stream->config.storage == STORE_FILE &&
           m->stream->config.num_replicas <= 1 && m->old_stream != NULL && m->old_stream->group.has_desired &&
           group_learner(&m->old_stream->group, self, true) && !group_learner(&m->stream->group, self, true);
}

bool js_holder_has_left_group(const struct js_clustered *c, const struct stream_assignment *s)
{
    char dir[DISK_PATH_MAX];
    return c->rebuilt != NULL && group_has_log(&s->group) && !has_only_copy(c, s) &&
           root_path(&c->node->root, dir, "%.*s/_js_/%.*s", ROOT_TEXT(c->node->options.system_account),
                     ROOT_TEXT(s->group.name)) &&
           root_lacks(&c->node->root, dir);
}

/* Returns true if a rollback of the meta group assigns a stream to this server again, which it had moved away
 * or deleted in the lost history. */
static bool returns_after_rollback(const struct js_clustered *c, const struct meta_change *m)
{
    const struct js_node *n = c->node;
    return c->rebuilt != NULL && m->stream->config.storage == STORE_FILE &&
           js_time_ns(m->stream->created) < js_node_wall(n) - (n->api_loop->now - n->began) &&
           (js_copy_find_directory(c, m->account, m->stream->config.name) != COPY_YES ||
            js_holder_has_left_group(c, m->stream));
}

static void set_mark_durably(const struct js_clustered *c, const struct stream_assignment *s,
                             enum stream_mark kind)
{
    if (js_stored_find_mark(c, s, kind) == COPY_YES)
        return;
    js_stored_set_mark(c, s, kind, true);
    js_stored_sync_marks(c);
}

void js_holder_note(struct js_clustered *c, const struct meta_change *m)
{
    if (m->consumer != NULL || m->effect != META_RUN || c->ended)
        return;
    if (returns_after_rollback(c, m))
        set_mark_durably(c, m->stream, MARK_AWAY);
    if (has_just_become_sole_replica(c, m))
        js_cluster_raise_volume_generation(c->node->cluster, true);
    if (!has_only_copy(c, m->stream))
        return;
    if (js_holder_accepts_loss(c, m->stream))
        js_stored_set_mark(c, m->stream, MARK_PARTIAL, false);
    else if (has_skipped_its_fetch(c, m) ||
             (js_cluster_is_volume_outdated(c->node->cluster) && !js_stored_is_reviewed(c)))
        set_mark_durably(c, m->stream, MARK_PARTIAL);
    if (js_stored_is_current(c) && c->holder->timer.slot == 0 &&
        (is_recorded_holder(c, m->stream) || may_be_away(c, m->stream)))
        js_node_arm(c->node, &c->holder->timer, SOON, js_holder_report, c);
}

static bool is_sole_replica_at_risk(const struct js_clustered *c, const struct asset_stream *s)
{
    return has_only_copy(c, s->now) && !js_holder_accepts_loss(c, s->now);
}

void js_holder_close_rolled_back_streams(void *clustered)
{
    struct js_clustered *c = clustered;
    if (c->ended || !js_cluster_is_volume_outdated(c->node->cluster) || !js_stored_is_current(c) ||
        c->staging || c->failed)
        return;
    for (struct meta_walk w = {.table = c->table}; meta_walk_next(&w);) {
        if (is_sole_replica_at_risk(c, w.stream))
            js_stored_set_mark(c, w.stream->now, MARK_PARTIAL, true);
    }
    js_stored_sync_marks(c);
    for (struct meta_walk w = {.table = c->table}; meta_walk_next(&w);) {
        if (is_sole_replica_at_risk(c, w.stream) &&
            js_node_hosted(c->node, w.stream->account, w.stream->name) != NULL)
            js_clustered_run_again(c, w.stream);
    }
    if (!stream_marks_at_risk(c->node->stream_marks))
        js_cluster_accept_volume_rollback(c->node->cluster);
}

/* The storage writes meta.inf only after the creation is durable, so the mark needs no fsync. */
void js_holder_note_open(const struct js_clustered *c, slice account, slice stream, int64_t created)
{
    char dir[DISK_PATH_MAX], path[DISK_PATH_MAX];
    const struct asset_stream *s = meta_engine_stream(c->table, account, stream);
    if (s != NULL && s->now != NULL && js_time_ns(s->now->created) == created && has_only_copy(c, s->now) &&
        js_stored_find_mark(c, s->now, MARK_HELD) != COPY_YES &&
        root_asset_path(&c->node->root, &(struct asset_name){.account = account, .stream = stream}, dir) &&
        files_path(path, dir, "meta.inf") && root_has(&c->node->root, path))
        js_stored_set_mark(c, s->now, MARK_HELD, true);
}

/* ---- the meta leader ---- */

static slice take_name(slice *rest)
{
    slice name = slice_first(*rest, strnlen((const char *)slice_ptr(*rest), rest->len));
    *rest = slice_from(*rest, name.len + 1);
    return name;
}

static void on_claim(struct js_clustered *c, slice body)
{
    struct js_failure why = {0};
    slice rest = slice_from(body, GROUP_HOLDER_LEN);
    slice account = take_name(&rest), stream = take_name(&rest), group = take_name(&rest);
    const struct asset_stream *s = meta_engine_stream(meta_lead_table(c->lead), account, stream);
    if (s != NULL && slice_eq(s->now->group.name, group) &&
        !meta_lead_record_holder(c->lead, s->now, slice_first(body, GROUP_HOLDER_LEN), &why))
        log_err(c->node->options.log, "JetStream cluster leader: %s", why.text);
}

bool js_holder_receive(struct js_clustered *c, slice what, slice body)
{
    if (slice_eq_str(what, AWAY))
        announcements_note(&c->holder->away, body, c->node->api_loop->now);
    else if (!slice_eq_str(what, CLAIM))
        return false;
    else if (c->lead != NULL)
        on_claim(c, body);
    return true;
}

bool js_holder_has_announced(const struct js_clustered *c, const struct asset_stream *s)
{
    return announcements_have_stream(&c->holder->away, s->account, s->now->group.name,
                                     c->node->api_loop->now);
}

bool js_holder_allows(const struct js_clustered *c, const struct js_task *t, struct js_failure *why)
{
    if (t->kind != JS_STREAM_UPDATE && t->kind != JS_MOVE && t->kind != JS_CONSUMER_CREATE &&
        t->kind != JS_CONSUMER_UPDATE)
        return true;
    const struct asset_stream *s = meta_engine_stream(
        js_clustered_table(c), t->account, t->kind == JS_STREAM_UPDATE ? t->stream_config.name : t->stream);
    return s == NULL || !js_holder_has_announced(c, s) ||
           js_fail_text(why, JS_ERR_STREAM_OFFLINE_REASON, "%s",
                        "its data is on another volume. The stream's info has the ways forward");
}
