#include "simulations/common/js_model.h"

#include <stdlib.h>
#include <string.h>

static bool over(unsigned limit, unsigned value)
{
    return limit > 0 && value > limit;
}

/* ---- reading a stream ---- */

bool model_matches(const struct model_stream *s, unsigned seq, unsigned filter)
{
    return s->msgs[seq].stored && (filter >> s->msgs[seq].subject & 1) != 0;
}

unsigned model_count(const struct model_stream *s, unsigned filter)
{
    unsigned count = 0;
    for (unsigned seq = 1; seq <= s->last; seq++)
        count += model_matches(s, seq, filter);
    return count;
}

unsigned model_bytes(const struct model_stream *s)
{
    unsigned bytes = 0;
    for (unsigned seq = 1; seq <= s->last; seq++)
        bytes += s->msgs[seq].stored ? s->msgs[seq].size : 0;
    return bytes;
}

unsigned model_first(const struct model_stream *s, unsigned filter)
{
    for (unsigned seq = 1; seq <= s->last; seq++) {
        if (model_matches(s, seq, filter))
            return seq;
    }
    return 0;
}

unsigned model_last(const struct model_stream *s, unsigned filter)
{
    unsigned seq = s->last;
    while (seq > 0 && !model_matches(s, seq, filter))
        seq--;
    return seq;
}

/* ---- reading a consumer ---- */

static bool is_pending(const struct model_record *r)
{
    return r->state == MODEL_PENDING || r->state == MODEL_DUE || r->state == MODEL_DYING;
}

static bool has_deliveries_left(const struct model_consumer *c, const struct model_record *r)
{
    return !over(c->config.max_deliver, r->deliveries + 1);
}

/* Exhausted, but max_deliver has been raised since, and the stream keeps the message for the consumer. */
static bool is_revived(const struct model_stream *s, const struct model_consumer *c, unsigned seq)
{
    return s->config.retention != MODEL_LIMITS && c->records[seq].state == MODEL_EXHAUSTED &&
           has_deliveries_left(c, &c->records[seq]) && c->config.order == MODEL_UNORDERED;
}

bool model_awaits(const struct model_stream *s, const struct model_consumer *c, unsigned seq)
{
    return c->exists && c->records[seq].state == MODEL_UNSEEN && model_matches(s, seq, c->config.filter);
}

bool model_needs(const struct model_stream *s, const struct model_consumer *c, unsigned seq)
{
    return model_awaits(s, c, seq) || is_pending(&c->records[seq]) ||
           c->records[seq].state == MODEL_EXHAUSTED;
}

unsigned model_key(const struct model_stream *s, const struct model_consumer *c, unsigned seq)
{
    const struct model_msg *m = &s->msgs[seq];
    const unsigned keys[] = {0, m->subject, m->subject / 2, m->subject % 2, m->key};
    return keys[c->config.order];
}

bool model_is_blocked(const struct model_stream *s, const struct model_consumer *c, unsigned seq)
{
    unsigned out = 0;
    if (c->config.order == MODEL_UNORDERED || !model_awaits(s, c, seq))
        return false;
    for (unsigned at = 1; at <= s->last; at++)
        out += is_pending(&c->records[at]) &&
               (s->msgs[at].stored || c->records[at].order_at_removal == c->config.order) &&
               model_key(s, c, at) == model_key(s, c, seq);
    return out >= c->config.per_key;
}

unsigned model_in_state(const struct model_consumer *c, enum model_state state)
{
    unsigned count = 0;
    for (unsigned seq = 1; seq < MODEL_SEQS; seq++)
        count += c->records[seq].state == state;
    return count;
}

unsigned model_num_pending(const struct model_stream *s, const struct model_consumer *c)
{
    unsigned count = 0;
    for (unsigned seq = 1; seq <= s->last; seq++)
        count += model_awaits(s, c, seq) || is_revived(s, c, seq);
    return count;
}

unsigned model_num_ack_pending(const struct model_consumer *c)
{
    return model_in_state(c, MODEL_PENDING) + model_in_state(c, MODEL_DUE) + model_in_state(c, MODEL_DYING);
}

unsigned model_num_redelivered(const struct model_consumer *c)
{
    unsigned count = model_in_state(c, MODEL_EXHAUSTED);
    for (unsigned seq = 1; seq < MODEL_SEQS; seq++)
        count += is_pending(&c->records[seq]) && c->records[seq].deliveries > 1;
    return c->config.max_deliver == 1 ? 0 : count;
}

