/* Merges the assignment table and the servers' reports into one item for each account, stream and consumer.
 *
 * Every mention of an item is a sighting. Sorted, the sightings of an item are adjacent, an account comes
 * before its streams, and a stream before its consumers. Statistics come from the leader, because a follower
 * does not know a consumer's backlog, nor how far the other followers are. Problems are inferred from a
 * report only if its server does not list its own problems (survey_problems.h). */
#include "server/monitor/jsz_rows.h"
#include "server/monitor/survey_private.h"
#include "server/monitor/survey_problems.h"

#include "base/arena.h"
#include "base/duration.h"
#include "jetstream/config/js_time.h"

#include <assert.h>
#include <math.h>
#include <stdlib.h>

/* A Raft group that is younger than this may still be electing its leader. */
#define STARTING_NS (10 * NS_PER_SECOND)

/* One mention of an item, in the assignment table or in a server's report. Exactly one of `assignment`,
 * `account`, `stream` and `consumer` is set. */
struct sighting {
    struct js_view_name name;
    const struct survey_assignment *assignment;
    const struct account_row *account;
    const struct stream_row *stream;
    const struct consumer_row *consumer;
    const struct survey_server *server; /* The server that reported the item, or NULL for an assignment. */
};

/* All mentions of one stream or consumer, in the assignment table and in the servers' reports. */
struct evidence {
    const struct sighting *list;
    size_t count;
    /* The item's entry in the meta group's assignments, or NULL. */
    const struct survey_assignment *assignment;
    /* The most authoritative report (see collect_evidence), or NULL. */
    const struct sighting *report;
    /* `report` comes from the leader of the item's Raft group, or from a standalone server. */
    bool by_leader;
};

/* The dead letter counts, by consumer, that one stream's leader has reported. */
struct letter_count {
    struct letter_count *next;
    slice account;
    const struct letter_count_row *rows;
    size_t count;
};

struct merger {
    struct survey *survey;
    struct arena *scratch;
    struct sighting *sightings;
    size_t count;
    /* The account and the stream whose streams and consumers are being merged. */
    struct survey_item *account, *stream;
    struct letter_count *letter_counts;
};

/* ---- sightings ---- */

/* Appends a sighting. In the first pass, before the array is allocated, it only counts. */
static void add_sighting(struct merger *m, struct sighting s)
{
    if (m->sightings != NULL)
        m->sightings[m->count] = s;
    m->count++;
}

static void add_stream_row(struct merger *m, const struct survey_server *server, const struct stream_row *r)
{
    const struct consumer_row *c = r->consumers.items;
    if (r->name.len == 0)
        return;
    add_sighting(m, (struct sighting){{r->account, r->name, SLICE_EMPTY}, .stream = r, .server = server});
    for (size_t i = 0; i < r->consumers.count; i++) {
        if (c[i].name.len > 0)
            add_sighting(
                m, (struct sighting){{r->account, r->name, c[i].name}, .consumer = &c[i], .server = server});
    }
}

/* A port without a password shows a stream or consumer only if one of its replicas is on a server whose own
 * monitoring port has no password either. */
static bool may_list_stream_or_consumer(const struct survey *s, const struct survey_assignment *a)
{
    for (size_t i = 0; s->is_public && i < s->server_count; i++) {
        for (size_t k = 0; !s->servers[i].is_guarded && k < a->peer_count; k++) {
            if (a->peers[k] == raft_id_of(s->servers[i].peer))
                return true;
        }
    }
    return !s->is_public;
}

static void add_all_sightings(struct merger *m, const struct jsz_row *reports)
{
    const struct survey *s = m->survey;
    m->count = 0;
    for (const struct survey_assignment *a = s->table == NULL ? NULL : s->table->assignments; a != NULL;
         a = a->next) {
        if (may_list_stream_or_consumer(s, a))
            add_sighting(m, (struct sighting){a->name, .assignment = a});
    }
    for (size_t i = 0; i < s->server_count; i++) {
        for (size_t k = 0; k < reports[i].accounts.count; k++) {
            const struct account_row *a = (const struct account_row *)reports[i].accounts.items + k;
            add_sighting(m, (struct sighting){{.account = a->id}, .account = a, .server = &s->servers[i]});
            for (size_t n = 0; n < a->streams.count; n++)
                add_stream_row(m, &s->servers[i], (const struct stream_row *)a->streams.items + n);
        }
    }
}

