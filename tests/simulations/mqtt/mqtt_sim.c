#include "simulations/mqtt/mqtt_sim.h"

#include "sim/events.h"
#include "sim/sim_bytes.h"
#include "simulations/mqtt/mqtt_refuser.h"

#include <midge/mqtt.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#define MS     INT64_C(1000000)
#define SECOND (1000 * MS)

enum { SERVERS = 3, READERS = 3, WORKERS = 2, PEERS = READERS + WORKERS + 1, TOPICS = 5, JOBS = 4 };
enum { STEPS = 500, OPEN_MAX = 2048, MESSAGES_MAX = 4096, MQTT_PORT = 1883 };

static const struct {
    const char *name;
    uint8_t qos;
} topics[TOPICS] = {{"a/1", 1}, {"a/two words", 1}, {"b", 2}, {"b/x", 2}, {"job", 1}};

/* A message that a subscriber has received and not completed. */
struct open {
    uint16_t id;
    unsigned topic, number;
    unsigned connection, failures; /* when it was last received */
    bool answered;                 /* PUBREC was sent on this connection */
};

struct peer {
    char id[16];
    uint8_t version;
    uint16_t window; /* 0: the server's */
    bool worker, has_session, greeted, subscribed, clean;
    struct sim_client *conn; /* NULL: not connected */
    struct codec_mqtt parser;
    unsigned server, connection;
    int64_t connected_at;
    struct open open[OPEN_MAX];
    unsigned open_count;
    unsigned last[TOPICS];                   /* the highest number received */
    unsigned acked_on[TOPICS][MESSAGES_MAX]; /* the connection of the last acknowledgement */
    unsigned last_place; /* of the newest message received, among all that were published */
};

struct simulation {
    struct sched *sched;
    FILE *log;
    struct sim_server *servers[SERVERS];
    struct event_site site;
    char configs[SERVERS][1024];
    struct mqtt_refuser refuser;
    uint64_t seed;
    bool leaves;   /* the other servers are leaf nodes of the first, and use its JetStream */
    bool converts; /* each start of a server chooses the form of its sessions again */
    unsigned server_count, failures, steps;
    unsigned places[TOPICS][MESSAGES_MAX], last_place;
    struct peer peers[PEERS]; /* the last one publishes */
    unsigned published[TOPICS];
    /* How often each message was sent, and whether a reason code has reported that it was not captured. */
    uint8_t attempts[TOPICS][MESSAGES_MAX];
    bool is_uncaptured[TOPICS][MESSAGES_MAX];
    bool is_captured, is_small; /* A stream captures the readers' topics; the store is small. */
    struct {
        uint16_t id; /* 0: nothing is open */
        unsigned topic;
        bool released;
    } out;
    uint16_t last_id;
    unsigned to_publish;
    bool done[MESSAGES_MAX]; /* jobs that a worker has received */
};

static char violation[2048];
static struct mqtt_sim_totals sum;

static __attribute__((format(printf, 2, 3))) void violate(const struct peer *p, const char *fmt, ...)
{
    va_list args;
    if (violation[0] != '\0')
        return;
    int n = snprintf(violation, sizeof violation, "%s: ", p == NULL ? "at the end" : p->id);
    va_start(args, fmt);
    vsnprintf(violation + n, sizeof violation - (size_t)n, fmt, args);
    va_end(args);
}

static void note(const struct simulation *g, const struct peer *p, const char *what, unsigned a, unsigned b)
{
    if (g->log != NULL)
        fprintf(g->log, "%.3f %s: %s %u %u\n", (double)sched_now(g->sched) / 1e9, p == NULL ? "world" : p->id,
                what, a, b);
}

/* ---- sending ---- */

static void send_packet(struct peer *p, struct codec_mqtt_event e)
{
    uint8_t bytes[256];
    e.version = p->version;
    sim_client_put(p->conn, slice_make(bytes, codec_mqtt_encode(&e, bytes, sizeof bytes)));
}

static void send_ack(struct peer *p, enum codec_mqtt_type type, uint16_t id)
{
    send_packet(p, (struct codec_mqtt_event){.type = type, .ack = {.packet_id = id}});
}

static void hang_up(struct peer *p)
{
    if (p->conn != NULL)
        sim_client_close(p->conn);
    p->conn = NULL;
    p->greeted = false;
}

/* An earlier connection stays open, so that the server has to take the session from it. */
static void connect_to(struct simulation *g, struct peer *p, unsigned server)
{
    const uint8_t properties[] = {0x11, 0, 1, 0, 0, 0x21, 0, (uint8_t)p->window};
    size_t len = p->version < 5 || p->clean ? 0 : p->window > 0 ? sizeof properties : 5;
    note(g, p, "connects to", server + 1, p->conn != NULL);
    sum.takeovers += p->conn != NULL;
    sum.moves += p->server != server;
    p->conn = sim_peer_new(g->servers[server], MQTT_PORT);
    p->server = server;
    p->greeted = false;
    p->connection++;
    p->connected_at = sched_now(g->sched);
    codec_mqtt_init(&p->parser, CODEC_MQTT_FROM_SERVER);
    p->parser.version = p->version;
    send_packet(p, (struct codec_mqtt_event){.type = CODEC_MQTT_CONNECT,
                                             .connect = {.level = p->version,
                                                         .clean_start = p->clean,
                                                         .client_id = slice_str(p->id),
                                                         .properties = slice_make(properties, len)}});
}