/* Due messages come first. Then, while max_ack_pending allows, revived ones and new ones, each in order.
 * An ordered consumer passes over at most look_ahead messages whose keys are blocked. */
unsigned model_next(const struct model_stream *s, const struct model_consumer *c)
{
    for (unsigned seq = 1; seq <= s->last; seq++) {
        if (c->records[seq].state == MODEL_DUE)
            return seq;
    }
    if (over(c->config.max_ack_pending, model_num_ack_pending(c) + 1))
        return 0;
    for (unsigned seq = 1; seq <= s->last; seq++) {
        if (is_revived(s, c, seq))
            return seq;
    }
    for (unsigned seq = 1, passed = 0; seq <= s->last && !over(c->config.look_ahead, passed); seq++) {
        if (model_is_blocked(s, c, seq))
            passed++;
        else if (model_awaits(s, c, seq))
            return seq;
    }
    return 0;
}

bool model_may_deliver(const struct model_stream *s, const struct model_consumer *c, unsigned seq)
{
    return seq > 0 && seq <= s->last && (c->records[seq].state == MODEL_DUE || seq == model_next(s, c));
}

/* ---- removals ---- */

bool model_delete(struct model_stream *s, unsigned seq)
{
    if (seq > s->last || !s->msgs[seq].stored)
        return false;
    s->msgs[seq].stored = false;
    for (struct model_consumer *c = s->consumers; c < s->consumers + MODEL_CONSUMERS; c++) {
        struct model_record *r = &c->records[seq];
        r->order_at_removal = c->config.order;
        bool holds_key = c->config.order != MODEL_UNORDERED && r->state == MODEL_PENDING && !r->is_delayed;
        if (model_needs(s, c, seq) && !holds_key)
            c->records[seq].state = MODEL_SKIPPED;
    }
    return true;
}

unsigned model_purge(struct model_stream *s, unsigned filter, unsigned below, unsigned keep)
{
    unsigned purged = 0;
    for (unsigned seq = 1; seq <= s->last && (below == 0 || seq < below); seq++) {
        if (model_matches(s, seq, filter) && model_count(s, filter) > keep)
            purged += model_delete(s, seq);
    }
    return purged;
}

static bool has_expired(const struct model_stream *s, const struct model_msg *m)
{
    unsigned age = s->now - m->born;
    return m->ttl != MODEL_TTL_NEVER && (over(m->ttl, age + 1) || over(s->config.max_age, age + 1));
}

static void enforce_limits(struct model_stream *s)
{
    const struct model_stream_config *c = &s->config;
    for (unsigned subject = 0; c->max_per_subject > 0 && subject < MODEL_SUBJECTS; subject++)
        model_purge(s, 1u << subject, 0, c->max_per_subject);
    while (!c->discard_new &&
           (over(c->max_msgs, model_count(s, MODEL_ALL)) || over(c->max_bytes, model_bytes(s))))
        model_delete(s, model_first(s, MODEL_ALL));
    for (unsigned seq = 1; seq <= s->last; seq++) {
        if (has_expired(s, &s->msgs[seq]))
            model_delete(s, seq);
    }
}

static void enforce_interest(struct model_stream *s)
{
    for (unsigned seq = 1; s->config.retention == MODEL_INTEREST && seq <= s->last; seq++) {
        bool needed = false;
        for (unsigned i = 0; i < MODEL_CONSUMERS; i++)
            needed |= model_needs(s, &s->consumers[i], seq);
        if (!needed)
            model_delete(s, seq);
    }
}

/* ---- changing a stream ---- */

static bool has_interest(const struct model_stream *s, unsigned subject)
{
    bool interest = s->config.retention != MODEL_INTEREST;
    for (unsigned i = 0; i < MODEL_CONSUMERS; i++)
        interest |= s->consumers[i].exists && (s->consumers[i].config.filter >> subject & 1) != 0;
    return interest;
}

/* With discard new a message needs room, unless it replaces the oldest one of a full subject. The Go
 * server's leader of a replicated stream decides before it knows what the message replaces. */
