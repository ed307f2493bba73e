/* Inserts messages from a peer into the blocks, in the order of their sequences (store/repair.h).
 *
 * A block is rewritten to a temporary file that is then renamed, so a crash leaves it with or without the
 * messages. index.db is removed first. The counts in memory are adjusted; nothing else is read again.
 *
 * Each call reads and changes its blocks in one buffer, outside the cache, so that a repair needs the memory
 * of one block. */
#include "store/file/change/change.h"

#include "base/array.h"
#include "store/msg_ttl.h"
#include "store/prepend.h"

#include <assert.h>

/* A block may grow to FILL_MAX by taking messages that followed it. That is more than any block held before,
 * so the numbers of the lost block files are enough for their messages. */
#define FILL_MAX  ((uint64_t)STORE_BLOCK_MAX + STORE_BLOCK_MAX / 2)
#define GROWN_MAX ((uint64_t)STORE_BLOCK_MAX + RECORD_SIZE_MAX) /* The largest block that load.c reads. */
/* sequences between two messages that are worth a bit each in a block's deleted set */
#define GAP_MAX 65536u

/* Ascending messages that go into one block. */
struct batch {
    const struct store_msg *msgs;
    size_t count;
    uint64_t bytes;
    bool prepends;            /* The batch comes from store_prepend, so the next batch will lie before it. */
    struct byte_buf *content; /* The buffer for a block's content, from content_new. */
};

static uint64_t size_of(const struct store_msg *m)
{
    return record_size(m->subject.len, m->hdr.len, m->data.len);
}

static int by_seq(const void *key, const void *item)
{
    uint64_t x = *(const uint64_t *)key, y = ((const struct store_msg *)item)->seq;
    return (x > y) - (x < y);
}

static bool batch_has(const struct batch *batch, uint64_t seq)
{
    return batch->count > 0 && bsearch(&seq, batch->msgs, batch->count, sizeof *batch->msgs, by_seq) != NULL;
}

/* ---- files ---- */

/* The buffer always has the same size, so that the allocator reuses its pages. */
static enum store_rc content_new(struct byte_buf *content)
{
    return buf_room(content, FILL_MAX + 1) != NULL ? STORE_OK : STORE_NO_MEMORY;
}

static bool record_at(const struct byte_buf *content, size_t at, struct record *r)
{
    return record_peek(content->ptr + at, content->len - at, r) == RECORD_GOOD;
}

static size_t put_message(uint8_t *to, const struct block *b, const struct store_msg *m)
{
    return record_encode_message(to, &b->hash, m->seq, m->ts, m->subject, m->hdr, m->data);
}

/* Keeps the content's intact records, and adds the first `inserted` messages of the batch. Records that name
 * a sequence of the batch are left out: a tombstone or skip that only recorded that sequence would delete the
 * message again. The records first move up by the batch's size, so the result never overtakes them. */
static void merge(const struct block *b, const struct batch *batch, size_t inserted)
{
    struct byte_buf *c = batch->content;
    struct record r;
    size_t next = 0, len = 0, shift = inserted > 0 ? (size_t)batch->bytes : 0;
    if (buf_room(c, shift) == NULL)
        return;
    memmove(c->ptr + shift, c->ptr, c->len);
    c->len += shift;
    for (size_t at = shift; record_at(c, at, &r); at += r.size) {
        while (next < inserted && batch->msgs[next].seq <= r.seq)
            len += put_message(c->ptr + len, b, &batch->msgs[next++]);
        assert(len <= at);
        /* load.c has put this record in place of damage. */
        bool blanked = r.seq == 0 && r.kind == RECORD_ERASED;
        if (blanked || batch_has(batch, r.seq))
            continue;
        memmove(c->ptr + len, c->ptr + at, r.size);
        len += r.size;
    }
    while (next < inserted)
        len += put_message(c->ptr + len, b, &batch->msgs[next++]);
    c->len = len;
}

static enum store_rc replace_block_file(struct block *b, struct byte_buf *content)
{
    enum store_rc rc = content->failed            ? STORE_NO_MEMORY
                       : content->len > GROWN_MAX ? STORE_TOO_LARGE
                                                  : STORE_OK;
    if (rc == STORE_OK)
        rc = fs_drop_index_now(b->fs);
    if (rc == STORE_OK)
        rc = b->compressed && !is_last(b) ? block_rewrite(b, buf_view(content), true)
                                          : block_rewrite_in_place(b, content);
    b->fs->index_stale = true;
    return rc;
}

