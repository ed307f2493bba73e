/* midge store repair: copies what is intact to a new directory, and leaves the damaged one unchanged.
 *
 * The copy is written to NEW_DIR/jetstream.unfinished. Until it is complete, NEW_DIR/jetstream is a regular
 * file, so that no server starts on a part of the copy, or starts empty. */
#include "base/array.h"
#include "base/must.h"
#include "server/commands/store/tool.h"
#include "server/commands/store/repair_meta.h"
#include "base/terminal_text.h"
#include "jetstream/directory/account_dirs.h"
#include "store/notes.h"
#include "base/time_text.h"
#include "jetstream/directory/adopt_list.h"
#include "jetstream/directory/volume.h"
#include "store/consumer_store.h"
#include "store/dir_lock.h"
#include "store/file/state/inventory.h"
#include "store/format/record.h"
#include "store/msg_ttl.h"
#include "store/repair.h"
#include "tier/place.h"
#include "tier/stored.h"

#include <stdlib.h>
#include <time.h>

#define TREE_DEPTH_MAX  12
#define UNFINISHED_ROOT "jetstream.unfinished"

struct salvage_state {
    struct tool *tool;
    struct tree *tree;
    struct disk *disk;        /* the real one */
    char root[DISK_PATH_MAX]; /* of the copy, while it is written */
    struct dir_lock source, target;
    struct storage *storage;
    struct store_host host;
    struct progress progress;
    uint64_t done;
    uint64_t messages;
    size_t streams;
    bool is_member; /* of a cluster */
};

static int64_t now_ns(void)
{
    struct timespec ts;
    clock_gettime(CLOCK_REALTIME, &ts);
    return (int64_t)ts.tv_sec * 1000000000 + ts.tv_nsec;
}

/* ---- a stream without sound metadata ---- */

struct subject_list {
    struct byte_buf json;
    struct byte_buf last;
};

/* A configuration must cover what the stream holds: each first token, and all below it. */
static bool add_subject(void *ctx, slice subject, const struct store_subject_state *)
{
    struct subject_list *l = ctx;
    const uint8_t *dot = memchr(slice_ptr(subject), '.', subject.len);
    slice token = dot == NULL ? subject : slice_first(subject, (size_t)(dot - subject.ptr) + 1);
    if (l->last.len > 0 && slice_eq(buf_view(&l->last), token)) /* they come in byte order */
        return true;
    uint8_t text[6 * 256 + 16];
    struct codec_out out = codec_out_on(text, sizeof text);
    struct codec_json_writer w = codec_json_writer_on(&out);
    char full[300];
    int n = snprintf(full, sizeof full, "%.*s%s", (int)token.len, (const char *)token.ptr,
                     dot == NULL ? "" : ">");
    if (token.len > 255 || n >= (int)sizeof full)
        return true;
    codec_json_string(&w, slice_make(full, (size_t)n));
    if (l->json.len > 0)
        buf_u8(&l->json, ',');
    buf_slice(&l->json, codec_out_slice(&out));
    l->last.len = 0;
    buf_slice(&l->last, token);
    return true;
}

static bool make_meta(struct opened *o)
{
    struct subject_list l = {0};
    char time[TIME_TEXT_MAX];
    time_text(now_ns(), time);
    if (store_subjects(o->store, SLICE_EMPTY, add_subject, &l) != STORE_OK)
        return false;
    char *text = must_asprintf(
        "{\"Created\":\"%s\",\"name\":\"%s\",\"subjects\":[%.*s],\"retention\":\"limits\","
        "\"max_consumers\":-1,\"max_msgs\":-1,\"max_bytes\":-1,\"max_age\":0,"
        "\"max_msgs_per_subject\":-1,\"max_msg_size\":-1,\"discard\":\"old\",\"storage\":\"file\","
        "\"num_replicas\":1,\"compression\":\"none\",\"allow_direct\":false,\"mirror_direct\":false,"
        "\"sealed\":false,\"deny_delete\":false,\"deny_purge\":false,\"allow_rollup_hdrs\":false,"
        "\"consumer_limits\":{},\"allow_msg_ttl\":false}",
        time, o->where->name, (int)l.json.len, (const char *)slice_ptr(buf_view(&l.json)));
    buf_slice(&o->meta.json, slice_str(text));
    free(text);
    buf_free(&l.json);
    buf_free(&l.last);
    return !o->meta.json.failed;
}