static bool is_refused(const struct model_stream *s, const struct model_msg *m)
{
    const struct model_stream_config *c = &s->config;
    unsigned same = 1u << m->subject;
    bool replaces = over(c->max_per_subject, model_count(s, same) + 1);
    if (!c->discard_new || !m->stored)
        return false;
    if (replaces && c->discard_new_per_subject && m->rollup == MODEL_NO_ROLLUP)
        return true;
    replaces &= !c->replicated;
    if (over(c->max_msgs, model_count(s, MODEL_ALL) + 1) && !replaces)
        return true;
    return over(c->max_bytes, model_bytes(s) + m->size) &&
           !(replaces && s->msgs[model_first(s, same)].size >= m->size);
}

static void append(struct model_stream *s, struct model_msg m, unsigned seq)
{
    if (seq <= s->last || seq >= MODEL_SEQS)
        abort();
    s->last = seq;
    s->msgs[seq] = m;
    if (!m.more)
        enforce_limits(s);
    if (m.rollup != MODEL_NO_ROLLUP)
        model_purge(s, m.rollup == MODEL_ROLLUP_ALL ? MODEL_ALL : 1u << m.subject, seq, 0);
}

enum model_outcome model_publish(struct model_stream *s, struct model_msg m, unsigned *seq)
{
    for (*seq = s->last; m.id != 0 && *seq > 0; --*seq) {
        if (s->msgs[*seq].id == m.id && !over(s->config.duplicate_window, s->now - s->msgs[*seq].born + 1))
            return MODEL_DUPLICATE;
    }
    *seq = 0;
    m.stored = has_interest(s, m.subject);
    m.born = s->now;
    if (is_refused(s, &m))
        return MODEL_REFUSED;
    *seq = s->last + 1;
    append(s, m, *seq);
    return MODEL_STORED;
}

void model_copy(struct model_stream *s, struct model_stream *origin, struct model_consumer *c, bool mirror)
{
    for (unsigned seq; (seq = model_next(origin, c)) != 0;) {
        struct model_msg m = origin->msgs[seq];
        m.born = mirror ? m.born : s->now;
        append(s, m, mirror ? seq : s->last + 1);
        model_deliver(origin, c, seq);
    }
}

void model_update(struct model_stream *s, struct model_stream_config config)
{
    s->config = config;
    enforce_limits(s);
    enforce_interest(s);
}

/* A message that has left the stream stays pending only while a worker has it. */
static bool drop_if_gone(const struct model_stream *s, struct model_consumer *c, struct model_record *r)
{
    bool is_gone = !s->msgs[r - c->records].stored;
    if (is_gone)
        r->state = MODEL_SKIPPED;
    return is_gone;
}

static void retry(const struct model_stream *s, struct model_consumer *c, struct model_record *r)
{
    if (drop_if_gone(s, c, r))
        return;
    r->state = has_deliveries_left(c, r) ? MODEL_DUE : c->config.dead_letter ? MODEL_DYING : MODEL_EXHAUSTED;
    c->gave_up |= r->state == MODEL_EXHAUSTED;
}

static void settle(struct model_stream *s, struct model_consumer *c, unsigned seq)
{
    c->records[seq].state = MODEL_ACKED;
    if (s->config.retention == MODEL_WORKQUEUE)
        model_delete(s, seq);
}

/* Copies and settles what is dying, if a stream takes it. */
static void bury(struct model_stream *s)
{
    for (unsigned i = 0; s->takes_dead_letters && i < MODEL_CONSUMERS; i++) {
        struct model_consumer *c = &s->consumers[i];
        for (unsigned seq = 1; seq <= s->last; seq++) {
            const struct model_record *r = &c->records[seq];
            if (r->state != MODEL_DYING)
                continue;
            if (s->dead_count == MODEL_DEAD_LETTERS)
                abort();
            s->dead[s->dead_count++] = (struct model_dead_letter){i, seq, r->deliveries, r->terminated,
                                                                  has_expired(s, &s->msgs[seq])};
            settle(s, c, seq);
        }
    }
    if (s->takes_dead_letters)
        enforce_interest(s);
}

void model_take_dead_letters(struct model_stream *s, bool takes)
{
    s->takes_dead_letters = takes;
    bury(s);
}

void model_tick(struct model_stream *s)
{
    s->now++;
    for (struct model_consumer *c = s->consumers; c < s->consumers + MODEL_CONSUMERS; c++) {
        for (struct model_record *r = c->records; r < c->records + MODEL_SEQS; r++) {
            if (r->state == MODEL_PENDING && r->deadline == s->now)
                retry(s, c, r);
        }
    }
    bury(s);
    enforce_limits(s);
}

/* ---- changing a consumer ---- */

