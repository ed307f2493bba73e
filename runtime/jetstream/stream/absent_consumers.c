/* Keeps a retention sweep from taking an absent consumer for one that has finished.
 *
 * A sweep repeats the removals that a crash or an election has interrupted, by the positions of the present
 * consumers. Three facts record the cases in which those positions are not enough.
 *
 * FACT_WORKERS: The workers (ordinary consumers) of a work queue that is mirrored or sourced have changed. Up
 * to the fact's sequence, a message that only its mirror or source has acknowledged may have been waiting for
 * a worker that is gone.
 *
 * FACT_VOLATILE: A durable with mem_storage has lost its state in a restart. An interest stream keeps the
 * messages up to that restart for the consumer that replaces it.
 *
 * FACT_AWAITED: An interest stream was restored, and the consumers that it had at the backup are not all
 * back. It keeps the restored messages that no consumer takes. A new consumer with another deliver policy
 * than `all` may skip them, so it does not count as one that is back.
 *
 * FACT_AWAITED with the name UNASSIGNED: A replicated interest stream or work queue was restored with these
 * durables. Until the meta group has assigned them, only the server that received the backup has them.
 * Whichever replica leads keeps all messages of an interest stream meanwhile, and the restored jobs of a work
 * queue. It sweeps afterwards, because a backup can have an ack without the removal that follows it. */
#include "jetstream/stream/stream_private.h"

#include "jetstream/stream/restored.h"

#include <midge/subject.h>

/* ---- the digest of the consumers' filters ---- */

static bool has_skipping_worker(const struct consumer_registry *m)
{
    for (size_t i = 0; i < m->count; i++) {
        if (!consumer_is_copier(m->list[i]->config) && m->list[i]->config->deliver_policy != DELIVER_ALL)
            return true;
    }
    return false;
}

/* Returns whether the consumers that a FACT_AWAITED describes are back. */
static bool awaited_consumers_are_back(const struct stream *s, const struct fact *f)
{
    struct byte_reader r = byte_reader_of(f->value);
    struct store_state st;
    if (take_uv(&r) != s->consumer_registry.workers)
        return false;
    store_state(s->store, &st);
    return st.first > take_uv(&r) || !has_skipping_worker(&s->consumer_registry);
}

void absent_note_workers(struct stream *s)
{
    struct consumer_registry *m = &s->consumer_registry;
    uint8_t room[UV_MAX_BYTES];
    bool queue = s->config.retention == RETENTION_WORKQUEUE;
    enum fact_kind kind = queue ? FACT_WORKERS : FACT_AWAITED;
    const struct fact *f = facts_get(&s->facts, kind, SLICE_EMPTY);
    bool same = (f != NULL ? fact_number(f) : 0) == m->workers;
    bool outdated = queue ? m->copiers > 0 && !same : f != NULL && awaited_consumers_are_back(s, f);
    if (!s->leads || !outdated) {
        m->proposed_workers = 0;
    } else if (m->proposed_workers != m->workers + 1 &&
               stream_record(s, kind, SLICE_EMPTY, slice_make(room, queue ? put_uv(room, m->workers) : 0))) {
        m->proposed_workers = m->workers + 1;
        if (!queue) /* A mirror or source may have acknowledged messages meanwhile. */
            retention_sweep(s, 1);
    }
}

bool absent_worker_may_need(const struct stream *s, uint64_t seq)
{
    const struct fact *f = facts_get(&s->facts, FACT_WORKERS, SLICE_EMPTY);
    uint64_t workers = s->consumer_registry.workers;
    return f == NULL ? workers != 0 : seq <= f->as_of || fact_number(f) != workers;
}

void absent_write_awaited(const struct stream *s, struct byte_buf *facts)
{
    uint8_t room[2 * UV_MAX_BYTES];
    const struct fact *f = facts_get(&s->facts, FACT_AWAITED, SLICE_EMPTY);
    uint64_t workers = f != NULL ? fact_number(f) : s->consumer_registry.workers;
    if (s->config.retention != RETENTION_INTEREST || workers == 0)
        return;
    /* A restore must not take the present consumers for the awaited ones (forget_restored). */
    if (f != NULL && workers == s->consumer_registry.workers && !awaited_consumers_are_back(s, f))
        workers++;
    size_t n = put_uv(room, workers);
    n += put_uv(room + n, stream_last(s));
    fact_write(facts, &(struct fact){FACT_AWAITED, SLICE_EMPTY, slice_make(room, n), 0});
}

