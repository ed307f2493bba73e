/* mqtt_rig.h: simulated servers and raw MQTT clients for scripted tests. One file of a test program includes
 * it. A test starts its servers with add_server or grow_to, and frees them with end. A failed step fails the
 * test. */
#ifndef SIM_MQTT_RIG_H
#define SIM_MQTT_RIG_H

#include "sim/sim_alloc.h"
#include "sim/sim_bytes.h"
#include "sim/sim_disk.h"
#include "store/format/bytes.h"
#include "store/format/hash.h"
#include "unit.h"

#include <midge/mqtt.h>
#include <stdarg.h>

#define SECOND    INT64_C(1000000000)
#define NEED      CU_ASSERT_TRUE_FATAL
#define GIVE_WAY  "queues_give_way_to_all: true"
#define JETSTREAM "jetstream { store_dir: \"/data\", max_mem: 64M, max_file: 1G, domain: hub }\n"

enum { SERVERS_MAX = 7, MQTT_PORT = 1883 };

static struct sim_server *servers[SERVERS_MAX];
static unsigned count;
static char config[1024]; /* of the last server */
static FILE *log_file;
static char *logged;
static size_t log_size;

/* Starts the next server, with more keys for its mqtt block and more configuration. */
__attribute__((format(printf, 2, 3))) static inline void add_server(const char *mqtt, const char *format, ...)
{
    unsigned n = count + 1;
    va_list args;
    int at = snprintf(config, sizeof config,
                      "server_name: s%u\nlisten: \"10.0.0.%u:4222\"\nmqtt { listen: \"10.0.0.%u:%d\"\n%s }\n",
                      n, n, n, MQTT_PORT, mqtt);
    va_start(args, format);
    vsnprintf(config + at, sizeof config - (size_t)at, format, args);
    va_end(args);
    servers[count] =
        count == 0 ? sim_server_with_disk(1, 1, config) : sim_server_beside(servers[0], 1, config);
    if (count++ == 0) {
        log_file = open_memstream(&logged, &log_size);
        sim_server_log(servers[0], log_file);
    }
}

/* Adds members with one route each, until the cluster has so many. */
static inline void grow_to(unsigned size)
{
    while (count < size)
        add_server("",
                   JETSTREAM
                   "leafnodes { listen: \"10.0.0.%u:7422\" }\n"
                   "cluster { name: c, listen: \"10.0.0.%u:6222\", routes: [\"nats://10.0.0.%u:6222\"] }",
                   count + 1, count + 1, count == 0 ? 2u : 1u);
    sim_server_run(servers[0], 15 * SECOND);
}

static inline void end(void)
{
    sim_server_free(servers[0]);
    fclose(log_file);
    if (getenv("LOG") != NULL)
        printf("%s", logged);
    free(logged);
    count = 0;
}

static inline bool has_logged(const char *text)
{
    return fflush(log_file) == 0 && strstr(logged, text) != NULL;
}

/* Sends a packet, and returns whether this reply comes next. */
static inline bool exchange(struct sim_client *c, slice packet, slice reply)
{
    sim_client_put(c, packet);
    for (int i = 0; i < 1000 && sim_client_received(c).len < reply.len && !sim_client_is_closed(c); i++)
        sim_server_run(servers[0], SECOND / 100);
    bool same = slice_starts(sim_client_received(c), reply);
    sim_client_consume(c, same ? reply.len : 0);
    return same;
}

/* Opens the persistent session with this one-letter id. */
static inline struct sim_client *log_in(unsigned server, char id, bool is_present)
{
    const uint8_t connect[] = {0x10, 13, 0, 4, 'M', 'Q', 'T', 'T', 4, 0, 0, 0, 0, 1, (uint8_t)id};
    const uint8_t connack[] = {0x20, 2, is_present, 0};
    struct sim_client *c = sim_peer_new(servers[server], MQTT_PORT);
    CU_ASSERT_TRUE(exchange(c, slice_make(connect, sizeof connect), slice_make(connack, sizeof connack)));
    return c;
}

static inline bool api_says(const char *subject, const char *body, const char *wanted)
{
    struct sim_client *c = sim_client_new(servers[0], true);
    sim_client_send(c, "SUB _A.* 1\r\n");
    bool said = sim_client_ask(c, subject, body, wanted, 5, SECOND) >= 0;
    sim_client_close(c);
    return said;
}

