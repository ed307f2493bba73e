#include "server/monitor/survey_problems.h"

#include "base/arena.h"
#include "server/monitor/problem_rows.h"
#include "server/monitor/problem_text.h"

#include <math.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#define DAY        86400.0
#define NAME_BYTES 255
#define ITEMS_MAX  5 /* The most items that one entry lists. */

struct survey_problem {
    struct finding finding;
    /* The server that has the problem, or NULL if this kind of problem is not about one server. */
    const struct survey_server *server;
    /* The order of insertion. Of equal problems, the one that was added last is kept. */
    size_t order;
    /* The number of further items that the server has counted but not listed. */
    size_t more;
};

/* ---- collecting ---- */

void survey_add_problem(struct survey *s, const struct survey_server *server, const struct finding *f)
{
    if (s->problem_count == s->problem_room) {
        size_t room = 2 * s->problem_room + 16;
        struct survey_problem *grown = arena_array(s->arena, room, sizeof *grown);
        if (grown == NULL)
            return;
        if (s->problem_count > 0)
            memcpy(grown, s->problems, s->problem_count * sizeof *grown);
        s->problems = grown;
        s->problem_room = room;
    }
    bool is_of_server = problem_table[f->problem].scope == PROBLEM_OF_SERVER;
    s->problems[s->problem_count] =
        (struct survey_problem){*f, is_of_server ? server : NULL, s->problem_count, 0};
    s->problem_count++;
}

static slice copy_truncated(struct survey *s, slice text, size_t most)
{
    return arena_copy(s->arena, slice_first(text, most));
}

void survey_add_reported(struct survey *s, const struct survey_server *server,
                         const struct health_row *health)
{
    const struct reported_row *r = health->problems.items;
    for (size_t i = 0; i < health->problems.count && i < PROBLEMS; i++) {
        enum problem problem = problem_named(r[i].name);
        const struct problem_item_row *items = r[i].items.items;
        size_t count = r[i].items.count < PROBLEM_ITEMS_MAX ? r[i].items.count : PROBLEM_ITEMS_MAX;
        /* The problem's name is unknown here, so a later version has reported it. */
        if (problem == PROBLEMS) {
            survey_add_problem(s, server,
                               &(struct finding){.problem = PROBLEM_SERVER_UNHEALTHY,
                                                 .subject = copy_truncated(s, r[i].name, NAME_BYTES),
                                                 .detail = copy_truncated(s, r[i].text, FINDING_DETAIL_MAX)});
            continue;
        }
        for (size_t k = 0; k < count; k++)
            survey_add_problem(
                s, server,
                &(struct finding){.problem = problem,
                                  .account = copy_truncated(s, items[k].account, NAME_BYTES),
                                  .stream = copy_truncated(s, items[k].stream, NAME_BYTES),
                                  .consumer = copy_truncated(s, items[k].consumer, NAME_BYTES),
                                  .subject = copy_truncated(s, items[k].subject, NAME_BYTES),
                                  .detail = copy_truncated(s, items[k].detail, FINDING_DETAIL_MAX)});
        /* Record the number of unlisted items, except for errors: several servers count the same offline or
         * leaderless items, so those counts cannot be added up. */
        if (count == PROBLEM_ITEMS_MAX && problem_table[problem].severity != PROBLEM_ERROR &&
            r[i].count > (double)count && r[i].count < UINT32_MAX && !arena_failed(s->arena))
            s->problems[s->problem_count - 1].more = (size_t)r[i].count - count;
    }
}

static void add_server_problem(struct survey *s, const struct survey_server *v, enum problem problem,
                               slice detail)
{
    survey_add_problem(s, v, &(struct finding){.problem = problem, .detail = detail});
}

static void add_problem_if_near_limit(struct survey *s, const struct survey_server *v, enum problem problem,
                                      double used, double limit)
{
    if (problem_is_near_limit(used, limit))
        add_server_problem(s, v, problem, arena_printf(s->arena, "%.0f%% is in use", 100 * used / limit));
}

