/* The file store as a whole: opened, closed, destroyed. */
#include "store/file/fs_private.h"

#include "base/must.h"
#include "store/file/write/notes.h"
#include "store/meta_file.h"
#include "store/room.h"
#include "store/save_meta.h"
#include "store/storage_hold.h"

#include <errno.h>
#include <sodium.h>
#include <stdckdint.h>
#include <stdio.h>

#define CREATION_BYTES (32u << 10) /* the disk space for a new store's files and journal pages */
/* A stop leaves up to this many preallocated bytes in the last block, because truncating it is slow. */
#define RESERVE_KEPT (16u << 10)
#define INDEX_LONG   (512u << 10)
#define SUMMARY_MIN  (64u << 10) /* A smaller block is read as quickly as a summary. */

static void fs_state(struct store *s, struct store_state *st)
{
    const struct file_store *fs = fs_of(s);
    *st = (struct store_state){.msgs = fs->msg_count,
                               .bytes = fs->byte_count,
                               .first = fs->first,
                               .last = fs->last,
                               .first_ts = fs->msg_count > 0 ? fs->first_ts : STORE_TIME_NONE,
                               .last_ts = fs->last_ts_set ? fs->last_ts : STORE_TIME_NONE};
    st->num_subjects = fs->subjects != NULL ? subject_index_count(fs->subjects) : 0;
    st->num_deleted =
        fs->last > fs->first && fs->msg_count > 0 ? fs->last - fs->first + 1 - fs->msg_count : 0;
}

static void fs_utilization(struct store *s, uint64_t *total, uint64_t *live)
{
    const struct file_store *fs = fs_of(s);
    *total = *live = 0;
    for (size_t i = 0; i < fs->block_count; i++) {
        const struct block *b = fs->blocks[i];
        *total += b->compressed ? b->disk : b->raw;
        *live += b->bytes;
    }
}

/* ---- meta ---- */

enum store_rc store_write_meta_later(struct store *s, slice meta)
{
    struct storage_edits edits = {0};
    if (s->kind != STORE_FILE || meta.len == 0)
        return STORE_OK;
    struct file_store *fs = fs_of(s);
    if (fs->closed)
        return STORE_CLOSED;
    fs_add_meta(fs, &edits, meta);
    return files_rc(storage_edit_later(fs->host.port, fs->dir, &edits));
}

/* Reads meta.inf, and whether it has the tier flag (a trailing space). The caller frees *m in any case. */
static enum store_rc read_tier_flag(struct file_store *fs, struct meta_file *m, bool *is_marked)
{
    enum meta_fault fault = meta_read(fs->host.disk, fs->dir, &fs->hash, true, &fs->keys, fs_name(fs), m);
    *is_marked = fault == META_GOOD && m->json.len > 0 && m->json.ptr[m->json.len - 1] == ' ';
    return fault == META_GOOD ? STORE_OK : m->fault_rc != STORE_OK ? m->fault_rc : STORE_CORRUPT;
}

enum store_rc store_meta_has_tier_flag(struct store *s, bool *is_marked)
{
    BLOCKING_EXEMPT(SYNC_FOR_LIFECYCLE);
    SCOPED_META m = {};
    return read_tier_flag(fs_of(s), &m, is_marked);
}

enum store_rc store_set_tier_flag_in_meta(struct store *s)
{
    BLOCKING_EXEMPT(SYNC_FOR_LIFECYCLE);
    struct file_store *fs = fs_of(s);
    SCOPED_META m = {};
    bool is_marked;
    if (fs->closed)
        return STORE_CLOSED;
    enum store_rc rc = read_tier_flag(fs, &m, &is_marked);
    if (rc == STORE_OK && !is_marked) {
        buf_u8(&m.json, ' ');
        rc = m.json.failed ? STORE_NO_MEMORY : fs_write_meta(fs, buf_view(&m.json));
    }
    return rc;
}

static enum store_rc write_meta_plain(struct file_store *fs, slice meta)
{
    return meta_write(fs->host.disk, fs->dir, &fs->hash, fs->encrypted ? &fs->meta_key : NULL,
                      fs->host.random, fs->host.random_ctx, meta);
}

