/* Whole simulated servers, driven by a script through every kind of connection. No real socket is opened.
 *
 * The first byte of the input chooses one of the `worlds`. Each step starts with "\n@", and then has the
 * letter of one of the `endpoints`, a verb and a text (script.h):
 *
 *     @a TEXT   send the text                      @a.   close the connection
 *     @a:TEXT   send a message, with its sizes     @a_   stop reading, or start again
 *     @a;TEXT   the same, without running the world before the next step
 *     @wzTEXT   the same, in a compressed frame    @w!TEXT   send the text outside any WebSocket frame
 *
 * The first step with a letter opens its connection and completes the handshake. A capital letter leaves the
 * handshake to the script. Four steps concern the world: "@+N" lets 2^N times 10 ms pass, "@#" restarts the
 * first server, "@*" kills and restarts it, and "@=" reloads it with other limits.
 *
 * Besides crashes, hangs and leaks, an input fails when
 *
 * - a server sends a client bytes that are not the client protocol;
 * - a message reaches an account that the script has no right to;
 * - a server cannot restart on its own files, or does not serve a new client at the end.
 *
 * With LOG set in the environment, the servers' logs and all replies are printed. */
#include "fuzz.h"
#include "script.h"
#include "server/server_private.h"
#include "sim/sim_bytes.h"

#include <ctype.h>
#include <midge/client.h>

#define MS INT64_C(1000000)

enum { STEPS_MAX = 64, EVENTS_MAX = 50000, CONFIG_MAX = 4096, SERVERS_MAX = 2 };

/* ---- worlds ---- */

static const char common[] =
    "server_name: s%u, listen: \"10.0.0.%u:4222\", http: \"10.0.0.%u:8222\"\n"
    "max_payload: %s, max_pending: 256KB, trace: %s, system_account: SYS, no_auth_user: a\n"
    "websocket { listen: \"10.0.0.%u:8080\", no_tls: true, compression: true, user_cookie: u, pass_cookie: p "
    "}\n"
    "accounts {\n"
    "  SYS { users: [{user: s, password: s}] }\n"
    "  BYSTANDER { users: [{user: bystander, password: \"never in a script\"}] }\n"
    "  A { %s users: [{user: a, password: a}]\n"
    "      mappings { \"map.*.*\": \"to.{{partition(3,1)}}.$2\" }\n"
    "      exports: [{stream: \"out.>\"}, {service: \"ask.*\", latency: {sampling: headers, subject: lat}},\n"
    "                {service: \"$JS.API.>\", response_type: stream}] }\n"
    "  B { users: [{user: b, password: b, permissions: {publish: {allow: \">\", deny: \"no.>\"},\n"
    "               subscribe: {deny: [\"no.>\", \"in.out.x q\"]}, allow_responses: true}}]\n"
    "      imports: [{stream: {account: A, subject: \"out.>\"}, prefix: in},\n"
    "                {service: {account: A, subject: \"ask.*\"}, share: true},\n"
    "                {service: {account: A, subject: \"$JS.API.>\"}, to: \"JS.>\"}] }\n"
    "}\n";

#define JETSTREAM "jetstream { store_dir: \"/data\", max_mem: 16M, max_file: 64M }\n"
#define MQTT      "mqtt { listen: \"10.0.0.1:1883\", ack_wait: \"1s\" }\n"
#define HUB       "leafnodes { listen: \"10.0.0.1:7422\", authorization { account: A } }\n"
#define CLUSTER(n, routes) \
    "cluster { name: c, listen: \"10.0.0." n ":6222\", pool_size: -1, routes: [" routes "] }\n"
#define GATEWAY                                     \
    "gateway { name: c, listen: \"10.0.0.1:7222\"," \
    " gateways: [{name: g, url: \"nats://10.0.1.1:7222\"}] }\n"
#define REMOTES                                                                          \
    "leafnodes { reconnect: 1, remotes: [{account: A, url: \"nats://10.0.1.1:7422\"},\n" \
    "  {account: A, url: \"ws://10.0.1.1:8080\", ws_compression: true},\n"               \
    "  {account: B, url: \"ws://hub:80\", proxy: {url: \"http://10.0.1.1:3128\"}}] }\n"

static const struct world {
    bool jetstream;
    const char *servers[SERVERS_MAX];
} worlds[] = {
    {true, {JETSTREAM MQTT HUB}},
    {false, {CLUSTER("1", "") GATEWAY HUB}},
    {false, {REMOTES}},
    {true,
     {JETSTREAM MQTT HUB CLUSTER("1", "\"nats://10.0.0.2:6222\""),
      JETSTREAM CLUSTER("2", "\"nats://10.0.0.1:6222\"")}},
};

