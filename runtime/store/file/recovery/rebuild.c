/* The state from the blocks alone.
 *
 * A block with a marked summary is not read (summaries.h). Every record of the others is read and checked. A
 * record that is damaged costs itself: what is sound behind it stays. The damaged block is kept aside as
 * N.blk.damaged and rewritten without the damage, because the Go server would cut it off there. In the last
 * block, damage that ends in zeros is not damage but a crash: bytes that never reached the disk, with nothing
 * acknowledged behind them; there the block ends. That does not hold if the journal, which should have filled
 * the hole, was damaged.
 *
 * A power cut can also leave a hole of zeros in the middle of the last write. The tombstones directly after a
 * hole are dropped with it: the lost message may have caused them, by overwriting a key or by a rollup, and
 * the acknowledged messages that they name would be gone without a replacement. */
#include "store/file/recovery/recovery.h"

#include "base/duration.h"
#include "base/must.h"
#include "store/file/load/salvage.h"
#include "store/msg_ttl.h"

#include <errno.h>
#include <stdio.h>

/* A block has a bit for each sequence that it spans. Servers start a new block at a thousandth of this. */
#define SPAN_MAX (UINT64_C(1) << 28)

struct rebuild {
    struct file_store *fs;
    const struct block_numbers *numbers;
    bool use_summaries;
    struct seqset tombs;
    uint64_t removed_through; /* the highest floor record (tombstones.c) */
    bool is_last;             /* the block at work has the highest number */
    struct byte_buf plain;    /* its content: one buffer for all, or each block would pay for fresh pages */
    /* Of the block at work: */
    struct listed_block listed; /* its entry in the inventory, or zeros */
    bool follows_list;          /* it comes directly after the block that the inventory has as the last */
    bool set_aside;
    struct byte_buf sound; /* its content without damage, when there was any */
    bool damaged;
    bool torn;        /* cut off at the end */
    size_t good_end;  /* plain length up to the damage, when torn */
    uint64_t floor;   /* highest sequence of the blocks before */
    uint64_t highest; /* sequence seen so far in all blocks */
    int64_t highest_ts;
};

static bool ends_in_zeros(const uint8_t *bytes, const struct damage *d)
{
    static const uint8_t zeros[4];
    return d->len >= sizeof zeros && memcmp(bytes + d->at + d->len - sizeof zeros, zeros, sizeof zeros) == 0;
}

/* Returns true if the file has zeros in place of the record's length, or for the length of a sector. */
static bool is_hole(const struct block *b, const uint8_t *plain, const struct damage *d)
{
    enum { SECTOR = 512, LENGTH_FIELD = 4 };
    uint8_t stored[SECTOR];
    size_t zeros = 0;
    for (size_t at = 0; at < d->len; at += SECTOR) {
        size_t n = d->len - at < SECTOR ? d->len - at : SECTOR;
        memcpy(stored, plain + d->at + at, n);
        if (b->fs->encrypted && !b->plain_file && !crypt_block(&b->key, d->at + at, stored, stored, n))
            return false;
        for (size_t i = 0; i < n; i++) {
            zeros = stored[i] == 0 ? zeros + 1 : 0;
            if (zeros == SECTOR || (zeros == LENGTH_FIELD && zeros == at + i + 1))
                return true;
        }
    }
    return false;
}

/* A block's file is created before the block in front of it is written, so empty files may follow. */
static bool has_last_write(const struct rebuild *rb, const struct block *b)
{
    char path[DISK_PATH_MAX];
    struct disk_stat st;
    for (size_t i = rb->numbers->count; i-- > 0 && rb->numbers->numbers[i] > b->index;) {
        snprintf(path, sizeof path, "%s/%u.blk", rb->fs->msgs, rb->numbers->numbers[i]);
        if (disk_stat(rb->fs->host.disk, path, &st) != 0 || st.size > 0)
            return false;
    }
    return true;
}

/* Which sequences were there: the one that the record claims if that can be, else all that are missing. With
 * nothing behind it that tells (after is 0) the claim holds only for the very next one: it may be what is
 * damaged. Then it may also name one that was removed. */
