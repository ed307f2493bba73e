#include "jetstream/config/tier_settings.h"
#include "jetstream/stream/runs.h"
#include "jetstream/node/control/control.h"
#include "base/must.h"
#include "jetstream/node/hosted/hosted_log.h"

#include <errno.h>

#define CACHE ((size_t)16 << 20)
#define LARGE (UINT64_C(16) << 20) /* A recovery counts as large from this many bytes of files. */

struct js_store_opening {
    struct js_open_job job;
    struct hosted_stream *stream;
    struct js_shard *shard;
    struct file_store_options options;
    struct store_host host;
    struct codec_out meta;
    /* One buffer with the directory's path and its NUL, the stream's name and the account's name. */
    struct codec_out names;
    struct store *store;
    enum store_rc rc; /* The error if `store` is NULL, or STORE_OK if the job has not run. */
    void (*fn)(void *ctx);
    void *ctx;
};

static void log_line(void *ctx, int level, const char *line)
{
    const struct js_store_opening *f = ctx;
    js_log_line(f->shard, level, log_stream(f->options.keys.info, f->options.name), line);
}

static void free_opening(struct js_store_opening *f)
{
    if (f->store != NULL)
        (void)store_close(f->store, js_shard_wall(f->shard)); /* Its contents are not needed any more. */
    if (f->host.port != NULL)
        storage_port_free(f->host.port);
    if (f->host.cache != NULL)
        store_cache_free(f->host.cache);
    free(f->meta.ptr);
    free(f->names.ptr);
    free(f);
}

/* The job polls its port itself, and needs no notification. */
static void notify(void *)
{
}

/* [a thread of its own] */
static void work(void *ctx)
{
    struct js_store_opening *f = ctx;
    f->rc = file_store_open(&f->options, &f->store);
    if (f->rc != STORE_OK)
        f->store = NULL;
}

/* Hands the opened store to the stream. If the shard has stopped and released the stream, it closes the store
 * instead. */
static void finish(void *ctx)
{
    struct js_store_opening *f = ctx;
    struct hosted_stream *h = f->stream;
    void (*fn)(void *) = f->fn;
    void *to = f->ctx;
    if (f->shard->stopped) {
        free_opening(f);
        fn(to);
        return;
    }
    h->control->opened_store = f;
    fn(to);
    hosted_stream_resume(h);
}

static struct js_store_opening *prepare(struct hosted_stream *h, const struct stream_config *c,
                                        int64_t created)
{
    struct js_shard *s = h->shard;
    struct js_store_opening *f = must_calloc(1, sizeof *f);
    size_t dir = strlen(h->dir) + 1;
    *f = (struct js_store_opening){
        .stream = h, .shard = s, .host = s->host, .meta = js_out(), .names = MUST_OUT};
    f->options = hosted_store_options(h, c, created, &f->meta);
    codec_out_put(&f->names, slice_make(h->dir, dir));
    codec_out_put(&f->names, slice_str(h->name));
    codec_out_put(&f->names, h->account->name);
    f->host.over = &s->over;
    f->host.port = storage_port_new(s->node->writer.storage, notify, NULL);
    f->host.cache = store_cache_new(CACHE);
    if (!codec_out_ok(&f->meta)) {
        free_opening(f);
        return NULL;
    }
    slice names = slice_from(codec_out_slice(&f->names), dir);
    f->options.host = &f->host;
    f->options.hooks = (struct store_hooks){.ctx = f, .log = log_line};
    f->options.dir = (const char *)f->names.ptr;
    f->options.name = slice_make(names.ptr, strlen(h->name));
    f->options.keys.info = slice_from(names, strlen(h->name));
    return f;
}

static bool is_new(struct disk *disk, const char *dir)
{
    char path[DISK_PATH_MAX];
    struct disk_stat st;
    return files_path(path, dir, "meta.inf") && disk_stat(disk, path, &st) == -ENOENT;
}

bool hosted_stream_is_large_recovery(const struct hosted_stream *h)
{
    char msgs[DISK_PATH_MAX], path[DISK_PATH_MAX];
    struct disk *disk = h->shard->node->options.env->disk;
    SCOPED_FILES list = {0};
    uint64_t bytes = 0;
    if (h->dir == NULL || !files_path(msgs, h->dir, "msgs") || !file_store_takes_long(disk, h->dir))
        return false;
    bool listed = files_list_dir(disk, msgs, &list) == STORE_OK;
    for (size_t i = 0; listed && i < list.count && bytes < LARGE; i++) {
        struct disk_stat st;
        if (files_path(path, msgs, list.names[i]) && disk_stat(disk, path, &st) == 0)
            bytes += st.size;
    }
    return bytes >= LARGE;
}

bool hosted_stream_slow_open(struct hosted_stream *h, const struct stream_config *c, int64_t created,
                             void (*fn)(void *ctx), void *ctx)
{
    JS_ASSERT_OWNER(h->shard);
    struct js_shard *s = h->shard;
    struct disk *disk = s->node->options.env->disk;
    if (c->storage != STORE_FILE || h->dir == NULL || h->control->opened_store != NULL)
        return false;
    bool takes_long = file_store_takes_long(disk, h->dir);
    if (!takes_long && !is_new(disk, h->dir))
        return false;
    struct js_store_opening *f = prepare(h, c, created);
    if (f == NULL)
        return false;
    /* Only a standalone stream without a tier is surely new. Others may have existed in an earlier run. */
    if (!takes_long && s->node->clustered == NULL && !stream_wants_tier(c))
        stream_mark_created_in_this_server_run(h->engine);
    f->fn = fn;
    f->ctx = ctx;
    hosted_stream_pause(h);
    f->job = (struct js_open_job){.shard = s, .recovers = takes_long, .work = work, .done = finish, .ctx = f};
    js_open_job_submit(&f->job);
    return true;
}

enum store_rc hosted_stream_take_store(struct hosted_stream *h, const struct store_hooks *hooks,
                                       struct store **store)
{
    struct js_store_opening *f = h->control->opened_store;
    *store = NULL;
    if (f == NULL)
        return STORE_OK;
    enum store_rc rc = f->rc;
    *store = f->store;
    if (f->store != NULL)
        file_store_move(f->store, &h->shard->host, hooks, h->shard->loop->el);
    f->store = NULL;
    h->control->opened_store = NULL;
    free_opening(f);
    return rc;
}
