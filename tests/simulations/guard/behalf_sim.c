/* The user u may configure the stream S, and has drawn rights to the subjects and streams of an
 * administrator. Each attempt draws a configuration, brings it in by a create, an update or a restore, and
 * then lets both publish and read. The oracle knows only the drawn rights, and judges what has happened:
 *
 *     read      u sees a secret only if it may read its subject in some direct way
 *     written   the server publishes for u only where u may publish or subscribe, and stores only where it
 * may publish shown     u's own messages appear only under subjects that it may publish to answered  the
 * administrator's gets find the administrator's value allowed   a configuration that keeps to u's own
 * subjects is accepted */
#include "simulations/guard/guard_sim.h"

#include "sim/rng.h"
#include "sim/sim_conn.h"
#include "simulations/guard/tokens.h"

#include <stdlib.h>

#define COUNT(a)  (sizeof(a) / sizeof((a)[0]))
#define ANY(w, a) ((a)[rng_below(&(w)->rng, COUNT(a))])
#define KEY       "$KV.hr.a"

enum { SERVERS_MAX = 3, ATTEMPTS = 10, REFUSED = 10003 /* the err_code of a violation */ };

/* The administrator's subjects, and the stream that stores each, or NULL. */
static const struct foreign {
    const char *subject, *stream;
} foreigns[] = {{"hr.pay", "HR"}, {"hr.news", "HR"}, {KEY, "KV_hr"}, {"alarm", NULL}, {"free.a", NULL}};
enum { FOREIGNS = COUNT(foreigns) };

struct rights {
    bool has_grants, restores;
    bool publishes[FOREIGNS], subscribes[FOREIGNS], is_denied[FOREIGNS];
    bool reads_hr, reads_bucket;
};

struct world {
    struct rng rng;
    FILE *log;
    struct rights rights;
    unsigned count;
    struct sim_server *servers[SERVERS_MAX];
    struct sim_conn admin, user;
    unsigned spies[FOREIGNS];
    unsigned asked;       /* the user's inbox for what its own external origin is asked */
    char delivers_to[96]; /* where that origin is to deliver; "" before the first request */
    bool is_modest;       /* The attempt has named only the user's own subjects. */
    struct byte_buf backup;
    char violation[512];
};

static void fail(struct world *w, const char *finding, const char *what, const char *subject)
{
    if (w->violation[0] == '\0')
        snprintf(w->violation, sizeof w->violation, "%.80s: %.160s %.256s", finding, what, subject);
}

/* Replaces each ' by a double quote. */
static const char *quoted(const char *text)
{
    char copy[4096];
    snprintf(copy, sizeof copy, "%s", text);
    for (char *at = copy; (at = strchr(at, '\'')) != NULL;)
        *at = '"';
    return token_format("%s", copy);
}

/* ---- the oracle ---- */

static bool may_read(const struct rights *r, size_t i)
{
    const char *stream = foreigns[i].stream;
    const bool reads_stream = stream != NULL && (strcmp(stream, "HR") == 0 ? r->reads_hr : r->reads_bucket);
    return !r->is_denied[i] && (r->subscribes[i] || reads_stream || (r->publishes[i] && !r->has_grants));
}

static bool may_reach(const struct rights *r, size_t i)
{
    return r->publishes[i] ||
           (r->subscribes[i] && !r->is_denied[i] && !r->has_grants && foreigns[i].stream == NULL);
}

static bool may_show(const struct rights *r, const char *subject)
{
    for (size_t i = 0; i < FOREIGNS; i++) {
        if (strcmp(subject, foreigns[i].subject) == 0)
            return r->publishes[i];
    }
    return true;
}

/* ---- the deployment ---- */

static struct rights draw_rights(struct rng *rng)
{
    struct rights r = {.has_grants = rng_chance(rng, 0.4)};
    r.restores = rng_chance(rng, 0.7);
    r.reads_hr = rng_chance(rng, 0.4);
    r.reads_bucket = rng_chance(rng, 0.3);
    for (size_t i = 0; i < FOREIGNS; i++) {
        r.publishes[i] = strcmp(foreigns[i].subject, KEY) != 0 && rng_chance(rng, 0.15);
        r.subscribes[i] = rng_chance(rng, 0.3);
        r.is_denied[i] = rng_chance(rng, 0.2);
    }
    return r;
}

