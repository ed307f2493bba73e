#include "jetstream/node/clustered/clustered_restored.h"

#include "base/must.h"
#include "jetstream/assignments/group_builder.h"
#include "jetstream/config/consumer_settings.h"
#include "jetstream/node/clustered/clustered_api.h"
#include "jetstream/node/clustered/clustered_goals.h"
#include "jetstream/node/clustered/clustered_meta.h"
#include "jetstream/node/clustered/clustered_run.h"
#include "jetstream/node/clustered/clustered_stored.h"
#include "jetstream/node/recovery/recovery.h"

#define RESEND_INTERVAL NS_PER_SECOND
/* bytes for the group and the client that the meta leader adds */
#define ASSIGNMENT_ROOM ((size_t)64 << 10)

/* A consumer name that a restore has yet to settle: the backup has it, a client has asked for it, or both. An
 * entry without a name stands for a failed restore whose stream is still assigned. Its `request` is the name
 * of the stream's group. */
struct clustered_restored_consumer {
    struct clustered_restored_consumer *next;
    struct codec_out request; /* for the backup's consumer; empty if the backup has none */
    int64_t created;          /* creation time of the stream */
    int64_t refused;          /* creation time of the client's consumer, or STORE_TIME_NONE */
    int64_t resend_at;        /* the earliest time at which `request` is sent again */
    slice account, stream, consumer;
    uint8_t bytes[];
};

/* ---- requesting the restored consumers ---- */

static void drop(struct clustered_restored_consumer **at)
{
    struct clustered_restored_consumer *b = *at;
    *at = b->next;
    free(b->request.ptr);
    free(b);
}

static bool awaits_restored_consumers(const struct js_clustered *c, const struct stream_assignment *s)
{
    for (const struct clustered_restored_consumer *b = c->restored->consumers; b != NULL; b = b->next) {
        if (b->created == js_time_ns(s->created) && b->request.len > 0 && slice_eq(b->stream, s->config.name))
            return true;
    }
    return false;
}

/* If the table has all consumers of a restored stream, updates the stream's marker files to say that the
 * restore is complete, and runs the stream if it has waited for that. */
static void finish_restore_if_complete(struct js_account *a, slice, const struct js_args *stream)
{
    struct js_clustered *c = a->node->clustered;
    const struct asset_stream *s =
        c->ended ? NULL : meta_engine_stream(c->table, a->account->name, stream->name);
    if (s == NULL || js_time_ns(s->now->created) != stream->number ||
        js_restore_is_running(c->node, s->account, s->name))
        return;
    enum copy_fact marked = js_stored_find_mark(c, s->now, MARK_CONSUMERS);
    if (awaits_restored_consumers(c, s->now) || marked == COPY_NO)
        return;
    if (marked == COPY_YES) {
        js_stored_set_mark(c, s->now, MARK_RESTORED, true);
        js_stored_set_mark(c, s->now, MARK_CONSUMERS, false);
        js_stored_sync_marks(c);
    }
    if (js_stored_find_mark(c, s->now, MARK_CONSUMERS) == COPY_NO)
        js_clustered_name_freed(a, s->name, STORE_TIME_NONE);
    else
        js_stored_review_later(c);
}

static void queue_restore_check(struct js_clustered *c, slice account, slice stream, int64_t created)
{
    struct js_account *a = js_account_find(c->node, account);
    if (a != NULL)
        js_call_api(a, "", finish_restore_if_complete, (struct js_args){.name = stream, .number = created});
}

static void finish_restored_consumer(struct js_clustered *c, struct clustered_restored_consumer **at)
{
    queue_restore_check(c, (*at)->account, (*at)->stream, (*at)->created);
    drop(at);
}