static enum store_rc write_meta_keyed(struct file_store *fs, slice meta)
{
    return meta_write_keyed(fs->host.disk, fs->dir, &fs->hash, &fs->keys, fs_name(fs), fs->host.random,
                            fs->host.random_ctx, meta, NULL, &fs->meta_key);
}

/* meta.inf is intact, or gets written. It is encrypted if and only if there is a key; what is not as
 * configured is converted. */
static enum store_rc open_meta(struct file_store *fs, slice meta)
{
    SCOPED_META m = {};
    enum meta_fault fault = meta_read(fs->host.disk, fs->dir, &fs->hash, false, &fs->keys, fs_name(fs), &m);
    enum store_rc rc = STORE_OK;
    bool is_damaged = meta.len > 0 && strcmp(m.file_sum, m.real_sum) != 0;
    /* A replica's blocks have keys of their own, and its peers have whatever those do not open. */
    if (meta.len > 0 && (meta_lacks_only_document(fault, &m) ||
                         (fault == META_KEY_LENGTH && fs->encrypted && fs->repair.has_peers)))
        fault = META_MISSING;
    switch (fault) {
    case META_GOOD:
        fs->meta_key = fs->inherited.former_key = m.key;
        if (fs->encrypted && (!m.encrypted || m.foreign))
            fs->inherited.former = m.encrypted ? FORMER_KEY : FORMER_PLAIN;
        if (m.json.len == 0 && meta.len > 0)
            rc = fs->encrypted ? write_meta_keyed(fs, meta) : write_meta_plain(fs, meta);
        else if (fs->encrypted && (!m.encrypted || m.foreign))
            rc = write_meta_keyed(fs, is_damaged ? meta : buf_view(&m.json));
        else if (is_damaged)
            rc = write_meta_plain(fs, meta);
        break;
    case META_MISSING:
    case META_SUM_MISSING:
        rc = fs->encrypted ? write_meta_keyed(fs, meta) : write_meta_plain(fs, meta);
        break;
    case META_NO_KEY:
        rc = STORE_NO_KEY;
        break;
    case META_WRONG_KEY:
    case META_KEY_LENGTH:
        rc = STORE_WRONG_KEY;
        break;
    default:
        rc = m.fault_rc != STORE_OK ? m.fault_rc : STORE_CORRUPT;
        break;
    }
    return rc;
}

/* ---- life ---- */

void fs_free_state(struct file_store *fs)
{
    fs_abandon_meta(fs);
    notes_free(fs);
    work_end_all(&fs->works);
    fetch_forget_all(fs);
    block_jobs_end(fs);
    if (fs->upkeep.spare.number != 0 && !fs->upkeep.out)
        upkeep_drop_key(fs);
    fs_scrub_forget(fs);
    fs_forget_all(fs); /* also without a block: files may wait to be unlinked */
    free(fs->blocks);
    free(fs->unlinks);
    free(fs->cuts);
    buf_free(&fs->removals);
    seqset_free(&fs->summary_files);
    seqset_free(&fs->unrenewed);
    free(fs->lost.ranges);
    removed_list_free(&fs->inherited.list);
    removed_list_free(&fs->inherited.offered);
    free(fs->inventory.listed.items);
    seqset_free(&fs->repair.unbounded);
    seqmap_free(&fs->handed_up);
    if (fs->subjects != NULL)
        subject_index_free(fs->subjects);
}

void fs_free_shell(struct file_store *fs)
{
    crypt_forget(&fs->upkeep.spare.key);
    if (fs->key_bytes != NULL)
        sodium_memzero(fs->key_bytes, fs->keys.key.len + fs->keys.prev_key.len);
    crypt_forget(&fs->meta_key);
    crypt_forget(&fs->inherited.former_key);
    free(fs->key_bytes);
    free(fs->dir);
    free(fs->msgs);
    free(fs->name);
    free(fs);
}

void fs_free(struct file_store *fs)
{
    fs_free_state(fs);
    fs_free_shell(fs);
}

