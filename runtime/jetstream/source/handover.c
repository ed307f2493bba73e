/* Hands an origin over from the upstreams that an update removes to those that it adds.
 *
 * A source with another filter or transform is another upstream, the *successor*. An interest stream keeps
 * its backlog only while the predecessor's consumer exists, so that consumer is deleted after all successors
 * have theirs, and never if one of them uses its name. The predecessor's position shows which unacknowledged
 * messages were copied already. The stream's history keeps a predecessor's facts until the successors have
 * caught up, so that another leader or process can finish the handover.
 *
 * A work queue keeps the copied jobs whose acks the update has overtaken, if no successor matches them. A
 * later filter may. So a FACT_FORMER with the origin's name lists what the last finished predecessors have
 * copied. */
#include "jetstream/source/source_private.h"

#include "base/must.h"

#include <midge/subject.h>
#include <stdlib.h>

#define PREDECESSORS_MAX 1024 /* The most predecessors of one origin. */
/* The most finished predecessors that are listed for one origin. */
#define FINISHED_MAX 16
/* The size limit of that list. Without an entry, messages may be copied twice, but none is lost. */
#define FINISHED_BYTES 16384
/* The delay before a delete request is repeated, in ns. It doubles with every fifth attempt, up to two
 * minutes. */
#define DELETE_RETRY INT64_C(500000000)

struct predecessor {
    struct predecessor *next;
    struct codec_out name, identity;
    struct codec_out deletes[2]; /* subjects of the requests that delete its consumers; empty: none is due */
    /* The predecessor's consumer does not expire, so the request `deletes[0]` is repeated until it has a
     * reply. */
    bool durable;
    void *reply; /* the subscription for that reply, or NULL */
    uint32_t reply_tag;
    unsigned attempts;
    int64_t retry_at;
    const struct sourcing *all;
    bool has_position;
    bool unattached; /* The predecessor never had a consumer, and `baseline` is valid. */
    struct baseline baseline;
    bool erased;          /* The stream's history no longer has the predecessor's facts. */
    uint64_t start, seq;  /* The predecessor has copied the origin's messages after `start`, through `seq`. */
    bool began_at_start;  /* `start` comes from the predecessor's opt_start_seq. */
    uint64_t spent_start; /* An opt_start_seq that a replaced origin has voided for successors too, or 0. */
    int64_t latest;       /* no message up to `seq` is newer */
};

struct handover {
    struct codec_out origin;
    struct predecessor *first;
    size_t count;
    bool has_successor;
    bool waits; /* a successor has no consumer yet */
    bool lags;  /* a successor has not caught up yet */
};

static slice origin_of(const struct codec_out *name)
{
    slice rest = codec_out_slice(name);
    return source_take_word(&rest);
}

static struct handover *handover_of(const struct upstream *in)
{
    return in != NULL && in->succeeds ? names_get(&in->all->handovers, origin_of(&in->name)) : NULL;
}

static void stop_listening(struct predecessor *p)
{
    if (p->reply != NULL)
        p->all->options.sink.unsubscribe(p->all->options.sink.ctx, p->reply);
    p->reply = NULL;
}

static void free_predecessors(struct predecessor *p)
{
    for (struct predecessor *next; p != NULL; p = next) {
        next = p->next;
        stop_listening(p);
        free(p->name.ptr);
        free(p->identity.ptr);
        free(p->deletes[0].ptr);
        free(p->deletes[1].ptr);
        free(p);
    }
}

static void free_handover(struct handover *h)
{
    free_predecessors(h->first);
    free(h->origin.ptr);
    free(h);
}

void handovers_free(struct sourcing *s)
{
    for (size_t i = 0; i < s->handovers.count; i++)
        free_handover(s->handovers.items[i].value);
    free(s->handovers.items);
}

/* Finds or creates the struct that passes an origin's positions from the sources that an update removes (the
 * predecessors) to those that it adds. A finished one is reused, and its predecessors are freed. */
static struct handover *open_handover(struct sourcing *s, slice origin)
{
    struct handover *h = names_get(&s->handovers, origin);
    if (h != NULL) {
        if (!h->waits && !h->lags) {
            free_predecessors(h->first);
            *h = (struct handover){.origin = h->origin, .waits = true};
        }
        h->waits = true;
        return h;
    }
    h = must_malloc(sizeof *h);
    *h = (struct handover){.origin = MUST_OUT, .waits = true};
    codec_out_put(&h->origin, origin);
    names_put(&s->handovers, codec_out_slice(&h->origin), h);
    return h;
}

/* Takes ownership of `p`, a source that an update has removed, and adds it to the list for its origin. If
 * that list is full, frees `p` and returns false. */
