#include "jetstream/directory/owner.h"

#include "base/sync_exemption.h"
#include "jetstream/config/document.h"
#include "jetstream/config/fields.h"
#include "jetstream/directory/adopt_list.h"
#include "jetstream/directory/volume.h"
#include "jetstream/directory/set_aside.h"
#include "raft/files.h"
#include "raft/log_keys.h"
#include "store/storage_edit.h"

#include <ctype.h>
#include <stdarg.h>
#include <stdio.h>

#define FILE_MAX ((uint64_t)1 << 20)

#define O struct store_owner
static const struct codec_json_field rows[] = {
    FIELD(O, member, CODEC_JSON_T_BOOL, KEEP),           FIELD(O, server, CODEC_JSON_T_STRING, OMIT),
    FIELD(O, cluster, CODEC_JSON_T_STRING, OMIT),        FIELD(O, domain, CODEC_JSON_T_STRING, OMIT),
    FIELD(O, system_account, CODEC_JSON_T_STRING, OMIT), FIELD(O, former_server, CODEC_JSON_T_STRING, OMIT),
};
#undef O
static const struct codec_json_table table = CODEC_JSON_TABLE("midge.owner", struct store_owner, rows);

/* ---- the record ---- */

/* Returns STORE_NOT_FOUND if there is no record, or a damaged one. */
static enum store_rc read_record(const struct store_root *r, struct store_owner *o)
{
    char path[DISK_PATH_MAX];
    SCOPED_BUF file = {0};
    struct js_failure why = {0};
    enum store_rc rc =
        root_path(r, path, OWNER_FILE) ? files_read(r->disk, path, FILE_MAX, &file) : STORE_INVALID;
    if (rc == STORE_OK && (file.len == 0 || !js_document_read(&table, o, buf_view(&file), false, &why)))
        rc = why.error == JS_ERR_INSUFFICIENT_RESOURCES ? STORE_NO_MEMORY : STORE_CORRUPT;
    return rc == STORE_CORRUPT ? STORE_NOT_FOUND : rc;
}

enum store_rc owner_write(const struct store_root *r, const struct store_owner *o)
{
    BLOCKING_EXEMPT(SYNC_FOR_LIFECYCLE);
    char dir[DISK_PATH_MAX], path[DISK_PATH_MAX];
    if (!root_path(r, dir, ROOT_STAGING) || !root_path(r, path, OWNER_FILE))
        return STORE_INVALID;
    SCOPED_OUT out = MUST_OUT;
    struct codec_json_writer w = codec_json_writer_on(&out);
    codec_json_write(&w, &table, o);
    codec_out_byte(&out, '\n');
    enum store_rc rc = files_make_dir(r->disk, dir);
    if (rc == STORE_OK)
        rc = files_write(r->disk, path, codec_out_slice(&out), dir);
    /* A single server needs no adoption list, because it writes a complete one when it joins a cluster. */
    if (rc == STORE_OK && !o->member && adopt_list_may_exist(r))
        rc = adopt_list_write(r->disk, r->dir, SLICE_EMPTY);
    return rc;
}

/* ---- the cluster ---- */

/* The cluster ID's file has one line: the ID, a space, and the ID's hash. The hash keeps a damaged ID from
 * being taken for that of another cluster. */
#define ID_FILE "cluster.id"
enum { ID_LEN = OWNER_CLUSTER_ID_MAX - 1, ID_LINE = OWNER_ID_LINE };

slice owner_id_line(const void *id, char line[OWNER_ID_LINE])
{
    memcpy(line, id, ID_LEN);
    line[ID_LEN] = ' ';
    hash_name8(slice_make(id, ID_LEN), line + ID_LEN + 1);
    line[ID_LINE - 1] = '\n';
    return slice_make(line, ID_LINE);
}

