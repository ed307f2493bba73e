#include "base/must.h"
#include "base/sync_exemption.h"
#include "base/list.h"
#include "base/log_fields.h"
#include "jetstream/catalog/restored_consumer.h"
#include "jetstream/directory/account_dirs.h"
#include "jetstream/directory/known_consumers.h"
#include "jetstream/directory/known_streams.h"
#include "jetstream/node/consumers/hosted_consumer.h"
#include "jetstream/node/control/control.h"
#include "jetstream/node/control/removal.h"
#include "jetstream/node/hosted/dormant.h"
#include "jetstream/node/recovery/recovery.h"
#include "jetstream/stream/policy.h"
#include "store/storage_edit.h"
#include "store/storage_hold.h"
#include "jetstream/catalog/captures.h"

#include <midge/duration.h>

#define STREAMS_PER_TURN 16

struct js_loader {
    struct net_task post; /* Must be the first member. */
    struct js_node *node;
    struct js_account *account;
    void (*done)(struct js_account *);
    struct files_list streams; /* The entries of the account's `streams` directory. */
    size_t next;
    bool incomplete; /* A consumer of the stream that was read last could not be read. */
    /* Such a consumer is a real one, not just the remains of an interrupted creation. */
    bool unreadable;
    /* An allocation for the stream or one of its consumers has failed, so the load is retried. */
    bool no_memory;
    /* The name of a consumer of this stream whose directory is gone, "*" for several, or empty. */
    char missing[JS_NAME_MAX + 1];
    struct catalog_stream *stream;     /* the stream that add_missing_consumer adds to */
    char unsupported[JS_NAME_MAX + 1]; /* The name of a consumer that this release cannot run, or empty. */
};

struct js_unrecovered {
    struct table_item item; /* Must be the first member. */
    struct js_unrecovered *next, **link;
    bool opening; /* The stream's loop has not reported yet whether the stream could be opened. */
    bool missing; /* The stream has no directory, although nobody has deleted it. */
    char name[];
};

struct recovery {
    struct js_startup start; /* Must be the first member. */
    struct js_node *node;
    struct js_account *account;
    char name[JS_NAME_MAX + 1];
    char missing[JS_NAME_MAX + 1]; /* a consumer whose directory is gone, "*" for several, or empty */
    bool complete;                 /* all its consumers could be read */
    bool unreadable, failed;
    int64_t begun;
};

/* ---- unrecovered streams, on the API loop ---- */

static struct js_unrecovered *mark_unrecovered(struct js_account *a, const char *name)
{
    size_t len = strlen(name) + 1;
    struct js_unrecovered *l = must_malloc(sizeof *l + len);
    *l = (struct js_unrecovered){};
    memcpy(l->name, name, len);
    DLIST_PUSH(&a->unrecovered, l, next, link);
    table_put(&a->unrecovered_by_name, &l->item, slice_str(l->name));
    catalog_adjust_unopened_count(a->node->meta, true);
    return l;
}

static struct js_unrecovered *find_unrecovered(const struct js_account *a, slice stream)
{
    return table_get(&a->unrecovered_by_name, stream);
}

static void set_opening(const struct js_account *a, slice stream, bool opening)
{
    struct js_unrecovered *l = find_unrecovered(a, stream);
    if (l != NULL)
        l->opening = opening;
}

size_t js_load_failed_streams(const struct js_account *a, struct js_failed_stream *to, size_t most)
{
    size_t count = 0;
    for (const struct js_unrecovered *l = a->unrecovered; l != NULL && count < most; l = l->next) {
        if (!l->opening)
            to[count++] = (struct js_failed_stream){slice_str(l->name), l->missing};
    }
    return count;
}

void js_load_mark_recovered(struct js_account *a, slice name)
{
    for (struct js_unrecovered *l; (l = name.len > 0 ? find_unrecovered(a, name) : a->unrecovered) != NULL;) {
        DLIST_UNLINK(l, next, link);
        table_drop(&a->unrecovered_by_name, &l->item);
        catalog_adjust_unopened_count(a->node->meta, false);
        free(l);
    }
}

