#include "simulations/mqtt/mqtt_slow_sim.h"

#include "sim/sim_bytes.h"

#include <midge/mqtt.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#define SECOND     INT64_C(1000000000)
#define STEP       (SECOND / 10)
#define SPARED_FOR (30 * SECOND) /* A subscriber that is behind for less loses nothing. */
#define GIVES_WAY  (45 * SECOND) /* By then it has begun to drop. */

enum { SERVERS_MAX = 3, MQTT_PORT = 1883, HTTP_PORT = 8222, MESSAGES_MAX = 32768, SIZE_MAX_DRAWN = 4000 };
enum { WINDOW = 8, OVERHEAD = 80 /* bytes of a stored message beside its payload */ };

enum holder { QUEUE, GROUP, CONSUMERS, HOLDERS };
enum fault { NO_FAULT, RECONNECT, STEP_DOWN, CRASH, FAULTS };
enum role { METER, FAST, SLOW, ROLES };
static const char *const names[ROLES] = {"meter", "fast", "slow"};

struct device {
    unsigned server;
    bool greeted, subscribed, may_be_closed;
    int64_t pace, next_at; /* between two messages that it handles, or 0; and when the next is due */
    unsigned newest;
    struct sim_client *conn;
    struct codec_mqtt parser;
    bool got[MESSAGES_MAX];
};

struct world {
    enum holder holder;
    enum fault fault;
    unsigned count, limit, size, window;
    struct sched *sched;
    struct sim_server *servers[SERVERS_MAX];
    char configs[SERVERS_MAX][512];
    struct device devices[ROLES];
    bool is_metering, may_reorder;
    unsigned sent, confirmed; /* the meter's numbers, which are its packet ids */
};

static char violation[512];

__attribute__((format(printf, 2, 3))) static void violate(const struct world *w, const char *format, ...)
{
    static const char *const holders[] = {"a queue", "a group", "consumers"}, *const faults[] = {
                                                                                  "no fault", "a reconnect",
                                                                                  "a step-down", "a crash"};
    va_list args;
    if (violation[0] != '\0')
        return;
    int n = snprintf(violation, sizeof violation, "%s on %u servers with %s, at %.2f s: ", holders[w->holder],
                     w->count, faults[w->fault], (double)sched_now(w->sched) / 1e9);
    va_start(args, format);
    vsnprintf(violation + n, sizeof violation - (size_t)n, format, args);
    va_end(args);
}

/* ---- devices ---- */

static void put(struct device *d, struct codec_mqtt_event e)
{
    uint8_t bytes[SIZE_MAX_DRAWN + 64];
    e.version = 4;
    sim_client_put(d->conn, slice_make(bytes, codec_mqtt_encode(&e, bytes, sizeof bytes)));
}

static void put_reading(struct world *w, unsigned number)
{
    char text[SIZE_MAX_DRAWN + 1];
    snprintf(text, sizeof text, "%-*u", (int)w->size, number);
    put(&w->devices[METER], (struct codec_mqtt_event){.type = CODEC_MQTT_PUBLISH,
                                                      .publish = {.qos = 1,
                                                                  .packet_id = (uint16_t)number,
                                                                  .topic = SLICE_LIT("t"),
                                                                  .payload = slice_str(text),
                                                                  .size = w->size,
                                                                  .payload_complete = true}});
}

static void hang_up(struct device *d)
{
    if (d->conn != NULL)
        sim_client_close(d->conn);
    d->conn = NULL;
    d->greeted = false;
}

static void dial(struct world *w, enum role role)
{
    struct device *d = &w->devices[role];
    d->conn = sim_peer_new(w->servers[d->server], MQTT_PORT);
    codec_mqtt_init(&d->parser, CODEC_MQTT_FROM_SERVER);
    d->parser.version = 4;
    put(d, (struct codec_mqtt_event){.type = CODEC_MQTT_CONNECT,
                                     .connect = {.level = 4, .client_id = slice_str(names[role])}});
    if (role != METER && !d->subscribed)
        sim_client_put(d->conn, role == SLOW && w->holder == GROUP
                                    ? SLICE_LIT("\x82\x0f\0\1\0\x0a$share/g/t\1")
                                    : SLICE_LIT("\x82\6\0\1\0\1t\1"));
}

