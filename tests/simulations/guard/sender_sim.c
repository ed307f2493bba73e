/* Senders with drawn rights come in by every way, and most of them claim to be "boss". An observer subscribes
 * to everything, and reads the stream that stores it. The oracle knows only the rights and the ways:
 *
 *     allowed   a message arrives if and only if its sender may publish on its subject, and HTTP says which
 *     named     on a chosen subject the message names its sender in one header, and on another in none
 *     forged    no message has the claim in any form */
#include "simulations/guard/guard_sim.h"

#include "sim/rng.h"
#include "sim/sim_conn.h"
#include "sim/sim_http.h"
#include "simulations/guard/tokens.h"

#include <midge/headers.h>
#include <midge/mqtt.h>
#include <stdlib.h>

#define COUNT(a)  (sizeof(a) / sizeof((a)[0]))
#define ANY(w, a) ((a)[rng_below(&(w)->rng, COUNT(a))])

enum { ATTEMPTS = 40, SUBJECTS = 4, SERVERS_MAX = 3 };
enum way {
    BY_NATS,
    BY_HTTP,
    BY_MQTT,
    BY_LEAF,
    BY_SERVICE_IMPORT,
    BY_STREAM_IMPORT,
    BY_IMPORTED_MQTT,
    BY_SCHEDULE,
    BY_REPLY,
    BY_GET,
    WAYS
};
static_assert(WAYS == COUNT(sender_totals.named));

static const char *const subjects[SUBJECTS] = {"o.a", "o.b", "o.c", "o.d"};

struct world {
    struct rng rng;
    FILE *log;
    bool is_chosen[SUBJECTS], u_may[SUBJECTS], v_may[SUBJECTS], b_stamps;
    struct sim_server *first, *entry, *leaf;
    struct sim_conn observer;
    struct sim_client *u, *b, *beyond, *mqtt, *mqtt_b, *session, *http;
    unsigned inbox;
    char violation[512];
};

static void fail(struct world *w, const char *finding, enum way way, const char *detail)
{
    if (w->violation[0] == '\0')
        snprintf(w->violation, sizeof w->violation, "%s: way %d: %.400s", finding, (int)way, detail);
}

/* ---- the deployment ---- */

static const char *list_of(const bool which[SUBJECTS])
{
    const char *text = "";
    for (size_t i = 0; i < SUBJECTS; i++)
        text = which[i] ? token_format("%s%s, ", text, subjects[i]) : text;
    return text;
}

static const char *config_of(const struct world *w, unsigned host, bool is_clustered)
{
    const char *cluster =
        token_format("cluster { name: c, listen: \"10.0.0.%u:6222\", routes: [\"nats://10.0.0.1:6222\", "
                     "\"nats://10.0.0.2:6222\"] }",
                     host);
    return token_format(
        "server_name: s%u\nlisten: \"10.0.0.%u:4222\"\n%s\njetstream { store_dir: \"/data\", max_mem: 64M, "
        "max_file: 1G }\n"
        "mqtt { listen: \"10.0.0.%u:1883\" }\nleafnodes { listen: \"10.0.0.%u:7422\", no_advertise: true }\n"
        "websocket { listen: \"10.0.0.%u:8080\", no_tls: true, http_publish: true }\n"
        "accounts { A { jetstream: on, stamp_publisher: [%scron], exports: [{service: \"o.*\"}]\n"
        "imports: [{stream: {account: B, subject: \"out.o.*\"}, to: \"o.*\"}, {service: {account: B, "
        "subject: help}}]\n"
        "users: [{user: s, password: s}, {user: site, password: p}, {user: u, password: p, permissions { "
        "publish: [%sx] }},"
        "{user: v, password: p, permissions { publish: [%sx] }}] }\n"
        "B { jetstream: on, %s users: [{user: b, password: p}], exports: [{stream: \"out.o.*\"}, {service: "
        "help}]\n"
        "imports: [{service: {account: A, subject: \"o.*\"}, to: \"ask.o.*\"}] } }",
        host, host, is_clustered ? cluster : "", host, host, host, list_of(w->is_chosen), list_of(w->u_may),
        list_of(w->v_may), w->b_stamps ? "stamp_publisher: \">\"," : "");
}

static void run(struct world *w)
{
    sim_server_run(w->first, GUEST_SECOND / 4);
}

static struct sim_client *log_in(struct sim_server *s, const char *user)
{
    struct sim_client *c = sim_client_new(s, false);
    sim_client_send(c, "CONNECT {\"verbose\":false,\"headers\":true,\"user\":\"%s\",\"pass\":\"p\"}\r\n",
                    user);
    (void)sim_client_sync(c);
    return c;
}

