/* Messages out. */
#include "store/file/query/query.h"

#include "base/turn_work.h"

static inline enum store_rc load_live(const struct file_store *fs, uint64_t seq, struct store_msg *m)
{
    struct block *b = block_of(fs, seq);
    return b == NULL || !block_is_live(b, seq) ? STORE_NOT_FOUND : block_message(b, seq, m);
}

enum store_rc fs_load(struct store *s, uint64_t seq, struct store_msg *m)
{
    struct file_store *fs = fs_of(s);
    if (fs_read_error(fs) != STORE_OK)
        return fs_read_error(fs);
    if (seq == 0)
        seq = fs->first;
    if (seq > fs->last)
        return STORE_EOF;
    return load_live(fs, seq, m);
}

enum store_rc fs_subject_at(struct store *s, uint64_t seq, slice *subject)
{
    struct store_msg m;
    enum store_rc rc = fs_load(s, seq, &m);
    if (rc == STORE_OK)
        *subject = m.subject;
    return rc == STORE_EOF ? STORE_NOT_FOUND : rc;
}

static enum store_rc nothing(uint64_t *skip, uint64_t value)
{
    if (skip != NULL)
        *skip = value;
    return STORE_EOF;
}

/* A subject's first or last message was found, by a walk from the bound there was: no need to look again. */
static void keep_first(struct file_store *fs, slice subject, uint64_t seq)
{
    struct subject_entry *e = subject_index_find(fs->subjects, subject);
    e->first_size = e->first == seq ? e->first_size : 0;
    e->first = seq;
    e->first_bound = false;
}

static void keep_last(struct file_store *fs, slice subject, uint64_t seq)
{
    struct subject_entry *e = subject_index_find(fs->subjects, subject);
    e->last = seq;
    e->last_bound = false;
}

static __attribute__((noinline)) enum store_rc search_next(struct file_store *fs, struct store_filter filter,
                                                           uint64_t from, struct store_msg *m, uint64_t *skip)
{
    struct matcher f = matcher_of(fs, filter);
    uint64_t first = 0, last = fs->last;
    enum store_rc rc;
    if (f.kind == MATCH_SET) {
        rc = walk_up(fs, &f, from, fs->last, m);
    } else {
        bool any = match_bounds(fs, &f, &first, &last) && last >= from;
        if (any && f.kind == MATCH_LITERAL && from > first)
            fs_learn_histories(fs, f.literal);
        rc = any ? walk_up(fs, &f, from > first ? from : first, last, m) : STORE_EOF;
    }
    if (rc == STORE_OK && f.kind == MATCH_LITERAL && from <= first)
        keep_first(fs, f.literal, m->seq);
    return rc == STORE_EOF ? nothing(skip, fs->last) : rc;
}

enum store_rc fs_next(struct store *s, struct store_filter filter, uint64_t from, struct store_msg *m,
                      uint64_t *skip)
{
    struct file_store *fs = fs_of(s);
    if (fs_read_error(fs) != STORE_OK)
        return fs_read_error(fs);
    if (from < fs->first)
        from = fs->first;
    if (fs->msg_count == 0 || from > fs->last)
        return nothing(skip, fs->last);
    /* A reader without a filter needs a search only where messages are missing. */
    enum store_rc rc = filter.count == 0 ? load_live(fs, from, m) : STORE_NOT_FOUND;
    if (rc == STORE_NOT_FOUND)
        return search_next(fs, filter, from, m, skip);
    turn_spend(1);
    return rc;
}

enum store_rc fs_prev(struct store *s, struct store_filter filter, uint64_t from, struct store_msg *m,
                      uint64_t *skip)
{
    struct file_store *fs = fs_of(s);
    if (fs_read_error(fs) != STORE_OK)
        return fs_read_error(fs);
    struct matcher f = matcher_of(fs, filter);
    uint64_t first = 0, last = 0;
    if (from > fs->last)
        from = fs->last;
    if (fs->msg_count == 0 || from < fs->first)
        return nothing(skip, fs->first);
    enum store_rc rc;
    if (f.kind == MATCH_SET) {
        rc = walk_down(fs, &f, from, fs->first, m);
    } else {
        rc = match_bounds(fs, &f, &first, &last) && first <= from
                 ? walk_down(fs, &f, from < last ? from : last, first, m)
                 : STORE_EOF;
    }
    if (rc == STORE_OK && f.kind == MATCH_LITERAL && from >= last)
        keep_last(fs, f.literal, m->seq);
    return rc == STORE_EOF ? nothing(skip, fs->first) : rc;
}

/* The usual question to a bucket of keys. STORE_EOF: it takes a walk. */
static enum store_rc load_last_of(struct file_store *fs, slice subject, struct store_msg *m)
{
    struct subject_entry *e = fs->subjects == NULL ? NULL : subject_index_find(fs->subjects, subject);
    if (e == NULL)
        return STORE_EOF;
    enum store_rc rc = fs_exact_last(fs, subject, e);
    if (rc == STORE_OK)
        rc = fs_load(&fs->base, e->last, m);
    return rc == STORE_NOT_FOUND ? STORE_EOF : rc;
}

