/* Keeps the removals that only another server's index.db has recorded (inherited.h). */
#include "store/file/write/write.h"

#include <errno.h>

#define FILE_MAX (UINT64_C(1) << 34)

/* ---- the file ---- */

static enum store_rc delete_file(struct file_store *fs, const char *path)
{
    int rc = disk_unlink(fs->host.disk, path);
    return files_rc(rc == 0 || rc == -ENOENT ? disk_sync_dir(fs->host.disk, fs->msgs) : rc);
}

static enum store_rc save_removed_list(struct file_store *fs, const struct removed_list *l)
{
    BLOCKING_EXEMPT(SYNC_FOR_REPAIR);
    char path[DISK_PATH_MAX];
    SCOPED_BUF file = {0};
    files_path(path, fs->msgs, INHERITED_FILE);
    if (l->last == 0)
        return delete_file(fs, path);
    removed_list_put(&file, &fs->hash, l);
    return file.failed ? STORE_NO_MEMORY : files_write(fs->host.disk, path, buf_view(&file), fs->msgs);
}

enum store_rc inherited_load(struct file_store *fs)
{
    char path[DISK_PATH_MAX];
    SCOPED_BUF file = {0};
    if (fs->inherited.list.last > 0)
        return STORE_OK;
    files_path(path, fs->msgs, INHERITED_FILE);
    enum store_rc rc = files_read(fs->host.disk, path, FILE_MAX, &file);
    if (rc == STORE_OK)
        rc = removed_list_read(buf_view(&file), &fs->hash, &fs->inherited.list);
    if (rc != STORE_CORRUPT && rc != files_rc(-EIO))
        return rc;
    fs_log(fs, 2,
           INHERITED_FILE " cannot be read (%s). Without index.db, messages that the limits of an earlier "
                          "server have removed can return",
           files_rc_text(rc));
    return delete_file(fs, path);
}

void inherited_maintain(struct file_store *fs)
{
    struct inherited *h = &fs->inherited;
    if (h->unsaved && fs->failure == STORE_OK &&
        storage_has_room(storage_of(fs->host.port), h->list.ranges.len))
        h->unsaved = save_removed_list(fs, &h->list) != STORE_OK;
}

static bool are_equal(const struct removed_list *a, const struct removed_list *b)
{
    return slice_eq(buf_view(&a->ranges), buf_view(&b->ranges));
}

/* Replaces the list by `l`, takes ownership of its memory, and leaves `l` empty. */
static void replace_list(struct inherited *h, struct removed_list *l)
{
    removed_list_free(&h->list);
    h->list = *l;
    *l = (struct removed_list){0};
}

enum store_rc inherited_forget(struct file_store *fs, const struct store_range *ranges, size_t count)
{
    static const struct removed_list none;
    struct inherited *h = &fs->inherited;
    struct removed_list rest = {0};
    if (count == 0 || ranges[0].first > h->list.last)
        return STORE_OK;
    removed_list_subtract(&rest, &h->list, ranges, count);
    enum store_rc rc = rest.ranges.failed ? STORE_NO_MEMORY : STORE_OK;
    if (rc == STORE_OK && !are_equal(&rest, &h->list)) {
        rc = save_removed_list(fs, &rest);
        h->unsaved = rc != STORE_OK;
        if (files_full(rc))
            rc = save_removed_list(fs, &none);
        if (rc == STORE_OK)
            replace_list(h, &rest);
    }
    removed_list_free(&rest);
    return rc;
}

/* ---- index.db ---- */

enum index_removals inherited_claim(const struct file_store *fs)
{
    if (fs->inherited.unsaved || fs->unrecorded.count > 0)
        return INDEX_REMOVALS_UNKNOWN;
    return fs->inherited.list.last > 0 ? INDEX_REMOVALS_LISTED : INDEX_REMOVALS_RECORDED;
}

bool inherited_wants(const struct file_store *fs, enum index_removals claim)
{
    return claim == INDEX_REMOVALS_UNKNOWN ||
           (claim == INDEX_REMOVALS_LISTED && fs->inherited.list.last == 0);
}

/* Adds the gaps up to the block's last message. `*end` is the last sequence of the blocks with messages so
 * far. Returns the number of the block's messages. */
static uint64_t add_gaps(struct removed_list *l, const struct index_block *k, uint64_t *end)
{
    if (k->first > k->last || k->first <= *end || k->last >> 62 != 0)
        return 0;
    uint64_t msgs = k->last + 1 - k->first;
    removed_list_add(l, *end + 1, k->first - 1);
    for (uint64_t first, last = k->first - 1;
         seqset_next_run(&k->deleted, last + 1, &first, &last) && last >= first && last <= k->last;) {
        removed_list_add(l, first, last);
        msgs -= last + 1 - first;
    }
    *end = k->last;
    return msgs;
}