/* Infers problems from the statistics of a server that does not list its own. */
static void infer_server_problems(struct survey *s, const struct survey_server *v)
{
    const double *n = v->item.numbers;
    if (v->item.state == SURVEY_UNHEALTHY)
        add_server_problem(s, v, PROBLEM_SERVER_UNHEALTHY, v->item.error);
    add_problem_if_near_limit(s, v, PROBLEM_STORAGE_NEAR_LIMIT, n[SURVEY_STORAGE], n[SURVEY_MAX_STORAGE]);
    add_problem_if_near_limit(s, v, PROBLEM_MEMORY_NEAR_LIMIT, n[SURVEY_MEMORY], n[SURVEY_MAX_MEMORY]);
    add_problem_if_near_limit(s, v, PROBLEM_DISK_ALMOST_FULL, n[SURVEY_DISK_SIZE] - n[SURVEY_DISK_FREE],
                              n[SURVEY_DISK_SIZE]);
    add_problem_if_near_limit(s, v, PROBLEM_CONNECTIONS_NEAR_LIMIT, n[SURVEY_CONNECTIONS],
                              n[SURVEY_MAX_CONNECTIONS]);
    if (n[SURVEY_SET_ASIDE_ITEMS] > 0)
        add_server_problem(s, v, PROBLEM_DATA_SET_ASIDE,
                           SLICE_LIT("`midge store set-aside` lists the items"));
    if (n[SURVEY_CERT_SECONDS] <= 0)
        add_server_problem(s, v, PROBLEM_CERTIFICATE_EXPIRED, SLICE_EMPTY);
    else if (n[SURVEY_CERT_SECONDS] < (double)PROBLEM_CERTIFICATE_DAYS * DAY)
        add_server_problem(s, v, PROBLEM_CERTIFICATE_EXPIRING,
                           arena_printf(s->arena, "%.1f days are left", n[SURVEY_CERT_SECONDS] / DAY));
}

static void add_servers(struct survey *s)
{
    for (const struct survey_server *v = s->servers; v < s->servers + s->server_count; v++) {
        if (v->item.state == SURVEY_OFFLINE)
            survey_add_problem(s, v,
                               &(struct finding){.problem = PROBLEM_SERVER_OFFLINE, .subject = v->item.name});
        else if (v->item.state == SURVEY_NO_REPLY)
            add_server_problem(s, v, PROBLEM_SERVER_SILENT, SLICE_EMPTY);
        else if (!v->names_problems)
            infer_server_problems(s, v);
    }
    if (s->clustered && s->meta_online < s->meta_quorum)
        add_server_problem(s, NULL, PROBLEM_NO_QUORUM,
                           arena_printf(s->arena, "%zu of %zu servers can be reached, and %zu are needed",
                                        s->meta_online, s->meta_size, s->meta_quorum));
    else if (s->clustered && s->meta_leader.len == 0 && !s->servers[0].names_problems)
        add_server_problem(s, NULL, PROBLEM_NO_META_LEADER, SLICE_EMPTY);
}

/* Orders problems, and returns 0 for duplicates. The subject of a stream's problem is ignored, so that
 * findings about several sources of one stream count as one. */
static int compare(const struct survey_problem *a, const struct survey_problem *b)
{
    struct finding x = a->finding, y = b->finding;
    if (x.problem == y.problem && a->server != b->server)
        return a->server < b->server ? -1 : 1;
    if (x.stream.len > 0)
        x.subject = SLICE_EMPTY;
    if (y.stream.len > 0)
        y.subject = SLICE_EMPTY;
    return finding_compare(&x, &y);
}

static int by_problem(const void *x, const void *y)
{
    const struct survey_problem *a = x, *b = y;
    int c = compare(a, b);
    return c != 0 ? c : (a->order < b->order) - (a->order > b->order);
}

/* ---- the states of items ---- */

static const char *state_name_of(enum problem problem)
{
    const struct problem_row *row = &problem_table[problem];
    return row->state != NULL ? row->state : row->name;
}

enum survey_state survey_state_of(enum problem problem)
{
    for (int state = SURVEY_OK; state < SURVEY_STATES; state++) {
        if (strcmp(survey_state_name((enum survey_state)state), state_name_of(problem)) == 0)
            return (enum survey_state)state;
    }
    return SURVEY_OK;
}

static int by_item(const void *key, const void *element)
{
    const struct finding *f = key;
    const struct survey_item *item = element;
    int c = slice_cmp(f->account, item->account);
    c = c != 0 ? c : slice_cmp(f->stream, item->stream);
    return c != 0 || f->consumer.len == 0 ? c : slice_cmp(f->consumer, item->name);
}

