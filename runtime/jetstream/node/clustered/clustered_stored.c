#include "jetstream/node/clustered/clustered_stored.h"

#include "base/must.h"
#include "base/sync_exemption.h"
#include "jetstream/assignments/group_builder.h"
#include "jetstream/node/clustered/clustered_adopt.h"
#include "jetstream/node/clustered/clustered_holder.h"
#include "jetstream/node/clustered/clustered_meta.h"
#include "jetstream/node/clustered/clustered_restored.h"
#include "jetstream/node/clustered/clustered_run.h"
#include "jetstream/node/clustered/clustered_sweep.h"
#include "jetstream/node/clustered/copy_evidence.h"
#include "jetstream/node/control/removal.h"
#include "jetstream/node/recovery/recovery.h"

#define RETRY_INTERVAL (250 * NS_PER_MS)
#define AFTER_ERROR    NS_PER_SECOND

struct clustered_stored {
    /* The assignment table has had all committed entries at some time since the start. */
    bool current;
    bool reviewed;            /* The first review_all has ended. */
    bool had_log;             /* the meta group had files at the start */
    bool has_unknown_log;     /* The disk has a Raft log that belongs to no assignment. */
    struct files_list groups; /* the Raft groups that had directories at the start */
    /* The entries of `groups` that no assignment has named. They are kept until the table is current. */
    struct names unnamed;
    struct net_timer timer;
    struct net_timer marks_timer;  /* saves the marks after a failure */
    struct net_timer review_timer; /* repeats review_all after a stream could not be read */
};

/* ---- marks ---- */

enum copy_fact js_stored_find_mark(const struct js_clustered *c, const struct stream_assignment *s,
                                   enum stream_mark kind)
{
    unsigned marks;
    stream_marks_read(c->node->stream_marks, s->config.name, js_time_ns(s->created), &marks);
    return (marks & MARK_BIT(kind)) != 0 ? COPY_YES : COPY_NO;
}

static void save_marks(void *clustered);

static void save_marks_later(const struct js_clustered *c, enum store_rc rc)
{
    if (rc == STORE_OK)
        return;
    log_limited(c->node->options.log, LOG_ERR,
                "JetStream could not mark a stream in \"%s\": %s. It tries again", c->node->dir,
                store_rc_text(rc));
    if (!c->ended && c->stored->marks_timer.slot == 0)
        js_node_arm(c->node, &c->stored->marks_timer, AFTER_ERROR, save_marks, c->node->clustered);
}

static void save_marks(void *clustered)
{
    BLOCKING_EXEMPT(SYNC_FOR_REPAIR);
    const struct js_clustered *c = clustered;
    save_marks_later(c, stream_marks_save(c->node->stream_marks));
}

void js_stored_set_mark(const struct js_clustered *c, const struct stream_assignment *s,
                        enum stream_mark kind, bool on)
{
    save_marks_later(
        c, stream_mark_set(c->node->stream_marks, kind, s->config.name, js_time_ns(s->created), on));
}

void js_stored_sync_marks(const struct js_clustered *c)
{
    BLOCKING_EXEMPT(SYNC_FOR_LIFECYCLE);
    save_marks_later(c, stream_marks_sync(c->node->stream_marks));
}

bool js_stored_had_log(const struct js_clustered *c)
{
    return c->stored->had_log;
}

/* ---- Raft logs that are ahead of the table ---- */

static bool has_stored_log(const struct clustered_stored *d, const struct asset_group *g)
{
    return group_has_log(g) && names_get(&d->unnamed, g->name) != NULL;
}

void js_stored_find_unassigned_raft_logs(struct js_clustered *c)
{
    struct clustered_stored *d = c->stored;
    size_t stored = 0, assigned = 0;
    for (size_t i = 0; i < d->unnamed.count; i++) {
        slice name = d->unnamed.items[i].name;
        stored += slice_starts(name, SLICE_LIT("S-")) || slice_starts(name, SLICE_LIT("C-"));
    }
    for (struct meta_walk w = {.table = c->table}; meta_walk_next(&w);) {
        assigned += has_stored_log(d, &w.stream->now->group);
        for (size_t i = 0; i < w.stream->consumers.count; i++) {
            const struct asset_consumer *k = w.stream->consumers.items[i].value;
            assigned += k->now != NULL && has_stored_log(d, &k->now->group);
        }
    }
    d->has_unknown_log = assigned < stored;
}