static int by_name(const void *x, const void *y)
{
    const struct js_view_name *a = &((const struct sighting *)x)->name,
                              *b = &((const struct sighting *)y)->name;
    int c = slice_cmp(a->account, b->account);
    c = c != 0 ? c : slice_cmp(a->stream, b->stream);
    return c != 0 ? c : slice_cmp(a->consumer, b->consumer);
}

static const struct group_row *group_of(const struct sighting *s)
{
    return s->stream != NULL ? &s->stream->group : &s->consumer->group;
}

static double progress_of(const struct sighting *s)
{
    return s->stream != NULL ? s->stream->state.last : s->consumer->delivered.consumer;
}

/* Collects the evidence for one item, and chooses the report to believe: a leader's before a follower's.
 * Among equals, such as a deposed leader and its successor, the report with the highest sequence wins. */
static struct evidence collect_evidence(const struct survey *survey, const struct sighting *list,
                                        size_t count)
{
    struct evidence e = {.list = list, .count = count};
    for (const struct sighting *s = list; s < list + count; s++) {
        if (s->assignment != NULL) {
            e.assignment = s->assignment;
            continue;
        }
        bool leads = !survey->clustered || slice_eq(group_of(s)->leader, s->server->item.name);
        if (e.report == NULL || (leads && !e.by_leader) ||
            (leads == e.by_leader && progress_of(s) > progress_of(e.report))) {
            e.report = s;
            e.by_leader = leads;
        }
    }
    return e;
}

/* ---- Raft groups ---- */

static void raise_state_severity(struct survey_item *item, enum survey_state state)
{
    item->state = state > item->state ? state : item->state;
}

/* Gives the item a problem, and with it that problem's state. */
static void add_problem(struct survey *s, const struct survey_item *item, enum problem problem, slice detail)
{
    enum problem_scope scope = problem_table[problem].scope;
    survey_add_problem(s, NULL,
                       &(struct finding){.problem = problem,
                                         .account = item->account,
                                         .stream = item->stream,
                                         .consumer = scope == PROBLEM_OF_CONSUMER ? item->name : SLICE_EMPTY,
                                         .detail = detail});
}

static const struct survey_server *server_named(const struct survey *s, slice name)
{
    for (size_t i = 0; i < s->server_count; i++) {
        if (slice_eq(s->servers[i].item.name, name))
            return &s->servers[i];
    }
    return NULL;
}

static struct survey_replica replica_on(const struct survey_server *v)
{
    return (struct survey_replica){
        .name = v->item.name, .lag = NAN, .offline = v->item.state == SURVEY_OFFLINE};
}

static struct survey_replica assigned_replica(struct survey *s, raft_id peer)
{
    char id[9];
    for (size_t i = 0; i < s->server_count; i++) {
        if (raft_id_of(s->servers[i].peer) == peer)
            return replica_on(&s->servers[i]);
    }
    raft_id_text(peer, id);
    return (struct survey_replica){
        .name = arena_printf(s->arena, "peer %s", id), .lag = NAN, .offline = true};
}

static int by_replica_name(const void *a, const void *b)
{
    return slice_cmp(((const struct survey_replica *)a)->name, ((const struct survey_replica *)b)->name);
}

static void list_assigned_replicas(struct survey *s, const struct survey_assignment *a,
                                   struct survey_item *item)
{
    size_t count = a->peer_count < SURVEY_SERVERS_MAX ? a->peer_count : SURVEY_SERVERS_MAX;
    item->replicas = arena_array(s->arena, count + 1, sizeof *item->replicas);
    for (size_t i = 0; item->replicas != NULL && i < count; i++)
        item->replicas[item->replica_count++] = assigned_replica(s, a->peers[i]);
}

/* Without an assignment, the members are the reporting server and the peers that it names. */
static void list_reported_replicas(struct survey *s, const struct sighting *report, struct survey_item *item)
{
    const struct group_row *g = group_of(report);
    const struct replica_row *rows = g->replicas.items;
    size_t count = g->replicas.count < SURVEY_SERVERS_MAX ? g->replicas.count : SURVEY_SERVERS_MAX;
    item->replicas = arena_array(s->arena, count + 1, sizeof *item->replicas);
    if (item->replicas == NULL)
        return;
    item->replicas[item->replica_count++] = replica_on(report->server);
    for (size_t i = 0; i < count; i++) {
        const struct survey_server *v = server_named(s, rows[i].name);
        if (v == NULL)
            item->replicas[item->replica_count++] =
                (struct survey_replica){.name = arena_copy(s->arena, slice_first(rows[i].name, 255)),
                                        .lag = NAN,
                                        .offline = rows[i].offline};
        else if (v != report->server)
            item->replicas[item->replica_count++] = replica_on(v);
    }
}

