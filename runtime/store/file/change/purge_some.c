/* Purges the messages of a subject filter, or those below a sequence, in steps.
 *
 * A block whose messages are all purged is dropped as a whole: first its messages are taken out of the counts
 * from the front, without tombstones, and then its file is unlinked. So some of them may come back if a crash
 * interrupts the purge. */
#include "store/file/change/change.h"
#include "store/loss.h"

#include "base/turn_work.h"

#define DROP_COST 256 /* The cost of dropping a block unread, counted in messages. */
/* One step drops a block whose summary has at most this many entries, whatever its budget. */
#define DROP_ENTRIES_MAX 10000

/* Returns STORE_OK if all messages of the block match, STORE_EOF if one does not, and STORE_MORE if the
 * budget has run out first. A scan of a damaged block returns STORE_EOF, because the subjects of its lost
 * messages are unknown. */
static enum store_rc all_match(struct block *b, struct store_work *w, const struct matcher *f, size_t *budget)
{
    struct image *m;
    struct record r;
    if (f->kind == MATCH_ALL || w->sure > b->last)
        return STORE_OK;
    uint64_t matches = 0;
    enum store_rc counted = summary_count(b, f, b->first, b->last, &matches);
    if (counted != STORE_NOT_FOUND && (counted == STORE_OK || !block_has_part(b, b->first)))
        return counted == STORE_OK && matches < b->msgs ? STORE_EOF : counted;
    w->sure = w->sure > b->first ? w->sure : b->first;
    while (w->sure <= b->last) {
        enum store_rc rc = *budget > 0 ? block_part(b, w->sure, &m) : STORE_MORE;
        if (rc != STORE_OK)
            return rc;
        uint64_t until = image_until(m) < b->last ? image_until(m) : b->last;
        for (size_t i = image_lower_bound(m, w->sure); i < m->count && image_seq(m, i) <= until; i++) {
            if (*budget == 0)
                return STORE_MORE;
            if (record_peek(image_record(m, i), m->len - m->offsets[i], &r) == RECORD_GOOD &&
                block_is_live(b, r.seq) && !matcher_matches(f, r.subject))
                return STORE_EOF;
            budget_spend(budget, 1);
            w->sure = image_seq(m, i) + 1;
        }
        w->sure = until + 1;
    }
    return b->damaged ? STORE_EOF : STORE_OK;
}

/* Returns whether the block can be dropped unread, because the index shows that the literal subject has every
 * sequence in its range. That is so for the chunks of an object, unless another upload ran beside it. */
static bool matches_unread(struct block *b, const struct matcher *f)
{
    if (f->kind != MATCH_LITERAL || b->damaged || !b->tombs_known || b->tomb_max > 0)
        return false;
    const struct subject_entry *e = subject_index_find(b->fs->subjects, f->literal);
    return e != NULL && e->msgs == e->last - e->first + 1 && e->first <= b->first && b->last <= e->last;
}

bool block_drops_in_one_step(struct block *b, size_t budget)
{
    return b->msgs <= budget || (block_open_summary(b) && b->summary->totals.entries <= DROP_ENTRIES_MAX);
}

/* Returns the budget that reading one of the block's messages costs. */
static uint64_t removal_cost(const struct block *b)
{
    return 1 + b->bytes / b->msgs / TURN_BYTES_A_UNIT;
}

/* Drops the block, or removes as many of its first messages as the budget allows. */
static enum store_rc drop_some(struct file_store *fs, struct block *b, size_t *budget)
{
    unsigned generation = fs->generation;
    enum store_rc rc = STORE_OK;
    if (block_drops_in_one_step(b, *budget)) {
        budget_spend(budget, b->msgs);
        return fs_drop_block(fs, b);
    }
    /* Messages that come back after a crash must not evict older ones that were acknowledged. */
    bool bounded = fs->limits.max_msgs > 0 || fs->limits.max_bytes > 0;
    enum removal how = b->first == fs->first ? REMOVAL_FRONT
                       : bounded             ? REMOVAL_TOMBSTONE
                                             : REMOVAL_UNRECORDED;
    uint64_t cost = removal_cost(b);
    for (; rc == STORE_OK && fs->generation == generation && *budget > 0; budget_spend(budget, cost))
        rc = fs_remove_message(fs, b, b->first, how);
    return rc;
}