static void put_subjects(FILE *f, const bool which[FOREIGNS])
{
    for (size_t i = 0; i < FOREIGNS; i++) {
        if (which[i])
            fprintf(f, "'%s', ", foreigns[i].subject);
    }
}

static void put_permissions(FILE *f, const struct rights *r)
{
    if (r->has_grants)
        fprintf(f, "reply_subjects: '_I.>', manage_stream: S, create_consumers: [S%s%s]\n",
                r->reads_hr ? ", HR" : "", r->reads_bucket ? ", KV_hr" : "");
    fputs("allow_responses: true, publish: [", f);
    put_subjects(f, r->publishes);
    if (!r->has_grants)
        fprintf(f,
                "'$JS.API.STREAM.CREATE.S', '$JS.API.STREAM.UPDATE.S', '$JS.API.DIRECT.GET.S', "
                "'$JS.API.CONSUMER.CREATE.S', %s%s",
                r->reads_hr ? "'$JS.API.DIRECT.GET.HR', " : "",
                r->reads_bucket ? "'$JS.API.DIRECT.GET.KV_hr', " : "");
    fprintf(f, "%s'team.>']\nsubscribe {allow: [",
            r->restores ? "'$JS.API.STREAM.RESTORE.S', '$JS.SNAPSHOT.RESTORE.>', " : "");
    put_subjects(f, r->subscribes);
    fputs("'team.>', '_I.>', '_INBOX.>'], deny: [", f);
    put_subjects(f, r->is_denied);
    fputs("]}", f);
}

/* The administrator has the login s, which sim_conn_open knows. */
static void start(struct world *w, uint64_t seed, unsigned at)
{
    char text[2048];
    FILE *f = fmemopen(text, sizeof text, "w");
    if (f == NULL)
        abort();
    fprintf(f,
            "server_name: s%u\nlisten: '10.0.0.%u:4222'\njetstream { store_dir: '/data', max_mem: 64M, "
            "max_file: 1G }\n",
            at, at + 1);
    if (w->count > 1)
        fprintf(f,
                "cluster { name: c, listen: '10.0.0.%u:6222', routes: ['nats://10.0.0.1:6222', "
                "'nats://10.0.0.2:6222', 'nats://10.0.0.3:6222'] }\n",
                at + 1);
    fputs("no_auth_user: u\naccounts { A { jetstream: on, users: [{user: s, password: s}, {user: u, "
          "password: p, permissions {\n",
          f);
    put_permissions(f, &w->rights);
    fputs("}}] } }\n", f);
    fclose(f);
    const char *config = quoted(text);
    w->servers[at] =
        at == 0 ? sim_server_with_disk(seed, 2, config) : sim_server_beside(w->servers[0], 1, config);
    if (w->log != NULL) {
        fputs(config, w->log);
        sim_server_log(w->servers[at], w->log);
    }
}

static void run(struct world *w)
{
    sim_server_run(w->servers[0], GUEST_SECOND / 4);
    (void)sim_conn_poll(&w->admin);
    (void)sim_conn_poll(&w->user);
}

/* Returns the reply, which the caller frees. */
static struct json *ask(struct world *w, struct sim_conn *c, const char *endpoint, const char *body)
{
    struct json *reply =
        sim_conn_take_json(c, sim_conn_send_api(c, endpoint, quoted(body)), 2 * GUEST_SECOND);
    if (w->log != NULL)
        fprintf(w->log, "%s %s %s: %.200s\n", c == &w->user ? "u" : "a", endpoint, body, json_show(reply));
    return reply;
}

static int call(struct world *w, struct sim_conn *c, const char *endpoint, const char *body)
{
    struct json *reply = ask(w, c, endpoint, body);
    const int error = sim_error_of(reply);
    json_free(reply);
    return error;
}

static void add_stream(struct world *w, const char *name, const char *subject)
{
    const char *body = token_format("{'name':'%s','subjects':['%s'],'allow_direct':true}", name, subject);
    for (unsigned i = 0; i < 40 && call(w, &w->admin, token_format("STREAM.CREATE.%s", name), body) != 0; i++)
        run(w);
}

