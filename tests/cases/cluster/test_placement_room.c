/* Placement counts the bytes that a stream holds, also without max_bytes. */
#include "sim/cluster_rig.h"
#include "sim/events.h"
#include "unit.h"

#define SMALL        "max_file: 1M"
#define ON(tag)      "\"placement\":{\"tags\":[\"" tag "\"]}"
#define UPDATE(more) "{\"name\":\"S\",\"subjects\":[\"s.>\"]," more "}"
#define NO_ROOM      "insufficient storage"

static struct cluster_rig rig;

static void restart_as(unsigned server, const char *tag, const char *limit)
{
    rig.tag = tag;
    rig.jetstream = limit;
    rig_stop(&rig, server);
    rig_start(&rig, server);
    CU_ASSERT_FATAL(rig_await_monitor(&rig, server, "HEALTHZ", "\"status\":\"ok\""));
}

static bool create_on_large(const char *name)
{
    return rig_await(
        &rig, 0, text_of("$JS.API.STREAM.CREATE.%s", name),
        text_of("{\"name\":\"%s\",\"subjects\":[\"%c.>\"]," ON("large") "}", name, name[0] - 'A' + 'a'),
        "\"created\"");
}

/* S has 1.5 MB on the first server, and the two others take 1 MiB. */
static void open_with_large_stream(void)
{
    rig_open(&rig, 1, 3, "");
    restart_as(0, "large", "");
    restart_as(1, "small", SMALL);
    restart_as(2, "small", SMALL);
    CU_ASSERT_FATAL(create_on_large("S") && rig_publish(&rig, 0, 1, 150, 1, 10000));
    rig_run(&rig, 2 * RIG_SECOND);
}

static void a_stream_does_not_move_to_a_server_without_room(void)
{
    open_with_large_stream();
    CU_ASSERT(rig_expect(&rig, 0, "$JS.API.STREAM.UPDATE.S", UPDATE(ON("small")), NO_ROOM));
    CU_ASSERT(rig_expect(&rig, 0, "$JS.API.STREAM.UPDATE.S", UPDATE("\"num_replicas\":1"), "\"config\""));
    rig_run(&rig, 10 * RIG_SECOND);
    CU_ASSERT(rig_expect(&rig, 0, "$JS.API.STREAM.UPDATE.S", UPDATE("\"num_replicas\":3"), NO_ROOM));
    CU_ASSERT(rig_await_system(&rig, 0, "$JS.API.ACCOUNT.STREAM.MOVE.A.S", "{\"server\":\"s1\"}", NO_ROOM));
    CU_ASSERT(rig_await_system(&rig, 0, "$JS.API.SERVER.EVACUATE",
                               "{\"peer\":\"s1\",\"midge_keep_copies\":true}",
                               "no other server of its cluster can take"));
    CU_ASSERT(rig_publish(&rig, 0, 151, 151, 1, 20) && rig_await_copy(&rig, 0, 151));

    CU_ASSERT(rig_expect(&rig, 0, "$JS.API.STREAM.PURGE.S", "{\"keep\":10}", "success"));
    CU_ASSERT(rig_await(&rig, 0, "$JS.API.STREAM.UPDATE.S", UPDATE("\"num_replicas\":3"), "\"config\""));
    CU_ASSERT(rig_await_copy(&rig, 1, 10) && rig_await_copy(&rig, 2, 10));
    rig_close(&rig);
}

/* A size is forgotten a minute after its last report, and not after its first. */
static void the_meta_leader_always_knows_the_size(void)
{
    open_with_large_stream();
    CU_ASSERT_FATAL(rig_lead_meta(&rig, 1));
    for (unsigned i = 0; i < 150; i++) {
        CU_ASSERT_FATAL(rig_expect(&rig, 0, "$JS.API.STREAM.UPDATE.S", UPDATE(ON("small")), NO_ROOM));
        rig_run(&rig, RIG_SECOND);
    }
    rig_close(&rig);
}

/* The limit of the third server is within a fifth of the others', which alone would count as equal. */
static void a_restore_goes_to_the_server_with_room(void)
{
    struct event_site site;
    struct byte_buf archive = {0};
    rig_open(&rig, 1, 3, "max_file: 1000000");
    restart_as(2, "large", "max_file: 1240000");
    rig_site(&rig, &site, NULL);
    CU_ASSERT_FATAL(create_on_large("S") && rig_publish(&rig, 0, 1, 118, 1, 10000));
    CU_ASSERT(create_on_large("T"));
    unsigned inbox = sim_conn_subscribe(site_conn(&site, false), "_BACKUP");
    rig_run(&rig, RIG_SECOND);
    struct json *backup =
        sim_conn_api(site_conn(&site, false), "STREAM.SNAPSHOT.S", "{\"deliver_subject\":\"_BACKUP\"}");
    CU_ASSERT_FATAL(site_download(&site, inbox, &archive));
    json_assign(json_get(backup, "config"), "placement", "null");
    rig_run(&rig, 11 * RIG_SECOND); /* The third server reports that it is full. */
    CU_ASSERT(rig_await(&rig, 0, "$JS.API.STREAM.DELETE.S", "", "success"));
    CU_ASSERT(site_upload(&site, (struct event){.stream = "S", .dice = 999}, backup, buf_view(&archive)));
    CU_ASSERT(rig_await_copy(&rig, 2, 118));
    json_free(backup);
    buf_free(&archive);
    site_disconnect(&site);
    rig_close(&rig);
}