enum store_rc owner_read_id(const struct store_root *r, const char *path, char id[OWNER_CLUSTER_ID_MAX])
{
    char line[ID_LINE] = "";
    SCOPED_BUF file = {0};
    enum store_rc rc = files_read(r->disk, path, ID_LINE, &file);
    if (rc == STORE_OK && (file.len != ID_LINE || !slice_eq(buf_view(&file), owner_id_line(file.ptr, line))))
        rc = STORE_CORRUPT;
    snprintf(id, OWNER_CLUSTER_ID_MAX, "%.*s", rc == STORE_OK ? ID_LEN : 0, line);
    return rc;
}

enum store_rc owner_read_cluster_id(const struct store_root *r, slice system_account,
                                    char id[OWNER_CLUSTER_ID_MAX])
{
    char path[DISK_PATH_MAX];
    id[0] = '\0';
    return root_path(r, path, "%.*s/_js_/_meta_/" ID_FILE, ROOT_TEXT(system_account))
               ? owner_read_id(r, path, id)
               : STORE_INVALID;
}

enum store_rc owner_write_cluster_id(const struct store_root *r, struct storage_port *port,
                                     slice system_account, const char id[OWNER_CLUSTER_ID_MAX])
{
    char path[DISK_PATH_MAX], line[ID_LINE];
    if (!root_path(r, path, "%.*s/_js_/_meta_/" ID_FILE, ROOT_TEXT(system_account)))
        return STORE_INVALID;
    return files_rc(storage_put_later(port, path, owner_id_line(id, line)));
}

enum store_rc owner_note_old_name(const struct store_root *r, slice name)
{
    char path[DISK_PATH_MAX];
    return root_path(r, path, OWNER_OLD_NAME_FILE) ? files_replace(r->disk, path, name) : STORE_INVALID;
}

slice owner_old_name(const struct store_root *r, char text[JS_NAME_MAX + 1])
{
    char path[DISK_PATH_MAX];
    SCOPED_BUF file = {0};
    bool read =
        root_path(r, path, OWNER_OLD_NAME_FILE) && files_read(r->disk, path, JS_NAME_MAX, &file) == STORE_OK;
    snprintf(text, JS_NAME_MAX + 1, "%.*s", ROOT_TEXT(read ? buf_view(&file) : SLICE_EMPTY));
    return slice_str(text);
}

/* ---- what the files show ---- */

static bool cannot_read(const char *path, enum store_rc rc, char err[OWNER_ERROR_MAX])
{
    snprintf(err, OWNER_ERROR_MAX, "could not read \"%.1200s\" (store_dir): %s", path, store_rc_text(rc));
    return false;
}

/* Returns STORE_OK if the account has a meta group, and otherwise STORE_NOT_FOUND or the disk's error. */
static enum store_rc find_meta_group(const struct store_root *r, slice account, char path[DISK_PATH_MAX])
{
    SCOPED_FILES list = {0};
    if (account.len == 0 || !root_path(r, path, "%.*s/_js_/_meta_", ROOT_TEXT(account)))
        return STORE_NOT_FOUND;
    return files_list_dir(r->disk, path, &list);
}

struct search {
    const struct store_root *root;
    struct owner_survey *survey;
    struct adopt_index listed;
    char account[JS_NAME_MAX + 1]; /* An account that has a meta group, or empty. */
};

static bool note_meta_group(void *ctx, slice account, slice group)
{
    struct search *s = ctx;
    if (slice_eq_str(group, "_meta_"))
        snprintf(s->account, sizeof s->account, "%.*s", ROOT_TEXT(account));
    return s->account[0] == '\0';
}

static bool note_stream(void *ctx, slice account, slice stream)
{
    struct search *s = ctx;
    struct owner_survey *v = s->survey;
    const struct asset_name name = {.account = account, .stream = stream};
    struct stream_config config;
    int64_t created;
    if (stream.ptr[0] == '.')
        return true;
    v->bound += !adopt_index_has(&s->listed, &name);
    if (v->owner.member || v->replica[0] != '\0' ||
        root_read_stream(s->root, &name, &created, &config) != META_GOOD)
        return true;
    if (config.num_replicas > 1)
        snprintf(v->replica, sizeof v->replica, "%.*s > %.*s", ROOT_TEXT(account), ROOT_TEXT(stream));
    stream_config_free(&config);
    return true;
}

