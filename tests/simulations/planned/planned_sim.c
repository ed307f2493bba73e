#include "simulations/planned/planned_sim.h"

#include "sim/cluster_rig.h"
#include "sim/events.h"
#include "sim/sim_warnings.h"

#include <stdlib.h>
#include <string.h>

#define REPLY_TIMEOUT RIG_SECOND

enum { EVENTS = 3, WATCHERS = 5, REQUESTS_MAX = 1 << 15 };

enum kind {
    PUBLISH,
    PULL,
    ACK,
    GET,
    DIRECT_GET,
    STREAM_INFO,
    CONSUMER_INFO,
    NAMES,
    LIST,
    PURGE,
    CREATE,
    DELETE,
    RACE,
    POLL,
    WATCH,
    KINDS
};

static const char *const kind_names[KINDS] = {
    "publish", "pull",  "ack",    "get",    "direct get", "stream info",   "consumer info", "names",
    "list",    "purge", "create", "delete", "lost race",  "repeated pull", "watcher"};

struct request {
    enum kind kind;
    bool answered;
    int64_t sent;
    uint64_t number; /* the sequence that the reply must name, or the number of a consumer */
};

static struct world {
    struct cluster_rig rig;
    struct event_site site;
    struct sched *sched;
    struct sim_conn conn;
    FILE *log;
    uint64_t tick;
    bool busy;
    int64_t began;                      /* of the event */
    unsigned watchers[WATCHERS];        /* their inboxes */
    unsigned staged;                    /* messages of the open atomic batch */
    int64_t published_at[REQUESTS_MAX]; /* by sequence */
    unsigned oldest, pulls;
    unsigned poll; /* the inbox of a worker that repeats one request, as libnats does */
    uint64_t published, stored, delivered, consumers;
    char violation[1024];
    enum event_kind event;
    struct request requests[REQUESTS_MAX]; /* by inbox */
    bool seen[REQUESTS_MAX];               /* by sequence */
    bool is_equal[REQUESTS_MAX];           /* by sequence: the payload is 0 instead of the sequence */
} world, *const w = &world;

static void violate(const struct request *r, const char *what)
{
    if (w->violation[0] != '\0')
        return;
    snprintf(w->violation, sizeof w->violation, "%s: %s %llu of %.6f s: %.800s", event_name(w->event),
             kind_names[r->kind], (unsigned long long)r->number, (double)r->sent / 1e9, what);
    if (w->log != NULL)
        fprintf(w->log, "VIOLATION %s\n", w->violation);
}

/* ---- requests ---- */

static void ask_with(enum kind kind, uint64_t number, const char *subject, const char *headers,
                     const char *body)
{
    unsigned inbox = sim_conn_request(&w->conn, subject, headers, slice_str(body));
    if (inbox >= REQUESTS_MAX)
        abort();
    w->requests[inbox] = (struct request){kind, false, sched_now(w->sched), number};
}

static void ask(enum kind kind, uint64_t number, const char *subject, const char *body)
{
    ask_with(kind, number, subject, "", body);
}

/* The only publisher knows the sequence that each message must get. Some messages form atomic batches of
 * three. */
static void publish(void)
{
    char body[24], headers[128] = "";
    unsigned long long seq = ++w->published;
    bool batch = w->staged > 0 || sched_chance(w->sched, 0.1);
    snprintf(body, sizeof body, "%llu", seq);
    w->published_at[seq] = sched_now(w->sched);
    if (batch) {
        snprintf(headers, sizeof headers, "Nats-Batch-Id: %llu\r\nNats-Batch-Sequence: %u\r\n%s",
                 seq - w->staged, w->staged + 1, w->staged == 2 ? "Nats-Batch-Commit: 1\r\n" : "");
        w->staged = (w->staged + 1) % 3;
    }
    if (batch ? w->staged > 0 : sched_chance(w->sched, 0.2))
        sim_conn_publish(&w->conn, "s.x", "", headers, slice_str(body));
    else
        ask_with(PUBLISH, seq, "s.x", headers, body);
    if (!batch && sched_chance(w->sched, 0.1))
        ask_with(RACE, seq, "s.x", "Nats-Expected-Last-Subject-Sequence: 0\r\n", "");
}

/* A counter or a sensor repeats one value, and wants no reply. */
static void publish_equal(void)
{
    w->is_equal[++w->published] = true;
    w->published_at[w->published] = sched_now(w->sched);
    sim_conn_publish(&w->conn, "s.x", "", "", SLICE_LIT("0"));
}

/* A watcher is a consumer that must get each message once and in order. Even ones have one long pull, and odd
 * ones are pushed to. All but the first are ephemeral, with one replica. */