void js_view_unrecovered(const struct js_node *n,
                         void (*fn)(void *ctx, slice account, struct js_failed_stream), void *ctx)
{
    JS_ASSERT_API_LOOP(n);
    for (const struct js_account *a = n->accounts; a != NULL; a = a->next) {
        for (const struct js_unrecovered *l = a->unrecovered; l != NULL; l = l->next)
            fn(ctx, a->account->name, (struct js_failed_stream){slice_str(l->name), l->missing});
    }
}

static void find_stored_of(const struct js_node *n, const char *account, js_view_absent_fn fn, void *ctx)
{
    char dir[DISK_PATH_MAX];
    SCOPED_FILES streams = {0};
    bool listed = root_path(&n->root, dir, "%s/streams", account) &&
                  files_list_dir(n->root.disk, dir, &streams) == STORE_OK;
    for (size_t i = 0; listed && i < streams.count; i++) {
        if (streams.is_dir[i] && streams.names[i][0] != '.')
            fn(ctx, slice_str(account), slice_str(streams.names[i]), NULL);
    }
}

void js_view_unserved(const struct js_node *n, js_view_absent_fn fn, void *ctx)
{
    SCOPED_BUF accounts = {0};
    (void)account_dirs_list(&n->root, &accounts); /* It lists the accounts that it can read. */
    for (const char *name = NULL; (name = account_dirs_next(&accounts, name)) != NULL;) {
        const struct js_account *a = js_account_find(n, slice_str(name));
        if (a == NULL || a->state == JS_ACCOUNT_OFF)
            find_stored_of(n, name, fn, ctx);
    }
}

/* ---- on the stream's loop ---- */

/* Formats a number as the Go server's log does: 1,234,567. The result points into `buf`. */
static const char *with_commas(uint64_t n, char buf[32])
{
    char *at = buf + 31;
    *at = 0;
    for (int digits = 0; digits == 0 || n > 0; digits++, n /= 10) {
        if (digits > 0 && digits % 3 == 0)
            *--at = ',';
        *--at = (char)('0' + n % 10);
    }
    return at;
}

static void log_restored(const struct recovery *t)
{
    char number[32], span[CODEC_DURATION_TEXT];
    size_t count = 0;
    struct log *log = t->node->options.log;
    slice account = t->account->account->name;
    const struct store_state st = hosted_store_state(t->start.goal.stream);
    codec_duration_text((js_shard_now(t->start.goal.shard) - t->begun) / 1000 * 1000, span);
    log_about(log, LOG_INF, log_stream(account, slice_str(t->name)),
              "  Restored %s messages for stream '%.*s > %s' in %s", with_commas(st.msgs, number),
              LOG_SLICE(account), t->name, span);
    for (const struct found_consumer *c = t->start.goal.consumers; c != NULL; c = c->next)
        count++;
    if (count > 0)
        log_about(log, LOG_INF, log_stream(account, slice_str(t->name)),
                  "  Recovering %zu consumers for stream - '%.*s > %s'", count, LOG_SLICE(account), t->name);
}

/* [API loop] Records the result of opening a stored stream, and checks whether the server is ready. */
static void run_recovered(struct net_task *task, struct net_loop *)
{
    struct recovery *t = (struct recovery *)task;
    struct js_node *n = t->node;
    set_opening(t->account, slice_str(t->name), false);
    if (!t->failed)
        js_load_mark_recovered(t->account, slice_str(t->name));
    else if (js_failure_is_memory(&t->start.goal.failure))
        js_retry_load(t->account, slice_str(t->name));
    n->opening--;
    n->opening_large -= t->start.large;
    n->opened++;
    js_start_check_ready(n);
    free(task);
}