/* Calls `fn` for each directory, like root_each. Without an owner record an unreadable account is an error,
 * because the owner is then inferred from what is absent. */
static enum store_rc search_each(struct search *s, const char *child, root_each_fn fn)
{
    return (s->survey->recorded ? root_each : root_each_or_fail)(s->root, child, fn, s);
}

/* Sets `s->account`, unless the store has no meta group. */
static bool search_meta_group(struct search *s, slice configured, char err[OWNER_ERROR_MAX])
{
    const struct store_owner *recorded = &s->survey->owner;
    const slice preferred[] = {recorded->member ? recorded->system_account : SLICE_EMPTY, configured};
    char path[DISK_PATH_MAX];
    for (size_t i = 0; i < 2; i++) {
        enum store_rc rc = find_meta_group(s->root, preferred[i], path);
        if (rc == STORE_OK)
            return !note_meta_group(s, preferred[i], SLICE_LIT("_meta_"));
        if (rc != STORE_NOT_FOUND)
            return cannot_read(path, rc, err);
    }
    enum store_rc rc = search_each(s, "_js_", note_meta_group);
    return rc == STORE_OK || cannot_read(s->root->dir, rc, err);
}

static enum store_rc search_streams(struct search *s)
{
    SCOPED_BUF list = {0};
    enum store_rc rc = adopt_list_read(s->root->disk, s->root->dir, &list);
    if (rc == STORE_OK || rc == STORE_NOT_FOUND) {
        adopt_index_make(&s->listed, buf_view(&list));
        rc = search_each(s, "streams", note_stream);
    }
    adopt_index_free(&s->listed);
    return rc;
}

bool owner_survey(const struct store_root *r, slice system_account, struct owner_survey *v,
                  char err[OWNER_ERROR_MAX])
{
    char path[DISK_PATH_MAX];
    struct search s = {.root = r, .survey = v};
    *v = (struct owner_survey){.recorded = false};
    enum store_rc rc = read_record(r, &v->owner);
    if (rc != STORE_OK && rc != STORE_NOT_FOUND)
        return cannot_read(root_path(r, path, OWNER_FILE) ? path : r->dir, rc, err);
    v->recorded = rc == STORE_OK;
    if (!search_meta_group(&s, system_account, err))
        return false;
    v->has_meta_group = s.account[0] != '\0';
    if (v->recorded && !v->owner.member && !v->has_meta_group)
        return true;
    if ((rc = search_streams(&s)) != STORE_OK)
        return cannot_read(r->dir, rc, err);
    struct store_owner found = v->owner, copy;
    if (!found.member && (v->replica[0] != '\0' || (!v->recorded && v->has_meta_group))) {
        /* A record of a single server can be outdated, because earlier releases do not update it. */
        found = (struct store_owner){.member = true};
        v->recorded = false;
    }
    if (found.member && v->has_meta_group)
        found.system_account = slice_str(s.account);
    if (!found.member)
        v->bound = 0;
    if (!js_document_copy(&table, &copy, &found))
        return cannot_read(r->dir, STORE_NO_MEMORY, err);
    js_document_free(&table, &v->owner);
    v->owner = copy;
    return true;
}

void owner_survey_free(struct owner_survey *v)
{
    js_document_free(&table, &v->owner);
}

enum membership { MEMBERS_UNKNOWN, MEMBER, STRANGER };

static enum membership membership_of(const struct store_root *r, slice system_account, slice server)
{
    char path[DISK_PATH_MAX];
    SCOPED_BUF file = {0};
    struct raft_peers peers = {0};
    raft_id ids[RAFT_PEERS_MAX];
    char self[8];
    hash_name8(server, self);
    bool known = root_path(r, path, "%.*s/_js_/_meta_/peers.idx", ROOT_TEXT(system_account)) &&
                 files_read(r->disk, path, FILE_MAX, &file) == STORE_OK &&
                 raft_peers_decode(buf_view(&file), &peers, ids) && peers.count > 0;
    enum membership result = known ? STRANGER : MEMBERS_UNKNOWN;
    for (uint32_t i = 0; known && i < peers.count; i++)
        result = ids[i] == raft_id_of(self) ? MEMBER : result;
    return result;
}