/* Returns whether a follower counts as current. A leader reports one as current only if it has every
 * committed entry, which is rare in a busy group. A follower therefore also counts if it has replied recently
 * and lacks no more than the entries in flight. */
static bool keeps_up(const struct replica_row *r)
{
    /* `in_flight` counts Raft entries, and `recently` is in ns. */
    const double in_flight = 1024, recently = 2e9;
    return r->current || (r->active > 0 && r->active < recently && r->lag > 0 && r->lag <= in_flight);
}

static void apply_leader_report(const struct sighting *report, struct survey_item *item)
{
    const struct group_row *g = group_of(report);
    const struct replica_row *rows = g->replicas.items;
    item->leader = report->server->item.name;
    item->numbers[SURVEY_LAG] = item->replica_count > 1 ? 0 : NAN;
    for (struct survey_replica *r = item->replicas; r < item->replicas + item->replica_count; r++) {
        r->current = slice_eq(r->name, item->leader);
        r->lag = r->current ? 0 : NAN;
        for (size_t i = 0; i < g->replicas.count; i++) {
            if (!slice_eq(rows[i].name, r->name))
                continue;
            r->current = keeps_up(&rows[i]) && !r->offline;
            r->lag = rows[i].lag;
        }
        if (r->lag > item->numbers[SURVEY_LAG])
            item->numbers[SURVEY_LAG] = r->lag;
        if (!r->current)
            raise_state_severity(item, SURVEY_DEGRADED);
    }
}

/* Sets the state of an item that no leader has reported. It is SURVEY_UNKNOWN if no server has reported the
 * item, or if a follower names a live leader that did not send this detail. Otherwise it is
 * SURVEY_NO_LEADER. */
static void set_state_without_leader_report(const struct survey *s, const struct evidence *e,
                                            struct survey_item *item)
{
    enum survey_detail needed = e->list->name.consumer.len > 0 ? SURVEY_EVERYTHING : SURVEY_ONLY_STREAMS;
    for (const struct sighting *at = e->list; at < e->list + e->count; at++) {
        const struct survey_server *v = at->assignment != NULL ? NULL : server_named(s, group_of(at)->leader);
        if (v != NULL && v->item.state != SURVEY_OFFLINE && v->reported < needed)
            item->leader = v->item.name;
    }
    raise_state_severity(item, e->report == NULL || item->leader.len > 0 ? SURVEY_UNKNOWN : SURVEY_NO_LEADER);
}

/* Returns whether the stream or consumer was created less than STARTING_NS before the survey. */
static bool is_young(const struct survey *s, const struct evidence *e)
{
    struct js_time t;
    if (e->assignment != NULL)
        return e->assignment->created > s->time - STARTING_NS;
    assert(e->report != NULL); /* Every sighting is an assignment or a report. */
    slice created = e->report->stream != NULL ? e->report->stream->created : e->report->consumer->created;
    return created.len > 0 && js_time_read(created, &t) && js_time_ns(t) > s->time - STARTING_NS;
}

/* Returns whether the reporting server lists its own problems, so that the survey need not infer them. */
static bool reports_own_problems(const struct evidence *e)
{
    return e->report != NULL && e->report->server->names_problems;
}

static void add_group_problem(struct survey *s, const struct evidence *e, const struct survey_item *item)
{
    bool is_stream = e->list->name.consumer.len == 0;
    if (item->state == SURVEY_OFFLINE)
        add_problem(s, item, is_stream ? PROBLEM_STREAM_OFFLINE : PROBLEM_CONSUMER_OFFLINE, SLICE_EMPTY);
    else if (item->state == SURVEY_NO_LEADER)
        add_problem(s, item, is_stream ? PROBLEM_STREAM_NO_LEADER : PROBLEM_CONSUMER_NO_LEADER, SLICE_EMPTY);
    else if (item->state == SURVEY_DEGRADED)
        add_problem(s, item, is_stream ? PROBLEM_STREAM_DEGRADED : PROBLEM_CONSUMER_DEGRADED, SLICE_EMPTY);
}