bool js_stored_has_unassigned_raft_log(const struct js_clustered *c)
{
    return c->stored->has_unknown_log;
}

/* ---- one stream ---- */

bool js_clustered_runs_here(const struct js_clustered *c, const struct asset_group *g)
{
    return asset_group_has(g, slice_str(c->self)) || group_lingers(g, slice_str(c->self));
}

bool js_stored_was_for_other_volume(const struct js_clustered *c)
{
    return !c->stored->reviewed && js_cluster_had_other_volume(c->node->cluster);
}

/* Sets MARK_AWAY on a stream that was assigned here while this server ran on another volume. The other
 * members record this volume after the review, so only the mark shows a later start which streams are
 * missing. A replicated stream is marked even if it has a directory, which an interrupted start may have
 * created; one fsync at the end of the review covers all of those. A server that gives up a blank cluster
 * learns of its streams after the review. */
static void mark_if_away(const struct js_clustered *c, const struct meta_change *m)
{
    const struct stream_assignment *s = m->stream;
    bool reviewed = c->stored->reviewed, replicated = group_has_log(&s->group);
    if (m->consumer != NULL || m->effect != META_RUN || !js_cluster_had_other_volume(c->node->cluster) ||
        (reviewed && c->rebuilt == NULL) || !(s->recovered || s->predates_start) ||
        s->config.storage != STORE_FILE)
        return;
    if (!replicated && js_copy_find_directory(c, m->account, s->config.name) == COPY_YES)
        return;
    js_stored_set_mark(c, s, MARK_AWAY, true);
    if (reviewed || !replicated)
        js_stored_sync_marks(c);
}

/* Sets aside the consumers that the table lacks, of a stream that is about to open. */
static void review_consumers(struct js_clustered *c, struct js_account *a, const struct asset_stream *s)
{
    struct found_consumer *all = stored_read_consumers(js_stored(a), s->name);
    for (const struct found_consumer *f = all; f != NULL; f = f->next) {
        const struct asset_name name = {s->account, s->name, f->name};
        if (f->config.direct || meta_engine_consumer(s, f->name) != NULL)
            continue;
        const struct copy_evidence e = js_copy_of_stray_consumer(c, &name);
        const struct copy_verdict v = copy_judge(&e);
        if (v.reason == COPY_OBSOLETE)
            /* It logs a failure. */
            (void)js_remove(c->node, &(struct js_removal){.why = v.removal, .name = name});
    }
    stored_free_consumers(all);
}

/* Deletes a stored stream or sets it aside, according to `why`. Returns false if the directory is still in
 * place. */
static bool remove_stream(struct js_clustered *c, const struct stored_copy *copy, enum js_removal_reason why)
{
    const struct stream_assignment *old = copy->old;
    enum store_rc rc = js_remove(c->node, &(struct js_removal){.why = why, .name = copy->name});
    if (rc != STORE_OK && rc != STORE_NOT_FOUND) /* The storage may just have repeated a failed removal. */
        return false;
    /* The log of its Raft group has messages too. */
    if (js_removal_deletes(why) && old != NULL && js_time_ns(old->created) == copy->created &&
        old->group.name.len > 0)
        /* It logs a failure. */
        (void)js_remove(c->node, &(struct js_removal){.why = why, .group = old->group.name});
    return true;
}

static void review_again(void *clustered);

void js_stored_review_later(struct js_clustered *c)
{
    if (!c->ended && c->stored->review_timer.slot == 0)
        js_node_arm(c->node, &c->stored->review_timer, AFTER_ERROR, review_again, c);
}

/* Logs why a stored stream has to wait, and starts whatever can end that wait. */
static void begin_wait(struct js_clustered *c, const struct stored_copy *copy, struct copy_verdict v)
{
    const struct asset_name *name = &copy->name;
    char text[COPY_TEXT_MAX];
    if (v.reason == COPY_AWAITS_DISK)
        log_limited_key(
            c->node->options.log, LOG_ERR, name->stream,
            "JetStream cannot read \"%s/%.*s/streams/%.*s/meta.inf\": %s. The stream waits for that",
            c->node->dir, ROOT_TEXT(name->account), ROOT_TEXT(name->stream), store_rc_text(copy->rc));
    else
        log_dbg(c->node->options.log, "JetStream '%.*s > %.*s': %s", ROOT_TEXT(name->account),
                ROOT_TEXT(name->stream), js_copy_explain(c, v, text));
    if (v.reason == COPY_AWAITS_DISK)
        js_stored_review_later(c);
    if (v.reason == COPY_AWAITS_MARKS)
        js_clustered_lost_goal(c);
    if (v.reason == COPY_AWAITS_CONSUMERS)
        js_clustered_resume_restore(c, meta_engine_stream(c->table, name->account, name->stream));
}

