#include "simulations/mqtt/mqtt_copies_sim.h"

#include "sim/events.h"
#include "sim/sim_bytes.h"

#include <midge/mqtt.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#define MS     INT64_C(1000000)
#define SECOND (1000 * MS)

#define MQTT(more)    "mqtt { listen: \"10.0.0.@:1883\"\n" more " }\n"
#define STORE(domain) "jetstream { store_dir: \"/js\", max_mem: 64M, max_file: 1G, domain: " domain " }\n"
#define ROUTE(n)      "\"nats://10.0.0." #n ":6222\"\n"
#define THREE                                                                                          \
    "cluster { name: a, ping_interval: \"1s\", listen: \"10.0.0.@:6222\", routes: [" ROUTE(1) ROUTE(2) \
        ROUTE(3) "] }\n"
#define HUB                   STORE("hub") "leafnodes { listen: \"10.0.0.@:7422\", no_advertise: true }\n"
#define REMOTE(user, account) "{url: \"nats://" user ":p%10.0.0.1:7422\", account: " account "}\n"
#define LEAF(more)            "leafnodes { remotes: [" REMOTE("a", "A") REMOTE("b", "B") more "] }\n"
#define MEMBER                MQTT("") HUB THREE
#define GUEST                 MQTT("js_domain: hub") LEAF("")

enum { SERVERS_MAX = 4, MESSAGES = 120, WRITES_MAX = 2048, TOPIC_MAX = 160, WINDOW = 16 };
enum way { SERVICE, MAPPING, MAPPING_AND_IMPORT };
enum role { SENDER, RESPONDER, RECEIVER, ROLES };

/* "@" stands for a server's number, and "%" for "@". A leaf node is the last server. */
static const struct setup {
    const char *name;
    enum way way;
    const char *configs[SERVERS_MAX];
} setups[MQTT_COPIES_SETUPS] = {
    {"a service on one server", SERVICE, {MQTT("") STORE("hub")}},
    {"a service in a cluster", SERVICE, {MEMBER, MEMBER, MEMBER}},
    {"a responder on an edge server", SERVICE, {MQTT("") HUB, MQTT("") STORE("edge") LEAF("")}},
    {"a responder with its session at the hub", SERVICE, {MEMBER, MEMBER, MEMBER, GUEST}},
    {"a mapping on one hub", MAPPING, {MQTT("") HUB, GUEST}},
    {"a mapping in a cluster", MAPPING, {MEMBER, MEMBER, MEMBER, GUEST}},
    {"a mapping on a member without MQTT", MAPPING, {HUB THREE, MEMBER, MEMBER, GUEST}},
    {"a mapping in an extended JetStream",
     MAPPING,
     {MEMBER, MEMBER, MEMBER, MQTT("") STORE("hub, extension_hint: will_extend") LEAF(REMOTE("sys", "SYS"))}},
    {"a mapping and an import in a cluster", MAPPING_AND_IMPORT, {MEMBER, MEMBER, MEMBER, GUEST}},
};

/* A message that a device publishes. Its packet id is its index plus one. */
struct write {
    unsigned number;
    enum { NEW, SENT, RELEASED, DONE } state;
    char topic[TOPIC_MAX];
};

struct device {
    enum role role;
    unsigned server;
    bool greeted, subscribed;
    int64_t dials_at;
    struct sim_client *conn;
    struct codec_mqtt parser;
    struct write writes[WRITES_MAX];
    unsigned count, done;
    unsigned got[MESSAGES], arrived;
    bool awaits_release[UINT16_MAX + 1];
};

struct world {
    const struct setup *setup;
    unsigned count;
    uint8_t qos;
    bool is_streamed; /* the export's response type */
    FILE *log;
    struct sched *sched;
    struct sim_server *servers[SERVERS_MAX];
    char configs[SERVERS_MAX][2048];
    struct event_site site;
    struct device devices[ROLES];
};

static const char *const names[ROLES] = {"sender", "responder", "receiver"};
static char violation[512];

__attribute__((format(printf, 2, 3))) static void violate(const struct world *w, const char *format, ...)
{
    va_list args;
    if (violation[0] != '\0')
        return;
    const int n = snprintf(violation, sizeof violation, "%s, QoS %u, at %.2f s: ", w->setup->name, w->qos,
                           (double)sched_now(w->sched) / 1e9);
    va_start(args, format);
    vsnprintf(violation + n, sizeof violation - (size_t)n, format, args);
    va_end(args);
}

/* ---- devices ---- */

