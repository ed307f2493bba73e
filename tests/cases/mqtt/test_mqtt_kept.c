/* A session keeps its acknowledged messages under the default settings. */
#include "mqtt_rig.h"

#include <errno.h>

#define SMALL_STORE "jetstream { store_dir: \"/data\", max_mem: 64M, max_file: 1M }\n"

/* Returns the number of whole packets of this size that the client gets while it acknowledges them. */
static unsigned drain(struct sim_client *c, size_t size)
{
    unsigned got = 0;
    for (int idle = 0; idle < 20;) {
        slice in = sim_client_received(c);
        if (in.len < size) {
            sim_server_run(servers[0], SECOND / 10);
            idle++;
            continue;
        }
        sim_client_put(c, slice_make((const uint8_t[]){0x40, 2, in.ptr[6], in.ptr[7]}, 4));
        sim_client_consume(c, size);
        got++;
        idle = 0;
    }
    return got;
}

/* The holders are a queue, a group, a session with consumers, and a queue with a limit that it never reaches.
 */
static void a_full_store_refuses_publishers_and_names_the_session_first(void)
{
    static const char *const keys[] = {"", "", "session_form: consumers", "max_queued_messages: 1000"};
    static const uint8_t packet[10003] = {0x32, 0x90, 0x4e, 0, 1, 't', 0, 1};
    for (unsigned kind = 0; kind < 4; kind++) {
        add_server(keys[kind], SMALL_STORE);
        subscribe_and_leave(0, 's', kind == 1 ? SLICE_LIT("\x82\x0f\0\1\0\x0a$share/g/t\1") : SUBSCRIBE_T);
        struct sim_client *c = log_in(0, 'p', false);
        unsigned acked = 0;
        for (; acked < 200 && exchange(c, slice_make(packet, sizeof packet), PUBACK); acked++) {
            if (acked != 40 && acked != 60)
                continue;
            sim_server_run(servers[0], 45 * SECOND);
            CU_ASSERT_EQUAL(has_logged(kind % 3 == 0 ? "session \"s\" holds" : "\"t\" holds"), acked == 60);
        }
        CU_ASSERT(acked > 90 && acked < 200 && sim_client_is_closed(c));
        crash();
        sim_server_run(servers[0], 45 * SECOND);
        log_in(0, 'n', false);
        CU_ASSERT_EQUAL(drain(log_in(0, 's', true), sizeof packet), acked);
        publish(log_in(0, 'p', true), TO("t", 1), 'x', 1);
        end();
    }
}

static void a_message_of_a_nats_client_needs_no_header(void)
{
    for (int has_consumers = 0; has_consumers < 2; has_consumers++) {
        add_server(has_consumers ? "session_form: consumers" : "", JETSTREAM);
        subscribe_and_leave(0, 's', SUBSCRIBE_T);
        NEED(api_says("$MQTT.msgs.t", "m", "\"seq\""));
        CU_ASSERT(exchange(log_in(0, 's', true), SLICE_EMPTY, SLICE_LIT("\x32\6\0\1t\0\1m")));
        end();
    }
}

static void sessions_with_consumers_are_converted_only_on_request(void)
{
    add_server("session_form: consumers", JETSTREAM);
    subscribe_and_leave(0, 's', SUBSCRIBE_T);
    char *key = strstr(config, "session_form");
    memset(key, ' ', 23);
    crash();
    subscribe_and_leave(0, 'n', SUBSCRIBE_T);
    sim_client_close(log_in(0, 's', true));
    publish(log_in(0, 'p', false), TO("t", 1), 'm', 1);
    sim_server_run(servers[0], 10 * SECOND);
    CU_ASSERT(api_says(MESSAGES, "", "\"consumer_count\":1") && api_says(MESSAGES, "", "\"count\":1,"));
    memcpy(key, "session_form: queues   ",
           23); // NOLINT(bugprone-not-null-terminated-result): within the text
    crash();
    log_in(0, 'p', true);
    CU_ASSERT(api_says(MESSAGES, "", "\"consumer_count\":0") && receives(log_in(0, 's', true), "m"));
    end();
}