static void apply_problem_state(struct survey *s, const struct finding *f)
{
    enum problem_scope scope = problem_table[f->problem].scope;
    enum survey_state state = survey_state_of(f->problem);
    const struct survey_list *l = scope == PROBLEM_OF_ACCOUNT  ? &s->accounts
                                  : scope == PROBLEM_OF_STREAM ? &s->streams
                                                               : &s->consumers;
    struct survey_item *item =
        scope < PROBLEM_OF_ACCOUNT ? NULL : bsearch(f, l->items, l->count, sizeof *l->items, by_item);
    if (item == NULL || state < item->state || state == SURVEY_OK)
        return;
    item->state = state;
    if (f->detail.len > 0)
        item->error = f->detail;
}

void survey_finish_problems(struct survey *s)
{
    size_t kept = 0;
    add_servers(s);
    if (s->problem_count > 1)
        qsort(s->problems, s->problem_count, sizeof *s->problems, by_problem);
    for (size_t i = 0; i < s->problem_count; i++) {
        struct survey_problem *p = &s->problems[i], *last = kept > 0 ? &s->problems[kept - 1] : NULL;
        if (last != NULL && compare(last, p) == 0)
            last->more += p->more;
        /* A missing meta leader is not reported after a lost quorum, which implies it. */
        else if (last == NULL || p->finding.problem != PROBLEM_NO_META_LEADER)
            s->problems[kept++] = *p;
    }
    s->problem_count = kept;
    for (size_t i = 0; i < kept; i++)
        apply_problem_state(s, &s->problems[i].finding);
}

/* ---- writing ---- */

struct writer {
    struct codec_json_writer *w;
    size_t count;
};

static void begin_entry(struct codec_json_writer *w, enum problem_severity severity, const char *name,
                        slice text, slice server)
{
    codec_json_object(w);
    codec_json_put_string(w, "severity", slice_str(problem_severity_name(severity)));
    codec_json_put_string(w, "name", slice_str(name));
    codec_json_put_string(w, "text", text);
    put_string_if(w, "server", server);
}

/* Names the first items of an entry, each with its own cause. */
static void put_items(struct codec_json_writer *w, const struct survey *s, const struct survey_problem *p,
                      size_t count)
{
    put_array(w, "items");
    for (size_t i = 0; i < count && i < ITEMS_MAX; i++) {
        const struct finding *f = &p[i].finding;
        const struct survey_item *account = NULL;
        for (size_t k = 0; account == NULL && k < s->accounts.count; k++)
            account = slice_eq(s->accounts.items[k].account, f->account) ? &s->accounts.items[k] : NULL;
        codec_json_object(w);
        codec_json_put_string(w, "account", f->account);
        codec_json_put_string(w, "account_name", account != NULL ? account->name : f->account);
        put_string_if(w, "stream", f->stream);
        put_string_if(w, "consumer", f->consumer);
        put_string_if(w, "detail", f->detail);
        codec_json_object_end(w);
    }
    codec_json_array_end(w);
}

/* Writes one entry for the group `g`, which consists of the `count` problems from `first` on. */
static void put_group(struct writer *out, const struct survey *s, const struct problem_group *g,
                      const struct survey_problem *first, size_t count)
{
    const struct survey_server *v = first->server;
    static const char *const lists[] = {[PROBLEM_OF_ACCOUNT] = "accounts",
                                        [PROBLEM_OF_STREAM] = "streams",
                                        [PROBLEM_OF_CONSUMER] = "consumers"};
    const struct finding *f = g->first[0];
    const struct problem_row *row = &problem_table[f->problem];
    slice server = v != NULL ? v->item.name : row->scope == PROBLEM_OF_PEER ? f->subject : SLICE_EMPTY;
    char text[PROBLEM_TEXT_MAX];
    if (++out->count > SURVEY_PROBLEMS_MAX)
        return;
    begin_entry(out->w, row->severity, row->name, problem_text_brief(g, server, text), server);
    if (lists[row->scope] != NULL && survey_state_of(f->problem) != SURVEY_OK) {
        codec_json_put_string(out->w, "list", slice_str(lists[row->scope]));
        codec_json_put_string(out->w, "state", slice_str(state_name_of(f->problem)));
    }
    put_string_if(out->w, "detail", lists[row->scope] != NULL ? f->detail : SLICE_EMPTY);
    codec_json_put_string(out->w, "advice", slice_str(row->advice));
    if (lists[row->scope] != NULL) {
        codec_json_put_uint(out->w, "count", g->count);
        put_items(out->w, s, first, count);
    }
    codec_json_object_end(out->w);
}

/* Writes the problems of one severity. Each server's problem gets its own entry, and accounts, streams or
 * consumers with the same problem share one. */
