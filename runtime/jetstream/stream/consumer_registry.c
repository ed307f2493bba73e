/* The registry of a stream's consumers, and their notifications. */
#include "jetstream/stream/stream_private.h"

#include "base/must.h"
#include "jetstream/config/probe.h"

#include "jetstream/config/consumer_settings.h"
#include "jetstream/stream/purge_report_private.h"

#include <stdio.h>
#include <stdlib.h>

/* Bytes of queued removals, beyond which consumers recount their pending messages. */
#define QUEUED_REMOVALS_MAX (1u << 20)

void registry_init(struct consumer_registry *m, uint64_t seed)
{
    m->filters = filter_index_new(seed);
}

void registry_free(struct consumer_registry *m)
{
    filter_index_free(m->filters);
    buf_free(&m->gone);
    buf_free(&m->lost);
    buf_free(&m->deleted_early);
    buf_free(&m->settled);
    buf_free(&m->unproven);
    seqmap_free(&m->leaving);
    unmatched_free(&m->unmatched);
    free(m->list);
}

/* ---- joining and leaving ---- */

static slice name_of(const struct consumer_config *c)
{
    return c->durable_name.len > 0 ? c->durable_name : c->name;
}

static size_t filter_count(const struct consumer_config *c)
{
    return c->filter_subjects.count > 0 ? c->filter_subjects.count : 1;
}

static slice filter_at(const struct consumer_config *c, size_t i)
{
    return c->filter_subjects.count > 0 ? c->filter_subjects.items[i] : c->filter_subject;
}

static void remove_filters(struct consumer_registry *m, const struct consumer_config *c, size_t count,
                           struct stream_consumer *who)
{
    for (size_t i = 0; i < count; i++)
        filter_index_remove(m->filters, filter_at(c, i), who);
}

static void add_filters(struct consumer_registry *m, const struct consumer_config *c,
                        struct stream_consumer *who)
{
    for (size_t i = 0; i < filter_count(c); i++) {
        filter_index_add(m->filters, filter_at(c, i), who);
    }
}

/* Returns the index of the name in the sorted list, or the index at which it would be inserted. */
static size_t index_of_name(const struct consumer_registry *m, slice name)
{
    size_t low = 0, high = m->count;
    while (low < high) {
        size_t mid = (low + high) / 2;
        if (slice_cmp(name_of(m->list[mid]->config), name) < 0)
            low = mid + 1;
        else
            high = mid;
    }
    return low;
}

/* Records the messages that are stored but not visible yet as possible matches of a new or updated
 * consumer. */
static void note_invisible_messages(struct stream *s, struct stream_consumer *who)
{
    struct store_state st;
    store_state(s->store, &st);
    who->quiet_from = st.last + 1; /* Earlier messages may or may not match. */
    if (st.last <= s->view.visible)
        return;
    if (who->first_new == 0) {
        who->next_new = s->consumer_registry.with_matches;
        s->consumer_registry.with_matches = who;
        who->first_new = s->view.visible + 1;
    }
    who->last_new = st.last;
}

/* Only direct consumers are internal. The durable consumer of a source counts like any other consumer. */
static bool is_internal(const struct consumer_config *c)
{
    return c->direct;
}

/* Adds a consumer to the registry's sums, or takes it out. */
static void count_consumer(struct consumer_registry *m, const struct consumer_config *c, bool joins)
{
    uint64_t digest = consumer_is_copier(c) ? 0 : consumer_config_filter_digest(c);
    m->workers = joins ? m->workers + digest : m->workers - digest;
    m->copiers = joins ? m->copiers + consumer_is_copier(c) : m->copiers - consumer_is_copier(c);
    m->internal = joins ? m->internal + is_internal(c) : m->internal - is_internal(c);
    m->latest_start = c->opt_start_seq > m->latest_start ? c->opt_start_seq : m->latest_start;
}