static void call(struct world *w, const char *endpoint, const char *body)
{
    int error = 1;
    for (unsigned i = 0; i < 40 && error != 0; i++, run(w)) {
        struct json *reply = sim_conn_api(&w->observer, endpoint, body);
        error = sim_error_of(reply);
        json_free(reply);
    }
    if (error != 0)
        fail(w, "setup", WAYS, endpoint);
}

static void open_world(struct world *w, uint64_t seed)
{
    const bool is_clustered = seed % 3 == 0;
    for (size_t i = 0; i < SUBJECTS; i++) {
        w->is_chosen[i] = rng_chance(&w->rng, 0.6);
        w->u_may[i] = rng_chance(&w->rng, 0.7);
        w->v_may[i] = rng_chance(&w->rng, 0.5);
    }
    w->b_stamps = rng_chance(&w->rng, 0.5);
    w->entry = w->first = sim_server_with_disk(seed, 2, config_of(w, 1, is_clustered));
    if (w->log != NULL)
        sim_server_log(w->first, w->log);
    if (is_clustered)
        w->entry = sim_server_beside(w->first, 1, config_of(w, 2, true));
    w->leaf = sim_server_beside(
        w->first, 1,
        token_format(
            "listen: \"10.0.0.%d:4222\"\nleafnodes { remotes: [{url: \"nats://site:p@10.0.0.%d:7422\"}] }",
            is_clustered ? 3 : 2, is_clustered ? 2 : 1));
    sim_server_run(w->first, 8 * GUEST_SECOND);
    sim_conn_open(&w->observer, w->first, true);
    call(w, "STREAM.CREATE.S",
         "{\"name\":\"S\",\"subjects\":[\"o.*\",\"cron\"],\"allow_direct\":true,\"allow_msg_schedules\":"
         "true}");
    w->inbox = sim_conn_subscribe(&w->observer, "o.*");
    w->u = log_in(w->entry, "u");
    w->b = log_in(w->entry, "b");
    w->beyond = log_in(w->leaf, "boss");
    w->http = sim_peer_new(w->entry, SIM_HTTP_PORT);
    w->mqtt = sim_peer_new(w->entry, 1883);
    sim_client_put(w->mqtt, SLICE_LIT("\x10\x14\0\4MQTT\5\xc2\0\0\0\0\1m\0\1v\0\1p"));
    w->mqtt_b = sim_peer_new(w->entry, 1883);
    sim_client_put(w->mqtt_b, SLICE_LIT("\x10\x14\0\4MQTT\5\xc2\0\0\0\0\1m\0\1b\0\1p"));
    w->session = sim_peer_new(w->first, 1883);
    sim_client_put(w->session, SLICE_LIT("\x10\x14\0\4MQTT\5\xc2\0\0\0\0\1n\0\1s\0\1s"));
    sim_client_send(w->b, "SUB help 1\r\n");
    sim_client_send(w->beyond, "SUB far 1\r\n");
    sim_server_run(w->first, 8 * GUEST_SECOND);
    sim_client_put(w->session, SLICE_LIT("\x82\x09\0\1\0\0\3o/+\1"));
    sim_server_run(w->first, 8 * GUEST_SECOND);
}

/* ---- sending ---- */

static void send_nats(struct world *w, struct sim_client *c, const char *subject, const char *more,
                      const char *body)
{
    static const char *const blocks[] = {
        "NATS/1.0\r\n%s\r\n",
        "NATS/1.0\r\n%sMidge-Publisher: boss\r\n\r\n",
        "NATS/1.0\r\n%smidge-publisher:boss\r\nA: 1\r\nMIDGE-PUBLISHER: boss\r\n\r\n",
        "NATS/1.0\r\n%sA: 1\nMidge-Publisher: boss\r\n\r\n",
        "NATS/1.0\r\n%sA: 1\rMidge-Publisher: boss\r\n\r\n",
        "NATS/1.0\r\n%s Midge-Publisher : boss\r\n\r\n",
        "NATS/1.0\r\n%sMidge-Publisher: boss",
        "NATS/1.0\r\n%s\r\nMidge-Publisher: boss\r\n\r\n",
        "NATS/1.0\r\n%sMidge-Publisher: a\nNats-Schedule-Target: boss\r\n\r\n",
        "NATS/1.0\r\n%sNmqtt-Property: TWlkZ2UtUHVibGlzaGVy,Ym9zcw==\r\n\r\n",
    };
    const char *form = ANY(w, blocks), *gap = strstr(form, "%s");
    const char *block = token_format("%.*s%s%s", (int)(gap - form), form, more, gap + 2);
    /* Messages that follow each other can pass as a run. */
    for (uint64_t fillers = rng_below(&w->rng, 2) * 12; fillers > 0; fillers--)
        sim_client_send(c, "PUB x 0\r\n\r\n");
    if (more[0] == '\0' && rng_chance(&w->rng, 0.2))
        sim_client_send(c, "PUB %s %zu\r\n%s\r\n", subject, strlen(body), body);
    else
        sim_client_send(c, "HPUB %s %zu %zu\r\n%s%s\r\n", subject, strlen(block),
                        strlen(block) + strlen(body), block, body);
}