static bool add_predecessor(struct sourcing *s, struct predecessor *p)
{
    struct handover *h = open_handover(s, origin_of(&p->name));
    if (h->count == PREDECESSORS_MAX) {
        free_predecessors(p);
        return false;
    }
    p->all = s;
    p->next = h->first;
    h->first = p;
    h->count++;
    return true;
}

bool handover_retire(const struct upstream *in, const struct stream_config *config)
{
    struct sourcing *s = in->all;
    struct predecessor *p = must_malloc(sizeof *p);
    *p = (struct predecessor){.name = MUST_OUT,
                              .identity = MUST_OUT,
                              .deletes = {MUST_OUT, MUST_OUT},
                              .has_position = in->placed && s->losses == stream_losses(s->options.stream) &&
                                              (in->seq > 0 || in->last_received != STORE_TIME_NONE),
                              .unattached = in->placed && in->start == UINT64_MAX && in->seq == 0,
                              .baseline = in->baseline,
                              .durable = in->acknowledges,
                              .start = in->start,
                              .seq = in->seq,
                              .began_at_start = in->began_at_start,
                              .spent_start = in->start_is_spent ? in->config->opt_start_seq : 0,
                              .latest = in->last.ts != STORE_TIME_NONE ? in->last.ts : in->last.latest};
    source_name(in->config, &p->name);
    codec_out_put(&p->identity, codec_out_slice(&in->identity));
    codec_out_put(&p->deletes[1], superseded_subject(in));
    if (upstream_delete_subject(in, config, in->shares_origin, &p->deletes[0]))
        return add_predecessor(s, p);
    free_predecessors(p);
    return false;
}

static void load_predecessor_position(const struct sourcing *s, struct predecessor *p)
{
    const struct fact *f =
        facts_get(stream_facts(s->options.stream), FACT_ATTACHMENT, codec_out_slice(&p->name));
    const struct source_position at = stream_position(s->options.stream, codec_out_slice(&p->name));
    p->identity.len = 0;
    codec_out_put(&p->identity, at.identity);
    p->has_position = f != NULL;
    if (!p->has_position)
        return;
    const struct attachment a = attachment_of(f);
    p->unattached = a.start == UINT64_MAX && at.seq == 0;
    p->has_position = !p->unattached;
    p->baseline = a.baseline;
    p->durable |= a.acknowledges;
    p->start = a.start;
    p->seq = at.seq;
    p->began_at_start = a.began_at_start;
    p->latest = at.times.latest;
}

/* Returns whether the subject is a request to delete a source's consumer. The subject may come from a
 * client's backup, which must not make the server send other requests. */
static bool deletes_a_source_consumer(slice subject)
{
    slice last[4] = {{0}};
    bool valid = codec_subject_is_valid(subject) && !codec_subject_has_wildcard(subject);
    for (size_t i = 0; valid && i < subject.len; i++)
        valid = subject.ptr[i] > ' ';
    while (valid && subject.len > 0) {
        memmove(last, last + 1, 3 * sizeof last[0]);
        last[3] = source_take_until(&subject, '.');
    }
    return slice_eq_str(last[0], "CONSUMER") && slice_eq_str(last[1], "DELETE") &&
           slice_starts(last[3], SLICE_LIT("JS_SRC_"));
}

void handovers_recover(struct sourcing *s)
{
    for (const struct fact *f = NULL; (f = facts_next(stream_facts(s->options.stream), f)) != NULL;) {
        if (f->kind != FACT_ATTACHMENT || names_get(&s->by_name, f->name) != NULL)
            continue;
        struct predecessor *p = must_malloc(sizeof *p);
        *p = (struct predecessor){.name = MUST_OUT, .identity = MUST_OUT, .deletes = {MUST_OUT, MUST_OUT}};
        codec_out_put(&p->name, f->name);
        const struct attachment a = attachment_of(f);
        if (deletes_a_source_consumer(a.delete_subject) &&
            (a.stream.len == 0 || slice_eq(a.stream, stream_config(s->options.stream)->name)))
            codec_out_put(&p->deletes[0], a.delete_subject);
        load_predecessor_position(s, p);
        (void)add_predecessor(s, p); /* Beyond PREDECESSORS_MAX, a later recovery adds it. */
    }
}

bool source_erase_facts(const struct sourcing *s, slice name)
{
    bool has_runs = name.len > 0 && facts_get(stream_facts(s->options.stream), FACT_RUNS, name) != NULL;
    return former_origin_erase_records(s, name) &&
           (!has_runs || stream_record(s->options.stream, FACT_RUNS, name, SLICE_EMPTY)) &&
           stream_record(s->options.stream, FACT_POSITION, name, SLICE_EMPTY) &&
           stream_record(s->options.stream, FACT_ATTACHMENT, name, SLICE_EMPTY);
}

/* What a predecessor has copied. */
struct finished {
    slice name, identity;
    struct copied_range copied;
};