/* Sets the keys of an encrypted stream whose metadata does not open, and removes that metadata from the
 * overlay. Each block and each consumer has a key file of its own. Returns false without a key. */
static bool drop_sealed_metadata(struct salvage_state *r, struct opened *o, const char *key_path,
                                 uint64_t key_size)
{
    const struct tree_options *opt = r->tree->opt;
    enum store_cipher found =
        key_size == crypt_key_file_size(STORE_CIPHER_AES) ? STORE_CIPHER_AES : STORE_CIPHER_CHACHA;
    o->keys = (struct store_keys){.key = opt->key,
                                  .prev_key = opt->prev_key,
                                  .cipher = opt->has_cipher ? opt->cipher : found,
                                  .info = slice_str(o->where->account)};
    o->meta.encrypted = true;
    return opt->key.len > 0 && meta_remove(r->tree->disk, o->where->dir) == STORE_OK &&
           disk_unlink(r->tree->disk, key_path) == 0;
}

/* Opens a stream whose metadata is damaged: by what meta.inf says all the same, or without it. */
static bool open_anyhow(struct salvage_state *r, const struct tree_stream *s, struct opened *o,
                        struct tool_lines *lines)
{
    char path[DISK_PATH_MAX], why[CODEC_JSON_ERROR_MAX];
    struct disk_stat st;
    *o = (struct opened){.tree = r->tree, .where = s, .log = tool_log, .log_ctx = lines};
    int rc = files_path(path, s->dir, "meta.key") ? disk_stat(r->tree->disk, path, &st) : -ENAMETOOLONG;
    if (rc != -ENOENT && (rc != 0 || !drop_sealed_metadata(r, o, path, st.size)))
        return false;
    SCOPED_BUF lifted = {0};
    bool known = files_path(path, s->dir, "meta.inf") &&
                 files_read(r->tree->disk, path, 16u << 20, &o->meta.json) == STORE_OK &&
                 repair_lift_limits(&o->meta.json, &lifted) &&
                 config_read(buf_view(&o->meta.json), &o->config, why) &&
                 slice_eq_str(o->config.name, s->name);
    if (known && lifted.len > 0 && !r->is_member) {
        char text[512];
        snprintf(text, sizeof text,
                 "its limits may be damaged, and are lifted; set them again if they were right: %.*s",
                 (int)lifted.len, (const char *)lifted.ptr);
        tool_damage(r->tool, s, text);
    }
    if (!known) {
        stream_config_free(&o->config);
        o->meta.json.len = 0;
        o->config.name = slice_str(s->name);
    }
    struct file_store_options opt = config_options(&o->config, o->meta.encrypted);
    struct store_state state;
    opt.host = &r->tree->host;
    opt.keys = o->keys;
    opt.dir = s->dir;
    opt.now = INT64_MIN;
    opt.sync = STORE_SYNC_NEVER;
    if (file_store_open(&opt, &o->store) != STORE_OK)
        return false;
    store_state(o->store, &state);
    if (o->meta.encrypted && state.msgs == 0) /* Nothing shows that the key is right. */
        return false;
    if (!known && !r->is_member)
        tool_damage(r->tool, s, "its configuration is recreated with default limits and settings");
    return known || make_meta(o);
}

/* ---- copying ---- */

/* Takes the result of a write to the copy, and returns it. A failure of the disk ends the repair, because the
 * copy would lack data that the original has intact. */
static enum store_rc note_write(struct salvage_state *r, enum store_rc rc)
{
    r->tool->write_failed |= files_trouble(rc) || rc == STORE_WRITE_FAILED;
    return rc;
}

static enum store_rc copy_message(struct store *to, const struct store_msg *m, uint64_t *next)
{
    uint64_t seq;
    enum store_rc rc = STORE_OK;
    if (m->seq > *next)
        rc = store_skip(to, *next, m->seq - *next, m->ts);
    struct store_append a = {.seq = m->seq,
                             .ts = m->ts,
                             .ttl_s = msg_ttl(m->hdr),
                             .subject = m->subject,
                             .hdr = m->hdr,
                             .data = m->data};
    if (rc == STORE_OK)
        rc = store_append(to, &a, m->ts, &seq);
    *next = m->seq + 1;
    return rc;
}