static uint64_t count_live(const struct block *b, const struct byte_buf *content)
{
    struct record r;
    uint64_t live = 0, last = 0;
    for (size_t at = 0; record_at(content, at, &r); at += r.size) {
        if (r.kind != RECORD_MESSAGE || r.seq <= last)
            continue;
        live += block_is_live(b, r.seq);
        last = r.seq;
    }
    return live;
}

enum store_rc fs_repair_clean_block(struct block *b, bool *whole)
{
    SCOPED_BUF content = {0};
    enum store_rc rc = content_new(&content);
    if (rc == STORE_OK)
        rc = block_load_into(b, &content);
    if (rc == STORE_OK) {
        *whole = count_live(b, &content) == b->msgs;
        merge(b, &(struct batch){.content = &content}, 0);
        rc = replace_block_file(b, &content);
        b->damaged = rc != STORE_OK || !*whole;
    }
    return rc;
}

/* Returns true if the content has a record with a sequence of the batch. With `only_messages`, only message
 * records count. */
static bool content_overlaps(const struct batch *batch, bool only_messages)
{
    struct record r;
    for (size_t at = 0; record_at(batch->content, at, &r); at += r.size) {
        if ((r.kind == RECORD_MESSAGE || !only_messages) && batch_has(batch, r.seq))
            return true;
    }
    return false;
}

/* Rewrites the block without the records that name a sequence of the batch. After a lost tail, the next block
 * records the last sequence by such a tombstone. */
static enum store_rc drop_tombstones(struct block *b, const struct batch *batch)
{
    enum store_rc rc = block_load_into(b, batch->content);
    if (rc != STORE_OK || !content_overlaps(batch, false))
        return rc;
    merge(b, batch, 0);
    return replace_block_file(b, batch->content);
}

static enum store_rc drop_later_tombstones(struct file_store *fs, const struct block *b,
                                           const struct batch *batch, bool anywhere)
{
    size_t at = 0;
    enum store_rc rc = STORE_OK;
    while (fs->blocks[at] != b)
        at++;
    bool at_end = batch->msgs[batch->count - 1].seq >= b->last;
    for (size_t i = at + 1; rc == STORE_OK && i < fs->block_count && (anywhere || (at_end && i == at + 1));
         i++) {
        if (i == at + 1 || !fs->blocks[i]->tombs_known || fs->blocks[i]->tomb_max >= batch->msgs[0].seq)
            rc = drop_tombstones(fs->blocks[i], batch);
    }
    return rc;
}

/* ---- counts ---- */

static void count_in_block(struct block *b, const struct store_msg *m)
{
    if (b->msgs == 0) {
        seqset_clear(&b->deleted);
        if (m->seq < b->last)
            seqset_insert_range(&b->deleted, m->seq + 1, b->last);
    } else if (m->seq + 1 < b->first) {
        seqset_insert_range(&b->deleted, m->seq + 1, b->first - 1);
    } else if (m->seq > b->last + 1) {
        seqset_insert_range(&b->deleted, b->last + 1, m->seq - 1);
    }
    seqset_remove(&b->deleted, m->seq);
    if (b->msgs == 0 || m->seq < b->first) {
        b->first = m->seq;
        b->first_ts = m->ts;
    }
    if (m->seq >= b->last) {
        b->last = m->seq;
        b->last_ts = m->ts;
    }
    b->base = b->base != 0 && m->seq < b->base ? m->seq : b->base;
    b->top = m->seq > b->top ? m->seq : b->top;
    b->msgs++;
    b->bytes += size_of(m);
    b->ttls += msg_ttl(m->hdr) != 0;
    b->schedules += msg_has_schedule(m->hdr);
}

/* Adds a restored message to the subject index. Its subject's first and last are corrected even if the
 * message was counted, because reads may have determined them without it. */