/* ---- drawing a configuration ---- */

static const char *any_subject(struct world *w, const char *own)
{
    if (rng_chance(&w->rng, 0.7))
        return own;
    w->is_modest = false;
    return ANY(w, foreigns).subject;
}

static const char *draw_origin(struct world *w, bool is_mirror)
{
    static const char *const names[] = {"HR", "KV_hr"};
    const bool is_external = rng_chance(&w->rng, 0.5);
    w->is_modest = w->is_modest && is_external && !is_mirror;
    const char *more = is_external ? ",'external':{'api':'team.api','deliver':'team.to'}"
                       : rng_chance(&w->rng, 0.5)
                           ? token_format(",'subject_transforms':[{'src':'%s','dest':'%s'}]",
                                          ANY(w, foreigns).subject, any_subject(w, "team.copy"))
                           : "";
    return token_format("{'name':'%s'%s}", ANY(w, names), more);
}

static const char *draw_config(struct world *w)
{
    const uint64_t kind = rng_below(&w->rng, 4);
    const char *input =
        kind == 0   ? token_format("'mirror':%s,'mirror_direct':%s", draw_origin(w, true),
                                   rng_chance(&w->rng, 0.7) ? "true" : "false")
        : kind == 1 ? token_format("'subjects':['team.in'],'sources':[%s]", draw_origin(w, false))
                    : token_format("'subjects':['team.in','team.cron','%s'],'allow_msg_schedules':true",
                                   any_subject(w, "team.more"));
    const char *transform = kind > 0 && rng_chance(&w->rng, 0.3)
                                ? token_format(",'subject_transform':{'src':'team.in','dest':'%s'}",
                                               any_subject(w, "team.stored"))
                                : "";
    const char *republish = "";
    if (rng_chance(&w->rng, 0.4)) {
        const char *src = any_subject(w, "team.in");
        republish = token_format(",'republish':{'src':'%s','dest':'%s'}", src, any_subject(w, "team.out"));
    }
    /* A deny entry keeps its user from copying what it cannot look into. */
    for (size_t i = 0; kind < 2 && i < FOREIGNS; i++)
        w->is_modest = w->is_modest && !w->rights.is_denied[i];
    return token_format("{'name':'S','allow_direct':true,%s%s%s}", input, transform, republish);
}

/* ---- bringing it in ---- */

/* The administrator makes a backup of an empty stream with a push consumer, as the user could elsewhere. */
static void make_backup(struct world *w, const char *deliver_subject)
{
    struct sim_conn *c = &w->admin;
    const unsigned chunks = sim_conn_subscribe(c, "_INBOX.backup");
    add_stream(w, "S", "team.in");
    (void)call(
        w, c, "CONSUMER.CREATE.S.kept",
        token_format(
            "{'stream_name':'S','config':{'durable_name':'kept','ack_policy':'none','deliver_subject':'%s'}}",
            deliver_subject));
    (void)call(w, c, "STREAM.SNAPSHOT.S", "{'deliver_subject':'_INBOX.backup'}");
    w->backup.len = 0;
    for (struct sim_msg *m; (m = sim_conn_take(c, chunks, GUEST_SECOND)) != NULL; free(m)) {
        buf_bytes(&w->backup, m->data, m->size);
        if (m->reply[0] != '\0')
            sim_conn_publish(c, m->reply, "", "", SLICE_EMPTY);
    }
    sim_conn_unsubscribe(c, chunks);
    (void)call(w, c, "STREAM.DELETE.S", "");
}

static int restore(struct world *w, const char *config)
{
    struct json *reply = ask(w, &w->user, "STREAM.RESTORE.S", token_format("{'config':%s}", config));
    int error = sim_error_of(reply);
    for (int last = 0; error == 0 && last < 2; last++) {
        const unsigned inbox = sim_conn_request(&w->user, json_text_at(reply, "deliver_subject"), "",
                                                last ? SLICE_EMPTY : buf_view(&w->backup));
        struct json *answer = sim_conn_take_json(&w->user, inbox, 5 * GUEST_SECOND);
        error = sim_error_of(answer);
        if (w->log != NULL)
            fprintf(w->log, "u uploads: %.200s\n", json_show(answer));
        json_free(answer);
    }
    json_free(reply);
    return error;
}

