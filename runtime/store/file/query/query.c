/* Subjects, and where their first and last messages are. */
#include "store/file/query/query.h"

#include "base/array.h"
#include "base/turn_work.h"

/* ---- exact ends ---- */

/* The i-th message of an image, when it is live. */
static bool live_record(const struct block *b, const struct image *m, size_t i, struct record *r)
{
    return record_peek(image_record(m, i), m->len - m->offsets[i], r) == RECORD_GOOD &&
           block_is_live(b, r->seq);
}

/* index.db has told of a subject's ends only in which blocks they lie. Whoever looks for one in such a block
 * finds all that are there: or each would cost a walk over half the block. */
enum store_rc fs_learn_ends(struct file_store *fs, struct block *b)
{
    struct image *m;
    struct record r;
    struct subject_entry *e;
    enum store_rc rc = b->ends_unknown ? summary_learn_ends(b) : STORE_OK;
    if (rc != STORE_NOT_FOUND)
        return rc;
    rc = block_all(b, &m);
    if (rc != STORE_OK)
        return rc;
    TURN_EXEMPT(); /* The size of a block bounds it. */
    turn_spend(2 * m->count);
    for (size_t i = 0; i < m->count; i++) {
        if (live_record(b, m, i, &r) && (e = subject_index_find(fs->subjects, r.subject)) != NULL &&
            e->first_bound && e->first >= b->first) {
            e->first = r.seq;
            e->first_bound = false;
        }
    }
    for (size_t i = m->count; i-- > 0;) {
        if (live_record(b, m, i, &r) && (e = subject_index_find(fs->subjects, r.subject)) != NULL &&
            e->last_bound && e->last <= b->last) {
            e->last = r.seq;
            e->last_bound = false;
        }
    }
    b->ends_unknown = false;
    return STORE_OK;
}

struct subject_index *fs_index(struct store *s)
{
    return fs_of(s)->closed ? NULL : fs_of(s)->subjects;
}

enum store_rc fs_learn_ends_at(struct store *s, uint64_t seq)
{
    struct file_store *fs = fs_of(s);
    struct block *b = fs->closed ? NULL : block_of(fs, seq);
    if (b == NULL || !b->ends_unknown)
        return STORE_OK;
    fs_allow_async_reads(fs, true);
    enum store_rc rc = fs_learn_ends(fs, b);
    fs_allow_async_reads(fs, false);
    return rc == STORE_OK ? STORE_MORE : rc;
}

/* A search finds one subject's end quickly only in a block with a summary. There, all ends are learned once
 * the searches have cost as much as that does. */
static enum store_rc prepare_search(struct file_store *fs, uint64_t bound)
{
    enum { SEARCH_COST = 64 }; /* in messages whose ends are learned */
    struct block *b = block_of(fs, bound);
    if (b == NULL || !b->ends_unknown || (block_has_summary(b) && b->end_searches++ <= b->msgs / SEARCH_COST))
        return STORE_OK;
    return fs_learn_ends(fs, b);
}

enum store_rc fs_exact_first(struct file_store *fs, slice subject, struct subject_entry *e)
{
    enum store_rc rc = e->first_bound ? prepare_search(fs, e->first) : STORE_OK;
    if (rc != STORE_OK || !e->first_bound)
        return rc;
    struct matcher f = {.kind = MATCH_LITERAL, .literal = subject};
    struct store_msg m;
    rc = walk_up(fs, &f, e->first, e->last, &m);
    if (rc == STORE_OK) {
        e->first = m.seq;
        e->first_bound = false;
    }
    return rc == STORE_EOF ? STORE_NOT_FOUND : rc;
}

enum store_rc fs_exact_last(struct file_store *fs, slice subject, struct subject_entry *e)
{
    enum store_rc rc = e->last_bound ? prepare_search(fs, e->last) : STORE_OK;
    if (rc != STORE_OK || !e->last_bound)
        return rc;
    struct matcher f = {.kind = MATCH_LITERAL, .literal = subject};
    struct store_msg m;
    rc = walk_down(fs, &f, e->last, e->first, &m);
    if (rc == STORE_OK) {
        e->last = m.seq;
        e->last_bound = false;
    }
    return rc == STORE_EOF ? STORE_NOT_FOUND : rc;
}

