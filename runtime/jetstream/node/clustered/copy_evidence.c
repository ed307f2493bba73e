#include "jetstream/node/clustered/copy_evidence.h"

#include "jetstream/assignments/group_builder.h"
#include "jetstream/config/consumer_settings.h"
#include "jetstream/config/metadata.h"
#include "jetstream/node/clustered/clustered_adopt.h"
#include "jetstream/node/clustered/clustered_deleted.h"
#include "jetstream/node/clustered/clustered_holder.h"
#include "jetstream/node/clustered/clustered_restored.h"
#include "jetstream/node/clustered/clustered_stored.h"
#include "jetstream/node/control/control.h"

#include <errno.h>

/* ---- the disk ---- */

/* If the directory's own inode cannot be read, the function looks for the name in the parent's listing. */
enum copy_fact js_copy_find_directory(const struct js_clustered *c, slice account, slice stream)
{
    const struct store_root *r = &c->node->root;
    char dir[DISK_PATH_MAX];
    SCOPED_FILES list = {0};
    bool found = false;
    if (!root_asset_path(r, &(struct asset_name){.account = account, .stream = stream}, dir) ||
        root_has(r, dir))
        return COPY_YES;
    if (root_lacks(r, dir))
        return COPY_NO;
    bool listed = root_path(r, dir, "%.*s/streams", ROOT_TEXT(account)) &&
                  files_list_dir(r->disk, dir, &list) == STORE_OK;
    for (size_t i = 0; listed && !found && i < list.count; i++)
        found = slice_eq_str(stream, list.names[i]);
    return found ? COPY_YES : COPY_UNKNOWN;
}

static enum copy_fact find_consumer_directory(const struct store_root *r, const struct asset_name *name)
{
    char dir[DISK_PATH_MAX];
    if (!root_asset_path(r, name, dir))
        return COPY_UNKNOWN;
    return root_lacks(r, dir) ? COPY_NO : root_has(r, dir) ? COPY_YES : COPY_UNKNOWN;
}

/* Compares the creation time of the stored consumer with that of its assignment. The result is unknown if the
 * directory still belongs to an earlier stream of that name, which its loop is about to set aside with its
 * consumers. */
static enum copy_age age_of_consumer(const struct js_clustered *c, const struct meta_change *m)
{
    const struct js_account *a = js_account_find(c->node, m->account);
    slice stream = m->stream->config.name;
    if (a == NULL || stored_created(js_stored(a), stream, SLICE_EMPTY) != js_time_ns(m->stream->created))
        return COPY_SAME_OR_UNKNOWN;
    int64_t stored = stored_created(js_stored(a), stream, m->consumer->name);
    int64_t assigned = js_time_ns(m->consumer->created);
    if (stored == STORE_TIME_NONE || stored == assigned)
        return COPY_SAME_OR_UNKNOWN;
    return stored < assigned ? COPY_OLDER : COPY_NEWER;
}

/* ---- assignments ---- */

static struct copy_evidence describe_server(const struct js_clustered *c, slice account, slice stream)
{
    const struct js_account *a = js_account_find(c->node, account);
    return (struct copy_evidence){.table = {.is_current = js_stored_is_current(c),
                                            .is_rebuilt = c->rebuilt != NULL,
                                            .had_log = js_stored_had_log(c),
                                            .knew_other_volume = js_stored_was_for_other_volume(c)},
                                  .is_account_closing = a != NULL && a->state == JS_ACCOUNT_ENDING,
                                  .is_restoring = js_restore_is_running(c->node, account, stream),
                                  .knows_marks = true};
}

/* Returns whether this server should expect a backup for the stream. The meta log does not record the end of
 * a restore, so a restore that may be older than this process is not expected again. Waiting for it would end
 * in a failure, for which the meta leader deletes the stream everywhere. */
