#include "jetstream/stream/redriven_copies.h"

#include "jetstream/consumer/dead_copy.h"
#include "jetstream/stream/stream_private.h"
#include "store/format/seqset.h"
#include "store/tail.h"

/* The value of a FACT_REDRIVEN is the length of the consumer's name, that name, and then the subject. */
bool record_fact_for_redriven_copy(struct incoming *d)
{
    slice consumer = dead_copy_addressee(d->hdr);
    SCOPED_BUF value = {0};
    uint8_t name[UV_MAX_BYTES];
    if (consumer.len == 0 || d->s->config.retention == RETENTION_WORKQUEUE)
        return true;
    buf_counted(&value, consumer);
    buf_slice(&value, d->subject);
    return !value.failed &&
           history_note(d, FACT_REDRIVEN, slice_make(name, put_uv(name, d->seq)), buf_view(&value));
}

static const struct fact *fact_of(const struct stream *s, uint64_t seq)
{
    uint8_t name[UV_MAX_BYTES];
    return s->facts.had_redriven ? facts_get(&s->facts, FACT_REDRIVEN, slice_make(name, put_uv(name, seq)))
                                 : NULL;
}

static uint64_t sequence_of(const struct fact *f)
{
    struct byte_reader r = byte_reader_of(f->name);
    return take_uv(&r);
}

slice redriven_copy_get_consumer_name(const struct stream *s, uint64_t seq)
{
    const struct fact *f = fact_of(s, seq);
    struct byte_reader r = byte_reader_of(f != NULL ? f->value : SLICE_EMPTY);
    return f != NULL ? take_counted(&r) : SLICE_EMPTY;
}

bool redriven_copy_fact_is_obsolete(struct stream *s, const struct fact *f)
{
    slice subject;
    return f->kind == FACT_REDRIVEN && sequence_of(f) <= stream_last(s) &&
           store_subject_at(s->store, sequence_of(f), &subject) == STORE_NOT_FOUND;
}

static bool report(struct stream *s, const struct fact *f, consumer_copy_fn *fn, void *ctx)
{
    if (f == NULL || redriven_copy_fact_is_obsolete(s, f))
        return true;
    struct byte_reader r = byte_reader_of(f->value);
    slice consumer = take_counted(&r), subject = take_bytes(&r, reader_left(&r));
    return r.bad || fn(ctx, sequence_of(f), consumer, subject);
}

bool redriven_copies_each(void *stream, uint64_t first, uint64_t last, consumer_copy_fn *fn, void *ctx)
{
    struct stream *s = stream;
    bool goes_on = true;
    if (!s->facts.had_redriven || first > last)
        return true;
    if (last - first < s->facts.index.count) {
        for (uint64_t seq = first; goes_on && seq <= last; seq++)
            goes_on = report(s, fact_of(s, seq), fn, ctx);
        return goes_on;
    }
    for (const struct fact *f = NULL; goes_on && (f = facts_next(&s->facts, f)) != NULL;) {
        if (f->kind == FACT_REDRIVEN && sequence_of(f) >= first && sequence_of(f) <= last)
            goes_on = report(s, f, fn, ctx);
    }
    return goes_on;
}

enum store_rc load_last_msg_skipping_redriven(struct stream *s, slice filter, struct store_msg *m)
{
    enum store_rc rc = store_load_last(s->store, filter, m);
    if (rc == STORE_OK && m->hdr.len > 0 && s->config.retention != RETENTION_WORKQUEUE)
        rc = dead_copy_find_last_not_redriven(s->store,
                                              (struct store_filter){.subjects = &filter, .count = 1}, m);
    return rc;
}

struct last_search {
    const struct stream *stream;
    struct seqset seqs;
    bool has_copy;
};

static bool note_last(void *ctx, uint64_t first, uint64_t last)
{
    struct last_search *x = ctx;
    x->has_copy |= fact_of(x->stream, first) != NULL;
    seqset_insert_range(&x->seqs, first, last);
    return true;
}

/* Replaces each redriven message in the set by the last message of its subject that is not redriven. */
static enum store_rc swap_redriven_seqs_for_originals(struct stream *s, struct seqset *seqs)
{
    for (uint64_t seq = 0, last; seqset_next_run(seqs, seq + 1, &seq, &last);) {
        const struct fact *f = fact_of(s, seq);
        struct store_msg m;
        if (f == NULL)
            continue;
        struct byte_reader r = byte_reader_of(f->value);
        (void)take_counted(&r);
        const slice subject = take_bytes(&r, reader_left(&r));
        enum store_rc rc = store_load(s->store, seq, &m);
        if (rc == STORE_OK)
            rc = dead_copy_find_last_not_redriven(
                s->store, (struct store_filter){.subjects = &subject, .count = 1}, &m);
        if (rc != STORE_OK && rc != STORE_NOT_FOUND)
            return rc;
        if (rc == STORE_OK)
            seqset_insert(seqs, m.seq);
        (void)seqset_remove(seqs, seq);
    }
    return STORE_OK;
}

/* Calls `fn` for each message. It cannot pause for a read midway, as a reply must show one stream state. */
static enum store_rc load_and_visit_messages(struct stream *s, const struct seqset *seqs, store_msg_fn fn,
                                             void *ctx)
{
    struct store_msg m;
    enum store_rc rc = STORE_OK;
    uint64_t left = seqs->count, last;
    for (uint64_t seq = 0; s->tier != NULL && rc == STORE_OK && seqset_next_run(seqs, seq + 1, &seq, &last);)
        rc = store_load(s->store, seq, &m);
    for (uint64_t seq = 0; rc == STORE_OK && seqset_next_run(seqs, seq + 1, &seq, &last);) {
        rc = s->tier != NULL ? store_load(s->store, seq, &m) : store_load_now(s->store, seq, &m);
        rc = rc == STORE_AGAIN ? STORE_UNAVAILABLE : rc;
        if (rc == STORE_OK && !fn(ctx, &m, --left))
            break;
    }
    return rc;
}

enum store_rc list_last_msgs_skipping_redriven(struct stream *s, struct store_filter filter, uint64_t min_seq,
                                               uint64_t max_seq, size_t allowed, store_msg_fn fn, void *ctx,
                                               uint64_t *total)
{
    struct last_search x = {.stream = s};
    enum store_rc rc =
        s->facts.had_redriven ? store_last_seqs(s->store, filter, max_seq, allowed, note_last, &x) : STORE_OK;
    if (!x.has_copy) {
        rc = store_last_msgs(s->store, filter, min_seq, max_seq, allowed, fn, ctx, total);
    } else if (rc == STORE_OK && (rc = swap_redriven_seqs_for_originals(s, &x.seqs)) == STORE_OK) {
        seqset_remove_below(&x.seqs, min_seq);
        *total = x.seqs.count;
        rc = load_and_visit_messages(s, &x.seqs, fn, ctx);
    }
    seqset_free(&x.seqs);
    return rc;
}
