/* /clusterz: the cluster's problems and servers, and one page of its accounts, streams or consumers.
 *
 * The reply is written by a pool job from the cached replies of all servers (survey.h). Its size does not
 * depend on how many streams and consumers there are. docs/api.md lists the parameters. */
#include "base/container_of.h"
#include "base/must.h"
#include "server/monitor/history.h"
#include "server/monitor/survey_problems.h"

#include <math.h>
#include <stdlib.h>

#define PAGE_DEFAULT 50
#define PAGE_MAX     500
#define SEARCH_MAX   256 /* bytes */

#define KEY_OF(name, key) key,
static const char *const number_keys[SURVEY_NUMBER_COUNT] = {SURVEY_NUMBERS(KEY_OF)};

enum list { NO_LIST, ACCOUNTS, STREAMS, CONSUMERS };
/* The sort orders that follow those by one of the survey's numbers. */
enum { BY_STATE = SURVEY_NUMBER_COUNT, BY_NAME };

struct clusterz {
    struct survey_waiter waiter; /* Must be the first member. */
    struct net_task task;
    /* The monitoring request to reply to. */
    struct view_request *ask;
    struct survey *survey;
    int64_t now; /* monotonic */
    enum list list;
    slice search, account, stream, consumer, server;
    int state; /* The state to filter by, or SURVEY_STATES for any state. */
    int order;
    uint64_t offset, limit;
    bool wants_history;
    struct history_samples history;
};

/* ---- choosing the page ---- */

static uint8_t lower(uint8_t c)
{
    return c >= 'A' && c <= 'Z' ? (uint8_t)(c + ('a' - 'A')) : c;
}

static bool contains_ignoring_case(slice text, slice part)
{
    for (size_t at = 0; at + part.len <= text.len; at++) {
        size_t i = 0;
        while (i < part.len && lower(text.ptr[at + i]) == lower(part.ptr[i]))
            i++;
        if (i == part.len)
            return true;
    }
    return false;
}

static bool is_wanted(slice wanted, slice name)
{
    return wanted.len == 0 || slice_eq(wanted, name);
}

static bool matches(const struct clusterz *z, const struct survey_item *i)
{
    bool placed = z->server.len == 0;
    for (size_t k = 0; !placed && k < i->replica_count; k++)
        placed = slice_eq(i->replicas[k].name, z->server);
    return placed && (z->state == SURVEY_STATES || z->state == (int)i->state) &&
           is_wanted(z->account, i->account) && is_wanted(z->stream, i->stream) &&
           is_wanted(z->consumer, i->name) &&
           (contains_ignoring_case(i->name, z->search) || contains_ignoring_case(i->stream, z->search) ||
            contains_ignoring_case(i->account_name, z->search) || slice_eq(i->account, z->search));
}

struct ranked {
    double rank;
    const struct survey_item *item;
};

/* The highest rank first; equals keep the survey's order, which is by name. */
static int by_rank(const void *x, const void *y)
{
    const struct ranked *a = x, *b = y;
    if (a->rank > b->rank || a->rank < b->rank)
        return a->rank > b->rank ? -1 : 1;
    return (a->item > b->item) - (a->item < b->item);
}

static double rank_of(const struct survey_item *i, int order)
{
    if (order == BY_NAME)
        return 0;
    if (order == BY_STATE)
        return i->state;
    return isnan(i->numbers[order]) ? -1 : i->numbers[order];
}

/* ---- writing ---- */

static void put_replicas(struct codec_json_writer *w, const struct survey_item *i)
{
    if (i->replica_count == 0)
        return;
    put_array(w, "replicas");
    for (const struct survey_replica *r = i->replicas; r < i->replicas + i->replica_count; r++) {
        codec_json_object(w);
        codec_json_put_string(w, "name", r->name);
        put_true(w, "current", r->current);
        put_true(w, "offline", r->offline);
        if (!isnan(r->lag))
            codec_json_put_float(w, "lag", r->lag);
        codec_json_object_end(w);
    }
    codec_json_array_end(w);
}

