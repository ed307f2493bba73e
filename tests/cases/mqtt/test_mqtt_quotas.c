/* MQTT clients and their queues under a lowered storage limit, after restarts, and on a full disk.
 */
#include "cases/mqtt/mqtt_rig.h"

/* lower_limit replaces this value. */
#define LIMIT "99000K"

#define SMALL_SERVER "jetstream { store_dir: \"/data\", max_mem: 64M, max_file: " LIMIT " }\n"
#define SMALL_ACCOUNT \
    JETSTREAM "accounts { A { jetstream { max_file: " LIMIT " }, users: [{user: a}] } }\nno_auth_user: a\n"
#define SUBSCRIBE_QOS2 SLICE_LIT("\x82\6\0\1\0\1t\2")

enum { PAYLOAD = 50000 };

static char configs[SERVERS_MAX][sizeof config];

static void start(unsigned size, const char *mqtt, const char *limits)
{
    while (count < size) {
        char cluster[128] = "";
        if (size > 1)
            snprintf(cluster, sizeof cluster,
                     "cluster { name: c, listen: \"10.0.0.%u:6222\", routes: [\"nats://10.0.0.%u:6222\"] }",
                     count + 1, count == 0 ? 2u : 1u);
        add_server(mqtt, "server_tags: [t%u]\n%s%s", count + 1, limits, cluster);
        memcpy(configs[count - 1], config, sizeof config);
    }
    sim_server_run(servers[0], 15 * SECOND);
}

/* Reloads an account's limit, and restarts for a server's. `value` is as long as LIMIT. */
static void lower_limit(const char *value)
{
    for (unsigned i = 0; i < count; i++) {
        memcpy(strstr(configs[i], LIMIT), value, sizeof LIMIT - 1);
        if (strstr(configs[i], "accounts") != NULL) {
            NEED(sim_server_reload(servers[i], configs[i]));
        } else {
            sim_server_end(servers[i], SIM_END_STOP);
            sim_server_again(servers[i], configs[i]);
        }
    }
    sim_server_run(servers[0], 20 * SECOND);
}

/* Queues messages for the offline session "s", and retains a value on "r". */
static void fill_queue(unsigned messages, uint8_t qos)
{
    struct sim_client *c = log_in(0, 's', false);
    NEED(exchange(c, SUBSCRIBE_QOS2, SLICE_LIT("\x90\3\0\1\2")));
    sim_client_close(c);
    c = log_in(0, 'p', false);
    publish(c, TO("r", 1, .retain = true), 'x', 1);
    for (unsigned i = 0; i < messages; i++) {
        publish(c, TO("t", qos), 'x', PAYLOAD);
        NEED(qos == 1 || exchange(c, PUBREL, PUBCOMP));
    }
    sim_client_close(c);
    sim_server_run(servers[0], SECOND);
}

/* Acknowledges the messages of fill_queue until none comes for two seconds. Returns how many were completed.
 */
static unsigned drain(struct sim_client *c)
{
    enum { HEAD = 4 + 3, PACKET = HEAD + 2 + PAYLOAD };
    unsigned completed = 0;
    for (int idle = 0; idle < 20 && !sim_client_is_closed(c);) {
        slice in = sim_client_received(c);
        if (in.len < 4 || (in.ptr[0] >> 4 == 3 && in.len < PACKET)) {
            sim_server_run(servers[0], SECOND / 10);
            idle++;
            continue;
        }
        bool is_release = in.ptr[0] == 0x62, is_qos2 = !is_release && (in.ptr[0] & 4) != 0;
        const uint8_t *id = in.ptr + (is_release ? 2 : HEAD);
        const uint8_t ack[] = {is_release ? 0x70 : is_qos2 ? 0x50 : 0x40, 2, id[0], id[1]};
        sim_client_consume(c, is_release ? 4 : PACKET);
        sim_client_put(c, slice_make(ack, sizeof ack));
        completed += !is_qos2;
        idle = 0;
    }
    return completed;
}

