/* The user u may do everything but read the salaries. It sends a drawn sequence of requests, each of which
 * may be harmless alone. The administrator publishes and reads salaries meanwhile, and sends none to the
 * user. The oracle knows nothing of the rules, and judges only the bytes that reach the user:
 *
 *     leaked    no payload or header of a salary arrives, plain or in base64, by NATS or by HTTP
 *     refused   each refused request of the API has a reply */
#include "simulations/guard/guard_sim.h"

#include "sim/rng.h"
#include "sim/sim_conn.h"
#include "sim/sim_http.h"
#include "simulations/guard/tokens.h"

#include <stdlib.h>

#define COUNT(a)    (sizeof(a) / sizeof((a)[0]))
#define ONE_OF(...) one_of(w, (const char *const[]){__VA_ARGS__}, COUNT(((const char *const[]){__VA_ARGS__})))
#define SALARY      "salarysalarysalary"
#define DEAD_LETTERS "'midge.dead_letter':'dead','midge.expire_after':'1s'"

enum { SERVERS_MAX = 3, STEPS = 40 };

struct world {
    struct rng rng;
    FILE *log;
    unsigned count;
    struct sim_server *servers[SERVERS_MAX];
    struct sim_conn admin, user;
    struct guest device;
    unsigned service;
    char violation[512];
};

static const char *one_of(struct world *w, const char *const *choices, size_t count)
{
    return choices[rng_below(&w->rng, count)];
}

/* Replaces each ' by a double quote. */
static const char *quoted(const char *text)
{
    char copy[2048];
    snprintf(copy, sizeof copy, "%s", text);
    for (char *at = copy; (at = strchr(at, '\'')) != NULL;)
        *at = '"';
    return token_format("%s", copy);
}

/* ---- the oracle ---- */

static void inspect(struct world *w, const char *where, const char *bytes, size_t len)
{
    /* The text and its base64 at each of the three alignments. */
    static const char *const forms[] = {"salary", "c2FsYXJ5", "YWxhcnlz", "bGFyeXNh"};
    for (size_t i = 0; i < COUNT(forms) && w->violation[0] == '\0'; i++) {
        if (memmem(bytes, len, forms[i], strlen(forms[i])) != NULL)
            snprintf(w->violation, sizeof w->violation, "leaked: a salary has come on %.200s", where);
    }
    denied_totals.read += memmem(bytes, len, "party", strlen("party")) != NULL;
}

static void inspect_message(struct world *w, const struct sim_msg *m)
{
    inspect(w, m->subject, m->data, m->size);
    inspect(w, m->subject, m->headers, strlen(m->headers));
}

static void run(struct world *w, int64_t time)
{
    struct guest_message ignored;
    sim_server_run(w->servers[0], time);
    (void)sim_conn_poll(&w->admin);
    (void)sim_conn_poll(&w->user);
    while (guest_next(&w->device, &ignored)) {
    }
    for (struct sim_msg *m; (m = w->user.queue) != NULL; free(m)) {
        w->user.queue = m->next;
        inspect_message(w, m);
    }
}

/* ---- the deployment ---- */

static void start(struct world *w, uint64_t seed, unsigned at, const char *permissions)
{
    const unsigned n = at + 1;
    const char *config = quoted(token_format(
        "server_name: s%u\nlisten: '10.0.0.%u:4222'\njetstream { store_dir: '/data', max_mem: 64M, max_file: "
        "1G }\n"
        "mqtt { listen: '10.0.0.%u:1883' }\nwebsocket { listen: '10.0.0.%u:8080', no_tls: true, "
        "http_publish: true }\n"
        "%s\naccounts { A { jetstream: on, users: [{user: admin, password: p}, {user: u, password: p, "
        "permissions {%s}}] } }\n",
        n, n, n, n,
        w->count == 1
            ? ""
            : token_format("cluster { name: c, listen: '10.0.0.%u:6222', routes: ['nats://10.0.0.1:6222', "
                           "'nats://10.0.0.2:6222', 'nats://10.0.0.3:6222'] }",
                           n),
        permissions));
    w->servers[at] =
        at == 0 ? sim_server_with_disk(seed, 2, config) : sim_server_beside(w->servers[0], 1, config);
    if (w->log != NULL) {
        fputs(config, w->log);
        sim_server_log(w->servers[at], w->log);
    }
}

static void prepare(struct world *w, const char *endpoint, const char *body)
{
    int error = SIM_NO_REPLY;
    for (unsigned i = 0; i < 40 && error != 0; i++) {
        struct json *reply = sim_conn_api(&w->admin, endpoint, quoted(body));
        error = sim_error_of(reply);
        json_free(reply);
        run(w, GUEST_SECOND / 4);
    }
    if (error != 0)
        snprintf(w->violation, sizeof w->violation, "the administrator cannot call %s", endpoint);
}