/* A list of the sequences to remove from one part of a block. */
#define LIST_MAX 256
struct seq_list {
    uint64_t seq[LIST_MAX];
    size_t count;
};

/* Lists the live messages of the block from w->at on, including lost ones. Advances w->at past the examined
 * sequences. */
static void list_all(struct block *b, struct store_work *w, uint64_t last, size_t *budget, struct seq_list *l)
{
    uint64_t first, end;
    while (*budget > 0 && l->count < LIST_MAX && l->count < w->left && w->at <= last) {
        if (!block_find_live_range(b, w->at, &first, &end) || first > last) {
            w->at = last + 1;
            return;
        }
        l->seq[l->count++] = first;
        w->at = first + 1;
        budget_spend(budget, removal_cost(b));
    }
}

/* Lists the block's messages from w->at on that match the filter, and advances w->at. */
static enum store_rc list_matches(struct block *b, struct store_work *w, const struct matcher *f,
                                  uint64_t last, size_t *budget, struct seq_list *l)
{
    struct image *m;
    struct record r;
    w->at = w->at > b->first ? w->at : b->first;
    uint64_t from = w->at;
    enum store_rc rc = summary_seek(b, f, true, &w->at);
    if (rc == STORE_AGAIN)
        return rc;
    if (w->at > b->last && from == b->first)
        budget_spend(budget, SUMMARY_COST);
    uint64_t until = sieve_up(&(struct sieve){.matcher = f}, b, &w->at);
    if (w->at > last) {
        w->at = last + 1;
        budget_spend(budget, 1);
        return STORE_OK;
    }
    rc = block_part(b, w->at, &m);
    if (rc != STORE_OK)
        return rc;
    last = until < last ? until : last;
    last = image_until(m) < last ? image_until(m) : last;
    for (size_t i = image_lower_bound(m, w->at); i < m->count && image_seq(m, i) <= last; i++) {
        w->at = image_seq(m, i);
        if (*budget == 0 || l->count == LIST_MAX || l->count == w->left)
            return STORE_OK;
        if (record_peek(image_record(m, i), m->len - m->offsets[i], &r) == RECORD_GOOD &&
            block_is_live(b, r.seq) && matcher_matches(f, r.subject))
            l->seq[l->count++] = r.seq;
        budget_spend(budget, 1);
    }
    w->at = last + 1;
    return STORE_OK;
}

/* Removes the block's matching messages one by one. Finding a lost message reloads the store, which replaces
 * all blocks. */
static enum store_rc remove_some(struct file_store *fs, struct block *b, struct store_work *w,
                                 const struct matcher *f, size_t *budget)
{
    struct seq_list l;
    l.count = 0;
    uint64_t last = w->last < b->last ? w->last : b->last;
    enum store_rc rc = STORE_OK;
    if (f->kind == MATCH_ALL)
        list_all(b, w, last, budget, &l);
    else {
        fs_allow_async_reads(fs, *budget != STORE_AT_ONCE);
        rc = list_matches(b, w, f, last, budget, &l);
        fs_allow_async_reads(fs, false);
    }
    if (rc == STORE_OK && w->keep > 0 && fs_repair_unreadable_below(fs, b->last + 1) != 0)
        return fs_drop_unreadable(fs); /* Lost messages would count towards `keep` in place of intact ones. */
    for (size_t i = 0; rc == STORE_OK && i < l.count; i++) {
        b = block_of(fs, l.seq[i]);
        if (b != NULL && block_is_live(b, l.seq[i]))
            rc = fs_remove_message(fs, b, l.seq[i], REMOVAL_TOMBSTONE);
    }
    return rc;
}

/* Without a filter, messages that have no subject are purged too. ">" matches only those that have one. */
static struct matcher matcher_for_purge(const struct file_store *fs, struct store_filter f)
{
    struct matcher m = matcher_of(fs, f);
    if (f.count > 0 && m.kind == MATCH_ALL)
        m = (struct matcher){.kind = fs->subjects != NULL ? MATCH_SET : MATCH_NOTHING, .set = f};
    return m;
}

