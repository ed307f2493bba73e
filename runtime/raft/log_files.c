/* The log in files: msgs/N.blk, each a concatenation of records (store/format/record.h), one record a log
 * index, sequence = index, without subject and headers.
 *
 * Block numbers only rise while the log is open, also over a truncation: a block whose removal a power cut
 * undoes can never be mistaken for one that came later. At start a later block wins over an earlier one that
 * holds the same indexes. */
#include "raft/log_files_private.h"

#include "base/array.h"
#include "base/must.h"
#include "base/sync_exemption.h"
#include "base/container_of.h"
#include "store/files.h"
#include "base/descriptors.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

bool log_file_path(const struct file_log *l, uint32_t number, const char *end, char path[DISK_PATH_MAX])
{
    int n = snprintf(path, DISK_PATH_MAX, "%s/%u.%s", l->dir, number, end);
    return n > 0 && n < DISK_PATH_MAX;
}

static uint8_t *scratch(struct file_log *l, size_t need)
{
    if (need > l->scratch_cap) {
        uint8_t *grown = realloc(l->scratch, need);
        if (grown == NULL)
            return NULL;
        l->scratch = grown;
        l->scratch_cap = need;
    }
    return l->scratch;
}

static void close_tail(struct file_log *l)
{
    if (l->tail != NULL)
        disk_close(l->tail);
    l->tail = NULL;
}

static void close_other(struct file_log *l)
{
    if (l->other != NULL)
        disk_close(l->other);
    l->other = NULL;
}

void log_close_files(struct file_log *l)
{
    close_tail(l);
    close_other(l);
}

void log_push_block(struct file_log *l, struct block b)
{
    ARRAY_MUST_RESERVE(l->blocks, l->block_cap, l->block_count + 1, 4);
    /* There is room now: NOLINTNEXTLINE(clang-analyzer-core.NullDereference) */
    l->blocks[l->block_count++] = b;
}

int log_push_place(struct file_log *l, struct place p)
{
    if (l->gone + l->place_count == l->place_cap) {
        if (l->gone > l->place_cap / 2) {
            memmove(l->places, l->places + l->gone, l->place_count * sizeof *l->places);
            l->gone = 0;
        } else if (!ARRAY_RESERVE(l->places, l->place_cap, l->gone + l->place_count + 1, 64)) {
            return -ENOMEM;
        }
    }
    l->places[l->gone + l->place_count++] = p;
    l->base.last++;
    return 0;
}

static struct place *place_of(const struct file_log *l, uint64_t index)
{
    return &l->places[l->gone + (size_t)(index - l->base.first)];
}

/* *kept stays NULL when the open fails. */
static int open_file(struct disk *d, const char *path, int flags, struct disk_file **kept)
{
    struct disk_file *f;
    int rc = disk_open_lasting(d, path, flags, &f);
    if (rc == 0)
        *kept = f;
    return rc;
}

static int open_tail(struct file_log *l)
{
    char path[DISK_PATH_MAX];
    if (l->tail != NULL)
        return 0;
    if (!log_block_path(l, last_block(l)->number, path))
        return -ENAMETOOLONG;
    return open_file(l->disk, path, DISK_WRITE, &l->tail);
}

static int sync_tail(struct file_log *l)
{
    struct block *b = last_block(l);
    if (b == NULL || !b->dirty)
        return 0;
    int rc = open_tail(l);
    if (rc == 0)
        rc = disk_sync(l->tail);
    if (rc == 0)
        b->dirty = false;
    return rc;
}

/* The last block as the storage knows it. */
static int know_tail(struct file_log *l)
{
    struct block *b = last_block(l);
    return b->file != NULL ? 0 : storage_file_open(l->port, l->folder, b->number, false, &b->file);
}

/* Records that unsynced entries survive a kill only after the next sync. */
static void await_journal(struct file_log *l)
{
    l->fresh_is_needed = true;
    l->base.survives_kill = false;
}

/* A replay keeps the end of a block only if the journal's last write has appended to it (replay.h). So the
 * first entry after a cut has to be synced, too. */
static void note_cut(struct file_log *l)
{
    l->ends_in_cut = true;
    await_journal(l);
}

