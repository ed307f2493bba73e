/* What a restore must bring back although a client could not send it, on one server and with three replicas.
 */
#include "sim/cluster_rig.h"
#include "sim/events.h"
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

static const struct unit_test tests[] = {
    UNIT_TEST(a_message_above_max_payload_is_restored),
};
UNIT_MAIN("edges of restores", tests)
