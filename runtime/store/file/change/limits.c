/* What a stream may hold. */
#include "store/file/change/change.h"

#include "store/save_meta.h"

/* The size of the subject's oldest message; 0 when that is lost. */
static enum store_rc oldest_size(struct file_store *fs, slice subject, struct subject_entry *e,
                                 uint64_t *size)
{
    struct store_msg m;
    *size = 0;
    enum store_rc rc = fs_exact_first(fs, subject, e);
    struct block *b = rc == STORE_OK ? block_of(fs, e->first) : NULL;
    if (b != NULL)
        rc = block_message(b, e->first, &m);
    if (b != NULL && rc == STORE_OK)
        *size = record_size(m.subject.len, m.hdr.len, m.data.len);
    return rc == STORE_NOT_FOUND ? STORE_OK : rc;
}

enum store_rc fs_check_new(struct file_store *fs, const struct store_append *a, uint64_t size)
{
    const struct store_limits *l = &fs->limits;
    if (l->discard != STORE_DISCARD_NEW)
        return STORE_OK;
    struct subject_entry *e = NULL;
    if (l->max_per_subject > 0 && fs->subjects != NULL && a->subject.len > 0)
        e = subject_index_find(fs->subjects, a->subject);
    bool subject_full = e != NULL && reaches_limit(l->max_per_subject, e->msgs);
    if (subject_full && l->discard_new_per_subject && !a->rollup)
        return STORE_MAX_PER_SUBJECT;
    if (reaches_limit(l->max_msgs, fs->msg_count) && !subject_full)
        return STORE_MAX_MSGS;
    if (!exceeds_limit(l->max_bytes, fs->byte_count + size))
        return STORE_OK;
    uint64_t oldest = 0;
    enum store_rc rc = subject_full ? oldest_size(fs, a->subject, e, &oldest) : STORE_OK;
    return rc == STORE_OK && oldest < size ? STORE_MAX_BYTES : rc;
}

/* The first block may go whole: its messages are all too many by the message or the byte limit. */
static bool whole_block_goes(const struct file_store *fs, const struct block *b)
{
    return !is_last(b) && (exceeds_limit(fs->limits.max_msgs, fs->msg_count - b->msgs) ||
                           exceeds_limit(fs->limits.max_bytes, fs->byte_count - b->bytes));
}

static enum store_rc enforce_totals(struct file_store *fs, size_t budget)
{
    const struct store_limits *l = &fs->limits;
    if (l->discard != STORE_DISCARD_OLD)
        return STORE_OK;
    uint64_t deadline = budget_deadline(budget);
    while (fs->msg_count > 0 &&
           (exceeds_limit(l->max_msgs, fs->msg_count) || exceeds_limit(l->max_bytes, fs->byte_count))) {
        struct block *b = block_of(fs, fs->first);
        if (b == NULL)
            return STORE_CORRUPT;
        if (budget == 0 || (deadline != UINT64_MAX && turn_spent() >= deadline))
            return STORE_MORE;
        bool whole = whole_block_goes(fs, b) && block_drops_in_one_step(b, budget);
        budget_spend(&budget, whole ? b->msgs : 1);
        enum store_rc rc = whole ? fs_drop_block(fs, b) : fs_remove_message(fs, b, fs->first, REMOVAL_FRONT);
        if (rc != STORE_OK)
            return rc;
    }
    /* A start enforces the limit per subject first. If that took a large evicted message, older ones would
     * fit again. After a failure the maintenance writes the floor. */
    if (l->max_per_subject > 0 && l->max_bytes > 0 && !fs->quiet)
        (void)fs_record_removals(fs);
    /* A start may find the new limits already, which would not repeat these evictions. */
    return fs->meta_save != NULL ? fs_record_removals(fs) : STORE_OK;
}

enum store_rc fs_enforce(struct file_store *fs)
{
    bool is_idle = fs->meta_save == NULL && !exceeds_limit(fs->limits.max_msgs, fs->msg_count) &&
                   !exceeds_limit(fs->limits.max_bytes, fs->byte_count);
    return is_idle ? STORE_OK : enforce_totals(fs, STORE_AT_ONCE);
}