/* ---- connections ---- */

enum trait {
    CLIENT = 1,    /* The server's bytes are in the client protocol. */
    BINARY = 2,    /* The text is MQTT. */
    WEBSOCKET = 4, /* The text goes into frames. */
    DIALED = 8,    /* The server opens the connection. */
    TRUSTED = 16,  /* The peer may reach every account. */
};

#define LOGIN(user)                                                                            \
    "CONNECT {\"user\":\"" user "\",\"pass\":\"" user "\",\"verbose\":false,\"headers\":true," \
    "\"no_responders\":true,\"protocol\":1}\nSUB _I.> 0\n"
#define UPGRADE(path)                                                           \
    "GET " path " HTTP/1.1\nHost: h\nUpgrade: websocket\nConnection: Upgrade\n" \
    "Sec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\nSec-WebSocket-Version: 13\n"  \
    "Sec-WebSocket-Extensions: permessage-deflate\n\n"
#define UPGRADED                                                                  \
    "HTTP/1.1 101 Switching Protocols\nUpgrade: websocket\nConnection: Upgrade\n" \
    "Sec-WebSocket-Accept: ~K\n"                                                  \
    "Sec-WebSocket-Extensions: permessage-deflate; server_no_context_takeover; "  \
    "client_no_context_takeover\n\n"
#define INFO(id, more)                                                                              \
    "INFO {\"server_id\":\"" id "\",\"server_name\":\"" id "\",\"version\":\"2.15.0\",\"proto\":3," \
    "\"headers\":true,\"max_payload\":65536," more "}\n"
#define LEAF_LOGIN   "CONNECT {\"name\":\"l\",\"cluster\":\"l\",\"headers\":true}\n"
#define HUB_INFO     INFO("hub", "\"client_id\":1,\"leafnode_urls\":[\"10.0.1.1:7422\"]")
#define GATEWAY_INFO INFO("g", "\"gateway\":\"g\",\"gateway_nrp\":true")

static const struct endpoint {
    char letter;
    uint16_t port;
    unsigned traits;
    const char *upgrade, *login; /* the handshake: outside frames, and then inside */
} endpoints[] = {
    {'a', 4222, CLIENT, "", LOGIN("a")},
    {'c', 4222, CLIENT, "", LOGIN("a")}, /* at the last server of the world */
    {'b', 4222, CLIENT, "", LOGIN("b")},
    {'s', 4222, CLIENT | TRUSTED, "", LOGIN("s")},
    {'m', 1883, BINARY, "", "~10[(MQTT)~04~00~00~3c(m)]"},
    {'n', 1883, BINARY, "", "~10[(MQTT)~05~00~00~3c[~11~00~00~00~05~22~00~04](n)]"},
    {'w', 8080, WEBSOCKET, UPGRADE("/"), LOGIN("a")},
    {'x', 8080, WEBSOCKET | BINARY, UPGRADE("/mqtt"), "~10[(MQTT)~05~02~00~3c[](x)]"},
    {'y', 8080, WEBSOCKET, UPGRADE("/leafnode"), LEAF_LOGIN},
    {'h', 8222, 0, "", ""},
    {'l', 7422, 0, "", LEAF_LOGIN},
    {'r', 6222, TRUSTED, "",
     "CONNECT {\"name\":\"r\",\"cluster\":\"c\",\"headers\":true}\n" INFO("r",
                                                                          "\"cluster\":\"c\",\"lnoc\":true")},
    {'g', 7222, TRUSTED, "", "CONNECT {\"name\":\"g\",\"gateway\":\"g\"}\n" GATEWAY_INFO},
    {'o', 7222, DIALED | TRUSTED, "", GATEWAY_INFO},
    {'u', 7422, DIALED, "", HUB_INFO},
    {'v', 8080, DIALED | WEBSOCKET, UPGRADED, HUB_INFO},
    {'p', 3128, DIALED | WEBSOCKET, "HTTP/1.1 200 OK\n\n", ""},
};
enum { ENDPOINTS = sizeof endpoints / sizeof endpoints[0] };

struct connection {
    struct sim_client *peer; /* NULL: not opened */
    struct script_values values;
    struct codec_server parser;
    bool paused;
};