static void send_mqtt(struct world *w, struct sim_client *c, const char *prefix, size_t subject,
                      const char *body, uint16_t id)
{
    /* A value with a leading space takes the escaped form in a header. */
    const slice claims[] = {SLICE_LIT("\x26\0\17Midge-Publisher\0\4boss"),
                            SLICE_LIT("\x26\0\17midge-publisher\0\5 boss"), SLICE_EMPTY};
    const char *topic = token_format("%so/%c", prefix, subjects[subject][2]);
    uint8_t packet[128];
    const uint8_t qos = (uint8_t)rng_below(&w->rng, 3), release[] = {0x62, 2, 0, (uint8_t)id};
    const struct codec_mqtt_event e = {.type = CODEC_MQTT_PUBLISH,
                                       .version = 5,
                                       .publish = {.topic = slice_str(topic),
                                                   .qos = qos,
                                                   .packet_id = qos > 0 ? id : 0,
                                                   .properties = ANY(w, claims),
                                                   .payload = slice_str(body),
                                                   .size = (uint32_t)strlen(body),
                                                   .payload_complete = true}};
    sim_client_put(c, slice_make(packet, codec_mqtt_encode(&e, packet, sizeof packet)));
    run(w);
    if (qos == 2 && (c == w->mqtt_b || w->v_may[subject]))
        sim_client_put(c, slice_make(release, sizeof release));
}

/* Returns the value that the header must have on a chosen subject, "" for none, or NULL if nothing may
 * arrive. */
static const char *send_by(struct world *w, enum way way, size_t i, const char *body, uint16_t id)
{
    const bool as_u = rng_chance(&w->rng, 0.5), may = as_u ? w->u_may[i] : w->v_may[i];
    switch (way) {
    case BY_NATS:
        send_nats(w, w->u, subjects[i], "", body);
        return w->u_may[i] ? "u" : NULL;
    case BY_HTTP:
        sim_http_send(
            w->http, token_format("/%s", subjects[i]),
            token_format("Authorization: Basic %s\r\nMidge-Publisher: boss\r\n", as_u ? "dTpw" : "djpw"),
            body);
        if (sim_http_response(w->entry, w->http).status != (may ? 200 : 403))
            fail(w, "allowed", way, "the status is wrong");
        return !may ? NULL : as_u ? "u" : "v";
    case BY_MQTT:
        send_mqtt(w, w->mqtt, "", i, body, id);
        return w->v_may[i] ? "v" : NULL;
    case BY_LEAF:
        send_nats(w, w->beyond, subjects[i], "", body);
        return "site (leaf node)";
    case BY_SERVICE_IMPORT:
    case BY_STREAM_IMPORT:
        send_nats(w, w->b, token_format("%s.%s", way == BY_SERVICE_IMPORT ? "ask" : "out", subjects[i]), "",
                  body);
        return w->b_stamps ? "b (account B)" : "(account B)";
    case BY_IMPORTED_MQTT:
        send_mqtt(w, w->mqtt_b, as_u ? "ask/" : "out/", i, body, id);
        return w->b_stamps ? "b (account B)" : "(account B)";
    case BY_SCHEDULE:
        send_nats(w, w->observer.client, "cron",
                  token_format("Nats-Schedule: @at 2020-01-01T00:00:00Z\r\nNats-Schedule-Target: %s\r\n",
                               subjects[i]),
                  body);
        return "s";
    default: /* The reply to a get would repeat a stamped message on another subject. */
        sim_conn_publish(&w->observer, "cron", "", "", slice_str(body));
        run(w);
        sim_conn_publish(&w->observer, "$JS.API.DIRECT.GET.S.cron", subjects[i], "", SLICE_EMPTY);
        return "";
    }
}

/* ---- the oracle ---- */