/* With a journal the key's file follows the block's. A block without it reads as damaged, and was never
 * promised. */
static int make_key(struct file_log *l, struct block *b)
{
    BLOCKING_EXEMPT(SYNC_FOR_META);
    char path[DISK_PATH_MAX];
    uint8_t file[CRYPT_KEY_FILE_MAX];
    if (!log_file_path(l, b->number, "key", path))
        return -ENAMETOOLONG;
    int rc = raft_log_keyring_make(l->keyring, b->number, &b->key, file);
    if (rc != 0 || !b->key.encrypted)
        return rc;
    slice bytes = slice_make(file, crypt_key_file_size(b->key.key.cipher));
    if (l->port == NULL || l->syncs_keys)
        return files_errno(files_write(l->disk, path, bytes, l->port != NULL ? l->dir : NULL));
    storage_edits_add(l->edits, JOURNAL_PUT, path, NULL, 0, bytes);
    await_journal(l);
    return 0;
}

static int new_block(struct file_log *l)
{
    char path[DISK_PATH_MAX];
    /* The journal gets all blocks in their order. */
    int rc = l->port != NULL ? 0 : sync_tail(l);
    if (rc != 0)
        return rc;
    close_tail(l);
    if (l->next_number == UINT32_MAX)
        return -EOVERFLOW;
    uint32_t number = l->next_number++;
    if (!log_block_path(l, number, path))
        return -ENAMETOOLONG;
    rc = open_file(l->disk, path, DISK_WRITE | DISK_CREATE | DISK_TRUNC, &l->tail);
    if (rc != 0)
        return rc;
    l->names_dirty = true;
    struct block b = {.number = number, .dirty = true, .sums = hash_key_block(slice_str(l->group), number)};
    if (l->port != NULL)
        storage_edits_add(l->edits, JOURNAL_WRITE, path, NULL, 0, SLICE_EMPTY);
    rc = make_key(l, &b);
    if (rc == 0 && l->port != NULL)
        rc = l->edits->error;
    if (rc == 0)
        log_push_block(l, b);
    return rc;
}

static int file_append(struct raft_log *base, slice body, int64_t wall_ns)
{
    struct file_log *l = CONTAINER_OF(base, struct file_log, base);
    uint64_t size = record_size(0, 0, body.len);
    if (size > RECORD_SIZE_MAX)
        return -EMSGSIZE;
    struct block *b = last_block(l);
    bool enough = b == NULL || b->full || (b->size > 0 && b->size + size > l->block_size);
    int rc = enough ? new_block(l) : open_tail(l);
    if (rc == 0 && l->port != NULL)
        rc = know_tail(l);
    if (rc != 0)
        return rc;
    b = last_block(l);
    /* The record is encoded in the buffer that the journal will get. */
    struct byte_buf *extent =
        l->port != NULL ? log_extents_buffer_for_append(&l->fresh, b->file, b->number, b->size, (size_t)size)
                        : NULL;
    uint8_t *rec = l->port == NULL  ? scratch(l, (size_t)size)
                   : extent != NULL ? extent->ptr + extent->len
                                    : NULL;
    if (rec == NULL)
        return -ENOMEM;
    record_encode_message(rec, &b->sums, base->last + 1, wall_ns, SLICE_EMPTY, SLICE_EMPTY, body);
    rc = raft_block_key_apply(&b->key, b->size, rec, (size_t)size);
    if (rc != 0)
        return rc;
    b->dirty = true;
    if (l->ends_in_cut)
        await_journal(l);
    l->ends_in_cut = false;
    ssize_t n = disk_pwrite(l->tail, rec, (size_t)size, b->size);
    if (n < 0)
        return (int)n;
    if (extent != NULL)
        extent->len += (size_t)size;
    rc = log_push_place(l, (struct place){.block = b->number, .size = (uint32_t)size, .at = b->size});
    if (rc != 0)
        return rc;
    b->size += size;
    b->last = base->last;
    return 0;
}

/* The block's removal is durable first. Otherwise a power cut brings the block back without its key, and the
 * log would end before that damage. */
