/* Checks the blocks of streams and the logs of Raft groups against the journal (journal_fit.h).
 *
 * Not all writes pass through the journal. A large write fsyncs its block, a compaction replaces one, and a
 * Raft group saves a snapshot. The journal's later removals rely on these writes, and a crash keeps them. */
#include "store/journal_fit_private.h"

#include "store/consumer/seqmap.h"
#include "store/file/state/inventory.h"
#include "store/format/promise_slot.h"

#include <stdio.h>

/* ---- streams ---- */

/* Each entry of a survey's `blocks` holds these flags, and the size that the file has after a replay. */
enum {
    BLOCK_EXISTS = 1,
    BLOCK_UNREADABLE = 2,
    BLOCK_CREATED = 4, /* An edit that the replay applies creates the block. */
    BLOCK_REMOVED = 8, /* An edit that the replay applies removes the block. */
    BLOCK_CLAIMED = 16,
    BLOCK_HAS_GAP = 32, /* A claim begins beyond the end of the file. */
};

struct stream_survey {
    struct fit *fit;
    slice dir;
    struct seqmap blocks;
    struct block_list present; /* The blocks that blocks.db lists now. */
    bool knows_present;
    /* The blocks that blocks.db lists after a replay. It is empty if that list would not be trusted. */
    struct block_list replayed;
    uint64_t first_claimed_file; /* the lowest block that exists and has claims */
};

static bool has_any(const struct seqmap_entry *block, int flags)
{
    return (block->b & flags) != 0;
}

static void add_flags(struct seqmap_entry *block, int flags)
{
    block->b |= flags;
}

static uint64_t replayed_size(const struct seqmap_entry *block)
{
    return block->a;
}

static void set_replayed_size(struct seqmap_entry *block, uint64_t size)
{
    block->a = size;
}

static struct seqmap_entry *block_of(struct stream_survey *s, uint32_t number)
{
    char name[32];
    struct disk_stat there;
    struct seqmap_entry *b = seqmap_get(&s->blocks, number);
    if (b != NULL)
        return b;
    b = seqmap_put(&s->blocks, number);
    snprintf(name, sizeof name, "msgs/%u.blk", number);
    int rc = fit_stat(s->fit, s->dir, name, &there);
    size_t last = fit_history(s->fit, s->dir, name).last;
    set_replayed_size(b, rc == 0 ? there.size : 0);
    add_flags(b, rc == 0 ? BLOCK_EXISTS : rc == -ENOENT ? 0 : BLOCK_UNREADABLE);
    if (last != NO_EDIT)
        add_flags(b, s->fit->edits[last].kind == JOURNAL_REMOVE ? BLOCK_REMOVED : BLOCK_CREATED);
    return b;
}

/* Updates the block's size and flags for one claim. A removed block is skipped: a power cut may bring it back
 * without its last bytes, so a gap there proves nothing. */
static int follow_claim(void *ctx, const struct journal_entry *e)
{
    struct stream_survey *s = ctx;
    struct seqmap_entry *b = e->block != 0 ? block_of(s, e->block) : NULL;
    if (b == NULL || !has_any(b, BLOCK_EXISTS | BLOCK_CREATED) || has_any(b, BLOCK_REMOVED))
        return s->fit->rc;
    add_flags(b, BLOCK_CLAIMED);
    if (e->offset > replayed_size(b))
        add_flags(b, BLOCK_HAS_GAP);
    else if (e->offset + e->bytes.len > replayed_size(b))
        set_replayed_size(b, e->offset + e->bytes.len);
    return 0;
}

static void survey_free(struct stream_survey *s)
{
    seqmap_free(&s->blocks);
    free(s->present.items);
    free(s->replayed.items);
}

static bool decode_list(struct stream_survey *s, slice file, struct block_list *out)
{
    const struct hash_key key = hash_key_of(slice_first(path_name(s->dir), HASH_NAME_MAX));
    struct listed_losses losses;
    enum store_rc rc = blocks_db_read(file, &key, out, &losses);
    free(losses.ranges);
    if (rc == STORE_NO_MEMORY)
        s->fit->rc = -ENOMEM;
    return rc == STORE_OK;
}

