/* The filters of a queue, and their positions. */
#include "mqtt/queues/queues_private.h"

#include "account/read_rules.h"
#include <midge/quote.h>
#include <stdio.h>
#include "codec/bytes.h"
#include <midge/subject.h>

enum { PREFIX = sizeof QUEUES_TOPICS - 1 };

/* ---- matching ---- */

/* Returns whether the filter keeps this matching message in its queue. As MQTT requires, a filter that begins
 * with a wildcard excludes topics that begin with "$". The filters of forwarding queues include them, and so
 * do those of shared subscriptions, whose consumers deliver such topics. */
bool queue_filter_holds(const struct queue_filter *f, uint64_t seq, slice subject)
{
    return seq > f->position && (f->paused || seq > f->queue->floor) &&
           (subject.ptr[PREFIX] != '$' || f->subject.ptr[PREFIX] == '$' || f->queue->group != NULL ||
            queue_is_forwarding(f->queue)) &&
           (!f->restricted || read_rules_admit(f->queue->rules, slice_from(subject, PREFIX)));
}

struct search {
    const struct queue *queue;
    uint64_t seq;
    slice subject;
    bool paused;
};

static bool filter_misses_search(void *search, void *filter)
{
    const struct search *s = search;
    const struct queue_filter *f = filter;
    return f->queue != s->queue || f->paused != s->paused || !queue_filter_holds(f, s->seq, s->subject);
}

static bool holds(struct queues *t, const struct queue *q, uint64_t seq, slice subject, bool paused)
{
    struct search s = {q, seq, subject, paused};
    if (q->filter_count > QUEUE_FEW_FILTERS)
        return !filter_index_each(t->term.filters, subject, filter_misses_search, &s);
    for (size_t i = 0; i < q->filter_count; i++) {
        if (codec_subject_matches(q->filters[i].subject, subject) &&
            !filter_misses_search(&s, &q->filters[i]))
            return true;
    }
    return false;
}

bool queue_delivers(struct queues *t, const struct queue *q, uint64_t seq, slice subject)
{
    return holds(t, q, seq, subject, false);
}

bool queue_withholds(struct queues *t, const struct queue *q, uint64_t seq, slice subject)
{
    return q->has_paused && holds(t, q, seq, subject, true);
}

/* Returns the sequence that a QUEUES_PIN filter keeps in the stream, and 0 for any other filter. */
static uint64_t pinned_seq_of(const struct queue_filter *f)
{
    const slice prefix = SLICE_LIT(QUEUES_TOPICS QUEUES_PIN);
    uint64_t seq = 0;
    for (size_t i = prefix.len; slice_starts(f->subject, prefix) && i < f->subject.len; i++) {
        if (f->subject.ptr[i] < '0' || f->subject.ptr[i] > '9' || seq > STORE_SEQUENCE_MAX / 10)
            return 0;
        seq = seq * 10 + (uint64_t)(f->subject.ptr[i] - '0');
    }
    return seq;
}

static bool is_topic_filter_not_pin(void *, void *filter)
{
    return pinned_seq_of(filter) == 0;
}

bool queues_have_pinned_message(struct queues *t, uint64_t seq)
{
    char subject[sizeof QUEUES_TOPICS QUEUES_PIN + 20];
    snprintf(subject, sizeof subject, QUEUES_TOPICS QUEUES_PIN "%llu", (unsigned long long)seq);
    return !filter_index_each(t->term.filters, slice_str(subject), is_topic_filter_not_pin, NULL);
}

static int compare_spec(const void *spec, const void *filter)
{
    const struct queue_filter_spec *a = spec;
    const struct queue_filter *b = filter;
    return a->parent != b->parent ? a->parent - b->parent
                                  : slice_cmp(a->subject, slice_from(b->subject, PREFIX));
}

static int compare_filters(const void *filter, const void *other)
{
    const struct queue_filter *f = filter;
    return compare_spec(
        &(struct queue_filter_spec){.subject = slice_from(f->subject, PREFIX), .parent = f->parent}, other);
}

struct queue_filter *queue_filter_find(const struct queue *q, const struct queue_filter_spec *spec)
{
    return q->filter_count == 0
               ? NULL
               : bsearch(spec, q->filters, q->filter_count, sizeof *q->filters, compare_spec);
}

/* ---- changes ---- */

/* Advances each filter that is not paused to just before the queue's oldest message. The positions thereby
 * also pass messages that do not match, so that a later count need not read them. */
void queue_settle_positions(const struct queues *t, struct queue *q)
{
    uint64_t first = q->listed > 0        ? queue_item_at(q, 0)->seq
                     : q->rest > 0        ? q->rest_from
                     : q->count_from != 0 ? q->count_from
                                          : t->term.indexed + 1;
    uint64_t floor = first > q->floor ? first - 1 : q->floor;
    for (size_t i = 0; i < q->filter_count; i++) {
        if (!q->filters[i].paused && q->filters[i].position < floor)
            q->filters[i].position = floor;
    }
    q->floor = 0;
}

void queue_remove_filters(struct queues *t, struct queue *q)
{
    for (size_t i = 0; i < q->filter_count; i++) {
        struct queue_filter *f = &q->filters[i];
        filter_index_remove(t->term.filters, f->subject, f);
        if (pinned_seq_of(f) != 0) {
            t->term.pins--;
            buf_u64(&t->term.released, pinned_seq_of(f));
        }
    }
    free(q->filters);
    q->filters = NULL;
    q->filter_count = 0;
    q->label = q->rules = SLICE_EMPTY;
    q->has_paused = false;
}

/* Returns whether a new filter starts at the position in its spec, and not at the stream's end. A session
 * record may have position 0 until its first save after the SUBSCRIBE, so a resumed filter's 0 is ignored. */