bool js_stored_review(struct js_clustered *c, const struct asset_name *name,
                      const struct stream_assignment *old)
{
    struct js_account *a = js_account_find(c->node, name->account);
    struct stored_copy copy = {.name = *name, .old = old};
    const struct copy_evidence e = js_copy_of_directory(c, &copy);
    const struct copy_verdict v = copy_judge(&e);
    if (v.reason == COPY_OBSOLETE)
        return remove_stream(c, &copy, v.removal);
    if (v.action == COPY_WAIT)
        begin_wait(c, &copy, v);
    if (v.action == COPY_RUN && e.state == COPY_STORED && e.table.is_current && a != NULL)
        review_consumers(c, a, meta_engine_stream(c->table, name->account, name->stream));
    return v.action != COPY_WAIT;
}

/* ---- all stored streams ---- */

static bool review_stream_directory(void *ctx, slice account, slice stream)
{
    struct js_clustered *c = ctx;
    const struct js_account *a = js_account_find(c->node, account);
    const struct asset_stream *s = meta_engine_stream(c->table, account, stream);
    if (memmem(stream.ptr, stream.len, SET_ASIDE_KEPT, sizeof SET_ASIDE_KEPT - 1) != NULL)
        log_wrn(c->node->options.log,
                "JetStream does not use \"%s/%.*s/streams/%.*s\", which it could not set aside. Move or "
                "remove it",
                c->node->dir, ROOT_TEXT(account), ROOT_TEXT(stream));
    if (stream.ptr[0] == '.' || js_restore_is_running(c->node, account, stream))
        return true;
    if (a != NULL && names_get(&a->streams, stream) != NULL) {
        /* A stream that founds a Raft group has waited for a current table. */
        if (s != NULL && s->stopped == NULL && a->state == JS_ACCOUNT_ON &&
            group_founder(&s->now->group, slice_str(c->self)))
            js_clustered_run_with_consumers(c, s);
        return true;
    }
    if (js_stored_review(c, &(struct asset_name){.account = account, .stream = stream}, NULL) && s != NULL &&
        s->stopped == NULL && js_clustered_runs_here(c, &s->now->group) && a != NULL &&
        a->state == JS_ACCOUNT_ON)
        js_clustered_run_with_consumers(c, s); /* The stream has waited for this review. */
    return true;
}

/* Removes the stored Raft groups that no assignment has named since the start, provided that the table is
 * current. */
static void review_unnamed_logs(struct js_clustered *c)
{
    struct clustered_stored *d = c->stored;
    const struct copy_evidence e = js_copy_of_stray_log(c);
    const struct copy_verdict v = copy_judge(&e);
    if (v.reason != COPY_OBSOLETE)
        return;
    for (size_t i = 0; i < d->unnamed.count; i++)
        /* It logs a failure. */
        (void)js_remove(c->node, &(struct js_removal){.why = v.removal, .group = d->unnamed.items[i].name});
    free(d->unnamed.items);
    d->unnamed = (struct names){0};
    files_free_list(&d->groups);
    d->groups = (struct files_list){0};
}

static void review_all(struct js_clustered *c)
{
    review_unnamed_logs(c);
    enum store_rc rc = root_each(&c->node->root, "streams", review_stream_directory, c);
    if (rc != STORE_OK)
        log_err(c->node->options.log, "JetStream could not read the directory \"%s\": %s", c->node->dir,
                store_rc_text(rc));
}

/* Repeats review_all after a disk error. It does nothing while the table is not current, because the first
 * review_all is then still to come. */
static void review_again(void *clustered)
{
    struct js_clustered *c = clustered;
    if (c->stored->current && (!c->settled || c->staging || c->failed))
        js_stored_review_later(c);
    else if (c->stored->current)
        review_all(c);
}