/* Adds the consumer to `with_dead_letters`, or takes it out, if it belongs there by its configuration. */
static void list_dead_letters(struct consumer_registry *m, struct stream_consumer *who, bool add)
{
    struct stream_consumer **at = &m->with_dead_letters;
    const struct consumer_settings settings = consumer_settings_of(who->config);
    if (who->ops->state == NULL || settings.dead_letter.len == 0)
        return;
    who->spares_jobs = add && settings.expire_after != CONSUMER_EXPIRE_NEVER;
    who->stops_keys = settings.stop_key;
    if (add) {
        who->next_with_dead_letters = *at;
        *at = who;
        return;
    }
    while (*at != who)
        at = &(*at)->next_with_dead_letters;
    *at = who->next_with_dead_letters;
}

static void report_removals(void *owner, int64_t now)
{
    stream_report_removals(owner, now);
}

void stream_note_unopened(struct stream *s, slice consumer)
{
    struct consumer_registry *m = &s->consumer_registry;
    if (m->unopened[0] != '\0' && !slice_eq_str(consumer, m->unopened))
        consumer = SLICE_LIT("*");
    snprintf(m->unopened, sizeof m->unopened, "%.*s", (int)consumer.len, (const char *)consumer.ptr);
}

bool stream_has_unopened(const struct stream *s)
{
    return s->consumer_registry.unopened[0] != '\0';
}

const char *stream_awaited_consumer(const struct stream *s)
{
    const char *name = s->consumer_registry.unopened;
    return s->config.retention == RETENTION_INTEREST && name[0] != '\0' ? name : NULL;
}

void stream_set_migrating(struct stream *s, bool migrating)
{
    bool kept_all = stream_may_lack_consumers(s);
    s->consumer_registry.migrating = migrating;
    if (kept_all && !migrating)
        stream_check_interest(s);
}

bool stream_may_lack_consumers(const struct stream *s)
{
    const struct consumer_registry *m = &s->consumer_registry;
    return s->config.retention == RETENTION_INTEREST &&
           (m->migrating || m->unopened[0] != '\0' || absent_awaits_assignments(s) ||
            must_keep_msgs_for_absent_sources(s));
}

struct stream_consumer *stream_consumer_join(struct stream *s, const struct consumer_config *config,
                                             const struct stream_consumer_ops *ops, void *consumer)
{
    struct consumer_registry *m = &s->consumer_registry;
    m->list = must_realloc(m->list, (m->count + 1) * sizeof(struct stream_consumer *));
    struct stream_consumer *who = must_malloc(sizeof(*who));
    add_filters(m, config, who);
    *who = (struct stream_consumer){.config = config,
                                    .filter_digest = consumer_config_filter_digest(config),
                                    .ops = ops,
                                    .consumer = consumer};
    size_t at = index_of_name(m, name_of(config));
    memmove(&m->list[at + 1], &m->list[at], (m->count - at) * sizeof(struct stream_consumer *));
    m->list[at] = who;
    if (m->unopened[0] != '\0' && slice_eq_str(name_of(config), m->unopened)) {
        m->unopened[0] = '\0';
        stream_check_interest(s);
    }
    m->count++;
    count_consumer(m, config, true);
    absent_note_consumer(s, config, false);
    awaited_copies_check_new_consumer(s, config);
    list_dead_letters(m, who, true);
    s->view.report_removals = report_removals;
    note_invisible_messages(s, who);
    return who;
}

void stream_consumer_update(struct stream *s, struct stream_consumer *who,
                            const struct consumer_config *config)
{
    struct consumer_registry *m = &s->consumer_registry;
    remove_filters(m, who->config, filter_count(who->config), who);
    list_dead_letters(m, who, false);
    count_consumer(m, who->config, false);
    add_filters(m, config, who);
    who->config = config;
    list_dead_letters(m, who, true);
    note_invisible_messages(s, who);
    count_consumer(m, who->config, true);
    absent_note_consumer(s, who->config, false);
    uint64_t digest = consumer_config_filter_digest(who->config);
    bool has_new_filters = s->config.retention == RETENTION_WORKQUEUE && digest != who->filter_digest;
    who->filter_digest = digest;
    if (has_new_filters || s->config.retention == RETENTION_INTEREST)
        retention_sweep(s, 1);
}