static void stream_opened(struct js_goal *g, enum js_goal_result result)
{
    struct recovery *t = CONTAINER_OF(g, struct recovery, start.goal);
    t->failed = result == JS_GOAL_NOT_OPENED;
    if (t->failed)
        hosted_warn_unrecovered(g->stream, SLICE_EMPTY, g->failure.text);
    if (result == JS_GOAL_OPENED)
        log_restored(t);
    if (result == JS_GOAL_OPENED && t->unreadable)
        stream_note_unopened(g->stream->engine, SLICE_LIT("*"));
    if (result == JS_GOAL_OPENED && t->missing[0] != '\0')
        stream_note_unopened(g->stream->engine, slice_str(t->missing));
    if (result == JS_GOAL_OPENED && t->complete) /* An unreadable consumer may need any message. */
        stream_check_interest(g->stream->engine);
    stream_config_free(&t->start.config);
    stored_free_consumers(g->consumers);
    t->start.post.fn = run_recovered;
    net_post(t->node->api_loop, &t->start.post);
}

static void run_open(struct net_task *task, struct net_loop *)
{
    struct recovery *t = (struct recovery *)task;
    struct hosted_stream *h = t->start.goal.stream; /* The API loop may free `t` before the goal returns. */
    const struct js_shard *shard = t->start.goal.shard;
    t->begun = js_shard_now(shard);
    log_about(t->node->options.log, LOG_INF, log_stream(t->account->account->name, slice_str(t->name)),
              "  Starting restore for stream '%.*s > %s'", LOG_SLICE(t->account->account->name), t->name);
    if (!stream_goal_reach(&t->start.goal) && !shard->stopped)
        hosted_stream_resume(h);
}

/* ---- metadata, on the API loop ---- */

/* Adds a consumer from this server's own store to the catalog, without validation. Returns false on
 * allocation failure. */
static bool catalog_stored_consumer(struct catalog_stream *m, const struct found_consumer *c)
{
    struct consumer_config known;
    if (consumer_config_copy(&known, &c->config) &&
        catalog_insert_consumer(m, c->name, &known, c->created, c->offline[0] != 0 ? c->offline : NULL) !=
            NULL)
        return true;
    consumer_config_free(&known);
    return false;
}

/* Adjusts a restored consumer's replica count, because a restore may change the stream's. A consumer cannot
 * have more replicas than its stream, nor fewer if acks remove messages. */
static void fit_replicas(struct consumer_config *c, const struct stream_config *stream)
{
    if (c->num_replicas > stream->num_replicas ||
        (c->num_replicas > 0 && stream->retention != RETENTION_LIMITS))
        c->num_replicas = stream->num_replicas;
}

/* Changes the deliver subject of a restored consumer that feeds a mirror or source, which may still listen on
 * the old subject. The mirror or source then has to attach again, and only then does it verify the restored
 * stream and learn its identity. */
static void detach_mirror_or_source(struct consumer_config *c)
{
    bool is_generated =
        slice_starts(c->name, SLICE_LIT("JS_MIRROR_")) || slice_starts(c->name, SLICE_LIT("JS_SRC_"));
    if (c->sourcing && is_generated && c->deliver_subject.len > 0)
        c->deliver_subject = SLICE_LIT("$JS.S.restored");
}

/* Validates a consumer of a backup, which is untrusted, and adds it to the catalog. Returns false with the
 * failure. */
static bool catalog_restored_consumer(struct catalog_stream *m, struct found_consumer *c, slice dir_name,
                                      struct js_failure *why)
{
    struct consumer_config known;
    struct catalog_consumer *made;
    struct js_failure f = {0};
    bool ok = (slice_eq(c->name, dir_name) && dir_name.len <= sizeof c->own_name) ||
              js_fail(&f, JS_ERR_CONSUMER_DURABLE_NAME_NOT_MATCH_SUBJECT);
    if (ok && c->offline[0] != 0) /* The consumer has settings that this release does not know. */
        ok = js_fail_text(&f, JS_ERR_CONSUMER_OFFLINE_REASON, "%s", c->offline);
    fit_replicas(&c->config, &m->config);
    detach_mirror_or_source(&c->config);
    if (ok && !consumer_config_copy(&known, &c->config))
        return js_fail(why, JS_ERR_INSUFFICIENT_RESOURCES);
    if (ok && (made = catalog_consumer_restore(m, c->name, &known, c->created, &f)) == NULL) {
        consumer_config_free(&known);
        ok = false;
    }
    if (!ok)
        return js_fail_text(why, JS_ERR_STREAM_RESTORE, "error restoring consumer [\"%.*s\"]: %s (%d)",
                            LOG_SLICE(dir_name), f.text, (int)f.error);
    struct consumer_config checked;
    if (!consumer_config_copy(&checked, &made->config))
        return js_fail(why, JS_ERR_INSUFFICIENT_RESOURCES);
    consumer_config_free(&c->config);
    c->config = checked;
    c->name = slice_make(c->own_name, made->name.len);
    memcpy(c->own_name, made->name.ptr, made->name.len);
    return true;
}