static void report_damage(struct rebuild *rb, const struct block *b, const struct damage *d, uint64_t after)
{
    uint64_t before = b->last > rb->floor ? b->last : rb->floor;
    fs_log(rb->fs, 2, "%zu damaged bytes at offset %zu between sequences %llu and %llu", d->len, d->at,
           (unsigned long long)before, (unsigned long long)after);
    rb->fs->repair.damaged = true;
    if (after == 0 && rb->fs->repair.has_peers)
        fs_note_lost_from(rb->fs, before + 1);
    bool may_be = after != 0 ? d->seq > before && d->seq < after : d->seq == before + 1;
    if (d->one && may_be && !seqset_has(&rb->tombs, d->seq))
        fs_add_lost(rb->fs, d->seq, d->seq, d->len);
    else if (after > before + 1)
        fs_add_lost(rb->fs, before + 1, after - 1, d->len);
    else if (d->tail && !d->one && rb->listed.sealed && rb->listed.last > before)
        fs_add_lost(rb->fs, before < rb->listed.first ? rb->listed.first : before + 1, rb->listed.last,
                    d->len);
    else
        fs_add_lost(rb->fs, 0, 0, d->len);
}

static void report_torn_end(struct rebuild *rb, const struct block *b, size_t bytes)
{
    fs_log(rb->fs, 2,
           "The last %zu bytes of block %u, after sequence %llu, are incomplete and are discarded. A crash "
           "leaves that of a write before its fsync. If the file was damaged instead, this copy has lost "
           "acknowledged changes",
           bytes, b->index, (unsigned long long)(b->last > rb->floor ? b->last : rb->floor));
    fs_add_lost(rb->fs, 0, 0, bytes);
}

/* An erased record has lost its time, but its tombstone has it. */
static void see(struct rebuild *rb, uint64_t seq, int64_t ts)
{
    if (seq < rb->highest || (seq == rb->highest && ts < rb->highest_ts))
        return;
    rb->highest = seq;
    rb->highest_ts = ts;
}

static void note_tombstone(struct rebuild *rb, struct block *b, const struct record *r)
{
    bool is_floor = record_is_floor(r);
    see(rb, r->seq, is_floor ? RECORD_TIME_NONE : r->ts);
    if ((r->seq < b->first || is_floor) && r->seq > b->tomb_max)
        b->tomb_max = r->seq;
    if (is_floor && r->seq > rb->removed_through)
        rb->removed_through = r->seq;
}

/* Returns true if this rebuild or an earlier one has cut something out of the block, such as a torn write. */
static bool was_damaged(const struct rebuild *rb, const struct block *b)
{
    char path[DISK_PATH_MAX];
    struct disk_stat st;
    block_path(b, ".blk.damaged", path);
    return rb->damaged || disk_stat(b->fs->host.disk, path, &st) != -ENOENT;
}

/* A message or a used-up sequence joins the block. */
static enum store_rc take_sequence(struct rebuild *rb, struct block *b, const struct record *r)
{
    bool message = r->kind == RECORD_MESSAGE;
    if (r->seq <= b->last || r->seq <= rb->floor)
        return STORE_OK; /* does not rise: legacy erased, or what a newer record has replaced */
    if (b->msgs > 0)
        seqset_insert_range(&b->deleted, b->last + 1, r->seq - 1);
    if (message && rb->follows_list && b->last == 0 && r->seq > rb->floor + 1 && !was_damaged(rb, b))
        inventory_note_gap(rb->fs, rb->floor + 1, r->seq - 1);
    if (message && b->base == 0)
        b->base = r->seq;
    if (message && b->msgs == 0) {
        b->first = r->seq;
        b->first_ts = r->ts;
    }
    if (!message && b->msgs > 0)
        seqset_insert(&b->deleted, r->seq);
    b->last = r->seq;
    if (message || r->ts != 0)
        b->last_ts = r->ts;
    if (message) {
        struct subject_index *x = rb->fs->subjects;
        if (x != NULL && r->subject.len > 0 && subject_index_add(x, r->subject, r->seq) == NULL)
            return STORE_NO_MEMORY;
        b->msgs++;
        b->bytes += r->size;
        b->ttls += r->hdr.len > 0 && msg_ttl(r->hdr) != 0; /* also when not allowed now: an update may */
        b->schedules += r->hdr.len > 0 && msg_has_schedule(r->hdr);
    }
    return STORE_OK;
}