/* Writes the members into an open object. */
static void put_item(struct codec_json_writer *w, const struct survey_item *i)
{
    codec_json_put_string(w, "name", i->name);
    codec_json_put_string(w, "state", slice_str(survey_state_name(i->state)));
    put_string_if(w, "error", i->error);
    put_string_if(w, "account", i->account);
    put_string_if(w, "account_name", i->account_name);
    put_string_if(w, "stream", i->stream);
    put_string_if(w, "leader", i->leader);
    put_replicas(w, i);
    for (size_t n = 0; n < SURVEY_NUMBER_COUNT; n++) {
        if (!isnan(i->numbers[n]))
            codec_json_put_float(w, number_keys[n], i->numbers[n]);
    }
}

static void put_servers(struct codec_json_writer *w, const struct survey *s)
{
    put_array(w, "servers");
    for (const struct survey_server *v = s->servers; v < s->servers + s->server_count; v++) {
        codec_json_object(w);
        put_item(w, &v->item);
        put_string_if(w, "id", v->id);
        put_string_if(w, "cluster", v->cluster);
        put_string_if(w, "version", v->version);
        put_string_if(w, "midge_version", v->midge_version);
        put_string_if(w, "uptime", v->uptime);
        put_true(w, "meta_member", v->member);
        codec_json_object_end(w);
    }
    codec_json_array_end(w);
}

static void put_totals(struct codec_json_writer *w, const struct survey *s)
{
    double messages = 0, bytes = 0;
    for (size_t i = 0; i < s->streams.count; i++) {
        const double *n = s->streams.items[i].numbers;
        messages += isnan(n[SURVEY_MESSAGES]) ? 0 : n[SURVEY_MESSAGES];
        bytes += isnan(n[SURVEY_BYTES]) ? 0 : n[SURVEY_BYTES];
    }
    codec_json_put_uint(w, "accounts", s->accounts.count);
    codec_json_put_uint(w, "streams", s->streams.count);
    codec_json_put_uint(w, "consumers", s->consumers.count);
    codec_json_put_float(w, "messages", messages);
    codec_json_put_float(w, "bytes", bytes);
    if (!s->clustered)
        return;
    put_object(w, "meta");
    put_string_if(w, "leader", s->meta_leader);
    codec_json_put_uint(w, "size", s->meta_size);
    codec_json_put_uint(w, "quorum", s->meta_quorum);
    codec_json_put_uint(w, "online", s->meta_online);
    codec_json_object_end(w);
}

/* Returns whether the request names a single stream or consumer. Only then is the configuration written,
 * because it may be large. */
static bool names_one_item(const struct clusterz *z)
{
    return z->account.len > 0 && z->stream.len > 0 && (z->list == STREAMS || z->consumer.len > 0);
}

static void put_page(struct codec_json_writer *w, const struct clusterz *z)
{
    const struct survey *s = z->survey;
    const struct survey_list *l = z->list == ACCOUNTS  ? &s->accounts
                                  : z->list == STREAMS ? &s->streams
                                                       : &s->consumers;
    struct ranked *found = must_malloc((l->count + 1) * sizeof *found);
    size_t count = 0;
    for (size_t i = 0; i < l->count; i++) {
        if (matches(z, &l->items[i]))
            found[count++] = (struct ranked){rank_of(&l->items[i], z->order), &l->items[i]};
    }
    qsort(found, count, sizeof *found, by_rank);
    codec_json_put_uint(w, "total", count);
    codec_json_put_uint(w, "offset", z->offset);
    codec_json_put_uint(w, "limit", z->limit);
    put_array(w, "rows");
    for (uint64_t i = z->offset; i < count && i - z->offset < z->limit; i++) {
        codec_json_object(w);
        put_item(w, found[i].item);
        if (names_one_item(z) && found[i].item->config.len > 0)
            put_raw(w, "config", found[i].item->config);
        codec_json_object_end(w);
    }
    codec_json_array_end(w);
    free(found);
}

