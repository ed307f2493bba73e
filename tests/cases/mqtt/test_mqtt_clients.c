/* What real clients need: one subscription identifier in each packet, true reason codes, and a place in
 * traces and counters. */
#include "cases/mqtt/mqtt_rig.h"

enum { IDS = 3, PAYLOADS = 40 };

/* A persistent session of MQTT 5 with a Receive Maximum of 2. */
static struct sim_client *log_in_lasting(void)
{
    struct sim_client *c = sim_peer_new(servers[0], MQTT_PORT);
    sim_client_put(c, SLICE_LIT("\x10\x16\0\4MQTT\5\0\0\0\x08\x11\0\1\0\0\x21\0\2\0\1v"));
    return c;
}

struct tally {
    unsigned packets[IDS][PAYLOADS]; /* by subscription identifier, where 0 stands for none */
    bool is_open[UINT16_MAX + 1];    /* QoS 2 packet ids that await their PUBREL */
};

static void take_publish(struct sim_client *c, struct tally *t, const uint8_t *p)
{
    static const uint8_t wanted_qos[IDS] = {1, 1, 2};
    const uint8_t qos = p[0] >> 1 & 3, *id = p + 4 + p[3], *properties = id + 2;
    const uint8_t identifier = properties[0] == 0 ? 0 : properties[2], payload = p[1 + p[1]];
    bool *is_open = &t->is_open[id[0] << 8 | id[1]];
    NEED(properties[0] <= 2 && identifier < IDS && qos == wanted_qos[identifier] && payload < PAYLOADS);
    t->packets[identifier][payload] += !*is_open;
    *is_open = qos == 2;
    sim_client_put(c, slice_make((const uint8_t[]){qos == 1 ? 0x40 : 0x50, 2, id[0], id[1]}, 4));
}

/* Handles at most so many packets, and fewer if none comes for a second. */
static void serve(struct sim_client *c, struct tally *t, unsigned packets)
{
    while (packets-- > 0) {
        for (unsigned i = 0; i < 100 && sim_client_received(c).len == 0; i++)
            sim_server_run(servers[0], SECOND / 100);
        const uint8_t *p = sim_client_received(c).ptr;
        if (sim_client_received(c).len == 0)
            return;
        if (p[0] >> 4 == 3)
            take_publish(c, t, p);
        if (p[0] >> 4 == 6) {
            t->is_open[p[2] << 8 | p[3]] = false;
            sim_client_put(c, slice_make((const uint8_t[]){0x70, 2, p[2], p[3]}, 4));
        }
        sim_client_consume(c, 2u + p[1]);
    }
}

static void each_identifier_gets_its_packet_through_a_crash(void)
{
    for (unsigned before_crash = 0; before_crash < 160; before_crash += 13) {
        struct tally *t = calloc(1, sizeof *t);
        add_server("", JETSTREAM);
        struct sim_client *c = log_in_lasting();
        sim_client_put(c, SLICE_LIT("\x82\x0b\0\1\2\x0b\1\0\3t/#\1"
                                    "\x82\x0b\0\2\2\x0b\2\0\3t/+\2"
                                    "\x82\x0f\0\3\0\0\3+/a\1\0\3+/+\1"));
        serve(c, t, 4);
        sim_client_close(c);
        struct sim_client *sensor = log_in(0, 's', false);
        for (unsigned i = 0; i < PAYLOADS; i++) {
            publish(sensor, TO("t/a", 2), (char)i, 1);
            NEED(exchange(sensor, PUBREL, PUBCOMP));
        }
        serve(log_in_lasting(), t, before_crash);
        crash();
        sim_server_run(servers[0], SECOND);
        serve(log_in_lasting(), t, UINT32_MAX);
        for (unsigned i = 0; i < PAYLOADS; i++)
            CU_ASSERT(t->packets[0][i] >= 1 && t->packets[1][i] >= 1 && t->packets[2][i] == 1);
        CU_ASSERT(
            api_says("$JS.API.STREAM.MSG.GET.$MQTT_msgs", "{\"last_by_subj\":\"$MQTT.msgs.t.a\"}", "10037"));
        free(t);
        end();
    }
}

