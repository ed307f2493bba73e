/* The fsyncs for which no reply waits: those of the sync interval, of index.db, and with a sync interval
 * those before an unlink. They run as a job of their own on the bulk thread, and the store goes on appending.
 *
 * With a sync interval a block is unlinked after later records were written. That is safe because each of its
 * removals has a record, so a crash that leaves the file brings no message back. Where that is not so
 * (block.unrecorded), `unlinks_lead` is set, and commit.c unlinks before it writes anything later. */
#include "store/file/write/write.h"

#include "base/container_of.h"
#include "store/file/load/doubt.h"

#include <assert.h>
#include <errno.h>
#include <stdio.h>

struct synced_block {
    uint32_t number;
    /* The block's fsync runs under a marker file, which tells the next start if the fsync did not succeed
     * (load/doubt.h). */
    bool marked;
};

static struct file_store *store_of(struct storage_job *job)
{
    return CONTAINER_OF(job, struct file_store, upkeep.job);
}

/* ---- index.db ---- */

enum store_rc upkeep_plan_index(struct file_store *fs)
{
    struct upkeep *u = &fs->upkeep;
    struct byte_buf index = {0};
    upkeep_cancel_index(fs);
    enum store_rc rc = fs_encode_index(fs, &index);
    if (rc != STORE_OK || index.len == 0) {
        buf_free(&index);
        return rc;
    }
    u->index = index;
    u->index_mark = fs->written;
    if (fs->limits.allow_ttl)
        fs_encode_ttls(fs, &u->ttls);
    fs->index_stale = false;
    fs->index_on_disk = true;
    return STORE_OK;
}

void upkeep_cancel_index(struct file_store *fs)
{
    struct upkeep *u = &fs->upkeep;
    if (u->has_index)
        return;
    fs->index_stale |= u->index.len > 0;
    buf_free(&u->index);
    buf_free(&u->ttls);
}

static enum store_rc write_file_in_msgs_dir(const struct file_store *fs, const char *name,
                                            const struct byte_buf *bytes)
{
    char path[DISK_PATH_MAX];
    files_path(path, fs->msgs, name);
    return bytes->failed ? STORE_NO_MEMORY : files_write(fs->host.disk, path, buf_view(bytes), fs->msgs);
}

/* [storage thread] These files only speed up a start, so their failure does not fail the job. */
static int write_index(struct storage_job *job)
{
    struct file_store *fs = store_of(job);
    struct upkeep *u = &fs->upkeep;
    /* A start that finds a current index.db assumes that the names of its blocks are durable. */
    int rc = job->new_names != NULL ? disk_sync_dir(fs->host.disk, fs->msgs) : 0;
    if (rc < 0)
        return rc;
    u->index_rc = write_file_in_msgs_dir(fs, "index.db", &u->index);
    if (u->index_rc == STORE_OK && (u->ttls.len > 0 || u->ttls.failed))
        u->index_rc = write_file_in_msgs_dir(fs, "thw.db", &u->ttls);
    return 0;
}

/* ---- the job ---- */

static void finish_index_write(struct file_store *fs, int rc)
{
    struct upkeep *u = &fs->upkeep;
    u->has_index = false;
    fs->index_stale |= rc < 0 || u->index_rc != STORE_OK;
    if (rc == 0 && u->index_rc != STORE_OK)
        fs_log(fs, 2, "index.db could not be written: %s", files_rc_text(u->index_rc));
    buf_free(&u->index);
    buf_free(&u->ttls);
}

static void note_names_synced(struct file_store *fs)
{
    for (size_t i = 0; i < fs->block_count; i++)
        fs->blocks[i]->new_name &= fs->blocks[i]->index > fs->upkeep.named;
}

