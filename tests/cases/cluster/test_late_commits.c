/* A busy leader announces a commit with its next append, unless a follower waits for it. */
#include "sim/cluster_rig.h"
#include "sim/json_edit.h"
#include "sim/rig_consumers.h"
#include "unit.h"

#define NEED CU_ASSERT_TRUE_FATAL

enum { PUBLISHES = 100, HEARTBEAT_BYTES = 80 };

static struct cluster_rig rig, *const r = &rig;
static unsigned published;

/* Returns the bytes that the third server gets for each publish of a client that waits for its PubAcks. */
static uint64_t bytes_for_a_publish(void)
{
    struct sim_client *c = rig_client(r, 0, false);
    const uint64_t before = rig_carried(r, 2);
    for (unsigned i = 0; i < PUBLISHES; i++) {
        sim_client_send(c, "PUB s.0 _A.1 2\r\nhi\r\n");
        sim_client_expect(c, text_of("\"seq\":%u}", ++published));
    }
    sim_client_close(c);
    return (rig_carried(r, 2) - before) / PUBLISHES;
}

static uint64_t open_quiet_stream(void)
{
    published = 0;
    rig_open(r, 1, 3, "replica_ack: written");
    NEED(rig_create(r, 0, "\"num_replicas\":3,\"allow_direct\":true") && rig_lead(r, 0));
    rig_run(r, 11 * RIG_SECOND);
    return bytes_for_a_publish();
}

static void a_consumer_on_a_follower_gets_each_commit_at_once(void)
{
    const uint64_t late = open_quiet_stream();
    NEED(rig_add_durable(r, "C", 3) && rig_lead_consumer(r, 1, "C"));
    for (unsigned round = 0; round < 2; round++) {
        rig_run(r, 11 * RIG_SECOND);
        CU_ASSERT(bytes_for_a_publish() > late + HEARTBEAT_BYTES / 2);
    }
    NEED(rig_lead_consumer(r, 0, "C"));
    rig_run(r, 11 * RIG_SECOND);
    CU_ASSERT(bytes_for_a_publish() < late + HEARTBEAT_BYTES / 2);
    rig_close(r);
}

static void a_get_on_a_follower_is_current_and_ends_the_delay(void)
{
    const uint64_t late = open_quiet_stream();
    for (unsigned i = 0; i < 10; i++)
        CU_ASSERT(rig_expect(r, 1, "$JS.API.DIRECT.GET.S", "{\"last_by_subj\":\"s.0\"}",
                             text_of("Nats-Sequence: %u\r", published)));
    CU_ASSERT(bytes_for_a_publish() > late + HEARTBEAT_BYTES / 2);
    rig_close(r);
}

static const struct unit_test tests[] = {
    UNIT_TEST(a_consumer_on_a_follower_gets_each_commit_at_once),
    UNIT_TEST(a_get_on_a_follower_is_current_and_ends_the_delay),
};
UNIT_MAIN("late announcements of commits", tests)