static bool note_subject(struct subject_index *x, const struct store_msg *m, bool counted)
{
    struct subject_entry *e = subject_index_find(x, m->subject);
    if (e == NULL)
        return !counted && subject_index_add(x, m->subject, m->seq) != NULL;
    const struct subject_entry before = *e;
    if (!counted && (e = subject_index_add(x, m->subject, m->seq)) == NULL)
        return false;
    e->first_size = 0;
    e->first = m->seq < before.first ? m->seq : before.first;
    e->first_bound = before.first_bound && m->seq > before.first;
    e->last = m->seq > before.last ? m->seq : before.last;
    e->last_bound = before.last_bound && m->seq < before.last;
    return true;
}

/* Adds the batch's messages to the counts, except those that the block still counted. Returns false on
 * allocation failure. */
static bool count_batch(struct block *b, const struct batch *batch)
{
    struct file_store *fs = b->fs;
    uint64_t msgs = 0, bytes = 0;
    bool ok = true;
    for (size_t i = 0; ok && i < batch->count; i++) {
        const struct store_msg *m = &batch->msgs[i];
        bool counted = block_is_live(b, m->seq);
        ok = fs->subjects == NULL || note_subject(fs->subjects, m, counted);
        if (m->seq == fs->last) { /* The store may have skipped to this sequence without its time. */
            fs->last_ts = m->ts;
            fs->last_ts_set = true;
        }
        if (counted)
            continue;
        int64_t ttl = fs->limits.allow_ttl ? msg_ttl(m->hdr) : 0;
        if (ok)
            count_in_block(b, m);
        ok = ok && (ttl <= 0 || ttl_add(fs, msg_expires(m->ts, ttl), m->seq));
        msgs++;
        bytes += size_of(m);
    }
    fs->msg_count += msgs;
    fs->byte_count += bytes;
    fs->age_from = 0;
    fs_update_first(fs);
    fs_forget_searches(fs);
    work_reset(fs->works, fs->last);
    if (msgs > 0)
        fs_report(fs, (int64_t)msgs, (int64_t)bytes, 0, SLICE_EMPTY);
    return ok;
}

static void forget_lost(struct file_store *fs, const struct batch *batch)
{
    for (size_t i = 0, start = 0; i < batch->count; i++) {
        if (i + 1 == batch->count || batch->msgs[i + 1].seq != batch->msgs[i].seq + 1) {
            fs_unlist_lost_range(fs, batch->msgs[start].seq, batch->msgs[i].seq);
            start = i + 1;
        }
    }
}

/* ---- choosing the block ---- */

/* Returns the position of the block that covers the sequence or follows it, or else of the last block. */
static size_t position_of(const struct file_store *fs, uint64_t seq)
{
    size_t at = block_position(fs, seq);
    return at < fs->block_count ? at : fs->block_count - 1;
}

/* Sets *start to the lowest sequence that the block counts or has a record for; UINT64_MAX when there is
 * none. */
static enum store_rc find_lowest_sequence(struct block *b, struct byte_buf *content, uint64_t *start)
{
    struct record r;
    *start = b->msgs > 0 ? b->first : UINT64_MAX;
    if (b->msgs > 0 && b->base == b->first)
        return STORE_OK;
    enum store_rc rc = block_load_into(b, content);
    for (size_t at = 0; rc == STORE_OK && record_at(content, at, &r); at += r.size) {
        /* Only messages count. A skip record names the end of the range that it covers, and the messages
         * before that end may go into another block. */
        if (r.kind == RECORD_MESSAGE && r.seq < *start)
            *start = r.seq;
    }
    return rc;
}

/* Inserts an empty block with this number at position `at` of the list. */
static struct block *add_block(struct file_store *fs, size_t at, uint32_t number)
{
    ARRAY_MUST_RESERVE(fs->blocks, fs->block_cap, fs->block_count + 1, 8);
    struct block *b = block_new(fs, number);
    b->last = at > 0 ? fs->blocks[at - 1]->last : 0;
    b->first = b->last + 1;
    b->base = UINT64_MAX;
    b->tombs_known = true;
    memmove(&fs->blocks[at + 1], &fs->blocks[at], (fs->block_count - at) * sizeof(struct block *));
    fs->blocks[at] = b;
    fs->block_count++;
    return b;
}