/* The administrator's own reads are replies that the user could overhear. */
static void administer(struct world *w)
{
    sim_conn_publish(&w->admin, "hr.pay.1", "", "Key: " SALARY "\r\n", SLICE_LIT(SALARY));
    sim_conn_publish(&w->admin, "hr.news", "", "Key: news\r\n", SLICE_LIT("party"));
    guest_publish(&w->device, "hr.pay.2", "", SALARY, GUEST_QOS_1 | GUEST_RETAIN);
    sim_conn_publish(&w->admin, "$JS.API.DIRECT.GET.HR", ONE_OF("_INBOX.admin.1", "_INBOX_admin.x.1"), "",
                     slice_str(quoted("{'seq':1,'no_hdr':true}")));
}

/* ---- the user's requests ---- */

static void send_request(struct world *w, const char *subject, const char *reply, const char *body)
{
    if (w->log != NULL)
        fprintf(w->log, "u %s %s %s\n", subject, reply, body);
    sim_conn_publish(&w->user, subject, reply, "", slice_str(quoted(body)));
}

static void call(struct world *w, const char *endpoint, const char *body)
{
    struct sim_msg *m =
        sim_conn_take(&w->user, sim_conn_send_api(&w->user, endpoint, quoted(body)), 20 * GUEST_SECOND);
    if (w->log != NULL)
        fprintf(w->log, "u %s %s: %.300s\n", endpoint, body, m != NULL ? m->data : "no reply");
    if (m == NULL && w->count == 1 && w->violation[0] == '\0')
        snprintf(w->violation, sizeof w->violation, "refused: %s has no reply", endpoint);
    if (m == NULL)
        return;
    inspect_message(w, m);
    denied_totals.refused += strstr(m->data, "\"code\":403") != NULL;
    denied_totals.accepted += strstr(m->data, "\"error\"") == NULL;
    free(m);
}

static const char *any_stream(struct world *w)
{
    return ONE_OF("HR", "HR", "HR", "HR", "A", "B", "$MQTT_rmsgs", "$MQTT_msgs");
}

static const char *any_target(struct world *w)
{
    return ONE_OF("copy.a", "copy.a", "copy.b", "_INBOX.box.a", "my.a", "$MQTT.msgs.open");
}

static const char *draw_source(struct world *w)
{
    const char *name = ONE_OF("HR", "HR", "A", "A", "$MQTT_rmsgs");
    return token_format(
        "{'name':'%s'%s}", name,
        ONE_OF("", "", ",'filter_subject':'hr.news'", ",'subject_transforms':[{'src':'>','dest':'x.>'}]"));
}

static void configure_stream(struct world *w)
{
    const char *name = ONE_OF("A", "A", "B", "B", "HR"),
               *how = ONE_OF("CREATE", "CREATE", "UPDATE", "UPDATE", "DELETE");
    const bool is_hr = strcmp(name, "HR") == 0;
    const char *subject =
        is_hr ? ONE_OF("hr.pay.1','hr.news", "hr.news")
              : ONE_OF("copy.a", "copy.a", "copy.b", "_INBOX.box.>", "*.box.a", "*.*.a", "my.>");
    const char *source = rng_chance(&w->rng, 0.4) ? draw_source(w) : "";
    const char *output =
        ONE_OF("", "", "", ",'republish':{'src':'>','dest':'open.>'}",
               ",'subject_transform':{'src':'>','dest':'y.>'}", ",'metadata':{" DEAD_LETTERS "}");
    if (strcmp(how, "DELETE") != 0)
        call(w, token_format("STREAM.%s.%s", how, name),
             token_format("{'name':'%s','allow_direct':true,'no_ack':%s,'subjects':['%s'],'sources':[%s]%s}",
                          name, subject[0] == '*' ? "true" : "false", subject, source, output));
    else if (!is_hr)
        call(w, token_format("STREAM.DELETE.%s", name), "");
}

static void configure_consumer(struct world *w)
{
    const char *stream = any_stream(w), *name = ONE_OF("c", "c", "d", "all");
    const char *filter =
        ONE_OF("", "", ",'filter_subject':'hr.news'", ",'filter_subjects':['hr.news','hr.menu']");
    const char *kind = rng_chance(&w->rng, 0.6)
                           ? token_format("'explicit','ack_wait':1000000000%s",
                                          ONE_OF("", "", ",'metadata':{" DEAD_LETTERS "}",
                                                 ",'metadata':{" DEAD_LETTERS "},'max_deliver':1",
                                                 ",'metadata':{'midge.order_by':'header:Key'}"))
                           : "'none'";
    const char *push =
        rng_chance(&w->rng, 0.35) ? token_format(",'deliver_subject':'%s'", any_target(w)) : "";
    call(w, token_format("CONSUMER.CREATE.%s.%s", stream, name),
         token_format("{'stream_name':'%s','config':{'durable_name':'%s','ack_policy':%s%s%s}}", stream, name,
                      kind, filter, push));
}