static void unlink_matches(struct consumer_registry *m, const struct stream_consumer *who)
{
    struct stream_consumer **at = &m->with_matches;
    while (*at != NULL && *at != who)
        at = &(*at)->next_new;
    if (*at != NULL)
        *at = who->next_new;
}

void stream_consumer_leave(struct stream *s, struct stream_consumer *who, bool deleted)
{
    struct consumer_registry *m = &s->consumer_registry;
    size_t at = 0;
    while (m->list[at] != who)
        at++;
    /* A last-per-subject consumer, or that of a mirror or source, can keep messages below its ack floor (see
     * position_counts). So after its deletion, the search for unneeded messages starts at 1. */
    uint64_t floor = who->config->deliver_policy == DELIVER_LAST_PER_SUBJECT || who->config->sourcing
                         ? 0
                         : who->ops->floor(who->consumer);
    if (deleted)
        retention_note_deletion(s, who);
    remove_filters(m, who->config, filter_count(who->config), who);
    unlink_matches(m, who);
    list_dead_letters(m, who, false);
    count_consumer(m, who->config, false);
    if (deleted)
        absent_note_consumer(s, who->config, true);
    m->count--;
    memmove(&m->list[at], &m->list[at + 1], (m->count - at) * sizeof(struct stream_consumer *));
    /* A work queue may hold acknowledged messages that only this mirror's or source's consumer needed. */
    bool kept_jobs = consumer_is_copier(who->config) && s->config.retention == RETENTION_WORKQUEUE;
    free(who);
    if (deleted && (s->config.retention == RETENTION_INTEREST || kept_jobs))
        retention_sweep(s, m->count == 0 ? 1 : floor + 1);
}

const struct stream_consumer *registry_find(const struct consumer_registry *m, slice name)
{
    size_t at = index_of_name(m, name);
    return at < m->count && slice_eq(name_of(m->list[at]->config), name) ? m->list[at] : NULL;
}

void *stream_consumer_find(const struct stream *s, slice name)
{
    const struct stream_consumer *c = registry_find(&s->consumer_registry, name);
    return c != NULL ? c->consumer : NULL;
}

bool stream_consumer_from(const struct stream *s, slice name, size_t skip, struct holder_consumer *out)
{
    const struct consumer_registry *m = &s->consumer_registry;
    size_t at = index_of_name(m, name) + skip;
    if (at >= m->count)
        return false;
    const struct stream_consumer *c = m->list[at];
    const struct consumer_state *state = c->ops->state != NULL ? c->ops->state(c->consumer) : NULL;
    *out = (struct holder_consumer){name_of(c->config), c->config->filter_subject,
                                    state != NULL ? state->delivered.stream : c->ops->floor(c->consumer),
                                    state != NULL ? state->delivered.consumer : 0};
    return true;
}

size_t stream_consumer_count(const struct stream *s)
{
    return s->consumer_registry.count - s->consumer_registry.internal;
}

void registry_fetched(const struct consumer_registry *m)
{
    for (size_t i = 0; i < m->count; i++) {
        if (m->list[i]->ops->fetched != NULL)
            m->list[i]->ops->fetched(m->list[i]->consumer);
    }
}

/* ---- new messages ---- */

struct with_matches {
    struct consumer_registry *consumer_registry;
    uint64_t seq;
    bool has_match;
};

static bool note_new(void *ctx, void *who)
{
    struct with_matches *n = ctx;
    struct stream_consumer *m = who;
    if (m->first_new == 0) {
        m->first_new = n->seq;
        m->next_new = n->consumer_registry->with_matches;
        n->consumer_registry->with_matches = m;
    }
    m->last_new = n->seq;
    n->has_match = true;
    return true;
}