/* Copies of what the options only lend. */
static void copy_options(struct file_store *fs, const struct file_store_options *o)
{
    const struct store_keys *k = &o->keys;
    size_t len = k->key.len + k->prev_key.len + k->info.len;
    fs->dir = must_strdup(o->dir);
    fs->msgs = must_malloc(strlen(o->dir) + 8);
    fs->name = must_malloc(o->name.len + 1);
    fs->key_bytes = must_malloc(len + 1);
    sprintf(fs->msgs, "%s/msgs", o->dir);
    memcpy(fs->name, o->name.ptr, o->name.len);
    fs->name[o->name.len] = 0;
    fs->name_len = o->name.len;
    uint8_t *p = fs->key_bytes;
    const slice from[] = {k->key, k->prev_key, k->info};
    slice *const to[] = {&fs->keys.key, &fs->keys.prev_key, &fs->keys.info};
    for (size_t i = 0; i < 3; i++) {
        if (from[i].len > 0)
            memcpy(p, from[i].ptr, from[i].len);
        *to[i] = slice_make(p, from[i].len);
        p += from[i].len;
    }
    fs->keys.cipher = k->cipher;
}

/* Without its document the folder is a new one, however it came about. */
static bool is_fresh(struct file_store *fs)
{
    char path[DISK_PATH_MAX];
    struct disk_stat st;
    files_path(path, fs->dir, "meta.inf");
    return disk_stat(fs->host.disk, path, &st) != 0;
}

/* One in the store's: of a new store its name is durable with the document, which is written later. */
static enum store_rc make_inner(struct file_store *fs, const char *dir, bool fresh)
{
    if (!fresh)
        return files_make_dirs(fs->host.disk, dir, false);
    int rc = disk_mkdir(fs->host.disk, dir);
    return rc == -EEXIST ? STORE_OK : files_rc(rc);
}

/* The store's folders, and the purge that was cut off finished. */
static enum store_rc open_folders(struct file_store *fs)
{
    char obs[DISK_PATH_MAX];
    files_path(obs, fs->dir, "obs");
    bool fresh = is_fresh(fs);
    enum store_rc rc = files_make_dirs(fs->host.disk, fs->dir, fresh);
    if (rc == STORE_OK)
        rc = fs_finish_purge(fs);
    if (rc == STORE_OK)
        rc = make_inner(fs, fs->msgs, fresh);
    return rc == STORE_OK ? make_inner(fs, obs, fresh) : rc;
}

/* One job creates the directories, with the account's if need be, and the metadata. */
static enum store_rc create_files(struct file_store *fs, slice meta)
{
    struct storage_edits edits = {0};
    uint8_t key[CRYPT_KEY_FILE_MAX];
    if (fs->encrypted &&
        !keyring_make(&fs->keys, fs_name(fs), fs->host.random, fs->host.random_ctx, &fs->meta_key, key))
        return STORE_NO_MEMORY;
    /* A full disk may be unable to undo a partial creation, so check the space first. A replica need not undo
     * one, because it repeats the creation until that succeeds. */
    struct storage *storage = storage_of(fs->host.port);
    storage_check_space(storage);
    if (!fs->repair.has_peers && !storage_can_spare(storage, CREATION_BYTES))
        return STORE_NO_SPACE;
    /* The job repeats this. A mkdir that stalls here holds up no group. */
    (void)disk_mkdir(fs->host.disk, fs->dir);
    storage_edits_add(&edits, JOURNAL_MKDIR, fs->dir, NULL, STORAGE_PARENTS_MAX, SLICE_EMPTY);
    storage_edits_add(&edits, JOURNAL_MKDIR, fs->dir, "msgs", 0, SLICE_EMPTY);
    storage_edits_add(&edits, JOURNAL_MKDIR, fs->dir, "obs", 0, SLICE_EMPTY);
    if (fs->encrypted)
        storage_edits_add(&edits, JOURNAL_PUT, fs->dir, "meta.key", 0,
                          slice_make(key, crypt_key_file_size(fs->meta_key.cipher)));
    fs_add_meta(fs, &edits, meta);
    enum store_rc rc = fs_edit(fs, &edits);
    if (rc != STORE_OK) { /* A start must not repeat a creation that was refused. */
        (void)disk_rmdir(fs->host.disk, fs->dir);
        (void)storage_settle_edits(fs->host.port, fs->dir);
    }
    return rc;
}