/* Returns whether a replica lags on a server that does not list its own problems. */
static bool has_unreported_lag(const struct survey *s, const struct survey_item *item)
{
    for (size_t i = 0; item->state == SURVEY_DEGRADED && i < item->replica_count; i++) {
        const struct survey_server *v = server_named(s, item->replicas[i].name);
        if (!item->replicas[i].current && (v == NULL || !v->names_problems))
            return true;
    }
    return false;
}

static void set_group_state(struct survey *s, const struct evidence *e, struct survey_item *item)
{
    size_t online = 0;
    if (e->assignment != NULL)
        list_assigned_replicas(s, e->assignment, item);
    else if (e->report != NULL)
        list_reported_replicas(s, e->report, item);
    if (item->replicas == NULL)
        return;
    qsort(item->replicas, item->replica_count, sizeof *item->replicas, by_replica_name);
    for (size_t i = 0; i < item->replica_count; i++)
        online += !item->replicas[i].offline;
    /* The group has no quorum, although its leader may not have noticed yet. */
    if (online <= item->replica_count / 2) {
        item->state = online == 0 ? SURVEY_OFFLINE : SURVEY_NO_LEADER;
        add_group_problem(s, e, item);
        return;
    }
    if (e->report != NULL && e->by_leader)
        apply_leader_report(e->report, item);
    else
        set_state_without_leader_report(s, e, item);
    if (online < item->replica_count)
        raise_state_severity(item, SURVEY_DEGRADED);
    else if (item->state != SURVEY_OK && is_young(s, e))
        item->state = SURVEY_STARTING;
    if (online < item->replica_count || !reports_own_problems(e) || has_unreported_lag(s, item))
        add_group_problem(s, e, item);
}

/* ---- items ---- */

static bool is_full(const struct survey_item *item, enum survey_number used, enum survey_number limit)
{
    return problem_is_near_limit(item->numbers[used], item->numbers[limit]);
}

static void raise_to(double *most, double value)
{
    if (isnan(*most) || value > *most)
        *most = value;
}

static void start_account(struct merger *m, const struct sighting *first)
{
    struct survey *s = m->survey;
    struct survey_item *a = m->account = &s->accounts.items[s->accounts.count++];
    *a = survey_blank_item();
    a->account = a->account_name = a->name = arena_copy(s->arena, first->name.account);
    a->numbers[SURVEY_STREAMS] = a->numbers[SURVEY_CONSUMERS] = a->numbers[SURVEY_MESSAGES] = 0;
    a->numbers[SURVEY_MEMORY] = a->numbers[SURVEY_STORAGE] = 0;
    m->stream = NULL;
    if (first->account == NULL)
        return;
    if (first->account->name.len > 0)
        a->account_name = a->name = arena_copy(s->arena, first->account->name);
    a->numbers[SURVEY_MAX_MEMORY] = survey_limit(first->account->max_memory);
    a->numbers[SURVEY_MAX_STORAGE] = survey_limit(first->account->max_storage);
}

static struct survey_item *new_item(struct merger *m, struct survey_list *list, const struct evidence *e,
                                    slice name)
{
    struct survey *s = m->survey;
    struct survey_item *item = &list->items[list->count++];
    *item = survey_blank_item();
    item->name = arena_copy(s->arena, name);
    item->stream = list == &s->streams ? item->name : m->stream->name;
    item->account = m->account->account;
    item->account_name = m->account->account_name;
    if (e->assignment != NULL)
        item->config = e->assignment->config;
    else if (e->report != NULL)
        item->config = arena_copy(s->arena, e->report->stream != NULL ? e->report->stream->config
                                                                      : e->report->consumer->config);
    set_group_state(s, e, item);
    return item;
}

static void merge_source_report(struct survey *s, struct survey_item *item, const struct origin_row *o,
                                bool judges)
{
    slice trouble = slice_first(origin_trouble(o), FINDING_DETAIL_MAX);
    raise_to(&item->numbers[SURVEY_SOURCE_LAG], o->lag);
    if (judges && trouble.len > 0)
        add_problem(s, item, PROBLEM_COPY_STOPPED,
                    arena_printf(s->arena, "nothing is copied from %.*s: %.*s", LOG_SLICE(o->name),
                                 LOG_SLICE(trouble)));
    else if (judges && o->lag >= (double)PROBLEM_COPY_LAG)
        add_problem(s, item, PROBLEM_COPY_LAGGING, SLICE_EMPTY);
}

