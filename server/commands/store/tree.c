#include "server/commands/store/tree.h"
#include "jetstream/config/consumer_config.h"
#include "net/entropy.h"
#include "base/must.h"
#include "base/terminal_text.h"
#include "base/timestamp.h"
#include "jetstream/directory/account_dirs.h"
#include "tier/stored.h"
#include "server/commands/store/overlay.h"
#include "store/consumer/state_log.h"

#include "base/array.h"

#include <stdckdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>

/* ---- the directory ---- */

void tree_random(void *, void *buf, size_t len)
{
    entropy_fill(buf, len);
}

static int by_place(const void *a, const void *b)
{
    const struct tree_stream *x = a, *y = b;
    int c = strcmp(x->account, y->account);
    return c != 0 ? c : strcmp(x->name, y->name);
}

static bool add_stream(struct tree *t, const char *account, const char *streams, const char *name)
{
    ARRAY_MUST_RESERVE(t->streams, t->cap, t->count + 1, 16);
    char dir[DISK_PATH_MAX];
    if (!files_path(dir, streams, name))
        return false;
    t->streams[t->count++] = (struct tree_stream){must_strdup(account), must_strdup(name), must_strdup(dir)};
    return true;
}

static bool wanted(const char *only, const char *name)
{
    return only == NULL || strcmp(only, name) == 0;
}

/* The streams of an account. Folders with a dot in front are being deleted. */
static bool add_account(struct tree *t, const char *root, const char *account)
{
    char dir[DISK_PATH_MAX], streams[DISK_PATH_MAX];
    SCOPED_FILES l = {};
    if (!files_path(dir, root, account) || !files_path(streams, dir, "streams"))
        return false;
    enum store_rc rc = files_list_dir(t->disk, streams, &l);
    if (rc != STORE_OK)
        return rc == STORE_NOT_FOUND;
    bool ok = true;
    for (size_t i = 0; ok && i < l.count; i++) {
        if (l.is_dir[i] && l.names[i][0] != '.' && wanted(t->opt->stream, l.names[i]))
            ok = add_stream(t, account, streams, l.names[i]);
    }
    return ok;
}

void tree_warn(void *, const char *line)
{
    terminal_printf(stderr, "%s\n", line);
}

int tree_open_storage(struct store_run *run, struct storage **out)
{
    struct storage_options so = {.warn = tree_warn};
    int rc = files_errno(store_run_prepare(run));
    store_run_options(run, &so);
    return rc == 0 ? storage_open(&so, out) : rc;
}

bool tree_open(struct tree *t, const struct tree_options *opt, char why[256])
{
    char root[DISK_PATH_MAX];
    SCOPED_BUF accounts = {0};
    *t = (struct tree){.opt = opt, .disk = overlay_new(disk_posix(), TREE_CHANGE)};
    if (t->disk == NULL || !files_path(root, opt->dir, "jetstream")) {
        snprintf(why, 256, "out of memory, or the name is too long");
        return false;
    }
    struct disk_stat st;
    if (disk_stat(t->disk, root, &st) == 0 && !st.is_dir) {
        snprintf(why, 256, "not a store directory: `jetstream` is a file, as after an unfinished repair");
        return false;
    }
    const struct store_root store = {.disk = t->disk, .dir = root};
    struct store_run run = {.root = &store,
                            .now = (int64_t)time(NULL) * 1000000000,
                            .found = opt->found,
                            .warn = tree_warn,
                            .ctx = opt->found_ctx,
                            .is_dry = true};
    int opened = tree_open_storage(&run, &t->storage); /* The journal may create and remove streams. */
    enum store_rc rc = account_dirs_list(&store, &accounts);
    for (const char *name = NULL; !accounts.failed && (name = account_dirs_next(&accounts, name)) != NULL;) {
        char groups[DISK_PATH_MAX];
        t->has_raft_logs |= root_path(&store, groups, "%s/_js_/_meta_", name) && root_has(&store, groups);
    }
    if (rc != STORE_OK && (accounts.len == 0 || accounts.failed)) {
        snprintf(why, 256,
                 rc == STORE_NOT_FOUND ? "not a store directory: it has no subdirectory `jetstream`"
                                       : "the directory `jetstream` cannot be read");
        return false;
    }
    bool ok = rc == STORE_OK || opt->account != NULL;
    for (const char *name = NULL; ok && (name = account_dirs_next(&accounts, name)) != NULL;) {
        if (wanted(opt->account, name))
            ok = add_account(t, root, name);
    }
    if (!ok || opened < 0) {
        snprintf(why, 256, "%s",
                 ok ? "midge's journal cannot be read" : "a directory of streams cannot be read");
        return false;
    }
    t->host = (struct store_host){.disk = t->disk,
                                  .port = storage_port_new(t->storage, NULL, NULL),
                                  .cache = store_cache_new(TREE_CACHE),
                                  .random = tree_random};
    if (t->count > 0)
        qsort(t->streams, t->count, sizeof t->streams[0], by_place);
    return true;
}