static enum copy_backup backup_of(const struct js_clustered *c, const struct stream_assignment *s,
                                  bool is_creation)
{
    bool is_receiver = (s->restore_state.len > 0 || s->had_restore_state) &&
                       (s->group.peers.count == 1 || slice_eq_str(s->group.preferred, c->self));
    /* The log of a copied store can lack an entry that the original has applied. */
    const struct js_writer *w = &c->node->writer;
    bool may_be_done = storage_origin(w->storage) != STORAGE_IN_PLACE && js_time_ns(s->created) < w->run.now;
    if (may_be_done && !s->recovered && !s->predates_start)
        return is_receiver ? COPY_BACKUP_POSSIBLE : COPY_NO_BACKUP;
    if (!s->recovered && !s->predates_start)
        return is_receiver && is_creation ? COPY_BACKUP_EXPECTED : COPY_NO_BACKUP;
    bool is_same_volume = js_stored_had_log(c) && !js_cluster_had_other_volume(c->node->cluster);
    /* The backup was meant for this volume if the restore began after this process started (a meta snapshot
     * can bring such an assignment), or if the stream has file storage and the volume is still the same. */
    bool is_due = js_time_ns(s->created) >= w->run.now || (is_same_volume && s->config.storage == STORE_FILE);
    return is_receiver && is_due ? COPY_BACKUP_WAS_DUE : COPY_BACKUP_POSSIBLE;
}

static void add_assignment(const struct js_clustered *c, const struct stream_assignment *s,
                           struct copy_evidence *e)
{
    stream_marks_read(c->node->stream_marks, s->config.name, js_time_ns(s->created), &e->marks);
    e->knows_marks = true;
    e->is_replicated = group_has_log(&s->group);
    e->founds_group = s->group.store != STORE_MEMORY && group_founder(&s->group, slice_str(c->self));
    e->holder = js_holder_accepts_loss(c, s) ? COPY_SHARED : js_holder_of(c, s);
    e->backup = backup_of(c, s, false);
    e->is_unrestored = js_clustered_is_restore_incomplete(c, s);
}

static bool is_directory_of_replaced_stream(const struct js_clustered *c, slice account,
                                            const struct stream_assignment *s)
{
    const struct js_account *a = js_account_find(c->node, account);
    const int64_t stored =
        a != NULL ? stored_created(js_stored(a), s->config.name, SLICE_EMPTY) : STORE_TIME_NONE;
    return stored != STORE_TIME_NONE && stored != js_time_ns(s->created);
}

struct copy_evidence js_copy_of_assignment(const struct js_clustered *c, slice account,
                                           const struct stream_assignment *s)
{
    JS_ASSERT_API_LOOP(c->node);
    struct copy_evidence e = describe_server(c, account, s->config.name);
    const struct hosted_stream *h = js_node_hosted(c->node, account, s->config.name);
    add_assignment(c, s, &e);
    e.assignment = COPY_HERE;
    e.state = h != NULL && !h->control->ending ? COPY_OPEN : COPY_ABSENT;
    if (e.state == COPY_ABSENT || e.backup == COPY_BACKUP_WAS_DUE)
        e.has_directory = js_copy_find_directory(c, account, s->config.name);
    if (e.backup == COPY_BACKUP_WAS_DUE && e.has_directory == COPY_YES &&
        is_directory_of_replaced_stream(c, account, s))
        e.has_directory = COPY_NO;
    return e;
}

static void add_consumer(const struct js_clustered *c, const struct meta_change *m, struct copy_evidence *e)
{
    const struct consumer_assignment *k = m->consumer;
    const struct asset_name name = {m->account, m->stream->config.name, k->name};
    bool is_creation = m->effect == META_RUN && m->old_consumer == NULL;
    e->consumer.is_judged = true;
    e->consumer.is_assigned = m->effect == META_RUN;
    e->consumer.is_new = is_creation && m->member && !k->recovered && !k->predates_start;
    e->consumer.is_listed = js_adopt_is_listed(c, &name);
    e->consumer.is_replayed = k->recovered && !group_has_log(&k->group) && k->group.store == STORE_FILE;
    if (e->consumer.is_replayed)
        e->consumer.has_directory = find_consumer_directory(&c->node->root, &name);
    if ((is_creation || c->doubts_consumers) &&
        (e->state == COPY_OPEN || e->table.is_current)) /* Otherwise the consumer waits. */
        e->consumer.stored = age_of_consumer(c, m);
}

