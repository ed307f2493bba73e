/* Fills the subject index from the summaries, at a start without index.db (summaries.h).
 *
 * The summaries are merged, so that the index gets its subjects in byte order. That spares each of them the
 * search in the tree, which is a chain of cache misses in a large bucket. */
#include "store/file/load/load.h"

#include "base/heap.h"
#include "base/prefetch.h"

enum {
    INPUTS_MAX = 1024, /* The most blocks that are merged at a time. */
    READ_PAGES = 8,
    KEY_WORDS = 3,
    /* The prefetch distance in bytes. The processor's own prefetcher does not follow so many inputs. */
    PREFETCH_AHEAD = 64,
};

struct input {
    struct summary_cursor cursor;
    struct block *block;
    size_t page; /* The next page of the summary to read. */
    /* The number of records in the summary entries that have been read so far. */
    uint64_t records;
    uint8_t *removed; /* One bit for each of the block's sequences, set if it is removed. NULL if none is. */
};

/* An input in the heap, with the first bytes of its subject as numbers, which decide most comparisons. */
struct ranked {
    uint64_t key[KEY_WORDS];
    struct input *input;
};

static struct ranked make_heap_entry(struct input *in)
{
    const struct byte_buf *subject = &in->cursor.subject;
    uint8_t bytes[8 * KEY_WORDS] = {0};
    struct ranked r = {.input = in};
    memcpy(bytes, subject->ptr, subject->len < sizeof bytes ? subject->len : sizeof bytes);
    for (size_t i = 0; i < KEY_WORDS; i++)
        r.key[i] = __builtin_bswap64(get_u64(bytes + 8 * i));
    return r;
}

static inline bool ranks_before(const struct ranked *a, const struct ranked *b)
{
    for (size_t i = 0; i < KEY_WORDS; i++) {
        if (a->key[i] != b->key[i])
            return a->key[i] < b->key[i];
    }
    return slice_cmp(buf_view(&a->input->cursor.subject), buf_view(&b->input->cursor.subject)) < 0;
}

HEAP_STRUCT(inputs, struct ranked);
HEAP_FUNCTIONS(inputs, ranks_before, HEAP_UNPLACED)

struct merge {
    struct file_store *fs;
    const struct seqset *removed;
    uint64_t floor;
    struct inputs heap;
    struct subject_loader loader;
};

/* Moves to the input's next entry, and returns false if it has none. The merge goes on after a failure, so
 * that one pass finds all bad summaries. */
static bool advance(struct input *in)
{
    struct block *b = in->block;
    while (!summary_next_entry(&in->cursor)) {
        size_t left = b->summary->pages - in->page;
        const struct summary_pages next = {in->page, in->page + (left < READ_PAGES ? left : READ_PAGES)};
        bool is_short = in->cursor.rc == STORE_OK && left == 0 && in->records != b->summary->totals.msgs;
        bool worked = block_check_summary_read(b, is_short ? STORE_CORRUPT : in->cursor.rc) &&
                      (left == 0 || block_summary_pages(b, next, &in->cursor));
        b->fs->recount |= !worked;
        if (!worked || left == 0)
            return false;
        in->page = next.end;
    }
    in->records += in->cursor.count;
    if (reader_left(&in->cursor.entries) > PREFETCH_AHEAD)
        prefetch(in->cursor.entries.p + PREFETCH_AHEAD);
    return true;
}

/* Marks the cursor's message as deleted, and subtracts it from the counts of the block and the store. */
static enum store_rc mark_record_deleted(struct block *b, const struct summary_cursor *c)
{
    if (!block_is_live(b, c->seq) || c->size > b->bytes)
        return STORE_CORRUPT;
    seqset_insert(&b->deleted, c->seq);
    b->msgs--;
    b->bytes -= c->size;
    b->unrecorded = true;
    b->fs->msg_count--;
    b->fs->byte_count -= c->size;
    return STORE_OK;
}

static bool add_entry(struct merge *m, struct input *in)
{
    struct summary_cursor *c = &in->cursor;
    struct subject_entry e = {0};
    if (in->removed == NULL)
        e = (struct subject_entry){
            .msgs = c->count, .first = c->first, .last = c->last, .first_size = (uint32_t)c->size};
    while (in->removed != NULL && c->rc == STORE_OK && summary_next_record(c)) {
        uint64_t bit = c->seq - c->base;
        if (bit > 0 && (in->removed[bit / 8] >> bit % 8 & 1) != 0)
            c->rc = mark_record_deleted(in->block, c);
        else
            subject_entry_count(&e, c->seq, (uint32_t)c->size);
    }
    return e.msgs == 0 || c->subject.len == 0 || subject_loader_add(&m->loader, buf_view(&c->subject), &e);
}

static bool mark_removed(struct input *in, uint64_t first, uint64_t last)
{
    const struct block *b = in->block;
    if (in->removed == NULL && (in->removed = calloc((size_t)(b->last - b->first) / 8 + 1, 1)) == NULL)
        return false;
    for (uint64_t seq = first > b->first ? first : b->first; seq <= last && seq <= b->last; seq++)
        in->removed[(seq - b->first) / 8] |= (uint8_t)(1u << (seq - b->first) % 8);
    return true;
}

static bool add_input(struct merge *m, struct input *in, struct block *b)
{
    in->block = b;
    if (m->floor >= b->first && !mark_removed(in, b->first, m->floor))
        return false;
    for (uint64_t first, last = b->first - 1;
         seqset_next_run(m->removed, last + 1, &first, &last) && first <= b->last;) {
        if (!mark_removed(in, first, last))
            return false;
    }
    return !advance(in) || inputs_push(&m->heap, make_heap_entry(in));
}

/* Returns false on allocation failure. */
static bool merge_blocks(struct merge *m, struct block *const *blocks, size_t count)
{
    struct input *all = calloc(count, sizeof *all);
    bool ok = all != NULL && inputs_reserve(&m->heap, count);
    for (size_t i = 0; ok && i < count; i++)
        ok = blocks[i]->summary == NULL || add_input(m, &all[i], blocks[i]);
    while (ok && m->heap.count > 0) {
        struct input *least = m->heap.items[0].input;
        ok = add_entry(m, least);
        if (advance(least)) {
            m->heap.items[0] = make_heap_entry(least);
            inputs_fix(&m->heap, 0);
        } else {
            inputs_pop(&m->heap);
        }
    }
    for (size_t i = 0; all != NULL && i < count; i++) {
        summary_cursor_free(&all[i].cursor);
        free(all[i].removed);
    }
    free(all);
    return ok;
}

enum store_rc fs_merge_summaries(struct file_store *fs, const struct seqset *removed, uint64_t floor)
{
    struct merge m = {.fs = fs, .removed = removed, .floor = floor, .loader.index = fs->subjects};
    bool ok = true;
    for (size_t at = 0; ok && fs->summary_files.count > 0 && at < fs->block_count; at += INPUTS_MAX)
        ok = merge_blocks(&m, fs->blocks + at,
                          fs->block_count - at < INPUTS_MAX ? fs->block_count - at : INPUTS_MAX);
    subject_loader_end(&m.loader);
    inputs_free(&m.heap);
    return !ok ? STORE_NO_MEMORY : fs->recount ? STORE_CORRUPT : STORE_OK;
}
