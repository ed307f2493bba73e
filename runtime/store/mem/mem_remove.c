/* One message goes, or many. */
#include "store/mem/mem_private.h"

#include "base/turn_work.h"

/* Take the message out of its subject's row. */
static void unlink_subject(struct mem_store *ms, const struct mem_msg *m, uint64_t seq)
{
    if (ms->subjects == NULL || m->subject_len == 0)
        return;
    if (m->older != 0)
        pages_get(&ms->pages, m->older)->newer = m->newer;
    if (m->newer != 0)
        pages_get(&ms->pages, m->newer)->older = m->older;
    struct subject_entry *e = subject_index_remove(ms->subjects, mem_subject(m), seq);
    if (e == NULL)
        return;
    if (m->older == 0)
        e->first = m->newer;
    if (m->newer == 0)
        e->last = m->older;
    e->first_bound = e->last_bound = false;
}

/* Out of every index and count; the message itself is left to the caller. */
static struct mem_msg *take_out(struct mem_store *ms, uint64_t seq)
{
    struct mem_msg *m = pages_get(&ms->pages, seq);
    unlink_subject(ms, m, seq);
    (void)pages_take(&ms->pages, seq);
    work_on_removed(ms->works, mem_subject(m), seq);
    ms->msgs--;
    ms->bytes -= mem_size(m);
    seqmap_remove(&ms->handed_up, seq);
    if (seq == ms->first && !pages_next(&ms->pages, seq + 1, &ms->first))
        ms->first = ms->last + 1;
    return m;
}

void mem_remove_message(struct mem_store *ms, uint64_t seq, bool erase)
{
    struct mem_msg *m = take_out(ms, seq);
    mem_report(ms, -1, -(int64_t)mem_size(m), seq, mem_subject(m));
    if (erase)
        mem_msg_erase(m);
    mem_msg_free(m);
}

enum store_rc mem_remove(struct store *s, uint64_t seq, enum store_remove_how how, bool *removed)
{
    struct mem_store *ms = mem_of(s);
    mem_finish_limits(ms);
    *removed = pages_get(&ms->pages, seq) != NULL;
    if (*removed)
        mem_remove_message(ms, seq, how == STORE_REMOVE_ERASE);
    return STORE_OK;
}

/* ---- many ---- */

/* A purge in steps reports its first messages by name, so that the owner can follow a small purge exactly. */
#define NAMED_MAX 256

/* Counts what goes, to report it at once; a single message is reported by name. */
struct tally {
    struct mem_store *ms;
    uint64_t msgs, bytes;
    uint64_t seq;            /* of the first that went */
    struct mem_msg *first;   /* ... until another one does */
    size_t named, named_max; /* reported one by one, and not part of `msgs` */
};

static void drop(struct tally *t, uint64_t seq)
{
    if (t->named < t->named_max) {
        t->named++;
        mem_remove_message(t->ms, seq, false);
        return;
    }
    struct mem_msg *m = take_out(t->ms, seq);
    t->bytes += mem_size(m);
    if (t->msgs++ == 0) {
        t->seq = seq;
        t->first = m;
        return;
    }
    mem_msg_free(t->first);
    t->first = NULL;
    mem_msg_free(m);
}

static void report_drops(struct tally *t)
{
    slice subject = t->first != NULL ? mem_subject(t->first) : SLICE_EMPTY;
    if (t->msgs > 0)
        mem_report(t->ms, -(int64_t)t->msgs, -(int64_t)t->bytes, t->first != NULL ? t->seq : 0, subject);
    mem_msg_free(t->first);
}

/* Returns false if it has stopped at the deadline. */
static bool drop_range(struct tally *t, uint64_t first, uint64_t last, uint64_t deadline)
{
    for (uint64_t seq = first; seq <= last && pages_next(&t->ms->pages, seq, &seq) && seq <= last; seq++) {
        drop(t, seq);
        turn_spend(1);
        if (turn_spent() >= deadline)
            return false;
    }
    return true;
}

