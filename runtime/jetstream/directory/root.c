#include "jetstream/directory/root.h"

#include "base/sync_exemption.h"
#include "jetstream/config/consumer_config.h"
#include "jetstream/config/document.h"
#include "jetstream/config/stream_store.h"
#include "jetstream/directory/account_dirs.h"
#include "jetstream/directory/known_consumers.h"
#include "jetstream/directory/known_streams.h"
#include "jetstream/directory/run_marks.h"
#include "raft/replay.h"

#include <stdarg.h>
#include <errno.h>
#include <stdio.h>

#define REPLAY_CACHE ((size_t)8 << 20)

/* ---- paths ---- */

bool root_is_name(slice s)
{
    return s.len > 0 && s.len <= JS_NAME_MAX && memchr(s.ptr, '/', s.len) == NULL &&
           memchr(s.ptr, '\0', s.len) == NULL && !slice_eq_str(s, ".") && !slice_eq_str(s, "..");
}

bool root_path(const struct store_root *r, char out[DISK_PATH_MAX], const char *fmt, ...)
{
    char rest[DISK_PATH_MAX];
    va_list args;
    va_start(args, fmt);
    int len = vsnprintf(rest, sizeof rest, fmt, args);
    va_end(args);
    return len >= 0 && len < DISK_PATH_MAX && files_path(out, r->dir, rest);
}

bool root_asset_path(const struct store_root *r, const struct asset_name *a, char out[DISK_PATH_MAX])
{
    if (!account_dir_is_usable(a->account))
        return false;
    if (a->stream.len == 0)
        return root_path(r, out, "%.*s", ROOT_TEXT(a->account));
    if (a->consumer.len == 0)
        return root_is_name(a->stream) &&
               root_path(r, out, "%.*s/streams/%.*s", ROOT_TEXT(a->account), ROOT_TEXT(a->stream));
    return root_is_name(a->stream) && root_is_name(a->consumer) &&
           root_path(r, out, "%.*s/streams/%.*s/obs/%.*s", ROOT_TEXT(a->account), ROOT_TEXT(a->stream),
                     ROOT_TEXT(a->consumer));
}

bool root_has(const struct store_root *r, const char *path)
{
    struct disk_stat st;
    return disk_stat(r->disk, path, &st) == 0;
}

bool root_lacks(const struct store_root *r, const char *path)
{
    struct disk_stat st;
    int rc = disk_stat(r->disk, path, &st);
    return rc == -ENOENT || rc == -ENOTDIR;
}

bool root_ignores_case(const struct store_root *r)
{
    char path[DISK_PATH_MAX];
    return root_path(r, path, ".SNAP-STAGING") && root_has(r, path);
}

static bool is_ascii(slice name)
{
    for (size_t i = 0; i < name.len; i++) {
        if (name.ptr[i] >= 0x80)
            return false;
    }
    return true;
}

bool root_has_case_or_unicode_collision(const struct store_root *r, const struct asset_name *name)
{
    char path[DISK_PATH_MAX];
    SCOPED_FILES list = {0};
    slice own = name->consumer.len > 0 ? name->consumer : name->stream;
    if (own.len == 0 || (is_ascii(own) && !root_ignores_case(r)) || !root_asset_path(r, name, path) ||
        !root_has(r, path))
        return false;
    *strrchr(path, '/') = '\0';
    bool is_twin = files_list_dir(r->disk, path, &list) == STORE_OK;
    for (size_t i = 0; is_twin && i < list.count; i++)
        is_twin = !slice_eq_str(own, list.names[i]);
    return is_twin;
}