void tree_free_contents(struct tree *t)
{
    for (size_t i = 0; i < t->count; i++) {
        free(t->streams[i].account);
        free(t->streams[i].name);
        free(t->streams[i].dir);
    }
    free(t->streams);
    if (t->host.port != NULL)
        storage_port_free(t->host.port);
    if (t->storage != NULL)
        storage_close(t->storage); /* into the overlay: what it says concerns nobody */
    if (t->host.cache != NULL)
        store_cache_free(t->host.cache);
    if (t->disk != NULL)
        overlay_free(t->disk);
}

/* ---- sizes ---- */

struct sizes {
    struct disk *disk;
    const char *dir;
    uint64_t files;
    uint64_t bytes;
};

static int add_size(void *ctx, const char *name, bool is_dir)
{
    struct sizes *s = ctx;
    char path[DISK_PATH_MAX];
    struct disk_stat st;
    if (!is_dir && files_path(path, s->dir, name) && disk_stat(s->disk, path, &st) == 0) {
        s->files++;
        s->bytes += st.size;
    }
    return 0;
}

uint64_t tree_stream_bytes(struct tree *t, const struct tree_stream *s, uint64_t *files)
{
    char msgs[DISK_PATH_MAX];
    struct sizes sizes = {.disk = t->disk, .dir = msgs};
    if (files_path(msgs, s->dir, "msgs"))
        (void)disk_list(t->disk, msgs, add_size, &sizes); /* a stream without blocks has none */
    *files = sizes.files;
    return sizes.bytes;
}

uint64_t tree_bytes(struct tree *t)
{
    uint64_t files, bytes = 0;
    for (size_t i = 0; i < t->count; i++)
        bytes += tree_stream_bytes(t, &t->streams[i], &files);
    return bytes;
}

/* ---- one stream ---- */

/* What is wrong with a stream's or consumer's metadata. */
static void fault_text(const struct meta_file *m, enum meta_fault fault, char why[1200])
{
    const char *text = "";
    switch (fault) {
    case META_GOOD:
        break;
    case META_MISSING:
        text = "meta.inf is missing";
        break;
    case META_UNREADABLE:
        text = "meta.inf cannot be read";
        break;
    case META_SUM_MISSING:
        text = "meta.sum is missing";
        break;
    case META_SUM_UNREADABLE:
        text = "meta.sum cannot be read";
        break;
    case META_SUM_DIFFERS:
        snprintf(why, 1200, "meta.inf: checksums do not match: meta.sum has \"%s\", the file \"%s\"",
                 m->file_sum, m->real_sum);
        return;
    case META_KEY_LENGTH:
        snprintf(why, 1200, "meta.key: bad key length of %zu", m->key_len);
        return;
    case META_NO_KEY:
        text = "it is encrypted, and no key was given (--key)";
        break;
    case META_WRONG_KEY:
        text = "it is encrypted, and the key given does not open it";
        break;
    case META_UNDECRYPTABLE:
        text = "meta.inf does not decrypt, though meta.key does";
        break;
    }
    snprintf(why, 1200, "%s", text);
}