/* The disk does not give what lies from here on. */
static void tell_unread(struct salvage_state *r, const struct tree_stream *s, uint64_t from, enum store_rc rc)
{
    char text[128];
    snprintf(text, sizeof text, "messages from %llu on are not salvaged: %s", (unsigned long long)from,
             store_rc_text(rc));
    tool_damage(r->tool, s, text);
}

static enum store_rc copy_messages(struct salvage_state *r, struct opened *o, struct store *to)
{
    struct store_msg batch[64];
    struct store_state st;
    uint64_t at = 0, next, unread = 0;
    size_t n;
    enum store_rc rc = STORE_OK;
    store_state(o->store, &st);
    next = st.first > 0 ? st.first : 1;
    while (rc == STORE_OK) {
        uint64_t here = at > st.first ? at : st.first;
        enum store_rc read = store_batch(o->store, STORE_ALL, at, batch, 64, &n, &at);
        if (read != STORE_OK && read != STORE_EOF) {
            tell_unread(r, o->where, here, read);
            unread = here;
        }
        if (read != STORE_OK)
            break;
        for (size_t i = 0; rc == STORE_OK && i < n; i++) {
            rc = copy_message(to, &batch[i], &next);
            r->done += record_size(batch[i].subject.len, batch[i].hdr.len, batch[i].data.len);
            r->messages++;
        }
        if (rc == STORE_OK)
            rc = store_commit(to);
        progress_at(&r->progress, r->done);
    }
    if (rc == STORE_OK && st.last >= next)
        rc = store_skip(to, next, st.last - next + 1, st.last_ts);
    if (o->config.num_replicas > 1)
        store_repair_inherit(to, o->store, unread);
    return rc;
}

/* The copy of an account outside the store directory could overwrite its original. */
static bool target_dir(const struct salvage_state *r, const struct tree_stream *s, char out[DISK_PATH_MAX])
{
    int n = snprintf(out, DISK_PATH_MAX, "%s/%s/streams/%s", r->root, s->account, s->name);
    return n > 0 && n < DISK_PATH_MAX && !account_dir_is_outside(slice_str(s->account));
}

static enum store_rc copy_consumer(struct salvage_state *r, struct opened *o, const char *dir,
                                   struct tree_consumer *c)
{
    char obs[DISK_PATH_MAX], path[DISK_PATH_MAX], why[64];
    if (!files_path(obs, dir, "obs") || !files_path(path, obs, c->name))
        return STORE_INVALID;
    struct consumer_store *to;
    struct consumer_store_options opt = {.host = &r->host,
                                         .dir = path,
                                         .stream = o->config.name,
                                         .name = slice_str(c->name),
                                         .meta = buf_view(&c->config),
                                         .keys = o->keys};
    enum store_rc rc = consumer_store_open(&opt, &to, why);
    if (rc != STORE_OK)
        return rc;
    if (c->has_state)
        rc = consumer_store_update(to, &c->state, true, now_ns(), why);
    if (rc == STORE_OK)
        return consumer_store_close(to, now_ns());
    (void)consumer_store_destroy(to); /* without its state it would begin anew */
    return rc;
}

static void copy_consumers(struct salvage_state *r, struct opened *o, const char *dir)
{
    struct tree_consumer *list;
    size_t count;
    char text[1600];
    bool listed = tree_consumers(o, &list, &count);
    if (!listed)
        tool_damage(r->tool, o->where, "its consumer directory cannot be read");
    for (size_t i = 0; listed && i < count; i++) {
        enum store_rc rc = list[i].good ? note_write(r, copy_consumer(r, o, dir, &list[i])) : STORE_CORRUPT;
        snprintf(text, sizeof text, "consumer %s is not salvaged: %s", list[i].name,
                 list[i].good ? store_rc_text(rc) : list[i].why);
        if (rc != STORE_OK)
            tool_damage(r->tool, o->where, text);
    }
    tree_free_consumers(list, count);
}

