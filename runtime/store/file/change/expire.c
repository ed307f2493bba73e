/* Messages whose time has passed: by the stream's max_age, or by a TTL of their own.
 *
 * With subject delete markers nothing is removed here: a message is handed up, and again if it is still there
 * after two seconds. Unless a call runs out of budget, the next one is due in 250 ms at the soonest. */
#include "store/file/change/change.h"

#include "store/msg_ttl.h"

#define CHECK_MIN_NS 250000000LL
#define WAITING_MAX  8192 /* handed up and not removed yet: with more, expiry pauses */
#define WAITING_NS   5000000LL
#define HAND_AGAIN   2000000000LL

struct expire_run {
    struct file_store *fs;
    int64_t now;
    size_t left;       /* removals that this call may still do */
    uint64_t deadline; /* see budget_deadline */
    int64_t due;
    int64_t resume; /* when to continue work that is due already; or STORE_TIME_NONE */
    bool whole_blocks;
    struct store_age_range *range; /* or NULL */
};

static void due_at(struct expire_run *x, int64_t at)
{
    if (x->due == STORE_TIME_NONE || at < x->due)
        x->due = at;
}

static bool is_handed_up(const struct file_store *fs, uint64_t seq)
{
    return seqmap_get(&fs->handed_up, seq) != NULL;
}

/* Sets `*all` if every message of the subject has been handed up. Both ends are tested first, so that a
 * subject is searched about once. A message that is handed up `again` counts only if it is the newest. */
static enum store_rc subject_expired(struct file_store *fs, slice subject, uint64_t seq, bool again,
                                     bool *all)
{
    struct subject_entry *e = fs->subjects == NULL ? NULL : subject_index_find(fs->subjects, subject);
    *all = e != NULL && e->msgs == 1;
    if (e == NULL || *all || e->msgs > fs->handed_up.count)
        return STORE_OK;
    SCOPED_BUF name = {0}; /* a search may move the message's bytes */
    buf_slice(&name, subject);
    if (name.len != subject.len)
        return STORE_NO_MEMORY;
    const struct matcher f = {.kind = MATCH_LITERAL, .literal = buf_view(&name)};
    struct store_subject_state st;
    enum store_rc rc = fs_subject_state(&fs->base, f.literal, &st);
    if (rc == STORE_OK && (!again || seq == st.last) && is_handed_up(fs, st.first)) {
        struct store_msg m = {.seq = st.last};
        while (rc == STORE_OK && m.seq > st.first && is_handed_up(fs, m.seq))
            rc = walk_down(fs, &f, m.seq - 1, st.first, &m);
        *all = rc == STORE_OK && m.seq == st.first;
    }
    return rc == STORE_EOF ? STORE_OK : rc;
}

/* The message leaves, one way or the other. */
static enum store_rc let_go(struct expire_run *x, struct block *b, const struct store_msg *m,
                            enum store_expire_why why)
{
    struct file_store *fs = x->fs;
    uint64_t seq = m->seq;
    x->left = turn_spent() < x->deadline ? x->left - 1 : 0;
    if (fs->limits.marker_ttl_ns <= 0)
        return fs_remove_loaded(
            fs, b, m, why == STORE_EXPIRED_AGE && seq == fs->first ? REMOVAL_FRONT : REMOVAL_TOMBSTONE);
    bool repeated = is_handed_up(fs, seq), last;
    struct seqmap_entry *handed = seqmap_put(&fs->handed_up, seq);
    handed->b = x->now;
    enum store_rc rc = subject_expired(fs, m->subject, seq, repeated, &last);
    struct store_msg again;
    if (rc == STORE_OK)
        rc = block_message(b, seq, &again); /* looking for the last may have moved the bytes */
    if (rc == STORE_OK && fs->hooks.expired != NULL)
        fs->hooks.expired(fs->hooks.ctx, &again, why, last);
    due_at(x, x->now + HAND_AGAIN);
    return rc == STORE_NOT_FOUND ? STORE_OK : rc;
}

