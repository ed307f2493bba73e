/* The entries of the queues in the stream. Their subjects are outside those of the stream, so no client can
 * publish one and no consumer of a topic gets one. An empty entry records a deletion. */
#include "mqtt/queues/queues_private.h"

#include <stdio.h>

enum { PREFIX = sizeof QUEUES_ENTRIES - 1, SUBJECT = PREFIX + QUEUE_NAME };

static slice subject_of(const struct queue *q, uint8_t out[SUBJECT])
{
    memcpy(out, QUEUES_ENTRIES, PREFIX); /* NOLINT(bugprone-not-null-terminated-result) */
    memcpy(out + PREFIX, q->name, QUEUE_NAME);
    return slice_make(out, SUBJECT);
}

static void encode(const struct queue *q, struct byte_buf *b)
{
    const struct queue_spec spec = {.name = q->item.key,
                                    .label = q->label,
                                    .session = q->session,
                                    .fence = q->fence,
                                    .dropped = q->dropped,
                                    .rules = q->rules};
    queue_spec_write(b, &spec);
    for (size_t i = 0; i < q->filter_count; i++) {
        const struct queue_filter *f = &q->filters[i];
        queue_filter_write(
            b, &(struct queue_filter_spec){.subject = slice_from(f->subject, sizeof QUEUES_TOPICS - 1),
                                           .parent = f->parent,
                                           .paused = f->paused,
                                           .restricted = f->restricted,
                                           .has_position = true,
                                           .position = f->position});
    }
    queue_spec_put_long_permissions(b, &spec);
}

static void set_entry_size(struct queues *t, struct queue *q, size_t body)
{
    enum { WITHOUT_HEADERS = QUEUES_RECORD_OVERHEAD - 4 };
    t->term.entry_bytes -= q->entry_size;
    q->entry_size = body == 0 ? 0 : (uint32_t)body + SUBJECT + WITHOUT_HEADERS;
    t->term.entry_bytes += q->entry_size;
}

void queue_write(struct queues *t, struct queue *q)
{
    uint8_t subject[SUBJECT];
    SCOPED_BUF b = {0};
    if (t->state != QUEUES_SERVING || q->group != NULL)
        return;
    queue_settle_positions(t, q);
    if (!q->deleted)
        encode(q, &b);
    set_entry_size(t, q, b.len);
    t->has_entries = true;
    q->dirty = false;
    q->writing++;
    if (b.failed || !stream_store_own(t->stream, subject_of(q, subject), buf_view(&b), t->now))
        t->state = QUEUES_STALE;
    q->written = stream_last_proposed(t->stream);
}

void queue_entry_stored(struct queues *t, struct queue *q, uint64_t seq)
{
    bool is_last = q->deleted && q->writing == 0;
    t->term.entries++;
    if (q->entry != 0)
        buf_u64(&t->term.obsolete, q->entry);
    if (is_last)
        buf_u64(&t->term.obsolete, seq);
    q->entry = is_last ? 0 : seq;
}

/* Removes the obsolete queue entries and expired messages from the stream. A removal fails on a full disk.
 * The remaining ones then wait for a later turn, in their order, and the queues are served meanwhile. */
void queues_remove_obsolete(struct queues *t)
{
    enum { OBSOLETE_MAX = 1 << 16 };
    SCOPED_BUF list = t->term.obsolete;
    struct byte_reader r = byte_reader_of(buf_view(&list));
    size_t done = 0;
    t->term.obsolete = (struct byte_buf){0};
    while (done < list.len && t->state == QUEUES_SERVING && stream_remove_own(t->stream, take_u64(&r)))
        done += sizeof(uint64_t);
    if (done < list.len) {
        struct byte_buf rest = {0};
        buf_bytes(&rest, list.ptr + done, list.len - done);
        buf_slice(&rest, buf_view(&t->term.obsolete));
        rest.failed |= t->term.obsolete.failed;
        buf_free(&t->term.obsolete);
        t->term.obsolete = rest;
    }
    /* The engine reloads its state, and then finds the obsolete entries again. */
    if (list.failed || list.len - done > OBSOLETE_MAX * sizeof(uint64_t))
        t->state = QUEUES_STALE;
}

