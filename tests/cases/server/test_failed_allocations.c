/* Scripted cases of one failed allocation, and the injector itself. */
#include "sim/cluster_rig.h"
#include "sim/sim_alloc.h"
#include "sim/sim_disk.h"
#include "unit.h"

#include <errno.h>
#include <stdlib.h>

static void test_only_the_chosen_server_fails(void)
{
    struct cluster_rig r;
    /* In a static program the count includes what the libraries allocate once and keep. */
    rig_open(&r, 1, 3, "");
    CU_ASSERT(rig_create(&r, 0, "\"num_replicas\":2"));
    rig_close(&r);
    int64_t live = sim_alloc_live();
    rig_open(&r, 1, 3, "");
    CU_ASSERT(sim_alloc_live() > live);
    rig_stop(&r, 2);
    sim_alloc_fail(sim_server_host(r.servers[2]), 1);
    uint64_t count = sim_alloc_count();
    CU_ASSERT(rig_create(&r, 0, "\"num_replicas\":2"));
    CU_ASSERT(sim_alloc_count() > count && !sim_alloc_has_failed());

    sim_alloc_fail(NULL, 1);
    void *volatile own = malloc(1);
    CU_ASSERT(own != NULL && !sim_alloc_has_failed());
    free(own);
    rig_run(&r, 5 * RIG_SECOND);
    CU_ASSERT(sim_alloc_has_failed());
    rig_close(&r);
    CU_ASSERT_EQUAL(sim_alloc_live(), live);
}

static struct cluster_rig rig;

/* Sends a request to a new server with the stream S, one message and the consumer C, and fails the n-th
 * allocation. Returns what the client has received, or NULL if there were fewer allocations. */
static const char *request_with_failure(const char *request, uint64_t n)
{
    rig_open(&rig, 1, 1, "");
    CU_ASSERT(rig_expect(&rig, 0, "$JS.API.STREAM.CREATE.S", "{\"name\":\"S\"}", "did_create"));
    CU_ASSERT(rig_expect(&rig, 0, "S", "", "\"seq\":1}"));
    CU_ASSERT(rig_expect(&rig, 0, "$JS.API.CONSUMER.CREATE.S.C",
                         "{\"stream_name\":\"S\",\"config\":{\"durable_name\":\"C\"}}", "num_pending"));
    struct sim_client *c = rig_client(&rig, 0, false);
    sim_alloc_fail(NULL, n);
    sim_client_send(c, "%s", request);
    rig_run(&rig, 100 * RIG_MS);
    bool failed = sim_alloc_has_failed();
    sim_alloc_fail(NULL, 0);
    rig_run(&rig, 3 * RIG_SECOND);
    if (failed)
        return sim_client_text(c);
    CU_ASSERT(n > 3);
    rig_close(&rig);
    return NULL;
}

static bool replies(const char *subject, const char *wanted)
{
    return strstr(rig_request(&rig, 0, false, subject, "", RIG_SECOND), wanted) != NULL;
}

static void test_a_stream_is_deleted_or_stays_whole(void)
{
    const char *reply;
    for (uint64_t n = 1; (reply = request_with_failure("PUB $JS.API.STREAM.DELETE.S _A.1 0\r\n\r\n", n));
         n++) {
        bool confirmed = strstr(reply, "success") != NULL, serves = replies("S", "\"seq\":2}");
        CU_ASSERT_FALSE(confirmed && serves);
        CU_ASSERT_EQUAL(replies("$JS.API.STREAM.NAMES", "[\"S\"]"), serves);
        rig_stop(&rig, 0);
        rig_start(&rig, 0);
        CU_ASSERT(!serves || replies("$JS.API.STREAM.INFO.S", "\"messages\":2,"));
        rig_close(&rig);
    }
}

static void test_what_exists_is_never_reported_missing(void)
{
    static const char *const requests[] = {
        "PUB $JS.API.STREAM.INFO.S _A.1 0\r\n\r\n", "PUB $JS.API.STREAM.PURGE.S _A.1 0\r\n\r\n",
        "PUB $JS.API.CONSUMER.INFO.S.C _A.1 0\r\n\r\n", "PUB $JS.API.CONSUMER.DELETE.S.C _A.1 0\r\n\r\n"};
    const char *reply;
    for (size_t i = 0; i < sizeof requests / sizeof requests[0]; i++) {
        for (uint64_t n = 1; (reply = request_with_failure(requests[i], n)); n++) {
            CU_ASSERT_PTR_NULL(strstr(reply, "not found"));
            CU_ASSERT_EQUAL(replies("$JS.API.CONSUMER.NAMES.S", "[\"C\"]"),
                            replies("$JS.API.STREAM.INFO.S", "\"consumer_count\":1"));
            rig_close(&rig);
        }
    }
}

static void test_a_duplicate_is_never_stored(void)
{
    static const char publish[] = "HPUB S _A.1 28 28\r\nNATS/1.0\r\nNats-Msg-Id: 1\r\n\r\n\r\n";
    for (uint64_t n = 1; request_with_failure(publish, n) != NULL; n++) {
        struct sim_client *c = rig_client(&rig, 0, false);
        sim_client_send(c, publish);
        CU_ASSERT_PTR_NOT_NULL(strstr(sim_client_expect(c, "}"), "\"seq\":2"));
        rig_close(&rig);
    }
}

/* With `ops` that include the listing of a directory, the reload fails too. */
static bool roll_back_with_failure(unsigned ops, uint64_t n)
{
    rig_open(&rig, 1, 1, "");
    struct sim_disk *disk = sim_server_disk(rig.servers[0]);
    CU_ASSERT(rig_expect(&rig, 0, "$JS.API.STREAM.CREATE.S", "{\"name\":\"S\"}", "did_create"));
    CU_ASSERT(replies("S", "\"seq\":1}"));
    struct sim_client *c = rig_client(&rig, 0, false);
    sim_disk_fail(disk, (struct sim_disk_rule){.ops = ops, .error = -EIO});
    sim_alloc_fail(NULL, n);
    sim_client_send(c, "PUB S _A.1 0\r\n\r\n");
    rig_run(&rig, 100 * RIG_MS);
    bool failed = sim_alloc_has_failed();
    sim_alloc_fail(NULL, 0);
    sim_disk_heal(disk);
    rig_run(&rig, 5 * RIG_SECOND);
    CU_ASSERT(replies("S", "\"seq\":2}"));
    rig_close(&rig);
    return failed;
}

static void test_a_rollback_survives_an_allocation_failure(void)
{
    for (unsigned reload = 0; reload <= SIM_OP(SIM_LIST); reload += SIM_OP(SIM_LIST)) {
        uint64_t n = 1;
        while (roll_back_with_failure(SIM_OP(SIM_SYNC) | reload, n))
            n++;
        CU_ASSERT(n > 1);
    }
}

static const struct unit_test tests[] = {
    UNIT_TEST(test_only_the_chosen_server_fails),
    UNIT_TEST(test_a_stream_is_deleted_or_stays_whole),
    UNIT_TEST(test_what_exists_is_never_reported_missing),
    UNIT_TEST(test_a_duplicate_is_never_stored),
    UNIT_TEST(test_a_rollback_survives_an_allocation_failure),
};
UNIT_MAIN("failed_allocations", tests)