/* All messages go; `last` is the last sequence from now on. */
static uint64_t drop_all(struct mem_store *ms, uint64_t last)
{
    TURN_EXEMPT(); /* A purge that also moves the last sequence must do both at one moment. */
    uint64_t msgs = ms->msgs, bytes = ms->bytes;
    bool moved = last != ms->last;
    pages_free(&ms->pages);
    if (ms->subjects != NULL)
        subject_index_clear(ms->subjects);
    due_heap_free(&ms->ttl);
    seqmap_free(&ms->handed_up);
    ms->msgs = ms->bytes = 0;
    ms->last = last;
    ms->first = last + 1;
    work_reset(ms->works, last);
    if (msgs > 0 || moved)
        mem_report(ms, -(int64_t)msgs, -(int64_t)bytes, 0, SLICE_EMPTY);
    return msgs;
}

enum store_rc mem_compact(struct store *s, uint64_t first, uint64_t *purged)
{
    struct mem_store *ms = mem_of(s);
    mem_finish_limits(ms);
    *purged = 0;
    if (first > STORE_SEQUENCE_MAX + 1)
        return STORE_INVALID;
    if (first == 0 || first > ms->last) {
        if (ms->msgs > 0 || first > ms->last + 1)
            *purged = drop_all(ms, first > ms->last + 1 ? first - 1 : ms->last);
        return STORE_OK;
    }
    struct tally t = {.ms = ms};
    if (first > ms->first)
        (void)drop_range(&t, ms->first, first - 1, UINT64_MAX);
    report_drops(&t);
    *purged = t.msgs;
    return STORE_OK;
}

/* ---- in pieces ---- */

/* A message at a time as long as the budget lasts; STORE_AT_ONCE always does. */
static bool spend(size_t *budget)
{
    turn_spend(1);
    if (*budget == 0)
        return false;
    *budget -= *budget != STORE_AT_ONCE;
    return true;
}

/* The oldest messages of one subject go. */
static enum store_rc drop_subject(struct tally *t, struct store_work *w, size_t budget)
{
    const struct subject_entry *e;
    while (w->left > 0 && (e = subject_index_find(t->ms->subjects, w->filter.subjects[0])) != NULL &&
           e->first <= w->last) {
        if (!spend(&budget))
            return STORE_MORE;
        drop(t, e->first);
        w->left--;
    }
    return STORE_OK;
}

#define PREFETCH_FROM 4096 /* subjects; a smaller index stays in the processor's cache */

/* Prefetches the subjects of the next messages from `seq` on. Returns the first sequence after them. */
static uint64_t prefetch_subjects(struct mem_store *ms, uint64_t seq)
{
    slice subjects[SUBJECT_PREFETCH_MAX];
    size_t count = 0;
    if (ms->subjects == NULL || subject_index_count(ms->subjects) < PREFETCH_FROM)
        return UINT64_MAX;
    for (; count < SUBJECT_PREFETCH_MAX && pages_next(&ms->pages, seq, &seq); seq++)
        subjects[count++] = mem_subject(pages_get(&ms->pages, seq));
    subject_index_prefetch_many(ms->subjects, subjects, count);
    return seq;
}

/* The same of all that a pattern matches: one look at each message. */
static enum store_rc drop_matches(struct tally *t, struct store_work *w, size_t budget)
{
    struct mem_pages *p = &t->ms->pages;
    uint64_t prefetched = w->filter.count == 0 ? 0 : UINT64_MAX; /* A filter may pass over most messages. */
    for (; w->left > 0 && pages_next(p, w->at, &w->at) && w->at <= w->last; w->at++) {
        if (!spend(&budget))
            return STORE_MORE;
        if (w->at >= prefetched)
            prefetched = prefetch_subjects(t->ms, w->at);
        if (w->filter.count > 0 &&
            !store_subject_matches(mem_subject(pages_get(p, w->at)), w->filter.subjects[0]))
            continue;
        drop(t, w->at);
        w->left--;
    }
    return STORE_OK;
}