static void take_stream_report(struct survey *s, struct survey_item *item, const struct evidence *e)
{
    const struct stream_row *r = e->report->stream;
    bool by_leader = e->by_leader, judges = !reports_own_problems(e);
    const struct origin_row *sources = r->sources.items;
    double *n = item->numbers;
    n[SURVEY_MESSAGES] = r->state.messages;
    n[SURVEY_BYTES] = r->state.bytes;
    n[SURVEY_FIRST_SEQ] = r->state.first;
    n[SURVEY_LAST_SEQ] = r->state.last;
    n[SURVEY_SUBJECTS] = r->state.subjects;
    if (by_leader && r->has_mirror)
        merge_source_report(s, item, &r->mirror, judges);
    for (size_t i = 0; by_leader && i < r->sources.count; i++)
        merge_source_report(s, item, &sources[i], judges);
    if (judges && r->state.tier.problem.len > 0)
        add_problem(s, item, PROBLEM_TIER_FAILING,
                    arena_printf(s->arena, "it %.*s",
                                 LOG_SLICE(slice_first(r->state.tier.problem, FINDING_DETAIL_MAX))));
}

static void collect_dead_letter_counts(struct merger *m, const struct evidence *e)
{
    const struct codec_json_array *rows = &e->report->stream->letter_counts;
    struct letter_count *c = e->by_leader && rows->count > 0 ? arena_alloc(m->scratch, sizeof *c) : NULL;
    if (c == NULL)
        return;
    *c = (struct letter_count){m->letter_counts, e->list->name.account, rows->items, rows->count};
    m->letter_counts = c;
}

static void add_stream(struct merger *m, const struct evidence *e)
{
    struct survey_item *item = m->stream = new_item(m, &m->survey->streams, e, e->list->name.stream);
    struct stream_config_row config;
    if (!jsz_read_stream_config(m->scratch, item->config, &config))
        /* The configuration is unreadable, perhaps because a newer server wrote it. */
        config = (struct stream_config_row){.max_bytes = 0};
    item->numbers[SURVEY_CONSUMERS] = 0;
    item->numbers[SURVEY_MAX_MESSAGES] = survey_limit(config.max_messages);
    item->numbers[SURVEY_MAX_BYTES] = survey_limit(config.max_bytes);
    m->account->numbers[SURVEY_STREAMS]++;
    if (e->report == NULL)
        return;
    take_stream_report(m->survey, item, e);
    collect_dead_letter_counts(m, e);
    m->account->numbers[SURVEY_MESSAGES] += item->numbers[SURVEY_MESSAGES];
    /* Every replica counts against the account's limit. */
    m->account->numbers[slice_eq_str(config.storage, "memory") ? SURVEY_MEMORY : SURVEY_STORAGE] +=
        item->numbers[SURVEY_BYTES] * (double)item->replica_count;
    if (!reports_own_problems(e) && slice_eq_str(config.discard, "new") && !config.sealed &&
        (is_full(item, SURVEY_MESSAGES, SURVEY_MAX_MESSAGES) ||
         is_full(item, SURVEY_BYTES, SURVEY_MAX_BYTES)))
        add_problem(m->survey, item, PROBLEM_STREAM_FULL, SLICE_EMPTY);
    for (const struct sighting *s = e->list; s < e->list + e->count; s++) {
        if (s->stream == NULL || !s->stream->group.has_repair)
            continue;
        raise_to(&item->numbers[SURVEY_LOST], s->stream->group.repair.lost);
        if (s->stream->group.repair.damaged && !s->server->names_problems)
            add_problem(m->survey, item, PROBLEM_STREAM_DAMAGED,
                        arena_printf(m->survey->arena, "the replica on %.*s is damaged",
                                     LOG_SLICE(s->server->item.name)));
    }
}

/* Returns whether the consumer's clients seem to have stopped acknowledging. A new leader does not know the
 * time of the last ack, so until it sees one, the age of the last delivery and the redeliveries decide. */
static bool has_stopped_acking(const struct consumer_row *c, double ack_wait_ns)
{
    double least = PROBLEM_STALL_SECONDS;
    double timeout = ack_wait_ns / 1e9 > least ? ack_wait_ns / 1e9 : least;
    if (!isnan(c->floor.age))
        return c->floor.age >= timeout &&
               (c->delivered.age >= timeout || isnan(c->delivered.age) || c->redelivered > 0);
    return c->delivered.age >= timeout || c->redelivered > 0;
}

