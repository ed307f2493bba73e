/* Recovery and recall, the two operations that bring a stream back from the bucket. A recovered stream adopts
 * the manifest of a checkpoint, and downloads nothing else. A stream whose tier is turned off recalls its
 * messages, newest first, through the Raft log. */
#include "store/prepend.h"
#include "base/must.h"
#include "tier/tier_private.h"

/* ---- recovery ---- */

struct adoption {
    struct tier_job job;
    struct tier_origin origin;
    bool read_only;
    struct tier_claim claim;
    struct byte_buf fields; /* The fields of the TIER_ADOPT record. */
};

/* Removes the messages of an unfinished atomic batch from the manifest, because a recovery must not end
 * within one. Returns false on allocation failure. */
static bool drop_open_batch(struct manifest *m)
{
    uint64_t first = m->uploaded - m->open_batch + 1;
    for (size_t i = manifest_position(m, first); i < m->count; i++) {
        struct tier_segment *s = m->segments[i];
        const struct store_range open = {max_u64(first, s->first), s->last};
        if (!segment_add_dead(s, open))
            return false;
        fold_note_removed_range(m, SLICE_EMPTY, open);
        manifest_recount(m, s);
    }
    m->open_batch = 0;
    return true;
}

/* Turns the checkpoint's manifest into that of the recovered stream, and encodes it in a->fields. The
 * checkpoint was encoded before its own upload was announced, so its name is filled in here. */
static bool build_adopted_manifest(struct adoption *a, struct checkpoint *c)
{
    struct manifest *m = &c->manifest;
    struct tier_segment *s;
    manifest_reserve(m, 3 + TIER_WAVE_MAX);
    memcpy(m->prefix, a->claim.prefix, sizeof m->prefix);
    manifest_discard(m, &m->checkpoint, false);
    m->checkpoint = a->origin.checkpoint;
    m->version = m->checkpoint.version;
    manifest_branch(m, a->claim.recoveries, a->claim.owner);
    m->standing = a->read_only ? TIER_READER : TIER_WRITER;
    m->borrowed = m->version;
    m->evicted = m->confirmed = m->uploaded;
    while (fold_next(m, atomic_load(&a->job.tier->service->subject_bytes), &s) == STORE_OK)
        continue; /* A manifest of release 0.3.0 may not fit a Raft entry otherwise. */
    if (!drop_open_batch(m))
        return false;
    buf_u8(&a->fields, 0);
    buf_counted(&a->fields, c->facts);
    manifest_encode(m, &a->fields);
    return !a->fields.failed;
}

/* The checkpoint must have the stream's own account and name, so no account can adopt another's objects. */
static bool fetch_checkpoint(struct tier_job *job)
{
    struct adoption *a = (struct adoption *)job;
    const struct tier *t = job->tier;
    char *prefix = a->claim.prefix, key[BUCKET_KEY_MAX];
    SCOPED_BUF object = {0};
    struct checkpoint c = {0};
    tier_prefix(t->options.account, t->options.stream, a->origin.id, prefix);
    if (a->origin.prefix[0] != '\0')
        memcpy(prefix, a->origin.prefix, TIER_PREFIX_MAX);
    tier_key(prefix, a->origin.checkpoint, key);
    env_random(t->service->env, &c.manifest.subjects.seed, sizeof c.manifest.subjects.seed);
    bool found = service_get(t->service, key, 0, CHECKPOINT_MAX, &object, &job->error);
    enum store_rc rc = found ? checkpoint_decode(&t->service->keys, buf_view(&object), &c) : STORE_NOT_FOUND;
    bool foreign = rc == STORE_OK &&
                   (!slice_eq(c.account, t->options.account) || !slice_eq(c.stream, t->options.stream));
    if (foreign)
        rc = STORE_INVALID;
    if (rc == STORE_OK &&
        (c.manifest.uploaded != a->origin.last || c.manifest.version >= a->origin.checkpoint.version))
        rc = STORE_BAD_SEQUENCE;
    if (found && rc != STORE_OK)
        bucket_fail(&job->error, "%s: %s", key, foreign ? TIER_FOREIGN_TEXT : tier_stored_error(rc));
    else if (!found && job->error.absent)
        bucket_fail(&job->error, "%s: " TIER_ABSENT_TEXT, key);
    a->claim.recoveries = c.manifest.recoveries;
    bool ok =
        rc == STORE_OK && (a->read_only || claim_seize(t->service, &a->claim, &job->error)) &&
        (build_adopted_manifest(a, &c) || bucket_fail(&job->error, "%s", store_rc_text(STORE_NO_MEMORY)));
    checkpoint_free(&c);
    return ok;
}