static struct finished finished_of(const struct predecessor *p)
{
    return (struct finished){
        codec_out_slice(&p->name), codec_out_slice(&p->identity), {p->start, p->seq, p->latest}};
}

static bool take_finished(struct byte_reader *r, struct finished *f)
{
    f->name = take_counted(r);
    f->identity = take_counted(r);
    f->copied.start = take_uv(r);
    f->copied.seq = take_uv(r);
    f->copied.latest = take_sv(r);
    return !r->bad;
}

static void put_finished(struct byte_buf *out, const struct finished *f)
{
    buf_counted(out, f->name);
    buf_counted(out, f->identity);
    buf_uv(out, f->copied.start);
    buf_uv(out, f->copied.seq);
    buf_sv(out, f->copied.latest);
}

static bool belongs_in_finished_list(const struct sourcing *s, const struct predecessor *p)
{
    return p->durable && p->has_position && p->seq > p->start &&
           names_get(&s->by_name, codec_out_slice(&p->name)) == NULL;
}

/* Puts the predecessors at the head of their origin's list, which only a successor needs. The result is that
 * of stream_record. */
static bool record_finished(const struct sourcing *s, const struct handover *h)
{
    slice origin = codec_out_slice(&h->origin);
    struct finished f;
    SCOPED_BUF value = {0};
    unsigned count = 0;
    if (!h->has_successor)
        return former_origin_erase_records(s, origin);
    for (const struct predecessor *p = h->first; p != NULL && count < FINISHED_MAX; p = p->next) {
        f = finished_of(p);
        if (belongs_in_finished_list(s, p) && value.len + f.name.len <= FINISHED_BYTES) {
            put_finished(&value, &f);
            count++;
        }
    }
    if (count == 0)
        return true;
    struct byte_reader r = former_records(s, origin);
    for (; count < FINISHED_MAX && take_finished(&r, &f) && value.len + f.name.len <= FINISHED_BYTES; count++)
        put_finished(&value, &f);
    return !value.failed && stream_record(s->options.stream, FACT_FORMER, origin, buf_view(&value));
}

/* Records the finished predecessors and erases their facts, except for one that an update has made a source
 * again. Returns false if a later turn has to continue. */
static bool erase_facts(const struct sourcing *s, struct handover *h)
{
    if (h->first != NULL && !h->first->erased && !record_finished(s, h))
        return false;
    for (struct predecessor *p = h->first; p != NULL; p = p->next) {
        slice name = codec_out_slice(&p->name);
        p->erased = p->erased || names_get(&s->by_name, name) != NULL || source_erase_facts(s, name);
        if (!p->erased)
            return false;
    }
    return true;
}

/* Keeps the consumer of a removed source (a predecessor) from being deleted if `in` uses it. If a user
 * created the consumer of `in`, or another site's stream reads it, no predecessor's consumer is deleted. */
static void keep_consumer(struct handover *h, const struct upstream *in)
{
    SCOPED_OUT own = MUST_OUT;
    bool known = upstream_delete_subject(in, in->all->config, in->shares_origin, &own);
    for (struct predecessor *p = h->first; p != NULL; p = p->next) {
        for (size_t i = 0; i < 2; i++) {
            if (!known || slice_eq(codec_out_slice(&own), codec_out_slice(&p->deletes[i])))
                p->deletes[i].len = 0;
        }
    }
}

void handovers_begin(struct sourcing *s, int64_t now)
{
    for (size_t i = 0; i < s->count; i++) {
        struct upstream *in = s->slots[i];
        struct handover *h = in != NULL ? names_get(&s->handovers, origin_of(&in->name)) : NULL;
        if (h != NULL && h->waits)
            in->succeeds = in->last_received == STORE_TIME_NONE;
        if (h != NULL)
            keep_consumer(h, in);
    }
    handovers_settle(s, false, now);
}

static void repeat_delete(struct sourcing *s, struct predecessor *p, int64_t now)
{
    if (now >= p->retry_at) {
        stop_listening(p);
        p->reply_tag = DELETE_TAGS + s->deletes++ % UINT16_MAX;
        p->reply = source_request(s, codec_out_slice(&p->deletes[0]), p->reply_tag);
        p->retry_at = now + (DELETE_RETRY << (p->attempts < 40 ? p->attempts++ / 5 : 8));
    }
    sourcing_wake(s, p->retry_at);
}

/* Sends the requests that delete the predecessors' consumers. Returns false while a request still needs a
 * reply. */
static bool delete_consumers(struct sourcing *s, struct handover *h, bool leaving, int64_t now)
{
    bool done = true;
    for (struct predecessor *p = h->first; p != NULL; p = p->next) {
        bool repeats = p->durable && !leaving && p->deletes[0].len > 0;
        if (repeats)
            repeat_delete(s, p, now);
        done &= !repeats;
        for (size_t i = repeats; i < 2; i++) {
            if (p->deletes[i].len > 0)
                source_send_delete(s, codec_out_slice(&p->deletes[i]));
            p->deletes[i].len = 0;
        }
    }
    return done;
}