/* Then it is due again two seconds after that. */
static bool handed_lately(struct expire_run *x, uint64_t seq)
{
    const struct seqmap_entry *e = seqmap_get(&x->fs->handed_up, seq);
    bool lately = e != NULL && x->now - e->b < HAND_AGAIN;
    if (lately)
        due_at(x, e->b + HAND_AGAIN);
    return lately;
}

/* The first live sequence at or above seq; 0 when there is none. */
static uint64_t next_live(const struct file_store *fs, uint64_t seq)
{
    uint64_t first, last;
    for (size_t i = block_position(fs, seq); i < fs->block_count; i++) {
        if (block_find_live_range(fs->blocks[i], seq, &first, &last))
            return first;
    }
    return 0;
}

static bool block_goes_whole(const struct expire_run *x, const struct block *b, int64_t cutoff,
                             uint64_t spared)
{
    return x->whole_blocks && !is_last(b) && b->last < spared && b->last_ts <= cutoff &&
           (!x->fs->limits.allow_ttl || (b->ttls == 0 && x->fs->ttl_counts_known));
}

/* Removes from the front, in order, up to the end of the range or else the first message that is too young.
 */
static enum store_rc expire_age(struct expire_run *x)
{
    struct file_store *fs = x->fs;
    int64_t age = fs->limits.max_age_ns;
    int64_t cutoff = x->now < INT64_MIN + age ? INT64_MIN : x->now - age;
    uint64_t spared = fs->hooks.spared_from != NULL ? fs->hooks.spared_from(fs->hooks.ctx) : UINT64_MAX;
    size_t waiting = 0;
    bool passed = false; /* a message that is not exempt stays for now, so age_from must not advance */
    uint64_t seq = fs->first > fs->age_from ? fs->first : fs->age_from;
    if (x->range != NULL && x->range->from > seq) {
        seq = x->range->from;
        passed = true;
        due_at(x, x->now); /* the call that skipped the young messages knew when they are due */
    }
    for (; x->left > 0 && waiting < WAITING_MAX && (seq = next_live(fs, seq)) != 0; seq++) {
        struct block *b = block_of(fs, seq);
        struct store_msg m;
        enum store_rc rc = STORE_OK;
        if (handed_lately(x, seq)) {
            waiting++;
        } else if (block_goes_whole(x, b, cutoff, spared)) {
            seq = b->last;
            rc = fs_drop_block(fs, b);
        } else if ((rc = block_message(b, seq, &m)) != STORE_OK) {
            passed = true; /* it is damaged, and may be repaired */
        } else if (x->range == NULL ? m.ts > cutoff || seq >= spared : seq >= x->range->below) {
            due_at(x, time_after(m.ts, age));
            break;
        } else if (x->range != NULL && m.ts > cutoff) {
            due_at(x, time_after(m.ts, age));
            x->range->from = seq + 1;
            x->left--;
            passed = true;
        } else if (!msg_outlives_max_age(m.hdr, fs->limits.allow_ttl, fs->limits.marker_ttl_ns > 0)) {
            rc = let_go(x, b, &m, STORE_EXPIRED_AGE);
            passed |= fs->limits.marker_ttl_ns > 0;
        } else if (waiting == 0 && !passed) {
            fs->age_from = seq + 1;
        }
        if (rc != STORE_OK && rc != STORE_NOT_FOUND)
            return rc;
    }
    if (x->left == 0 || waiting >= WAITING_MAX)
        x->resume = x->left == 0 ? x->now : x->now + WAITING_NS;
    return STORE_OK;
}

