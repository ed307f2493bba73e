/* Deletes the objects that the manifest lists as garbage.
 *
 * An object goes once the checkpoint no longer names it. It is deleted a second time after BUCKET_LATE_NS, in
 * case a put that was reported as failed has completed since. Only then is it forgotten. */
#include "tier/tier_private.h"

#define FORGET_TOGETHER (30 * TIER_SECOND)

enum { BATCH = 64, DELETIONS = 2 };

struct deletion {
    struct tier_job job;
    char prefix[TIER_PREFIX_MAX];
    struct tier_claim claim;
    size_t count, done;
    struct {
        struct tier_object object;
        size_t position;
    } items[BATCH];
};

static bool delete_objects(struct tier_job *job)
{
    struct deletion *d = (struct deletion *)job;
    char key[BUCKET_KEY_MAX];
    if (!service_check_claim(job->tier->service, &d->claim, &job->error))
        return false;
    for (; d->done < d->count; d->done++) {
        tier_key(d->prefix, d->items[d->done].object, key);
        if (!service_remove(job->tier->service, key, &job->error))
            return false;
    }
    return true;
}

static void deletion_done(struct tier_job *job)
{
    struct deletion *d = (struct deletion *)job;
    struct tier *t = job->tier;
    const struct manifest *m = &t->manifest;
    t->deleting = false;
    t->leading.collect_at = 0;
    for (size_t i = 0; i < d->done && d->items[i].position < m->garbage_count; i++) {
        struct tier_garbage *g = &m->garbage[d->items[i].position];
        if (g->object.version == d->items[i].object.version && g->object.nonce == d->items[i].object.nonce) {
            g->deletions++;
            g->deleted_at = t->view.now;
        }
    }
    if (t->view.leads)
        tier_note(t, TIER_DELETING, job->ok ? NULL : job->error.text);
    free(d);
}

/* Fills the batch, and sets the time of the next look. */
static void choose(struct tier *t, struct deletion *d)
{
    const struct manifest *m = &t->manifest;
    t->leading.collect_at = TIER_NEVER;
    t->leading.collected = t->saving.saved_version;
    for (size_t i = 0; i < m->garbage_count && d->count < BATCH; i++) {
        const struct tier_garbage *g = &m->garbage[i];
        int64_t at = g->deletions == 0 ? 0 : g->deleted_at + BUCKET_LATE_NS;
        if (g->deletions >= DELETIONS || (m->checkpoint.version != 0 && m->checkpoint_of < g->since))
            continue;
        if (at <= t->view.now) {
            d->items[d->count].object = g->object;
            d->items[d->count++].position = i;
        } else if (at + FORGET_TOGETHER < t->leading.collect_at) {
            t->leading.collect_at = at + FORGET_TOGETHER;
        }
    }
    (void)tier_is_time(t, t->leading.collect_at);
}

static void start_deletion(struct tier *t)
{
    struct deletion *d = calloc(1, sizeof *d);
    if (d == NULL) {
        tier_note(t, TIER_DELETING, store_rc_text(STORE_NO_MEMORY));
        return;
    }
    choose(t, d);
    t->deleting = d->count > 0;
    if (!t->deleting) {
        free(d);
        return;
    }
    memcpy(d->prefix, t->manifest.prefix, sizeof d->prefix);
    d->claim = tier_claim_of(&t->manifest);
    d->job = (struct tier_job){.work = delete_objects, .done = deletion_done};
    tier_start_job(t, &d->job, false);
}

void tier_collect_garbage(struct tier *t)
{
    const struct manifest *m = &t->manifest;
    size_t finished = 0;
    if (m->garbage_count == 0 || m->borrowed > 0 || t->deleting || t->saving.saved_version < m->version ||
        !tier_may_propose(t))
        return;
    if (!service_may_delete(t->service)) {
        tier_turn_in(t, TIER_SECOND);
        return;
    }
    while (finished < m->garbage_count && m->garbage[finished].deletions >= DELETIONS)
        finished++;
    if (finished > 0) {
        struct byte_buf record = tier_record_begin(m, TIER_FORGET);
        buf_uv(&record, finished);
        tier_propose(t, &record);
    } else if ((t->leading.collected != m->version || tier_is_time(t, t->leading.collect_at)) &&
               tier_is_time(t, t->troubles[TIER_DELETING].backoff.retry_at)) {
        start_deletion(t);
    }
}