/* A directory that is there may have been moved to where the journal has removed another. */
static enum store_rc open_files(struct file_store *fs, slice meta)
{
    struct disk_stat st;
    struct storage *storage = storage_of(fs->host.port);
    if (strlen(fs->dir) + 64 > DISK_PATH_MAX || fs->name_len == 0 || fs->name_len > 255)
        return STORE_INVALID;
    fs->encrypted = fs->keys.key.len > 0;
    if (storage_hold_error(storage, fs->dir) != 0)
        return files_rc(storage_hold_error(storage, fs->dir));
    storage_await_edits(storage, fs->dir);
    if (storage_has_removal(storage, fs->dir) && disk_stat(fs->host.disk, fs->dir, &st) != -ENOENT) {
        int settled = storage_settle_edits(fs->host.port, fs->dir);
        if (settled < 0)
            return files_rc(settled);
    }
    if (disk_stat(fs->host.disk, fs->dir, &st) == -ENOENT && !disk_is_link(fs->host.disk, fs->dir) &&
        !storage_has_claims(fs->host.port, fs->dir))
        return create_files(fs, meta);
    enum store_rc rc = open_folders(fs);
    return rc == STORE_OK ? open_meta(fs, meta) : rc;
}

/* Blocks that are not encrypted as configured are rewritten now: a start with a new key leaves nothing under
 * the old. */
static enum store_rc convert_blocks(struct file_store *fs)
{
    enum store_rc rc = STORE_OK;
    for (size_t i = 0; fs->encrypted && rc == STORE_OK && i < fs->block_count; i++) {
        struct block *b = fs->blocks[i];
        rc = block_load_key(b);
        bool foreign = rc == STORE_OK && (b->plain_file || b->rekey);
        if (foreign) /* a rebuild has left its blocks to be synced, and only synced ones are rewritten */
            rc = fs_settle(fs);
        if (foreign && rc == STORE_OK)
            rc = block_convert(b);
        if (rc == STORE_WRONG_KEY)
            rc = STORE_OK; /* unreadable: found and reported when it is read */
    }
    return rc;
}

/* Starts a new store at first_seq. One that has used a sequence stays as it is. */
static enum store_rc start_at(struct file_store *fs, uint64_t first_seq)
{
    uint64_t purged;
    if (first_seq <= 1 || fs->last > 0)
        return STORE_OK;
    if (fs->repair.has_peers) /* No peer has to confirm this gap. */
        fs->repair.unverified = false;
    return fs_purge_all(fs, first_seq, &purged);
}

/* All blocks are to be read, and the last one is perhaps replaced by a copy; or a large index.db. */
bool file_store_takes_long(struct disk *disk, const char *dir)
{
    char msgs[DISK_PATH_MAX], path[DISK_PATH_MAX];
    struct disk_stat index = {0}, block = {0};
    SCOPED_FILES list = {0};
    unsigned long highest = 0, count = 0;
    if (!files_path(msgs, dir, "msgs") || !files_path(path, msgs, "index.db"))
        return false;
    bool there = disk_stat(disk, path, &index) == 0;
    if (there && index.size > INDEX_LONG)
        return true;
    if (files_list_dir(disk, msgs, &list) == STORE_OK) {
        for (size_t i = 0; i < list.count; i++) {
            char *end;
            unsigned long n = strtoul(list.names[i], &end, 10);
            if (strcmp(end, ".blk") != 0)
                continue;
            count++;
            highest = n > highest ? n : highest;
        }
    }
    snprintf(path, sizeof path, "%.*s/%lu.blk", DISK_PATH_MAX - 32, msgs, highest);
    return count > 0 && (!there || (disk_stat(disk, path, &block) == 0 && block.mtime_ns > index.mtime_ns));
}

void file_store_move(struct store *s, const struct store_host *host, const struct store_hooks *hooks,
                     struct env_loop *loop)
{
    struct file_store *fs = fs_of(s);
    for (size_t i = 0; i < fs->block_count; i++) {
        struct block *b = fs->blocks[i];
        if (b->image != NULL)
            image_free(fs->host.cache, b->image);
        block_forget_selections(b);
        for (size_t k = 0; k < b->places.count; k++) {
            if (b->places.place[k].window != NULL)
                image_free(fs->host.cache, b->places.place[k].window);
        }
    }
    fs->host = *host;
    fs->hooks = *hooks;
    fs->loop = loop;
}

/* The Go server keeps batches there until they are committed; ours lie in memory, and with a crash they go.
 */