/* Ends the upkeep job, and frees what it holds. Unless `synced`, its blocks need an fsync again. */
static void finish_upkeep_job(struct file_store *fs, bool synced, int rc)
{
    struct upkeep *u = &fs->upkeep;
    for (size_t i = 0, at = 0; i < u->job.write_count; i++) {
        while (at < fs->block_count && fs->blocks[at]->index < u->blocks[i].number)
            at++;
        if (at < fs->block_count && fs->blocks[at]->index == u->blocks[i].number)
            fs->blocks[at]->needs_sync |= !synced;
        if (u->blocks[i].marked && !fs->closed)
            doubt_synced(fs, u->blocks[i].number, synced ? 0 : rc);
        storage_file_release(u->writes[i].file);
    }
    if (synced && u->job.new_names != NULL)
        note_names_synced(fs);
    for (size_t i = 0; synced && u->job.voids != 0 && i < fs->block_count; i++)
        fs->blocks[i]->in_journal &= fs->blocks[i]->index != u->job.voids;
    for (size_t i = 0; i < u->unlink_count; i++)
        free(u->unlinks[i]);
    storage_edits_free(&u->job.edits);
    storage_edits_free(&u->key_edits);
    free(u->unlinks);
    free(u->writes);
    free(u->blocks);
    u->unlinks = NULL;
    u->writes = NULL;
    u->blocks = NULL;
    u->unlink_count = u->job.write_count = 0;
    if (synced && u->syncing != 0)
        u->synced = u->syncing;
    if (synced && u->syncing != 0 && fs_is_async(fs))
        fs->hooks.ready(fs->hooks.ctx); /* The result of store_is_synced may have changed. */
    u->syncing = 0;
    fs->inventory.due |= synced;
    u->out = false;
}

static void on_done(struct storage_job *job, int rc)
{
    struct file_store *fs = store_of(job);
    if (fs->upkeep.has_index)
        finish_index_write(fs, rc);
    finish_upkeep_job(fs, job->safe, rc);
    if (rc < 0)
        fs_roll_back_and_reload(fs, files_rc(rc));
    else
        fs_resume(fs);
}

static void dispose(struct storage_job *job)
{
    struct file_store *fs = store_of(job);
    buf_free(&fs->upkeep.index);
    buf_free(&fs->upkeep.ttls);
    finish_upkeep_job(fs, false, 0);
}

void upkeep_detach(struct file_store *fs)
{
    fs->upkeep.job.dispose = dispose;
    storage_detach(fs->host.port, &fs->upkeep.job);
}

/* Adds the block's file to those that the job syncs. A missing file is damage, which is reported
 * elsewhere. */
static enum store_rc add_block(struct file_store *fs, struct block *b)
{
    struct upkeep *u = &fs->upkeep;
    struct storage_file *f = b->file;
    int opened = f != NULL ? 0 : storage_file_open(fs->host.port, fs->dir, b->index, false, &f);
    if (opened < 0)
        return opened == -ENOENT ? STORE_OK : files_rc(opened);
    if (f == b->file)
        storage_file_hold(f);
    struct synced_block *s = &u->blocks[u->job.write_count];
    *s = (struct synced_block){b->index, fs_needs_marker(b)};
    u->writes[u->job.write_count++] = (struct storage_write){.file = f};
    b->needs_sync = false;
    if (b->new_name)
        u->job.new_names = fs->msgs;
    return s->marked ? doubt_mark(fs, b->index) : STORE_OK;
}

static enum store_rc reserve_blocks(struct upkeep *u, size_t count)
{
    u->writes = malloc(count * sizeof u->writes[0]);
    u->blocks = malloc(count * sizeof u->blocks[0]);
    u->job.writes = u->writes;
    return u->writes != NULL && u->blocks != NULL ? STORE_OK : STORE_NO_MEMORY;
}

/* Adds the blocks that need an fsync to the job. Without `all`, it adds only those that an unlink relies on:
 * the last block, and the older ones that may hold tombstones or the last sequence. */
static enum store_rc add_blocks(struct file_store *fs, bool all)
{
    enum store_rc rc = reserve_blocks(&fs->upkeep, fs->block_count);
    for (size_t i = 0; rc == STORE_OK && i < fs->block_count; i++) {
        struct block *b = fs->blocks[i];
        if ((b->needs_sync || (b->new_name && b->raw > 0)) &&
            (all || is_last(b) || !b->tombs_known || b->tomb_max > 0 || b->top == fs->last))
            rc = add_block(fs, b);
    }
    return rc;
}

