#include "raft/replay.h"

#include "store/files.h"
#include "store/format/seqset.h"

#include <errno.h>
#include <stdio.h>

struct replay {
    struct raft_files *files;
    struct seqset touched; /* The numbers of the blocks that the replay has written. */
    /* The block that the journal's last extent appends to (0 if that extent is a truncation), and the offset
     * at which the extent ends. */
    uint32_t open_block;
    uint64_t open_end;
};

static bool block_path(const struct raft_files *f, uint64_t number, char path[DISK_PATH_MAX])
{
    int n = snprintf(path, DISK_PATH_MAX, "%s/msgs/%llu.blk", f->dir, (unsigned long long)number);
    return n > 0 && n < DISK_PATH_MAX;
}

static int find_open_end(void *ctx, const struct journal_entry *e)
{
    struct replay *r = ctx;
    if (e->block != 0) {
        r->open_block = e->bytes.len > 0 ? e->block : 0;
        r->open_end = e->offset + e->bytes.len;
    }
    return 0;
}

/* Truncates the block at the entry's offset, and writes the entry's bytes. The open block is not touched
 * beyond the journal's end, because a kill during the replay must not lose those entries either. */
static int replay_extent_into_block(struct replay *r, const struct journal_entry *e)
{
    bool is_open = e->block == r->open_block;
    uint64_t room = !is_open ? UINT64_MAX : r->open_end > e->offset ? r->open_end - e->offset : 0;
    size_t len = e->bytes.len < room ? e->bytes.len : (size_t)room;
    char path[DISK_PATH_MAX];
    struct disk_file *f;
    struct disk_stat st;
    if (!block_path(r->files, e->block, path))
        return -ENAMETOOLONG;
    int rc = disk_open(r->files->disk, path, DISK_WRITE, &f);
    /* The block was removed. The journal's edits have created all blocks that are needed. */
    if (rc == -ENOENT)
        return 0;
    if (rc != 0)
        return rc;
    rc = disk_file_stat(f, &st);
    if (rc == 0 && st.size > e->offset && !is_open)
        rc = disk_truncate(f, e->offset);
    if (rc == 0 && st.size >= e->offset && len > 0) { /* A shorter block is damaged, and is left as it is. */
        ssize_t n = disk_pwrite(f, e->bytes.ptr, len, e->offset);
        rc = n < 0 ? (int)n : 0;
    }
    disk_close(f);
    if (rc == 0)
        seqset_insert(&r->touched, e->block);
    return rc;
}

static int put_entry(void *ctx, const struct journal_entry *e)
{
    struct replay *r = ctx;
    return e->block == 0 ? raft_files_put_told(r->files, e->bytes) : replay_extent_into_block(r, e);
}

/* Makes the replayed blocks durable. The page cache may hold bytes of them that the killed process never got
 * onto the disk. */
static int renew_touched(struct replay *r)
{
    char path[DISK_PATH_MAX], dir[DISK_PATH_MAX];
    uint64_t first, last;
    enum store_rc rc = files_path(dir, r->files->dir, "msgs") ? STORE_OK : STORE_INVALID;
    for (uint64_t from = 0; rc == STORE_OK && seqset_next_run(&r->touched, from, &first, &last);
         from = last + 1) {
        for (uint64_t n = first; rc == STORE_OK && n <= last; n++)
            rc = block_path(r->files, n, path) ? files_renew_or_sync(r->files->disk, path, dir)
                                               : STORE_INVALID;
    }
    return files_errno(rc);
}

static int sync_all_names(const struct raft_files *f)
{
    char dir[DISK_PATH_MAX];
    int rc = files_path(dir, f->dir, "msgs") ? disk_sync_dir(f->disk, dir) : -ENAMETOOLONG;
    return rc == 0 || rc == -ENOENT ? raft_files_sync_names(f) : rc;
}

/* An edit that has failed may have left a name that only the journal has. */
int raft_settle_journal(const struct raft_files *f, struct storage_port *port)
{
    struct storage_job job = {.settle = true, .forget = f->dir, .dir = f->dir, .sync = true};
    int rc = storage_has_edits(storage_of(port), f->dir) ? sync_all_names(f) : 0;
    if (rc == 0)
        rc = storage_run_job(port, &job);
    return rc < 0 ? rc : storage_claimed(port, f->dir);
}

/* Replaces with fresh copies the files whose fsync failed while this process had the group open earlier. */
static int renew_suspects(struct raft_files *f, struct storage_port *port)
{
    char path[DISK_PATH_MAX], dir[DISK_PATH_MAX];
    uint32_t block;
    while (storage_suspect(port, f->dir, &block)) {
        if (!block_path(f, block, path) || !files_path(dir, f->dir, "msgs"))
            return -ENAMETOOLONG;
        int rc = block == 0 ? raft_files_renew_promise(f)
                            : files_errno(files_renew(f->disk, path, UINT64_MAX, dir));
        if (rc == 0 && block == 0)
            rc = raft_files_renew_vote(f);
        if (rc != 0 && rc != -ENOENT)
            return rc;
        storage_renewed(port, f->dir, block);
    }
    return 0;
}

int raft_replay(struct raft_files *files, struct storage_port *port)
{
    struct replay r = {.files = files};
    storage_check_space(storage_of(port)); /* A full disk may have closed the group. */
    int trouble = renew_suspects(files, port);
    if (trouble != 0 || !storage_has_claims(port, files->dir))
        return trouble;
    int rc = files->ends_with_journal ? 0 : storage_claims(port, files->dir, find_open_end, &r);
    if (rc == 0)
        rc = storage_claims(port, files->dir, put_entry, &r);
    if (rc == 0)
        rc = renew_touched(&r);
    if (rc == 0)
        rc = raft_files_renew_promise(files);
    if (rc == 0)
        rc = raft_files_renew_vote(files);
    seqset_free(&r.touched);
    return rc == 0 ? raft_settle_journal(files, port) : rc;
}