static bool starts_at_spec_position(const struct queue *q, const struct queue_filter_spec *f)
{
    return f->has_position || (f->resumes && q->deleted && f->position > 0);
}

/* Returns the lowest position among the queue's filters that overlap this one. */
static uint64_t inherited_position(const struct queue *q, const struct queue_filter *heir)
{
    uint64_t position = heir->position;
    for (const struct queue_filter *f = q->filters; f < q->filters + q->filter_count; f++) {
        if (f->position < position && !f->paused && codec_subject_collide(f->subject, heir->subject))
            position = f->position;
    }
    return position;
}

/* A filter that the queue has already keeps its position. Returns false on allocation failure. */
static bool replace_filters(struct queues *t, struct queue *q, const struct queue_spec *spec, bool removes)
{
    struct queue_filter *all = malloc(spec->filter_count * (sizeof *all + PREFIX) + spec->filters.len +
                                      spec->label.len + spec->rules.len + 1);
    struct byte_reader r = byte_reader_of(spec->filters);
    struct queue_filter_spec f;
    size_t count = 0;
    if (all == NULL)
        return false;
    uint8_t *text = (uint8_t *)&all[spec->filter_count];
    uint64_t end = stream_last_proposed(t->stream);
    const bool is_for_domain = spec->session == QUEUE_FOLLOWER && slice_starts(spec->label, SLICE_LIT("d"));
    while (queue_filter_next(&r, &f)) {
        const struct queue_filter *old = queue_filter_find(q, &f);
        uint64_t start = starts_at_spec_position(q, &f) && f.position < end ? f.position : end;
        slice subject = bytes_keep(&text, SLICE_LIT(QUEUES_TOPICS));
        subject.len += bytes_keep(&text, f.subject).len;
        all[count++] = (struct queue_filter){q,        subject,  old != NULL ? old->position : start,
                                             f.parent, f.paused, f.restricted};
        if (f.inherits && removes)
            all[count - 1].position = inherited_position(q, &all[count - 1]);
        if (old == NULL && pinned_seq_of(&all[count - 1]) == 0 && !is_for_domain)
            t->sink.wants(t->sink.ctx, subject);
    }
    qsort(all, count, sizeof *all, compare_filters);
    queue_remove_filters(t, q);
    q->filters = all;
    q->label = bytes_keep(&text, spec->label);
    q->rules = bytes_keep(&text, spec->rules);
    for (; q->filter_count < count; q->filter_count++) {
        q->has_paused |= all[q->filter_count].paused;
        filter_index_add(t->term.filters, all[q->filter_count].subject, &all[q->filter_count]);
        t->term.pins += pinned_seq_of(&all[q->filter_count]) != 0;
    }
    return true;
}

/* Warns before a queue is counted again under other rules. A reload can do that to a whole fleet, so the log
 * names one session for each tick. */
static void warn_of_new_rules(struct queues *t, const struct queue *q)
{
    char id[6 * QUEUE_LABEL_MAX], line[sizeof id + 200];
    struct codec_out quoted = codec_out_on(id, sizeof id);
    bool may_have_messages = queue_messages(q) + q->withheld.messages > 0 || q->count_from != 0 ||
                             t->term.indexed < stream_visible(t->stream);
    if (!may_have_messages || t->now < t->term.warn_of_rules_at)
        return;
    t->term.warn_of_rules_at = t->now + QUEUES_TICK;
    codec_quote(&quoted, q->label);
    snprintf(
        line, sizeof line,
        "session %.*s has new permissions, and drops any queued messages that they forbid; other sessions "
        "may do the same",
        (int)quoted.len, id);
    t->sink.warn(t->sink.ctx, line);
}

bool queue_configure(struct queues *t, struct queue *q, const struct queue_spec *spec)
{
    struct byte_reader r = byte_reader_of(spec->filters);
    struct queue_filter_spec f;
    size_t kept = 0;
    bool other_text = !q->deleted && !slice_eq(q->rules, spec->rules);
    bool other_messages = false, other_rules = other_text, may_narrow = false;
    while (queue_filter_next(&r, &f)) {
        const struct queue_filter *old = queue_filter_find(q, &f);
        kept += old != NULL;
        other_messages |= old == NULL && starts_at_spec_position(q, &f);
        other_rules |= old != NULL && (old->restricted != f.restricted || old->paused != f.paused);
        may_narrow |= old != NULL && f.restricted && (other_text || !old->restricted);
    }
    if (may_narrow)
        warn_of_new_rules(t, q);
    other_messages |= other_rules || kept != q->filter_count;
    bool changed = q->deleted || other_rules || kept != q->filter_count || kept != spec->filter_count;
    const bool forwarded = queue_is_forwarding(q);
    q->session = spec->session;
    q->fence = spec->fence;
    queue_settle_positions(t, q);
    if (other_messages)
        queue_forget(t, q);
    if ((changed || other_messages) && !replace_filters(t, q, spec, kept != q->filter_count))
        t->state = QUEUES_STALE;
    t->term.count += q->deleted;
    q->deleted = false;
    t->term.followers += (size_t)queue_is_forwarding(q) - (size_t)forwarded;
    t->term.followers_have_changed |= queue_is_forwarding(q) != forwarded;
    if (other_messages)
        queue_recount(t, q);
    return changed;
}

bool queues_report_filters(const struct queues *t)
{
    EACH_QUEUE(t, q)
    {
        for (size_t i = 0; i < q->filter_count; i++) {
            if (pinned_seq_of(&q->filters[i]) == 0 && !queue_forwards_to_domain(q))
                t->sink.wants(t->sink.ctx, q->filters[i].subject);
        }
    }
    return t->state == QUEUES_SERVING;
}