static bool is_refused(slice packet, struct sim_client *c)
{
    sim_client_put(c, packet);
    sim_server_run(servers[0], 10 * SECOND);
    return sim_client_is_closed(c) && sim_client_received(c).len == 0;
}

static void expect_drain(unsigned messages)
{
    CU_ASSERT_EQUAL(drain(log_in(count - 1, 's', true)), messages);
    sim_server_run(servers[0], 5 * SECOND);
    publish(log_in(0, 'p', true), TO("t", 1), 'x', 1);
    CU_ASSERT_FALSE(has_logged("has dropped"));
}

/* Replaces the session "n" by a clean one, which has a will of QoS 0. */
static void expect_will_and_end_of_session(void)
{
    struct sim_client *watcher = log_in(0, 'w', false), *c = sim_peer_new(servers[0], MQTT_PORT);
    NEED(exchange(watcher, SLICE_LIT("\x82\6\0\1\0\1w\1"), SUBACK));
    NEED(exchange(c, SLICE_LIT("\x10\x13\0\4MQTT\4\6\0\0\0\1n\0\1w\0\1x"), SLICE_LIT("\x20\2\0\0")));
    sim_client_close(c);
    CU_ASSERT(receives(watcher, "x"));
    log_in(0, 'n', false);
}

static void clients_log_in_and_drain_an_account_above_its_quota(void)
{
    for (unsigned size = 1; size <= 3; size += 2) {
        start(size, "", SMALL_ACCOUNT);
        fill_queue(40, 1);
        lower_limit("01000K");
        subscribe_and_leave(0, 'n', SUBSCRIBE_T);
        expect_will_and_end_of_session();
        struct sim_client *c = log_in(0, 'p', true);
        sim_client_put(c, SLICE_LIT("\x31\3\0\1r"));
        CU_ASSERT(api_says("$JS.API.STREAM.INFO.$MQTT_rmsgs", "", "\"messages\":0,"));
        CU_ASSERT(is_refused(SLICE_LIT("\x32\6\0\1t\0\1m"), c));
        expect_drain(40);
        end();
    }
}

static void clients_log_in_and_drain_a_server_that_is_over_16_mib_above_its_limit(void)
{
    start(1, "", SMALL_SERVER);
    fill_queue(400, 1);
    lower_limit("01000K");
    subscribe_and_leave(0, 'n', SLICE_LIT("\x82\6\0\1\0\1u\1"));
    expect_drain(400);
    end();
}

static void a_login_costs_no_message_just_below_a_lowered_limit(void)
{
    for (unsigned kind = 0; kind < 2; kind++) {
        start(1, "", kind == 0 ? SMALL_ACCOUNT : SMALL_SERVER);
        fill_queue(40, 1);
        lower_limit("02100K");
        subscribe_and_leave(0, 'n', SLICE_LIT("\x82\6\0\1\0\1u\1"));
        expect_drain(40);
        end();
    }
}

static void qos2_drains_in_both_forms(void)
{
    for (unsigned kind = 0; kind < 4; kind++) {
        start(kind < 2 ? 1 : 3, kind % 2 == 0 ? "" : "session_form: consumers", SMALL_ACCOUNT);
        fill_queue(20, 2);
        lower_limit("00500K");
        expect_drain(20);
        end();
    }
}

/* Writes a record on a subject that no session has. Returns whether it was stored. */
static bool stores_record(unsigned number, size_t size)
{
    static const uint8_t body[500000];
    struct sim_client *c = sim_client_new(servers[0], true);
    sim_client_send(c, "SUB a 1\r\nPUB $MQTT.sess.%s%u a %zu\r\n",
                    strstr(config, "domain") != NULL ? "hub." : "", number, size);
    sim_client_put(c, slice_make(body, size));
    sim_client_send(c, "\r\n");
    sim_server_run(servers[0], SECOND);
    char reply[512];
    snprintf(reply, sizeof reply, "%.*s", (int)sim_client_received(c).len,
             (const char *)sim_client_received(c).ptr);
    sim_client_close(c);
    NEED(strstr(reply, "\"stream\"") != NULL);
    return strstr(reply, "\"error\"") == NULL;
}