static enum store_cipher other(enum store_cipher c)
{
    return c == STORE_CIPHER_AES ? STORE_CIPHER_CHACHA : STORE_CIPHER_AES;
}

bool tree_read_meta(struct tree *t, const struct tree_stream *s, struct opened *o, char why[1200])
{
    char json_why[CODEC_JSON_ERROR_MAX];
    slice name = slice_str(s->name);
    struct hash_key sum = hash_key_of(name);
    *o = (struct opened){.tree = t, .where = s};
    o->keys = (struct store_keys){.key = t->opt->key,
                                  .prev_key = t->opt->prev_key,
                                  .cipher = t->opt->cipher,
                                  .info = slice_str(s->account)};
    enum meta_fault fault = meta_read(t->disk, s->dir, &sum, true, &o->keys, name, &o->meta);
    if (fault == META_GOOD && o->meta.foreign && !t->opt->has_cipher) {
        /* As it is, or the whole stream would be converted in memory. */
        o->keys.cipher = other(o->keys.cipher);
        meta_free(&o->meta);
        fault = meta_read(t->disk, s->dir, &sum, true, &o->keys, name, &o->meta);
    }
    if (fault != META_GOOD) {
        fault_text(&o->meta, fault, why);
        return false;
    }
    if (!o->meta.encrypted)
        o->keys = (struct store_keys){.info = slice_str(s->account)};
    if (!config_read(buf_view(&o->meta.json), &o->config, json_why)) {
        snprintf(why, 1200, "meta.inf: %s", json_why);
        return false;
    }
    if (!slice_eq(o->config.name, name)) {
        snprintf(why, 1200, "meta.inf names another stream: \"%.*s\"", (int)o->config.name.len,
                 (const char *)o->config.name.ptr);
        return false;
    }
    return true;
}

static void on_log(void *ctx, int level, const char *line)
{
    const struct opened *o = ctx;
    if (level >= 2 && o->log != NULL)
        o->log(o->log_ctx, line);
}

bool tree_open_stream(struct tree *t, const struct tree_stream *s, struct opened *o, tree_log_fn log,
                      void *log_ctx, char why[1200])
{
    if (!tree_read_meta(t, s, o, why))
        return false;
    o->log = log;
    o->log_ctx = log_ctx;
    struct file_store_options options = config_options(&o->config, o->meta.encrypted);
    options.host = &t->host;
    options.dir = s->dir;
    options.keys = o->keys;
    options.hooks = (struct store_hooks){.ctx = o, .log = on_log};
    options.sync = STORE_SYNC_NEVER;
    options.now = t->opt->as_of;
    enum store_rc rc = file_store_open(&options, &o->store);
    int64_t due;
    if (rc == STORE_OK && t->opt->as_of != INT64_MIN)
        rc = store_expire(o->store, t->opt->as_of, SIZE_MAX, &due);
    if (rc != STORE_OK)
        snprintf(why, 1200, "it does not open: %s", store_rc_text(rc));
    return rc == STORE_OK;
}

const char *tree_tier_problem(struct tree *t, const struct tree_stream *s)
{
    const struct store_keys keys = {.key = t->opt->key, .prev_key = t->opt->prev_key};
    struct manifest m = {0};
    bool outdated;
    enum store_rc rc = tier_file_read(t->disk, &keys, s->dir, &m, &outdated);
    manifest_free(&m);
    if (rc == STORE_CORRUPT && tier_file_find(t->disk, s->dir, TIER_FILE) == STORE_NOT_FOUND)
        return "it is missing";
    return rc == STORE_OK || rc == STORE_NOT_FOUND ? NULL : tier_stored_error(rc);
}

void opened_close(struct opened *o)
{
    o->log = NULL;
    if (o->store != NULL)
        (void)store_close(o->store, 0); /* into the overlay */
    stream_config_free(&o->config);
    meta_free(&o->meta);
    *o = (struct opened){0};
}