static void subscribe(struct peer *p)
{
    slice filters = p->worker ? SLICE_LIT("\0\x0c$share/g/job\x01") : SLICE_LIT("\0\3a/+\1\0\3b/#\2");
    send_packet(p, (struct codec_mqtt_event){.type = CODEC_MQTT_SUBSCRIBE,
                                             .filters = {.packet_id = 1, .filters = filters}});
}

/* Adds or removes a filter. With queues it overlaps the others, which must bring no second copy. */
static void change_filters(struct simulation *g, struct peer *p)
{
    slice filter = g->converts ? SLICE_LIT("\0\3c/#\1") : SLICE_LIT("\0\3+/+\1");
    bool adds = sched_chance(g->sched, 0.5);
    note(g, p, "changes its filters", adds, 0);
    send_packet(p, (struct codec_mqtt_event){
                       .type = adds ? CODEC_MQTT_SUBSCRIBE : CODEC_MQTT_UNSUBSCRIBE,
                       .filters = {.packet_id = 2, .filters = slice_first(filter, filter.len - !adds)}});
}

static void send_open_publish(struct simulation *g, bool dup)
{
    struct peer *p = &g->peers[PEERS - 1];
    char payload[16];
    uint32_t size = (uint32_t)snprintf(payload, sizeof payload, "%u", g->published[g->out.topic]);
    uint8_t *attempts = &g->attempts[g->out.topic][g->published[g->out.topic]];
    *attempts = (uint8_t)(*attempts + (*attempts < UINT8_MAX));
    if (g->out.released)
        send_ack(p, CODEC_MQTT_PUBREL, g->out.id);
    else
        send_packet(p, (struct codec_mqtt_event){.type = CODEC_MQTT_PUBLISH,
                                                 .publish = {.dup = dup,
                                                             .qos = topics[g->out.topic].qos,
                                                             .packet_id = g->out.id,
                                                             .topic = slice_str(topics[g->out.topic].name),
                                                             .size = size,
                                                             .payload_complete = true,
                                                             .payload = slice_str(payload)}});
}

static void publish_next(struct simulation *g)
{
    if (g->out.id != 0 || g->to_publish == 0 || !g->peers[PEERS - 1].greeted)
        return;
    g->to_publish--;
    g->out.id = (uint16_t)(1 + g->last_id++ % 3); /* few ids, as small devices use */
    g->out.topic = (unsigned)sched_below(g->sched, TOPICS);
    g->out.released = false;
    g->places[g->out.topic][++g->published[g->out.topic]] = ++g->last_place;
    send_open_publish(g, false);
}

/* ---- the model of a subscriber ---- */

static void forget(struct peer *p, struct open *o)
{
    memmove(o, o + 1, (size_t)(&p->open[--p->open_count] - o) * sizeof *o);
}

/* Acknowledges up to `most` messages of this connection, in their order. */
static void acknowledge(struct simulation *g, struct peer *p, unsigned most)
{
    for (unsigned i = 0; p->greeted && i < p->open_count && most > 0; i++) {
        struct open *o = &p->open[i];
        if (o->connection != p->connection || o->answered)
            continue;
        most--;
        o->answered = true;
        p->acked_on[o->topic][o->number] = p->connection;
        note(g, p, "acknowledges", o->id, 0);
        send_ack(p, topics[o->topic].qos == 1 ? CODEC_MQTT_PUBACK : CODEC_MQTT_PUBREC, o->id);
        if (topics[o->topic].qos == 1)
            forget(p, &p->open[i--]);
    }
}

static struct open *open_with_id(struct peer *p, uint16_t id)
{
    for (unsigned i = 0; i < p->open_count; i++) {
        if (p->open[i].id == id)
            return &p->open[i];
    }
    return NULL;
}

static void check_new(struct simulation *g, struct peer *p, const struct open *m)
{
    if (p->worker) {
        g->done[m->number] = true;
        return;
    }
    for (unsigned i = 0; i < p->open_count; i++) {
        const struct open *o = &p->open[i];
        /* Such a message has QoS 2, or is a resend that crossed its PUBACK. */
        bool was_acked = p->acked_on[o->topic][o->number] == o->connection;
        if (o->connection != p->connection && o->failures == g->failures && !was_acked)
            violate(p, "id %u came before id %u was sent again", m->id, o->id);
    }
    if (m->number > p->last[m->topic] + 1 || (topics[m->topic].qos == 2 && m->number <= p->last[m->topic]))
        violate(p, "%s brought %u after %u", topics[m->topic].name, m->number, p->last[m->topic]);
    if (m->number > p->last[m->topic] && !g->converts && g->places[m->topic][m->number] < p->last_place)
        violate(p, "%s %u came after a later message of another topic", topics[m->topic].name, m->number);
    if (m->number > p->last[m->topic])
        p->last_place = g->places[m->topic][m->number];
    p->last[m->topic] = m->number > p->last[m->topic] ? m->number : p->last[m->topic];
}