static void put(struct device *d, struct codec_mqtt_event e)
{
    uint8_t bytes[2 * TOPIC_MAX];
    e.version = 5;
    sim_client_put(d->conn, slice_make(bytes, codec_mqtt_encode(&e, bytes, sizeof bytes)));
}

static void put_ack(struct device *d, enum codec_mqtt_type type, unsigned id)
{
    put(d, (struct codec_mqtt_event){.type = type, .ack = {.packet_id = (uint16_t)id}});
}

static void put_write(const struct world *w, struct device *d, unsigned index)
{
    struct write *x = &d->writes[index];
    const bool is_request = d->role == SENDER && w->setup->way == SERVICE;
    char text[8];
    const struct codec_mqtt_publish p = {
        .dup = x->state == SENT,
        .qos = w->qos,
        .packet_id = (uint16_t)(index + 1),
        .topic = slice_str(x->topic),
        .properties = is_request ? SLICE_LIT("\x08\0\1r") : SLICE_EMPTY,
        .payload = slice_make(text, (size_t)snprintf(text, sizeof text, "%03u;", x->number)),
        .size = 4,
        .payload_complete = true};
    if (x->state == RELEASED)
        put_ack(d, CODEC_MQTT_PUBREL, index + 1);
    else if (x->state != DONE)
        put(d, (struct codec_mqtt_event){.type = CODEC_MQTT_PUBLISH, .publish = p});
    x->state = x->state == NEW ? SENT : x->state;
}

static void add_write(struct device *d, slice topic, unsigned number)
{
    if (d->count == WRITES_MAX)
        return;
    struct write *x = &d->writes[d->count++];
    x->number = number;
    snprintf(x->topic, sizeof x->topic, "%.*s", (int)topic.len, (const char *)topic.ptr);
}

static void drop(struct device *d, int64_t until)
{
    if (d->conn != NULL)
        sim_client_close(d->conn);
    d->conn = NULL;
    d->greeted = false;
    d->dials_at = until;
}

static void dial(const struct world *w, struct device *d)
{
    const bool is_in_a = d->role == RESPONDER || (d->role == RECEIVER && w->setup->way == MAPPING_AND_IMPORT);
    d->conn = sim_peer_new(w->servers[d->server], 1883);
    codec_mqtt_init(&d->parser, CODEC_MQTT_FROM_SERVER);
    d->parser.version = 5;
    put(d, (struct codec_mqtt_event){.type = CODEC_MQTT_CONNECT,
                                     .connect = {.level = 5,
                                                 .client_id = slice_str(names[d->role]),
                                                 .properties = SLICE_LIT("\x11\0\1\0\0"),
                                                 .has_user = true,
                                                 .user_name = is_in_a ? SLICE_LIT("a") : SLICE_LIT("b"),
                                                 .has_password = true,
                                                 .password = SLICE_LIT("p")}});
}

static void on_message(struct world *w, struct device *d, const struct codec_mqtt_publish *p)
{
    const unsigned n = (unsigned)strtoul((const char *)p->payload.ptr, NULL, 10) % MESSAGES;
    struct codec_mqtt_property property;
    if (p->qos > 0)
        put_ack(d, p->qos == 1 ? CODEC_MQTT_PUBACK : CODEC_MQTT_PUBREC, p->packet_id);
    if (p->qos == 2 && d->awaits_release[p->packet_id])
        return;
    d->awaits_release[p->packet_id] = p->qos == 2;
    if (w->log != NULL)
        fprintf(w->log, "%.3f the %s gets message %u with QoS %u\n", (double)sched_now(w->sched) / 1e9,
                names[d->role], n, p->qos);
    if (d->got[n]++ == 0)
        d->arrived++;
    else if (w->qos == 2)
        violate(w, "the %s got message %u twice", names[d->role], n);
    for (slice rest = p->properties; d->role == RESPONDER && codec_mqtt_property_next(&rest, &property);) {
        if (property.id == CODEC_MQTT_RESPONSE_TOPIC)
            add_write(d, property.text, n);
    }
}

static void on_connack(const struct world *w, struct device *d)
{
    const bool wants_t = d->role == RESPONDER || w->setup->way == MAPPING_AND_IMPORT;
    const slice filter = wants_t ? SLICE_LIT("\0\1t\2") : SLICE_LIT("\0\1r\2");
    d->greeted = true;
    if (!d->subscribed && d->role != SENDER)
        put(d, (struct codec_mqtt_event){.type = CODEC_MQTT_SUBSCRIBE,
                                         .filters = {.packet_id = UINT16_MAX, .filters = filter}});
    for (unsigned i = d->done; i < d->count && d->writes[i].state != NEW; i++)
        put_write(w, d, i);
}

