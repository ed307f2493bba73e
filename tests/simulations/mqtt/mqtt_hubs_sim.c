#include "simulations/mqtt/mqtt_hubs_sim.h"

#include "sim/events.h"
#include "sim/sim_bytes.h"

#include <midge/mqtt.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#define MS     INT64_C(1000000)
#define SECOND (1000 * MS)
#define STEP   (100 * MS)

enum { MQTT_PORT = 1883, MESSAGES_MAX = 1024, FAULTS = 4 };
enum side { LEAF, FIRST_HUB, SECOND_HUB, SIDES };

static const struct cell {
    const char *name;
    unsigned members; /* of the leaf node */
    const char *hint;
    bool has_system_remote, extends;
    bool hub_has_domain; /* Otherwise the seed decides, as far as the cell allows. */
} cells[MQTT_HUBS_CELLS] = {
    {"a cluster that extends its hub", 3, "", true, true, false},
    {"a cluster with no_extend", 3, "extension_hint: no_extend", true, false, false},
    {"a server that extends its hub", 1, "extension_hint: will_extend", true, true, false},
    {"a cluster whose system hub has a domain", 3, "", true, false, true},
    {"a cluster without a system remote", 3, "", false, false, false},
    {"a single server", 1, "", false, false, false},
    {"a cluster that extends its hub's domain", 3, "", true, true, true},
};

struct device {
    struct sim_client *conn;
    struct codec_mqtt parser;
    enum side side;
    bool is_greeted, is_subscribed;
};

struct world {
    const struct cell *cell;
    struct sched *sched;
    FILE *log;
    unsigned count, first[SIDES + 1]; /* The servers of a side are from its `first` to that of the next. */
    const char *domains[SIDES];
    unsigned second_remotes; /* a bit for each member that dials the second hub */
    bool has_other_address;  /* The account and the system account dial different servers of the first hub. */
    bool is_restricted;      /* At the first hub, the account's user may not call the API. */
    struct sim_server *servers[SITE_SERVERS_MAX];
    char configs[SITE_SERVERS_MAX][1536];
    struct event_site site;
    struct device publishers[SITE_SERVERS_MAX], reader;
    unsigned sent;
    struct {
        uint8_t qos;
        unsigned server, arrivals[SIDES];
        bool is_retained, is_acknowledged;
    } messages[MESSAGES_MAX];
    /* The numbers of retained values: the last that a side has sent, and what the reader has got from it. */
    unsigned retained[SIDES], seen[SIDES];
};

static char violation[256];

__attribute__((format(printf, 2, 3))) static void violate(const struct world *w, const char *format, ...)
{
    va_list args;
    if (violation[0] != '\0')
        return;
    const int n = snprintf(violation, sizeof violation, "%s: ", w->cell->name);
    va_start(args, format);
    vsnprintf(violation + n, sizeof violation - (size_t)n, format, args);
    va_end(args);
}

static enum side side_of(const struct world *w, unsigned server)
{
    return server < w->first[FIRST_HUB] ? LEAF : server < w->first[SECOND_HUB] ? FIRST_HUB : SECOND_HUB;
}

static unsigned any_server_of(struct world *w, enum side side)
{
    return w->first[side] + (unsigned)sched_below(w->sched, w->first[side + 1] - w->first[side]);
}

/* ---- devices ---- */

static void put(struct device *d, struct codec_mqtt_event e)
{
    uint8_t bytes[64];
    e.version = 4;
    sim_client_put(d->conn, slice_make(bytes, codec_mqtt_encode(&e, bytes, sizeof bytes)));
}

static void put_ack(struct device *d, enum codec_mqtt_type type, uint16_t id)
{
    put(d, (struct codec_mqtt_event){.type = type, .ack = {.packet_id = id}});
}

static void drop(struct device *d)
{
    if (d->conn != NULL)
        sim_client_close(d->conn);
    *d = (struct device){.conn = NULL};
}

static void dial(struct world *w, struct device *d, unsigned server, const char *id, bool is_clean)
{
    drop(d);
    d->conn = sim_peer_new(w->servers[server], MQTT_PORT);
    d->side = side_of(w, server);
    codec_mqtt_init(&d->parser, CODEC_MQTT_FROM_SERVER);
    d->parser.version = 4;
    put(d, (struct codec_mqtt_event){
               .type = CODEC_MQTT_CONNECT,
               .connect = {.level = 4, .client_id = slice_str(id), .clean_start = is_clean}});
}