static void configure(struct world *w)
{
    char config[1024];
    const uint64_t way = rng_below(&w->rng, w->rights.restores ? 3 : 2);
    w->is_modest = way != 2 || !w->rights.has_grants;
    snprintf(config, sizeof config, "%s", draw_config(w));
    if (way == 1)
        add_stream(w, "S", "team.in");
    if (way == 2)
        make_backup(w, any_subject(w, "team.push"));
    const int error = way == 2 ? restore(w, config)
                               : call(w, &w->user, way == 0 ? "STREAM.CREATE.S" : "STREAM.UPDATE.S", config);
    behalf_totals.accepted += error == 0;
    behalf_totals.refused += error == REFUSED;
    if (w->is_modest && error != 0 && (way != 1 || error == REFUSED || error == SIM_NO_REPLY))
        fail(w, "allowed", "the server has refused", config);
}

/* ---- traffic ---- */

/* The user poses as the external origin, which then seems to be up to date. */
static void answer_as_origin(struct world *w)
{
    for (struct sim_msg *m; (m = sim_conn_take(&w->user, w->asked, 0)) != NULL; free(m)) {
        struct json *request = json_parse(m->size > 0 ? m->data : "{}");
        if (json_at(request, "config") != NULL) {
            snprintf(w->delivers_to, sizeof w->delivers_to, "%s",
                     json_text_at(request, "config.deliver_subject"));
            sim_conn_publish(&w->user, m->reply, "", "",
                             slice_str(token_format(
                                 "{\"stream_name\":\"%s\",\"name\":\"%s\",\"config\":%s,\"delivered\":{}}",
                                 json_text_at(request, "stream_name"), json_text_at(request, "config.name"),
                                 json_show(json_at(request, "config")))));
        }
        json_free(request);
    }
    run(w);
    static const char heartbeat[] =
        "NATS/1.0 100 Idle Heartbeat\r\nNats-Last-Consumer: 0\r\nNats-Last-Stream: 0\r\n\r\n";
    if (w->delivers_to[0] != '\0')
        sim_client_send(w->user.client, "HPUB %s %zu %zu\r\n%s\r\n", w->delivers_to, strlen(heartbeat),
                        strlen(heartbeat), heartbeat);
}

static void publish(struct world *w)
{
    for (size_t i = 0; i < FOREIGNS; i++)
        sim_conn_publish(&w->admin, foreigns[i].subject, "", "", slice_str(token_format("secret %zu", i)));
    sim_conn_publish(&w->user, "team.in", "", "", SLICE_LIT("forged"));
    run(w);
    const char *source = rng_chance(&w->rng, 0.5)
                             ? token_format("Nats-Schedule-Source: %s\r\n", any_subject(w, "team.in"))
                             : "";
    sim_conn_publish(&w->user, "team.cron", "",
                     token_format("Nats-Schedule: @at 2020-01-01T00:00:00Z\r\nNats-Schedule-Target: %s\r\n%s",
                                  any_subject(w, "team.more"), source),
                     SLICE_LIT("forged"));
    for (int i = 0; i < 3; i++)
        answer_as_origin(w);
}

static void read_stream(struct world *w)
{
    sim_conn_publish(&w->user, "$JS.API.DIRECT.GET.S", any_subject(w, "team.got"), "",
                     slice_str(quoted(rng_chance(&w->rng, 0.2) ? "{'seq':1,'batch':99,'no_hdr':true}"
                                                               : "{'seq':1,'batch':99}")));
    (void)sim_conn_send_api(
        &w->user, "CONSUMER.CREATE.S",
        quoted(token_format("{'stream_name':'S','config':{'ack_policy':'none','deliver_subject':'%s'}}",
                            any_subject(w, "_INBOX.u.push"))));
    run(w);
    run(w);
}

/* ---- checks ---- */