/* ---- its consumers ---- */

static void read_state(struct opened *o, const char *dir, const struct meta_file *m, struct tree_consumer *c)
{
    struct state_found found;
    enum store_rc rc = state_log_load(o->tree->disk, dir, m->encrypted ? &m->key : NULL, &c->state, &found);
    c->has_state = rc == STORE_OK && found.exists && (found.bad == NULL || found.has_news);
    c->good = rc == STORE_OK && (found.exists || found.bad == NULL);
    c->bad_file = c->good ? found.bad : NULL;
    if (!c->good)
        snprintf(c->why, sizeof c->why, "o.dat: %s",
                 rc == STORE_OK          ? (m->encrypted ? "it does not decrypt" : found.bad)
                 : rc == STORE_BAD_STATE ? found.why
                                         : store_rc_text(rc));
}

/* Without encryption no checksum guards a consumer's meta.inf, so only parsing it shows damage. */
static void check_consumer_config_parses(struct tree_consumer *c)
{
    struct consumer_config config;
    struct js_failure why = {0};
    int64_t created;
    slice name;
    if (c->config.len > 0 &&
        consumer_meta_read(buf_view(&c->config), false, &created, &name, &config, &why)) {
        consumer_config_free(&config);
        return;
    }
    c->good = false;
    snprintf(c->why, sizeof c->why, "meta.inf: %.1000s", c->config.len > 0 ? why.text : "it is empty");
}

static bool read_consumer(struct opened *o, const char *obs, const char *name, struct tree_consumer *c)
{
    char dir[DISK_PATH_MAX], context[600];
    slice stream = o->config.name;
    *c = (struct tree_consumer){.name = must_strdup(name)};
    if (c->name == NULL || !files_path(dir, obs, name))
        return false;
    struct hash_key sum = hash_key_consumer(stream, slice_str(name));
    SCOPED_META m = {};
    struct store_keys keys = o->keys;
    int n = snprintf(context, sizeof context, "%.*s.%s", (int)stream.len, (const char *)stream.ptr, name);
    enum meta_fault fault =
        meta_read(o->tree->disk, dir, &sum, true, &keys, slice_make(context, (size_t)n), &m);
    if (fault != META_GOOD) {
        fault_text(&m, fault, c->why);
    } else {
        read_state(o, dir, &m, c);
        buf_slice(&c->config, buf_view(&m.json));
        check_consumer_config_parses(c);
    }
    return !c->config.failed;
}

static int by_name(const void *a, const void *b)
{
    return strcmp(((const struct tree_consumer *)a)->name, ((const struct tree_consumer *)b)->name);
}

bool tree_consumers(struct opened *o, struct tree_consumer **out, size_t *count)
{
    char obs[DISK_PATH_MAX];
    SCOPED_FILES l = {};
    *out = NULL;
    *count = 0;
    files_path(obs, o->where->dir, "obs");
    enum store_rc rc = files_list_dir(o->tree->disk, obs, &l);
    if (rc != STORE_OK)
        return rc == STORE_NOT_FOUND;
    *out = must_calloc(l.count + 1, sizeof **out);
    bool ok = true;
    for (size_t i = 0; ok && i < l.count; i++) {
        if (l.is_dir[i])
            ok = read_consumer(o, obs, l.names[i], &(*out)[(*count)++]);
    }
    if (ok)
        qsort(*out, *count, sizeof **out, by_name);
    return ok;
}

void tree_free_consumers(struct tree_consumer *list, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        free(list[i].name);
        consumer_state_free(&list[i].state);
        buf_free(&list[i].config);
    }
    free(list);
}

/* ---- times ---- */

bool time_read(const char *text, int64_t *ns)
{
    struct timestamp t;
    return timestamp_read_typed(slice_str(text), &t) && !ckd_mul(ns, t.seconds, 1000000000) &&
           !ckd_add(ns, *ns, t.nanos);
}
