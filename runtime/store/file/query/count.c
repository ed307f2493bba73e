/* Counts the messages that match a filter, from a sequence on.
 *
 * The subject index has the count if no subject has messages on both sides of that sequence. Otherwise the
 * shorter side is walked. A long walk runs in steps, and its count is corrected for each message that is
 * stored or removed meanwhile (work.h). */
#include "store/file/query/query.h"

#include "base/turn_work.h"

struct tally {
    struct file_store *fs;
    uint64_t from;
    uint64_t count;
    bool unknown; /* a subject has messages on both sides of `from` that only a walk can tell apart */
    enum store_rc rc;
};

static bool tally_last(void *ctx, slice subject, struct subject_entry *e)
{
    struct tally *t = ctx;
    if (e->last >= t->from && e->last_bound) {
        t->rc = fs_exact_last(t->fs, subject, e);
        if (t->rc != STORE_OK)
            return t->rc == STORE_NOT_FOUND;
    }
    t->count += e->last >= t->from;
    return true;
}

static bool tally_subject(void *ctx, slice, struct subject_entry *e)
{
    struct tally *t = ctx;
    if (e->first >= t->from)
        t->count += e->msgs;
    else if (e->last < t->from)
        return true;
    else if (!e->first_bound && !e->last_bound && e->msgs <= 2)
        t->count += 1; /* two messages, one on each side */
    else
        t->unknown = true;
    return !t->unknown;
}

static void tally_matches(struct file_store *fs, const struct matcher *f, subject_index_fn fn,
                          struct tally *t)
{
    if (f->kind == MATCH_ALL) {
        subject_index_match(fs->subjects, NULL, 0, fn, t);
    } else if (f->kind == MATCH_LITERAL) {
        struct subject_entry *e = subject_index_find(fs->subjects, f->literal);
        if (e != NULL)
            fn(t, f->literal, e);
    } else if (f->kind == MATCH_SET) {
        subject_index_match(fs->subjects, f->set.subjects, f->set.count, fn, t);
    }
}

static void match_totals(struct file_store *fs, const struct matcher *f, uint64_t *msgs, uint64_t *subjects)
{
    *msgs = *subjects = 0;
    if (f->kind == MATCH_LITERAL) {
        subject_index_totals(fs->subjects, &f->literal, 1, msgs, subjects);
    } else if (f->kind == MATCH_SET) {
        subject_index_totals(fs->subjects, f->set.subjects, f->set.count, msgs, subjects);
    } else if (f->kind == MATCH_ALL) {
        *msgs = fs->msg_count;
        *subjects = fs->subjects != NULL ? subject_index_count(fs->subjects) : 0;
    }
}

/* Chooses the cheapest way to count the matches at or above `from`. Returns STORE_OK either with the count in
 * c->count, or with c->work set up to walk the matches above or below `from`. */
static enum store_rc plan_count(struct file_store *fs, const struct matcher *f, uint64_t from, size_t budget,
                                struct store_cursor *c)
{
    enum { SHORT_WALK = 1024 };
    const struct store_filter filter = matcher_filter(f);
    uint64_t tail = from <= fs->first ? fs->msg_count : live_between(fs, from, fs->last);
    uint64_t head = fs->msg_count - tail, shorter = tail < head ? tail : head;
    if (c->work == NULL && f->kind == MATCH_SET && head > 0 && work_prefers_walk(fs->subjects, filter, tail))
        return work_plan_count(&fs->works, filter, from, fs->last, false, c) ? STORE_OK : STORE_NO_MEMORY;
    enum store_rc rc = work_sum(&fs->works, fs->subjects, filter, fs->last, budget, c);
    if (rc != STORE_OK)
        return rc;
    uint64_t total = f->kind == MATCH_ALL ? fs->msg_count : work_total(c->work, fs->subjects, filter);
    struct tally t = {.fs = fs, .from = from};
    if (head == 0 || total == 0 || total == fs->msg_count)
        t.count = total < tail ? total : tail;
    else if (f->kind == MATCH_LITERAL ||
             (shorter >= SHORT_WALK &&
              work_may_visit(fs->subjects, filter,
                             shorter < budget / READ_COST ? (size_t)shorter * READ_COST : budget)))
        tally_matches(fs, f, tally_subject, &t);
    else
        t.unknown = true;
    if (!t.unknown) {
        work_end(&fs->works, c);
        c->count = t.count;
        return STORE_OK;
    }
    bool planned = tail <= head ? work_plan_count(&fs->works, filter, from, fs->last, false, c)
                                : work_plan_count(&fs->works, filter, fs->first, from - 1, true, c);
    return planned ? STORE_OK : STORE_NO_MEMORY;
}