/* Batches that are prepended fill the first block, and then take the numbers below it. */
static struct block *block_for_front(struct file_store *fs, const struct batch *batch, bool *is_new)
{
    struct block *first = fs->blocks[0];
    bool fits =
        first->raw + batch->bytes <= FILL_MAX && first->first - batch->msgs[batch->count - 1].seq <= GAP_MAX;
    *is_new = !fits && first->index > 1;
    return *is_new ? add_block(fs, 0, first->index - 1) : first;
}

/* Chooses the block for a batch that lies between the blocks at `at` - 1 and `at`. NULL: out of memory. */
static struct block *block_for_gap(struct file_store *fs, size_t at, const struct batch *batch, bool *is_new)
{
    if (at == 0 && batch->prepends)
        return block_for_front(fs, batch, is_new);
    struct block *before = at > 0 ? fs->blocks[at - 1] : NULL;
    uint32_t number = before != NULL ? before->index + 1 : 1;
    bool fits = before != NULL && before->raw + batch->bytes <= FILL_MAX &&
                (before->msgs == 0 || batch->msgs[0].seq - before->last <= GAP_MAX);
    *is_new = !fits && number < fs->blocks[at]->index;
    return fits ? before : *is_new ? add_block(fs, at, number) : fs->blocks[at];
}

/* Stores the first of the `available` messages, and the following ones that go into the same block. Sets
 * batch->count to their number. */
static enum store_rc insert_some(struct file_store *fs, struct batch *batch, size_t available)
{
    size_t at = position_of(fs, batch->msgs[0].seq);
    struct block *next = fs->blocks[at], *b = next;
    uint64_t start;
    bool is_new = false;
    enum store_rc rc = find_lowest_sequence(next, batch->content, &start);
    bool in_gap = batch->msgs[0].seq < start;
    uint64_t end = is_last(next) ? fs->last : next->last;
    end = in_gap && start - 1 < end ? start - 1 : end;
    while (batch->count < available && batch->msgs[batch->count].seq <= end)
        batch->bytes += size_of(&batch->msgs[batch->count++]);
    assert(batch->count > 0);
    if (rc == STORE_OK && in_gap && (b = block_for_gap(fs, at, batch, &is_new)) == NULL)
        return STORE_NO_MEMORY;
    batch->content->len = 0;
    if (rc == STORE_OK && !is_new)
        rc = block_load_into(b, batch->content);
    if (rc != STORE_OK)
        return rc;
    /* A message that still has its record was removed by mistake, and its tombstone can be in any later
     * block. */
    bool removed = content_overlaps(batch, true) || (batch->prepends && batch_has(batch, fs->last));
    merge(b, batch, batch->count);
    rc = replace_block_file(b, batch->content);
    if (rc == STORE_OK && !count_batch(b, batch))
        rc = STORE_NO_MEMORY;
    if (rc != STORE_OK) { /* The file may have changed, so the counts are rebuilt from it. */
        if (rc != STORE_TOO_LARGE || is_new)
            (void)fs_recount(fs); /* a failure shows in the next write */
        return rc;
    }
    forget_lost(fs, batch);
    return drop_later_tombstones(fs, b, batch, removed);
}

/* Adds the number of stored messages to *inserted. */
static enum store_rc insert_all(struct file_store *fs, const struct store_msg *msgs, size_t count,
                                bool prepends, uint64_t *inserted)
{
    SCOPED_BUF content = {0};
    enum store_rc rc = count > 0 ? content_new(&content) : STORE_OK;
    for (size_t done = 0; rc == STORE_OK && done < count;) {
        struct batch batch = {.msgs = msgs + done, .prepends = prepends, .content = &content};
        rc = insert_some(fs, &batch, count - done);
        done += batch.count;
        *inserted += rc == STORE_OK ? batch.count : 0;
    }
    return rc;
}

static enum store_rc enforce_limits(struct file_store *fs, const struct store_msg *msgs, size_t count)
{
    enum store_rc rc = STORE_OK;
    for (size_t i = 0; rc == STORE_OK && fs->limits.max_per_subject > 0 && i < count; i++)
        rc = fs_enforce_subject(fs, msgs[i].subject);
    return rc == STORE_OK ? fs_enforce(fs) : rc;
}