/* Sends the meta leader what the table still lacks. Returns false if it lacks nothing. */
static bool send_requests(struct js_clustered *c, struct clustered_restored_consumer *b)
{
    const struct asset_stream *s = meta_engine_stream(c->table, b->account, b->stream);
    if (s == NULL || s->now == NULL || js_time_ns(s->now->created) != b->created)
        return false;
    if (b->consumer.len == 0) {
        /* The stream may have moved to another Raft group since the restore. */
        if (!slice_eq(s->now->group.name, codec_out_slice(&b->request)))
            return false;
        if (!js_stored_is_current(c))
            return true;
        struct js_failure why = {0};
        const struct js_task t = {
            .kind = JS_STREAM_RESTORE, .account = b->account, .stream = b->stream, .created = b->created};
        js_fail_text(&why, JS_ERR_STREAM_RESTORE, "%s", "the restore was interrupted");
        js_clustered_failed(c, &t, &why);
        return true;
    }
    const struct consumer_assignment *k = meta_engine_consumer(s, b->consumer);
    bool refused = k != NULL && js_time_ns(k->created) == b->refused;
    bool missing = b->request.len > 0 && (k == NULL || refused);
    if (refused)
        js_clustered_delete_consumer(c, b->account, b->stream, b->consumer, b->refused);
    if (missing && c->node->api_loop->now >= b->resend_at) {
        /* The meta leader needs seconds for a large state, and repeats must not pile up there. */
        b->resend_at = c->node->api_loop->now + (int64_t)(b->request.len / (2 << 20)) * RESEND_INTERVAL;
        js_clustered_publish(c, SLICE_LIT(CLUSTERED_CREATE_CONSUMER), SLICE_EMPTY,
                             codec_out_slice(&b->request));
    }
    return refused || missing;
}

static void send_all_requests(void *ctx)
{
    struct js_clustered *c = ctx;
    for (struct clustered_restored_consumer **at = &c->restored->consumers; *at != NULL;) {
        if (send_requests(c, *at))
            at = &(*at)->next;
        else
            finish_restored_consumer(c, at);
    }
    net_disarm(c->node->api_loop, &c->restored->timer);
    if (c->restored->consumers != NULL)
        js_node_arm(c->node, &c->restored->timer, RESEND_INTERVAL, send_all_requests, c);
}

/* Returns the link to the entry, or the end of the list. */
static struct clustered_restored_consumer **find(struct js_clustered *c, slice account,
                                                 const struct stream_assignment *s, slice consumer)
{
    struct clustered_restored_consumer **at = &c->restored->consumers;
    while (*at != NULL && !(slice_eq((*at)->consumer, consumer) && slice_eq((*at)->stream, s->config.name) &&
                            slice_eq((*at)->account, account) && (*at)->created == js_time_ns(s->created)))
        at = &(*at)->next;
    return at;
}

/* Finds or adds the entry for a restored consumer, and returns the list pointer that points to it. */
static struct clustered_restored_consumer **
find_or_add_entry(struct js_clustered *c, slice account, const struct stream_assignment *s, slice consumer)
{
    struct clustered_restored_consumer **at = find(c, account, s, consumer);
    if (*at != NULL)
        return at;
    struct clustered_restored_consumer *b =
        must_calloc(1, sizeof(*b) + account.len + s->config.name.len + consumer.len);
    uint8_t *to = b->bytes;
    b->created = js_time_ns(s->created);
    b->refused = STORE_TIME_NONE;
    b->account = bytes_keep(&to, account);
    b->stream = bytes_keep(&to, s->config.name);
    b->consumer = bytes_keep(&to, consumer);
    b->request = js_out();
    *at = b;
    return at;
}

/* Refuses a consumer that a client created during the restore. The meta leader replies "stream not found", as
 * a standalone server would. The consumer is recorded for deletion. */
static void refuse(struct js_clustered *c, slice account, const struct stream_assignment *s,
                   const struct consumer_assignment *k)
{
    const struct js_task t = {.kind = JS_CONSUMER_CREATE,
                              .account = account,
                              .stream = s->config.name,
                              .consumer = k->name,
                              .created = js_time_ns(k->created)};
    struct clustered_restored_consumer *b = *find_or_add_entry(c, account, s, k->name);
    struct js_failure why = {0};
    if (b != NULL)
        b->refused = t.created;
    js_fail(&why, JS_ERR_STREAM_NOT_FOUND);
    js_clustered_failed(c, &t, &why);
}