/* As salvage_next, but a record whose sequence the block cannot have is damage despite its checksum. */
static enum salvage_rc next_record(struct salvage *s, const struct block *b, struct record *r, size_t *at,
                                   struct damage *d)
{
    enum salvage_rc rc = salvage_next(s, r, at, d);
    if (rc != SALVAGE_RECORD || r->kind == RECORD_TOMBSTONE || b->msgs == 0 || r->seq <= b->first + SPAN_MAX)
        return rc;
    *d = (struct damage){.at = *at, .len = r->size};
    return SALVAGE_DAMAGE;
}

/* Returns whether all messages from the damaged range `hole` on were stored within one second, and so may
 * belong to one torn write. `s` is positioned after the damaged range. */
static bool may_be_torn_last_write(const struct damage *hole, struct salvage s)
{
    struct record r;
    struct damage d;
    size_t at;
    int64_t first = record_peek(s.bytes + hole->at, s.len - hole->at, &r) == RECORD_GOOD ? r.ts : 0;
    for (enum salvage_rc rc; (rc = salvage_next(&s, &r, &at, &d)) != SALVAGE_END;) {
        if (rc != SALVAGE_RECORD || r.kind != RECORD_MESSAGE)
            continue;
        first = first == 0 ? r.ts : first;
        if (wrap_sub(r.ts, first) > NS_PER_SECOND)
            return false;
    }
    return true;
}

/* Returns whether recovery truncates the stream at a hole in a block. A replica is never truncated, because
 * its peers repair the hole. A mirror or source is, and fetches the messages again. Any other stream is
 * truncated only if one torn, unacknowledged write explains the hole. `rest` is positioned after the hole. */
static bool must_truncate_at_damage(const struct rebuild *rb, const struct block *b, const struct damage *d,
                                    const struct salvage *rest)
{
    const struct file_store *fs = rb->fs;
    return !fs->repair.has_peers && !b->compressed &&
           inventory_may_be_unsynced(fs, b->index, d->at, b->last > rb->floor ? b->last : rb->floor) &&
           (fs->is_copy || (fs->sync != STORE_SYNC_INTERVAL && storage_follows_crash(fs->host.port) &&
                            may_be_torn_last_write(d, *rest)));
}