/* Copies a file as it is. An absent file is no failure. */
static enum store_rc copy_file(struct salvage_state *r, const char *from_dir, const char *to_dir,
                               const char *name)
{
    char from[DISK_PATH_MAX], to[DISK_PATH_MAX];
    SCOPED_BUF file = {0};
    if (!files_path(from, from_dir, name) || !files_path(to, to_dir, name))
        return STORE_INVALID;
    enum store_rc rc = files_read(r->tree->disk, from, 1u << 30, &file);
    bool absent = rc == STORE_NOT_FOUND;
    if (rc == STORE_OK)
        rc = note_write(r, files_make_dirs(r->disk, to_dir, true));
    if (rc == STORE_OK)
        rc = note_write(r, files_write(r->disk, to, buf_view(&file), to_dir));
    return absent ? STORE_OK : rc;
}

static enum store_rc copy_history(struct salvage_state *r, const char *from_dir, const char *to_dir)
{
    SCOPED_FILES list = {0};
    enum store_rc rc = files_list_dir(r->tree->disk, from_dir, &list);
    for (size_t i = 0; rc == STORE_OK && i < list.count; i++) {
        slice name = slice_str(list.names[i]);
        if (slice_starts(name, SLICE_LIT(NOTES_PREFIX)) || slice_eq_str(name, "sources.db"))
            rc = copy_file(r, from_dir, to_dir, list.names[i]);
    }
    return rc;
}

/* A damaged manifest is copied too. Without the file the stream would start, and lack its older messages. */
static void copy_manifest(struct salvage_state *r, const struct tree_stream *s, const char *dir)
{
    char text[256];
    enum store_rc rc = copy_file(r, s->dir, dir, TIER_FILE);
    if (rc == STORE_OK)
        rc = copy_file(r, s->dir, dir, TIER_PLACE_FILE);
    const char *problem = rc == STORE_OK ? tree_tier_problem(r->tree, s) : store_rc_text(rc);
    if (problem == NULL)
        return;
    snprintf(text, sizeof text, TIER_FILE " is not salvaged: %s; without replicas, use `midge tier recover`",
             problem);
    tool_damage(r->tool, s, text);
}

static enum store_rc copy_stream(struct salvage_state *r, struct opened *o, const char *dir)
{
    struct file_store_options opt = config_options(&o->config, o->meta.encrypted);
    struct store_state st;
    struct store *to;
    store_state(o->store, &st);
    opt.host = &r->host;
    opt.dir = dir;
    opt.meta = buf_view(&o->meta.json);
    opt.keys = o->keys;
    opt.sync = opt.has_peers ? STORE_SYNC_INTERVAL : STORE_SYNC_NEVER; /* The latter records no loss. */
    opt.now = INT64_MIN;
    opt.first_seq = st.first;
    /* What the limits had to remove is gone already; what they would now is the server's to say. */
    opt.limits = (struct store_limits){.allow_ttl = opt.limits.allow_ttl};
    enum store_rc rc = file_store_open(&opt, &to);
    if (rc != STORE_OK)
        return rc;
    rc = copy_messages(r, o, to);
    enum store_rc closed = store_close(to, now_ns());
    return rc == STORE_OK ? closed : rc;
}

/* Without its index and its list of blocks, a replica takes no gap for a delete before it has asked its
 * peers. */
static enum store_rc leave_unverified(const struct salvage_state *r, const char *dir)
{
    static const char *const names[] = {"index.db", INVENTORY_WITNESS};
    char msgs[DISK_PATH_MAX], path[DISK_PATH_MAX];
    for (size_t i = 0; i < countof(names); i++) {
        int rc = files_path(msgs, dir, "msgs") && files_path(path, msgs, names[i])
                     ? disk_unlink(r->disk, path)
                     : -ENAMETOOLONG;
        if (rc != 0 && rc != -ENOENT)
            return files_rc(rc);
    }
    return files_rc(disk_sync_dir(r->disk, msgs));
}

/* A member runs a stream with damaged metadata from its assignment, but takes intact metadata that differs
 * for another stream's. So its copy gets the files as they are. */