static void a_session_outlasts_each_change_of_the_domain(void)
{
    static const char *const domains[] = {"domain: a", "domain: b", "         "};
    add_server("session_expiry: \"40s\"", "jetstream { store_dir: \"/data\", max_mem: 64M\n          }");
    char *domain = strstr(config, "          }");
    subscribe_and_leave(0, 's', SUBSCRIBE_T);
    for (size_t i = 0; i < 3; i++) {
        publish(log_in_v5(0), TO("t", 1, .properties = SLICE_LIT("\1\0")), 'm', 1);
        memcpy(domain, domains[i], 9);
        crash();
        struct sim_client *c = log_in(0, 's', true);
        CU_ASSERT(receives(c, "m"));
        sim_client_close(c);
    }
    struct sim_client *clean = sim_peer_new(servers[0], MQTT_PORT);
    NEED(exchange(clean, SLICE_LIT("\x10\x0d\0\4MQTT\4\2\0\0\0\1s"), SLICE_LIT("\x20\2\0\0")));
    sim_client_close(clean);
    log_in(0, 's', false);
    end();
}

static void a_skipped_message_keeps_no_later_one(void)
{
    enum { LATER = 60, PACKET = 15000 };
    for (unsigned size = 1; size <= 3; size += 2) {
        if (size == 1)
            add_server("", JETSTREAM);
        grow_to(size);
        struct sim_client *c = log_in(0, 's', false), *publisher = log_in(0, 'p', false);
        NEED(exchange(c, SUBSCRIBE_T, SUBACK));
        publish(publisher, TO("t", 1), 'm', 1);
        NEED(exchange(c, SLICE_EMPTY, SLICE_LIT("\x32\6\0\1t\0\1m")));
        for (int round = 0; round < 2; round++) {
            for (int i = 0; i < LATER; i++)
                publish(publisher, TO("t", 1), 'x', PACKET - 8);
            CU_ASSERT_EQUAL(drain(c, PACKET), LATER);
        }
        CU_ASSERT(api_says(MESSAGES, "", "\"messages\":2,")); /* The other one is the queue's entry. */
        sim_client_close(c);
        crash();
        sim_server_run(servers[0], 5 * SECOND);
        CU_ASSERT(receives(log_in(0, 's', true), "m") && api_says(MESSAGES, "", "\"messages\":1,"));
        end();
    }
}

static void a_message_that_was_sent_outlasts_its_filter(void)
{
    for (int kind = 0; kind < 4; kind++) {
        add_server("", JETSTREAM);
        struct sim_client *c = log_in(0, 's', false), *publisher = log_in(0, 'p', false);
        NEED(exchange(c, SUBSCRIBE_T, SUBACK));
        publish(publisher, TO("t", 1), 'm', 1);
        NEED(exchange(c, SLICE_EMPTY, SLICE_LIT("\x32\6\0\1t\0\1m")));
        NEED(kind % 2 == 0 ? exchange(c, SLICE_LIT("\xa2\5\0\2\0\1t"), SLICE_LIT("\xb0\2\0\2"))
                           : exchange(c, SLICE_LIT("\x82\6\0\2\0\1t\0"), SLICE_LIT("\x90\3\0\2\0")));
        sim_client_close(c);
        sim_server_run(servers[0], SECOND);
        publish(publisher, TO("t", 1), 'x', 1);
        if (kind >= 2)
            crash();
        c = log_in(0, 's', true);
        CU_ASSERT(exchange(c, SLICE_EMPTY, SLICE_LIT("\x3a\6\0\1t\0\1m")));
        sim_client_put(c, PUBACK);
        CU_ASSERT(receives(c, "") && api_says(MESSAGES, "", "\"messages\":1,"));
        end();
    }
}

#define STAGED        "$JS.API.STREAM.INFO.$MQTT_qos2in"
#define UNSUBSCRIBE_T SLICE_LIT("\xa2\5\0\2\0\1t")
#define UNSUBACK      SLICE_LIT("\xb0\2\0\2")

