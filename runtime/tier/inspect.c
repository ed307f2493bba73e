/* Checks that the objects of segments still exist, before an eviction or a take-over relies on them. The
 * upload may have happened months ago. The leader uploads a lost segment again if its disk has the
 * messages. */
#include "tier/tier_private.h"

#include "base/must.h"

enum { BATCH = 32 };

struct inspection {
    struct tier_job job;
    char prefix[TIER_PREFIX_MAX];
    /* The number of items, and the number of those that have been looked up in the bucket. */
    size_t count, done;
    struct {
        struct tier_object object;
        uint64_t first;
        bool found;
    } items[BATCH];
};

static bool find_objects(struct tier_job *job)
{
    struct inspection *x = (struct inspection *)job;
    char key[BUCKET_KEY_MAX];
    for (; x->done < x->count; x->done++) {
        tier_key(x->prefix, x->items[x->done].object, key);
        if (!service_find(job->tier->service, key, &x->items[x->done].found, &job->error))
            return false;
    }
    return true;
}

static void record_inspection(struct tier *t, struct tier_segment *s, bool found)
{
    bool is_news = s->lost == found;
    s->inspected_at = t->view.now;
    s->lost = !found;
    t->changes += is_news;
    if (is_news && tier_must_wait_for_lost_object(t, s))
        tier_log(t, 3, "%s", tier_format_lost_object_error(t, s));
    else if (is_news && tier_can_repair(t, s))
        tier_log(t, 2,
                 "has the sequences %llu to %llu only on its disks, because its tier has lost their object",
                 (unsigned long long)s->first, (unsigned long long)s->last);
}

static void inspection_done(struct tier_job *job)
{
    struct inspection *x = (struct inspection *)job;
    struct tier *t = job->tier;
    t->inspecting = false;
    for (size_t i = 0; t->view.leads && i < x->done; i++) {
        struct tier_segment *s = manifest_find(&t->manifest, x->items[i].first);
        if (s != NULL && tier_object_eq(s->object, x->items[i].object))
            record_inspection(t, s, x->items[i].found);
    }
    if (t->view.leads)
        tier_record_outcome(t, TIER_INSPECTING, job->ok ? NULL : job->error.text);
    if (t->view.leads && t->incomplete + t->uncompared > 0)
        t->options.hooks.ready(t->options.hooks.ctx);
    free(x);
}

bool tier_must_wait_for_lost_object(struct tier *t, const struct tier_segment *s)
{
    return s->lost && (t->settings.skip < s->first || t->settings.skip > s->last) &&
           tier_may_disk_lack_segment_msgs(t, s);
}

bool tier_can_repair(struct tier *t, const struct tier_segment *s)
{
    return s->lost && s->first > t->manifest.evicted && !tier_must_wait_for_lost_object(t, s) &&
           tier_local_gaps(t, (struct store_range){s->first, s->last}, NULL, NULL) > 0;
}

static bool is_inspected(const struct tier_segment *s, int64_t since)
{
    return s->msgs == 0 || (s->inspected_at != 0 && s->inspected_at >= since);
}

size_t tier_inspect(struct tier *t, size_t from, size_t to, int64_t since)
{
    const struct manifest *m = &t->manifest;
    while (from < to && is_inspected(m->segments[from], since))
        from++;
    if (from == to)
        tier_record_outcome(t, TIER_INSPECTING, NULL);
    if (from == to || t->inspecting || !tier_is_time(t, t->troubles[TIER_INSPECTING].backoff.retry_at))
        return from;
    struct inspection *x = must_malloc(sizeof *x);
    *x = (struct inspection){.job = {.work = find_objects, .done = inspection_done}};
    memcpy(x->prefix, m->prefix, sizeof x->prefix);
    for (size_t i = from; i < to && x->count < BATCH; i++) {
        x->items[x->count].object = m->segments[i]->object;
        x->items[x->count++].first = m->segments[i]->first;
    }
    t->inspecting = true;
    tier_start_job(t, &x->job, false);
    return from;
}
