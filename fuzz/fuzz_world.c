/* Whole simulated servers, driven by a script through every kind of connection. No real socket is opened.
 *
 * The first byte of the input, a digit, chooses one of the `worlds`. Each step starts with "\n@", and then
 * has the letter of one of the `endpoints`, a verb and a text (script.h):
 *
 *     @a TEXT   send the text                      @a.   close the connection
 *     @a:TEXT   send a message, with its sizes     @a_   stop reading, or start again
 *     @a;TEXT   the same, without running the world before the next step
 *     @wzTEXT   the same, in a compressed frame    @w!TEXT   send the text outside any frame or TLS
 *
 * The first step with a letter opens its connection and completes the handshake. A capital letter leaves the
 * handshake to the script. The other steps concern the world:
 *
 *     @#N   restart server N, or the first one     @+N      let 2^N times 10 ms pass
 *     @*N   kill and restart it                    @-       begin or end an outage of the tier
 *     @^N   cut its power and restart it           @k:TEXT  let the witness publish; also @k;
 *     @=N   reload it with other limits            @&JSON   push these claims of account b
 *                                                  @%JSON   give b's next login these claims
 *
 * Besides crashes, hangs and leaks, an input fails when
 *
 * - a server sends a client bytes that are not the client protocol;
 * - a message reaches an account that the script has no right to;
 * - a message that was acknowledged to the witness is not served at the end (witness.h);
 * - a server cannot restart on its own files, or does not serve a new client at the end.
 *
 * A peer with the servers' own rights may break the second and third rule, so its script is exempt from them.
 *
 * With LOG set in the environment, the servers' logs and all replies are printed. */
#include "fuzz.h"
#include "script.h"
#include "server/server_private.h"
#include "sim/sim_bucket.h"
#include "sim/sim_bytes.h"
#include "witness.h"
#include "world_keys.h"

#include <ctype.h>
#include <midge/client.h>

#define MS INT64_C(1000000)

enum { STEPS_MAX = 64, EVENTS_MAX = 50000, CONFIG_MAX = 8192, LOGIN_MAX = 1024, SERVERS_MAX = 3 };

/* ---- worlds ---- */

static const char common[] =
    "server_name: s%u, listen: \"10.0.0.%u:4222\", http: \"10.0.0.%u:8222\"\n"
    "max_payload: %s, max_pending: 256KB, trace: %s%s\n"
    "websocket { listen: \"10.0.0.%u:8080\", no_tls: true, compression: true, user_cookie: u, pass_cookie: p "
    "}\n";

static const char accounts[] =
    "system_account: SYS, no_auth_user: a, accounts {\n"
    "  SYS { users: [{user: s, password: s}] }\n"
    "  BYSTANDER { users: [{user: y, password: \"never in a script\"}] }\n"
    "  WITNESS { %s rate_limit {}, users: [{user: k, password: \"never in a script\"}] }\n"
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
#define TIERED \
    "jetstream { store_dir: \"/data\", max_mem: 16M, max_file: 64M, tier { url: \"file:///tier\" } }\n"
#define MQTT "mqtt { listen: \"10.0.0.1:1883\", ack_wait: \"1s\" }\n"
#define HUB  "leafnodes { listen: \"10.0.0.1:7422\", authorization { account: A } }\n"
#define CLUSTER(n, routes) \
    "cluster { name: c, listen: \"10.0.0." n ":6222\", pool_size: -1, routes: [" routes "] }\n"
#define ALL_ROUTES "\"nats://10.0.0.1:6222\", \"nats://10.0.0.2:6222\", \"nats://10.0.0.3:6222\""
#define TLS_CLUSTER(n)                                                        \
    "tls: $KEYS, allow_non_tls: true\ncluster { name: c, listen: \"10.0.0." n \
    ":6222\", pool_size: -1, tls: $KEYS,"                                     \
    " routes: [\"nats://10.0.0.1:6222\"] }\n"
#define GATEWAY                                     \
    "gateway { name: c, listen: \"10.0.0.1:7222\"," \
    " gateways: [{name: g, url: \"nats://10.0.1.1:7222\"}] }\n"
#define REMOTES                                                                          \
    "leafnodes { reconnect: 1, remotes: [{account: A, url: \"nats://10.0.1.1:7422\"},\n" \
    "  {account: A, url: \"ws://10.0.1.1:8080\", ws_compression: true},\n"               \
    "  {account: B, url: \"ws://hub:80\", proxy: {url: \"http://10.0.1.1:3128\"}}] }\n"

