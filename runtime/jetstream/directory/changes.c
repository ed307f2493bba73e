#include "jetstream/directory/changes.h"

#include "jetstream/directory/account_dirs.h"
#include "jetstream/directory/adopt_list.h"
#include "jetstream/directory/known_streams.h"
#include "jetstream/directory/reseal.h"

#include <stdarg.h>
#include <stdio.h>

__attribute__((format(printf, 2, 3))) static bool refuse(struct store_change *c, const char *fmt, ...)
{
    va_list args;
    va_start(args, fmt);
    vsnprintf(c->err, sizeof c->err, fmt, args);
    va_end(args);
    return false;
}

static bool check(struct store_change *c, enum store_rc rc)
{
    return rc == STORE_OK ||
           refuse(c, "the change is not complete (%s); remove the cause and run the command again",
                  store_rc_text(rc));
}

/* Reads a stream's number of replicas, which is 0 for a directory without meta.inf. Returns false with a
 * message in c->err if the metadata cannot be read. */
static bool read_replicas(struct store_change *c, const struct store_root *r, const struct asset_name *a,
                          int64_t *replicas)
{
    struct stream_config config;
    int64_t created;
    enum meta_fault fault = root_read_stream(r, a, &created, &config);
    *replicas = 0;
    if (fault == META_GOOD) {
        *replicas = config.num_replicas > 1 ? config.num_replicas : 1;
        stream_config_free(&config);
    }
    return fault == META_GOOD || fault == META_MISSING ||
           refuse(c, "stream '%.*s > %.*s' %s", ROOT_TEXT(a->account), ROOT_TEXT(a->stream),
                  fault == META_NO_KEY || fault == META_WRONG_KEY
                      ? "is encrypted: give its key with --key"
                      : "cannot be read: see `midge store verify`");
}

/* Lists an asset of `source` for adoption, under `account`. An entry without a directory does no harm. */
static enum store_rc list_for_adoption(const struct store_change *c, const struct store_root *source,
                                       const struct asset_name *a, slice account)
{
    const struct store_root *r = c->root;
    SCOPED_BUF list = {0}, entries = {0};
    if (!c->found.owner.member)
        return STORE_OK;
    enum store_rc rc = adopt_list_read(r->disk, r->dir, &list);
    if (a->consumer.len > 0)
        adopt_list_add(&entries, a->account, a->stream, a->consumer);
    if (rc == STORE_OK || rc == STORE_NOT_FOUND)
        rc = a->consumer.len > 0 ? STORE_OK : adopt_list_add_stream(source, a, &entries);
    for (size_t at = 0; rc == STORE_OK && !entries.failed && at < entries.len;) {
        const char *entry = (const char *)entries.ptr + at;
        size_t size = strlen(entry) + 1;
        buf_slice(&list, account);
        buf_bytes(&list, entry + a->account.len, size - a->account.len);
        at += size;
    }
    if (rc == STORE_OK)
        rc = list.failed || entries.failed ? STORE_NO_MEMORY
                                           : adopt_list_write(r->disk, r->dir, buf_view(&list));
    return rc;
}

/* ---- the owner ---- */

/* Refuses a new server name while the old name of an earlier rename is still a member. */
static bool check_no_pending_rename(struct store_change *c, const struct store_owner *o, const char *server)
{
    char text[JS_NAME_MAX + 1];
    slice old = owner_old_name(c->root, text);
    if (server == NULL || old.len == 0 || slice_eq_str(o->server, server) ||
        slice_eq_str(o->former_server, server) || slice_eq(o->server, old) ||
        !owner_is_member(c->root, o->system_account, old))
        return true;
    return refuse(
        c,
        "the old name \"%s\" of a renamed server still counts toward quorums, and a second one could cost "
        "them. Start this server under its present name, and run `midge cluster remove %s` first. If a "
        "server uses that name again, delete \"%s/" OWNER_OLD_NAME_FILE "\" instead",
        text, text, c->root->dir);
}