static void a_message_that_was_sent_outlasts_its_consumer(void)
{
    enum { UNSUBSCRIBES, LOWERS, CRASHES, HAS_QOS2, IS_CONVERTED, STARTS_CLEAN, KINDS };
    for (int kind = 0; kind < KINDS; kind++) {
        const uint8_t qos = kind == HAS_QOS2 ? 2 : 1;
        uint8_t sent[] = {(uint8_t)(0x30 | qos << 1), 6, 0, 1, 't', 0, 1, 'm'};
        add_server(kind == IS_CONVERTED ? "session_form: queues   " : "session_form: consumers", JETSTREAM);
        struct sim_client *c = log_in(0, 's', false), *publisher = log_in(0, 'p', false);
        NEED(exchange(c, slice_make((const uint8_t[]){0x82, 6, 0, 1, 0, 1, 't', qos}, 8),
                      slice_make((const uint8_t[]){0x90, 3, 0, 1, qos}, 5)));
        publish(publisher, TO("t", 2), 'm', 1);
        NEED(exchange(publisher, PUBREL, PUBCOMP) && exchange(c, SLICE_EMPTY, slice_make(sent, sizeof sent)));
        NEED(kind == LOWERS ? exchange(c, SLICE_LIT("\x82\6\0\2\0\1t\0"), SLICE_LIT("\x90\3\0\2\0"))
                            : exchange(c, UNSUBSCRIBE_T, UNSUBACK));
        if (kind == IS_CONVERTED)
            memcpy(strstr(config, "queues   "), "consumers",
                   9); // NOLINT(bugprone-not-null-terminated-result)
        if (kind == CRASHES || kind == IS_CONVERTED)
            crash();
        else
            sim_client_close(c);
        sim_server_run(servers[0], 10 * SECOND);
        CU_ASSERT(api_says(MESSAGES, "", "\"messages\":0,") && api_says(STAGED, "", "\"messages\":1,"));
        sent[0] |= 8;
        if (kind == STARTS_CLEAN) {
            NEED(exchange(sim_peer_new(servers[0], MQTT_PORT), SLICE_LIT("\x10\x0d\0\4MQTT\4\2\0\0\0\1s"),
                          SLICE_LIT("\x20\2\0\0")));
        } else {
            c = log_in(0, 's', true);
            CU_ASSERT(exchange(c, SLICE_EMPTY, slice_make(sent, sizeof sent)));
            CU_ASSERT(exchange(c, qos == 1 ? PUBACK : PUBREC, qos == 1 ? SLICE_EMPTY : PUBREL));
        }
        CU_ASSERT(api_says(STAGED, "", "\"messages\":0,"));
        end();
    }
}

static void a_retained_message_that_was_sent_outlasts_its_filter(void)
{
    for (int kind = 0; kind < 8; kind++) {
        add_server(kind < 4 ? "" : "session_form: consumers", JETSTREAM);
        struct sim_client *c = log_in(0, 's', false);
        publish(log_in(0, 'p', false), TO("t", 1, .retain = true), 'm', 1);
        NEED(exchange(c, SUBSCRIBE_T, SUBACK) && exchange(c, SLICE_EMPTY, SLICE_LIT("\x33\6\0\1t\0\1m")));
        /* A second SUBSCRIBE gets the value once more, with QoS 0. */
        NEED(kind % 2 == 0
                 ? exchange(c, UNSUBSCRIBE_T, UNSUBACK)
                 : exchange(c, SLICE_LIT("\x82\6\0\2\0\1t\0"), SLICE_LIT("\x90\3\0\2\0\x31\4\0\1tm")));
        if (kind % 4 < 2)
            sim_client_close(c);
        else
            crash();
        sim_server_run(servers[0], SECOND);
        c = log_in(0, 's', true);
        CU_ASSERT(exchange(c, SLICE_EMPTY, SLICE_LIT("\x3b\6\0\1t\0\1m")));
        sim_client_put(c, PUBACK);
        CU_ASSERT(receives(c, ""));
        sim_client_close(c);
        CU_ASSERT(receives(log_in(0, 's', true), ""));
        end();
    }
}

static void a_consumer_ends_in_a_full_store_without_its_window(void)
{
    static const uint8_t packet[10003] = {0x32, 0x90, 0x4e, 0, 1, 't', 0, 1};
    add_server("session_form: consumers", SMALL_STORE);
    struct sim_client *c = log_in(0, 's', false), *publisher = log_in(0, 'p', false);
    unsigned acked = 0;
    NEED(exchange(c, SUBSCRIBE_T, SUBACK));
    for (; acked < 200 && exchange(publisher, slice_make(packet, sizeof packet), PUBACK); acked++) {
        sim_server_run(servers[0], SECOND / 10);
        sim_client_consume(c, sim_client_received(c).len);
    }
    NEED(acked > 90 && acked < 200 && exchange(c, UNSUBSCRIBE_T, UNSUBACK));
    sim_client_close(c);
    CU_ASSERT_EQUAL(drain(log_in(0, 's', true), sizeof packet), acked);
    CU_ASSERT(api_says(STAGED, "", "\"messages\":0,"));
    end();
}