static void infer_consumer_problems(struct survey *s, const struct survey_item *item,
                                    const struct consumer_row *c, double ack_wait_ns)
{
    if (!c->paused && c->pending > 0 && c->ack_pending >= item->numbers[SURVEY_MAX_ACK_PENDING] &&
        has_stopped_acking(c, ack_wait_ns))
        add_problem(s, item, PROBLEM_CONSUMER_STALLED, SLICE_EMPTY);
    if (c->ordering.full)
        add_problem(s, item, PROBLEM_LOOK_AHEAD_FULL, SLICE_EMPTY);
    if (c->dead_letter.error.len > 0)
        add_problem(s, item, PROBLEM_DEAD_LETTERS_FAILING,
                    arena_copy(s->arena, slice_first(c->dead_letter.error, FINDING_DETAIL_MAX)));
}

static void take_consumer_report(struct survey_item *item, const struct consumer_row *c)
{
    double *n = item->numbers;
    n[SURVEY_PENDING] = c->pending;
    n[SURVEY_WAITING] = c->waiting;
    if (c->paused)
        raise_state_severity(item, SURVEY_PAUSED);
    if (c->has_ordering) {
        n[SURVEY_BLOCKED_KEYS] = c->ordering.blocked_keys;
        n[SURVEY_WAITING_MESSAGES] = c->ordering.waiting;
    }
    if (c->has_dead_letter) {
        n[SURVEY_DEAD_PENDING] = c->dead_letter.pending;
        n[SURVEY_DEAD_STORED] = c->dead_letter.stored;
        n[SURVEY_DEAD_FAILURES] = c->dead_letter.failures;
    }
}

static void add_consumer(struct merger *m, const struct evidence *e)
{
    struct survey_item *stream = m->stream;
    struct consumer_config_row config;
    if (stream == NULL || !slice_eq(stream->name, e->list->name.stream))
        return; /* The consumer's stream is missing, because the table changed while it was copied. */
    if (e->assignment == NULL && !e->by_leader && m->survey->table != NULL && !m->survey->local_only)
        /* A follower of an older version lists the internal consumer of a mirror or source, which the leader
         * hides. */
        return;
    struct survey_item *item = new_item(m, &m->survey->consumers, e, e->list->name.consumer);
    stream->numbers[SURVEY_CONSUMERS]++;
    m->account->numbers[SURVEY_CONSUMERS]++;
    if (!jsz_read_consumer_config(m->scratch, item->config, &config))
        /* The configuration is unreadable, perhaps because a newer server wrote it. */
        config = (struct consumer_config_row){.ack_wait = 0};
    item->numbers[SURVEY_MAX_ACK_PENDING] = survey_limit(config.max_ack_pending);
    if (e->report == NULL)
        return;
    const struct consumer_row *c = e->report->consumer;
    item->numbers[SURVEY_ACK_PENDING] = c->ack_pending;
    item->numbers[SURVEY_REDELIVERED] = c->redelivered;
    item->numbers[SURVEY_DELIVERED] = c->delivered.stream;
    item->numbers[SURVEY_ACK_FLOOR] = c->floor.stream;
    if (!e->by_leader)
        return;
    take_consumer_report(item, c);
    if (!reports_own_problems(e))
        infer_consumer_problems(m->survey, item, c, config.ack_wait);
    raise_to(&stream->numbers[SURVEY_PENDING], c->pending);
}

/* Returns the number of consecutive sightings, from index `at` on, that mention the same account, stream or
 * consumer. */
static size_t count_reports_with_same_name(const struct merger *m, size_t at)
{
    size_t n = 1;
    while (at + n < m->count && by_name(&m->sightings[at], &m->sightings[at + n]) == 0)
        n++;
    return n;
}

static bool starts_account(const struct merger *m, size_t at)
{
    return at == 0 || !slice_eq(m->sightings[at].name.account, m->sightings[at - 1].name.account);
}