bool change_names(struct store_change *c, const struct store_names *names)
{
    struct store_owner o = c->found.owner;
    if (!o.member)
        return refuse(c, "the store is a single server's, which may start under any name");
    if (names->server != NULL && o.server.len == 0 && names->old_server == NULL)
        return refuse(c, "the store does not record its server's name: give it with --old-name");
    if (names->server != NULL && o.server.len == 0)
        o.server = slice_str(names->old_server);
    if (names->server != NULL && c->found.owner.server.len == 0 && c->found.has_meta_group &&
        owner_is_stranger(c->root, o.system_account, o.server))
        return refuse(c, "the store's meta group has no member \"%s\"", names->old_server);
    if (names->server != NULL && c->found.has_meta_group && !slice_eq_str(o.server, names->server) &&
        !slice_eq_str(o.former_server, names->server) &&
        owner_is_member(c->root, o.system_account, slice_str(names->server)))
        return refuse(
            c,
            "the cluster has a member \"%s\" already. Are two volumes swapped? Otherwise choose another name",
            names->server);
    if (!check_no_pending_rename(c, &o, names->server))
        return false;
    if (names->server != NULL) {
        o.former_server = o.former_server.len > 0 ? o.former_server : o.server;
        o.server = slice_str(names->server);
        o.former_server = slice_eq(o.former_server, o.server) ? SLICE_EMPTY : o.former_server;
    }
    if (names->cluster != NULL && o.cluster.len > 0) /* Unknown names are recorded at the next start. */
        o.cluster = slice_str(names->cluster);
    if (names->domain != NULL && o.cluster.len > 0)
        o.domain = slice_str(names->domain);
    return check(c, owner_write(c->root, &o));
}

bool change_system_account(struct store_change *c, slice account)
{
    struct store_owner o = c->found.owner;
    char path[DISK_PATH_MAX];
    SCOPED_FILES streams = {0};
    if (!o.member)
        return refuse(c, "the store is a single server's, which may start with any system account");
    if (!account_dir_is_usable(account) || !root_path(c->root, path, "%.*s/streams", ROOT_TEXT(account)))
        return refuse(c, "\"%.*s\" cannot be the name of an account", ROOT_TEXT(account));
    enum store_rc rc = files_list_dir(c->root->disk, path, &streams);
    if (files_trouble(rc))
        return check(c, rc);
    if (rc == STORE_OK && streams.count > 0)
        return refuse(c, "account \"%.*s\" has streams, and a system account cannot run any",
                      ROOT_TEXT(account));
    if (c->found.has_meta_group && !check(c, owner_move_groups(c->root, o.system_account, account, c->now)))
        return false;
    o.system_account = account;
    return check(c, owner_write(c->root, &o));
}

/* A pass over all streams. A change makes two passes: the first only checks, and the second writes. */
struct pass {
    struct store_change *change;
    bool writes, ok;
    slice from, to, only;
};

static bool run_passes(struct pass *p, root_each_fn fn)
{
    for (int i = 0; i < 2; i++) {
        p->writes = i == 1;
        p->ok = true;
        p->change->streams = 0;
        if (!check(p->change, root_each_or_fail(p->change->root, "streams", fn, p)) || !p->ok)
            return false;
    }
    return true;
}

static bool make_unreplicated(void *ctx, slice account, slice stream)
{
    struct pass *p = ctx;
    struct store_change *c = p->change;
    const struct asset_name name = {.account = account, .stream = stream};
    int64_t replicas = 0;
    p->ok = stream.ptr[0] == '.' || read_replicas(c, c->root, &name, &replicas);
    c->streams += replicas > 1;
    if (p->ok && p->writes && replicas > 1)
        p->ok = check(c, root_make_unreplicated(c->root, &name, STORE_TIME_NONE));
    return p->ok;
}

bool change_to_single(struct store_change *c)
{
    struct pass p = {.change = c};
    const struct asset_name groups = {.account = c->found.owner.system_account};
    char id[SET_ASIDE_ID_MAX];
    if (!run_passes(&p, make_unreplicated))
        return false;
    if (c->found.owner.member && c->found.has_meta_group &&
        !check(c, set_aside(c->root, &groups, "made_single", c->now, id)))
        return false;
    return check(c, owner_write(c->root, &(struct store_owner){.member = false}));
}

/* ---- another account ---- */

/* Returns whether an interrupted move has sealed the stream's key for the new account. */
static bool is_half_moved(const struct pass *p, const char *dir, slice stream)
{
    const struct hash_key sum_key = hash_key_of(stream);
    struct store_keys keys = p->change->root->keys;
    SCOPED_META file = {};
    keys.info = p->to;
    return meta_read(p->change->root->disk, dir, &sum_key, true, &keys, stream, &file) == META_GOOD &&
           file.encrypted;
}

static bool move_stream(struct pass *p, slice stream)
{
    struct store_change *c = p->change;
    const struct store_root *r = c->root;
    const struct asset_name name = {.account = p->from, .stream = stream};
    char from[DISK_PATH_MAX], to[DISK_PATH_MAX];
    int64_t replicas = 0;
    if (!root_asset_path(r, &name, from) ||
        !root_asset_path(r, &(struct asset_name){.account = p->to, .stream = stream}, to))
        return check(c, STORE_INVALID);
    if (root_has(r, to))
        return refuse(c, "account \"%.*s\" has a stream \"%.*s\" already", ROOT_TEXT(p->to),
                      ROOT_TEXT(stream));
    if (!is_half_moved(p, from, stream) && !read_replicas(c, r, &name, &replicas))
        return false;
    if (replicas > 1 && p->only.len == 0)
        return refuse(
            c, "stream \"%.*s\" has several replicas: to make this one the only copy, move it with --stream",
            ROOT_TEXT(stream));
    c->streams++;
    if (!p->writes)
        return true;
    return (replicas == 0 ||
            (check(c, root_replay_stream(r, &name)) &&
             check(c, root_make_unreplicated(r, &name, c->found.owner.member ? c->now : STORE_TIME_NONE)))) &&
           check(c, list_for_adoption(c, r, &name, p->to)) && check(c, reseal_stream(r, &name, p->to)) &&
           check(c, known_streams_remove(r, p->from, stream, NULL)) && check(c, root_move(r, from, to));
}

