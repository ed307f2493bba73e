/* The surveyor: runs one survey at a time, and shares the last one among its readers. */
#include "server/monitor/survey_private.h"

#include "base/arena.h"
#include "base/container_of.h"
#include "base/duration.h"
#include "base/must.h"

#include <assert.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>

/* A new survey is due PAUSE_NS after the last one, plus a second for each MiB of replies. A request within
 * GRACE_NS after that starts it. Requests get the old survey until the new one is complete, so a hung server
 * does not delay polling clients. Without such a request the survey is freed, and the next request waits. */
#define PAUSE_NS NS_PER_SECOND
#define GRACE_NS (3 * NS_PER_SECOND)

enum phase { IDLE, COPYING, QUERYING, MERGING };

struct surveyor {
    struct work work; /* Must be the first member. It starts the merging job. */
    struct monitor *monitor;
    struct net_loop *loop;
    monitor_request_fn request; /* NULL: no other server can be queried */
    void *request_ctx;
    struct survey_routes routes;
    struct survey_waiter *waiters;
    bool stopped;

    struct survey *last; /* The latest survey, or NULL if there is no recent one. */
    int64_t renew_at;
    struct net_timer expiry;

    /* The fields from here on describe the survey that is in progress. */
    enum phase phase;
    /* The number of the current survey, which distinguishes its replies from late replies to earlier ones. */
    uint64_t round;
    struct survey *next;
    struct survey_replies *replies; /* one for each server */
    /* The number of requests of this survey that have no reply yet. */
    size_t outstanding;
    struct net_timer deadline;
    /* A copy of the assignment table is in progress, possibly for a round that has stopped waiting for it. */
    bool copy_in_flight;
    /* The job that merges the replies has succeeded. */
    bool merged;
};

/* A request to this server, which may outlive its round. */
struct local_request {
    struct surveyor *surveyor;
    uint64_t round;
    enum survey_request what;
};

const char *survey_state_name(enum survey_state state)
{
    static const char *const names[SURVEY_STATES] = {
        [SURVEY_OK] = "ok",
        [SURVEY_PAUSED] = "paused",
        [SURVEY_STARTING] = "starting",
        [SURVEY_UNKNOWN] = "unknown",
        [SURVEY_LAGGING] = "lagging",
        [SURVEY_FULL] = "full",
        [SURVEY_UNREAD] = "unread",
        [SURVEY_NOT_COPYING] = "not_copying",
        [SURVEY_TIER_FAILING] = "tier_failing",
        [SURVEY_MESSAGES_EXHAUSTED] = "messages_exhausted",
        [SURVEY_MESSAGE_STUCK] = "message_stuck",
        [SURVEY_STALLED] = "stalled",
        [SURVEY_LOOK_AHEAD_FULL] = "look_ahead_full",
        [SURVEY_KEY_STOPPED] = "key_stopped",
        [SURVEY_DEAD_LETTERS_FAILING] = "dead_letters_failing",
        [SURVEY_DEGRADED] = "degraded",
        [SURVEY_UNHEALTHY] = "unhealthy",
        [SURVEY_NO_REPLY] = "no_reply",
        [SURVEY_DAMAGED] = "damaged",
        [SURVEY_NO_LEADER] = "no_leader",
        [SURVEY_OFFLINE] = "offline",
    };
    return names[state];
}

struct survey_item survey_blank_item(void)
{
    struct survey_item item = {.state = SURVEY_OK};
    for (size_t i = 0; i < SURVEY_NUMBER_COUNT; i++)
        item.numbers[i] = NAN;
    return item;
}

double survey_limit(double limit)
{
    return limit > 0 && limit < (double)INT64_MAX ? limit : NAN;
}

void survey_drop(struct survey *s)
{
    if (s == NULL || atomic_fetch_sub(&s->refs, 1) != 1)
        return;
    survey_table_free(s->table);
    arena_free(s->arena);
}

/* ---- the end of a round ---- */