/* [job] Writes the JSON reply, and frees the request state `ctx`. */
static void write_clusterz(void *ctx)
{
    struct clusterz *z = ctx;
    struct codec_json_writer *w = &z->ask->json;
    codec_json_object(w);
    put_time(w, "time", z->survey->time);
    codec_json_put_int(w, "age_ms", (z->now - z->survey->at) / 1000000);
    codec_json_key(w, SLICE_LIT("problems"));
    survey_write_problems(w, z->survey);
    put_totals(w, z->survey);
    put_servers(w, z->survey);
    if (z->list != NO_LIST)
        put_page(w, z);
    if (z->wants_history) {
        codec_json_key(w, SLICE_LIT("history"));
        history_write(w, &z->history, z->now);
    }
    codec_json_object_end(w);
    survey_drop(z->survey);
    free(z);
}

/* ---- the request ---- */

static void on_survey(struct survey_waiter *waiter, struct survey *s)
{
    struct clusterz *z = CONTAINER_OF(waiter, struct clusterz, waiter);
    struct view_request *a = z->ask;
    struct net_loop *l = &a->monitor->config.host->loops->loops[0];
    if (s == NULL) {
        free(z);
        view_fail(a, l, 503, "the cluster cannot be surveyed now");
        return;
    }
    if (s->met_password)
        atomic_store(&a->monitor->peer_has_password, true);
    /* The survey has data of other servers, which may no longer be shown, for example after a reload. Request
     * a new one. */
    if (survey_has_data_now_forbidden(s, a->monitor)) {
        survey_drop(s);
        surveyor_get(a->monitor->surveyor, waiter);
        return;
    }
    z->survey = s;
    z->now = l->now;
    z->history = *history_samples(a->monitor->history);
    view_end_in_job(a, l, write_clusterz, z);
}

static void request_survey_on_first_loop(struct net_task *task, struct net_loop *)
{
    struct clusterz *z = CONTAINER_OF(task, struct clusterz, task);
    surveyor_get(z->ask->monitor->surveyor, &z->waiter);
}

/* Returns the index of the query parameter's value in `words`. Otherwise returns `absent`, and fails the
 * query unless the value is empty. */
static int read_choice(struct query *q, const char *name, const char *const *words, size_t count, int absent)
{
    slice value = query_string(q, name);
    for (size_t i = 0; i < count; i++) {
        if (slice_eq_str(value, words[i]))
            return (int)i;
    }
    if (value.len > 0)
        query_fail(q, "unknown list, state or sort: ", value);
    return absent;
}

static void read_query(struct query *q, void *into)
{
    static const char *const lists[] = {"", "accounts", "streams", "consumers"};
    static const char *const orders[] = {SURVEY_NUMBERS(KEY_OF) "state", "name"};
    const char *states[SURVEY_STATES];
    struct clusterz *z = into;
    for (int i = 0; i < SURVEY_STATES; i++)
        states[i] = survey_state_name((enum survey_state)i);
    z->list = (enum list)read_choice(q, "list", lists, countof(lists), NO_LIST);
    z->state = read_choice(q, "state", states, countof(states), SURVEY_STATES);
    z->order = read_choice(q, "sort", orders, countof(orders), BY_STATE);
    z->search = slice_first(query_string(q, "search"), SEARCH_MAX);
    z->account = query_string(q, "acc");
    z->stream = query_string(q, "stream");
    z->consumer = query_string(q, "consumer");
    z->server = query_string(q, "server");
    z->offset = query_uint(q, "offset");
    z->limit = query_uint(q, "limit");
    z->limit = z->limit == 0 ? PAGE_DEFAULT : z->limit < PAGE_MAX ? z->limit : PAGE_MAX;
    z->wants_history = query_bool(q, "history");
}

void view_clusterz(struct view_request *a)
{
    static const struct view_option_parser options = {.query = read_query}; /* it is served over HTTP only */
    struct clusterz *z = must_calloc(1, sizeof *z);
    if (!view_read_options(a, &options, z)) {
        free(z);
        return;
    }
    z->waiter.done = on_survey;
    z->task.fn = request_survey_on_first_loop;
    z->ask = a;
    net_post(&a->monitor->config.host->loops->loops[0], &z->task);
}
