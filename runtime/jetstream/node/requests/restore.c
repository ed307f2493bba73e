#include "base/must.h"
#include "base/sync_exemption.h"
#include "jetstream/api/advisory.h"
#include "jetstream/api/screen.h"
#include "jetstream/config/consumer_settings.h"
#include "jetstream/config/tier_settings.h"
#include "jetstream/directory/stream_mark.h"
#include "jetstream/node/recovery/recovery.h"
#include "jetstream/node/requests/requests.h"
#include "store/backup.h"
#include "store/meta_file.h"
#include "tier/intake.h"
#include "store/storage_hold.h"

#include <limits.h>
#include <sys/param.h>

#define STALL_NS      (5 * NS_PER_SECOND) /* A restore fails after this long without a chunk. */
#define WAITING_MSGS  4096
#define WAITING_BYTES ((size_t)128 << 20)
/* The most bytes that are gathered for one job. Further chunks wait in the restore's queue. */
#define JOB_BYTES_MAX ((size_t)16 << 20)
#define CACHE         ((size_t)16 << 20)

/* Received chunks, and the reply subjects on which they are acknowledged once they are stored. */
struct chunks {
    struct byte_buf data;
    struct byte_buf replies; /* The reply subjects, each preceded by its length as a u32. */
};

/* The state that the unpacking jobs work on. */
struct unpacker {
    char root[DISK_PATH_MAX]; /* The restore's temporary directory, which contains `staging`. */
    char staging[DISK_PATH_MAX];
    char place[DISK_PATH_MAX]; /* The directory in which the unpacked stream ends up. */
    struct codec_out meta;
    struct storage *storage;
    struct store_host host;
    struct restore *restore;
    struct restore_options options;
    enum store_rc rc;
    char why[256];
    int64_t created;
    bool has_positions; /* the backup says how far the sources were read */
    /* A cluster has assigned the stream, so the assignment determines its creation time. */
    bool assigned;
};

struct js_restore {
    struct internal_sub box; /* The queue of chunks. Must be the first member. */
    struct js_node *node;
    struct js_account *account;
    struct js_restoring entry; /* in the node's list */
    js_restore_fn *report;
    char name[JS_NAME_MAX + 1];
    struct codec_out client;
    struct stream_config config;
    struct sub *sub;
    struct chunks waiting, working;
    struct codec_out last_reply;
    uint64_t bytes;
    int64_t start;
    struct net_timer stall;
    struct unpacker unpacker;
    struct js_task task; /* The task that opens the stream after the last chunk. */
    bool busy;           /* A job is running, or the stream is being opened. */
    bool uploads;        /* The jobs upload to a tier, and may wait for it. */
    bool complete;       /* all chunks are here */
    bool finish;         /* The running job is the last one. */
    bool over;           /* no more chunks are taken */
    bool silent;         /* The client gets no reply when the restore ends. */
    bool cancelled;      /* The restore's assignment was removed, so the name may now be another stream's. */
    bool stopped;        /* The server is shutting down. */
    struct js_failure failure;
    char id[JS_ID_LEN];
};

/* ---- jobs: on a thread of the pool ---- */

static enum store_rc open_unpacker(struct unpacker *s)
{
    char journal[DISK_PATH_MAX];
    const struct storage_options so = {.disk = s->host.disk, .dir = journal, .journal_above = UINT_MAX};
    enum store_rc rc = files_path(journal, s->root, "journal") ? files_make_dirs(s->host.disk, journal, false)
                                                               : STORE_INVALID;
    if (rc == STORE_OK)
        rc = files_rc(storage_open(&so, &s->storage));
    if (rc != STORE_OK)
        return rc;
    s->host.port = storage_port_new(s->storage, NULL, NULL);
    s->host.cache = store_cache_new(CACHE);
    return restore_new(&s->options, &s->restore);
}