bool absent_awaited_may_need(const struct stream *s, uint64_t seq)
{
    const struct fact *f = facts_get(&s->facts, FACT_AWAITED, SLICE_EMPTY);
    if (f == NULL)
        return false;
    struct byte_reader r = byte_reader_of(f->value);
    (void)take_uv(&r);
    return seq <= take_uv(&r) && !awaited_consumers_are_back(s, f);
}

/* Erases the FACT_AWAITED if the backup has brought the awaited consumers with it. They have their positions,
 * so they count as back whatever their deliver policy. Returns false on allocation failure. */
static bool forget_restored(struct stream *s)
{
    const struct fact *f = facts_get(&s->facts, FACT_AWAITED, SLICE_EMPTY);
    return f == NULL || fact_number(f) != s->consumer_registry.workers || awaited_consumers_are_back(s, f) ||
           history_set(s, &(struct fact){FACT_AWAITED, SLICE_EMPTY, SLICE_EMPTY, stream_last(s)});
}

/* ---- the durables of a restored stream. The value of the fact is their names, each after its length. ----
 */

#define UNASSIGNED SLICE_LIT("unassigned")

bool stream_await_assignments(struct stream *s)
{
    const struct consumer_registry *m = &s->consumer_registry;
    SCOPED_BUF names = {0};
    bool awaits = s->config.retention != RETENTION_LIMITS && s->config.num_replicas > 1;
    for (size_t i = 0; awaits && i < m->count; i++) {
        slice name = m->list[i]->config->durable_name;
        if (name.len > 0)
            buf_counted(&names, name);
    }
    /* The backup may have the fact of an earlier restore, which an empty value erases. */
    bool ok = !names.failed && forget_restored(s) &&
              ((names.len == 0 && facts_get(&s->facts, FACT_AWAITED, UNASSIGNED) == NULL) ||
               history_set(s, &(struct fact){FACT_AWAITED, UNASSIGNED, buf_view(&names), stream_last(s)}));
    history_log_flush(s);
    if (ok && !awaits && s->config.retention == RETENTION_WORKQUEUE)
        retention_sweep(s, 1);
    return ok;
}

bool absent_awaits_assignments(const struct stream *s)
{
    return s->leads && facts_get(&s->facts, FACT_AWAITED, UNASSIGNED) != NULL;
}

bool absent_unassigned_may_need(const struct stream *s, uint64_t seq)
{
    const struct fact *f = facts_get(&s->facts, FACT_AWAITED, UNASSIGNED);
    return f != NULL && seq <= f->as_of;
}

/* Notes that an awaited durable was deleted. It then counts as assigned, because only an assigned consumer
 * can be deleted. */
static void note_deleted(struct stream *s, slice name)
{
    const struct fact *f = facts_get(&s->facts, FACT_AWAITED, UNASSIGNED);
    struct byte_buf *deleted = &s->consumer_registry.deleted_early;
    if (f != NULL && has_counted(f->value, name) && !has_counted(buf_view(deleted), name))
        buf_counted(deleted, name);
}

/* Returns whether the meta group has assigned the durable. Until then, the server that received the backup
 * runs it without a Raft group. */
static bool is_assigned(const struct stream *s, slice name)
{
    const struct stream_consumer *c = registry_find(&s->consumer_registry, name);
    return c != NULL ? c->ops != &stream_consumer_engine || s->config.num_replicas <= 1
                     : has_counted(buf_view(&s->consumer_registry.deleted_early), name);
}