struct run {
    const struct world *world;
    struct sim_server *servers[SERVERS_MAX];
    unsigned server_count;
    struct connection connections[ENDPOINTS];
    struct sim_client *bystander;
    bool trusted, reloaded, logs;
    uint64_t events_end;        /* The world runs no further for the script. */
    struct sim_client *awaited; /* The world runs until a server has connected to it. */
};

static const char *config_of(const struct run *r, unsigned server, char text[CONFIG_MAX])
{
    unsigned n = server + 1;
    int len = snprintf(text, CONFIG_MAX, common, n, n, n, r->reloaded ? "8KB" : "64KB",
                       r->reloaded ? "true" : "false", n, r->world->jetstream ? "jetstream: enabled," : "");
    snprintf(text + len, CONFIG_MAX - (size_t)len, "%s", r->world->servers[server]);
    return text;
}

/* ---- running ---- */

/* Consumes the complete events of the client protocol, and returns their size. */
static size_t check_client_protocol(struct connection *c, slice received)
{
    struct codec_server_event event;
    slice rest = received;
    enum codec_rc rc;
    while ((rc = codec_server_next(&c->parser, &rest, &event)) == CODEC_EVENT)
        ;
    fuzz_check(rc == CODEC_MORE);
    return received.len - rest.len;
}

static void receive(struct run *r, size_t i)
{
    struct connection *c = &r->connections[i];
    slice received = sim_client_received(c->peer);
    if (r->logs && received.len > 0) {
        printf("%c < ", endpoints[i].letter);
        fwrite(received.ptr, 1, received.len, stdout);
        putchar('\n');
        fflush(stdout);
    }
    script_observe(&c->values, received);
    sim_client_consume(c->peer,
                       endpoints[i].traits & CLIENT ? check_client_protocol(c, received) : received.len);
}

static bool must_stop(void *ctx)
{
    const struct run *r = ctx;
    return sched_steps(sim_server_sched(r->servers[0])) >= r->events_end ||
           (r->awaited != NULL && sim_client_is_open(r->awaited));
}

static void pass(struct run *r, int64_t ns)
{
    struct sched *sched = sim_server_sched(r->servers[0]);
    int64_t end = sched_now(sched) + ns;
    if (!sim_run_until(sim_server_world(r->servers[0]), must_stop, r, ns))
        sim_server_run(r->servers[0], end - sched_now(sched));
    for (size_t i = 0; i < ENDPOINTS; i++) {
        if (r->connections[i].peer != NULL)
            receive(r, i);
    }
}

static void send_text(struct run *r, size_t i, uint8_t verb, slice text)
{
    struct connection *c = &r->connections[i];
    unsigned traits = endpoints[i].traits;
    struct byte_buf bytes = {0}, frame = {0};
    c->values.server_id = sim_server_core(r->servers[0])->identity.id;
    if (!(traits & BINARY) && (verb == ':' || verb == ';' || verb == 'z'))
        script_message(text, &c->values, &bytes);
    else
        script_expand(text, traits & BINARY && verb != '!', &c->values, &bytes);
    if (!(traits & BINARY) && verb == ' ' && text.len > 0 && text.ptr[text.len - 1] != '\n')
        buf_bytes(&bytes, "\r\n", 2);
    bool framed = traits & WEBSOCKET && verb != '!';
    if (framed)
        script_frame(buf_view(&bytes), !(traits & DIALED), verb == 'z', &frame);
    sim_client_put(c->peer, buf_view(framed ? &frame : &bytes));
    buf_free(&bytes);
    buf_free(&frame);
    if (verb != ';')
        pass(r, 20 * MS);
}

static void open_connection(struct run *r, size_t i, bool handshake)
{
    const struct endpoint *e = &endpoints[i];
    struct sim_server *server = r->servers[e->letter == 'c' ? r->server_count - 1 : 0];
    struct connection *c = &r->connections[i];
    *c = (struct connection){.peer = (e->traits & DIALED ? sim_peer_accept : sim_peer_new)(server, e->port)};
    codec_server_init(&c->parser);
    /* A script may log in as the system user on any client connection that it opens itself. */
    r->trusted |= e->traits & TRUSTED || !handshake;
    if (e->traits & DIALED) {
        r->awaited = c->peer;
        pass(r, 3000 * MS);
        r->awaited = NULL;
    }
    pass(r, 10 * MS);
    if (handshake && e->upgrade[0] != '\0')
        send_text(r, i, '!', slice_str(e->upgrade));
    if (handshake && e->login[0] != '\0')
        send_text(r, i, ' ', slice_str(e->login));
}