static void close_unpacker(struct unpacker *s)
{
    BLOCKING_EXEMPT(SYNC_FOR_LIFECYCLE);
    restore_free(s->restore);
    tier_intake_free(s->options.outlet);
    s->options.outlet = NULL;
    if (s->host.port != NULL)
        storage_port_free(s->host.port);
    if (s->storage != NULL)
        storage_close(s->storage);
    if (s->host.cache != NULL)
        store_cache_free(s->host.cache);
    s->restore = NULL;
    s->host.port = NULL;
    s->storage = NULL;
    s->host.cache = NULL;
}

/* Rewrites the unpacked stream's meta.inf. An old backup brings its own metadata: its creation time is kept,
 * unless a cluster has assigned the stream, and its configuration is replaced with that of the request. */
static enum store_rc rewrite_meta(struct unpacker *s)
{
    const struct restore_options *o = &s->options;
    const struct hash_key key = hash_key_of(o->store.name);
    SCOPED_META file = {};
    struct stream_config old;
    struct js_failure why = {0};
    int64_t created;
    enum store_rc rc = STORE_CORRUPT;
    if (meta_read(s->host.disk, s->place, &key, true, &o->store.keys, o->store.name, &file) == META_GOOD &&
        stream_meta_read(buf_view(&file.json), false, &created, &old, &why)) {
        SCOPED_OUT meta = js_out();
        struct stream_config next = {.max_msgs = 0}; /* stream_meta_read fills it in below. */
        stream_config_free(&old);
        s->created = s->assigned ? s->created : created;
        if (stream_meta_read(codec_out_slice(&s->meta), false, &(int64_t){0}, &next, &why)) {
            stream_meta_write(&meta, s->created, &next);
            stream_config_free(&next);
            rc = codec_out_ok(&meta) ? STORE_OK : STORE_NO_MEMORY;
        }
        if (rc == STORE_OK && !slice_eq(codec_out_slice(&meta), buf_view(&file.json)))
            rc = meta_write(s->host.disk, s->place, &key, file.encrypted ? &file.key : NULL, s->host.random,
                            s->host.random_ctx, codec_out_slice(&meta));
    }
    if (files_trouble(file.fault_rc))
        rc = file.fault_rc;
    else if (rc == STORE_CORRUPT && why.error == JS_ERR_INSUFFICIENT_RESOURCES)
        rc = STORE_NO_MEMORY;
    return rc;
}

/* Completes a stream that restore_finish has moved into its place. */
static enum store_rc complete(struct js_restore *r)
{
    enum store_rc rc = rewrite_meta(&r->unpacker);
    if (rc != STORE_OK || !r->unpacker.assigned)
        return rc;
    if (r->config.storage == STORE_MEMORY) /* A memory stream has no directory, so mark its restore. */
        rc = stream_mark_set(r->node->stream_marks, MARK_RESTORED, slice_str(r->name), r->start, true);
    if (rc == STORE_OK)
        rc = stream_mark_set(r->node->stream_marks, MARK_RECEIVING, slice_str(r->name), r->start, false);
    return rc == STORE_OK ? stream_marks_sync(r->node->stream_marks) : rc;
}

static void work(void *ctx)
{
    struct js_restore *r = ctx;
    struct unpacker *s = &r->unpacker;
    if (s->rc == STORE_OK && s->storage == NULL)
        s->rc = files_rc(storage_hold_error(r->node->root.storage, s->place));
    if (s->rc == STORE_OK && s->storage == NULL && s->assigned)
        s->rc = stream_marks_sync(r->node->stream_marks);
    if (s->rc == STORE_OK && s->storage == NULL)
        s->rc = open_unpacker(s);
    if (s->rc == STORE_OK && r->working.data.len > 0)
        s->rc = restore_feed(s->restore, buf_view(&r->working.data));
    if (s->rc == STORE_OK && r->finish)
        s->rc = restore_finish(s->restore);
    if (s->rc == STORE_OK && r->finish && (s->rc = complete(r)) != STORE_OK)
        (void)files_remove_tree(s->host.disk, s->place); /* restore_finish has moved the stream there. */
    if (s->rc == STORE_OK)
        s->has_positions = restore_has_sources(s->restore);
    if (s->rc != STORE_OK && s->why[0] == 0)
        snprintf(s->why, sizeof s->why, "%s",
                 s->restore != NULL && restore_why(s->restore)[0] != 0 ? restore_why(s->restore)
                                                                       : store_rc_text(s->rc));
    if (r->finish || s->rc != STORE_OK)
        close_unpacker(s);
}

