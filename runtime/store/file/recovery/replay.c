/* After a crash, writes the bytes that were acknowledged through the journal into the blocks.
 *
 * A journal entry is an extent of whole records. If the block has other intact records in its place, the Go
 * server has written the stream since. Those records then stay, and the journal's are dropped.
 *
 * An entry is skipped if it begins inside an intact record or after the block's end, or if the block is now
 * compressed. Such an obsolete entry is seen only if the journal record that cancelled it is damaged. */
#include "store/file/recovery/recovery.h"

#include "base/array.h"
#include "store/file/load/salvage.h"

#include <errno.h>
#include <stdio.h>

/* Where the sound records of a block lie, by rising place. */
struct extent {
    uint64_t first;
    uint64_t end;
};

struct replay {
    struct file_store *fs;
    uint32_t seen; /* the block that `plain` and `sound` are of; 0: none */
    bool sealed;   /* it is compressed, or was and can not be read */
    struct byte_buf plain;
    struct extent *sound;
    size_t sound_count;
    size_t sound_cap;
    struct seqset touched; /* blocks to sync */
    bool conflict;
    bool older; /* some entries were passed over */
    uint64_t bytes;
};

static bool add_extent(struct replay *rp, uint64_t first, uint64_t end)
{
    if (!ARRAY_RESERVE(rp->sound, rp->sound_cap, rp->sound_count + 1, 256))
        return false;
    rp->sound[rp->sound_count++] = (struct extent){first, end};
    return true;
}

/* Read the block and find its sound records: those of the file, without what was corrected on the way. */
static int look_at(struct replay *rp, struct block *b)
{
    struct record r;
    struct damage d;
    size_t at;
    enum salvage_rc walked;
    if (rp->seen == b->index)
        return 0;
    rp->sound_count = rp->plain.len = 0;
    enum store_rc rc = block_read_plain(b, &rp->plain);
    rp->sealed = b->compressed;
    struct salvage s = salvage_of(rp->plain.ptr, rc == STORE_OK && !rp->sealed ? rp->plain.len : 0, &b->hash);
    while (rc == STORE_OK && (walked = salvage_next(&s, &r, &at, &d)) != SALVAGE_END) {
        if (walked == SALVAGE_RECORD && !s.corrected && !add_extent(rp, at, at + r.size))
            rc = STORE_NO_MEMORY;
    }
    rp->seen = files_trouble(rc) ? 0 : b->index;
    return files_trouble(rc) ? files_errno(rc) : 0;
}

/* The sound record that covers the place; NULL: there is none. */
static const struct extent *sound_at(const struct replay *rp, uint64_t offset)
{
    size_t lo = 0, hi = rp->sound_count;
    while (lo < hi) {
        size_t mid = lo + (hi - lo) / 2;
        if (rp->sound[mid].end <= offset)
            lo = mid + 1;
        else
            hi = mid;
    }
    return lo < rp->sound_count && rp->sound[lo].first <= offset ? &rp->sound[lo] : NULL;
}

/* What the block has become since the entry was written has no place for it. */
static bool is_older(const struct replay *rp, const struct journal_entry *e)
{
    const struct extent *there = sound_at(rp, e->offset);
    return rp->sealed || e->offset > rp->plain.len || (there != NULL && there->first < e->offset);
}

/* Returns the length of the extent's leading whole records that the block already has. */
static size_t matching_prefix_len(const struct replay *rp, const uint8_t *extent, size_t len, uint64_t offset)
{
    slice have = slice_from(buf_view(&rp->plain), (size_t)offset);
    size_t at = 0;
    struct record r;
    while (at < len && record_peek(extent + at, len - at, &r) == RECORD_GOOD && at + r.size <= have.len &&
           memcmp(extent + at, slice_ptr(have) + at, r.size) == 0)
        at += r.size;
    return at;
}

static bool would_change_intact_record(const struct replay *rp, const uint8_t *extent, size_t len,
                                       uint64_t offset)
{
    for (size_t at = 0; at < len && offset + at < rp->plain.len; at++) {
        if (extent[at] != rp->plain.ptr[offset + at] && sound_at(rp, offset + at) != NULL)
            return true;
    }
    return false;
}

static int record_replayed_extent(struct replay *rp, const uint8_t *extent, size_t len, uint64_t offset)
{
    struct record r;
    if (offset < rp->plain.len) {
        rp->seen = 0; /* over others: look again */
        return 0;
    }
    buf_bytes(&rp->plain, extent, len);
    for (size_t at = 0; record_peek(extent + at, len - at, &r) == RECORD_GOOD; at += r.size) {
        if (!add_extent(rp, offset + at, offset + at + r.size))
            return -ENOMEM;
    }
    return rp->plain.failed ? -ENOMEM : 0;
}