static enum store_rc remove_oldest(struct file_store *fs, slice subject, struct subject_entry *e)
{
    enum store_rc rc = fs_exact_first(fs, subject, e);
    if (rc != STORE_OK)
        return rc;
    /* The subject's oldest message may be one that cannot be read. A newer one must not go in its place. */
    uint64_t unreadable = fs_repair_unreadable_below(fs, e->first);
    if (unreadable != 0)
        return fs_remove_lost(fs, unreadable);
    struct block *b = block_of(fs, e->first);
    if (b == NULL)
        return STORE_CORRUPT;
    /* Reading the old value was most of the cost of overwriting a key. The first message of a block needs a
     * read anyway, for the timestamp of the next. */
    if (e->first_size > 0 && e->first != b->first && !b->damaged && block_is_live(b, e->first))
        return fs_remove_superseded(fs, b, e->first, subject, e->first_size);
    return fs_remove_message(fs, b, e->first, REMOVAL_SUBJECT);
}

enum store_rc fs_enforce_appended(struct file_store *fs, slice subject, uint64_t seq, uint32_t size)
{
    int64_t max = fs->limits.max_per_subject;
    if (fs->subjects == NULL || max <= 0)
        return STORE_OK;
    fs_learn_histories(fs, subject);
    struct subject_entry *e;
    while ((e = subject_index_find(fs->subjects, subject)) != NULL && exceeds_limit(max, e->msgs)) {
        enum store_rc rc = remove_oldest(fs, subject, e);
        if (rc != STORE_OK)
            return rc;
    }
    if (e != NULL && e->first == seq && !e->first_bound)
        e->first_size = size;
    return STORE_OK;
}

enum store_rc fs_enforce_subject(struct file_store *fs, slice subject)
{
    return fs_enforce_appended(fs, subject, 0, 0);
}

/* The limits hold all the same: maintenance removes the excess. */
static void postpone(struct file_store *fs, enum store_rc rc)
{
    fs_log(fs, 2, "Limits could not be enforced: %s", store_rc_text(rc));
    fs->over_limits = true;
}

void fs_enforce_limits(struct store *s, slice subject)
{
    struct file_store *fs = fs_of(s);
    if (fs->closed || fs->failed != STORE_OK)
        return;
    fs_finish_limits(fs);
    enum store_rc rc = subject.len > 0 ? fs_enforce_subject(fs, subject) : fs_enforce(fs);
    if (rc != STORE_OK)
        postpone(fs, rc);
    fs_limit_backlog(fs);
}

struct excess {
    uint64_t max;
    struct limit_work *work;
};

static bool note_excess(void *ctx, slice, struct subject_entry *e)
{
    const struct excess *x = ctx;
    struct limit_work *w = x->work;
    if (e->msgs <= x->max)
        return true;
    w->excess += e->msgs - x->max;
    w->at = e->first < w->at ? e->first : w->at;
    w->last = e->last > w->last ? e->last : w->last;
    return true;
}

/* Finds how many messages exceed the limit per subject, and where they lie. */
static struct limit_work find_excess(struct file_store *fs)
{
    struct limit_work w = {.at = UINT64_MAX};
    struct excess x = {(uint64_t)fs->limits.max_per_subject, &w};
    if (fs->subjects != NULL && fs->limits.max_per_subject > 0 &&
        fs->msg_count >= subject_index_count(fs->subjects) + x.max)
        subject_index_match(fs->subjects, NULL, 0, note_excess, &x);
    return w;
}

/* Walks from the front and removes each message that has too many newer ones on its subject. The walk does
 * not meet messages that are counted but lost. */
static enum store_rc remove_excess(struct file_store *fs, struct limit_work *w, size_t budget)
{
    static const struct matcher all = {.kind = MATCH_ALL};
    struct store_msg m;
    enum store_rc rc = STORE_OK;
    for (uint64_t deadline = budget_deadline(budget); rc == STORE_OK && w->excess > 0; budget--) {
        rc = budget > 0 && turn_spent() < deadline ? walk_up(fs, &all, w->at, w->last, &m) : STORE_MORE;
        if (rc != STORE_OK)
            break;
        w->at = m.seq + 1;
        const struct subject_entry *e = subject_index_find(fs->subjects, m.subject);
        if (e == NULL || !exceeds_limit(fs->limits.max_per_subject, e->msgs))
            continue;
        w->excess--;
        rc = fs_remove_message(fs, block_of(fs, m.seq), m.seq, REMOVAL_SUBJECT);
    }
    if (rc != STORE_MORE)
        w->excess = 0;
    return rc == STORE_EOF ? STORE_OK : rc;
}

enum store_rc fs_enforce_all_subjects(struct file_store *fs)
{
    struct limit_work w = find_excess(fs);
    return remove_excess(fs, &w, STORE_AT_ONCE);
}