static enum store_rc add_unlinks(struct file_store *fs)
{
    struct upkeep *u = &fs->upkeep;
    u->unlinks = malloc(fs->unlink_count * sizeof u->unlinks[0]);
    if (u->unlinks == NULL)
        return STORE_NO_MEMORY;
    for (; u->unlink_count < fs->unlink_count; u->unlink_count++)
        u->unlinks[u->unlink_count] = fs->unlinks[u->unlink_count].path;
    fs->unlink_count = 0;
    u->job.unlinks = (const char *const *)u->unlinks;
    u->job.unlink_count = u->unlink_count;
    u->job.unlink_dir = fs->msgs;
    return STORE_OK;
}

static void add_key_edit(struct block *b, enum journal_kind kind, const char *suffix, slice bytes)
{
    char path[DISK_PATH_MAX];
    block_path(b, suffix, path);
    storage_edits_add(&b->fs->upkeep.key_edits, kind, path, NULL, 0, bytes);
}

/* Submits the changes to key files as journal edits. A direct write would be unsafe, because a replay of the
 * journal could restore the block's first key. */
static void submit_key_edits(struct file_store *fs)
{
    struct upkeep *u = &fs->upkeep;
    u->job = (struct storage_job){.edits = u->key_edits, .dir = fs->dir, .sync = true, .done = on_done};
    u->key_edits = (struct storage_edits){0};
    u->out = fs->journaled = true;
    storage_submit(fs->host.port, &u->job);
}

void upkeep_stage_key(struct block *b, slice key_file)
{
    assert(!b->fs->upkeep.out);
    add_key_edit(b, JOURNAL_PUT, ".key.new", key_file);
    submit_key_edits(b->fs);
}

static void on_name_synced(struct storage_job *job, int rc)
{
    struct file_store *fs = store_of(job);
    if (rc != 0 || !fs->encrypted) {
        on_done(job, rc);
        return;
    }
    note_names_synced(fs);
    submit_key_edits(fs);
}

void upkeep_sync_name(struct block *b, slice key_file)
{
    struct upkeep *u = &b->fs->upkeep;
    assert(!u->out);
    if (b->fs->encrypted) {
        add_key_edit(b, JOURNAL_PUT, ".key", key_file);
        add_key_edit(b, JOURNAL_REMOVE, ".key.new", SLICE_EMPTY);
    }
    u->job =
        (struct storage_job){.sync = true, .direct = true, .new_names = b->fs->msgs, .done = on_name_synced};
    u->named = b->index;
    u->out = true;
    storage_submit(b->fs->host.port, &u->job);
}

/* Ends the job that has synced a block or voided its journal entries, and then requests another maintenance
 * pass over the summaries. */
static void on_settled(struct storage_job *job, int rc)
{
    struct file_store *fs = store_of(job);
    on_done(job, rc);
    if (fs->summary_files.count > 0 && fs_is_async(fs)) {
        fs->summaries_left = fs->block_count;
        fs->hooks.ready(fs->hooks.ctx);
    }
}

enum store_rc upkeep_settle_block(struct block *b)
{
    struct file_store *fs = b->fs;
    struct upkeep *u = &fs->upkeep;
    bool syncs = b->needs_sync || b->new_name;
    assert(!u->out && b->durable == b->raw);
    u->job = (struct storage_job){.sync = true,
                                  .direct = syncs,
                                  .voids = !syncs && b->in_journal ? b->index : 0,
                                  .dir = fs->dir,
                                  .done = on_settled};
    enum store_rc rc = syncs ? reserve_blocks(u, 1) : STORE_OK;
    if (rc == STORE_OK && syncs)
        rc = add_block(fs, b);
    if (rc != STORE_OK || (u->job.write_count == 0 && u->job.voids == 0)) {
        finish_upkeep_job(fs, false, files_errno(rc));
        return rc;
    }
    u->named = b->index;
    u->out = true;
    storage_submit(fs->host.port, &u->job);
    return STORE_OK;
}

/* ---- the next block's key ---- */

static void spare_path(const struct file_store *fs, char path[DISK_PATH_MAX])
{
    snprintf(path, DISK_PATH_MAX, "%s/%u.new", fs->msgs, fs->upkeep.spare.number);
}

