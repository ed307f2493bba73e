#include "tier/members.h"

#include "base/must.h"
#include "tier/tier_private.h"

#include <inttypes.h>
#include <stdio.h>

struct member_check {
    struct tier_job job;
    size_t count;
    uint64_t ids[];
};

/* Builds the key of the object by which a server shows that it uses this bucket (members.h). The server's ID
 * may have any bytes, so it is written in hex. Release 0.6.0 expects the suffix ".3". */
static void format_server_marker_key(uint64_t id, char key[BUCKET_KEY_MAX])
{
    struct byte_reader bytes = byte_reader_of(slice_make(&id, sizeof id));
    snprintf(key, BUCKET_KEY_MAX, "midge.servers/%016" PRIx64 ".3", take_u64(&bytes));
}

void tier_service_set_member(struct tier_service *s, uint64_t id)
{
    atomic_store(&s->member, id);
}

static bool find_marker(struct tier_service *s, uint64_t id, bool *found, struct bucket_error *e)
{
    char key[BUCKET_KEY_MAX];
    format_server_marker_key(id, key);
    return service_find(s, key, found, e);
}

bool members_announce(struct tier_service *s, struct bucket_error *e)
{
    uint64_t id = atomic_load(&s->member);
    char key[BUCKET_KEY_MAX];
    format_server_marker_key(id, key);
    return id == 0 || service_put(s, key, SLICE_LIT("midge\n"), e);
}

/* Checks that this server's own marker is still in the bucket. Returns false, with the reason, if it is
 * missing or the request fails. */
bool members_watch(struct tier_service *s, struct bucket_error *e)
{
    bool found;
    return find_marker(s, atomic_load(&s->member), &found, e) &&
           (found ||
            bucket_fail(e, "this server's marker is gone, so the tier is not mounted or was emptied"));
}

static bool equals_known_members(const struct tier *t, const uint64_t *ids, size_t count)
{
    return !t->members.ids.failed &&
           slice_eq(buf_view(&t->members.ids), slice_make(ids, count * sizeof *ids));
}

void tier_set_members(struct tier *t, const uint64_t *ids, size_t count)
{
    if (t == NULL || count == 0 || equals_known_members(t, ids, count))
        return;
    buf_free(&t->members.ids);
    buf_bytes(&t->members.ids, ids, count * sizeof *ids);
    t->members.share_bucket = false;
}

static bool find_markers(struct tier_job *job)
{
    struct member_check *c = (struct member_check *)job;
    for (const uint64_t *id = c->ids; id < c->ids + c->count; id++) {
        bool found;
        if (!find_marker(job->tier->service, *id, &found, &job->error))
            return false;
        if (!found)
            return bucket_fail(&job->error, "the tier is not shared with peer %.8s, or does not work there",
                               (const char *)id);
    }
    return true;
}

static void check_done(struct tier_job *job)
{
    struct member_check *c = (struct member_check *)job;
    struct tier *t = job->tier;
    t->members.checking = false;
    if (!t->closed && equals_known_members(t, c->ids, c->count)) {
        t->members.share_bucket = job->ok;
        tier_record_outcome(t, TIER_SHARING, job->ok ? NULL : job->error.text);
    }
    free(c);
}

void tier_members_turn(struct tier *t)
{
    struct tier_members *m = &t->members;
    if (!t->view.replicated || !t->settings.on || !tier_is_writer(t)) {
        t->troubles[TIER_SHARING].backoff = (struct backoff){0};
        return;
    }
    if (m->share_bucket || m->checking || m->ids.len == 0 ||
        !tier_is_time(t, t->troubles[TIER_SHARING].backoff.retry_at))
        return;
    struct member_check *c = must_malloc(sizeof *c + m->ids.len);
    *c = (struct member_check){{.work = find_markers, .done = check_done},
                               .count = m->ids.len / sizeof c->ids[0]};
    memcpy(c->ids, m->ids.ptr, m->ids.len);
    m->checking = true;
    tier_start_job(t, &c->job, false);
}