static void remove_temporary_files(void *ctx)
{
    struct js_restore *r = ctx;
    close_unpacker(&r->unpacker);
    /* `disk` is NULL if `prepare` has failed. The next start removes any leftover files. */
    if (r->unpacker.host.disk != NULL)
        (void)files_remove_tree(r->unpacker.host.disk, r->unpacker.root);
}

/* [job] Returns whether the account and the server have room for a stream of `bytes`. */
static bool admit(void *ctx, uint64_t, uint64_t bytes)
{
    struct js_restore *r = ctx;
    bool memory = r->config.storage == STORE_MEMORY;
    unsigned tier = usage_tier(r->config.num_replicas);
    int64_t of_server = atomic_load(memory ? &r->node->max_memory : &r->node->max_storage);
    int64_t in_all = atomic_load(memory ? &r->node->memory : &r->node->storage);
    uint64_t local =
        bytes - (r->unpacker.restore != NULL ? MIN(bytes, restore_diverted(r->unpacker.restore)) : 0);
    in_all -= memory ? 0 : tier_service_cached(r->node->options.tier);
    /* A server accepts a message while it is below its limit, so the backed-up stream can have exceeded that
     * limit by one message. */
    int64_t message = atomic_load(&r->node->max_payload);
    in_all -= message > 0 && message < of_server / 10 ? message : of_server / 10;
    return account_usage_check(&r->account->usage, tier, r->config.storage, bytes) == JS_OK &&
           (of_server < 0 || (in_all <= of_server && local <= (uint64_t)of_server - (uint64_t)in_all));
}

/* ---- the end ---- */

/* Frees the restore, after its files were removed and its last job has ended. */
static void free_restore(void *ctx)
{
    struct js_restore *r = ctx;
    buf_free(&r->waiting.data);
    buf_free(&r->waiting.replies);
    buf_free(&r->working.data);
    buf_free(&r->working.replies);
    stream_config_free(&r->config);
    free(r->last_reply.ptr);
    free(r->client.ptr);
    free(r->unpacker.meta.ptr);
    internal_sub_free(&r->box, NULL);
}

static void run_job(struct js_restore *r, void (*fn)(void *ctx), void (*done)(void *ctx))
{
    const struct env_job job = {.work = fn, .done = done, .ctx = r, .waits = r->uploads, .disk = !r->uploads};
    if (env_job(r->node->api_loop->el, &job) < 0) { /* The pool is full, so the job runs on this thread. */
        fn(r);
        done(r);
    }
}

static void report(struct js_restore *r, enum js_restore_stage stage, const struct found_consumer *consumers,
                   struct js_failure *why)
{
    if (r->report != NULL)
        r->report(&(struct js_restore_report){stage, r->account, slice_str(r->name), r->start, consumers},
                  why);
}

static void release(struct js_restore *r)
{
    SLIST_UNLINK(&r->node->restores, &r->entry, next);
    report(r, JS_RESTORE_RELEASED, NULL, &r->failure);
    js_unsubscribe(&r->box, r->account->account, &r->sub, 1);
    net_disarm(r->node->api_loop, &r->stall);
    run_job(r, remove_temporary_files, free_restore);
}