#define PUBREC      SLICE_LIT("\x50\2\0\1")
#define PUBREL      SLICE_LIT("\x62\2\0\1")
#define PUBCOMP     SLICE_LIT("\x70\2\0\1")
#define SUBSCRIBE_T SLICE_LIT("\x82\6\0\1\0\1t\1")
#define SUBACK      SLICE_LIT("\x90\3\0\1\1")
#define PUBACK      SLICE_LIT("\x40\2\0\1")
#define MESSAGES    "$JS.API.STREAM.INFO.$MQTT_msgs"
/* The client "d" with the retained will "w" on the topic "t". */
#define CONNECT_WITH_WILL SLICE_LIT("\x10\x13\0\4MQTT\4\x2c\0\0\0\1d\0\1t\0\1w")

/* Publishes so many times this byte with QoS 1 or 2, and waits for the first acknowledgement. */
static inline void publish(struct sim_client *c, struct codec_mqtt_publish p, char byte, size_t size)
{
    const size_t room = size + p.topic.len + 64;
    uint8_t *bytes = malloc(size + room);
    p.payload = slice_make(memset(bytes, byte, size), size);
    p.size = (uint32_t)size;
    p.packet_id = 1;
    p.payload_complete = true;
    const struct codec_mqtt_event e = {
        .type = CODEC_MQTT_PUBLISH, .version = p.properties.len > 0 ? 5 : 4, .publish = p};
    CU_ASSERT_TRUE(exchange(c, slice_make(bytes + size, codec_mqtt_encode(&e, bytes + size, room)),
                            p.qos == 1 ? PUBACK : PUBREC));
    free(bytes);
}

#define TO(name, ...) ((struct codec_mqtt_publish){.topic = SLICE_LIT(name), .qos = __VA_ARGS__})

/* Acknowledges short messages until none comes for a second. Returns whether these are their last bytes. */
static inline bool receives(struct sim_client *c, const char *wanted)
{
    char got[64] = "";
    for (size_t n = 0; n + 1 < sizeof got;) {
        sim_server_run(servers[0], SECOND);
        slice in = sim_client_received(c);
        if (in.len == 0)
            break;
        if (in.ptr[0] >> 4 == 3)
            got[n++] = (char)in.ptr[1 + in.ptr[1]];
        if ((in.ptr[0] & 0xf6) == 0x32)
            sim_client_put(c, slice_make((const uint8_t[]){0x40, 2, 0, in.ptr[5 + in.ptr[3]]}, 4));
        sim_client_consume(c, 2u + in.ptr[1]);
    }
    if (strcmp(got, wanted) != 0)
        printf("got \"%s\" instead of \"%s\"\n", got, wanted);
    return strcmp(got, wanted) == 0;
}

static inline void subscribe_and_leave(unsigned server, char id, slice subscribe)
{
    struct sim_client *c = log_in(server, id, false);
    NEED(exchange(c, subscribe, SUBACK));
    sim_client_close(c);
    sim_server_run(servers[0], SECOND);
}

static inline void crash(void)
{
    sim_server_end(servers[count - 1], SIM_END_KILL);
    sim_server_again(servers[count - 1], config);
}

#define LINK "leafnodes { remotes: [{url: \"nats://site:p@10.0.0.1:7422\"}] }\n"
#define HUB  "leafnodes { listen: \"10.0.0.1:7422\" }\n"

static inline struct sim_client *log_in_v5(unsigned server)
{
    struct sim_client *c = sim_peer_new(servers[server], MQTT_PORT);
    sim_client_put(c, SLICE_LIT("\x10\x0e\0\4MQTT\5\2\0\0\0\0\1v"));
    NEED(receives(c, ""));
    return c;
}

static inline void move_leader(const char *stream, unsigned server)
{
    char subject[64], body[64];
    snprintf(subject, sizeof subject, "$JS.API.STREAM.LEADER.STEPDOWN.%s", stream);
    snprintf(body, sizeof body, "{\"placement\":{\"preferred\":\"s%u\"}}", server + 1);
    NEED(api_says(subject, body, "stepdown_response")); /* It is an error if that server leads already. */
    snprintf(subject, sizeof subject, "$JS.API.STREAM.INFO.%s", stream);
    snprintf(body, sizeof body, "\"leader\":\"s%u\"", server + 1);
    NEED(api_says(subject, "", body));
}

#endif