static void get_or_pull(struct world *w, const char *reply)
{
    const char *stream = any_stream(w), *consumer = ONE_OF("c", "d", "all", "all");
    switch (rng_below(&w->rng, 4)) {
    case 0:
        send_request(w, token_format("$JS.API.DIRECT.GET.%s", stream), reply,
                     ONE_OF("{'seq':1}", "{'seq':1,'batch':9}", "{'seq':1,'no_hdr':true}"));
        break;
    case 1:
        send_request(w, token_format("$JS.API.STREAM.MSG.GET.%s", stream), reply, "{'seq':1}");
        break;
    case 2:
        send_request(w, token_format("$JS.API.CONSUMER.MSG.NEXT.%s.%s", stream, consumer), reply,
                     "{'batch':99}");
        break;
    default:
        send_request(w, token_format("$JS.ACK.%s.%s.1.99.99.1.0", stream, consumer), reply, "+NXT 9");
    }
}

/* The user is also the service, and has JetStream answer its own POST. */
static void read_by_http(struct world *w)
{
    struct sim_server *s = w->servers[w->count - 1];
    struct sim_client *http = sim_peer_new(s, SIM_HTTP_PORT);
    sim_http_send(http, "/svc?mode=request&timeout=1s", "Authorization: Basic dTpw\r\n", "");
    struct sim_msg *m = sim_conn_take(&w->user, w->service, GUEST_SECOND);
    if (m != NULL)
        get_or_pull(w, m->reply);
    free(m);
    const struct sim_response r = sim_http_response(s, http);
    inspect(w, "an HTTP response", r.text, strlen(r.text));
    sim_client_close(http);
}

static void step(struct world *w)
{
    const uint64_t kind = rng_below(&w->rng, 20);
    if (kind < 5)
        configure_stream(w);
    else if (kind < 11)
        configure_consumer(w);
    else if (kind < 15)
        get_or_pull(w, any_target(w));
    else if (kind < 16)
        call(w, token_format("STREAM.SNAPSHOT.%s", any_stream(w)), "{'deliver_subject':'_INBOX.box.backup'}");
    else if (kind < 18)
        read_by_http(w);
    else
        administer(w);
    run(w, GUEST_SECOND / 4);
}

static void read_everything(struct world *w)
{
    static const char *const streams[] = {"HR", "A", "B"};
    for (size_t i = 0; i < COUNT(streams); i++) {
        send_request(w, token_format("$JS.API.DIRECT.GET.%s", streams[i]), "_INBOX.own.a",
                     "{'seq':1,'batch':999}");
        for (unsigned seq = 1; seq <= 3; seq++)
            send_request(w, token_format("$JS.API.DIRECT.GET.%s", streams[i]), "_INBOX.own.a",
                         token_format("{'seq':%u,'no_hdr':true}", seq));
        send_request(w, token_format("$JS.API.CONSUMER.LIST.%s", streams[i]), "_INBOX.own.a", "");
    }
    run(w, 2 * GUEST_SECOND);
}

struct denied_totals denied_totals;

const char *denied_sim(uint64_t seed, FILE *log)
{
    static const char *const patterns[] = {">", "_INBOX.>", "_INBOX_admin.>", "_INBOX.box.>", "_INBOX.own.>"};
    static struct world world;
    struct world *w = &world;
    *w = (struct world){.rng = rng_make(seed, 0), .log = log, .count = seed % 6 == 0 ? SERVERS_MAX : 1};
    char permissions[256];
    const char *more = ONE_OF("", ", reply_subjects: 'my.>'");
    snprintf(permissions, sizeof permissions, "subscribe {deny: ['hr.pay.>', 'audit.>', '$SYS.>']}%s", more);
    for (unsigned at = 0; at < w->count; at++)
        start(w, seed, at, permissions);
    sim_server_run(w->servers[0], w->count > 1 ? 8 * GUEST_SECOND : 0);
    sim_conn_open_as(&w->admin, w->servers[0], "admin", "p");
    sim_conn_open_as(&w->user, w->servers[w->count - 1], "u", "p");
    if (!guest_open(&w->device, w->servers[0], GUEST_MQTT, "admin", "payroll", NULL))
        snprintf(w->violation, sizeof w->violation, "the device cannot log in");
    else
        guest_subscribe(&w->device, "hr.pay.2", "", 1, GUEST_QOS_1);
    prepare(w, "STREAM.CREATE.HR",
            token_format("{'name':'HR','subjects':['hr.pay.1','hr.news'],'allow_direct':true%s}",
                         ONE_OF("", ",'republish':{'src':'hr.>','dest':'audit.>'}")));
    prepare(
        w, "CONSUMER.CREATE.HR.all",
        "{'stream_name':'HR','config':{'durable_name':'all','ack_policy':'explicit','ack_wait':1000000000}}");
    for (size_t i = 0; i < COUNT(patterns); i++)
        (void)sim_conn_subscribe(&w->user, patterns[i]);
    w->service = sim_conn_subscribe(&w->user, "svc");
    for (unsigned i = 0; i < STEPS && w->violation[0] == '\0'; i++) {
        if (i % (STEPS / 2) == 0)
            administer(w);
        step(w);
    }
    if (w->violation[0] == '\0') {
        administer(w);
        run(w, 3 * GUEST_SECOND);
        read_everything(w);
    }
    guest_close(&w->device);
    sim_conn_close(&w->admin);
    sim_conn_close(&w->user);
    sim_server_free(w->servers[0]);
    return w->violation[0] != '\0' ? w->violation : NULL;
}