static void connection_step(struct run *r, size_t i, bool handshake, slice step)
{
    struct connection *c = &r->connections[i];
    if (c->peer == NULL || sim_client_is_closed(c->peer))
        open_connection(r, i, handshake);
    if (step.ptr[1] == '.') {
        sim_client_close(c->peer);
        c->peer = NULL;
        pass(r, 20 * MS);
    } else if (step.ptr[1] == '_') {
        sim_client_pause(c->peer, c->paused = !c->paused);
    } else {
        send_text(r, i, step.ptr[1], slice_from(step, 2));
    }
}

/* ---- the world ---- */

static struct sim_client *connect_bystander(struct run *r)
{
    struct sim_client *c = sim_client_new(r->servers[0], false);
    sim_client_send(c, "CONNECT {\"user\":\"bystander\",\"pass\":\"never in a script\",\"verbose\":false}\r\n"
                       "SUB > 1\r\n");
    sim_client_sync(c);
    return c;
}

static void await_meta_leader(struct run *r)
{
    struct sim_client *c = sim_client_new(r->servers[0], true);
    sim_client_send(c, "SUB _A.* 1\r\n");
    fuzz_check(sim_client_ask(c, "$JS.API.STREAM.NAMES", "", "\"limit\":1024", 60, 250 * MS) >= 0);
    sim_client_close(c);
}

static void restart(struct run *r, enum sim_end how)
{
    char config[CONFIG_MAX];
    if (how == SIM_END_STOP) {
        server_end(sim_server_core(r->servers[0]));
        pass(r, 100 * MS);
    }
    sim_server_end(r->servers[0], how);
    for (size_t i = 0; i < ENDPOINTS; i++) {
        if (r->connections[i].peer != NULL)
            sim_client_close(r->connections[i].peer);
        r->connections[i].peer = NULL;
    }
    sim_server_again(r->servers[0], config_of(r, 0, config));
    pass(r, 20 * MS);
}

static void run_step(struct run *r, slice step)
{
    char config[CONFIG_MAX];
    uint8_t c = step.len > 0 ? step.ptr[0] : 0;
    if (r->logs)
        printf("@%.*s\n", LOG_SLICE(step));
    if (c == '#' || c == '*') {
        restart(r, c == '#' ? SIM_END_STOP : SIM_END_KILL);
    } else if (c == '=') {
        r->reloaded = !r->reloaded;
        fuzz_check(sim_server_reload(r->servers[0], config_of(r, 0, config)));
        pass(r, 20 * MS);
    } else if (c == '+' && step.len > 1 && isdigit(step.ptr[1])) {
        pass(r, 10 * MS << (step.ptr[1] - '0'));
    }
    for (size_t i = 0; i < ENDPOINTS && step.len > 1; i++) {
        if (endpoints[i].letter == tolower(c))
            connection_step(r, i, islower(c), step);
    }
}

static void begin(struct run *r)
{
    char config[CONFIG_MAX];
    r->servers[r->server_count++] = sim_server_with_disk(1, 2, config_of(r, 0, config));
    if (r->logs)
        sim_server_log(r->servers[0], stdout);
    if (r->world->servers[1] != NULL) {
        r->servers[r->server_count++] = sim_server_beside(r->servers[0], 1, config_of(r, 1, config));
        await_meta_leader(r);
    }
    r->bystander = connect_bystander(r);
    r->events_end = sched_steps(sim_server_sched(r->servers[0])) + EVENTS_MAX;
}

static void end(struct run *r)
{
    pass(r, 50 * MS);
    fuzz_check(r->trusted || strstr(sim_client_text(r->bystander), "MSG ") == NULL);
    struct sim_client *c = connect_bystander(r);
    sim_client_send(c, "PUB alive 0\r\n\r\n");
    sim_client_expect(c, "MSG alive 1 0\r\n");
    sim_server_free(r->servers[0]);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size == 0)
        return 0;
    struct run r = {.world = &worlds[data[0] % (sizeof worlds / sizeof worlds[0])],
                    .logs = getenv("LOG") != NULL};
    const uint8_t *last = data + size - (data[size - 1] == '\n'), *at = memmem(data, size, "\n@", 2);
    begin(&r);
    for (unsigned steps = 0; at != NULL && steps < STEPS_MAX && !must_stop(&r); steps++) {
        const uint8_t *from = at + 2;
        at = memmem(from, (size_t)(last - from), "\n@", 2);
        run_step(&r, slice_make(from, (size_t)((at != NULL ? at : last) - from)));
    }
    end(&r);
    return 0;
}