bool owner_is_stranger(const struct store_root *r, slice system_account, slice server)
{
    return membership_of(r, system_account, server) == STRANGER;
}

bool owner_is_member(const struct store_root *r, slice system_account, slice server)
{
    return membership_of(r, system_account, server) == MEMBER;
}

/* ---- the encryption key ---- */

/* Records whether the store has encrypted files, and whether the configured keys open one of them. */
struct key_check {
    const struct store_root *root;
    bool locked, opens;
    /* A stream's key file may be partly written, because the journal has not been replayed yet. */
    bool may_be_torn;
};

static bool try_stream_key(void *ctx, slice account, slice stream)
{
    struct key_check *k = ctx;
    char path[DISK_PATH_MAX];
    struct stream_config config;
    int64_t created;
    if (stream.ptr[0] == '.' ||
        !root_path(k->root, path, "%.*s/streams/%.*s/meta.key", ROOT_TEXT(account), ROOT_TEXT(stream)) ||
        root_lacks(k->root, path))
        return true;
    enum meta_fault fault = root_read_stream(
        k->root, &(struct asset_name){.account = account, .stream = stream}, &created, &config);
    if (fault == META_GOOD)
        stream_config_free(&config);
    k->opens = fault == META_GOOD;
    k->locked |= fault == META_NO_KEY || (fault == META_WRONG_KEY && !k->may_be_torn);
    return !k->opens;
}

static void try_log_keys(struct key_check *k, slice system_account)
{
    const struct store_root *r = k->root;
    const struct raft_log_keys keys = {.key = r->keys.key, .prev_key = r->keys.prev_key};
    char dir[DISK_PATH_MAX], path[DISK_PATH_MAX];
    SCOPED_FILES list = {0};
    struct raft_log_keyring *ring = NULL;
    k->locked = r->keys.key.len == 0 &&
                root_path(r, path, "%.*s/_js_/_meta_/meta.key", ROOT_TEXT(system_account)) &&
                root_has(r, path);
    bool listed = root_path(r, dir, "%.*s/_js_/_meta_/msgs", ROOT_TEXT(system_account)) &&
                  files_list_dir(r->disk, dir, &list) == STORE_OK;
    if (listed)
        raft_log_keyring_new(&keys, SLICE_LIT("_meta_"), &ring);
    for (size_t i = 0; listed && !k->opens && i < list.count; i++) {
        char *end;
        struct raft_block_key key;
        unsigned long block = strtoul(list.names[i], &end, 10);
        if (strcmp(end, ".key") != 0 || !files_path(path, dir, list.names[i]))
            continue;
        int rc = raft_log_keyring_load(ring, r->disk, path, (uint32_t)block, &key);
        crypt_forget(&key.key);
        k->opens = rc == 0;
        k->locked |= rc == -ENOKEY || rc == -EKEYREJECTED;
    }
    raft_log_keyring_free(ring);
}

/* Returns false with a message if the store is encrypted and no configured key opens it. A member that
 * started with a wrong key would add blocks to its Raft logs that the right key does not open. The meta
 * group's log may have no block, so the streams are tried too. */
static bool check_key(const struct store_root *r, const struct owner_survey *v, char err[OWNER_ERROR_MAX])
{
    struct key_check k = {.root = r, .may_be_torn = v->before_replay};
    if (v->owner.member && v->has_meta_group)
        try_log_keys(&k, v->owner.system_account);
    if (!k.opens && !k.locked)
        /* The error is ignored, because the survey has already listed the same directories. */
        (void)root_each(r, "streams", try_stream_key, &k);
    if (k.opens || !k.locked)
        return true;
    snprintf(err, OWNER_ERROR_MAX, "%s",
             r->keys.key.len == 0
                 ? "encrypted store encountered with no main key: set jetstream.key"
                 : "unable to recover keys: neither jetstream.key nor jetstream.prev_key is the "
                   "key with which the store is encrypted");
    return false;
}