/* One pass over a block: check, count, collect subjects and tombstones, find damage. */
static enum store_rc scan(struct rebuild *rb, struct block *b, struct byte_buf *plain)
{
    struct salvage s = salvage_of(plain->ptr, plain->len, &b->hash);
    struct record r;
    struct damage d, open = {0};
    size_t at;
    enum salvage_rc rc;
    bool corrected = false, follows_hole = false;
    while ((rc = next_record(&s, b, &r, &at, &d)) != SALVAGE_END) {
        corrected |= s.corrected;
        if (open.len > 0) {
            report_damage(rb, b, &open, rc == SALVAGE_RECORD && r.kind != RECORD_TOMBSTONE ? r.seq : 0);
            open.len = 0;
        }
        if (rc == SALVAGE_RECORD && r.kind == RECORD_TOMBSTONE && follows_hole)
            continue;
        follows_hole =
            rc != SALVAGE_RECORD && (follows_hole || (is_hole(b, plain->ptr, &d) && has_last_write(rb, b)));
        if (rc == SALVAGE_RECORD) {
            enum store_rc taken = STORE_OK;
            b->top = r.seq > b->top ? r.seq : b->top;
            if (r.kind != RECORD_TOMBSTONE)
                taken = take_sequence(rb, b, &r);
            else
                seqset_insert(&rb->tombs, r.seq);
            if (r.kind == RECORD_TOMBSTONE)
                note_tombstone(rb, b, &r);
            if (taken != STORE_OK)
                return taken;
            if (rb->damaged)
                buf_bytes(&rb->sound, plain->ptr + at, r.size);
            continue;
        }
        bool is_end = rb->is_last &&
                      (d.tail || (ends_in_zeros(plain->ptr, &d) && !storage_lost_claims(rb->fs->host.port)));
        if (is_end || (follows_hole && !d.tail && must_truncate_at_damage(rb, b, &d, &s))) {
            if (!is_end && !rb->damaged) /* The original is kept aside, in case that the hole is damage. */
                buf_bytes(&rb->sound, plain->ptr, d.at);
            rb->damaged |= !is_end;
            rb->torn = true;
            rb->good_end = d.at;
            report_torn_end(rb, b, plain->len - d.at);
            break;
        }
        if (!rb->damaged)
            buf_bytes(&rb->sound, plain->ptr, d.at);
        rb->damaged = true;
        open = d;
    }
    if (open.len > 0)
        report_damage(rb, b, &open, 0);
    if (corrected && !rb->damaged) {
        rb->damaged = true;
        buf_bytes(&rb->sound, plain->ptr, rb->torn ? rb->good_end : plain->len);
    }
    return rb->sound.failed ? STORE_NO_MEMORY : STORE_OK;
}

static void move_aside(struct rebuild *rb, struct block *b)
{
    char from[DISK_PATH_MAX], to[DISK_PATH_MAX], suffix[32];
    static const char *const parts[] = {".blk", ".key"};
    rb->set_aside = true;
    for (size_t i = 0; i < 2; i++) {
        snprintf(suffix, sizeof suffix, "%s.damaged", parts[i]);
        block_path(b, parts[i], from);
        block_path(b, suffix, to);
        int rc = disk_rename(b->fs->host.disk, from, to);
        if (rc < 0 && rc != -ENOENT)
            fs_log(b->fs, 3, "%s could not be set aside", from);
    }
}

static enum store_rc copy_aside(const struct block *b, const char *suffix, const char *new_suffix)
{
    char path[DISK_PATH_MAX];
    SCOPED_BUF stored = {0};
    block_path(b, suffix, path);
    enum store_rc rc = files_read(b->fs->host.disk, path, UINT32_MAX, &stored);
    block_path(b, new_suffix, path);
    if (rc == STORE_OK)
        rc = files_write(b->fs->host.disk, path, buf_view(&stored), b->fs->msgs);
    return rc == STORE_NOT_FOUND ? STORE_OK : rc;
}

/* The file as the Go server can read it, too: without the damage, and the original beside it. */
static enum store_rc correct_file(struct rebuild *rb, struct block *b, struct byte_buf *plain)
{
    struct file_store *fs = rb->fs;
    if (rb->damaged) {
        enum store_rc rc = copy_aside(b, ".blk", ".blk.damaged");
        if (rc == STORE_OK && fs->encrypted)
            rc = copy_aside(b, ".key", ".key.damaged");
        if (rc != STORE_OK)
            return rc;
        return block_rewrite(b, buf_view(&rb->sound), false);
    }
    if (!rb->torn)
        return STORE_OK;
    if (fs->encrypted || b->compressed)
        return block_rewrite(b, slice_make(plain->ptr, rb->good_end), false);
    b->raw = b->handed = b->durable = b->disk = rb->good_end;
    return fs_cut_file(b, rb->good_end);
}