void js_stored_note_group(struct js_clustered *c, const struct meta_change *m)
{
    const struct asset_group *g = m->consumer != NULL ? &m->consumer->group : &m->stream->group;
    if (m->effect != META_REMOVED && js_clustered_runs_here(c, g))
        names_take(&c->stored->unnamed, g->name);
    mark_if_away(c, m);
    js_holder_note(c, m);
}

static void advance_startup_review(void *ctx)
{
    struct js_clustered *c = ctx;
    struct clustered_stored *d = c->stored;
    struct net_loop *l = c->node->api_loop;
    if (js_cluster_meta(c->node->cluster) == NULL)
        return;
    bool reported = c->settled && !c->staging && !c->failed;
    if (!d->current && reported && js_clustered_has_all_commits(c)) {
        d->current = true;
        js_holder_close_rolled_back_streams(c);
        js_clustered_run_missing_consumers(c);
        review_all(c);
        bool was_replaced = js_stored_was_for_other_volume(c);
        if (was_replaced)
            js_stored_sync_marks(c);
        d->reviewed = true;
        if (was_replaced)
            /* The replicas' assignments no longer count as incomplete, now that the review has ended. */
            js_clustered_run_replicas_again(c);
        js_holder_report(c);
        for (struct meta_walk w = {.table = c->table}; meta_walk_next(&w);)
            js_clustered_sweep(c, w.stream);
    }
    bool waits = js_adopt_step(c, d->current && reported) || !d->current;
    if (!waits || l->now - c->node->began >= JS_EARLY_NS) {
        for (struct js_account *a = c->node->accounts; a != NULL; a = a->next)
            js_early_end(a);
    }
    /* The timer repeats requests and announcements that may have been lost. */
    if (waits && d->timer.slot == 0)
        net_arm(l, &d->timer, l->now + RETRY_INTERVAL, advance_startup_review, c);
}

void js_stored_wake(struct js_clustered *c)
{
    JS_ASSERT_API_LOOP(c->node);
    struct clustered_stored *d = c->stored;
    struct net_loop *l = c->node->api_loop;
    if (d == NULL || c->ended || (d->current && js_adopt_is_complete(c)))
        return;
    net_arm(l, &d->timer, l->now, advance_startup_review, c);
}

bool js_stored_is_current(const struct js_clustered *c)
{
    return c->stored->current;
}

bool js_stored_is_reviewed(const struct js_clustered *c)
{
    return c->stored->reviewed;
}

/* ---- lifecycle ---- */

/* Completes a delete that a crash has cut short. */
static bool remove_hidden(void *ctx, slice account, slice stream)
{
    const struct store_root *r = ctx;
    char path[DISK_PATH_MAX];
    if (stream.ptr[0] == '.' &&
        root_asset_path(r, &(struct asset_name){.account = account, .stream = stream}, path))
        (void)files_remove_tree(r->disk, path); /* The next start tries again. */
    return true;
}

void js_stored_open(struct js_clustered *c)
{
    JS_ASSERT_API_LOOP(c->node);
    struct store_root *r = &c->node->root;
    char dir[DISK_PATH_MAX], path[DISK_PATH_MAX];
    struct clustered_stored *d = c->stored = must_calloc(1, sizeof *d);
    (void)root_each(r, "streams", remove_hidden, r); /* review_all reports a failure of the same listing. */
    /* No Raft groups are stored, or the disk fails, in which case the meta group fails to start. */
    if (!root_path(r, dir, "%.*s/_js_", ROOT_TEXT(c->node->options.system_account)) ||
        files_list_dir(r->disk, dir, &d->groups) != STORE_OK)
        return;
    d->had_log = files_path(path, dir, "_meta_/peers.idx") && root_has(r, path);
    for (size_t i = 0; i < d->groups.count; i++) {
        char *name = d->groups.names[i];
        if (d->groups.is_dir[i])
            names_put(&d->unnamed, slice_str(name), name);
    }
}

void js_stored_end(struct js_clustered *c)
{
    if (c->stored == NULL)
        return;
    net_disarm(c->node->api_loop, &c->stored->timer);
    net_disarm(c->node->api_loop, &c->stored->marks_timer);
    net_disarm(c->node->api_loop, &c->stored->review_timer);
}

void js_stored_free(struct js_clustered *c)
{
    stream_marks_free(c->node->stream_marks);
    c->node->stream_marks = NULL;
    if (c->stored == NULL)
        return;
    free(c->stored->unnamed.items);
    files_free_list(&c->stored->groups);
    free(c->stored);
}