static void check_window(struct peer *p)
{
    unsigned open = 0;
    for (unsigned i = 0; i < p->open_count; i++)
        open += p->open[i].connection == p->connection;
    if (p->window > 0 && open > p->window)
        violate(p, "%u messages are open in a window of %u", open, p->window);
}

static void on_publish(struct simulation *g, struct peer *p, const struct codec_mqtt_publish *e)
{
    char text[16];
    struct open m = {.id = e->packet_id, .connection = p->connection, .failures = g->failures};
    if (slice_starts(e->topic, SLICE_LIT("_A/"))) /* The filter +/+ matches the replies to purge_entries. */
        return;
    while (m.topic + 1 < TOPICS && !slice_eq_str(e->topic, topics[m.topic].name))
        m.topic++;
    snprintf(text, sizeof text, "%.*s", (int)e->payload.len, (const char *)e->payload.ptr);
    m.number = (unsigned)strtoul(text, NULL, 10) % MESSAGES_MAX;
    note(g, p, topics[m.topic].name, m.number, m.id);
    sum.received++;
    if (e->qos != topics[m.topic].qos || p->worker != (m.topic == JOBS) || p->open_count == OPEN_MAX) {
        violate(p, "%s came with QoS %u", topics[m.topic].name, e->qos);
        return;
    }
    struct open *o = open_with_id(p, m.id);
    bool same = o != NULL && o->topic == m.topic && o->number == m.number;
    bool may_differ = o != NULL && topics[o->topic].qos == 1 && o->connection != p->connection &&
                      (p->worker || o->failures != g->failures);
    if (o != NULL && (!same || !e->dup || (o->connection == p->connection && p->version == 5)) && !may_differ)
        violate(p, "id %u came again, with %s %u and DUP %d", m.id, topics[m.topic].name, m.number, e->dup);
    if (same && o->connection == p->connection)
        return;
    sum.resent += same;
    if (o != NULL)
        forget(p, o);
    /* The server may not have got an acknowledgement of the last connection: then it sends that message
     * again. */
    if (!same && !(e->dup && m.number <= p->last[m.topic] && topics[m.topic].qos == 1))
        check_new(g, p, &m);
    p->open[p->open_count++] = m;
    check_window(p);
}

static void on_connack(struct simulation *g, struct peer *p, const struct codec_mqtt_connack *e)
{
    if (e->reason != 0)
        return;
    if (p->has_session && e->session_present == p->clean)
        violate(p, "session present is %d", e->session_present);
    p->greeted = p->has_session = true;
    if (p == &g->peers[PEERS - 1] && g->out.id != 0)
        send_open_publish(g, true);
    else if (p != &g->peers[PEERS - 1] && !p->subscribed)
        subscribe(p);
}

static void on_packet(struct simulation *g, struct peer *p, const struct codec_mqtt_event *e)
{
    struct open *o;
    switch (e->type) {
    case CODEC_MQTT_CONNACK:
        on_connack(g, p, &e->connack);
        break;
    case CODEC_MQTT_SUBACK:
        p->subscribed |= e->codes.packet_id == 1 &&
                         slice_eq(e->codes.codes, p->worker ? SLICE_LIT("\1") : SLICE_LIT("\1\2"));
        break;
    case CODEC_MQTT_PUBLISH:
        on_publish(g, p, &e->publish);
        break;
    case CODEC_MQTT_PUBREL:
        note(g, p, "PUBREL", e->ack.packet_id, 0);
        if ((o = open_with_id(p, e->ack.packet_id)) != NULL)
            forget(p, o);
        send_ack(p, CODEC_MQTT_PUBCOMP, e->ack.packet_id);
        break;
    case CODEC_MQTT_PUBREC:
        g->out.released = true;
        send_open_publish(g, false);
        break;
    case CODEC_MQTT_PUBACK:
    case CODEC_MQTT_PUBCOMP:
        note(g, p, topics[g->out.topic].name, g->published[g->out.topic], g->out.id);
        g->is_uncaptured[g->out.topic][g->published[g->out.topic]] =
            e->type == CODEC_MQTT_PUBACK && e->ack.reason != 0;
        g->out.id = 0;
        break;
    default:
        break;
    }
}

static void read_all(struct simulation *g, struct peer *p)
{
    struct codec_mqtt_event e;
    while (p->conn != NULL) {
        slice all = sim_client_received(p->conn), in = all;
        struct codec_mqtt parser = p->parser;
        enum codec_rc rc = codec_mqtt_next(&parser, &in, &e);
        if (rc == CODEC_ERROR)
            violate(p, "invalid packet: %s", codec_mqtt_error_text(e.error.kind));
        if (rc != CODEC_EVENT || (e.type == CODEC_MQTT_PUBLISH && !e.publish.payload_complete))
            break;
        p->parser = parser;
        on_packet(g, p, &e);
        sim_client_consume(p->conn, all.len - in.len);
    }
    if (p->conn != NULL && (sim_client_is_closed(p->conn) ||
                            (!p->greeted && sched_now(g->sched) - p->connected_at > 20 * SECOND)))
        hang_up(p);
}

/* ---- the history ---- */

static void run(struct simulation *g, int64_t ns)
{
    sim_server_run(g->servers[0], ns);
    sum.refusals += mqtt_refuser_serve(&g->refuser);
    for (unsigned i = 0; i < PEERS; i++)
        read_all(g, &g->peers[i]);
    publish_next(g);
}