static void on_reading(struct world *w, enum role role, const struct codec_mqtt_publish *p)
{
    struct device *d = &w->devices[role];
    unsigned n = (unsigned)strtoul((const char *)p->payload.ptr, NULL, 10) % MESSAGES_MAX;
    if (n < d->newest && !d->got[n] && !w->may_reorder)
        violate(w, "the %s one got message %u after %u", names[role], n, d->newest);
    d->got[n] = true;
    d->newest = n > d->newest ? n : d->newest;
    d->next_at = (d->next_at > sched_now(w->sched) - STEP ? d->next_at : sched_now(w->sched)) + d->pace;
    put(d, (struct codec_mqtt_event){.type = CODEC_MQTT_PUBACK, .ack = {.packet_id = p->packet_id}});
}

static void on_event(struct world *w, enum role role, const struct codec_mqtt_event *e)
{
    if (e->type == CODEC_MQTT_CONNACK && e->connack.reason == 0) {
        w->devices[role].greeted = true;
        for (unsigned n = w->confirmed + 1; role == METER && n <= w->sent; n++)
            put_reading(w, n);
    } else if (e->type == CODEC_MQTT_SUBACK) {
        w->devices[role].subscribed = e->codes.codes.ptr[0] == 1;
    } else if (e->type == CODEC_MQTT_PUBLISH) {
        on_reading(w, role, &e->publish);
    } else if (e->type == CODEC_MQTT_PUBACK) {
        w->confirmed = e->ack.packet_id;
    }
}

static void serve(struct world *w, enum role role)
{
    struct device *d = &w->devices[role];
    struct codec_mqtt_event e;
    int64_t now = sched_now(w->sched);
    if (d->conn == NULL && now >= d->next_at)
        dial(w, role);
    while (d->conn != NULL && (role == METER || now >= d->next_at)) {
        slice all = sim_client_received(d->conn), rest = all;
        struct codec_mqtt parser = d->parser;
        if (codec_mqtt_next(&parser, &rest, &e) != CODEC_EVENT ||
            (e.type == CODEC_MQTT_PUBLISH && !e.publish.payload_complete))
            break;
        d->parser = parser;
        on_event(w, role, &e);
        sim_client_consume(d->conn, all.len - rest.len);
    }
    if (d->conn == NULL || !sim_client_is_closed(d->conn))
        return;
    if (!d->may_be_closed)
        violate(w, "server %u has closed the %s one", d->server + 1, names[role]);
    hang_up(d);
    d->next_at = now + SECOND;
}

static void step(struct world *w)
{
    struct device *meter = &w->devices[METER];
    sim_server_run(w->servers[0], STEP);
    for (enum role role = METER; role < ROLES; role++)
        serve(w, role);
    int64_t now = sched_now(w->sched);
    for (; w->is_metering && meter->greeted && meter->next_at <= now && w->sent - w->confirmed < WINDOW &&
           w->sent + 1 < MESSAGES_MAX;
         meter->next_at = (meter->next_at > now - STEP ? meter->next_at : now - STEP) + meter->pace)
        put_reading(w, ++w->sent);
}

static void pass(struct world *w, int64_t ns)
{
    for (int64_t end = sched_now(w->sched) + ns; sched_now(w->sched) < end && violation[0] == '\0';)
        step(w);
}