/* Adds a consumer with an unknown configuration as offline, so that clients do not think it deleted. */
static void add_offline_consumer_to_catalog(struct js_loader *l, struct catalog_stream *m, slice name,
                                            const char *why)
{
    const struct consumer_config named = {.name = name, .durable_name = name};
    struct consumer_config config;
    if (consumer_config_copy(&config, &named) &&
        catalog_insert_consumer(m, name, &config, m->created, why) != NULL)
        return;
    consumer_config_free(&config);
    l->no_memory = true;
}

/* Returns the readable consumers in `dir`, and adds them to the catalog. `why` is NULL unless they come from
 * a backup. */
static struct found_consumer *read_consumers(struct js_loader *l, struct catalog_stream *m, const char *dir,
                                             struct js_failure *why)
{
    char obs[DISK_PATH_MAX], name[JS_NAME_MAX + 1];
    SCOPED_FILES list = {0};
    struct found_consumer *all = NULL;
    snprintf(name, sizeof name, "%.*s", LOG_SLICE(m->name));
    struct stored_account account = js_stored(l->account);
    account.no_memory = &l->no_memory;
    l->no_memory = false;
    bool listed = files_path(obs, dir, "obs") && stored_list_dir(account, obs, &list);
    l->incomplete = l->unreadable = !listed;
    for (size_t i = 0; listed && i < list.count && (why == NULL || why->error == JS_OK); i++) {
        struct found_consumer *c =
            list.is_dir[i] ? stored_read_consumer(account, obs, name, list.names[i]) : NULL;
        l->incomplete |= c == NULL && list.is_dir[i];
        const slice entry = slice_str(list.names[i]);
        bool is_unreadable = c == NULL && list.is_dir[i] && stored_has_consumer(&l->node->root, dir, entry);
        l->unreadable |= is_unreadable;
        if (is_unreadable && why == NULL && !l->no_memory && catalog_consumer(m, entry) == NULL)
            add_offline_consumer_to_catalog(l, m, entry, CONSUMER_UNREADABLE_TEXT);
        if (c == NULL)
            continue;
        if (why == NULL && catalog_consumer(m, c->name) != NULL) {
            log_wrn(account.log, "Consumer '%.*s' has a second directory in \"%s\"", LOG_SLICE(c->name), obs);
            stored_free_consumers(c);
            continue;
        }
        c->next = all;
        all = c;
        if (why == NULL && c->offline[0] != 0) {
            stored_log_unsupported(js_stored(l->account), obs, name, c->name, c->offline);
            snprintf(l->unsupported, sizeof l->unsupported, "%.*s", LOG_SLICE(c->name));
        }
        if (why == NULL)
            l->no_memory |= !catalog_stored_consumer(m, c);
        else
            catalog_restored_consumer(m, c, slice_str(list.names[i]), why);
    }
    return all;
}

struct found_consumer *js_load_restored_consumers(struct js_account *a, struct catalog_stream *m,
                                                  const char *dir, struct js_failure *why)
{
    JS_ASSERT_API_LOOP(a->node);
    struct js_loader l = {.node = a->node, .account = a};
    struct found_consumer *all = read_consumers(&l, m, dir, why);
    if (l.no_memory)
        js_fail(why, JS_ERR_INSUFFICIENT_RESOURCES);
    if (l.unreadable && why->error == JS_OK)
        js_fail_text(why, JS_ERR_STREAM_RESTORE, "%s",
                     "a consumer could not be read; the server's log says why");
    return all;
}