/* Records the sequence as a possible match of every consumer, for when the matches are unknown. Each consumer
 * checks its own filters. */
static void note_all(struct with_matches *n)
{
    for (size_t i = 0; i < n->consumer_registry->count; i++)
        note_new(n, n->consumer_registry->list[i]);
}

void registry_assume_stored(struct consumer_registry *m, uint64_t last)
{
    if (last > m->noted_through) {
        note_all(&(struct with_matches){m, m->noted_through + 1, false});
        note_all(&(struct with_matches){m, last, false});
    }
    m->noted_through = last;
}

bool registry_stored(struct consumer_registry *m, uint64_t seq, slice subject)
{
    struct with_matches n = {m, seq, false};
    m->noted_through = seq;
    if (m->holder != NULL)
        m->holder->stored(m->holder, seq, subject);
    if (m->count > 0)
        filter_index_each(m->filters, subject, note_new, &n);
    return n.has_match;
}

static bool reads_nothing(void *, void *who)
{
    return consumer_is_probe(((const struct stream_consumer *)who)->config);
}

bool registry_has_interest(struct consumer_registry *m, slice subject)
{
    if (m->holder != NULL && m->holder->needs(m->holder, HOLDER_NEW_MESSAGE, subject))
        return true;
    return m->count > 0 && !filter_index_each(m->filters, subject, reads_nothing, NULL);
}

static void wake(struct consumer_registry *m, uint64_t visible)
{
    struct stream_consumer *list = m->with_matches, *later = NULL;
    m->with_matches = NULL;
    for (struct stream_consumer *who = list, *next; who != NULL; who = next) {
        next = who->next_new;
        bool due = who->first_new <= visible;
        if (due && who->quiet_from < who->first_new && who->ops->no_match != NULL)
            who->ops->no_match(who->consumer, who->quiet_from, who->first_new);
        if (due && who->quiet_from <= who->last_new)
            who->quiet_from = who->last_new + 1;
        who->first_new = !due ? who->first_new : who->last_new > visible ? visible + 1 : 0;
        if (who->first_new != 0) {
            who->next_new = later;
            later = who;
        }
        if (due)
            who->ops->wake(who->consumer);
    }
    m->with_matches = later;
}

/* ---- removals ---- */

void registry_forget_leaving(struct consumer_registry *m, uint64_t seq)
{
    const struct seqmap_entry *e = m->leaving.count > 0 && seq > 0 ? seqmap_get(&m->leaving, seq) : NULL;
    if (e != NULL) {
        m->leaving_bytes -= e->a;
        seqmap_remove(&m->leaving, seq);
    } else if (seq == 0) {
        m->leaving_bytes = 0;
        seqmap_free(&m->leaving);
    }
}

void registry_removed(struct consumer_registry *m, uint64_t seq, slice subject, bool evicted)
{
    if (m->holder != NULL)
        m->holder->removed(m->holder, seq, subject);
    m->some_requested |= !evicted && m->count > 0;
    if (m->count == 0 || m->many_gone)
        return;
    m->many_gone = seq == 0 || m->gone.len > QUEUED_REMOVALS_MAX;
    buf_u64(&m->gone, seq);
    buf_u8(&m->gone, evicted);
    buf_u32(&m->gone, (uint32_t)subject.len);
    buf_slice(&m->gone, subject);
    m->many_gone |= m->gone.failed;
}

struct removal {
    uint64_t seq;
    int64_t now;
};

static bool notify_removed(void *ctx, void *who)
{
    const struct removal *r = ctx;
    const struct stream_consumer *m = who;
    m->ops->removed(m->consumer, r->seq, r->now);
    return true;
}

