#include "server/monitor/problems.h"

#include <math.h>
#include <stdarg.h>
#include <stdio.h>

#define NEARLY      0.9
#define DAY         86400.0
#define CERT_DAYS   14
#define NAMES_SHOWN 3
#define NAME_BYTES  80
#define NAME(s)     (int)((s).len < NAME_BYTES ? (s).len : NAME_BYTES), (const char *)slice_ptr(s)

enum severity { ERROR, WARNING, NOTE, SEVERITIES };

struct reporter {
    struct codec_json_writer *w;
    const struct survey *survey;
    enum severity pass; /* only these are written now */
    size_t count;
};

struct problem {
    enum severity severity;
    const char *kind;
    const struct survey_server *server; /* may be NULL */
    const char *list;                   /* may be NULL; then `kind` is a state */
};

static void put_problem(struct codec_json_writer *w, const struct problem *p, const char *text)
{
    static const char *const severities[SEVERITIES] = {"error", "warning", "note"};
    codec_json_object(w);
    codec_json_put_string(w, "severity", slice_str(severities[p->severity]));
    codec_json_put_string(w, "kind", slice_str(p->kind));
    codec_json_put_string(w, "text", slice_str(text));
    if (p->server != NULL)
        codec_json_put_string(w, "server", p->server->item.name);
    if (p->list != NULL) {
        codec_json_put_string(w, "list", slice_str(p->list));
        codec_json_put_string(w, "state", slice_str(p->kind));
    }
    codec_json_object_end(w);
}

__attribute__((format(printf, 3, 4))) static void report(struct reporter *r, struct problem p,
                                                         const char *fmt, ...)
{
    char text[1536];
    va_list args;
    if (p.severity != r->pass || ++r->count > PROBLEMS_MAX)
        return;
    va_start(args, fmt);
    vsnprintf(text, sizeof text, fmt, args);
    va_end(args);
    put_problem(r->w, &p, text);
}

static void check_meta(struct reporter *r)
{
    const struct survey *s = r->survey;
    if (s->clustered && s->meta_online < s->meta_quorum)
        report(r, (struct problem){ERROR, .kind = "no_quorum"},
               "JetStream has lost its quorum: %zu of %zu servers can be reached, and %zu are needed.",
               s->meta_online, s->meta_size, s->meta_quorum);
    else if (s->clustered && s->meta_leader.len == 0)
        report(r, (struct problem){ERROR, .kind = "no_meta_leader"},
               "JetStream has no meta leader, so streams and consumers cannot be created or changed.");
}

static void check_limit(struct reporter *r, const struct survey_server *v, const char *kind, double used,
                        double limit, const char *what)
{
    if (used >= NEARLY * limit)
        report(r, (struct problem){used >= 0.98 * limit ? ERROR : WARNING, .kind = kind, .server = v},
               "Server %.*s uses %.0f%% of %s.", NAME(v->item.name), 100 * used / limit, what);
}

static void check_server(struct reporter *r, const struct survey_server *v)
{
    const struct survey_item *i = &v->item;
    const double *n = i->numbers;
    struct problem p = {ERROR, .kind = survey_state_name(i->state), .server = v};
    if (i->state == SURVEY_OFFLINE)
        report(r, p, "Server %.*s is offline, or cannot be reached from %.*s.", NAME(i->name),
               NAME(r->survey->servers[0].item.name));
    else if (i->state == SURVEY_NO_REPLY)
        report(r, p, "Server %.*s is connected, but does not reply.", NAME(i->name));
    else if (i->state == SURVEY_UNHEALTHY)
        report(r, p, "Server %.*s is not healthy: %.*s.", NAME(i->name), (int)i->error.len,
               (const char *)slice_ptr(i->error));
    else if (i->state == SURVEY_OK && v->jetstream && v->reported != SURVEY_EVERYTHING &&
             (v == r->survey->servers || r->survey->table != NULL))
        report(r, (struct problem){NOTE, .kind = "partial", .server = v},
               "Some numbers are missing: server %.*s %s.", NAME(i->name),
               v->reported == v->requested ? "has too many streams and consumers to send them"
                                           : "did not send them in time");
    check_limit(r, v, "storage", n[SURVEY_STORAGE], n[SURVEY_MAX_STORAGE], "its limit for file storage");
    check_limit(r, v, "memory", n[SURVEY_MEMORY], n[SURVEY_MAX_MEMORY], "its limit for memory storage");
    check_limit(r, v, "disk", n[SURVEY_DISK_SIZE] - n[SURVEY_DISK_FREE], n[SURVEY_DISK_SIZE],
                "the disk that holds its store");
    check_limit(r, v, "connections", n[SURVEY_CONNECTIONS], n[SURVEY_MAX_CONNECTIONS],
                "its limit for connections");
    if (n[SURVEY_SET_ASIDE_ITEMS] > 0)
        report(r, (struct problem){WARNING, .kind = "set_aside", .server = v},
               "Server %.*s has set aside %.0f item%s with %.1f MiB. `midge store set-aside` lists them.",
               NAME(i->name), n[SURVEY_SET_ASIDE_ITEMS], n[SURVEY_SET_ASIDE_ITEMS] == 1 ? "" : "s",
               n[SURVEY_SET_ASIDE_BYTES] / (1 << 20));
    if (n[SURVEY_CERT_SECONDS] <= 0)
        report(r, (struct problem){ERROR, .kind = "certificate", .server = v},
               "A certificate of server %.*s has expired.", NAME(i->name));
    else if (n[SURVEY_CERT_SECONDS] < CERT_DAYS * DAY)
        report(r, (struct problem){WARNING, .kind = "certificate", .server = v},
               "A certificate of server %.*s expires in %.1f days.", NAME(i->name),
               n[SURVEY_CERT_SECONDS] / DAY);
}