struct copy_evidence js_copy_of_change(const struct js_clustered *c, const struct meta_change *m)
{
    const struct stream_assignment *last = m->old_stream != NULL ? m->old_stream : m->stream;
    struct copy_evidence e = js_copy_of_assignment(c, m->account, m->stream);
    /* This server may still be closing an older stream of this name. The new stream then takes over its
     * pending goals (goal.h), and so counts as open, unless it must stay offline. */
    if (js_node_hosted(c->node, m->account, m->stream->config.name) != NULL &&
        (e.is_replicated || e.has_directory != COPY_NO || !copy_lacks_backup(&e)))
        e.state = COPY_OPEN;
    else if (!m->member)
        e.holder = COPY_SHARED;
    if (m->consumer != NULL) {
        add_consumer(c, m, &e);
    } else if (m->effect == META_RUN) {
        e.backup = backup_of(c, m->stream, m->old_stream == NULL);
    } else {
        e.assignment = m->effect == META_REMOVED ? COPY_UNASSIGNED : COPY_ELSEWHERE;
        e.backup = backup_of(c, last, false);
        e.was_replica = e.was_handed_over = group_has_log(&last->group);
        e.has_tombstone = tombstones_have(&c->deleted->tombstones, m->account, last->config.name,
                                          js_time_ns(last->created), slice_str(c->self));
        /* The client of a delete does not wait for a closing account, a restore or unreadable marks. The
         * marks are removed next in any case. */
        e.is_account_closing = e.is_restoring = false;
        e.knows_marks = true;
    }
    return e;
}

/* ---- directories ---- */

/* A stored stream, and what the table has under its name. */
struct found_stream {
    const struct stored_copy *copy;
    struct stream_config config;
    /* The table's stream of that name, or NULL. It may have another creation time. */
    const struct asset_stream *known;
};

static bool is_assignment_of_stored(const struct stream_assignment *a, const struct found_stream *s)
{
    return a != NULL && js_time_ns(a->created) == s->copy->created;
}

static enum copy_assignment classify_assignment(const struct js_clustered *c,
                                                const struct stream_assignment *s)
{
    if (s == NULL)
        return COPY_UNASSIGNED;
    if (js_clustered_runs_here(c, &s->group))
        return COPY_HERE;
    return js_adopt_is_on_former_name(c, &s->group) ? COPY_ON_FORMER_NAME : COPY_ELSEWHERE;
}

/* Returns whether another stream has subjects of the stored stream. The meta leader's view may already
 * contain the stored stream itself, as a proposal. */
static bool overlaps_other_stream(const struct js_clustered *c, const struct found_stream *s)
{
    struct catalog_account *a = catalog_find_account(c->node->meta, s->copy->name.account);
    return a != NULL && catalog_stream(a, s->copy->name.stream) == NULL &&
           subject_owners_find_overlap(&a->subject_owners, &s->config.subjects, NULL);
}

/* Returns whether the stored stream is listed for adoption by the cluster, and how it relates to the table's
 * streams. */
static enum copy_adoption adoption_of(const struct js_clustered *c, const struct found_stream *s)
{
    if (!js_adopt_is_listed(c, &s->copy->name))
        return COPY_NOT_LISTED;
    if (s->known == NULL)
        return overlaps_other_stream(c, s) ? COPY_LISTED_OVERLAPS : COPY_LISTED;
    if (!is_assignment_of_stored(s->known->now, s))
        return COPY_LISTED;
    const struct asset_group *g = &s->known->now->group;
    if ((group_has_log(g) ? group_founder : asset_group_has)(g, slice_str(c->self)))
        return COPY_LISTED_ADOPTED;
    return js_adopt_has_consumers_for(c, &s->copy->name) ? COPY_LISTED_HAS_CONSUMERS : COPY_LISTED;
}