static unsigned any_server(struct simulation *g)
{
    return (unsigned)sched_below(g->sched, g->server_count);
}

/* The leaf nodes have minimal lists and a rate limit. */
#define LEAF_USERS                                                                                    \
    "no_auth_user: app\nauthorization { users: [{user: app, password: p}, {user: site, password: p\n" \
    "rate_limit: {msgs: 2000, burst: 40}, permissions: {subscribe: [\"a.*\", b, \"b.x\", job]\n"      \
    "publish: [\"a.*\", b, \"b.x\", job, \"$JS.hub.API.>\", \"$JS.ACK.>\"]}}] }\n"

static void configure(struct simulation *g, unsigned i, bool consumers)
{
    char *out = g->configs[i];
    size_t room = sizeof g->configs[i];
    bool is_leaf = g->leaves && i > 0;
    int n = snprintf(
        out, room,
        "server_name: s%u\nlisten: \"10.0.0.%u:4222\"\n"
        "mqtt { listen: \"10.0.0.%u:%d\", max_ack_pending: %d, ack_wait: \"%ds\", session_form: %s %s}\n",
        i + 1, i + 1, i + 1, MQTT_PORT, g->seed % 3 == 0 ? 4 : 1024, g->seed % 5 == 0 ? 2 : 30,
        consumers ? "consumers" : "queues", is_leaf ? ", js_domain: hub " : "");
    if (!is_leaf) /* The default of max_mem would come from the real machine. */
        n += snprintf(out + n, room - (size_t)n,
                      "jetstream { store_dir: \"/js\", max_mem: 64M, max_file: %s %s}\n",
                      g->is_small ? "2M" : "1G", g->leaves ? ", domain: hub " : "");
    if (g->leaves && !is_leaf && g->seed % 4 == 1)
        n += snprintf(out + n, room - (size_t)n, LEAF_USERS);
    if (g->leaves)
        snprintf(out + n, room - (size_t)n, "ping_interval: \"1s\"\nleafnodes { %s }\n",
                 is_leaf ? "remotes: [ { url: \"nats://site:p@10.0.0.1:7422\" } ]"
                         : "listen: \"10.0.0.1:7422\"");
    else if (g->server_count > 1)
        snprintf(out + n, room - (size_t)n,
                 "cluster { name: c, ping_interval: \"1s\", listen: \"10.0.0.%u:6222\", routes: [\n"
                 "\"nats://10.0.0.1:6222\", \"nats://10.0.0.2:6222\", \"nats://10.0.0.3:6222\" ] }\n",
                 i + 1);
}

static const char *next_config(void *simulation, unsigned server)
{
    struct simulation *g = simulation;
    configure(g, server, g->converts && sched_chance(g->sched, 0.5));
    return g->configs[server];
}

static void restart(struct simulation *g, unsigned server, uint32_t ends)
{
    sum.restarts++;
    g->failures++;
    (void)event_apply_any(&g->site, ends, server, NULL);
    site_start(&g->site, server);
    for (unsigned i = 0; i < PEERS; i++) {
        read_all(g, &g->peers[i]);
        if (g->peers[i].server == server)
            hang_up(&g->peers[i]);
    }
}

static void cut_off(struct simulation *g, unsigned server)
{
    for (int cut = 1; cut >= 0; cut--) {
        site_isolate(&g->site, server, cut);
        g->failures++;
        for (uint64_t n = cut ? 1 + rng_below(sched_rng(g->sched, RNG_FAULTS), 80) : 0; n > 0; n--)
            run(g, 100 * MS);
    }
}

/* Saves may time out, and packet ids of QoS 1 be lost with them, until the cluster has its leaders again. */
static void recover(struct simulation *g)
{
    for (unsigned n = g->server_count > 1 ? 150 : 0; n > 0; n--) {
        struct peer *p = &g->peers[sched_below(g->sched, PEERS)];
        g->failures++;
        if (p->conn == NULL && sched_chance(g->sched, 0.2))
            connect_to(g, p, any_server(g));
        acknowledge(g, p, 1);
        run(g, 100 * MS);
    }
    g->failures++;
}

/* Gives the stream a limit, and tries to purge the entries of the queues. */
static void purge_entries(struct simulation *g)
{
    char config[200];
    struct sim_client *c = sim_client_new(g->servers[0], true);
    snprintf(config, sizeof config,
             "{\"name\":\"$MQTT_msgs\",\"subjects\":[\"$MQTT.msgs.>\"],\"retention\":\"interest\","
             "\"max_msgs\":1000000,\"num_replicas\":%u}",
             g->leaves ? 1 : g->server_count);
    sim_client_send(c, "SUB _A.* 1\r\n");
    if (sim_client_ask(c, "$JS.API.STREAM.UPDATE.$MQTT_msgs", config, "\"max_msgs\":1000000", 60, SECOND) < 0)
        violate(NULL, "the limit cannot be set: %s", sim_client_text(c));
    note(g, NULL, "purges entries", 0, 0);
    for (unsigned i = 0; i < 2; i++) {
        sim_client_send(c,
                        "PUB $JS.API.STREAM.PURGE.$MQTT_msgs _A.1 26\r\n{\"filter\":\"$MQTT.queue.*\"}\r\n");
        run(g, 100 * MS);
    }
}