static int remove_key(struct file_log *l, uint32_t number)
{
    char path[DISK_PATH_MAX];
    if (!log_file_path(l, number, "key", path))
        return -ENAMETOOLONG;
    if (l->port != NULL) {
        storage_edits_add(l->edits, JOURNAL_REMOVE, path, NULL, 0, SLICE_EMPTY);
        return 0;
    }
    int rc = disk_sync_dir(l->disk, l->dir);
    if (rc == 0)
        rc = disk_unlink(l->disk, path);
    return rc == -ENOENT ? 0 : rc;
}

int log_remove_block(struct file_log *l, size_t i)
{
    char path[DISK_PATH_MAX];
    uint32_t number = l->blocks[i].number;
    if (i + 1 == l->block_count)
        close_tail(l);
    if (l->other != NULL && l->other_number == number)
        close_other(l);
    if (!log_block_path(l, number, path))
        return -ENAMETOOLONG;
    int rc = disk_unlink(l->disk, path);
    if (rc != 0 && rc != -ENOENT)
        return rc;
    l->names_dirty = true;
    if (l->port != NULL)
        storage_edits_add(l->edits, JOURNAL_REMOVE, path, NULL, 0, SLICE_EMPTY);
    rc = l->blocks[i].key.encrypted ? remove_key(l, number) : 0;
    if (rc == 0 && l->port != NULL)
        rc = l->edits->error;
    if (rc != 0)
        return rc;
    log_extents_remove_for_block(&l->fresh, number);
    if (l->blocks[i].file != NULL)
        storage_file_removed(l->blocks[i].file);
    memmove(l->blocks + i, l->blocks + i + 1, (l->block_count - i - 1) * sizeof *l->blocks);
    l->block_count--;
    return 0;
}

/* Cut the last block to `size` bytes. */
int log_cut_tail(struct file_log *l, uint64_t size)
{
    struct block *b = last_block(l);
    if (b->size == size)
        return 0;
    int rc = open_tail(l);
    if (rc == 0)
        rc = disk_truncate(l->tail, size);
    if (rc == 0 && l->port != NULL)
        rc = know_tail(l);
    if (rc == 0 && l->port != NULL)
        rc = log_extents_record_truncation(&l->fresh, b->file, b->number, size);
    if (rc == 0) {
        b->size = size;
        b->dirty = true;
        b->full |= b->key.encrypted;
    }
    return rc;
}

static int remove_all(struct file_log *l, uint64_t index)
{
    while (l->block_count > 0) {
        int rc = log_remove_block(l, l->block_count - 1);
        if (rc != 0)
            return rc;
    }
    l->gone = l->place_count = 0;
    l->base.first = index + 1;
    l->base.last = index;
    return 0;
}

static int file_reset(struct raft_log *base, uint64_t index)
{
    struct file_log *l = CONTAINER_OF(base, struct file_log, base);
    note_cut(l);
    return remove_all(l, index);
}

static int file_truncate(struct raft_log *base, uint64_t last)
{
    struct file_log *l = CONTAINER_OF(base, struct file_log, base);
    if (last + 1 < base->first || last > base->last)
        return -EINVAL;
    if (last == base->last)
        return 0;
    if (last < base->first)
        return file_reset(base, last);
    note_cut(l);
    struct place p = *place_of(l, last);
    while (last_block(l)->number != p.block) {
        int rc = log_remove_block(l, l->block_count - 1);
        if (rc != 0)
            return rc;
    }
    int rc = log_cut_tail(l, p.at + p.size);
    if (rc != 0)
        return rc;
    last_block(l)->last = last;
    l->place_count = (size_t)(last + 1 - base->first);
    base->last = last;
    return 0;
}

static int file_compact(struct raft_log *base, uint64_t index)
{
    struct file_log *l = CONTAINER_OF(base, struct file_log, base);
    if (index < base->first)
        return 0;
    if (index >= base->last)
        return remove_all(l, index);
    size_t n = (size_t)(index + 1 - base->first);
    l->gone += n;
    l->place_count -= n;
    base->first = index + 1;
    /* The next snapshot then removes these entries, which may hold a message that has been erased. */
    if (place_of(l, index + 1)->block == last_block(l)->number && !last_block(l)->key.encrypted)
        last_block(l)->full = true;
    while (l->block_count > 1 && l->blocks[0].last <= index) {
        int rc = log_remove_block(l, 0);
        if (rc != 0)
            return rc;
    }
    return 0;
}