/* The file's name has about 18 bits of the key's hash: enough to detect a typo, but not to find the key. */
static bool former_key_path(const struct store_root *r, slice key, char path[DISK_PATH_MAX])
{
    char hash[8];
    hash_name8(key, hash);
    return key.len > 0 && root_path(r, path, ROOT_STAGING "/" ROOT_OWN_PREFIX "former-key.%.3s", hash);
}

void owner_record_previous_encryption_key(const struct store_root *r)
{
    char path[DISK_PATH_MAX];
    if (former_key_path(r, r->keys.prev_key, path)) /* On failure, a later start may call this key unknown. */
        (void)storage_write_at(r->disk, path, DISK_CREATE, 0, SLICE_EMPTY);
}

bool owner_encryption_key_is_unknown(const struct store_root *r)
{
    char err[OWNER_ERROR_MAX], path[DISK_PATH_MAX];
    return former_key_path(r, r->keys.key, path) && !root_has(r, path) &&
           !check_key(r, &(struct owner_survey){.recorded = false}, err);
}

/* ---- refusals ---- */

void owner_put_word(struct codec_out *out, slice text)
{
    bool plain = text.len > 0;
    for (size_t i = 0; plain && i < text.len; i++)
        plain = isalnum(text.ptr[i]) || (text.ptr[i] != '\0' && strchr("/._-", text.ptr[i]) != NULL);
    codec_out_put(out, plain ? SLICE_LIT(" ") : SLICE_LIT(" '"));
    for (size_t i = 0; i < text.len; i++)
        codec_out_put(out, text.ptr[i] == '\'' ? SLICE_LIT("'\\''") : slice_make(text.ptr + i, 1));
    codec_out_put(out, plain ? SLICE_EMPTY : SLICE_LIT("'"));
}

void owner_put_command(struct codec_out *out, const struct store_root *r, const char *command)
{
    const char *slash = strrchr(r->dir, '/');
    codec_out_put(out, SLICE_LIT("midge store "));
    codec_out_put(out, slice_str(command));
    owner_put_word(out, slash == NULL     ? SLICE_LIT(".")
                        : slash == r->dir ? SLICE_LIT("/")
                                          : slice_make(r->dir, (size_t)(slash - r->dir)));
}

__attribute__((format(printf, 2, 3))) static void put(struct codec_out *out, const char *fmt, ...)
{
    char text[OWNER_ERROR_MAX];
    va_list args;
    va_start(args, fmt);
    vsnprintf(text, sizeof text, fmt, args);
    va_end(args);
    codec_out_put(out, slice_str(text));
}

bool owner_single_code(const struct store_root *r, slice server, char code[OWNER_CLUSTER_ID_MAX])
{
    char text[DISK_PATH_MAX], volume[OWNER_CLUSTER_ID_MAX];
    if (!root_path(r, text, VOLUME_FILE) || files_trouble(owner_read_id(r, text, volume)))
        return false;
    snprintf(text, sizeof text, "%s %.*s", volume, ROOT_TEXT(server));
    hash_name8(slice_str(text), code);
    code[ID_LEN] = '\0';
    return true;
}

void owner_put_make_single(struct codec_out *out, const struct store_root *r, slice server)
{
    char code[OWNER_CLUSTER_ID_MAX];
    if (owner_single_code(r, server, code))
        put(out, "with jetstream.confirm_change: \"make-single=%s\", or ", code);
    put(out, "with: ");
    owner_put_command(out, r, "make-single");
}

static void refuse_single(const struct store_root *r, const struct owner_survey *v, struct codec_out *out)
{
    const struct store_owner *o = &v->owner;
    if (o->server.len > 0)
        put(out, "the store belongs to server \"%.*s\", a member of cluster \"%.*s\"", ROOT_TEXT(o->server),
            ROOT_TEXT(o->cluster));
    else if (v->replica[0] != '\0')
        put(out, "the store belongs to a member of a cluster (stream '%s' has several replicas)", v->replica);
    else
        put(out, "the store belongs to a member of a cluster");
    put(out,
        ", but this is a single server without a cluster block. Restore the block, or take the store out "
        "of its cluster for good ");
    owner_put_make_single(out, r, o->server);
}