/* Read a block into its description. *keep false: it holds nothing and goes. */
static enum store_rc read_block(struct rebuild *rb, struct block *b, bool *keep)
{
    struct file_store *fs = rb->fs;
    struct byte_buf *plain = &rb->plain;
    plain->len = 0;
    enum store_rc rc = block_read_plain(b, plain);
    *keep = false;
    if (rc == STORE_CORRUPT || rc == STORE_WRONG_KEY) {
        fs_log(fs, 3, "Block %u cannot be read (%s) and is set aside", b->index, files_rc_text(rc));
        fs_add_lost(fs, 0, 0, b->disk);
        move_aside(rb, b);
        return STORE_OK;
    }
    b->raw = b->handed = b->durable = plain->len;
    b->first = UINT64_MAX;
    if (rc == STORE_OK)
        rc = scan(rb, b, plain);
    b->first = b->msgs == 0 ? (b->last > rb->highest ? b->last : rb->highest) + 1 : b->first;
    *keep = b->last > 0 || b->tomb_max > 0;
    if (rc == STORE_OK && !*keep && fs->encrypted && b->plain_file && plain->len > 0) {
        fs_log(fs, 3, "Block %u has no key and is set aside", b->index);
        move_aside(rb, b); /* for the day the key comes back; that it is lost was reported */
        return STORE_OK;
    }
    if (rc == STORE_OK)
        rc = correct_file(rb, b, plain);
    if (b->last > 0)
        see(rb, b->last, b->last_ts);
    if (b->msgs == 0) {
        b->last = rb->highest;
        b->last_ts = rb->highest_ts;
        b->first = b->last + 1;
        seqset_clear(&b->deleted);
    }
    if (rc == STORE_OK && !b->places.known) /* else the block was rewritten */
        places_learn(b, slice_make(plain->ptr, rb->torn ? rb->good_end : plain->len));
    b->tombs_known = true;
    if (b->base == 0) /* no message at all */
        b->base = UINT64_MAX;
    return rc;
}

/* Ranges of a summary's list go into a set. */
struct ranges {
    struct seqset *set;
    uint64_t first, last; /* the bounds of a valid range */
    uint64_t left;        /* how many sequences the list may still name */
};

static enum store_rc add_range(void *ctx, uint64_t first, uint64_t last)
{
    struct ranges *r = ctx;
    if (first < r->first || first > last || last > r->last || last - first >= r->left)
        return STORE_CORRUPT;
    r->left -= last - first + 1;
    seqset_insert_range(r->set, first, last);
    return STORE_OK;
}

/* Tombstones that are collected before a failure have passed their checksum, and so the block has them too.
 */
static bool read_summary_lists(struct rebuild *rb, struct block *b)
{
    const struct summary_totals *t = &b->summary->totals;
    uint64_t missing = t->last - t->first + 1 - t->msgs;
    struct ranges gaps = {&b->deleted, t->first + 1, t->last, missing};
    struct ranges tombs = {&rb->tombs, 0, t->tomb_top, t->raw / RECORD_MIN};
    return block_summary_list(b, SUMMARY_GAPS, add_range, &gaps) && b->deleted.count == missing &&
           block_summary_list(b, SUMMARY_TOMBSTONES, add_range, &tombs);
}

static bool hides_damage(const struct block *b)
{
    const struct store_range range = {b->summary->totals.first, b->summary->totals.last};
    return b->fs->repair.is_located && store_repair_overlaps(&b->fs->base, &range, 1);
}

/* Sets block.summary, and returns true, if the summary can stand in for the block's records. */
static bool open_summary(struct rebuild *rb, struct block *b)
{
    struct summary_file f;
    if (!rb->use_summaries || rb->is_last || rb->follows_list || !block_has_summary(b))
        return false;
    enum store_rc rc = summary_file_begin(b, &f);
    if (rc == STORE_OK)
        rc = summary_file_head(&f, &b->summary);
    summary_file_end(&f);
    if (block_check_summary_read(b, rc) && b->summary->is_marked && b->summary->totals.first > rb->floor &&
        block_valid_size(b, UINT64_MAX) >= b->summary->origin.size && !hides_damage(b) &&
        read_summary_lists(rb, b))
        return true;
    block_close_summary(b);
    seqset_clear(&b->deleted);
    return false;
}