static void complete(struct survey_waiter *w, struct survey *survey)
{
    if (survey != NULL)
        atomic_fetch_add(&survey->refs, 1);
    w->done(w, survey);
}

static void drop_last_survey(void *ctx)
{
    struct surveyor *s = ctx;
    net_disarm(s->loop, &s->expiry);
    survey_drop(s->last);
    s->last = NULL;
}

/* Frees the servers' replies, and returns their total size in bytes. */
static size_t drop_replies(struct surveyor *s)
{
    size_t bytes = 0;
    for (size_t i = 0; s->replies != NULL && i < s->next->server_count; i++) {
        for (size_t k = 0; k < SURVEY_REQUESTS; k++) {
            bytes += s->replies[i].json[k].len;
            body_drop(s->replies[i].bodies[k]);
        }
    }
    free(s->replies);
    s->replies = NULL;
    return bytes;
}

static void end_round(struct surveyor *s, bool succeeded)
{
    int64_t pause = PAUSE_NS + (int64_t)(drop_replies(s) >> 20) * NS_PER_SECOND;
    struct survey *survey = s->next;
    struct survey_waiter *w = s->waiters;
    net_disarm(s->loop, &s->deadline);
    s->phase = IDLE;
    s->next = NULL;
    s->waiters = NULL;
    drop_last_survey(s);
    s->renew_at = s->loop->now + pause;
    if (succeeded && !s->stopped) {
        net_arm(s->loop, &s->expiry, s->renew_at + GRACE_NS, drop_last_survey, s);
        atomic_fetch_add(&survey->refs, 1);
        s->last = survey;
    }
    for (struct survey_waiter *after; w != NULL; w = after) {
        after = w->next;
        complete(w, succeeded ? survey : NULL);
    }
    survey_drop(survey);
}

/* [job] Merges the servers' replies into the new survey. */
static void merge(void *ctx)
{
    struct surveyor *s = ctx;
    s->merged = survey_merge(s->next, s->replies);
}

static void on_merged(void *ctx)
{
    struct surveyor *s = ctx;
    net_enter(s->loop);
    end_round(s, s->merged);
}

/* Submits the job that merges the replies. While the job queue is full, it returns true to be called
 * again. */
static bool start_merging(struct work *w, struct net_loop *l)
{
    struct surveyor *s = CONTAINER_OF(w, struct surveyor, work);
    if (!l->stopping)
        return env_job(l->el, &(struct env_job){.work = merge, .done = on_merged, .ctx = s, .yields = true}) <
               0;
    end_round(s, false);
    return false;
}

static void end_querying(void *ctx)
{
    struct surveyor *s = ctx;
    assert(s->phase == QUERYING);
    net_disarm(s->loop, &s->deadline);
    s->phase = MERGING;
    s->merged = false;
    stepper_add(&s->monitor->stepper[s->loop->slot], &s->work);
}

/* ---- requests and replies ---- */

/* Stores a server's reply, unless it is late or a duplicate, and takes over the reference to the body. The
 * last outstanding reply starts the merge. */
static void take_reply(struct surveyor *s, uint64_t round, size_t server, enum survey_request what,
                       struct body *body, slice json)
{
    if (body == NULL || s->phase != QUERYING || round != s->round || server >= s->next->server_count ||
        s->replies[server].bodies[what] != NULL) {
        body_drop(body);
        return;
    }
    s->replies[server].bodies[what] = body;
    s->replies[server].json[what] = json;
    if (--s->outstanding == 0)
        end_querying(s);
}

static void on_local_reply(void *ctx, const struct monitor_result *answer)
{
    struct local_request *r = ctx;
    struct body *b = answer->text;
    take_reply(r->surveyor, r->round, 0, r->what, b, b == NULL ? SLICE_EMPTY : slice_make(b->bytes, b->len));
    free(r);
}

