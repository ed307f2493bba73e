/* Lists the subjects of a stream with folded segments, whose per-subject counts are not kept in memory. A
 * *census* collects the matches of one filter, segment by segment, and is kept for the next page or request.
 * After a removal it begins again, but only once for each result, so that it ends while a limit keeps
 * removing messages. */
#include "tier/tier_private.h"

#include "base/must.h"
#include "base/turn_work.h"

#define CENSUS_TTL_NS (30 * NS_PER_SECOND)
#define ABANDONED_AFTER_NS \
    (2 * NS_PER_SECOND) /* A census counts as abandoned after this time without a call. */

enum { SUBJECTS_MAX = 500000 }; /* The most subjects in all censuses of a stream together. */

struct census {
    struct census *next;
    struct subject_index *remote;
    uint64_t through;  /* `remote` covers the messages up to this sequence. */
    uint64_t removals; /* manifest.removals when the census began. */
    uint64_t requests; /* tier.requests when the census began. */
    /* The census has already been restarted once for the pending result, so further removals do not restart
     * it. */
    bool is_repeated;
    int64_t used_at;
    struct subject_index *all; /* `remote` merged with the local subjects, or NULL. */
    uint64_t reports;          /* tier.reports when `all` was made. */
    slice filter;
    uint8_t text[];
};

static void reset_census(struct census *c)
{
    TURN_EXEMPT(); /* SUBJECTS_MAX bounds it. */
    subject_index_free(c->remote);
    subject_index_free(c->all);
    c->remote = c->all = NULL;
    c->through = 0;
}

/* Frees the censuses (cached subject listings) that have been unused for CENSUS_TTL_NS, or all of them. */
void census_sweep(struct tier *t, bool all)
{
    for (struct census **link = &t->censuses, *c; (c = *link) != NULL;) {
        if (!all && !tier_is_time(t, c->used_at + CENSUS_TTL_NS)) {
            link = &c->next;
            continue;
        }
        *link = c->next;
        reset_census(c);
        free(c);
    }
}

/* Returns the cached counts for a filter, and creates them if need be. */
static struct census *census_of(struct tier *t, slice filter)
{
    struct census *c = t->censuses;
    filter = filter.len > 0 ? filter : SLICE_LIT(">");
    while (c != NULL && !slice_eq(c->filter, filter))
        c = c->next;
    if (c == NULL) {
        c = must_calloc(1, sizeof *c + filter.len);
        c->filter = slice_make(memcpy(c->text, filter.ptr, filter.len), filter.len);
        c->next = t->censuses;
        t->censuses = c;
    }
    return c;
}

static bool add_entry(void *loader, slice subject, struct subject_entry *e)
{
    return subject_loader_add(loader, subject, e);
}

static bool add_tally(void *loader, slice subject, const struct tier_tally *x)
{
    return add_entry(loader, subject,
                     &(struct subject_entry){.msgs = x->msgs, .first = x->first, .last = x->last});
}

static enum store_rc add_segment(struct tier *t, struct census *c, struct tier_segment *s,
                                 struct store_filter f)
{
    struct subject_loader loader = {.index = c->remote};
    enum store_rc rc =
        s->folded  ? (probe_may_match(t, s, f) ? probe_subjects(t, s, f, add_tally, &loader) : STORE_OK)
        : s->stale ? tier_want_index(t, s)
                   : STORE_OK;
    for (const struct tier_row *row = NULL;
         rc == STORE_OK && (row = segment_next_match(s, f, row)) != NULL;) {
        if (!add_tally(&loader, row->subject->item.key,
                       &(struct tier_tally){row->msgs, 0, row->first, row->last}))
            rc = STORE_NO_MEMORY;
    }
    subject_loader_end(&loader);
    return rc;
}

/* Returns true if all censuses together are within SUBJECTS_MAX. It first resets finished and abandoned ones
 * to make room. */
static bool has_room(struct tier *t, const struct census *own)
{
    uint64_t all = subject_index_count(own->remote);
    for (struct census *c = t->censuses; c != NULL; c = c->next) {
        uint64_t count = c != own && c->remote != NULL ? subject_index_count(c->remote) : 0;
        if (count > 0 && all + count > SUBJECTS_MAX &&
            (c->all != NULL || own->used_at - c->used_at > ABANDONED_AFTER_NS))
            reset_census(c);
        else
            all += count;
    }
    return all <= SUBJECTS_MAX;
}