static enum store_rc keep_metadata(struct salvage_state *r, const struct tree_stream *s, const char *dir)
{
    enum store_rc rc = meta_remove(r->disk, dir);
    if (rc == STORE_OK)
        rc = copy_file(r, s->dir, dir, "meta.inf");
    if (rc == STORE_OK)
        rc = copy_file(r, s->dir, dir, "meta.sum");
    tool_damage(r->tool, s, "its metadata is copied as it is, because a member runs it from its assignment");
    return rc;
}

static void tell_lost(struct salvage_state *r, struct opened *o)
{
    struct store_lost lost[64];
    size_t count = 0;
    uint64_t bytes = 0;
    char text[128];
    (void)store_lost_data(o->store, lost, 64, &count, &bytes); /* This copy from memory cannot fail. */
    for (size_t i = 0; i < count && i < 64; i++) {
        snprintf(text, sizeof text, "messages %llu to %llu are lost", (unsigned long long)lost[i].first,
                 (unsigned long long)lost[i].last);
        if (lost[i].first > 0)
            tool_damage(r->tool, o->where, text);
    }
}

static void repair_stream(struct salvage_state *r, const struct tree_stream *s)
{
    struct opened o;
    char why[1200] = "", dir[DISK_PATH_MAX], text[1300];
    struct tool_lines lines = {r->tool, s};
    bool good = tree_open_stream(r->tree, s, &o, tool_log, &lines, why);
    if (!good) {
        tool_damage(r->tool, s, why);
        opened_close(&o);
        good = repair_encrypted_sum(r->tree, s) && tree_open_stream(r->tree, s, &o, tool_log, &lines, why);
    }
    bool is_guessed = !good;
    if (!good) {
        opened_close(&o);
        good = open_anyhow(r, s, &o, &lines);
    }
    const struct store_root target = {.disk = r->disk, .dir = r->root};
    enum store_rc rc =
        good && target_dir(r, s, dir) ? account_dirs_record(&target, slice_str(s->account)) : STORE_INVALID;
    if (rc == STORE_OK)
        rc = copy_stream(r, &o, dir);
    if (rc == STORE_OK && o.config.num_replicas > 1)
        rc = leave_unverified(r, dir);
    if (rc == STORE_OK && is_guessed && r->is_member)
        rc = o.meta.encrypted ? meta_remove(r->disk, dir) : keep_metadata(r, s, dir);
    if (note_write(r, rc) == STORE_OK) {
        r->streams++;
        tell_lost(r, &o);
        copy_consumers(r, &o, dir);
        copy_manifest(r, s, dir);
        if (copy_history(r, s->dir, dir) != STORE_OK)
            tool_damage(r->tool, s, "its message IDs and the positions of its sources are not salvaged");
    } else {
        snprintf(text, sizeof text, "it is not salvaged%s%s", good ? ": " : "",
                 good ? store_rc_text(rc) : "");
        tool_damage(r->tool, s, text);
    }
    opened_close(&o);
}

static bool check(int rc, const char *dir)
{
    if (rc < 0)
        terminal_printf(stderr, "midge-store: %s: %s\n", dir,
                        rc == -EWOULDBLOCK ? "the directory is in use by another process"
                                           : store_rc_text(files_rc(rc)));
    return rc == 0;
}

/* A copy of a directory that a server is changing would lack messages. tool_open reports other errors. */
static bool lock_source(struct salvage_state *r, const char *dir)
{
    char root[DISK_PATH_MAX];
    int rc = files_path(root, dir, "jetstream") ? dir_lock_take_to_read(&r->source, disk_posix(), root) : 0;
    if (rc == -ENOENT)
        rc = dir_lock_take_to_read(&r->source, disk_posix(), dir);
    return rc != -EWOULDBLOCK || check(rc, dir);
}