/* A reply's token is the decimal number (round * SURVEY_SERVERS_MAX + server) * SURVEY_REQUESTS + what. */
void monitor_peer_replied(struct monitor *m, slice token, slice data, struct body *body)
{
    uint64_t n = 0;
    for (size_t i = 0; i < token.len; i++) {
        if (i == 18 || token.ptr[i] < '0' || token.ptr[i] > '9')
            return;
        n = 10 * n + (uint64_t)(token.ptr[i] - '0');
    }
    size_t server = (size_t)(n / SURVEY_REQUESTS % SURVEY_SERVERS_MAX);
    if (m->surveyor == NULL || server == 0 || data.len == 0)
        return;
    if (body != NULL)
        body_ref(body);
    else if ((body = body_new(data.len)) != NULL)
        data.ptr = memcpy(body->bytes, data.ptr, data.len);
    take_reply(m->surveyor, n / SURVEY_REQUESTS / SURVEY_SERVERS_MAX, server,
               (enum survey_request)(n % SURVEY_REQUESTS), body, data);
}

static void send_request(struct surveyor *s, size_t server, enum survey_request what, slice options)
{
    static const enum monitor_view views[SURVEY_REQUESTS] = {MONITOR_VARZ, MONITOR_HEALTHZ, MONITOR_JSZ};
    static const char *const names[SURVEY_REQUESTS] = {"VARZ", "HEALTHZ", "JSZ"};
    char subject[128], token[24];
    s->outstanding++;
    if (server > 0) {
        snprintf(subject, sizeof subject, "$SYS.REQ.SERVER.%.*s.%s", LOG_SLICE(s->next->servers[server].id),
                 names[what]);
        uint64_t n = (s->round * SURVEY_SERVERS_MAX + server) * SURVEY_REQUESTS + what;
        snprintf(token, sizeof token, "%llu", (unsigned long long)n);
        s->request(s->request_ctx, slice_str(subject), slice_str(token), options);
        return;
    }
    struct local_request *r = must_malloc(sizeof *r);
    *r = (struct local_request){s, s->round, what};
    monitor_run(
        s->monitor, s->loop,
        &(struct monitor_query){
            .view = views[what], .form = MONITOR_JSON, .options = options, .done = on_local_reply, .ctx = r});
}

/* Returns the options of a JSZ request. Configurations are requested only if the assignment table does not
 * supply them. "limit" counts accounts. */
static slice jsz_options(const struct survey *survey, enum survey_detail detail)
{
    if (detail == SURVEY_ONLY_STREAMS)
        return SLICE_LIT("{\"accounts\":true,\"streams\":true,\"midge_dead_letters\":true,\"limit\":100000}");
    if (survey->table != NULL && !survey->local_only)
        return SLICE_LIT("{\"accounts\":true,\"streams\":true,\"consumer\":true,\"midge_dead_letters\":true,"
                         "\"limit\":100000}");
    return SLICE_LIT("{\"accounts\":true,\"streams\":true,\"consumer\":true,\"config\":true,\"midge_dead_"
                     "letters\":true,\"limit\":100000}");
}

static void start_querying(void *ctx)
{
    struct surveyor *s = ctx;
    struct survey *survey = s->next;
    net_disarm(s->loop, &s->deadline);
    surveyor_note_routes(s);
    survey->time = env_wall_ns(s->loop->env);
    survey->at = s->loop->now;
    if (s->loop->stopping || !survey_list_servers(survey, s->monitor, &s->routes, s->request != NULL)) {
        end_round(s, false);
        return;
    }
    s->replies = must_calloc(survey->server_count, sizeof *s->replies);
    net_arm(s->loop, &s->deadline, s->loop->now + SURVEY_TIMEOUT_NS, end_querying, s);
    s->phase = QUERYING;
    s->outstanding = 1; /* This extra count keeps the phase open until all requests are sent. */
    for (size_t i = 0; i < survey->server_count; i++) {
        if (!survey->servers[i].queried)
            continue;
        send_request(s, i, SURVEY_VARZ, SLICE_EMPTY);
        send_request(s, i, SURVEY_HEALTHZ, SLICE_LIT("{\"midge_items\":1000}"));
        if (survey->servers[i].requested != SURVEY_NOTHING)
            send_request(s, i, SURVEY_JSZ, jsz_options(survey, survey->servers[i].requested));
    }
    if (--s->outstanding == 0)
        end_querying(s);
}