/* Keeps the peers connecting, publishing and acknowledging for three seconds of a fault. */
static void endure(struct simulation *g)
{
    for (unsigned n = 0; n < 60; n++) {
        struct peer *p = &g->peers[n % 2 == 0 ? PEERS - 1 : sched_below(g->sched, PEERS)];
        g->failures++;
        if (p->conn == NULL)
            connect_to(g, p, any_server(g));
        acknowledge(g, p, 3);
        g->to_publish += g->to_publish == 0;
        run(g, 50 * MS);
    }
}

static void fill_disks(struct simulation *g)
{
    sum.full_disks++;
    for (unsigned i = 0; i < g->server_count; i++)
        (void)event_apply_any(&g->site, EVENT_BIT(EVENT_FULL_DISK), i, NULL);
    endure(g);
    note(g, NULL, "frees the disks", 0, 0);
    events_end(&g->site);
    endure(g);
}

/* Runs the world until the client has so many bytes. Returns false if it is closed first, or after a minute.
 */
static bool await_bytes(struct simulation *g, const struct sim_client *c, size_t count)
{
    for (unsigned n = 0; n < 3000 && sim_client_received(c).len < count && !sim_client_is_closed(c); n++)
        run(g, 20 * MS);
    return sim_client_received(c).len >= count;
}

/* Opens a lasting session with a one-letter id. Returns NULL if that fails. */
static struct sim_client *log_in_extra(struct simulation *g, uint8_t id)
{
    const uint8_t connect[] = {0x10, 13, 0, 4, 'M', 'Q', 'T', 'T', 4, 0, 0, 0, 0, 1, id};
    for (unsigned n = 0; n < 10; n++) {
        struct sim_client *c = sim_peer_new(g->servers[0], MQTT_PORT);
        sim_client_put(c, slice_make(connect, sizeof connect));
        if (await_bytes(g, c, 4) && sim_client_received(c).ptr[3] == 0) {
            sim_client_consume(c, 4);
            return c;
        }
        sim_client_close(c);
    }
    violate(NULL, "the session %c cannot log in", id);
    return NULL;
}

static void end_extra(struct simulation *g, uint8_t id)
{
    const uint8_t connect[] = {0x10, 13, 0, 4, 'M', 'Q', 'T', 'T', 4, 2, 0, 0, 0, 1, id, 0xe0, 0};
    struct sim_client *c = sim_peer_new(g->servers[0], MQTT_PORT);
    sim_client_put(c, slice_make(connect, sizeof connect));
    if (!await_bytes(g, c, 4))
        violate(NULL, "the session %c cannot be ended", id);
    sim_client_close(c);
}

/* An absent session's messages fill the store, and a server ends meanwhile. The session then gets them all.
 */
static void fill_store(struct simulation *g, unsigned server)
{
    enum { HEAD = 3 + 3 + 2, PACKET = 16000 };
    static uint8_t packet[PACKET] = {0x32, (PACKET - 3) % 128 | 128, (PACKET - 3) / 128, 0, 1, 'z', 0, 1};
    unsigned acked = 0, next = 0;
    struct sim_client *c = log_in_extra(g, 'z');
    if (c == NULL)
        return;
    sim_client_put(c, SLICE_LIT("\x82\6\0\1\0\1z\1"));
    const bool is_subscribed = await_bytes(g, c, 5);
    sim_client_close(c);
    c = is_subscribed ? log_in_extra(g, 'y') : NULL;
    for (; c != NULL && acked < UINT8_MAX; acked++) {
        packet[HEAD] = (uint8_t)acked;
        sim_client_put(c, slice_make(packet, sizeof packet));
        if (!await_bytes(g, c, (size_t)4 * (acked + 1)))
            break;
    }
    sum.full_stores += acked > 0 && acked < UINT8_MAX;
    note(g, NULL, "has filled the store", acked, 0);
    endure(g);
    restart(g, server, EVENT_ENDS);
    recover(g);
    for (unsigned n = 0; next < acked && n < 3 && (c = log_in_extra(g, 'z')) != NULL; n++) {
        while (next < acked && await_bytes(g, c, PACKET)) {
            const uint8_t *in = sim_client_received(c).ptr;
            next += in[HEAD] == next;
            sim_client_put(c, slice_make((const uint8_t[]){0x40, 2, in[HEAD - 2], in[HEAD - 1]}, 4));
            sim_client_consume(c, PACKET);
        }
    }
    if (next < acked)
        violate(NULL, "the absent session has missed message %u of %u", next, acked);
    end_extra(g, 'z');
    end_extra(g, 'y');
}

static void refuse_requests(struct simulation *g, unsigned server)
{
    g->refuser = (struct mqtt_refuser){
        .server = g->servers[server], .config = g->configs[server], .drops = g->server_count > 1};
    note(g, NULL, mqtt_refuser_start(&g->refuser), server + 1, 0);
    endure(g);
    mqtt_refuser_stop(&g->refuser);
}

