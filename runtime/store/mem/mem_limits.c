/* What a stream may hold, and for how long. The rules are those of the file store (spec/storage.md 11, 15.3).
 */
#include "store/mem/mem_private.h"
#include "store/msg_ttl.h"

#define CHECK_MIN_NS INT64_C(250000000)  /* the next check is not due sooner, unless work remains */
#define HAND_AGAIN   INT64_C(2000000000) /* an expired message that is still there is handed up again */
#define WAITING_MAX  8192                /* handed up and not removed yet: with more, expiry pauses */
#define WAITING_NS   INT64_C(5000000)
#define SWEEP_MIN    1024

/* ---- numbers and bytes ---- */

enum store_rc mem_check_new(struct mem_store *ms, const struct store_append *a, uint64_t size)
{
    const struct store_limits *l = &ms->limits;
    if (l->discard != STORE_DISCARD_NEW)
        return STORE_OK;
    const struct subject_entry *e = NULL;
    if (l->max_per_subject > 0 && ms->subjects != NULL && a->subject.len > 0)
        e = subject_index_find(ms->subjects, a->subject);
    bool subject_full = e != NULL && reaches_limit(l->max_per_subject, e->msgs);
    if (subject_full && l->discard_new_per_subject && !a->rollup)
        return STORE_MAX_PER_SUBJECT;
    if (reaches_limit(l->max_msgs, ms->msgs) && !subject_full)
        return STORE_MAX_MSGS;
    if (exceeds_limit(l->max_bytes, ms->bytes + size) &&
        (!subject_full || mem_size(pages_get(&ms->pages, e->first)) < size))
        return STORE_MAX_BYTES;
    return STORE_OK;
}

static bool over_totals(const struct mem_store *ms)
{
    return ms->limits.discard == STORE_DISCARD_OLD && ms->msgs > 0 &&
           (exceeds_limit(ms->limits.max_msgs, ms->msgs) || exceeds_limit(ms->limits.max_bytes, ms->bytes));
}

void mem_enforce(struct mem_store *ms)
{
    while (over_totals(ms))
        mem_remove_message(ms, ms->first, false);
}

static void trim_subject(struct mem_store *ms, uint64_t oldest, uint64_t msgs)
{
    for (uint64_t seq = oldest, newer; exceeds_limit(ms->limits.max_per_subject, msgs); seq = newer, msgs--) {
        newer = pages_get(&ms->pages, seq)->newer;
        mem_remove_message(ms, seq, false);
    }
}

void mem_enforce_subject(struct mem_store *ms, slice subject)
{
    const struct subject_entry *e = ms->subjects == NULL ? NULL : subject_index_find(ms->subjects, subject);
    if (e != NULL)
        trim_subject(ms, e->first, e->msgs);
}

/* The limit per subject walks from the front, and removes each message with too many newer ones. */
bool mem_apply_limits(struct mem_store *ms, size_t budget)
{
    for (; ms->totals_due && over_totals(ms); budget--) {
        if (budget == 0)
            return true;
        mem_remove_message(ms, ms->first, false);
    }
    ms->totals_due = false;
    for (uint64_t seq; ms->subjects_due != 0 && pages_next(&ms->pages, ms->subjects_due, &seq); budget--) {
        if (budget == 0)
            return true;
        const struct subject_entry *e =
            subject_index_find(ms->subjects, mem_subject(pages_get(&ms->pages, seq)));
        if (e != NULL && exceeds_limit(ms->limits.max_per_subject, e->msgs))
            mem_remove_message(ms, seq, false);
        ms->subjects_due = seq + 1;
    }
    ms->subjects_due = 0;
    return false;
}

/* ---- age and TTLs ---- */

static bool is_live(void *ctx, uint64_t seq)
{
    return pages_get(&((struct mem_store *)ctx)->pages, seq) != NULL;
}

void mem_ttl_sweep(struct mem_store *ms)
{
    due_heap_sweep(&ms->ttl, is_live, ms);
    ms->ttl_sweep_at = 2 * ms->ttl.count < SWEEP_MIN ? SWEEP_MIN : 2 * ms->ttl.count;
}

bool mem_ttl_reserve(struct mem_store *ms)
{
    if (ms->ttl.count >= ms->ttl_sweep_at)
        mem_ttl_sweep(ms);
    return due_heap_reserve(&ms->ttl, ms->ttl.count + 1);
}

