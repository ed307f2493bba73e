/* MQTT messages on their way between servers: acknowledgements that wait for a stream, members that leave a
 * shared subscription, and retained values that cross a SUBSCRIBE. */
#include "mqtt_rig.h"

#define ROUTES "cluster { name: c, listen: \"10.0.0.%u:6222\", routes: [\"nats://10.0.0.%u:6222\"] }"

static void hold_back(unsigned from, unsigned to, bool on)
{
    sim_cut(sim_server_host(servers[from]), sim_server_host(servers[to]), on);
}

/* ---- confirmed_subjects ---- */

#define CONFIRMED "confirmed_subjects: [\"r\", \"none\"]"
#define R_INFO    "$JS.API.STREAM.INFO.R"

static void open_confirming(unsigned size, unsigned replicas)
{
    char body[128];
    if (size == 1)
        add_server(CONFIRMED, JETSTREAM);
    while (count < size)
        add_server(CONFIRMED, JETSTREAM ROUTES, count + 1, count == 0 ? 2u : 1u);
    sim_server_run(servers[0], 15 * SECOND);
    snprintf(body, sizeof body,
             "{\"name\":\"R\",\"subjects\":[\"r\"],\"num_replicas\":%u,\"max_msgs\":6,\"discard\":\"new\"}",
             replicas);
    NEED(api_says("$JS.API.STREAM.CREATE.R", body, "\"state\""));
    sim_server_run(servers[0], SECOND);
}

static void a_puback_reports_what_the_stream_has_done_on_any_server(void)
{
    static const unsigned shapes[][2] = {{1, 1}, {3, 1}, {3, 3}};
    for (unsigned n = 0; n < 3; n++) {
        open_confirming(shapes[n][0], shapes[n][1]);
        for (unsigned i = 0; i < 3; i++) {
            struct sim_client *c = log_in(i % count, (char)('a' + i), false);
            publish(c, TO("r", 1), 'x', 1);
            publish(c, TO("r", 2), 'x', 1);
            CU_ASSERT_TRUE(exchange(c, PUBREL, PUBCOMP));
            publish(c, TO("other", 1), 'x', 1);
        }
        CU_ASSERT_TRUE(api_says(R_INFO, "", "\"messages\":6,"));
        for (unsigned i = 0; i < count; i++)
            CU_ASSERT_TRUE(
                exchange(log_in_v5(i), SLICE_LIT("\x32\7\0\1r\0\1\0x"), SLICE_LIT("\x40\3\0\1\x97")));
        end();
    }
}

static void every_capturing_stream_of_a_cluster_confirms(void)
{
    const slice to_full = SLICE_LIT("\x32\7\0\1r\0\1\0x"), refusal = SLICE_LIT("\x40\3\0\1\x97");
    while (count < 3)
        add_server("", JETSTREAM ROUTES, count + 1, count == 0 ? 2u : 1u);
    sim_server_run(servers[0], 15 * SECOND);
    NEED(api_says(
        "$JS.API.STREAM.CREATE.R",
        "{\"name\":\"R\",\"subjects\":[\"r\"],\"num_replicas\":3,\"max_msgs\":3,\"discard\":\"new\"}",
        "\"state\""));
    NEED(api_says("$JS.API.STREAM.CREATE.N", "{\"name\":\"N\",\"subjects\":[\"n.>\"],\"no_ack\":true}",
                  "\"state\""));
    sim_server_run(servers[0], SECOND);
    for (unsigned i = 0; i < count; i++) {
        struct sim_client *c = log_in(i, (char)('a' + i), false);
        publish(c, TO("r", 1), 'x', 1);
        publish(c, TO("n/a", 1), 'x', 1);
        publish(c, TO("other", 1), 'x', 1);
    }
    crash();
    sim_server_run(servers[0], 30 * SECOND);
    for (unsigned i = 0; i < count; i++)
        CU_ASSERT_TRUE(exchange(log_in_v5(i), to_full, refusal));
    NEED(api_says("$JS.API.STREAM.DELETE.R", "", "success"));
    sim_server_run(servers[0], SECOND);
    publish(log_in(1, 'z', false), TO("r", 1), 'x', 1);
    end();
}