static void on_message(struct world *w, struct device *d, const struct codec_mqtt_publish *p)
{
    const unsigned n = (unsigned)strtoul((const char *)p->payload.ptr, NULL, 10) % MESSAGES_MAX;
    if (p->topic.ptr[0] == 'r')
        w->seen[(p->topic.ptr[2] - '0') % SIDES] = n;
    else
        w->messages[n].arrivals[d->side]++;
    if (p->qos > 0)
        put_ack(d, p->qos == 1 ? CODEC_MQTT_PUBACK : CODEC_MQTT_PUBREC, p->packet_id);
}

static void on_event(struct world *w, struct device *d, const struct codec_mqtt_event *e)
{
    if (e->type == CODEC_MQTT_CONNACK)
        d->is_greeted = e->connack.reason == 0;
    else if (e->type == CODEC_MQTT_SUBACK)
        d->is_subscribed = e->codes.codes.ptr[0] <= 2;
    else if (e->type == CODEC_MQTT_PUBLISH)
        on_message(w, d, &e->publish);
    else if (e->type == CODEC_MQTT_PUBREL)
        put_ack(d, CODEC_MQTT_PUBCOMP, e->ack.packet_id);
    else if (e->type == CODEC_MQTT_PUBREC)
        put_ack(d, CODEC_MQTT_PUBREL, e->ack.packet_id);
    else if (e->type == CODEC_MQTT_PUBACK || e->type == CODEC_MQTT_PUBCOMP)
        w->messages[e->ack.packet_id % MESSAGES_MAX].is_acknowledged = true;
}

static void serve(struct world *w, struct device *d)
{
    struct codec_mqtt_event e;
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
    if (d->conn != NULL && sim_client_is_closed(d->conn))
        drop(d);
}

static void pass(struct world *w, int64_t ns)
{
    for (; ns > 0; ns -= STEP) {
        sim_server_run(w->servers[0], STEP);
        serve(w, &w->reader);
        for (unsigned i = 0; i < w->count; i++)
            serve(w, &w->publishers[i]);
    }
}

/* A publisher that has lost its connection dials again, and repeats nothing. */
static void publish(struct world *w, unsigned server, bool retains)
{
    struct device *d = &w->publishers[server];
    char topic[16], text[16];
    snprintf(text, sizeof text, "p%u", server);
    if (d->conn == NULL && site_is_up(&w->site, server))
        dial(w, d, server, text, true);
    if (!d->is_greeted || w->sent + 1 == MESSAGES_MAX)
        return;
    const unsigned n = ++w->sent;
    w->messages[n].server = server;
    w->messages[n].qos = retains ? 1 : (uint8_t)(1 + sched_below(w->sched, 2));
    w->messages[n].is_retained = retains;
    if (retains)
        w->retained[d->side] = n;
    snprintf(topic, sizeof topic, "%c/%u", retains ? 'r' : 't', (unsigned)d->side);
    snprintf(text, sizeof text, "%u ", n);
    if (w->log != NULL)
        fprintf(w->log, "%.3f server %u publishes %u on %s with QoS %u\n", (double)sched_now(w->sched) / 1e9,
                server + 1, n, topic, w->messages[n].qos);
    put(d, (struct codec_mqtt_event){.type = CODEC_MQTT_PUBLISH,
                                     .publish = {.qos = w->messages[n].qos,
                                                 .retain = retains,
                                                 .packet_id = (uint16_t)n,
                                                 .topic = slice_str(topic),
                                                 .payload = slice_str(text),
                                                 .size = (uint32_t)strlen(text),
                                                 .payload_complete = true}});
}

static void publish_everywhere(struct world *w)
{
    for (unsigned i = 0; i < w->count; i++)
        publish(w, i, false);
}

/* Logs in on the side, subscribes, and takes what comes. */
static void read_on(struct world *w, enum side side, const char *id, slice filter)
{
    struct device *d = &w->reader;
    dial(w, d, any_server_of(w, side), id, false);
    put(d, (struct codec_mqtt_event){.type = CODEC_MQTT_SUBSCRIBE,
                                     .filters = {.packet_id = 1, .filters = filter}});
    for (int i = 0; i < 30 && !d->is_subscribed; i++)
        pass(w, SECOND);
    if (!d->is_subscribed)
        violate(w, "side %u has not accepted a subscriber", (unsigned)side);
    pass(w, 3 * SECOND);
    drop(d);
}

/* ---- the scenario ---- */

#define READINGS SLICE_LIT("\0\3t/+\2")

static bool has_own_sessions(const struct world *w, enum side side)
{
    return side != FIRST_HUB || !w->cell->extends;
}