static void checkpoint_fetched(struct tier_job *job)
{
    struct adoption *a = (struct adoption *)job;
    struct tier *t = job->tier;
    t->adopting = false;
    if (t->view.leads) {
        tier_record_outcome(t, TIER_READING, job->ok ? NULL : job->error.text);
        t->options.hooks.ready(t->options.hooks.ctx);
    }
    if (t->view.leads && job->ok && tier_is_recovering(t)) {
        struct byte_buf record = tier_record_begin(&t->manifest, TIER_ADOPT);
        buf_slice(&record, buf_view(&a->fields));
        tier_propose(t, &record);
    }
    buf_free(&a->fields);
    free(a);
}

void tier_adopt_step(struct tier *t)
{
    if (t->adopting || !tier_may_propose(t) || !tier_is_time(t, t->troubles[TIER_READING].backoff.retry_at))
        return;
    struct adoption *a = must_malloc(sizeof *a);
    *a = (struct adoption){{.work = fetch_checkpoint, .done = checkpoint_fetched},
                           .origin = t->settings.origin,
                           .read_only = t->settings.read_only || atomic_load(&t->service->read_only),
                           .claim.owner = tier_owner_token(t)};
    t->adopting = true;
    tier_start_job(t, &a->job, false);
}

/* ---- recalling: the leader ---- */

enum { RECALL_BYTES = 4 << 20 };

/* The newest remote messages, in descending order. */
struct recall {
    uint64_t evicted; /* manifest.evicted when the gathering began. */
    uint64_t from;    /* `messages` has all remote messages from this sequence on. */
    uint64_t bytes;
    struct byte_buf messages;
};

void tier_recall_abandon(struct tier *t)
{
    if (t->leading.recall != NULL)
        buf_free(&t->leading.recall->messages);
    free(t->leading.recall);
    t->leading.recall = NULL;
}

static enum store_rc gather_recall_messages(struct tier *t, struct recall *r)
{
    struct tier_hit hit;
    struct store_msg m;
    enum store_rc rc;
    while ((rc = tier_find_last(t, STORE_ALL, (struct store_range){1, r->from - 1}, &hit)) == STORE_OK) {
        uint64_t size = index_size(hit.segment->index, hit.entry);
        if (r->bytes > 0 && (r->bytes + size > RECALL_BYTES || r->from - hit.entry->seq > STORE_PREPEND_GAP))
            return STORE_OK;
        rc = tier_want_backward(t, hit.segment, hit.entry, &m);
        if (rc != STORE_OK)
            return rc;
        buf_uv(&r->messages, m.seq);
        buf_sv(&r->messages, m.ts);
        buf_counted(&r->messages, m.subject);
        buf_counted(&r->messages, m.hdr);
        buf_counted(&r->messages, m.data);
        r->bytes += size;
        r->from = m.seq;
    }
    r->from = rc == STORE_EOF ? 1 : r->from;
    return rc == STORE_EOF ? STORE_OK : rc;
}

/* A recall must not fill the disk that other streams use. */
static bool fits_disk(const struct tier *t)
{
    int64_t limit = atomic_load(t->service->disk_limit), remote = (int64_t)t->manifest.remote_bytes;
    return limit < 0 || remote == 0 ||
           atomic_load(t->service->disk_used) - tier_service_cached(t->service) + remote <= limit;
}

const char *tier_recall_obstacle(const struct tier *t)
{
    return t->incomplete > 0
               ? "cannot turn its tier off before it has checked the objects that its disk needs"
               : "cannot turn its tier off: " TIER_NO_ROOM_TEXT;
}