static void only_existing_sessions_go_on_when_the_records_exceed_the_limit(void)
{
    for (unsigned kind = 0; kind < 4; kind++) {
        start(kind < 2 ? 1 : 3, "", kind % 2 == 0 ? SMALL_ACCOUNT : SMALL_SERVER);
        fill_queue(10, 1);
        NEED(stores_record(0, 200000));
        lower_limit("00100K");
        CU_ASSERT(
            is_refused(SLICE_LIT("\x10\x0d\0\4MQTT\4\0\0\0\0\1n"), sim_peer_new(servers[0], MQTT_PORT)));
        struct sim_client *c = log_in(0, 'p', true);
        CU_ASSERT(exchange(c, SLICE_LIT("\x82\6\0\1\0\1u\1"), SUBACK));
        CU_ASSERT_EQUAL(drain(log_in(count - 1, 's', true)), 10);
        end();
    }
}

static void records_grow_by_at_most_4_mib_above_the_limit(void)
{
    for (unsigned kind = 0; kind < 2; kind++) {
        unsigned grown = 0;
        start(1, "", kind == 0 ? SMALL_ACCOUNT : SMALL_SERVER);
        fill_queue(10, 1);
        for (unsigned i = 0; i < 12; i++)
            NEED(stores_record(i, 2000));
        lower_limit("00100K");
        for (unsigned i = 0; i < 12; i++)
            grown += stores_record(i, 500000);
        CU_ASSERT_EQUAL(grown, 8);
        CU_ASSERT(stores_record(0, 500000)); /* It is no larger than the one that it replaces. */
        CU_ASSERT_FALSE(stores_record(12, 1));
        CU_ASSERT_EQUAL(drain(log_in(0, 's', true)), 10);
        end();
    }
}

static void a_restart_lets_no_queue_keep_the_last_tenth(void)
{
    add_server(GIVE_WAY, "jetstream { store_dir: \"/data\", max_mem: 64M, max_file: 4M }");
    fill_queue(90, 1);
    for (int restarts = 0; restarts < 3; restarts++) {
        crash();
        struct sim_client *c = log_in(0, 'p', true);
        for (int i = 0; i < 4; i++)
            publish(c, TO("t", 1), 'x', PAYLOAD);
        sim_server_run(servers[0], 10 * SECOND);
    }
    unsigned kept = drain(log_in(0, 's', true));
    CU_ASSERT(kept >= 69 && kept <= 72); /* Nine tenths of the limit are 72 messages. */
    end();
}

static void restart_all(void)
{
    for (unsigned i = 0; i < count; i++) {
        sim_server_end(servers[i], SIM_END_STOP);
        sim_server_again(servers[i], configs[i]);
    }
    sim_server_run(servers[0], 20 * SECOND);
}

/* Lets another program leave so many bytes of a server's disk. */
static void fill_disk(unsigned server, uint64_t bytes)
{
    struct disk *disk = sim_disk_base(sim_server_disk(servers[server]));
    struct disk_file *f;
    uint64_t space, total;
    NEED(disk_space(disk, "/data", &space, &total) >= 0 && space > bytes);
    NEED(disk_open(disk, "/data/junk", DISK_WRITE | DISK_CREATE, &f) >= 0);
    NEED(disk_reserve(f, space - bytes) >= 0);
    disk_close(f);
}

/* Fills each disk. The first restart frees the journals, and the second makes the servers measure the space.
 */
static void leave_free(uint64_t bytes)
{
    restart_all();
    for (unsigned i = 0; i < count; i++)
        fill_disk(i, bytes);
    restart_all();
}