static void cut_links(struct world *w, enum side hub, bool is_cut)
{
    for (unsigned i = 0; i < w->first[FIRST_HUB]; i++) {
        for (unsigned k = w->first[hub]; k < w->first[hub + 1]; k++) {
            struct sim_host *a = sim_server_host(w->servers[i]), *b = sim_server_host(w->servers[k]);
            if (is_cut)
                sim_reset(a, b);
            sim_cut(a, b, is_cut);
            sim_cut(b, a, is_cut);
        }
    }
}

static void move_leader(struct world *w, unsigned server)
{
    struct sim_client *c = sim_client_new(w->servers[server], true);
    sim_client_send(c, "PUB $JS.API.STREAM.LEADER.STEPDOWN.$MQTT_msgs _A.1 0\r\n\r\n");
    pass(w, STEP);
    sim_client_close(c);
}

/* The first server of a side writes its retained topic, unless it shares the streams of the leaf node. */
static void publish_during_a_fault(struct world *w)
{
    for (int i = 0; i < 4; i++) {
        publish_everywhere(w);
        pass(w, SECOND);
    }
    for (enum side side = 0; side < SIDES; side++) {
        if (has_own_sessions(w, side))
            publish(w, w->first[side], true);
    }
    pass(w, sched_chance(w->sched, 0.15) ? 130 * SECOND : 3 * SECOND);
}

static void play_a_fault(struct world *w)
{
    const unsigned kind = (unsigned)sched_below(w->sched, 5),
                   server = (unsigned)sched_below(w->sched, w->count);
    if (w->log != NULL)
        fprintf(w->log, "%.3f fault %u, server %u\n", (double)sched_now(w->sched) / 1e9, kind, server + 1);
    publish_everywhere(w);
    pass(w, (int64_t)sched_below(w->sched, 3) * STEP);
    if (kind < 2)
        cut_links(w, FIRST_HUB + kind, true);
    else if (kind == 2)
        move_leader(w, server);
    else
        (void)event_apply_any(&w->site, EVENT_BIT(EVENT_KILL), server, NULL);
    if (kind > 2)
        drop(&w->publishers[server]);
    publish_during_a_fault(w);
    if (kind < 2)
        cut_links(w, FIRST_HUB + kind, false);
    site_start(&w->site, server);
    for (int i = 0; i < 3; i++) {
        pass(w, 4 * SECOND);
        publish_everywhere(w);
    }
}

static void check_messages(struct world *w, enum side side)
{
    read_on(w, side, "reader", READINGS);
    for (unsigned n = 1; n <= w->sent; n++) {
        const unsigned arrivals = w->messages[n].arrivals[side];
        if (w->messages[n].qos == 2 && arrivals > 1)
            violate(w, "side %u has got message %u of QoS 2 %u times", (unsigned)side, n, arrivals);
        if (w->messages[n].is_acknowledged && !w->messages[n].is_retained && arrivals == 0)
            violate(w, "side %u has missed message %u of server %u", (unsigned)side, n,
                    w->messages[n].server + 1);
    }
}

static void check_retained(struct world *w, enum side side)
{
    memset(w->seen, 0, sizeof w->seen);
    read_on(w, side, "visitor", SLICE_LIT("\0\3r/+\0"));
    for (enum side from = 0; from < SIDES; from++) {
        const unsigned last = w->retained[from];
        if ((side == LEAF || from == LEAF) && w->messages[last].is_acknowledged && w->seen[from] != last)
            violate(w, "side %u retains %u of side %u instead of %u", (unsigned)side, w->seen[from],
                    (unsigned)from, last);
    }
}

static void play(struct world *w)
{
    pass(w, 12 * SECOND);
    if (w->cell->extends && sched_chance(w->sched, 0.6)) /* The first login places the streams. */
        read_on(w, FIRST_HUB, "reader", READINGS);
    for (enum side side = 0; side < SIDES; side++) {
        if (has_own_sessions(w, side))
            read_on(w, side, "reader", READINGS);
    }
    publish_everywhere(w);
    pass(w, 15 * SECOND);
    for (int i = 0; i < FAULTS; i++)
        play_a_fault(w);
    /* A stream whose leader has no link to the second hub gets the retained values from the next pull. */
    pass(w, w->cell->extends || w->second_remotes == 1 ? 310 * SECOND : 30 * SECOND);
    for (enum side side = 0; side < SIDES; side++) {
        if (has_own_sessions(w, side)) {
            check_messages(w, side);
            check_retained(w, side);
        }
    }
}

/* ---- the servers ---- */