static void only_a_stream_confirms_a_message(void)
{
    char reply[128];
    open_confirming(3, 3);
    struct sim_client *c = log_in(0, 'p', false), *nats = sim_client_new(servers[1], true),
                      *v5 = log_in_v5(2);
    sim_client_send(nats, "SUB none 1\r\n");
    NEED(exchange(v5, SLICE_LIT("\x82\x0a\0\1\0\0\4none\0"), SLICE_LIT("\x90\4\0\1\0\0")));
    sim_client_put(c, SLICE_LIT("\x32\x09\0\4none\0\1x"));
    sim_server_run(servers[0], SECOND);
    const char *line = strstr(sim_client_text(nats), "MSG none 1 ");
    NEED(line != NULL && sscanf(line, "MSG none 1 %127s", reply) == 1);
    sim_client_send(nats, "PUB %s 0\r\n\r\nPUB %s 2\r\n{}\r\n", reply, reply);
    CU_ASSERT_TRUE(
        slice_eq(sim_client_received(v5), SLICE_LIT("\x30\x08\0\4none\0x"))); /* no Response Topic */
    sim_server_run(servers[0], 6 * SECOND);
    CU_ASSERT_TRUE(sim_client_received(c).len == 0 && sim_client_is_closed(c));
    end();
}

/* ---- shared subscriptions ---- */

#define JOIN  SLICE_LIT("\x82\x0f\0\1\0\x0a$share/g/t\1")
#define LEAVE SLICE_LIT("\xa2\x0e\0\1\0\x0a$share/g/t")

static struct sim_client *join(unsigned server, char id)
{
    struct sim_client *c = log_in(server, id, false);
    NEED(exchange(c, JOIN, SUBACK));
    sim_server_run(servers[0], SECOND);
    return c;
}

/* Starts one or three servers with JetStream, and one without. Returns the only member, on that last one. */
static struct sim_client *open_group(unsigned size)
{
    if (size == 1) {
        add_server("", "jetstream { store_dir: \"/data\" }\n" HUB);
        add_server(
            "",
            "default_js_domain { \"$G\": \"\" }\nleafnodes { remotes: [{url: \"nats://10.0.0.1:7422\"}] }");
    } else {
        grow_to(3);
        add_server("", ROUTES, 4u, 1u);
    }
    sim_server_run(servers[0], 5 * SECOND);
    log_in(0, 'z', false);
    return join(count - 1, 'a');
}

static void a_crashed_members_messages_go_to_another_at_once(void)
{
    for (unsigned size = 1; size <= 3; size += 2) {
        struct sim_client *holder = open_group(size);
        publish(log_in(0, 'p', false), TO("t", 1), 'x', 1);
        struct sim_client *other = join(0, 'b');
        NEED(sim_client_received(holder).len > 0 && receives(other, ""));
        sim_server_end(servers[size], SIM_END_KILL);
        sim_server_again(servers[size], "port: 4222"); /* Its peers see the connections end. */
        sim_server_run(servers[0], SECOND);
        CU_ASSERT_TRUE(receives(other, "x"));
        end();
    }
}

static void messages_on_their_way_to_a_leaving_member_go_to_another_at_once(void)
{
    for (unsigned size = 1; size <= 3; size += 2) {
        struct sim_client *leaver = open_group(size), *p = log_in(0, 'p', false);
        for (unsigned i = 0; i < size; i++)
            hold_back(i, size, true);
        publish(p, TO("t", 1), 'x', 1);
        sim_server_run(servers[0], SECOND / 10);
        sim_client_close(leaver);
        sim_server_run(servers[0], SECOND / 10);
        for (unsigned i = 0; i < size; i++)
            hold_back(i, size, false);
        CU_ASSERT_TRUE(receives(join(0, 'b'), "x"));
        end();
    }
}

static void a_member_that_unsubscribes_may_finish_its_message(void)
{
    struct sim_client *holder = open_group(3);
    publish(log_in(0, 'p', false), TO("t", 1), 'x', 1);
    struct sim_client *other = join(0, 'b');
    sim_client_put(holder, LEAVE);
    sim_server_run(servers[0], 5 * SECOND);
    CU_ASSERT_TRUE(receives(holder, "x"));
    sim_server_run(servers[0], 40 * SECOND);
    CU_ASSERT_TRUE(receives(other, ""));
    end();
}

static void a_member_that_unsubscribes_and_disconnects_returns_its_message(void)
{
    struct sim_client *holder = open_group(3);
    publish(log_in(0, 'p', false), TO("t", 1), 'x', 1);
    struct sim_client *other = join(0, 'b');
    sim_client_put(holder, LEAVE);
    NEED(receives(other, ""));
    sim_client_close(holder);
    CU_ASSERT_TRUE(receives(other, "x"));
    end();
}

static bool has_declined(const char *member)
{
    struct sim_client *c = sim_peer_new(servers[0], 8222);
    sim_client_send(c, "GET /varz HTTP/1.0\r\n\r\n");
    sim_server_run(servers[0], SECOND);
    return strstr(sim_client_text(c), member) != NULL;
}