bool js_clustered_restore_intercepts(struct js_clustered *c, const struct meta_change *m)
{
    JS_ASSERT_API_LOOP(c->node);
    const struct consumer_assignment *k = m->consumer;
    struct clustered_restored_consumer **at = find(c, m->account, m->stream, k->name);
    bool removed = m->effect == META_REMOVED;
    bool restoring =
        js_restore_created(c->node, m->account, m->stream->config.name) == js_time_ns(m->stream->created);
    bool awaited = *at != NULL && (*at)->request.len > 0;
    /* The meta leader could not check a work queue's new consumer for an overlap with the backup's. */
    awaited |= m->stream->config.retention == RETENTION_WORKQUEUE && m->old_consumer == NULL &&
               !k->recovered && !k->config.direct && !k->config.sourcing &&
               awaits_restored_consumers(c, m->stream);
    bool refused = *at != NULL && (*at)->refused == js_time_ns(k->created);
    /* Only a client's request has a subject. The assignment of a restored consumer has none. */
    if (!removed && (refused || (restoring && !k->recovered) || (awaited && k->subject.len > 0))) {
        refuse(c, m->account, m->stream, k);
        send_all_requests(c);
        return true;
    }
    /* This server never ran the refused consumer, and any files of that name belong to the backup's
     * consumer. */
    if (refused) {
        send_all_requests(c);
        return true;
    }
    if (*at != NULL)
        finish_restored_consumer(c, at);
    return false;
}

/* Returns whether a member of the meta group is unknown, or does not support large log entries. */
static bool has_older_member(const struct js_clustered *c)
{
    const struct raft_status s = js_group_state(js_cluster_meta(c->node->cluster));
    for (uint32_t i = 0; i < s.peers.count; i++) {
        const struct js_peer *p = js_peers_find(js_cluster_peers(c->node->cluster), s.peers.ids[i]);
        if (p == NULL || !p->is_midge)
            return true;
    }
    return false;
}

/* Keeps the request for a consumer. Returns false on allocation failure. Sets *why if the meta leader would
 * refuse the request for its size. */
static bool prepare_consumer_request(struct js_clustered *c, const struct asset_stream *s,
                                     const struct found_consumer *k, struct js_failure *why)
{
    struct js_failure excess = {0};
    struct clustered_restored_consumer **at = find_or_add_entry(c, s->account, s->now, k->name);
    if (*at == NULL)
        return false;
    (*at)->request.len = 0;
    bool with_state = group_has_log(&s->now->group);
    slice state = with_state ? codec_out_slice(&k->state) : SLICE_EMPTY;
    size_t json = meta_consumer_request_write(&(*at)->request, s, k->name, k->created, &k->config, state);
    if (!codec_out_ok(&(*at)->request)) {
        drop(at);
        return false;
    }
    /* The assignment's other members shift the bytes, which changes a little how well they compress. */
    size_t size = (*at)->request.len + (*at)->request.len / 64;
    if (!meta_entry_fits(size + ASSIGNMENT_ROOM, json + ASSIGNMENT_ROOM, has_older_member(c), &excess))
        js_fail_text(why, JS_ERR_STREAM_RESTORE,
                     "consumer \"%.*s\" is %s; restore the stream with one replica", LOG_SLICE(k->name),
                     excess.text);
    return true;
}

/* Settles the consumers that were assigned while the stream was not open. The restore has taken them out of
 * the view. On the meta leader that includes proposals, which are not applied yet and may still run. */
static void settle_early_consumers(struct js_clustered *c, const struct asset_stream *s)
{
    const struct asset_stream *seen = meta_engine_stream(js_clustered_table(c), s->account, s->name);
    for (size_t i = 0; seen != NULL && seen->now != NULL && i < seen->consumers.count; i++) {
        const struct asset_consumer *k = seen->consumers.items[i].value;
        const struct meta_change shown = {
            .effect = META_RUN, .account = s->account, .stream = seen->now, .consumer = k->now};
        if (k->now != NULL && c->lead != NULL)
            js_clustered_update_view(c, &shown);
    }
    for (size_t i = 0; i < s->consumers.count; i++) {
        const struct asset_consumer *k = s->consumers.items[i].value;
        const struct clustered_restored_consumer *b = *find(c, s->account, s->now, k->name);
        if (k->now != NULL && (b == NULL || b->refused != js_time_ns(k->now->created)))
            refuse(c, s->account, s->now, k->now);
    }
}