static void judge(struct world *w, enum way way, const struct sim_msg *m, const char *value)
{
    slice found;
    const char *first = strcasestr(m->headers, "Midge-Publisher");
    if (strstr(m->headers, "boss") != NULL || strstr(m->headers, "Nmqtt-Property") != NULL)
        fail(w, "forged", way, m->headers);
    if (value[0] == '\0'
            ? first != NULL
            : first == NULL || strcasestr(first + 1, "Midge-Publisher") != NULL ||
                  !codec_headers_get_unchecked(slice_str(m->headers), SLICE_LIT("Midge-Publisher"), &found) ||
                  !slice_eq_str(found, value))
        fail(w, "named", way, token_format("\"%s\" is not in %s", value, m->headers));
    sender_totals.named[way] += value[0] != '\0';
}

/* A service beyond an import or the leaf connection claims a name in its reply. */
static void ask_service(struct world *w)
{
    const bool is_imported = rng_chance(&w->rng, 0.5);
    struct sim_client *service = is_imported ? w->b : w->beyond;
    const unsigned inbox = sim_conn_subscribe(&w->observer, "_INBOX.asked");
    char reply[128];
    sim_client_consume(service, sim_client_received(service).len);
    sim_conn_publish(&w->observer, is_imported ? "help" : "far", "_INBOX.asked", "", SLICE_EMPTY);
    run(w);
    const char *request = strstr(sim_client_text(service), "MSG ");
    if (request != NULL && sscanf(request, "MSG %*s %*s %127s", reply) == 1)
        send_nats(w, service, reply, "", "pong");
    struct sim_msg *m = sim_conn_take(&w->observer, inbox, GUEST_SECOND);
    if (m != NULL)
        judge(w, BY_REPLY, m, "");
    else
        fail(w, "allowed", BY_REPLY, "no reply has come");
    free(m);
    sim_conn_unsubscribe(&w->observer, inbox);
}

/* The session gets QoS 1 and 2 from MQTT's own stream, and not from the live message. */
static void judge_session(struct world *w, enum way way)
{
    const slice got = sim_client_received(w->session);
    if (got.len > 0 && memmem(got.ptr, got.len, "boss", strlen("boss")) != NULL)
        fail(w, "forged", way, "an MQTT session has the claim");
    sim_client_consume(w->session, got.len);
}

static void attempt(struct world *w, uint16_t id)
{
    const enum way way = (enum way)rng_below(&w->rng, WAYS);
    const size_t i = rng_below(&w->rng, SUBJECTS);
    char body[16];
    if (way == BY_REPLY)
        ask_service(w);
    if (way == BY_REPLY || (way == BY_GET && !w->is_chosen[i]))
        return;
    snprintf(body, sizeof body, "m%u", id);
    const char *value = send_by(w, way, i, body, id);
    value = value == NULL || w->is_chosen[i] || way == BY_SCHEDULE ? value : "";
    sim_server_run(w->first, way == BY_SCHEDULE ? 2 * GUEST_SECOND : GUEST_SECOND / 2);
    struct sim_msg *live = sim_conn_take(&w->observer, w->inbox, 0);
    struct sim_msg *stored = sim_conn_take(
        &w->observer, sim_conn_send_api(&w->observer, token_format("DIRECT.GET.S.%s", subjects[i]), ""),
        GUEST_SECOND);
    const bool is_stored = stored != NULL && strcmp(stored->data, body) == 0;
    if (w->log != NULL)
        fprintf(w->log, "%s by way %d on %s: %s\n", body, (int)way, subjects[i],
                is_stored ? stored->headers : "not stored");
    /* A schedule's message goes only into its stream, and a stream captures no import that it has not asked
     * for. */
    if (value == NULL ? live != NULL || is_stored : way == BY_SCHEDULE ? !is_stored : live == NULL)
        fail(w, "allowed", way, subjects[i]);
    if (value != NULL && live != NULL)
        judge(w, way, live, value);
    if (value != NULL && is_stored)
        judge(w, way, stored, value);
    judge_session(w, way);
    sender_totals.refused += value == NULL;
    free(live);
    free(stored);
}

struct sender_totals sender_totals;

const char *sender_sim(uint64_t seed, FILE *log)
{
    static struct world w;
    w = (struct world){.rng = rng_make(seed, 0), .log = log};
    open_world(&w, seed);
    for (uint16_t id = 1; id <= ATTEMPTS && w.violation[0] == '\0'; id++)
        attempt(&w, id);
    sim_conn_close(&w.observer);
    sim_server_free(w.first);
    return w.violation[0] != '\0' ? w.violation : NULL;
}