/* Does for a consumer that is not open what hosted_consumers_open does after a restore. */
static bool read_restored_state(const struct js_account *a, const struct stream_config *stream,
                                struct found_consumer *c)
{
    BLOCKING_EXEMPT(SYNC_FOR_LIFECYCLE);
    char dir[DISK_PATH_MAX], why[64];
    struct consumer_store *store;
    struct store_host host = a->node->api_shard->host;
    struct consumer_store_options o = {.host = &host,
                                       .dir = dir,
                                       .stream = stream->name,
                                       .name = c->name,
                                       .keys = a->node->options.keys,
                                       .policy = consumer_policy_of(&c->config, stream)};
    host.port = NULL;
    o.keys.info = a->account->name;
    if (!root_asset_path(&a->node->root, &(struct asset_name){a->account->name, stream->name, c->name},
                         dir) ||
        consumer_store_open(&o, &store, why) != STORE_OK)
        return false;
    (void)hosted_protect_skipped_jobs(stream, store); /* Closing the store writes the change. */
    bool noted = found_consumer_note_state(c, store);
    return consumer_store_close(store, js_node_wall(a->node)) == STORE_OK && noted;
}

bool js_load_restored_again(const struct js_account *a, const struct stream_config *stream,
                            struct found_consumer *c)
{
    JS_ASSERT_API_LOOP(a->node);
    fit_replicas(&c->config, stream);
    detach_mirror_or_source(&c->config);
    return read_restored_state(a, stream, c);
}

static void recovery(struct js_loader *l, const struct catalog_stream *m, struct found_consumer *consumers)
{
    struct recovery *t = must_calloc(1, sizeof *t);
    bool ok = !l->no_memory && stream_config_copy(&t->start.config, &m->config);
    /* An earlier, failed attempt may have left a closed stream. */
    struct hosted_stream *closed = names_get(&l->account->streams, m->name);
    struct hosted_stream *h = !ok ? NULL
                              : closed != NULL
                                  ? closed
                                  : hosted_stream_new(js_node_next_shard(l->node), l->account, m->name);
    if (h == NULL) {
        js_retry_load(l->account, m->name);
        log_err(l->node->options.log, "out of memory for stream '%.*s'", LOG_SLICE(m->name));
        if (ok)
            stream_config_free(&t->start.config);
        free(t);
        stored_free_consumers(consumers);
        return;
    }
    if (h != closed)
        names_put(&l->account->streams, slice_str(h->name), h);
    t->start.open = run_open;
    t->node = l->node;
    t->account = l->account;
    t->start.goal =
        (struct js_goal){.stream = h, .created = m->created, .consumers = consumers, .opened = stream_opened};
    snprintf(t->name, sizeof t->name, "%s", h->name);
    t->complete = !l->incomplete && l->missing[0] == '\0';
    memcpy(t->missing, l->missing, sizeof t->missing);
    t->unreadable = l->unreadable;
    l->node->opening++;
    set_opening(l->account, m->name, true);
    js_start_subscribe(&t->start);
}

static bool stream_dir(const struct js_account *a, const char *stream, char dir[DISK_PATH_MAX])
{
    return root_path(&a->node->root, dir, "%.*s/streams/%s", LOG_SLICE(a->account->name), stream);
}

/* Removes a stream's directory if it is empty, and then no longer counts the stream as unrecovered. A crash
 * can leave such a directory, because a creation makes it before its journal entry. A delete leaves one that
 * is a mount point. */
static void remove_if_empty(struct js_account *a, const char *name, const char *dir)
{
    struct disk *disk = a->node->options.env->disk;
    int rc = storage_hold_error(a->node->root.storage, dir);
    rc = rc == 0 ? disk_rmdir(disk, dir) : rc;
    if (rc == 0)
        log_wrn(a->node->options.log, "  Removed the empty stream directory \"%s\"", dir);
    if (rc == 0 || (rc == -EBUSY && storage_is_emptied(disk, dir)))
        js_load_mark_recovered(a, slice_str(name));
}

