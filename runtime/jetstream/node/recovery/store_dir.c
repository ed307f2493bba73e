#include "base/arena.h"
#include "base/errtext.h"
#include "jetstream/assignments/apply_logs.h"
#include "jetstream/directory/confirmed.h"
#include "jetstream/node/recovery/recovery.h"
#include "store/storage_edit.h"

#include <errno.h>

#define SYNC_TRIES 3

_Static_assert((int)OWNER_ERROR_MAX <= (int)JS_NODE_ERROR_MAX, "js_node_new passes its buffer on");

static bool is_empty(struct disk *d, const char *dir)
{
    SCOPED_FILES list = {0};
    bool empty = files_list_dir(d, dir, &list) == STORE_OK;
    for (size_t i = 0; empty && i < list.count; i++)
        empty = strcmp(list.names[i], DIR_LOCK_FILE) == 0 || strcmp(list.names[i], ROOT_STAGING) == 0;
    return empty;
}

static bool has_journal(const struct js_node *n)
{
    SCOPED_FILES list = {0};
    bool has = false, listed = files_list_dir(n->options.env->disk, n->dir, &list) == STORE_OK;
    for (size_t i = 0; listed && !has && i < list.count; i++)
        has = slice_starts(slice_str(list.names[i]), SLICE_LIT(JOURNAL_PREFIX));
    return has;
}

static int move_account_in(const struct js_node *n, slice account)
{
    char from[DISK_PATH_MAX], to[DISK_PATH_MAX], streams[DISK_PATH_MAX];
    struct disk *d = n->options.env->disk;
    struct disk_stat st;
    if ((size_t)snprintf(from, sizeof from, "%s/%.*s", n->options.dir, LOG_SLICE(account)) >= sizeof from ||
        (size_t)snprintf(to, sizeof to, "%s/%.*s", n->dir, LOG_SLICE(account)) >= sizeof to ||
        !files_path(streams, from, "streams") || disk_stat(d, streams, &st) != 0 || !st.is_dir)
        return 0;
    log_inf(n->options.log, "Moving the streams of account '%.*s' into \"%s\"", LOG_SLICE(account), n->dir);
    int rc = disk_rename(d, from, to);
    return rc < 0 ? rc : disk_sync_dir(d, n->dir);
}

/* Returns the shortest of a few fsyncs in ns, or a negative value on failure. */
static int64_t time_sync(const struct js_node *n, const char *path)
{
    struct disk_file *f;
    struct env *env = n->options.env;
    int64_t best = INT64_MAX;
    int rc = disk_open(env->disk, path, DISK_WRITE | DISK_CREATE | DISK_TRUNC, &f);
    if (rc < 0)
        return rc;
    for (unsigned i = 0; i < SYNC_TRIES && rc == 0; i++) {
        int64_t began = env_mono_ns(env);
        rc = disk_pwrite(f, "x", 1, i) == 1 ? disk_sync(f) : -EIO;
        int64_t took = env_mono_ns(env) - began;
        best = took < best ? took : best;
    }
    disk_close(f);
    (void)disk_unlink(env->disk, path); /* A leftover file is harmless. */
    return rc < 0 ? rc : best;
}

void js_store_dir_log_fsync(const struct js_node *n)
{
    char path[DISK_PATH_MAX];
    int64_t ns = files_path(path, n->dir, ".sync") ? time_sync(n, path) : -1;
    if (ns >= 0)
        log_inf(n->options.log, "  Disk sync:       %.2f ms", (double)ns / 1e6);
}

static int move_accounts_in(const struct js_node *n)
{
    const struct accounts *t = accounts_now(n->options.accounts);
    int rc = 0;
    if (t == NULL || !is_empty(n->options.env->disk, n->dir))
        return 0;
    for (size_t i = 0; rc == 0 && accounts_at(t, i) != NULL; i++)
        rc = move_account_in(n, accounts_at(t, i)->name);
    return rc;
}

static bool fail(const struct js_node *n, const char *what, int rc, char err[256])
{
    char cause[ERRTEXT_MAX];
    snprintf(err, 256, "%.40s: \"%.145s\": %s", what, n->dir, errtext(rc, cause));
    return false;
}

static struct store_owner owner_of(const struct js_node *n)
{
    const struct js_node_options *o = &n->options;
    return (struct store_owner){.member = o->clustering.on,
                                .server = o->server,
                                .cluster = o->clustering.on ? o->clustering.name : SLICE_EMPTY,
                                .domain = o->domain,
                                .system_account = o->system_account};
}