int log_open_other(struct file_log *l, uint32_t number)
{
    char path[DISK_PATH_MAX];
    if (l->other != NULL && l->other_number == number)
        return 0;
    close_other(l);
    if (!log_block_path(l, number, path))
        return -ENAMETOOLONG;
    l->other_number = number;
    return open_file(l->disk, path, DISK_READ, &l->other);
}

static struct block *block_of(const struct file_log *l, uint32_t number)
{
    size_t lo = 0, hi = l->block_count;
    while (hi - lo > 1) {
        size_t mid = lo + (hi - lo) / 2;
        if (l->blocks[mid].number <= number)
            lo = mid;
        else
            hi = mid;
    }
    return &l->blocks[lo];
}

static int file_read(struct raft_log *base, uint64_t index, slice *body)
{
    struct file_log *l = CONTAINER_OF(base, struct file_log, base);
    if (index < base->first || index > base->last)
        return -ENOENT;
    struct place p = *place_of(l, index);
    const struct block *b = block_of(l, p.block);
    bool in_tail = b == last_block(l);
    int rc = in_tail ? open_tail(l) : log_open_other(l, p.block);
    if (rc != 0)
        return rc;
    uint8_t *rec = scratch(l, p.size);
    if (rec == NULL)
        return -ENOMEM;
    ssize_t n = disk_pread(in_tail ? l->tail : l->other, rec, p.size, p.at);
    if (n < 0)
        return (int)n;
    rc = raft_block_key_apply(&b->key, p.at, rec, (size_t)n);
    if (rc != 0)
        return rc;
    struct record r;
    enum record_fault fault = record_decode(rec, (size_t)n, &b->sums, &r);
    if (RAFT_BUG(RAFT_BUG_SERVE_DAMAGED) && fault == RECORD_CHECKSUM)
        fault = RECORD_GOOD;
    if (fault != RECORD_GOOD || !log_is_entry(&r) || r.seq != index || r.size != p.size)
        return -EBADMSG;
    *body = r.data;
    base->read_wall = r.ts;
    return 0;
}

static void file_sync_begin(struct raft_log *base)
{
    struct file_log *l = CONTAINER_OF(base, struct file_log, base);
    struct block *b = last_block(l);
    /* It stays dirty: a block that is begun before this sync is over must not be there without this one. */
    l->sync_block = b != NULL && b->dirty ? b->number : 0;
    l->sync_names = l->names_dirty;
    l->names_dirty = false;
    if (l->port != NULL) {
        struct log_extents done = l->out;
        l->out = l->fresh;
        l->fresh = done;
        l->fresh_is_needed = false;
    }
}

/* Fills l->writes with one write for each extent, and returns that list. The array must have room for one
 * more write, because the node appends its promise (node_sync.c). */
static struct raft_log_told list_writes(struct file_log *l)
{
    for (size_t i = 0; i < l->out.count; i++) {
        const struct log_extent *r = &l->out.extents[i];
        l->writes[i] =
            (struct storage_write){.file = r->file, .at = r->at, .ptr = r->bytes.ptr, .len = r->bytes.len};
    }
    return (struct raft_log_told){l->writes, l->out.count};
}

static int file_sync_told(struct raft_log *base, struct raft_log_told *out)
{
    struct file_log *l = CONTAINER_OF(base, struct file_log, base);
    if (l->out.count >= l->write_cap) {
        size_t cap = l->out.count + 2;
        struct storage_write *grown = realloc(l->writes, cap * sizeof *grown);
        if (grown == NULL)
            return -ENOMEM;
        l->writes = grown;
        l->write_cap = cap;
    }
    *out = list_writes(l);
    return 0;
}