static void end(struct js_restore *r, slice state)
{
    struct js_node *n = r->node;
    bool failed = r->failure.error != JS_OK;
    const struct js_task_result answer = {.failure = failed ? &r->failure : NULL, .state = state};
    const struct js_transfer t = {.account = r->account->account->name,
                                  .stream = slice_str(r->name),
                                  .client = codec_out_slice(&r->client),
                                  .start = r->start,
                                  .reply = codec_out_slice(&r->last_reply),
                                  .answer = &answer,
                                  .created = r->unpacker.created,
                                  .bytes = r->bytes};
    if (failed)
        log_wrn(n->options.log, "Restore for stream '%.*s > %s' failed: %s",
                LOG_SLICE(r->account->account->name), r->name, r->failure.text);
    else
        log_inf(n->options.log, "Completed restore of %llu bytes for stream '%.*s > %s'",
                (unsigned long long)r->bytes, LOG_SLICE(r->account->account->name), r->name);
    if (!failed && r->config.sources.count > 0 && r->config.retention != RETENTION_LIMITS &&
        !r->unpacker.has_positions)
        log_wrn(
            n->options.log,
            "The backup of stream '%.*s > %s' has no positions of its sources. Each resumes after the newest "
            "message that the stream still holds, so acknowledged messages that the origin has kept may be "
            "copied and delivered again",
            LOG_SLICE(r->account->account->name), r->name);
    if (!r->cancelled)
        js_api_restore_ended(n->api, &t, r->silent, js_node_wall(n));
    else
        js_api_restore_dropped(n->api, &t);
    if (failed && !r->cancelled)
        report(r, JS_RESTORE_FAILED, NULL, &r->failure);
    release(r);
}

/* Fails the restore with the reason `what`, and ends it unless a job is still running. With `silent` the
 * client gets no reply. */
static void abort_restore(struct js_restore *r, const char *what, bool silent)
{
    js_fail_text(&r->failure, JS_ERR_STREAM_RESTORE, "restore for stream '%.*s > %s' %s",
                 LOG_SLICE(r->account->account->name), r->name, what);
    r->over = true;
    r->silent = silent;
    if (!r->busy)
        end(r, SLICE_EMPTY);
}

static void on_stall(void *ctx)
{
    abort_restore(ctx, "is stalled", false);
}

static void arm_stall_timer(struct js_restore *r)
{
    struct net_loop *l = r->node->api_loop;
    net_arm(l, &r->stall, l->now + STALL_NS, on_stall, r);
}

/* ---- opening the unpacked stream ---- */

const char *js_restore_dir(const struct js_restore *r)
{
    return r->unpacker.place;
}

static void remove_failed_restore_files(const struct js_restore *r)
{
    const enum store_rc rc = files_remove_tree(r->unpacker.host.disk, r->unpacker.place);
    if (rc != STORE_OK)
        log_err(r->node->options.log,
                "The files of a failed restore stay in %s, and the next start may load them: %s",
                r->unpacker.place, store_rc_text(rc));
}

void js_restore_opened(struct js_restore *r, const struct js_task_result *answer,
                       const struct found_consumer *consumers)
{
    JS_ASSERT_API_LOOP(r->node);
    r->busy = false;
    r->silent |= answer->elsewhere;
    if (answer->failure != NULL) {
        r->failure = *answer->failure;
        remove_failed_restore_files(r);
    } else {
        report(r, JS_RESTORE_OPENED, consumers, &r->failure);
    }
    end(r, answer->state);
}

void js_restore_cancel(struct js_node *n, slice account, slice stream)
{
    struct js_restoring *entry = js_restoring(n, account, stream);
    struct js_restore *r = entry != NULL ? CONTAINER_OF(entry, struct js_restore, entry) : NULL;
    if (r == NULL || r->cancelled)
        return;
    r->cancelled = true;
    abort_restore(r, "was cancelled, because the stream was deleted", true);
}

/* Restoring a consumer creates it, so the same rules hold for its midge.* settings. */
static void check_settings(struct js_restore *r, const struct found_consumer *consumers,
                           struct js_failure *why)
{
    struct account *a = r->account->account;
    struct delivery *d = delivery_on(r->node->options.delivery, r->node->api_loop);
    struct codec_json_pair room[CONSUMER_SETTINGS];
    const struct consumer_config inherited = consumer_settings_of_stream(&r->config, room);
    if (why->error == JS_OK)
        (void)js_screen_allows_restore(codec_out_slice(&r->client), d, a, &inherited, why);
    for (const struct found_consumer *f = consumers; f != NULL && why->error == JS_OK; f = f->next)
        (void)js_screen_allows_restore(codec_out_slice(&r->client), d, a, &f->config, why);
    if (why->error == JS_OK)
        report(r, JS_RESTORE_UNPACKED, consumers, why);
}

