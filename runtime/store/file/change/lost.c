/* Drops the messages that damage has taken from the counts, or accepts them again from a replica. */
#include "store/file/change/change.h"

#include "store/loss.h"

/* Ensures that an intact, durable record has the last sequence. It writes a tombstone unless that message is
 * live and readable. */
static enum store_rc persist_last_sequence(struct file_store *fs)
{
    struct store_msg m;
    struct block *holder = block_of(fs, fs->last);
    enum store_rc rc = STORE_NOT_FOUND;
    if (holder != NULL && block_is_live(holder, fs->last))
        rc = block_message(holder, fs->last, &m);
    if (rc == STORE_NOT_FOUND && fs->last > 0)
        rc = fs_tombstone(fs, fs->last, fs->last_ts_set ? fs->last_ts : RECORD_TIME_NONE);
    return rc == STORE_OK ? fs_settle(fs) : rc;
}

/* The counts still include a message that cannot be read. A recount from the blocks leaves it out. */
enum store_rc fs_remove_lost(struct file_store *fs, uint64_t seq)
{
    fs_log(fs, 2, "Sequence %llu is to be removed, but was lost to damage: recounting the messages",
           (unsigned long long)seq);
    if (fs->quiet) {
        fs->recount = true;
        return STORE_CORRUPT;
    }
    return fs_recount(fs);
}

enum store_rc fs_recount(struct file_store *fs)
{
    BLOCKING_EXEMPT(SYNC_FOR_REPAIR);
    enum store_rc rc = persist_last_sequence(fs);
    if (rc == STORE_OK)
        rc = fs_drop_index_now(fs);
    return rc == STORE_OK ? fs_reload(fs) : rc;
}

enum store_rc fs_drop_unreadable(struct file_store *fs)
{
    fs_log(fs, 2, "Recounting the messages without those that were lost to damage");
    fs->repair.is_located = !fs->repair.has_peers;
    enum store_rc rc = fs_recount(fs);
    fs->repair.is_located = false;
    return rc;
}

/* ---- repair ---- */

enum store_rc fs_repair(struct store *s, const struct store_msg *m)
{
    uint64_t restored = 0;
    if (fs_of(s)->closed)
        return STORE_CLOSED;
    return lost_list_covers(&fs_of(s)->lost, m->seq, m->seq) ? store_repair_insert(s, m, 1, &restored)
                                                             : STORE_INVALID;
}

void store_drop_lost(struct store *s)
{
    struct file_store *fs = fs_of(store_local(s));
    if (s->kind != STORE_FILE || fs->closed || fs->failed != STORE_OK || fs->repair.has_peers ||
        fs_repair_unreadable_below(fs, UINT64_MAX) == 0)
        return;
    /* A rewrite needs room for two copies of the block. */
    if (storage_has_room(storage_of(fs->host.port), 2 * fs->block_size))
        (void)fs_drop_unreadable(fs); /* A failure shows in the next write. */
}

bool store_forget_loss(struct store *s)
{
    struct file_store *fs = fs_of(store_local(s));
    if (s->kind != STORE_FILE || (fs->repair.has_peers && fs->repair.damaged))
        return false;
    fs_forget_losses(fs);
    return true;
}