static void drop_batches(struct file_store *fs)
{
    char batches[DISK_PATH_MAX];
    if (files_path(batches, fs->dir, "batches") && files_remove_tree(fs->host.disk, batches) != STORE_OK)
        fs_log(fs, 2, "Unfinished batches in %s could not be removed",
               batches); /* the next start tries again */
}

static enum store_rc open_all(struct file_store *fs, const struct file_store_options *o)
{
    uint8_t seed[16];
    enum store_rc rc = open_files(fs, o->meta);
    if (rc != STORE_OK)
        return rc;
    fs->host.random(fs->host.random_ctx, seed, sizeof seed);
    if (o->track_subjects)
        fs->subjects = subject_index_new(seed);
    fs->quiet = true;
    rc = fs_settle_old_keys(fs);
    if (rc == STORE_OK && storage_has_claims(fs->host.port, fs->dir))
        rc = fs_replay(fs);
    if (rc == STORE_OK)
        rc = fs_recover(fs, o->now);
    fs->inherited.former = FORMER_SAME;
    crypt_forget(&fs->inherited.former_key);
    if (rc == STORE_OK)
        rc = convert_blocks(fs);
    if (rc == STORE_OK)
        rc = start_at(fs, o->first_seq);
    bool recovered = rc == STORE_OK;
    if (recovered && fs->inventory.losses_due)
        inventory_submit(fs);
    if (recovered)
        rc = fs_settle(fs);
    fs->durable_seq = fs->last;
    /* One that did not fit has served its purpose, and must not begin to fit now that the blocks are in
     * order. */
    if (rc == STORE_OK && fs->index_on_disk && fs->index_stale)
        rc = fs_drop_index_now(fs);
    if (rc == STORE_OK && fs->subjects != NULL && subject_index_count(fs->subjects) > TURN_SHARE)
        (void)fs_learn_ends(fs, last_block(fs)); /* Else the first put does it, and reports any error. */
    if (rc == STORE_OK)
        drop_batches(fs);
    fs->quiet = false;
    if (recovered && files_full(fs->failed)) { /* The store serves reads, and maintenance tries again. */
        rc = fs_reload(fs);
        return fs->loaded ? STORE_OK : rc;
    }
    return rc;
}

static const struct store_ops file_ops;

enum store_rc file_store_open(const struct file_store_options *o, struct store **out)
{
    BLOCKING_EXEMPT(SYNC_FOR_LIFECYCLE);
    if (o->block_size == 0 || o->block_size > STORE_BLOCK_MAX || o->first_seq > STORE_SEQUENCE_MAX + 1 ||
        sodium_init() < 0)
        return STORE_INVALID;
    struct file_store *fs = must_calloc(1, sizeof *fs);
    fs->reload = fs_recover_again;
    fs->base = (struct store){&file_ops, STORE_FILE};
    fs->host = *o->host;
    fs->limits = o->limits;
    fs->hooks = o->hooks;
    fs->block_size = o->block_size;
    fs->summary_min = o->summary_min > 0 ? o->summary_min : SUMMARY_MIN;
    fs->sync = o->sync;
    fs->sync_interval = o->sync_interval_ns;
    fs->compress = o->compress;
    fs->allow_schedules = o->allow_schedules;
    fs->loop = o->loop;
    fs->repair.has_peers = o->has_peers;
    fs->is_copy = o->is_copy;
    fs->opened_at = o->now;
    fs->hash = hash_key_of(o->name);
    copy_options(fs, o);
    enum store_rc rc = open_all(fs, o);
    if (rc != STORE_OK) {
        if (fs->blocks != NULL)
            (void)fs_wait_idle(fs); /* The jobs must have ended, but their errors do not matter. */
        fs_free(fs);
        return rc;
    }
    fs->index_stale = true; /* fs_encode_index checks later whether index.db really needs rewriting. */
    *out = &fs->base;
    return STORE_OK;
}