static void put_remotes(const struct world *w, unsigned server, FILE *out)
{
    const unsigned hub = w->first[FIRST_HUB] + 1;
    fprintf(out, "leafnodes { remotes: [{url: \"nats://%s:p@10.0.0.%u:7422\", account: A}\n",
            w->is_restricted ? "narrow" : "a", hub + w->has_other_address);
    if (w->cell->has_system_remote)
        fprintf(out, "{url: \"nats://s:p@10.0.0.%u:7422\", account: S}\n", hub);
    if (w->second_remotes >> server & 1)
        fprintf(out, "{url: \"nats://a:p@10.0.0.%u:7422\", account: A}\n", w->count);
    fprintf(out, "] }\n");
}

static const char *config_of(void *world, unsigned server)
{
    struct world *w = world;
    const enum side side = side_of(w, server);
    const unsigned n = server + 1;
    FILE *out = fmemopen(w->configs[server], sizeof w->configs[0], "w");
    fprintf(out,
            "server_name: s%u\nlisten: \"10.0.0.%u:4222\"\nmqtt { listen: \"10.0.0.%u:%d\" }\n"
            "jetstream { store_dir: \"/js\", max_mem: 64M, max_file: 1G\n%s\n%s }\n"
            "accounts { A { jetstream: on, users: [{user: a, password: p}\n"
            "{user: narrow, password: p, permissions: {publish: [\"t.*\", \"r.*\"], subscribe: [\"t.*\", "
            "\"r.*\"]}}] }\nS { users: [{user: s, password: p}] } }\nsystem_account: S\nno_auth_user: a\n",
            n, n, n, MQTT_PORT, w->domains[side], side == LEAF ? w->cell->hint : "");
    if (w->first[side + 1] - w->first[side] > 1) {
        fprintf(out, "cluster { name: c%u, listen: \"10.0.0.%u:6222\", routes: [", (unsigned)side, n);
        for (unsigned i = w->first[side]; i < w->first[side + 1]; i++)
            fprintf(out, "\"nats://10.0.0.%u:6222\"\n", i + 1);
        fprintf(out, "] }\n");
    }
    if (side == LEAF)
        put_remotes(w, server, out);
    else
        fprintf(out, "leafnodes { listen: \"10.0.0.%u:7422\", no_advertise: true }\n", n);
    fclose(out);
    return w->configs[server];
}

/* The scheduler does not exist before the first server, so the seed's own digits choose. */
static void draw_topology(struct world *w, uint64_t seed)
{
    const struct cell *c = w->cell = &cells[seed % MQTT_HUBS_CELLS];
    const uint64_t bits = (seed + 1) * UINT64_C(0x9e3779b97f4a7c15) >> 40;
    const bool is_hub_cluster = c->extends || (bits & 1) != 0;
    w->first[FIRST_HUB] = c->members;
    w->first[SECOND_HUB] = c->members + (is_hub_cluster ? 2 : 1);
    w->count = w->first[SIDES] = w->first[SECOND_HUB] + 1;
    w->domains[FIRST_HUB] = c->hub_has_domain ? "domain: hub" : "";
    w->domains[LEAF] = c->extends                                 ? w->domains[FIRST_HUB]
                       : !c->has_system_remote && (bits & 2) != 0 ? "domain: site"
                                                                  : "";
    w->domains[SECOND_HUB] = (bits & 12) == 0 ? "domain: other" : "";
    w->has_other_address = is_hub_cluster && (bits & 16) != 0;
    w->is_restricted = c->extends && (bits & 96) == 0;
    w->second_remotes = (bits & 128) != 0 ? 1 : 7;
}

const char *mqtt_hubs_sim(uint64_t seed, FILE *log)
{
    static struct world world;
    struct world *w = &world;
    *w = (struct world){.log = log};
    violation[0] = '\0';
    draw_topology(w, seed);
    for (unsigned i = 0; i < w->count; i++) {
        w->servers[i] = i == 0 ? sim_server_with_disk(seed, 1, config_of(w, i))
                               : sim_server_beside(w->servers[0], 1, config_of(w, i));
        if (log != NULL)
            fprintf(log, "%s\n", w->configs[i]);
        if (log != NULL && i == 0)
            sim_server_log(w->servers[0], log);
    }
    w->site = (struct event_site){
        .servers = w->servers, .count = w->count, .log = log, .ctx = w, .config = config_of};
    w->sched = sim_server_sched(w->servers[0]);
    play(w);
    sim_server_free(w->servers[0]);
    return violation[0] == '\0' ? NULL : violation;
}