/* The headroom of these disks is 5 MiB. */
static void start_on_small_disks(unsigned size)
{
    start(size, "", JETSTREAM);
    for (unsigned i = 0; i < count; i++)
        sim_disk_limit(sim_server_disk(servers[i]), 40 << 20, 0);
    restart_all();
}

static void clients_log_in_and_drain_on_a_disk_that_another_program_has_nearly_filled(void)
{
    for (unsigned kind = 0; kind < 4; kind++) {
        start_on_small_disks(kind < 2 ? 1 : 3);
        fill_queue(40, 1 + kind % 2);
        leave_free(5 << 19);
        CU_ASSERT(is_refused(SLICE_LIT("\x32\6\0\1t\0\1m"), log_in(0, 'n', false)));
        CU_ASSERT_EQUAL(drain(log_in(count - 1, 's', true)), 40);
        end();
    }
}

static void records_leave_a_quarter_of_the_headroom(void)
{
    uint64_t space, total;
    unsigned stored = 0;
    start_on_small_disks(1);
    fill_queue(1, 1);
    leave_free(5 << 19);
    while (stored < 100 && stores_record(stored, 50000))
        stored++;
    NEED(disk_space(sim_disk_base(sim_server_disk(servers[0])), "/data", &space, &total) >= 0);
    CU_ASSERT(stored > 0 && stored < 100 && space > 1 << 20);
    end();
}

/* ---- clusters whose account has other streams ---- */

enum { QUEUED = 40, REPLICATED = 20, SINGLE = 10 }; /* messages; together they take about 3430K */

static void store_in(const char *stream, unsigned messages)
{
    static const uint8_t payload[PAYLOAD];
    struct sim_client *c = sim_client_new(servers[0], true);
    for (unsigned i = 0; i < messages; i++) {
        sim_client_send(c, "PUB %s %d\r\n", stream, PAYLOAD);
        sim_client_put(c, slice_make(payload, PAYLOAD));
        sim_client_send(c, "\r\n");
        sim_server_run(servers[0], SECOND / 4);
    }
    sim_client_close(c);
}

/* The first server leads the queue, all have the stream R, and only the third has the stream S. */
static void start_and_grow(const char *limits)
{
    start(3, "", limits);
    fill_queue(QUEUED, 1);
    NEED(api_says("$JS.API.STREAM.CREATE.R", "{\"name\":\"R\",\"num_replicas\":3}", "did_create"));
    NEED(api_says("$JS.API.STREAM.CREATE.S", "{\"name\":\"S\",\"placement\":{\"tags\":[\"t3\"]}}",
                  "did_create"));
    move_leader("$MQTT_msgs", 0);
    store_in("S", SINGLE);
    store_in("R", REPLICATED);
}

/* Also waits for the servers' statistics. */
static void start_with_streams(const char *limits)
{
    start_and_grow(limits);
    sim_server_run(servers[0], 15 * SECOND);
}

/* Changes the limit in a server's configuration, which is the first value that ends in K. */
static void set_limit(unsigned server, const char *value)
{
    memcpy(strchr(configs[server], 'K') - (sizeof LIMIT - 2), value, sizeof LIMIT - 1);
}

static void restart(unsigned server)
{
    sim_server_end(servers[server], SIM_END_STOP);
    sim_server_again(servers[server], configs[server]);
    sim_server_run(servers[0], 5 * SECOND);
}

static void reload_limit(const char *value)
{
    for (unsigned i = 0; i < count; i++) {
        set_limit(i, value);
        NEED(sim_server_reload(servers[i], configs[i]));
    }
    sim_server_run(servers[0], 5 * SECOND);
}

/* Waits until every server has repeated its reports. */
static void expect_all_and_end(unsigned messages)
{
    sim_server_run(servers[0], 45 * SECOND);
    CU_ASSERT_FALSE(has_logged("has dropped"));
    CU_ASSERT_EQUAL(drain(log_in(0, 's', true)), messages);
    end();
}