static void watch(unsigned i, unsigned server)
{
    char to[32], subject[64], body[320];
    snprintf(to, sizeof to, "watch.%u", i);
    snprintf(subject, sizeof subject, "$JS.API.CONSUMER.CREATE.S.V%u", i);
    snprintf(
        body, sizeof body,
        "{\"stream_name\":\"S\",\"config\":{\"%s\":\"V%u\",\"deliver_subject\":\"%s\",\"num_replicas\":%d,"
        "\"mem_storage\":%s,\"deliver_policy\":\"new\",\"ack_policy\":\"none\"}}",
        i > 0 ? "name" : "durable_name", i, i % 2 == 1 ? to : "", i > 0, i < 4 ? "true" : "false");
    struct request *r = &w->requests[w->watchers[i] = sim_conn_subscribe(&w->conn, to)];
    *r = (struct request){WATCH, true, sched_now(w->sched), w->published + 1};
    if (!rig_expect(&w->rig, server, subject, body, "num_pending"))
        violate(r, w->rig.reply);
    rig_run(&w->rig, 10 * RIG_MS);
    snprintf(subject, sizeof subject, "$JS.API.CONSUMER.MSG.NEXT.S.V%u", i);
    if (i % 2 == 0)
        sim_conn_publish(&w->conn, subject, to, "", SLICE_LIT("{\"batch\":100000,\"expires\":60000000000}"));
}

static void unwatch(unsigned i, unsigned server)
{
    char subject[64];
    snprintf(subject, sizeof subject, "$JS.API.CONSUMER.DELETE.S.V%u", i);
    if (!rig_expect(&w->rig, server, subject, "", "\"success\":true"))
        violate(&w->requests[w->watchers[i]], "it cannot be deleted");
}

static void ask_api(enum kind kind)
{
    static const char *const subjects[KINDS] = {
        [GET] = "$JS.API.STREAM.MSG.GET.S",      [DIRECT_GET] = "$JS.API.DIRECT.GET.S",
        [STREAM_INFO] = "$JS.API.STREAM.INFO.S", [CONSUMER_INFO] = "$JS.API.CONSUMER.INFO.S.W",
        [NAMES] = "$JS.API.STREAM.NAMES",        [LIST] = "$JS.API.STREAM.LIST",
        [PURGE] = "$JS.API.STREAM.PURGE.S"};
    char subject[64], body[128] = "";
    if (kind == CREATE) {
        unsigned long long n = ++w->consumers;
        snprintf(subject, sizeof subject, "$JS.API.CONSUMER.CREATE.S.C%llu", n);
        snprintf(body, sizeof body, "{\"stream_name\":\"S\",\"config\":{\"durable_name\":\"C%llu\"}}", n);
        ask(CREATE, n, subject, body);
        return;
    }
    if (kind == GET || kind == DIRECT_GET)
        snprintf(body, sizeof body, "{\"seq\":%llu}", (unsigned long long)w->stored);
    if (w->stored > 0)
        ask(kind, w->stored, subjects[kind], kind == PURGE ? "{\"filter\":\"s.none\"}" : body);
}

/* ---- replies ---- */

static uint64_t number_after(const char *text, const char *key)
{
    const char *at = strstr(text, key);
    return at != NULL ? strtoull(at + strlen(key), NULL, 10) : 0;
}

static bool is_right(const struct request *r, const struct sim_msg *m)
{
    if (r->kind == PULL)
        return m->status == 0 || m->status == 408;
    if (r->kind == POLL)
        return m->status == 404;
    if (r->kind == RACE)
        return number_after(m->data, "\"err_code\":") == 10071 &&
               number_after(m->data, "sequence: ") >= r->number;
    if (m->status != 0 || strstr(m->data, "\"error\"") != NULL || strstr(m->data, "\"missing\"") != NULL)
        return false;
    if (r->kind == PUBLISH || r->kind == GET)
        return number_after(m->data, "\"seq\":") == r->number;
    if (r->kind == DIRECT_GET || r->kind == WATCH)
        return number_after(m->data, "") == (w->is_equal[r->number % REQUESTS_MAX] ? 0 : r->number);
    return r->kind != STREAM_INFO || number_after(m->data, "\"last_seq\":") >= r->number;
}

/* An ack subject ends with the stream's sequence and three other numbers. */
static uint64_t sequence_of(const struct sim_msg *m)
{
    const char *at = m->reply + strlen(m->reply);
    for (unsigned dots = 0; at > m->reply && dots < 4;)
        dots += *--at == '.';
    return number_after(at, ".");
}