/* Returns the first block with messages at or above the sequence, or NULL. */
static struct block *block_from(const struct file_store *fs, uint64_t seq)
{
    for (size_t i = block_position(fs, seq); i < fs->block_count; i++) {
        if (fs->blocks[i]->msgs > 0)
            return fs->blocks[i];
    }
    return NULL;
}

/* Takes one step of the purge in this block. The last block is dropped whole only within a single step,
 * because it may get more messages. */
static enum store_rc purge_block(struct file_store *fs, struct block *b, struct store_work *w,
                                 const struct matcher *f, size_t *budget)
{
    bool whole = w->at <= b->first && b->last <= w->last && b->msgs <= w->left;
    if (whole && b->msgs <= *budget && matches_unread(b, f)) {
        budget_spend(budget, b->msgs + DROP_COST);
        return fs_drop_block_of(fs, b, f->literal);
    }
    fs_allow_async_reads(fs, *budget != STORE_AT_ONCE);
    enum store_rc rc = whole ? all_match(b, w, f, budget) : STORE_EOF;
    fs_allow_async_reads(fs, false);
    if (rc == STORE_OK && is_last(b) && b->msgs > *budget)
        rc = STORE_EOF;
    if (rc == STORE_OK)
        return drop_some(fs, b, budget);
    return rc == STORE_EOF ? remove_some(fs, b, w, f, budget) : rc;
}

/* Skips what lies before the first message of a literal subject. Returns false if nothing is left to purge.
 */
static bool skip_to_subject(struct file_store *fs, const struct matcher *f, struct store_work *w)
{
    if (f->kind == MATCH_LITERAL) {
        const struct subject_entry *e = subject_index_find(fs->subjects, f->literal);
        if (e == NULL)
            return false;
        w->at = e->first > w->at ? e->first : w->at;
    }
    return w->at <= w->last;
}

/* After a recount the planned number may include messages that are gone. */
static bool needs_new_plan(const struct file_store *fs, const struct store_work *w)
{
    return w->stale && w->keep > 0 && w->left > 0 && fs->msg_count > 0 && fs->first <= w->last;
}

static enum store_rc continue_purge(struct file_store *fs, struct store_work *w, size_t budget,
                                    uint64_t *purged)
{
    struct matcher f = matcher_for_purge(fs, w->filter);
    struct block *b;
    enum store_rc rc = STORE_OK;
    if (w->stale)
        w->sure = 0;
    w->stale = needs_new_plan(fs, w);
    uint64_t deadline = budget_deadline(budget);
    while (rc == STORE_OK && w->left > 0 && !needs_new_plan(fs, w) && skip_to_subject(fs, &f, w) &&
           (b = block_from(fs, w->at)) != NULL && b->first <= w->last) {
        uint64_t before = fs->msg_count;
        rc = budget > 0 && turn_spent() < deadline ? purge_block(fs, b, w, &f, &budget) : STORE_MORE;
        uint64_t gone = fs->msg_count < before ? before - fs->msg_count : 0;
        *purged += gone;
        if (!needs_new_plan(fs, w))
            w->left -= gone < w->left ? gone : w->left;
    }
    fs_limit_backlog(fs);
    return rc;
}

/* Finds the range of the matches, and how many of them to remove. Returns STORE_EOF if there is nothing to
 * remove. */
static enum store_rc plan_purge(struct file_store *fs, struct store_filter filter, uint64_t below,
                                uint64_t keep, size_t budget, struct store_cursor *c)
{
    const struct matcher f = matcher_for_purge(fs, filter);
    uint64_t first = fs->first, last = fs->last;
    enum store_rc rc = work_sum(&fs->works, fs->subjects, filter, last, budget, c);
    if (rc != STORE_OK)
        return rc;
    uint64_t total = filter.count == 0 ? fs->msg_count : work_total(c->work, fs->subjects, filter);
    rc = work_plan_purge(&fs->works, filter, total, keep, below, last, c);
    if (rc != STORE_OK)
        return rc;
    if (f.kind != MATCH_ALL && work_may_visit(fs->subjects, filter, 0))
        match_bounds(fs, &f, &first, &last);
    c->work->at = first;
    c->work->keep = keep;
    c->work->last = last < c->work->last ? last : c->work->last;
    c->work->failures = fs->failures;
    if (first <= c->work->last)
        return STORE_OK;
    work_end(&fs->works, c);
    return STORE_EOF;
}