/* The limits are too small for the queue, for all streams together, and for the third server's last tenth. */
static void a_rolling_restart_with_a_lower_limit_costs_no_message(void)
{
    static const char *const limits[] = {"01500K", "02700K", "03600K"};
    for (unsigned kind = 0; kind < 6; kind++) {
        start_and_grow(SMALL_SERVER);
        for (unsigned i = 0; i < count; i++) {
            unsigned server = kind < 3 ? i : count - 1 - i;
            set_limit(server, limits[kind % 3]);
            restart(server);
        }
        expect_all_and_end(QUEUED);
    }
}

static void a_member_that_is_too_small_costs_no_message_while_the_account_grows(void)
{
    start_with_streams(SMALL_SERVER);
    set_limit(1, "02000K");
    restart(1);
    struct sim_client *c = log_in(0, 'p', true);
    for (unsigned i = 0; i < 20; i++) {
        publish(c, TO("t", 1), 'x', PAYLOAD);
        store_in("R", 2);
        sim_server_run(servers[0], SECOND);
    }
    expect_all_and_end(QUEUED + 20);
}

static void publishers_are_refused_when_most_members_are_too_small(void)
{
    start_with_streams(SMALL_SERVER);
    for (unsigned i = 1; i < count; i++) {
        set_limit(i, "02000K");
        restart(i);
    }
    struct sim_client *c = log_in(0, 'p', true);
    publish(c, TO("t", 1), 'x', PAYLOAD); /* A follower tolerates 64 KiB. */
    publish(c, TO("t", 1), 'x', PAYLOAD);
    sim_server_run(servers[0], 2 * SECOND);
    CU_ASSERT(is_refused(SLICE_LIT("\x32\6\0\1t\0\1m"), c));
    expect_all_and_end(QUEUED + 2);
}

static void a_member_with_a_full_disk_costs_no_message(void)
{
    for (unsigned server = 0; server < 2; server++) {
        start_with_streams(SMALL_SERVER);
        sim_disk_limit(sim_server_disk(servers[server]), 40 << 20, 0);
        fill_disk(server, 5 << 19);
        restart(server);
        store_in("R", 10);
        restart(2);
        expect_all_and_end(QUEUED);
    }
}

static void raising_a_quota_that_stays_too_low_costs_no_message(void)
{
    start_with_streams(SMALL_ACCOUNT);
    reload_limit("03000K");
    move_leader("$MQTT_msgs", 1);
    sim_server_run(servers[0], 5 * SECOND);
    reload_limit("08000K");
    expect_all_and_end(QUEUED);
}

static const struct unit_test tests[] = {
    UNIT_TEST(clients_log_in_and_drain_an_account_above_its_quota),
    UNIT_TEST(clients_log_in_and_drain_a_server_that_is_over_16_mib_above_its_limit),
    UNIT_TEST(a_login_costs_no_message_just_below_a_lowered_limit),
    UNIT_TEST(a_restart_lets_no_queue_keep_the_last_tenth),
    UNIT_TEST(clients_log_in_and_drain_on_a_disk_that_another_program_has_nearly_filled),
    UNIT_TEST(records_leave_a_quarter_of_the_headroom),
    UNIT_TEST(qos2_drains_in_both_forms),
    UNIT_TEST(only_existing_sessions_go_on_when_the_records_exceed_the_limit),
    UNIT_TEST(records_grow_by_at_most_4_mib_above_the_limit),
    UNIT_TEST(a_rolling_restart_with_a_lower_limit_costs_no_message),
    UNIT_TEST(a_member_that_is_too_small_costs_no_message_while_the_account_grows),
    UNIT_TEST(publishers_are_refused_when_most_members_are_too_small),
    UNIT_TEST(a_member_with_a_full_disk_costs_no_message),
    UNIT_TEST(raising_a_quota_that_stays_too_low_costs_no_message),
};

UNIT_MAIN("MQTT above a storage limit", tests)