void absent_note_assignments(struct stream *s)
{
    struct consumer_registry *m = &s->consumer_registry;
    const struct fact *f = s->leads ? facts_get(&s->facts, FACT_AWAITED, UNASSIGNED) : NULL;
    if (f == NULL) {
        if (m->assignments != ASSIGNMENTS_KNOWN && s->leads)
            retention_sweep(s, 1);
        m->assignments = ASSIGNMENTS_KNOWN;
        return;
    }
    slice missing = SLICE_EMPTY;
    for (struct byte_reader r = byte_reader_of(f->value); missing.len == 0 && reader_left(&r) > 0;) {
        slice name = take_counted(&r);
        missing = is_assigned(s, name) ? SLICE_EMPTY : name;
    }
    if (m->assignments == ASSIGNMENTS_KNOWN && missing.len > 0 && registry_find(m, missing) == NULL)
        stream_log(
            s, 1,
            "JetStream stream '%.*s > %.*s' keeps %s messages until it has its backup's consumer '%.*s'",
            (int)s->account.len, (const char *)s->account.ptr, (int)s->config.name.len,
            (const char *)s->config.name.ptr,
            s->config.retention == RETENTION_INTEREST ? "all" : "the restored", (int)missing.len,
            (const char *)missing.ptr);
    if (m->assignments != ASSIGNMENTS_PROPOSED)
        m->assignments = missing.len == 0 && stream_record(s, FACT_AWAITED, UNASSIGNED, SLICE_EMPTY)
                             ? ASSIGNMENTS_PROPOSED
                             : ASSIGNMENTS_AWAITED;
}

/* ---- durables with mem_storage. The value of a fact is 1 if the consumer is lost, and then its filters.
 * ---- */

static void set_volatile(struct stream *s, slice name, const struct byte_buf *value)
{
    if (value->failed ||
        !history_set(s, &(struct fact){FACT_VOLATILE, name, buf_view(value), stream_last(s)}))
        stream_log(s, 3, "Out of memory: a restart may drop the backlog of a consumer with mem_storage");
    history_log_flush(s);
    stream_wake(s, STREAM_NOW);
}

void absent_note_consumer(struct stream *s, const struct consumer_config *c, bool deleted)
{
    SCOPED_BUF value = {0};
    bool is_volatile = !deleted && c->mem_storage && c->durable_name.len > 0 && s->history.store != NULL &&
                       !is_replicated(s) && s->config.retention == RETENTION_INTEREST;
    const slice *filters = c->filter_subjects.count > 0 ? c->filter_subjects.items : &c->filter_subject;
    if (deleted)
        note_deleted(s, c->durable_name);
    if (is_volatile)
        buf_u8(&value, 0);
    for (size_t i = 0; is_volatile && (i == 0 || i < c->filter_subjects.count); i++) {
        buf_uv(&value, filters[i].len);
        buf_slice(&value, filters[i]);
    }
    if (is_volatile || facts_get(&s->facts, FACT_VOLATILE, c->durable_name) != NULL)
        set_volatile(s, c->durable_name, &value);
}

void absent_find_lost(struct stream *s)
{
    struct byte_buf *names = &s->consumer_registry.lost;
    struct store_state st;
    store_state(s->store, &st);
    buf_free(names);
    for (const struct fact *f = NULL; (f = facts_next(&s->facts, f)) != NULL;) {
        if (f->kind != FACT_VOLATILE || stream_consumer_find(s, f->name) != NULL)
            continue;
        buf_counted(names, f->name);
    }
    for (struct byte_reader r = byte_reader_of(buf_view(names)); !names->failed && reader_left(&r) > 0;) {
        slice name = take_counted(&r);
        const struct fact *f = facts_get(&s->facts, FACT_VOLATILE, name);
        SCOPED_BUF value = {0};
        if (fact_number(f) == 0) {
            buf_u8(&value, 1);
            buf_bytes(&value, f->value.ptr + 1, f->value.len - 1);
        }
        if (fact_number(f) == 0 || f->as_of < st.first)
            set_volatile(s, name, &value);
    }
}

static bool has_filter_for(const struct fact *f, slice subject)
{
    for (struct byte_reader r = byte_reader_of(slice_from(f->value, 1)); reader_left(&r) > 0;) {
        slice filter = take_counted(&r);
        if (filter.len == 0 || codec_subject_matches(filter, subject))
            return true;
    }
    return false;
}

bool absent_consumer_may_need(const struct stream *s, uint64_t seq, slice subject)
{
    const struct byte_buf *names = &s->consumer_registry.lost;
    for (struct byte_reader r = byte_reader_of(buf_view(names)); reader_left(&r) > 0;) {
        const struct fact *f = facts_get(&s->facts, FACT_VOLATILE, take_counted(&r));
        if (f != NULL && fact_number(f) != 0 && seq <= f->as_of && has_filter_for(f, subject))
            return true;
    }
    return names->failed;
}