void root_clean_staging(const struct store_root *r)
{
    char dir[DISK_PATH_MAX], path[DISK_PATH_MAX];
    SCOPED_FILES list = {0};
    bool listed = root_path(r, dir, ROOT_STAGING) && files_list_dir(r->disk, dir, &list) == STORE_OK;
    for (size_t i = 0; listed && i < list.count; i++) {
        if (slice_starts(slice_str(list.names[i]), SLICE_LIT(ROOT_OWN_PREFIX)) ||
            strcmp(list.names[i], ROOT_HELD_EDITS) == 0 || strcmp(list.names[i], KNOWN_STREAMS_NAME) == 0 ||
            strcmp(list.names[i], KNOWN_CONSUMERS_NAME) == 0 || run_mark_is_named(list.names[i]) ||
            !files_path(path, dir, list.names[i]))
            continue;
        if (list.is_dir[i]) /* The next start tries again after a failure. */
            (void)files_remove_tree(r->disk, path);
        else
            (void)disk_unlink(r->disk, path);
    }
}

/* Writes the directory that holds `path`, which has a slash, and returns the last name. */
static const char *split(const char *path, char parent[DISK_PATH_MAX])
{
    const char *slash = strrchr(path, '/');
    snprintf(parent, DISK_PATH_MAX, "%.*s", (int)(slash - path), path);
    return slash + 1;
}

/* Returns true if this failure to list an account's directory may hide streams. lost+found is exempt, because
 * it belongs to root. */
static bool failure_may_hide_streams(const char *account, enum store_rc rc)
{
    return files_trouble(rc) && rc != files_rc(-ENOTDIR) && strcmp(account, "lost+found") != 0;
}

static enum store_rc each(const struct store_root *r, const char *child, root_each_fn fn, void *ctx, bool all)
{
    SCOPED_BUF accounts = {0};
    enum store_rc rc = account_dirs_list(r, &accounts);
    if (!all && accounts.len > 0 && !accounts.failed)
        rc = STORE_OK;
    bool more = rc == STORE_OK;
    for (const char *account = NULL; more && (account = account_dirs_next(&accounts, account)) != NULL;) {
        char path[DISK_PATH_MAX];
        SCOPED_FILES names = {0};
        enum store_rc listed = root_path(r, path, "%s/%s", account, child)
                                   ? files_list_dir(r->disk, path, &names)
                                   : STORE_NOT_FOUND;
        if (all && failure_may_hide_streams(account, listed))
            rc = listed;
        for (size_t j = 0; listed == STORE_OK && more && j < names.count; j++)
            more = !names.is_dir[j] || fn(ctx, slice_str(account), slice_str(names.names[j]));
    }
    return rc;
}

enum store_rc root_each(const struct store_root *r, const char *child, root_each_fn fn, void *ctx)
{
    return each(r, child, fn, ctx, false);
}

enum store_rc root_each_or_fail(const struct store_root *r, const char *child, root_each_fn fn, void *ctx)
{
    return each(r, child, fn, ctx, true);
}

/* ---- meta.inf ---- */

struct document {
    char dir[DISK_PATH_MAX];
    struct hash_key sum_key;
    struct meta_file file;
};

static struct store_keys keys_of(const struct store_root *r, const struct asset_name *a)
{
    struct store_keys keys = r->keys;
    keys.info = a->account;
    return keys;
}

/* The caller frees `d->file` in any case. */
static enum meta_fault read_document(const struct store_root *r, const struct asset_name *a,
                                     struct document *d)
{
    char context[2 * JS_NAME_MAX + 2];
    const struct store_keys keys = keys_of(r, a);
    bool stream = a->consumer.len == 0;
    d->file = (struct meta_file){.fault_rc = STORE_NOT_FOUND};
    if (!root_asset_path(r, a, d->dir) || root_lacks(r, d->dir))
        return META_MISSING;
    d->sum_key = stream ? hash_key_of(a->stream) : hash_key_consumer(a->stream, a->consumer);
    snprintf(context, sizeof context, "%.*s%s%.*s", ROOT_TEXT(a->stream), stream ? "" : ".",
             ROOT_TEXT(a->consumer));
    return meta_read(r->disk, d->dir, &d->sum_key, true, &keys, slice_str(context), &d->file);
}