static void a_consumer_stays_if_its_message_cannot_be_copied(void)
{
    add_server("session_form: consumers", JETSTREAM);
    struct sim_client *c = log_in(0, 's', false);
    NEED(exchange(c, SUBSCRIBE_T, SUBACK));
    NEED(api_says("$JS.API.STREAM.UPDATE.$MQTT_qos2in",
                  "{\"name\":\"$MQTT_qos2in\",\"subjects\":[\"$MQTT.qos2.in.>\"],\"max_msg_size\":1}",
                  "\"state\""));
    publish(log_in(0, 'p', false), TO("t", 1), 'm', 1);
    NEED(exchange(c, SLICE_EMPTY, SLICE_LIT("\x32\6\0\1t\0\1m")));
    CU_ASSERT(!exchange(c, UNSUBSCRIBE_T, UNSUBACK) && has_logged("Unable to copy an unacknowledged"));
    c = log_in(0, 's', true);
    CU_ASSERT(receives(c, "m") && exchange(c, UNSUBSCRIBE_T, UNSUBACK));
    end();
}

/* The client reads on while the removal waits for a disk that then fails. */
static void a_removal_that_fails_costs_a_connected_session_nothing(void)
{
    enum { BACKLOG = 100, PACKET = 208 };
    static const char *const requests[] = {"PUB $JS.API.STREAM.PURGE.$MQTT_msgs a 0\r\n\r\n",
                                           "PUB $JS.API.STREAM.MSG.DELETE.$MQTT_msgs a 27\r\n"
                                           "{\"seq\":130,\"no_erase\":true}\r\n"};
    for (size_t i = 0; i < 2; i++) {
        add_server("max_ack_pending: 1", JETSTREAM);
        struct sim_client *c = log_in(0, 's', false), *publisher = log_in(0, 'p', false),
                          *admin = sim_client_new(servers[0], true);
        NEED(exchange(c, SUBSCRIBE_T, SUBACK));
        for (int n = 0; n < 40; n++) /* Later packet ids need no save. */
            publish(publisher, TO("t", 1), 'x', PACKET - 8);
        NEED(drain(c, PACKET) == 40);
        for (int n = 0; n < BACKLOG; n++)
            publish(publisher, TO("t", 1), 'x', PACKET - 8);
        sim_server_stall(servers[0], SIM_STALL_JOBS);
        sim_client_send(admin, "SUB a 1\r\n%s", requests[i]);
        sim_server_run(servers[0], SECOND / 10);
        unsigned got = drain(c, PACKET);
        sim_disk_fail(sim_server_disk(servers[0]),
                      (struct sim_disk_rule){.ops = SIM_CHANGING_OPS, .error = -EROFS});
        sim_server_stall(servers[0], SIM_STALL_NONE);
        sim_server_run(servers[0], SECOND);
        sim_disk_heal(sim_server_disk(servers[0]));
        NEED(strstr(sim_client_text(admin), "\"error\"") != NULL);
        sim_server_run(servers[0], 10 * SECOND);
        CU_ASSERT_EQUAL(got + drain(c, PACKET), BACKLOG);
        end();
    }
}

static const struct unit_test tests[] = {
    UNIT_TEST(a_full_store_refuses_publishers_and_names_the_session_first),
    UNIT_TEST(a_message_of_a_nats_client_needs_no_header),
    UNIT_TEST(sessions_with_consumers_are_converted_only_on_request),
    UNIT_TEST(a_session_outlasts_each_change_of_the_domain),
    UNIT_TEST(a_skipped_message_keeps_no_later_one),
    UNIT_TEST(a_message_that_was_sent_outlasts_its_filter),
    UNIT_TEST(a_removal_that_fails_costs_a_connected_session_nothing),
    UNIT_TEST(a_message_that_was_sent_outlasts_its_consumer),
    UNIT_TEST(a_retained_message_that_was_sent_outlasts_its_filter),
    UNIT_TEST(a_consumer_ends_in_a_full_store_without_its_window),
    UNIT_TEST(a_consumer_stays_if_its_message_cannot_be_copied),
};

UNIT_MAIN("MQTT messages that a session keeps", tests)