/* The job still points to the old writes, so those are replaced only when nothing can fail any more. */
static bool file_sync_more(struct raft_log *base, struct raft_log_told *out)
{
    enum { EXTENTS_MAX = 64 };
    struct file_log *l = CONTAINER_OF(base, struct file_log, base);
    size_t count = l->out.count + l->fresh.count;
    if (count > EXTENTS_MAX)
        return false;
    struct storage_write *writes = count < l->write_cap ? l->writes : malloc(2 * count * sizeof *writes);
    bool moved = writes != NULL && log_extents_move_all_to_end(&l->out, &l->fresh);
    if (writes != l->writes)
        free(moved ? l->writes : writes);
    if (!moved)
        return false;
    l->write_cap = count < l->write_cap ? l->write_cap : 2 * count;
    l->writes = writes;
    l->fresh_is_needed = false;
    *out = list_writes(l);
    return true;
}

static void file_sync_end(struct raft_log *base)
{
    struct file_log *l = CONTAINER_OF(base, struct file_log, base);
    log_extents_clear(&l->out);
    base->survives_kill = !l->fresh_is_needed && !l->ends_in_cut;
}

/* Touches nothing that the owner changes, so the block is opened anew. It may be gone: then its entries are
 * covered by a snapshot, or cut off, and nobody waits for them. */
static int file_sync_run(struct raft_log *base)
{
    struct file_log *l = CONTAINER_OF(base, struct file_log, base);
    char path[DISK_PATH_MAX];
    int rc = 0;
    if (l->sync_block != 0) {
        struct disk_file *f;
        if (!log_block_path(l, l->sync_block, path))
            return -ENAMETOOLONG;
        rc = disk_open(l->disk, path, DISK_READ, &f);
        if (rc == 0) {
            rc = disk_sync(f);
            disk_close(f);
        } else if (rc == -ENOENT) {
            rc = 0;
        }
    }
    return rc == 0 && l->sync_names ? disk_sync_dir(l->disk, l->dir) : rc;
}

static void file_close(struct raft_log *base)
{
    struct file_log *l = CONTAINER_OF(base, struct file_log, base);
    log_close_files(l);
    free(l->places);
    free(l->scratch);
    free(l->dir);
    free(l->group);
    free(l->folder);
    free(l->writes);
    log_extents_free(&l->fresh);
    log_extents_free(&l->out);
    for (size_t i = 0; i < l->block_count; i++) {
        crypt_forget(&l->blocks[i].key.key);
        if (l->blocks[i].file != NULL)
            storage_file_release(l->blocks[i].file);
    }
    free(l->blocks);
    raft_log_keyring_free(l->keyring);
    free(l);
}

/* ---- opening ---- */

uint64_t raft_log_file_bytes(const struct raft_log *base)
{
    const struct file_log *l = CONTAINER_OF(base, const struct file_log, base);
    uint64_t bytes = 0;
    for (size_t i = 0; i < l->block_count; i++)
        bytes += l->blocks[i].size;
    return bytes;
}

int raft_log_open_files(const struct raft_log_files *config, struct raft_log **out, bool *damaged)
{
    static const struct raft_log_ops ops = {.append = file_append,
                                            .truncate = file_truncate,
                                            .compact = file_compact,
                                            .reset = file_reset,
                                            .read = file_read,
                                            .sync_begin = file_sync_begin,
                                            .sync_run = file_sync_run,
                                            .sync_told = file_sync_told,
                                            .sync_more = file_sync_more,
                                            .sync_end = file_sync_end,
                                            .close = file_close};
    struct file_log *l = must_calloc(1, sizeof *l);
    *damaged = false;
    l->base = (struct raft_log){.ops = &ops, .first = config->base + 1, .last = config->base};
    l->disk = config->disk;
    l->block_size = config->block_size;
    l->journaled = config->port != NULL;
    l->dir = must_asprintf("%s/msgs", config->dir);
    l->group = must_copy_as_string(config->group.ptr, config->group.len);
    l->folder = must_strdup(config->dir);
    raft_log_keyring_new(config->keys, config->group, &l->keyring);
    l->next_number = 1;
    int rc = 0;
    if (!config->is_new)
        rc = log_files_load(l, config->dir, damaged);
    if (rc != 0) {
        file_close(&l->base);
        return rc;
    }
    l->port = config->port; /* what was done until here is on the disk, and the journal has nothing of it */
    l->edits = config->edits;
    l->ends_in_cut = true;
    l->syncs_keys = config->syncs_keys;
    *out = &l->base;
    return 0;
}
