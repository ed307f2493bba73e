/* What a restore must bring back although a client could not send it, on one server and with three replicas.
 */
#include "sim/cluster_rig.h"
#include "sim/events.h"
#include "sim/volume_snapshot.h"
#include "unit.h"

#define API "$JS.API."

static struct cluster_rig rig;
static struct event_site site;

static void begin(unsigned servers, unsigned replicas)
{
    rig_open(&rig, 1, servers, "");
    rig_site(&rig, &site, NULL);
    CU_ASSERT_FATAL(rig_await(
        &rig, 0, API "STREAM.CREATE.S",
        text_of("{\"name\":\"S\",\"subjects\":[\"s.>\"],\"num_replicas\":%u}", replicas), "\"created\""));
}

static void back_up_and_restore(void)
{
    CU_ASSERT_EQUAL_FATAL(event_apply(&site, (struct event){.kind = EVENT_RESTORE, .stream = "S"}),
                          EVENT_APPLIED);
    site_disconnect(&site);
}

static void a_message_above_max_payload_is_restored(void)
{
    for (unsigned servers = 1; servers <= 3; servers += 2) {
        begin(servers, servers);
        CU_ASSERT_FATAL(rig_publish(&rig, 0, 1, 2, 1, 100000));
        rig.more = "max_payload: 16K";
        for (unsigned i = 0; i < servers; i++)
            CU_ASSERT(rig_reload(&rig, i));
        back_up_and_restore();
        for (unsigned i = 0; i < servers; i++)
            CU_ASSERT(rig_await_copy(&rig, i, 2));
        rig_close(&rig);
    }
}

static void a_reset_beyond_the_end_is_restored(void)
{
    for (unsigned run = 0; run < 4; run++) {
        begin(run == 0 ? 1 : 3, run < 2 ? 1 : 3);
        CU_ASSERT_FATAL(rig_publish(&rig, 0, 1, 2, 1, 20));
        CU_ASSERT(
            rig_await(&rig, 0, API "CONSUMER.CREATE.S.C",
                      text_of("{\"stream_name\":\"S\",\"config\":{\"durable_name\":\"C\",\"ack_policy\":"
                              "\"explicit\",\"num_replicas\":%u}}",
                              run == 3 ? 1 : 0),
                      "\"config\""));
        CU_ASSERT(rig_await(&rig, 0, API "CONSUMER.RESET.S.C", "{\"seq\":6}", "\"reset_seq\":6"));
        back_up_and_restore();
        CU_ASSERT(rig_await(&rig, 0, API "CONSUMER.INFO.S.C", "", "\"delivered\""));
        CU_ASSERT(rig_publish(&rig, 0, 3, 7, 1, 20));
        CU_ASSERT(rig_await(&rig, 0, API "CONSUMER.MSG.NEXT.S.C", "1", "message-"));
        CU_ASSERT(strstr(rig.reply, "message-6-") != NULL);
        rig_close(&rig);
    }
}

/* The server that has received the backup leads first. It then returns to a snapshot of its volume. */
static void a_member_from_before_a_restore_does_not_undo_it(void)
{
    for (unsigned run = 0; run < 6; run++) {
        unsigned server = run % 3;
        begin(3, 3);
        CU_ASSERT_FATAL(rig_publish(&rig, 0, 1, 5, 1, 20));
        (run < 3 ? rig_stop : rig_kill)(&rig, server);
        volume_snapshot_take(rig.servers[server]);
        rig_start(&rig, server);
        CU_ASSERT_FATAL(rig_await_copy(&rig, server, 5));
        for (unsigned n = 0;
             n < 20 && (n == 0 || strstr(rig.reply, text_of("\"leader\":\"s%u\"", server + 1)) == NULL);
             n++) {
            back_up_and_restore();
            CU_ASSERT_FATAL(rig_await(&rig, 0, API "STREAM.INFO.S", "", "\"leader\""));
        }
        CU_ASSERT_FATAL(strstr(rig.reply, text_of("\"leader\":\"s%u\"", server + 1)) != NULL);
        for (unsigned i = 0; i < 3; i++)
            CU_ASSERT_FATAL(rig_await_copy(&rig, i, 5));
        rig_stop(&rig, server);
        volume_snapshot_restore(rig.servers[server]);
        rig_start(&rig, server);
        rig_run(&rig, 30 * RIG_SECOND);
        for (unsigned i = 0; i < 3; i++)
            CU_ASSERT(rig_await_copy(&rig, i, 5));
        rig_close(&rig);
    }
}

static const struct unit_test tests[] = {
    UNIT_TEST(a_message_above_max_payload_is_restored),
    UNIT_TEST(a_member_from_before_a_restore_does_not_undo_it),
    UNIT_TEST(a_reset_beyond_the_end_is_restored),
};
UNIT_MAIN("edges of restores", tests)