/* Enter the TTLs of all messages, by their headers. */
static enum store_rc collect_ttls(struct mem_store *ms)
{
    for (uint64_t seq = ms->first; pages_next(&ms->pages, seq, &seq); seq++) {
        const struct mem_msg *m = pages_get(&ms->pages, seq);
        int64_t ttl = msg_ttl(mem_hdr(m));
        if (ttl <= 0)
            continue;
        if (!mem_ttl_reserve(ms))
            return STORE_NO_MEMORY;
        (void)due_heap_push(&ms->ttl, (struct due){msg_expires(m->ts, ttl), seq});
    }
    return STORE_OK;
}

struct check {
    struct mem_store *ms;
    int64_t now;
    size_t left; /* removals that this call may still do */
    int64_t due;
    int64_t resume; /* when to continue work that is due already; or STORE_TIME_NONE */
};

static void due_at(struct check *c, int64_t at)
{
    if (c->due == STORE_TIME_NONE || at < c->due)
        c->due = at;
}

/* Then it is due again two seconds after that. */
static bool handed_lately(struct check *c, uint64_t seq)
{
    const struct seqmap_entry *e = seqmap_get(&c->ms->handed_up, seq);
    bool lately = e != NULL && c->now - e->b < HAND_AGAIN;
    if (lately)
        due_at(c, e->b + HAND_AGAIN);
    return lately;
}

static bool is_handed_up(const struct mem_store *ms, uint64_t seq)
{
    return seqmap_get(&ms->handed_up, seq) != NULL;
}

/* Returns true if every message of the subject has been handed up. Both ends are tested first, so that a
 * subject is walked about once. */
static bool subject_expired(struct mem_store *ms, slice subject)
{
    struct store_subject_state st;
    if (mem_subject_state(&ms->base, subject, &st) != STORE_OK || st.msgs > ms->handed_up.count ||
        !is_handed_up(ms, st.first))
        return false;
    uint64_t seq = st.last;
    while (seq > st.first && is_handed_up(ms, seq))
        seq = pages_get(&ms->pages, seq)->older;
    return seq == st.first;
}

/* The message leaves: removed, or with subject delete markers handed to the owner. */
static void let_go(struct check *c, uint64_t seq, enum store_expire_why why)
{
    struct mem_store *ms = c->ms;
    c->left--;
    if (ms->limits.marker_ttl_ns <= 0) {
        mem_remove_message(ms, seq, false);
        return;
    }
    bool repeated = is_handed_up(ms, seq);
    struct seqmap_entry *handed = seqmap_put(&ms->handed_up, seq);
    handed->b = c->now;
    const struct mem_msg *m = pages_get(&ms->pages, seq);
    struct store_msg msg;
    mem_message(m, seq, &msg);
    bool last = (!repeated || m->newer == 0) && subject_expired(ms, msg.subject);
    if (ms->hooks.expired != NULL)
        ms->hooks.expired(ms->hooks.ctx, &msg, why, last);
    due_at(c, c->now + HAND_AGAIN);
}

/* Removes from the front, up to the end of the range or else the first message that is too young. */
static void expire_age(struct check *c, struct store_age_range *range)
{
    struct mem_store *ms = c->ms;
    int64_t age = ms->limits.max_age_ns, cutoff = c->now < INT64_MIN + age ? INT64_MIN : c->now - age;
    bool markers = ms->limits.marker_ttl_ns > 0, passed = false;
    uint64_t spared = ms->hooks.spared_from != NULL ? ms->hooks.spared_from(ms->hooks.ctx) : UINT64_MAX;
    size_t waiting = 0;
    uint64_t seq = ms->first > ms->age_from ? ms->first : ms->age_from;
    if (range != NULL && range->from > seq) {
        seq = range->from;
        passed = true;
        due_at(c, c->now); /* the call that skipped the young messages knew when they are due */
    }
    for (; c->left > 0 && waiting < WAITING_MAX && pages_next(&ms->pages, seq, &seq); seq++) {
        const struct mem_msg *m = pages_get(&ms->pages, seq);
        if (range == NULL ? m->ts > cutoff || seq >= spared : seq >= range->below) {
            due_at(c, time_after(m->ts, age));
            return;
        }
        if (range != NULL && m->ts > cutoff) {
            due_at(c, time_after(m->ts, age));
            range->from = seq + 1;
            c->left--;
            passed = true;
            continue;
        }
        if (msg_outlives_max_age(mem_hdr(m), ms->limits.allow_ttl, markers)) {
            ms->age_from = passed ? ms->age_from : seq + 1;
            continue;
        }
        passed |= markers; /* it stays until the owner removes it */
        if (handed_lately(c, seq))
            waiting++;
        else
            let_go(c, seq, STORE_EXPIRED_AGE);
    }
    if (c->left == 0 || waiting >= WAITING_MAX)
        c->resume = c->left == 0 ? c->now : c->now + WAITING_NS;
}