/* [storage thread] Writes the key that was prepared for the next block to a temporary file. */
static int write_spare_key(struct storage_job *job)
{
    char path[DISK_PATH_MAX];
    const struct file_store *fs = store_of(job);
    const struct spare_key *k = &fs->upkeep.spare;
    spare_path(fs, path);
    return files_errno(
        files_write_plain(fs->host.disk, path, slice_make(k->file, crypt_key_file_size(k->key.cipher))));
}

static void on_spare_written(struct storage_job *job, int rc)
{
    struct file_store *fs = store_of(job);
    fs->upkeep.out = false;
    fs->upkeep.spare.is_durable = rc == 0;
    /* The block was created meanwhile, with another key. */
    if (fs->upkeep.spare.number <= last_block(fs)->index)
        upkeep_drop_key(fs);
    fs_resume(fs);
}

void upkeep_drop_key(struct file_store *fs)
{
    char path[DISK_PATH_MAX];
    struct spare_key *k = &fs->upkeep.spare;
    spare_path(fs, path);
    if (k->number != 0) /* If the unlink fails, the next start removes the file. */
        (void)disk_unlink(fs->host.disk, path);
    crypt_forget(&k->key);
    k->number = 0;
    k->is_durable = false;
}

void upkeep_prepare_key(struct file_store *fs)
{
    char context[512];
    struct upkeep *u = &fs->upkeep;
    const struct block next = {.fs = fs, .index = last_block(fs)->index + 1};
    if (u->out || u->spare.number == next.index || fs->quiet || storage_is_inline(fs->host.port))
        return;
    upkeep_drop_key(fs);
    slice ctx = slice_make(context, block_key_context(&next, context, sizeof context));
    if (!keyring_make(&fs->keys, ctx, fs->host.random, fs->host.random_ctx, &u->spare.key, u->spare.file))
        return;
    u->spare.number = next.index;
    u->job = (struct storage_job){.direct = true, .then = write_spare_key, .done = on_spare_written};
    u->out = true;
    storage_submit(fs->host.port, &u->job);
}

bool upkeep_take_key(struct block *b)
{
    char from[DISK_PATH_MAX], to[DISK_PATH_MAX];
    struct spare_key *k = &b->fs->upkeep.spare;
    if (!k->is_durable || k->number != b->index)
        return false;
    spare_path(b->fs, from);
    block_path(b, ".key", to);
    b->key_loaded = disk_rename(b->fs->host.disk, from, to) == 0;
    b->key = k->key;
    upkeep_drop_key(b->fs);
    return b->key_loaded;
}

/* ---- starting ---- */

enum store_rc upkeep_start(struct file_store *fs)
{
    struct upkeep *u = &fs->upkeep;
    bool always = fs->sync == STORE_SYNC_ALWAYS;
    bool indexes = u->index.len > 0 && fs->durable >= u->index_mark;
    bool unlinks = fs_defers_unlinks(fs) && fs->unlink_count > 0;
    if (!fs->quiet)
        inventory_submit(fs);
    if (u->out || fs->quiet || !(indexes || unlinks || u->sync_wanted) ||
        (!always && (fs->commit.out || fs->durable != fs->written)))
        return STORE_OK;
    enum store_rc released = unlinks ? inventory_release(fs) : STORE_OK;
    if (released != STORE_OK || u->out)
        return released;
    u->job = (struct storage_job){
        .sync = true, .direct = true, .then = indexes ? write_index : NULL, .done = on_done};
    enum store_rc rc = always ? STORE_OK : add_blocks(fs, indexes || u->sync_wanted);
    if (rc == STORE_OK && unlinks)
        rc = add_unlinks(fs);
    u->syncing = u->sync_wanted ? fs->written : 0;
    u->sync_wanted = false;
    if (rc != STORE_OK || (u->job.write_count == 0 && !indexes && !unlinks)) {
        finish_upkeep_job(fs, rc == STORE_OK, files_errno(rc));
        return rc;
    }
    u->named = last_block(fs)->index;
    u->has_index = indexes;
    u->out = true;
    storage_submit(fs->host.port, &u->job);
    return STORE_OK;
}