enum feature { STREAMS = 1, TIER = 2, OPERATOR = 4, TLS = 8 };

static const struct world {
    unsigned features;
    const char *servers[SERVERS_MAX];
} worlds[] = {
    {STREAMS, {JETSTREAM MQTT HUB}},
    {0, {CLUSTER("1", "") GATEWAY HUB}},
    {0, {REMOTES}},
    {STREAMS,
     {JETSTREAM MQTT HUB CLUSTER("1", "\"nats://10.0.0.2:6222\""),
      JETSTREAM CLUSTER("2", "\"nats://10.0.0.1:6222\"")}},
    {STREAMS | TIER, {TIERED MQTT HUB}},
    {STREAMS | TIER,
     {TIERED MQTT HUB CLUSTER("1", ALL_ROUTES), TIERED CLUSTER("2", ALL_ROUTES),
      TIERED CLUSTER("3", ALL_ROUTES)}},
    {STREAMS | OPERATOR, {JETSTREAM MQTT "leafnodes { listen: \"10.0.0.1:7422\" }\n"}},
    {TLS, {TLS_CLUSTER("1") HUB, TLS_CLUSTER("2")}},
};

/* ---- connections ---- */

enum trait {
    CLIENT = 1,    /* The server's bytes are in the client protocol. */
    BINARY = 2,    /* The text is MQTT. */
    WEBSOCKET = 4, /* The text goes into frames. */
    DIALED = 8,    /* The server opens the connection. */
    TRUSTED = 16,  /* The peer may reach every account. */
    SECURE = 32,   /* The client starts TLS after the INFO. */
};

#define LOGIN(user)                                                                            \
    "CONNECT {\"user\":\"" user "\",\"pass\":\"" user "\",\"verbose\":false,\"headers\":true," \
    "\"no_responders\":true,\"protocol\":1,\"jwt\":\"~J\"}\nSUB _I.> 0\n"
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
#define LEAF_LOGIN   "CONNECT {\"name\":\"l\",\"cluster\":\"l\",\"jwt\":\"~J\",\"headers\":true}\n"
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
    {'t', 4222, CLIENT | SECURE, "", LOGIN("a")},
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
    SSL *tls;                 /* or NULL */
    struct byte_buf received; /* decrypted, and not yet parsed */
    bool checked;             /* The server must send the client protocol. */
    bool paused;
};

struct run {
    const struct world *world;
    struct sim_server *servers[SERVERS_MAX];
    unsigned server_count;
    struct connection connections[ENDPOINTS];
    struct sim_client *bystander;
    struct witness witness; /* It has no server in a world without streams. */
    char witness_login[LOGIN_MAX];
    char *user_b; /* the JWT that the script has asked for, or NULL */
    bool trusted, reloaded, logs;
    uint64_t events_end;        /* The world runs no further for the script. */
    struct sim_client *awaited; /* The world runs until a server has connected to it. */
};

static const char *config_of(const struct run *r, unsigned server, char text[CONFIG_MAX])
{
    unsigned n = server + 1, features = r->world->features;
    const char *streams = features & STREAMS ? "jetstream: enabled," : "", *pem = keys_certificate_file();
    FILE *f = fmemopen(text, CONFIG_MAX, "w");
    fprintf(f, common, n, n, n, r->reloaded ? "8KB" : "64KB", r->reloaded ? "true" : "false",
            r->reloaded ? ", rate_limit {msgs: 40, burst: 4}" : "", n);
    if (features & OPERATOR)
        fputs(keys_operator_config(), f);
    else
        fprintf(f, accounts, streams, streams);
    if (features & TLS)
        fprintf(f, "KEYS { cert_file: \"%s\", key_file: \"%s\", ca_file: \"%s\" }\n", pem, pem, pem);
    fuzz_check(fputs(r->world->servers[server], f) >= 0 && fclose(f) == 0);
    return text;
}

static const char *jwt_of(const struct run *r, char letter)
{
    if (!(r->world->features & OPERATOR))
        return "";
    if (letter == 'b' && r->user_b != NULL)
        return r->user_b;
    return letter == 'b' || letter == 's' ? keys_user(letter) : keys_user('a');
}

