/* One server of three restarts beside many replicated consumers.
 *
 * Simulated fsyncs take no time, so this counts those that a real disk would do one after another: on a shard
 * or on the storage thread, where heartbeats and votes wait for them. Their number must not grow with the
 * groups.
 *
 * CONSUMERS in the environment sets the size. */
#include "base/blocking.h"
#include "sim/cluster_rig.h"
#include "sim/sim_disk.h"
#include "sim/sim_world.h"
#include "unit.h"

#include <stdlib.h>

enum { SERVERS = 3, RESTARTED = 2, BATCH_SIZE = 50 };

static struct cluster_rig rig;

struct syncs {
    unsigned on_shards;
    unsigned on_storage; /* without those of a log's directory, which the storage does in parallel */
};

static struct syncs syncs[SERVERS];

static void count_sync(void *ctx, enum sim_disk_op op, const char *path, uint64_t bytes)
{
    struct syncs *s = ctx;
    (void)bytes;
    if ((op != SIM_SYNC && op != SIM_SYNC_DIR) || sim_server_world(rig.servers[0])->running == NULL)
        return;
    struct blocking_policy *policy = blocking_set_policy(NULL); /* Storage threads have none. */
    blocking_set_policy(policy);
    if (policy != NULL)
        s->on_shards++;
    else if (op != SIM_SYNC_DIR && strstr(path, "journal") == NULL)
        s->on_storage++;
}

static void count_from_now(void)
{
    for (unsigned i = 0; i < SERVERS; i++) {
        syncs[i] = (struct syncs){0};
        sim_disk_on_call(sim_server_disk(rig.servers[i]), count_sync, &syncs[i]);
    }
}

static unsigned consumers(void)
{
    const char *text = getenv("CONSUMERS");
    return text == NULL ? 200 : (unsigned)strtoul(text, NULL, 10) / BATCH_SIZE * BATCH_SIZE;
}

static void create_consumers(void)
{
    char body[128];
    struct sim_client *c = rig_client(&rig, 0, false);
    for (unsigned i = 0; i < consumers(); i++) {
        int len = snprintf(
            body, sizeof body,
            "{\"stream_name\":\"S\",\"config\":{\"durable_name\":\"C%u\",\"ack_policy\":\"explicit\"}}", i);
        sim_client_send(c, "PUB $JS.API.CONSUMER.CREATE.S.C%u _A.1 %d\r\n%s\r\n", i, len, body);
        for (unsigned k = 0; (i + 1) % BATCH_SIZE == 0 && k < BATCH_SIZE; k++)
            sim_client_expect(c, "\"num_pending\"");
    }
    sim_client_close(c);
}

static unsigned count_lines(const char *log, const char *text)
{
    unsigned count = 0;
    for (const char *at = log; (at = strstr(at, text)) != NULL; at++)
        count++;
    return count;
}

static void restart(enum sim_end how)
{
    char *created = NULL, *restarted = NULL;
    size_t size;
    rig_open(&rig, 1 + (uint64_t)how, SERVERS, "");
    CU_ASSERT_FATAL(rig_create(&rig, 0, "\"num_replicas\":3"));
    FILE *log = open_memstream(&created, &size);
    sim_server_log(rig.servers[0], log);
    count_from_now();
    create_consumers();
    rig_run(&rig, 6 * RIG_SECOND);
    for (unsigned i = 0; i < SERVERS; i++) /* the first snapshot of each consumer */
        CU_ASSERT(syncs[i].on_shards <= 2 * consumers() + 20);
    fclose(log);
    CU_ASSERT_EQUAL(count_lines(created, "new consumer leader"), consumers());
    unsigned led = count_lines(created, " 3 JetStream cluster new consumer leader");

    log = open_memstream(&restarted, &size);
    sim_server_log(rig.servers[0], log);
    count_from_now();
    if (how == SIM_END_STOP)
        rig_stop(&rig, RESTARTED);
    else
        sim_server_end(rig.servers[RESTARTED], how);
    syncs[RESTARTED] = (struct syncs){0};
    rig_start(&rig, RESTARTED);
    rig_run(&rig, 25 * RIG_SECOND);
    CU_ASSERT(rig_await_monitor(&rig, RESTARTED, "HEALTHZ", "\"status\":\"ok\""));
    sim_server_log(rig.servers[0], NULL);
    fclose(log);

    if (getenv("LOG") != NULL)
        fputs(restarted, stdout);
    printf("%u consumers, %u led by the server, %u elections; fsyncs on shards and storage:", consumers(),
           led, count_lines(restarted, "new consumer leader"));
    for (unsigned i = 0; i < SERVERS; i++) {
        printf(" %u+%u", syncs[i].on_shards, syncs[i].on_storage);
        CU_ASSERT(syncs[i].on_shards + syncs[i].on_storage <= 40);
        sim_disk_on_call(sim_server_disk(rig.servers[i]), NULL, NULL);
    }
    printf("\n");
    CU_ASSERT(led > 0);
    CU_ASSERT_EQUAL(count_lines(restarted, "new consumer leader"), led);
    CU_ASSERT_EQUAL(count_lines(restarted, "NO quorum"), 0);
    rig_close(&rig);
    free(created);
    free(restarted);
}

static void after_a_stop(void)
{
    restart(SIM_END_STOP);
}

static void after_a_power_cut(void)
{
    restart(SIM_END_POWER);
}

static const struct unit_test tests[] = {UNIT_TEST(after_a_stop), UNIT_TEST(after_a_power_cut)};
UNIT_MAIN("a restart beside many groups", tests)