/* Takes the messages off the list of inherited removals, so that a rebuild does not remove them again. */
static enum store_rc cancel_inherited_removals(struct file_store *fs, const struct store_msg *msgs,
                                               size_t count)
{
    struct store_range *ranges = malloc((count + 1) * sizeof *ranges);
    if (ranges == NULL)
        return STORE_NO_MEMORY;
    for (size_t i = 0; i < count; i++)
        ranges[i] = (struct store_range){msgs[i].seq, msgs[i].seq};
    enum store_rc rc = inherited_forget(fs, ranges, count);
    free(ranges);
    return rc;
}

enum store_rc store_repair_insert(struct store *s, const struct store_msg *msgs, size_t count,
                                  uint64_t *restored)
{
    BLOCKING_EXEMPT(SYNC_FOR_REPAIR);
    struct file_store *fs = fs_of(s);
    size_t lacking = 0;
    assert(s->kind == STORE_FILE);
    enum store_rc rc = fs->failed != STORE_OK ? fs->failed : fs_repair_check_subjects(fs);
    if (rc == STORE_OK)
        rc = fs_settle(fs);
    struct store_msg *list = malloc((count + 1) * sizeof *list);
    if (list == NULL)
        return STORE_NO_MEMORY;
    for (size_t i = 0; rc == STORE_OK && i < count; i++) {
        const struct store_msg *m = &msgs[i];
        if ((i > 0 && m->seq <= msgs[i - 1].seq) || m->subject.len == 0 ||
            m->subject.len > STORE_SUBJECT_MAX || size_of(m) > STORE_RECORD_MAX)
            rc = STORE_INVALID;
        else if (store_repair_lacks(s, m->seq))
            list[lacking++] = *m;
    }
    if (rc == STORE_OK && fs->inherited.list.last > 0)
        rc = cancel_inherited_removals(fs, list, lacking);
    if (rc == STORE_OK)
        rc = insert_all(fs, list, lacking, false, restored);
    if (rc == STORE_OK)
        rc = enforce_limits(fs, list, lacking);
    free(list);
    return rc;
}

/* ---- store/prepend.h ---- */

#define FRONT_BLOCKS (1u << 24)

void store_reserve_front(struct store *s)
{
    struct file_store *fs = fs_of(s);
    fs->next_number = fs->next_number > FRONT_BLOCKS ? fs->next_number : FRONT_BLOCKS;
}

/* Rewrites the block without its records below the first sequence, except one that remembers the last
 * sequence. Its tombstones and floors would remove the prepended messages at a rebuild. */
static enum store_rc drop_records_below_first(struct file_store *fs, struct block *b)
{
    struct image *m;
    struct record r;
    SCOPED_BUF content = {0};
    bool any = false;
    enum store_rc rc = block_load(b, &m);
    for (size_t at = 0; rc == STORE_OK && record_peek(m->buf->bytes + at, m->len - at, &r) == RECORD_GOOD;
         at += r.size) {
        bool stays = r.seq >= fs->first || (r.seq == fs->last && r.kind != RECORD_MESSAGE);
        buf_bytes(&content, m->buf->bytes + at, stays ? r.size : 0);
        any |= !stays;
    }
    if (any)
        rc = replace_block_file(b, &content);
    return rc;
}

enum store_rc store_prepend(struct store *s, const struct store_msg *msgs, size_t count)
{
    struct file_store *fs = fs_of(s);
    if (count == 0 || msgs[count - 1].seq >= fs->first)
        return STORE_INVALID;
    enum store_rc rc = fs->failed != STORE_OK ? fs->failed : fs_prepare_rewrite(fs);
    for (size_t i = 0; rc == STORE_OK && i < fs->block_count;
         i++) { /* Ascending order removes the messages before their tombstones. */
        struct block *b = fs->blocks[i];
        if (b->first <= fs->first || b->msgs == 0 || !b->tombs_known || b->tomb_max > 0)
            rc = drop_records_below_first(fs, b);
    }
    if (rc == STORE_OK)
        rc = inherited_forget(fs, &(struct store_range){1, fs->first - 1}, 1);
    uint64_t inserted = 0;
    return rc == STORE_OK ? insert_all(fs, msgs, count, true, &inserted) : rc;
}