static void open_stream(struct js_restore *r)
{
    slice account = r->account->account->name;
    struct catalog_stream *m = catalog_find_stream(r->node->meta, account, slice_str(r->name));
    if (m == NULL || !m->hidden) { /* the account was purged */
        struct js_failure why = {0};
        js_fail(&why, JS_ERR_STREAM_NOT_FOUND);
        js_restore_opened(r, &(struct js_task_result){.failure = &why}, NULL);
        return;
    }
    /* A cluster may have assigned consumers meanwhile. They will be deleted (clustered_restored.c), and must
     * not take the names, the filters or the quota of the backup's. */
    for (size_t i = m->consumers.count; i-- > 0;)
        catalog_consumer_drop(m->consumers.items[i].value);
    struct js_failure why = {0};
    struct found_consumer *consumers = js_load_restored_consumers(r->account, m, r->unpacker.place, &why);
    check_settings(r, consumers, &why);
    if (why.error != JS_OK) {
        stored_free_consumers(consumers);
        js_restore_opened(r, &(struct js_task_result){.failure = &why}, NULL);
        return;
    }
    if (consumers == NULL && r->config.retention == RETENTION_INTEREST &&
        !stream_kind_is_mqtt(stream_kind_of(slice_str(r->name))))
        log_wrn(r->node->options.log,
                "The backup of interest stream '%.*s > %s' has no consumers. If the Go server or an earlier "
                "release made it, the stream drops its messages: restore it with limits retention instead",
                LOG_SLICE(account), r->name);
    if (r->uploads)
        log_inf(
            r->node->options.log,
            "The restored stream '%.*s > %s' begins a new archive. If its tier has later messages than the "
            "backup, `midge tier recover --replace` brings them back",
            LOG_SLICE(account), r->name);
    r->busy = true;
    r->task = (struct js_task){.kind = JS_STREAM_CREATE,
                               .account = account,
                               .stream = slice_str(r->name),
                               .stream_config = r->config,
                               .created = r->unpacker.created};
    struct js_waiter *failed =
        js_task_start(r->node, &r->task, &(struct js_task_extras){.restore = r, .consumers = consumers});
    if (failed != NULL)
        js_waiter_complete(failed);
}

static void note_failure(struct js_restore *r)
{
    const struct unpacker *s = &r->unpacker;
    if (s->rc == STORE_OK || r->failure.error != JS_OK)
        return;
    if (s->rc == STORE_MAX_BYTES)
        js_fail(&r->failure, r->config.storage == STORE_MEMORY ? JS_ERR_MEMORY_RESOURCES_EXCEEDED
                                                               : JS_ERR_STORAGE_RESOURCES_EXCEEDED);
    else
        js_fail_text(&r->failure, JS_ERR_STREAM_RESTORE, "%s", s->why);
}

/* ---- chunks ---- */

static void begin_job(struct js_restore *r);

/* Acknowledges the chunks of the finished job, even after a failure. The reply to the upload's last message
 * reports the error. */
static void acknowledge(struct js_restore *r)
{
    struct byte_reader in = byte_reader_of(buf_view(&r->working.replies));
    while (reader_left(&in) > 0) {
        const struct js_outgoing out = {.to = take_bytes(&in, take_u32(&in))};
        js_shard_send(r->node->api_shard, r->account->account, &out);
    }
    r->working.replies.len = r->working.data.len = 0;
}

static void job_done(void *ctx)
{
    struct js_restore *r = ctx;
    r->busy = false;
    if (r->stopped) {
        remove_temporary_files(r);
        free_restore(r);
        return;
    }
    note_failure(r);
    if (r->over) {
        if (r->finish && r->unpacker.rc == STORE_OK) /* the job has moved the stream into its place */
            remove_failed_restore_files(r);
        end(r, SLICE_EMPTY);
        return;
    }
    acknowledge(r);
    if (r->finish && r->failure.error == JS_OK)
        open_stream(r);
    else if (r->finish)
        end(r, SLICE_EMPTY);
    else if (r->waiting.replies.len > 0 || r->complete)
        begin_job(r);
    else
        arm_stall_timer(r);
}