static bool was_handed_over(const struct js_clustered *c, const struct found_stream *s)
{
    const struct stream_assignment *old = s->copy->old;
    if (!is_assignment_of_stored(old, s) || !group_has_log(&old->group))
        return false;
    return asset_group_has(&old->group, slice_str(c->self)) ||
           (s->config.num_replicas > 1 && js_clustered_runs_here(c, &old->group));
}

static bool retention_rules_differ(const struct stream_config *a, const struct stream_config *b)
{
    return a->max_msgs != b->max_msgs || a->max_bytes != b->max_bytes || a->max_age != b->max_age ||
           a->max_msgs_per_subject != b->max_msgs_per_subject || a->retention != b->retention ||
           a->discard != b->discard || a->sealed != b->sealed || a->has_mirror != b->has_mirror ||
           a->sources.count != b->sources.count ||
           js_metadata_settings_digest(&a->metadata) != js_metadata_settings_digest(&b->metadata);
}

/* Returns whether the stored consumers differ from the assigned ones. An unassigned consumer counts only if
 * the stream keeps messages for it, by interest retention or by delaying max_age. A replicated consumer
 * compares its configuration with its own log instead (config_watch.c). */
static enum copy_fact stored_consumers_differ(const struct js_clustered *c, const struct found_stream *s)
{
    struct js_account *a = js_account_find(c->node, s->copy->name.account);
    bool found = false, unreadable = false;
    if (a == NULL || s->copy->skips_consumers)
        return a == NULL ? COPY_NO : COPY_UNKNOWN;
    struct stored_account stored = js_stored(a);
    stored.unreadable = &unreadable;
    bool keeps_for_consumers = s->config.retention == RETENTION_INTEREST ||
                               (s->config.max_age > 0 && stream_max_age_awaits_dead_letters(&s->config));
    struct found_consumer *all = stored_read_consumers(stored, s->copy->name.stream);
    for (const struct found_consumer *f = all; f != NULL && !found; f = f->next) {
        const struct consumer_assignment *k = meta_engine_consumer(s->known, f->name);
        if (k == NULL)
            found = !f->config.direct && keeps_for_consumers;
        else if (!group_has_log(&k->group))
            found = consumer_config_rules_digest(&k->config) != consumer_config_rules_digest(&f->config);
    }
    stored_free_consumers(all);
    return found ? COPY_YES : unreadable ? COPY_UNKNOWN : COPY_NO;
}

/* Returns whether the stored stream or its consumers differ from their assignments. Two more cases give
 * COPY_YES. If the assignment was just updated, clustered_stored.c must start the stream together with its
 * consumers. If the disk has an unassigned Raft log, that may be this stream's, and the stream would lose any
 * message that it stored before it rejoined its group. */
static enum copy_fact check_if_assignments_differ(const struct js_clustered *c, const struct found_stream *s)
{
    const struct stream_assignment *a = s->known->now;
    if (is_assignment_of_stored(s->copy->old, s) || js_stored_has_unassigned_raft_log(c) ||
        (!group_has_log(&a->group) && retention_rules_differ(&s->config, &a->config)))
        return COPY_YES;
    return stored_consumers_differ(c, s);
}

/* Adds the facts about a stream whose meta.inf could be read to the evidence. */
static void add_stored(const struct js_clustered *c, const struct found_stream *s, struct copy_evidence *e)
{
    const struct asset_name *name = &s->copy->name;
    bool is_assigned = s->known != NULL && is_assignment_of_stored(s->known->now, s);
    e->state = COPY_STORED;
    e->has_directory = COPY_YES;
    if (s->known != NULL && !is_assigned)
        e->assignment = COPY_NAME_TAKEN;
    e->adoption = adoption_of(c, s);
    e->was_replica = s->config.num_replicas > 1;
    /* A stream that waits for adoption may come from any server, so any server's tombstone counts. */
    e->has_tombstone = tombstones_have(&c->deleted->tombstones, name->account, name->stream, s->copy->created,
                                       e->adoption == COPY_NOT_LISTED ? slice_str(c->self) : SLICE_EMPTY);
    e->was_handed_over = was_handed_over(c, s);
    e->has_left_group = is_assigned && js_holder_has_left_group(c, s->known->now);
    if (e->assignment == COPY_HERE && !e->table.is_current)
        e->differs = check_if_assignments_differ(c, s);
}