enum store_rc fs_load_last(struct store *s, slice filter, struct store_msg *m)
{
    struct file_store *fs = fs_of(s);
    if (fs_read_error(fs) != STORE_OK)
        return fs_read_error(fs);
    if (filter.len == 0 || slice_eq_str(filter, ">")) {
        enum store_rc rc = fs->last == 0 ? STORE_NOT_FOUND : fs_load(s, fs->last, m);
        return rc == STORE_EOF ? STORE_NOT_FOUND : rc;
    }
    struct store_filter f = {.subjects = &filter, .count = 1};
    enum store_rc rc = load_last_of(fs, filter, m);
    if (rc == STORE_EOF) /* a pattern, or damage: then the one before it is the last */
        rc = fs_prev(s, f, fs->last, m, NULL);
    return rc == STORE_EOF ? STORE_NOT_FOUND : rc;
}

/* The matches of one part of the block from `from` on. */
static void batch_of_part(struct block *b, const struct image *m, const struct matcher *f, uint64_t from,
                          struct store_msg *out, size_t max, size_t *count, uint64_t *next)
{
    struct record r;
    *next = image_until(m) < b->last ? image_until(m) + 1 : b->last + 1;
    for (size_t i = image_lower_bound(m, from); i < m->count; i++) {
        if (record_peek(image_record(m, i), m->len - m->offsets[i], &r) != RECORD_GOOD || r.seq > b->last)
            break;
        if (!block_is_live(b, r.seq) || !matcher_matches(f, r.subject))
            continue;
        if (*count == max) {
            *next = r.seq;
            break;
        }
        out[(*count)++] = (struct store_msg){r.seq, r.ts, r.subject, r.hdr, r.data};
    }
}

enum store_rc fs_batch(struct store *s, struct store_filter filter, uint64_t from, struct store_msg *out,
                       size_t max, size_t *count, uint64_t *next)
{
    struct file_store *fs = fs_of(s);
    struct image *m;
    *count = 0;
    *next = fs->last + 1;
    if (max == 0 && !fs->closed)
        return STORE_INVALID;
    enum store_rc rc = fs_next(s, filter, from, out, NULL);
    if (rc == STORE_EOF || rc == STORE_CLOSED)
        return rc;
    *next = rc == STORE_OK ? out->seq : from;
    if (rc != STORE_OK)
        return rc;
    struct block *b = block_of(fs, *next);
    struct matcher f = matcher_of(fs, filter);
    rc = block_part(b, *next, &m);
    if (rc == STORE_OK)
        batch_of_part(b, m, &f, *next, out, max, count, next);
    return rc;
}

/* Sets *from to a lower bound for the sequence of the block's first message at or after `ts`. If the block
 * has a summary file and its timestamps never decrease, a binary search reads a few messages. Without a
 * summary, the bound comes from the latest timestamp of each window (a separately readable part). */
static enum store_rc find_min_seq_at_time(struct block *b, int64_t ts, uint64_t *from)
{
    enum { CLOSE_ENOUGH = 8 };
    struct store_msg m;
    *from = b->first;
    if (b->first_ts >= ts)
        return STORE_OK;
    if (!block_open_summary(b)) {
        struct image *first;
        const enum store_rc rc = b->places.known ? STORE_OK : block_part(b, b->first, &first);
        const uint64_t window = b->damaged ? 0 : places_seq_lower_bound_for_time(&b->places, ts);
        *from = window > *from ? window : *from;
        return rc;
    }
    if (b->summary->totals.backsteps > 0)
        return STORE_OK;
    for (uint64_t high = b->last; *from + CLOSE_ENOUGH < high;) {
        uint64_t middle = *from + (high - *from) / 2, live = seqset_next_gap(&b->deleted, middle);
        enum store_rc rc = live <= b->last ? block_message(b, live, &m) : STORE_NOT_FOUND;
        if (rc != STORE_OK && rc != STORE_NOT_FOUND)
            return rc;
        if (rc == STORE_OK && m.ts < ts)
            *from = live + 1;
        else
            high = middle;
    }
    return STORE_OK;
}

/* Sets *seq to the block's first message at or after `ts`. Returns STORE_EOF if it has none. */
static enum store_rc find_time(struct block *b, int64_t ts, uint64_t *seq)
{
    TURN_EXEMPT(); /* The size of a block bounds it. */
    static const struct matcher all = {.kind = MATCH_ALL};
    struct image *m;
    struct store_msg msg;
    uint64_t from;
    enum store_rc rc = find_min_seq_at_time(b, ts, &from);
    while (rc == STORE_OK && from <= b->last) {
        rc = block_part(b, from, &m);
        if (rc != STORE_OK)
            return rc;
        for (size_t i = image_lower_bound(m, from); i < m->count; i++) {
            if (take_match(b, m, i, &all, &msg) && msg.ts >= ts) {
                *seq = msg.seq;
                return STORE_OK;
            }
        }
        from = (image_until(m) < b->last ? image_until(m) : b->last) + 1;
    }
    return rc == STORE_OK ? STORE_EOF : rc;
}

/* Timestamps are taken as rising: the result is in the first block that ends at or after `ts`. */
enum store_rc fs_seq_from_time(struct store *s, int64_t ts, uint64_t *seq)
{
    struct file_store *fs = fs_of(s);
    enum store_rc rc = STORE_EOF;
    if (fs_read_error(fs) != STORE_OK)
        return fs_read_error(fs);
    *seq = fs->last + 1;
    for (size_t i = 0; rc == STORE_EOF && i < fs->block_count; i++) {
        if (fs->blocks[i]->msgs > 0 && fs->blocks[i]->last_ts >= ts)
            rc = find_time(fs->blocks[i], ts, seq);
    }
    return rc == STORE_EOF ? STORE_OK : rc;
}