static void on_event(struct world *w, struct device *d, const struct codec_mqtt_event *e)
{
    if (e->type == CODEC_MQTT_CONNACK && e->connack.reason == 0) {
        on_connack(w, d);
    } else if (e->type == CODEC_MQTT_SUBACK) {
        d->subscribed = e->codes.codes.ptr[0] == 2;
    } else if (e->type == CODEC_MQTT_PUBLISH) {
        on_message(w, d, &e->publish);
    } else if (e->type == CODEC_MQTT_PUBREL) {
        d->awaits_release[e->ack.packet_id] = false;
        put_ack(d, CODEC_MQTT_PUBCOMP, e->ack.packet_id);
    } else if (e->type == CODEC_MQTT_PUBREC) {
        d->writes[e->ack.packet_id - 1].state = RELEASED;
        put_ack(d, CODEC_MQTT_PUBREL, e->ack.packet_id);
    } else if (e->type == CODEC_MQTT_PUBACK || e->type == CODEC_MQTT_PUBCOMP) {
        d->writes[e->ack.packet_id - 1].state = DONE;
    }
}

static void serve(struct world *w, struct device *d)
{
    struct codec_mqtt_event e;
    const int64_t now = sched_now(w->sched);
    if (d->conn == NULL && now >= d->dials_at && site_is_up(&w->site, d->server))
        dial(w, d);
    while (d->conn != NULL) {
        slice all = sim_client_received(d->conn), rest = all;
        struct codec_mqtt parser = d->parser;
        if (codec_mqtt_next(&parser, &rest, &e) != CODEC_EVENT ||
            (e.type == CODEC_MQTT_PUBLISH && !e.publish.payload_complete))
            break;
        d->parser = parser;
        on_event(w, d, &e);
        sim_client_consume(d->conn, all.len - rest.len);
    }
    while (d->done < d->count && d->writes[d->done].state == DONE)
        d->done++;
    for (unsigned i = d->done; d->greeted && i < d->count && i < d->done + WINDOW; i++) {
        if (d->writes[i].state == NEW)
            put_write(w, d, i);
    }
    if (d->conn != NULL && sim_client_is_closed(d->conn))
        drop(d, now + SECOND / 2);
}

static void step(struct world *w, int64_t ns)
{
    sim_server_run(w->servers[0], ns);
    for (struct device *d = w->devices; d < w->devices + ROLES; d++)
        serve(w, d);
}

static void pass(struct world *w, int64_t ns, int64_t each)
{
    for (const int64_t end = sched_now(w->sched) + ns; sched_now(w->sched) < end && violation[0] == '\0';)
        step(w, each);
}

/* ---- the scenario ---- */

static int64_t draw(struct world *w, int64_t most)
{
    return (int64_t)sched_below(w->sched, (uint64_t)most);
}

static void restart(struct world *w, unsigned victim)
{
    (void)event_apply_any(
        &w->site, EVENT_BIT(EVENT_KILL) | EVENT_BIT(EVENT_POWER_CUT) | EVENT_BIT(EVENT_STOP), victim, NULL);
    for (struct device *d = w->devices; d < w->devices + ROLES; d++) {
        if (d->server == victim)
            drop(d, 0);
    }
    pass(w, draw(w, 4 * SECOND), 20 * MS);
    if (!site_is_up(&w->site, victim))
        site_start(&w->site, victim);
}

/* The fault comes while a burst is on its way. */
static void play_round(struct world *w, unsigned messages)
{
    struct device *sender = &w->devices[SENDER];
    const unsigned victim = sched_chance(w->sched, 0.4) ? 0 : (unsigned)draw(w, w->count);
    for (struct device *d = &w->devices[RESPONDER]; d < w->devices + ROLES; d++) {
        if (sched_chance(w->sched, 0.3))
            drop(d, sched_now(w->sched) + draw(w, 15 * SECOND));
    }
    for (unsigned i = 0; i < messages; i++)
        add_write(sender, w->setup->way == SERVICE ? SLICE_LIT("u") : SLICE_LIT("old"), sender->count);
    pass(w, MS / 10 + draw(w, sched_chance(w->sched, 0.7) ? 15 * MS : 100 * MS), MS / 10);
    if (w->count == 1 || sched_chance(w->sched, 0.7)) {
        restart(w, victim);
    } else {
        site_isolate(&w->site, victim, true);
        pass(w, draw(w, 6 * SECOND), 20 * MS);
        site_isolate(&w->site, victim, false);
    }
    pass(w, 12 * SECOND, 20 * MS);
}