/* Decides whether a recall (the download of all remote messages after tiering is turned off) has to wait for
 * disk space or for an inspection. While it waits the tier stays on, because without uploads new messages
 * would fill the disk for good. */
void tier_review_recall(struct tier *t, bool leads)
{
    bool is_off = !t->settings.on || t->recall_waits;
    bool waits = leads && is_off && t->settings.is_possible && (!fits_disk(t) || t->incomplete > 0);
    if (waits == t->recall_waits)
        return;
    tier_step_down(t);
    t->settings.on = t->recall_waits = waits;
    t->changes++;
    if (!waits)
        return;
    /* Clear the failure that has_room may have recorded for the same obstacle. */
    t->troubles[TIER_SAVING].backoff = (struct backoff){0};
    tier_log(t, 2, "%s", tier_recall_obstacle(t));
}

static bool has_room(struct tier *t)
{
    if (!tier_is_time(t, t->troubles[TIER_SAVING].backoff.retry_at))
        return false;
    if (fits_disk(t))
        return true;
    tier_record_outcome(t, TIER_SAVING, TIER_NO_ROOM_TEXT);
    return false;
}

static void propose_next_recall(struct tier *t)
{
    const struct manifest *m = &t->manifest;
    if (t->leading.recall != NULL && t->leading.recall->evicted != m->evicted)
        tier_recall_abandon(t);
    struct recall *r = t->leading.recall;
    if (r == NULL) {
        r = t->leading.recall = must_calloc(1, sizeof *r);
        *r = (struct recall){.evicted = m->evicted, .from = m->evicted + 1};
    }
    enum store_rc rc = gather_recall_messages(t, r);
    if (rc != STORE_OK && rc != STORE_AGAIN)
        tier_record_outcome(t, TIER_SAVING, store_rc_text(rc));
    if (rc != STORE_OK)
        return;
    struct byte_buf record = tier_record_begin(m, TIER_RECALL);
    buf_uv(&record, r->from);
    buf_slice(&record, buf_view(&r->messages));
    record.failed |= r->messages.failed;
    tier_recall_abandon(t);
    tier_propose(t, &record);
}

bool tier_recall_step(struct tier *t)
{
    const struct manifest *m = &t->manifest;
    bool retired = m->uploaded == m->evicted && (m->modern || m->version == 0);
    if (t->view.outdated) {
        tier_turn_in(t, NS_PER_SECOND);
        return false;
    }
    if (retired && m->evicted == 0)
        return true;
    if (!tier_may_propose(t) || !has_room(t))
        return false;
    if (retired) {
        propose_next_recall(t);
        return false;
    }
    struct byte_buf record = tier_record_begin(m, TIER_RETIRE);
    buf_u8(&record, true);
    tier_propose(t, &record);
    return false;
}

/* ---- recalling: every replica ---- */

static struct store_msg take_message(struct byte_reader *r)
{
    struct store_msg m = {.seq = take_uv(r)};
    m.ts = take_sv(r);
    m.subject = take_counted(r);
    m.hdr = take_counted(r);
    m.data = take_counted(r);
    return m;
}

enum store_rc tier_recall_store(struct tier *t, struct byte_reader fields)
{
    uint64_t from = take_uv(&fields), above = t->manifest.evicted + 1;
    size_t count = 0;
    for (struct byte_reader r = fields; reader_left(&r) > 0; count++) {
        uint64_t seq = take_message(&r).seq;
        if (r.bad || seq < from || seq >= above)
            return STORE_BAD_STATE;
        above = seq;
    }
    struct store_msg *list = calloc(count + 1, sizeof *list);
    if (list == NULL)
        return STORE_NO_MEMORY;
    size_t first = count;
    while (reader_left(&fields) > 0) {
        const struct store_msg m = take_message(&fields);
        const struct tier_segment *s = manifest_find(&t->manifest, m.seq);
        if (s != NULL &&
            (s->folded ? segment_may_have(s, m.seq) && m.seq >= fold_cut_of(&t->manifest, m.subject)
                       : segment_is_live(s, segment_row(s, m.subject), m.seq)))
            list[--first] = m;
    }
    enum store_rc rc = first < count ? store_prepend(t->local, list + first, count - first) : STORE_OK;
    free(list);
    return rc;
}