enum store_rc fs_compact(struct store *s, uint64_t first, uint64_t *purged)
{
    struct store_cursor c = {0};
    enum store_rc rc = fs_purge(s, SLICE_EMPTY, first, 0, STORE_AT_ONCE, &c);
    *purged = c.count;
    return rc;
}

/* Stops reporting the lost messages that a purge request covers: those below `below`, or all if it is 0. */
static void purge_losses(struct file_store *fs, uint64_t below)
{
    if (fs_repair_is_pending(fs))
        return;
    const struct store_range lost = store_loss_of(&fs->base).span;
    if (below == 0 || (lost.first != 0 && lost.last < below))
        fs_forget_losses(fs);
    else
        fs_unlist_lost_range(fs, 1, below - 1);
}

static bool is_unfiltered(slice filter)
{
    return filter.len == 0 || slice_eq_str(filter, ">");
}

static enum store_rc take_purge_step(struct store *s, slice filter, uint64_t below, uint64_t keep,
                                     size_t budget, struct store_cursor *c)
{
    struct file_store *fs = fs_of(s);
    if (fs->closed)
        return STORE_CLOSED;
    if (fs->failed != STORE_OK && fs_reload(fs) != STORE_OK)
        return fs->failed;
    fs_finish_limits(fs);
    if (work_is_unplanned(c)) {
        bool any = is_unfiltered(filter), all = any && (keep == 0 || below > 0);
        slice subject = any ? SLICE_LIT(">") : filter;
        if (below == 1)
            return STORE_OK;
        if (budget != STORE_AT_ONCE) /* A request, unlike a rollup, may be meant to free the disk. */
            storage_check_space(storage_of(fs->host.port));
        if (all && (below == 0 || below > fs->last))
            return budget == STORE_AT_ONCE ? fs_purge_all(fs, below, &c->count)
                                           : fs_purge_all_first(fs, below, c);
        enum store_rc planned = plan_purge(fs, (struct store_filter){.subjects = &subject, .count = !all},
                                           below, all ? 0 : keep, budget, c);
        if (planned != STORE_OK)
            return planned == STORE_EOF ? STORE_OK : planned;
        /* Each unlink of index.db makes the journal record which directory it applies to (journal_basis.h). A
         * purge request needs that record, so it unlinks the file even if there may be none. */
        fs->index_on_disk |= budget != STORE_AT_ONCE;
        fs_drop_index(fs);
    } else if (c->work->tidies && c->work->failures == fs->failures) {
        return fs_purge_all_next(fs, budget, c);
    }
    enum store_rc rc =
        c->work->failures == fs->failures ? continue_purge(fs, c->work, budget, &c->count) : STORE_OK;
    if (c->work->failures !=
        fs->failures) /* The rollback may have brought back what earlier steps removed. */
        rc = fs_rollback_cause(fs);
    bool again = rc == STORE_OK && needs_new_plan(fs, c->work);
    if (rc != STORE_MORE && rc != STORE_AGAIN)
        work_end(&fs->works, c);
    return again ? STORE_MORE : rc;
}

enum store_rc fs_purge(struct store *s, slice filter, uint64_t below, uint64_t keep, size_t budget,
                       struct store_cursor *c)
{
    enum store_rc rc = take_purge_step(s, filter, below, keep, budget, c);
    while (rc == STORE_MORE && c->work == NULL)
        rc = take_purge_step(s, filter, below, keep, budget, c);
    if (rc != STORE_OK || budget == STORE_AT_ONCE || !is_unfiltered(filter))
        return rc;
    if (below > 0 || keep == 0)
        purge_losses(fs_of(s), below);
    else if (c->count > 0)
        purge_losses(fs_of(s), fs_of(s)->first);
    return rc;
}