static void messages_that_a_member_cannot_take_are_counted(void)
{
    add_server("", JETSTREAM "http: \"10.0.0.1:8222\"");
    struct sim_client *small = sim_peer_new(servers[0], MQTT_PORT), *p = log_in(0, 'p', false);
    sim_client_put(small,
                   SLICE_LIT("\x10\x13\0\4MQTT\5\2\0\0\5\x27\0\0\0\x40\0\1v")); /* packets of 64 bytes */
    NEED(receives(small, ""));
    NEED(exchange(small, SLICE_LIT("\x82\x10\0\1\0\0\x0a$share/g/t\1"), SLICE_LIT("\x90\4\0\1\0\1")));
    sim_client_send(p, "%c%c%c%ct%020d", 0x30, 23, 0, 1, 0);
    CU_ASSERT_TRUE(has_declined("\"midge_mqtt_declined_msgs\": 0,") && !has_logged("finds it too large"));
    for (int i = 0; i < 2; i++)
        sim_client_send(p, "%c%c%c%ct%0100d", 0x30, 103, 0, 1, 0);
    CU_ASSERT_TRUE(has_declined("\"midge_mqtt_declined_msgs\": 2,"));
    publish(p, TO("t", 1), 'x', 100);
    CU_ASSERT_FALSE(has_declined("\"midge_mqtt_declined_msgs\": 2,"));
    CU_ASSERT_TRUE(has_logged("(1 so far)") && !has_logged("(2 so far)"));
    end();
}

/* ---- retained values ---- */

static void retain(struct sim_client *c, uint8_t qos, char value)
{
    if (qos > 0)
        publish(c, TO("t", 1, .retain = true), value, 1);
    else
        sim_client_put(c, slice_make((const uint8_t[]){0x31, 4, 0, 1, 't', (uint8_t)value}, 6));
    sim_server_run(servers[0], SECOND / 10);
}

static void a_value_that_crosses_a_subscribe_arrives_once(void)
{
    for (unsigned n = 0; n < 8; n++) {
        const uint8_t filter_qos = n & 1, value_qos = n >> 1 & 1;
        const uint8_t subscribe[] = {0x82, 6, 0, 1, 0, 1, 't', filter_qos},
                      suback[] = {0x90, 3, 0, 1, filter_qos};
        grow_to(3);
        struct sim_client *p = log_in(0, 'p', false), *c = log_in(1, 's', false);
        move_leader("$MQTT_sess", 2);
        move_leader("$MQTT_msgs", 2);
        move_leader("$MQTT_rmsgs", 2);
        retain(p, value_qos, 'o');
        sim_server_run(servers[0], 5 * SECOND);
        hold_back(1, 0, n >= 4); /* The publisher's server does not learn of the filter. */
        NEED(exchange(c, slice_make(subscribe, sizeof subscribe), slice_make(suback, sizeof suback)));
        sim_server_run(servers[0], SECOND / 10);
        retain(p, value_qos, 'n');
        hold_back(1, 0, false);
        sim_server_run(servers[0], 4 * SECOND);
        CU_ASSERT_TRUE(receives(c, "on"));
        end();
    }
}

static void a_value_that_is_stored_seconds_after_the_subscribe_arrives(void)
{
    grow_to(3);
    struct sim_client *p = log_in(0, 'p', false), *c = log_in(1, 's', false);
    move_leader("$MQTT_sess", 2);
    move_leader("$MQTT_msgs", 2);
    move_leader("$MQTT_rmsgs", 2);
    retain(p, 0, 'o');
    sim_server_run(servers[0], 5 * SECOND);
    hold_back(1, 0, true);
    NEED(exchange(c, SLICE_LIT("\x82\6\0\1\0\1t\0"), SLICE_LIT("\x90\3\0\1\0")));
    hold_back(0, 2, true);
    retain(p, 0, 'n');
    hold_back(1, 0, false);
    sim_server_run(servers[0], 3 * SECOND);
    hold_back(0, 2, false);
    sim_server_run(servers[0], 10 * SECOND);
    CU_ASSERT_TRUE(receives(c, "on"));
    end();
}

static const struct unit_test tests[] = {
    UNIT_TEST(a_value_that_is_stored_seconds_after_the_subscribe_arrives),
    UNIT_TEST(a_puback_reports_what_the_stream_has_done_on_any_server),
    UNIT_TEST(every_capturing_stream_of_a_cluster_confirms),
    UNIT_TEST(only_a_stream_confirms_a_message),
    UNIT_TEST(a_crashed_members_messages_go_to_another_at_once),
    UNIT_TEST(messages_on_their_way_to_a_leaving_member_go_to_another_at_once),
    UNIT_TEST(a_member_that_unsubscribes_may_finish_its_message),
    UNIT_TEST(a_member_that_unsubscribes_and_disconnects_returns_its_message),
    UNIT_TEST(messages_that_a_member_cannot_take_are_counted),
    UNIT_TEST(a_value_that_crosses_a_subscribe_arrives_once),
};
UNIT_MAIN("MQTT between servers", tests)