struct copy_evidence js_copy_of_directory(const struct js_clustered *c, struct stored_copy *copy)
{
    JS_ASSERT_API_LOOP(c->node);
    const struct asset_name *name = &copy->name;
    const struct asset_stream *known = meta_engine_stream(c->table, name->account, name->stream);
    struct found_stream s = {.copy = copy, .known = known != NULL && known->now != NULL ? known : NULL};
    struct copy_evidence e = describe_server(c, name->account, name->stream);
    e.assignment = classify_assignment(c, s.known != NULL ? known->now : NULL);
    if (s.known != NULL)
        add_assignment(c, known->now, &e);
    copy->rc = e.is_account_closing || e.is_restoring /* Another thread may use the files. */
                   ? STORE_NOT_FOUND
                   : root_load_stream(&c->node->root, name, &copy->created, &s.config);
    if (copy->rc == STORE_OK) {
        add_stored(c, &s, &e);
        stream_config_free(&s.config);
        return e;
    }
    /* A file in place of the directory holds no copy, and waiting would not remove it. */
    e.state = files_trouble(copy->rc) && copy->rc != files_rc(-ENOTDIR) ? COPY_UNREADABLE : COPY_ABSENT;
    if (js_adopt_is_listed(c, name))
        e.adoption = COPY_LISTED;
    if (e.assignment == COPY_HERE || e.adoption == COPY_LISTED)
        e.has_directory = js_copy_find_directory(c, name->account, name->stream);
    return e;
}

struct copy_evidence js_copy_of_stray_consumer(const struct js_clustered *c, const struct asset_name *name)
{
    struct copy_evidence e = describe_server(c, name->account, name->stream);
    e.stray = COPY_STRAY_CONSUMER;
    e.consumer.is_listed = js_adopt_is_listed(c, name);
    return e;
}

/* The table counts as current only if all its changes are reported, because a pending change may still name
 * the log. */
struct copy_evidence js_copy_of_stray_log(const struct js_clustered *c)
{
    bool is_reported = c->settled && !c->staging && !c->failed;
    return (struct copy_evidence){.table.is_current = js_stored_is_current(c) && is_reported,
                                  .stray = COPY_STRAY_LOG};
}

/* ---- reports ---- */

struct copy_verdict js_copy_status(const struct js_clustered *c, slice account,
                                   const struct stream_assignment *s)
{
    struct copy_evidence e = js_copy_of_assignment(c, account, s);
    struct stored_copy copy = {.name = {account, s->config.name, SLICE_EMPTY}, .skips_consumers = true};
    if (e.state == COPY_ABSENT && e.has_directory == COPY_YES && copy_judge(&e).action == COPY_RUN)
        e = js_copy_of_directory(c, &copy);
    return copy_judge(&e);
}

const char *js_copy_explain(const struct js_clustered *c, struct copy_verdict v, char text[COPY_TEXT_MAX])
{
    return copy_explain(v, c->node->options.server, text);
}

void js_copy_fail(const struct js_clustered *c, struct copy_verdict v, struct js_failure *why)
{
    char text[COPY_TEXT_MAX];
    if (v.reason == COPY_AS_ASSIGNED) {
        js_fail(why, JS_ERR_STREAM_OFFLINE);
        return;
    }
    js_fail_text(why, JS_ERR_STREAM_OFFLINE_REASON, "%s", js_copy_explain(c, v, text));
    if (v.action != COPY_OFFLINE)
        why->error = JS_ERR_STREAM_OFFLINE;
}