static void put_difference(struct codec_out *text, const char *setting, slice stored, slice configured)
{
    put(text, "%s%s is \"%.*s\" in the store and \"%.*s\" in the configuration", text->len > 0 ? "; " : "",
        setting, ROOT_TEXT(stored), ROOT_TEXT(configured));
}

static void put_option(struct codec_out *options, const char *option, slice value)
{
    owner_put_word(options, slice_str(option));
    owner_put_word(options, value);
}

/* Appends each difference of the names to `text`, and the options of `midge store rename` to `options`. */
static void compare_names(const struct store_root *r, const struct owner_survey *v,
                          const struct store_owner *server, struct codec_out *text, struct codec_out *options)
{
    const struct store_owner *o = &v->owner;
    if (o->server.len > 0 && !slice_eq(o->server, server->server)) {
        put_difference(text, "server_name", o->server, server->server);
        put_option(options, "--name", server->server);
    } else if (o->server.len == 0 && v->has_meta_group &&
               owner_is_stranger(r, o->system_account, server->server)) {
        put(text,
            "server_name is \"%.*s\" in the configuration, but the store's meta group has no such member",
            ROOT_TEXT(server->server));
        put_option(options, "--old-name", SLICE_LIT("OLD_NAME"));
        put_option(options, "--name", server->server);
    }
    if (o->cluster.len > 0 && !slice_eq(o->cluster, server->cluster)) {
        put_difference(text, "cluster.name", o->cluster, server->cluster);
        put_option(options, "--cluster", server->cluster);
    }
}

static void put_confirmation(struct codec_out *out, const struct store_owner *o,
                             const struct store_owner *server)
{
    const struct {
        const char *key;
        slice stored, configured;
    } names[] = {{"server_name", o->server, server->server},
                 {"cluster.name", o->cluster, server->cluster},
                 {"system_account", o->system_account, server->system_account}};
    size_t before = out->len;
    for (size_t i = 0; i < countof(names); i++) {
        if (names[i].stored.len > 0 && !slice_eq(names[i].stored, names[i].configured))
            put(out, "%s%s=%.*s", out->len == before ? "with jetstream.confirm_change: \"" : " ",
                names[i].key, ROOT_TEXT(names[i].stored));
    }
    put(out, "%swith: ", out->len == before ? "" : "\", or ");
}

/* Appends nothing if the server is the member that owns the store. */
static void refuse_member(const struct store_root *r, const struct owner_survey *v,
                          const struct store_owner *server, struct codec_out *out)
{
    SCOPED_OUT options = MUST_OUT;
    slice system = v->owner.system_account;
    bool other_system = v->has_meta_group && !slice_eq(system, server->system_account);
    compare_names(r, v, server, out, &options);
    if (other_system)
        put_difference(out, "system_account", system, server->system_account);
    if (out->len > 0) {
        put(out, ". Correct the configuration or store_dir, or make the change on purpose ");
        put_confirmation(out, &v->owner, server);
    }
    if (options.len > 0) {
        owner_put_command(out, r, "rename");
        codec_out_put(out, codec_out_slice(&options));
        put(out, "%s", other_system ? " && " : "");
    }
    if (other_system) {
        owner_put_command(out, r, "system-account");
        owner_put_word(out, server->system_account);
    }
    if (options.len > 0 && v->has_meta_group && owner_is_stranger(r, system, server->server)) {
        put(out, "\nA rename needs a running quorum under the old names. If there is none, bring the streams "
                 "into a new cluster, as only copies, ");
        owner_put_make_single(out, r, v->owner.server);
    }
}

