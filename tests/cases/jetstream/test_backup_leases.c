/* The lease that keeps a queue's jobs for the backup of its account. */
#include "sim/cluster_rig.h"
#include "sim/events.h"
#include "sim/rig_consumers.h"
#include "sim/sim_disk.h"
#include "unit.h"

#include <errno.h>

#define API      "$JS.API."
#define SNAPSHOT API "STREAM.SNAPSHOT.S"
#define TAKE     "{\"midge_lease\":\"L\"}"
#define RELEASE  "{\"midge_release\":\"L\"}"

static struct cluster_rig rig;
static struct event_site site;

/* Leaves S with ten jobs, of which the consumer C has acknowledged two before the lease and three after. */
static void begin(unsigned servers, const char *config)
{
    rig_open(&rig, 1, servers, "");
    rig_site(&rig, &site, NULL);
    CU_ASSERT_FATAL(rig_create(&rig, 0, text_of("\"num_replicas\":%u,%s", servers, config)));
    CU_ASSERT_FATAL(rig_add_durable(&rig, "C", 0) && rig_publish(&rig, 0, 1, 10, 10, 20));
    CU_ASSERT_FATAL(rig_consume(&rig, "C", 2) && rig_expect(&rig, 0, SNAPSHOT, TAKE, "\"state\""));
    CU_ASSERT_FATAL(rig_consume(&rig, "C", 3));
    rig_run(&rig, RIG_SECOND);
}

static bool has(unsigned messages)
{
    return rig_expect(&rig, 0, API "STREAM.INFO.S", "", text_of("\"messages\":%u,", messages));
}

static void end(void)
{
    site_disconnect(&site);
    rig_close(&rig);
}

static struct json *back_up(struct byte_buf *archive)
{
    struct sim_conn *c = site_conn(&site, false);
    unsigned inbox = sim_conn_subscribe(c, "_BACKUP");
    struct json *saved =
        sim_conn_api(c, "STREAM.SNAPSHOT.S", "{\"deliver_subject\":\"_BACKUP\",\"midge_lease\":\"L\"}");
    CU_ASSERT_FATAL(site_download(&site, inbox, archive));
    return saved;
}

static void a_backup_has_the_jobs_that_were_unfinished_at_its_lease(void)
{
    static const char *const retentions[] = {"workqueue", "interest", "limits"};
    for (unsigned i = 0; i < 6; i++) {
        struct byte_buf archive = {0};
        begin(i < 3 ? 1 : 3, text_of("\"retention\":\"%s\"", retentions[i % 3]));
        struct json *saved = back_up(&archive);
        CU_ASSERT(rig_expect(&rig, 0, SNAPSHOT, RELEASE, "\"state\""));
        rig_run(&rig, RIG_SECOND);
        CU_ASSERT(has(i % 3 == 2 ? 10 : 5) && rig_await(&rig, 0, API "STREAM.DELETE.S", "", "success"));
        CU_ASSERT(site_upload(&site, (struct event){.stream = "S"}, saved, buf_view(&archive)));
        CU_ASSERT(rig_await(&rig, 0, API "CONSUMER.INFO.S.C", "", "\"num_pending\":8,"));
        json_free(saved);
        buf_free(&archive);
        end();
    }
}

static void a_lease_lapses_without_renewals(void)
{
    for (unsigned servers = 1; servers <= 3; servers += 2) {
        begin(servers, "\"retention\":\"workqueue\"");
        for (unsigned i = 0; i < 4; i++)
            (void)rig_request(&rig, 0, false, "$JS.SNAPSHOT.ACK.lease.L", "", 10 * RIG_SECOND);
        CU_ASSERT(has(8));
        rig_run(&rig, 21 * RIG_SECOND);
        CU_ASSERT(has(5) && rig_expect(&rig, 0, SNAPSHOT, RELEASE, "lapsed"));
        end();
    }
}

static void a_lease_lapses_before_it_endangers_other_jobs(void)
{
    static const struct {
        const char *config;
        bool holds;
    } rows[] = {{"\"max_msgs\":12", false},
                {"\"max_msgs\":100", true},
                {"\"max_msgs\":12,\"discard\":\"new\"", true},
                {"\"max_msgs_per_subject\":1,\"discard\":\"new\",\"discard_new_per_subject\":true", false}};
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct byte_buf archive = {0};
        begin(1, text_of("\"retention\":\"workqueue\",%s", rows[i].config));
        CU_ASSERT(has(rows[i].holds ? 8 : 5));
        json_free(back_up(&archive));
        buf_free(&archive);
        CU_ASSERT(rig_expect(&rig, 0, SNAPSHOT, RELEASE, rows[i].holds ? "\"state\"" : "lapsed"));
        end();
    }
}

static void a_lease_lapses_with_its_leader(void)
{
    unsigned order[RIG_SERVERS_MAX];
    struct byte_buf archive = {0};
    begin(3, "\"retention\":\"workqueue\"");
    CU_ASSERT_FATAL(rig_replicas(&rig, 0, order) == 3 && rig_lead(&rig, order[1]) &&
                    rig_lead(&rig, order[0]));
    rig_run(&rig, RIG_SECOND);
    CU_ASSERT(has(5));
    json_free(back_up(&archive));
    buf_free(&archive);
    CU_ASSERT(rig_expect(&rig, 0, SNAPSHOT, RELEASE, "lapsed"));
    end();
}

/* The recorded consumers may refer to messages that the failed write has taken. */
static void a_lease_lapses_with_a_failed_write(void)
{
    struct byte_buf archive = {0};
    begin(1, "\"retention\":\"workqueue\"");
    struct sim_disk *disk = sim_server_disk(rig.servers[0]);
    sim_disk_fail(disk, (struct sim_disk_rule){.ops = SIM_OP(SIM_WRITE) | SIM_OP(SIM_SYNC), .error = -EROFS});
    CU_ASSERT(rig_expect(&rig, 0, "s.0", "lost", "10077"));
    sim_disk_heal(disk);
    CU_ASSERT(rig_await(&rig, 0, "s.0", "stored", "\"seq\":11"));
    json_free(back_up(&archive));
    buf_free(&archive);
    CU_ASSERT(rig_expect(&rig, 0, SNAPSHOT, RELEASE, "lapsed"));
    end();
}

static void bad_and_surplus_leases_are_refused(void)
{
    begin(1, "\"retention\":\"workqueue\"");
    CU_ASSERT(rig_expect(&rig, 0, SNAPSHOT, "{\"midge_lease\":\"a.>\"}", "bad request"));
    for (unsigned i = 1; i <= 8; i++)
        CU_ASSERT(rig_expect(&rig, 0, SNAPSHOT, text_of("{\"midge_lease\":\"L%u\"}", i),
                             i < 8 ? "\"state\"" : "insufficient"));
    CU_ASSERT(rig_expect(&rig, 0, API "STREAM.DELETE.S", "", "success"));
    rig_run(&rig, 30 * RIG_SECOND);
    end();
}

static const struct unit_test tests[] = {
    UNIT_TEST(a_backup_has_the_jobs_that_were_unfinished_at_its_lease),
    UNIT_TEST(a_lease_lapses_without_renewals),
    UNIT_TEST(a_lease_lapses_before_it_endangers_other_jobs),
    UNIT_TEST(a_lease_lapses_with_its_leader),
    UNIT_TEST(a_lease_lapses_with_a_failed_write),
    UNIT_TEST(bad_and_surplus_leases_are_refused),
};
UNIT_MAIN("leases of backups", tests)