static void begin_job(struct js_restore *r)
{
    struct chunks t = r->working;
    r->working = r->waiting;
    r->waiting = t;
    r->busy = true;
    r->finish = r->complete;
    if (r->finish && r->unpacker.rc == STORE_OK)
        js_load_set_aside(r->account, slice_str(r->name));
    net_disarm(r->node->api_loop, &r->stall);
    internal_sub_resume(&r->box); /* `waiting` has room again */
    run_job(r, work, job_done);
}

static bool read_chunk(struct internal_sub *box, const struct internal_msg *l)
{
    struct js_restore *r = (struct js_restore *)box;
    if (r->over || r->complete || r->sub == NULL)
        return true;
    if (r->busy && r->waiting.data.len >= JOB_BYTES_MAX)
        return false;
    if (l->reply.len == 0) {
        abort_restore(r, "requires reply subject for each chunk", false);
        return true;
    }
    if (l->data.len == 0) {
        r->complete = true;
        codec_out_put(&r->last_reply, l->reply);
    } else {
        r->bytes += l->data.len;
        if (r->failure.error == JS_OK)
            buf_slice(&r->waiting.data, l->data);
        buf_u32(&r->waiting.replies, (uint32_t)l->reply.len);
        buf_slice(&r->waiting.replies, l->reply);
    }
    if (r->waiting.data.failed || r->waiting.replies.failed) {
        abort_restore(r, "is out of memory", false);
    } else if (!r->busy) {
        begin_job(r);
    }
    return true;
}

/* ---- the beginning ---- */

/* Sets the paths of the restore, and returns false if one is too long. The stream is built in a hidden
 * directory beside its final one, because a rename cannot cross file systems. */
static bool build_paths(struct js_restore *r)
{
    struct unpacker *s = &r->unpacker;
    char account[DISK_PATH_MAX];
    const char *dir = r->node->dir;
    slice name = r->account->account->name;
    if ((size_t)snprintf(account, sizeof account, "%s/%.*s", dir, LOG_SLICE(name)) >= sizeof account ||
        (size_t)snprintf(s->root, sizeof s->root, "%s/streams/.snap-%.*s", account, JS_ID_LEN, r->id) >=
            sizeof s->root ||
        !files_path(s->staging, s->root, "stream"))
        return false;
    return r->config.storage == STORE_MEMORY ? files_path(s->place, s->root, "restored")
                                             : (size_t)snprintf(s->place, sizeof s->place, "%s/streams/%s",
                                                                account, r->name) < sizeof s->place;
}

static bool set_marks(const struct js_restore *r)
{
    struct stream_marks *marks = r->node->stream_marks;
    return stream_mark_set(marks, MARK_RECEIVING, slice_str(r->name), r->start, true) == STORE_OK &&
           (r->config.storage == STORE_MEMORY ||
            stream_mark_set(marks, MARK_CONSUMERS, slice_str(r->name), r->start, true) == STORE_OK);
}

/* If the stream evicts messages to a tier, makes the restore upload them directly. The restore then uses at
 * most half of the free local space. */
static void prepare_tier(struct js_restore *r)
{
    struct restore_options *o = &r->unpacker.options;
    bool compresses = false;
    uint64_t room = UINT64_MAX, total;
    int64_t limit = atomic_load(&r->node->max_storage);
    int64_t left = limit - atomic_load(&r->node->storage) + tier_service_cached(r->node->options.tier);
    r->uploads = stream_evicts_to_tier(&r->config, &compresses);
    if (!r->uploads)
        return;
    (void)disk_space(r->unpacker.host.disk, r->node->dir, &room, &total);
    o->local_max = (limit < 0 ? room : MIN(room, left > 0 ? (uint64_t)left : 0)) / 2;
    o->outlet =
        tier_intake_new(r->node->options.tier, o->account, o->store.name, r->unpacker.place, compresses);
}