/* ---- many ends at once ---- */

/* Up to so many ends are looked for one by one. */
#define WALKS_MAX 16

/* Ends that are wanted and are bounds only: how many, and between which sequences they lie. */
struct loose_ends {
    bool firsts;          /* firsts are wanted, too; else only lasts */
    uint64_t least, most; /* ... whose bounds lie here */
    uint64_t count;
    uint64_t first, last;
};

static bool note_loose(void *ctx, slice, struct subject_entry *e)
{
    struct loose_ends *l = ctx;
    if (!(l->firsts && e->first_bound) && !(e->last_bound && e->last >= l->least && e->last <= l->most))
        return true;
    l->count++;
    l->first = e->first < l->first ? e->first : l->first;
    l->last = e->last > l->last ? e->last : l->last;
    return true;
}

/* All ends that must lie in the blocks between. The last message seen stays: the flag tells a last that was
 * set here from one that was exact before, behind which nothing comes. */
static enum store_rc tighten(struct block *b, const struct loose_ends *l)
{
    struct image *m;
    struct record r;
    enum store_rc rc = b->msgs == 0 ? STORE_EOF : block_load(b, &m);
    for (size_t i = 0; rc == STORE_OK && i < m->count; i++) {
        if (!live_record(b, m, i, &r) || r.subject.len == 0)
            continue;
        struct subject_entry *e = subject_index_find(b->fs->subjects, r.subject);
        if (e == NULL)
            continue;
        if (e->first_bound && e->first >= l->first) {
            e->first = r.seq;
            e->first_bound = false;
        }
        if (e->last_bound ? e->last <= l->last : e->last < r.seq) {
            e->last = r.seq;
            e->last_bound = false;
        }
    }
    return rc == STORE_EOF ? STORE_OK : rc;
}

/* The pass was broken off: the lasts that it has set may be too low. */
static bool loosen(void *ctx, slice, struct subject_entry *e)
{
    const struct loose_ends *l = ctx;
    if (e->last >= l->first && e->last <= l->last) {
        e->last = l->last;
        e->last_bound = true;
    }
    return true;
}

/* Where many wanted ends of matches are bounds, one pass over the blocks finds them all; a walk for each
 * would look at every message many times. */
static enum store_rc resolve(struct file_store *fs, struct store_filter f, struct loose_ends l)
{
    l.first = UINT64_MAX;
    if (fs->subjects != NULL)
        subject_index_match(fs->subjects, f.subjects, f.count, note_loose, &l);
    if (l.count <= WALKS_MAX)
        return STORE_OK;
    enum store_rc rc = STORE_OK;
    for (size_t i = block_position(fs, l.first); rc == STORE_OK && i < fs->block_count; i++) {
        if (fs->blocks[i]->first > l.last)
            break;
        rc = tighten(fs->blocks[i], &l);
    }
    if (rc != STORE_OK)
        subject_index_match(fs->subjects, NULL, 0, loosen, &l);
    return rc;
}

enum store_rc fs_resolve_last_bounds(struct file_store *fs, struct store_filter f, uint64_t from)
{
    return resolve(fs, f, (struct loose_ends){.least = from, .most = UINT64_MAX});
}

/* ---- subjects ---- */

struct subject_visit {
    struct file_store *fs;
    store_subject_fn fn;
    void *ctx;
    enum store_rc rc;
};