static void load_ahead(struct tier *t, size_t i, struct store_filter f)
{
    struct tier_segment *s;
    for (size_t end = i + PROBES_AHEAD; i < end && (s = remote_at(t, i)) != NULL; i++) {
        if (s->folded && s->layout.summary_len > 0 && probe_may_match(t, s, f))
            (void)probe_subjects(t, s, f, NULL, NULL);
    }
}

static enum store_rc complete_census(struct tier *t, struct census *c, bool any_age)
{
    /* The work is bounded by the memory budget for per-subject rows and by the number of downloads in
     * flight. */
    TURN_EXEMPT();
    const struct manifest *m = &t->manifest;
    const struct store_filter f = {.subjects = &c->filter, .count = 1};
    struct tier_segment *s = manifest_find(m, c->through);
    int64_t now = env_mono_ns(t->service->env);
    bool is_abandoned = (now - c->used_at > ABANDONED_AFTER_NS && t->loads == NULL) ||
                        t->troubles[TIER_READING].backoff.failures > 0 ||
                        (c->requests != t->requests && now - c->used_at > ABANDONED_AFTER_NS);
    bool is_merged = s != NULL && s->last > c->through;
    if (is_merged || c->through > m->split ||
        (c->removals != m->removals && !any_age && (!c->is_repeated || is_abandoned))) {
        c->is_repeated = c->remote != NULL && !is_abandoned;
        reset_census(c);
    }
    c->used_at = now;
    if (c->through == 0) {
        c->removals = m->removals;
        c->requests = t->requests;
    }
    uint8_t seed[16] = {0};
    put_u64(seed, m->subjects.seed);
    if (c->remote == NULL)
        c->remote = subject_index_new(seed);
    for (size_t i = manifest_position(m, c->through + 1); (s = remote_at(t, i)) != NULL; i++) {
        enum store_rc rc = has_room(t, c) ? add_segment(t, c, s, f) : STORE_TOO_MANY;
        if (rc == STORE_AGAIN)
            load_ahead(t, i + 1, f);
        else if (rc != STORE_OK && rc != STORE_TOO_MANY)
            reset_census(c);
        if (rc != STORE_OK)
            return rc;
        c->through = s->last;
    }
    c->is_repeated = false;
    return STORE_OK;
}

enum store_rc census_remote(struct tier *t, slice filter, struct subject_index **out)
{
    struct census *c = census_of(t, filter);
    enum store_rc rc = complete_census(t, c, true);
    *out = rc == STORE_OK ? c->remote : NULL;
    return rc;
}

static enum store_rc add_local(struct tier *t, struct census *c)
{
    TURN_EXEMPT(); /* The manifest and the local store must be read at one moment. */
    struct subject_index *parts[] = {c->remote, t->local->ops->index(t->local)};
    subject_index_free(c->all);
    c->all = subject_index_new_like(c->remote);
    c->reports = t->reports;
    bool ok = true;
    for (size_t i = 0; ok && i < 2 && parts[i] != NULL; i++) {
        struct subject_loader loader = {.index = c->all};
        ok = subject_index_match(parts[i], &c->filter, 1, add_entry, &loader);
        subject_loader_end(&loader);
    }
    if (!ok)
        reset_census(c);
    return ok ? STORE_OK : STORE_NO_MEMORY;
}

enum store_rc tier_index_for(struct store *s, slice filter, bool counts, bool begins,
                             struct subject_index **out)
{
    struct tier *t = tier_of(s);
    const struct manifest *m = &t->manifest;
    t->stalled = false;
    if (tier_awaits_eviction(t, 0) && !tier_may_read(t, 0))
        return STORE_AGAIN;
    if (m->folding.segments == 0 || m->remote_msgs == 0 || (!counts && m->folding.shift == 0)) {
        *out = tier_index(s);
        return *out == NULL && m->remote_msgs > 0 ? STORE_NO_MEMORY : STORE_OK;
    }
    struct census *c = census_of(t, filter);
    enum store_rc rc = begins || c->all == NULL ? complete_census(t, c, false) : STORE_OK;
    if (rc == STORE_OK && (c->all == NULL || (begins && c->reports != t->reports)))
        rc = add_local(t, c);
    c->used_at = env_mono_ns(t->service->env);
    *out = c->all;
    return rc;
}