static void read_lists(struct stream_survey *s)
{
    struct fit *f = s->fit;
    SCOPED_BUF file = {0};
    struct disk_stat there;
    int rc = fit_read(f, s->dir, INVENTORY_FILE, &file);
    s->knows_present = rc == -ENOENT || (rc == 0 && decode_list(s, buf_view(&file), &s->present));
    for (size_t i = fit_history(f, s->dir, INVENTORY_FILE).first; i != NO_EDIT; i = f->next[i]) {
        const struct journal_entry *e = &f->edits[i];
        if (!f->counts[i])
            continue;
        file.len = e->offset < file.len ? (size_t)e->offset : file.len;
        if (e->offset == file.len)
            buf_slice(&file, e->bytes);
    }
    if (file.failed)
        f->rc = -ENOMEM;
    else if (fit_stat(f, s->dir, "msgs/" INVENTORY_WITNESS, &there) == 0)
        (void)decode_list(s, buf_view(&file), &s->replayed);
}

/* Returns true if the block has the size that the list requires. A sealed block must have exactly its listed
 * size, except while a job replaces it and the list says 1. */
static bool has_listed_size(const struct seqmap_entry *b, const struct listed_block *e)
{
    if (e == NULL || has_any(b, BLOCK_UNREADABLE | BLOCK_REMOVED))
        return true;
    return has_any(b, BLOCK_EXISTS | BLOCK_CREATED) &&
           (e->sealed && e->size > 1 ? replayed_size(b) == e->size : replayed_size(b) >= e->size);
}

/* Returns true if a block that lacks writes is an old version and not a damaged one. It is old if the present
 * blocks.db does not know those writes either. Otherwise it may be damaged: the store then reports the loss,
 * and its later blocks need the journal. Such a block counts as old only if the journal creates or writes it,
 * and a block that the journal removes still exists too. */
static bool is_old_version(const struct stream_survey *s, const struct seqmap_entry *b, bool has_doomed_block)
{
    bool list_agrees = s->knows_present && has_listed_size(b, block_list_find(&s->present, (uint32_t)b->key));
    return has_doomed_block ? list_agrees || has_any(b, BLOCK_CREATED | BLOCK_CLAIMED)
                            : list_agrees && has_any(b, BLOCK_EXISTS);
}

static bool check_surveyed_blocks(const struct stream_survey *s, bool has_doomed_block, struct verdict *v)
{
    uint64_t first_short = 0;
    *v = (struct verdict){.kind = MISFIT_EARLIER, .edits = SKIPS_REMOVALS, .claims_below = ALL_CLAIMS};
    for (const struct seqmap_entry *b = seqmap_after(&s->blocks, 0); b != NULL;
         b = seqmap_after(&s->blocks, b->key)) {
        if (!has_any(b, BLOCK_HAS_GAP) && has_listed_size(b, block_list_find(&s->replayed, (uint32_t)b->key)))
            continue;
        first_short = first_short == 0 ? b->key : first_short;
        if (is_old_version(s, b, has_doomed_block)) {
            v->edits = SKIPS_MESSAGES;
            v->claims_below = first_short + 1;
            return true;
        }
    }
    return first_short != 0 && has_doomed_block;
}

bool fit_check_blocks(struct fit *f, const struct fit_path *dir, struct verdict *v)
{
    struct stream_survey s = {.fit = f, .dir = dir->item.key};
    if (path_is_in_group(s.dir) || (!dir->has_claims && !dir->has_block_removal &&
                                    fit_history(f, s.dir, INVENTORY_FILE).last == NO_EDIT))
        return false;
    (void)journal_claims(f->q->journal, s.dir, follow_claim, &s); /* A failure is in f->rc. */
    read_lists(&s);
    for (size_t i = 0; f->rc == 0 && i < s.replayed.count; i++)
        (void)block_of(&s, s.replayed.items[i].number);
    bool is_misfit = f->rc == 0 && check_surveyed_blocks(&s, dir->has_doomed_block, v);
    survey_free(&s);
    return is_misfit;
}

static bool is_missing(struct stream_survey *s, uint32_t number)
{
    const struct seqmap_entry *b = block_of(s, number);
    return !has_any(b, BLOCK_EXISTS | BLOCK_UNREADABLE);
}