/* Takes a step of a walk. At its end, *count is the number of matches at that moment. */
static enum store_rc continue_count(struct file_store *fs, struct store_work *w, size_t budget,
                                    uint64_t *count)
{
    struct matcher f = matcher_of(fs, w->filter);
    enum store_rc rc = walk_count(fs, &f, &w->at, w->last, &budget, &w->found);
    if (rc == STORE_OK)
        *count = w->leave_out ? work_total(w, fs->subjects, w->filter) - w->found : w->found;
    return rc;
}

/* Counts the matching subjects whose last message is at or above `from`. Each step learns the ends of the
 * subjects in at most one block. */
static enum store_rc count_lasts(struct file_store *fs, const struct matcher *f, struct store_filter filter,
                                 uint64_t from, size_t budget, uint64_t *count)
{
    enum store_rc rc = STORE_OK;
    if (fs->subjects == NULL)
        return STORE_OK;
    for (size_t i = block_position(fs, from); budget != STORE_AT_ONCE && i < fs->block_count; i++) {
        if (fs->blocks[i]->msgs == 0 || !fs->blocks[i]->ends_unknown)
            continue;
        rc = fs_learn_ends(fs, fs->blocks[i]);
        return rc == STORE_OK ? STORE_MORE : rc;
    }
    rc = fs_resolve_last_bounds(fs, filter, from);
    if (rc != STORE_OK)
        return rc;
    struct tally t = {.fs = fs, .from = from};
    tally_matches(fs, f, tally_last, &t);
    *count = t.count;
    return t.rc == STORE_NOT_FOUND ? STORE_OK : t.rc;
}

static enum store_rc count_pending(struct store *s, struct store_filter filter, uint64_t from,
                                   bool last_per_subject, size_t budget, struct store_cursor *c)
{
    struct file_store *fs = fs_of(s);
    if (fs_read_error(fs) != STORE_OK)
        return fs_read_error(fs);
    if (c->work != NULL && c->work->stale)
        work_end(&fs->works, c);
    if (work_is_unplanned(c)) {
        c->count = 0;
        struct matcher f = matcher_of(fs, filter);
        if (c->work == NULL && (fs->msg_count == 0 || from > fs->last || f.kind == MATCH_NOTHING))
            return STORE_OK;
        uint64_t msgs = 0, subjects = 0;
        if (last_per_subject)
            match_totals(fs, &f, &msgs, &subjects);
        /* If each subject has only one message, the plain count is the result. */
        if (last_per_subject && msgs != subjects)
            return count_lasts(fs, &f, filter, from, budget, &c->count);
        enum store_rc rc = plan_count(fs, &f, from, last_per_subject ? STORE_AT_ONCE : budget, c);
        if (rc != STORE_OK || c->work == NULL)
            return rc;
    }
    enum store_rc rc = continue_count(fs, c->work, budget, &c->count);
    if (rc != STORE_MORE && rc != STORE_AGAIN)
        work_end(&fs->works, c);
    return rc;
}

enum store_rc fs_pending(struct store *s, struct store_filter filter, uint64_t from, bool last_per_subject,
                         size_t budget, struct store_cursor *c)
{
    fs_allow_async_reads(fs_of(s), budget != STORE_AT_ONCE);
    enum store_rc rc = count_pending(s, filter, from, last_per_subject, budget, c);
    fs_allow_async_reads(fs_of(s), false);
    return rc;
}

enum store_rc fs_filtered_state(struct store *s, slice filter, uint64_t from, struct store_subject_state *st)
{
    /* Only a tier and the MQTT queues call this on a large index, and they need the state at one instant. */
    TURN_EXEMPT();
    struct file_store *fs = fs_of(s);
    *st = (struct store_subject_state){0};
    if (fs_read_error(fs) != STORE_OK)
        return fs_read_error(fs);
    if (from < fs->first)
        from = fs->first;
    if (from > fs->last) {
        *st = (struct store_subject_state){0, fs->first, fs->last};
        return STORE_OK;
    }
    struct store_filter f = {.subjects = &filter, .count = filter.len > 0};
    struct store_msg m;
    enum store_rc rc = store_pending(s, f, from, false, &st->msgs);
    if (rc != STORE_OK || st->msgs == 0)
        return rc;
    rc = fs_next(s, f, from, &m, NULL);
    st->first = rc == STORE_OK ? m.seq : 0;
    if (rc == STORE_OK)
        rc = fs_prev(s, f, fs->last, &m, NULL);
    st->last = rc == STORE_OK ? m.seq : 0;
    return rc == STORE_EOF ? STORE_OK : rc;
}