bool owner_admits(const struct store_root *r, const struct owner_survey *v, const struct store_owner *server,
                  char err[OWNER_ERROR_MAX])
{
    SCOPED_OUT out = MUST_OUT;
    if (v->bound > 0 && server->member)
        refuse_member(r, v, server, &out);
    else if (v->bound > 0 && (v->recorded || v->replica[0] != '\0'))
        refuse_single(r, v, &out);
    bool refused = out.len > 0;
    if (refused)
        snprintf(err, OWNER_ERROR_MAX, "%.*s", ROOT_TEXT(codec_out_slice(&out)));
    return !refused && (!server->member || check_key(r, v, err));
}

/* ---- claiming ---- */

enum store_rc owner_move_groups(const struct store_root *r, slice from, slice to, int64_t now)
{
    char old_dir[DISK_PATH_MAX], new_dir[DISK_PATH_MAX], id[SET_ASIDE_ID_MAX];
    if (!root_path(r, old_dir, "%.*s/_js_", ROOT_TEXT(from)) ||
        !root_path(r, new_dir, "%.*s/_js_", ROOT_TEXT(to)))
        return STORE_INVALID;
    if (slice_eq(from, to) || root_lacks(r, old_dir))
        return STORE_OK;
    enum store_rc rc = root_replay_groups(r, from);
    if (rc == STORE_OK && root_has(r, new_dir))
        rc = set_aside(r, &(struct asset_name){.account = to}, "earlier_raft_groups", now, id);
    if (rc == STORE_OK)
        rc = root_move(r, old_dir, new_dir);
    if (rc == STORE_OK && root_asset_path(r, &(struct asset_name){.account = from}, old_dir))
        (void)disk_rmdir(r->disk, old_dir); /* The directory stays if it has other content. */
    return rc;
}

/* If the server joins a cluster, lists all its streams and consumers for adoption. An empty list file, with
 * which older builds marked an unfinished adoption, is replaced by a list too. */
static enum store_rc list_for_adoption(const struct store_root *r, bool joins)
{
    SCOPED_BUF list = {0};
    enum store_rc rc = adopt_list_read(r->disk, r->dir, &list);
    bool exists = rc == STORE_OK;
    if (joins || (exists && list.len == 0)) {
        list.len = 0;
        rc = adopt_list_scan(r, joins, &list);
        if (rc == STORE_OK && (exists || list.len > 0))
            rc = adopt_list_write(r->disk, r->dir, buf_view(&list));
    }
    return rc == STORE_NOT_FOUND ? STORE_OK : rc;
}

/* A server without a server_name goes by its ID, which is new at each start. */
static bool is_server_id(slice name)
{
    return name.len == 56 && name.ptr[0] == 'N';
}

enum store_rc owner_claim(const struct store_root *r, const struct owner_survey *v,
                          const struct store_owner *server, int64_t now)
{
    struct store_owner next = *server;
    bool joins = server->member && !v->owner.member;
    enum store_rc rc = STORE_OK;
    if (!server->member && v->bound > 0)
        return STORE_OK; /* The store may yet return to its cluster, so it gets no record. */
    /* A single server without a name keeps the recorded ID, so that the record is not rewritten at each
     * start. A start as root would otherwise leave a record that the service's user cannot read. */
    if (!server->member && !v->owner.member && is_server_id(server->server) && is_server_id(v->owner.server))
        next.server = v->owner.server;
    if (server->member && slice_eq(v->owner.server, server->server))
        next.former_server = v->owner.former_server;
    if (server->member)
        rc = list_for_adoption(r, joins);
    if (rc == STORE_OK && server->member && v->owner.member && v->has_meta_group)
        rc = owner_move_groups(r, v->owner.system_account, server->system_account, now);
    if (rc != STORE_OK || (v->recorded && js_document_equal(&table, &v->owner, &next)))
        return rc;
    rc = owner_write(r, &next);
    /* On a full disk the server must still start, so that streams can be deleted. That is not allowed if the
     * old record names the other role (cluster member or single server). */
    return files_full(rc) && (!v->recorded || v->owner.member == next.member) ? STORE_OK : rc;
}