static void a_device_learns_that_the_store_is_unavailable(void)
{
    grow_to(2);
    sim_client_close(log_in(0, 'a', false));
    sim_server_end(servers[1], SIM_END_KILL);
    struct sim_client *c = sim_peer_new(servers[0], MQTT_PORT);
    sim_client_put(c, SLICE_LIT("\x10\x0d\0\4MQTT\4\0\0\0\0\1b"));
    sim_server_run(servers[0], 60 * SECOND);
    CU_ASSERT(slice_eq(sim_client_received(c), SLICE_LIT("\x20\2\0\3")));
    end();
}

static void a_failure_of_the_server_is_not_blamed_on_the_client(void)
{
    struct tally *t = calloc(1, sizeof *t);
    add_server("", JETSTREAM);
    struct sim_client *c = log_in_lasting();
    sim_client_put(c, SLICE_LIT("\x82\x09\0\1\0\0\3t/a\1"));
    serve(c, t, 2);
    publish(log_in(0, 's', false), TO("t/a", 1), 1, 1);
    sim_server_run(servers[0], SECOND); /* The session's record now lists the packet. */
    sim_server_end(servers[0], SIM_END_STOP);
    sim_server_again(servers[0], config);
    sim_server_run(servers[0], SECOND);
    sim_disk_fail(sim_server_disk(servers[0]),
                  (struct sim_disk_rule){.ops = SIM_OP(SIM_READ) | SIM_OP(SIM_OPEN),
                                         .path = "*MQTT_msgs/msgs/*",
                                         .error = -EIO});
    sim_server_run(servers[0], 120 * SECOND); /* The cache expires. */
    c = log_in_lasting();
    sim_server_run(servers[0], 30 * SECOND);
    slice got = sim_client_received(c);
    CU_ASSERT(has_logged("unable to load a stored message") && got.len > 3 &&
              memmem(got.ptr, got.len, "\xe0\1\x80", 3) != NULL);
    free(t);
    end();
}

static void a_subscriber_is_traced_and_counted(void)
{
    add_server("", JETSTREAM "accounts { SYS { users: [{user: s, password: s}] } }\nsystem_account: SYS\n");
    struct sim_client *device = log_in(0, 'd', false), *c = sim_client_new(servers[0], true);
    NEED(exchange(device, SUBSCRIBE_T, SUBACK));
    sim_client_send(c, "SUB trace 1\r\n");
    for (unsigned only = 0; only < 2; only++) {
        const char *hdr = only ? "NATS/1.0\r\nNats-Trace-Dest: trace\r\nNats-Trace-Only: true\r\n\r\n"
                               : "NATS/1.0\r\nNats-Trace-Dest: trace\r\n\r\n";
        sim_client_send(c, "HPUB t %zu %zu\r\n%sx\r\n", strlen(hdr), strlen(hdr) + 1, hdr);
        CU_ASSERT(receives(device, only ? "" : "x"));
        CU_ASSERT_PTR_NOT_NULL(strstr(sim_client_sync(c), "\"name\":\"d\",\"sub\":\"t\"}"));
    }
    publish(log_in(0, 's', false), TO("t", 1), 'y', 2);
    NEED(receives(device, "y"));
    CU_ASSERT(api_says("$SYS.REQ.ACCOUNT.PING.CONNZ", "{\"mqtt_client\":\"d\"}", "\"out_msgs\":2,"));
    CU_ASSERT(api_says("$SYS.REQ.ACCOUNT.PING.CONNZ", "{\"mqtt_client\":\"d\"}", "\"out_bytes\":3,"));
    end();
}

static const struct unit_test tests[] = {
    UNIT_TEST(each_identifier_gets_its_packet_through_a_crash),
    UNIT_TEST(a_device_learns_that_the_store_is_unavailable),
    UNIT_TEST(a_failure_of_the_server_is_not_blamed_on_the_client),
    UNIT_TEST(a_subscriber_is_traced_and_counted),
};
UNIT_MAIN("what MQTT clients need", tests)