/* ---- the start of a round ---- */

static void on_assignments_copied(void *ctx, struct survey_table *t)
{
    struct surveyor *s = ctx;
    s->copy_in_flight = false;
    if (s->phase != COPYING) {
        survey_table_free(t);
        return;
    }
    s->next->table = t;
    start_querying(s);
}

/* Starts a survey. If the API loop is stalled on its disk, the survey continues without the assignment
 * table. */
static void start_round(struct surveyor *s)
{
    const struct js_node *node = s->monitor->jetstream;
    struct arena *arena = arena_new(0);
    s->next = arena_alloc(arena, sizeof *s->next);
    if (s->next == NULL) {
        arena_free(arena);
        end_round(s, false);
        return;
    }
    atomic_init(&s->next->refs, 1);
    s->next->arena = arena;
    s->next->clustered = node != NULL && js_node_cluster(node) != NULL;
    s->next->local_only = monitor_is_local_only(s->monitor);
    s->round++;
    net_disarm(s->loop, &s->expiry); /* The last survey must not expire now. end_round will replace it. */
    s->phase = COPYING;
    bool copies = s->next->clustered && !s->copy_in_flight;
    if (copies)
        net_arm(s->loop, &s->deadline, s->loop->now + SURVEY_TIMEOUT_NS, start_querying, s);
    if (copies && survey_copy_table(s->monitor, !s->next->local_only, on_assignments_copied, s))
        s->copy_in_flight = true;
    else
        start_querying(s);
}

bool survey_has_data_now_forbidden(const struct survey *s, const struct monitor *m)
{
    const struct options *o = client_settings(m->config.host)->owner;
    return (monitor_is_local_only(m) && !s->local_only) || (o->http_password.len == 0 && !s->is_public);
}

void surveyor_get(struct surveyor *s, struct survey_waiter *w)
{
    if (s->stopped || s->loop->stopping) {
        complete(w, NULL);
        return;
    }
    if (s->last != NULL && (s->last->local_only != monitor_is_local_only(s->monitor) ||
                            survey_has_data_now_forbidden(s->last, s->monitor)))
        drop_last_survey(s);
    bool due = s->last == NULL || s->loop->now >= s->renew_at;
    if (s->last != NULL) {
        complete(w, s->last);
    } else {
        w->next = s->waiters;
        s->waiters = w;
    }
    if (due && s->phase == IDLE)
        start_round(s);
}

void surveyor_note_routes(struct surveyor *s)
{
    if (!s->loop->stopping)
        survey_note_routes(&s->routes, s->monitor->fabric, s->loop->now);
}

/* ---- lifecycle ---- */

void monitor_peer_requests(struct monitor *m, monitor_request_fn fn, void *ctx)
{
    if (m->surveyor == NULL)
        return;
    m->surveyor->request = fn;
    m->surveyor->request_ctx = ctx;
}

struct surveyor *surveyor_new(struct monitor *m)
{
    struct surveyor *s = must_calloc(1, sizeof *s);
    s->work.step = start_merging;
    s->monitor = m;
    s->loop = &m->config.host->loops->loops[0];
    return s;
}

void surveyor_stop(struct surveyor *s)
{
    if (s == NULL)
        return;
    s->stopped = true;
    drop_last_survey(s);
    /* In the phase MERGING, the job's completion ends the round. */
    if (s->phase == COPYING || s->phase == QUERYING)
        end_round(s, false);
}

void surveyor_free(struct surveyor *s)
{
    if (s == NULL)
        return;
    assert(s->phase == IDLE);
    survey_drop(s->last);
    survey_routes_free(&s->routes);
    free(s);
}
