/* Ordinary configurations cause no more work on the disk than they need. */
#include "sim/cluster_rig.h"
#include "sim/sim_conn.h"
#include "sim/sim_disk.h"
#include "unit.h"

#include <stdlib.h>

#define NEED CU_ASSERT_TRUE_FATAL

static struct cluster_rig rig;

static int count_entry(void *ctx, const char *name, bool is_dir)
{
    (void)name;
    (void)is_dir;
    ++*(unsigned *)ctx;
    return 0;
}

static void crashes_leave_no_consumers_of_sources(void)
{
    unsigned stored = 0;
    rig_open(&rig, 1, 1, "");
    NEED(rig_create(&rig, 0, "\"num_replicas\":1"));
    NEED(rig_expect(&rig, 0, "$JS.API.STREAM.CREATE.T", "{\"name\":\"T\",\"sources\":[{\"name\":\"S\"}]}",
                    "created"));
    for (unsigned n = 1; n <= 3; n++) {
        NEED(rig_publish(&rig, 0, n, n, 1, 16));
        NEED(rig_await(&rig, 0, "$JS.API.STREAM.INFO.T", "", text_of("\"messages\":%u,", n)));
        rig_run(&rig, RIG_SECOND);
        sim_server_end(rig.servers[0], SIM_END_KILL);
        rig_start(&rig, 0);
    }
    int rc = disk_list(sim_disk_base(sim_server_disk(rig.servers[0])), RIG_STREAM_DIR "/obs", count_entry,
                       &stored);
    CU_ASSERT(rc == 0 || rc == -ENOENT);
    CU_ASSERT_EQUAL(stored, 0);
    rig_close(&rig);
}

static void count_sync(void *ctx, enum sim_disk_op op, const char *path, uint64_t bytes)
{
    (void)path;
    (void)bytes;
    *(unsigned *)ctx += op == SIM_SYNC;
}

static unsigned syncs_of_a_burst(unsigned max_bytes)
{
    enum { MESSAGES = 3000 };
    static const uint8_t body[1000];
    struct sim_conn c = {0};
    unsigned syncs = 0;
    rig_open(&rig, 1, 1, "");
    NEED(rig_create(&rig, 0, text_of("\"max_bytes\":%u", max_bytes)));
    sim_conn_open(&c, rig.servers[0], false);
    unsigned inbox = sim_conn_subscribe(&c, "acks");
    sim_disk_on_call(sim_server_disk(rig.servers[0]), count_sync, &syncs);
    for (unsigned i = 0; i < MESSAGES; i++)
        sim_conn_publish(&c, "s.a", "acks", "", slice_make(body, sizeof body));
    for (unsigned i = 0; i < MESSAGES; i++) {
        struct sim_msg *ack = sim_conn_take(&c, inbox, 10 * RIG_SECOND);
        NEED(ack != NULL && strstr(ack->data, "error") == NULL);
        free(ack);
    }
    sim_disk_on_call(sim_server_disk(rig.servers[0]), NULL, NULL);
    sim_conn_close(&c);
    rig_close(&rig);
    return syncs;
}

static void a_small_stream_takes_a_burst_with_few_fsyncs(void)
{
    unsigned small = syncs_of_a_burst(100000), large = syncs_of_a_burst(10000000);
    printf("%u fsyncs with max_bytes of 100 kB, and %u with 10 MB\n", small, large);
    CU_ASSERT(small <= 2 * large + 10);
}

static const struct unit_test tests[] = {UNIT_TEST(crashes_leave_no_consumers_of_sources),
                                         UNIT_TEST(a_small_stream_takes_a_burst_with_few_fsyncs)};
UNIT_MAIN("disk work", tests)