static enum store_rc rc_of(enum meta_fault fault, const struct document *d)
{
    return fault == META_GOOD ? STORE_OK : d->file.fault_rc != STORE_OK ? d->file.fault_rc : STORE_CORRUPT;
}

enum meta_fault root_read_stream(const struct store_root *r, const struct asset_name *a, int64_t *created,
                                 struct stream_config *config)
{
    struct document d;
    struct js_failure why = {0};
    enum meta_fault fault = read_document(r, a, &d);
    if (fault == META_GOOD && !stream_meta_read(buf_view(&d.file.json), false, created, config, &why))
        fault = META_UNREADABLE;
    meta_free(&d.file);
    return fault;
}

enum store_rc root_load_stream(const struct store_root *r, const struct asset_name *a, int64_t *created,
                               struct stream_config *config)
{
    struct document d;
    struct js_failure why = {0};
    enum store_rc rc = rc_of(read_document(r, a, &d), &d);
    if (rc == STORE_OK && !stream_meta_read(buf_view(&d.file.json), false, created, config, &why))
        rc = why.error == JS_ERR_INSUFFICIENT_RESOURCES ? STORE_NO_MEMORY : STORE_CORRUPT;
    meta_free(&d.file);
    return rc;
}

/* These write the changed document to `out`, or nothing if it needs no change. They refuse to change a
 * document with unknown members, which would be lost. */
static enum store_rc edit_stream(slice json, int64_t new_created, struct codec_out *out)
{
    struct stream_config c;
    struct js_failure why = {0};
    int64_t created;
    bool known = stream_meta_read(json, true, &created, &c, &why);
    if (!known && !stream_meta_read(json, false, &created, &c, &why))
        return STORE_CORRUPT;
    bool changes = c.num_replicas > 1 || new_created != STORE_TIME_NONE;
    c.num_replicas = 1;
    if (changes && known)
        stream_meta_write(out, new_created != STORE_TIME_NONE ? new_created : created, &c);
    stream_config_free(&c);
    return changes && !known ? STORE_BAD_STATE : STORE_OK;
}

static enum store_rc edit_consumer(slice json, struct codec_out *out)
{
    struct consumer_config c;
    struct js_failure why = {0};
    int64_t created;
    slice name;
    bool known = consumer_meta_read(json, true, &created, &name, &c, &why);
    if (!known && !consumer_meta_read(json, false, &created, &name, &c, &why))
        /* A consumer with unreadable metadata is left as it is, because no server runs it. */
        return STORE_OK;
    bool changes = c.num_replicas > 1;
    c.num_replicas = 0;
    if (changes && known)
        consumer_meta_write(out, created, name, &c);
    consumer_config_free(&c);
    return changes && !known ? STORE_BAD_STATE : STORE_OK;
}

enum store_rc root_settle_edits(const struct store_root *r, const char *path)
{
    if (r->storage == NULL)
        return STORE_OK;
    struct storage_port *port = storage_port_new(r->storage, NULL, NULL);
    int rc = storage_settle_edits(port, path);
    storage_port_free(port);
    return files_rc(rc);
}

static enum store_rc edit(const struct store_root *r, const struct asset_name *a, int64_t created)
{
    struct document d;
    SCOPED_OUT out = js_out();
    enum store_rc rc = rc_of(read_document(r, a, &d), &d);
    slice json = buf_view(&d.file.json);
    if (rc == STORE_OK)
        rc = a->consumer.len > 0 ? edit_consumer(json, &out) : edit_stream(json, created, &out);
    if (rc == STORE_OK && !codec_out_ok(&out))
        rc = STORE_NO_MEMORY;
    if (rc == STORE_OK && out.len > 0)
        rc = meta_write(r->disk, d.dir, &d.sum_key, d.file.encrypted ? &d.file.key : NULL, r->random,
                        r->random_ctx, codec_out_slice(&out));
    meta_free(&d.file);
    return rc;
}