/* Returns false if the file is malformed, or its blocks do not add up to its totals. */
static bool collect_gaps(slice index, struct removed_list *l, struct index_head *h, struct index_tail *t,
                         enum index_fault *fault)
{
    struct index_reader r;
    struct index_subject s;
    uint64_t blocks = 0, msgs = 0, end = 0;
    enum index_fault f = index_get_head(&r, index, h);
    for (uint64_t i = 0; f == INDEX_GOOD && i < h->subjects; i++)
        f = index_get_subject(&r, &s);
    if (f == INDEX_GOOD)
        f = index_get_block_count(&r, &blocks);
    for (uint64_t i = 0; f == INDEX_GOOD && i < blocks; i++) {
        struct index_block k;
        if ((f = index_get_block(&r, &k)) != INDEX_GOOD)
            break;
        msgs += add_gaps(l, &k, &end);
        seqset_free(&k.deleted);
    }
    *fault = f == INDEX_GOOD ? index_get_tail(&r, t) : f;
    if (*fault != INDEX_GOOD || msgs != h->msgs || end > h->last || h->last >> 62 != 0)
        return false;
    removed_list_add(l, end + 1, h->last);
    l->block = t->last_block;
    return true;
}

enum store_rc inherited_offer(struct file_store *fs, slice index)
{
    struct inherited *h = &fs->inherited;
    struct index_head head = {0};
    struct index_tail tail = {0};
    enum index_fault fault;
    removed_list_free(&h->offered);
    bool counts = collect_gaps(index, &h->offered, &head, &tail, &fault);
    bool failed = fault == INDEX_NO_MEMORY || h->offered.ranges.failed;
    if (failed || !counts || !inherited_wants(fs, tail.removals))
        removed_list_free(&h->offered);
    h->offered_last = head.last;
    h->offered_ts = head.last_ts;
    return failed ? STORE_NO_MEMORY : STORE_OK;
}

void inherited_accept(struct file_store *fs)
{
    struct inherited *h = &fs->inherited;
    if (h->offered.last == 0 || are_equal(&h->offered, &h->list))
        return;
    replace_list(h, &h->offered);
    enum store_rc rc = save_removed_list(fs, &h->list);
    h->unsaved = rc != STORE_OK;
    if (h->unsaved)
        fs_log(fs, 2, "The removals that only index.db records could not be saved yet: %s",
               files_rc_text(rc));
}

/* ---- recovery ---- */

/* Sets *same to true if the blocks hold the history that index.db describes. They do not if they have reused
 * a sequence that index.db covers, which shows as a message in that range that is newer than index.db's last
 * timestamp. */
static enum store_rc has_same_history(struct file_store *fs, bool *same)
{
    const struct inherited *h = &fs->inherited;
    struct store_msg m;
    size_t i = fs->block_count;
    while (i > 0 && (fs->blocks[i - 1]->msgs == 0 || fs->blocks[i - 1]->first > h->offered_last))
        i--;
    *same = false;
    if (i == 0)
        return STORE_OK;
    struct block *b = fs->blocks[i - 1];
    uint64_t seq = b->last < h->offered_last ? b->last : h->offered_last;
    while (seq > b->first && !block_is_live(b, seq))
        seq--;
    enum store_rc rc = block_message(b, seq, &m);
    *same = rc == STORE_OK && m.ts <= h->offered_ts;
    return rc == STORE_NOT_FOUND ? STORE_OK : rc;
}

static void add_removals_within_blocks(const struct file_store *fs, struct seqset *removed)
{
    struct removed_cursor c = removed_list_begin(&fs->inherited.list);
    bool more = removed_list_next(&c);
    for (size_t i = 0; more && i < fs->block_count; i++) {
        const struct block *b = fs->blocks[i];
        for (; more && b->msgs > 0 && c.range.first <= b->last; more = removed_list_next(&c)) {
            uint64_t first = c.range.first > b->first ? c.range.first : b->first;
            uint64_t last = c.range.last < b->last ? c.range.last : b->last;
            seqset_insert_range(removed, first, last);
            if (c.range.last > b->last)
                break;
        }
    }
}

/* The removals of index.db are accepted only if it is not ahead of the blocks. Otherwise it may have removed
 * a value whose replacement the blocks lack. */
enum store_rc inherited_apply(struct file_store *fs, uint64_t highest, struct seqset *removed)
{
    const struct inherited *h = &fs->inherited;
    bool same = false;
    enum store_rc rc =
        h->offered.last > 0 && h->offered_last <= highest ? has_same_history(fs, &same) : STORE_OK;
    if (same)
        inherited_accept(fs);
    if (rc == STORE_OK)
        add_removals_within_blocks(fs, removed);
    return rc;
}

enum store_rc inherited_settle(struct file_store *fs)
{
    struct inherited *h = &fs->inherited;
    bool is_obsolete = fs->blocks[0]->index > h->list.block && fs->unlink_count == 0 && !fs_awaits_files(fs);
    removed_list_free(&h->offered);
    return inherited_forget(fs, &(struct store_range){is_obsolete ? 1 : fs->last + 1, UINT64_MAX}, 1);
}