static void play(struct world *w)
{
    enum { ROUNDS = 4 };
    const struct device *receiver = &w->devices[RECEIVER];
    const bool has_leaf = strstr(w->setup->configs[w->count - 1], "remotes") != NULL;
    const unsigned first = strstr(w->setup->configs[0], "mqtt") == NULL, hubs = w->count - has_leaf;
    struct device *visitor =
        &w->devices[RESPONDER]; /* Its login gives the exporter its streams at the hub. */
    visitor->role = RESPONDER;
    visitor->server = first;
    dial(w, visitor);
    sim_server_run(w->servers[0], 3 * SECOND);
    drop(visitor, 0);
    for (enum role r = 0; r < ROLES; r++) {
        const bool is_on_leaf = has_leaf && r == (w->setup->way == SERVICE ? RESPONDER : SENDER);
        w->devices[r].role = r;
        w->devices[r].server = is_on_leaf ? hubs : first + (unsigned)draw(w, hubs - first);
        w->devices[r].dials_at = sched_now(w->sched) + (is_on_leaf ? 10 * SECOND : 0);
    }
    pass(w, 25 * SECOND, 20 * MS);
    for (unsigned i = 0; i < ROUNDS; i++)
        play_round(w, MESSAGES / ROUNDS);
    for (int i = 0; i < 90 && receiver->arrived < MESSAGES; i++)
        pass(w, SECOND, 20 * MS);
    pass(w, 10 * SECOND, 20 * MS);
    for (unsigned n = 0; n < MESSAGES; n++) {
        if (receiver->got[n] == 0)
            violate(w, "message %u has not arrived; %u were acknowledged, and %u responses of %u", n,
                    w->devices[SENDER].done, w->devices[RESPONDER].done, w->devices[RESPONDER].count);
    }
}

/* A leaf node has the accounts without their imports and mappings. */
static const char *config_of(void *world, unsigned server)
{
    struct world *w = world;
    const char *own = w->setup->configs[server];
    const bool is_hub = strstr(own, "remotes") == NULL;
    const char *store = strstr(own, "jetstream") != NULL ? "jetstream: on\n" : "";
    const char *export = !is_hub ? ""
                         : w->is_streamed
                             ? "exports: [{service: t, response_type: stream, response_threshold: \"1h\"}]"
                             : "exports: [{service: t, response_threshold: \"1h\"}]";
    const char *import = !is_hub ? ""
                         : w->setup->way == MAPPING
                             ? "mappings { old: r }"
                             : "mappings { old: u }\nimports: [{service: {account: A, subject: t}, to: u}]";
    char *text = w->configs[server];
    snprintf(text, sizeof w->configs[0],
             "server_name: s@\nlisten: \"10.0.0.@:4222\"\nping_interval: \"1s\"\n%ssystem_account: SYS\n"
             "accounts { SYS { users: [{user: sys, password: p}] }\n"
             "A { %susers: [{user: a, password: p}]\n%s }\nB { %susers: [{user: b, password: p}]\n%s } }\n",
             own, store, export, store, import);
    for (char *at = text; (at = strpbrk(at, "@%")) != NULL; at++)
        *at = *at == '%' ? '@' : (char)('1' + server);
    return text;
}

const char *mqtt_copies_sim(uint64_t seed, FILE *log)
{
    static struct world world;
    struct world *w = &world;
    memset(w, 0, sizeof *w);
    w->setup = &setups[seed % MQTT_COPIES_SETUPS];
    w->qos = (uint8_t)(1 + (seed % MQTT_COPIES_SETUPS + seed / MQTT_COPIES_SETUPS) % 2);
    w->is_streamed = seed / MQTT_COPIES_SETUPS / 2 % 2 == 1;
    w->log = log;
    violation[0] = '\0';
    w->servers[w->count++] = sim_server_with_disk(seed, 1 + seed / 4 % 2, config_of(w, 0));
    if (log != NULL)
        sim_server_log(w->servers[0], log);
    for (; w->count < SERVERS_MAX && w->setup->configs[w->count] != NULL; w->count++)
        w->servers[w->count] = sim_server_beside(w->servers[0], 1 + seed / 4 % 2, config_of(w, w->count));
    w->site = (struct event_site){
        .servers = w->servers, .count = w->count, .log = log, .ctx = w, .config = config_of};
    w->sched = sim_server_sched(w->servers[0]);
    sim_server_run(w->servers[0], 8 * SECOND);
    play(w);
    sim_server_free(w->servers[0]);
    return violation[0] == '\0' ? NULL : violation;
}