void handovers_on_reply(struct sourcing *s, const struct sourcing_msg *m)
{
    for (size_t i = 0; i < s->handovers.count; i++) {
        const struct handover *h = s->handovers.items[i].value;
        for (struct predecessor *p = h->first; p != NULL; p = p->next) {
            if (p->reply != NULL && p->reply_tag == m->tag && source_reply_is_final(m->data)) {
                p->deletes[0].len = 0;
                stop_listening(p);
            }
        }
    }
}

void handovers_settle(struct sourcing *s, bool leaving, int64_t now)
{
    for (size_t i = 0; i < s->handovers.count; i++) {
        struct handover *h = s->handovers.items[i].value;
        h->has_successor = h->waits = h->lags = false;
    }
    for (size_t i = 0; !leaving && i < s->count; i++) {
        struct handover *h = handover_of(s->slots[i]);
        if (h != NULL) {
            h->has_successor = true;
            h->waits |= s->slots[i]->last_received == STORE_TIME_NONE;
            h->lags |= !s->slots[i]->idle;
        }
    }
    s->handing_over = false;
    for (size_t i = s->handovers.count; i-- > 0;) {
        struct handover *h = s->handovers.items[i].value;
        if (!h->waits)
            h->lags |= !delete_consumers(s, h, leaving, now);
        h->lags = !leaving && (h->lags || !erase_facts(s, h));
        s->handing_over |= h->lags;
        if (!h->has_successor && !h->lags) {
            names_take(&s->handovers, codec_out_slice(&h->origin));
            free_handover(h);
        }
    }
}

void handovers_locate(struct sourcing *s)
{
    for (size_t i = 0; i < s->handovers.count; i++) {
        const struct handover *h = s->handovers.items[i].value;
        for (struct predecessor *p = h->first; p != NULL; p = p->next)
            load_predecessor_position(s, p);
    }
}

void handover_inherit(struct upstream *in)
{
    const struct handover *h = handover_of(in);
    for (const struct predecessor *p = h != NULL ? h->first : NULL; p != NULL; p = p->next) {
        if (p->unattached && p->baseline.newest <= in->baseline.newest)
            in->baseline = p->baseline;
        in->start_is_spent |= p->spent_start > 0 && p->spent_start == in->config->opt_start_seq;
    }
}

/* Returns the last sequence that the source replacing `p` may skip. That is 0 if `p` had a durable consumer,
 * because the origin has then removed what `p` copied, and all that remains is needed. It is also 0 if `p`
 * has copied nothing, so that its position only reflects its opt_start_seq. */
static uint64_t get_last_skippable_seq(const struct predecessor *p)
{
    return p->durable || (p->began_at_start && p->seq == p->start) ? 0 : p->seq;
}

uint64_t handover_start(const struct upstream *in, slice *identity)
{
    const struct handover *h = handover_of(in);
    uint64_t start = 0;
    for (const struct predecessor *p = h != NULL ? h->first : NULL; p != NULL; p = p->next) {
        if (p->has_position && (start == 0 || get_last_skippable_seq(p) < start)) {
            start = get_last_skippable_seq(p) + 1;
            *identity = codec_out_slice(&p->identity);
        }
    }
    return start;
}

static bool had_subject(slice name, slice subject)
{
    (void)source_take_word(&name);
    for (slice filters = source_take_word(&name); filters.len > 0;) {
        if (codec_subject_matches(source_take_until(&filters, '\f'), subject))
            return true;
    }
    return false;
}

static bool has_copied(const struct finished *f, const struct upstream *in, const struct codec_ack_reply *r,
                       slice subject)
{
    return r->stream_seq > f->copied.start && r->stream_seq <= f->copied.seq &&
           r->timestamp <= f->copied.latest && slice_eq(f->identity, codec_out_slice(&in->identity)) &&
           had_subject(f->name, subject);
}

bool handover_has_copied(const struct upstream *in, const struct codec_ack_reply *r, slice subject)
{
    const struct handover *h = in->continues || in->acknowledges ? handover_of(in) : NULL;
    struct finished f;
    for (const struct predecessor *p = h != NULL ? h->first : NULL; p != NULL; p = p->next) {
        f = finished_of(p);
        if (p->has_position && has_copied(&f, in, r, subject))
            return true;
    }
    if (!in->acknowledges || upstream_is_mirror(in))
        return false;
    for (struct byte_reader list = former_records(in->all, origin_of(&in->name)); take_finished(&list, &f);) {
        if (has_copied(&f, in, r, subject))
            return true;
    }
    return false;
}