/* Adds a consumer whose directory is gone as offline, so that no client recreates it and starts over. */
static void add_missing_consumer(void *loader, slice name)
{
    struct js_loader *l = loader;
    if (catalog_consumer(l->stream, name) != NULL)
        return;
    log_about(l->node->options.log, LOG_WRN, log_consumer(l->account->account->name, l->stream->name, name),
              "JetStream consumer '%.*s > %.*s > %.*s' is missing: its directory is gone, and no delete is "
              "recorded. "
              "Bring the directory back and restart, or delete the consumer",
              LOG_SLICE(l->account->account->name), LOG_SLICE(l->stream->name), LOG_SLICE(name));
    snprintf(l->missing, sizeof l->missing, "%.*s", ROOT_TEXT(l->missing[0] == '\0' ? name : SLICE_LIT("*")));
    add_offline_consumer_to_catalog(l, l->stream, name, JS_STREAM_MISSING_TEXT);
}

/* Moves a dormant stream's consumers (dormant.h) into `all` and the catalog. Returns the new list. */
static struct found_consumer *add_dormant_consumers(struct js_loader *l, struct catalog_stream *m,
                                                    struct found_consumer *all)
{
    struct dormant_stream *d = names_get(&l->account->dormant, m->name);
    for (struct found_consumer *c; d != NULL && d->created == m->created && (c = d->consumers) != NULL;) {
        d->consumers = c->next;
        c->next = all;
        all = c;
        l->no_memory |= catalog_consumer(m, c->name) == NULL && !catalog_stored_consumer(m, c);
    }
    return all;
}

static void load_dormant_streams(struct js_loader *l)
{
    struct js_account *a = l->account;
    struct catalog_account *shown = catalog_find_account(l->node->meta, a->account->name);
    for (size_t i = a->dormant.count; i-- > 0;) { /* Opening a stream removes it from a->dormant. */
        const struct dormant_stream *d = a->dormant.items[i].value;
        struct stream_config config;
        if (d->store == NULL || catalog_stream(shown, d->config.name) != NULL)
            continue;
        struct catalog_stream *m = stream_config_copy(&config, &d->config)
                                       ? catalog_stream_load(shown, &config, d->created, NULL)
                                       : NULL;
        l->no_memory = l->incomplete = l->unreadable = false;
        l->missing[0] = '\0';
        if (m != NULL) {
            recovery(l, m, add_dormant_consumers(l, m, NULL));
        } else {
            log_err(l->node->options.log, "out of memory for stream '%.*s'", LOG_SLICE(d->config.name));
            stream_config_free(&config);
        }
    }
}

/* Reads a stored stream and its consumers into the catalog, and starts to open it. A stream that cannot be
 * read stays unrecovered. */
static void read_stream(struct js_loader *l, const char *name)
{
    char dir[DISK_PATH_MAX], offline[LOAD_REASON] = "";
    struct js_node *n = l->node;
    struct stream_config config;
    int64_t created;
    if (!stream_dir(l->account, name, dir))
        return;
    struct stored_account account = js_stored(l->account);
    account.no_memory = &l->no_memory;
    l->no_memory = false;
    if (!stored_read_config(account, dir, name, &created, &config, offline)) {
        if (l->no_memory)
            js_retry_load(l->account, slice_str(name));
        remove_if_empty(l->account, name, dir);
        return;
    }
    struct catalog_stream *m = catalog_stream_load(catalog_find_account(n->meta, l->account->account->name),
                                                   &config, created, offline[0] != 0 ? offline : NULL);
    if (m == NULL) {
        log_err(n->options.log, "out of memory for the stream in \"%s\"", dir);
        js_retry_load(l->account, slice_str(name));
        stream_config_free(&config);
        return;
    }
    l->unsupported[0] = 0;
    struct found_consumer *consumers = read_consumers(l, m, dir, NULL);
    /* A running stream could lose messages that the unsupported consumer has yet to receive. */
    if (m->offline == NULL && l->unsupported[0] != 0) {
        log_wrn(n->options.log, "  Stopping unsupported stream '%.*s > %s'",
                LOG_SLICE(l->account->account->name), name);
        snprintf(offline, sizeof offline, "stopped - unsupported consumer \"%s\"", l->unsupported);
        m->offline = must_strdup(offline);
    }
    if (offline[0] != 0) {
        stored_free_consumers(consumers);
        js_load_mark_recovered(l->account, slice_str(name));
        return;
    }
    l->stream = m;
    l->missing[0] = '\0';
    known_consumers_list_missing(&n->root,
                                 &(struct asset_name){l->account->account->name, m->name, SLICE_EMPTY},
                                 m->created, add_missing_consumer, l);
    recovery(l, m, add_dormant_consumers(l, m, consumers));
}