static void take_delivery(const struct request *r, const struct sim_msg *m)
{
    uint64_t seq = sequence_of(m) % REQUESTS_MAX;
    if (number_after(m->data, "") != (w->is_equal[seq] ? 0 : seq))
        violate(r, "a message has the sequence of another");
    if (w->seen[seq])
        violate(r, "a message is delivered again");
    w->seen[seq] = true;
    w->delivered++;
    ask(ACK, seq, m->reply, "+ACK");
}

static void take_reply(const struct sim_msg *m)
{
    struct request *r = &w->requests[m->inbox % REQUESTS_MAX];
    char text[512];
    bool repeats = r->answered && r->kind != WATCH;
    snprintf(text, sizeof text, "%s%.100s%.300s", repeats ? "a second reply: " : "", m->headers, m->data);
    if (repeats || !is_right(r, m))
        violate(r, text);
    r->answered = true;
    r->number += r->kind == WATCH;
    if (r->kind == PUBLISH && r->number > w->stored)
        w->stored = r->number;
    if (r->kind == PULL) {
        w->pulls--;
        sim_conn_unsubscribe(&w->conn, m->inbox);
        if (m->status == 0)
            take_delivery(r, m);
    }
    if (r->kind == CREATE) {
        snprintf(text, sizeof text, "$JS.API.CONSUMER.DELETE.S.C%llu", (unsigned long long)r->number);
        ask(DELETE, r->number, text, "");
    }
}

/* A delivery has the subject of its message, so each pull needs a subscription of its own. */
static void pull(void)
{
    char reply[32];
    unsigned inbox = ++w->conn.inboxes % REQUESTS_MAX;
    snprintf(reply, sizeof reply, "pull.%u", inbox);
    sim_client_send(w->conn.client, "SUB %s %u\r\n", reply, inbox);
    sim_conn_publish(&w->conn, "$JS.API.CONSUMER.MSG.NEXT.S.W", reply, "",
                     SLICE_LIT("{\"batch\":1,\"expires\":200000000}"));
    w->requests[inbox] = (struct request){PULL, false, sched_now(w->sched), inbox};
    w->pulls++;
}

static void poll_again(void)
{
    struct request *r = &w->requests[w->poll];
    if (!r->answered && sched_now(w->sched) - r->sent > REPLY_TIMEOUT)
        violate(r, "no reply");
    if (!r->answered || !w->busy)
        return;
    *r = (struct request){POLL, false, sched_now(w->sched), r->number + 1};
    sim_conn_publish(&w->conn, "$JS.API.CONSUMER.MSG.NEXT.S.E", "poll", "", SLICE_LIT("{\"no_wait\":true}"));
}

/* Runs beside the events, which wait for their own requests. */
static void on_tick(void *ctx)
{
    (void)sim_conn_poll(&w->conn);
    for (struct sim_msg *m; (m = w->conn.queue) != NULL; free(m)) {
        w->conn.queue = m->next;
        take_reply(m);
    }
    while (w->oldest <= w->conn.inboxes && w->requests[w->oldest].answered)
        w->oldest++;
    if (w->oldest <= w->conn.inboxes && sched_now(w->sched) - w->requests[w->oldest].sent > REPLY_TIMEOUT)
        violate(&w->requests[w->oldest], "no reply");
    for (unsigned i = 0; i < WATCHERS; i++) {
        const struct request *r = &w->requests[w->watchers[i]];
        if (r->number <= w->published && sched_now(w->sched) - w->published_at[r->number] > REPLY_TIMEOUT)
            violate(r, "the message does not come");
    }
    int64_t age = sched_now(w->sched) - w->began;
    w->busy = age < 1500 * RIG_MS;
    if (w->violation[0] != '\0')
        return;
    if (w->staged > 0 || (w->busy && sched_chance(w->sched, 0.5)))
        publish();
    if (w->busy && w->staged == 0 && sched_chance(w->sched, age < 250 * RIG_MS ? 0.8 : 0.1))
        publish_equal();
    if (w->busy && sched_chance(w->sched, 0.3))
        ask_api((enum kind)sched_between(w->sched, GET, CREATE));
    poll_again();
    if (w->pulls < 4 && (w->busy || w->delivered < w->published))
        pull();
    w->tick = sched_after(w->sched, sched_between(w->sched, 0, (age < 250 * RIG_MS ? 8 : 30) * RIG_MS),
                          on_tick, ctx);
}

/* ---- the run ---- */

/* The Go server's own lines about a peer that is away, and about the rig's passwords. */
static const char *const expected_warnings[] = {"Error trying to connect to route", "Plaintext passwords",
                                                NULL};