static bool prepare(struct js_restore *r, const struct js_task *t)
{
    struct unpacker *s = &r->unpacker;
    const struct js_node_options *o = &r->node->options;
    if (!stream_config_copy(&r->config, &t->stream_config) || !build_paths(r))
        return false;
    s->created = t->created;
    s->assigned = r->node->clustered != NULL;
    stream_meta_write(&s->meta, t->created, &r->config);
    s->host = r->node->api_shard->host;
    s->host.port = NULL;
    s->host.cache = NULL;
    s->options =
        (struct restore_options){.store = {.host = &s->host,
                                           .dir = s->place,
                                           .name = slice_str(r->name),
                                           .meta = codec_out_slice(&s->meta),
                                           .limits = {.allow_ttl = r->config.allow_msg_ttl},
                                           .keys = o->keys,
                                           .block_size = hosted_block_size(r->account->node, &r->config),
                                           .compress = r->config.compression == COMPRESSION_S2,
                                           .track_subjects = true,
                                           .allow_schedules = r->config.allow_msg_schedules,
                                           .now = t->created},
                                 .staging = s->staging,
                                 .account = r->account->account->name,
                                 .for_memory = r->config.storage == STORE_MEMORY,
                                 .has_delete_markers = r->config.subject_delete_marker_ttl > 0,
                                 .admit = admit,
                                 .ctx = r};
    s->options.store.keys.info = r->account->account->name;
    if (!codec_out_ok(&s->meta))
        return false;
    prepare_tier(r);
    return !s->assigned || set_marks(r);
}

static struct js_restore *make(struct js_node *n, struct js_account *a, const struct js_task *t,
                               js_restore_fn *fn)
{
    struct js_restore *r = must_calloc(1, sizeof *r);
    r->node = n;
    r->account = a;
    r->report = fn;
    r->start = t->created;
    r->client = MUST_OUT;
    r->last_reply = MUST_OUT;
    r->unpacker.meta = js_out();
    codec_out_put(&r->client, t->client);
    snprintf(r->name, sizeof r->name, "%.*s", LOG_SLICE(t->stream));
    js_shard_token(n->api_shard, r->id, JS_ID_LEN);
    internal_sub_init(&r->box, n->api_shard->delivery, WAITING_MSGS, WAITING_BYTES, read_chunk);
    r->entry = (struct js_restoring){n->restores, a, r->name, r->start};
    n->restores = &r->entry;
    return r;
}

bool js_restore_begin(struct js_account *a, const struct js_task *t, js_restore_fn *fn,
                      struct codec_out *quoted)
{
    struct js_node *n = a->node;
    JS_ASSERT_API_LOOP(n);
    struct js_restore *r = make(n, a, t, fn);
    char subject[JS_NAME_MAX + 64];
    if (prepare(r, t)) {
        int len =
            snprintf(subject, sizeof subject, "$JS.SNAPSHOT.RESTORE.%s.%.*s", r->name, JS_ID_LEN, r->id);
        slice to = slice_make(subject, (size_t)len);
        struct codec_json_writer w = codec_json_writer_on(quoted);
        codec_json_string(&w, to);
        if (codec_out_ok(quoted))
            r->sub = internal_sub_subscribe(&r->box, a->account, to, SLICE_EMPTY, 0);
    }
    bool ok = r->sub != NULL;
    if (ok) {
        log_inf(n->options.log, "Starting restore for stream '%.*s > %s'", LOG_SLICE(a->account->name),
                r->name);
        arm_stall_timer(r);
    }
    if (!ok)
        release(r);
    return ok;
}

void js_restores_stop(struct js_node *n)
{
    JS_ASSERT_API_LOOP(n);
    while (n->restores != NULL) {
        struct js_restore *r = CONTAINER_OF(n->restores, struct js_restore, entry);
        n->restores = r->entry.next;
        r->over = r->stopped = true;
        if (r->sub != NULL)
            internal_sub_unsubscribe(&r->box, r->account->account, r->sub);
        net_disarm(n->api_loop, &r->stall);
        if (r->busy)
            continue;
        remove_temporary_files(r);
        free_restore(r);
    }
}