static void put_problems(struct writer *out, const struct survey *s, enum problem_severity severity)
{
    for (size_t at = 0; at < s->problem_count;) {
        const struct survey_problem *first = &s->problems[at], *p = first;
        const struct problem_row *row = &problem_table[first->finding.problem];
        struct problem_group g = {0};
        size_t more = 0;
        do {
            problem_group_add(&g, &p->finding);
            more += p->more;
            p++;
        } while (++at < s->problem_count && p->finding.problem == first->finding.problem &&
                 p->server == first->server && row->scope != PROBLEM_OF_PEER);
        g.count += g.count >= PROBLEM_NAMES_SHOWN ? more : 0;
        if (row->severity == severity)
            put_group(out, s, &g, first, (size_t)(p - first));
    }
}

__attribute__((format(printf, 5, 6))) static void put_note(struct writer *out, enum problem_severity severity,
                                                           const char *name, slice server, const char *fmt,
                                                           ...)
{
    char text[1024];
    va_list args;
    if (++out->count > SURVEY_PROBLEMS_MAX)
        return;
    va_start(args, fmt);
    vsnprintf(text, sizeof text, fmt, args);
    va_end(args);
    begin_entry(out->w, severity, name, slice_str(text), server);
    codec_json_object_end(out->w);
}

/* Writes notes about what the survey could not see. They are not problems of the cluster. */
static void put_notes(struct writer *out, const struct survey *s)
{
    bool unknown = false, jetstream = false;
    if (s->clustered && s->table == NULL)
        put_note(
            out, PROBLEM_WARNING, "partial", SLICE_EMPTY,
            "The cluster's streams cannot be listed, because JetStream on this server does not respond.");
    for (const struct survey_server *v = s->servers; v < s->servers + s->server_count; v++) {
        unknown = unknown || v->item.state == SURVEY_UNKNOWN;
        jetstream = jetstream || (v > s->servers && !isnan(v->item.numbers[SURVEY_STORAGE]));
        if (v->item.state == SURVEY_OK && v->jetstream && v->reported != SURVEY_EVERYTHING &&
            (v == s->servers || s->table != NULL))
            put_note(out, PROBLEM_NOTE, "partial", v->item.name, "Some numbers are missing: server %.*s %s.",
                     LOG_SLICE(slice_first(v->item.name, NAME_BYTES)),
                     v->reported == v->requested ? "has too many streams and consumers to send them"
                                                 : "did not send them in time");
    }
    if (jetstream && !s->clustered)
        put_note(out, PROBLEM_NOTE, "no_jetstream", SLICE_EMPTY,
                 "This server has no JetStream. To see the cluster's streams, ask a server that has.");
    if (unknown)
        put_note(out, PROBLEM_NOTE, "local_only", SLICE_EMPTY, "Other servers are not queried, because %s.",
                 s->local_only
                     ? "http_local_only is set, or this port lacks the password that another one has"
                     : "this server has no system account");
    for (size_t i = 0; !s->local_only && s->table != NULL && i < s->server_count; i++) {
        const struct survey_server *v = &s->servers[i];
        if (s->is_public && v->is_guarded && v->item.numbers[SURVEY_STREAMS] > 0)
            put_note(out, PROBLEM_NOTE, "partial", v->item.name,
                     "The streams of server %.*s are left out, because it may have a password and this port "
                     "has none: set http_password.",
                     LOG_SLICE(slice_first(v->item.name, NAME_BYTES)));
    }
    if (s->omitted_servers > 0)
        put_note(out, PROBLEM_NOTE, "omitted_servers", SLICE_EMPTY, "Only the first %d servers are shown.",
                 SURVEY_SERVERS_MAX);
}

void survey_write_problems(struct codec_json_writer *w, const struct survey *s)
{
    struct writer out = {.w = w};
    char rest[64];
    codec_json_array(w);
    put_problems(&out, s, PROBLEM_ERROR);
    put_problems(&out, s, PROBLEM_WARNING);
    put_notes(&out, s);
    if (out.count > SURVEY_PROBLEMS_MAX) {
        snprintf(rest, sizeof rest, "%zu more problems are not listed.", out.count - SURVEY_PROBLEMS_MAX);
        begin_entry(w, PROBLEM_NOTE, "omitted_problems", slice_str(rest), SLICE_EMPTY);
        codec_json_object_end(w);
    }
    codec_json_array_end(w);
}