static void inject_fault(struct simulation *g)
{
    struct rng *faults = sched_rng(g->sched, RNG_FAULTS);
    unsigned server = (unsigned)rng_below(faults, g->server_count);
    if (g->seed % 13 < 4 && !g->converts)
        purge_entries(g);
    if (g->is_small && rng_chance(faults, 0.25))
        fill_store(g, server);
    else if (rng_chance(faults, 0.2))
        fill_disks(g);
    else if (rng_chance(faults, 0.3))
        refuse_requests(g, server);
    else if (rng_chance(faults, 0.3) && g->server_count > 1)
        cut_off(g, server);
    else
        restart(g, server, EVENT_ENDS);
    recover(g);
}

static void step(struct simulation *g, bool with_failures)
{
    struct peer *p = &g->peers[sched_below(g->sched, PEERS)];
    uint64_t dice = sched_below(g->sched, 1000);
    bool is_publisher = p == &g->peers[PEERS - 1];
    /* One reader stays away until its backlog is longer than what its queue lists in memory. */
    bool is_away = g->steps++ > STEPS / 4 && p == &g->peers[1] && g->seed % 11 < 5;
    if (p->conn == NULL ? (dice < 400 && !is_away) || is_publisher : dice < 60 && p->greeted) {
        connect_to(g, p, any_server(g));
    } else if (dice < 120 && p->greeted) {
        note(g, p, "hangs up", 0, 0);
        hang_up(p);
    } else if (dice < 170 && p->greeted && p < &g->peers[READERS]) {
        change_filters(g, p);
    } else {
        acknowledge(g, p, (unsigned)sched_below(g->sched, 6));
    }
    if (with_failures && rng_chance(sched_rng(g->sched, RNG_FAULTS), 0.016))
        inject_fault(g);
    g->to_publish += g->to_publish < 5;
    run(g, (int64_t)(1 + sched_below(g->sched, 40)) * MS);
}

static bool all_are_subscribed(const struct simulation *g)
{
    for (unsigned i = 0; i < PEERS; i++) {
        if (!g->peers[i].greeted || (i + 1 < PEERS && !g->peers[i].subscribed))
            return false;
    }
    return true;
}

static bool all_has_arrived(const struct simulation *g)
{
    bool all = g->out.id == 0 && g->to_publish == 0 && all_are_subscribed(g);
    for (unsigned i = 0; i < READERS; i++)
        all = all && memcmp(g->peers[i].last, g->published, JOBS * sizeof g->published[0]) == 0;
    for (unsigned n = 1; n <= g->published[JOBS]; n++)
        all = all && g->done[n];
    return all;
}

/* Keeps all peers connected and acknowledging until `reached` holds. */
static void settle(struct simulation *g, bool (*reached)(const struct simulation *), const char *what)
{
    for (unsigned n = 0; !reached(g) && violation[0] == '\0'; n++) {
        for (unsigned i = 0; i < PEERS; i++) {
            if (g->peers[i].conn == NULL && n % 50 == 0)
                connect_to(g, &g->peers[i], any_server(g));
            acknowledge(g, &g->peers[i], OPEN_MAX);
        }
        run(g, 20 * MS);
        if (n == 4000)
            violate(NULL, "%s", what);
    }
}

/* Publishes until a PUBREL is sent, and follows it for so many short steps. Returns how many it has taken. */
static unsigned follow_release(struct simulation *g, unsigned steps)
{
    for (unsigned n = 0; n < 100000 && (g->out.id == 0 || !g->out.released); n++) {
        g->to_publish += g->to_publish == 0;
        run(g, MS / 10);
    }
    unsigned taken = 0;
    for (uint16_t id = g->out.id; taken < steps && g->out.id == id; taken++)
        run(g, MS / 50);
    return taken;
}

/* The publisher's server ends during the release of a QoS 2 message, and both stay away for longer than a
 * stream's duplicate window. */
static void interrupt_release(struct simulation *g)
{
    struct peer *p = &g->peers[PEERS - 1];
    follow_release(g, (unsigned)rng_below(sched_rng(g->sched, RNG_FAULTS), 1 + follow_release(g, 10000)));
    const unsigned server = p->server;
    note(g, p, "is interrupted on", server + 1, g->out.id);
    sum.restarts++;
    g->failures++;
    (void)event_apply_any(&g->site, EVENT_ENDS, server, NULL);
    for (unsigned i = 0; i < PEERS; i++)
        hang_up(&g->peers[i]);
    sim_server_run(g->servers[0], 130 * SECOND);
    site_start(&g->site, server);
    recover(g);
}

/* Lets ten seconds pass, in which the NATS client does not become stale. */
static void run_with(struct simulation *g, struct sim_client *c)
{
    for (unsigned i = 0; i < 10; i++) {
        sim_client_send(c, "PONG\r\n");
        run(g, SECOND);
    }
}

/* A device with a delayed will starts anew, with or without having closed its connection, and publishes its
 * status at once. A subscriber must get the will first. */