/* What is to go: STORE_EOF when nothing is. Without a filter (count 0) messages without a subject go, too. */
static enum store_rc plan_purge(struct mem_store *ms, struct store_filter f, uint64_t below, uint64_t keep,
                                size_t budget, struct store_cursor *c)
{
    enum store_rc rc = work_sum(&ms->works, ms->subjects, f, ms->last, budget, c);
    if (rc != STORE_OK)
        return rc;
    uint64_t total = f.count == 0 ? ms->msgs : work_total(c->work, ms->subjects, f);
    return work_plan_purge(&ms->works, f, total, keep, below, ms->last, c);
}

enum store_rc mem_purge(struct store *s, slice filter, uint64_t below, uint64_t keep, size_t budget,
                        struct store_cursor *c)
{
    struct mem_store *ms = mem_of(s);
    mem_finish_limits(ms);
    if (below == 1)
        return STORE_OK;
    bool any = filter.len == 0 || slice_eq_str(filter, ">"), all = any && (keep == 0 || below > 0);
    if (all && c->work == NULL && (budget == STORE_AT_ONCE || below > ms->last + 1))
        return mem_compact(s, below, &c->count);
    slice subject = any ? SLICE_LIT(">") : filter;
    enum store_rc rc = STORE_OK;
    if (work_is_unplanned(c))
        rc = plan_purge(ms, (struct store_filter){.subjects = &subject, .count = !all}, below, all ? 0 : keep,
                        budget, c);
    if (rc != STORE_OK)
        return rc == STORE_EOF ? STORE_OK : rc;
    struct store_work *w = c->work;
    struct tally t = {.ms = ms, .named_max = budget != STORE_AT_ONCE && c->count == 0 ? NAMED_MAX : 0};
    bool one = w->filter.count > 0 && !store_subject_has_wildcard(subject);
    rc = one ? drop_subject(&t, w, budget) : drop_matches(&t, w, budget);
    report_drops(&t);
    c->count += t.named + t.msgs;
    if (rc != STORE_MORE)
        work_end(&ms->works, c);
    return rc;
}

enum store_rc mem_truncate(struct store *s, uint64_t last, int64_t now, size_t budget, struct store_cursor *)
{
    struct mem_store *ms = mem_of(s);
    mem_finish_limits(ms);
    ms->age_from = 0;
    struct tally t = {.ms = ms};
    enum store_rc rc = STORE_OK;
    uint64_t seq;
    if (last > ms->last)
        return STORE_INVALID;
    while (rc == STORE_OK && pages_prev(&ms->pages, ms->last, &seq) && seq > last) {
        if (spend(&budget))
            drop(&t, seq);
        else
            rc = STORE_MORE;
    }
    report_drops(&t);
    if (rc == STORE_MORE)
        return rc;
    ms->last = last;
    if (ms->msgs == 0)
        ms->first = last == 0 ? 0 : last + 1;
    const struct mem_msg *m = last == 0 ? NULL : pages_get(&ms->pages, last);
    if (last == 0 || m != NULL)
        ms->last_ts = last == 0 ? now : m->ts;
    ms->last_ts_set |= last == 0;
    mem_ttl_sweep(ms); /* the sequences above will be used again */
    seqmap_remove_above(&ms->handed_up, last);
    ms->written++;
    work_reset(ms->works, last);
    return STORE_OK;
}

enum store_rc mem_remove_range(struct store *s, uint64_t first, uint64_t last, uint64_t deadline)
{
    struct tally t = {.ms = mem_of(s)};
    mem_finish_limits(t.ms);
    bool done = drop_range(&t, first, last, deadline);
    report_drops(&t);
    return done ? STORE_OK : STORE_MORE;
}