enum store_rc fs_enforce_all(struct file_store *fs)
{
    fs->over_limits = true;
    if (fs->is_unfinished != NULL && fs->is_unfinished(fs->unfinished_ctx, fs->last))
        return STORE_OK;
    enum store_rc rc = fs_enforce_all_subjects(fs);
    if (rc == STORE_OK)
        rc = fs_enforce(fs);
    fs->over_limits = rc != STORE_OK;
    return rc;
}

bool fs_apply_limits(struct file_store *fs, size_t budget)
{
    struct limit_work *w = &fs->limit_work;
    enum store_rc rc = w->totals ? enforce_totals(fs, budget) : STORE_OK;
    w->totals = rc == STORE_MORE;
    if (rc == STORE_OK)
        rc = remove_excess(fs, w, budget);
    if (rc != STORE_OK && rc != STORE_MORE) {
        w->excess = 0;
        postpone(fs, rc);
    }
    return rc == STORE_MORE;
}

void fs_suspect_front(struct file_store *fs)
{
    const struct store_limits *l = &fs->limits;
    if (!fs->from_index || fs->first <= 1 || (l->max_msgs <= 0 && l->max_bytes <= 0 && l->max_age_ns <= 0))
        return;
    fs->floor_due = fs->first - 1;
    fs->from_index = false;
}

static enum store_rc set_limits(struct file_store *fs, const struct store_limits *l, slice meta)
{
    if (meta.len > 0)
        fs_retry_full_disk(fs);
    fs_finish_limits(fs);
    /* The new limits would not repeat the removals that the old ones made. Once they are on disk, they must
     * find the messages that they were applied to, or they would remove too many. */
    enum store_rc rc = fs_record_removals(fs);
    if (meta.len == 0) /* a stream must get its limits at a start, also on a full disk */
        rc = STORE_OK;
    if (rc == STORE_OK && meta.len > 0)
        rc = fs_write_meta(fs, meta);
    if (rc != STORE_OK)
        return rc;
    struct store_limits old = fs->limits;
    fs->limits = *l;
    if (fs->limits.max_per_subject < -1)
        fs->limits.max_per_subject = -1;
    fs->age_from = fs->listed_through = 0;
    if (old.max_msgs <= 0 && old.max_bytes <= 0) /* it may have been opened without its limits */
        fs_suspect_front(fs);
    /* Messages that wait for a marker were put off; without markers they are due at their own time again.
     * Under another max_age they may not have expired. */
    bool waited = (l->marker_ttl_ns <= 0 || l->max_age_ns != old.max_age_ns) && fs->handed_up.count > 0;
    if (waited)
        seqmap_free(&fs->handed_up);
    if (l->allow_ttl && (!old.allow_ttl || waited))
        rc = fs_recover_ttl(fs, !waited);
    else if (!l->allow_ttl)
        due_heap_free(&fs->ttl);
    fs_changed(fs);
    bool lowered = old.max_per_subject <= 0 || l->max_per_subject < old.max_per_subject;
    if (rc == STORE_OK && l->restored)
        rc = fs_enforce_all_subjects(fs);
    else if (rc == STORE_OK && lowered)
        fs->limit_work = find_excess(fs);
    fs->limit_work.totals = rc == STORE_OK;
    if (rc != STORE_OK)
        postpone(fs, rc);
    return STORE_OK;
}

enum store_rc fs_update(struct store *s, const struct store_limits *l, slice meta, int64_t now, size_t budget,
                        struct store_cursor *c)
{
    struct file_store *fs = fs_of(s);
    int64_t due = STORE_TIME_NONE;
    if (fs->closed)
        return STORE_CLOSED;
    enum store_rc rc = c->count++ == 0 ? set_limits(fs, l, meta) : STORE_OK;
    if (rc != STORE_OK)
        return rc;
    bool more = fs_apply_limits(fs, budget);
    if (!more && l->max_age_ns > 0 && (rc = fs_expire(s, now, NULL, budget, &due)) != STORE_OK)
        postpone(fs, rc);
    fs_limit_backlog(fs);
    return more || (rc == STORE_OK && due == now && l->marker_ttl_ns <= 0) ? STORE_MORE : STORE_OK;
}

enum store_rc store_save_meta(struct store *s, slice meta)
{
    struct file_store *fs = fs_of(s);
    if (fs->meta_save == NULL) {
        fs_retry_full_disk(fs);
        fs_finish_limits(fs);
    }
    return fs_save_meta(fs, meta);
}