/* Returns the credentials of a user that only the harness has. */
static const char *login_of(const struct run *r, char user, char text[LOGIN_MAX])
{
    if (r->world->features & OPERATOR)
        snprintf(text, LOGIN_MAX, "\"jwt\":\"%s\"", keys_user(user));
    else
        snprintf(text, LOGIN_MAX, "\"user\":\"%c\",\"pass\":\"never in a script\"", user);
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

static void put_encrypted(struct connection *c, slice text)
{
    struct byte_buf records = {0};
    keys_tls_send(c->tls, text, &records);
    sim_client_put(c->peer, buf_view(&records));
    buf_free(&records);
}

static void close_connection(struct connection *c)
{
    if (c->peer != NULL)
        sim_client_close(c->peer);
    SSL_free(c->tls);
    buf_free(&c->received);
    *c = (struct connection){.peer = NULL};
}

static void receive(struct run *r, size_t i)
{
    struct connection *c = &r->connections[i];
    slice arrived = sim_client_received(c->peer);
    if (c->tls != NULL) {
        keys_tls_receive(c->tls, arrived, &c->received);
        put_encrypted(c, SLICE_EMPTY);
    } else {
        buf_slice(&c->received, arrived);
    }
    sim_client_consume(c->peer, arrived.len);
    slice received = buf_view(&c->received);
    if (received.len == 0)
        return;
    if (r->logs) {
        printf("%c < ", endpoints[i].letter);
        fwrite(received.ptr, 1, received.len, stdout);
        putchar('\n');
        fflush(stdout);
    }
    script_observe(&c->values, received);
    size_t used = c->checked ? check_client_protocol(c, received) : received.len;
    c->received.len -= used;
    memmove(c->received.ptr, received.ptr + used, c->received.len);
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
    c->values.jwt = jwt_of(r, endpoints[i].letter);
    if (!(traits & BINARY) && (verb == ':' || verb == ';' || verb == 'z'))
        script_message(text, &c->values, &bytes);
    else
        script_expand(text, traits & BINARY && verb != '!', &c->values, &bytes);
    if (!(traits & BINARY) && verb == ' ' && text.len > 0 && text.ptr[text.len - 1] != '\n')
        buf_bytes(&bytes, "\r\n", 2);
    bool framed = traits & WEBSOCKET && verb != '!';
    if (framed)
        script_frame(buf_view(&bytes), !(traits & DIALED), verb == 'z', &frame);
    if (c->tls != NULL && verb != '!')
        put_encrypted(c, buf_view(&bytes));
    else
        sim_client_put(c->peer, buf_view(framed ? &frame : &bytes));
    buf_free(&bytes);
    buf_free(&frame);
    if (verb != ';')
        pass(r, 20 * MS);
}

static struct sim_server *server_of(const struct run *r, const struct endpoint *e)
{
    return r->servers[e->letter == 'c' ? r->server_count - 1 : 0];
}

static void open_connection(struct run *r, size_t i, bool handshake)
{
    const struct endpoint *e = &endpoints[i];
    struct sim_server *server = server_of(r, e);
    struct connection *c = &r->connections[i];
    bool offers_tls = r->world->features & TLS;
    close_connection(c);
    c->peer = (e->traits & DIALED ? sim_peer_accept : sim_peer_new)(server, e->port);
    c->checked =
        e->traits & CLIENT && (handshake || !offers_tls); /* A script's own hello gets TLS records. */
    codec_server_init(&c->parser);
    /* A script may log in as the system user on any client connection that it opens itself. */
    r->trusted |= e->traits & TRUSTED || !handshake;
    if (e->traits & DIALED) {
        r->awaited = c->peer;
        pass(r, 3000 * MS);
        r->awaited = NULL;
    }
    pass(r, 10 * MS);
    if (offers_tls && e->traits & SECURE) {
        c->tls = keys_tls_client();
        put_encrypted(c, SLICE_EMPTY);
        pass(r, 20 * MS);
    }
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
        close_connection(c);
        pass(r, 20 * MS);
    } else if (step.ptr[1] == '_') {
        sim_client_pause(c->peer, c->paused = !c->paused);
    } else {
        send_text(r, i, step.ptr[1], slice_from(step, 2));
    }
}

/* ---- the world ---- */

static struct sim_client *log_in(struct run *r, char user)
{
    char login[LOGIN_MAX];
    struct sim_client *c = sim_client_new(r->servers[0], false);
    sim_client_send(c, "CONNECT {%s,\"verbose\":false}\r\n", login_of(r, user, login));
    return c;
}

static struct sim_client *connect_bystander(struct run *r)
{
    struct sim_client *c = log_in(r, 'y');
    sim_client_send(c, "SUB > 1\r\n");
    sim_client_sync(c);
    return c;
}