static bool start_target(struct salvage_state *r, const char *out_dir)
{
    char root[DISK_PATH_MAX];
    struct disk_stat st;
    r->disk = disk_posix();
    if (!files_path(root, out_dir, "jetstream") || !files_path(r->root, out_dir, UNFINISHED_ROOT))
        return check(-ENAMETOOLONG, out_dir);
    if (disk_stat(r->disk, r->root, &st) == 0) {
        terminal_printf(stderr, "midge-store: %s: it has an unfinished repair; delete that first\n", out_dir);
        return false;
    }
    if (disk_stat(r->disk, root, &st) == 0) {
        terminal_printf(stderr, "midge-store: %s: there is a store already\n", out_dir);
        return false;
    }
    struct storage_options so = {.disk = r->disk, .dir = r->root};
    int rc = files_errno(files_make_dirs(r->disk, r->root, true));
    if (rc == 0)
        rc = dir_lock_take(&r->target, r->disk, r->root);
    if (rc == 0)
        rc = files_errno(
            files_write(r->disk, root, SLICE_LIT("`midge store repair` has not finished.\n"), out_dir));
    if (rc == 0)
        rc = storage_open(&so, &r->storage);
    if (!check(rc, out_dir))
        return false;
    r->host = (struct store_host){.disk = r->disk,
                                  .port = storage_port_new(r->storage, NULL, NULL),
                                  .cache = store_cache_new(TREE_CACHE),
                                  .random = r->tree->host.random};
    return true;
}

/* Gives the complete copy its final name. Each of its files has been synced by its writer. */
static bool finish_target(const struct salvage_state *r, const char *out_dir)
{
    char root[DISK_PATH_MAX];
    int rc = files_path(root, out_dir, "jetstream") ? disk_unlink(r->disk, root) : -ENAMETOOLONG;
    if (rc == 0)
        rc = disk_rename(r->disk, r->root, root);
    if (rc == 0)
        rc = disk_sync_dir(r->disk, out_dir);
    return check(rc, out_dir);
}

/* Without its Raft groups, a member's store would pass for a single server's, and the member would offer the
 * cluster what was deleted while it was down. So the copy records its owner, and what awaits adoption. */
static bool copy_owner(struct salvage_state *r)
{
    const struct tool *t = r->tool;
    char from[DISK_PATH_MAX], err[OWNER_ERROR_MAX];
    const struct store_root source = {
        .disk = r->tree->disk, .dir = from, .keys = {.key = t->tree.key, .prev_key = t->tree.prev_key}};
    const struct store_root target = {.disk = r->disk, .dir = r->root};
    struct owner_survey found = {.recorded = false};
    SCOPED_BUF list = {0};
    if (!files_path(from, t->tree.dir, "jetstream"))
        return check(-ENAMETOOLONG, t->tree.dir);
    bool known = owner_survey(&source, SLICE_EMPTY, &found, err);
    if (!known) { /* The safe assumption; `make-single` undoes it. */
        terminal_printf(stderr, "midge-store: %s; the copy is recorded as a member's\n", err);
        r->tool->damage = true;
    }
    r->is_member = known && found.owner.member;
    found.owner.member |= !known;
    enum store_rc rc = found.owner.member ? owner_write(&target, &found.owner) : STORE_OK;
    if (rc == STORE_OK && found.owner.member && adopt_list_read(source.disk, from, &list) == STORE_OK &&
        list.len > 0)
        rc = adopt_list_write(r->disk, r->root, buf_view(&list));
    owner_survey_free(&found);
    return check(files_errno(rc), t->out_dir);
}

/* Tiered streams would be read-only without this file (tier/place.h). */
static bool copy_tier_identity(struct salvage_state *r)
{
    const struct tool *t = r->tool;
    char from[DISK_PATH_MAX], to[DISK_PATH_MAX];
    if (!files_path(from, t->tree.dir, "jetstream-tier") || !files_path(to, t->out_dir, "jetstream-tier"))
        return check(-ENAMETOOLONG, t->out_dir);
    return check(files_errno(copy_file(r, from, to, "identity")), from);
}

/* Copies a directory as it is, and reports each file that it has to leave out. */
static void copy_tree(struct salvage_state *r, const char *from, const char *to, unsigned depth)
{
    char inner_from[DISK_PATH_MAX], inner_to[DISK_PATH_MAX];
    SCOPED_FILES list = {0};
    enum store_rc rc = depth < TREE_DEPTH_MAX ? files_list_dir(r->tree->disk, from, &list) : STORE_TOO_MANY;
    if (rc == STORE_OK)
        rc = note_write(r, files_make_dirs(r->disk, to, false));
    r->tool->damage |= rc != STORE_NOT_FOUND && !check(files_errno(rc), from);
    for (size_t i = 0; rc == STORE_OK && i < list.count; i++) {
        if (!files_path(inner_from, from, list.names[i]) || !files_path(inner_to, to, list.names[i]))
            r->tool->damage |= !check(-ENAMETOOLONG, from);
        else if (list.is_dir[i])
            copy_tree(r, inner_from, inner_to, depth + 1);
        else
            r->tool->damage |= !check(files_errno(copy_file(r, from, to, list.names[i])), inner_from);
    }
}