static bool visit_subject(void *ctx, slice subject, struct subject_entry *e)
{
    struct subject_visit *v = ctx;
    v->rc = fs_exact_first(v->fs, subject, e);
    if (v->rc == STORE_OK)
        v->rc = fs_exact_last(v->fs, subject, e);
    if (v->rc != STORE_OK && v->rc != STORE_NOT_FOUND)
        return false;
    /* Ends that damage hides stay bounds: the stream still counts these messages, too. */
    v->rc = STORE_OK;
    return v->fn(v->ctx, subject, &(struct store_subject_state){e->msgs, e->first, e->last});
}

enum store_rc fs_subjects(struct store *s, slice filter, store_subject_fn fn, void *ctx)
{
    struct file_store *fs = fs_of(s);
    if (fs_read_error(fs) != STORE_OK)
        return fs_read_error(fs);
    struct subject_visit v = {fs, fn, ctx, STORE_OK};
    if (fs->subjects == NULL)
        return STORE_OK;
    enum store_rc rc = resolve(fs, (struct store_filter){.subjects = &filter, .count = 1},
                               (struct loose_ends){.firsts = true, .most = UINT64_MAX});
    if (rc != STORE_OK)
        return rc;
    subject_index_match(fs->subjects, &filter, 1, visit_subject, &v);
    return v.rc;
}

enum store_rc fs_subject_state(struct store *s, slice subject, struct store_subject_state *st)
{
    struct file_store *fs = fs_of(s);
    if (fs_read_error(fs) != STORE_OK)
        return fs_read_error(fs);
    struct subject_entry *e = fs->subjects == NULL ? NULL : subject_index_find(fs->subjects, subject);
    if (e == NULL)
        return STORE_NOT_FOUND;
    enum store_rc rc = fs_exact_first(fs, subject, e);
    if (rc == STORE_OK)
        rc = fs_exact_last(fs, subject, e);
    *st = (struct store_subject_state){e->msgs, e->first, e->last};
    return rc;
}

/* ---- the last message of each subject ---- */

struct last_list {
    struct file_store *fs;
    uint64_t max_seq;
    size_t allowed;     /* 0: no bound */
    bool searches_each; /* The subjects are few, and the summaries find their messages. */
    uint64_t *seqs;
    size_t count;
    size_t cap;
    struct subject_index *late; /* subjects whose last message is above max_seq; NULL: none */
    uint64_t late_first;        /* none of them begins before */
    enum store_rc rc;
};

static bool push_last(struct last_list *l, uint64_t seq)
{
    if (l->allowed > 0 && l->count == l->allowed) {
        l->rc = STORE_TOO_MANY;
        return false;
    }
    if (!ARRAY_RESERVE(l->seqs, l->cap, l->count + 1, 256)) {
        l->rc = STORE_NO_MEMORY;
        return false;
    }
    l->seqs[l->count++] = seq;
    return true;
}

/* Its last message up to max_seq, if it has one, is to be found by walk_late. */
static bool note_late(struct last_list *l, slice subject, const struct subject_entry *e)
{
    if (e->first > l->max_seq)
        return true;
    if (l->searches_each) {
        struct store_msg m;
        enum store_rc rc = walk_down(l->fs, &(struct matcher){.kind = MATCH_LITERAL, .literal = subject},
                                     l->max_seq, e->first, &m);
        l->rc = rc == STORE_EOF ? STORE_OK : rc;
        return rc == STORE_EOF || (rc == STORE_OK && push_last(l, m.seq));
    }
    if (l->late == NULL)
        l->late = subject_index_new_like(l->fs->subjects);
    if (!subject_index_put(l->late, subject, &(struct subject_entry){.msgs = 1}))
        l->rc = STORE_NO_MEMORY;
    l->late_first = e->first < l->late_first ? e->first : l->late_first;
    return l->rc == STORE_OK;
}

static bool note_last(void *ctx, slice subject, struct subject_entry *e)
{
    struct last_list *l = ctx;
    if (e->last > l->max_seq)
        return note_late(l, subject, e);
    l->rc = fs_exact_last(l->fs, subject, e);
    if (l->rc == STORE_NOT_FOUND) { /* its messages are lost: it is none */
        l->rc = STORE_OK;
        return true;
    }
    return l->rc == STORE_OK && push_last(l, e->last);
}