static enum store_rc fs_close(struct store *s, int64_t)
{
    BLOCKING_EXEMPT(SYNC_FOR_LIFECYCLE);
    struct file_store *fs = fs_of(s);
    /* The journal is replayed only when the server starts, and not when this store is reopened. So unless the
     * server is stopping, the files must be complete without it: sync them, and cancel their journal entries.
     */
    enum store_rc rc = fs->failed != STORE_OK          ? fs->failed
                       : fs_may_defer_final_fsyncs(fs) ? fs_sync_now(s)
                                                       : fs_settle(fs);
    notes_sync_later(fs);
    /* Release the preallocated space first, because the block's mtime must not be later than index.db's. */
    struct block *b = last_block(fs);
    const uint64_t kept = fs_may_defer_final_fsyncs(fs) ? RESERVE_KEPT : 0;
    if (rc == STORE_OK && b->file != NULL && b->reserved > b->raw + kept)
        storage_file_truncate(b->file, b->raw);
    if (rc == STORE_OK)
        rc = fs_write_index(fs);
    if (rc == STORE_OK)
        rc = fs_write_side_files(fs);
    fs->closed = true;
    fs_free(fs);
    return rc;
}

static void fs_abandon(struct store *s, struct store_cursor *c)
{
    work_end(&fs_of(s)->works, c);
    *c = (struct store_cursor){0};
}

/* A store that waits for space has rolled back and reported its changes, and so has nothing to commit. */
static enum store_rc commit_changes(struct store *s)
{
    const struct file_store *fs = fs_of(s);
    return files_full(fs->failed) && fs->loaded && fs->durable == fs->written ? STORE_OK : fs_commit(s);
}

static enum store_rc sync_changes(struct store *s)
{
    fs_retry_full_disk(fs_of(s));
    return fs_sync_now(s);
}

static const struct store_ops file_ops = {
    .append = fs_append,
    .skip = fs_skip,
    .remove = fs_remove,
    .purge = fs_purge,
    .compact = fs_compact,
    .truncate = fs_truncate,
    .remove_range = fs_remove_range,
    .update = fs_update,
    .enforce_limits = fs_enforce_limits,
    .expire = fs_expire,
    .age_bound = fs_age_bound,
    .repair = fs_repair,
    .load = fs_async_load,
    .load_last = fs_async_load_last,
    .next = fs_async_next,
    .prev = fs_async_prev,
    .batch = fs_async_batch,
    .subject_at = fs_async_subject_at,
    .state = fs_state,
    .deleted = fs_deleted,
    .filtered_state = fs_filtered_state,
    .subject_state = fs_subject_state,
    .subjects = fs_subjects,
    .index = fs_index,
    .learn_ends = fs_learn_ends_at,
    .last_seqs = fs_last_seqs,
    .last_msgs = fs_last_msgs,
    .seq_from_time = fs_seq_from_time,
    .pending = fs_pending,
    .abandon = fs_abandon,
    .encode_state = fs_encode_state,
    .lost = fs_lost_data,
    .commit = commit_changes,
    .sync = sync_changes,
    .progress = fs_progress,
    .status = fs_status,
    .maintain = fs_maintain,
    .utilization = fs_utilization,
    .close = fs_close,
    .destroy = fs_destroy,
};

/* ---- block sizes ---- */

#define MEDIUM_BLOCK (4u << 20)

static uint64_t from_estimate(uint64_t estimate)
{
    uint64_t b = estimate / 4 + 1;
    b = b % 100 == 0 ? b : b + 100 - b % 100;
    return b <= STORE_BLOCK_SMALL ? STORE_BLOCK_SMALL : b >= STORE_BLOCK_MAX ? STORE_BLOCK_MAX : MEDIUM_BLOCK;
}

uint64_t file_store_block_size(const struct file_store_sizing *z)
{
    if (z->max_bytes > 0)
        return from_estimate((uint64_t)z->max_bytes);
    if (z->max_msgs > 0) {
        uint64_t subject = z->longest_literal > 0 ? z->longest_literal : 256;
        uint64_t msg = 34 + subject + (uint64_t)(z->max_payload > 0 ? z->max_payload : 1 << 20);
        uint64_t total;
        if (ckd_mul(&total, (uint64_t)z->max_msgs, msg))
            total = UINT64_MAX;
        return from_estimate(total);
    }
    if (z->max_per_subject > 0)
        return MEDIUM_BLOCK;
    if (z->encrypted)
        return 2u << 20;
    return z->limits_retention ? STORE_BLOCK_MAX : MEDIUM_BLOCK;
}