/* Copies the Raft groups, which a start checks by itself, what is set aside, and the volume's ID. If every
 * member dropped its groups, the cluster would have no assignments. */
static void copy_unchanged_parts(struct salvage_state *r)
{
    static const char *const parts[] = {"_js_", "set-aside"};
    char from_root[DISK_PATH_MAX], from[DISK_PATH_MAX], to[DISK_PATH_MAX];
    const struct store_root source = {.disk = r->tree->disk, .dir = from_root, .storage = r->tree->storage},
                            target = {.dir = r->root};
    SCOPED_BUF accounts = {0};
    enum store_rc rc = files_path(from_root, r->tool->tree.dir, "jetstream")
                           ? account_dirs_list(&source, &accounts)
                           : STORE_INVALID;
    for (const char *name = NULL; rc == STORE_OK && (name = account_dirs_next(&accounts, name)) != NULL;) {
        if (strcmp(name, "lost+found") == 0 || account_dir_is_outside(slice_str(name)))
            continue;
        /* Files without the journal's entries would hide that a vote or an acknowledgement is lost. */
        bool replayed = check(files_errno(root_replay_groups(&source, slice_str(name))), name);
        r->tool->damage |= !replayed;
        for (size_t p = replayed ? 0 : 1; p < countof(parts); p++) {
            if (root_path(&source, from, "%s/%s", name, parts[p]) &&
                root_path(&target, to, "%s/%s", name, parts[p]))
                copy_tree(r, from, to, 0);
        }
    }
    if (rc == STORE_OK && root_path(&source, from, ROOT_STAGING) && root_path(&target, to, ROOT_STAGING)) {
        rc = copy_file(r, from, to, GENERATION_NAME);
        rc = rc == STORE_OK ? copy_file(r, from, to, VOLUME_NAME) : rc;
    }
    r->tool->damage |= !check(files_errno(rc), r->tool->tree.dir);
}

static int repair_all(struct salvage_state *r)
{
    struct tool *t = r->tool;
    struct tree *tree = r->tree;
    if (!tool_open(t, tree))
        return TOOL_TROUBLE;
    if (!start_target(r, t->out_dir)) {
        tree_free_contents(tree);
        return TOOL_TROUBLE;
    }
    tool_progress(t, &r->progress, tree_bytes(tree), true);
    t->write_failed |= !copy_owner(r) || !copy_tier_identity(r);
    for (size_t i = 0; !t->write_failed && i < tree->count; i++)
        repair_stream(r, &tree->streams[i]);
    if (!t->write_failed && t->tree.account == NULL && t->tree.stream == NULL)
        copy_unchanged_parts(r);
    progress_end(&r->progress, true);
    storage_port_free(r->host.port);
    if (storage_close(r->storage) < 0)
        t->write_failed = true;
    store_cache_free(r->host.cache);
    t->write_failed = t->write_failed || !finish_target(r, t->out_dir);
    if (t->write_failed)
        terminal_printf(stderr,
                        "midge-store: %s: the repair has not finished; delete this copy, and repeat it\n",
                        t->out_dir);
    else
        terminal_printf(t->out, "%zu of %zu streams with %llu messages are in %s\n", r->streams, tree->count,
                        (unsigned long long)r->messages, t->out_dir);
    return tool_end(t, tree);
}

int tool_repair(struct tool *t)
{
    struct tree tree;
    struct salvage_state r = {.tool = t, .tree = &tree};
    int code = lock_source(&r, t->tree.dir) ? repair_all(&r) : TOOL_TROUBLE;
    dir_lock_release(&r.target);
    dir_lock_release(&r.source);
    return code;
}