/* Does what read_block does, except that fs_merge_summaries adds the subjects later. */
static void describe_by_summary(struct rebuild *rb, struct block *b)
{
    const struct summary_totals *t = &b->summary->totals;
    b->raw = b->handed = b->durable = t->raw;
    b->disk = b->summary->origin.size;
    b->compressed = summary_has_list(b->summary, SUMMARY_PIECES);
    b->msgs = t->msgs;
    b->bytes = t->bytes;
    b->first = b->base = t->first;
    b->last = t->last;
    b->first_ts = t->first_ts;
    b->last_ts = t->last_ts;
    b->ttls = t->ttls;
    b->schedules = t->schedules;
    b->top = t->top;
    b->tomb_max = t->tomb_max;
    b->tombs_known = true;
    b->needs_sync = false;
    if (t->tomb_top > 0)
        see(rb, t->tomb_top, t->tomb_top_ts);
    see(rb, b->last, b->last_ts);
    rb->removed_through = t->floor > rb->removed_through ? t->floor : rb->removed_through;
}

static enum store_rc add_block(struct rebuild *rb, uint32_t number)
{
    struct file_store *fs = rb->fs;
    struct block *b = block_new(fs, number);
    bool keep = true;
    b->needs_sync = b->new_name = true; /* what a killed process wrote may be in memory only */
    const struct listed_block *listed = block_list_find(&fs->inventory.listed, number);
    rb->follows_list = listed == NULL && number > 1 && rb->listed.number == number - 1 && !rb->listed.sealed;
    rb->listed = listed != NULL ? *listed : (struct listed_block){0};
    rb->damaged = rb->torn = rb->set_aside = false;
    rb->floor = rb->highest;
    enum store_rc rc = STORE_OK;
    if (open_summary(rb, b))
        describe_by_summary(rb, b);
    else
        rc = read_block(rb, b, &keep);
    buf_free(&rb->sound);
    if (rc == STORE_OK && keep) {
        block_append_to_list(fs, b);
        fs->msg_count += b->msgs;
        fs->byte_count += b->bytes;
        return STORE_OK;
    }
    if (rc == STORE_OK && keep)
        rc = STORE_NO_MEMORY;
    /* No other server has deleted a file that is still there, so even a list without its witness applies. */
    if (rb->set_aside && number == fs->inventory.former_last.number && has_last_write(rb, b))
        rb->listed = fs->inventory.former_last;
    if (rc == STORE_OK && rb->listed.number != 0 && (rb->damaged || rb->torn || rb->set_aside))
        inventory_note_unreadable(fs, rb->listed, !rb->set_aside);
    if (rc == STORE_OK)
        fs_unlink_later(fs, b, false);
    block_free(b);
    return rc;
}

/* What tombstones name is removed, without writing new ones; it is not lost either. */
static enum store_rc apply_tombstones(struct rebuild *rb)
{
    struct file_store *fs = rb->fs;
    uint64_t first, last;
    enum store_rc rc = STORE_OK;
    if (rb->removed_through > 0)
        fs_unlist_lost_range(fs, 1, rb->removed_through);
    while (rc == STORE_OK && fs->msg_count > 0 && fs->first <= rb->removed_through)
        rc = fs_remove_message(fs, block_of(fs, fs->first), fs->first, REMOVAL_UNRECORDED);
    for (uint64_t from = 0; rc == STORE_OK && seqset_next_run(&rb->tombs, from, &first, &last);
         from = last + 1) {
        fs_unlist_lost_range(fs, first, last);
        for (uint64_t seq = first; rc == STORE_OK && seq <= last; seq++) {
            struct block *b = block_of(fs, seq);
            if (b != NULL && block_is_live(b, seq))
                rc = fs_remove_message(fs, b, seq, REMOVAL_UNRECORDED);
        }
    }
    return rc;
}

/* A sequence that is there after all (in another block) is not lost. */
static void recount_lost(struct file_store *fs)
{
    uint64_t first, last;
    for (size_t i = 0; i < fs->block_count; i++) {
        const struct block *b = fs->blocks[i];
        for (uint64_t from = b->first; fs->lost.count > 0 && block_find_live_range(b, from, &first, &last);
             from = last + 1)
            fs_unlist_lost_range(fs, first, last);
    }
}