static void report_removed(struct stream *s, int64_t now)
{
    struct consumer_registry *m = &s->consumer_registry;
    SCOPED_BUF gone = m->gone;
    struct byte_reader r = byte_reader_of(buf_view(&gone));
    struct store_state st;
    bool many = m->many_gone, all_evicted = !m->some_requested;
    m->gone = (struct byte_buf){0};
    m->many_gone = m->some_requested = false;
    /* With `many`, consumers get one report for all queued removals. If that mixes evictions with removals by
     * clients, each eviction is also reported singly, because consumers count evictions as missed. */
    while ((!many || (!all_evicted && !gone.failed)) && reader_left(&r) > 0) {
        struct removal one = {take_u64(&r), now};
        s->view.evicted = take_u8(&r) != 0;
        s->view.removed_subject = take_bytes(&r, take_u32(&r));
        if (!many || (s->view.evicted && one.seq != 0))
            filter_index_each(m->filters, s->view.removed_subject, notify_removed, &one);
    }
    s->view.removed_subject = SLICE_EMPTY;
    store_state(s->store, &st);
    s->view.evicted = all_evicted;
    if (many)
        registry_purged(s, &(struct stream_purged){.first = 1, .last = st.last, .some = true}, now);
    s->view.evicted = false;
}

/* Reports a purge to all consumers. Queued removals are reported first, so that they are not subtracted from
 * a new pending count. They may cause a recount themselves, so the list of purged messages is then left
 * out. */
void registry_report_purge(struct stream *s, struct purge_report report, int64_t now)
{
    const struct consumer_registry *m = &s->consumer_registry;
    if (m->holder != NULL) {
        m->holder->removed(m->holder, 0, SLICE_EMPTY);
        m->holder->removal_mark = UINT64_MAX; /* The purge counts as not durable until its reply sets this. */
    }
    if (m->gone.len > 0 || m->many_gone)
        report.list = NULL;
    stream_report_removals(s, now);
    for (size_t i = 0; i < m->count; i++)
        m->list[i]->ops->purged(m->list[i]->consumer, &report.range, now);
}

void registry_purged(struct stream *s, const struct stream_purged *p, int64_t now)
{
    registry_report_purge(s, (struct purge_report){.range = *p}, now);
}

void stream_report_removals(struct stream *s, int64_t now)
{
    if (s->rewound) /* The store may lack messages only because its reload has failed. */
        return;
    if (s->consumer_registry.gone.len > 0 || s->consumer_registry.many_gone)
        report_removed(s, now);
}

void registry_retention_changed(struct stream *s)
{
    const struct consumer_registry *m = &s->consumer_registry;
    for (size_t i = 0; i < m->count; i++) {
        m->list[i]->ops->wake(m->list[i]->consumer);
        absent_note_consumer(s, m->list[i]->config, false);
    }
    awaited_copies_refresh_consumer_list(s);
    if (s->config.retention == RETENTION_INTEREST)
        retention_sweep(s, 1);
}

void registry_interrupted(const struct consumer_registry *m)
{
    if (m->holder != NULL)
        m->holder->interrupted(m->holder);
}

void registry_rewound(struct stream *s, uint64_t last, int64_t now)
{
    const struct consumer_registry *m = &s->consumer_registry;
    stream_report_removals(s, now);
    for (size_t i = 0; i < m->count; i++) {
        struct stream_consumer *who = m->list[i];
        who->quiet_from = last + 1; /* The sequences after `last` will be used again. */
        if (who->first_new > last)
            who->first_new = last + 1;
        who->ops->rewound(who->consumer, last, now);
    }
}

void registry_notify(struct stream *s, int64_t now)
{
    stream_report_removals(s, now);
    awaited_copies_refresh_if_due(s, now);
    /* Consumers deliver nothing during the recovery. stream_open has already enforced the limits. */
    s->view.visible = s->ready && !jobs_must_expire_after_open(s, now) ? stream_visible(s) : 0;
    if (s->tier != NULL && is_replicated(s))
        registry_assume_stored(&s->consumer_registry, s->view.visible);
    if (s->consumer_registry.with_matches != NULL)
        wake(&s->consumer_registry, s->view.visible);
}