#define AWAIT(w, condition)                                                                                 \
    for (int64_t end = sched_now((w)->sched) + 600 * SECOND; !(condition) && violation[0] == '\0'; step(w)) \
        if (sched_now((w)->sched) > end)                                                                    \
    violate(w, "this does not come true: %s", #condition)

/* ---- observations ---- */

static unsigned count_drops(struct world *w)
{
    static const char key[] = "\"midge_mqtt_dropped_msgs\":";
    unsigned sum = 0;
    for (unsigned i = 0; i < w->count; i++) {
        struct sim_client *c = sim_peer_new(w->servers[i], HTTP_PORT);
        sim_client_send(c, "GET /varz HTTP/1.0\r\n\r\n");
        sim_server_run(w->servers[0], STEP);
        const char *at = strstr(sim_client_text(c), key);
        sum += at == NULL ? 0 : (unsigned)strtoul(at + sizeof key - 1, NULL, 10);
        sim_client_close(c);
    }
    return sum;
}

static unsigned count_missed(const struct world *w, enum role role)
{
    unsigned missed = 0;
    for (unsigned n = 1; n <= w->confirmed; n++)
        missed += !w->devices[role].got[n];
    return missed;
}

static bool api_says(struct world *w, const char *subject, const char *wanted)
{
    struct sim_client *c = sim_client_new(w->servers[0], true);
    sim_client_send(c, "SUB _A.* 1\r\n");
    bool said = sim_client_ask(c, subject, "", wanted, 2, STEP) >= 0;
    sim_client_close(c);
    return said;
}

/* ---- the scenario ---- */

/* A new leader cannot know for how long a subscriber has been behind, so the meter may have to wait. A
 * group's message comes late if it was in flight. */
static void inject_fault(struct world *w)
{
    unsigned victim = (unsigned)sched_below(w->sched, w->count);
    if (w->fault == NO_FAULT)
        return;
    w->devices[METER].may_be_closed = true;
    w->may_reorder = w->holder == GROUP;
    if (w->fault == RECONNECT) {
        hang_up(&w->devices[SLOW]);
        w->devices[SLOW].server = victim;
    } else if (w->fault == STEP_DOWN) {
        if (!api_says(w, "$JS.API.STREAM.LEADER.STEPDOWN.$MQTT_msgs", "stepdown_response"))
            violate(w, "a step-down got no reply");
    } else {
        sim_server_end(w->servers[victim], SIM_END_KILL);
        sim_server_again(w->servers[victim], w->configs[victim]);
        for (struct device *d = w->devices; d < w->devices + ROLES; d++) {
            if (d->server == victim)
                hang_up(d);
        }
    }
}

/* Returns after how long the store is nearly full. */
static int64_t draw_paces(struct world *w)
{
    struct device *meter = &w->devices[METER], *slow = &w->devices[SLOW];
    int64_t full_after = (int64_t)(15 + sched_below(w->sched, 55)) * SECOND;
    int64_t slowness = 3 + (int64_t)sched_below(w->sched, 20),
            backlog = w->limit / 10 * 9 / (w->size + OVERHEAD);
    meter->pace = full_after / backlog * (slowness - 1) / slowness;
    meter->may_be_closed = full_after < GIVES_WAY;
    slow->pace = meter->pace * slowness;
    return full_after;
}

static void check_end(struct world *w)
{
    char entries[32];
    unsigned missed = count_missed(w, SLOW), dropped = count_drops(w);
    if (count_missed(w, FAST) > 0)
        violate(w, "the fast one has missed %u messages", count_missed(w, FAST));
    if (w->fault == NO_FAULT && missed == 0)
        violate(w, "the slow one has missed nothing");
    if (w->fault != CRASH && missed > dropped) /* A crash resets the counter. */
        violate(w, "the slow one has missed %u messages, and %u are counted", missed, dropped);
    snprintf(entries, sizeof entries, "\"messages\":%d,", w->holder == QUEUE ? 2 : w->holder == GROUP);
    if (!api_says(w, "$JS.API.STREAM.INFO.$MQTT_msgs", entries))
        violate(w, "messages are left in the store");
}

static void greet(struct world *w)
{
    for (struct device *d = w->devices; d < w->devices + ROLES; d++)
        d->server = (unsigned)sched_below(w->sched, w->count);
    AWAIT(w, w->devices[METER].greeted && w->devices[FAST].subscribed && w->devices[SLOW].subscribed);
}

static void play(struct world *w)
{
    struct device *fast = &w->devices[FAST], *slow = &w->devices[SLOW];
    greet(w);
    pass(w, (int64_t)sched_below(w->sched, 40) * SECOND);
    int64_t full_after = draw_paces(w);
    w->is_metering = true;
    pass(w, SPARED_FOR - 2 * SECOND);
    if (count_drops(w) > 0)
        violate(w, "a subscriber that is only briefly behind has lost messages");
    pass(w, (int64_t)sched_below(w->sched, (uint64_t)full_after));
    inject_fault(w);
    pass(w, GIVES_WAY + (w->fault == NO_FAULT ? SPARED_FOR / 2 : 0));
    w->is_metering = false;
    AWAIT(w, w->confirmed == w->sent);
    slow->pace = slow->next_at = 0;
    AWAIT(w, fast->newest == w->sent && slow->newest == w->sent);
    pass(w, w->fault == NO_FAULT ? 3 * SECOND : 45 * SECOND); /* After a fault, `ack_wait` has to pass. */
    check_end(w);
}

/* Another stream takes all the room that it gets, on one server or on each. */
static void fill_with_other_stream(struct world *w)
{
    struct sim_client *c = sim_client_new(w->servers[0], true);
    char request[64];
    snprintf(request, sizeof request, "{\"name\":\"O\",\"num_replicas\":%u}",
             sched_below(w->sched, 2) == 0 ? 1 : w->count);
    sim_client_send(c, "SUB _A.* 1\r\n");
    if (sim_client_ask(c, "$JS.API.STREAM.CREATE.O", request, "did_create", 5, SECOND) < 0)
        violate(w, "the other stream was not created");
    for (unsigned sent = 0; sent < w->limit + w->limit / 4; sent += w->size) {
        sim_client_send(c, "PUB O %u\r\n%*s\r\n", w->size, (int)w->size, "");
        step(w);
    }
    sim_client_close(c);
}

/* The slow one stands still with a backlog below half of the store, and something else fills the rest. */
static void play_crowded(struct world *w)
{
    struct device *slow = &w->devices[SLOW];
    unsigned backlog = w->limit / 100 * (5 + (unsigned)sched_below(w->sched, 35)) / (w->size + OVERHEAD);
    greet(w);
    slow->next_at = INT64_MAX;
    slow->may_be_closed = w->may_reorder = w->is_metering = true;
    w->devices[METER].pace = STEP;
    AWAIT(w, w->sent >= backlog);
    w->is_metering = false;
    AWAIT(w, w->confirmed == w->sent);
    fill_with_other_stream(w);
    inject_fault(w);
    pass(w, GIVES_WAY);
    if (count_drops(w) > 0)
        violate(w, "another stream has displaced queued messages");
    if (!api_says(w, "$JS.API.STREAM.DELETE.O", "\"success\":true"))
        violate(w, "the other stream was not deleted");
    slow->next_at = 0;
    AWAIT(w, count_missed(w, SLOW) == 0);
}

static const char *configure(struct world *w, unsigned i)
{
    char *text = w->configs[i];
    int n =
        snprintf(text, sizeof w->configs[0],
                 "server_name: s%u\nlisten: \"10.0.0.%u:4222\"\nhttp: \"10.0.0.%u:%d\"\n"
                 "jetstream { store_dir: \"/js\", max_mem: 64M, max_file: %u }\n"
                 "mqtt { listen: \"10.0.0.%u:%d\", max_ack_pending: %u, queues_give_way_to_all: true\n%s }\n",
                 i + 1, i + 1, i + 1, HTTP_PORT, w->limit, i + 1, MQTT_PORT, w->window,
                 w->holder == CONSUMERS ? "session_form: consumers" : "");
    if (w->count > 1)
        snprintf(text + n, sizeof w->configs[0] - (size_t)n,
                 "cluster { name: c, listen: \"10.0.0.%u:6222\", routes: [\"nats://10.0.0.1:6222\", "
                 "\"nats://10.0.0.2:6222\", \"nats://10.0.0.3:6222\"] }\n",
                 i + 1);
    return text;
}

const char *mqtt_slow_sim(uint64_t seed, FILE *log)
{
    static struct world world;
    struct world *w = &world;
    *w = (struct world){.holder = (enum holder)(seed % HOLDERS),
                        .count = seed % 2 == 0 ? SERVERS_MAX : 1,
                        .fault = (enum fault)(seed / 6 % FAULTS),
                        .limit = (1u << 20) + (unsigned)(seed % 5) * (1u << 18),
                        .window = WINDOW + (unsigned)(seed % 7) * 4};
    if (w->fault == STEP_DOWN && w->count == 1)
        w->fault = NO_FAULT;
    violation[0] = '\0';
    w->servers[0] = sim_server_with_disk(seed, 1 + seed / 2 % 2, configure(w, 0));
    if (log != NULL)
        sim_server_log(w->servers[0], log);
    for (unsigned i = 1; i < w->count; i++)
        w->servers[i] = sim_server_beside(w->servers[0], 1 + seed / 2 % 2, configure(w, i));
    w->sched = sim_server_sched(w->servers[0]);
    w->size = SIZE_MAX_DRAWN / 2 + (unsigned)sched_below(w->sched, SIZE_MAX_DRAWN / 2);
    sim_server_run(w->servers[0], 8 * SECOND);
    (seed / 24 % 8 == 5 ? play_crowded : play)(w);
    sim_server_free(w->servers[0]);
    return violation[0] == '\0' ? NULL : violation;
}