bool js_load_again(struct js_account *a, slice stream)
{
    struct js_node *n = a->node;
    const struct hosted_stream *h = names_get(&a->streams, stream);
    char name[JS_NAME_MAX + 1];
    if (a->state == JS_ACCOUNT_OFF || find_unrecovered(a, stream) == NULL)
        return true;
    if (a->state != JS_ACCOUNT_ON || (h != NULL && (h->control->latest != NULL || n->opening > 0)) ||
        js_restore_is_running(n, a->account->name, stream))
        return false; /* A reload or a client may be opening it, or another stream of its name. */
    struct catalog_stream *listed = catalog_find_stream(n->meta, a->account->name, stream);
    if (listed != NULL)
        catalog_stream_drop(listed);
    snprintf(name, sizeof name, "%.*s", ROOT_TEXT(stream));
    read_stream(&(struct js_loader){.node = n, .account = a}, name);
    return true;
}

/* ---- a client takes the name of an unrecovered stream ---- */

bool js_load_has_failed(const struct js_account *a, slice stream)
{
    const struct js_unrecovered *l = find_unrecovered(a, stream);
    const struct hosted_stream *h = names_get(&a->streams, stream);
    return l != NULL && !l->opening && (h == NULL || h->control->latest == NULL);
}

/* Frees the consumers that this release cannot run, and returns the others. */
static struct found_consumer *without_unsupported(struct found_consumer *all)
{
    for (struct found_consumer **at = &all, *c; (c = *at) != NULL;) {
        if (c->offline[0] == 0) {
            at = &c->next;
            continue;
        }
        *at = c->next;
        c->next = NULL;
        stored_free_consumers(c);
    }
    return all;
}

bool js_load_for_create(struct js_account *a, slice stream, struct found_consumer **consumers,
                        bool *lacks_some)
{
    JS_ASSERT_API_LOOP(a->node);
    char dir[DISK_PATH_MAX];
    struct catalog_stream *m = catalog_find_stream(a->node->meta, a->account->name, stream);
    if (!js_load_has_failed(a, stream) || m == NULL || m->config.storage != STORE_FILE ||
        !stream_dir(a, find_unrecovered(a, stream)->name, dir))
        return true;
    struct js_loader l = {.node = a->node, .account = a};
    while (m->consumers.count > 0) /* An earlier attempt has read them. */
        catalog_consumer_drop(m->consumers.items[m->consumers.count - 1].value);
    *consumers = without_unsupported(read_consumers(&l, m, dir, NULL));
    *lacks_some = l.unreadable || l.unsupported[0] != 0;
    return !l.no_memory;
}

void js_load_set_aside(struct js_account *a, slice stream)
{
    JS_ASSERT_API_LOOP(a->node);
    if (js_load_has_failed(a, stream))
        (void)js_remove(a->node, &(struct js_removal){JS_REMOVAL_RESTORED_OVER,
                                                      .name = {a->account->name, stream, SLICE_EMPTY}});
}

/* ---- loading an account's streams ---- */

void js_load_end(struct js_account *a)
{
    if (a->loader == NULL)
        return;
    files_free_list(&a->loader->streams);
    free(a->loader);
    a->loader = NULL;
}