static void play_event(struct event e)
{
    unsigned count = w->rig.count, stops = event_has(e.kind, EVENT_ENDS_SERVER);
    w->event = e.kind;
    unsigned home = (e.server + stops + (unsigned)sched_below(w->sched, count - stops)) % count;
    for (unsigned i = 0; i < count; i++) { /* A plain subscriber draws the publishes to a follower. */
        if (sched_chance(w->sched, 0.2))
            sim_client_send(rig_client(&w->rig, i, false), "SUB s.x 9\r\n");
    }
    sim_conn_open(&w->conn, w->rig.servers[home], false);
    for (unsigned i = 0; i < WATCHERS; i++)
        watch(i, home);
    w->poll = sim_conn_subscribe(&w->conn, "poll");
    w->requests[w->poll] = (struct request){.kind = POLL, .answered = true};
    w->began = sched_now(w->sched);
    on_tick(NULL);
    sim_server_run(w->conn.server, 20 * RIG_MS);
    (void)event_apply(&w->site, e);
    if (!stops && e.kind != EVENT_SCALE &&
        sched_chance(w->sched, 0.3)) /* The successor hands over at once. */
        (void)event_apply_any(&w->site, EVENT_BIT(e.kind), (e.server + 1) % count, "S");
    sim_server_run(w->conn.server, 3 * RIG_SECOND);
    if (w->delivered != w->published)
        violate(&(struct request){.kind = PULL, .number = w->delivered}, "the worker lacks a message");
    (void)sched_cancel(w->sched, w->tick);
    for (unsigned i = 0; i < WATCHERS; i++)
        unwatch(i, home);
    site_disconnect(&w->site);
    events_end(&w->site);
    for (unsigned i = 0; stops && i < count; i++) {
        if (!rig_await_monitor(&w->rig, i, "HEALTHZ", "\"status\":\"ok\""))
            violate(&(struct request){.kind = STREAM_INFO, .number = i}, "a server does not become healthy");
    }
}

const char *planned_sim(uint64_t seed, FILE *log)
{
    const uint32_t kinds = EVENT_BIT(EVENT_STOP) | EVENT_BIT(EVENT_LAME_DUCK) |
                           EVENT_BIT(EVENT_META_STEP_DOWN) | EVENT_BIT(EVENT_STEP_DOWN) |
                           EVENT_BIT(EVENT_CONSUMER_STEP_DOWN) | EVENT_BIT(EVENT_MOVE) |
                           EVENT_BIT(EVENT_SCALE) | EVENT_BIT(EVENT_REPLACE_PEER);
    memset(w, 0, sizeof *w);
    w->log = log;
    w->oldest = 1;
    rig_open(&w->rig, seed, 3 + seed % 2, "");
    rig_site(&w->rig, &w->site, log);
    if (log != NULL)
        sim_server_log(w->rig.servers[0], log);
    w->sched = sim_server_sched(w->rig.servers[0]);
    if (!rig_create(
            &w->rig, 0,
            seed % 5 == 0
                ? "\"num_replicas\":3,\"allow_direct\":true,\"allow_atomic\":true,\"storage\":\"memory\""
                : "\"num_replicas\":3,\"allow_direct\":true,\"allow_atomic\":true") ||
        !rig_await(
            &w->rig, 0, "$JS.API.CONSUMER.CREATE.S.E",
            "{\"stream_name\":\"S\",\"config\":{\"durable_name\":\"E\",\"filter_subject\":\"s.none\"}}",
            "\"leader\"") ||
        !rig_await(&w->rig, 0, "$JS.API.CONSUMER.CREATE.S.W",
                   "{\"stream_name\":\"S\",\"config\":{\"durable_name\":\"W\",\"ack_policy\":\"explicit\"}}",
                   "\"leader\""))
        violate(&(struct request){.kind = CREATE}, w->rig.reply);
    sim_expect_warnings(w->rig.servers[0], expected_warnings);
    for (unsigned i = 0; i < EVENTS && w->violation[0] == '\0'; i++) {
        struct event e = event_draw(&w->site, kinds, "S");
        if (e.kind == EVENT_SCALE) { /* to one replica or two, and back */
            play_event((struct event){EVENT_SCALE, e.server, "S", e.dice % 2 * 4});
            e.dice = 0;
        }
        play_event(e);
    }
    const char *warning = sim_unexpected_warning(w->rig.servers[0]);
    if (warning != NULL && w->violation[0] == '\0')
        snprintf(w->violation, sizeof w->violation, "%.*s", (int)sizeof w->violation - 1, warning);
    sim_conn_close(&w->conn);
    rig_close(&w->rig);
    return w->violation[0] != '\0' ? w->violation : NULL;
}