/* The server ends, and does not wait for gigabytes to be read. */
static bool is_over(const struct file_store *fs)
{
    return fs->host.over != NULL && atomic_load(fs->host.over);
}

enum store_rc fs_rebuild(struct file_store *fs, const struct block_numbers *n, bool use_summaries)
{
    /* What an index.db that did not fit has left behind. */
    for (size_t i = 0; i < fs->block_count; i++)
        block_free(fs->blocks[i]);
    fs->block_count = 0;
    if (fs->subjects != NULL)
        subject_index_clear(fs->subjects);
    fs->msg_count = fs->byte_count = 0;
    fs->ttl_counts_known = true;

    struct rebuild rb = {.fs = fs, .numbers = n, .use_summaries = use_summaries};
    enum store_rc rc = STORE_OK;
    for (size_t i = 0; rc == STORE_OK && i < n->count; i++) {
        rb.is_last = i + 1 == n->count;
        rc = is_over(fs) ? STORE_CLOSED : add_block(&rb, n->numbers[i]);
    }
    buf_free(&rb.plain);
    if (rc == STORE_OK)
        rc = inherited_apply(fs, rb.highest, &rb.tombs);
    if (rc == STORE_OK)
        rc = fs_merge_summaries(fs, &rb.tombs, rb.removed_through);
    fs->last = rb.highest;
    fs->last_ts = rb.highest_ts == RECORD_TIME_NONE ? 0 : rb.highest_ts;
    fs->last_ts_set = rb.highest > 0 && rb.highest_ts != RECORD_TIME_NONE;
    fs->index_stale = true;
    fs->next_number =
        n->count > 0 && n->numbers[n->count - 1] < UINT32_MAX ? n->numbers[n->count - 1] + 1 : 1;
    if (fs->next_number <= fs->inventory.lost_last) /* That file may return. */
        fs->next_number = fs->inventory.lost_last + 1;
    fs_update_first(fs);
    if (rc == STORE_OK && fs->block_count == 0)
        rc = fs_new_block(fs);
    if (fs->last == 0 && fs->msg_count == 0)
        fs->first = 0;
    if (rc == STORE_OK)
        rc = apply_tombstones(&rb);
    recount_lost(fs);
    seqset_free(&rb.tombs);
    return rc;
}

static struct block *unlisted_block(struct file_store *fs, uint32_t number, uint64_t last)
{
    char path[DISK_PATH_MAX];
    struct disk_stat st;
    snprintf(path, sizeof path, "%s/%u.blk", fs->msgs, number);
    struct block *b = disk_stat(fs->host.disk, path, &st) == 0 ? block_new(fs, number) : NULL;
    if (b == NULL)
        return NULL;
    b->last = last;
    b->first = last + 1;
    b->raw = b->handed = b->durable = b->disk = block_valid_size(b, st.size);
    return b;
}

/* Files that a fitting index.db does not list hold no messages, but may hold tombstones that a rebuild would
 * need. */
void fs_add_unlisted(struct file_store *fs, const struct block_numbers *n)
{
    size_t listed = fs->block_count, at = 0, count = 0;
    if (n->count == listed)
        return;
    struct block **all = must_malloc((listed + n->count) * sizeof(struct block *));
    uint64_t last = fs->first > 0 ? fs->first - 1 : 0;
    for (size_t i = 0; i < n->count; i++) {
        while (at < listed && fs->blocks[at]->index <= n->numbers[i]) {
            last = fs->blocks[at]->last > last ? fs->blocks[at]->last : last;
            all[count++] = fs->blocks[at++];
        }
        if (count > 0 && all[count - 1]->index == n->numbers[i])
            continue;
        struct block *b = unlisted_block(fs, n->numbers[i], last);
        if (b != NULL) /* Otherwise it is skipped, and a later start finds it again. */
            all[count++] = b;
    }
    while (at < listed)
        all[count++] = fs->blocks[at++];
    free(fs->blocks);
    fs->blocks = all;
    fs->block_count = count;
    fs->block_cap = listed + n->count;
}