/* An entry that cannot be read stays in the stream until its session writes another. */
static void load_entry(struct queues *t, slice name, uint64_t seq, slice data)
{
    struct queue_spec spec;
    SCOPED_BUF rules = {0};
    struct queue *q = queue_slot(t, name);
    queue_clear(t, q);
    if (data.len > 0 &&
        !(queue_spec_read(data, &spec) && queue_spec_extract_long_permissions(&spec, &rules)) &&
        !rules.failed) {
        char line[100];
        snprintf(line, sizeof line, "the queue entry at sequence %llu cannot be read",
                 (unsigned long long)seq);
        t->sink.warn(t->sink.ctx, line);
        spec = (struct queue_spec){.label = name};
    }
    if (data.len > 0) {
        queue_configure(t, q, &spec);
        q->dropped = q->logged = spec.dropped;
        t->term.dropped += spec.dropped;
    }
    if (rules.failed)
        t->state = QUEUES_STALE;
    set_entry_size(t, q, data.len);
    q->written = seq;
    queue_entry_stored(t, q, seq);
}

enum store_rc queues_load(struct queues *t)
{
    const slice entries = SLICE_LIT(QUEUES_ENTRIES "*");
    const struct store_filter filter = {.subjects = &entries, .count = 1};
    struct store_msg m;
    while (t->budget > 0 && t->state == QUEUES_LOADING) {
        enum store_rc rc = store_next(stream_store(t->stream), filter, t->term.loaded + 1, &m, NULL);
        if (rc != STORE_OK)
            return rc == STORE_EOF ? STORE_OK : rc;
        /* The message is copied, because load_entry calls the store, which invalidates `m`. */
        SCOPED_BUF copy = {0};
        buf_slice(&copy, m.subject);
        buf_slice(&copy, m.data);
        if (copy.failed)
            t->state = QUEUES_STALE;
        else if (m.subject.len == SUBJECT)
            load_entry(t, slice_make(copy.ptr + PREFIX, QUEUE_NAME), m.seq,
                       slice_from(buf_view(&copy), SUBJECT));
        t->term.loaded = m.seq;
        t->budget -= 1 + (int64_t)(copy.len / 32);
    }
    return t->state == QUEUES_LOADING ? STORE_MORE : STORE_NO_MEMORY;
}

static void replace_missing_entries(struct queues *t)
{
    struct store_subject_state found;
    uint8_t subject[SUBJECT];
    t->term.must_find_entries = false;
    EACH_QUEUE(t, q)
    {
        if (!q->deleted && q->writing == 0 &&
            store_subject_state(stream_store(t->stream), subject_of(q, subject), &found) == STORE_NOT_FOUND) {
            t->term.entries -= q->entry != 0;
            q->entry = 0;
            queue_write(t, q);
        }
    }
}

/* Brings the queues in line with the stream after a bulk removal: rewrites missing queue entries, and forgets
 * messages that are gone. Only damage, or a purge that an earlier release has proposed, removes entries in
 * bulk. */
void queues_audit(struct queues *t)
{
    const slice topics = SLICE_LIT(QUEUES_TOPICS ">");
    struct store_msg m;
    if (t->term.must_find_entries)
        replace_missing_entries(t);
    if (!t->term.must_audit || t->now < t->term.audit_at)
        return;
    enum store_rc rc =
        store_next(stream_store(t->stream), (struct store_filter){.subjects = &topics, .count = 1},
                   t->term.oldest, &m, NULL);
    if (rc != STORE_OK && rc != STORE_EOF)
        return;
    uint64_t first = rc == STORE_OK ? m.seq : UINT64_MAX;
    t->term.must_audit = false;
    t->term.audit_at = t->now + QUEUES_TICK;
    EACH_QUEUE(t, q)
    {
        while (q->listed > 0 && queue_item_at(q, 0)->seq < first)
            queue_pop(t, q);
        if (q->withheld.newest < first)
            q->withheld.messages = q->withheld.bytes = 0;
        if (q->rest > 0 && q->count_from == 0) {
            q->count_from = q->rest_from;
            q->rest = q->rest_bytes = 0;
            queue_wake(t, q);
        }
    }
}