enum store_rc root_make_unreplicated(const struct store_root *r, const struct asset_name *a, int64_t created)
{
    char dir[DISK_PATH_MAX], obs[DISK_PATH_MAX];
    SCOPED_FILES list = {0};
    if (!root_asset_path(r, a, dir) || !files_path(obs, dir, "obs"))
        return STORE_INVALID;
    enum store_rc rc = root_settle_edits(r, dir);
    if (rc == STORE_OK)
        rc = files_list_dir(r->disk, obs, &list);
    for (size_t i = 0; !files_trouble(rc) && rc != STORE_BAD_STATE && i < list.count; i++) {
        const struct asset_name consumer = {a->account, a->stream, slice_str(list.names[i])};
        rc = list.is_dir[i] ? edit(r, &consumer, STORE_TIME_NONE) : STORE_OK;
    }
    /* A consumer with damaged metadata does not run anywhere, and must not hold up its stream. */
    return files_trouble(rc) || rc == STORE_BAD_STATE ? rc : edit(r, a, created);
}

/* ---- the journal ---- */

enum store_rc root_open_stream(const struct store_root *r, const struct asset_name *a,
                               const struct store_hooks *hooks, const struct store_limits *limits,
                               struct root_store *out)
{
    struct document d;
    struct stream_config c = {0};
    struct js_failure why = {0};
    int64_t created;
    *out = (struct root_store){.host = {.disk = r->disk,
                                        .port = storage_port_new(r->storage, NULL, NULL),
                                        .cache = store_cache_new(REPLAY_CACHE),
                                        .random = r->random,
                                        .random_ctx = r->random_ctx}};
    if (out->host.port == NULL || out->host.cache == NULL)
        return STORE_NO_MEMORY;
    enum store_rc rc = rc_of(read_document(r, a, &d), &d);
    if (rc == STORE_OK && !stream_meta_read(buf_view(&d.file.json), false, &created, &c, &why))
        rc = STORE_CORRUPT;
    if (rc == STORE_OK) {
        struct file_store_options o = {.host = &out->host,
                                       .dir = d.dir,
                                       .name = a->stream,
                                       .limits = limits != NULL ? *limits : stream_limits(&c),
                                       .hooks = hooks != NULL ? *hooks : (struct store_hooks){.ctx = NULL},
                                       .block_size = stream_block_size(&c, 0, d.file.encrypted),
                                       .first_seq = c.first_seq,
                                       .compress = c.compression == COMPRESSION_S2,
                                       .track_subjects = true,
                                       .has_peers = c.num_replicas > 1,
                                       .is_copy = c.has_mirror || c.sources.count > 0,
                                       .allow_schedules = c.allow_msg_schedules,
                                       .now = INT64_MIN};
        /* The store is opened with its current cipher, so that it is not converted. */
        if (d.file.encrypted) {
            o.keys = keys_of(r, a);
            o.keys.cipher = d.file.key.cipher;
        }
        rc = file_store_open(&o, &out->store);
    }
    stream_config_free(&c);
    meta_free(&d.file);
    return rc;
}

enum store_rc root_close_stream(struct root_store *s)
{
    enum store_rc rc = s->store != NULL ? store_close(s->store, INT64_MIN) : STORE_OK;
    if (s->host.cache != NULL)
        store_cache_free(s->host.cache);
    storage_port_free(s->host.port);
    return rc;
}

enum store_rc root_stream_state(const struct store_root *r, const struct asset_name *a,
                                struct store_state *state)
{
    struct root_store s;
    enum store_rc rc = root_open_stream(r, a, NULL, NULL, &s);
    if (rc == STORE_OK)
        store_state(s.store, state);
    enum store_rc closed = root_close_stream(&s);
    return rc != STORE_OK ? rc : closed;
}

/* Opening a store replays its part of the journal. */
enum store_rc root_replay_stream(const struct store_root *r, const struct asset_name *a)
{
    char dir[DISK_PATH_MAX];
    if (!root_asset_path(r, a, dir))
        return STORE_INVALID;
    if (r->storage == NULL)
        return STORE_OK;
    struct storage_port *port = storage_port_new(r->storage, NULL, NULL);
    bool has_claims = storage_has_claims(port, dir);
    storage_port_free(port);
    return has_claims ? root_stream_state(r, a, &(struct store_state){0}) : STORE_OK;
}