bool js_store_dir_open(struct js_node *n, char err[OWNER_ERROR_MAX])
{
    struct disk *d = n->options.env->disk;
    struct disk_stat st;
    int rc = files_errno(files_make_dirs(d, n->dir, false));
    if (rc < 0)
        return fail(n, "could not create storage directory", rc, err);
    if (disk_stat(d, n->dir, &st) == 0 && !st.is_dir)
        return fail(n, "could not open storage directory", -ENOTDIR, err);
    rc = dir_lock_take(&n->writer.lock, d, n->dir);
    if (rc == -EWOULDBLOCK) {
        snprintf(err, 256, "storage directory \"%.200s\" is in use by another process", n->dir);
        return false;
    }
    if (rc < 0)
        return fail(n, "storage directory is not writable", rc, err);
    if (!dir_lock_is_held(&n->writer.lock))
        log_wrn(n->options.log,
                "Storage directory \"%s\" cannot be locked: make sure that no other server uses it", n->dir);
    rc = move_accounts_in(n);
    return rc == 0 || fail(n, "could not move accounts into", rc, err);
}

bool js_store_dir_survey(struct js_node *n, struct owner_survey *found, char err[OWNER_ERROR_MAX])
{
    const struct store_owner self = owner_of(n);
    n->root = (struct store_root){.disk = n->options.env->disk, .dir = n->dir, .keys = n->options.keys};
    owner_survey_free(found);
    if (!owner_survey(&n->root, self.system_account, found, err))
        return false;
    found->before_replay = n->writer.storage == NULL && has_journal(n);
    if (found->before_replay && found->recorded && found->owner.member && found->bound == 0)
        /* A power cut may have left these stores only in the journal. */
        found->bound = storage_count_new_stores(n->root.disk, n->dir);
    return confirmed_admits(confirmed_changes(&n->root, found, &self, n->options.confirm_change), &n->root,
                            found, &self, err);
}

static void warn(void *log, const char *line)
{
    log_wrn((struct log *)log, "%s", line);
}

static bool make_changes(struct js_node *n, struct confirmed c, struct owner_survey *found,
                         char err[OWNER_ERROR_MAX])
{
    const struct store_owner self = owner_of(n);
    struct store_change change = {.root = &n->root, .found = *found, .now = js_node_wall(n)};
    if (c.single || c.server || c.cluster || c.system_account)
        log_wrn(n->options.log, "JetStream changes its store as confirm_change says: \"%.*s\"",
                LOG_SLICE(n->options.confirm_change));
    bool ok = (!c.single || apply_logs(&change, warn, n->options.log)) && confirmed_apply(c, &change, &self);
    *found = change.found;
    if (!ok)
        memcpy(err, change.err, OWNER_ERROR_MAX);
    return ok && (n->options.confirm_change.len == 0 || owner_admits(&n->root, found, &self, err));
}

bool js_store_dir_claim(struct js_node *n, struct owner_survey *found, char err[OWNER_ERROR_MAX])
{
    const struct store_owner self = owner_of(n);
    n->root.storage = n->writer.storage;
    n->root.random = n->shards[0].host.random;
    n->root.random_ctx = n->shards[0].host.random_ctx;
    /* The first segment cancels skipped edits, so it precedes the witness. */
    bool has_segment = storage_begin(n->writer.storage);
    const struct confirmed confirmed = confirmed_changes(&n->root, found, &self, n->options.confirm_change);
    if (!make_changes(n, confirmed, found, err))
        return false;
    if (self.member && slice_eq(found->owner.server, self.server))
        n->former_server = arena_copy(n->arena, found->owner.former_server);
    if (found->recorded && found->owner.server.len > 0 && !slice_eq(found->owner.domain, self.domain))
        log_wrn(n->options.log,
                "The JetStream domain has changed from \"%.*s\" to \"%.*s\". Streams, consumers and MQTT "
                "sessions stay",
                LOG_SLICE(found->owner.domain), LOG_SLICE(self.domain));
    enum store_rc rc =
        arena_failed(n->arena) ? STORE_NO_MEMORY : owner_claim(&n->root, found, &self, js_node_wall(n));
    if (rc == STORE_OK) /* A store without streams may be cloned for another member. */
        rc = volume_open(&n->volume, &n->root,
                         confirmed.single || (self.member && !slice_eq(found->owner.server, self.server)));
    if (rc == STORE_OK && n->volume.id[0] != '\0' && n->options.knows_volume != NULL)
        n->options.knows_volume(n->options.knows_volume_ctx, slice_str(n->volume.id), true);
    n->writer.has_started = rc == STORE_OK;
    if (rc == STORE_OK && !self.member)
        owner_record_previous_encryption_key(&n->root);
    if (rc == STORE_OK && has_segment)
        store_run_begin(&n->writer.run, n->writer.storage);
    return rc == STORE_OK || fail(n, "could not record the owner of", files_errno(rc), err);
}

enum store_rc js_store_dir_end_rename(struct js_node *n)
{
    const struct store_owner self = owner_of(n);
    return owner_write(&n->root, &self);
}