static int note_claimed_file(void *ctx, const struct journal_entry *e)
{
    struct stream_survey *s = ctx;
    if (e->block != 0 && e->block < s->first_claimed_file && !is_missing(s, e->block))
        s->first_claimed_file = e->block;
    return s->fit->rc;
}

/* The missing block may have replaced the messages of earlier blocks, which only the journal still has.
 * Replaying those blocks overwrites nothing, and a KV key then has an earlier value instead of none. */
void fit_restore_missing_blocks(struct fit *f, const struct fit_path *dir, struct verdict *v)
{
    struct stream_survey s = {.fit = f, .dir = dir->item.key};
    bool lacks_block = false;
    read_lists(&s);
    for (size_t i = 0; !lacks_block && i < s.present.count; i++)
        lacks_block = is_missing(&s, s.present.items[i].number);
    if (lacks_block) {
        s.first_claimed_file = (uint64_t)s.present.items[s.present.count - 1].number + 1;
        (void)journal_claims(f->q->journal, s.dir, note_claimed_file, &s); /* A failure is in f->rc. */
        v->kind = MISFIT_INCOMPLETE;
        v->claims_below = v->creates_below = s.first_claimed_file;
    }
    survey_free(&s);
}

/* ---- Raft groups ---- */

/* The generations of a group's promises in the journal. They are 0 if it has none. */
struct promises {
    struct hash_key key;
    uint64_t first, last;
};

static int follow_promise(void *ctx, const struct journal_entry *e)
{
    struct promises *p = ctx;
    uint64_t generation = e->block == 0 ? promise_slot_generation(&p->key, e->bytes) : 0;
    p->first = p->first == 0 ? generation : p->first;
    p->last = generation > p->last ? generation : p->last;
    return 0;
}

/* Returns the latest generation in promise.idx, or 0. */
static uint64_t stored_generation(struct fit *f, slice dir, const struct hash_key *key)
{
    SCOPED_BUF file = {0};
    uint64_t latest = 0;
    bool is_read = fit_read(f, dir, PROMISE_FILE, &file) == 0;
    for (size_t at = 0; is_read && at < file.len && at < (size_t)PROMISE_SLOTS * PROMISE_SLOT;
         at += PROMISE_SLOT) {
        uint64_t generation = promise_slot_generation(key, slice_from(buf_view(&file), at));
        latest = generation > latest ? generation : latest;
    }
    return latest;
}

/* Returns true if the group lacks the snapshot that has allowed the last removal of a block. */
static bool lacks_snapshot(struct fit *f, slice dir)
{
    char path[DISK_PATH_MAX];
    uint64_t needed = 0, oldest, newest;
    for (size_t i = fit_history(f, dir, "snapshots").first; i != NO_EDIT; i = f->next[i])
        needed = f->edits[i].kind == JOURNAL_BASIS ? f->edits[i].offset : needed;
    return needed > 0 && fit_full_path(f, dir, "snapshots", path) &&
           basis_snapshots(f->q->disk, path, &oldest, &newest) == 0 && newest < needed;
}

/* The storage writes a promise to its file after the journal has it, and fsyncs the file before the journal
 * drops it. The promises of a journal that is ahead still count, so that the member keeps its vote. */
bool fit_check_raft_group(struct fit *f, const struct fit_path *dir, struct verdict *v)
{
    struct disk_stat there;
    if (!path_is_in_group(dir->item.key) || (!dir->has_claims && !dir->has_block_removal))
        return false;
    struct promises p = {.key = hash_key_of(slice_first(path_name(dir->item.key), HASH_NAME_MAX))};
    (void)journal_claims(f->q->journal, dir->item.key, follow_promise, &p);
    uint64_t stored = p.last > 0 ? stored_generation(f, dir->item.key, &p.key) : 0;
    if (stored > p.last) {
        *v = (struct verdict){.kind = MISFIT_LATER, .edits = SKIPS_TREE};
        return true;
    }
    *v = (struct verdict){.kind = MISFIT_EARLIER, .edits = SKIPS_TREE, .claims_below = 1};
    return (stored > 0 && stored + 1 < p.first) ||
           (dir->has_block_removal && fit_stat(f, dir->item.key, PROMISE_FILE, &there) == 0 &&
            lacks_snapshot(f, dir->item.key));
}