static void expire_ttl(struct check *c)
{
    struct mem_store *ms = c->ms;
    while (ms->ttl.count > 0 && ms->ttl.items[0].at <= c->now) {
        uint64_t seq = ms->ttl.items[0].seq;
        if (c->left == 0) {
            c->resume = c->now;
            return;
        }
        due_heap_pop(&ms->ttl);
        due_heap_shrink(&ms->ttl);
        if (!is_live(ms, seq))
            continue;
        if (!handed_lately(c, seq))
            let_go(c, seq, STORE_EXPIRED_TTL);
        if (ms->limits.marker_ttl_ns > 0)
            (void)due_heap_push(
                &ms->ttl, (struct due){c->now + HAND_AGAIN, seq}); /* in the room of the one just taken */
    }
    if (ms->ttl.count > 0)
        due_at(c, ms->ttl.items[0].at);
}

uint64_t mem_age_bound(struct store *s, int64_t cutoff)
{
    struct mem_store *ms = mem_of(s);
    uint64_t seq;
    return pages_not_older(&ms->pages, time_after(cutoff, 1), &seq) ? seq : ms->last + 1;
}

enum store_rc mem_expire(struct store *s, int64_t now, struct store_age_range *range, size_t max,
                         int64_t *next_due)
{
    struct mem_store *ms = mem_of(s);
    *next_due = now;
    if (mem_apply_limits(ms, max))
        return STORE_OK;
    struct check c = {.ms = ms, .now = now, .left = max, .due = STORE_TIME_NONE, .resume = STORE_TIME_NONE};
    if (ms->limits.max_age_ns > 0)
        expire_age(&c, range);
    if (ms->limits.allow_ttl)
        expire_ttl(&c);
    if (ms->msgs == 0)
        seqmap_free(&ms->handed_up);
    *next_due = c.due;
    if (c.due != STORE_TIME_NONE && c.due < now + CHECK_MIN_NS)
        *next_due = now + CHECK_MIN_NS;
    if (c.resume != STORE_TIME_NONE)
        *next_due = c.resume;
    return STORE_OK;
}

/* ---- new limits ---- */

static enum store_rc set_limits(struct mem_store *ms, const struct store_limits *l)
{
    mem_finish_limits(ms);
    struct store_limits old = ms->limits;
    ms->limits = *l;
    ms->age_from = 0;
    ms->totals_due = true;
    ms->subjects_due = ms->subjects != NULL && l->max_per_subject > 0 &&
                       (old.max_per_subject <= 0 || l->max_per_subject < old.max_per_subject);
    /* Messages that wait for a marker were put off; without markers they are due at their own time again.
     * Under another max_age they may not have expired. */
    bool waited = (l->marker_ttl_ns <= 0 || l->max_age_ns != old.max_age_ns) && ms->handed_up.count > 0;
    if (waited)
        seqmap_free(&ms->handed_up);
    if (!l->allow_ttl || waited)
        due_heap_free(&ms->ttl);
    return l->allow_ttl && (!old.allow_ttl || waited) ? collect_ttls(ms) : STORE_OK;
}

enum store_rc mem_update(struct store *s, const struct store_limits *l, slice, int64_t now, size_t budget,
                         struct store_cursor *c)
{
    struct mem_store *ms = mem_of(s);
    int64_t due = STORE_TIME_NONE;
    enum store_rc rc = c->count++ == 0 ? set_limits(ms, l) : STORE_OK;
    if (rc == STORE_OK && mem_apply_limits(ms, budget))
        return STORE_MORE;
    if (rc == STORE_OK && l->max_age_ns > 0)
        rc = mem_expire(s, now, NULL, budget, &due);
    return rc == STORE_OK && due == now && l->marker_ttl_ns <= 0 ? STORE_MORE : rc;
}