static void check_will_precedes_clean_start(struct simulation *g)
{
    struct sim_client *watcher = sim_client_new(g->servers[any_server(g)], true);
    struct peer device = {.id = "device", .version = 5, .clean = true};
    sim_client_send(watcher, "SUB status 1\r\n");
    device.conn = sim_peer_new(g->servers[any_server(g)], MQTT_PORT);
    const struct codec_mqtt_connect first = {.level = 5,
                                             .client_id = slice_str(device.id),
                                             .properties = SLICE_LIT("\x11\0\1\0\0"),
                                             .has_will = true,
                                             .will_properties = SLICE_LIT("\x18\0\1\0\0"),
                                             .will_topic = SLICE_LIT("status"),
                                             .will_payload = SLICE_LIT("offline")};
    send_packet(&device, (struct codec_mqtt_event){.type = CODEC_MQTT_CONNECT, .connect = first});
    run_with(g, watcher);
    if (sched_chance(g->sched, 0.5))
        hang_up(&device);
    run(g, (int64_t)sched_below(g->sched, 20) * MS);
    connect_to(g, &device, any_server(g));
    sim_client_put(device.conn, SLICE_LIT("\x30\x0f\0\6status\0online"));
    run_with(g, watcher);
    const char *will = strstr(sim_client_text(watcher), "offline");
    if (will == NULL || strstr(will, "online") == NULL || strstr(will + 1, "offline") != NULL)
        violate(&device, "its status did not follow one will: %s", sim_client_text(watcher));
    hang_up(&device);
}

/* Two overlapping filters of one share name have two members each, on any servers. A NATS service publishes
 * a plain message, and one with the headers of a QoS 1 request. */
static void check_each_shared_filter_gets_a_copy(struct simulation *g)
{
    enum { MEMBERS = 4, PUBLISH_BYTES = 10 };
    struct sim_client *service = sim_client_new(g->servers[any_server(g)], false);
    struct peer members[MEMBERS];
    size_t bytes[2] = {0, 0};
    sim_client_send(service, "CONNECT {\"verbose\":false,\"headers\":true}\r\n");
    for (unsigned i = 0; i < MEMBERS; i++) {
        members[i] = (struct peer){.version = 4, .clean = true};
        snprintf(members[i].id, sizeof members[i].id, "member.%u", i);
        connect_to(g, &members[i], any_server(g));
        sim_client_put(members[i].conn, i % 2 == 0 ? SLICE_LIT("\x82\x13\0\1\0\x0e$share/g/x/y/+\1")
                                                   : SLICE_LIT("\x82\x13\0\1\0\x0e$share/g/x/+/z\1"));
    }
    run_with(g, service);
    for (unsigned i = 0; i < MEMBERS; i++)
        sim_client_consume(members[i].conn, sim_client_received(members[i].conn).len);
    sim_client_send(service, "PUB x.y.z 1\r\nm\r\nHPUB x.y.z 25 26\r\nNATS/1.0\r\nNmqtt-Pub:1\r\n\r\nm\r\n");
    run(g, SECOND);
    for (unsigned i = 0; i < MEMBERS; i++) {
        bytes[i % 2] += sim_client_received(members[i].conn).len;
        hang_up(&members[i]);
        run(g, SECOND);
    }
    if (bytes[0] != (size_t)2 * PUBLISH_BYTES || bytes[1] != bytes[0])
        violate(NULL, "the shared filters got %zu and %zu of 2 messages", bytes[0] / PUBLISH_BYTES,
                bytes[1] / PUBLISH_BYTES);
}

/* ---- the capturing stream ---- */

static void create_captor(struct simulation *g)
{
    char config[200];
    struct sim_client *c = sim_client_new(g->servers[0], true);
    snprintf(config, sizeof config,
             "{\"name\":\"C\",\"subjects\":[\"a.*\",\"b\",\"b.x\"],\"duplicate_window\":86400000000000,"
             "\"num_replicas\":%u}",
             g->leaves || g->seed % 9 == 4 ? 1 : g->server_count);
    sim_client_send(c, "SUB _A.* 1\r\n");
    if (sim_client_ask(c, "$JS.API.STREAM.CREATE.C", config, "\"state\"", 60, SECOND) < 0)
        violate(NULL, "the stream cannot be created: %s", sim_client_text(c));
    sim_client_close(c);
    sim_server_run(g->servers[0], SECOND);
}

/* Each acknowledged message is there in its order. Only a client's own repeat of QoS 1 is there again. */
static void check_captured(struct simulation *g)
{
    static const char *const subjects[JOBS] = {"a.1", "a.two/20words", "b", "b.x"};
    for (unsigned topic = 0; topic < JOBS; topic++) {
        char line[64];
        struct sim_client *c = sim_client_new(g->servers[0], true);
        char request[200];
        const int size = snprintf(request, sizeof request,
                                  "{\"stream_name\":\"C\",\"config\":{\"deliver_subject\":\"copy%u\","
                                  "\"ack_policy\":\"none\",\"filter_subject\":\"%s\"}}",
                                  topic, subjects[topic]);
        sim_client_send(c, "SUB _A.* 1\r\nSUB copy%u 2\r\nPUB $JS.API.CONSUMER.CREATE.C _A.1 %d\r\n%s\r\n",
                        topic, size, request);
        run(g, SECOND);
        const char *at = sim_client_text(c);
        for (unsigned number = 1; number <= g->published[topic]; number++) {
            unsigned copies = 0;
            snprintf(line, sizeof line, "\r\n%u\r\n", number);
            for (const char *next; (next = strstr(at, line)) != NULL; at = next + 1)
                copies++;
            if ((copies == 0 && !g->is_uncaptured[topic][number]) ||
                copies > (topics[topic].qos == 2 ? 1 : g->attempts[topic][number]))
                violate(NULL, "the stream has %u copies of %s %u", copies, topics[topic].name, number);
            sum.captured += copies;
        }
        sim_client_close(c);
    }
}