static void skip_below(struct model_consumer *c, unsigned start)
{
    for (unsigned seq = 1; seq < start; seq++) {
        if (c->records[seq].state == MODEL_UNSEEN)
            c->records[seq].state = MODEL_SKIPPED;
    }
}

void model_create(struct model_stream *s, struct model_consumer *c, struct model_consumer_config config)
{
    *c = (struct model_consumer){.exists = true, .config = config};
    switch (config.deliver) {
    case MODEL_DELIVER_ALL:
        break;
    case MODEL_DELIVER_NEW:
        skip_below(c, s->last + 1);
        break;
    case MODEL_DELIVER_LAST: /* without a filter that is the last sequence, even if its message is gone */
        skip_below(c, config.filter == MODEL_ALL ? s->last : model_last(s, config.filter));
        break;
    case MODEL_DELIVER_LAST_PER_SUBJECT:
        for (unsigned seq = 1; seq <= s->last; seq++) {
            if (seq != model_last(s, 1u << s->msgs[seq].subject))
                c->records[seq].state = MODEL_SKIPPED;
        }
        break;
    case MODEL_DELIVER_BY_SEQUENCE:
    case MODEL_DELIVER_BY_TIME:
        skip_below(c, config.start_seq);
        break;
    }
}

void model_change(struct model_stream *s, struct model_consumer *c, struct model_consumer_config config)
{
    c->config = config;
    for (struct model_record *r = c->records; r < c->records + MODEL_SEQS; r++) {
        if (r->state == MODEL_DYING && !config.dead_letter && r->terminated)
            settle(s, c, (unsigned)(r - c->records));
        else if (r->state == MODEL_DUE || (r->state == MODEL_DYING && !config.dead_letter))
            retry(s, c, r);
    }
    bury(s);
    enforce_interest(s);
}

void model_destroy(struct model_stream *s, struct model_consumer *c)
{
    *c = (struct model_consumer){.exists = false};
    enforce_interest(s);
}

void model_reset(struct model_stream *s, struct model_consumer *c, unsigned seq)
{
    c->deliveries = 0;
    c->gave_up = false;
    memset(c->records, 0, sizeof c->records);
    skip_below(c, seq);
    enforce_interest(s);
}

void model_progress(const struct model_stream *s, struct model_consumer *c, unsigned seq)
{
    struct model_record *r = &c->records[seq];
    unsigned wait = c->config.ack_wait + (c->config.backoff && r->deliveries > 1);
    r->is_delayed = false;
    r->deadline = c->config.ack_wait == 0 ? 0 : s->now + wait;
}

void model_deliver(struct model_stream *s, struct model_consumer *c, unsigned seq)
{
    struct model_record *r = &c->records[seq];
    for (unsigned at = 1; at < seq; at++) {
        if (c->records[at].state == MODEL_UNSEEN && !model_awaits(s, c, at))
            c->records[at].state = MODEL_SKIPPED;
    }
    r->state = MODEL_PENDING;
    r->deliveries++;
    r->consumer_seq = ++c->deliveries;
    model_progress(s, c, seq);
    if (c->config.ack == MODEL_ACK_NONE)
        model_ack(s, c, seq);
}

void model_ack(struct model_stream *s, struct model_consumer *c, unsigned seq)
{
    for (unsigned at = c->config.ack == MODEL_ACK_EXPLICIT ? seq : 1; at <= seq; at++) {
        const struct model_record *r = &c->records[at];
        if ((is_pending(r) && !r->terminated) || r->state == MODEL_EXHAUSTED)
            settle(s, c, at);
    }
    enforce_interest(s);
}

void model_term(struct model_stream *s, struct model_consumer *c, unsigned seq)
{
    struct model_record *r = &c->records[seq];
    if (!c->config.dead_letter || !is_pending(r) || drop_if_gone(s, c, r)) {
        model_ack(s, c, seq);
    } else if (r->state != MODEL_DYING) {
        r->state = MODEL_DYING;
        r->terminated = true;
        bury(s);
    }
}

void model_nak(struct model_stream *s, struct model_consumer *c, unsigned seq, unsigned delay)
{
    struct model_record *r = &c->records[seq];
    if (!is_pending(r) || r->state == MODEL_DYING || drop_if_gone(s, c, r))
        return;
    if (delay == 0) {
        retry(s, c, r);
        bury(s);
        return;
    }
    r->state = MODEL_PENDING;
    r->is_delayed = true;
    r->deadline = s->now + delay;
}