static void check_bystander(const struct run *r)
{
    fuzz_check(r->trusted || strstr(sim_client_text(r->bystander), "MSG ") == NULL);
}

static void push_account(struct run *r, slice claims)
{
    char *jwt = keys_sign_account(claims);
    struct sim_client *c = log_in(r, 's');
    sim_client_send(c, "PUB $SYS.REQ.CLAIMS.UPDATE _I.push %zu\r\n%s\r\n", strlen(jwt), jwt);
    pass(r, 50 * MS);
    sim_client_close(c);
    free(jwt);
}

static void restart(struct run *r, unsigned server, enum sim_end how)
{
    char config[CONFIG_MAX];
    if (how == SIM_END_STOP) {
        server_end(sim_server_core(r->servers[server]));
        pass(r, 100 * MS);
    }
    sim_server_end(r->servers[server], how);
    witness_disconnect(&r->witness);
    for (size_t i = 0; i < ENDPOINTS; i++) {
        if (server_of(r, &endpoints[i]) == r->servers[server])
            close_connection(&r->connections[i]);
    }
    sim_server_again(r->servers[server], config_of(r, server, config));
    if (server == 0) {
        check_bystander(r);
        sim_client_close(r->bystander);
        r->bystander = connect_bystander(r);
    }
    if (r->witness.server != NULL)
        witness_publish(&r->witness, SLICE_LIT("after a start"));
    pass(r, 20 * MS);
}

static void run_step(struct run *r, slice step)
{
    char config[CONFIG_MAX];
    uint8_t c = step.len > 0 ? step.ptr[0] : 0, second = step.len > 1 ? step.ptr[1] : 0;
    unsigned server = second > '1' && second <= '0' + r->server_count ? second - (unsigned)'1' : 0;
    if (r->logs)
        printf("@%.*s\n", LOG_SLICE(step));
    if (c == '#' || c == '*' || c == '^') {
        restart(r, server, c == '#' ? SIM_END_STOP : c == '*' ? SIM_END_KILL : SIM_END_POWER);
    } else if (c == '-') {
        sim_server_bucket(r->servers[0])->faults.down ^= true;
    } else if (c == 'k' && r->witness.server != NULL) {
        witness_publish(&r->witness, slice_from(step, 2));
        if (second != ';')
            pass(r, 20 * MS);
    } else if (c == '&' && r->world->features & OPERATOR) {
        push_account(r, slice_from(step, 1));
    } else if (c == '%') {
        free(r->user_b);
        r->user_b = keys_sign_user(slice_from(step, 1));
    } else if (c == '=') {
        r->reloaded = !r->reloaded;
        fuzz_check(sim_server_reload(r->servers[server], config_of(r, server, config)));
        pass(r, 20 * MS);
    } else if (c == '+' && isdigit(second)) {
        pass(r, 10 * MS << (second - '0'));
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
    for (unsigned i = 1; i < SERVERS_MAX && r->world->servers[i] != NULL; i++)
        r->servers[r->server_count++] = sim_server_beside(r->servers[0], 1, config_of(r, i, config));
    if (r->world->features & STREAMS) {
        r->witness.server = r->servers[r->server_count - 1];
        r->witness.login = login_of(r, 'k', r->witness_login);
        witness_begin(&r->witness, r->server_count, r->world->features & TIER);
    }
    r->bystander = connect_bystander(r);
    r->events_end = sched_steps(sim_server_sched(r->servers[0])) + EVENTS_MAX;
}

static void end(struct run *r)
{
    pass(r, 50 * MS);
    check_bystander(r);
    sim_server_bucket(r->servers[0])->faults.down = false;
    if (r->witness.server != NULL && !r->trusted)
        witness_verify(&r->witness);
    struct sim_client *c = connect_bystander(r);
    sim_client_send(c, "PUB alive 0\r\n\r\n");
    sim_client_expect(c, "MSG alive 1 0\r\n");
    sim_server_free(r->servers[0]);
    for (size_t i = 0; i < ENDPOINTS; i++) {
        r->connections[i].peer = NULL; /* The world has freed it. */
        close_connection(&r->connections[i]);
    }
    witness_free(&r->witness);
    free(r->user_b);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size == 0)
        return 0;
    struct run r = {.world = &worlds[(uint8_t)(data[0] - '0') % (sizeof worlds / sizeof worlds[0])],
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