/* Clean sessions replace the others, and end: by a crash of their server if `crash` is set. */
static void check_nothing_is_left(struct simulation *g, bool crash)
{
    static const char *const streams[] = {"sess", "msgs", "qos2in", "out"};
    char subject[64];
    for (unsigned i = 0; i < PEERS; i++) {
        g->peers[i].clean = true;
        g->peers[i].subscribed = false;
        g->peers[i].open_count = 0;
        hang_up(&g->peers[i]);
    }
    settle(g, all_are_subscribed, "clean sessions cannot subscribe");
    check_will_precedes_clean_start(g);
    check_each_shared_filter_gets_a_copy(g);
    if (crash)
        restart(g, any_server(g), EVENT_BIT(EVENT_KILL));
    for (unsigned i = 0; i < PEERS; i++)
        hang_up(&g->peers[i]);
    run(g, 15 * SECOND);
    struct peer visitor = {.id = "visitor", .version = 4, .clean = true, .subscribed = true};
    connect_to(g, &visitor, 0); /* a single server opens the account at its first login */
    run(g, 10 * SECOND);
    hang_up(&visitor);
    struct sim_client *c = sim_client_new(g->servers[0], true);
    sim_client_send(c, "SUB _A.* 1\r\n");
    for (size_t i = 0; i < sizeof streams / sizeof streams[0]; i++) {
        snprintf(subject, sizeof subject, "$JS.API.STREAM.INFO.$MQTT_%s", streams[i]);
        if (sim_client_ask(c, subject, "", "\"messages\":0,", 60, SECOND) < 0 ||
            sim_client_ask(c, subject, "", "\"consumer_count\":0", 60, SECOND) < 0) {
            sim_client_send(c, "PUB %s _A.1 0\r\n\r\nPUB $JS.API.CONSUMER.NAMES.$MQTT_%s _A.1 0\r\n\r\n",
                            subject, streams[i]);
            run(g, SECOND);
            violate(NULL, "$MQTT_%s is not empty: %s", streams[i], sim_client_text(c));
        }
    }
}

static void open_world(struct simulation *g, uint64_t seed)
{
    g->seed = seed;
    g->leaves = (seed + seed / 8) % 3 == 0 && seed % 2 == 1;
    g->converts = seed % 7 > 4;
    g->is_captured = seed % 17 < 13;
    g->is_small = (seed + seed / 8) % 4 == 2;
    g->server_count = seed % 2 == 0 || g->leaves ? SERVERS : 1;
    for (unsigned i = 0; i < g->server_count; i++) {
        configure(g, i, g->converts && i == 0);
        unsigned loops = 1 + (unsigned)(seed / 2 % 3);
        g->servers[i] = i == 0 ? sim_server_with_disk(seed, loops, g->configs[i])
                               : sim_server_beside(g->servers[0], loops, g->configs[i]);
    }
    g->site = (struct event_site){
        .servers = g->servers, .count = g->server_count, .log = g->log, .ctx = g, .config = next_config};
    g->sched = sim_server_sched(g->servers[0]);
    if (g->log != NULL)
        sim_server_log(g->servers[0], g->log);
    sim_server_run(g->servers[0], 5 * SECOND);
    for (unsigned i = 0; i < PEERS; i++) {
        struct peer *p = &g->peers[i];
        p->worker = i >= READERS && i < READERS + WORKERS;
        snprintf(p->id, sizeof p->id, "%s.%u", p->worker ? "worker" : i < READERS ? "reader" : "writer", i);
        p->version = i == 0 || (i != READERS && sched_chance(g->sched, 0.5)) ? 5 : 4;
        p->window = p->version == 5 ? (uint16_t)sched_below(g->sched, 5) : 0;
    }
}

const char *mqtt_sim(uint64_t seed, FILE *log)
{
    struct simulation *g = calloc(1, sizeof *g);
    if (g == NULL)
        return "out of memory";
    violation[0] = '\0';
    g->log = log;
    open_world(g, seed);
    if (g->is_captured)
        create_captor(g);
    settle(g, all_are_subscribed, "the sessions cannot subscribe");
    for (unsigned i = 0; i < STEPS && violation[0] == '\0'; i++)
        step(g, seed % 8 > 1);
    settle(g, all_has_arrived, "messages are missing");
    if (violation[0] == '\0' && seed % 8 > 3) {
        interrupt_release(g);
        settle(g, all_has_arrived, "messages are missing after a long outage");
    }
    if (violation[0] == '\0' && g->is_captured)
        check_captured(g);
    if (violation[0] == '\0')
        check_nothing_is_left(g, seed % 4 > 1);
    sim_server_free(g->servers[0]);
    free(g);
    return violation[0] == '\0' ? NULL : violation;
}

struct mqtt_sim_totals mqtt_sim_totals(void)
{
    return sum;
}