static int replay_group(const struct store_root *r, struct storage_port *port, const char *dir, slice group)
{
    BLOCKING_EXEMPT(SYNC_FOR_LIFECYCLE);
    struct raft_files files;
    bool fresh;
    if (!storage_has_claims(port, dir))
        return 0;
    int rc = raft_files_open(&files, r->disk, dir, group, &fresh);
    if (rc == 0)
        rc = raft_replay(&files, port);
    raft_files_close(&files);
    return rc;
}

enum store_rc root_replay_groups(const struct store_root *r, slice system_account)
{
    BLOCKING_EXEMPT(SYNC_FOR_LIFECYCLE);
    char parent[DISK_PATH_MAX], dir[DISK_PATH_MAX];
    SCOPED_FILES list = {0};
    if (!root_path(r, parent, "%.*s/_js_", ROOT_TEXT(system_account)))
        return STORE_INVALID;
    struct storage_port *port = storage_port_new(r->storage, NULL, NULL);
    enum store_rc rc = files_list_dir(r->disk, parent, &list);
    for (size_t i = 0; rc == STORE_OK && i < list.count; i++) {
        if (list.is_dir[i] && files_path(dir, parent, list.names[i]))
            rc = files_rc(replay_group(r, port, dir, slice_str(list.names[i])));
    }
    storage_port_free(port);
    return rc == STORE_NOT_FOUND ? STORE_OK : rc;
}

/* ---- moving and deleting ---- */

enum store_rc root_move(const struct store_root *r, const char *from, const char *to)
{
    BLOCKING_EXEMPT(SYNC_FOR_LIFECYCLE);
    char old_parent[DISK_PATH_MAX], new_parent[DISK_PATH_MAX];
    split(from, old_parent);
    split(to, new_parent);
    enum store_rc rc = root_settle_edits(r, from);
    if (rc == STORE_OK)
        rc = root_settle_edits(r, to);
    if (rc == STORE_OK)
        rc = files_make_dirs(r->disk, new_parent, true);
    if (rc == STORE_OK)
        rc = files_rc(disk_rename(r->disk, from, to));
    if (rc == STORE_OK)
        rc = files_rc(disk_sync_dir(r->disk, new_parent));
    return rc == STORE_OK ? files_rc(disk_sync_dir(r->disk, old_parent)) : rc;
}

static enum store_rc drop_claims(const struct store_root *r, const char *path)
{
    struct storage_port *port = storage_port_new(r->storage, NULL, NULL);
    int rc = storage_has_claims(port, path) ? storage_claimed(port, path) : 0;
    storage_port_free(port);
    return files_rc(rc);
}

enum store_rc root_delete(const struct store_root *r, const char *path)
{
    BLOCKING_EXEMPT(SYNC_FOR_LIFECYCLE);
    char parent[DISK_PATH_MAX], hidden[DISK_PATH_MAX], name[JS_NAME_MAX + 1];
    enum store_rc rc = root_settle_edits(r, path);
    if (rc != STORE_OK || root_lacks(r, path))
        return rc != STORE_OK ? rc : STORE_NOT_FOUND;
    /* A name of the maximum length loses its last byte to the dot. */
    snprintf(name, sizeof name, ".%s", split(path, parent));
    if (!files_path(hidden, parent, name))
        return STORE_INVALID;
    rc = files_remove_tree(r->disk, hidden);
    if (rc == STORE_OK)
        rc = files_rc(disk_rename(r->disk, path, hidden));
    if (rc == STORE_OK)
        rc = files_rc(disk_sync_dir(r->disk, parent));
    if (rc == STORE_OK)
        rc = files_remove_tree(r->disk, hidden);
    return rc == STORE_OK ? drop_claims(r, path) : rc;
}