/* Deletes the directory of a stream that was being removed when the server stopped. */
static void remove_hidden(const struct js_account *a, const char *name)
{
    char dir[DISK_PATH_MAX];
    if (stream_dir(a, name, dir))
        /* A failure only wastes disk space. */
        (void)files_remove_tree(a->node->options.env->disk, dir);
}

static void mark_missing(void *ctx, slice, const char *stream)
{
    struct js_account *a = ctx;
    struct js_unrecovered *l =
        find_unrecovered(a, slice_str(stream)) == NULL ? mark_unrecovered(a, stream) : NULL;
    if (l != NULL)
        l->missing = true;
}

static void run_load(struct net_task *task, struct net_loop *loop)
{
    struct js_loader *l = (struct js_loader *)task;
    struct js_account *a = l->account;
    if (l->node->api_shard->stopped)
        return;
    for (size_t i = 0; (i < STREAMS_PER_TURN || l->node->has_clients) && l->next < l->streams.count; i++) {
        size_t at = l->next++;
        const char *name = l->streams.names[at];
        if (l->streams.is_dir[at] && name[0] == '.')
            remove_hidden(a, name);
        else if (l->streams.is_dir[at])
            read_stream(l, name);
    }
    if (l->next < l->streams.count) {
        net_post(loop, task);
        return;
    }
    load_dormant_streams(l);
    known_streams_each_missing(&l->node->root, a->account->name, mark_missing, a, l->node->options.log);
    void (*done)(struct js_account *) = l->done;
    js_load_end(a);
    done(a);
}

/* Deletes the files of restores that a stop has interrupted, also those of the Go server and of earlier
 * releases. Those of this release are hidden among the streams. */
static void remove_leftovers(const struct js_account *a)
{
    char dir[DISK_PATH_MAX];
    const struct js_node *n = a->node;
    root_clean_staging(&n->root);
    if (root_path(&n->root, dir, "%.*s/__snapshots__", LOG_SLICE(a->account->name)))
        (void)files_remove_tree(n->options.env->disk, dir); /* A failure only wastes disk space. */
}

/* Counts as unrecovered the streams that the journal could not create, which have no directory to list. */
static void mark_journal_held_streams(struct js_account *a)
{
    char dir[DISK_PATH_MAX];
    const struct storage_hold *h;
    for (size_t i = 0; (h = storage_hold_at(a->node->root.storage, i)) != NULL; i++) {
        const char *name = strrchr((const char *)h->dir.ptr, '/') + 1;
        if (!h->is_deleted && stream_dir(a, name, dir) && storage_hold_of(a->node->root.storage, dir) == h &&
            find_unrecovered(a, slice_str(name)) == NULL)
            mark_unrecovered(a, name);
    }
}

bool js_load_begin(struct js_account *a, void (*done)(struct js_account *))
{
    JS_ASSERT_API_LOOP(a->node);
    char dir[DISK_PATH_MAX];
    struct js_node *n = a->node;
    struct js_loader *l = must_calloc(1, sizeof *l);
    *l = (struct js_loader){.post = {.fn = run_load}, .node = n, .account = a, .done = done};
    a->loader = l;
    js_load_mark_recovered(a, SLICE_EMPTY);
    remove_leftovers(a);
    struct stored_account account = js_stored(a);
    account.no_memory = &l->no_memory;
    /* The name "*" stands for the streams that could not be listed, in the health check. */
    if (root_path(&n->root, dir, "%.*s/streams", LOG_SLICE(a->account->name)) &&
        !stored_list_dir(account, dir, &l->streams))
        mark_unrecovered(a, "*");
    if (l->no_memory && !n->has_clients)
        return false; /* The server's start fails. */
    /* The loop runs backward, so that the list of unrecovered streams is in the order in which they open. */
    for (size_t i = l->streams.count; i-- > 0;) {
        if (l->streams.is_dir[i] && l->streams.names[i][0] != '.')
            mark_unrecovered(a, l->streams.names[i]);
    }
    mark_journal_held_streams(a);
    if (n->has_clients) /* A reload or a login waits for this task and the tasks that it posts. */
        run_load(&l->post, n->api_loop);
    else
        net_post(n->api_loop, &l->post);
    return true;
}