static bool late_in_block(struct last_list *l, struct block *b)
{
    struct image *m;
    struct record r;
    l->rc = block_load(b, &m);
    for (size_t i = l->rc == STORE_OK ? image_lower_bound(m, l->max_seq + 1) : 0; i-- > 0;) {
        if (!live_record(b, m, i, &r) || subject_index_find(l->late, r.subject) == NULL)
            continue;
        subject_index_remove(l->late, r.subject, r.seq);
        if (!push_last(l, r.seq))
            return false;
    }
    return l->rc == STORE_OK;
}

/* One walk down for all of them. */
static void walk_late(struct last_list *l)
{
    struct file_store *fs = l->fs;
    size_t i = block_position(fs, l->max_seq);
    i = i < fs->block_count ? i + 1 : i;
    while (i-- > 0 && subject_index_count(l->late) > 0 && fs->blocks[i]->last >= l->late_first) {
        struct block *b = fs->blocks[i];
        if (b->msgs > 0 && b->first <= l->max_seq && !late_in_block(l, b))
            return;
    }
}

/* The sorted last sequences of all matches; the caller frees l->seqs. */
static enum store_rc list_lasts(struct file_store *fs, struct store_filter filter, uint64_t max_seq,
                                size_t allowed, struct last_list *l)
{
    *l = (struct last_list){.fs = fs,
                            .max_seq = max_seq == 0 || max_seq > fs->last ? fs->last : max_seq,
                            .allowed = allowed,
                            .late_first = UINT64_MAX};
    if (fs_read_error(fs) != STORE_OK)
        return fs_read_error(fs);
    if (fs->subjects == NULL || fs->msg_count == 0)
        return STORE_OK;
    l->searches_each = allowed > 0 && fs->summary_files.count > fs->block_count / 2;
    l->rc = l->searches_each ? STORE_OK : resolve(fs, filter, (struct loose_ends){.most = l->max_seq});
    if (l->rc == STORE_OK)
        subject_index_match(fs->subjects, filter.subjects, filter.count, note_last, l);
    if (l->rc == STORE_OK && l->late != NULL)
        walk_late(l);
    subject_index_free(l->late);
    l->late = NULL;
    if (l->rc == STORE_OK && l->count > 0)
        qsort(l->seqs, l->count, sizeof l->seqs[0], store_compare_seqs);
    return l->rc;
}

enum store_rc fs_last_seqs(struct store *s, struct store_filter f, uint64_t max_seq, size_t allowed,
                           store_range_fn fn, void *ctx)
{
    struct last_list l;
    enum store_rc rc = list_lasts(fs_of(s), f, max_seq, allowed, &l);
    for (size_t i = 0; rc == STORE_OK && i < l.count && fn(ctx, l.seqs[i], l.seqs[i]); i++) {
    }
    free(l.seqs);
    return rc;
}

enum store_rc fs_last_msgs(struct store *s, struct store_filter f, uint64_t min_seq, uint64_t max_seq,
                           size_t allowed, store_msg_fn fn, void *ctx, uint64_t *total)
{
    TURN_EXEMPT(); /* The reply is of one moment, and `allowed` bounds its subjects. */
    struct last_list l;
    *total = 0;
    enum store_rc rc = list_lasts(fs_of(s), f, max_seq, allowed, &l);
    if (rc == STORE_OK) {
        size_t i = 0;
        while (i < l.count && l.seqs[i] < min_seq)
            i++;
        *total = l.count - i;
        for (; rc == STORE_OK && i < l.count; i++) {
            struct store_msg m;
            rc = fs_load(s, l.seqs[i], &m);
            if (rc == STORE_OK && !fn(ctx, &m, l.count - i - 1))
                break;
            rc = rc == STORE_NOT_FOUND ? STORE_OK : rc; /* damaged: reported where it was found */
        }
    }
    free(l.seqs);
    return rc;
}