static void drop_all_of(struct js_clustered *c, const struct asset_stream *s)
{
    for (struct clustered_restored_consumer **at = &c->restored->consumers; *at != NULL;) {
        if (*at == *find(c, s->account, s->now, (*at)->consumer))
            drop(at);
        else
            at = &(*at)->next;
    }
}

/* Lets a restored, open stream join its Raft group, and requests its consumers. Returns false if it cannot.
 * It sets *why unless an allocation has failed. */
static bool announce_restored_stream(struct js_clustered *c, struct js_account *a, slice name,
                                     const struct found_consumer *consumers, struct js_failure *why)
{
    JS_ASSERT_API_LOOP(c->node);
    const struct asset_stream *s = meta_engine_stream(c->table, a->account->name, name);
    if (s == NULL || s->now == NULL)
        return true; /* The stream is being removed. */
    for (const struct found_consumer *f = consumers; f != NULL; f = f->next) {
        if (!prepare_consumer_request(c, s, f, why) || why->error != JS_OK) {
            drop_all_of(c, s);
            return false;
        }
    }
    const struct meta_change change = {
        .effect = META_RUN, .account = s->account, .stream = s->now, .member = true};
    if (group_has_log(&s->now->group) && !js_clustered_want(c, &change, false))
        return false;
    meta_engine_note_restored(c->table, s->account, name);
    settle_early_consumers(c, s);
    queue_restore_check(c, s->account, name, js_time_ns(s->now->created));
    send_all_requests(c);
    return true;
}

static void check_consumer_settings(const struct js_clustered *c, const struct js_restore_report *r,
                                    struct js_failure *why)
{
    for (const struct found_consumer *f = r->consumers; f != NULL && why->error == JS_OK; f = f->next) {
        if (consumer_needs_midge(&f->config) &&
            !js_clustered_on_midge(c, r->account->account->name, r->stream))
            placement_refuse_settings(why);
    }
}

/* Requests the meta leader to remove a stream whose restore has failed in this process, and retries until the
 * stream is gone. */
static void remove_failed_restore(struct js_account *a, slice stream, int64_t created)
{
    struct js_clustered *c = a->node->clustered;
    const struct asset_stream *s = c->ended ? NULL : meta_engine_stream(c->table, a->account->name, stream);
    if (s == NULL || js_time_ns(s->now->created) != created ||
        *find(c, s->account, s->now, SLICE_EMPTY) != NULL)
        return;
    log_wrn(c->node->options.log,
            "JetStream removes stream '%.*s > %.*s', because its restore was not completed",
            LOG_SLICE(s->account), LOG_SLICE(stream));
    struct clustered_restored_consumer *b = *find_or_add_entry(c, s->account, s->now, SLICE_EMPTY);
    if (b != NULL)
        codec_out_put(&b->request, s->now->group.name);
    else
        js_clustered_lost_goal(c);
    js_node_arm(c->node, &c->restored->timer, RESEND_INTERVAL, send_all_requests, c);
}

void js_clustered_on_restore(const struct js_restore_report *r, struct js_failure *why)
{
    struct js_clustered *c = r->account->node->clustered;
    const struct js_task task = {.kind = JS_STREAM_RESTORE,
                                 .account = r->account->account->name,
                                 .stream = r->stream,
                                 .created = r->created};
    switch (r->stage) {
    case JS_RESTORE_UNPACKED:
        check_consumer_settings(c, r, why);
        return;
    case JS_RESTORE_OPENED:
        if (!announce_restored_stream(c, r->account, r->stream, r->consumers, why) && why->error == JS_OK)
            js_fail(why, JS_ERR_INSUFFICIENT_RESOURCES); /* The meta leader deletes the stream. */
        return;
    case JS_RESTORE_FAILED:
        log_wrn(c->node->options.log, "Stream restore failed for '%.*s > %.*s': %s", LOG_SLICE(task.account),
                LOG_SLICE(r->stream), why->text);
        js_clustered_failed(c, &task, why);
        remove_failed_restore(r->account, r->stream, r->created);
        return;
    case JS_RESTORE_RELEASED:
        js_clustered_name_freed(r->account, r->stream, r->created);
    }
}