static bool allocate_lists(const struct merger *m)
{
    struct survey *s = m->survey;
    size_t accounts = 1, streams = 1, consumers = 1;
    for (size_t at = 0; at < m->count; at += count_reports_with_same_name(m, at)) {
        const struct js_view_name *name = &m->sightings[at].name;
        accounts += starts_account(m, at);
        streams += name->stream.len > 0 && name->consumer.len == 0;
        consumers += name->consumer.len > 0;
    }
    s->accounts.items = arena_array(s->arena, accounts, sizeof(struct survey_item));
    s->streams.items = arena_array(s->arena, streams, sizeof(struct survey_item));
    s->consumers.items = arena_array(s->arena, consumers, sizeof(struct survey_item));
    return !arena_failed(s->arena);
}

static void make_items(struct merger *m)
{
    for (size_t at = 0, n; at < m->count; at += n) {
        const struct sighting *first = &m->sightings[at];
        n = count_reports_with_same_name(m, at);
        if (starts_account(m, at))
            start_account(m, first);
        if (first->name.stream.len == 0)
            continue;
        struct evidence e = collect_evidence(m->survey, first, n);
        (first->name.consumer.len == 0 ? add_stream : add_consumer)(m, &e);
    }
}

static int compare_consumer(const void *key, const void *item)
{
    const struct survey_item *i = item;
    return by_name(key, &(struct sighting){.name = {i->account, i->stream, i->name}});
}

/* A consumer's number of dead letters stays unknown unless every stream that stores them has reported. */
static void add_dead_letter_counts_to_consumers(const struct merger *m)
{
    struct sum {
        double letters, parts;
        bool at_most;
    };
    const struct survey_list *all = &m->survey->consumers;
    struct sum *sums =
        m->letter_counts != NULL ? arena_array(m->scratch, all->count + 1, sizeof *sums) : NULL;
    if (sums == NULL)
        return;
    memset(sums, 0, all->count * sizeof *sums);
    for (const struct letter_count *c = m->letter_counts; c != NULL; c = c->next) {
        for (const struct letter_count_row *r = c->rows; r < c->rows + c->count; r++) {
            const struct sighting key = {.name = {c->account, r->stream, r->consumer}};
            struct survey_item *item = bsearch(&key, all->items, all->count, sizeof *item, compare_consumer);
            if (item == NULL)
                continue;
            struct sum *s = &sums[item - all->items];
            *s = (struct sum){s->letters + r->count, s->parts + 1, s->at_most || r->at_most};
            if (s->parts == r->parts)
                item->numbers[s->at_most ? SURVEY_DEAD_AT_MOST : SURVEY_DEAD_LETTERS] = s->letters;
        }
    }
}

/* Adds a problem for each account that is near its limit, unless every reporting server lists its own
 * problems. One such server is not enough, because it knows only the accounts that have streams on it. */
static void infer_account_problems(struct survey *s)
{
    bool is_needed = false;
    for (size_t i = 0; i < s->server_count; i++)
        is_needed = is_needed || (s->servers[i].reported != SURVEY_NOTHING && !s->servers[i].names_problems);
    for (size_t i = 0; is_needed && i < s->accounts.count; i++) {
        const struct survey_item *a = &s->accounts.items[i];
        if (is_full(a, SURVEY_MEMORY, SURVEY_MAX_MEMORY) || is_full(a, SURVEY_STORAGE, SURVEY_MAX_STORAGE))
            add_problem(s, a, PROBLEM_ACCOUNT_NEAR_LIMIT, SLICE_EMPTY);
    }
}

static bool merge(struct merger *m, const struct survey_replies *replies)
{
    struct survey *s = m->survey;
    struct jsz_row *reports = arena_array(m->scratch, s->server_count, sizeof *reports);
    if (reports == NULL)
        return false;
    survey_read_servers(s, replies, m->scratch, reports);
    add_all_sightings(m, reports);
    m->sightings = arena_array(m->scratch, m->count + 1, sizeof *m->sightings);
    if (m->sightings == NULL)
        return false;
    add_all_sightings(m, reports);
    qsort(m->sightings, m->count, sizeof *m->sightings, by_name);
    if (!allocate_lists(m))
        return false;
    make_items(m);
    add_dead_letter_counts_to_consumers(m);
    infer_account_problems(s);
    survey_finish_problems(s);
    return !arena_failed(s->arena) && !arena_failed(m->scratch);
}

bool survey_merge(struct survey *s, const struct survey_replies *replies)
{
    struct merger m = {.survey = s, .scratch = arena_new(0)};
    bool ok = merge(&m, replies);
    arena_free(m.scratch);
    return ok;
}