static int replay_extent(struct replay *rp, struct block *b, struct disk_file *f,
                         const struct journal_entry *e)
{
    size_t len = e->bytes.len;
    uint8_t *extent = malloc(len);
    if (extent == NULL)
        return -ENOMEM;
    memcpy(extent, e->bytes.ptr, len);
    int rc = 0;
    if (b->fs->encrypted && !b->plain_file && !crypt_block(&b->key, e->offset, extent, extent, len))
        rc = -ENOMEM;
    size_t at = rc == 0 ? matching_prefix_len(rp, extent, len, e->offset) : len;
    rp->conflict = would_change_intact_record(rp, extent + at, len - at, e->offset + at);
    if (rc == 0 && !rp->conflict) {
        ssize_t written = disk_pwrite(f, e->bytes.ptr, len, e->offset);
        rc = written < 0 ? (int)written : 0;
        rp->bytes += len - at;
        if (rc == 0 && at < len) /* After a kill the block usually has the whole extent already. */
            rc = record_replayed_extent(rp, extent + at, len - at, e->offset + at);
    }
    free(extent);
    return rc;
}

static int replay_entry(void *ctx, const struct journal_entry *e)
{
    struct replay *rp = ctx;
    struct disk_file *f;
    char path[DISK_PATH_MAX];
    if (rp->conflict || e->bytes.len == 0 || e->block == 0)
        return 0;
    rp->fs->inventory.replayed = (struct listed_block){.number = e->block, .size = e->offset + e->bytes.len};
    struct block *b = block_new(rp->fs, e->block);
    block_path(b, ".blk", path);
    enum store_rc key = block_load_key(b);
    int rc = files_trouble(key) ? files_errno(key) : 0;
    if (rc == 0)
        rc = disk_open(rp->fs->host.disk, path, DISK_WRITE, &f);
    if (rc == -ENOENT) { /* the block was removed for good */
        rc = 0;
    } else if (rc == 0 && key != STORE_OK) {
        fs_log(rp->fs, 3, "Block %u: %zu bytes of the journal cannot be replayed (%s) and are lost", e->block,
               e->bytes.len, store_rc_text(key));
        fs_add_lost(rp->fs, 0, 0, e->bytes.len);
        disk_close(f);
    } else if (rc == 0) {
        rc = look_at(rp, b);
        bool older = rc == 0 && is_older(rp, e);
        if (rc == 0 && !older)
            rc = replay_extent(rp, b, f, e);
        rp->older |= older;
        disk_close(f);
        if (rc == 0)
            seqset_insert(&rp->touched, e->block);
    }
    block_free(b);
    return rc;
}

/* On a full disk an fsync has to do, so that the stream opens and can be purged. */
static enum store_rc renew(struct file_store *fs, uint32_t number)
{
    char path[DISK_PATH_MAX];
    enum store_rc rc = fs_renew_block(fs, number, UINT64_MAX);
    snprintf(path, sizeof path, "%s/%u.blk", fs->msgs, number);
    return files_full(rc) ? files_renew_or_sync(fs->host.disk, path, fs->msgs) : rc;
}

/* Without room for the void entry the store writes that later, as it does for its own bytes in the journal.
 * Giving up the claims may delete the old segments, which makes room. */
static enum store_rc end_claims(struct file_store *fs)
{
    enum store_rc rc = fs_void_claims(fs);
    if (!files_full(rc))
        return rc;
    fs->journaled = true;
    return files_rc(storage_claimed(fs->host.port, fs->dir));
}

/* A copy of each block that was written to takes its place: the killed process may have written the same
 * bytes, and its sync have failed. */
static enum store_rc renew_touched(struct replay *rp)
{
    uint64_t first, last;
    enum store_rc rc = STORE_OK;
    for (uint64_t from = 0; rc == STORE_OK && seqset_next_run(&rp->touched, from, &first, &last);
         from = last + 1) {
        for (uint64_t n = first; rc == STORE_OK && n <= last; n++)
            rc = renew(rp->fs, (uint32_t)n);
    }
    return rc == STORE_NOT_FOUND ? STORE_IO : rc; /* it was there a moment ago */
}

enum store_rc fs_replay(struct file_store *fs)
{
    struct replay rp = {.fs = fs};
    int rc = storage_claims(fs->host.port, fs->dir, replay_entry, &rp);
    enum store_rc renewed = rc == 0 ? renew_touched(&rp) : files_rc(rc);
    if (rp.conflict)
        fs_log(fs, 2, "The journal is older than what another server has written: it is discarded");
    else if (rp.bytes > 0)
        fs_log(fs, 1, "%llu bytes were restored from the journal", (unsigned long long)rp.bytes);
    if (rp.older)
        fs_log(fs, 2, "Entries of the journal are older than their blocks and are skipped");
    seqset_free(&rp.touched);
    free(rp.sound);
    buf_free(&rp.plain);
    return renewed == STORE_OK ? end_claims(fs) : renewed;
}
