#include "jetstream/stream/unmatched.h"

#include "base/must.h"
#include "jetstream/stream/policy.h"
#include "jetstream/stream/stream_private.h"

#include <stdlib.h>

void unmatched_add_unconsumed_subject(struct unmatched_jobs *u, slice subject)
{
    if (u->count == UNMATCHED_SUBJECTS || subject.len > UNMATCHED_SUBJECT_MAX)
        return;
    for (size_t i = 0; i < u->count; i++) {
        if (slice_eq_str(subject, u->subjects[i]))
            return;
    }
    u->subjects[u->count++] = must_copy_as_string(subject.ptr, subject.len);
}

void unmatched_free(struct unmatched_jobs *u)
{
    while (u->count > 0)
        free(u->subjects[--u->count]);
}

void unmatched_check_oldest_message(struct stream *s)
{
    struct consumer_registry *m = &s->consumer_registry;
    struct unmatched_jobs *u = &m->unmatched;
    const uint64_t filters = m->workers + m->copiers;
    struct store_state st;
    slice subject;
    u->is_reading = false;
    store_state(s->store, &st);
    if (st.msgs == 0 || (st.first == u->checked_seq && filters == u->checked_filters) ||
        u->count == UNMATCHED_SUBJECTS)
        return;
    const enum store_rc rc = store_subject_at(s->store, st.first, &subject);
    u->is_reading = rc == STORE_AGAIN;
    if (rc != STORE_OK)
        return;
    u->checked_seq = st.first;
    u->checked_filters = filters;
    if (!registry_has_interest(m, subject))
        unmatched_add_unconsumed_subject(u, subject);
}

/* Forgets the subjects that now have a consumer or no messages. Fills `jobs` with the counts of the rest. */
static void recheck_subjects_without_consumer(struct stream *s, uint64_t jobs[UNMATCHED_SUBJECTS])
{
    struct unmatched_jobs *u = &s->consumer_registry.unmatched;
    size_t kept = 0;
    for (size_t i = 0; i < u->count; i++) {
        const slice subject = slice_str(u->subjects[i]);
        struct store_subject_state on;
        if (registry_has_interest(&s->consumer_registry, subject) ||
            store_subject_state(s->store, subject, &on) != STORE_OK) {
            free(u->subjects[i]);
            continue;
        }
        jobs[kept] = on.msgs;
        u->subjects[kept++] = u->subjects[i];
    }
    u->count = kept;
}

void stream_each_subject_without_consumer(struct stream *s,
                                          void (*fn)(void *ctx, slice subject, uint64_t jobs), void *ctx)
{
    struct unmatched_jobs *u = &s->consumer_registry.unmatched;
    uint64_t jobs[UNMATCHED_SUBJECTS];
    if (s->config.retention != RETENTION_WORKQUEUE || stream_has_unopened(s))
        return;
    if (u->count == UNMATCHED_SUBJECTS) /* If the list is full, drop obsolete subjects to make room. */
        recheck_subjects_without_consumer(s, jobs);
    unmatched_check_oldest_message(s);
    recheck_subjects_without_consumer(s, jobs);
    for (size_t i = 0; i < u->count; i++)
        fn(ctx, slice_str(u->subjects[i]), jobs[i]);
}