static bool move_if_wanted(void *ctx, slice account, slice stream)
{
    struct pass *p = ctx;
    if (slice_eq(account, p->from) && stream.ptr[0] != '.' && (p->only.len == 0 || slice_eq(stream, p->only)))
        p->ok = move_stream(p, stream);
    return p->ok;
}

bool change_account(struct store_change *c, slice from, slice to, slice stream)
{
    const struct store_root *r = c->root;
    struct pass p = {.change = c, .from = from, .to = to, .only = stream};
    char path[DISK_PATH_MAX];
    if (!account_dir_is_usable(from) || !account_dir_is_usable(to) || account_dirs_overlap(from, to))
        return refuse(c, "two different account names are needed");
    if (slice_eq(to, c->found.owner.system_account))
        return refuse(c, "\"%.*s\" is the system account, which cannot run streams", ROOT_TEXT(to));
    if (!check(c, account_dirs_record(r, to)) || !run_passes(&p, move_if_wanted))
        return false;
    if (c->streams == 0 && /* An earlier attempt may have moved everything. */
        !(root_asset_path(r, &(struct asset_name){.account = to, .stream = stream}, path) &&
          root_has(r, path)))
        return refuse(c, "account \"%.*s\" has no such stream", ROOT_TEXT(from));
    /* The Go server's health check fails on the directory of an account that it does not have. */
    if (root_path(r, path, "%.*s/streams", ROOT_TEXT(from)) && disk_rmdir(r->disk, path) == 0 &&
        root_asset_path(r, &(struct asset_name){.account = from}, path))
        (void)disk_rmdir(r->disk, path); /* The directory stays if it has other content. */
    return true;
}

/* ---- restoring an item that was set aside ---- */

static bool can_restore(struct store_change *c, const struct asset_name *a, const char *place)
{
    const struct asset_name stream = {.account = a->account, .stream = a->stream};
    char dir[DISK_PATH_MAX];
    if (root_has(c->root, place))
        return refuse(
            c,
            "the store has another %s \"%.*s\": delete that first, or read the item with `midge store dump`",
            a->consumer.len > 0 ? "consumer" : "stream",
            ROOT_TEXT(a->consumer.len > 0 ? a->consumer : a->stream));
    return a->consumer.len == 0 || (root_asset_path(c->root, &stream, dir) && root_has(c->root, dir)) ||
           refuse(c, "the store lacks the consumer's stream \"%.*s\"", ROOT_TEXT(a->stream));
}

bool change_restore(struct store_change *c, const struct set_aside_item *item)
{
    const struct asset_name name = {item->account, item->stream, item->consumer};
    char dir[DISK_PATH_MAX], from[DISK_PATH_MAX], to[DISK_PATH_MAX];
    struct store_root inner;
    int64_t replicas = 0;
    if (item->stream.len == 0)
        return refuse(c, "the item is no stream or consumer; Raft groups are fetched from the cluster, and "
                         "the journal and "
                         "leftovers of a copy do not fit the store");
    if (!set_aside_root(c->root, item, dir, &inner) || !root_asset_path(&inner, &name, from) ||
        !root_asset_path(c->root, &name, to))
        return refuse(c, "the item's note is damaged");
    /* The set-aside directory is gone if an earlier attempt has restored it, or it was never moved here. */
    if (root_lacks(c->root, from))
        return root_has(c->root, to) ? check(c, set_aside_discard(c->root, item))
                                     : refuse(c, "the item has no content any more");
    if (!can_restore(c, &name, to) || (name.consumer.len == 0 && !read_replicas(c, &inner, &name, &replicas)))
        return false;
    /* On a cluster member the stream gets a new creation time, because the meta group's log may hold a delete
     * that names the old one. */
    return (replicas == 0 ||
            check(c,
                  root_make_unreplicated(&inner, &name, c->found.owner.member ? c->now : STORE_TIME_NONE))) &&
           check(c, reseal_item(c->root, item)) &&
           check(c, list_for_adoption(c, &inner, &name, name.account)) &&
           check(c, root_move(c->root, from, to)) && check(c, set_aside_discard(c->root, item));
}