/* ---- interrupted restores ---- */

void js_clustered_resume_restore(struct js_clustered *c, const struct asset_stream *s)
{
    struct js_account *a = js_account_find(c->node, s->account);
    bool failed = false, unreadable = false;
    if (a == NULL || !js_stored_is_current(c))
        return;
    struct stored_account stored = js_stored(a);
    stored.no_memory = &failed;
    stored.unreadable = &unreadable;
    struct js_failure excess = {0};
    struct found_consumer *all = stored_read_consumers(stored, s->name);
    for (struct found_consumer *f = all; f != NULL && !failed && !unreadable; f = f->next) {
        if (!f->config.direct && meta_engine_consumer(s, f->name) == NULL)
            failed =
                !js_load_restored_again(a, &s->now->config, f) || !prepare_consumer_request(c, s, f, &excess);
    }
    stored_free_consumers(all);
    if (excess.error != JS_OK) /* The request is repeated, because the other members may yet be upgraded. */
        log_err(c->node->options.log, "JetStream stream '%.*s > %.*s': %s", LOG_SLICE(s->account),
                LOG_SLICE(s->name), excess.text);
    if (failed) {
        js_clustered_lost_goal(c);
        return;
    }
    if (unreadable) { /* Without that consumer, an interest stream would drop its messages. */
        js_stored_review_later(c);
        return;
    }
    queue_restore_check(c, s->account, s->name, js_time_ns(s->now->created));
    send_all_requests(c);
}

bool js_clustered_is_restore_incomplete(const struct js_clustered *c, const struct stream_assignment *s)
{
    return names_get(&c->restored->unrestored, s->group.name) != NULL;
}

void js_clustered_keep_unrestored_offline(struct js_account *a, slice stream, int64_t created)
{
    struct js_clustered *c = a->node->clustered;
    const struct asset_stream *s = c->ended ? NULL : meta_engine_stream(c->table, a->account->name, stream);
    if (s == NULL || s->now == NULL || js_time_ns(s->now->created) != created ||
        js_clustered_is_restore_incomplete(c, s->now))
        return;
    slice group = s->now->group.name;
    char *name = must_malloc(group.len + 1);
    names_put(&c->restored->unrestored, slice_make(memcpy(name, slice_ptr(group), group.len), group.len),
              name);
    js_clustered_run_again(c, s);
}

/* ---- assignments that wait for their name ---- */

/* Runs the assignment that has waited for a stream name to become free. `former->name` is the name, and
 * `former->number` the creation time of the stream that has left. */
static void run_awaited(struct js_account *a, slice, const struct js_args *former)
{
    struct js_clustered *c = a->node->clustered;
    slice account = a->account->name, name = former->name;
    const struct asset_stream *s = c->ended ? NULL : meta_engine_stream(c->table, account, name);
    if (s != NULL && js_time_ns(s->now->created) != former->number && names_get(&a->streams, name) == NULL &&
        asset_group_has(&s->now->group, slice_str(c->self)))
        js_clustered_run_with_consumers(c, s);
}

void js_clustered_name_freed(struct js_account *a, slice stream, int64_t created)
{
    js_call_api(a, "", run_awaited, (struct js_args){.name = stream, .number = created});
}

void js_clustered_drop_restored(struct js_clustered *c)
{
    JS_ASSERT_API_LOOP(c->node);
    net_disarm(c->node->api_loop, &c->restored->timer);
    while (c->restored->consumers != NULL)
        drop(&c->restored->consumers);
    for (size_t i = 0; i < c->restored->unrestored.count; i++)
        free(c->restored->unrestored.items[i].value);
    free(c->restored->unrestored.items);
    c->restored->unrestored = (struct names){0};
}