static void check_visibility(struct reporter *r)
{
    const struct survey *s = r->survey;
    bool unknown = false, jetstream = false;
    for (size_t i = 0; i < s->server_count; i++) {
        unknown = unknown || s->servers[i].item.state == SURVEY_UNKNOWN;
        jetstream = jetstream || (i > 0 && !isnan(s->servers[i].item.numbers[SURVEY_STORAGE]));
    }
    if (jetstream && !s->clustered)
        report(r, (struct problem){NOTE, .kind = "no_jetstream"},
               "This server has no JetStream. To see the cluster's streams, ask a server that has.");
    if (unknown)
        report(r, (struct problem){NOTE, .kind = "local_only"}, "Other servers are not queried, because %s.",
               s->local_only ? "http_local_only is set, or this port lacks the password that another one has"
                             : "this server has no system account");
    if (s->clustered && s->table == NULL)
        report(r, (struct problem){WARNING, .kind = "partial"},
               "The cluster's streams cannot be listed, because JetStream on this server does not respond.");
    if (s->omitted_servers > 0)
        report(r, (struct problem){NOTE, .kind = "omitted_servers"}, "Only the first %d servers are shown.",
               SURVEY_SERVERS_MAX);
}

static const struct verdict {
    enum survey_state state;
    enum severity severity;
    const char *one, *several;
} verdicts[] = {
    {SURVEY_OFFLINE, ERROR, "is offline", "are offline"},
    {SURVEY_NO_LEADER, ERROR, "has no leader", "have no leader"},
    {SURVEY_DAMAGED, ERROR, "has a damaged replica", "have a damaged replica"},
    {SURVEY_DEGRADED, WARNING, "has a replica that is offline or behind",
     "have a replica that is offline or behind"},
    {SURVEY_TIER_FAILING, WARNING, "has trouble with its tier", "have trouble with their tier"},
    {SURVEY_NOT_COPYING, WARNING, "has a mirror or source that has stopped",
     "have a mirror or source that has stopped"},
    {SURVEY_DEAD_LETTERS_FAILING, WARNING, "cannot store its dead letters",
     "cannot store their dead letters"},
    {SURVEY_LOOK_AHEAD_FULL, WARNING, "is held up by blocked keys", "are held up by blocked keys"},
    {SURVEY_STALLED, WARNING, "is stalled at max_ack_pending", "are stalled at max_ack_pending"},
    {SURVEY_UNREAD, WARNING, "has messages that no client reads", "have messages that no client reads"},
    {SURVEY_LAGGING, WARNING, "is far behind its origin", "are far behind their origins"},
    {SURVEY_FULL, WARNING, "is at or near its limit", "are at or near their limits"},
};

/* Reports all items of a list that have one state in one sentence, with the first names. */
static void check_list(struct reporter *r, const struct survey_list *l, const char *list,
                       const struct verdict *v)
{
    char names[NAMES_SHOWN * (2 * NAME_BYTES + 8)] = "";
    size_t count = 0, len = 0;
    for (size_t i = 0; v->severity == r->pass && i < l->count; i++) {
        const struct survey_item *item = &l->items[i];
        if (item->state != v->state || ++count > NAMES_SHOWN)
            continue;
        slice parent = l == &r->survey->consumers ? item->stream : SLICE_EMPTY;
        len += (size_t)snprintf(names + len, sizeof names - len, "%s%.*s%s%.*s", count > 1 ? ", " : "",
                                NAME(parent), parent.len > 0 ? " > " : "", NAME(item->name));
    }
    if (count == 0)
        return;
    int noun = (int)strlen(list) - (count == 1); /* without its plural s */
    report(r, (struct problem){v->severity, .kind = survey_state_name(v->state), .list = list},
           "%zu %.*s %s: %s%s.", count, noun, list, count == 1 ? v->one : v->several, names,
           count > NAMES_SHOWN ? " and more" : "");
}

void problems_write(struct codec_json_writer *w, const struct survey *s)
{
    struct reporter r = {.w = w, .survey = s};
    char rest[64];
    codec_json_array(w);
    for (int pass = ERROR; pass < SEVERITIES; pass++) {
        r.pass = (enum severity)pass;
        check_meta(&r);
        for (size_t i = 0; i < s->server_count; i++)
            check_server(&r, &s->servers[i]);
        for (size_t i = 0; i < sizeof verdicts / sizeof verdicts[0]; i++) {
            check_list(&r, &s->streams, "streams", &verdicts[i]);
            check_list(&r, &s->consumers, "consumers", &verdicts[i]);
            check_list(&r, &s->accounts, "accounts", &verdicts[i]);
        }
        check_visibility(&r);
    }
    if (r.count > PROBLEMS_MAX) {
        snprintf(rest, sizeof rest, "%zu more problems are not listed.", r.count - PROBLEMS_MAX);
        put_problem(w, &(struct problem){NOTE, .kind = "omitted_problems"}, rest);
    }
    codec_json_array_end(w);
}