static bool asks(const char *call, const char *name, const char *more, const char *wanted)
{
    return rig_expect(&rig, 0, text_of("$JS.API.STREAM.%s.%s", call, name),
                      more == NULL ? "" : text_of("{\"name\":\"%s\",%s}", name, more), wanted);
}

/* The servers report their storage every ten seconds, and have last done so before each removal. */
static void a_client_can_use_the_room_that_it_has_just_made(void)
{
    const char *most = "\"max_bytes\":900000,\"num_replicas\":3";
    rig_open(&rig, 1, 3, SMALL);
    CU_ASSERT_FATAL(asks("CREATE", "A", most, "\"created\""));
    rig_run(&rig, 61 * RIG_SECOND);
    CU_ASSERT(asks("DELETE", "A", NULL, "success") && asks("CREATE", "B", most, "\"created\""));
    rig_run(&rig, 11 * RIG_SECOND);
    CU_ASSERT(asks("UPDATE", "B", "\"max_bytes\":1000,\"num_replicas\":3", "\"created\""));
    CU_ASSERT(asks("CREATE", "C", most, "\"created\"") && asks("DELETE", "C", NULL, "success"));

    CU_ASSERT_FATAL(rig_create(&rig, 0, "\"num_replicas\":3") && rig_publish(&rig, 0, 1, 80, 1, 10000));
    rig_run(&rig, 11 * RIG_SECOND);
    CU_ASSERT(asks("CREATE", "D", most, NO_ROOM) && asks("INFO", "D", NULL, "stream not found"));
    CU_ASSERT(asks("PURGE", "S", NULL, "success") && asks("CREATE", "D", most, "\"created\""));
    rig_close(&rig);
}

static void a_purged_stream_can_move_at_once(void)
{
    open_with_large_stream();
    CU_ASSERT(asks("PURGE", "S", NULL, "success"));
    CU_ASSERT(rig_expect(&rig, 0, "$JS.API.STREAM.UPDATE.S", UPDATE(ON("small")), "\"config\""));
    rig_close(&rig);
}

/* Deletes S, which fills the servers, while the third server hangs. Then asks for that room, and gets no
 * reply yet. */
static struct sim_client *create_while_a_server_hangs(void)
{
    static const char config[] = "{\"name\":\"B\",\"max_bytes\":900000,\"num_replicas\":3}";
    rig_open(&rig, 1, 3, SMALL);
    CU_ASSERT_FATAL(rig_create(&rig, 0, "\"num_replicas\":3") && rig_publish(&rig, 0, 1, 80, 1, 10000));
    CU_ASSERT_FATAL(rig_lead(&rig, 0) && rig_lead_meta(&rig, 1));
    rig_run(&rig, 11 * RIG_SECOND);
    struct sim_client *c = rig_client(&rig, 0, false);
    sim_server_stall(rig.servers[2], SIM_STALL_ALL);
    CU_ASSERT_FATAL(asks("DELETE", "S", NULL, "success"));
    sim_client_send(c, "PUB $JS.API.STREAM.CREATE.B _A.1 %zu\r\n%s\r\n", strlen(config), config);
    rig_run(&rig, RIG_SECOND);
    CU_ASSERT_EQUAL(sim_client_count(c, "MSG "), 0);
    return c;
}

static void a_creation_waits_for_a_slow_server(void)
{
    struct sim_client *c = create_while_a_server_hangs();
    sim_server_stall(rig.servers[2], SIM_STALL_NONE);
    rig_run(&rig, 3 * RIG_SECOND);
    CU_ASSERT_EQUAL(sim_client_count(c, "\"did_create\":true"), 1);
    rig_close(&rig);
}

static void a_waiting_creation_ends_with_its_meta_leader(void)
{
    create_while_a_server_hangs();
    rig_stop(&rig, 1);
    sim_server_stall(rig.servers[2], SIM_STALL_NONE);
    rig_start(&rig, 1);
    rig_run(&rig, 20 * RIG_SECOND);
    CU_ASSERT(asks("INFO", "B", NULL, "stream not found"));
    CU_ASSERT(asks("CREATE", "B", "\"max_bytes\":900000,\"num_replicas\":3", "\"did_create\":true"));
    rig_close(&rig);
}

/* No report can change what the assignments reserve. */
static void reservations_refuse_without_a_wait(void)
{
    const char *config = "{\"name\":\"B\",\"max_bytes\":900000}";
    rig_open(&rig, 1, 3, SMALL);
    rig_run(&rig, 5 * RIG_SECOND);
    CU_ASSERT_FATAL(asks("CREATE", "A", "\"max_bytes\":900000,\"num_replicas\":3", "\"created\""));
    rig_request(&rig, 0, false, "$JS.API.STREAM.CREATE.B", config, 100 * RIG_MS);
    CU_ASSERT(strstr(rig.reply, NO_ROOM) != NULL);
    rig_close(&rig);
}

static const struct unit_test tests[] = {
    UNIT_TEST(a_stream_does_not_move_to_a_server_without_room),
    UNIT_TEST(the_meta_leader_always_knows_the_size),
    UNIT_TEST(a_restore_goes_to_the_server_with_room),
    UNIT_TEST(a_client_can_use_the_room_that_it_has_just_made),
    UNIT_TEST(a_purged_stream_can_move_at_once),
    UNIT_TEST(a_creation_waits_for_a_slow_server),
    UNIT_TEST(a_waiting_creation_ends_with_its_meta_leader),
    UNIT_TEST(reservations_refuse_without_a_wait),
};
UNIT_MAIN("room for placement", tests)