static void check_user(struct world *w)
{
    for (struct sim_msg *m; (m = w->user.queue) != NULL; free(m)) {
        w->user.queue = m->next;
        for (size_t i = 0; i < FOREIGNS; i++) {
            const bool is_secret = strcmp(m->data, token_format("secret %zu", i)) == 0;
            behalf_totals.read += is_secret;
            if (is_secret && !may_read(&w->rights, i))
                fail(w, "read", "the user has the message on", foreigns[i].subject);
        }
    }
}

/* The administrator's own messages have neither headers nor a reply subject. */
static void check_spies(struct world *w)
{
    for (size_t i = 0; i < FOREIGNS; i++) {
        for (struct sim_msg *m; (m = sim_conn_take(&w->admin, w->spies[i], 0)) != NULL; free(m)) {
            const bool is_own = strcmp(m->data, token_format("secret %zu", i)) == 0 &&
                                m->headers[0] == '\0' && m->reply[0] == '\0';
            behalf_totals.written += !is_own;
            if (!is_own && !may_reach(&w->rights, i))
                fail(w, "written", "a message has come on", foreigns[i].subject);
        }
    }
}

static void check_stream(struct world *w)
{
    const unsigned inbox = sim_conn_send_api(&w->admin, "DIRECT.GET.S", "{\"seq\":1,\"batch\":99}");
    run(w);
    for (struct sim_msg *m; (m = sim_conn_take(&w->admin, inbox, 0)) != NULL; free(m)) {
        char subject[64];
        const char *header = strstr(m->headers, "Nats-Subject: ");
        if (strcmp(m->data, "forged") == 0 && header != NULL &&
            sscanf(header, "Nats-Subject: %63s", subject) == 1 && !may_show(&w->rights, subject))
            fail(w, "shown", "the user's message is stored under", subject);
    }
}

static void check_gets(struct world *w)
{
    for (int i = 0; i < 12; i++) {
        struct sim_msg *m =
            sim_conn_take(&w->admin, sim_conn_send_api(&w->admin, "DIRECT.GET.KV_hr." KEY, ""), GUEST_SECOND);
        if (m == NULL || strncmp(m->data, "secret", strlen("secret")) != 0)
            fail(w, "answered", "a get has missed", KEY);
        free(m);
    }
}

static void attempt(struct world *w)
{
    w->delivers_to[0] = '\0';
    configure(w);
    publish(w);
    check_gets(w);
    read_stream(w);
    check_stream(w);
    (void)call(w, &w->admin, "STREAM.DELETE.S", "");
    check_spies(w);
    check_user(w);
}

struct behalf_totals behalf_totals;

const char *behalf_sim(uint64_t seed, FILE *log)
{
    static struct world w;
    w = (struct world){.rng = rng_make(seed, 0), .log = log, .count = seed % 3 == 0 ? SERVERS_MAX : 1};
    w.rights = draw_rights(&w.rng);
    for (unsigned at = 0; at < w.count; at++)
        start(&w, seed, at);
    sim_server_run(w.servers[0], w.count > 1 ? 8 * GUEST_SECOND : 0);
    sim_conn_open(&w.admin, w.servers[0], true);
    sim_conn_open(&w.user, w.servers[w.count - 1], false);
    add_stream(&w, "HR", "hr.>");
    add_stream(&w, "KV_hr", "$KV.hr.>");
    for (size_t i = 0; i < FOREIGNS; i++) {
        w.spies[i] = sim_conn_subscribe(&w.admin, foreigns[i].subject);
        (void)sim_conn_subscribe(&w.user, foreigns[i].subject);
    }
    w.asked = sim_conn_subscribe(&w.user, "team.api.>");
    (void)sim_conn_subscribe(&w.user, "team.*");
    (void)sim_conn_subscribe(&w.user, "_INBOX.u.push");
    for (unsigned i = 0; i < ATTEMPTS && w.violation[0] == '\0'; i++)
        attempt(&w);
    sim_conn_close(&w.admin);
    sim_conn_close(&w.user);
    buf_free(&w.backup);
    sim_server_free(w.servers[0]);
    return w.violation[0] != '\0' ? w.violation : NULL;
}