static enum store_rc expire_ttl(struct expire_run *x)
{
    struct file_store *fs = x->fs;
    while (fs->ttl.count > 0 && fs->ttl.items[0].at <= x->now) {
        struct due e = fs->ttl.items[0];
        struct block *b = block_of(fs, e.seq);
        struct store_msg m;
        if (x->left == 0) {
            x->resume = x->now;
            return STORE_OK;
        }
        due_heap_pop(&fs->ttl);
        due_heap_shrink(&fs->ttl);
        if (b == NULL || !block_is_live(b, e.seq))
            continue;
        unsigned generation = fs->generation;
        enum store_rc rc = block_message(b, e.seq, &m);
        if (rc == STORE_OK && !handed_lately(x, e.seq))
            rc = let_go(x, b, &m, STORE_EXPIRED_TTL);
        if (rc == STORE_OK && fs->limits.marker_ttl_ns > 0 && !ttl_add(fs, x->now + HAND_AGAIN, e.seq))
            rc = STORE_NO_MEMORY;
        if (rc != STORE_OK && rc != STORE_NOT_FOUND) {
            if (fs->generation == generation)     /* else a reload has rebuilt it */
                (void)due_heap_push(&fs->ttl, e); /* into the room that it has just left */
            return rc;
        }
    }
    if (fs->ttl.count > 0)
        due_at(x, fs->ttl.items[0].at);
    return STORE_OK;
}

enum store_rc fs_expire_old(struct file_store *fs, int64_t now)
{
    struct expire_run x = {.fs = fs,
                           .now = now,
                           .left = SIZE_MAX,
                           .deadline = UINT64_MAX,
                           .due = STORE_TIME_NONE,
                           .whole_blocks = true};
    return expire_age(&x);
}

uint64_t fs_age_bound(struct store *s, int64_t cutoff)
{
    struct file_store *fs = fs_of(s);
    uint64_t seq = fs->first > fs->age_from ? fs->first : fs->age_from;
    for (; !fs->closed && (seq = next_live(fs, seq)) != 0; seq++) {
        struct block *b = block_of(fs, seq);
        struct store_msg m;
        bool old = !is_last(b) && b->last_ts <= cutoff;
        enum store_rc rc = old ? STORE_EOF : block_message(b, seq, &m);
        if (rc == STORE_OK && m.ts > cutoff)
            return seq;
        if (rc != STORE_OK && rc != STORE_NOT_FOUND) /* the block is old, or cannot be read */
            seq = b->last;
    }
    return fs->last + 1;
}

enum store_rc fs_expire(struct store *s, int64_t now, struct store_age_range *range, size_t max,
                        int64_t *next_due)
{
    struct file_store *fs = fs_of(s);
    *next_due = STORE_TIME_NONE;
    if (fs->closed)
        return STORE_CLOSED;
    if (fs->failed != STORE_OK)
        return fs->failed;
    if (fs_apply_limits(fs, max)) {
        *next_due = now;
        return STORE_OK;
    }
    struct expire_run x = {.fs = fs,
                           .now = now,
                           .left = max,
                           .deadline = budget_deadline(max),
                           .due = STORE_TIME_NONE,
                           .resume = STORE_TIME_NONE,
                           .whole_blocks =
                               max == STORE_AT_ONCE && range == NULL && fs->limits.marker_ttl_ns <= 0,
                           .range = range};
    enum store_rc rc = fs->limits.max_age_ns > 0 ? expire_age(&x) : STORE_OK;
    if (rc == STORE_OK && fs->limits.allow_ttl)
        rc = expire_ttl(&x);
    if (rc == STORE_OK && x.resume == STORE_TIME_NONE)
        rc = fs_record_removals(fs);
    if (rc != STORE_OK)
        due_at(&x, now); /* what could not go is to be tried again */
    if (fs->msg_count == 0)
        seqmap_free(&fs->handed_up);
    if (x.due != STORE_TIME_NONE)
        *next_due = x.due < now + CHECK_MIN_NS ? now + CHECK_MIN_NS : x.due;
    if (rc == STORE_OK && x.resume != STORE_TIME_NONE)
        *next_due = x.resume;
    fs_limit_backlog(fs);
    return rc;
}
